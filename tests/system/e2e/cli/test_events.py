"""Event streams that are cut: a client resumes without loss, or learns that events are missing."""

import http.client
import http.server
import json
import socket
import subprocess
import threading
import urllib.parse

import pytest


class CuttingProxy(http.server.BaseHTTPRequestHandler):
    """Forwards event streams, but ends each stream five lines later than the previous one. It
    serves nothing else, so the client does not learn the server's own address."""

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        if url.path != "/v1/events":
            self.send_error(404)
            return
        path = self.path.replace("follow=true", "follow=false")
        response = self.server.cluster.get(path, headers={"Accept": self.headers["Accept"]})
        self.send_response(200)
        for name, value in response.headers.items():
            if name.lower().startswith(("x-", "content-type")):
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(self.damage(response.text).encode())

    def damage(self, text):
        self.server.limit += 5
        return "".join(text.splitlines(keepends=True)[: self.server.limit])

    def log_message(self, *_):
        pass


@pytest.mark.cluster(servers=1, agents=1)
def test_followed_events_are_complete_if_the_stream_is_cut_within_a_command(cluster):
    cluster.apply([{"name": "web", "count": 6, "command": ["/bin/sleep", "1000"]}])
    cluster.wait_all_running(6)
    command = ("events", "--topic", "child", "-o", "json")
    wanted = cluster.run(*command).stdout.splitlines(keepends=True)
    indexes = [json.loads(line)["index"] for line in wanted]
    assert indexes[0] == indexes[5], f"the first cut is not within a command: {indexes}"

    with http.server.HTTPServer(("127.0.0.1", 0), CuttingProxy) as proxy:
        proxy.cluster, proxy.limit = cluster, 0
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{proxy.server_port}"
        through_proxy = [cluster.brood, "--server", url, *command]
        cut = subprocess.run(through_proxy, capture_output=True, text=True, check=False)
        assert cut.returncode != 0 and "incomplete" in cut.stderr, f"without --follow: {cut}"

        proxy.limit = 0
        follow = [*through_proxy, "--follow"]
        with subprocess.Popen(follow, stdout=subprocess.PIPE, text=True) as follower:
            try:
                for line in wanted:
                    assert follower.stdout.readline() == line, "the next event"
            finally:
                follower.kill()
        proxy.shutdown()


@pytest.mark.cluster(servers=1, agents=0)
def test_a_list_of_events_fails_if_an_event_cannot_be_decoded(cluster):
    class DamagingProxy(CuttingProxy):
        def damage(self, text):
            return "data: []\n\n" + text

    cluster.apply([{"name": "web", "command": ["/bin/true"]}])
    with http.server.HTTPServer(("127.0.0.1", 0), DamagingProxy) as proxy:
        proxy.cluster = cluster
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        command = [cluster.brood, "--server", f"http://127.0.0.1:{proxy.server_port}", "events"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        proxy.shutdown()
    assert done.returncode == 1 and "cannot be decoded" in done.stderr, done
    assert "web" in done.stdout, "the other events are printed"


@pytest.mark.cluster(servers=1, agents=0)
def test_a_list_of_events_fails_if_its_reader_falls_behind_the_stored_events(cluster):
    def fill_the_ring(prefix):
        for number in range(9):
            cluster.apply([{"name": f"{prefix}{number}", "count": 1000, "command": ["/bin/true"]}])

    fill_the_ring("a")
    host, port = cluster.address(1).split(":")
    with socket.socket() as slow:
        # Small segments also keep the server's send buffer small.
        slow.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
        slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow.connect((host, int(port)))
        slow.sendall(b"GET /v1/events?follow=false HTTP/1.1\r\nHost: localhost\r\n\r\n")
        response = http.client.HTTPResponse(slow)
        response.begin()
        assert response.status == 200
        fill_the_ring("b")
        try:
            count = response.read().count(b"\n")
        except http.client.IncompleteRead:
            return
    raise AssertionError(f"the list ended normally after {count} events")
