"""An export recreates the workloads, and starts nothing that was stopped, paused or finished."""

import pathlib
import random

import pytest
import yaml

from tests.lib.harness import wait_until
from tests.system.e2e.cli.test_commands import DONE, USAGE, check


@pytest.mark.parametrize("client", ["cli", "http"])
@pytest.mark.cluster(servers=1, agents=1)
def test_applying_an_export_revives_nothing(cluster, client):
    ran = pathlib.Path(cluster.directory, "ran")

    def entry(name, then="exec sleep 1000", **fields):
        command = ["/bin/sh", "-c", f"echo $BROOD_NAME >>{ran}; {then}"]
        return {"name": name, "application": "shop", "command": command, **fields}

    entries = [
        entry("web", count=2, update={"max_parallel": 2}),
        entry("off", count=1),
        entry("single", update={"on_failure": "pause"}),
        entry("batch", "true", count=2, restart="temporary"),
        entry("nightly", "true", schedule={"cron": "17 4 29 2 *"}),
    ]
    manifest = {"application": "shop", "max_children": 20, "update": {"stable_ms": 0}}
    cluster.api("POST", "/v1/apply?wait=running", manifest | {"children": entries})
    cluster.put(entry("done", "true", restart="temporary"), "completed")
    cluster.put(entry("quit", "true", restart="transient", ports={"a": 0}), "completed")
    cluster.put(entry("failed", "false", restart="temporary"), "completed", status=409)
    for name in ("web-1", "off", "single"):
        check(cluster, DONE, "stop", name)
    check(cluster, DONE, "pause", "nightly")
    exported, text = cluster.api("GET", "/v1/export"), check(cluster, DONE, "export")
    ran.write_text("")

    def apply():
        if client == "cli":
            check(cluster, DONE, "apply", "--wait", "-f", "-", stdin=text)
        else:
            cluster.api("POST", "/v1/apply?wait=running", exported)

    apply()
    assert ran.read_text() == "", "what ran in the same cluster"
    cluster.api("DELETE", "/v1/applications/shop?forget&force", status=(202, 204))
    wait_until("all is gone", lambda: cluster.get("/v1/applications/shop").status == 404)
    apply()
    apply()
    assert wait_until("web-0 has run", ran.read_text) == "web-0\n", "what ran"
    assert {child["name"]: child["state"] for child in cluster.children()} == {
        "web-0": "running",
        "nightly": "scheduled",
    } | dict.fromkeys(("web-1", "off-0", "single", "failed"), "stopped") | dict.fromkeys(
        ("batch-0", "batch-1", "done", "quit"), "completed"
    )
    assert cluster.child("nightly")["schedule"]["paused"], "the schedule was resumed"
    policy = cluster.api("GET", "/v1/services/single")["update"]
    assert policy["on_failure"] == "pause", "the policy of a workload without count"
    check(cluster, DONE, "run", "--like", "web", "--", "/bin/true")
    assert cluster.api("GET", "/v1/export") == exported, "the second export"

    check(cluster, DONE, "start", "off")
    apply()
    assert cluster.child("off-0")["state"] == "running", "a workload that was started since"


@pytest.mark.cluster(servers=1, agents=0)
def test_a_service_is_written_with_one_put(cluster):
    path, web = "/v1/services/web", {"count": 2, "command": ["/bin/true"]}
    for fields, field in (
        ({"name": "other"}, "/name"),
        ({"count": -1}, "/count"),
        ({"initial_state": "paused"}, "/initial_state"),
        ({"initial_state": "completed"}, "/initial_state"),
        ({"initial_state": {"web-2": "stopped"}}, "/initial_state/web-2"),
    ):
        assert cluster.api("PUT", path, web | fields, (400,))["field"] == field, str(fields)
    for status in (200, 412):
        cluster.api("PUT", path, web, (status,), headers={"If-None-Match": "*"})
    assert not cluster.api("POST", "/v1/apply", web | {"name": "web"})["changed"], "as an apply"
    cluster.api("PUT", "/v1/applications/b", {}, (201,))
    cluster.api("PUT", path, web | {"application": "b"}, (409,))
    cluster.api("PUT", path + "?adopt", web | {"application": "b", "count": 3})
    assert cluster.api("GET", path)["count"] == 3


