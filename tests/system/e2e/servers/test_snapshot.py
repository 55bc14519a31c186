"""Snapshot files: saving during writes, inspecting, corrupt files, blobs and owners."""

import hashlib
import json
import os
import pathlib
import shutil
import signal
import stat
import subprocess
import threading

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import wait_until
from tests.lib.saver import blob_objects_on, objects_on
from tests.system.e2e.servers.test_bootstrap import FirstServers, wait_one_cluster
from tests.system.e2e.servers.test_disk_failures import SmallDisk
from tests.system.e2e.servers.test_membership import cluster_of, wait_leader
from tests.system.e2e.servers.test_restore import restore

NOWHERE = {"command": ["/bin/true"], "placement": {"require": ["planet == mars"]}}


def path_of(cluster, name):
    return os.path.join(cluster.directory, name)


def save(cluster, name, server=1):
    """What the saved file says of itself."""
    done = cluster.run("snapshot", "save", path_of(cluster, name), "-o", "json", server=server)
    assert done.returncode == 0, f"exit code of snapshot save: {done}"
    return json.loads(done.stdout)


def has_handler(pid, number):
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        caught = next(line for line in file if line.startswith("SigCgt:"))
    return int(caught.split()[1], 16) >> (number - 1) & 1


class Pairs(threading.Thread):
    """Makes children two at a time, each pair by one write."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.ending = threading.Event()
        self.acknowledged = 0
        self.fault = None
        self.start()

    def run(self):
        try:
            while not self.ending.is_set():
                self.cluster.apply([dict(NOWHERE, name=f"pair-{self.acknowledged}", count=2)])
                self.acknowledged += 1
        except Exception as error:  # told by whoever waits for it
            self.fault = error


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, agents=1)
def test_a_snapshot_is_consistent_and_contains_all_acknowledged_writes(cluster):
    """Whichever server is asked, under writes."""
    pairs = Pairs(cluster)
    index = 0
    for turn in range(12):
        wait_until(
            "writes go on",
            lambda seen=pairs.acknowledged: pairs.fault or pairs.acknowledged > seen + 3,
        )
        assert pairs.fault is None, f"a write failed: {pairs.fault}"
        before = pairs.acknowledged
        held = save(cluster, "kept", server=1 + turn % 3)
        assert held["server_id"] == 1 + turn % 3, "who saved it"
        assert (
            held["children"] >= 2 * before
        ), f"{before} pairs were acknowledged, and it has {held}"
        assert held["children"] % 2 == 0, "half a pair is in it"
        assert held["index"] > index, f"index {held['index']} after {index}"
        index = held["index"]
    pairs.ending.set()
    pairs.join()


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.sanitized
def test_a_snapshot_says_what_it_holds_and_a_damaged_one_is_refused(cluster):
    cluster.apply([dict(NOWHERE, name="c", count=3)])
    held = save(cluster, "kept")
    file = path_of(cluster, "kept")
    assert (held["children"], held["nodes"]) == (3, 1), "what it holds"
    assert held["cluster_id"] == cluster.api("GET", "/v1/cluster")["cluster_id"], "whose it is"
    assert stat.S_IMODE(os.stat(file).st_mode) == 0o600, "who may read it"
    shown = cluster.run("snapshot", "inspect", file)
    assert shown.returncode == 0 and "children     3\n" in shown.stdout, f"inspect: {shown}"
    with open(file, "rb") as whole:
        content = whole.read()
    for name, wrong, why in (
        ("cut", content[:-100], "it was truncated after"),
        ("changed", content[:90] + b"?" + content[91:], "damaged"),
        ("empty", b"", "it is empty"),
        ("other", b'{"name": "web"}\n' * 9, "not a brood snapshot"),
    ):
        with open(path_of(cluster, name), "wb") as damaged:
            damaged.write(wrong)
        refused = cluster.run("snapshot", "inspect", path_of(cluster, name))
        assert (
            refused.returncode == 1 and why in refused.stderr
        ), f"inspect of one that is {name}: {refused}"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_save_replaces_only_a_regular_file(cluster):
    pipe, link = path_of(cluster, "pipe"), path_of(cluster, "link")
    os.mkfifo(pipe)
    save(cluster, "kept")
    os.symlink("kept", link)
    for arguments in (("save", "-"), ("save", pipe), ("save", link), ("inspect", pipe)):
        done = cluster.run("snapshot", *arguments)
        assert done.returncode == 2 and "not a regular file" in done.stderr, f"{done}"


@pytest.mark.root
@pytest.mark.cluster(servers=1, agents=1)
def test_root_does_not_restore_into_the_directory_of_another_user(cluster):
    save(cluster, "kept")
    home = path_of(cluster, "home")
    os.mkdir(home)
    os.chown(home, 1, 1)
    identity = ("--id=2", "--http=127.0.0.1:4700", "--raft=127.0.0.1:4701")
    restoring = ("snapshot", "restore", path_of(cluster, "kept"), *identity)
    for arguments in (restoring, ("server", "recover", "--yes")):
        command = [cluster.brood, *arguments, "--data-dir", home]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 1 and "sudo -u '#1'" in done.stderr, f"{done}"
        assert os.listdir(home) == [], "what it has created"


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_a_save_that_fails_leaves_the_older_file_and_nothing_else(cluster):
    save(cluster, "kept")
    with open(path_of(cluster, "kept"), "rb") as file:
        before = file.read()
    there = sorted(os.listdir(cluster.directory))
    nowhere = cluster.run("snapshot", "save", path_of(cluster, "missing/kept"))
    assert (
        nowhere.returncode == 1 and "missing/kept" in nowhere.stderr
    ), f"save into a folder that is not there: {nowhere}"
    folder = cluster.run("snapshot", "save", cluster.witness_dir)
    assert (folder.returncode, folder.stdout) == (2, ""), f"save in the place of a folder: {folder}"
    os.kill(cluster.pid("server-1"), signal.SIGSTOP)
    command = subprocess.Popen(
        [cluster.brood, "--server", cluster.url(), "snapshot", "save", path_of(cluster, "kept")]
    )
    wait_until("the save has begun", lambda: has_handler(command.pid, signal.SIGTERM))
    command.terminate()
    assert command.wait(30 * cluster.slow) == -signal.SIGTERM, "end of a save that is interrupted"
    os.kill(cluster.pid("server-1"), signal.SIGCONT)
    assert sorted(os.listdir(cluster.directory)) == there, "what an interrupted save leaves"
    cluster.kill("server-1")
    failed = cluster.run("snapshot", "save", path_of(cluster, "kept"))
    assert failed.returncode == 8, f"exit code without a server: {failed}"
    with open(path_of(cluster, "kept"), "rb") as file:
        assert file.read() == before, "the older file was changed"
    assert sorted(os.listdir(cluster.directory)) == there, "what is in the folder"


# ---------------------------------------------------------------- copies by themselves


def set_policy(server, **policy):
    wait_until(
        "the backup policy is stored",
        lambda: server.api("PATCH", "/v1/cluster", policy)[0] == 200,
    )


def copies_in(folder):
    return sorted(name for name in os.listdir(folder) if name.endswith(".snapshot"))


def alarms_of(server):
    return {
        alarm["code"]: alarm["detail"]
        for alarm in (cluster_of(server) or {"problems": []})["problems"]
    }


def held_in(cluster, folder, name):
    done = cluster.run("snapshot", "inspect", os.path.join(folder, name), "-o", "json")
    assert done.returncode == 0, f"inspect of {name}: {done}"
    return json.loads(done.stdout)


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_the_leader_saves_and_rotates_periodic_snapshots(cluster):
    folder = path_of(cluster, "copies")
    os.mkdir(folder)
    with FirstServers(cluster, "copied") as servers:
        for server in servers:
            server.flags = list(STEADY_LEADER)
            server.start()
        wait_one_cluster(servers, 20 * cluster.slow)
        set_policy(server, snapshot_dir=folder, snapshot_every_ms=1000, snapshot_keep=3)
        for turn in range(2):
            leader = wait_leader(next(server for server in servers if server.alive()))
            teller = next(server for server in servers if server.number == leader)
            wait_until("a write", lambda name=f"c-{turn}": teller.put(name))
            count = turn + 1
            wait_until(
                "a copy has it, and there are three",
                lambda wanted=count: len(copies_in(folder)) == 3
                and held_in(cluster, folder, copies_in(folder)[-1])["children"] == wanted,
            )
            assert (
                held_in(cluster, folder, copies_in(folder)[-1])["server_id"] == leader
            ), "who made it"
            if turn == 0:
                teller.end()
        modes = wait_until(
            "no copy is rotated away while they are listed",
            lambda: {os.stat(f"{folder}/{name}").st_mode & 0o777 for name in copies_in(folder)},
        )
        assert modes == {0o600}, "who may read them"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_failed_periodic_snapshots_raise_an_alarm_and_do_not_block_writes(cluster):
    """The disk is not mounted, and then it is full: the copies that are there stay, and writes go
    on."""
    SmallDisk.require()
    folder = path_of(cluster, "copies")
    with FirstServers(cluster, "copied", count=1) as servers:
        (server,) = servers
        set_policy(server.start(), snapshot_dir=folder, snapshot_every_ms=1000, snapshot_keep=2)
        wait_until(
            "it says that the folder is missing",
            lambda: folder in alarms_of(server).get("backup_failed", ""),
        )
        assert server.put("before"), "a write"
        assert not os.path.exists(folder), "the folder was made"
        disk = SmallDisk(folder, 16)
        try:
            wait_until(
                "copies are kept",
                lambda: len(copies_in(folder)) == 2 and "backup_failed" not in alarms_of(server),
            )
            disk.fill()
            wait_until(
                "it says that there is no room",
                lambda: "MiB reserved" in alarms_of(server).get("backup_failed", ""),
            )
            assert len(copies_in(folder)) == 2, "copies that are left"
            assert server.put("meanwhile"), "a write"
            disk.empty()
            wait_until(
                "copies are kept again",
                lambda: held_in(cluster, folder, copies_in(folder)[-1])["children"] == 2
                and "backup_failed" not in alarms_of(server),
            )
            wait_until(
                "nothing is left of those that failed",
                lambda: not [name for name in os.listdir(folder) if "part" in name],
            )
        finally:
            disk.unmount()


# ---------------------------------------------------------------- blobs and owners

PROGRAM = b"program " * 100_000  # more than one piece of a copy


def add_blob(server, content, used=True):
    blob = hashlib.sha256(content).hexdigest()
    wait_until("a push", lambda: server.api("PUT", f"/v1/blobs/{blob}", content)[1])
    if used:
        spec = dict(NOWHERE, artifacts=[{"blob": blob, "to": "file"}])
        wait_until("a child uses it", lambda: server.api("PUT", "/v1/children/app", spec)[1])
    return blob


def lose_disk(server):
    server.end()
    shutil.rmtree(server.directory)


def wait_blob(server, blob, content):
    wait_until("it has the blob", lambda: server.get(f"/v1/blobs/{blob}/content").body == content)


@pytest.mark.cluster(servers=1, agents=0, kind=Cluster)
def test_a_saved_backup_has_its_blobs_and_an_incomplete_one_is_refused(cluster):
    server, file = cluster.server(1), path_of(cluster, "kept")
    blobs = pathlib.Path(file + ".blobs")
    blob, spare = add_blob(server, PROGRAM), add_blob(server, b"spare", used=False)

    def saved_blobs():
        return {path.name[:64] for path in blobs.iterdir() if path.suffix != ".sha256"}

    assert save(cluster, "kept")["blobs"] == 2 and saved_blobs() == {blob, spare}
    cluster.api("DELETE", f"/v1/blobs/{spare}", None, (204,))
    (stored,) = blob_objects_on(server, blob)
    (blobs / stored.name).write_bytes(b"damaged")
    save(cluster, "kept")
    assert saved_blobs() == {blob}, "the blobs after a second save"

    def expect_refused(done):
        assert done.returncode == 1 and blob in done.stderr, f"without the blob: {done}"

    partial = path_of(cluster, "partial")
    stored.unlink()
    expect_refused(cluster.run("snapshot", "save", partial))
    assert not os.path.exists(partial), "an incomplete backup was saved"
    forced = cluster.run("snapshot", "save", partial, "--allow-missing-blobs")
    assert forced.returncode == 0 and "incomplete" in forced.stderr, f"a forced save: {forced}"
    expect_refused(cluster.run("snapshot", "inspect", partial))
    lose_disk(server)
    pathlib.Path(partial + ".blobs", stored.name).write_bytes(b"damaged")
    expect_refused(restore(cluster, partial, server))
    forced = restore(cluster, partial, server, "--allow-missing-blobs")
    assert forced.returncode == 0, f"a forced restore: {forced}"
    assert not objects_on(server), "restored blobs that are damaged"

    lose_disk(server)
    assert restore(cluster, file, server).returncode == 0, "exit code of snapshot restore"
    cluster.start()
    wait_blob(server, blob, PROGRAM)


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_periodic_backups_have_their_blobs_and_are_pruned_only_by_their_owner(cluster):
    folder = pathlib.Path(path_of(cluster, "copies"))
    folder.mkdir()

    def expect_spared(foreign):
        own = wait_until("it saves a backup", lambda: set(copies_in(folder)) - foreign)
        wait_until("it prunes that backup", lambda: not own & set(copies_in(folder)))
        assert foreign <= set(copies_in(folder)), "foreign backups were deleted"
        warnings = wait_until("it responds", lambda: cluster_of(server))["problems"]
        (detail,) = (each["detail"] for each in warnings if each["code"] == "foreign_backups")
        assert f"({len(foreign)}, " in detail, f"the warning counts them: {detail}"

    with FirstServers(cluster, "copied", count=1) as (server,):
        policy = {"snapshot_dir": str(folder), "snapshot_every_ms": 1000, "snapshot_keep": 2}
        blob = add_blob(server.start(), PROGRAM)
        (stored,) = blob_objects_on(server, blob)
        set_policy(server, **policy)

        def copies():
            return [folder / f"{name}.blobs" / stored.name for name in copies_in(folder)]

        wait_until("backups share the blob", lambda: any(c.stat().st_nlink > 1 for c in copies()))
        stored.unlink()
        wait_until("the shared copy is damaged", lambda: copies()[-1].write_bytes(b"damaged"))
        wait_until("an alarm", lambda: blob in alarms_of(server).get("backup_failed", ""))
        wait_until("the last complete backup stays", lambda: len(copies()) == 3)
        set_policy(server, snapshot_every_ms=3600000)
        server.end()
        server.start()
        wait_until(
            "a new leader reports it", lambda: blob in alarms_of(server).get("backup_failed", "")
        )
        set_policy(server, **policy)
        add_blob(server, PROGRAM)
        wait_until(
            "pruning resumes",
            lambda: len(copies()) == 2 and "backup_failed" not in alarms_of(server),
        )

        lose_disk(server)
        real = copies_in(folder)
        set_policy(server.start(), **policy)
        expect_spared(set(real))

        lose_disk(server)
        earlier = set(copies_in(folder))
        restored = restore(cluster, folder / real[-1], server)
        assert restored.returncode == 0, f"snapshot restore: {restored}"
        wait_blob(server.start(), blob, PROGRAM)
        expect_spared(earlier)
