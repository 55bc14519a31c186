"""Hostile bytes at the peer ports of three real servers: mutated, cut, oversized, reordered,
repeated and foreign introductions and Raft messages. Nobody may crash, no term may move, the leader
may not change, and the memory stays flat. The seed reproduces the bytes."""

import hashlib
import pathlib
import random
import socket
import struct
import time

import pytest

from tests.lib import harness
from tests.lib.cluster import Cluster
from tests.lib.managed import ManagedCluster

SERVERS = 3
PROTOCOL_VERSION = 3
HELLO_SIZE, REPLY_SIZE = 328, 56
GROWTH_KIB = 4096  # what an allocator may keep
PATIENCE_S = 10  # within which a server must close a stranger's connection


def words(*numbers):
    return b"".join(struct.pack("<Q", number & (1 << 64) - 1) for number in numbers)


def header(kind):
    return b"brood-pr" + struct.pack("<II", PROTOCOL_VERSION, kind)


def hello(sender, receiver, address, cluster):
    bytes_ = header(1) + words(sender, receiver, 0) + cluster + address.encode().ljust(256, b"\0")
    assert len(bytes_) == HELLO_SIZE
    return bytes_


# Messages of Raft's, as libraft writes them: a vote for a term far ahead, an entry and a snapshot.
VOTE = words(3, 40, 1 << 40, 2, 1 << 40, 1 << 20, 1)
ENTRY = words(1, 64, 1 << 40, 1, 1, 1, 1, 1 << 40, 8 << 32 | 1, 0, 0)
SNAPSHOT = (
    words(5, 88, 7, 1, 1, 1, 32)
    + b"\1"
    + words(1, 2)
    + b"127.0.0.1:9\0\1".ljust(15, b"\0")
    + words(8, 0, 0)
)
STOCK = words(1, 2, 16) + b"127.0.0.1:9".ljust(16, b"\0")
CLIENT_HELLO = (
    bytes.fromhex(
        "160301007501000071030300000000000000000000000000000000000000000000000000000000000000000000"
        "04130113020100004400 2b0003020304000d000600040403080400330026002400 1d0020"
    )
    + bytes(32)
    + b"\0\x0a\0\4\0\2\0\x1d"
)


def mutate(chance, bytes_):
    """One to eight changes: a bit, a byte, an interesting number, a piece cut out, repeated or
    moved."""
    data = bytearray(bytes_)
    for _ in range(chance.randint(1, 8)):
        if not data:
            break
        at = chance.randrange(len(data))
        kind = chance.randrange(7)
        if kind == 0:
            data[at] ^= 1 << chance.randrange(8)
        elif kind == 1:
            data[at] = chance.randrange(256)
        elif kind == 2:
            data[at : at + 8] = words(
                chance.choice([0, 1, 7, 1 << 16, 1 << 31, 1 << 32, 1 << 40, 1 << 63, -1])
            )
        elif kind == 3:
            del data[at : at + chance.randint(1, 32)]
        elif kind == 4:
            data[at:at] = data[at : at + chance.randint(1, 64)]
        elif kind == 5:
            data[at:at] = chance.randbytes(chance.randint(1, 64))
        else:
            data[at:] = data[at:][::-1]
    return bytes(data)


@pytest.fixture(params=["open", "tls"])
def cluster(request, options, directory, network):
    # The election timeout is long, so that a busy machine alone causes no election.
    flags = ["--election-ms", "3000", "--heartbeat-ms", "300"]
    port = harness.free_port()
    kind = ManagedCluster if request.param == "tls" else Cluster
    servers = kind(options, directory, port, servers=SERVERS, agents=0)
    servers.server_flags, servers.tls = flags, kind is ManagedCluster
    with servers.started_and_checked():
        yield servers


