"""Code shared by the test commands: their options, and running each scenario in its own process
with one line of output for its result."""

import argparse
import faulthandler
import glob
import importlib
import multiprocessing.connection
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback

import harness


def parser(description):
    """Returns an argument parser with the options that a Cluster accepts as `tools`."""
    made = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    made.add_argument(
        "--build",
        type=os.path.abspath,
        default=str(harness.ROOT / "build"),
    )
    made.add_argument(
        "--slow", type=float, default=1.0, help="the factor by which time limits are stretched"
    )
    made.add_argument(
        "--keep", action="store_true", help="keep logs and data even when nothing failed"
    )
    return made


def built(options, program):
    """The path of a program in the build directory. Exits with 2 when it is missing."""
    path = os.path.join(options.build, program)
    if not os.access(path, os.X_OK):
        print(f"{path} has not been built", file=sys.stderr)
        sys.exit(2)
    return path


def load_scenarios(directory, pattern, words=()):
    """Imports the files that match `pattern` below `directory`, which must be in sys.path.
    Returns the scenarios whose name contains one of `words`; all, without words."""
    for path in sorted(glob.glob(pattern, root_dir=directory)):
        importlib.import_module(path.removesuffix(".py").replace("/", "."))
    return [
        name
        for name in harness.SCENARIOS
        if not words or any(word.replace(" ", "_") in name for word in words)
    ]


def run_scenario(cluster, function):
    """Starts the cluster, calls `function` with it, then stops and checks the cluster. Returns
    whether everything succeeded."""
    failed = False
    try:
        cluster.start()
        function(cluster)
    except BaseException as error:  # the cluster must be stopped in any case
        failed = True
        if isinstance(error, harness.Failure):
            print(f"FAILED {error}")
            where = traceback.extract_tb(error.__traceback__)
            print(
                "".join(f"    {frame.name}:{frame.lineno}: {frame.line}\n" for frame in where[1:4]),
                end="",
            )
        else:
            traceback.print_exc(file=sys.stdout)
    for check in (cluster.stop, cluster.check_witness_logs, cluster.check_sanitizers):
        try:
            check()
        except harness.Failure as error:
            failed = True
            print(f"FAILED {error}")
    return not failed


def conclude(held, directory, keep):
    """Removes the directory if the run passed, or prints its path. Returns the exit code."""
    if held and not keep:
        shutil.rmtree(directory, ignore_errors=True)
    else:
        print(f"# logs and data are in {directory}", flush=True)
    return 0 if held else 1


class Job:
    """Calls `run(name, directory)` in a forked process, which may enter namespaces and is killed
    after `limit` seconds. `run` returns whether the scenario passed. With `through` its output is
    shown at once instead of being collected.
    """

    def __init__(self, run, name, limit, through=False):
        self.name, self.directory = name, tempfile.mkdtemp(prefix="brood-test-")
        self.output = tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace")
        self.began = time.monotonic()
        self.deadline = self.began + limit

        def child():
            if not through:
                # Linux shares the processors by session (autogroups), and each program under test
                # has its own
                os.setsid()
                os.dup2(self.output.fileno(), 1)
                os.dup2(self.output.fileno(), 2)
            faulthandler.dump_traceback_later(limit - 5)  # shows where it hangs
            sys.exit(0 if run(name, self.directory) else 1)

        self.process = multiprocessing.get_context("fork").Process(target=child)
        self.process.start()

    def left(self):
        return max(0, self.deadline - time.monotonic())

    def interrupt(self):
        """Gives the job a few seconds to stop its cluster."""
        self.process.terminate()
        self.deadline = time.monotonic() + 5

    def end(self, clean_up):
        """Waits for the job, kills its remaining processes and calls `clean_up(directory)`. Returns
        its duration in seconds, and whether it had to be killed."""
        self.process.join(self.left())
        took, late = time.monotonic() - self.began, self.process.is_alive()
        self.process.kill()
        self.process.join()
        group = -self.process.pid  # the scenario's helpers, such as a load generator
        harness.kill_all([group, *harness.processes_of(self.directory)])
        clean_up(self.directory)
        return took, late

    def finish(self, keep, clean_up):
        """Ends the job and prints its result. Returns whether it passed."""
        took, late = self.end(clean_up)
        held = self.process.exitcode == 0
        with self.output:
            self.output.seek(0)
            show(
                self.name,
                held,
                took,
                self.output.read() + (f"FAILED it did not end within {took:.0f} s" if late else ""),
                self.directory,
            )
        conclude(held, self.directory, keep)
        return held


