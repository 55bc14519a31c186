"""With durable responses, nothing leaves a program before its files are saved. The interval is so
long that only responses cause saves."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import socket
import ssl
import sys
import time

import pytest

from tests.lib.harness import assert_stays, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import send_request
from tests.system.e2e.cli.test_proxy_http import (
    CHUNKED,
    OK,
    UPGRADE,
    Site,
    deploy,
    head,
    metric,
    post,
    request,
    start_proxy,
    visit,
)

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)

TOO_LONG = 9 << 40  # with their holes, files may be only 8 TiB long
IDLE_TIMEOUT_S = 60  # as in lib/httpd/driver.c
DURABLE = {
    "files": "saved",
    "saves": {"durable_responses": True, "interval_ms": 86400000},
}
NOT_CONFIRMED = b"its changes are not confirmed as saved"
# A POST adds a page, and every response has the number of pages.
WIKI = """
import http.server, os
os.chdir(os.environ["BROOD_DATA_DIR"])
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d" % len([name for name in os.listdir() if name.startswith("page")]))
    def do_POST(self):
        open("page-" + self.path[1:], "w").close()
        self.do_GET()
class Server(http.server.socketserver.ThreadingTCPServer):
    allow_reuse_address = True
Server((os.environ["BROOD_ADDRESS"], int(os.environ["BROOD_PORT_HTTP"])), Handler).serve_forever()
"""
# A message gives the size of the file. The reply has a state, so that it leaves a receipt.
RESIZER = """
import json, os
path = os.environ["BROOD_DATA_DIR"] + "/file"
for text in filter(str.strip, open(3)):
    line = json.loads(text)
    out = {"type": "restart", "id": line.get("id")}
    if line["type"] == "message":
        with open(path, "wb") as file:
            file.write(b"x" * min(line["body"]["size"], 100))
            file.truncate(line["body"]["size"])
        out = {"type": "reply", "id": line["id"], "body": "done"}
        if "state" in line["body"]:
            out["state"] = line["body"]["state"]
    if "id" in line:
        os.write(3, json.dumps(out).encode() + b"\\n")
"""


class Directory:
    """The files of a child, to which the test writes in the program's place."""

    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name
        environment = pathlib.Path(f"/proc/{cluster.child(name)['pid']}/environ").read_text()
        variables = dict(entry.split("=", 1) for entry in environment.split("\0") if entry)
        self.file = pathlib.Path(variables["BROOD_DATA_DIR"], "file")

    def grow(self, size=1):
        with self.file.open("ab") as file:
            file.write(b"x" * size)

    def newest(self):
        return self.cluster.child(self.name)["files"]["versions"][0]

    def is_saved(self):
        return self.newest()["size_bytes"] == self.file.stat().st_size


def open_site(cluster):
    """Makes the first save, which does not wait for the interval."""
    site = Site(cluster, fields=DURABLE)
    directory = Directory(cluster, cluster.children()[0]["name"])
    with site.exchange(post()) as (client, program):
        directory.grow()
        program.send(OK)
        assert client.read_response() == (200, b"ok")
        assert directory.is_saved()
    return site, directory


