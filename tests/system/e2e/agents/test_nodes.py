"""Nodes: drain, constraints, many children."""

import json
import os
import signal
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import DEADLINE_S, process_alive, remark, wait_until


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1)
def test_a_drained_node_loses_none_of_200_children(cluster):
    """Each is stopped before it is started elsewhere."""
    cluster.apply([cluster.witness_spec("w", "beat=250", "stop-ms=50", count=200)])
    before = cluster.wait_all_running(200, 60)
    mine = [child for child in before if child["node"] == "n2"]
    assert len(mine) >= 50, f"only {len(mine)} of 200 on n2"
    wait_until("they take the signal", lambda: all(cluster.starts(child["name"]) for child in mine))
    began = time.monotonic()
    cluster.api("POST", "/v1/nodes/n2/drain", {"deadline_ms": 10000}, status=(200, 202))

    def away():
        now = cluster.children("state=running")
        return len(now) == 200 and all(child["node"] != "n2" for child in now)

    wait_until("all 200 run on other nodes", away, 60 * cluster.slow, 0.1)
    remark(f"{len(mine)} children moved in {time.monotonic() - began:.1f} s")
    wait_until("the node is drained", lambda: cluster.node("n2")["state"] == "drained")
    assert not any(
        process_alive(child["pid"]) for child in mine
    ), "processes are left on the drained node"
    now = {child["spec"]["name"]: child for child in cluster.children()}
    for child in before:
        if child["node"] != "n2":
            assert (
                now[child["spec"]["name"]]["pid"] == child["pid"]
            ), f"the pid of {child['spec']['name']}"
    wait_until(
        "they have recorded their next start",
        lambda: all(len(cluster.starts(child["name"])) > 1 for child in mine),
    )
    witness_logs = cluster.witness_logs()
    for child in mine:
        words = [line[0] for line in witness_logs[child["spec"]["name"]] if line[0] != "beat"]
        assert words == ["start", "end", "start"], f"what {child['spec']['name']} saw"
    cluster.api("POST", "/v1/nodes/n2/uncordon", status=(200, 202))
    wait_until("the node is ready", lambda: cluster.node("n2")["state"] == "ready")
    cluster.put(cluster.witness_spec("new", "beat=250"))
    assert cluster.child("new")["node"] == "n2", "the node with the fewest children"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=2)
def test_a_drain_keeps_a_service_available_and_says_what_it_waits_for(cluster):
    """With nowhere to go it stops no replica and gives up; a deadline and --force go further."""

    def drain(wanted, *arguments):
        done = cluster.run("drain", *arguments)
        assert done.returncode == wanted, f"the exit code of {done}"
        return done.stderr

    def nodes():
        return [child["node"] for child in cluster.children("state=running")]

    drain(0, "n2")
    cluster.apply([{"name": "web", "count": 3, "command": ["/bin/sleep", "1000"]}])
    cluster.wait_all_running(3)
    plan = cluster.run("drain", "n1", "--dry-run")
    assert (plan.returncode, plan.stdout.count("blocked")) == (13, 3), f"the dry run: {plan}"
    assert plan.stdout.count("no other node fits") == 3, f"the reasons: {plan}"
    drain(0, "n1", "--dry-run", "--force")
    assert cluster.node("n1")["state"] == "ready", "the node after the dry runs"
    said = drain(13, "n1")
    assert all(word in said for word in ("no node fits", "--force")), said
    assert nodes() == ["n1"] * 3, "the nodes of the replicas that still run"
    assert cluster.child("web-0")["waiting_for"] == "node", "what a replica waits for"
    cluster.run("uncordon", "n2")
    wait_until("the drain has gone on", lambda: nodes() == ["n2"] * 3)

    drain(0, "n2", "--deadline", "7s", "--no-wait")
    wait_until("the deadline has emptied the node", lambda: not nodes())
    events = [e for e in cluster.events(query="topic=node") if e["type"] == "budget_overridden"]
    assert [("deadline" in e["reason"], e["name"]) for e in events] == [(True, "n2")]

    cluster.run("uncordon", "n1")
    cluster.wait_all_running(3)
    cluster.run("uncordon", "n2")
    said = drain(0, "n1", "--force")
    assert "forced" in said and "regardless of the availability budget" in said, said


