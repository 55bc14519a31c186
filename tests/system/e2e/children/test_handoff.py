"""State handoff: a child's state survives planned stops, even if processes die meanwhile."""

import os
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.handoffs import event_types, handoff_records, handoff_spec, held, timeline
from tests.lib.harness import assert_stays, process_alive, remark, wait_until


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
    assert moved["node"] == other(child["node"]), "where it runs"
    wait_heir(cluster, "heir")
    assert timeline(cluster, "heir") == ["handoff_begun", "handoff_exported"]
    given = handoff_records(cluster, "heir", "given")
    assert len(given) == 1, "how often it was given its state"
    os.kill(moved["pid"], signal.SIGKILL)
    wait_until(
        "the process after a crash is given the same state",
        lambda: values(cluster, "heir", "given") == [given[0][1]] * 2,
    )
    # As large as is allowed, and each byte of it two on the wire.
    cluster.put(handoff_spec(cluster, "large", "size=32000"))
    move(cluster, "large", other(cluster.child("large")["node"]))
    wait_heir(cluster, "large")


def call(cluster, name):
    return cluster.api("POST", f"/v1/names/{name}/call?timeout_ms=30000", {}, timeout=40)


def act(cluster, path, body=None, status=200):
    """Returns the outcome of the request."""
    return cluster.api("POST", f"/v1/{path}?wait", body, status=status, timeout=60)["outcome"]


def brood(cluster, *arguments, code=0):
    done = cluster.run(*arguments)
    assert done.returncode == code, f"the exit code of {arguments} ({done.stderr})"


def values(cluster, name, word):
    return [value for _, value in handoff_records(cluster, name, word)]


@pytest.mark.cluster(servers=1, restart=False)
@pytest.mark.timeout(120)
def test_every_planned_stop_hands_off_and_says_why(cluster):
    spec = handoff_spec(cluster, "heir", ready={"type": "notify"})
    cluster.put(spec)
    stops = {
        "restart": lambda _: brood(cluster, "restart", "heir"),
        "release": lambda _: cluster.put(spec | {"env": {"RELEASE": "2"}}),
        "stop": lambda _: (brood(cluster, "stop", "heir"), brood(cluster, "start", "heir")),
        "drain": lambda node: brood(cluster, "drain", node),
        "shutdown": lambda node: cluster.kill(f"warden-{node}", signal.SIGTERM),
    }
    assert call(cluster, "heir") == 1, "the first reply"
    for count, (reason, stop) in enumerate(stops.items(), 2):
        before = cluster.child("heir")
        stop(before["node"])
        reach(cluster, "heir", "a new epoch", lambda c, b=before: c["epoch"] > b["epoch"])
        wait_heir(cluster, "heir")
        assert call(cluster, "heir") == count, f"the reply after the {reason}"
    assert values(cluster, "heir", "asked") == list(stops), "the reasons"
    brood(cluster, "restart", "heir", "--discard-state")
    assert call(cluster, "heir") == 1, "the reply after the state was discarded"
    assert values(cluster, "heir", "expects") == [None, *"11111", None], "BROOD_HANDOFF"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("is_undone_early", [False, True])
def test_a_removal_that_can_be_undone_hands_off(cluster, is_undone_early):
    cluster.apply([handoff_spec(cluster, "heir")], update={"stable_ms": 0})
    cluster.wait_all_running(1)
    assert call(cluster, "heir") == 1, "the first reply"
    with held(cluster, "heir", "answer"):
        brood(cluster, "rm", "heir", "--no-wait")
        wait_until("it is asked", lambda: values(cluster, "heir", "asked"))
        if is_undone_early:
            brood(cluster, "rollback", "heir", "--no-wait")
    if not is_undone_early:
        wait_until("it is gone", lambda: not cluster.children())
        brood(cluster, "rollback", "heir")
    wait_heir(cluster, "heir")
    assert call(cluster, "heir") == 2, "the reply after the removal was undone"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_removal_reports_a_failed_handoff(cluster):
    spec = handoff_spec(cluster, "heir", "answer=ignore", ready={"type": "notify"})
    cluster.apply([spec], update={"stable_ms": 0})
    cluster.wait_all_running(1)
    brood(cluster, "rm", "heir", code=14)


@pytest.mark.cluster(servers=1, agents=2)
def test_the_state_is_requested_after_the_calls_in_progress(cluster):
    child = cluster.put(handoff_spec(cluster, "heir"))
    with ThreadPoolExecutor() as pool, held(cluster, "heir", "reply"):
        reply = pool.submit(call, cluster, "heir")
        wait_until("it has the call", lambda: values(cluster, "heir", "called"))
        move(cluster, "heir", other(child["node"]), wait=False)
        assert_stays("it is not asked", lambda: not values(cluster, "heir", "asked"), 0.5)
    wait_heir(cluster, "heir")
    assert (reply.result(), call(cluster, "heir")) == (1, 2), "the replies"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.timeout(120)
