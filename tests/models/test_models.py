"""Checks the models of the protocols exhaustively with Spin, and shows that each model needs all
of its rules and can reach its goals. See rules.pml."""

import pathlib
import re
import subprocess

import pytest

from tests.lib.harness import remark, run

pytestmark = [
    pytest.mark.release("spin"),
    pytest.mark.background,
    pytest.mark.busy("spin"),
    pytest.mark.needs("spin", "gcc"),
]

MODELS = sorted(
    path for path in pathlib.Path(__file__).parent.glob("*.pml") if path.stem != "rules"
)
MEMORY_MIB, DEPTH = 2000, 2_000_000


def uses_of(macro):
    return [
        pytest.param(model, name, id=f"{model.stem}-{name.lower()}")
        for model in MODELS
        for name in sorted(set(re.findall(rf"\b{macro}\((\w+)", model.read_text("utf-8"))))
    ]


def verify(directory, model, *definitions):
    """Returns the verifier's report, and the number of states that it has stored."""
    run("spin", *definitions, "-a", model, cwd=directory)
    # A variant ends so soon that optimizing it would take longer than running it.
    options = [
        "-O0" if definitions else "-O1",
        "-w",
        "-DSAFETY",
        "-DNOREDUCE",
        f"-DMEMLIM={MEMORY_MIB}",
    ]
    run("gcc", *options, "-o", "pan", "pan.c", cwd=directory)
    # -E: a model may stop when it has used up its bounds, which is no deadlock.
    command = ["./pan", "-E", "-n", "-w22", f"-m{DEPTH}"]
    report = subprocess.run(command, cwd=directory, stdout=subprocess.PIPE, text=True).stdout
    print(report)
    return report, int(float(re.search(r"(\S+) states, stored", report)[1]))


def violates_assertion(report):
    """Spin reports an index that is out of bounds as an assertion too."""
    return "assertion violated" in report and "invalid array index" not in report


@pytest.mark.parametrize("model", MODELS, ids=lambda model: model.stem)
def test_the_model_keeps_its_promises(tmp_path, model):
    report, states = verify(tmp_path, model)
    assert "errors: 0" in report
    assert not re.search("Search not completed|depth too small|MEMLIM", report)
    remark(f"{model.name}: {states:,} states")


@pytest.mark.parametrize("model, rule", uses_of("RULE"))
def test_the_model_fails_without_the_rule(tmp_path, model, rule):
    report, _ = verify(tmp_path, model, f"-DWITHOUT={rule}")
    assert violates_assertion(report)


@pytest.mark.parametrize("model, goal", uses_of("REACH"))
def test_the_model_reaches_the_goal(tmp_path, model, goal):
    report, _ = verify(tmp_path, model, f"-DGOAL={goal}")
    assert violates_assertion(report)
