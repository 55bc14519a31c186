"""A stall in something that the agent depends on does not terminate any child."""

import contextlib
import ctypes
import fcntl
import http.client
import os
import shutil
import signal
import struct
import subprocess
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import assert_stays, process_alive, remark, wait_until

STILL_SECONDS = int(os.environ.get("BROOD_STILL_SECONDS", 10))  # how long a stall lasts, at least


@contextlib.contextmanager
def halted_thread(thread):
    """Halts one thread of a process, as a debugger does; the others go on. False where that is not
    allowed."""
    libc = ctypes.CDLL(None, use_errno=True)
    attach, detach, wait_for_threads = 16, 17, 0x40000000
    halted = libc.ptrace(attach, thread, None, None) == 0
    if halted:
        os.waitpid(thread, wait_for_threads)
    try:
        yield halted
    finally:
        if halted:
            libc.ptrace(detach, thread, None, None)


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_an_agent_whose_main_loop_hangs_keeps_its_lease_and_says_so(cluster):
    cluster.put(cluster.witness_spec("web", "beat=0"))
    child = cluster.child("web")
    name = child["node"]
    with halted_thread(cluster.pid(f"agent-{name}")) as halted:
        if not halted:
            pytest.skip("needs the right to halt a thread")
        began = time.monotonic()
        node = wait_until(
            "the node is silent",
            lambda: (lambda node: node if node["state"] == "silent" else None)(cluster.node(name)),
            every=0.1,
        )
        assert "agent is not responding" in node["reason"], node
        problems = cluster.problems()
        assert f"{name}: the agent is not responding" in problems["agent_waits"], problems
        cluster.put({"name": "other", "command": ["/bin/sleep", "1000"]})
        assert cluster.child("other")["node"] != name, "a new child is placed where the agent hangs"
        end = began + max(STILL_SECONDS, 4 * cluster.lease_ms / 1000)  # long after the lease
        assert_stays(
            "the child of the hanging agent runs",
            lambda: process_alive(child["pid"]),
            end - time.monotonic(),
        )
        assert cluster.node(name)["state"] == "silent"
        assert cluster.child("web")["state"] == "unknown", "a child that nobody watches"
        cluster.api("POST", f"/v1/nodes/{name}/confirm-dead", {}, status=(409,))
    wait_until("the node is ready again", lambda: cluster.node(name)["state"] == "ready", every=0.1)
    assert cluster.child("web")["pid"] == child["pid"], "the child's process"
    assert cluster.child("web")["state"] == "running"


def with_disk_of_its_own(cluster, name):
    """Starts the cluster anew with a file system for this agent's data alone. None: that cannot be
    had here."""
    new_mounts = 0x20000
    if (
        os.geteuid() != 0
        or shutil.which("mkfs.ext4") is None
        or ctypes.CDLL(None).unshare(new_mounts) != 0
    ):
        return None
    cluster.stop()
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    image = os.path.join(cluster.directory, "image")
    disk = os.path.join(cluster.directory, "data", f"agent-{name}")
    shutil.rmtree(disk)
    os.mkdir(disk, 0o711)
    with open(image, "wb") as file:
        file.truncate(512 * 1024 * 1024)
    subprocess.run(["mkfs.ext4", "-qF", image], check=True)
    if subprocess.run(["mount", "-o", "loop", image, disk], check=False).returncode != 0:
        return None
    cluster.start()
    return disk


