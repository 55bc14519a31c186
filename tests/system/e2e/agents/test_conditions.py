"""Nodes and servers whose disks are full or cannot be written."""

import contextlib
import json
import os
import pathlib
import resource
import signal

import pytest

from tests.lib.cluster import SHORT_LEASE_MS, Cluster
from tests.lib.harness import call, isolate_mounts, wait_until

ON_N1 = {"command": ["/bin/sleep", "1000"], "placement": {"prefer": ["node == n1"]}}


@contextlib.contextmanager
def on_small_disk(program, directory, options):
    """Runs the program with a copy of its directory on a tmpfs."""
    program.stop()
    os.rename(directory, f"{directory}.old")
    os.mkdir(directory)
    call("mount", "-t", "tmpfs", "-o", options, "small", directory)
    call("cp", "-a", f"{directory}.old/.", directory)
    try:
        program.start()
        yield
    finally:
        call("umount", "-l", directory)


def use_all_inodes(directory):
    files = []
    with contextlib.suppress(OSError):
        while os.statvfs(directory).f_favail > 0:
            file = pathlib.Path(directory, f"filler-{len(files)}")
            file.touch()
            files.append(file)
    return files


def wait_condition(cluster, condition):
    wait_until(
        f"n1 has {condition}", lambda: cluster.node("n1")["condition"] == condition, every=0.2
    )


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_a_node_without_inodes_fails_no_job_and_is_avoided_until_it_has_some(cluster):
    if not isolate_mounts():
        pytest.skip("needs the right to mount")
    disk = os.path.join(cluster.data, "agent-n1")
    with on_small_disk(cluster.programs["agent-n1"], disk, "size=8m,nr_inodes=200"):
        wait_until(
            "n1 reports its new disk",
            lambda: (cluster.node("n1")["resources"] or {}).get("total_inodes") == 200,
        )
        assert cluster.node("n1")["resources"]["free_pids"] > 0, cluster.node("n1")
        files = use_all_inodes(disk)
        job = cluster.put({"name": "job", "restart": "temporary", **ON_N1})
        assert job["node"] == "n2"
        wait_condition(cluster, "low_inodes")
        assert "inodes" in cluster.problems()["node_condition"], cluster.problems()
        web = cluster.put({"name": "web", **ON_N1})
        assert (web["node"], web["restarts"]) == ("n2", 0), "the node and the failed starts"
        for file in files:
            file.unlink()
        wait_condition(cluster, "none")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_full_log_disk_and_a_missing_data_directory_are_conditions(cluster):
    if not isolate_mounts():
        pytest.skip("needs the right to mount")
    directory = pathlib.Path(cluster.data, "agent-n1")
    logs = directory / "logs"
    logs.mkdir(exist_ok=True)
    with on_small_disk(cluster.programs["agent-n1"], str(logs), "size=1m"):
        (logs / "filler").write_bytes(bytes(1000 << 10))
        wait_condition(cluster, "low_space")
    call("mount", "-t", "tmpfs", "empty", str(directory))
    try:
        wait_condition(cluster, "read_only")
    finally:
        call("umount", "-l", str(directory))
    wait_condition(cluster, "none")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0)
def test_a_server_reports_that_it_is_almost_out_of_inodes(cluster):
    if not isolate_mounts():
        pytest.skip("needs the right to mount")
    server = cluster.server(1)
    with on_small_disk(server, server.directory, "size=200m,nr_inodes=400"):
        cluster.wait_ready()
        for number in range(os.statvfs(server.directory).f_favail - 20):
            pathlib.Path(server.directory, f"filler-{number}").touch()
        wait_until("the problem", lambda: "server_condition" in cluster.problems(), every=0.2)
        server.stop()


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_old_artifacts_make_room_for_a_download(cluster):
    if not isolate_mounts():
        pytest.skip("needs the right to mount")
    disk = os.path.join(cluster.data, "agent-n1")
    with on_small_disk(cluster.programs["agent-n1"], disk, "size=8m"):
        old = pathlib.Path(disk, "artifacts", "0123456789abcdef")
        old.mkdir(parents=True)
        (old / "build").write_bytes(bytes(5 << 20))
        build = pathlib.Path(cluster.directory, "build")
        build.write_bytes(bytes(4 << 20))
        blob = cluster.run("push", str(build)).stdout.strip()
        cluster.put({"name": "web", "artifacts": [{"blob": blob, "to": "build"}], **ON_N1})
        assert not old.exists(), "the old artifacts are still there"


@pytest.mark.release
@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_a_release_moves_a_replica_from_a_full_node(cluster):
    if not isolate_mounts():
        pytest.skip("needs the right to mount")

    def release(size):
        build = pathlib.Path(cluster.directory, "build")
        build.write_bytes(bytes(size))
        artifact = {"blob": cluster.run("push", str(build)).stdout.strip(), "to": "build"}
        web = {"name": "web", "count": 1, "artifacts": [artifact], **ON_N1}
        manifest = pathlib.Path(cluster.directory, "web.json")
        manifest.write_text(json.dumps({"children": [web]}))
        done = cluster.run("apply", "-f", str(manifest))
        assert done.returncode == 0, done.stderr
        return cluster.wait_all_running(1)[0]["node"]

    disk = os.path.join(cluster.data, "agent-n1")
    with on_small_disk(cluster.programs["agent-n1"], disk, "size=8m"):
        wait_until("n1 is ready", lambda: cluster.node("n1")["state"] == "ready")
        assert release(1) == "n1", "the first node"
        pathlib.Path(disk, "filler").write_bytes(bytes(7500 << 10))
        wait_condition(cluster, "low_space")
        assert release(2 << 20) == "n2", "the node of the second release"


@pytest.mark.release
@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_a_node_that_cannot_record_an_exit_fails_over_and_keeps_its_held_child(cluster):
    web = cluster.put({"name": "web", **ON_N1})
    held = cluster.put({"name": "held", "partition": "hold", **ON_N1})
    agent = cluster.pid("agent-n1")
    _, hard = resource.prlimit(agent, resource.RLIMIT_FSIZE)
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (1, hard))
    os.kill(web["pid"], signal.SIGKILL)
    wait_condition(cluster, "exits_blocked")
    wait_until("web runs on n2", lambda: cluster.children("state=running&node=n2"), 60, 0.2)
    assert cluster.wait_state("held", "running")["pid"] == held["pid"], "the held process"
    resource.prlimit(agent, resource.RLIMIT_FSIZE, (hard, hard))
    wait_condition(cluster, "unreliable")


@pytest.mark.cluster(servers=1, agents=1)
def test_an_agent_without_file_descriptors_is_a_problem(cluster):
    cluster.put({"name": "web", **ON_N1})
    pid = cluster.pid("agent-n1")
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        wait_condition(cluster, "low_pids")
        assert "open files" in cluster.problems()["node_condition"], cluster.problems()
    finally:
        resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
    wait_condition(cluster, "none")
