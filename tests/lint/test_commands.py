"""Checks that the test of the whole product draws every command of brood, or has an excuse."""

import re

from tests.lib.harness import ROOT
from tests.system.product.commands import EXCUSED
from tests.system.product.operations.dice import OPERATIONS


def commands_of_brood():
    """The names of the commands in cli/command_list.h, without their aliases."""
    listed = re.findall(r"^COMMAND\((\w+)\)", (ROOT / "cli/command_list.h").read_text(), re.M)
    source = "".join(path.read_text() for path in ROOT.glob("cli/**/*.c"))
    names = dict(re.findall(r'struct command (\w+) = \{\s*\.name = "([^"]+)"', source))
    return {names[variable] for variable in listed}


def test_every_command_is_drawn_or_excused():
    commands = commands_of_brood()
    drawn = {command for operation in OPERATIONS.values() for command in operation.commands}
    advice = "add an operation to tests/system/product, or an excuse to its commands.py"
    assert sorted(commands - drawn - EXCUSED) == [], advice
    assert sorted((drawn | EXCUSED) - commands) == [], "these commands do not exist"
    assert sorted(drawn & EXCUSED) == [], "these commands need no excuse"
