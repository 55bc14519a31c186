"""Versions of saved files are downloaded, uploaded, restored, copied and erased."""

import io
import json
import os
import pathlib
import random
import subprocess
import tarfile

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster, child_path, file_name
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect
from tests.system.e2e.cli.test_commands import CONFLICT, DONE, check
from tests.system.e2e.deploy.test_pipeline import says
from tests.system.e2e.security.test_authorization import USER, holder

pytestmark = pytest.mark.needs("zstd", "curl")

# It prints the page that it has found. With this interval, it saves only if asked to, or at a stop.
WIKI = {
    "name": "wiki",
    "count": "on_demand",
    "command": ["/bin/sh", "-c", 'echo "found $(cat "$BROOD_DATA_DIR/page")"; exec sleep 100000'],
    "on_demand": {"idle": "0s"},
    "saves": {"interval": "1d"},
}
NOT_FOUND = 3


def deploy(cluster, **fields):
    manifest = {"application": "docs", "children": [WIKI | fields], "update": {"stable_ms": 0}}
    cluster.api("POST", "/v1/apply?wait", manifest, timeout=60 * cluster.slow)


def entry(name, kind, target=""):
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, target
    return info


def archive(files, *others, compression=""):
    """`files` maps paths to their contents, and follows the entries in `others`."""
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode=f"w:{compression}") as tar:
        for info in others:
            tar.addfile(info)
        for path, content in files.items():
            info = tarfile.TarInfo(path)
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return made.getvalue()


def unpack(compressed):
    plain = subprocess.run(["zstd", "-d"], input=compressed, capture_output=True, check=True).stdout
    with tarfile.open(fileobj=io.BytesIO(plain)) as tar:
        return {info.name: tar.extractfile(info).read() for info in tar if info.isfile()}


def put(cluster, name, query="", body=None, status=(200, 201), **options):
    options.setdefault("timeout", 60 * cluster.slow)
    return cluster.api("PUT", f"{child_path(name)}/files?{query}", body, status, **options)


def download(cluster, name, query="", **options):
    response = cluster.get(f"{child_path(name)}/files?{query}", timeout=60, **options)
    assert response.status == 200, response
    return unpack(response.body)


def versions(cluster, name):
    return cluster.child(name)["files"]["versions"]


def page_of(cluster, name):
    """The file in the copy of a worker that has run."""
    (page,) = cluster.agent_directory("n1").glob(f"*/{file_name(name)}/page")
    return page


def wait_found(cluster, name, text):
    wait_until(
        f"the newest process of {name} has found {text}",
        lambda: cluster.get(f"{child_path(name)}/logs").text.endswith(f"found {text}\n"),
    )


