"""A machine is listed and removed as one thing."""

import signal

import pytest

from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster


def machines(cluster, server=1):
    items = cluster.api("GET", "/v1/machines", server=server)["items"]
    return {machine["name"]: machine for machine in items}


def run(cluster, *arguments, server=1, status=0):
    done = cluster.run(*arguments, server=server, timeout=4 * DEADLINE_S * cluster.slow)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def keys(cluster, machine):
    authority = cluster.api("GET", "/v1/cluster", server=machine)["ca"]["fingerprint"]
    return {authority, (cluster.home(machine) / "secrets.key").read_text()}


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_machine_that_never_registered_is_listed_until_it_is_removed(cluster):
    cluster.join(2)
    wait_until("the server has its name", lambda: machines(cluster)["n1"]["server"] == 1)
    assert run(cluster, "machine", "ls", "-o", "name").split() == ["n1", "n2"]
    assert "machine n2 has joined" in cluster.run("status").stdout

    before = machines(cluster)
    assert "server n1 is the only voter" in run(cluster, "machine", "rm", "n1", status=4)
    run(cluster, "machine", "rm", "n2", "mistyped", status=3)
    assert machines(cluster) == before

    assert "only voter" in cluster.on(1, "machine", "rm", "n1").stderr

    cluster.join(3)
    assert run(cluster, "machine", "rm", "n2", "n3").count("join token") == 1
    assert list(machines(cluster)) == ["n1"]
    assert cluster.api("GET", "/v1/tokens/node-n2")["revoked_index"]


@pytest.mark.cluster(kind=ManagedCluster, servers=2, agents=0)
def test_root_removes_its_own_machine_only_without_waiting(cluster):
    cluster.api("GET", "/v1/outcome?server=2&wait=joined")
    cluster.join(3)
    wait_until("root is logged in", lambda: cluster.on(2, "token", "ls").returncode == 0)
    arguments = ("machine", "rm", "n2", "n3")
    wait_until("it is refused", lambda: "--no-wait" in cluster.on(2, *arguments).stderr)
    assert [machine["removing"] for machine in machines(cluster).values()] == [False] * 3

    done = cluster.on(2, *arguments, "--no-wait")
    assert done.returncode == 0, done.stderr
    wait_until(
        "both are removed", lambda: list(machines(cluster)) == ["n1"], 4 * DEADLINE_S * cluster.slow
    )


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=3)
def test_three_commands_replace_a_dead_server(cluster):
    """The commands are those of "Replace" in docs/guides/operating.md."""
    before = keys(cluster, 1)
    cluster.server(3).end(signal.SIGKILL)
    cluster.kill_node("n3")
    wait_until("status advises", lambda: "rm n3', and then" in cluster.run("status").stdout)
    wait_until("the node is missed", lambda: "node n3: " in cluster.run("status").stdout)
    assert "server n3: does not respond" in cluster.run("status").stdout

    assert "new CA" in run(cluster, "machine", "rm", "n3")
    assert " n3 " in run(cluster, "events", "--topic", "cluster")
    cluster.join(4, "--server")  # `token join` and `join`

    cluster.start_server(4)
    cluster.start_agent(4)
    expected = {"n1": (1, "ready"), "n2": (2, "ready"), "n4": (4, "ready")}
    wait_until(
        "n4 has taken its place",
        lambda: {name: (m["server"], m["node"]) for name, m in machines(cluster).items()}
        == expected,
    )
    assert not keys(cluster, 1) & before


@pytest.mark.cluster(kind=ManagedCluster, servers=2, agents=2)
def test_a_running_leader_hands_over_its_children_and_is_locked_out(cluster):
    cluster.api("GET", "/v1/outcome?server=n2&wait=joined")
    leader = cluster.wait_leader()
    other = 3 - leader
    before = keys(cluster, other)
    run(cluster, "node", "cordon", f"n{other}")
    cluster.put(cluster.witness_spec("web"))

    assert "web" in run(cluster, "machine", "rm", f"n{leader}", server=leader, status=13)
    assert cluster.child("web", server=other)["state"] == "running"
    run(cluster, "node", "uncordon", f"n{other}", server=other)
    wait_until(
        "the removal completes by itself",
        lambda: list(machines(cluster, other)) == [f"n{other}"],
        4 * DEADLINE_S * cluster.slow,
    )
    assert cluster.child("web", server=other)["node"] == f"n{other}"
    assert not keys(cluster, other) & before
    assert cluster.on(leader, "token", "ls").returncode != 0
