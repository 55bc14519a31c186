"""Agent identity, and what happens when most agents disappear at once."""

import os
import re
import shutil
import signal
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS, Cluster
from tests.lib.harness import assert_stays, process_alive, remark, wait_until
from tests.lib.programs import Agent


@pytest.mark.cluster(servers=1, agents=1, restart=False, lease_ms=SHORT_LEASE_MS)
def test_a_copied_data_directory_gets_neither_the_name_nor_the_children(cluster):
    cluster.apply([cluster.witness_spec("w", "beat=50", "fork", count=4, partition="fence")])
    before = {child["spec"]["name"]: child["pid"] for child in cluster.wait_all_running(4)}
    node = cluster.node("n1")
    copies = []
    for name in ("n1", "n9"):
        copy = os.path.join(cluster.directory, "copy-" + name)
        shutil.copytree(
            os.path.join(cluster.data, "agent-n1"),
            copy,
            ignore=shutil.ignore_patterns("*.pid", "*.sock"),
        )
        copies.append(Agent(cluster, name, copy, cluster.url()).start())
    try:
        wait_until(
            "the copy says that it is another agent", lambda: "was copied" in copies[0].log_text()
        )
        wait_until(
            "and is told why it is refused",
            lambda: "another agent is using this node name" in copies[0].log_text(),
        )
        wait_until("under another name it is another node", lambda: len(cluster.nodes()) == 2)
        assert_stays(
            "the first node",
            lambda: [cluster.node("n1")[field] for field in ("id", "session")],
            cluster.lease_ms / 1000 + 1,
            equal_to=[node["id"], node["session"]],
        )
        assert cluster.node("n9")["id"] != node["id"], "two nodes have one id"
        for name, pid in before.items():
            assert cluster.child(name)["pid"] == pid, f"the pid of {name}"
    finally:
        for copy in copies:
            copy.stop()
    assert all(process_alive(pid) for pid in before.values()), "the copies' end has ended children"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, agents=1, restart=False)
def test_an_agent_finds_the_cluster_though_the_servers_that_it_was_given_are_gone(cluster):
    """It asks those, too, that the cluster had when it ran before with the same `--servers`."""
    data = os.path.join(cluster.directory, "agent-s1")

    def registered(before):
        found = cluster.get("/v1/nodes/s1")  # the lost server may have led
        return (
            found.json["session"]
            if found.status == 200 and found.json["session"] != before
            else None
        )

    def session(before):
        agent = Agent(cluster, "s1", data, cluster.url(3)).start()
        try:
            wait_until(
                "it has kept the servers", lambda: os.path.exists(os.path.join(data, "servers"))
            )
            return wait_until("it is registered", lambda: registered(before))
        finally:
            agent.stop()

    first = session(None)
    cluster.kill("server-3")
    session(first)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=["--lease-ms", "60000"])
def test_an_agent_refuses_another_cluster_until_it_is_told_to_join(cluster):
    server, agent = cluster.server(1), cluster.programs["agent-n1"]
    data = os.path.join(cluster.data, "agent-n1")
    pid = cluster.put(cluster.witness_spec("web"))["pid"]
    own = cluster.api("GET", "/v1/cluster")["cluster_id"]
    assert f"new, empty cluster with the id {own}" in server.log_text(), "the server's log"

    def swap_disk(away, back=None):
        server.stop()
        os.rename(server.directory, server.directory + away)
        if back:
            os.rename(server.directory + back, server.directory)
        server.start()

    def local_status():
        return cluster.run("agent", "status", "--data-dir", data).stdout

    def expect_refusal():
        wait_until("the agent says so", lambda: "delete the files" in local_status())
        status = wait_until(
            "the new cluster says so",
            lambda: (done := cluster.run("status")).returncode == 1 and done.stdout,
        )
        assert f"node n1 at 127.0.0.1 belongs to cluster {own}" in status, status
        assert cluster.nodes() == [], "the nodes of the new cluster"

    swap_disk(".real")
    expect_refusal()
    cluster.kill("agent-n1/agent")
    wait_until(
        "another agent starts", lambda: agent.log_text().count("connected to the warden") == 2
    )
    expect_refusal()

    swap_disk(".empty", ".real")
    wait_until(
        "the agent is back", lambda: re.search("lease granted(?!.*delete)", local_status(), re.S)
    )
    assert cluster.wait_state("web", "running")["pid"] == pid, "the child's pid"

    swap_disk(".real", ".empty")
    agent.stop()
    for name in ("cluster-id", "agent-id"):
        os.remove(os.path.join(data, name))
    agent.start()
    cluster.wait_ready()
    cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=4, lease_ms=SHORT_LEASE_MS, restart=False)
def test_when_most_nodes_vanish_at_once_nothing_is_moved_and_an_alarm_is_raised(cluster):
    cluster.disable_witnesses()  # three silent ones of four would hold the moves by themselves
    children = cluster.apply(
        [cluster.witness_spec("w", "beat=50", "fork", count=8)]
    ) and cluster.wait_all_running(8)
    places = {child["spec"]["name"]: child["node"] for child in children}
    halted = ("n2", "n3", "n4")
    for node in halted:
        cluster.kill(f"agent-{node}", signal.SIGSTOP)
    try:

        def alarm():
            return cluster.problems().get("moves_held")

        said = wait_until("moves are held", alarm, every=0.05)
        remark(said)
        assert (
            'brood_problems{code="moves_held"} 1' in cluster.get("/metrics").text
        ), "the metrics do not say that moves are held"
        assert_stays(
            "the children's nodes",
            lambda: {name: cluster.child(name)["node"] for name in places},
            3,
            equal_to=places,
        )
    finally:
        for node in halted:
            cluster.kill(f"agent-{node}", signal.SIGCONT)
    began = time.monotonic()
    cluster.wait_all_running(8)
    remark(f"all run again {time.monotonic() - began:.1f} s after the agents")
    wait_until("moves are not held any more", lambda: not alarm(), every=0.05)
    assert {
        child["spec"]["name"]: child["node"] for child in cluster.children()
    } == places, "where they run"
