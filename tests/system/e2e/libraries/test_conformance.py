"""What every library for workers must do. The programs worker.c, worker.py and worker.js take a
request with any of these members, and carry them out in this order:

    pause_ms   reads the total, and then waits, without blocking if the language allows that
    add        writes the total plus this number
    note       appends this text to the notes, or the sender's name if it is empty
    alarms     sets an alarm that sets itself to the same time, until it has fired this often
    at_alarm   sets an alarm whose handler carries out this request
    send       sends these messages, each {"to", "key", "body"}
    delete     deletes the key
    call       awaits such a call, adds `then_add`, and replies with the total and the result; with
               `delivered` if its effect is in doubt. It may have `timeout_ms` and `read`
    if_refused "refund" takes `add` back, and "die" exits; otherwise the handler fails
    fail       "refuse" or "exception"

A message that comes back as undelivered becomes the note "KEY CODE", unless its body has `refund`.
If the variable BROKEN is "exception" or "die", that is what the messages of children lead to."""

import json
import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import DEADLINE_S, process_alive, wait_until
from tests.system.e2e.libraries.languages import (
    HERE,
    LIBRARIES,
    LIBRARY_PATHS,
    OTHER_RUNTIMES,
    RUNTIMES,
    install_runtimes,
    program,
)

pytestmark = [
    pytest.mark.parametrize("language", LIBRARIES + OTHER_RUNTIMES),
    pytest.mark.cluster(servers=1, agents=2, lease_ms=20_000),
    pytest.mark.timeout(420),
]
WORKERS = "/v1/services/w/keys"


def to(key, **body):
    return {"to": "w", "key": key, "body": body}


class Workers:
    def __init__(self, cluster, language):
        self.cluster = cluster
        self.spec = program(cluster, language, HERE / "worker")
        self.spec |= {"count": "on_demand", "channel": True, "may_call": ["w"]}
        cluster.api("PUT", "/v1/services/w", self.spec)

    def call(self, key, status=200, repeat=None, **body):
        """`repeat` is the Idempotency-Key."""
        path = f"{WORKERS}/{key}/call?timeout_ms={DEADLINE_S * 1000}"
        headers = {"Idempotency-Key": repeat} if repeat else {}
        return self.cluster.api("POST", path, body, status, headers=headers, timeout=2 * DEADLINE_S)

    def stored(self, key):
        return self.cluster.api("GET", f"{WORKERS}/{key}/state", status=(200, 404))

    def expect(self, key, **members):
        def is_stored():
            state = self.stored(key)
            assert {name: state.get(name) for name in members} == members
            return True

        wait_until(f"the state of {key} is stored", is_stored)

    def freeze(self, key):
        """Returns the pid."""
        pid = self.call(key)["pid"]
        os.kill(pid, signal.SIGSTOP)
        return pid

    def settle(self, key):
        """A new process of `key` handles what is left for it, and completes a call."""
        self.kill(self.call(key)["pid"])
        self.call(key, call=to("bystander"))

    def kill(self, pid):
        os.kill(pid, signal.SIGKILL)
        wait_until("it has exited", lambda: not process_alive(pid))


@pytest.fixture(autouse=True)
def runtime(options, language):
    """It comes before the cluster, whose network reaches no registry."""
    if language in RUNTIMES:
        install_runtimes(options.build)


@pytest.fixture
def workers(cluster, language):
    return Workers(cluster, language)


def test_a_handler_is_a_transaction(workers):
    with ThreadPoolExecutor(20) as pool:
        replies = list(pool.map(lambda _: workers.call("a", pause_ms=5, add=1), range(40)))
    assert sorted(reply["total"] for reply in replies) == list(range(1, 41))
    pid = replies[0]["pid"]

    changes = {"add": 1, "note": "lost", "alarms": 1, "send": [to("b", add=1)], "delete": True}
    refused = workers.call("a", 422, fail="refuse", **changes)
    assert refused["error"] == {"code": "closed", "detail": "not today"}
    assert (refused["code"], refused["delivered"]) == ("rejected", "yes")
    failed = workers.call("a", 422, fail="exception", **changes)
    assert failed["error"]["code"] == "exception" and "a bug" in failed["detail"]

    notes = ["line\u2028separators\u2029\x85\r\n" + "x" * 40_000]
    workers.call("a", note=notes[0])
    assert "saved files" in workers.call("a", 413, add=1, note="y" * 40_000)["detail"]
    assert workers.call("a") == {"total": 40, "pid": pid}
    workers.kill(pid)
    assert workers.call("a", add=1)["total"] == 41
    workers.expect("a", total=41, notes=notes, alarms=0)
    assert workers.stored("b")["status"] == 404

    workers.cluster.api("POST", f"{WORKERS}/asleep/messages?timeout_ms=30000", {"add": 7}, 202)
    workers.expect("asleep", total=7)

    workers.call("timer", alarms=3)
    workers.expect("timer", alarms=0)
    wait_until("it is cleared", lambda: not workers.cluster.child("w/timer").get("alarm_at"))
    assert workers.stored("timer")["alarms"] == 0


