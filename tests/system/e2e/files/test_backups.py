"""Backups contain saved files, and after a restore each key has its newest complete ones."""

import pathlib
import shutil
import subprocess
import threading

import pytest

from tests.lib.cluster import LEASE_MS, STEADY_LEADER, Cluster
from tests.lib.harness import wait_until
from tests.lib.s3 import Rclone
from tests.lib.saver import objects_on
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.children.test_runner_features import require_wrapper
from tests.system.e2e.files.test_copies import (
    NEVER,
    WORKER,
    change_boot_id,
    directory,
    files,
    listed,
    run,
    stop,
)
from tests.system.e2e.files.test_object_store import EAGER
from tests.system.e2e.files.test_object_store import FLAGS as HOURLY
from tests.system.e2e.files.test_object_store import damage, new_saver, wait_objects, wait_problem
from tests.system.e2e.servers.test_restore import restore

# A recovery waits for one lease.
FLAGS = (*STEADY_LEADER, "--lease-ms", str(LEASE_MS), "--blob-grace", "1s")
TWO_NODES = pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=FLAGS)
NO_NODES = pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=EAGER)


def deploy(cluster, name="room", wait="?wait&timeout_ms=60000", **fields):
    entry = {"count": "on_demand", "command": ["/usr/bin/python3", "-Sc", WORKER], "channel": True}
    entry |= {"update": {"stable_ms": 0}, "on_demand": {"idle_ms": 0}}
    entry |= fields if "files" in fields else {"saves": NEVER} | fields
    cluster.api("PUT", f"/v1/services/{name}{wait}", entry, (200, 201, 202), timeout=70)


def call(cluster, name, script):
    service, key = name.split("/")
    path = f"/v1/services/{service}/keys/{key}/call?timeout_ms=60000"
    return cluster.api("POST", path, f'"{script}"'.encode(), timeout=70)


def write(cluster, name, text):
    """Appends to the key's notes and puts it to sleep. Returns its node."""
    node = call(cluster, name, f"echo {text} >>notes; echo $BROOD_NODE")
    stop(cluster, name)
    return node


def read(cluster, name):
    return call(cluster, name, "echo $(cat notes)")


def only_on(cluster, node):
    brood(cluster, "node", "uncordon", node)
    brood(cluster, "node", "cordon", "n2" if node == "n1" else "n1")


def back_up(cluster):
    path = pathlib.Path(cluster.directory, "backup")
    brood(cluster, "snapshot", "save", str(path), "--plain-secrets")  # a bucket has a secret
    return path


def replace_server(cluster, backup, *options):
    server = cluster.server(1)
    server.end()
    shutil.rmtree(server.directory)
    done = restore(cluster, str(backup), server, *options)
    assert done.returncode == 0, done.stderr
    server.start()
    wait_until("the restored server leads", lambda: cluster.api("GET", "/v1/nodes"))


def finish_recovery(cluster, *dead):
    for node in dead:
        wait_until(
            f"{node} is confirmed dead",
            lambda node=node: cluster.run("node", "confirm-dead", node).returncode == 0,
        )
    brood(cluster, "node", "confirm-list")
    wait_until(
        "the files are adopted",
        lambda: any(event["type"] == "files_adopted" for event in cluster.events()),
        60 * cluster.slow,
    )


def numbers(cluster, name):
    return [version["number"] for version in files(cluster, name)["versions"]]


def keys(cluster, service="room"):
    page = cluster.api("GET", f"/v1/services/{service}/keys")
    return {worker["key"]: worker for worker in page["items"]}


