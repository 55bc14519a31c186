"""While no leader can renew their leases, the nodes vouch for each other and keep their children
(docs/guides/outages.md). tests/system/partitions has the cases that need a network."""

import os
import pathlib
import signal
import ssl
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import assert_stays, call, process_alive, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.own_pki import OwnPkiCluster
from tests.lib.programs import fetch
from tests.system.e2e.security.test_tls import shifted

EXTENDED, RENEWED = "witnesses extend it", "a leader is renewing the lease again"


def lease_s(cluster):
    return cluster.lease_ms / 1000


def start_on(cluster, node, name, **fields):
    """Returns its pid. It needs no time to stop, so a stalled machine does not stop it early."""
    cluster.api("PATCH", f"/v1/nodes/{node}", {"labels": {"is": node}})
    placement = {"require": [f"is == {node}"]}
    cluster.put(cluster.witness_spec(name, placement=placement, shutdown_ms=0, **fields))
    return wait_start(cluster, name, 1)


def wait_start(cluster, name, count):
    """Returns the pid of the child's start with this number."""
    return wait_until(
        f"{name} has started {count} times", lambda: cluster.starts(name)[count - 1 :]
    )[0][2]


def expect_alive(pids, seconds):
    assert_stays(
        "children that have ended",
        lambda: [name for name, pid in pids.items() if not process_alive(pid)],
        seconds,
        equal_to=[],
    )


def expect_running(cluster, pids):
    wait_until(
        f"the servers show {pids}",
        lambda: {child["name"]: child["pid"] for child in cluster.children("state=running")}
        == pids,
        every=0.05,
    )


def last_renewer(cluster, node):
    """EXTENDED or RENEWED, whichever its agent has logged last."""
    log = cluster.programs[f"agent-{node}"].log_text()
    return EXTENDED if log.rfind(EXTENDED) > log.rfind(RENEWED) else RENEWED


