"""Runs the simulation for more seeds than `make check` does, and the mutants. The seeds are fixed,
so a failure is a regression."""

import os

import pytest

from tests.lib.harness import run

pytestmark = [pytest.mark.background, pytest.mark.parameters(seeds=500, first=1)]

MUTANTS = ["tests/simulation/mutants", "tests/unit/controlplane/scope_mutants"]
FIRST_RECOVERY_SEED = 1000000


def simulate(build, first, count, *flags):
    seeds = ["--from", str(first), "--seeds", str(count)]
    run(f"{build}/tests/simulation/simulate", *seeds, "--jobs", str(os.cpu_count()), *flags)


def test_random_faults_break_no_guarantee(options):
    simulate(options.build, options.first, options.seeds // 5 + 1)


@pytest.mark.slow
def test_random_faults_break_no_guarantee_and_provoke_every_situation(options):
    simulate(options.build, options.first, options.seeds, "--all-covered")


def test_recoveries_from_older_copies_break_no_guarantee(options):
    simulate(options.build, FIRST_RECOVERY_SEED - 1 + options.first, options.seeds // 10 + 1)


@pytest.mark.parametrize("script", MUTANTS, ids=os.path.basename)
def test_every_mutant_applies_to_the_source(script):
    run(script, "--check")


@pytest.mark.manual
@pytest.mark.timeout(4 * 3600)
@pytest.mark.parametrize("script", MUTANTS, ids=os.path.basename)
def test_every_mutant_is_caught(script):
    run(script)
