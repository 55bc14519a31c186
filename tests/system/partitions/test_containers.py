"""Real podman containers, in a cgroup v2 tree and a container store of their own."""

import os
import pathlib

import pytest

from tests.lib import podman
from tests.lib.harness import call, wait_until
from tests.lib.isolation import run_isolated
from tests.system.partitions import machines
from tests.system.partitions.joined import JoinedMachines

pytestmark = [
    pytest.mark.release("recipes"),
    pytest.mark.root,
    pytest.mark.needs("podman", "runc"),
    pytest.mark.timeout(300),
]

# For a machine without systemd, cgroup controllers, or the right to raise limits.
SETTINGS = """
[containers]
pids_limit = 0
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
runtime = "runc"
events_logger = "none"
"""
STORAGE = """
[storage]
driver = "vfs"
runroot = "/run/containers/storage"
graphroot = "/var/lib/containers/storage"
"""


def run_with_podman(options, directory, scenario):
    if reason := machines.why_not():
        pytest.skip(reason)

    def isolated():
        policy = pathlib.Path("/etc/containers/policy.json").read_text()
        for path in ("/run", "/var/lib", "/dev/shm", "/etc/containers"):
            call("mount", "-t", "tmpfs", "none", path)
        files = {"policy.json": policy, "containers.conf": SETTINGS, "storage.conf": STORAGE}
        for name, text in files.items():
            pathlib.Path("/etc/containers", name).write_text(text)
        if not os.path.exists("/sys/fs/cgroup/cgroup.procs"):
            call("umount", "--lazy", "/sys/fs/cgroup")
            call("mount", "-t", "cgroup2", "none", "/sys/fs/cgroup")
        os.mkdir(f"{directory}/root")
        with JoinedMachines(
            options, directory, 1, 3, census_every=1
        ).started_and_checked() as cluster:
            scenario(cluster)

    assert run_isolated(isolated, seconds=None), "the scenario failed; see the captured output"


@pytest.mark.parameters(partitions=2)
def test_a_container_that_ignores_sigterm_never_runs_twice(options, directory):
    def starts():
        return pathlib.Path(directory, "starts").read_text().split()

    def scenario(cluster):
        command = podman.run_command(directory) + podman.LOCK_HOLDER
        cluster.put({"name": "box", "user": "root", "command": command, "shutdown_ms": 1000})
        wait_until("the container runs", starts, 60)
        (pid,) = wait_until("it sleeps", lambda: call("pgrep", "-fx", "sleep infinity").split())
        cgroup = pathlib.Path(f"/proc/{pid}/cgroup").read_text()
        assert "@box" not in cgroup, f"the container has not left the child's cgroup: {cgroup}"
        for _ in range(options.partitions):
            cluster.wait_settled()
            count = len(starts())
            cluster.wires.cut(cluster.wait_state("box", "running")["node"])
            wait_until("it runs elsewhere", lambda: len(starts()) > count, 60)
            assert set(starts()) == {"alone"}, "what the containers found"
            cluster.wires.mend()
            cluster.wait_ready()
        cluster.run("rm", "box")
        call("flock", "-n", f"{directory}/lock", "true")

    run_with_podman(options, directory, scenario)
