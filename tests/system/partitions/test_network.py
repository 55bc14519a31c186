"""Faults of the network."""

import os
import signal
import time

import pytest

from tests.lib.cluster import LEASE_MS
from tests.lib.handoffs import event_types, handoff_records, handoff_spec
from tests.lib.harness import assert_stays, process_alive, remark, wait_until
from tests.lib.writer import Writer
from tests.system.partitions.machines import STALL_S
from tests.system.partitions.test_series import blip_s

pytestmark = pytest.mark.timeout(90)


def pids(cluster):
    return {name: (child["pid"], child["epoch"]) for name, child in cluster.places().items()}


def on(places, node):
    return [name for name, child in places.items() if child["node"] == node]


def lose_and_await(cluster, machine, sever, heard_s=0.0):
    """Severs a node, waits for its names elsewhere and for its return. Returns (names, slowest).
    heard_s: how much longer the servers may hear it."""
    names = on(cluster.places(), machine)
    assert names, f"nothing runs on {machine}"
    sever()
    began = time.monotonic_ns()
    moved = cluster.await_moved(names, began, cluster.bound())
    slowest, bound = max(moved.values()), cluster.bound() + heard_s
    assert (
        slowest <= bound + STALL_S
    ), f"{machine}: names ran elsewhere after {slowest:.2f} s, the bound is {bound:.2f} s"
    cluster.wires.mend()
    wait_until(f"{machine} is back", lambda: cluster.node(machine)["state"] == "ready", every=0.05)
    assert not [
        name for name in names if cluster.child(name)["node"] == machine
    ], "old ones were adopted"
    return len(names), slowest


def test_children_of_a_partitioned_node_fail_over_in_time(cluster):
    cluster.witnesses(9)
    others = {
        name: pid for name, pid in pids(cluster).items() if name not in on(cluster.places(), "n1")
    }
    count, slowest = lose_and_await(cluster, "n1", lambda: cluster.wires.cut("n1"))
    remark(f"{count} names after {slowest:.2f} s of at most {cluster.bound():.2f} s")
    now = pids(cluster)
    for name, pid in others.items():
        assert now[name] == pid, f"{name} on another node"
    wait_until(
        "brood status warns of the fence",
        lambda: "n1: children were stopped" in cluster.run("status").stdout,
    )


def test_a_node_is_fenced_after_a_one_way_partition_in_either_direction(cluster):
    cluster.witnesses(9)
    count, slowest = lose_and_await(cluster, "n2", lambda: cluster.wires.sever([("n2", None)]))
    # On an established connection the next renewal still arrives and is granted; only its answer is
    # lost.
    more, other = lose_and_await(
        cluster, "n3", lambda: cluster.wires.sever([(None, "n3")]), 0.3 * cluster.lease_ms / 1000
    )
    remark(
        f"{count} names after {slowest:.2f} s, {more} that were still heard for a while "
        f"after {other:.2f} s"
    )


def test_a_leader_that_is_cut_off_acknowledges_nothing_and_costs_no_child_its_process(cluster):
    cluster.witnesses(6)
    before = pids(cluster)
    leader = cluster.wait_leader()
    others = [server for server in (1, 2, 3) if server != leader]
    cluster.front = others[0]
    writer = Writer(cluster, "write", 50, others)
    lonely = Writer(cluster, "lonely", 50, [leader])
    lonely.wait_for_writes(1)
    cluster.wires.cut(f"s{leader}")
    cut = time.monotonic()
    successor = cluster.wait_leader(leader)
    elected = time.monotonic()
    time.sleep(cluster.lease_ms / 1000 * 1.5)
    late = [name for name, when in lonely.acknowledged if when > elected]
    lonely.ending.set()
    assert not late, (
        f"the leader that was cut off has acknowledged {late[:3]} after server "
        f"{successor} was elected"
    )
    assert pids(cluster) == before, "pids and epochs while the old leader is away"
    cluster.wires.mend()
    cluster.wait_ready()
    writer.finish()
    lonely.finish()
    writer.check()
    lonely.check()
    assert pids(cluster) == before, "pids and epochs at the end"
    remark(
        f"another leads after {elected - cut:.2f} s; {len(writer.acknowledged)} writes, "
        f"the longest pause {writer.longest_pause():.2f} s"
    )


