"""The options and fixtures of all tests. pyproject.toml describes the markers."""

import argparse
import fcntl
import glob
import json
import os
import re
import shutil
import signal
import sys
import tempfile
import time

import pytest

# pytest rewrites assertions so that they show their operands. Helper modules must be registered for
# that before they are imported. Without cached bytecode, rewriting would cost each run seconds.
pytest.register_assert_rewrite("tests.lib", "tests.system", "tests.vm")
sys.dont_write_bytecode = False

from tests.lib import harness  # noqa: E402
from tests.lib.cluster import DevCluster  # noqa: E402
from tests.runner import plugin  # noqa: E402
from tests.runner.jobs import Variant  # noqa: E402

TIMEOUT_S, BACKGROUND_TIMEOUT_S = 60, 5400  # of a test without the marker `timeout`
GRACE_S = 180  # added, so that a test's own deadline, which has a better message, expires first
MAX_DELAY_MS = 128  # with --delays
RUN_BEGAN = time.time()


def pytest_addoption(parser):
    add, path = parser.getgroup("brood").addoption, os.path.abspath
    add("--build", type=path, default=str(harness.ROOT / "build"), help="the build directory")
    plugin.add_options(add)
    add("--slow", type=float, default=1.0, help="the factor by which time limits are multiplied")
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
    config.pluginmanager.register(plugin)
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
    os.environ["XDG_CACHE_HOME"] = f"{shared}/cache"
    for name in ("CONTEXT", "ADDR", "CACERT", "TOKEN", "TOKEN_FILE", "CERT", "CERT_KEY"):
        os.environ.pop(f"BROOD_{name}", None)
    # These would make the programs in C omit tests, and still pass.
    for name in ("RUN_SUITE", "RUN_CASE", "INCLUDE_TAGS", "EXCLUDE_TAGS"):
        os.environ.pop(f"CK_{name}", None)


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
    return (mark.args[0] if mark else default) * item.config.option.slow + GRACE_S


def pytest_collection_modifyitems(config, items):
    known = {name for item in items for name in changed_parameters(item)}
    if unknown := {word.partition("=")[0] for word in config.option.set} - known:
        raise pytest.UsageError(f"--set: no test has the parameter {', '.join(unknown)}")
    for item in items:
        item.add_marker(pytest.mark.timeout(time_limit(item), func_only=True), append=False)


def pytest_runtest_setup(item):
    if item.config.option.sanitizers:
        # Quarantine 16 MiB of freed memory instead of 256: the page faults would take a quarter of
        # the sanitizers' time.
        os.environ["ASAN_OPTIONS"] = "quarantine_size_mb=16:" + os.environ.get("ASAN_OPTIONS", "")
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")
    for mark in item.iter_markers("needs"):
        for program in mark.args:
            if shutil.which(program) is None:
                pytest.skip(f"{program} is not installed")
            if program in ("node", "npm") and not harness.has_recent_node():
                pytest.skip(f"needs Node.js {harness.NODE_RELEASE}")


def pytest_terminal_summary(terminalreporter):
    """Shows what passed tests have reported with harness.remark, table and skip_part."""
    suite = terminalreporter.config.option.suite
    if suite == "search":
        return  # it runs them too often
    for report in terminalreporter.getreports("passed"):
        lines = re.findall(r"^(?:REMARK|TABLE) (.*)", report.capstdout, re.M)
        if lines and suite != "basic":  # a new user would take some of them for failures
            terminalreporter.write_line("\n    ".join([report.nodeid, *lines]))
        for reason in sorted(set(re.findall(r"^SKIPPED (.*)", report.capstdout, re.M))):
            terminalreporter.write_line(f"SKIPPED in part {report.nodeid}: {reason}", yellow=True)


def delay_variables(config):
    """The library is copied, because the build may be private and some daemons change users."""
    if not config.option.delays:
        return {}
    library = f"{tempfile.gettempdir()}/delays.so"
    if not os.path.exists(library):
        shutil.copy(f"{config.option.build}/tests/lib/delays.so", library)
    seed = str(config.option.seed)
    return {"LD_PRELOAD": library, "DELAYS_SEED": seed, "DELAYS_MAX_MS": str(MAX_DELAY_MS)}


@pytest.fixture
def options(request):
    """Has `build`, `slow`, `keep`, `seed`, `sanitizers`, `delay_variables`, and the values of
    the marker `parameters`."""
    given = request.config.option
    return argparse.Namespace(
        build=given.build + "-sanitizers" * given.sanitizers,
        slow=given.slow * Variant.of(request.config).slowness,
        keep=given.keep,
        seed=given.seed,
        sanitizers=given.sanitizers,
        delay_variables=delay_variables(request.config),
        **marker_settings(request.node, "parameters") | changed_parameters(request.node),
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
    pattern = f"{pytestconfig.option.build}/deb/brood_*.deb"
    # Each test has a process of its own, and the first one builds for all.
    with open(f"{pytestconfig.option.build}/deb.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not any(os.path.getmtime(path) > RUN_BEGAN for path in glob.glob(pattern)):
            harness.run("sh", "-c", ". build-aux/packages.sh && packages_install $packages_deb")
            harness.call("make", "-C", pytestconfig.option.build, "deb")
    return glob.glob(pattern)[0]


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
    the arguments of that class. `kind=ManagedCluster` selects a cluster with TLS and tokens.

    Unless the marker gives their number, the test must work with any number of servers. It gets
    one, which is cheaper; with --delays and an odd seed, it gets three."""
    has_three = options.delay_variables and options.seed % 2
    cluster_settings.setdefault("servers", 3 if has_three else 1)
    kind = cluster_settings.pop("kind", DevCluster)
    cluster = kind(options, directory, harness.free_port(), **cluster_settings)
    with cluster.started_and_checked():
        yield cluster
