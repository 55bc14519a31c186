"""Isolated workloads and keys have their own users, and keep their own files. Their networks and
limits are tested in partitions/test_tenants.py."""

import contextlib
import json
import pathlib
import random

import pytest

from tests.lib.cluster import SHORT_LEASE_MS, child_path, file_name
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.children.test_runner_features import node_in, require_wrapper
from tests.system.e2e.children.test_storage import SQUASHED, Machine, make_directory
from tests.system.e2e.security.test_authorization import holder

pytestmark = [pytest.mark.root, pytest.mark.timeout(180)]

# Runs each message as a shell script, and replies with its exit code and output.
SHELL = """
import json, os, subprocess
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "message":
        body = subprocess.getstatusoutput("set -e; " + message["body"]["script"])
        reply = {"type": "reply", "id": message["id"], "body": body}
        os.write(3, json.dumps(reply).encode() + b"\\n")
"""
ENTRY = {
    "command": ["/usr/bin/python3", "-Sc", SHELL],
    "channel": True,
    "isolation": True,
    "update": {"stable_ms": 0},
}
ANN, BOB = "/v1/services/room/keys/ann", "/v1/services/room/keys/bob"
APP = "/v1/names/app"
FIRST_UID = 0x70000000
STATE = [{"type": "state", "path": "tenants/${BROOD_NAME}"}]


@pytest.fixture(autouse=True)
def require_namespaces():
    require_wrapper("unshare", "--mount", "--ipc", "setpriv", f"--reuid={FIRST_UID}")


@pytest.fixture
def var_lib(cluster):
    """Starts the node n1, and yields the directory that is its /var/lib. The agent's data is there
    too, because a private /tmp would hide it from the children in any case."""
    directory = pathlib.Path(cluster.data, "lib")
    directory.mkdir()
    directory.chmod(0o755)
    agent = cluster.new_agent("n1")
    agent.flags = ["--data-dir", "/var/lib/agent"]
    # The locks in /run go by path, so they would conflict with those of concurrent tests.
    script = 'mount --bind "$0" /var/lib && mount -n -t tmpfs -o mode=755 none /run && exec "$@"'
    agent.wrapper = ["unshare", "--mount", "sh", "-c", script, str(directory)]
    agent.start()
    try:
        wait_until("the node is ready", lambda: cluster.node("n1")["state"] == "ready")
        yield directory
    finally:
        agent.stop()


def deploy(cluster, name, headers=None, status=(200, 201), **fields):
    if name == "room":
        fields["count"] = "on_demand"
    path = f"/v1/services/{name}?wait"
    return cluster.api("PUT", path, ENTRY | fields, status, headers=headers, timeout=120)


def attempt(cluster, who, script):
    return cluster.api("POST", who + "/call?timeout_ms=60000", {"script": script}, timeout=70)


def shell(cluster, who, script):
    code, output = attempt(cluster, who, script)
    assert code == 0, f"{who}: {script}: {output}"
    return output


