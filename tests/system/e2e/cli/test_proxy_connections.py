"""How a proxy gets its connections to programs, and how long it keeps them."""

import concurrent.futures
import contextlib
import ctypes
import os
import pathlib
import socket
import time

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import assert_stays, free_port, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program, connect, send_request
from tests.system.e2e.children.test_runner_features import node_in
from tests.system.e2e.cli.test_proxy_http import (
    OK,
    Site,
    deploy,
    metric,
    proxy_port,
    request,
    start_proxy,
    visit,
)

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)

OLD_S = 0.8  # after which an unused connection is old
ANSWER_S = 40  # less than a connection is kept
PIDFD_GETFD, SYN_SENT = 438, "02"
# Responds with its key, $PORT, the client's port and the number of requests that it has executed.
# Its arguments are its server class, its host, its port, and optionally what it does instead with a
# request that arrives after 0.65 s: "close" the connection, or "read" the request first, which for
# a POST counts as executing it. Its keep-alive timeout thus coincides with every such request.
PROGRAM = """
import http.server, itertools, os, select, socket, sys, time
kind, host, port, *late = sys.argv[1:]
executed = itertools.count(1)
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, answered = "HTTP/1.1", None
    def handle_one_request(self):
        select.select([self.connection], [], [])
        if late and self.answered and time.monotonic() > self.answered + 0.65:
            if late == ["read"] and self.connection.recv(9999).startswith(b"POST"):
                next(executed)
            self.close_connection = True
        else:
            super().handle_one_request()
    def do_GET(self):
        words = os.getenv("BROOD_KEY"), os.environ["PORT"], self.client_address[1], next(executed)
        body = " ".join(map(str, words)).encode()
        self.answered = time.monotonic()
        head = b"HTTP/1.1 200 OK\\r\\nContent-Length: %d\\r\\n\\r\\n" % len(body)
        self.wfile.write(head + body)
    do_POST = do_GET
class Server(getattr(http.server, kind)):
    address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
Server((host, int(port)), Handler).serve_forever()
"""


def program(kind="ThreadingHTTPServer", host="127.0.0.1", port="${BROOD_PORT_HTTP}", late=()):
    return "/usr/bin/python3", "-Sc", PROGRAM, kind, host, str(port), *late


class Answer:
    def __init__(self, address, host, method="GET"):
        with contextlib.closing(connect(address, ANSWER_S)) as connection:
            response = send_request(connection, method, "/", None, {"Host": host})
        assert response.status == 200, response.text
        self.key, *numbers = response.text.split()
        self.port, self.connection, self.executed = map(int, numbers)


def ask(name, method="GET", port=None):
    return Answer(f"127.0.0.1:{port or proxy_port()}", f"{name}.localhost", method)


def check_lost_races(ask_with):
    """For a program that closes an old connection when a request arrives on it."""
    answers = [ask_with("GET")]
    for method in ("GET", "POST", "POST", "GET"):
        time.sleep(OLD_S)
        answers.append(ask_with(method))
    assert [each.executed for each in answers] == [1, 2, 3, 4, 5]


def wait_kept(name, port=None):
    """A connection is not kept if a stall has delayed its first response."""

    def is_kept():
        first = ask(name, port=port)
        time.sleep(OLD_S)
        return ask(name, port=port).connection == first.connection

    wait_until("a connection is kept", is_kept)
    time.sleep(OLD_S)


@pytest.mark.root
@pytest.mark.sanitized
def test_isolated_children_have_the_same_port_and_none_on_the_node(cluster):
    deploy(cluster, "usual", "on_demand", *program(host="::1"))
    deploy(cluster, "fixed", "on_demand", *program(host="0.0.0.0", port=80), ports={"http": 80})
    deploy(cluster, "web", 2, *program(port=8080), ports={"http": 8080}, isolation=True)
    start_proxy(cluster)
    with socket.create_server(("127.0.0.1", 8080)), socket.create_server(("127.0.0.1", 80)):
        for key in ("alice", "bob"):
            for service, port in (("usual", 8080), ("fixed", 80)):
                answer = ask(f"{key}--{service}")
                assert (answer.key, answer.port) == (key, port)
        cluster.wait_all_running(6)
        assert ask("web").port == 8080
    for name in ("usual/alice", "fixed/bob", "web-1"):
        found = cluster.api("GET", "/v1/names/" + name.replace("/", "%2F"))
        assert cluster.child(name)["ports"] == found["ports"] == found["local_ports"] == {}

    deploy(cluster, "near", 1, *program(), local_ports=["http"], isolation=True)
    port = cluster.wait_state("near-0", "running")["ports"]["http"]
    assert Answer(f"127.0.0.1:{port}", "any").port == ask("near").port == port


