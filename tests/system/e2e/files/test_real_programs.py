"""Fossil, Redis and git, unmodified, on a cluster from `brood init`. They write all the time, while
their nodes are drained, are killed and return. Each start first leaves a copy of the directory as
brood has restored it, which the program's own tools then examine.

`tests/simulation/mutants 'without a freeze'` shows that the test needs the freeze."""

import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import socket
import threading

import pytest

from tests.lib.cluster import ISOLATED_IF_POSSIBLE, child_path
from tests.lib.harness import DEADLINE_S, call, free_port, remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import UNREACHABLE, Program, connect, send_request
from tests.lib.s3 import Rclone

# $0 is a directory for the copies. The rename shows that one is complete.
KEEP_A_COPY = """test "$BROOD_KEY" = brood-trial && exec "$@"
    copy=$0/$BROOD_FENCE; rm -rf "$copy.new"
    cp -r "$BROOD_DATA_DIR/." "$copy.new" && mv -T "$copy.new" "$copy" && exec "$@" """

# $0 is a file for the acknowledged commits. Like `kill -9`, a freeze can leave git's locks behind.
# git writes objects before the branch that names them, and a save reads them in that order too. The
# other branches lie in between, so that a save that did not freeze git would often be damaged.
COMMIT_FOREVER = """set -e; cd "$BROOD_DATA_DIR"
    commit() { git -c user.name=a -c user.email=a@example.com -c gc.auto=0 commit -q "$@"; }
    if [ ! -d .git ]; then
        git init -q --template= -b main; touch file; git add file; commit -m first
        seq -f 'create refs/heads/branch%g HEAD' 300 | git update-ref --stdin
    fi
    find .git -name '*.lock' -delete
    for number in $(seq 100000); do
        echo "$BROOD_FENCE.$number" >file; commit -am "$BROOD_FENCE.$number"
        echo "$BROOD_FENCE.$number" >>"$0"; sleep 0.03
    done"""

# `--create` would lose the repository: findings/fossil-server-deletes-the-repository-it-created.sh.
SERVE_A_WIKI = """cd "$BROOD_DATA_DIR"; test -e notes || fossil init notes
    exec fossil server --nojail --localauth --port $BROOD_ADDRESS:$BROOD_PORT_HTTP notes"""

SHORT_INTERVAL = "200ms"


class Application:
    """A child, and the record of the writes that it has acknowledged. Its processes are numbered
    from 1. A subclass has `manifest`, `write` and `examine`."""

    key = "/alice"
    writers, pause_s = 1, 0.05
    is_durable = False

    def __init__(self, cluster, proxy, service):
        self.cluster, self.proxy, self.service = cluster, proxy, service
        self.name = service + self.key
        self.copies = cluster.public_directory() / service
        self.copies.mkdir()
        self.copies.chmod(0o777)
        self.ids = map(str, itertools.count())
        # The ids of writes, by the number of the process that was the latest at the time.
        self.acknowledged, self.saved = collections.defaultdict(set), collections.defaultdict(set)
        self.killed = set()  # numbers of processes
        self.left_at = 0  # the number of the process that the last fault has ended
        self.examined = 0  # directories

    def apply(self, **saves):
        manifest = {"name": self.service, **self.manifest(), **ISOLATED_IF_POSSIBLE}
        if "expose" in manifest and not ISOLATED_IF_POSSIBLE:
            manifest["sandbox"] = {"writable": [str(self.copies)]}
        manifest["command"] = ["sh", "-c", KEEP_A_COPY, str(self.copies), *manifest["command"]]
        if self.is_durable:
            saves["durable_responses"] = True
        if saves:
            manifest["saves"] = saves
        done = self.cluster.run("apply", "-f", "-", stdin=json.dumps(manifest))
        assert done.returncode == 0, done.stdout + done.stderr

    def restored_directories(self):
        return sorted(self.copies.glob("*[0-9]"), key=lambda path: int(path.name))

    def process(self):
        return len(self.restored_directories())

    def keep_writing(self, finished):
        after = 0
        while True:
            before = after
            if finished.wait(self.pause_s):
                return
            ids = []
            with contextlib.suppress(*UNREACHABLE):
                ids = self.write()
            after = self.process()
            # Otherwise the write may be that of a killed process, and be counted for its successor.
            if before == after or self.is_durable:
                self.acknowledged[after].update(ids)

    def wait_written_on(self, node):
        def has_written():
            process = self.process()
            return process > self.left_at and len(self.acknowledged[process]) >= 3

        wait_until(
            f"{self.name} writes on {node}", has_written, DEADLINE_S * self.cluster.slow, 0.2
        )
        assert self.cluster.child(self.name)["node"] == node

    def contents(self, directory):
        """Checks the directory with the program's own tool, and returns the ids of its writes."""
        self.examined += 1
        return self.examine(directory)

    def examine_new_versions(self, count):
        """Downloads each newest version, while the program continues to write."""
        directory, number = pathlib.Path(self.cluster.directory, f"version-{self.service}"), 0

        def download():
            response = self.cluster.get(child_path(self.name) + "/files")
            assert response.status == 200, response
            return int(response.headers["ETag"].strip('"')) > number and response

        for _ in range(count):
            response = wait_until(f"{self.name} has a new version", download, every=0.1)
            number = int(response.headers["ETag"].strip('"'))
            directory.with_suffix(".zst").write_bytes(response.body)
            directory.mkdir()
            call("tar", "-xf", directory.with_suffix(".zst"), "-C", directory)
            self.saved[self.process()] |= self.contents(directory)
            shutil.rmtree(directory)

    def check_restored_directories(self):
        """Returns the number of writes that were lost with killed nodes."""
        found, lost = set(), 0
        for process, directory in enumerate(self.restored_directories()[1:], 1):
            required = found | self.saved[process]
            if self.is_durable or process not in self.killed:
                required |= self.acknowledged[process]
            found = self.contents(directory)
            assert required - found == set(), f"what {self.name} lacks after process {process}"
            lost += len(self.acknowledged[process] - found)
        return lost


