"""Certificates, their authority and the secret are replaced while connections break and writes go on."""

import http.client
import itertools
import random
import signal
import threading
import time

from connections import break_connection, connections
from harness import expect, expect_equal, remark, wait_until
from machines import RAFT_PORT, scenario

WRITERS, RATE, BREAK_S = 16, 64, 0.5  # writers, writes a second of each, between two broken connections


class StrictWriter(threading.Thread):
    """Writes to the leader at a fixed rate without retries: any failed write fails the test."""

    def __init__(self, cluster, prefix, leader):
        super().__init__(daemon=True)
        self.cluster, self.prefix, self.leader = cluster, prefix, leader
        self.done, self.fault, self.ending = 0, None, threading.Event()
        self.start()

    def run(self):
        begun = time.monotonic()
        for number in itertools.count():
            if self.ending.is_set():
                return
            try:
                answer = self.cluster.request("PUT", f"/v1/names/{self.prefix}-{number % 100}", {"address": f"10.0.{number % 250}.1"},
                                              server=self.leader)
                if answer.status not in (200, 201):
                    self.fault = str(answer)
            except (OSError, http.client.HTTPException) as error:
                self.fault = repr(error)
            if self.fault:
                return
            self.done += 1
            late = begun + number / RATE - time.monotonic()
            if late > 0:
                time.sleep(late)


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


def replace(desk, name, texts, rest):
    """Step by step, as docs/certificates.md says; `rest` comes between two servers, while one has more than the other."""
    for text in texts:
        for server in desk.servers:
            if text is None:
                desk.certify(server)
            else:
                desk.put(server, name, text)
            rest()


def watch(cluster, writers, before):
    now = cluster.get("/v1/cluster").json
    expect_equal((now["leader"]["id"], now["term"]), before, "the leader and its term")
    for writer in writers:
        expect(writer.fault is None, f"a write failed: {writer.fault}")
    return now


@scenario(short=True, seconds=120, sealed=True)
def certificates_authority_and_secret_are_replaced_under_writes_while_connections_break(cluster):
    leader, desk = cluster.leader(), cluster.desk
    cluster.front = leader
    before = (leader, cluster.get("/v1/cluster").json["term"])
    old_authority, old_secret = desk.read("ca.pem"), desk.read("peer-secret")
    writers = [StrictWriter(cluster, f"w{number}", leader) for number in range(WRITERS)]
    breaker, begun = Breaker(cluster), time.monotonic()

    def rest():
        broken = breaker.broken + 2
        wait_until("two more connections have been broken", lambda: breaker.broken >= broken, 20 * cluster.slow, 0.05)
        watch(cluster, writers, before)

    desk.new()
    replace(desk, "ca.pem", [old_authority + desk.read("ca.pem"), None, desk.read("ca.pem")], rest)
    secret = desk.read("peer-secret")
    replace(desk, "peer-secret", [old_secret + secret, secret + old_secret, secret], rest)
    rest()
    breaker.ending.set()
    breaker.join()
    for writer in writers:
        writer.ending.set()
        writer.join()
    alarms = [alarm["code"] for alarm in watch(cluster, writers, before)["alarms"]]
    expect("credentials_refused" not in alarms, f"alarms: {alarms}")
    written, took = sum(writer.done for writer in writers), time.monotonic() - begun
    remark(f"{written} writes, {written / took:.0f} a second, {breaker.broken} broken connections, no election")


@scenario(short=True, sealed=True)
def new_files_that_are_not_good_change_nothing_and_an_alarm_says_why(cluster):
    leader, desk = cluster.leader(), cluster.desk
    server = f"s{leader}"
    cluster.front = leader
    good = desk.read("server.pem", desk.place(server))

    def alarm():
        return {alarm["code"]: alarm["detail"] for alarm in cluster.get("/v1/cluster").json["alarms"]}.get("credentials_refused", "")
    other = next(machine for machine in cluster.servers if machine != server)
    for text, why in ((good[:len(good) // 2], "holds no certificate"), ("", "holds no certificate"),
                      (desk.read("server.pem", desk.place(other)), "does not belong to the certificate")):
        desk.put(server, "server.pem", text)
        wait_until(f"an alarm says: {why}", lambda w=why: w in alarm(), 10 * cluster.slow, 0.1)
        pid = cluster.pid(f"server-{leader}")
        for descriptor in connections(pid, RAFT_PORT):
            break_connection(pid, descriptor)
        wait_until("all servers are heard again", lambda: all(each["reachable"] for each in cluster.get("/v1/cluster").json["servers"]),
                   10 * cluster.slow, 0.05)
        cluster.wait_leader()
    desk.put(server, "server.pem", good)
    cluster.signal(server, signal.SIGHUP)  # it reads them at once, and goes on
    wait_until("the alarm is over", lambda: not alarm(), 10 * cluster.slow, 0.1)
    expect_equal(cluster.pid(f"server-{leader}"), pid, "the server's process")
