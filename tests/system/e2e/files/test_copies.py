"""A node restores, saves and removes its copy of a child's saved files."""

import concurrent.futures
import glob
import os
import pathlib
import re
import shutil
import signal
import uuid

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster, child_path, file_name
from tests.lib.harness import assert_stays, call, isolate_mounts, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import fetch
from tests.lib.saver import objects_on
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.children.test_runner_features import node_in, require_wrapper
from tests.system.e2e.security.test_isolated_users import FIRST_UID, var_lib  # noqa: F401

# Runs each message as a shell command in its data directory, and replies with the output. The
# message "=TEXT" instead writes through a mapping of the file `mapped`, which it keeps.
WORKER = """
import json, mmap, os, subprocess
os.chdir(os.environ["BROOD_DATA_DIR"])
mapping = None
for line in filter(str.strip, open(3)):
    message = json.loads(line)
    if message["type"] != "message":
        continue
    text = body = message["body"]
    if text.startswith("="):
        mapping = mapping or mmap.mmap(os.open("mapped", os.O_RDWR), 0)
        mapping[: len(text)] = text.encode()
    else:
        body = subprocess.getoutput(text)
    os.write(3, json.dumps({"type": "reply", "id": message["id"], "body": body}).encode() + b"\\n")
"""
ANN = "room/ann"
PERIODIC = {"durable_responses": False}  # so that a call can leave unsaved changes
NEVER = PERIODIC | {"interval_ms": 3600000}  # after the first version
OFTEN = PERIODIC | {"interval_ms": 100}
OVERLONG = "truncate -s 9T"  # with their holes, files may be only 8 TiB long


def deploy(cluster, **fields):
    entry = {"count": "on_demand", "command": ["/usr/bin/python3", "-Sc", WORKER], "channel": True}
    entry |= {"update": {"stable_ms": 0}} | fields
    cluster.api("PUT", "/v1/services/room?wait&timeout_ms=60000", entry, (200, 201), timeout=70)


def run(cluster, script, key="ann"):
    path = f"/v1/services/room/keys/{key}/call?timeout_ms=60000"
    return cluster.api("POST", path, f'"{script}"'.encode(), timeout=70)


def files(cluster, name=ANN):
    return cluster.child(name)["files"] or {"versions": [], "error": None, "unsaved_on": None}


def newest(cluster, name=ANN):
    return max((version["number"] for version in files(cluster, name)["versions"]), default=0)


def stop(cluster, name=ANN):
    brood(cluster, "stop", name)


def start(cluster, name=ANN):
    brood(cluster, "start", name)


def directory(cluster, node, name=ANN):
    return cluster.agent_directory(node) / "data" / file_name(name)


def metric(cluster, node, name):
    text = fetch(cluster.node(node)["http"], "GET", "/metrics").text
    return float(re.search(rf"^brood_node_{name} (.*)", text, re.M)[1])


def listed(cluster, node):
    items = cluster.api("GET", f"/v1/nodes/{node}/data")["items"]
    return [item["name"] for item in items if item["kind"] == "data"]


def other(node):
    return "n2" if node == "n1" else "n1"


def kill_agent(cluster, node):
    os.kill(int((cluster.agent_directory(node) / "agent.pid").read_text()), signal.SIGKILL)


def kill_node(cluster, node):
    """The warden is suspended first, because it would replace the agent."""
    warden = cluster.programs[f"agent-{node}"]
    warden.freeze()
    kill_agent(cluster, node)
    warden.end()


@pytest.mark.cluster(servers=1, agents=2)
def test_files_survive_sleep_a_release_and_drains(cluster):
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 200})
    run(cluster, "echo a >notes; mkdir d; ln -s /etc/passwd d/link; mkfifo d/pipe")
    home = run(cluster, "echo $BROOD_NODE")
    cluster.wait_state(ANN, "stopped")
    assert newest(cluster) > 0
    assert run(cluster, "echo b >>notes; echo $BROOD_NODE") == home
    assert metric(cluster, home, "restores_total") == 0, "its last node has a copy"

    deploy(cluster, saves=NEVER, env={"RELEASE": "2"})
    assert run(cluster, "echo c >>notes; cat notes") == "a\nb\nc"
    brood(cluster, "drain", home)
    script = "echo d >>notes; echo $BROOD_NODE $(cat notes) $(readlink d/link) $(ls d)"
    assert run(cluster, script) == f"{other(home)} a b c d /etc/passwd link pipe"

    brood(cluster, "node", "uncordon", home)
    brood(cluster, "drain", other(home))
    assert run(cluster, "echo $BROOD_NODE $(cat notes)") == f"{home} a b c d"
    assert listed(cluster, home) == [ANN], "a stale copy that was saved is not kept"
    assert "save_failed" not in cluster.problems()


