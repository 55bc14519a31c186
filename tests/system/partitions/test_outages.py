"""The long runs about outages of the servers (docs/guides/outages.md). Overlaps are detected
without brood's help, by the children's locks and by the census of cgroups (watch.py)."""

import contextlib
import json
import os
import pathlib
import random
import re
import resource
import shutil
import signal
import time

import pytest

from tests.lib import harness
from tests.lib.harness import assert_stays, call, remark, table, wait_until
from tests.lib.programs import Program
from tests.system.partitions.joined import JoinedMachines
from tests.system.partitions.machines import NET

pytestmark = pytest.mark.release

NODES, NAMES = 5, 10
PRIORITY = -12  # nice value of the simulated nodes


def lease_s(cluster):
    return cluster.lease_ms / 1000


def pids(cluster):
    """name → the pid of its last start, by the children's own records."""
    reader = cluster.witness_reader
    reader.read()
    return {f"w-{number}": reader.starts(f"w-{number}")[-1].pid for number in range(NAMES)}


def expect_same_pids(cluster, before, seconds):
    assert_stays(
        "names whose process has ended",
        lambda: [name for name, pid in before.items() if not harness.process_alive(pid)],
        seconds,
        equal_to=[],
        every=0.25,
    )


def restart_agent(cluster, node):
    dead = cluster.crash(f"agent-{node}")
    wait_until(
        f"{node} has another agent",
        lambda: cluster.pid(f"agent-{node}") not in (None, dead),
        10 * cluster.slow,
    )


UNFINISHED_FENCE = re.compile(
    r"(\S+): stopping because the lease(?!.*(\1 \d+/\d+: (killed|exited)|started the agent))", re.S
)


def repair(cluster):
    """Ends all faults, and waits until every name runs and all nodes are witnesses again."""
    cluster.wires.mend()
    for machine in cluster.servers[: cluster.server_count] + cluster.agents:
        cluster.signal(machine, signal.SIGCONT)
        if not cluster.members(machine):
            cluster.boot(machine)
    cluster.wait_ready()
    for node in cluster.agents:  # one that was lost repeatedly is avoided
        wait_until(
            f"{node} takes children",
            lambda: cluster.api("PATCH", f"/v1/nodes/{node}", {"eligible": True}),
            10 * cluster.slow,
        )

    def all_run():
        # The servers learn of a stop for lack of a lease only when the process has ended.
        logs = [cluster.programs[f"agent-{node}"].log_text() for node in cluster.agents]
        if any(UNFINISHED_FENCE.search(log) for log in logs):
            return False
        running = {child["name"]: child["pid"] for child in cluster.children("state=running")}
        return running == pids(cluster) and cluster.witness_reader.count_living() == NAMES

    wait_until("all names run", all_run, 4 * cluster.bound() + 10 * cluster.slow, 0.1)
    cluster.wait_settled()


def start_children(cluster, *options, **fields):
    cluster.witnesses(NAMES, *options, **fields)
    wait_until(
        "all have recorded their start",
        lambda: cluster.witness_reader.count_living() == NAMES,
        10 * cluster.slow,
    )


# ------------------------------------------------------------ one long outage


@pytest.mark.timeout(720)
@pytest.mark.parameters(seconds=600, lease=3.0)
@pytest.mark.cluster(kind=JoinedMachines, agents=NODES)
def test_children_ride_out_a_long_outage(cluster, options):
    seconds = options.seconds
    start_children(cluster, shutdown_ms=5000)
    before, reader = pids(cluster), cluster.witness_reader
    cluster.power_off(*cluster.servers)
    expect_same_pids(cluster, before, seconds / 3)

    killed_ns = time.monotonic_ns()
    os.kill(before["w-0"], signal.SIGKILL)
    back_s = cluster.await_moved(["w-0"], killed_ns, 1)["w-0"]
    assert back_s < cluster.slow, f"the child that was killed was back after {back_s:.2f} s"
    before["w-0"] = pids(cluster)["w-0"]
    expect_same_pids(cluster, before, seconds / 3)

    restart_agent(cluster, reader.starts("w-1")[-1].node)
    expect_same_pids(cluster, before, seconds / 3)

    repair(cluster)
    expect_same_pids(cluster, before, 2 * lease_s(cluster))
    assert {name: child["pid"] for name, child in cluster.places().items()} == before
    assert reader.mark() == NAMES + 1, "starts of all names"
    remark(f"a killed child was back after {back_s * 1000:.0f} ms; no other pid has changed")


# ------------------------------------------------------------ random faults


