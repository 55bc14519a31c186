"""What a million sleeping keys cost the servers."""

import concurrent.futures
import io
import os
import random
import re
import subprocess
import tarfile
import time

from tests.bench.bench import HERE, median, memory_kib, named_only, note, process_cpu_ms, report
from tests.lib.cluster import Cluster
from tests.lib.harness import free_port, wait_until

ROOM = "/v1/services/room"
FEW = 200
ROUNDS, WAKES = 5, 100
RESTORED_KEYS = 10000


def metric(cluster, name):
    """Its value on each server."""
    texts = [cluster.get("/metrics", server=number).text for number in cluster.numbers()]
    return [float(re.search(rf"^{name} (\S+)$", text, re.M).group(1)) for text in texts]


def server_pids(cluster):
    return [cluster.server(number).process.pid for number in cluster.numbers()]


def run(cluster, *arguments):
    done = cluster.run(*arguments, timeout=300)
    assert done.returncode == 0, f"{arguments}: {done.stderr}"


def release(cluster, number):
    spec = {
        "count": "on_demand",
        "command": [os.path.abspath(f"{cluster.build}/examples/hello")],
        "channel": True,
        "handoff_timeout_ms": 5000,
        "env": {"RELEASE": str(number)},
        "on_demand": {"idle_ms": 100, "max_workers": 1000000},
    }
    cluster.api("PUT", ROOM + "?wait", spec, timeout=120)


def wait_asleep(cluster, count, seconds=60):
    def all_sleep():
        return cluster.api("GET", ROOM)["sleeping"] == count

    wait_until(f"{count} keys sleep", all_sleep, seconds, every=0.5)


def write_keys_until(cluster, count, wait):
    script = os.path.join(HERE, "keys.lua")
    command = ["wrk", "-t1", "-c128", "-d1h", "-s", script, cluster.url(cluster.wait_leader())]
    environment = dict(os.environ, FIRST="1", LAST=str(count))
    with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL) as load:
        try:
            wait()
        finally:
            load.terminate()


def fill(cluster, count):
    cluster.start()
    release(cluster, 1)
    write_keys_until(cluster, count, lambda: wait_asleep(cluster, count, 1800))


def wake_cost_ms(cluster, count):
    """The CPU time of all servers together for one wake-up, call and sleep."""
    leader = cluster.wait_leader()
    before = sum(map(process_cpu_ms, server_pids(cluster)))
    for number in random.sample(range(1, count + 1), WAKES):
        cluster.api("POST", f"{ROOM}/keys/user-{number}/call", {}, server=leader)
    wait_asleep(cluster, count)
    return (sum(map(process_cpu_ms, server_pids(cluster))) - before) / WAKES


def force_snapshots(cluster, count):
    """Writes until every server has taken a snapshot of its own."""
    began = time.monotonic()

    def all_are_new():
        elapsed = time.monotonic() - began
        return max(metric(cluster, "brood_snapshot_age_seconds")) < elapsed

    write_keys_until(cluster, count, lambda: wait_until("snapshots", all_are_new, 600, every=0.5))


def report_memory(cluster, name):
    report(name, max(memory_kib(pid)[0] for pid in server_pids(cluster)) / 1024, "MiB")


def peak_mib(pid):
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        return int(re.search(r"VmHWM:\s*(\d+)", file.read()).group(1)) / 1024


def measure_restart(cluster):
    cluster.server(cluster.wait_leader() % 3 + 1).end()
    began = time.monotonic()
    cluster.start(120)
    report("keys_follower_restart", time.monotonic() - began, "s")


