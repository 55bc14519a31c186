"""Shows of each hazard of libraft that its tests are worth something: they pass with the guard, and
each of them fails once the countermeasure against that very hazard is taken out
(controlplane/peers/guard_switch.h)."""

import os
import re
import subprocess

import pytest

from tests.lib.harness import ROOT

SWITCH = "BROOD_TEST_WITHOUT_GUARD"
PROGRAMS = [
    "tests/unit/controlplane/test_raft_guard",
    "tests/integration/test_raft_guard_files",
    "tests/integration/test_raft_node_strangers",
]
INSTALLED = ["brood", "brood-warden", "brood-runner", "brood-gateway", "brood-unpack"]
RESULT = re.compile(r"^[^:]+:\d+:([PFE]):(\w+):(\w+):(\d+): (.*)$")
HAZARDS = re.findall(
    r"\beach\((H\d+)\)", (ROOT / "controlplane/peers/guard_switch.h").read_text("utf-8")
)


def run(build, program, hazard, without):
    """The tests of a hazard: {(name, round): (letter, what Check says)}."""
    environment = {**os.environ, "CK_VERBOSITY": "verbose", "CK_RUN_CASE": hazard, "CK_FORK": "yes"}
    environment.pop(SWITCH, None)
    if without:
        environment[SWITCH] = hazard
    text = subprocess.run(
        [os.path.join(build, program)],
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        check=False,
    ).stdout.decode(errors="replace")
    found = {}
    for line in text.splitlines():
        match = RESULT.match(line)
        if match and match.group(2) == hazard:
            found[match.group(3), match.group(4)] = (match.group(1), match.group(5))
    return found


def contains(path, text):
    with open(path, "rb") as file:
        return text.encode() in file.read()


def test_the_design_page_lists_every_hazard():
    page = (ROOT / "docs/design/consensus.md").read_text("utf-8")
    assert re.findall(r"^\| (H\d+) \|", page, re.M) == HAZARDS, "the hazards in its table"


def test_only_test_programs_can_disable_the_guard(options):
    found = [name for name in INSTALLED + PROGRAMS if contains(f"{options.build}/{name}", SWITCH)]
    assert found == PROGRAMS, f"the programs that know {SWITCH}"


@pytest.mark.timeout(120)
@pytest.mark.parametrize("hazard", HAZARDS)
def test_each_test_of_the_hazard_passes_only_with_the_guard(options, hazard):
    count = 0
    for program in PROGRAMS:
        guarded = run(options.build, program, hazard, without=False)
        bare = run(options.build, program, hazard, without=True)
        assert sorted(bare) == sorted(guarded), f"the tests of {program} without the guard"
        for test, (letter, message) in guarded.items():
            assert letter == "P", f"{program}: {test} fails with the guard: {message}"
            assert bare[test][0] != "P", f"{program}: {test} passes without the guard"
            print(f"{program}: {test} without the guard: {bare[test][1]}")
        count += len(guarded)
    assert count > 0, f"{hazard} has no test"
