"""Directories on shared storage, and those of a token that may not deploy as root.

Each agent has its own mount namespace, in which /var/lib and /run are scratch directories."""

import os
import pathlib
import pwd
import signal
import stat
import subprocess

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster

pytestmark = pytest.mark.timeout(180)

USER = pwd.getpwnam("daemon")
OTHER_USER = pwd.getpwnam("nobody")
# Like a squashed root, this one can neither enter nor change another user's private directory.
SQUASHED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search,-fowner"]
WRITER = 'echo "$BROOD_NODE" >>"$STATE_DIRECTORY/starts" && exec sleep 1000'


class Machine:
    """A running agent. `state` and `run` are its /var/lib and /run, as seen from outside."""

    def __init__(self, cluster, name, wrapper=()):
        if subprocess.run(["unshare", "--mount", "true"], check=False).returncode != 0:
            pytest.skip("needs a mount namespace")
        for path in (cluster.directory, cluster.data):
            os.chmod(path, 0o755)
        self.state = make_directory(pathlib.Path(cluster.directory, f"{name}-state"))
        self.run = make_directory(pathlib.Path(cluster.directory, f"{name}-run"))
        make_directory(self.state / "shared")
        mounts = (
            f'mount -n --bind {self.state} /var/lib; mount -n --bind {self.run} /run; exec "$@"'
        )
        self.agent = cluster.new_agent(name)
        self.agent.wrapper = ["unshare", "--mount", "sh", "-ec", mounts, "sh", *wrapper]
        self.agent.start()
        wait_until(f"{name} is ready", lambda: cluster.node(name)["state"] == "ready")

    def call(self, *command):
        enter = ["nsenter", "--mount", "--root", f"--target={self.agent.process.pid}"]
        subprocess.run([*enter, *command], check=True)

    def mount(self, share):
        self.call("mount", "-n", "--bind", share, "/var/lib/shared")

    def unmount(self):
        self.call("umount", "-n", "--lazy", "/var/lib/shared")


@pytest.fixture(name="start_node")
def start_node_fixture(cluster):
    """A function that starts a Machine, which is stopped after the test."""
    machines = []

    def start(name, wrapper=()):
        machines.append(Machine(cluster, name, wrapper))
        return machines[-1]

    yield start
    for machine in machines:
        machine.agent.stop()


def make_directory(path, mode=0o755, owner=None):
    path.mkdir()
    path.chmod(mode)
    if owner is not None:
        os.chown(path, owner.pw_uid, owner.pw_gid)
    return path


def owner_and_mode(path):
    return path.stat().st_uid, stat.S_IMODE(path.stat().st_mode)


def writer(name, path, user=USER, **directory):
    return {
        "name": name,
        "user": user.pw_name,
        "command": ["/bin/sh", "-c", WRITER],
        "directories": [{"type": "state", "path": path, **directory}],
    }


def wait_starts(directory, *nodes):
    starts = directory / "starts"
    wait_until(f"starts on {nodes}", lambda: tuple(starts.read_text().split()) == nodes)


def wait_problem(cluster, code, words):
    wait_until(f"{code}: {words}", lambda: words in cluster.problems().get(code, ""))


