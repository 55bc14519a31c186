"""How brood proxy speaks HTTP. To see and control every byte, the test plays both the client and
the program: a child shares its listening socket with the test."""

import contextlib
import functools
import http.client
import os
import pathlib
import re
import select
import signal
import socket
import ssl
import sys

import pytest

from tests.lib.cluster import ISOLATED_IF_POSSIBLE
from tests.lib.harness import DEADLINE_S, free_port, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program, fetch

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)

CHUNKED = "Transfer-Encoding: chunked"
UPGRADE = ("Connection: Upgrade", "Upgrade: websocket")
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
SHARE_LISTENER = """
import os, signal, socket, sys
server = socket.create_server((os.environ["BROOD_ADDRESS"], int(os.environ["BROOD_PORT_HTTP"])))
mailbox = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
mailbox.connect("\\0" + sys.argv[1])
socket.send_fds(mailbox, [b"."], [server.fileno()])
signal.pause()
"""
SHOW_KEY = """
import os, socket
server = socket.create_server((os.environ["BROOD_ADDRESS"], int(os.environ["BROOD_PORT_HTTP"])))
while True:
    with server.accept()[0] as peer:
        if peer.recv(9999):
            peer.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + os.environb[b"BROOD_KEY"])
"""
# Responds with its pid once the file that the path names exists in the directory of its argument.
POLL = """
import http.server, os, sys, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        open(sys.argv[1] + self.path + ".began", "w").close()
        while not os.path.exists(sys.argv[1] + self.path):
            time.sleep(0.01)
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n%d" % os.getpid())
    do_POST = do_GET
address = os.environ["BROOD_ADDRESS"], int(os.environ["PORT"])
http.server.ThreadingHTTPServer(address, Handler).serve_forever()
"""
STREAM = """
import os, signal, socket
server = socket.create_server((os.environ["BROOD_ADDRESS"], int(os.environ["BROOD_PORT_HTTP"])))
while not (peer := server.accept()[0]).recv(9999):
    pass
peer.sendall(b"HTTP/1.1 101 OK\\r\\nConnection: Upgrade\\r\\nUpgrade: websocket\\r\\n\\r\\n")
signal.pause()
"""


def head(*lines):
    return "\r\n".join([*lines, "", ""]).encode()


def request(*headers, line="GET / HTTP/1.1", host="web.localhost"):
    return head(line, f"Host: {host}", *headers)


def post(*headers):
    return request(*headers, line="POST / HTTP/1.1")


class Peer:
    """One end of a connection."""

    def __init__(self, connection):
        connection.settimeout(DEADLINE_S)
        self.socket, self.file = connection, connection.makefile("rb")
        self.send, self.read = connection.sendall, self.file.read
        self.line = self.headers = None

    def read_head(self):
        self.line = self.file.readline().decode().strip()
        self.headers = http.client.parse_headers(self.file)
        return self.line

    def read_status(self):
        return int(self.read_head().split()[1])

    def read_chunk(self):
        return self.read(int(self.file.readline(), 16) + 2)[:-2]

    def read_body(self):
        if self.headers["Transfer-Encoding"]:
            return b"".join(iter(self.read_chunk, b""))
        return self.read(int(self.headers.get("Content-Length", -1)))

    def read_response(self):
        return self.read_status(), self.read_body()

    def read_failure(self):
        """Reads a response from the proxy itself, and returns its status and its cause."""
        status, _ = self.read_response()
        return status, re.search(r'details="(\w+)"', self.headers["Proxy-Status"])[1]

    def close(self):
        self.file.close()
        self.socket.close()


@functools.cache
def proxy_port():
    """The port of this test's proxy; its metrics are on the next one. Without root, the tests share
    one network."""
    return free_port()


def listen_flags():
    port = proxy_port()
    return ["--listen", f"127.0.0.1:{port}", "--metrics-listen", f"127.0.0.1:{port + 1}"]


def visit(data, source="127.0.0.1"):
    client = Peer(socket.create_connection(("127.0.0.1", proxy_port()), source_address=(source, 0)))
    client.send(data)
    return client


def metric(name):
    text = fetch(f"127.0.0.1:{proxy_port() + 1}", "GET", "/metrics").text
    return float(re.search(rf"^brood_proxy_{name} (\S+)$", text, re.M).group(1))


