"""A child whose resource usage is known, and the comparison with what brood reports of it."""

import datetime

from tests.lib.harness import remark, wait_until

BALLAST_BYTES = 128 << 20
WRITTEN_BYTES = 4 << 20
TOLERANCE = 0.1
# The child's own measurement rounds two counters down to ticks of 10 ms, and /proc rounds four.
# Over the 5 s between two samples, each adds an error of up to 2 millis, which matters if the child
# gets little CPU time.
ROUNDING_MILLIS = {"proc": 12, "cgroup": 4}

# Four long-running processes. Three of them share the ballast memory, and one of those is in its
# own session. The main process tries to use a fifth of a CPU, half of it in short-lived
# subprocesses. A busy machine gives it less, so it prints its own account of the time, CPU seconds
# and bytes written. It uses only the modules of Debian's python3-minimal.
PROGRAM = f"""
import os, time

def burn():
    end = time.process_time() + 0.01
    while time.process_time() < end:
        pass

if os.fork() == 0:
    ballast = b"x" * {BALLAST_BYTES}
    reader, writer = os.pipe()
    if os.fork() == 0:
        os.setsid()
        os.close(writer)
        os.read(reader, 1)  # it ends with the others: without cgroups nothing would kill it
        os._exit(0)
    os.fork()
    time.sleep(1000)
with open(os.environ["BROOD_DATA_DIR"] + "/file", "wb") as file:
    file.write(bytes({WRITTEN_BYTES}))
with open("/proc/self/io") as file:
    written = int(dict(line.split() for line in file)["write_bytes:"])
while True:
    reaped = os.times()
    seconds = time.process_time() + reaped.children_user + reaped.children_system
    print(time.time(), seconds, written, flush=True)
    if os.fork() == 0:
        burn()
        os._exit(0)
    os.wait()
    burn()
    time.sleep(0.08)
"""


def spec(name, python="python3", **fields):
    return {"name": name, "command": [python, "-IS", "-c", PROGRAM], **fields}


def limited_spec(name, **fields):
    """A child that wants far more CPU time than its limit allows."""
    command = ["/bin/sh", "-c", "while :; do :; done"]
    return {"name": name, "command": command, "limits": {"cpu_millis": 10}, **fields}


def usage_of(cluster, name):
    report = cluster.api("GET", f"/v1/usage?name={name}&history&timeout_ms=10000")
    assert len(report["children"]) == 1, f"the usage of {name}: {report}"
    return report["children"][0]


def _seconds_of(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def _cpu_bounds(account, start, end):
    """The minimum and maximum CPU usage in an interval, in millis, that agree with the account."""
    before = max(row for row in account if row[0] <= start)
    after = min(row for row in account if row[0] >= end)
    inside = [row for row in account if start <= row[0] <= end]
    seconds = (inside[-1][1] - inside[0][1], after[1] - before[1])
    return [1000 * used / (end - start) for used in seconds]


def expect_measured(cluster, name, source, seconds=60):
    """The child of `spec` is reported within TOLERANCE of its own account."""

    def steady():
        usage = usage_of(cluster, name)
        lines = cluster.get(f"/v1/children/{name}/logs?stream=stdout&tail=1000").text.splitlines()
        account = [tuple(map(float, line.split()[-3:])) for line in lines]
        assert len(usage["history"]) >= 2 and account, f"too few samples: {usage}"
        first, last = usage["history"][-2:]
        start, end = _seconds_of(first["at"]), _seconds_of(last["at"])
        # The account does not include the time that it takes to fill the ballast.
        assert (first["memory_bytes"] or 0) >= BALLAST_BYTES, f"it is starting: {usage}"
        assert account[0][0] < start and end < account[-1][0], "its account ends too early"
        return usage, account, _cpu_bounds(account, start, end)

    usage, account, (least, most) = wait_until(
        f"{name} has been sampled twice", steady, seconds * cluster.slow, 0.5
    )
    remark(
        f"{name} ({usage['source']}): {usage['cpu_millis']} millis, by its own account {least:.0f} "
        f"to {most:.0f}; {usage['memory_bytes'] / BALLAST_BYTES:.3f} of its ballast"
    )
    assert usage["source"] == source, f"expected the source {source}: {usage}"
    rounding = ROUNDING_MILLIS[source]
    below, above = (max(TOLERANCE * bound, rounding) for bound in (least, most))
    assert (
        least - below <= usage["cpu_millis"] <= most + above
    ), f"its own account is {least:.0f} to {most:.0f} millis: {usage}"
    assert abs(usage["memory_bytes"] / BALLAST_BYTES - 1) <= TOLERANCE, f"its memory: {usage}"
    assert usage["processes"] in (4, 5), f"its processes: {usage}"
    # A file system in memory counts nothing as written.
    written = account[0][2]
    assert written <= usage["written_bytes"] <= written + WRITTEN_BYTES, f"its I/O: {usage}"
    assert usage["throttled_ms"] is None, f"it has no CPU limit: {usage}"


def expect_throttled(cluster, name, seconds=60):
    """The child of `limited_spec` is reported as throttled."""
    wait_until(
        f"{name} is reported as throttled",
        lambda: usage_of(cluster, name)["throttled_ms"],
        seconds * cluster.slow,
        0.5,
    )
