"""Exposed workloads and their routes, who may create a key, and the parameters of a key."""

import concurrent.futures
import json

import pytest

from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_keys import deploy, output
from tests.system.e2e.deploy.test_on_demand import call, path, wait_asleep
from tests.system.e2e.security.test_authorization import as_node, holder

ROUTES = "/v1/proxy/routes"
EXPOSED = {"command": ["/bin/sleep", "1000"], "ports": {"http": 0}, "expose": "http"}
# Replies with its first argument, its directory and one variable.
REPORTER = """
import json, os, sys
for message in map(json.loads, filter(str.strip, open(3))):
    body = [sys.argv[1], os.getcwd(), os.environ["BROOD_PARAM_BRANCH"]]
    if "id" in message:
        reply = {"type": "reply", "id": message["id"], "body": body}
        os.write(3, json.dumps(reply).encode() + b"\\n")
"""

pytestmark = pytest.mark.cluster(servers=1, agents=1)


@pytest.mark.cluster(servers=1, agents=0)
def test_an_exposed_port_is_declared_and_is_the_default_of_the_readiness_check(cluster):
    assert (
        cluster.api("PUT", "/v1/children/a", EXPOSED | {"expose": "80"}, 400)["field"] == "/expose"
    )
    for kind, spec in (("children", EXPOSED), ("services", EXPOSED | {"count": 1})):
        assert cluster.api("PUT", f"/v1/{kind}/a.room", spec, 400)["field"].endswith("/expose")
    fixed = EXPOSED | {"count": "on_demand", "ports": {"http": 8080}}
    assert cluster.api("PUT", "/v1/services/room", fixed, 400)["field"].endswith("/expose")
    for name, given, wanted in (
        ("a", None, ("tcp", "http")),
        ("b", {"timeout_ms": 1000}, ("tcp", "http")),
        ("c", {"type": "http", "path": "/up"}, ("http", "http")),
        ("d", {"type": "notify"}, ("notify", None)),
    ):
        cluster.api("PUT", f"/v1/children/{name}", EXPOSED | {"ready": given}, 201)
        ready = cluster.child(name)["spec"]["ready"]
        assert (ready["type"], ready["port"]) == wanted


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_routes_show_what_a_token_may_call_and_block_until_they_change(cluster):
    follower = cluster.wait_leader() % 3 + 1
    caller = holder(cluster, "front", "call prefix:room")
    cluster.api("PUT", "/v1/services/room?wait", EXPOSED | {"count": "on_demand"})
    cluster.api("PUT", "/v1/children/other", EXPOSED, 201)
    cluster.api("PUT", "/v1/children/room-private", EXPOSED | {"expose": None}, 201)
    other, room = cluster.api("GET", ROUTES)["workloads"]
    assert (other["on_demand"], room["on_demand"]) == (False, True)
    assert other["secret"] != room["secret"]
    first = cluster.request("GET", ROUTES, None, follower, caller)
    assert first.json["workloads"] == [room]
    assert [node["name"] for node in first.json["nodes"] if node["http_key"]] == ["n1"]

    watch = f"{ROUTES}?stale&wait_ms=300000&index={first.headers['X-Brood-Index']}"
    cluster.api("GET", ROUTES, server=follower)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        changed = pool.submit(cluster.request, "GET", watch, None, follower, caller, 60)
        worker = cluster.api("PUT", path("a") + "?async&visitor", status=202)["name"]
        cluster.wait_state(worker, "starting")
        assignments = as_node(cluster, "n1")("GET", "/v1/agents/n1/assignments")["assignments"]
        assert {each.get("workload"): each.get("route_secret") for each in assignments} == {
            "room": room["secret"],
            "other": other["secret"],
            None: None,
        }
        cluster.api("POST", "/v1/workloads?wait", {"verb": "stop", "names": ["room"]})
        assert changed.result().json["workloads"] == [room | {"stopped": True}]
    cluster.api("DELETE", "/v1/children/other?wait")
    assert len(cluster.api("GET", ROUTES)["workloads"]) == 1


def test_without_auto_create_a_visitor_wakes_only_existing_keys(cluster):
    deploy(cluster, auto_create=False, idle_ms=200)
    cluster.api("PUT", path("a") + "?visitor", status=404)
    call(cluster, "a", 404)
    assert cluster.api("GET", "/v1/services/room/workers")["items"] == []
    cluster.api("PUT", path("a"))
    wait_asleep(cluster, 1)
    cluster.api("PUT", path("a") + "?visitor")
    wait_asleep(cluster, 1)
    assert call(cluster, "a") == 1


def test_the_parameters_of_a_key_are_checked_and_reach_each_of_its_processes(cluster):
    def release(*parameters, status=200):
        entry = {
            "count": "on_demand",
            "command": ["/usr/bin/python3", "-Sc", REPORTER, "${BROOD_PARAM_BUILD}"],
            "cwd": "/${BROOD_PARAM_BUILD}",
            "channel": True,
            "on_demand": {"idle_ms": 200, "parameters": parameters},
            "update": {"stable_ms": 0},
        }
        return cluster.api("PUT", "/v1/services/room?wait", entry, status)

    def put(status, query="", **parameters):
        return cluster.api("PUT", path("a") + query, {"parameters": parameters}, status)

    build, branch = {"name": "build"}, {"name": "branch", "default": "main", "pattern": ".+"}
    assert "undefined variable" in release(branch, status=400)["detail"]
    for wrong in (build, {}, {"name": "A"}, {"name": "a", "pattern": "("}):
        assert "/on_demand/parameters/1/" in release(build, wrong, status=400)["field"]
    release(build, branch)

    put(404, "?visitor")
    put(400, "?visitor", build="usr")
    assert put(400)["field"] == "/parameters/build"
    assert put(400, build="a/b")["field"] == "/parameters/build"
    assert put(400, build="usr", other="1")["field"] == "/parameters/other"
    for value in ("a/../b", "a\nb", "a" * 257):
        assert put(400, build="usr", branch=value)["field"] == "/parameters/branch"

    output(cluster, "start room/a --param build=usr")
    wait_asleep(cluster, 1)
    assert cluster.api("GET", path("a"))["parameters"] == {"build": "usr"}
    assert "build=usr" in output(cluster, "show room/a")
    put(200, build="etc")
    assert call(cluster, "a") == ["etc", "/etc", "main"]
    put(200, build="usr")
    put(200, branch="main")
    assert call(cluster, "a") == ["usr", "/usr", "main"]

    release(build, branch | {"default": "trunk"})
    assert call(cluster, "a") == ["usr", "/usr", "trunk"]
    failed = release(build, branch, {"name": "size"}, status=409)
    assert "without the parameter 'size'" in json.dumps(failed)