@pytest.mark.cluster(servers=1, agents=1)
def test_a_worker_that_writes_nothing_is_neither_frozen_nor_saved(cluster):
    deploy(cluster, saves=OFTEN)
    run(cluster, "true", key="empty")
    run(cluster, "echo a >notes")
    stop(cluster)
    start(cluster)
    freezes, number = metric(cluster, "n1", "freezes_total"), newest(cluster)
    assert_stays("no freeze", lambda: metric(cluster, "n1", "freezes_total"), 1, equal_to=freezes)
    for name in (ANN, "room/empty"):
        stop(cluster, name)
    assert (newest(cluster), newest(cluster, "room/empty")) == (number, 0)


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=["--lease-ms", "4000"])
def test_a_key_outlives_its_node_whose_unsaved_changes_are_set_aside(cluster):
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    run(cluster, "echo saved >notes")
    stop(cluster)
    start(cluster)
    home = run(cluster, "echo unsaved >>notes; echo $BROOD_NODE")
    kill_node(cluster, home)
    wait_until("it has moved", lambda: cluster.child(ANN)["node"] != home, 60 * cluster.slow, 0.1)
    assert run(cluster, "echo later >>notes; cat notes") == "saved\nlater"

    cluster.start()
    (aside,) = wait_until("it is set aside", lambda: [n for n in listed(cluster, home) if "@" in n])
    (notes,) = directory(cluster, home).parent.glob("*@*/notes")
    assert notes.read_text() == "saved\nunsaved\n"
    wait_until("that is reported", lambda: "set aside" in str(cluster.problems()))
    brood(cluster, "drain", other(home))
    assert run(cluster, "echo $BROOD_NODE $(cat notes)") == f"{home} saved later"
    brood(cluster, "node", "data", "rm", home, aside)
    assert listed(cluster, home) == [ANN]


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_the_unsaved_changes_of_a_deleted_key_are_erased_without_a_warning(cluster):
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    node = run(cluster, "echo saved >notes; echo $BROOD_NODE")
    for _ in range(3):  # the new key must start before a sweep has erased the old copy
        wait_until("it has a version", lambda: newest(cluster))
        run(cluster, "echo unsaved >>notes")
        cluster.api("DELETE", "/v1/services/room/keys/ann?purge", None, (200, 202))
        assert run(cluster, "ls; echo saved >notes") == ""
        wait_until("the old copy is gone", lambda: listed(cluster, node) == [ANN])
        assert "set aside" not in str(cluster.problems())


@pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=["--lease-ms", "3000"])
def test_a_copy_into_a_key_whose_node_is_lost_succeeds_only_if_the_file_is_saved(cluster):
    """The large file makes the save so slow that the node almost always fails before its end."""
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    home = run(cluster, "head -c 100000000 /dev/urandom >large; echo $BROOD_NODE")
    freezes = metric(cluster, home, "freezes_total")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        copy = pool.submit(cluster.run, "cp", "-", f"{ANN}:notes", stdin="new")
        wait_until("it is written", (directory(cluster, home) / "notes").exists)
        # The agent has answered once the server asks it to save.
        wait_until("the save has begun", lambda: metric(cluster, home, "freezes_total") > freezes)
        os.kill(int((cluster.agent_directory(home) / "agent.pid").read_text()), signal.SIGSTOP)
        cluster.programs[f"agent-{home}"].freeze()
        wait_until("it has moved", lambda: cluster.child(ANN)["node"] == other(home))
        kill_node(cluster, home)
        done = copy.result()
    if done.returncode == 0:
        assert run(cluster, "cat notes") == "new"
    else:
        assert "may or may not have the file" in done.stderr, done


