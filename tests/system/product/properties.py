"""What must be true after every step. A property makes assertions about an Observation, or yields
a Violation for each target that it finds wrong. Properties depend on the order of events, never on
their duration."""

import contextlib
import dataclasses
import re
import time
import typing

from tests.lib.harness import wait_until
from tests.system.product.driver import SET_ASIDE, Reply
from tests.system.product.faults import FaultDriver
from tests.system.product.journal import workload_of
from tests.system.product.model import (
    ANY,
    COUNTER,
    MIGRATION,
    NO_SECRET,
    NOTES,
    PAYEE,
    SAVED,
    SERVICES,
    TIMER,
    WEB,
    Model,
    Step,
    Target,
    instance_of,
)
from tests.system.product.users import NAMES, RECOVERY_S

# The exit code and the HTTP statuses of each outcome in docs/reference/outcomes.md.
OUTCOMES = {
    "succeeded": (0, (200, 201)),
    "killed": (11, (200,)),
    "state_lost": (14, (200,)),
    "not_tried": (0, (200,)),
    "unplaced": (5, (409,)),
    "rolled_back": (10, (409,)),
    "awaits_promotion": (12, (409,)),
}
REFUSALS = {"invalid": (1, (400, 422)), "missing": (3, (404,)), "refused": (4, (409,))}
# The last two are successes whose response names no outcome.
RESPONSES = OUTCOMES | REFUSALS | {"accepted": (0, (200, 202)), "stored": (0, (200, 201))}

# Warnings that are true of a busy machine, or that recall an earlier event for some time.
OF_THE_HOST = {"slow_flushes", "slow_renewals", "server_distant"}
OF_THE_PAST = {
    "recent_fences",
    "child_incident",
    "workers_failed",
    "ca_replaced",
    "release_writes_kept",
}


@dataclasses.dataclass
class Observation:
    step: Step
    before: Model
    after: Model
    driver: FaultDriver
    memory: dict  # what properties keep for the later steps of the sequence
    reply: Reply | None = None
    has_fault: bool = False  # the step is a fault, or one has struck during it
    follows_boot: bool = False  # of a machine, in the previous step
    requests: list = None  # those that the users have sent during the step
    new_problems: list = None  # those that the status has begun to report during the step
    # Once the cluster is quiet: the exit code of `brood status`, and then the last Request of the
    # visit to each Target, and what was wrong with the data that it found.
    status: int = None
    visits: dict = None
    audits: dict = None
    homes: dict = None  # where each Target had last run before the step
    histories: dict = None  # after the step: the releases of each application, by number
    histories_before: dict = dataclasses.field(default_factory=dict)
    served_before: set = frozenset()  # the targets whose previous visit had succeeded

    @property
    def journal(self):
        """Its current period is this step."""
        return self.driver.journal

    @property
    def users(self):
        return self.driver.users


class Violation(typing.NamedTuple):
    text: str
    target: Target | None = None
    property: str = None  # its name


def violations(properties, seen):
    found = []
    for check in properties:
        try:
            results = list(check(seen) or ())
        except AssertionError as error:
            results = [Violation(str(error))]
        found += [each._replace(property=check.__name__) for each in results]
    return found


def is_among(process, names):
    words = ANY, process.workload, instance_of(process), process.node
    return any(word in names for word in words)


def has_outcome(reply, outcome):
    exit_code, statuses = RESPONSES[outcome]
    if not reply.is_http:
        return reply.code == exit_code
    if outcome == "accepted":
        return reply.code in statuses
    reported = outcome if outcome in OUTCOMES else None
    return reply.code in statuses and reply.body.get("outcome") == reported


def the_response_has_the_expected_outcome(seen):
    outcome, reply = seen.step.outcome, seen.reply
    if reply is None:
        return
    if outcome is None:
        assert reply.has_succeeded, f"got {reply.code}: {reply.text}"
    else:
        outcomes = outcome if isinstance(outcome, tuple) else (outcome,)
        matches = any(has_outcome(reply, each) for each in outcomes)
        assert matches, f"expected {outcome}, got {reply.code}: {reply.text}"


