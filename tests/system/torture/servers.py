"""Three servers that are restarted when a failing disk ends them, and the comparison of their
states: through the API while they run, and from their directories when they have ended."""

import json
import os
import signal
import subprocess
import time

from tests.lib.cluster import Cluster
from tests.lib.harness import free_port, wait_until
from tests.lib.programs import UNREACHABLE, Server

TEMPORARY = 75  # the exit code of a server whose disk failed and works again
SNAPSHOT_THRESHOLD = 1024


class Ended(Exception):
    """A server ended without a reason. Not an AssertionError, which `wait_until` would ignore."""


class RestartingServer(Server):
    def __init__(self, cluster, number):
        super().__init__(cluster, number, cluster.address(number), cluster.addresses())
        self.flags = [
            "--snapshot-threshold",
            str(SNAPSHOT_THRESHOLD),
            "--snapshot-trailing",
            str(SNAPSHOT_THRESHOLD),
        ]
        self.wanted = False  # whether `tend` restarts it
        self.disk_may_fail = False  # then it may end, or refuse to start
        self.ends = {}  # exit code → how often it has ended by itself
        self.ended_at = 0.0
        os.makedirs(self.directory)

    def start(self):
        self.wanted = True
        return super().start()

    def end(self, signal_number=signal.SIGKILL):
        self.wanted = False
        return super().end(signal_number)

    def tend(self):
        """Restarts it if it has ended by itself. Raises Ended unless a failing disk explains
        that."""
        if not self.wanted or self.alive():
            self.ended_at = 0.0
            return
        code, now = self.process.poll(), time.monotonic()
        if self.ended_at == 0.0:
            self.ended_at = now
            self.ends[code] = self.ends.get(code, 0) + 1
            if not (self.disk_may_fail and code in (1, TEMPORARY)):
                raise Ended(
                    f"server {self.number} ended by itself with {code}: {self.log_text()[-1500:]}"
                )
        elif now - self.ended_at > 0.3:
            self.start()
            self.ended_at = 0.0

    def position(self):
        """(commit index, state index, leads)."""
        return self.metrics("brood_raft_commit_index", "brood_state_index", "brood_leader")

    def holds(self, index):
        """All children, as the bytes of the pages; this server's own state, once it has reached
        `index`."""
        pages, cursor = [], ""
        while True:
            page = self.get(f"/v1/children?specs&stale&min_index={index}&limit=1000{cursor}", 20)
            assert page.status == 200, f"server {self.number} does not list its children: {page}"
            pages.append(page.body)
            following = page.json["next_cursor"]
            if following is None:
                return pages
            cursor = f"&cursor={following}"

    def is_frozen(self):
        with open(f"/proc/{self.process.pid}/stat", encoding="latin-1") as file:
            return file.read().rpartition(")")[2].split()[0] == "T"


class RestartingServers(Cluster):
    def __init__(self, tools, directory):
        super().__init__(tools, directory, free_port())
        self.all = [RestartingServer(self, number) for number in self.numbers()]
        self.compared = 0

    def __iter__(self):
        return iter(self.all)

    def new_programs(self):
        return self.all

    def tend(self):
        for server in self.all:
            server.tend()

    def leading(self):
        """The server that leads, or None."""
        return (number := self.leader()) and self.server(number)

    def ready(self):
        self.tend()
        return super().ready()

    def rest(self):
        """With no writers: (commit index, state index) that all have, or None while they differ."""
        self.tend()
        places = {server.position()[:2] for server in self.all}
        return places.pop() if len(places) == 1 else None

    def wait_rest(self):
        def current():  # which is an entry of the log
            answer = self.all[0].get("/v1/children?limit=1")
            assert answer.status == 200, f"a linearizable read: {answer}"
            return answer.index

        def rests():
            place = self.rest()
            time.sleep(0.05)
            return (
                place
                if place is not None and place[1] >= state_index and place == self.rest()
                else None
            )

        state_index = wait_until("a linearizable read is answered", current, 30 * self.slow, 0.05)
        # libraft sends a snapshot that got lost, because its receiver had just ended, again after
        # 30 s.
        return wait_until("all servers have applied the same index", rests, 100 * self.slow, 0.02)

    def describe(self):
        """Each server's position, for the report of a failure."""
        lines = []
        for server in self.all:
            try:
                ready = server.get("/readyz", 2)
                lines.append(
                    f"server {server.number}: (commit index, state index, "
                    f"leads) {server.position()}, ready {ready}"
                )
            except (*UNREACHABLE, AssertionError) as error:
                lines.append(
                    f"server {server.number}: {error!r}, "
                    f"process {server.process and server.process.poll()}"
                )
        return lines

    # ------------------------------------------------------------ comparing

    def held(self, state_index):
        """name → (VALUE, generation, modify index), after it has been seen that all servers hold
        the same."""
        pages = [server.holds(state_index) for server in self.all]
        for server, found in zip(self.all[1:], pages[1:]):
            if found != pages[0]:
                items = [
                    {
                        item["spec"]["name"]: item
                        for page in one
                        for item in json.loads(page)["items"]
                    }
                    for one in (pages[0], found)
                ]
                names = sorted(
                    name
                    for name in items[0].keys() | items[1].keys()
                    if items[0].get(name) != items[1].get(name)
                )
                raise AssertionError(
                    f"servers 1 and {server.number} differ at state index {state_index} in "
                    f"{len(names)} children: "
                    f"{[[one.get(name) for one in items] for name in names[:2]]}"
                )
        there = {}
        for page in pages[0]:
            for item in json.loads(page)["items"]:
                there[item["spec"]["name"]] = (
                    item["spec"]["env"].get("VALUE"),
                    item["release"]["number"],
                    item["modify_index"],
                )
        return there

    def check_directory(self, server, index):
        done = subprocess.run(
            [self.brood, "server", "check", "--data-dir", server.directory, "--index", str(index)],
            capture_output=True,
            text=True,
            timeout=60 * self.slow,
            check=False,
        )
        assert (
            done.returncode == 0
        ), f"brood server check of server {server.number}: {done.stderr or done.stdout}"
        return dict(line.split(None, 1) for line in done.stdout.splitlines())

    def compare_directories(self, place):
        """All servers have ended: their directories make the same state, byte for byte, at the
        index that all had applied."""
        index, state_index = place
        found = [self.check_directory(server, index) for server in self.all]
        for each in found:
            assert int(each["index"]) == state_index, (
                f"at index {index} a running server was at state index {state_index}, "
                f"its directory makes {found}"
            )
        assert (
            len({each["sha256"] for each in found}) == 1
        ), f"the servers' snapshots differ at index {index}: {found}"
        self.compared += 1
