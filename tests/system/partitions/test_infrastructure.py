"""Slow networks, slow disks and failing name servers stop no child needlessly. Every cluster uses
TLS, whose handshake multiplies the cost of a distant link."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.cluster import LEASE_MS
from tests.lib.counters import Counters
from tests.lib.harness import assert_stays, process_alive, wait_until
from tests.system.partitions.joined import JoinedMachines

pytestmark = pytest.mark.timeout(120)

DEFAULT_LEASE = None


def machines(lease_ms=LEASE_MS, **settings):
    return pytest.mark.cluster(kind=JoinedMachines, lease_ms=lease_ms, census_every=0.5, **settings)


def start_replicas(cluster, count=3, **fields):
    cluster.apply([cluster.witness_spec("w", "beat=0", count=count, **fields)])
    return cluster.wait_all_running(count)


def expect_no_stop(cluster, children, seconds=None):
    """Watches the processes, by default until every lease that was granted before has expired."""
    assert_stays(
        "children that have stopped",
        lambda: [child["name"] for child in children if not process_alive(child["pid"])],
        seconds or cluster.lease_ms / 1000,
        equal_to=[],
        every=0.25,
    )


def expect_start_on(cluster, node):
    spec = cluster.witness_spec("new", "beat=0", placement={"require": [f"node == {node}"]})
    wait_until("the new child is stored", lambda: cluster.put(spec, wait=None), every=0.25)
    wait_until(f"it starts on {node}", lambda: cluster.starts("new"), every=0.25)


def set_round_trip(cluster, milliseconds):
    """Between any two machines. A round trip passes each of their two forwarders twice."""
    for machine in cluster.servers + cluster.agents:
        cluster.wires.slow_down(machine, f"delay={milliseconds // 4}")


@pytest.mark.timeout(300)
@machines(DEFAULT_LEASE, servers=1, agents=1)
def test_an_agent_behind_a_firewall_is_reported_until_its_port_is_open(cluster):
    cluster.wires.block_ports("n1", cluster.node("n1")["http"].partition(":")[2])
    wait_until("the warning", lambda: "agent_unreachable" in cluster.problems(), 150, every=1)
    assert cluster.node("n1")["state"] == "ready", cluster.node("n1")
    cluster.wires.mend()
    wait_until("its end", lambda: "agent_unreachable" not in cluster.problems(), 90, every=1)


# ------------------------------------------------------------ slow and lossy links


@pytest.mark.parameters(seconds=8)  # 10 s are tolerated, but a busy machine may stall for two more
@machines(DEFAULT_LEASE)
def test_a_pause_of_the_whole_network_stops_no_child(cluster, options):
    children = start_replicas(cluster)
    cluster.wires.sever([(None, None)])
    expect_no_stop(cluster, children, options.seconds)
    cluster.wires.mend()
    expect_no_stop(cluster, children, cluster.lease_ms / 1000 - options.seconds)


@machines(DEFAULT_LEASE, servers=1, agents=1)
def test_a_call_outlasts_a_pause_of_the_network(cluster):
    counters = Counters(cluster, 1, idle_ms=0)
    counters.release("v0")
    counters.call_each()  # opens the link
    cluster.wires.cut("n1")
    with counters.connect(1) as connection, ThreadPoolExecutor() as pool:
        call = pool.submit(counters.call, connection, counters.keys[0])
        assert_stays("the call has ended", call.done, 7, equal_to=False, every=0.25)
        cluster.wires.mend()  # TCP retransmits after 6.2 and 12.6 s
        assert call.result(), f"the call has failed: {counters.calls[-1]}"


@machines(12000, servers=1, agents=2)
def test_a_distant_node_reconnects_keeps_its_children_and_starts_new_ones(cluster):
    children = start_replicas(cluster, 2)
    cluster.wires.slow_down("n2", "delay=300")
    cluster.crash("agent-n2")  # its successor has no connection yet
    expect_no_stop(cluster, children)
    expect_start_on(cluster, "n2")


@machines(12000, servers=1, agents=2)
def test_status_and_metrics_warn_while_a_node_renews_slowly(cluster):
    def metrics():
        return cluster.get("/metrics").text

    cluster.wires.slow_down("n2", f"delay={cluster.lease_ms // 30}")
    wait_until(
        "a warning", lambda: "n2: lease renewals take" in cluster.run("status").stdout, every=1
    )
    assert 'brood_problems{code="slow_renewals"} 1' in metrics(), "the warning has no metric"
    seconds = float(metrics().split("\nbrood_slowest_renewal_seconds ")[1].split()[0])
    assert seconds > cluster.lease_ms / 20 / 1000, f"the slowest renewal takes {seconds} s"


@pytest.mark.parameters(seconds=20)
@machines(DEFAULT_LEASE)
def test_packet_loss_on_distant_links_stops_no_child(cluster, options):
    children = start_replicas(cluster)
    set_round_trip(cluster, 150)
    cluster.wires.sever([(None, None)], chance=2)
    expect_start_on(cluster, "n3")
    expect_no_stop(cluster, children, options.seconds)


@machines(servers=1)
def test_children_start_elsewhere_if_only_small_packets_reach_their_node(cluster):
    """The node's renewals and grants fit into such packets, but its assignments do not."""
    cluster.wires.limit_size("n3", 1400)
    spec = cluster.witness_spec("w", "beat=0", count=3, env={"SETTINGS": "x" * 3000})
    cluster.apply([spec])
    wait_until("n3 has a reason", lambda: cluster.node("n3")["reason"], every=0.25)
    nodes = [child["node"] for child in cluster.wait_all_running(3)]
    assert "n3" not in nodes, "the assignments have reached n3"


