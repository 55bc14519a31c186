"""docs/openapi.yaml in other people's tools: Redocly lints it, a client that oazapfts generates
from it deploys (deploy.ts), and the types of openapi-typescript are usable (types.ts).
Ajv accepts the responses (ajv/validate.js).
A client of OpenAPI Generator deploys too (java/Deploy.java). The tools of package-lock.json are
installed below the build directory."""

import filecmp
import getpass
import glob
import json
import os
import shutil
import subprocess

import pytest
import yaml

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import call, remark
from tests.lib.managed import ManagedCluster
from tests.system.e2e.api.test_openapi_conformance import exercise_everything
from tests.system.e2e.openapi import selector

pytestmark = pytest.mark.needs("node", "npm")

HERE = os.path.dirname(os.path.abspath(__file__))
DESCRIPTION = os.path.join(HERE, "..", "..", "..", "docs", "openapi.yaml")
INSTALLED = "node_modules/installed-from.json"
INSTALL_SECONDS = 800  # beside the builds of a full run, npm takes over ten times as long
# The last release whose npm package contains the generator; later ones download it when they run.
# The file also contains Jackson, which the client needs.
JAR = "node_modules/@openapitools/openapi-generator-cli/bin/openapi-generator.jar"


def install(source, target):
    """Copies an npm project to `target`, changes to that directory, and installs its tools."""
    shutil.copytree(source, target, copy_function=shutil.copyfile, dirs_exist_ok=True)
    os.chdir(target)
    if os.path.exists(INSTALLED) and filecmp.cmp(INSTALLED, "package-lock.json", shallow=False):
        return
    try:
        call(
            "npm",
            "ci",
            "--ignore-scripts",
            "--no-audit",
            "--no-fund",
            "--no-update-notifier",
            "--prefer-offline",
            "--fetch-retries=0",
            timeout=INSTALL_SECONDS,
        )
    except (AssertionError, subprocess.TimeoutExpired) as error:
        if "EUSAGE" in str(error) or "EINTEGRITY" in str(error):  # the lock file is wrong
            raise
        pytest.skip(f"npm could not fetch the tools: {error}")
    shutil.copy("package-lock.json", INSTALLED)


@pytest.fixture
def typescript_client(options):
    install(HERE, f"{options.build}/npm")
    os.environ.update(REDOCLY_TELEMETRY="off", REDOCLY_SUPPRESS_UPDATE_NOTICE="true")
    print(call("node_modules/.bin/redocly", "lint", "--format", "stylish", DESCRIPTION))
    call("node_modules/.bin/oazapfts", DESCRIPTION, "brood.ts")
    # An empty configuration, or it would repeat the work of the linter.
    with open("defaults.yaml", "w", encoding="ascii") as file:
        file.write("{}")
    call(
        "node_modules/.bin/openapi-typescript",
        *(DESCRIPTION, "--redocly", "defaults.yaml", "--output", "schema.ts"),
    )
    call(
        "node_modules/.bin/tsc",
        *("--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node"),
        *("deploy.ts", "types.ts"),
    )


@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=10000)
def test_a_generated_typescript_client_deploys(typescript_client, cluster):
    with open(DESCRIPTION, encoding="utf-8") as file:
        assert yaml.safe_load(file) == cluster.api(
            "GET", "/openapi.json"
        ), "/openapi.json differs from docs/openapi.yaml"
    rule = {"right": "deploy", "scope": "application:shop", "users": [getpass.getuser()]}
    token = cluster.api("POST", "/v1/tokens", {"name": "ci", "rules": [rule]}, status=201)["secret"]
    call(
        "node",
        "deploy.js",
        cluster.url(),
        env=dict(os.environ, BROOD_TOKEN=token, NODE_EXTRA_CA_CERTS=cluster.ca),
        timeout=120 * cluster.slow,
    )


def json_responses(api):
    """Yields each JSON value that the server has sent, after the path of its schema."""
    for operation, request, answer in api.exchanges:
        kind, method = answer.headers.get_content_type(), operation.method.lower()
        if not kind.endswith("json") or not answer.body:
            continue
        status = str(answer.status) if str(answer.status) in operation.responses else "default"
        path = ["paths", operation.path, method, "responses", status]
        if shared := api.document["paths"][operation.path][method]["responses"][status].get("$ref"):
            path = shared.split("/")[1:]
        name = selector(operation.responses[status]["content"][kind], request)
        path += ["content", kind, *(["x-schema-with", name] if name else ["schema"])]
        for text in answer.body.splitlines() if kind.endswith("ndjson") else [answer.body]:
            yield path, json.loads(text)


@pytest.fixture
def ajv(options):
    install(f"{HERE}/ajv", f"{options.build}/npm-ajv")


@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=1, server_flags=STEADY_LEADER)
def test_ajv_accepts_every_response(ajv, cluster):
    api = exercise_everything(cluster)
    with open("responses.json", "w", encoding="ascii") as file:
        json.dump({"document": api.document, "responses": list(json_responses(api))}, file)
    remark(call("node", "validate.js", "responses.json", timeout=120 * cluster.slow))


def restore(cluster):
    """Replaces the only server by one made from its snapshot. This begins a new era, in which
    fences need more than 32 bits."""
    server, snapshot = cluster.server(1), os.path.join(cluster.directory, "snapshot")
    call(cluster.brood, "--server", cluster.url(), "snapshot", "save", snapshot)
    server.end()
    shutil.rmtree(server.directory)
    call(
        *(cluster.brood, "snapshot", "restore", snapshot, "--data-dir", server.directory),
        *("--id", "1", "--http", server.http, "--raft", server.raft),
    )
    cluster.start()


@pytest.fixture
def java_client(options):
    install(f"{HERE}/java", f"{options.build}/npm-java")
    shutil.rmtree("client", ignore_errors=True)
    call(
        *("java", "-jar", JAR, "generate", "--input-spec", DESCRIPTION, "--output", "client"),
        *("--generator-name", "java", "--library", "native"),
        "--additional-properties=openApiNullable=false",
        timeout=120 * options.slow,
    )
    sources = glob.glob("client/src/main/**/*.java", recursive=True)
    call(
        *("javac", "-encoding", "UTF-8", "-proc:none", "-parameters", "-cp", JAR, "-d", "client"),
        *("Deploy.java", *sources),
        timeout=120 * options.slow,
    )


@pytest.mark.release
@pytest.mark.needs("javac")
@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=["--lease-ms", "5000"])
def test_a_generated_java_client_deploys(java_client, cluster):
    restore(cluster)
    cluster.api("PATCH", "/v1/cluster", {"confirm_nodes": True})
    call("java", "-ea", "-cp", f"{JAR}:client", "Deploy", cluster.url(), timeout=120)
