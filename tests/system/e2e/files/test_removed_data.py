"""A removal keeps the data, which can be read, copied, brought back and purged."""

import json

import pytest

from tests.lib.cluster import Cluster, child_path, file_name
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.s3 import Rclone
from tests.system.e2e.cli.test_commands import CONFLICT, DONE, check
from tests.system.e2e.deploy.test_pipeline import says
from tests.system.e2e.files.test_versions import (
    NOT_FOUND,
    WIKI,
    archive,
    deploy,
    download,
    objects_of,
    page_of,
    put,
    wait_found,
)
from tests.system.e2e.security.test_authorization import USER, holder

pytestmark = [pytest.mark.needs("zstd"), pytest.mark.timeout(180)]


def keys(cluster, service):
    found = cluster.api("GET", f"/v1/services/{service}/keys?limit=1000")["items"]
    return {each["key"]: each for each in found}


def set_state(cluster, name, value):
    cluster.api("PUT", f"{child_path(name)}/state", value)


def state_of(cluster, name):
    return json.loads(check(cluster, DONE, "state", "show", name))


def copies_of(cluster, name, node="n1"):
    return list(cluster.agent_directory(node).glob(f"*/{file_name(name)}/page"))


def outlast_retention(cluster):
    """Returns once the servers have removed something that has become unused after this call."""
    check(cluster, DONE, "cluster", "set", "--retention", "1s")
    cluster.apply([{"name": "clock", "command": ["sleep", "1000"]}], application="clock")
    check(cluster, DONE, "rm", "service/clock")
    wait_until("it has expired", lambda: cluster.get("/v1/applications/clock").status == 404)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_removed_service_is_listed_and_can_be_read_until_it_is_purged(cluster):
    deploy(cluster, user=USER, channel=True)
    put(cluster, "wiki/ann", "", archive({"page": b"one"}))
    set_state(cluster, "wiki/ann", {"visits": 3})
    says(cluster, DONE, "kept until it is purged", "rm", "wiki")
    outlast_retention(cluster)

    said = says(cluster, DONE, "brood rm --purge wiki", "status")
    assert "1 key is kept until it is purged" in said
    says(cluster, DONE, "wiki/ann", "ps", "wiki")
    says(cluster, DONE, "upload", "files", "ls", "wiki/ann")
    assert state_of(cluster, "wiki/ann") == {"visits": 3}
    assert cluster.get(child_path("wiki/ann")).status == 404

    owner = holder(cluster, "owner", "operate application:docs")
    reader = holder(cluster, "reader", "read application:docs", "operate application:bank")
    stranger = holder(cluster, "stranger", "deploy application:bank")
    assert download(cluster, "wiki/ann", headers=owner) == {
        ".brood-state.json": b'{"state": {"visits":3}}\n',
        "page": b"one",
    }
    for path, statuses in {
        child_path("wiki/ann") + "/files": (200, 404, 404),
        child_path("wiki/ann") + "/state": (200, 404, 404),
        "/v1/services/wiki/keys/ann/state": (200, 404, 404),
        child_path("wiki/ann") + "?removed": (200, 200, 404),
        "/v1/services/wiki/keys?removed": (200, 200, 404),
    }.items():
        found = tuple(cluster.get(path, headers=who).status for who in (owner, reader, stranger))
        assert found == statuses, path
    assert "wiki" in cluster.get("/v1/status", headers=reader).text
    assert "wiki" not in cluster.get("/v1/status", headers=stranger).text
    cluster.apply([WIKI | {"name": "vault", "user": USER}], application="bank")
    put(cluster, "vault/ann", "from=wiki/ann", None, 404, headers=stranger)
    put(cluster, "vault", "from=wiki", None, 404, headers=stranger)

    says(cluster, DONE, "1 key is erased", "rm", "--purge", "wiki")
    assert not objects_of(cluster, "wiki/ann")
    assert "wiki" not in check(cluster, DONE, "status")
    check(cluster, NOT_FOUND, "files", "ls", "wiki/ann")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_removed_child_can_be_read(cluster):
    cluster.put({"name": "diary", "command": WIKI["command"], "files": "saved"})
    put(cluster, "diary", "replace", archive({"page": b"one"}))
    wait_found(cluster, "diary", "one")
    page_of(cluster, "diary").write_text("last words")
    says(cluster, DONE, "kept until it is purged", "rm", "diary")
    says(cluster, DONE, "brood rm --purge diary", "status")
    says(cluster, DONE, "upload", "files", "ls", "diary")
    assert download(cluster, "diary") == {"page": b"last words"}


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0)
def test_the_plan_and_the_status_name_the_deadline_that_a_spec_asks_for(cluster):
    deploy(cluster, on_demand={"expire": "7d"})
    put(cluster, "wiki/ann", "", archive({"page": b"one"}))
    says(cluster, DONE, "1 key is deleted after 7d", "rm", "wiki")
    assert "because of on_demand.expire" in cluster.problems()["data_kept"]