class Round:
    """Each fault is a method that leaves the cluster broken. It returns the nodes whose children
    may have been restarted; None: any."""

    def __init__(self, cluster, seed):
        self.cluster, self.wires, self.dice = cluster, cluster.wires, random.Random(seed)

    def pause(self, least, most):
        """Sleeps for so many leases."""
        time.sleep(self.dice.uniform(least, most) * lease_s(self.cluster))

    def split_nodes(self, count):
        nodes = self.dice.sample(self.cluster.agents, NODES)
        return nodes[:count], nodes[count:]

    def begin_outage(self):
        fault = self.dice.choice((self.cluster.power_off, self.wires.cut))
        fault(*self.cluster.servers)

    def a_node_reaches_the_witnesses_but_no_server(self):
        alone, _ = self.split_nodes(1)
        self.wires.separate(alone, self.cluster.servers)
        self.pause(0.5, 2)
        return alone

    def the_servers_return_to_all_nodes_but_one(self):
        alone, _ = self.split_nodes(1)
        self.wires.cut(*self.cluster.servers)
        self.pause(0.3, 1.5)
        self.wires.rules.clear()  # and replaced in one step
        self.wires.separate(alone, self.dice.choice(([None], self.cluster.servers)))
        self.pause(1, 2)
        return alone

    def all_nodes_miss_the_leader_and_one_does_not_return(self):
        """The leader's own grant to that node ends long before what the witnesses gave it. The
        others return before their grants end, or the leader would hold all moves anyway."""
        alone, _ = self.split_nodes(1)
        self.wires.separate(self.cluster.agents, self.cluster.servers)
        self.pause(0.7, 0.95)
        self.wires.rules.clear()  # and replaced in one step
        self.wires.separate(alone, self.cluster.servers)
        self.pause(1, 2)
        return alone

    def an_outage_begins_during_a_failover(self):
        alone, _ = self.split_nodes(1)
        self.wires.separate(alone, self.cluster.servers)
        self.pause(0.5, 1.3)
        self.begin_outage()
        self.pause(0.5, 1.5)

    def the_servers_are_with_one_node(self):
        """Four witnesses vouch for each other, and the report of the fifth is not enough."""
        near, far = self.split_nodes(1)
        self.wires.separate(far, self.cluster.servers + near)
        self.pause(1.2, 2.5)
        return []

    def the_servers_are_with_two_nodes(self):
        near, far = self.split_nodes(2)
        self.wires.separate(far, self.cluster.servers + self.dice.choice(([], near)))
        self.pause(1.2, 2.5)
        return far

    def a_witness_dies_in_an_outage(self):
        dead, _ = self.split_nodes(1)
        self.begin_outage()
        self.pause(0, 1)
        self.cluster.power_off(*dead)
        self.pause(1, 1.5)
        return dead

    def a_witness_reboots_in_an_outage(self):
        (node,), _ = self.split_nodes(1)
        self.cluster.power_off(*self.cluster.servers)
        self.pause(0, 1)
        self.cluster.power_off(node)
        self.wires.mend()
        self.cluster.boot(node)
        starts = self.cluster.witness_reader.mark()
        self.pause(1, 1.5)
        assert self.cluster.witness_reader.mark() == starts, "starts after the reboot"
        return [node]

    def two_witnesses_fail_in_an_outage(self):
        (dead, halted), _ = self.split_nodes(2)
        self.begin_outage()
        self.pause(0, 1)
        self.cluster.power_off(dead)
        self.cluster.signal(halted, signal.SIGSTOP)
        self.pause(0.3, 1.5)

    def an_agent_and_a_warden_die_in_an_outage(self):
        (first, second), _ = self.split_nodes(2)
        self.begin_outage()
        self.pause(0, 1)
        restart_agent(self.cluster, first)
        self.pause(0.3, 0.6)
        self.cluster.crash(f"warden-{second}")
        self.pause(1, 1.5)
        return [second]

    def the_witnesses_change_while_a_node_is_cut_off(self):
        """That node holds the former set, and the outage begins at any step of the change."""
        (alone, leaving), _ = self.split_nodes(2)
        self.wires.separate([alone], self.cluster.servers)
        self.cluster.kill(f"warden-{leaving}", signal.SIGTERM)
        self.pause(0, 1.3)
        self.begin_outage()
        self.pause(0.5, 1.5)
        wait_until(f"{leaving} has left", lambda: not self.cluster.members(leaving), 30)

    def a_witness_joins_as_an_outage_begins(self):
        (joining,), _ = self.split_nodes(1)
        self.cluster.kill(f"warden-{joining}", signal.SIGTERM)
        wait_until(f"{joining} has left", lambda: not self.cluster.members(joining), 30)
        self.cluster.wait_settled()
        self.cluster.boot(joining)
        time.sleep(self.dice.uniform(0, 0.6))
        self.wires.separate(self.split_nodes(self.dice.randint(3, 5))[0], self.cluster.servers)
        self.pause(1.2, 2)

    def the_servers_are_recovered_from_a_copy(self):
        """The copy knows neither the last moves nor the last witnesses, and the recovered server
        reaches only some of the nodes. It stays the only server, so this fault comes last."""
        cluster, home = self.cluster, self.cluster.server(1).directory
        copy = os.path.join(cluster.directory, "copy")
        (leaving,), others = self.split_nodes(1)
        index = cluster.get("/v1/children").index
        cluster.api("GET", f"/v1/children?stale&min_index={index}", server=1)
        cluster.server(1).freeze()
        shutil.copytree(home, copy)
        cluster.server(1).thaw()
        cluster.kill(f"warden-{leaving}", signal.SIGTERM)
        wait_until(f"{leaving} has left", lambda: not cluster.members(leaving), 30)
        for name in self.dice.sample(sorted(pids(cluster)), 3):
            cluster.request("POST", f"/v1/children/{name}/move")
        self.pause(0, 0.5)
        cluster.power_off(*cluster.servers)
        self.pause(0.5, 1.5)
        shutil.rmtree(home)
        os.rename(copy, home)
        call(cluster.brood, "server", "recover", "--data-dir", home, "--yes")
        cluster.server_count = 1
        self.wires.mend()
        self.wires.separate(others[: self.dice.randint(1, 4)], cluster.servers)
        cluster.boot("s1")
        self.pause(2, 3)
        cluster.api("PATCH", "/v1/cluster", {"confirm_nodes": True})


