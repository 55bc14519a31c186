"""A later era defeats an earlier one: old servers exit, and agents and contexts never go back."""

import os
import shutil

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Agent, Server
from tests.system.e2e.servers.test_restore import restore

SUPERSEDED = 78


def succeed(done):
    """Also ends a `wait_until`, which would retry after a failed assertion."""
    if done.returncode != 0:
        pytest.fail(done.stderr)


def recover(cluster, number):
    cluster.server(number).end()
    directory = cluster.server(number).directory
    succeed(cluster.run("server", "recover", "--data-dir", directory, "--yes"))


def wait_identity_stored(cluster, count):
    def is_stored(server):
        return len(server.get("/v1/cluster/self").json["known"]) == count

    servers = [cluster.server(number) for number in range(1, count + 1)]
    wait_until("all servers have stored the members", lambda: all(map(is_stored, servers)))


def assert_superseded(server):
    assert server.process.wait(DEADLINE_S * server.cluster.slow) == SUPERSEDED
    assert "its data belongs to an earlier era" in server.log_text()


def rotate_ca(cluster):
    wait_until("the CA is stored", lambda: cluster.api("GET", "/v1/cluster")["ca"])
    old = cluster.get("/v1/ca").text
    for node in ("n1", "n2", "n3"):
        succeed(cluster.run("node", "revoke", "--force", node))
    succeed(cluster.run("cluster", "rotate-ca"))
    wait_until("the old CA is retired", lambda: old not in cluster.get("/v1/ca").text)


@pytest.mark.parametrize(
    "history",
    ["old leader", "new CA"],
)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_majority_of_old_servers_exits_and_never_starts_again(cluster, history):
    wait_identity_stored(cluster, 3)
    old = [cluster.server(2), cluster.server(3)]
    recover(cluster, 1)
    wait_until("the old majority accepts a write", lambda: old[0].put("lost"))
    if history == "new CA":
        for server in old:
            server.end()
    cluster.start_server(1)
    recovered = cluster.server(1)
    wait_until("the new era accepts a write", lambda: recovered.put("kept"))
    if history == "new CA":
        rotate_ca(cluster)
        for server in old:
            server.start()
    for server in old:
        assert_superseded(server)
    assert recovered.get("/v1/children/kept").status == 200
    assert recovered.get("/v1/children/lost").status == 404

    cluster.set_up(3, "join", "--server", token=cluster.run("token", "join", "--server").stdout)
    cluster.start_server(3)
    assert cluster.server(3).get("/v1/children/kept").status == 200
    cluster.server(3).stop()

    first_id = recovered.get("/v1/cluster/era").json["era_id"]
    recovered.stop()
    assert_superseded(old[0].start())

    # The operator can still prefer the other history, by recovering it.
    recover(cluster, 2)
    cluster.start_server(2)
    assert cluster.server(2).get("/v1/cluster").json["era_id"] > first_id


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_agents_and_contexts_do_not_go_back_and_cannot_stop_a_server(cluster):
    data, copy = cluster.home(1) / "server", cluster.home(1) / "copy"
    login = "login", cluster.url(), "--cacert", cluster.ca
    succeed(cluster.on(9, *login, stdin=cluster.token))
    cluster.server(1).stop()
    shutil.copytree(data, copy)
    recover(cluster, 1)
    cluster.start_server(1)
    wait_until("the agent has stored the era", (cluster.home(1) / "agent/era").exists)

    def context_has_era():
        succeed(cluster.on(9, "node", "ls"))
        return "\nera=" in (cluster.home(9) / "user/brood/contexts").read_text()

    wait_until("the context has stored the era", context_has_era)
    later = cluster.api("GET", "/v1/cluster/era")
    cluster.programs["agent-n1"].stop()
    cluster.server(1).stop()

    shutil.rmtree(data)
    copy.rename(data)
    cluster.start_server(1)
    cluster.start_agent(1)
    cluster.api("PUT", "/v1/cluster/era", later, status=(403,))
    wait_until("the agent is refused", lambda: "earlier_era" in cluster.get("/v1/problems").text)
    refused = cluster.on(9, "run", "lost", "--no-wait", "--", "/bin/true")
    assert refused.returncode != 0
    assert "earlier era" in refused.stderr
    assert cluster.get("/v1/children/lost").status == 404


