"""What keeps a worker without a channel awake, and what waits for it to sleep."""

import signal
import socket
import threading
from contextlib import contextmanager, suppress

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_on_demand import path, wait_asleep

# Echoes lines. It never finishes its response to a health check, so that connection stays open.
ECHO = r"""
import os, socketserver
class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" if line.startswith(b"GET") else line)
socketserver.ThreadingTCPServer(("", int(os.environ["BROOD_PORT_TCP"])), Echo).serve_forever()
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
    return cluster.api("GET", f"/v1/rollouts/{rollout}/outcome?wait")["outcome"]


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


@pytest.mark.cluster(kind=ManagedCluster, agents=1)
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
def test_use_after_the_report_of_idleness_cancels_the_stop(cluster):
    deploy(cluster, stop_delay_ms=2000, on_demand={"idle_ms": 500})
    worker = cluster.api("PUT", path("a"))
    cluster.wait_state(worker["name"], "stopping")
    with session(worker):
        assert cluster.api("PUT", path("a"))["epoch"] == worker["epoch"]
    assert "sleep_cancelled" in [event["type"] for event in cluster.events()]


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
        assert cluster.child(worker["name"])["revision"] == 2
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
