"""An operator's commands for leases and outages: cluster set, maintenance, nodes confirm-dead and
agent status, and what brood status says of them."""

import json
import os
import pathlib
import shutil
import signal
import stat

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import call, process_alive, wait_until
from tests.lib.managed import ManagedCluster

DONE, USAGE, TIMED_OUT = 0, 2, 7


def run(cluster, *arguments, code=DONE):
    done = cluster.run(*arguments, timeout=60)
    assert done.returncode == code, f"exit code of {arguments}: {done.stdout} {done.stderr}"
    return done.stdout + done.stderr


def settings(cluster):
    return cluster.api("GET", "/v1/cluster")


def local_status(cluster, node):
    directory = cluster.agent_directory(node)
    return json.loads(run(cluster, "-o", "json", "agent", "status", "--data-dir", directory))


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_the_lease_settings_change_on_a_running_cluster(cluster):
    pid = cluster.put(cluster.witness_spec("web"))["pid"]
    before = settings(cluster)
    assert before["witnesses"] == ["n1", "n2"]
    assert "request_key" not in json.dumps(before), "the request key is shown"
    for field, value in (("lease_ms", 1999), ("max_outage_ms", -1), ("maintenance_ms", 86400001)):
        problem = cluster.api(
            "PATCH", "/v1/cluster", {"lease_ms": 9000, field: value}, status=(400,)
        )
        assert problem["field"] == f"/{field}", "the field of the error"
    assert settings(cluster)["lease_ms"] == cluster.lease_ms, "the lease after refusals"
    run(cluster, "cluster", "set", code=USAGE)
    for command, error in (
        ("cluster set --lease 1s", "--lease must be between 2s and 5m"),
        ("cluster set --lease 6m", "--lease must be between 2s and 5m"),
        ("cluster set --max-outage 8d", "--max-outage must not exceed 7d"),
        ("maintenance on --for 25h", "--for must not exceed 24h"),
    ):
        said = run(cluster, *command.split(), code=USAGE)
        assert error in said, said

    run(cluster, "cluster", "set", "--lease", "200s")
    assert local_status(cluster, "n2")["lease"]["remaining_ms"] > 100000, "n2 has the short lease"
    assert "--lease-ms" in run(cluster, "status"), "status does not report the ignored option"
    log = pathlib.Path(cluster.data, "server-1.log")
    wait_until("the server logs it", lambda: "--lease-ms" in log.read_text())

    run(cluster, "cluster", "set", "--lease", f"{cluster.lease_ms}ms", "--max-outage", "0")
    left_ms = local_status(cluster, "n2")["lease"]["remaining_ms"]
    assert left_ms <= cluster.lease_ms, f"n2 still has {left_ms} ms"
    assert [
        (risk["name"], risk["cause"]) for risk in settings(cluster)["tolerance"]["at_risk"]
    ] == [("n1", "witnesses_off"), ("n2", "witnesses_off")], "nodes at risk"
    due_to_load = {"slow_flushes", "slow_renewals"}
    assert set(cluster.problems("warning")) - due_to_load == {"nodes_at_risk"}
    assert "brood_nodes_at_risk 2\n" in cluster.get("/metrics").text, "the metric"
    assert cluster.child("web")["pid"] == pid


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=2, restart=False, lease_ms=SHORT_LEASE_MS)
def test_maintenance_suspends_fence_and_failover_and_names_nodes_that_lack_it(cluster):
    child = cluster.put(cluster.witness_spec("web"))
    node = child["node"]
    run(cluster, "maintenance", "on", code=USAGE)
    run(cluster, "maintenance", "on", "--for", "10m")
    assert "warning: maintenance is on" in run(cluster, "status"), "status has no warning"

    agent = cluster.pid(f"agent-{node}")
    os.kill(agent, signal.SIGSTOP)
    try:
        cluster.wait_state("web", "unknown")
        said = run(
            cluster, "maintenance", "off", "--timeout", f"{cluster.lease_ms}ms", code=TIMED_OUT
        )
        assert said.strip().endswith(node), f"the node is not named: {said}"
        assert cluster.node(node)["state"] == "silent", "the node after 1.5 leases"
        assert process_alive(child["pid"]), "the child was fenced"
        assert f"confirm-dead {node}" in run(cluster, "status", code=1), "status has no advice"
    finally:
        if process_alive(agent):
            os.kill(agent, signal.SIGCONT)
    cluster.wait_settled()
    assert cluster.wait_state("web", "running")["pid"] == child["pid"]

    cluster.api("PATCH", "/v1/cluster", {"maintenance_ms": 500})
    wait_until(
        "the window ends by itself",
        lambda: run(cluster, "maintenance") == "maintenance is off\n",
        every=0.1,
    )


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=2, agents=1, lease_ms=SHORT_LEASE_MS, restart=False)
def test_the_death_of_the_only_witness_raises_an_alarm_until_it_is_confirmed(cluster):
    cluster.wait_settled()
    assert "two_servers" in cluster.problems(), "two servers get no warning"
    cluster.kill_node("n1")
    wait_until("the alarm", lambda: "lease_unconfirmed" in cluster.problems(), every=0.1)
    said = run(cluster, "status", code=1)
    assert "brood node confirm-dead n1" in said, f"status does not name the command: {said}"
    refusal = cluster.api("PUT", "/v1/agents/n1", {"id": "new", "boot_id": "new"}, status=(409,))
    assert "confirm-dead" in refusal["detail"], f"the refusal of another agent: {refusal}"
    run(cluster, "nodes", "confirm-dead", "n1", "--reason", "it is off")
    assert cluster.node("n1")["state"] == "lost"
    wait_until("the alarm ends", lambda: "lease_unconfirmed" not in cluster.problems())


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=3, lease_ms=7500)
def test_a_recovered_cluster_names_the_witnesses_that_it_waits_for(cluster):
    """n4 joins after the copy, so the recovered state knows it only from n1's lease parameters."""
    server, copy = cluster.server(1), os.path.join(cluster.directory, "copy")
    shutil.copytree(server.directory, copy)
    cluster.join(4)
    cluster.start_agent(4)
    wait_until("n4 is a witness", lambda: "n4" in settings(cluster)["witnesses"])
    cluster.wait_settled()
    server.end()
    for node in ("n2", "n3", "n4"):
        cluster.kill_node(node)
    shutil.rmtree(server.directory)
    shutil.copytree(copy, server.directory)
    said = call(cluster.brood, "server", "recover", "--data-dir", server.directory, "--yes")
    assert "confirm-dead" in said, said
    server.start()

    def awaited(what):
        items = cluster.api("GET", "/v1/problems")["items"]
        return [one["subject"] for one in items if one["code"] == f"recovery_awaits_{what}"]

    wait_until("it names them", lambda: awaited("witness") == ["n2", "n3", "n4"], every=0.1)
    assert run(cluster, "nodes", "confirm-dead", "n4") == "n4: confirmed dead\n", "output"
    wait_until("it settles", lambda: not settings(cluster)["settling"], every=0.1)
    assert awaited("node") == ["n2", "n3"]
    for node in ("n2", "n3"):
        run(cluster, "nodes", "confirm-dead", node)
    assert awaited("node") == []
    assert "confirm-list" in cluster.run("status").stdout, "the status asks for a confirmation"
    run(cluster, "nodes", "confirm-list")
    assert "confirm-list" not in cluster.run("status").stdout, "the confirmation ends the alarm"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_cluster_that_is_recovered_from_a_maintenance_window_says_why_it_waits(cluster):
    server = cluster.server(1)
    run(cluster, "maintenance", "on", "--for", "10m")
    server.end()
    call(cluster.brood, "server", "recover", "--data-dir", server.directory, "--yes")
    server.start()
    wait_until("the era begins", lambda: settings(cluster)["settling"], every=0.1)
    said = cluster.problems()["recovery_delayed"]
    assert "nothing is started for 600 s" in said, f"the warnings: {said}"


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_a_node_shows_its_lease_and_children_without_a_server(cluster):
    child = cluster.put(cluster.witness_spec("web"))
    node = child["node"]
    directory = cluster.agent_directory(node)
    mode = stat.S_IMODE(os.stat(os.path.join(directory, "status.sock")).st_mode)
    assert mode == 0o600, "the socket's mode"

    def in_state(state):
        def found():
            status = local_status(cluster, node)
            return status if status["lease"]["state"] == state else None

        return wait_until(f"the lease is {state}", found, every=0.1)

    in_state("granted")
    cluster.server(1).end()
    cluster.environment = {}  # no token, and no certificate
    status = in_state("extended")
    assert [(one["name"], one["state"], one["pid"]) for one in status["children"]] == [
        ("web", "running", child["pid"])
    ]
    text = run(cluster, "agent", "status", "--data-dir", directory)
    assert "extended by witnesses" in text and "2 of 2 reached" in text and "web" in text, text
    assert "watchdog: none\n" in text, text

    cluster.kill_node("n2" if node == "n1" else "n1")
    in_state("ended")
    wait_until(
        "the fenced child is not shown as running",
        lambda: all(one["state"] != "running" for one in local_status(cluster, node)["children"]),
    )
    run(cluster, "agent", "status", "--data-dir", cluster.directory, code=1)


@pytest.mark.cluster(servers=1, agents=1)
def test_the_only_node_needs_witnesses_only_for_a_fenced_child(cluster):
    cluster.disable_witnesses()
    cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})
    wait_until("no risk", lambda: settings(cluster)["tolerance"]["survives_outage"])
    cluster.put({"name": "db", "command": ["/bin/sleep", "1000"], "partition": "fence"})
    wait_until("the warning", lambda: "nodes_at_risk" in cluster.problems())
