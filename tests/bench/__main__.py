"""Measures brood, and what it is compared with, in one run on this machine; prints `name value
unit` lines.
  tests/bench/run [--build DIRECTORY] [--beside DIRECTORY] [--runs N] [--seconds N] [GROUP…]
GROUP is one of the groups below; without one, all that do not take long: about 35 minutes.
Lines that begin with # are tables and notes, and say what was left out. The last table compares
with the file `targets`; the exit code is 1 if one is missed. The load generator shares the cores
with what it measures: compare figures of the same run."""

import argparse
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
import traceback

from tests.bench import blob_figures  # noqa: F401
from tests.bench import call_figures  # noqa: F401
from tests.bench import crash_figures  # noqa: F401
from tests.bench import etcd_figures  # noqa: F401
from tests.bench import failover_figures  # noqa: F401
from tests.bench import image_deploy_figures  # noqa: F401
from tests.bench import file_figures  # noqa: F401
from tests.bench import fleet_figures  # noqa: F401
from tests.bench import hold_figures  # noqa: F401
from tests.bench import image_figures  # noqa: F401
from tests.bench import instruction_figures  # noqa: F401
from tests.bench import key_figures  # noqa: F401
from tests.bench import memory_figures  # noqa: F401
from tests.bench import nomad_figures  # noqa: F401
from tests.bench import proxy_figures  # noqa: F401
from tests.bench import raft_figures  # noqa: F401
from tests.bench import rollout_figures  # noqa: F401
from tests.bench import schedule_figures  # noqa: F401
from tests.bench import read_figures  # noqa: F401
from tests.bench import readme_figures  # noqa: F401
from tests.bench import secured_figures  # noqa: F401
from tests.bench import service_figures  # noqa: F401
from tests.bench import snapshot_figures  # noqa: F401
from tests.bench import start_figures  # noqa: F401
from tests.bench import tls_figures  # noqa: F401
from tests.bench import usage_figures  # noqa: F401
from tests.bench import user_figures  # noqa: F401
from tests.bench import wake_figures  # noqa: F401
from tests.bench import bench as shared
from tests.bench.bench import (
    GROUPS,
    NAMED_ONLY,
    Bench,
    apply_nowhere,
    cpu_ns,
    group,
    memory_kib,
    note,
    percentile,
    report,
)
from tests.lib import harness
from tests.lib.harness import free_port, wait_until
from tests.lib.programs import NOWHERE


@group
def http_figures(bench):
    """PUTs and look-ups, beside libmicrohttpd's fixed answer."""
    cluster = bench.cluster(agents=1, lease_ms=10000)
    try:
        leader = cluster.leader()
        apply_nowhere(cluster, 10000, server=leader)
        time.sleep(1)
        for count in (1, 64, 256):
            bench.wrk(f"put_c{count}", cluster.url(leader), count, "put.lua")
        follower = 1 + leader % 3
        bench.wrk("put_via_follower_c64", cluster.url(follower), 64, "put.lua")

        cluster.put({"name": "web", "command": ["/bin/sleep", "100000"], "ports": {"http": 0}})
        wait_until(
            "the follower knows it",
            lambda: cluster.get("/v1/names/web?stale", server=follower).json["state"] == "running",
        )
        size = len(cluster.get("/v1/names/web?stale", server=follower).body)
        port = free_port()
        fixed = subprocess.Popen([bench.options.fixed, str(port), str(size)])
        try:
            wait_until(
                "the fixed answer is there",
                lambda: http.client.HTTPConnection("127.0.0.1", port).connect() is None,
            )
            for count in (64, 128, 256, 512):
                limit = bench.wrk(f"fixed_answer_c{count}", f"http://127.0.0.1:{port}/", count)
                found = bench.wrk(
                    f"lookup_stale_c{count}", f"{cluster.url(follower)}/v1/names/web?stale", count
                )
                if limit:
                    report(f"lookup_stale_c{count}_of_fixed_answer", found / limit, "ratio")
        finally:
            fixed.terminate()
            fixed.wait()
        bench.wrk("lookup_leader_c64", f"{cluster.url(leader)}/v1/names/web", 64)
        bench.wrk("lookup_follower_c64", f"{cluster.url(follower)}/v1/names/web", 64)
    finally:
        cluster.stop()


@group
def runner_figures(bench):
    """What a runner adds to a child: from kill -9 to its successor's first instruction, and
    memory."""
    cluster = bench.cluster(agents=1)
    try:
        for name, fields in (("plain", {}), ("runner", {"stop_mode": "all"})):
            cluster.put(
                cluster.witness_spec(
                    name, "beat=0", backoff={"initial_ms": 0}, restart_limit={"max": 1000}, **fields
                ),
            )
            taken = []
            for count in range(30):
                pid = wait_until("it has started", lambda: cluster.starts(name)[count:])[0][2]
                cluster.wait_state(name, "running")
                began = time.monotonic_ns()
                os.kill(pid, signal.SIGKILL)
                again = wait_until("it starts again", lambda: cluster.starts(name)[count + 1 :])
                taken.append((again[0][3] - began) / 1e6)
            report(f"crash_to_started_{name}_p50", percentile(taken, 0.5), "ms")
        with open(f"/proc/{cluster.starts('runner')[-1][2]}/stat", encoding="ascii") as file:
            report("runner_private", memory_kib(int(file.read().split()[3]))[2], "KiB")
    finally:
        cluster.stop()