@pytest.mark.timeout(180)
@TWO_NODES
def test_the_nodes_supply_what_is_newer_than_the_backup(cluster):
    deploy(cluster, on_demand={"idle_ms": 0, "parameters": [{"name": "plan", "default": "free"}]})
    deploy(cluster, "desk", files="local")
    only_on(cluster, "n1")
    for key in ("same", "same", "same", "changed", "moved", "again"):
        write(cluster, f"room/{key}", "old")
    backup = back_up(cluster)

    write(cluster, "room/changed", "new")
    only_on(cluster, "n2")
    cluster.api("DELETE", "/v1/services/room/keys/again", status=(200, 202))
    cluster.api("PUT", "/v1/services/room/keys/new", {"parameters": {"plan": "gold"}}, (200, 201))
    deploy(cluster, "hall")
    for name in ("room/moved", "room/again", "room/new", "desk/new", "hall/new"):
        assert write(cluster, name, "new") == "n2"
    call(cluster, "room/awake", "echo new >notes")
    wait_until("the first files are saved", lambda: numbers(cluster, "room/awake"))

    replace_server(cluster, backup)
    finish_recovery(cluster)
    assert keys(cluster).keys() == {"same", "changed", "moved", "again", "new", "awake"}
    assert numbers(cluster, "room/same") == [3, 2, 1], "they are in the chain of the newest"
    assert "hall/new" in cluster.problems()["files_unclaimed"]
    deploy(cluster, "hall", wait="")
    deploy(cluster, "desk", wait="", files="local")
    wait_until("the key of the new service is adopted", lambda: "new" in keys(cluster, "hall"))
    expected = {"room/same": "old old old", "room/changed": "old new", "room/moved": "old new"}
    expected |= dict.fromkeys(("room/again", "room/new", "room/awake", "hall/new"), "new")

    def is_stored(name):
        return numbers(cluster, name) and not files(cluster, name)["error"]

    wait_until("the nodes have saved their copies again", lambda: all(map(is_stored, expected)))
    stop(cluster, "room/awake")
    brood(cluster, "node", "uncordon", "n2")
    assert call(cluster, "desk/new", "echo $BROOD_NODE $(cat notes)") == "n2 new"
    only_on(cluster, "n1")
    assert {name: read(cluster, name) for name in expected} == expected
    assert run(cluster, "echo $BROOD_PARAM_PLAN", "new") == "gold"
    assert not cluster.problems().keys() & {"files_unclaimed", "versions_lost"}


@pytest.mark.timeout(180)
@TWO_NODES
def test_a_node_that_returns_too_late_keeps_its_newer_files(cluster):
    deploy(cluster)
    only_on(cluster, "n1")
    write(cluster, "room/ann", "old")
    backup = back_up(cluster)
    only_on(cluster, "n2")
    write(cluster, "room/ann", "new")
    write(cluster, "room/bob", "new")
    late = cluster.programs["agent-n2"]
    late.stop()

    replace_server(cluster, backup)
    brood(cluster, "node", "confirm-list")
    refused = cluster.request("POST", "/v1/services/room/keys/ann/call?timeout_ms=500", b'"true"')
    assert refused.status >= 500, "it has started before all nodes have reported"
    finish_recovery(cluster, "n2")
    assert read(cluster, "room/ann") == "old"
    late.start()

    def set_aside():
        found = (cluster.agent_directory("n2") / "data").glob("room*@*/notes")
        return sorted(path.read_text() for path in found) == ["new\n", "old\nnew\n"]

    wait_until("the node has set both copies aside", set_aside)
    wait_until("that is reported", lambda: "set aside" in str(cluster.problems()))
    assert len(listed(cluster, "n2")) == 2


@pytest.mark.root
@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=FLAGS)
def test_the_bucket_beats_a_copy_whose_last_writes_a_loss_of_power_has_taken(cluster):
    require_wrapper("unshare", "--mount")
    agent, disk = cluster.programs["agent-n1"], cluster.agent_directory("n1")
    records = disk / "copies" / "copies.records"
    with Rclone(cluster) as s3:
        s3.select()
        deploy(cluster)
        write(cluster, "room/ann", "old")
        backup = back_up(cluster)
        flushed = records.read_bytes()
        write(cluster, "room/ann", "new")
        agent.stop()
        records.write_bytes(flushed)
        (directory(cluster, "n1") / "notes").write_text("old\n")
        change_boot_id(cluster, "n1")

        replace_server(cluster, backup)
        agent.start()
        finish_recovery(cluster)
        assert read(cluster, "room/ann") == "old new"


