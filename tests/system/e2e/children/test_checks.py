"""Readiness, health and self-reported status of real daemons, checked through NOTIFY_SOCKET, HTTP,
TCP and commands."""

import os
import pathlib
import signal
import socket
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import assert_stays, free_port, process_alive, wait_until

# A daemon in systemd's manner, told what to do by files in its directory: ready, fail, mute.
DAEMON = r"""
import os, signal, socket, sys, threading, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
told = sys.argv[1]
words = dict(word.split("=", 1) for word in sys.argv[2:])

def is_there(name):
    return os.path.exists(os.path.join(told, os.environ["BROOD_NAME"] + "." + name))

def notify(text):
    path = os.environ["NOTIFY_SOCKET"]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as end:
        end.sendto(text.encode(), path)

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if is_there("hang"):
            time.sleep(600)
        self.send_response(503 if is_there("fail") or self.path != "/healthz" else 204)
        self.end_headers()
    def log_message(self, *words):
        pass

signal.signal(signal.SIGTERM, lambda *ignored: os._exit(0))
if "notify" in words:
    notify("STATUS=loading")
while words.get("wait") and not is_there("ready"):
    time.sleep(0.02)
if "http" in words:
    server = ThreadingHTTPServer(("127.0.0.1", int(os.environ["BROOD_PORT_HTTP"])), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
if "notify" in words:
    notify("READY=1\nSTATUS=serving")
    open(os.path.join(told, os.environ["BROOD_NAME"] + ".sent"), "w").close()
while True:
    if "notify" in words and "WATCHDOG_USEC" in os.environ and not is_there("mute"):
        notify("WATCHDOG=1")
    time.sleep(0.1)
"""


def daemon(cluster, name, *words, **fields):
    path = os.path.join(cluster.directory, "daemon.py")
    if not os.path.exists(path):
        with open(path, "w", encoding="utf-8") as file:
            file.write(DAEMON)
    spec = {
        "name": name,
        "command": ["/usr/bin/python3", path, cluster.directory, *words],
        "shutdown_ms": 1000,
        "backoff": {"initial_ms": 10, "max_ms": 100},
        "restart_limit": {"max": 100, "within_ms": 60000},
    }
    if "http=1" in words:
        spec["ports"] = {"http": 0}
    return dict(spec, **fields)


def tell(cluster, name, word):
    with open(os.path.join(cluster.directory, f"{name}.{word}"), "w", encoding="ascii"):
        pass


def untell(cluster, name, word):
    os.unlink(os.path.join(cluster.directory, f"{name}.{word}"))


def another_pid(cluster, before, seconds=20):
    def other():
        child = cluster.child(before["spec"]["name"])
        return child if child["state"] == "running" and child["pid"] != before["pid"] else None

    return wait_until("another process under the same name runs", other, seconds * cluster.slow)


def reasons(cluster, name):
    return [
        event.get("reason") or ""
        for event in cluster.events(query="topic=child")
        if event["name"] == name
    ]


@pytest.mark.cluster(servers=1, agents=2)
def test_a_daemon_runs_once_it_says_ready_and_its_status_is_shown(cluster):
    cluster.put(daemon(cluster, "web", "notify=1", "wait=1", ready={"type": "notify"}), wait=None)
    loading = wait_until(
        "it says what it does",
        lambda: (lambda child: child if child["status_text"] == "loading" else None)(
            cluster.child("web")
        ),
    )
    assert (loading["state"], loading["ready"], loading["reason"]) == (
        "starting",
        False,
        "started, but not ready yet",
    ), "before it is ready"
    answer = cluster.get("/v1/names/web?wait=running&timeout_ms=300")
    assert answer.status == 504, "waiting for it while it is not ready"
    tell(cluster, "web", "ready")
    ready = cluster.wait_state("web", "running")
    assert (ready["ready"], ready["pid"]) == (True, loading["pid"]), "once it is ready"
    wait_until("its new status", lambda: cluster.child("web")["status_text"] == "serving")
    assert "serving" in cluster.run("show", "web").stdout, "brood show does not say what it says"
    cluster.api("POST", "/v1/children/web/stop?wait=stopped")
    stopped = cluster.child("web")
    assert (stopped["ready"], stopped["status_text"]) == (False, ""), "once it is stopped"


