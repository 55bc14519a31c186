"""The recipes for puma, uvicorn and Sidekiq as they are, with Debian's programs.

A piece of work is a directory. The application creates `began` in it, a link to the name of its
child, and then waits for the file `finish`. The test creates that file only after the program has
logged that it is stopping, so the work is always in progress when the stop signal arrives."""

import concurrent.futures
import json
import pathlib
import tempfile
import threading

import pytest

from tests.lib.harness import call, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program, fetch
from tests.system.partitions.recipes import apply, brood

WAIT_S = 120
RUBY_WORK = """
def work(place)
  File.symlink(ENV['BROOD_NAME'], "#{place}/began")
  sleep 0.05 until File.exist?("#{place}/finish")
end
"""
RACK = """
run(lambda do |env|
  work(env['PATH_INFO']) if env['REQUEST_METHOD'] == 'POST'
  [200, {}, ['VERSION']]
end)
"""
JOBS = """
class Job
  include Sidekiq::Worker
  def perform(place)
    work(place)
    Sidekiq.redis { |redis| redis.lpush(place, 'VERSION') }
  end
end
"""
ASGI = """
import asyncio, os
async def app(scope, receive, send):
    if scope["type"] != "http":
        return
    if scope["method"] == "POST":
        os.symlink(os.environ["BROOD_NAME"], scope["path"] + "/began")
        while not os.path.exists(scope["path"] + "/finish"):
            await asyncio.sleep(0.05)
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": b"VERSION"})
"""


class Application:
    """`stopping` is what the program logs when it receives the stop signal."""

    def __init__(self, cluster, recipe, name, file, source, stopping):
        self.cluster, self.recipe, self.name = cluster, recipe, name
        self.file, self.source, self.stopping = file, source, stopping

    def release(self, version):
        place = pathlib.Path(self.cluster.directory)
        (place / self.file).write_text(self.source.replace("VERSION", version))
        call("tar", "-cf", f"{self.name}.tar", "--mode=644", self.file, cwd=place)
        build = brood(self.cluster, "artifact", "push", place / f"{self.name}.tar")
        apply(self.cluster, self.recipe, build=build)

    def stop(self):
        brood(self.cluster, "stop", self.name)

    def stops_logged(self, child):
        return brood(self.cluster, "logs", child, "-n", 10000).count(self.stopping)

    def work_during(self, operation, node):
        """Calls operation(self) while work is in progress on the node. Returns the version of the
        application that completed the work."""
        place = pathlib.Path(tempfile.mkdtemp(dir=self.cluster.directory))
        place.chmod(0o777)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            try:
                result = pool.submit(self.work, place, node)
                wait_until("the work has begun", (place / "began").is_symlink, WAIT_S)
                child = (place / "began").readlink().name
                assert self.cluster.child(child)["node"] == node
                earlier = self.stops_logged(child)
                command = pool.submit(operation, self)
                wait_until(
                    f"{child} is stopping", lambda: self.stops_logged(child) > earlier, WAIT_S, 0.3
                )
            finally:
                (place / "finish").touch()
            command.result()
            return result.result()


class WebServer(Application):
    def work(self, place, node):
        members = self.cluster.api("GET", f"/v1/names/{self.name}/members")["members"]
        member = next(each for each in members if each["ready"] and each["node"] == node)
        address = f"{member['address']}:{member['ports']['http']}"
        return fetch(address, "POST", str(place), timeout=WAIT_S).text


class QueueWorker(Application):
    def work(self, place, node):
        redis = ["redis-cli", "-s", f"{self.cluster.directory}/redis"]
        job = {"class": "Job", "args": [str(place)], "jid": place.name, "retry": False}
        call(*redis, "lpush", "queue:default", json.dumps(job))
        return call(*redis, "blpop", str(place), str(WAIT_S)).splitlines()[-1]


def start_redis(cluster):
    socket = pathlib.Path(cluster.directory, "redis")
    listen = ["--port", "0", "--unixsocket", str(socket), "--unixsocketperm", "777"]
    redis = Program(cluster, "redis", ["redis-server", "--save", "", *listen])
    cluster.programs["redis"] = redis.start()
    wait_until("Redis listens", socket.exists)
    cluster.environment["REDIS_URL"] = f"unix://{socket}"


@pytest.mark.release("recipes")
@pytest.mark.needs("/usr/bin/puma", "/usr/bin/uvicorn", "/usr/bin/sidekiq", "redis-server")
@pytest.mark.timeout(600)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2, lease_ms=15000)
def test_the_applications_finish_their_work_in_a_release_a_drain_and_a_stop(cluster):
    start_redis(cluster)
    applications = [
        WebServer(cluster, "puma.yaml", "web", "config.ru", RUBY_WORK + RACK, "Gracefully stop"),
        WebServer(cluster, "uvicorn.yaml", "api", "main.py", ASGI, "Waiting for connections"),
        QueueWorker(cluster, "sidekiq.yaml", "worker", "jobs.rb", RUBY_WORK + JOBS, "Pausing to"),
    ]

    def for_all(function):
        with concurrent.futures.ThreadPoolExecutor(len(applications)) as pool:
            return set(pool.map(function, applications))

    def work_during(operation, node):
        return for_all(lambda application: application.work_during(operation, node))

    for_all(lambda application: application.release("v1"))
    node = cluster.child("worker")["node"]
    assert work_during(lambda application: application.release("v2"), node) == {"v1"}

    # The drain begins when all three have work in progress.
    node = cluster.child("worker")["node"]
    drain = threading.Barrier(len(applications), lambda: brood(cluster, "node", "drain", node))
    assert work_during(lambda _: drain.wait(WAIT_S), node) == {"v2"}

    (other,) = {"n1", "n2"} - {node}
    assert work_during(Application.stop, other) == {"v2"}
