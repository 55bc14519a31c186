"""The servers' side of saved files: durability, repair, collection and buckets. Each test plays the
agent of the node n1 itself."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import selectors
import signal
import socket
import socketserver
import threading
import time

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import assert_stays, wait_until
from tests.lib.programs import Server, fetch
from tests.lib.s3 import (
    ACCESS_KEY_ID,
    KINDS,
    KINDS_IN_SEARCH,
    SECRET,
    Rclone,
    change_store,
    wait_migrated,
)
from tests.lib.saver import Saver, chain, objects_on
from tests.system.e2e.files.test_versions import archive
from tests.system.e2e.security.test_secrets import holders
from tests.system.e2e.security.test_secrets_keys import KeyedCluster
from tests.system.e2e.servers.test_disk_failures import SmallDisk

# The node never renews its lease.
FLAGS = (*STEADY_LEADER, "--lease-ms", "300000")
# A pass over all objects every second, instead of every hour.
EAGER = (*FLAGS, "--blob-grace", "1s")
DISKS = {"url": ""}
LARGE = b"the plaintext " + os.urandom(1_200_000)


def new_saver(cluster, name="notes", keep="7d"):
    if not cluster.nodes():
        node = {"id": "5d0c2f5e", "boot_id": "1", "address": "127.0.0.1", "http": "127.0.0.1:1"}
        cluster.api("PUT", "/v1/agents/n1", node | {"containment": "cgroup", "spec_level": 1})
    spec = {"name": name, "command": ["/bin/true"], "files": "saved", "saves": {"keep": keep}}
    cluster.put(spec, wait=None)
    return Saver(cluster, "n1", name)


def followers(cluster):
    leader = cluster.wait_leader()
    return [cluster.server(number) for number in cluster.numbers() if number != leader]


def wait_objects(servers, names):
    def reached():
        for server in servers:
            assert objects_on(server).keys() == set(names), server.name
        return True

    wait_until("the servers have exactly the expected objects", reached)


def damage(path):
    content = bytearray(path.read_bytes())
    content[-100] ^= 1
    path.write_bytes(content)


def wait_problem(cluster, code, words):
    wait_until(f"{code} is reported", lambda: words in cluster.problems().get(code, ""))


def wait_no_problem(cluster, code):
    wait_until(f"{code} has ended", lambda: code not in cluster.problems(), 60 * cluster.slow)


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_a_save_is_encrypted_on_a_majority_and_only_its_node_reads_it(cluster):
    saver = new_saver(cluster, keep="0s")
    slow, other = followers(cluster)
    # A follower learns the leader's address from the log. An agent's request does not wait for it.
    wait_until("it redirects", lambda: saver.save(b"x", server=other.number).status == 307)
    assert saver.result(b"x", copy_epoch=1) == "fenced"
    assert saver.result(b"x", after=7) == "out_of_sequence"
    assert not any(map(objects_on, cluster.running())), "a refused save was stored"

    slow.freeze()
    began = time.monotonic()
    base_id = saver.commit(LARGE)["content_id"]
    assert time.monotonic() - began < 25, "the save has waited for the frozen server's timeout"
    assert all(saver.object_name(base_id) in objects_on(each) for each in cluster.running())
    slow.thaw()
    ids = [saver.commit(b"change %d" % i, parent_id=base_id)["content_id"] for i in range(6)]
    for number in cluster.numbers():
        assert saver.read(base_id, number).body == chain(LARGE)
        assert saver.read(ids[-1], number).body == chain(b"change 5", LARGE)
    assert holders(cluster, "the plaintext") == []
    foreign = f"/v1/agents/n2/files/notes?files_id={saver.files_id}&content_id={base_id}"
    assert cluster.get(foreign).status == 404

    kept = [each for each in (base_id, *ids) if saver.read(each).status == 200]
    assert len(kept) <= 3, "the links of two versions"
    wait_objects(cluster.running(), map_names(saver, kept))


def map_names(saver, ids):
    return [saver.object_name(each) for each in ids]


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_a_save_fails_unless_a_majority_can_store_it(cluster):
    saver = new_saver(cluster)
    obstacles = [os.path.join(server.directory, "objects") for server in followers(cluster)]
    for path in obstacles:
        open(path, "wb").close()
    refused = saver.save(b"first")
    assert refused.status == 503 and "a majority of the servers" in refused.text, refused
    os.remove(obstacles[0])
    version = saver.commit(b"second")
    assert version["number"] == 1
    wait_problem(cluster, "versions_not_copied", "notes")
    os.remove(obstacles[1])
    wait_no_problem(cluster, "versions_not_copied")
    name = saver.object_name(version["content_id"])
    assert all(name in objects_on(server) for server in cluster.running())


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_a_save_that_one_server_refuses_does_not_wait_for_a_silent_one(cluster):
    saver, leader = new_saver(cluster), cluster.wait_leader()
    silent, other = followers(cluster)
    obstacle = pathlib.Path(other.directory, "objects")
    obstacle.touch()
    silent.freeze()
    try:
        refused = saver.save(b"first", server=leader)
        assert refused.status == 503 and "another server does not respond" in refused.text, refused
        obstacle.unlink()
        assert saver.result(b"second", server=leader) == "committed"
    finally:
        silent.end()


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_servers_repair_their_copies_and_a_lost_object_is_a_problem(cluster):
    saver = new_saver(cluster)
    away = followers(cluster)[0]
    away.stop()
    base_id = saver.commit(LARGE)["content_id"]
    name = saver.object_name(base_id)
    cluster.start()
    wait_objects(cluster.running(), [name])

    paths = [objects_on(server)[name] for server in cluster.running()]
    good = paths[0].read_bytes()
    damage(paths[0])
    paths[1].unlink()
    assert saver.read(base_id, 1).body == chain(LARGE)
    assert paths[0].read_bytes() == good, "the read has not repaired the copy"
    assert cluster.get(f"/v1/objects/{name}", server=2).body == good

    for path in paths:
        path.write_bytes(good[:-1])
    lost = saver.read(base_id, 2)
    assert lost.status == 410 and name in lost.text, lost
    wait_problem(cluster, "versions_lost", "notes")
    for path in paths:
        path.unlink()
    assert saver.read(base_id, 2).status == 404
    paths[2].write_bytes(good)
    wait_no_problem(cluster, "versions_lost")


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_a_server_is_not_removed_before_its_successor_has_the_objects(cluster):
    saver = new_saver(cluster)
    name = saver.object_name(saver.commit(LARGE)["content_id"])
    successor = Server(cluster, 2, cluster.address(2), [cluster.address(1)])
    obstacle = os.path.join(successor.directory, "objects")
    os.makedirs(successor.directory, 0o700)
    open(obstacle, "wb").close()
    try:
        successor.start()
        wait_problem(cluster, "versions_not_copied", "notes")
        refused = cluster.request("DELETE", "/v1/machines/server-1")
        assert refused.status == 409 and "saved files" in refused.text, refused
        os.remove(obstacle)
        wait_until(
            "the removal would be accepted",
            lambda: cluster.request("DELETE", "/v1/machines/server-1?dry_run").status == 204,
            60,
        )
        assert name in objects_on(successor)
    finally:
        successor.end()


def restart_without(servers, name):
    """All are stopped before any starts, so that none copies the object from another."""
    for server in servers:
        server.stop()
        objects_on(server)[name].unlink()
    for server in servers:
        server.start()


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_a_dead_server_is_not_removed_while_it_has_the_only_copy(cluster):
    saver = new_saver(cluster)
    name = saver.object_name(saver.commit(b"content")["content_id"])
    wait_objects(cluster.running(), [name])
    dead = followers(cluster)[-1]  # requests go to server 1
    dead.stop()
    path = f"/v1/machines/server-{dead.number}?dry_run"
    wait_until("it could be removed", lambda: cluster.request("DELETE", path).status == 204)
    restart_without(cluster.running(), name)
    wait_problem(cluster, "versions_not_copied", "notes")
    wait_until("it is refused", lambda: "only copy" in cluster.request("DELETE", path).text)
    path += "&abandon_data"
    wait_until("it can be abandoned", lambda: cluster.request("DELETE", path).status == 204)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_a_server_that_is_still_copying_is_a_problem(cluster):
    saver = new_saver(cluster)
    name = saver.object_name(saver.commit(b"content")["content_id"])
    wait_objects(cluster.running(), [name])
    holder = followers(cluster)[-1]  # requests go to server 1
    others = [server for server in cluster.running() if server is not holder]
    holder.freeze()  # so that copying neither fails nor ends
    try:
        restart_without(others, name)
        wait_problem(cluster, "server_copying", "lacks some")
    finally:
        holder.thaw()
    wait_objects(cluster.running(), [name])
    wait_no_problem(cluster, "server_copying")


def partial_files(server):
    return set(pathlib.Path(server.directory).glob("objects/partial/*"))


def open_save(saver, server):
    """Sends a large save except for its last four bytes, and returns the connection."""
    body = saver.body(LARGE)
    head = f"POST {saver.saves_path} HTTP/1.1\r\nHost: {server.http}\r\n"
    slow = socket.create_connection(("127.0.0.1", server.port), 60)
    slow.sendall(f"{head}Content-Length: {len(body)}\r\n\r\n".encode() + body[:-4])
    return slow


def begin_slow_save(saver, server):
    """The same, once the server has begun to store it."""
    before = partial_files(server)
    slow = open_save(saver, server)
    wait_until("the server writes the object", lambda: partial_files(server) - before)
    return slow


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_only_the_latest_of_two_saves_is_stored(cluster):
    """A recovery would take the later one for the newest version, even if it was refused."""
    saver, server = new_saver(cluster), cluster.server(1)
    with begin_slow_save(saver, server) as first, begin_slow_save(saver, server) as second:
        first.sendall(b"lost")
        assert b" 503 " in first.recv(1000)
        second.sendall(b"kept")
        assert b" 200 " in second.recv(1000)
    assert len(objects_on(server)) == 1


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_a_save_that_has_been_answered_does_not_hold_up_the_next(cluster):
    """The requests are pipelined, so that the server reads each as soon as it has answered the one
    before, and before another thread has cleaned up after that."""
    saver, server, count = new_saver(cluster), cluster.server(1), 200
    with socket.create_connection(("127.0.0.1", server.port), 60) as connection:
        for after in range(count):
            body = saver.body(b"save", after=after)
            head = f"POST {saver.saves_path} HTTP/1.1\r\nHost: {server.http}\r\n"
            connection.sendall(f"{head}Content-Length: {len(body)}\r\n\r\n".encode() + body)
        responses = connection.makefile("rb")
        for _ in range(count):
            status = responses.readline()
            body = responses.read(int(http.client.parse_headers(responses)["Content-Length"]))
            assert (
                b" 200 " in status and json.loads(body)["responses"][0]["result"] == "committed"
            ), body


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_the_object_of_a_refused_save_does_not_wait_for_the_hourly_pass(cluster):
    saver, server = new_saver(cluster), cluster.server(1)
    with begin_slow_save(saver, server) as slow:
        cluster.run("rm", "notes", "--purge", "--no-wait").check_returncode()
        slow.sendall(b"late")
        assert b" 200 " in slow.recv(1000)
    wait_objects([server], [])


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=EAGER)
def test_orphans_are_collected_but_not_uploads_in_progress_or_objects_of_the_future(cluster):
    saver, server = new_saver(cluster), cluster.server(1)
    kept = saver.object_name(saver.commit(b"kept")["content_id"])
    with begin_slow_save(saver, server) as slow:
        future = saver.object_name(1 << 50)
        for name in (future, saver.object_name(1)):
            assert fetch(server.http, "PUT", f"/v1/objects/{name}", b"orphan").status == 204
        wait_objects([server], [kept, future])
        assert_stays("they are kept", lambda: objects_on(server).keys() == {kept, future}, 2)
        slow.sendall(b"slow")
        assert b" 200 " in slow.recv(1000)
    assert saver.commit(b"next")["number"] == 3


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=EAGER)
@pytest.mark.parametrize("kind", KINDS)
def test_versions_move_between_the_disks_and_buckets_while_saves_continue(cluster, kind):
    saver, contents = new_saver(cluster), {}

    def move(settings):
        change_store(cluster, settings)
        for content in (os.urandom(100), LARGE):
            contents[saver.commit(content)["content_id"]] = content
        wait_migrated(cluster)
        for object_id, content in contents.items():
            assert saver.read(object_id, object_id % 3 + 1).body == chain(content)
        return set(map_names(saver, contents))

    def wait_bucket(s3, names):
        wait_until("the bucket has exactly these objects", lambda: s3.objects().keys() == names)

    with kind(cluster) as first, Rclone(cluster, 1) as second:
        move(DISKS)
        wrong = {"files_store": first.settings(secret_access_key="wrong")}
        problem = cluster.api("PATCH", "/v1/cluster", wrong, 409)
        assert first.wrong_signature in problem["detail"], problem
        in_first = move(first.settings(url=f"{first.url}/some/prefix/"))
        wait_bucket(first, in_first)
        wait_objects(cluster.running(), [])
        cluster_id = cluster.api("GET", "/v1/cluster")["cluster_id"]
        assert all(key.startswith(f"some/prefix/{cluster_id}/") for key in first.objects().values())

        wait_bucket(second, move(second.settings()))
        assert first.objects().keys() >= in_first, "it might be the new bucket under another URL"
        assert any("not been deleted" in (event["reason"] or "") for event in cluster.events())
        # Another address of the same bucket, which must not be emptied.
        wait_bucket(second, move(second.settings(url=second.url.replace("127.0.0.1", "localhost"))))
        wait_objects(cluster.running(), move(DISKS))
        wait_bucket(second, set())
        assert cluster.problems("error").keys() <= {"child_down", "agent_unreachable"}


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=EAGER)
@pytest.mark.parametrize("kind", KINDS)
def test_a_bucket_is_collected_beyond_its_first_page(cluster, kind):
    saver = new_saver(cluster, keep="0s")
    with kind(cluster) as s3:
        s3.select()
        released = saver.commit(b"first")["content_id"]
        name = saver.object_name(saver.commit(b"second")["content_id"])
        folder = s3.objects()[name].rpartition("/")[0]
        s3.curl("PUT", f"/{folder}/foreign-[0001-1000]", "--data-binary", "x")
        orphan = f"/{folder}/{saver.object_name(1)}"
        assert s3.curl("PUT", orphan, "--data-binary", "x").returncode == 0
        for gone in (orphan, f"/{folder}/{saver.object_name(released)}"):
            wait_until(f"{gone} is deleted", lambda: s3.curl("GET", gone).returncode != 0)
        for stays in (name, "anchor", "foreign-1000"):
            assert s3.curl("GET", f"/{folder}/{stays}").returncode == 0, stays


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_a_bucket_that_lists_by_time_is_emptied_but_for_its_anchor(cluster):
    """rclone also starts again if the last key of a page has been deleted."""
    saver, s3 = new_saver(cluster), Rclone(cluster)
    folder = s3.directory / "files" / cluster.api("GET", "/v1/cluster")["cluster_id"]
    folder.mkdir()
    foreign = [f"foreign-{number:04}" for number in range(1100)]
    # An id of the future protects an object from collection, so only the move deletes it.
    own = [saver.object_name((1 << 50) + number) for number in range(1100)]
    for seconds, name in enumerate(sorted(foreign + own, reverse=True), 1):
        (folder / name).write_text("x")
        os.utime(folder / name, (seconds, seconds))
    with s3:
        s3.select()
        change_store(cluster, DISKS)
        wait_until("it is emptied", lambda: sorted(os.listdir(folder)) == ["anchor", *foreign])


class Relay(socketserver.BaseRequestHandler):
    """Passes one connection on to the bucket."""

    def change(self, data, offset):
        """Edits bytes for the bucket, which follow `offset` others on the connection."""

    def handle(self):
        with socket.create_connection(self.server.target) as bucket:
            selector, offset = selectors.DefaultSelector(), 0
            selector.register(self.request, selectors.EVENT_READ, bucket)
            selector.register(bucket, selectors.EVENT_READ, self.request)
            with selector, contextlib.suppress(ConnectionError):
                while data := bytearray((ready := selector.select()[0][0]).fileobj.recv(65536)):
                    if ready.data is bucket:
                        self.change(data, offset)
                        offset += len(data)
                    ready.data.sendall(data)


class DamagingRelay(Relay):
    def change(self, data, offset):
        if offset <= 1_000_000 < offset + len(data):
            data[1_000_000 - offset] ^= 1


class RelayWithoutDeletions(Relay):
    def change(self, data, offset):
        if data.startswith(b"DELETE "):
            raise ConnectionResetError


@contextlib.contextmanager
def relayed(s3, kind):
    """Yields the bucket's URL through a Relay."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), kind) as relay:
        relay.target, relay.daemon_threads = (s3.host, s3.port), True
        threading.Thread(target=relay.serve_forever).start()
        try:
            yield s3.url.replace(f":{s3.port}/", f":{relay.server_address[1]}/")
        finally:
            relay.shutdown()


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
@pytest.mark.parametrize("kind", KINDS_IN_SEARCH)
def test_a_save_that_is_damaged_on_its_way_to_the_bucket_is_not_committed(cluster, kind):
    saver = new_saver(cluster)
    with kind(cluster) as s3, relayed(s3, DamagingRelay) as url:
        s3.select(url=url)
        saver.commit(b"small")
        refused = saver.save(LARGE)
        assert refused.status == 503 and "Digest" in refused.text, refused


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_a_bucket_that_cannot_delete_is_refused_and_keeps_no_probe(cluster):
    with Rclone(cluster) as s3, relayed(s3, RelayWithoutDeletions) as url:
        change = {"files_store": s3.settings(url=url)}
        wait_until(
            "the bucket is refused",
            lambda: "cannot delete" in cluster.request("PATCH", "/v1/cluster", change).text,
        )
        assert not list(s3.directory.rglob("probe-*"))


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=EAGER)
def test_a_move_replaces_a_truncated_object_and_a_vanished_one_is_noticed(cluster):
    saver, server = new_saver(cluster), cluster.server(1)
    base_id = saver.commit(LARGE)["content_id"]
    name = saver.object_name(base_id)
    key = f"/{cluster.api('GET', '/v1/cluster')['cluster_id']}/{name}"
    truncated = pathlib.Path(cluster.directory, "truncated")
    truncated.write_bytes(objects_on(server)[name].read_bytes()[:200000])
    with Rclone(cluster) as s3:
        assert s3.curl("PUT", key, "--data-binary", f"@{truncated}").returncode == 0
        s3.select()
        wait_objects([server], [])
        assert saver.read(base_id).body == chain(LARGE)

        assert s3.curl("DELETE", key).returncode == 0
        wait_problem(cluster, "versions_lost", "notes")
        assert "versions_lost" in cluster.get("/v1/status?about=notes").text


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_the_next_leader_notices_that_a_bucket_has_truncated_an_object(cluster):
    saver, server = new_saver(cluster), cluster.server(1)
    with Rclone(cluster) as s3:
        s3.select()
        name = saver.object_name(saver.commit(LARGE)["content_id"])
        server.stop()
        half = ["--data-binary", f"@{s3.directory}/half"]
        key = "/" + s3.objects()[name]
        (s3.directory / "half").write_bytes(s3.curl("GET", key).stdout[:600000])
        assert s3.curl("PUT", key, *half).returncode == 0
        server.flags = list(EAGER)
        server.start()
        wait_problem(cluster, "versions_lost", "notes")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
