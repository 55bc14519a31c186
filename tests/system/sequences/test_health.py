"""Random sequences of ordinary operations and lasting faults, judged by GET /v1/status in both
directions: a lasting difference between specs and processes is reported, and nothing is reported
while there is no fault. A stall of the machine is a fault too, so these tests are run by hand."""

import concurrent.futures
import contextlib
import copy
import errno
import os
import pathlib
import random
import threading
import time

import pytest

from tests.lib.cluster import LEASE_MS, STEADY_LEADER, Cluster
from tests.lib.harness import call, isolate_mounts, kill_all, remark, wait_until
from tests.system.sequences import operations
from tests.system.sequences.driver import Driver, Style
from tests.system.sequences.journal import Journal
from tests.system.sequences.model import NODES, Model, Workload, instance_of
from tests.system.sequences.properties import GOALS, Observation
from tests.system.sequences.test_sequences import judge

REPORT_S = 150  # longer than brood allows any of these differences to last
VICTIM = "victim"
HOST_CODES = {"slow_flushes", "slow_renewals", "server_distant"}  # true of a busy machine

ORDINARY = [
    operations.release,
    operations.undo_a_release,
    operations.canary,
    operations.canary_of_a_per_node_service,
    operations.migration,
    operations.one_off_job,
    operations.scale,
    operations.restart,
    operations.change_a_secret,
    operations.release_while_stopped,
    operations.remove_and_restore,
    operations.release_the_counters,
    operations.drain,
]


class Machines(Cluster):
    """Each program has its own clock, and each node its own small ext4 file system."""

    def __init__(self, *arguments):
        super().__init__(
            *arguments,
            agents=len(NODES),
            server_flags=["--lease-ms", str(LEASE_MS), *STEADY_LEADER],
        )
        assert isolate_mounts(), "cannot create a mount namespace"
        for node in NODES:
            os.mkdir(self.disk(node))
            call("mkfs.ext4", "-q", "-m0", f"{self.disk(node)}.img", "64M")
            self.mount(node)

    def disk(self, node):
        return os.path.join(self.data, f"agent-{node}")

    def mount(self, node):
        call("mount", "-o", "loop,errors=remount-ro", f"{self.disk(node)}.img", self.disk(node))

    def set_clock(self, unit, offset_s):
        path = pathlib.Path(self.directory, f"{unit}.new")
        path.write_text(str(offset_s))
        path.rename(path.with_suffix(".clock"))

    def new_programs(self):
        programs = super().new_programs()
        for program in programs:
            program.environment = {
                "LD_PRELOAD": f"{self.build}/tests/system/partitions/clock.so",
                "BROOD_CLOCK_STEP": f"{self.directory}/{program.name}.clock",
            }
        return programs

    def stop(self):
        try:
            super().stop()
        finally:
            for node in NODES:
                call("umount", "--lazy", self.disk(node))


class Sequence:
    def __init__(self, cluster, seed):
        self.cluster, self.rng = cluster, random.Random(seed)
        self.model, self.journal = Model(has_interludes=False), Journal(cluster.directory)
        self.driver = Driver(cluster, self.journal, counted=seed % 2 == 1)
        self.last, self.steps, self.samples = None, 0, 0

    def problems(self, but=()):
        """The errors and warnings."""
        return [
            each
            for each in self.driver.get("status")["problems"]
            if each["severity"] != "info" and each["code"] not in {*but, *HOST_CODES}
        ]

    @contextlib.contextmanager
    def silence(self, but=()):
        """Fails if a problem is reported at any time during the `with` block."""
        done = threading.Event()

        def watch():
            while not (found := self.problems(but)) and not done.wait(0.02):
                self.samples += 1
            return found

        with concurrent.futures.ThreadPoolExecutor() as pool:
            watcher = pool.submit(watch)
            try:
                yield
            finally:
                done.set()
        assert watcher.result() == [], "false alarms"

    def perform(self, operation, but=()):
        """Performs an ordinary operation, during which only the codes in `but` may be reported."""
        before = copy.deepcopy(self.model)
        for step in operation(self.model, self.rng):
            self.driver.style = Style(*(self.rng.random() < 0.5 for _ in Style._fields))
            print(time.strftime("%T"), step.action)
            self.journal.begin_period()
            with self.silence(but):
                reply = step.action(self.driver)
                self.last = Observation(
                    step, False, before, self.model, reply, self.journal, self.driver, {}
                )
                judge(self.last, invariants=())
                self.driver.counters.call_each()
            before, self.steps = copy.deepcopy(self.model), self.steps + 1

    def await_report(self, code, subject=None):
        def is_reported():
            found = [(each["code"], subject and each["subject"]) for each in self.problems()]
            assert (code, subject) in found, found
            return True

        wait_until(f"{code} is reported", is_reported, REPORT_S, 0.2)

    def crash(self, node):
        """Kills the node's victims. Each of them must run again, or be reported."""
        victims = {each for each in self.journal.alive if each.node == node and VICTIM in each.name}
        assert victims, f"no victim runs on {node}"
        kill_all(each.pid for each in victims)

        def is_accounted_for():
            self.journal.read()
            running = set(map(instance_of, self.journal.ready - victims))
            errors = [each for each in self.problems() if each["severity"] == "error"]
            named = {name for each in errors for name in (each["subject"], *each["children"])}
            for each in victims:
                is_reported = {each.name, each.workload} & named
                assert instance_of(each) in running or is_reported, f"{each} is not in {errors}"
            return True

        wait_until("every missing process is reported", is_accounted_for, REPORT_S, 0.2)

    def await_recovery(self):
        def has_recovered():
            self.journal.read()
            for goal in GOALS:
                goal(self.last)
            assert self.problems() == []
            return True

        wait_until("the cluster has recovered", has_recovered, REPORT_S, 0.2)