def test_a_rollout_keeps_discards_or_reports_the_loss_of_the_state(cluster):
    def release(*options):
        spec = handoff_spec(cluster, "heir", *options, count=1, update={"stable_ms": 0})
        return cluster.api("PUT", "/v1/services/heir?wait", spec, status=(200, 201), timeout=60)

    release()
    call(cluster, "heir-0")
    assert release("answer=ignore")["outcome"] == "succeeded"
    wait_heir(cluster, "heir-0")
    assert call(cluster, "heir-0") == 2, "the reply after the release"
    restart = {"verb": "restart", "names": ["heir"]}
    assert act(cluster, "workloads", restart) == "state_lost", "a declined restart"
    for command in ("rollback", "restart"):
        call(cluster, "heir-0")
        brood(cluster, command, "heir", "--discard-state")
        assert call(cluster, "heir-0") == 1, f"the reply after the {command}"


@pytest.mark.cluster(servers=1, agents=2)
@pytest.mark.timeout(120)
@pytest.mark.parametrize(
    "option, timeout_ms, why",
    [
        ("answer=ignore", 60000, "declined"),
        ("answer=nothing", 200, "in time"),
        ("size=40000", 60000, "exceeds the limit"),
    ],
)
def test_a_failed_handoff_cancels_a_move_and_is_reported_by_other_stops(
    cluster, option, timeout_ms, why
):
    spec = handoff_spec(
        cluster, "heir", option, handoff_timeout_ms=timeout_ms, ready={"type": "notify"}
    )
    before = cluster.put(spec)
    assert act(cluster, "children/heir/move", status=409) == "conflict"
    after = cluster.child("heir")
    assert (after["state"], after["pid"]) == ("running", before["pid"]), "the process"
    assert why in after["handoff_reason"], after["handoff_reason"]
    assert call(cluster, "heir") == 1, "the reply after the cancelled move"
    brood(cluster, "restart", "heir", code=14)
    brood(cluster, "drain", cluster.child("heir")["node"], code=14)
    reason = cluster.wait_state("heir", "running")["handoff_reason"]
    assert "lost" in reason and why in reason, reason


@pytest.mark.cluster(servers=1, agents=2)
@pytest.mark.timeout(120)
def test_a_child_can_skip_a_handoff_or_exit_after_it(cluster):
    for name, timeout_ms, events in (
        ("restart", 60000, ["handoff_begun", "handoff_restart"]),
        ("nothing", 0, []),
        ("leave", 60000, ["handoff_begun", "handoff_exported"]),
    ):
        spec = handoff_spec(cluster, name, f"answer={name}", handoff_timeout_ms=timeout_ms)
        move(cluster, name, other(cluster.put(spec)["node"]))
        reach(cluster, name, "no state waits", lambda c: c["handoff"] is None)
        assert timeline(cluster, name) == events, f"the timeline of {name}"


@pytest.mark.cluster(servers=1, agents=2, restart=False, lease_ms=30000)
def test_a_shutdown_keeps_more_states_than_fit_in_one_report(cluster):
    cluster.api("PATCH", "/v1/nodes/n2", {"eligible": False})
    names = [f"heir-{i}" for i in range(6)]
    specs = [handoff_spec(cluster, name, "size=32000", ready={"type": "notify"}) for name in names]
    pids = [cluster.put(spec)["pid"] for spec in specs]
    cluster.api("PATCH", "/v1/nodes/n2", {"eligible": True})
    server = cluster.kill("server-1", signal.SIGSTOP)  # so that the reports pile up
    cluster.kill("warden-n1", signal.SIGTERM)
    wait_until("all have stopped", lambda: not any(map(process_alive, pids)))
    os.kill(server, signal.SIGCONT)
    for name in names:
        wait_heir(cluster, name)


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
    assert {(move["from"], move["to"]) for move in plan} == {
        ("n1", "n3"),
        ("n2", "n3"),
    }, "from where to where"
    assert "aloof" in [
        move["name"] for move in plan
    ], f"one that would stay is not asked to move: {plan}"
    wait_rebalanced(cluster)
    now = {child["spec"]["name"]: child for child in cluster.children()}
    moved = [name for name, child in now.items() if child["pid"] != before[name]["pid"]]
    assert sorted(child["node"] for child in now.values()) == [
        "n1",
        "n1",
        "n2",
        "n2",
        "n3",
        "n3",
    ], "nodes in the end"
    assert {before[name]["node"] for name in moved} == {
        "n1",
        "n2",
    }, "the nodes of those that were moved"
    for name, child in now.items():
        assert child["node"] == (
            "n3" if name in moved else before[name]["node"]
        ), f"the node of {name}"
        if name in moved:
            wait_heir(cluster, name)
            assert [fence for fence, _ in handoff_records(cluster, name, "handed")] == [
                before[name]["fence"]
            ], f"who handed {name} over"
            assert timeline(cluster, name) == [
                "handoff_begun",
                "handoff_exported",
            ], f"the timeline of {name}"
        elif name != "aloof":
            assert timeline(cluster, name) == [], f"the timeline of {name}, which was to stay"
    assert "aloof" not in moved, "one that chose to stay was moved"
    assert timeline(cluster, "aloof") == [
        "handoff_begun",
        "handoff_ignored",
    ], "the timeline of one that stays"
    assert (
        "declined" in now["aloof"]["handoff_reason"]
    ), f"why it was not moved: {now['aloof']['handoff_reason']!r}"
    remark(f"{' and '.join(moved)} have their states")


