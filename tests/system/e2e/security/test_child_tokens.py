"""The spec field `api`: the addresses, CA and token that a child gets from its node."""

import os
import pathlib
import subprocess

import pytest
import yaml

from tests.lib.harness import DEADLINE_S, ROOT, wait_until
from tests.lib.managed import ManagedCluster

SLEEP = ["/bin/sleep", "600"]
# As in docs/guides/tokens.md.
CURL = """sed 's/^/Authorization: Bearer /' "$BROOD_TOKEN_FILE" |
    curl -fsS -H @- ${BROOD_CACERT:+--cacert "$BROOD_CACERT"} \
    "$(head -1 "$BROOD_ADDR_FILE")/v1/names"
"""


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def file_of(child, variable):
    entries = pathlib.Path(f"/proc/{child['pid']}/environ").read_text().split("\0")
    return pathlib.Path(dict(each.split("=", 1) for each in entries if each)[variable])


def run(cluster, *arguments, **options):
    done = cluster.run(*arguments, timeout=3 * DEADLINE_S, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


def start_dns(cluster):
    listen = f"127.0.0.1:{cluster.port + 53}"
    variables = f"--var=brood={cluster.public_copy(cluster.brood)}", f"--var=listen={listen}"
    spec = yaml.safe_load((ROOT / "examples/recipes/dns.yaml").read_text())
    del spec["process"]  # it needs root
    run(cluster, "apply", "--no-wait", "-f", "-", *variables, stdin=yaml.safe_dump(spec))
    return cluster.wait_all_running(1)[0]


def check_that_a_new_name_resolves(cluster, name):
    cluster.api("PUT", f"/v1/names/{name}", {"address": "192.0.2.7"}, 201)
    dig = [
        "dig",
        "-r",
        "@127.0.0.1",
        f"-p{cluster.port + 53}",
        "+short",
        "+tries=1",
        f"{name}.brood",
    ]

    def resolves():
        return subprocess.run(dig, capture_output=True, check=False).stdout == b"192.0.2.7\n"

    wait_until(f"{name} resolves", resolves, DEADLINE_S * cluster.slow, 0.1)


@pytest.mark.timeout(150)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_dns_recipe_outlasts_its_agent_and_two_ca_rotations(cluster):
    dns = start_dns(cluster)
    token = file_of(dns, "BROOD_TOKEN_FILE").read_text()
    check_that_a_new_name_resolves(cluster, "before")
    cluster.kill("agent-n1")
    for _ in range(2):
        done = cluster.on(1, "cluster", "rotate-ca")
        assert done.returncode == 0, done.stderr
    cluster.context.load_verify_locations(cluster.home(1) / "agent/tls/ca.pem")
    cluster.server(1).stop()  # an open connection would need no CA
    cluster.start_server(1)
    check_that_a_new_name_resolves(cluster, "after")
    assert cluster.child(dns["name"])["pid"] == dns["pid"]
    cluster.api("GET", "/v1/names", headers=bearer(token))


@pytest.mark.timeout(150)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_child_learns_of_new_servers_and_each_accepts_its_token(cluster):
    child = cluster.put({"name": "helper", "command": SLEEP, "api": {"read": "all"}})
    cluster.join(2, "--server")
    cluster.start_server(2)
    servers = file_of(child, "BROOD_ADDR_FILE")
    wait_until("it is listed", lambda: cluster.url(2) in servers.read_text().splitlines())
    headers = bearer(file_of(child, "BROOD_TOKEN_FILE").read_text())
    for path in ("/v1/names", "/v1/names?stale"):
        cluster.api("GET", path, server=2, headers=headers)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_command_follows_its_address_file_and_is_ready_once_it_has_reached_a_server(cluster):
    servers = pathlib.Path(cluster.directory, "servers")
    servers.write_text("http://127.0.0.1:1\n")
    brood = os.path.abspath(cluster.brood)
    command = ["/usr/bin/env", f"BROOD_ADDR_FILE={servers}", brood, "name", "dns"]
    command += ["--listen", f"127.0.0.1:{cluster.port + 53}"]
    cluster.put({"name": "dns", "command": command, "ready": {"type": "notify"}}, wait=None)
    wait_until("it has failed", lambda: "127.0.0.1:1/v1" in cluster.run("logs", "dns").stdout)
    assert cluster.child("dns")["state"] == "starting"
    servers.write_text(f"{cluster.url()}\n")
    assert cluster.wait_state("dns", "running")["restarts"] == 0


@pytest.mark.cluster(servers=1, agents=1)
def test_the_recipe_and_curl_work_in_an_open_cluster(cluster):
    start_dns(cluster)
    check_that_a_new_name_resolves(cluster, "web")
    job = {"name": "job", "command": ["/bin/sh", "-c", CURL], "restart": "temporary"}
    cluster.put(dict(job, api={"read": "all"}), wait=None)
    assert cluster.wait_state("job", "completed", "failed")["state"] == "completed"


@pytest.mark.root
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_token_is_private_has_only_its_rights_and_ends_with_the_assignment(cluster):
    spec = {
        "name": "helper",
        "command": SLEEP,
        "user": "nobody",
        "sandbox": {"private_tmp": True, "read_only": ["/"]},
        "hooks": {"before_start": [{"command": ["/bin/sh", "-c", CURL]}]},
        "api": {"read": "all", "deploy": "prefix:own-"},
    }
    path = file_of(cluster.put(spec), "BROOD_TOKEN_FILE")
    assert (path.owner(), path.stat().st_mode & 0o777) == ("nobody", 0o400)
    token = path.read_text()
    for method, target, body, status in (
        ("PUT", "/v1/names/own-name", {"address": "192.0.2.7"}, 201),
        ("PUT", "/v1/names/other", {"address": "192.0.2.7"}, 403),
        ("PUT", "/v1/children/own-child", {"command": SLEEP, "user": "nobody"}, 403),
        ("PUT", "/v1/children/own-child", {"command": SLEEP}, 403),
        ("POST", "/v1/children/helper/stop", None, 403),
        ("POST", "/v1/certificates/metrics", {}, 403),
        ("GET", "/v1/tokens", None, 403),
    ):
        cluster.api(method, target, body, status, headers=bearer(token))
    signature = token.split("~")[1]
    texts = [program.log_text() for program in cluster.programs.values()]
    texts.append(str(cluster.events()))
    for target in ("/v1/children/helper", "/v1/tokens/self"):
        texts.append(str(cluster.api("GET", target, headers=bearer(token))))
    assert not any(signature in text for text in texts)

    run(cluster, "stop", "helper")
    cluster.api("GET", "/v1/names", status=401, headers=bearer(token))
    wait_until("the file is removed", lambda: not path.exists())
    run(cluster, "start", "--no-wait", "helper")
    successor = file_of(cluster.wait_state("helper", "running"), "BROOD_TOKEN_FILE").read_text()
    cluster.api("GET", "/v1/names", headers=bearer(successor))
    public_id = successor.split("~")[0]
    for refused in (token, public_id, f"{public_id}~", f"{public_id}~{signature}"):
        cluster.api("GET", "/v1/names", status=401, headers=bearer(refused))

    weak = run(cluster, "token", "create", "ci", "--deploy", "prefix:ci-", "--user", "root").strip()
    problem = cluster.put(dict(spec, name="ci-1"), wait=None, status=403, headers=bearer(weak))
    assert problem["field"] == "/api"
    problem = cluster.put(dict(spec, api={"call": "web"}), wait=None, status=(400, 422))
    assert problem["field"] == "/api/call"
