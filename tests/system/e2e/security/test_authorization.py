"""Authorization: every route with every kind of caller, and attempts to use a scoped token outside
its scope."""

import http.client
import json
import os
import pwd
import re

import pytest

from tests.lib.harness import remark, table
from tests.lib.managed import ManagedCluster
from tests.lib.programs import connect, send_request

USER = "nobody" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name
SPEC = {
    "command": ["/bin/sleep", "100000"],
    "user": USER,
    "cwd": "/",
    "placement": {"require": ["planet == mars"]},
}
CALLERS = "none visit call metrics backup read operate elsewhere here admin own other".split()
# Written apart from http/routes.c, so that a wrong row there shows. `elsewhere` and `here` deploy;
# `own` and `other` are nodes.
ALLOWED = {
    " ".join(CALLERS): "GET /livez, GET /readyz, GET /openapi.json, GET /, GET /{file}, GET ca, "
    "GET /v1, GET /healthz, GET cluster/era",
    " ".join(CALLERS[1:]): "GET tokens/self, POST session, DELETE session",
    "read operate elsewhere here admin": """
        GET usage, GET traffic, GET export, GET names, GET search,
        GET children, GET groups, GET events, GET nodes,
        GET nodes/{name}, GET cluster, GET rollouts, GET blobs/{sha256}, GET services,
        GET problems, GET status, GET applications""",
    "metrics read operate elsewhere here admin": "GET targets/children, GET targets/agents",
    "metrics read operate admin": "GET /metrics, POST certificates/metrics",
    "backup admin": (
        "GET cluster/snapshot, PUT cluster/snapshot/pin, GET blobs/{sha256}/content, "
        "GET objects/{object}"
    ),
    "read operate here admin": """
        GET names/{name}, POST names/{name}/check, GET children/{name},
        GET children/{name}/logs, GET children/{name}/events,
        GET rollouts/{id}, GET names/{name}/members,
        GET services/{name}, GET children/{name}/runs, GET applications/{name},
        GET applications/{name}/releases, GET applications/{name}/releases/{number},
        GET logs, GET resolve, GET services/{name}/keys, GET services/{name}/keys/{key},
        GET groups/{group}, GET outcome""",
    "read operate admin": "GET blobs, GET machines, GET nodes/{name}/data",
    "elsewhere here admin": "PUT blobs/{sha256}",
    "visit call operate elsewhere here admin": "POST proxy/routes",
    "call operate here admin": """
        POST names/{name}/messages, POST names/{name}/call, POST groups/{group}/messages,
        POST groups/{group}/call, PUT services/{name}/keys/{key},
        POST services/{name}/keys/{key}/call, POST services/{name}/keys/{key}/messages""",
    "operate here admin": """
        DELETE services/{name}/keys/{key}, POST children/{name}/start,
        POST children/{name}/stop, POST children/{name}/restart, POST children/{name}/move,
        POST children/{name}/signal, GET children/{name}/files,
        GET children/{name}/state, PUT children/{name}/state, DELETE children/{name}/state,
        GET services/{name}/keys/{key}/state, PUT services/{name}/keys/{key}/state,
        DELETE services/{name}/keys/{key}/state,
        POST children/{name}/trigger, POST children/{name}/pause, POST children/{name}/resume,
        POST children/{name}/reload, POST workloads, POST applications/{name}/start,
        POST applications/{name}/stop, POST applications/{name}/restart,
        GET children/{name}/inbox, POST children/{name}/inbox/{action},
        POST children/{name}/dismiss""",
    "operate admin": "POST nodes/{name}/cordon, POST nodes/{name}/uncordon, "
    "POST nodes/{name}/drain, POST rebalance",
    "here admin": """
        PUT names/{name}, DELETE names/{name}, PUT children/{name}, DELETE children/{name},
        DELETE applications/{name}, PUT children/{name}/files, POST children/{name}/restore,
        PUT applications/{name}, POST applications/{name}/children,
        PUT groups/{group}/members/{name}, DELETE groups/{group}/members/{name}, POST apply,
        POST rollouts/{id}/pause, POST rollouts/{id}/resume, POST rollouts/{id}/abort,
        POST rollouts/{id}/rollback, POST rollouts/{id}/promote,
        PATCH services/{name}, PATCH applications/{name}/secrets,
        DELETE services/{name}, POST services/{name}/scale, POST applications/{name}/rollback,
        POST children/{name}/runs, PUT services/{name}, GET children/{name}/exec""",
    "admin": """
        PATCH nodes/{name}, DELETE nodes/{name}, POST nodes/{name}/revoke, DELETE machines/{name},
        POST nodes/{name}/confirm-dead, PATCH cluster, GET cluster/trace, GET cluster/self,
        POST cluster/servers, POST cluster/transfer,
        GET tokens, POST tokens, GET tokens/{id}, DELETE tokens/{id}, POST cluster/ca/rotate,
        POST cluster/key/rotate,
        DELETE blobs/{sha256}, POST secrets/reseal, DELETE nodes/{name}/data/{child}""",
    "own": (
        "PUT agents/{name}, POST agents/{name}/lease, GET agents/{name}/assignments, "
        "POST agents/{name}/reports, POST agents/{name}/call, GET agents/{name}/blobs/{sha256}, "
        "POST agents/{name}/sweep, POST agents/{name}/certificate, "
        "GET agents/{name}/files/{child}, POST agents/{name}/saves"
    ),
    "": (
        "PUT cluster/servers/{name}/report, POST tokens/bootstrap, POST tokens/recover, "
        "POST join, PUT cluster/key, POST cluster/forwarded, "
        "PUT cluster/era, GET objects, PUT objects/{object}"
    ),
}