@pytest.mark.root
@pytest.mark.cluster(servers=1, agents=0, installed=True)
def test_an_agent_without_root_serves_keys_that_each_have_their_own_home(cluster):
    with node_in(cluster, "setpriv --reuid=1 --regid=1 --clear-groups".split()):
        script = "echo $BROOD_KEY >>~/notes; exec /usr/bin/python3 -m http.server $PORT"
        deploy(cluster, "notes", "on_demand", "/bin/sh", "-c", script)
        start_proxy(cluster)
        for key in ("alice", "bob"):
            with contextlib.closing(connect(f"127.0.0.1:{proxy_port()}")) as connection:
                headers = {"Host": f"{key}--notes.localhost"}
                assert send_request(connection, "GET", "/notes", None, headers).text == f"{key}\n"


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_keys_that_are_not_isolated_cannot_have_a_fixed_port(cluster):
    port = free_port()
    spec = {"name": "notes", "count": "on_demand", "command": program(port=port)}
    spec |= {"expose": True, "ports": {"http": port}}
    for fields in (
        {"isolation": False},
        {"isolation": {"network": "host"}},
        {"expose": {"publish": True}},
        {"local_ports": ["http"]},
    ):
        refusal = cluster.api("POST", "/v1/apply", {"children": [spec | fields]}, status=400)
        assert "cannot share a fixed port" in refusal["detail"]
    assert f"would share port {port}" in str(cluster.apply([spec]))
    assert f"cannot share port {port}" in cluster.run("start", "notes/alice").stderr


@pytest.mark.root
def test_a_socket_that_the_proxy_is_given_leads_to_no_other_port(cluster):
    other = "import socket; other = socket.create_server(('127.0.0.1', 9000))"
    command = list(program())
    command[2] = other + PROGRAM
    deploy(cluster, "notes", "on_demand", *command)
    proxy = start_proxy(cluster)
    wait_kept("alice--notes")
    libc, process = ctypes.CDLL(None), os.pidfd_open(proxy.process.pid)
    for number in os.listdir(f"/proc/{proxy.process.pid}/fd"):
        with contextlib.suppress(OSError, ValueError):
            taken = socket.socket(fileno=libc.syscall(PIDFD_GETFD, process, int(number), 0))
            if taken.getpeername() == ("127.0.0.1", 8080):
                break
    assert taken.getpeername() == ("127.0.0.1", 8080)
    proxy.end()

    def reconnect(port):
        assert libc.connect(taken.fileno(), bytes(16), 16) == 0  # AF_UNSPEC disconnects
        taken.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        taken.settimeout(1)
        return taken.connect_ex(("127.0.0.1", port)) == 0

    assert reconnect(8080)
    assert not reconnect(9000)


@pytest.mark.sanitized
@pytest.mark.parametrize("late", ["close", "read"])
def test_a_keep_alive_timeout_neither_fails_nor_doubles_a_request(cluster, late):
    deploy(cluster, "notes", "on_demand", *program(late=[late]))
    start_proxy(cluster)
    check_lost_races(lambda method: ask("alice--notes", method))


def test_a_kept_connection_does_not_keep_a_key_awake(cluster):
    idle = {"idle_ms": int(3000 * cluster.slow)}
    deploy(cluster, "notes", "on_demand", *program(), on_demand=idle)
    start_proxy(cluster)
    wait_kept("alice--notes")
    wait_until("it sleeps", lambda: cluster.api("GET", "/v1/services/notes")["sleeping"] == 1)


def test_a_kept_connection_gives_way_in_a_program_that_serves_one_at_a_time(cluster):
    deploy(cluster, "web", 1, *program("HTTPServer"))
    health = {"port": "http", "interval_ms": 3000, "timeout_ms": 2000, "failures": 1}
    deploy(cluster, "checked", 1, *program("HTTPServer"), health=health)
    second = free_port()
    command = [cluster.brood, "--server", cluster.url(), "proxy", "--listen", f"127.0.0.1:{second}"]
    cluster.programs["second"] = Program(cluster, "second", command)
    cluster.programs["second"].environment = start_proxy(cluster).environment
    cluster.programs["second"].start()
    wait_until("it serves", lambda: "serving HTTP" in cluster.programs["second"].log_text())

    # Each of these would otherwise wait for most of a minute.
    wait_kept("web")
    ask("web", port=second)
    wait_kept("web", second)
    ask("web", "POST", second)
    wait_kept("web", second)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda _: ask("web"), range(3)))

    ask("checked")
    assert_stays("it is healthy", lambda: cluster.child("checked-0")["restarts"], 6, equal_to=0)


def test_the_proxy_keeps_only_as_many_connections_as_it_has_descriptors_to_spare(cluster):
    def count_sockets():
        files = pathlib.Path(f"/proc/{proxy.process.pid}/fd").iterdir()
        return sum("socket:" in os.path.realpath(each) for each in files)

    deploy(cluster, "notes", "on_demand", *program())
    proxy = start_proxy(cluster, wrapper=["prlimit", "--nofile=48"])
    wait_kept("first--notes")
    before = count_sockets()
    for key in list(range(16)) * 2:
        ask(f"k{key}--notes")
    wait_until("most are closed", lambda: count_sockets() <= before + 48 // 6)


@pytest.mark.sanitized
def test_a_request_waits_while_the_backlog_of_its_program_is_full(cluster):
    def count_attempts():
        sockets = pathlib.Path("/proc/self/net/tcp").read_text(encoding="ascii")
        return sockets.count(f":{site.listener.getsockname()[1]:04X} {SYN_SENT} ")

    site = Site(cluster)
    site.listener.shutdown(socket.SHUT_RD)
    site.listener.listen(0)
    with socket.create_connection(site.listener.getsockname()):
        client = visit(request())
        wait_until("an attempt times out", lambda: metric("connect_failures_total") > 0)

        # The agent goes on with the attempts of visitors that have left, but only with a few.
        wait_until("it tries again", lambda: count_attempts() > 0)
        for _ in range(40):
            with contextlib.closing(visit(request())):
                time.sleep(0.01)
            assert count_attempts() <= 16
    site.accept().send(OK)
    assert client.read_response() == (200, b"ok")
