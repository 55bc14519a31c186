"""The long runs: node losses, blips, and rounds of random faults. Each prints a table."""

import random
import signal
import time

import pytest

from tests.lib.harness import wait_until
from tests.lib.writer import Writer

pytestmark = pytest.mark.release

NAMES = 6
LONGEST_FAULT = 1.8  # leases


def percentile(values, share):
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]


def say(text):
    print(text, flush=True)


# ------------------------------------------------------------ node losses


def restore(cluster, *machines):
    """Restores the machines and waits until the cluster is ready."""
    cluster.wires.mend()
    for machine in machines:
        if not cluster.members(machine):
            cluster.boot(machine)
    cluster.wait_ready()


def lose_node(cluster, node, server, how):
    """One loss. Returns name → seconds from the loss to running elsewhere."""
    names = [name for name, child in cluster.places().items() if child["node"] == node]
    machines = [node] + ([f"s{server}"] if server else [])
    if server:
        cluster.front = server % cluster.server_count + 1
    cluster.witness_reader.read()
    began = time.monotonic_ns()
    if how == "cut":
        cluster.wires.cut(*machines)
    else:
        cluster.power_off(*machines)
    found = cluster.await_moved(names, began, 2 * cluster.bound(leader=bool(server)))
    restore(cluster, *machines)
    cluster.wait_all_running(NAMES, query="prefix=w-")
    return found


@pytest.mark.timeout(1600)
@pytest.mark.parameters(count=50, lease=3.0, with_leader=False)
def test_node_losses_are_repaired_in_time(cluster, options):
    """Every second loss cuts the wire, the others switch the machine off. With the leader: its
    machine goes at the same moment."""
    cluster.witnesses(NAMES)
    # A release is paused if two nodes go down while it is unfinished.
    assert cluster.run("rollout", "watch", "w").returncode == 0
    bound = cluster.bound(leader=options.with_leader)
    slowest, late = {"cut": [], "off": []}, 0
    for number in range(options.count):
        places = cluster.places()
        node = max(
            cluster.agents, key=lambda node: sum(child["node"] == node for child in places.values())
        )
        how = ("cut", "off")[number % 2]
        server = cluster.wait_leader() if options.with_leader else None
        found = lose_node(cluster, node, server, how)
        slowest[how].append(max(found.values()))
        late += slowest[how][-1] > bound
        say(
            f"{number + 1:4d}  {how}  {node}{f' + s{server}' if server else '':5s}  {len(found)} "
            "names, the slowest after "
            f"{slowest[how][-1]:.3f} s{'  LATE' if slowest[how][-1] > bound else ''}"
        )
    say(
        f"\nlease {options.lease:g} s, {'with the leader, ' if options.with_leader else ''}loss → "
        "the slowest of its names runs elsewhere, "
        f"bound {bound:.2f} s"
    )
    say("| loss | count | p50 | p99 | longest | within the bound |\n|---|---|---|---|---|---|")
    for what, values in (
        ("cut", slowest["cut"]),
        ("off", slowest["off"]),
        ("all", slowest["cut"] + slowest["off"]),
    ):
        if values:
            say(
                f"| {what} | {len(values)} | {percentile(values, 0.5):.2f} s | "
                f"{percentile(values, 0.99):.2f} s | {max(values):.2f} s | "
                f"{sum(value <= bound for value in values)} of {len(values)} |"
            )
    assert late == 0, f"{late} of {options.count} losses took longer than {bound:.2f} s"


# ------------------------------------------------------------ blips

GRANT_S = 0.1  # allowed from sending a renewal to its grant


def blip_s(lease_s):
    """How long a cut of a node's wire is bridged for sure. The last grant that came through counts
    from a send up to T/20 (and the time of a grant) before the cut; children are asked to end
    3 M before the lease does; and once the wire is whole, the next attempt is sent within
    T/20, and is granted:
        T - 3 M - T/20 - T/20 - two grants"""
    kill_margin_s = min(max(0.75, lease_s / 20), lease_s / 10)
    return lease_s * (1 - 1 / 20 - 1 / 20) - 3 * kill_margin_s - 2 * GRANT_S