def bearer(secret):
    return {"Authorization": secret and f"Bearer {secret}"}


def new_token(cluster, name, *rules, users=(USER, "default"), by=None, status=201, **fields):
    """Each rule is "RIGHT SCOPE"."""
    rules = [
        {
            "right": right,
            "scope": scope,
            "users": list(users)
            if right == "deploy" or (right == "admin" and scope != "all")
            else [],
        }
        for right, scope in map(str.split, rules)
    ]
    return cluster.api(
        "POST", "/v1/tokens", {"name": name, "rules": rules, **fields}, status, headers=by
    )


def holder(cluster, name, *rules, **options):
    return bearer(new_token(cluster, name, *rules, **options)["secret"])


def node_context(cluster, node):
    """Presents the certificate of the node nN. Its machine joins first, unless it has joined."""
    number = int(node.removeprefix("n"))
    if not cluster.home(number).exists():
        cluster.join(number)
    return cluster.client_context(*cluster.certificate_files(number, "agent"))


def as_node(cluster, node):
    """Returns a function like `cluster.api` that authenticates with the certificate of `node`."""
    context = node_context(cluster, node)

    def api(method, path, body=None, status=200):
        connection = http.client.HTTPSConnection(cluster.address(), timeout=60, context=context)
        answer = send_request(connection, method, path, body)
        connection.close()
        assert answer.status == status, f"{method} {path} by {node}: {answer}"
        return answer.json

    return api


def example(route, operation, names):
    """A path and a body that concern the child `web` or the service `api` of the application
    `shop`, or the node `n1`."""
    method, pattern = route["method"], route["path"]
    path = re.sub(r"(\w*)/\{\w+\}", lambda found: f"{found[1]}/{names[found[1]]}", pattern)
    if pattern == "/v1/names/{name}" and method != "GET":
        path = "/v1/names/shop-db"
    body = (
        operation.get("requestBody", {})
        .get("content", {})
        .get("application/json", {})
        .get("example")
    )
    own = {
        "POST /v1/agents/n1/saves": b'{"saves": [{"name": "web", "files_id": 1, "copy_epoch": 1, '
        b'"after": 0}]}\n',
        "PUT /v1/children/web": dict(SPEC, application="shop"),
        "POST /v1/children/web/runs": dict(SPEC, application="shop", restart="temporary"),
        "PUT /v1/services/api": dict(SPEC, application="shop", count=1),
        "POST /v1/applications/shop/children": dict(SPEC, name="new"),
        "POST /v1/apply": {"application": "shop", "children": [dict(SPEC, name="new")]},
    }
    return path + "?follow=false" * (path == "/v1/events"), own.get(f"{method} {path}", body)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
