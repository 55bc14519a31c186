"""From kill -9 of a child to the first instruction of its successor, and until the API tells of it.
Nothing here runs between the kill and the answer: a poller would take one of the processors that it
measures."""

import contextlib
import http.client
import itertools
import json
import os
import signal
import socket
import sys
import time

from tests.bench.bench import group, percentile, report
from tests.bench.spawns import own_cgroup, spawns
from tests.lib.harness import wait_until

AT_ONCE = {"backoff": {"initial_ms": 0}, "restart_limit": {"max": 1000, "within_ms": 1000}}
PAUSE_S = 0.04  # before each kill
# A service that takes a quarter of a second to start. So at each kill about five others want a
# processor.
PYTHON = [
    sys.executable,
    "-Ic",
    """
import time
end = time.monotonic() + 0.25
import json, logging, socket
while time.monotonic() < end: pass
time.sleep(1000)""",
]


class Watch:
    """Blocking queries at the leader."""

    def __init__(self, cluster):
        self.connection = http.client.HTTPConnection(cluster.address(cluster.leader()), timeout=10)

    def request(self, name, index=None):
        self.connection.request(
            "GET", f"/v1/children/{name}" + (f"?index={index}&wait_ms=30000" if index else "")
        )

    def await_running(self, name, unless_pid=None):
        """After `request`. Returns the index, and when the answer arrived."""
        while True:
            self.connection.sock.recv(1, socket.MSG_PEEK)
            arrived_ns = time.monotonic_ns()
            response = self.connection.getresponse()
            child, index = json.load(response), response.headers["X-Brood-Index"]
            if child["state"] == "running" and child["pid"] != unless_pid:
                return index, arrived_ns
            self.request(name, index)


def kill_in_turn(cluster, names, rounds, watch=None):
    """Returns the milliseconds until each was started again, and until `watch` saw that."""
    killed, visible = [], []

    def start_of(name, number):
        return wait_until(
            f"{name} has started", lambda: cluster.starts(name)[number:], 10, PAUSE_S
        )[0]

    for number, name in itertools.product(range(rounds), names):
        time.sleep(PAUSE_S / 2)
        pid = start_of(name, number)[2]
        if watch:
            watch.request(name)
            watch.request(name, watch.await_running(name)[0])
        time.sleep(PAUSE_S / 2)
        began_ns = time.monotonic_ns()
        os.kill(pid, signal.SIGKILL)
        if watch:
            visible.append((watch.await_running(name, pid)[1] - began_ns) / 1e6)
        killed.append((name, number, began_ns))
    time.sleep(PAUSE_S)
    return [
        (start_of(name, number + 1)[3] - began_ns) / 1e6 for name, number, began_ns in killed
    ], visible


def report_times(name, times):
    report(f"{name}_p50", percentile(times, 0.5), "ms")
    report(f"{name}_p99", percentile(times, 0.99), "ms")


def measure(bench, title, count, rounds, *options):
    cluster = bench.cluster(agents=1)
    try:
        command = [
            os.path.join(bench.options.tools, "tests/system/e2e/witness"),
            cluster.witness_dir,
            *options,
        ]
        names = [f"child-{number}" for number in range(count)]
        cluster.apply([{"name": name, "command": command, **AT_ONCE} for name in names])
        wait_until("all run", lambda: all(cluster.child(name)["ready"] for name in names))
        started, visible = kill_in_turn(cluster, names, rounds, Watch(cluster))
        report_times(f"{title}_to_started", started)
        report_times(f"{title}_to_visible", visible)
        if not own_cgroup():
            bench.skip("a bare spawn needs a writable cgroup")
        elif not bench.is_other:
            names = [f"bare-{number}" for number in range(count)]
            with contextlib.ExitStack() as parents:
                for name in names:
                    parents.enter_context(
                        spawns(
                            bench, "again", rounds + 1, *command, environment={"BROOD_NAME": name}
                        )
                    )
                report_times(f"{title}_to_bare_spawn", kill_in_turn(cluster, names, rounds)[0])
    finally:
        cluster.stop()


@group
def crash_figures(bench):
    """One small program on an idle machine, beside a parent that only waits, clones and
    executes."""
    measure(bench, "crash", 1, 200, "beat=0")


@group
def busy_crash_figures(bench):
    """Eight Python programs that are killed one after the other, while their starts keep two
    processors busy."""
    measure(bench, "busy_crash", 8, 15, "--", *PYTHON)
