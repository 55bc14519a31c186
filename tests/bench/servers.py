"""The clusters whose writes and elections are measured: brood's servers with any options, and
etcd's with the same methods."""

import base64
import os
import shutil
import signal

from tests.bench.bench import request_json
from tests.lib.cluster import Cluster
from tests.lib.harness import free_port, wait_until
from tests.lib.programs import NOWHERE, Program


class Members:
    """A mixin for a Cluster of three servers, which others may join and leave."""

    def __init__(self, bench, **options):
        super().__init__(bench.options, bench.directory(), free_port(), **options)
        self.members, self.keep = super().numbers(), bench.options.keep

    def numbers(self):
        return list(self.members)

    def stop(self):
        super().stop(signal.SIGKILL)
        if not self.keep:
            shutil.rmtree(self.directory, ignore_errors=True)


class Brood(Members, Cluster):
    def __init__(self, bench, election_ms=None, heartbeat_ms=None):
        timers = ["--election-ms", str(election_ms), "--heartbeat-ms", str(heartbeat_ms)]
        super().__init__(bench, server_flags=timers if election_ms else [])

    def new_server(self, number):
        server = super().new_server(number)
        server.options.clear()  # shares the load generator's session, and so its scheduling group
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
            status, answer = request_json(leader, "POST", "/v1/apply", {"children": children}, 30)
            if status != 200:
                raise OSError(f"POST /v1/apply: {status} {answer}")


class Etcd(Members, Cluster):
    """etcd's, with its defaults but for `flags`."""

    peer_scheme = "http"

    def __init__(self, bench, *flags):
        super().__init__(bench, server_flags=flags)

    def new_server(self, number):
        peers = {
            other: f"{self.peer_scheme}://127.0.0.1:{self.port + other}" for other in self.numbers()
        }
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
                *self.server_flags,
            ],
        )
        server.options.clear()
        return server

    def leader(self):
        def find():
            for number in self.numbers():
                try:
                    answer = request_json(
                        self.address(number), "POST", "/v3/maintenance/status", {}, 2
                    )[1]
                    if answer["header"]["member_id"] == answer["leader"]:
                        return number
                except (OSError, KeyError, TypeError):
                    continue
            return 0

        return wait_until("an etcd leads", find, 30)

    def ready(self):
        key = base64.b64encode(b"ready").decode()
        return all(
            request_json(address, "POST", "/v3/kv/put", {"key": key, "value": key}, 2)[0] == 200
            for address in self.addresses()
        )
