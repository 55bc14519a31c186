"""Messages and calls by name and to groups, over the channels of real children."""

import concurrent.futures
import contextlib
import json
import os
import resource
import select
import shutil
import signal
import socket
import sys
import threading
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import ROOT, process_alive, remark, skip_part, wait_until
from tests.lib.managed import ManagedCluster

SPEAKER = str(ROOT / "tests/system/e2e/speaker.py")
EXAMPLES = ("hello-c", "hello-python", "hello-sh")


def speaker(name, *arguments, **fields):
    return dict(
        {"name": name, "command": [sys.executable, SPEAKER, *arguments], "channel": True}, **fields
    )


def call(cluster, name, body, status=(200,), timeout_ms=15000, server=1):
    return cluster.api(
        "POST",
        f"/v1/names/{name}/call?timeout_ms={int(timeout_ms * cluster.slow)}",
        json.dumps(body),
        status,
        server=server,
    )


def call_group(cluster, group, body, timeout_ms, server=1):
    answer = cluster.api(
        "POST", f"/v1/groups/{group}/call?timeout_ms={timeout_ms}", json.dumps(body), server=server
    )
    return {reply["name"]: reply for reply in answer["replies"]}


def resident_kib(pid):
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("VmRSS"))


def answers_again(cluster, name, seconds=10):
    """The next process of a name that has just ended may not listen yet."""
    return wait_until(
        f"{name} answers", lambda: call(cluster, name, "hello", server=2), seconds * cluster.slow
    )


@pytest.mark.cluster(servers=3)
def test_a_call_reaches_a_child_through_every_server_and_after_every_restart(cluster):
    cluster.put(speaker("web", groups=["team"]))
    cluster.api("PUT", "/v1/groups/night/members/web", status=(201,))
    first = cluster.child("web")
    for server in (1, 2, 3):
        answer = call(cluster, "web", {"n": server}, server=server)
        assert (answer["pid"], answer["body"]) == (
            first["pid"],
            {"n": server},
        ), f"the reply through server {server}"
    # What is said is passed on as it was written.
    exact = cluster.request(
        "POST",
        "/v1/names/web/call",
        json.dumps({"do": "raw", "text": '{ "n": 12345678901234567890.10 }'}),
        server=2,
    )
    assert (exact.status, exact.text) == (
        200,
        '{ "n": 12345678901234567890.10 }',
    ), "the reply's body"
    assert call(cluster, "web", {"do": "twice"}) == 1, "the first of two replies to one call"
    assert (
        call(cluster, "web", {"do": "noise"}) == "after the noise"
    ), "a reply after what no agent can read"

    # The agent dies, the child does not notice; what was asked before is not answered to who asks
    # now.
    call(cluster, "web", {"do": "late", "ms": 1500}, status=(504,), timeout_ms=200)
    dead = cluster.kill(f"agent-{first['node']}")
    wait_until(
        "the agent is back", lambda: cluster.pid(f"agent-{first['node']}") not in (None, dead)
    )
    answer = wait_until("web answers", lambda: call(cluster, "web", "again", server=3))
    assert (answer["pid"], answer["body"]) == (
        first["pid"],
        "again",
    ), "the reply by way of the next agent"

    # Crashed by a message to its name: back under its name, in its groups.
    fence = cluster.child("web")["fence"]
    problem = call(cluster, "web", {"do": "crash"}, status=(504,), server=2)
    assert problem["code"] == "unknown_outcome", "what a call of one that crashes on it is told"
    answer = answers_again(cluster, "web")
    assert (
        answer["pid"] != first["pid"] and int(answer["fence"]) > fence
    ), f"the crashed one answered: {answer}"
    for group in ("team", "night"):
        assert list(call_group(cluster, group, 1, int(3000 * cluster.slow))) == [
            "web"
        ], f"members of '{group}' after the crash"

    # Moved: the same name on another node answers.
    moved = cluster.api("POST", "/v1/children/web/move?wait=running")
    assert moved["node"] != first["node"], "it was not moved"
    assert (
        answers_again(cluster, "web")["pid"] == cluster.child("web")["pid"]
    ), "the pid that answers after the move"


