"""Stored states: replies that carry a state, saves, idempotent calls and alarms."""

import contextlib
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import assert_stays, process_alive, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect, send_request
from tests.system.e2e.security.test_authorization import holder

# A counter that ignores begin_handoff. The body of a call says what else to do.
PROGRAM = """
import json, os, socket, sys, time
channel = socket.socket(socket.AF_UNIX)
channel.connect(os.environ["BROOD_CHANNEL_SOCKET"])
total = 0
def send(**line): channel.sendall(json.dumps(line).encode() + b"\\n")
def path(name): return os.path.join(sys.argv[1], name)
def touch(name): open(path(name), "w").close()
for line in map(json.loads, filter(str.strip, channel.makefile())):
    if line["type"] == "end_handoff":
        assert os.environ["BROOD_HANDOFF"] == "1"
        total = line["state"]
    elif line["type"] == "saved":
        touch("saved")
    elif line["type"] == "result":
        send(type="reply", id=line["id"], body=line.get("body"))
    elif line["type"] == "alarm":
        total += 100
        if not os.path.exists(path("alarm")):
            touch("alarm")
            sys.exit(1)
        send(type="reply", id=line["id"], state=total)
        touch("alarm-done")
    elif line["type"] == "message":
        body = line["body"]
        touch("received")
        while "after" in body and not os.path.exists(path(body["after"])):
            time.sleep(0.01)
        total += body.get("add", 0) + body.get("save", 0)
        if "save" in body:
            send(type="save", id=1, state=total)
        reply = {"state": total} if "add" in body else {}
        if "state" in body:
            reply["state"] = eval(body["state"])
        if "forward" in body:
            send(type="call", id=line["id"], **body["forward"])
        else:
            send(type="reply", id=line["id"], body=total, **reply, **body.get("fields", {}))
        touch("replied")
        if "exit" in body:
            os._exit(body["exit"])
"""


def spec(cluster, **fields):
    command = ["/usr/bin/python3", "-Sc", PROGRAM, str(cluster.public_directory())]
    return {"name": "counter", "command": command, "channel": True} | fields


def flag(cluster, name):
    return cluster.public_directory() / name


def call(cluster, key=None, status=200, to="names/counter", server=1, ms=30000, by=None, **body):
    headers = (by or {}) | ({"Idempotency-Key": key} if key else {})
    path = f"/v1/{to}/call?timeout_ms={ms}"
    return cluster.api("POST", path, body, status, server=server, headers=headers, timeout=60)


def crash(cluster):
    def live_pid():
        pid = cluster.child("counter")["pid"]
        return pid if pid and process_alive(pid) else None

    pid = wait_until("its process is reported", live_pid)
    os.kill(pid, signal.SIGKILL)
    wait_until("it has exited", lambda: not process_alive(pid))


def crash_agent(cluster):
    pid = cluster.kill("agent-n1")
    # Its sockets stay open until its last thread has exited.
    wait_until("the agent has been replaced", lambda: cluster.pid("agent-n1") not in (None, pid))


@contextlib.contextmanager
def without_quorum(cluster):
    """Pauses the leader and a follower, and yields the remaining server."""
    survivor = cluster.wait_leader() % 3 + 1
    pids = [cluster.kill(f"server-{n}", signal.SIGSTOP) for n in (1, 2, 3) if n != survivor]
    try:
        yield survivor
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=2)
@pytest.mark.timeout(120)
def test_a_state_and_its_receipts_reach_every_new_process(cluster):
    cluster.put(spec(cluster, handoff_timeout_ms=100))
    follower = cluster.wait_leader() % 3 + 1
    events = [
        lambda: crash(cluster),
        lambda: cluster.run("restart", "counter").check_returncode(),
        lambda: cluster.api("POST", "/v1/children/counter/move?wait", timeout=60),
        lambda: call(cluster, exit=0),
    ]
    for total, event in enumerate(events, 1):
        assert call(cluster, f"key{total}", add=1, server=follower) == total
        pid = cluster.child("counter")["pid"]
        event()
        wait_until("it is replaced", lambda old=pid: not old or not process_alive(old))
        assert call(cluster, "key1", add=1) == 1
        assert call(cluster, f"key{total}", add=1) == total
        assert call(cluster) == total
    assert call(cluster, "key1", 409, add=2)["delivered"] == "no"
    assert call(cluster, "key1", add=1, by=holder(cluster, "app", "call prefix:counter")) == 5


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.timeout(120)
def test_a_process_does_not_go_on_from_a_state_that_was_refused(cluster):
    cluster.put(spec(cluster))
    assert call(cluster, add=7) == 7
    for size in (65535, 500000):
        assert "not stored" in call(cluster, status=413, add=1, state=f"'x' * {size}")["detail"]
        assert call(cluster) == 7
    assert "alarm_at" in call(cluster, status=409, add=1, fields={"alarm_at": "soon"})["detail"]
    assert call(cluster) == 7
    call(cluster, status=504, add=1, state="float('nan')")
    assert call(cluster) == 7


