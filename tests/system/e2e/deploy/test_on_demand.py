"""Services with `count: on_demand`: keys, sleep, limits and releases."""

from urllib.parse import quote

import pytest

from tests.lib.cluster import child_path
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.security.test_authorization import holder

# Counts its calls. After the message "stay", it declines one hand-off.
COUNTER = """
import json, os
count, stays = 0, False
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "end_handoff":
        count = message["state"][0]
        continue
    if message["type"] == "message":
        count, stays = count + 1, message["body"] == "stay"
        reply = {"type": "reply", "body": [os.environ["BROOD_KEY"], os.environ["V"], count]}
    else:
        reply = {"type": "ignore"} if stays else {"type": "resume", "state": [count, "x" * 600]}
        stays = False
    os.write(3, json.dumps(reply | {"id": message["id"]}).encode() + b"\\n")
"""


def deploy(cluster, version="1", status=200, **fields):
    entry = {
        "count": "on_demand",
        "command": ["/usr/bin/python3", "-Sc", COUNTER],
        "channel": True,
        "env": {"V": version},
        "handoff_timeout_ms": 30000,
    }
    may_never_be_ready = bool(fields.keys() & {"command", "ready"})
    if may_never_be_ready and status == 200 and cluster.get("/v1/services/room").status == 404:
        return cluster.put_untried_service("room", entry | fields)
    response = cluster.api("PUT", "/v1/services/room", entry | fields, status)
    if not may_never_be_ready:
        cluster.wait_tried()
    return response


def path(key):
    return "/v1/services/room/keys/" + quote(key, safe="")


def call(cluster, key, status=200, body=b"1", **options):
    return cluster.api("POST", path(key) + "/call?timeout_ms=30000", body, status, **options)


def wait_asleep(cluster, count):
    wait_until(
        f"{count} workers sleep",
        lambda: cluster.api("GET", "/v1/services/room")["sleeping"] == count,
    )


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_a_worker_sleeps_and_wakes_with_its_state_in_the_current_release(cluster):
    key = "Zoë/ann@example.com?"
    caller = {
        "headers": holder(cluster, "app", "call prefix:room"),
        "server": cluster.wait_leader() % 3 + 1,
    }
    deploy(cluster, on_demand={"idle_ms": 200, "key_pattern": ".+"})
    assert call(cluster, key, body=b'"stay"', **caller) == [key, "1", 1]
    wait_asleep(cluster, 1)
    assert "handoff_ignored" in [event["type"] for event in cluster.events()]
    assert cluster.run("ps").stdout.splitlines()[1].endswith("on demand: 0 awake, 1 asleep")
    deploy(cluster, "2", on_demand={"key_pattern": ".+"})
    assert call(cluster, key, **caller) == [key, "2", 2]
    cluster.api("DELETE", path(key), status=403, **caller)
    cluster.api("DELETE", path(key) + "?wait")
    assert cluster.run("call", f"room/{key}", "1").stdout.strip().endswith("1]")


@pytest.mark.cluster(servers=1, agents=1)
def test_each_limit_of_an_on_demand_service_is_named_in_its_refusal(cluster):
    def expect_refusal(limit):
        problem = call(cluster, "c", 429)
        assert limit in problem["detail"] and problem["delivered"] == "no"

    deploy(cluster)
    for key in "ab":
        call(cluster, key)
    deploy(cluster, on_demand={"max_workers": 2, "idle_ms": 200}, update={"stable_ms": 0})
    wait_asleep(cluster, 2)
    expect_refusal("max_workers")
    deploy(cluster, on_demand={"max_state_bytes": 1024})
    expect_refusal("max_state_bytes")
    assert call(cluster, "a") == ["a", "1", 2]
    problem = call(cluster, "x" * 129, 400)
    assert (problem["field"], problem["delivered"]) == ("/key", "no")
    deploy(cluster, status=409, count=1)
    cluster.api("POST", "/v1/workloads?wait", {"verb": "stop", "names": ["room"]})
    assert "is stopped" in call(cluster, "b", 409)["detail"]
    cluster.api("POST", "/v1/workloads?wait", {"verb": "start", "names": ["room"]})
    assert call(cluster, "b") == ["b", "1", 2]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_key_survives_a_removal_that_is_undone_and_ends_when_it_expires(cluster):
    deploy(cluster, update={"stable_ms": 0})
    call(cluster, "a")
    [worker] = cluster.children("service=room")
    assert cluster.run("stop", worker["name"]).returncode == 0
    assert [each["state"] for each in cluster.children("service=room")] == ["stopped"]
    assert cluster.run("rm", "room").returncode == 0
    assert cluster.run("rollback", "room").returncode == 0
    assert call(cluster, "a") == ["a", "1", 2]
    deploy(cluster, on_demand={"idle_ms": 100, "expire_ms": 100}, update={"stable_ms": 0})
    wait_until("the key has expired", lambda: not cluster.children("service=room"))
    assert call(cluster, "a") == ["a", "1", 1]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_worker_without_a_channel_sleeps_when_it_exits_successfully(cluster):
    deploy(
        cluster,
        channel=False,
        command=["/bin/sleep", "1000"],
        ports={"http": 0},
        success_signals=["SIGUSR1"],
    )
    first = cluster.api("PUT", path("a"))
    assert first["address"] and first["ports"]["http"] > 0
    assert cluster.api("PUT", path("a"))["fence"] == first["fence"]
    cluster.api("POST", child_path(first["name"]) + "/signal", {"signal": "SIGUSR1"})
    wait_asleep(cluster, 1)
    assert cluster.api("PUT", path("a"))["fence"] > first["fence"]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_worker_that_starts_slowly_gets_its_call_before_it_sleeps_again(cluster):
    slow = ["/usr/bin/python3", "-Sc", "import time; time.sleep(1)" + COUNTER]
    deploy(cluster, command=slow, on_demand={"idle_ms": 100})
    call(cluster, "a")
    wait_asleep(cluster, 1)
    assert call(cluster, "a") == ["a", "1", 2]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_worker_that_crashes_on_its_state_keeps_it_and_is_a_problem(cluster):
    deploy(cluster, on_demand={"idle_ms": 200})
    call(cluster, "a")
    wait_asleep(cluster, 1)
    crashes = ["/bin/sh", "-c", "read -r state <&3; sleep 0.2; exit 1"]
    deploy(cluster, command=crashes, restart_limit={"max": 0}, update={"on_failure": "continue"})
    name = cluster.api("PUT", path("a") + "?async", status=202)["name"]
    wait_until(
        "it is started again after its restart limit",
        lambda: [event["type"] for event in cluster.events()].count("assigned") >= 3,
    )
    wait_until("status reports it", lambda: name in cluster.run("status").stdout)
    deploy(cluster, "3")
    assert call(cluster, "a") == ["a", "3", 2]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_call_backs_off_from_a_worker_that_exits_without_reading_it(cluster):
    deploy(cluster, command=["/bin/true"])
    cluster.api("POST", path("a") + "/call?timeout_ms=2000", b"1", (409, 503, 504))
    starts = wait_until(
        "it has started", lambda: [event["type"] for event in cluster.events()].count("assigned")
    )
    assert starts <= 8

    def is_reported():
        if "child_incident" in cluster.problems():
            return True
        cluster.api("POST", path("a") + "/call?timeout_ms=8000", b"1", (409, 503, 504))
        return False

    wait_until("it is a problem", is_reported)
