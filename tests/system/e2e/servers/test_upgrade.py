"""Rolling upgrade and downgrade, one process at a time: children keep running, and no write is
lost."""

import json
import os
import pathlib
import signal
import time

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import call, remark, wait_until
from tests.lib.writer import Load

CHILDREN, RATE = 12, 100
MISSED = 3000  # writes


def restart_servers(cluster):
    """The leader last. Each is waited for, until it has what the others have."""
    leader = wait_until("somebody leads", cluster.leader)
    for server in sorted(range(1, cluster.server_count + 1), key=lambda number: number == leader):
        before = cluster.kill(f"server-{server}", signal.SIGTERM)
        wait_until(
            f"server {server} is another process",
            lambda s=server, b=before: cluster.pid(f"server-{s}") not in (None, b),
        )
        wait_until(
            f"server {server} is ready",
            lambda s=server: cluster.get("/readyz", server=s).status == 200,
        )


def restart_agents(cluster):
    """The network half of each agent; the warden, the parent of the children, stays as it is."""
    for number in range(1, cluster.agent_count + 1):
        before = cluster.pid(f"agent-n{number}")
        call(cluster.brood, "agent", "reload", "--data-dir", f"{cluster.data}/agent-n{number}")
        assert cluster.pid(f"agent-n{number}") not in (None, before), "the agent was not replaced"
        wait_until(
            f"n{number} is ready", lambda n=number: cluster.node(f"n{n}")["state"] == "ready"
        )


def wait_for_renewals(cluster):
    """Waits until the leader has renewed the lease of each node, as the node itself sees it."""
    for number in range(1, cluster.agent_count + 1):

        def lease(directory=f"{cluster.data}/agent-n{number}"):
            status = call(cluster.brood, "-o", "json", "agent", "status", "--data-dir", directory)
            return json.loads(status)["lease"]

        before = lease()["remaining_ms"] / 1000 + time.monotonic()  # never earlier than its end

        def renewed():
            asked, now = time.monotonic(), lease()
            return now["state"] == "granted" and asked + now["remaining_ms"] / 1000 > before + 0.1

        wait_until(f"the lease of n{number} is renewed", renewed, every=0.2)


def wardens_said(cluster, word):
    logs = pathlib.Path(cluster.data).glob("agent-*.log")
    return [
        line
        for log in logs
        for line in log.read_text().splitlines()
        if " warden " in line and f": {word}" in line
    ]


def expect_one_state(cluster):
    """What two versions have made of the same log, one after the other, is the same on every
    server."""

    def shown(server):
        return [
            [
                child[field]
                for field in (
                    "state",
                    "pid",
                    "epoch",
                    "release",
                    "create_index",
                    "modify_index",
                )
            ]
            for child in cluster.children("stale&prefix=w", server=server)
        ]

    for server in range(2, cluster.server_count + 1):
        wait_until(
            f"server {server} shows what server 1 does", lambda s=server: shown(s) == shown(1)
        )


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=Cluster, servers=3)
def test_a_server_that_comes_back_is_ready_only_when_it_has_caught_up(cluster):
    leader = cluster.wait_leader()
    back = cluster.server(leader % 3 + 1)
    back.stop()
    others = [server.http for server in cluster.running()]
    load = Load(
        cluster.build,
        others,
        "--clients",
        64,
        "--rate",
        5000 / cluster.slow**2,
        "--names",
        10**6,
        "--seconds",
        100 * cluster.slow,
    )

    def index():
        answer = cluster.get("/v1/children?limit=1", server=leader)
        assert answer.status == 200, "a read"
        return answer.index

    wait_until("it has missed much", lambda: index() > MISSED, 60 * cluster.slow, 0.1)
    load.finish(end=True)
    missed = wait_until("the two answer", index)
    back.start()

    def has_leader():
        answer = back.get("/readyz")
        return answer if "[+] leader" in answer.text else None

    first = wait_until("it knows its leader", has_leader, every=0.001)
    alarms = [alarm["code"] for alarm in back.get("/v1/cluster?stale").json["problems"]]
    if "[-] log" in back.get("/readyz").text:
        assert "catching_up" in alarms, f"the alarms of a server that is not ready: {alarms}"
    wait_until("it is ready", lambda: back.get("/readyz").status == 200, every=0.001)
    found = back.get("/v1/children?stale&limit=1").index
    assert found >= missed, f"it is ready at index {found} of {missed}"
    remark(
        "seen catching up" if "[-] log" in first.text else "it had caught up before it was asked"
    )


