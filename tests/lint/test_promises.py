"""Keeps tests/promises.py in step with the tests, and with their README."""

import re

from tests.lib.harness import ROOT
from tests.promises import ATTACKERS, BASIC_SCENARIOS, PROMISES


def test_each_promise_of_the_readme_has_basic_scenarios():
    table = (ROOT / "tests/README.md").read_text().partition("| promise |")[2].partition("\n\n")[0]
    assert re.findall(r"^\| (.+?) \|", table, re.M) == list(PROMISES)
    assert all(promise.basic for promise in PROMISES.values())


def test_the_named_tests_exist():
    for file, function in (scenario.split("::") for scenario in BASIC_SCENARIOS):
        assert f"def {function}(" in (ROOT / file).read_text(), file
    assert [part for part in ATTACKERS if not any(ROOT.glob(f"{part}*"))] == []