def change_boot_id(cluster, node):
    """From the next start of its agent on."""
    boot_id = pathlib.Path(cluster.directory, "boot_id")
    boot_id.write_text(f"{uuid.uuid4()}\n")
    script = 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"'
    wrapper = ["unshare", "--mount", "sh", "-c", script, str(boot_id)]
    cluster.programs[f"agent-{node}"].wrapper = wrapper


@pytest.mark.root
@pytest.mark.parametrize("is_damaged", [False, True])
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_copy_is_verified_after_a_crash_of_its_machine(cluster, is_damaged):
    require_wrapper("unshare", "--mount")
    deploy(cluster, saves=OFTEN, on_demand={"idle_ms": 0})
    run(cluster, "printf a >notes")
    stop(cluster)
    start(cluster)
    number = newest(cluster)
    run(cluster, "printf b >>notes")  # later than the version in the assignment
    wait_until("it is saved", lambda: newest(cluster) > number)
    kill_node(cluster, "n1")
    if is_damaged:
        (directory(cluster, "n1") / "notes").write_text("\0\0")
    change_boot_id(cluster, "n1")
    cluster.start()
    wait_until("it has its files", lambda: run(cluster, "cat notes") == "ab")
    if is_damaged:
        assert metric(cluster, "n1", "restores_total") == 1


@pytest.mark.root
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_files_without_a_version_are_set_aside_after_a_crash_of_their_machine(cluster):
    require_wrapper("unshare", "--mount")
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    run(cluster, "true")
    kill_node(cluster, "n1")
    (directory(cluster, "n1") / "notes").write_text("torn")
    change_boot_id(cluster, "n1")
    cluster.start()
    wait_until("the loss is reported", lambda: "set aside" in str(cluster.problems()))
    assert run(cluster, "ls") == ""
    aside = (cluster.agent_directory("n1") / "data").glob("room*@*/notes")
    assert [path.read_text() for path in aside] == ["torn"]


@pytest.mark.root
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_socket_is_not_taken_for_a_change_after_a_reboot(cluster):
    require_wrapper("unshare", "--mount")
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    bind = "import socket; socket.socket(socket.AF_UNIX).bind(chr(115))"
    run(cluster, f"/usr/bin/python3 -Sc '{bind}'")
    stop(cluster)
    cluster.programs["agent-n1"].stop()
    change_boot_id(cluster, "n1")
    cluster.start()
    start(cluster)
    assert run(cluster, "echo $(ls)") == "s"


@pytest.mark.root
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_changes_are_set_aside_if_a_crash_has_set_back_the_record_of_their_copy(cluster):
    require_wrapper("unshare", "--mount")
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    run(cluster, "printf a >notes")
    stop(cluster)
    cluster.programs["agent-n1"].stop()
    # As if the key had woken again, and only its own write had reached the disk.
    (directory(cluster, "n1") / "notes").write_text("ab")
    change_boot_id(cluster, "n1")
    cluster.start()
    start(cluster)
    assert run(cluster, "cat notes") == "a"
    aside = (cluster.agent_directory("n1") / "data").glob("room*@*/notes")
    assert [path.read_text() for path in aside] == ["ab"]
    wait_until("the loss is reported", lambda: "set aside" in str(cluster.problems()))


@pytest.mark.root
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_damaged_copy_is_not_preferred_because_its_node_boots_before_the_servers(cluster):
    """The power fails while the key stops, so the agent owes a save that it cannot make."""
    require_wrapper("unshare", "--mount")
    agent = cluster.programs["agent-n1"]
    command = ["/usr/bin/env", "--ignore-signal=TERM", "/usr/bin/python3", "-Sc", WORKER]
    deploy(cluster, saves=OFTEN, on_demand={"idle_ms": 0}, command=command, shutdown_ms=60000)
    run(cluster, "printf ab >notes")
    # An earlier save may have found the file still empty.
    wait_until("it is saved", lambda: 2 in [v["size_bytes"] for v in files(cluster)["versions"]])
    brood(cluster, "stop", ANN, "--no-wait")
    wait_until("the agent stops it", lambda: f"stop name={ANN}" in agent.log_text())
    kill_node(cluster, "n1")
    wait_until("the node is lost", lambda: cluster.node("n1")["state"] == "lost")
    cluster.server(1).stop()
    (directory(cluster, "n1") / "notes").write_text("\0\0")
    change_boot_id(cluster, "n1")
    agent.start()
    wait_until("the agent misses the servers", lambda: "cannot save files" in agent.log_text())
    cluster.start()
    wait_until("the copy is settled", lambda: re.search("set aside|saved again", agent.log_text()))
    content, pid = run(cluster, "cat notes"), cluster.wait_state(ANN, "running")["pid"]
    brood(cluster, "stop", ANN, "--no-wait")
    os.kill(pid, signal.SIGKILL)
    assert content == "ab"


