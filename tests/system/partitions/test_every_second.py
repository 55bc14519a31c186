"""A job that is due every second, while leaders and nodes are killed and the servers' clocks are
stepped. By the file that its processes write, no due time may run twice; by the records of its
runs, each one must be started, skipped or missed."""

import collections
import datetime
import pathlib
import random
import time

import pytest

from tests.lib.harness import table, wait_until

NAME = "tick"
SERVERS = ("s1", "s2", "s3")
STEP_MAX_S = 8  # after a step back, nothing is due for as long


def second_of(text):
    return int(datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp())


def step_file(directory, machine):
    return pathlib.Path(directory, f"step-{machine}")


class Rig:
    def __init__(self, cluster, seed):
        self.cluster, self.chance = cluster, random.Random(seed)
        self.record = pathlib.Path(cluster.directory, "executed")
        self.runs = {}  # by number; the cluster keeps only the last ones
        script = f'echo "$BROOD_DUE_AT" >>{self.record}; sleep 0.5'
        spec = {"name": NAME, "command": ["/bin/sh", "-c", script], "keep_runs": 100}
        cluster.put(spec | {"schedule": {"every_ms": 1000}}, wait=None)

    def leader(self):
        return wait_until("there is a leader", self.cluster.leader, 30 * self.cluster.slow, 0.05)

    def get(self, path):
        def read():
            return self.cluster.api("GET", f"/v1/children/{NAME}{path}", server=self.leader())

        return wait_until("the leader responds", read, 30 * self.cluster.slow, 0.1)

    def read_runs(self):
        self.runs.update((run["number"], run) for run in self.get("/runs")["items"])

    def reboot(self, *names):
        self.cluster.power_off(*names)
        time.sleep(self.chance.uniform(0, 4))
        self.cluster.wires.mend()
        for name in names:
            self.cluster.boot(name)

    def step(self, machine):
        place = step_file(self.cluster.directory, machine)
        place.with_suffix(".new").write_text(str(self.chance.randint(0, STEP_MAX_S)))
        place.with_suffix(".new").rename(place)

    def inject(self):
        leader, run = f"s{self.leader()}", self.get("")["run"]
        node = run and run["node"] or "n1"
        faults = {
            "leader killed": lambda: self.reboot(leader),
            "node killed": lambda: self.reboot(node),
            "leader and node killed": lambda: self.reboot(leader, node),
            "all servers killed": lambda: self.reboot(*SERVERS),
            "leader's clock stepped": lambda: self.step(leader),
            "any server's clock stepped": lambda: self.step(self.chance.choice(SERVERS)),
        }
        fault = self.chance.choice(list(faults))
        faults[fault]()
        return fault

    def finish(self):
        self.cluster.wait_ready()
        self.cluster.api("POST", f"/v1/children/{NAME}/pause", server=self.leader())
        wait_until("the last run has ended", lambda: self.get("")["run"]["ended_at"], 30, every=0.1)
        self.read_runs()

    def judge(self):
        """Returns how many due times had each outcome."""
        executed = collections.Counter(map(second_of, self.record.read_text().split()))
        assert [due for due, count in executed.items() if count > 1] == [], "ran twice"
        assert sorted(self.runs) == list(range(1, len(self.runs) + 1))
        outcomes, expected = collections.Counter(), second_of(self.runs[1]["due_at"])
        for _, run in sorted(self.runs.items()):
            due, count = second_of(run["due_at"]), run["due_count"] or 1
            assert due == expected, f"the due time of {run}"
            expected += count
            is_omitted = run["state"] in ("skipped", "missed")
            assert run["reason"] or run["state"] == "succeeded", f"no reason: {run}"
            assert due in executed or run["state"] != "succeeded", f"not executed: {run}"
            if not is_omitted:
                executed.pop(due, None)
            outcomes[run["state"]] += count
        assert list(executed) == [], "due times that were executed without a run"
        return outcomes


def stepped_clocks(directory):
    return {name: [f"BROOD_CLOCK_STEP={step_file(directory, name)}"] for name in SERVERS}


@pytest.mark.release
@pytest.mark.timeout(420)
@pytest.mark.parameters(seconds=300)
@pytest.mark.cluster(preload=stepped_clocks)
def test_no_due_time_runs_twice_and_each_is_accounted_for(options, cluster):
    rig, faults = Rig(cluster, options.seed), collections.Counter()
    end = time.monotonic() + options.seconds
    while time.monotonic() < end:
        time.sleep(rig.chance.uniform(2, 8))
        faults[rig.inject()] += 1
        rig.read_runs()
    rig.finish()
    outcomes = rig.judge()
    table([["fault", "times"], *([fault, str(count)] for fault, count in sorted(faults.items()))])
    table([["due times", "count"], *([state, str(count)] for state, count in outcomes.items())])
    print(f"TABLE seed {options.seed}")
    assert outcomes["succeeded"] >= options.seconds / 10, "too few runs to show anything"
