"""Removes rules from the product, and expects some test to fail for each."""

import os

import pytest

from tests.lib.harness import ROOT, call, run

SCRIPTS = RULES, SCOPES = "tests/simulation/mutants", "tests/unit/controlplane/scope_mutants"


@pytest.mark.background
@pytest.mark.parametrize("script", SCRIPTS, ids=os.path.basename)
def test_every_mutant_applies_to_the_source(script):
    run(script, "--check")


@pytest.mark.search
@pytest.mark.timeout(3600)
def test_a_sample_of_the_mutants_is_caught(options):
    """The search shows only the message of a failure, which must therefore name the mutant."""
    sample = "--sample=6", f"--seed={options.seed}"
    call(RULES, f"--build={options.build}", "--jobs=1", *sample, cwd=ROOT)


@pytest.mark.release
@pytest.mark.timeout(4 * 3600)
@pytest.mark.parametrize("script", SCRIPTS, ids=os.path.basename)
def test_every_mutant_is_caught(options, script):
    run(script, f"--build={options.build}")