@pytest.mark.timeout(900)
@pytest.mark.parameters(count=50, lease=3.0)
def test_blips_restart_nothing(cluster, options):
    """In turn one node's wire, or all of them at once."""
    cluster.witnesses(NAMES, shutdown_ms=5000)
    before = {
        name: (child["pid"], child["epoch"], child["incarnation"])
        for name, child in cluster.places().items()
    }
    dice, length = random.Random(options.seed), blip_s(options.lease)
    cuts = [[node] for node in cluster.agents] + [cluster.agents]
    for number in range(options.count):
        time.sleep(dice.uniform(0, options.lease / 20))  # any place between two renewals
        cluster.wires.cut(*cuts[number % len(cuts)])
        time.sleep(length)
        cluster.wires.mend()
        time.sleep(options.lease / 2)
        now = {
            name: (child["pid"], child["epoch"], child["incarnation"])
            for name, child in cluster.places().items()
        }
        assert now == before, f"pids, epochs and incarnations after blip {number + 1}"
    cluster.witness_reader.read()
    starts = cluster.witness_reader.count_starts()
    assert starts == NAMES, "starts of all names"
    say(
        f"| lease | blip | blips | starts after the first | same pids |\n|---|---|---|---|---|\n"
        f"| {options.lease:g} s | {length:.2f} s | {options.count} | {starts - NAMES} | yes |"
    )


# ------------------------------------------------------------ random faults


class Fault:
    """One random fault: `apply` and `mend`; `with_server`: names may wait for an election too;
    `slack`: seconds beyond the bound, for packets that are sent again."""

    def __init__(self, name, apply, mend, with_server=False, slack=0.0):
        self.name = name
        self.apply = apply
        self.mend = mend
        self.with_server = with_server
        self.slack = slack


def halt(cluster, unit):
    pid = wait_until(f"{unit} lives", lambda: cluster.pid(unit))
    return (lambda: cluster.kill(unit, signal.SIGSTOP)), (
        lambda: cluster.pid(unit) == pid and cluster.kill(unit, signal.SIGCONT)
    )


def random_fault(cluster, dice):
    """Chooses a fault. At most one server fails."""
    node = dice.choice(cluster.agents)
    server = dice.choice(cluster.servers)
    leader = f"s{cluster.wait_leader()}"
    other = dice.choice([machine for machine in cluster.servers if machine != leader])
    wires, number = cluster.wires, server[1:]

    def off(*machines):
        return (lambda: cluster.power_off(*machines)), (lambda: restore(cluster, *machines))

    def crashes(*units):
        return lambda: [cluster.crash(unit) for unit in units], lambda: None

    def leader_off_with(set_level, level):
        """The leader's machine fails while another fault has this level instead of 0."""
        fail, mend = off(leader)
        return lambda: (set_level(level), fail()), lambda: (set_level(0), mend())

    def distant(machines, delay_ms):
        return lambda: [wires.slow_down(m, f"delay={delay_ms}") for m in machines], wires.speed_up

    # These faults may outlast a short lease, and nothing can move until they end.
    whole_fault = LONGEST_FAULT * cluster.lease_ms / 1000
    faults = [
        Fault(f"{node} 600 ms away", *distant([node], 300), False, whole_fault),
        Fault("servers 300 ms apart", *distant(cluster.servers, 75), True, whole_fault),
        Fault(
            f"small MTU at {node}",
            lambda: wires.limit_size(node, 400),
            wires.mend,
            False,
            whole_fault,
        ),
        Fault(
            "pause the network", lambda: wires.sever([(None, None)]), wires.mend, True, whole_fault
        ),
        Fault(f"cut {node}", lambda: wires.cut(node), wires.mend),
        Fault(f"cut leader {leader}", lambda: wires.cut(leader), wires.mend, True),
        Fault(f"cut leader {leader} and {node}", lambda: wires.cut(leader, node), wires.mend, True),
        Fault(f"mute {node}", lambda: wires.sever([(node, None)]), wires.mend),
        Fault(f"deafen {node}", lambda: wires.sever([(None, node)]), wires.mend),
        Fault(f"mute leader {leader}", lambda: wires.sever([(leader, None)]), wires.mend, True),
        Fault(f"deafen leader {leader}", lambda: wires.sever([(None, leader)]), wires.mend, True),
        Fault(
            "nodes reach only followers",
            lambda: wires.sever(
                [
                    pair
                    for agent in cluster.agents[:2]
                    for pair in ((agent, leader), (leader, agent))
                ]
            ),
            wires.mend,
        ),
        Fault(
            "two servers apart",
            lambda: wires.sever([(leader, other), (other, leader)]),
            wires.mend,
            True,
        ),
        Fault(
            "lose 20 % of packets",
            lambda: wires.sever([(None, None)], chance=20),
            wires.mend,
            True,
            2.0,
        ),
        Fault(
            f"slow {node} and {server}",
            lambda: [
                wires.slow_down(machine, "delay=20", "jitter=40", "duplicate=10")
                for machine in (node, server)
            ],
            wires.speed_up,
            True,
            2.0,
        ),
        Fault(f"halt leader {leader}", *halt(cluster, f"server-{leader[1:]}"), True),
        Fault(f"halt agent {node}", *halt(cluster, f"agent-{node}")),
        Fault(f"halt warden {node}", *halt(cluster, f"warden-{node}")),
        Fault(f"switch {node} off", *off(node)),
        Fault(f"switch {server} off", *off(server), True),
        Fault(f"switch {leader} and {node} off", *off(leader, node), True),
        Fault(f"kill agent {node}", *crashes(f"agent-{node}")),
        Fault(f"kill warden {node}", *crashes(f"warden-{node}")),
        Fault(
            f"kill server {number}",
            lambda: cluster.crash(f"server-{number}"),
            lambda: restore(cluster, server),
            True,
        ),
    ]
    if cluster.slow_disks:
        steps = leader_off_with(cluster.set_flush_ms, dice.choice((200, 500, 2000)))
        faults.append(Fault(f"slow flushes, {leader} off", *steps, True, whole_fault))
    if cluster.name_servers:
        steps = leader_off_with(cluster.name_servers.silence, dice.choice((1, 2)))
        faults.append(Fault(f"silent name servers, {leader} off", *steps, True))
    return dice.choice(faults)