def brood(cluster, *arguments):
    done = cluster.run(*arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


@pytest.mark.cluster(servers=1, agents=0)
def test_a_child_starts_only_where_its_shared_directory_is_mounted(cluster, start_node):
    share = make_directory(pathlib.Path(cluster.directory, "share"))
    first = start_node("a")
    cluster.put(writer("db", "shared/db", shared=True), wait=None)
    wait_problem(cluster, "data_unavailable", "no file system is mounted")
    first.mount(share)
    wait_starts(share / "db", "a")
    assert owner_and_mode(share / "db") == (USER.pw_uid, 0o700)

    # The node restarts it by itself.
    pid = cluster.wait_state("db", "running")["pid"]
    first.unmount()
    os.kill(pid, signal.SIGKILL)
    wait_problem(cluster, "data_unavailable", "no file system is mounted")
    first.mount(share)
    wait_starts(share / "db", "a", "a")
    assert not any((first.state / "shared").iterdir())

    # The scheduler's first choice has another share.
    wrong = make_directory(pathlib.Path(cluster.directory, "wrong"))
    start_node("b").mount(wrong)
    start_node("c").mount(share)
    brood(cluster, "drain", "a")
    assert cluster.child("db")["node"] == "c"
    wait_starts(share / "db", "a", "a", "c")
    assert not any(wrong.iterdir())
    assert "data_left_behind" not in [event["type"] for event in cluster.events()]
    assert "storage_undeclared" not in cluster.problems()

    cluster.wait_state("db", "running")
    brood(cluster, "child", "move", "db", "b", "--rebind", "--no-wait")
    wait_starts(wrong / "db", "b")

    cluster.wait_state("db", "running")
    drain = cluster.run("drain", "b")
    assert drain.returncode == 5 and "data is missing" in drain.stderr, drain


@pytest.mark.cluster(servers=1, agents=0)
def test_a_job_finds_the_share_and_an_undeclared_one_is_reported(cluster, start_node):
    share = make_directory(pathlib.Path(cluster.directory, "share"))
    start_node("a")
    start_node("b").mount(share)
    cluster.put({**writer("job", "shared/job", shared=True), "restart": "temporary"}, wait=None)
    wait_starts(share / "job", "b")
    fenced = {**writer("log", "shared/log", shared=True), "partition": "fence"}
    assert "delayed writes" in str(cluster.api("POST", "/v1/apply?dry_run", fenced))

    brood(cluster, "node", "cordon", "a")
    cluster.put({**writer("db", "shared/db"), "files": "disposable"})
    brood(cluster, "node", "uncordon", "a")
    brood(cluster, "child", "move", "db", "a", "--no-wait")
    wait_problem(cluster, "storage_undeclared", "is not mounted on this node")


@pytest.mark.root
@pytest.mark.cluster(servers=1, agents=0)
def test_a_shared_directory_works_although_root_cannot_enter_it(cluster, start_node):
    share = make_directory(pathlib.Path(cluster.directory, "share"), 0o700, USER)
    start_node("a", SQUASHED).mount(share)
    spec = writer("db", "shared/team/db", shared=True, mode="0710")
    cluster.put({**spec, "sandbox": {"read_only": ["/"]}})
    wait_starts(share / "team/db", "a")
    assert owner_and_mode(share / "team/db") == (USER.pw_uid, 0o710)
    brood(cluster, "restart", "db", "--no-wait")
    wait_starts(share / "team/db", "a", "a")

    brood(cluster, "stop", "db")
    (share / "team/db/starts").unlink()
    brood(cluster, "start", "db", "--no-wait")
    wait_problem(cluster, "data_unavailable", "has been emptied")


@pytest.mark.cluster(servers=1, agents=0)
def test_a_link_to_an_unused_mount_point_on_another_disk_is_not_a_share(cluster, start_node):
    node = start_node("a")
    make_directory(node.run / "nfs")
    (node.state / "link").symlink_to("/run/nfs")
    cluster.put(writer("db", "link/db", shared=True), wait=None)
    wait_problem(cluster, "data_unavailable", "no file system is mounted")
    share = make_directory(pathlib.Path(cluster.directory, "share"))
    node.call("mount", "-n", "--bind", share, "/run/nfs")
    wait_starts(share / "db", "a")


@pytest.mark.cluster(servers=1, agents=0)
def test_a_job_without_a_user_takes_over_only_its_own_data(cluster, start_node):
    node = start_node("a")
    cluster.put(writer("db", "db", pwd.getpwuid(0)))
    wait_starts(node.state / "db", "a")

    def job(name, user, path):
        options = ["--attach", "--replace", user, f"--directory=state={path}"]
        return cluster.run("run", name, *options, "--", "touch", f"/var/lib/{path}/file")

    for _ in range(2):
        assert "does not take them over" in job("backup", "--isolation", "db").stderr
    assert (node.state / "db/starts").stat().st_uid == 0
    for user in ("--user=root", "--isolation"):
        done = job("report", user, "report")
        assert done.returncode == 0, done.stderr


@pytest.mark.cluster(servers=1, agents=0)
def test_a_file_that_the_private_tmp_hides_is_explained(cluster, start_node):
    start_node("a")
    for name, fields in (("a", {"command": ["/tmp/app"]}), ("b", {"cwd": "/var/tmp/app"})):
        spec = {"name": name, "sandbox": {"private_tmp": True}, "command": ["true"]}
        cluster.put(spec | fields, wait=None)
        assert "its own /tmp" in cluster.wait_state(name, "failed")["reason"]


def deploy_token(cluster, *users):
    options = [f"--user={user.pw_name}" for user in users]
    secret = brood(cluster, "token", "create", users[0].pw_name, "--deploy", "all", *options)
    return {"Authorization": f"Bearer {secret}"}


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_token_without_root_uses_directories(cluster, start_node):
    node = start_node("n1")
    token = deploy_token(cluster, USER, OTHER_USER)
    spec = writer("app", "app")
    spec["directories"].append({"type": "runtime", "path": "app"})
    cluster.put(spec, headers=token)
    data = node.state / "brood-children/app"
    wait_starts(data, "n1")
    assert owner_and_mode(data) == (USER.pw_uid, 0o700)
    assert (node.run / "brood-children/app").is_dir()
    assert not (node.state / "app").exists() and not (node.run / "app").exists()

    # Who applies a manifest again makes no difference.
    stored = cluster.child("app")["spec"]
    cluster.put(spec)
    assert cluster.child("app")["spec"] == stored
    cluster.put(writer("granted", "granted"))
    wait_starts(node.state / "granted", "n1")
    cluster.put({**writer("granted", "granted"), "env": {"A": "b"}}, headers=token)
    wait_starts(node.state / "granted", "n1", "n1")

    cluster.put({**spec, "user": OTHER_USER.pw_name}, headers=token)
    wait_starts(data, "n1", "n1")
    brood(cluster, "stop", "app")
    assert not (node.run / "brood-children/app").exists()
    cluster.put(writer("backup", "app", OTHER_USER))
    wait_starts(data, "n1", "n1", "n1")

    packaged = make_directory(node.state / "packaged", owner=USER)
    cluster.put(writer("db", "packaged/main"), headers=token)
    wait_starts(packaged / "main", "n1")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_token_without_root_takes_no_directory_from_others(cluster, start_node):
    node = start_node("n1")
    victim = writer("victim", "victim", OTHER_USER)
    victim["directories"].append({"path": "victim", "preserve": True})
    cluster.put(victim, headers=deploy_token(cluster, OTHER_USER))
    brood(cluster, "rm", "victim")
    for base in (node.state, node.run):
        (make_directory(base / "system") / "file").touch()
        (make_directory(base / "own", owner=USER) / "link").symlink_to("../system")
    node.mount(node.state / "system")

    def files():
        found = [*node.state.rglob("*"), *node.run.rglob("*")]
        return {path: (owner_and_mode(path), os.listxattr(path)) for path in found}

    before = files()
    token = deploy_token(cluster, USER)
    paths = ["victim", "victim/new", "system", "system/new", "own/link"]
    attempts = [{"path": path, "type": kind} for kind in ("state", "runtime") for path in paths]
    attempts.append({"path": "shared", "shared": True})
    names = ["victim", *(f"try-{number}" for number in range(1, len(attempts)))]
    for name, directory in zip(names, attempts):
        cluster.put(writer(name, mode="0777", **directory), wait=None, headers=token)
    for name in names:
        assert cluster.wait_state(name, "failed")["failure"] == "bad_directory"
    assert files() == before

    for name in ("victim", "new"):
        cluster.put(writer(name, "victim", confined=False), wait=None, headers=token, status=403)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_token_without_root_plants_no_files_for_root(cluster, start_node):
    node = start_node("n1")
    token = deploy_token(cluster, USER)
    root = pwd.getpwnam("root")
    relocated = node.state / "brood-children"

    def assert_refused(spec, **options):
        cluster.put(spec, wait=None, **options)
        assert cluster.wait_state(spec["name"], "failed")["failure"] == "bad_directory"

    # Before the root child exists.
    cluster.put(writer("early", "tool/plugins"), headers=token)
    wait_starts(relocated / "tool/plugins", "n1")
    assert_refused(writer("tool", "tool", root))
    cluster.put(writer("backup", "tool", root, confined=True))
    wait_starts(relocated / "tool", "n1")

    # Afterwards.
    cluster.put(writer("server", "server", root, confined=True, mode="0755"))
    wait_starts(relocated / "server", "n1")
    assert_refused(writer("late", "server/plugins"), headers=token)
    assert not (relocated / "server/plugins").exists()

    system = make_directory(node.state / "system")
    (relocated / "tool/link").symlink_to("../../system")
    assert_refused(writer("linked", "tool/link/new"), headers=token)
    assert not any(system.iterdir())

    spec = writer("settings", "server/conf.d", type="configuration", mode="0777")
    spec["placement"] = {"require": ["node==absent"]}  # /etc is the machine's own
    cluster.put(spec, wait=None, headers=token, status=403)
