"""Runs all tests in one pool of forked processes.

Most tests spend most of their time waiting, so the pool has no fixed size: another test starts
whenever the processors have time to spare. Markers describe the exceptions:

    background  runs at the lowest priority, and so uses only the time that other tests leave
    busy        runs beside no other busy test, or beside only a few others of its group
    alone       runs beside background tests only

docs/design/structure.md#tests explains why this is not pytest-xdist."""

import collections
import time

from tests.lib.harness import CPUS
from tests.runner.forked import TestProcess
from tests.runner.jobs import KINDS, Run, Variant

TICK_S = 0.05  # at most one test starts in this time, so that its load is seen before the next
WINDOW_TICKS = 4  # over which the load is measured
# No test starts above this load. The rest of the time is for the bursts of those that are running.
MAX_LOAD = 0.7
MIN_TESTS = len(CPUS)  # these run at any load, which may come from other programs
MAX_TESTS = 16 * len(CPUS)  # the default of --jobs
MAX_BACKGROUND = max(2, len(CPUS))


def may_start(kind, running, load, max_tests):
    """Whether a job of this kind may start beside the running ones, a Counter of their kinds.

    >>> def allowed(load, max_tests=100, **running):
    ...     running = collections.Counter(running)
    ...     return [kind for kind in KINDS if may_start(kind, running, load, max_tests)]
    >>> allowed(load=1, background=1)
    ['background', 'alone', 'ordinary']
    >>> allowed(load=0, alone=1)
    ['background']
    >>> allowed(load=0, ordinary=50, background=MAX_BACKGROUND)
    ['ordinary']
    >>> allowed(load=1, ordinary=MIN_TESTS)
    ['background']
    >>> allowed(load=0, max_tests=1, background=1)
    []
    """
    if running.total() >= max_tests:
        return False
    if kind == "background":
        return running["background"] < MAX_BACKGROUND
    foreground = running.total() - running["background"]
    if running["alone"] or (kind == "alone" and foreground):
        return False
    return foreground < MIN_TESTS or load < MAX_LOAD


class LoadMeter:
    """Measures the load of our processors, without the processes of low priority."""

    def __init__(self):
        self.samples = collections.deque([self.sample()], maxlen=WINDOW_TICKS + 1)

    @staticmethod
    def sample():
        """The spare and the total time since boot, in clock ticks. See proc_stat(5)."""
        spare = total = 0
        with open("/proc/stat", encoding="ascii") as file:
            for name, *fields in map(str.split, file):
                if name.startswith("cpu") and name[3:].isdigit() and int(name[3:]) in CPUS:
                    user, nice, system, idle, iowait, *others = map(int, fields[:8])
                    spare += nice + idle + iowait
                    total += user + nice + system + idle + iowait + sum(others)
        return spare, total

    def read(self):
        """The load during the last calls, from 0 to 1."""
        self.samples.append(self.sample())
        spare, total = (last - first for first, last in zip(self.samples[0], self.samples[-1]))
        return 1 - spare / total if total > 0 else 1


class Pool:
    """`source` is a Plan or a Search. The pool ends when that offers nothing, and nothing runs.

    source.offers(running)            the jobs that may start now, the most urgent first
    source.take(job)                  that job starts
    source.judge(job, run, reports)   a test has ended; returns whether its result is final"""

    def __init__(self, session, source):
        self.session, self.source = session, source
        option = session.config.option
        # Output that is not captured would be interleaved.
        self.max_tests = option.jobs or (1 if option.capture == "no" else MAX_TESTS)
        self.running = {}  # the TestProcess of each Job
        self.meter = LoadMeter()

    def next_job(self):
        running = collections.Counter(job.kind for job in self.running)
        groups = collections.Counter(job.group for job in self.running)
        load = self.meter.read()
        allowed = {kind for kind in KINDS if may_start(kind, running, load, self.max_tests)}
        for job in self.source.offers(list(self.running)) if allowed else ():
            if job.group is not None and groups[job.group] >= job.group_limit:
                continue
            if job.kind in allowed:
                return job
            if job.kind == "alone":
                allowed &= {"background"}  # or it would never find the machine empty
        return None

    def start(self, job):
        self.source.take(job)
        has_low_priority = job.kind == "background" and self.max_tests > 1
        self.running[job] = TestProcess(job.items, job.variant, has_low_priority)

    def finish(self, job):
        for item, reports in zip(job.items, self.running.pop(job).finish()):
            if not self.source.judge(job, Run(item, job.variant), reports):
                continue
            # Reports are counted by this name, and a test can run in several variants.
            is_as_given = job.variant == Variant.of(item.config)
            name = " ".join([item.nodeid, *job.variant.flags * (not is_as_given)])
            item.ihook.pytest_runtest_logstart(nodeid=name, location=item.location)
            for report in reports:
                report.nodeid = name
                item.ihook.pytest_runtest_logreport(report=report)
            item.ihook.pytest_runtest_logfinish(nodeid=name, location=item.location)

    def run(self):
        while not self.session.shouldfail:
            for job in [job for job, process in self.running.items() if process.is_over()]:
                self.finish(job)
            if job := self.next_job():
                self.start(job)
            elif not self.running:
                break
            time.sleep(TICK_S)
        if self.session.shouldfail:
            raise self.session.Failed(self.session.shouldfail)

    def abandon(self):
        for process in self.running.values():
            process.interrupt()
        for process in self.running.values():
            process.finish()
