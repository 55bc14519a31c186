"""Children that need a runner: hooks, reloads, forking, environment files, directories, attributes
and the sandbox."""

import contextlib
import json
import os
import pathlib
import resource
import shutil
import signal
import subprocess
import sys

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import process_alive, wait_until

SLEEP = ["/bin/sleep", "1000"]
# Notes each signal in the file "diary", and ends by SIGTERM once the file "end" is there.
DIARIST = (
    "trap 'echo HUP >>diary' HUP; trap 'echo TERM >>diary; asked=1' TERM; echo main >>diary; : "
    ">up; "
    'until [ "$asked" ] && [ -e end ]; do sleep 0.05; done'
)
IS_UP = {"type": "command", "command": ["test", "-e", "up"]}


def sh(script):
    return ["/bin/sh", "-c", script]


def hook(script, **fields):
    return {"command": sh(script), **fields}


def gate(name):
    """A script that says where it is, and waits there until the test lets it pass."""
    return f"echo {name} >>diary; until [ -e {name} ]; do sleep 0.02; done"


class Child:
    """With a working directory of its own."""

    def __init__(self, cluster, name):
        self.cluster, self.name, self.spec = cluster, name, {}
        self.home = pathlib.Path(cluster.directory, "home-" + name)
        self.home.mkdir()
        self.home.chmod(0o777)

    def put(self, wait=None, **fields):
        self.spec = {
            "name": self.name,
            "cwd": str(self.home),
            "command": SLEEP,
            **self.spec,
            **fields,
        }
        self.cluster.put(self.spec, wait=wait)
        return self

    def __getitem__(self, field):
        return self.cluster.child(self.name)[field]

    def ask(self, action, body=None, **options):
        return self.cluster.api("POST", f"/v1/children/{self.name}/{action}", body, **options)

    def becomes(self, state, words=""):
        child = self.cluster.wait_state(self.name, state)
        assert words in child["reason"], f"{self.name}: '{words}' is not in '{child['reason']}'"
        return child

    def diary(self):
        return (self.home / "diary").read_text().splitlines()

    def notes(self, line):
        wait_until(f"{self.name} notes '{line}'", lambda: line in self.diary())

    def allow(self, name):
        (self.home / name).touch()


def replace_agent(cluster):
    before = cluster.kill("agent-n1")
    wait_until("another agent runs", lambda: cluster.pid("agent-n1") not in (None, before))