@pytest.mark.sanitized
def test_every_route_requires_its_documented_right(cluster):
    """With BROOD_SHOW_RIGHTS set, it prints the table of statuses."""
    entries = [dict(SPEC, name="web", groups=["front"]), dict(SPEC, name="api", count=1)]
    rollout = cluster.apply(entries, application="shop")["rollout"]
    callers = {
        "none": bearer(None),
        "visit": holder(cluster, "visit", "visit all"),
        "call": holder(cluster, "call", "call application:shop"),
        "metrics": holder(cluster, "metrics", "metrics all"),
        "backup": holder(cluster, "backup", "backup all"),
        "read": holder(cluster, "read", "read all"),
        "operate": holder(cluster, "operate", "operate all"),
        "elsewhere": holder(
            cluster,
            "elsewhere",
            "deploy application:bank",
            "deploy prefix:bank-",
            "deploy group:vault",
        ),
        "here": holder(cluster, "here", "deploy application:shop", "deploy prefix:shop-"),
        "admin": {},
        "own": {},
        "other": {},
    }
    nodes = {"own": node_context(cluster, "n1"), "other": node_context(cluster, "n2")}
    names = {
        "children": "web",
        "services": "api",
        "keys": "lobby",
        "names": "web",
        "members": "web",
        "data": "web",
        "applications": "shop",
        "groups": "front",
        "releases": "1",
        "nodes": "n1",
        "machines": "n1",
        "agents": "n1",
        "servers": "3",
        "tokens": new_token(cluster, "spare", "read all")["id"],
        "rollouts": rollout,
        "blobs": "0" * 64,
        "objects": "web.0000000001.0000000000100000",
        "files": "web",
        "inbox": "drop",
        "": "app.js",
    }
    allowed = {
        route.strip(): who.split() for who, routes in ALLOWED.items() for route in routes.split(",")
    }
    routes = {
        f"{route['method']} {route['path'].removeprefix('/v1/')}": route
        for route in cluster.api("GET", "/v1?routes")["routes"]
    }
    assert set(routes) ^ set(allowed) == set(), "routes that only the server or only ALLOWED has"
    paths = cluster.api("GET", "/openapi.json")["paths"]
    leader = cluster.wait_leader()
    before = cluster.get("/v1/cluster").index

    def status(connection, key, caller):
        """What is allowed is only tried, so that each cell finds the same state. What is not is
        asked in earnest."""
        route = routes[key]
        operation = paths[route["path"]][route["method"].lower()]
        path, body = example(route, operation, names)
        if "x-try-query" in operation and "?" not in path:
            path += "?" + operation["x-try-query"]
        tried = caller in allowed[key] and "parameters/dry_run" in json.dumps(operation)
        if tried:
            path += "&dry_run" if "?" in path else "?dry_run"
        answer = send_request(connection, route["method"], path, body, callers[caller])
        if caller in allowed[key]:
            assert answer.status not in (400, 401, 403, 500), f"{key} refuses {caller}: {answer}"
        else:
            assert answer.status == (
                401 if caller == "none" and route["right"] != "bootstrap" else 403
            ), f"{key} by {caller}: {answer}"
            assert any(
                word in answer.json["detail"] for word in ("lacks", "requires")
            ), f"{key} does not tell {caller} what is needed: {answer}"
        return str(answer.status)

    found = {}
    for number, key in enumerate(routes, 1):
        for server in (1 + leader % 3, leader):
            address = cluster.address(server)
            usual = connect(address, 30)
            certified = {
                caller: http.client.HTTPSConnection(address, timeout=30, context=context)
                for caller, context in nodes.items()
            }
            # Not the server's machine; and one source would be slowed down.
            for connection in (usual, *certified.values()):
                connection.source_address = (f"127.0.1.{number}", 0)
            found[key] = [status(certified.get(caller, usual), key, caller) for caller in CALLERS]
            for connection in (usual, *certified.values()):
                connection.close()
    # A follower asks the leader for its index, which this token could not do itself.
    follower = connect(cluster.address(1 + leader % 3), 30)
    saved = send_request(follower, "GET", "/v1/cluster/snapshot", None, callers["backup"])
    follower.close()
    assert saved.status == 200, "a backup from a follower"
    changes = [
        event
        for event in cluster.events(before, server=leader)
        if event["by"] and not event["by"].startswith("server:")
    ]
    assert changes == [], "what all that has changed"
    remark(f"{len(routes)} routes × {len(CALLERS)} callers, at the leader and at a follower")
    if os.environ.get("BROOD_SHOW_RIGHTS"):
        table(
            [("route", "right", "scope", *CALLERS)]
            + [(key, route["right"], route["scope"], *found[key]) for key, route in routes.items()]
        )


