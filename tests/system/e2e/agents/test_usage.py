"""Resource usage in the API, the CLI and the agent's metrics (docs/guides/monitoring.md)."""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys

import pytest

from tests.lib import known_load
from tests.lib.harness import skip_part, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.own_pki import OwnPkiCluster
from tests.lib.programs import send_request

HIDE_CGROUPS = ["unshare", "--mount", "sh", "-c", 'umount -R /sys/fs/cgroup && exec "$@"', "-"]


class MixedCluster(ManagedCluster):
    """Node n2 has no cgroups, if this process may hide them."""

    def new_agent(self, node):
        agent = super().new_agent(node)
        probe = subprocess.run([*HIDE_CGROUPS, "true"], capture_output=True, check=False)
        if node == "n2" and probe.returncode == 0:
            agent.wrapper = HIDE_CGROUPS
        return agent


def output_of(cluster, *arguments):
    done = cluster.run(*arguments)
    assert done.returncode == 0, f"brood {' '.join(arguments)}: {done.stderr}"
    return done.stdout


def expect_printed(cluster, pattern, *arguments):
    """These commands wait only briefly for agents, which a busy machine can exceed."""

    def printed():
        output = output_of(cluster, *arguments)
        assert re.search(pattern, output, re.M), output
        return True

    wait_until(f"brood {' '.join(arguments)} prints {pattern}", printed, every=0.2)


def check_commands(cluster):
    top = ["top", "--timeout", "10s"]
    expect_printed(cluster, r"^load-n1 +n1 +\d+\.\d% +- +1\d\dMiB +- +[45] ", *top)
    names = output_of(cluster, *top, "--sort", "memory", "--node", "n1", "-o", "name").split()
    assert names[0] == "load-n1", "the largest child of n1"
    assert "load-n2" not in names, f"top --node n1 lists {names}"
    names = output_of(cluster, *top, "--service", "idle", "-o", "name").split()
    assert names == ["idle-0"], "top --service"
    for option in ("--node", "--service"):
        assert cluster.run("top", option, "nosuch").returncode == 3, f"top {option} nosuch"
    assert cluster.run("top", "--sort", "size").returncode == 2, "the exit code of a bad --sort"
    expect_printed(cluster, r"^load-n2 .* \d+\.\d% +1\d\dMiB ", "ps", "-o", "wide")
    expect_printed(cluster, r"^memory +1\d\dMiB$", "show", "load-n1")
    expect_printed(cluster, r"^idle-0 .* \d+\.\d% +[\d.]+[KM]iB ", "show", "idle")


def check_scope(cluster):
    rules = [{"right": "read", "scope": "application:quiet"}]
    token = cluster.api("POST", "/v1/tokens", {"name": "narrow", "rules": rules}, (201,))["secret"]
    for query, names in (("", ["idle-0"]), ("&name=load-n1", [])):
        report = cluster.api(
            "GET",
            f"/v1/usage?timeout_ms=10000{query}",
            headers={"Authorization": f"Bearer {token}"},
        )
        assert [child["name"] for child in report["children"]] == names, "a narrow token sees"