@contextlib.contextmanager
def frozen(disk):
    subprocess.run(["fsfreeze", "-f", disk], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "-u", disk], check=True)


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_an_agent_with_a_frozen_disk_still_stops_and_signals_children(cluster):
    disk = with_disk_of_its_own(cluster, "n1")
    if disk is None:
        pytest.skip("needs a separate file system that it can freeze")
    note = os.path.join(cluster.directory, "note")
    cluster.put(
        {
            "name": "listener",
            "command": [
                "/bin/bash",
                "-c",
                f"trap 'echo heard >{note}' USR1; echo it listens; while :; do sleep 0.05; done",
            ],
        }
    )
    wait_until("it listens", lambda: "it listens" in cluster.get("/v1/children/listener/logs").text)
    for name in ("stopped", "crashed", "quiet"):
        cluster.put({"name": name, "command": ["/bin/sleep", "100000"]})
    pids = {name: cluster.child(name)["pid"] for name in ("stopped", "crashed", "quiet")}
    with frozen(disk):
        os.kill(pids["crashed"], 9)
        cluster.api("POST", "/v1/children/stopped/stop", {}, status=(200, 202))
        wait_until("it is stopped", lambda: not process_alive(pids["stopped"]))
        cluster.api("POST", "/v1/children/listener/signal", {"signal": "SIGUSR1"})
        wait_until("the signal has come", lambda: os.path.exists(note))
        wait_until(
            "an alarm says what is waited for",
            lambda: "writing to '" in cluster.problems().get("agent_waits", ""),
            every=0.1,
        )
        assert "agent is not responding" not in cluster.node("n1")["reason"], cluster.node("n1")
        assert process_alive(pids["quiet"]), "a child was ended that has nothing to do with it"
    cluster.wait_state("stopped", "stopped")
    wait_until(
        "what had crashed runs again",
        lambda: cluster.child("crashed")["pid"] not in (None, pids["crashed"]),
        60 * cluster.slow,
    )
    assert (
        cluster.child("quiet")["pid"] == pids["quiet"]
    ), "the process of a child that has nothing to do with it"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_slow_disk_slows_a_burst_of_starts_and_fails_none(cluster):
    # See failing_disk.c.
    steering = os.path.join(cluster.directory, "steering")
    slow = 5
    other_files = 8
    count = 40
    with open(steering, "wb") as file:
        file.write(struct.pack("=4I", slow, other_files, 0, 2**31).ljust(4096, b"\0"))
    cluster.stop()
    cluster.programs["dev"].environment = {
        "LD_PRELOAD": os.path.join(cluster.build, "tests/system/torture/failing_disk.so"),
        "BROOD_FAILING_DISK": steering,
        "BROOD_FAILING_DISK_DIR": os.path.join(cluster.data, "agent-n1"),
    }
    cluster.start()
    cluster.apply(
        [
            {
                "name": "once",
                "count": count,
                "command": ["/bin/sleep", "100000"],
                "restart": "temporary",
            }
        ]
    )
    wait_until(
        "each runs or has failed",
        lambda: all(child["state"] in ("running", "failed") for child in cluster.children()),
        60 * cluster.slow,
        0.1,
    )
    assert [child["reason"] for child in cluster.children("state=failed")][
        :1
    ] == [], "reasons of failures"
    with open(os.path.join(cluster.data, "agent-n1.log"), encoding="utf-8") as file:
        said = file.read()
    assert said.index("state=running") < said.rindex(
        "start name="
    ), "the agent heard nothing before it had started them all"
    with open(steering, "rb") as file:
        assert struct.unpack_from("=I", file.read(), 16)[0] >= count, "the disk was not slow"


def peak_memory_mib(pid):
    with open(f"/proc/{pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM:")) / 1024


def has_sanitizer(pid):
    with open(f"/proc/{pid}/exe", "rb") as program:
        code = program.read()
    return b"__asan_init" in code or b"__tsan_init" in code


def while_ready(cluster, condition):
    """The condition for wait_until, which also fails the test whenever n1 is not ready."""

    def check():
        node = cluster.node("n1")
        if node["state"] != "ready":
            pytest.fail(f"the node is {node['state']}: {node['reason']}")
        return condition()

    return check


