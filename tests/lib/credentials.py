"""The servers' secret and certificates, made by the commands of docs/guides/certificates.md."""

import os
import re

from tests.lib.cluster import Cluster
from tests.lib.harness import ROOT, call, expect

PAGE = ROOT / "docs/guides/certificates.md"


def commands(name):
    """The lines below the mark <!-- test: NAME --> of the page."""
    with open(PAGE, encoding="utf-8") as file:
        page = file.read()
    found = re.search(rf"<!-- test: {name} -->\n\n((?:    .*\n)+)", page)
    expect(found, f"docs/guides/certificates.md has no lines for {name}")
    return found.group(1)


class Credentials:
    """An operator's directory in which credentials are made, and a directory for each server to
    which they are copied."""

    def __init__(self, directory, servers):
        self.directory, self.servers, self.made = directory, servers, 0
        self.workspace = None
        for server in servers:
            os.makedirs(self.place(server))
        self.new()
        for server in servers:
            self.certify(server)
            self.put(server, "ca.pem", self.read("ca.pem"))
            self.put(server, "peer-secret", self.read("peer-secret"))

    def new(self):
        """Creates a new CA and a new secret in a separate workspace."""
        self.made += 1
        self.workspace = os.path.join(self.directory, f"workspace-{self.made}")
        os.makedirs(self.workspace)
        self.run(commands("authority"))
        self.run(commands("secret"))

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
        self.run(commands("certificate").replace("N=1", f"N={number}"))
        for kind in ("key", "pem"):
            self.put(server, f"server.{kind}", self.read(f"server-{number}.{kind}"))

    def flags(self, server, secret=True, tls=True):
        """These protect Raft alone; closed.py has a cluster whose API is protected too."""
        place = self.place(server)
        return (
            ["--insecure"]
            + (["--peer-secret-file", f"{place}/peer-secret"] if secret else [])
            + (
                [
                    "--tls-cert",
                    f"{place}/server.pem",
                    "--tls-key",
                    f"{place}/server.key",
                    "--tls-ca",
                    f"{place}/ca.pem",
                ]
                if tls
                else []
            )
        )


class Servers(Cluster):
    """A cluster whose servers authenticate each other: with the shared secret, with TLS, or both.
    The API is open. `spares` is the number of additional credentials to create for servers that
    join later."""

    def __init__(self, tools, directory, port, secret=True, tls=False, spares=0, **options):
        super().__init__(tools, directory, port, **options)
        self.secret, self.tls = secret, tls
        self.credentials = Credentials(directory, range(1, self.server_count + spares + 1))

    def new_server(self, number):
        server = super().new_server(number)
        server.flags += self.credentials.flags(number, self.secret, self.tls)
        return server
