"""How programs in Python and JavaScript stop, and how they await calls. The test is the agent, at
the other end of a real socket, so that it decides when each line arrives."""

import contextlib
import json
import os
import signal
import socket
import subprocess

import pytest

from tests.lib.harness import DEADLINE_S
from tests.system.e2e.libraries.languages import LIBRARY_PATHS

PYTHON = ["/usr/bin/python3", "-B", "-c"]
NODE = ["node", "-e"]
REFUSAL = {"code": "rejected", "detail": "no", "delivered": "yes", "error": {"code": "closed"}}


def node(source, **arguments):
    return pytest.param([*NODE, source], marks=pytest.mark.needs("node"), **arguments)


def python(source, **arguments):
    return pytest.param([*PYTHON, source], **arguments)


class Process:
    def __init__(self, process, channel):
        self.process, self.channel, self.lines = process, channel, channel.makefile("rb")

    def write(self, kind, number, **members):
        line = json.dumps({"type": kind, "id": number, **members}, separators=(",", ":"))
        self.channel.sendall(line.encode() + b"\n")

    def read(self):
        """The objects of the next line; the first is its `save`."""
        return json.loads(self.lines.readline())

    def stop(self):
        """Returns the exit code, and all that it has printed."""
        self.process.terminate()
        output = self.process.communicate(timeout=DEADLINE_S)[0]
        return self.process.returncode, output


