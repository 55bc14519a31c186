"""A single child: crashes, restarts, operator requests, and commands that cannot be executed."""

import os
import signal
import time

import pytest

from tests.lib.harness import assert_stays, process_alive, remark, skip_part, wait_until


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=3)
def test_a_killed_child_is_back_under_its_name_100_times_in_a_row(cluster):
    """kill -9 of its pid: another pid, incarnation + 1. tests/bench/targets limits the time."""
    cluster.put(
        cluster.witness_spec(
            "web",
            "beat=0",
            backoff={"reset_after_ms": 20, "initial_ms": 10},
            restart_limit={"max": 1000, "within_ms": 1000},
        )
    )
    took = []
    for number in range(100):
        before = cluster.child("web")
        time.sleep(0.05)
        # Killed sooner, it would write no log: it runs as soon as its program is executed.
        wait_until(
            "the process's own word", lambda: len(cluster.starts("web")) > number, every=0.01
        )
        began = time.monotonic()
        os.kill(before["pid"], signal.SIGKILL)
        after = wait_until(
            "another pid under the same name",
            lambda: (
                lambda child: child
                if child["state"] == "running" and child["pid"] != before["pid"]
                else None
            )(cluster.child("web")),
            every=0.01,
        )
        took.append((time.monotonic() - began) * 1000)
        assert after["incarnation"] == before["incarnation"] + 1
        assert after["epoch"] == before["epoch"]
        assert after["fence"] == after["epoch"] * 65536 + after["incarnation"]
        assert after["last_exit"]["signal"] == "SIGKILL"
        assert not process_alive(before["pid"]), "the killed process is still there"
    took.sort()
    remark(f"p50 {took[50]:.1f} ms, p99 {took[98]:.1f} ms, max {took[99]:.1f} ms")
    wait_until("the last process's own word", lambda: len(cluster.starts("web")) >= 101)
    assert len(cluster.starts("web")) == 101, "starts that the witness saw"


@pytest.mark.cluster(servers=1, agents=1)
def test_the_first_restart_is_immediate_and_later_ones_wait_longer(cluster):
    patient = {"initial_ms": 300000, "max_ms": 300000}  # a delayed restart would miss the deadline
    cluster.put(cluster.witness_spec("first", "beat=0", backoff=patient))
    os.kill(wait_until("it has started", lambda: cluster.starts("first"))[0][2], signal.SIGKILL)
    wait_until("it is restarted without a delay", lambda: len(cluster.starts("first")) == 2)

    cluster.put(cluster.witness_spec("web", "beat=0"))
    # A killed one may not have come to that.
    wait_until("it says that it runs", lambda: cluster.starts("web"))
    waits = []
    for _ in range(4):
        before = cluster.child("web")
        began = time.monotonic()
        os.kill(before["pid"], signal.SIGKILL)
        wait_until(
            "it is started again",
            lambda: len(cluster.starts("web")) > before["incarnation"],
            every=0.002,
        )
        waits.append((time.monotonic() - began) * 1000)
        wait_until(
            "that is told", lambda: cluster.child("web")["pid"] == cluster.starts("web")[-1][2]
        )
    remark("waits " + ", ".join(f"{wait:.0f}" for wait in waits) + " ms")
    for wait, least in zip(waits[1:], (80, 160, 320)):  # 100, 200 and 400 ms, less the jitter
        assert (
            wait >= least
        ), f"a later restart came after {wait:.0f} ms, before {least} ms: {waits}"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=3)
def test_a_crash_looper_backs_off_with_a_reason_and_disturbs_nobody(cluster):
    cluster.put(cluster.witness_spec("steady", "beat=0"))
    steady = cluster.child("steady")
    cluster.put(
        {
            "name": "looper",
            "command": ["/bin/sh", "-c", "echo cannot open the database >&2; exit 3"],
            "backoff": {"initial_ms": 50, "max_ms": 400},
            "restart_limit": {"max": 5, "within_ms": 60000},
        },
        wait=None,
    )

    def backing_off():
        child = cluster.child("looper")
        return child if child["state"] in ("backoff", "failed") and child["reason"] else None

    child = wait_until("it is in back-off with a reason", backing_off)
    assert child["last_exit"]["code"] == 3, "exit code"

    def moved():
        return (
            {
                event["node"]
                for event in cluster.events(query="topic=child")
                if event["name"] == "looper" and event.get("node")
            }
            if cluster.child("looper")["epoch"] != child["epoch"]
            else None
        )

    nodes = wait_until("its budget is spent and it is tried on another node", moved, every=0.2)
    assert len(nodes) > 1, f"it was only ever on {nodes}"
    restarts = cluster.child("looper")["restarts"]
    assert_stays(
        "its restarts are delayed", lambda: cluster.child("looper")["restarts"] - restarts < 30, 3
    )
    assert cluster.child("steady")["pid"] == steady["pid"], "the pid of the steady one"
    cluster.api("DELETE", "/v1/children/looper?wait=stopped", status=200)


