"""The recipes for JupyterLab, code-server and Gitea, with the commands in their headers, and
JupyterLab from an image. The programs come from conda-forge."""

import base64
import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import time
import uuid

import pytest
import websocket
import yaml

from tests.lib.harness import call, table, wait_until
from tests.lib.images import debian_layer
from tests.lib.programs import connect, send_request
from tests.system.partitions.joined import JoinedMachines
from tests.system.partitions.recipes import RECIPES, brood
from tests.system.partitions.test_proxy_paths import DOMAIN, PORT, go_public
from tests.system.web.webdriver import Browser

PATIENCE_S = 180

pytestmark = [
    pytest.mark.release,
    pytest.mark.root,
    pytest.mark.needs("micromamba"),
    pytest.mark.timeout(1200),
    pytest.mark.cluster(kind=JoinedMachines, servers=1, agents=2, lease_ms=None),
]


class Recipe:
    """A copy of a recipe in `place`. The commands of its header begin with those that build."""

    def __init__(self, name, place):
        self.place = place
        self.path = pathlib.Path(shutil.copy(RECIPES / f"{name}.yaml", place))
        commands = re.findall(r"^#   (\S.*)", self.path.read_text(), re.M)
        self.deploying = [line for line in commands if line.startswith("brood ")]
        self.building = commands[: -len(self.deploying)]

    def build(self):
        call("sh", "-ec", "\n".join(self.building), cwd=self.place)

    def deploy(self, cluster):
        """Returns the output of the commands."""
        go_public(cluster, f"http://{DOMAIN}:{PORT}")
        environment = os.environ | cluster.environment | {"BROOD_ADDR": cluster.url()}
        environment["PATH"] = f"{os.path.dirname(cluster.brood)}:{environment['PATH']}"
        return call("sh", "-ec", "\n".join(self.deploying), cwd=self.place, env=environment)


@pytest.fixture
def recipe(request, directory):
    """Request it before `cluster`, which has no internet."""
    place = pathlib.Path(directory, "project")
    place.mkdir()
    recipe = Recipe(request.param, place)
    recipe.build()
    return recipe


def put_to_sleep(cluster, name):
    brood(cluster, "stop", name)
    assert not cluster.children(f"service={name.partition('/')[0]}&state=running")


class Visitor:
    """Visits one key through the proxy of `node`."""

    def __init__(self, cluster, label, **headers):
        self.cluster, self.node = cluster, "n1"
        self.host = f"{label}.{DOMAIN}:{PORT}"
        self.headers = {"Host": self.host, **headers}

    def request(self, method, path, body=None):
        address = f"{self.cluster.host(self.node)}:{PORT}"
        with contextlib.closing(connect(address, PATIENCE_S)) as connection:
            return send_request(connection, method, path, body, self.headers)

    def ask(self, method, path, body=None):
        response = self.request(method, path, body)
        assert response.status in (200, 201), f"{path}: {response.status} {response.text}"
        return response


# ---------------------------------------------------------------- JupyterLab


class LabUser(Visitor):
    """Sends what JupyterLab's page does."""

    def open(self):
        page = self.ask("GET", "/lab")
        assert "<title>JupyterLab</title>" in page.text
        token = re.search("_xsrf=([^;]*)", ";".join(page.headers.get_all("Set-Cookie")))[1]
        self.headers |= {"Cookie": f"_xsrf={token}", "X-XSRFToken": token}
        self.ask("GET", re.search(r'src="(/static/lab/main[^"]*)', page.text)[1])

    def run_cell(self, code):
        """Returns what the code prints in a new kernel."""
        kernel = self.ask("POST", "/api/kernels", {}).json["id"]
        channels = websocket.create_connection(
            f"ws://{self.host}/api/kernels/{kernel}/channels",
            socket=socket.create_connection((self.cluster.host(self.node), PORT), PATIENCE_S),
        )
        header = {"msg_id": str(uuid.uuid4()), "msg_type": "execute_request", "version": "5.3"}
        message = {"channel": "shell", "header": header, "parent_header": {}, "metadata": {}}
        printed = ""
        with contextlib.closing(channels):
            channels.send(json.dumps(message | {"content": {"code": code, "silent": False}}))
            while True:
                reply = json.loads(channels.recv())
                if reply["parent_header"].get("msg_id") != header["msg_id"]:
                    continue
                assert reply["msg_type"] != "error", reply["content"]
                printed += reply["content"].get("text", "")
                if reply["content"].get("execution_state") == "idle":
                    return printed.strip()

    def save_notebook(self, code):
        cell = {"id": "1", "cell_type": "code", "source": code, "metadata": {}}
        cell |= {"outputs": [], "execution_count": None}
        content = {"nbformat": 4, "nbformat_minor": 5, "metadata": {}, "cells": [cell]}
        self.ask("PUT", "/api/contents/work.ipynb", {"type": "notebook", "content": content})

    def run_notebook(self):
        (cell,) = self.ask("GET", "/api/contents/work.ipynb").json["content"]["cells"]
        return self.run_cell(cell["source"])


