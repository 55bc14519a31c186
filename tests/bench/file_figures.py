"""What saved files cost, on three machines from `brood init`. Each figure is compared with the same
work on disposable files, or with tar, zstd and curl."""

import contextlib
import json
import os
import pathlib
import random
import re
import resource
import shutil
import sqlite3
import subprocess
import time

from tests.bench.bench import HERE, group, median, process_cpu_ms, report
from tests.bench.key_figures import metric
from tests.lib.cluster import child_path, file_name
from tests.lib.harness import ROOT, call, free_port, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import CLOSED, Program, connect, send_request

MB = 1000 * 1000
LEASE_MS = 15000  # the default
SAVE_INTERVAL_S = 3
IDLE_S = 10  # a multiple of the default interval, and of the agent's sampling period
HTTP = {"ports": {"http": 0}, "expose": "http", "isolation": False}  # only files are measured


def elapsed_ms(function, *arguments):
    began = time.monotonic()
    function(*arguments)
    return (time.monotonic() - began) * 1000


def write_database(directory, size):
    """Each row is a text of 1,000 bytes, with the words of brood's documentation."""
    words = (ROOT / "README.md").read_text("utf-8").split()
    directory.mkdir()
    with contextlib.closing(sqlite3.connect(directory / "rows.db")) as database, database:
        database.execute("CREATE TABLE rows (text)")
        rows = ((" ".join(random.choices(words, k=250))[:1000],) for _ in range(size // 1024))
        database.executemany("INSERT INTO rows VALUES (?)", rows)


class Rig:
    def __init__(self, bench, cluster):
        self.cluster, self.rounds = cluster, bench.options.repeats
        self.leader = cluster.wait_leader()
        self.place = pathlib.Path(cluster.directory)
        self.counter = cluster.public_copy(f"{bench.options.tools}/tests/bench/counter")
        self.rows = ["/usr/bin/python3", cluster.public_copy(f"{HERE}/rows.py")]
        self.proxy = f"127.0.0.1:{free_port()}"
        command = [cluster.brood, "--server", cluster.url(), "proxy", "--listen", self.proxy]
        proxy = cluster.programs["proxy"] = Program(cluster, "proxy", command)
        proxy.environment = cluster.environment
        proxy.start()
        wait_until("the proxy serves", lambda: "serving HTTP" in proxy.log_text())
        for name, size in ("small", MB), ("large", 10 * MB):
            write_database(self.place / name, size)
            self.pack(name)

    def pack(self, name):
        call("tar", "--zstd", "-cf", self.place / f"{name}.tar.zst", "-C", self.place / name, ".")

    def brood(self, *arguments, stdin=None):
        done = self.cluster.run(*arguments, server=self.leader, stdin=stdin, timeout=300)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def apply(self, name, command, **fields):
        manifest = {"name": name, "count": "on_demand", "command": command, **fields}
        self.brood("apply", "-f", "-", stdin=json.dumps(manifest))

    def api(self, method, path, body=None, status=(200, 201, 202)):
        return self.cluster.api(method, path, body, status, server=self.leader)

    def upload(self, name, database):
        self.brood("files", "put", name, self.place / f"{database}.tar.zst")

    @contextlib.contextmanager
    def caller(self, name):
        """Yields a function that calls a counter, on a connection whose handshake is over."""
        path = "/v1/services/%s/keys/%s/call" % tuple(name.split("/"))
        with contextlib.closing(connect(self.cluster.address(self.leader))) as connection:
            connection.connect()

            def add():
                response = send_request(connection, "POST", path, "1")
                assert response.status == 200, response

            yield add

    @contextlib.contextmanager
    def writer(self, name):
        """Yields a function that changes a row through the proxy."""
        service, key = name.split("/")
        with contextlib.closing(connect(self.proxy)) as connection:

            def write():
                headers = {"Host": f"{key}--{service}.localhost"}
                response = send_request(connection, "POST", "/", None, headers)
                assert response.status == 204, response

            write()
            yield write

    def newest_version(self, name):
        versions = self.api("GET", child_path(name))["files"]["versions"]
        return versions[0]["number"] if versions else 0

    def cpu_ms(self, *kinds):
        """Includes the helpers that the processes have run."""
        total = 0
        for unit in self.cluster.units():
            if unit.startswith(kinds):
                pid = self.cluster.pid(unit)
                fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                ticks = int(fields[13]) + int(fields[14])
                total += process_cpu_ms(pid) + 1000 * ticks / os.sysconf("SC_CLK_TCK")
        return total

    def node_cpu_ms(self):
        return self.cpu_ms("agent", "warden")


# ---------------------------------------------------------------- waking


def wake_ms(rig, name):
    """The first call to a sleeping key, which then sleeps again."""
    with rig.caller(name) as add:
        taken = elapsed_ms(add)
    rig.brood("stop", name)
    return taken


def download_ms(rig, blob):
    """curl's archive is an artifact, which the server sends as it is."""
    cluster, target = rig.cluster, rig.place / "unpacked"
    target.mkdir()
    script = 'curl -sSf --cacert "$1" -K - "$2" | tar --zstd -x -C "$3"'
    url = f"{cluster.url(rig.leader)}/v1/blobs/{blob}/content"
    command = "bash", "-o", "pipefail", "-c", script, "bash", cluster.ca, url, target
    taken = elapsed_ms(lambda: call(*command, input=f"oauth2-bearer {cluster.token}\n"))
    shutil.rmtree(target)
    return taken


def measure_wakes(rig):
    """A key that was uploaded has no copy on any node."""
    rig.apply("disposable", [rig.counter], channel=True, files="disposable")
    rig.apply("saved", [rig.counter], channel=True)
    blob = rig.brood("artifact", "push", rig.place / "large.tar.zst").split()[-1]
    elsewhere, by_curl = [], []
    for number in range(3 * rig.rounds):
        rig.upload(f"saved/k{number}", "large")
        elsewhere.append(wake_ms(rig, f"saved/k{number}"))
        by_curl.append(download_ms(rig, blob))
    wake_ms(rig, "disposable/k0")
    pairs = [
        (wake_ms(rig, "disposable/k0"), wake_ms(rig, "saved/k0")) for _ in range(15 * rig.rounds)
    ]
    disposable, last_node = map(median, zip(*pairs))
    report("wake_disposable", disposable, "ms")
    report("wake_on_last_node", last_node, "ms")
    report("unpack_10_mb_by_curl_and_tar", median(by_curl), "ms")
    report("wake_10_mb_on_another_node", median(elsewhere), "ms")
    report("wake_10_mb_beyond_the_last_nodes_target", median(elsewhere) - 1.2 * disposable, "ms")
    rig.brood("rm", "--purge", "disposable", "saved")


# ---------------------------------------------------------------- saving


def tar_cpu_ms(rig):
    def used_ms():
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return 1000 * (usage.ru_utime + usage.ru_stime)

    before = used_ms()
    rig.pack("large")
    return used_ms() - before


def measure_save(rig):
    """Periods with one changed row alternate with idle ones, whose CPU time is subtracted."""
    name, costs, sizes = "rows/large", [], []
    rig.apply("rows", rig.rows, saves={"interval_ms": 1000 * SAVE_INTERVAL_S}, **HTTP)
    rig.upload(name, "large")

    def period_ms(action):
        before = rig.node_cpu_ms(), rig.cpu_ms("server")
        action()
        time.sleep(2 * SAVE_INTERVAL_S)
        return rig.node_cpu_ms() - before[0], rig.cpu_ms("server") - before[1]

    with rig.writer(name) as write:
        time.sleep(2 * SAVE_INTERVAL_S)
        for _ in range(2 * rig.rounds):
            number = rig.newest_version(name)
            busy, idle = period_ms(write), period_ms(lambda: None)
            assert rig.newest_version(name) == number + 1, "the row has not been saved once"
            costs.append((busy[0] - idle[0], busy[1] - idle[1]))
            objects = rig.cluster.home(rig.leader).glob(f"server/objects/*/{file_name(name)}.*")
            sizes.append(max(objects, key=lambda path: path.name).stat().st_size)
    node, servers = map(median, zip(*costs))
    report("tar_and_zstd_10_mb_cpu", median([tar_cpu_ms(rig) for _ in range(3 * rig.rounds)]), "ms")
    report("save_one_row_node_cpu", node, "ms")
    report("save_one_row_servers_cpu", servers, "ms")
    report("save_one_row_stored", max(sizes) / 1024, "KiB")
    rig.brood("rm", "--purge", "rows")


def measure_durable_responses(rig):
    rig.apply("plain", rig.rows, **HTTP)
    rig.apply("durable", rig.rows, saves={"durable_responses": True}, **HTTP)
    rig.apply("counter", [rig.counter, "durable"], channel=True)
    for service in "plain", "durable":
        rig.upload(f"{service}/k", "small")
    shutil.copytree(rig.place / "small", rig.place / "many")
    for number in range(20000):
        (rig.place / "many" / f"note{number}").write_text("text")
    rig.pack("many")
    rig.upload("durable/many", "many")
    with contextlib.ExitStack() as stack:
        users = *map(rig.writer, ("plain/k", "durable/k", "durable/many")), rig.caller("counter/k")
        requests = [stack.enter_context(user) for user in users]
        times = [list(map(elapsed_ms, requests)) for _ in range(100 * rig.rounds)]
    plain, durable, many, durable_call = map(median, zip(*times))
    report("write_1_mb_database", plain, "ms")
    report("durable_response_adds", durable - plain, "ms")
    report("durable_response_adds_with_20000_files", many - plain, "ms")
    report("durable_call_beside_files", durable_call, "ms")
    rig.brood("rm", "--purge", "plain", "durable", "counter")


# ---------------------------------------------------------------- idle keys


def switches(pid):
    """A freeze wakes a sleeping process, so this counts it."""
    text = pathlib.Path(f"/proc/{pid}/status").read_text()
    return sum(map(int, re.findall(r"ctxt_switches:\s*(\d+)", text)))


def measure_idle(rig, files, count):
    """Each key has written one file. Returns the share of a core that the nodes use together."""
    command = ["sh", "-c", 'echo text >"$BROOD_DATA_DIR/file"; exec sleep 100000']
    rig.apply(files, command, files=files, on_demand={"idle_ms": 0, "max_running": count})
    workers = [rig.api("PUT", f"/v1/services/{files}/keys/k{i}") for i in range(count)]
    for number in range(count * (files == "saved")):
        wait_until("the file is saved", lambda: rig.newest_version(f"saved/k{number}"))
    time.sleep(IDLE_S + 3)  # a file is read until it is older than its timestamps' precision

    def read():
        index = max(metric(rig.cluster, "brood_raft_commit_index"))
        return index, sum(switches(each["pid"]) for each in workers)

    before, cpu_before, seconds = read(), rig.node_cpu_ms(), IDLE_S * rig.rounds
    time.sleep(seconds)
    percent = (rig.node_cpu_ms() - cpu_before) / seconds / 10
    entries, wakeups = (after - first for after, first in zip(read(), before))
    report(f"idle_{files}_keys_nodes_cpu", percent, "%")
    report(f"idle_{files}_keys_raft_entries", entries, "entries")
    report(f"idle_{files}_keys_freezes", wakeups, "switches")
    rig.brood("rm", "--purge", files)
    return percent


@group
def file_figures(bench):
    """Waking and saving keys with files, durable responses, --awake idle keys, and the server's
    memory for a sleeping key."""
    output = subprocess.check_output([f"{bench.options.build}/tests/bench/sleepers"], text=True)
    for name, value, unit in map(str.split, output.splitlines()):
        report(name, float(value), unit)
    cluster = ManagedCluster(bench.options, bench.directory(), free_port(), lease_ms=LEASE_MS)
    try:
        cluster.start()
        rig = Rig(bench, cluster)
        measure_wakes(rig)
        measure_save(rig)
        measure_durable_responses(rig)
        without, with_saves = (
            measure_idle(rig, files, bench.options.awake) for files in ("disposable", "saved")
        )
        report("idle_keys_cpu_for_saves", with_saves - without, "%")
    finally:
        cluster.stop()
        CLOSED.clear()  # a later cluster may get the same ports
