"""Long-running programs whose standard error nobody reads."""

import contextlib
import os
import pathlib
import re
import signal
import socket

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import call, wait_until
from tests.lib.programs import Program


class StalledLog:
    """A stream socket, as the journal's is, that is full before the first program writes to it."""

    def __init__(self):
        self.reader, self.writer = socket.socketpair()
        self.text = ""
        with contextlib.suppress(BlockingIOError):
            while True:
                self.writer.send(b"\n" * 100, socket.MSG_DONTWAIT)

    def attach(self, program, journal=False):
        program.options["preexec_fn"] = lambda: os.dup2(self.writer.fileno(), 2)
        if journal:
            status = os.fstat(self.writer.fileno())
            program.environment["JOURNAL_STREAM"] = f"{status.st_dev}:{status.st_ino}"
        return program

    def shows(self, pattern):
        with contextlib.suppress(BlockingIOError):
            while True:
                self.text += self.reader.recv(65536, socket.MSG_DONTWAIT).decode()
        return re.search(pattern, self.text, re.M)


class StalledCluster(Cluster):
    def __init__(self, *arguments, **settings):
        super().__init__(*arguments, **settings)
        self.log = StalledLog()

    def new_server(self, number):
        return self.log.attach(super().new_server(number))

    def new_agent(self, node):
        return self.log.attach(super().new_agent(node), journal=True)

    def start_command(self, name, *arguments):
        program = Program(self, name, [self.brood, "--server", self.url(), *map(str, arguments)])
        self.programs[name] = self.log.attach(program)
        return program.start()


@pytest.mark.cluster(kind=StalledCluster, servers=1, agents=1)
def test_server_agent_and_discovery_go_on_while_nobody_reads_their_log(cluster):
    source, file = (pathlib.Path(cluster.directory, name) for name in ("web.in", "web.conf"))
    source.write_text("{{#group web}}{{name}};{{/group}}")
    dns_port = str(cluster.port + 5)
    cluster.start_command("dns", "dns", "--listen", f"127.0.0.1:{dns_port}")
    cluster.start_command("template", "template", source, file, "--interval", "50ms")
    cluster.server(1).process.send_signal(signal.SIGUSR2)

    def resolves(name):
        return call("dig", "-r", "@127.0.0.1", "-p", dns_port, "+short", f"{name}.brood")

    for name, members in (("a", "a;"), ("b", "a;b;")):
        cluster.put({"name": name, "command": ["/bin/sleep", "600"], "groups": ["web"]})
        wait_until(f"{name} is in the file", lambda m=members: file.read_text() == m)
        wait_until(f"{name} is in DNS", lambda n=name: resolves(n))
    assert cluster.programs["dns"].stop() == 0, "the exit code of brood name dns"

    time = r"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"
    for pattern in (
        time + r' server info: audit: .* path="/v1/children/b"',
        time + " server info: end of trace$",
        time + " template info: wrote ",
        "^<6>agent info: start name=b ",
    ):
        wait_until(f"the log has /{pattern}/", lambda p=pattern: cluster.log.shows(p))
    cluster.put({"name": "c", "command": ["/bin/sleep", "600"]})
    assert cluster.log.shows(
        r"^<4>warden warning: \d+ log lines were dropped$"
    ), "the warden does not report the lines that it dropped"
