"""Faults of machines: stopped or killed programs, wrong clocks, full disks."""

import os
import signal
import time

import pytest

from tests.lib.harness import remark, wait_until
from tests.lib.writer import Writer
from tests.system.partitions.machines import STALL_S

pytestmark = pytest.mark.timeout(90)

HOUR = 3600


def state_of(cluster):
    return {name: (child["pid"], child["epoch"]) for name, child in cluster.places().items()}


def on(places, node):
    return [name for name, child in places.items() if child["node"] == node]


def move_away(cluster, machine, sever, limit):
    """Returns how long the slowest of its names took to run elsewhere."""
    names = on(cluster.places(), machine)
    assert names, f"nothing runs on {machine}"
    sever()
    began = time.monotonic_ns()
    slowest = max(cluster.await_moved(names, began, limit).values())
    assert (
        slowest <= limit + STALL_S
    ), f"names of {machine} ran elsewhere after {slowest:.2f} s, the bound is {limit:.2f} s"
    return slowest


# ------------------------------------------------------------ halted, killed


def test_a_leader_that_is_halted_for_longer_than_a_lease_changes_nothing_when_it_wakes(cluster):
    cluster.witnesses(6)
    before = state_of(cluster)
    leader = cluster.wait_leader()
    cluster.front = leader % 3 + 1
    writer = Writer(cluster, "write", 30, [server for server in (1, 2, 3) if server != leader])
    cluster.kill(f"server-{leader}", signal.SIGSTOP)
    cluster.wait_leader(leader)
    time.sleep(cluster.lease_ms / 1000 * 1.2)
    cluster.kill(f"server-{leader}", signal.SIGCONT)
    cluster.wait_ready()
    writer.wait_for_writes()
    writer.finish()
    writer.check()
    assert state_of(cluster) == before, "pids and epochs"
    remark(f"{len(writer.acknowledged)} writes, the longest pause {writer.longest_pause():.2f} s")


def test_children_of_a_suspended_agent_fail_over_in_time(cluster):
    """The lease is not renewed, and the warden enforces its expiry."""
    cluster.witnesses(9, "stubborn", "fork")
    names = on(cluster.places(), "n1")
    slowest = move_away(
        cluster, "n1", lambda: cluster.kill("agent-n1", signal.SIGSTOP), cluster.bound()
    )
    cluster.kill("agent-n1", signal.SIGCONT)
    wait_until("n1 is back", lambda: cluster.node("n1")["state"] == "ready", every=0.05)
    assert not set(on(cluster.places(), "n1")) & set(names), "old ones were adopted"
    remark(f"{len(names)} names after {slowest:.2f} s of at most {cluster.bound():.2f} s")


def test_children_restart_in_place_after_their_warden_resumes(cluster):
    """The agent keeps renewing the lease, so nothing moves: children are stopped and restarted on
    the same node."""
    cluster.witnesses(6)
    before = cluster.places()
    cluster.kill("warden-n1", signal.SIGSTOP)
    time.sleep(2 * cluster.lease_ms / 1000)
    cluster.kill("warden-n1", signal.SIGCONT)
    wait_until(
        "all names write their log",
        lambda: cluster.witness_reader.count_living() == 6,
    )
    cluster.wait_all_running(6, query="prefix=w-")
    for name, child in cluster.places().items():
        assert child["node"] == before[name]["node"], f"the node of {name}"
        if child["node"] != "n1":
            assert child["pid"] == before[name]["pid"], f"the pid of {name} on another node"


def test_the_guardian_fences_a_partitioned_node_whose_warden_is_suspended(cluster):
    """Two faults at once: the lease is not renewed and the warden cannot fence, so its guardian
    does."""
    cluster.witnesses(9)
    cluster.kill("warden-n1", signal.SIGSTOP)
    move_away(cluster, "n1", lambda: cluster.wires.cut("n1"), cluster.bound())
    time.sleep(1)
    cluster.census.check()
    cluster.kill("warden-n1", signal.SIGCONT)
    cluster.wires.mend()
    wait_until("n1 is back", lambda: cluster.node("n1")["state"] == "ready", every=0.05)


