"""A fixed list of jobs, as a source for the pool.

In the gate, whatever only computes is done before the first timed test starts. A test that has
failed there may be repeated once at the end, alone, unless `obstacle_to_repeat` finds a reason."""

import dataclasses

from tests.lib.harness import CRASH
from tests.promises import attacks_a_promise
from tests.runner.jobs import jobs_of, marks_of

MAX_REPEATS = 5  # more failures than this are no accident
# The attribute `cause` of a failed report. It has none if the test's process has ended early.
# NO_VERDICT: its cluster has not started in time, or has not answered a request.
VIOLATION, NO_VERDICT, OTHER = "violation", "no verdict", "other"


def text_of(reports):
    sections = dict(section for report in reports for section in report.sections)
    parts = [report.longreprtext for report in reports if report.failed]
    return "\n".join(parts + [f"--- {title}\n{text}" for title, text in sections.items()])


def obstacle_to_repeat(run, reports):
    """Why a failure is final, or None."""
    item = run.item
    causes = {getattr(report, "cause", None) for report in reports if report.failed}
    if CRASH.search(text_of(reports)):
        return "a program has crashed, or a sanitizer has reported an error"
    if VIOLATION in causes or (OTHER in causes and attacks_a_promise(item)):
        return "a promise may be broken"
    if run.variant.seed != item.config.option.seed:
        return "it has already failed in a search"
    if None in causes:
        return "it has ended without a result, or has passed although it is expected to fail"
    if "background" in marks_of(item):
        return "its result does not depend on timing"
    if "shared_process" in marks_of(item):
        return "alone, it would not see what the tests before it have done"
    return None


def position(run):
    """Long tests come first, so that they do not remain at the end."""
    marks = marks_of(run.item)
    return "alone" not in marks, "shared_process" not in marks, -marks["timeout"].args[0]


class Plan:
    def __init__(self, runs, is_gate):
        self.is_gate = is_gate
        jobs, self.repeats = jobs_of(sorted(runs, key=position)), []
        computing = [job for job in jobs if is_gate and job.kind == "background"]
        # Each begins when all jobs of the one before have ended.
        self.phases = [computing, [job for job in jobs if job not in computing], self.repeats]
        self.first_failures = {}  # the reports, by each Run that is repeated
        self.passed, self.failed = [], []  # of Run

    def offers(self, running):
        while len(self.phases) > 1 and not self.phases[0] and not running:
            self.phases.pop(0)
        return self.phases[0]

    def take(self, job):
        self.phases[0].remove(job)

    def judge(self, job, run, reports):
        failures = [report for report in reports if report.failed]
        if failures and self.is_gate and run not in self.first_failures:
            obstacle = obstacle_to_repeat(run, reports)
            if not obstacle and len(self.first_failures) < MAX_REPEATS:
                self.first_failures[run] = reports
                self.repeats.append(dataclasses.replace(job, kind="alone", items=[run.item]))
                return False
            failures[0].sections.append(("not repeated", obstacle or "too many tests have failed"))
        if run in self.first_failures and any(report.skipped for report in reports):
            reports[:] = failures = self.first_failures[run]  # a skip proves nothing
        if failures:
            self.failed.append(run)
        elif all(report.passed for report in reports):
            self.passed.append(run)
        return True

    def summarize(self, terminal):
        for run, reports in self.first_failures.items():
            terminal.write_sep("=", f"first failure of {run}", yellow=True)
            terminal.write_line(text_of(reports))
        for run in self.first_failures:
            result = "failed again" if run in self.failed else "passed alone; find the cause"
            terminal.write_line(f"REPEATED {run}: {result}", yellow=True)
