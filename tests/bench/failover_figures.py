"""From the end of a leader to the next write that is acknowledged: brood's, beside etcd's, in
turn."""

import contextlib
import ctypes
import random
import shutil
import signal
import time

from tests.bench.bench import Table, group, note, percentile
from tests.bench.servers import Brood, Etcd
from tests.lib.harness import call, isolate
from tests.lib.writer import Load

MACHINE_LOST = "lost"  # in place of a signal
SETTLE_S = 0.2  # after a restart
KILLS_AT_ONCE = 5  # of one contender, before the next one's turn
SLOW_KILLS_AT_ONCE = 2  # of etcd at its defaults, where each takes seconds


@contextlib.contextmanager
def own_network():
    """Yields whether packets can be dropped meanwhile: in a network namespace of this thread's
    own."""
    with open("/proc/thread-self/ns/net", "rb") as original:
        isolated = bool(shutil.which("nft")) and isolate()
        try:
            yield isolated
        finally:
            if isolated:
                assert (
                    ctypes.CDLL(None).setns(original.fileno(), 0) == 0
                ), "cannot return to the original network"


def contenders(bench, isolated):
    """name → (what makes the cluster, the signal for its leader)."""
    found = {
        f"brood {how}": (lambda: Brood(bench), number)
        for how, number in (
            ("killed", signal.SIGKILL),
            ("stalled", signal.SIGSTOP),
            ("shut down", signal.SIGTERM),
        )
    }
    if isolated:
        found["brood silent"] = (lambda: Brood(bench), MACHINE_LOST)
    else:
        bench.skip("a silent machine needs root, and nft (Debian: nftables)")
    if bench.is_other:
        return found
    if shutil.which("etcd"):
        found["etcd killed"] = (lambda: Etcd(bench), signal.SIGKILL)
        found["etcd killed at 300/30 ms"] = (
            lambda: Etcd(bench, "--election-timeout", "300", "--heartbeat-interval", "30"),
            signal.SIGKILL,
        )
    else:
        bench.skip("etcd is not installed (Debian: etcd-server)")
    return found


@contextlib.contextmanager
def ended(server, signal_number):
    """A stopped process whose ports drop all packets is as silent as a lost machine."""
    if signal_number != MACHINE_LOST:
        server.process.send_signal(signal_number)
        yield
        return
    server.process.send_signal(signal.SIGSTOP)
    call(
        "nft",
        "-f",
        "-",
        input="table ip lost { chain input { type filter hook input priority 0; "
        f"tcp dport {server.port}-{server.port + 1} drop; }}; }}\n",
    )
    try:
        yield
    finally:
        call("nft", "delete", "table", "ip", "lost")


def kill_leader(bench, members, dice, signal_number):
    """Milliseconds until a write is acknowledged; None when none was within 20 s. A new write is
    tried every 5 ms, at the two others in turn, whatever has become of those before."""
    time.sleep(SETTLE_S + dice.random() * 0.1)  # at any moment between two heartbeats
    leader = members.leader()
    others = [members.address(number) for number in members.numbers() if number != leader]
    began = time.monotonic()
    with ended(members.server(leader), signal_number):
        found = Load(
            bench.options.tools,
            others,
            "--until-first",
            "--rate",
            200,
            "--clients",
            2048,
            "--seconds",
            20,
            *(["--etcd"] if isinstance(members, Etcd) else []),
        ).finish()
    members.server(leader).end()
    members.start()
    return (found["first"] - began) * 1000 if "first" in found else None


def shut_leader_down(bench, members):
    """The longest that one of 1,000 writes a second takes meanwhile, in milliseconds with its
    retries; None when one failed."""
    leader = members.server(members.leader())
    time.sleep(SETTLE_S)
    writers = Load(
        bench.options.tools, members.addresses(), "--rate", 1000, "--clients", 256, "--seconds", 20
    )
    time.sleep(0.1)
    leader.end(signal.SIGTERM)
    found = writers.finish(end=True)
    members.start()
    return None if found["failed"] or found["unanswered"] else found["max"]


@group
def failover_figures(bench):
    """From the end of the leader to the next acknowledged write, at the default 300/30 ms."""
    with own_network() as isolated:
        measure(bench, contenders(bench, isolated))


def measure(bench, candidates):
    dice, kills = random.Random(1), bench.options.kills
    took, lost = {}, {}
    table = Table(
        "failover",
        {
            "p50": ("ms", max),
            "p99": ("ms", max),
            "max": ("ms", max),
            "kills": ("kills", max),
            "never": ("kills", max),
        },
    )
    for start in range(0, kills, KILLS_AT_ONCE):
        for name, (make, signal_number) in candidates.items():
            members = make()
            try:
                members.start()
                for _ in range(
                    min(
                        SLOW_KILLS_AT_ONCE if name == "etcd killed" else KILLS_AT_ONCE,
                        kills - start,
                    )
                ):
                    one = (
                        shut_leader_down(bench, members)
                        if signal_number == signal.SIGTERM
                        else kill_leader(bench, members, dice, signal_number)
                    )
                    if one is None:
                        lost[name] = lost.get(name, 0) + 1
                    else:
                        took.setdefault(name, []).append(one)
            finally:
                members.stop()
        note(f"failover: {min(start + KILLS_AT_ONCE, kills)} of {kills} kills each")
    for name in candidates:
        values = took.get(name, [])
        if values:
            table.add(
                name,
                p50=percentile(values, 0.5),
                p99=percentile(values, 0.99),
                max=max(values),
                kills=len(values),
                never=lost.get(name, 0),
            )
    table.show()
