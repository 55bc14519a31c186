"""`brood rollback` names its target, shows its plan, and does what that says."""

import json

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_commands import CONFLICT, DONE, check


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_rollback_does_what_its_plan_says(cluster):
    def release(number):
        daemon = {
            "command": ["/bin/sh", "-c", f"echo build {number}; exec sleep 1000"],
            "after": {"migrate": "completed"},
        }
        manifest = {
            "application": "shop",
            "git_sha": f"abcdef{number}",
            "message": f"Build {number}",
            "update": {"stable_ms": 0},
            "children": [
                {"name": "migrate", "restart": "temporary", "command": ["echo", str(number)]},
                dict(daemon, name="web", count=1),
                dict(daemon, name="worker"),
                {"name": "cron", "schedule": "0 1 29 2 *", "command": ["echo", str(number)]},
            ],
        }
        check(cluster, DONE, "apply", "-f", "-", stdin=json.dumps(manifest))

    def await_builds(web, worker):
        for name, build in (("web-0", web), ("worker", worker)):
            logs = ("logs", name, "--epoch", str(cluster.child(name)["epoch"]))
            wait_until(name, lambda: f"build {build}" in cluster.run(*logs).stdout)

    def plan_id():
        plan = check(cluster, DONE, "rollback", "shop", "--dry-run", "-o", "json")
        return json.loads(plan)["plan_id"]

    release(1)
    release(2)
    migration = cluster.child("migrate")["epoch"]
    plan = check(cluster, DONE, "rollback", "web", "--dry-run")
    assert "from release 2 (commit abcdef2) to release 1 (commit abcdef1): Build 1" in plan
    assert "worker: update, restart" in plan
    assert "cron: update\n" in plan
    assert "nor run again: migrate" in plan
    await_builds(2, 2)

    stale = plan_id()
    partial = check(cluster, DONE, "rollback", "shop", "--only", "web")
    assert "releases will run: cron worker" in partial
    await_builds(1, 2)
    check(cluster, CONFLICT, "rollback", "shop", "--if-plan", stale)
    check(cluster, DONE, "rollback", "shop", "--if-plan", plan_id())
    await_builds(1, 1)
    assert cluster.child("migrate")["epoch"] == migration

    check(cluster, DONE, "rm", "application/shop")
    check(cluster, DONE, "rollback", "shop")
    release(3)
    await_builds(3, 3)

    cluster.api("PUT", "/v1/applications/worker", {}, 409)
