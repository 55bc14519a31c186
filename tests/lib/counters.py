"""A service of on-demand counters (tests/system/e2e/counter.c) and its callers. The checks compare
what the callers were told with what the processes recorded, and never read brood's state."""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import random
import threading

from tests.lib.harness import DEADLINE_S, expect, expect_equal, process_alive, wait_until
from tests.lib.programs import UNREACHABLE, connect, send_request

SERVICE = "counter"

Record = collections.namedtuple("Record", "event key pid node count detail")
# `delivered` is "yes" after a 200, whose count is in `result`. Otherwise, `result` is the error.
Call = collections.namedtuple("Call", "id key delivered result")


class Counters:
    def __init__(self, cluster, count, idle_ms):
        self.cluster, self.idle_ms = cluster, idle_ms
        self.keys = [f"user{number}@example.org" for number in range(count)]
        self.calls = []  # those that have ended
        self._ids, self._records, self._offset = itertools.count(), [], 0
        self._journal = pathlib.Path(cluster.directory, "counters.log")
        self._journal.touch()

    def spec(self, version):
        program = os.path.join(self.cluster.build, "tests/system/e2e/counter")
        return {
            "name": SERVICE,
            "count": "on_demand",
            "on_demand": {"max_running": len(self.keys), "idle_ms": self.idle_ms},
            "command": [program, str(self._journal)],
            "env": {"VERSION": version},
            "channel": True,
            "handoff_timeout_ms": 1000 * DEADLINE_S,
            "update": {"max_parallel": 1 + len(self.keys) // 10, "stable_ms": 0},
        }

    def release(self, version):
        self.cluster.api("PUT", f"/v1/services/{SERVICE}?wait", self.spec(version), (200, 201))

    # ------------------------------------------------------------ calling

    def connect(self, server):
        return contextlib.closing(connect(self.cluster.address(server), 2 * DEADLINE_S))

    def call(self, connection, key, seconds=DEADLINE_S):
        """Sends one call, and never repeats it. Returns whether it succeeded."""
        number = str(next(self._ids))
        path = f"/v1/services/{SERVICE}/workers/{key}/call?timeout_ms={seconds * 1000}"
        try:
            response = send_request(connection, "POST", path, number)
        except UNREACHABLE as error:
            delivered, result = "unknown", error
        else:
            if response.status == 200:
                delivered, result = "yes", response.json
            else:
                delivered, result = response.json.get("delivered"), response
        self.calls.append(Call(number, key, delivered, result))
        return delivered == "yes"

    def call_each(self, seconds=DEADLINE_S):
        """Calls each counter until it replies. Failures are recorded like any other."""

        def call_until_reply(key):
            with self.connect(1) as connection:
                wait_until(f"{key} replies", lambda: self.call(connection, key, seconds))

        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            list(pool.map(call_until_reply, self.keys))

    @contextlib.contextmanager
    def steady_calls(self, callers, pause_s, seconds=DEADLINE_S):
        """Calls through all servers during a `with` block. The keys follow Zipf's law, so that some
        counters get concurrent calls while others fall asleep."""
        ending = threading.Event()
        weights = list(itertools.accumulate(1 / (1 + rank) for rank in range(len(self.keys))))

        def keep_calling(number):
            with self.connect(1 + number % self.cluster.server_count) as connection:
                while not ending.wait(random.uniform(0, 2 * pause_s)):
                    (key,) = random.choices(self.keys, cum_weights=weights)
                    self.call(connection, key, seconds)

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
        return [record for record in self._records if record.event == event]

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
        expect_equal(self.records("overlap"), [], "second processes of a key")
        deliveries = {}
        for record in self.records("call"):
            expect(record.detail not in deliveries, f"call {record.detail} was delivered twice")
            deliveries[record.detail] = record.key, int(record.count)
        for call in self.calls:
            if call.delivered != "unknown":
                expect(call.delivered in ("yes", "no"), f"call {call.id}: {call.result}")
                wanted = (call.key, call.result) if call.delivered == "yes" else None
                expect_equal(deliveries.get(call.id), wanted, call)

    def check_no_call_failed(self, first=0):
        """`first` is an index into `calls`."""
        failed = [call for call in self.calls[first:] if call.delivered != "yes"]
        expect(not failed, f"{len(failed)} calls failed, such as {failed[:3]}")

    def check_no_state_lost(self, first=0):
        """Checks that each delivery, from the index `first` on, has continued its key's count."""
        counts = {}
        for index, record in enumerate(self.records("call")):
            if index >= first:
                expect_equal(int(record.count), counts.get(record.key, 0) + 1, record)
            counts[record.key] = int(record.count)