@pytest.mark.cluster(servers=1, agents=1)
def test_hooks_run_in_order_and_once_each_although_the_agent_dies_in_them(cluster):
    web = Child(cluster, "web").put(
        command=sh(DIARIST),
        ready=IS_UP,
        shutdown_ms=-1,
        hooks={
            "before_start": [hook("exit 1", ignore_failure=True), hook(gate("before"))],
            "after_start": [hook(gate("after"))],
            "stop": [hook("echo stop $MAINPID >>diary")],
            "after_stop": [
                hook(
                    gate("last")
                    + "; echo $EXIT_CODE $EXIT_STATUS >>diary; echo no disk >&2; exit 3"
                )
            ],
        },
    )
    for step in ("before", "after"):
        web.notes(step)
        replace_agent(cluster)
        assert web["state"] == "starting", f"its state in '{step}'"
        web.allow(step)
    pid = web.becomes("running")["pid"]
    assert pathlib.Path(f"/proc/{pid}/comm").read_text() == "sh\n", "the process whose pid is shown"
    web.ask("signal", {"signal": "SIGHUP"})
    web.notes("HUP")
    web.allow("end")
    web.ask("stop")
    web.notes("last")
    assert web["state"] == "stopping", "its state in after_stop"
    web.allow("last")
    web.becomes("stopped", "after_stop command 1 ('/bin/sh') failed: exited with code 3: no disk")
    assert web.diary() == [
        "before",
        "main",
        "after",
        "HUP",
        f"stop {pid}",
        "TERM",
        "last",
        "exited 0",
    ], "what ran"
    assert "hook_failed" in [
        event["type"] for event in cluster.events()
    ], "an event tells of the hook"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_start_through_a_runner_that_fails_says_why(cluster):
    once = {"restart": "temporary"}
    fifo = os.path.join(cluster.directory, "fifo")
    os.mkfifo(fifo)
    cases = [
        (
            "hook",
            "before_start command 1 ('/bin/sh') failed: exited with code 1: line 7 is wrong",
            {
                **once,
                "success_exit_codes": [1],
                "hooks": {"before_start": [hook("echo line 7 is wrong >&2; exit 1")]},
            },
        ),
        (
            "hook",
            "timed out after 50 ms",
            {**once, "hooks": {"before_start": [hook("sleep 1000", timeout_ms=50)]}},
        ),
        (
            "hook",
            "after_start command 1 ('/nowhere')",
            {**once, "hooks": {"after_start": [{"command": ["/nowhere"]}]}},
        ),
        ("start_failed", "environment file '/nowhere': No such file", {"env_files": ["/nowhere"]}),
        ("start_failed", f"environment file '{fifo}'", {"env_files": [fifo]}),
        (
            "bad_command",
            "command '/nowhere' not found",
            {"command": ["/nowhere"], "stop_mode": "all"},
        ),
        ("bad_directory", "working directory '/nowhere'", {"cwd": "/nowhere", "stop_mode": "all"}),
        (
            "bad_user",
            "group 'no-such' does not exist",
            {"process": {"supplementary_groups": ["no-such"]}},
        ),
        (
            "crash",
            "exited with code 4: oops",
            {**once, "command": sh("echo oops >&2; exit 4"), "stop_mode": "all"},
        ),
        (
            "crash",
            "killed by signal SIGUSR1",
            {**once, "command": sh("kill -USR1 $$"), "stop_mode": "all"},
        ),
    ]
    children = [Child(cluster, f"c{number}").put(**case[2]) for number, case in enumerate(cases)]
    for child, (failure, words, _) in zip(children, cases):
        assert child.becomes("failed", words)["failure"] == failure, f"the class of '{words}'"
    Child(cluster, "again").put(
        hooks={"before_start": [hook("test -e tried || { : >tried; exit 1; }")]}
    ).becomes("running")
    Child(cluster, "away").put(
        restart="transient", command=sh("sleep 1000 &"), stop_mode="all"
    ).becomes("completed", "left background processes")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_runner_stops_as_the_warden_does_and_cleans_up_after_a_kill(cluster):
    last = {"after_stop": [hook("echo $EXIT_CODE $EXIT_STATUS >>diary")]}
    worker = f"({DIARIST}) & trap '' TERM; wait"
    stubborn = Child(cluster, "stubborn").put(
        command=sh(DIARIST), ready=IS_UP, shutdown_ms=3000, hooks=last
    )
    at_once = Child(cluster, "all").put(
        command=sh(worker), ready=IS_UP, shutdown_ms=-1, stop_mode="all"
    )
    hanging = Child(cluster, "hanging").put(
        shutdown_ms=int(2000 * cluster.slow), hooks={"stop": [{"command": SLEEP}]}
    )
    early = Child(cluster, "early").put(
        shutdown_ms=-1,
        hooks={"before_start": [hook(gate("never"))], "stop": [hook(gate("stop"))], **last},
    )
    crashed = Child(cluster, "crashed").put(hooks={"after_stop": [hook(gate("last"))]})
    at_once.allow("end")
    early.notes("never")
    cluster.wait_all_running(4)
    for child in (stubborn, at_once, hanging, early):
        child.ask("stop")
    os.kill(crashed["pid"], signal.SIGKILL)
    assert not crashed.becomes("stopping", "after_stop")[
        "ready"
    ], "a crashed child is not ready while it cleans up"
    crashed.allow("last")
    assert crashed.becomes("running")["last_exit"]["signal"] == "SIGKILL", "how it had ended"
    assert (
        stubborn.becomes("stopped", "after SIGTERM and had to be killed")["failure"]
        == "stop_timeout"
    )
    assert stubborn.diary() == ["main", "TERM", "killed KILL"], "one signal, the kill, the hook"
    at_once.becomes("stopped")
    assert (
        hanging.becomes("stopped", "stop command 1")["last_exit"]["signal"] == "SIGTERM"
    ), "the end despite a hanging hook"
    early.becomes("stopped")
    assert early.diary() == ["never", "exited 1"], "what runs when a start is stopped"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_reload_keeps_the_process_and_tells_when_it_fails(cluster):
    plain = Child(cluster, "plain").put("running", command=sh(DIARIST), ready=IS_UP, shutdown_ms=0)
    pid = plain["pid"]
    assert (
        "reload.signal" in plain.ask("reload", status=(409,))["detail"]
    ), "the refusal says what is missing"
    plain.put(reload={"signal": "SIGHUP", "config_version": "1"}).notes("HUP")
    changed = {**plain.spec, "reload": {"signal": "SIGHUP", "config_version": "2"}}
    step = cluster.apply([changed])["plan"][0]
    assert (step["reloads"], step["restarts"]) == (True, False), "the plan"
    wait_until("the second reload", lambda: plain.diary() == ["main", "HUP", "HUP"])
    assert plain["pid"] == pid
    assert (
        f"PPid:\t{cluster.pid('warden-n1')}\n" in pathlib.Path(f"/proc/{pid}/status").read_text()
    ), "a signal needs no runner"

    web = Child(cluster, "web")
    done = cluster.run(
        "run",
        "web",
        "--cwd",
        str(web.home),
        "--shutdown",
        "0",
        "--reload-command",
        "cat config",
        "--reload-command",
        f"sh -c '{gate('slow')}'",
        "--reload-command",
        "sh -c 'kill -0 $0' ${MAINPID}",
        "--reload-settle=0",
        "--reload-signal",
        "SIGHUP",
        "--",
        *sh(DIARIST),
    )
    assert done.returncode == 0, done.stderr
    web.notes("main")
    pid = web.becomes("running")["pid"]
    done = cluster.run("reload", "web")
    assert done.returncode == 1 and "config: No such file" in done.stderr, done
    web.allow("config")
    web.ask("reload")
    web.notes("slow")
    replace_agent(cluster)
    assert web["reload"]["state"] == "pending"
    web.allow("slow")
    web.notes("HUP")
    assert web.diary() == ["main", "slow", "HUP"], "what ran"
    assert cluster.run("reload", "web").stdout == "web: reloaded\n", "brood reload"
    assert web["pid"] == pid
    assert {"reloaded", "reload_failed"} <= {
        event["type"] for event in cluster.events()
    }, "events tell of both"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_rollout_reloads_one_replica_at_a_time_and_ends_at_a_reload_that_fails(cluster):
    web = Child(cluster, "web")

    def roll(version):
        reload = {
            "config_version": version,
            "settle_ms": 0,
            "commands": [hook("echo $BROOD_NAME >>diary; cat config")],
        }
        spec = {"name": "web", "count": 2, "cwd": str(web.home), "command": SLEEP, "reload": reload}
        path = "/v1/rollouts/" + cluster.apply([spec], update={"stable_ms": 0})["rollout"]
        wait_until("the rollout ends", lambda: cluster.api("GET", path)["outcome"] != "pending")
        return cluster.api("GET", path)

    roll("1")
    pids = [child["pid"] for child in cluster.wait_all_running(2)]
    broken = roll("2")
    assert (
        broken["state"] == "rolled_back"
        and "config: No such file" in broken["failing"][0]["reason"]
    ), broken
    assert len(set(web.diary())) == 1, "replicas that were reloaded"
    web.allow("config")
    assert (roll("2")["state"], len(set(web.diary()))) == ("succeeded", 2), "the second try"
    assert [child["pid"] for child in cluster.children()] == pids


