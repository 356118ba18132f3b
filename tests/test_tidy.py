"""The rules of the house that no linter checks."""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
LINES_MAX = 500  # of a module, and of a file of tests
FUNCTION_LINES_MAX = 70
PURE = ("base", "raft", "state", "watch", "replica", "protocols")
PURE_CLIENT = (
    *("wire", "conversation", "greeting", "silence", "claims", "lease"),
    *("requests", "watching", "endpoints"),
)
FORBIDDEN_CALLS = frozenset({"open", "print", "hash", "id", "input", "eval", "exec"})
# The letters in brackets keep the rules from finding themselves.
WORKPLACE = re.compile(r"/wor[k]/|\bbri[e]f\.md\b")
LATER = re.compile(r"\b(?:FIXM[E]|XX[X]|TOD[O]|HAC[K])\b")

SOURCES = sorted([*(ROOT / "coordsvc").rglob("*.py"), *(ROOT / "client").rglob("*.py")])
TESTS = sorted((ROOT / "tests").rglob("*.py"))


def name_of(file):
    return str(file.relative_to(ROOT))


def is_pure(file):
    parts = file.relative_to(ROOT).with_suffix("").parts
    if parts[0] == "client":
        return parts[2] in PURE_CLIENT
    return parts[1] in PURE


def offences(files, rule):
    """Return what `rule` finds in the text of each file, by the names of those where it does."""
    assert files
    return {name_of(file): found for file in files if (found := rule(file.read_text()))}


def test_a_module_says_what_it_is_for():
    assert offences(SOURCES, lambda text: not ast.get_docstring(ast.parse(text))) == {}


def test_a_module_has_one_subject_and_so_is_short():
    assert offences([*SOURCES, *TESTS], lambda text: text.count("\n") > LINES_MAX) == {}


def long_functions(text):
    return {
        node.name: node.end_lineno - node.lineno + 1
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and node.end_lineno - node.lineno + 1 > FUNCTION_LINES_MAX
    }


def test_functions_are_short():
    assert offences(SOURCES, long_functions) == {}


def test_nothing_is_left_for_later_and_no_workplace_is_named():
    assert offences([*SOURCES, *TESTS], LATER.findall) == {}
    assert offences([*SOURCES, *TESTS], WORKPLACE.findall) == {}


def is_set(node):
    if isinstance(node, ast.Set | ast.SetComp):
        return True
    return (
        isinstance(node, ast.Call)
        and isinstance(node.func, ast.Name)
        and node.func.id in {"set", "frozenset"}
    )


def impurities(tree):
    """Yield what a pure room must not do: (line, what)."""
    for node in ast.walk(tree):
        match node:
            case ast.Call(func=ast.Name(id=name)) if name in FORBIDDEN_CALLS:
                yield node.lineno, f"{name}()"
            case ast.Await() | ast.AsyncFunctionDef() | ast.AsyncFor() | ast.AsyncWith():
                yield node.lineno, type(node).__name__
            case ast.For(iter=over) | ast.comprehension(iter=over) if is_set(over):
                yield over.lineno, "iterates a set, whose order is not the same everywhere"
            case _:
                pass


def test_a_pure_room_does_nothing_outside_itself():
    pure = list(filter(is_pure, SOURCES))
    assert offences(pure, lambda text: list(impurities(ast.parse(text)))) == {}


@pytest.mark.parametrize(
    "program",
    [
        "print(1)",
        "open('x')",
        "hash('x')",
        "async def f(): pass",
        "for each in {1, 2}: pass",
        "[each for each in set(x)]",
    ],
)
def test_an_impure_line_is_found(program):
    assert list(impurities(ast.parse(program)))


def expected_tests_of(file):
    parts = list(file.relative_to(ROOT).with_suffix("").parts)
    if parts[0] == "client":
        parts[1:2] = []  # client/coordsvc_client/x.py -> client/x
    else:
        parts = parts[1:]
    return ROOT / "tests" / "unit" / Path(*parts[:-1]) / f"test_{parts[-1]}.py"


def test_every_module_has_its_own_tests():
    expected = [expected_tests_of(file) for file in SOURCES if not file.stem.startswith("__")]
    assert [name_of(file) for file in expected if not file.exists()] == []


def test_there_are_no_packages_among_the_tests():
    assert not list((ROOT / "tests").rglob("__init__.py"))