def objects_of(cluster, name):
    found = pathlib.Path(cluster.data).glob(f"*/objects/*/{file_name(name)}.*")
    return sorted(found, key=lambda path: path.name)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_key_is_uploaded_downloaded_restored_and_copied_with_its_latest_writes(cluster, tmp_path):
    deploy(cluster, saves={"interval": "1d", "keep": "0s"})
    upload, result = tmp_path / "site.tar.gz", tmp_path / "result.tar.zst"
    # Not in the order of a base, which a later difference has to cope with.
    padding = {"z/padding": random.Random(1).randbytes(200000)}
    upload.write_bytes(archive(padding | {"page": b"one"}, compression="gz"))
    says(cluster, DONE, "stored as version 1", "files", "put", "wiki/ann", str(upload))
    assert cluster.api("GET", "/v1/services/wiki/keys/ann")["asleep"]
    says(cluster, CONFLICT, "--replace", "files", "put", "wiki/ann", str(upload))
    check(cluster, DONE, "start", "wiki/ann")
    wait_found(cluster, "wiki/ann", "one")

    page_of(cluster, "wiki/ann").write_text("two")
    check(cluster, DONE, "files", "get", "wiki/ann", str(result))
    assert unpack(result.read_bytes()) == padding | {"page": b"two"}

    # The save before the restore must not displace the version that is restored.
    page_of(cluster, "wiki/ann").write_text("three")
    epoch = cluster.child("wiki/ann")["epoch"]
    check(cluster, DONE, "files", "restore", "wiki/ann", "2")
    child = cluster.child("wiki/ann")
    assert child["state"] == "running" and child["epoch"] > epoch
    wait_found(cluster, "wiki/ann", "two")
    listed = json.loads(cluster.run("files", "ls", "wiki/ann", "-o", "json").stdout)
    restored, replaced, *_ = listed["versions"]
    assert restored["origin"] == "restore" and replaced["replaced_by"]
    assert download(cluster, "wiki/ann", f"version={replaced['number']}")["page"] == b"three"

    page_of(cluster, "wiki/ann").write_text("four")
    check(cluster, DONE, "files", "cp", "wiki/ann", "wiki/bob")
    says(cluster, CONFLICT, "--replace", "files", "cp", "wiki/bob", "wiki/ann")
    assert "wiki/ann" not in str(cluster.problems())
    check(cluster, DONE, "rm", "wiki/ann")
    wait_until("its objects are deleted", lambda: not objects_of(cluster, "wiki/ann"), 60)
    assert download(cluster, "wiki/bob") == padding | {"page": b"four"}

    says(cluster, NOT_FOUND, "version 9", *f"files get wiki/bob {result} --version 9".split())
    assert sorted(tmp_path.glob("result*")) == [result]
    assert unpack(result.read_bytes())["page"] == b"two"


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_wait_succeeds_only_if_the_child_runs_with_the_new_files(cluster):
    script = 'test ! -e "$BROOD_DATA_DIR/poison" && exec sleep 100000'
    spec = {"name": "db", "command": ["/bin/sh", "-c", script], "restart": "temporary"}
    ready = {"type": "command", "command": ["test", "!", "-e", "${BROOD_DATA_DIR}/poison"]}
    before = cluster.put(spec | {"files": "saved", "ready": ready})
    after = put(cluster, "db", "wait", archive({"page": b"one"}))
    assert (after["outcome"], after["state"]) == ("succeeded", "running")
    assert after["epoch"] > before["epoch"] and page_of(cluster, "db").read_text() == "one"
    failure = put(cluster, "db", "wait&replace", archive({"poison": b""}), 409)
    assert failure["outcome"] == "failed"


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0, server_flags=STEADY_LEADER)
def test_archives_pass_through_a_follower(cluster):
    deploy(cluster, limits={"disk": "4MiB"})
    follower = 1 + cluster.wait_leader() % 3
    files = {"noise": random.Random(2).randbytes(3 << 20)}
    url = f"{cluster.url(follower)}{child_path('wiki/ann')}/files"
    subprocess.run(["curl", "-sSf", "-T", "-", url], input=archive(files), check=True)
    put(cluster, "wiki/bob", "from=wiki/ann", server=follower)
    assert download(cluster, "wiki/bob", server=follower) == files
    # The first is refused before its body, and the second in the middle of it.
    assert put(cluster, "wiki/bob", "", archive(files), 409, server=follower)["field"] == "/replace"
    large = archive(files | {"zeros": bytes(40 << 20)})
    assert (
        "limits.disk" in put(cluster, "wiki/bob", "replace", large, 413, server=follower)["detail"]
    )
    for etag, status in (('"7"', 412), ('"1"', 200)):
        path = child_path("wiki/bob") + "/restore"
        cluster.api("POST", path, {"version": 1}, status, headers={"If-Match": etag})

    connection = connect(cluster.address(follower), 60)
    connection.putrequest("PUT", child_path("wiki/cut") + "/files")
    connection.putheader("Content-Length", str(len(archive(files))))
    connection.endheaders(archive({"page": b"complete in itself"}))
    connection.close()
    put(cluster, "wiki/cut", "", archive(files), 201, server=follower)
    assert [version["size_bytes"] for version in versions(cluster, "wiki/cut")] == [3 << 20]


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
@pytest.mark.sanitized
def test_hostile_archives_are_refused_or_made_harmless(cluster, tmp_path):
    deploy(cluster, limits={"disk": "1MiB"})
    outside = tmp_path / "outside"
    outside.mkdir()
    link = entry("link", tarfile.SYMTYPE, str(outside))
    deep = "/".join(["d"] * 120)
    cases = {
        "no archive": (b"hello\n" * 1000, 400),
        "truncated": (archive({"page": bytes(100000)})[:5000], 400),
        "parent": (archive({"../escaped": b"x"}), 400),
        "through a link": (archive({"link/escaped": b"x"}, link), 400),
        "over a link": (archive({"link": b"x"}, link), 400),
        "hard link": (archive({}, entry("passwd", tarfile.LNKTYPE, "/etc/passwd")), 400),
        "large": (archive({"zeros": bytes(2 << 20)}, compression="gz"), 413),
        # Each file implies 121 directories.
        "entries": (archive({f"{i}/{deep}/f": b"" for i in range(1700)}, compression="gz"), 413),
    }
    for what, (body, status) in cases.items():
        response = cluster.request("PUT", child_path("wiki/eve") + "/files", body, timeout=100)
        assert response.status == status and "archive" in response.json["detail"], (what, response)
    assert cluster.get(child_path("wiki/eve")).status == 404
    assert objects_of(cluster, "wiki/eve") == []

    program = entry("program", tarfile.REGTYPE)
    program.mode = 0o6755
    put(cluster, "wiki/eve", "", archive({"page": b"one"}, link, program, entry("disk", b"4")))
    check(cluster, DONE, "start", "wiki/eve")
    directory = page_of(cluster, "wiki/eve").parent
    assert sorted(os.listdir(directory)) == ["link", "page", "program"]
    assert (directory / "program").stat().st_mode & 0o7777 == 0o755
    assert list(outside.iterdir()) == []


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_new_key_obeys_its_service_and_a_copy_needs_rights_for_both(cluster):
    on_demand = {"key_pattern": "[a-z]+", "parameters": [{"name": "theme", "pattern": "[a-z]+"}]}
    deploy(cluster, user=USER, on_demand=on_demand)
    cluster.apply([WIKI | {"name": "vault", "user": USER}], application="bank")
    body, theme = archive({"page": b"one"}), "parameters=%7B%22theme%22:%22dark%22%7D"
    put(cluster, "vault/gold", "", body)
    assert "theme" in put(cluster, "wiki/ann", "", body, 400)["detail"]
    assert "key_pattern" in put(cluster, "wiki/42", theme, body, 400)["detail"]
    put(cluster, "wiki/ann", theme, body)

    operator = holder(cluster, "operator", "operate all")
    author = holder(cluster, "author", "deploy application:docs", "read all")
    put(cluster, "wiki/ann", "replace", body, 403, headers=operator)
    put(cluster, "vault/new", "from=wiki/ann", None, 403, headers=author)
    for source in ("vault/gold", "vault/gold&version=1", "vault/absent"):
        put(cluster, "wiki/bob", f"from={source}", None, 403, headers=author)
    assert put(cluster, "wiki/bob", "from=wiki/ann", headers=author)["parameters"] == {
        "theme": "dark"
    }
    assert download(cluster, "wiki/bob", headers=operator) == {"page": b"one"}
    assert ("wiki/bob", "token:author", "version 1 was copied") in [
        (event["name"], event["by"], event["reason"]) for event in cluster.events()
    ]


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_restore_is_the_remedy_for_a_damaged_version(cluster):
    deploy(cluster)
    for text in (b"one", b"two"):
        put(cluster, "wiki/ann", "replace", archive({"page": text}))
    newest = objects_of(cluster, "wiki/ann")[-1]
    newest.write_bytes(newest.read_bytes()[:-1])
    cluster.api("POST", child_path("wiki/ann") + "/start")
    wait_until("it cannot start", lambda: cluster.child("wiki/ann")["failure"] == "data_missing")
    assert "version 2" in cluster.api("GET", child_path("wiki/ann") + "/files", None, 410)["detail"]
    put(cluster, "wiki/bob", "from=wiki/ann&version=2", None, 410)
    check(cluster, DONE, "files", "restore", "wiki/ann", "1")
    check(cluster, DONE, "start", "wiki/ann")
    wait_found(cluster, "wiki/ann", "one")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0)
