"""Agent and warden, killed one by one and together."""

import os
import pathlib
import resource
import signal
import socket
import subprocess
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import assert_stays, process_alive, remark, wait_until
from tests.lib.programs import Program


def witnesses(cluster, count, *options, **fields):
    """A witness runs once it is executed, and has set up its signals once it has said that it
    started."""
    cluster.apply([cluster.witness_spec("w", *options, count=count, **fields)])
    children = cluster.wait_all_running(count)
    wait_until(
        "all have said that they started",
        lambda: all(cluster.starts(child["spec"]["name"]) for child in children),
    )
    return children


def by_name(children, field):
    return {child["spec"]["name"]: child[field] for child in children}


@pytest.mark.cluster(lease_ms=6000)
def test_killing_an_agent_restarts_no_child(cluster):
    before = by_name(witnesses(cluster, 12, "beat=100"), "pid")
    nodes = by_name(cluster.children(), "node")
    for round_number in range(3):
        for node in ("n1", "n2", "n3"):
            dead = cluster.kill(f"agent-{node}")
            if round_number == 0 and node == "n1":
                # What dies while the agent is away is started again under its name once it is back.
                victim = next(name for name, place in nodes.items() if place == "n1")
                os.kill(before[victim], signal.SIGKILL)
                was = before.pop(victim)
                wait_until(
                    "the one that died meanwhile runs again",
                    lambda: (lambda child: child["state"] == "running" and child["pid"] != was)(
                        cluster.child(victim)
                    ),
                )
            wait_until(
                f"the agent of {node} is back",
                lambda n=node, d=dead: cluster.pid(f"agent-{n}") not in (None, d),
            )
    assert_stays(
        "children that have ended",
        lambda: [name for name, pid in before.items() if not process_alive(pid)],
        cluster.lease_ms / 1000 + 1,
        equal_to=[],
    )
    after = by_name(cluster.wait_all_running(12), "pid")
    for name, pid in before.items():
        assert after[name] == pid, f"the pid of {name}"
        assert len(cluster.starts(name)) == 1, f"starts of {name}"
    assert all(
        node["state"] == "ready" for node in cluster.nodes()
    ), f"a node is not ready: {cluster.nodes()}"


@pytest.mark.cluster(servers=1, agents=1, lease_ms=30000)
def test_queued_starts_can_be_cancelled_and_survive_an_agent_crash(cluster):
    warden = cluster.kill("warden-n1", signal.SIGSTOP)
    try:
        cluster.apply([cluster.witness_spec("w", "beat=0", count=150)])
        wait_until("all are assigned", lambda: len(cluster.children("state=starting")) == 150)
        log = pathlib.Path(cluster.data, "agent-n1.log")
        wait_until("the burst has begun", lambda: "start name=w-" in log.read_text())
        cluster.put(cluster.witness_spec("z", "beat=0"), wait=None)
        cluster.wait_state("z", "starting")
        cluster.api("POST", "/v1/children/z/stop", status=(200, 202))
        cluster.wait_state("z", "stopped")
    finally:
        os.kill(warden, signal.SIGCONT)
    wait_until("some have started", lambda: len(os.listdir(cluster.witness_dir)) >= 40, every=0.002)
    cluster.kill("agent-n1")
    for name, pid in by_name(cluster.wait_all_running(150), "pid").items():
        starts = wait_until(
            f"{name} has recorded its start", lambda name=name: cluster.starts(name)
        )
        assert [start[2] for start in starts] == [pid], f"the processes of {name}"
    assert cluster.starts("z") == [], "starts of the one that was stopped in the queue"


@pytest.mark.cluster(servers=1, lease_ms=300000)
def test_killing_a_warden_ends_its_children_at_once_and_they_run_again(cluster):
    """The lease outlasts the test, so its expiry cannot be what ends them."""
    children = witnesses(cluster, 12, "beat=100", "fork")
    mine = [child for child in children if child["node"] == "n2"]
    others = {child["spec"]["name"]: child["pid"] for child in children if child["node"] != "n2"}
    assert mine, "nothing runs on n2"
    cluster.kill("warden-n2")
    began = time.monotonic()
    wait_until(
        "its children are gone",
        lambda: not any(process_alive(child["pid"]) for child in mine),
        every=0.001,
    )
    gone = time.monotonic() - began

    def again():
        now = {child["spec"]["name"]: child for child in cluster.children("state=running")}
        return len(now) == 12 and all(
            now[child["spec"]["name"]]["fence"] > child["fence"] for child in mine
        )

    wait_until("they run again under their names", again, every=0.05)
    remark(f"gone after {gone * 1000:.0f} ms, all running after {time.monotonic() - began:.1f} s")
    for name, pid in others.items():
        assert cluster.child(name)["pid"] == pid, f"the pid of {name} on another node"