def deploy(cluster, name, count, *command, **fields):
    spec = {"count": count, "command": command, "expose": True, **ISOLATED_IF_POSSIBLE}
    cluster.apply([{"name": name, **spec, **fields}])


def start_proxy(cluster, *flags, wrapper=()):
    proxy = Program(
        cluster,
        f"proxy-{len(cluster.programs)}",
        [cluster.brood, "--server", cluster.url(), "proxy"],
    )
    proxy.flags, proxy.wrapper = [*listen_flags(), *flags], wrapper
    token = cluster.run("token", "create", proxy.name, "--visit", "all").stdout.strip()
    proxy.environment = dict(cluster.environment, BROOD_TOKEN=token)
    cluster.programs[proxy.name] = proxy.start()
    wait_until("the proxy serves", lambda: "serving HTTP" in proxy.log_text())
    return proxy


class Site:
    """The service "web" behind a proxy."""

    def __init__(self, cluster, *flags, fields=None, **options):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as mailbox:
            name = f"listener-{proxy_port()}"
            mailbox.bind(f"\0{name}")
            mailbox.settimeout(DEADLINE_S)
            deploy(cluster, "web", 1, sys.executable, "-Sc", SHARE_LISTENER, name, **(fields or {}))
            self.listener = socket.socket(fileno=socket.recv_fds(mailbox, 1, 1)[1][0])
        self.listener.settimeout(DEADLINE_S)
        cluster.wait_all_running(1)
        self.proxy = start_proxy(cluster, *flags, **options)

    def accept(self):
        """The next connection that has a request. Readiness probes send none."""
        while True:
            program = Peer(self.listener.accept()[0])
            if program.read_head():
                return program

    def next_request(self, program):
        """On a stalled machine, the pooled connection may have expired."""
        return program if program.read_head() else self.accept()

    @contextlib.contextmanager
    def exchange(self, data, **options):
        """Yields the client and the program, which has read the head. Leaves nothing pooled."""
        client = visit(data, **options)
        program = self.accept()
        yield client, program
        client.close()
        with contextlib.suppress(OSError):
            program.socket.shutdown(socket.SHUT_WR)
            program.read()
        program.close()


def test_the_proxy_forwards_each_kind_of_message(cluster):
    site = Site(cluster)
    with site.exchange(post(CHUNKED, "Expect: 100-continue")) as (client, program):
        program.send(head("HTTP/1.1 100 Continue"))
        assert client.read_status() == 100
        client.send(b"2;a=b\r\nhi\r\n")
        assert program.read(7) == b"2\r\nhi\r\n"
        client.send(b"0\r\nA: b\r\n\r\n")
        assert program.read(5) == b"0\r\n\r\n"
        program.send(head("HTTP/1.0 200 OK", "Set-Cookie: a", "Set-Cookie: b") + b"until closed")
        program.socket.shutdown(socket.SHUT_WR)
        assert client.read_response() == (200, b"until closed")
        assert client.headers.get_all("Set-Cookie") == ["a", "b"]

    with site.exchange(request(line="GET / HTTP/1.0")) as (client, program):
        program.send(head("HTTP/1.1 103 Early Hints") + head("HTTP/1.1 200 OK", CHUNKED))
        program.send(b"2\r\nok\r\n0\r\n\r\n")
        assert (client.read_status(), client.read()) == (200, b"ok")

    with site.exchange(request(line="HEAD / HTTP/1.1") + request(host="none")) as (client, program):
        program.send(OK)
        assert (client.read_status(), client.headers["Content-Length"]) == (200, "2")
        assert client.read_head() == "HTTP/1.1 404 Not Found"

    with site.exchange(post("Content-Length: 8000000")) as (client, program):
        program.send(head("HTTP/1.1 413 Too Large", "Content-Length: 0"))
        client.send(bytes(8000000))
        assert (client.read_status(), client.read()) == (413, b"")

    many = [f"Header-{number}: 1" for number in range(150)]
    for method in ("QUERY", "VERSION-CONTROL", "any.token"):
        with site.exchange(request(line=f"{method} / HTTP/1.1")) as (client, program):
            assert program.line == f"{method} / HTTP/1.1"
            program.send(head("HTTP/1.1 204 No Content", *many))
            assert client.file.readline() == b"HTTP/1.1 204 No Content\r\n"
    with site.exchange(request("Connection: upgrade", "Upgrade: h2c, tcp")) as (client, program):
        assert program.headers["Upgrade"] == "tcp"
        program.send(head("HTTP/1.1 101 OK", "Connection: upgrade", "Upgrade: tcp") + b"raw")
        assert (client.read_status(), client.read(3)) == (101, b"raw")

    client = visit(b"".join(request(line=f"GET /{n}?hidden HTTP/1.1") for n in range(20)))
    programs = []
    for number in range(20):
        programs.append(site.next_request(programs[-1]) if programs else site.accept())
        assert programs[-1].line == f"GET /{number}?hidden HTTP/1.1"
        programs[-1].send(OK)
        assert client.read_response() == (200, b"ok")
    assert len(set(programs)) < 20
    wait_until("it is logged", lambda: "GET web.localhost /19 200 2B" in site.proxy.log_text())
    assert "hidden" not in site.proxy.log_text()
    assert metric('requests_total{code="200"}') == 23


