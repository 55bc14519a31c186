"""What is use: which keys stay awake, and which give way when a place is needed."""

import contextlib
import sys
import threading

import pytest

from tests.lib.harness import assert_stays, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import UPGRADE, deploy, request, start_proxy, visit

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)

PING, TEXT, GOING_AWAY = b"\x89\x80mask", b"\x81\x81maskx", b"\x88\x02\x03\xe9"
# Has a timer, like most runtimes. /compute leaves a detached loop of short processes behind.
NOTEBOOK = r"""
import http.server, os, pathlib, time
flag = pathlib.Path(os.environ["BROOD_DATA_DIR"], "computing")
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/socket":
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\n")
            self.wfile.write(b"Upgrade: websocket\r\n\r\n")
            self.rfile.read()
            return
        if self.path == "/events":
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
            while self.wfile.write(b":\n\n"):
                time.sleep(0.2)
        if self.path == "/compute":
            flag.touch()
            loop = f"while /usr/bin/test -e {flag} && kill -0 {os.getpid()}; do :; done"
            os.system(f"setsid sh -c '{loop}' &")
            sum(range(10**7))  # so that it has something to lose by the time of the response
        if self.path == "/finish":
            flag.unlink()
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
    def do_POST(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
        self.rfile.read()
address = os.environ["BROOD_ADDRESS"], int(os.environ["PORT"])
http.server.ThreadingHTTPServer(address, Handler).serve_forever(0.05)
"""


def deploy_notebooks(cluster, on_demand, **fields):
    command = sys.executable, "-Sc", NOTEBOOK
    deploy(cluster, "lab", "on_demand", *command, on_demand=on_demand, **fields)
    start_proxy(cluster)


def begin(key, path, *headers):
    return visit(request(*headers, line=f"GET {path} HTTP/1.1", host=f"{key}--lab.localhost"))


def get(key, path="/"):
    with contextlib.closing(begin(key, path)) as client:
        return client.read_response()[0]


def awake(cluster):
    children = cluster.children("service=lab")
    return {child["name"].removeprefix("lab/") for child in children if child["state"] == "running"}


def show(cluster, key):
    return cluster.run("show", f"lab/{key}").stdout


@contextlib.contextmanager
def repeating(action):
    """Calls `action` five times a second, until its connection breaks."""
    done = threading.Event()

    def repeat():
        with contextlib.suppress(ConnectionError):
            while not done.wait(0.2):
                action()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def open_socket(key):
    client = begin(key, "/socket", *UPGRADE)
    assert client.read_status() == 101
    return client


def test_a_key_that_computes_stays_awake_beside_one_that_only_has_timers_and_checks(cluster):
    costly = {"command": [sys.executable, "-c", "sum(range(10**6))"], "interval_ms": 200}
    deploy_notebooks(cluster, {"idle_ms": 2000}, health=costly | {"timeout_ms": 60000})
    assert get("alice", "/compute") == 200
    assert get("bob") == 200
    wait_until("only bob sleeps", lambda: awake(cluster) == {"alice"})
    wait_until("the reason is shown", lambda: "a computation" in show(cluster, "alice"))
    cluster.kill(f"agent-{cluster.child('lab/alice')['node']}")
    assert_stays("alice outlasts the agent", lambda: awake(cluster), 6, {"alice"})
    assert get("alice", "/finish") == 200
    wait_until("alice sleeps", lambda: not awake(cluster))


def test_a_computation_keeps_its_place_and_is_named_until_max_background_has_passed(cluster):
    deploy_notebooks(cluster, {"max_running": 1})
    assert get("alice", "/compute") == 200

    def is_named():
        assert get("bob") == 429
        return "a computation" in cluster.problems().get("limit_exceeded", "")

    wait_until("the status says why", is_named)
    assert "lab/alice" in cluster.run("status").stdout
    limits = {"max_running": 1, "max_background_ms": 1000}
    deploy(cluster, "lab", "on_demand", sys.executable, "-Sc", NOTEBOOK, on_demand=limits)
    wait_until("bob is served", lambda: get("bob") == 200)
    wait_until("its sleep is announced", lambda: "unless it is used" in show(cluster, "bob"))


def test_keys_with_streams_give_way_in_the_order_of_their_last_data(cluster):
    deploy_notebooks(cluster, {"max_running": 3})
    talking, pinging = open_socket("talking"), open_socket("pinging")
    with repeating(lambda: talking.send(TEXT)), repeating(lambda: pinging.send(PING)):
        events = begin("events", "/events")
        assert events.read_status() == 200
        for key in "pinging", "events":
            wait_until("it is silent", lambda key=key: "a silent" in show(cluster, key))
        first = open_socket("first")
        assert pinging.read(4) == GOING_AWAY
        with repeating(lambda: first.send(TEXT)):
            assert get("second") == 200
        assert set(events.read_body()) == set(b":\n")
        assert awake(cluster) == {"talking", "first", "second"}


def test_a_tab_that_reconnects_waits_and_then_gives_way_before_a_user_who_has_paused(cluster):
    deploy_notebooks(cluster, {"max_running": 3})
    tab = open_socket("tab")
    wait_until("it is silent", lambda: "a silent" in show(cluster, "tab"))
    assert [get(key) for key in ("first", "user", "second")] == [200] * 3
    assert tab.read(4) == GOING_AWAY
    for headers in UPGRADE, ["Accept: */*"]:
        assert begin("tab", "/socket", "User-Agent: Mozilla/5.0", *headers).read_status() == 429
    tab = open_socket("tab")  # a program is only delayed
    wait_until("it is silent", lambda: "a silent" in show(cluster, "tab"))
    assert get("third") == 200
    wait_until("it has given way", lambda: awake(cluster) == {"user", "second", "third"})
    assert begin("tab", "/", "User-Agent: Mozilla/5.0", "Accept: text/html").read_status() != 429
    wait_until("a person wakes it", lambda: "tab" in awake(cluster))


@pytest.mark.timeout(120)
def test_a_streamed_answer_that_gives_way_does_not_look_complete(cluster):
    deploy_notebooks(cluster, {"max_running": 1})
    answer = visit(
        request("Content-Length: 0", line="POST / HTTP/1.1", host="alice--lab.localhost")
    )
    assert answer.read_status() == 200
    wait_until("its time is up", lambda: "a silent" in show(cluster, "alice"), 60)
    assert get("bob") == 200
    with contextlib.suppress(ConnectionResetError):
        assert answer.read() == b""


def test_a_key_gives_way_between_the_requests_of_a_tab_that_polls(cluster):
    deploy_notebooks(cluster, {"max_running": 1})
    statuses = []
    with repeating(lambda: statuses.append(get("alice"))):
        wait_until("the proxy takes it for busy", lambda: statuses.count(200) >= 8)
        wait_until("bob is served", lambda: get("bob") == 200)
