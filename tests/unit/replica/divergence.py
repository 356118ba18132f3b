"""What tests of differing states share."""

from coordsvc.replica import messages
from coordsvc.replica.health.comparing import COMPARE_MS


def fill(cluster, client, count):
    """Have so many writes applied everywhere."""
    for number in range(count):
        client.put(f"/{number % 7}", b"%d" % number)
        if number % 64 == 63:
            cluster.settle()
    cluster.settle()
    cluster.advance(300)


def compared(cluster):
    """Let enough time pass for a comparison."""
    cluster.advance(2 * COMPARE_MS + 200)


def corrupt(cluster, name):
    """Change the digest of a member behind its back, as an entry applied otherwise would."""
    machine = cluster[name].machine
    wrong = type(machine._digest)(machine.digest ^ 1)
    machine._digest = machine._short_ways.digest = wrong


def differing(cluster):
    return [name for name in cluster.members if cluster[name].health.differs]


def chunks(cluster):
    return [m for _, _, m in cluster.sent if isinstance(m, messages.SnapshotChunk)]


def digests_of(cluster):
    return {each.replica.machine.digest for each in cluster.up()}


def watch_for(cluster, what, patience_ms=20_000):
    """Let time pass in small steps until `what` is so."""
    end = cluster.now + patience_ms
    while not what():
        assert cluster.now < end, "it never came to that"
        cluster.now += 1
        for member in cluster.up():
            if member.replica.deadline() <= cluster.now:
                member.replica.wake(cluster.now)
        for member in cluster.up():
            member.turn()
        cluster.deliver()