@pytest.mark.sanitized
def test_the_proxy_trusts_neither_clients_nor_programs(cluster):
    site = Site(cluster)
    for data in (
        head("GET / HTTP/1.1"),
        request("Host: other.localhost"),
        request(host="a b.localhost"),
        request(line="GET http://other.localhost/ HTTP/1.1"),
        request(line="CONNECT web.localhost:80 HTTP/1.1"),
        request(line="GET / HTTP/2.0"),
        request("Colour : red"),
        request("Colour: red", " or green"),
        request("Colour: red\nSize: 1"),
        post("Content-Length: many"),
        post("Content-Length: 0", "Content-Length: 0"),
        post("Content-Length: 0", CHUNKED),
        post("Transfer-Encoding: gzip"),
        post(CHUNKED) + b"two\r\n",
        post(CHUNKED) + b"1\r\ntoo long\r\n",
    ):
        client = visit(data)
        assert (client.read_failure(), client.read()) == ((400, "invalid_request"), b""), data
    assert visit(request("Cookie: " + "a" * 40000)).read_status() == 431
    assert visit(request(host="key--web.localhost")).read_status() == 404

    claims = ("X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https", "X-Real-IP: 192.0.2.1")
    dropped = (
        "Connection: Private, Upgrade",
        "Private: 1",
        "Upgrade: h2c",
        "X_Forwarded_Port: 1",
    )
    common = {"Host": "web.localhost", "X-Forwarded-Host": "web.localhost", "Empty": ""}
    for source, wanted in {
        "127.0.0.1": {
            "X-Forwarded-For": "192.0.2.1, 127.0.0.1",
            "X-Forwarded-Proto": "https",
            "X-Real-IP": "192.0.2.1",
        },
        "127.0.0.9": {"X-Forwarded-For": "127.0.0.9", "X-Forwarded-Proto": "http"},
    }.items():
        with site.exchange(request("Empty:", *claims, *dropped), source=source) as (_, program):
            assert sorted(program.headers.items()) == sorted({**common, **wanted}.items())

    # A request that was repeated would get no response here.
    for data, cause in {
        b"": "no_response",
        head("nonsense"): "invalid_response",
        head("HTTP/1.1 101 Unasked", *UPGRADE): "invalid_response",
    }.items():
        with site.exchange(post()) as (client, program):
            program.send(data)
            program.close()
            assert client.read_failure() == (502, cause)
    with site.exchange(request(line="GET / HTTP/1.0")) as (client, program):
        program.send(head("HTTP/1.1 200 OK", CHUNKED) + b"2\r\nok\r\n")
        program.close()
        with pytest.raises(ConnectionResetError):
            client.read()
    wait_until("it is logged", lambda: "cause=incomplete_response" in site.proxy.log_text())
    assert metric('failures_total{cause="incomplete_response"}') == 1
    # A program that ignores the upgrade might take the body for another request.
    with site.exchange(request(*UPGRADE, "Content-Length: 1") + b"a") as (_, program):
        assert (program.headers["Connection"], program.headers["Upgrade"]) == ("close", None)
    # So might one that refuses a request without reading its body.
    with site.exchange(post("Content-Length: 1") + b"a" + request()) as (client, program):
        program.send(head("HTTP/1.1 403 Forbidden", "Content-Length: 0"))
        assert program.read(2) == b"a", "nothing may follow on this connection"
        site.accept().send(head("HTTP/1.1 204 No Content", "Connection: close"))
        assert (client.read_status(), client.read_status()) == (403, 204)
    with site.exchange(request() * 2) as (client, program):
        program.send(OK + b"surplus")
        assert program.read() == b""
        site.accept().send(OK)
        assert client.read(2 * len(OK)) == 2 * OK