class Stranger:
    """An unauthorised peer that connects to the servers at random."""

    def __init__(self, servers, chance, tls):
        self.servers, self.chance, self.tls = servers, chance, tls
        members = "".join(f"{server.number}={server.raft}\n" for server in servers)
        self.cluster = hashlib.sha256(members.encode()).digest()
        self.sent = self.connections = 0

    def hello_to(self, server, cluster=None):
        other = self.servers[server.number % SERVERS]
        return hello(other.number, server.number, other.raft, cluster or self.cluster)

    def dial(self, server):
        self.connections += 1
        return socket.create_connection(server.raft.split(":"), timeout=PATIENCE_S)

    def tell(self, server, bytes_, reset=False):
        """Sends the bytes and waits until the server closes the connection. Returns its answer."""
        heard = b""
        with self.dial(server) as connection:
            try:
                connection.sendall(bytes_)
                self.sent += len(bytes_)
                if reset:
                    connection.setsockopt(
                        socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
                    )
                    return heard
                connection.shutdown(socket.SHUT_WR)
                while piece := connection.recv(4096):
                    heard += piece
            except TimeoutError:
                raise AssertionError(
                    f"server {server.number} has not hung up within {PATIENCE_S} s"
                ) from None
            except OSError:
                pass  # hung up on already
        return heard

    def introduce(self, server):
        """Performs a valid handshake. Returns whether the server accepts it."""
        with self.dial(server) as connection:
            connection.sendall(self.hello_to(server))
            return connection.recv(REPLY_SIZE, socket.MSG_WAITALL)[16:24] == words(0)

    def bytes_for(self, server):
        chance = self.chance
        # An open server trusts whatever follows a valid hello, so it gets that of another cluster.
        foreign = self.hello_to(server, chance.randbytes(32))
        said = self.hello_to(server) if self.tls else foreign
        messages = b"".join(chance.choices([VOTE, ENTRY, SNAPSHOT], k=chance.randint(1, 4)))
        kinds = [
            lambda: mutate(chance, self.hello_to(server))[:HELLO_SIZE],
            lambda: mutate(chance, said) + messages,
            lambda: said + messages,
            lambda: (said + messages)[: chance.randrange(HELLO_SIZE + 100)],  # cut
            lambda: said + chance.randbytes(chance.randint(1, 16384)),  # oversized
            lambda: messages + said,  # in another order
            lambda: said + said,
            lambda: self.hello_to(self.servers[server.number % SERVERS]) + messages,  # for another
            lambda: STOCK + mutate(chance, messages),
            lambda: mutate(chance, STOCK + messages),
            lambda: chance.randbytes(chance.randint(1, 2048)),
            lambda: mutate(chance, CLIENT_HELLO) + chance.randbytes(chance.randint(0, 512)),
        ]
        return chance.choice(kinds)()

    def annoy(self, amount):
        goal = self.sent + amount
        while self.sent < goal:
            server = self.chance.choice(self.servers)
            self.tell(server, self.bytes_for(server), reset=self.chance.randrange(20) == 0)


@pytest.mark.sanitized(also_plain=True)  # only that run can measure the servers' memory
@pytest.mark.timeout(300)
@pytest.mark.parameters(bytes=1_000_000)
def test_hostile_bytes_at_the_peer_ports_change_nothing(cluster, options):
    def leadership():
        return [server.metrics("brood_raft_term", "brood_leader") for server in servers]

    def memory():
        return [server.rss_kib() for server in servers]

    servers = [cluster.server(number) for number in cluster.numbers()]
    stranger = Stranger(servers, random.Random(options.seed), cluster.tls)
    assert cluster.tls or all(map(stranger.introduce, servers)), (
        "a true introduction was refused: this program does not speak the servers' "
        "protocol any more"
    )
    idle = memory()
    stranger.annoy(100_000)  # the first connections cause allocations that happen only once
    time.sleep(1)
    before, led = memory(), leadership()
    begun = time.monotonic()
    stranger.annoy(options.bytes)
    took = time.monotonic() - begun
    time.sleep(1)
    for server in servers:
        server.expect_alive()
    after = memory()
    print(f"KiB of each server: {idle} idle, {before} before, {after} after")
    # AddressSanitizer retains freed memory.
    sanitized = b"__asan_init" in pathlib.Path(cluster.brood).read_bytes()
    assert sanitized or all(
        now <= then + GROWTH_KIB for then, now in zip(before, after)
    ), "a server has grown"
    assert leadership() == led, "(term, leads) of each server"
    assert cluster.server(cluster.wait_leader()).put(
        "after", timeout=10
    ), "the leader takes no write"
    print(
        f"{stranger.sent} bytes in {stranger.connections} connections, {took:.1f} s, "
        f"seed {options.seed}, "
        f"{'TLS' if cluster.tls else 'open'}"
    )
