"""Unmodified programs on separate machines, behind the Caddy recipe of examples/recipes and a
firewall that admits only brood's own ports."""

import base64
import concurrent.futures
import hashlib
import json
import os
import pathlib
import re
import subprocess

import pytest

from tests.lib.harness import ROOT, assert_stays, call, wait_until
from tests.lib.programs import Program
from tests.system.openapi.test_openapi import install
from tests.system.partitions.joined import JoinedMachines
from tests.system.partitions.test_proxy_paths import DOMAIN, PORT, begin, go_public, run
from tests.system.web.webdriver import Browser

RECIPES = ROOT / "examples/recipes"
USERS = ["alice", "bob", "alice--b"]
IDLE_S = 2
# Shows the cookies that it gets, and tries to set one for all hosts.
COOKIE_PROGRAM = """
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Set-Cookie", f"{os.environ['BROOD_KEY']}=1; DOMAIN = apps.test; Path=/")
        self.end_headers()
        self.wfile.write(f"cookies: {self.headers['Cookie'] or ''}".encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""

pytestmark = [
    pytest.mark.release,
    pytest.mark.root,
    pytest.mark.timeout(300),
    pytest.mark.cluster(kind=JoinedMachines, servers=1, agents=3, lease_ms=None),
]


@pytest.fixture
def programs(directory):
    """The directory of the npm packages. Request it before `cluster`, which has no internet."""
    install(ROOT / "tests/system/partitions/programs", f"{directory}/programs")
    return f"{directory}/programs"


def apply(cluster, manifest):
    run(cluster, "apply", "-f", "-", stdin=manifest)


def sleeping(cluster, service):
    return cluster.api("GET", f"/v1/services/{service}")["sleeping"]


@pytest.fixture
def front(cluster):
    """Runs the recipe on n1. Each user's password is the user's name, twice."""
    place = pathlib.Path(cluster.directory)
    go_public(cluster)
    for name in ("proxy.Caddyfile", "proxy-login.cfg"):
        text = (RECIPES / name).read_text().replace("apps.example.com", DOMAIN)
        (place / name).write_text(text.replace("/etc/ssl/apps", cluster.directory))
    digests = {user: base64.b64encode(hashlib.sha1(2 * user.encode()).digest()) for user in USERS}
    (place / "users").write_text("".join(f"{u}:{{SHA}}{d.decode()}\n" for u, d in digests.items()))
    call(
        *"openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem".split(),
        *("-subj", "/CN=apps", "-addext", f"subjectAltName=DNS:*.{DOMAIN}"),
        cwd=place,
    )
    commands = {
        4180: ["oauth2-proxy", "--config", place / "proxy-login.cfg"],
        443: ["caddy", "run", "--adapter", "caddyfile", "--config", place / "proxy.Caddyfile"],
    }
    started = []
    for port, command in commands.items():
        program = Program(cluster, command[0], command)
        program.wrapper = ["nsenter", "--net=/run/netns/n1"]
        program.environment = {
            "HOME": str(place),
            "OAUTH2_PROXY_COOKIE_SECRET": os.urandom(16).hex(),
        }
        started.append(program.start())
        wait_until(
            f"{program.name} listens", lambda: f":{port} " in call(*program.wrapper, "ss", "-ltn")
        )
    yield
    for program in started:
        program.end()


def open_browser(cluster):
    rule = f"--host-resolver-rules=MAP *.{DOMAIN} {cluster.host('n1')}"
    return Browser(flags=["--ignore-certificate-errors", "--no-proxy-server", rule])


def log_in(browser, url, user):
    browser.open(url)
    browser.type("#username", user)
    browser.type("#password", 2 * user)
    browser.click("form[method=POST] button")
    browser.wait("return !location.pathname.startsWith('/.login')")


@pytest.mark.needs("caddy", "oauth2-proxy", "fossil", "chromedriver", "openssl")
def test_each_user_logs_in_and_reaches_only_their_own_instance(cluster, front, pytestconfig):
    def url(key, path="/"):
        return f"https://{key}--notes.{DOMAIN}{path}"

    def take_picture(name):
        if directory := pytestconfig.option.screenshots:
            os.makedirs(directory, exist_ok=True)
            browser.screenshot(f"{directory}/proxy-{name}.png")

    tutorial = (ROOT / "docs/tutorials/web-workers.md").read_text()
    manifest = tutorial.partition("<<'END'\n")[2].partition("END\n")[0]
    # Behind TLS, Fossil wants its own login. It prints the password when it creates a repository.
    manifest = manifest.replace("--localauth", "--https").replace(
        "fossil init", "sleep 4; fossil init"
    )
    apply(
        cluster, manifest + f"on_demand: {{idle: {IDLE_S}s}}\nplacement: {{require: [node == n2]}}"
    )
    with cluster.wires.captured("n2") as packets:
        for user, other in (("alice", "bob"), ("bob", "alice")):
            with open_browser(cluster) as browser:
                log_in(browser, url(user), user)
                assert "starting" in browser.text("body").lower()
                take_picture("waiting")
                browser.wait("return document.title.includes('Fossil')")
                output = run(cluster, "logs", f"notes/{user}")
                browser.open(url(user, "/setup_config"))
                browser.type("input[name=u]", re.search(r"admin-user: (\S+)", output)[1])
                browser.type("input[name=p]", re.search(r'password is "(\w+)"', output)[1])
                browser.click("input[name=in]")
                browser.type("#pn", f"Notes of {user}")
                browser.click("input[name=submit]")
                browser.find(f"#pn[value='Notes of {user}']")
                browser.open("about:blank")
                wait_until("it sleeps", lambda: not cluster.children("service=notes&state=running"))
                browser.open(url(user, "/timeline"))
                browser.wait(f"return document.title === 'Notes of {user}: Timeline'")
                take_picture(user)
                for key in (other, f"{user}--b"):
                    log_in(browser, url(key), user)
                    assert "belongs to another user" in browser.text("body")
    assert len(packets) > 100000
    assert not re.search(rb"HTTP/1\.|Notes of|--notes", packets)
    keys = [each["key"] for each in cluster.api("GET", "/v1/services/notes/keys")["items"]]
    assert keys == ["alice", "bob"]


@pytest.mark.needs("caddy", "oauth2-proxy", "chromedriver", "openssl")
def test_a_worker_neither_sees_the_login_cookie_nor_sets_cookies_for_other_keys(cluster, front):
    command = ["/usr/bin/python3", "-Sc", COOKIE_PROGRAM]
    manifest = {"name": "jar", "count": "on_demand", "command": command, "expose": True}
    apply(cluster, json.dumps(manifest))
    with open_browser(cluster) as browser:
        for user in USERS:
            log_in(browser, f"https://{user}--jar.{DOMAIN}/", user)
            browser.wait("return document.body.textContent.startsWith('cookies')")
            browser.reload()
            assert browser.text("body").strip("; ") == f"cookies: {user}=1"


@pytest.mark.needs("caddy", "oauth2-proxy", "chromedriver", "openssl", "curl")
def test_a_user_cannot_reach_a_longer_key_by_writing_it_in_capitals(cluster, front):
    """Browsers send host names in lower case, but other clients need not."""
    command = ["/usr/bin/python3", "-Sc", COOKIE_PROGRAM]
    manifest = {"name": "jar", "count": "on_demand", "command": command, "expose": True}
    apply(cluster, json.dumps(manifest))
    url = f"https://alice--jar.{DOMAIN}/"
    with open_browser(cluster) as browser:
        log_in(browser, url, "alice")
        browser.wait("return document.body.textContent.startsWith('cookies')")
        cookies = browser.devtools("Network.getCookies")["cookies"]
    header = "; ".join(f"{each['name']}={each['value']}" for each in cookies)

    def status(label):
        return call(
            *("curl", "-sk", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}", url),
            *("--connect-to", f"::{cluster.host('n1')}:", "-H", f"Cookie: {header}"),
            *("-H", f"Host: {label}.{DOMAIN}"),
        )

    assert [status(f"{key}--jar") for key in ("alice", "alice--B")] == ["200", "403"]


@pytest.mark.needs("npm")
def test_two_clients_edit_a_document_that_sleeps_and_wakes_with_its_content(programs, cluster):
    def editor(key, added, *expected):
        url = f"ws://{key}--pad.localhost:{PORT}"
        return subprocess.Popen(
            [
                "nsenter",
                "--net=/run/netns/n1",
                "node",
                f"{programs}/yjs-client.js",
                url,
                added,
                *expected,
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    go_public(cluster, "http://localhost")
    manifest = {
        "name": "pad",
        "count": "on_demand",
        "command": ["node", f"{programs}/node_modules/y-websocket/bin/server.js"],
        "sandbox": {"read_only": [programs]},
        "env": {"HOST": "127.0.0.1", "YPERSISTENCE": "${BROOD_DATA_DIR}"},
        "expose": True,
        "on_demand": {"idle": f"{IDLE_S}s"},
        "placement": {"require": ["node != n1"]},
    }
    apply(cluster, json.dumps(manifest))
    with editor("plan", "A", "B") as alice, editor("plan", "B", "A") as bob:
        text = alice.stdout.readline()
        assert text in ("AB\n", "BA\n"), text
        assert bob.stdout.readline() == text
        assert_stays(
            "sleepers with open WebSockets", lambda: sleeping(cluster, "pad"), 3 * IDLE_S, 0
        )
    assert alice.returncode == bob.returncode == 0, "a WebSocket was closed"
    wait_until("the document sleeps", lambda: sleeping(cluster, "pad") == 1)
    with editor("plan", "", "A", "B") as reader:
        assert reader.stdout.readline() == text
    with editor("other", "C") as stranger:
        assert stranger.stdout.readline() == "C\n"


@pytest.mark.needs("npm")
def test_long_polls_and_streamed_answers_pass_through_planned_stops(programs, cluster):
    """A socket.io session is in the memory of its process, so the client connects again when that
    is replaced. No request of the client may be refused, or be answered by the proxy."""

    def release(version):
        manifest = {
            "name": "notes",
            "count": "on_demand",
            "command": ["node", f"{programs}/polling-server.js"],
            "sandbox": {"read_only": [programs]},
            "env": {"VERSION": str(version)},
            "expose": True,
            "placement": {"require": ["node != n1"]},
        }
        apply(cluster, json.dumps(manifest))

    def events():
        return [json.loads(line) for line in client.log_text().splitlines()]

    def drain():
        run(cluster, "node", "drain", cluster.api("GET", "/v1/names/notes%2Falice")["node"])

    go_public(cluster)
    release(1)
    url = f"http://alice--notes.{DOMAIN}:{PORT}"
    arguments = ["node", f"{programs}/polling-client.js", url, cluster.host("n1")]
    client = Program(cluster, "client", arguments).start()
    try:
        wait_until("the client has a reply", lambda: "reply" in client.log_text())
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for stop in (lambda: run(cluster, "restart", "proxy"), lambda: release(2), drain):
                stopped = pool.submit(stop)
                while not stopped.done():
                    status, body = begin(cluster).read_response()
                    assert status == 200 and body.endswith(b"data: done\n\n")
                stopped.result()
                count = len(events())
                wait_until("it has a reply", lambda: "reply" in str(events()[count:]))
    finally:
        client.end()
    replies = [each for each in events() if each["event"] == "reply"]
    assert replies[-1]["value"] == "2"
    longest_ms = max(b["at"] - a["at"] for a, b in zip(replies, replies[1:]))
    print(f"TABLE the longest time without a reply was {longest_ms} ms")
    # Status 400 is socket.io's own response to the session of a former process.
    assert [each["value"] for each in events() if each["event"] == "disconnect"] == [400, 400]
    assert not [each for each in events() if each["event"] == "error"]
