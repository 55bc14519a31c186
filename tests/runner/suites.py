"""Which tests each command runs. A test belongs to the gate unless it has the marker `search` or
`release`, so none can be left out by accident."""

import pytest

from tests.promises import is_basic_scenario
from tests.runner import inputs, seeds
from tests.runner.jobs import Run, marks_of

SUITES = BASIC, GATE, SEARCH, RELEASE = "basic", "gate", "search", "release"


def home_of(item):
    """GATE, SEARCH or RELEASE."""
    return next((suite for suite in (SEARCH, RELEASE) if item.get_closest_marker(suite)), GATE)


def group_of(item):
    """A key of inputs.INPUTS, or None."""
    mark = item.get_closest_marker(RELEASE)
    return mark.args[0] if mark and mark.args else None


def gate_runs(items, variant, root, is_complete):
    """`is_complete`: the items are all tests of the tree."""
    changed = {group for group in inputs.INPUTS if inputs.changes(root, group) != []}
    runs = []
    for item in items:
        if home_of(item) == GATE or group_of(item) in changed:
            sanitized = marks_of(item).get("sanitized")
            if not sanitized or sanitized.kwargs.get("also_plain"):
                runs.append(Run(item, variant))
            if sanitized:
                runs.append(Run(item, variant._replace(sanitizers=True)))
    by_name = {item.nodeid: item for item in items}
    for name, failed_variant in seeds.read(root):
        if name in by_name:
            runs.append(Run(by_name[name], failed_variant))
        elif is_complete:
            raise pytest.UsageError(f"{seeds.FILE}: there is no test {name}")
    return list(dict.fromkeys(runs))


def is_wanted(item, config):
    """By any suite other than the gate. The search draws from these tests."""
    suite, home = config.option.suite, home_of(item)
    if suite == BASIC:
        return home == GATE and bool(item.get_closest_marker(BASIC) or is_basic_scenario(item))
    if suite == SEARCH:
        return home != RELEASE
    if suite == RELEASE:
        return home == RELEASE
    is_named = any(f"::{item.originalname}" in argument for argument in config.args)
    return home == GATE or is_named or bool(config.option.markexpr)
