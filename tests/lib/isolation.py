"""Cgroups and namespaces that contain programs under test, so that nothing is left behind."""

import contextlib
import ctypes
import multiprocessing
import os
import pathlib
import signal

from tests.lib.harness import call, isolate, isolate_mounts, wait_until

LIBC = ctypes.CDLL(None)
CLONE_NEWCGROUP, CLONE_NEWPID, PR_SET_PDEATHSIG = 0x02000000, 0x20000000, 1


class Cgroups:
    """A new cgroup below ours in each hierarchy that allows one. Removing it also removes the
    cgroups that were created below it."""

    def __init__(self, name):
        with open("/proc/self/cgroup", encoding="utf-8") as file:
            own = {
                controllers: path
                for _, controllers, path in (line.strip().split(":", 2) for line in file)
            }
        with open("/proc/self/mountinfo", encoding="utf-8") as file:
            mounts = [line.split() for line in file if " - cgroup" in line]
        self.directories = {}  # each maps to the mount point of its hierarchy
        for fields in mounts:
            controllers = "" if "cgroup2" in fields else os.path.basename(fields[4])
            directory = os.path.join(fields[4] + own.get(controllers, ""), name)
            with contextlib.suppress(OSError):
                os.mkdir(directory)
                self.directories[directory] = fields[4]

    def enter(self):
        """Called between fork and exec. Some hierarchies (cpuset) refuse processes until they are
        configured."""
        for directory in self.directories:
            with contextlib.suppress(OSError), open(
                f"{directory}/cgroup.procs", "w", encoding="utf-8"
            ) as file:
                file.write("0")

    def enter_as_root(self):
        """Enters the cgroups and mounts them over their hierarchies, for programs that create
        cgroups at fixed paths. The process must have a mount namespace of its own."""
        for directory in map(pathlib.Path, self.directories):
            if (directory / "cpuset.mem_exclusive").exists():  # in cgroup v1, these begin empty
                for name in ("cpuset.cpus", "cpuset.mems"):
                    (directory / name).write_text((directory.parent / name).read_text())
        self.enter()
        assert LIBC.unshare(CLONE_NEWCGROUP) == 0, "cannot create a cgroup namespace"
        for directory, mount_point in self.directories.items():
            call("mount", "--bind", directory, mount_point)
        if "/sys/fs/cgroup" in self.directories.values():
            # In cgroup v2, only a cgroup without processes can delegate its controllers.
            os.mkdir("/sys/fs/cgroup/main")
            pathlib.Path("/sys/fs/cgroup/main/cgroup.procs").write_text("0")

    def remove(self):
        for directory in self.directories:
            for place, _, _ in os.walk(directory, topdown=False):
                wait_until(f"{place} is empty", lambda place=place: os.rmdir(place) is None)


def run_isolated(function, seconds):
    """Calls `function` in a forked process with new pid, network, mount and cgroup namespaces.
    Every process that it starts is killed when it returns, after `seconds`, or when the caller
    dies. Returns whether it returned in time and without an exception. Needs root."""
    context = multiprocessing.get_context("fork")

    def work():
        cgroups.enter_as_root()
        function()

    def run_as_pid_1():
        LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        assert isolate() and isolate_mounts(), "cannot create network and mount namespaces"
        call("mount", "-t", "proc", "proc", "/proc")
        worker = context.Process(target=work)
        worker.start()
        while (exited := os.wait())[0] != worker.pid:  # the others are orphans
            pass
        os._exit(1 if exited[1] else 0)

    first = context.Process(target=run_as_pid_1)
    cgroups = Cgroups(f"brood-test-{os.getpid()}")
    try:
        with open("/proc/self/ns/pid", "rb") as original:
            assert LIBC.unshare(CLONE_NEWPID) == 0, "cannot create a pid namespace"
            try:
                first.start()
            finally:
                assert LIBC.setns(original.fileno(), 0) == 0, "cannot leave the pid namespace"
        first.join(seconds)
        return first.exitcode == 0
    finally:
        if first.is_alive():
            first.kill()
            first.join()
        cgroups.remove()
