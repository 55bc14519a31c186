"""A deployment ends with a URL that works, or with what the program did instead of listening."""

import json
import re
import sys
import urllib.parse

import pytest

from tests.lib.cluster import ISOLATED_IF_POSSIBLE
from tests.lib.harness import call, free_port, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import proxy_port, request, start_proxy, visit

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)

# Listens at the address and port in its arguments, and responds with its key and its URL.
PROGRAM = """
import os, socket, sys
server = socket.create_server((sys.argv[1], int(sys.argv[2])))
text = os.environ.get("BROOD_KEY", "-") + " " + os.environ.get("BROOD_URL", "-")
while True:
    with server.accept()[0] as peer:
        if peer.recv(9999):
            peer.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + text.encode())
"""


def command(address="127.0.0.1", port="${BROOD_PORT_HTTP}"):
    return [sys.executable, "-Sc", PROGRAM, address, str(port)]


def manifest(*children):
    defaults = {"command": command(), "expose": True, **ISOLATED_IF_POSSIBLE}
    return {"update": {"stable_ms": 0}, "children": [defaults | child for child in children]}


def apply(cluster, *children):
    return cluster.run("apply", "-f", "-", stdin=json.dumps(manifest(*children)), timeout=60)


def last_lines(done, count):
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout.splitlines()[-count:]


def curl(url):
    return call("curl", "-fsS", "--noproxy", "*", url)


@pytest.mark.cluster(servers=1, agents=1, proxy=True)
def test_on_the_trial_cluster_the_last_lines_are_urls_that_work(cluster):
    children = [
        {"name": "web"},
        {"name": "notes", "count": "on_demand", "expose": {"hosts": ["*.notes.example"]}},
    ]
    lines = last_lines(apply(cluster, *children), 2)
    port = lines[0].rpartition(":")[2]
    web, alice = f"http://web.localhost:{port}", f"http://alice--notes.localhost:{port}"
    assert sorted(lines) == [
        f"notes: http://KEY.notes.example:{port}, for example {alice}",
        f"web: {web}",
    ]
    assert curl(web) == f"- {web}"
    assert curl(alice) == f"alice http://alice.notes.example:{port}"

    assert last_lines(apply(cluster, *children), 2) == lines, "when nothing has changed"
    answer = cluster.api("POST", "/v1/apply?wait", manifest(*children))
    assert {"name": "web", "url": web, "example_url": None, "missing": None} in answer["urls"]
    assert web in cluster.run("show", "web").stdout
    assert f"alice.notes.example:{port}" in cluster.run("show", "notes/alice").stdout

    last_lines(apply(cluster, {"name": "web", "env": {"VERSION": "2"}}), 1)
    assert last_lines(cluster.run("rollback", "web"), 1) == [f"web: {web}"]
    done = cluster.run("run", "other", "--expose", "http", "--port", "http", "--", *command())
    assert last_lines(done, 1) == [f"other: http://other.localhost:{port}"]


@pytest.mark.root
def test_a_secured_cluster_says_what_is_missing_until_it_has_a_proxy_and_a_domain(cluster):
    def enable(*arguments):
        last_lines(cluster.run("proxy", "enable", *arguments), 1)
        return last_lines(apply(cluster, notes), 2)

    notes = {"name": "notes", "count": "on_demand", "expose": {"hosts": ["notes.example"]}}
    assert (
        "no proxy is enabled; run 'brood proxy enable'" in last_lines(apply(cluster, notes), 2)[0]
    )

    missing, line = enable("--nodes", "all", "--listen", f"127.0.0.1:{free_port()}")
    assert "the proxy has no domain" in missing
    example = line.split()[-1]
    assert curl(example) == f"alice {example}"

    result, line = enable("https://apps.example")
    assert "succeeded" in result
    assert line.endswith("for example https://alice--notes.apps.example")
    assert enable("--", "--key-header", "X-User")[1] == "notes: https://notes.example"


