"""The life of a secured cluster: random operations and faults, each during a rollout and a stream
of writes. After each of them:

- no name has run twice, and no daemon has crashed;
- every write that the newest era has acknowledged is there;
- no removed machine is listed, and no server accepts its credentials;
- the cluster converges, with no commands but those of the guides.

The seed determines the steps, but not their timing. `--set only=NAME,NAME` selects operations."""

import collections
import itertools
import json
import pathlib
import random
import re
import threading
import time

import pytest

from tests.lib import harness
from tests.system.lifecycle.fleet import Credentials, Fleet
from tests.system.partitions import machines

SERVERS, NODES, REPLICAS = 3, 2, 4
CONVERGENCE_S = 120
HOUR_S, DAY_S = 3600, 86400
EXIT_TIMED_OUT, EXIT_REMOVED = 7, 78
RECORD = json.dumps({"address": "192.0.2.1", "ttl_ms": DAY_S * 1000})


class Life:
    """The operator, and what they know about the cluster."""

    def __init__(self, fleet, seed):
        self.fleet = fleet
        self.random = random.Random(seed)
        self.servers = []  # of the newest era; each is a node too
        self.nodes = []
        self.blank = []  # they have run `brood leave`
        self.removed = []  # they still have their disks
        self.stolen = []  # the Credentials of all that were ever removed
        self.date_s = 0  # how far the correct time is ahead of the real one
        self.release = 0
        self.acknowledged = set()
        self.writing = threading.Lock()
        self.finished = threading.Event()

    @property
    def members(self):
        return self.servers + self.nodes

    @property
    def admin(self):
        return next(server for server in self.servers if server.is_on)

    def wait(self, what, condition):
        return harness.wait_until(what, condition, CONVERGENCE_S * self.fleet.slow, every=0.5)

    def pause(self):
        """Lets a fault last for a moment, or for longer than a lease."""
        time.sleep(self.random.choice([0.2, 3, 12]))

    # ------------------------------------------------------------ the load

    def keep_writing(self):
        for number in itertools.count():
            if self.finished.wait(0.5):
                return
            with self.writing:
                running = [server for server in self.servers if server.is_on]
                if not running:
                    continue
                request = ["PUT", f"/v1/names/write-{number}", RECORD]
                done = running[number % len(running)].attempt("cluster", "api", *request)
                if done.returncode == 0:
                    self.acknowledged.add(f"write-{number}")

    def begin_rollout(self):
        self.release += 1
        spec = self.fleet.witness_spec("web", "beat=200", count=REPLICAS)
        spec["env"] = {"RELEASE": str(self.release)}
        spec["secrets"] = {"PASSWORD": "only-an-example"}
        manifest = {"children": [spec], "update": {"max_parallel": 1, "stable_ms": 1500}}
        self.admin.brood("apply", "--no-wait", "-f", "-", stdin=json.dumps(manifest))

    # ------------------------------------------------------------ the properties

    def has_all_machines(self):
        servers = self.admin.get("cluster")["servers"]
        reached = {server["http"].split(":")[0] for server in servers if server["reachable"]}
        assert reached == {server.address for server in self.servers}
        assert [server["role"] for server in servers] == ["voter"] * SERVERS
        states = {name: node["state"] for name, node in self.admin.items("nodes").items()}
        assert states == {member.name: "ready" for member in self.members}, "nodes"
        return True

    def resume_suspected_release(self):
        """A rollout pauses on purpose if two nodes go down while they run its release."""
        for rollout in self.admin.get("rollouts")["items"]:
            if rollout["state"] == "paused" and rollout["halt"] == "nodes_lost":
                self.fleet.note(f"  {rollout['id']} is resumed")
                self.admin.brood("rollout", "resume", rollout["id"])

    def runs_the_release(self):
        self.resume_suspected_release()
        releases = []
        for pid in harness.processes_of(self.fleet.witness_dir):
            environment = pathlib.Path(f"/proc/{pid}/environ").read_text()
            releases += re.findall(r"\bRELEASE=(\d+)", environment)
        assert releases == [str(self.release)] * REPLICAS, "the running releases"
        return True

    def is_healthy(self):
        """This also shows that root on every server can use the command line."""
        self.resume_suspected_release()
        return all(server.brood("status") for server in self.servers)

    def check(self):
        self.wait("all machines are back", self.has_all_machines)
        self.wait("the rollout is done", self.runs_the_release)
        self.wait("the cluster is healthy", self.is_healthy)
        self.fleet.check_witness_logs()
        acknowledged = self.acknowledged.copy()
        missing = acknowledged - self.admin.items("names").keys()
        assert not missing, f"lost writes: {sorted(missing)}"
        assert self.admin.items("machines").keys() == {member.name for member in self.members}
        for credentials, server in itertools.product(self.stolen, self.servers):
            assert not credentials.accepted_by(server), f"{server} accepts {credentials.name}"
        for log in pathlib.Path(self.fleet.directory).glob("m*.log"):
            assert not re.search(r"unit: exit code 1\d\d|trace of .* on SIG", log.read_text()), log

    # ------------------------------------------------------------ parts of operations

    def join(self, machine, group):
        role = ["--server"] if group is self.servers else []
        self.fleet.note(f"  {machine} joins {' '.join(role)}")
        machine.set_up("join", *role, token=self.admin.brood("token", "join", *role))
        group.append(machine)

    def fill_up(self):
        for group, wanted in ((self.servers, SERVERS), (self.nodes, NODES)):
            while len(group) < wanted:
                machine = self.blank.pop() if self.blank else self.fleet.add_machine()
                machine.set_clock(self.date_s)
                self.join(machine, group)

    def create(self):
        self.servers.append(self.fleet.add_machine())
        self.admin.set_up("init", "--cluster", "life")
        self.wait("the first node has registered", lambda: self.admin.items("nodes"))
        self.fill_up()
        self.wait("all machines have joined", self.has_all_machines)
        # Otherwise the check of removed machines could not fail.
        accepted = Credentials(self.admin).accepted_by(self.admin)
        assert sorted(accepted) == ["agent", "server", "token"]

    def remove(self, victims, *flags):
        self.fleet.note(f"  machine rm {victims} {' '.join(flags)}")
        had_the_rollout = self.servers[0] in victims
        self.stolen += map(Credentials, victims)
        for group in (self.servers, self.nodes):
            group[:] = [machine for machine in group if machine not in victims]
        self.wait("there is a leader", lambda: self.admin.items("nodes"))
        if had_the_rollout:  # it would pause when its token ends
            self.begin_rollout()
        self.admin.brood("machine", "rm", *victims, *flags)
        self.removed += victims

    def leave(self, machine, *flags):
        self.fleet.note(f"  {machine} leaves")
        machine.stop("agent")
        machine.stop("server")
        machine.brood("leave", "--dir", machine.home, *flags)
        machine.enabled = []
        self.removed.remove(machine)
        self.blank.append(machine)

    def power_off(self, victims):
        self.fleet.note(f"  {victims} lose power")
        for machine in victims:
            machine.power_off()

    def boot(self, victims):
        self.fleet.note(f"  {victims} boot")
        for machine in self.random.sample(victims, len(victims)):
            machine.boot()
            time.sleep(self.random.random())

    def await_exit(self, machine):
        self.wait(f"the server of {machine} has exited", lambda: not machine.runs("server"))
        assert machine.units["server"].returncode == EXIT_REMOVED

    def some(self, group, least=1):
        return self.random.sample(group, self.random.randint(least, len(group)))