def replace_spec(connection, spec):
    """The first PUT to a child of an unfinished release must confirm that it aborts the release."""
    for query in ("adopt", "adopt&abort_release"):
        path = f"/v1/children/{spec['name']}?{query}"
        connection.request("PUT", path, json.dumps(spec), {"Content-Type": "application/json"})
        response = connection.getresponse()
        body = response.read()
        if response.status != 409:
            break
    assert response.status == 200, body


@group
def leader_figures(bench):
    """The leader's processor time for one change, with 100, 1000 and 10000 children."""
    cluster = bench.cluster(agents=1, lease_ms=10000)
    try:
        leader = cluster.leader()
        pid = cluster.pid(f"server-{leader}")
        changes, there = 1000, 0
        for total in (100, 1000, 10000):
            apply_nowhere(cluster, total, server=leader)
            there = total
            time.sleep(1)
            before, idle_from = cpu_ns(pid), time.monotonic()
            time.sleep(1)
            idle_ns = (cpu_ns(pid) - before) / (time.monotonic() - idle_from)
            before, began = cpu_ns(pid), time.monotonic()
            connection = http.client.HTTPConnection(
                "127.0.0.1", cluster.port + 10 * (leader - 1), timeout=10
            )
            for i in range(changes):
                name = f"k{(i * 7919) % there:05}"
                replace_spec(
                    connection,
                    {
                        "name": name,
                        "command": ["/usr/bin/app", "--port", "8080"],
                        "env": {"MODE": "prod", "COUNT": f"{total}-{i}"},
                        **NOWHERE,
                    },
                )
            connection.close()
            time.sleep(0.2)
            spent = cpu_ns(pid) - before - idle_ns * (time.monotonic() - began)
            report(f"leader_work_a_change_{total}_children", spent / changes / 1000, "us")
    finally:
        cluster.stop()


def metric(cluster, server, name):
    found = re.search(
        rf"^{name} (\S+)$", cluster.get("/metrics", server=server, timeout=10).text, re.M
    )
    return float(found.group(1)) if found else None


@group
def stall_figures(bench):
    """The longest turn of any server's loop with 100000 children, while children change and
    snapshots are taken: of a server that has this machine to itself, and of three that take turns
    on its processors."""
    for count in (1, 3):
        measure_stall(bench, count)


def measure_stall(bench, count):
    cluster = bench.cluster(servers=count, agents=1, lease_ms=10000)
    try:
        leader = cluster.leader()
        total = 100000
        servers = range(1, count + 1)
        stop = threading.Event()
        for start in range(0, total, 1000):
            cluster.api(
                "POST",
                "/v1/apply",
                {
                    "children": [
                        {"name": f"k{i:06}", "command": ["/usr/bin/app"], **NOWHERE}
                        for i in range(start, start + 1000)
                    ]
                },
                server=leader,
            )
        time.sleep(21)  # until the metric's window no longer covers the loading

        def write(writer):
            connection = http.client.HTTPConnection(
                "127.0.0.1", cluster.port + 10 * (leader - 1), timeout=30
            )
            number = 0
            while not stop.is_set():
                name = f"k{(number * 7919 + writer * 12347) % total:06}"
                number += 1
                replace_spec(
                    connection,
                    {
                        "name": name,
                        "command": ["/usr/bin/app"],
                        "env": {"COUNT": f"{writer}-{number}"},
                        **NOWHERE,
                    },
                )
            connection.close()

        writers = [
            threading.Thread(target=write, args=(writer,), daemon=True) for writer in range(8)
        ]
        for writer in writers:
            writer.start()
        longest, ran, snapshots, ages, began = 0.0, 0.0, 0, {}, time.monotonic()
        while (
            snapshots < 3 * count or time.monotonic() - began < 10
        ) and time.monotonic() - began < 60:
            for server in servers:
                age = metric(cluster, server, "brood_snapshot_age_seconds") or 0.0
                snapshots += age < ages.get(server, age)
                ages[server] = age
                longest = max(longest, metric(cluster, server, "brood_loop_longest_turn_seconds"))
                ran = max(ran, metric(cluster, server, "brood_loop_longest_turn_processor_seconds"))
            time.sleep(0.3)
        are_writing = all(writer.is_alive() for writer in writers)
        stop.set()
        for writer in writers:
            writer.join(30)
        assert are_writing, "a writer has failed"
        report(f"loop_stall_max_servers_{count}", longest * 1000, "ms")
        report(f"loop_stall_processor_max_servers_{count}", ran * 1000, "ms")
        report(f"loop_stall_snapshots_servers_{count}", snapshots, "snapshots")
    finally:
        cluster.stop()


