"""`brood exec` and its WebSocket, through a follower of a secured cluster."""

import contextlib
import ctypes
import fcntl
import glob
import json
import os
import pathlib
import pty
import random
import select
import signal
import socket
import struct
import subprocess
import termios
import urllib.parse

import pytest
import websocket

from tests.lib.harness import DEADLINE_S, assert_stays, process_alive, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.security.test_authorization import USER, new_token

pytestmark = [
    pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1),
    pytest.mark.timeout(120),
]

FAILED, USAGE, NOT_FOUND, NO_SERVER, DENIED = 1, 2, 3, 8, 9
MIB = 1 << 20
WEB = {"name": "web", "command": ["/bin/sleep", "100000"], "user": USER, "cwd": "/"}


class Console:
    """Runs commands inside the child `web`."""

    def __init__(self, cluster, **fields):
        self.cluster = cluster
        self.timeout = DEADLINE_S * cluster.slow
        cluster.put(WEB | fields)
        self.server = 1 + cluster.wait_leader() % 3

    @contextlib.contextmanager
    def start(self, *command, flags=(), token=None, **options):
        cluster = self.cluster
        line = [cluster.brood, "-s", cluster.url(self.server), "exec", *flags, "web", "--"]
        environment = os.environ | cluster.environment | {"BROOD_TOKEN": token or cluster.token}
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        with subprocess.Popen([*line, *command], env=environment, **pipes | options) as client:
            try:
                yield client
            finally:
                client.kill()

    def run(self, *command, data=None, **options):
        """Returns the exit code, the output and the error output."""
        with self.start(*command, **options) as client:
            output, errors = client.communicate(data, timeout=3 * self.timeout)
            return client.returncode, output, errors

    @contextlib.contextmanager
    def doomed(self, script="exec sleep 100000", **options):
        """Yields a client whose command must have ended after the block."""
        with self.start("sh", "-c", f"echo $$; {script}", **options) as client:
            pid = int(client.stdout.readline())
            assert process_alive(pid)
            yield client
            wait_until("the command has ended", lambda: not process_alive(pid), self.timeout)

    def connect(self, *command, token=None, **options):
        """Uses a WebSocket library that shares no code with brood."""
        query = urllib.parse.urlencode({"command": command, "stdin": "true"}, doseq=True)
        return websocket.create_connection(
            f"wss://{self.cluster.address(self.server)}/v1/children/web/exec?{query}",
            header={"Authorization": f"Bearer {token or self.cluster.token}"},
            sslopt={"ca_certs": self.cluster.ca},
            timeout=self.timeout,
            http_no_proxy=["127.0.0.1"],
            suppress_origin="origin" not in options,
            **{"subprotocols": ["v5.channel.k8s.io"]} | options,
        )

    def refusal(self, **options):
        with pytest.raises(websocket.WebSocketBadStatusException) as refused:
            self.connect("true", **options)
        return refused.value.status_code


def check_binary_data(console, size):
    data = random.Random(1).randbytes(size)
    code, output, errors = console.run("cat", data=data)
    assert (code, len(output), errors) == (0, size, b"")
    is_unchanged = output == data  # pytest would take very long to show the difference
    assert is_unchanged


def test_exec_passes_on_arguments_streams_and_the_exit_code(cluster):
    console = Console(cluster)
    assert console.run("sh", data=b"echo out; echo err >&2; exit 42") == (42, b"out\n", b"err\n")
    words = ["", "a b+c", "&epoch=1", "%41\r\n", "${HOME}", "$$", "é", "--"] + ["x" * 45] * 118
    assert console.run("printf", "%s|", *words) == (0, "|".join([*words, ""]).encode(), b"")
    assert b"exceeds the limit" in console.run("echo", "x" * 8000)[2]
    assert console.run("sh", "-c", "kill -TERM $$")[0] == 128 + signal.SIGTERM
    assert console.run("/no/such/program")[0] == 127
    assert cluster.run("exec", "nobody", "--", "true").returncode == NOT_FOUND
    check_binary_data(console, 4 * MIB)

    with open(__file__, "rb") as file:
        assert console.run("cat", stdin=file, flags=["--no-stdin"]) == (0, b"", b"")
        assert console.run("cat", stdin=file) == (0, pathlib.Path(__file__).read_bytes(), b"")
    with open("/dev/zero", "rb") as endless:
        assert console.run("head", "-c3", stdin=endless) == (0, b"\0\0\0", b"")
    with open("/dev/full", "wb") as full:
        assert console.run("echo", "lost", stdout=full)[0] == FAILED
    assert console.run("cat", preexec_fn=lambda: os.close(0)) == (0, b"", b"")
    assert console.run("echo", "lost", preexec_fn=lambda: os.close(1))[0] == FAILED
    with console.start("true") as client:  # its input stays open
        assert client.wait(console.timeout) == 0