@pytest.mark.cluster(servers=3, agents=1, lease_ms=SHORT_LEASE_MS)
def test_an_undeliverable_message_fails_immediately_with_a_reason(cluster):
    cluster.put(speaker("web"))
    cluster.put(speaker("off"))
    cluster.put({"name": "plain", "command": ["/bin/sleep", "100000"]})
    cluster.api("POST", "/v1/children/off/stop?wait=stopped")
    large = json.dumps("x" * 65536)
    for server in (1, 2, 3):
        for action in ("messages", "call"):
            for name, body, status, code in (
                ("nobody", "1", 404, "not_found"),
                ("plain", "1", 409, "conflict"),
                ("off", "1", 409, "conflict"),
                ("web", large, 413, "too_large"),
                ("web", "", 400, "invalid"),
                ("web", "{", 400, "invalid"),
            ):
                path = f"/v1/names/{name}/{action}?timeout_ms=600000"  # never reached
                answer = cluster.request("POST", path, body, server=server)
                assert (answer.status, answer.json["code"], answer.json["delivered"]) == (
                    status,
                    code,
                    "no",
                ), f"{action} to {name}: {answer}"
    assert (
        "stopped" in cluster.request("POST", "/v1/names/off/call", "1").json["detail"]
    ), "the detail does not tell its state"
    whole = json.dumps("x" * 65534)
    for size in (65537, 300000):
        problem = call(cluster, "web", {"do": "large", "size": size}, status=(413,))
        assert (problem["delivered"], problem["retryable"]) == ("unknown", False), "a large reply"
    for text in ('{"a":1e999,"a":"\\u0000"}', "[" * 200 + "]" * 200, "1" * 100):
        body = '{"do": "raw", "text": %s, "also": %s}' % (json.dumps(text), text)
        assert cluster.request("POST", "/v1/names/web/call", body).text == text, "an unusual value"
    assert (
        cluster.request("POST", "/v1/names/web/messages", whole).status == 202
    ), "a message of 64 KiB"
    assert len(call(cluster, "web", {"do": "large", "size": 65536})) == 65534, "a reply of 64 KiB"
    # None of it is in the log, and a name may be published to that is no group.
    cluster.wait_settled()
    index = cluster.get("/v1/names/web").index
    call(cluster, "web", "hello")
    assert cluster.api("POST", "/v1/groups/nobody/messages", "1", 202) == {
        "count": 0,
        "failed": [],
    }, "a message to an empty group"
    assert cluster.api("POST", "/v1/groups/nobody/call", "1") == {
        "replies": []
    }, "a call to an empty group"
    assert cluster.get("/v1/names/web").index == index, "the index after messages"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, agents=1)
def test_a_child_that_ignores_its_channel_does_not_block_other_calls(cluster):
    cluster.put(speaker("deaf", "deaf"))
    cluster.put(speaker("web"))
    agent = cluster.pid("agent-n1")
    answers_again(cluster, "web")
    before = resident_kib(agent)
    body = json.dumps("x" * 60000)

    def send(_):
        return cluster.request("POST", "/v1/names/deaf/messages?timeout_ms=1000", body).status

    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        statuses = list(pool.map(send, range(160)))
        assert set(statuses) <= {
            202,
            429,
            504,
        }, f"statuses of messages to the deaf one: {set(statuses)}"
        assert (
            statuses.count(202) < 10 and 504 in statuses
        ), f"its socket took more than it holds: {statuses.count(202)}"
        # These calls stay pending until the child is stopped.
        path = "/v1/names/deaf/call?timeout_ms=600000"
        calls = [pool.submit(cluster.request, "POST", path, "1") for _ in range(8)]
        for number in range(50):
            assert call(cluster, "web", number)["body"] == number, "a call beside the deaf one"
        cluster.api("POST", "/v1/children/deaf/stop")
        for done in calls:
            assert done.result().status in (409, 429, 504), f"a pending call: {done.result()}"
    assert cluster.pid("agent-n1") == agent
    if cluster.slow == 1:
        grown = resident_kib(agent) - before
        assert grown < 16 * 1024, f"the agent has grown by {grown} KiB"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, lease_ms=10000)
