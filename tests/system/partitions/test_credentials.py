"""Replaces the certificates and their CA while connections break and clients write."""

import random
import signal
import threading

import pytest

from tests.lib.cluster import STEADY_LEADER
from tests.lib.credentials import Credentials
from tests.lib.harness import remark, wait_until
from tests.lib.own_pki import make_credentials
from tests.lib.programs import CLOSED
from tests.system.e2e.security.test_tls import SteadyWriter
from tests.system.partitions.connections import break_connection, connections
from tests.system.partitions.machines import RAFT_PORT, Machines

RATE, BREAK_S = 50, 0.5  # writes a second of each writer; between two broken connections


class OwnAuthority(Machines):
    """Secured servers, each with its own copies of files that OpenSSL has made."""

    def __init__(self, tools, directory, **settings):
        super().__init__(tools, directory, agents=0, **settings)
        make_credentials(self)  # for the admin token
        hosts = {server: self.host(server) for server in self.servers}
        self.credentials = Credentials(f"{directory}/credentials", hosts)
        self.trust_newest_authority()

    def trust_newest_authority(self):
        self.context.load_verify_locations(cadata=self.credentials.read("ca.pem"))

    def url(self, server=1):
        return f"https://{self.address(server)}"

    def new_server(self, number):
        server = super().new_server(number)
        server.flags.remove("--insecure")
        server.flags += [
            *self.credentials.flags(f"s{number}"),
            "--admin-token-file",
            self.token_file,
        ]
        CLOSED[server.http] = self
        return server


class Breaker(threading.Thread):
    """Breaks one of the servers' connections after the other."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.cluster, self.broken, self.ending = cluster, 0, threading.Event()
        self.start()

    def run(self):
        while not self.ending.wait(BREAK_S):
            pid = self.cluster.pid(f"server-{random.choice(self.cluster.servers)[1:]}")
            found = connections(pid, RAFT_PORT)
            self.broken += bool(found) and break_connection(pid, random.choice(found))


def replace(credentials, name, texts, rest):
    """Step by step, as docs/guides/certificates.md says; `rest` comes between two servers,
    while one has more than the other."""
    for text in texts:
        for server in credentials.servers:
            if text is None:
                credentials.certify(server)
            else:
                credentials.put(server, name, text)
            rest()


def watch(cluster, before):
    now = cluster.get("/v1/cluster").json
    assert (now["leader"]["id"], now["term"]) == before
    return now


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=OwnAuthority, server_flags=STEADY_LEADER)
def test_peer_credentials_are_rotated_under_load_while_connections_break(cluster):
    leader, credentials = cluster.wait_leader(), cluster.credentials
    cluster.front = leader
    before = (leader, cluster.get("/v1/cluster").json["term"])
    old_authority = credentials.read("ca.pem")
    writers = [
        SteadyWriter(cluster.address(leader), f"load-{i}", RATE / cluster.slow) for i in range(4)
    ]
    breaker = Breaker(cluster)

    def rest():
        broken = breaker.broken + 2
        wait_until(
            "two more connections have been broken", lambda: breaker.broken >= broken, every=0.05
        )
        watch(cluster, before)

    credentials.new()
    cluster.trust_newest_authority()
    replace(
        credentials,
        "ca.pem",
        [old_authority + credentials.read("ca.pem"), None, credentials.read("ca.pem")],
        rest,
    )
    rest()
    breaker.ending.set()
    breaker.join()
    for writer in writers:
        writer.ending.set()
        writer.join()
        assert writer.count and not writer.failures, f"failed writes: {writer.failures[:3]}"
    alarms = [alarm["code"] for alarm in watch(cluster, before)["problems"]]
    assert "credentials_refused" not in alarms, f"alarms: {alarms}"
    remark(
        f"{sum(writer.count for writer in writers)} writes, none failed, "
        f"{breaker.broken} broken connections, no election"
    )


@pytest.mark.cluster(kind=OwnAuthority)
def test_invalid_new_certificates_are_ignored_and_raise_an_alarm(cluster):
    leader, credentials = cluster.wait_leader(), cluster.credentials
    server = f"s{leader}"
    cluster.front = leader
    good = credentials.read("server.pem", credentials.place(server))

    def alarm():
        """This server's own: with its connections it may have lost its lead."""
        return {
            alarm["code"]: alarm["detail"]
            for alarm in cluster.get("/v1/cluster?stale").json["problems"]
        }.get("credentials_refused", "")

    other = next(machine for machine in cluster.servers if machine != server)
    for text, why in (
        (good[: len(good) // 2], "contains no usable certificate"),
        ("", "contains no usable certificate"),
        (
            credentials.read("server.pem", credentials.place(other)),
            "does not belong to the certificate",
        ),
    ):
        credentials.put(server, "server.pem", text)
        wait_until(f"an alarm says: {why}", lambda w=why: w in alarm(), every=0.1)
        pid = cluster.pid(f"server-{leader}")
        for descriptor in connections(pid, RAFT_PORT):
            break_connection(pid, descriptor)
        wait_until(
            "all servers are heard again",
            lambda: all(each["reachable"] for each in cluster.api("GET", "/v1/cluster")["servers"]),
            every=0.05,
        )
        cluster.wait_leader()
    credentials.put(server, "server.pem", good)
    cluster.signal(server, signal.SIGHUP)  # it reads them at once, and goes on
    wait_until("the alarm is over", lambda: not alarm(), every=0.1)
    assert cluster.pid(f"server-{leader}") == pid, "the server's process"