def settle(cluster):
    """Recovery as both the servers and the children's own records show it: a fenced child may not
    have been reported yet."""
    cluster.wait_ready()
    cluster.wait_all_running(NAMES, query="prefix=w-")
    wait_until(
        "all names write their log",
        lambda: cluster.witness_reader.count_living() == NAMES,
        20 * cluster.slow,
    )


def suffer(cluster, dice):
    """Applies one fault and waits for recovery. Returns (fault, duration, names moved, longest time
    without a process, bound)."""
    fault = random_fault(cluster, dice)
    before = {name: (child["node"], child["epoch"]) for name, child in cluster.places().items()}
    cluster.witness_reader.mark()
    lasted = dice.uniform(0.1, LONGEST_FAULT) * cluster.lease_ms / 1000
    fault.apply()
    time.sleep(lasted)
    fault.mend()
    settle(cluster)
    gap, _ = cluster.witness_reader.longest_gap()
    moved = sum(
        (child["node"], child["epoch"]) != before[name] for name, child in cluster.places().items()
    )
    return fault, lasted, moved, gap, cluster.bound(leader=fault.with_server) + fault.slack


def random_round(cluster, number, dice, seconds):
    writer = Writer(cluster, f"round{number}", 10)
    end, rows = time.monotonic() + seconds, []
    while time.monotonic() < end:
        rows.append(suffer(cluster, dice))
        fault, lasted, moved, gap, bound = rows[-1]
        say(
            f"      {fault.name} for {lasted:.1f} s: {moved} moved, "
            f"longest without a process {gap:.2f} s of {bound:.2f} s"
            f"{'  LATE' if gap > bound else ''}"
        )
    writer.finish()
    writer.check()
    # What was acknowledged is on every server, and nothing else is kept.
    for server in range(1, cluster.server_count + 1):
        index = cluster.get("/v1/children?limit=1").index
        found = cluster.get(
            f"/v1/children?stale&min_index={index}&prefix=round{number}-&limit=1", server=server
        )
        assert found.status == 200, f"server {server} at revision {index}"
    written = cluster.run("ps", "--prefix", f"round{number}-", "-o", "name").stdout.split()
    for first in range(0, len(written), 1000):
        removal = cluster.run("rm", "--no-wait", *written[first : first + 1000])
        assert removal.returncode == 0, removal
    return rows, len(writer.acknowledged)


@pytest.mark.timeout(2000)
@pytest.mark.parameters(rounds=10, seconds=60, lease=3.0)
@pytest.mark.cluster(host_names=True, slow_disks=True)
def test_random_faults_break_no_guarantee(cluster, options):
    cluster.witnesses(NAMES)
    say(
        f"seed {options.seed}, lease {options.lease:g} s, "
        f"{options.rounds} rounds of {options.seconds:g} s"
    )
    table, late = [], 0
    for number in range(1, options.rounds + 1):
        dice = random.Random(f"{options.seed}/{number}")
        say(f"round {number}")
        rows, writes = random_round(cluster, number, dice, options.seconds)
        longest = max(rows, key=lambda row: row[3] - row[4])
        late += sum(row[3] > row[4] for row in rows)
        overlaps = len(cluster.census.overlaps) + len(cluster.witness_reader.overlaps)
        table.append(
            f"| {number} | {'; '.join(row[0].name for row in rows)} | "
            f"{sum(row[2] for row in rows)} | "
            f"{max(row[3] for row in rows):.2f} s | {longest[0].name}: "
            f"{longest[3]:.2f} of {longest[4]:.2f} s | {writes} | {overlaps} |"
        )
    say(
        "\n| round | faults | names moved | longest without a process | nearest to its bound | "
        "writes acknowledged, all there | overlaps |"
    )
    say("|---|---|---|---|---|---|---|\n" + "\n".join(table))
    if late:
        raise AssertionError(f"{late} times a name was without a process for longer than its bound")