# ------------------------------------------------------------ the leader's machine fails


def expect_leader_loss_stops_no_other_child(cluster, children):
    """A node fails with the leader. The two others are too few to extend their leases as witnesses,
    so they depend on the election."""
    leader = cluster.wait_leader()
    cluster.front = leader % 3 + 1
    cluster.power_off(f"s{leader}", f"n{leader}")
    expect_no_stop(cluster, [child for child in children if child["node"] != f"n{leader}"])
    (lost,) = (child["name"] for child in children if child["node"] == f"n{leader}")
    wait_until(f"{lost} runs elsewhere", lambda: cluster.starts(lost)[1:], every=0.25)


@machines(DEFAULT_LEASE)
def test_distant_servers_replace_their_leader_in_time(cluster):
    children = start_replicas(cluster)
    set_round_trip(cluster, 300)
    expect_start_on(cluster, "n1")
    expect_leader_loss_stops_no_other_child(cluster, children)


@machines(DEFAULT_LEASE, slow_disks=True)
def test_servers_with_slow_disks_replace_their_leader_in_time(cluster):
    children = start_replicas(cluster)
    cluster.set_flush_ms(500)
    began = time.monotonic()
    expect_start_on(cluster, "n1")
    assert time.monotonic() - began >= 0.5, "the disks are not slow"
    expect_leader_loss_stops_no_other_child(cluster, children)
    cluster.set_flush_ms(0)


@machines(host_names=True)
def test_nodes_find_a_new_leader_without_name_servers(cluster):
    children = start_replicas(cluster)
    cluster.name_servers.silence(2)
    expect_no_stop(cluster, children, 3)  # longer than an address is considered fresh
    expect_leader_loss_stops_no_other_child(cluster, children)


@machines(DEFAULT_LEASE, balanced=True)
def test_nodes_find_a_new_leader_through_a_load_balancer(cluster):
    expect_leader_loss_stops_no_other_child(cluster, start_replicas(cluster))


@machines(host_names=True, agents=1)
def test_status_needs_no_name_servers(cluster):
    cluster.name_servers.silence(2)
    status = cluster.run("status")
    assert "ready node" in status.stdout, f"status: {status.stdout}"


# ------------------------------------------------------------ outages and partitions


@machines(servers=1, agents=2)
def test_a_drained_reboot_of_the_only_servers_machine_stops_no_child(cluster):
    start_replicas(cluster, 2)
    drain = cluster.run("drain", "n1")
    assert drain.returncode == 0, f"drain: {drain.stderr}"
    children = cluster.wait_all_running(2, query="node=n2")
    for machine in ("n1", "s1"):  # in the order of the systemd units
        cluster.program(machine).stop()
    expect_no_stop(cluster, children)
    for machine in ("s1", "n1"):
        cluster.boot(machine)
    expect_start_on(cluster, "n2")
    expect_no_stop(cluster, children, 1)


@machines(servers=1)
def test_an_outage_that_ends_node_by_node_stops_no_child(cluster):
    children = start_replicas(cluster)
    for returned in range(4):
        cluster.wires.rules.clear()  # and replaced in one step
        cluster.wires.separate(cluster.agents[returned:], cluster.servers)
        expect_no_stop(cluster, children)


@machines(servers=1)
def test_witnesses_stop_vouching_for_a_node_that_is_revoked_after_an_outage(cluster):
    children = {child["node"]: child for child in start_replicas(cluster)}
    cluster.wires.separate(cluster.agents, cluster.servers)
    expect_no_stop(cluster, children.values(), cluster.lease_ms / 1000 / 2)
    cluster.wires.rules.clear()  # and replaced in one step
    cluster.wires.separate(["n1"], cluster.servers)
    revoke = cluster.run("nodes", "revoke", "n1")
    assert revoke.returncode == 0, f"revoke: {revoke.stderr}"
    name = children.pop("n1")["name"]
    wait_until(f"{name} runs elsewhere", lambda: cluster.starts(name)[1:], every=0.25)
    expect_no_stop(cluster, children.values(), 1)


@machines(servers=1)
def test_a_partition_does_not_stop_a_child_that_is_bound_to_its_data(cluster):
    (child,) = start_replicas(cluster, 1, files="local")
    node = child["node"]
    expect_start_on(cluster, node)  # so the node has received all earlier assignments
    cluster.wires.cut(node)
    wait_until(f"{node} is lost", lambda: cluster.node(node)["state"] == "lost", every=0.25)
    cluster.wires.mend()
    cluster.wait_ready()
    expect_no_stop(cluster, [child], 1)


@machines(servers=1, agents=5)
def test_nodes_that_return_run_their_children_while_another_is_still_missing(cluster):
    missing, *returning = children = start_replicas(cluster)
    cluster.wires.cut(*(child["node"] for child in children))
    wait_until("all are fenced", lambda: not any(process_alive(c["pid"]) for c in children))
    time.sleep(cluster.lease_ms / 1000 / 2)  # until the leases have expired at the leader too
    cluster.wires.rules.clear()  # and replaced in one step
    cluster.wires.cut(missing["node"])
    wait_until(
        "their children run again",
        lambda: all(cluster.starts(child["name"])[1:] for child in returning),
        30,  # moves are held for a minute
        0.25,
    )