@pytest.mark.parametrize("uses_bucket", [False, True])
def test_a_difference_from_a_base_that_has_vanished_is_not_committed(cluster, uses_bucket):
    saver = new_saver(cluster)
    with Rclone(cluster) if uses_bucket else contextlib.nullcontext() as s3:
        if uses_bucket:
            s3.select()
        base_id = saver.commit(LARGE)["content_id"]
        saver.commit(b"first change", parent_id=base_id)
        name = saver.object_name(base_id)
        if uses_bucket:
            assert s3.curl("DELETE", "/" + s3.objects()[name]).returncode == 0
        else:
            objects_on(cluster.server(1))[name].unlink()
        # The save notices the loss, unless the server's own pass over its objects just has.
        refused = saver.save(b"second change", parent_id=base_id)
        assert refused.status == 503 or "needs_base" in refused.text, refused
        wait_problem(cluster, "versions_lost", "notes")
        wait_until(
            "the node is told to save all of its files",
            lambda: "needs_base" in saver.save(b"second change", parent_id=base_id).text,
        )
        assert saver.read(saver.commit(b"new base")["content_id"]).body == chain(b"new base")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_a_replacement_waits_for_the_save_in_progress_and_admits_no_other(cluster):
    """A recovered cluster relies on this: the order of the objects is that of their commits."""
    saver, server = new_saver(cluster), cluster.server(1)
    path = "/v1/children/notes/files?replace&abandon_data"
    with concurrent.futures.ThreadPoolExecutor() as pool, begin_slow_save(saver, server) as slow:
        replaced = pool.submit(cluster.request, "PUT", path, archive({"page": b"new"}), timeout=60)
        wait_until("the archive has arrived", lambda: len(partial_files(server)) == 2)
        assert_stays("the replacement waits", lambda: not replaced.done(), 2)
        assert "being replaced" in saver.save(b"other").text
        slow.sendall(b"slow")
        assert b" 200 " in slow.recv(1000)
        assert replaced.result().status in (200, 202), replaced.result()
    assert [each["origin"] for each in cluster.child("notes")["files"]["versions"]] == [
        "upload",
        "save",
    ]


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_a_leader_that_lacks_an_object_does_not_wait_for_a_silent_server(cluster):
    saver, leader = new_saver(cluster), cluster.server(cluster.wait_leader())
    base_id = saver.commit(b"notes")["content_id"]
    wait_objects(cluster.running(), [saver.object_name(base_id)])
    silent = followers(cluster)[0]
    silent.freeze()
    try:
        wait_until(
            "the leader misses it",
            lambda: "server_unreachable" in cluster.problems(server=leader.number),
        )
        objects_on(leader)[saver.object_name(base_id)].unlink()
        path = f"{saver.path}?files_id={saver.files_id}&content_id={base_id}"
        assert fetch(cluster.address(leader.number), "GET", path, None, 25).body == chain(b"notes")
    finally:
        silent.end()


