"""What children leave on a node: empty directories, data and output."""

import concurrent.futures
import datetime
import json
import os
import pathlib
import re
import signal

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import assert_stays, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import fetch
from tests.system.e2e.children.test_data import brood
from tests.system.e2e.security.test_authorization import holder

BOUND = {"files": "local"}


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


def listed(cluster, *options):
    items = json.loads(brood(cluster, "data", "-o", "json", *options))["items"]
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

    def is_swept():
        assert listed(cluster) == kept
        return True

    wait_until("a sweep", is_swept, every=0.5)
    assert brood(cluster, "logs", "monthly", "--run", "1") == "monthly\n", "the kept output"

    for days, permitted in ((0, ["empty"]), (8, [])):
        now = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days)
        sweep = {"names": ["empty", "monthly"], "sent_at": f"{now:%FT%T}.000Z"}
        names = cluster.api("POST", "/v1/agents/n1/sweep", sweep)["names"]
        assert names == permitted, f"with a clock that is {days} days ahead"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_what_a_removed_child_has_left_can_be_listed_read_and_deleted(cluster):
    epoch = run_job(cluster, "db", "mkdir a; touch a/rows; ln -s ../kept link", **BOUND)
    run_job(cluster, "kept", "touch rows", remove=False, **BOUND)
    assert listed(cluster, "--unused") == "binding/db data/db logs/db", "what is unused"
    assert brood(cluster, "data", "n1", "-o", "name") == "db\nkept\n", "all"
    tenant = holder(cluster, "tenant", "read application:other")
    for option, value in (("epoch", epoch), ("node", "n1")):
        assert brood(cluster, "logs", "db", f"--{option}={value}") == "db\n", option
        cluster.api("GET", f"/v1/children/db/logs?{option}={value}", status=404, headers=tenant)
    assert brood(cluster, "logs", "db", "-f", f"--epoch={epoch}") == "db\n", "followed"

    cluster.api("DELETE", "/v1/nodes/n1/data/kept?force", status=409)
    cluster.api("DELETE", "/v1/nodes/n1/data/.given", status=400)
    cluster.api("DELETE", "/v1/nodes/n1/data/db?dry_run")
    assert "data/db" in listed(cluster), "a dry run deletes nothing"
    wait_until("the agent has let go of db", lambda: brood(cluster, "data", "rm", "n1", "db"))
    assert listed(cluster) == "data/kept logs/kept", "what is left"
    assert (cluster.agent_directory("n1") / "data/kept/rows").exists(), "no link is followed"
    brood(cluster, "data", "rm", "n1", "db", exits=3)
    brood(cluster, "logs", "db", "--node=n1", exits=3)
    run_job(cluster, "db", "test ! -e a", **BOUND)  # it does not wait for the deleted data

    cluster.kill("warden-n1", signal.SIGTERM)
    wait_until("n1 has left", lambda: cluster.node("n1")["state"] == "left")
    cluster.api("DELETE", "/v1/nodes/n1/data/db", status=409)
    brood(cluster, "data", "rm", "n1", "db", "--force")


def leave_files(cluster, node, *paths):
    """Returns the node's directory `data`, with these files in it."""
    top = pathlib.Path(cluster.data, f"agent-{node}", "data")
    for path in paths:
        staged = pathlib.Path(cluster.data, path)  # a sweep would remove an empty directory
        staged.parent.mkdir()
        staged.touch()
        top.mkdir(exist_ok=True)
        staged.parent.rename((top / path).parent)
    return top


@pytest.mark.cluster(kind=Cluster, servers=1, agents=2)
def test_all_nodes_are_listed_and_only_their_servers_may_delete_files(cluster):
    leave_files(cluster, "n1", "a/rows")
    top = leave_files(cluster, "n2", "b/rows")
    (top / "link").symlink_to("nowhere")
    wait_until("no sweep holds the name", lambda: brood(cluster, "data", "rm", "n2", "link"))
    node = cluster.node("n2")
    for query in ("", "&instance=", f"&instance={node['id']}"):
        assert fetch(node["http"], "DELETE", f"/v1/data?name=b{query}").status == 403, query
    assert os.listdir(top) == ["b"], "what is left"
    rows = [line.split()[:2] for line in brood(cluster, "data").splitlines()]
    assert rows == [["NODE", "NAME"], ["n1", "a"], ["n2", "b"]], "the table"
    cluster.programs["agent-n1"].stop()
    wait_until("n1 is gone", lambda: cluster.node("n1")["state"] in ("left", "lost"))
    text = brood(cluster, "data", "-o", "name", exits=4)
    assert text.startswith("b\n") and "'n1' has no running agent" in text, text


@pytest.mark.cluster(kind=Cluster, servers=2, agents=1)
def test_a_leader_without_a_quorum_deletes_nothing(cluster):
    top = leave_files(cluster, "n1", "db/rows")
    leader = cluster.wait_leader()
    cluster.server(3 - leader).end(signal.SIGKILL)
    cluster.api("DELETE", "/v1/nodes/n1/data/db", status=(503, 504), server=leader, again=False)
    assert (top / "db/rows").exists(), "the data is still there"
    cluster.start()


class HangingDeletions(Cluster):
    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.environment["LD_PRELOAD"] = f"{self.build}/tests/system/torture/failing_disk.so"
        return agent


@pytest.mark.cluster(kind=HangingDeletions, servers=1, agents=1)
def test_no_child_starts_with_the_files_of_a_slow_or_interrupted_deletion(cluster):
    top = leave_files(cluster, "n1", "slow/hangs", "cut/hangs")
    agent = cluster.programs["agent-n1"]
    with concurrent.futures.ThreadPoolExecutor() as pool:

        def begin_deletion(name):
            deletion = pool.submit(cluster.request, "DELETE", f"/v1/nodes/n1/data/{name}")
            wait_until("the deletion has begun", (top / f".deleted-{name}").exists)
            return deletion

        deletion = begin_deletion("slow")
        cluster.put({"name": "slow", "command": ["true"], "restart": "temporary"}, wait=None)
        cluster.wait_state("slow", "starting")
        assert_stays("the start waits", (top / "slow").exists, 0.5, equal_to=False)
        (top / ".deleted-slow/hangs").unlink()
        response = deletion.result()  # on a stalled machine, the server stops waiting
        assert response.status in (204, 504), response
        cluster.wait_state("slow", "completed")

        deletion = begin_deletion("cut")
        agent.stop()
        assert not re.search("killed by signal (6|11)", agent.log_text()), "it has not crashed"
        assert deletion.result().status == 504, "the outcome is unknown"
    agent.environment.clear()
    agent.flags += ("--log-retention", "1s")
    cluster.start()
    run_job(cluster, "cut", "test ! -e hangs", remove=False)
    wait_until("a sweep completes the deletion", lambda: not (top / ".deleted-cut").exists())
