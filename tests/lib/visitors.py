"""A service of tests/system/e2e/web_worker.c, and visitors who reach it through `brood proxy`."""

import collections
import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import threading

from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.programs import UNREACHABLE, connect, send_request

NO_KEY = "-"  # for an ordinary service

# `status` is the name of an exception if there was no response.
Visit = collections.namedtuple("Visit", "proxy key id status text")


class Site:
    """The service "site". `fields` are added to its manifest."""

    def __init__(self, cluster, **fields):
        self.cluster, self.fields = cluster, fields
        self.journal = pathlib.Path(cluster.directory, "journal")
        self.version = 0
        self.ids = itertools.count()
        self.visits = []
        self.program = cluster.public_copy(f"{cluster.build}/tests/system/e2e/web_worker")
        self.journal.touch()
        self.journal.chmod(0o666)  # the workers may run as another user

    def release(self):
        """Deploys the next version, and waits for the rollout."""
        self.version += 1
        manifest = {
            "name": "site",
            "command": [self.program, str(self.journal)],
            "env": {"VERSION": str(self.version)},
            "expose": True,
        }
        done = self.cluster.run("apply", "-f", "-", stdin=json.dumps(manifest | self.fields))
        assert done.returncode == 0, done.stdout + done.stderr

    @staticmethod
    def headers(key):
        return {"Host": "site.localhost" if key == NO_KEY else f"{key}--site.localhost"}

    def post(self, connection, key):
        """Sends one POST with a new id, without a retry."""
        id = str(next(self.ids))
        try:
            response = send_request(connection, "POST", "/", id, self.headers(key))
            outcome = response.status, response.text
        except UNREACHABLE as error:
            outcome = type(error).__name__, str(error)
        visit = Visit(f"{connection.host}:{connection.port}", key, id, *outcome)
        self.visits.append(visit)
        return visit

    def connect(self, proxy):
        return contextlib.closing(connect(proxy, 2 * DEADLINE_S * self.cluster.slow))

    def visit(self, proxy, key=NO_KEY):
        with self.connect(proxy) as connection:
            return self.post(connection, key)

    def wait_served(self, proxy, key=NO_KEY):
        wait_until(f"{proxy} serves '{key}'", lambda: self.visit(proxy, key).status == 200)

    def wait_visits(self, count):
        """Waits until this many further requests have succeeded."""
        first = len(self.visits)
        wait_until(
            f"{count} requests succeed",
            lambda: sum(visit.status == 200 for visit in self.visits[first:]) >= count,
            DEADLINE_S * self.cluster.slow,
        )

    @contextlib.contextmanager
    def visited(self, visitors):
        """Sends requests throughout a `with` block. A visitor is a proxy's address, an iterator of
        keys, and a pause in seconds. Like a front proxy, it uses one connection for all keys.
        Yields the list of visits, which is complete after the block."""
        finished, visits = threading.Event(), []

        def browse(proxy, keys, pause_s):
            with self.connect(proxy) as connection:
                while not finished.wait(pause_s):
                    visits.append(self.post(connection, next(keys)))

        with concurrent.futures.ThreadPoolExecutor(len(visitors)) as pool:
            threads = [pool.submit(browse, *visitor) for visitor in visitors]
            try:
                yield visits
            finally:
                finished.set()
        for thread in threads:
            thread.result()

    def check(self):
        """Checks that no POST reached another key or arrived twice, even if it failed, and that
        each response belongs to its request. No request may be in flight."""
        visits = {visit.id: visit for visit in self.visits}
        arrived = set()
        for key, id in map(str.split, self.journal.read_text().splitlines()):
            assert key == visits[id].key, f"{visits[id]} reached '{key}'"
            assert id not in arrived, f"{visits[id]} arrived twice"
            arrived.add(id)
        for visit in self.visits:
            if visit.status == 200:
                assert visit.text.split()[:2] == [visit.key, visit.id], visit
                assert visit.id in arrived, visit
