"""Processes that leave their child's cgroup, as container runtimes do, end with the child."""

import os
import pathlib
import signal
import socket
import sys

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import process_alive, wait_until
from tests.system.partitions.machines import cgroup_root, destroy

pytestmark = [pytest.mark.timeout(120)]

# The grandchild is an orphan in another cgroup and session, and ignores SIGTERM.
ESCAPER = """
import os, resource, signal, socket, sys, time
cgroup, pids, *options = sys.argv[1:]
if os.fork() == 0:
    with open(cgroup + "/cgroup.procs", "w") as file:
        file.write("0")
    os.setsid()
    if os.fork() > 0:
        os._exit(0)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    if "untagged" in options:
        resource.setrlimit(10, (-1, -1))  # RLIMIT_LOCKS, which pam_limits may reset
        time.sleep(0.01)  # the resolution of start times: the next child must be younger
    with open(pids, "a") as file:
        print(os.getpid(), file=file)
    server = socket.create_server(("", int(os.environ["BROOD_PORT_MAIN"])))
    if path := os.environ.get("NOTIFY_SOCKET"):
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", path)
signal.pause()
"""


@pytest.fixture
def escape(cluster):
    """A function that starts such a child, and returns the pid of the escaped process."""
    if not cluster.has_cgroups():
        pytest.skip("there is no writable cgroup v2 tree")
    outside = os.path.join(cgroup_root(), os.path.basename(cluster.directory) + "-outside")
    os.mkdir(outside)

    def start(name, *options, **fields):
        pids = pathlib.Path(cluster.directory, f"{name}.pids")
        command = [sys.executable, "-ISc", ESCAPER, outside, str(pids), *options]
        spec = {"name": name, "command": command, "ports": {"main": 0}, "shutdown_ms": 300}
        cluster.put({**spec, "restart": "temporary", **fields})
        return int(wait_until(f"{name} has escaped", pids.read_text))

    yield start
    destroy(outside)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_child_has_ended_only_when_its_escaped_processes_have(cluster, escape):
    bystander = escape("bystander", ready={"type": "notify"})
    older = escape("older", "untagged")

    pid = escape("stopped", ready={"type": "tcp", "port": "main"}, shutdown_ms=3000)
    done = cluster.run("stop", "stopped")
    assert done.returncode == 11 and f"(pid {pid})" in done.stderr, done
    assert not process_alive(pid), "it has survived a stop"

    pid = escape("removed", stop_mode="all", shutdown_ms=0)  # this kills its runner too
    cluster.run("rm", "removed")
    assert not process_alive(pid), "it has survived a removal"

    for name in ("tagged", "untagged"):
        pid = escape(name, name)
        os.kill(cluster.child(name)["pid"], signal.SIGKILL)
        cluster.wait_state(name, "failed")
        assert not process_alive(pid), f"the {name} process has survived a crash"
    assert process_alive(bystander), "another child's process was killed"
    assert process_alive(older), "an untagged process was killed with a younger child"


@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_escaped_processes_are_fenced_while_the_warden_is_paused(cluster, escape):
    cluster.disable_witnesses()
    fenced, held = escape("fenced", partition="fence"), escape("held", partition="hold")
    warden = cluster.kill("warden-n1", signal.SIGSTOP)
    wait_until("the guardian has fenced", lambda: not process_alive(fenced))
    os.kill(warden, signal.SIGCONT)
    assert process_alive(held), "the held child was fenced"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("killer", ["guardian", "successor"])
def test_escaped_processes_die_with_the_warden(cluster, escape, killer):
    pid, warden = escape("web"), cluster.pid("warden-n1")
    children = pathlib.Path(f"/proc/{warden}/task/{warden}/children").read_text().split()
    (guardian,) = [c for c in children if "guardian" in pathlib.Path(f"/proc/{c}/comm").read_text()]
    other = cluster.pid("agent-n1") if killer == "guardian" else int(guardian)
    os.kill(other, signal.SIGSTOP)
    try:
        os.kill(warden, signal.SIGKILL)
        wait_until(f"the {killer} has killed it", lambda: not process_alive(pid))
    finally:
        os.kill(other, signal.SIGCONT)
    cluster.wait_state("web", "failed")


@pytest.mark.cluster(servers=1, agents=1)
def test_every_route_refuses_a_container_that_a_daemon_would_own(cluster):
    spec = {"name": "box", "command": ["/none/docker", "run", "app"]}
    for method, path, body in (
        ("PUT", "children/box", spec),
        ("PUT", "services/box", {**spec, "count": 2}),
        ("POST", "children/box/runs", {**spec, "restart": "temporary"}),
        ("POST", "apply", {"children": [spec]}),
        ("POST", "apply?dry_run", {"children": [spec]}),
    ):
        problem = cluster.api(method, f"/v1/{path}", body, (400, 422))
        assert problem["field"].endswith("/command") and "may_run_twice" in problem["detail"]
        assert "'image'" in problem["detail"]
    assert cluster.children() == []

    cluster.put({"name": "web", "command": ["sleep", "infinity"]})
    done = cluster.run("run", "--like", "web", "--", *spec["command"])
    assert done.returncode != 0 and "may_run_twice" in done.stderr
    done = cluster.run("run", "box", "--dry-run", "--may-run-twice", "--", *spec["command"])
    assert done.returncode == 0, done.stderr


@pytest.mark.cluster(servers=1, agents=2, restart=False, lease_ms=SHORT_LEASE_MS)
def test_a_child_that_may_run_twice_is_neither_said_to_be_gone_nor_failed_over(cluster):
    doubt = "may still be running"
    box = {"name": "box", "command": ["sleep", "infinity"], "may_run_twice": True}
    with socket.create_server(("127.0.0.1", 0)) as daemon:
        cluster.put({**box, "ready": {"type": "tcp", "port": str(daemon.getsockname()[1])}})
    assert doubt in cluster.run("stop", "box").stdout

    cluster.put({**box, "name": "deaf", "stop_signal": "SIGWINCH", "shutdown_ms": 100})
    done = cluster.run("stop", "deaf")
    assert done.returncode == 11 and doubt in done.stderr
    assert doubt in cluster.problems()["child_incident"]

    node = cluster.put({**box, "name": "held"})["node"]
    cluster.disable_witnesses()
    cluster.kill_node(node)
    wait_until("it is held", lambda: f"confirm-dead {node}" in cluster.child("held")["reason"])
    assert cluster.child("held")["node"] == node
