"""Runs tests, with their fixtures, in a forked process.

A test may therefore enter namespaces, change its environment or leave threads behind. Afterwards
its remaining processes are killed, and its temporary directory is removed unless it failed.
docs/design/structure.md#tests explains why this is not pytest-forked."""

import contextlib
import gc
import math
import multiprocessing
import os
import pathlib
import pickle
import shutil
import signal
import tempfile
import time

import pytest
from _pytest.runner import runtestprotocol

from tests.lib.harness import CRASH, kill_all, processes_of, wait_until
from tests.lib.isolation import LIBC, PR_SET_PDEATHSIG

FIXTURES_S = 900  # what setup and teardown may add to the time limits of a process's tests
INTERRUPTED_S = 5  # for the teardown after an interruption
LOG_LINES = 20
PROCESSOR_SECONDS = "processor_seconds"  # the name of a property in the last report of each test


def time_limit(item, variant):
    """In seconds; 0 means none."""
    return item.get_closest_marker("timeout").args[0] * variant.slowness


class TestProcess:
    """A process that runs `items`, a list of tests, one after another. It starts at once."""

    __test__ = False

    def __init__(self, items, variant, has_low_priority):
        self.items = items
        # The name is short, because socket paths are limited to 107 bytes.
        parent = "/var/tmp" if items[0].get_closest_marker("real_disk") else None
        self.scratch = tempfile.mkdtemp(prefix="brood.", dir=parent)
        os.chmod(self.scratch, 0o755)  # some children run as other users
        limits = [time_limit(item, variant) for item in items]
        self.deadline = time.monotonic() + sum(limits) + FIXTURES_S if all(limits) else math.inf
        self.results = tempfile.TemporaryFile()
        self.process = multiprocessing.get_context("fork").Process(
            target=run_in_child,
            args=(list(items), variant, self.scratch, self.results, has_low_priority),
        )
        self.process.start()

    def is_over(self):
        """Whether the process has exited, or has exceeded its time."""
        return not self.process.is_alive() or time.monotonic() > self.deadline

    def interrupt(self):
        """Makes the current test fail and tear its fixtures down. Does not wait for that."""
        self.process.terminate()

    def finish(self):
        """Ends all of its processes, and returns a list of reports for each test."""
        self.interrupt()
        self.process.join(INTERRUPTED_S)
        scratch = self.scratch
        kill_all([-self.process.pid, *processes_of(scratch), *processes_of(scratch, "TMPDIR")])
        self.process.join()
        with self.results:
            self.results.seek(0)
            reports = [self.read_reports(item) for item in self.items]
        self.process.close()
        has_failed = any(report.failed for of_test in reports for report in of_test)
        if not has_failed and not self.items[0].config.option.keep:
            shutil.rmtree(scratch, ignore_errors=True)
        return reports

    def read_reports(self, item):
        """The next test's reports, or a failure if the process ended without writing them."""
        decode = item.ihook.pytest_report_from_serializable
        try:
            return [decode(config=item.config, data=data) for data in pickle.load(self.results)]
        except (EOFError, pickle.UnpicklingError):
            text = f"the test's process ended early, with {self.process.exitcode}"
            report = pytest.TestReport(item.nodeid, item.location, {}, "failed", text, "call")
            report.sections.append(log_tails(self.scratch))
            return [report]


def lower_priority():
    os.nice(19)
    # With autogroups, niceness counts only within a session. Users other than root can change only
    # one autogroup in 100 ms.
    autogroup = pathlib.Path("/proc/self/autogroup")
    if autogroup.exists():
        wait_until("the session's priority is lowered", lambda: autogroup.write_text("19"))


def capture_separately(config):
    """The files in which pytest captures output are shared with all other forked processes."""
    capture = config.pluginmanager.getplugin("capturemanager")
    capture.stop_global_capturing()
    capture.start_global_capturing()
    capture.suspend_global_capture()


def processor_seconds():
    """The processor time of this process, and of the descendants that have been waited for."""
    return sum(os.times()[:4])


def run_in_child(items, variant, scratch, results, has_low_priority):
    """Runs the tests, and writes the reports of each to the file `results`."""

    def interrupt(*_):
        signal.signal(signal.SIGTERM, lambda *_: None)
        del items[:]
        pytest.fail("interrupted")  # unlike KeyboardInterrupt, this is followed by the teardown

    gc.freeze()  # a collection would copy all of the parent's pages
    os.setsid()
    signal.signal(signal.SIGTERM, interrupt)
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    capture_separately(items[0].config)
    vars(items[0].config.option).update(variant._asdict())
    os.environ["TMPDIR"] = tempfile.tempdir = scratch
    if has_low_priority:
        lower_priority()
    while items:
        item = items.pop(0)
        item.add_marker(pytest.mark.timeout(time_limit(item, variant), func_only=True), False)
        before = processor_seconds()
        reports = runtestprotocol(item, log=False, nextitem=items[0] if items else None)
        reports[-1].user_properties.append((PROCESSOR_SECONDS, processor_seconds() - before))
        for report in reports:
            if report.failed:
                report.sections.append(log_tails(scratch))
        encode = item.ihook.pytest_report_to_serializable
        pickle.dump([encode(config=item.config, report=report) for report in reports], results)
        results.flush()
    os._exit(0)  # without waiting for threads


def log_tails(scratch):
    """A section of a report: its title and its text. It includes any sign of a crash."""
    lines = []
    for pattern in ("*/*.log", "*/*/*.log", "*/*/log/*.log"):
        for log in sorted(filter(os.path.isfile, pathlib.Path(scratch).glob(pattern))):
            with contextlib.suppress(OSError):
                text = log.read_text(errors="replace")
                lines += [f"==> {log}", *CRASH.findall(text), *text.splitlines()[-LOG_LINES:]]
    for report in pathlib.Path(scratch).glob("*/sanitizer.*"):
        lines += [f"==> {report}", *report.read_text(errors="replace").splitlines()[:LOG_LINES]]
    return f"logs and data are in {scratch}", "\n".join(line[:500] for line in lines)
