"""A child that SIGKILL does not end, because it is blocked in a write to a frozen file system."""

import os
import time

import pytest

from tests.lib.harness import assert_stays, remark, wait_until
from tests.vm.guest_cluster import AS_ROOT, HOST_NAME, SLEEP, TwoMachines

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]

# The modification time of /mnt/started tells when it was started on that machine.
WRITER = [*AS_ROOT, "--shutdown", "1s", "--", "sh", "-c"] + [
    ": >/mnt/started; while :; do echo x >/mnt/file; sleep 1; done"
]


def start_stuck_child(cluster, *options):
    """Starts the child `stuck` in the guest, and returns it once it is blocked. `fsfreeze
    --unfreeze /mnt` releases it."""
    guest = cluster.guest
    guest.run("truncate -s 16M /root/disk; mkfs.ext4 -q /root/disk; mount -o loop /root/disk /mnt")
    child = cluster.start_child("stuck", *options, *WRITER)
    guest.run("fsfreeze --freeze /mnt")
    cluster.wait(
        "it is blocked", lambda: guest.run(f"grep '^State:.D' /proc/{child['pid']}/status")
    )
    return child


@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=TwoMachines, agent={"watchdog": "/dev/watchdog"})
def test_the_watchdog_resets_a_cut_off_machine_whose_child_survived_an_earlier_kill(cluster):
    guest = cluster.guest
    child = start_stuck_child(cluster, *cluster.PREFER_GUEST)
    cluster.cli("restart", "stuck", "--no-wait")
    cluster.wait("it is reported as unkillable", lambda: cluster.child("stuck")["unkillable"])
    timeout = int(guest.run("cat /sys/class/watchdog/watchdog0/timeout"))
    assert_stays(
        "the resets while the lease holds",
        lambda: guest.times_of("WATCHDOG"),
        seconds=timeout + 5,
        equal_to=[],
        every=1,
    )

    guest.set_network(False)
    cut = time.time()
    cluster.wait_running("stuck", HOST_NAME, after=child)
    moved = cluster.wait("it has written on the host", lambda: os.path.getmtime("/mnt/started"))
    (reset,) = cluster.wait("the watchdog resets the guest", lambda: guest.times_of("WATCHDOG"))
    remark(
        f"after the cut: moved at {moved - cut:.1f} s, reset at {reset - cut:.1f} s; "
        f"overlap {max(0, reset - moved):.1f} s; watchdog timeout {timeout} s"
    )
    # docs/reference/partition-policies.md, "The watchdog". The 2 s are for qemu on a busy host.
    bound = cluster.lease_ms / 1000 + timeout + 2 * cluster.slow
    assert reset - cut <= bound, f"the reset came after {reset - cut:.1f} s, not {bound:.1f} s"
    assert timeout <= cluster.lease_ms / 1000, f"the timeout of {timeout} s exceeds the lease"

    guest.set_network(True)
    guest.connect()
    cluster.wait("the guest's node is ready again", cluster.ready)


@pytest.mark.timeout(600)
def test_the_agent_unit_starts_again_beside_an_unkillable_process(cluster):
    guest = cluster.guest
    other = cluster.start_child("other", *SLEEP)
    child = start_stuck_child(cluster)
    former = guest.unit("brood-agent", "MainPID")

    def new_warden():
        pid = guest.unit("brood-agent", "MainPID")
        program = guest.run(f"readlink /proc/{pid}/exe")
        return pid != former and program.endswith("/brood-warden") and pid

    guest.run("systemctl restart --no-block brood-agent")
    # systemd waits for the process several times, for TimeoutStopSec= each.
    warden = wait_until("systemd has started a new warden", new_warden, 240 * cluster.slow, 2)
    guest.run(f"grep '^State:.D' /proc/{child['pid']}/status")
    assert_stays(
        "the processes of the stuck child",
        lambda: guest.run("pgrep --full '^sh -c : >/mnt/starte[d]'"),
        seconds=10,
        equal_to=str(child["pid"]),
        every=1,
    )

    guest.run("fsfreeze --unfreeze /mnt")
    for before in (child, other):
        cluster.wait_running(before["name"], after=before)
    assert guest.unit("brood-agent", "MainPID") == warden
