"""Runs pytest with this plugin on a small tree of its own."""

import os
import pathlib
import shlex
import shutil
import subprocess
import sys

import pytest

from tests.lib.harness import ROOT, call

HEAD = """
import os, pathlib, pytest
from tests.lib.harness import run, violated, wait_until

def is_first_run():
    with open("runs", "a") as file:
        return file.write("x") and file.tell() == 1
"""
PLAIN, OF_A_PROMISE = "tests/test_plain.py", "tests/system/torture/test_promise.py"
LATE = 'wait_until("the first failure", bool, 0)'


class Tree:
    def __init__(self, directory):
        self.root = pathlib.Path(directory)
        shutil.copy(ROOT / "pyproject.toml", self.root)
        self.write("tests/seeds", "")
        self.write("tests/last-passed", "")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def pytest(self, *arguments):
        """Returns the exit code, and the output."""
        command = [sys.executable, "-m", "pytest", "-ptests.conftest", "-q", *arguments]
        environment = dict(os.environ, PYTHONPATH=ROOT, PYTHONSAFEPATH="1")
        done = subprocess.run(
            command, cwd=self.root, env=environment, capture_output=True, text=True, check=False
        )
        return done.returncode, done.stdout + done.stderr

    def fail_once(self, suite, file, statement):
        """Returns the exit code, how often the test has run, and the output."""
        test = f"@pytest.mark.basic\ndef test_it(directory):\n    if is_first_run(): {statement}"
        self.write(file, HEAD + test)
        code, output = self.pytest(f"--suite={suite}")
        return code, len((self.root / "runs").read_text()), output

    def commit(self):
        git = "git", "-c", "user.name=Test", "-c", "user.email=test@example.com"
        for arguments in ["init"], ["add", "tests"], ["commit", "-m", "Change"]:
            call(*git, *arguments, cwd=self.root)


@pytest.fixture
def tree(directory):
    return Tree(directory)


@pytest.mark.parametrize(
    "file, statement",
    [
        (PLAIN, 'assert False, "the first failure"'),
        (OF_A_PROMISE, 'raise TimeoutError("the first failure")'),
    ],
    ids=["assertion", "no_response"],
)
def test_the_gate_repeats_a_test_and_shows_its_first_failure(tree, file, statement):
    code, runs, output = tree.fail_once("gate", file, statement)
    assert (code, runs) == (0, 2), output
    assert f"REPEATED {file}::test_it: passed" in output and "the first failure" in output


def test_an_exception_in_a_thread_fails_its_test(tree):
    statement = "import threading; t = threading.Thread(target={}.popitem); t.start(); t.join()"
    code, _, output = tree.fail_once("basic", PLAIN, statement)
    assert code == 1 and "KeyError" in output, output


def log_and_be_late(name, text):
    return f'pathlib.Path(directory, "{name}").write_text("{text}" + 99 * "\\n"); {LATE}'


FINAL_FAILURES = {
    "basic": ("basic", PLAIN, LATE),
    "violation": ("gate", PLAIN, 'violated("two processes")'),
    "promise": ("gate", OF_A_PROMISE, "assert False"),
    "deadline": ("gate", OF_A_PROMISE, LATE),
    "exit": ("gate", PLAIN, "os._exit(0)"),
    "crash": ("gate", PLAIN, 'run("sh", "-c", "exit 139")'),
    "daemon": ("gate", PLAIN, log_and_be_late("a.log", "trace of the agent, pid 7, on SIGSEGV:")),
    "sanitizer": ("gate", PLAIN, log_and_be_late("sanitizer.7", "==7==ERROR: LeakSanitizer")),
}


@pytest.mark.parametrize("name", FINAL_FAILURES)
def test_the_failure_is_not_repeated(tree, name):
    code, runs, output = tree.fail_once(*FINAL_FAILURES[name])
    assert (code, runs) == (1, 1), output


def test_a_run_that_has_failed_in_a_search_is_not_repeated(tree):
    test = "@pytest.mark.search\ndef test_it(): assert not is_first_run()"
    tree.write(PLAIN, HEAD + test)
    tree.write("tests/seeds", f"{PLAIN}::test_it --seed=7\n")
    code, output = tree.pytest("--suite=gate")
    assert code == 1 and "already failed in a search" in output, output


@pytest.mark.parametrize("second", ["assert False", "pytest.skip()"])
def test_a_repeat_that_does_not_pass_fails_the_gate(tree, second):
    code, runs, output = tree.fail_once("gate", PLAIN, f"{LATE}\n    {second}")
    assert (code, runs) == (1, 2), output


def test_a_failure_of_the_search_can_be_repeated_and_joins_the_gate(tree):
    test = "@pytest.mark.search\ndef test_it(options): assert options.seed == 1"
    tree.write("tests/simulation/test_simulation.py", f"{HEAD}{test}\ndef test_other(): pass")
    assert tree.pytest("--suite=gate")[0] == 0
    code, output = tree.pytest("--suite=search", "--minutes=1", "-x")
    assert code == 1, output
    arguments = shlex.split(output.partition("to repeat a failure: pytest-3")[2].splitlines()[0])
    assert tree.pytest(*arguments)[0] == 1
    assert tree.pytest(arguments[0])[0] == 0, "with the default seed"
    code, output = tree.pytest("--suite=gate")
    assert code == 1 and f"FAILED {' '.join(arguments)}" in output, output


def test_a_search_that_skips_an_activity_does_not_succeed(tree):
    test = "@pytest.mark.search\ndef test_it(): pytest.skip()"
    tree.write("tests/system/pressure/test_it.py", HEAD + test)
    code, output = tree.pytest("--suite=search", "--minutes=1")
    assert code == 1 and "INCOMPLETE" in output, output


@pytest.mark.needs("git")
def test_the_gate_runs_a_release_test_until_it_has_passed_with_its_new_inputs(tree):
    test = '@pytest.mark.release("spin")\ndef test_it(): assert open("tests/models/a").read()'
    tree.write(PLAIN, f"{HEAD}{test}\ndef test_other(): pass")
    for model, results in {
        "first": ["2 passed", "1 passed, 1 deselected"],
        "": ["1 failed", "1 failed"],
        "repaired": ["2 passed", "1 passed, 1 deselected"],
    }.items():
        tree.write("tests/models/a", model)
        tree.commit()
        for result in results:
            assert result in tree.pytest("--suite=gate")[1], model
