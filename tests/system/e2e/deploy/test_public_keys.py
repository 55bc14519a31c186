"""Exposed workloads and their routes, who may create a key, and the parameters of a key."""

import json

import pytest

from tests.lib.cluster import ISOLATED_IF_POSSIBLE
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_keys import deploy, output
from tests.system.e2e.deploy.test_on_demand import call, path, wait_asleep
from tests.system.e2e.security.test_authorization import holder

ROUTES = "/v1/proxy/routes"
EXPOSED = {"command": ["/bin/sleep", "1000"], "ports": {"http": 0}, "expose": "http"}
EXPOSED |= ISOLATED_IF_POSSIBLE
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
    refusal = cluster.api("PUT", "/v1/children/a", EXPOSED | {"expose": "80"}, 400)
    assert refusal["field"] == "/expose"
    for kind, spec in (("children", EXPOSED), ("services", EXPOSED | {"count": 1})):
        assert cluster.api("PUT", f"/v1/{kind}/a.room", spec, 400)["field"].endswith("/expose")
    fixed = EXPOSED | {"count": "on_demand", "ports": {"http": 8080}, "isolation": False}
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
def test_routes_show_what_a_token_may_call_and_only_the_workers_that_it_asks_for(cluster):
    def ask(**query):
        return cluster.request("POST", ROUTES, query, follower, caller).json

    follower = cluster.wait_leader() % 3 + 1
    caller = holder(cluster, "front", "call prefix:room")
    for name in ("room", "other"):
        cluster.put_untried_service(name, EXPOSED | {"count": "on_demand"})  # no key becomes ready
    cluster.api("PUT", "/v1/children/room-private", EXPOSED | {"expose": None}, 201)
    first = ask(tickets=["n1", "n9"])
    (room,) = first["list"]["workloads"]
    assert (room["name"], room["on_demand"], first["scope"]) == ("room", True, "room")
    assert [node["name"] for node in first["list"]["nodes"] if node["http_key"]] == ["n1"]
    assert [ticket["node"] for ticket in first["tickets"]] == ["n1"]

    for name in ("room/a", "room/b", "other/a"):
        put = "/v1/services/{}/keys/{}?async&visitor".format(*name.split("/"))
        cluster.wait_state(cluster.api("PUT", put, status=202)["name"], "starting")
    workers = [{"name": "room/a", "epoch": 0}, {"name": "other/a", "epoch": 0}]
    second = ask(index=first["index"], workers=workers)
    (place,) = second["workers"]
    assert (place["name"], place["node"]) == ("room/a", "n1")
    wait_until("an unchanged list is omitted", lambda: ask(index=ask()["index"])["list"] is None)
    assert ask(index=first["index"], workers=[place])["workers"] == []

    cluster.api("POST", "/v1/workloads?wait", {"verb": "stop", "names": ["room"]})
    third = ask(index=second["index"], workers=[place])
    assert third["list"]["workloads"] == [room | {"stopped": True}]
    assert [each["node"] for each in third["workers"]] == [None]


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_leader_without_a_majority_does_not_pass_its_routes_off_as_current(cluster):
    leader = cluster.wait_leader()
    cluster.api("POST", ROUTES, {}, server=leader)
    others = [cluster.server(number) for number in cluster.numbers() if number != leader]
    for other in others:
        other.freeze()
    current = cluster.request("POST", ROUTES, {}, leader, again=False)
    stale = cluster.request("POST", f"{ROUTES}?stale", {}, leader)
    for other in others:
        other.thaw()
    assert (current.status, stale.status) == (503, 200)


@pytest.mark.cluster(servers=1, agents=0)
def test_no_application_can_take_the_host_name_of_another(cluster):
    def put(name, *hosts, status=200, **fields):
        spec = EXPOSED | {"count": "on_demand" if "*" in "".join(hosts) else 0, **fields}
        spec["expose"] = {"hosts": hosts}
        return cluster.api("PUT", f"/v1/services/{name}", spec, status)

    put("shop", "shop.example", "www.shop.example")
    put("pads", "*.pads.example")
    for host in ("shop.example", "*.shop.example", "alice.pads.example", "*.pads.example"):
        assert host.removeprefix("*.") in put("thief", host, status=409)["detail"]
    put("thief", "shop.localhost", status=400)
    workloads = cluster.api("POST", ROUTES, {})["list"]["workloads"]
    assert {each["name"]: sorted(each["hosts"]) for each in workloads} == {
        "pads": ["*.pads.example"],
        "shop": ["shop.example", "www.shop.example"],
    }
    cluster.api("DELETE", "/v1/services/shop?wait&purge")
    put("heir", "shop.example")


def test_without_auto_create_a_visitor_wakes_only_existing_keys(cluster):
    deploy(cluster, auto_create=False, idle_ms=200)
    cluster.api("PUT", path("a") + "?visitor", status=404)
    call(cluster, "a", 404)
    assert cluster.api("GET", "/v1/services/room/keys")["items"] == []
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
