"""Keys and stored states as resources: patterns, lists, repairs, output and limits."""

import os
import signal
import subprocess

import pytest

from tests.lib.cluster import child_path
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_on_demand import call, path, wait_asleep
from tests.system.e2e.security.test_authorization import holder

# Replies with its state. Any body but null replaces that state first.
REGISTER = """
import json, os
state = None
print("started", os.environ.get("BROOD_KEY"), os.environ["BROOD_EPOCH"], flush=True)
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "end_handoff":
        state = message.get("state")
        continue
    reply = {"type": "reply", "id": message["id"]}
    if message.get("body") is not None:
        state = reply["state"] = message["body"]
    os.write(3, json.dumps(reply | {"body": state}).encode() + b"\\n")
"""
SPEC = {"command": ["/usr/bin/python3", "-Sc", REGISTER], "channel": True}
PRECISE = '["private",12345678901234567890123,0.10000000000000000001]'

pytestmark = pytest.mark.cluster(servers=1, agents=1)


def deploy(cluster, status=200, env=None, **on_demand):
    entry = {"count": "on_demand", "on_demand": on_demand, "env": env, "update": {"stable_ms": 0}}
    return cluster.api("PUT", "/v1/services/room?wait", SPEC | entry, status)


def output(cluster, line, **options):
    result = cluster.run(*line.split(), **options)
    assert result.returncode == 0, result.stderr
    return result.stdout


def test_a_pattern_restricts_new_keys_and_no_key_leaves_a_path(cluster):
    assert deploy(cluster, 400, key_pattern="(a")["field"].endswith("/on_demand/key_pattern")
    deploy(cluster)
    assert "key_pattern" in call(cluster, "../up", 400)["detail"]
    assert cluster.api("PUT", path("-rf") + "/state", b"1", 400)["field"] == "/key"
    deploy(cluster, key_pattern=".+")
    cluster.api("PUT", path("a b") + "/state", b"7")
    deploy(cluster, key_pattern=r"\d+")
    assert call(cluster, "a b", body=b"null") == 7
    call(cluster, "1x", 400)

    deploy(cluster, key_pattern=".+")
    call(cluster, "../up")
    home = {"HOME": "/srv/${BROOD_KEY}"}
    (failed,) = deploy(cluster, env=home, key_pattern=".+")["result"]["failed_keys"]
    assert "must not contain '/'" in failed["reason"]
    cluster.api("DELETE", path("../up") + "?wait")
    assert "must not contain '/'" in call(cluster, "../up", 400)["detail"]


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_only_an_operator_sees_a_state_and_a_replacement_takes_effect_at_once(cluster):
    follower = cluster.wait_leader() % 3 + 1
    rules = ("operate prefix:room", "read all", "call all", "operate prefix:other")
    operator, *others = (holder(cluster, f"t{at}", rule) for at, rule in enumerate(rules))
    deploy(cluster)
    cluster.api("PUT", "/v1/children/rooms", SPEC, 201)

    def ask(method, target, body=None, status=200, headers=None):
        response = cluster.request(method, target, body, follower, operator | (headers or {}))
        assert response.status == status, response
        return response

    for owner, callee in ((path("a"), path("a")), ("/v1/children/rooms", "/v1/names/rooms")):
        state, callee = owner + "/state", callee + "/call?timeout_ms=30000"
        ask("GET", state, status=404)
        ask("POST", callee, b"1")
        outdated = ask("GET", state).headers["ETag"]
        ask("POST", callee, b"2")
        ask("PUT", state, b"3", 412, {"If-Match": outdated})
        ask("PUT", state, b"3", 412, {"If-None-Match": "*"})
        ask("PUT", state, b"{", 400)
        ask("PUT", state, ["x" * 65536], 413)
        ask("PUT", state + "?dry_run", b"3")
        current = ask("GET", state)
        assert current.json == 2
        written = ask("PUT", state, b"[\n3]", headers={"If-Match": current.headers["ETag"]})
        assert ask("POST", callee, b"null").json == [3]
        ask("DELETE", state, headers={"If-Match": written.headers["ETag"]})
        assert ask("POST", callee, b"null").json is None
        ask("PUT", state, PRECISE.encode(), headers={"If-None-Match": "*"})
        assert ask("GET", state).text.strip() == PRECISE

    ask("PUT", path("asleep") + "/state", PRECISE.encode())
    sleeper = child_path("room/asleep")
    for other in others:
        for owner in (path("asleep"), sleeper):
            for method, body in (("GET", None), ("PUT", b"1"), ("DELETE", None)):
                ask(method, owner + "/state", body, 403, other)
    ask("GET", sleeper + "/logs", status=403, headers=others[-1])
    for view in ("services/room/keys", "children", "export", "events?follow=false&after=0"):
        assert '"private"' not in ask("GET", "/v1/" + view).text.replace("\\", "")
    audited = 'outcome=done method=GET path="/v1/children/rooms/state"'
    wait_until("the read is audited", lambda: audited in cluster.server(follower).log_text())
    assert not any("12345678901234567890123" in server.log_text() for server in cluster.running())


