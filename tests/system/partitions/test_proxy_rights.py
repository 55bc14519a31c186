"""Who may use a proxy, and what its token can do, in a cluster from `brood init`."""

import json
import shlex

import pytest

from tests.lib import tenants
from tests.lib.harness import call, wait_until
from tests.system.partitions.joined import JoinedMachines
from tests.system.partitions.test_proxy_paths import DOMAIN, PORT, deploy, get, go_public, run

pytestmark = [
    pytest.mark.cluster(kind=JoinedMachines, servers=1, agents=2, lease_ms=None),
    pytest.mark.timeout(240),
]

ON_N1 = {"placement": {"require": ["node == n1"]}, "update": {"stable_ms": 0}}
SECOND_ADDRESS, ADDRESS_IP6 = "198.51.100.2", "fd00:77::1"


def apply(cluster, name, **fields):
    spec = {"name": name, "command": ["sleep", "1000"]} | ON_N1 | fields
    run(cluster, "apply", "-f", "-", stdin=json.dumps(spec))


def curl(host="127.0.0.1", *options, key="alice"):
    """A command that prints the status, and the cause of a failure."""
    what = ["-w", "%{http_code} %header{proxy-status}", "-H", f"Host: {key}--notes.{DOMAIN}"]
    return ["curl", "-s", "-o", "/dev/null", *what, *options, f"http://{host}:{PORT}/"]


def outcome(printed):
    return "denied" if printed.startswith("403") and "user_denied" in printed else printed.strip()


def from_child(cluster, child, command):
    return outcome(run(cluster, "exec", "--no-stdin", child, "--", *command))


def from_user(uid, command):
    return outcome(call("nsenter", "--net=/run/netns/n1", f"--setuid={uid}", *command))


def keys(cluster):
    return {each["key"] for each in cluster.api("GET", "/v1/services/notes/keys")["items"]}


def test_only_root_and_those_with_the_right_use_the_proxy_of_their_machine(cluster):
    for address in (f"{SECOND_ADDRESS}/32", f"{ADDRESS_IP6}/128"):
        call("ip", "-n", "n1", "address", "add", address, "dev", "lo")
    listen = ["--nodes=node == n1", f"--listen=[::]:{PORT}"]
    run(cluster, "proxy", "enable", f"http://{DOMAIN}", *listen, "--", "--allow-user=4711")
    deploy(cluster)
    apply(cluster, "job", api={"visit": "application:job"})
    apply(cluster, "front", api={"visit": "all"})
    apply(cluster, "named", user="nobody")
    own = cluster.host("n1")
    ways = [curl(host) for host in ("127.0.0.1", "[::1]", own, SECOND_ADDRESS, f"[{ADDRESS_IP6}]")]
    ways += [curl(own, "--interface", source) for source in ("127.0.0.9", SECOND_ADDRESS)]
    ways += [curl("[::ffff:127.0.0.1]")]
    for way in ways:
        assert from_user(0, way) == from_child(cluster, "front", way) == "200", way
        assert from_child(cluster, "job", way) == "denied", way
    assert from_child(cluster, "named", curl()) == from_user(4712, curl()) == "denied"
    assert from_user(4711, curl()) == "200"
    assert get(cluster).status == 200, "from another machine"
    devices = {each["ifname"] for each in json.loads(call("ip", "-j", "-n", "n1", "link"))}
    for device in devices:
        assert from_child(cluster, "job", curl(own, "--interface", f"if!{device}")) == "denied"

    # The right outlasts the agent, and ends with the spec that has it.
    session = cluster.node("n1")["session"]
    cluster.crash("agent-n1")
    wait_until("the agent is back", lambda: cluster.node("n1")["session"] > session, 60)
    assert from_child(cluster, "front", curl()) == "200"
    apply(cluster, "front")
    assert from_child(cluster, "front", curl()) == "denied"

    run(cluster, "proxy", "enable", "--", f"--trusted-proxy={cluster.host('n2')}")
    assert get(cluster).status == 403, "from a machine that is not the front proxy's"
    assert call("nsenter", "--net=/run/netns/n2", *curl(own)).strip() == "200"
    assert from_user(0, curl()) == "200"

    token = run(cluster, "token", "create", "ci", "--deploy", "application:ci").strip()
    spec = {"command": ["true"], "application": "ci", "api": {"visit": "all"}}
    cluster.api("PUT", "/v1/children/ci", spec, 403, headers={"Authorization": f"Bearer {token}"})


