"""A sole server changes its address and gains fellow servers, while the children keep running."""

import json
import os
import pathlib
import shutil
import signal

import pytest

from tests.lib import programs
from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import process_alive, wait_until
from tests.lib.own_pki import make_credentials
from tests.lib.programs import Server
from tests.system.e2e.servers.test_membership import remove, wait_removed, wait_voters

ALONE = {"servers": 1, "kind": Cluster}


def server_at(cluster, number, place, join=None, name=None):
    """Server `number` at the address of server `place`; the cluster stops it at the end."""
    server = Server(cluster, number, cluster.address(place), [cluster.address(join or place)], name)
    server.flags += STEADY_LEADER
    # First in the list, so that it is stopped after the agents.
    cluster.programs = {server.name: None, **cluster.programs} | {server.name: server}
    return server


def expect_refusal(server, reason):
    assert server.start().process.wait(20 * server.cluster.slow) == 1, "exit code"
    assert reason in server.log_text().splitlines()[-1], server.log_text()


def as_interrupted_join(server, leader):
    """Turns an early copy of the leader's directory into that of `server`, which was killed when it
    had received that much of the log."""
    member = {"id": server.number, "http": server.http, "raft": server.raft, "token": "0" * 32}
    name = json.loads(pathlib.Path(leader.directory, "server.json").read_text())["cluster"]
    pathlib.Path(server.directory, "server.json").write_text(json.dumps(member | {"cluster": name}))
    mark = pathlib.Path(server.directory, "raft.mark")
    mark.write_text(f"{mark.read_text()}id={server.number}\naddress={server.raft}\n")
    assert leader.api("POST", "/v1/cluster/servers", member, 30)[0] // 100 == 2, "the addition"


def reconfigure(cluster, *options):
    """The options override those with which the agent was started."""
    started = cluster.programs["agent-n1"].arguments[2:]
    return cluster.run("agent", "reload", "--reconfigure", *started, *options, timeout=60)


def expect_node_works(cluster, place, name):
    # A secured agent would give the child a dynamic user, which cannot write the witness's log.
    user = {"user": "root"} if os.geteuid() == 0 else {}
    cluster.put(cluster.witness_spec(name, **user), server=place, seconds=30)
    wait_until(f"{name} has started", lambda: cluster.starts(name))


@pytest.mark.timeout(120)
@pytest.mark.cluster(agents=1, server_flags=("--lease-ms", "60000"), **ALONE)
def test_an_open_server_is_secured_at_another_address_and_no_child_restarts(cluster):
    expect_node_works(cluster, 1, "db")
    before = cluster.api("GET", "/v1/cluster")
    refused = reconfigure(cluster, "--name", "other")
    assert refused.returncode == 1 and "only a restart" in refused.stderr, refused.stderr
    refused = reconfigure(cluster, "--http", "192.0.2.1:4702", "--insecure")
    assert refused.returncode == 1 and "192.0.2.1" in refused.stderr, refused.stderr

    cluster.server(1).end()
    make_credentials(cluster)
    moved = server_at(cluster, 1, 2)
    moved.flags += [*cluster.authority.flags("server", 1), "--admin-token-file", cluster.token_file]
    programs.CLOSED[moved.http] = cluster
    wait_voters(moved.start(), [1])
    done = reconfigure(cluster, "--servers", moved.http, *cluster.authority.flags("agent", "n1"))
    assert done.returncode == 0, done.stderr
    # An agent that crashes is started again with the new settings.
    with open(f"{cluster.data}/agent-n1/agent.pid", encoding="ascii") as file:
        os.kill(int(file.read()), signal.SIGKILL)
    expect_node_works(cluster, 2, "after")

    after = cluster.api("GET", "/v1/cluster", server=2)
    assert after["cluster_id"] == before["cluster_id"]
    assert after["era"] == before["era"]
    assert [after["servers"][0][k] for k in ("http", "raft")] == [moved.http, moved.raft], "at"
    assert [process_alive(start[2]) for start in cluster.starts("db")] == [True]


@pytest.mark.timeout(120)
@pytest.mark.cluster(agents=0, **ALONE)
def test_only_a_sole_server_with_its_original_directory_moves(cluster):
    first = cluster.server(1)
    assert first.put("kept", timeout=30), "the write failed"
    first.end()
    copy = server_at(cluster, 1, 2, name="copy")
    shutil.copytree(first.directory, copy.directory)
    expect_refusal(copy, "is a copy")

    moved = server_at(cluster, 1, 2).start()
    wait_voters(moved, [1])
    moved.end()  # the log's configuration still has the first address
    wait_voters(moved.start(), [1])
    second = server_at(cluster, 2, 3, join=2, name="copy")
    as_interrupted_join(second, moved)
    wait_voters(second.start(), [1, 2])
    moved.end()
    expect_refusal(first, "has other servers")
    moved.start()
    wait_until("both form a quorum", lambda: second.api("GET", "/v1/children/kept")[0] == 200, 30)


@pytest.mark.timeout(120)
@pytest.mark.cluster(agents=1, server_flags=("--lease-ms", "24000"), **ALONE)
def test_a_restarted_node_finds_the_successor_of_the_only_server_that_it_was_given(cluster):
    """With a long lease, the removal is requested before the node's next renewal."""
    second = server_at(cluster, 2, 2, join=1).start()
    wait_voters(second, [1, 2])
    remove(second, 1)
    wait_removed(cluster.server(1))
    expect_node_works(cluster, 2, "before")
    cluster.programs["agent-n1"].stop()
    cluster.programs["agent-n1"].start()
    expect_node_works(cluster, 2, "after")