def refused(cluster, who, method, path, body=None, words="", field=None, **headers):
    answer = cluster.request(method, path, body, headers={**who, **headers})
    assert (
        answer.status == 403 and words in answer.json["detail"]
    ), f"{method} {path} {body}: {answer}"
    assert field in (None, answer.json["field"]), f"{field} is not named: {answer}"
    assert (
        "confidential" not in answer.text and "ETag" not in answer.headers
    ), f"{method} {path} shows the object: {answer.text}"


def check_writes(cluster, shop):
    own = dict(SPEC, application="shop")
    for query in ("", "?dry_run"):
        refused(cluster, shop, "PUT", "/v1/children/ledger" + query, own, "the child 'ledger'")
        refused(
            cluster,
            shop,
            "POST",
            "/v1/apply" + query,
            {"application": "shop", "adopt": True, "children": [dict(SPEC, name="ledger")]},
        )
    refused(cluster, shop, "PUT", "/v1/children/ledger", own, **{"If-Match": '"1"'})
    refused(cluster, shop, "POST", "/v1/applications/shop/children", dict(own, name="ledger"))
    refused(cluster, shop, "POST", "/v1/applications/shop/children", dict(own, name="mainframe"))
    refused(
        cluster,
        shop,
        "PUT",
        "/v1/children/web",
        dict(SPEC, application="bank"),
        "the application 'bank'",
    )
    refused(cluster, shop, "PUT", "/v1/children/web", SPEC, "the application 'web'")
    refused(
        cluster, shop, "PUT", "/v1/children/web", dict(own, groups=["vault"]), "the group 'vault'"
    )
    refused(cluster, shop, "PUT", "/v1/groups/vault/members/web")
    refused(cluster, shop, "POST", "/v1/groups/both/call", {})
    refused(
        cluster,
        shop,
        "PUT",
        "/v1/children/web",
        dict(own, user="root"),
        "as the user 'root'",
        "/user",
    )
    refused(
        cluster,
        shop,
        "PUT",
        "/v1/children/web",
        dict(own, env_files=["/etc/hostname"]),
        "as the user 'root'",
        "/env_files",
    )
    group = holder(cluster, "group", "deploy group:front")
    prefix = holder(cluster, "prefix", "deploy prefix:led", "deploy prefix:ba")
    refused(cluster, group, "PUT", "/v1/groups/front/members/ledger")
    refused(
        cluster,
        group,
        "PUT",
        "/v1/children/mole",
        dict(SPEC, application="bank", groups=["front"]),
        field="/application",
    )
    refused(cluster, prefix, "DELETE", "/v1/applications/bank?forget", words="the child 'teller'")
    ledger = {"application": "bank", "children": [dict(SPEC, name="ledger")]}
    refused(cluster, prefix, "POST", "/v1/apply", dict(ledger, prune=True), "the child 'teller'")
    refused(cluster, prefix, "POST", "/v1/apply", dict(ledger, strategy="one_for_all"))
    cluster.api("POST", "/v1/apply?dry_run", ledger, headers=prefix)
    cluster.api("PUT", "/v1/children/more?dry_run", dict(SPEC, groups=["front"]), headers=group)


