"""Single files of a version are listed and read, and copied into a child."""

import concurrent.futures
import contextlib
import os
import random
import subprocess
import tarfile
import urllib.parse

import pytest

from tests.lib.cluster import child_path
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect
from tests.system.e2e.cli.test_commands import CONFLICT, DONE, NOT_FOUND, USAGE, check
from tests.system.e2e.deploy.test_pipeline import says
from tests.system.e2e.files.test_versions import archive, deploy, entry, page_of, put, wait_found
from tests.system.e2e.security.test_authorization import holder

ANN = "wiki/ann"
LARGE = random.Random(1).randbytes(3_000_000)


def get(cluster, name=ANN, **query):
    return cluster.get(f"{child_path(name)}/files?{urllib.parse.urlencode(query)}", timeout=60)


def listed(cluster, **query):
    response = get(cluster, list="", **query)
    assert response.status == 200, response
    return response.json


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_the_files_of_any_version_are_listed_and_read_without_waking_the_key(cluster):
    deploy(cluster)
    cluster.api("PUT", "/v1/services/wiki/keys/new")
    assert listed(cluster, name="wiki/new")["items"] == []
    # Not in the order of a base.
    files = {"z/large": LARGE, "page": b"one", "a/<i>.html": b"<script>", "empty": b""}
    put(cluster, ANN, body=archive(files, entry("out", tarfile.SYMTYPE, "/etc")))
    first = listed(cluster, limit=3)
    rest = listed(cluster, cursor=first["next_cursor"], version=first["version"])
    assert rest["next_cursor"] is None
    assert [(i["name"], i["kind"], i["size_bytes"]) for i in first["items"] + rest["items"]] == [
        ("a", "directory", 0),
        ("empty", "file", 0),
        ("out", "link", 0),
        ("page", "file", 3),
        ("z", "directory", 0),
    ]
    assert {path: get(cluster, path=path).body for path in files} == files
    headers = get(cluster, path="./a//<i>.html").headers
    assert headers["Content-Type"] == "application/octet-stream"
    assert headers["X-Content-Type-Options"] == "nosniff"
    assert headers["Content-Disposition"] == "attachment; filename*=UTF-8''%3Ci%3E.html"
    refusals = {"": 409, "z": 409, "out": 409, "out/passwd": 404, "../x": 400, "/page": 400}
    assert {path: get(cluster, path=path).status for path in refusals} == refusals
    assert get(cluster, path="nothing", list="").status == 404
    assert cluster.api("GET", "/v1/services/wiki/keys/ann")["asleep"]

    check(cluster, DONE, "start", ANN)
    wait_found(cluster, ANN, "one")
    page = page_of(cluster, ANN)
    page.write_text("second")
    os.link(page, page.with_name("z") / "same")
    os.truncate(page.with_name("empty"), 10000)
    assert get(cluster, path="z/same").body == b"second"
    assert get(cluster, path="empty").body == bytes(10000)
    sizes = {item["name"]: item["size_bytes"] for item in listed(cluster, path="z/")["items"]}
    assert sizes == {"large": len(LARGE), "same": 6}
    assert get(cluster, path="page", version=1).body == b"one"
    then = cluster.child(ANN)["files"]["versions"][-1]["saved_at"]
    assert get(cluster, path="page", at=then).body == b"one"
    assert get(cluster, path="page", at="2000-01-01T00:00:00Z").status == 404


