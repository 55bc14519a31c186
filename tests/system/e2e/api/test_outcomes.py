"""Every slow write accepts ?wait, and curl and the command line get the same outcome."""

import concurrent.futures
import json
import pathlib

import pytest


SLEEP = {"command": ["/bin/sleep", "100000"]}


def waited(cluster, method, path, body=None, status=200, outcome="succeeded"):
    path += "&wait" if "?" in path else "?wait"
    response = cluster.api(method, f"/v1/{path}", body, status=status, timeout=60)
    assert response["outcome"] == outcome, f"the outcome of {method} {path}"
    return response


def manifest(version, canary=0, **fields):
    entry = SLEEP | {"name": "web", "count": 2, "env": {"V": version}} | fields
    return {
        "application": "shop",
        "children": [entry],
        "update": {"stable_ms": 0, "canary": canary},
    }


@pytest.mark.cluster(servers=1, agents=2)
def test_every_request_to_a_service_has_taken_effect_when_its_wait_ends(cluster):
    def versions():
        return [child["spec"]["env"]["V"] for child in cluster.children("state=running")]

    waited(cluster, "POST", "apply", manifest("1", reload={"signal": "SIGCONT", "settle_ms": 0}))
    waited(cluster, "POST", "workloads", {"verb": "reload", "applications": ["shop"]})
    assert cluster.child("web-1")["reload"]["state"] == "done"
    canary = waited(cluster, "POST", "apply", manifest("2", 1), 409, "awaits_promotion")
    waited(cluster, "POST", f"rollouts/{canary['rollout']}/promote")
    assert versions() == ["2"] * 2, "after the promotion"
    waited(cluster, "POST", "applications/shop/rollback")
    waited(cluster, "POST", "services/web/scale", {"count": 3})
    assert versions() == ["1"] * 3, "after the rollback and scaling"
    changed = waited(cluster, "PATCH", "services/web", {"secrets": {"KEY": "sesame"}})
    assert changed["result"]["state"] == "succeeded", "the rollout of a secret"
    assert waited(cluster, "POST", "nodes/n1/drain")["children"] == 0, "children on n1"
    waited(cluster, "POST", "workloads", {"verb": "stop", "names": ["web"]})
    assert cluster.api("GET", "/v1/services/web")["state"] == "stopped", "after stop"
    for _ in range(2):
        waited(cluster, "POST", "apply", manifest("3"), outcome="not_tried")
    waited(cluster, "POST", "applications/shop/start")
    assert cluster.api("GET", "/v1/services/web")["state"] == "ready", "after start"
    waited(cluster, "POST", "nodes/n2/drain", None, 409, "blocked")
    waited(cluster, "DELETE", "applications/shop?forget&force")
    assert cluster.children() == [], "after the removal"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_killed_replica_is_reported_to_both_clients(cluster):
    for version, kills in (("1", False), ("2", True), ("2", False)):
        stubborn = manifest(version, stop_signal="SIGCONT", shutdown_ms=100)
        assert ("killed" in waited(cluster, "POST", "apply", stubborn)["detail"]) == kills
    waited(cluster, "POST", "applications/shop/restart", outcome="killed")
    assert cluster.run("restart", "web").returncode == 11
    waited(cluster, "DELETE", "services/web", outcome="killed")
    waited(cluster, "POST", "apply", stubborn)
    waited(cluster, "DELETE", "applications/shop", outcome="killed")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_run_is_waited_for_and_an_invalid_wait_writes_nothing(cluster):
    job = {"restart": "temporary", "command": ["/bin/false"]}
    cluster.api("POST", "/v1/children/job/runs?wait=drained", job, status=400)
    assert cluster.children() == [], "after the refusal"
    waited(cluster, "POST", "children/job/runs", job, 409, "failed")
    nightly = {"command": ["/bin/true"], "schedule": {"cron": "17 4 29 2 *"}}
    created = waited(cluster, "PUT", "children/nightly", nightly, 201)
    assert created["waiting_for"] == "schedule", "what it waits for"
    triggered = waited(cluster, "POST", "children/nightly/trigger")
    assert triggered["run"]["state"] == "succeeded"
    cluster.api("POST", "/v1/children/nightly/pause")
    rows = [line.split()[:2] for line in cluster.run("ps").stdout.splitlines()]
    assert ["nightly", "completed,paused"] in rows, rows