@pytest.mark.cluster(servers=1, agents=1)
def test_restart_policies_follow_otp_semantics(cluster):
    for policy, code, state in (
        ("permanent", 0, "running"),
        ("transient", 0, "completed"),
        ("transient", 1, "running"),
        ("temporary", 0, "completed"),
        ("temporary", 1, "failed"),
    ):
        name = f"{policy}-{code}"
        cluster.put(
            cluster.witness_spec(
                name,
                "exit-after=300",
                f"code={code}",
                restart=policy,
                backoff={"reset_after_ms": 100},
                restart_limit={"max": 100, "within_ms": 1000},
            ),
            wait=None,
        )
        if state == "running":
            wait_until(
                f"{name} has been started three times", lambda n=name: len(cluster.starts(n)) >= 3
            )
        else:
            child = cluster.wait_state(name, state)
            assert child["last_exit"]["code"] == code, f"exit code of {name}"
            assert state != "failed" or child["reason"], f"{name} says no reason"
            assert_stays(f"starts of {name}", lambda: len(cluster.starts(name)), 0.5, equal_to=1)
    cluster.put(
        cluster.witness_spec(
            "three", "exit-after=100", "code=3", restart="transient", success_exit_codes=[0, 3]
        ),
        wait=None,
    )
    cluster.wait_state("three", "completed")


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=3)
def test_a_child_can_be_stopped_started_updated_moved_signalled_and_deleted(cluster):
    """stop, start, restart, update, move, signal and delete, with ?wait."""
    first = cluster.put(cluster.witness_spec("web", "beat=50"))
    assert (first["state"], first["release"]["number"], first["desired"]) == (
        "running",
        1,
        "running",
    ), "after PUT"
    assert process_alive(first["pid"]), "PUT ?wait=running answered before it ran"

    again = cluster.put(cluster.witness_spec("web", "beat=50"), status=200)
    assert (again["release"]["number"], again["pid"]) == (
        1,
        first["pid"],
    ), "an equal PUT changes nothing"

    described = cluster.put(
        cluster.witness_spec("web", "beat=50", meta={"note": "a page"}), status=200
    )
    assert (described["release"]["number"], described["pid"]) == (
        2,
        first["pid"],
    ), "a change of meta needs no restart"

    updated = cluster.put(cluster.witness_spec("web", "beat=60"), status=200)
    assert updated["release"]["number"] == 3, "generation after another command"
    assert (
        updated["pid"] != first["pid"] and updated["epoch"] > first["epoch"]
    ), "another command needs another process"
    assert not process_alive(first["pid"]), "the old process lives on"

    stopped = cluster.api("POST", "/v1/children/web/stop?wait=stopped")
    assert (stopped["state"], stopped["desired"]) == ("stopped", "stopped"), "after stop"
    assert not process_alive(updated["pid"]), "stopped, but its process lives"
    cluster.api("POST", "/v1/children/web/stop?wait=stopped")

    started = cluster.api("POST", "/v1/children/web/start?wait=running")
    assert (started["state"], started["release"]["number"]) == ("running", 3), "after start"
    assert started["fence"] > updated["fence"], "the fence did not grow"

    restarted = cluster.api("POST", "/v1/children/web/restart?wait=running")
    assert (
        restarted["pid"] != started["pid"] and restarted["fence"] > started["fence"]
    ), "restart made no new process"

    target = next(node["name"] for node in cluster.nodes() if node["name"] != restarted["node"])
    moved = cluster.api("POST", "/v1/children/web/move?wait=running", {"node": target})
    assert (moved["node"], moved["state"]) == (target, "running"), "after move"
    assert not process_alive(restarted["pid"]), "moved, but the old process lives"
    elsewhere = cluster.api("POST", "/v1/children/web/move?wait=running")
    assert elsewhere["node"] != target, "move without a node left it where it was"

    cluster.put(
        {
            "name": "ear",
            "command": [
                "/bin/sh",
                "-c",
                "trap 'exit 7' USR1; echo it listens; while :; do sleep 0.1; done",
            ],
            "restart": "temporary",
        }
    )
    wait_until("it listens", lambda: "it listens" in cluster.get("/v1/children/ear/logs").text)
    cluster.api("POST", "/v1/children/ear/signal", {"signal": "SIGUSR1"}, status=(200, 202))
    assert cluster.wait_state("ear", "failed")["last_exit"]["code"] == 7, "exit code after SIGUSR1"

    pid = cluster.child("web")["pid"]
    cluster.api("DELETE", "/v1/children/web?wait=stopped", status=200)
    assert not process_alive(pid), "deleted, but its process lives"
    cluster.api("GET", "/v1/children/web", status=404)
    cluster.api("GET", "/v1/names/web", status=404)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_stop_kills_a_child_and_grandchildren_that_ignore_sigterm(cluster):
    """It ignores SIGTERM and its grandchild has left its session: stopped means that the cgroup is
    empty."""
    spec = cluster.witness_spec("stubborn", "stubborn", "fork", "beat=50", shutdown_ms=500)
    child = cluster.put(spec)
    for round_number in range(3):
        if round_number == 1:
            # The grandchild goes before the name is started again.
            os.kill(child["pid"], signal.SIGKILL)
            child = wait_until(
                "it runs again",
                lambda: (
                    lambda now: now
                    if now["state"] == "running" and now["fence"] > child["fence"]
                    else None
                )(cluster.child("stubborn")),
            )
        else:
            child = cluster.api("POST", "/v1/children/stubborn/restart?wait=running")
    # It runs as soon as exec has happened; it takes a moment more until it ignores anything.
    wait_until(
        "it has said that it started",
        lambda: any(line[1] == child["fence"] for line in cluster.starts("stubborn")),
    )
    began = time.monotonic()
    cluster.api("DELETE", "/v1/children/stubborn?wait=stopped", status=200)
    took = time.monotonic() - began
    # If shutdown_ms were ignored, it would take the default of 5 s.
    assert 0.4 < took < 5, f"it took {took:.1f} s to end, with shutdown_ms 500"
    if child["containment"] == "cgroup":
        left = [
            pid
            for pid in os.listdir("/proc")
            if pid.isdigit() and _belongs(pid, cluster.witness_dir)
        ]
        assert not left, f"grandchildren are left: {left}"