@pytest.mark.cluster(servers=1, agents=1)
def test_a_late_reply_is_stored_once(cluster):
    cluster.put(spec(cluster))
    assert call(cluster) == 0
    call(cluster, "key", (503, 504), ms=300, add=1, after="go")
    with ThreadPoolExecutor() as pool:
        repeat = pool.submit(call, cluster, "key", add=1, after="go")
        assert_stays("the repeat waits", lambda: not repeat.done(), 0.3)
        flag(cluster, "go").touch()
        assert repeat.result() == 1
    assert call(cluster) == 1


@pytest.mark.cluster(servers=3, agents=1, lease_ms=60000)
@pytest.mark.timeout(120)
def test_nothing_reveals_a_save_before_its_commit(cluster):
    pid = cluster.put(spec(cluster, may_call=["other"]))["pid"]
    cluster.put(spec(cluster, name="other"))
    for server in (1, 2, 3):
        assert call(cluster, to="names/other", server=server) == 0
    forward = {"to": "other", "body": {"add": 1}, "idempotency_key": "é"}
    with without_quorum(cluster) as server:
        assert call(cluster, server=server) == 0
        call(cluster, status=504, server=server, save=5, forward=forward)
        assert call(cluster, status=503, server=server, ms=2000)["delivered"] == "no"
        assert not flag(cluster, "saved").exists()
    wait_until("the save is confirmed", flag(cluster, "saved").exists)
    assert process_alive(pid)
    assert call(cluster, to="names/other") == 0
    assert [call(cluster, forward=forward) for _ in range(2)] == [1, 1]
    crash(cluster)
    assert call(cluster) == 5


@pytest.mark.cluster(servers=3, agents=1, lease_ms=60000, restart=False)
@pytest.mark.timeout(120)
def test_without_a_quorum_a_write_fails_and_reads_continue(cluster):
    cluster.put(spec(cluster))
    assert call(cluster, add=7) == 7
    for pid in [cluster.kill(f"server-{n}") for n in (2, 3)]:
        wait_until("the server has exited", lambda pid=pid: not process_alive(pid))
    wait_until("there is no leader", lambda: cluster.get("/readyz").status != 200)
    assert "not stored" in call(cluster, status=503, add=1)["detail"]
    assert call(cluster) == 7


@pytest.mark.cluster(servers=3, agents=1, lease_ms=60000)
@pytest.mark.timeout(120)
def test_a_crash_of_the_agent_restarts_only_a_process_with_an_uncommitted_state(cluster):
    pid = cluster.put(spec(cluster))["pid"]
    assert call(cluster, "first", add=1) == 1
    crash_agent(cluster)
    for server in (1, 2, 3):
        assert call(cluster, "first", server=server, add=1) == 1
    assert process_alive(pid)

    with without_quorum(cluster) as server:
        call(cluster, "second", (503, 504), server=server, add=1)
        crash_agent(cluster)
    # A server that was paused may not yet have noticed that its link to the agent is broken.
    assert call(cluster, "second", server=server, add=1) == 2
    # If the first attempt was committed after all, its stored reply needs no new process.
    wait_until("it is replaced", lambda: cluster.child("counter")["pid"] not in (None, pid))
    assert not process_alive(pid)
    assert call(cluster) == 2

    # The next agent gets the reply, but does not know its key.
    pid = wait_until("it is reported", lambda: cluster.child("counter")["pid"])
    flag(cluster, "received").unlink()
    with ThreadPoolExecutor() as pool:
        lost = pool.submit(call, cluster, "third", 504, add=1, after="go")
        wait_until("it has the call", flag(cluster, "received").exists)
        crash_agent(cluster)
        lost.result()
    flag(cluster, "go").touch()
    wait_until("it is replaced", lambda: not process_alive(pid))
    assert call(cluster, "third", add=1, after="go") == 3