# A warden refuses a reload if the machine is too slow to start an agent within the lease.
@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=3, installed=True, lease_ms=30000)
def test_a_rolling_upgrade_and_downgrade_lose_no_write_and_restart_no_child(cluster):
    """BROOD_FORMER names a build of the former release; without it both are this one."""
    for number in range(CHILDREN):
        cluster.put(cluster.witness_spec(f"w{number}"), wait=None)
    cluster.wait_all_running(CHILDREN)
    # So many names that each write has its own.
    load = Load(
        cluster.build,
        cluster.addresses(),
        "--clients",
        64,
        "--rate",
        RATE / cluster.slow**2,
        "--names",
        10**6,
        "--seconds",
        180 * cluster.slow,
    )
    former = os.environ.get("BROOD_FORMER", cluster.build)
    there, back = (restart_servers, restart_agents), (restart_agents, restart_servers)
    for build, steps in ((cluster.build, there), (former, back)):
        cluster.install(build)
        for restart in steps:
            restart(cluster)
            wait_for_renewals(cluster)
        expect_one_state(cluster)
    for number in range(CHILDREN):
        assert (
            len(cluster.starts(f"w{number}")) == 1
        ), f"starts of w{number} ({wardens_said(cluster, f'w{number}: ')})"
    found = load.finish(end=True)
    assert (
        found["acknowledged"] and not found["failed"] and not found["unanswered"]
    ), f"the writes: {found}"
    written = sorted(
        (int(child["spec"]["env"]["COUNT"]), child["release"]["number"])
        for child in cluster.children("prefix=p")
    )
    assert written == [(number, 1) for number in range(int(found["acknowledged"]))], (
        f"{len(written)} children are not what {found['acknowledged']:.0f} acknowledged writes "
        "made, once each"
    )
    remark(
        f"{len(written)} writes acknowledged, {found['rate']:.0f} a second, none lost; "
        f"longest pause {found['longest_gap']:.0f} ms"
    )


@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
def test_a_spec_is_not_assigned_to_an_agent_that_is_too_old_for_it(cluster):
    def register(**level):
        agent = {"id": "a", "boot_id": "b", "address": "127.0.0.1", "http": "127.0.0.1:9", **level}
        return cluster.api("PUT", "/v1/agents/old", agent, status=(200, 201))["session"]

    def spec(name, **fields):
        return {"name": name, "command": ["/bin/sleep", "1000"], **fields}

    too_old = "its agent is too old for this spec"
    newer = {
        "sandbox": {"no_new_privileges": True},
        "secrets": {"KEY": "value"},
        "reload": {"signal": "SIGHUP"},
        "artifacts": [{"url": "http://127.0.0.1:9/a", "sha256": "0" * 64}],
    }
    cluster.put(spec("settled", stop_mode="all"))
    session = register()
    assert (
        too_old
        in cluster.api("POST", "/v1/children/settled/move", {"node": "old"}, status=409)["detail"]
    ), "a move there"
    cluster.api("PATCH", "/v1/nodes/n1", {"eligible": False})
    for field, value in newer.items():
        cluster.put(spec(field, **{field: value}), wait=None)
        wait_until(
            f"a child with {field} says why it waits",
            lambda f=field: too_old in cluster.child(f)["reason"],
        )

    cluster.put(spec("plain"), wait=None)
    status = {
        "name": "plain",
        "epoch": cluster.wait_state("plain", "starting")["epoch"],
        "incarnation": 1,
        "state": "running",
        "pid": 7,
    }
    cluster.api("POST", "/v1/agents/old/reports", {"session": session, "children": [status]})
    cluster.put(spec("plain", reload=newer["reload"]), wait=None)
    assert (
        too_old in cluster.api("POST", "/v1/children/plain/reload", status=409)["detail"]
    ), "a reload that nobody would do"
    assert (
        too_old in cluster.apply([spec("plain", artifacts=newer["artifacts"])])["plan"][0]["reason"]
    ), "the plan"
    assert cluster.child("plain")["state"] == "running", "a rollout checks before it stops"
    cluster.api("PUT", "/v1/children/plain?adopt", spec("plain", artifacts=newer["artifacts"]))
    assert cluster.child("plain")["state"] == "stopping", "a child whose node would never fetch"

    register(spec_level=1)
    for field in newer:
        cluster.wait_state(field, "starting")
    register()
    assert {(child["state"], child["reason"]) for child in map(cluster.child, newer)} == {
        ("stopping", too_old)
    }, "after a downgrade"