# ---------------------------------------------------------------- processes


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
    children = seen.driver.items("children").values()
    reported = {
        (each["name"], each["node"], each["pid"])
        for each in children
        if each["ready"] and workload_of(each["name"]) not in (*SERVICES, "proxy", "forgotten")
    }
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
    for event, process in seen.journal.events + seen.journal.worker_events:
        assert event != "overlap", f"{process} started while another process of its name lived"
        if event == "start":
            assert process.fence > seen.memory.get(("fence", process.name), 0), process
            seen.memory["fence", process.name] = process.fence
    assert [each for each in seen.users.records if each.event == "overlap"] == []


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
    has_changed = False
    for _, process in seen.journal.events:
        has_changed |= process.workload == "web"
        assert process.workload != MIGRATION or not has_changed, f"web changed before {process}"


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
    assert len(after) == (len(seen.after.nodes) if count is None else count), step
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
    # The others are on-demand services and jobs, which may have no process.
    for name in steps.keys() & {*seen.before.workloads, *seen.after.workloads}:
        before = {each for each in journal.alive_before if each.workload == name}
        after = {each for each in journal.alive if each.workload == name}
        check_planned_change(seen, steps[name], before, after)
    targets = {target["application"]: target for target in preview["targets"]}
    for process in journal.alive:
        target = targets.get(seen.after.workloads[process.workload].application)
        if target and target["git_sha"] and process.workload not in target["kept"]:
            assert process.version == version_in(seen, target, process.workload), target


def version_in(seen, release, name):
    """The version that the workload has in the release's commit."""
    assert release["git_sha"] in seen.driver.commits, f"{name} has {release}"
    return seen.driver.commits[release["git_sha"]][name].version


def the_reported_commit_is_the_one_that_runs(seen):
    children = seen.driver.items("children")
    commits = [children[process.name]["release"]["git_sha"] for process in seen.journal.alive]
    if None in commits and seen.driver.has_applied_export:
        return  # an export has no commit, and makes a release if it adopts a one-off job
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
        former = seen.memory["stored"]
        assert (
            stored == former
        ), f"the export and the newest rollout were {former}, and are {stored}"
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


# ---------------------------------------------------------------- history


def new_releases(seen):
    """Yields the application and each release that the step has added."""
    for name, history in seen.histories.items():
        for number in sorted(history.keys() - seen.histories_before.get(name, {}).keys()):
            yield name, history[number]


def history_is_only_appended_to(seen):
    """Old releases may expire, and a purge deletes a workload from all of them. A commit without
    changes relabels the newest one."""
    fixed = "kind", "by", "returns_to", "automatic", "partial"
    unpurged = {*seen.after.workloads, *seen.after.services}

    def content(release):
        changes = [each for each in release["changes"] if each["name"] in unpurged]
        removals = {each["name"]: each["action"] == "delete" for each in changes}
        # The date of a `put` is computed from its age, so it follows the leader's clock.
        date = release["kind"] != "put" and release["created_at"]
        return [release[field] for field in fixed], date, removals

    for name in seen.histories.keys() & seen.histories_before.keys():
        before, after = seen.histories_before[name], seen.histories[name]
        added = sorted(after.keys() - before.keys())
        assert max(before) in after, f"{name}@{max(before)} has disappeared"
        assert added == list(range(max(before) + 1, max(after) + 1)), f"new releases of {name}"
        for number in before.keys() & after.keys():
            old, new = before[number], after[number]
            assert content(new) == content(old), f"{name}@{number}"
            if number < max(before):
                assert (new["git_sha"], new["message"]) == (old["git_sha"], old["message"]), new
            if old["status"] not in ("in_progress", new["status"]):
                assert (old["status"], new["status"]) == ("succeeded", "rolled_back"), (old, new)


