"""The memory of servers and agent at rest, and what the start of a command costs."""

import os
import time

from tests.bench.bench import apply_nowhere, group, median, memory_kib, report
from tests.lib.harness import wait_until

REST_S = 5  # long enough for a snapshot of 100,000 specs to be written and freed


def anonymous_kib(pid):
    """Heap, stacks and relocated data. Unlike PSS it does not depend on who else maps the
    libraries."""
    with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("Anonymous:"))


def report_memory(pid, name, unit):
    """`name` has a {} for the kind of memory. Returns the anonymous KiB."""
    sizes = dict(zip(("rss", "pss"), memory_kib(pid)), anonymous=anonymous_kib(pid))
    for kind, size in sizes.items():
        report(name.format(kind), size / {"KiB": 1, "MiB": 1024}[unit], unit)
    return sizes["anonymous"]


def measure_agent(bench):
    cluster = bench.cluster(servers=1, agents=1, lease_ms=10000)
    try:
        pid = cluster.pid("agent-n1")
        time.sleep(REST_S)
        empty = report_memory(pid, "agent_{}_0_children", "KiB")
        measure_command(bench.options.brood, "--server", cluster.url(1), "ps")
        cluster.apply(
            [
                {
                    "name": "many",
                    "count": 1000,
                    "command": ["/bin/sleep", "100000"],
                    "env": {"LANG": "C"},
                }
            ]
        )
        cluster.wait_all_running(1000, 60, specs=False)
        time.sleep(REST_S)
        report(
            "agent_bytes_a_child",
            (report_memory(pid, "agent_{}_1000_children", "KiB") - empty) * 1024 / 1000,
            "B",
        )
    finally:
        cluster.stop()


def measure_command(*command):
    usages, silent = [], [(os.POSIX_SPAWN_OPEN, fd, os.devnull, os.O_WRONLY, 0) for fd in (1, 2)]
    for _ in range(30):
        _, status, usage = os.wait4(
            os.posix_spawn(command[0], command, os.environ, file_actions=silent), 0
        )
        assert status == 0, f"{command} has failed"
        usages.append(usage)
    report(
        "command_processor",
        median([usage.ru_utime + usage.ru_stime for usage in usages]) * 1000,
        "ms",
    )


def measure_servers(bench):
    cluster = bench.cluster(agents=1, lease_ms=10000)
    try:
        for prefix, added, total in (("k", 10000, 10000), ("l", 90000, 100000)):
            apply_nowhere(cluster, added, prefix)
            wait_until(
                "the leader has looked at all",
                lambda: cluster.child(f"{prefix}{added - 1:05}")["reason"],
                60,
            )
            time.sleep(REST_S)
            leader = cluster.leader()
            for role, server in (("leader", leader), ("follower", 1 + leader % 3)):
                report_memory(
                    cluster.pid(f"server-{server}"), f"server_{{}}_{total}_specs_{role}", "MiB"
                )
    finally:
        cluster.stop()


@group
def memory_figures(bench):
    """An agent with no and 1000 children; three servers with 10000 and 100000 specs."""
    measure_agent(bench)
    measure_servers(bench)
