"""What the operator does. Like a load, each operation has `draw` and `perform`. The residents'
data is audited after every step, so an operation checks only what it alone can know."""

import contextlib
import time
import typing

from tests.system.pressure.loads import Load
from tests.system.pressure.properties import Property, require
from tests.system.pressure.service import Service
from tests.system.pressure.setting import ROOM, SITE

STALL_S = 4


def prepare(cluster, are_asleep):
    """Wakes as many of the residents as there are places, or puts all to sleep."""
    cluster.service.audit(cluster.residents)
    cluster.service.put_to_sleep(cluster.residents * are_asleep)


class Launch(typing.NamedTuple):
    """Deploys another service, whose first users arrive at once."""

    defect: str = ""
    stalled_server: int | None = None

    @staticmethod
    def draw(dice, setting):
        stalled_server = dice.choice((None, *range(setting.machines)))
        if setting.machines == 1:
            stalled_server = None  # the CLI would rightly say that it can reach no server
        return Launch(dice.choice(("", "", "", "", "crash")), stalled_server)

    def perform(self, cluster):
        service = Service(cluster, cluster.service.unique("new"), cluster.setting)
        with contextlib.ExitStack() as stack:
            if self.stalled_server is not None:
                stack.enter_context(cluster.server_stalled(self.stalled_server, STALL_S))
            if service.release(defect=self.defect):
                service.new_keys("first", len(cluster.machines), Property.TRUTH)
        service.brood("rm", "--purge", service.name)


class Release(typing.NamedTuple):
    """One whose defect does not show at the start is used for a while, and then repaired."""

    defect: str = ""
    are_asleep: bool = False
    messages: int = 0  # that are sent to a release with a typo

    @staticmethod
    def draw(dice, setting):
        defect = dice.choice(["", "crash", "damage"] + ["typo"] * 2 * (setting.kind == ROOM))
        return Release(defect, dice.random() < 0.5, dice.choice((3, 40)) * (defect == "typo"))

    def perform(self, cluster):
        service = cluster.service
        prepare(cluster, self.are_asleep)
        # The default would end before the damaging or the slow program has shown its defect.
        has_succeeded = service.release(*["--stable=10s"] * self.crashes, defect=self.defect)
        require(not (has_succeeded and self.crashes), Property.TRUTH, "the release has succeeded")
        if has_succeeded and self.defect:
            Load("visit", "message", messages=self.messages).use(service, *cluster.residents[:2])
            time.sleep(3 + cluster.setting.start_s)
            service.release()

    @property
    def crashes(self):
        return self.defect in ("crash", "damage")


class Rollback(typing.NamedTuple):
    """A pipeline applies a release, and then some commits that change nothing in it."""

    commits: int = 0
    are_asleep: bool = False

    @staticmethod
    def draw(dice, setting):
        return Rollback(dice.choice((0, 0, 1, 25)), dice.random() < 0.5)

    def perform(self, cluster):
        service = cluster.service
        service.release()
        former, version = service.version, service.unique("v")
        for _ in range(1 + self.commits):
            service.release(f"--git-sha={service.unique('abcdef0')}", version=version)
        prepare(cluster, self.are_asleep)
        code, output = service.brood("rollback", f"{service.name}app")
        require(code == 0, Property.RETENTION, f"the rollback exits with {code}: {output}")
        service.version = former


class SetSecret(typing.NamedTuple):
    is_mistyped: bool = False
    are_asleep: bool = False

    @staticmethod
    def draw(dice, setting):
        return SetSecret(dice.random() < 0.5, dice.random() < 0.5)

    def perform(self, cluster):
        service = cluster.service

        def set_to(value):
            return service.brood("secret", "set", service.name, "PASSWORD", stdin=value)[0] == 0

        require(set_to(service.unique("password")), Property.TRUTH, "a good value has failed")
        prepare(cluster, self.are_asleep)
        if self.is_mistyped and set_to("mistyped"):
            service.read(cluster.residents[0], Property.TRUTH)
        require(set_to(service.unique("password")), Property.TRUTH, "a good value has failed")


class Prune(typing.NamedTuple):
    """A pipeline omits the service by mistake, and somebody notices that later."""

    seconds: int = 0
    are_asleep: bool = False

    @staticmethod
    def draw(dice, setting):
        return Prune(dice.choice((0, 20)), dice.random() < 0.5)

    def perform(self, cluster):
        service = cluster.service
        prepare(cluster, self.are_asleep)
        service.apply([], "--prune", "--allow-empty")
        time.sleep(self.seconds)
        service.release(version=service.version)


class RemoveKey(typing.NamedTuple):
    """Without --purge, and by mistake."""

    is_asleep: bool = False

    @staticmethod
    def draw(dice, setting):
        return RemoveKey(dice.random() < 0.5)

    def perform(self, cluster):
        service = cluster.service
        keys = service.new_keys("user", 1)
        service.put_to_sleep(keys * self.is_asleep)
        name = f"{service.name}/{keys[0]}"
        _, output = service.brood("rm", name)
        require(f"brood rollback {name}" in output, Property.RETENTION, f"rm says: {output}")
        code, output = service.brood("rollback", name)
        require(code == 0, Property.RETENTION, f"the key does not return: {output}")
        service.audit(keys)


class BrowseVersions(typing.NamedTuple):
    """Restores earlier versions to look for something, and then returns to the newest files."""

    restores: int = 1

    @staticmethod
    def draw(dice, setting):
        return BrowseVersions(dice.choice((1, 2, 6))) if setting.kind == SITE else None

    def perform(self, cluster):
        service, key = cluster.service, cluster.service.unique("user")
        name = f"{service.name}/{key}"

        def write_version():
            """Returns the numbers of all versions, the newest first."""
            service.insist(key, Property.RECOVERY)
            service.put_to_sleep([key])
            return cluster.admin.brood("files", "ls", name, "-o", "name").split()

        for _ in range(3):
            versions = write_version()
        newest, notes = versions[0], set(service.notes[key])
        for _ in range(self.restores):
            cluster.admin.brood("files", "restore", name, versions[-1])
            versions = write_version()
        code, output = service.brood("files", "restore", name, newest)
        require(code == 0, Property.RETENTION, f"the newest files are gone: {output}")
        service.notes[key] = notes
        service.audit([key])


class Drain(typing.NamedTuple):
    machine: int = 0
    are_asleep: bool = False

    @staticmethod
    def draw(dice, setting):
        drain = Drain(dice.randrange(setting.machines), dice.random() < 0.5)
        return drain if setting.machines > 1 else None

    def perform(self, cluster):
        prepare(cluster, self.are_asleep)
        for verb in "drain", "uncordon":
            cluster.admin.brood("node", verb, cluster.machines[self.machine])
        cluster.await_proxies()
