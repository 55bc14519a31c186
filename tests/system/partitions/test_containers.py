"""Real podman containers, in a cgroup v2 tree and a container store of their own."""

import json
import os
import pathlib
import secrets
import subprocess

import pytest
import yaml

from tests.lib import podman
from tests.lib.harness import call, process_alive, wait_until
from tests.lib.isolation import run_isolated
from tests.system.partitions import machines
from tests.system.partitions.joined import JoinedMachines
from tests.system.partitions.recipes import RECIPES, apply, brood

pytestmark = [
    pytest.mark.release("recipes"),
    pytest.mark.root,
    pytest.mark.needs("podman", "runc", "busybox"),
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
STUBBORN_SERVER = """
test -S "$BROOD_CHANNEL_SOCKET"
cd "$BROOD_DATA_DIR"
/busybox cat <&3 >index.html &
exec /busybox httpd -f -p "$BROOD_PORT_HTTP"
"""
NOTIFIER = """
import os, signal, socket
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
signal.pause()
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


def container_records():
    return call("podman", "ps", "--all", "--external", "--quiet").split()


def files_with(text, *places):
    grep = ["grep", "-rlsF", "--devices=skip", "--file=-", *places]
    return subprocess.run(grep, input=text, capture_output=True, text=True).stdout.split()


def test_the_recipe_passes_the_spec_to_the_container_and_cleans_up_after_a_kill(options, directory):
    def scenario(cluster):
        def page(name=""):
            box = cluster.child("box")
            url = f"http://{cluster.host(box['node'])}:{box['ports']['http']}/{name}"
            return call("curl", "-sS", "--noproxy", "*", url)

        password = cluster.environment["PASSWORD"] = secrets.token_hex()
        call("sh", "-c", "tar -C /bin -c busybox | podman import - localhost/busybox")
        done = cluster.run("apply", "-f", RECIPES / "podman.yaml", timeout=180)
        assert done.returncode == 0 and "warning" not in done.stderr, done.stdout + done.stderr
        assert page() == "hello\n"
        assert os.path.exists("/var/lib/container-box/index.html")
        pid = call("pgrep", "-of", "^/busybox httpd").strip()
        assert f"PASSWORD={password}\0" in pathlib.Path(f"/proc/{pid}/environ").read_text()
        assert password not in call("ps", "-eww", "-o", "args")
        assert files_with(password, "/var/lib", directory) == []

        apply(cluster, "podman.yaml", exits=10, image="localhost/Mistyped")
        assert process_alive(int(pid))

        manifest = yaml.safe_load((RECIPES / "podman.yaml").read_text())
        box = manifest["children"][-1]
        box["command"][-1] = STUBBORN_SERVER
        box["shutdown"] = "1s"
        done = cluster.run("apply", "-f", "-", stdin=json.dumps(manifest), timeout=180)
        assert done.returncode == 0, done.stdout + done.stderr
        brood(cluster, "child", "send", "box", '"over the channel"')
        wait_until("the message arrives", lambda: "over the channel" in page())
        node = cluster.child("box")["node"]
        assert (cluster.home(node) / "agent/data/box/index.html").exists()

        assert container_records() and files_with(password, "/run")
        brood(cluster, "stop", "box", exits=11)
        assert container_records() == []
        assert files_with(password, "/run", "/var/lib", directory) == []
        assert "-containers/" not in pathlib.Path("/proc/mounts").read_text()
        assert "hook_failed" not in [event["type"] for event in cluster.events()]

    run_with_podman(options, directory, scenario)


def test_a_container_can_be_a_job_and_report_readiness(options, directory):
    def scenario(cluster):
        job = podman.run_command(directory) + ["true"]
        done = cluster.run(
            "run", "job", "--user", "root", "--restart", "temporary", "--attach", "--", *job
        )
        assert done.returncode == 0, done.stderr

        command = podman.run_command(directory) + ["/usr/bin/python3", "-c", NOTIFIER]
        spec = {"user": "root", "command": command, "ready": {"type": "notify"}, "shutdown_ms": 0}
        cluster.put({"name": "direct", **spec}, seconds=60)
        cluster.put({"name": "relayed", "process": {"accept_main_pid": True}, **spec}, seconds=60)

    run_with_podman(options, directory, scenario)