@pytest.mark.root
@pytest.mark.timeout(180)
@pytest.mark.parametrize("is_in_backup", [False, True], ids=["new", "old"])
@pytest.mark.parametrize("is_called_early", [False, True], ids=["asleep", "called"])
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=FLAGS)
def test_a_copy_of_a_lost_version_is_verified_after_a_loss_of_power(
    cluster, is_called_early, is_in_backup
):
    require_wrapper("unshare", "--mount")
    agent = cluster.programs["agent-n1"]
    deploy(cluster)
    backup = None if is_in_backup else back_up(cluster)
    for name in ("room/ann", "room/bob"):
        write(cluster, name, "old")
    backup = backup or back_up(cluster)
    for name in ("room/ann", "room/bob"):
        write(cluster, name, "new")
    agent.stop()
    (directory(cluster, "n1") / "notes").write_text("torn")
    change_boot_id(cluster, "n1")

    replace_server(cluster, backup)
    agent.start()
    finish_recovery(cluster)
    if not is_called_early:
        wait_until("ann may leave the node", lambda: not files(cluster, "room/ann")["unsaved_on"])
    assert call(cluster, "room/ann", "touch notes; xargs <notes") == ("old" if is_in_backup else "")
    assert read(cluster, "room/bob") == "old new"
    wait_until("the loss is reported", lambda: "set aside" in str(cluster.problems()))
    for name in ("room/ann", "room/bob"):
        stop(cluster, name)
        assert not files(cluster, name)["unsaved_on"]
    aside = (cluster.agent_directory("n1") / "data").glob("room*@*/notes")
    assert [path.read_text() for path in aside] == ["torn"]


@pytest.mark.timeout(240)
@TWO_NODES
def test_the_bucket_supplies_the_newest_complete_version_but_not_a_rehearsals(cluster):
    with Rclone(cluster) as s3:
        s3.select()
        deploy(cluster)
        for key in ("changed", "torn", "emptied"):
            write(cluster, f"room/{key}", "old")
        backup = back_up(cluster)
        write(cluster, "room/changed", "new")
        write(cluster, "room/new", "new")
        write(cluster, "room/torn", "new")
        write(cluster, "room/torn", "newest")
        for node in ("n1", "n2"):
            cluster.programs[f"agent-{node}"].stop()
        cluster.server(1).end()
        stored = s3.objects()
        torn = max(name for name in stored if "torn" in name)
        content = s3.curl("GET", f"/{stored[torn]}").stdout
        (s3.directory.parent / "torn").write_bytes(content[:-1])
        s3.curl("PUT", f"/{stored[torn]}", "--data-binary", f"@{s3.directory.parent}/torn")
        for name in [name for name in stored if "emptied" in name]:
            s3.curl("DELETE", f"/{stored.pop(name)}")

        expected = {"room/changed": "old new", "room/new": "new"}
        expected |= {"room/torn": "old new", "room/emptied": "old"}
        for node in ("rehearsal", "real"):
            replace_server(cluster, backup)
            agent = cluster.new_agent(node).start()
            try:
                finish_recovery(cluster, "n1", "n2")
                assert {name: read(cluster, name) for name in expected} == expected
                write(cluster, "room/changed", node)
                cluster.api("DELETE", "/v1/services/room/keys/new?purge", status=(200, 202))
            finally:
                agent.stop()
            assert stored.keys() <= s3.objects().keys(), "no node of the backup has returned"


@pytest.mark.timeout(120)
@NO_NODES
def test_a_backup_replaces_a_bucket_that_is_lost_for_good(cluster):
    saver = new_saver(cluster)
    with Rclone(cluster) as s3:
        s3.select()
        name = saver.object_name(saver.commit(b"first")["content_id"])
        backup = back_up(cluster)
    replace_server(cluster, backup)
    wait_problem(cluster, "bucket_failing", s3.url)
    cluster.api("PATCH", "/v1/cluster", {"files_store": {"url": ""}})
    finish_recovery(cluster, "n1")
    assert numbers(cluster, "notes") == [1] and name in objects_on(cluster.server(1))


