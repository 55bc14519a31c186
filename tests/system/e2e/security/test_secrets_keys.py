"""The servers' secrets keys: replacing one, a server that lacks one, and a sealed backup."""

import json
import os
import pathlib
import re

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import call, wait_until
from tests.lib.own_pki import OwnPkiCluster
from tests.lib.programs import NOWHERE, Agent
from tests.system.e2e.security.test_authorization import holder, refused
from tests.system.e2e.security.test_secrets import holders, stored_secrets, variables_of
from tests.system.e2e.servers.test_bootstrap import extra_server
from tests.system.e2e.servers.test_restore import restore

SLEEP = {"command": ["/bin/sleep", "600"]}


class KeyedCluster(Cluster):
    """Each server has its own key file, at first with the key "old". Agents have other keys."""

    lease_ms = 60000

    def key(self, name):
        path = pathlib.Path(self.directory, f"{name}.key")
        if not path.exists():
            call(self.brood, "secret", "key", str(path))
        return path

    def give_keys(self, server, *names):
        """Takes effect at its next start."""
        server.flags = [*STEADY_LEADER, "--lease-ms", str(self.lease_ms)]
        if names:
            path = self.key(server.name)
            path.write_text("".join(self.key(name).read_text("ascii") for name in names), "ascii")
            server.flags += ["--secrets-key-file", str(path)]
        return server

    def new_server(self, number):
        return self.give_keys(super().new_server(number), "old")

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.flags = ["--secrets-key-file", str(self.key(node))]
        return agent

    def restart_with(self, numbers, *names):
        for number in numbers:
            self.server(number).stop()
            self.give_keys(self.server(number), *names)
            self.start()


class ShortLeaseCluster(KeyedCluster):
    """A restored cluster starts nothing for the length of a lease."""

    lease_ms = 3000


def wait_key_alarms(server, expected):
    """`expected` lists pairs of a code and the id of a server."""

    def reached():
        status, view = server.api("GET", "/v1/cluster")
        assert status == 200, "GET /v1/cluster"
        status, problems = server.api("GET", "/v1/problems")
        assert status == 200, "GET /v1/problems"
        found = [
            (each["code"], int(each["subject"]))
            for each in problems["items"]
            if "secrets_key" in each["code"]
        ]
        assert found == expected, "the alarms about keys"
        return all(member["version"] for member in view["servers"])

    wait_until(f"the alarms about keys are {expected}", reached)


def reseal(cluster, code, *options):
    done = cluster.run("secret", "reseal", "-o", "json", *options)
    assert done.returncode == code, f"brood secret reseal: {done.stderr}"
    return json.loads(done.stdout)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=KeyedCluster, servers=3, agents=1)