@pytest.mark.cluster(servers=1, agents=1, lease_ms=10000)
def test_a_readiness_notification_survives_an_agent_restart(cluster):
    """READY=1 waits in the socket, which the warden holds; and who was ready stays so."""
    health = {"type": "notify", "interval_ms": 2000, "failures": 5}
    cluster.put(
        daemon(cluster, "late", "notify=1", "wait=1", ready={"type": "notify"}, health=health),
        wait=None,
    )
    tell(cluster, "early", "ready")
    cluster.put(
        daemon(cluster, "early", "notify=1", "wait=1", ready={"type": "notify"}, health=health)
    )
    late = wait_until(
        "it is started",
        lambda: (lambda child: child if child["status_text"] == "loading" else None)(
            cluster.child("late")
        ),
    )
    early = cluster.child("early")
    agent = cluster.pid("agent-n1")
    os.kill(agent, signal.SIGSTOP)
    tell(cluster, "late", "ready")
    wait_until("it has sent READY=1", lambda: os.path.exists(f"{cluster.directory}/late.sent"))
    os.kill(agent, signal.SIGKILL)
    after = cluster.wait_state("late", "running")
    assert (after["pid"], after["ready"]) == (
        late["pid"],
        True,
    ), "the one that became ready in between"
    assert_stays(
        "the one that was ready",
        lambda: [cluster.child("early")[field] for field in ("pid", "ready", "state")],
        1,
        equal_to=[early["pid"], True, "running"],
    )
    tell(cluster, "early", "mute")
    wait_until("the watchdog has ended it", lambda: not process_alive(early["pid"]))
    untell(cluster, "early", "mute")
    another_pid(cluster, early, 40)
    assert any(
        "watchdog" in reason for reason in reasons(cluster, "early")
    ), "its watchdog is not named"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_readiness_timeout_restarts_the_child_with_a_reason(cluster):
    cluster.put(
        daemon(cluster, "web", "notify=1", "wait=1", ready={"type": "notify", "timeout_ms": 700}),
        wait=None,
    )
    wait_until("it is started anew", lambda: (cluster.child("web")["incarnation"] or 0) > 2)
    assert any(
        "not ready within 700 ms: READY=1 was not received" in reason
        for reason in reasons(cluster, "web")
    ), "the reason"
    tell(cluster, "web", "ready")
    cluster.wait_state("web", "running")
    once = daemon(
        cluster,
        "once",
        "wait=1",
        "http=1",
        restart="temporary",
        ready={"type": "http", "port": "http", "timeout_ms": 600},
    )
    cluster.put(once, wait=None)
    failed = cluster.wait_state("once", "failed")
    assert (
        "not ready within 600 ms: GET :" in failed["reason"] and "refused" in failed["reason"]
    ), failed["reason"]


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_http_and_tcp_readiness_that_come_late_are_awaited_without_a_restart(cluster):
    for name, ready in (
        ("page", {"type": "http", "port": "http", "path": "/healthz", "timeout_ms": 60000}),
        ("port", {"type": "tcp", "port": "http", "timeout_ms": 60000, "stable_ms": 300}),
    ):
        cluster.put(daemon(cluster, name, "http=1", "wait=1", ready=ready), wait=None)
    tell(cluster, "page", "fail")
    before = {
        name: wait_until("it is started", lambda name=name: cluster.child(name)["pid"])
        for name in ("page", "port")
    }

    def states():
        return [cluster.child(name)["state"] for name in ("page", "port")]

    assert_stays("before they listen", states, 1, equal_to=["starting"] * 2)
    tell(cluster, "page", "ready")
    assert_stays("while the page fails", states, 0.5, equal_to=["starting"] * 2)
    untell(cluster, "page", "fail")
    tell(cluster, "port", "ready")
    for name, pid in before.items():
        child = cluster.wait_state(name, "running")
        assert (child["pid"], child["ready"], child["incarnation"]) == (pid, True, 1), name
    # A number instead of a label.
    number = free_port()
    cluster.put(
        daemon(
            cluster,
            "beside",
            "http=1",
            ports={"http": number},
            ready={"type": "tcp", "port": number},
        )
    )
    assert cluster.child("beside")["spec"]["ready"]["port"] == str(
        number
    ), "the number as it is shown"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_failed_health_check_restarts_the_child_with_a_reason(cluster):
    quick = {"interval_ms": 200, "timeout_ms": 1500, "failures": 3}
    page = dict(quick, type="http", port="http", path="/healthz")
    script = os.path.join(cluster.directory, "check")
    with open(script, "w", encoding="ascii") as file:
        file.write(
            f'#!/bin/sh\ntest -n "$BROOD_FENCE" && test ! -e {cluster.directory}/ill && : '
            f">{script}.passed.$BROOD_FENCE\n"
        )
    os.chmod(script, 0o755)
    specs = {
        "status": daemon(
            cluster, "status", "http=1", health=page, ready={"type": "tcp", "port": "http"}
        ),
        "hanging": daemon(
            cluster, "hanging", "http=1", health=page, ready={"type": "tcp", "port": "http"}
        ),
        "muted": daemon(
            cluster,
            "muted",
            "notify=1",
            ready={"type": "notify"},
            health={"type": "notify", "interval_ms": 1000, "failures": 3},
        ),
        # It ends well when it is told to, which a transient child is not started again for, unless
        # a check has failed.
        "command": daemon(
            cluster,
            "command",
            restart="transient",
            health=dict(quick, type="command", command=[script]),
        ),
    }
    for spec in specs.values():
        cluster.put(spec)
    assert_stays(
        "incarnations of the healthy children",
        lambda: {name: cluster.child(name)["incarnation"] for name in specs},
        4,
        equal_to=dict.fromkeys(specs, 1),
    )
    before = {name: cluster.child(name) for name in specs}
    tell(cluster, "status", "fail")
    tell(cluster, "hanging", "hang")
    tell(cluster, "muted", "mute")
    open(os.path.join(cluster.directory, "ill"), "w", encoding="ascii").close()

    def again(name):
        return (cluster.child(name)["incarnation"] or 0) > 1

    for name in specs:
        wait_until(f"'{name}' is started again", lambda name=name: again(name))
    for name, words in (
        ("status", "failed 3 times in a row; last error: GET :"),
        ("hanging", "no response within 1500 ms"),
        ("muted", "watchdog timeout: WATCHDOG=1 was not received for 3000 ms"),
        ("command", "exited with code 1"),
    ):
        found = reasons(cluster, name)
        assert any(
            words in reason for reason in found
        ), f"'{name}': no reason has {words!r}: {found}"
    for name, word in (("status", "fail"), ("hanging", "hang"), ("muted", "mute")):
        untell(cluster, name, word)
    os.unlink(os.path.join(cluster.directory, "ill"))
    for name in specs:
        wait_until(
            f"'{name}' is well again", lambda name=name: cluster.child(name)["state"] == "running"
        )
    assert not process_alive(
        before["status"]["pid"]
    ), "the process that was not healthy is still there"
    # Without the check nothing more is asked of it, and its process stays.
    now = wait_until(
        "a process of it has passed a check",
        lambda: (lambda child: os.path.exists(f"{script}.passed.{child['fence']}") and child)(
            cluster.child("command")
        ),
    )
    cluster.put({key: value for key, value in specs["command"].items() if key != "health"})
    open(os.path.join(cluster.directory, "ill"), "w", encoding="ascii").close()
    assert_stays(
        "the pid once it is not checked any more",
        lambda: cluster.child("command")["pid"],
        1.5,
        equal_to=now["pid"],
    )


