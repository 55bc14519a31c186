"""Placement over time: rebalancing, nodes that are avoided, and an agent that leaves. Also names
for processes that brood does not run."""

import json
import os
import signal
import time

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import assert_stays, process_alive, remark, wait_until
from tests.lib.programs import connect
from tests.system.e2e.servers.test_failover import SLOW_TIMERS


def event_types(cluster, topic, server=1):
    """A follower has them a moment later."""
    return [event["type"] for event in cluster.events(query=f"topic={topic}", server=server)]


def by_node(cluster):
    """How many are on each node; one that is on its way is on none."""
    counts = {"n1": 0, "n2": 0, "n3": 0}
    for child in cluster.children():
        if child["node"] is not None:
            counts[child["node"]] += 1
    return counts


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, restart=False)
def test_an_agent_that_is_stopped_hands_all_its_children_over(cluster):
    """100 children; SIGTERM to one of three agents: 100 run elsewhere, none is lost, none twice."""
    cluster.apply([cluster.witness_spec("w", "beat=250", "stop-ms=50", count=100)])
    before = cluster.wait_all_running(100, 60)
    mine = [child for child in before if child["node"] == "n2"]
    assert len(mine) >= 25, f"only {len(mine)} of 100 on n2"
    wait_until("they take the signal", lambda: all(cluster.starts(child["name"]) for child in mine))
    began = time.monotonic()
    cluster.kill("warden-n2", signal.SIGTERM)

    def away():
        now = cluster.children("state=running")
        return len(now) == 100 and all(child["node"] != "n2" for child in now)

    wait_until("all 100 run on the other nodes", away, 60 * cluster.slow, 0.1)
    remark(f"{len(mine)} children ran elsewhere {time.monotonic() - began:.1f} s after SIGTERM")
    wait_until("n2 has left", lambda: cluster.node("n2")["state"] == "left")
    assert not any(
        process_alive(child["pid"]) for child in mine
    ), "processes are left of the agent that was stopped"
    now = {child["spec"]["name"]: child for child in cluster.children()}
    assert len(now) == 100, "children in the end"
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


def wait_rebalanced(cluster):
    wait_until(
        "the rebalance is done",
        lambda: not cluster.api("GET", "/v1/cluster")["rebalancing"],
        every=0.1,
    )
    cluster.wait_all_running(len(cluster.children()))


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3)
def test_a_rebalance_makes_exactly_the_moves_of_its_dry_run(cluster):
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": False})
    cluster.apply(
        [
            cluster.witness_spec("w", "beat=250", "stop-ms=50", count=12),
            cluster.witness_spec("once", "beat=250", restart="temporary", count=2),
        ]
    )
    before = {child["spec"]["name"]: child for child in cluster.wait_all_running(14)}
    assert (
        cluster.api("POST", "/v1/rebalance?dry_run")["moves"] == []
    ), "moves to a node that takes none"
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": True})
    plan = cluster.api("POST", "/v1/rebalance?dry_run", server=2)
    assert {(move["to"], move["name"][:2]) for move in plan["moves"]} == {
        ("n3", "w-")
    }, "where to, and whom"
    assert len(plan["moves"]) == 4
    assert_stays("children on n3 after a dry run", lambda: by_node(cluster)["n3"], 0.5, equal_to=0)
    began = time.monotonic()
    assert cluster.api("POST", "/v1/rebalance", status=202, server=3)["moves"] == plan["moves"]
    wait_until(
        "n3 has its share", lambda: by_node(cluster) == {"n1": 5, "n2": 5, "n3": 4}, every=0.1
    )
    assert list(cluster.api("GET", "/v1/applications/default")["counts"]["by_node"].items()) == [
        ("n1", 5),
        ("n2", 5),
        ("n3", 4),
    ]
    wait_rebalanced(cluster)
    remark(f"4 children moved in {time.monotonic() - began:.1f} s")
    moved = {move["name"] for move in plan["moves"]}
    for child in cluster.children():
        name = child["spec"]["name"]
        assert (child["pid"] != before[name]["pid"]) == (
            name in moved
        ), f"{name} has another process"
    assert cluster.run("rebalance", "--dry-run", "-o", "name").stdout == "", "what is left to move"
    wait_until(
        "its events are there",
        lambda: event_types(cluster, "cluster")[-2:] == ["rebalance_started", "rebalance_done"],
    )