@pytest.mark.cluster(servers=1, agents=2)
def test_a_resent_request_reports_the_kill_that_the_original_caused(cluster):
    stubborn = {"stop_signal": "SIGCONT", "shutdown_ms": 100}
    waited(cluster, "POST", "apply", manifest("1", **stubborn))

    def send_twice(path, body=None):
        for attempt in range(2):
            response = cluster.request(
                "POST", f"/v1/{path}?wait", body, headers={"Idempotency-Key": path}, timeout=60
            )
            assert response.json["outcome"] == ("succeeded" if path == "apply" else "killed")
            assert "killed" in response.json["detail"], f"attempt {attempt} of {path}"
        original = int(response.headers["X-Brood-Original-Index"])
        assert original < response.index, f"the original of {path} has the index {original}"

    send_twice("apply", manifest("2", **stubborn))
    send_twice(f"nodes/{cluster.child('web-0')['node']}/drain")
    cluster.wait_all_running(2)
    send_twice("applications/shop/stop")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_restart_or_one_off_job_without_a_node_has_no_later_effect(cluster):
    pid = waited(cluster, "PUT", "children/db", SLEEP, 201)["pid"]
    job = ("run", "task", "--like", "db", "--", "/bin/true")
    cluster.api("POST", "/v1/nodes/n1/cordon")
    assert cluster.run("restart", "db").returncode == 4
    assert cluster.run(*job).returncode == 5
    cluster.api("POST", "/v1/nodes/n1/uncordon")
    assert cluster.child("task")["state"] == "stopped", "the job"
    assert cluster.child("db")["pid"] == pid, "the process"
    assert cluster.run(*job).returncode == 0, "the exit code of another run"


@pytest.mark.cluster(servers=1, agents=0)
def test_the_output_of_too_many_replicas_is_not_merged(cluster):
    cluster.api("POST", "/v1/apply", manifest("1", count=256))
    assert cluster.get("/v1/logs?about=web").status == 200, "at the limit"
    cluster.api("POST", "/v1/apply", manifest("1", name="big", count=257))
    assert cluster.get("/v1/logs?about=big").json["code"] == "limit", "above it"


@pytest.mark.cluster(servers=1, agents=1)
def test_apply_says_that_a_job_was_not_run_only_if_that_is_true(cluster):
    gate = pathlib.Path(cluster.directory, "gate")
    job = {"name": "migrate", "restart": "temporary", "command": ["/usr/bin/test", "-e", str(gate)]}
    text = json.dumps({"children": [job], "update": {"stable_ms": 0}})
    assert cluster.run("apply", "-f", "-", stdin=text).returncode != 0, "a failed job succeeded"
    gate.touch()
    for is_skipped in (False, True):
        done = cluster.run("apply", "-f", "-", stdin=text)
        assert (done.returncode, "not run again" in done.stdout) == (0, is_skipped), str(done)


@pytest.mark.cluster(servers=1, agents=2)
def test_a_rebalance_is_waited_for_until_the_moved_child_is_ready(cluster):
    gate = pathlib.Path(cluster.directory, "gate")
    ready = {"type": "command", "command": ["/usr/bin/test", "-e", str(gate)], "timeout_ms": 600000}
    gate.touch()
    cluster.api("POST", "/v1/nodes/n2/cordon")
    waited(cluster, "POST", "apply", manifest("1", ready=ready))
    cluster.api("POST", "/v1/nodes/n2/uncordon")
    gate.unlink()
    assert cluster.run("rebalance", "--timeout", "500ms").returncode == 7
    cluster.api("POST", "/v1/rebalance?wait&timeout_ms=100", status=504)
    gate.touch()
    waited(cluster, "POST", "rebalance")
    nodes = {child["node"] for child in cluster.children("state=running")}
    assert nodes == {"n1", "n2"}, "the nodes of the running replicas"
    assert cluster.run("rebalance", "--wait").returncode == 0


@pytest.mark.cluster(servers=3, agents=1, restart=False)
def test_a_command_keeps_waiting_when_the_leader_is_killed(cluster):
    gate = pathlib.Path(cluster.directory, "gate")
    ready = {"type": "command", "command": ["/usr/bin/test", "-e", str(gate)], "timeout_ms": 600000}
    cluster.put(SLEEP | {"name": "db", "ready": ready}, wait=None)
    waited(cluster, "POST", "children/db/stop")
    leader = cluster.wait_leader()
    with concurrent.futures.ThreadPoolExecutor() as threads:
        start = threads.submit(cluster.run, "start", "db", server=leader, timeout=60)
        cluster.wait_state("db", "starting")
        cluster.kill(f"server-{leader}")
        cluster.wait_leader(leader)
        assert not start.done(), "the command ended before the child was ready"
        gate.touch()
    assert start.result().returncode == 0, f"the exit code of {start.result()}"
