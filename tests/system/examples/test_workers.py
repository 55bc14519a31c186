"""Tests the example worker in each language, with the test acting as its agent. The worker must
print its greeting, respond to calls, hand over its delay, accept a handed-over delay, skip invalid
messages, and crash on request."""

import json
import os
import signal
import socket
import subprocess
import tempfile

import pytest

from tests.lib.harness import NODE_RELEASE, ROOT, has_recent_node

EXAMPLES = os.path.join(ROOT, "examples")
PATIENCE_S = 30
COMMANDS = {
    "C": ["examples/hello"],  # in the build directory
    "Python": ["python3", os.path.join(EXAMPLES, "hello.py")],
    "shell": ["/bin/sh", os.path.join(EXAMPLES, "hello.sh")],
    "Node.js": ["node", os.path.join(EXAMPLES, "hello.js")],
}


class Worker:
    def __init__(self, command):
        self.channel, theirs = socket.socketpair()
        environment = {"PATH": os.environ["PATH"], "BROOD_NAME": "w", "BROOD_CHANNEL_FD": "3"}
        directory = tempfile.TemporaryDirectory()
        path = environment["BROOD_CHANNEL_SOCKET"] = f"{directory.name}/channel"
        listener = socket.create_server(path, family=socket.AF_UNIX)
        listener.settimeout(PATIENCE_S)

        def give_channel():
            if theirs.fileno() != 3:
                os.dup2(theirs.fileno(), 3)
            os.set_inheritable(3, True)

        self.process = subprocess.Popen(
            command,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
            preexec_fn=give_channel,
            close_fds=False,
            start_new_session=True,
        )
        theirs.close()
        with directory, listener:
            if command[0] == "node":  # it uses the path
                self.channel.close()
                self.channel, _ = listener.accept()
        self.channel.settimeout(PATIENCE_S)
        self.lines = self.channel.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            os.killpg(self.process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        self.process.wait(PATIENCE_S)
        self.process.stdout.close()
        self.lines.close()
        self.channel.close()

    def tell(self, message):
        self.channel.sendall(json.dumps(message, separators=(",", ":")).encode() + b"\n")

    def ask(self, message):
        self.tell(message)
        return json.loads(self.lines.readline())

    def call(self, number, body):
        reply = self.ask({"type": "message", "id": number, "body": body})
        assert (reply["type"], reply["id"]) == (
            "reply",
            number,
        ), f"the reply to call {number}: {reply}"
        assert reply["state"] == {"delay_ms": reply["body"]["delay_ms"]}
        return reply["body"]


@pytest.mark.parametrize("language", COMMANDS)
def test_the_example_worker_follows_the_channel_protocol(options, language):
    if language == "Node.js" and not has_recent_node():
        pytest.skip(f"needs Node.js {NODE_RELEASE}")
    os.chdir(options.build)
    command = COMMANDS[language]
    with Worker(command) as first:
        assert first.process.stdout.readline() == "w says hi!\n", "it does not say hi"
        status = first.call(9007199254740990, {"type": "status"})
        assert status["name"] == "w" and 1 <= status["delay_ms"] <= 5000, f"its status: {status}"
        handed = first.ask({"type": "begin_handoff", "id": 7})
        assert (handed["type"], handed.get("id", 7), handed["state"]) == (
            "resume",
            7,
            {"delay_ms": status["delay_ms"]},
        ), f"its answer to begin_handoff: {handed}"
        first.process.send_signal(signal.SIGTERM)
        first.process.wait(PATIENCE_S)
    with Worker(command) as second:
        second.tell({"type": "end_handoff", "state": handed["state"]})
        second.channel.sendall(b'\n"rest of a line"}\n')
        assert (
            second.call(2, "anything")["delay_ms"] == status["delay_ms"]
        ), "it has not taken the delay over"
        second.tell({"type": "message", "body": {"type": "news"}})
        assert (
            second.call(3, {"type": "crash"}).get("crashing") is True
        ), "its reply before it crashes"
        second.process.wait(PATIENCE_S)
        assert (
            second.process.returncode == -signal.SIGABRT
        ), f"it ended with {second.process.returncode}"
    with Worker(command) as third:
        third.tell({"type": "message", "body": {"type": "crash"}})
        third.process.wait(PATIENCE_S)
        assert (
            third.process.returncode == -signal.SIGABRT
        ), f"it ended with {third.process.returncode}"
    with Worker(command) as fourth:
        fourth.call(1, 1)
        fourth.channel.shutdown(socket.SHUT_RDWR)
        fourth.process.wait(PATIENCE_S)
        assert (
            fourth.process.returncode > 0
        ), f"without its channel it ended with {fourth.process.returncode}"
