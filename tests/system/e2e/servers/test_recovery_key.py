"""One recovery key opens every backup, and a rehearsal cannot touch the original cluster."""

import hashlib
import json
import pathlib
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import assert_stays, remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.s3 import Rclone

FAILED, USAGE, CONFLICT = 1, 2, 4
PASSWORD = "correct horse"
# Counts in its state and in a saved file, and reveals its secret.
WORKER = """
import brood, os
def handle(worker, amount):
    worker.state += amount
    with open(os.environ["BROOD_DATA_DIR"] + "/marks", "a+") as marks:
        marks.write("x" * amount)
        return [worker.state, marks.tell(), os.environ["PASSWORD"]]
brood.run(handle, state=0)
"""


def on(cluster, machine, *arguments, status=0, stdin=""):
    done = cluster.on(machine, *map(str, arguments), stdin=stdin)
    assert done.returncode == status, f"{arguments}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def await_admin(cluster, machine):
    wait_until("root is an admin", lambda: cluster.on(machine, "token", "ls").returncode == 0)


def add(cluster, machine, key, amount):
    done = cluster.on(machine, "call", f"notes/{key}", str(amount), "--timeout", "50s")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def deploy(cluster):
    await_admin(cluster, 1)
    notes = {"name": "notes", "count": "on_demand", "channel": True, "files": "saved"}
    notes |= {"command": ["/usr/bin/python3", "-c", WORKER], "saves": {"durable_responses": True}}
    notes |= {"secrets": {"PASSWORD": PASSWORD}}
    web = {"name": "web", "command": ["sleep", "infinity"]}
    clock = {"name": "clock", "command": ["true"], "schedule": {"every_ms": 1000}}
    manifest = {"application": "shop", "children": [notes, web, clock], "update": {"stable_ms": 0}}
    cluster.api("POST", "/v1/apply?wait", manifest, timeout=120)
    assert add(cluster, 1, "ann", 3) == [3, 3, PASSWORD]


def back_up(cluster, machine):
    path = pathlib.Path(cluster.directory, "brood.snapshot")
    on(cluster, machine, "cluster", "snapshot", "save", path)
    return path


def restore(cluster, machine, snapshot, *flags):
    """Starts the machine's programs. They need not belong to the cluster of the fixture."""
    key = "--recovery-key", cluster.recovery_key
    output = cluster.set_up(machine, "init", "--restore", snapshot, *key, *flags)
    cluster.launch_server(machine)
    cluster.start_agent(machine)
    await_admin(cluster, machine)
    return output