@pytest.mark.cluster(agents=0, server_flags=["--election-ms", "8000", "--heartbeat-ms", "250"])
def test_an_unreachable_leader_is_replaced_sooner_than_a_stalled_one(cluster):
    def named_by(number):
        return (cluster.server(number).get("/v1/cluster?stale").json["leader"] or {}).get("id")

    def until_replaced(fault):
        leader = cluster.wait_leader()
        wait_until(
            "all follow it", lambda: {named_by(number) for number in cluster.numbers()} == {leader}
        )
        began = time.monotonic()
        fault(f"s{leader}")
        wait_until("another leads", lambda: named_by(1 + leader % 3) not in (None, leader))
        return time.monotonic() - began

    lost = until_replaced(cluster.wires.cut)
    cluster.wires.mend()
    cluster.wait_ready()
    stalled = until_replaced(lambda machine: cluster.signal(machine, signal.SIGSTOP))
    remark(f"with a timeout of 8 s: lost {lost:.2f} s, stalled {stalled:.2f} s")
    assert lost < 7.5 < stalled, f"lost {lost:.2f} s, stalled {stalled:.2f} s"


def test_nodes_that_reach_only_the_followers_keep_their_children(cluster):
    """Renewals, assignments and reports go through any server."""
    cluster.witnesses(6)
    before = pids(cluster)
    leader = f"s{cluster.wait_leader()}"
    cluster.wires.sever(
        [pair for node in ("n1", "n2") for pair in ((node, leader), (leader, node))]
    )
    time.sleep(3 * cluster.lease_ms / 1000)
    assert pids(cluster) == before, "pids and epochs"
    assert [node["state"] for node in cluster.nodes()] == ["ready"] * 3
    for number in range(3):  # the fewest children first: one of them is placed on each
        cluster.put(cluster.witness_spec(f"late-{number}", "beat=50"))
    assert {cluster.child(f"late-{number}")["node"] for number in range(3)} == {
        "n1",
        "n2",
        "n3",
    }, "where new ones run"


@pytest.mark.release
def test_a_one_way_partition_replaces_the_leader_and_restarts_no_child(cluster):
    cluster.witnesses(6)
    before = pids(cluster)
    pauses = []
    for direction in ("out", "in"):
        leader = cluster.wait_leader()
        machine, others = f"s{leader}", [server for server in (1, 2, 3) if server != leader]
        cluster.front = others[0]
        writer = Writer(cluster, f"write-{direction}", 50, others)
        time.sleep(0.5)
        peers = [f"s{server}" for server in others]
        cluster.wires.sever(
            [(machine, peer) if direction == "out" else (peer, machine) for peer in peers]
        )
        cluster.wait_leader(leader)
        time.sleep(cluster.lease_ms / 1000)
        cluster.wires.mend()
        cluster.wait_ready()
        writer.finish()
        writer.check()
        pauses.append(writer.longest_pause())
    assert pids(cluster) == before, "pids and epochs"
    remark(f"longest pause of writes {pauses[0]:.2f} s when not heard, {pauses[1]:.2f} s when deaf")


@pytest.mark.cluster(lease_ms=LEASE_MS)  # the short lease's margins leave no room for a stall
def test_a_partition_within_the_guaranteed_length_restarts_no_child(cluster):
    cluster.witnesses(6)
    before = pids(cluster)
    for _ in range(2):
        cluster.wires.cut("n1", "n2", "n3")
        time.sleep(blip_s(cluster.lease_ms / 1000))
        cluster.wires.mend()
        time.sleep(cluster.lease_ms / 1000 / 2)
    assert pids(cluster) == before, "pids and epochs"
    remark(
        f"blips of {blip_s(cluster.lease_ms / 1000):.2f} s at a lease of "
        f"{cluster.lease_ms / 1000:.0f} s"
    )


