"""The etcd recipe under .brood names, with a client that writes steadily, through planned
operations and a power cut. Needs Debian's etcd-server, whose own data is left alone."""

import base64
import contextlib
import itertools
import signal
import socket
import time

import pytest

from tests.lib import harness
from tests.lib.harness import assert_stays, remark, wait_until
from tests.lib.programs import UNREACHABLE, connect, send_request
from tests.system.partitions.recipes import BROOD, RECIPES, Nodes, apply, brood, repeating

RECIPE = RECIPES / "etcd.yaml"
MEMBERS, CLIENT_PORT = ("etcd-0", "etcd-1", "etcd-2"), 2379


def ready_pids(cluster):
    return {cluster.wait_state(name, "running", seconds=90)["pid"] for name in MEMBERS}


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class Client:
    def __init__(self, hosts):
        self.hosts, self.serial = hosts, itertools.count()
        self.acknowledged = {}  # key → when

    def request(self, host, path, body, seconds):
        with contextlib.closing(connect(f"{host}:{CLIENT_PORT}", seconds)) as connection:
            return send_request(connection, "POST", f"/v3/kv/{path}", body, None)

    def write(self):
        number = next(self.serial)
        key, host = encoded(f"k{number}"), self.hosts[number % len(self.hosts)]
        with contextlib.suppress(*UNREACHABLE):
            if self.request(host, "put", {"key": key}, 1).status == 200:
                self.acknowledged[key] = time.monotonic()

    def await_writes(self):
        goal = len(self.acknowledged) + 5
        wait_until("etcd accepts writes", lambda: len(self.acknowledged) >= goal, 90)

    def count_listening(self):
        count = 0
        for host in self.hosts:
            with socket.socket() as end:
                count += end.connect_ex((host, CLIENT_PORT)) == 0
        return count

    def check_quorum(self):
        """One count is not atomic, so it could see two members that were down in turn."""
        assert any(self.count_listening() >= 2 for _ in range(2)), "two members are down"

    def check_nothing_is_lost(self):
        everything = {"key": encoded("k"), "range_end": encoded("l")}
        for host in self.hosts:
            found = wait_until(
                f"{host} is read",
                lambda: self.request(host, "range", everything, 10).json.get("kvs"),
            )
            lost = self.acknowledged.keys() - {each["key"] for each in found}
            assert lost == set(), f"the writes that {host} has lost"


def release(cluster):
    before = ready_pids(cluster)
    brood(cluster, "apply", "-f", RECIPE, "--var", "log_level=warn")
    assert ready_pids(cluster) & before == set(), "the processes that were not replaced"


def drain_each_node(cluster, client):
    """The next drain begins at once, so it is brood that waits for the previous member."""
    for node in cluster.agents:
        brood(cluster, "drain", node, exits=5)
        client.await_writes()
        brood(cluster, "uncordon", node)


def release_with_a_member_down(cluster, client):
    def newest():
        return cluster.api("GET", "/v1/rollouts?limit=1")["items"][0]

    before, victim = ready_pids(cluster), cluster.child("etcd-2")
    cluster.program(victim["node"]).end(signal.SIGTERM)
    client.await_writes()
    brood(cluster, "apply", "-f", RECIPE, "--no-wait")
    wait_until("it says why", lambda: "waiting until 'etcd-2' is ready" in newest()["reason"])
    others = before - {victim["pid"]}
    assert_stays("the others keep running", lambda: all(map(harness.process_alive, others)), 3)
    cluster.boot(victim["node"])
    wait_until("the release succeeds", lambda: newest()["state"] == "succeeded", 120, 0.2)


def power_cut(cluster, client):
    everything = cluster.agents + cluster.servers
    cluster.power_off(*everything)
    cluster.wires.mend()
    began = time.monotonic()
    for machine in everything:
        cluster.boot(machine)
    client.await_writes()
    remark(f"etcd accepted writes {time.monotonic() - began:.1f} s after the power returned")
    ready_pids(cluster)


@pytest.mark.release("recipes")
@pytest.mark.needs("/usr/bin/etcd")
@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=Nodes, servers=1, lease_ms=None, census_every=0.5)
def test_etcd_keeps_its_quorum_and_returns_after_a_power_cut(cluster):
    apply(cluster, "dns.yaml", brood=BROOD)
    brood(cluster, "apply", "-f", RECIPE)
    client = Client([cluster.host(node) for node in cluster.agents])
    with repeating(client.write):
        client.await_writes()
        with repeating(client.check_quorum):
            release(cluster)
            drain_each_node(cluster, client)
            release_with_a_member_down(cluster, client)
        pause = max(b - a for a, b in itertools.pairwise(list(client.acknowledged.values())))
        remark(f"the longest pause between writes during planned operations was {pause:.1f} s")
        power_cut(cluster, client)
    client.check_nothing_is_lost()
    remark(f"all {len(client.acknowledged)} acknowledged writes are on every member")
