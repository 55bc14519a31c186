"""Certificates that an operator makes by hand, as in docs/guides/certificates.md. Only for tests of
such clusters; all other tests that need TLS and tokens use managed.py."""

import os
import secrets
import ssl

from tests.lib import programs
from tests.lib.cluster import ELECTION_MS, LEASE_MS, SecuredCluster
from tests.lib.harness import call


class Authority:
    """A directory in which `brood cluster tls` keeps a CA and what it has issued."""

    def __init__(self, brood, directory):
        self.brood, self.directory, self.ca = brood, directory, os.path.join(directory, "ca.pem")
        call(brood, "tls", "ca", "--dir", directory)

    def files(self, role, name):
        return [os.path.join(self.directory, f"{role}-{name}.{kind}") for kind in ("pem", "key")]

    def issue(self, role, name, *options):
        """Issues or renews; returns the paths of the certificate and its key."""
        call(self.brood, "tls", "cert", "--dir", self.directory, f"--{role}", str(name), *options)
        return self.files(role, name)

    def flags(self, role, name, *options):
        certificate, key = self.issue(role, name, *options)
        return ["--tls-ca", self.ca, "--tls-cert", certificate, "--tls-key", key]

    def context(self, *files):
        """For a client that trusts this CA, and presents the certificate and key in `files`, if
        any."""
        context = ssl.create_default_context(cafile=self.ca)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        if files:
            context.load_cert_chain(*files)
        return context


def make_credentials(cluster):
    """Gives `cluster` a CA, an admin token, and the settings that its clients need to use them."""
    cluster.authority = Authority(cluster.brood, os.path.join(cluster.directory, "tls"))
    cluster.token = secrets.token_hex(32)
    cluster.token_file = os.path.join(cluster.authority.directory, "admin.token")
    with open(
        os.open(cluster.token_file, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii"
    ) as file:
        file.write(cluster.token + "\n")
    cluster.context = cluster.authority.context()
    cluster.environment = {"BROOD_CACERT": cluster.authority.ca, "BROOD_TOKEN": cluster.token}


class OwnPkiCluster(SecuredCluster):
    """`authority` issues the certificates. Unlike `brood init`, it provides no secrets key."""

    def __init__(self, tools, directory, port, servers=3, agents=3, lease_ms=LEASE_MS):
        super().__init__(tools, directory, port, servers, agents, lease_ms)
        make_credentials(self)

    def new_server(self, number):
        server = super().new_server(number)
        server.arguments += [
            *self.authority.flags("server", number),
            "--lease-ms",
            str(self.lease_ms),
            "--election-ms",
            str(ELECTION_MS),
            "--admin-token-file",
            self.token_file,
            "--pid-file",
            f"{self.data}/server-{number}.pid",
        ]
        programs.CLOSED[server.http] = self
        return server

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.arguments += [
            *self.authority.flags("agent", node),
            "--agent-pid-file",
            f"{self.data}/agent-{node}.pid",
            "--warden-pid-file",
            f"{self.data}/warden-{node}.pid",
        ]
        return agent