FAULTS = [
    Round.a_node_reaches_the_witnesses_but_no_server,
    Round.the_servers_return_to_all_nodes_but_one,
    Round.all_nodes_miss_the_leader_and_one_does_not_return,
    Round.an_outage_begins_during_a_failover,
    Round.the_servers_are_with_one_node,
    Round.the_servers_are_with_two_nodes,
    Round.a_witness_dies_in_an_outage,
    Round.a_witness_reboots_in_an_outage,
    Round.two_witnesses_fail_in_an_outage,
    Round.an_agent_and_a_warden_die_in_an_outage,
    Round.the_witnesses_change_while_a_node_is_cut_off,
    Round.a_witness_joins_as_an_outage_begins,
    Round.the_servers_are_recovered_from_a_copy,
]


def spread(cluster):
    """Gives every node a child, so that each fault has something to run twice."""
    for number, node in enumerate(cluster.agents):
        if cluster.child(f"w-{number}")["node"] != node:
            cluster.api("POST", f"/v1/children/w-{number}/move?wait=running", {"node": node})
    repair(cluster)


@pytest.mark.timeout(40 * len(FAULTS))
@pytest.mark.parameters(lease=3.0)
@pytest.mark.cluster(kind=JoinedMachines, agents=NODES)
@pytest.mark.parametrize("number", range(10))
def test_random_outages_cause_no_overlap(cluster, options, number):
    start_children(cluster, "stubborn")
    faults, reader = Round(cluster, options.seed + number), cluster.witness_reader
    rows = [["fault", "names restarted", "overlaps"]]
    for fault in faults.dice.sample(FAULTS[:-1], len(FAULTS) - 1) + FAULTS[-1:]:
        title = fault.__name__.replace("_", " ")
        print(title, flush=True)
        spread(cluster)
        before = pids(cluster)
        nodes = {name: reader.starts(name)[-1].node for name in before}
        affected = fault(faults)
        repair(cluster)
        restarted = [name for name, pid in pids(cluster).items() if pid != before[name]]
        if affected is not None:
            assert [
                name for name in restarted if nodes[name] not in affected
            ] == [], f"{title}: names that were restarted on nodes other than {affected}"
        overlaps = len(cluster.census.overlaps) + len(reader.overlaps)
        rows.append([title, str(len(restarted)), str(overlaps)])
    table(rows)


# ------------------------------------------------------------ a large cluster


@pytest.mark.timeout(210)
@pytest.mark.parameters(count=1000, lease=3.0)
@pytest.mark.cluster(agents=NODES)
def test_a_fleet_keeps_its_leases_without_servers(cluster, options):
    """The five real agents are the witnesses; lease_holders.c is all other nodes."""
    program, count = f"{cluster.build}/tests/system/partitions/lease_holders", options.count
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    start_children(cluster, shutdown_ms=5000)
    before = pids(cluster)
    holders = Program(
        cluster, "holders", [program, ",".join(cluster.addresses()), f"{NET}.254", str(count)]
    ).start()
    # One process does the work of many machines, so it needs more than one share of a processor.
    os.setpriority(os.PRIO_PROCESS, holders.process.pid, PRIORITY)
    with contextlib.suppress(FileNotFoundError):  # a kernel without autogroups
        pathlib.Path(f"/proc/{holders.process.pid}/autogroup").write_text(str(PRIORITY))

    def report():
        holders.expect_alive()
        lines = [line for line in holders.log_text().split("\n")[:-1] if line.startswith("{")]
        assert lines, "it has reported nothing yet"
        return json.loads(lines[-1])

    try:
        wait_until("all hold a lease", lambda: report()["holding"] == count, 90, 0.5)
        cluster.wait_settled()
        cluster.power_off(*cluster.servers)
        expect_same_pids(cluster, before, 5 * lease_s(cluster))
        assert report()["expired"] == 0, "leases that expired during the outage"
        cluster.wires.mend()
        for server in cluster.servers:
            cluster.boot(server)
        cluster.wait_settled()  # the new leader has heard from every node
        expect_same_pids(cluster, before, 2 * lease_s(cluster))
        found = report()
        assert (found["holding"], found["expired"]) == (count, 0), "leases held, and expired"
    finally:
        holders.end()
    remark(
        f"{found['vouched']} extensions by witnesses; "
        f"no lease had less than {found['least_left_ms']} ms left"
    )