def show(cluster, machine, *command):
    return json.loads(cluster.on(machine, *command, "-o", "json").stdout)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_key_is_printed_once_and_stored_nowhere(cluster):
    (key,) = re.findall(r"brood_recovery_\w+", cluster.set_up(2, "init"))
    assert "brood_recovery_" not in cluster.set_up(2, "init")
    own, absent = (pathlib.Path(cluster.directory, name) for name in ("own.key", "absent.key"))
    own.write_text(key)
    cluster.set_up(2, "init", "--recovery-key", own)
    for other in absent, cluster.recovery_key:
        assert "that key" in cluster.set_up(2, "init", "--recovery-key", other, status=CONFLICT)
    assert not absent.exists()
    await_admin(cluster, 1)
    refusal = on(cluster, 1, "cluster", "set", "--recovery-key", key, status=USAGE)
    assert "not the key itself" in refusal and key not in refusal
    for path in cluster.home(2).rglob("*"):
        assert not path.is_file() or key.removeprefix("brood_recovery_") not in path.read_text(
            "latin-1"
        )


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_backup_and_its_key_are_verified_without_a_cluster(cluster):
    deploy(cluster)
    on(cluster, 1, "cluster", "rotate-key", "--ca")
    assert "ca_replaced" in cluster.problems()
    snapshot = back_up(cluster, 1)
    verify = "cluster", "snapshot", "show", snapshot, "--recovery-key"
    assert "opens all secrets" in on(cluster, 9, *verify, cluster.recovery_key)
    assert "not a recovery key" in on(cluster, 9, *verify, cluster.ca, status=FAILED)

    new_key = pathlib.Path(cluster.directory, "new.key")
    on(cluster, 1, "cluster", "set", "--recovery-key", new_key)
    assert new_key.stat().st_mode & 0o077 == 0
    assert "the snapshot needs the key" in on(cluster, 9, *verify, new_key, status=FAILED)
    backups = cluster.public_directory()
    on(cluster, 1, "cluster", "set", "--snapshot-dir", backups)
    (automatic,) = wait_until("a backup is saved", lambda: list(backups.glob("*.snapshot")))
    on(cluster, 9, "cluster", "snapshot", "show", automatic, "--recovery-key", new_key)

    # An object that was damaged before it was copied has the right checksum.
    (sums,) = pathlib.Path(f"{snapshot}.blobs").glob("*.sha256")
    old_sum, name = sums.read_text().splitlines()[0].split()
    damaged = sums.with_name(name)
    damaged.write_bytes(damaged.read_bytes()[:-1])
    new_sum = hashlib.sha256(damaged.read_bytes()).hexdigest()
    sums.write_text(sums.read_text().replace(old_sum, new_sum))
    on(cluster, 9, *verify[:-1])
    assert "notes/ann" in on(cluster, 9, *verify, cluster.recovery_key, status=FAILED)
    assert "opens all" not in on(cluster, 9, *verify, cluster.recovery_key, "--allow-missing-blobs")


@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=3)
def test_the_first_key_restores_a_cluster_whose_servers_were_all_replaced(cluster):
    """The steps are those of docs/guides/operating.md and docs/guides/recovery.md."""
    deploy(cluster)
    for old, new in (1, 4), (2, 5), (3, 6):
        token = cluster.on(old, "token", "join", "--server").stdout
        cluster.set_up(new, "join", "--server", token=token)
        cluster.launch_server(new)
        cluster.start_agent(new)
        await_admin(cluster, new)
        on(cluster, new, "cluster", "api", "GET", f"/v1/outcome?server={new}&wait")
        cluster.programs[f"agent-n{old}"].stop()
        on(cluster, new, "machine", "rm", f"n{old}")
    assert add(cluster, 6, "bob", 5) == [5, 5, PASSWORD]
    snapshot = back_up(cluster, 6)
    for lost in 4, 5, 6:
        cluster.server(lost).end(signal.SIGKILL)
        cluster.kill_node(f"n{lost}")

    restore(cluster, 7, snapshot)
    on(cluster, 7, "machine", "rm", "--dead", "n4", "n5", "n6")
    on(cluster, 7, "node", "confirm-list")
    assert add(cluster, 7, "ann", 1) == [4, 4, PASSWORD]
    assert add(cluster, 7, "bob", 1) == [6, 6, PASSWORD]


