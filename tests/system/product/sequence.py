"""Performs operations on a new cluster, and judges every step."""

import concurrent.futures
import contextlib
import copy
import dataclasses
import threading
import time

from tests.lib.harness import violated, wait_until
from tests.system.product import properties
from tests.system.product.driver import PATIENCE_S, Reply, Style
from tests.system.product.faults import FaultDriver
from tests.system.product.journal import Journal
from tests.system.product.model import ANY, DRAFTS, Call, Model
from tests.system.product.operations import keys, machines, workloads
from tests.system.product.operations.dice import OPERATIONS, Dice, perform
from tests.system.product.properties import Observation, violations
from tests.system.product.users import Users

FAULT_PROBABILITY = 0.06  # for each request
STATUS_EVERY_S = 0.2


def check_commands(operations, commands):
    """The linter relies on the commands that the operations declare."""
    issued = [" ".join(map(str, words)) + " " for words in commands]
    for name in operations:
        for command in OPERATIONS[name].commands:
            is_issued = any(line.startswith(f"{command} ") for line in issued)
            assert is_issued, f"{name} has not run 'brood {command}'"


class Sequence:
    """The seeds 2n and 2n + 1 have the same operations and expect the same results, but make the
    opposite choice wherever two requests are equivalent. A seed determines the operations, but
    neither their timing nor the cluster's choices."""

    def __init__(self, fleet, seed, has_time):
        self.fleet, self.parity = fleet, seed % 2
        self.dice, self.model = Dice(seed // 2, has_time), Model()
        self.journal = Journal(fleet.records)
        self.users = Users(fleet, self.journal)
        self.driver = FaultDriver(fleet, self.users, self.parity == 1)
        self.memory = {}
        self.last = None  # the Observation of the previous step
        self.steps = 0
        self.stray_elections = 0  # steps without a fault in which the leader has changed

    def set_up(self, is_restless):
        for steps in machines.first_machines, workloads.first_release, keys.first_release:
            self.follow(steps(self.model))
        if is_restless:
            self.follow(machines.make_restless(self.model))

    def perform(self, names, is_scripted=False):
        """Performs the first operation, and in it the second, and so on. Unless `is_scripted`,
        further operations are drawn within the last one."""
        self.dice.script, self.dice.is_scripted = names[1:], is_scripted
        first_operation, first_command = len(self.dice.performed), len(self.fleet.commands)
        self.follow(perform(self.model, self.dice, names[0]))
        assert not self.dice.script, f"{self.dice.script[0]} cannot be performed there"
        check_commands(self.dice.performed[first_operation:], self.fleet.commands[first_command:])
        self.require(self.eventually(properties.AT_REST, self.last))

    def follow(self, steps):
        result = None
        while True:
            try:
                step = steps.send(result)
            except StopIteration:
                return
            result = step(self.driver) if isinstance(step, Call) else self.take(step)

    def take(self, step):
        """Takes a step in a random style, and perhaps with a fault or twice."""
        dice, model = self.dice, self.model
        self.driver.style = Style(*(dice.randrange(2) == self.parity for _ in Style._fields))
        is_sound = len(model.sound_servers) == 3 and not model.faults and not model.vacant
        has_fault = dice.random() < FAULT_PROBABILITY and step.resumable and is_sound
        self.observe(step, machines.harmless_fault(model, dice) if has_fault else None)
        if self.driver.style.repeated and step.again:
            # Only a release that was rolled back is tried again.
            may_stop = step.may_stop if step.again == "rolled_back" else ()
            self.observe(dataclasses.replace(step, outcome=step.again, runs=(), may_stop=may_stop))

    # ------------------------------------------------------------ one step

    def observe(self, step, fault=None):
        before, after = self.last.after if self.last else Model(), copy.deepcopy(self.model)
        seen = Observation(step, before, after, self.driver, self.memory)
        if self.last:
            seen.histories_before = self.last.histories
            seen.follows_boot = self.driver.has_booted
            seen.served_before = {
                key for key, visit in self.last.visits.items() if visit.has_succeeded
            }
        self.steps += 1
        self.fleet.note(
            f"\n# {time.strftime('%T')}, step {self.steps}: {' > '.join(after.situations)}"
        )
        self.journal.begin_period()
        self.users.begin_period()
        self.driver.model, self.driver.has_booted = after, False
        self.choose_admin(before, after)
        term = self.last and self.driver.get("cluster")["term"]
        drafts = [key for key in before.targets if key.service == DRAFTS and step.loses]
        saved = {target: self.driver.saved_notes(target) for target in drafts}
        with self.users.traffic(step, before, after), self.status_watched(seen):
            result = self.act(step.action, fault)
            seen.reply = result if isinstance(result, Reply) else None
            found = violations([properties.the_response_has_the_expected_outcome], seen)
            self.require(found)
            self.choose_admin(after)
            found = self.reach_goals(seen)
        self.users.discard(step.discards)
        if step.loses:
            self.allow_losses(step.loses, saved)
        # With the default timeouts, a stall of this machine can cause an election too.
        has_election = term != self.driver.get("cluster")["term"]
        is_fault = step.is_fault or ANY in step.may_fail or fault is not None
        seen.has_fault = is_fault or has_election
        self.stray_elections += has_election and not is_fault
        found += self.inspect(seen)
        self.require(found + violations(properties.INVARIANTS, seen))
        self.last = seen

    def allow_losses(self, names, saved):
        """`saved` has the notes that the drafts' newest versions had before the step."""
        self.memory["has_lost_nodes"] = True
        for target, notes in saved.items():
            self.users.risk_notes(target, notes, names)

    def choose_admin(self, *models):
        """The operator prefers a server that is in order in all of these states."""
        sound = [model.sound_servers for model in models]
        names = [name for name in sound[-1] if name in sound[0]] or sound[0] or sound[-1]
        self.driver.admin = self.fleet[names[0]]

    def act(self, action, fault):
        """The fault strikes when the action first affects a process, or after it."""
        if fault is None:
            return action(self.driver)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            result = pool.submit(action, self.driver)
            self.driver.wait("it has an effect", lambda: result.done() or self.journal.has_news())
            fault(self.driver)
            result.result()
        self.driver.await_machines()
        return result.result()

    @contextlib.contextmanager
    def status_watched(self, seen):
        """Collects the problems that appear during the `with` block of a request."""
        seen.new_problems, finished = [], threading.Event()
        if seen.step.outcome is None or seen.step.may_fail:
            yield
            return

        def watch(earlier):
            is_last = False
            while not is_last:
                is_last = finished.wait(STATUS_EVERY_S)
                for problem in self.driver.problems():
                    if (identity := (problem["code"], problem["subject"])) not in earlier:
                        earlier.add(identity)
                        seen.new_problems.append(problem)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            earlier = {(each["code"], each["subject"]) for each in self.driver.problems()}
            watcher = pool.submit(watch, earlier)
            try:
                yield
            finally:
                finished.set()
        watcher.result()

    def eventually(self, checks, seen):
        """Waits until the properties hold. Returns their violations if they never do."""
        found = []

        def hold():
            self.journal.read()
            found[:] = violations(checks, seen)
            return not found

        with contextlib.suppress(AssertionError):
            wait_until("", hold, PATIENCE_S * self.fleet.slow, 0.2)
            return []
        return found or violations(checks, seen)

    def reach_goals(self, seen):
        if seen.step.waits:
            self.driver.await_unchecked_starts()
            return violations(properties.GOALS, seen)
        found = self.eventually(properties.GOALS, seen)
        self.driver.wait("the proxies listen", self.driver.has_all_proxies)
        return found

    def inspect(self, seen):
        """Reads the status, and only then visits every name and key, because a visit can raise a
        problem. Returns the violations that it notices on the way."""
        users, model = self.users, seen.after
        users.read()
        seen.requests = list(users.requests)
        seen.homes = {target: users.home(target) for target in model.targets}
        found = violations([properties.every_alarm_fires, properties.every_message_arrives], seen)
        seen.histories = self.driver.histories(seen.histories_before)
        if seen.step.rewinds:
            seen.histories_before = seen.histories
        seen.status = self.driver.admin.inspect("status").returncode
        seen.visits = users.visit_all(
            model, is_recovering=seen.has_fault or seen.follows_boot or bool(seen.step.may_fail)
        )
        served = [target for target, visit in seen.visits.items() if visit.has_succeeded]
        seen.audits = {target: users.audit(target, seen.visits[target]) for target in served}
        first = len(users.requests)
        users.leave_all(model, [target for target in served if not users.excuse(model, target)])
        seen.requests += users.requests[first:]
        return found

    def require(self, found):
        """Fails if there are any violations."""
        if found:
            lines = [f"{each.property}: {each.target or ''}: {each.text}" for each in found]
            status = self.driver.admin.inspect("status")
            violated("\n".join([*lines, "", status.stdout + status.stderr]))
