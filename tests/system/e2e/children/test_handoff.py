"""State handoff: a child's state follows it when it moves, even if processes die meanwhile."""

import os
import signal

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.handoffs import event_types, handoff_records, handoff_spec, timeline
from tests.lib.harness import expect, expect_equal, process_alive, remark, wait_until


def move(cluster, name, to, wait=True):
    query = f"?wait=running&timeout_ms={int(30000 * cluster.slow)}" if wait else ""
    return cluster.api(
        "POST", f"/v1/children/{name}/move{query}", {"node": to}, timeout=40 * cluster.slow
    )


def wait_heir(cluster, name, seconds=30):
    """Until it runs, and has what was handed over last; returns the child."""

    def there():
        child = cluster.child(name)
        if child["state"] != "running" or child["handoff"] is not None:
            return None
        handed = handoff_records(cluster, name, "handed")
        given = handoff_records(cluster, name, "given")
        return child if given and given[-1] == (child["fence"], handed[-1][1]) else None

    return wait_until(f"{name} runs with what was handed over", there, seconds * cluster.slow, 0.05)


def other(node):
    return "n2" if node == "n1" else "n1"


@pytest.mark.cluster(servers=1)
@pytest.mark.timeout(90)
def test_a_moved_child_receives_its_handoff_state(cluster):
    child = cluster.put(handoff_spec(cluster, "heir"))
    moved = move(cluster, "heir", other(child["node"]))
    expect_equal(moved["node"], other(child["node"]), "where it runs")
    wait_heir(cluster, "heir")
    expect_equal(
        timeline(cluster, "heir"),
        ["handoff_begun", "handoff_exported", "handoff_delivered"],
        "its timeline",
    )
    given = handoff_records(cluster, "heir", "given")
    expect_equal(len(given), 1, "how often it was given its state")
    # A crash after that starts it anew, without the state of then.
    os.kill(moved["pid"], signal.SIGKILL)
    wait_until(
        "it was started again",
        lambda: cluster.child("heir")["fence"] > moved["fence"]
        and cluster.child("heir")["state"] == "running",
    )
    expect_equal(
        handoff_records(cluster, "heir", "given"), given, "what it was given after a crash"
    )
    # As large as is allowed, and each byte of it two on the wire.
    cluster.put(handoff_spec(cluster, "large", "size=32000"))
    move(cluster, "large", other(cluster.child("large")["node"]))
    wait_heir(cluster, "large")


@pytest.mark.timeout(120)
def test_a_drained_node_hands_the_state_of_its_children_over(cluster):
    for i in range(8):
        cluster.put(
            handoff_spec(cluster, f"heir-{i}", placement={"prefer": []}, **{"shutdown_ms": 3000})
        )
    mine = [child["spec"]["name"] for child in cluster.children() if child["node"] == "n1"]
    expect(mine, "none is on n1")
    cluster.put(handoff_spec(cluster, "stays", "answer=ignore"))
    if cluster.child("stays")["node"] != "n1":
        move(cluster, "stays", "n2" if cluster.child("stays")["node"] != "n2" else "n3")
    cluster.api("POST", "/v1/nodes/n1/drain", {"deadline_ms": 10000}, status=(200, 202))
    wait_until("the node is drained", lambda: cluster.node("n1")["state"] == "drained")
    for name in mine:
        child = wait_heir(cluster, name)
        expect(child["node"] != "n1", f"{name} is on the drained node")
    expect(
        cluster.wait_state("stays", "running")["node"] != "n1",
        "one that would stay is on the drained node",
    )
    remark(f"{len(mine)} children with their states")