def retire(life):
    machine = life.random.choice(life.members)
    life.remove([machine])
    if "server" in machine.enabled:
        life.await_exit(machine)
    life.leave(machine)


def lose_a_machine(life):
    machine = life.random.choice(life.members)
    life.power_off([machine])
    life.pause()
    life.wait("it is missed", lambda: life.admin.get(f"nodes/{machine}")["state"] != "ready")
    life.remove([machine], "--dead")


def boot_removed_machines(life):
    if not life.removed:
        lose_a_machine(life)
        life.fill_up()
    returning = life.some(life.removed)
    life.boot(returning)
    life.pause()
    life.check()
    life.leave(returning.pop(), "--force")
    life.power_off(returning)


def cut_the_power(life):
    victims = life.some(life.members)
    life.power_off(victims)
    life.pause()
    life.boot(victims)


def stay_off_for_weeks(life):
    life.power_off(life.members)
    life.date_s += life.random.choice([16, 35, 400]) * DAY_S
    for machine in life.fleet.machines:
        machine.set_clock(life.date_s)
    life.boot(life.members)


def step_a_clock(life):
    machine = life.random.choice(life.members)
    error_s = life.random.choice([-1, 1]) * life.random.choice([600, 2 * HOUR_S, 40 * DAY_S])
    life.fleet.note(f"  the clock of {machine} is off by {error_s} s")
    machine.set_clock(life.date_s + error_s)
    if life.random.random() < 0.5:
        cut_the_power(life)
    life.pause()
    life.wait("all machines work despite the clock", life.has_all_machines)
    machine.set_clock(life.date_s)