def test_each_part_of_a_response_follows_a_save(cluster):
    site, directory = open_site(cluster)

    def relay(program, data, read, expected):
        directory.grow()
        program.send(data)
        assert read() == expected
        assert directory.is_saved()

    with site.exchange(post(CHUNKED, "Expect: 100-continue")) as (client, program):
        relay(program, head("HTTP/1.1 100 Continue"), client.read_status, 100)
        client.send(b"0\r\n\r\n")
        relay(program, head("HTTP/1.1 500 Error", CHUNKED), client.read_status, 500)
        relay(program, b"2\r\nhi\r\n", client.read_chunk, b"hi")
        relay(program, b"0\r\n\r\n", client.read_chunk, b"")

    with site.exchange(request(line="GET / HTTP/1.0")) as (client, program):
        relay(program, head("HTTP/1.0 200 OK"), client.read_status, 200)
        directory.grow()
        program.socket.shutdown(socket.SHUT_WR)
        assert client.read() == b""
        assert directory.is_saved(), "the end of the body"

    with site.exchange(request(*UPGRADE)) as (client, program):
        relay(program, head("HTTP/1.1 101 OK", *UPGRADE), client.read_status, 101)
        relay(program, b"frame", lambda: client.read(5), b"frame")
        client.socket.shutdown(socket.SHUT_WR)
        assert program.read() == b""
        directory.grow()
        program.send(b"last")
        program.socket.shutdown(socket.SHUT_WR)
        assert client.read() == b"last"
        assert directory.is_saved(), "the end of the WebSocket"

    with site.exchange(post()) as (_, _), site.exchange(request()) as (client, program):
        relay(program, OK, client.read_response, (200, b"ok"))  # it may show the other's write


def test_saves_are_shared_and_unchanged_files_need_none(cluster):
    site, directory = open_site(cluster)
    first = directory.newest()["number"]
    body = os.urandom(3000000)
    with site.exchange(request()) as (client, program):
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            pool.submit(
                program.send, head("HTTP/1.1 200 OK", f"Content-Length: {len(body)}") + body
            )
            assert client.read_response() == (200, body)
    assert directory.newest()["number"] == first

    with contextlib.ExitStack() as stack:
        exchanges = [stack.enter_context(site.exchange(post())) for _ in range(10)]
        cluster.server(1).freeze()  # so that the first save lasts until all have written
        for _, program in exchanges:
            directory.grow()
            program.send(OK)
        cluster.server(1).thaw()
        assert [client.read_response() for client, _ in exchanges] == [(200, b"ok")] * 10
    assert directory.is_saved()
    assert directory.newest()["number"] <= first + 3


def test_a_visitor_sees_nothing_that_could_not_be_saved(cluster):
    site, directory = open_site(cluster)
    with site.exchange(request(*UPGRADE)) as (listener, stream):
        stream.send(head("HTTP/1.1 101 OK", *UPGRADE))
        assert listener.read_status() == 101
        os.truncate(directory.file, TOO_LONG)
        for data in (post(), request()):
            with site.exchange(data) as (client, program):
                program.send(head("HTTP/1.1 200 OK", "Set-Cookie: a", "Content-Length: 0"))
                status, text = client.read_response()
                assert (status, client.headers["Set-Cookie"]) == (502, None)
                assert NOT_CONFIRMED in text and b"holes" not in text
        stream.send(b"frame")
        with pytest.raises(ConnectionResetError):
            listener.read(1)
    assert metric('failures_total{cause="save_failed"}') == 3

    os.truncate(directory.file, 5)
    with site.exchange(request()) as (client, program):
        program.send(OK)
        assert client.read_response() == (200, b"ok")
        assert directory.is_saved()

    with site.exchange(post()) as (client, program):
        agent = cluster.kill("agent-n1", signal.SIGSTOP)
        directory.grow()
        program.send(OK)
        os.kill(agent, signal.SIGKILL)
        assert client.read_response() == (200, b"ok"), "the next agent saves the files"
        assert directory.is_saved()

    with site.exchange(post()) as (client, program):
        cluster.kill_node("n1")
        program.send(OK)
        status, text = client.read_response()
        assert status == 502 and NOT_CONFIRMED in text


