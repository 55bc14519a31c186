"""Children that are bound to their data, and what unbound ones leave behind."""

import json
import os
import pathlib
import shutil
import signal

import pytest

from tests.lib.harness import wait_until

# Notes each start in its state directory, and says where that is.
SCRIPT = (
    'echo start >>"$STATE_DIRECTORY/starts"; echo "$STATE_DIRECTORY" >"$0"; exec /bin/sleep 1000'
)

# On SIGUSR1, makes a new process the main one.
HAND_OVER = """
import os, signal, socket
signal.signal(signal.SIGUSR1, lambda *_: None)
signal.pause()
if pid := os.fork():
    out = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    out.sendto(b"MAINPID=%d" % pid, os.environ["NOTIFY_SOCKET"])
signal.pause()
"""


def brood(cluster, *arguments, exits=0):
    done = cluster.run(*arguments)
    assert done.returncode == exits, f"brood {' '.join(arguments)}: {done.stderr}"
    return done.stdout + done.stderr


def waits_for_data(cluster, words):
    def waiting():
        child = cluster.child("db")
        return child["binding"]["waits"] and words in child["reason"] and child

    child = wait_until(f"db waits: {words}", waiting)
    problems = json.loads(cluster.run("status", "-o", "json").stdout)["problems"]
    assert any(words in problem["detail"] for problem in problems), problems
    assert "data_unavailable" in [problem["code"] for problem in problems], problems
    return child


def runs_again(cluster, before):
    def running():
        child = cluster.child("db")
        return child["state"] == "running" and child["fence"] != before["fence"] and child

    return wait_until("db runs again", running)


def lose_and_restore(cluster, state, away):
    def starts():
        return len((state / "starts").read_text().splitlines())

    db = cluster.child("db")
    accept = f"'brood child move db {db['node']} --rebind'"
    state.rename(away)
    os.kill(db["pid"], signal.SIGKILL)
    assert accept in waits_for_data(cluster, "does not exist")["reason"], "the command is named"
    assert not state.exists(), "an empty directory was made"
    state.mkdir()  # a mount point, without its disk
    waits_for_data(cluster, "is not the directory")
    cluster.kill(f"agent-{db['node']}")
    away.rename(state)
    db = runs_again(cluster, db)
    wait_until("its second start is noted", lambda: starts() == 2)

    brood(cluster, "stop", "db")
    (state / "starts").unlink()
    brood(cluster, "start", "db", "--no-wait")
    waits_for_data(cluster, "has been emptied")
    brood(cluster, "move", "db", db["node"], "--rebind")
    assert wait_until("its start is noted", starts) == 1, "its starts in the emptied directory"


@pytest.mark.cluster(servers=1, agents=2)
def test_a_bound_child_starts_only_with_its_own_state_directory(cluster):
    path, note = f"brood-test-{os.getpid()}", pathlib.Path(cluster.directory, "where")
    spec = {
        "name": "db",
        "command": ["/bin/sh", "-c", SCRIPT, str(note)],
        "directories": [{"type": "state", "path": f"{path}/db"}],
        "ready": {"type": "command", "command": ["test", "-s", str(note)]},
    }
    try:
        cluster.put(spec)
        state, home = pathlib.Path(note.read_text().strip()), cluster.child("db")["node"]
        assert f"its data on {home}" in brood(cluster, "show", "db"), "show names the binding"
        assert "--rebind" in brood(cluster, "move", "db", exits=4), "move says how"
        lose_and_restore(cluster, state, state.with_name("away"))
        said = brood(cluster, "drain", home, "--no-wait")
        assert "db is bound to its data" in said, said
        waits_for_data(cluster, f"'brood node uncordon {home}'")
        brood(cluster, "move", "db", "--rebind")
        db = cluster.child("db")
        assert db["binding"]["node"] == db["node"] != home, db
    finally:
        shutil.rmtree(f"/var/lib/{path}", ignore_errors=True)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_rollback_waits_for_the_former_state_directory(cluster):
    path, note = f"brood-test-{os.getpid()}-former", pathlib.Path(cluster.directory, "where")
    spec = {
        "name": "db",
        "command": ["/bin/sh", "-c", SCRIPT, str(note)],
        "ready": {"type": "command", "command": ["test", "-s", str(note)]},
    }
    try:
        cluster.put({**spec, "directories": [{"type": "state", "path": f"{path}/v1"}]})
        first = pathlib.Path(note.read_text().strip())
        cluster.put({**spec, "directories": [{"type": "state", "path": f"{path}/v2"}]})
        db = cluster.child("db")
        first.rename(first.with_name("away"))
        brood(cluster, "rollback", "db", "--no-wait")
        waits_for_data(cluster, "v1' does not exist")
        first.with_name("away").rename(first)
        runs_again(cluster, db)
    finally:
        shutil.rmtree(f"/var/lib/{path}", ignore_errors=True)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_bound_child_waits_for_the_files_in_its_data_directory(cluster):
    note = pathlib.Path(cluster.directory, "where")
    spec = {
        "name": "db",
        "command": ["/bin/sh", "-c", 'echo "$BROOD_DATA_DIR" >"$0"; exec sleep 1000', str(note)],
        "ready": {"type": "command", "command": ["test", "-s", str(note)]},
    }
    cluster.put(spec)
    data, unbound = pathlib.Path(note.read_text().strip()), cluster.child("db")
    cluster.put({**spec, "files": "local"})
    runs_again(cluster, unbound)
    brood(cluster, "stop", "db")
    data.rmdir()  # it has never had files
    brood(cluster, "start", "db")

    (data / "rows").touch()
    db = cluster.child("db")
    brood(cluster, "stop", "db")
    data.rename(data.with_name("away"))
    brood(cluster, "start", "db", "--no-wait")
    waits_for_data(cluster, "is not the directory")
    data.with_name("away").rename(data)
    runs_again(cluster, db)

    brood(cluster, "stop", "db")
    (data / "rows").unlink()
    brood(cluster, "start", "db", "--no-wait")
    waits_for_data(cluster, "has been emptied")
    brood(cluster, "move", "db", db["node"], "--rebind")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_new_main_process_does_not_hide_that_the_data_directory_had_files(cluster):
    command = ["/usr/bin/python3", "-Sc", HAND_OVER]
    spec = {"process": {"accept_main_pid": True}, "files": "local"}
    cluster.put({"name": "db", "command": command, **spec})
    launcher = cluster.child("db")["pid"]
    rows = pathlib.Path(cluster.agent_directory("n1"), "data", "db", "rows")
    records = pathlib.Path(cluster.agent_directory("n1"), "children.records")
    without_files = records.read_bytes()
    rows.touch()
    wait_until("the agent has recorded the files", lambda: records.read_bytes() != without_files)
    os.kill(launcher, signal.SIGUSR1)
    wait_until("it has a new main process", lambda: cluster.child("db")["pid"] != launcher)
    rows.unlink()
    os.kill(cluster.child("db")["pid"], signal.SIGKILL)
    waits_for_data(cluster, "has been emptied")


