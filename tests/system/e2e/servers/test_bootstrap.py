"""Bootstrapping a cluster by hand: the first servers find each other despite failures."""

import itertools
import random
import shutil
import signal
import time

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import remark, wait_until
from tests.lib.programs import Server
from tests.system.e2e.servers.test_failover import ELECTION_S, HEARTBEAT_S, SLOW_TIMERS

FIRST_PORT = 30  # above those of the cluster that every scenario has


def extra_server(cluster, place, number, join):
    """A server outside the scenario's own cluster, with files named after `place`. `join`: the
    numbers of the servers that it contacts."""

    def address(of):
        return f"127.0.0.1:{cluster.port + FIRST_PORT + 2 * of}"

    return Server(
        cluster,
        number,
        address(number),
        [address(other) for other in join],
        f"{place}-server-{number}",
    )


class FirstServers:
    """Servers that bootstrap a cluster together. They are killed when the `with` block ends."""

    def __init__(self, cluster, place, count=3):
        self.servers = [
            extra_server(cluster, place, number, range(1, count + 1))
            for number in range(1, count + 1)
        ]
        self.slow = cluster.slow

    def __enter__(self):
        return self.servers

    def __exit__(self, *_):
        for server in self.servers:
            server.end()


def view_of(server):
    server.expect_alive()
    status, answer = server.api("GET", "/v1/cluster")
    if (
        status != 200
        or not answer["cluster_id"]
        or not answer["leader"]
        or not answer["leader"]["id"]
    ):
        return None
    return (
        answer["cluster_id"],
        answer["leader"]["id"],
        tuple(each["id"] for each in answer["servers"]),
    )


def wait_one_cluster(servers, seconds):
    def agreed():
        views = {view_of(server) for server in servers}
        return len(views) == 1 and views.pop()

    view = wait_until("the first servers are one cluster", agreed, seconds, 0.05)
    assert view[2] == tuple(server.number for server in servers), "the cluster's servers"
    return view


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_bootstrap_succeeds_in_every_start_order(cluster):
    longest = 0.0
    for order in itertools.permutations(range(3)):
        with FirstServers(cluster, "order-" + "".join(map(str, order))) as servers:
            for position in order:
                servers[position].start()
                time.sleep(0.2)
            began = time.monotonic()
            wait_one_cluster(servers, 15 * cluster.slow)
            longest = max(longest, time.monotonic() - began)
            assert servers[order[0]].put("first"), "the first write was not done"
            for server in servers:
                assert server.end(signal.SIGTERM) == 0, f"exit code of server {server.number}"
    remark(f"at most {longest:.2f} s")


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_bootstrap_survives_server_crashes(cluster):
    for seed in range(6):
        dice = random.Random(seed)
        with FirstServers(cluster, f"seed-{seed}", dice.choice((3, 3, 5))) as servers:
            for _ in range(dice.randint(5, 20)):
                server = dice.choice(servers)
                if not server.alive():
                    server.start()
                elif dice.random() < 0.6:
                    server.end()
                time.sleep(dice.random() * 0.2 * cluster.slow)
            for server in servers:
                if not server.alive():
                    server.start()
            wait_one_cluster(servers, 20 * cluster.slow)


@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_server_that_lost_its_disk_is_refused_and_the_others_go_on(cluster):
    with FirstServers(cluster, "lost") as servers:
        for server in servers:
            server.start()
        view = wait_one_cluster(servers, 15 * cluster.slow)
        lost = servers[2]
        lost.end()
        shutil.rmtree(lost.directory)
        lost.start()
        assert lost.process.wait(20 * cluster.slow) == 1, "exit code of the server without its disk"
        assert (
            "has lost its data" in lost.log_text()
        ), f"it does not say why: {lost.log_text()[-500:]}"
        wait_until("the others take writes", lambda: servers[0].put("after"))
        assert view_of(servers[0])[0] == view[0], "the cluster's id"


@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_leader_that_is_stopped_hands_over_at_once(cluster):
    with FirstServers(cluster, "handover") as servers:
        for server in servers:
            server.flags = SLOW_TIMERS
            server.start()
        leader = wait_one_cluster(servers, 15 * cluster.slow)[1]
        assert (
            servers[leader % 3].api("POST", "/v1/cluster/transfer")[0] == 202
        ), "status of a transfer"
        wait_until("another server leads", lambda: wait_one_cluster(servers, 5)[1] != leader)
        leader = wait_one_cluster(servers, 10 * cluster.slow)[1]
        began = time.monotonic()
        assert servers[leader - 1].end(signal.SIGTERM) == 0, "exit code of the leader"
        wait_until("the next leader takes writes", lambda: servers[leader % 3].put("after"))
        took = time.monotonic() - began
        remark(f"writes after {took * 1000:.0f} ms")
        assert took < ELECTION_S - HEARTBEAT_S, f"the election waited for its timeout: {took:.2f} s"
