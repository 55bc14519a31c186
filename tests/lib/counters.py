"""A service of on-demand counters (tests/system/e2e/counter.c) and its callers. The checks compare
what the callers were told with what the processes recorded, and never read brood's state.

A durable counter stores its count with each reply, and its callers retry with an Idempotency-Key.
The other counters store their count only in a hand-off, and no call to them is repeated."""

import collections
import concurrent.futures
import contextlib
import dataclasses
import itertools
import random
import threading
import time

from tests.lib.harness import DEADLINE_S, process_alive, wait_until
from tests.lib.programs import UNREACHABLE, connect, send_request

SERVICE = "counter"
BROKEN_VERSIONS = ("crashes-at-start", "crashes-on-calls", "crashes-after-replies")
# brood remembers a key's last 1,000 calls. No addition is overtaken by more than this many.
MAX_OVERTAKING = 500

Record = collections.namedtuple("Record", "event key pid node count detail")
# `delivered` is "yes" after a 200, whose count is in `result`. Otherwise, `result` is the error.
Call = collections.namedtuple("Call", "id key delivered result")


@dataclasses.dataclass
class Operation:
    """An "add" or a "read" of a durable counter, from its first attempt to its first success."""

    kind: str
    began: float
    ended: float = None
    count: int = None
    key: str = None
    number: int = None  # its position in the key's history


def linearizability_violation(history, count=0):
    """Returns why the finished operations of one counter have no sequential explanation, or None.
    It began at `count`. No search is needed, because the counts determine the order.

    >>> def judge(*rows):
    ...     found = linearizability_violation([Operation(*row) for row in rows])
    ...     return found and found.partition(":")[0]
    >>> judge(("add", 0, 9, 2), ("add", 1, 4, 1), ("read", 2, 3, 0), ("read", 5, 6, 2))
    >>> judge(("add", 0, 1, 1), ("add", 2, 3, 1))
    'expected the count 2'
    >>> judge(("add", 0, 1, 1), ("read", 2, 3, 2))
    'expected the count 1'
    >>> judge(("add", 0, 9, 1), ("read", 1, 2, 1), ("read", 3, 4, 0))
    'wrong order'
    """
    last_begun = None
    for each in sorted(history, key=lambda each: (each.count, each.kind == "read", each.began)):
        if each.kind == "add":
            count += 1
        if each.count != count:
            return f"expected the count {count}: {each}"
        if last_begun is None or each.began > last_begun.began:
            last_begun = each
        if each.ended < last_begun.began:
            return f"wrong order: {each} ended before {last_begun} began"
    return None


