"""Servers and agents as systemd services: their notifications, and systemd's actions on them."""

import os
import signal
import socket
import subprocess

import pytest

from tests.lib.harness import free_port, process_alive, wait_until


class Service:
    """One of brood's commands as systemd would start it: settings in a file, and a socket for its
    notices."""

    def __init__(self, cluster, command, settings):
        base = os.path.join(cluster.directory, "service-" + command)
        with open(base + ".conf", "w", encoding="utf-8") as file:
            file.writelines(f"{name} = {value}\n" for name, value in settings)
        self.notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.notices.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self.notices.bind(base + ".notify")
        self.notices.settimeout(30 * cluster.slow)
        with open(base + ".log", "wb") as log:
            self.process = subprocess.Popen(
                [cluster.brood, command, "--config", base + ".conf"],
                env=dict(os.environ, NOTIFY_SOCKET=base + ".notify"),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def hears(self, words):
        """Waits for a notice with these words. systemd takes those of the main process alone."""
        while True:
            text, control, _, _ = self.notices.recvmsg(4096, 256)
            sender = int.from_bytes(control[0][2][:4], "little")
            assert sender == self.process.pid, f"who says {text}"
            if words in text.decode().split("\n"):
                return

    def stop(self, *notices):
        self.process.send_signal(signal.SIGTERM)
        for words in ("STOPPING=1", *notices):
            self.hears(words)
        return self.process.wait(30)


@pytest.mark.cluster(servers=1, agents=0, lease_ms=20000)
def test_an_agent_notifies_systemd_and_reloads_without_restarting_children(cluster):
    data = os.path.join(cluster.directory, "service")
    agent = Service(
        cluster,
        "agent",
        [
            ("name", "s1"),
            ("servers", cluster.url()),
            ("data-dir", data),
            ("label", "a=1"),
            ("label", "b=2"),
        ],
    )
    try:
        agent.hears("READY=1")
        wait_until("the node is there", lambda: cluster.nodes())
        assert cluster.node("s1")["labels"].items() >= {"a": "1", "b": "2"}.items()
        cluster.apply([cluster.witness_spec("w", "beat=50", "fork", count=3)])
        before = {child["spec"]["name"]: child["pid"] for child in cluster.wait_all_running(3)}
        session = cluster.node("s1")["session"]
        with open(os.path.join(data, "agent.pid"), encoding="utf-8") as file:
            worker = int(file.read())
        agent.process.send_signal(signal.SIGUSR1)
        agent.hears("READY=1")
        assert not process_alive(worker), "the former agent lives"
        wait_until("the next one has registered", lambda: cluster.node("s1")["session"] != session)
        assert {
            child["spec"]["name"]: child["pid"] for child in cluster.wait_all_running(3)
        } == before, "children after the agent was renewed"
    finally:
        assert agent.stop("EXTEND_TIMEOUT_USEC=30000000") == 0, "the agent's exit code"


@pytest.mark.cluster(servers=1, agents=0)
def test_a_server_notifies_systemd_before_it_has_a_quorum(cluster):
    port = free_port()
    server = Service(
        cluster,
        "server",
        [
            ("id", 1),
            ("data-dir", os.path.join(cluster.directory, "alone")),
            ("http", f"127.0.0.1:{port}"),
            ("raft", f"127.0.0.1:{port + 1}"),
            ("bootstrap-expect", 3),
            ("join", f"127.0.0.1:{port},127.0.0.1:1,127.0.0.1:2"),
        ],
    )
    server.hears("READY=1")
    assert server.stop() == 0, "the server's exit code"
