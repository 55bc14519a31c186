"""A key that is deleted and created again never sees the files of its predecessor."""

import contextlib
import os
import pathlib
import shutil
import uuid

import pytest

from tests.lib.cluster import SHORT_LEASE_MS, Cluster, child_path, file_name
from tests.lib.harness import skip_part, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.children.test_data import brood

# Adds the message to a file in each of its directories, and replies with their contents. It delays
# its exit while the file $HOLD exists.
WORKER = """
import json, os, signal, time
def stop(*_):
    while os.path.exists(os.environ["HOLD"]):
        time.sleep(0.02)
    os._exit(0)
def append(variable, text):
    with open(os.environ[variable] + "/notes", "a+") as file:
        file.write(text)
        file.seek(0)
        return file.read()
signal.signal(signal.SIGTERM, stop)
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] == "message":
        print(message["body"], flush=True)
        variables = "BROOD_DATA_DIR STATE_DIRECTORY CACHE_DIRECTORY LOGS_DIRECTORY".split()
        body = [append(variable, message["body"]) for variable in variables]
        reply = {"type": "reply", "id": message["id"], "body": body}
        os.write(3, json.dumps(reply).encode() + b"\\n")
"""
KEY = "/v1/services/room/keys/ann"
RUN = uuid.uuid4().hex


def top():
    """The parent of this test's directories in /var/lib, /var/cache and /var/log."""
    return f"brood-test-{RUN}-{os.getpid()}"


@pytest.fixture(autouse=True)
def remove_directories():
    yield
    for base in ("/var/lib", "/var/cache", "/var/log"):
        shutil.rmtree(f"{base}/{top()}", ignore_errors=True)


def deploy(cluster, service="room", own="${BROOD_NAME}", **on_demand):
    entry = {
        "count": "on_demand",
        "command": ["/usr/bin/python3", "-Sc", WORKER],
        "channel": True,
        "shutdown_ms": 60000,
        "env": {"HOLD": f"{cluster.directory}/hold"},
        "on_demand": on_demand,
        "directories": [
            {"type": "state", "path": f"{top()}/{own}"},
            {"type": "cache", "path": top() + "/of-${BROOD_REPLICA}/pages"},
            {"type": "logs", "path": top()},
        ],
    }
    cluster.put_untried_service(service, entry)


def begin(cluster):
    deploy(cluster)
    assert append(cluster, "a") == "a"


def append(cluster, text):
    """Returns what the key's own directories contain afterwards."""
    data, state, cache, _ = cluster.api(
        "POST", KEY + "/call?timeout_ms=30000", f'"{text}"'.encode()
    )
    assert data == state == cache
    return data


def unused(cluster):
    items = cluster.api("GET", "/v1/nodes/n1/data")["items"]
    return [item for item in items if not item["in_use"]]


@contextlib.contextmanager
def slow_stop(cluster):
    hold = pathlib.Path(cluster.directory, "hold")
    hold.touch()
    try:
        yield
    finally:
        hold.unlink()


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_new_key_starts_without_the_files_of_a_deleted_one(cluster):
    begin(cluster)
    name = cluster.api("PUT", KEY)["name"]
    brood(cluster, "restart", name)
    assert append(cluster, "b") == "ab"
    assert unused(cluster) == []

    cluster.api("DELETE", KEY + "?purge", status=(200, 202, 204))
    wait_until("the worker is gone", lambda: not cluster.children())
    assert [item["kind"] for item in unused(cluster)][:3] == ["data", "logs", "directory"]
    assert append(cluster, "c") == "c"
    assert wait_until("it has output", lambda: brood(cluster, "logs", name)) == "c\n"

    data, *directories = unused(cluster)
    assert data["kind"] == "data" and data["name"].startswith("room@") and directories
    assert brood(cluster, "data", "n1", "--unused", "-o", "name") == data["name"] + "\n"
    for item in directories:
        path = pathlib.Path(item["state_directories"][0])
        assert [file.read_text() for file in path.rglob("notes")] == ["ab"]
        shutil.rmtree(path)
    brood(cluster, "data", "rm", "n1", data["name"])
    assert unused(cluster) == []
    assert append(cluster, "d") == "cd"

    with slow_stop(cluster):
        cluster.api("DELETE", KEY, status=(200, 202, 204))
        assert cluster.request("POST", KEY + "/call?timeout_ms=300", b'""').status >= 500
        cluster.wait_state(name, "stopping")
    assert append(cluster, "e") == "e"
    if os.geteuid() == 0:  # otherwise, this directory is not shared
        assert pathlib.Path("/var/log", top(), "notes").read_text() == "abcde"
    else:
        skip_part("a shared log directory needs root")


@pytest.mark.cluster(servers=1, agents=1)
def test_files_return_with_an_undone_removal_but_not_after_a_purge_or_an_expiry(cluster):
    begin(cluster)
    name = cluster.api("PUT", KEY)["name"]
    brood(cluster, "rm", "room")
    assert unused(cluster) == []
    brood(cluster, "rollback", "room")
    assert append(cluster, "b") == "ab"

    brood(cluster, "rm", "--purge", "room")
    deploy(cluster, idle_ms=1000, expire_ms=1000)
    assert append(cluster, "c") == "c"
    wait_until("the key expires", lambda: cluster.get(child_path(name)).status == 404)
    assert append(cluster, "d") == "d"


@pytest.mark.cluster(servers=1, agents=1)
def test_two_services_can_share_the_directory_of_a_key(cluster):
    for service in ("room", "index"):
        deploy(cluster, service, own="${BROOD_REPLICA}")
    assert append(cluster, "a") == "a"
    call = "/v1/services/index/keys/ann/call?timeout_ms=30000"
    data, state, *_ = cluster.api("POST", call, b'"b"')
    assert (data, state) == ("b", "ab")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_node_need_not_learn_that_a_key_was_deleted(cluster):
    begin(cluster)
    cluster.programs["agent-n1"].stop()
    cluster.api("DELETE", KEY, status=(200, 202, 204))
    cluster.start()
    assert append(cluster, "b") == "b"


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_a_restored_key_has_its_own_files(cluster, is_running):
    """A newer key is adopted, whether its worker still runs or has only left its files."""
    begin(cluster)
    name = cluster.api("PUT", KEY)["name"]
    backup = f"{cluster.directory}/backup"
    brood(cluster, "snapshot", "save", backup)
    cluster.api("DELETE", KEY, status=(200, 202, 204))
    assert append(cluster, "b") == "b"
    if not is_running:
        brood(cluster, "stop", name)
    cluster.restore(backup)
    brood(cluster, "nodes", "confirm-list")
    wait_until("the node has reported", lambda: "files_adopted" in str(cluster.events()))
    brood(cluster, "restart", name)
    assert append(cluster, "c") == "bc"
    (aside,) = pathlib.Path(cluster.data).glob(f"*/data/{file_name(name)}@*/notes")
    assert aside.read_text() == "a"
