"""Draws tests and seeds for a given time, as a source for the pool."""

import collections
import random
import time
import typing

from tests.lib.harness import CPUS
from tests.runner import seeds
from tests.runner.jobs import Run, Variant, jobs_of, marks_of
from tests.runner.suites import GATE, SEARCH, home_of

MAX_FAILURES = 10  # of one test, after which it is no longer drawn


class Activity(typing.NamedTuple):
    paths: tuple  # the beginnings of its tests' node ids
    home: str = SEARCH  # of its tests
    lanes: int = 1  # how many run at a time
    delays: float = 0  # the share of runs with --delays
    sanitizers: float = 0  # likewise
    lasts_s: int = 0  # only the first ones start with less time left
    every_s: float = 0  # the least time between two starts
    joins_gate: bool = True  # after a failure

    def has(self, item):
        is_ordinary = not marks_of(item).keys() & {"alone", "shared_process"}
        return item.nodeid.startswith(self.paths) and home_of(item) == self.home and is_ordinary


# When the processors have room, the first activity with a free lane gets it.
ACTIVITIES = {
    "simulation": Activity(("tests/simulation/test_simulation.py",), every_s=40 / len(CPUS)),
    "pressure": Activity(("tests/system/pressure/",), lanes=4 * len(CPUS), delays=0.3, lasts_s=90),
    "whole product": Activity(("tests/system/product/",), lanes=len(CPUS), delays=0.5, lasts_s=180),
    "mutants": Activity(
        ("tests/simulation/test_mutants.py",), lasts_s=120, every_s=300, joins_gate=False
    ),
    "servers' faults": Activity(
        ("tests/system/torture/", "tests/system/linearizability/"), GATE, lasts_s=30, every_s=180
    ),
    # Its steps depend on the seed, so one turn among hundreds of scenarios would be too few.
    "one client": Activity(
        ("tests/system/e2e/api/test_one_client.py",), GATE, delays=1, every_s=90
    ),
    "delayed scenarios": Activity(
        ("tests/system/e2e/",), GATE, lanes=5 * len(CPUS), delays=1, sanitizers=0.2, lasts_s=20
    ),
    "saved files": Activity(("tests/system/e2e/files/",), delays=0.3, lasts_s=120, every_s=120),
    "fuzzing": Activity(("tests/fuzz/",), sanitizers=1, every_s=15),
}


class Search:
    def __init__(self, items, minutes, root):
        self.root, self.dice = root, random.SystemRandom()
        self.deadline = time.monotonic() + 60 * minutes
        self.failed = []  # of Run
        self.skipped = set()  # the tests that cannot run on this machine
        self.streams = {name: self.draw(each, items) for name, each in ACTIVITIES.items()}
        self.next_jobs = {name: next(stream, None) for name, stream in self.streams.items()}
        self.activity_of = {}  # the name, by each Job that has started
        self.not_before = dict.fromkeys(ACTIVITIES, 0)
        self.started, self.ended = collections.Counter(), collections.Counter()  # by activity

    def draw(self, activity, items):
        """Yields jobs. Each test has its turn before any has another."""
        items, dice = list(filter(activity.has, items)), self.dice
        while items:
            for item in dice.sample(items, len(items)):
                has_delays = dice.random() < activity.delays
                has_sanitizers = dice.random() < activity.sanitizers
                variant = Variant(dice.randrange(2, 1 << 30), has_delays, has_sanitizers)
                yield from jobs_of([Run(item, variant)])
            failures = collections.Counter(run.item for run in self.failed)
            items = [each for each in items if failures[each] < MAX_FAILURES]
            items = [each for each in items if each not in self.skipped]

    def offers(self, running):
        now = time.monotonic()
        busy = collections.Counter(self.activity_of[job] for job in running)
        for name, activity in ACTIVITIES.items():
            has_time = now + activity.lasts_s < self.deadline or self.started[name] < activity.lanes
            is_due = now >= self.not_before[name] or not running
            if self.next_jobs[name] and has_time and is_due and busy[name] < activity.lanes:
                yield self.next_jobs[name]

    def take(self, job):
        (name,) = (name for name, each in self.next_jobs.items() if each is job)
        self.activity_of[job] = name
        self.started[name] += 1
        self.not_before[name] = time.monotonic() + ACTIVITIES[name].every_s
        self.next_jobs[name] = next(self.streams[name], None)

    def judge(self, job, run, reports):
        name = self.activity_of.pop(job)
        if any(report.skipped for report in reports):
            self.skipped.add(run.item)
        else:
            self.ended[name] += 1
        if any(report.failed for report in reports):
            self.failed.append(run)
            # At once, so that one can look at it while the search goes on.
            terminal = run.item.config.pluginmanager.getplugin("terminalreporter")
            terminal.write_line(f"\nFOUND {run}", red=True)
            for report in filter(lambda report: report.failed, reports):
                terminal.write_line(f"{report.longreprtext}\n{report.sections[-1][0]}")
            if ACTIVITIES[name].joins_gate:
                seeds.add(self.root, run)
        return True

    def omitted(self):
        """The activities that were selected, but cannot run here. All, if none was selected."""
        return [name for name in self.started or ACTIVITIES if not self.ended[name]]

    def summarize(self, terminal):
        terminal.write_sep("=", "search")
        for name in ACTIVITIES:
            terminal.write_line(f"{self.ended[name]:6} runs: {name}", yellow=not self.ended[name])
        for run in self.failed:
            terminal.write_line(f"to repeat a failure: pytest-3 {run}", red=True)
        if self.failed:
            terminal.write_line(f"The gate repeats the runs in {seeds.FILE}; commit that file.")