# With these timers the leader stays although its followers are frozen for a moment.
@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, server_flags=SLOW_TIMERS, agents=2)
def test_a_rebalance_names_its_moves_although_they_begin_before_it_answers(cluster):
    cluster.api("PATCH", "/v1/nodes/n2", {"eligible": False})
    cluster.apply([cluster.witness_spec("w", count=2)])
    cluster.wait_all_running(2)
    cluster.api("PATCH", "/v1/nodes/n2", {"eligible": True})
    plan = cluster.api("POST", "/v1/rebalance?dry_run")["moves"]
    assert [move["to"] for move in plan] == ["n2"], "where to"
    mover = cluster.child(plan[0]["name"])
    leader = cluster.server(cluster.wait_leader())
    followers = [server for server in cluster.running() if server is not leader]
    for server in followers:
        server.freeze()
        os.waitid(os.P_PID, server.process.pid, os.WSTOPPED)
    connection = connect(leader.http, 10 * cluster.slow)
    connection.request("POST", "/v1/rebalance")
    # Its one HTTP thread has read the request no later than in the turn that answers the first of
    # these.
    for _ in range(2):
        leader.get("/livez")
    with leader.thread_halted("http"):
        for server in followers:
            server.thaw()
        wait_until(
            "the move has begun",
            lambda: followers[0].get(f"/v1/children/{mover['name']}?stale").json["modify_index"]
            > mover["modify_index"],
        )
    answer = connection.getresponse()
    assert (answer.status, json.load(answer)["moves"]) == (202, plan)


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3)
def test_an_automatic_rebalance_survives_a_leader_change(cluster):
    cluster.run("rebalance", "--policy", "on_join")
    assert cluster.get("/v1/cluster").json["rebalance"] == "on_join", "the setting"
    cluster.apply([cluster.witness_spec("w", "beat=250", "stop-ms=700", count=12)])
    cluster.wait_all_running(12)
    cluster.kill("warden-n3", signal.SIGTERM)  # and is started again a second later
    wait_until("nothing is left on n3", lambda: by_node(cluster)["n3"] == 0, every=0.02)
    wait_until(
        "it is being evened out",
        lambda: cluster.api("GET", "/v1/cluster")["rebalancing"],
        every=0.02,
    )
    leader = cluster.leader()
    cluster.kill(f"server-{leader}")
    wait_until(
        "all nodes have their share",
        lambda: by_node(cluster) == {"n1": 4, "n2": 4, "n3": 4},
        60 * cluster.slow,
        0.1,
    )
    wait_rebalanced(cluster)


@pytest.mark.cluster(servers=1)
@pytest.mark.timeout(120)
def test_a_node_is_avoided_if_several_children_fail_only_there(cluster):
    cluster.apply(
        [
            {
                "name": f"c-{number}",
                "restart_limit": {"max": 1, "within_ms": 60000},
                "backoff": {"initial_ms": 50},
                "placement": {"prefer": ["good == no"]},
                "command": ["/bin/sh", "-c", "[ $BROOD_NODE != n2 ] || exit 3; exec sleep 100000"],
            }
            for number in range(4)
        ]
    )
    cluster.wait_all_running(4)
    cluster.api("PATCH", "/v1/nodes/n2", {"labels": {"good": "no"}})
    for number in range(4):  # to the node where they would rather be
        cluster.request("POST", f"/v1/children/c-{number}/move", {"node": "n2"})
    node = wait_until(
        "the node is avoided",
        lambda: (lambda n: n if n["condition"] == "children_fail" else None)(cluster.node("n2")),
        60 * cluster.slow,
        0.1,
    )
    assert (node["eligible"], node["state"]) == (True, "ready")
    assert "run on other nodes" in node["reason"], f"the node's reason: {node['reason']!r}"
    assert node["penalty"] >= 24, f"the node's penalty: {node['penalty']}"
    wait_until(
        "all run on other nodes",
        lambda: all(c["state"] == "running" and c["node"] != "n2" for c in cluster.children()),
    )
    fits = {fit["node"]: fit for fit in cluster.api("GET", "/v1/children/c-0?explain")["nodes"]}
    assert fits["n2"]["penalty"] > 0 and fits["n1"]["penalty"] == 0, f"penalties of c-0: {fits}"
    wait_until("an event says so", lambda: "condition" in event_types(cluster, "node"))
    cluster.api("PATCH", "/v1/nodes/n2", {"eligible": True})
    node = cluster.node("n2")
    assert (node["condition"], node["eligible"], node["penalty"]) == (
        "none",
        True,
        0,
    ), "the node, once somebody has looked at it"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=2)