def assert_back_pressure(sender, receiver):
    """Sends until the path is full, and checks that all of it arrives."""
    block, sent = os.urandom(1 << 20), 0
    sender.socket.settimeout(0.2)
    with pytest.raises(socket.timeout):
        while sent < 200 << 20:
            sent += sender.socket.send(block[sent % len(block) :])
    sender.socket.settimeout(DEADLINE_S)
    for start in range(0, sent, len(block)):
        wanted = block[: sent - start]
        assert receiver.read(len(wanted)) == wanted


def test_the_proxy_streams_with_back_pressure_and_stops_gracefully(cluster):
    site = Site(cluster)
    with site.exchange(post(f"Content-Length: {1 << 40}")) as (client, program):
        assert_back_pressure(client, program)
        program.send(head("HTTP/1.1 200 OK", f"Content-Length: {1 << 40}"))
        assert client.read_status() == 200
        assert_back_pressure(program, client)

    with site.exchange(request(*UPGRADE) + b"early") as (client, program):
        program.send(OK)
        assert program.read() == b""
    with site.exchange(request(*UPGRADE) + b"early") as (client, program):
        assert program.headers["Upgrade"] == "websocket"
        program.send(head("HTTP/1.1 101 Switching Protocols", *UPGRADE) + b"hello")
        assert (client.read_status(), client.read(5), program.read(5)) == (101, b"hello", b"early")
        assert_back_pressure(client, program)
        assert_back_pressure(program, client)
        client.socket.shutdown(socket.SHUT_WR)
        assert program.read() == b""
        program.send(b"bye")
        program.close()
        assert client.read() == b"bye"

    with site.exchange(request()) as (client, program), site.exchange(request(*UPGRADE)) as (
        _,
        events,
    ):
        events.send(head("HTTP/1.1 101 Switching Protocols", *UPGRADE))
        wait_until("the stream has begun", lambda: metric("streams") == 1)
        site.proxy.process.send_signal(signal.SIGTERM)
        wait_until("it is stopping", lambda: "stopping after" in site.proxy.log_text())
        with site.exchange(request()) as (late_client, late_program):
            late_program.send(OK)
            assert late_client.read_response() == (200, b"ok")
        program.send(OK)
        assert client.read_response() == (200, b"ok")
        assert events.read() == b""
    assert site.proxy.process.wait(DEADLINE_S) == 0


def test_the_proxy_holds_unsent_requests_and_limits_connections(cluster):
    site = Site(cluster, wrapper=["prlimit", "--nofile=90"])
    site.listener.shutdown(socket.SHUT_RD)
    client = visit(post("Content-Length: 2") + b"hi")
    wait_until("a connection is refused", lambda: metric("connect_failures_total") > 0)
    silent = [visit(b"") for _ in range(100)]
    assert silent[-30].read() == b""
    assert metric("connections") == 30
    site.listener.listen()
    program = site.accept()
    assert program.read_body() == b"hi"
    program.send(OK)
    assert client.read_response() == (200, b"ok")


def test_a_burst_is_served_through_a_small_backlog_and_is_not_serialized(cluster):
    site = Site(cluster)
    site.listener.shutdown(socket.SHUT_RD)
    clients = [visit(request()) for _ in range(100)]
    wait_until("they are held", lambda: metric("held_requests") == len(clients))
    site.listener.listen(5)
    for _ in range(80):
        with contextlib.closing(site.accept()) as program:
            program.send(head("HTTP/1.0 200 OK") + b"ok")
    long_polls = [site.accept() for _ in range(20)]
    for program in long_polls:
        program.send(OK)
    assert {client.read_response() for client in clients} == {(200, b"ok")}