def test_a_replacement_does_not_succeed_while_the_old_process_runs(cluster):
    stubborn = SPEC | {"stop_signal": "SIGCONT", "shutdown_ms": 600000}
    cluster.api("PUT", "/v1/children/web", stubborn, 201)
    cluster.api("POST", "/v1/names/web/call?timeout_ms=30000", b"1")
    pid = cluster.child("web")["pid"]
    cluster.api("PUT", "/v1/children/web/state?timeout_ms=200", b"2", 504)
    os.kill(pid, signal.SIGKILL)
    wait_until("it is replaced", lambda: cluster.child("web")["pid"] not in (pid, None))
    assert cluster.api("POST", "/v1/names/web/call?timeout_ms=30000", b"null") == 2
    cluster.api("PUT", "/v1/children/web?wait", SPEC)  # so that the cluster can stop


def test_pages_list_each_key_once_and_wake_none(cluster):
    deploy(cluster)
    keys = {f"k{number}" for number in range(210)}
    for key in keys:
        cluster.api("PUT", path(key) + "/state", b"1")
    call(cluster, "k7")
    listed, cursor = [], ""
    while cursor is not None:
        page = cluster.api("GET", f"/v1/services/room/keys?limit=70&cursor={cursor}")
        assert len(page["items"]) == 70
        listed += [worker["key"] for worker in page["items"]]
        cursor = page["next_cursor"]
    assert sorted(listed) == sorted(keys)
    assert output(cluster, "ps room -o name").split() == [f"room/{key}" for key in listed]
    assert output(cluster, "complete show room/k20").split() == [
        f"room/{key}" for key in listed if key.startswith("k20")
    ]
    assert [cluster.api("GET", path(key))["asleep"] for key in ("k7", "k8")] == [False, True]
    assert output(cluster, "ps room --state asleep -o name").split() == [
        f"room/{key}" for key in listed if key != "k7"
    ]
    assert "'service'" in cluster.api("GET", "/v1/children?state=asleep", status=400)["detail"]
    cluster.api("GET", path("unknown"), status=404)
    assert cluster.api("GET", "/v1/services/room")["sleeping"] == 209


def test_commands_take_the_key_of_a_sleeping_worker(cluster):
    deploy(cluster, idle_ms=200)
    for line in ("1 --idempotency-key once", "2", "1 --idempotency-key once"):
        output(cluster, "call room/ann -t 30s " + line)
    wait_asleep(cluster, 1)
    assert output(cluster, "state show room/ann") == "2\n"
    output(cluster, "state set room/ann -", stdin=PRECISE)
    assert output(cluster, "state show room/ann -o yaml") == PRECISE + "\n"
    for line in ("logs room/ann", "logs child/room/ann --previous"):
        assert "started ann" in output(cluster, line)
    for line in ("show room/ann", "ps room/ann", "ps room"):
        assert "asleep" in output(cluster, line)
    for key in ("..", ".", ""):
        assert cluster.run("rm", f"room/{key}").returncode == 2

    follow = [cluster.brood, "--server", cluster.url(1), *"logs room/ann -fn1".split()]
    with subprocess.Popen(follow, stdout=subprocess.PIPE, text=True) as follower:
        assert "started ann" in follower.stdout.readline()
        epoch = cluster.api("PUT", path("ann"))["epoch"]
        assert follower.stdout.readline() == f"started ann {epoch}\n"
        wait_asleep(cluster, 1)
        output(cluster, "rm room/ann")
    assert follower.returncode == 0
    cluster.api("GET", path("ann"), status=404)
    epoch = cluster.api("PUT", path("ann"))["epoch"]
    wait_asleep(cluster, 1)
    assert output(cluster, "logs room/ann") == f"started ann {epoch}\n"


def test_a_near_limit_is_a_warning_and_refusals_are_an_error_until_there_is_room(cluster):
    def codes():
        return {code for code in cluster.problems() if code.startswith("worker")}

    deploy(cluster, max_workers=5, max_state_bytes=1024)
    for count, key in enumerate("abcde", 1):
        cluster.api("PUT", path(key) + "/state", b"1")
        assert codes() == ({"worker_limit_near"} if count >= 4 else set())
    cluster.api("PUT", path("f") + "?dry_run", status=429)
    output(cluster, "status room")
    call(cluster, "f", 429)
    assert codes() == {"workers_refused"}
    status = cluster.run("status", "room")
    assert status.returncode != 0 and "5 of 5 keys" in status.stdout
    metrics = cluster.get("/metrics").text
    for name, value in (("workers", 5), ("max_workers", 5), ("running", 0), ("refusals_total", 1)):
        assert f'brood_service_{name}{{name="room",application="room"}} {value}\n' in metrics
    output(cluster, "rm room/d room/e")
    assert codes() == set()

    call(cluster, "a", 429, ["x" * 2000])
    assert "max_state_bytes" in cluster.problems()["workers_refused"]
    cluster.api("PUT", path("b") + "/state", ["x" * 2000], 429)
    sleeper = cluster.api("GET", path("b"))["name"]
    cluster.api("PUT", child_path(sleeper) + "/state", ["x" * 2000], 429)