@pytest.mark.cluster(servers=1)
@pytest.mark.timeout(120)
def test_a_child_can_skip_decline_ignore_or_delay_a_handoff(cluster):
    specs = {
        "restart": handoff_spec(cluster, "restart", "answer=restart"),
        "ignore": handoff_spec(cluster, "ignore", "answer=ignore"),
        "nothing": handoff_spec(cluster, "nothing", "answer=nothing", handoff_timeout_ms=700),
        "leave": handoff_spec(cluster, "leave", "answer=leave"),
        "unasked": handoff_spec(cluster, "unasked", handoff_timeout_ms=0),
    }
    for name, spec in specs.items():
        before = cluster.put(spec)
        after = move(cluster, name, other(before["node"]))
        expect_equal(
            after["node"] == before["node"], name == "ignore", f"whether {name} has stayed"
        )
        if name == "ignore":
            expect_equal(after["pid"], before["pid"], "the pid of one that stays")
            expect(
                "declined" in after["handoff_reason"],
                f"why it was not moved: {after['handoff_reason']!r}",
            )
        if name == "leave":
            wait_heir(cluster, name)
        else:
            expect(
                not handoff_records(cluster, name, "given") if name != "unasked" else True,
                f"{name} was given a state",
            )
    # One that takes its time to read: that is said, and it is given its state when it does.
    late = cluster.put(handoff_spec(cluster, "late", "read-after=4000", handoff_timeout_ms=2000))
    wait_until("it has said that it started", lambda: cluster.starts("late"))
    wait_until("it reads its channel", lambda: handoff_records(cluster, "late", "reading"))
    move(cluster, "late", other(late["node"]))
    wait_until("it is said", lambda: cluster.child("late")["handoff_reason"])
    wait_heir(cluster, "late")
    expect_equal(
        timeline(cluster, "late"),
        ["handoff_begun", "handoff_exported", "handoff_failed", "handoff_delivered"],
        "the timeline of one that reads late",
    )
    expect_equal(cluster.child("late")["handoff_reason"], None, "its trouble in the end")
    expect_equal(
        timeline(cluster, "restart"),
        ["handoff_begun", "handoff_restart"],
        "the timeline of one without a state",
    )
    expect_equal(
        timeline(cluster, "ignore"),
        ["handoff_begun", "handoff_ignored"],
        "the timeline of one that stays",
    )
    expect_equal(
        timeline(cluster, "nothing"),
        ["handoff_begun", "handoff_failed"],
        "the timeline of one that is silent",
    )
    expect_equal(timeline(cluster, "unasked"), [], "the timeline of one that is not asked")


def wait_rebalanced(cluster):
    wait_until(
        "the rebalance is done",
        lambda: not cluster.api("GET", "/v1/cluster")["rebalancing"],
        60 * cluster.slow,
        0.1,
    )
    cluster.wait_all_running(len(cluster.children()))


@pytest.mark.cluster(servers=1)
@pytest.mark.timeout(120)
def test_a_rebalance_hands_off_state_and_skips_a_child_that_declines(cluster):
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": False})
    # The first on its node, and so the first of it to be asked.
    cluster.put(handoff_spec(cluster, "aloof", "answer=ignore"))
    cluster.apply([handoff_spec(cluster, "heir", count=5)])
    before = {child["spec"]["name"]: child for child in cluster.wait_all_running(6)}
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": True})
    plan = cluster.api("POST", "/v1/rebalance", status=202)["moves"]
    expect_equal(
        {(move["from"], move["to"]) for move in plan},
        {("n1", "n3"), ("n2", "n3")},
        "from where to where",
    )
    expect(
        "aloof" in [move["name"] for move in plan],
        f"one that would stay is not asked to move: {plan}",
    )
    wait_rebalanced(cluster)
    now = {child["spec"]["name"]: child for child in cluster.children()}
    moved = [name for name, child in now.items() if child["pid"] != before[name]["pid"]]
    expect_equal(
        sorted(child["node"] for child in now.values()),
        ["n1", "n1", "n2", "n2", "n3", "n3"],
        "nodes in the end",
    )
    expect_equal(
        {before[name]["node"] for name in moved}, {"n1", "n2"}, "the nodes of those that were moved"
    )
    for name, child in now.items():
        expect_equal(
            child["node"], "n3" if name in moved else before[name]["node"], f"the node of {name}"
        )
        if name in moved:
            wait_heir(cluster, name)
            expect_equal(
                [fence for fence, _ in handoff_records(cluster, name, "handed")],
                [before[name]["fence"]],
                f"who handed {name} over",
            )
            expect_equal(
                timeline(cluster, name),
                ["handoff_begun", "handoff_exported", "handoff_delivered"],
                f"the timeline of {name}",
            )
        elif name != "aloof":
            expect_equal(timeline(cluster, name), [], f"the timeline of {name}, which was to stay")
    expect("aloof" not in moved, "one that chose to stay was moved")
    expect_equal(
        timeline(cluster, "aloof"),
        ["handoff_begun", "handoff_ignored"],
        "the timeline of one that stays",
    )
    expect(
        "declined" in now["aloof"]["handoff_reason"],
        f"why it was not moved: {now['aloof']['handoff_reason']!r}",
    )
    remark(f"{' and '.join(moved)} have their states")


