"""A job is what one forked process runs: a test, or a few that share fixtures, in one variant."""

import dataclasses
import shlex
import typing

DEFAULT_SEED = 1
SANITIZER_SLOWNESS = 3  # multiplies the time limits
KINDS = "background", "alone", "ordinary"


class Variant(typing.NamedTuple):
    """How a test is run. Each member is an option of pytest.

    >>> Variant.parse(Variant(7, delays=True).flags)
    Variant(seed=7, delays=True, sanitizers=False)
    """

    seed: int = DEFAULT_SEED
    delays: bool = False
    sanitizers: bool = False

    @staticmethod
    def of(config):
        return Variant(*(getattr(config.option, name) for name in Variant._fields))

    @staticmethod
    def parse(flags):
        pairs = (flag.removeprefix("--").partition("=") for flag in flags)
        return Variant(**{name: int(value) if value else True for name, _, value in pairs})

    @property
    def flags(self):
        seed = [f"--seed={self.seed}"] * (self.seed != DEFAULT_SEED)
        return seed + ["--delays"] * self.delays + ["--sanitizers"] * self.sanitizers

    @property
    def slowness(self):
        return SANITIZER_SLOWNESS if self.sanitizers else 1


class Run(typing.NamedTuple):
    item: typing.Any  # a pytest.Item
    variant: Variant

    def __str__(self):
        """The arguments with which pytest repeats it."""
        return shlex.join([self.item.nodeid, *self.variant.flags])


@dataclasses.dataclass(eq=False)
class Job:
    kind: str  # one of KINDS
    group: str | None  # if it is busy
    group_limit: int  # how many of its group may run at a time
    variant: Variant
    items: list = dataclasses.field(default_factory=list)


def marks_of(item):
    """The closest marker of each name."""
    return {mark.name: mark for mark in reversed(list(item.iter_markers()))}


def jobs_of(runs):
    """Keeps the order of the runs."""
    jobs = {}
    for item, variant in runs:
        marks = marks_of(item)
        kind = next((kind for kind in KINDS if kind in marks), "ordinary")
        key = marks["shared_process"].args if "shared_process" in marks else item
        busy = {"group": "", "most": 1, **marks["busy"].kwargs} if "busy" in marks else {}
        job = Job(kind, busy.get("group"), busy.get("most", 0), variant)
        jobs.setdefault((key, variant), job).items.append(item)
    return list(jobs.values())