def test_a_planned_stop_lets_a_held_response_finish(cluster):
    site, directory = open_site(cluster)
    with site.exchange(post()) as (client, program):
        cluster.api("POST", f"/v1/children/{directory.name}/restart", status=(200, 202))
        cluster.wait_state(directory.name, "stopping")
        directory.grow()
        program.send(OK)
        assert client.read_response() == (200, b"ok")
        assert directory.is_saved()


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_acknowledged_writes_survive_a_killed_node(cluster):
    deploy(cluster, "web", 1, sys.executable, "-Sc", WIKI, **DURABLE)
    (child,) = cluster.wait_all_running(1)
    start_proxy(cluster)

    def send(line):
        with contextlib.closing(visit(request(line=f"{line} HTTP/1.0"))) as client:
            return client.read_response()

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        responses = pool.map(send, [f"POST /{number}" for number in range(20)])
        assert [status for status, _ in responses] == [200] * 20
    cluster.kill_node(child["node"])
    wait_until(
        "it runs on the other node",
        lambda: cluster.child(child["name"])["node"] not in (None, child["node"]),
    )
    assert send("GET /") == (200, b"20")


def failed_saves(cluster):
    context = cluster.client_context(*cluster.certificate_files(1, "server"))
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # the agent has its own key
    agent = http.client.HTTPSConnection(cluster.node("n1")["http"], context=context)
    with contextlib.closing(agent):
        text = send_request(agent, "GET", "/metrics").text
    return int(re.search(r"^brood_node_save_failures_total (\d+)", text, re.M)[1])


@pytest.mark.timeout(150)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_no_save_fails_because_the_servers_have_closed_idle_connections(cluster):
    deploy(cluster, "web", 1, sys.executable, "-Sc", WIKI, **DURABLE)
    cluster.wait_all_running(1)
    start_proxy(cluster)

    def add_pages(numbers):
        for number in numbers:
            with contextlib.closing(visit(request(line=f"POST /{number} HTTP/1.0"))) as client:
                assert client.read_response()[0] == 200

    add_pages(range(10))
    term, failures = cluster.api("GET", "/v1/cluster")["term"], failed_saves(cluster)
    time.sleep(IDLE_TIMEOUT_S + 3)
    add_pages(range(10, 20))
    has_election = term != cluster.api("GET", "/v1/cluster")["term"]
    assert failed_saves(cluster) == failures or has_election


def test_a_reply_and_its_state_wait_for_the_files(cluster):
    command = [sys.executable, "-Sc", RESIZER]
    cluster.put({"name": "resizer", "command": command, "channel": True, **DURABLE})
    directory = Directory(cluster, "resizer")

    def call(body, **headers):
        path = "/v1/names/resizer/call?timeout_ms=30000"
        return cluster.request("POST", path, json.dumps(body), headers=headers, timeout=60)

    for size in range(1, 4):
        assert call({"size": size} if size % 2 else {"size": size, "state": size}).status == 200
        assert directory.newest()["size_bytes"] == size

    too_large, once = {"size": TOO_LONG, "state": 9}, {"Idempotency-Key": "once"}
    assert call(too_large, **once).json["code"] == "unknown_outcome"
    path = "/v1/names/resizer/call?timeout_ms=500"
    repeated = cluster.request("POST", path, json.dumps(too_large), headers=once)
    assert repeated.status != 200, "a receipt would acknowledge the write"
    os.truncate(directory.file, 7)
    wait_until("the reply is replayed", lambda: call(too_large, **once).status == 200)
    assert directory.is_saved()

    again = {"Idempotency-Key": "again"}
    assert call(too_large, **again).json["code"] == "unknown_outcome"
    cluster.api("POST", "/v1/children/resizer/stop", status=(200, 202))
    cluster.wait_state("resizer", "stopped")
    cluster.api("POST", "/v1/children/resizer/start", status=(200, 202))
    cluster.wait_state("resizer", "running")
    assert call(too_large, **again).json["code"] == "unknown_outcome", "it has left no receipt"


