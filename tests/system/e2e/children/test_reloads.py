"""A reload lasts until the child is ready again, and fails if it never is."""

import pathlib
import signal
import sys

import pytest

from tests.lib.harness import assert_stays, wait_until

pytestmark = pytest.mark.cluster(servers=1, agents=1)

# Notes each SIGHUP in the file "signalled", and then exits with 0 if the file "fatal" exists. It
# sends the contents of the file that has its name to NOTIFY_SOCKET, one datagram for each word.
PUPPET = """
import os, pathlib, signal, socket
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
address = os.environ["NOTIFY_SOCKET"]
channel = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
channel.connect("\\0" + address[1:] if address[0] == "@" else address)
channel.send(b"READY=1")
orders = pathlib.Path(os.environ["BROOD_NAME"])
while True:
    if signal.sigtimedwait([signal.SIGHUP], 0.03):
        with open("signalled", "a") as file:
            print(orders, file=file)
        if os.path.exists("fatal"):
            break
    if orders.exists():
        for word in orders.read_bytes().split():
            channel.send(word)
        orders.unlink()
"""
FOREVER_MS = 600_000


class Puppets:
    def __init__(self, cluster, **fields):
        self.cluster = cluster
        self.home = pathlib.Path(cluster.directory, "home")
        self.home.mkdir()
        self.home.chmod(0o777)
        self.spec = {
            "name": "web",
            "cwd": str(self.home),
            "command": [sys.executable, "-c", PUPPET],
            "ready": {"type": "notify", "timeout_ms": FOREVER_MS},
            "reload": {"signal": "SIGHUP", "settle_ms": FOREVER_MS},
        } | fields

    def deploy(self, *others, **manifest):
        response = self.cluster.apply([self.spec, *others], update={"stable_ms": 0}, **manifest)
        assert self.outcome(response) == "succeeded"

    def outcome(self, response):
        path = "/v1/rollouts/" + response["rollout"]
        wait_until("the rollout ends", lambda: self.cluster.api("GET", path)["state"] != "running")
        return self.cluster.api("GET", path)["state"]

    def signalled(self):
        path = self.home / "signalled"
        return path.read_text().split() if path.exists() else []

    def send(self, name, words):
        (self.home / "orders").write_text(words)
        (self.home / "orders").chmod(0o644)
        (self.home / "orders").rename(self.home / name)
        wait_until(f"{name} sends {words}", lambda: not (self.home / name).exists())


def test_a_reload_does_not_succeed_before_the_warden_has_sent_its_signal(cluster):
    web = Puppets(cluster, reload={"signal": "SIGHUP", "settle_ms": 0})
    web.deploy()
    cluster.kill("warden-n1", signal.SIGSTOP)
    response = cluster.api("POST", "/v1/workloads", {"verb": "reload", "names": ["web"]})
    path = "/v1/rollouts/" + response["rollout"]
    try:
        assert_stays("it waits", lambda: cluster.api("GET", path)["state"] == "running", 1)
    finally:
        cluster.kill("warden-n1", signal.SIGCONT)
    assert web.outcome(response) == "succeeded"
    wait_until("the signal arrives", web.signalled)


def test_a_rolling_reload_waits_for_each_replica_across_an_agent_restart(cluster):
    web = Puppets(cluster, count=2)
    web.deploy({"name": "client", "command": ["/bin/sleep", "1000"], "after": {"web": "ready"}})
    pids = [child["pid"] for child in cluster.children()]
    response = cluster.api("POST", "/v1/workloads", {"verb": "reload", "names": ["web"]})
    wait_until("the first signal", web.signalled)
    web.send("web-0", "READY=1 RELOADING=1")
    wait_until("it reloads", lambda: cluster.child("web-0")["reason"] == "reloading")
    assert cluster.child("web-0")["ready"]

    web.send("web-0", "STOPPING=1")
    wait_until("it leaves discovery", lambda: not cluster.child("web-0")["ready"])
    agent = cluster.kill("agent-n1")
    wait_until("another agent runs", lambda: cluster.pid("agent-n1") not in (None, agent))
    assert_stays("the second replica waits", lambda: web.signalled() == ["web-0"], 0.5)

    web.send("web-0", "READY=1")
    wait_until("the second signal", lambda: web.signalled() == ["web-0", "web-1"])
    assert cluster.child("web-0")["ready"]
    web.send("web-1", "RELOADING=1 READY=1")
    assert web.outcome(response) == "succeeded"
    assert [child["pid"] for child in cluster.children()] == pids


