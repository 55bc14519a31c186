"""One follower is stopped for a long time under load: the leader's memory must not grow because of
it."""

import time

from tests.lib.harness import wait_until

SAMPLE_SECONDS = 30
STEADY_MINUTES = 2
# What the leader may hold for its log: up to 16 MiB of entries since its newest snapshot, and as
# many kept behind it (raft_node.h, snapshot_bytes). All else was there before: the tables of events
# and idempotency keys are filled first.
GROWTH_MAX_KIB = 32 * 1024
# Between the averages of the second and of the last quarter: what goes on growing would show here.
DRIFT_MAX_KIB = 8 * 1024
WARM_WRITES = 40_000  # fills the 10,000 idempotency keys and the 8,192 events


def average(values):
    return sum(values) / len(values)


def frozen_peer(torture, minutes):
    servers, tally = torture.servers, torture.writers.tally
    for server in servers:  # the leader must not step down if its other follower stalls
        server.flags += ["--election-ms", "2500"]
    torture.begin()
    warm = WARM_WRITES if minutes >= 1 else 4000

    def warmed():
        servers.tend()
        return tally.acknowledged >= warm

    wait_until("the tables of bounded size are full", warmed, 120 * torture.slow, 0.2)
    leader = wait_until("a leader", servers.leading)
    follower = next(server for server in servers if server is not leader)
    before, samples = leader.rss_kib(), []
    follower.freeze()
    torture.rounds = 1
    every = SAMPLE_SECONDS if minutes >= 1 else 1
    began, acknowledged = time.monotonic(), tally.acknowledged
    print(f"frozen_peer rss_kib at 0 s {before}", flush=True)
    while time.monotonic() - began < minutes * 60:
        due = began + every * (len(samples) + 1)
        while time.monotonic() < due:
            for server in servers:
                if server is not follower:
                    server.tend()
            time.sleep(0.1)
        samples.append(leader.rss_kib())
        print(
            f"frozen_peer rss_kib at {time.monotonic() - began:.0f} s {samples[-1]} "
            f"({(tally.acknowledged - acknowledged) / (time.monotonic() - began):.0f} writes/s)",
            flush=True,
        )
    assert follower.is_frozen(), "somebody has let the follower go on"
    assert leader.position()[2] == 1, "the leader has changed: its memory says nothing"
    assert tally.acknowledged > acknowledged, "nothing was written meanwhile"
    assert max(samples) - before <= GROWTH_MAX_KIB, (
        f"the leader has grown by {max(samples) - before} KiB, "
        f"more than the {GROWTH_MAX_KIB} KiB of its log: {samples}"
    )
    quarter = max(1, len(samples) // 4)
    drift = average(samples[-quarter:]) - average(samples[quarter : 2 * quarter] or samples[:1])
    # Before the first snapshots have been taken, the log grows as it may.
    assert (
        minutes < STEADY_MINUTES or drift <= DRIFT_MAX_KIB
    ), f"the leader goes on growing, by {drift:.0f} KiB: {samples}"
    thaw(torture, leader, follower)


def thaw(torture, leader, follower):
    """Continues the follower, which must catch up under load."""
    target, began = leader.position()[1], time.monotonic()
    follower.thaw()
    wait_until(
        "the follower has caught up",
        lambda: follower.position()[1] >= target,
        60 * torture.slow,
        0.02,
    )
    print(f"frozen_peer caught_up_after {time.monotonic() - began:.2f} s", flush=True)
    torture.servers.wait_ready(30)
    torture.wait_writable()
    torture.pause()
    torture.compare()
