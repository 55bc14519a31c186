"""Jobs on a schedule."""

import pathlib

import pytest

from tests.lib.harness import wait_until


def brood(cluster, *arguments, exits=0):
    done = cluster.run(*arguments)
    assert done.returncode == exits, f"brood {' '.join(arguments)}: {done.stderr}"
    return done.stdout + done.stderr


@pytest.mark.cluster(servers=3, agents=1)
def test_a_schedule_repeats_no_due_time_when_the_leader_dies(cluster):
    record = pathlib.Path(cluster.directory, "due")
    record.touch()
    script = f'echo "$BROOD_DUE_AT" >>{record}'
    brood(cluster, "run", "tick", "--every", "1s", "--", "/bin/sh", "-c", script)

    def await_runs(count):
        wait_until("it runs", lambda: len(record.read_text().split()) >= count)

    def is_idle():
        child = cluster.child("tick")
        return child["schedule"]["skipped"] and child["state"] == "completed" and child

    await_runs(1)
    cluster.kill(f"server-{cluster.leader()}")
    await_runs(len(record.read_text().split()) + 2)
    cluster.wait_ready()
    brood(cluster, "pause", "tick")
    schedule = wait_until("a due time is skipped", is_idle)["schedule"]
    due_times = record.read_text().split()
    assert due_times == sorted(set(due_times)), "the due times that ran"
    assert schedule["started"] == len(due_times), "runs that were started"
    metrics = cluster.get("/metrics", server=cluster.wait_leader()).text
    labels = '{name="tick",application="tick"}'
    assert f"brood_job_suspended{labels} 1" in metrics, metrics
    assert f"brood_job_last_success_timestamp_seconds{labels} 0" not in metrics, metrics


@pytest.mark.cluster(servers=1, agents=1)
def test_a_scheduled_job_runs_only_when_it_is_due_or_triggered(cluster):
    yearly = ["run", "report", "--schedule", "17 4 29 2 *", "--time-zone"]
    command = ["--", "/bin/sh", "-c", "echo made; exit 3"]
    assert "Mars/Base" in brood(cluster, *yearly, "Mars/Base", *command, exits=1), "the zone"
    for _ in range(2):
        assert "scheduled" in brood(cluster, *yearly, "UTC", *command), "its state"
    wait_until("it is planned", lambda: "-02-29T04:17" in brood(cluster, "show", "report"))
    assert cluster.child("report")["run"] is None
    assert "made" in brood(cluster, "trigger", "report", "--attach", exits=3), "its output"
    brood(cluster, "stop", "report")
    assert "scheduled" in brood(cluster, "start", "report"), "its state after a start"
    assert cluster.child("report")["run"]["number"] == 1
