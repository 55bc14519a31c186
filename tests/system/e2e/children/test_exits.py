"""Whether a child is retried, restarted or left stopped after it exits, and what is reported."""

import os
import pathlib
import shutil
import signal
import subprocess

import pytest

from tests.lib.harness import process_alive, wait_until


def write_program(cluster, name, text):
    path = os.path.join(cluster.directory, name)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, 0o755)
    return path


def lines_of(path):
    if not os.path.exists(path):
        return 0
    with open(path, encoding="utf-8") as file:
        return len(file.readlines())


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2)
def test_a_child_that_ran_before_is_retried_while_its_program_or_cwd_is_missing(cluster):
    program = write_program(cluster, "program", "#!/bin/sh\nexec sleep 100000\n")
    place = os.path.join(cluster.directory, "place")
    os.mkdir(place)
    specs = {
        "by-program": {"command": [program]},
        "by-directory": {"command": ["/bin/sleep", "100000"], "cwd": place},
    }
    for name, fields in specs.items():
        cluster.put(dict(fields, name=name))
    comm = pathlib.Path(f"/proc/{cluster.child('by-program')['pid']}/comm")
    wait_until("the shell has read its script", lambda: comm.read_text() == "sleep\n")
    for path in (program, place):
        os.rename(path, path + ".away")
    os.kill(cluster.child("by-program")["pid"], signal.SIGKILL)  # its agent tries it again
    # A new epoch: the servers know that it has run.
    cluster.api("POST", "/v1/children/by-directory/restart")
    for name in specs:
        child = wait_until(
            f"{name} is tried no more on any node",
            lambda name=name: (
                lambda now: now if now["state"] == "backoff" and now["node"] is None else None
            )(cluster.child(name)),
        )
        assert (
            "away" not in child["reason"] and cluster.directory in child["reason"]
        ), f"its reason names what is missing: {child['reason']}"
    for path in (program, place):
        os.rename(path + ".away", path)
    for name in specs:
        cluster.wait_state(name, "running")
    # What never ran by its spec fails for good.
    cluster.put({"name": "by-program", "command": [program + ".never"]}, wait=None)
    cluster.wait_state("by-program", "failed")


@pytest.mark.cluster(servers=1, agents=1)
def test_successful_exits_do_not_count_against_the_restart_limit(cluster):
    runs = os.path.join(cluster.directory, "runs")
    cluster.put(
        {
            "name": "worker",
            "command": ["/bin/sh", "-c", f"echo run >>{runs}; sleep 0.3"],
            "backoff": {"reset_after_ms": 200},
            "restart_limit": {"max": 1},
        },
        wait=None,
    )
    wait_until("it has run ten times", lambda: lines_of(runs) >= 10)
    child = cluster.child("worker")
    assert (
        child["failure"] is None and child["node"] is not None
    ), f"good ends were counted: {child}"


