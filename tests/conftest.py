"""The options and fixtures of all tests, and the order in which they run. pyproject.toml describes
the markers."""

import argparse
import glob
import json
import os
import random
import re
import shutil
import signal
import sys
import tempfile
import zlib

import pytest

# pytest rewrites assertions so that they show their operands. Helper modules must be registered for
# that before they are imported. Without cached bytecode, rewriting would cost each run seconds.
pytest.register_assert_rewrite("tests.lib", "tests.system", "tests.vm")
sys.dont_write_bytecode = False

from tests.lib import harness, pool  # noqa: E402
from tests.lib.cluster import DevCluster  # noqa: E402

TIMEOUT_S, BACKGROUND_TIMEOUT_S = 60, 5400  # of a test without the marker `timeout`
GRACE_S = 180  # added, so that a test's own deadline, which has a better message, expires first

# The tests that --sanitizers repeats, the test that makes their build, and their value of --slow.
SCENARIOS = "tests/system/e2e/"
SANITIZED = ("tests/test_programs.py::test_the_program", SCENARIOS, "tests/fuzz/")
SANITIZER_BUILD = "test_the_source_builds_with_the_sanitizers"
SANITIZER_SLOWNESS = 3
# A scenario takes more than twice the processor time under the sanitizers, and the scenarios of a
# feature run mostly the same code. So only those with hostile input are all repeated.
HOSTILE_SCENARIOS = (f"{SCENARIOS}api/", f"{SCENARIOS}security/")
REPEAT_ONE_SCENARIO_IN = 3


def pytest_addoption(parser):
    add, path = parser.getgroup("brood").addoption, os.path.abspath
    add("--build", type=path, default=str(harness.ROOT / "build"), help="the build directory")
    add("--sanitizers", type=path, help="make this build directory, and repeat tests with it")
    add("--jobs", type=int, help="the most tests at a time (default: as the load allows)")
    add("--slow", type=float, default=1.0, help="the factor by which time limits are multiplied")
    add("--seed", type=int, help="the seed of randomized tests (default: a random one)")
    add("--keep", action="store_true", help="keep the logs and data of tests that pass")
    add("--screenshots", type=path, help="a directory for pictures of the dashboard")
    add("--package", type=path, help="the Debian package to test (default: run `make deb`)")
    add(
        "--set",
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="change a value of the marker `parameters`, and remove the time limit of its test",
    )


def pytest_configure(config):
    config.pluginmanager.register(pool)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shared = tempfile.mkdtemp(prefix="brood-run.")
    config.add_cleanup(lambda: shutil.rmtree(shared))
    # Scripts and children get this interpreter. The first python3 in PATH may lack the modules
    # that the tests need, or be a version manager's slow wrapper.
    os.chmod(shared, 0o755)
    os.symlink(sys.executable, f"{shared}/python3")
    os.environ["PATH"] = shared + os.pathsep + os.environ["PATH"]
    # No test may reach a cluster that the developer has logged in to.
    os.environ["XDG_CONFIG_HOME"] = f"{shared}/config"
    for name in ("CONTEXT", "ADDR", "CACERT", "TOKEN", "TOKEN_FILE", "CERT", "CERT_KEY"):
        os.environ.pop(f"BROOD_{name}", None)


def marker_settings(item, name):
    mark = item.get_closest_marker(name)
    return dict(mark.kwargs) if mark else {}


def changed_parameters(item):
    """The values from --set that concern this test."""
    defaults, changed = marker_settings(item, "parameters"), {}
    for name, _, text in (word.partition("=") for word in item.config.option.set):
        if name in defaults:
            try:
                changed[name] = text if isinstance(defaults[name], str) else json.loads(text)
            except ValueError:
                raise pytest.UsageError(f"--set {name}: expected a number, true or false") from None
    return changed


def time_limit(item):
    """In seconds; 0 means none."""
    if changed_parameters(item):
        return 0
    default = BACKGROUND_TIMEOUT_S if item.get_closest_marker("background") else TIMEOUT_S
    mark = item.get_closest_marker("timeout")
    return (mark.args[0] if mark else default) * slowness(item) + GRACE_S


def pytest_generate_tests(metafunc):
    is_repeated = metafunc.definition.nodeid.startswith(SANITIZED)
    if metafunc.config.option.sanitizers and is_repeated and "sanitizers" in metafunc.fixturenames:
        metafunc.parametrize("sanitizers", [False, True], ids=["plain", "sanitizers"])


def has_sanitizers(item):
    return hasattr(item, "callspec") and item.callspec.params.get("sanitizers", False)


def slowness(item):
    return item.config.option.slow * (SANITIZER_SLOWNESS if has_sanitizers(item) else 1)


