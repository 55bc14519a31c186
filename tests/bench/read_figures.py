"""What large reads cost: the memory of `brood ps`, and how long each GET keeps others waiting."""

import os
import subprocess
from concurrent.futures import ThreadPoolExecutor

from tests.bench.bench import cpu_ns, named_only, report
from tests.bench.service_figures import resident_mib
from tests.lib.cluster import Cluster
from tests.lib.harness import free_port

CHILDREN = 100000
WATCHERS = 100
PATHS = {
    "export": "/v1/export",
    "export_yaml": "/v1/export?format=yaml",
    "status": "/v1/status",
    "status_about": "/v1/status?about=fleet",
    "metrics": "/metrics?children",
    "targets": "/v1/targets/children",
    "rollouts": "/v1/rollouts?limit=1000",
    "children": "/v1/children?limit=1000",
    "children_filtered": "/v1/children?node=none",
    "search": "/v1/search",
    "search_text": "/v1/search?q=c&offset=90000",
    "groups": "/v1/groups",
    "group_filtered": "/v1/groups/all?state=failed",
    "names": "/v1/names?limit=1000",
    "resolve": "/v1/resolve?about=fleet",
    "application": "/v1/applications/fleet",
    "missing_child": "/v1/children/none",
    "snapshot": "/v1/cluster/snapshot",
}


def measure_read(cluster, name, path):
    """The stall is the server's CPU time between two responses to a client that keeps asking. It
    spans several slices, so it is an upper bound for one slice, and for one hold of the lock."""
    pid = cluster.server(1).process.pid
    first = last = cpu_ns(pid)
    stall = 0
    # Its own address makes it another client. One client's requests are served in order.
    command = ["curl", "--interface", "127.0.0.2", "-so", os.devnull, cluster.url() + path]
    with subprocess.Popen(command) as reader:
        while reader.returncode is None:
            reader.poll()
            cluster.get("/livez")
            now = cpu_ns(pid)
            stall, last = max(stall, now - last), now
    assert reader.returncode == 0
    report(f"read_{name}_cpu", (last - first) / 1e6, "ms")
    report(f"read_{name}_stall", stall / 1e6, "ms")


def measure_watchers(cluster):
    pid = cluster.server(1).process.pid
    before = cpu_ns(pid)
    with ThreadPoolExecutor(20) as pool:
        for response in pool.map(cluster.get, ["/v1/children?limit=1000&index=1"] * WATCHERS):
            assert response.status == 200
    report("read_watcher_of_1000_cpu", (cpu_ns(pid) - before) / WATCHERS / 1e6, "ms")


def measure_ps(bench, cluster, form):
    command = [f"{bench.options.build}/brood", "--server", cluster.url(), "ps", "-o", form]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    assert status == 0
    report(f"ps_{form}_{CHILDREN}_rss", usage.ru_maxrss / 1024, "MiB")
    report(f"ps_{form}_{CHILDREN}_cpu", usage.ru_utime + usage.ru_stime, "s")


@named_only
def read_figures(bench):
    cluster = Cluster(bench.options, bench.directory(), free_port(), servers=1)
    try:
        cluster.start()
        spec = {"command": ["sleep", "1000"], "groups": ["all"]}
        for first in range(0, CHILDREN, 1000):
            cluster.apply(
                [spec | {"name": f"c{first + i}"} for i in range(1000)], application="fleet"
            )
        resident_mib(cluster)  # waits until the server is idle
        for form in ("table", "wide", "json"):
            measure_ps(bench, cluster, form)
        for name, path in PATHS.items():
            measure_read(cluster, name, path)
        measure_watchers(cluster)
    finally:
        cluster.stop()
