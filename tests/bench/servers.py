"""The clusters whose writes and elections are measured: brood's servers with any options, and
etcd's with the same methods."""

import base64
import os
import shutil
import signal
import subprocess

from bench import NOWHERE, cluster_ask
from cluster import Cluster
from credentials import Credentials
from harness import free_port, wait_until
from programs import Program


class Members(Cluster):
    """Three servers at first; others may join and leave. They share the load generator's session,
    and so its scheduling group."""

    def __init__(self, bench, flags):
        super().__init__(bench.options, bench.directory(), free_port())
        self.flags, self.members, self.keep = flags, super().numbers(), bench.options.keep

    def numbers(self):
        return list(self.members)

    def stop(self):
        super().stop(signal.SIGKILL)
        if not self.keep:
            shutil.rmtree(self.directory, ignore_errors=True)


class Servers(Members):
    """brood's. `peers`: "plain" (neither secret nor TLS), "hmac" or "tls"."""

    def __init__(self, bench, peers="hmac", election_ms=None, heartbeat_ms=None):
        super().__init__(
            bench,
            ["--election-ms", str(election_ms), "--heartbeat-ms", str(heartbeat_ms)]
            if election_ms
            else [],
        )
        # Also for three that join.
        self.peers = peers
        self.credentials = Credentials(self.directory, range(1, 7))
        self.help = subprocess.check_output([self.brood, "server", "--help"], text=True)

    def new_server(self, number):
        server = super().new_server(number)
        server.flags = self.flags + self.credentials.flags(
            number, secret=self.peers == "hmac", tls=self.peers == "tls"
        )
        if "--insecure" not in self.help:  # a build from before closed clusters
            server.flags.remove("--insecure")
        server.options.clear()
        return server

    def join(self, number):
        self.programs[f"server-{number}"] = self.new_server(number).start()
        self.members.append(number)

    def wait_removed(self, number):
        wait_until(f"server {number} has ended", lambda: not self.server(number).alive(), 60)
        self.members.remove(number)

    def leader(self):
        return wait_until("a server leads", super().leader, 30)

    def roles(self):
        view = self.server(self.leader()).api("GET", "/v1/cluster")[1]
        return {int(server["id"]): server["role"] for server in view["servers"]} if view else {}

    def wait_voters(self, numbers, seconds=60):
        wait_until(
            f"the voters are {sorted(numbers)}",
            lambda: self.roles() == {number: "voter" for number in numbers},
            seconds,
            0.02,
        )

    def fill(self, count=10000):
        """Specs that are placed nowhere, like those of the writers."""
        leader = self.address(self.leader())
        for start in range(0, count, 1000):
            children = [
                {
                    "name": f"k{i:05}",
                    "command": ["/usr/bin/app", "--port", "8080"],
                    "env": {"MODE": "prod", "COUNT": "none"},
                    **NOWHERE,
                }
                for i in range(start, start + 1000)
            ]
            status, answer = cluster_ask(leader, "POST", "/v1/apply", {"children": children}, 30)
            if status != 200:
                raise OSError(f"POST /v1/apply: {status} {answer}")


class Etcd(Members):
    """etcd's, with its defaults but for `flags`."""

    def __init__(self, bench, *flags):
        super().__init__(bench, flags)

    def new_server(self, number):
        peers = {other: f"http://127.0.0.1:{self.port + other}" for other in self.numbers()}
        server = Program(
            self,
            f"server-{number}",
            [
                "etcd",
                "--name",
                f"m{number}",
                "--data-dir",
                os.path.join(self.data, f"m{number}"),
                "--log-level",
                "error",
                "--listen-client-urls",
                self.url(number),
                "--advertise-client-urls",
                self.url(number),
                "--listen-peer-urls",
                peers[number],
                "--initial-advertise-peer-urls",
                peers[number],
                "--initial-cluster-state",
                "new",
                "--initial-cluster",
                ",".join(f"m{other}={url}" for other, url in peers.items()),
                *self.flags,
            ],
        )
        server.options.clear()
        return server

    def leader(self):
        def ask():
            for number in self.numbers():
                try:
                    answer = cluster_ask(
                        self.address(number), "POST", "/v3/maintenance/status", {}, 2
                    )[1]
                    if answer["header"]["member_id"] == answer["leader"]:
                        return number
                except (OSError, KeyError, TypeError):
                    continue
            return 0

        return wait_until("an etcd leads", ask, 30)

    def ready(self):
        key = base64.b64encode(b"ready").decode()
        return all(
            cluster_ask(address, "POST", "/v3/kv/put", {"key": key, "value": key}, 2)[0] == 200
            for address in self.addresses()
        )