@pytest.mark.parametrize("by_hand", [False, True])
def test_the_secrets_key_is_replaced_and_no_child_restarts(cluster, by_hand):
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "first-value"}})
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "second-value"}})
    manifest = [SLEEP | {"name": "web", "count": 2, "secrets": {"B": "web-value"}}]
    cluster.apply(manifest)

    def processes():
        return [
            (child["name"], child["release"]["number"], child["fence"], child["pid"])
            for child in cluster.wait_all_running(3)
        ]

    before = processes()
    old = stored_secrets(cluster, "db")["A"]["sealed_with"]
    if by_hand:
        cluster.restart_with(cluster.numbers(), "old", "new")
        cluster.restart_with(cluster.numbers(), "new", "old")
        wait_until(
            "the leader has resealed the secrets",
            lambda: stored_secrets(cluster, "db")["A"]["sealed_with"] != old,
        )
        cluster.restart_with(cluster.numbers(), "new")
    else:
        done = cluster.run("cluster", "rotate-key", timeout=60 * cluster.slow)
        assert done.returncode == 0, done.stderr
    report = reseal(cluster, 0, "--dry-run")
    new = report["key"]
    assert report["uses"] == [
        {"key": new, "secrets": 3, "names": ["db", "saved files", "web"], "name_count": 3}
    ]
    done = cluster.run("secret", "reseal", "--dry-run")
    assert done.returncode == 0 and new in done.stdout and old not in done.stdout, f"{done}"
    assert re.search(rf"{new} +3 +db, saved files, web", done.stdout), f"the table: {done.stdout}"
    assert stored_secrets(cluster, "db")["A"]["sealed_with"] == new, "its key"
    wait_key_alarms(cluster.server(1), [])
    assert cluster.apply(manifest)["changed"] is False, "the same manifest changes something"
    assert processes() == before

    cluster.api("POST", "/v1/children/db/restart?wait&stable_ms=0")
    assert variables_of(cluster, "db")["A"] == "second-value"
    assert holders(cluster, "second-value") == [], "files with the plain value"


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=KeyedCluster, servers=3, agents=1)
def test_a_server_without_the_secrets_key_is_named_and_stores_nothing_plain(cluster):
    odd = cluster.wait_leader() % 3 + 1
    wait_key_alarms(cluster.server(odd), [])
    cluster.restart_with([odd])
    status = cluster.run("status")  # at once, because a server that is ready has reported its keys
    assert status.returncode == 1 and "no secrets key" in status.stdout, f"{status}"
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "sealed-value"}})
    cluster.apply([SLEEP | NOWHERE | {"name": "api", "count": 1}])
    wait_key_alarms(cluster.server(odd), [("secrets_key_missing", odd)])
    done = cluster.run("status")
    assert done.returncode == 1 and f"server {odd}: has no secrets key" in done.stdout, f"{done}"
    wait_until(
        "as a follower it passes the node's request on",
        lambda: "sealed-value" in cluster.get("/v1/agents/n1/assignments", server=odd).text,
    )

    cluster.restart_with([number for number in cluster.numbers() if number != odd])
    odd = cluster.wait_leader()
    cluster.wait_ready()
    plain = {"secrets": {"A": "plain-value"}}
    for server in (odd, odd % 3 + 1):  # the second forwards them
        for method, path, body in (
            ("PUT", "/v1/children/web", SLEEP | plain),
            ("POST", "/v1/apply", {"children": [SLEEP | plain | {"name": "web", "count": 2}]}),
            ("PATCH", "/v1/services/api", plain),
            ("PATCH", "/v1/applications/api/secrets", plain),
        ):
            problem = cluster.api(method, path, body, 409, server=server)
            assert (
                "restart server 1, server 2, server 3 with" in problem["detail"]
            ), f"{path}: {problem}"
    cluster.api("PUT", "/v1/names/last", {"address": "192.0.2.77"}, (200, 201))
    assert holders(cluster, "192.0.2.77"), "the search finds what has entered the log"
    assert holders(cluster, "plain-value") == [], "files with the plain value"
    cluster.restart_with([odd % 3 + 1], "old")
    wait_until("the only server with the key leads", lambda: cluster.leader() == odd % 3 + 1)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ShortLeaseCluster, servers=1, agents=0)