def test_calls_and_messages_take_effect_once(workers):
    first = workers.call("a", repeat="one", add=1)
    workers.call("a", 422, repeat="two", fail="refuse")
    workers.kill(first["pid"])
    assert workers.call("a", repeat="one", add=1) == first
    assert workers.call("a", 422, repeat="two", fail="refuse")["error"]["code"] == "closed"

    # The caller dies while it waits. Its debit and the credit stay, and are not repeated.
    pid, slow = workers.call("a")["pid"], workers.call("slow")["pid"]
    os.kill(slow, signal.SIGSTOP)
    transfer = {"repeat": "three", "add": -10, "call": to("slow", add=10), "then_add": 1000}
    with ThreadPoolExecutor() as pool:
        lost = pool.submit(workers.call, "a", 504, **transfer)
        workers.expect("a", total=-9)
        assert workers.call("a")["total"] == -9, "other calls are served meanwhile"
        workers.kill(pid)
        lost.result()
    workers.kill(slow)
    assert workers.call("a", 410, **transfer)["code"] == "gone"
    workers.expect("slow", total=10)
    assert workers.call("a")["total"] == -9

    # A cycle, in which the inner call fails after the outer one has committed.
    assert workers.call("b", add=1, call=to("c", call=to("b", add=2)), then_add=4)["total"] == 7
    refused = workers.call("b", 422, add=8, call=to("b", add=100, fail="refuse"), then_add=100)
    assert refused["error"]["code"] == "closed"
    workers.expect("b", total=15)

    messages = [to("d", note=str(number)) for number in range(20)]
    workers.call("e", send=[*messages, to("d", fail="refuse"), to("no/such key")])
    workers.expect("d", notes=[str(number) for number in range(20)])
    wait_until("both are back", lambda: len(workers.stored("e").get("notes", [])) == 2)
    assert sorted(workers.stored("e")["notes"]) == ["d closed", "no/such key invalid"]

    workers.call("e", send=[to("named", note="")])
    workers.expect("named", notes=["w/e"])

    workers.call("e", send=[to("d", pause_ms=300, add=5)], delete=True)
    wait_until("it is deleted", lambda: workers.cluster.get(f"{WORKERS}/e").status == 404)
    workers.expect("d", total=5)
    assert workers.call("e", add=1)["total"] == 1
    workers.call("e", send=[to("d", fail="refuse")], delete=True)
    status = workers.cluster.problems
    wait_until("its message has nowhere to return to", lambda: "messages_set_aside" in status())
    assert workers.cluster.get(f"{WORKERS}/e").status == 404
    workers.cluster.run("child", "inbox", "w/d", "--drop=all").check_returncode()

    # A refusal after a commit is not a clean one, and is not repeated either.
    partial = {"repeat": "four", "add": 1, "call": to("d", fail="refuse")}
    assert workers.call("f", 422, **partial)["delivered"] == "unknown"
    workers.call("f", 410, **partial)
    workers.expect("f", total=1)


def test_the_refusal_of_an_awaited_call_is_handled_exactly_once(workers):
    refused = {"add": -10, "call": to("payee", fail="refuse")}
    assert workers.call("caught", if_refused="refund", **refused) == {"total": 0}
    workers.call("failed", 422, **refused)
    workers.call("died", 504, if_refused="die", **refused)

    slow = {"add": -10, "call": to("payee", pause_ms=1500, fail="refuse"), "if_refused": "refund"}
    with ThreadPoolExecutor() as pool:
        call = pool.submit(workers.call, "stopped", **slow)
        workers.expect("stopped", total=-10)
        workers.cluster.api("POST", "/v1/children/w%2Fstopped/restart")
        assert call.result() == {"total": 0}

    for key in ("failed", "died"):
        workers.expect(key, total=-10, notes=["payee closed"])
    for key, notes in {"caught": [], "stopped": [], "died": ["payee closed"]}.items():
        workers.settle(key)
        assert workers.stored(key)["notes"] == notes


def test_a_call_keeps_its_single_effect_after_its_timeout(workers):
    slow = workers.freeze("slow")
    for body in ({"add": 10}, {"add": 100, "fail": "refuse"}):
        late = workers.call("a", add=-10, call=to("slow", **body) | {"timeout_ms": 100})
        assert late["delivered"] == "unknown"
    workers.kill(workers.call("a")["pid"])
    os.kill(slow, signal.SIGCONT)
    workers.expect("a", total=-20, notes=["slow closed"])
    read = workers.call("a", call=to("slow") | {"read": True, "timeout_ms": DEADLINE_S * 1000})
    assert read["result"]["total"] == 10


