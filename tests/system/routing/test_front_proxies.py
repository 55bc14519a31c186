"""Unmodified programs behind nginx and Caddy, with the proxy recipes of examples/recipes."""

import json
import os
import pathlib
import re
import subprocess

import pytest

from tests.lib.harness import ROOT, assert_stays, call, isolate, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program
from tests.system.openapi.test_openapi import install
from tests.system.web.webdriver import Browser

RECIPES = ROOT / "examples/recipes"
DOMAIN = "apps.localhost"
IDLE_S = 2

pytestmark = [
    pytest.mark.manual,
    pytest.mark.root,
    pytest.mark.needs("nginx", "caddy", "fossil", "npm", "chromedriver", "openssl", "curl"),
    pytest.mark.timeout(180),
    pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1),
]


@pytest.fixture
def network(directory):
    """Installs the npm packages before it leaves the host's network."""
    install(ROOT / "tests/system/routing/yjs", f"{directory}/yjs")
    if not isolate():
        pytest.skip("needs a network namespace")


def apply(cluster, manifest, *flags):
    done = cluster.run("apply", "-f", "-", *flags, stdin=manifest)
    assert done.returncode == 0, done.stdout + done.stderr


def configuration(cluster, name):
    text = (RECIPES / name).read_text()
    return text.replace("apps.example.com", DOMAIN).replace("/etc/ssl/apps", cluster.directory)


def nginx(cluster):
    path = pathlib.Path(cluster.directory, "nginx.conf")
    site = configuration(cluster, "proxy-nginx.conf")
    path.write_text(f"daemon off; pid {path}.pid; events {{}} http {{ access_log off; {site} }}")
    return ["nginx", "-e", "stderr", "-c", path]


def caddy(cluster):
    path = pathlib.Path(cluster.directory, "Caddyfile")
    path.write_text("{\nskip_install_trust\n}\n" + configuration(cluster, "proxy.Caddyfile"))
    return ["caddy", "run", "--config", path]


@pytest.fixture(params=[nginx, caddy])
def front(request, cluster):
    """Runs brood's proxy as a child, and a front proxy on port 443. Returns the latter's name."""
    # The recipe has its own /tmp, so the build directory must be accessible to all users.
    variables = ["--var", f"brood={cluster.brood}", "--var", f"domain={DOMAIN}"]
    apply(cluster, (RECIPES / "proxy.yaml").read_text(), *variables)
    call(
        *"openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem".split(),
        *("-subj", "/CN=apps"),
        *("-addext", f"subjectAltName=DNS:*.pad.{DOMAIN},DNS:*.notes.{DOMAIN}"),
        cwd=cluster.directory,
    )
    program = Program(cluster, request.param.__name__, request.param(cluster))
    program.environment = {"XDG_DATA_HOME": cluster.directory}
    cluster.programs[program.name] = program.start()
    curl = ["curl", "-ksS", "--noproxy", "*", "-w", "%{http_code}", f"https://a.pad.{DOMAIN}/"]
    wait_until("both proxies respond", lambda: call(*curl).endswith("404"), every=0.2)
    return program.name


def sleeping(cluster, service):
    return cluster.api("GET", f"/v1/services/{service}")["sleeping"]


def editor(cluster, key, added, *expected):
    return subprocess.Popen(
        [
            "node",
            f"{cluster.directory}/yjs/client.js",
            f"wss://{key}.pad.{DOMAIN}",
            added,
            *expected,
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=dict(os.environ, NODE_EXTRA_CA_CERTS=f"{cluster.directory}/cert.pem"),
    )


def test_two_clients_edit_a_document_that_sleeps_and_wakes_with_its_content(cluster, front):
    manifest = {
        "name": "pad",
        "count": "on_demand",
        "command": ["node", f"{cluster.directory}/yjs/node_modules/y-websocket/bin/server.js"],
        "env": {
            "HOST": "${BROOD_ADDRESS}",
            "PORT": "${BROOD_PORT_HTTP}",
            "YPERSISTENCE": "${BROOD_DATA_DIR}",
        },
        "ports": {"http": 0},
        "expose": "http",
        "on_demand": {"idle": f"{IDLE_S}s"},
    }
    apply(cluster, json.dumps(manifest))
    with editor(cluster, "plan", "A", "B") as alice, editor(cluster, "plan", "B", "A") as bob:
        text = alice.stdout.readline()
        assert text in ("AB\n", "BA\n"), text
        assert bob.stdout.readline() == text
        assert_stays(
            "sleepers with open WebSockets", lambda: sleeping(cluster, "pad"), 3 * IDLE_S, 0
        )
    assert alice.returncode == bob.returncode == 0, "a WebSocket was closed"
    wait_until("the document sleeps", lambda: sleeping(cluster, "pad") == 1)
    with editor(cluster, "plan", "", "A", "B") as reader:
        assert reader.stdout.readline() == text
    with editor(cluster, "other", "C") as stranger:
        assert stranger.stdout.readline() == "C\n"


def test_each_user_has_a_web_application_in_chromium(cluster, front, pytestconfig):
    tutorial = (ROOT / "docs/tutorials/web-workers.md").read_text()
    manifest = tutorial.partition("<<'END'\n")[2].partition("END\n")[0]
    # Behind TLS, Fossil requires a login. It prints the password when it creates the repository.
    manifest = manifest.replace("--localauth", "--https")
    apply(cluster, manifest + f"on_demand: {{idle: {IDLE_S}s}}\n")
    users = ["alice", "bob"]
    with Browser(flags=["--ignore-certificate-errors"]) as browser:
        for user in users:
            browser.open(f"https://{user}.notes.{DOMAIN}/setup_config")
            output = cluster.run("logs", f"notes/{user}").stdout
            browser.type("input[name=u]", re.search(r"admin-user: (\S+)", output)[1])
            browser.type("input[name=p]", re.search(r'password is "(\w+)"', output)[1])
            browser.click("input[name=in]")
            browser.type("#pn", f"Notes of {user}")
            browser.click("input[name=submit]")
            browser.find(f"#pn[value='Notes of {user}']")
        wait_until("both workers sleep", lambda: sleeping(cluster, "notes") == len(users))
        for user in users:
            browser.open(f"https://{user}.notes.{DOMAIN}/timeline")
            assert browser.text("title") == f"Notes of {user}: Timeline", browser.text("body")
            if directory := pytestconfig.option.screenshots:
                os.makedirs(directory, exist_ok=True)
                browser.screenshot(f"{directory}/{front}-{user}.png")
