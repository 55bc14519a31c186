"""What one key's files cost the others: indexes, upload slots and the server's disk."""

import concurrent.futures
import threading

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import wait_until
from tests.lib.s3 import Rclone
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.files.test_backups import call, deploy, numbers
from tests.system.e2e.files.test_chains import DURABLE, FLAGS, download
from tests.system.e2e.files.test_copies import directory, files
from tests.system.e2e.files.test_object_store import OnSmallDisks, Relay, relayed

MIB = 1 << 20
pytestmark = [
    pytest.mark.timeout(180),
    pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=FLAGS),
]


def named(cluster):
    return cluster.problems().get("limit_exceeded", "")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=FLAGS)
def test_a_deep_directory_follows_its_key_through_a_drain(cluster):
    deploy(cluster, saves=DURABLE)
    deep = "d/" * 300
    home = call(cluster, "room/ann", f"mkdir -p {deep}; echo a >{deep}notes; echo $BROOD_NODE")
    brood(cluster, "drain", home)
    node, text = call(cluster, "room/ann", f"echo $BROOD_NODE $(cat {deep}notes)").split()
    assert node != home and text == "a"


def test_the_largest_index_gives_way_and_its_key_still_saves(cluster):
    deploy(cluster, saves=DURABLE)
    folder = "/".join(["x" * 250] * 14)  # so that few files need much memory
    for name, count in (("room/largest", 10000), ("room/large", 8500)):
        call(cluster, name, f"mkdir -p {folder}; cd {folder}; seq {count} | xargs touch")
    wait_until("the largest is named", lambda: "room/largest: " in named(cluster))

    for name in ("room/largest", "room/large"):
        versions = len(numbers(cluster, name))
        call(cluster, name, f"echo a >notes; rm {folder}/1")
        assert len(numbers(cluster, name)) > versions
        newest = numbers(cluster, name)[0]
        call(cluster, name, "true")
        assert numbers(cluster, name)[0] == newest
    assert "index" in named(cluster) and "room/large: " not in named(cluster)
    call(cluster, "room/largest", f"rm -r {folder[:250]}")
    assert download(cluster, "room/largest") == {"notes": b"a\n"}


def test_stalled_uploads_hold_up_no_small_write_and_the_largest_is_named(cluster):
    is_released, stalled = threading.Event(), threading.Semaphore(0)

    class Stalling(Relay):
        def change(self, data, offset):
            if len(data) > 30000 and not is_released.is_set():
                stalled.release()
                is_released.wait()

    # They take all slots for large saves and the request for small ones, and one has to wait.
    sizes = {"room/a": 9 * MIB, "room/largest": 10 * MIB, "room/b": 9 * MIB, "room/c": 200000}
    deploy(cluster, saves=DURABLE)
    with (
        Rclone(cluster) as s3,
        relayed(s3, Stalling) as url,
        concurrent.futures.ThreadPoolExecutor(5) as pool,
    ):

        def upload(name, size):
            script = f"head -c {size} /dev/urandom >../{size}$$; mv ../{size}$$ video"
            return pool.submit(call, cluster, name, script)

        s3.select(url=url)
        for name in (*sizes, "room/late", "room/small"):
            call(cluster, name, "echo a >notes")
        try:
            uploads = [upload(name, size) for name, size in sizes.items()]
            assert all(stalled.acquire(timeout=60) for _ in sizes)
            uploads.append(upload("room/late", 9 * MIB))
            call(cluster, "room/small", "echo b >>notes")
            assert not any(each.done() for each in uploads)
            wait_until("the largest is named", lambda: "room/largest: " in named(cluster))
        finally:
            is_released.set()
        for each in uploads:
            each.result()


@pytest.mark.cluster(kind=OnSmallDisks, servers=1, agents=1, server_flags=FLAGS)
def test_a_nearly_full_store_refuses_the_largest_key_first(cluster):
    deploy(cluster, saves=DURABLE | {"keep": "0s"})
    call(cluster, "room/large", f"head -c {16 * MIB} /dev/urandom >video")
    call(cluster, "room/small", "echo a >notes")
    cluster.disks[1].fill(leave=134 * MIB)  # saves leave 128 MiB, and the large key's 136
    large = directory(cluster, "n1", "room/large")
    (large / "notes").write_text("a")
    path = "/v1/services/room/keys/large/call?timeout_ms=1000"
    assert cluster.request("POST", path, b'"true"').status != 200
    wait_until("it is named", lambda: "room/large: " in cluster.problems().get("save_failed", ""))
    call(cluster, "room/small", "echo b >>notes")

    (large / "video").unlink()
    wait_until("it saves again", lambda: files(cluster, "room/large")["error"] is None, 60)
    assert download(cluster, "room/large") == {"notes": b"a"}
