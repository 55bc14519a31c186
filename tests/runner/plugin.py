"""Replaces pytest's selection of tests and its main loop."""

import collections
import subprocess
import threading

import pytest

from tests.lib.harness import CPUS, DeadlineExpired, Unavailable
from tests.runner import inputs, plan, suites
from tests.runner.forked import PROCESSOR_SECONDS
from tests.runner.jobs import DEFAULT_SEED, Run, Variant
from tests.runner.pool import Pool
from tests.runner.search import Search

RUNS, SOURCE, THREAD_ERRORS = pytest.StashKey(), pytest.StashKey(), pytest.StashKey()


def add_options(add):
    add("--suite", choices=suites.SUITES, help="what a mode of ./runtests runs")
    add("--minutes", type=float, default=30, help="the duration of --suite=search")
    add("--jobs", type=int, help="the most tests at a time (default: as the load allows)")
    add("--seed", type=int, default=DEFAULT_SEED, help="the seed of random choices and delays")
    add("--delays", action="store_true", help="delay the threads of brood's daemons")
    add("--sanitizers", action="store_true", help="test the build directory BUILD-sanitizers")


def is_complete(config):
    """Whether all tests are collected, because no path is given or ignored."""
    ignores = config.option.ignore or config.option.ignore_glob
    return config.args_source == config.ArgsSource.TESTPATHS and not ignores


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Runs before -k and -m are applied."""
    for item in items:
        if suites.home_of(item) == suites.RELEASE:
            item.extra_keyword_matches.add(suites.group_of(item) or suites.RELEASE)
            if not any(map(item.get_closest_marker, ("busy", "background"))):
                # Many of them begin slowly, and then need a whole processor for minutes.
                item.add_marker(pytest.mark.busy(group=suites.RELEASE, most=len(CPUS)))
    variant = Variant.of(config)
    if config.option.suite == suites.GATE:
        runs = suites.gate_runs(items, variant, config.rootpath, is_complete(config))
    else:
        runs = [Run(item, variant) for item in items if suites.is_wanted(item, config)]
    config.stash[RUNS] = runs
    wanted = {run.item for run in runs}
    config.hook.pytest_deselected(items=[item for item in items if item not in wanted])
    items[:] = [item for item in items if item in wanted]


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    errors = item.stash[THREAD_ERRORS] = []

    def record(arguments):
        errors.append(arguments.exc_value)
        threading.__excepthook__(arguments)

    threading.excepthook = record


@pytest.hookimpl(trylast=True)
def pytest_runtest_call(item):
    """Runs after a test that has passed so far. A thread that has died has stopped checking."""
    for error in item.stash[THREAD_ERRORS]:
        raise error


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call):
    report = (yield).get_result()
    errors, error = [], call.excinfo and call.excinfo.value
    while error is not None:  # a clean-up that fails must not hide what came before
        errors.append(error)
        error = None if error.__suppress_context__ else error.__context__
    late = Unavailable, TimeoutError, subprocess.TimeoutExpired
    if call.when == "setup":  # later, it may have been waiting for data that is lost
        late += (DeadlineExpired,)
    if any(isinstance(each, pytest.fail.Exception) for each in errors):
        report.cause = plan.VIOLATION
    elif errors:
        is_late = all(isinstance(each, late) for each in errors)
        report.cause = plan.NO_VERDICT if is_late else plan.OTHER


def run_pool(session, source):
    session.config.stash[SOURCE] = source
    pool = Pool(session, source)
    try:
        pool.run()
    finally:
        pool.abandon()


def run_plan(session):
    """Also records the groups of inputs.py in which every test has passed."""
    config, selected = session.config, set(session.items)
    terminal = config.pluginmanager.getplugin("terminalreporter")
    runs = [run for run in config.stash[RUNS] if run.item in selected]
    groups = sorted({suites.group_of(run.item) for run in runs} - {None})
    commits = {group: inputs.testable_commit(config.rootpath, group) for group in groups}
    source = plan.Plan(runs, config.option.suite == suites.GATE)
    if groups and source.is_gate:
        terminal.write_line(f"The inputs of these have changed: {', '.join(groups)}")
    session.testscollected = len(runs)
    run_pool(session, source)
    unproven = {suites.group_of(run.item) for run in set(config.stash[RUNS]) - set(source.passed)}
    is_proof = config.option.suite and is_complete(config) and not config.option.set
    for group in groups if is_proof else ():
        if group in unproven:
            terminal.write_line(f"\nNot every test of the group {group} has passed", yellow=True)
        elif commits[group]:
            inputs.record(config.rootpath, group, commits[group])
            terminal.write_line(f"\nThe group {group} has passed; commit {inputs.FILE}")


@pytest.hookimpl(tryfirst=True)
def pytest_runtestloop(session):
    config = session.config
    if session.testsfailed or config.option.collectonly:
        return None  # pytest's own loop reports the errors of the collection, and runs nothing
    if config.option.suite == suites.SEARCH:
        if config.option.set:
            raise pytest.UsageError("a search takes no --set, which tests/seeds could not repeat")
        search = Search(session.items, config.option.minutes, config.rootpath)
        run_pool(session, search)
        if omitted := search.omitted():
            session.shouldfail = f"INCOMPLETE: all runs were skipped of: {', '.join(omitted)}"
            raise session.Failed(session.shouldfail)
    else:
        run_plan(session)
    return True


def show_processor_times(terminal, count):
    """That time limits the whole run, whereas a test's duration depends on what runs beside it."""
    seconds = collections.Counter()
    for reports in terminal.stats.values():
        for report in reports:
            properties = dict(getattr(report, "user_properties", ()))
            if PROCESSOR_SECONDS in properties:
                function = report.nodeid.replace(" ", "[").partition("[")[0]
                seconds[function] += properties[PROCESSOR_SECONDS]
    terminal.write_sep("=", f"processor time, of {seconds.total():.0f}s in all")
    for name, used in seconds.most_common(count):
        terminal.write_line(f"{used:.0f}s {name}")


@pytest.hookimpl(trylast=True)
def pytest_terminal_summary(terminalreporter, config):
    if config.option.durations:
        show_processor_times(terminalreporter, config.option.durations)
    if SOURCE in config.stash:
        config.stash[SOURCE].summarize(terminalreporter)
