"""The servers' secrets keys: replacing one, a server that lacks one, and a sealed backup."""

import json
import os
import pathlib

from cluster import Cluster
from harness import call, expect, expect_equal, scenario, wait_until
from security.secrets import holders, variables_of
from servers.bootstrap import extra_server
from servers.restore import restore

SLEEP = {"command": ["/bin/sleep", "600"]}


class KeyedCluster(Cluster):
    """Each server has its own key file, at first with the key "old". Agents have other keys."""

    def key(self, name):
        path = pathlib.Path(self.directory, f"{name}.key")
        if not path.exists():
            call(self.brood, "secret", "key", str(path))
        return path

    def give_keys(self, server, *names):
        """Takes effect at its next start."""
        server.flags = ["--lease-ms", "60000"]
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


def wait_key_alarms(server, expected):
    """`expected` lists pairs of a code and the id of a server."""

    def reached():
        status, view = server.api("GET", "/v1/cluster")
        expect_equal(status, 200, "GET /v1/cluster")
        found = [(a["code"], a["server"]) for a in view["alarms"] if "secrets_key" in a["code"]]
        expect_equal(found, expected, "the alarms about keys")
        return all(member["version"] for member in view["servers"])

    wait_until(f"the alarms about keys are {expected}", reached, 20 * server.cluster.slow)


def reseal(cluster, code, *options):
    """Waits until the servers have reported the keys that they were restarted with."""

    def attempt():
        done = cluster.run("secret", "reseal", "-o", "json", *options)
        expect_equal(done.returncode, code, f"brood secret reseal: {done.stderr}")
        expect(done.stdout, "it prints a report")
        return json.loads(done.stdout)

    return wait_until(f"brood secret reseal exits with {code}", attempt, 20 * cluster.slow)


@scenario(kind=KeyedCluster, agents=1, seconds=120)
def the_secrets_key_is_replaced_as_documented_and_no_child_restarts(cluster):
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "first-value"}})
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "second-value"}})
    manifest = [SLEEP | {"name": "web", "count": 2, "secrets": {"B": "web-value"}}]
    cluster.apply(manifest)

    def processes():
        return [
            (child["name"], child["generation"], child["fence"], child["pid"])
            for child in cluster.wait_all_running(3)
        ]

    before = processes()
    old = cluster.child("db")["spec"]["secrets"]["A"]["sealed_with"]
    cluster.restart_with(cluster.numbers(), "old", "new")
    cluster.restart_with(cluster.numbers(), "new", "old")
    report = reseal(cluster, 1, "--dry-run")
    new = report["key"]
    expect_equal(
        report["uses"],
        [{"key": old, "secrets": 3, "names": ["db", "web"], "name_count": 2}],
        "what uses the old key",
    )
    done = cluster.run("secret", "reseal")
    expect(done.returncode == 0 and new in done.stdout and old not in done.stdout, f"{done}")
    expect_equal(cluster.child("db")["spec"]["secrets"]["A"]["sealed_with"], new, "its key")
    cluster.restart_with(cluster.numbers(), "new")
    expect_equal(reseal(cluster, 0, "--dry-run")["uses"][0]["key"], new, "the only key in use")
    wait_key_alarms(cluster.server(1), [])
    expect_equal(cluster.apply(manifest)["changed"], False, "the same manifest changes something")
    expect_equal(processes(), before, "the processes")

    cluster.api("POST", "/v1/children/db/rollback", {"revision": 1}, (200, 202))
    wait_until(
        "an earlier generation starts without the old key",
        lambda: variables_of(cluster, "db")["A"] == "first-value",
        15 * cluster.slow,
    )
    expect_equal(holders(cluster, "first-value"), [], "files with the plain value")


@scenario(kind=KeyedCluster, agents=1, seconds=90)
def a_server_without_the_secrets_key_is_named_and_stores_nothing_plain(cluster):
    odd = cluster.wait_leader() % 3 + 1
    cluster.restart_with([odd])
    wait_key_alarms(cluster.server(odd), [("secrets_keys_differ", odd)])
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "sealed-value"}})
    wait_key_alarms(cluster.server(odd), [("secrets_key_missing", odd)])
    wait_until(
        "as a follower it passes the node's request on",
        lambda: "sealed-value" in cluster.get("/v1/agents/n1/assignments", server=odd).text,
        10 * cluster.slow,
    )

    def leads():
        if cluster.leader() == odd:
            return True
        # The leader chooses its successor, so leave it no other.
        other = cluster.server(6 - odd - cluster.wait_leader(odd))
        other.end()
        cluster.server(odd).api("PUT", "/v1/names/newer", {"address": "192.0.2.1"})
        cluster.server(odd).api("POST", "/v1/cluster/transfer")
        try:
            return wait_until("it leads", lambda: cluster.leader() == odd, 3 * cluster.slow)
        finally:
            other.start()

    wait_until("the server without the key leads", leads, 40 * cluster.slow)
    cluster.wait_ready()
    refused = cluster.put(
        SLEEP | {"name": "web", "secrets": {"A": "plain-value"}}, status=409, server=odd
    )
    expect(f"restart server {odd} with" in refused["detail"], refused["detail"])
    expect_equal(holders(cluster, "plain-value"), [], "files with the plain value")


@scenario(kind=KeyedCluster, servers=1, agents=0, seconds=90)
def a_sealed_backup_is_restored_and_needs_its_key(cluster):
    cluster.put(SLEEP | {"name": "db", "secrets": {"A": "sealed-value"}}, wait=None)
    old = cluster.child("db")["spec"]["secrets"]["A"]["sealed_with"]
    file = os.path.join(cluster.directory, "backup")
    expect_equal(cluster.run("snapshot", "save", file).returncode, 0, "exit code of snapshot save")
    server = extra_server(cluster, "next", 1, [1])
    expect_equal(restore(cluster, file, server).returncode, 0, "exit code of snapshot restore")

    def resealed():
        status, report = server.api("POST", "/v1/secrets/reseal")
        expect_equal(status, 200, f"POST /v1/secrets/reseal: {report}")
        return report

    try:
        cluster.give_keys(server, "wrong").start()
        wait_key_alarms(server, [("secrets_key_missing", 1)])
        report = resealed()
        expect_equal((report["complete"], report["uses"][0]["key"]), (False, old), "a wrong key")
        server.stop()
        cluster.give_keys(server, "new", "old").start()
        wait_key_alarms(server, [])
        expect(resealed()["complete"], "the right key opens the secret")
        again = SLEEP | {"secrets": {"A": "sealed-value"}}
        expect_equal(
            server.api("PUT", "/v1/children/db", again)[1]["generation"], 1, "with the same value"
        )
    finally:
        server.end()