@pytest.mark.cluster(servers=1, agents=1)
def test_writes_through_a_mapping_are_saved(cluster):
    deploy(cluster, saves=OFTEN, on_demand={"idle_ms": 0})
    run(cluster, "printf ....... >mapped")
    stop(cluster)
    start(cluster)
    for text in ("=first", "=second", "=third"):  # only the first changes the file's times
        number = newest(cluster)
        run(cluster, text)
        wait_until(f"{text} is saved", lambda: newest(cluster) > number)
    stop(cluster)
    shutil.rmtree(directory(cluster, "n1"))
    start(cluster)
    assert run(cluster, "cat mapped") == "=thirdd"


@pytest.mark.cluster(servers=1, agents=1)
def test_saves_continue_after_crashes_of_the_agent(cluster):
    script = (
        'cd "$BROOD_DATA_DIR"; until [ -e done ]; do echo x >>log; sleep 0.02; done; echo end >>log'
    )
    job = {"name": "job", "command": ["sh", "-c", script], "restart": "temporary"}
    cluster.put(job | {"files": "saved", "saves": OFTEN})
    log = directory(cluster, "n1", "job") / "log"
    for _ in range(3):
        number = newest(cluster, "job")
        wait_until("a new version", lambda: newest(cluster, "job") > number + 1)
        cluster.kill("agent-n1")
        size = log.stat().st_size
        wait_until("the job is not frozen", lambda: log.stat().st_size > size)
    log.with_name("done").touch()
    cluster.wait_state("job", "completed")
    assert log.read_text().endswith("end\n")
    assert files(cluster, "job")["versions"][0]["size_bytes"] == log.stat().st_size


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_the_next_agent_completes_a_final_save_and_a_restore(cluster):
    script = 'cd "$BROOD_DATA_DIR"; until [ -e done ]; do sleep 0.02; done; seq 500 | xargs touch'
    job = {"name": "job", "command": ["sh", "-c", script], "restart": "temporary"}
    cluster.put(job | {"files": "saved", "saves": NEVER})
    cluster.wait_state("job", "running")
    copy, pid = directory(cluster, "n1", "job"), cluster.child("job")["pid"]
    cluster.server(1).freeze()
    (copy / "done").touch()
    wait_until("the job has exited", lambda: not os.path.exists(f"/proc/{pid}"))
    kill_agent(cluster, "n1")
    cluster.server(1).thaw()
    cluster.wait_state("job", "completed")
    assert files(cluster, "job")["unsaved_on"] is None

    shutil.rmtree(copy)
    cluster.api("POST", "/v1/children/job/restart", status=(200, 202))
    scratch = copy.with_name(".scratch")
    wait_until(
        "the restore has begun",
        lambda: copy.exists() or glob.glob(f"{scratch}/*/*/1"),
        every=0.002,
    )
    kill_agent(cluster, "n1")
    wait_until("it is restored", copy.exists)
    assert len(os.listdir(copy)) == 501
    wait_until("nothing is left over", lambda: not glob.glob(f"{scratch}/*/*"))


@pytest.mark.cluster(servers=1, agents=1)
def test_a_child_that_exits_within_each_interval_is_saved(cluster):
    command = ["sh", "-c", 'echo x >>"$BROOD_DATA_DIR"/log; sleep 0.2']
    child = {"name": "loop", "command": command, "files": "saved", "saves": {"interval_ms": 2000}}
    cluster.put(child | {"backoff": {"max_ms": 100}, "restart_limit": {"max": 10000}})
    wait_until("it is saved", lambda: newest(cluster, "loop"))


