"""Runs each test program of `make check`, so that it shares the pool with all other tests."""

import os
import re
import subprocess

import pytest

from tests.lib.harness import ROOT, call, run

MAKEFILES = "\n".join(path.read_text() for path in sorted(ROOT.glob("tests/**/local.mk")))
LISTS = re.findall(r"^(?:check_PROGRAMS|TESTS) \+= (tests/(?:.*\\\n)*.*)", MAKEFILES, re.M)
PROGRAMS = " ".join(LISTS).replace("\\", "").split()
VARIABLES = re.search(r"^AM_TESTS_ENVIRONMENT = ([^;]*);", MAKEFILES, re.M)[1]
# Check forks for each test, and half of the sanitizers' time goes into looking for leaks when a
# process exits. The tests of these programs can share a process.
SELF_CONTAINED = r"/model/|/raft_fsm/|/test_(agent|decisions|verdict|cli|fixture)$"
ONLY_COMPUTES = (
    r"/(fuzz|simulation|model|raft_fsm|linearizability)/|/test_(decisions|fixture|tenants)$"
)


def marks_of(program):
    marks = [pytest.mark.basic] * program.startswith(("tests/unit/", "tests/simulation/"))
    if program.endswith("/test_raft_fsm"):  # the longest, which therefore starts first
        marks.append(pytest.mark.timeout(3600))
    if re.search(ONLY_COMPUTES, program):
        return [*marks, pytest.mark.background]
    return marks


def environment_of(program, has_sanitizers, suite):
    environment = dict(os.environ)
    if has_sanitizers or suite == "basic":
        environment["FEWER_SEEDS"] = "1"
        if re.search(SELF_CONTAINED, program):
            environment["CK_FORK"] = "no"
    if has_sanitizers and program.endswith("/test_raft_node_strangers"):
        del environment["ASAN_OPTIONS"]  # it sets its own
    return environment


@pytest.mark.sanitized(also_plain=True)
@pytest.mark.timeout(3000)
@pytest.mark.parametrize("program", [pytest.param(each, marks=marks_of(each)) for each in PROGRAMS])
def test_the_program_passes(options, pytestconfig, program):
    path = ROOT / program if (ROOT / program).is_file() else f"{options.build}/{program}"
    command = ["env", *VARIABLES.split(), f"srcdir={ROOT}", path]
    environment = environment_of(program, options.sanitizers, pytestconfig.option.suite)
    run(*command, cwd=options.build, env=environment, stderr=subprocess.STDOUT)


def test_these_are_the_programs_of_make_check(options):
    listed = call("make", "-s", "-C", options.build, "--eval=list: ; @echo $(TESTS)", "list")
    assert sorted(PROGRAMS) == sorted(listed.split())


@pytest.mark.root
def test_changes_of_files_are_noticed_on_overlayfs(options, directory):
    """An agent in a container may have its directory there."""
    script = """
        mkdir lower upper work merged
        mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay merged || exit 77
        TMPDIR=$PWD/merged CK_RUN_CASE=changes exec "$@"
    """
    program = f"{options.build}/tests/unit/agent/saves/test_files"
    command = ["unshare", "--mount", "sh", "-ec", script, "sh", "env", *VARIABLES.split(), program]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    if done.returncode == 77:
        pytest.skip("overlayfs cannot be mounted here")
    assert done.returncode == 0 and re.search(r"Checks: [1-9]", done.stdout), done