@pytest.mark.alone
@pytest.mark.timeout(240)
@pytest.mark.cluster(servers=1, agents=1)
def test_output_to_a_frozen_disk_uses_bounded_memory_and_costs_no_lease(cluster):
    """Their short lines would take over 400 MB with the prefix that each gets."""
    disk = with_disk_of_its_own(cluster, "n1")
    if disk is None:
        pytest.skip("needs a separate file system that it can freeze")
    count = 1000
    gate = os.path.join(cluster.directory, "gate")
    done = os.path.join(cluster.directory, "done")
    script = 'flock -s "$1" cat "$1"; echo >>"$2"; exec sleep 100000'
    with open(gate, "wb") as closed, open(done, "wb"):
        closed.write(b"line\n" * 16000)
        closed.flush()
        fcntl.flock(closed, fcntl.LOCK_EX)
        cluster.apply(
            [
                {
                    "name": "loud",
                    "partition": "fence",
                    "count": count,
                    "command": ["/bin/sh", "-c", script, "sh", gate, done],
                }
            ]
        )
        pids = {child["pid"] for child in cluster.wait_all_running(count, 90)}
        agent = cluster.pid("agent-n1")
        before_mib = peak_memory_mib(agent)
        with frozen(disk):
            end = time.monotonic() + max(STILL_SECONDS, 2 * cluster.lease_ms / 1000)
            fcntl.flock(closed, fcntl.LOCK_UN)
            wait_until(
                "an alarm names the disk",
                while_ready(
                    cluster,
                    lambda: "writing the output of" in cluster.problems().get("agent_waits", ""),
                ),
                every=0.2,
            )
            wait_until(
                "all have written everything",
                while_ready(cluster, lambda: os.path.getsize(done) >= count),
                90 * cluster.slow,
                0.2,
            )
            assert_stays(
                "the node's state",
                lambda: cluster.node("n1")["state"],
                end - time.monotonic(),
                equal_to="ready",
            )
    assert all(process_alive(pid) for pid in pids), "a child was ended"
    assert cluster.pid("agent-n1") == agent, "the agent's process"
    grown_mib = peak_memory_mib(agent) - before_mib
    remark(f"the agent grew by {grown_mib:.0f} MiB")
    # LIMIT_OUTPUT_BYTES and a share for each are 80 MiB, in buffers that grow by doubling. A
    # sanitizer keeps what is freed.
    assert grown_mib < 160 or has_sanitizer(agent), f"the agent grew by {grown_mib:.0f} MiB"


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_an_agent_replaces_its_dead_warden_although_a_reader_of_logs_hangs(cluster):
    cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})
    pid = cluster.child("web")["pid"]
    logs = os.path.join(cluster.data, "agent-n1", "logs", "web")
    os.makedirs(logs)
    for name in ("output.log", "output.log.1"):
        os.mkfifo(os.path.join(logs, name))

    def has_reader():
        """Lets the reader pass the first FIFO. Opening the second one blocks it for ever."""
        with contextlib.suppress(OSError):
            os.close(os.open(os.path.join(logs, "output.log"), os.O_WRONLY | os.O_NONBLOCK))
            return True
        return False

    with contextlib.closing(
        http.client.HTTPConnection(cluster.url(1).removeprefix("http://"))
    ) as connection:
        connection.request("GET", "/v1/children/web/logs")
        wait_until("the agent reads the log", has_reader)
        agent = cluster.pid("agent-n1")
        cluster.kill("warden-n1", signal.SIGKILL)
        wait_until("the child runs again", lambda: cluster.child("web")["pid"] not in (None, pid))
        assert cluster.pid("warden-n1") == agent, "the new warden"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_a_blocked_exec_delays_only_its_own_start_or_check(cluster):
    """A file lease blocks exec as a dead file server does, for up to 45 s."""
    program = shutil.copy("/bin/sh", os.path.join(cluster.directory, "remote"))
    env = {"PATH": f"{cluster.directory}:/usr/bin:/bin"}
    cluster.put({"name": "steady", "partition": "fence", "command": ["/bin/sleep", "1000"]})
    steady = cluster.child("steady")["pid"]
    with open(program, "rb") as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # which is ignored
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        end = time.monotonic() + STILL_SECONDS
        cluster.put(
            {"name": "late", "command": ["remote", "-c", "exec sleep 1000"], "env": env}, wait=None
        )
        cluster.put(
            {
                "name": "checked",
                "command": ["sleep", "1000"],
                "env": env,
                "ready": {
                    "type": "command",
                    "command": ["remote", "-c", ":"],
                    "timeout_ms": 600000,
                },
            },
            wait=None,
        )
        wait_until(
            "the program is being opened",
            lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK,
        )
        cluster.put({"name": "other", "command": ["/bin/sleep", "1000"]})
        assert_stays(
            "children that run although their program cannot be opened",
            lambda: [name for name in ("late", "checked") if cluster.child(name)["ready"]],
            end - time.monotonic(),
            equal_to=[],
        )
        assert [cluster.child(name)["state"] for name in ("late", "checked")] == [
            "starting"
        ] * 2, "those that wait"
        assert cluster.node("n1")["condition"] == "none", cluster.node("n1")
    cluster.wait_all_running(4)
    assert process_alive(steady), "a child was ended that has nothing to do with it"


