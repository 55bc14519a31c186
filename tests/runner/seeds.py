"""The file tests/seeds: runs that have failed in a search, and that the gate has repeated since."""

import shlex

from tests.runner.jobs import Variant

FILE = "tests/seeds"


def read(root):
    """A list of (node id, Variant)."""
    lines = (shlex.split(line, comments=True) for line in (root / FILE).read_text().splitlines())
    return [(words[0], Variant.parse(words[1:])) for words in lines if words]


def add(root, run):
    with (root / FILE).open("a") as file:
        print(run, file=file)
