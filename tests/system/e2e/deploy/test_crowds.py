"""Many starts at once on one node, which has a single core for its children."""

import os
import re
import sys

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import SHOW_KEY, deploy, request, start_proxy, visit

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=15_000)
WAITING = "waiting for its turn"


def limit_to_one_core(cluster):
    warden = cluster.pid("warden-n1")
    os.sched_setaffinity(warden, {max(os.sched_getaffinity(warden))})


def children(cluster, service):
    """Without the temporary key, on which the release may still be trying the program."""
    listed = cluster.api("GET", "/v1/children")["items"]
    of_keys = [child for child in listed if not child["name"].endswith("/brood-trial")]
    return [child for child in of_keys if child["name"].startswith(f"{service}/")]


def count_processes(cluster, service):
    return sum(bool(child.get("pid")) for child in children(cluster, service))


@pytest.mark.timeout(120)
def test_a_crowd_waits_in_order_and_no_timeout_counts_the_wait(cluster):
    """Two starts are admitted at a time, and spin until the test ends that."""
    limit_to_one_core(cluster)
    gate = cluster.public_directory() / "gate"
    spin = f"import os\nwhile not os.path.exists('{gate}'): pass"
    fields = {
        "sandbox": {"read_only": [str(gate.parent)]},
        "ready": {"timeout_ms": 5500},
        "expose": {"timeout_ms": 5500},
    }
    deploy(cluster, "lab", "on_demand", sys.executable, "-Sc", spin + SHOW_KEY, **fields)
    deploy(cluster, "notes", "on_demand", sys.executable, "-Sc", SHOW_KEY)
    start_proxy(cluster)
    keys = [f"u{number}" for number in range(20)]
    visitors = [visit(request(host=f"{key}--lab.localhost")) for key in keys]
    wait_until("all are known", lambda: len(children(cluster, "lab")) == len(keys))

    def read_position():
        browser = visit(request("Sec-Fetch-Mode: navigate", host="late--lab.localhost"))
        return re.search(rb"number (\d+) in the queue", browser.read_response()[1])

    assert int(wait_until("the page has a position", read_position)[1]) > 1
    assert visit(request(host="bob--notes.localhost")).read_response() == (200, b"bob")
    assert WAITING in cluster.run("show", "lab/late").stdout
    cluster.run("stop", "lab/late")
    wait_until("the first have lost their places", lambda: count_processes(cluster, "lab") >= 5)
    gate.touch()
    assert [each.read_response() for each in visitors] == [(200, key.encode()) for key in keys]
    assert {child["restarts"] for child in children(cluster, "lab")} == {0}


def test_starts_that_only_wait_do_not_hold_up_the_others(cluster):
    """If each kept its place until its time was up, these would take a minute and a half."""
    limit_to_one_core(cluster)
    deploy(cluster, "idle", "on_demand", "sh", "-c", "sleep 1000; true")
    for number in range(60):
        cluster.api("PUT", f"/v1/services/idle/keys/k{number}?async", status=202)
    wait_until("all have been started", lambda: count_processes(cluster, "idle") == 60)