class Fossil(Application):
    pause_s = 0.4

    def manifest(self):
        command = ["sh", "-c", SERVE_A_WIKI]
        return {"count": "on_demand", "command": command, "ports": {"http": 0}, "expose": "http"}

    def write(self):
        id, host = next(self.ids), f"alice--{self.service}.localhost"
        headers = {"Host": host, "Referer": f"http://{host}/"}
        headers["Content-Type"] = "application/x-www-form-urlencoded"
        body = f"page=P{id}&isnew=1&content={os.urandom(500).hex()}"
        with contextlib.closing(connect(self.proxy)) as connection:
            response = send_request(connection, "POST", "/wikiajax/save", body, headers)
        return [id] if response.status == 200 and f'"P{id}"' in response.text else []

    def examine(self, directory):
        # Two processes cannot create the same configuration database at once.
        home = pathlib.Path(self.cluster.directory, f"home-{self.service}")
        home.mkdir(exist_ok=True)

        def fossil(*arguments):
            environment = dict(os.environ, FOSSIL_HOME=str(home), USER="test")
            return call("fossil", *arguments, "-R", directory / "notes", env=environment)

        report = fossil("test-integrity")
        assert " 0 errors" in report and "integrity-check: ok" in report, f"{directory}: {report}"
        return set(re.findall(r"^P(\d+)$", fossil("wiki", "list"), re.M))


class DurableFossil(Fossil):
    writers = 2
    is_durable = True


class Redis(Application):
    address = None

    def manifest(self):
        command = ["redis-server", "--port", "${BROOD_PORT_REDIS}", "--dir", "${BROOD_DATA_DIR}"]
        command += ["--appendonly", "yes"]
        return {"count": "on_demand", "command": command, "ports": {"redis": 0}}

    def locate(self):
        response = self.cluster.request("PUT", f"/v1/services/{self.service}/keys/alice")
        if response.status not in (200, 201):
            raise ConnectionError(response.text)
        return response.json["address"], response.json["ports"]["redis"]

    def write(self):
        """Now and then, it also makes Redis replace its files."""
        id, address, self.address = next(self.ids), self.address or self.locate(), None
        commands = f"MULTI\r\nINCR count\r\nRPUSH ids {id}\r\nEXEC\r\n"
        commands += "BGREWRITEAOF\r\n" * (int(id) % 20 == 0) + "QUIT\r\n"
        with socket.create_connection(address, DEADLINE_S) as connection:
            connection.sendall(commands.encode())
            with connection.makefile("rb") as replies:
                is_done = b"*2\r\n" in replies.read()
        self.address = address if is_done else None
        return [id] * is_done

    def examine(self, directory):
        report = call("redis-check-aof", directory / "appendonlydir/appendonly.aof.manifest")
        assert "All AOF files and manifest are valid" in report, f"{directory}: {report}"
        path = f"{self.cluster.directory}/redis.socket"
        command = ["redis-server", "--port", "0", "--unixsocket", path, "--dir", directory]
        server = Program(self.cluster, "redis-check", [*command, "--appendonly", "yes"]).start()
        try:
            wait_until("Redis has loaded", lambda: "PONG" in call("redis-cli", "-s", path, "ping"))
            reply = call("redis-cli", "-s", path, input="GET count\nLRANGE ids 0 -1\n")
        finally:
            server.end()
        count, *ids = reply.split()
        assert int(count) == len(ids), f"{directory} has a part of a transaction"
        return set(ids)