@pytest.mark.cluster(servers=1)
@pytest.mark.timeout(120)
def test_a_rebalance_waits_for_the_answer_of_a_child_and_moves_no_other_in_its_place(cluster):
    cluster.api("PATCH", "/v1/nodes/n2", {"eligible": False})
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": False})
    cluster.apply([handoff_spec(cluster, "heir", count=2)])
    before = {child["spec"]["name"]: child for child in cluster.wait_all_running(2)}
    cluster.api("PATCH", "/v1/nodes/n3", {"eligible": True})
    with held(cluster, "heir-0", "answer"), held(cluster, "heir-1", "answer"):
        plan = cluster.api("POST", "/v1/rebalance", status=202)["moves"]
        assert [move["to"] for move in plan] == ["n3"], "where to"
        goes, stays = plan[0]["name"], next(name for name in before if name != plan[0]["name"])
        reach(cluster, goes, "it was asked", lambda c: c["handoff"] == "asked")
        assert cluster.api("POST", "/v1/rebalance?dry_run")["moves"] == [], "the other moves"
        assert_stays("the other one is not asked", lambda: not timeline(cluster, stays), 7)
    wait_until("it has answered", lambda: handoff_records(cluster, goes, "handed"))
    rebalancing, mover = cluster.api("GET", "/v1/cluster")["rebalancing"], cluster.child(goes)
    assert rebalancing or (mover["node"], mover["state"]) == (
        "n3",
        "running",
    ), "the rebalance is said to be done before its only move is"
    assert wait_heir(cluster, goes)["node"] == "n3", "where it runs"
    wait_rebalanced(cluster)
    after = cluster.child(stays)
    assert (after["pid"], after["node"]) == (before[stays]["pid"], "n1"), "the other one"
    assert timeline(cluster, stays) == [], "the timeline of the other one"


def reach(cluster, name, what, question):
    return wait_until(f"{name}: {what}", lambda: question(cluster.child(name)), every=0.02)


def before_its_start(cluster, name, child, to):
    # Not the agent: a node that falls silent is given nothing.
    cluster.kill(f"warden-{to}", signal.SIGSTOP)
    move(cluster, name, to, wait=False)
    reach(cluster, name, "it is given to the node", lambda c: c["node"] == to)
    assert cluster.child(name)["pid"] is None, "the pid of what was not started"
    cluster.kill_node(to)


def kill_with_node(cluster, child):
    cluster.kill_node(child["node"])
    wait_until("its process is gone", lambda: not process_alive(child["pid"]))


def before_it_is_ready(cluster, name, child, to):
    with held(cluster, name, "ready"):
        move(cluster, name, to, wait=False)
        wait_until("it has read the state", lambda: values(cluster, name, "given"))
        reach(cluster, name, "it is started there", lambda c: c["node"] == to and c["pid"])
        kill_with_node(cluster, cluster.child(name))


def before_the_delivery(cluster, name, child, to):
    with held(cluster, name, "read"):
        moved = move(cluster, name, to)
        kill_with_node(cluster, moved)


STEPS = [before_its_start, before_it_is_ready, before_the_delivery]