def measure_operations(cluster, count):
    def undo():
        run(cluster, "rollback", "room")
        service = cluster.api("GET", ROOM)
        assert service["sleeping"] + service["replicas"] == count, service

    operations = {
        "status": lambda: cluster.run("status"),
        "release": lambda: release(cluster, 2),
        "snapshot_save": lambda: run(cluster, "snapshot", "save", f"{cluster.directory}/copy"),
        "writes_until_snapshots": lambda: force_snapshots(cluster, count),
        "rm": lambda: run(cluster, "rm", "room"),
        "undo_rm": undo,
        "purge": lambda: run(cluster, "rm", "--purge", "room"),
    }
    term, turns = max(metric(cluster, "brood_raft_term")), []
    for name, operation in operations.items():
        began = time.monotonic()
        operation()
        report(f"keys_{name}", time.monotonic() - began, "s")
        turns += metric(cluster, "brood_loop_longest_turn_seconds")
        elections = max(metric(cluster, "brood_raft_term")) - term
        note(f"so far: {elections:.0f} elections, and a longest turn of {max(turns):.3f} s")
    time.sleep(10)  # the keys are freed in the background
    turns += metric(cluster, "brood_loop_longest_turn_seconds")
    report("keys_longest_turn", max(turns) * 1000, "ms")
    report("keys_elections", max(metric(cluster, "brood_raft_term")) - term, "elections")
    report("keys_snapshot_size", os.path.getsize(f"{cluster.directory}/copy") / 2**20, "MiB")


@named_only
def key_figures(bench):
    """Three servers with --keys sleeping keys: their memory, their CPU time for a wake-up beside a
    cluster with 200 keys, and the elections during a release, snapshots and a removal."""
    count = bench.options.keys
    few, many = (Cluster(bench.options, bench.directory(), free_port(), 3, 1) for _ in range(2))
    try:
        fill(few, FEW)
        fill(many, count)
        measure_restart(many)
        time.sleep(21)  # until the metric of the longest turn no longer covers the loading
        report_memory(few, "server_rss_200_keys")
        report_memory(many, "server_rss_many_keys")
        costs = [(wake_cost_ms(few, FEW), wake_cost_ms(many, count)) for _ in range(ROUNDS)]
        report("wake_cpu_200_keys", median([pair[0] for pair in costs]), "ms")
        report("wake_cpu_many_keys", median([pair[1] for pair in costs]), "ms")
        measure_operations(many, count)
        report("server_peak_rss_many_keys", max(map(peak_mib, server_pids(many))), "MiB")
        report_memory(many, "server_rss_after_purge")
    finally:
        few.stop()
        many.stop()


def list_keys(cluster):
    count, query = 0, ""
    while query is not None:
        page = cluster.api("GET", f"{ROOM}/keys?limit=1000{query}")
        count += len(page["items"])
        query = page["next_cursor"] and f"&cursor={page['next_cursor']}"
    assert count == RESTORED_KEYS, count


def seconds_of(action):
    began = time.monotonic()
    action()
    return time.monotonic() - began


@named_only
def restore_figures(bench):
    """Three servers put the states and files of 10,000 sleeping keys back, and undo that."""
    cluster = Cluster(bench.options, bench.directory(), free_port(), 3, 1)

    def upload(number):
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as archive:
            archive.addfile(tarfile.TarInfo(f"page-{number}"))
        cluster.api("PUT", f"/v1/children/room%2Fuser-{number}/files?replace", packed.getvalue())

    def restore(*arguments):
        run(cluster, "files", "restore", "room", *arguments)
        done = cluster.api("GET", ROOM)["restore"]
        assert done["restored"] == RESTORED_KEYS, done

    def undo():
        restore("--undo", str(cluster.api("GET", ROOM)["restore"]["id"]))

    try:
        fill(cluster, RESTORED_KEYS)
        before = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1))
        time.sleep(1)
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            list(pool.map(upload, range(1, RESTORED_KEYS + 1)))
        term = max(metric(cluster, "brood_raft_term"))
        restores = [seconds_of(lambda: restore("--at", before))]
        restores += [seconds_of(undo) for _ in range(ROUNDS - 1)]
        lists = [seconds_of(lambda: list_keys(cluster)) for _ in range(ROUNDS)]
        report("list_10000_keys", median(lists), "s")
        report("restore_10000_keys", median(restores), "s")
        report("restore_elections", max(metric(cluster, "brood_raft_term")) - term, "elections")
    finally:
        cluster.stop()