@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_a_node_saves_before_it_leaves(cluster):
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    home = run(cluster, "echo a >notes; echo $BROOD_NODE")
    assert cluster.programs[f"agent-{home}"].stop() == 0
    assert run(cluster, "echo $BROOD_NODE $(cat notes)") == f"{other(home)} a"


@pytest.mark.root
@pytest.mark.needs("nft", "ss")
@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=["--lease-ms", "60000"])
def test_a_save_that_has_failed_before_does_not_wait_long_for_a_dead_connection(cluster):
    """After three failures, a silent server would be given 80 seconds."""
    if os.readlink("/proc/self/ns/net") == os.readlink(f"/proc/{os.getppid()}/ns/net"):
        pytest.skip("dropping packets needs a network namespace")
    obstacle = pathlib.Path(cluster.server(1).directory, "objects")
    obstacle.touch()
    deploy(cluster, saves=OFTEN, on_demand={"idle_ms": 0})
    run(cluster, "echo a >notes")
    wait_until("three saves have failed", lambda: metric(cluster, "n1", "save_failures_total") >= 3)
    agent = (cluster.agent_directory("n1") / "agent.pid").read_text().strip()
    connections = call("ss", "-Htnp", "dst", cluster.address(1))
    ports = ", ".join(re.findall(rf":(\d+) +{cluster.address(1)} .*pid={agent},", connections))
    chain = f"type filter hook input priority 0; tcp sport {{ {ports} }} drop;"
    call("nft", "-f", "-", input=f"table ip dead {{ chain input {{ {chain} }}; }}\n")
    obstacle.unlink()
    wait_until("it is saved", lambda: newest(cluster), 45)


@pytest.mark.cluster(servers=1, agents=2)
def test_a_key_that_is_too_large_stays_on_its_node_until_it_is_saved(cluster):
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    home = run(cluster, f"echo a >notes; {OVERLONG} large; echo $BROOD_NODE")
    assert "its files could not be saved" in brood(cluster, "stop", ANN, exits=1)
    assert files(cluster)["unsaved_on"] == home
    assert "saves.exclude" in files(cluster)["error"]
    assert ANN in cluster.problems()["save_failed"]
    assert ANN in brood(cluster, "drain", home, exits=5)

    (directory(cluster, home) / "large").unlink()  # the node repeats the save by itself
    wait_until("it is saved", lambda: files(cluster)["unsaved_on"] is None, 60 * cluster.slow)
    assert "save_failed" not in cluster.problems()
    start(cluster)
    assert run(cluster, "echo $BROOD_NODE $(cat *)") == f"{other(home)} a"


@pytest.mark.cluster(servers=1, agents=2)
def test_a_move_fails_with_its_save_and_an_exclusion_reaches_a_sleeper(cluster):
    def deploy_excluding(*paths):
        deploy(cluster, saves=NEVER | {"exclude": paths}, on_demand={"idle_ms": 0})

    deploy_excluding()
    run(cluster, "echo bob >notes", "bob")
    home = run(cluster, "echo a >notes; echo $BROOD_NODE")
    wait_until("it is saved", lambda: newest(cluster))
    run(cluster, f"{OVERLONG} large")
    assert "saves.exclude" in brood(cluster, "child", "move", ANN, other(home), exits=4)

    brood(cluster, "stop", ANN, exits=1)
    deploy_excluding("large")  # bob is awake, so the release does not wake ann
    wait_until("it is saved", lambda: files(cluster)["unsaved_on"] is None, 60 * cluster.slow)
    assert cluster.child(ANN)["state"] == "stopped"


