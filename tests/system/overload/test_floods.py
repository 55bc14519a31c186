"""Floods every route that a client can use, at the leader and a follower of a large cluster."""

import itertools
import json
import re
import time

import pytest

from tests.lib.fleet import Fleet
from tests.lib.harness import remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_keys import SPEC as REPLIES
from tests.system.e2e.security.test_authorization import SPEC, example, holder, new_token
from tests.system.overload.flood import Flood

pytestmark = [pytest.mark.release("floods"), pytest.mark.alone]

GROWTH_MAX_KIB = 256 * 1024
SIMULATED_NODES = 20
ON_REAL_NODES = {"require": ["kind == real"]}
ON_SIMULATED_NODES = {"require": ["kind != real"]}
MACHINE_RIGHTS = ("agent", "server", "join", "bootstrap")
# The costliest form of a request, where a parameter selects it.
QUERIES = {
    "/v1/export": "format=yaml",
    "/metrics": "children",
    "/v1/logs": "about=few&follow",
    "/v1/events": "since_time=2020-01-01T00:00:00Z",
}
# Directs a request to an object that supports it.
SUBJECTS = {
    r"api(?=/keys)": "room",
    r"web(?=/(trigger|pause|resume))": "job0",
    r"(?<=POST /v1/children/)web(?=/runs)": "once",
    r"(?<=PUT /v1/children/)web$": "another",
    r"f1(?=/data)": "n1",
}


class LabelledCluster(ManagedCluster):
    def agent_flags(self, number):
        return ["--label", "kind=real"]