def change_addresses(life):
    victims = [life.random.choice(life.servers), *life.some(life.nodes, least=0)]
    life.power_off(victims)
    for machine in victims:
        machine.address = life.fleet.new_address()
    life.pause()
    life.boot(victims)


def rotate_the_ca(life):
    absent = life.some(life.nodes, least=0)[:1]
    life.power_off(absent)
    for _ in range(life.random.randint(1, 2)):
        life.admin.brood("cluster", "rotate-ca")
    life.boot(absent)


def rotate_the_key(life):
    def first_keys():
        return {(server.home / "secrets.key").read_text().split()[0] for server in life.servers}

    former = first_keys()
    done = life.admin.attempt("cluster", "rotate-key", f"--timeout={life.random.randint(1, 3)}s")
    assert done.returncode in (0, EXIT_TIMED_OUT), done.stderr
    cut_the_power(life)
    life.wait("it is done", lambda: not life.admin.get("cluster")["key_rotation"]["rotating"])
    assert not first_keys() & former


def recover(life):
    """Two servers are lost. They are removed, or they boot together and have a majority."""
    survivor, *lost = life.random.sample(life.servers, SERVERS)
    life.power_off(lost)
    survivor.stop("server")
    with life.writing:
        life.servers[:] = [survivor]
        survivor.brood("server", "recover", "--data-dir", survivor.home / "server", "--yes")
        survivor.start_units()
        life.wait("the recovered server leads", lambda: survivor.items("nodes"))
        # Only what this server had stored belongs to the new era.
        life.acknowledged &= survivor.items("names").keys()
    life.pause()
    if life.random.random() < 0.4:
        life.remove(lost, "--dead")
    else:
        life.boot(lost)
        for machine in lost:
            life.await_exit(machine)
        for machine in lost:
            life.join(machine, life.servers)
    life.begin_rollout()
    survivor.brood("node", "confirm-list")
    survivor.brood("token", "confirm")


OPERATIONS = [
    retire,
    lose_a_machine,
    boot_removed_machines,
    cut_the_power,
    stay_off_for_weeks,
    step_a_clock,
    change_addresses,
    rotate_the_ca,
    rotate_the_key,
    recover,
]


def live(life, operations, seconds):
    """Returns how often each operation was done. Each round has all of them."""
    counts = collections.Counter()
    remaining = []
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if not remaining:
            remaining = life.random.sample(operations, len(operations))
        operation = remaining.pop()
        life.random.shuffle(life.servers)
        life.fleet.note(f"{operation.__name__}: servers {life.servers}, nodes {life.nodes}")
        life.begin_rollout()
        operation(life)
        life.fill_up()
        life.check()
        counts[operation.__name__] += 1
    return counts


@pytest.mark.manual
@pytest.mark.timeout(1800)
@pytest.mark.parameters(minutes=20, only="")
def test_a_cluster_survives_a_random_life(options, directory):
    if reason := machines.why_not():
        pytest.skip(reason)
    by_name = {operation.__name__: operation for operation in OPERATIONS}
    chosen = [by_name[name] for name in options.only.split(",") if name] or OPERATIONS
    life = Life(Fleet(options, directory), options.seed)
    writer = threading.Thread(target=life.keep_writing, daemon=True)
    try:
        life.create()
        life.begin_rollout()
        life.check()
        writer.start()
        counts = live(life, chosen, options.minutes * 60)
        assert writer.is_alive() and life.acknowledged
    except Exception:
        for server in life.servers:
            done = server.attempt("status")
            life.fleet.note(f"status on {server}:\n{done.stdout}{done.stderr}")
        raise
    finally:
        life.finished.set()
        machines.destroy(life.fleet.cgroup)
    harness.remark(f"{len(life.acknowledged)} writes, {life.release} releases, {dict(counts)}")
