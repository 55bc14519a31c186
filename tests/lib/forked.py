"""A pytest plugin that runs each test, with its fixtures, in a forked process.

A test may therefore enter namespaces, change its environment or leave threads behind. Afterwards
its remaining processes are killed, and its temporary directory is removed unless it failed.
docs/design/structure.md#tests explains why this is not pytest-forked."""

import contextlib
import fcntl
import gc
import multiprocessing
import os
import pathlib
import pickle
import shutil
import signal
import tempfile

import pytest
from _pytest.runner import runtestprotocol

from tests.lib.harness import kill_all, processes_of, wait_until
from tests.lib.isolation import LIBC, PR_SET_PDEATHSIG

REPORTS = pytest.StashKey[list]()
FIXTURES_S = 900  # what setup and teardown may add to the time limits of a process's tests
INTERRUPTED_S = 5  # for the teardown after an interruption
LOG_LINES = 20


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item):
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    if REPORTS not in item.stash:
        with share_of_machine(item):
            run_forked(tests_in_process_of(item))
    for report in item.stash[REPORTS]:
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True


def tests_in_process_of(item):
    if mark := item.get_closest_marker("shared_process"):
        return [each for each in item.session.items if each.get_closest_marker(mark.name) == mark]
    return [item]


@contextlib.contextmanager
def share_of_machine(item):
    """Waits until the test may run beside those of the other workers. A `heavy` test takes the
    lock exclusively, and ordinary tests share it."""
    with open(os.path.join(os.environ["TEST_RUN_DIRECTORY"], "lock"), "w+b") as file:
        if item.get_closest_marker("heavy"):
            fcntl.lockf(file, fcntl.LOCK_EX)
        elif not item.get_closest_marker("background"):
            fcntl.lockf(file, fcntl.LOCK_SH)
        yield


def lower_priority():
    os.nice(19)
    # With autogroups, niceness counts only within a session. Users other than root can change only
    # one autogroup in 100 ms.
    autogroup = pathlib.Path("/proc/self/autogroup")
    if autogroup.exists():
        wait_until("the session's priority is lowered", lambda: autogroup.write_text("19"))


def run_in_child(items, scratch, results):
    """Runs the tests, and writes the reports of each to the file `results`."""

    def interrupt(*_):
        signal.signal(signal.SIGTERM, lambda *_: None)
        del items[:]
        pytest.fail("interrupted")  # unlike KeyboardInterrupt, this is followed by the teardown

    gc.freeze()  # a collection would copy all of the parent's pages
    os.setsid()
    signal.signal(signal.SIGTERM, interrupt)
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
    os.environ["TMPDIR"] = tempfile.tempdir = scratch
    if items[0].get_closest_marker("background") and hasattr(items[0].config, "workerinput"):
        lower_priority()
    while items:
        item = items.pop(0)
        reports = runtestprotocol(item, log=False, nextitem=items[0] if items else None)
        for report in reports:
            if report.failed:
                report.sections.append((f"logs and data are in {scratch}", log_tails(scratch)))
        encode = item.ihook.pytest_report_to_serializable
        pickle.dump([encode(config=item.config, report=report) for report in reports], results)
        results.flush()
    os._exit(0)  # without waiting for threads


def log_tails(scratch):
    lines = []
    for pattern in ("*/*.log", "*/*/*.log", "*/*/log/*.log"):
        for log in sorted(filter(os.path.isfile, pathlib.Path(scratch).glob(pattern))):
            with contextlib.suppress(OSError):
                lines += [f"==> {log}", *log.read_text(errors="replace").splitlines()[-LOG_LINES:]]
    return "\n".join(line[:500] for line in lines)


def read_reports(item, results, exit_code):
    """The next test's reports, or a failure if its process ended without writing them."""
    decode = item.ihook.pytest_report_from_serializable
    try:
        return [decode(config=item.config, data=data) for data in pickle.load(results)]
    except (EOFError, pickle.UnpicklingError):
        output = item.config.pluginmanager.getplugin("capturemanager").read_global_capture()
        text = f"the test's process ended early, with {exit_code}\n{output.out}{output.err}"
        return [pytest.TestReport(item.nodeid, item.location, {}, "failed", text, "call")]


def run_forked(items):
    """Runs the tests in one new process, and stores their reports in their stashes."""
    # The name is short, because socket paths are limited to 107 bytes.
    parent = "/var/tmp" if items[0].get_closest_marker("real_disk") else None
    scratch = tempfile.mkdtemp(prefix="brood.", dir=parent)
    os.chmod(scratch, 0o755)  # some children run as other users
    limits = [item.get_closest_marker("timeout").args[0] for item in items]
    keep = items[0].config.option.keep
    with tempfile.TemporaryFile() as results:
        context = multiprocessing.get_context("fork")
        child = context.Process(target=run_in_child, args=(items, scratch, results))
        child.start()
        try:
            try:
                child.join(sum(limits) + FIXTURES_S if all(limits) else None)
            finally:
                child.terminate()
                child.join(INTERRUPTED_S)
                kill_all([-child.pid, *processes_of(scratch), *processes_of(scratch, "TMPDIR")])
                child.join()
            results.seek(0)
            for item in items:
                item.stash[REPORTS] = read_reports(item, results, child.exitcode)
                keep |= any(report.failed for report in item.stash[REPORTS])
        finally:
            if not keep:
                shutil.rmtree(scratch, ignore_errors=True)
