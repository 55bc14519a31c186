"""One client reads too many logs."""

import contextlib
import socket

import pytest

from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_on_demand import call, deploy
from tests.system.e2e.security.test_authorization import holder
from tests.system.e2e.servers.test_overload import SmallCluster, begin

TALKER = {"name": "web", "command": ["/bin/sh", "-c", "echo started; exec sleep 1000"]}


class SmallAgentCluster(ManagedCluster):
    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.arguments[:0] = ["prlimit", "--nofile=256"]
        return agent


@pytest.mark.cluster(kind=SmallAgentCluster, servers=1, agents=1)
def test_followers_and_idle_connections_block_neither_calls_nor_other_readers(cluster):
    greedy, other = holder(cluster, "greedy", "read all"), holder(cluster, "other", "read all")
    deploy(cluster)
    cluster.put(TALKER)
    logs = "/v1/children/web/logs?follow"
    host, port = cluster.node("n1")["http"].split(":")
    with contextlib.ExitStack() as stack, contextlib.ExitStack() as followers:
        statuses = {begin(followers, cluster, logs, greedy).status for _ in range(45)}
        assert statuses == {200, 429}
        for _ in range(150):
            idle = socket.create_connection((host, port), DEADLINE_S, ("127.0.0.9", 0))
            stack.enter_context(idle)
        call(cluster, "a")
        assert begin(stack, cluster, logs, other).readline() == b"started\n"

        merged = begin(stack, cluster, "/v1/logs?about=web&follow", greedy)
        assert b"too many logs on node 'n1'" in merged.readline()
        followers.close()
        assert merged.readline() == b"web | started\n"


@pytest.mark.cluster(kind=SmallCluster, servers=1, agents=1)
def test_a_server_bounds_the_connections_to_agents_for_each_token(cluster):
    greedy, other = holder(cluster, "greedy", "read all"), holder(cluster, "other", "read all")
    cluster.apply([TALKER | {"count": 36}])  # more than may connect at once
    cluster.wait_all_running(36)
    logs = "/v1/logs?about=web&follow"
    with contextlib.ExitStack() as stack:
        merged = begin(stack, cluster, logs, greedy)
        lines = {merged.readline() for _ in range(36)}
        assert len(lines) == 36 and all(line.endswith(b"started\n") for line in lines)
        for refused in (logs, "/v1/usage"):
            assert begin(stack, cluster, refused, greedy).status == 429
        assert begin(stack, cluster, logs, other).readline().endswith(b"started\n")
    wait_until("it is served again", lambda: cluster.get("/v1/usage", headers=greedy).status == 200)
