"""PostgreSQL from its recipe, with rows in it, on two nodes that each have a disk with a new, empty
cluster: through a crash loop, a drain, reboots, a late mount, a node loss and a wiped node.
Fails if it ever starts on an empty cluster, or if `brood status` does not say what to do. Needs
Debian's postgresql-15, whose own cluster is left alone."""

import json
import os
import pathlib
import shutil
import signal
import uuid

import pytest

from tests.lib import harness
from tests.lib.harness import assert_stays, call, wait_until
from tests.system.partitions.joined import JoinedMachines

RECIPE = harness.ROOT / "examples/daemons/postgresql.yaml"
PROGRAMS = pathlib.Path("/usr/lib/postgresql/15/bin")
NAME, ROWS = "postgresql", 1000
AS_POSTGRES = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"]
# $0 is the machine's own folder.
BOOT = """mount --bind "$0/postgresql" /var/lib/postgresql && mount -t tmpfs none /run &&
    mount --bind "$0/boot_id" /proc/sys/kernel/random/boot_id && exec "$@" """


class Nodes(JoinedMachines):
    """Each node has its own /var/lib/postgresql, /run and boot id."""

    def __init__(self, options, directory):
        super().__init__(options, directory, 1, 2, lease_ms=int(3000 * options.slow))
        os.chmod(directory, 0o755)
        self.rows = 0
        self.packaged = pathlib.Path(directory, "packaged")  # as the package leaves it
        self.packaged.mkdir()
        shutil.chown(self.packaged, "postgres", "postgres")
        call(*AS_POSTGRES, PROGRAMS / "initdb", "--no-sync", self.packaged / "15/main", cwd="/")
        for node in self.agents:
            self.reinstall(node)
            (self.disk(node) / "boot_id").write_text(f"{uuid.uuid4()}\n")

    def disk(self, node):
        return pathlib.Path(self.directory, f"disk-{node}")

    def cluster_directory(self, node):
        return self.disk(node) / "postgresql/15/main"

    def reinstall(self, node):
        for place in (self.disk(node), self.home(node)):
            shutil.rmtree(place, ignore_errors=True)
        self.disk(node).mkdir()
        call("cp", "-a", self.packaged, self.disk(node) / "postgresql")

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.wrapper += ["unshare", "--mount", "sh", "-c", BOOT, str(self.disk(node))]
        return agent

    def start_programs(self):
        super().start_programs()
        for node in self.agents:  # on both, so that it decides nothing
            self.brood_does("node", "set", node, "--label", "postgresql-data=yes")

    def boot(self, machine):
        (self.disk(machine) / "boot_id").write_text(f"{uuid.uuid4()}\n")
        self.wires.mend()
        super().boot(machine)
        self.wait_ready(60)

    def on(self, node, *command):
        return call("nsenter", "--mount", "--target", str(self.pid(f"warden-{node}")), *command)

    def sql(self, node, statement):
        return self.on(node, *AS_POSTGRES, PROGRAMS / "psql", "-XAtqc", statement).strip()

    def brood_does(self, *arguments, exits=0):
        done = self.run(*arguments, timeout=120)
        assert done.returncode == exits, f"brood {' '.join(arguments)}: {done.stderr}"
        return done.stderr

    def database_problems(self):
        status = json.loads(self.run("status", "-o", "json").stdout)
        return [one["detail"] for one in status["problems"] if one["subject"] == NAME]

    def waits(self, step, *words):
        """The status has all the words, and it stays down although another node is ready."""

        def said():
            return [
                text for text in self.database_problems() if all(word in text for word in words)
            ]

        (text,) = wait_until(f"the status says {words}", said, 90 * self.slow, 0.2)
        assert_stays("it waits", lambda: self.child(NAME)["binding"]["waits"], 3)
        print(f"{step}: {text}", flush=True)

    def has_its_rows(self, step, node):
        """Also adds some, so that an older copy would be noticed."""
        child = self.wait_state(NAME, "running", seconds=90)
        assert (child["node"], child["binding"]["node"]) == (node, node)
        assert self.sql(node, "select count(*) from t") == str(self.rows)
        assert self.database_problems() == []
        print(f"{step}: runs on {node} with {self.rows} rows", flush=True)
        self.sql(node, f"insert into t select generate_series(1, {ROWS})")
        self.rows += ROWS


def expect_unused(directory):
    assert not (directory / "postmaster.opts").exists(), f"it was started on {directory}"


def crash_loop(nodes, home):
    """Until it has used up its restart_limit, which moves an unbound child."""
    epoch, kills = nodes.child(NAME)["epoch"], 0
    while (child := nodes.wait_state(NAME, "running", seconds=90))["epoch"] == epoch:
        os.kill(child["pid"], signal.SIGKILL)
        kills += 1
        assert kills <= 20, "its restart_limit was not reached"
        wait_until("it has ended", lambda: nodes.child(NAME)["pid"] != child["pid"], 30)
    wait_until("it counts as stable again", lambda: not nodes.database_problems(), 90, 0.5)
    nodes.has_its_rows(f"after {kills} crashes", home)


def drain(nodes, home):
    said = nodes.brood_does("drain", home, exits=5)
    assert f"{NAME} is bound to its data on {home}" in said, said
    nodes.waits("drained", f"'brood node uncordon {home}'", f"'brood child move {NAME} --rebind'")
    nodes.brood_does("uncordon", home)
    nodes.has_its_rows("uncordoned", home)


