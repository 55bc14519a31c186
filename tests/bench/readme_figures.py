"""The examples of the README, on three machines from `brood init` with default settings. Each
figure alternates with the same work done without brood."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import time

from tests.bench.bench import group, median, report
from tests.bench.file_figures import LEASE_MS, Rig, download_ms, elapsed_ms
from tests.bench.proxy_figures import get, running
from tests.lib.cluster import child_path
from tests.lib.harness import ROOT, free_port, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import CLOSED

PAUSE_S = 0.05  # before each sample, so that the work of the previous one has ended


def example(pattern):
    return re.search(pattern, (ROOT / "README.md").read_text("utf-8"), re.S)[1]


def report_pairs(name, pairs):
    with_brood, by_hand = map(median, zip(*pairs))
    report(f"example_{name}", with_brood, "ms")
    report(f"example_{name}_by_hand", by_hand, "ms")


# ---------------------------------------------------------------- a process that comes back


def start_hello(rig):
    rig.api("PUT", "/v1/children/hello?wait", json.loads(example(r"--json '(.*?)'")))


def await_successor(rig, before):
    """Blocking queries, from the response `before` until another process runs."""
    response = before
    while response.json["state"] != "running" or response.json["fence"] == before.json["fence"]:
        path = f"/v1/names/hello?index={response.headers['X-Brood-Index']}"
        response = rig.cluster.get(path, server=rig.leader, timeout=60)


def look_up(rig):
    return rig.cluster.get("/v1/names/hello", server=rig.leader)


def crash_ms(rig):
    """Only a first crash is restarted without a delay, so each has a new child."""
    start_hello(rig)
    before = look_up(rig)
    began = time.monotonic()
    os.kill(before.json["pid"], signal.SIGKILL)
    await_successor(rig, before)
    taken = (time.monotonic() - began) * 1000
    rig.api("DELETE", "/v1/children/hello?wait")
    return taken


def crash_by_hand_ms():
    with running("sleep", "infinity"):
        time.sleep(PAUSE_S)
        began = time.monotonic()
    with running("sleep", "infinity"):
        return (time.monotonic() - began) * 1000


def measure_lost_node(rig):
    start_hello(rig)
    before, agent = look_up(rig), rig.cluster.pid("agent-n1")
    os.kill(agent, signal.SIGSTOP)
    try:
        report("example_lost_node", elapsed_ms(await_successor, rig, before) / 1000, "s")
        report("example_lease", LEASE_MS / 1000, "s")
    finally:
        os.kill(agent, signal.SIGCONT)


# ---------------------------------------------------------------- a process for each user


def visit(rig, key):
    get(int(rig.proxy.rpartition(":")[2]), f"{key}--files").close()


def wake_ms(rig, key):
    time.sleep(PAUSE_S)
    taken = elapsed_ms(visit, rig, key)
    rig.brood("stop", f"files/{key}")
    return taken


@contextlib.contextmanager
def server_by_hand(directory):
    """Yields its port once it has answered."""
    port = free_port()
    arguments = "-m", "http.server", "-b", "127.0.0.1", "-d", directory, str(port)
    with running("/usr/bin/python3", *arguments):
        wait_until("it serves", lambda: get(port, "files"), every=0.001).close()
        yield port


def start_by_hand_ms(directory):
    time.sleep(PAUSE_S)
    began = time.monotonic()
    with server_by_hand(directory):
        return (time.monotonic() - began) * 1000


def measure_wakes(rig, directory):
    """A key that was uploaded has no copy on any node."""
    wake_ms(rig, "alice")
    samples = range(10 * rig.rounds)
    report_pairs("wake", [(wake_ms(rig, "alice"), start_by_hand_ms(directory)) for _ in samples])
    blob = rig.brood("artifact", "push", rig.place / "large.tar.zst").split()[-1]
    pairs = []
    for number in range(3 * rig.rounds):
        rig.upload(f"files/k{number}", "large")
        by_hand = download_ms(rig, blob) + start_by_hand_ms(directory)
        pairs.append((wake_ms(rig, f"k{number}"), by_hand))
    report_pairs("wake_10_mb_elsewhere", pairs)


def measure_writes(rig, directory):
    """The example's server cannot write, so this does it from outside, as `brood exec` would."""
    visit(rig, "alice")
    rig.brood("exec", "files/alice", "--", "touch", "list")
    home = pathlib.Path(f"/proc/{rig.api('GET', child_path('files/alice'))['pid']}/cwd")

    def with_brood(text):
        (home / "list").write_text(text)
        visit(rig, "alice")

    def by_hand(text):
        with open(directory / "list", "w", encoding="ascii") as file:
            file.write(text)
            file.flush()
            os.fsync(file.fileno())
        get(port, "files").close()

    pairs = []
    with server_by_hand(directory) as port:
        for text in map(str, range(30 * rig.rounds)):
            version = rig.newest_version("files/alice")
            time.sleep(PAUSE_S)
            pairs.append((elapsed_ms(with_brood, text), elapsed_ms(by_hand, text)))
            assert rig.newest_version("files/alice") > version, "the write has not been saved"
    report_pairs("durable_write", pairs)


@group
def readme_figures(bench):
    """The README's table."""
    if os.geteuid() != 0 or not shutil.which("zstd"):
        bench.skip("isolation needs root, and the comparison zstd")
        return
    cluster = ManagedCluster(bench.options, bench.directory(), free_port(), lease_ms=LEASE_MS)
    try:
        cluster.start()
        rig, directory = Rig(bench, cluster), pathlib.Path(bench.directory())
        rig.brood("apply", "-f", "-", stdin=example(r"<<'END'\n(.*?)END\n"))
        measure_wakes(rig, directory)
        measure_writes(rig, directory)
        report_pairs("crash", [(crash_ms(rig), crash_by_hand_ms()) for _ in range(3 * rig.rounds)])
        measure_lost_node(rig)
    finally:
        cluster.stop()
        CLOSED.clear()  # a later cluster may get the same ports