# Waits for a port until it is free, then serves it from a process of its own session, as another
# user where that is possible.
LATE_SERVER = r"""
import os, socket, sys, time
server = socket.socket()
server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
while True:
    try:
        server.bind((sys.argv[1], int(sys.argv[2])))
        break
    except OSError:
        time.sleep(0.05)
if os.fork() > 0:
    server.close()
    os.wait()
os.setsid()
if os.geteuid() == 0:
    os.setgid(1)
    os.setuid(1)
server.listen()
while True:
    server.accept()[0].close()
"""


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_tcp_readiness_requires_that_the_child_owns_the_port(cluster):
    """A server that somebody forgot to stop answers for no child; nor does what it has at one
    address keep a child from another."""
    forgotten = socket.create_server(("127.0.0.1", 0), backlog=1024)  # it accepts no probe
    port = forgotten.getsockname()[1]
    # Only a cgroup finds it in another session.
    server = LATE_SERVER if cluster.has_cgroups() else LATE_SERVER.replace("os.setsid()", "")
    spec = {
        "name": "web",
        "command": ["/usr/bin/python3", "-c", server, "127.0.0.1", str(port)],
        "shutdown_ms": 1000,
    }
    cluster.put(dict(spec, ready={"type": "tcp", "port": port, "timeout_ms": 60000}), wait=None)
    again = dict(
        spec,
        name="again",
        ready={"type": "tcp", "port": port, "timeout_ms": 5000},
        restart="temporary",
    )
    cluster.put(again, wait=None)
    failed = cluster.wait_state("again", "failed")
    assert (
        f"port {port}: the port is in use by pid {os.getpid()} (" in failed["reason"]
        and ", not by this child" in failed["reason"]
    ), failed["reason"]
    started = cluster.child("web")
    assert (started["state"], started["ready"]) == (
        "starting",
        False,
    ), "while another program has its port"
    forgotten.close()
    ready = cluster.wait_state("web", "running")
    assert (ready["pid"], ready["incarnation"]) == (
        started["pid"],
        1,
    ), "once it has the port itself"
    with socket.create_server(("127.0.0.53", 0)) as resolver:
        port = resolver.getsockname()[1]
        beside = dict(
            spec,
            name="beside",
            command=[*spec["command"][:-1], str(port)],
            ports={"dns": port},
            ready={"type": "tcp", "port": "dns"},
        )
        assert cluster.put(beside)["incarnation"] == 1, "beside a program at another address"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_bind_failure_names_the_process_that_has_the_port(cluster):
    """Before its start nobody knows which address it wants."""
    code = (
        "import socket,sys; socket.create_server((sys.argv[1], int(sys.argv[2])), "
        "family=int(sys.argv[3])).accept()"
    )
    for host, family in (("127.0.0.1", socket.AF_INET), ("::1", socket.AF_INET6)):
        with socket.create_server((host, 0), family=family) as other:
            port = other.getsockname()[1]
            name = f"at-{family.value}"
            cluster.put(
                {
                    "name": name,
                    "command": ["/usr/bin/python3", "-c", code, host, str(port), str(family.value)],
                    "ports": {"http": port},
                    "restart": "temporary",
                },
                wait=None,
            )
            failed = cluster.wait_state(name, "failed")
            assert failed["failure"] == "port_taken", failed["reason"]
            assert (
                f"port {port} ('http') is in use by pid {os.getpid()} (" in failed["reason"]
            ), failed["reason"]


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_command_checks_report_their_output_and_leave_no_processes(cluster):
    """What it prints is told, and what it starts ends with it."""
    helpers = os.path.join(cluster.directory, "helpers")
    open(helpers, "w", encoding="ascii").close()
    script = os.path.join(cluster.directory, "check")
    # Without #!, as the command of a child may be.
    with open(script, "w", encoding="ascii") as file:
        file.write(
            f"setsid sh -c 'echo $$ >>{helpers}; touch {helpers}.$0; exec sleep 600' $$ &\n"
            f"until test -e {helpers}.$$; do sleep 0.01; done\n"
            f"echo 'the replica is 300 s behind'; test -e {cluster.directory}/well || exit\n"
        )
    os.chmod(script, 0o755)
    check = {
        "type": "command",
        "command": [script],
        "interval_ms": 100,
        "timeout_ms": 10000,
        "failures": 3,
    }
    spec = {
        "name": "db",
        "command": ["/bin/sleep", "600"],
        "shutdown_ms": 1000,
        "backoff": {"initial_ms": 10, "max_ms": 100},
    }
    cluster.put(
        dict(
            spec, ready={"type": "command", "command": [script], "timeout_ms": 60000}, health=check
        ),
        wait=None,
    )
    patient = dict(spec, name="patient", health=dict(check, start_period_ms=600000))
    cluster.put(dict(patient, ready={"timeout_ms": 1}), wait=None)

    def started():
        with open(helpers, encoding="ascii") as file:
            return [int(line) for line in file]

    wait_until("some checks were made", lambda: len(started()) > 12, 60 * cluster.slow)
    assert [cluster.child(name)["state"] for name in ("db", "patient")] == [
        "starting",
        "starting",
    ], "before they are well"
    open(os.path.join(cluster.directory, "well"), "w", encoding="ascii").close()
    ready = cluster.wait_state("db", "running")
    assert (ready["incarnation"], cluster.child("patient")["incarnation"]) == (1, 1)
    cluster.wait_state("patient", "running")
    os.unlink(os.path.join(cluster.directory, "well"))
    for name in ("db", "patient"):
        wait_until(
            f"'{name}' is started again",
            lambda name=name: (cluster.child(name)["incarnation"] or 0) > 1,
        )
        assert any(
            "exited with code 1: the replica is 300 s behind" in reason
            for reason in reasons(cluster, name)
        ), f"the reason of '{name}'"
        cluster.api("DELETE", f"/v1/children/{name}?wait=stopped", status=200)
    wait_until(
        "nothing of a check is left", lambda: not any(process_alive(pid) for pid in started())
    )


