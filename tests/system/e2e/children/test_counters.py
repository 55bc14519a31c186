"""On-demand workers under load, judged by what their callers and their processes saw."""

import collections
import concurrent.futures
import threading

import pytest

from tests.lib.counters import SERVICE, Counters
from tests.lib.harness import DEADLINE_S, remark, wait_until
from tests.lib.managed import ManagedCluster


def run(cluster, *arguments):
    done = cluster.run(*arguments)
    assert done.returncode == 0, f"exit code of {arguments}: {done.stdout}{done.stderr}"


def busiest_node(counters):
    counters.call_each()
    nodes = [start.node for start in wait_until("a counter runs", counters.running)]
    return max(nodes, key=nodes.count)


def stop_in_every_planned_way(cluster, counters, version):
    for _ in range(2):
        node = busiest_node(counters)
        run(cluster, "drain", node)
        run(cluster, "uncordon", node)

    counters.call_each()
    counters.release(version)
    counters.call_each()
    outdated = [start for start in counters.running() if start.detail != version]
    assert outdated == [], "processes of the previous release"

    before = set(counters.running())
    run(cluster, "restart", SERVICE)
    assert before & set(counters.running()) == set(), "processes that were not restarted"

    agent = cluster.programs[f"agent-{busiest_node(counters)}"]
    assert agent.stop() == 0, "exit code of the node"
    counters.call_each()
    cluster.start()


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, lease_ms=60_000)
@pytest.mark.parameters(counters=8, callers=6, pause_ms=20, idle_ms=1000, rounds=1)
def test_planned_stops_lose_no_call_and_no_count(cluster, options):
    counters = Counters(cluster, options.counters, options.idle_ms)
    counters.release("v0")
    with counters.steady_calls(options.callers, options.pause_ms / 1000):
        for number in range(options.rounds):
            stop_in_every_planned_way(cluster, counters, f"v{number + 1}")
    wait_until("all counters are asleep", lambda: not counters.running())
    counters.call_each()

    remark(counters.summary())
    counters.check_safety()
    counters.check_no_call_failed()
    counters.check_no_state_lost()
    last_replies = {call.key: call.result for call in counters.calls}
    assert last_replies == collections.Counter(call.key for call in counters.calls)


@pytest.mark.cluster(servers=3)
def test_concurrent_first_calls_start_one_process(cluster):
    counters, barrier = Counters(cluster, 1, idle_ms=0), threading.Barrier(100)
    counters.release("v0")

    def call(number):
        with counters.connect(1 + number % cluster.server_count) as connection:
            connection.connect()
            barrier.wait(DEADLINE_S)
            counters.call(connection, counters.keys[0])

    with concurrent.futures.ThreadPoolExecutor(barrier.parties) as pool:
        list(pool.map(call, range(barrier.parties)))
    counters.check_safety()
    counters.check_no_call_failed()
    assert len(counters.records("start")) == 1
    assert sorted(each.result for each in counters.calls) == list(range(1, 101)), "replies"