@contextlib.contextmanager
def started(command):
    ours, theirs = socket.socketpair()
    ours.settimeout(DEADLINE_S)
    with ours, theirs:
        with subprocess.Popen(
            command,
            env=os.environ | LIBRARY_PATHS | {"BROOD_CHANNEL_FD": str(theirs.fileno())},
            pass_fds=[theirs.fileno()],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            try:
                yield Process(process, ours)
            finally:
                process.kill()


PYTHON_CALLER = """
import brood, signal, sys, threading, time
async def handle(worker, body):
    try:
        await worker.call("other", body, timeout=600)
    finally:
        worker.state = "ended"
"""
NODE_CALLER = """
const onCall = (worker, body) => worker.call('other', body, { timeoutMs: 600000 });
const connection = require('brood').run({ onCall });
"""
NODE_SERVER = "const server = require('node:net').createServer().listen('\\0' + process.pid);"
# What signal-exit does, which many packages use.
NODE_DEFERRING = """
process.on('SIGTERM', function listener() {
  if (process.listenerCount('SIGTERM') > 1) return;
  process.off('SIGTERM', listener);
  console.log('cleaned up');
  process.kill(process.pid, 'SIGTERM');
});
"""
STOPS = {
    "python": (PYTHON_CALLER + "brood.run(handle); print('returned')", 0, "returned\n"),
    "python-thread": (
        PYTHON_CALLER
        + "threading.Thread(target=time.sleep, args=[600]).start()\n"
        + "brood.run(handle); print('returned')",
        0,
        "returned\n",
    ),
    "python-handler": (
        PYTHON_CALLER + "signal.signal(15, lambda *_: print('cleaned up')); brood.run(handle)",
        0,
        "cleaned up\n",
    ),
    "python-start": (PYTHON_CALLER + "brood.start(handle); time.sleep(600)", -signal.SIGTERM, ""),
    "python-start-handler": (
        PYTHON_CALLER
        + "signal.signal(15, lambda *_: sys.exit()); brood.start(handle); time.sleep(600)",
        0,
        "",
    ),
    "node": (NODE_CALLER + NODE_SERVER, 0, ""),
    "node-deferring": (NODE_DEFERRING + NODE_CALLER + NODE_SERVER, -signal.SIGTERM, "cleaned up\n"),
    "node-closing": (
        NODE_CALLER + NODE_SERVER + "process.on('SIGTERM', () => server.close());",
        0,
        "",
    ),
}


@pytest.mark.parametrize(
    "case",
    [
        pytest.param(name, marks=[pytest.mark.needs("node")] if "node" in name else [])
        for name in STOPS
    ],
)
def test_a_program_stops_while_a_handler_awaits_a_call(case):
    source, code, output = STOPS[case]
    with started([*(NODE if "node" in case else PYTHON), source]) as worker:
        worker.write("message", 7, body=1)
        assert worker.read()[1]["type"] == "send"
        assert worker.stop() == (code, output)


@pytest.mark.needs("node")
def test_a_listener_for_sigterm_can_complete_a_transaction():
    source = """
    const connection = require('brood').run({ onCall: () => 1 });
    process.on('SIGTERM', () =>
      connection.transaction((worker) => (worker.state = 'last')).then(console.log));
    """
    with started([*NODE, source]) as worker:
        worker.write("message", 7, body=1)
        worker.read()
        worker.process.terminate()
        save = worker.read()[0]
        assert save["state"] == "last"
        worker.write("saved", save["id"])
        assert worker.process.communicate(timeout=DEADLINE_S)[0] == "last\n"


@pytest.mark.parametrize("limit", ["timeout", "wait_for"])
def test_a_cancelled_call_gives_the_turn_back_and_its_refusal_is_not_lost(limit):
    source = """
import asyncio, brood
async def timeout(call):
    async with asyncio.timeout(0.01):
        await call
async def wait_for(call):
    await asyncio.wait_for(call, 0.01)
async def handle(worker, limit):
    try:
        await globals()[limit](worker.call("other", 1))
    except TimeoutError:
        worker.state = "late"
def note(worker, message, error):
    worker.state = error.code
brood.run(handle, on_undelivered=note)
"""
    with started([*PYTHON, source]) as worker:
        worker.write("message", 7, body=limit)
        objects = worker.read()
        while objects[-1]["type"] != "reply":
            objects += worker.read()
        assert [each["state"] for each in objects if "state" in each] == ["late"]
        send = next(each for each in objects if each["type"] == "send")
        notice = {"to": "other", "body": 1, "error": REFUSAL}
        worker.write("undelivered", 9, body=notice, send_id=send["id"])
        save, reply = worker.read()
        assert (save["state"], reply["id"]) == ("closed", 9)
        assert worker.stop() == (0, "")


@pytest.mark.parametrize(
    "command",
    [
        python(
            """
import asyncio, brood
async def ask(worker, seconds):
    await asyncio.sleep(seconds)
    reply = await worker.call("other", seconds)
    worker.state += reply
async def handle(worker, body):
    await asyncio.gather(ask(worker, 0), ask(worker, 0.1))
brood.run(handle, state=0)
""",
            id="python",
        ),
        node(
            """
async function ask(worker, ms) {
  await new Promise((resolve) => setTimeout(resolve, ms));
  const reply = await worker.call('other', ms);
  worker.state += reply;
}
const onCall = (worker) => Promise.all([ask(worker, 0), ask(worker, 100)]);
require('brood').run({ state: 0, onCall });
""",
            id="node",
        ),
    ],
)
def test_a_handler_can_make_a_call_while_it_awaits_another(command):
    with started(command) as worker:
        worker.write("message", 7, body=1)
        sends = []
        while len(sends) < 2:
            sends += worker.read()[1:]
        for send in sends:
            worker.write("result", send["id"], body=10)
        save, reply = worker.read()
        assert (save["state"], reply["id"], "error" in reply) == (20, 7, False)


@pytest.mark.parametrize(
    "command",
    [
        python(
            """
import asyncio, brood
async def ask(worker, number, how):
    try:
        await worker.call("other", number)
    except brood.CallError:
        if how != "each":
            raise
        worker.state.append("caught")
async def handle(worker, how):
    try:
        asks = (ask(worker, number, how) for number in range(3))
        errors = await asyncio.gather(*asks, return_exceptions=how == "settled")
        worker.state += ["caught" for error in errors if error]
    except brood.CallError:
        worker.state.append("caught")
brood.run(handle, state=[], on_undelivered=lambda worker, *_: worker.state.append("returned"))
""",
            id="python",
        ),
        node(
            """
async function onCall(worker, how) {
  const note = () => worker.state.push('caught');
  const asks = [0, 1, 2].map(async (number) => await worker.call('other', number));
  if (how === 'each') await Promise.all(asks.map((ask) => ask.catch(note)));
  else if (how === 'settled') (await Promise.allSettled(asks)).forEach(note);
  else await Promise.all(asks).catch(note);
}
const onUndelivered = (worker) => worker.state.push('returned');
require('brood').run({ state: [], onCall, onUndelivered });
""",
            id="node",
        ),
    ],
)
@pytest.mark.parametrize("how, caught", [("each", 3), ("settled", 3), ("first", 1)])
def test_each_of_several_refusals_is_either_caught_or_returned(command, how, caught):
    with started(command) as worker:
        worker.write("message", 7, body=how)
        for number, send in zip((9, 11, 13), worker.read()[1:], strict=True):
            notice = {"to": "other", "body": send["body"], "error": REFUSAL}
            worker.write("undelivered", number, body=notice, send_id=send["id"])
        objects = []
        while sum(each["type"] == "reply" for each in objects) < 4:
            objects += worker.read()
        assert not any("error" in each for each in objects)
        states = [each["state"] for each in objects if "state" in each]
        assert states[-1] == ["caught"] * caught + ["returned"] * (3 - caught)
        assert worker.stop() == (0, "")


@pytest.mark.parametrize(
    "command",
    [
        python(
            """
import brood
async def renew(worker):
    await worker.read("other", worker.alarm)
    await worker.call("other", worker.alarm)
    worker.state = [worker.alarm]
brood.run(lambda worker, body: setattr(worker, "alarm", 1), on_alarm=renew)
""",
            id="python",
        ),
        node(
            """
require('brood').run({ onCall: (worker) => (worker.alarm = 1000), async onAlarm(worker) {
  await worker.read('other', worker.alarm / 1000);
  await worker.call('other', worker.alarm / 1000);
  worker.state = [worker.alarm];
} });
""",
            id="node",
        ),
    ],
)
def test_a_call_consumes_the_alarm_and_a_read_does_not(command):
    with started(command) as worker:
        worker.write("message", 7, body=1)
        worker.write("alarm", 9, at=worker.read()[0]["alarm_at"])
        save, read = worker.read()
        assert (save, read["type"]) == ({"type": "save", "calls": []}, "call")
        worker.write("result", read["id"], body=None)
        save, call = worker.read()
        assert (save, call["body"]) == ({"type": "save", "calls": [9], "alarm_at": None}, 1)
        worker.write("result", call["id"], body=None)
        assert worker.read()[0] == {"type": "save", "calls": [], "state": [None]}


def test_an_error_that_asyncio_reports_does_not_end_the_worker():
    """In Python 3.14.8, asyncio.shield reports even an error that the program has caught."""
    source = """
import asyncio, brood
def handle(worker, body):
    report = {"message": "exception in shielded future", "exception": ValueError()}
    asyncio.get_running_loop().call_exception_handler(report)
brood.run(handle)
"""
    with started([*PYTHON, source]) as worker:
        for number in (7, 9):
            worker.write("message", number, body=1)
            assert worker.read()[1] == {"type": "reply", "id": number, "body": None}
        assert worker.stop()[0] == 0


def test_a_commit_that_fails_before_a_call_is_raised_only_in_the_handler():
    source = """
import brood
async def handle(worker, body):
    worker.state = "x" * 70000
    try:
        await worker.call("other", 1)
    except brood.Error as error:
        return [error.code, worker.state]
brood.run(handle, state="")
"""
    with started([*PYTHON, source]) as worker:
        worker.write("message", 7, body=1)
        assert worker.read()[1:] == [{"type": "reply", "id": 7, "body": ["too_large", ""]}]
        assert worker.stop() == (0, "")
