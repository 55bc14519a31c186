"""Keys reserve no memory. What they really use decides who sleeps, and whom the kernel kills."""

import os
import pathlib
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import wait_until
from tests.lib.isolation import Cgroups
from tests.system.e2e.deploy.test_on_demand import call, deploy

MIB = 1 << 20
# Like a notebook server. A call {"mib": N} starts a kernel that takes so much, and returns its pid
# once it has, or null if it is killed. With "until", the call lasts until that file exists.
NOTEBOOK = """
import json, os, signal, threading, time
def start_kernel(mib):
    reader, writer = os.pipe()
    if (pid := os.fork()) == 0:
        kept = b"x" * (mib << 20)
        os.write(writer, b"+")
        signal.pause()
    os.close(writer)
    return pid if os.read(reader, 1) else None
def handle(message):
    body = message["body"]
    pid = start_kernel(body["mib"]) if "mib" in body else None
    while not os.path.exists(body.get("until", "/")):
        time.sleep(0.05)
    os.write(3, json.dumps({"type": "reply", "id": message["id"], "body": pid}).encode() + b"\\n")
for line in filter(str.strip, open(3)):
    if (message := json.loads(line))["type"] == "message":
        threading.Thread(target=handle, args=[message]).start()
"""


def deploy_notebooks(cluster, limit_bytes, **fields):
    command, limits = ["/usr/bin/python3", "-Sc", NOTEBOOK], {"memory_bytes": limit_bytes}
    return deploy(cluster, command=command, handoff_timeout_ms=0, limits=limits, **fields)


def ask(cluster, key, **body):
    return call(cluster, key, body=body)


def worker(cluster, key):
    return cluster.child(f"room/{key}")


def await_warning(cluster, words):
    wait_until(words, lambda: words in cluster.problems().get("limit_exceeded", ""))


def oom_score(pid):
    return int(pathlib.Path(f"/proc/{pid}/oom_score_adj").read_text())


@pytest.mark.cluster(servers=1, agents=1)
def test_keys_run_although_each_has_a_limit_above_the_memory_of_the_node(cluster):
    deploy_notebooks(cluster, 2 * cluster.node("n1")["memory_bytes"])
    for key in "abc":
        ask(cluster, key)
    assert len(cluster.children("service=room&state=running")) == 3
    assert cluster.node("n1")["memory_committed_bytes"] == 0


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("fields", [{}, {"hooks": {"after_stop": [{"command": ["true"]}]}}])
def test_only_the_greedy_process_ends_and_is_not_blamed_for_a_later_kill(cluster, fields):
    if "memory" in cluster.node("n1")["unenforced_limits"]:
        pytest.skip("needs the memory controller")
    deploy_notebooks(cluster, 64 * MIB, **fields)
    kernel = ask(cluster, "a", mib=4)
    server = worker(cluster, "a")["pid"]
    assert oom_score(kernel) == 500
    if fields:
        runner = pathlib.Path(f"/proc/{server}/stat").read_text().rpartition(")")[2].split()[1]
        assert oom_score(runner) == 0

    assert ask(cluster, "a", mib=100) is None
    await_warning(cluster, "room/a: reached its memory limit of 64 MiB")
    assert worker(cluster, "a")["pid"] == server and oom_score(kernel) == 500
    os.kill(server, signal.SIGKILL)
    last_exit = wait_until("the exit is known", lambda: worker(cluster, "a")["last_exit"])
    assert (last_exit["signal"], last_exit["oom"]) == ("SIGKILL", False)


@pytest.fixture
def small_node(cluster):
    """Gives n1 400 MiB, as a container would. Returns its cgroup."""
    cgroups, agent = Cgroups(f"small-node-{os.getpid()}"), cluster.programs["agent-n1"]
    try:
        limits = [pathlib.Path(each, "memory.limit_in_bytes") for each in cgroups.directories]
        limit = next(filter(pathlib.Path.exists, limits), None)
        if limit is None:
            pytest.skip("needs the memory controller of cgroup v1; tests/vm has that of v2")
        limit.write_text(str(400 * MIB))
        agent.stop()
        agent.wrapper = ["sh", "-c", 'echo 0 >"$0" && exec "$@"', f"{limit.parent}/cgroup.procs"]
        agent.start()
        wait_until("n1 is small", lambda: cluster.node("n1")["memory_bytes"] < 400 * MIB)
        yield limit.parent
    finally:
        agent.stop()
        cgroups.remove()


def free_mib(cgroup):
    stat = dict(line.split() for line in (cgroup / "memory.stat").read_text().splitlines())
    cache = int(stat["total_active_file"]) + int(stat["total_inactive_file"])
    return 400 - (int((cgroup / "memory.usage_in_bytes").read_text()) - cache) // MIB


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_a_node_that_is_short_of_memory_sheds_keys_and_keeps_what_was_reserved(cluster, small_node):
    on_n1 = {"placement": {"prefer": ["node == n1"]}}
    filled, release = (cluster.public_directory() / name for name in ("filled", "release"))
    filled.parent.chmod(0o777)
    fill = f"import time; kept = b'x' * (200 << 20); open('{filled}', 'w'); time.sleep(1e6)"
    spec = {"name": "db", "command": ["/usr/bin/python3", "-Sc", fill]}
    database = cluster.put(spec | on_n1 | {"limits": {"memory_bytes": 250 * MIB}})
    wait_until("db has its memory", filled.exists)
    deploy_notebooks(cluster, 8192 * MIB, **on_n1)
    ask(cluster, "unused")
    ask(cluster, "greedy")
    greedy = worker(cluster, "greedy")
    assert {each["node"] for each in (database, greedy, worker(cluster, "unused"))} == {"n1"}

    with ThreadPoolExecutor() as pool:
        try:
            mib = free_mib(small_node) - 25
            in_use = pool.submit(ask, cluster, "greedy", mib=mib, until=str(release))
            wait_until("n1 is avoided", lambda: cluster.node("n1")["condition"] == "low_memory", 20)
            wait_until(
                "a key gives way", lambda: cluster.api("GET", "/v1/services/room")["sleeping"] == 1
            )
            ask(cluster, "new")
            assert worker(cluster, "new")["node"] == "n2"
            # The largest process of a key is smaller than db, and is not the one that grows.
            assert ask(cluster, "greedy", mib=70) is not None
            await_warning(cluster, "room/greedy: lost a process, because its node ran out")
        finally:
            release.touch()
        in_use.result()
    assert cluster.child("db")["pid"] == database["pid"]
    assert worker(cluster, "greedy")["pid"] == greedy["pid"]