@pytest.mark.cluster(servers=1)
@pytest.mark.timeout(120)
def test_a_rebalance_waits_for_the_answer_of_a_child_and_moves_no_other_in_its_place(cluster):
    cluster.api("PATCH", "/v1/nodes/n2", {"eligible": False})
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": False})
    cluster.apply(
        [handoff_spec(cluster, "heir", "answer-after=7000", count=2, handoff_timeout_ms=60000)]
    )
    before = {child["spec"]["name"]: child for child in cluster.wait_all_running(2)}
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": True})
    plan = cluster.api("POST", "/v1/rebalance", status=202)["moves"]
    expect_equal([move["to"] for move in plan], ["n3"], "where to")
    goes, stays = plan[0]["name"], next(name for name in before if name != plan[0]["name"])
    wait_until("it was asked", lambda: handoff_records(cluster, goes, "asked"))
    expect_equal(
        cluster.api("POST", "/v1/rebalance?dry_run")["moves"],
        [],
        "what is left to move while it is asked",
    )
    wait_until("it has answered", lambda: handoff_records(cluster, goes, "handed"))
    rebalancing, mover = cluster.api("GET", "/v1/cluster")["rebalancing"], cluster.child(goes)
    expect(
        rebalancing or (mover["node"], mover["state"]) == ("n3", "running"),
        "the rebalance is said to be done before its only move is",
    )
    expect_equal(wait_heir(cluster, goes)["node"], "n3", "where it runs")
    wait_rebalanced(cluster)
    after = cluster.child(stays)
    expect_equal((after["pid"], after["node"]), (before[stays]["pid"], "n1"), "the other one")
    expect_equal(timeline(cluster, stays), [], "the timeline of the other one")


def reach(cluster, name, what, question):
    return wait_until(f"{name}: {what}", lambda: question(cluster.child(name)), every=0.02)


def before_its_start(cluster, name, child, to):
    # Not the agent: a node that falls silent is given nothing.
    cluster.kill(f"warden-{to}", signal.SIGSTOP)
    move(cluster, name, to, wait=False)
    reach(cluster, name, "it is given to the node", lambda c: c["node"] == to)
    expect_equal(cluster.child(name)["pid"], None, "the pid of what was not started")
    cluster.kill_node(to)


def before_it_is_ready(cluster, name, child, to):
    move(cluster, name, to, wait=False)
    reach(cluster, name, "it is started there", lambda c: c["node"] == to and c["pid"])
    expect_equal(cluster.child(name)["state"], "starting", "the state before it is ready")
    cluster.kill_node(to)


def before_the_delivery(cluster, name, child, to):
    move(cluster, name, to, wait=False)
    reach(cluster, name, "it is ready there", lambda c: c["node"] == to and c["state"] == "running")
    expect_equal(cluster.child(name)["handoff"], "exported", "the state that it has not read")
    cluster.kill_node(to)


STEPS = [
    (before_its_start, [], {}),
    (before_it_is_ready, [], {"ready": {"stable_ms": 1500}}),
    (before_the_delivery, ["read-after=1500"], {}),
]


