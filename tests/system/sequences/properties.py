"""What must be true after every step. A property receives an Observation, and raises Failure.
Properties depend on the order of events, never on their duration."""

import dataclasses

from tests.lib.counters import SERVICE as COUNTERS
from tests.lib.harness import expect, expect_equal
from tests.system.sequences.driver import Driver, Reply
from tests.system.sequences.journal import Journal
from tests.system.sequences.model import NODES, Model, Step, instance_of

# The exit code and the HTTP statuses of each outcome in docs/reference/outcomes.md.
OUTCOMES = {
    "succeeded": (0, (200, 201)),
    "killed": (11, (200,)),
    "not_tried": (4, (409,)),
    "unplaced": (5, (409,)),
    "rolled_back": (10, (409,)),
    "awaits_promotion": (12, (409,)),
}
REFUSALS = {"invalid": (1, (400, 422)), "missing": (3, (404,)), "refused": (4, (409,))}
RESPONSES = OUTCOMES | REFUSALS | {"accepted": (0, (200, 202))}


@dataclasses.dataclass
class Observation:
    step: Step
    has_fault: bool  # the step is a fault, or one has struck during it
    before: Model
    after: Model
    reply: Reply | None
    journal: Journal  # its current period is this step
    driver: Driver
    memory: dict  # what properties keep for the later steps of the sequence


def is_among(process, names):
    return any(name in names for name in (process.workload, instance_of(process), process.node))


def the_response_has_the_expected_outcome(seen):
    outcome, reply = seen.step.outcome, seen.reply
    if outcome is None:
        return
    exit_code, statuses = RESPONSES[outcome]
    if seen.driver.style.http:
        reported = outcome if outcome in OUTCOMES else None
        matches = reply.code in statuses and reply.body.get("outcome") == reported
    else:
        matches = reply.code == exit_code
    expect(matches, f"expected {outcome}, got {reply.code}: {reply.text}")


def the_processes_are_those_requested(seen):
    model, alive = seen.after, seen.journal.alive
    expect_equal([each for each in alive if not model.wants(each)], [], "unwanted processes")
    wanted = [instance for name in model.workloads for instance in model.instances(name)]
    expect_equal(sorted(map(instance_of, alive)), sorted(wanted), "the instances")
    for process in alive - seen.journal.ready:
        expect(process.version.startswith("hang"), f"{process} is not ready")
    for process in alive & seen.journal.alive_before:
        expect(not is_among(process, seen.step.restarts), f"{process} was not restarted")
    for name in model.trials.keys() - seen.before.trials.keys():
        version = model.trials[name]
        expect(any(each.version == version for each in alive), f"nothing runs {version}")


def brood_reports_the_real_processes(seen):
    children = seen.driver.get("children")["items"]
    children = [each for each in children if each["spec"].get("service") != COUNTERS]
    reported = {(each["name"], each["node"], each["pid"]) for each in children if each["ready"]}
    real = {(each.name, each.node, each.pid) for each in seen.journal.ready}
    expect_equal(reported, real, "the ready children")


def no_process_is_stopped_needlessly(seen):
    journal, step = seen.journal, seen.step
    for process in journal.alive_before - journal.alive:
        is_allowed = is_among(process, [*step.restarts, *step.may_stop])
        expect(is_allowed or not seen.after.wants(process), f"{process} was stopped")
    for process in journal.recorded("start") - journal.alive:
        expect(process.is_job or is_among(process, step.may_stop), f"{process} came and went")


def the_requested_reloads_have_finished(seen):
    journal = seen.journal
    wanted = {each for each in journal.alive if is_among(each, seen.step.reloads)}
    assert wanted <= journal.recorded("reload") & journal.recorded("ready")


