"""The way from a visitor to a worker on another machine, in a cluster from `brood init` with
`brood proxy enable`. The firewall admits only the ports of docs/guides/cluster-setup.md."""

import concurrent.futures
import contextlib
import json
import os
import resource
import select
import socket
import threading
import time

import pytest

from tests.lib.harness import call, wait_until
from tests.lib.programs import Program, connect, send_request
from tests.system.e2e.cli.test_proxy_connections import OLD_S, Answer, check_lost_races, program
from tests.system.e2e.cli.test_proxy_http import UPGRADE, Peer, request
from tests.system.partitions.joined import JoinedMachines

pytestmark = [
    pytest.mark.cluster(kind=JoinedMachines, servers=1, agents=2, lease_ms=None),
    pytest.mark.timeout(180),
]

DOMAIN, PORT = "apps.test", 4780
# Listens at all addresses, and dies at once from SIGTERM. A POST is returned in two pieces, the
# second of which waits for the file that the path names, if any. An upgrade begins an echo.
PROGRAM = """
import http.server, os, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if "Upgrade" in self.headers:
            self.wfile.write(b"HTTP/1.1 101 OK\\r\\nConnection: Upgrade\\r\\n")
            self.wfile.write(b"Upgrade: websocket\\r\\n\\r\\n")
            while data := self.connection.recv(65536):
                self.wfile.write(data)
        else:
            text = " ".join(os.environ[name] for name in ("BROOD_URL", "BROOD_NODE", "VERSION"))
            self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + text.encode())
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Type: text/event-stream\\r\\n\\r\\n" + body)
        while not os.path.exists(self.path):
            time.sleep(0.02)
        self.wfile.write(b" done")
http.server.ThreadingHTTPServer(("", int(os.environ["PORT"])), Handler).serve_forever()
"""