class OnSmallDisks(Cluster):
    def new_programs(self):
        SmallDisk.require()
        programs = super().new_programs()
        servers = [each for each in programs if hasattr(each, "number")]
        self.disks = {server.number: SmallDisk(server.directory, 256) for server in servers}
        return programs

    @contextlib.contextmanager
    def started_and_checked(self):
        self.disks = {}
        try:
            with super().started_and_checked():
                yield self
        finally:
            for disk in self.disks.values():
                disk.unmount()


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=OnSmallDisks, servers=3, agents=0, server_flags=FLAGS)
def test_a_leader_without_room_for_one_large_save_hands_over(cluster):
    saver = new_saver(cluster)
    first = cluster.wait_leader()
    cluster.disks[first].fill(leave=144 * 1024 * 1024)  # 16 MiB more than saves must leave free
    saver.commit(b"small")
    assert cluster.wait_leader() == first
    saver.commit(bytes(20 * 1024 * 1024))
    assert cluster.wait_leader() != first
    wait_problem(cluster, "server_condition", "space")
    cluster.disks[first].empty()
    for code in ("server_condition", "versions_not_copied"):
        wait_no_problem(cluster, code)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_the_only_server_that_reaches_the_bucket_becomes_the_leader(cluster):
    def count_failing():
        problems = cluster.api("GET", "/v1/problems")["items"]
        return sum(problem["code"] == "bucket_failing" for problem in problems)

    saver = new_saver(cluster)
    with Rclone(cluster) as s3:
        s3.select()
        connected = cluster.wait_leader()
        for server in followers(cluster):
            server.end(signal.SIGTERM)
            server.environment["http_proxy"] = "http://127.0.0.1:1"  # only buckets use it
            server.start()
            cluster.wait_ready()
        if cluster.wait_leader() == connected:
            cluster.api("POST", "/v1/cluster/transfer", status=202)
        cluster.wait_leader(connected)
        saver.commit(b"saved")
        assert cluster.wait_leader() == connected
        wait_problem(cluster, "bucket_failing", s3.url)

        s3.end()
        wait_until(
            "each server has tried the bucket",
            lambda: saver.save(b"refused").status == 503 and count_failing() == 3,
            60 * cluster.slow,
        )
        leader = cluster.wait_leader()
        assert_stays("the leadership stays in place", lambda: cluster.wait_leader() == leader, 4)


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_selecting_a_bucket_can_be_retried_while_a_server_has_not_reported_its_keys(cluster):
    member = {"id": 2, "http": "127.0.0.1:1", "raft": "127.0.0.1:2", "token": "0" * 32}
    assert cluster.request("POST", "/v1/cluster/servers", member).status // 100 == 2
    with Rclone(cluster) as s3:
        response = cluster.request("PATCH", "/v1/cluster", {"files_store": s3.settings()})
    assert response.status == 503 and response.json["retryable"], response.text
    assert "server 2 has not yet reported" in response.json["detail"]


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=FLAGS)
def test_selecting_a_store_does_not_conflict_with_another_change_of_its_settings(cluster):
    """The leader changes them at any time, as the other requests do here."""

    def select(_):
        cluster.api("PATCH", "/v1/cluster", {"files_store": DISKS})

    change_store(cluster, DISKS)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for _ in range(20):
            list(pool.map(select, range(4)))


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_a_failing_bucket_is_a_problem_and_a_stuck_move_can_be_reversed(cluster):
    saver = new_saver(cluster)
    with Rclone(cluster) as s3:
        s3.select()
        base_id = saver.commit(LARGE)["content_id"]
        s3.end()
        refused = saver.save(b"lost")
        assert refused.status == 503 and s3.url in refused.text, refused
        wait_problem(cluster, "bucket_failing", s3.url)
        path = f"{saver.path}?files_id={saver.files_id}&content_id={base_id}"
        assert cluster.get(path).status == 503, "an unreachable object is not a lost one"

        assert cluster.api("PATCH", "/v1/cluster", {"files_store": DISKS})["files_store"][
            "migrating"
        ]
        newer_id = saver.commit(b"newer")["content_id"]
        wait_problem(cluster, "versions_not_copied", "notes")
        third = {"files_store": s3.settings(url=f"{s3.url}/third")}
        assert "still being moved" in cluster.api("PATCH", "/v1/cluster", third, 409)["detail"]
        s3.start()
        s3.select()
        assert s3.objects().keys() == set(map_names(saver, (base_id, newer_id)))
        for code in ("bucket_failing", "versions_not_copied"):
            wait_no_problem(cluster, code)
        s3.curl("DELETE", "/" + s3.objects()[saver.object_name(base_id)])
        local = os.path.join(cluster.server(1).directory, "objects")
        os.rename(local, f"{local}-lost")  # in one step, because the server still writes there
        assert saver.read(base_id).status == 404
        wait_problem(cluster, "old_versions_lost", "notes")