def test_a_sealed_backup_is_restored_and_needs_its_key(cluster):
    cluster.disable_witnesses()
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "sealed-value"}}, wait=None)
    old = stored_secrets(cluster, "db")["A"]["sealed_with"]
    file = os.path.join(cluster.directory, "backup")
    saved = cluster.run("snapshot", "save", file)
    assert saved.returncode == 0 and f"secrets keys {old}\n" in saved.stdout, f"save: {saved}"
    assert holders(cluster, "sealed-value") == [], "files with the plain value"
    server = extra_server(cluster, "next", 1, [1])
    agent = Agent(cluster, "m1", os.path.join(cluster.data, "agent-m1"), server.http)
    restored = restore(cluster, file, server)
    assert restored.returncode == 0, "exit code of snapshot restore"
    assert old in restored.stdout and "--secrets-key-file" in restored.stdout, f"{restored}"

    def resealed():
        status, report = server.api("POST", "/v1/secrets/reseal")
        assert status == 200, f"POST /v1/secrets/reseal: {report}"
        return report

    try:
        cluster.give_keys(server, "wrong").start()
        wait_key_alarms(server, [("secrets_key_missing", 1)])
        report = resealed()
        assert (report["complete"], report["uses"][0]["key"]) == (False, old), "a wrong key"
        server.stop()
        cluster.give_keys(server, "new", "old").start()
        wait_key_alarms(server, [])
        assert resealed()["complete"], "the right key opens the secret"
        again = SLEEP | {"secrets": {"A": "sealed-value"}}
        assert (
            server.api("PUT", "/v1/children/db", again)[1]["release"]["number"] == 1
        ), "with the same value"
        assert server.api("PATCH", "/v1/cluster", {"confirm_nodes": True})[0] == 200
        agent.start()
        pid = wait_until("the child runs", lambda: server.get("/v1/children/db").json["pid"])
        environment = pathlib.Path(f"/proc/{pid}/environ")
        wait_until("it has its secret", lambda: b"A=sealed-value\0" in environment.read_bytes())
    finally:
        agent.stop()
        server.end()


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=0)
def test_a_reseal_allows_backup_tokens_and_dry_runs_reveal_no_secret(cluster):
    backup, reader = holder(cluster, "nightly", "backup all"), holder(cluster, "review", "read all")

    def manifest(value):
        return {"children": [SLEEP | {"name": "db", "secrets": {"A": value}}]}

    def plan(value, who):
        found = cluster.api("POST", "/v1/apply?dry_run", manifest(value), headers=who)
        return dict(found, index=None)

    for value in ("earlier-value", "current-value"):
        cluster.api("POST", "/v1/apply", manifest(value))
    key = os.path.join(cluster.directory, "secrets.key")
    call(cluster.brood, "secret", "key", key)
    cluster.server(1).stop()
    cluster.server(1).flags = ["--secrets-key-file", key]
    cluster.start()
    for query in ("", "?plain_secrets"):
        refused(cluster, backup, "GET", "/v1/cluster/snapshot" + query, words="'admin'")
    for who in (backup, reader):
        refused(cluster, who, "POST", "/v1/secrets/reseal?dry_run", words="'admin'")

    reseal(cluster, 1, "--dry-run")
    reseal(cluster, 0)
    saved = cluster.request("GET", "/v1/cluster/snapshot", headers=backup)
    assert saved.status == 200, "a backup after the re-seal"
    assert b"/bin/sleep" in saved.body, "specs can be found in the backup"
    for part in (b"earlier", b"current-value"):
        assert part not in saved.body, f"the backup contains {part}"
    # Without an agent, the second release cannot succeed, so its value stays pending.
    for value in ("earlier-value", "current-value"):
        assert plan("wrong", reader) == plan(value, reader), "the plans of two guesses"
    changed = [plan(value, {})["changed"] for value in ("wrong", "earlier-value")]
    assert changed == [True, False], "whether an admin's plans change something"


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=0)
def test_a_large_reseal_takes_several_requests(cluster):
    for number in range(12):
        values = {variable: f"{number:02}" * 15000 for variable in "AB"}
        cluster.put(SLEEP | {"name": f"db{number}", "secrets": values}, wait=None)
    key = os.path.join(cluster.directory, "secrets.key")
    call(cluster.brood, "secret", "key", key)
    cluster.server(1).stop()
    cluster.server(1).flags = ["--secrets-key-file", key]
    cluster.start()

    def first_batch():
        response = cluster.request("POST", "/v1/secrets/reseal")
        return response.status == 200 and json.loads(response.body)

    report = wait_until("the server has reported its key", first_batch)
    assert [use["key"] for use in report["uses"]] == [None, report["key"]]
    assert reseal(cluster, 0)["complete"]
