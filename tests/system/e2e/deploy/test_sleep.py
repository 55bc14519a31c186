"""What keeps a worker awake, what its sleep costs, and what waits for it."""

import os
import signal
import socket
import threading
from contextlib import contextmanager, suppress

import pytest

from tests.lib.harness import assert_stays, process_alive, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_on_demand import call, path, wait_asleep

# Echoes lines. It never finishes its response to a health check, so that connection stays open.
ECHO = r"""
import os, socketserver
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" if line.startswith(b"GET") else line)
socketserver.ThreadingTCPServer(("", int(os.environ["BROOD_PORT_TCP"])), Echo).serve_forever()
"""

# Answers calls, and nothing else.
REPLIER = r"""
import json, os
for line in map(json.loads, filter(str.strip, open(3))):
    if line["type"] == "message":
        os.write(3, json.dumps(line | {"type": "reply"}).encode() + b"\n")
"""


def deploy(cluster, version="1", wait_for_sleep_ms=0, **fields):
    entry = {
        "count": "on_demand",
        "command": ["/usr/bin/python3", "-Sc", ECHO, version],
        "ports": {"tcp": 0},
        "ready": {"type": "tcp", "port": "tcp"},
        "update": {"stable_ms": 0},
        "on_demand": {"idle_ms": 1500, "wait_for_sleep_ms": wait_for_sleep_ms},
    }
    return cluster.api("PUT", "/v1/services/room", entry | fields)["rollout"]


def outcome(cluster, rollout):
    return cluster.api("GET", f"/v1/outcome?rollout={rollout}&wait")["outcome"]


def connect(worker):
    return socket.create_connection((worker["address"], worker["ports"]["tcp"]))


@contextmanager
def session(worker):
    """Keeps sending data to the worker, for as long as it accepts any."""
    done = threading.Event()

    def talk(connection):
        with connection, suppress(ConnectionError):
            while not done.wait(0.05):
                connection.sendall(b"x\n")

    thread = threading.Thread(target=talk, args=[connect(worker)])
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_leases_and_data_keep_a_worker_awake_but_checks_and_unused_connections_do_not(cluster):
    follower = cluster.wait_leader() % 3 + 1
    deploy(cluster, health={"type": "http", "port": "tcp", "path": "/", "interval_ms": 200})
    talking = cluster.api("PUT", path("talking"))
    with session(talking):
        pooled = cluster.api("PUT", path("pooled"))
        with connect(pooled):
            wait_asleep(cluster, 1)
        leased = cluster.child(cluster.api("PUT", path("leased"))["name"])
        cluster.api("PUT", path("pooled") + "?async", status=202)

        def has_outlasted_a_later_worker():
            cluster.api("PUT", path("leased"), server=follower)
            return cluster.api("GET", "/v1/services/room")["sleeping"] == 1

        wait_until("the later worker sleeps", has_outlasted_a_later_worker)
        assert cluster.child(leased["name"])["modify_index"] == leased["modify_index"]
        assert cluster.child(talking["name"])["state"] == "running"
    wait_asleep(cluster, 3)
    assert not [event for event in cluster.events() if event["type"].startswith("handoff")]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_worker_that_only_answers_calls_sleeps_in_two_entries_and_restarts(cluster):
    entry = {"command": ["/usr/bin/python3", "-Sc", REPLIER], "channel": True, "ready": None}
    deploy(cluster, **entry)
    assert call(cluster, "a") == 1
    name = cluster.api("GET", path("a"))["name"]
    wait_asleep(cluster, 1)
    indexes = {event["index"] for event in cluster.events() if event["name"] == name}
    [idle] = [event["index"] for event in cluster.events() if event["type"] == "idle"]
    assert len([index for index in indexes if index >= idle]) <= 2
    assert call(cluster, "a") == 1
    assert cluster.run("restart", "room").returncode == 0
    assert "child_incident" not in cluster.problems()


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("kind", ["command", "http", "timeout"])
def test_a_worker_stays_awake_while_its_busy_check_passes_or_times_out(cluster, kind):
    top = cluster.public_directory()
    (top / "busy").touch()
    server = ["/usr/bin/python3", "-m", "http.server", "-d", str(top), "${BROOD_PORT_TCP}"]
    hang = f"test -e {top}/busy && sleep 60"
    checks = {
        "timeout": {"command": ["/bin/sh", "-c", hang], "timeout_ms": 500},
        "command": {"command": ["/usr/bin/test", "-e", str(top / "busy")]},
        "http": {"port": "tcp", "path": "/busy"},
    }
    deploy(cluster, command=server, on_demand={"idle_ms": 200, "busy": checks[kind]})
    pid = cluster.api("PUT", path("a"))["pid"]
    assert_stays("it is awake", lambda: process_alive(pid), 2)
    (top / "busy").unlink()
    wait_asleep(cluster, 1)


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize(
    "fields, why",
    [
        ({"stop_signal": "SIGWINCH", "shutdown_ms": 100}, "killed"),
        ({"hooks": {"after_stop": [{"command": ["/bin/false"]}]}}, "after_stop"),
    ],
)
def test_a_failed_idle_stop_is_a_problem_and_shows_in_the_list_of_keys(cluster, fields, why):
    deploy(cluster, on_demand={"idle_ms": 200}, **fields)
    cluster.api("PUT", path("a"))
    wait_asleep(cluster, 1)
    assert "child_incident" in cluster.problems()
    [key] = cluster.api("GET", "/v1/services/room/keys")["items"]
    assert why in key["reason"], key["reason"]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_worker_does_not_sleep_while_a_rollout_watches_it(cluster):
    deploy(cluster, on_demand={})
    cluster.api("PUT", path("a"))
    release = deploy(cluster, "2", on_demand={"idle_ms": 200}, update={"stable_ms": 2000})
    assert outcome(cluster, release) == "succeeded"
    wait_asleep(cluster, 1)
    assert [event["type"] for event in cluster.events()].count("unassigned") == 2


