"""Calls to on-demand workers under kills and partitions. Calls may fail and counts may be lost, but
no call is delivered twice, `delivered` is true, and no key has two processes."""

import random
import time

import pytest

from tests.lib.counters import Counters
from tests.lib.harness import kill_all, remark, wait_until
from tests.system.partitions.test_series import random_fault


def check(counters):
    counters.call_each(seconds=5)
    remark(counters.summary())
    counters.check_safety()


@pytest.mark.timeout(120)
def test_no_call_is_repeated_after_kills_or_lost_replies(cluster):
    counters = Counters(cluster, 4, idle_ms=0)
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


@pytest.mark.manual
@pytest.mark.timeout(900)
@pytest.mark.cluster(closed=True)
@pytest.mark.parameters(counters=200, callers=30, idle_ms=2000, faults=40, lease=4.0)
def test_no_call_is_repeated_under_random_faults(cluster, options):
    counters = Counters(cluster, options.counters, options.idle_ms)
    counters.release("v0")
    rng = random.Random(options.seed)
    with counters.steady_calls(options.callers, pause_s=0.1, seconds=10):
        for _ in range(options.faults):
            fault = random_fault(cluster, rng)
            print(time.strftime("%T"), fault.name, flush=True)
            kill_all(int(start.pid) for start in counters.running() if random.random() < 0.1)
            fault.apply()
            time.sleep(rng.uniform(0.1, 1.8) * options.lease)
            fault.mend()
            cluster.wait_ready()
    check(counters)