def wait_renewer(cluster, wanted, *nodes):
    wait_until(
        f"{nodes} log '{wanted}'",
        lambda: all(last_renewer(cluster, node) == wanted for node in nodes),
    )


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=3, lease_ms=SHORT_LEASE_MS)
def test_children_are_kept_and_supervised_while_the_servers_are_down(cluster):
    """With three nodes every witness is needed, so neither of the restarts may cost its vote."""
    unhealthy = os.path.join(cluster.directory, "unhealthy-")  # followed by a fencing token
    health = {
        "type": "command",
        "command": ["/bin/sh", "-c", f"[ ! -e {unhealthy}$BROOD_FENCE ]"],
        "interval_ms": 200,
        "timeout_ms": 10000,
        "failures": 1,
    }
    pids = {node: start_on(cluster, node, node) for node in ("n1", "n2", "n3")}
    pids["crashes"] = start_on(cluster, "n1", "crashes")
    pids["checked"] = start_on(cluster, "n2", "checked", health=health)
    cluster.server(1).end()
    expect_alive(pids, lease_s(cluster))

    os.kill(pids["crashes"], signal.SIGKILL)
    pids["crashes"] = wait_start(cluster, "crashes", 2)
    pathlib.Path(unhealthy + str(cluster.starts("checked")[0][1])).touch()
    pids["checked"] = wait_start(cluster, "checked", 2)

    cluster.kill("agent-n2")
    cluster.kill("warden-n3")  # its children die with it
    pids["n3"] = wait_start(cluster, "n3", 2)
    expect_alive(pids, 1.2 * lease_s(cluster))

    cluster.server(1).start()
    cluster.wait_ready()
    expect_running(cluster, pids)
    wait_renewer(cluster, RENEWED, "n1", "n2", "n3")
    expect_alive(pids, 0.5)
    warden = cluster.kill("warden-n3", signal.SIGTERM)  # not the process that the cluster started
    wait_until("n3 has left", lambda: not process_alive(warden))


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=4, lease_ms=SHORT_LEASE_MS)
def test_a_node_that_loses_power_in_an_outage_starts_nothing_until_it_has_a_leader(cluster):
    """The three other witnesses are enough for their own children."""
    pids, lost = {"stays": start_on(cluster, "n1", "stays")}, start_on(cluster, "n4", "waits")
    cluster.server(1).end()
    wait_renewer(cluster, EXTENDED, "n1", "n4")
    cluster.kill_node("n4")
    wait_until("its child is gone", lambda: not process_alive(lost))
    cluster.programs["agent-n4"].end()
    cluster.programs["agent-n4"].start()
    expect_alive(pids, 1.2 * lease_s(cluster))
    assert len(cluster.starts("waits")) == 1, "starts on the node without a lease"
    cluster.server(1).start()
    expect_running(cluster, dict(pids, waits=wait_start(cluster, "waits", 2)))


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_children_outlive_the_certificate_of_their_server(cluster):
    """The server leads all the time, and must not declare the nodes lost."""
    pids = {node: start_on(cluster, node, node) for node in ("n1", "n2")}
    server = cluster.server(1)
    call(
        *shifted(cluster, int(2 + 2 * cluster.slow) - 86400),
        *(cluster.brood, "tls", "cert", "--dir", cluster.authority.directory),
        *("--server", "1", "--days", "1"),
    )
    server.process.send_signal(signal.SIGHUP)

    def has_expired():
        try:
            fetch(server.http, "GET", "/livez")
        except ssl.SSLCertVerificationError as error:
            return "expired" in error.verify_message
        return False

    wait_until("the certificate has expired", has_expired, every=0.2)
    # An agent checks the certificate only when it connects, as it does after a timeout.
    server.freeze()
    wait_renewer(cluster, EXTENDED, *pids)
    # A renewal times out after half a lease, and a hedge may use another open connection. GnuTLS
    # accepts a certificate during all of its last second.
    expect_alive(pids, lease_s(cluster) + 1.2)
    server.thaw()
    expect_alive(pids, 1.2 * lease_s(cluster) + 1)
    assert {last_renewer(cluster, node) for node in pids} == {EXTENDED}, "what extends leases"

    cluster.authority.issue("server", 1)
    server.process.send_signal(signal.SIGHUP)
    wait_renewer(cluster, RENEWED, *pids)
    expect_running(cluster, pids)
    lost = [event for event in cluster.events(query="topic=node") if event["type"] == "lost"]
    assert lost == [], "nodes that were declared lost"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
@pytest.mark.parametrize("how", ["drain", "shutdown"])
def test_a_witness_hands_over_before_it_goes_down_with_the_only_server(cluster, how):
    pids = {"db": start_on(cluster, "n2", "db")}
    if how == "drain":
        cluster.api("POST", "/v1/nodes/n1/drain?wait")
        cluster.kill_node("n1")
    else:
        warden = cluster.kill("warden-n1", signal.SIGTERM)
        wait_until("n1 has left", lambda: not process_alive(warden))
    cluster.server(1).end()
    wait_renewer(cluster, EXTENDED, "n2")
    expect_alive(pids, lease_s(cluster))


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_the_only_node_vouches_for_itself_until_the_longest_outage_is_over(cluster):
    bound_s = 2 * lease_s(cluster)
    pid = start_on(cluster, "n1", "db", partition="fence")
    cluster.api("PATCH", "/v1/cluster", {"max_outage_ms": int(bound_s * 1000)})
    cluster.wait_settled()
    cluster.server(1).end()
    began = time.monotonic()
    wait_until("it is fenced", lambda: not process_alive(pid), bound_s + lease_s(cluster))
    took = time.monotonic() - began
    assert took > 1.3 * lease_s(cluster), f"it was fenced after {took:.2f} s of {bound_s:.2f} s"
    cluster.server(1).start()
    expect_running(cluster, {"db": wait_start(cluster, "db", 2)})
