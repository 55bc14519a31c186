"""Runs the program `spawns`, the bound of a start."""

import contextlib
import os
import pathlib
import subprocess
import tempfile

from tests.lib.harness import wait_until


def own_cgroup():
    """The directory of this process's cgroup (v2), or None if it cannot make others there."""
    mounts = [line.split() for line in pathlib.Path("/proc/self/mounts").read_text().splitlines()]
    own = pathlib.Path("/proc/self/cgroup").read_text().split("0::")[-1].strip()
    return next(
        (
            place + own
            for _, place, kind, *_ in mounts
            if kind == "cgroup2" and os.access(place + own, os.W_OK)
        ),
        None,
    )


@contextlib.contextmanager
def spawns(bench, mode, *arguments, environment):
    """Yields the process, and ends all that it has started. Needs `own_cgroup()`."""
    cgroup = pathlib.Path(tempfile.mkdtemp(prefix="brood-spawns.", dir=own_cgroup()))
    command = [
        os.path.join(bench.options.tools, "tests/bench/spawns"),
        mode,
        cgroup,
        *map(str, arguments),
    ]
    try:
        with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as process:
            try:
                yield process
            finally:
                process.kill()
    finally:
        (cgroup / "cgroup.kill").write_text("1")
        wait_until(
            "the spawned have died",
            lambda: "populated 0" in (cgroup / "cgroup.events").read_text(),
            30,
        )
        for directory in [*filter(pathlib.Path.is_dir, cgroup.iterdir()), cgroup]:
            directory.rmdir()