def every_rollback_is_a_new_release(seen):
    rollbacks = [each for _, each in new_releases(seen) if each["kind"] == "rollback"]
    reply = seen.reply
    if reply and has_outcome(reply, "rolled_back"):
        assert [each for each in rollbacks if each["automatic"]], "no automatic rollback"
    elif (
        reply and reply.preview and any(each["action"] != "none" for each in reply.preview["plan"])
    ):
        assert [each for each in rollbacks if not each["automatic"]], "no rollback"


def only_a_failed_release_starts_a_rollback(seen):
    """In particular, a failed rollback starts no other."""
    for name, release in new_releases(seen):
        if release["automatic"]:
            cause = seen.histories[name][release["number"] - 1]
            assert cause["status"] == "failed" and cause["kind"] != "rollback", (cause, release)


# ---------------------------------------------------------------- requests


def no_request_fails_needlessly(seen):
    """A call may fail during any fault. Proxied requests are held, and so outlast most faults."""
    allowed = {*seen.step.may_fail, *(("calls",) if seen.has_fault else ())}
    failed = {}
    for request in seen.requests:
        target = request.target
        labels = {ANY, "calls"} if target == NAMES else target.labels
        # After a quick reboot, a server may learn only from a call that its connection is gone.
        is_cut_off = seen.follows_boot and "agent cannot be reached" in request.text
        is_excused = seen.users.excuse(seen.after, target) or is_cut_off
        if not (request.has_succeeded or is_excused or allowed & {*labels, request.machine}):
            failed.setdefault((target, request.status), []).append(request)
    for (target, _), requests in failed.items():
        yield Violation(f"{len(requests)} requests failed, such as {requests[0]}", target)


def a_request_reaches_only_its_key_and_at_most_once(seen):
    """This includes the requests that have failed."""
    users = seen.users
    users.read()
    arrived, users.arrived = users.arrived, []
    for name, key, node, note in arrived:
        request = users.notes[note]
        assert request.target == (workload_of(name), key), f"{request} reached {name}"
        assert note not in users.written_on, f"{request} arrived twice"
        users.written_on[note] = node
    for request in users.requests:
        if request.status == 200 and request.is_page:
            name, key, _, *rest = request.text.split()
            assert request.target == (workload_of(name), key), request
            if request.body:
                assert rest == [request.body] and request.body in users.written_on, request


def a_call_is_delivered_at_most_once_and_as_reported(seen):
    users = seen.users
    for record in users.records:
        if record.event == "call":
            assert record.detail not in users.deliveries, f"{record} was delivered twice"
            users.deliveries[record.detail] = record
    for request in users.requests:
        if request.target.service == COUNTER and request.body.isdigit():
            if request.has_succeeded:
                record = users.deliveries[request.body]
                assert (record.key, int(record.count)) == (request.target.key, request.json)
            elif request.json:
                assert request.json.get("delivered") in ("no", "unknown"), request
                if request.json["delivered"] == "no":
                    users.undelivered.add(request.body)
    assert not users.undelivered & users.deliveries.keys(), "calls whose delivery was denied"


# ---------------------------------------------------------------- visits


def failed_visits(seen):
    return [(target, visit) for target, visit in seen.visits.items() if not visit.has_succeeded]


def every_visit_succeeds_unless_a_fault_excuses_it(seen):
    """So a fault that the cluster claims to tolerate stops nothing else."""
    for target, visit in failed_visits(seen):
        if not (visit.was_excused or seen.users.excuse(seen.after, target)):
            yield Violation(str(visit), target)


def every_visit_succeeds_if_the_status_reports_no_problem(seen):
    if seen.status == 0:
        for target, visit in failed_visits(seen):
            yield Violation(f"{visit}; {seen.users.excuse(seen.after, target)}", target)