def test_the_url_of_a_key_leads_to_that_key(cluster):
    hosts = ["notes.example", "www.notes.example", "*.notes.example"]
    notes = {"name": "notes", "count": "on_demand", "on_demand": {"key_pattern": ".*"}}
    wiki = notes | {"name": "wiki"}
    blog = {"name": "blog", "expose": {"hosts": ["blog.notes.example"]}}
    cluster.run("cluster", "set", "--proxy-url", f"http://apps.example:{proxy_port()}")
    site = manifest(notes | {"expose": {"hosts": hosts}}, wiki, blog) | {"application": "site"}
    cluster.api("POST", "/v1/apply?wait", site)
    start_proxy(cluster)
    for service, key, host in (
        ("notes", "alice", "alice.notes.example"),
        ("notes", "www", "www--notes.apps.example"),
        ("notes", "blog", "blog--notes.apps.example"),
        ("wiki", "a--b-", "a--b---wiki.apps.example"),
        ("wiki", "k" * 57, "k" * 57 + "--wiki.apps.example"),
    ):
        url = f"http://{host}:{proxy_port()}"
        response = visit(request(host=urllib.parse.urlsplit(url).netloc)).read_response()
        assert response == (200, f"{key} {url}".encode())
        assert cluster.api("GET", f"/v1/services/{service}/keys/{key}")["url"] == url
    for key in "Bob", "a.b", "k" * 58:
        cluster.run("start", f"wiki/{key}")
        assert cluster.api("GET", f"/v1/services/wiki/keys/{key}")["url"] is None
    environment = cluster.run("exec", "wiki/Bob", "--", "env").stdout
    assert "BROOD_KEY=Bob" in environment and "BROOD_URL" not in environment


@pytest.mark.parametrize("isolation", [False, pytest.param(True, marks=pytest.mark.root)])
def test_the_reason_says_where_the_program_listens_long_before_its_timeout(cluster, isolation):
    port = free_port()
    wrong = (
        f"listens on port {port} instead; make it listen on $PORT, or set 'ports: {{http: {port}}}'"
    )
    reasons = {
        "port": (command(port=port), wrong),
        "address": (command(address="127.0.0.2"), "at another address; use 127.0.0.1"),
        "silent": (["sleep", "infinity"], "not listening on any port; it must listen on $PORT"),
    }
    # For this rule, brood itself listens in the child's network.
    isolated = {"isolation": isolation and {"allow": ["127.0.0.1:5432"]}}
    patient = {"ready": {"type": "tcp", "timeout_ms": 3600_000}, **isolated}
    children = [{"name": name, "command": row[0], **patient} for name, row in reasons.items()]
    cluster.api("POST", "/v1/apply", manifest(*children) | {"update": {"max_parallel": 0}})
    for name, (_, reason) in reasons.items():
        wait_until(f"{name} is explained", lambda: reason in cluster.child(name)["reason"])
    assert wrong in cluster.run("ps").stdout

    fixed = children[0] | {"ports": {"http": port}}
    assert last_lines(apply(cluster, fixed), 1)[0].startswith("port: http://")


def test_a_first_release_with_the_wrong_port_fails_after_one_timeout(cluster):
    port = free_port()
    web = {"name": "web", "command": command(port=port), "ready": {"timeout_ms": 2000}}
    done = apply(cluster, web)
    assert done.returncode == 6 and f"listens on port {port} instead" in done.stderr, done.stderr
    assert not re.search("http://", done.stdout)
    assert cluster.child("web")["restarts"] < 3
    assert f"listens on port {port} instead" in cluster.run("status").stdout
    assert "stopping: stopping" not in done.stdout + done.stderr

    quick = {"name": "patient", "ready": {"timeout_ms": 200}, "update": {"max_failures": 2}}
    assert apply(cluster, web | quick).returncode == 6
    assert cluster.child("patient")["restarts"] >= 1, "an explicit max_failures counts timeouts"

    apply(cluster, web | {"name": "notes", "count": "on_demand", "command": command(port=port + 1)})
    proxy = start_proxy(cluster)
    assert visit(request(host="alice--notes.localhost")).read_failure() == (503, "wrong_port")
    assert f"listens on port {port + 1} instead" in proxy.log_text()