@pytest.mark.cluster(servers=1, agents=2)
def test_a_move_is_not_reported_as_done_while_it_waits_for_a_peer(cluster):
    gate = os.path.join(cluster.directory, "gate")
    check = ["/bin/sh", "-c", 'test "$BROOD_NAME" = web-1 || test -e "$0"', gate]
    ready = {"type": "command", "command": check}
    cluster.apply([{"name": "web", "count": 2, "command": ["/bin/sleep", "1000"], "ready": ready}])
    before = cluster.wait_state("web-1", "running")
    response = cluster.request("POST", "/v1/children/web-1/move?wait=running&timeout_ms=300", {})
    assert response.status == 504, f"the response to a move that waits: {response}"
    done = cluster.run("move", "web-1", "--timeout", "300ms")
    assert (
        done.returncode == 7 and "waiting for 'web-0' to become ready" in done.stderr
    ), f"the move: {done}"
    child = cluster.child("web-1")
    assert (child["pid"], child["ready"], child["move_waits_for"]) == (
        before["pid"],
        True,
        "web-0",
    ), "the replica meanwhile"
    with open(gate, "w", encoding="ascii"):
        pass
    wait_until("it has moved", lambda: cluster.child("web-1")["node"] not in (None, before["node"]))


@pytest.mark.cluster(servers=1)
def test_an_unplaceable_child_is_pending_with_a_reason_until_a_node_fits(cluster):
    cluster.put(
        cluster.witness_spec("picky", "beat=250", placement={"require": ["disk == ssd"]}), wait=None
    )
    child = wait_until(
        "it says why", lambda: (lambda c: c if c["reason"] else None)(cluster.child("picky"))
    )
    assert (child["state"], child["waiting_for"]) == ("pending", "node")
    assert (
        "disk" in child["reason"] and "3" in child["reason"]
    ), f"the reason names neither the constraint nor the nodes: {child['reason']!r}"
    answer = cluster.request(
        "PUT",
        "/v1/children/picky?wait=running&timeout_ms=1500",
        cluster.witness_spec("picky", "beat=250", placement={"require": ["disk == ssd"]}),
        timeout=DEADLINE_S,
    )
    assert answer.status in (409, 504), f"waiting for it: {answer}"
    assert "disk" in answer.text, f"the answer does not say why: {answer}"
    cluster.api("PATCH", "/v1/nodes/n2", {"labels": {"disk": "ssd"}})
    child = cluster.wait_state("picky", "running")
    assert (child["node"], child["waiting_for"]) == ("n2", "nothing"), "the node that fits"
    cluster.put(cluster.witness_spec("other", "beat=250", placement={"require": ["disk != ssd"]}))
    assert cluster.child("other")["node"] != "n2", "`disk != ssd` was put on an ssd"
    cluster.api("PATCH", "/v1/nodes/n1", {"eligible": False})
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": False})
    cluster.put(cluster.witness_spec("late", "beat=250"))
    assert cluster.child("late")["node"] == "n2", "the only eligible node"
    spec = {"name": "nowhere", "command": ["/bin/true"], "placement": {"require": ["disk == tape"]}}
    manifest = json.dumps({"children": [spec], "update": {}})
    done = cluster.run("apply", "-f", "-", "--wait", "--timeout", "3s", stdin=manifest)
    assert done.returncode == 5, f"a rollout that times out without a node: {done.stderr}"


@pytest.mark.timeout(120)
def test_one_apply_starts_and_spreads_a_thousand_children(cluster):
    began = time.monotonic()
    plan = cluster.apply(
        [{"name": "many", "count": 1000, "command": ["/bin/sleep", "100000"]}], application="fleet"
    )
    applied = time.monotonic() - began
    assert [step["count"] for step in plan["plan"]] == [1000]
    children = cluster.wait_all_running(1000, 60)
    took = time.monotonic() - began
    remark(
        f"applied in {applied * 1000:.0f} ms, all running after {took:.2f} s: "
        f"{1000 / took:.0f} a second"
    )
    spread = {node: sum(child["node"] == node for child in children) for node in ("n1", "n2", "n3")}
    assert max(spread.values()) - min(spread.values()) <= 2, f"not spread: {spread}"
    assert len({child["pid"] for child in children}) == 1000, "distinct pids"
    again = cluster.apply(
        [{"name": "many", "count": 1000, "command": ["/bin/sleep", "100000"]}], application="fleet"
    )
    assert all(
        step["action"] == "none" for step in again["plan"]
    ), "the second apply changes something"
    emptied = cluster.api(
        "POST",
        "/v1/apply",
        {"application": "fleet", "prune": True, "allow_empty": True, "children": []},
    )
    assert [(step["action"], step["previous_count"]) for step in emptied["plan"]] == [
        ("delete", 1000)
    ], "the steps that delete"
    wait_until("all are gone", lambda: not cluster.children(), 60 * cluster.slow, 0.2)