@pytest.mark.cluster(servers=1, agents=1)
def test_a_forking_daemon_is_followed_by_its_pid_file_or_without_one(cluster):
    def forking(name, script, pid_file=True, **fields):
        child = Child(cluster, name)
        return child.put(
            command=sh(script),
            process={"forking": True, "pid_file": f"{child.home}/pid" if pid_file else None},
            **fields,
        )

    named = forking(
        "named", f"sleep 1000 & setsid sh -c '{gate('write')}; echo $$ >pid; exec sleep 1000' &"
    )
    if cluster.node("n1")["containment"] == "weak":
        named.becomes("failed", "requires cgroups")
        pytest.skip("a forking child needs cgroups")
    twice = forking(
        "twice", f"setsid sh -c '{gate('fork')}; sleep 1000 & echo $! >pid' &", pid_file=False
    )
    forged = forking(
        "forged",
        f"echo {os.getpid()} >pid; sleep 1000 &",
        ready={"timeout_ms": 3000},
        restart="temporary",
    )
    forking("none", "true", restart="temporary").becomes("failed", "without leaving a daemon")
    forking("bad", "echo no port >&2; exit 2", restart="temporary").becomes(
        "failed", "exited with code 2: no port"
    )
    named.notes("write")
    assert named["state"] == "starting", "its state without a pid file"
    named.allow("write")
    pid = named.becomes("running")["pid"]
    assert pid == int((named.home / "pid").read_text())
    os.kill(pid, signal.SIGKILL)
    wait_until("it runs again", lambda: named["restarts"] == 1 and named["ready"])
    twice.becomes("running")
    twice.allow("fork")
    wait_until(
        "the second fork is followed",
        lambda: f"{twice['pid']}\n" == (twice.home / "pid").read_text(),
    )
    assert twice["restarts"] == 0
    forged.becomes("failed", "pid_file does not name a process")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_forking_child_without_a_main_process_runs_until_its_last_worker_exits(cluster):
    if cluster.node("n1")["containment"] == "weak":
        pytest.skip("a forking child needs cgroups")
    pool = Child(cluster, "pool")
    start = "for n in 1 2; do setsid sleep 1000 & echo $! >$n.pid; done"
    replace = "kill $(cat ?.pid); while kill -0 $(cat 1.pid) || kill -0 $(cat 2.pid); do :; done"
    pool.put(
        "running",
        command=sh(start),
        process={"forking": True},
        restart="temporary",
        reload={"commands": [hook(f"{replace}; {start}")]},
    )
    done = cluster.run("reload", "pool")
    assert done.returncode == 0, done.stderr
    for pid in (int((pool.home / f"{n}.pid").read_text()) for n in (1, 2)):
        wait_until(f"{pid} is shown", lambda pid=pid: pool["pid"] == pid)
        os.kill(pid, signal.SIGKILL)
    pool.becomes("failed", "SIGKILL")


