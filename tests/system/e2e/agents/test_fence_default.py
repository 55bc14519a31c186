"""By default, only a child that can start elsewhere is fenced."""

import os
import signal

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import assert_stays, process_alive, wait_until
from tests.lib.programs import Agent


@pytest.mark.cluster(servers=1, agents=1, restart=False, lease_ms=SHORT_LEASE_MS)
def test_a_child_outlives_the_lease_of_the_only_node_and_fails_over_once_there_are_two(cluster):
    def put(name, **fields):
        return cluster.put(cluster.witness_spec(name, **fields))["pid"]

    web, db = put("web"), put("db", files="local")
    strict = put("strict", partition="fence")
    cluster.wait_settled()

    agent = cluster.kill("agent-n1", signal.SIGSTOP)
    try:
        cluster.wait_state("web", "unknown")
        wait_until("the explicit fence applies", lambda: not process_alive(strict))
        assert_stays("web outlives the lease", lambda: process_alive(web), cluster.lease_ms / 3000)
        refusal = cluster.api("PUT", "/v1/agents/n1", {"id": "new", "boot_id": "new"}, (409,))
        assert "confirm-dead" in refusal["detail"], f"the refusal of another machine: {refusal}"
    finally:
        os.kill(agent, signal.SIGCONT)
    cluster.wait_all_running(3)

    second = Agent(cluster, "n2", os.path.join(cluster.directory, "n2"), cluster.url()).start()
    try:
        wait_until("the second node joins", lambda: len(cluster.nodes()) == 2)
        cluster.wait_settled()
        assert cluster.child("web")["pid"] == web, "the process of web"
        cluster.kill("agent-n1", signal.SIGSTOP)
        wait_until("web fails over", lambda: len(cluster.starts("web")) == 2)
        assert process_alive(db), "the bound child was killed"

        cluster.kill_node("n1")
        for command in (["status"], ["move", "db", "--rebind"], ["nodes", "rm", "n1"]):
            done = cluster.run(*command)
            said = done.stdout + done.stderr
            assert done.returncode != 0 and "brood node confirm-dead n1" in said, said
        wait_until("db has died with its node", lambda: not process_alive(db))
        cluster.api("POST", "/v1/nodes/n1/confirm-dead")
        cluster.api("POST", "/v1/children/db/move", {"rebind": True})
        assert cluster.wait_state("db", "running")["node"] == "n2"
    finally:
        second.stop()
