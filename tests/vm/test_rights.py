"""What children and tokens may do on a machine that was set up as the README describes."""

import ast
import json

import pytest

from tests.lib.harness import remark
from tests.vm.guest_cluster import NewMachine
from tests.vm.image import GUEST_ADDRESS

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]

SECRET = "only-an-example"
# Root makes this list, because a child could guess names in a directory that it cannot list.
LIST_TARGETS = """{
    find /etc/brood /var/lib/brood* /run/brood* /root/.config /var/log/journal ! -type l
    for pid in $(pgrep 'brood|sleep'); do ls -d /proc/$pid/environ /proc/$pid/cmdline; done
    ss -Hxlp | awk '/brood/ && $5 ~ /^@/ { print $5 }'
} >/run/targets"""
# Prints what it can read from each target, and the files and directories that it could change.
READER = r"""
import os, socket, stat

def ask(address, kind):
    with socket.socket(socket.AF_UNIX, kind) as peer:
        peer.settimeout(3)
        peer.connect(address)
        try:
            peer.send(b"{}\n")
            return peer.recv(1 << 16)
        except OSError:
            return b""

found = {"files": {}, "sockets": {}, "writable": []}
for path in open("/run/targets").read().splitlines():
    try:
        if path[0] == "@" or stat.S_ISSOCK(os.stat(path).st_mode):
            address = "\0" + path[1:] if path[0] == "@" else path
            for kind in (socket.SOCK_STREAM, socket.SOCK_SEQPACKET, socket.SOCK_DGRAM):
                try:
                    found["sockets"][path] = ask(address, kind)
                except OSError:
                    pass
            continue
        if os.access(path, os.W_OK):
            found["writable"].append(path)
        found["files"][path] = open(path, "rb").read(1 << 16)
    except OSError:
        pass
found["environment"] = dict(os.environ)
print(found)
"""
# Runs the body of each call as a shell command, and replies with its exit code and output.
WORKER = """
import json, os, socket, subprocess
channel = socket.socket(socket.AF_UNIX)
channel.connect(os.environ["BROOD_CHANNEL_SOCKET"])
for text in channel.makefile("rb"):
    line = json.loads(text) if text.strip() else {}
    if "id" in line:
        body = subprocess.getstatusoutput(line.get("body") or "true")
        reply = {"type": "reply", "id": line["id"], "body": body}
        channel.sendall(json.dumps(reply).encode() + b"\\n")
"""


def dynamic_user_of_program(guest, program):
    return "brood-" + guest.run(f"ps -o uid:20= -C {program}")


def output_of_child(cluster, name, *command, **fields):
    """Runs the command in a child, and returns all that it has printed."""
    script = 'cd "$BROOD_DATA_DIR"; "$@" >partial 2>&1; mv partial output; exec tail -f /dev/null'
    cluster.deploy(name=name, command=["sh", "-c", script, "sh", *command], **fields)
    path = f"/var/lib/brood-agent/data/{name}/output"
    return cluster.wait(f"{name} has finished", lambda: cluster.guest.run(f"cat {path}"))


@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=NewMachine)
def test_the_services_start_only_after_init_and_a_child_gets_a_named_user(cluster):
    guest = cluster.guest
    for unit in ("brood-server", "brood-agent"):
        guest.run(f"! systemctl enable --now {unit}")
        assert guest.unit(unit, "ActiveState") == "failed"
        assert "brood init" in guest.run(f"journalctl --sync; journalctl --unit {unit}")
    guest.run("brood init; brood run web -- sleep infinity")
    assert guest.run("ps -o user:20= -C sleep") == dynamic_user_of_program(guest, "sleep")


