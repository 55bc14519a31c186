"""Every kind of planned stop follows the same plan, and loses no work that is in flight."""

import concurrent.futures
import json
import os
import pathlib
import signal
import socket
import sys
import time

import pytest

from tests.lib.harness import DEADLINE_S, assert_stays, wait_until

# One program plays all three roles. "web" and "worker" each take one piece of work, and finish it
# when the test allows, by storing it in "db". "db" exits as soon as it is signalled.
PROGRAM = """
import os, signal, socket, sys, time
role = sys.argv[1]
def note(text):
    with open("journal", "a") as journal:
        journal.write(f"{role} {text}\\n")
def on_signal(*_):
    note("signalled")
    if role == "db":
        os._exit(0)
if os.path.exists(f"{role}.port"):  # a replacement has no work
    signal.pause()
signal.signal(signal.SIGTERM, on_signal)
listener = socket.create_server(("127.0.0.1", 0))
with open(f"{role}.new", "w") as file:
    file.write(str(listener.getsockname()[1]))
os.rename(f"{role}.new", f"{role}.port")
while role == "db":
    client = listener.accept()[0]
    note("stored " + client.recv(100).decode())
    client.sendall(b"stored")
client = listener.accept()[0]
work = client.recv(100)
client.sendall(b"begun")
while not os.path.exists(f"{role}.finish"):
    time.sleep(0.01)
db = socket.create_connection(("127.0.0.1", int(open("db.port").read())))
db.sendall(work)
client.sendall(db.recv(100))
"""
STOP_DELAY_S = 0.3
JOURNAL = [
    "web signalled",
    "db stored request",
    "worker signalled",
    "db stored job",
    "db signalled",
]
IDLE = {"name": "idle", "command": ["/bin/sleep", "1000"]}


class Stack:
    """web needs worker, which needs db. Neighbours are on different nodes, unless the operation
    concerns one node."""

    def __init__(self, cluster, kind):
        self.cluster, self.kind = cluster, kind
        self.directory = pathlib.Path(cluster.directory)
        self.is_on_one_node = kind in ("drain", "forced_drain", "shutdown")
        (self.directory / "program.py").write_text(PROGRAM)
        (self.directory / "journal").touch()

    def entry(self, role, node, release, count, **fields):
        if not self.is_on_one_node:
            fields["placement"] = {"require": [f"node == {node}"]}
        if self.kind == "scale":
            fields["count"] = count
        command = [sys.executable, "-S", "program.py", role, str(release)]
        return {"name": role, "command": command, "cwd": str(self.directory), **fields}

    def manifest(self, release=1, count=1, pruned=False):
        delay = f"{STOP_DELAY_S}s"
        entries = [
            self.entry("db", "n1", release, count),
            self.entry("worker", "n2", release, count, after={"db": "ready"}),
            self.entry("web", "n1", release, count, after={"worker": "ready"}, stop_delay=delay),
        ]
        manifest = {
            "application": "shop",
            "update": {"stable_ms": 0},
            "children": [IDLE] + ([] if pruned else entries),
        }
        path = self.directory / "manifest.json"
        path.write_text(json.dumps(manifest))
        return str(path)

    def run(self, *arguments):
        result = self.cluster.run(*arguments, timeout=3 * DEADLINE_S)
        assert result.returncode == 0, result.stdout + result.stderr

    def deploy(self):
        if self.kind == "sibling_restart":
            self.cluster.api(
                "PUT", "/v1/applications/shop", {"strategy": "rest_for_one"}, status=(201,)
            )
        if self.is_on_one_node:
            self.run("node", "cordon", "n2")
        self.run("apply", "-f", self.manifest())
        if self.is_on_one_node:
            self.run("node", "uncordon", "n2")
        wait_until("all are listening", lambda: len(list(self.directory.glob("*.port"))) == 3)

    def begin(self, role, work):
        port = int((self.directory / f"{role}.port").read_text())
        connection = socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S)
        connection.sendall(work)
        assert connection.recv(100) == b"begun"
        return connection

    def journal(self):
        return (self.directory / "journal").read_text().splitlines()

    def wait_signalled(self, role):
        wait_until(f"{role} is signalled", lambda: f"{role} signalled" in self.journal())

    def is_discoverable(self, role):
        name = f"{role}-0" if self.kind == "scale" else role
        return self.cluster.api("GET", f"/v1/names/{name}")["ready"]

    def finish(self, role):
        """Lets the signalled process finish, after giving a wrong order the time to show."""
        wait_until(f"{role} has left discovery", lambda: not self.is_discoverable(role))
        assert_stays("the others wait", lambda: self.journal()[-1] == f"{role} signalled", 0.1)
        (self.directory / f"{role}.finish").touch()


OPERATIONS = {
    "stop": lambda stack: stack.run("stop", "shop"),
    "stop_names": lambda stack: stack.run("stop", "db", "web", "worker"),
    "restart": lambda stack: stack.run("restart", "shop"),
    "restart_by_api": lambda stack: stack.cluster.api("POST", "/v1/applications/shop/restart"),
    "release": lambda stack: stack.run("apply", "-f", stack.manifest(release=2)),
    "scale": lambda stack: stack.run("apply", "-f", stack.manifest(count=0)),
    "prune": lambda stack: stack.run("apply", "--prune", "-f", stack.manifest(pruned=True)),
    "rm_file": lambda stack: stack.run("rm", "-f", stack.manifest()),
    "rm_supervisor": lambda stack: stack.run("rm", "application/shop"),
    "delete_supervisor": lambda stack: stack.cluster.api(
        "DELETE", "/v1/applications/shop?forget&force", status=(200, 202)
    ),
    "sibling_restart": lambda stack: os.kill(stack.cluster.child("idle")["pid"], signal.SIGKILL),
    "drain": lambda stack: stack.run("node", "drain", "n1"),
    "forced_drain": lambda stack: stack.run("node", "drain", "n1", "--force"),
    "shutdown": lambda stack: stack.cluster.kill("warden-n1", signal.SIGTERM),
}


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2, restart=False, lease_ms=30000)
@pytest.mark.parametrize("kind", OPERATIONS)
def test_every_planned_stop_has_the_same_order_and_result(cluster, kind):
    stack = Stack(cluster, kind)
    stack.deploy()
    assert stack.is_discoverable("web")
    with (
        stack.begin("web", b"request") as request,
        stack.begin("worker", b"job") as job,
        concurrent.futures.ThreadPoolExecutor() as pool,
    ):
        began = time.monotonic()
        operation = pool.submit(OPERATIONS[kind], stack)
        stack.wait_signalled("web")
        assert time.monotonic() - began >= STOP_DELAY_S - 0.01
        stack.finish("web")
        assert request.recv(100) == b"stored"
        stack.wait_signalled("worker")
        stack.finish("worker")
        assert job.recv(100) == b"stored"
        stack.wait_signalled("db")
        operation.result()
    assert stack.journal() == JOURNAL
    assert [event for event in cluster.events() if event["type"] in ("killed", "stop_failed")] == []
