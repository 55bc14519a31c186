"""A reload replaces the agent, or fails with a reason. Children are unaffected in both cases."""

import contextlib
import errno
import os
import pathlib
import signal
import subprocess

import pytest

from tests.lib.managed import ManagedCluster
from tests.lib.cluster import SHORT_LEASE_MS, Cluster
from tests.lib.harness import call, isolate_mounts, process_alive, wait_until
from tests.lib.own_pki import Authority, OwnPkiCluster
from tests.system.e2e.security.test_tls import shifted


class Installed(ManagedCluster):
    """Runs copies of the programs."""

    def __init__(self, *arguments, **settings):
        super().__init__(*arguments, **settings)
        self.install(self.build)


def reload(cluster, *options):
    options = options or ("--data-dir", cluster.agent_directory("n1"))
    command = [f"{cluster.build}/brood", "agent", "reload", *options]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def expect_failure(cluster, words, *options):
    done = reload(cluster, *options)
    assert done.returncode != 0 and words in done.stderr, f"expected '{words}', got {done}"


def expect_new_session(cluster, action):
    session = cluster.node("n1")["session"]
    action()
    wait_until("an agent registers", lambda: cluster.node("n1")["session"] != session)


def expect_success(cluster):
    session = cluster.node("n1")["session"]
    done = reload(cluster)
    assert done.returncode == 0, f"the reload: {done}"
    assert cluster.node("n1")["session"] != session, "it returned before the new agent served"


@contextlib.contextmanager
def replaced(path, text):
    """`text` None: the file is missing."""
    os.rename(path, f"{path}.good")
    if text is not None:
        pathlib.Path(path).write_text(text, encoding="ascii")
        os.chmod(path, 0o700)
    try:
        yield
    finally:
        os.rename(f"{path}.good", path)


def passes_check_then(command, arguments=()):
    """The check reports `arguments` as the new command line."""
    report = "".join(f"{argument}\\0" for argument in arguments)
    return f'#!/bin/sh\ncase "$*" in *--check) printf "{report}"; exit 80;; esac\n{command}\n'


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Installed, servers=1, agents=1, lease_ms=60000)
def test_a_reload_that_cannot_work_fails_and_leaves_the_agent_running(cluster):
    child, agent = cluster.put(cluster.witness_spec("web"))["pid"], cluster.pid("agent-n1")
    for text, words in (
        (None, "No such file"),
        ("#!/bin/sh\necho cannot load a library >&2; exit 127\n", "cannot load a library"),
        ("#!/bin/sh\n", "failed its check (exited with code 0)"),
    ):
        with replaced(cluster.brood, text):
            expect_failure(cluster, words)
    for name in ("brood-runner", "brood-gateway", "brood-unpack"):
        path = os.path.join(os.path.dirname(cluster.brood), name)
        for text in (None, "#!/bin/sh\nexit 127\n"):
            with replaced(path, text):
                expect_failure(cluster, f"cannot run the installed program {path}")
    certificate, _ = cluster.certificate_files(1, "agent")
    with replaced(certificate, "nonsense"):
        expect_failure(cluster, "contains no usable certificate")
    settings = pathlib.Path(cluster.directory, "agent.conf")
    settings.write_text(f"data-dir = {cluster.agent_directory('n1')}\nwieght = 2\n")
    expect_failure(cluster, "wieght", "--config", str(settings))
    assert process_alive(agent), "a failed reload has ended the agent"

    with replaced(cluster.brood, passes_check_then("exit 1", ["brood", "must-not-be-kept"])):
        expect_new_session(
            cluster, lambda: expect_failure(cluster, "new agent failed (exited with code 1)")
        )
        expect_new_session(cluster, lambda: cluster.kill("agent-n1"))
    cluster.install(cluster.build)
    expect_success(cluster)
    assert os.readlink(f"/proc/{cluster.pid('agent-n1')}/exe") == cluster.brood, "its program"
    assert cluster.wait_state("web", "running")["pid"] == child


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Installed, servers=1, agents=1, lease_ms=60000)
def test_a_reload_is_refused_if_the_servers_would_not_accept_the_new_agent(cluster):
    """The files fit each other, but are those of another authority."""
    agent = cluster.pid("agent-n1")
    other = Authority(cluster.brood, os.path.join(cluster.directory, "other"))
    own = [cluster.agent_directory("n1") / "tls/ca.pem", *cluster.certificate_files(1, "agent")]
    with contextlib.ExitStack() as stack:
        for path, source in zip(own, [other.ca, *other.issue("agent", "n1")]):
            stack.enter_context(replaced(path, pathlib.Path(source).read_text(encoding="ascii")))
        expect_failure(cluster, "could not register")
    assert process_alive(agent), "a failed reload has ended the agent"


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=0, lease_ms=60000)
def test_a_reload_is_refused_while_a_certificate_from_the_operator_is_not_yet_valid(cluster):
    program = cluster.programs["agent-n1"] = cluster.new_agent("n1")
    program.wrapper, cluster.agent_count = shifted(cluster, 0), 1
    cluster.start()
    agent = cluster.pid("agent-n1")
    shifted(cluster, -86400)
    expect_failure(cluster, "cannot use certificate")
    shifted(cluster, 0)
    assert process_alive(agent), "a failed reload has ended the agent"
    expect_success(cluster)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Installed, servers=1, agents=1, lease_ms=14000)
