"""Checks that a webhook gets exactly one message when each of five problems begins and one when it
ends, although the notifier is moved and loses its node in between."""

import pytest

from tests.lib import harness
from tests.lib.harness import remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_notify import Receiver, crash_loop, move, start_example

NOTIFIER = "notify-chat"
ON_N1 = {"require": ["node == n1"]}


def brood(cluster, *arguments):
    done = cluster.run(*arguments, server=cluster.wait_leader())
    assert done.returncode == 0, f"brood {' '.join(arguments)}: {done.stderr}"


def pause_a_rollout(cluster):
    def release(*command):
        entry = {"name": "api", "count": 1, "command": command, "placement": ON_N1}
        made = cluster.apply([entry], update={"stable_ms": 1000, "on_failure": "pause"})
        return made["rollout"]

    def wait(rollout, state):
        path = f"/v1/rollouts/{rollout}"
        wait_until(f"it is {state}", lambda: cluster.api("GET", path)["state"] == state, 60)
        return rollout

    wait(release("/bin/sleep", "600"), "succeeded")
    return wait(release("/bin/false"), "paused")


@pytest.mark.release
@pytest.mark.timeout(300)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=4, lease_ms=3000)
def test_one_message_for_each_problem_and_one_for_its_end(cluster):
    receiver = Receiver(cluster)
    start_example(cluster, "chat", "--report-after 5s --resolve-after 5s", WEBHOOK_URL=receiver.url)
    if cluster.child(NOTIFIER)["node"] != "n2":
        move(cluster, NOTIFIER, "n2")
    cluster.put(dict(crash_loop("web"), placement=ON_N1), wait=None)
    brood(cluster, "run", "nightly", "--schedule", "0 3 * * *", "--", "/bin/false")
    cluster.run("trigger", "nightly")
    rollout = pause_a_rollout(cluster)
    follower = next(number for number in (2, 3) if number != cluster.wait_leader())
    cluster.server(follower).freeze()
    problems = [
        "child/web",
        "child/nightly/job_failed",
        f"rollout/{rollout}/rollout_paused",
        f"server/{follower}/server_unreachable",
    ]
    for problem in problems:
        receiver.wait(problem, "problem", 60)

    cluster.put(  # the loss of a node is an error only if something depends on it
        {"name": "pinned", "command": ["sleep", "1000"], "placement": {"require": ["node == n3"]}}
    )
    move(cluster, NOTIFIER, "n3")
    cluster.kill_node("n3")  # the notifier's successor reports this
    problems.append("node/n3")
    receiver.wait("node/n3", "problem", 60)
    cluster.programs["agent-n3"].end()
    cluster.programs["agent-n3"].start()
    cluster.server(follower).thaw()
    brood(cluster, "rm", "web")
    brood(cluster, "dismiss", "nightly")
    brood(cluster, "rollback", "api")
    move(cluster, NOTIFIER)
    for problem in problems:
        receiver.wait(problem, "resolved", 60)
    state = f"/v1/names/{NOTIFIER}-state"
    wait_until("nothing is open", lambda: not cluster.api("GET", state)["meta"], 120)
    for problem in {each.get("problem") for each in receiver.messages}:
        assert receiver.statuses(problem) == ["problem", "resolved"], f"about {problem}"
    harness.table([[each["id"], each["title"]] for each in receiver.messages])
    remark(f"{len(receiver.messages)} messages")