def die_at_each_step(cluster):
    for step, options, fields in STEPS:
        name = step.__name__.replace("_", "-")
        child = cluster.put(handoff_spec(cluster, name, *options, **fields))
        to = other(child["node"])
        step(cluster, name, child, to)
        found = wait_heir(cluster, name, 40)
        expect_equal(
            len(handoff_records(cluster, name, "handed")),
            1,
            f"{name}: how often it handed its state over",
        )
        remark(f"{name}: now on {'the same node' if found['node'] == to else 'another node'}")
        yield to


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=1, lease_ms=SHORT_LEASE_MS)
def test_a_target_that_dies_at_any_step_and_comes_back_does_not_lose_the_state(cluster):
    for to in die_at_each_step(cluster):
        wait_until(
            "the node is back",
            lambda n=to: cluster.node(n)["state"] == "ready" and cluster.pid(f"agent-{n}"),
        )


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=1, agents=5, lease_ms=SHORT_LEASE_MS, restart=False)
def test_a_target_that_dies_at_any_step_for_good_does_not_lose_the_state(cluster):
    dead = set()
    for step, options, fields in STEPS:
        name = step.__name__.replace("_", "-")
        child = cluster.put(handoff_spec(cluster, name, *options, **fields))
        to = next(
            node for node in ("n1", "n2", "n3", "n4", "n5") if node not in dead | {child["node"]}
        )
        step(cluster, name, child, to)
        dead.add(to)
        found = wait_heir(cluster, name, 40)
        expect(found["node"] not in dead, f"{name} runs on {found['node']}, which is dead")


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=1, lease_ms=SHORT_LEASE_MS)
def test_a_source_that_dies_after_the_answer_does_not_lose_the_state(cluster):
    child = cluster.put(handoff_spec(cluster, "heir", "stop-ms=3000"))
    to = other(child["node"])
    move(cluster, "heir", to, wait=False)
    reach(cluster, "heir", "its state is in the log", lambda c: c["handoff"] == "exported")
    cluster.kill_node(child["node"])
    expect_equal(wait_heir(cluster, "heir", 40)["node"], to, "where it runs")
    expect_equal(
        timeline(cluster, "heir"),
        ["handoff_begun", "handoff_exported", "handoff_delivered"],
        "its timeline",
    )


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=1, lease_ms=10000)
def test_a_handoff_survives_a_crash_of_either_agent(cluster):
    """Their wardens, and the children, live on."""
    child = cluster.put(handoff_spec(cluster, "asked", "answer-after=600"))
    move(cluster, "asked", other(child["node"]), wait=False)
    wait_until("it was asked", lambda: handoff_records(cluster, "asked", "asked"))
    cluster.kill(f"agent-{child['node']}")
    wait_heir(cluster, "asked")
    child = cluster.put(handoff_spec(cluster, "given", "read-after=1500"))
    to = other(child["node"])
    move(cluster, "given", to)
    cluster.kill(f"agent-{to}")
    wait_heir(cluster, "given")
    expect_equal(len(cluster.starts("given")), 2, "how often it was started")


@pytest.mark.timeout(180)
@pytest.mark.cluster(lease_ms=SHORT_LEASE_MS)
def test_a_leader_that_dies_at_any_step_does_not_lose_the_state(cluster):
    steps = {
        "asked": (
            ["answer-after=400"],
            {},
            lambda c, to: "handoff_begun" in timeline(cluster, "asked"),
        ),
        "exported": (
            ["stop-ms=400"],
            {},
            lambda c, to: "handoff_exported" in timeline(cluster, "exported"),
        ),
        "assigned": ([], {"ready": {"stable_ms": 600}}, lambda c, to: c["node"] == to),
        "running": (
            ["read-after=800"],
            {},
            lambda c, to: c["node"] == to and c["state"] == "running",
        ),
    }
    for name, (options, fields, reached) in steps.items():
        child = cluster.put(handoff_spec(cluster, name, *options, **fields))
        to = other(child["node"])
        move(cluster, name, to, wait=False)
        reach(cluster, name, "the step", lambda c, r=reached, t=to: r(c, t))
        leader = cluster.leader()
        cluster.kill(f"server-{leader}")
        wait_until("another leads", lambda gone=leader: cluster.leader() != gone)
        expect_equal(wait_heir(cluster, name, 40)["node"], to, f"{name}: where it runs")
        wait_until(
            "the server is back", lambda s=leader: cluster.get("/readyz", server=s).status == 200
        )