LAUNCHER = """
import os, socket, subprocess
server = subprocess.Popen(["sleep", "1000"])
open("pid", "w").write(str(server.pid))
for text in (f"MAINPID={server.pid}\\nREADY=1\\nSTATUS=up", "MAINPID=1"):
    out = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    out.sendto(text.encode(), os.environ["NOTIFY_SOCKET"])
os._exit(0)
"""


@pytest.mark.cluster(servers=1, agents=1)
def test_a_launcher_hands_over_with_mainpid_but_not_to_a_foreign_process(cluster):
    box = Child(cluster, "box").put(
        "running",
        command=[sys.executable, "-c", LAUNCHER],
        process={"accept_main_pid": True},
        ready={"type": "notify"},
        restart="temporary",
    )
    server = int((box.home / "pid").read_text())
    wait_until("its status is shown", lambda: box["status_text"] == "up")
    assert (box["state"], box["pid"]) == ("running", server)
    cluster.run("signal", "box", "USR1")
    box.becomes("failed", "SIGUSR1")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_launcher_hands_over_with_mainpid_while_the_agent_does_not_respond(cluster):
    box = Child(cluster, "box").put(
        command=sh(f'echo $$ >launcher; {gate("go")}; exec "$0" "$@"')
        + [sys.executable, "-c", LAUNCHER],
        process={"accept_main_pid": True},
        ready={"type": "notify"},
        restart="temporary",
    )
    box.notes("go")
    launcher = int((box.home / "launcher").read_text())
    agent = cluster.kill("agent-n1", signal.SIGSTOP)
    try:
        box.allow("go")
        wait_until("the launcher has ended", lambda: not process_alive(launcher))
    finally:
        os.kill(agent, signal.SIGCONT)
    box.becomes("running")
    assert box["pid"] == int((box.home / "pid").read_text())


@pytest.mark.cluster(servers=1, agents=1)
def test_a_private_tmp_is_on_the_disk_of_the_node_and_is_removed_even_after_a_kill(cluster):
    require_wrapper("unshare", "-m" if os.geteuid() == 0 else "-rm")
    child = Child(cluster, f"tmp{os.getpid()}")

    def found(pattern=""):
        return [
            path
            for top in ("/tmp", "/var/tmp")
            for path in pathlib.Path(top).glob(f"brood-private-{child.name}-*{pattern}")
        ]

    child.put(
        cwd=None,
        command=sh(": >/tmp/mark && : >/var/tmp/mark && exec sleep 1000"),
        sandbox={"private_tmp": True, "read_only": ["/"]},
    )
    for shutdown_ms in (5000, 0):
        child.put(shutdown_ms=shutdown_ms)
        child.ask("start")
        wait_until("it has written", lambda: len(found("/tmp/mark")) == 2)
        assert [path.stat().st_mode & 0o777 for path in found()] == [0o700] * 2
        child.ask("stop")
        child.becomes("stopped")
        assert found() == [], "what is left"

    # Another user could have put these there: a link, and a directory that is open to all.
    victim = child.home / "victim"
    victim.mkdir(mode=0o700)
    (victim / "kept").touch()
    link, moved = (pathlib.Path(f"/tmp/brood-private-{child.name}-{x * 6}") for x in "ab")
    link.symlink_to(victim)
    moved.mkdir()
    try:
        moved.chmod(0o777)
        child.ask("start")
        wait_until("it has written", lambda: len(found("/tmp/mark")) == 2)
        child.ask("stop")
        child.becomes("stopped")
        assert sorted(found()) == [link, moved], "what is left of others"
        assert (victim / "kept").exists() is True, "the file behind the link"
    finally:
        link.unlink(missing_ok=True)
        if moved.exists():
            moved.rmdir()