def test_a_child_cannot_make_brood_visit_the_proxy_for_it(cluster):
    go_public(cluster, "http://localhost")
    deploy(cluster)

    def await_refusal(key):
        def is_refused():
            lines = run(cluster, "logs", "proxy").splitlines()
            return any(f"{key}--notes" in line and "user_denied" in line for line in lines)

        wait_until(f"the request for {key} is refused", is_refused)

    def submit(name, **fields):
        spec = {"command": ["sleep", "1000"], "placement": ON_N1["placement"]} | fields
        cluster.api("PUT", f"/v1/children/{name}", spec, (200, 201))

    check = {"port": str(PORT), "headers": {"Host": "check--notes.localhost"}}
    submit("checked", ready=check, may_run_twice=True)
    url = f"http://download--notes.localhost:{PORT}/file"
    submit("fetching", artifacts=[{"url": url, "sha256": "0" * 64}])
    request = b"GET / HTTP/1.1\r\nHost: relay--notes.localhost\r\n\r\n"
    script = tenants.python(
        f"s = socket.create_connection(('127.0.0.1', {PORT}))", f"s.send({request})", "s.recv(1)"
    )
    submit("isolated", command=shlex.split(script), isolation={"allow": [f"127.0.0.1:{PORT}"]})
    for key in ("check", "download", "relay"):
        await_refusal(key)
    assert keys(cluster) == set()


def test_the_token_of_a_proxy_covers_only_what_is_exposed(cluster):
    refusal = cluster.run("proxy", "enable", timeout=90)
    assert refusal.returncode != 0 and "no server has an agent" in refusal.stderr, refusal.stderr
    cluster.api("GET", "/v1/services/proxy", status=404)

    go_public(cluster)
    deploy(cluster, on_demand={"auto_create": False, "parameters": [{"name": "a", "default": "b"}]})
    apply(cluster, "hidden", count="on_demand", channel=True)
    for service in ("notes", "hidden"):
        cluster.api("PUT", f"/v1/services/{service}/keys/alice", status=(200, 201))
    script = 'cat "$BROOD_TOKEN_FILE"'
    token = run(cluster, "exec", "--no-stdin", "proxy-n1", "--", "sh", "-c", script)
    as_proxy = {"Authorization": f"Bearer {token}"}
    for status, method, path, body in (
        (202, "PUT", "notes/keys/alice?async&visitor", None),
        (404, "PUT", "notes/keys/bob?async&visitor", None),
        (403, "PUT", "notes/keys/bob?async", None),
        (403, "PUT", "notes/keys/alice?visitor", None),
        (403, "PUT", "notes/keys/alice?async&visitor", {"parameters": {"a": "b"}}),
        (403, "PUT", "notes/keys/alice?async&visitor&undo_removal", None),
        (403, "PUT", "hidden/keys/alice?async&visitor", None),
        (403, "PUT", "hidden/keys/bob?async&visitor", None),
        (403, "POST", "hidden/keys/alice/call", {}),
        (403, "POST", "notes/keys/alice/call", {}),
        (403, "POST", "notes/keys/alice/messages", {}),
        (403, "GET", "notes/keys/alice/state", None),
    ):
        cluster.api(method, f"/v1/services/{path}", body, status, headers=as_proxy)
    assert "hidden" not in json.dumps(cluster.api("POST", "/v1/proxy/routes", {}, headers=as_proxy))
    assert get(cluster).status == 200
