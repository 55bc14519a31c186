"""Random operations and faults on a cluster from `brood init`, judged by what its children record
and by what its users get. tests/README.md says how to repeat a failure, and how to extend it."""

import contextlib
import random

import pytest

from tests.lib.harness import CPUS, remark
from tests.system.product.fleet import new_fleet
from tests.system.product.operations.dice import OPERATIONS
from tests.system.product.sequence import Sequence

# A cluster needs up to a quarter of a processor, but too little at first for the pool to notice.
pytestmark = pytest.mark.busy(group="product", most=3 * len(CPUS))

# In the gate, the operations are dealt out to lanes, each of which has a cluster of its own.
SHORT_LANES, LONG_LANES = 6, 8
STYLES = [
    pytest.param(False, id="usual"),
    pytest.param(True, id="opposite", marks=pytest.mark.release),
]
NIGHT_PROBABILITY = 0.25


@contextlib.contextmanager
def new_sequence(options, directory, seed, has_time, is_restless=False):
    with new_fleet(options, directory) as machines:
        sequence = Sequence(machines, seed, has_time)
        sequence.set_up(is_restless)
        yield sequence
    remark(f"{len(sequence.dice.performed)} operations, {sequence.steps} steps")
    # An election excuses failed calls, so many of them would hide faults.
    assert sequence.stray_elections <= 2 + sequence.steps / 10, "elections without a fault"


def at_night(name):
    """All keys are asleep during the operation."""
    return [name] if name == "at_night" else ["at_night", name]


def perform_script(sequence, text):
    """In "a>b,c", the operation b is performed within a, and c afterwards."""
    for part in text.split(","):
        sequence.perform(part.split(">"), is_scripted=True)


def deal(lane, lanes, is_long):
    """The names of a lane's operations."""
    names = sorted(name for name, each in OPERATIONS.items() if each.is_long == is_long)
    random.Random(0).shuffle(names)
    return names[lane::lanes]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("is_opposite", STYLES)
@pytest.mark.parametrize("lane", range(SHORT_LANES), ids="lane{}".format)
def test_short_operations_keep_every_promise(options, directory, lane, is_opposite):
    """In each style, half of the lanes perform many of their operations at night."""
    has_nights = (lane >= SHORT_LANES / 2) != is_opposite
    seed = 2 * lane + has_nights
    nights, is_restless = random.Random(seed), (lane + has_nights) % 2 == 1
    with new_sequence(options, directory, seed, False, is_restless) as sequence:
        for name in deal(lane, SHORT_LANES, is_long=False):
            sequence.perform(at_night(name) if has_nights and nights.random() < 0.5 else [name])


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("is_opposite", STYLES)
@pytest.mark.parametrize("lane", range(LONG_LANES), ids="lane{}".format)
def test_long_operations_keep_every_promise(options, directory, lane, is_opposite):
    """The opposite style performs them at night, and may draw other long ones within them."""
    with new_sequence(options, directory, lane, is_opposite, lane % 3 == 2) as sequence:
        for name in deal(lane, LONG_LANES, is_long=True):
            sequence.perform(at_night(name) if is_opposite else [name])


@pytest.mark.search
@pytest.mark.timeout(1800)
@pytest.mark.parameters(operations=6, only="")
def test_random_operations_keep_every_promise(options, directory):
    dice, is_restless = random.Random(options.seed), options.seed % 3 == 2 and not options.only
    with new_sequence(options, directory, options.seed, True, is_restless) as sequence:
        if options.only:
            return perform_script(sequence, options.only)
        for name in dice.choices(sorted(OPERATIONS), k=options.operations):
            sequence.perform(at_night(name) if dice.random() < NIGHT_PROBABILITY else [name])
