"""A blob of 100 MiB: its way to the servers and to three nodes, beside curl; and what memory and
writes feel of it."""

import os
import re
import shutil
import subprocess
import time

from tests.bench.bench import group, median, report
from tests.lib.harness import call
from tests.lib.writer import Load

SIZE = 100 << 20


def timed(function, *arguments):
    began = time.monotonic()
    result = function(*arguments)
    return (time.monotonic() - began) * 1000, result


def peaks_kib(cluster):
    def peak(unit):
        with open(f"/proc/{cluster.pid(unit)}/status", encoding="ascii") as file:
            return int(re.search(r"VmHWM:\s+(\d+)", file.read()).group(1))

    return [peak(unit) for unit in cluster.units()]


def build(path):
    with open(path, "wb") as file:
        file.write(os.urandom(1 << 20) * (SIZE >> 20))
        os.fsync(file.fileno())


def push(cluster, path):
    return call(cluster.brood, "-s", cluster.url(), "push", path).split()[-1]


def run_on_each_node(cluster, blob):
    name = "b" + blob[:8]
    cluster.apply(
        [
            {
                "name": name,
                "count": 3,
                "command": ["sleep", "1000"],
                "artifacts": [{"blob": blob, "to": "file"}],
                "groups": [name],
                "placement": {"apart_from": [f"group:{name}"]},
            }
        ]
    )
    for number in range(3):
        cluster.api("GET", f"/v1/names/{name}-{number}?wait=running")


def curl_thrice(cluster, blob, then):
    """Each into a file of its own; `then` is a command for that file."""
    shells = [
        subprocess.Popen(
            [
                "sh",
                "-c",
                f'curl -sf -o "$1" "$0" && {then}',
                f"{cluster.url(number)}/v1/blobs/{blob}/content",
                f"{cluster.directory}/curl/{number}",
            ],
            stdout=subprocess.DEVNULL,
        )
        for number in (1, 2, 3)
    ]
    assert all(shell.wait() == 0 for shell in shells), "curl failed"


def measure_times(cluster, path):
    build(path)
    times = {}
    times["blob_push"], blob = timed(push, cluster, path)
    times["blob_push_again"] = timed(push, cluster, path)[0]
    times["blob_to_three_nodes"] = timed(run_on_each_node, cluster, blob)[0]
    for name, then in (
        ("blob_by_curl", "true"),
        ("blob_by_curl_checked_and_synced", 'openssl sha256 "$1" && sync "$1"'),
    ):
        os.mkdir(f"{cluster.directory}/curl")
        times[name] = timed(curl_thrice, cluster, blob, then)[0]
        shutil.rmtree(f"{cluster.directory}/curl")
    return times


def measure_p99(bench, cluster, path):
    """Of 1,000 writes a second: from the push until the children run, and for as long without."""
    build(path)
    writers = Load(
        bench.options.tools, cluster.addresses(), "--clients", 64, "--rate", 1000, "--seconds", 600
    )
    took_ms = timed(lambda: run_on_each_node(cluster, push(cluster, path)))[0]
    beside = writers.finish(end=True)["p99"]
    writers = Load(
        bench.options.tools,
        cluster.addresses(),
        "--clients",
        64,
        "--rate",
        1000,
        "--seconds",
        max(1, round(took_ms / 1000)),
    )
    return {"put_p99_without_blobs": writers.finish()["p99"], "put_p99_beside_blobs": beside}


def report_medians(rounds):
    for name in rounds[0]:
        report(name, median([figures[name] for figures in rounds]), "ms")


@group
def blob_figures(bench):
    cluster = bench.cluster(lease_ms=10000)
    path = os.path.join(cluster.directory, "build")
    try:
        before = peaks_kib(cluster)
        report_medians([measure_times(cluster, path) for _ in range(bench.options.repeats)])
        report(
            "blob_memory_growth",
            max(now - then for now, then in zip(peaks_kib(cluster), before)) / 1024,
            "MiB",
        )
        report_medians([measure_p99(bench, cluster, path) for _ in range(bench.options.repeats)])
    finally:
        cluster.stop()
        shutil.rmtree(cluster.data)  # gigabytes