AWAY = """
#include <errno.h>
#include <nss.h>
#include <grp.h>
#include <unistd.h>
enum nss_status _nss_away_initgroups_dyn(const char *user, gid_t group, long *start, long *size,
                                         gid_t **groups, long limit, int *error)
{
    sleep(%d);
    *error = ENOENT;
    return NSS_STATUS_NOTFOUND;
}
"""


def with_silent_directory_server(cluster, seconds):
    """Starts the cluster anew where groups come from a server as well that answers so late. False:
    that cannot be had here."""
    new_mounts = 0x20000
    if (
        os.geteuid() != 0
        or shutil.which("cc") is None
        or ctypes.CDLL(None).unshare(new_mounts) != 0
    ):
        return False
    cluster.stop()
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    module = os.path.join(cluster.directory, "libnss_away.so.2")
    subprocess.run(
        ["cc", "-shared", "-fPIC", "-x", "c", "-o", module, "-"],
        input=AWAY % seconds,
        text=True,
        check=True,
    )
    services = os.path.join(cluster.directory, "nsswitch.conf")
    with open(services, "w", encoding="ascii") as file:
        file.write("passwd: files\ngroup: files away\nhosts: files dns\n")
    subprocess.run(["mount", "--bind", services, "/etc/nsswitch.conf"], check=True)
    os.environ["LD_LIBRARY_PATH"] = cluster.directory
    cluster.start()
    return True


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_a_slow_user_lookup_delays_only_the_starts_that_need_it(cluster):
    seconds = max(STILL_SECONDS, int(8 * cluster.slow))
    if not with_silent_directory_server(cluster, seconds):
        pytest.skip("cannot simulate a silent directory server")
    cluster.put(cluster.witness_spec("steady", "beat=0", partition="fence"))
    steady = cluster.child("steady")
    for name in ("late", "given-up"):
        cluster.put({"name": name, "command": ["/bin/sleep", "1000"], "user": "daemon"}, wait=None)
    cluster.put({"name": "other", "command": ["/bin/sleep", "1000"]})
    assert (
        cluster.child("late")["state"] == "starting"
    ), "the one that waits, when another one runs already"
    assert (cluster.child("late")["incarnation"] or 0) == 0, "the starts of the one that waits"
    wait_until(
        "an alarm says what is waited for",
        lambda: "looking up user 'daemon'" in cluster.problems().get("agent_waits", ""),
        seconds,
        0.1,
    )
    cluster.api("POST", "/v1/children/given-up/stop?wait=stopped", {}, status=(200, 202))
    assert (
        cluster.child("late")["state"] == "starting"
    ), "the one that waits, when the other one has been stopped"
    cluster.wait_state("late", "running", seconds=seconds + 20)
    assert (
        cluster.child("steady")["pid"] == steady["pid"]
    ), "the process of a child that has nothing to do with it"
