"""What must be true after every step. A property makes assertions about an Observation.
Properties depend on the order of events, never on their duration."""

import dataclasses

from tests.lib.counters import SERVICE as COUNTERS
from tests.system.sequences.driver import Driver, Reply
from tests.system.sequences.journal import Journal
from tests.system.sequences.model import NO_SECRET, NODES, Model, Step, instance_of

# The exit code and the HTTP statuses of each outcome in docs/reference/outcomes.md.
OUTCOMES = {
    "succeeded": (0, (200, 201)),
    "killed": (11, (200,)),
    "not_tried": (0, (200,)),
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
    assert matches, f"expected {outcome}, got {reply.code}: {reply.text}"


def the_processes_are_those_requested(seen):
    model, alive = seen.after, seen.journal.alive
    assert [each for each in alive if not model.wants(each)] == [], "unwanted processes"
    wanted = [instance for name in model.workloads for instance in model.instances(name)]
    assert sorted(map(instance_of, alive)) == sorted(wanted)
    for process in alive - seen.journal.ready:
        assert process.version.startswith("hang"), f"{process} is not ready"
    for process in alive & seen.journal.alive_before:
        assert not is_among(process, seen.step.restarts), f"{process} was not restarted"
    for name in model.trials.keys() - seen.before.trials.keys():
        version = model.trials[name]
        assert any(each.version == version for each in alive), f"nothing runs {version}"


def brood_reports_the_real_processes(seen):
    children = seen.driver.get("children")["items"]
    children = [each for each in children if each["spec"].get("service") != COUNTERS]
    reported = {(each["name"], each["node"], each["pid"]) for each in children if each["ready"]}
    real = {(each.name, each.node, each.pid) for each in seen.journal.ready}
    assert reported == real, "the ready children"


def no_process_is_stopped_needlessly(seen):
    journal, step = seen.journal, seen.step
    for process in journal.alive_before - journal.alive:
        is_allowed = is_among(process, [*step.restarts, *step.may_stop])
        assert is_allowed or not seen.after.wants(process), f"{process} was stopped"
    for process in journal.recorded("start") - journal.alive:
        assert process.is_job or is_among(process, step.may_stop), f"{process} came and went"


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
                assert left >= count - budget, f"{left} of {count} were ready without {process}"


def no_name_runs_twice(seen):
    newest = {process.name: process for process in seen.journal.alive_before}
    for event, process in seen.journal.events:
        if event == "start":
            newest[process.name] = process
        assert process == newest.get(process.name), f"the process that recorded '{event}'"


def a_bound_instance_stays_on_its_node(seen):
    for process in seen.journal.recorded("start"):
        workload = seen.after.workloads.get(process.workload)
        if workload and workload.bound:
            home = seen.memory.setdefault(("home", process.name), process.node)
            assert process.node == home, f"the node of {process}"


def jobs_run_once_and_only_on_request(seen):
    runs = [(each.version, each.secret) for each in seen.journal.recorded("start") if each.is_job]
    assert sorted(runs) == sorted(seen.step.runs), "the jobs that ran"


def no_process_starts_with_an_older_secret(seen):
    """The rotations of all earlier steps have completed. This includes short-lived processes."""
    for process in seen.journal.recorded("start"):
        if process.secret == NO_SECRET:
            continue
        _, application, serial = process.secret.split(".")
        if completed := seen.before.secrets.get(application):
            assert int(serial) >= int(completed.split(".")[2]), f"{process} after {completed}"


def a_job_ends_before_its_dependents_change(seen):
    changed = set()
    for _, process in seen.journal.events:
        changed.add(process.workload)
        for name in changed & seen.after.workloads.keys():
            job = seen.after.workloads[name].after
            assert job != process.workload, f"{name} changed before {process} had ended"


def an_unfinished_release_reaches_one_instance(seen):
    for process in seen.journal.recorded("start"):
        if process.version in seen.after.trials.values():
            first = seen.memory.setdefault(("trial", process.version), process.name)
            assert process.name == first, f"the instance with {process.version}"


def check_planned_change(seen, step, before, after):
    """`before` and `after` are the processes of the workload that the step names."""
    if step["action"] == "delete":
        assert not after, step
        return
    assert (step["action"] == "create") == (step["name"] not in seen.before.workloads), step
    count = step["count"] if step["service"] else 1
    assert len(after) == (len(NODES) - len(seen.after.drained) if count is None else count), step
    commands = [change["to"] for change in step["diff"] if change["field"] == "/command"]
    if commands:
        assert all(each.version == commands[0][-1] for each in after), (step, after)
    elif before:
        assert {each.version for each in after} <= {each.version for each in before}, step
    replaced = {each.name for each in before - after} & {each.name for each in after}
    assert bool(replaced) == step["restarts"], (step, replaced)


def a_rollback_ends_in_exactly_its_plan(seen):
    preview = seen.reply and seen.reply.preview
    if not preview:
        return
    journal = seen.journal
    steps = {step["name"]: step for step in preview["plan"] if step["action"] != "none"}
    for event, process in journal.events:
        assert process.workload in steps, f"the plan omits the {event} of {process}"
    for name in steps.keys() - {COUNTERS}:
        before = {each for each in journal.alive_before if each.workload == name}
        after = {each for each in journal.alive if each.workload == name}
        check_planned_change(seen, steps[name], before, after)
    targets = {target["application"]: target for target in preview["targets"]}
    for process in journal.alive:
        target = targets.get(seen.after.workloads[process.workload].supervisor)
        if target and target["git_sha"] and process.workload not in target["kept"]:
            assert process.version == version_in(seen, target, process.workload), target


def version_in(seen, release, name):
    """The version that the workload has in the release's commit."""
    assert release["git_sha"] in seen.driver.commits, f"{name} has {release}"
    return seen.driver.commits[release["git_sha"]][name].version


def the_reported_commit_is_the_one_that_runs(seen):
    children = {each["name"]: each for each in seen.driver.get("children")["items"]}
    running = {}
    for process in seen.journal.alive:
        release = children[process.name]["release"]
        assert version_in(seen, release, process.workload) == process.version, (process, release)
        running.setdefault(process.workload, set()).add(process.version)
    reported = {}
    for application in seen.driver.get("applications")["items"]:
        for workload in application["workloads"]:
            name, releases = workload["name"], workload["releases"]
            if name in running:
                reported[name] = {version_in(seen, release, name) for release in releases}
                assert all(release in application["running"] for release in releases), application
    assert reported == running, (reported, running)


def a_refusal_stores_nothing(seen):
    stored = seen.driver.get("export"), seen.driver.get("rollouts?limit=1")["items"][0]["id"]
    if seen.step.outcome in REFUSALS:
        assert stored == seen.memory["stored"], "the export and the newest rollout"
    seen.memory["stored"] = stored


def equal_entries_are_stored_alike(seen):
    """However an entry was written, and whether an apply or a rollback has led to it."""
    for name, workload in seen.after.workloads.items():
        if name not in seen.after.trials.keys() | seen.after.waiting:
            service = seen.driver.get(f"services/{name}")
            stored = service["spec"] | {"update": service["update"]}
            first = seen.memory.setdefault(("entry", name, workload), stored)
            for key in first | stored:
                assert stored.get(key) == first.get(key), f"'{key}' of {name}"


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
        assert start.detail == seen.after.counter_version, f"the version of {start}"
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
    no_process_starts_with_an_older_secret,
    a_job_ends_before_its_dependents_change,
    an_unfinished_release_reaches_one_instance,
    a_rollback_ends_in_exactly_its_plan,
    the_reported_commit_is_the_one_that_runs,
    a_refusal_stores_nothing,
    equal_entries_are_stored_alike,
    the_counters_count_every_call,
]
