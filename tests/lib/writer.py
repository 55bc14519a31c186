"""Load generators that keep writing during a fault, and record which writes were acknowledged."""

import atexit
import os
import subprocess
import threading
import time

from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.programs import NOWHERE, UNREACHABLE, Server, fetch


class Writer(threading.Thread):
    """Creates children with unique names, `rate` a second or, with None, as fast as it can. A write
    whose outcome is unknown is repeated at the next server.

    servers: numbers of the cluster's servers, or Server objects. The list may grow meanwhile.
    may_be_refused: a refused write is repeated too, and does not fail `finish`.
    fields: the part of the spec that keeps the children from running."""

    def __init__(
        self,
        cluster,
        prefix,
        rate,
        servers=(1, 2, 3),
        timeout=1,
        may_be_refused=False,
        fields=NOWHERE,
    ):
        super().__init__(daemon=True)
        self.cluster, self.prefix, self.servers = cluster, prefix, servers
        self.period, self.timeout = 1 / rate if rate else 0, timeout
        self.may_be_refused, self.refused = may_be_refused, None
        self.fields = fields
        self.acknowledged = []  # (name, when)
        self.ending = threading.Event()
        self.start()

    def put(self, server, name, number):
        """Returns whether the write was acknowledged."""
        address = server.http if isinstance(server, Server) else self.cluster.address(server)
        spec = {
            "name": name,
            "command": ["/bin/true"],
            "env": {"NUMBER": str(number)},
            **self.fields,
        }
        try:
            response = fetch(address, "PUT", f"/v1/children/{name}", spec, self.timeout)
        except UNREACHABLE:
            return False
        if response.status not in (200, 201, 503, 504) and not self.may_be_refused:
            self.refused = f"{name}: {response}"
        return response.status in (200, 201)

    def run(self):
        number, failures, began = 0, 0, time.monotonic()
        while not self.ending.is_set() and not self.refused:
            name = f"{self.prefix}-{number}"
            if self.put(self.servers[failures % len(self.servers)], name, number):
                self.acknowledged.append((name, time.monotonic()))
                number += 1
                time.sleep(max(0, began + number * self.period - time.monotonic()))
            else:
                failures += 1
                time.sleep(0.01)

    def names(self):
        """Of the acknowledged writes."""
        return {name for name, _ in self.acknowledged}

    def wait_for_writes(self, count=20):
        """Waits until `count` more writes have been acknowledged."""
        wanted = len(self.acknowledged) + count
        wait_until(
            f"{count} more writes are acknowledged",
            lambda: self.refused or len(self.acknowledged) >= wanted,
        )

    def finish(self):
        self.ending.set()
        self.join(DEADLINE_S)
        assert self.refused is None, f"a write was refused: {self.refused}"
        assert self.acknowledged, "no write was acknowledged"

    def longest_pause(self):
        times = [when for _, when in self.acknowledged]
        return max((after - before for before, after in zip(times, times[1:])), default=0)

    def check(self):
        """Checks that each acknowledged child exists as it was written, and was created only
        once."""
        there = {
            child["spec"]["name"]: child
            for child in self.cluster.children(f"prefix={self.prefix}-")
        }
        for name, _ in self.acknowledged:
            assert name in there, f"{name} was acknowledged and is not there"
            assert (
                there[name]["spec"]["env"]["NUMBER"] == name.rpartition("-")[2]
            ), f"what {name} holds"
            assert there[name]["release"]["number"] == 1, f"generation of {name}"


class Load:
    """A running tests/bench/writers, for rates that Python cannot reach."""

    def __init__(self, build, addresses, *arguments):
        program = os.path.join(build, "tests/bench/writers")
        self.process = subprocess.Popen(
            [program, *map(str, arguments), *addresses], stdout=subprocess.PIPE, text=True
        )
        atexit.register(self.process.kill)
        self.gaps, self.refused = [], []

    def finish(self, end=False):
        """Waits for it, and returns its figures by name. Fills `gaps` with (from, to) pairs on
        time.monotonic()'s clock."""
        if end:
            self.process.terminate()
        out, _ = self.process.communicate(timeout=3600)
        found = {}
        for line in out.splitlines():
            fields = line.split()
            if fields[0] == "gap":
                self.gaps.append((float(fields[1]), float(fields[2])))
            elif fields[0] == "refused":
                self.refused.append(line)
            else:
                found[fields[0]] = float(fields[1])
        for line in self.refused[:3]:
            print(f"# writers: {line}", flush=True)
        return found