@pytest.mark.cluster(servers=1, restart=False, lease_ms=SHORT_LEASE_MS)
def test_children_of_a_dead_node_fail_over_to_other_nodes(cluster):
    """Warden and agent of a node are killed together and not started again."""
    children = witnesses(cluster, 30, "beat=100", "fork")
    mine = {child["spec"]["name"]: child for child in children if child["node"] == "n3"}
    assert len(mine) >= 5, f"only {len(mine)} children on n3"
    began = time.monotonic()
    cluster.kill_node("n3")

    def moved():
        now = {child["spec"]["name"]: child for child in cluster.children("state=running")}
        return len(now) == 30 and all(
            now[name]["node"] != "n3" and now[name]["epoch"] > mine[name]["epoch"] for name in mine
        )

    wait_until(
        "all of its names run on other nodes with a higher epoch",
        moved,
        every=0.1,
    )
    remark(f"{len(mine)} names after {time.monotonic() - began:.1f} s")
    assert cluster.node("n3")["state"] == "lost"


@pytest.mark.cluster(servers=3, agents=2, lease_ms=SHORT_LEASE_MS, restart=False)
def test_a_silent_node_fences_its_children_before_they_run_elsewhere(cluster):
    """Its agent is stopped (SIGSTOP), so that no renewal is sent; the warden keeps the lease."""
    children = witnesses(cluster, 10, "beat=20", "stubborn", "fork", shutdown_ms=300)
    mine = {child["spec"]["name"]: child for child in children if child["node"] == "n1"}
    assert mine, "nothing runs on n1"
    agent = cluster.kill("agent-n1", signal.SIGSTOP)
    try:

        def moved():
            now = {child["spec"]["name"]: child for child in cluster.children("state=running")}
            return len(now) == 10 and all(child["node"] == "n2" for child in now.values())

        wait_until("its names run on n2", moved, every=0.05)
        for name, child in mine.items():
            assert not process_alive(child["pid"]), f"{name} still lives on n1"
    finally:
        os.kill(agent, signal.SIGCONT)
    wait_until("the node is back", lambda: cluster.node("n1")["state"] == "ready", every=0.1)
    assert_stays(
        "no old process is adopted",
        lambda: all(child["node"] == "n2" for child in cluster.children()),
        1,
    )


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_a_resumed_old_agent_does_not_kill_the_children_of_a_new_warden(cluster):
    first = cluster.put(cluster.witness_spec("web", "beat=50"))
    command = command_beside(cluster, "warden-n1")
    halted = cluster.kill("agent-n1", signal.SIGSTOP)
    cluster.kill("warden-n1")
    with open(os.path.join(cluster.directory, "second.log"), "wb") as log:
        second = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        child = wait_until(
            "it runs again",
            lambda: (now := cluster.child("web"))["state"] == "running"
            and now["pid"] != first["pid"]
            and now,
        )
        os.kill(halted, signal.SIGCONT)
        wait_until("the halted one has ended", lambda: not process_alive(halted))
        assert process_alive(child["pid"]), "it has ended what was not its own"
        assert cluster.child("web")["pid"] == child["pid"]
    finally:
        second.terminate()
        second.wait()


def command_beside(cluster, unit):
    """The command line of a unit, with another port."""
    command = pathlib.Path(f"/proc/{cluster.pid(unit)}/cmdline").read_text().split("\0")[:-1]
    command[command.index("--http") + 1] = "127.0.0.1:0"
    return command


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_a_resumed_old_agent_does_not_overwrite_the_records_of_its_successor(cluster):
    cluster.put(cluster.witness_spec("web", "beat=0"))
    log = pathlib.Path(cluster.data, "agent-n1.log")
    records = pathlib.Path(cluster.data, "agent-n1", "children.records")
    command = command_beside(cluster, "warden-n1")
    halted = cluster.kill("agent-n1", signal.SIGSTOP)
    os.kill(cluster.child("web")["pid"], signal.SIGKILL)  # news that it will want to record
    wait_until("the warden has seen the end", lambda: "killed by signal 9" in log.read_text())
    cluster.kill("warden-n1")
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    ) as second:
        try:
            wait_until(
                "it runs under the second warden",
                lambda: cluster.pid("agent-n1") not in (None, halted)
                and any(process_alive(start[2]) for start in cluster.starts("web")),
            )
            successor = cluster.kill("agent-n1", signal.SIGSTOP)
            wait_until(
                "the successor stands",
                lambda: all(
                    stat.read_text().split()[2] == "T"
                    for stat in pathlib.Path(f"/proc/{successor}/task").glob("*/stat")
                ),
            )
            before = records.read_bytes()
            os.kill(halted, signal.SIGCONT)
            wait_until("the halted agent ends", lambda: not process_alive(halted))
            assert records.read_bytes() == before, "the successor's records have been changed"
        finally:
            cluster.kill("agent-n1", signal.SIGCONT)
            second.terminate()