@pytest.mark.cluster(servers=1, agents=1)
def test_notifications_from_a_foreign_process_are_ignored(cluster):
    cluster.put(
        daemon(cluster, "web", "notify=1", "wait=1", ready={"type": "notify", "timeout_ms": 60000}),
        wait=None,
    )
    child = wait_until(
        "it is started",
        lambda: (lambda child: child if child["status_text"] == "loading" else None)(
            cluster.child("web")
        ),
    )
    with open(f"/proc/{child['pid']}/environ", "rb") as file:
        path = next(
            entry for entry in file.read().split(b"\0") if entry.startswith(b"NOTIFY_SOCKET=")
        ).split(b"=", 1)[1]
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as end:
        for _ in range(40):  # nor does it fill the socket
            end.sendto(b"READY=1\nSTATUS=a lie", path)
    assert_stays(
        "after a notification from another process",
        lambda: [cluster.child("web")[field] for field in ("state", "status_text")],
        1,
        equal_to=["starting", "loading"],
    )
    tell(cluster, "web", "ready")
    cluster.wait_state("web", "running")


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.needs("dbus-daemon")
def test_a_daemon_that_uses_sd_notify_works_unchanged(cluster):
    address = f"--address=unix:path={cluster.directory}/bus"
    command = ["dbus-daemon", "--session", "--nofork", "--nopidfile", address]
    ready = {"type": "notify", "timeout_ms": 10000}
    cluster.put({"name": "bus", "command": command, "ready": ready, "shutdown_ms": 1000})
    assert cluster.child("bus")["incarnation"] == 1


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.needs("systemd-notify")
def test_a_script_that_uses_systemd_notify_works_unchanged(cluster):
    """systemd-notify waits until its message has been read."""
    command = ["/bin/sh", "-c", "systemd-notify --ready --status='up and well'; exec sleep 600"]
    ready = {"type": "notify", "timeout_ms": 20000}
    cluster.put({"name": "script", "command": command, "ready": ready, "shutdown_ms": 1000})
    wait_until("its status", lambda: cluster.child("script")["status_text"] == "up and well")
    assert cluster.child("script")["incarnation"] == 1


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2)
def test_passing_health_checks_cause_no_raft_writes(cluster):
    """The index stands still; and one whose checks hang delays no other."""
    children = []
    for number in range(100):
        children.append(
            {
                "name": f"c{number}",
                "command": ["/bin/sleep", "600"],
                "shutdown_ms": 1000,
                "health": {
                    "type": "command",
                    "command": ["/bin/true"],
                    "interval_ms": 1000,
                    "timeout_ms": 60000,
                },
            }
        )
    children.append(
        {
            "name": "slow",
            "command": ["/bin/sleep", "600"],
            "shutdown_ms": 1000,
            "health": {
                "type": "command",
                "command": ["/bin/sh", "-c", 'mkdir "$BROOD_DATA_DIR/passed" || sleep 600'],
                "interval_ms": 500,
                "timeout_ms": 600000,
            },
        }
    )
    # Its rollout writes until it has ended.
    cluster.api("POST", "/v1/apply?wait=running", {"children": children}, timeout=60)
    cluster.wait_all_running(101)
    before = {child["spec"]["name"]: child["pid"] for child in cluster.children()}

    def index():
        return cluster.get("/v1/children/c1").index

    wait_until("all is told", lambda: (lambda first: (time.sleep(1), index() == first)[1])(index()))
    assert_stays("the index while checks pass", index, 5, equal_to=index())
    assert {child["spec"]["name"]: child["pid"] for child in cluster.children()} == before


