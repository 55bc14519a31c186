"""Group memberships, from specs or joined at run time, survive a crash, a move and a restart of the
whole cluster."""

import json
import os
import signal

import pytest

from tests.lib.harness import wait_until


def members(cluster, group, query="", server=1):
    answer = cluster.get(f"/v1/groups/{group}{query}", server=server)
    return [member["name"] for member in answer.json["members"]] if answer.status == 200 else []


@pytest.mark.cluster(servers=3)
def test_a_child_stays_in_its_groups_through_crash_move_and_power_cut(cluster):
    cluster.apply(
        [
            cluster.witness_spec("w", "beat=100", count=2, groups=["web"]),
            cluster.witness_spec("alone", "beat=100"),
        ]
    )
    cluster.wait_all_running(3)
    cluster.api("PUT", "/v1/groups/night/members/w-1", status=(201,), server=2)
    cluster.api("PUT", "/v1/groups/night/members/alone", status=(201,), server=3)

    def check(when):
        for server in (1, 2, 3):
            assert members(cluster, "web", server=server) == ["w-0", "w-1"], f"'web' {when}"
            assert members(cluster, "night", server=server) == ["alone", "w-1"], f"'night' {when}"

    check("at first")
    wait_until("w-1 says that it runs", lambda: cluster.starts("w-1"))
    os.kill(cluster.child("w-1")["pid"], signal.SIGKILL)
    wait_until("the next process of w-1", lambda: len(cluster.starts("w-1")) == 2)
    check("after a crash")
    cluster.api("POST", "/v1/children/alone/move?wait=running")
    check("after a move")
    cluster.stop()
    cluster.start()
    cluster.wait_all_running(3)
    check("after the end of the whole cluster")

    shown = cluster.get("/v1/groups/night?state=running").json["members"]
    for member in shown:
        child = cluster.child(member["name"])
        assert (member["node"], member["pid"], member["state"]) == (
            child["node"],
            child["pid"],
            "running",
        ), "a member's place"
    cluster.api("POST", "/v1/children/alone/stop?wait=stopped")
    assert members(cluster, "night", "?state=running") == ["w-1"], "those of 'night' that run"
    assert cluster.run("groups", "-o", "name", "night").stdout.split() == [
        "alone",
        "w-1",
    ], "brood name group show night"
    assert json.loads(cluster.run("groups", "-o", "json", "leave", "night", "w-1").stdout) == {
        "group": "night",
        "name": "w-1",
        "action": "leave",
    }, "brood name group leave -o json"
    assert members(cluster, "night") == ["alone"], "'night' after w-1 has left it"
    assert (
        cluster.run("groups", "leave", "web", "w-1").returncode == 4
    ), "leaving a group of one's spec"
