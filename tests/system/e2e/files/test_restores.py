"""Keys return to a time or to before a release, singly or all at once, and that is undone."""

import concurrent.futures
import json
import os
import re
import time

import pytest

from tests.lib.cluster import Cluster, child_path
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_commands import DONE, check
from tests.system.e2e.deploy.test_pipeline import says
from tests.system.e2e.files.test_versions import NOT_FOUND, archive, objects_of, put, versions

# It keeps each text both in its state and in a file. With DAMAGE, it spoils the file at its start.
PROGRAM = """
import os, brood
path = os.path.join(os.environ["BROOD_DATA_DIR"], "page")
def write(text):
    with open(path, "w") as file:
        file.write(text)
if os.environ.get("DAMAGE"):
    write("damaged")
def handle(worker, text):
    if text is not None:
        write(text)
        worker.state["text"] = text
    return [worker.state.get("text"), open(path).read()]
brood.run(handle, state={})
"""
RESTORE = ("files", "restore")
FAILED = 1


def deploy(cluster, **fields):
    service = {"name": "wiki", "count": "on_demand", "channel": True}
    service["command"] = ["/usr/bin/python3", "-c", PROGRAM]
    manifest = {"application": "docs", "children": [service | fields], "update": {"stable_ms": 0}}
    return cluster.api("POST", "/v1/apply?wait", manifest, timeout=120 * cluster.slow)


def call(cluster, key, text=None, status=200, **options):
    path, body = f"/v1/services/wiki/keys/{key}/call?timeout_ms=60000", json.dumps(text).encode()
    return cluster.api("POST", path, body, status, timeout=70, **options)


def call_all(cluster, keys, text=None):
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        return list(pool.map(lambda key: call(cluster, key, text and text + key), keys))


def both(keys, text):
    return [[text + key] * 2 for key in keys]


def put_to_sleep(cluster):
    listed = cluster.children("service=wiki", specs=False)
    awake = [child["name"] for child in listed if child["desired"] == "running"]
    if awake:
        check(cluster, DONE, "stop", *awake)
    wait_until("all keys sleep", lambda: count_awake(cluster) == 0)


def count_awake(cluster):
    return cluster.api("GET", "/v1/services/wiki")["replicas"]


def restore(cluster, *arguments):
    """Returns the output, and the command that it gives for an undo."""
    done = cluster.run(*RESTORE, *arguments)
    assert done.returncode == 0, done
    return done.stdout, re.search("To undo this: brood (.*)", done.stdout)[1].split()