def test_a_group_call_returns_a_status_for_each_member(cluster):
    cluster.apply(
        [
            speaker("w", count=6, groups=["team"]),
            speaker("deaf", "deaf", groups=["team"], shutdown_ms=1000),
            speaker("off", groups=["team"]),
            {"name": "plain", "command": ["/bin/sleep", "100000"], "groups": ["team"]},
        ]
    )
    cluster.wait_all_running(9)
    cluster.api("POST", "/v1/children/off/stop?wait=stopped")
    for number in range(6):
        answers_again(cluster, f"w-{number}")
    limit_ms = int(2500 * cluster.slow)
    for server in (1, 2, 3):
        began = time.monotonic()
        replies = call_group(cluster, "team", {"n": server}, limit_ms, server=server)
        took_ms = (time.monotonic() - began) * 1000
        assert list(replies) == sorted(replies), "the order of the replies"
        assert {name: reply["status"] for name, reply in replies.items()} == dict(
            {f"w-{number}": "ok" for number in range(6)},
            deaf="timeout",
            off="not_running",
            plain="error",
        ), "the statuses"
        for number in range(6):
            reply = replies[f"w-{number}"]
            assert (reply["body"]["body"], reply["body"]["pid"]) == (
                {"n": server},
                cluster.child(reply["name"])["pid"],
            ), "a member's reply"
            assert reply["ms"] < limit_ms, f"a member that answered took {reply['ms']} ms"
        assert limit_ms * 0.9 < took_ms < 2 * limit_ms, f"the whole took {took_ms:.0f} ms"
    published = cluster.api("POST", "/v1/groups/team/messages", json.dumps("news"), 202, server=3)
    assert (published["count"], [failed["name"] for failed in published["failed"]]) == (
        7,
        ["off", "plain"],
    ), "what was published"
    for number in range(6):
        wait_until(
            f"w-{number} has heard it",
            lambda n=number: 'heard "news"' in cluster.get(f"/v1/children/w-{n}/logs").text,
        )

    # A node whose agent is halted: its members time out, the others answer.
    nodes = {f"w-{number}": cluster.child(f"w-{number}")["node"] for number in range(6)}
    node = nodes["w-0"]
    cluster.kill(f"agent-{node}", signal.SIGSTOP)
    try:
        replies = call_group(cluster, "team", 1, limit_ms)
    finally:
        cluster.kill(f"agent-{node}", signal.SIGCONT)
    for name, place in nodes.items():
        assert replies[name]["status"] == (
            "timeout" if place == node else "ok"
        ), f"the status of {name} while the agent of {node} is halted"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, lease_ms=10000)
def test_messages_are_delivered_at_most_once_across_agent_crashes(cluster):
    child = cluster.put(speaker("web"))
    answers_again(cluster, "web")
    statuses = {}
    notes = os.path.join(cluster.directory, "notes")
    padding = "x" * 40000  # so that an agent dies in the middle of a line now and then
    ending = threading.Event()

    def wait_for_deliveries():
        wanted = list(statuses.values()).count(202) + 50
        wait_until("messages are delivered", lambda: list(statuses.values()).count(202) >= wanted)

    def send(sender):
        number = sender
        while not ending.is_set():
            body = {"do": "note", "n": number, "file": notes, "padding": padding}
            try:
                statuses[number] = cluster.request(
                    "POST", "/v1/names/web/messages?timeout_ms=2000", body, server=1 + number % 3
                ).status
            except OSError as error:
                statuses[number] = repr(error)
            number += 4

    with concurrent.futures.ThreadPoolExecutor(4) as pool, contextlib.ExitStack() as stack:
        stack.callback(ending.set)
        senders = [pool.submit(send, sender) for sender in range(4)]
        for _ in range(4):
            wait_for_deliveries()
            dead = cluster.kill(f"agent-{child['node']}")
            wait_until(
                "the agent is back",
                lambda d=dead: cluster.pid(f"agent-{child['node']}") not in (None, d),
            )
        wait_for_deliveries()
        ending.set()
        for sender in senders:
            sender.result()
    answers_again(cluster, "web")  # what came before it has been heard
    assert cluster.child("web")["pid"] == child["pid"]
    with open(notes, encoding="ascii") as file:
        heard = [int(line) for line in file]
    assert len(heard) == len(set(heard)), "how many were heard, and how many different ones"
    sent = {number for number, status in statuses.items() if status == 202}
    never = {number for number, status in statuses.items() if status in (429, 503)}
    assert not sent - set(heard), f"answered 202, and never heard: {sorted(sent - set(heard))[:5]}"
    assert not never & set(
        heard
    ), f"answered 429 or 503, and heard: {sorted(never & set(heard))[:5]}"
    assert len(sent) > 50, f"nothing was tried: {len(sent)} sent, {len(never)} refused"
    remark(
        f"{len(sent)} sent, {len(never)} refused, "
        f"{len(statuses) - len(sent) - len(never)} unknown, {len(heard)} heard, each once"
    )


