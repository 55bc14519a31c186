"""After the loss of all servers, the cluster is restored from a snapshot at other addresses, while
agents and children keep running."""

import itertools
import os
import shutil
import signal
import subprocess
import time

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import call, isolate_mounts, process_alive, remark, skip_part, wait_until
from tests.lib.programs import Agent, Server
from tests.system.e2e.servers.test_bootstrap import FirstServers, extra_server, wait_one_cluster
from tests.system.e2e.servers.test_membership import names_at, tolerant_writer, wait_voters

LEASE_MS = 5000  # witnesses extend it until the restored server is up; the era is settled after it
CHILDREN = int(os.environ.get("BROOD_CHILDREN", 24))
# Of the snapshot when the servers are lost; 0: a month, by shifted clocks.
AGE_S = int(os.environ.get("BROOD_SNAPSHOT_AGE_S", 0))
MONTH_S = 30 * 24 * 3600
NAME, NEXT_HOST = "servers.brood.test", "127.0.0.7"


def restore(cluster, file, server, *more):
    return subprocess.run(
        [
            cluster.brood,
            "snapshot",
            "restore",
            file,
            "--data-dir",
            server.directory,
            "--id",
            str(server.number),
            "--http",
            server.http,
            "--raft",
            server.raft,
            *more,
        ],
        env=dict(os.environ, **server.environment),
        capture_output=True,
        text=True,
        timeout=60 * cluster.slow,
        check=False,
    )


def children_of(server):
    status, page = server.api("GET", "/v1/children?limit=1000&prefix=w-")
    return {child["spec"]["name"]: child for child in page["items"]} if status == 200 else {}


def running(server, count):
    found = children_of(server)
    return (
        found
        if len(found) == count and all(child["state"] == "running" for child in found.values())
        else None
    )


class Lost:
    """Three servers and three agents, none of which `brood dev` knows of. The agents know the
    servers by a name; where /etc/hosts cannot be replaced in a mount namespace, they are given the
    next server's address beforehand.
    """

    def __init__(self, cluster):
        self.cluster, self.agents = cluster, []
        self.first = FirstServers(cluster, "first")
        addresses = [f"{NEXT_HOST}:{server.port}" for server in self.first.servers]
        self.next, *self.joining = (
            Server(cluster, number, address, addresses[:1])
            for number, address in enumerate(addresses, 7)
        )
        self.hosts = os.path.join(cluster.directory, "hosts")
        for server in self.first.servers:
            server.flags = [*STEADY_LEADER, "--lease-ms", str(int(LEASE_MS * cluster.slow))]

    def __enter__(self):
        for server in self.first.servers:
            server.start()
        wait_one_cluster(self.first.servers, 20 * self.cluster.slow)
        addresses = ",".join(f"http://{server.http}" for server in [*self.first.servers, self.next])
        self.point_name_at("127.0.0.1")
        if os.path.exists("/etc/hosts") and isolate_mounts():
            call("mount", "--bind", self.hosts, "/etc/hosts")
            addresses = ",".join(f"http://{NAME}:{server.port}" for server in self.first.servers)
        else:
            skip_part("finding servers by name needs the right to mount /etc/hosts")
        for number in range(1, 4):
            data = os.path.join(self.cluster.directory, f"agent-m{number}")
            self.agents.append(Agent(self.cluster, f"m{number}", data, addresses).start())
        return self

    def __exit__(self, *arguments):
        for agent in self.agents:
            agent.stop()
        self.first.__exit__()
        for server in (self.next, *self.joining):
            server.end()

    def skip_a_month(self):
        """On the clocks of the next servers."""
        step = os.path.join(self.cluster.directory, "clock-step")
        with open(step, "w", encoding="ascii") as file:
            file.write(str(MONTH_S))
        for server in (self.next, *self.joining):
            server.environment = {
                "LD_PRELOAD": os.path.join(self.cluster.build, "tests/system/partitions/clock.so"),
                "BROOD_CLOCK_STEP": step,
                "ASAN_OPTIONS": "verify_asan_link_order=0:" + os.environ.get("ASAN_OPTIONS", ""),
            }

    def point_name_at(self, host):
        with open(self.hosts, "w", encoding="ascii") as file:
            file.write(f"{host} {NAME}\n")

    def lose(self):
        for server in self.first.servers:
            server.end()
        for server in self.first.servers:
            shutil.rmtree(server.directory)