def is_abandoned_with_a_warning(seen, target):
    """The step has removed the machine with the key's local files, which needs --abandon-data."""
    removed = set(seen.before.members) - set(seen.after.members)
    is_abandoned = target.service == NOTES and seen.users.home(target) in removed
    return is_abandoned and re.search(rf"{NOTES}/.* cannot (wake|start)", seen.reply.text)


def a_successful_command_or_rollback_stops_nothing_else(seen):
    reply = seen.reply
    if seen.step.outcome and reply and (reply.has_succeeded or has_outcome(reply, "rolled_back")):
        for target, visit in failed_visits(seen):
            if is_abandoned_with_a_warning(seen, target):
                continue
            # A key that is held on a lost node is still served by that node's own proxy.
            if target in seen.served_before and not seen.users.excuse(seen.before, target):
                yield Violation(f"{visit}; {seen.users.excuse(seen.after, target)}", target)


def visits_reach_the_requested_version(seen):
    model = seen.after
    for target, visit in seen.visits.items():
        if not visit.has_succeeded or seen.users.excuse(model, target):
            continue
        if target == WEB:
            wanted = model.workloads["web"].version, model.trials.get("web")
        else:
            wanted = (model.services[target.service].version,)
        is_counter = target.service == COUNTER
        version = seen.users.process(target).detail if is_counter else visit.text.split()[2]
        if version not in wanted:
            yield Violation(f"it runs {version} instead of {wanted}", target)
    for key in set(model.keys) - set(model.targets):
        if seen.users.is_awake(key) and not seen.users.excuse(model, key):
            yield Violation("it runs, although its service is stopped or removed", key)


def nothing_acknowledged_is_lost(seen):
    for target, complaint in seen.audits.items():
        if complaint:
            yield Violation(complaint, target)
    if missing := seen.users.acknowledged[NAMES] - seen.driver.items("names").keys():
        yield Violation(f"the names {sorted(missing)} are missing", NAMES)


def a_planned_stop_keeps_a_count_that_is_handed_off(seen):
    """The lazy counter may lose its latest calls if it is killed, or cannot reach a leader."""
    step, lazy = seen.step, Target(COUNTER, "lazy")
    may_lose = ANY in step.may_fail or (step.is_fault and lazy.labels & {*step.may_fail})
    for record in seen.users.records:
        if record.event == "call":
            count = int(record.count)
            expected, seen.memory[lazy] = seen.memory.get(lazy, count - 1) + 1, count
            if count != expected and not may_lose:
                yield Violation(f"its count is {count} instead of {expected}", lazy)


def every_alarm_fires(seen):
    """Without a visit, which would wake the key."""
    users = seen.users

    def have_fired():
        users.read()
        return users.reminders == 0

    if users.reminders and time.monotonic() >= users.reminders_due:
        with contextlib.suppress(AssertionError):
            wait_until("", have_fired, RECOVERY_S / 2 * seen.driver.fleet.slow, 0.1)
        if users.reminders:
            yield Violation(f"{users.reminders} reminders have not fired", TIMER)
        users.reminders = 0


def every_message_arrives(seen):
    """Likewise without a visit."""
    if missing := seen.users.await_payments(seen.after):
        yield Violation(f"{missing} messages have not arrived", PAYEE)


def messages_take_effect_once_and_in_order(seen):
    """A restore may return the sender and the recipient to different moments."""
    for record in seen.users.records:
        if record.event == "paid" and not seen.step.rewinds:
            if int(record.detail) != int(record.count) + 1:
                yield Violation(f"message {record.detail} follows {record.count}", PAYEE)


# ---------------------------------------------------------------- the status and the machines


