"""What gives way on a server's full disk: old backups, then old versions, then new saves."""

import os
import pathlib
import re

import pytest

from tests.lib.harness import assert_stays, wait_until
from tests.system.e2e.files.test_backups import numbers
from tests.system.e2e.files.test_object_store import (
    FLAGS,
    OnSmallDisks,
    followers,
    new_saver,
    wait_problem,
)

MIB = 1 << 20
# Backups leave 40 MiB free, old versions 34, and saves 32.
SMALL_RESERVE = (*FLAGS, "--disk-reserve", "16MiB")


def gave_way(cluster):
    return [event["name"] for event in cluster.events() if event["type"] == "gave_way"]


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=OnSmallDisks, servers=1, agents=0, server_flags=SMALL_RESERVE)
def test_backups_give_way_first_then_versions_then_saves_and_the_log_last(cluster):
    disk, saver = cluster.disks[1], new_saver(cluster)
    folder = pathlib.Path(disk.directory, "backups")
    folder.mkdir()

    def backups():
        return sorted(folder.glob("*.snapshot"))

    def back_up():
        before = set(backups())
        cluster.api(
            "PATCH", "/v1/cluster", {"snapshot_dir": str(folder), "snapshot_every_ms": 1000}
        )
        wait_until("a backup is written", lambda: set(backups()) - before)
        cluster.api("PATCH", "/v1/cluster", {"snapshot_every_ms": 3600000})

    for _ in range(4):
        saver.commit(os.urandom(10 * MIB))
        back_up()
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
