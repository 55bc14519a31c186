"""Many clients start, change, stop, remove, read and check a few names through all servers, while
servers are killed, suspended and partitioned. A checker then searches for an order of all
operations that explains every response. The seed reproduces the requests and the faults, but not
the thread scheduling."""

import os
import random
import subprocess
import threading
import time

import pytest

from tests.lib import harness
from tests.system.linearizability import clients
from tests.system.linearizability.faults import Faults
from tests.system.linearizability.servers import SERVERS, PartitionableServers

CHECKER = "tests/system/linearizability/check_history"


class Sweeper(threading.Thread):
    """Removes names that nobody asks about any more, so that their processes do not add up."""

    def __init__(self, cluster, history):
        super().__init__(daemon=True)
        self.cluster, self.history, self.ending = cluster, history, threading.Event()

    def run(self):
        while not self.ending.wait(1.0):
            window = int(self.history.now() / 1e6 / clients.NAMES_FOR_S)
            for server in SERVERS:
                status, body = self.cluster.server(server).api("GET", "/v1/children?limit=1000")
                if status != 200:
                    continue
                for child in body["items"]:
                    name = child["spec"]["name"]
                    if int(name.removeprefix("name").partition("-")[0]) < window - 1:
                        self.cluster.server(server).api("DELETE", f"/v1/children/{name}")
                break


def load(options, cluster, history):
    """Clients, readers and faults, until the time is over."""
    end_at = time.monotonic() + options.seconds
    pause_s = options.clients / options.rate
    askers = [
        clients.Client(number, cluster, history, options.seed, pause_s, end_at)
        for number in range(options.clients)
    ]
    latest = [0]
    readers = [
        clients.StaleReader(server, cluster, history, options.seed, end_at, latest)
        for server in SERVERS
    ]
    faults = Faults(cluster, random.Random(options.seed), cluster.leader, history.note)
    sweeper = Sweeper(cluster, history)
    for thread in [*askers, *readers, faults, sweeper]:
        thread.start()
    while time.monotonic() < end_at:
        time.sleep(0.1)
        broken = [
            thread.error for thread in [*askers, *readers, faults] if thread.error is not None
        ]
        if broken:
            raise broken[0]
    faults.finish()
    sweeper.ending.set()
    for thread in [*askers, *readers]:
        thread.join(60)
        if thread.error is not None:
            raise thread.error
        assert not thread.is_alive(), f"client {thread.number} hangs"
    # With all faults healed, everybody must be served again, and what was acknowledged must be
    # there.
    cluster.wait_ready(60)
    window = int((history.now() / 1e6 - 1) / clients.NAMES_FOR_S)
    for number in range(clients.NAMES_AT_ONCE):
        for asker in askers[:3]:
            await_answer(history, asker, f"name{window}-{number}")
    return faults, readers


def await_answer(history, asker, name):
    """All other clients have ended, so only this read can raise `history.known`."""

    def answered():
        known = history.known
        asker.read("get", name, random.choice(SERVERS))
        return history.known > known

    harness.wait_until("a read is answered after all was healed", answered)


def check(options, path):
    done = subprocess.run(
        [f"{options.build}/{CHECKER}", path], capture_output=True, text=True, check=False
    )
    print(done.stdout + done.stderr, end="", flush=True)
    return done.returncode


def check_spoiled(options, path):
    """The checker must find it when two answers of a good history are exchanged: reads of one name,
    the second of which began after the first had ended, and saw a later state."""
    with open(path, encoding="ascii") as file:
        lines = file.read().splitlines()
    first = {}
    for number, line in enumerate(lines):
        words = line.split()
        if len(words) < 12 or words[4] != "get" or words[6] != "found":
            continue
        modify = int(words[10].partition("=")[2])
        earlier = first.setdefault(words[0], (number, int(words[3]), modify))
        if int(words[2]) > earlier[1] and modify > earlier[2]:
            ask, answer = line.split(" => ")
            other_ask, other_answer = lines[earlier[0]].split(" => ")
            lines[number] = f"{ask} => {other_answer}"
            lines[earlier[0]] = f"{other_ask} => {answer}"
            break
    else:
        raise AssertionError("there are no two reads to exchange: the run was too short")
    spoiled = path + ".spoiled"
    with open(spoiled, "w", encoding="ascii") as file:
        file.write("\n".join(lines) + "\n")
    done = subprocess.run(
        [f"{options.build}/{CHECKER}", spoiled], capture_output=True, text=True, check=False
    )
    assert (
        done.returncode == 1 and words[0] in done.stdout
    ), f"the checker did not find two exchanged answers: {done.returncode} {done.stdout}"


@pytest.mark.timeout(300)
@pytest.mark.parameters(seconds=25, clients=24, rate=350)
@pytest.mark.cluster(kind=PartitionableServers, servers=3)
@pytest.mark.busy
def test_operations_during_faults_are_linearizable(options, cluster):
    path = os.path.join(cluster.directory, "history")
    history = clients.History(path)
    history.note(f"seed {options.seed}, {options.clients} clients, {options.seconds} s")
    try:
        faults, readers = load(options, cluster, history)
    finally:
        history.close()
    facts = clients.check_facts(history.facts)
    assert check(options, path) == 0, "exit code of the checker"
    check_spoiled(options, path)
    counts = ", ".join(f"{count} {name}" for name, count in sorted(faults.counts.items()))
    harness.remark(f"faults: {counts}")
    harness.remark(
        f"{history.known} operations and {history.unknown} with an unknown outcome on "
        f"{len(history.names)} names, "
        f"{facts} states shown, {sum(reader.reads for reader in readers)} stale reads, "
        f"{sum(faults.counts.values())} faults"
        f", seed {options.seed}"
    )
