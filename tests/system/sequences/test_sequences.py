"""Random sequences of user operations and faults on a real cluster, judged by what its children
record. The seeds 2n and 2n + 1 have the same operations and expect the same results, but make the
opposite choice wherever two requests are equivalent."""

import concurrent.futures
import copy
import dataclasses
import itertools
import os
import random
import shutil
import time

import pytest

from tests.lib.cluster import DevCluster
from tests.lib.counters import SERVICE as COUNTERS
from tests.lib.harness import DEADLINE_S, free_port, remark, wait_until
from tests.system.sequences import operations, properties
from tests.system.sequences.driver import Driver, Style
from tests.system.sequences.journal import Journal
from tests.system.sequences.model import Model
from tests.system.sequences.properties import Observation

LEASE_MS = 60_000  # no stall of the machine makes a node stop its children
FAULT_PROBABILITY = 0.06  # for each request
LANES = 4


def perform(step, fault, driver):
    """Returns the reply. The fault strikes when the step first affects a process, or after it."""
    if fault is None:
        return step.action(driver)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reply = pool.submit(step.action, driver)
        wait_until("the step has an effect", lambda: reply.done() or driver.journal.has_news())
        fault(driver)
        return reply.result()


def judge(seen, invariants=properties.INVARIANTS):
    def check_goals():
        seen.journal.read()
        for goal in properties.GOALS:
            goal(seen)
        return True

    properties.the_response_has_the_expected_outcome(seen)
    if seen.step.waits:
        check_goals()
    else:
        wait_until("the step is complete", check_goals, DEADLINE_S * seen.driver.cluster.slow, 0.05)
    for invariant in invariants:
        invariant(seen)


def steps_of(seed, sequence=operations.sequence):
    """Yields (step, style, fault or None, the model after the step)."""
    rng, model = random.Random(seed // 2), Model()
    for step in sequence(model, rng):
        style = Style(*(rng.randrange(2) == seed % 2 for _ in Style._fields))
        has_fault = step.outcome and step.resumable and rng.random() < FAULT_PROBABILITY
        after = copy.deepcopy(model)
        yield step, style, operations.harmless_fault(rng) if has_fault else None, after
        if style.repeated and step.again:
            # Only a release that was rolled back is tried again.
            may_stop = step.may_stop if step.again == "rolled_back" else ()
            again = dataclasses.replace(step, outcome=step.again, runs=(), may_stop=may_stop)
            yield again, style, None, after


def run_sequence(options, directory, seed):
    """Runs one sequence on a new cluster, and returns the number of its steps."""
    place, steps = os.path.join(directory, str(seed)), list(steps_of(seed))
    with DevCluster(
        options, place, free_port(), lease_ms=LEASE_MS
    ).started_and_checked() as cluster:
        journal, before, memory = Journal(place), Model(), {}
        driver = Driver(cluster, journal, counted=seed % 2 == 1)
        driver.counters.release(before.counter_version)
        driver.counters.call_each()
        driver.await_release(COUNTERS)
        with open(os.path.join(place, "steps.log"), "w", 1, "utf-8") as log:
            for step, driver.style, fault, after in steps:
                print(time.strftime("%T"), step.action, driver.style, fault or "", file=log)
                journal.begin_period()
                has_fault = fault is not None or step.outcome is None
                # A call to a suspended node can take its whole timeout.
                seconds = 2 if has_fault else DEADLINE_S
                with driver.counters.steady_calls(callers=3, pause_s=0.05, seconds=seconds):
                    reply = perform(step, fault, driver)
                judge(Observation(step, has_fault, before, after, reply, journal, driver, memory))
                before = after
        print(driver.counters.summary())
    if not options.keep:
        shutil.rmtree(place)
    return len(steps)


@pytest.mark.timeout(360)
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow)])
def test_a_fixed_sequence_has_the_expected_effects(options, directory, network, seed):
    run_sequence(options, directory, seed)


@pytest.mark.manual
@pytest.mark.parameters(minutes=0)
@pytest.mark.parametrize("lane", range(LANES), ids="lane{}".format)
def test_random_sequences_have_the_expected_effects(options, directory, network, lane):
    """Each lane runs at least one sequence."""
    deadline, lengths = time.monotonic() + 60 * options.minutes, []
    for seed in itertools.count(options.seed + lane, LANES):
        print(f"to repeat the next sequence: -m manual -k lane0 --seed={seed}")
        lengths.append(run_sequence(options, directory, seed))
        if time.monotonic() > deadline:
            break
    remark(f"{len(lengths)} sequences with {sum(lengths)} steps")


@pytest.mark.manual
@pytest.mark.timeout(300)
@pytest.mark.cluster(servers=1)
@pytest.mark.parametrize("lane", range(LANES), ids="restores{}".format)
def test_restores_in_a_random_sequence_keep_the_processes(cluster, options, lane):
    """It has no counters, because a restore loses the newer states of sleeping workers."""
    seed, journal, before, memory = options.seed + lane, Journal(cluster.directory), Model(), {}
    driver = Driver(cluster, journal, counted=seed % 2 == 1)
    invariants = list(properties.INVARIANTS)
    invariants.remove(properties.the_counters_count_every_call)
    for step, driver.style, _, after in steps_of(seed, operations.sequence_with_restores):
        print(step.action, driver.style)
        journal.begin_period()
        reply = step.action(driver)
        judge(Observation(step, False, before, after, reply, journal, driver, memory), invariants)
        before = after
