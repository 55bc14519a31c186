"""The command line behind a relay that refuses requests as an overloaded server does."""

import http.server
import json
import pathlib
import subprocess
import threading
import time

import pytest

from tests.lib.harness import wait_until

pytestmark = pytest.mark.cluster(servers=1, agents=1)


class RefusingRelay(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def relay(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))) or None
        status, headers = 429, {"X-Brood-Index": "1", "Retry-After": "2"}
        text = json.dumps({"code": "overloaded", "detail": "not executed"})
        if not self.server.refuses(f"{self.command} {self.path}"):
            passed = {"Content-Type": self.headers["Content-Type"]}
            response = self.server.cluster.request(self.command, self.path, body, headers=passed)
            status, text = response.status, response.text
            headers = {"X-Brood-Index": response.headers["X-Brood-Index"]}
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(text.encode())}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text.encode())

    do_GET = do_PUT = do_POST = relay

    def log_message(self, *_):
        pass


def run_behind_relay(cluster, refuses, *arguments):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), RefusingRelay) as relay:
        relay.cluster, relay.refuses = cluster, refuses
        threading.Thread(target=relay.serve_forever, args=[0.05], daemon=True).start()
        command = [cluster.brood, "--server", f"http://127.0.0.1:{relay.server_port}", *arguments]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        relay.shutdown()
    return done


def run_refused_once(cluster, request, *arguments):
    times = []

    def refuses(line):
        if request not in line:
            return False
        times.append(time.monotonic())
        return len(times) == 1

    done = run_behind_relay(cluster, refuses, *arguments)
    assert done.returncode == 0, done.stderr
    assert times[1] - times[0] > 1.9, "Retry-After was ignored"
    return done.stdout


def test_commands_repeat_refused_requests_and_report_truthfully_when_they_give_up(cluster):
    cluster.put({"name": "web", "command": ["/bin/sh", "-c", "echo started; exec sleep 1000"]})
    wait_until("it has written", lambda: cluster.get("/v1/children/web/logs").text)
    assert run_refused_once(cluster, "/logs", "logs", "web") == "started\n"
    file = pathlib.Path(cluster.directory, "file")
    file.write_text("content")
    run_refused_once(cluster, "PUT /v1/blobs", "blob", "push", str(file))

    stop = ("stop", "web", "--timeout", "1s")
    done = run_behind_relay(cluster, lambda line: "/outcome" in line, *stop)
    assert done.returncode == 7 and "accepted" in done.stderr
    call = ("call", "web", "1", "--timeout", "1s")
    done = run_behind_relay(cluster, lambda line: "POST" in line, *call)
    assert done.returncode == 8 and "overloaded" in done.stderr