@pytest.mark.cluster(kind=Cluster, servers=3, agents=1)
def test_a_restore_elsewhere_stops_the_old_servers_only_once_a_node_has_moved(cluster):
    old = [cluster.server(number) for number in (1, 2, 3)]
    backup = os.path.join(cluster.directory, "backup")
    succeed(cluster.run("cluster", "snapshot", "save", backup))
    first = f"127.0.0.7:{old[0].port}"
    restored = Server(cluster, 7, first, [first])
    joined = Server(cluster, 8, f"127.0.0.8:{old[0].port}", [first])
    succeed(restore(cluster, backup, restored))
    for server in (restored, joined):
        cluster.programs[server.name] = server.start()
    wait_until("a server has joined the new era", lambda: joined.put("rehearsal"))
    stranger = Agent(cluster, "new", os.path.join(cluster.data, "agent-new"), f"http://{first}")
    cluster.programs[stranger.name] = stranger.start()
    wait_until("a new node has registered", lambda: restored.get("/v1/nodes/new").status == 200)
    stranger.stop()
    agent = cluster.programs["agent-n1"]
    agent.stop()
    for server in old:
        wait_until("the old servers still work", lambda server=server: server.put("real"))

    agent.arguments[agent.arguments.index("--servers") + 1] = f"http://{first}"
    agent.start()
    for server in old:
        assert_superseded(server)
    agent.stop()


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_rehearsal_on_a_removed_server_does_not_stop_a_server_that_restarts(cluster):
    # The last snapshot of server 1 lists server 3.
    first = cluster.server(1)
    first.stop()
    first.arguments.append("--snapshot-threshold=64")
    first.start()
    for number in range(70):
        wait_until("a write is accepted", lambda number=number: first.put(f"filler-{number}"))
    wait_until("there is a snapshot", lambda: list(cluster.home(1).glob("server/raft/snap*.meta")))
    first.stop()
    cluster.start_server(1)

    cluster.server(3).stop()
    wait_until("the others have a leader", lambda: cluster.server(1).put("before"))
    succeed(cluster.run("machine", "rm", "n3"))
    wait_identity_stored(cluster, 2)
    for number in (1, 2):
        cluster.server(number).end()
    recover(cluster, 3)
    cluster.start_server(3)

    live = [cluster.launch_server(number) for number in (1, 2)]
    wait_until("a write is accepted", lambda: not live[0].alive() or live[0].put("after"))
    for server in live:
        assert "belongs to a later era" not in server.log_text()
        server.expect_alive()


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_removing_a_lost_server_without_a_node_revokes_its_token(cluster):
    def knows_token():
        return '"n1"' in cluster.server(2).get("/v1/tokens").text

    wait_until("server 1 has a token", knows_token)
    wait_until("the CA is stored", lambda: cluster.api("GET", "/v1/cluster")["ca"])
    wait_until("a write is accepted", lambda: cluster.server(2).put("last"))
    copy = "/v1/children/last?stale=true"
    wait_until("server 2 has all this", lambda: cluster.server(2).get(copy).status == 200)
    for number in (1, 3):
        cluster.server(number).end()
    recover(cluster, 2)
    cluster.start_server(2)
    assert knows_token()
    succeed(cluster.run("machine", "rm", "n1", server=2))
    assert not knows_token()


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_old_servers_exit_after_seven_rotations_of_the_ca(cluster):
    wait_identity_stored(cluster, 3)
    wait_until("the CA is stored", lambda: cluster.api("GET", "/v1/cluster")["ca"])
    wait_until("a write is accepted", lambda: cluster.server(1).put("last"))
    copy = "/v1/children/last?stale=true"
    wait_until("server 1 has all this", lambda: cluster.server(1).get(copy).status == 200)
    old = [cluster.server(2), cluster.server(3)]
    for server in old:
        server.end()
    recover(cluster, 1)
    cluster.start_server(1)
    wait_until("the node has returned", (cluster.home(1) / "agent/era").exists)
    for _ in range(7):
        succeed(cluster.on(1, "cluster", "rotate-ca"))
    for server in old:
        assert_superseded(server.start())
