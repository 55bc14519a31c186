"""brood proxy: throughput beside nginx, the first request to a worker, a crowd, idle WebSockets."""

import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import time

from tests.bench.bench import group, median, memory_kib, report
from tests.lib.harness import free_port, wait_until
from tests.lib.programs import Program

WAKES, WEBSOCKETS, CROWD = 15, 900, 60
UPGRADE = "Connection: Upgrade\r\nUpgrade: websocket\r\n"
# Like brood proxy, it logs each request and sets the forwarding headers.
NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log access.log;
    keepalive_requests 100000000;
    upstream fixed { server 127.0.0.1:%d; keepalive 64; keepalive_requests 100000000; }
    server {
        listen 127.0.0.1:%d;
        location / {
            proxy_pass http://fixed;
            proxy_http_version 1.1;
            proxy_set_header Connection "";
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_set_header X-Forwarded-Host $host;
            proxy_set_header X-Forwarded-Proto $scheme;
        }
    }
}"""
ACCEPT_WEBSOCKETS = f"""
import socket, sys
server, peers = socket.create_server(("", int(sys.argv[1]))), []
while True:
    peers.append(server.accept()[0])
    if peers[-1].recv(9999):
        peers[-1].sendall(b"HTTP/1.1 101 OK\\r\\n" + {UPGRADE.encode()} + b"\\r\\n")
"""
SLOW_START = """
import os, sys, time
while time.process_time() < 1:
    pass
os.execv(sys.argv[1], sys.argv[1:])
"""


def get(port, name, headers="", status=200):
    """Returns the connection once the response has begun, or None if it is refused."""
    try:
        connection = socket.create_connection(("127.0.0.1", port), 120)
    except ConnectionRefusedError:
        return None
    connection.sendall(f"GET / HTTP/1.1\r\nHost: {name}.localhost\r\n{headers}\r\n".encode())
    response = connection.recv(9999)
    if int(response.split()[1]) != status:
        raise ValueError(f"expected status {status}, got {response}")
    return connection


@contextlib.contextmanager
def running(*command):
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def measure_throughput(bench, cluster, port):
    get(port, "fixed").close()
    bench.wrk("proxy_c64", f"http://127.0.0.1:{port}/", 64, host="fixed.localhost")
    nginx = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
    if not nginx:
        bench.skip("nginx is not installed")
        return
    directory, port = bench.directory(), free_port()
    target = cluster.api("GET", "/v1/names/fixed")["local_ports"]["http"]
    pathlib.Path(directory, "nginx.conf").write_text(NGINX % (target, port), encoding="ascii")
    with running(nginx, "-p", directory, "-c", "nginx.conf", "-e", "stderr"):
        wait_until("nginx serves", lambda: get(port, "fixed")).close()
        bench.wrk("nginx_c64", f"http://127.0.0.1:{port}/", 64, host="fixed.localhost")


def measure_first_request(cluster, port, command):
    by_hand, woken = [], []
    get(port, "a--files").close()
    for _ in range(WAKES):
        wait_until("it sleeps", lambda: cluster.api("GET", "/v1/services/files")["sleeping"] == 1)
        own_port, began = free_port(), time.monotonic()
        with running(*command, str(own_port)):
            wait_until("it serves", lambda: get(own_port, "files"), every=0.001).close()
            by_hand.append(time.monotonic() - began)
        began = time.monotonic()
        get(port, "a--files").close()
        woken.append(time.monotonic() - began)
    report("first_request_by_hand", 1000 * median(by_hand), "ms")
    report("first_request_overhead", 1000 * (median(woken) - median(by_hand)), "ms")


def measure_websockets(pid, port):
    with contextlib.ExitStack() as connections:
        connections.enter_context(get(port, "sockets", UPGRADE, 101))
        before = memory_kib(pid)[0]
        for _ in range(WEBSOCKETS):
            connections.enter_context(get(port, "sockets", UPGRADE, 101))
        report("idle_websocket", (memory_kib(pid)[0] - before) / WEBSOCKETS, "KiB")


def measure_crowd(port):
    """Each start needs a second of CPU time."""

    def serve(key):
        get(port, f"{key}--slow").close()
        return time.monotonic() - began

    began = time.monotonic()
    report("single_slow_start", serve("alone"), "s")
    with concurrent.futures.ThreadPoolExecutor(CROWD) as pool:
        began = time.monotonic()
        times = list(pool.map(serve, range(CROWD)))
    report("first_of_crowd", min(times), "s")
    report("last_of_crowd", max(times), "s")
    report("cpu_of_crowd_per_core", CROWD / len(os.sched_getaffinity(0)), "s")


@group
def proxy_figures(bench):
    """brood proxy beside nginx; a sleeping worker's first request; a crowd; idle WebSockets."""
    fixed = os.path.abspath(f"{bench.options.tools}/tests/bench/fixed")
    files = [sys.executable, "-m", "http.server", "-b", "127.0.0.1", "-d", bench.directory()]
    assigned = "${BROOD_PORT_HTTP}"
    specs = [
        {"name": "fixed", "command": [fixed, assigned, "100"]},
        {"name": "sockets", "command": [sys.executable, "-c", ACCEPT_WEBSOCKETS, assigned]},
        {
            "name": "files",
            "command": [*files, assigned],
            "count": "on_demand",
            "on_demand": {"idle_ms": 300},
        },
        {
            "name": "slow",
            "command": [sys.executable, "-Sc", SLOW_START, fixed, assigned, "100"],
            "count": "on_demand",
        },
    ]
    cluster = bench.cluster(agents=1, lease_ms=10000)
    port = free_port()
    proxy = Program(cluster, "measured-proxy", [cluster.brood, "--server", cluster.url(), "proxy"])
    proxy.flags, proxy.environment = ["--listen", f"127.0.0.1:{port}"], cluster.environment
    try:
        cluster.apply([dict(spec, ports={"http": 0}, expose="http") for spec in specs])
        proxy.start()
        wait_until("the proxy serves", lambda: "serving HTTP" in proxy.log_text())
        measure_websockets(proxy.process.pid, port)
        measure_first_request(cluster, port, files)
        measure_throughput(bench, cluster, port)
        measure_crowd(port)
    finally:
        proxy.stop()
        cluster.stop()
