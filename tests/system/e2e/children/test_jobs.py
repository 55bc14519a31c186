"""The runs of a job: their records, time limit and retries, and what waits for them."""

import json
import pathlib

import pytest

from tests.lib.harness import skip_part, wait_until


def runs_of(cluster, name):
    return json.loads(cluster.run("runs", name, "-o", "json").stdout)["items"]


@pytest.mark.cluster(servers=1, agents=1)
def test_runs_are_recorded_and_a_failure_stays_until_it_is_dismissed(cluster):
    def run(script, *options):
        return cluster.run(
            "run", "job", "--attach", "--replace", *options, "--", "/bin/sh", "-c", script
        )

    assert run("echo first").returncode == 0
    hangs = "trap 'exit 0' TERM; echo second; sleep 1000 & wait"
    done = run(hangs, "--time-limit", "300ms", "--retries", "1", "--retain", "0")
    assert done.returncode != 0 and "time limit" in done.stderr, f"over its limit: {done}"
    assert [
        (r["number"], r["state"], r["attempts"], r["failure"]) for r in runs_of(cluster, "job")
    ] == [(2, "failed", 2, "time_limit"), (1, "succeeded", 1, None)]
    assert cluster.run("logs", "job", "--run", "1").stdout == "first\n", "output of run 1"
    assert cluster.run("logs", "job", "--run", "3").returncode == 3, "a run that is to come"
    assert "brood logs job --run 2" in cluster.run("status").stdout, "status is silent"
    metrics = cluster.get("/metrics?children").text
    assert 'brood_job_failed{name="job",application="job"} 1' in metrics, metrics
    assert 'brood_child_up{name="job"' not in metrics, "the job looks like a daemon that is down"
    assert cluster.run("dismiss", "job").returncode == 0
    wait_until("it has expired", lambda: cluster.get("/v1/children/job").status == 404)
    fails = {"name": "job", "command": ["/bin/false"], "restart": "temporary", "retries": 1}
    answer = cluster.request("PUT", "/v1/children/job?wait=completed", fails)
    assert answer.status == 409 and "run 1 of 'job' failed" in answer.text, f"waited for: {answer}"
    expiring = {"name": "job", "command": ["/bin/true"], "restart": "temporary", "retain_ms": 1}
    cluster.api("POST", "/v1/apply", {"children": [expiring]})
    assert cluster.child("job")["spec"]["retain_ms"] is None, "retain_ms after an apply"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_time_limit_holds_while_a_runner_waits_for_readiness(cluster):
    job = {
        "name": "job",
        "restart": "temporary",
        "command": ["/bin/sleep", "1000"],
        "process": {"expand_variables": True},
        "ready": {"type": "notify", "timeout_ms": 1000000},
        "time_limit_ms": 200,
    }
    response = cluster.request("PUT", "/v1/children/job?wait=completed", job)
    assert response.status == 409 and "time limit" in response.text, f"waited for: {response}"


@pytest.mark.cluster(servers=1, agents=2)
def test_the_output_of_a_run_is_read_from_the_node_where_it_ran(cluster):
    for node, other in (("n1", "n2"), ("n2", "n1")):
        cluster.run("uncordon", node)
        cluster.run("cordon", other)
        cluster.run("run", "job", "--attach", "--replace", "--", "/bin/echo", node)
    assert [run["node"] for run in runs_of(cluster, "job")] == ["n2", "n1"]
    for number in (1, 2):
        done = cluster.run("logs", "job", "--run", str(number))
        assert done.stdout == f"n{number}\n", f"output of run {number}"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_drain_waits_for_a_job_until_its_deadline(cluster):
    go = pathlib.Path(cluster.directory, "go")
    script = f"until [ -e {go} ]; do sleep 0.05; done"
    cluster.put({"name": "job", "restart": "temporary", "command": ["/bin/sh", "-c", script]})
    assert cluster.run("cordon", "n1").returncode == 0
    assert cluster.get("/v1/nodes/n1").json["eligible"] is False
    assert cluster.run("uncordon", "n1").returncode == 0
    done = cluster.run("drain", "n1", "--timeout", "300ms")
    assert done.returncode == 7 and "for job job to finish" in done.stderr, f"it waits: {done}"
    go.touch()
    assert cluster.run("drain", "n1").returncode == 0, "exit code after the job's end"
    go.unlink()
    cluster.run("uncordon", "n1")
    cluster.api("POST", "/v1/children/job/start?wait=running&stable_ms=0")
    done = cluster.run("drain", "n1", "--deadline", "1500ms")
    assert done.returncode == 1 and "'job' was stopped" in done.stderr, f"at the deadline: {done}"
    assert [run["state"] for run in runs_of(cluster, "job")] == ["failed", "succeeded"]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_job_succeeds_only_if_its_subprocesses_finish(cluster):
    def run(name, script, **fields):
        job = {"command": ["/bin/sh", "-c", script], "restart": "temporary", **fields}
        cluster.put(job | {"name": name}, wait=None)
        return cluster.wait_state(name, "completed", "failed")["run"]

    for mode in "main", "all":  # without and with a runner
        result = pathlib.Path(cluster.directory, mode)
        outlives = f"(while kill -0 $$; do sleep 0.05; done; sleep 0.1; : >{result}) &"
        slow = run(f"slow-{mode}", outlives, stop_mode=mode, shutdown_ms=600_000)
        assert slow["state"] == "succeeded" and result.exists(), slow
        cut = run(f"cut-{mode}", "sleep 1000 &", stop_mode=mode, shutdown_ms=100)
        assert (cut["state"], cut["failure"]) == ("failed", "unfinished"), cut["reason"]
    if cluster.node("n1")["containment"] == "weak":
        skip_part("a forking child needs cgroups")
        return
    pid_file = pathlib.Path(cluster.directory, "pid")
    forks = f"sleep 1000 & (until [ -e {pid_file}.go ]; do sleep 0.05; done) & echo $! >{pid_file}"
    cut = run(
        "cut-forking",
        forks,
        process={"forking": True, "pid_file": str(pid_file)},
        hooks={"after_start": [{"command": ["/bin/touch", f"{pid_file}.go"]}]},
        shutdown_ms=100,
    )
    assert (cut["state"], cut["failure"]) == ("failed", "unfinished"), cut["reason"]


@pytest.mark.cluster(servers=1, agents=2)
def test_a_job_whose_hooks_have_run_is_not_tried_on_another_node(cluster):
    trace = pathlib.Path(cluster.directory, "trace")
    hooks = {"before_start": [{"command": ["/bin/sh", "-c", f"echo ran >>{trace}"]}]}
    job = {"name": "job", "command": ["/no/such/program"], "restart": "temporary", "hooks": hooks}
    cluster.put(job, wait=None)
    assert cluster.wait_state("job", "failed")["failure"] == "bad_command"
    assert trace.read_text() == "ran\n", "the runs of its hook"
