"""A patch that succeeds has made its change, and only that."""

import pytest

from tests.lib.managed import ManagedCluster

pytestmark = pytest.mark.sanitized

EMPTY = {"object": {}, "array": [], "string": "", "boolean": False, "integer": 0}
# For each route: an object, and a patch that fills its fields.
TARGETS = {
    "/v1/nodes/{name}": ("/v1/nodes/n1", {"labels": {"a": "b"}, "eligible": True, "weight": 2}),
    "/v1/cluster": (
        "/v1/cluster",
        {
            "name": "a",
            "max_outage_ms": 60000,
            "maintenance_ms": 600000,
            "snapshot_dir": "/nonexistent",
            "api_names": ["api.example"],
            "node_networks": ["203.0.113.0/24"],
        },
    ),
    "/v1/services/{name}": ("/v1/services/web", {"secrets": {"KEY": "value"}}),
    "/v1/applications/{name}/secrets": ("/v1/applications/web/secrets", {"secrets": {"B": "b"}}),
}
# `secrets` is a map of changes, and `by` describes the request.
NOT_REPLACED = {"secrets", "by"}


def own_labels(node):
    automatic = "arch", "os", "server"
    return {key: value for key, value in node["labels"].items() if key not in automatic}


def settings(cluster, path, names):
    found = cluster.api("GET", path.removesuffix("/secrets"))
    if "labels" in found:
        found["labels"] = own_labels(found)
    if "maintenance" in found:
        found["maintenance_ms"] = (found["maintenance"] or {}).get("duration_ms", 0)
    if "snapshot_dir" in found:  # null means that backups are off
        found["snapshot_dir"] = found["snapshot_dir"] or ""
    if "spec" in found:
        found["secrets"] = list(found["spec"]["secrets"])
    return {name: found.get(name) for name in names}


def patch_routes(document):
    """Yields each route with a map from its fields to their types."""

    def resolve(schema):
        schema = schema.get("allOf", [schema])[0]
        name = schema.get("$ref", "").rpartition("/")[2]
        return document["components"]["schemas"][name] if name else schema

    for route, methods in document["paths"].items():
        if "patch" in methods:
            body = resolve(methods["patch"]["requestBody"]["content"]["application/json"]["schema"])
            yield route, {name: resolve(each)["type"] for name, each in body["properties"].items()}


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
def test_an_empty_value_in_any_patch_is_either_stored_or_refused(cluster):
    cluster.apply([{"name": "web", "count": 0, "command": ["/bin/true"]}])
    routes = dict(patch_routes(cluster.api("GET", "/openapi.json")))
    assert routes.keys() == TARGETS.keys()
    for route, types in routes.items():
        path, filled = TARGETS[route]
        for name, kind in types.items():
            cluster.api("PATCH", path, filled, (200, 202))
            expected = settings(cluster, path, types)
            assert cluster.api("PATCH", path, {name: None}, 400)["field"] == f"/{name}"
            response = cluster.request("PATCH", path, {name: EMPTY[kind]})
            if response.status >= 400:
                assert response.json["field"] == f"/{name}"
            elif name not in NOT_REPLACED:
                expected[name] = EMPTY[kind]
            assert settings(cluster, path, types) == expected, name


@pytest.mark.cluster(servers=1, agents=1, lease_ms=30000)
def test_node_commands_change_what_they_name(cluster):
    def after(verb, *options):
        assert cluster.run("node", verb, "n1", *options).returncode == 0
        return cluster.node("n1")

    platform = {key: cluster.node("n1")["labels"][key] for key in ("arch", "os")}
    assert after("set", "--label", "a=")["labels"] == {"a": "", **platform}
    assert after("set", "--weight", "2")["labels"] == {"a": "", **platform}
    assert after("set", "--no-labels")["labels"] == platform
    cluster.api("PATCH", "/v1/nodes/n1", {"labels": platform})
    refusal = cluster.api("PATCH", "/v1/nodes/n1", {"labels": {"arch": "other"}}, 400)
    assert refusal["field"] == "/labels/arch"

    after("cordon")
    after("drain")
    assert after("cordon")["state"] == "drained"
    assert after("uncordon")["eligible"]
    after("drain")
    assert cluster.api("PATCH", "/v1/nodes/n1", {"eligible": True})["eligible"]