def is_expected(seen, problem):
    code, subject = problem["code"], problem["subject"]
    # Whatever is bound to a drained node is down.
    if (seen.before.vacant or seen.after.vacant) and (
        code == "data_unavailable" or subject == NOTES
    ):
        return True
    # A node that was lost reports its unsaved changes some time after it has returned.
    if seen.memory.get("has_lost_nodes") and "set aside" in problem["detail"]:
        return True
    # A machine that has left and joined again cannot tell whether its old copies were saved.
    if any(f"'{name}' has set aside" in problem["detail"] for name in seen.after.have_left):
        return True
    # A service whose removal is undone returns with its recent incidents.
    if code in OF_THE_PAST and subject in seen.after.services.keys() - seen.before.services.keys():
        return True
    return code in {*OF_THE_HOST, *seen.step.reports}


def an_ordinary_operation_raises_no_problem(seen):
    step, states = seen.step, (seen.before, seen.after)
    outcomes = step.outcome if isinstance(step.outcome, tuple) else (step.outcome,)
    if outcomes[0] not in ("succeeded", "accepted", "stored", "awaits_promotion", "not_tried"):
        return
    reasons = {why for model in states for why in model.vacant.values()}
    hangs = any("hang" in version for model in states for version in model.trials.values())
    if seen.has_fault or step.may_fail or hangs or reasons - {"drained"}:
        return
    for problem in seen.new_problems:
        if not (is_expected(seen, problem) or seen.after.faults):
            yield Violation(f"{problem['code']}: {problem['subject']}: {problem['detail']}")


def the_status_reports_exactly_the_messages_that_are_set_aside(seen):
    problems = [each for each in seen.driver.problems() if each["code"] == SET_ASIDE]
    assert len(problems) == seen.after.has_set_aside, problems


def no_daemon_has_crashed(seen):
    assert seen.driver.fleet.crashes() == []


def the_cluster_is_healthy(seen):
    """This also shows that root on every server can use the command line."""
    harmless = OF_THE_HOST | OF_THE_PAST
    problems = seen.driver.problems()
    assert [each for each in problems if each["code"] not in harmless] == []
    expected = int(any(each["severity"] == "error" for each in problems))
    for server in seen.driver.machines(seen.after.servers):
        done = server.inspect("status")
        assert done.returncode == expected, f"on {server}: {done.stdout}{done.stderr}"


def every_sleeping_key_is_saved(seen):
    for target in seen.after.targets:
        if target.service in SAVED and not seen.users.is_awake(target):
            assert seen.driver.is_saved(target), f"the newest version of {target} lacks notes"


def a_removed_machine_has_no_access(seen):
    driver = seen.driver
    assert driver.items("machines").keys() == set(seen.after.members)
    for server in driver.machines(seen.after.servers):
        for credentials in driver.revoked:
            assert not credentials.accepted_by(server), f"{server} accepts {credentials.name}"


# These hold as soon as a request that waits has returned, and eventually after any other step.
GOALS = [the_processes_are_those_requested, brood_reports_the_real_processes]

# These are checked once the goals hold, and the users have visited every name and key.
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
    history_is_only_appended_to,
    every_rollback_is_a_new_release,
    only_a_failed_release_starts_a_rollback,
    a_refusal_stores_nothing,
    equal_entries_are_stored_alike,
    no_request_fails_needlessly,
    a_request_reaches_only_its_key_and_at_most_once,
    a_call_is_delivered_at_most_once_and_as_reported,
    every_visit_succeeds_unless_a_fault_excuses_it,
    every_visit_succeeds_if_the_status_reports_no_problem,
    a_successful_command_or_rollback_stops_nothing_else,
    visits_reach_the_requested_version,
    nothing_acknowledged_is_lost,
    a_planned_stop_keeps_a_count_that_is_handed_off,
    messages_take_effect_once_and_in_order,
    the_status_reports_exactly_the_messages_that_are_set_aside,
    an_ordinary_operation_raises_no_problem,
]

# These hold eventually after each operation that is not part of another.
AT_REST = [
    no_daemon_has_crashed,
    the_cluster_is_healthy,
    every_sleeping_key_is_saved,
    a_removed_machine_has_no_access,
]
