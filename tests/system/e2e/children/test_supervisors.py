"""Supervisors: strategies, restart limits, and one failing child among many healthy ones."""

import os
import signal
import time

import pytest

from tests.lib.harness import assert_stays, remark, wait_until

# 60 shows more, and takes as long
LOOPER_SECONDS = float(os.environ.get("BROOD_LOOPER_SECONDS", "12"))


def words_since(cluster, names, since_ns):
    """What these witnesses said after a moment, as (ns, word, name), in the order of time."""
    return sorted(
        (ns, word, name)
        for name in names
        for word, _, _, ns, _ in cluster.witness_logs().get(name, [])
        if ns >= since_ns and word in ("start", "end")
    )


def restart_of(cluster, names, since_ns):
    """Names in the order in which they ended, and in which they started; no start lies before an
    end."""
    words = words_since(cluster, names, since_ns)
    ends = [name for _, word, name in words if word == "end"]
    starts = [name for _, word, name in words if word == "start"]
    assert all(
        word == "end" for _, word, _ in words[: len(ends)]
    ), f"something started before all had ended: {words}"
    return ends, starts


def put_three(cluster, strategy, web_stop_ms=600, **limits):
    """db, cache and web of the application 'shop', each on a node of its own; they take a while to
    end. None is ready before it has written that it has started: the order of these lines is the
    order of the starts."""
    cluster.api("PUT", "/v1/applications/shop", dict(limits, strategy=strategy), status=201)
    names = ("db", "cache", "web")
    ready = {
        "type": "command",
        "command": [
            "/bin/sh",
            "-c",
            f'grep -q "^start $BROOD_FENCE " {cluster.witness_dir}/$BROOD_NAME',
        ],
    }
    for number, (name, stop_ms) in enumerate(zip(names, (600, 600, web_stop_ms)), 1):
        cluster.put(
            cluster.witness_spec(
                name,
                "beat=50",
                f"stop-ms={stop_ms}",
                application="shop",
                ready=ready,
                placement={
                    "prefer": [f"number == {number}"],
                    "apart_from": [other for other in names if other != name],
                },
            )
        )
    assert len({cluster.child(name)["node"] for name in names}) == 3, "nodes that they run on"
    return names


def all_run_again(cluster, names, fences, slow_seconds=30):
    def again():
        children = [cluster.child(name) for name in names]
        plan = cluster.api("GET", "/v1/applications/shop")["plan"]
        done = plan is None and all(
            child["state"] == "running" and child["fence"] > fences[child["spec"]["name"]]
            for child in children
        )
        return children if done else None

    return wait_until(f"{', '.join(names)} run again", again, slow_seconds * cluster.slow, 0.05)


def fences_of(cluster, names):
    return {name: cluster.child(name)["fence"] for name in names}


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, agents=3, lease_ms=10000)
def test_one_for_all_over_three_nodes_is_completed_though_the_leader_dies_in_the_middle(cluster):
    names = put_three(cluster, "one_for_all", web_stop_ms=2000)  # long enough to be seen stopping
    fences, since = fences_of(cluster, names), time.monotonic_ns()
    leader = cluster.leader()
    other = leader % 3 + 1
    os.kill(cluster.child("db")["pid"], signal.SIGKILL)
    wait_until(
        "web is being stopped",
        lambda: cluster.child("web", server=other)["state"] == "stopping",
        every=0.005,
    )
    shown = cluster.api("GET", "/v1/applications/shop", server=other)["plan"]
    assert (
        shown and shown["step"] == "stopping" and "'db' has terminated" in shown["reason"]
    ), f"the plan is not shown: {shown}"
    cluster.kill(f"server-{leader}")
    wait_until(
        "there is another leader",
        lambda: cluster.get("/v1/children/db", server=other).status == 200,
    )
    children = all_run_again(cluster, names, fences)
    ends, starts = restart_of(cluster, names, since)
    assert ends == ["web", "cache"], "order of their ends (db was killed)"
    assert starts == list(names), "order of their starts"
    assert [child["restarts"] for child in children] == [1, 0, 0], "restarts: db alone has crashed"
    wait_until(
        "the application's events tell it",
        lambda: [
            event["type"]
            for event in cluster.events(query="topic=application", server=other)
            if event["name"] == "shop"
        ][-3:]
        == ["restarting", "starting", "started"],
        every=0.1,
    )


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=3)
def test_rest_for_one_restarts_those_that_were_created_later(cluster):
    names = put_three(cluster, "rest_for_one")
    before, since = fences_of(cluster, names), time.monotonic_ns()
    os.kill(cluster.child("cache")["pid"], signal.SIGKILL)
    all_run_again(cluster, ("cache", "web"), before)
    ends, starts = restart_of(cluster, names, since)
    assert (ends, starts) == (["web"], ["cache", "web"]), "ends and starts after the end of 'cache'"
    assert cluster.child("db")["fence"] == before["db"], "the fence of 'db', which was first"

    # What is asked of one child leaves its siblings alone.
    before = fences_of(cluster, names)
    cluster.api("POST", "/v1/children/db/restart?wait=running")
    cluster.api("POST", "/v1/children/cache/stop?wait=stopped")
    assert (
        cluster.child("web")["fence"] == before["web"]
    ), "the fence of 'web' after its siblings were asked to restart and stop"
    cluster.api("POST", "/v1/children/cache/start?wait=running")
    before["db"] = cluster.child("db")["fence"]
    # An application may change its mind.
    cluster.api("PUT", "/v1/applications/shop", {"strategy": "one_for_one"})
    os.kill(cluster.child("db")["pid"], signal.SIGKILL)
    # Its agent may not have heard of that yet: then the servers place it anew, after two seconds.
    wait_until(
        "db runs again",
        lambda: cluster.child("db")["state"] == "running"
        and cluster.child("db")["fence"] > before["db"],
    )
    assert cluster.child("web")["fence"] == before["web"], "the fence of 'web' under one_for_one"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=3)