@pytest.mark.cluster(servers=1, agents=1)
def test_run_does_not_silently_discard_its_input(cluster):
    cluster.put(WEB)
    reader, writer = os.pipe()

    def run(*words):
        line = [cluster.brood, "-s", cluster.url(), "run", *words, "--", "sh"]
        done = subprocess.run(line, stdin=reader, capture_output=True, text=True, check=False)
        return done.returncode, "standard input" in done.stderr

    assert run("--like", "web") == (0, True)  # the input may still come
    os.write(writer, b"exit 1\n")
    assert run("repair", "--like", "web") == (USAGE, True)
    assert cluster.get("/v1/children/repair").status == 404
    assert run("task", "--attach") == (0, True)
    os.close(writer)
    assert os.read(reader, 100) == b"exit 1\n"
    assert run("--like", "web") == (0, False)
    os.close(reader)


def test_exec_gives_a_shell_a_terminal_with_resizing_and_ctrl_c(cluster):
    console = Console(cluster, env={"PS1": "prompt>"})
    keyboard, terminal = pty.openpty()
    termios.tcsetwinsize(terminal, (31, 101))
    original_mode = termios.tcgetattr(terminal)
    on_terminal = dict.fromkeys(("stdin", "stdout", "stderr"), terminal) | {
        "start_new_session": True,
        "preexec_fn": lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
    }

    def press(keys, expected):
        os.write(keyboard, keys)
        screen = b""
        while expected not in screen:
            assert select.select([keyboard], [], [], console.timeout)[0], screen
            screen += os.read(keyboard, 1)

    with console.start("sh", **on_terminal) as client:
        press(b"", b"prompt>")
        press(b"stty size\r", b"31 101")
        termios.tcsetwinsize(terminal, (42, 132))
        press(b"until stty size | grep ^42; do sleep 0.1; done\r", b"42 132")
        press(b"sed s/in/out/\r", b"sed s/in/out/")
        press(b"input\r", b"output")
        press(b"\x03", b"prompt>")
        press(b"exit\r", b"exit")
        assert client.wait(console.timeout) == 128 + signal.SIGINT
    assert termios.tcgetattr(terminal) == original_mode

    with console.start("sh", flags=["-it"], **on_terminal) as client:
        press(b"", b"prompt>")
        assert termios.tcgetattr(terminal) != original_mode
        client.terminate()
        assert client.wait(console.timeout) == -signal.SIGTERM
    assert termios.tcgetattr(terminal) == original_mode
    assert os.get_blocking(terminal)
    assert console.run("test", "!", "-t", "0", flags=["-T"], **on_terminal)[0] == 0
    os.close(keyboard)
    os.close(terminal)


def test_a_broken_exec_session_leaves_no_process_and_never_succeeds(cluster):
    console = Console(cluster)
    with console.doomed("trap '' HUP TERM; exec sleep 100000") as client:
        client.kill()
    with console.doomed("exec yes") as client:
        client.stdout.close()
        assert client.wait(console.timeout) == 128 + signal.SIGPIPE

    token = new_token(cluster, "brief", "deploy all")
    with console.doomed(token=token["secret"]) as client:
        cluster.api("DELETE", f"/v1/tokens/{token['id']}", status=(200, 204))
        assert client.wait(console.timeout) == FAILED
        assert b"token" in client.stderr.read()
    with console.doomed() as client:
        cluster.server(console.server).end(signal.SIGTERM)
        assert client.wait(console.timeout) == FAILED
        assert b"the server is stopping" in client.stderr.read()
    cluster.start()
    with console.doomed() as client:
        cluster.server(console.server).end(signal.SIGKILL)
        assert client.wait(console.timeout) == NO_SERVER
    cluster.start()
    with console.doomed() as client:
        cluster.kill("agent-n1")
        assert client.wait(console.timeout) == FAILED