def test_a_download_that_fails_in_the_middle_does_not_look_complete(cluster):
    deploy(cluster)
    put(cluster, "wiki/ann", "", archive({"noise": random.Random(3).randbytes(24 << 20)}))
    (stored,) = objects_of(cluster, "wiki/ann")
    url = cluster.url() + child_path("wiki/ann") + "/files"
    intact = stored.read_bytes()
    for command in (
        ["curl", "-sSf", url],
        [cluster.brood, "--server", cluster.url(), "files", "get", "wiki/ann", "-"],
    ):
        stored.write_bytes(intact)
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as client:
            # The buffers on the way hold less than the archive, so its end has not been read yet.
            assert client.stdout.read(1)
            with stored.open("r+b") as file:
                file.seek(-100, os.SEEK_END)
                file.write(bytes(100))
            client.communicate()
        assert client.returncode != 0, command


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_changes_that_cannot_be_saved_are_not_dropped_without_a_word(cluster):
    deploy(cluster)
    put(cluster, "wiki/ann", "", archive({"page": b"one"}))
    check(cluster, DONE, "start", "wiki/ann")
    page_of(cluster, "wiki/ann").write_text("unsaved " * 1000)
    with page_of(cluster, "wiki/ann").with_name("overlong").open("w") as file:
        file.truncate(9 << 40)
    for state in ("running", "asleep"):
        says(cluster, CONFLICT, "--version", "files", "cp", "wiki/ann", "wiki/bob")
        says(cluster, CONFLICT, "--abandon-data", "files", "restore", "wiki/ann", "1")
        assert download(cluster, "wiki/ann", "version=1") == {"page": b"one"}
        if state == "running":
            cluster.run("stop", "wiki/ann")
            cluster.wait_state("wiki/ann", "stopped")
    check(cluster, DONE, "files", "restore", "wiki/ann", "1", "--abandon-data")
    check(cluster, DONE, "start", "wiki/ann")
    assert page_of(cluster, "wiki/ann").read_text() == "one"

    # The copy that was set aside goes with the key.
    next(cluster.agent_directory("n1").glob("data/*/overlong")).unlink()
    assert traces(cluster, "wiki/ann", b"unsaved unsaved")
    check(cluster, DONE, "rm", "--purge", "wiki/ann")
    wait_until("nothing is left", lambda: not traces(cluster, "wiki/ann", b"unsaved unsaved"), 60)


