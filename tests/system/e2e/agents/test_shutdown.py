"""A node that shuts down or cannot record an exit, and children that restart without a lease."""

import os
import pathlib
import resource
import signal

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import assert_stays, process_alive, wait_until

ON_N1 = {"prefer": ["zone == a"]}
ONLY_N1 = {"require": ["zone == a"]}


@pytest.mark.cluster(servers=1, agents=2, restart=False)
def test_each_child_of_a_leaving_node_moves_as_soon_as_it_has_ended(cluster):
    """`slow` records what the servers say about it when it is signalled, and then runs on."""
    seen, armed = (pathlib.Path(cluster.directory, name) for name in ("seen", "armed"))
    script = (
        f"trap 'curl -s {cluster.url()}/v1/names/slow >{seen}' TERM; : >{armed}; "
        "while :; do sleep 0.05; done"
    )
    command = ["/bin/sh", "-c", script]
    slow = cluster.put(
        {"name": "slow", "command": command, "shutdown_ms": 600000, "placement": ONLY_N1}
    )
    cluster.put(cluster.witness_spec("front", partition="hold", placement=ON_N1))
    assert {child["node"] for child in cluster.children()} == {"n1"}
    wait_until("slow handles its signal", armed.exists)

    cluster.kill("warden-n1", signal.SIGTERM)
    wait_until(
        "front runs on n2",
        lambda: (child := cluster.child("front"))["state"] == "running" and child["node"] == "n2",
    )
    assert process_alive(slow["pid"]), "slow has ended"
    assert cluster.node("n1")["state"] == "leaving"
    assert "node n1: shutting down" in cluster.run("status").stdout, "status does not say so"
    wait_until("slow was signalled", lambda: seen.exists() and seen.read_text())
    assert '"stopping"' in seen.read_text(), f"at its signal it was {seen.read_text()}"

    cluster.kill("agent-n1")  # its successor completes the leave
    os.kill(slow["pid"], signal.SIGKILL)
    wait_until("n1 has left", lambda: cluster.node("n1")["state"] == "left")


@pytest.mark.cluster(servers=1, agents=1, restart=False, lease_ms=SHORT_LEASE_MS)
def test_a_held_child_restarts_without_a_lease_until_its_warden_is_replaced(cluster):
    cluster.disable_witnesses()
    pids = pathlib.Path(cluster.directory, "pids")
    command = ["/bin/sh", "-c", f"echo $$ $BROOD_FENCE >>{pids}; exec sleep 1000"]
    cluster.put({"name": "held", "partition": "hold", "command": command})
    fenced = cluster.put(
        {"name": "fenced", "partition": "fence", "command": ["/bin/sleep", "1000"]}
    )

    def starts():
        text = pids.read_text() if pids.exists() else ""
        return [[int(word) for word in line.split()] for line in text.splitlines()]

    def crash():
        before = wait_until("it has started", starts)
        os.kill(before[-1][0], signal.SIGKILL)
        wait_until("it is restarted", lambda: len(starts()) > len(before))
        assert starts()[-1][1] > before[-1][1], "its fencing token has not grown"

    log = pathlib.Path(cluster.data, "agent-n1.log")
    cluster.kill("server-1")
    wait_until("the other is fenced", lambda: not process_alive(fenced["pid"]))
    wait_until("the fence kills", lambda: "lease expired: stopping the children" in log.read_text())
    # That is at most a tenth of the lease before its end.
    rest_of_lease = cluster.lease_ms / 10 / 1000
    assert_stays("the held child keeps running", lambda: len(starts()) <= 1, rest_of_lease)
    crash()
    cluster.kill("agent-n1")
    crash()

    count = len(starts())
    cluster.kill("warden-n1")
    wait_until(
        "a new warden has no lease to start it under",
        lambda: "name=held" in (text := log.read_text().rpartition("the warden has exited")[2])
        and "waiting for the node's lease" in text,
    )
    assert_stays("it is not restarted", lambda: len(starts()) == count, 0.5)


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_a_child_whose_exit_cannot_be_recorded_is_shown_as_stopping(cluster):
    job = cluster.put({"name": "job", "restart": "temporary", "command": ["/bin/sleep", "1000"]})
    agent = cluster.pid("agent-n1")
    _, hard = resource.prlimit(agent, resource.RLIMIT_FSIZE)
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (1, hard))
    os.kill(job["pid"], signal.SIGKILL)
    child = cluster.wait_state("job", "stopping")
    assert "cannot record" in child["reason"], f"its reason is {child['reason']}"
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (hard, hard))
    cluster.wait_state("job", "failed")