def measure(bench, name):
    """Runs a group. False if it broke off."""
    bench.group = name
    bench.skipped.setdefault(name, set())
    needs_wrk = (
        "key_figures",
        "restore_figures",
        "proxy_figures",
        "http_figures",
        "etcd_figures",
        "tls_figures",
        "secured_figures",
        "call_figures",
        "durable_figures",
    )
    if name in needs_wrk and not shutil.which("wrk"):
        bench.skip("wrk is not installed (Debian: wrk)")
        return True
    shared.measured = "other" if bench.is_other else "this"
    note(f"{name} of {bench.options.build}, {time.strftime('%T')}")
    shared.note_machine()
    try:
        GROUPS[name](bench)
        return True
    except (
        AssertionError,
        OSError,
        http.client.HTTPException,
        ValueError,
        subprocess.SubprocessError,
    ):
        note(f"{name} broke off: {traceback.format_exc()}")
        return False
    finally:
        while bench.directories:
            directory = bench.directories.pop()
            if bench.options.keep:
                note(f"logs and data are in {directory}")
            else:
                shutil.rmtree(directory, ignore_errors=True)


def main():
    parser = argparse.ArgumentParser(
        prog="tests/bench/run",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--build", type=os.path.abspath, default=str(harness.ROOT / "build"))
    parser.add_argument("--slow", type=float, default=1.0, help="multiplies all time limits")
    parser.add_argument("--keep", action="store_true", help="keep logs and data")
    parser.add_argument(
        "--beside",
        type=os.path.abspath,
        help="another build, measured in turn with this one",
    )
    parser.add_argument(
        "--tools",
        type=os.path.abspath,
        help="the build whose load generators are used, if not --build",
    )
    parser.add_argument(
        "--runs",
        type=int,
        default=1,
        help="of all groups; the last tables have their median and range",
    )
    parser.add_argument("--seconds", type=int, default=4, help="of each run of wrk")
    parser.add_argument("--scratch", default="/var/tmp", help="a directory on a real disk")
    parser.add_argument("--repeats", type=int, default=3, help="of what is told as a median")
    parser.add_argument("--keys", type=int, default=1000000, help="asleep in key_figures")
    parser.add_argument("--awake", type=int, default=2000, help="idle keys in file_figures")
    parser.add_argument("--replaced", type=int, default=1000, help="keys in key_rollout_figures")
    parser.add_argument("--kills", type=int, default=5, help="of each leader in failover_figures")
    parser.add_argument(
        "--minutes", type=float, default=10, help="of load for each setting in election_figures"
    )
    parser.add_argument(
        "--rate", type=int, default=5000, help="of the writes in membership_figures, a second"
    )
    parser.add_argument(
        "--nomad", type=os.path.abspath, help="the Nomad binary that nomad_figures compares with"
    )
    parser.add_argument(
        "--workerd", type=os.path.abspath, help="the binary that durable_figures compares with"
    )
    parser.add_argument(
        "--per-node",
        type=int,
        default=20,
        help="children on each node in nomad_figures; Nomad needs about 55 MiB for each",
    )
    parser.add_argument(
        "--port", type=int, default=harness.FIRST_PORT, help="the first one that may be used"
    )
    parser.add_argument(
        "groups",
        nargs="*",
        metavar="GROUP",
        help=", ".join(GROUPS) + f"; only when named: {', '.join(sorted(NAMED_ONLY))}",
    )
    options = parser.parse_args()
    harness.FIRST_PORT = options.port
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the groups clean up
    unknown = set(options.groups) - set(GROUPS)
    if unknown:
        print(f"no such group: {' '.join(unknown)}; there are {' '.join(GROUPS)}", file=sys.stderr)
        return 2
    options.tools = options.tools or options.build
    options.fixed = os.path.join(options.tools, "tests/bench/fixed")
    this = Bench(options)
    benches = [this]
    if options.beside:
        benches.append(
            Bench(argparse.Namespace(**{**vars(options), "build": options.beside}), is_other=True)
        )
    for bench in benches:
        bench.options.brood = os.path.join(bench.options.build, "brood")
        if not os.access(bench.options.brood, os.X_OK):
            parser.error(f"{bench.options.brood} has not been built")
    failed = 0
    for _ in range(options.runs):
        for name in options.groups or [name for name in GROUPS if name not in NAMED_ONLY]:
            for bench in benches:
                # The other build may lack what a group measures.
                failed += not measure(bench, name) and not bench.is_other
        benches.reverse()  # so that neither always finds the machine as the other left it
    return 1 if shared.note_results(this.skipped) or failed else 0


if __name__ == "__main__":
    sys.exit(main())
