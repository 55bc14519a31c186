"""Single files of a version are listed and read, and copied into a child."""

import os
import random
import tarfile
import urllib.parse

import pytest

from tests.lib.cluster import child_path
from tests.system.e2e.cli.test_commands import DONE, check
from tests.system.e2e.files.test_versions import archive, deploy, entry, page_of, put, wait_found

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