@pytest.mark.timeout(90)
def test_kill_9_of_servers_agents_and_wardens_in_a_loop_loses_no_write_and_no_name(cluster):
    cluster.witnesses(6, "fork")
    writer = Writer(cluster, "write", 30)
    longest = 0.0
    for number in (1, 2, 3):
        cluster.witness_reader.mark()
        said = cluster.programs[f"agent-n{number}"].log_text
        starts = said().count("agent started node=")
        cluster.crash(f"agent-n{number}")
        # Until then the two would die together, and nothing here starts them again.
        wait_until("the next agent has begun", lambda: said().count("agent started node=") > starts)
        cluster.crash(f"warden-n{number}")
        cluster.crash(f"server-{number}")
        cluster.front = number % 3 + 1
        cluster.server(number).process.wait()
        cluster.boot(f"s{number}")
        cluster.wait_ready()
        cluster.wait_all_running(6, query="prefix=w-")
        longest = max(longest, cluster.witness_reader.longest_gap()[0])
    writer.finish()
    writer.check()
    assert longest <= cluster.bound(leader=True), f"a name had no process for {longest:.2f} s"
    remark(
        f"{len(writer.acknowledged)} writes, the longest pause {writer.longest_pause():.2f} s; "
        f"no name without a process for longer than {longest:.2f} s"
    )


@pytest.mark.timeout(90)
def test_children_fail_over_in_time_when_their_node_and_the_leader_lose_power(cluster):
    cluster.witnesses(9)
    leader = cluster.wait_leader()
    cluster.front = leader % 3 + 1
    took = move_away(
        cluster, "n2", lambda: cluster.power_off("n2", f"s{leader}"), cluster.bound(leader=True)
    )
    cluster.wires.mend()
    cluster.boot("n2")
    cluster.boot(f"s{leader}")
    cluster.wait_ready()
    cluster.put(cluster.witness_spec("late", "beat=50"))
    assert (
        cluster.child("late")["node"] == "n2"
    ), "the node with the fewest children, once it is back"
    remark(f"after {took:.2f} s of at most {cluster.bound(leader=True):.2f} s")


@pytest.mark.cluster(lease_ms=12000)
@pytest.mark.timeout(90)
def test_losing_a_follower_together_with_a_node_does_not_delay_failover(cluster):
    """An agent that polls the lost server must switch to another before the new assignments are
    made. The timeout of a poll grows with the lease, so a long lease tells it from a stall."""
    cluster.witnesses(9)
    cluster.front = 2
    if cluster.wait_leader() == 1:  # it is the first that the agents ask
        cluster.kill("server-1", signal.SIGSTOP)
        cluster.wait_leader(1)
        cluster.kill("server-1", signal.SIGCONT)
        cluster.wait_ready()
    slowest = move_away(cluster, "n1", lambda: cluster.wires.cut("n1", "s1"), cluster.bound())
    remark(f"after {slowest:.2f} s of at most {cluster.bound():.2f} s")


# ------------------------------------------------------------ clocks


@pytest.mark.cluster(offsets={"s1": HOUR, "s3": 3 * HOUR, "n1": 2 * HOUR, "n2": HOUR})
def test_failover_works_between_machines_with_different_boot_times(cluster):
    """Time namespaces: the clocks since boot, by which leases are counted, differ by hours."""
    cluster.witnesses(9)
    took = move_away(cluster, "n1", lambda: cluster.wires.cut("n1"), cluster.bound())
    cluster.wires.mend()
    wait_until("n1 is back", lambda: cluster.node("n1")["state"] == "ready", every=0.05)
    remark(f"after {took:.2f} s of at most {cluster.bound():.2f} s")


def step_files(directory):
    return {
        machine: [f"BROOD_CLOCK_STEP={os.path.join(directory, 'step-' + machine)}"]
        for machine in ("s1", "s2", "s3", "n1", "n2", "n3")
    }


