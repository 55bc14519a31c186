"""What children leave on a node: empty directories, data and output."""

import datetime
import os
import pathlib
import signal

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import expect, expect_equal, wait_until
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.security.test_authorization import holder

BOUND = {"placement": {"bind_to_data": True}}


def run_job(cluster, name, script=":", remove=True, **fields):
    """Returns its epoch. Its output is its name."""
    command = ["sh", "-ec", f'echo {name}; cd "$BROOD_DATA_DIR"; {script}']
    cluster.put(
        {"name": name, "command": command, "restart": "temporary", **fields}, wait="completed"
    )
    wait_until("it has output", lambda: name in cluster.get(f"/v1/children/{name}/logs").text)
    epoch = cluster.child(name)["epoch"]
    if remove:
        cluster.api("DELETE", f"/v1/children/{name}?wait")
    return epoch


def listed(cluster, query=""):
    items = cluster.api("GET", f"/v1/nodes/n1/data{query}")["items"]
    return " ".join(f"{item['kind']}/{item['name']}" for item in items)


@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
def test_a_sweep_removes_only_unused_empty_directories_and_unused_old_output(cluster):
    top = pathlib.Path(cluster.data, "agent-n1")
    run_job(cluster, "empty")
    run_job(cluster, "filled", "touch rows")
    run_job(cluster, "monthly", remove=False)
    run_job(cluster, "recent")
    cluster.programs["agent-n1"].stop()
    os.utime(top / "logs/recent/output.log", (2**31 - 1,) * 2)
    cluster.programs["agent-n1"].flags += ("--log-retention", "1s")
    cluster.start()
    kept = "data/filled data/monthly logs/monthly logs/recent"
    wait_until("a sweep", lambda: expect_equal(listed(cluster), kept, "the files") or True)
    expect_equal(brood(cluster, "logs", "monthly", "--run", "1"), "monthly\n", "the kept output")

    for days, permitted in ((0, ["empty"]), (8, [])):
        now = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days)
        sweep = {"names": ["empty", "monthly"], "sent_at": f"{now:%FT%T}.000Z"}
        names = cluster.api("POST", "/v1/agents/n1/sweep", sweep)["names"]
        expect_equal(names, permitted, f"with a clock that is {days} days ahead")


@pytest.mark.cluster(servers=1, agents=1, closed=True)
def test_what_a_removed_child_has_left_can_be_listed_read_and_deleted(cluster):
    epoch = run_job(cluster, "db", "mkdir a; touch a/rows; ln -s ../kept link", **BOUND)
    run_job(cluster, "kept", "touch rows", remove=False, **BOUND)
    expect_equal(listed(cluster, "?unused"), "binding/db data/db logs/db", "what is unused")
    expect_equal(set(brood(cluster, "data", "n1", "-o", "name").split()), {"db", "kept"}, "all")
    tenant = holder(cluster, "tenant", "read supervisor:other")
    for option, value in (("epoch", epoch), ("node", "n1")):
        expect_equal(brood(cluster, "logs", "db", f"--{option}={value}"), "db\n", option)
        cluster.api("GET", f"/v1/children/db/logs?{option}={value}", status=404, headers=tenant)
    expect_equal(brood(cluster, "logs", "db", "-f", f"--epoch={epoch}"), "db\n", "followed")

    cluster.api("DELETE", "/v1/nodes/n1/data/kept?force", status=409)
    cluster.api("DELETE", "/v1/nodes/n1/data/.given", status=400)
    cluster.api("DELETE", "/v1/nodes/n1/data/db?dry_run")
    expect("data/db" in listed(cluster), "a dry run deletes nothing")
    wait_until("the agent has let go of db", lambda: brood(cluster, "data", "rm", "n1", "db"))
    expect_equal(listed(cluster), "data/kept logs/kept", "what is left")
    expect(os.path.exists(f"{cluster.data}/agent-n1/data/kept/rows"), "no link is followed")
    brood(cluster, "data", "rm", "n1", "db", exits=3)
    brood(cluster, "logs", "db", "--node=n1", exits=3)
    run_job(cluster, "db", "test ! -e a", **BOUND)  # it does not wait for the deleted data

    cluster.kill("warden-n1", signal.SIGTERM)
    wait_until("n1 has left", lambda: cluster.node("n1")["state"] == "left")
    cluster.api("DELETE", "/v1/nodes/n1/data/db", status=409)
    brood(cluster, "data", "rm", "n1", "db", "--force")