@pytest.mark.timeout(3000)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
@pytest.mark.parametrize("count", [8, pytest.param(1000, marks=pytest.mark.release)])
def test_one_command_repairs_what_a_release_has_damaged_two_releases_later(cluster, count):
    keys = [f"user{number}" for number in range(count)]
    limits = {"on_demand": {"max_running": min(count // 2, 50)}}
    deploy(cluster, **limits)
    call_all(cluster, keys + ["absent"], "good ")
    put_to_sleep(cluster)
    call_all(cluster, keys[:4])  # so that the release is tried on these, and not on a sleeper
    deploy(cluster, env={"DAMAGE": "yes"}, **limits)
    assert {page for _, page in call_all(cluster, keys)} == {"damaged"}
    for release in "34":
        deploy(cluster, env={"RELEASE": release}, **limits)
        call_all(cluster, keys[:4], "later ")
    call_all(cluster, ["absent", "new"], "later ")
    before = call_all(cluster, keys)
    put_to_sleep(cluster)
    call_all(cluster, keys[:2])

    plan = f"{count} of {count + 2} keys will be restored (2 of them with a restart), 2 skipped"
    says(cluster, DONE, plan, *RESTORE, "wiki", "--before-release", "2", "--dry-run")
    assert cluster.api("GET", "/v1/services/wiki")["restore"] is None
    began = time.monotonic()
    output, undo = restore(cluster, "wiki", "--before-release", "2")
    print(f"{output}{time.monotonic() - began:.2f} s")
    assert f"{count} of {count + 2} keys restored" in output
    assert cluster.api("GET", "/v1/services/wiki")["sleeping"] == count
    assert call_all(cluster, keys) == both(keys, "good ")
    assert call_all(cluster, ["absent", "new"]) == both(["absent", "new"], "later ")

    check(cluster, DONE, *undo)
    assert call_all(cluster, keys) == before


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_restore_to_a_time_returns_state_and_files_together_and_repeats_no_call(cluster):
    deploy(cluster)
    call(cluster, "ann", "one")
    time_of_one = versions(cluster, "wiki/ann")[0]["saved_at"]
    repeatable = {"headers": {"Idempotency-Key": "second"}}
    call(cluster, "ann", "two", **repeatable)
    call(cluster, "bob", "newer")
    output, _ = restore(cluster, "wiki", "--at", time_of_one)
    assert "1 of 2 keys restored, 1 skipped" in output
    assert call(cluster, "ann") == ["one", "one"]
    call(cluster, "ann", "two", 410, **repeatable)
    assert call(cluster, "bob") == ["newer", "newer"]

    says(cluster, NOT_FOUND, "no data at that time", *RESTORE, "wiki/bob", "--at", time_of_one)
    says(cluster, NOT_FOUND, "no key of wiki", *RESTORE, "wiki", "--at", "1d")
    says(cluster, NOT_FOUND, "no release 9", *RESTORE, "wiki", "--before-release", "9")
    says(cluster, FAILED, "future", *RESTORE, "wiki", "--at", "2200-01-01T00:00:00Z")
    says(cluster, FAILED, "its own versions", *RESTORE, "wiki", "1")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_state_that_a_request_has_deleted_can_be_restored(cluster):
    deploy(cluster)
    call_all(cluster, ["ann", "bob"], "of ")
    put_to_sleep(cluster)
    check(cluster, DONE, "restart", "wiki", "--discard-state")
    assert call(cluster, "ann") == [None, "of ann"]
    request = max(each["replaced_by"] or 0 for each in versions(cluster, "wiki/bob"))
    restore(cluster, "wiki", "--undo", str(request))
    assert call_all(cluster, ["ann", "bob"]) == both(["ann", "bob"], "of ")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_shorter_keep_frees_the_versions_of_a_sleeping_key(cluster):
    deploy(cluster)
    for _ in range(3):
        call(cluster, "ann", os.urandom(5000).hex())
    call(cluster, "bob", "awake, so that the release is not tried on the sleeper")
    check(cluster, DONE, "stop", "wiki/ann")
    assert len(versions(cluster, "wiki/ann")) >= 3
    assert "will be deleted" in str(deploy(cluster, saves={"keep": "0s"}))
    wait_until("one version is left", lambda: len(versions(cluster, "wiki/ann")) == 1)
    says(cluster, NOT_FOUND, "no version 1", *RESTORE, "wiki/ann", "1")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_replacement_is_refused_if_what_it_replaces_cannot_be_kept(cluster, tmp_path):
    deploy(cluster, limits={"disk": "1MiB"})
    for name in ("wiki/ann", "wiki/ann", "wiki/bob"):
        put(cluster, name, "replace", archive({"page": os.urandom(900000)}))
    third = archive({"page": os.urandom(900000)})
    assert "cannot be kept" in put(cluster, "wiki/ann", "replace", third, 409)["detail"]
    restore(cluster, "wiki/ann", "1")  # it needs no further space
    assert len(objects_of(cluster, "wiki/ann")) == 2
    put(cluster, "wiki/bob", "replace", third)
    put(cluster, "wiki/ann", "replace&abandon_data", third)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_key_that_cannot_be_restored_fails_the_command_but_not_the_other_keys(cluster):
    saves = {"keep": "0s"}
    deploy(cluster, saves=saves)
    call_all(cluster, ["ann", "bob"], "first ")
    first = (
        versions(cluster, "wiki/ann")[0]["saved_at"],
        versions(cluster, "wiki/bob")[0]["saved_at"],
    )
    call(cluster, "bob", "second")  # its first version expires
    call(cluster, "bob", "third")
    cluster.api("PUT", child_path("wiki/ann") + "/state", {"text": "edited"})
    done = cluster.run(*RESTORE, "wiki", "--at", max(first))
    assert done.returncode == FAILED and "oldest version of 'wiki/bob'" in done.stderr, done
    assert call_all(cluster, ["ann", "bob"]) == [["first ann"] * 2, ["third"] * 2]


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
@pytest.mark.parametrize("name", ["wiki", "wiki/ann"])
def test_a_resent_restore_has_the_id_that_undoes_it(cluster, name):
    deploy(cluster)
    call(cluster, "ann", "one")
    body = {"at": versions(cluster, "wiki/ann")[0]["saved_at"]}
    call(cluster, "ann", "two")
    path, repeatable = child_path(name) + "/restore?wait", {"headers": {"Idempotency-Key": "once"}}
    first, second = (cluster.api("POST", path, body, **repeatable) for _ in range(2))
    assert (second["id"], second["total"], second["restored"]) == (first["id"], 1, 1)
    assert call(cluster, "ann") == ["one", "one"]
    cluster.api("POST", path, {"undo": second["id"]})
    assert call(cluster, "ann") == ["two", "two"]


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_restore_to_a_time_gives_a_new_key_nothing_of_the_removed_key_of_its_name(cluster):
    deploy(cluster)
    call_all(cluster, ["ann", "bob"], "first ")
    then = max(versions(cluster, name)[0]["saved_at"] for name in ("wiki/ann", "wiki/bob"))
    check(cluster, DONE, "rm", "wiki/ann")
    call_all(cluster, ["ann", "bob"], "second ")
    output, _ = restore(cluster, "wiki", "--at", then)
    assert "1 of 2 keys restored, 1 skipped" in output
    assert call_all(cluster, ["ann", "bob"]) == [["second ann"] * 2, ["first bob"] * 2]

    check(cluster, DONE, "rollback", "wiki/ann")
    call(cluster, "ann", "damaged")
    restore(cluster, "wiki/ann", "--at", then)
    assert call(cluster, "ann") == ["first ann"] * 2


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_key_that_met_a_release_only_with_a_later_secret_is_restored_too(cluster):
    deploy(cluster, secrets={"PASSWORD": "one"})
    call_all(cluster, ["ann", "bob"], "good ")
    check(cluster, DONE, "stop", "wiki/bob")
    deploy(cluster, secrets={"PASSWORD": "one"}, env={"DAMAGE": "yes"})
    deploy(cluster, secrets={"PASSWORD": "two"}, env={"DAMAGE": "yes"})
    assert call(cluster, "bob") == ["good bob", "damaged"]
    deploy(cluster, secrets={"PASSWORD": "two"})
    restore(cluster, "wiki", "--before-release", "2")
    assert call_all(cluster, ["ann", "bob"]) == both(["ann", "bob"], "good ")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_plan_says_what_a_new_expiry_or_exclusion_deletes(cluster):
    deploy(cluster)
    plan = deploy(cluster, on_demand={"expire": "1d"}, saves={"exclude": ["page"]})["plan"]
    assert "will be erased" in str(plan) and "'page' are no longer saved" in str(plan)
