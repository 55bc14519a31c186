"""A release passes only if a client would be served."""

import json
import pathlib

import pytest

from tests.lib.harness import wait_until

# Listens on argv[1]. /healthz gives the status argv[2], but only to requests from a TLS proxy.
SERVER = r"""
import os, signal, socket, sys
signal.signal(signal.SIGTERM, lambda *ignored: os._exit(0))
server = socket.create_server((sys.argv[1], int(os.environ["BROOD_PORT_HTTP"])))
while True:
    with server.accept()[0] as client:
        request = client.recv(4096).decode()
        status = sys.argv[2] if request.startswith("GET /healthz ") else 404
        if "\r\nX-Forwarded-Proto: https\r\n" not in request:
            status = 301
        if request:
            client.sendall(f"HTTP/1.0 {status} Status\r\n\r\n".encode())
"""
# A rollout that waits for the interval does not end within the test.
HEALTH = {"port": "http", "path": "/healthz", "headers": {"X-Forwarded-Proto": "https"}}
HEALTH |= {"interval": "1h", "timeout": "1m", "failures": 1}


def web(host="", status=200, **fields):
    return {
        "name": "web",
        "command": ["/usr/bin/python3", "-Sc", SERVER, host, str(status)],
        "ports": {"http": 0},
        "health": HEALTH,
        "update": {"stable": "0s"},
    } | fields


def release(cluster, entry, *options):
    return cluster.run("apply", "-f", "-", *options, stdin=json.dumps(entry))


def pids(cluster):
    return {child["pid"] for child in cluster.children()}


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2)
def test_no_kind_of_rollout_passes_before_its_health_check(cluster):
    health = {"command": ["sh", "-c", 'echo "it is $V"; test $V = good'], "interval": "1h"}
    health["timeout"] = "1m"
    kinds = {
        "single": ({}, {}),
        "replicas": ({"count": 2}, {}),
        "everywhere": ({"count": "per_node"}, {}),
        "surge": ({"count": 1}, {"start_first": True}),
        "canary": ({"count": 2}, {"canary": 1}),
        "workers": ({"count": "on_demand", "on_demand": {"wait_for_sleep": "0s"}}, {}),
    }

    def outcomes(**changes):
        rollouts = []
        for name, (fields, update) in kinds.items():
            entry = {"name": name, "command": ["sleep", "1000"], "health": health}
            entry["update"] = {"stable": "0s"} | update
            rollouts.append(cluster.apply([entry | fields | changes])["rollout"])
        return [cluster.api("GET", f"/v1/outcome?rollout={it}&wait") for it in rollouts]

    assert {it["outcome"] for it in outcomes(env={"V": "good"})} == {"succeeded"}
    cluster.api("PUT", "/v1/services/workers/keys/alice")
    for outcome in outcomes(env={"V": "bad"}, ready={"timeout": "1s"}):
        assert outcome["outcome"] != "succeeded", outcome
        assert "health check failed" in json.dumps(outcome)


def deploy_then_fall_sick(cluster, on_failure, **fields):
    """Afterwards, new processes miss their short timeout until the returned file is removed."""
    sick = pathlib.Path(cluster.directory, "sick")
    health = {"command": ["test", "!", "-e", str(sick)], "interval": "1h", "timeout": "1m"}
    entry = web(command=["sleep", "1000"], health=health | {"on_failure": on_failure}, **fields)
    assert release(cluster, entry).returncode == 0
    assert release(cluster, entry | {"ready": {"timeout": "200ms"}}).returncode == 0
    sick.touch()
    return sick


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("on_failure", ["stop", "unready"])
def test_no_step_of_a_rolling_restart_passes_before_its_health_check(cluster, on_failure):
    sick = deploy_then_fall_sick(cluster, on_failure, count=2)
    before = pids(cluster)
    done = cluster.run("restart", "web")
    assert done.returncode == 6 and "health check failed" in done.stdout + done.stderr, done
    assert len(pids(cluster) & before) == 1
    if on_failure == "unready":
        [late] = [child for child in cluster.children() if not child["ready"]]
        assert (late["state"], late["failure"]) == ("starting", "start_timeout")
        cluster.kill("agent-n1")
        sick.unlink()
        recovered = cluster.wait_state(late["name"], "running")
        assert (recovered["pid"], recovered["failure"]) == (late["pid"], None)