def test_a_handler_runs_again_only_if_it_has_committed_nothing(workers, language):
    """Each process dies while its handler awaits a call."""
    slow = workers.freeze("slow")
    charge = {"add": -10, "call": to("slow", add=10)}
    read = {"call": to("slow") | {"read": True, "timeout_ms": 600_000}, "then_add": 1}
    pids = {key: workers.call(key)["pid"] for key in ("called", "sent", "alarm", "reader")}
    with ThreadPoolExecutor() as pool:
        workers.call("sender", send=[to("sent", **charge), to("reader", **read)])
        workers.call("alarm", at_alarm=charge)
        outer = pool.submit(workers.call, "sender", call=to("called", **charge))
        for key in ("called", "sent", "alarm"):
            workers.expect(key, total=-10)
        for pid in pids.values():
            workers.kill(pid)
        assert outer.result()["delivered"] == "partly"
    os.kill(slow, signal.SIGCONT)
    workers.expect("reader", total=1)
    workers.expect("slow", total=30)
    for key in ("called", "sent", "alarm"):
        workers.settle(key)
        assert workers.stored(key)["total"] == -10
    assert not workers.cluster.child("w/alarm").get("alarm_at")
    assert workers.call("slow")["total"] == 30
    assert workers.stored("sender").get("notes", []) == []
    events = workers.cluster.events()
    interrupted = [event["name"] for event in events if event["type"] == "handler_interrupted"]
    alarm = ["w/alarm"] if language != "c" else []  # whose callback does not wait for the result
    assert sorted(interrupted) == [*alarm, "w/called", "w/sent"]


def test_a_repeat_waits_for_a_slow_handler(workers):
    pid = workers.freeze("a")
    path, headers = f"{WORKERS}/a/call?timeout_ms=100", {"Idempotency-Key": "slow"}
    for status in (504, 503, 503):
        workers.cluster.api("POST", path, {"add": 1}, status, headers=headers)
    os.kill(pid, signal.SIGCONT)
    assert workers.call("a", repeat="slow", add=1) == {"total": 1, "pid": pid}
    assert workers.call("a") == {"total": 1, "pid": pid}


def test_a_message_that_ends_its_recipient_is_set_aside_until_the_next_release(workers):
    cluster, environment = workers.cluster, workers.spec.get("env", {})
    broken = workers.spec | {"env": environment | {"BROKEN": "die"}}
    cluster.api("PUT", "/v1/services/w?wait", broken)
    workers.call("a", send=[to("b", note="first"), to("b", note="second")])
    wait_until("it is reported", lambda: "set aside" in cluster.run("status").stdout, seconds=60)
    assert workers.call("b", add=1)["total"] == 1
    cluster.api("PUT", "/v1/services/w?wait", workers.spec, timeout=120)
    workers.expect("b", total=1, notes=["first", "second"])


def test_a_repeat_has_no_effect_after_a_deletion(workers):
    cluster = workers.cluster
    deletions = {
        "itself": lambda: workers.call("itself", repeat="last", delete=True),
        "key": lambda: cluster.api("DELETE", f"{WORKERS}/key", status=(200, 202)),
        "state": lambda: cluster.api("DELETE", f"{WORKERS}/state/state"),
        "discarded": lambda: cluster.run("restart", "w", "--discard-state").check_returncode(),
    }
    for key, delete in deletions.items():
        first = workers.call(key, repeat="first", add=5)
        delete()
        wait_until("the state is gone", lambda key=key: workers.stored(key).get("status") == 404)
        # The agent has the reply until the old process has ended.
        repeated = workers.call(key, (200, 410), repeat="first", add=5)
        assert repeated == first or repeated["delivered"] == "yes"
        assert workers.call(key, repeat="second", add=1)["total"] == 1
        workers.kill(workers.call(key)["pid"])
        workers.call(key, 410, repeat="first", add=5)
        assert workers.call(key, repeat="second", add=1)["total"] == 1
    workers.call("itself", 410, repeat="last", delete=True)


def test_a_process_that_misses_its_state_exits(cluster, language):
    spec = program(cluster, language, HERE / "worker")
    path = str(cluster.public_directory() / "channel")
    environment = {"DENO_DIR": str(cluster.public_directory()), "PYTHONDONTWRITEBYTECODE": "1"}
    environment |= LIBRARY_PATHS
    environment |= {"BROOD_CHANNEL_FD": "999", "BROOD_CHANNEL_SOCKET": path, "BROOD_HANDOFF": "1"}
    with socket.create_server(path, family=socket.AF_UNIX) as listener:
        listener.settimeout(DEADLINE_S)
        with subprocess.Popen(spec["command"], env=environment) as process:
            with listener.accept()[0] as channel:
                call = {"type": "message", "id": 2, "body": {"add": 1}}
                text = '{"type":"end_handoff","sta\n' + json.dumps(call, separators=(",", ":"))
                channel.sendall(text.encode() + b"\n")
                assert process.wait(DEADLINE_S) == 1
                assert channel.recv(100) == b""


def test_a_worker_that_falls_asleep_prints_nothing(cluster, language):
    Workers(cluster, language).call("a", add=1)
    assert cluster.run("stop", "w/a").returncode == 0
    logs = cluster.run("logs", "w/a")
    assert (logs.returncode, logs.stdout) == (0, ""), logs.stderr