def die_at_each_step(cluster):
    for step in STEPS:
        name = step.__name__.replace("_", "-")
        child = cluster.put(handoff_spec(cluster, name, ready={"type": "notify"}))
        to = other(child["node"])
        step(cluster, name, child, to)
        wait_heir(cluster, name, 40)
        assert len(values(cluster, name, "handed")) == 1, f"{name}: the number of exports"
        yield to


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=1)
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
    for step in STEPS:
        name = step.__name__.replace("_", "-")
        child = cluster.put(handoff_spec(cluster, name, ready={"type": "notify"}))
        to = next(
            node for node in ("n1", "n2", "n3", "n4", "n5") if node not in dead | {child["node"]}
        )
        step(cluster, name, child, to)
        dead.add(to)
        found = wait_heir(cluster, name, 40)
        assert found["node"] not in dead, f"{name} runs on {found['node']}, which is dead"


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=1)
def test_a_source_that_dies_after_the_answer_does_not_lose_the_state(cluster):
    child = cluster.put(handoff_spec(cluster, "heir", shutdown_ms=60000))
    to = other(child["node"])
    with held(cluster, "heir", "stop"):
        move(cluster, "heir", to, wait=False)
        wait_until("its state is stored", lambda: "handoff_exported" in timeline(cluster, "heir"))
        kill_with_node(cluster, child)
    assert wait_heir(cluster, "heir", 40)["node"] == to, "where it runs"
    assert timeline(cluster, "heir") == ["handoff_begun", "handoff_exported"]


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=1, lease_ms=10000)
def test_a_handoff_survives_a_crash_of_either_agent(cluster):
    """Their wardens, and the children, live on."""
    for action in ("move", "restart"):
        child = cluster.put(handoff_spec(cluster, action))
        with held(cluster, action, "answer"):
            cluster.api("POST", f"/v1/children/{action}/{action}")
            wait_until("it was asked", lambda a=action: values(cluster, a, "asked"))
            cluster.kill(f"agent-{child['node']}")
            wait_until("it is asked again", lambda a=action: len(values(cluster, a, "asked")) == 2)
        wait_heir(cluster, action)
    to = other(cluster.put(handoff_spec(cluster, "given"))["node"])
    with held(cluster, "given", "read"):
        move(cluster, "given", to)
        cluster.kill(f"agent-{to}")
    wait_heir(cluster, "given")
    assert len(cluster.starts("given")) == 2, "how often it was started"


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=3)
def test_a_leader_that_dies_at_any_step_does_not_lose_the_state(cluster):
    steps = {
        "answer": lambda c, to: c["handoff"] == "asked",
        "stop": lambda c, to: "handoff_exported" in timeline(cluster, "stop"),
        "ready": lambda c, to: c["node"] == to,
        "read": lambda c, to: c["node"] == to and c["state"] == "running",
    }
    for name, reached in steps.items():
        spec = handoff_spec(cluster, name, ready={"type": "notify"}, shutdown_ms=60000)
        to = other(cluster.put(spec)["node"])
        with held(cluster, name, name):
            move(cluster, name, to, wait=False)
            reach(cluster, name, "the step", lambda c, r=reached, t=to: r(c, t))
            leader = cluster.leader()
            pid = cluster.kill(f"server-{leader}")
        wait_until("it is dead", lambda p=pid: not process_alive(p))
        wait_until("there is a leader", cluster.leader)
        assert wait_heir(cluster, name, 40)["node"] == to, f"{name}: where it runs"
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
    assert (
        "overlap" in child["reason"]
    ), f"its status does not say what it gives up: {child['reason']!r}"
    agent = freeze(cluster, child["node"])
    newer = wait_until(
        "it runs elsewhere as well",
        lambda: (
            lambda c: c
            if c["node"] not in (None, child["node"]) and c["state"] == "running"
            else None
        )(cluster.child("twice")),
    )
    assert process_alive(child["pid"]), "the older one was stopped"
    assert (
        child["node"] in newer["reason"]
    ), f"the reason does not say where the older one is: {newer['reason']!r}"
    os.kill(agent, signal.SIGCONT)
    wait_until("the older one is gone", lambda: not process_alive(child["pid"]))
    handed = handoff_records(cluster, "twice", "handed")
    assert [fence for fence, _ in handed] == [child["fence"]], "who has handed a state over"
    wait_until("the newer one has its state", lambda: handoff_records(cluster, "twice", "resolved"))
    assert handoff_records(cluster, "twice", "resolved") == [
        (newer["fence"], handed[0][1])
    ], "who was given which state"
    wait_until("that is reported", lambda: "conflict_delivered" in event_types(cluster, "twice"))
    after = cluster.child("twice")
    assert (after["pid"], after["node"]) == (newer["pid"], newer["node"]), "the newer one"
    assert (
        child["node"] not in after["reason"]
    ), f"it is said to live twice still: {after['reason']!r}"
    types = event_types(cluster, "twice")
    for word in ("overlap", "conflict", "conflict_resolved", "conflict_delivered"):
        assert word in types, f"'{word}' is not in its timeline: {types}"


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
        assert cluster.child(name)["pid"] == newer["pid"], f"the pid of the newer {name}"
        wait_until("the node is ready", lambda c=child: cluster.node(c["node"])["state"] == "ready")