@pytest.mark.timeout(900)
def test_a_default_child_obtains_no_credential(cluster):
    guest = cluster.guest
    cluster.deploy(
        name="other",
        command=["sleep", "infinity"],
        isolation=True,
        channel=True,
        secrets={"PASSWORD": SECRET},
        api={"read": "all"},
        hooks={"after_stop": [{"command": ["true"]}]},
    )
    child_token = guest.run("cat /run/brood-agent/api/other@*")
    keys = guest.run("head -qn1 /etc/brood/*.key /var/lib/brood/local-token").split()
    credentials = {SECRET, cluster.token, child_token, "PRIVATE KEY", *keys}
    assert len(credentials) == 7
    patterns = f"-e {SECRET} -e '{cluster.token}' -e '{child_token}'"
    assert guest.run(f"grep -rlF -D skip {patterns} /var/lib/brood* || test $? = 1") == ""

    guest.run(LIST_TARGETS)
    output = output_of_child(cluster, "reader", "python3", "-c", READER)
    found = ast.literal_eval(output)
    remark(f"{guest.run('wc -l </run/targets')} targets; read: {', '.join(found['files'])}")
    remark(f"sockets: {found['sockets']}")
    assert [text for text in credentials if text in output] == []
    assert found["writable"] == []
    assert not any(found["sockets"].values())
    assert not any(path.endswith(("status.sock", "reload.sock")) for path in found["sockets"])

    server, agent = cluster.url(), f"https://{GUEST_ADDRESS}:4702"
    requests = [
        f"{server}/v1/tokens",
        f"{server}/v1/children/other",
        f"{server}/v1/cluster/snapshot",
        f"{server}/v1/tokens/bootstrap --json {{}}",
        f"{server}/v1/join --json {{}}",
        f"{agent}/metrics",
    ]
    script = "".join(f"curl -sko /dev/null -w '%{{http_code}} ' {each}; " for each in requests)
    script += "brood token ls >/dev/null 2>&1 && echo admin; id -un"
    *statuses, user = output_of_child(cluster, "caller", "sh", "-c", script).split()
    assert user.startswith("brood-")
    assert len(statuses) == len(requests)
    assert set(statuses) <= {"401", "403", "409"}, statuses

    # The same program finds everything when it is root. It must not ask the agent to reload.
    guest.run("sed -i '/reload.sock/d' /run/targets")
    output = output_of_child(cluster, "control", "python3", "-c", READER, user="root")
    # Root's token is in no file. It is derived from the server's private key.
    assert [text for text in credentials if text not in output] == [cluster.token]


@pytest.mark.timeout(900)
def test_two_keys_with_their_own_users_cannot_reach_each_others_data(cluster):
    def run(key, command):
        path = f"/v1/services/notes/keys/{key}/call?timeout_ms=120000"
        return cluster.api("POST", path, json.dumps(command), timeout=150)

    cluster.deploy(
        name="notes",
        count="on_demand",
        isolation=True,
        channel=True,
        command=["python3", "-c", WORKER],
        directories=[{"type": "state", "path": "notes/${BROOD_NAME}"}],
        secrets={"PASSWORD": SECRET},
    )
    attempts = {}
    for key in ("alice", "bob"):
        pid, *places = run(key, "echo $PPID $BROOD_DATA_DIR $STATE_DIRECTORY /tmp")[1].split()
        assert len(places) == 3
        for place in places:
            assert run(key, f"echo private >{place}/{key}") == [0, ""]
        attempts[key] = [
            *(f"cat {place}/{key}" for place in places),
            f"touch {places[1]}/new",
            f"cat /proc/{pid}/environ",
            f"cat /proc/{pid}/root/tmp/{key}",
            f"ls /proc/{pid}/fd",
            f"kill -0 {pid}",
        ]
    for owner, other in (("alice", "bob"), ("bob", "alice")):
        for command in attempts[owner]:
            assert run(owner, command)[0] == 0, command
            assert run(other, command)[0] != 0, command


@pytest.mark.timeout(1200)
def test_the_postgresql_recipe_deploys_with_a_token_without_the_root_right(cluster):
    guest = cluster.guest
    guest.run("pg_createcluster --start-conf manual 17 main -- --no-sync", 600)
    cluster.cli("node", "set", "guest", "--label", "postgresql-data=yes")
    token = cluster.cli("token", "create", "ci", "--deploy", "all", "--user", "postgres").strip()
    as_root = {"command": ["true"], "user": "root"}
    bearer = {"Authorization": f"Bearer {token}"}
    cluster.api("PUT", "/v1/children/root", as_root, status=403, headers=bearer)

    recipe = "/usr/share/doc/brood/examples/daemons/postgresql.yaml"
    guest.run(f"BROOD_TOKEN={token} brood apply -f {recipe} --var version=17")
    psql = "runuser -u postgres -- psql -Atc"
    guest.run(f"{psql} 'create table kept as select 42'")
    cluster.cli("restart", "postgresql")
    assert guest.run(f"{psql} 'table kept'") == "42"
