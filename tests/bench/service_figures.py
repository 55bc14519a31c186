"""What the replicas and the on-demand workers of a service cost."""

import json
import os
import subprocess
import time

from tests.bench.bench import cpu_ns, group, median, memory_kib, report
from tests.bench.rollout_figures import SHORT_LOG, WRITES, measure_writes
from tests.lib.cluster import Cluster
from tests.lib.harness import free_port, wait_until


def service(name, count, release=0):
    return {
        "name": name,
        "count": count,
        "command": [f"/srv/app/1.{release}/run", "--port", "8080"],
        "env": {"MODE": "prod"},
        "meta": {"version": f"1.{release}"},
    }


def resident_mib(cluster):
    """The server's resident size, once it has used less than 5% of a processor for a second."""
    pid = cluster.server(1).process.pid

    def is_idle():
        before = cpu_ns(pid)
        time.sleep(1)
        return cpu_ns(pid) - before < 50e6

    wait_until("the server is idle", is_idle, 120)
    return memory_kib(pid)[0] / 1024


def wait_examined(cluster, name):
    wait_until(f"the scheduler has examined {name}", lambda: cluster.child(name)["reason"], 60)


def measure_one_more(cluster):
    """A rollout watches each pending replica. It has no step for one that is stopped, just as
    for one that runs well."""
    for state in ("pending", "stopped"):
        cluster.apply([service(state, 950)])
        wait_examined(cluster, f"{state}-949")
        for index in range(950 if state == "stopped" else 0):
            cluster.api("POST", f"/v1/children/{state}-{index}/stop", status=(200, 202))
        bodies = [
            json.dumps({"children": [service(state, 951 + i)]}).encode() for i in range(WRITES)
        ]
        measure_writes(cluster, f"apply_1_more_of_1000_{state}", "POST", "/v1/apply", bodies)
        wait_examined(cluster, f"{state}-{949 + WRITES}")


def measure_replicas(cluster):
    empty = resident_mib(cluster)
    for number in range(100):
        cluster.apply([service(f"s{number}", 1000)])
    wait_examined(cluster, "s99-999")
    report("server_rss_growth_100000_replicas", resident_mib(cluster) - empty, "MiB")


def measure_releases(cluster):
    for release in range(21):
        for number in range(10):
            cluster.apply([service(f"s{number}", 1000, release)])
        wait_examined(cluster, "s9-999")
        if release % 20 == 0:
            report(f"server_rss_10000_replicas_{release}_releases", resident_mib(cluster), "MiB")
    assert cluster.child("s9-999")["spec"]["meta"]["version"] == "1.20", "the last release"


@group
def service_figures(bench):
    """An apply that adds one replica to about 1000; memory for 100 services of 1000 replicas, and
    for 20 releases of 10 such services."""
    for flags, measure in (
        ([], measure_one_more),
        ([], measure_replicas),
        (SHORT_LOG, measure_releases),
    ):
        cluster = Cluster(bench.options, bench.directory(), free_port(), 1, 0, flags)
        try:
            cluster.start()
            measure(cluster)
        finally:
            cluster.stop()


def timed_ms(cluster, *request):
    began = time.monotonic()
    cluster.api(*request)
    return (time.monotonic() - began) * 1000


def wait_service(cluster, name, field, count):
    wait_until(
        f"{name} has {count} {field}",
        lambda: cluster.api("GET", f"/v1/services/{name}")[field] == count,
        120,
    )


def measure_wake(cluster, worker):
    """Alternates between the two, so that both meet the same load."""
    puts, calls = [], []
    call = ("POST", "/v1/services/room/keys/key/call", {})
    cluster.apply([worker | {"name": "room", "count": "on_demand", "on_demand": {"idle_ms": 100}}])
    cluster.api(*call)
    for number in range(30):
        wait_service(cluster, "room", "sleeping", 1)
        puts.append(
            timed_ms(cluster, "PUT", f"/v1/children/c{number}?wait&stable_ms=0", worker, 201)
        )
        time.sleep(0.1)  # lets the reports of that start settle
        calls.append(timed_ms(cluster, *call))
    report("put_until_running", median(puts), "ms")
    report("call_to_sleeping_worker", median(calls), "ms")


@group
def worker_figures(bench):
    """The first call to a sleeping C worker, beside a PUT of the same program; and the server's
    memory for a sleeping worker, beside that for a replica."""
    output = subprocess.check_output([f"{bench.options.build}/tests/bench/sleepers"], text=True)
    for name, value, unit in map(str.split, output.splitlines()):
        report(name, float(value), unit)
    worker = {
        "command": [os.path.abspath(f"{bench.options.build}/examples/hello")],
        "channel": True,
    }
    cluster = Cluster(bench.options, bench.directory(), free_port(), 3, 1)
    try:
        cluster.start()
        measure_wake(cluster, worker)
    finally:
        cluster.stop()