def wait_heard(cluster, name, text, times=1):
    wait_until(
        f"{name} has the call",
        lambda: cluster.get(f"/v1/children/{name}/logs").text.count(text) >= times,
    )


@pytest.mark.cluster(servers=1, agents=1)
def test_calls_that_a_process_never_read_go_to_the_next_one(cluster):
    # The first process exits as soon as five calls are in its socket, and has read only one.
    script = """
import os, socket, sys, time
if os.path.exists(sys.argv[1]):
    os.execv(sys.executable, [sys.executable, sys.argv[2]])
os.mkdir(sys.argv[1])
channel = socket.socket(fileno=3)
while (lines := channel.recv(4096, socket.MSG_PEEK)).count(b"message") < 5:
    time.sleep(0.02)
channel.recv(lines.index(b"}") + 2)
sys.exit(1)
"""
    command = [sys.executable, "-c", script, f"{cluster.directory}/once", SPEAKER]
    cluster.api("PUT", "/v1/children/web", speaker("web", command=command), (201,))
    with concurrent.futures.ThreadPoolExecutor(5) as pool:
        results = list(pool.map(lambda n: call(cluster, "web", n, (200, 504)), range(5)))
    assert [result["delivered"] for result in results if "pid" not in result] == [
        "unknown"
    ], "the failures"


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1, lease_ms=60000)
def test_calls_outlast_an_agents_reload_a_servers_stop_and_the_quorum(cluster):
    cluster.put(speaker("web", user=str(os.geteuid())))
    agent = cluster.pid("agent-n1")
    late = {"do": "late", "ms": 2000}
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        large = pool.map(lambda n: call(cluster, "web", str(n) * 30000)["body"], range(8))
        assert list(large) == [str(n) * 30000 for n in range(8)], "large messages were changed"

        pending = pool.submit(call, cluster, "web", late)
        wait_heard(cluster, "web", "late")
        cluster.kill("warden-n1", signal.SIGUSR1)
        assert pending.result() == "late", "the reply during a reload"
        while cluster.pid("agent-n1") in (agent, None):
            call(cluster, "web", 1)
        call(cluster, "web", 1, server=3)

        pending = pool.submit(call, cluster, "web", late, server=2)
        wait_heard(cluster, "web", "late", 2)
        cluster.kill("server-2", signal.SIGTERM)
        assert pending.result() == "late", "the reply from a stopping server"
    cluster.kill("server-1")
    assert call(cluster, "web", 7, server=3)["body"] == 7, "the reply without a quorum"
    assert call_group(cluster, "none", 1, 1000, server=3) == {}, "a group without a quorum"


@pytest.mark.cluster(servers=1, agents=1)
def test_ten_stuck_children_with_full_backlogs_do_not_delay_another(cluster):
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if limit < 16384:
        pytest.skip("needs 16384 file descriptors")
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    stuck = speaker("stuck", command=["/bin/sleep", "100000"], count=10, shutdown_ms=1000)
    cluster.apply([stuck, speaker("web")])
    cluster.wait_all_running(11)
    with contextlib.ExitStack() as stack:
        for number in range(10):
            answered = select.poll()
            for _ in range(257):
                caller = stack.enter_context(
                    socket.create_connection(tuple(cluster.address().split(":")))
                )
                caller.sendall(
                    f"POST /v1/names/stuck-{number}/call?timeout_ms=600000 HTTP/1.1\r\n"
                    f"Host: {cluster.address()}\r\nContent-Length: 1\r\n\r\n1".encode()
                )
                answered.register(caller, select.POLLIN)
            refused = wait_until("the backlog is full", lambda a=answered: a.poll(0))
            assert os.read(refused[0][0], 12) == b"HTTP/1.1 429", "the call beyond the backlog"
        for number in range(20):
            assert call(cluster, "web", number)["body"] == number, "the healthy child's reply"
    wait_until(
        "abandoned calls leave the server, but the child still owes their replies",
        lambda: "not replied to" in call(cluster, "stuck-0", 1, status=(429,))["detail"],
    )