@pytest.mark.cluster(servers=1, agents=1, lease_ms=10000)
def test_a_worker_does_not_sleep_in_an_outage(cluster):
    deploy(cluster, on_demand={"idle_ms": 4000})
    pid = cluster.api("PUT", path("a"))["pid"]
    server = cluster.kill("server-1", signal.SIGSTOP)
    try:
        assert_stays("it is awake", lambda: process_alive(pid), 5)
    finally:
        os.kill(server, signal.SIGCONT)
    wait_asleep(cluster, 1)


@pytest.mark.cluster(servers=1, agents=1)
def test_no_address_is_returned_without_a_lease(cluster):
    deploy(cluster, on_demand={})
    worker = cluster.api("PUT", path("a"))
    cluster.kill("agent-" + worker["node"], signal.SIGSTOP)
    try:
        cluster.api("PUT", path("a") + "?timeout_ms=100", status=504)
    finally:
        cluster.kill("agent-" + worker["node"], signal.SIGCONT)
    cluster.api("PUT", path("a"))


@pytest.mark.cluster(servers=1, agents=2)
def test_a_release_and_a_drain_wait_for_a_session_up_to_the_deadline(cluster):
    def expect_wait():
        child = cluster.child(worker["name"])
        assert (child["waiting_for"], child["epoch"]) == ("sleep", worker["epoch"])
        assert "fall asleep" in child["reason"]
        assert not cluster.problems("warning")

    deploy(cluster)
    worker = cluster.api("PUT", path("a"))
    with session(worker):
        assert outcome(cluster, deploy(cluster, "2", wait_for_sleep_ms=300)) == "succeeded"
        assert cluster.child(worker["name"])["release"]["number"] == 2
    worker = cluster.api("PUT", path("a"))
    with session(worker):
        release = deploy(cluster, "3", wait_for_sleep_ms=600000)
        expect_wait()
    assert outcome(cluster, release) == "succeeded"
    worker = cluster.api("PUT", path("a"))
    with session(worker):
        cluster.api("POST", f"/v1/nodes/{worker['node']}/drain", status=(200, 202))
        expect_wait()
    wait_asleep(cluster, 1)
    assert cluster.api("PUT", path("a"))["node"] != worker["node"]