def test_an_exit_fails_a_reload_and_spares_the_other_replicas(cluster):
    web = Puppets(cluster, count=2, restart="transient")
    web.deploy()
    (web.home / "fatal").touch()
    for name, exit_code, signalled in ("web", 6, ["web-0"]), ("web-1", 1, ["web-0", "web-1"]):
        done = cluster.run("reload", name)
        assert done.returncode == exit_code and "the reload failed" in done.stderr, done
        assert web.signalled() == signalled
        cluster.wait_all_running(2)


def test_a_late_announcement_opens_the_reload_again_and_can_time_out(cluster):
    web = Puppets(cluster, reload={"signal": "SIGHUP", "settle_ms": 0})
    cluster.put(web.spec, wait="running")
    cluster.put(web.spec | {"ready": {"type": "notify", "timeout_ms": 200}})
    assert cluster.run("reload", "web").returncode == 0
    (web.home / "orders").write_text("RELOADING=1")
    (web.home / "orders").rename(web.home / "web")
    [event] = wait_until(
        "it fails", lambda: [each for each in cluster.events() if each["type"] == "reload_failed"]
    )
    assert "not ready within 200 ms" in event["reason"]


def test_a_failing_health_check_prolongs_a_reload_instead_of_stopping_the_child(cluster):
    probe = ["/bin/sh", "-c", "! test -e loading || { echo >>probes; false; }"]
    health = {"command": probe, "interval_ms": 200, "failures": 1, "timeout_ms": 30_000}
    web = Puppets(cluster, health=health)
    cluster.put(web.spec, wait="running")
    pid = cluster.child("web")["pid"]
    cluster.api("POST", "/v1/children/web/reload")
    wait_until("it reloads", lambda: cluster.child("web")["reason"] == "reloading")
    (web.home / "loading").touch()
    web.send("web", "RELOADING=1 READY=1")
    wait_until("probes fail", lambda: len((web.home / "probes").read_text()) >= 3)
    wait_until("it leaves discovery", lambda: not cluster.child("web")["ready"])
    assert cluster.child("web")["reload"]["state"] == "pending"
    (web.home / "loading").unlink()
    wait_until("it is done", lambda: cluster.child("web")["reload"]["state"] == "done")
    assert (cluster.child("web")["pid"], cluster.child("web")["ready"]) == (pid, True)


def test_a_child_that_must_not_be_stopped_survives_a_failed_reload(cluster):
    health = {"command": ["test", "!", "-e", "broken"], "interval_ms": 200, "on_failure": "unready"}
    web = Puppets(cluster, health=health, reload={"signal": "SIGHUP", "settle_ms": 0})
    cluster.put(web.spec, wait="running")
    cluster.put(web.spec | {"ready": {"type": "notify", "timeout_ms": 200}})
    pid = cluster.child("web")["pid"]
    (web.home / "broken").touch()
    done = cluster.run("reload", "web")
    assert done.returncode == 1 and "not ready within" in done.stderr, done
    assert not cluster.child("web")["ready"]
    (web.home / "broken").unlink()
    assert cluster.wait_state("web", "running")["pid"] == pid


def test_an_application_means_its_workloads_that_can_be_reloaded(cluster):
    web = Puppets(cluster, count=1, reload={"signal": "SIGHUP", "settle_ms": 0})
    plain = {"name": "plain", "command": ["/bin/sleep", "1000"]}
    web.deploy(
        plain,
        plain | {"name": "single", "reload": {"signal": "SIGCONT", "settle_ms": 0}},
        application="shop",
    )
    done = cluster.run("reload", "shop")
    assert done.returncode == 0 and "plain: skipped" in done.stdout, done
    assert [cluster.child(name)["reload"]["state"] for name in ("single", "web-0")] == ["done"] * 2
    assert cluster.run("stop", "single", "web").returncode == 0
    done = cluster.run("reload", "application/shop")
    assert done.returncode != 0 and "no workload to which" in done.stderr, done


@pytest.mark.cluster(servers=1, agents=2)
def test_a_drain_says_that_it_waits_for_a_reload(cluster):
    web = Puppets(cluster, count=1)
    web.deploy()
    node = cluster.child("web-0")["node"]
    cluster.api("POST", "/v1/children/web-0/reload")
    wait_until("the signal", web.signalled)

    def drain_explains():
        done = cluster.run("node", "drain", node, "--timeout", "200ms")
        return "waiting for web-0 to finish its reload" in done.stdout + done.stderr

    wait_until("the drain names the reload", drain_explains)
    assert "waiting for its reload to finish" in cluster.child("web-0")["reason"]
