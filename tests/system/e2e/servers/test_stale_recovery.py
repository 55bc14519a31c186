"""All servers are lost, and one is recovered from an older copy: nothing runs twice, and fences
only grow."""

import os
import shutil
import signal
import subprocess

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import DEADLINE_S, process_alive, wait_until


def flags_of(pid):
    with open(f"/proc/{pid}/cmdline", "rb") as file:
        return [os.fsdecode(word) for word in file.read().split(b"\0")[:-1]]


def lose_all_servers(cluster):
    pids = [cluster.kill(f"server-{number}") for number in range(1, cluster.server_count + 1)]
    wait_until("all servers are gone", lambda: not any(process_alive(pid) for pid in pids))


def recover(cluster, copy, flags):
    """The first server comes up from the copy; the others stay lost. It ends with the cluster."""
    home = os.path.join(cluster.data, "server-1")
    for number in range(1, cluster.server_count + 1):
        shutil.rmtree(os.path.join(cluster.data, f"server-{number}"))
    shutil.copytree(copy, home)
    done = subprocess.run(
        [cluster.brood, "server", "recover", "--data-dir", home, "--yes"],
        capture_output=True,
        text=True,
        timeout=60 * cluster.slow,
        check=False,
    )
    assert done.returncode == 0, f"exit code of recover: {done.stdout} {done.stderr}"
    with open(os.path.join(cluster.directory, "recovered.log"), "ab") as log:
        return subprocess.Popen(flags, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


# If the recovery takes longer than the lease, the two nodes vouch for each other.
@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, agents=2, restart=False, lease_ms=SHORT_LEASE_MS)
def test_a_recovery_from_an_older_copy_runs_nothing_twice(cluster):
    """`stays` is not touched after the copy; `moves`, `goes` and `comes` are. The witnesses see
    each process."""
    for name in ("stays", "moves", "goes"):
        cluster.put(cluster.witness_spec(name))
    index = cluster.get("/v1/children").index
    cluster.api("GET", f"/v1/children?stale&min_index={index}", server=1)  # it has stored them, too
    copy = os.path.join(cluster.directory, "copy")
    shutil.copytree(os.path.join(cluster.data, "server-1"), copy)
    cluster.put(cluster.witness_spec("comes"))
    for command in (["move", "moves"], ["rm", "goes"], ["restart", "comes"]):
        done = cluster.run(*command)
        assert done.returncode == 0, f"exit code of {command}: {done.stderr}"
    kept = {name: cluster.child(name)["pid"] for name in ("stays", "moves", "comes")}
    before = cluster.get("/v1/children").index
    flags = flags_of(cluster.pid("server-1"))
    lose_all_servers(cluster)
    server = recover(cluster, copy, flags)
    try:

        def agents_are_back():
            found = cluster.get("/v1/nodes")
            return (
                found.status == 200
                and [node["state"] for node in found.json["items"]] == ["ready"] * 2
            )

        wait_until("both agents have registered", agents_are_back, every=0.1)
        assert cluster.get("/v1/cluster").json["era"] == 2
        assert cluster.get("/v1/children").index > before, "the index has gone back"
        lost = cluster.get(f"/v1/children?index={before}&wait_ms=20000", timeout=DEADLINE_S)
        assert (lost.status, lost.json["code"]) == (409, "conflict"), "answer to an index of before"
        cluster.put(cluster.witness_spec("comes"))
        cluster.api("PATCH", "/v1/cluster", {"confirm_nodes": True})
        cluster.wait_all_running(4)
        assert {name: cluster.child(name)["pid"] for name in kept} == kept
        assert len(cluster.starts("stays")) == 1, "starts of it"
        cluster.check_witness_logs()
    finally:
        server.send_signal(signal.SIGTERM)
        server.wait(30 * cluster.slow)
