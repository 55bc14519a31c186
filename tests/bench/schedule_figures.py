"""Schedules: their cost while nothing is due, and the time from a due time to a process."""

import datetime
import time

from tests.bench.bench import cpu_ns, group, percentile, report
from tests.bench.start_figures import COMMAND, COUNT, ENVIRONMENT, start_all
from tests.lib.harness import wait_until

IDLE_COUNT = 10000
IDLE_S = 20
PUNCTUAL_JOBS, PUNCTUAL_RUNS = 10, 300


def apply_jobs(cluster, count, schedule, **fields):
    """Returns the jobs once the leader has computed their first due times."""
    spec = {"command": COMMAND, "env": ENVIRONMENT, "schedule": schedule} | fields
    for first in range(0, count, 1000):
        last = min(count, first + 1000)
        cluster.apply([spec | {"name": f"job-{i:05}"} for i in range(first, last)])

    def planned():
        jobs = cluster.children(specs=False)
        return all(job["schedule"]["next_due_at"] for job in jobs) and jobs

    return wait_until("all are planned", planned, 60, 0.2)


def seconds_of(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def report_idle(cluster, name):
    pid = cluster.pid(f"server-{cluster.leader()}")
    time.sleep(3)  # for snapshots and the release of memory
    before = cpu_ns(pid)
    time.sleep(IDLE_S)
    report(name, (cpu_ns(pid) - before) / IDLE_S / 1000, "us/s")


def idle(cluster):
    report_idle(cluster, "idle_leader_without_schedules")
    apply_jobs(cluster, IDLE_COUNT, {"cron": "17 4 29 2 *"})
    report_idle(cluster, "idle_leader_10000_schedules")


def punctuality(cluster):
    """The process reads the clock itself."""
    record = f"{cluster.directory}/starts"
    script = f'echo "$BROOD_DUE_AT $EPOCHREALTIME" >>{record}'
    apply_jobs(cluster, PUNCTUAL_JOBS, {"every_ms": 1000}, command=["/bin/bash", "-c", script])
    time.sleep(PUNCTUAL_RUNS / PUNCTUAL_JOBS + 1)
    with open(record, encoding="ascii") as file:
        delays = [float(began) - seconds_of(due) for due, began in map(str.split, file)]
    for part in (50, 99):
        report(f"due_to_started_p{part}", percentile(delays, part / 100) * 1000, "ms")


def burst(cluster):
    # Due times are multiples of the interval. Choose one of about three weeks that has a multiple
    # in a few seconds, so that the jobs are due exactly once during the measurement.
    due_ms = int(time.time() + 8) * 1000
    parts = next(n for n in range(1000, 1 << 20) if due_ms % n < 500)
    jobs = apply_jobs(cluster, COUNT, {"every_ms": due_ms // parts})
    due, leader = seconds_of(jobs[0]["schedule"]["next_due_at"]), cluster.leader()
    wait_s = due - time.time()
    assert 0 < wait_s <= 8, "the jobs were not ready before their due time"
    time.sleep(wait_s)
    # The metrics have six lines for each job, so they would cost more than in `start_all`.
    wait_until(
        "all run",
        lambda: cluster.api("GET", "/v1/applications/default", server=leader)["counts"]["by_state"]
        == {"running": COUNT},
        60,
        0.025,
    )
    report("due_1000_all_running", (time.time() - due) * 1000, "ms")


def apply_as_many(cluster):
    report("due_1000_applied_instead", start_all(cluster, "beside_schedules")[1] * 1000, "ms")


@group
def schedule_figures(bench):
    """An idle leader with 10,000 schedules, punctuality, and 1000 jobs that are due at once."""
    for measure in (idle, punctuality, burst, apply_as_many):
        cluster = bench.cluster(servers=3, agents=3)
        try:
            measure(cluster)
        finally:
            cluster.stop()
