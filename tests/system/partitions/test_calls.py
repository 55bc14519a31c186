"""Calls to on-demand workers under kills and partitions. No call is delivered twice, `delivered`
is true, no key has two processes, and a durable counter counts every retried call exactly once."""

import pytest

from tests.lib.counters import Counters
from tests.lib.harness import kill_all, remark, wait_until


@pytest.mark.timeout(120)
def test_no_call_is_repeated_after_kills_or_lost_replies(cluster):
    counters = Counters(cluster, 6, idle_ms=0, durable=slice(1, None, 2))
    counters.release("v0")

    def busiest_process():
        counters.call_each(seconds=5)
        return [start for start in counters.records("start") if start.key == counters.keys[0]][-1]

    with counters.steady_calls(callers=6, pause_s=0.02, seconds=20):
        kill_all([int(busiest_process().pid)])
        cluster.crash(f"agent-{busiest_process().node}")

        # The node still receives calls, and their callers still wait when the worker has moved.
        node = busiest_process().node
        cluster.wires.sever([(node, None)])
        wait_until(f"{node} is lost", lambda: cluster.node(node)["state"] == "lost", every=0.1)
        counters.call_each(seconds=5)
        cluster.wires.mend()
    counters.call_each(seconds=5)
    remark(counters.summary())
    counters.check_safety()
    counters.check_histories()


def test_a_call_is_not_queued_on_a_connection_that_the_agent_does_not_acknowledge(cluster):
    """TCP may give up on it even after the partition, and the call's outcome would be unknown."""
    counters = Counters(cluster, 1, idle_ms=300_000)
    counters.release("v0")
    counters.call_each()
    key, node = counters.keys[0], counters.records("start")[-1].node
    # Each thread of a server has its own connections to agents, and a client stays with a thread.
    with counters.connect(1) as connection:
        assert counters.call(connection, key)
        cluster.wires.block_ports(node, cluster.node(node)["http"].partition(":")[2])
        for delivered in "unknown", "no":
            counters.call(connection, key, seconds=5)
            assert counters.calls[-1].delivered == delivered, counters.calls[-1]
        cluster.wires.mend()
        assert counters.call(connection, key), counters.calls[-1]
    counters.check_safety()


@pytest.mark.timeout(240)
def test_durable_counters_stay_exact_under_faults_while_workers_constantly_give_way(cluster):
    counters = Counters(cluster, 12, idle_ms=300_000, durable=slice(None), max_running=3)
    counters.release("v0")

    def await_evictions():
        wanted = len(counters.records("start")) + 2 * len(counters.keys)
        wait_until("workers give way", lambda: len(counters.records("start")) >= wanted, 60, 0.1)
        return counters.records("start")[-1]

    with counters.steady_calls(callers=6, pause_s=0.02, seconds=20):
        kill_all([int(await_evictions().pid)])
        cluster.crash(f"agent-{await_evictions().node}")
        await_evictions()
        leader = cluster.wait_leader()
        cluster.front = leader % 3 + 1
        cluster.crash(f"server-{leader}")
        node = await_evictions().node
        cluster.wires.sever([(node, None)])
        wait_until(f"{node} is lost", lambda: cluster.node(node)["state"] == "lost", every=0.1)
        await_evictions()
        cluster.wires.mend()
        cluster.server(leader).process.wait()
        cluster.boot(f"s{leader}")
        await_evictions()
    remark(f"server {leader} was killed; {counters.summary()}")
    counters.check_safety()
    counters.check_histories()
