"""Tests HAProxy (configured by DNS) and nginx (configured by a template), each in front of three
replicas, while one node loses power under load.
Shows how many requests failed, and for how long, with and without the proxy's own retry."""

import asyncio
import time

import pytest

from tests.lib.harness import call, table
from tests.system.partitions import proxy_rig
from tests.system.partitions.proxy_rig import WAYS


async def lose_under_load(cluster, node, rate):
    def lose():
        # The proxies, too, hear nothing more of it.
        call("ip", "link", "set", "dev", node, "nomaster")
        lost = time.monotonic()
        cluster.power_off(node)
        return lost

    seconds = 2 + cluster.bound() + 6
    loading = asyncio.create_task(proxy_rig.load(WAYS, rate, lambda at: at < seconds))
    await asyncio.sleep(2)
    return await asyncio.to_thread(lose), await loading


def report(cluster, lost, requests):
    rows = [["", "requests", "failed", "last failed one sent", "slowest", "third replica back"]]
    faults = []
    for port, way in WAYS.items():
        own = [(began - lost, took, who) for to, began, took, who in requests if to == port]
        failed = [at for at, _, who in own if who is None]
        back = [at for at, _, who in own if who == "web-0" and at > 0]
        rows.append(
            [
                way,
                str(len(own)),
                str(len(failed)),
                f"{max(failed):+.1f} s" if failed else "-",
                f"{max(took for _, took, _ in own):.2f} s",
                f"{min(back):+.1f} s" if back else "never",
            ]
        )
        if not back or max(failed, default=0) > cluster.bound() + 2:
            faults.append(way)
    table(rows)
    assert not faults, f"these did not follow the move: {faults}"


@pytest.mark.release
@pytest.mark.timeout(250)
@pytest.mark.parameters(lease=7.5, rate=100)
def test_proxies_follow_the_loss_of_a_node(options, proxies, cluster):
    place, haproxy, nginx = proxies
    with proxy_rig.serving(cluster, place, haproxy, nginx, proxy_rig.service(place, haproxy)):
        node = cluster.child("web-0")["node"]
        report(cluster, *asyncio.run(lose_under_load(cluster, node, options.rate)))
