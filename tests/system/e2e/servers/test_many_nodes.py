"""Three servers with a thousand nodes: no lease may expire because the leader is busy."""

import os
import time

import pytest

from tests.lib.fleet import Fleet
from tests.lib.harness import remark, wait_until

NODES = 1000
CHILDREN = int(os.environ.get("BROOD_CHILDREN", 10000))  # whole thousands
NOWHERE = {"require": ["planet == mars"]}


def manifest(prefix, count, **fields):
    return [
        dict({"name": f"{prefix}{number}", "command": ["/bin/sleep", "1000000"]}, **fields)
        for number in range(count)
    ]


def loop_turn_ms(cluster, server):
    """The leader's longest turn in the last 10 to 20 s."""
    for line in cluster.get("/metrics", server=server).text.splitlines():
        if line.startswith("brood_loop_longest_turn_seconds "):
            return 1000 * float(line.split()[1])
    return -1


@pytest.mark.alone
@pytest.mark.timeout(160 + CHILDREN / 500)
@pytest.mark.cluster(servers=3, agents=0, lease_ms=30000)
def test_a_thousand_nodes_keep_their_leases_during_mass_placement_and_failover(cluster):
    """Children that fit nowhere, 10,000 that fit everywhere, and a leader that is killed. At full
    size: BROOD_CHILDREN=100000."""
    nodes = int(NODES / cluster.slow)
    fleet = Fleet(cluster, nodes)
    wait_until(
        "all nodes are ready",
        lambda: cluster.get("/v1/nodes?limit=1000").text.count('"ready"') == nodes,
        every=0.5,
    )
    leader = cluster.leader()
    term = cluster.api("GET", "/v1/cluster")["term"]
    begun = time.monotonic()
    cluster.apply(manifest("nowhere-", 1000, placement=NOWHERE), application="nowhere")
    for part in range(CHILDREN // 1000):
        cluster.apply(manifest(f"part{part}-", 1000), application=f"part{part}")
    wait_until(
        "all children run",
        lambda: sum(len(agent.running) for agent in fleet.agents) == CHILDREN,
        (40 + CHILDREN / 500) * cluster.slow,
        0.2,
    )
    placed_s = time.monotonic() - begun
    assert (cluster.leader(), cluster.api("GET", "/v1/cluster")["term"]) == (
        leader,
        term,
    ), "the leader and its term after the manifests"
    turn_ms = loop_turn_ms(cluster, leader)
    cluster.kill(f"server-{leader}")
    wait_until("another leads", lambda: cluster.leader() != leader)
    elected = time.monotonic()
    wait_until(
        "the new leader has renewed each lease",
        lambda: min(agent.granted for agent in fleet.agents) > elected,
        every=0.2,
    )
    fleet.end()
    assert not fleet.ran_out, f"{len(fleet.ran_out)} leases ran out"
    remark(
        f"{CHILDREN} children on {nodes} nodes in {placed_s:.0f} s, longest turn {turn_ms:.0f} "
        f"ms, longest time between two renewals {fleet.longest_s:.1f} s"
    )
