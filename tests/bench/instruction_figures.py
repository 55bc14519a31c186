"""The instructions that a server executes for a request, as counted by Valgrind. Unlike times, they
hardly depend on the machine or its load, so their limits can be tight."""

import contextlib
import itertools
import pathlib
import re
import shutil
import signal

from tests.bench.bench import group, report
from tests.bench.etcd_figures import create_store
from tests.bench.rollout_figures import spec
from tests.lib.cluster import Cluster
from tests.lib.harness import call, free_port
from tests.lib.programs import connect, send_request


class CountedServer(Cluster):
    def __init__(self, bench):
        flags = ["--election-ms", "10000"]
        super().__init__(bench.options, bench.directory(), free_port(), 1, server_flags=flags)
        self.dumps = itertools.count(1)

    def new_server(self, number):
        server = super().new_server(number)
        server.wrapper = ["valgrind", "--tool=callgrind", f"--vgdb-prefix={self.directory}/vgdb"]
        server.wrapper.append(f"--callgrind-out-file={self.directory}/counts")
        return server

    def instructions(self):
        """Of all threads, since the last call."""
        call("vgdb", f"--vgdb-prefix={self.directory}/vgdb", "--max-invoke-ms=0", "dump")
        dump = pathlib.Path(self.directory, f"counts.{next(self.dumps)}").read_text()
        return int(re.search(r"^totals: (\d+)", dump, re.M)[1])

    def send(self, method, requests):
        """Each request is a path and a body."""
        with contextlib.closing(connect(self.address())) as connection:
            for path, body in requests:
                response = send_request(connection, method, path, body)
                assert response.status < 300, response

    def measure(self, name, method, requests):
        self.instructions()
        self.send(method, requests)
        report(f"{name}_instructions", self.instructions() / len(requests) / 1000, "thousands")


@group
def instruction_figures(bench):
    """One server without TLS, and one client."""
    if not shutil.which("valgrind"):
        bench.skip("valgrind is not installed (Debian: valgrind)")
        return
    server, numbers = CountedServer(bench), range(1000)
    try:
        server.start()
        create_store(server, 1)
        states = [(f"/v1/services/store/keys/k{i % 100}/state", [i] * 30) for i in numbers]
        server.measure("state_put", "PUT", states)
        specs = [spec(1000 + i % 100, i) for i in numbers]
        server.measure("put", "PUT", [(f"/v1/children/{each['name']}", each) for each in specs])
        server.measure("get", "GET", [(f"/v1/children/{each['name']}", None) for each in specs])

        # As in rollout_figures.
        first, *others = (spec(number, 0) for number in numbers)
        plan = server.apply([first, *others])["plan"]
        server.send("POST", [(f"/v1/children/{step['name']}/stop", None) for step in plan])
        applies = [("/v1/apply", {"children": [spec(0, 1 + i), *others]}) for i in range(5)]
        server.measure("apply_1_of_1000", "POST", applies)
    finally:
        server.stop(signal.SIGKILL)