def test_a_changed_constraint_moves_a_child_but_a_changed_label_does_not(cluster):
    """The plan says so first. A node that gets other labels stops nobody: what runs there names the
    command that moves it."""
    for node, zone in (("n1", "a"), ("n2", "b")):
        cluster.api("PATCH", f"/v1/nodes/{node}", {"labels": {"zone": zone}})

    def manifest(zone):
        return {
            "application": "shop",
            "children": [
                {
                    "name": "web",
                    "command": ["/bin/sleep", "100000"],
                    "placement": {"require": [f"zone == {zone}"]},
                }
            ],
        }

    cluster.api("POST", "/v1/apply", manifest("a"))
    wait_until("it runs in zone a", lambda: cluster.child("web")["state"] == "running")
    assert cluster.child("web")["node"] == "n1"
    step = cluster.api("POST", "/v1/apply?dry_run", manifest("b"))["plan"][0]
    assert (step["restarts"], step["moves"]) == (True, True), "what the plan says"
    assert (
        "'n1'" in step["reason"] and "zone == b" in step["reason"]
    ), f"the plan's reason: {step['reason']!r}"
    cluster.api("POST", "/v1/apply", manifest("b"))
    wait_until(
        "it runs in zone b",
        lambda: (cluster.child("web")["node"], cluster.child("web")["state"]) == ("n2", "running"),
    )
    cluster.api("PATCH", "/v1/nodes/n2", {"labels": {"zone": "c"}})
    cluster.api("PATCH", "/v1/nodes/n1", {"labels": {"zone": "b"}})
    child = cluster.child("web")
    assert (child["node"], child["state"]) == (
        "n2",
        "running",
    ), "the child on a node with other labels"
    assert "'brood child move web'" in child["reason"], f"its reason: {child['reason']!r}"
    assert cluster.run("move", "web").returncode == 0, "brood child move"
    assert (cluster.child("web")["node"], cluster.child("web")["reason"]) == (
        "n1",
        "",
    ), "where it is then"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_child_can_be_recreated_while_its_predecessor_is_stopping(cluster):
    """What is removed may take its time to stop; who makes it again at once does not have to
    know."""
    slow = cluster.witness_spec("web", "stop-ms=5000", shutdown_ms=30000)
    cluster.put(slow)
    wait_until("it takes the signal", lambda: cluster.starts("web"))
    cluster.api("DELETE", "/v1/children/web", status=202)
    successor = cluster.api("PUT", "/v1/children/web", slow, status=201)
    assert (successor["state"], successor["desired"]) == ("stopping", "running"), "the new one"
    cluster.api("DELETE", "/v1/children/web", status=202)
    done = cluster.run("run", "web", "--", "/bin/sleep", "100000")
    assert done.returncode == 0, f"brood run: {done.stderr}"
    assert cluster.child("web")["spec"]["command"] == ["/bin/sleep", "100000"], "what runs"


# ------------------------------------------------------------ names


def whereis(cluster, name, server=1):
    return cluster.get(f"/v1/names/{name}", server=server)


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, agents=1)
def test_an_external_name_expires_unless_it_is_refreshed(cluster):
    body = {"address": "10.0.0.9", "ports": {"sql": 5432}, "meta": {"team": "a"}, "ttl_ms": 600000}
    cluster.api("PUT", "/v1/names/db", body, status=201, server=2)
    for server in (1, 2, 3):
        place = wait_until("it is known", lambda s=server: whereis(cluster, "db", s).json)
        assert (
            place["external"],
            place["address"],
            place["ports"],
            place["meta"],
            place["state"],
        ) == (
            True,
            "10.0.0.9",
            {"sql": 5432},
            {"team": "a"},
            "running",
        ), f"what server {server} says"
    assert (
        "10.0.0.9" in cluster.run("name", "show", "db").stdout
    ), "brood name show does not say where"
    # One name, one owner.
    problem = cluster.api("PUT", "/v1/children/db", {"command": ["/bin/true"]}, status=409)
    assert (problem["code"], problem["field"]) == (
        "exists",
        "/name",
    ), "a child under a registered name"
    problem = cluster.api(
        "POST", "/v1/apply", {"children": [{"name": "db", "command": ["/bin/true"]}]}, status=409
    )
    assert problem["code"] == "exists", "a manifest with a registered name"
    cluster.put({"name": "web", "command": ["/bin/sleep", "100000"]})
    problem = cluster.api("PUT", "/v1/names/web", body, status=409)
    assert (problem["code"], problem["child"]["spec"]["name"]) == (
        "exists",
        "web",
    ), "a name that a child has"
    assert (
        cluster.request("PUT", "/v1/names/db", body, headers={"If-None-Match": "*"}).status == 412
    ), "create only"
    # While it is refreshed it stays, also when the leader goes.
    leader = cluster.wait_leader()
    body["ttl_ms"] = 3000
    cluster.api("PUT", "/v1/names/cache", body, status=201)
    index = whereis(cluster, "cache").headers["ETag"]
    cluster.kill(f"server-{leader}")
    ending = time.monotonic() + 5
    survivor = 1 + leader % 3
    while time.monotonic() < ending:
        refreshed = time.monotonic()
        wait_until(
            "it is refreshed",
            lambda: cluster.request(
                "PUT", "/v1/names/cache", body, server=survivor, timeout=2
            ).status
            == 200,
        )
        time.sleep(0.5)
    answer = whereis(cluster, "cache", survivor)
    assert (answer.status, answer.headers["ETag"]) == (
        200,
        index,
    ), "after refreshes nothing has changed"
    # And is gone when it is not.
    wait_until("it is gone", lambda: whereis(cluster, "cache", survivor).status == 404, every=0.05)
    took = time.monotonic() - refreshed
    assert took >= 2.99, f"it went after {took:.2f} s"
    remark(f"gone {took:.2f} s after the last refresh, of a ttl of 3 s")
    wait_until(
        "its events are there",
        lambda: event_types(cluster, "name", survivor) == ["registered", "registered", "expired"],
    )
    cluster.put({"name": "cache", "command": ["/bin/sleep", "100000"]})


