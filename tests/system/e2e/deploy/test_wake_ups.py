"""What a wake-up costs, and how it ends if it is slow or cannot succeed."""

import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import wait_until
from tests.lib.visitors import Site
from tests.system.e2e.deploy.test_on_demand import call, deploy, path, wait_asleep

pytestmark = pytest.mark.cluster(servers=1, agents=1, proxy=True)

EXPOSED = {"ports": {"http": 0}, "expose": "http"}


def visit(cluster, site, key):
    """Returns the status, and the last line of the page."""
    response = site.visit(cluster.proxy_address, key)
    return response.status, response.text.splitlines()[-1]


def test_the_entry_that_wakes_a_worker_also_assigns_it(cluster):
    deploy(cluster, on_demand={"idle_ms": 200})
    for count in 1, 2:
        assert call(cluster, "a") == ["a", "1", count]
        wait_asleep(cluster, 1)
    name = cluster.api("GET", path("a"))["name"]
    events = [event for event in cluster.events() if event["name"] == name]
    woken = [event["index"] for event in events if event["type"] in ("created", "start")]
    assert len(woken) == 2
    assert [event["index"] for event in events if event["type"] == "assigned"] == woken


def test_slow_starts_do_not_wait_for_each_other_or_delay_a_quick_one(cluster):
    site = Site(cluster, count="on_demand")
    script = 'case $BROOD_KEY in slow*) exec sleep 1000; esac; exec "$@"'
    site.fields["command"] = ["/bin/sh", "-c", script, "sh", site.program, str(site.journal)]
    site.release()
    site.wait_served(cluster.proxy_address, "first")
    with ThreadPoolExecutor(70) as pool:
        slow = [pool.submit(visit, cluster, site, f"slow{i}") for i in range(70)]
        wait_until("all start", lambda: cluster.api("GET", "/v1/services/site")["replicas"] == 71)
        assert visit(cluster, site, "quick")[0] == 200
        assert not any(each.done() for each in slow)
        cluster.api("POST", "/v1/workloads", {"verb": "stop", "names": ["site"]})
        assert {each.result() for each in slow} == {(503, "The service is stopped.")}


@pytest.mark.parametrize(
    "fields, outcome, cause",
    [
        ({"command": ["/bin/sh", "-c", "exit 3"]}, "failed", "code 3"),
        ({"command": ["/bin/sleep", "99"], "ready": {"timeout_ms": 300}}, "failed", "not ready"),
        ({"placement": {"require": ["disk == none"]}}, "unplaced", "no node fits"),
    ],
    ids=["crash", "wrong_port", "no_node"],
)
def test_a_wake_up_that_cannot_succeed_ends_with_its_cause(cluster, fields, outcome, cause):
    deploy(cluster, **EXPOSED, **fields)
    for problem in call(cluster, "a", 503), cluster.api("PUT", path("b"), status=503):
        assert problem["outcome"] == outcome and cause in problem["detail"], problem

    site = Site(cluster)
    entry = {"count": "on_demand", "command": ["/bin/true"]} | EXPOSED | fields
    cluster.api("PUT", "/v1/services/site", entry)
    pages = {
        "failed": "The program has failed to start.",
        "unplaced": "No node can run the program at present.",
    }
    assert visit(cluster, site, "c") == (503, pages[outcome])


def test_a_key_on_a_drained_node_is_refused_until_the_node_is_back(cluster):
    site = Site(cluster, count="on_demand", files="local")
    site.release()
    site.wait_served(cluster.proxy_address, "a")
    cluster.api("POST", "/v1/workloads?wait", {"verb": "stop", "names": ["site"]})
    cluster.api("POST", "/v1/workloads", {"verb": "start", "names": ["site"]})
    cluster.api("POST", "/v1/nodes/n1/drain")
    refusal = (503, "No node can run the program at present.")
    wait_until("the proxy sees the start", lambda: visit(cluster, site, "a") == refusal)
    cluster.api("POST", "/v1/nodes/n1/uncordon")
    assert visit(cluster, site, "a")[0] == 200


def test_an_asynchronous_request_for_a_running_worker_needs_its_agent(cluster):
    """Only the agent knows whether the worker has just begun to fall asleep."""
    deploy(cluster)
    cluster.api("PUT", path("a"))
    assert cluster.api("PUT", path("a") + "?async", status=202)["action"] == "none"
    cluster.kill("agent-n1", signal.SIGSTOP)
    try:
        unconfirmed = cluster.request("PUT", path("a") + "?async&timeout_ms=200")
    finally:
        cluster.kill("agent-n1", signal.SIGCONT)
    assert unconfirmed.status >= 400, unconfirmed
