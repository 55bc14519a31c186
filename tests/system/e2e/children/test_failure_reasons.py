"""Each failure is reported with a state, a class, and a reason that an operator can act on. Also
tests the resource limits of a child."""

import os
import signal
import socket
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import process_alive, remark, skip_part, table, wait_until

EATER = ["python3", "-c", "x = []\nwhile True: x.append(bytearray(1 << 20))"]
LATER = {"initial_ms": 60000, "max_ms": 60000}  # what has crashed twice stays so, to be looked at


def script(cluster, name, text, mode):
    path = os.path.join(cluster.directory, name)
    with open(path, "w", encoding="ascii") as file:
        file.write(text)
    os.chmod(path, mode)
    return path


def listen():
    taken = socket.socket()
    taken.bind(("", 0))  # at every address: elsewhere a child might do without one
    taken.listen(1)
    return taken, taken.getsockname()[1]


def memory_is_limited_by_cgroups(child):
    return any(word in ("memory:cgroup1", "memory:cgroup2") for word in child["limits_in_force"])


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=3, agents=3, restart=False, lease_ms=SHORT_LEASE_MS)
def test_each_failure_has_a_state_a_class_and_a_reason_to_act_on(cluster):
    """They are shown as a table."""
    sleeper = ["/bin/sleep", "100000"]
    taken, port = listen()
    no_program = script(cluster, "no-program", "hello\n", 0o644)
    no_interpreter = script(cluster, "no-interpreter", "#!/no/such/python9\n", 0o755)
    foreign = script(cluster, "foreign", "\x7fELF" + "\0" * 60, 0o755)
    foreign_script = script(cluster, "foreign-script", f"#!{foreign}\nexit 0\n", 0o755)
    cases = {  # name → (fields, states, class, words of the reason)
        "relative-command": (
            {"command": ["./server"]},
            ("failed",),
            "bad_command",
            ("'./server' not found in the working directory '/'", "--cwd"),
        ),
        "relative-script": (
            {"command": ["./no-interpreter"], "cwd": os.path.dirname(no_interpreter)},
            ("failed",),
            "bad_command",
            ("needs the interpreter '/no/such/python9'",),
        ),
        "another-machine": (
            {"command": [foreign]},
            ("failed",),
            "bad_command",
            ("invalid executable format",),
        ),
        "foreign-interpreter": (
            {"command": [foreign_script], "process": {"nice": 1}},
            ("failed",),
            "bad_command",
            ("invalid executable format",),
        ),
        "bad-command": (
            {"command": ["/no/such/program"]},
            ("failed",),
            "bad_command",
            ("/no/such/program", "not found", "tried on n"),
        ),
        "not-executable": (
            {"command": [no_program]},
            ("failed",),
            "bad_command",
            (no_program, "permission denied"),
        ),
        "bad-interpreter": (
            {"command": [no_interpreter]},
            ("failed",),
            "bad_command",
            ("needs the interpreter '/no/such/python9'",),
        ),
        "bad-user": (
            {"command": sleeper, "user": "nobody-of-that-name"},
            ("failed",),
            "bad_user",
            ("'nobody-of-that-name' does not exist",),
        ),
        "no-directory": (
            {"command": sleeper, "cwd": "/no/such/place"},
            ("failed",),
            "bad_directory",
            ("'/no/such/place'", "No such file"),
        ),
        "port-taken": (
            {"command": sleeper, "ports": {"http": port}, "backoff": LATER},
            ("backoff",),
            "port_taken",
            (f"port {port} ('http') is in use by", f"pid {os.getpid()}"),
        ),
        "out-of-memory": (
            {"command": EATER, "limits": {"memory_bytes": 64 << 20}, "backoff": LATER},
            ("backoff",),
            "out_of_memory",
            ("out of memory: reached the limit of 64 MiB",),
        ),
        "crash-by-code": (
            {
                "command": ["/bin/sh", "-c", "echo cannot open the database >&2; exit 3"],
                "backoff": LATER,
            },
            ("backoff",),
            "crash",
            ("exited with code 3: cannot open the database",),
        ),
        "crash-by-signal": (
            {"command": ["/bin/sh", "-c", "kill -SEGV $$"], "backoff": LATER},
            ("backoff",),
            "crash",
            ("killed by signal SIGSEGV",),
        ),
        "fits-nowhere": (
            {"command": sleeper, "placement": {"require": ["disk == ssd"]}},
            ("pending",),
            None,
            ("no node fits", "3 of 3", "disk == ssd"),
        ),
        "too-many-restarts": (
            {
                "command": ["/bin/sh", "-c", "exit 4"],
                "restart_limit": {"max": 1, "within_ms": 60000},
                "backoff": LATER,
            },
            ("backoff",),
            "crash",
            ("restarted 1 time in 60 s; last reason: exited with code 4",),
        ),
        "start-timeout": (
            {"command": sleeper, "ready": {"type": "notify", "timeout_ms": 300}, "backoff": LATER},
            ("backoff",),
            "start_timeout",
            ("not ready within 300 ms: READY=1 was not received",),
        ),
        "unhealthy": (
            {
                "command": sleeper,
                "health": {
                    "type": "command",
                    # It passes once for each process.
                    "command": ["/bin/sh", "-c", 'mkdir "$BROOD_DATA_DIR/$BROOD_FENCE" 2>&-'],
                    "timeout_ms": 60000,
                    "interval_ms": 100,
                    "failures": 2,
                },
                "backoff": LATER,
            },
            ("backoff",),
            "health",
            (
                "health check failed 2 times in a row; last error: "
                "command '/bin/sh' exited with code 1",
            ),
        ),
        "temporary": (
            {"command": ["/bin/sh", "-c", "exit 5"], "restart": "temporary"},
            ("failed",),
            "crash",
            ("exited with code 5",),
        ),
    }
    fence_me = cluster.put(
        cluster.witness_spec(
            "fenced", "beat=0", restart="temporary", placement={"prefer": ["name == n1"]}
        )
    )
    lose_me = cluster.put(cluster.witness_spec("lost", "beat=0", restart="temporary"))
    limited = cluster.put(
        {"name": "limited", "command": sleeper, "limits": {"memory_bytes": 64 << 20}}
    )
    if not memory_is_limited_by_cgroups(limited):
        skip_part("running out of memory needs the memory controller")
        del cases["out-of-memory"]
    for name, (fields, *_) in cases.items():
        cluster.put(dict(fields, name=name), wait=None)
    rows = []

    def seen(name, states, word, sayings):
        def reached():
            child = cluster.child(name)
            reason = child["reason"]
            told = (
                child["state"] in states
                and child["failure"] == word
                and all(saying in reason for saying in sayings)
            )
            assert told, f"{name} is {child['state']}, {child['failure']}: {reason!r}"
            return child

        child = wait_until(f"{name} is {' or '.join(states)} with its class and reason", reached)
        rows.append((name, child["state"], child["failure"] or "-", child["reason"]))
        return child

    for name, (_, states, word, sayings) in cases.items():
        child = seen(name, states, word, sayings)
        if name == "bad-command":
            assert sorted(child["tried_nodes"]) == ["n1", "n2", "n3"], "the nodes that have tried"
        if name == "out-of-memory":
            assert (child["last_exit"]["oom"], child["last_exit"]["signal"]) == (True, "SIGKILL")
            assert child["restarts"] >= 1, "it was not restarted by policy"
        if name == "crash-by-code":
            assert child["last_exit"]["oom"] is False, "oom of a crash"
    taken.close()

    # All servers are silent for longer than the lease, and no witnesses extend it: the wardens
    # fence, and the agents say so afterwards.
    cluster.disable_witnesses()
    servers = [cluster.pid(f"server-{server}") for server in (1, 2, 3)]
    for pid in servers:
        os.kill(pid, signal.SIGSTOP)
    wait_until(
        "their wardens have fenced both",
        lambda: not process_alive(fence_me["pid"]) and not process_alive(lose_me["pid"]),
    )
    for pid in servers:
        os.kill(pid, signal.SIGCONT)
    seen("fenced", ("failed",), "fenced", ("stopped because its node's lease expired",))

    wait_until(
        "the other one's node has said so, too",
        lambda: cluster.child("lost")["failure"] == "fenced",
    )
    cluster.api("POST", "/v1/children/lost/start", status=(200, 202))
    lose_me = cluster.wait_state("lost", "running")
    node = lose_me["node"]
    cluster.kill_node(node)
    seen("lost", ("failed",), "lost", (f"its node '{node}' was lost",))
    table(rows)
    assert len(rows) >= 15, f"only {len(rows)} failures were shown"


