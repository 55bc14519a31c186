"""Ordinary use at its limits, on a cluster from `brood init` in which nothing is broken: crowds,
slow starts, handlers that run long or fail, full disks and inboxes, bad releases, and keys that
sleep. properties.py says what must hold. tests/README.md says how to extend it."""

import random

import pytest

from tests.lib.harness import violated
from tests.system.pressure import operations
from tests.system.pressure.cluster import Cluster
from tests.system.pressure.commands import Command
from tests.system.pressure.loads import Load
from tests.system.pressure.properties import Violation
from tests.system.pressure.setting import MIB, ROOM, SITE, Setting, draw_setting
from tests.system.product.fleet import new_fleet

pytestmark = pytest.mark.timeout(900)

STEPS = 8
WEIGHTS = {
    Load: 24,
    Command: 12,
    operations.Launch: 6,
    operations.Release: 5,
    operations.BrowseVersions: 2,
    operations.Drain: 2,
    operations.Prune: 2,
    operations.Rollback: 1,
    operations.SetSecret: 2,
    operations.RemoveKey: 0.5,
}
# What the gate tries, besides the seeds that have failed: a Setting and its steps.
EXAMPLES = {
    "crowd_of_slow_sites": (Setting(SITE, max_running=3, start_s=0.5), Load("visit", keys=12)),
    "messages_to_sleepers": (Setting(ROOM, max_running=3), Load("slow", "message", keys=2)),
    "failing_alarms": (Setting(ROOM, max_running=3), Load("fail", "alarm", keys=3)),
    "calls_to_sleepers": (Setting(ROOM, max_running=3), Load("visit", "call", keys=3)),
    "more_senders_than_places": (Setting(ROOM, max_running=2), Load("visit", "message", keys=8)),
    "forgotten_tabs": (Setting(SITE, max_running=2, idle_s=3), Load("open_tab", keys=2)),
    "computation": (Setting(SITE, idle_s=3), Load("compute")),
    "very_slow_handler": (Setting(ROOM), Load("very_slow")),
    "poison_message": (Setting(ROOM), Load("exit", "message")),
    "burst_of_messages": (
        Setting(ROOM, start_s=1),
        Load("visit", "message", clients=12, messages=15, are_asleep=True),
    ),
    "messages_to_a_bad_release": (Setting(ROOM), operations.Release("typo", messages=40)),
    "broken_first_release": (Setting(SITE), operations.Launch("crash")),
    "site_above_its_disk_limit": (Setting(SITE, disk=4 * MIB), Load("upload")),
    "site_that_fills_the_disk": (Setting(SITE), Load("fill_disk")),
    "greedy_site": (Setting(SITE, memory=64 * MIB, pids=24), Load("allocate"), Load("fork")),
    "sparse_file": (
        Setting(SITE, disk=8 * MIB, durable_responses=True),
        Load("map"),
    ),
    "upload_above_the_limit": (Setting(SITE, disk=2 * MIB, durable_responses=True), Load("upload")),
    "rollback_after_many_commits": (Setting(SITE), operations.Rollback(25)),
    "mistyped_secret_at_night": (Setting(SITE), operations.SetSecret(True, are_asleep=True)),
    "removals_by_mistake": (
        Setting(SITE, retention_s=10),
        operations.RemoveKey(),
        operations.Prune(20),
    ),
    "commands_for_sites": (Setting(SITE), *Command.all(SITE)),
    "commands_for_rooms": (Setting(ROOM), *Command.all(ROOM)),
}


def take_steps(options, directory, setting, *steps):
    print(f"# {setting}")
    with new_fleet(options, directory, setting.machine_disk) as fleet:
        cluster = Cluster(fleet, setting)
        cluster.set_up()
        for step in steps:
            fleet.note(f"\n# {step}")
            try:
                step.perform(cluster)
                cluster.service.audit(cluster.residents)
                cluster.neighbour.audit(cluster.neighbours)
            except Violation as violation:
                fleet.note(f"# {violation}")
                status = cluster.admin.inspect("status")
                violated(f"{violation}\n{step}\n{setting}\n{status.stdout}{status.stderr}")


@pytest.mark.search
def test_random_pressure_breaks_no_property(options, directory):
    dice = random.Random(options.seed)
    setting = draw_setting(dice)
    kinds = dice.choices(list(WEIGHTS), WEIGHTS.values(), k=STEPS)
    steps = [step for kind in kinds if (step := kind.draw(dice, setting))]
    take_steps(options, directory, setting, *steps)


@pytest.mark.parametrize("name", EXAMPLES)
def test_the_example_breaks_no_property(options, directory, name):
    take_steps(options, directory, *EXAMPLES[name])
