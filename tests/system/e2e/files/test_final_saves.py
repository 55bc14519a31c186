"""A node that shuts down saves its children's last writes, or else exits with an error."""

import os
import pathlib
import shutil
import signal

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import process_alive, wait_until
from tests.system.e2e.files.test_copies import NEVER, directory, files, other

pytestmark = pytest.mark.cluster(kind=Cluster, servers=1, agents=2)

# After SIGTERM it waits for the file $1/go, and then writes once more.
SCRIPT = """
cd "$BROOD_DATA_DIR"
trap ': >"$1/stopping"; until [ -e "$1/go" ]; do sleep 0.02; done; echo last >>notes; exit' TERM
echo "start on $BROOD_NODE" >>notes
: >"$1/armed"
while :; do sleep 0.05; done
"""
WRITES_ITS_STATE_AT_THE_STOP = """
import os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
print("armed", flush=True)
signal.sigwait([signal.SIGTERM])
os.write(3, b'{"type": "save", "state": 1, "id": 1}\\n')
"""
INCOMPLETE = "the shutdown is incomplete"


class Node:
    """The node of the child `db`, which has been saved once."""

    def __init__(self, cluster, program=None, **fields):
        self.cluster, self.marks = cluster, pathlib.Path(cluster.directory)
        command = ["/bin/sh", "-c", SCRIPT, "db", str(self.marks)]
        spec = {"name": "db", "command": command, "files": "saved", "saves": NEVER}
        self.name = cluster.put(spec | {"shutdown_ms": 60000} | fields)["node"]
        self.program = cluster.programs[program or f"agent-{self.name}"]
        wait_until("it handles its signal", (self.marks / "armed").exists)
        wait_until("it has a version", lambda: files(cluster, "db")["versions"])

    def agent(self, but=None):
        path = self.cluster.agent_directory(self.name) / "agent.pid"

        def read():
            pid = int(path.read_text() or 0)
            return pid not in (0, but) and process_alive(pid) and pid

        return wait_until("an agent runs", read)

    def begin_shutdown(self):
        self.program.process.terminate()
        wait_until("db is signalled", (self.marks / "stopping").exists)

    def kill_agent(self):
        """Returns when it has been replaced."""
        agent = self.agent()
        os.kill(agent, signal.SIGKILL)
        self.agent(but=agent)

    def finish_shutdown(self):
        """Returns the exit code."""
        (self.marks / "go").touch()
        return self.program.process.wait(60 * self.cluster.slow)

    def expect_last_write_on(self, node):
        notes = directory(self.cluster, node, "db") / "notes"
        lines = wait_until(
            f"db has started on {node}",
            lambda: (found := notes.read_text().splitlines())[1:]
            and found[-1] == f"start on {node}"
            and found,
        )
        assert lines == [f"start on {self.name}", "last", f"start on {node}"]


def test_the_last_write_is_saved_although_agents_die(cluster):
    node = Node(cluster)
    node.begin_shutdown()
    for _ in range(3):
        node.kill_agent()
    assert node.finish_shutdown() == 0
    node.expect_last_write_on(other(node.name))


def test_a_shutdown_continues_a_suspended_agent(cluster):
    node = Node(cluster)
    os.kill(node.agent(), signal.SIGSTOP)
    node.begin_shutdown()
    assert node.finish_shutdown() == 0
    assert "stopped responding" not in node.program.log_text()
    node.expect_last_write_on(other(node.name))


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=["--lease-ms", "60000"])
def test_the_last_write_is_saved_although_the_agent_hangs(cluster):
    node = Node(cluster)
    node.begin_shutdown()
    os.kill(node.agent(), signal.SIGSTOP)
    assert node.finish_shutdown() == 0
    assert "the agent has stopped responding" in node.program.log_text()
    node.expect_last_write_on(other(node.name))


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=2, server_flags=["--lease-ms", "4000"])
def test_a_shutdown_fails_if_the_child_has_moved_without_its_last_write(cluster):
    """The lease ends before the hung agent is replaced, so the node counts as lost."""
    node = Node(cluster)
    node.begin_shutdown()
    os.kill(node.agent(), signal.SIGSTOP)
    assert node.finish_shutdown() == 1
    assert INCOMPLETE in node.program.log_text()


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_shutdown_fails_if_no_agent_completes_it(cluster):
    node = Node(cluster)
    node.begin_shutdown()
    for _ in range(3):
        node.kill_agent()
    os.kill(node.agent(), signal.SIGKILL)
    assert node.finish_shutdown() == 1
    assert INCOMPLETE in node.program.log_text()
    cluster.start()
    node.expect_last_write_on(node.name)


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_shutdown_fails_if_no_server_takes_the_last_write(cluster):
    node = Node(cluster)
    cluster.server(1).end()
    node.begin_shutdown()
    assert node.finish_shutdown() == 1
    assert "the last changes of its files are not saved name=db" in node.program.log_text()
    cluster.start()
    node.expect_last_write_on(node.name)


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_shutdown_without_a_server_succeeds_if_nothing_is_unsaved(cluster):
    cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})
    cluster.server(1).end()
    assert cluster.programs["agent-n1"].stop() == 0


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_shutdown_fails_if_no_agent_can_start(cluster):
    """It cannot know what an earlier run has left unsaved."""
    program = cluster.programs["agent-n1"]
    assert program.stop() == 0
    logs = cluster.agent_directory("n1") / "logs"
    shutil.rmtree(logs)
    logs.touch()
    program.start()
    wait_until("the agent has failed", lambda: "cannot start the agent" in program.log_text())
    assert program.stop() == 1


@pytest.mark.parametrize("returns", (True, False))
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1, server_flags=["--lease-ms", "60000"])
def test_the_exit_code_tells_whether_the_last_state_was_committed(cluster, returns):
    """The server is suspended until the final report, or for longer."""
    command = ["/usr/bin/python3", "-Sc", WRITES_ITS_STATE_AT_THE_STOP]
    cluster.put({"name": "counter", "command": command, "channel": True})
    wait_until("it handles its signal", lambda: "armed" in cluster.run("logs", "counter").stdout)
    program = cluster.programs["agent-n1"]
    cluster.server(1).freeze()
    program.process.terminate()
    wait_until("it has stopped", lambda: "releasing the lease" in program.log_text())
    if returns:
        cluster.server(1).thaw()
    assert program.process.wait(60 * cluster.slow) == (0 if returns else 1)
    assert ("stored states were not committed" in program.log_text()) != returns


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_shutdown_fails_if_an_agent_may_have_died_with_a_state(cluster):
    node = Node(cluster, channel=True)
    node.begin_shutdown()
    node.kill_agent()
    assert node.finish_shutdown() == 1
    assert "stored states may be lost" in node.program.log_text()
    assert "files are not saved" not in node.program.log_text()


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_the_trial_cluster_reports_a_failed_shutdown(cluster):
    node = Node(cluster, "dev")
    cluster.kill("server-1")
    node.begin_shutdown()
    assert node.finish_shutdown() == 1
    assert "are not saved name=db" in node.program.log_text()


@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_the_trial_cluster_fails_if_a_second_signal_cuts_the_shutdown_short(cluster):
    node = Node(cluster, "dev")
    node.begin_shutdown()
    assert node.program.stop() == 1
