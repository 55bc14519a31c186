"""Stopping a child: all its processes are signalled and get time to exit, and any that had to be
killed are reported."""

import concurrent.futures
import os
import pathlib
import sys
import time

import pytest

from tests.lib.harness import assert_stays, process_alive, wait_until

# A worker that needs `seconds` to save its work, and leaves a note of it.
WORKER = (
    "trap 'sleep {seconds}; echo saved >{note}; exit 0' TERM; "
    "echo working; while :; do sleep 0.05; done"
)


def worker(cluster, name, seconds):
    note = os.path.join(cluster.directory, f"note-{name}")
    return WORKER.format(seconds=seconds, note=note), note


def put_working(cluster, name, script, **fields):
    cluster.put({"name": name, "command": ["/bin/bash", "-c", script], **fields})
    wait_until(f"{name} works", lambda: "working" in cluster.get(f"/v1/children/{name}/logs").text)


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_worker_behind_a_start_script_has_time_to_save_its_work(cluster):
    """Its shell takes the signal and ends; or holds it back until the worker has ended, which
    needs `stop_mode: all`."""
    for name, before in (("main", ""), ("all", "trap 'echo bye' TERM; ")):
        script, note = worker(cluster, name, 0.3)
        with open(f"{note}.sh", "w") as file:
            file.write(script)
        put_working(
            cluster,
            name,
            f"{before}bash {note}.sh; echo the worker has ended",
            shutdown_ms=8000,
            stop_mode=name,
        )
        cluster.api("POST", f"/v1/children/{name}/stop?wait=stopped", {})
        assert os.path.exists(note), f"{name}: the work was not saved"
        assert cluster.child(name)["reason"] == "stop requested"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("fields", [{}, {"hooks": {"stop": [{"command": ["true"]}]}}])
def test_subprocesses_that_a_stop_has_to_signal_are_reported(cluster, fields):
    put_working(cluster, "alone", "echo working; exec sleep 1000", **fields)
    assert cluster.run("stop", "alone").returncode == 0
    commands = ["stop", "restart", "rm"]
    for name in commands:
        put_working(cluster, name, "sh -c 'echo working; exec sleep 1000' & wait", **fields)
        assert cluster.run(name, name).returncode == 0, f"exit code of brood {name}"
    events = [event for event in cluster.events() if event["type"] == "leftovers_stopped"]
    assert [event["name"] for event in events] == commands, "children with the event"
    assert all("(pid " in event["reason"] for event in events), events
    shown = cluster.run("show", "stop").stdout
    assert "outlived the main process" in shown, shown


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_stop_that_needs_sigkill_is_reported_as_a_failure(cluster):
    """The state says so, an event, a metric, and the exit code of the command that asked for it."""
    script, _ = worker(cluster, "slow", 60)
    for command in ("stop", "restart", "rm"):
        put_working(cluster, f"slow-{command}", script, shutdown_ms=300)
        done = cluster.run(command, f"slow-{command}")
        assert done.returncode == 11, f"exit code of brood {command}"
        assert (
            "did not exit within 300 ms after SIGTERM" in done.stderr
        ), f"brood {command} says: {done.stderr}"
        if command == "stop":
            child = cluster.child("slow-stop")
            assert (child["state"], child["failure"]) == (
                "stopped",
                "stop_timeout",
            ), "what is shown of it"
            assert "had to be killed" in child["reason"], child["reason"]
    assert len([event for event in cluster.events() if event["type"] == "killed"]) == 3
    assert (
        "brood_stops_killed_total 3" in cluster.get("/metrics").text
    ), "the metric does not count them"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("fields", [{}, {"hooks": {"stop": [{"command": ["true"]}]}}])
def test_an_unsuccessful_exit_during_a_stop_is_reported(cluster, fields):
    script = "trap 'echo could not flush >&2; exit 3' TERM; echo working; sleep 1000 & wait"
    for command in ("stop", "restart", "rm"):
        put_working(cluster, command, script, **fields)
        done = cluster.run(command, command)
        assert done.returncode == 0
        assert f"warning: {command} did not stop cleanly: exited with code 3" in done.stderr
    assert "code 3: could not flush" in cluster.child("stop")["reason"]
    put_working(cluster, "api", script, **fields)
    assert "code 3" in cluster.api("POST", "/v1/children/api/stop?wait", {})["detail"]
    put_working(cluster, "normal", script, success_exit_codes=[3], **fields)
    assert cluster.run("stop", "normal").stderr == ""


@pytest.mark.cluster(servers=1, agents=1)
def test_a_release_stops_the_old_process_with_its_own_signal(cluster):
    script = "trap 'exit 3' USR1; trap 'exit 4' TERM; echo working; sleep 1000 & wait"
    put_working(cluster, "web", script, stop_signal="SIGUSR1")
    manifest = pathlib.Path(cluster.directory, "web.yaml")
    manifest.write_text("{name: web, command: [sleep, '1000']}")
    done = cluster.run("apply", "-f", str(manifest))
    assert done.returncode == 0
    assert "warning: web did not stop cleanly: exited with code 3" in done.stderr


