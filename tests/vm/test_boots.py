"""Reboots, power cuts and package upgrades."""

import pytest

from tests.lib.distribution import newer_package
from tests.lib.harness import assert_stays, remark
from tests.lib.writer import Writer
from tests.vm.guest_cluster import AS_ROOT, HOST_NAME, SLEEP, NewMachine, TwoMachines

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]

UNITS = ("brood-server", "brood-agent")
# Appends a line to a file in its state directory at each start.
DATABASE = [*AS_ROOT, "--directory", "state=database", "--", "sh", "-c"] + [
    "echo start >>/var/lib/database/rows; sync /var/lib/database/rows /var/lib/database /var/lib; "
    "touch /run/database-synced; exec sleep infinity"
]


class LateMount:
    """A file system in the guest's fstab. It is mounted at once; after a reboot, it is not mounted
    until `release` is called. That stands for a slow disk or file server of any delay."""

    def __init__(self, guest, name, path, option):
        self.guest, self.name, self.path = guest, name, path
        guest.run(
            f"""truncate -s 512M /root/{name}.img; mkfs.ext4 -q /root/{name}.img
cat >/etc/systemd/system/late-{name}.service <<END
[Unit]
DefaultDependencies=no
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'until [ -e /run/release-{name} ]; do sleep 1; done'
END
echo /root/{name}.img {path} ext4 loop,{option},x-systemd.requires=late-{name}.service >>/etc/fstab
systemctl daemon-reload; mkdir -p {path}; touch /run/release-{name}; systemctl start {path}
systemd-tmpfiles --create brood.conf"""
        )

    def release(self):
        self.guest.run(f"touch /run/release-{self.name}; systemctl start {self.path}")

    def hidden_files(self):
        """What was written into the mount point while nothing was mounted there."""
        return self.guest.run(f"unshare --mount sh -ec 'umount -l {self.path}; ls -A {self.path}'")


def expect_waiting(cluster, *units):
    """Once the boot can get no further without a late mount, these units have not been started."""

    def stalled():
        jobs = [
            line.split()
            for line in cluster.guest.run("systemctl list-jobs --no-legend").splitlines()
        ]
        return all(state == "waiting" or unit.startswith("late-") for _, unit, _, state in jobs)

    cluster.wait("the boot waits only for late mounts", stalled)
    for unit in units:
        started = cluster.guest.unit(unit, "InactiveExitTimestampMonotonic") != "0"
        assert not started, f"{unit} was started before its file system was mounted"


def start_database(cluster, *options):
    child = cluster.start_child("database", *options, *DATABASE)
    cluster.wait("it has written", lambda: cluster.guest.run("ls /run/database-synced"))
    return child


def expect_database_back(cluster, before):
    cluster.wait_running("database", after=before)
    cluster.wait("it has written again", lambda: cluster.guest.run("ls /run/database-synced"))
    rows = cluster.guest.run("cat /var/lib/database/rows").split()
    assert rows == ["start", "start"], "the rows in its state directory"


@pytest.mark.timeout(1200)
@pytest.mark.cluster(kind=NewMachine)
def test_a_service_deployed_after_init_returns_after_a_power_cut_and_a_reboot(cluster):
    guest = cluster.guest
    guest.run("brood init")
    guest.run(r"printf 'name: web\ncount: 2\ncommand: [sleep, infinity]\n' | brood apply -f -")

    def expect_service():
        cluster.wait("both replicas run", lambda: guest.run("pgrep -cxf 'sleep infinity'") == "2")
        cluster.wait("there is no problem", lambda: guest.run("brood status"))

    # The power cut comes first, because a shutdown would flush what init has not.
    guest.cut_power()
    guest.power_on()
    expect_service()
    guest.reboot()
    expect_service()


