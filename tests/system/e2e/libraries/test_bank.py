"""A bank of 50 accounts in each language, on a secured cluster, with clients that retry. Workers,
agents and servers are killed, nodes are drained, and releases are made. No money appears or
vanishes.

The service `bank` is the guide's example, which sends each credit as a message. The service `w` is
the conformance suite's worker, which debits an account and then awaits a call to the other one."""

import collections
import itertools
import os
import random
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import ROOT, remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import UNREACHABLE
from tests.system.e2e.libraries.languages import HERE, LIBRARIES, program

ACCOUNTS = [f"account{number}" for number in range(50)]
OPENING_BALANCE = 100
CLIENTS = 6
TRANSFERS_BETWEEN_FAULTS = 20


class Bank:
    def __init__(self, cluster, language):
        self.cluster, self.numbers, self.lock = cluster, itertools.count(), threading.Lock()
        self.specs = {
            "bank": program(cluster, language, ROOT / "examples/bank"),
            "w": program(cluster, language, HERE / "worker"),
        }
        self.expected = {name: dict.fromkeys(ACCOUNTS, OPENING_BALANCE) for name in self.specs}
        self.statuses = collections.Counter()
        self.release("1")

    def release(self, version):
        children = [
            spec
            | {"name": name, "count": "on_demand", "channel": True, "may_call": [name]}
            | {"env": spec.get("env", {}) | {"VERSION": version}}
            for name, spec in self.specs.items()
        ]
        manifest = {"application": "money", "children": children}
        manifest["update"] = {"max_parallel": 10, "stable_ms": 0}
        self.cluster.api("POST", "/v1/apply?wait", manifest, timeout=300)

    def call(self, service, account, body):
        """Repeats it through any server until it has a definite result."""
        path = f"/v1/services/{service}/workers/{account}/call?timeout_ms=10000"
        headers = {"Idempotency-Key": f"call-{next(self.numbers)}"}

        def attempt():
            server = random.choice(list(self.cluster.numbers()))
            try:
                response = self.cluster.request("POST", path, body, server=server, headers=headers)
            except UNREACHABLE:
                return None
            self.statuses[response.status] += 1
            assert response.status in (200, 410, 422), response
            return response

        return wait_until(f"{service}/{account} has a result", attempt, seconds=120)

    def open_account(self, account):
        self.call("bank", account, {"amount": OPENING_BALANCE})
        self.call("w", account, {"add": OPENING_BALANCE})

    def transfer(self):
        service, amount = random.choice(list(self.specs)), random.randint(1, 40)
        payer, payee = random.choices(ACCOUNTS, [10] * 4 + [1] * 46, k=2)  # some call each other
        body = {"to": payee, "amount": amount}
        if service == "w":
            body = {"add": -amount, "call": {"to": "w", "key": payee, "body": {"add": amount}}}
        response = self.call(service, payer, body)
        if response.status == 422:
            assert response.json["error"]["code"] == "insufficient_funds", response
            return
        with self.lock:  # 410: it was interrupted after its debit
            self.expected[service][payer] -= amount
            self.expected[service][payee] += amount

    def stored_balances(self, service):
        def balance(account):
            state = self.cluster.api("GET", f"/v1/services/{service}/workers/{account}/state")
            return state if isinstance(state, int) else state.get("balance", state.get("total"))

        return {account: balance(account) for account in ACCOUNTS}

    def kill_workers(self):
        pids = [child["pid"] for child in self.cluster.children() if child["pid"]]
        busiest = [self.cluster.child(f"w/{account}")["pid"] for account in ACCOUNTS[:4]]
        for pid in filter(None, random.sample(pids, min(len(pids), 6)) + busiest):
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass

    def kill_agent(self):
        node = f"n{random.randint(1, 3)}"
        self.cluster.kill(f"agent-{node}")

    def restart_leader(self):
        leader = self.cluster.wait_leader()
        self.cluster.server(leader).end(signal.SIGKILL)
        self.cluster.start_server(leader)
        self.cluster.wait_leader()

    def drain(self):
        node = f"n{random.randint(1, 3)}"
        self.cluster.api("POST", f"/v1/nodes/{node}/drain?wait", timeout=300)
        self.cluster.api("POST", f"/v1/nodes/{node}/uncordon")


@pytest.mark.parametrize("language", LIBRARIES)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, lease_ms=30_000)
@pytest.mark.busy
@pytest.mark.timeout(600)
def test_no_money_appears_or_vanishes(cluster, language):
    bank, ending, done = Bank(cluster, language), threading.Event(), itertools.count(1)
    progress = [0]

    def keep_transferring():
        while not ending.is_set():
            bank.transfer()
            progress[0] = next(done)

    faults = [bank.kill_workers, bank.kill_agent, bank.drain, bank.kill_workers]
    faults += [bank.restart_leader, lambda: bank.release("2"), bank.kill_agent, bank.kill_workers]
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(bank.open_account, ACCOUNTS))
        clients = [pool.submit(keep_transferring) for _ in range(CLIENTS)]
        try:
            for fault in faults:
                goal = progress[0] + TRANSFERS_BETWEEN_FAULTS
                wait_until("transfers go on", lambda goal=goal: progress[0] >= goal, seconds=120)
                fault()
        finally:
            ending.set()
        for client in clients:
            client.result()

    def all_credits_have_arrived():
        assert {name: bank.stored_balances(name) for name in bank.specs} == bank.expected
        return True

    wait_until("every balance is exact", all_credits_have_arrived, seconds=120)
    remark(f"{progress[0]} transfers; responses: {dict(bank.statuses)}")
