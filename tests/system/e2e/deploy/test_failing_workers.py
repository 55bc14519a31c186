"""Workers that fail: they sleep, are tried again, and judge only releases that broke them."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_on_demand import COUNTER, call, deploy, path, wait_asleep

pytestmark = pytest.mark.cluster(servers=1, agents=1)


@pytest.mark.cluster(kind=ManagedCluster, agents=1)
def test_a_failed_worker_sleeps_and_the_next_request_tries_again(cluster):
    follower, top = cluster.wait_leader() % 3 + 1, cluster.public_directory()
    deploy(cluster, cwd=f"{top}/${{BROOD_KEY}}", on_demand={"idle_ms": 200, "max_running": 1})
    problem = call(cluster, "a", 503, server=follower)
    assert "working directory" in problem["detail"] and "brood restart" not in problem["detail"]
    assert cluster.api("PUT", path("b"), status=503)["outcome"] == "failed"
    wait_asleep(cluster, 2)
    assert "workers_down" in cluster.problems()

    call(cluster, "a", 503, server=follower)
    (top / "a").mkdir()
    assert call(cluster, "a", server=follower) == ["a", "1", 1]
    assert "workers_down" not in cluster.problems()


def test_a_worker_that_is_not_ready_stays_awake_only_while_a_request_waits(cluster, tmp_path):
    ready = {"type": "command", "command": ["/usr/bin/test", "-e", f"{tmp_path}/ready"]}
    deploy(cluster, ready=ready | {"timeout_ms": 600000}, on_demand={"idle_ms": 100})
    with ThreadPoolExecutor() as pool:
        put = pool.submit(cluster.api, "PUT", path("put"))
        reply = pool.submit(call, cluster, "call")
        wait_until("both start", lambda: cluster.api("GET", "/v1/services/room")["replicas"] == 2)
        name = cluster.api("PUT", path("abandoned") + "?async", status=202)["name"]
        wait_asleep(cluster, 1)
        assert [event["name"] for event in cluster.events() if event["type"] == "idle"] == [name]
        (tmp_path / "ready").touch()
        assert put.result()["address"]
        assert reply.result() == ["call", "1", 1]


def test_a_successful_exit_before_readiness_is_a_failed_start(cluster):
    deploy(cluster, command=["/bin/true"], channel=False, ports={"http": 0}, expose="http")
    cluster.api("PUT", path("a") + "?async", status=202)
    wait_until("status names it", lambda: "before it was ready" in cluster.run("status").stdout)


def test_a_worker_that_ignores_its_handoff_is_reported_and_left_running(cluster):
    script = '[ "$BROOD_KEY" = deaf ] && exec sleep 1000; exec /usr/bin/python3 -Sc "$0"'
    command = ["/bin/sh", "-c", script, COUNTER]
    deploy(cluster, command=command, handoff_timeout_ms=2000, on_demand={"idle_ms": 100})
    name = cluster.api("PUT", path("deaf"))["name"]
    wait_until("status names it", lambda: "could not sleep" in cluster.run("status").stdout)
    for _ in range(2):  # each takes longer than `idle`
        call(cluster, "other")
        wait_asleep(cluster, 1)
    events = [event["type"] for event in cluster.events() if event["name"] == name]
    assert events.count("handoff_failed") == 1
    assert cluster.api("GET", path("deaf"))["state"] == "running"


def test_a_release_to_sleepers_is_rolled_back_only_if_it_is_at_fault(cluster, tmp_path):
    def apply(version, command):
        entry = {
            "name": "room",
            "count": "on_demand",
            "command": command,
            "channel": True,
            "cwd": f"{tmp_path}/${{BROOD_KEY}}",
            "env": {"V": version},
            "handoff_timeout_ms": 30000,
            "on_demand": {"idle_ms": 200},
        }
        (tmp_path / "room.json").write_text(json.dumps(entry))
        return cluster.run("apply", "-f", str(tmp_path / "room.json"))

    counter = ["/usr/bin/python3", "-Sc", COUNTER]
    assert apply("1", counter).returncode == 0
    for count, key in enumerate("ab", 1):
        (tmp_path / key).mkdir()
        call(cluster, key)
        wait_asleep(cluster, count)
    (tmp_path / "b").rmdir()
    assert apply("2", counter).returncode == 0
    wait_asleep(cluster, 2)

    broken = apply("3", ["/no/such/program"])
    assert broken.returncode != 0 and "rolled back" in broken.stderr
    assert call(cluster, "a") == ["a", "2", 2]

    cluster.api("POST", "/v1/services/room/stop?wait")
    untried = apply("4", counter)
    assert untried.returncode == 0 and "stopped" in untried.stderr