class Counters:
    def __init__(self, cluster, count, idle_ms, durable=slice(0), max_running=None):
        """`durable` selects the durable counters among the keys. By default, all can be awake."""
        self.cluster, self.idle_ms = cluster, idle_ms
        self.max_running = max_running or count
        self.keys = [f"user{number}" for number in range(count)]
        self.histories = {key: [] for key in self.keys[durable]}  # of Operation
        self._unfinished = {key: [] for key in self.histories}  # the oldest first
        self._lock = threading.Lock()  # for these two
        self.calls = []  # those that have ended
        self._ids, self._records, self._offset = itertools.count(), [], 0
        self._journal = cluster.public_directory() / "counters.log"
        self._journal.touch()
        self._journal.chmod(0o666)  # the workers may run as another user

    def spec(self, version):
        program = self.cluster.public_copy(f"{self.cluster.build}/tests/system/e2e/counter")
        return {
            "name": SERVICE,
            "count": "on_demand",
            "on_demand": {"max_running": self.max_running, "idle_ms": self.idle_ms},
            "command": [program, str(self._journal)],
            "env": {"VERSION": version},
            "channel": True,
            "handoff_timeout_ms": 1000 * DEADLINE_S,
            "update": {"max_parallel": 1 + len(self.keys) // 10, "stable_ms": 0},
        }

    def release(self, version):
        self.cluster.api("PUT", f"/v1/services/{SERVICE}?wait", self.spec(version), (200, 201))

    # ------------------------------------------------------------ calling

    def connect(self, server, seconds=DEADLINE_S):
        """For calls with a timeout of `seconds`."""
        return contextlib.closing(connect(self.cluster.address(server), 2 * seconds))

    def _send(self, connection, key, body, seconds, headers=None):
        path = f"/v1/services/{SERVICE}/keys/{key}/call?timeout_ms={seconds * 1000}"
        try:
            response = send_request(connection, "POST", path, body, headers)
        except UNREACHABLE as error:
            delivered, result = "unknown", error
        else:
            if response.status == 200:
                delivered, result = "yes", response.json
            else:
                delivered, result = response.json.get("delivered"), response
        call = Call(body, key, delivered, result)
        self.calls.append(call)
        return call

    def call(self, connection, key, seconds=DEADLINE_S):
        """Sends one call to a counter that is not durable. Returns whether it succeeded."""
        return self._send(connection, key, str(next(self._ids)), seconds).delivered == "yes"

    def send(self, key, body, server=1):
        """Sends one call with the default timeout on a new connection, and returns the Call."""
        with self.connect(server) as connection:
            return self._send(connection, key, f'"{body}"', 5)

    def _begin(self, key, kind):
        with self._lock:
            history, unfinished = self.histories[key], self._unfinished[key]
            if unfinished and len(history) - unfinished[0].number > MAX_OVERTAKING:
                kind = "read"
            operation = Operation(kind, time.monotonic(), key=key, number=len(history))
            history.append(operation)
            unfinished.append(operation)
        return operation

    def _attempt(self, connection, operation, seconds):
        """Sends the operation once, and returns the Call."""
        headers = {}
        if operation.kind == "add":
            headers["Idempotency-Key"] = f"add-{operation.number}"  # other counters use it too
        else:
            operation.began = time.monotonic()  # a failed read has had no effect
        call = self._send(connection, operation.key, f'"{operation.kind}"', seconds, headers)
        if call.delivered == "yes":
            operation.ended, operation.count = time.monotonic(), call.result
            with self._lock:
                self._unfinished[operation.key].remove(operation)
        return call

    def _finish(self, connection, operation, seconds):
        def succeeds():
            call = self._attempt(connection, operation, seconds)
            assert call.delivered == "yes", call.result
            return True

        wait_until(f"{operation} succeeds", succeeds, every=0.1)

    def call_each(self, seconds=DEADLINE_S):
        """Calls each counter until it replies. Failures are recorded like any other."""

        def call_until_reply(key):
            with self.connect(1) as connection:
                if key in self.histories:
                    self._finish(connection, self._begin(key, "add"), seconds)
                else:
                    wait_until(f"{key} replies", lambda: self.call(connection, key, seconds))

        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            list(pool.map(call_until_reply, self.keys))

    @contextlib.contextmanager
    def steady_calls(self, callers, pause_s, seconds=DEADLINE_S):
        """Calls through all servers during a `with` block. The keys follow Zipf's law, so that some
        counters get concurrent calls while others fall asleep."""
        ending = threading.Event()
        weights = list(itertools.accumulate(1 / (1 + rank) for rank in range(len(self.keys))))

        def retry(connections, operation):
            while self._attempt(random.choice(connections), operation, seconds).delivered != "yes":
                if ending.wait(0.1):
                    return  # check_histories finishes it

        def keep_calling(_):
            with contextlib.ExitStack() as stack:
                connections = [
                    stack.enter_context(self.connect(server, seconds))
                    for server in self.cluster.numbers()
                ]
                while not ending.wait(random.uniform(0, 2 * pause_s)):
                    (key,) = random.choices(self.keys, cum_weights=weights)
                    if key in self.histories:
                        retry(connections, self._begin(key, random.choice(("add", "add", "read"))))
                    else:
                        self.call(random.choice(connections), key, seconds)

        with concurrent.futures.ThreadPoolExecutor(callers) as pool:
            results = pool.map(keep_calling, range(callers))
            try:
                yield
            finally:
                ending.set()
            list(results)  # raises the callers' exceptions

    # ------------------------------------------------------------ what the processes recorded

    def records(self, event):
        for line in self._journal.read_text()[self._offset :].split("\n")[:-1]:
            self._offset += len(line) + 1
            self._records.append(Record(*line.split()))
        real = (record for record in self._records if record.key != "brood-trial")
        return [record for record in real if record.event == event]

    def running(self):
        """The start records of the live processes."""
        newest = {start.key: start for start in self.records("start")}
        return [start for start in newest.values() if process_alive(start.pid)]

    def summary(self):
        calls = collections.Counter(call.delivered for call in self.calls)
        exports = collections.Counter(record.detail for record in self.records("export"))
        starts = len(self.records("start"))
        return f"delivered: {dict(calls)}; {starts} starts; hand-offs: {dict(exports)}"

    # ------------------------------------------------------------ checks

    def check_safety(self):
        """Checks what must hold under any fault."""
        assert self.records("overlap") == [], "second processes of a key"
        deliveries = {}
        for record in self.records("call"):
            assert record.detail not in deliveries, f"call {record.detail} was delivered twice"
            deliveries[record.detail] = record.key, int(record.count)
        for call in self.calls:
            if call.delivered != "unknown" and call.key not in self.histories:
                assert call.delivered in ("yes", "no"), f"call {call.id}: {call.result}"
                wanted = (call.key, call.result) if call.delivered == "yes" else None
                assert deliveries.get(call.id) == wanted, call

    def check_histories(self):
        """Finishes the interrupted operations, reads each durable total, and checks that it is
        exact and its history linearizable. No other caller may be active."""
        with self.connect(1) as connection:
            for key, history in self.histories.items():
                self._begin(key, "read")
                for operation in list(self._unfinished[key]):
                    self._finish(connection, operation, DEADLINE_S)
                violation = linearizability_violation(history)
                assert violation is None, violation

    def check_no_call_failed(self, first=0):
        """`first` is an index into `calls`."""
        failed = [call for call in self.calls[first:] if call.delivered != "yes"]
        assert not failed, f"{len(failed)} calls failed, such as {failed[:3]}"

    def check_no_state_lost(self, first=0):
        """Checks that each delivery, from the index `first` on, has continued its key's count."""
        counts = {}
        for index, record in enumerate(self.records("call")):
            if index >= first:
                assert int(record.count) == counts.get(record.key, 0) + 1, record
            counts[record.key] = int(record.count)