@pytest.mark.release
def test_ten_percent_packet_loss_restarts_no_child(cluster):
    cluster.witnesses(6)
    before = pids(cluster)
    writer = Writer(cluster, "write", 30)
    cluster.wires.sever([(None, None)], chance=10)
    time.sleep(4 * cluster.lease_ms / 1000)
    cluster.wires.mend()
    cluster.wait_ready()
    writer.finish()
    writer.check()
    assert pids(cluster) == before, "pids and epochs"
    remark(f"{len(writer.acknowledged)} writes, the longest pause {writer.longest_pause():.2f} s")


@pytest.mark.cluster(lease_ms=10000)
def test_delayed_duplicated_and_reordered_packets_restart_no_child(cluster):
    cluster.witnesses(6)
    before = pids(cluster)
    writer = Writer(cluster, "write", 20)
    for seed, machine in enumerate(("s1", "s2", "n1", "n3")):
        cluster.wires.slow_down(machine, "delay=10", "jitter=20", "duplicate=10", f"seed={seed}")
    time.sleep(2 * cluster.lease_ms / 1000)
    cluster.wires.speed_up()
    cluster.wait_ready()
    writer.finish()
    writer.check()
    assert pids(cluster) == before, "pids and epochs"
    remark(f"{len(writer.acknowledged)} writes, the longest pause {writer.longest_pause():.2f} s")


@pytest.mark.release
def test_a_total_partition_fences_all_children_until_it_heals(cluster):
    """No node reaches a leader or a witness, so each fences its own; nothing is lost."""
    cluster.witnesses(6)
    cluster.wires.cut("s1", "s2", "s3", "n1", "n2", "n3")
    wait_until(
        "no child lives any more",
        lambda: not cluster.census.living(),
        cluster.lease_ms / 1000 + 0.5,
        0.01,
    )
    time.sleep(cluster.lease_ms / 1000)
    began = time.monotonic()
    cluster.wires.mend()
    cluster.wait_ready()
    cluster.wait_all_running(6, query="prefix=w-")
    remark(f"all ran {time.monotonic() - began:.1f} s after the wires were whole")


def groups_of(cluster, server):
    """group → its members, as this server has them."""
    return {
        group["name"]: [
            member["name"]
            for member in cluster.get(f"/v1/groups/{group['name']}?stale", server=server).json[
                "members"
            ]
        ]
        for group in cluster.get("/v1/groups?stale", server=server).json["items"]
    }


def test_group_members_run_once_and_keep_their_groups_across_partitions(cluster):
    """Every agent from the others, then one with a server from the rest: what Swarm merges
    afterwards, here never runs twice."""
    cluster.witnesses(10, groups=["workers"])
    before = pids(cluster)
    names = sorted(before)
    for name in names[:5]:
        cluster.api("PUT", f"/v1/groups/early/members/{name}", status=(201,))
    # While they reach the servers, agents do not need each other.
    cluster.wires.sever([(a, b) for a in ("n1", "n2", "n3") for b in ("n1", "n2", "n3") if a != b])
    time.sleep(2 * cluster.lease_ms / 1000)
    assert pids(cluster) == before, "pids and epochs while the agents do not reach each other"
    cluster.wires.mend()
    # A server and an agent on one side, two of each on the other: where the majority is, all run.
    cluster.front, behind = 2, on(cluster.places(), "n1")
    assert behind, "nothing runs on n1"
    began = time.monotonic_ns()
    cluster.wires.sever(
        [pair for a in ("s1", "n1") for b in ("s2", "s3", "n2", "n3") for pair in ((a, b), (b, a))]
    )
    leader = cluster.wait_leader(1)
    cluster.front = leader
    moved = cluster.await_moved(behind, began, cluster.bound(leader=True))
    cluster.wait_all_running(10, query="prefix=w-")
    assert not on(cluster.places(), "n1"), "names are said to run on the side of the minority"
    cluster.api("PUT", f"/v1/groups/early/members/{names[9]}", status=(201,))  # while it is cut
    cluster.wires.mend()
    cluster.wait_ready()
    cluster.wait_all_running(10, query="prefix=w-")
    for server in (1, 2, 3):
        wait_until(
            f"the groups are complete on server {server}",
            lambda s=server: groups_of(cluster, s)
            == {"early": sorted(names[:5] + names[9:]), "workers": names},
            every=0.05,
        )
    now = pids(cluster)
    for name in names:
        if name not in behind:
            assert now[name] == before[name], f"{name}, which was on the side of the majority"
    remark(f"{len(behind)} of 10 ran on the other side after {max(moved.values()):.2f} s")


