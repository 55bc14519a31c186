"""Releases behind the proxy that `brood dev` starts."""

import itertools
import os
import pathlib
import signal

import pytest

from tests.lib.harness import wait_until
from tests.lib.visitors import NO_KEY, Site


@pytest.mark.cluster(servers=1, agents=1, proxy=True)
def test_a_release_of_a_single_replica_behind_the_proxy_fails_no_request(cluster):
    site = Site(cluster, count=1, update={"stable_ms": 0})
    site.release()
    site.wait_served(cluster.proxy_address)
    with site.visited([(cluster.proxy_address, itertools.repeat(NO_KEY), 0)] * 4) as visits:
        site.wait_visits(8)
        for _ in range(2):
            site.release()
            site.wait_visits(8)
    failed = [visit for visit in visits if visit.status != 200]
    assert not failed, f"{len(failed)} of {len(visits)} requests failed: {failed[:5]}"
    assert {visit.text.split()[2] for visit in visits} == {"1", "2", "3"}
    site.check()


@pytest.mark.cluster(servers=1, agents=1, proxy=True)
def test_a_stopping_process_keeps_the_port_that_its_own_spec_exposed(cluster):
    ports = {"http": 0, "admin": 0}
    site = Site(cluster, ports=ports, expose="http", stop_delay_ms=600000, update={"stable_ms": 0})
    site.release()
    site.wait_served(cluster.proxy_address)
    spec = cluster.child("site")["spec"]
    cluster.api("PUT", "/v1/children/site?adopt", spec | {"expose": "admin"})
    log = pathlib.Path(cluster.data, "agent-n1.log")
    wait_until("the stop has begun", lambda: "stop delayed" in log.read_text())
    assert site.visit(cluster.proxy_address).status == 200
    cluster.api("PUT", "/v1/children/site?adopt", spec | {"expose": "admin", "stop_delay_ms": 0})


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, agents=1, proxy=True)
def test_a_new_service_is_served_at_once_after_an_election(cluster):
    site = Site(cluster, update={"stable_ms": 0})
    frozen = [cluster.kill(f"server-{number}", signal.SIGSTOP) for number in (2, 3)]
    wait_until("there is no leader", lambda: not cluster.get("/v1/cluster?stale").json["leader"])
    # Only a leader can confirm that the service does not exist.
    assert site.visit(cluster.proxy_address).status == 504
    for pid in frozen:
        os.kill(pid, signal.SIGCONT)
    cluster.wait_leader()
    site.release()
    assert site.visit(cluster.proxy_address).status == 200