def is_in_sanitizer_sample(item):
    """The choice depends only on the test's name, so every run makes the same one."""
    if item.nodeid.startswith(HOSTILE_SCENARIOS) or not item.nodeid.startswith(SCENARIOS):
        return True
    return zlib.crc32(item.nodeid.encode()) % REPEAT_ONE_SCENARIO_IN == 0


def is_wanted(item):
    """Of a test that exists for both builds, whether this instance runs."""
    marks = {mark.name for mark in item.iter_markers()}
    if has_sanitizers(item):
        is_cheap = not marks & {"slow", "alone"}
        return "sanitized" in marks or (is_cheap and is_in_sanitizer_sample(item))
    return "sanitized_only" not in marks or not item.config.option.sanitizers


def position(item):
    """The tests that run alone come first, so that the sanitizers' build can use the time that they
    leave. Otherwise long tests come first."""
    marks = {mark.name for mark in item.iter_markers()}
    is_first = "alone" in marks or item.name == SANITIZER_BUILD
    return not is_first, "shared_process" not in marks, -time_limit(item)


def pytest_collection_modifyitems(config, items):
    known = {name for item in items for name in changed_parameters(item)}
    if unknown := {word.partition("=")[0] for word in config.option.set} - known:
        raise pytest.UsageError(f"--set: no test has the parameter {', '.join(unknown)}")
    items[:] = sorted(filter(is_wanted, items), key=position)
    for item in items:
        item.add_marker(pytest.mark.timeout(time_limit(item), func_only=True), append=False)
        if has_sanitizers(item):
            item.add_marker(pytest.mark.after(SANITIZER_BUILD))


def pytest_runtest_setup(item):
    if has_sanitizers(item):
        # Quarantine 16 MiB of freed memory instead of 256: the page faults would take a quarter of
        # the sanitizers' time.
        os.environ["ASAN_OPTIONS"] = "quarantine_size_mb=16:" + os.environ.get("ASAN_OPTIONS", "")
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")
    for mark in item.iter_markers("needs"):
        for program in mark.args:
            if shutil.which(program) is None:
                pytest.skip(f"{program} is not installed")


def pytest_terminal_summary(terminalreporter):
    """Shows what passed tests have reported with harness.remark, table and skip_part."""
    for report in terminalreporter.getreports("passed"):
        if lines := re.findall(r"^(?:REMARK|TABLE) (.*)", report.capstdout, re.M):
            terminalreporter.write_line("\n    ".join([report.nodeid, *lines]))
        for reason in sorted(set(re.findall(r"^SKIPPED (.*)", report.capstdout, re.M))):
            terminalreporter.write_line(f"SKIPPED in part {report.nodeid}: {reason}", yellow=True)


@pytest.fixture
def sanitizers():
    """Whether this is the repetition of a test that --sanitizers has added."""
    return False


@pytest.fixture
def options(request, sanitizers):
    """Has `build`, `slow`, `keep`, `seed`, and the values of the marker `parameters`."""
    given = request.config.option
    seed = random.randrange(1 << 30) if given.seed is None else given.seed
    print(f"--seed={seed}")
    values = marker_settings(request.node, "parameters") | changed_parameters(request.node)
    build = given.sanitizers if sanitizers else given.build
    return argparse.Namespace(
        build=build, slow=slowness(request.node), keep=given.keep, seed=seed, **values
    )


@pytest.fixture
def directory(request):
    """An empty directory. If the test fails, it is kept, and the ends of its logs are shown."""
    path = tempfile.mkdtemp(prefix="brood-")
    if request.config.option.keep:
        harness.remark(f"logs and data are in {path}")
    return path


@pytest.fixture(scope="session")
def package(pytestconfig):
    """The path of the Debian package under test."""
    if pytestconfig.option.package:
        return pytestconfig.option.package
    harness.run("sh", "-c", ". build-aux/packages.sh && packages_install $packages_deb")
    harness.call("make", "-C", pytestconfig.option.build, "deb")
    return glob.glob(f"{pytestconfig.option.build}/deb/brood_*.deb")[0]


@pytest.fixture
def network():
    """Moves the test into a new network namespace, where that is permitted."""
    harness.isolate()


@pytest.fixture
def cluster_settings(request):
    return marker_settings(request.node, "cluster")


@pytest.fixture
def cluster(options, directory, network, cluster_settings):
    """A running cluster. The marker `cluster` gives its class as `kind` (default: DevCluster), and
    the arguments of that class. `kind=ManagedCluster` selects a cluster with TLS and tokens."""
    kind = cluster_settings.pop("kind", DevCluster)
    cluster = kind(options, directory, harness.free_port(), **cluster_settings)
    with cluster.started_and_checked():
        yield cluster