@pytest.mark.cluster(servers=1, agents=0)
def test_the_export_of_a_large_supervisor_stays_within_the_limit_of_a_manifest(cluster):
    for name in "ab":
        entry = {"name": name, "count": 501, "command": ["/bin/true"], "initial_state": "stopped"}
        cluster.apply([entry], application="shop", max_children=2000)
    plan = cluster.api("POST", "/v1/apply?dry_run", cluster.api("GET", "/v1/export"))
    assert [step["action"] for step in plan["plan"]] == ["none"] * 2
    check(cluster, DONE, "diff", "-f", "-", stdin=check(cluster, DONE, "export"))


def random_entry(name, choose):
    def ms():
        return choose.randint(1, 24) * choose.choice([1, 999, 1000, 61000, 3600000])

    texts = ["1.10", "022", "no", "null", "", "30s", "a\n b\n", "${X}", "$${X}", "${BROOD_NAME}"]
    return {
        "name": name,
        "command": ["/bin/true", *choose.sample(texts, 3)],
        "env": {"delay_ms": choose.choice(texts)},
        "meta": {"<<": choose.choice(texts), "x-a": "b"},
        "ports": {"port_ms": 1000},
        "shutdown_ms": choose.choice([-1, 0, ms()]),
        "limits": {"memory_bytes": choose.randint(2**20, 2**21) << choose.randint(0, 29)},
        "hooks": {"stop": [{"command": ["/bin/true"], "timeout_ms": ms()}]},
        "update": {"deadline_ms": ms(), "stable_ms": 0},
        "initial_state": "stopped",
    } | choose.choice([{"count": 1}, {"schedule": {"every_ms": 1000 + ms()}}])


@pytest.mark.cluster(servers=1, agents=0)
def test_the_yaml_of_an_export_means_the_same_as_its_json(cluster):
    choose = random.Random(1)
    cluster.apply([random_entry(f"w{i}", choose) for i in range(30)], application="shop")
    exported, text = cluster.api("GET", "/v1/export"), check(cluster, DONE, "export")
    assert cluster.get("/v1/export?format=yaml").text == text, "the server's YAML"
    cluster.api("GET", "/v1/export?format=xml", status=(400,))
    assert "timeout_ms" not in text and "deadline_ms" not in text, text
    check(cluster, DONE, "diff", "-f", "-", stdin=text)
    cluster.api("DELETE", "/v1/applications/shop?forget&force", status=(202, 204))
    wait_until("all is gone", lambda: cluster.get("/v1/applications/shop").status == 404)
    cluster.api("POST", "/v1/apply", text.encode(), headers={"Content-Type": "application/yaml"})
    assert cluster.api("GET", "/v1/export") == exported, "the second export"


@pytest.mark.cluster(servers=1, agents=0)
def test_an_export_shows_what_was_written_with_variables_from_files(cluster):
    entry = {
        "name": "a",
        "command": ["/bin/echo", "${a} ${b} ${c} ${d}"],
        "shutdown": "1m30s",
        "limits": {"memory": "512M"},
        "schedule": {"every": "300d"},
        "initial_state": "paused",
    }
    text = yaml.safe_dump(entry | {"vars": dict.fromkeys("abcd", "default"), "keep_runs": 10})
    first, second = (pathlib.Path(cluster.directory, name) for name in ("1.yaml", "2.json"))
    first.write_text("a: 1.10\nb: first\nc: first\n")
    apply = ["apply", "-f", "-", "--var=c=option", f"--var-file={first}", f"--var-file={second}"]
    for wrong in ("b=1", "b: [1]", "b:", "e: 1", "b=c: 1", "b: 1\n---\nb: 2"):
        second.write_text(wrong)
        check(cluster, USAGE, *apply, stdin=text)
    second.write_text('{"b": "second"}')
    check(cluster, DONE, *apply, stdin=text)
    entry["command"][1] = "1.10 second option default"
    assert yaml.safe_load(check(cluster, DONE, "export", "a")) == {"children": [entry]}, "it"


@pytest.mark.cluster(servers=1, agents=1)
def test_an_export_does_not_depend_on_which_workers_are_awake(cluster):
    spec = {"count": "on_demand", "command": ["/bin/sleep", "1000"]}
    cluster.apply([spec | {"name": name} for name in ("first", "second")])
    asleep = cluster.api("GET", "/v1/export")
    cluster.api("PUT", "/v1/services/second/keys/alice", status=(200, 201))
    assert cluster.api("GET", "/v1/export") == asleep
