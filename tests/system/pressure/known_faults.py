"""Faults of brood that this test finds, and that are not fixed yet.

Each function says whether a step is one in which its fault can occur. A violation in such a step is
put down to the fault only if its property and its evidence fit too. The search then reports the
fault's name instead of failing. The gate runs each example as a strict expected failure, so whoever
fixes a fault must delete its function, and should move its example to EXAMPLES in
test_pressure.py."""

import re
import typing

from tests.system.pressure.commands import Command
from tests.system.pressure.properties import Property
from tests.system.pressure.setting import SITE, Setting

ISOLATION, RECOVERY, RETENTION, REFUSAL, ONCE, TRUTH, SLEEP = Property
OMITTED = re.escape("asleep ((0, False)")
KNOWN_FAULTS = {}  # by name


class KnownFault(typing.NamedTuple):
    can_occur: typing.Callable  # is called with the Setting, and a step of the example's type
    broken: set  # of Property
    evidence: str  # a regular expression; it covers the other service only if it says "neighbour"
    example: tuple  # a Setting and a step


def known_fault(broken, evidence, *example):
    def register(function):
        KNOWN_FAULTS[function.__name__] = KnownFault(function, broken, evidence, example)
        return function

    return register


def explanation(violation, setting, step):
    """The name of the known fault that has caused the violation, or None."""
    for name, fault in KNOWN_FAULTS.items():
        fits = violation.broken in fault.broken and re.search(fault.evidence, violation.evidence)
        fits = fits and ("neighbour" in fault.evidence or "neighbour" not in violation.evidence)
        if fits and isinstance(step, type(fault.example[1])) and fault.can_occur(setting, step):
            return name
    return None


# ---------------------------------------------------------------- sleeping keys


@known_fault({SLEEP}, "is asleep; run", Setting(SITE), Command("exec {name} -- printenv BROOD_KEY"))
def exec_refuses_a_sleeping_key(setting, command):
    """So do the other commands that need a process."""
    return command.line.startswith(("exec", "child signal", "child move"))


@known_fault({SLEEP}, OMITTED, Setting(SITE), Command("logs {service} --since=1h"))
def service_log_omits_sleeping_keys(setting, command):
    """It merges only the output of running children."""
    return command.line.startswith("logs {service}")


@known_fault({SLEEP}, OMITTED, Setting(SITE), Command("ps --prefix={name}"))
def prefix_omits_sleeping_keys(setting, command):
    """It filters the list of children, which lacks them."""
    return command.line.startswith("ps --prefix")