def uid_of(cluster, who):
    return int(shell(cluster, who, "id -u"))


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_two_keys_cannot_reach_each_other(cluster, var_lib):
    deploy(
        cluster,
        "room",
        directories=STATE,
        secrets={"PASSWORD": "confidential"},
        api={"read": "all"},
        ready={"command": ["/bin/sh", "-c", "id -u >/tmp/checked"]},
    )
    assert FIRST_UID <= uid_of(cluster, ANN) != uid_of(cluster, BOB) >= FIRST_UID
    shell(cluster, ANN, 'test "$(id -un) $(id -Gn) $(id -u)" = "$USER $USER $(cat /tmp/checked)"')
    shell(cluster, ANN, "grep 'NoNewPrivs:.1' /proc/self/status; test $(umask) = 0022")
    places = "$HOME $STATE_DIRECTORY /tmp /var/tmp /dev/shm"
    files = shell(cluster, ANN, f"umask 0; for d in {places}; do echo $d/ann | tee $d/ann; done")
    files += shell(cluster, ANN, "chmod 755 $HOME; echo; echo $BROOD_TOKEN_FILE")
    pid = shell(cluster, ANN, "echo $PPID")
    segment = shell(cluster, ANN, "ipcmk -M 1 -p 0666").split()[-1]
    for script in (
        *(f"cat {file}" for file in files.split()),
        f"grep -c confidential /proc/{pid}/environ",
        f"readlink /proc/{pid}/fd/3",
        f"ls /proc/{pid}/root/tmp",
        f"kill -0 {pid}",
        f"ipcs -m -i {segment} | grep cuid",
    ):
        shell(cluster, ANN, script)
        assert attempt(cluster, BOB, script)[0] != 0, script

    token = holder(cluster, "ci", "deploy all")
    deploy(cluster, "app", token, artifacts=[{"text": "private", "to": "settings"}])
    settings = shell(cluster, APP, "grep -l private $BROOD_ARTIFACTS/settings")
    assert attempt(cluster, BOB, f"cat {settings}")[0] != 0
    for user in (uid_of(cluster, ANN), f"nobody:{uid_of(cluster, ANN)}"):
        deploy(cluster, "thief", token, 403, isolation=False, user=str(user))

    for fields in ({"isolation": False, "user": "root"}, {}) * 2:
        deploy(cluster, "app", directories=STATE, **fields)
        shell(cluster, APP, "echo | tee -a $BROOD_DATA_DIR/f $STATE_DIRECTORY/f")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_exec_has_the_user_environment_and_sandbox_of_a_key(cluster, var_lib):
    deploy(
        cluster,
        "room",
        directories=STATE + [{"type": "runtime", "path": "${BROOD_NAME}"}],
        secrets={"PASSWORD": "confidential"},
        ports={"http": 0},
        env={"URL": "http://localhost:${BROOD_PORT_HTTP}"},
        artifacts=[{"text": "private", "to": "settings"}],
        cwd="${BROOD_ARTIFACTS}",
        on_demand={"idle_ms": 0},
    )
    files = "$HOME/f $STATE_DIRECTORY/f $RUNTIME_DIRECTORY/f /tmp/f /dev/shm/f"
    name = shell(cluster, ANN, f"echo $BROOD_NAME | tee {files}")
    describe = (
        f"id; umask; pwd; cat settings {files}; grep NoNewPrivs /proc/self/status;"
        "readlink /proc/self/ns/ipc; env | grep -v ^BROOD_CHANNEL | sort"
    )
    seen = brood(
        cluster,
        "exec",
        "--no-stdin",
        "room/ann",
        "--",
        "sh",
        "-ec",
        "cat /dev/stdin;" + describe,
    )
    assert seen.splitlines() == shell(cluster, ANN, describe).splitlines()
    assert "PASSWORD=confidential" in seen
    terminal = brood(
        cluster,
        "exec",
        "--no-stdin",
        "-t",
        name,
        "--",
        "sh",
        "-c",
        "stat -c %u.%a $(tty) >/dev/tty",
    )
    assert terminal.strip() == f"{uid_of(cluster, ANN)}.600"


@pytest.mark.cluster(servers=1, agents=2)
def test_replicas_and_a_similar_job_share_a_user_on_all_nodes(cluster):
    deploy(cluster, "app", count="per_node")
    uid = uid_of(cluster, APP + "-n1")
    assert uid == uid_of(cluster, APP + "-n2")
    like = ("run", "--like", "app")
    assert uid == int(brood(cluster, *like, "--", "id", "-u")) >= FIRST_UID
    assert brood(cluster, *like, "--user", "nobody", "--", "id", "-un") == "nobody\n"

    refusal = deploy(cluster, "both", status=400, user="nobody")
    assert refusal["field"] == "/user", refusal
    implied = {"isolation": None, "expose": True}
    for name, fields, field in (
        ("room", {"user_of": "app"}, "/user_of"),
        ("room", implied | {"user": "nobody"}, "/user"),
        ("plain", {"isolation": None, "limits": {"disk_bytes": 1 << 30}}, "/limits/disk_bytes"),
        ("plain", {"isolation": {"enabled": False, "network": "none"}}, "/isolation"),
        ("plain", {"isolation": {"network": "none"}, "api": {"read": "all"}}, "/isolation/network"),
        ("plain", {"isolation": {"network": "host", "allow": ["10.0.0.1"]}}, "/isolation/allow"),
        ("plain", {"isolation": {"network": "none", "allow": ["10.0.0.1"]}}, "/isolation/allow/0"),
        ("plain", {"isolation": {"allow": ["10.0.0.1"] * 33}}, "/isolation/allow"),
        ("plain", {"isolation": {"allow": ["10.0.0.1", "db:5432"]}}, "/isolation/allow/1"),
        ("plain", {"isolation": {"allow": ["127.0.0.1"]}}, "/isolation/allow/0"),
        ("plain", {"isolation": {"allow": ["169.254.169.254:80"]}}, "/isolation/allow/0"),
    ):
        assert deploy(cluster, name, status=400, **fields)["field"] == field
    refusal = deploy(cluster, "room", status=400, directories=[{"path": "common"}])
    assert refusal["field"] == "/directories/0/path", refusal