def test_a_new_agent_that_hangs_is_replaced_by_the_previous_program(cluster):
    child = cluster.put(cluster.witness_spec("web", partition="fence"))["pid"]
    with replaced(cluster.brood, passes_check_then("exec sleep 1000")):
        expect_new_session(cluster, lambda: expect_failure(cluster, "did not renew the lease"))
    assert cluster.wait_state("web", "running")["pid"] == child


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Installed, servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_a_reload_fails_if_only_witnesses_extend_the_lease_of_the_new_agent(cluster):
    cluster.put(cluster.witness_spec("web"))
    cluster.wait_settled()
    status = [cluster.brood, "agent", "status", "--data-dir", cluster.agent_directory("n1")]
    server = cluster.kill("server-1", signal.SIGSTOP)
    try:
        wait_until("an outage", lambda: b"by witnesses" in subprocess.check_output(status))
        with replaced(cluster.brood, passes_check_then(f'exec {cluster.brood}.good "$@"')):
            expect_failure(cluster, "did not renew the lease")
    finally:
        os.kill(server, signal.SIGCONT)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Installed, servers=1, agents=1, lease_ms=SHORT_LEASE_MS)
def test_a_reload_is_refused_if_a_start_takes_longer_than_the_lease_allows(cluster):
    cluster.put(cluster.witness_spec("web", partition="fence"))
    agent = cluster.pid("agent-n1")
    with replaced(
        cluster.brood, f"#!/bin/sh\nsleep {min(0.6 * cluster.lease_ms / 1000, 14)}; exit 80\n"
    ):
        expect_failure(cluster, "too slow")
    assert process_alive(agent), "a failed reload has ended the agent"


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Installed, servers=1, agents=1, lease_ms=30000)
def test_the_old_agent_may_finish_its_calls_although_the_check_was_slow(cluster):
    """The lease has time for one such start, but not for two."""
    cluster.put(cluster.witness_spec("web", partition="fence"))
    script = f'#!/bin/sh\ncase "$*" in *--check) sleep 7;; esac\nexec {cluster.brood}.good "$@"\n'
    with replaced(cluster.brood, script):
        expect_success(cluster)
    log = pathlib.Path(cluster.programs["agent-n1"].log).read_text("utf-8")
    assert "the agent has stopped: exited with code 0" in log, "the old agent was killed"


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=["--lease-ms", "60000"])
def test_on_a_full_disk_an_agent_is_reloaded_and_restarted_and_keeps_its_children(cluster):
    data = os.path.join(cluster.data, "agent-n1")
    os.mkdir(data)
    if not isolate_mounts():
        pytest.skip("needs the right to mount")
    call("mount", "-t", "tmpfs", "-o", "size=1m", "small", data)
    try:
        cluster.programs["agent-n1"] = cluster.new_agent("n1").start()
        child = cluster.put({"name": "web", "command": ["/bin/sleep", "1000"]})["pid"]

        def fill():
            with open(os.path.join(data, "fill"), "ab", buffering=0) as file:
                try:
                    while True:
                        file.write(bytes(4096))
                except OSError as error:
                    assert error.errno == errno.ENOSPC, "filling the disk"

        fill()
        expect_new_session(cluster, lambda: cluster.kill("agent-n1/agent"))
        for _ in range(2):
            fill()
            expect_success(cluster)
        assert cluster.wait_state("web", "running")["pid"] == child
        cluster.programs["agent-n1"].stop()
    finally:
        call("umount", "-l", data)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=["--lease-ms", "60000"])
def test_a_reload_needs_every_key_that_has_sealed_a_stored_secret(cluster):
    old, new = (pathlib.Path(cluster.directory, name) for name in ("old.key", "new.key"))
    for path in (old, new):
        cluster.run("secret", "key", str(path))
    old_key, new_key = old.read_text(), new.read_text()
    agent = cluster.programs["agent-n1"] = cluster.new_agent("n1")
    agent.flags += ["--secrets-key-file", str(old)]
    agent.start()
    spec = {"name": "web", "command": ["/bin/sleep", "1000"], "secrets": {"KEY": "one"}}
    cluster.put(spec)
    old.write_text(new_key)
    expect_failure(cluster, "stored secrets of 'web'")

    cluster.put({**spec, "hooks": {"after_stop": [{"command": ["/bin/true"]}]}})
    os.unlink(os.path.join(cluster.data, "agent-n1/secrets/web.secrets"))
    expect_failure(cluster, "stored secrets of 'web'")  # those of its clean-up

    old.write_text(new_key + old_key)
    expect_success(cluster)
    cluster.put({**spec, "secrets": {"KEY": "two"}})
    old.write_text(new_key)
    expect_success(cluster)
