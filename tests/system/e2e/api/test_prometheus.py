"""What Prometheus reads: scrape targets, and which server has which metrics.
tests/system/partitions/test_alerts.py tries the same with a real Prometheus."""

import pytest


SLEEP = {"command": ["/bin/sleep", "1000"]}


@pytest.mark.cluster(servers=3, agents=1)
def test_targets_are_ready_children_and_only_the_leader_has_their_metrics(cluster):
    ports = {"http": 0, "metrics": 0}
    web = cluster.put(
        SLEEP | {"name": "web", "ports": ports, "groups": ["g"], "meta": {"a.b": "c"}}
    )
    cluster.put(SLEEP | {"name": "unready", "ports": ports, "ready": {"type": "notify"}}, wait=None)
    leader = cluster.wait_leader()
    follower = min(set(cluster.numbers()) - {leader})

    def targets(path):
        return cluster.api("GET", f"/v1/targets/{path}", server=follower)

    (found,) = targets("children?port=metrics")
    assert found["targets"] == [f"{web['address']}:{web['ports']['metrics']}"]
    labels = {"child": "web", "node": "n1", "port": "metrics", "groups": ",g,", "meta_a_b": "c"}
    for name, value in labels.items():
        assert found["labels"][f"__meta_brood_{name}"] == value, f"the label {name}"
    for query, count in (("group=g", 2), ("group=h", 0), ("service=web", 0), ("application=x", 0)):
        assert len(targets(f"children?{query}")) == count, f"targets for {query}"
    assert [one["targets"] for one in targets("agents")] == [[cluster.node("n1")["http"]]]

    for server in (leader, follower):
        text = cluster.get("/metrics?children", server=server).text
        for name in ("brood_problem", "brood_child_up", "brood_children", "brood_rollouts"):
            assert (f"# TYPE {name} " in text) == (server == leader), f"{name} on server {server}"
