"""Artifacts downloaded from a URL, and blobs stored on the servers.
tests/system/partitions/test_artifacts.py has full disks."""

import concurrent.futures
import hashlib
import http.server
import io
import os
import pathlib
import ssl
import subprocess
import tarfile
import threading
import time
import zipfile

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import assert_stays, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect
from tests.lib.s3 import Rclone, change_store, wait_migrated
from tests.lib.saver import blob_objects_on, objects_on
from tests.lib.writer import Load
from tests.system.e2e.files.test_object_store import wait_no_problem, wait_problem
from tests.system.e2e.security.test_authorization import USER, as_node, holder

MIB = 1 << 20


def sum_of(content):
    return hashlib.sha256(content).hexdigest()


def program(version, padding=0):
    return f"#!/bin/sh\necho {version}\nexec sleep 100000\n".encode() + os.urandom(padding)


def tar(*entries, compression="gz"):
    """An entry is (name, content), or (name, type, target)."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:" + compression) as archive:
        for name, content, *target in entries:
            info = tarfile.TarInfo(name)
            info.mode, info.uid = 0o4777, 1234
            if target:
                info.type, info.linkname = content, target[0]
            else:
                info.size = len(content)
            archive.addfile(info, io.BytesIO(content))
    return out.getvalue()


class Handler(http.server.BaseHTTPRequestHandler):
    """The first part of the path says how to answer."""

    def do_GET(self):
        _, manner, name = self.path.partition("?")[0].split("/")
        self.server.requests.append((manner, self.headers))
        if manner == "held":
            self.server.released.wait()
        content = self.server.files.get(name)
        start = int(self.headers.get("Range", "bytes=0-")[6:-1])
        if manner == "moved" or content is None:
            self.send_response(302 if content else 404)
            self.send_header("Location", f"/plain/{name}")
            self.end_headers()
            return
        start = 0 if manner == "rangeless" else start
        self.send_response(206 if start else 200)
        if start:
            self.send_header("Content-Range", f"bytes {start}-{len(content) - 1}/{len(content)}")
        self.send_header("Content-Length", str(len(content) - start))
        self.end_headers()
        cut = manner == "cut" or (manner == "rangeless" and len(self.server.asked(manner)) == 1)
        self.wfile.write(content[start : start + 1000] if cut else content[start:])

    def log_message(self, *_):
        pass


class Origin(http.server.ThreadingHTTPServer):
    """A web server that is not the cluster's."""

    def __init__(self, context=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.files, self.requests, self.released = {}, [], threading.Event()
        self.url = f"{'https' if context else 'http'}://127.0.0.1:{self.server_port}"
        if context:
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """The client of a held request has gone."""

    def offer(self, content, manner="plain", **fields):
        self.files[sum_of(content)] = content
        return {
            "url": f"{self.url}/{manner}/{sum_of(content)}?signature=hidden",
            "sha256": sum_of(content),
            **(fields or {"to": "run"}),
        }

    def asked(self, manner):
        return [headers.get("Range") for found, headers in self.requests if found == manner]


def spec_of(*artifacts, name="web", **fields):
    return {
        "name": name,
        "artifacts": artifacts,
        "command": ["${BROOD_ARTIFACTS}/run"],
        "cwd": "${BROOD_ARTIFACTS}",
        **fields,
    }


def folder_of(child):
    return pathlib.Path(os.readlink(f"/proc/{child['pid']}/cwd"))


def restart_with(cluster, names, *flags):
    for name in names:
        cluster.programs[name].stop()
        cluster.programs[name].flags += flags
    cluster.start()


@pytest.mark.cluster(servers=1, agents=1)
def test_links_may_lead_anywhere_and_the_agent_follows_none(cluster):
    origin, outside = Origin(), pathlib.Path(cluster.directory, "elsewhere")
    outside.mkdir(mode=0o700)
    (outside / "file").write_text("untouched")
    (outside / "file").chmod(0o600)
    decomposed = "cafe\u0301"
    targets = {"out": str(outside), "file": f"{outside}/file", "up": "../..", "to": decomposed}
    links = [(name, tarfile.SYMTYPE, target) for name, target in targets.items()]
    first = origin.offer(tar(("run", program(1)), (decomposed, b"x"), *links), unpack=True)
    folder = folder_of(cluster.put(spec_of(first, origin.offer(b"new", to="file"))))
    assert os.readlink(folder / "out") == str(outside) and os.readlink(folder / "up") == "../.."
    assert (folder / "file").read_text() == "new", "a file replaces the link"
    assert (folder / decomposed).exists() and (folder / "to").exists(), "names are bytes"
    for later, words in (
        (origin.offer(b"x", to="out/new"), "has a link or a file at 'out'"),
        (origin.offer(b"x", to="out/below/new"), "has a link or a file at 'out'"),
        (origin.offer(tar(("out/new", b"x")), unpack=True), "symlink"),
        (origin.offer(tar(("new", b"x")), unpack=True, to="out"), "symlink"),
    ):
        assert words in cluster.put(spec_of(first, later), status=409)["child"]["reason"]
    assert [(path.name, path.read_text()) for path in outside.iterdir()] == [("file", "untouched")]
    assert [path.stat().st_mode & 0o777 for path in (outside, outside / "file")] == [0o700, 0o600]


@pytest.mark.cluster(servers=1, agents=1)
def test_artifacts_are_unpacked_and_bad_ones_stop_nothing(cluster):
    origin, zipped = Origin(), io.BytesIO()
    with zipfile.ZipFile(zipped, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("größe", "zip")
    zstd = subprocess.run(
        ["zstd"], input=tar(("größe", b"zstd"), compression=""), capture_output=True, check=True
    ).stdout
    links = tar(
        (".", tarfile.DIRTYPE, ""),
        ("./bin/web", program(1)),
        ("run", tarfile.SYMTYPE, "lib/up"),
        ("lib/up", tarfile.SYMTYPE, "../same"),
        ("same", tarfile.LNKTYPE, "./bin/web"),
    )
    good = spec_of(
        origin.offer(links, "moved", unpack=True),
        origin.offer(zstd, unpack=True, to="a/zstd"),
        origin.offer(tar(("größe", b"xz"), compression="xz"), unpack=True, to="a/xz"),
        origin.offer(zipped.getvalue(), unpack=True, to="a/zip"),
        origin.offer(b"c" * 4500, "cut", to="etc/cut"),
        origin.offer(b"r" * 1500, "rangeless", to="etc/whole"),
    )
    first = cluster.put(good)
    folder = folder_of(first)
    for kind in ("xz", "zstd", "zip"):
        assert (folder / "a" / kind / "größe").read_text() == kind, "an unpacked file"
    assert {
        (path.stat().st_uid, path.stat().st_mode & 0o7666) for path in [folder, *folder.rglob("*")]
    } == {(os.geteuid(), 0o644)}, "owners and modes, but for x"
    assert origin.asked("cut") == [
        None,
        *(f"bytes={at}000-" for at in (1, 2, 3, 4)),
    ], "a download that is cut is resumed"
    assert origin.asked("rangeless") == [None, "bytes=1000-", None], "or begun again"
    assert (
        folder_of(cluster.put(dict(good, name="twin"))) == folder
    ), "the folder of the same artifacts"
    assert len(origin.asked("moved")) == 1, "downloads for both"

    def packed(*entries):
        return origin.offer(tar(*entries), unpack=True)

    outside = pathlib.Path(cluster.directory, "outside")
    outside.mkdir()
    wrong = dict(origin.offer(program(2)), sha256="0" * 64)
    for artifact, words in (
        (wrong, f"the sha256 is {sum_of(program(2))}"),
        (dict(wrong, url=origin.url + "/plain/nothing"), "HTTP status 404"),
        (dict(wrong, url="http://127.0.0.1:1/run"), "connect"),
        (origin.offer(b"just some text", unpack=True), "cannot unpack the archive: "),
        (packed(("a/../../up", b"x")), "'a/../../up' points outside the target"),
        (packed((f"{outside}/file", b"x")), "points outside the target"),
        (packed(("hard", tarfile.LNKTYPE, "../0")), "'../0' points outside the target"),
        (packed(("link", tarfile.SYMTYPE, str(outside)), ("link/file", b"x")), "symlink"),
        (packed(("/".join(["n" * 200] * 11), b"x")), "is too long"),
        (packed(("pipe", tarfile.FIFOTYPE, "")), "not a regular file"),
        (packed(("zeros", bytes(16 * MIB))), "unpacked size exceeds"),
    ):
        child = cluster.put(spec_of(artifact), status=409)["child"]
        assert (
            words in child["reason"] and "hidden" not in child["reason"]
        ), f"'{words}' in the reason: {child['reason']}"
        assert [child["state"], child["pid"], child["release"]["number"], child["failure"]] == [
            "running",
            first["pid"],
            1,
            "bad_artifact",
        ], words
    assert list(outside.iterdir()) == [], "files outside"
    status = cluster.run("status")
    assert (
        status.returncode == 1
        and "cannot be fetched" in status.stdout
        and "twin" not in status.stdout
    ), f"brood status: {status}"
    back = cluster.put(good)
    assert [back[field] for field in ("pid", "failure", "reason")] == [
        first["pid"],
        None,
        "",
    ], "after the return"
    new = cluster.put(spec_of(wrong, name="new"), status=409)["child"]
    assert (new["state"], new["failure"]) == ("failed", "bad_artifact"), "a child that never ran"
    cluster.put(spec_of(origin.offer(program(3), "held"), name="new"), wait=None)
    wait_until(
        "it waits",
        lambda: origin.asked("held") and cluster.child("new")["reason"] == "fetching artifacts",
    )
    # The same file from elsewhere does not wait for that download.
    cluster.put(spec_of(origin.offer(program(3)), name="new"))

    late = origin.offer(program(4))
    files, origin.files = origin.files, {}
    manifest = {
        "update": {"on_failure": "pause", "stable_ms": 0},
        "children": [
            spec_of(late, user=USER, hooks={"before_start": [{"command": ["ls", "run"]}]})
        ],
    }
    os.chmod(cluster.directory, 0o711)
    paused = cluster.api("POST", "/v1/apply?wait=running", manifest, status=409)["result"]
    assert (
        paused["state"] == "paused" and "HTTP status 404" in paused["failing"][0]["reason"]
    ), f"a rollout: {paused}"
    assert (
        f"brood rollout resume {paused['id']}" in cluster.run("status").stdout
    ), "brood status names it"
    origin.files = files
    cluster.api("POST", f"/v1/rollouts/{paused['id']}/resume")
    wait_until(
        "it succeeds",
        lambda: cluster.api("GET", f"/v1/rollouts/{paused['id']}")["state"] == "succeeded",
    )

    for artifacts, field in (
        ([{}], ""),
        ([dict(wrong, blob="0" * 64)], ""),
        ([dict(wrong, sha256=None)], "/sha256"),
        ([{"blob": "ABC"}], "/blob"),
        ([dict(wrong, url="file:///etc/hostname")], "/url"),
        ([dict(wrong, url="http://me:secret@host/a")], "/url"),
        ([dict(wrong, to="../a")], "/to"),
        ([dict(wrong, to="/a")], "/to"),
        ([{"blob": "0" * 64}], "/to"),
        ([wrong, dict(wrong, to="run/a")], "/to"),
    ):
        assert (
            cluster.put(spec_of(*artifacts), status=400)["field"]
            == f"/artifacts/{len(artifacts) - 1}{field}"
        ), f"{artifacts}"
    assert (
        cluster.put(spec_of(), status=400)["field"] == "/cwd"
    ), "BROOD_ARTIFACTS without artifacts"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_artifacts_are_prefetched_cached_and_requested_without_credentials(cluster):
    agent = cluster.programs["agent-n1"] = cluster.new_agent("n1")
    agent.flags = ["--artifact-cache-size", "5500KiB"]
    cluster.agent_count = 1
    cluster.start()
    origin = Origin()
    specs = [
        spec_of(
            origin.offer(program(version, MIB), "held" if version == 1 else "plain"),
            secrets={"KEY": f"secret-{version}"},
        )
        for version in range(8)
    ]
    first = cluster.put(specs[0])
    folders = [folder_of(first)]
    cluster.put(specs[1], wait=None)
    wait_until("the download begins", lambda: origin.asked("held"))
    cluster.kill("agent-n1")
    wait_until("the next agent fetches", lambda: len(origin.asked("held")) == 2)
    waiting = cluster.child("web")
    assert (waiting["pid"], waiting["waiting_for"], waiting["release"]["number"]) == (
        first["pid"],
        "artifacts",
        1,
    ), "during the download"
    os.kill(first["pid"], 9)
    again = wait_until(
        "it is restarted",
        lambda: (child := cluster.child("web"))["pid"] not in (None, first["pid"]) and child,
    )
    assert folder_of(again) == folders[0], "what a crash restarts meanwhile"
    environ = wait_until(
        "its environment is there, after an exec",
        pathlib.Path(f"/proc/{again['pid']}/environ").read_bytes,
    )
    assert b"KEY=secret-0" in environ, "with the secrets of its own generation"
    origin.released.set()

    def expect_folders(kept):
        wait_until(
            f"{len(kept)} folders are left", lambda: set(kept[0].parent.iterdir()) == set(kept)
        )

    folders += [folder_of(cluster.put(spec)) for spec in specs[1:7]]
    expect_folders(folders[-5:])
    restart_with(cluster, ["agent-n1"], "--artifact-cache-size", "1")
    cluster.wait_state("web", "running")
    folders.append(folder_of(cluster.put(specs[7])))
    expect_folders(folders[-4:])
    files, origin.files = origin.files, {}
    kept = cluster.put(specs[4])
    assert folder_of(kept) == folders[4], "a return that needs no download"
    assert (
        cluster.put(specs[0], status=409)["child"]["pid"] == kept["pid"]
    ), "after a return to files that are gone"
    origin.files = files
    wait_until("the fetch is tried again", lambda: folder_of(cluster.child("web")) == folders[0])

    push(cluster, program(8))
    # With its token, then without.
    cluster.put(
        spec_of(
            {"blob": sum_of(program(8)), "to": "run"}, origin.offer(b"settings", "moved", to="etc")
        )
    )
    as_node(cluster, "n2")("GET", f"/v1/agents/n2/blobs/{sum_of(program(8))}", status=404)
    assert {name for _, headers in origin.requests for name in headers} == {
        "Host",
        "User-Agent",
        "Accept",
    }, "the headers sent"
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(*cluster.certificate_files(1, "server"))
    child = cluster.put(spec_of(Origin(context).offer(program(9))), status=409)["child"]
    assert (
        "certificate" in child["reason"]
    ), f"the cluster's TLS settings do not apply to a URL: {child['reason']}"


@pytest.mark.cluster(servers=1, agents=0)
def test_replicas_of_another_user_read_an_inline_text_whatever_the_umask_of_their_agent(cluster):
    for part in (cluster.directory, cluster.data):
        os.chmod(part, 0o755)
    agent = cluster.programs["agent-n1"] = cluster.new_agent("n1")
    agent.wrapper = ["sh", "-c", 'umask 077; exec "$@"', "sh"]
    agent.start()
    script = "#!/bin/sh\necho $BROOD_SERVICE $1 $(cat etc/conf)\nexec sleep 100000\n"
    for version in ("one", "two"):
        spec = spec_of(
            {"text": script, "to": "run"},
            {"text": version, "to": "etc/conf"},
            command=["${BROOD_ARTIFACTS}/run", "${BROOD_REPLICA}"],
            user="nobody" if os.geteuid() == 0 else None,
            count=2,
        )
        cluster.apply([spec])
        for index in (0, 1):
            wait_until(
                f"replica {index} prints {version}",
                lambda: f"web {index} {version}\n"
                in cluster.get(f"/v1/children/web-{index}/logs").text,
            )


def copies_on(cluster, number, content):
    return blob_objects_on(cluster.server(number), sum_of(content))


def partial_files(cluster, number):
    return list(pathlib.Path(cluster.server(number).directory).glob("objects/partial/*"))


def push(cluster, content, *options, server=1):
    path = pathlib.Path(cluster.directory, sum_of(content))
    if not path.exists():
        path.write_bytes(content)
    done = cluster.run("push", str(path), *options, server=server)
    assert (done.returncode, done.stdout) == (
        0,
        sum_of(content) + "\n",
    ), f"brood artifact push: {done.stderr}"
    return done.stderr


def wait_copy(cluster, number, content):
    """Returns its path, once the server has no other object of the blob."""

    def only_copy():
        (path,) = copies_on(cluster, number, content) or [None]
        return path

    wait_until("earlier objects are gone", lambda: len(copies_on(cluster, number, content)) < 2)
    return wait_until(f"server {number} has the blob", only_copy)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_blobs_reach_every_server_and_node_of_a_secured_cluster(cluster):
    leader = cluster.wait_leader()
    follower, third = 1 + leader % 3, 1 + (leader + 1) % 3
    one, two = program(1, 3 * MIB), program(2, MIB)
    path, spec = f"/v1/blobs/{sum_of(one)}", spec_of({"blob": sum_of(one), "to": "run"})
    assert (
        cluster.put(spec, status=404)["field"] == "/artifacts/0/blob"
    ), "a blob that was not pushed"
    assert (
        cluster.api("PUT", path, two, status=400, server=follower)["field"] == "/sha256"
    ), "another content"
    assert cluster.api("PUT", path + "?dry_run", one, server=follower)["action"] == "create"
    cluster.api("PUT", path, b"", status=413, headers={"Content-Length": str(5 << 30)})

    def push_half():
        connection = connect(cluster.address(follower))
        connection.request(
            "PUT",
            path,
            one[: 2 * MIB],
            {**connection.usual_headers, "Content-Length": str(len(one))},
        )
        wait_until(
            "it is on the disk before its end",
            lambda: any(part.stat().st_size > MIB for part in partial_files(cluster, leader)),
        )
        return connection

    push_half().close()
    wait_until(
        "an interrupted push leaves nothing",
        lambda: not partial_files(cluster, leader),
    )
    cluster.api(
        "PUT", path, one, status=403, server=follower, headers=holder(cluster, "reader", "read all")
    )
    connection = push_half()
    assert cluster.server(follower).stop() == 0, "a server that is stopped during a push"
    connection.close()
    cluster.start()
    connection = push_half()
    cluster.server(follower).end()
    connection.close()
    cluster.start()
    empty = cluster.get("/v1/blobs")
    assert empty.json["items"] == [], "after a crash during a push"
    wait_until("the leader has dropped its part", lambda: not partial_files(cluster, leader))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        watched = pool.submit(cluster.api, "GET", f"/v1/blobs?index={empty.index}&wait_ms=600000")
        push(cluster, one, server=follower)
        holders = [number for number in (1, 2, 3) if copies_on(cluster, number, one)]
        assert len(holders) >= 2, "a majority has it when it is acknowledged"
        assert [blob["size_bytes"] for blob in watched.result()["items"]] == [
            len(one)
        ], "a blocking query"
        same, ci = program(3, MIB), holder(cluster, "ci", "deploy application:shop")
        answers = pool.map(
            lambda i: cluster.request(
                "PUT", f"/v1/blobs/{sum_of(same)}", same, server=1 + i % 3, headers=ci
            ).status,
            range(6),
        )
        assert sorted(answers) == [200] * 5 + [201], "the same push from many"
    assert "already" in push(cluster, one), "a second push sends nothing"
    rest = cluster.get(path + "/content", headers={"Range": "bytes=100-"})
    assert rest.status == 206 and rest.body == one[100:], "the rest of a blob"

    paths = {number: wait_copy(cluster, number, one) for number in (1, 2, 3)}
    good = paths[follower].read_bytes()
    assert one[-64:] not in good, "it is encrypted"
    for number, offset in ((leader, MIB), (third, len(one))):
        with open(paths[number], "r+b") as file:
            file.seek(offset)
            file.write(b"damaged")
        response = cluster.get(path + "/content", server=number)
        assert response.body == one, "a server finds the one good copy"
        assert paths[number].read_bytes() == good, "and repairs its own"
    assert (folder_of(cluster.put(spec)) / "run").read_bytes() == one, "the node's file"

    cluster.server(third).end()
    push(cluster, two, server=follower)
    assert copies_on(cluster, leader, two) and copies_on(cluster, follower, two)
    cluster.start()
    cluster.join(4, "--server")
    cluster.launch_server(4)
    for number in (third, 4):
        wait_copy(cluster, number, two)
        wait_copy(cluster, number, one)


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_blobs_move_to_a_bucket_and_are_pushed_there(cluster):
    old, new = program(1, MIB), program(2, MIB)
    push(cluster, old)
    with Rclone(cluster) as s3:
        s3.select()
        push(cluster, new)
        assert sorted(name[:64] for name in s3.objects()) == sorted(map(sum_of, (old, new)))
        wait_until("the disk is emptied", lambda: not objects_on(cluster.server(1)))
        for content in (old, new):
            child = cluster.put(spec_of({"blob": sum_of(content), "to": "run"}))
            assert (folder_of(child) / "run").read_bytes() == content
        assert "already" in push(cluster, new)
        change_store(cluster, {"url": ""})
        wait_migrated(cluster)
    assert cluster.get(f"/v1/blobs/{sum_of(old)}/content").body == old


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_server_fetches_a_blob_from_a_slow_bucket_once_for_all_who_want_it(cluster):
    content = program(1, MIB)
    path = f"/v1/blobs/{sum_of(content)}/content"
    partial = pathlib.Path(cluster.server(1).directory, "objects/partial")
    with Rclone(cluster) as s3, concurrent.futures.ThreadPoolExecutor() as pool:
        s3.select()
        push(cluster, content)
        s3.freeze()
        first = pool.submit(cluster.request, "GET", path, timeout=60)
        wait_until("the fetch has begun", lambda: list(partial.iterdir()))
        assert cluster.request("GET", path).status == 429
        cluster.put(spec_of({"blob": sum_of(content), "to": "run"}), wait=None)
        assert_stays("there is one fetch", lambda: len(list(partial.iterdir())) == 1, 2)
        s3.thaw()
        assert first.result().body == content
        child = cluster.put(spec_of({"blob": sum_of(content), "to": "run"}))
        assert (folder_of(child) / "run").read_bytes() == content


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_blobs_are_pushed_although_the_leader_is_killed_meanwhile(cluster):
    for through_leader in (False, True):
        leader, content = cluster.wait_leader(), program(1, 64 * MIB)
        follower = 1 + leader % 3
        servers = ",".join(map(cluster.url, (leader, follower) if through_leader else (follower,)))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pushing = pool.submit(push, cluster, content, "--server", servers)
            wait_until("it has begun", lambda: partial_files(cluster, leader), every=0.005)
            cluster.server(leader).end()
            assert not copies_on(cluster, leader, content), "the kill came too late"
            cluster.start()
            pushing.result()
        for number in (1, 2, 3):
            wait_until(f"server {number} has it", lambda n=number: copies_on(cluster, n, content))
        cluster.api("GET", f"/v1/blobs/{sum_of(content)}")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_blobs_outlive_the_replacement_of_their_server(cluster):
    kept, lost = program(1, MIB), program(2)
    push(cluster, kept)
    push(cluster, lost)
    wait_copy(cluster, 1, lost).unlink()  # what nobody has must not hold the replacement up
    cluster.join(2, "--server")
    new = cluster.launch_server(2)
    assert (
        cluster.run("server", "add", "2", "--http", new.http, "--raft", new.raft).returncode == 0
    ), "brood server add"
    assert copies_on(cluster, 2, kept), "that has waited for the copy"
    outcome = "/v1/outcome?server=2"
    wait_until("it has joined", lambda: cluster.api("GET", outcome)["outcome"] == "succeeded")

    new.stop()
    copy = wait_copy(cluster, 2, kept)
    copy.unlink()
    copy.parent.rename(f"{cluster.directory}/aside")
    copy.parent.touch()  # now it cannot copy
    cluster.start()
    refusal = cluster.api("DELETE", "/v1/machines/n1", status=409)
    assert (
        refusal["retryable"] and "server n2 has not copied" in refusal["detail"]
    ), f"the removal of the last copy: {refusal}"
    for server in 1, 2:
        verdict = cluster.api("GET", f"{outcome}&stale", server=server)
        assert verdict["outcome"] == "pending" and "blobs" in verdict["detail"], f"{verdict}"
    new.stop()
    copy.parent.unlink()
    cluster.start()
    done = cluster.run("machine", "rm", "n1", server=2)
    assert done.returncode == 0, f"brood machine rm: {done.stderr}"
    assert [each["id"] for each in cluster.api("GET", "/v1/cluster", server=2)["servers"]] == [2]
    assert cluster.get(f"/v1/blobs/{sum_of(kept)}/content", server=2).body == kept, "the blob"
    assert (
        cluster.programs.pop("server-1").process.wait(30 * cluster.slow) == 78
    ), "the exit code of the removed server"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_blobs_outlast_slow_callers_slow_urls_and_a_damaged_object(cluster):
    content, slow = program(1, MIB), holder(cluster, "slow", "deploy application:shop")
    path = f"/v1/blobs/{sum_of(content)}"
    connections = [connect(cluster.address(1)) for _ in range(16)]
    for connection in connections:
        connection.request(
            "PUT",
            path,
            content[: MIB // 2],
            {**connection.usual_headers, **slow, "Content-Length": str(len(content))},
        )
    wait_until("all have begun", lambda: len(partial_files(cluster, 1)) == 16)
    cluster.api("PUT", path, b"more", status=429, headers=slow)
    push(cluster, content)
    for connection in connections:
        connection.close()

    origin = Origin()
    for number in range(8):
        cluster.put(
            spec_of(origin.offer(program(number), "held"), name=f"held-{number}"), wait=None
        )
    wait_until("eight downloads hang", lambda: len(origin.asked("held")) >= 8)
    cluster.put(spec_of({"blob": sum_of(content), "to": "run"}))
    origin.released.set()

    os.truncate(wait_copy(cluster, 1, content), MIB // 2)
    assert cluster.get(path + "/content").status == 410, "a damaged blob"
    wait_problem(cluster, "versions_lost", f"blob {sum_of(content)}")
    assert (
        "pushed" in push(cluster, content) and cluster.get(path + "/content").body == content
    ), "a push replaces it"
    wait_no_problem(cluster, "versions_lost")


@pytest.mark.cluster(servers=1, agents=0)
def test_blob_transfers_are_throttled_while_the_raft_log_is_busy(cluster):
    content = program(1, 16 * MIB)
    path = f"/v1/blobs/{sum_of(content)}"
    writers = Load(
        cluster.build, cluster.addresses(), "--clients", 64, "--rate", 500, "--seconds", 600
    )
    wait_until("the log is busy", lambda: cluster.get("/v1/cluster").index > 100)
    began = time.monotonic()
    cluster.api("PUT", path, content, status=201)
    pushed = time.monotonic()
    assert cluster.get(path + "/content").body == content, "the bytes"
    seconds = (pushed - began, time.monotonic() - pushed)
    writers.finish(end=True)
    assert (
        min(seconds) > 0.2
    ), f"each way takes a second, or a quarter if the writers stall: {seconds}"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_blob_store_is_bounded_and_unreferenced_blobs_are_collected(cluster):
    restart_with(cluster, ["server-1"], "--blob-store-size", "3500KiB")
    contents = [program(version, MIB) for version in range(4)]
    old, new, spare, extra = map(sum_of, contents)
    for content in contents[:3]:
        push(cluster, content)
    assert (
        cluster.api("PUT", f"/v1/blobs/{extra}", contents[3], status=409)["code"] == "limit"
    ), "beyond the bound"
    refusal = cluster.api("PUT", f"/v1/blobs/{old}", bytes(2 * MIB), status=409)
    assert refusal["code"] == "limit", "a known checksum does not lift it"
    for blob in (old, new):
        cluster.put(spec_of({"blob": blob, "to": "run"}))
    assert [cluster.run("blobs", "rm", blob).returncode for blob in (old, new, spare, spare)] == [
        4,
        4,
        0,
        3,
    ], "brood artifact rm"

    def expect_blobs(*kept):
        wait_until(
            f"{len(kept)} files are left",
            lambda: sorted(name[:64] for name in objects_on(cluster.server(1))) == sorted(kept),
        )
        assert cluster.run("blobs", "-o", "name").stdout.split() == sorted(
            kept
        ), "brood artifact ls"

    expect_blobs(old, new)
    push(cluster, contents[3])
    restart_with(cluster, ["server-1"], "--blob-grace", "0")
    expect_blobs(old, new)

    wait_copy(cluster, 1, contents[1]).unlink()
    wait_problem(cluster, "versions_lost", f"blob {new}")
    assert "pushed" in push(cluster, contents[1]), "a blob whose files are lost is sent again"
    for number in range(21):
        cluster.put(spec_of({"blob": new, "to": "run"}, meta={"note": str(number)}), wait=None)
    expect_blobs(new)
    assert "versions_lost" not in cluster.problems(), "the alarm has ended"
    assert [event["type"] for event in cluster.events(query=f"topic=blob&name={old}")] == [
        "created",
        "removed",
    ]

    web = spec_of({"blob": new, "to": "run"})
    adoption = {"application": "shop", "adopt": True, "children": [web]}
    cluster.api("POST", "/v1/apply?wait&stable_ms=0", adoption)
    other = {"name": "other", "command": ["sleep", "100000"]}
    pruning = cluster.api(
        "POST",
        "/v1/apply?wait=running&stable_ms=0",
        {"application": "shop", "prune": True, "children": [other]},
    )
    # The history of the pruned workload keeps its blob, so that the pruning can be undone.
    done = cluster.run("rollback", pruning["rollout"])
    assert done.returncode == 0, done
    expect_blobs(new)
    done = cluster.run("rm", "--purge", "web")
    assert done.returncode == 0, done
    expect_blobs()