def wait_elsewhere(cluster, child):
    """Waits until the child runs on another node, and returns it."""

    def there():
        found = cluster.child(child["spec"]["name"])
        return (
            found
            if found["node"] not in (None, child["node"]) and found["state"] == "running"
            else None
        )

    return wait_until(
        f"{child['spec']['name']} runs elsewhere",
        there,
        2 * cluster.bound() + 10 * cluster.slow,
        0.05,
    )


def living(cluster, name):
    """The nodes where starts of it have living processes."""
    return sorted(
        os.path.relpath(place, cluster.cgroup).split(os.sep)[0]
        for place in cluster.census.living().get(name, [])
    )


def test_with_overlap_a_child_that_is_cut_off_lives_on_and_hands_over_when_it_is_back(cluster):
    """A fenced child runs beside it, and must never run twice."""
    cluster.may_overlap.add("twice")
    cluster.api("PATCH", "/v1/nodes/n1", {"labels": {"wire": "cut"}})
    here = {"placement": {"prefer": ["wire == cut"]}}
    older = cluster.put(handoff_spec(cluster, "twice", partition="overlap", **here))
    fenced = cluster.put(handoff_spec(cluster, "once", **here))
    assert (older["node"], fenced["node"]) == ("n1", "n1"), "where they run"
    cluster.wires.cut("n1")
    newer, successor = wait_elsewhere(cluster, older), wait_elsewhere(cluster, fenced)
    time.sleep(cluster.lease_ms / 1000)  # long after the lease, nothing has ended it
    assert process_alive(older["pid"]) and process_alive(newer["pid"]), "not both of them live"
    assert living(cluster, "twice") == sorted(["n1", newer["node"]]), "where two of it live"
    assert living(cluster, "once") == [successor["node"]], "where the one that is fenced lives"
    assert (
        newer["fence"] > older["fence"]
    ), f"the newer one has fence {newer['fence']}, the older {older['fence']}"
    assert (
        "'n1'" in newer["reason"]
    ), f"the reason does not say where the older one is: {newer['reason']!r}"
    assert handoff_records(cluster, "twice", "asked") == [], "who was told while the wire is cut"
    cluster.wires.mend()
    wait_until("only the newer one lives", lambda: living(cluster, "twice") == [newer["node"]])
    wait_until(
        "it has the state of the older one", lambda: handoff_records(cluster, "twice", "resolved")
    )
    handed = handoff_records(cluster, "twice", "handed")
    assert [fence for fence, _ in handoff_records(cluster, "twice", "asked")] == [
        older["fence"]
    ], "who was told of another"
    assert [fence for fence, _ in handed] == [older["fence"]], "who has handed a state over"
    assert handoff_records(cluster, "twice", "resolved") == [
        (newer["fence"], handed[0][1])
    ], "who was given which state"
    wait_until("n1 is back", lambda: cluster.node("n1")["state"] == "ready", every=0.05)
    after = wait_until(
        "nothing waits",
        lambda: (lambda c: c if c["handoff"] is None else None)(cluster.child("twice")),
    )
    assert (after["pid"], after["node"], after["fence"]) == (
        newer["pid"],
        newer["node"],
        newer["fence"],
    ), "the newer one"
    assert "'n1'" not in after["reason"], f"it is said to live twice still: {after['reason']!r}"
    # The process has the state before its agent has reported the delivery.
    wait_until("that is reported", lambda: "conflict_delivered" in event_types(cluster, "twice"))
    types = [
        word
        for word in event_types(cluster, "twice")
        if word in ("overlap", "conflict", "conflict_resolved", "conflict_delivered")
    ]
    assert types == [
        "overlap",
        "conflict",
        "conflict_resolved",
        "conflict_delivered",
    ], "its timeline"
    assert {name for name, _, _ in cluster.census.overlaps} == {
        "twice"
    }, "names of which two were seen at once"
    assert cluster.child("once")["pid"] == successor["pid"], "the pid of the one that is fenced"
    assert [fence for _, fence, _, _, _ in cluster.starts("once")] == [
        fenced["fence"],
        successor["fence"],
    ]
    assert (
        handoff_records(cluster, "once", "handed") + handoff_records(cluster, "once", "resolved")
        == []
    ), "what it has handed over or was given"
    remark(
        f"two of it lived until the wire was whole; the newer one has {handed[0][1]} of the older"
    )


