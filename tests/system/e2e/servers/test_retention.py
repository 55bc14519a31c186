"""What has come and gone leaves only the history that docs/reference/limits.md states."""

import pathlib

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import remark, wait_until

SNAPSHOT_BOUND = 2 * 1024 * 1024
BATCH = 100
ACCEPTED = (200, 201, 202)


class ShortLogRetention(Cluster):
    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.flags = ["--log-retention", "2s"]
        return agent


def names_of(cluster, kind):
    return [item["name"] for item in cluster.api("GET", f"/v1/{kind}")["items"]]


def run_job(cluster, name):
    spec = {"name": name, "command": ["echo", name], "restart": "transient", "retain_ms": 0}
    cluster.put(spec, wait=None, status=ACCEPTED)


def open_preview(cluster, name):
    web = {"name": name, "count": 1, "command": ["sh", "-c", "echo up; exec sleep 1000"]}
    cluster.apply([web], application=name)


def close_preview(cluster, name):
    cluster.wait_state(f"{name}-0", "running")
    cluster.apply([], application=name, prune=True, allow_empty=True)


def join_and_leave(cluster, name):
    """Sends the requests of an agent that starts and is stopped."""
    agent = {"id": name, "boot_id": name, "address": "127.0.0.1", "http": "127.0.0.1:9"}
    session = cluster.api("PUT", f"/v1/agents/{name}", agent)["session"]
    report = {"session": session, "sequence": 1, "leaving": True}
    cluster.api("POST", f"/v1/agents/{name}/reports", report, status=(200, 204))


def churn(cluster, prefix, names, previews, nodes):
    for kind, count, steps in (
        ("job", names, [run_job]),
        ("pr", previews, [open_preview, close_preview]),
        ("spot", nodes, [join_and_leave]),
    ):
        for first in range(0, count, BATCH):
            for step in steps:
                for number in range(first, min(count, first + BATCH)):
                    step(cluster, f"{prefix}-{kind}-{number}")
            wait_until("the children are gone", lambda: not cluster.children(), every=0.2)
    wait_until("the nodes are removed", lambda: names_of(cluster, "nodes") == ["n1"])
    for number in range(previews):
        path = f"/v1/applications/{prefix}-pr-{number}"
        wait_until("the application is removed", lambda: cluster.get(path).status == 404)


def shorten_retention(cluster):
    done = cluster.run("cluster", "set", "--retention", "1s", "--node-retention", "1s")
    assert done.returncode == 0, f"the exit code ({done.stderr})"


@pytest.mark.cluster(servers=1, agents=1)
def test_the_leader_removes_departed_nodes_and_empty_applications(cluster):
    shorten_retention(cluster)
    churn(cluster, "a", names=0, previews=1, nodes=1)


@pytest.mark.cluster(servers=1, agents=0)
def test_the_events_of_a_child_outlast_those_of_others(cluster):
    cluster.put({"name": "quiet", "command": ["true"]}, wait=None, status=ACCEPTED)
    index = cluster.child("quiet")["create_index"]
    for _ in range(5):
        cluster.apply([{"name": "many", "count": 1000, "command": ["true"]}])
        cluster.api("DELETE", "/v1/services/many", status=(200, 202, 204))
    assert cluster.get(f"/v1/events?follow=false&after={index}").status == 410, "resuming"
    events = cluster.api("GET", "/v1/children/quiet/events")["items"]
    assert events[0]["type"] == "created", "its first event"
    assert cluster.run("events", "--name", "quiet").stdout.count("created") == 1, "in the CLI"


@pytest.mark.release
@pytest.mark.timeout(1800)
@pytest.mark.parameters(names=10000, previews=1500, nodes=500)
@pytest.mark.cluster(kind=ShortLogRetention, servers=1, agents=1)
def test_churn_leaves_a_bounded_snapshot_and_no_series_or_inodes(cluster, options):
    directory = pathlib.Path(cluster.data, "agent-n1")

    def measure():
        wait_until(
            "the children's directories are gone",
            lambda: not [*directory.glob("logs/*"), *directory.glob("data/*")],
            180,
            every=1,
        )
        snapshot = cluster.get("/v1/cluster/snapshot")
        assert snapshot.status == 200
        lines = cluster.get("/metrics").text.splitlines()
        return {
            "snapshot bytes": len(snapshot.body),
            "metric series": sum(not line.startswith("#") for line in lines),
            "inodes": len(list(directory.rglob("*"))),
        }

    shorten_retention(cluster)
    churn(cluster, "a", 1, 1, 1)  # a route has no series until it is used
    bounds = measure() | {"snapshot bytes": SNAPSHOT_BOUND}
    churn(cluster, "b", options.names, options.previews, options.nodes)
    found = measure()
    remark(f"{found}; the bounds are {bounds}")
    assert all(found[key] <= 1.1 * bounds[key] for key in bounds), f"{found} exceeds {bounds}"