@pytest.mark.cluster(servers=1, agents=2)
def test_a_surge_replica_that_stays_unready_fails_a_restart_and_blocks_a_drain(cluster):
    deploy_then_fall_sick(cluster, "unready", count=1, update={"stable": "0s", "start_first": True})
    child = cluster.child("web-0")
    restart = cluster.run("restart", "web-0")
    assert restart.returncode != 0 and "restart was cancelled" in restart.stderr, restart
    drain = cluster.run("node", "drain", child["node"])
    assert drain.returncode == 13 and "web-0.next" in drain.stderr, drain
    assert cluster.child("web-0")["pid"] == child["pid"]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_release_of_only_a_health_check_waits_for_that_check(cluster):
    assert release(cluster, web(count=2)).returncode == 0
    before = pids(cluster)
    done = release(cluster, web(count=2, health=HEALTH | {"headers": {}, "status": 301}))
    assert done.returncode == 0, done.stderr
    assert pids(cluster) == before
    done = release(cluster, web(count=2, health=HEALTH | {"headers": {}}))
    assert done.returncode != 0
    assert "status 301: a redirect does not pass" in done.stdout + done.stderr
    assert len(pids(cluster) & before) == 1


@pytest.mark.cluster(servers=1, agents=1)
def test_the_health_check_follows_ready_and_the_hooks_even_across_agents(cluster):
    hooked, healthy = (pathlib.Path(cluster.directory, name) for name in ("hooked", "healthy"))
    program = (
        "import os, signal, socket; end = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); "
        "end.sendto(b'READY=1', os.environ['NOTIFY_SOCKET']); signal.pause()"
    )
    spec = {
        "name": "db",
        "command": ["/usr/bin/python3", "-Sc", program],
        "ready": {"type": "notify", "timeout": "1h"},
        "hooks": {"after_start": [{"command": ["touch", str(hooked)]}]},
        "health": {"command": ["test", "-e", str(healthy)], "interval": "1h", "timeout": "1m"},
    }
    cluster.put(spec, wait=None)
    wait_until("the hook has run", hooked.exists)
    wait_until("the check fails", lambda: "command '" in cluster.child("db")["reason"])
    assert cluster.child("db")["state"] == "starting"
    cluster.kill("agent-n1")
    healthy.touch()
    assert cluster.wait_state("db", "running")["incarnation"] == 1


@pytest.mark.cluster(servers=1, agents=0)
def test_a_port_on_loopback_must_be_local_and_is_then_not_published(cluster):
    agent = cluster.new_agent("far")
    agent.flags = ["--advertise", "127.0.0.77"]
    agent.start()
    cluster.put({k: v for k, v in web("127.0.0.1").items() if k != "update"}, wait=None)
    wait_until("it is explained", lambda: "'local_ports'" in cluster.child("web")["reason"])
    assert not cluster.child("web")["ready"]

    local = web("127.0.0.1", ports={"http": 0, "public": 0}, local_ports=["http"])
    done = release(cluster, local)
    assert done.returncode == 0, done.stderr
    ports = cluster.child("web")["ports"]
    name = cluster.api("GET", "/v1/names/web")
    assert name["ports"] == {"public": ports["public"]}
    assert name["local_ports"] == {"http": ports["http"]}
    targets = cluster.api("GET", "/v1/targets/children")
    assert [target["targets"] for target in targets] == [[f"127.0.0.77:{ports['public']}"]]
    source = pathlib.Path(cluster.directory, "template")
    source.write_text("{{#name web}}{{ports.http|none}} {{local_ports.http}}{{/name}}")
    assert cluster.run("template", str(source)).stdout == f"none {ports['http']}"
    agent.stop()
