"""Runs the simulation for more seeds than `make check` does."""

import re
import subprocess

import pytest

from tests.lib.harness import CPUS

FIRST_RECOVERY_SEED = 1000000  # see run.h
FIRST_DOWNLOAD_SEED = 600  # see world.h


def simulate(options, first, count, jobs=1):
    """Returns the situations that no seed has provoked."""
    program = f"{options.build}/tests/simulation/simulate"
    command = [program, "--from", str(first), "--seeds", str(count), "--jobs", str(jobs)]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    failures = [
        f"{program} --seed {seed} --trace  # {reason}"
        for seed, reason in re.findall(r"^seed (\d+) FAILED: (.*)", done.stdout, re.M)
    ]
    assert done.returncode == 0, "\n".join(failures) or done.stdout
    counts = re.findall(r"^  (.*?) +(\d+)(?: +NEVER)?$", done.stdout, re.M)
    assert counts, done.stdout
    return {situation for situation, count in counts if count == "0"}


@pytest.mark.background
@pytest.mark.parameters(seeds=500, first=1)
def test_the_first_seeds_break_no_guarantee_and_provoke_every_situation(options):
    missing = simulate(options, options.first, options.seeds, len(CPUS))
    first = FIRST_RECOVERY_SEED - 1 + options.first
    assert missing & simulate(options, first, options.seeds // 10, len(CPUS)) == set()


@pytest.mark.background
def test_seeds_with_downloads_break_no_guarantee(options):
    simulate(options, FIRST_DOWNLOAD_SEED, 30, len(CPUS))


@pytest.mark.search
def test_new_seeds_break_no_guarantee(options):
    """Only a few in each run, because the gate repeats all of them if one fails. It does not run in
    the background, where the clusters of a search would leave it almost no time."""
    simulate(options, 1 + options.seed % FIRST_RECOVERY_SEED, 15)
    simulate(options, FIRST_RECOVERY_SEED + options.seed, 6)
