"""Registers the operations, and draws from them."""

import enum
import random
import typing

from tests.system.product.model import Step, call

MAX_DEPTH = 3  # of operations within operations


class Kind(enum.Flag):
    """What an operation does. It can occur in a situation that allows all of its kinds."""

    RELEASE = enum.auto()  # changes the specs or the secrets of the applications
    SCALE = enum.auto()  # changes a count, and changes it back
    KEYS = enum.auto()  # acts on on-demand services
    ALARMS = enum.auto()  # needs the servers to have the right time
    SETTINGS = enum.auto()  # should not affect any process
    CRASH = enum.auto()  # kills processes on nodes
    OUTAGE = enum.auto()  # kills servers
    DRAIN = enum.auto()  # takes a node out of service
    FAULT = enum.auto()  # breaks a machine for a while
    MEMBERS = enum.auto()  # adds, removes or reboots machines, during a release
    ALONE = enum.auto()  # is drawn in no other operation


EVERYTHING = ~Kind(0)
# These leave the applications' specs and history as they are.
BYSTANDERS = Kind.KEYS | Kind.SETTINGS | Kind.CRASH | Kind.OUTAGE | Kind.DRAIN | Kind.FAULT


class Operation(typing.NamedTuple):
    function: typing.Callable
    kind: Kind
    commands: tuple  # those that it always runs; see commands.py
    is_long: bool  # it waits for a lease or a similar timer


OPERATIONS = {}  # by name


def operation(kind, *commands, is_long=False):
    def register(function):
        is_slow = is_long or bool(kind & (Kind.FAULT | Kind.MEMBERS))
        OPERATIONS[function.__name__] = Operation(function, kind, commands, is_slow)
        return function

    return register


class Dice(random.Random):
    """The source of all choices. Without `has_time`, long operations are not drawn."""

    def __init__(self, seed, has_time):
        super().__init__(seed)
        self.first_seed, self.has_time = seed, has_time
        self.allowed = EVERYTHING  # in the current situation
        self.script = []  # names that `meanwhile` takes before it draws any
        self.is_scripted = False  # it draws none
        self.performed = []  # names


def perform(model, dice, name):
    """An operation's choices do not depend on those of the operations before it."""
    dice.performed.append(name)
    dice.seed(f"{dice.first_seed} {name} {dice.performed.count(name)}")
    model.situations.append(name)
    yield from OPERATIONS[name].function(model, dice)
    model.situations.pop()


def meanwhile(model, dice, kinds, count=1):
    """Performs this many operations of these kinds. A fraction is a probability."""
    outer, dice.allowed = dice.allowed, dice.allowed & kinds
    if dice.script:
        is_allowed = OPERATIONS[dice.script[0]].kind in outer & kinds
        names = [dice.script.pop(0)] if is_allowed else []
    elif len(model.situations) < MAX_DEPTH and not dice.is_scripted:
        choices = [
            name
            for name, each in OPERATIONS.items()
            if each.kind in dice.allowed & ~Kind.ALONE and name not in model.situations
            if dice.has_time or not each.is_long
        ]
        names = dice.sample(choices, min(int(count + dice.random()), len(choices)))
    else:
        names = []
    for name in names:
        yield from perform(model, dice, name)
    dice.allowed = outer


def repeatable(action, outcome="succeeded", **expected):
    return Step(action, outcome, again=outcome, resumable=True, **expected)


def resumable(action, outcome="succeeded", **expected):
    return Step(action, outcome, resumable=True, **expected)


def work(*actions, **expected):
    """A step that is no request, and whose effect comes later."""
    return Step(call("in_turn", *actions), None, waits=False, **expected)


def fault(*actions, **expected):
    return work(*actions, is_fault=True, **expected)
