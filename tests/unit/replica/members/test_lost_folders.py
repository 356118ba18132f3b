"""Seeded lives of a cluster that loses one data folder: the next one never counts in its place.

A fork takes many coincidences. Its first step takes few, so that is what is looked for.
"""

import pytest

from coordsvc.raft.membership import is_voter, members_of
from coordsvc.raft.messages import MemberInfo
from coordsvc.replica.members.changes import MembersChange, replacement_of
from tests.unit.replica.conftest import FakeClient
from tests.unit.replica.folders import Folders, KnownLimit

NAMES = "abcdefg"


class Life(Folders):
    """Members fall asleep where the membership changes, and wake up beside the new folder."""

    def __init__(self, seed):
        super().__init__(seed)
        self.founders = tuple(NAMES[: self.chance.choice([1, 1, 2, 3, 3, 3, 3, 4, 5, 5])])
        self.drowsiness = self.chance.choice([0.03, 0.1, 0.2])
        self.is_visit_due = False
        self.stage = {}

    def look_at(self, name):
        super().look_at(name)
        stage = (self[name].raft.membership_index, bool(self[name].raft.last_index))
        if self.stage.setdefault(name, stage) != stage:
            self.stage[name] = stage
            if name not in self.down and self.chance.random() < self.risk_of(name):
                self.note("stands still:", name)
                self.stop(name)
                self.is_visit_due = bool(self.lost) and self.means_lost(name)

    def risk_of(self, name):
        """Return how likely it falls asleep, now that it has a first entry or a new membership."""
        if self.lost and self.means_lost(name) and (name == self.lost or self[name].leading):
            return self.drowsiness and 0.5
        return self.drowsiness * (2 if self[name].leading else 1)

    def head(self):
        leaders = [member.replica for member in self.up() if member.replica.leading]
        return max(leaders, key=lambda leader: leader.raft.term, default=None)

    def start_founder(self):
        if late := [name for name in self.founders if name not in self.members]:
            if self.head() and self.drowsiness and self.chance.random() < 0.5:
                self.note("stands still:", name := self.chance.choice(self.up()).name)
                self.stop(name)
            self.begin(self.chance.choice(late), self.founders)

    def wake_one(self):
        if self.down:
            self.down.discard(name := self.chance.choice(sorted(self.down)))
            self.note("goes on:", name)

    def restart_one(self):
        self.restart(self.chance.choice(list(self.members)))

    def write(self):
        FakeClient(self.head()).open()

    def order(self, change):
        added = [info.name for info in change.add]
        self.note(
            f"add {added}, promote {change.promote}, remove {change.remove}:", self.head().node
        )
        self.head().change_members(change, lambda _: None)
        for name in added:
            if name not in self.members and name not in self.founders:
                self.begin(name)

    def change(self):
        membership = self.head().raft.membership
        free = [name for name in NAMES if name not in members_of(membership)][:2]
        changes = [MembersChange(add=tuple(MemberInfo(name, joins=True) for name in free))]
        if len(membership.voters) > 2:
            two = one, _ = tuple(self.chance.sample(membership.voters, 2))
            changes += [
                MembersChange(add=tuple(map(MemberInfo, free[:1]))),
                MembersChange(remove=(one,)),
                MembersChange(add=tuple(map(MemberInfo, two)), remove=two),
                MembersChange(promote=membership.learners, remove=(one,)),
                replacement_of(membership, one, None),
                replacement_of(membership, one, MemberInfo(free[0]) if free else None),
            ]
        self.order(self.chance.choice(changes))

    def lose(self):
        """Take a folder that has taken part and can be spared; rather one that not all know."""
        names = [name for name in self.members if self[name].raft.term and not self.needs(name)]
        weights = [1 + 8 * self.is_unknown_somewhere(name) for name in names]
        if names:
            (name,) = self.chance.choices(names, weights)
            members = members_of(self[name].raft.membership)
            joins = len(members) < 2 or name not in members or self.chance.random() < 0.6
            self.begin(name, () if joins else members)
            self.lost = name

    def is_unknown_somewhere(self, name):
        known = [seats.of for seats in self.in_force.values()]
        return any(is_voter(each, name) and not each.info_of(name).identity for each in known)

    def replace_lost(self):
        self.down.discard(self.lost)
        self.order(replacement_of(self.head().raft.membership, self.lost, None))

    def remove_lost(self):
        self.order(MembersChange(remove=(self.lost,)))

    def visit(self):
        """Leave the new folder alone with each in turn to whom its name means the lost one."""
        asleep, drowsiness = self.down - {self.lost}, self.drowsiness
        self.drowsiness, self.is_visit_due = 0, False
        for host in filter(self.means_lost, [name for name in self.members if name != self.lost]):
            self.note("alone:", self.lost, host)
            self.leave_awake({host, self.lost})
            self.run(1 if host not in asleep else 13 if self[self.lost].raft.term else 7)
        self.leave_awake(set(self.members) - asleep)
        self.drowsiness = drowsiness

    def go_on(self, *deeds):
        self.chance.choice(deeds if self.head() else (self.wake_one, self.start_founder))()
        for _ in range(self.chance.choice([1, 4, 8])):
            self.run(1)
            if self.is_visit_due:
                self.visit()

    def live(self):
        for _ in range(len(self.founders) // 2 + self.chance.choice([1, 1, 3])):
            self.start_founder()
        self.run(3)
        usual = (self.change, self.change, self.start_founder, self.restart_one, self.write)
        for left in range(self.chance.randrange(8), -20, -1):
            self.go_on(self.change, *usual)
            if left <= 0:
                self.lose()
            if self.lost:
                break
        if self.lost:
            self.start_founder()
            self.visit()
            for _ in range(self.chance.randrange(6)):
                self.go_on(*[self.replace_lost] * 6, *[self.remove_lost] * 3, *usual)
        self.recover()

    def recover(self):
        self.note("all go on")
        self.drowsiness = 0
        self.down.clear()
        for attempt in range(40):
            self.start_founder()
            self.run(3)
            if not self.head():
                if attempt > 5 and self.lost and self.needs(self.lost):
                    raise KnownLimit("no majority is left")
            elif self.is_whole(self.head().raft):
                return
            elif attempt % 4 == 1 and self.lost and self[self.lost].raft.passive:
                self.replace_lost()
            elif attempt == 20 and self.lost and not self.origin(self.lost).joined:
                self.restart(self.lost)  # links that it had kept have not told it: docs/SAFETY.md
        raise AssertionError("it does not recover")

    def is_whole(self, leader):
        membership = leader.membership
        return not membership.voters_old and all(
            name in self.members
            and self[name].raft.commit == leader.last_index
            and membership.info_of(name).identity == self.origin(name).identity
            and not (membership.info_of(name).joins or self[name].raft.passive)
            for name in members_of(membership)
        )

    def needs(self, lost):
        """Tell whether the best log, or the best of a voter, has no majority without `lost`.

        Once the folder is gone, empty nodes make none either: they vote only to begin a cluster.
        """
        rafts = {name: self[name].raft for name in self.members if name != lost}
        rafts = {name: raft for name, raft in rafts.items() if raft.last_index or not self.lost}
        voters = [raft for name, raft in rafts.items() if is_voter(raft.membership, name)]
        if not voters:
            return True
        latest = [max(among, key=end_of).membership for among in (voters, rafts.values())]
        groups = [group for each in latest for group in (each.voters, each.voters_old) if group]
        return any(2 * len(rafts.keys() & group) <= len(group) for group in groups)


def end_of(raft):
    return raft.term_at(raft.last_index), raft.last_index


def outcome_of(seed):
    life = Life(seed)
    try:
        life.live()
    except KnownLimit:
        return "at a limit"
    except AssertionError as error:
        error.add_note("\n".join([f"seed {seed}:", *life.story]))
        raise
    return "recovered" if life.lost else "nothing lost"


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, 1_200, 60))
def test_a_new_folder_never_counts_for_the_lost_one_and_the_cluster_recovers(first):
    outcomes = [outcome_of(seed) for seed in range(first, first + 60)]
    assert outcomes.count("recovered") >= 30, "too few lives show anything"
