"""The servers' certificates, made by the commands of docs/guides/certificates.md."""

import os
import re

from tests.lib.harness import ROOT, call

PAGE = ROOT / "docs/guides/certificates.md"


def commands(name):
    """The lines below the mark <!-- test: NAME --> of the page."""
    with open(PAGE, encoding="utf-8") as file:
        page = file.read()
    found = re.search(rf"<!-- test: {name} -->\n\n((?:    .*\n)+)", page)
    assert found, f"docs/guides/certificates.md has no lines for {name}"
    return found.group(1)


class Credentials:
    """An operator's directory in which credentials are made, and a directory for each server to
    which they are copied. `servers` maps the name of each server to its IP address."""

    def __init__(self, directory, servers):
        self.directory, self.servers, self.made = directory, servers, 0
        self.workspace = None
        for server in servers:
            os.makedirs(self.place(server))
        self.new()
        for server in servers:
            self.certify(server)
            self.put(server, "ca.pem", self.read("ca.pem"))

    def new(self):
        """Creates a new CA in a separate workspace."""
        self.made += 1
        self.workspace = os.path.join(self.directory, f"workspace-{self.made}")
        os.makedirs(self.workspace)
        self.run(commands("authority"))

    def run(self, lines):
        call("sh", "-ec", lines, cwd=self.workspace)

    def place(self, server):
        return os.path.join(self.directory, f"etc-{server}")

    def read(self, name, directory=None):
        with open(os.path.join(directory or self.workspace, name), encoding="ascii") as file:
            return file.read()

    def put(self, server, name, text):
        """Replaces the file atomically."""
        path = os.path.join(self.place(server), name)
        with open(
            os.open(path + ".new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600),
            "w",
            encoding="ascii",
        ) as file:
            file.write(text)
        os.rename(path + ".new", path)

    def certify(self, server):
        number = str(int(re.sub(r"\D", "", str(server))))
        lines = commands("certificate").replace("N=1", f"N={number}")
        self.run(lines.replace("10.0.0.$N", self.servers[server]))
        for kind in ("key", "pem"):
            self.put(server, f"server.{kind}", self.read(f"server-{number}.{kind}"))

    def flags(self, server):
        place = self.place(server)
        return [
            f"--tls-ca={place}/ca.pem",
            f"--tls-cert={place}/server.pem",
            f"--tls-key={place}/server.key",
        ]
