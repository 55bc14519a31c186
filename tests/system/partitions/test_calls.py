"""Calls to on-demand workers under kills and partitions. No call is delivered twice, `delivered`
is true, no key has two processes, and a durable counter counts every retried call exactly once."""

import collections
import itertools
import random
import time

import pytest

from tests.lib.counters import BROKEN_VERSIONS, SERVICE, Counters
from tests.lib.harness import kill_all, remark, wait_until
from tests.system.partitions.test_series import Fault, random_fault, restore


def check(counters):
    counters.call_each(seconds=5)
    remark(counters.summary())
    counters.check_safety()
    counters.check_histories()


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
    check(counters)


def busiest_node(counters):
    return [start.node for start in counters.records("start") if start.key == counters.keys[0]][-1]


def faults(cluster, counters, rng):
    """Yields faults without end. Those that endanger a commit most come first in each cycle."""
    wires = cluster.wires

    def kill_agents():
        for node in cluster.agents:
            cluster.crash(f"agent-{node}")

    def kill_agents_and_mend():
        kill_agents()
        wires.mend()

    while True:
        # Calls still reach the workers, but their states exist only in the agents' memory.
        yield Fault(
            "no quorum, then kill the agents",
            lambda: wires.separate(cluster.servers, cluster.servers),
            kill_agents_and_mend,
        )
        leader = cluster.wait_leader()
        yield Fault(
            f"kill leader s{leader}",
            lambda: cluster.crash(f"server-{leader}"),
            lambda: restore(cluster, f"s{leader}"),
        )
        node = busiest_node(counters)
        yield Fault(f"cut {node}", lambda: wires.cut(node), wires.mend)
        yield Fault("kill the agents", kill_agents, lambda: None)
        for _ in range(5):
            yield random_fault(cluster, rng)


def operator_actions(cluster, counters, rng):
    """Yields, without end, what an operator begins just before a fault and undoes after it."""
    versions = (f"v{number}" for number in itertools.count(1))

    def send(method, path, body=None):
        wait_until(f"{path} is accepted", lambda: cluster.api(method, path, body, (200, 202)))

    def release(version):
        send("PUT", f"/v1/services/{SERVICE}", counters.spec(version))

    while True:
        yield Fault("no action", lambda: None, lambda: None)
        node = busiest_node(counters)
        yield Fault(
            f"drain {node}",
            lambda: send("POST", f"/v1/nodes/{node}/drain"),
            lambda: send("POST", f"/v1/nodes/{node}/uncordon"),
        )
        yield Fault("a good release", lambda: release(next(versions)), lambda: None)
        broken = rng.choice(BROKEN_VERSIONS)
        yield Fault(
            f"a release that {broken}", lambda: release(broken), lambda: release(next(versions))
        )


@pytest.mark.extended
@pytest.mark.timeout(300)
@pytest.mark.cluster(closed=True, census_every=0.2)
@pytest.mark.parameters(counters=20, callers=10, idle_ms=1000, seconds=0, lease=4.0)
def test_durable_counters_are_exact_under_random_faults(cluster, options):
    """Runs four rounds, and then more until `seconds` have passed."""
    counters = Counters(cluster, options.counters, options.idle_ms, durable=slice(None))
    counters.release("v0")
    counters.call_each()
    cluster.ready_states |= {"draining", "drained"}
    rng = random.Random(options.seed)
    rounds = zip(faults(cluster, counters, rng), operator_actions(cluster, counters, rng))
    end = time.monotonic() + options.seconds
    with counters.steady_calls(options.callers, pause_s=0.05, seconds=4):
        for number, (fault, action) in enumerate(rounds, 1):
            print(time.strftime("%T"), f"{action.name}; {fault.name}", flush=True)
            action.apply()
            fault.apply()
            duration_s = rng.uniform(0.1, 1.8) * options.lease
            for _ in range(2):
                kill_all(int(start.pid) for start in counters.running() if random.random() < 0.2)
                time.sleep(duration_s / 2)
            fault.mend()
            cluster.wait_ready()
            action.mend()
            counters.call_each(seconds=5)  # every counter makes progress in every round
            if number >= 4 and time.monotonic() > end:
                break
    check(counters)
    kinds = collections.Counter(each.kind for each in itertools.chain(*counters.histories.values()))
    remark(f"{number} rounds; operations: {dict(kinds)}")
    assert len(counters.calls) > kinds.total(), "no call had to be repeated"
