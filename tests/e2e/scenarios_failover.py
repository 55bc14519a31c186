"""What servers do ahead of their timers. The timers are set so long here that no load on the machine can be mistaken for them."""

import contextlib
import os
import select
import signal
import socket
import struct
import time

from cluster import Cluster
from harness import expect, expect_equal, free_port, remark, scenario, wait_until

ELECTION_S, HEARTBEAT_S = 3, 1


class SlowTimers(Cluster):
    def new_server(self, number):
        server = super().new_server(number)
        server.flags = ["--election-ms", str(ELECTION_S * 1000), "--heartbeat-ms", str(HEARTBEAT_S * 1000)]
        return server


@scenario(servers=1, agents=0, seconds=90)
def commits_are_announced_and_a_dead_leader_is_replaced_before_any_timer_fires(outer):
    cluster = SlowTimers(outer, os.path.join(outer.directory, "slow"), free_port())
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.stop, signal.SIGKILL)
        cluster.start(60)
        leader = cluster.server(cluster.leader())
        follower = cluster.server(1 + leader.number % 3)

        delays = []
        for i in range(20):
            expect(leader.put(f"c{i}"), "a write failed")
            began = time.monotonic()
            wait_until("the follower has it", lambda: follower.get(f"/v1/children/c{i}?stale").status == 200, 10, 0.002)
            delays.append(time.monotonic() - began)
        expect(sorted(delays)[10] < HEARTBEAT_S / 2, f"a follower waits for the heartbeat: {delays}")

        began = time.monotonic()
        leader.end()
        wait_until("a write is acknowledged", lambda: follower.put("after"), 20, 0.002)
        took = time.monotonic() - began
        remark(f"a follower knows after {sorted(delays)[10] * 1000:.0f} ms, a new leader writes after {took * 1000:.0f} ms")
        expect(took < ELECTION_S - HEARTBEAT_S, f"the election waited for its timeout: {took:.2f} s")
    cluster.check_sanitizers()


@scenario(kind=SlowTimers, agents=0, seconds=90)
def consistent_reads_wait_for_a_majority_without_keeping_their_server_awake(cluster):
    leader = cluster.server(cluster.leader())
    followers = [server for server in cluster.running() if server is not leader]
    with contextlib.ExitStack() as stack:
        readers = [stack.enter_context(socket.create_connection(("127.0.0.1", leader.port), 10)) for _ in range(8)]
        for follower in followers:
            follower.freeze()

        before = leader.thread_wake_ups("http")
        for number, reader in enumerate(readers):
            reader.sendall(f"GET /v1/children?consistent HTTP/1.1\r\nHost: {leader.http}\r\n\r\n".encode())
            if number % 2:  # gone at once, with a reset
                reader.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                reader.close()
        expect(not select.select(readers[::2], [], [], 0.5)[0], "a read was answered without a majority")
        wake_ups = leader.thread_wake_ups("http") - before
        expect(wake_ups < 100, f"the HTTP thread has woken {wake_ups} times")

        for follower in followers:
            follower.thaw()
        expect_equal([reader.recv(12) for reader in readers[::2]], [b"HTTP/1.1 200"] * 4, "the answers")