def plan_warnings(cluster, **fields):
    manifest = json.dumps(ENTRY | {"name": "room", "count": "on_demand"} | fields)
    return cluster.run("apply", "--dry-run", "-f", "-", stdin=manifest).stderr


WITHOUT_CAPABILITY = "setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin"


@pytest.mark.parametrize(
    "wrapper, reason",
    [
        ("setpriv --reuid=1 --regid=1 --clear-groups", "does not run as root"),
        (WITHOUT_CAPABILITY, "CAP_SYS_ADMIN"),
    ],
    ids=["user", "capability"],
)
@pytest.mark.cluster(servers=1, agents=0, installed=True)
def test_an_open_agent_that_cannot_isolate_runs_the_child_and_the_plan_says_so(
    cluster, wrapper, reason
):
    require_wrapper(*wrapper.split())
    with node_in(cluster, wrapper.split()):
        warnings = plan_warnings(cluster)
        assert "runs without isolation" in warnings and reason in warnings, warnings
        cluster.put({"name": "app", "command": ["sleep", "600"], "isolation": True})


@pytest.mark.cluster(servers=1, agents=1)
def test_the_plan_says_that_an_open_cluster_isolates_only_on_request(cluster):
    assert "not isolated in an open cluster" in plan_warnings(cluster, isolation=None, expose=True)
    assert "isolat" not in plan_warnings(cluster, expose=True)
    assert "isolat" not in plan_warnings(cluster, isolation=False, expose=True)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_secured_agent_that_cannot_isolate_starts_no_unprotected_key(cluster):
    require_wrapper(*WITHOUT_CAPABILITY.split())
    agent = cluster.new_agent("n1")
    agent.wrapper = WITHOUT_CAPABILITY.split()
    agent.start()
    try:
        wait_until("the node is ready", lambda: cluster.node("n1")["state"] == "ready")
        fields = {"isolation": None, "expose": True}
        assert "cannot start on 'n1'" in plan_warnings(cluster, **fields)
        assert "CAP_SYS_ADMIN" in deploy(cluster, "room", status=409, **fields)["detail"]
        assert "CAP_SYS_ADMIN" in cluster.api("PUT", ANN, status=503, timeout=70)["detail"]
    finally:
        agent.stop()


@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_a_key_keeps_a_user_that_a_backup_lacks(cluster):
    deploy(cluster, "room")
    backup = f"{cluster.directory}/backup"
    brood(cluster, "snapshot", "save", backup)
    uid = uid_of(cluster, ANN)
    name = cluster.api("PUT", ANN)["name"]
    cluster.restore(backup)
    brood(cluster, "nodes", "confirm-list")
    brood(cluster, "restart", name)
    assert uid_of(cluster, ANN) == uid
    assert abs(uid_of(cluster, BOB) - uid) > 1_000_000


@pytest.mark.cluster(servers=1, agents=0)
def test_a_key_keeps_its_files_when_it_moves_on_a_share_with_root_squash(cluster):
    share = make_directory(pathlib.Path(cluster.directory, "share"), 0o1777)
    with contextlib.ExitStack() as stack:
        for node in ("a", "b"):
            machine = Machine(cluster, node, SQUASHED)
            stack.callback(machine.agent.stop)
            machine.mount(share)
        directory = {"type": "state", "path": "shared/${BROOD_NAME}", "shared": True}
        # These agents are squashed on their own disks too, so they could not save any files.
        deploy(cluster, "room", directories=[directory], files="disposable")
        first = shell(cluster, ANN, "echo $BROOD_NODE | tee $STATE_DIRECTORY/f")
        brood(cluster, "drain", first)
        assert shell(cluster, ANN, "echo $BROOD_NODE") != first
        (file,) = share.glob("*/f")
        script = f"cat /var/lib/shared/{file.relative_to(share)}"
        assert shell(cluster, ANN, script) == first
        assert "No such file" in attempt(cluster, BOB, script)[1]


