"""A key's files, stored state and alarm are downloaded, uploaded, copied and recovered together."""

import json
import re
import subprocess
import tarfile

import pytest

from tests.lib.cluster import Cluster, child_path
from tests.lib.harness import wait_until
from tests.system.e2e.cli.test_commands import CONFLICT, DONE, check
from tests.system.e2e.deploy.test_pipeline import says
from tests.system.e2e.files.test_backups import (
    TWO_NODES,
    back_up,
    finish_recovery,
    only_on,
    replace_server,
)
from tests.system.e2e.files.test_versions import archive, download, entry, put, versions

pytestmark = [pytest.mark.needs("zstd"), pytest.mark.timeout(180)]
ONE_NODE = pytest.mark.cluster(kind=Cluster, servers=1, agents=1)

# Runs a message as a shell command in its directory, and replies with the output. One that begins
# with a digit instead becomes its state. It stores another state when it is told to stop, if it
# finds the file `stubborn`.
WORKER = """
import json, os, signal, subprocess, time
os.chdir(os.environ["BROOD_DATA_DIR"])
def send(**message):
    os.write(3, json.dumps(message).encode() + b"\\n")
def on_stop(*_):
    if os.path.exists("stubborn"):
        send(type="save", state="last words")
        time.sleep(1)
    os._exit(0)
signal.signal(signal.SIGTERM, on_stop)
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "alarm":
        send(type="reply", id=message["id"], state="rung", alarm_at=None)
    if message["type"] != "message":
        continue
    if message["body"][0].isdigit():
        send(type="reply", id=message["id"], body="", state=int(message["body"]))
    else:
        send(type="reply", id=message["id"], body=subprocess.getoutput(message["body"]))
"""
DOCUMENT = ".brood-state.json"
ALARM = "2999-01-31T12:00:00.000Z"
ANN, BOB = "room/ann", "room/bob"


def deploy(cluster, name="room", **fields):
    spec = {"count": "on_demand", "command": ["/usr/bin/python3", "-Sc", WORKER], "channel": True}
    spec |= {"update": {"stable_ms": 0}} | fields
    cluster.api("PUT", f"/v1/services/{name}?wait", spec, (200, 201), timeout=70)


def call(cluster, name, text):
    service, key = name.split("/")
    path = f"/v1/services/{service}/keys/{key}/call?timeout_ms=60000"
    return cluster.api("POST", path, json.dumps(text).encode(), timeout=70)


def write(cluster, name, number):
    call(cluster, name, f"printf {number} >page")
    call(cluster, name, str(number))


def contents(cluster, name, query=""):
    """The document, which is the first entry, and the files."""
    files = download(cluster, name, query)
    assert next(iter(files)) == DOCUMENT
    return json.loads(files.pop(DOCUMENT)), files


def document(**members):
    return {DOCUMENT: json.dumps(members, indent=2).encode()}


@ONE_NODE
def test_a_download_an_upload_and_a_copy_have_the_state_and_the_alarm_of_their_files(cluster):
    deploy(cluster)
    first = {"state": {"large": 2**70}, "alarm_at": ALARM}
    put(cluster, ANN, "", archive({"page": b"0"} | document(**first)))
    write(cluster, ANN, 1)
    second = {"state": 1, "alarm_at": ALARM}
    assert contents(cluster, ANN) == (second, {"page": b"1"})
    assert contents(cluster, ANN, "version=1") == (first, {"page": b"0"})

    check(cluster, DONE, "files", "cp", ANN, BOB)
    assert contents(cluster, BOB) == (second, {"page": b"1"})
    check(cluster, DONE, "files", "cp", ANN, BOB, "--version", "1", "--replace")
    assert contents(cluster, BOB) == (first, {"page": b"0"})

    call(cluster, ANN, "touch stubborn")
    put(cluster, ANN, "replace&wait", archive({"page": b"new"}))
    assert contents(cluster, ANN) == ({}, {"page": b"new"})
    replaced = versions(cluster, ANN)[1]["number"]
    assert contents(cluster, ANN, f"version={replaced}") == (
        second,
        {"page": b"1", "stubborn": b""},
    )


@ONE_NODE
@pytest.mark.parametrize("files", ["saved", "disposable"])
def test_keys_that_have_only_a_state_or_nothing_are_copied(cluster, files, tmp_path):
    deploy(cluster, files=files)
    deploy(cluster, "hall", files=files)
    call(cluster, ANN, "7")
    cluster.api("PUT", "/v1/services/room/keys/unused", {}, (200, 201))
    saved = str(tmp_path / "ann.tar.zst")
    check(cluster, DONE, "files", "get", ANN, saved)
    check(cluster, DONE, "files", "put", BOB, saved)
    says(cluster, CONFLICT, "--replace", "files", "put", BOB, saved)
    says(cluster, DONE, "3 keys copied", "files", "cp", "room", "hall")
    assert contents(cluster, "hall/bob") == contents(cluster, "hall/ann") == ({"state": 7}, {})
    assert call(cluster, "hall/bob", "ls -A") == ""
    if files == "disposable":
        put(cluster, "room/eve", "", archive({"empty": b""} | document(state=1)), 409)


