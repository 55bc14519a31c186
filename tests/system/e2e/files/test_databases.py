"""Databases with durable responses lose no acknowledged write. Each is a key behind
database_front.py, on three machines whose disks forget what was not flushed. Visitors write all the
time, while nodes are killed and machines lose power.

`--set durable=false` shows that the test needs durable responses."""

import concurrent.futures
import contextlib
import importlib.util
import itertools
import json
import pathlib
import random
import shutil
import sys
import threading
import types

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import DEADLINE_S, DeadlineExpired, remark, violated, wait_until
from tests.lib.programs import UNREACHABLE, Program, connect, send_request
from tests.lib.s3 import KINDS, Rclone
from tests.system.partitions import machines
from tests.system.product.fleet import new_fleet

FRONT = pathlib.Path(__file__).with_name("database_front.py")
# GDBM does not tolerate `kill -9` during a write, so no write may overlap another's save.
VISITORS = dict.fromkeys(["sqlite-wal", "sqlite-rollback", "lmdb", "redis", "git", "aio"], 2)
VISITORS["gdbm"] = 1
PROXY = "127.0.0.1:8080"
PAUSE_S = 0.2  # of a visitor
PATIENCE_S = 5  # likewise; a machine without power never answers
# By each process before a fault. They take some seconds, after which brood no longer reads a file
# merely because its times are recent.
WRITES = 14


class Database:
    """A key, and the record of the writes that it has acknowledged."""

    def __init__(self, name, slow):
        self.name, self.slow = name, slow
        self.ids = itertools.count()
        self.acknowledged = {}  # the ids, by the node and the identity of the process
        self.struck = set()  # the processes from before the last fault

    def manifest(self, is_durable):
        return {
            "name": self.name,
            "count": "on_demand",
            "command": [sys.executable, "-c", FRONT.read_text(), self.name],
            "ports": {"http": 0},
            "expose": "http",
            **({"isolation": False} if self.name == "aio" else {}),  # the sandbox denies it
            # A periodic save could make up for a write that a response's save has missed.
            "saves": {"durable_responses": is_durable, "interval": "24h"},
        }

    def visit(self, method, path, seconds):
        """Returns None if the proxy reports a failure."""
        with contextlib.closing(connect(PROXY, seconds * self.slow)) as connection:
            host = {"Host": f"alice--{self.name}.localhost"}
            response = send_request(connection, method, path, None, host)
        if response.status not in (200, 502, 503, 504):
            violated(f"{self.name}: {method} {path}: {response.status} {response.text}")
        return response.json if response.status == 200 else None

    def keep_writing(self, finished):
        while not finished.wait(PAUSE_S):
            id = next(self.ids)
            with contextlib.suppress(*UNREACHABLE):
                if process := self.visit("PUT", f"/{id}", PATIENCE_S):
                    self.acknowledged.setdefault(tuple(process), []).append(id)

    def new_process(self):
        """The node of one that has acknowledged enough writes since the last fault, or None."""
        for process, ids in self.acknowledged.copy().items():
            if process not in self.struck and len(ids) >= WRITES:
                return process[0]
        return None

    def count_lost(self):
        required = set().union(*self.acknowledged.copy().values())
        found = wait_until(f"{self.name} is examined", lambda: self.visit("GET", "/", DEADLINE_S))
        return len(required - set(found))