@pytest.mark.timeout(300)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_a_copy_runs_beside_the_original_and_touches_nothing_of_it(cluster):
    with Rclone(cluster) as s3, ThreadPoolExecutor() as pool:
        s3.select()
        deploy(cluster)
        backups = cluster.public_directory()
        on(cluster, 1, "cluster", "set", "--snapshot-dir", backups, "--snapshot-every", "1s")
        snapshot, ending = back_up(cluster, 1), threading.Event()

        def keep_calling():
            count = 0
            while not ending.is_set():
                count += 1
                assert add(cluster, 1, "busy", 1) == [count, count, PASSWORD]
            return count

        traffic = pool.submit(keep_calling)
        try:
            assert "different cluster" in restore(cluster, 3, snapshot, "--copy")
            original, copy = (show(cluster, each, "cluster", "show") for each in (1, 3))
            assert copy["name"] == "test-copy" and copy["cluster_id"] != original["cluster_id"]
            assert copy["ca"]["fingerprint"] != original["ca"]["fingerprint"]
            assert on(cluster, 3, "machine", "ls", "-o", "name").split() == ["n3"]
            assert show(cluster, 3, "show", "web")["state"] == "stopped"
            assert "stopped" in on(cluster, 3, "call", "notes/ann", 1, status=CONFLICT)

            assert_stays(
                "nothing is placed",
                lambda: all(each["node"] is None for each in show(cluster, 3, "ps")["items"]),
                3,
            )
            assert "clock" not in cluster.programs["agent-n3"].log_text()

            objects = {name for name in s3.objects() if "busy" not in name}
            on(cluster, 3, "start", "shop")
            assert add(cluster, 3, "ann", 1) == [4, 4, PASSWORD]
            assert on(cluster, 3, "exec", "web", "--", "printenv", "BROOD_FENCE") == "0\n"
            assert add(cluster, 3, "new", 1) == [1, 1, PASSWORD]
            wait_until("all is well", lambda: not show(cluster, 3, "cluster", "show")["problems"])
            assert {name for name in s3.objects() if "busy" not in name} == objects
            assert not list(backups.glob(f"*{copy['cluster_id']}*"))

            token = cluster.on(3, "token", "join").stdout
            assert "another cluster" in cluster.set_up(2, "join", token=token, status=CONFLICT)
            again = "--restore", snapshot, "--recovery-key", cluster.recovery_key, "--copy"
            assert "restored here before" in cluster.set_up(3, "init", *again)
            assert "another cluster" in cluster.set_up(2, "init", *again, status=CONFLICT)
        finally:
            ending.set()
        remark(f"{traffic.result()} calls to the original, and none failed")
        assert add(cluster, 1, "ann", 0) == [3, 3, PASSWORD]


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_no_node_or_context_leaves_a_working_cluster_for_a_restored_one(cluster):
    await_admin(cluster, 1)
    login = "--cacert", cluster.ca, "--token-file", cluster.first_token_file
    on(cluster, 9, "login", cluster.address(1), *login)
    snapshot = back_up(cluster, 1)
    on_a_node = "--restore", snapshot, "--recovery-key", cluster.recovery_key
    assert "cluster is working" in cluster.set_up(2, "init", *on_a_node, status=CONFLICT)
    restore(cluster, 3, snapshot)

    assert "another era" in on(cluster, 9, "login", cluster.address(3), *login, status=CONFLICT)
    assert show(cluster, 9, "cluster", "show")["era"] == 1
    on(cluster, 9, "login", cluster.address(3), *login, "--name", "restored")

    token = cluster.on(3, "token", "join").stdout
    assert "--force" in cluster.set_up(2, "join", token=token, status=CONFLICT)
    assert "has joined" in cluster.set_up(2, "join", "--force", token=token)


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
@pytest.mark.parametrize("flags", [["--copy"], ["--copy", "--cluster", "test"], []], ids=" ".join)
def test_a_rehearsal_leaves_the_login_to_the_original_alone(cluster, flags):
    await_admin(cluster, 1)
    login = "--cacert", cluster.ca, "--token-file", cluster.first_token_file
    on(cluster, 3, "login", cluster.address(1), *login)
    original = show(cluster, 3, "cluster", "show")
    output = restore(cluster, 3, back_up(cluster, 1), *flags)

    (context,) = re.findall(r"'--context (\S+)' still go to 'test'", output)
    assert (f"--context {context} start" if flags else f"context use {context}") in output
    wait_until("it responds", lambda: cluster.on(3, "--context", context, "ls").returncode == 0)
    assert show(cluster, 3, "--context", context, "cluster", "show")["era"] == 2
    assert show(cluster, 3, "cluster", "show")["era"] == original["era"]

    cluster.programs["agent-n3"].stop()
    cluster.server(3).stop()
    on(cluster, 3, "leave", "--force", "--dir", cluster.home(3))
    assert show(cluster, 3, "cluster", "show")["cluster_id"] == original["cluster_id"]