def check_reads(cluster, shop):
    def listed(path, key="items"):
        return [item["name"] for item in cluster.api("GET", path, headers=shop)[key]]

    assert listed("/v1/children") == ["web"]
    for query in ("", "?names=web,ledger,teller"):
        found = cluster.api("GET", f"/v1/search{query}", headers=shop)
        assert [item["name"] for item in found["items"]] == ["web"]
        assert found["children"] == found["matches"] == sum(found["by_state"].values()) == 1
    # Blocking queries share their responses, but not with another token.
    for _ in range(2):
        assert len(cluster.api("GET", "/v1/children?index=1")["items"]) > 1
        assert listed("/v1/children?index=1") == ["web"]
    assert (
        cluster.api("GET", "/v1/children?limit=1", headers=shop)["next_cursor"] is None
    ), "a cursor past what it may see"
    assert listed("/v1/applications") == ["shop"]
    assert listed("/v1/names") == listed("/v1/children")
    assert listed("/v1/groups") == ["both", "front"]
    assert listed("/v1/groups/both", "members") == ["web"], "its members of a shared group"
    rollout = cluster.api("GET", "/v1/rollouts?about=bank")["items"][0]["id"]
    for route in ("resolve", "children", "logs", "events", "usage", "status", "rollouts"):
        for name in ("ledger", "application/bank", rollout):
            cluster.api("GET", f"/v1/{route}?about={name}", status=403, headers=shop)
    cluster.api("DELETE", "/v1/children/teller?wait", status=200)
    cluster.api("GET", "/v1/children/teller/events", status=404, headers=shop)
    events = cluster.get("/v1/events?follow=false", headers=shop).text
    assert '"web"' in events and not re.search(
        'ledger|teller|bank|mainframe|"topic":"token"', events
    ), f"its events: {events}"


def check_rollouts(cluster, shop):
    (own,) = cluster.api("GET", "/v1/rollouts", headers=shop)["items"]
    assert (own["application"], own["caller"]) == ("shop", "token:ci"), "its rollouts"
    cluster.apply(
        [dict(SPEC, name="first"), dict(SPEC, name="second", after={"first": "ready"})],
        application="bank",
    )
    spec = dict(SPEC, application="shop")
    refused(cluster, shop, "PUT", "/v1/children/second", spec, "the child 'second'")
    cluster.apply(
        [dict(SPEC, name="gate"), dict(SPEC, name="next", user="root", after={"gate": "ready"})],
        application="shop",
    )
    refused(
        cluster,
        shop,
        "PUT",
        "/v1/children/next",
        dict(SPEC, application="shop"),
        "as the user 'root'",
    )
    cluster.put(dict(SPEC, name="mighty", application="shop", user="root"), wait=None)
    refused(
        cluster,
        shop,
        "PUT",
        "/v1/children/mighty",
        dict(SPEC, application="shop"),
        "as the user 'root'",
    )
    tamed = cluster.apply([dict(SPEC, name="mighty")], application="shop")["rollout"]
    refused(cluster, shop, "POST", f"/v1/rollouts/{tamed}/rollback", words="as the user 'root'")
    cluster.api("POST", f"/v1/rollouts/{tamed}/abort", headers=shop)
    doomed = {
        "application": "shop",
        "children": [dict(SPEC, name="mighty", command=["/bin/false"])],
        "update": {},
    }
    for who in (shop, holder(cluster, "everywhere", "deploy all")):
        refused(
            cluster, who, "POST", "/v1/apply", doomed, "as the user 'root'", "/update/on_failure"
        )
    pausing = dict(doomed, update={"on_failure": "pause"})
    refused(cluster, shop, "POST", "/v1/apply?on_failure=rollback", pausing, "as the user 'root'")
    cluster.api("POST", "/v1/apply", pausing, headers=shop)


def check_idle_manifests(cluster, shop):
    """Those that change no child of another scope neither show it anything nor see anything of
    it."""
    probe = {"application": "bank", "children": []}
    assert "first" in cluster.api("POST", "/v1/apply?dry_run", probe)["left_over"]
    refused(cluster, shop, "POST", "/v1/apply?dry_run", probe, "the application 'bank'")
    refused(
        cluster,
        shop,
        "POST",
        "/v1/apply",
        {"application": "bank", "children": [], "message": "forged"},
        field="/application",
    )
    idle = {"children": [], "message": "confidential"}
    refused(
        cluster,
        shop,
        "GET",
        f"/v1/rollouts/{cluster.api('POST', '/v1/apply', idle)['rollout']}",
    )
    cluster.api(
        "GET",
        f"/v1/rollouts/{cluster.api('POST', '/v1/apply', idle, headers=shop)['rollout']}",
        headers=shop,
    )


