"""Traefik, Caddy and HAProxy, configured as in docs/guides/discovery.md, lose no request.
`--set no_delay=true` shows what stop_delay_ms prevents."""

import collections
import concurrent.futures
import contextlib
import pathlib
import re
import shutil
import signal
import sys
import time

import pytest

from tests.lib.harness import ROOT, assert_stays, call, table, wait_until
from tests.lib.programs import UNREACHABLE, Program, connect, fetch, send_request
from tests.system.partitions import proxy_rig

PORTS = {"Traefik": 8001, "Caddy": 8002}
RATE = 40  # requests a second, for each proxy

# HTTP/1.0, so that no kept connection hides a member that the proxy can no longer reach.
REPLICA = """
import http.server, os, sys
class Handler(http.server.BaseHTTPRequestHandler):
    wbufsize = 4096  # the response is sent in one piece
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = f"{os.environ['BROOD_NAME']} {os.environ['RELEASE']}".encode()
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_GET
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
"""


def documented(name, *replacements):
    """The block of the page that is marked with this file name, with each (old, new) applied."""
    page = (ROOT / "docs/guides/discovery.md").read_text()
    text = re.search(rf"```\w+ {re.escape(name)}\n(.*?)```", page, re.S)[1]
    for old, new in replacements:
        assert old in text, f"{name} does not contain {old}"
        text = text.replace(old, new)
    return text


def request(proxy, method="GET"):
    """Who has answered, or what went wrong."""
    with contextlib.closing(connect(f"127.0.0.1:{PORTS[proxy]}")) as connection:
        try:
            body = "data" if method == "POST" else None
            response = send_request(connection, method, "/", body, {"Host": "web.example.com"})
        except UNREACHABLE as error:
            return f"{method}: {type(error).__name__}"
    return response.text if response.status == 200 else f"{method}: {response.status}"


def start_proxies(cluster, place):
    (place / "dynamic").mkdir()
    (place / "dynamic/tls.toml").write_text(documented("tls.toml", ("/etc/traefik", str(place))))
    flags = "-x509 -newkey rsa:2048 -nodes -subj /CN=test -keyout default.key -out default.crt"
    call("openssl", "req", *flags.split(), cwd=place)
    (place / "traefik.in").write_text(documented("traefik.in"))
    (place / "traefik.yaml").write_text(
        documented("traefik.yaml", (":80", f":{PORTS['Traefik']}"), ("/etc/traefik", str(place)))
    )
    (place / "Caddyfile").write_text(
        documented("Caddyfile", ("example.com", f"example.com:{PORTS['Caddy']}"))
    )
    brood = [cluster.brood, "--server", cluster.url()]
    for name, arguments in (
        ("dns", [*brood, "dns"]),
        ("template", [*brood, "template", f"{place}/traefik.in", f"{place}/dynamic/brood.toml"]),
        ("traefik", ["traefik", f"--configFile={place}/traefik.yaml"]),
        ("caddy", ["caddy", "run", "--config", f"{place}/Caddyfile"]),
    ):
        program = cluster.programs[name] = Program(cluster, name, arguments)
        program.environment = {"XDG_CONFIG_HOME": str(place), "XDG_DATA_HOME": str(place)}
        program.start()


@pytest.mark.release
@pytest.mark.root
@pytest.mark.needs("traefik", "caddy")
@pytest.mark.timeout(240)
@pytest.mark.parameters(no_delay=False)
@pytest.mark.cluster(servers=1, agents=2, lease_ms=30000)
def test_a_rollout_loses_no_request_behind_traefik_and_caddy(options, cluster):
    place = pathlib.Path(cluster.directory)
    (place / "replica.py").write_text(REPLICA)

    def release(number):
        manifest = documented(
            "web.yaml",
            ("/srv/web", f"{sys.executable}, {place}/replica.py"),
            ("    count:", f"    env: {{RELEASE: '{number}'}}\n    count:"),
            *([("stop_delay: 3s", "stop_delay: 0s")] if options.no_delay else []),
        )
        done = cluster.run("apply", "-f", "-", "--wait", stdin=manifest, timeout=120 * cluster.slow)
        assert done.returncode == 0, f"release {number}: {done.stdout}{done.stderr}"
        for proxy in PORTS:
            wait_until(
                f"{proxy} reaches all replicas of release {number}",
                lambda: {request(proxy) for _ in range(12)}
                == {f"web-{replica} {number}" for replica in range(3)},
                30 * cluster.slow,
                0.2,
            )

    start_proxies(cluster, place)
    release(1)
    sent = collections.defaultdict(list)
    with concurrent.futures.ThreadPoolExecutor(200) as pool:
        rollout = pool.submit(release, 2)
        while not rollout.done():
            for proxy in PORTS:
                method = "POST" if len(sent[proxy]) % 2 else "GET"
                sent[proxy].append(pool.submit(request, proxy, method))
            time.sleep(1 / RATE)
        rollout.result()
    rows, lost = [["", "version", "requests", "failed", "with"]], 0
    for proxy, program in zip(PORTS, ("traefik", "caddy")):
        results = [future.result() for future in sent[proxy]]
        failures = collections.Counter(text for text in results if not text.startswith("web-"))
        failed = sum(failures.values())
        version = re.search(r"\d+\.\d+\.\d+", call(program, "version"))[0]
        rows.append([proxy, version, str(len(sent[proxy])), str(failed), ", ".join(failures)])
        lost += failed
    table(rows)
    assert lost == 0, f"{lost} requests failed"

    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        cluster.programs["dns"].stop()
        held = []
        for _ in range(20):  # for longer than Caddy keeps the records
            held.append(pool.submit(request, "Caddy"))
            time.sleep(0.1)
        cluster.programs["dns"].start()
    assert {future.result()[:4] for future in held} == {"web-"}

    assert cluster.run("stop", "web").returncode == 0
    wait_until("Traefik answers 503 without a member", lambda: request("Traefik") == "GET: 503")


@pytest.mark.release
@pytest.mark.root
@pytest.mark.needs("haproxy")
@pytest.mark.timeout(240)
@pytest.mark.cluster(servers=1, agents=1, lease_ms=30000)
def test_haproxy_loses_no_request_in_reloads_or_while_the_name_server_is_down(cluster):
    place = pathlib.Path(cluster.directory)
    (place / "replica.cfg").write_text(proxy_rig.REPLICA)
    (place / "haproxy.cfg").write_text(
        f"{proxy_rig.DEFAULTS}frontend site\n bind 127.0.0.1:8003\n default_backend web\n"
        + proxy_rig.documented("haproxy")
    )
    cluster.apply([proxy_rig.service(place, [shutil.which("haproxy")])])
    cluster.wait_all_running(3)
    dns = Program(cluster, "dns", [cluster.brood, "--server", cluster.url(), "name", "dns"])
    haproxy = Program(cluster, "lb", ["haproxy", "-W", "-n", "200", "-f", f"{place}/haproxy.cfg"])
    cluster.programs.update(dns=dns.start(), lb=haproxy.start())

    def status():
        return fetch("127.0.0.1:8003", "GET", "/").status

    wait_until("HAProxy serves", lambda: status() == 200)
    for _ in range(15):
        haproxy.process.send_signal(signal.SIGUSR2)
        assert_stays("the status in a reload", status, 1, equal_to=200, every=0.002)
    assert haproxy.log_text().count("Reloading HAProxy") > 1
    dns.stop()
    # By default, HAProxy forgets the members after 30 s.
    assert_stays("the status without a name server", status, 45, equal_to=200)