@pytest.mark.cluster(servers=1, agents=1)
def test_an_agent_whose_warden_died_before_it_began_leaves_the_pid_file_alone(cluster):
    successor = cluster.pid("agent-n1")
    warden, link = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    warden.close()
    with link:
        late = subprocess.run(
            ["sh", "-c", 'exec "$@" 3<&0', "-", *command_beside(cluster, "agent-n1")],
            stdin=link,
            capture_output=True,
            text=True,
            check=False,
        )
    assert cluster.pid("agent-n1") == successor, "the pid in the file"
    assert "the warden has exited" in late.stderr, f"it says: {late.stderr}"


@pytest.mark.cluster(servers=1, lease_ms=SHORT_LEASE_MS, restart=False)
def test_a_held_child_keeps_running_when_its_node_is_silent(cluster):
    cluster.put(cluster.witness_spec("held", "beat=50", partition="hold"))
    cluster.put(cluster.witness_spec("fenced", "beat=50"))
    held = cluster.child("held")
    agent = cluster.kill(f"agent-{held['node']}", signal.SIGSTOP)
    try:
        cluster.wait_state("held", "unknown")
        assert_stays(
            "the held child runs", lambda: process_alive(held["pid"]), 1.5 * cluster.lease_ms / 1000
        )
        child = cluster.child("held")
        assert (child["node"], child["epoch"], child["state"]) == (
            held["node"],
            held["epoch"],
            "unknown",
        )
    finally:
        os.kill(agent, signal.SIGCONT)
    child = cluster.wait_state("held", "running")
    assert (child["pid"], child["epoch"]) == (
        held["pid"],
        held["epoch"],
    ), "the held child afterwards"


@pytest.mark.cluster(servers=1, agents=2, lease_ms=10000)
def test_child_output_is_kept_across_agent_restarts(cluster):
    """A killed agent loses what it has read and not yet written. The child therefore pauses until
    its output is stored, and continues as soon as the agent is dead."""
    script = """
        i=0
        while :; do
            i=$((i + 1)); echo line $i; sleep 0.02
            while [ -e pause ]; do touch paused-at-$i; sleep 0.02; done
        done"""
    directory = pathlib.Path(cluster.directory)
    cluster.put({"name": "counter", "command": ["/bin/sh", "-c", script], "cwd": str(directory)})
    node, pause = cluster.wait_state("counter", "running")["node"], directory / "pause"

    def logged():
        text = cluster.get("/v1/children/counter/logs?tail=100000").text
        return [int(line.split()[1]) for line in text.splitlines() if line.startswith("line ")]

    def wait_for_more_output():
        wanted = len(wait_until("the log can be read", logged)) + 15
        wait_until("more lines are stored", lambda: len(logged()) >= wanted, every=0.1)

    for _ in range(3):
        wait_for_more_output()
        pause.touch()
        wait_until("all is stored", lambda: (directory / f"paused-at-{logged()[-1]}").exists())
        dead = cluster.kill(f"agent-{node}")
        pause.unlink()
        wait_until(
            "the agent is back", lambda d=dead: cluster.pid(f"agent-{node}") not in (None, d)
        )
        wait_until("the node is ready", lambda: cluster.node(node)["state"] == "ready")
    wait_for_more_output()
    numbers = logged()
    assert len(numbers) > 50 and numbers == list(range(1, len(numbers) + 1))
    remark(f"{len(numbers)} lines")


