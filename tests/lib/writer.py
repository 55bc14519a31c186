"""Writes that go on while something breaks, and what of them was acknowledged."""

import atexit
import http.client
import os
import subprocess
import threading
import time

from harness import expect, expect_equal

# A spec that no node fits: writes without processes.
NOWHERE = {"placement": {"require": ["planet == mars"]}}


class Writer(threading.Thread):
    """Creates children with unique names at a fixed rate, and repeats a write whose outcome is
    unknown."""

    def __init__(self, cluster, prefix, rate, servers=(1, 2, 3)):
        super().__init__(daemon=True)
        self.cluster = cluster
        self.prefix = prefix
        self.pause = 1.0 / rate
        self.servers = list(servers)
        self.acknowledged = []  # (name, when)
        self.ending = threading.Event()
        self.refused = None
        self.start()

    def run(self):
        number, server = 0, 0
        begun = time.monotonic()
        while not self.ending.is_set():
            name = f"{self.prefix}-{number}"
            spec = {
                "name": name,
                "command": ["/bin/true"],
                "env": {"NUMBER": str(number)},
                **NOWHERE,
            }
            while not self.ending.is_set():
                try:
                    response = self.cluster.request(
                        "PUT",
                        f"/v1/children/{name}",
                        spec,
                        server=self.servers[server % len(self.servers)],
                        timeout=1.0,
                    )
                    if response.status in (200, 201):
                        self.acknowledged.append((name, time.monotonic()))
                        break
                    if response.status not in (503, 504):
                        self.refused = f"{name}: {response}"
                        return
                except (OSError, http.client.HTTPException):
                    pass
                server += 1
                time.sleep(0.01)
            number += 1
            late = begun + number * self.pause - time.monotonic()
            if late > 0:
                time.sleep(late)

    def finish(self):
        self.ending.set()
        self.join(10)
        expect(self.refused is None, f"a write was refused: {self.refused}")
        expect(self.acknowledged, "no write was acknowledged")

    def longest_pause(self):
        times = [when for _, when in self.acknowledged]
        return max(after - before for before, after in zip(times, times[1:]))

    def check(self):
        """Each acknowledged name is there as it was written, and was made once."""
        there = {
            child["spec"]["name"]: child
            for child in self.cluster.children(f"prefix={self.prefix}-")
        }
        for name, _ in self.acknowledged:
            expect(name in there, f"{name} was acknowledged and is not there")
            expect_equal(
                there[name]["spec"]["env"]["NUMBER"], name.rpartition("-")[2], f"what {name} holds"
            )
            expect_equal(there[name]["generation"], 1, f"generation of {name}")


class Load:
    """tests/bench/writers while it runs: for rates that Python does not reach."""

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