class LongLeaseKeyedCluster(KeyedCluster):
    lease_ms = 300000


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=LongLeaseKeyedCluster, servers=1, agents=0)
def test_the_secrets_of_the_store_are_never_shown_and_survive_a_new_secrets_key(cluster):
    saver, server = new_saver(cluster), cluster.server(1)
    with Rclone(cluster) as s3:
        options = ["--files-store", s3.url, "--files-access-key-id", ACCESS_KEY_ID]
        options += ["--files-secret-file", "-", "--timeout", "1ms"]
        done = cluster.run("cluster", "set", *options, stdin=SECRET + "\n")
        assert done.returncode in (0, 7), done  # the node never confirms the lease settings
        wait_migrated(cluster)
        base_id = saver.commit(b"content")["content_id"]
        shown = cluster.get("/v1/cluster")
        assert shown.json["files_store"]["url"] == s3.url
        assert SECRET not in shown.text + str(cluster.events())
        assert holders(cluster, SECRET) == []

        done = cluster.run("cluster", "rotate-key", timeout=60)
        assert done.returncode == 0, done.stderr
        server.stop()
        lines = cluster.key(server.name).read_text("ascii").splitlines()
        newest = next(line for line in lines if line and not line.startswith("#"))
        cluster.key(server.name).write_text(newest + "\n", "ascii")
        cluster.start()
        assert saver.read(base_id).body == chain(b"content")
        done = cluster.run("cluster", "set", "--files-store", "servers", "--timeout", "1ms")
        assert done.returncode in (0, 7), done
        wait_migrated(cluster)
        assert objects_on(server).keys() == {saver.object_name(base_id)}
