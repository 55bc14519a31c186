"""On its node, a command of `brood exec` outlives neither its client, its child nor its agent."""

import contextlib
import os
import pathlib
import signal
import subprocess

import pytest

from tests.lib.harness import DEADLINE_S, assert_stays, process_alive, wait_until
from tests.lib.programs import connect, send_request
from tests.system.e2e.children.test_runner_features import node_in

pytestmark = [pytest.mark.cluster(servers=1, agents=1), pytest.mark.timeout(120)]

WEB = {"name": "web", "command": ["sleep", "1000"], "shutdown_ms": 600_000}
# Starts a daemon, ignores the usual signals, and records whether it has seen the end of its input.
STUBBORN = """
trap '' HUP INT TERM PIPE
echo $BROOD_DATA_DIR/complete $$ $(setsid sleep 1000 >/dev/null 2>&1 & echo $!)
read line
: >$BROOD_DATA_DIR/complete
"""


@contextlib.contextmanager
def attached(cluster, script, name="web"):
    command = [cluster.brood, "--server", cluster.url(), "exec", name, "--", "sh", "-c", script]
    environment = os.environ | cluster.environment
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=environment, text=True, **pipes) as client:
        try:
            yield client
        finally:
            client.kill()


@contextlib.contextmanager
def doomed_command(cluster):
    """Yields the client. The body must cause all processes of the command to be killed."""
    with attached(cluster, STUBBORN) as client:
        marker, *pids = client.stdout.readline().split()
        assert [process_alive(int(pid)) for pid in pids] == [True, True]
        yield client
        wait_until("the command is gone", lambda: not any(process_alive(int(p)) for p in pids))
        assert not os.path.exists(marker), "a truncated input seemed to be complete"


def check_endings(cluster, agent):
    cluster.put(WEB)
    pid = cluster.child("web")["pid"]
    done = cluster.run(
        "exec", "web", "--", "sh", "-c", STUBBORN + "rm $BROOD_DATA_DIR/complete", stdin=""
    )
    assert done.returncode == 0, done.stderr
    assert not process_alive(int(done.stdout.split()[-1]))
    with doomed_command(cluster) as client:
        client.kill()
    assert cluster.child("web")["pid"] == pid

    with doomed_command(cluster) as client:
        assert cluster.run("restart", "web").returncode == 0
        assert client.wait(DEADLINE_S * cluster.slow) == 128 + signal.SIGKILL

    pid = cluster.child("web")["pid"]
    with doomed_command(cluster) as client:
        os.kill(agent, signal.SIGKILL)
        assert client.wait(DEADLINE_S * cluster.slow) != 0
    assert process_alive(pid)


def test_a_command_ends_with_its_client_its_child_and_its_agent(cluster):
    check_endings(cluster, cluster.pid("agent-n1"))


@pytest.mark.root
@pytest.mark.cluster(servers=1, agents=0)
def test_a_command_ends_in_the_same_ways_without_cgroups(cluster):
    cluster.install(cluster.build)  # another user may be unable to reach the build
    with node_in(cluster, "setpriv --reuid=1 --regid=1 --clear-groups".split()):
        assert not cluster.has_cgroups()
        check_endings(cluster, cluster.pid("agent-own/agent"))


def test_a_command_is_fenced_with_its_child(cluster):
    cluster.disable_witnesses()
    cluster.put(WEB | {"partition": "fence"})
    with doomed_command(cluster):
        server = cluster.kill("server-1", signal.SIGSTOP)  # its connections stay open
    os.kill(server, signal.SIGCONT)


def test_a_command_does_not_delay_or_fail_a_job(cluster):
    release = pathlib.Path(cluster.data, "release")
    script = f"until test -e {release}; do sleep 0.05; done"
    cluster.put(WEB | {"restart": "temporary", "command": ["sh", "-c", script]})
    with doomed_command(cluster):
        release.touch()
    assert cluster.wait_state("web", "completed", "failed")["state"] == "completed"


def test_a_failed_command_leaves_no_trace(cluster):
    cluster.put(WEB | {"process": {"expand_variables": True}})
    words = ["${BROOD_NAME}", "$HOME", "", "a b+&%"] + ["x" * 48] * 120
    done = cluster.run("exec", "web", "--", "printf", r"%s\n", *words, stdin="")
    assert done.stdout.splitlines() == words, done.stderr
    assert cluster.run("exec", "web", "--", "sh", "-c", "kill $$", stdin="").returncode == 143
    done = cluster.run("exec", "web", "--", "/absent", stdin="")
    assert done.returncode == 127 and "absent" in done.stderr
    assert cluster.run("exec", "web", "--", "/etc/passwd", stdin="").returncode == 126
    assert cluster.run("logs", "web").stdout == ""
    assert [(child["name"], child["restarts"]) for child in cluster.children()] == [("web", 0)]


def test_the_agent_refuses_a_command_until_the_child_has_its_process(cluster):
    hooks = {"before_start": [{"command": WEB["command"]}]}
    cluster.put(WEB | {"hooks": hooks}, wait=None)
    wait_until("it is being prepared", lambda: "preparing" in str(cluster.child("web")["reason"]))
    done = cluster.run("exec", "web", "--", "true", stdin="")
    assert done.returncode == 4 and "not running" in done.stderr, done


def test_a_client_that_does_not_read_blocks_the_command_and_loses_nothing(cluster):
    cluster.put(WEB)
    size = 64 << 20  # more than the sockets hold
    script = f"cd $BROOD_DATA_DIR; pwd; head -c {size} /dev/zero; touch written; exit 3"
    with attached(cluster, script) as client:
        written = pathlib.Path(client.stdout.readline().strip(), "written")
        assert_stays("the command is blocked", lambda: not written.exists(), 2)
        assert len(client.stdout.read()) == size
        assert client.wait() == 3


def test_a_command_keeps_a_worker_awake(cluster):
    service = {"command": WEB["command"], "count": "on_demand", "on_demand": {"idle_ms": 0}}
    cluster.api("PUT", "/v1/services/room?wait", service, (200, 201))
    cluster.api("PUT", "/v1/services/room/keys/ann", status=(200, 201, 202))
    name = cluster.wait_all_running(1)[0]["name"]
    with attached(cluster, "echo started; cat", name) as client:
        assert client.stdout.readline() == "started\n"
        cluster.api("PUT", "/v1/services/room", service | {"on_demand": {"idle_ms": 100}})
        assert_stays("the command runs", lambda: client.poll() is None, 2)
    wait_until("the worker sleeps", lambda: not cluster.children("state=running"))


def test_an_agent_without_tls_runs_commands_only_for_its_servers(cluster):
    cluster.put(WEB)
    path = f"/v1/children/web/exec?command=true&epoch={cluster.child('web')['epoch']}"
    with contextlib.closing(connect(cluster.node("n1")["http"], DEADLINE_S)) as connection:
        assert send_request(connection, "GET", path).status == 403