def keep_moving(server, names, seconds):
    """Moves each of them in turn, with a write between two moves: once, and then for `seconds`.
    Returns the number of moves."""
    cluster, end = server.cluster, time.monotonic() + seconds
    for moves, name in enumerate(itertools.cycle(names)):
        if moves >= len(names):
            if time.monotonic() > end:
                return moves
            time.sleep(2)
        starts = len(cluster.starts(name))
        for method, path, body in (
            ("POST", f"/v1/children/{name}/move", None),
            ("PUT", "/v1/names/moves", {"address": f"host-{moves}"}),
        ):
            wait_until(f"{method} {path}", lambda: server.api(method, path, body)[0] in (200, 201))
        wait_until(
            f"{name} runs again", lambda: len(cluster.starts(name)) > starts, 60 * cluster.slow, 0.1
        )


@pytest.mark.timeout(240 + AGE_S)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_cluster_whose_servers_are_lost_goes_on_from_an_older_snapshot(cluster):
    """Uses the commands of docs/guides/recovery.md. A running child that is in the snapshot keeps
    its process. Children moved, created or removed since then are reconciled, and no name runs
    twice. At full size: BROOD_CHILDREN=200 BROOD_SNAPSHOT_AGE_S=3600."""
    file = os.path.join(cluster.directory, "kept")
    restarted, removed, moving, *moved = changed = [
        f"w-{number}" for number in range(3 + CHILDREN // 8)
    ]
    with Lost(cluster) as lost:
        server = lost.first.servers[0]
        beat = "beat=0" if AGE_S else "beat=50"
        witnesses = [cluster.witness_spec(f"w-{number}", beat) for number in range(CHILDREN)]
        wait_until(
            "nodes are there",
            lambda: len((server.api("GET", "/v1/nodes")[1] or {"items": []})["items"]) == 3,
        )
        wait_until(
            "they are witnesses",
            lambda: (server.api("GET", "/v1/cluster")[1] or {}).get("lease_settled"),
        )
        assert server.api("POST", "/v1/apply", {"children": witnesses})[0] == 200
        before = wait_until("all run", lambda: running(server, CHILDREN), 60 * cluster.slow, 0.1)
        wait_until("they have recorded their start", lambda: all(map(cluster.starts, changed)))
        saved = subprocess.run(
            [cluster.brood, "-s", f"http://{server.http}", "snapshot", "save", file],
            capture_output=True,
            text=True,
            check=False,
        )
        assert saved.returncode == 0, f"save: {saved.stderr}"

        # Life goes on after it: the servers are lost in the middle of writes and of a move.
        assert server.api("POST", f"/v1/children/{restarted}/restart")[0] == 200
        assert server.api("DELETE", f"/v1/children/{removed}")[0] == 202, "a removal"
        moves = keep_moving(server, moved, AGE_S)
        writer = tolerant_writer(lost.first.servers, "since")
        since = dict(cluster.witness_spec("later", "beat=50"), count=3)
        assert (
            server.api("POST", "/v1/apply", {"children": [since]})[0] == 200
        ), "apply after the snapshot"
        wait_until(
            "what was moved runs again", lambda: running(server, CHILDREN - 1), 60 * cluster.slow
        )
        wait_until(
            "what is new runs",
            lambda: all(cluster.starts(f"later-{i}") for i in range(3)),
            60 * cluster.slow,
        )
        fences = {name: cluster.starts(name)[-1][1] for name in changed}
        index = server.api("GET", "/v1/cluster")[1]["index"]
        assert server.api("POST", f"/v1/children/{moving}/move")[0] == 200, "the last move"
        lost.lose()
        writer.finish()

        if not AGE_S:
            lost.skip_a_month()
        age_s = time.time() - os.path.getmtime(file)
        done = restore(cluster, file, lost.next)
        assert done.returncode == 0, f"restore: {done.stdout}{done.stderr}"
        lost.next.start()
        lost.point_name_at(NEXT_HOST)
        wait_voters(lost.next, {7})
        restored_index = lost.next.api("GET", "/v1/cluster")[1]["index"]
        assert restored_index > index + 1000 * (
            AGE_S or MONTH_S
        ), f"the index went from {index} to {restored_index} only"
        for joined in lost.joining:
            joined.start()
            wait_voters(lost.next, range(7, joined.number + 1), 40)
            wait_until("it has them all", lambda: names_at(joined) == names_at(lost.next))
        wait_until(
            "the nodes are confirmed",
            lambda: lost.next.api("PATCH", "/v1/cluster", {"confirm_nodes": True})[0] == 200,
        )
        after = wait_until(
            "all that the snapshot has runs",
            lambda: running(lost.next, CHILDREN),
            120 * cluster.slow,
            0.1,
        )
        for name, child in before.items():
            if name in changed:
                assert (
                    child["pid"] == after[name]["pid"] or after[name]["fence"] >= fences[name]
                ), f"{name}: fence {after[name]['fence']} after {fences[name]}"
            else:
                assert (after[name]["pid"], after[name]["node"]) == (
                    child["pid"],
                    child["node"],
                ), f"the process of {name}"
        for number in range(3):
            pid = cluster.starts(f"later-{number}")[-1][2]
            assert process_alive(pid), f"later-{number} was ended unasked"
            stop = {"stop_stray": f"later-{number}"}
            wait_until(
                "its stop is accepted",
                lambda: lost.next.api("PATCH", "/v1/cluster", stop)[0] == 200
                or not process_alive(pid),
            )
            wait_until(
                f"later-{number}, which it does not know, has ended",
                lambda gone=pid: not process_alive(gone),
                60 * cluster.slow,
            )
        remark(
            f"{CHILDREN} children, the snapshot {age_s:.0f} "
            f"s{'' if AGE_S else ', a shifted month'} and {moves} moves old; "
            f"all {CHILDREN - len(changed)} unchanged ones kept their process; index {index}, "
            f"then {restored_index}"
        )


@pytest.mark.cluster(servers=1, agents=1)
def test_a_node_keeps_its_newer_specs_until_the_operator_decides(cluster):
    file = os.path.join(cluster.directory, "kept")

    def spec(name, version):
        return cluster.witness_spec(name) | {
            "env": {"VERSION": version},
            "secrets": {"KEY": "value"},
            "files": "local",
        }

    def differences():
        codes = [each["code"] for each in cluster.api("GET", "/v1/problems")["items"]]
        return [code for code in codes if code in ("unexpected_process", "spec_differs")]

    def crash(name):
        """Returns the pid of the next process, which must have the newer spec."""
        starts = cluster.starts(name)
        count = len(starts)
        os.kill(starts[-1][2], signal.SIGKILL)
        pid = wait_until("it is restarted", lambda: cluster.starts(name)[count:])[0][2]
        with open(f"/proc/{pid}/environ", "rb") as variables:
            assert {b"VERSION=2", b"KEY=value"} <= set(variables.read().split(b"\0")), name
        return pid

    cluster.put(spec("db", "1"))
    assert cluster.run("snapshot", "save", "--plain-secrets", file).returncode == 0
    for name in "db", "extra":
        pid = cluster.put(spec(name, "2"))["pid"]
        wait_until("it has started", lambda: pid in [each[2] for each in cluster.starts(name)])
    cluster.restore(file)
    assert differences() == ["unexpected_process", "spec_differs"], "the problems"
    assert cluster.run("restart", "db").returncode == 4, "exit code of a downgrade"
    cluster.kill("agent-n1")
    pid = crash("db")
    wait_until("it is reported", lambda: cluster.child("db")["pid"] == pid)
    stray = crash("extra")
    assert cluster.put(spec("db", "2"))["pid"] == pid, "the pid after the current spec"
    assert cluster.run("nodes", "stop-process", "db").returncode == 4, "stop-process of a child"
    assert cluster.run("nodes", "stop-process", "extra").returncode == 0
    wait_until("the stray has ended", lambda: not process_alive(stray))
    assert differences() == [], "the remaining problems"
    crash("db")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_restore_overwrites_nothing(cluster):
    file = os.path.join(cluster.directory, "kept")
    assert cluster.run("snapshot", "save", file).returncode == 0
    server = extra_server(cluster, "next", 1, [1])
    os.makedirs(server.directory)
    with open(os.path.join(server.directory, "mine"), "w", encoding="ascii"):
        pass
    refused = restore(cluster, file, server)
    assert (
        refused.returncode == 1 and "is not empty: it contains 'mine'" in refused.stderr
    ), f"restore beside something: {refused}"
    os.unlink(os.path.join(server.directory, "mine"))
    with open(file, "r+b") as cut:
        cut.truncate(200)
    refused = restore(cluster, file, server)
    assert (
        refused.returncode == 1 and "it was truncated" in refused.stderr
    ), f"restore of one that was cut: {refused}"
    assert set(os.listdir(server.directory)) <= {"lock"}, "a refused restore has left something"
    assert cluster.run("snapshot", "save", file).returncode == 0
    assert (
        restore(cluster, file, server).returncode == 0
    ), "exit code of restore into an empty directory"
    again = restore(cluster, file, server)
    assert again.returncode == 1 and "is not empty" in again.stderr, f"a second restore: {again}"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_restore_prints_tls_options_for_a_non_loopback_address(cluster):
    file = os.path.join(cluster.directory, "kept")
    assert cluster.run("snapshot", "save", file).returncode == 0
    server = extra_server(cluster, "next", 1, [1])
    for raft, secret in (
        ("127.0.0.1:4701", ""),
        ("192.0.2.1:4701", " --tls-ca FILE --tls-cert FILE --tls-key FILE"),
    ):
        done = restore(cluster, file, server, "--raft", raft)
        assert f"--raft {raft}{secret}\n" in done.stdout, f"the command to start it with: {done}"
        shutil.rmtree(server.directory)


@pytest.mark.cluster(servers=1, agents=1)
def test_an_interrupted_restore_is_finished_by_recover_at_the_address_that_it_was_given(cluster):
    """The state has another address of the server; server.json has the one that it was restored
    with."""
    file = os.path.join(cluster.directory, "kept")
    assert cluster.run("snapshot", "save", file).returncode == 0
    server = extra_server(cluster, "next", 1, [1])
    assert restore(cluster, file, server, "--http", "127.0.0.1:1").returncode == 0
    with open(os.path.join(server.directory, "server.json"), "r+", encoding="utf-8") as document:
        text = document.read().replace('127.0.0.1:1"', f'{server.http}"')
        document.seek(0)
        document.write(text)
        document.truncate()
    with open(os.path.join(server.directory, "raft.mark"), "a", encoding="ascii") as mark:
        mark.write("recovering=true\n")
    done = subprocess.run(
        [cluster.brood, "server", "recover", "--data-dir", server.directory, "--yes"],
        capture_output=True,
        text=True,
        timeout=60 * cluster.slow,
        check=False,
    )
    assert done.returncode == 0, f"exit code of recover: {done.stdout}{done.stderr}"
    server.start()
    try:
        wait_voters(server, {1})
        assert (
            server.api("GET", "/v1/cluster")[1]["servers"][0]["http"] == server.http
        ), "its address"
    finally:
        server.end()