def test_exec_is_a_standard_websocket_that_is_authorized_and_audited(cluster):
    console = Console(cluster)
    for name, rule, users in (
        ("reader", "read all", ()),
        ("operator", "operate all", ()),
        ("elsewhere", "deploy prefix:bank-", [USER]),
        ("other-user", "deploy all", ["daemon"]),
    ):
        secret = new_token(cluster, name, rule, users=users)["secret"]
        assert console.run("true", token=secret)[0] == DENIED, name
        assert console.refusal(token=secret) == 403, name
    assert console.refusal(origin="https://other.example") == 403
    assert console.refusal(subprotocols=["chat"]) == 400
    assert cluster.get("/v1/children/web/exec?command=true&dry_run&stale").status == 400

    secret = new_token(cluster, "ci", "deploy all")["secret"]
    session = console.connect("sh", "-c", "wc -c; exit 3", "confidential", token=secret)
    session.send_frame(websocket.ABNF.create_frame(b"\0abc", websocket.ABNF.OPCODE_BINARY, 0))
    session.ping()
    session.send_frame(websocket.ABNF.create_frame(b"de", websocket.ABNF.OPCODE_CONT))
    session.send_binary(b"\xff\0")
    output, status = iter(session.recv, "")
    session.shutdown()
    assert (output, status[0]) == (b"\x015\n", 3)
    assert json.loads(status[1:])["details"]["causes"] == [{"reason": "ExitCode", "message": "3"}]

    log = pathlib.Path(cluster.server(console.server).log)
    wait_until("it is audited", lambda: 'child=web program="sh"' in log.read_text())
    (line,) = [line for line in log.read_text().splitlines() if "by=token:ci " in line]
    assert "outcome=done" in line and "confidential" not in line

    session = console.connect("cat")
    session.send_binary(b"\x03only the agent may use this channel")
    assert session.recv() == ""
    session.shutdown()


def test_exec_carries_100_mib_each_way_and_buffers_little_of_it(cluster):
    console = Console(cluster)
    check_binary_data(console, 100 * MIB)

    # Nobody reads, so every hop is congested when the client dies.
    with open(os.path.join(cluster.directory, "zeros"), "w+b", buffering=0) as file:
        file.truncate(1024 * MIB)
        for script in ("exec sleep 100000", "exec cat"):
            file.seek(0)
            with console.doomed(script, stdin=file) as client:
                assert_stays("the input is held back", lambda: file.tell() < 200 * MIB, 5)
                client.kill()


@pytest.mark.root
@pytest.mark.needs("/usr/bin/pg_ctlcluster")
def test_exec_pipes_sql_into_psql(cluster):
    programs = max(glob.glob("/usr/lib/postgresql/*/bin"))
    console = Console(
        cluster,
        command=["/bin/sh", "-c", "initdb --no-sync && exec postgres -h '' -k /tmp"],
        env={"PATH": f"{programs}:/usr/bin:/bin", "PGDATA": "/tmp/data", "PGHOST": "/tmp"},
        sandbox={"private_tmp": True},
    )
    wait_until("it accepts clients", lambda: console.run("pg_isready")[0] == 0, 90, 0.5)
    psql = ("psql", "-qAt", "-v", "ON_ERROR_STOP=1", "postgres")
    sql = b"create table t (n int);\ncopy t from stdin;\n40\n2\n\\.\nselect sum(n) from t;\n"
    assert console.run(*psql, data=sql) == (0, b"42\n", b"")
    code, _, errors = console.run(*psql, data=b"select * from missing;\n")
    assert code == 3 and b"missing" in errors


def drop_incoming_packets(connection):
    SO_ATTACH_FILTER, BPF_RET = 26, 6
    return_zero = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RET, 0, 0, 0))
    program = struct.pack("HP", 1, ctypes.addressof(return_zero))
    connection.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)


@pytest.mark.timeout(180)
def test_exec_ends_for_an_unreachable_client_but_waits_for_a_slow_one(cluster):
    console = Console(cluster)
    with console.start("head", "-c", str(50 * MIB), "/dev/zero") as slow:
        assert slow.stdout.peek()
        session = console.connect("sh", "-c", "echo $$; exec sleep 100000")
        pid = int(session.recv()[1:])
        drop_incoming_packets(session.sock)
        wait_until("the command has ended", lambda: not process_alive(pid), 90, 0.5)
        session.shutdown()
        size = len(slow.stdout.read())
        assert (slow.wait(console.timeout), size) == (0, 50 * MIB)