def test_the_proxy_times_out_everything_but_streams(cluster):
    site = Site(cluster, "--timeout", f"{2 * cluster.slow:g}s")
    with site.exchange(request()) as (listener, events):
        events.send(head("HTTP/1.1 200 OK", "Content-Type: text/event-stream"))
        assert listener.read_status() == 200
        clients = [visit(request()), visit(post("Content-Length: 1")), visit(b"GET /")]
        programs = [site.accept(), site.accept()]
        site.listener.shutdown(socket.SHUT_RD)
        clients.append(visit(request()))
        assert [client.read_status() for client in clients] == [504, 408, 408, 504]
        assert [program.read() for program in programs] == [b"", b""]
        events.send(b"data: 1\n\n")
        assert listener.read_chunk() == b"data: 1\n\n"


def test_the_proxy_takes_the_key_from_the_host_or_only_from_the_header(cluster):
    def ask(host, *headers):
        client.send(request(*headers, host=host))
        status, body = client.read_response()
        return body.decode() if status == 200 else status

    deploy(cluster, "notes", "on_demand", sys.executable, "-Sc", SHOW_KEY)
    cluster.api("PATCH", "/v1/cluster", {"proxy_url": "http://apps.test"})
    proxy = start_proxy(cluster)
    client = visit(b"")
    assert ask("Alice--Notes.Apps.Test.:80") == "alice"
    assert ask("b--c--notes.apps.test") == "b--c"
    for host in (
        "alice.notes.apps.test",
        "www.alice--notes.apps.test",
        "a" * 57 + "--notes.apps.test",
        "notes.apps.test",
        "--notes.apps.test",
        "a--other.apps.test",
        "a--notes.localhost",
        "[::1]",
    ):
        assert ask(host) == 404, host
    assert b"KEY--SERVICE.DOMAIN" in visit(request(host="alice.notes.apps.test")).read_response()[1]
    assert proxy.stop() == 0
    assert "a--other.apps.test / 404 " in proxy.log_text()
    assert "lower case" in cluster.run("start", "notes/PR-7").stderr

    any_case = {"key_pattern": "[A-Za-z@.]+"}
    deploy(cluster, "users", "on_demand", sys.executable, "-Sc", SHOW_KEY, on_demand=any_case)
    cluster.api("PATCH", "/v1/cluster", {"proxy_url": "http://localhost"})
    start_proxy(cluster, "--key-header", "X-User")
    client = visit(b"")
    assert ask("users.localhost", "x-user: Bob@example.com") == "Bob@example.com"
    assert ask("notes.localhost") == 404
    assert ask("alice--notes.localhost") == 404
    assert ask("alice--notes.localhost", "X-User: bob") == 404
    client = visit(b"", source="127.0.0.9")
    assert ask("notes.localhost", "X-User: bob") == 403
    for second in ("X-User: alice", "X_User: alice", "Connection: X-User"):
        client = visit(b"")
        assert ask("notes.localhost", "X-User: bob", second) == 400


def test_only_a_safe_request_is_repeated_when_it_outlasts_a_planned_stop(cluster):
    deploy(cluster, "web", 1, sys.executable, "-Sc", POLL, str(cluster.public_directory()))
    first = cluster.wait_all_running(1)[0]["pid"]
    start_proxy(cluster)
    log = cluster.programs["agent-n1"].log_text

    def send(line):
        client = visit(request(line=f"{line} HTTP/1.1"))
        wait_until(
            "it arrives", (cluster.public_directory() / f"{line.split('/')[1]}.began").exists
        )
        return client

    early = send("GET /early")
    assert cluster.run("restart", "--no-wait", "web").returncode == 0
    wait_until("the stop has begun", lambda: "stop delayed" in log())
    poll, write = send("GET /poll"), send("POST /write")
    (cluster.public_directory() / "early").touch()
    assert early.read_response() == (200, str(first).encode())
    assert write.read_failure() == (502, "no_response")
    (cluster.public_directory() / "poll").touch()
    status, body = poll.read_response()
    assert status == 200 and int(body) != first


def test_a_service_has_its_own_host_names_and_timeout(cluster):
    site = Site(cluster, fields={"expose": {"hosts": ["shop.example"], "timeout_ms": 1000}})
    with site.exchange(request(host="Shop.Example:443")) as (client, _):
        assert client.read_failure() == (504, "response_timeout")
    command = sys.executable, "-Sc", SHOW_KEY
    deploy(cluster, "notes", "on_demand", *command, expose={"hosts": ["*.notes.example"]})
    assert visit(request(host="alice.notes.example")).read_response() == (200, b"alice")
    assert visit(request(host="notes.example")).read_failure() == (404, "unknown_host")