@pytest.mark.cluster(servers=1, agents=0)
def test_a_key_does_not_set_aside_the_directory_of_another_workload(cluster, var_lib):
    deploy(cluster, "room")
    name = file_name(shell(cluster, ANN, "echo $BROOD_NAME"))
    confined = {**STATE[0], "confined": True}
    deploy(cluster, "app", directories=[{**confined, "path": f"tenants/{name}"}])
    shell(cluster, APP, "touch $STATE_DIRECTORY/f")
    # A deleted key has left this stamp, but failed before it created the directory.
    tenants = var_lib / "brood-children/tenants"
    (tenants / f".{name}@").symlink_to(f"{name}@1")
    brood(cluster, "rm", "room", "--purge")
    deploy(cluster, "room", directories=[confined])
    refusal = cluster.api("PUT", ANN, status=503, timeout=70)
    assert "belongs to uid" in refusal["detail"]
    assert (tenants / name / "f").exists()


class Tenants:
    """A workload and two keys, and operations after which each must have its user and its files."""

    def __init__(self, cluster, var_lib):
        self.cluster, self.var_lib = cluster, var_lib
        self.token = holder(cluster, "ci", "deploy all")
        self.uids, self.notes, self.used = {}, {}, set()
        self.deploy()

    def deploy(self, **fields):
        for name in ("app", "room"):
            deploy(self.cluster, name, self.token, directories=STATE, **fields)

    def check_files(self):
        script = "for d in $BROOD_DATA_DIR $STATE_DIRECTORY; do printf x >>$d/f; cat $d/f; done"
        for who in (APP, ANN, BOB):
            self.notes[who] = self.notes.get(who, "") + "xx"
            assert shell(self.cluster, who, script) == self.notes[who], who

    def check(self):
        self.check_files()
        for who in (APP, ANN, BOB):
            uid = uid_of(self.cluster, who)
            assert who in self.uids or uid not in self.used, f"{who} has a used uid"
            assert self.uids.setdefault(who, uid) == uid, f"{who} has another uid"
            self.used.add(uid)

    def switch_user(self):
        self.deploy(isolation=False, user="nobody")
        self.check_files()
        self.deploy()

    def create_the_workload_again(self):
        brood(self.cluster, "rm", "--purge", "app")
        self.deploy()

    def undo_a_removal(self):
        brood(self.cluster, "rm", "room")
        brood(self.cluster, "rollback", "room")

    def delete_a_key(self):
        name = self.cluster.api("PUT", ANN)["name"]
        self.cluster.api("DELETE", ANN, status=(200, 202, 204))
        wait_until("it is gone", lambda: self.cluster.get(child_path(name)).status == 404)
        del self.notes[ANN]
        uid = self.uids.pop(ANN)
        uid_of(self.cluster, ANN)
        kept = self.var_lib.glob(f"agent/data/{file_name(name)}@*/f")
        assert uid in [file.stat().st_uid for file in kept]

    def restart_the_agent(self):
        self.cluster.kill("agent-n1")
        brood(self.cluster, "restart", "app")
        brood(self.cluster, "restart", "room")

    OPERATIONS = (
        switch_user,
        create_the_workload_again,
        undo_a_removal,
        delete_a_key,
        restart_the_agent,
    )


@pytest.mark.parameters(rounds=1)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_users_and_files_last_through_a_random_sequence(cluster, options, var_lib):
    tenants = Tenants(cluster, var_lib)
    tenants.check()
    operations = list(Tenants.OPERATIONS) * options.rounds
    random.Random(options.seed).shuffle(operations)
    for operation in operations:
        print(operation.__name__)
        operation(tenants)
        tenants.check()


@pytest.mark.cluster(servers=3, agents=1)
def test_a_child_with_api_follows_the_servers_on_loopback(cluster):
    def relayed():
        lines = pathlib.Path(f"/proc/{pid}/net/tcp").read_text("ascii").splitlines()
        rows = [line.split() for line in lines]
        return {f"127.0.0.1:{int(row[1][-4:], 16)}" for row in rows if row[3] == "0A"}

    spec = {"name": "app", "command": ["sleep", "600"], "isolation": True, "api": {"read": "all"}}
    cluster.put(spec)
    pid = cluster.child("app")["pid"]
    servers = [server["http"] for server in cluster.api("GET", "/v1/cluster")["servers"]]
    wait_until("it can reach all servers", lambda: relayed() == set(servers))
    brood(cluster, "exec", "--no-stdin", "app", "--", "curl", "-fsS", f"{servers[2]}/livez")
    brood(cluster, "machine", "rm", "server-3")
    wait_until("it cannot reach the former one", lambda: relayed() == set(servers[:2]))
