"""The differences that docs/guides/from-swarm.md lists, and how to get the original behaviour."""

import pytest

pytestmark = pytest.mark.cluster(servers=1, agents=1)
SLEEP = ["/bin/sleep", "1000"]
WEB = {"name": "web", "command": SLEEP}


def test_a_completed_child_counts_towards_max_children_until_it_is_deleted(cluster):
    def start_child(name, status):
        spec = {"name": name, "command": ["/bin/true"], "restart": "temporary"}
        return cluster.api("POST", "/v1/applications/jobs/children", spec, status)

    cluster.api("PUT", "/v1/applications/jobs", {"max_children": 1}, 201)
    start_child("first", 201)
    cluster.wait_state("first", "completed")
    assert start_child("second", 409)["code"] == "limit"
    (ended,) = cluster.children("application=jobs&state=completed")
    cluster.api("DELETE", f"/v1/children/{ended['spec']['name']}?wait")
    start_child("second", 201)


def test_an_application_is_created_listed_and_deleted_as_one_resource(cluster):
    def listed():
        return [each["name"] for each in cluster.api("GET", "/v1/applications")["items"]]

    path = "/v1/applications/jobs"
    for old in "", "/jobs", "/jobs/children":
        assert (
            "/v1/applications" in cluster.api("GET", f"/v1/supervisors{old}", None, 404)["detail"]
        )
    cluster.api("PUT", path, {"strategy": "one_for_all"}, 201)
    assert listed() == ["jobs"]
    cluster.api("DELETE", f"{path}?wait")
    cluster.api("GET", path, status=404)

    cluster.api("PUT", path, {"strategy": "one_for_all", "max_children": 2}, 201)
    cluster.api("POST", f"{path}/children?wait=running", {"name": "a", "command": SLEEP}, 201)
    shown = cluster.api("GET", path)
    assert (shown["max_children"], shown["counts"]["active"], shown["order"]) == (2, 1, ["a"])
    assert [workload["name"] for workload in shown["workloads"]] == ["a"]
    assert "one_for_all" in cluster.run("show", "jobs").stdout

    cluster.api("POST", "/v1/apply?wait", {"application": "jobs", "children": [WEB]})
    cluster.api("DELETE", f"{path}?wait")
    cluster.api("DELETE", path, status=404)
    shown = cluster.api("GET", path)
    assert (shown["removed"], shown["max_children"]) == (True, 2), "a repeat deletes the way back"
    cluster.api("DELETE", f"{path}?forget&wait")
    cluster.api("GET", path, status=404)


def test_a_registered_name_joins_a_group_only_through_a_child(cluster):
    cluster.api("PUT", "/v1/names/db", {"address": "10.0.0.9", "ttl_ms": 60000}, 201)
    refusal = cluster.api("PUT", "/v1/groups/stores/members/db", status=404)
    assert "it is a registered name" in refusal["detail"]
    meta = {"address": "10.0.0.9"}
    cluster.put({"name": "db-entry", "command": SLEEP, "groups": ["stores"], "meta": meta})
    assert [each["meta"] for each in cluster.api("GET", "/v1/groups/stores")["members"]] == [meta]


def test_a_child_that_is_created_again_has_its_old_state_unless_it_was_purged(cluster):
    def start_child():
        spec = {"name": "counter", "command": SLEEP, "channel": True}
        cluster.api("POST", "/v1/applications/default/children", spec, 201)

    start_child()
    cluster.api("PUT", "/v1/children/counter/state", b"7")
    cluster.api("DELETE", "/v1/children/counter?wait")
    start_child()
    assert cluster.api("GET", "/v1/children/counter/state") == 7
    cluster.api("DELETE", "/v1/services/counter?purge&wait")
    start_child()
    cluster.api("GET", "/v1/children/counter/state", status=404)