def processor_seconds(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as file:
        return sum(
            int(ticks) for ticks in file.read().rpartition(") ")[2].split()[11:13]
        ) / os.sysconf("SC_CLK_TCK")


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1, lease_ms=10000)
def test_the_owner_of_a_taken_port_is_looked_up_once_for_many_children(cluster):
    """Who has it is looked for once for many of them: an agent that has no time for its lease loses
    all that runs."""
    taken, port = listen()
    agent = cluster.pid("agent-n1")
    before = processor_seconds(agent)
    cluster.apply(
        [
            {
                "name": f"web-{number}",
                "command": ["/bin/sleep", "100000"],
                "ports": {"any": 0, "http": port},
                "backoff": LATER,
            }
            for number in range(1000)
        ]
    )

    def what_they_say():
        return {
            (child["state"], child["failure"], child["incarnation"], child["reason"])
            for child in cluster.children()
        }

    with open("/proc/self/comm", encoding="utf-8") as file:
        reason = f"port {port} ('http') is in use by pid {os.getpid()} ({file.read().strip()})"

    def all_agree():
        assert what_they_say() == {("backoff", "port_taken", None, reason)}
        return True

    wait_until("all say that the port is taken", all_agree, every=0.5)
    took = processor_seconds(agent) - before
    remark(f"{took:.2f} s of the agent's processor time")
    # A search for each child, at tens of milliseconds, would take more than 10 s.
    assert took < 5 * cluster.slow, f"it took the agent {took:.2f} s of processor time"
    taken.close()


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_resource_limits_are_enforced_and_their_mechanism_is_reported(cluster):
    """Memory, processor time and processes; also after its agent was killed."""
    cluster.put({"name": "free", "command": ["/bin/sleep", "100000"]})
    assert cluster.child("free")["limits_in_force"] == [], "limits of one that has none"
    child = cluster.put(
        {
            "name": "bounded",
            "command": ["/bin/sh", "-c", "while :; do :; done"],
            "limits": {"memory_bytes": 128 << 20, "cpu_millis": 200, "pids": 20},
        }
    )
    words = child["limits_in_force"]
    assert [word.partition(":")[0] for word in words] == [
        "memory",
        "cpu",
        "pids",
    ], "the limits that are told"
    assert all(
        word.partition(":")[2] in ("cgroup1", "cgroup2", "none") for word in words
    ), f"what puts them in force: {words}"
    if "cpu:cgroup1" in words or "cpu:cgroup2" in words:

        def used():
            with open(f"/proc/{child['pid']}/stat", encoding="latin-1") as file:
                fields = file.read().rpartition(")")[2].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

        before, began = used(), time.monotonic()
        time.sleep(3)
        share = (used() - before) / (time.monotonic() - began)
        assert share < 0.35, f"it used {share:.2f} of a processor, with cpu_millis 200"
    cluster.kill("agent-n1")
    wait_until(
        "another agent has adopted it",
        lambda: cluster.node("n1")["state"] == "ready" and cluster.pid("agent-n1"),
    )
    again = cluster.wait_state("bounded", "running")
    assert (again["pid"], again["limits_in_force"]) == (
        child["pid"],
        words,
    ), "after its agent was killed"
    told = cluster.run("show", "bounded")
    assert words[0] in told.stdout, f"`brood show` does not say what is in force: {told.stdout}"
    cluster.api("POST", "/v1/children/bounded/stop?wait=stopped")
    assert cluster.child("bounded")["limits_in_force"] == [], "limits of one that is stopped"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_failed_child_can_be_started_once_its_program_exists(cluster):
    """Not with one node: there it has failed; a node that joins is not asked by itself, a start
    is."""
    path = os.path.join(cluster.directory, "comes-later")
    cluster.put({"name": "web", "command": [path, "100000"]}, wait=None)
    child = cluster.wait_state("web", "failed")
    assert (child["failure"], child["tried_nodes"]) == (
        "bad_command",
        ["n1"],
    ), "after its only node has tried"
    os.symlink("/bin/sleep", path)
    started = cluster.api("POST", "/v1/children/web/start?wait=running")
    assert (started["state"], started["failure"], started["tried_nodes"]) == (
        "running",
        None,
        [],
    ), "once the program is there"


