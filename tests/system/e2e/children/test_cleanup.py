"""after_stop and the removal of runtime directories happen even if the runner is killed."""

import os
import pathlib
import shutil
import signal

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import process_alive, skip_part, wait_until
from tests.system.e2e.children.test_runner_features import Child, gate, hook, replace_agent, sh

# Notes its start, and the runtime directory that it has.
PROGRAM = "echo $RUNTIME_DIRECTORY >directory; echo start $V >>diary; exec sleep 1000"
IS_UP = {"type": "command", "command": ["test", "-s", "diary"]}
NOTE = "echo clean $V $KEY $EXIT_STATUS $BROOD_LATE_CLEANUP >>diary"


def start(cluster, name, script=NOTE, timeout_ms=90000, **fields):
    return Child(cluster, name).put(
        command=sh(PROGRAM),
        ready=IS_UP,
        env={"V": "1"},
        directories=[{"type": "runtime", "path": f"{os.path.basename(cluster.directory)}-{name}"}],
        hooks={"after_stop": [hook(script, timeout_ms=timeout_ms)]},
        **fields,
    )


def has_directory(child):
    return os.path.exists((child.home / "directory").read_text().strip())


def kill_runner(child):
    stat = pathlib.Path(f"/proc/{child['pid']}/stat").read_text()
    os.kill(int(stat.split()[3]), signal.SIGKILL)


def owed(cluster):
    return os.listdir(os.path.join(cluster.data, "agent-n1/cleanups"))


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_a_killed_runner_is_cleaned_up_once_and_before_the_next_start(cluster):
    web = start(cluster, "web", f"{gate('last')}; {NOTE}", secrets={"KEY": "open-sesame"})
    failing = start(cluster, "failing", "echo no disk >&2; exit 3", shutdown_ms=0)
    hanging = start(cluster, "hanging", "sleep 1000", timeout_ms=100, shutdown_ms=0)
    leaving = start(cluster, "leaving", shutdown_ms=0)
    cluster.wait_all_running(4)

    kill_runner(web)
    web.notes("last")
    web.becomes("stopping")
    web.put(env={"V": "2"})
    replace_agent(cluster)

    # One clean-up that takes long does not hold up the others.
    for child, words in (
        (failing, "exited with code 3: no disk"),
        (hanging, "timed out after 100 ms"),
    ):
        child.ask("stop")
        child.becomes("stopped", words)
        assert not has_directory(child), f"the directory of {child.name} is left"
    assert [e["type"] for e in cluster.events()].count("hook_failed") == 2

    web.allow("last")
    web.notes("start 2")
    web.becomes("running")
    assert has_directory(web), "the new process has lost its directory"
    web.ask("stop")
    web.becomes("stopped")
    assert web.diary() == ["start 1", "last", "clean 1 open-sesame KILL 1"] + [
        "start 2",
        "last",
        "clean 2 open-sesame TERM",
    ], "what ran"

    warden = cluster.kill("warden-n1", signal.SIGTERM)
    wait_until("the node has left", lambda: not process_alive(warden))
    assert leaving.diary() == ["start 1", "clean 1 KILL 1"], "what ran as the node left"
    assert owed(cluster) == [], "what is still owed"


@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_a_node_cleans_up_without_servers_after_the_fence_and_after_a_crash(cluster):
    cluster.disable_witnesses()
    fenced = start(cluster, "fenced", partition="fence", shutdown_ms=0)
    held = start(cluster, "held", partition="hold", secrets={"KEY": "open-sesame"})
    cluster.wait_all_running(2)
    server = cluster.kill("server-1", signal.SIGSTOP)
    try:
        fenced.notes("clean 1 KILL 1")
        assert held.diary() == ["start 1"], "what ran of a child that outlives the lease"
        cluster.kill_node("n1")  # `brood dev` starts it again
        wait_until("nothing is owed", lambda: not owed(cluster))
        assert held.diary() == ["start 1", "clean 1 open-sesame KILL 1"], "what ran"
        assert not has_directory(fenced) and not has_directory(held), "a directory is left"
    finally:
        os.kill(server, signal.SIGCONT)
    wait_until("it runs again", lambda: held.diary()[2:] == ["start 1"])


