"""Isolated keys with unified cgroups, systemd's keyring and quotas, which tests/system/partitions
may not have."""

import json
import pathlib
import re
import shlex

import pytest

from tests.lib import tenants
from tests.vm.image import GUEST_ADDRESS

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]

PROXY_PORT = 4780
NODE_SERVICES = f"""
ip address add {tenants.METADATA_ADDRESS}/32 dev lo
install -d -m 1777 /var/lib/open
systemd-run python3 -m http.server -b {tenants.METADATA_ADDRESS} 80
ip netns add lan
ip link add lan0 up type veth peer name lan1 netns lan
ip -n lan address add {tenants.PRIVATE_ADDRESS} dev lan1
ip -n lan link set lan1 up
ip -n lan route add default dev lan1
ip route add {tenants.PRIVATE_ADDRESS} dev lan0
systemd-run ip netns exec lan python3 -m http.server 80
"""
# Like a notebook server: GET /N starts a process that takes N MiB, one at a time.
NOTEBOOK = """
import http.server, json, os, signal
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        reader, writer = os.pipe()
        if (pid := os.fork()) == 0:
            kept = [b"x" * (1 << 20) for _ in range(int(self.path[1:] or 0))]
            os.write(writer, b"+")
            while kept:
                signal.pause()
            os._exit(0)
        os.close(writer)
        body = json.dumps(pid if os.read(reader, 1) else None).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
http.server.HTTPServer(("127.0.0.1", int(os.environ["BROOD_PORT_HTTP"])), Handler).serve_forever()
"""
ROOT = pathlib.Path(__file__).parents[2]
# Like most programs, it writes a few files when it starts.
WRITES_AT_START = 'd=$(mktemp -dp .) && head -c 20K /dev/zero >$d/log && exec "$@"'


def quota_commands():
    """Those of the installation guide, which the tutorial repeats."""
    guide = (ROOT / "docs/guides/installing.md").read_text().split("## Disk quotas")[1]
    commands = re.search(r"(^    .*\n)+", guide, re.MULTILINE)[0]
    assert commands in (ROOT / "docs/tutorials/production.md").read_text()
    return commands.replace("50G", "512M")


def enable_quotas(cluster):
    """The guest has joined already, so its agent's files move to the new file system."""
    cluster.guest.run(
        f"""set -e
        systemctl stop brood-agent
        mv /var/lib/brood-agent /root/before
        {quota_commands()}
        cp -a /root/before/. /var/lib/brood-agent
        systemctl start brood-agent"""
    )
    cluster.wait("the node has quotas", lambda: not cluster.node("guest")["unenforced_limits"])
    cluster.wait("the node is ready", lambda: " ready " in cluster.guest.run("brood node ls"))


def attempt(cluster, key, script):
    return cluster.run("exec", "--no-stdin", f"files/{key}", "--", "sh", "-ec", script, timeout=300)


def shell(cluster, key, script):
    done = attempt(cluster, key, script)
    assert done.returncode == 0, f"{script}: {done.stdout}{done.stderr}"
    return done.stdout


def serves(cluster, key):
    host = shlex.quote(f"Host: {key}--files.apps.test")
    return cluster.guest.run(f"curl -fsS -o /dev/null -H {host} 127.0.0.1:{PROXY_PORT}") == ""


def go_public(cluster, spec):
    cluster.guest.run(f"brood proxy enable https://apps.test --listen 0.0.0.0:{PROXY_PORT}")
    cluster.deploy(**spec)
    assert serves(cluster, "alice") and serves(cluster, "mallory")


def await_problem(cluster, words):
    def is_shown():
        return words in json.dumps(cluster.api("GET", "/v1/problems?severity=warning"))

    cluster.wait(f"a problem says '{words}'", is_shown)
    assert "files/mallory" in cluster.run("status", timeout=60).stdout


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fields", [{}, {"isolation": False}], ids=["default", "off"])
def test_a_tenant_is_refused_each_row_of_the_security_guide(cluster, fields):
    cluster.guest.run(NODE_SERVICES)
    go_public(cluster, tenants.file_server_with_listener() | fields)
    facts = tenants.prepare_victim(lambda script: shell(cluster, "alice", script), "vm")
    node = {"address": GUEST_ADDRESS, "socket": "/run/dbus/system_bus_socket", "proxy": PROXY_PORT}
    node |= {"data": "/var/lib/brood-agent/data", "settings": "/etc/brood/agent.conf"}
    tried = tenants.attempts(cluster.child("files/alice") | facts, node, "vm")
    done = {what: attempt(cluster, "mallory", script) for what, script in tried.items()}
    expected = bool(fields)
    assert {
        what: each.stderr for what, each in done.items() if (each.returncode == 0) != expected
    } == {}


@pytest.mark.timeout(1800)
def test_a_child_needs_a_right_to_use_the_proxy_and_the_proxy_can_only_visit(cluster):
    def status_for(child, *request):
        curl = ["curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}"]
        script = " ".join([*map(shlex.quote, curl), *request])
        return cluster.run(
            "exec", "--no-stdin", child, "--", "sh", "-c", script, timeout=300
        ).stdout

    go_public(cluster, tenants.FILE_SERVER)
    cluster.deploy(name="job", command=["sleep", "infinity"])
    cluster.deploy(name="front", command=["sleep", "infinity"], api={"visit": "all"})
    visit = "-H 'Host: alice--files.apps.test'", f"127.0.0.1:{PROXY_PORT}"
    assert (status_for("job", *visit), status_for("front", *visit)) == ("403", "200")
    call = '-H "Authorization: Bearer $(cat $BROOD_TOKEN_FILE)"', "--json {}"
    url = '"$(head -n 1 $BROOD_ADDR_FILE)/v1/names/job/call"'
    assert status_for("proxy-guest", *call, url) == "403"