def get_from_agent(cluster, path, files):
    """`files`: the client's certificate and key, or nothing."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if files:
        context.load_cert_chain(*files)
    address = cluster.node("n1")["http"]
    connection = http.client.HTTPSConnection(address, timeout=60, context=context)
    return send_request(connection, "GET", path)


def check_metrics(cluster):
    output_of(cluster, "cluster", "tls", "metrics", "--dir", cluster.directory)
    scraper = [f"{cluster.directory}/client-metrics.{kind}" for kind in ("pem", "key")]
    for path, files, status in (
        ("/metrics", (), 401),
        ("/metrics", cluster.join_as(3, "metrics"), 403),
        ("/v1/usage", scraper, 403),
        ("/v1/children/load-n1/logs", scraper, 403),
    ):
        assert (
            get_from_agent(cluster, path, files).status == status
        ), f"the status of {path} for {files}"
    text = get_from_agent(cluster, "/metrics", scraper).text
    line = 'brood_child_processes{name="idle-0",service="idle",application="quiet"} 1\n'
    assert line in text, f"the metrics: {text}"
    if shutil.which("promtool") is None:
        skip_part("promtool is not installed")
        return
    command = ["promtool", "check", "metrics"]
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"promtool: {done.stdout}{done.stderr}"


def check_stalled_agent(cluster):
    pid = cluster.pid("agent-n2")
    timeout = f"{min(int(2000 * cluster.slow), 10000)}ms"  # n1 has to respond within it
    os.kill(pid, signal.SIGSTOP)
    try:
        with contextlib.suppress(TimeoutError):  # the server has to cancel its call to n2
            cluster.get("/v1/usage?timeout_ms=10000", timeout=0.5)
        report = json.loads(output_of(cluster, "top", "--timeout", timeout, "-o", "json"))
        wide = cluster.run("ps", "-o", "wide")
    finally:
        os.kill(pid, signal.SIGCONT)
    first, second = report["nodes"]
    assert first["error"] is None and first["memory_bytes"] > 0, f"n1: {first}"
    assert "did not respond" in second["error"] and second["memory_bytes"] is None, f"n2: {second}"
    assert {child["node"] for child in report["children"]} == {"n1"}, "nodes with children"
    assert wide.returncode == 0 and "usage of node n2" in wide.stderr, f"ps -o wide: {wide}"


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=MixedCluster, servers=1, agents=2, lease_ms=30000)
def test_usage_is_measured_with_and_without_cgroups(cluster):
    def on(node):
        return {"placement": {"require": [f"node == {node}"]}, "user": str(os.getuid())}

    for node in ("n1", "n2"):
        cluster.put(known_load.spec(f"load-{node}", sys.executable, **on(node)))
    cluster.put(known_load.limited_spec("limited", **on("n1")))
    cluster.api("PUT", "/v1/applications/quiet", {}, (201,))
    idle = {"name": "idle", "count": 1, "command": ["/bin/sleep", "1000"], "application": "quiet"}
    idle["partition"] = "hold"  # its cgroup is named differently from those of fenced children
    cluster.apply([idle | on("n1")])

    for node in cluster.nodes():
        source = "proc" if node["containment"] == "weak" else "cgroup"
        known_load.expect_measured(cluster, f"load-{node['name']}", source)
    if {"cpu:cgroup1", "cpu:cgroup2"} & set(cluster.child("limited")["limits_in_force"]):
        known_load.expect_throttled(cluster, "limited")
    check_commands(cluster)
    check_scope(cluster)
    check_metrics(cluster)
    check_stalled_agent(cluster)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_workers_are_summed_in_the_metrics_and_a_quiet_one_is_measured_once_it_runs(cluster):
    # It uses no CPU time at all until the signal, and then only in a subprocess.
    script = "trap 'while :; do :; done &' USR1; sleep 1000 & while :; do wait; done"
    cluster.apply([{"name": "room", "count": "on_demand", "command": ["/bin/sh", "-c", script]}])
    for key in ("ann", "bob"):
        cluster.api("PUT", f"/v1/services/room/keys/{key}")
    output_of(cluster, "cluster", "tls", "metrics", "--dir", cluster.directory)
    scraper = [f"{cluster.directory}/client-metrics.{kind}" for kind in ("pem", "key")]

    def metrics(query=""):
        return get_from_agent(cluster, "/metrics" + query, scraper).text

    def workers():
        return cluster.get("/v1/usage?history&timeout_ms=10000").json["children"]

    total = 'brood_workers_processes{service="room",application="room"} 4\n'
    wait_until("both workers are measured", lambda: total in metrics())
    assert 'service="room"' not in metrics().partition("brood_child_")[2]
    assert metrics("?workers").count("brood_child_processes{") == 2

    wait_until("a worker is quiet", lambda: workers()[0]["cpu_millis"] == 0)
    name = workers()[0]["name"]
    os.kill(cluster.child(name)["pid"], signal.SIGUSR1)
    rounds = len(workers()[0]["history"])
    wait_until("a whole round has passed", lambda: len(workers()[0]["history"]) >= rounds + 2)
    assert workers()[0]["processes"] == 3 and workers()[0]["cpu_millis"] > 0


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=1)
def test_only_the_client_certificate_named_metrics_reads_the_metrics_of_an_agent(cluster):
    for name, status in (("metrics", 200), ("ann", 403)):
        files = cluster.authority.issue("client", name)
        assert get_from_agent(cluster, "/metrics", files).status == status, name
