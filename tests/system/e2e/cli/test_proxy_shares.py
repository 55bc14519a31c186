"""What the keys of a proxy get when it is nearly full (docs/design/proxy.md#sharing-a-proxy)."""

import contextlib
import select

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import deploy, metric, request, start_proxy, visit

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)

PLACES, NEARLY_FULL, FULL = 80, 60, 70
REFUSED = (429, "too_many_connections")
# The key "hangs" never becomes ready.
PROGRAM = """
import os, signal, socket, threading
def serve(peer):
    path = (peer.recv(999).split() + [b"", b""])[1]
    if path == b"/":
        peer.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\nok")
        return peer.close()
    if path in (b"/events", b"/download"):
        peer.sendall(b"HTTP/1.1 200 OK\\r\\nContent-Type: text/event-stream\\r\\n\\r\\n")
    while path == b"/download":
        peer.sendall(bytes(1 << 16))
    held.append(peer)
if os.getenv("BROOD_KEY") == "hangs":
    signal.pause()
server, held = socket.create_server(("127.0.0.1", int(os.environ["PORT"])), backlog=99), []
while True:
    threading.Thread(target=serve, args=server.accept()[:1]).start()
"""


def start(cluster):
    deploy(cluster, "files", "on_demand", "/usr/bin/python3", "-Sc", PROGRAM)
    deploy(cluster, "web", 2, "/usr/bin/python3", "-Sc", PROGRAM)
    start_proxy(cluster, "--timeout=5m", wrapper=["prlimit", f"--nofile={3 * PLACES}"])
    assert serves("alice--files") and serves("web")


def get(name, path="/"):
    return visit(request(line=f"GET {path} HTTP/1.1", host=f"{name}.localhost"))


def serves(name):
    with contextlib.closing(get(name)) as client:
        return client.read_response() == (200, b"ok")


def open_streams(name, count, path="/events"):
    """Stops at the first refusal."""
    streams = []
    while len(streams) < count and (client := get(name, path)).read_status() == 200:
        streams.append(client)
    return streams


def wait_named(cluster, name):
    def find():
        problems = cluster.api("GET", "/v1/problems?severity=warning")["items"]
        details = [each["detail"] for each in problems if each["code"] == "limit_exceeded"]
        return [each for each in details if f"{name}: has the most connections" in each]

    assert "alice" not in str(wait_until(f"{name} is named", find))
    assert name in cluster.run("status").stdout


def close_all(clients):
    for client in clients:
        client.close()
    wait_until("they have left", lambda: metric("connections") == 1)


def test_the_holder_of_most_connections_is_refused_and_named(cluster):
    start(cluster)
    for host, name, path in (
        ("mallory--files", "files/mallory", "/events"),
        ("hangs--files", "files/hangs", "/"),
        ("web", "web", "/poll"),
    ):
        clients = []
        while len(clients) < NEARLY_FULL:
            clients.append(get(host, path))
            # The proxy has read the request when it answers a later one.
            metric("connections")
        assert get(host).read_failure() == REFUSED
        silent = [visit(b"GET / HT") for _ in range(2 * PLACES)]
        assert serves("alice--files")
        wait_named(cluster, name)
        assert metric("streams") == (NEARLY_FULL if path == "/events" else 0)
        assert metric("held_requests") == (NEARLY_FULL if path == "/" else 0)
        close_all(clients + silent)
    assert serves("mallory--files")


def test_streams_to_many_keys_give_way_to_a_small_key_and_to_another_service(cluster):
    start(cluster)
    early = open_streams("alice--files", 2)
    spread = [open_streams(f"mallory{number}--files", PLACES) for number in range(5)]
    assert metric("streams") == FULL
    late = open_streams("bob--files", 6) + open_streams("web", 20)
    assert len(late) == 26 and metric("streams") == FULL
    assert serves("alice--files")
    assert select.select([each.socket for each in early + late], [], [], 0)[0] == []
    assert all(spread)


def test_slow_readers_are_refused_before_their_buffers_take_all_memory(cluster):
    start(cluster)
    readers = open_streams("mallory--files", NEARLY_FULL // 2, "/download")
    wait_named(cluster, "files/mallory")
    wait_until("she is refused", lambda: get("mallory--files").read_status() == REFUSED[0])
    (download,) = open_streams("alice--files", 1, "/download")
    assert all(download.read_chunk() for _ in range(100))
    close_all([*readers, download])
    assert serves("mallory--files")
