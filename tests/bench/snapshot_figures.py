"""The cost of a snapshot: its effect on writes, the time to save it, and the time to restore it."""

import os
import subprocess
import time

from tests.bench.bench import group, median, note, report, request_json
from tests.bench.servers import Brood
from tests.lib.harness import free_port, wait_until
from tests.lib.programs import NOWHERE
from tests.lib.writer import Load

CHILDREN = 100000


def timed(command):
    began = time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise OSError(f"{command}: {done.stderr}")
    return (time.monotonic() - began) * 1000


def fill(servers):
    address = servers.address(servers.leader())
    for start in range(0, CHILDREN, 1000):
        children = [
            {
                "name": f"c{i:06}",
                "command": ["/usr/bin/app", "--port", "8080"],
                "env": {"MODE": "prod"},
                **NOWHERE,
            }
            for i in range(start, start + 1000)
        ]
        status, answer = request_json(
            address, "POST", "/v1/apply", {"children": children}, timeout=60
        )
        if status != 200:
            raise OSError(f"apply: {answer}")


def restore(bench, file):
    """Milliseconds from the restore command to the first linearizable read."""
    directory, port = bench.directory(), free_port()
    address = f"127.0.0.1:{port}"
    where = [
        "--data-dir",
        f"{directory}/data",
        "--id",
        "9",
        "--http",
        address,
        "--raft",
        f"127.0.0.1:{port + 1}",
    ]
    began = time.monotonic()
    timed([bench.options.brood, "snapshot", "restore", file, *where])
    with open(f"{directory}/log", "ab") as log:
        server = subprocess.Popen(
            [bench.options.brood, "server", *where],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
    try:
        wait_until(
            "it serves",
            lambda: request_json(address, "GET", "/v1/children?limit=1")[0] == 200,
            60,
            0.01,
        )
        return (time.monotonic() - began) * 1000
    finally:
        server.kill()
        server.wait()


@group
def snapshot_figures(bench):
    """100,000 children, 1,000 writes a second: without a snapshot, and while one after the other is
    saved."""
    servers = Brood(bench)
    file = os.path.join(bench.directory(), "kept")
    try:
        servers.start()
        fill(servers)
        address = servers.address(servers.leader())
        quiet, beside, saves = [], [], []
        for _ in range(bench.options.repeats):
            for figures in (quiet, beside):
                writers = Load(
                    bench.options.tools,
                    servers.addresses(),
                    "--clients",
                    64,
                    "--rate",
                    1000,
                    "--seconds",
                    3 * bench.seconds,
                )
                while figures is beside and writers.process.poll() is None:
                    saves.append(
                        timed(
                            [
                                bench.options.brood,
                                "-s",
                                f"http://{address}",
                                "snapshot",
                                "save",
                                file,
                            ]
                        )
                    )
                    time.sleep(1)
                figures.append(writers.finish()["p99"])
        copies = [
            timed(["dd", f"if={file}", f"of={file}.copy", "bs=1M", "conv=fsync", "status=none"])
            for _ in range(5)
        ]
        note(f"p99 without: {quiet}, beside snapshots: {beside}; {len(saves)} were saved")
        report("snapshot_size_100000", os.path.getsize(file) / 1048576, "MiB")
        report("put_p99_without_snapshot", median(quiet), "ms")
        report("put_p99_beside_snapshots", median(beside), "ms")
        report("snapshot_save", median(saves), "ms")
        report("snapshot_copied_and_stored", median(copies), "ms")
        report(
            "snapshot_copied", median([timed(["cp", file, f"{file}.copy"]) for _ in range(5)]), "ms"
        )
    finally:
        servers.stop()
    report(
        "snapshot_restored_and_serving",
        median([restore(bench, file) for _ in range(bench.options.repeats)]),
        "ms",
    )