@pytest.mark.parametrize("recipe", ["jupyterlab"], indirect=True)
def test_a_user_of_jupyterlab_runs_a_notebook_before_and_after_sleep(recipe, cluster):
    recipe.deploy(cluster)
    alice, bob = LabUser(cluster, "alice--lab"), LabUser(cluster, "bob--lab")
    alice.open()
    alice.run_cell("open('factor', 'w').write('6')")
    alice.save_notebook("print(7 * int(open('factor').read()))")
    assert alice.run_notebook() == "42"
    put_to_sleep(cluster, "lab/alice")
    assert alice.run_notebook() == "42"

    assert alice.request("DELETE", "/api/contents/factor").status == 204
    assert alice.run_cell("import os; print(os.popen('find . -name factor').read())") == ""
    bob.open()
    assert bob.ask("GET", "/api/contents").json["content"] == []


# ---------------------------------------------------------------- code-server

CONTROL = 2  # a modifier of the DevTools protocol


def open_editor(browser, key, path):
    """Waits until the editor has the focus, and returns the selector of its lines."""
    host = f"{key}--code.{DOMAIN}:{PORT}"
    payload = json.dumps([["openFile", f"vscode-remote://{host}{path}"]])
    browser.open(f"http://{host}/?payload={payload}")
    lines = f".monaco-editor[data-uri$='{path}'] .view-lines"
    browser.wait("return document.querySelector(arguments[0])", lines, seconds=PATIENCE_S)
    browser.click(lines)
    return lines


@pytest.mark.needs("chromedriver")
@pytest.mark.parametrize("recipe", ["code-server"], indirect=True)
def test_a_user_of_code_server_saves_a_file_and_finds_it_after_sleep(recipe, cluster):
    recipe.deploy(cluster)
    flags = ["--no-proxy-server", f"--host-resolver-rules=MAP *.{DOMAIN} {cluster.host('n1')}"]
    with Browser(flags=flags) as browser:
        open_editor(browser, "alice", "/data/list.txt")
        browser.devtools("Input.insertText", text="Milk")
        key = {"modifiers": CONTROL, "key": "s", "code": "KeyS", "windowsVirtualKeyCode": ord("S")}
        browser.devtools("Input.dispatchKeyEvent", type="keyDown", **key)
        wait_until(
            "the file is written",
            lambda: brood(cluster, "exec", "code/alice", "--", "cat", "list.txt") == "Milk",
            PATIENCE_S,
            every=0.5,
        )
    put_to_sleep(cluster, "code/alice")
    with Browser(flags=flags) as browser:  # the former one may have had its own copy
        lines = open_editor(browser, "alice", "/data/list.txt")
        browser.wait("return document.querySelector(arguments[0]).textContent == 'Milk'", lines)


# ---------------------------------------------------------------- Gitea


@pytest.mark.needs("git")
@pytest.mark.parametrize("recipe", ["gitea"], indirect=True)
def test_a_team_pushes_to_gitea_and_clones_after_sleep_but_strangers_cannot(recipe, cluster):
    def git(*arguments):
        settings = [f"http.curloptResolve={alice.host}:{cluster.host('n1')}"]
        settings += ["user.name=Alice", "user.email=alice@example.com"]
        options = [word for setting in settings for word in ("-c", setting)]
        return call("git", *options, *arguments, cwd=recipe.place)

    password = re.search("password is '(.*)'", recipe.deploy(cluster))[1]
    login = base64.b64encode(f"alice:{password}".encode()).decode()
    alice = Visitor(cluster, "acme--git", Authorization=f"Basic {login}")
    created = alice.ask("POST", "/api/v1/user/repos", {"name": "plans", "private": True}).json
    assert created["clone_url"] == f"http://{alice.host}/alice/plans.git"
    url = created["clone_url"].replace("//", f"//alice:{password}@")
    git("clone", url, "first")
    (recipe.place / "first/list").write_text("Milk")
    git("-C", "first", "add", "list")
    git("-C", "first", "commit", "-m", "Add a list")
    git("-C", "first", "push", "origin", "HEAD:main")
    put_to_sleep(cluster, "git/acme")
    git("clone", url, "second")
    assert (recipe.place / "second/list").read_text() == "Milk"
    # Only Gitea's hooks record a branch in its database.
    assert alice.ask("GET", "/api/v1/repos/alice/plans/branches").json[0]["name"] == "main"

    stranger = Visitor(cluster, "acme--git")
    assert "Installation" not in stranger.ask("GET", "/").text
    assert "Registration is disabled" in stranger.ask("GET", "/user/sign_up").text
    assert stranger.request("GET", "/alice/plans").status == 404
    assert Visitor(cluster, "other--git").request("GET", "/").status == 404


