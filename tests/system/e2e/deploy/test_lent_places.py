"""Workers that call each other cannot deadlock their service, whatever its `max_running`."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import wait_until

pytestmark = pytest.mark.cluster(servers=1, agents=2, lease_ms=10_000)

# A request is a tree of calls. The reply is the number of workers that have taken part.
PROGRAM = """
import asyncio, brood

async def handle(worker, request):
    worker.state += 1
    if "flood" in request:
        worker.send("user", {"padding": "x" * 60000}, key=request["flood"])
    make = getattr(worker, request.get("way", "call"))
    calls = [make(to, body, key=key, timeout=60) for to, key, body in request.get("calls", [])]
    return 1 + sum(await asyncio.gather(*calls))

brood.run(handle, state=0)
"""
SPEC = {"command": ["/usr/bin/python3", "-c", PROGRAM], "channel": True, "may_call": ["user"]}


def deploy(cluster, max_running, **fields):
    spec = SPEC | {"count": "on_demand", "on_demand": {"max_running": max_running}}
    cluster.api("PUT", "/v1/services/user", spec | fields)


def ask(cluster, key, request):
    return cluster.api("POST", f"/v1/services/user/keys/{key}/call?timeout_ms=60000", request)


def chain(keys, way="call"):
    return {"way": way, "calls": [["user", keys[0], chain(keys[1:], way)]] if keys else []}


def expect_workers(cluster, count):
    def count_running():
        return [each["state"] for each in cluster.children("service=user")].count("running")

    wait_until("the lent places are given back", lambda: count_running() == count)


@pytest.mark.parametrize("way", ["call", "read"])
def test_a_chain_a_cycle_and_parallel_calls_need_only_one_place(cluster, way):
    deploy(cluster, 1)
    assert ask(cluster, "a", chain("bcd", way)) == 4
    assert ask(cluster, "e", chain("fgef", way)) == 5
    assert ask(cluster, "h", {"way": way, "calls": [["user", key, {}] for key in "ijk"]}) == 4
    expect_workers(cluster, 1)
    assert not cluster.problems()


def test_a_chain_can_lead_through_a_child_that_is_no_key(cluster):
    cluster.put(SPEC | {"name": "hub"})
    deploy(cluster, 1, may_call=["hub"])
    for way in "call", "read":
        assert ask(cluster, "a", {"calls": [["hub", None, chain([way], way)]]}) == 3


@pytest.mark.timeout(120)
def test_the_chains_of_all_workers_complete(cluster):
    deploy(cluster, 3)

    def visit(user):
        return ask(cluster, user, chain([f"{user}{depth}" for depth in range(3)]))

    for user in "abc":
        ask(cluster, user, {})
    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(visit, "abc")) == [4] * 3
    expect_workers(cluster, 3)


@pytest.mark.timeout(120)
def test_a_sender_gets_on_when_the_inbox_of_a_sleeping_key_is_full(cluster):
    deploy(cluster, 1)
    count = 30
    flood = {"calls": [["user", "a", {"flood": "b"}]] * count}
    assert ask(cluster, "a", flood) == 1 + count
    wait_until(
        "all have arrived",
        lambda: cluster.get("/v1/children/user%2Fb/state").text.strip() == str(count),
    )
