"""A thousand starts at once, beside their bound."""

import os
import re
import time

from tests.bench.bench import cpu_ns, group, memory_kib, report
from tests.bench.spawns import own_cgroup, spawns
from tests.lib.harness import wait_until

COUNT = 1000
COMMAND = ["/bin/sleep", "100000"]
# With the default LANG, sleep makes 111 system calls instead of 37 to load its locale; that is not
# brood's time.
ENVIRONMENT = {"LANG": "C"}


def bare_rate(bench, parents):
    with spawns(bench, "many", COUNT, parents, *COMMAND, environment=ENVIRONMENT) as process:
        seconds = process.communicate()[0]
        assert process.returncode == 0, "spawns has failed"
    return COUNT / float(seconds)


def start_all(cluster, label):
    """Returns the seconds until the apply is acknowledged, and until all run."""
    leader = cluster.leader()
    pids = {
        kind: [cluster.pid(f"{prefix}{number}") for number in cluster.numbers()]
        for kind, prefix in (("server", "server-"), ("agent", "agent-n"), ("warden", "warden-n"))
    }
    before = {kind: sum(map(cpu_ns, pids[kind])) for kind in pids}
    began = time.monotonic()
    manifest = {
        "children": [{"name": "many", "count": COUNT, "command": COMMAND, "env": ENVIRONMENT}]
    }
    answer = cluster.request("POST", "/v1/apply", manifest, server=leader)
    # With its last byte; to parse it would take Python 2 to 14 ms among the busy servers.
    applied = time.monotonic() - began
    assert answer.status == 200, f"the apply: {answer}"
    # To list the children again and again would take a sixth of the processor time.
    all_run = re.compile(rf'^brood_children{{state="running"}} {COUNT}$', re.M)
    wait_until(
        "all run", lambda: all_run.search(cluster.get("/metrics", server=leader).text), 60, 0.025
    )
    took = time.monotonic() - began
    report(f"start_rate_{label}", COUNT / took, "1/s")
    for kind in pids:
        report(
            f"start_{kind}_processor_{label}",
            (sum(map(cpu_ns, pids[kind])) - before[kind]) / COUNT / 1000,
            "us",
        )
    return applied, took


def report_memory(cluster, children):
    """Returns the warden's private memory."""
    warden = memory_kib(cluster.pid("warden-n1"))
    for kind, size in zip(("rss", "pss", "private"), warden):
        report(f"warden_{kind}_{children}_children", size, "KiB")
    return warden[2]


@group
def start_figures(bench):
    """1000 children in one apply, on three nodes and on one, and the memory of the warden."""
    cluster = bench.cluster(servers=3, agents=3)
    try:
        applied, took = start_all(cluster, "3_agents")
        report("apply_1000_acknowledged", applied * 1000, "ms")
        report("apply_1000_all_running", took * 1000, "ms")
    finally:
        cluster.stop()
    cluster = bench.cluster(servers=1, agents=1)
    try:
        empty = report_memory(cluster, 0)
        start_all(cluster, "1_agent")
        report("warden_bytes_a_child", (report_memory(cluster, COUNT) - empty) * 1024 / COUNT, "B")
    finally:
        cluster.stop()
    if not own_cgroup():
        bench.skip("a bare spawn needs a writable cgroup")
    elif not bench.is_other:
        report(
            "start_rate_bare",
            max(bare_rate(bench, parents) for parents in {1, os.cpu_count()}),
            "1/s",
        )