@pytest.mark.cluster(preload=step_files)
def test_wall_clock_steps_restart_no_child_and_block_no_write(cluster):
    cluster.witnesses(6)
    before = state_of(cluster)
    writer = Writer(cluster, "write", 30)
    for step in (HOUR, -HOUR, 0):
        for machine in cluster.servers + cluster.agents[:1]:
            place = os.path.join(cluster.directory, "step-" + machine)
            with open(place + ".new", "w", encoding="ascii") as file:
                file.write(str(step))
            os.rename(place + ".new", place)
        writer.wait_for_writes()  # a timer that followed the step would stall them for an hour
        time.sleep(0.7 * cluster.lease_ms / 1000)
    writer.finish()
    writer.check()
    assert state_of(cluster) == before, "pids and epochs"


def rates(rate):
    return lambda directory: {server: [f"BROOD_CLOCK_RATE={rate}"] for server in ("s1", "s2", "s3")}


@pytest.mark.release
@pytest.mark.cluster(preload=rates(1.02))
def test_clock_drift_of_2_percent_causes_no_overlap(cluster):
    """1 % too fast there and 1 % too slow here: as far apart as is promised."""
    cluster.witnesses(9, "stubborn")
    for node in ("n1", "n2", "n3"):
        move_away(cluster, node, lambda: cluster.wires.cut(node), cluster.bound())
        cluster.wires.mend()
        wait_until(f"{node} is back", lambda: cluster.node(node)["state"] == "ready", every=0.05)
    cluster.census.check()


@pytest.mark.release
@pytest.mark.cluster(preload=rates(3))
def test_excessive_clock_drift_causes_an_overlap_that_the_tests_detect(cluster):
    """Far outside of what is promised: this shows that the census and the witness logs would see
    two at once."""
    cluster.witnesses(9, "stubborn")
    time.sleep(cluster.bound())  # until then the other nodes cannot report a whole lease
    move_away(cluster, "n1", lambda: cluster.wires.cut("n1"), cluster.bound())
    cluster.wires.mend()
    wait_until("the census sees two of one name", lambda: cluster.census.overlaps)
    assert cluster.witness_reader.overlaps, "the children did not see each other"
    cluster.expected_overlaps = True


# ------------------------------------------------------------ disks


def full_disk(cluster, server):
    """Fills the disk of a server to the last byte."""
    place = os.path.join(cluster.data, f"server-{server}", "filler")
    with open(place, "wb", buffering=0) as file:
        for size in (1 << 20, 4096, 1):
            try:
                while True:
                    file.write(b"\0" * size)
            except OSError:
                continue
    return place


def make_leader(cluster, server):
    """Halts the others for a moment until it leads."""

    def leads():
        leader = cluster.wait_leader()
        if leader == server:
            return True
        cluster.kill(f"server-{leader}", signal.SIGSTOP)
        try:
            cluster.wait_leader(leader)
        finally:
            cluster.kill(f"server-{leader}", signal.SIGCONT)
        return None

    wait_until(f"server {server} leads", leads)
    cluster.wait_ready()


@pytest.mark.timeout(90)
@pytest.mark.cluster(small_disk="s1")
def test_a_leader_with_a_full_disk_steps_down_and_loses_no_write(cluster):
    cluster.witnesses(9)
    make_leader(cluster, 1)
    before = state_of(cluster)
    writer = Writer(cluster, "write", 100)
    filler = full_disk(cluster, 1)
    cluster.wait_leader(1)
    time.sleep(1.5 * cluster.lease_ms / 1000)
    assert state_of(cluster) == before, "pids and epochs while the disk is full"
    took = move_away(cluster, "n2", lambda: cluster.wires.cut("n2"), cluster.bound())
    cluster.wires.mend()
    os.remove(filler)
    cluster.wait_ready()
    writer.finish()
    writer.check()
    now = state_of(cluster)
    for name, child in before.items():
        assert now[name] == child or now[name][1] > child[1], f"{name} was {child}, is {now[name]}"
    remark(
        f"{len(writer.acknowledged)} writes; names of a node moved after {took:.2f} s while "
        "its disk was full"
    )