def check_keys(cluster, shop):
    """A key that another token has used is neither taken nor answered."""
    key = {"Idempotency-Key": "release-1"}
    cluster.api("POST", "/v1/children/ledger/stop", headers=key)
    refused(cluster, shop, "POST", "/v1/children/ledger/stop", **key)
    for _ in range(2):
        cluster.api(
            "POST",
            "/v1/applications/shop/children",
            dict(SPEC, name="once"),
            201,
            headers={**shop, **key},
        )
    cluster.api(
        "PUT", "/v1/children/once?adopt", dict(SPEC, application="bank", env={"A": "confidential"})
    )
    refused(cluster, shop, "POST", "/v1/applications/shop/children", dict(SPEC, name="once"), **key)


def check_services(cluster, shop):
    """A service is found as a group of its name, so neither may be used to take the other's
    traffic."""
    cluster.apply(
        [dict(SPEC, name="cards", count=2, meta={"a": "confidential"})], application="bank"
    )
    till = {"application": "shop", "children": [dict(SPEC, name="till", count=1)]}
    cluster.api("POST", "/v1/apply", till, headers=shop)
    exported = cluster.get("/v1/export", headers=shop).text
    assert '"till"' in exported and '"bank"' not in exported, f"the export: {exported}"
    refused(cluster, shop, "GET", "/v1/export?name=cards", None, "'cards'")
    job = dict(SPEC, application="shop")
    refused(cluster, shop, "POST", "/v1/children/task/runs?like=cards", job, "'cards'")
    refused(
        cluster, shop, "POST", "/v1/children/task/runs?like=till", job | {"user": "root"}, "'root'"
    )
    cluster.api(
        "POST", "/v1/children/task/runs?like=till&dry_run", {"command": ["/bin/true"]}, headers=shop
    )
    for path, key, wanted in (
        ("/v1/services", "items", ["till"]),
        ("/v1/children?service=cards", "items", []),
        ("/v1/names/till/members", "members", ["till-0"]),
    ):
        found = cluster.api("GET", path, headers=shop)[key]
        assert [item["name"] for item in found] == wanted, path
    events = cluster.get("/v1/events?topic=service&follow=false", headers=shop).text
    assert '"till"' in events and "cards" not in events, f"its events: {events}"

    namesake = holder(cluster, "namesake", "deploy group:cards")
    for who in (shop, namesake):
        refused(cluster, who, "GET", "/v1/names/cards/members")
        refused(cluster, who, "GET", "/v1/groups/cards")
        refused(cluster, who, "POST", "/v1/groups/cards/call", {})
        refused(cluster, who, "PUT", "/v1/children/mole", dict(SPEC, groups=["cards"]))
    refused(cluster, shop, "PUT", "/v1/groups/cards/members/web")
    for name in ("vault", "cards"):
        refused(
            cluster,
            shop,
            "POST",
            "/v1/apply",
            dict(till, children=[dict(SPEC, name=name, count=1)]),
        )

    for user in ("root", USER):
        cluster.apply([dict(SPEC, name="till", count=1, user=user)], application="shop")
        if user == "root":
            refused(
                cluster,
                shop,
                "PATCH",
                "/v1/services/till",
                {"secrets": {"LD_PRELOAD": "/x"}},
                "'root'",
            )
    as_root = {"to": cluster.api("GET", "/v1/applications/till/releases")["items"][1]["number"]}
    refused(cluster, shop, "POST", "/v1/applications/till/rollback", as_root, "'root'")