def populate(cluster, replicas):
    """Returns the name to use for each collection in a path."""
    simulated = SPEC | {"placement": ON_SIMULATED_NODES, "update": {"stable_ms": 0}}
    for number in range(1, replicas // 1000):
        cluster.apply([simulated | {"name": f"bulk{number}", "count": 1000}], application="bulk")
    job = simulated | {
        "schedule": {"cron": "0 3 29 2 *"},
        "env": {f"SETTING_{number}": "value" for number in range(40)},
    }
    cluster.apply([job | {"name": f"job{number}"} for number in range(1000)], application="jobs")
    real = REPLIES | {"placement": {"require": ["node == n1"]}, "reload": {"signal": "SIGCONT"}}
    cluster.put(real | {"name": "web", "groups": ["front"]})
    cluster.apply(
        [real | {"name": "room", "count": "on_demand"}, real | {"name": "few", "count": 5}],
        application="rooms",
    )
    cluster.api("POST", "/v1/services/room/keys/lobby/call?timeout_ms=30000", b"1")
    cluster.api("POST", "/v1/names/web/call", b"1")
    shop = [simulated | {"name": "api", "count": 990, "groups": ["front"]}]
    return {
        **dict.fromkeys(["children", "names", "members", "data"], "web"),
        "rollouts": cluster.apply(shop, application="shop")["rollout"],
        "services": "api",
        "keys": "lobby",
        "applications": "shop",
        "releases": "1",
        "groups": "front",
        "nodes": "f1",
        "machines": "f1",
        "servers": "3",
        "tokens": new_token(cluster, "spare", "read all")["id"],
        "blobs": "0" * 64,
        "objects": "web.0000000001.0000000000100000",
        "files": "web",
        "inbox": "retry",
        "": "app.js",
    }


def valid_request(route, operation, names):
    """Returns a method, a path and a body. Destructive requests are dry runs."""
    path, body = example(route, operation, names)
    line = f"{route['method']} {path.partition('?')[0]}"
    for pattern, name in SUBJECTS.items():
        line = re.sub(pattern, name, line)
    path = line.split()[1]
    query = [QUERIES.get(path, operation.get("x-try-query"))]
    dismantles = route["method"] == "DELETE" or route["right"] == "admin"
    if dismantles and "parameters/dry_run" in json.dumps(operation):
        query.append("dry_run")
    if path.startswith("/v1/services/api") and "count" in (body or {}):
        body["count"] = 990
    if path == "/v1/apply":
        body = {"application": "many", "children": [SPEC | {"name": f"m{n}"} for n in range(1000)]}
    target = f"{path}?{'&'.join(filter(None, query))}"
    return route["method"], target, None if body is None else json.dumps(body)


def serve_other_token(cluster, servers):
    """Reads and writes with the cluster's own token. Returns the longest time in seconds."""
    longest = 0
    for server in servers:
        began = time.monotonic()
        cluster.api("GET", "/v1/names/kept-n1", server=server)
        cluster.api("PUT", "/v1/children/probe", SPEC, (200, 201), server=server)
        longest = max(longest, time.monotonic() - began)
    return longest


@pytest.mark.timeout(1500)
@pytest.mark.parameters(replicas=5000, connections=100, flood_ms=300, routes="")
@pytest.mark.cluster(kind=LabelledCluster, servers=3, lease_ms=15000)
def test_no_flood_harms_the_cluster_or_another_token(cluster, options):
    cluster.disable_witnesses()  # they would hide late renewals
    for node in ("n1", "n2"):
        cluster.put(
            cluster.witness_spec(f"kept-{node}", placement={"require": [f"node == {node}"]})
        )
    machines = itertools.count(cluster.agent_count + 1)
    fleet = Fleet(
        cluster,
        SIMULATED_NODES,
        lambda name: cluster.client_context(*cluster.join_as(next(machines), name)),
    )
    fleet.wait_registered()
    names = populate(cluster, options.replicas)
    wait_until("all replicas run", lambda: fleet.reported >= options.replicas - 10, 120, 0.2)

    headers = holder(cluster, "flood", "admin all") | {"Content-Type": "application/json"}
    leader = cluster.wait_leader()
    servers = [leader, 1 + leader % 3]
    addresses = [cluster.address(server) for server in (leader, *servers)]
    term = cluster.api("GET", "/v1/cluster")["term"]
    memory_kib = {server: cluster.server(server).rss_kib() for server in servers}
    growths_kib, delays_s, refused = [], {}, []
    changed_nodes = set()
    log = open(cluster.server(leader).log, encoding="utf-8", errors="replace")
    log.read()

    def check(label, failed=()):
        assert cluster.api("GET", "/v1/cluster")["term"] == term, f"an election during {label}"
        # The log, because a flood of writes displaces the events. f1 is drained on purpose.
        changed_nodes.update(re.findall(r"node (\w+): state", log.read()))
        assert changed_nodes <= {"f1", *failed}, label
        assert not fleet.ran_out, label
        assert [len(cluster.starts(f"kept-{node}")) for node in ("n1", "n2")] == [1, 1], label
        growths_kib.extend(cluster.server(n).rss_kib() - memory_kib[n] for n in servers)
        assert max(growths_kib) < GROWTH_MAX_KIB, label

    paths = cluster.api("GET", "/openapi.json")["paths"]
    routes = cluster.api("GET", "/v1?routes")["routes"]
    routes.sort(key=lambda route: (route["method"] != "GET", route["path"].endswith("/stop")))
    for route in routes:
        if route["right"] in MACHINE_RIGHTS or options.routes not in route["path"]:
            continue
        request = valid_request(route, paths[route["path"]][route["method"].lower()], names)
        label = " ".join(request[:2])
        with Flood(addresses, options.connections, (*request, headers)) as flood:
            end = time.monotonic() + options.flood_ms / 1000
            delays_s[request] = serve_other_token(cluster, servers)
            while time.monotonic() < end:
                delays_s[request] = max(delays_s[request], serve_other_token(cluster, servers))
            check(label)
        print(f"{delays_s[request]:.2f} s {growths_kib[-2:]} KiB {label} {dict(flood.statuses)}")
        assert not flood.statuses.keys() & {400, 401, 403, 500}, label
        if min(flood.statuses, default=200) >= 300:
            refused.append(label)

    cluster.put(cluster.witness_spec("moved", placement=ON_REAL_NODES))
    if cluster.child("moved")["node"] != "n3":
        cluster.api("POST", "/v1/children/moved/move?wait", {"node": "n3"})
    worst = max(delays_s, key=delays_s.get)
    with Flood(addresses, options.connections, (*worst, headers)):
        cluster.kill_node("n3")
        child = cluster.child("moved")
        deadline = time.monotonic() + 120
        while "n3" not in changed_nodes or child["node"] == "n3" or child["state"] != "running":
            assert time.monotonic() < deadline, f"no failover during {worst}"
            serve_other_token(cluster, servers)
            check(worst, failed=["n3"])
            child = cluster.child("moved")
    log.close()
    fleet.end()
    remark(f"{len(refused)} well-formed requests were refused in this state: {refused}")
    remark(
        f"{len(delays_s)} routes; the worst, {' '.join(worst[:2])}, delayed another token's "
        f"read and write by {delays_s[worst]:.2f} s; memory grew by {max(growths_kib) // 1024} MiB"
    )
