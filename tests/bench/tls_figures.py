"""What TLS and tokens cost: a closed cluster beside an open one."""

import os
import re
import socket
import subprocess
import time

from tests.bench.bench import HERE, apply_nowhere, cpu_ns, group, median, report
from tests.lib.fleet import Fleet
from tests.lib.harness import free_port, wait_until
from tests.lib.own_pki import OwnPkiCluster
from tests.lib.programs import CLOSED

NODES = int(os.environ.get("BROOD_NODES", 1000))


def spent_ms(cluster):
    return sum(cpu_ns(cluster.pid(f"server-{server}")) for server in cluster.numbers()) / 1e6


def steady_load(name, bench, cluster, connections, path, *options):
    """Counts the leader's successful answers once the connections stand. wrk's own figure includes
    their handshakes."""
    leader = cluster.wait_leader()

    def sample():
        counts = re.findall(
            r'^brood_http_requests_total{.*/v1/.*"2..".*} (\d+)$',
            cluster.get("/metrics", server=leader).text,
            re.M,
        )
        return sum(map(int, counts)), time.monotonic(), spent_ms(cluster)

    warm = sample()[0] + 20 * connections
    with subprocess.Popen(
        ["wrk", "-t1", f"-c{connections}", "-d1h", *options, cluster.url(leader) + path],
        stdout=subprocess.DEVNULL,
        env=dict(os.environ, KEYS="1000"),
    ) as wrk:
        try:
            wait_until("all connections are in use", lambda: sample()[0] > warm, 60, 0.2)
            before = sample()
            time.sleep(bench.seconds)
            answers, seconds, work_ms = (now - then for now, then in zip(sample(), before))
        finally:
            wrk.kill()
    report(name, answers / seconds, "1/s")
    report(f"{name}_work", 1000 * work_ms / max(1, answers), "us")


def handshakes(cluster):
    for kind in ("full", "resumed"):
        session, took, before = None, [], spent_ms(cluster)
        for _ in range(200):
            began = time.monotonic()
            with socket.create_connection(("127.0.0.1", cluster.port)) as plain:
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with cluster.context.wrap_socket(
                    plain, server_hostname="localhost", session=session
                ) as stream:
                    stream.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
                    stream.recv(1000)
                    took.append(1000 * (time.monotonic() - began))
                    assert stream.session_reused == (
                        session is not None
                    ), "a session was not resumed"
                    session = stream.session if kind == "resumed" else None
        report(f"tls_first_answer_{kind}_p50", median(took), "ms")
        report(f"tls_first_answer_{kind}_work", (spent_ms(cluster) - before) / len(took), "ms")


def agents_at_rest(kind, cluster):
    def context_of(name):
        return (
            cluster.authority.context(*cluster.authority.issue("agent", name))
            if kind == "tls"
            else None
        )

    # Its one thread needs 15 to 30 ms for the handshakes of an agent. Any faster, and it would miss
    # its own renewals.
    fleet = Fleet(cluster, NODES, context_of, start_s=NODES * 0.08 if kind == "tls" else 2)
    try:
        wait_until(
            "all nodes are ready",
            lambda: cluster.get("/v1/nodes?limit=1000").text.count('"ready"') == NODES,
            120,
            0.5,
        )
        time.sleep(5)  # for the last handshakes
        before = spent_ms(cluster)
        time.sleep(10)  # two long polls of each agent
        report(f"{kind}_fleet_at_rest", (spent_ms(cluster) - before) / 10, "ms/s")
        assert not fleet.ran_out, f"{len(fleet.ran_out)} leases ran out"
    finally:
        fleet.end()


@group
def tls_figures(bench):
    """Writes, look-ups, handshakes, and the servers' processor time for agents that poll."""
    closed = OwnPkiCluster(bench.options, bench.directory(), free_port(), agents=0, lease_ms=10000)
    clusters = {"plain": bench.cluster(agents=0, lease_ms=10000), "tls": closed}
    try:
        closed.start()
        for cluster in clusters.values():
            apply_nowhere(cluster, 1000)
        for what, path, *options in (
            ("put", "", "-s", f"{HERE}/put.lua"),
            ("lookup", "/v1/names/k00001?stale"),
        ):
            for count in (1, 64, 256):
                for kind, cluster in clusters.items():
                    token = (
                        ["-H", f"Authorization: Bearer {closed.token}"] if cluster is closed else []
                    )
                    steady_load(
                        f"{kind}_{what}_c{count}", bench, cluster, count, path, *options, *token
                    )
        handshakes(closed)
        for kind, cluster in clusters.items():
            agents_at_rest(kind, cluster)
    finally:
        for cluster in clusters.values():
            cluster.stop()
        CLOSED.clear()  # a later group may get the same ports