@pytest.mark.cluster(servers=1, agents=2, restart=False)
def test_node_shutdown_stops_all_processes_and_moves_the_children(cluster):
    """SIGTERM to the node's `brood agent` is a clean leave: nobody waits for its lease."""
    children = witnesses(cluster, 8, "beat=50", "fork")
    mine = [child for child in children if child["node"] == "n1"]
    assert mine, "nothing runs on n1"
    began = time.monotonic()
    warden = cluster.kill("warden-n1", signal.SIGTERM)
    wait_until("the warden has ended", lambda: not process_alive(warden))
    wait_until(
        "all run on n2", lambda: len(cluster.children("state=running&node=n2")) == 8, every=0.05
    )
    remark(f"after {time.monotonic() - began:.1f} s")
    assert not any(
        process_alive(child["pid"]) for child in mine
    ), "processes of the node that left live on"
    assert cluster.node("n1")["state"] == "left"


@pytest.mark.cluster(servers=1, agents=2, restart=False)
def test_a_node_that_leaves_while_its_agent_is_restarted_tells_the_servers(cluster):
    """n1 gets SIGTERM between two agents; the agent of n2 dies with the order unread."""
    children = witnesses(cluster, 4, "beat=50")
    after = cluster.events()[-1]["index"]
    agent = cluster.kill("agent-n1", signal.SIGKILL)
    wait_until("the agent is gone", lambda: not os.path.exists(f"/proc/{agent}"), every=0.001)
    wardens = [cluster.kill("warden-n1", signal.SIGTERM)]
    agent = cluster.kill("agent-n2", signal.SIGSTOP)
    wardens.append(cluster.kill("warden-n2", signal.SIGTERM))
    os.kill(agent, signal.SIGKILL)
    wait_until("the wardens have ended", lambda: not any(map(process_alive, wardens)))
    assert not any(process_alive(child["pid"]) for child in children), "a child lives on"
    told = {
        event["name"]
        for event in cluster.events(after)
        if event["topic"] == "node" and event.get("reason") == "its agent was stopped"
    }
    assert told == {"n1", "n2"}, "the nodes that reported their leave"


@pytest.mark.cluster(servers=1, agents=1, lease_ms=10000, restart=False)
def test_a_warden_that_dies_while_the_leave_is_reported_leaves_no_lease_behind(cluster):
    """The leader moves the children as soon as it has the report, so the next agent must start
    none."""
    witnesses(cluster, 1, "beat=50")
    agent = cluster.pid("agent-n1")
    server = cluster.kill("server-1", signal.SIGSTOP)
    warden = cluster.kill("warden-n1", signal.SIGTERM)
    log = pathlib.Path(cluster.data, "agent-n1.log")
    wait_until(
        "the lease is given up", lambda: "releasing the lease" in log.read_text(), every=0.005
    )
    os.kill(warden, signal.SIGKILL)
    wait_until("the agent has ended", lambda: not process_alive(agent))
    os.kill(server, signal.SIGCONT)
    assert list(pathlib.Path(cluster.data).glob("*/lease")) == [], "stored leases"


@pytest.mark.cluster(servers=1, agents=2)
def test_sigterm_to_the_agent_alone_does_not_shut_down_the_node(cluster):
    """Of two ids in two files an operator takes the wrong one: his node must not be emptied. Both
    at once, as a service manager signals a whole control group, are a leave that is told."""
    children = witnesses(cluster, 6, "beat=50")
    before = {child["spec"]["name"]: (child["node"], child["pid"]) for child in children}
    assert any(node == "n1" for node, _ in before.values()), "nothing runs on n1"

    def registrations():
        with open(os.path.join(cluster.data, "agent-n1.log"), encoding="utf-8") as log:
            return log.read().count(" registered node=n1")

    for signal_number in (signal.SIGTERM, signal.SIGINT):
        known = registrations()
        cluster.kill("agent-n1", signal_number)
        wait_until("another agent has registered", lambda k=known: registrations() > k, every=0.05)
    found = {child["spec"]["name"]: (child["node"], child["pid"]) for child in cluster.children()}
    assert found == before, "children, after the network half has ended twice"
    after = cluster.events()[-1]["index"]
    agent, warden = cluster.pid("agent-n1"), cluster.pid("warden-n1")
    os.kill(agent, signal.SIGTERM)
    os.kill(warden, signal.SIGTERM)
    wait_until(
        "the leave is told",
        lambda: any(
            event["topic"] == "node"
            and event["name"] == "n1"
            and event.get("reason") == "its agent was stopped"
            for event in cluster.events(after)
        ),
    )