def test_during_a_slow_start_only_a_browser_gets_the_waiting_page(cluster):
    signal_file = cluster.public_directory() / "start"
    slow = f"import os, time\nwhile not os.path.exists('{signal_file}'): time.sleep(0.02)"
    visible = {"read_only": [str(signal_file.parent)]}
    deploy(cluster, "notes", "on_demand", sys.executable, "-Sc", slow + SHOW_KEY, sandbox=visible)
    start_proxy(cluster)
    script = visit(request(host="bob--notes.localhost"))
    navigation = request("Sec-Fetch-Mode: navigate", host="alice--notes.localhost")
    browser = visit(navigation)
    assert browser.read_failure() == (503, "starting")
    assert browser.headers["Content-Type"].startswith("text/html")
    assert browser.headers["Cache-Control"] == "no-store"
    signal_file.touch()
    assert script.read_response() == (200, b"bob")
    cluster.wait_all_running(2)
    assert visit(navigation).read_response() == (200, b"alice")


@pytest.mark.sanitized
def test_connections_without_a_ticket_cannot_keep_a_proxy_from_an_agent(cluster):
    deploy(cluster, "notes", "on_demand", sys.executable, "-Sc", SHOW_KEY)
    host, port = cluster.api("GET", "/v1/nodes/n1")["http"].split(":")
    context = cluster.client_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    for protocol in ("brood-routes/1", "brood-tunnel/1"):
        for ticket in (
            [],
            ["X-Brood-Ticket: " + ".".join(["0" * 32, "9" * 15, "0" * 32, "0" * 64])],
        ):
            stranger = Peer(context.wrap_socket(socket.create_connection((host, port))))
            upgrade = "Connection: Upgrade", f"Upgrade: {protocol}", *ticket
            stranger.send(request(*upgrade, line="GET /v1/routes HTTP/1.1", host=host))
            assert stranger.read_status() == 401
    start_proxy(cluster)
    assert visit(request(host="alice--notes.localhost")).read_response() == (200, b"alice")


def test_the_proxy_reports_limits_and_failures_without_details(cluster):
    def ask(name):
        return visit(request(host=f"{name}.localhost")).read_response()

    command = sys.executable, "-Sc", SHOW_KEY
    deploy(cluster, "notes", "on_demand", *command, on_demand={"max_running": 1})
    deploy(cluster, "rooms", "on_demand", *command, on_demand={"max_running": 1, "idle_ms": 0})
    cluster.api("PUT", "/v1/applications/strict", {"max_restarts": 0}, 201)
    deploy(cluster, "broken", "on_demand", "/bin/false", application="strict")
    start_proxy(cluster)
    assert ask("alice--notes") == (200, b"alice")
    keys = [f"user{number}" for number in range(6)]
    visitors = [visit(request(host=f"{key}--notes.localhost")) for key in keys]
    assert [each.read_response() for each in visitors] == [(200, key.encode()) for key in keys]
    assert ask("alice--rooms") == (200, b"alice")
    assert ask("bob--rooms") == (
        429,
        b"429 Too Many Requests\nThe service has reached one of its limits.\n",
    )
    unavailable = b"503 Service Unavailable\n"
    assert ask("alice--broken") == (503, unavailable + b"The program has failed to start.\n")
    assert cluster.run("stop", "notes").returncode == 0
    assert ask("alice--notes") == (503, unavailable + b"The service is stopped.\n")


@pytest.mark.parametrize("lost", ["proxy", "agent"])
def test_a_worker_that_may_have_a_stream_does_not_give_way_when_a_link_ends(cluster, lost):
    command = sys.executable, "-Sc", STREAM
    deploy(cluster, "notes", "on_demand", *command, on_demand={"max_running": 1})
    proxy = start_proxy(cluster)
    client = visit(request(*UPGRADE, host="alice--notes.localhost"))
    assert client.read_status() == 101
    [alice] = cluster.children("service=notes")
    if lost == "proxy":
        proxy.end()
    else:
        proxy.freeze()
        cluster.kill(f"agent-{alice['node']}")
    cluster.api("PUT", "/v1/services/notes/keys/bob", status=429)
    proxy.thaw()