def test_exceeding_max_restarts_stops_the_child_or_all_siblings(cluster):
    quick = {
        "backoff": {"initial_ms": 10, "max_ms": 10},
        "restart_limit": {"max": 100, "within_ms": 1000},
    }

    def application(name, on_limit):
        cluster.api(
            "PUT",
            f"/v1/applications/{name}",
            {"max_restarts": 3, "max_seconds": 60, "on_limit": on_limit},
            status=201,
        )
        cluster.put(cluster.witness_spec(f"{name}-good", "beat=0", application=name))
        cluster.put(
            {
                "name": f"{name}-bad",
                "command": ["/bin/sh", "-c", "exit 3"],
                "application": name,
                **quick,
            },
            wait=None,
        )
        return cluster.wait_state(f"{name}-bad", "failed")

    bad = application("one", "stop_child")
    assert (
        "max_restarts allows (3 within 60 s)" in bad["reason"]
        and "exited with code 3" in bad["reason"]
    ), f"its reason is '{bad['reason']}'"
    assert cluster.child("one-good")["state"] == "running", "its sibling"
    bad = application("all", "stop_all")
    good = cluster.wait_state("all-good", "failed")
    assert (
        "'all-bad': exited with code 3" in good["reason"]
    ), f"the sibling's reason is '{good['reason']}'"
    shown = cluster.api("GET", "/v1/applications/all")
    assert (shown["counts"]["failed"], shown["counts"]["by_state"], shown["counts"]["by_node"]) == (
        2,
        {"failed": 2},
        {},
    )
    assert shown["reason"], "the supervisor says no reason"
    assert "at most 3 in 60 s, then stop_all" in cluster.run("show", "application/all").stdout

    assert_stays(
        "the sibling's state", lambda: cluster.child("all-good")["state"], 1, equal_to="failed"
    )
    # By hand all of it begins anew, with another count.
    cluster.api("POST", "/v1/children/all-good/start?wait=running")
    assert (
        cluster.api("GET", "/v1/applications/all")["reason"] == ""
    ), "its reason after a start by hand"
    before = cluster.child("one-bad")["restarts"]
    cluster.api("POST", "/v1/children/one-bad/start")
    wait_until("it was tried again", lambda: cluster.child("one-bad")["restarts"] >= before + 3)
    cluster.wait_state("one-bad", "failed")


