"""Resource usage: what sampling costs an idle agent, and how long `brood top` takes."""

import os
import signal
import time

from tests.bench.bench import group, median, process_cpu_ms, report
from tests.lib.harness import wait_until

IDLE_COUNT, IDLE_S = 100, 20  # a multiple of the sampling period
TOP_COUNT, TOP_RUNS = 1000, 11


def start_sampled(cluster, count):
    cluster.apply([{"name": "many", "count": count, "command": ["/bin/sleep", "100000"]}])

    def sampled():
        children = cluster.api("GET", "/v1/usage?timeout_ms=10000")["children"]
        return sum(child["cpu_millis"] is not None for child in children) == count

    wait_until("all have been sampled twice", sampled, 120, 1)


def idle(cluster):
    start_sampled(cluster, IDLE_COUNT)
    pids = [cluster.pid("agent-n1"), cluster.pid("warden-n1")]
    before = sum(map(process_cpu_ms, pids))
    time.sleep(IDLE_S)
    report("idle_node_100_children", (sum(map(process_cpu_ms, pids)) - before) / IDLE_S, "ms/s")


def time_command(cluster, name, *arguments):
    """Reports the median duration, and returns the output of the last run."""
    durations = []
    for _ in range(TOP_RUNS):
        began = time.monotonic()
        done = cluster.run(*arguments)
        durations.append((time.monotonic() - began) * 1000)
        assert done.returncode == 0, f"brood {' '.join(arguments)}: {done.stderr}"
    report(name, median(durations), "ms")
    return done.stdout


def top(cluster):
    start_sampled(cluster, TOP_COUNT)
    listed = time_command(cluster, "top_1000_children", "top").count("\nmany-")
    assert listed == TOP_COUNT, f"top lists {listed} children"
    pid = cluster.pid("agent-n3")
    os.kill(pid, signal.SIGSTOP)
    try:
        output = time_command(cluster, "top_1000_children_one_node_stalled", "top")
    finally:
        os.kill(pid, signal.SIGCONT)
    assert output.count("did not respond") == 1, "not exactly one node is without a response"


@group
def usage_figures(bench):
    """An idle node with 100 children, and `brood top` with 1000 children on three nodes."""
    for measure, agents in ((idle, 1), (top, 3)):
        cluster = bench.cluster(servers=1, agents=agents, lease_ms=30000 if agents > 1 else 7500)
        try:
            measure(cluster)
        finally:
            cluster.stop()
