"""The users of the cluster, and their own record of what it has acknowledged. They send requests
during each step, and visit every name and key after it. No verdict relies on brood's state."""

import collections
import concurrent.futures
import contextlib
import dataclasses
import http.client
import itertools
import pathlib
import random
import re
import threading
import time

from tests.lib.counters import MAX_OVERTAKING, Operation, Record, linearizability_violation
from tests.lib.harness import DEADLINE_S, process_alive, wait_until
from tests.lib.programs import UNREACHABLE, send_request
from tests.system.product.fleet import set_timeout
from tests.system.product.journal import NO_KEY, Log
from tests.system.product.model import (
    ANY,
    COUNTER,
    LEDGERS,
    NOTES,
    PAYEE,
    PAYER,
    TIMER,
    WEB,
    Target,
)

PROXY_PORT = 4780
PAUSE_S = 0.1  # between a user's requests, on average
HOPELESS_S = 3  # the timeout of a request that is likely to fail
RECOVERY_S = 40  # how long visits are retried after a fault
NAMES = Target("names")  # registered names, which stand for all other writes
NAME_RECORD = {"address": "192.0.2.1", "ttl_ms": 24 * 3600 * 1000}


@dataclasses.dataclass
class Request:
    target: Target
    machine: str  # whose proxy or server has received it
    body: str | None
    status: int | str = None  # the name of an exception if there was no response
    text: str = ""
    json: object = None
    was_excused: bool = False  # when it was sent; the key may have left that machine since

    @property
    def is_page(self):
        return self.target != NAMES and self.target.service != COUNTER

    @property
    def has_succeeded(self):
        return self.status in (200, 201)

    def __repr__(self):
        return (
            f"{self.target} {self.body} through {self.machine}: {self.status} {self.text[:200]!r}"
        )


