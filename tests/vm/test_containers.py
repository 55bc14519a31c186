"""A podman container, which systemd moves into a scope outside the agent's unit."""

import pathlib
import shlex

import pytest

from tests.lib import podman
from tests.vm.guest_cluster import AS_ROOT, HOST_NAME, PORT, TwoMachines

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]


@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=TwoMachines)
def test_a_container_that_ignores_sigterm_is_dead_before_its_child_moves(cluster):
    """On the host, the child tries to take the container's lock through ssh."""
    guest = cluster.guest
    cluster.disable_witnesses()
    guest.run("mkdir -p /srv/box/root")
    container = shlex.join(podman.run_command("/srv/box") + podman.LOCK_HOLDER)
    judge = shlex.join([*map(str, guest.ssh), "flock -n /srv/box/lock echo alone || echo twice"])
    script = (
        f"[ $BROOD_NODE = {HOST_NAME} ] || exec {container}; "
        f"{judge} >/mnt/verdict; exec sleep infinity"
    )
    cluster.start_child("box", *AS_ROOT, *cluster.PREFER_GUEST, "--", "sh", "-c", script)
    cgroup = cluster.wait(
        "the container runs",
        lambda: guest.run("pid=$(pgrep -fx 'sleep infinity'); cat /proc/$pid/cgroup"),
    )
    assert "brood" not in cgroup, f"the container has not left the unit: {cgroup}"
    assert guest.run("flock -n /srv/box/lock true || echo held") == "held"

    guest.run(f"ip rule add dport {PORT} blackhole")
    verdict = cluster.wait("the child runs on the host", pathlib.Path("/mnt/verdict").read_text)
    assert verdict == "alone\n", "what its successor found"
