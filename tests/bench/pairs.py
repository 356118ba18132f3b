"""Two things measured in turns, each round compared with its neighbour only.

A shared machine changes its speed from second to second, so rounds are short and many.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from statistics import median
from typing import Final, NamedTuple, TypeAlias, TypeVar

from tests.bench.figures import Measure

Side = TypeVar("Side")
Found = TypeVar("Found")
Pairs: TypeAlias = list[tuple[Measure, Measure]]
"""Per round of a closed loop: what is compared with, and what is compared."""

HEAD: Final = ("per s", "95 % within", "CPU: leader", "followers", "client")
"""What a table has above `cells_of`."""


def in_turns(
    measure: Callable[[Side], Found], first: Side, second: Side, *, rounds: int
) -> list[tuple[Found, Found]]:
    """Return what is found of both in each round; who begins changes with every round."""
    pairs = []
    for number in range(rounds):
        order = -1 if number % 2 else 1
        one, other = [measure(side) for side in (first, second)[::order]][::order]
        pairs.append((one, other))
    return pairs


class Ratio(NamedTuple):
    """The median of ratios, and where the true one lies about 95 times in 100 (sign test)."""

    median: float
    low: float
    high: float

    @classmethod
    def of(cls, pairs: Iterable[tuple[float, float]]) -> Ratio:
        """Return how many times the first of a pair its second is."""
        ratios = sorted(second / first for first, second in pairs)
        beyond = max(0, int(len(ratios) / 2 - len(ratios) ** 0.5))
        return cls(median(ratios), ratios[beyond], ratios[-1 - beyond])

    @property
    def cells(self) -> tuple[str, str]:
        """Return it as tables have it, under `ratio` and `95 % within`."""
        return f"{self.median:.2f}", f"{self.low:.2f} to {self.high:.2f}"


def cells_of(pairs: Pairs) -> Sequence[str]:
    """Return the ratios of the second to the first: of the rate, then of each role's CPU."""

    def cpu_us(found: Measure, role: str) -> float:
        return sum(spent for name, spent in found.cpu_us.items() if name.startswith(role))

    cells = [*Ratio.of((other.per_s, this.per_s) for other, this in pairs).cells]
    for role in ("leader", "follower", "client"):
        costs = [(cpu_us(other, role), cpu_us(this, role)) for other, this in pairs]
        cells.append(Ratio.of(costs).cells[0] if all(cost for cost, _ in costs) else "")
    return cells