class Client:
    """One user. Like a front proxy, it uses one connection to each machine for all keys."""

    def __init__(self, users, proxies, servers):
        self.users, self.proxies, self.servers = users, proxies, servers
        self.connections = {}

    def close(self):
        for connection in self.connections.values():
            connection.close()

    def send_to_proxy(self, machine, method, path, body, headers, seconds):
        if machine.address not in self.connections:
            connection = http.client.HTTPConnection(machine.address, PROXY_PORT)
            self.connections[machine.address] = connection
        connection = self.connections[machine.address]
        set_timeout(connection, seconds)
        was_idle = connection.sock is not None
        try:
            return send_request(connection, method, path, body, headers)
        except ConnectionError:
            # A stopping proxy closes idle connections, so browsers try a new one. If the request
            # had been forwarded, it now arrives twice, which is a violation.
            if not (was_idle and self.users.proxies_may_stop):
                raise
            return send_request(connection, method, path, body, headers)

    def send(self, request, method, path, seconds, headers=None):
        machine = self.users.fleet[request.machine]
        body = NAME_RECORD if request.target == NAMES else request.body
        try:
            if request.is_page:
                response = self.send_to_proxy(machine, method, path, body, headers, seconds)
            else:
                response = machine.request(method, path, body, headers, seconds)
                request.json = response.json
            request.status, request.text = response.status, response.text
        except UNREACHABLE as error:
            request.status, request.text = type(error).__name__, str(error)
        self.users.requests.append(request)
        return request

    def page(self, target, seconds, path="/", note=None, machine=None):
        """Reads a notebook, or adds a note. There is no retry."""
        request = Request(target, machine or random.choice(self.proxies), note)
        if note:
            self.users.notes[note] = request
        method = "POST" if note else "GET"
        return self.send(request, method, path, seconds, host_header(target))

    def write_note(self, target, seconds, path="/"):
        request = self.page(target, seconds, path, self.users.new_id())
        if request.has_succeeded and target != WEB:
            self.users.acknowledged[target].add(request.body)
        return request

    def call(self, target, body, seconds, idempotency_key=None):
        request = Request(target, random.choice(self.servers), body)
        path = f"/v1/services/{COUNTER}/keys/{target.key}/call?timeout_ms={seconds * 1000:.0f}"
        headers = {"Idempotency-Key": idempotency_key}
        return self.send(request, "POST", path, seconds + 2, headers)

    def attempt(self, target, operation, seconds):
        """Sends an operation of a durable counter. An addition always has the same key."""
        key = str(operation.number) if operation.kind == "add" else None
        request = self.call(target, f'"{operation.kind}"', seconds, key)
        if request.has_succeeded:
            operation.ended, operation.count = time.monotonic(), request.json
            if target == PAYER:
                self.users.payments.add(request.json)
        return request

    def count(self, target, kind, seconds):
        """Begins an "add" or a "read". An addition that fails is repeated by the next visit."""
        additions = [each for each in self.users.histories[target] if each.kind == "add"]
        if any(each.ended is None for each in additions[:-MAX_OVERTAKING]):
            kind = "read"
        operation = Operation(kind, time.monotonic(), number=int(self.users.new_id()))
        self.users.histories[target].append(operation)
        return self.attempt(target, operation, seconds)

    def use(self, target, seconds):
        """Sends one request that is typical of the target."""
        if target == NAMES:
            request = Request(NAMES, random.choice(self.servers), f"write-{self.users.new_id()}")
            if self.send(request, "PUT", f"/v1/names/{request.body}", seconds).has_succeeded:
                self.users.acknowledged[NAMES].add(request.body)
            return request
        if target.service != COUNTER:
            return self.write_note(target, seconds)
        if is_durable(target):
            return self.count(target, random.choice(("add", "add", "read")), seconds)
        return self.call(target, self.users.new_id(), seconds)

    def visit(self, target, seconds):
        """Finds out what the target holds now. Returns the last request."""
        if target == WEB:
            requests = [self.page(WEB, seconds, machine=machine) for machine in self.proxies]
            return min(requests, key=lambda request: request.has_succeeded)
        if target.service != COUNTER:
            return self.page(target, seconds)
        if target in (TIMER, PAYEE):
            return self.call(target, '"read"', seconds)
        if not is_durable(target):
            return self.use(target, seconds)
        for operation in self.users.histories[target]:
            if operation.kind == "add" and operation.ended is None:
                if not (request := self.attempt(target, operation, seconds)).has_succeeded:
                    return request
        return self.count(target, "read", seconds)

    def is_settled(self, target):
        path = f"/v1/services/{target.service}/keys/{target.key}"
        worker = self.users.fleet[random.choice(self.servers)].request("GET", path).json
        return worker.get("state") not in ("pending", "starting", None)

    def leave(self, target, seconds, falls_asleep):
        """Leaves something behind that the next visit must find."""
        if target.service != COUNTER:
            path = "/sleep" if falls_asleep else "/"
            return self.write_note(target, seconds, path)
        if is_durable(target) and not (request := self.count(target, "add", seconds)).has_succeeded:
            return request
        return self.call(target, '"sleep"', seconds) if falls_asleep else None


def host_header(target):
    return {"Host": f"{target.key}--{target.service}.test".removeprefix(f"{NO_KEY}--")}


def notes_in(text):
    return set(re.findall(r"<(\d+)>", text))


def is_durable(target):
    """Whether it is a counter that stores its count with each reply."""
    return target.service == COUNTER and target.key != "lazy" and target not in (TIMER, PAYEE)


def is_sleeper(model, target):
    return target != WEB and (
        model.is_night or target.key.startswith(("sleeper", "timer", "payee"))
    )