@pytest.mark.cluster(servers=1, agents=1)
def test_an_alarm_wakes_its_worker_and_is_repeated_until_it_is_answered(cluster):
    service = spec(cluster, count="on_demand", on_demand={"idle_ms": 200}, handoff_timeout_ms=100)
    cluster.api("PUT", "/v1/services/counter", service)
    worker = "services/counter/keys/a"
    due = time.time() + 2
    assert call(cluster, to=worker, add=1, fields={"alarm_at": due * 1000}, exit=0) == 1
    wait_until("the alarm is answered", flag(cluster, "alarm-done").exists)
    assert flag(cluster, "alarm").stat().st_mtime > due - 0.1
    wait_until("it sleeps", lambda: cluster.api("GET", "/v1/services/counter")["sleeping"] == 1)
    assert call(cluster, to=worker) == 101


@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_running_workers_bring_their_states_and_keys_back_after_a_restore(cluster):
    cluster.api("PUT", "/v1/services/counter", spec(cluster, count="on_demand"))
    old, new = "services/counter/keys/old", "services/counter/keys/new"
    call(cluster, to=old, add=1)
    backup = f"{cluster.directory}/backup"
    cluster.run("cluster", "snapshot", "save", backup).check_returncode()
    totals = {worker: call(cluster, "key", to=worker, add=5) for worker in (old, new)}
    cluster.restore(backup)
    for worker, total in totals.items():
        wait_until(
            "it is stored",
            lambda w=worker, t=total: cluster.api("GET", f"/v1/{w}/state", status=(200, 404)) == t,
        )
        assert call(cluster, "key", to=worker, add=5) == total


@pytest.mark.cluster(servers=1, agents=1)
def test_workers_that_crash_or_leave_their_alarm_unanswered_are_reported_while_asleep(cluster):
    # A crash counts only if it is reported before the worker is told to sleep.
    service = spec(cluster, count="on_demand", on_demand={"idle_ms": 3000})
    cluster.api("PUT", "/v1/services/counter", service)
    for key in "abc":
        call(cluster, to=f"services/counter/keys/{key}", exit=1)
    call(cluster, to="services/counter/keys/d", fields={"alarm_at": 1}, exit=0)
    wait_until("all sleep", lambda: cluster.api("GET", "/v1/services/counter")["sleeping"] == 4)
    assert {"workers_failed", "child_incident"} <= set(cluster.problems())


@pytest.mark.cluster(servers=1, agents=1)
def test_an_imported_state_survives_a_bad_release_and_a_mistaken_option(cluster):
    cluster.api("PUT", "/v1/services/counter", spec(cluster, count="on_demand"))
    cluster.api("PUT", "/v1/services/counter/keys/a/state", b"7")
    broken = spec(cluster, count="on_demand", command=["/bin/false"])
    cluster.request("PUT", "/v1/services/counter?wait", broken, timeout=60)
    assert cluster.api("GET", "/v1/services/counter")["spec"]["command"] != broken["command"]
    assert "SERVICE/KEY" in cluster.run("rm", "counter", "--key", "b").stderr
    assert call(cluster, to="services/counter/keys/a") == 7


