"""A bank in each language, on a secured cluster, with clients that retry. Workers, agents and
servers are killed, nodes are drained, a release is broken, and accounts are removed. All transfers
complete, and no money appears or vanishes.

The service `bank` is the guide's example, which sends each credit as a message. The service `w` is
the conformance suite's worker, which debits an account and then awaits a call to the other one."""

import collections
import itertools
import os
import pathlib
import random
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import ROOT, remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import UNREACHABLE
from tests.system.e2e.libraries.languages import HERE, LIBRARIES, program

OPENING_BALANCE = 100
CLIENTS = 6
TRANSFERS_BETWEEN_FAULTS = 20
BUSY = 4  # accounts that take part in many transfers, and so call each other
# What breaks the credits of the guide's example.
TYPOS = {
    '["balance"] += amount': '["balanse"] += amount',
    "(worker.state.balance += amount)": "(worker.stat.balance += amount)",
}


class Bank:
    def __init__(self, cluster, language, size, max_running):
        self.cluster, self.numbers, self.lock = cluster, itertools.count(), threading.Lock()
        self.accounts = [f"account{number}" for number in range(size)]
        self.weights = [size // 10] * 2 * BUSY + [1] * (size - 2 * BUSY)
        self.doomed, self.removed = self.accounts[BUSY : 2 * BUSY], []
        self.max_running = max_running
        self.specs = {
            "bank": program(cluster, language, ROOT / "examples/bank"),
            "w": program(cluster, language, HERE / "worker"),
        }
        # A transfer that may have been refunded widens the range of two balances.
        self.least = {name: dict.fromkeys(self.accounts, OPENING_BALANCE) for name in self.specs}
        self.most = {name: dict.fromkeys(self.accounts, OPENING_BALANCE) for name in self.specs}
        self.statuses = collections.Counter()
        self.release({})

    def release(self, variables, **replaced):
        children = [
            spec
            | {"name": name, "count": "on_demand", "channel": True, "may_call": [name]}
            | {"env": variables, "on_demand": {"max_running": self.max_running}}
            for name, spec in (self.specs | replaced).items()
        ]
        manifest = {"application": "money", "children": children}
        manifest["update"] = {"max_parallel": 10, "stable_ms": 0}
        self.cluster.api("POST", "/v1/apply?wait", manifest, timeout=300)

    def break_credits(self):
        *runtime, path = self.specs["bank"]["command"]
        if runtime:
            text = pathlib.Path(path).read_text()
            typo = next(old for old in TYPOS if old in text)
            path = self.cluster.public_directory() / f"broken{pathlib.Path(path).suffix}"
            path.write_text(text.replace(typo, TYPOS[typo]))
        self.release({"BROKEN": "exception"}, bank={"command": [*runtime, str(path)]})

    def repair_credits(self):
        assert self.inbox("bank"), "credits are held up"
        self.release({"VERSION": "3"})

    def call(self, service, account, body):
        """Repeats it through any server until it has a definite result."""
        path = f"/v1/services/{service}/keys/{account}/call?timeout_ms=10000"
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
        states = {"bank": OPENING_BALANCE, "w": {"total": OPENING_BALANCE, "notes": []}}
        for service, state in states.items():
            self.cluster.api("PUT", f"/v1/services/{service}/keys/{account}/state", state)

    def transfer(self):
        service, amount = random.choice(list(self.specs)), random.randint(1, 40)
        payer, payee = random.choices(self.accounts, self.weights, k=2)
        body = {"to": payee, "amount": amount}
        if service == "w":
            call = {"to": "w", "key": payee, "body": {"add": amount, "refund": True}}
            body = {"add": -amount, "call": call, "if_refused": "refund"}
        response = self.call(service, payer, body)
        if response.status == 422:
            assert service == "bank" and "exception" not in str(response.json), response
            return
        if response.status == 200 and service == "w" and "result" not in response.json:
            return  # it has been refunded
        # 410: it was interrupted after its debit, or its reply was removed with the account.
        may_be_refunded = response.status == 410 or (service == "bank" and payee in self.doomed)
        with self.lock:
            self.least[service][payer] -= amount
            self.most[service][payee] += amount
            if not may_be_refunded:
                self.most[service][payer] -= amount
                self.least[service][payee] += amount

    def balance(self, service, account):
        path = f"/v1/services/{service}/keys/{account}/state"
        state = self.cluster.api("GET", path, status=(200, 404))
        return state if isinstance(state, int) else state.get("balance", state.get("total", 0))

    def inbox(self, service):
        return self.cluster.api("GET", f"/v1/services/{service}").get("inbox")

    def remove_accounts(self):
        """Transfers go on, and create them anew."""
        for account in self.doomed[len(self.removed) :][:2]:
            self.removed.append(account)
            for service in self.specs:
                self.cluster.run("rm", f"{service}/{account}", timeout=120).check_returncode()

    def audit(self, service):
        """Brings the removed accounts back, to see what they had."""
        balances = {account: self.balance(service, account) for account in self.accounts}
        for account in self.removed:
            self.cluster.run("rollback", f"{service}/{account}", timeout=120).check_returncode()
            wait_until("it has had its refunds", lambda: not self.inbox(service))
            balances[account] += self.balance(service, account)
        for account, balance in balances.items():
            assert self.least[service][account] <= balance <= self.most[service][account], account
        assert sum(balances.values()) == OPENING_BALANCE * len(self.accounts)

    def kill_workers(self):
        pids = [child["pid"] for child in self.cluster.children() if child["pid"]]
        for pid in random.sample(pids, min(len(pids), 6)):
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
@pytest.mark.parametrize(
    "size, max_running", [(30, 100), pytest.param(200, 4, marks=pytest.mark.release)]
)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, lease_ms=30_000)
@pytest.mark.busy
@pytest.mark.timeout(600)
def test_no_money_appears_or_vanishes(cluster, language, size, max_running):
    bank = Bank(cluster, language, size, max_running)
    ending, done, began = threading.Event(), itertools.count(1), time.monotonic()
    progress = [0]

    def keep_transferring():
        while not ending.is_set():
            bank.transfer()
            progress[0] = next(done)

    faults = [bank.kill_workers, bank.kill_agent, bank.remove_accounts, bank.drain]
    faults += [bank.kill_workers, bank.restart_leader, bank.break_credits, bank.kill_workers]
    faults += [bank.remove_accounts, bank.repair_credits, bank.kill_agent, bank.kill_workers]
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(bank.open_account, bank.accounts))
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

    wait_until("all inboxes are empty", lambda: not any(map(bank.inbox, bank.specs)), seconds=180)
    for service in bank.specs:
        bank.audit(service)
    seconds = time.monotonic() - began
    remark(f"{progress[0]} transfers in {seconds:.0f} s; responses: {dict(bank.statuses)}")