@ONE_NODE
def test_the_alarm_of_an_archive_wakes_a_new_key(cluster):
    deploy(cluster)
    put(cluster, ANN, "", archive(document(alarm_at="2020-01-01T00:00:00Z")))
    wait_until("it has rung", lambda: cluster.get(f"{child_path(ANN)}/state").json == "rung")


@ONE_NODE
def test_files_that_are_named_like_the_document_survive_unpacking_and_packing(cluster, tmp_path):
    deploy(cluster)
    call(cluster, ANN, f"echo mine >{DOCUMENT}; ln {DOCUMENT} link; mkdir {DOCUMENT}~")
    call(cluster, ANN, f"echo inner >{DOCUMENT}~/{DOCUMENT}; ln -s {DOCUMENT} symbolic")
    call(cluster, ANN, "5")
    check(cluster, DONE, "files", "get", ANN, str(tmp_path / "first"))
    script = "mkdir d; tar -xf first -C d; tar -czf second -C d ."
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)
    listing = f"find . | sort; cat link symbolic {DOCUMENT}~/{DOCUMENT}; stat -c %h link"
    for key in ("first", "second"):
        check(cluster, DONE, "files", "put", f"room/{key}", str(tmp_path / key))
        assert call(cluster, f"room/{key}", listing) == call(cluster, ANN, listing)
        assert contents(cluster, f"room/{key}")[0] == {"state": 5}


@pytest.mark.sanitized
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0)
def test_an_invalid_document_is_refused_and_changes_nothing(cluster):
    deploy(cluster, on_demand={"max_state": "64KiB"})
    deploy(cluster, "plain", channel=False)
    put(cluster, BOB, "", archive(document(state="x" * 40000)))
    cases = [
        (archive({DOCUMENT: text}), 400, DOCUMENT)
        for text in (b"", b"{", b"[{}]", b"7", b'{"stat": 1}', b'{"state": 1, "state": 2}')
        + (b'{"state": "\xff"}', b'{"state": 1}\0', b'{"alarm_at": 5}', b'{"alarm_at": "soon"}')
    ]
    cases += [
        (archive({}, entry(DOCUMENT, tarfile.SYMTYPE, "/etc/passwd")), 400, DOCUMENT),
        (archive({f"{DOCUMENT}/inner": b"{}"}), 400, DOCUMENT),
        (archive({DOCUMENT: b"{}", f"./{DOCUMENT}": b"{}"}), 400, "twice"),
        (archive({DOCUMENT: b"{}" + b" " * 2**20}), 413, DOCUMENT),
        (archive(document(state="x" * 70000)), 413, DOCUMENT),
        (archive(document(state="x" * 40000)), 429, "max_state"),
    ]
    for body, status, word in cases:
        assert word in put(cluster, ANN, "", body, status)["detail"]
    assert cluster.get(child_path(ANN)).status == 404
    assert "channel" in put(cluster, "plain/bob", f"from={BOB}", None, 409)["detail"]


@TWO_NODES
@pytest.mark.parametrize("node", ["n1", "n2"])
def test_a_key_wakes_with_a_version_that_has_no_files_and_saves_again(cluster, node):
    deploy(cluster)
    only_on(cluster, "n1")
    cluster.api("PUT", "/v1/services/room/keys/ann", {}, (200, 201))
    cluster.api("PUT", f"{child_path(ANN)}/state", 1)
    write(cluster, ANN, 2)
    check(cluster, DONE, "stop", ANN)
    check(cluster, DONE, "files", "restore", ANN, "1")
    assert contents(cluster, ANN) == ({"state": 1}, {})
    only_on(cluster, node)
    assert call(cluster, ANN, "echo $BROOD_NODE $(ls -A)") == node
    write(cluster, ANN, 3)
    for place in (node, "n1" if node == "n2" else "n2"):
        check(cluster, DONE, "stop", ANN)
        only_on(cluster, place)
        assert call(cluster, ANN, "echo $BROOD_NODE $(ls -A) $(cat page)") == f"{place} page 3"
    assert contents(cluster, ANN) == ({"state": 3}, {"page": b"3"})
    assert ANN not in str(cluster.problems())


@TWO_NODES
def test_a_recovery_does_not_combine_the_state_of_the_backup_with_later_files(cluster):
    deploy(cluster, on_demand={"idle_ms": 0})
    for name in (ANN, BOB):
        write(cluster, name, 1)
        check(cluster, DONE, "stop", name)
    backup = back_up(cluster)
    for name in (ANN, BOB):
        write(cluster, name, 2)
    check(cluster, DONE, "stop", ANN)
    replace_server(cluster, backup)
    finish_recovery(cluster)
    wait_until("its node has saved", lambda: not cluster.child(ANN)["files"]["unsaved_on"], 60)

    assert contents(cluster, ANN) == ({"state": 1}, {"page": b"1"})
    assert call(cluster, ANN, "cat page") == "1"
    advice = re.search(r"'brood (files restore .*?)'", str(cluster.run("status").stdout))
    check(cluster, DONE, *advice[1].split())
    assert call(cluster, ANN, "cat page") == "2"
    # A process that has survived has both.
    assert call(cluster, BOB, "cat page") == "2"
    check(cluster, DONE, "stop", BOB)
    assert call(cluster, BOB, "cat page") == "2"
    assert contents(cluster, BOB) == ({"state": 2}, {"page": b"2"})