@pytest.mark.cluster(servers=1, agents=1)
def test_the_state_of_any_version_is_read(cluster):
    deploy(cluster, channel=True)
    for count in (1, 2):
        cluster.api("PUT", "/v1/services/wiki/keys/ann/state", {"count": count})
    for count, version in zip((2, 1), cluster.child(ANN)["files"]["versions"], strict=True):
        path = f"{child_path(ANN)}/state?version={version['number']}"
        assert cluster.api("GET", path) == {"count": count}
    assert cluster.get(f"{child_path(ANN)}/state?version=99").status == 404


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_file_is_copied_into_a_sleeping_and_a_running_key_and_is_saved(cluster, tmp_path):
    deploy(cluster, limits={"disk": "4MiB"})
    put(cluster, ANN, body=archive({"page": b"one"}, entry("out", tarfile.SYMTYPE, str(tmp_path))))
    tool, large = tmp_path / "tool", tmp_path / "large"
    tool.write_text("#!/bin/sh\n")
    tool.chmod(0o755)
    large.write_bytes(LARGE)
    check(cluster, DONE, "cp", str(tool), f"{ANN}:bin/new/")
    epoch, page = cluster.child(ANN)["epoch"], page_of(cluster, ANN)
    page.write_text("not saved yet")
    check(cluster, DONE, "cp", str(large), f"{ANN}:bin")
    check(cluster, DONE, "cp", str(large), f"{ANN}:bin/large")
    check(cluster, DONE, "cp", "-", f"{ANN}:a:b", stdin="piped")
    check(cluster, DONE, "cp", "-", f"{ANN}:empty", stdin="")
    closed = ["sh", "-c", '"$@" <&-', "sh", cluster.brood, "-s", cluster.url()]
    done = subprocess.run([*closed, "cp", "-", f"{ANN}:page"], env=cluster.environment, check=False)
    assert done.returncode == USAGE
    child = cluster.child(ANN)
    assert child["epoch"] == epoch
    saved = {"page": b"not saved yet", "bin/large": LARGE, "a:b": b"piped", "empty": b""}
    newest = child["files"]["versions"][0]["number"]
    assert {path: get(cluster, path=path, version=newest).body for path in saved} == saved
    owners = {path.lstat().st_uid for path in [page.parent, *page.parent.glob("bin/**/*")]}
    assert len(owners) == 1

    before = listed(cluster)["items"]
    for path, words in [
        ("second", "limits.disk"),
        ("out", "symbolic link"),
        ("out/escaped", "symbolic link"),
        ("page/below", "not a directory"),
        ("../escaped", "not inside"),
        ("/etc/escaped", "BROOD_DATA_DIR"),
    ]:
        done = cluster.run("cp", str(large), f"{ANN}:{path}")
        assert done.returncode != DONE and words in done.stderr, done
    assert listed(cluster)["items"] == before and not (tmp_path / "escaped").exists()

    check(cluster, DONE, "stop", ANN)
    tool.unlink()
    check(cluster, DONE, "cp", f"{ANN}:bin/new/tool", str(tmp_path))
    assert tool.read_text() == "#!/bin/sh\n" and os.access(tool, os.X_OK)
    assert check(cluster, DONE, "cp", f"{ANN}:page", "-", "--version", "1") == "one"
    assert check(cluster, DONE, "cp", f"{ANN}:a:b", "-", "--at", "0s") == "piped"
    assert check(cluster, DONE, "files", "ls", f"{ANN}:bin", "-o", "name") == "large\nnew\n"
    for code, words, line in [
        (DONE, "out -> /", f"files ls {ANN}:"),
        (NOT_FOUND, f"brood files ls {ANN}:", f"cp {ANN}:missing {tool}"),
        (CONFLICT, "brood files get", f"cp {ANN}:bin {tool}"),
        (USAGE, "brood files get", f"cp {ANN}: {tool}"),
        (USAGE, "brood files put", f"cp {tmp_path} {ANN}:"),
        (USAGE, "NAME:PATH", f"cp {large} {tool}"),
        (USAGE, "&& brood cp FILE", f"cp {ANN}:page wiki/bob:page"),
        (NOT_FOUND, "wiki/bob", f"cp {tool} wiki/bob:"),
        (USAGE, f"brood cp {ANN}:FILE", f"files get {ANN} {tool}"),
        (USAGE, f"brood cp ./x {ANN}:x", f"files cp ./x {ANN}:x"),
        (USAGE, f"brood files ls {ANN}", f"snapshots list {ANN}"),
        (DONE, f"brood files ls {ANN}:", f"ls {ANN}"),
        (USAGE, f"brood files get {ANN}", f"export {ANN}"),
        (USAGE, "brood cp NAME:PATH -", f"files cat {ANN}:page"),
        (DONE, "already", f"restore {ANN} --at 0s"),
    ]:
        says(cluster, code, words, *line.split())
    assert tool.read_text() == "#!/bin/sh\n"
    assert cluster.api("GET", "/v1/services/wiki/keys/ann")["asleep"]


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_file_that_is_copied_during_a_release_is_kept_or_refused(cluster):
    def release():
        for number in range(5):
            deploy(cluster, env={"RELEASE": str(number)})

    deploy(cluster)
    put(cluster, ANN, body=archive({"page": b"page"}))
    copied, refused = ["page"], []
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        releases = pool.submit(release)
        while not releases.done() or len(copied) == 1:
            name = f"file{len(copied) + len(refused)}"
            done = cluster.run("cp", "-", f"{ANN}:{name}", stdin=name)
            (copied if done.returncode == DONE else refused).append(name)
        releases.result()
    for name in copied:
        assert get(cluster, path=name).body == name.encode(), f"{len(refused)} were refused"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, agents=1)
def test_any_server_copies_into_a_child_whose_files_are_local_while_it_runs(cluster, tmp_path):
    spec = {"command": ["sleep", "1000"], "files": "local"}
    cluster.api("PUT", "/v1/children/db?wait", spec, 201)
    large = tmp_path / "page"
    for server in (1, 2, 3):
        large.write_bytes(LARGE[server:])
        check(cluster, DONE, "cp", str(large), "db:", server=server)
        assert page_of(cluster, "db").read_bytes() == LARGE[server:]
    says(cluster, CONFLICT, "brood exec db", "cp", "db:page", "-")
    check(cluster, DONE, "stop", "db")
    says(cluster, CONFLICT, "brood start", "cp", str(large), "db:")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_token_that_is_revoked_during_a_copy_writes_nothing(cluster):
    deploy(cluster)
    put(cluster, ANN, body=archive({"page": b"one"}))
    headers = holder(cluster, "thief", "deploy all")

    def body():
        yield LARGE
        wait_found(cluster, ANN, "one")
        check(cluster, DONE, "token", "rm", "thief")
        yield b"end"

    with contextlib.closing(connect(cluster.address(1))) as connection:
        connection.request("PUT", f"{child_path(ANN)}/files?path=page", body(), headers)
        assert connection.getresponse().status == 401
    assert get(cluster, path="page").body == b"one"