@pytest.mark.cluster(servers=1, agents=1)
def test_a_late_clean_up_has_the_user_and_sandbox_and_its_faults_are_reported(cluster):
    once = {"restart": "temporary"}
    blocker = pathlib.Path(cluster.data, "agent-n1/cleanups")
    blocker.touch()
    start(cluster, "unrecorded", **once).becomes("failed", "cannot record the clean-up")
    blocker.unlink()

    doomed = start(cluster, "doomed", f"{NOTE}; kill -KILL $PPID", **once)
    doomed.becomes("running")
    kill_runner(doomed)
    if os.geteuid() == 0:
        os.chmod(cluster.directory, 0o711)
        script = "id -un >>diary; test -w /var/tmp || echo read-only >>diary"
        boxed = start(
            cluster, "boxed", script, user="nobody", sandbox={"read_only": ["/var/tmp"]}, **once
        )
        shared = boxed.becomes("running")["spec"]["directories"]
        heir = Child(cluster, "heir").put("running", user="nobody", cwd="/", directories=shared)
        kill_runner(boxed)
        boxed.becomes("failed", "killed by signal SIGKILL")
        assert boxed.diary() == ["start 1", "nobody", "read-only"], "what ran"
        assert has_directory(boxed), "a running child has lost its directory"
        heir.ask("stop")
        heir.becomes("stopped")
        assert not has_directory(boxed), "their directory is left"
    else:
        skip_part("cleaning up as another user needs root")
    doomed.becomes("failed", "clean-up failed: killed by signal SIGKILL")
    assert doomed.diary()[1:] == ["clean 1 KILL 1"] * 3, "the attempts"
    os.rmdir((doomed.home / "directory").read_text().strip())
    assert owed(cluster) == [], "what is still owed"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_child_that_never_claimed_a_shared_directory_does_not_remove_it(cluster):
    web = start(cluster, "web")
    path = f"brood-test-shared-{os.getpid()}"
    db = Child(cluster, "db")
    try:
        db.put(
            "running",
            command=sh("echo $STATE_DIRECTORY >diary; exec sleep 1000"),
            ready=IS_UP,
            directories=[*web.spec["directories"], {"type": "state", "path": path}],
        )
        web.becomes("running")
        db.ask("stop")
        db.becomes("stopped")
        os.rmdir(db.diary()[0])
        db.ask("start")
        wait_until("db waits", lambda: "data is missing" in db["reason"])
        db.ask("stop")
        db.becomes("stopped")
        assert has_directory(web), "a running child has lost its directory"
    finally:
        shutil.rmtree(f"/var/lib/{path}", ignore_errors=True)


@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
def test_secrets_are_masked_in_a_clean_up_that_ended_without_an_agent(cluster):
    web = start(cluster, "web", f"{gate('last')}; echo key $KEY", secrets={"KEY": "open-sesame"})
    web.becomes("running")
    kill_runner(web)
    web.notes("last")
    cluster.kill("agent-n1", signal.SIGSTOP)
    web.allow("last")
    wait_until("nothing is owed", lambda: not owed(cluster))
    replace_agent(cluster)

    def output():
        text = cluster.run("logs", "web").stdout
        return "key " in text and text

    text = wait_until("its output is stored", output)
    assert "key ***" in text, text


@pytest.mark.cluster(servers=1, agents=1)
def test_a_clean_up_runs_without_its_working_directory_and_environment_file(cluster):
    release, settings = (pathlib.Path(cluster.directory, name) for name in ("release", "settings"))
    release.mkdir()
    settings.write_text("V=1\n")
    os.chmod(cluster.directory, 0o711)
    user = {"user": "nobody", "sandbox": {"read_only": ["/usr"]}} if os.geteuid() == 0 else {}
    normal, late = Child(cluster, "normal"), Child(cluster, "late")
    for child, fields in ((normal, {}), (late, user)):
        script = f"touch probe || echo unwritable $V $BROOD_LATE_CLEANUP >{child.home}/diary"
        child.put(
            "running",
            cwd=str(release),
            env_files=[str(settings)],
            restart="temporary",
            hooks={"after_stop": [hook(script)]},
            **fields,
        )
    release.rmdir()
    settings.unlink()
    normal.ask("stop")
    kill_runner(late)
    normal.becomes("stopped")
    late.becomes("failed")
    assert normal.diary() + late.diary() == ["unwritable", "unwritable 1"], "what ran"
    for words in (f"working directory '{release}'", f"skipping environment file '{settings}'"):
        wait_until(words, lambda w=words: w in cluster.run("logs", "normal").stdout)