def _belongs(pid, directory):
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            return b"witness\0" + directory.encode() in file.read() and process_alive(int(pid))
    except OSError:
        return False


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=2)
def test_a_command_that_cannot_run_fails_with_a_reason_and_does_not_spin(cluster):
    text = os.path.join(cluster.directory, "not-executable")
    with open(text, "w", encoding="ascii") as file:
        file.write("hello\n")
    os.chmod(text, 0o644)
    cases = [
        ("no-such-command", {"command": ["/no/such/program"]}, "/no/such/program"),
        ("not-in-path", {"command": ["no-such-program-anywhere"]}, "no-such-program-anywhere"),
        ("not-executable", {"command": [text]}, text),
        ("a-directory", {"command": ["/tmp"]}, "/tmp"),
        (
            "no-such-directory",
            {"command": ["/bin/sleep", "1000"], "cwd": "/no/such/place"},
            "/no/such/place",
        ),
    ]
    if os.geteuid() == 0:
        cases.append(
            (
                "no-such-user",
                {"command": ["/bin/sleep", "1000"], "user": "nobody-of-that-name"},
                "nobody-of-that-name",
            )
        )
    else:
        skip_part("an unknown user needs root")
    for name, fields, _ in cases:
        cluster.put(dict(fields, name=name), wait=None)
    for name, _, word in cases:
        child = cluster.wait_state(name, "failed", "backoff")
        assert (
            word in child["reason"]
        ), f"{name}: its reason does not say what is wrong: {child['reason']!r}"
    for name, _, _ in cases:
        cluster.wait_state(name, "failed")
    before = cluster.get("/v1/children?limit=1").index
    time.sleep(3)
    spun = cluster.get("/v1/children?limit=1").index - before
    assert spun < 30, f"{spun} commands in 3 s for children that cannot run"
    for name, _, _ in cases:
        assert cluster.child(name)["restarts"] < 20, f"{name} spins"
    answer = cluster.request(
        "PUT",
        "/v1/children/waits?wait=running&timeout_ms=8000",
        {"name": "waits", "command": ["/no/such/program"]},
    )
    assert answer.status in (409, 504), f"waiting for what cannot run: {answer}"
    assert "/no/such/program" in answer.text, f"the answer does not say why: {answer}"
    # A spec that is put right runs at once.
    cluster.put({"name": "no-such-command", "command": ["/bin/sleep", "1000"]}, status=200)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_child_sees_its_own_environment_and_nothing_else(cluster):
    os.environ["SECRET_OF_THE_HARNESS"] = "x"
    cluster.put(
        {
            "name": "env",
            "command": [
                "/bin/sh",
                "-c",
                "env; ls /proc/self/fd | tr '\\n' ' '; echo; pwd; umask; sleep 1000",
            ],
            "env": {"MODE": "prod", "WHERE": "port ${BROOD_PORT_HTTP}"},
            "cwd": "/usr",
            "umask": "0027",
            "ports": {"http": 0},
            "limits": {"nofile": 333},
        }
    )
    text = wait_until(
        "its output is there",
        lambda: (lambda log: log if "0027" in log else None)(
            cluster.get("/v1/children/env/logs?tail=100").text
        ),
    )
    child = cluster.child("env")
    variables = dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
    assert variables["BROOD_NAME"] == "env"
    assert int(variables["BROOD_FENCE"]) == child["fence"]
    assert int(variables["BROOD_EPOCH"]) == child["epoch"]
    assert variables["BROOD_NODE"] == child["node"]
    assert variables["BROOD_ADDRESS"] == child["address"]
    assert variables["BROOD_APPLICATION"] == variables["BROOD_NAME"]
    assert int(variables["BROOD_PORT_HTTP"]) == child["ports"]["http"]
    assert (
        variables["WHERE"] == f"port {child['ports']['http']}"
    ), "a value that uses ${BROOD_PORT_HTTP}"
    assert variables["MODE"] == "prod"
    assert (
        "PATH" in variables and "BROOD_DATA_DIR" in variables and "BROOD_RELEASE" in variables
    ), f"missing: {variables}"
    strange = {key for key in variables if not key.startswith("BROOD_")} - {
        "PATH",
        "LANG",
        "PYTHONUNBUFFERED",
        "HOME",
        "USER",
        "LOGNAME",
        "SHELL",
        "MODE",
        "WHERE",
        "PWD",
        "OLDPWD",
        "SHLVL",
        "_",
        "LC_CTYPE",
    }
    assert not strange, f"it sees {strange}"
    lines = text.splitlines()
    assert (
        "0 1 2 3 " in lines or "0 1 2 " in lines
    ), f"it has more descriptors than 0, 1 and 2: {text}"
    assert "/usr" in lines and "0027" in lines, f"its directory or umask is wrong: {text}"
    with open(f"/proc/{child['pid']}/limits", encoding="ascii") as file:
        assert any(
            line.startswith("Max open files") and line.split()[3] == "333" for line in file
        ), "RLIMIT_NOFILE is not 333"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_dynamic_port_is_allocated_reported_and_reachable(cluster):
    spec = {
        "name": "web",
        "ports": {"http": 0},
        "stop_signal": "SIGINT",
        "command": [
            "python3",
            "-m",
            "http.server",
            "--bind",
            "127.0.0.1",
            "--directory",
            "/usr/share/common-licenses",
            "${BROOD_PORT_HTTP}",
        ],
    }
    cluster.put(spec)
    import urllib.request

    place = cluster.api("GET", "/v1/names/web?wait=running")
    assert place["ports"]["http"] > 0, f"no port was chosen: {place}"

    def served():
        with urllib.request.urlopen(
            f"http://127.0.0.1:{place['ports']['http']}/GPL-3", timeout=2
        ) as answer:
            return answer.status == 200

    wait_until("it answers at its port", served)