@pytest.mark.cluster(servers=1, agents=1)
def test_an_exit_is_not_reported_until_it_is_recorded_on_disk(cluster):
    """The agent's disk takes nothing more, not even in place (as one that is merely full would),
    and a child ends. A successor that read the old record would start it here, whoever else was
    told to run it by then: so nobody is told before that.
    """
    cluster.put(cluster.witness_spec("w", "beat=100"))
    agent = cluster.pid("agent-n1")
    _, hard = resource.prlimit(agent, resource.RLIMIT_FSIZE)
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (1, hard))
    pid = cluster.child("w")["pid"]
    cluster.api("POST", "/v1/children/w/stop")
    wait_until("its process is gone", lambda: not process_alive(pid), every=0.05)
    cluster.wait_state("w", "stopping")
    assert_stays(
        "the state while its end is on no disk",
        lambda: cluster.child("w")["state"],
        1,
        equal_to="stopping",
    )
    os.kill(agent, signal.SIGKILL)
    wait_until(
        "the agent's successor", lambda: cluster.pid("agent-n1") not in (None, agent), every=0.05
    )
    cluster.wait_state("w", "stopped")  # what its successor writes down is told
    starts = len(cluster.starts("w"))
    assert_stays(
        "starts of a stopped child", lambda: len(cluster.starts("w")), 1.5, equal_to=starts
    )
    cluster.api("POST", "/v1/children/w/start?wait=running")


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_a_warden_that_is_killed_while_the_disk_is_full_has_a_successor(cluster):
    """Nothing else would try again once there is room."""
    cluster.put(cluster.witness_spec("w", "beat=100"))
    agent = cluster.pid("agent-n1")
    _, hard = resource.prlimit(agent, resource.RLIMIT_FSIZE)
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (1, hard))
    cluster.kill("warden-n1")

    def is_warden():
        with open(f"/proc/{agent}/comm", encoding="ascii") as file:
            return file.read().strip() == "brood-warden"

    wait_until("the agent is a warden", is_warden, every=0.05)
    assert_stays("the new warden runs on a full disk", lambda: process_alive(agent), 1)
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (hard, hard))
    with open(f"/proc/{agent}/task/{agent}/children", encoding="ascii") as file:
        for pid in file.read().split():
            resource.prlimit(int(pid), resource.RLIMIT_FSIZE, (hard, hard))
    cluster.wait_state("w", "running")
    wait_until("it writes again", lambda: process_alive(cluster.child("w")["pid"]))


@pytest.mark.cluster(servers=1, agents=2, restart=False)
def test_an_agent_starts_nothing_after_a_shutdown_that_could_not_be_recorded(cluster):
    """Its records still name children that run elsewhere by then, but it inherits no lease."""
    cluster.apply(
        [
            cluster.witness_spec(name, "beat=50", count=2, partition=name)
            for name in ("fence", "hold")
        ]
    )
    cluster.wait_all_running(4)
    command = command_beside(cluster, "warden-n1")
    agent, warden = cluster.pid("agent-n1"), cluster.pid("warden-n1")
    _, hard = resource.prlimit(agent, resource.RLIMIT_FSIZE)
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (1, hard))
    os.kill(warden, signal.SIGTERM)
    wait_until(
        "warden and agent have ended",
        lambda: not process_alive(warden) and not process_alive(agent),
        every=0.05,
    )
    wait_until(
        "all run elsewhere", lambda: len(cluster.children("state=running&node=n2")) == 4, every=0.05
    )

    def starts_on_n1():
        logs = cluster.witness_logs().values()
        return [line for log in logs for line in log if (line[0], line[4]) == ("start", "n1")]

    before = starts_on_n1()
    cluster.kill("server-1")
    successor = Program(cluster, "successor", command).start()
    try:
        wait_until("it has begun", lambda: "connected to the warden" in successor.log_text())
        assert_stays("starts on n1", starts_on_n1, 1.5, equal_to=before)
    finally:
        successor.stop()


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_an_agent_leaves_although_another_process_holds_the_output_of_a_child(cluster):
    """As one does that has escaped its child, where there are no cgroups."""
    child = cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})
    with open(f"/proc/{child['pid']}/fd/1", "wb"):
        warden = cluster.kill("warden-n1", signal.SIGTERM)
        # It kills a hung agent after 15 s at the earliest.
        wait_until("the warden has left", lambda: not process_alive(warden), 12)


@pytest.mark.cluster(servers=1, agents=0)
def test_an_agent_without_a_warden_fails_with_an_explanation(cluster):
    data = os.path.join(cluster.directory, "alone")
    options = ["--name", "alone", "--servers", "127.0.0.1:1", "--data-dir", data]
    done = subprocess.run(
        [cluster.brood, "agent-process", *options], capture_output=True, text=True, check=False
    )
    assert done.returncode == 1, str(done)
    assert "must be started by brood-warden" in done.stderr