@pytest.mark.cluster(servers=1, agents=1)
def test_changing_log_settings_or_stating_defaults_does_not_restart_a_child(cluster):
    spec = {
        "name": "talker",
        "command": ["/bin/sh", "-c", "while :; do echo $(seq 2000); sleep 0.05; done"],
    }
    cluster.put(spec)
    pid = cluster.child("talker")["pid"]
    logs = cluster.run("logs", "talker", "--tail", "1")
    assert logs.returncode == 0
    for fields in (
        {"logs": {"max_bytes": 65536, "keep": 2}},
        {"umask": "022"},
        {"cwd": "/"},
        {"ready": {"stable_ms": 50}},
    ):
        spec.update(fields)
        cluster.put(spec)
        assert cluster.child("talker")["pid"] == pid, f"pid after {fields}"

    def rotated():
        return [
            name
            for _, _, files in os.walk(cluster.directory)
            for name in files
            if name.endswith(".2")
        ]

    wait_until("its files are as small as they should be by now", rotated)
    assert cluster.child("talker")["pid"] == pid, "pid at the end"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_the_run_command_repeats_a_job_unless_it_is_still_running(cluster):
    runs = os.path.join(cluster.directory, "runs")
    job = (
        "run",
        "backup",
        "--replace",
        "--restart",
        "temporary",
        "--",
        "/bin/sh",
        "-c",
        f"echo run >>{runs}; [ ! -e {runs}.slow ] || sleep 100000",
    )
    for times in (1, 2, 3):
        done = cluster.run(*job)
        assert done.returncode == 0, f"exit code of run {times}: {done.stderr}"
        cluster.wait_state("backup", "completed")
        assert lines_of(runs) == times
    cluster.put(dict(cluster.child("backup")["spec"], meta={"note": "each night"}), wait=None)
    shutil.copy(runs, runs + ".slow")
    assert cluster.child("backup")["state"] == "completed", "state after a change of meta"
    assert cluster.run(*job).returncode == 0, "exit code of a long run"
    done = cluster.run(*job)
    assert done.returncode == 4, f"exit code while it still runs: {done.stdout}{done.stderr}"
    assert "is still in progress" in done.stderr, f"it does not say why: {done.stderr}"
    wait_until("the long run is recorded", lambda: lines_of(runs) > 3)
    assert lines_of(runs) == 4, "runs at the end"
    done = cluster.run(*job[:-1], f"echo run >>{runs}")
    assert done.returncode == 4, f"exit code of another command: {done.stdout}{done.stderr}"
    cluster.run("stop", "backup")
    done = cluster.run(*job[:-1], f"echo run >>{runs}")
    assert done.returncode == 0, f"exit code after a stop: {done.stdout}{done.stderr}"
    cluster.wait_state("backup", "completed")
    assert lines_of(runs) == 5, "runs with that of the other command"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_job_that_is_waited_for_passes_its_exit_code_on(cluster):
    def run(name, script, *options, command=("/bin/sh", "-c")):
        return cluster.run(
            "run",
            name,
            "--replace",
            "--restart",
            "temporary",
            *options,
            "--",
            *command,
            script,
            timeout=60,
        )

    slow = "sleep 1.5; echo done; exit "  # longer than the second that a start is looked at
    for name, script, code in (
        ("good", slow + "0", 0),
        ("bad", slow + "7", 7),
        ("killed", "sleep 1.5; kill -9 $$", 137),
    ):
        done = run(name, script, "--wait")
        assert done.returncode == code, f"exit code of '{name}': {done.stdout}{done.stderr}"
    done = run("bad", slow + "7", "--wait")
    assert done.returncode == 7, f"the second run: {done.stdout}{done.stderr}"
    done = run("bad", "none", "--wait", command=("/no/such/program",))
    assert (
        done.returncode == 1
    ), f"what cannot be started has no exit code, nor the one of the run before: {done.stderr}"
    assert "/no/such/program" in done.stderr, done.stderr
    done = run("bad", "echo out; echo err >&2; sleep 1.5; echo end; exit 3", "--follow")
    assert (done.returncode, done.stdout) == (
        3,
        "out\nerr\nend\n",
    ), f"exit code and output: {done.stderr}"
    done = run("bad", "echo quick", "--follow")
    assert (done.returncode, done.stdout) == (
        0,
        "quick\n",
    ), f"exit code and output of a quick one: {done.stderr}"
    done = run("long", "sleep 100000", "--wait", "--timeout", "2s")
    assert done.returncode == 7, f"after its time: {done.stderr}"
    cluster.wait_state("long", "running")  # although nobody waits for it any more
    begun = os.path.join(cluster.directory, "begun")
    waits = subprocess.Popen(
        [
            cluster.brood,
            "--server",
            cluster.url(),
            "run",
            "polite",
            "--restart",
            "temporary",
            "--wait",
            "--",
            "/bin/sh",
            "-c",
            f"trap 'exit 0' TERM; touch {begun}; while :; do sleep 0.1; done",
        ]
    )
    wait_until("it runs", lambda: os.path.exists(begun))
    cluster.run("stop", "polite")
    assert (
        waits.wait(30 * cluster.slow) == 4
    ), "exit code of a job that somebody has stopped, and that ends with 0 then"