def the_budget_holds(seen):
    if not seen.step.budgeted:
        return
    ready, models = set(seen.journal.ready_before), [seen.before, seen.after]
    if seen.step.attempts:
        models.append(dataclasses.replace(seen.after, workloads=seen.step.attempts))
    for event, process in seen.journal.events:
        name = process.workload
        if event == "reload" and seen.has_fault:
            continue  # an agent that dies just after the signal sends it again
        if event == "ready":
            ready.add(process)
        elif event in ("stop", "reload") and process in ready:
            ready.remove(process)
            if count := min(len(model.instances(name)) for model in models):
                budget = max(model.workloads[name].budget for model in models)
                left = sum(each.workload == name for each in ready)
                expect(left >= count - budget, f"{left} of {count} were ready without {process}")


def no_name_runs_twice(seen):
    newest = {process.name: process for process in seen.journal.alive_before}
    for event, process in seen.journal.events:
        if event == "start":
            newest[process.name] = process
        expect_equal(process, newest.get(process.name), f"the process that recorded '{event}'")


def a_bound_instance_stays_on_its_node(seen):
    for process in seen.journal.recorded("start"):
        workload = seen.after.workloads.get(process.workload)
        if workload and workload.bound:
            home = seen.memory.setdefault(("home", process.name), process.node)
            expect_equal(process.node, home, f"the node of {process}")


def jobs_run_once_and_only_on_request(seen):
    runs = [(each.version, each.secret) for each in seen.journal.recorded("start") if each.is_job]
    expect_equal(sorted(runs), sorted(seen.step.runs), "the jobs that ran")


def a_job_ends_before_its_dependents_change(seen):
    changed = set()
    for _, process in seen.journal.events:
        changed.add(process.workload)
        for name in changed & seen.after.workloads.keys():
            job = seen.after.workloads[name].after
            expect(job != process.workload, f"{name} changed before {process} had ended")


def an_unfinished_release_reaches_one_instance(seen):
    for process in seen.journal.recorded("start"):
        if process.version in seen.after.trials.values():
            first = seen.memory.setdefault(("trial", process.version), process.name)
            expect_equal(process.name, first, f"the instance with {process.version}")


def a_refusal_stores_nothing(seen):
    stored = seen.driver.get("export"), seen.driver.get("deployments?limit=1")["items"][0]["id"]
    if seen.step.outcome in REFUSALS:
        expect_equal(stored, seen.memory["stored"], "the export and the newest deployment")
    seen.memory["stored"] = stored


def equal_entries_are_stored_alike(seen):
    """However an entry was written, and whether an apply or a rollback has led to it."""
    for name, workload in seen.after.workloads.items():
        if name not in seen.after.trials.keys() | seen.after.waiting:
            service = seen.driver.get(f"services/{name}")
            stored = service["spec"] | {"update": service["update"]}
            stored.pop("secrets", None)  # the processes report their values
            first = seen.memory.setdefault(("entry", name, workload), stored)
            for key in first | stored:
                expect_equal(stored.get(key), first.get(key), f"'{key}' of {name}")


def the_counters_count_every_call(seen):
    """A call may fail only during a fault. A count may be lost only with a node, and only if
    it is not durable."""
    counters = seen.driver.counters
    first_call, first_delivery = seen.memory.get("counters", (0, 0))
    counters.call_each()
    counters.check_safety()
    counters.check_histories()
    if not seen.has_fault:
        counters.check_no_call_failed(first_call)
    if not any(node in seen.step.restarts for node in NODES):
        counters.check_no_state_lost(first_delivery)
    for start in counters.running():
        expect_equal(start.detail, seen.after.counter_version, f"the version of {start}")
    seen.memory["counters"] = len(counters.calls), len(counters.records("call"))


# These hold as soon as a request that waits has returned, and eventually after any other step.
GOALS = [the_processes_are_those_requested, brood_reports_the_real_processes]

# These are checked once the goals hold.
INVARIANTS = [
    no_process_is_stopped_needlessly,
    the_requested_reloads_have_finished,
    the_budget_holds,
    no_name_runs_twice,
    a_bound_instance_stays_on_its_node,
    jobs_run_once_and_only_on_request,
    a_job_ends_before_its_dependents_change,
    an_unfinished_release_reaches_one_instance,
    a_refusal_stores_nothing,
    equal_entries_are_stored_alike,
    the_counters_count_every_call,
]