@pytest.mark.cluster(servers=1, agents=2)
def test_a_child_whose_files_become_saved_can_move_once_it_has_run(cluster):
    def define(kind):
        command = ["sh", "-c", 'echo a >>"$BROOD_DATA_DIR/notes"; exec sleep 1000']
        cluster.api("PUT", child_path("db"), {"command": command, "files": kind}, (200, 201, 202))

    define("local")
    home = cluster.wait_state("db", "running")["node"]
    wait_until("it has written", (directory(cluster, home, "db") / "notes").exists)
    stop(cluster, "db")
    define("saved")
    assert "not saved yet" in brood(cluster, "child", "move", "db", other(home), exits=4)
    start(cluster, "db")
    wait_until("it is saved", lambda: files(cluster, "db")["unsaved_on"] is None)
    assert f"running on {other(home)}" in brood(cluster, "child", "move", "db", other(home))


@pytest.mark.cluster(servers=1, agents=1)
def test_files_become_saved_and_are_erased_with_their_key(cluster):
    deploy(cluster, files="local")
    run(cluster, "echo a >notes")
    deploy(cluster, files="saved", saves=OFTEN)
    assert run(cluster, "cat notes") == "a"
    wait_until("it is saved", lambda: newest(cluster))
    cluster.api("DELETE", "/v1/services/room/keys/ann?purge", status=(200, 202, 204))
    wait_until("the copy is erased", lambda: not listed(cluster, "n1"))
    assert run(cluster, "ls") == ""


@pytest.mark.parametrize("has_lost_power", [False, True])
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_the_copy_that_was_used_first_is_evicted_from_a_short_disk(cluster, has_lost_power):
    if not isolate_mounts():
        pytest.skip("needs the right to mount")
    disk = cluster.agent_directory("n1")
    cluster.programs["agent-n1"].stop()
    call("mount", "-t", "tmpfs", "-o", "size=20m", "small", str(disk))
    try:
        wait_until("the node is removed", lambda: brood(cluster, "node", "rm", "n1"))
        cluster.start()
        deploy(cluster, saves=PERIODIC)
        for key in ("ann", "bob"):
            run(cluster, f"echo {key} >notes; head -c 3000000 /dev/zero | tr '\\\\0' x >bulk", key)
            stop(cluster, f"room/{key}")
        if has_lost_power:
            cluster.programs["agent-n1"].stop()
            (directory(cluster, "n1") / "notes").write_text("a later write")
            change_boot_id(cluster, "n1")
            cluster.start()
        space = os.statvfs(disk)
        (disk / "filler").write_bytes(bytes(space.f_bavail * space.f_frsize - (3 << 20)))
        wait_until("one is evicted", lambda: ANN not in listed(cluster, "n1"), every=0.2)
        if has_lost_power:
            aside = (disk / "data").glob("room*@*/notes")
            assert [path.read_text() for path in aside] == ["a later write"]
        else:
            assert listed(cluster, "n1") == ["room/bob"]
        (disk / "filler").unlink()
        start(cluster)
        assert run(cluster, "echo $(cat notes; wc -c <bulk)") == "ann 3000000"
    finally:
        call("umount", "-l", str(disk))


def check_restore(cluster, node_directory):
    """The restored files belong to the worker, also in a directory that it cannot write to."""
    run(cluster, "mkdir d; echo a >d/notes; chmod 555 d")
    stop(cluster)
    copy = node_directory / "data" / file_name(ANN)
    copy.rename(copy.with_name(".moved"))
    start(cluster)
    assert run(cluster, "echo b >>d/notes; chmod 755 d; cat d/notes") == "a\nb"
    number = newest(cluster)
    wait_until(
        "it is saved while it runs",
        lambda: run(cluster, "date +%N >t") == "" and newest(cluster) > number,
    )
    cluster.api("DELETE", "/v1/services/room/keys/ann?purge", status=(200, 202, 204))
    wait_until("the copy is erased", lambda: not copy.exists())


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_files_are_saved_in_a_secured_cluster(cluster):
    deploy(cluster, saves=OFTEN)
    check_restore(cluster, cluster.agent_directory("n1"))


@pytest.mark.cluster(servers=1, agents=0, installed=True)
def test_an_ordinary_user_without_cgroups_saves_files_too(cluster):
    wrapper = ["setpriv", "--reuid=1", "--regid=1", "--clear-groups"] if os.geteuid() == 0 else []
    with node_in(cluster, wrapper) as (_, data):
        deploy(cluster, saves=OFTEN)
        check_restore(cluster, data.parent.parent)