@pytest.mark.cluster(servers=1, agents=1)
def test_the_cli_registers_and_unregisters_an_external_name(cluster):
    done = cluster.run(
        "register", "mail", "10.0.0.8", "--port", "smtp=25", "--meta", "team=b", "--ttl", "1m"
    )
    assert done.returncode == 0, f"register: {done.stderr}"
    place = whereis(cluster, "mail").json
    assert (place["ports"], place["meta"], place["ttl_ms"]) == (
        {"smtp": 25},
        {"team": "b"},
        60000,
    ), "what was registered"
    assert cluster.run("register", "mail", "10.0.0.8", "--create").returncode == 4
    done = cluster.run("name", "rm", "mail", "-o", "json")
    assert (done.returncode, done.stdout) == (
        0,
        '{"name":"mail","action":"delete"}\n',
    ), "name rm"
    assert cluster.run("name", "show", "mail").returncode == 3, "name show of what has gone"
    assert cluster.run("name", "rm", "mail").returncode == 3, "name rm of what has gone"
    cluster.put({"name": "web", "command": ["/bin/sleep", "100000"]})
    assert cluster.run("name", "rm", "web").returncode == 4, "name rm of a child"
    check = cluster.api("PUT", "/v1/names/mail?dry_run", {"address": "10.0.0.8"})
    assert check["action"] == "create", "a dry run"
    assert whereis(cluster, "mail").status == 404, "after a dry run"


@pytest.mark.cluster(servers=1, agents=2, restart=False)
def test_placement_obeys_same_node_as_and_memory_limits(cluster):
    def run(name, *flags):
        return cluster.run("run", name, "--no-wait", *flags, "--", "/bin/sleep", "100000")

    def runs_on(name, node):
        child = cluster.child(name)
        return child["state"] == "running" and child["node"] == node

    said = run("typo", "--dry-run", "--prefer", "dsik == ssd", "--require", "node == n9").stderr
    assert "no node has the label 'dsik'" in said and "node 'n9' not found" in said, said
    assert "'db', which does not exist" in run("vip", "--same-node-as", "db").stderr, "a warning"
    most = cluster.node("n2")["memory_bytes"] * 2 // 3
    run("db", "--prefer", "node == n2", "--memory", str(most))
    wait_until("vip runs beside db", lambda: runs_on("vip", "n2"))
    assert cluster.node("n2")["memory_committed_bytes"] == most, "what is committed"
    assert "MEMORY" in cluster.run("nodes").stdout, "the table of nodes has the memory"

    run("batch", "--require", "node == n2", "--memory", str(most))
    wait_until(
        "batch lacks memory",
        lambda: "not enough memory: it needs" in cluster.child("batch")["reason"],
    )
    cluster.api("POST", "/v1/children/vip/move", {"node": "n1"}, (409,))
    cluster.api("POST", "/v1/children/db/move", {"node": "n1"})
    wait_until("vip follows", lambda: runs_on("vip", "n1"))
    wait_until("batch gets the memory", lambda: runs_on("batch", "n2"))
    cluster.api("POST", "/v1/children/db/move", {"node": "n2"}, (409,))
    cluster.api("PATCH", "/v1/nodes/n1", {"labels": {"node": "n2"}}, (400, 422))