class Scenario:
    """Only one node at a time accepts children, so that every fault strikes all keys."""

    def __init__(self, options, fleet):
        self.fleet, self.dice = fleet, random.Random(options.seed)
        self.machines = [fleet[name] for name in ("m1", "m2", "m3")]
        self.host = first = self.machines[0]
        fleet.init(first)
        for machine in self.machines[1:]:
            machine.set_up("join", "--server", token=first.brood("token", "join", "--server"))
        self.wait_whole()
        lease = f"{int(SHORT_LEASE_MS * fleet.slow)}ms"
        first.brood("cluster", "set", "--lease", lease, "--max-outage", "0")
        for machine in self.machines[1:]:
            first.brood("node", "cordon", machine)
        self.databases = [Database(name, fleet.slow) for name in VISITORS]
        for database in self.databases:
            manifest = json.dumps(database.manifest(options.durable))
            (fleet.workspace / f"{database.name}.json").write_text(manifest)
            first.brood("apply", "-f", f"{database.name}.json")
        # For the proxy and the bucket, which run beside the visitors and never lose power.
        self.outside = types.SimpleNamespace(
            directory=fleet.directory, port=9000, slow=fleet.slow, delay_variables={}
        )
        self.visitors = []

    def get(self, path):
        response = self.host.request("GET", path, seconds=PATIENCE_S * self.fleet.slow)
        assert response.status == 200, response
        return response.json

    def wait(self, what, condition):
        return wait_until(what, condition, DEADLINE_S * self.fleet.slow, 0.1)

    def wait_whole(self):
        def is_whole():
            roles = [server["role"] for server in self.get("/v1/cluster")["servers"]]
            states = [node["state"] for node in self.get("/v1/nodes")["items"]]
            return (
                roles == ["voter"] * 3
                and sum(each in ("ready", "cordoned") for each in states) == 3
            )

        self.wait("all machines take part", is_whole)

    @contextlib.contextmanager
    def visited(self):
        servers = ",".join(f"https://{each.address}:{machines.HTTP_PORT}" for each in self.machines)
        command = [self.fleet.brood, "--server", servers, "proxy", "--listen", PROXY]
        proxy = Program(self.outside, "proxy", command)
        ca = shutil.copy(self.host.home / "agent/tls/ca.pem", self.fleet.workspace)
        proxy.environment = {"BROOD_CACERT": ca, "BROOD_TOKEN": self.fleet.token}
        finished = threading.Event()
        databases = [each for each in self.databases for _ in range(VISITORS[each.name])]
        with contextlib.ExitStack() as stack:
            pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(databases)))
            stack.callback(proxy.start().end)
            stack.callback(finished.set)
            self.wait("the proxy serves", lambda: "serving HTTP" in proxy.log_text())
            self.visitors = [pool.submit(each.keep_writing, finished) for each in databases]
            self.wait_written()
            yield
        for visitor in self.visitors:
            visitor.result()

    def wait_written(self):
        def has_written(database):
            for visitor in filter(concurrent.futures.Future.done, self.visitors):
                violated(str(visitor.exception()))
            return database.new_process()

        for each in self.databases:
            try:
                node = self.wait(f"a new process of {each.name} writes", lambda: has_written(each))
            except DeadlineExpired:  # perhaps because its files are damaged
                print(self.host.inspect("logs", f"{each.name}/alice").stdout[-3000:])
                raise
            assert node == self.host.name, each.name

    def check(self):
        """Call it after a fault has ended all processes."""
        self.wait_written()
        lost = {each.name: count for each in self.databases if (count := each.count_lost())}
        if lost:
            violated(f"acknowledged writes are lost: {lost}")

    def select(self, bucket):
        options = ["--files-access-key-id", bucket.access_key_id, "--files-secret-file", "-"]
        self.host.brood(
            "cluster", "set", "--files-store", bucket.url, *options, stdin=bucket.secret
        )
        self.wait(
            "the versions have moved",
            lambda: not self.get("/v1/cluster")["files_store"]["migrating"],
        )

    # ------------------------------------------------------------ faults

    def expect_new_processes(self):
        for database in self.databases:
            database.struck = set(database.acknowledged)

    def fail_over(self, strike, revive):
        """The keys have to come from the store, or from a copy that an earlier fault has left."""
        victim = self.host
        self.host = self.dice.choice([each for each in self.machines if each is not victim])
        self.host.brood("node", "cordon", victim)
        self.host.brood("node", "uncordon", self.host)
        self.expect_new_processes()
        strike(victim)
        self.check()
        revive(victim)
        self.wait_whole()

    def kill_node(self):
        def kill(machine):
            machine.note("systemctl kill --signal=KILL brood-agent")
            machines.destroy(f"{machine.cgroup}/agent")
            machine.units["agent"].wait()

        self.fail_over(kill, lambda machine: machine.start_units())

    def cut_power_of_one(self):
        self.fail_over(lambda machine: machine.power_off(), lambda machine: machine.boot())

    def cut_power_of_all(self):
        """The keys start beside copies that have lost writes. The machines are cut at once, so
        that no server has time to flush."""
        self.expect_new_processes()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda machine: machine.power_off(), self.machines))
        for machine in self.machines:
            machine.boot()
        self.wait_whole()
        self.check()

    def inflict_faults(self, rounds):
        for _ in range(rounds):
            faults = [self.kill_node, self.cut_power_of_one, self.cut_power_of_all]
            for fault in self.dice.sample(faults, len(faults)):
                fault()


def case(kind, rounds, *marks):
    parameters = pytest.mark.parameters(rounds=rounds, durable=True)
    return pytest.param(kind, marks=[parameters, *marks], id=f"{kind.__name__}-{rounds}")


@pytest.mark.root
@pytest.mark.timeout(900)
@pytest.mark.needs("git", "redis-server", "redis-check-aof")
@pytest.mark.parametrize(
    "kind", [case(Rclone, 1), *(case(kind, 3, pytest.mark.search) for kind in KINDS)]
)
def test_databases_lose_no_acknowledged_write_with_either_store(options, directory, kind):
    if not all(map(importlib.util.find_spec, ("lmdb", "_gdbm"))):
        pytest.skip("python3-lmdb or python3-gdbm is not installed")
    if options.sanitizers:
        pytest.skip("the machines preload a library, which ASan does not allow")
    with new_fleet(options, directory, 1 << 30) as fleet:
        scenario = Scenario(options, fleet)
        bucket = kind(scenario.outside, host=f"{machines.NET}.{machines.OBSERVER}")
        with scenario.visited():
            scenario.inflict_faults(options.rounds)
            with bucket:
                scenario.select(bucket)
                scenario.inflict_faults(options.rounds)
                assert bucket.objects(), "the bucket has not been used"
    counts = [
        f"{each.name} {sum(map(len, each.acknowledged.values()))}" for each in scenario.databases
    ]
    remark(f"acknowledged writes, none lost: {', '.join(counts)}")
