"""A pytest plugin that runs all tests in one pool of forked processes.

Most tests spend most of their time waiting, so the pool has no fixed size: another test starts
whenever the processors have time to spare. Markers describe the exceptions:

    background  runs at the lowest priority, and so uses only the time that other tests leave
    busy        runs beside no other busy test, or beside only a few others of its group
    alone       runs beside background tests only
    after       starts when another test has passed

docs/design/structure.md#tests explains why this is not pytest-xdist."""

import collections
import dataclasses
import os
import time

import pytest

from tests.lib.forked import PROCESSOR_SECONDS, TestProcess

CPUS = os.sched_getaffinity(0)
TICK_S = 0.05  # at most one test starts in this time, so that its load is seen before the next
WINDOW_TICKS = 4  # over which the load is measured
# The fraction of processor time for tests of normal priority, with and without background tests.
MAX_LOAD, MAX_LOAD_WITHOUT_BACKGROUND = 0.85, 0.95
MIN_TESTS = 2 * len(CPUS)  # these run at any load, which may come from other programs
MAX_TESTS = 16 * len(CPUS)  # the default of --jobs
MAX_BACKGROUND = 2  # most of them use all processors
KINDS = "background", "alone", "ordinary"


@dataclasses.dataclass(eq=False)
class Job:
    """The tests of one process."""

    kind: str  # one of KINDS
    after: str | None  # the name of a test
    group: str | None  # if it is busy
    group_limit: int  # how many of its group may run at a time
    items: list = dataclasses.field(default_factory=list)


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
    max_load = MAX_LOAD if running["background"] else MAX_LOAD_WITHOUT_BACKGROUND
    return foreground < MIN_TESTS or load < max_load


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


def jobs_of(items):
    """Keeps the order of the tests."""
    jobs = {}
    names = {item.name for item in items}
    for item in items:
        marks = {mark.name: mark for mark in item.iter_markers()}
        kind = next((kind for kind in KINDS if kind in marks), "ordinary")
        after = marks["after"].args[0] if "after" in marks else None
        key = marks["shared_process"].args if "shared_process" in marks else item
        busy = {"group": "", "most": 1, **marks["busy"].kwargs} if "busy" in marks else {}
        job = Job(kind, after if after in names else None, busy.get("group"), busy.get("most", 0))
        jobs.setdefault(key, job).items.append(item)
    return list(jobs.values())


class Pool:
    def __init__(self, session):
        self.session = session
        option = session.config.option
        # Output that is not captured would be interleaved.
        self.max_tests = option.jobs or (1 if option.capture == "no" else MAX_TESTS)
        self.waiting = jobs_of(session.items)
        self.running = {}  # the TestProcess of each Job
        self.has_passed = {}  # by the name of each test that has ended
        self.meter = LoadMeter()

    def next_job(self):
        running = collections.Counter(job.kind for job in self.running)
        groups = collections.Counter(job.group for job in self.running)
        load = self.meter.read()
        allowed = {kind for kind in KINDS if may_start(kind, running, load, self.max_tests)}
        for job in self.waiting if allowed else ():
            if job.after and not self.has_passed.get(job.after):
                continue
            if job.group is not None and groups[job.group] >= job.group_limit:
                continue
            if job.kind in allowed:
                return job
            if job.kind == "alone":
                allowed &= {"background"}  # or it would never find the machine empty
        return None

    def start(self, job):
        self.waiting.remove(job)
        has_low_priority = job.kind == "background" and self.max_tests > 1
        self.running[job] = TestProcess(job.items, has_low_priority)

    def finish(self, job):
        for item, reports in zip(job.items, self.running.pop(job).finish()):
            item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
            for report in reports:
                item.ihook.pytest_runtest_logreport(report=report)
            item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
            self.has_passed[item.name] = all(report.passed for report in reports)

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
        if self.waiting:
            needed = self.waiting[0].after
            raise self.session.Failed(f"{len(self.waiting)} tests did not run: they need {needed}")

    def abandon(self):
        for process in self.running.values():
            process.interrupt()
        for process in self.running.values():
            process.finish()


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    if session.testsfailed or session.config.option.collectonly:
        return None  # pytest's own loop reports the errors of the collection, and runs nothing
    pool = Pool(session)
    try:
        pool.run()
    finally:
        pool.abandon()
    return True


def pytest_terminal_summary(terminalreporter, config):
    """With --durations=N, also shows the N test functions that have used the most processor time.
    That time limits the whole run, whereas a test's duration depends on what runs beside it."""
    if not config.option.durations:
        return
    seconds = collections.Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            properties = dict(getattr(report, "user_properties", ()))
            if PROCESSOR_SECONDS in properties:
                seconds[report.nodeid.partition("[")[0]] += properties[PROCESSOR_SECONDS]
    terminalreporter.write_sep("=", f"processor time, of {seconds.total():.0f}s in all")
    for name, used in seconds.most_common(config.option.durations):
        terminalreporter.write_line(f"{used:.0f}s {name}")
