"""What the user has asked for, and may therefore expect. The model never reads brood's state, and
does not know how a request is sent, so all equivalent requests must have the same result."""

import dataclasses
import hashlib
import typing

from tests.system.product.journal import NO_KEY

NO_SECRET = "-"
MIGRATION = "migrate"  # the job that precedes each version of `web`
ANY = "*"  # in a collection of names or labels

# The on-demand services. The first three keep notes in files. The first has local files, the
# second saves them as by default, and the third also has durable responses.
NOTES, DRAFTS, LEDGERS, COUNTER = SERVICES = "notes", "drafts", "ledgers", "counter"
SAVED = DRAFTS, LEDGERS


class Workload(typing.NamedTuple):
    """A manifest entry. Its name contains no hyphen. By default, the entry is the shortest one."""

    version: str  # also selects the behaviour: see recorder.c
    count: int | str | None = None  # None is written as `count: 1`, or not at all
    application: str = "shop"
    max_parallel: int | None = None  # a number adds an update policy, `ready` and `reload`
    note: str | None = None  # metadata, which changes without a restart
    canary: int = 0
    unavailable_node: str | None = None  # it requires this node, and has a short deadline
    migration_node: str | None = None  # likewise, for its migration
    bound: bool = False  # to its data
    uses_secret: bool = False  # that of its application
    stable_ms: int = 0  # of the update policy
    readme: str | None = None  # is not part of the entry, and so changes only the commit

    @property
    def budget(self):
        """How many instances may be down at a time."""
        return {None: 1, 0: float("inf")}.get(self.max_parallel, self.max_parallel)


class Service(typing.NamedTuple):
    """The manifest of an on-demand service. By default, it is the shortest one."""

    version: str
    idle_ms: int | None = None
    is_hurried: bool = False  # it has an update policy that does not wait
    artifact: str | None = None  # the checksum of a pushed file
    has_source: bool = False  # it runs in an uploaded directory
    image: str | None = None  # the checksum of a pushed image that has the program


class Target(typing.NamedTuple):
    """A name or a key that users visit. The beginning of a key says how it is used:

    busy     gets requests during every step, as does `web`
    lazy     likewise, but is a counter that stores its count only in a hand-off
    drowsy   gets a request at about the time when it falls asleep
    sleeper  is put to sleep after each visit, as is the counter `timer`, which has alarms
    payer    is a busy counter that sends a message with each addition
    payee    gets these messages, which wake it after each visit"""

    service: str
    key: str = NO_KEY

    def __str__(self):
        return self.service if self.key == NO_KEY else f"{self.service}/{self.key}"

    @property
    def labels(self):
        """The words by which a Step can refer to it. "calls" need a commit, and "pages" do not."""
        kind = "calls" if self.service in (COUNTER, LEDGERS) else "pages"
        return {ANY, kind, self.service, str(self)}


WEB, TIMER = Target("web"), Target(COUNTER, "timer")
PAYER, PAYEE = Target(COUNTER, "payer"), Target(COUNTER, "payee")
FIRST_KEYS = [
    *(Target(NOTES, key) for key in ("busy", "drowsy", "sleeper1", "sleeper2", "sleeper3")),
    *(Target(service, key) for service in SAVED for key in ("busy", "sleeper1")),
    *(Target(COUNTER, key) for key in ("busy", "lazy", "sleeper1", "sleeper2")),
    TIMER,
    PAYER,
    PAYEE,
]


def empty(kind):
    return dataclasses.field(default_factory=kind)