def run(cluster, *arguments, **options):
    done = cluster.run(*arguments, timeout=90, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def go_public(cluster, url=f"https://{DOMAIN}"):
    cluster.wires.admit_only("4700-4702")
    run(cluster, "proxy", "enable", url, "--nodes=all", "--listen", f"0.0.0.0:{PORT}")


def deploy(cluster, version=1, **fields):
    manifest = {
        "name": "notes",
        "count": "on_demand",
        "command": ["/usr/bin/python3", "-Sc", PROGRAM],
        "env": {"VERSION": str(version)},
        "expose": True,
        "placement": {"require": ["node == n2"]},
    }
    run(cluster, "apply", "-f", "-", stdin=json.dumps(manifest | fields))


def get(cluster, key="alice", machine="n1", port=PORT):
    with contextlib.closing(connect(f"{cluster.host(machine)}:{port}")) as connection:
        return send_request(connection, "GET", "/", None, {"Host": f"{key}--notes.{DOMAIN}"})


def begin(cluster, *headers, body=b"", port=PORT, **options):
    client = Peer(socket.create_connection((cluster.host("n1"), port)))
    client.send(request(*headers, host=f"alice--notes.{DOMAIN}", **options) + body)
    return client


def post(cluster, body, path="/"):
    length = f"Content-Length: {len(body)}"
    return begin(cluster, length, body=body, line=f"POST {path} HTTP/1.1")


def open_echo(cluster, **options):
    client = begin(cluster, *UPGRADE, **options)
    assert client.read_status() == 101
    return client


def echoes(client):
    try:
        client.send(b"ping")
        return client.read(4) == b"ping"
    except ConnectionError:
        return False


def is_open(cluster, port):
    """The test's own packets do not pass the firewall."""
    with socket.socket() as connection:
        return connection.connect_ex((cluster.host("n2"), port)) == 0


def port_of(cluster, key="alice"):
    return cluster.child(f"notes/{key}")["ports"].get("http", 8080)


def problems(cluster):
    return {(each["code"], each["subject"]) for each in cluster.api("GET", "/v1/problems")["items"]}


@pytest.mark.parametrize("isolated", [True, False])
def test_a_worker_is_reached_only_through_the_proxy_and_never_in_clear(cluster, isolated):
    go_public(cluster)
    deploy(cluster, isolation=isolated)
    marker, large = os.urandom(16).hex().encode(), os.urandom(3 << 20)
    with cluster.wires.captured("n2") as packets:
        assert get(cluster).text == f"https://alice--notes.{DOMAIN} n2 1"
        for body in (marker, large):
            assert post(cluster, body).read_response() == (200, body + b" done")
    assert len(packets) > 2 * len(large)
    assert marker not in packets and b"HTTP/1." not in packets
    assert get(cluster, machine="n2").status == 200
    assert not is_open(cluster, port_of(cluster))

    # A restarted agent keeps the streams open and the port closed, also for new workers.
    echo = open_echo(cluster)
    cluster.crash("agent-n2")
    assert echoes(echo)
    for key in ("alice", "bob"):
        assert get(cluster, key).status == 200
        assert not is_open(cluster, port_of(cluster, key))
    assert echoes(echo)
    echo.close()

    cluster.server(1).stop()
    assert get(cluster, "bob").status == 200
    cluster.boot("s1")
    wait_until("the server is back", cluster.ready)

    deploy(cluster, isolation=isolated, expose={"publish": True})
    assert get(cluster).status == 200
    with cluster.wires.captured("n2") as packets:
        assert get(cluster, machine="n2", port=port_of(cluster)).status == 200
    assert b"HTTP/1." in packets, "the capture would show a request in clear"


def ask(cluster, host, method="GET"):
    return Answer(f"{cluster.host('n1')}:{PORT}", f"{host}.{DOMAIN}", method)


def test_a_keep_alive_timeout_behind_a_tunnel_neither_fails_nor_doubles_a_request(cluster):
    go_public(cluster)
    for late in ("close", "read"):
        deploy(cluster, name=late, command=program(host="::1", late=[late]))
        check_lost_races(lambda method, late=late: ask(cluster, f"alice--{late}", method))


def test_the_streams_of_one_key_do_not_take_all_descriptors_of_the_relay(cluster):
    go_public(cluster)
    deploy(cluster)
    for key in ("alice", "bob"):
        assert get(cluster, key, machine="n2").status == 200
    # The relay starts with the first request from another machine, and inherits this.
    resource.prlimit(cluster.pid("agent-n2"), resource.RLIMIT_NOFILE, (160, 160))
    streams = [open_echo(cluster) for _ in range(120)]
    waiting = [begin(cluster, *UPGRADE) for _ in range(60)]
    wait_until("it is named", lambda: "notes/alice" in cluster.run("status").stdout)
    assert get(cluster, "bob").status == 200
    assert all(map(echoes, streams))
    assert select.select([each.socket for each in waiting], [], [], 0)[0] == []


def test_a_kept_connection_to_an_unreachable_node_does_not_hold_a_request(cluster):
    go_public(cluster)
    deploy(cluster, command=program(), count=2, placement={}, isolation=True)
    assert {cluster.child(f"notes-{number}")["node"] for number in (0, 1)} == {"n1", "n2"}
    for _ in range(10):
        ask(cluster, "notes")
    time.sleep(OLD_S)
    cluster.wires.sever([("n1", "n2")], only="tcp")
    began = time.monotonic()
    for _ in range(4):
        ask(cluster, "notes")
    assert time.monotonic() - began < 15, "it has waited for the tunnel to time out"


@contextlib.contextmanager
def visited(cluster):
    """Requests a page throughout the block, each time on a new connection. Yields the responses."""
    finished, responses = threading.Event(), []

    def browse():
        while not finished.wait(0.005):
            responses.append(get(cluster))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        visitor = pool.submit(browse)
        try:
            yield responses
        finally:
            finished.set()
    visitor.result()
    assert [each for each in responses if each.status != 200] == []


def test_planned_stops_neither_cut_an_answer_nor_freeze_other_visitors(cluster):
    def count_stops():
        log = cluster.programs["agent-n2"].log_text()
        return log.count("stop delayed name=notes")

    go_public(cluster)
    signals = cluster.public_directory()
    anywhere = {
        "placement": {"prefer": ["node == n2"]},
        "update": {"stable": "0s"},
        "sandbox": {"read_only": [str(signals)]},
    }
    deploy(cluster, **anywhere)
    assert get(cluster).text.endswith("n2 1")
    stops = [
        (lambda: deploy(cluster, 2, **anywhere), count_stops),
        (
            lambda: run(cluster, "restart", "proxy"),
            lambda: "stopping after" in run(cluster, "logs", "proxy"),
        ),
        (lambda: run(cluster, "node", "drain", "n2"), count_stops),
    ]
    with visited(cluster) as responses, concurrent.futures.ThreadPoolExecutor() as pool:
        for number, (stop, progress) in enumerate(stops):
            signal = signals / f"finish-{number}"
            answer = post(cluster, b"begun", signal)
            assert (answer.read_status(), answer.read_chunk()) == (200, b"begun")
            before, stopped = progress(), pool.submit(stop)
            wait_until("the stop has begun", lambda: progress() > before, 60)
            count = len(responses)
            wait_until("others are served meanwhile", lambda: len(responses) > count + 50)
            assert not stopped.done()
            signal.touch()
            assert answer.read_body() == b" done"
            stopped.result()
    assert get(cluster).text.endswith("n1 2")


def test_a_path_that_does_not_work_is_a_problem_until_it_works_again(cluster):
    go_public(cluster)
    deploy(cluster, expose={"timeout": "5s"})
    assert get(cluster, machine="n2").status == 200
    cluster.wires.sever([("n1", "n2")], only="tcp")
    response = get(cluster)
    assert response.status == 504 and "node_unreachable" in response.headers["Proxy-Status"]
    assert "n2" not in response.text + response.headers["Proxy-Status"]
    wait_until("it is reported", lambda: ("proxy_blocked", "n2") in problems(cluster))
    assert "cause=node_unreachable" in run(cluster, "logs", "proxy")
    cluster.wires.mend()
    wait_until("it is served", lambda: get(cluster).status == 200)
    wait_until("the report ends", lambda: ("proxy_blocked", "n2") not in problems(cluster), 60)


def test_enabling_the_proxy_again_changes_only_what_is_given_and_only_if_it_works(cluster):
    def settings():
        command = cluster.api("GET", "/v1/services/proxy")["spec"]["command"]
        return cluster.api("GET", "/v1/services/notes")["url"], command[3:]

    deploy(cluster)
    run(cluster, "apply", "-f", "-", stdin="{name: proxy, command: [sleep, '1000']}")
    assert "not created by this command" in cluster.run("proxy", "enable").stderr
    run(cluster, "rm", "proxy")

    run(cluster, "proxy", "enable", "--nodes=all", "--", "--timeout=9s")
    go_public(cluster)
    wanted = f"https://KEY--notes.{DOMAIN}", [f"0.0.0.0:{PORT}", "--timeout=9s"]
    assert settings() == wanted
    for arguments in (["ftp://other.test", "--"], ["https://other.test", "--", "--timeout=0s"]):
        assert cluster.run("proxy", "enable", *arguments).returncode != 0
        assert settings() == wanted
    assert get(cluster).status == 200

    # Without a successor, a front proxy must be refused, so that it tries another node.
    run(cluster, "stop", "proxy")
    wait_until("the port is closed", lambda: not is_open(cluster, PORT), 5 * cluster.slow)


def test_revoking_a_token_or_a_node_ends_its_traffic(cluster):
    def start_proxy(name, port):
        command = [cluster.brood, "--server", cluster.url(), "proxy", "--listen", f"0.0.0.0:{port}"]
        proxy = Program(cluster, name, command)
        token = run(cluster, "token", "create", name, "--visit", "all").strip()
        proxy.environment = dict(cluster.environment, BROOD_TOKEN=token)
        proxy.wrapper = [
            "nsenter",
            "--net=/run/netns/n1",
            "setpriv",
            f"--regid={port}",
            "--clear-groups",
        ]
        stack.callback(proxy.start().end)
        wait_until("the proxy serves", lambda: "serving HTTP" in proxy.log_text())
        return proxy

    go_public(cluster)
    deploy(cluster)
    with contextlib.ExitStack() as stack:
        start_proxy("honest", PORT + 1)
        start_proxy("deaf", PORT + 2)
        usual, honest, deaf = (open_echo(cluster, port=PORT + offset) for offset in range(3))
        # One proxy cannot learn that it is revoked, so the agent must end its traffic.
        rule = f"meta skgid {PORT + 2} ip daddr {cluster.host('s1')} drop"
        chain = f"chain out {{ type filter hook output priority 0; {rule}; }}"
        call("nsenter", "--net=/run/netns/n1", "nft", f"table ip deaf {{ {chain}; }}")
        for name in ("honest", "deaf"):
            run(cluster, "token", "rm", name)
        wait_until("the proxy ends the stream", lambda: not echoes(honest))
        assert "proxy_denied" in get(cluster, port=PORT + 1).headers["Proxy-Status"]
        wait_until("its ticket expires", lambda: not echoes(deaf), 60 * cluster.slow, every=0.5)
    assert echoes(usual)
    run(cluster, "node", "revoke", "n2")
    wait_until("the proxy ends the stream", lambda: not echoes(usual))


@pytest.mark.cluster(kind=JoinedMachines, servers=3, agents=2, lease_ms=None)
def test_without_a_majority_a_proxy_finds_a_running_worker_that_it_has_not_used(cluster):
    go_public(cluster)
    deploy(cluster)
    assert get(cluster, "bob").status == get(cluster, machine="n2").status == 200
    epoch = cluster.child("notes/alice")["epoch"]
    wait_until(
        "the remaining server knows the worker",
        lambda: cluster.api("GET", "/v1/children/notes%2Falice?stale")["epoch"] == epoch,
    )
    for number in (2, 3):
        cluster.server(number).stop()
    assert get(cluster).status == 200
    for machine in ("s2", "s3"):
        cluster.boot(machine)
    wait_until("the servers are back", cluster.ready)