@pytest.mark.cluster(servers=1, agents=1)
def test_an_exit_by_a_success_signal_completes_the_child(cluster):
    """As of pdns, etcd or cron, which SIGTERM itself ends."""
    for name, fields, state in (
        ("good", {"success_signals": ["SIGTERM"]}, "completed"),
        ("bad", {}, "running"),
    ):
        cluster.put(
            {"name": name, "command": ["/bin/sleep", "100000"], "restart": "transient", **fields}
        )
        pid = cluster.child(name)["pid"]
        cluster.api("POST", f"/v1/children/{name}/signal", {"signal": "SIGTERM"})
        wait_until(f"the end of {name} is known", lambda: cluster.child(name)["last_exit"])
        child = cluster.wait_state(name, state)
        assert child["last_exit"]["signal"] == "SIGTERM", f"last exit of {name}"
        assert not process_alive(pid), f"the first process of {name} lives on"
    refused = cluster.run("run", "wrong", "--success-signal", "NONE", "--", "/bin/true")
    assert "/success_signals/0" in refused.stderr, f"a signal that is none: {refused.stderr}"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_waiting_for_running_fails_if_the_child_crashes_immediately(cluster):
    crash = ["/bin/sh", "-c", "sleep 0.1; echo no such database >&2; exit 1"]
    done = cluster.run("run", "by-run", "--", *crash)
    assert done.returncode == 1, "exit code of run"
    assert "no such database" in done.stderr, f"run does not say why: {done.stderr}"
    answer = cluster.request(
        "PUT", "/v1/children/by-put?wait=running", {"name": "by-put", "command": crash}
    )
    assert answer.status == 409, f"PUT ?wait=running: {answer}"
    assert "no such database" in answer.text, f"the answer does not say why: {answer}"
    good = cluster.request(
        "PUT",
        "/v1/children/good?wait=running",
        {"name": "good", "command": ["/bin/sleep", "100000"]},
    )
    assert good.status == 201, f"PUT ?wait=running of a good one: {good}"
    job = cluster.request(
        "PUT",
        "/v1/children/job?wait=running",
        {"name": "job", "command": ["/bin/true"], "restart": "temporary"},
    )
    assert (job.status, job.json["state"]) == (201, "completed"), "a job that is done already"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_script_with_crlf_line_endings_fails_with_that_reason(cluster):
    script = write_program(cluster, "script", "#!/bin/sh\r\necho working\r\n")
    cluster.put({"name": "script", "command": [script]}, wait=None)
    child = cluster.wait_state("script", "failed")
    assert "Windows line endings" in child["reason"], f"reason: {child['reason']}"


@pytest.mark.cluster(servers=1, agents=1)
def test_exit_code_0_before_readiness_fails_a_rolling_restart_and_is_retried(cluster, tmp_path):
    works = tmp_path / "works"
    works.touch()
    service = {
        "name": "web",
        "count": 2,
        "restart": "transient",
        "command": ["/bin/sh", "-c", f"test -e {works} && exec sleep 1000; exit 0"],
        "ready": {"command": ["/usr/bin/test", "-e", str(works)]},
        "backoff": {"max_ms": 100},
        "update": {"stable_ms": 0},
    }
    cluster.apply([service])
    cluster.wait_all_running(2)
    spared = cluster.child("web-1")["pid"]
    works.unlink()
    restart = cluster.run("restart", "web")
    assert restart.returncode != 0
    assert "before it was ready" in restart.stdout + restart.stderr
    assert cluster.child("web-1")["pid"] == spared
    assert cluster.run("status").returncode != 0
    wait_until("it has been rescheduled", lambda: cluster.child("web-0")["restarts"] > 6)
    works.touch()
    cluster.wait_all_running(2)
