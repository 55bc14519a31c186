"""What applies, rollouts and kept generations cost."""

import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from tests.bench.bench import cpu_ns, group, median, memory_kib, report
from tests.lib.cluster import Cluster
from tests.lib.harness import free_port, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import CLOSED, NOWHERE, connect, send_request

WRITES = 50
VISITORS = 64
# The log in memory, up to 32 MiB with or without generations, would hide what they take.
SHORT_LOG = ["--snapshot-threshold", "64", "--snapshot-trailing", "16"]


def spec(number, release):
    """A release changes it in two places."""
    return {
        "name": f"k{number:05}",
        "command": [f"/srv/app/1.{release}/run", "--port", "8080"],
        "env": {"MODE": "prod"},
        "meta": {"version": f"1.{release}"},
        **NOWHERE,
    }


def index(cluster):
    return cluster.api("GET", "/v1/cluster")["index"]


def measure_writes(cluster, name, method, path, bodies):
    leader, times = cluster.leader(), []
    pid = cluster.server(leader).process.pid
    before = cpu_ns(pid)
    for body in bodies:
        began = time.monotonic()
        answer = cluster.request(
            method, path, body, server=leader, headers={"Content-Type": "application/json"}
        )
        times.append(time.monotonic() - began)
        assert answer.status == 200, f"{name}: {answer}"
    report(f"{name}_p50", median(times) * 1000, "ms")
    report(f"{name}_leader_processor", (cpu_ns(pid) - before) / len(times) / 1e6, "ms")


def measure_one_change(cluster):
    """The children are stopped, so that the rollout has nothing to watch in the others, as when
    they run well."""
    others = [spec(number, 0) for number in range(1, 1000)]
    for step in cluster.apply([spec(0, 0), *others])["plan"]:
        cluster.api("POST", f"/v1/children/{step['name']}/stop", status=(200, 202))
    before = index(cluster)
    measure_writes(
        cluster,
        "apply_1_of_1000",
        "POST",
        "/v1/apply",
        [json.dumps({"children": [spec(0, 1 + i), *others]}).encode() for i in range(WRITES)],
    )
    report("apply_1_of_1000_entries", (index(cluster) - before) / WRITES, "entries")
    report(
        "apply_1_of_1000_touched",
        sum(child["modify_index"] > before for child in cluster.children(specs=False)),
        "children",
    )
    measure_writes(
        cluster,
        "put_1_of_1000",
        "PUT",
        "/v1/children/k00000?adopt",
        [json.dumps(spec(0, i)).encode() for i in range(WRITES)],
    )


def measure_entries(cluster):
    for changed in (0, 5, 20):
        children = [
            {"name": f"web-{i}", "command": ["/bin/sleep", f"10000{changed * (i < changed)}"]}
            for i in range(20)
        ]
        before = index(cluster)
        cluster.api(
            "POST",
            "/v1/apply?wait=running",
            {"update": {"stable_ms": 1}, "children": children},
            timeout=120,
        )
        if changed:
            report(
                f"rollout_{changed}_of_20_entries_each",
                (index(cluster) - before) / changed,
                "entries",
            )


def measure_generations(cluster):
    """The snapshot's size is the state alone. The resident size also has what the allocator keeps
    of the writes."""
    server = cluster.server(1)
    for release in range(21):
        for start in range(0, 10000, 1000):
            cluster.apply([spec(number, release) for number in range(start, start + 1000)])
        wait_until("the last child has its reason", lambda: cluster.child("k09999")["reason"], 60)
        if release % 20 == 0:
            report(
                f"server_rss_10000_specs_{release}_releases",
                memory_kib(server.process.pid)[0] / 1024,
                "MiB",
            )
            report(
                f"snapshot_10000_specs_{release}_releases",
                len(cluster.get("/v1/cluster/snapshot").body) / 2**20,
                "MiB",
            )
            server.end(signal.SIGTERM)
            cluster.start(120)
            report(
                f"server_rss_10000_specs_{release}_releases_restarted",
                memory_kib(server.process.pid)[0] / 1024,
                "MiB",
            )
    assert len(cluster.api("GET", "/v1/applications/k00000/releases")["items"]) >= 2


@group
def rollout_figures(bench):
    """An apply that changes one child of 1000, beside a PUT; log entries of a rollout; memory for
    20 generations of 10000 specs."""
    for servers, agents, flags, measure in (
        (3, 0, [], measure_one_change),
        (1, 1, [], measure_entries),
        (1, 0, SHORT_LOG, measure_generations),
    ):
        cluster = Cluster(bench.options, bench.directory(), free_port(), servers, agents, flags)
        try:
            cluster.start()
            measure(cluster)
        finally:
            cluster.stop()


def measure_keys(cluster, count):
    """Returns the seconds for waking the keys, for a release and for its rollback. The last two
    include `stable` twice: for the first keys, and for the last."""
    connections = [connect(cluster.address(cluster.wait_leader())) for _ in range(VISITORS)]

    def brood(*arguments, stdin=None):
        done = cluster.run(*arguments, stdin=stdin, timeout=600)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"

    def apply(seconds):
        manifest = {"name": "room", "count": "on_demand", "command": ["sleep", str(seconds)]}
        manifest["on_demand"] = {"idle_ms": 0, "max_running": count}
        brood("apply", "-f", "-", stdin=json.dumps(manifest))

    def visit(first):
        connection = connections[first]
        for key in range(first, count, VISITORS):
            response = send_request(connection, "PUT", f"/v1/services/room/keys/k{key}")
            assert response.status in (200, 201), response

    def wake():
        with ThreadPoolExecutor(VISITORS) as pool:
            list(pool.map(visit, range(VISITORS)))

    def elapsed(function, *arguments):
        began = time.monotonic()
        function(*arguments)
        taken = time.monotonic() - began
        wait_until(
            "all keys run", lambda: cluster.api("GET", "/v1/services/room")["ready"] == count
        )
        return taken

    apply(100001)
    wake()  # creates the keys, and completes the handshakes
    time.sleep(3)  # until the release counts as one that has worked
    brood("stop", *(f"room/k{key}" for key in range(count)))
    times = elapsed(wake), elapsed(apply, 100002), elapsed(brood, "rollback", "room")
    brood("rm", "--purge", "room")
    for connection in connections:
        connection.close()
    return times


@group
def key_rollout_figures(bench):
    """A release and a rollback of --replaced awake keys, with the default update policy,
    beside waking them. Three machines from `brood init`."""
    cluster = ManagedCluster(bench.options, bench.directory(), free_port(), lease_ms=15000)
    try:
        cluster.start()
        count = bench.options.replaced
        rounds = [measure_keys(cluster, count) for _ in range(bench.options.repeats)]
    finally:
        cluster.stop()
        CLOSED.clear()  # a later cluster may get the same ports
    for name, times in zip(("wake", "release", "rollback"), zip(*rounds)):
        report(f"{name}_of_all_keys", median(times), "s")