@pytest.mark.cluster(kind=Cluster, servers=3, agents=2)
@pytest.mark.parametrize("count", [1, 210])
def test_a_purge_returns_when_every_copy_is_gone_and_names_a_node_that_is_down(cluster, count):
    deploy(cluster, placement={"require": ["node == n1"]})
    for number in range(count - 1):
        put(cluster, f"wiki/k{number}", "", archive({"page": b"other"}))
    put(cluster, "wiki/ann", "", archive({"page": b"one"}))
    check(cluster, DONE, "start", "wiki/ann")
    assert copies_of(cluster, "wiki/ann")
    cluster.programs["agent-n2"].stop()
    says(cluster, DONE, "'n2' is not running", "rm", "--purge", "wiki")
    assert not objects_of(cluster, "wiki/ann") and not objects_of(cluster, "wiki/k7")
    assert not copies_of(cluster, "wiki/ann")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_purge_does_not_wait_for_the_usual_delay_of_a_bucket(cluster):
    with Rclone(cluster) as s3:
        s3.select()
        deploy(cluster)
        put(cluster, "wiki/ann", "", archive({"page": b"one"}))
        assert any("ann" in name for name in s3.objects())
        check(cluster, DONE, "rm", "--purge", "wiki", "--timeout", "40s")
        assert not any("ann" in name for name in s3.objects())


