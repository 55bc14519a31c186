"""Runs the formatters, the linters and the scripts in this directory."""

import os
import pathlib
import subprocess
import sys

import pytest

from tests.lib.harness import ROOT, run
from tests.runner import inputs

pytestmark = pytest.mark.background

SHELL_SCRIPTS = """
    .ci/run autogen.sh build-aux/format build-aux/libraft build-aux/needs build-aux/packages.sh
    examples/ci/install-brood.sh packaging/archive quickstart runtests tests/bench/run
    tests/coverage tests/lint/check_rebuild tests/system/archive/check tests/system/fresh/boot
    packaging/debian/brood.postrm
""".split()


@pytest.mark.parametrize("language", ["c", "python"])
def test_the_source_is_formatted(language):
    status = subprocess.call([ROOT / "build-aux/format", "--check", language])
    if status == 77:
        pytest.skip(f"the required release of the formatter for {language} is not installed")
    assert status == 0, "exit code of build-aux/format --check"


@pytest.mark.parametrize(
    "check",
    ["advice", "argument_order", "arrows", "python", "rebuild", "references", "sizes"],
)
def test_the_source_passes(check):
    run(f"tests/lint/check_{check}")


@pytest.mark.parametrize("check", ["layers", "manual", "purity"])
def test_the_build_passes(options, check):
    run(f"tests/lint/check_{check}", options.build)


@pytest.mark.parametrize(
    ("user", "symbol", "error"),
    [
        ("agent/saves/saves.o", "leave_review", "must not use leave_review from agent/leave/"),
        ("agent/saves/saves.o", "agent_report", "must not use agent_report from agent/child_"),
        ("agent/saves/copy_table.o", "copy_advance", "cycle: agent/saves/"),
        ("agent/helpers/runner/runner.o", "launch_new", "must not use launch_new"),
        ("http/auth/auth.o", "children_put", "must not use children_put from http/api/"),
    ],
)
def test_a_dependency_in_the_wrong_direction_is_found(options, directory, user, symbol, error):
    build = pathlib.Path(options.build).resolve()
    for path in build.rglob("*.o"):
        link = pathlib.Path(directory, path.relative_to(build))
        link.parent.mkdir(parents=True, exist_ok=True)
        if path == build / user:
            run("ld", "--relocatable", "--undefined", symbol, "--output", link, path)
        else:
            link.symlink_to(path)
    command = [ROOT / "tests/lint/check_layers", directory]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and error in done.stdout, str(done)


def test_shellcheck_finds_nothing():
    run("shellcheck", "-x", "-e", "SC2046,SC2086,SC2317,SC2329", *SHELL_SCRIPTS)


@pytest.mark.parametrize(
    "path", ["bench/verdict.py", "lib/counters.py", "runner/jobs.py", "runner/pool.py"]
)
def test_the_examples_in_the_docstrings_hold(path):
    run(sys.executable, "-B", "-m", "doctest", f"tests/{path}")


@pytest.mark.release("analyzer")
def test_the_analyzer_finds_a_null_dereference(directory):
    source = pathlib.Path(directory, "fault.c")
    source.write_text("int fault(int *pointer) { return pointer ? 0 : *pointer; }\n")
    command = ["clang-tidy-19", f"--config-file={ROOT}/.clang-tidy", source, "--"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "NullDereference" in done.stdout, str(done)


def sources_for(path):
    """A pattern of make: the C file of that name, or else all in its directory."""
    source = path[:-1] + "c"
    return source if (ROOT / source).exists() else f"{os.path.dirname(path)}/%.c"


@pytest.mark.release("analyzer")
def test_the_analyzer_finds_nothing_in_the_product(options, pytestconfig):
    """In the gate, only in the C files that have changed, or whose own headers have."""
    changes = inputs.changes(ROOT, "analyzer") if pytestconfig.option.suite == "gate" else None
    only = []
    if changes is not None and ".clang-tidy" not in changes:
        only = ["ANALYZE=" + " ".join(map(sources_for, changes))]
    run("make", "-C", options.build, f"-j{os.cpu_count()}", "analyze", *only)
