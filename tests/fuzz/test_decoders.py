"""`make check` runs each decoder on fixed inputs. Here they get random ones, from --seed."""

import os
import re

import pytest

from tests.lib.harness import ROOT, run

TARGETS = re.findall(r"^tests_fuzz_(\w+)_SOURCES", (ROOT / "tests/fuzz/local.mk").read_text(), re.M)


@pytest.mark.search
@pytest.mark.background
@pytest.mark.parametrize("target", TARGETS)
def test_the_decoder_survives_random_input(options, target):
    # The limit is on CPU time, so that it does not depend on the load.
    run(
        "prlimit",
        "--cpu=120",
        f"{options.build}/tests/fuzz/{target}",
        env=dict(os.environ, srcdir=".", FUZZ_SEED=str(options.seed)),
    )
