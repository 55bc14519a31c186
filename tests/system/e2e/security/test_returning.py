"""A member's key decides whether it may return, whatever the clocks and its certificate say."""

import itertools
import pathlib
import shutil
import ssl
import time

import pytest

from tests.lib.harness import DEADLINE_S, call, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.security.test_renewal import (
    LONG_LEASE_MS,
    read_all,
    send_as,
    set_lifetime,
    undisturbed_children,
    wait_renewed,
)
from tests.system.e2e.servers.test_clocks import DAY_S, restart_with_own_clock, set_clock


def wait(cluster, what, condition):
    return wait_until(what, condition, 2 * DEADLINE_S * cluster.slow, 0.2)


def give_own_clocks(cluster, *units):
    for unit in units:
        restart_with_own_clock(cluster, unit)


def node(cluster, number):
    return cluster.api("GET", f"/v1/nodes/n{number}")


def copy_credentials(cluster, number):
    copy = pathlib.Path(cluster.directory, f"credentials-{number}")
    shutil.copytree(cluster.home(number) / "agent/tls", copy)
    return copy / "cert.pem", copy / "key.pem"


def renew(cluster, number, files):
    csr = call("openssl", "req", "-new", "-key", str(files[1]), "-subj", "/CN=any")
    path = f"/v1/agents/n{number}/certificate"
    return send_as(files, cluster.address(), "POST", path, {"csr": csr})


def assert_can_only_renew(cluster, number, files):
    for method, path in (
        ("PUT", f"/v1/agents/n{number}"),
        ("POST", f"/v1/agents/n{number}/lease"),
        ("POST", f"/v1/agents/n{number}/reports"),
        ("GET", f"/v1/agents/n{number}/assignments"),
        ("GET", "/v1/cluster"),
    ):
        assert send_as(files, cluster.address(), method, path).status == 401, path
    assert renew(cluster, number + 1, files).status == 403
    assert renew(cluster, number, files).status == 200


def renew_all(cluster, lifetime_s):
    before = read_all(cluster, "cert.pem")
    set_lifetime(cluster, lifetime_s)
    wait_renewed(cluster, before)


def wait_issued(cluster, number, days):
    """Waits until the node has a certificate that was issued this many days from now."""

    def issued_in_days():
        path = str(cluster.home(number) / "agent/tls/cert.pem")
        date = call("openssl", "x509", "-in", path, "-noout", "-startdate").strip().split("=")[1]
        return round((ssl.cert_time_to_seconds(date) - time.time()) / DAY_S)

    wait(cluster, f"n{number} has a certificate of day {days}", lambda: issued_in_days() == days)


@pytest.mark.timeout(150)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=3)
def test_an_expired_certificate_can_only_be_renewed_and_only_by_a_member(cluster):
    give_own_clocks(cluster, "server-1", "agent-n1")
    member, revoked, removed = (copy_credentials(cluster, number) for number in (1, 2, 3))
    for number in (3, 2, 1):
        cluster.programs[f"agent-n{number}"].stop()
    cluster.api("POST", "/v1/nodes/n2/revoke", status=(200, 204))
    wait(cluster, "n3 is removed", lambda: cluster.request("DELETE", "/v1/nodes/n3").status < 300)
    for unit in "server-1", "agent-n1":
        set_clock(cluster, unit, 400 * DAY_S)

    stranger = [f"{cluster.directory}/stranger.{kind}" for kind in ("pem", "key")]
    options = "req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256".split()
    subject = "/CN=n1.agent.brood/OU=brood CA version 1"
    call("openssl", *options, "-subj", subject, "-out", stranger[0], "-keyout", stranger[1])
    assert renew(cluster, 1, stranger).status == 401
    assert "refused" not in node(cluster, 1)["reason"]

    assert renew(cluster, 3, removed).status == 401
    assert renew(cluster, 2, revoked).status == 401
    assert "refused: node 'n2' was revoked" in node(cluster, 2)["reason"]
    assert "revoked" in cluster.problems()["node_refused"]
    assert_can_only_renew(cluster, 1, member)
    assert "has expired" in node(cluster, 1)["reason"]

    cluster.programs["agent-n1"].start()
    wait(cluster, "n1 returns", lambda: node(cluster, 1)["state"] == "ready")
    assert "refused" not in node(cluster, 1)["reason"]


@pytest.mark.timeout(150)
@pytest.mark.parametrize("rotations", [1, 3])
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_node_returns_after_missing_rotations(cluster, rotations):
    retired = copy_credentials(cluster, 1)
    cluster.programs["agent-n1"].stop()
    for _ in range(rotations):
        done = cluster.on(1, "cluster", "rotate-ca")
        assert done.returncode == 0, done.stderr
        newest = cluster.get("/v1/ca").text
        cluster.context.load_verify_locations(cadata=newest)
    assert_can_only_renew(cluster, 1, retired)
    cluster.start()
    trusted = cluster.home(1) / "agent/tls/ca.pem"
    wait(cluster, "it trusts only the newest CA", lambda: trusted.read_text() == newest)


@pytest.mark.timeout(240)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=LONG_LEASE_MS)
def test_wrong_clocks_on_a_node_and_its_only_server_stop_no_child(cluster):
    give_own_clocks(cluster, "server-1", "agent-n1")
    with undisturbed_children(cluster):
        for server_days, node_days in (40, -4000), (-400, 400), (0, 0):
            set_clock(cluster, "agent-n1", node_days * DAY_S)
            set_clock(cluster, "server-1", server_days * DAY_S)
            wait_issued(cluster, 1, server_days)
            assert cluster.get("/v1/children/on-n1/logs").status == 200


@pytest.mark.timeout(240)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1, lease_ms=LONG_LEASE_MS)
def test_one_servers_wrong_clock_affects_no_token_and_no_certificate(cluster):
    def is_accepted_everywhere():
        command = "cluster", "api", "GET", "/v1/nodes"
        return all(cluster.run(*command, server=each).returncode == 0 for each in (1, 2, 3))

    give_own_clocks(cluster, "server-1", "server-2", "server-3")
    lifetimes_s = itertools.count(DAY_S)
    token = {"name": "ci", "rules": [{"right": "read", "scope": "all"}], "ttl_ms": DAY_S * 1000}
    cluster.environment["BROOD_TOKEN"] = cluster.api("POST", "/v1/tokens", token, 201)["secret"]
    with undisturbed_children(cluster):
        for number in cluster.numbers():
            for days in (40, -40, 0):
                set_clock(cluster, f"server-{number}", days * DAY_S)
                wait(cluster, "the token is accepted", is_accepted_everywhere)
                renew_all(cluster, next(lifetimes_s))
                wait_issued(cluster, 1, 0)
        for number in cluster.numbers():
            set_clock(cluster, f"server-{number}", 2 * DAY_S)
        wait(cluster, "the token expires", lambda: "expired" in cluster.run("node", "ls").stderr)


@pytest.mark.timeout(240)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_a_cluster_that_was_off_for_a_year_returns(cluster):
    units = "agent-n1", "server-1", "server-2", "server-3"
    give_own_clocks(cluster, *units)
    for unit in units:
        cluster.programs[unit].stop()
        set_clock(cluster, unit, 365 * DAY_S)
    cluster.start()
    wait_issued(cluster, 1, 365)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_an_agent_that_first_starts_after_a_rotation_registers(cluster):
    cluster.join(2)
    done = cluster.run("cluster", "rotate-ca")
    assert done.returncode == 0, done.stderr
    cluster.start_agent(2)
    cluster.wait_ready()
