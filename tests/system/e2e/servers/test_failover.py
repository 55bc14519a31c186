"""Cases in which servers react before a timeout expires. The timeouts are set so long that a slow
reaction on a loaded machine cannot be mistaken for a timeout."""

import contextlib
import os
import select
import signal
import socket
import struct
import time

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import free_port, remark, wait_until
from tests.lib.slow_disk import SlowDisk

ELECTION_S, HEARTBEAT_S = 5, 1
SLOW_TIMERS = ["--election-ms", str(ELECTION_S * 1000), "--heartbeat-ms", str(HEARTBEAT_S * 1000)]


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=0)
def test_commits_are_announced_and_a_dead_leader_is_replaced_before_any_timer_fires(cluster):
    cluster = Cluster(
        cluster, os.path.join(cluster.directory, "slow"), free_port(), server_flags=SLOW_TIMERS
    )
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.stop, signal.SIGKILL)
        cluster.start(60)
        leader = cluster.server(cluster.wait_leader())
        follower = cluster.server(1 + leader.number % 3)

        delays = []
        for i in range(20):
            assert leader.put(f"c{i}"), "a write failed"
            began = time.monotonic()
            wait_until(
                "the follower has it",
                lambda: follower.get(f"/v1/children/c{i}?stale").status == 200,
                every=0.002,
            )
            delays.append(time.monotonic() - began)
        assert sorted(delays)[10] < HEARTBEAT_S / 2, f"a follower waits for the heartbeat: {delays}"

        began = time.monotonic()
        leader.end()
        wait_until("a write is acknowledged", lambda: follower.put("after"), every=0.002)
        took = time.monotonic() - began
        remark(
            f"a follower knows after {sorted(delays)[10] * 1000:.0f} ms, "
            f"a new leader writes after {took * 1000:.0f} ms"
        )
        assert took < ELECTION_S - HEARTBEAT_S, f"the election waited for its timeout: {took:.2f} s"
    cluster.check_sanitizers()


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, server_flags=SLOW_TIMERS, agents=0)
def test_consistent_reads_wait_for_a_majority_without_keeping_their_server_awake(cluster):
    leader = cluster.server(cluster.wait_leader())
    followers = [server for server in cluster.running() if server is not leader]
    request = f"GET /v1/children HTTP/1.1\r\nHost: {leader.http}\r\n\r\n".encode()
    with contextlib.ExitStack() as stack:
        dawdler, *readers = [
            stack.enter_context(socket.create_connection(("127.0.0.1", leader.port), 10))
            for _ in range(101)
        ]
        for follower in followers:
            follower.freeze()

        for reader in readers[:4]:  # gone at once, with a reset
            reader.sendall(request)
            reader.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            reader.close()
        del readers[:4]
        before = leader.thread_use("http")
        readers[0].sendall(request)
        assert not select.select(readers, [], [], 0.3)[0], "a read was answered without a majority"
        wake_ups = leader.thread_use("http")[1] - before[1]
        assert wake_ups < 60, f"the HTTP thread has woken {wake_ups} times for one read"

        dawdler.sendall(request[:-2])  # open, and neither answered nor suspended
        for reader in readers[1:]:
            reader.sendall(request)
            assert not select.select(readers, [], [], 0.003)[
                0
            ], "a read was answered without a majority"
        ran_s = leader.thread_use("http")[0] - before[0]
        remark(f"{ran_s * 1000:.0f} ms on a processor")
        assert ran_s < 0.08 * cluster.slow, f"the HTTP thread has run for {ran_s:.3f} s"

        for follower in followers:
            follower.thaw()
        assert {reader.recv(12) for reader in readers} == {b"HTTP/1.1 200"}, "the answers"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=0)
def test_the_leader_warns_while_the_disk_of_a_follower_is_slow(cluster):
    cluster = Cluster(
        cluster, os.path.join(cluster.directory, "slow"), free_port(), server_flags=STEADY_LEADER
    )

    def warns():
        return f"{follower.number}: needs" in cluster.problems().get("slow_flushes", "")

    def warns_after_a_write():
        cluster.server(cluster.wait_leader()).put(f"c{time.monotonic_ns()}")
        return warns()

    with contextlib.ExitStack() as stack:
        stack.callback(cluster.stop, signal.SIGKILL)
        cluster.start(60)
        follower = cluster.server(1 + cluster.wait_leader() % 3)
        follower.stop()
        disk = SlowDisk(cluster, follower)
        follower.start()
        cluster.wait_ready()
        disk.set_flush_ms(300)
        wait_until("the warning appears", warns_after_a_write, every=0.2)
        disk.set_flush_ms(0)
        wait_until("the warning ends without a write", lambda: not warns(), every=0.2)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, server_flags=STEADY_LEADER, agents=0)
def test_a_follower_is_reported_at_once_if_it_has_exited_but_not_for_a_short_stall(cluster):
    leader = cluster.server(cluster.wait_leader())
    follower = cluster.server(1 + leader.number % 3)

    def responds():
        servers = cluster.api("GET", "/v1/cluster", server=leader.number)["servers"]
        return next(each for each in servers if each["id"] == follower.number)["reachable"]

    def is_reported():
        problems = cluster.problems(server=leader.number)
        return bool({"server_unreachable", "catching_up"} & problems.keys())

    wait_until("the follower is well", lambda: responds() and not is_reported())
    began = time.monotonic()
    follower.freeze()
    try:
        assert leader.put("missed"), "a write failed"
        wait_until("the stalled follower is reported", is_reported, every=0.05)
        assert time.monotonic() - began > 2, "a short stall raised an error"
    finally:
        follower.thaw()
    wait_until("the follower is well again", lambda: responds() and not is_reported())

    follower.end()
    wait_until("the leader misses the follower", lambda: not responds(), every=0.05)
    assert is_reported(), "a follower that has exited was given the time of a stall"
    follower.start()
