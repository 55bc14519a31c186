"""A wrong time of day is reported, and does no lasting harm."""

import datetime
import pathlib
import time

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import assert_stays, wait_until

DAY_S = 86400


def set_clock(cluster, unit, seconds):
    step = pathlib.Path(cluster.directory, "step.new")
    step.write_text(str(seconds))
    step.rename(step.with_suffix(f".{unit}"))


def restart_with_own_clock(cluster, unit, *variables):
    """From now on, set_clock sets the time of day of this server or agent."""
    program = cluster.programs[unit]
    program.stop()
    program.wrapper = [
        "env",
        f"LD_PRELOAD={cluster.build}/tests/system/partitions/clock.so",
        f"BROOD_CLOCK_STEP={cluster.directory}/step.{unit}",
        *variables,
    ]
    program.start()
    cluster.wait_ready()


def days_ahead(date):
    return round((datetime.datetime.fromisoformat(date).timestamp() - time.time()) / DAY_S)


def run_job(cluster, name, retain_ms, wait=None):
    spec = {"name": name, "command": ["/bin/true"], "restart": "temporary", "retain_ms": retain_ms}
    cluster.put(spec, wait=wait)


def wait_removed(cluster, name):
    wait_until(f"{name} is removed", lambda: cluster.get(f"/v1/children/{name}").status == 404)


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_dates_follow_the_leaders_clock_and_durations_do_not(cluster):
    def is_due_in(days):
        date = cluster.child("hourly")["schedule"]["next_due_at"]
        return date and days_ahead(date) == days

    run_job(cluster, "kept", DAY_S * 1000, wait="completed")
    hourly = {"name": "hourly", "command": ["/bin/true"], "schedule": {"every_ms": 3600000}}
    cluster.put(hourly, wait=None)
    set_clock(cluster, "server-1", 50 * DAY_S)
    restart_with_own_clock(cluster, "server-1")
    cluster.api("PATCH", "/v1/cluster", {"maintenance_ms": 3600000})
    for days in (100, 0):
        set_clock(cluster, "server-1", days * DAY_S)
        wait_until("the schedule follows the clock", lambda: is_due_in(days))
        run_job(cluster, "brief", 300)
        wait_removed(cluster, "brief")
        assert days_ahead(cluster.events()[-1]["at"]) == days, "the date of the last event"
        assert cluster.child("kept"), "a job was removed before its time"
        assert "maintenance" in cluster.problems(), "maintenance ended before its time"


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_start_is_dated_by_the_servers_clock(cluster):
    set_clock(cluster, "agent-n1", -2 * DAY_S)
    restart_with_own_clock(cluster, "agent-n1")
    cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})
    assert days_ahead(cluster.child("web")["started_at"]) == 0, "the date of the start"


@pytest.mark.cluster(kind=Cluster, servers=3, agents=1)
def test_clock_skew_is_reported_until_it_is_corrected(cluster):
    def skews():
        return {code for code in cluster.problems() if code.endswith("clock_skew")}

    # The three clocks differ, so the result does not depend on which server leads.
    for unit, days in (("server-3", 2), ("agent-n1", -2)):
        set_clock(cluster, unit, days * DAY_S)
        restart_with_own_clock(cluster, unit)
    wait_until("both are reported", lambda: skews() == {"server_clock_skew", "node_clock_skew"})
    assert "behind" in wait_until(
        "details", lambda: cluster.problems().get("node_clock_skew")
    ), "wrong direction"
    for unit in ("server-3", "agent-n1"):
        set_clock(cluster, unit, 0)
    wait_until("neither is reported", lambda: not skews())


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_clocks_that_run_at_different_rates_are_reported(cluster):
    restart_with_own_clock(cluster, "server-1", "BROOD_CLOCK_RATE=1.03")
    problem = wait_until(
        "it is reported",
        lambda: cluster.problems().get("node_clock_rate"),
        60 * cluster.slow,
        every=0.5,
    )
    assert problem.startswith("n1: ") and "% slower" in problem, problem


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_jump_of_all_clocks_lengthens_no_run_and_expires_no_output(cluster):
    units = ("server-1", "agent-n1")
    top, go = pathlib.Path(cluster.data, "agent-n1"), pathlib.Path(cluster.directory, "go")
    for unit in units:
        restart_with_own_clock(cluster, unit)
    script = f"echo up; until test -e {go}; do sleep 0.2; done"
    cluster.put({"name": "job", "command": ["sh", "-c", script], "restart": "temporary"})
    for unit in units:
        set_clock(cluster, unit, 30 * DAY_S)

    def agent_has_followed():
        name = f"probe-{time.monotonic_ns()}"
        run_job(cluster, name, DAY_S * 1000, wait="completed")
        return days_ahead(cluster.child(name)["started_at"]) == 30

    wait_until("the agent uses the new date", agent_has_followed, every=0.5)
    go.touch()
    ended_at = wait_until("the run has ended", lambda: cluster.child("job")["run"]["ended_at"])
    assert days_ahead(ended_at) == 0, "the end, by the clock of the start"
    cluster.api("DELETE", "/v1/children/job?wait")
    wait_until("a sweep", lambda: not (top / "data/job").exists(), every=0.2)
    assert_stays("the output is kept", (top / "logs/job/output.log").exists, 0.5)
