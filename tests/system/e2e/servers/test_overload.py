"""One client exhausts a resource of a server. tests/system/overload floods every route."""

import contextlib
import os
import pathlib
import socket
import subprocess
import time

import pytest

from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect, send_request
from tests.system.e2e.security.test_authorization import SPEC, holder

CONNECTIONS = 128  # for 512 descriptors


class SmallCluster(ManagedCluster):
    def new_server(self, number):
        server = super().new_server(number)
        server.arguments[:0] = ["prlimit", "--nofile=512"]
        return server


def on_new_connection(cluster, method, path, headers=None):
    with contextlib.closing(connect(cluster.address())) as connection:
        return send_request(connection, method, path, None, headers)


def begin(stack, cluster, path, headers):
    """Sends a GET on a new connection, and reads only the head of the response."""
    connection = stack.enter_context(contextlib.closing(connect(cluster.address())))
    connection.request("GET", path, headers=headers)
    return stack.enter_context(connection.getresponse())


@pytest.mark.cluster(kind=SmallCluster, servers=1, agents=0)
def test_leaked_streams_and_connections_lock_out_nobody(cluster):
    leaky = holder(cluster, "leaky", "read all")
    other = holder(cluster, "other", "read all")
    more = [holder(cluster, f"greedy{number}", "read all") for number in range(3)]
    host, port = cluster.address().split(":")
    with contextlib.ExitStack() as stack:
        responses = [begin(stack, cluster, "/v1/events", leaky) for _ in range(CONNECTIONS + 10)]
        assert {response.status for response in responses} == {200, 429}
        assert responses[-1].headers["Retry-After"] == "1"
        for _ in range(2 * CONNECTIONS):
            stack.enter_context(
                socket.create_connection((host, port), DEADLINE_S, ("127.0.0.9", 0))
            )

        for greedy in more:
            while begin(stack, cluster, "/v1/events", greedy).status == 200:
                pass
        assert begin(stack, cluster, "/v1/events", other).status == 200
        assert on_new_connection(cluster, "GET", "/v1/nodes", leaky).status == 200
        problems = on_new_connection(cluster, "GET", "/v1/problems?severity=warning").text
        assert all(word in problems for word in ("client_overload", "token:greedy2"))
        metrics = on_new_connection(cluster, "GET", "/metrics").text
        assert 'brood_overload_refusals_total{client="token:leaky"}' in metrics
        assert 'brood_overload_refusals_total{client="127.0.0.9"}' in metrics
        assert "token:other" not in problems + metrics
        assert cluster.run("token", "rm", "leaky").returncode == 0


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_unfinished_bodies_are_bounded_for_each_token(cluster):
    slow = holder(cluster, "slow", "deploy all")

    def write(headers):
        return cluster.request("PUT", "/v1/children/web", SPEC, headers=headers).status

    with contextlib.ExitStack() as stack:
        for _ in range(40):
            connection = stack.enter_context(contextlib.closing(connect(cluster.address())))
            connection.request("POST", "/v1/apply", headers=slow | {"Content-Length": 1 << 20})
        wait_until("the token is refused", lambda: write(slow) == 429)
        assert write(None) in (200, 201)
    wait_until("the token is served again", lambda: write(slow) == 200)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=15000)
def test_a_leader_whose_http_thread_is_stalled_does_not_blame_its_nodes(cluster):
    index = cluster.get("/v1/cluster").index
    with cluster.server(1).thread_halted("http"):
        time.sleep(0.6 * cluster.lease_ms / 1000)  # a node is silent after half its lease
    cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})
    assert "silent" not in [event["state"] for event in cluster.events(index, "topic=node")]


@pytest.mark.root
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_server_has_priority_over_the_children_of_its_machine(cluster):
    """Otherwise hundreds of children that stop at once can cause an election."""
    if os.getpriority(os.PRIO_PROCESS, 0) != 0:
        pytest.skip("the server keeps the priority of the tests")
    if subprocess.run(["nice", "-n", "-1", "nice"], capture_output=True, check=True).stderr:
        pytest.skip("priorities cannot be raised here")
    server = cluster.pid("server-1")
    assert os.getpriority(os.PRIO_PROCESS, server) < 0
    autogroup = pathlib.Path(f"/proc/{server}/autogroup")
    if autogroup.exists():
        assert int(autogroup.read_text().split()[-1]) < 0
