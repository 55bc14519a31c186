"""Runs the README's two commands as a new user would, on a Debian machine with only git and apt.

A machine is a directory with its own namespaces. It can reach only the host's apt mirror and the
npm registry. Only committed changes are tested. What debootstrap and apt have fetched stays in
MACHINES; remove a release's directory there to have it created again."""

import contextlib
import subprocess
import time

import pytest

from tests.lib.distribution import mirror
from tests.lib.harness import ROOT, remark
from tests.system.fresh.machine import Machine, why_not

MACHINES = "/var/tmp/brood-machines"
START, TEST, STOP = "./quickstart --detach", "./runtests", "./quickstart --stop"
# ann is an ordinary user with sudo.
COMMANDS = {"root": [START, TEST], "ann": [TEST, START]}


def run_command(machine, user, command, directory):
    """After a failure, copies the logs to `directory`, because the machine's disk is removed."""
    print(f"$ {command}", flush=True)
    began = time.monotonic()
    status = machine.run(user, f"cd brood && {command} 2>&1", stdin=subprocess.DEVNULL).returncode
    remark(f"{command}: {time.monotonic() - began:.0f} s")
    if status != 0:
        with open(f"{directory}/logs.tar", "wb") as archive:
            logs = "find brood /tmp -name '*.log' -o -name 'sanitizer.*' | tar -cT -"
            machine.run(user, logs, stdout=archive, stderr=subprocess.DEVNULL)
    assert status == 0, f"exit code of {command}"


def try_commands(release, user, commands, directory):
    if reason := why_not(MACHINES):
        pytest.skip(reason)
    for command in (START, TEST, STOP):
        assert command in (ROOT / "README.md").read_text("utf-8"), f"README.md lacks '{command}'"
    with contextlib.closing(Machine(MACHINES, release, mirror())) as machine:
        machine.reach_npm()
        bundle = subprocess.check_output(["git", "-C", ROOT, "bundle", "create", "-", "HEAD"])
        clone = "cat >brood.bundle && git clone -q brood.bundle brood"
        machine.run(user, clone, input=bundle).check_returncode()
        for command in (*commands, STOP):
            run_command(machine, user, command, directory)
        assert machine.processes() == [], "the processes that are left"


@pytest.mark.release("fresh_debian")
@pytest.mark.background
@pytest.mark.busy
@pytest.mark.timeout(2400)
def test_quickstart_works_on_debian_13(directory):
    """Only the next test runs the tests there. Beside all others, even those in C need more than
    40 minutes on a slow machine, for which CI has no time."""
    try_commands("trixie", "ann", [START], directory)


@pytest.mark.release
@pytest.mark.timeout(7200)
@pytest.mark.parametrize("user", COMMANDS)
@pytest.mark.parametrize("release", ["bookworm", "trixie", "forky"])
def test_both_commands_work_twice(release, user, directory):
    try_commands(release, user, 2 * COMMANDS[user], directory)