# Saves or calls as the body says, and replies when `pause` seconds have passed.
RAW_WORKER = """
import json, os, threading
def say(line): os.write(3, json.dumps(line).encode() + b"\\n")
for line in map(json.loads, filter(str.strip, open(3))):
    if line["type"] == "result":
        say({"type": "reply", "id": line["id"], "body": line.get("body", "failed")})
    elif line["type"] == "message":
        body = line["body"]
        open(os.environ["FLAGS"] + "/" + os.environ["BROOD_KEY"], "w").close()
        out = {"type": "reply", "id": line["id"], "body": "done"}
        if "key" in body:
            out = {"type": "call", "id": line["id"], "to": "raw", "key": body["key"], "body": {}}
            out["timeout_ms"] = 20000
        threading.Timer(body.get("pause", 0), say, [out]).start()
"""


def deploy_raw_workers(cluster, **fields):
    service = {"count": "on_demand", "channel": True, "may_call": ["raw"], **fields}
    service["command"] = ["/usr/bin/python3", "-Sc", RAW_WORKER]
    service["env"] = {"FLAGS": str(cluster.public_directory())}
    cluster.api("PUT", "/v1/services/raw", service)


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.timeout(120)
def test_a_stop_lets_long_calls_and_calls_between_workers_finish(cluster):
    deploy_raw_workers(cluster)
    bodies = {"a": {"key": "b", "pause": 3}, "b": {"key": "a", "pause": 3}, "c": {"pause": 7}}
    with ThreadPoolExecutor() as pool:
        calls = [
            pool.submit(call, cluster, to=f"services/raw/keys/{key}", **body)
            for key, body in bodies.items()
        ]
        wait_until("all have begun", lambda: all(flag(cluster, key).exists() for key in bodies))
        assert cluster.run("restart", "raw", timeout=90).returncode == 0
        assert [each.result() for each in calls] == ["done"] * 3


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.timeout(120)
def test_the_outcome_of_a_stop_names_the_calls_that_it_has_cut_off(cluster):
    deploy_raw_workers(cluster, shutdown_ms=1000)
    with ThreadPoolExecutor() as pool:
        lost = pool.submit(call, cluster, status=504, to="services/raw/keys/a", pause=60)
        wait_until("it has begun", flag(cluster, "a").exists)
        assert "1 call was cut off" in cluster.run("stop", "raw").stderr
        lost.result()


@pytest.mark.cluster(servers=1, agents=1)
def test_a_process_that_has_not_read_its_state_cannot_overwrite_it(cluster):
    source = "import select, os, time; select.select([3], [], []); "
    source += """os.write(3, b'{"type":"save","state":0}\\n'); time.sleep(60)"""
    service = {"count": "on_demand", "channel": True, "command": ["python3", "-Sc", source]}
    cluster.api("PUT", "/v1/services/hasty", service)
    cluster.api("PUT", "/v1/services/hasty/keys/a/state", b"7")
    cluster.api("PUT", "/v1/services/hasty/keys/a?async", status=202)
    wait_until("it is restarted", lambda: cluster.child("hasty/a")["restarts"] > 0)
    assert cluster.api("GET", "/v1/services/hasty/keys/a/state") == 7


# Answers a request at once, although its save is not committed.
HASTY_SERVER = """
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        os.write(3, b'{"type":"save","state":%s}\\n' % self.path[1:].encode())
        self.send_response(200); self.send_header("Content-Length", "0"); self.end_headers()
http.server.HTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""


@pytest.mark.cluster(servers=3, agents=1, lease_ms=60000, proxy=True)
@pytest.mark.timeout(120)
def test_a_response_through_the_proxy_waits_for_the_commit(cluster):
    def visit(number):
        with contextlib.closing(connect(cluster.proxy_address)) as connection:
            return send_request(connection, "GET", f"/{number}", None, {"Host": "room.localhost"})

    command = ["/usr/bin/python3", "-Sc", HASTY_SERVER]
    cluster.put({"name": "room", "command": command, "channel": True, "expose": True})
    for number in range(1, 20):
        assert visit(number).status == 200
        assert cluster.api("GET", "/v1/children/room/state") == number
    with without_quorum(cluster):
        assert visit(19).status == 200, "nothing is pending"
        assert visit(20).status == 502