def show(name, held, took, output, directory):
    lines = output.splitlines()
    # The first reason for a failure goes into the scenario's own line, which is all that a summary
    # keeps.
    remarks = [line[7:] for line in lines if line.startswith("REMARK " if held else "FAILED ")][
        : None if held else 1
    ]
    print(
        f"{'ok    ' if held else 'FAILED'} {took:6.1f} s  {name.replace('_', ' ')}"
        + (f"  [{'; '.join(remarks)}]" if remarks else ""),
        flush=True,
    )
    for line in lines:
        if line.startswith("TABLE "):
            print(f"       {line[6:]}", flush=True)
    if not held:
        for line in lines:
            if not line.startswith(("REMARK ", "TABLE ")):
                print(f"       {line}")
        for log in sorted(glob.glob(os.path.join(directory, "*.log"))):
            with open(log, encoding="utf-8", errors="replace") as file:
                tail = file.readlines()[-15:]
            print(f"       --- the end of {log}")
            print("".join(f"       {line}" for line in tail), end="", flush=True)


class Processors:
    """How busy the machine is."""

    PERIOD_S = 0.3

    def __init__(self):
        self.at, self.spare, self.total = 0, 0, 0

    def have_room(self):
        """Whether the CPUs were idle or ran low-priority work for a quarter of the last period.
        Returns True at most once per period."""
        if time.monotonic() < self.at + self.PERIOD_S:
            return False
        with open("/proc/stat", encoding="ascii") as file:
            ticks = [int(word) for word in file.readline().split()[1:9]]
        # Under `nice`, that time is our own.
        niced = ticks[1] if os.getpriority(os.PRIO_PROCESS, 0) <= 0 else 0
        spare, total = niced + ticks[3], sum(ticks)
        room = spare - self.spare > (total - self.total) / 4
        self.at, self.spare, self.total = time.monotonic(), spare, total
        return room


def interrupt_once(*_):
    """Handles SIGINT and SIGTERM. A later SIGTERM must not interrupt the cleanup."""
    signal.signal(signal.SIGTERM, lambda *_: None)
    raise KeyboardInterrupt


def run_all(run, options, batches, clean_up=lambda directory: None):
    """Runs the batches (names, least, most) in order, and returns the exit code. Each name becomes
    a Job, and those with the longest time limit start first. `least` jobs run in parallel, or up to
    `most` while CPU time is available. If interrupted, it cleans up all jobs."""

    def limit(name):
        return harness.SCENARIOS[name]["seconds"] * options.slow + 60

    signal.signal(signal.SIGINT, interrupt_once)
    signal.signal(signal.SIGTERM, interrupt_once)
    held, jobs, processors = [], [], Processors()
    try:
        for names, least, most in batches:
            waiting = sorted(names, key=limit, reverse=True)
            while waiting or jobs:
                while waiting and (
                    len(jobs) < max(1, least) or (processors.have_room() and len(jobs) < most)
                ):
                    name = waiting.pop(0)
                    jobs.append(Job(run, name, limit(name)))
                ended = multiprocessing.connection.wait(
                    [job.process.sentinel for job in jobs], Processors.PERIOD_S
                )
                for job in [
                    job for job in jobs if job.process.sentinel in ended or job.left() == 0
                ]:
                    held.append(job.finish(options.keep, clean_up))
                    jobs.remove(job)
    finally:
        for job in jobs:
            job.interrupt()
        for job in jobs:
            job.end(clean_up)
            shutil.rmtree(job.directory, ignore_errors=True)
    print(f"{held.count(True)} scenarios held, {held.count(False)} failed")
    return 0 if all(held) else 1