def check_previews(cluster):
    """A token that only reads gets plans within its scope, and learns nothing about secrets."""
    reader = holder(cluster, "review", "read application:lab")
    safe = dict(SPEC, name="safe", user="root", secrets={"PIN": "7" * 30000})
    cluster.apply([safe], application="lab")
    before = cluster.get("/v1/cluster").index

    def manifest(**fields):
        return {"application": "lab", "children": [dict(safe, **fields)]}

    def plan(who=reader, status=200, **fields):
        found = cluster.api("POST", "/v1/apply?dry_run", manifest(**fields), status, headers=who)
        return dict(found, index=None)

    wrong = {"PIN": "1234"}
    assert plan(secrets=wrong) == plan(), "the plans for a wrong and a right guess"
    assert "not compared" in plan()["plan"][0]["warnings"][-1], f"no warning: {plan()}"
    assert plan({}, secrets=wrong)["changed"], "an admin's plan misses a changed secret"
    assert plan(cwd="/tmp")["plan_id"] == plan({}, cwd="/tmp")["plan_id"]
    assert plan(secrets={"NEW": "x"})["plan"][0]["changes"] == ["secrets"]
    padded = {"secrets": ["PIN"], "env": {"A": "a" * 20000, "B": "b" * 20000}}
    plan({}, 400, **padded)
    plan(**padded)  # or the limit would reveal the secret's size
    unpushed = [{"blob": "1" * 64, "to": "app"}]
    assert plan(artifacts=unpushed)["plan"][0]["changes"] == ["artifacts"], "a new file"

    for query in ("", "?dry_run=false"):
        refused(cluster, reader, "POST", "/v1/apply" + query, manifest(), "'deploy'")
    for foreign in (
        dict(manifest(name="ledger"), adopt=True),
        dict(manifest(), application="bank", adopt=True),
        dict(manifest(name="x"), application="bank", prune=True),
        manifest(placement={"same_node_as": "ledger"}),
    ):
        refused(cluster, reader, "POST", "/v1/apply?dry_run", foreign, "'read'")
    path = os.path.join(cluster.directory, "lab.json")
    for fields, code in (({}, 0), ({"cwd": "/tmp"}, 1)):
        with open(path, "w", encoding="ascii") as file:
            json.dump(manifest(**fields), file)
        done = cluster.run("--token", reader["Authorization"].split()[1], "diff", "-f", path)
        assert done.returncode == code, f"exit code of diff: {done}"
    caused = [event for event in cluster.events(before) if event["by"] == "token:review"]
    assert caused == [], "what the previews have changed"


def check_single_purposes(cluster):
    for right in ("metrics", "backup"):
        token = bearer(cluster.run("token", "create", right, f"--{right}").stdout.strip())
        refused(cluster, token, "POST", "/v1/apply?dry_run", {"children": []}, "'read'")


def check_delegation(cluster):
    made = new_token(cluster, "lead", "admin prefix:shop-", ttl_ms=3600000)
    lead = bearer(made["secret"])
    given = new_token(cluster, "given", "deploy prefix:shop-eu-", by=lead)
    assert (given["expires_at"], given["created_by"]) == (
        made["expires_at"],
        "token:lead",
    ), "what the admin of a scope gives"
    new_token(cluster, "ci", "read prefix:shop-", by=lead, status=403)
    new_token(cluster, "wider", "read prefix:shop", by=lead, status=403)
    new_token(cluster, "mightier", "deploy prefix:shop-", users=["root"], by=lead, status=403)
    for right in ("metrics", "backup"):
        new_token(cluster, "shop-job", f"{right} all", by=lead, status=403)
        new_token(cluster, "shop-job", f"{right} prefix:shop-", by=lead, status=400)
    assert {token["name"] for token in cluster.api("GET", "/v1/tokens", headers=lead)["items"]} == {
        "lead",
        "given",
    }
    cluster.api(
        "DELETE",
        f"/v1/tokens/{cluster.api('GET', '/v1/tokens/self')['id']}",
        status=404,
        headers=lead,
    )
    cluster.api("DELETE", f"/v1/tokens/{given['id']}", status=204, headers=lead)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_scoped_token_cannot_read_or_write_outside_its_scope(cluster):
    shop = holder(cluster, "ci", "deploy application:shop")
    cluster.api(
        "POST",
        "/v1/apply",
        {"application": "shop", "children": [dict(SPEC, name="web", groups=["front", "both"])]},
        headers=shop,
    )
    cluster.apply(
        [
            dict(SPEC, name=name, groups=["vault", "both"], env={"A": "confidential"})
            for name in ("ledger", "teller")
        ],
        application="bank",
    )
    cluster.api("PUT", "/v1/names/mainframe", {"address": "confidential", "ttl_ms": 3600000}, 201)
    check_writes(cluster, shop)
    check_reads(cluster, shop)
    check_rollouts(cluster, shop)
    check_idle_manifests(cluster, shop)
    check_keys(cluster, shop)
    check_services(cluster, shop)
    check_previews(cluster)
    check_single_purposes(cluster)
    check_delegation(cluster)