# ---------------------------------------------------------------- JupyterLab from an image

# $0 is an empty directory. /usr/bin is last, because it has `mount`.
HIDE_PROGRAMS = """for place in /opt /usr/local /usr/libexec /usr/sbin /usr/bin; do
    mount --bind "$0" $place || exit; done; exec "$@" """


class BareMachines(JoinedMachines):
    """The nodes have no program but brood, not even a shell."""

    def new_agent(self, node):
        agent = super().new_agent(node)
        empty = os.path.join(self.directory, "empty")
        os.makedirs(empty, exist_ok=True)
        agent.wrapper += ["unshare", "--mount", "sh", "-c", HIDE_PROGRAMS, empty]
        return agent


@pytest.fixture
def images(directory):
    """An OCI layout with the tags 1 and 2, which differ in /etc/edition. Request it before
    `cluster`."""
    place = pathlib.Path(directory, "images")
    place.mkdir()
    (place / "debian.tar").write_bytes(debian_layer())
    script = """
        micromamba create -y -p "$PWD/conda" --relocate-prefix /opt/conda -c conda-forge jupyterlab
        umoci init --layout lab
        umoci new --image lab:base
        umoci raw add-layer --image lab:base debian.tar
        umoci insert --image lab:base conda /opt/conda
        umoci config --image lab:base --config.env PATH=/opt/conda/bin:/usr/bin:/bin
        for edition in 1 2; do
            echo $edition >edition
            umoci insert --image lab:base --tag $edition edition /etc/edition
        done
        rm -r debian.tar conda"""
    call("sh", "-ec", script, cwd=place)
    return place / "lab"


@pytest.mark.needs("mmdebstrap", "umoci")
@pytest.mark.cluster(kind=BareMachines, servers=3, agents=3, lease_ms=None)
def test_a_notebook_in_an_image_survives_a_release_and_the_loss_of_its_node(images, cluster):
    """A machine is the server and the node with the same number."""
    times = []

    @contextlib.contextmanager
    def timed(what):
        begun = time.monotonic()
        yield
        times.append([what, f"{time.monotonic() - begun:.1f} s"])

    def release(tag):
        manifest = yaml.safe_load((RECIPES / "jupyterlab.yaml").read_text())
        del manifest["source"], manifest["env"]["PATH"]
        manifest["image"] = f"oci:{images}:{tag}"
        done = cluster.run("apply", "-f", "-", stdin=json.dumps(manifest), timeout=600)
        assert done.returncode == 0, done.stdout + done.stderr

    def node():
        return cluster.api("GET", "/v1/names/lab%2Falice")["node"]

    go_public(cluster, f"http://{DOMAIN}:{PORT}")
    alice = LabUser(cluster, "alice--lab")
    with timed("the first release"):
        release(1)
    with timed("the first visit"):
        alice.open()
    alice.save_notebook("print('before', open('/etc/edition').read())")
    assert alice.run_notebook() == "before 1"
    with timed("the release of another image"):
        release(2)
    assert alice.run_notebook() == "before 2"
    shutil.rmtree(images)

    lost = node()
    alice.node = next(other for other in cluster.agents if other != lost)
    cluster.front = int(alice.node[1:])
    alice.save_notebook("print('after', open('/etc/edition').read())")
    with timed("from the power cut until the notebook opens"):
        cluster.power_off(lost, f"s{lost[1:]}")
        wait_until(
            "the notebook opens",
            lambda: alice.request("GET", "/api/contents/work.ipynb").status == 200,
            PATIENCE_S,
            every=0.5,
        )
    assert alice.run_notebook() == "after 2"
    assert node() != lost
    table(times)