@pytest.mark.cluster(kind=Cluster, servers=3, agents=1)
def test_a_service_is_renamed_by_copying_its_keys(cluster):
    fields = {"on_demand": {"parameters": [{"name": "theme", "pattern": "[a-z]+", "default": "a"}]}}
    deploy(cluster, **fields)
    for number in range(120):
        put(cluster, f"wiki/k{number}", "", archive({"page": b"%d" % number}))
    put(cluster, "wiki/ann", "parameters=%7B%22theme%22:%22dark%22%7D", archive({"page": b"one"}))
    check(cluster, DONE, "rm", "wiki")
    deploy(cluster, name="book", **fields)
    put(cluster, "book/k7", "", archive({"page": b"a visitor was first"}))

    said = says(cluster, CONFLICT, "120 keys copied", "files", "cp", "wiki", "book")
    assert "k7: " in said and "1 key was not copied" in said
    assert download(cluster, "book/k7") == {"page": b"a visitor was first"}
    says(cluster, DONE, "121 keys copied", "files", "cp", "wiki", "book", "--replace")
    check(cluster, DONE, "rm", "--purge", "wiki")
    copied = keys(cluster, "book")
    assert len(copied) == 121 and all(each["asleep"] for each in copied.values())
    assert copied["ann"]["parameters"] == {"theme": "dark"}
    assert download(cluster, "book/k99") == {"page": b"99"}
    check(cluster, DONE, "start", "book/ann")
    wait_found(cluster, "book/ann", "one")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_removed_key_is_brought_back_with_its_last_writes(cluster):
    deploy(cluster, user=USER, channel=True)
    put(cluster, "wiki/ann", "", archive({"page": b"one"}))
    set_state(cluster, "wiki/ann", {"visits": 3})
    check(cluster, DONE, "start", "wiki/ann")
    wait_found(cluster, "wiki/ann", "one")
    page_of(cluster, "wiki/ann").write_text("last words")
    said = says(cluster, DONE, "to bring it back: brood rollback wiki/ann", "rm", "wiki/ann")
    assert "kept until 20" in said and not keys(cluster, "wiki")
    check(cluster, NOT_FOUND, "files", "ls", "wiki/ann")

    visitor = holder(cluster, "visitor", "call application:docs")
    path = "/v1/services/wiki/keys/ann"
    cluster.api("PUT", path + "?undo_removal", None, 403, headers=visitor)
    says(cluster, DONE, "brought back", "rollback", "wiki/ann")
    assert keys(cluster, "wiki")["ann"]["asleep"]
    assert download(cluster, "wiki/ann")["page"] == b"last words"
    assert state_of(cluster, "wiki/ann") == {"visits": 3}
    check(cluster, CONFLICT, "rollback", "wiki/ann")

    assert cluster.api("DELETE", path + "?wait")["kept"]["advice"] == "brood rollback wiki/ann"
    check(cluster, DONE, "rm", "--purge", "wiki/ann")
    assert not objects_of(cluster, "wiki/ann") and not copies_of(cluster, "wiki/ann")
    check(cluster, NOT_FOUND, "rollback", "wiki/ann")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_key_that_is_created_anew_starts_empty_and_neither_is_lost(cluster):
    deploy(cluster)
    put(cluster, "wiki/ann", "", archive({"page": b"one"}))
    check(cluster, DONE, "start", "wiki/ann")
    page_of(cluster, "wiki/ann").write_text("old")
    directory = page_of(cluster, "wiki/ann").parent
    check(cluster, DONE, "rm", "wiki/ann", "--no-wait")
    check(cluster, DONE, "start", "wiki/ann")
    wait_found(cluster, "wiki/ann", "")
    (directory / "page").write_text("new")

    said = says(cluster, DONE, "brought back", "rollback", "wiki/ann")
    wait_found(cluster, "wiki/ann", "old")
    undo = next(line for line in said.splitlines() if "--undo" in line).split("brood ")[1]
    check(cluster, DONE, *undo.split())
    wait_found(cluster, "wiki/ann", "new")
    assert not cluster.problems("warning")
    assert len(list(cluster.agent_directory("n1").rglob("page"))) == 1

    check(cluster, DONE, "rm", "wiki/ann")
    put(cluster, "wiki/ann", "", archive({"page": b"uploaded"}))
    assert download(cluster, "wiki/ann") == {"page": b"uploaded"}
    check(cluster, DONE, "rollback", "wiki/ann")
    assert download(cluster, "wiki/ann") == {"page": b"new"}


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_removed_key_is_erased_at_its_deadline(cluster):
    check(cluster, DONE, "cluster", "set", "--retention", "1s")
    deploy(cluster)
    put(cluster, "wiki/ann", "", archive({"page": b"one"}))
    check(cluster, DONE, "start", "wiki/ann")
    check(cluster, DONE, "rm", "wiki/ann")
    wait_until(
        "nothing is left",
        lambda: not objects_of(cluster, "wiki/ann") + copies_of(cluster, "wiki/ann"),
    )
    check(cluster, NOT_FOUND, "rollback", "wiki/ann")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
@pytest.mark.parametrize("has_files", [False, True])
def test_the_copy_of_a_service_has_its_states_and_its_keys_without_data(cluster, has_files):
    fields = {"command": WIKI["command"], "count": "on_demand", "channel": True}
    fields |= {"files": "saved"} if has_files else {}
    cluster.apply([fields | {"name": name} for name in ("wiki", "book")], application="docs")
    for key in ("ann", "empty"):
        set_state(cluster, f"wiki/{key}", {"visits": 3})
    check(cluster, DONE, "state", "rm", "wiki/empty")
    check(cluster, DONE, "start", "wiki/unused")
    check(cluster, DONE, "rm", "wiki")
    says(cluster, DONE, "3 keys copied", "files", "cp", "wiki", "book")
    copied = keys(cluster, "book")
    assert copied.keys() == {"ann", "empty", "unused"}
    assert all(each["asleep"] for each in copied.values())
    assert state_of(cluster, "book/ann") == {"visits": 3}