@pytest.mark.cluster(servers=1, agents=2)
def test_waiting_for_running_ignores_a_node_that_lacks_the_program(cluster):
    os.symlink("/bin/sleep", os.path.join(cluster.directory, "on-n2"))
    for number in range(5):
        child = cluster.put(
            {
                "name": f"web-{number}",
                "command": [os.path.join(cluster.directory, "on-${BROOD_NODE}"), "100000"],
                "placement": {"prefer": ["name == n1"]},
            }
        )
        assert (child["state"], child["node"]) == ("running", "n2"), "where the answer says it runs"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_a_suspended_warden_is_replaced_and_its_children_restart(cluster):
    """Its agent renews all the time, so the leader moves nothing; its guardian fences them, then
    ends it, and the agent takes its place."""
    if not cluster.has_cgroups():
        pytest.skip("a guardian needs cgroups")
    cluster.put(cluster.witness_spec("web", "beat=50"))
    before = cluster.child("web")
    node = before["node"]
    halted = cluster.kill(f"warden-{node}", signal.SIGSTOP)
    began = time.monotonic()

    def again():
        child = cluster.child("web")
        return child if child["state"] == "running" and child["fence"] > before["fence"] else None

    after = wait_until("it runs again", again, every=0.05)
    remark(f"{time.monotonic() - began:.1f} s after the halt")
    assert after["node"] == node
    assert not process_alive(halted), "the halted warden is still there"
    assert not process_alive(before["pid"]), "the fenced process is still there"