def test_a_host_is_called_unknown_only_if_the_servers_confirm_that(cluster):
    deploy(cluster, "old", "on_demand", sys.executable, "-Sc", SHOW_KEY)
    assert cluster.run("stop", "old").returncode == 0
    proxy = start_proxy(cluster)
    proxy.freeze()
    deploy(cluster, "notes", "on_demand", sys.executable, "-Sc", SHOW_KEY)
    cluster.server(1).freeze()
    proxy.thaw()
    assert visit(request(host="bob--old.localhost")).read_failure() == (503, "stopped")
    alice, unknown = (visit(request(host=f"{name}.localhost")) for name in ("alice--notes", "none"))
    answered, _, _ = select.select([alice.socket, unknown.socket], [], [], 1.5)
    assert not answered
    cluster.server(1).thaw()
    assert alice.read_response() == (200, b"alice")
    assert unknown.read_failure() == (404, "unknown_host")

    cluster.server(1).stop()
    assert visit(request(host="none.localhost")).read_failure() == (504, "servers_unreachable")
    cluster.start()


def test_a_proxy_child_holds_requests_and_is_not_ready_until_it_has_reached_the_api(cluster):
    deploy(cluster, "notes", "on_demand", sys.executable, "-Sc", SHOW_KEY)
    servers = pathlib.Path(cluster.directory, "servers")
    servers.write_text("https://127.0.0.1:1\n")
    command = ["/usr/bin/env", f"BROOD_ADDR_FILE={servers}", cluster.public_copy(cluster.brood)]
    command += ["proxy", *listen_flags()]
    spec = {"command": command, "api": {"visit": "all"}, "ready": {"type": "notify"}}
    cluster.put({"name": "proxy", **spec}, wait=None)
    wait_until("it has failed", lambda: "cannot list" in cluster.run("logs", "proxy").stdout)
    alice, unknown, impatient = (
        visit(request(host=f"{name}.localhost")) for name in ("alice--notes", "none", "bob--notes")
    )
    wait_until("they are held", lambda: metric("held_requests") == 3)
    impatient.close()
    wait_until("one has left", lambda: metric("held_requests") == 2)
    assert cluster.child("proxy")["state"] == "starting"

    servers.write_text(f"{cluster.url()}\n")
    assert alice.read_response() == (200, b"alice")
    assert unknown.read_status() == 404
    assert cluster.wait_state("proxy", "running")["restarts"] == 0


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_the_leader_counts_the_requests_and_errors_of_each_workload(cluster):
    def counts(about=None, server=1, headers=None):
        path = "/v1/traffic" + (f"?about={about}" if about else "")
        found = cluster.api("GET", path, server=server, headers=headers)
        return sum(found["requests"]), sum(found["errors"])

    def bearer(*rights):
        token = cluster.run("token", "create", rights[0][2:], *rights).stdout.strip()
        return {"Authorization": f"Bearer {token}"}

    def has_counted():
        """A report is lost if the leader is slow, and an election discards the history."""
        for host, status in ("ann--notes", 200), ("bob--notes", 200), ("stopped", 503):
            assert visit(request(host=f"{host}.localhost")).read_response()[0] == status
        (requests, errors), (refused, failed) = counts("notes"), counts("stopped")
        return requests >= 2 and errors == 0 and refused == failed > 0

    deploy(cluster, "notes", "on_demand", sys.executable, "-c", SHOW_KEY)
    deploy(cluster, "stopped", 1, sys.executable, "-c", SHOW_KEY, initial_state="stopped")
    proxy = start_proxy(cluster)
    wait_until("both are counted", has_counted, every=0.5)
    proxy.stop()
    for server in (1, 2, 3):
        assert min(counts(server=server)) > 0
    assert counts(headers=bearer("--read", "application:notes"))[1] == 0
    cluster.api("GET", "/v1/traffic?about=notes/ann", status=400)

    report = {"traffic": [{"workload": "notes", "requests": 9, "errors": 9}]}
    cluster.api(
        "POST", "/v1/proxy/routes", report, headers=bearer("--visit", "application:stopped")
    )
    assert counts("notes")[1] == 0, "a proxy has reported on a workload outside its scope"