@pytest.mark.cluster(servers=1, agents=2)
def test_an_apply_is_all_or_nothing(cluster):
    cluster.put({"name": "there", "command": ["/bin/sleep", "1000"]})
    manifest = [{"name": f"good-{i}", "command": ["/bin/sleep", "1000"]} for i in range(5)]
    problem = cluster.api(
        "POST", "/v1/apply", {"children": manifest + [{"name": "bad", "command": []}]}, status=400
    )
    assert problem["field"] == "/children/5/command"
    assert [child["spec"]["name"] for child in cluster.children()] == [
        "there"
    ], "children after a refused apply"
    cluster.api("PUT", "/v1/applications/small", {"name": "small", "max_children": 3}, status=201)
    problem = cluster.api(
        "POST", "/v1/apply", {"application": "small", "children": manifest}, status=409
    )
    assert problem["code"] == "limit", "code past max_children"
    assert len(cluster.children()) == 1, "children after an apply past the limit"
    plan = cluster.api(
        "POST", "/v1/apply?dry_run", {"application": "small", "children": manifest[:3]}
    )["plan"]
    assert [step["action"] for step in plan] == ["create"] * 3, "a dry run's plan"
    assert len(cluster.children()) == 1, "children after a dry run"
    cluster.api("POST", "/v1/apply", {"application": "small", "children": manifest[:3]})
    problem = cluster.api(
        "POST",
        "/v1/applications/small/children",
        {"name": "one-more", "command": ["/bin/sleep", "1000"]},
        status=409,
    )
    assert problem["code"] == "limit", "code of start_child past max_children"
    # A child makes room when it goes.
    cluster.api("DELETE", "/v1/children/good-0?wait=stopped", status=200)
    cluster.api(
        "POST",
        "/v1/applications/small/children",
        {"name": "one-more", "command": ["/bin/sleep", "1000"]},
        status=201,
    )
    problem = cluster.api(
        "POST",
        "/v1/applications/default/children",
        {"name": "one-more", "command": ["/bin/true"]},
        status=409,
    )
    assert problem["code"] == "exists", "code of a name that is taken"
    cluster.wait_state("good-1", "running")
    plan = cluster.api(
        "POST", "/v1/apply", {"application": "small", "prune": True, "children": manifest[1:2]}
    )["plan"]
    assert {step["name"]: step["action"] for step in plan} == {
        "good-1": "none",
        "good-2": "delete",
        "one-more": "delete",
    }, "the plan of a pruning apply"
    counts = wait_until(
        "pruned",
        lambda: (lambda c: c if c["specs"] == 1 else None)(
            cluster.api("GET", "/v1/applications/small")["counts"]
        ),
    )
    assert (counts["specs"], counts["active"]) == (1, 1), "counts of the application"
    cluster.api("DELETE", "/v1/applications/small?forget&force", status=(200, 202, 204))
    wait_until(
        "the application is gone", lambda: cluster.get("/v1/applications/small").status == 404
    )
    assert [child["spec"]["name"] for child in cluster.children()] == [
        "there"
    ], "children in the end"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_a_flapping_node_is_chosen_last_until_it_is_uncordoned(cluster):
    def wait_node(condition):
        wait_until("the state of n1", lambda: condition(cluster.node("n1")))

    while cluster.node("n1")["condition"] != "unreliable":
        agent = cluster.kill("agent-n1", signal.SIGSTOP)
        wait_node(lambda node: node["state"] == "lost")
        condition = cluster.node("n1")["condition"]
        os.kill(agent, signal.SIGCONT)
        wait_node(lambda node: node["state"] == "ready" and node["condition"] == condition)
    assert "lost repeatedly" in cluster.node("n1")["reason"], f"the reason: {cluster.node('n1')}"
    assert "brood node uncordon n1" in cluster.run("status").stdout, "status is silent"
    for name in ("a", "b"):
        cluster.put(cluster.witness_spec(name))
        assert cluster.child(name)["node"] == "n2", f"the node of {name}"
    cluster.put(cluster.witness_spec("apart", placement={"apart_from": ["a"]}))
    assert cluster.child("apart")["node"] == "n1", "the only node that fits"
    assert cluster.run("uncordon", "n1").returncode == 0
    cluster.put(cluster.witness_spec("c"))
    assert cluster.child("c")["node"] == "n1", "the node with the fewest children"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_release_that_has_no_node_to_run_on_has_not_succeeded(cluster):
    entry = {"name": "gpu", "count": "per_node", "command": ["/bin/sleep", "1000"]}
    manifest = {"children": [entry | {"placement": {"require": ["gpu"]}}]}
    done = cluster.run("apply", "-f", "-", stdin=json.dumps(manifest))
    assert done.returncode == 0 and "no node matches" in done.stderr, f"the apply: {done}"