# ---------------------------------------------------------------- faults, each with its repair


def full_disk(sequence, node):
    filler = pathlib.Path(sequence.cluster.disk(node), "filler")
    with pytest.raises(OSError) as failure, filler.open("wb", buffering=0) as file:
        while True:
            file.write(bytes(4096))
    assert failure.value.errno == errno.ENOSPC, "the error that ended the writes"
    sequence.await_report("node_condition", node)
    sequence.crash(node)
    filler.unlink()


def read_only_disk(sequence, node):
    cluster, agent = sequence.cluster, sequence.cluster.programs[f"agent-{node}"]
    call("mount", "-o", "remount,abort", cluster.disk(node))  # as after an I/O error
    sequence.await_report("node_condition", node)
    sequence.crash(node)
    agent.stop()
    call("umount", cluster.disk(node))
    cluster.mount(node)
    cluster.start()


def clock_step(sequence, node, unit):
    sequence.cluster.set_clock(
        unit, sequence.rng.choice((-1, 1)) * sequence.rng.choice((1200, 10**7))
    )
    sequence.await_report("node_clock_skew", node)
    sequence.perform(operations.release, but=["node_clock_skew", "server_clock_skew"])
    sequence.crash(node)
    sequence.cluster.set_clock(unit, 0)


def clock_step_on_a_node(sequence, node):
    clock_step(sequence, node, f"agent-{node}")


def clock_step_on_the_leader(sequence, node):
    clock_step(sequence, node, f"server-{sequence.cluster.wait_leader()}")


def hung_job(sequence, node):
    job = {
        "name": "backup",
        "command": ["/bin/sleep", "1000"],
        "schedule": {
            "every_ms": 1000,
            "overlap": sequence.rng.choice(("skip", "queue", "replace")),
        },
        "placement": {"require": [f"node == {node}"]},
    }
    sequence.cluster.put(job, wait=None)
    sequence.await_report("job_overdue", "backup")
    sequence.driver.remove("backup")


FAULTS = [full_disk, read_only_disk, clock_step_on_a_node, clock_step_on_the_leader, hung_job]


def add_victims(model, rng):
    """Each fault gets new victims, because repeated crashes are a problem of their own. The bound
    one cannot fail over, so a broken node causes a lasting difference."""
    victims = {
        model.unique(VICTIM): Workload(model.unique("v"), len(NODES), bound=bound)
        for bound in (False, True)
    }
    yield operations.deploy(model, model.workloads | victims)


def remove_victims(model, rng):
    others = {name: each for name, each in model.workloads.items() if VICTIM not in name}
    yield operations.deploy(model, others)


@pytest.mark.manual
@pytest.mark.root
@pytest.mark.needs("mkfs.ext4")
@pytest.mark.timeout(900)
@pytest.mark.parameters(rounds=1)
@pytest.mark.cluster(kind=Machines)
def test_status_reports_lasting_faults_and_nothing_else(cluster, options):
    sequence = Sequence(cluster, options.seed)
    sequence.driver.counters.release(sequence.model.counter_version)
    sequence.perform(operations.release)
    choices = (ORDINARY + FAULTS) * options.rounds
    for chosen in sequence.rng.sample(choices, len(choices)):
        print(time.strftime("%T"), chosen.__name__)
        if chosen in ORDINARY:
            sequence.perform(chosen)
            continue
        sequence.perform(add_victims)
        chosen(sequence, sequence.rng.choice(NODES))
        sequence.await_recovery()
        sequence.perform(remove_victims)
    remark(f"{sequence.steps} ordinary steps, with {sequence.samples} samples of the status")
