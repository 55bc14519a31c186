"""The census itself, on real cgroups: other tests rely on it to see a name that runs twice."""

import contextlib
import os
import pathlib
import subprocess

import pytest

from tests.lib.harness import wait_until
from tests.system.partitions import machines
from tests.system.partitions.watch import Census

NODES = ("n1", "n2")


@contextlib.contextmanager
def process_in(cgroup):
    cgroup.mkdir(parents=True)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        (cgroup / "cgroup.procs").write_text(str(process.pid))
        yield


def census_of(root, starts):
    """The finished census of one process on each node, in the cgroup that `starts` names."""
    with contextlib.ExitStack() as stack:
        stack.callback(machines.destroy, root)
        for node, start in zip(NODES, starts):
            stack.enter_context(process_in(pathlib.Path(root, node, "brood.1", start)))
        census = Census(root, NODES, may_overlap=())
        wait_until("the census has counted", lambda: census.rounds > 0)
        census.finish()
    return census


def test_the_census_reports_two_starts_of_a_name_but_not_the_trials_of_two_wardens(directory):
    if reason := machines.why_not():
        pytest.skip(reason)
    root = os.path.join(machines.cgroup_root(), os.path.basename(directory))
    with pytest.raises(AssertionError, match="probe: .* lived at once"):
        census_of(root, ("fenced@probe.7.1", "fenced@probe.10.1")).check()
    census_of(root, ("fenced@probe.0.0", "fenced@probe.0.0")).check()
