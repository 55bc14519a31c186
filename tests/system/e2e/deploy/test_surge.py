"""`start_first` in drains, moves, restarts and shutdowns (docs/reference/stopping.md)."""

import concurrent.futures
import os
import signal
import socket
import sys
import threading

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import DEADLINE_S, wait_until

SERVER = """import os, socket
if os.path.exists(os.environ["BROKEN"]):
    raise SystemExit(3)
server = socket.create_server(("", int(os.environ["BROOD_PORT_WEB"])))
while True:
    with server.accept()[0] as client:
        try:
            client.sendall(b"!")
        except OSError:
            pass
"""


def deploy(cluster):
    web = {
        "name": "web",
        "count": 1,
        "command": [sys.executable, "-S", "-c", SERVER],
        "env": {"BROKEN": os.path.join(cluster.directory, "broken")},
        "ports": {"web": 0},
        "ready": {"type": "tcp", "port": "web"},
        "update": {"start_first": True},
    }
    cluster.apply([web], update={"stable_ms": 0})
    return cluster.wait_state("web-0", "running")


def ready_ports(cluster):
    members = cluster.api("GET", "/v1/names/web/members")["members"]
    return [member["ports"]["web"] for member in members if member["state"] == "running"]


def is_served(port):
    try:
        with socket.create_connection(("127.0.0.1", port), DEADLINE_S) as connection:
            return connection.recv(1) == b"!"
    except ConnectionError:
        return False


def send_requests(cluster, finished):
    """A request may fail only if its process has left discovery since the look-up."""
    served = 0
    while not finished.wait(0.01):
        ports = ready_ports(cluster)
        assert ports, "discovery has no member"
        if is_served(ports[0]):
            served += 1
        else:
            assert ports[0] not in ready_ports(cluster)
    return served


def wait_replaced(cluster, old):
    def replaced():
        child, *others = cluster.children()
        if not others and child["state"] == "running" and child["fence"] != old["fence"]:
            return child
        return None

    return wait_until("only the new process is left", replaced)


def succeed(cluster, *arguments):
    done = cluster.run(*arguments)
    assert done.returncode == 0, done


@pytest.mark.cluster(servers=1, agents=2)
def test_the_only_replica_stays_available_in_a_restart_a_move_and_a_drain(cluster):
    child = deploy(cluster)
    finished = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(send_requests, cluster, finished)
        try:
            for command in (["restart"], ["child", "move"]):
                succeed(cluster, *command, "web-0")
                assert cluster.child("web-0")["fence"] != child["fence"]
                child = wait_replaced(cluster, child)
            succeed(cluster, "node", "drain", child["node"])
            assert wait_replaced(cluster, child)["node"] != child["node"]
        finally:
            finished.set()
        assert load.result() > 0


@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_a_shutdown_waits_for_the_surge_replica(cluster):
    child = deploy(cluster)
    agent = cluster.programs[f"agent-{child['node']}"]
    agent.end(signal.SIGTERM)
    wait_replaced(cluster, child)
    if "no server has acknowledged the shutdown" in agent.log_text():
        pytest.skip("the server stalled for so long that the agent did not wait for it")
    changes = [(event["name"], event["state"]) for event in cluster.events(query="topic=child")]
    assert changes.index(("web-0.next", "running")) < changes.index(("web-0", "stopping"))


@pytest.mark.cluster(servers=1, agents=2)
def test_a_failing_surge_replica_fails_a_restart_and_blocks_a_drain(cluster):
    child = deploy(cluster)
    with open(os.path.join(cluster.directory, "broken"), "w", encoding="ascii"):
        pass
    restart = cluster.run("restart", "web-0")
    assert restart.returncode != 0 and "restart was cancelled" in restart.stderr, restart
    drain = cluster.run("node", "drain", child["node"])
    assert drain.returncode == 13 and "web-0.next" in drain.stderr, drain
    assert cluster.child("web-0")["waiting_for"] == "surge"
    succeed(cluster, "node", "uncordon", child["node"])
    wait_until("the surge replica is gone", lambda: len(cluster.children()) == 1)
    assert cluster.child("web-0")["fence"] == child["fence"]