class Users:
    def __init__(self, fleet, journal):
        self.fleet, self.journal = fleet, journal
        self.ids = itertools.count()
        self.requests = []  # of the current step
        self.proxies_may_stop = False  # in the current step
        self.notes = {}  # the Request of every note that was ever sent, by its id
        self.acknowledged = collections.defaultdict(set)  # ids of notes, or names, by Target
        self.arrivals = Log(f"{fleet.records}/requests.log")
        self.arrived = []  # not checked yet: each has the child's name, key and node, and the note
        self.written_on = {}  # the machine on which each note has arrived
        # Ids of notes, by Target: those that a lost node may have taken with it, those that must
        # never come back, and those that were copied from other keys.
        self.at_risk, self.gone, self.inherited = (collections.defaultdict(set) for _ in range(3))
        # By Target: the count at the last visit, and the operations since then.
        self.counts, self.histories = collections.Counter(), collections.defaultdict(list)
        self.least_counts = {}  # by Target, after a recovery
        self.counter_log = Log(f"{fleet.records}/counters.log")
        self.records = []  # what the counters have recorded in the current step
        self.counters = {}  # the latest start record of each Target
        self.deliveries = {}  # the record of each call to the lazy counter, by its id
        self.undelivered = set()  # ids of the calls that brood has denied delivering
        self.reminders, self.reminders_due = 0, 0  # of TIMER: how many have not fired, and when
        # The counts that PAYER has shown, and the last one that PAYEE has got from it.
        self.payments, self.last_payment = {0}, 0

    def new_id(self):
        return str(next(self.ids))

    def client(self, proxies, servers):
        return contextlib.closing(Client(self, proxies, servers))

    def begin_period(self):
        self.proxies_may_stop = False
        self.requests, self.records = [], []

    def read(self):
        self.journal.read()
        self.arrived += self.arrivals.read()
        for record in itertools.starmap(Record, self.counter_log.read()):
            self.records.append(record)
            if record.event == "start":
                self.counters[Target(COUNTER, record.key)] = record
            elif record.event == "alarm":
                self.reminders = max(0, self.reminders - 1)
            elif record.event == "paid":
                self.last_payment = int(record.detail)

    def await_payments(self, model):
        """Returns how many acknowledged messages have not arrived in time, although they could."""

        def missing():
            self.read()
            is_possible = PAYEE in model.targets and not model.has_set_aside
            return max(0, max(self.payments) - self.last_payment) * is_possible

        with contextlib.suppress(AssertionError):
            wait_until("", lambda: not missing(), RECOVERY_S * self.fleet.slow)
        return missing()

    def process(self, target):
        """The latest process of a key, or None. It has a `pid` and a `node`."""
        return self.counters.get(target) or self.journal.workers.get(target)

    def home(self, target):
        return (process := self.process(target)) and process.node

    def is_awake(self, target):
        """A key may sleep for so long that its last pid is used again."""
        process = self.process(target)
        if not (process and process_alive(process.pid)):
            return False
        try:
            variables = pathlib.Path(f"/proc/{process.pid}/environ").read_bytes().split(b"\0")
        except OSError:
            return False
        return f"BROOD_NAME={target.service}/{target.key}".encode() in variables

    def excuse(self, model, target):
        return model.excuse(target, self.home(target))

    def discard(self, labels):
        """Forgets what the targets with these labels have acknowledged."""
        if PAYER.labels & set(labels):
            self.payments = {0}
        for target in {*self.acknowledged, *self.counts, *self.histories, *self.journal.workers}:
            if Target(*target).labels & set(labels):
                self.acknowledged.pop(target, None)
                self.histories.pop(target, None)
                self.counts[target] = None  # whatever the next visit finds
                self.journal.workers.pop(target, None)

    def replace_notes(self, target, notes):
        """The operator has given the key these notes, in place of all that it had."""
        sent = self.notes.copy()  # other threads are adding notes for other keys
        earlier = {id for id, request in sent.items() if request.target == target}
        self.gone[target] = (earlier | self.inherited[target]) - notes
        self.inherited[target] |= notes
        self.acknowledged[target] = set(notes)

    def risk_notes(self, target, saved, machines):
        """What these machines have written may be lost, unless it is among the saved notes."""
        self.read()
        nodes = self.written_on | {note: node for _, _, node, note in self.arrived}
        unsaved = self.acknowledged[target] - saved
        self.at_risk[target] |= {id for id in unsaved if {ANY, nodes[id]} & set(machines)}

    # ------------------------------------------------------------ during a step

    @contextlib.contextmanager
    def traffic(self, step, before, after):
        """Sends requests throughout a `with` block. As behind a load balancer, they avoid the
        machines that are being taken out of service, unless that happens by surprise."""
        proxies = [name for name in before.nodes if name in after.nodes]
        servers = [name for name in before.sound_servers if name in after.sound_servers]
        if ANY in step.may_fail:
            proxies, servers = before.nodes, before.servers
        targets = [
            target
            for target in before.targets
            if target in after.targets and not is_sleeper(after, target)
            if not target.labels & {*step.avoids, *step.discards}
            if not self.excuse(before, target)
            if ANY in step.may_fail or not self.excuse(after, target)
        ]
        pages = [each for each in targets if each.service != COUNTER and each.key != "drowsy"]
        counters = [each for each in targets if each.service == COUNTER]
        idle_ms = NOTES in after.services and after.services[NOTES].idle_ms
        drowsy = [each for each in targets if each.key == "drowsy" and idle_ms]
        names = [NAMES] * (not NAMES.labels & set(step.discards))
        habits = [(pages, PAUSE_S)] * 2 + [(counters, PAUSE_S)] * 3 + [(names, 5 * PAUSE_S)]
        habits.append((drowsy, 1.5 * (idle_ms or 0) / 1000))
        finished = threading.Event()

        def keep_using(choices, pause_s):
            with self.client(proxies, servers) as client:
                while not finished.wait(random.uniform(0.2, 1.8) * pause_s):
                    target = random.choice(choices)
                    is_hopeless = target.labels & set(step.may_fail)
                    client.use(target, HOPELESS_S if is_hopeless else 2 * DEADLINE_S)

        with concurrent.futures.ThreadPoolExecutor(len(habits)) as pool:
            threads = [
                pool.submit(keep_using, *habit)
                for habit in habits
                if habit[0] and servers and proxies
            ]
            try:
                yield
            finally:
                finished.set()
        for thread in threads:
            thread.result()

    # ------------------------------------------------------------ after a step

    def for_each(self, model, targets, function):
        """Calls function(client, target) for all targets at once. Returns the results by target."""
        proxies = [name for name in model.nodes if name not in model.faults]

        def with_client(target):
            with self.client(proxies, model.sound_servers) as client:
                return function(client, target)

        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            return dict(zip(targets, pool.map(with_client, targets)))

    def visit_all(self, model, is_recovering):
        """Visits every name and key, and returns the last request of each visit."""

        def visit(client, target):
            if self.excuse(model, target):
                request = client.visit(target, HOPELESS_S)
                request.was_excused = True
                return request
            deadline = time.monotonic() + RECOVERY_S * self.fleet.slow * is_recovering
            while True:
                request = client.visit(target, 2 * HOPELESS_S if is_recovering else DEADLINE_S)
                if request.has_succeeded or time.monotonic() > deadline:
                    return request
                time.sleep(0.25)

        visits = self.for_each(model, model.targets, visit)
        self.read()
        return visits

    def leave_all(self, model, targets):
        """Writes to the targets, and puts those to sleep that should sleep."""

        def leave(client, target):
            falls_asleep = is_sleeper(model, target)
            if falls_asleep:
                # A process that exits before the servers have heard of it is started again.
                wait_until(f"the start of {target} is reported", lambda: client.is_settled(target))
            process = self.process(target)
            request = client.leave(target, DEADLINE_S, falls_asleep)
            if falls_asleep and request.has_succeeded:
                wait_until(f"{target} has exited", lambda: not process_alive(process.pid))

        self.for_each(model, [target for target in targets if target != PAYEE], leave)
        self.await_payments(model)  # or they would wake it again
        self.for_each(model, [target for target in targets if target == PAYEE], leave)
        self.read()

    def audit(self, target, visit):
        """Compares a successful visit with what was acknowledged, and then accepts what it has
        found as the truth. Returns what is wrong, if anything."""
        if is_durable(target):
            history = [each for each in self.histories.pop(target) if each.ended is not None]
            first, self.counts[target] = self.counts[target], visit.json
            if first is not None:
                return linearizability_violation(history, first)
            least = self.least_counts.pop(target, None) or 0
            return visit.json < least and f"its count is {visit.json}, but was {least}"
        if target == PAYEE:
            former, self.counts[target] = self.counts[target], visit.json
            return visit.json < (former or 0) and f"its count is {visit.json}, but was {former}"
        if target == TIMER:
            former, self.counts[target] = self.counts[target], visit.json
            is_wrong = visit.json < 0 and visit.json != former
            return is_wrong and f"it has {visit.json} reminders"
        return target.service != COUNTER and self.audit_notes(target, notes_in(visit.text))

    def audit_notes(self, target, found):
        missing = self.acknowledged[target] - found
        returned = found & self.gone[target]
        self.acknowledged[target] -= missing
        self.gone[target] = (self.gone[target] | missing) - found
        if target.service == LEDGERS:
            self.acknowledged[target] |= found  # a durable response shows only what is saved
        missing -= self.at_risk.pop(target, set())
        own = found - self.inherited[target]
        if foreign := [id for id in own if self.notes[id].target != target]:
            return f"it has notes of other keys: {foreign}"
        if returned:
            return f"{len(returned)} notes have come back from a stale copy"
        return missing and f"{len(missing)} notes are missing"
