"""What the user has asked for, and may therefore expect. The model never reads brood's state, and
does not know how a request is sent, so all equivalent requests must have the same result."""

import dataclasses
import hashlib
import typing

NODES = ("n1", "n2", "n3")
OWNER = "git:shop"
NO_SECRET = "-"


class Workload(typing.NamedTuple):
    """A manifest entry. Its name contains no hyphen."""

    version: str  # also selects the behaviour: see recorder.c
    count: int | str | None = None  # None is written as `count: 1`, or not at all
    supervisor: str = "shop"
    max_parallel: int | None = 1  # None: there is no update policy
    note: str = "none"  # metadata, which changes without a restart
    canary: int = 0
    unavailable_node: str | None = None  # it requires this node, and has a short deadline
    after: str | None = None  # the job that must complete first
    bound: bool = False  # to its data
    uses_secret: bool = False  # that of its application

    @property
    def is_job(self):
        return self.version.startswith("job")

    @property
    def budget(self):
        """How many instances may be down at a time."""
        return {None: 1, 0: float("inf")}.get(self.max_parallel, self.max_parallel)


@dataclasses.dataclass
class Model:
    workloads: dict = dataclasses.field(default_factory=dict)  # by name
    secrets: dict = dataclasses.field(default_factory=dict)  # the value, by application
    stopped: set = dataclasses.field(default_factory=set)  # names of workloads
    drained: set = dataclasses.field(default_factory=set)  # names of nodes, including lost ones
    # Unfinished releases, which have reached one instance: the version, by the workload's name.
    trials: dict = dataclasses.field(default_factory=dict)
    waiting: set = dataclasses.field(default_factory=set)  # workloads whose release cannot begin
    counter_version: str = "v0"  # of the on-demand service, which is not among the workloads
    has_interludes: bool = True  # operations may be interrupted by others, including faults
    serial: int = 0

    def unique(self, prefix):
        self.serial += 1
        return f"{prefix}{self.serial}"

    def changed(self, name, **fields):
        """Returns a copy of the workloads in which one differs."""
        return self.workloads | {name: self.workloads[name]._replace(**fields)}

    def secret(self, name):
        workload = self.workloads[name]
        return self.secrets[workload.supervisor] if workload.uses_secret else NO_SECRET

    def rotate(self, application, kind="secret"):
        """Gives the application a new value, KIND.APPLICATION.SERIAL, and returns it."""
        self.secrets[application] = self.unique(f"{kind}.{application}.")
        return self.secrets[application]

    def instances(self, name):
        """The names of the processes that a workload should have."""
        workload = self.workloads.get(name)
        if workload is None or workload.is_job or name in self.stopped:
            return []
        if workload.count == "per_node":
            return [f"{name}-{node}" for node in NODES if node not in self.drained]
        return [f"{name}-{i}" for i in range(1 if workload.count is None else workload.count)]

    def wants(self, process):
        name = process.workload
        return (
            instance_of(process) in self.instances(name)
            and process.version in (self.workloads[name].version, self.trials.get(name))
            and process.secret == self.secret(name)
            and process.node not in self.drained
        )


def commit_of(workloads):
    """The commit of a repository with these workloads."""
    return hashlib.sha256(repr(sorted(workloads.items())).encode()).hexdigest()[:40]


def instance_of(process):
    """The name that the process would have if its workload had a count."""
    return process.name if "-" in process.name else f"{process.name}-0"


@dataclasses.dataclass
class Step:
    """One request or fault, and what is expected of it beyond the change of the model. `restarts`
    and `may_stop` contain names of workloads, instances or nodes."""

    action: typing.Callable  # is called with the Driver
    outcome: str | None = "succeeded"  # a key of properties.RESPONSES; None for a fault
    again: str | None = None  # the outcome of a repetition; None if that would be a new operation
    waits: bool = True  # the effect is complete when the action returns
    budgeted: bool = True
    resumable: bool = True  # a client that loses its server can send it again for the same answer
    restarts: typing.Collection = ()  # their processes must be replaced
    reloads: typing.Collection = ()  # their processes must reload
    may_stop: typing.Collection = ()  # their processes may be replaced, even repeatedly
    runs: typing.Collection = ()  # the (version, secret) of each job that must run once
    attempts: dict | None = None  # the workloads of a failing release, whose budgets also apply