def test_a_node_that_misses_the_end_of_an_outage_runs_on_while_it_has_witnesses(cluster):
    cluster.witnesses(6, "stubborn")
    before, names = pids(cluster), on(cluster.places(), "n1")
    cluster.wires.separate(cluster.agents, cluster.servers)
    assert_stays(
        "all children run",
        lambda: all(process_alive(pid) for pid, _ in before.values()),
        1.5 * cluster.lease_ms / 1000,
    )
    cluster.wires.rules.clear()  # and replaced in one step
    cluster.wires.separate(["n1"], cluster.servers)
    assert_stays(
        "all children still run",
        lambda: all(process_alive(pid) for pid, _ in before.values()),
        cluster.lease_ms / 1000,
    )
    alarm = "n1: its children are not moved, because witnesses have kept them running"
    wait_until("an alarm names n1", lambda: alarm in cluster.run("status").stdout, every=0.2)
    began = time.monotonic_ns()
    cluster.wires.cut("n1")
    moved = cluster.await_moved(names, began, cluster.bound())
    now = pids(cluster)
    for name in before.keys() - names:
        assert now[name] == before[name], f"{name} on another node"
    remark(f"{len(names)} names after {max(moved.values()):.2f} s")


def test_a_firewall_that_drops_udp_is_reported_before_an_outage(cluster):
    def wait_at_risk(wanted):
        def at_risk():
            tolerance = cluster.api("GET", "/v1/cluster")["tolerance"]
            return tolerance["survives_outage"], {
                node["name"]: (node["cause"], node["witnesses"]) for node in tolerance["at_risk"]
            }

        def is_as_wanted():
            assert at_risk() == (not wanted, wanted)
            return True

        wait_until(
            f"the nodes at risk are {wanted}",
            is_as_wanted,
            4 * cluster.lease_ms / 1000 + 10 * cluster.slow,
            0.1,
        )

    cluster.witnesses(3)
    before = pids(cluster)
    wait_at_risk({})
    cluster.wires.sever([("n1", "n2")], only="udp")
    wait_at_risk({"n1": ("unreachable", ["n2"]), "n2": ("unreachable", ["n1"])})
    status = cluster.run("status").stdout
    assert "n1" in status and "UDP" in status, f"brood status does not report it: {status}"
    cluster.wires.mend()
    wait_at_risk({})
    assert pids(cluster) == before, "pids and epochs"


@pytest.mark.release
@pytest.mark.timeout(150)
@pytest.mark.cluster(servers=1)
def test_children_fail_over_if_only_the_reports_of_their_node_are_lost(cluster):
    spec = cluster.witness_spec("w", "beat=0", placement={"prefer": ["node == n3"]})
    assert cluster.put(spec)["node"] == "n3", "the first node"
    cluster.wires.drop_requests("n3", "POST /v1/agents/n3/reports")
    cluster.request("POST", "/v1/children/w/restart")
    wait_until("the condition", lambda: cluster.node("n3")["condition"] == "exits_blocked", 60, 0.5)
    wait_until("the failover", lambda: cluster.children()[0]["node"] in ("n1", "n2"), 60, 0.5)
    cluster.wait_state("w", "running")