def freeze(cluster, node):
    """Its agent does nothing: to the servers it is cut off, while its warden and its children live
    on."""
    return cluster.kill(f"agent-{node}", signal.SIGSTOP)


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, lease_ms=SHORT_LEASE_MS)
def test_overlap_runs_two_instances_until_the_older_one_hands_off(cluster):
    cluster.may_overlap.add("twice")
    child = cluster.put(handoff_spec(cluster, "twice", partition="overlap"))
    expect(
        "overlap" in child["reason"],
        f"its status does not say what it gives up: {child['reason']!r}",
    )
    agent = freeze(cluster, child["node"])
    newer = wait_until(
        "it runs elsewhere as well",
        lambda: (
            lambda c: c
            if c["node"] not in (None, child["node"]) and c["state"] == "running"
            else None
        )(cluster.child("twice")),
    )
    expect(process_alive(child["pid"]), "the older one was stopped")
    expect(
        child["node"] in newer["reason"],
        f"the reason does not say where the older one is: {newer['reason']!r}",
    )
    os.kill(agent, signal.SIGCONT)
    wait_until("the older one is gone", lambda: not process_alive(child["pid"]))
    handed = handoff_records(cluster, "twice", "handed")
    expect_equal([fence for fence, _ in handed], [child["fence"]], "who has handed a state over")
    wait_until("the newer one has its state", lambda: handoff_records(cluster, "twice", "resolved"))
    expect_equal(
        handoff_records(cluster, "twice", "resolved"),
        [(newer["fence"], handed[0][1])],
        "who was given which state",
    )
    after = wait_until(
        "nothing waits",
        lambda: (lambda c: c if c["handoff"] is None else None)(cluster.child("twice")),
    )
    expect_equal((after["pid"], after["node"]), (newer["pid"], newer["node"]), "the newer one")
    expect(
        child["node"] not in after["reason"], f"it is said to live twice still: {after['reason']!r}"
    )
    types = event_types(cluster, "twice")
    for word in ("overlap", "conflict", "conflict_resolved", "handoff_delivered"):
        expect(word in types, f"'{word}' is not in its timeline: {types}")


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, lease_ms=SHORT_LEASE_MS)
def test_overlap_stops_the_older_instance_even_without_a_reply(cluster):
    cluster.may_overlap |= {"silent", "plain"}
    silent = cluster.put(
        handoff_spec(
            cluster,
            "silent",
            "answer=nothing",
            partition="overlap",
            handoff_timeout_ms=500,
            placement={"prefer": ["zone == a"]},
        )
    )
    # Without a channel there is nobody to ask.
    plain = cluster.put(cluster.witness_spec("plain", "beat=200", partition="overlap"))
    for child in (silent, plain):
        name = child["spec"]["name"]
        agent = freeze(cluster, child["node"])
        newer = wait_until(
            f"{name} runs elsewhere as well",
            lambda c=child, n=name: (
                lambda found: found
                if found["node"] not in (None, c["node"]) and found["state"] == "running"
                else None
            )(cluster.child(n)),
        )
        os.kill(agent, signal.SIGCONT)
        wait_until("the older one is gone", lambda c=child: not process_alive(c["pid"]))
        expect_equal(cluster.child(name)["pid"], newer["pid"], f"the pid of the newer {name}")
        wait_until("the node is ready", lambda c=child: cluster.node(c["node"])["state"] == "ready")