def traces(cluster, name, text):
    """The key's objects, and the pages on the node that begin with the text."""
    pages = cluster.agent_directory("n1").rglob("page")
    return objects_of(cluster, name) + [p for p in pages if p.read_bytes().startswith(text)]


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_files_outlast_a_release_and_a_removal_until_they_are_purged(cluster):
    saves = {"interval": "1d", "keep": "0s"}
    deploy(cluster, saves=saves)
    put(cluster, "wiki/ann", "", archive({"page": b"page 0"}))
    check(cluster, DONE, "start", "wiki/ann")
    page_of(cluster, "wiki/ann").write_text("page of release 1")
    deploy(cluster, saves=saves, env={"RELEASE": "2"})
    wait_found(cluster, "wiki/ann", "page of release 1")
    for text in ("page 3", "page 4"):
        page_of(cluster, "wiki/ann").write_text(text)
        assert download(cluster, "wiki/ann") == {"page": text.encode()}
    _, before = versions(cluster, "wiki/ann")
    assert before["checkpoint_of"] == [2]
    assert download(cluster, "wiki/ann", f"version={before['number']}") == {
        "page": b"page of release 1"
    }

    page_of(cluster, "wiki/ann").write_text("page at the removal")
    check(cluster, DONE, "rm", "wiki")
    # Once a key that was deleted later is gone, collection has passed over the removed one.
    cluster.apply([WIKI | {"name": "other"}], application="other")
    put(cluster, "other/bob", "", archive({"page": b"other"}))
    check(cluster, DONE, "start", "other/bob")
    check(cluster, DONE, "rm", "--purge", "other/bob")
    wait_until("that key is erased", lambda: not traces(cluster, "other/bob", b"other"), 60)
    check(cluster, DONE, "rollback", "docs")
    assert download(cluster, "wiki/ann") == {"page": b"page at the removal"}
    check(cluster, DONE, "start", "wiki/ann")
    wait_found(cluster, "wiki/ann", "page at the removal")

    check(cluster, DONE, "rm", "wiki", "--purge")
    wait_until("nothing is left", lambda: not traces(cluster, "wiki/ann", b"page"), 60)