@pytest.mark.timeout(900)
@pytest.mark.cluster(started=False)
def test_the_units_wait_for_data_disks_that_are_mounted_late(cluster):
    server_disk = LateMount(cluster.guest, "server", "/var/lib/brood", "nofail")
    agent_disk = LateMount(cluster.guest, "agent", "/var/lib/brood-agent", "nofail")
    cluster.start_units()
    child = cluster.start_child("web", *SLEEP)

    cluster.guest.reboot()
    expect_waiting(cluster, *UNITS)
    server_disk.release()
    expect_waiting(cluster, "brood-agent")
    agent_disk.release()

    cluster.wait_running("web", after=child)
    for disk in (server_disk, agent_disk):
        assert disk.hidden_files() == "", f"the files beneath the mount at {disk.path}"


@pytest.mark.timeout(900)
def test_children_have_a_network_mount_from_their_start_to_their_end(cluster):
    share = LateMount(cluster.guest, "share", "/srv/share", "_netdev")
    # It keeps no file open, so nothing but the order of the units protects its slow stop.
    script = """trap 'sleep 15; echo stop >>/srv/share/log; exit' TERM
        echo start >>/srv/share/log; sleep infinity & wait"""
    child = cluster.start_child("writer", *AS_ROOT, "--shutdown", "2m", "--", "sh", "-c", script)

    def log():
        return cluster.guest.run("cat /srv/share/log").split()

    cluster.wait("it has written", log)

    cluster.guest.reboot()
    expect_waiting(cluster, "brood-agent")
    share.release()

    cluster.wait_running("writer", after=child)
    cluster.wait("it has written again", lambda: log().count("start") == 2)
    assert log() == ["start", "stop", "start"], "the log on the mount"
    assert share.hidden_files() == "", "the files beneath the mount"


@pytest.mark.timeout(900)
def test_a_power_cut_loses_no_acknowledged_write_and_the_children_return(cluster):
    children = [
        cluster.start_child(policy, "--partition", policy, *SLEEP) for policy in ("fence", "hold")
    ]
    database = start_database(cluster)
    writer = Writer(cluster, "write", rate=None, servers=(1,), timeout=5)
    cluster.wait("writes are acknowledged", lambda: len(writer.acknowledged) >= 100)

    cluster.guest.cut_power()
    writer.finish()
    cluster.guest.power_on()

    for child in children:
        cluster.wait_running(child["name"], after=child)
    expect_database_back(cluster, database)
    writer.check()
    remark(f"{len(writer.acknowledged)} acknowledged writes")


@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=TwoMachines)
def test_a_child_with_a_state_directory_waits_for_its_machine_after_a_power_cut(cluster):
    web = cluster.start_child("web", *cluster.PREFER_GUEST, *SLEEP)
    database = start_database(cluster, *cluster.PREFER_GUEST)

    cluster.guest.cut_power()
    cluster.wait_running("web", HOST_NAME, after=web)
    assert_stays(
        "the database is on the other node",
        lambda: cluster.child("database")["node"] == HOST_NAME,
        seconds=5,
        equal_to=False,
    )
    assert "database" in cluster.run("status").stdout, "brood status does not name the database"

    cluster.guest.power_on()
    expect_database_back(cluster, database)


@pytest.mark.timeout(400)
def test_a_package_upgrade_restarts_no_child(cluster):
    guest = cluster.guest
    children = [
        cluster.start_child(policy, "--partition", policy, *SLEEP) for policy in ("fence", "hold")
    ]
    warden = guest.unit("brood-agent", "MainPID")

    def agent_is_current():
        """The program of a process shows as deleted once dpkg has replaced the file."""
        program = guest.run("readlink /proc/$(cat /var/lib/brood-agent/agent.pid)/exe")
        return program == "/usr/bin/brood"

    former_agent = guest.run("cat /var/lib/brood-agent/agent.pid")
    guest.install(newer_package(cluster.package, cluster.directory))
    cluster.wait("the agent runs the new program", agent_is_current)
    assert guest.run("cat /var/lib/brood-agent/agent.pid") != former_agent, "it is the same agent"
    guest.run("systemctl restart brood-server")

    # This start shows that the new server and the new agent work together.
    cluster.wait("the server is back", cluster.ready)
    cluster.start_child("after", *SLEEP)
    for child in children:
        cluster.expect_undisturbed(child)
    assert guest.unit("brood-agent", "MainPID") == warden
