"""Helpers for every test of real processes: waiting with a deadline, ports and namespaces."""

import collections
import contextlib
import ctypes
import fcntl
import functools
import http.client
import os
import pathlib
import re
import shutil
import signal
import socket
import struct
import subprocess
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]  # of the source tree

# How long a test waits for something that must happen. Only a failing test waits this long.
DEADLINE_S = 60
NODE_RELEASE = 26  # the oldest that the JavaScript library supports
CPUS = os.sched_getaffinity(0)
# What brood, libc, GLib, Check, the sanitizers and `run` print when a program crashes.
DEFECT = re.compile(r"trace of the .* on SIG(?!USR2).*|internal error: .*")  # in a daemon's log
CRASH = re.compile(
    rf"{DEFECT.pattern}|Assertion .* failed|assertion failed: .*"
    r"|Received signal \d+.*|==ERROR: \w+Sanitizer.*|: runtime error: .*"
    r"|(?:exit code |ended with |exited with |returncode=|assert )(?:-[4-8]|-11|13[2-69])\b"
)


class DeadlineExpired(AssertionError):
    """Something has not happened in time, perhaps only because the machine is busy."""


class Unavailable(AssertionError):
    """The cluster cannot answer at the moment, for example during an election."""


def wait_until(what, condition, seconds=DEADLINE_S, every=0.02):
    """Calls `condition` until it returns a true value, and returns that value. After a network
    error or a failed assertion, the call is retried. A condition that finds something that must
    never happen calls `pytest.fail`, which ends the test at once."""
    deadline = time.monotonic() + seconds
    last = None
    while True:
        try:
            last = condition()
            if last:
                return last
        except (OSError, http.client.HTTPException, AssertionError) as error:
            last = error
        if time.monotonic() > deadline:
            raise DeadlineExpired(f"not within {seconds:.1f} s: {what} (last: {last!r})")
        time.sleep(every)


def assert_stays(what, condition, seconds, equal_to=True, every=0.1):
    """Fails as soon as `condition()` differs from `equal_to`; it is called throughout `seconds`.
    A network error or Unavailable means that nothing could be observed. That is ignored, except in
    the last call, which begins after the time is up. A failed assertion is never ignored."""
    began = time.monotonic()
    while True:
        elapsed = time.monotonic() - began
        try:
            found = condition()
        except (OSError, http.client.HTTPException, Unavailable):
            if elapsed >= seconds:
                raise
        else:
            assert found == equal_to, f"{what}, after {elapsed:.1f} of {seconds:.1f} s"
            if elapsed >= seconds:
                return
        time.sleep(every)


# Below the agents' dynamic ports and the ephemeral ones, which a child or a client could occupy.
FIRST_PORT = 13000
LAST_PORT = 18000
BLOCK = 60  # ports: for a cluster, and for what a test starts beside it
RESERVATIONS = collections.deque(maxlen=8)  # of the last blocks that this process took


def ports_free(base):
    for port in range(base, base + BLOCK):
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                return False
    return True


def free_port():
    """Returns the first of BLOCK consecutive free ports. An abstract socket reserves the block
    against other tests in this network namespace."""
    for base in range(FIRST_PORT, LAST_PORT - BLOCK, BLOCK):
        with socket.socket(socket.AF_UNIX) as reservation, contextlib.suppress(OSError):
            reservation.bind(f"\0brood-test-ports-{base}")
            if ports_free(base):
                RESERVATIONS.append(reservation.dup())
                return base
    raise SystemExit("no free ports")


def isolate():
    """Moves this process into a new network namespace, so that no other test can take the port of a
    server that is down. Returns False where that is not allowed."""
    CLONE_NEWNET, SIOCGIFFLAGS, SIOCSIFFLAGS, IFF_UP = 0x40000000, 0x8913, 0x8914, 1
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        return False
    with socket.socket() as control:
        request = bytearray(struct.pack("16sh22x", b"lo", 0))
        fcntl.ioctl(control, SIOCGIFFLAGS, request)
        flags = struct.unpack_from("h", request, 16)[0] | IFF_UP
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sh22x", b"lo", flags))
    return True


def isolate_mounts():
    """Moves this process into a new mount namespace, so that its mounts are removed when it exits.
    Returns False if that is not permitted."""
    libc = ctypes.CDLL(None, use_errno=True)
    CLONE_NEWNS, MS_REC, MS_PRIVATE = 0x20000, 0x4000, 0x40000
    return (
        libc.unshare(CLONE_NEWNS) == 0
        and libc.mount(b"none", b"/", None, MS_REC | MS_PRIVATE, None) == 0
    )


def process_alive(pid):
    """A zombie does not count as alive, once its other threads have ended and closed its files."""
    try:
        with open(f"/proc/{pid}/stat", encoding="latin-1") as file:
            state, *fields = file.read().rpartition(")")[2].split()
            return state not in "ZX" or int(fields[16]) > 1
    except OSError:
        return False


def processes_of(directory, variable="BROOD_DATA_DIR"):
    """Finds every process that has `directory` in its command line, or at the start of the
    environment variable `variable`. The default is the one that brood sets for children."""
    needle = directory.encode()
    found = []
    for entry in os.listdir("/proc"):
        if not entry.isdigit() or int(entry) == os.getpid():
            continue
        try:
            with open(f"/proc/{entry}/cmdline", "rb") as file:
                mine = needle in file.read()
            if not mine:
                with open(f"/proc/{entry}/environ", "rb") as file:
                    mine = f"{variable}={directory}".encode() in file.read()
        except OSError:
            continue
        if mine and process_alive(int(entry)):
            found.append(int(entry))
    return found


def kill_all(pids, signal_number=signal.SIGKILL):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal_number)


@functools.cache
def has_recent_node():
    if shutil.which("node") is None:
        return False
    return int(call("node", "--version").lstrip("v").partition(".")[0]) >= NODE_RELEASE


def call(*command, **options):
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options
    )
    assert done.returncode == 0, f"{' '.join(map(str, command))}:\n{done.stdout[-3000:]}"
    return done.stdout


def run(*command, **options):
    """Runs a command that must succeed, by default in the root of the source tree. Its output
    becomes part of the test's output."""
    status = subprocess.run(command, check=False, **{"cwd": ROOT, **options}).returncode
    assert status == 0, f"exit code {status} of {' '.join(map(str, command))[:300]}"


def table(rows):
    """Shows rows of texts, in columns, in the summary of the test run."""
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]) - 1)]
    for row in rows:
        cells = [cell.ljust(width) for cell, width in zip(row, widths)] + [row[-1]]
        print("TABLE " + "  ".join(cells), flush=True)


def remark(text):
    """Shows a figure or a note in the summary of the test run."""
    print(f"REMARK {text}", flush=True)


def skip_part(reason):
    """Reports that the test omits some of its checks on this machine. The test continues."""
    print(f"SKIPPED {reason}", flush=True)


def violated(text):
    """Fails the test for something that must never happen. Neither `wait_until` nor the gate will
    try again."""
    import pytest  # the benchmarks use this module without it

    pytest.fail(text, pytrace=False)
