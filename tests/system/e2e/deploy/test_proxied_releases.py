"""Releases behind the proxy that `brood dev` starts."""

import itertools

import pytest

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
