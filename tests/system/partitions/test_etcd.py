"""The etcd recipe under .brood names, with a client that writes steadily, through planned
operations and a power cut. Needs Debian's etcd-server, whose own data is left alone."""

import base64
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import signal
import socket
import threading
import time
import uuid

import pytest

from tests.lib import harness
from tests.lib.harness import assert_stays, expect, expect_equal, remark, wait_until
from tests.lib.programs import UNREACHABLE, connect, send_request
from tests.system.partitions import machines

RECIPE = str(harness.ROOT / "examples/recipes/etcd.yaml")
MEMBERS, CLIENT_PORT = ("etcd-0", "etcd-1", "etcd-2"), 2379
# $0 is the machine's own folder.
BOOT = """mount --bind "$0/lib" /var/lib && mount --bind "$0/resolv.conf" /etc/resolv.conf &&
    mount --bind "$0/boot_id" /proc/sys/kernel/random/boot_id && exec "$@" """


class Nodes(machines.Machines):
    """Each node has its own /var/lib, resolver and boot id."""

    def __init__(self, options, directory):
        super().__init__(options, directory, 1, 3, lease_ms=None, census_every=0.2)
        os.chmod(directory, 0o755)
        for node in self.agents:
            (self.disk(node) / "lib/etcd").mkdir(parents=True)
            (self.disk(node) / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        self.renew_boot_ids()

    def disk(self, node):
        return pathlib.Path(self.directory, f"disk-{node}")

    def renew_boot_ids(self):
        for node in self.agents:
            (self.disk(node) / "boot_id").write_text(f"{uuid.uuid4()}\n")

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.wrapper += ["unshare", "--mount", "sh", "-c", BOOT, str(self.disk(node))]
        return agent

    def brood_does(self, *arguments, exits=0):
        done = self.run(*arguments, timeout=180)
        expect_equal(done.returncode, exits, f"brood {' '.join(arguments)}: {done.stderr}")
        return done.stderr

    def ready_pids(self):
        return {self.wait_state(name, "running", seconds=90)["pid"] for name in MEMBERS}


def encoded(text):
    return base64.b64encode(text.encode()).decode()


@contextlib.contextmanager
def repeating(function):
    """Calls the function steadily in another thread, and raises its error at the end."""
    done = threading.Event()

    def repeat():
        while not done.wait(0.05):
            function()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        result.result()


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
        expect(any(self.count_listening() >= 2 for _ in range(2)), "two members are down")

    def check_nothing_is_lost(self):
        everything = {"key": encoded("k"), "range_end": encoded("l")}
        for host in self.hosts:
            found = wait_until(
                f"{host} is read",
                lambda: self.request(host, "range", everything, 10).json.get("kvs"),
            )
            lost = self.acknowledged.keys() - {each["key"] for each in found}
            expect_equal(lost, set(), f"the writes that {host} has lost")


def release(cluster):
    before = cluster.ready_pids()
    cluster.brood_does("apply", "-f", RECIPE, "--var", "log_level=warn")
    expect_equal(cluster.ready_pids() & before, set(), "the processes that were not replaced")


def drain_each_node(cluster, client):
    """The next drain begins at once, so it is brood that waits for the previous member."""
    for node in cluster.agents:
        cluster.brood_does("drain", node, exits=5)
        client.await_writes()
        cluster.brood_does("undrain", node)


def release_with_a_member_down(cluster, client):
    def newest():
        return cluster.api("GET", "/v1/deployments?limit=1")["items"][0]

    before, victim = cluster.ready_pids(), cluster.child("etcd-2")
    cluster.program(victim["node"]).end(signal.SIGTERM)
    client.await_writes()
    cluster.brood_does("apply", "-f", RECIPE, "--no-wait")
    wait_until("it says why", lambda: "waiting until 'etcd-2' is ready" in newest()["reason"])
    others = before - {victim["pid"]}
    assert_stays("the others keep running", lambda: all(map(harness.process_alive, others)), 3)
    cluster.boot(victim["node"])
    wait_until("the release succeeds", lambda: newest()["state"] == "succeeded", 120, 0.2)


def power_cut(cluster, client):
    everything = cluster.agents + cluster.servers
    cluster.power_off(*everything)
    cluster.renew_boot_ids()
    cluster.wires.mend()
    began = time.monotonic()
    for machine in everything:
        cluster.boot(machine)
    client.await_writes()
    remark(f"etcd accepted writes {time.monotonic() - began:.1f} s after the power returned")
    cluster.ready_pids()


@pytest.mark.extended
@pytest.mark.needs("/usr/bin/etcd")
@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=Nodes)
def test_etcd_keeps_its_quorum_and_returns_after_a_power_cut(cluster):
    dns = [cluster.brood, "dns", "--listen", "127.0.0.1:53", "--server", cluster.url()]
    cluster.apply([dict(name="dns", count="per_node", command=dns, ready={"type": "notify"})])
    cluster.wait_all_running(3)
    cluster.brood_does("apply", "-f", RECIPE)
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