@pytest.mark.timeout(120)
@NO_NODES
def test_a_backup_is_complete_while_saves_release_its_objects(cluster):
    saver = new_saver(cluster, keep="0s")
    held = saver.object_name(saver.commit(b"first")["content_id"])
    index = cluster.get("/v1/cluster/snapshot?holder=7").index
    pin = f"/v1/cluster/snapshot/pin?holder=7&snapshot_index={index}&duration_ms="
    ending = threading.Event()

    def keep_saving():
        while not ending.wait(0.02):
            saver.commit(b"next")
            cluster.api("PUT", pin + "20000", status=204)

    saving = threading.Thread(target=keep_saving)
    saving.start()
    try:
        for _ in range(3):
            backup = back_up(cluster)
            brood(cluster, "snapshot", "show", str(backup))
        wait_until("collection is overdue", lambda: numbers(cluster, "notes")[0] > 100)
    finally:
        ending.set()
        saving.join()
    wait_until("all others are collected", lambda: len(objects_on(cluster.server(1))) <= 2)
    assert held in objects_on(cluster.server(1)), "another backup has ended this pin"
    cluster.api("PUT", pin + "0", status=204)
    wait_until("it is collected too", lambda: len(objects_on(cluster.server(1))) == 1)

    folder = backup.with_suffix(".blobs")
    sums, kept = sorted(folder.iterdir(), key=lambda path: path.suffix != ".sha256")
    subprocess.run(["sha256sum", "--quiet", "--check", sums], cwd=folder, check=True)
    damage(kept)
    shown = cluster.run("snapshot", "show", str(backup))
    assert shown.returncode == 1 and "'notes'" in shown.stderr, shown
    replace_server(cluster, backup, "--allow-missing-blobs")
    wait_until("its files are a problem", lambda: "in the backup" in str(cluster.problems()))


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=HOURLY)
def test_an_abandoned_backup_pins_only_its_own_objects_and_not_for_long(cluster):
    saver, server = new_saver(cluster), cluster.server(1)
    _, pinned = (saver.object_name(saver.commit(b"x")["content_id"]) for _ in range(2))
    index = cluster.get("/v1/cluster/snapshot?holder=7").index
    saver = new_saver(cluster, keep="0s")
    kept = [saver.object_name(saver.commit(b"x")["content_id"]) for _ in range(4)][-1:]
    pin = f"/v1/cluster/snapshot/pin?holder=7&snapshot_index={index}&duration_ms="

    def others_are_gone():
        cluster.api("PUT", pin + "20000", status=204)
        return objects_on(server).keys() == {pinned, *kept}

    wait_until("the older version and the later ones are collected", others_are_gone)
    cluster.api("PUT", pin + "500", status=204)
    wait_objects([server], kept)  # without a pass


@pytest.mark.timeout(120)
@NO_NODES
def test_backups_share_objects_and_continue_without_one_that_is_lost(cluster):
    folder = pathlib.Path(cluster.directory, "backups")
    folder.mkdir()
    saver = new_saver(cluster)
    sound = saver.object_name(saver.commit(b"first")["content_id"])
    policy = {"snapshot_dir": str(folder), "snapshot_every_ms": 1000, "snapshot_keep": 2}
    cluster.api("PATCH", "/v1/cluster", policy)
    wait_until(
        "two backups share the object",
        lambda: any(path.stat().st_nlink > 1 for path in folder.glob(f"*.blobs/{sound}")),
    )

    cluster.api("PATCH", "/v1/cluster", {"snapshot_every_ms": 3600000})
    other = new_saver(cluster, "other")
    lost = other.object_name(other.commit(b"x" * 200)["content_id"])
    damage(objects_on(cluster.server(1))[lost])
    refused = cluster.run("snapshot", "save", str(folder / "manual"))
    assert refused.returncode == 1 and "'other'" in refused.stderr, refused
    cluster.api("PATCH", "/v1/cluster", policy)
    wait_problem(cluster, "backup_failed", "'other'")
    incomplete = set()

    def has_rotated():
        backups = set(folder.glob("*.snapshot"))
        marked = {path for path in backups if pathlib.Path(f"{path}.blobs/incomplete").exists()}
        incomplete.update(marked)
        return len(incomplete) > 3 and len(marked) == 2 and len(backups) == 3

    wait_until("incomplete backups replace each other, but not the complete one", has_rotated)