@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_status_text_updates_are_rate_limited(cluster):
    code = (
        "import os,socket,time\nend=socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)\n"
        "end.connect(os.environ['NOTIFY_SOCKET'])\nend.send(b'READY=1')\nn=0\n"
        "while True:\n n+=1; end.send(b'STATUS=request %d \\xff' % n); time.sleep(0.01)\n"
    )
    cluster.put(
        {
            "name": "chatty",
            "command": ["/usr/bin/python3", "-c", code],
            "ready": {"type": "notify"},
            "shutdown_ms": 500,
        }
    )
    cluster.put(daemon(cluster, "calm", "notify=1", ready={"type": "notify"}))
    wait_until("its status", lambda: cluster.child("chatty")["status_text"].startswith("request"))
    time.sleep(3)
    cluster.wait_settled()
    began = time.monotonic()
    first = cluster.get("/v1/children/chatty").index
    time.sleep(5)
    grown = cluster.get("/v1/children/chatty").index - first
    took = time.monotonic() - began
    assert 0 <= grown <= 1 + took / 2, f"the index grew by {grown} in {took:.1f} s"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_health_check_can_mark_a_child_unready_without_stopping_it(cluster):
    sick = pathlib.Path(cluster.directory, "sick")
    spec = {"name": "db", "command": ["sleep", "1000"]}
    health = {"type": "command", "command": ["test", "!", "-e", str(sick)], "timeout_ms": 60000}
    health |= {"interval_ms": 100, "on_failure": "unready"}
    cluster.put(dict(spec, health=health))
    pid = cluster.child("db")["pid"]

    def becomes(state, failure):
        child = cluster.wait_state("db", state)
        shown = child["pid"], child["ready"], child["failure"]
        assert shown == (pid, failure is None, failure), "the child"

    sick.touch()
    becomes("starting", "health")
    wait_until("it is a problem", lambda: "no longer ready" in cluster.run("status").stdout)
    agent = cluster.kill("agent-n1")
    wait_until("there is a new agent", lambda: cluster.pid("agent-n1") not in (None, agent))
    assert_stays("it stays unready", lambda: not cluster.child("db")["ready"], 1)
    sick.unlink()
    becomes("running", None)
    sick.touch()
    becomes("starting", "health")
    cluster.put(spec)
    becomes("running", None)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_listener_on_all_addresses_is_not_ready_if_only_ipv6_loopback_reaches_it(cluster):
    code = (
        "import signal, socket, sys; "
        "end = socket.create_server(('::', int(sys.argv[1])), family=socket.AF_INET6); "
        "[(end.accept(), print('probed', flush=True)) for _ in range(2)]; signal.pause()"
    )
    spec = {
        "name": "web",
        "command": ["/usr/bin/python3", "-c", code, "${BROOD_PORT_HTTP}"],
        "ports": {"http": 0},
        "ready": {"type": "tcp", "port": "http", "timeout_ms": 600000},
    }
    cluster.put(spec, wait=None)
    wait_until(
        "the check is repeated", lambda: cluster.run("logs", "web").stdout.count("probed") == 2
    )
    assert not cluster.child("web")["ready"]