@pytest.mark.cluster(servers=1, agents=2)
def test_a_job_finds_the_data_of_a_replica_and_a_drain_names_it(cluster):
    top = f"brood-test-{os.getpid()}-replicas"
    service = {
        "name": "db",
        "count": 2,
        "command": ["sh", "-c", 'echo ${BROOD_NAME} >"$STATE_DIRECTORY/rows"; exec sleep 1000'],
        "cwd": "${BROOD_DATA_DIR}",
        "directories": [{"type": "state", "path": top + "/${BROOD_REPLICA}"}],
        "ready": {"type": "command", "command": ["sh", "-c", 'test -s "$STATE_DIRECTORY/rows"']},
        "placement": {"require": ["node == n2"]},
    }
    job = {
        "restart": "temporary",
        "command": ["sh", "-c", 'grep -x db-1 "$STATE_DIRECTORY/rows"'],
        "directories": [{"type": "state", "path": f"{top}/1"}],
    }
    manifest = pathlib.Path(cluster.directory, "db.json")
    manifest.write_text(json.dumps({"update": {"stable_ms": 0}, "children": [service]}))
    try:
        brood(cluster, "apply", "-f", str(manifest))
        cluster.api("PUT", "/v1/children/backup", job, status=201)
        assert cluster.wait_state("backup", "completed")["binding"]["node"] == "n2"
        brood(cluster, "stop", "db")
        named = f"db-0, state directory '{top}/0'"
        assert named in brood(cluster, "drain", "n2", "--dry-run"), "the plan names the data"
        assert named in brood(cluster, "drain", "n2"), "the drain names the data"
        cluster.kill("warden-n2", signal.SIGTERM)
        wait_until("n2 has left", lambda: cluster.api("GET", "/v1/nodes/n2")["state"] == "left")
        assert "--abandon-data" in brood(cluster, "nodes", "rm", "n2", exits=4)
        assert named in brood(cluster, "nodes", "rm", "n2", "--abandon-data")
    finally:
        shutil.rmtree(f"/var/lib/{top}", ignore_errors=True)


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.root
def test_a_directory_is_not_taken_from_a_running_child(cluster):
    os.chmod(cluster.directory, 0o711)
    state = pathlib.Path(f"/var/lib/brood-test-{os.getpid()}-shared")
    spec = {"command": ["sleep", "1000"], "directories": [{"type": "state", "path": state.name}]}
    try:
        for name, user in (("backup", None), ("first", "nobody"), ("same", "nobody")):
            cluster.put({**spec, "name": name, "user": user})
        cluster.api("PUT", "/v1/children/other", {**spec, "user": "daemon"}, status=201)
        other = cluster.wait_state("other", "failed")
        assert other["failure"] == "bad_directory", other["reason"]
        assert "in use by a child that runs as another user" in other["reason"], other["reason"]
        assert state.owner() == "nobody", "the owner while it is in use"
        brood(cluster, "stop", "backup", "first", "same")
        brood(cluster, "restart", "other")
        assert state.owner() == "daemon", "the owner afterwards"
    finally:
        shutil.rmtree(state, ignore_errors=True)


@pytest.mark.cluster(servers=1, agents=2)
def test_an_event_says_that_a_child_has_left_files_behind(cluster):
    for name, script in (("writer", ': >"$BROOD_DATA_DIR/file"'), ("other", ":")):
        cluster.put(
            {"name": name, "command": ["/bin/sh", "-c", f"{script}; echo up; exec sleep 1000"]}
        )
        wait_until(
            "its script has run", lambda: cluster.get(f"/v1/children/{name}/logs").text == "up\n"
        )
        node = cluster.child(name)["node"]
        brood(cluster, "move", name)
        events = brood(cluster, "events", "--name", name)
        assert (f"BROOD_DATA_DIR stay on '{node}'" in events) == (name == "writer"), events
