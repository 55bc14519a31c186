"""Runs Debian's daemons under brood, each on its own machine. Prints a table for the documentation,
and fails if a result differs from the expected one.

    units     imported units: docs/reference/debian-daemons.md
    recipes   examples/daemons: docs/guides/recipes.md

`--set names=NAME,NAME` selects daemons, and `--set jobs=N` the number of machines at a time.
Needs root, debootstrap, overlayfs, cgroups, a mirror, and a build for Debian 12. The first run
downloads and installs all packages."""

import contextlib
import functools
import multiprocessing
import pathlib
import sys
import time

import pytest

from tests.system.daemons import recipes, units
from tests.system.daemons.installed import new_machine
from tests.system.daemons.rig import Rig
from tests.system.daemons.units import CASES as PACKAGES
from tests.system.fresh.machine import why_not

MACHINES = "/var/tmp/brood-machines"
SUITES = {"units": units, "recipes": recipes}


def attempt(build, kind, name):
    """In a process of its own. Returns the table's row."""
    suite, began = SUITES[kind], time.monotonic()
    row, trouble = {suite.HEADINGS[0]: name}, ""
    with contextlib.closing(new_machine(MACHINES, PACKAGES)) as machine:
        rig = Rig(machine, build)
        try:
            suite.attempt(rig, name, row)
        except (AssertionError, OSError) as error:
            row[suite.HEADINGS[-1]], trouble = "FAILED", f": {error}\n{rig.diagnosis()}"
    print(
        f"{'FAILED' if trouble else 'ok':8} {time.monotonic() - began:5.1f} s  {name}{trouble}",
        file=sys.stderr,
        flush=True,
    )
    return row


@pytest.mark.release
@pytest.mark.timeout(7200)
@pytest.mark.parameters(names="", jobs=4)
@pytest.mark.parametrize("kind", SUITES)
def test_each_daemon_behaves_as_documented(options, kind):
    suite = SUITES[kind]
    names = options.names.split(",") if options.names else suite.CASES
    assert set(names) <= set(suite.CASES), f"the known names are: {' '.join(suite.CASES)}"
    if reason := why_not(MACHINES):
        pytest.skip(reason)
    new_machine(MACHINES, PACKAGES).close()  # one alone may make the disk
    with multiprocessing.get_context("fork").Pool(options.jobs, maxtasksperchild=1) as pool:
        rows = pool.map(
            functools.partial(attempt, pathlib.Path(options.build), kind), names, chunksize=1
        )
        pool.close()  # or idle workers are terminated, and each prints a traceback
        pool.join()
    print(
        f"{suite.summary(rows)}\n\n| {' | '.join(suite.HEADINGS)} |\n"
        f"{'|---' * len(suite.HEADINGS)}|"
    )
    for row in rows:
        print(f"| {' | '.join(str(row.get(heading, '')) for heading in suite.HEADINGS)} |")
    assert not any("FAILED" in row.values() for row in rows), "some daemons failed; see the table"