@pytest.mark.timeout(1800)
def test_a_tenant_exhausts_each_limit_in_turn(cluster):
    go_public(cluster, tenants.FILE_SERVER)
    alice = cluster.child("files/alice")
    for limit in ("processes", "memory", "output", "disk"):
        script, words = tenants.EXHAUSTION[limit]
        assert serves(cluster, "mallory")
        attempt(cluster, "mallory", script)
        await_problem(cluster, words)
        assert serves(cluster, "alice") and serves(cluster, f"new-{limit}")
        cluster.expect_undisturbed(alice)


def start_process(cluster, key, mib):
    """Returns the pid of a new process of the key, or None if it is killed before it has `mib`."""
    call = f"curl -fsS -H 'Host: {key}--files.apps.test' 127.0.0.1:{PROXY_PORT}/{mib}"
    return json.loads(cluster.guest.run(call))


def oom_score(cluster, pid):
    """Fails if the process has ended."""
    return int(
        cluster.guest.run(f"grep -q ^VmRSS /proc/{pid}/status && cat /proc/{pid}/oom_score_adj")
    )


def deploy_notebooks(cluster, limit_bytes, **fields):
    command = ["/usr/bin/python3", "-Sc", NOTEBOOK]
    limits = {"memory_bytes": limit_bytes}
    go_public(cluster, tenants.FILE_SERVER | {"command": command, "limits": limits} | fields)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fields", [{}, {"isolation": False}], ids=["default", "off"])
def test_at_the_memory_limit_only_the_greedy_process_ends(cluster, fields):
    deploy_notebooks(cluster, 96 << 20, **fields)
    alice, mallory = cluster.child("files/alice"), cluster.child("files/mallory")
    assert "memory:cgroup2" in mallory["limits_in_force"]
    kernel = start_process(cluster, "mallory", 4)
    if not fields:
        shell(cluster, "mallory", "head -c 32M /dev/zero >/tmp/kept")  # which no kill frees
        runner = cluster.guest.run(f"awk '/^PPid/ {{ print $2 }}' /proc/{mallory['pid']}/status")
        assert oom_score(cluster, runner) == 0

    assert start_process(cluster, "mallory", 200) is None
    await_problem(cluster, "memory limit of 96 MiB")
    assert oom_score(cluster, kernel) == 500 and serves(cluster, "mallory")
    cluster.expect_undisturbed(mallory)
    cluster.expect_undisturbed(alice)

    cluster.guest.run(f"kill -9 {mallory['pid']}")
    ended = cluster.wait("the exit is known", lambda: cluster.child("files/mallory")["last_exit"])
    assert (ended["signal"], ended["oom"]) == ("SIGKILL", False)


@pytest.mark.timeout(1800)
def test_a_key_whose_limit_exceeds_the_node_loses_only_its_largest_process(cluster):
    # With idle 0, no key gives way while the memory is short.
    deploy_notebooks(cluster, 8 << 30, on_demand={"idle_ms": 0})
    alice, mallory = cluster.child("files/alice"), cluster.child("files/mallory")
    assert start_process(cluster, "mallory", 2000) is None
    await_problem(cluster, "its node ran out of memory")
    cluster.expect_undisturbed(mallory)
    cluster.expect_undisturbed(alice)
    node = cluster.node(mallory["node"])
    assert 0 < node["resources"]["free_memory_bytes"] <= node["memory_bytes"]


@pytest.mark.timeout(1800)
def test_a_quota_fails_the_write_but_never_the_start(cluster):
    enable_quotas(cluster)
    spec = tenants.FILE_SERVER | {"limits": {"disk_bytes": 8 << 20}}
    spec["command"] = ["/bin/sh", "-c", WRITES_AT_START, "sh", *spec["command"]]
    go_public(cluster, spec)
    mallory = cluster.child("files/mallory")
    assert "disk:quota" in mallory["limits_in_force"]
    refusal = attempt(cluster, "mallory", "for n in 1 2 3; do head -c 3M /dev/zero >$HOME/$n; done")
    assert "quota exceeded" in refusal.stderr
    await_problem(cluster, "disk limit of 8 MiB")
    shell(cluster, "alice", "head -c 3M /dev/zero >$HOME/1")
    shell(cluster, "mallory", "rm $HOME/1; echo more >$HOME/more")
    cluster.expect_undisturbed(mallory)

    def restart():
        assert cluster.run("restart", "files/mallory", timeout=300).returncode == 0
        assert serves(cluster, "mallory")

    # It uses up the inodes and the blocks, and then each allowance.
    fill = "d=$(mktemp -up .); n=0; while true >$d$n; do n=$((n+1)); done; cat /dev/zero >>big"
    shell(cluster, "mallory", "touch big")
    for _ in range(3):
        attempt(cluster, "mallory", fill)
        assert "quota exceeded" in attempt(cluster, "mallory", "head -c 3M /dev/zero >>big").stderr
        restart()
    assert int(shell(cluster, "mallory", "du -sm . | cut -f1")) <= 8 + 6

    # The saved files, which exceed a lowered limit, are restored.
    cluster.deploy(**spec | {"limits": {"disk_bytes": 1 << 20}})
    assert cluster.run("stop", "files/mallory", timeout=300).returncode == 0
    cluster.guest.run("rm -r /var/lib/brood-agent/data/*mallory*")
    assert cluster.run("start", "files/mallory", timeout=300).returncode == 0
    assert serves(cluster, "mallory")
    shell(cluster, "mallory", "test -s big; rm -r -- *")
    cluster.wait(
        "it can write", lambda: attempt(cluster, "mallory", "seq 99999 >a").returncode == 0
    )
