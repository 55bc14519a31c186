"""What gives way on a server's full disk: old backups, then old versions, then new saves."""

import hashlib
import os
import pathlib
import re

import pytest

from tests.lib.harness import assert_stays, wait_until
from tests.system.e2e.files.test_backups import call, deploy, numbers
from tests.system.e2e.files.test_chains import DURABLE, download
from tests.system.e2e.files.test_object_store import (
    FLAGS,
    OnSmallDisks,
    followers,
    new_saver,
    wait_no_problem,
    wait_problem,
)

MIB = 1 << 20
# Backups leave 40 MiB free, pushes 36, old versions 34, saves 32, and merges 24.
SMALL_RESERVE = (*FLAGS, "--disk-reserve", "16MiB")


def gave_way(cluster):
    return [event["name"] for event in cluster.events() if event["type"] == "gave_way"]


def save_and_back_up(cluster, saver):
    """Makes four versions of 10 MiB, and a backup of each on the same disk. Returns the folder."""
    folder = pathlib.Path(cluster.disks[1].directory, "backups")
    folder.mkdir()
    for _ in range(4):
        saver.commit(os.urandom(10 * MIB))
        before = set(folder.glob("*.snapshot"))
        settings = {"snapshot_dir": str(folder), "snapshot_every_ms": 1000}
        cluster.api("PATCH", "/v1/cluster", settings)
        wait_until("a backup is written", lambda: set(folder.glob("*.snapshot")) - before)
        cluster.api("PATCH", "/v1/cluster", {"snapshot_every_ms": 3600000})
    return folder


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=OnSmallDisks, servers=1, agents=0, server_flags=SMALL_RESERVE)
def test_backups_give_way_first_then_versions_then_saves_and_the_log_last(cluster):
    disk, saver = cluster.disks[1], new_saver(cluster)
    folder = save_and_back_up(cluster, saver)

    def backups():
        return sorted(folder.glob("*.snapshot"))

    oldest = backups()[0]
    disk.fill(leave=37 * MIB)
    wait_until("a backup gives way", lambda: gave_way(cluster))
    assert not oldest.exists() and len(backups()) >= 2, "no more than necessary"

    saver.commit(os.urandom(18 * MIB))  # it is refused at first
    assert set(gave_way(cluster)) == {"backups"} and numbers(cluster, "notes") == [5, 4, 3, 2, 1]

    def squeeze():
        disk.fill(leave=30 * MIB)
        return (
            numbers(cluster, "notes") == [5] and len(list(folder.parent.glob("objects/??/*"))) == 1
        )

    wait_until("only the newest version is left", squeeze, 90 * cluster.slow)
    disk.fill(leave=20 * MIB)  # the blocks of the last object may be freed after its name has gone
    assert len(backups()) == 1 and "versions" in gave_way(cluster)
    assert saver.save(b"refused").status == 503
    cluster.put({"name": "other", "command": ["/bin/true"]}, wait=None)
    wait_problem(cluster, "server_condition", "backups take 10 MiB")
    assert re.search(r"saved and pushed files \d+ MiB.* other files", cluster.run("status").stdout)
    disk.empty()
    saver.commit(b"accepted")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=OnSmallDisks, servers=3, agents=0, server_flags=SMALL_RESERVE)
def test_versions_give_way_only_if_no_majority_has_room(cluster):
    saver = new_saver(cluster)
    for _ in range(3):
        saver.commit(os.urandom(10 * MIB))
    first, second = followers(cluster)
    cluster.disks[first.number].fill(leave=30 * MIB)
    wait_problem(cluster, "server_condition", "space")
    saver.commit(b"small")
    assert_stays("the versions stay", lambda: len(numbers(cluster, "notes")) == 4, 3)
    cluster.disks[second.number].fill(leave=30 * MIB)
    wait_until("a version gives way", lambda: "versions" in gave_way(cluster))
    saver.commit(b"small")
    assert 1 not in numbers(cluster, "notes")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=OnSmallDisks, servers=1, agents=0, server_flags=SMALL_RESERVE)
def test_old_backups_give_way_to_a_push_but_versions_do_not(cluster):
    saver = new_saver(cluster)
    save_and_back_up(cluster, saver)
    cluster.disks[1].fill(leave=42 * MIB)
    content = os.urandom(12 * MIB)
    path = f"/v1/blobs/{hashlib.sha256(content).hexdigest()}"
    wait_until("it fits", lambda: cluster.request("PUT", path, content).status == 201)
    wait_until("the deletions are events", lambda: set(gave_way(cluster)) == {"backups"})

    huge = pathlib.Path(cluster.directory, "huge")
    huge.write_bytes(os.urandom(100 * MIB))
    refused = cluster.run("artifact", "push", str(huge))
    assert refused.returncode != 0 and "disk is full" in refused.stderr
    assert_stays("the versions stay", lambda: numbers(cluster, "notes") == [4, 3, 2, 1], 4)
    saver.commit(b"small")


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=OnSmallDisks, servers=1, agents=1, server_flags=SMALL_RESERVE)
def test_versions_in_the_newest_chain_give_way_if_a_merge_frees_their_space(cluster):
    rewriter, appender = "room/rewriter", "room/appender"
    deploy(cluster, saves=DURABLE)
    call(cluster, rewriter, "head -c 20000000 /dev/urandom >photo")
    for _ in range(4):
        checksum = call(cluster, rewriter, "head -c 2000000 /dev/urandom | tee table | sha256sum")
        call(cluster, appender, "head -c 100000 /dev/urandom >>log")
    # The check that follows a start may save a part of the first write as a version of its own.
    rewritten, appended = numbers(cluster, rewriter), numbers(cluster, appender)
    assert len(rewritten) >= 5 and len(appended) >= 4
    cluster.disks[1].fill(leave=33 * MIB)
    wait_problem(cluster, "server_condition", "space")
    wait_no_problem(cluster, "server_condition")
    assert len(numbers(cluster, rewriter)) < len(rewritten)
    assert numbers(cluster, appender) == appended, "they take no space of their own"
    assert checksum.startswith(hashlib.sha256(download(cluster, rewriter)["table"]).hexdigest())
    call(cluster, rewriter, "echo accepted >note")