@dataclasses.dataclass
class Model:
    workloads: dict = empty(dict)  # by name
    services: dict = empty(dict)  # on-demand services, by name
    keys: list = empty(list)  # of Target
    secrets: dict = empty(dict)  # the value, by application
    migration: str | None = None  # the version of the job that was applied last
    stopped: set = empty(set)  # names of workloads and services
    # Unfinished releases, which have reached one instance: the version, by the workload's name.
    trials: dict = empty(dict)
    waiting: set = empty(set)  # workloads whose release cannot begin
    idle_ms: int | None = None  # what releases of on-demand services usually set
    is_night: bool = False  # nobody uses a key, and all keys are asleep
    has_set_aside: bool = False  # a message that crashes PAYEE

    servers: list = empty(list)  # names of machines; each is a node too
    plain_nodes: list = empty(list)
    removed: list = empty(list)  # machines that still have their disks
    blank: list = empty(list)  # machines that have run `brood leave`
    have_left: set = empty(set)  # the same, including those that have joined again
    # By machine, why it runs no process: "drained", "shut down" or "lost".
    vacant: dict = empty(dict)
    # By machine, a lasting fault that leaves its processes running: "low disk", "broken disk",
    # "wrong clock" or "blocked raft".
    faults: dict = empty(dict)

    days_off: int = 0  # how far the date of the daemons is ahead of that of the programs

    situations: list = empty(list)  # the operations in progress, the outermost first
    serial: int = 0
    machine_count: int = 0

    def unique(self, prefix):
        self.serial += 1
        return f"{prefix}{self.serial}"

    def new_machine(self):
        if self.blank:
            return self.blank.pop()
        self.machine_count += 1
        return f"m{self.machine_count}"

    @property
    def members(self):
        return self.servers + self.plain_nodes

    @property
    def nodes(self):
        """The machines that run processes."""
        return [name for name in self.members if name not in self.vacant]

    @property
    def sound_servers(self):
        """The servers that users and operators can rely on."""
        unsound = self.faults.keys() | {name for name, why in self.vacant.items() if why == "lost"}
        return [name for name in self.servers if name not in unsound]

    @property
    def targets(self):
        """Everything that should be served."""
        keys = [key for key in self.keys if key.service in self.services.keys() - self.stopped]
        return [WEB] * bool(self.instances(WEB.service)) + keys

    def changed(self, name, **fields):
        """Returns a copy of the workloads in which one differs."""
        return self.workloads | {name: self.workloads[name]._replace(**fields)}

    def secret(self, name):
        workload = self.workloads[name]
        return self.secrets[workload.application] if workload.uses_secret else NO_SECRET

    def rotate(self, application, kind="secret"):
        """Gives the application a new value, KIND.APPLICATION.SERIAL, and returns it."""
        self.secrets[application] = self.unique(f"{kind}.{application}.")
        return self.secrets[application]

    def migrate(self, workloads):
        """Records an apply of these workloads, and returns the runs that it should cause."""
        former, self.migration = self.migration, migration_of(workloads)
        return [] if self.migration == former else [(self.migration, self.secrets["shop"])]

    def instances(self, name):
        """The names of the processes that a workload should have."""
        workload = self.workloads.get(name)
        if workload is None or name in self.stopped:
            return []
        if workload.count == "per_node":
            return [f"{name}-{node}" for node in self.nodes]
        return [f"{name}-{i}" for i in range(1 if workload.count is None else workload.count)]

    def wants(self, process):
        name = process.workload
        return (
            instance_of(process) in self.instances(name)
            and process.version in (self.workloads[name].version, self.trials.get(name))
            and process.secret == self.secret(name)
            and process.node in self.nodes
        )

    def excuse(self, target, home):
        """Why a fault or the documentation allows a visit to fail, or None. `home` is the machine
        on which the key has last run."""
        if target.service == NOTES and home and home not in self.nodes:
            return f"its files are on {home}, which is {self.vacant.get(home, 'removed')}"
        if target.service in (NOTES, *SAVED) and self.faults.get(home) == "broken disk":
            return f"its files are on the broken disk of {home}"
        return None


def migration_of(workloads):
    """The version of the job that an apply of these workloads contains."""
    return f"job{workloads['web'].version}"


def commit_of(workloads):
    """The commit of a repository with these workloads."""
    return hashlib.sha256(repr(sorted(workloads.items())).encode()).hexdigest()[:40]


def instance_of(process):
    """The name that the process would have if its workload had a count."""
    return process.name if process.name != process.workload else f"{process.name}-0"


class Call(typing.NamedTuple):
    """A call of a method of the Driver."""

    method: str
    arguments: tuple
    keywords: dict

    def __call__(self, driver):
        return getattr(driver, self.method)(*self.arguments, **self.keywords)


def call(method, *arguments, **keywords):
    return Call(method, arguments, keywords)


def brood(command, *arguments, **keywords):
    """A command that the operator runs, such as brood("node cordon", "m1")."""
    return call("cli", [*command.split(), *map(str, arguments)], **keywords)


@dataclasses.dataclass
class Step:
    """One request or fault, and what is expected of it beyond the change of the model. `restarts`
    and `may_stop` contain names of workloads, instances or machines. `may_fail`, `avoids` and
    `discards` contain labels of targets; the first may also name machines."""

    action: Call
    # A key of properties.RESPONSES, or a tuple of those that are right. None if it is no request.
    outcome: str | tuple | None = "succeeded"
    again: str | None = None  # the outcome of a repetition; None if that would be a new operation
    is_fault: bool = False  # calls and writes may fail during it, and visits soon after it
    waits: bool = True  # the effect is complete when the action returns
    budgeted: bool = True
    resumable: bool = False  # a client that loses its server can send it again for the same answer
    restarts: typing.Collection = ()  # their processes must be replaced
    reloads: typing.Collection = ()  # their processes must reload
    may_stop: typing.Collection = ()  # their processes may be replaced, even repeatedly
    runs: typing.Collection = ()  # the (version, secret) of each job that must run once
    attempts: dict | None = None  # the workloads of a failing release, whose budgets also apply
    may_fail: typing.Collection = ()  # requests to these, or through these machines
    avoids: typing.Collection = ()  # these get no requests during the step
    discards: typing.Collection = ()  # likewise, and their data is deleted or may be lost
    # The machines that may be lost, and with them the drafts that they have not saved yet.
    loses: typing.Collection = ()
    rewinds: bool = False  # the servers return to an older state, and so may forget releases
    reports: typing.Collection = ()  # codes of the problems that the step is meant to raise
