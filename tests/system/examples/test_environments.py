"""The commands and manifests of docs/guides/environments.md, on the trial cluster and on one from
`brood init`. The project is deleted before the first visit, as if it were on another machine."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import zipfile

import pytest

from tests.lib.cluster import DevCluster
from tests.lib.harness import ROOT, call, free_port, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect, send_request
from tests.system.partitions.recipes import brood

PAGE = (ROOT / "docs/guides/environments.md").read_text("utf-8")
# heading → (commands, manifest)
SECTIONS = {
    heading: (commands, manifest)
    for heading, text in re.findall(r"^#+ (.*)\n((?:(?!#).*\n)*)", PAGE, re.M)
    for commands, manifest in re.findall(r"```sh\n(.*?)```\s*```yaml\n(.*?)```", text, re.S)
}
FIXED_PATH = "Programs that need a fixed path"

FLASK = """
import flask
app = flask.Flask(__name__)
app.get("/")(lambda: "hello")
"""
# Only a conda environment has certificates of its own.
ROOTS = """
import os, ssl
if os.environ["BROOD_ARTIFACTS"] != "/app":
    os.environ["SSL_CERT_FILE"] = os.environ["BROOD_ARTIFACTS"] + "/env/ssl/cacert.pem"
assert ssl.create_default_context().get_ca_certs()
"""
PYPROJECT = """
[project]
name = "web"
version = "1"
dependencies = ["gunicorn"]
[tool.uv]
no-index = true
find-links = ["."]
"""
EXPRESS = """
require("express")().get("/", (_, response) => response.send("hello"))
  .listen(process.env.PORT, "127.0.0.1");
"""
# These stand in for gunicorn and express, so that pip, uv and the gate's npm need no registry.
WSGI = """
def app(_, start_response):
    start_response("200 OK", [])
    return [b"hello"]
"""
SMALL_GUNICORN = """
import sys, wsgiref.simple_server
def main():
    sys.path.insert(0, "")
    host, port = sys.argv[2].split(":")
    wsgiref.simple_server.make_server(host, int(port), __import__("app").app).serve_forever()
"""
SMALL_EXPRESS = """
module.exports = () => ({get: (_, handler) => require("http").createServer(
  (request, response) => handler(request, {send: (text) => response.end(text)}))});
"""


def write_wheel(place):
    information = {
        "METADATA": "Metadata-Version: 2.1\nName: gunicorn\nVersion: 1\n",
        "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
        "entry_points.txt": "[console_scripts]\ngunicorn = gunicorn:main\n",
        "RECORD": "",
    }
    with zipfile.ZipFile(place / "gunicorn-1-py3-none-any.whl", "w") as wheel:
        wheel.writestr("gunicorn.py", SMALL_GUNICORN)
        for name, text in information.items():
            wheel.writestr(f"gunicorn-1.dist-info/{name}", text)


def pip_project(place):
    write_wheel(place)
    (place / "app.py").write_text(WSGI)
    (place / "requirements.txt").write_text("--no-index\n--find-links .\ngunicorn\n")


def uv_project(place):
    tools = place.parent / "tools"
    call("micromamba", "create", "-y", "-p", tools, "-c", "conda-forge", "uv")
    os.environ["PATH"] += f":{tools}/bin"
    write_wheel(place)
    (place / "app.py").write_text(WSGI)
    (place / "pyproject.toml").write_text(PYPROJECT)
    call("uv", "lock", "--python", "/usr/bin/python3", cwd=place)


def conda_project(place):
    (place / "app.py").write_text(ROOTS + FLASK)


def npm_project(place, express="express"):
    (place / "app.js").write_text(EXPRESS)
    (place / "package.json").write_text("{}")
    call("npm", "install", "--package-lock-only", "--no-audit", express, cwd=place)


def offline_npm_project(place):
    package = place.parent / "package"
    package.mkdir()
    (package / "index.js").write_text(SMALL_EXPRESS)
    (package / "package.json").write_text(json.dumps({"name": "express", "version": "1.0.0"}))
    call("tar", "-czf", "express.tgz", "package", cwd=place.parent)
    os.environ["npm_config_offline"] = "true"
    npm_project(place, "../express.tgz")


def pnpm_project(place):
    tools = place.parent / "tools"
    call("npm", "install", "--prefix", tools, "pnpm")
    os.environ["PATH"] += f":{tools}/node_modules/.bin"
    (place / "app.js").write_text(EXPRESS)
    (place / "package.json").write_text("{}")
    call("pnpm", "add", "--lockfile-only", "express", cwd=place)


RELEASE, CONDA, NPM = pytest.mark.release, pytest.mark.needs("micromamba"), pytest.mark.needs("npm")
CLUSTERS = {
    "trial": [pytest.mark.cluster(kind=DevCluster, agents=1, proxy=True)],
    "secured": [pytest.mark.cluster(kind=ManagedCluster, agents=1), pytest.mark.root],
}
# The heading, the function that writes the user's project, the clusters, and further marks.
CASES = [
    ("venv and pip", pip_project, ["secured"], []),
    ("venv and pip", pip_project, ["trial"], [RELEASE]),
    ("uv", uv_project, CLUSTERS, [RELEASE, CONDA]),
    ("conda", conda_project, CLUSTERS, [RELEASE, CONDA]),
    ("npm", offline_npm_project, ["trial"], [NPM]),
    ("npm", npm_project, CLUSTERS, [RELEASE, NPM]),
    ("pnpm", pnpm_project, CLUSTERS, [RELEASE, NPM]),
    ("Shipping Node.js itself", npm_project, CLUSTERS, [RELEASE, CONDA, NPM]),
    (FIXED_PATH, pip_project, ["secured"], [RELEASE]),
]
assert {case[0] for case in CASES} == set(SECTIONS), "each section of the page needs a case"


@pytest.fixture
def project(request, directory):
    """The directory after the section's commands. Request it before `cluster`, which has no
    internet."""
    heading, write_project = request.param
    commands, manifest = SECTIONS[heading]
    place = pathlib.Path(directory, "project")
    place.mkdir()
    write_project(place)
    (place / "brood.yaml").write_text(manifest)
    call("sh", "-ec", commands, cwd=place)
    return place


def proxy_of(cluster):
    if isinstance(cluster, DevCluster):
        return cluster.proxy_address
    address = f"127.0.0.1:{free_port()}"
    brood(cluster, "proxy", "enable", "http://localhost", "--listen", address)
    return address


def is_served(proxy, label):
    with contextlib.closing(connect(proxy, 60)) as connection:
        response = send_request(connection, "GET", "/", None, {"Host": f"{label}.localhost"})
    assert response.text == "hello"
    return True


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    "project",
    [
        pytest.param(
            (heading, write),
            marks=marks + CLUSTERS[kind],
            id=f"{heading.replace(' ', '_')}-{write.__name__}-{kind}",
        )
        for heading, write, kinds, marks in CASES
        for kind in kinds
    ],
    indirect=True,
)
def test_the_environment_works_as_a_service_and_for_each_key(project, cluster):
    """On a secured cluster, the keys are isolated, and the service is not."""
    proxy = proxy_of(cluster)
    manifest = (project / "brood.yaml").read_text().replace("name: web", "name: each")
    (project / "each.yaml").write_text(manifest + "count: on_demand\n")
    brood(cluster, "apply", "-f", project / "brood.yaml", "-f", project / "each.yaml")
    shutil.rmtree(project)
    brood(cluster, "restart", "web")
    for label in ("web", "alice--each"):
        wait_until(f"{label} is served", lambda: is_served(proxy, label))