@pytest.mark.cluster(servers=1, agents=1)
def test_a_program_that_daemonizes_is_killed_with_an_explanation(cluster):
    detach = "setsid" if cluster.has_cgroups() else ""  # only a cgroup finds it in another session
    script = (
        f"{detach} sleep 1000 & echo $!; until grep -qx sleep /proc/$!/comm; do sleep 0.02; done"
    )
    cluster.put(
        {"name": "daemon", "command": ["/bin/sh", "-c", script], "restart": "transient"}, wait=None
    )
    child = cluster.wait_state("daemon", "completed")
    assert (
        "must stay in the foreground" in child["reason"] and "sleep (pid " in child["reason"]
    ), child["reason"]
    pid = int(
        wait_until(
            "its output is read", lambda: cluster.get("/v1/children/daemon/logs").text.split()
        )[-1]
    )
    assert not process_alive(pid), "it lives on"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_default_wait_timeouts_include_the_stop_and_readiness_timeouts(cluster):
    """Longer than the 30 s that commands and ?wait have of their own; and not for ever."""
    script, note = worker(cluster, "old", 33)
    put_working(cluster, "old", script, shutdown_ms=100000)
    script, stopped_note = worker(cluster, "stopped", 33)
    put_working(cluster, "stopped", script, shutdown_ms=100000)
    late = ["/bin/sh", "-c", 'test $(($(date +%s) - $(stat -c %Y "$BROOD_DATA_DIR"/begun))) -ge 33']
    slow = {
        "command": ["/bin/sh", "-c", 'touch "$BROOD_DATA_DIR"/begun; exec sleep 100000'],
        "ready": {"type": "command", "command": late, "timeout_ms": 90000},
    }
    never = {
        "command": ["/bin/sleep", "100000"],
        "ready": {"type": "command", "command": ["/bin/false"], "timeout_ms": 12000},
    }
    cluster.put({"name": "slow-1", **slow}, wait=None)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        replaced = threads.submit(
            cluster.run,
            "run",
            "old",
            "--replace",
            "--shutdown",
            "100s",
            "--",
            "/bin/sleep",
            "100000",
            timeout=90,
        )
        stopped = threads.submit(cluster.run, "stop", "stopped", timeout=90)
        restarted = threads.submit(cluster.run, "restart", "slow-1", timeout=90)
        in_vain = threads.submit(
            cluster.request,
            "PUT",
            "/v1/children/never?wait=running",
            {"name": "never", **never},
            timeout=90,
        )
        answer = cluster.request(
            "PUT", "/v1/children/slow-2?wait=running", {"name": "slow-2", **slow}, timeout=90
        )
    for command, done in (
        ("run", replaced.result()),
        ("restart", restarted.result()),
        ("stop", stopped.result()),
    ):
        assert done.returncode == 0, f"exit code of {command}: {done.stdout}{done.stderr}"
    assert os.path.exists(stopped_note), "the stopped child was killed"
    assert os.path.exists(note), "the old one was killed"
    assert (answer.status, answer.json["state"]) == (201, "running"), "the answer to PUT ?wait"
    assert in_vain.result().status == 504, "the answer about one that is never ready"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_node_shutdown_waits_for_long_stops_and_stop_delays(cluster):
    """A stop of 13 s, and a stop delay of more than the 15 s for which an agent may be silent."""
    left, left_note = worker(cluster, "left", 13)
    put_working(cluster, "left", left, shutdown_ms=100000)
    delayed, delayed_note = worker(cluster, "delayed", 0)
    put_working(cluster, "delayed", delayed, stop_delay_ms=16000)
    pid = cluster.child("left")["pid"]
    began = time.monotonic()
    cluster.kill("warden-n1", 15)
    wait_until("the child has ended", lambda: not process_alive(pid))
    assert os.path.exists(left_note), f"it was killed after {time.monotonic() - began:.0f} s"
    wait_until("the delayed child is signalled", lambda: os.path.exists(delayed_note))
    assert time.monotonic() - began >= 16, "its delay was cut short"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_stop_delay_comes_before_hooks_and_signal_and_outlives_the_agent(cluster):
    script, note = worker(cluster, "web", 0)
    fields = {"hooks": {"stop": [{"command": ["touch", f"{note}.hook"]}]}}
    put_working(cluster, "web", script, **fields)
    pid = cluster.wait_state("web", "running")["pid"]
    put_working(cluster, "web", script, stop_delay_ms=600000, **fields)
    cluster.api("POST", "/v1/children/web/stop", {}, status=(200, 202))
    assert cluster.child("web")["state"] == "stopping"
    log = pathlib.Path(cluster.data, "agent-n1.log")
    wait_until("its agent knows", lambda: "stop delayed" in log.read_text())
    cluster.kill("agent-n1")
    wait_until("the next does", lambda: log.read_text().count("stop delayed") > 1)
    assert_stays(
        "it is left alone", lambda: process_alive(pid) and not os.path.exists(f"{note}.hook"), 0.5
    )
    cluster.api("POST", "/v1/nodes/n1/drain", {"deadline_ms": 4000}, status=(200, 202))
    cluster.wait_state("web", "stopped")
    assert os.path.exists(note) and os.path.exists(f"{note}.hook"), "the deadline left it no time"


EXTENDER = """
import os, signal, socket, time
def notify(text):
    address = os.environ["NOTIFY_SOCKET"]
    socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(text, address)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
notify(b"READY=1")
signal.sigwait([signal.SIGTERM])
notify(b"EXTEND_TIMEOUT_USEC=600000000")
time.sleep(%f)
"""


@pytest.mark.cluster(servers=1, agents=1)
def test_a_daemon_that_asks_for_more_time_to_stop_is_not_killed(cluster):
    seconds = 2 * cluster.slow
    cluster.put(
        {
            "name": "db",
            "command": [sys.executable, "-c", EXTENDER % (seconds + 1)],
            "ready": {"type": "notify"},
            "shutdown_ms": int(seconds * 1000),
        }
    )
    done = cluster.run("stop", "db")
    assert (done.returncode, cluster.child("db")["last_exit"]["code"]) == (
        0,
        0,
    ), "exit codes of brood stop and of the child"