def reboot(nodes, home):
    nodes.program(home).end(signal.SIGTERM)
    nodes.waits("shut down", f"its data is on '{home}'", "(left)", "--rebind")
    nodes.boot(home)
    nodes.has_its_rows("rebooted", home)


def lose(nodes, home):
    nodes.power_off(home)
    wait_until("it is held", lambda: f"confirm-dead {home}" in nodes.child(NAME)["reason"])
    nodes.brood_does("nodes", "confirm-dead", home, "--reason", "it is off")


def node_loss_and_late_mount(nodes, home):
    lose(nodes, home)
    nodes.waits("lost", f"its data is on '{home}'", "(lost)", "--rebind")
    mount_point, data = nodes.cluster_directory(home), nodes.disk(home) / "data"
    mount_point.rename(data)
    call("cp", "-a", nodes.packaged / "15/main", mount_point)
    nodes.boot(home)
    nodes.waits("not mounted", "is not the directory", f"'brood child move {NAME} {home} --rebind'")
    nodes.on(home, "mount", "--bind", data, "/var/lib/postgresql/15/main")
    nodes.has_its_rows("mounted", home)
    expect_unused(mount_point)


def wiped_node(nodes, home):
    lose(nodes, home)
    nodes.waits("lost again", "(lost)")
    backup = pathlib.Path(nodes.directory, "backup.tar")
    call("tar", "-C", nodes.disk(home) / "data", "-cf", backup, ".")
    nodes.reinstall(home)
    nodes.wires.mend()
    nodes.join(home)
    nodes.boot(home)
    nodes.brood_does("node", "set", home, "--label", "postgresql-data=yes")
    nodes.waits("wiped", "reinstalled", f"'brood child move {NAME} {home} --rebind'")
    directory = nodes.cluster_directory(home)
    expect_unused(directory)
    shutil.rmtree(directory)
    directory.mkdir()
    call("tar", "-C", directory, "-xf", backup)
    nodes.brood_does("move", NAME, home, "--rebind")
    nodes.has_its_rows("restored and accepted", home)


def move_with_data(nodes, home, other):
    """As docs/guides/data.md describes it."""
    nodes.brood_does("move", NAME, other, exits=4)
    nodes.brood_does("stop", NAME)
    shutil.rmtree(nodes.cluster_directory(other))
    call("cp", "-a", nodes.cluster_directory(home), nodes.cluster_directory(other))
    nodes.brood_does("move", NAME, other, "--rebind", "--no-wait")
    nodes.brood_does("start", NAME)
    nodes.has_its_rows("copied and moved", other)


@pytest.mark.release
@pytest.mark.needs(PROGRAMS / "initdb")
@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=Nodes)
def test_postgresql_never_starts_without_its_data(cluster):
    cluster.brood_does("apply", "-f", str(RECIPE), "--wait")
    home = cluster.child(NAME)["node"]
    (other,) = set(cluster.agents) - {home}
    cluster.sql(home, "create table t (n int)")
    cluster.has_its_rows("applied", home)
    for fault in (crash_loop, drain, reboot, node_loss_and_late_mount, wiped_node):
        fault(cluster, home)
        expect_unused(cluster.cluster_directory(other))
    move_with_data(cluster, home, other)


@pytest.mark.release
@pytest.mark.needs(PROGRAMS / "initdb")
@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Nodes)
def test_postgresql_keeps_its_process_through_a_restore(cluster):
    snapshot, newer = (os.path.join(cluster.directory, name) for name in ("snapshot", "newer.yaml"))
    pathlib.Path(newer).write_text(RECIPE.read_text() + "env: {RELEASE: newer}\n")
    cluster.brood_does("apply", "-f", str(RECIPE))
    cluster.brood_does("snapshot", "save", snapshot)
    cluster.brood_does("apply", "-f", newer)
    before = cluster.child(NAME)
    home, server = before["node"], cluster.server(1)
    cluster.sql(home, "create table t (n int)")
    cluster.has_its_rows("released", home)
    started = cluster.sql(home, "select pg_postmaster_start_time()")

    server.end()
    shutil.rmtree(server.directory)
    where = ["--data-dir", server.directory, "--http", server.http, "--raft", server.raft]
    call(cluster.brood, "snapshot", "restore", snapshot, "--id", "1", *where)
    cluster.set_up("s1", "init")
    # That command has replaced the machine's token.
    cluster.token = cluster.run_on("s1", "context", "show", "--print", "token").strip()
    cluster.environment["BROOD_TOKEN"] = cluster.token
    server.start()
    cluster.wait_ready(60)
    cluster.brood_does("nodes", "confirm-list")
    wait_until("the era has settled", lambda: not cluster.api("GET", "/v1/cluster")["settling"])
    (problem,) = cluster.database_problems()
    assert "differs" in problem, problem
    assert cluster.run("restart", NAME).returncode != 0, "a restart with the older spec succeeded"
    cluster.brood_does("apply", "-f", newer)
    cluster.has_its_rows("restored and applied", home)
    assert cluster.child(NAME)["pid"] == before["pid"]
    assert cluster.sql(home, "select pg_postmaster_start_time()") == started