@pytest.mark.timeout(60 + 2 * LOOPER_SECONDS)
@pytest.mark.cluster(servers=1, agents=3)
def test_a_crash_loop_does_not_affect_99_siblings(cluster):
    """BROOD_LOOPER_SECONDS: how long it is watched."""
    cluster.api(
        "PUT", "/v1/applications/crowd", {"max_restarts": 6, "max_seconds": 600}, status=201
    )
    cluster.apply([cluster.witness_spec("good", "beat=0", count=99)], application="crowd")
    cluster.wait_all_running(99)
    pids = {child["spec"]["name"]: child["pid"] for child in cluster.children("application=crowd")}
    crash = {
        "backoff": {"initial_ms": 200, "factor": 2.0, "max_ms": 1600, "jitter": 0},
        "restart_limit": {"max": 1000, "within_ms": 60000},
    }
    # One is given up by its application; the other has no such limit, and goes on backing off.
    cluster.put(
        cluster.witness_spec("limited", "code=3", "exit-after=1", application="crowd", **crash),
        wait=None,
    )
    cluster.put(cluster.witness_spec("endless", "code=3", "exit-after=1", **crash), wait=None)
    until = time.monotonic() + LOOPER_SECONDS
    while time.monotonic() < until:
        for child in cluster.children("application=crowd&prefix=good"):
            assert child["pid"] == pids[child["spec"]["name"]], f"pid of {child['spec']['name']}"
        time.sleep(0.5)
    wait_until("it has been started five times", lambda: len(cluster.starts("endless")) > 4)
    limited = cluster.wait_state("limited", "failed")
    assert (
        "max_restarts allows (6 within 600 s)" in limited["reason"]
        and "exited with code 3" in limited["reason"]
    ), f"its reason is '{limited['reason']}'"
    endless = cluster.child("endless")
    assert endless["state"] in (
        "backoff",
        "starting",
        "running",
    ), f"'endless' is {endless['state']}: {endless['reason']}"
    starts = [start[3] / 1e6 for start in cluster.starts("endless")]
    waits = [after - before for before, after in zip(starts, starts[1:])]
    for number, wait in enumerate(waits):
        least = 0 if number == 0 else min(1600, 200 * 2 ** (number - 1))
        assert (
            wait >= least - 1
        ), f"start {number + 2} came {wait:.0f} ms after the one before it, not {least} ms"
    remark(
        f"{len(cluster.starts('limited'))} starts of the one with a limit; the other's waits: "
        + ", ".join(f"{wait:.0f}" for wait in waits[:8])
        + " ms"
    )
    assert (
        len(cluster.starts("limited")) <= 8
    ), "it was started more often than its application allows"
    counts = cluster.api("GET", "/v1/applications/crowd")["counts"]
    assert (counts["by_state"], sum(counts["by_node"].values())) == (
        {"failed": 1, "running": 99},
        99,
    )


@pytest.mark.cluster(servers=1, agents=1)
def test_neither_a_surge_replica_nor_a_dead_warden_counts_against_a_supervisor(cluster):
    limit = {"strategy": "one_for_all", "max_restarts": 0, "on_limit": "stop_all"}
    cluster.api("PUT", "/v1/applications/shop", limit, status=(201,))

    def release(*command, stable_ms=600000, **fields):
        children = [
            {"name": "db", "command": ["sleep", "1000"]},
            {"name": "web", "command": command, **fields},
        ]
        applied = cluster.apply(children, application="shop", update={"stable_ms": stable_ms})
        return lambda: cluster.api("GET", "/v1/rollouts/" + applied["rollout"])["state"]

    def pids():
        return {child["pid"] for child in cluster.wait_all_running(2)}

    state = release("sleep", "1000", stable_ms=0)
    wait_until("the first release succeeds", lambda: state() == "succeeded")
    before = pids()
    state = release("false", update={"start_first": True})
    wait_until("the broken one is rolled back", lambda: state() == "rolled_back")
    assert pids() == before, "the processes"

    state = release("sleep", "2000")
    wait_until("a good one runs", lambda: pids() != before)
    before = pids()
    cluster.kill("warden-n1")
    wait_until("both run again", lambda: not pids() & before)
    assert state() == "running", "its rollout"


@pytest.mark.cluster(servers=1, agents=0)
def test_the_leader_completes_a_large_release_and_the_deletion_of_its_supervisor(cluster):
    manifests = [
        {"application": "big", "children": [{"name": name, "command": ["true"], "count": 600}]}
        for name in ("a", "b", "c")
    ]
    cluster.api("POST", "/v1/apply", {"manifests": manifests})
    wait_until("all exist", lambda: cluster.api("GET", "/v1/services/c")["replicas"] == 600, 60)
    cluster.api("DELETE", "/v1/applications/big?forget&force", None, 202)
    wait_until("it is gone", lambda: cluster.get("/v1/applications/big").status == 404, 60)
    assert cluster.get("/v1/services/c").status == 404