# A message names the way in which the worker stores the state "new", after it has written a file
# of the given size. Without a way, it touches no file.
INDEXER = """
import json, os
order = {"size": 7}
def say(**line):
    os.write(3, json.dumps(line).encode() + b"\\n")
def write():
    with open(os.environ["BROOD_DATA_DIR"] + "/file", "wb") as file:
        file.write(b"x" * min(order["size"], 100))
        file.truncate(order["size"])
for line in map(json.loads, filter(str.strip, open(3))):
    if line["type"] == "alarm":
        write()
        say(type="reply", id=line["id"], state="new")
    elif line["type"] == "begin_handoff":
        write()
        say(type="resume", id=line["id"], state="new")
    elif line["type"] == "message":
        order = line["body"]
        if order["way"] in ("reply", "save", "send"):
            write()
        if order["way"] == "save":
            say(type="save", state="new")
        if order["way"] == "send":
            say(type="send", to="notes", key="friend", body={"way": None}, state="new")
        changes = {None: {"state": "old"}, "reply": {"state": "new"}, "alarm": {"alarm_at": 1}}
        if "id" in line:
            say(type="reply", id=line["id"], **changes.get(order["way"], {}))
"""
ALICE = "/v1/services/notes/keys/alice"


def deploy_indexer(cluster, **fields):
    """The calls leave the agent sure that the directory is empty."""
    command = [sys.executable, "-Sc", INDEXER]
    spec = {"count": "on_demand", "command": command, "channel": True, "may_call": ["notes"]}
    cluster.api("PUT", "/v1/services/notes", spec | {"handoff_timeout_ms": 30000} | fields)
    for _ in range(3):
        cluster.api("POST", ALICE + "/call", {"way": None})


@pytest.mark.parametrize("way", ["reply", "save", "send", "alarm", "handoff", "adopted"])
def test_by_default_no_state_is_committed_before_the_files(cluster, way):
    deploy_indexer(cluster, saves={"interval_ms": 86400000})
    directory = Directory(cluster, "notes/alice")
    if way == "adopted":
        pid = cluster.child("notes/alice")["pid"]
        cluster.kill("agent-n1")
        wait_until(
            "it replies", lambda: cluster.api("POST", ALICE + "/call", {"way": None}) is None
        )
        assert cluster.child("notes/alice")["pid"] == pid
    order = {"way": "save" if way == "adopted" else way, "size": TOO_LONG}
    if way in ("alarm", "handoff"):
        cluster.api("POST", ALICE + "/call", order)
    else:
        cluster.request("POST", ALICE + "/call?timeout_ms=1000", json.dumps(order))
    if way == "handoff":
        cluster.api("POST", "/v1/children/notes%2Falice/restart", status=(200, 202))

    def nothing_is_committed():
        friend = cluster.get("/v1/services/notes/keys/friend")
        return cluster.api("GET", ALICE + "/state") == "old" and friend.status == 404

    wait_until("the save fails", lambda: failed_saves(cluster) > 0)
    assert_stays("the state waits", nothing_is_committed, 1)
    os.truncate(directory.file, 7)
    if way == "handoff":  # that state was dropped with its process
        cluster.api("PUT", ALICE)
        cluster.api("POST", "/v1/children/notes%2Falice/restart", status=(200, 202))
    wait_until("the state follows", lambda: cluster.api("GET", ALICE + "/state") == "new")
    assert directory.is_saved()


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_by_default_a_key_returns_from_a_lost_node_with_the_files_of_its_state(cluster):
    deploy_indexer(cluster)
    node = cluster.child("notes/alice")["node"]
    cluster.api("POST", ALICE + "/call", {"way": "reply", "size": 7})
    cluster.kill_node(node)
    wait_until("it runs again", lambda: cluster.api("PUT", ALICE)["node"] != node)
    assert cluster.api("GET", ALICE + "/state") == "new"
    assert Directory(cluster, "notes/alice").file.stat().st_size == 7


def test_a_plan_warns_of_a_channel_without_durable_responses(cluster):
    def plan(**saves):
        entry = {"name": "notes", "count": "on_demand", "command": ["true"], "channel": True}
        done = cluster.run("apply", "-f", "-", stdin=json.dumps(entry | {"saves": saves}))
        return done.stdout + done.stderr

    assert "newer than its files" not in plan()
    assert "newer than its files" in plan(durable_responses=False)
