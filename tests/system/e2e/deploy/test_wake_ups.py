"""How the wake-ups of calls reach the leader."""

import pytest

from tests.lib.burst import ECHO, call_new_keys, connected_clients, opened_connections
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_on_demand import call, deploy, path

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=2, lease_ms=15_000)
CALLS = 200


def choose_server(cluster, role):
    leader = cluster.wait_leader()
    return leader if role == "leader" else leader % 3 + 1


@pytest.mark.timeout(120)
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_burst_of_calls_wakes_its_keys_without_a_connection_for_each(cluster, role):
    deploy(cluster, command=ECHO, handoff_timeout_ms=0, on_demand={"max_running": CALLS})
    with connected_clients(cluster.address(choose_server(cluster, role)), CALLS) as clients:
        before = opened_connections()
        call_new_keys(clients, "room", CALLS)
        assert opened_connections() - before < CALLS / 4


@pytest.mark.parametrize("role", ["leader", "follower"])
def test_a_call_gets_the_reason_why_its_key_is_not_woken(cluster, role):
    server = choose_server(cluster, role)
    deploy(cluster, on_demand={"key_pattern": "[a-z]+", "max_workers": 1})
    assert "key_pattern" in call(cluster, "7", 400, server=server)["detail"]
    call(cluster, "a", server=server)
    assert "max_workers" in call(cluster, "b", 429, server=server)["detail"]


def test_a_wake_up_that_a_silent_leader_has_received_is_sent_to_the_next(cluster):
    """A follower would otherwise wait 15 seconds for the response."""
    deploy(cluster)
    leader = cluster.wait_leader()
    follower = leader % 3 + 1
    call(cluster, "a", server=follower)
    cluster.server(leader).freeze()
    try:
        target = path("b") + "/call?stale&timeout_ms=14000"
        assert cluster.api("POST", target, b"1", server=follower, timeout=30) == ["b", "1", 1]
    finally:
        cluster.server(leader).thaw()
