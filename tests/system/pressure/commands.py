"""Every command that concerns a key, issued on one key that is awake and on one that sleeps."""

import typing

from tests.system.pressure.properties import Property, require
from tests.system.pressure.setting import ROOM, SITE

EXITS_OF_REFUSALS = 1, 4, 5
EMPTY_STATE = '{{"notes":[],"junk":"","due":[]}}'


class Form(typing.NamedTuple):
    shows: str = ""  # an answer consists of the exit code, and of whether the output has this
    kinds: tuple = (SITE, ROOM)
    discards: bool = False  # its purpose is to replace or delete the key's data
    may_be_refused: bool = False  # also for a key that is awake


# {name} is {service}/{key}, and {note} is the key's only note.
COMMANDS = {
    "show {name}": Form("{key}"),
    "ps {name}": Form("{key}"),
    "ps {service}": Form("{key}"),
    "ps --prefix={name}": Form("{key}"),
    "name show {name}": Form(),
    "logs {name}": Form("added {note}"),
    "logs {service} --since=1h": Form("added {note}"),
    "events {name}": Form(),
    "top {name} --timeout=10s": Form(),
    "start {name}": Form(),
    "stop {name}": Form(),
    "restart {name}": Form(),
    "reload {name}": Form(may_be_refused=True),
    "rm {name}": Form(discards=True),
    "exec {name} -- printenv BROOD_KEY": Form("{key}"),
    "child signal {name} WINCH": Form(),
    "child move {name}": Form(may_be_refused=True),
    'call {name} {{"do":"nothing"}}': Form("{note}", (ROOM,)),
    'child send {name} {{"do":"nothing"}}': Form("", (ROOM,)),
    "child inbox {name}": Form("", (ROOM,)),
    "child inbox {name} --retry=all": Form("0 messages", (ROOM,)),
    "state show {name}": Form("{note}", (ROOM,)),
    "state set {name} " + EMPTY_STATE: Form("", (ROOM,), discards=True),
    "state rm {name}": Form("", (ROOM,), discards=True),
    "files ls {name}": Form("", (SITE,)),
    "files ls {name}:": Form("notes", (SITE,)),
    "cp {name}:notes -": Form("{note}", (SITE,)),
    "cp /etc/passwd {name}:": Form("copied", (SITE,)),
    "files get {name} {key}-again.tar.zst": Form("", (SITE,)),
    "files put {name} {key}.tar.zst --replace": Form("", (SITE,)),
    "files restore {name} 1": Form("", (SITE,), discards=True),
    "files cp {name} {name}copy": Form("", (SITE,)),
}


class Command(typing.NamedTuple):
    line: str  # a key of COMMANDS

    @staticmethod
    def all(kind):
        return [Command(line) for line, form in COMMANDS.items() if kind in form.kinds]

    @staticmethod
    def draw(dice, setting):
        return dice.choice(Command.all(setting.kind))

    def issue(self, cluster, is_asleep):
        """Returns the answer, and the output."""
        service, form = cluster.service, COMMANDS[self.line]
        (key,) = service.new_keys("user", 1)
        words = {"service": service.name, "key": key, "name": f"{service.name}/{key}"}
        words["note"] = min(service.notes[key])
        # Both keys have slept once, and so have a saved version and a complete log.
        service.put_to_sleep([key])
        if "files put" in self.line:
            cluster.admin.brood("files", "get", words["name"], f"{key}.tar.zst")
        if not is_asleep:
            cluster.admin.brood("start", words["name"])
            service.read(key)
        code, output = service.brood(*self.line.format(**words).split())
        if form.discards and code == 0:
            service.forget(key)
        service.audit([key])
        service.remove([key])
        return (code, form.shows.format(**words) in output), output[-300:]

    def perform(self, cluster):
        awake, asleep = self.issue(cluster, False), self.issue(cluster, True)
        is_refused = COMMANDS[self.line].may_be_refused and awake[0][0] in EXITS_OF_REFUSALS
        assert awake[0] == (0, True) or is_refused, f"for a key that is awake: {awake}"
        require(awake[0] == asleep[0], Property.SLEEP, f"awake {awake}, asleep {asleep}")