@pytest.mark.root
@pytest.mark.cluster(servers=1, agents=0)
def test_restored_files_belong_to_a_dynamic_user(cluster, var_lib):  # noqa: F811
    require_wrapper("unshare", "--mount", "--ipc", "setpriv", f"--reuid={FIRST_UID}")
    deploy(cluster, saves=OFTEN, isolation=True)
    check_restore(cluster, var_lib / "agent")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_key_waits_for_a_missing_object(cluster):
    deploy(cluster)
    run(cluster, "echo a >notes")
    stop(cluster)
    shutil.rmtree(directory(cluster, "n1"))
    objects = {path: path.read_bytes() for path in objects_on(cluster.server(1)).values()}
    # The start comes first. Otherwise the server may notice the loss, and ask for another save.
    agent = int((cluster.agent_directory("n1") / "agent.pid").read_text())
    os.kill(agent, signal.SIGSTOP)
    try:
        brood(cluster, "start", ANN, "--no-wait")
        for path in objects:
            path.unlink()
    finally:
        os.kill(agent, signal.SIGCONT)
    wait_until("it says why", lambda: "cannot restore its files" in cluster.child(ANN)["reason"])
    assert not directory(cluster, "n1").exists()
    for path, content in objects.items():
        path.write_bytes(content)
    wait_until("it has its files", lambda: run(cluster, "cat notes") == "a")


@pytest.mark.cluster(kind=Cluster, servers=3, agents=1, server_flags=STEADY_LEADER)
@pytest.mark.parametrize("is_asleep", [False, True])
def test_a_node_saves_a_lost_version_again_without_a_write(cluster, is_asleep):
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    run(cluster, "head -c 300000 /dev/urandom >large; echo a >notes")
    stop(cluster)
    if not is_asleep:
        start(cluster)
    lost = files(cluster)["versions"][0]["number"]
    servers = cluster.running()
    names = set().union(*map(objects_on, servers))
    wait_until("all have them", lambda: all(objects_on(each).keys() == names for each in servers))
    for server in servers:
        server.freeze()  # or they would repair each other
    for server in servers:
        for path in objects_on(server).values():
            path.unlink()
    for server in servers:
        server.thaw()
    follower = cluster.wait_leader() % 3 + 1
    assert cluster.get(f"/v1/objects/{max(names)}", server=follower).status == 404

    wait_until("it is saved again", lambda: newest(cluster) > lost, 20 * cluster.slow)
    assert [each["lost"] for each in files(cluster)["versions"][:2]] == [False, True]
    assert cluster.child(ANN)["state"] == ("stopped" if is_asleep else "running")
    stop(cluster)
    shutil.rmtree(directory(cluster, "n1"))
    start(cluster)
    assert run(cluster, "cat notes") == "a"


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=2)
def test_secured_servers_exchange_versions_while_one_is_dead(cluster):
    deploy(cluster, saves=NEVER, on_demand={"idle_ms": 0})
    home = run(cluster, "echo a >notes; echo $BROOD_NODE")
    leader = cluster.wait_leader()
    follower = cluster.server(2 if leader == 3 else 3)  # requests go to server 1
    follower.stop()
    run(cluster, "head -c 2000000 /dev/urandom >large; echo b >>notes")
    stop(cluster)
    assert files(cluster)["error"] is None
    cluster.start()
    first = cluster.server(1)
    wait_until("it has caught up", lambda: objects_on(follower).keys() >= objects_on(first).keys())
    brood(cluster, "drain", home)
    start(cluster)
    assert run(cluster, "echo $BROOD_NODE $(cat notes)") == f"{other(home)} a b"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_a_machine_that_leaves_its_cluster_names_its_unsaved_files(cluster):
    deploy(cluster, saves=PERIODIC, placement={"require": ["node == n2"]})
    run(cluster, f"{OVERLONG} large")
    assert cluster.programs["agent-n2"].stop() == 1
    done = cluster.on(2, "leave", "--dir", str(cluster.home(2)))
    assert done.returncode == 0, done.stderr
    assert f"'{directory(cluster, 'n2')}' may have the only copy" in done.stderr
    assert (directory(cluster, "n2") / "large").exists()