@pytest.mark.cluster(servers=3)
def test_the_command_line_calls_and_sends(cluster):
    cluster.put(speaker("web", groups=["team"]))
    cluster.put({"name": "plain", "command": ["/bin/sleep", "100000"], "groups": ["team"]})
    answers_again(cluster, "web")
    done = cluster.run("call", "web", '{"a": 1}')
    assert (done.returncode, json.loads(done.stdout)["body"]) == (
        0,
        {"a": 1},
    ), f"brood call: {done.stderr}"
    done = cluster.run("call", "web", "-", stdin='"from stdin"', server=2)
    assert json.loads(done.stdout)["body"] == "from stdin", "brood call -"
    done = cluster.run("call", "--group", "team", '"all"', server=3)
    assert (
        done.returncode == 1
        and "web" in done.stdout
        and "plain" in done.stdout
        and "no channel" in done.stdout
    ), f"brood call --group: {done}"
    done = cluster.run("-o", "json", "call", "-g", "team", '"all"')
    assert [reply["status"] for reply in json.loads(done.stdout)["replies"]] == [
        "error",
        "ok",
    ], "brood -o json call -g"
    assert "sent" in cluster.run("send", "web", '"news"').stdout, "brood child send"
    done = cluster.run("send", "--group", "team", '"news"')
    assert (
        "sent to 1" in done.stdout and "plain" in done.stderr
    ), f"brood child send --group: {done}"
    for arguments, code in (
        (("call", "nobody", "1"), 3),
        (("call", "--to-group", "nobody", "1"), 3),
        (("call", "--to-group", "team", "1", "-o", "json"), 1),
        (("send", "--to-group", "team", "1"), 1),
        (("call", "plain", "1"), 4),
        (("call", "web", "{"), 1),
        (("call", "web"), 2),
        (("call", "web", '{"do": "silent"}', "--timeout", "300ms"), 7),
        (("call", "web", '{"do": "crash"}'), 1),
    ):
        done = cluster.run(*arguments)
        assert done.returncode == code, f"exit code of brood {' '.join(arguments)}: {done.stderr}"
        assert done.stderr.strip(), f"brood {' '.join(arguments)} fails without a word"
    wait_until(
        "its last words are stored",
        lambda: '{"do": "crash"}' in cluster.get("/v1/children/web/logs").text,
    )
    heard = cluster.run("logs", "web").stdout
    assert heard.count('{"do": "crash"}') == 1, "how often the call that crashes it was repeated"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3)
def test_the_examples_greet_answer_and_crash_when_told_to(cluster):
    examples = os.path.join(os.path.dirname(os.path.abspath(cluster.brood)), "examples")
    names = EXAMPLES + (
        ("hello-node",) if shutil.which("node", path="/usr/local/bin:/usr/bin:/bin") else ()
    )
    if "hello-node" not in names:
        skip_part("node is not installed")
    for file in ("hello.json", "hello-node.json")[: 1 if len(names) == len(EXAMPLES) else 2]:
        done = cluster.run("apply", "-f", os.path.join(examples, file), "--wait", timeout=60)
        assert done.returncode == 0, f"brood apply -f {file}: {done.stdout}{done.stderr}"
    for number, name in enumerate(names):
        answer = wait_until(f"{name} answers", lambda n=name: call(cluster, n, {"type": "status"}))
        assert answer["name"] == name, "who answers"
        wait_until(
            f"{name} says hi",
            lambda n=name: f"{n} says hi!" in cluster.get(f"/v1/children/{n}/logs").text,
        )
        fence = cluster.child(name)["fence"]
        crashing = call(cluster, name, {"type": "crash"}, server=1 + number % 3)
        assert crashing.get("crashing") is True, f"the reply of {name} to a call that crashes it"
        wait_until(f"{name} has crashed", lambda pid=crashing["pid"]: not process_alive(pid))
        answer = wait_until(
            f"{name} answers again", lambda n=name: call(cluster, n, {"type": "status"})
        )
        assert answer["pid"] != crashing["pid"], f"{name} is not another process: {answer}"
        child = wait_until(
            f"the servers know of the next {name}",
            lambda n=name, pid=answer["pid"]: (  # it answers before it is reported
                lambda now: now if now["pid"] == pid and now["state"] == "running" else None
            )(cluster.child(n)),
        )
        assert child["fence"] > fence, f"the fence of {name} has not grown"
        assert (child["last_exit"] or {}).get("signal") == "SIGABRT", f"the last exit of {name}"
    replies = call_group(cluster, "hello", {"type": "status"}, int(5000 * cluster.slow), server=3)
    assert {name: reply["status"] for name, reply in replies.items()} == {
        name: "ok" for name in names
    }, "the group of the examples"