class Git(Application):
    """An ordinary child that asks for saved files. Its own loop is the writer."""

    key = ""
    offset = 0  # in the log

    def manifest(self):
        return {"command": ["sh", "-c", COMMIT_FOREVER, f"{self.copies}/log"], "files": "saved"}

    def write(self):
        text = (self.copies / "log").read_text()
        first, self.offset = self.offset, text.rfind("\n") + 1
        return text[first : self.offset].split()

    def examine(self, directory):
        git = "git", "-c", "safe.directory=*", f"--git-dir={directory}/.git"
        call(*git, "fsck", "--strict")
        return set(call(*git, "log", "--format=%s").split())


APPLICATIONS = {"wiki": Fossil, "durable": DurableFossil, "redis": Redis, "git": Git}


class Scenario:
    """Only one node at a time accepts children, so that every fault strikes all of them."""

    def __init__(self, cluster):
        self.cluster, self.node = cluster, "n3"
        proxy = self.start_proxy()
        self.applications = [kind(cluster, proxy, name) for name, kind in APPLICATIONS.items()]
        cluster.disable_witnesses()  # the drains could leave a killed node as the only one
        for node in "n1", "n2":
            self.brood("node", "cordon", node)
        self.each(Application.apply)

    def brood(self, *arguments):
        done = self.cluster.run(*arguments)
        assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def start_proxy(self):
        cluster, address = self.cluster, f"127.0.0.1:{free_port()}"
        servers = ",".join(map(cluster.url, cluster.numbers()))
        command = [cluster.brood, "--server", servers, "proxy", "--listen", address]
        proxy = cluster.programs["proxy"] = Program(cluster, "proxy", command)
        proxy.environment = cluster.environment
        proxy.start()
        wait_until("the proxy serves", lambda: "serving HTTP" in proxy.log_text())
        return address

    def each(self, function):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(function, self.applications))

    @contextlib.contextmanager
    def written(self):
        finished = threading.Event()
        writers = [each for each in self.applications for _ in range(each.writers)]
        with concurrent.futures.ThreadPoolExecutor(len(writers)) as pool:
            threads = [pool.submit(each.keep_writing, finished) for each in writers]
            try:
                self.each(lambda each: each.wait_written_on(self.node))
                yield
            finally:
                finished.set()
        for thread in threads:
            thread.result()

    @contextlib.contextmanager
    def moving_to(self, node):
        for application in self.applications:
            application.left_at = application.process()
        self.brood("node", "uncordon", node)
        yield
        self.node = node
        self.each(lambda each: each.wait_written_on(node))

    def drain(self, successor):
        with self.moving_to(successor):
            self.brood("node", "drain", self.node)

    def kill_and_return(self, successor):
        """The node comes back with copies that are stale, and have changes that were not saved."""
        node = self.node
        self.brood("node", "cordon", node)
        with self.moving_to(successor):
            for application in self.applications:
                application.killed.add(application.process())
            self.cluster.kill_node(node)
        self.cluster.programs[f"agent-{node}"].end()
        self.cluster.start_agent(int(node.removeprefix("n")))
        wait_until(f"{node} is back", lambda: self.cluster.node(node)["state"] != "lost")


@pytest.fixture(params=["disks", "bucket"])
def store(request, cluster):
    if request.param == "disks":
        yield
        return
    with Rclone(cluster) as bucket:
        bucket.select()
        yield
        assert bucket.objects(), "the bucket has not been used"
        for application in APPLICATIONS:  # their final saves need the bucket
            cluster.run("stop", application)


@pytest.mark.timeout(400)
@pytest.mark.needs("fossil", "redis-server", "redis-check-aof", "redis-cli", "git", "zstd")
@pytest.mark.cluster(kind=ManagedCluster, servers=3)
@pytest.mark.parameters(versions=8)
def test_real_programs_keep_their_files_through_drains_and_lost_nodes(options, cluster, store):
    scenario = Scenario(cluster)
    with scenario.written():
        scenario.drain("n1")
        scenario.kill_and_return("n2")
        scenario.drain("n1")
        # From now on, saves are frequent enough to catch the programs in the middle of a write.
        scenario.each(lambda each: each.apply(interval=SHORT_INTERVAL))
        scenario.each(lambda each: each.examine_new_versions(options.versions))
        scenario.kill_and_return("n3")
        scenario.drain("n2")
    for each in scenario.applications:
        lost = each.check_restored_directories()
        total = sum(map(len, each.acknowledged.values()))
        remark(f"{each.service}: {each.examined} sound directories; {lost} of {total} writes lost")