@pytest.mark.cluster(servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_the_fence_kills_hooks_of_every_kind(cluster):
    def witness(name):
        # An after_stop hook that the fence has killed is run again, and has nothing to do then.
        once = sh('[ "$BROOD_LATE_CLEANUP" ] || exec "$0" "$@"')
        return [{"command": once + cluster.witness_spec(name, "stubborn")["command"]}]

    cluster.disable_witnesses()  # or the only node would not be declared lost
    kinds = ("before_start", "after_start", "stop", "after_stop")
    children = {
        kind: Child(cluster, kind).put(
            partition="fence", shutdown_ms=-1, hooks={kind: witness(kind)}
        )
        for kind in kinds
    }
    children["reload"] = Child(cluster, "reload").put(
        partition="fence", shutdown_ms=-1, reload={"commands": witness("reload")}
    )
    for name, action in (("stop", "stop"), ("after_stop", "stop"), ("reload", "reload")):
        children[name].becomes("running")
        children[name].ask(action)
    pids = [wait_until(f"{name} runs", lambda n=name: cluster.starts(n))[0][2] for name in children]
    assert all(map(process_alive, pids)), "the hooks live while there is a lease"
    for child in children.values():
        cluster.api("DELETE", f"/v1/children/{child.name}", status=(202,))
    agent = cluster.kill("agent-n1", signal.SIGSTOP)
    try:
        wait_until("the node is lost", lambda: cluster.node("n1")["state"] == "lost")
        assert [
            pid for pid in pids if process_alive(pid)
        ] == [], "hooks that live when their names are free"
    finally:
        os.kill(agent, signal.SIGCONT)


TELL = """
import json, os, resource, sys
status = dict(line.split(":\\t")
              for line in open("/proc/self/status").read().splitlines() if ":\\t" in line)
seen = {"words": sys.argv[2:], "env": dict(os.environ), "uid": os.getuid(),
        "groups": os.getgroups(), "nice": os.nice(0),
        "score": int(open("/proc/self/oom_score_adj").read()),
        "nofile": resource.getrlimit(resource.RLIMIT_NOFILE),
        "capabilities": int(status["CapEff"], 16), "no_new": status["NoNewPrivs"],
        "tmp": os.listdir("/var/tmp"),
        "read_only": [path
                      for path in ("/usr", "/usr/lib", "/dev", "/run",
                                   os.environ["RUNTIME_DIRECTORY"])
                      if os.statvfs(path).f_flag & os.ST_RDONLY]}
path = os.path.join(os.environ["BROOD_DATA_DIR"], sys.argv[1])
with open(path + ".new", "w") as file: json.dump(seen, file)
os.rename(path + ".new", path)
"""


def tell(name, *words):
    return ["/usr/bin/python3", "-c", TELL, name, *words]


@contextlib.contextmanager
def node_in(cluster, wrapper):
    """An agent that runs under `wrapper`. Yields its pid and the data directory of the child
    "web"."""
    directory = pathlib.Path(cluster.data, "agent-own")
    directory.mkdir()
    directory.chmod(0o777)
    for part in (cluster.directory, cluster.data):
        os.chmod(part, 0o755)
    agent = cluster.new_agent("own")
    agent.wrapper = wrapper
    agent.start()
    try:
        wait_until("the node is ready", lambda: cluster.node("own")["state"] == "ready")
        yield agent.process.pid, directory / "data" / "web"
    finally:
        agent.stop()


def confined_spec(**process):
    return {
        "name": "web",
        "command": SLEEP,
        "directories": [{"path": "web/one", "mode": "0750"}, {"type": "cache", "path": "web"}],
        "process": {
            "nice": 19,
            "oom_score_adjust": 900,
            "rlimits": {"nofile": "100:infinity"},
            **process,
        },
        "sandbox": {
            "no_new_privileges": True,
            "private_tmp": True,
            "read_only": ["/", "/usr/lib", "/nowhere"],
            "writable": ["/usr"],
        },
        "hooks": {"before_start": [hook(": >/var/tmp/mark")]},
        "ready": {"type": "command", "command": tell("check")},
    }


def expect_confined(seen):
    assert [seen[key] for key in ("nice", "score", "no_new", "tmp", "read_only")] == [
        19,
        900,
        "1",
        ["mark"],
        ["/usr/lib", "/run"],
    ], "its setting"
    assert (
        seen["nofile"][0] == 100
        and seen["nofile"][1] >= resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    ), seen["nofile"]


def require_wrapper(*command):
    """Skips the test unless `command` can run a program."""
    if subprocess.run([*command, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip(f"'{' '.join(command)}' is not allowed here")


@pytest.mark.cluster(servers=1, agents=0)
def test_the_runner_applies_process_settings_to_program_hooks_and_checks(cluster):
    require_wrapper("unshare", "-m")
    mounts = (
        'for at in /run /var/cache; do mount -t tmpfs -o mode=755 none $at || exit; done; exec "$@"'
    )
    with node_in(cluster, ["unshare", "-m", *sh(mounts), "sh"]) as (pid, data):
        run, cache = (pathlib.Path(f"/proc/{pid}/root", path) for path in ("run", "var/cache"))
        (run / "options").write_text(
            "# a comment\nOPTIONS=\"-a 'b c'\"\nMODE=file\nBROOD_NAME=other\n"
        )
        (run / "options").chmod(0o600)
        spec = confined_spec(
            expand_variables=True,
            supplementary_groups=["adm", "4242"],
            ambient_capabilities=["CAP_NET_BIND_SERVICE"],
        )
        spec.update(
            user="daemon",
            env={"MODE": "spec"},
            env_files=["-/nowhere", "/run/options"],
            command=[
                *sh('"$@" && exec sleep 1000'),
                "sh",
                *tell("main", "$OPTIONS", "<${OPTIONS}>", "$UNSET", "${BROOD_NAME}"),
            ],
        )
        spec["hooks"]["before_start"] += [
            {"command": tell(level), "privileges": level} for level in ("root", "full")
        ]
        main_pid = cluster.put(spec)["pid"]
        wait_until("the program has told", (data / "main").exists)
        main, check, root, full = (
            json.loads((data / name).read_text()) for name in ("main", "check", "root", "full")
        )
        assert main["words"] == ["-a", "b c", "<-a 'b c'>", "web"], "its arguments"
        for seen in (main, check):
            expect_confined(seen)
            assert (seen["uid"], seen["groups"], seen["capabilities"]) == (
                1,
                [1, 4, 4242],
                1 << 10,
            ), "who it is"
            assert [
                seen["env"].get(name) for name in ("MODE", "CACHE_DIRECTORY", "BROOD_RUNNER_ORDER")
            ] == ["file", "/var/cache/web", None], "its variables"
        expect_confined(root)
        assert (root["uid"], full["uid"], full["no_new"], "/run" in full["read_only"]) == (
            0,
            0,
            "0",
            False,
        ), "privileged hooks"
        runner = pathlib.Path(f"/proc/{main_pid}/stat").read_text().split()[3]
        assert (
            "MODE=" not in pathlib.Path(f"/proc/{runner}/environ").read_text()
        ), "the runner has none of the child's variables"
        made = (run / "web/one").stat()
        assert (made.st_uid, made.st_mode & 0o7777, (run / "web").stat().st_uid) == (
            1,
            0o750,
            0,
        ), "owners and mode"

        (cache / "web/kept").touch()
        (run / "web/one/link").symlink_to("/var/cache/web")
        cluster.api("POST", "/v1/children/web/stop?wait=stopped")
        assert (os.listdir(run / "web"), os.listdir(cache / "web")) == (
            [],
            ["kept"],
        ), "what is left"
        (cache / "web/link").symlink_to("/run/web")
        cluster.put(
            {
                "name": "led",
                "command": SLEEP,
                "user": "daemon",
                "directories": [{"type": "cache", "path": "web/link"}],
            },
            wait=None,
        )
        assert (
            cluster.wait_state("led", "failed")["failure"] == "bad_directory"
        ), "a link that the user could have made"
        assert (run / "web").stat().st_uid == 0, "the owner of its target"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.root
def test_the_files_of_a_child_follow_a_change_of_its_user(cluster):
    """In BROOD_DATA_DIR and in `directories`: from root to a user, to another, and back."""
    top = pathlib.Path("/run", os.path.basename(cluster.directory))
    os.chmod(cluster.directory, 0o711)
    script = (
        'for d in "$BROOD_DATA_DIR" "$RUNTIME_DIRECTORY"; do '
        'mkdir -p "$d/sub" && id -u >>"$d/sub/users" && test -O "$d/sub/users" || exit 9; done'
    )
    spec = {
        "name": "job",
        "command": sh(script),
        "restart": "temporary",
        "directories": [{"path": top.name, "preserve": True}],
    }
    try:
        for user in (None, "daemon", "nobody", "root"):
            cluster.put({**spec, "user": user}, wait="completed")
        assert len((top / "sub/users").read_text().split()) == 4, "the users that wrote"
    finally:
        shutil.rmtree(top, ignore_errors=True)


@pytest.mark.cluster(servers=1, agents=2)
@pytest.mark.root
def test_the_last_child_that_uses_a_runtime_directory_removes_it(cluster):
    """Also one that is below it, and across the agents of one machine."""
    top = pathlib.Path("/run", os.path.basename(cluster.directory))
    paths = {"first": top.name, "below": f"{top.name}/below", "last": top.name}
    for name, path in paths.items():
        Child(cluster, name).put("running", directories=[{"path": path}])
    for requests, left in (
        ([("first", "stop"), ("last", "stop")], [top, top / "below"]),
        ([("first", "start"), ("below", "stop")], [top]),
        ([("last", "start"), ("first", "stop")], [top]),
        ([("last", "stop")], []),
    ):
        for name, action in requests:
            wait = "stopped" if action == "stop" else "running&stable_ms=0"
            cluster.api("POST", f"/v1/children/{name}/{action}?wait={wait}")
        assert [path for path in (top, top / "below") if path.exists()] == left, requests


@pytest.mark.cluster(servers=1, agents=0, installed=True)
def test_the_runner_of_an_unprivileged_agent_has_a_sandbox_too(cluster):
    wrapper = ["setpriv", "--reuid=1", "--regid=1", "--clear-groups"] if os.geteuid() == 0 else []
    require_wrapper(*wrapper, "unshare", "-rm")
    with node_in(cluster, wrapper) as (_, data):
        cluster.put(confined_spec())
        seen = json.loads((data / "check").read_text())
        expect_confined(seen)
        assert seen["env"]["RUNTIME_DIRECTORY"] == f"{data}/run/web/one"
        cluster.api("POST", "/v1/children/web/stop?wait=stopped")
        assert os.listdir(data / "run/web") == [], "what is left"
        private = pathlib.Path("/tmp").glob("brood-private-web-*")
        assert [path for path in private if wrapper and path.owner() == "daemon"] == [], "/tmp"
        if cluster.node("own")["containment"] == "weak":
            Child(cluster, "forking").put(process={"forking": True}).becomes(
                "failed", "requires cgroups"
            )


@pytest.mark.cluster(servers=1, agents=1)
def test_artifacts_secrets_and_the_channel_pass_through_a_runner_whose_death_is_a_crash(cluster):
    require_wrapper("unshare", "-rm")
    web = Child(cluster, "web")
    (web.home / "run").write_text(
        "sleep 1000 & echo $! $KEY $MODE >>diary; exec cat <&$BROOD_CHANNEL_FD >>diary\n"
    )
    blob = cluster.run("push", str(web.home / "run")).stdout.strip()
    web.home = pathlib.Path(cluster.data, "agent-n1/data/web")  # a private /tmp hides any other
    web.put(
        "running",
        cwd=None,
        command=sh("cd $BROOD_DATA_DIR && . $BROOD_ARTIFACTS/run"),
        channel=True,
        artifacts=[{"blob": blob, "to": "run"}],
        secrets={"KEY": "open-sesame"},
        sandbox={"private_tmp": True},
        env_files=["-/etc", "-/tmp/options"],
        ready={"type": "command", "command": sh("test -s $BROOD_DATA_DIR/diary")},
        hooks={
            "before_start": [hook("(echo KEY=changeme; echo MODE=file) >/tmp/options")],
            "after_stop": [hook("echo $KEY is wrong >&2; exit 1")],
        },
    )
    worker, *values = web.diary()[0].split()
    assert values == ["open-sesame", "file"], "a secret wins over an environment file"
    cluster.run("send", "web", "[1]")
    web.notes('{"type":"message","body":[1]}')

    pid = web["pid"]
    os.kill(int(pathlib.Path(f"/proc/{pid}/stat").read_text().split()[3]), signal.SIGKILL)
    wait_until("it runs again", lambda: web["restarts"] == 1 and web["ready"])
    assert not process_alive(pid) and not process_alive(
        int(worker)
    ), "a process has outlived its runner"
    web.ask("stop")
    web.becomes("stopped", "*** is wrong")
    assert "open-sesame" not in json.dumps(cluster.events()), "an event has the secret"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_runner_explains_a_missing_interpreter_and_does_not_show_its_own_pid(cluster):
    program, hooked = Child(cluster, "program"), Child(cluster, "hooked")
    for child, text in ((program, b"#!/bin/sh\r\n"), (hooked, b"#!/no/such\n")):
        (child.home / "script").write_bytes(text)
        (child.home / "script").chmod(0o755)
    program.put(restart="temporary", command=["./script"], stop_mode="all")
    hooked.put(restart="temporary", hooks={"before_start": [{"command": ["./script"]}]})
    program.becomes("failed", "(CR LF)")
    hooked.becomes("failed", "needs the interpreter '/no/such'")

    web = Child(cluster, "web").put("running", hooks={"after_stop": [hook("true")]})
    local = cluster.run("-o", "json", "agent", "status", "--data-dir", f"{cluster.data}/agent-n1")
    pids = {child["name"]: child.get("pid") for child in json.loads(local.stdout)["children"]}
    assert pids["web"] == web["pid"], "the pid in the agent's status"


def parent_name(pid):
    parent = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1]
    return pathlib.Path(f"/proc/{parent}/comm").read_text().strip()


@pytest.mark.cluster(servers=1, agents=1)
def test_a_runner_without_later_work_executes_the_program_in_its_place(cluster):
    bound = {"files": "local"}
    hooked = Child(cluster, "hooked").put("running", hooks={"stop": [hook("true")]}, **bound)
    assert parent_name(hooked["pid"]) == "brood-runner"

    # The main process itself announces its readiness, to an agent that has not seen its start.
    notify = (
        "import os, socket, time\n"
        "while not os.path.exists('go'): time.sleep(0.02)\n"
        "client = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)\n"
        "client.sendto(b'READY=1', os.environ['NOTIFY_SOCKET'])\n"
        "time.sleep(1000)"
    )
    web = Child(cluster, "web")
    web.put(command=[sys.executable, "-c", notify], ready={"type": "notify"}, **bound)
    wait_until("web is executed", lambda: web["started_at"])
    replace_agent(cluster)
    web.allow("go")
    assert parent_name(web.becomes("running")["pid"]) == "brood-warden"
    web.ask("stop")
    assert web.becomes("stopped")["last_exit"]["signal"] == "SIGTERM"

    # Only the exec itself shows that this file cannot be executed.
    foreign = Child(cluster, "foreign")
    (foreign.home / "program").write_bytes(b"\x7fELF" + bytes(100))
    (foreign.home / "program").chmod(0o755)
    foreign.put(command=["./program"], **bound)
    assert not foreign.becomes("failed", "invalid executable format")["started_at"]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_program_without_a_resident_runner_may_empty_its_data_directory_when_it_stops(cluster):
    script = (
        ': >"$BROOD_DATA_DIR/file"; '
        "trap 'rm \"$BROOD_DATA_DIR/file\"; exit 0' TERM; "
        'echo "$BROOD_DATA_DIR" >>diary; : >up; while :; do sleep 0.05; done'
    )
    spool = Child(cluster, "spool")
    spool.put("running", command=sh(script), ready=IS_UP, files="local")
    file = pathlib.Path(spool.diary()[0], "file")

    os.kill(spool["pid"], signal.SIGKILL)
    wait_until("spool starts again", lambda: len(spool.diary()) == 2)
    spool.becomes("running")
    spool.ask("stop")
    spool.becomes("stopped")
    assert not file.exists()
    (spool.home / "up").unlink()
    spool.ask("start")
    pid = spool.becomes("running")["pid"]

    # A crash does not explain an empty directory. This needs a mark that shows the file.
    os.kill(pid, signal.SIGKILL)
    wait_until("spool starts again", lambda: spool["pid"] not in (None, pid) and file.exists())
    pid = spool.becomes("running")["pid"]
    wait_until("spool has written its file", lambda: len(spool.diary()) == 4)
    file.unlink()
    os.kill(pid, signal.SIGKILL)
    wait_until("spool waits for its data", lambda: "has been emptied" in spool["reason"])
    spool.ask("stop")
    assert "killed" not in spool.becomes("stopped")["reason"]
