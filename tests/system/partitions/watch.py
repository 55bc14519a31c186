"""Observes the machines from outside, in two ways. The witness logs contain what each child wrote,
timed by the host's clock. The census reads the cgroups to find which starts of which names have
live processes, including processes that are suspended and cannot write."""

import collections
import os
import re
import threading
import time

# A start's cgroup: name, epoch, incarnation. No start has epoch 0, which each warden uses for a
# moment to test its cgroups.
START = re.compile(r"(?:fenced@)?(.+)\.[1-9]\d*\.\d+$")
Start = collections.namedtuple("Start", "ns fence pid node")


class WitnessReader:
    """Reads the children's records incrementally. Keeps each name's starts, and its longest gap
    since `mark`."""

    def __init__(self, directory, offsets):
        self.directory = directory
        # Of the clocks that the children read.
        self.offsets = {node: int(seconds * 1e9) for node, seconds in offsets.items()}
        self._read, self._starts, self._last, self._gaps = {}, {}, {}, {}
        self.overlaps = []

    def read(self):
        for name in os.listdir(self.directory):
            if name.endswith(".lock"):
                continue
            with open(os.path.join(self.directory, name), "rb") as file:
                file.seek(self._read.get(name, 0))
                text = file.read()
            text = text[: text.rfind(b"\n") + 1]
            self._read[name] = self._read.get(name, 0) + len(text)
            for line in text.splitlines():
                self._take(name, *line.decode("ascii").split())

    def _take(self, name, word, fence, pid, ns, node):
        ns = int(ns) - self.offsets.get(node, 0)
        if word == "overlap":
            self.overlaps.append((name, node, int(pid)))
        elif word == "start":
            if name in self._last:
                gap = ns - self._last[name]
                if gap > self._gaps.get(name, (0, 0))[0]:
                    self._gaps[name] = (gap, self._last[name])
            self._starts.setdefault(name, []).append(Start(ns, int(fence), int(pid), node))
        self._last[name] = ns

    def starts(self, name):
        return self._starts.get(name, [])

    def count_starts(self):
        return sum(len(starts) for starts in self._starts.values())

    def count_living(self):
        """How many names have written within the last 200 ms."""
        self.read()
        return sum(time.monotonic_ns() - last < 200_000_000 for last in self._last.values())

    def mark(self):
        """Forgets the gaps up to now; returns how many starts there were."""
        self.read()
        self._gaps = {}
        return self.count_starts()

    def longest_gap(self):
        """(seconds, name) without a process since the mark; a name that is gone still counts up to
        now."""
        self.read()
        gaps = [(gap / 1e9, name) for name, (gap, _) in self._gaps.items()]
        gaps += [((time.monotonic_ns() - last) / 1e9, name) for name, last in self._last.items()]
        return max(gaps, default=(0.0, ""))


class Census(threading.Thread):
    """Counts, some ten times a second, the starts of each name that have living processes.
    `may_overlap`: the names, also those that are added later, of which two at once are no fault."""

    def __init__(self, cgroup, agents, may_overlap, every=0.02):
        super().__init__(daemon=True)
        self.cgroup, self.agents, self.may_overlap, self.every = cgroup, agents, may_overlap, every
        self.overlaps, self.rounds = {}, 0  # overlaps: (name, start, start) → how often seen
        self._ending = threading.Event()
        self.start()

    def _is_populated(self, place):
        try:
            with open(os.path.join(place, "cgroup.events"), encoding="ascii") as file:
                return "populated 1" in file.read()
        except OSError:
            return False  # it has been removed, and so was empty

    def living(self):
        """name → the directories of its starts that hold a process."""
        found = {}
        for agent in self.agents:
            for place in self._starts(os.path.join(self.cgroup, agent), 2):
                if self._is_populated(place):
                    found.setdefault(START.match(os.path.basename(place)).group(1), []).append(
                        place
                    )
        return found

    def _starts(self, directory, depth):
        """The cgroups of starts below it; the warden's own, in which they are, is `depth` levels
        deep at most."""
        try:
            with os.scandir(directory) as entries:
                places = [entry.path for entry in entries if entry.is_dir()]
        except OSError:
            return  # it has been removed
        for place in places:
            if START.match(os.path.basename(place)):
                yield place
            elif depth > 0:
                yield from self._starts(place, depth - 1)

    def run(self):
        while not self._ending.is_set():
            for name, places in self.living().items():
                # Two processes that were seen one after the other count as overlapping only if the
                # first is still alive.
                if len(places) > 1 and self._is_populated(places[0]):
                    key = (name, *(place[len(self.cgroup) + 1 :] for place in places[:2]))
                    self.overlaps[key] = self.overlaps.get(key, 0) + 1
            self.rounds += 1
            self._ending.wait(self.every)

    def finish(self):
        self._ending.set()
        self.join()

    def check(self):
        assert self.rounds > 0, "the census has seen nothing"
        faults = [
            f"{name}: {first} and {second} lived at once ({count} times seen)"
            for (name, first, second), count in self.overlaps.items()
            if name not in self.may_overlap
        ]
        assert not faults, "; ".join(faults[:5])
