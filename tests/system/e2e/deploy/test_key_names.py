"""Keys that resemble paths, other names or shell commands are names like any other, and a key
that cannot wake is reported while it sleeps."""

import pathlib
import subprocess
import urllib.parse

import pytest

from tests.lib.cluster import child_path
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.agents.test_reload import expect_new_session
from tests.system.e2e.children.test_data import brood

SERVICE = "s" * 46  # the longest name
KEYS = ["a", "a.next", "a/http", "../b", "a@7", "_40", "$(true) 'x'&%2F+?", "ä" * 64, "A" * 128]
# Replies with what identifies it, and with the number of its starts in this directory.
WORKER = """
import json, os
print("I am", os.environ["BROOD_NAME"], flush=True)
with open(os.environ["BROOD_DATA_DIR"] + "/starts", "a") as file:
    file.write("x")
for message in map(json.loads, filter(str.strip, open(3))):
    if message["type"] == "message":
        body = {name: os.environ[name] for name in ("BROOD_NAME", "BROOD_DATA_DIR", "PASSWORD")}
        body["token"] = open(os.environ["BROOD_TOKEN_FILE"]).read()
        body["starts"] = os.path.getsize(os.environ["BROOD_DATA_DIR"] + "/starts")
        body["pid"] = os.getpid()
        reply = {"type": "reply", "id": message["id"], "body": body}
        os.write(3, json.dumps(reply).encode() + b"\\n")
"""


def deploy(cluster, **fields):
    entry = {
        "count": "on_demand",
        "command": ["/usr/bin/python3", "-Sc", WORKER],
        "channel": True,
        "secrets": {"PASSWORD": "confidential"},
        "api": {"read": "all"},
        "on_demand": {"key_pattern": ".+"},
    }
    cluster.api("PUT", f"/v1/services/{SERVICE}?wait", entry | fields, (200, 201))


def call(cluster, key):
    path = f"/v1/services/{SERVICE}/keys/{urllib.parse.quote(key, safe='')}/call"
    return cluster.api("POST", path + "?timeout_ms=30000", b"0", timeout=40)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
@pytest.mark.parametrize("mode", ["saved", "disposable"])
def test_any_key_has_its_own_process_files_log_and_token(cluster, mode):
    deploy(cluster, files=mode)
    names = {key: f"{SERVICE}/{key}" for key in KEYS}
    first = {key: call(cluster, key) for key in KEYS}
    homes = {pathlib.Path(each["BROOD_DATA_DIR"]) for each in first.values()}
    assert len(homes) == len(KEYS) and len({home.parent for home in homes}) == 1
    assert {each["name"] for each in cluster.children()} == set(names.values())

    # An agent that is killed loses the output that it has read but not yet written.
    for name in names.values():
        wait_until(f"the output of {name} is written", lambda: brood(cluster, "logs", name))
    expect_new_session(cluster, lambda: cluster.kill("agent-n1"))
    for key, name in names.items():
        assert call(cluster, key) == first[key], "it has outlived its agent"
        assert first[key]["BROOD_NAME"] == name and first[key]["starts"] == 1
        as_worker = {"Authorization": "Bearer " + first[key]["token"]}
        assert cluster.child(name, headers=as_worker)["pid"] == first[key]["pid"]
        assert brood(cluster, "logs", name) == f"I am {name}\n"
        assert (
            brood(cluster, "exec", "--no-stdin", name, "--", "printenv", "BROOD_KEY") == key + "\n"
        )

    brood(cluster, "restart", names["a"])
    assert brood(cluster, "logs", "--previous", names["a"]) == f"I am {names['a']}\n"

    brood(cluster, "stop", SERVICE)
    brood(cluster, "start", SERVICE)
    listed, cursor = [], ""
    while cursor is not None:
        page = cluster.api("GET", f"/v1/services/{SERVICE}/keys?limit=1{cursor}")
        listed += [each["name"] for each in page["items"]]
        cursor = page["next_cursor"] and "&cursor=" + page["next_cursor"]
    assert listed == sorted(names.values(), key=str.encode)
    assert all(call(cluster, key)["starts"] == 2 + (key == "a") for key in KEYS)

    for name in names.values():
        cluster.api("DELETE", child_path(name) + "?wait", status=(200, 204))
    assert cluster.run("rm", "--purge", *names.values()).returncode == 0
    if mode == "saved":
        wait_until("the copies are erased", lambda: not any(home.exists() for home in homes))
        return
    files = cluster.api("GET", "/v1/nodes/n1/data")["items"]
    unused = {each["name"] for each in files if not each["in_use"]}
    assert unused - {f"{SERVICE}/brood-trial"} == set(names.values())
    brood(cluster, "node", "data", "rm", "n1", names["a@7"])
    assert sum(home.exists() for home in homes) == len(KEYS) - 1


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_a_drain_a_removal_and_the_status_report_a_sleeper_that_cannot_wake(cluster):
    key = "$(true) a"
    name = f"{SERVICE}/{key}"
    deploy(cluster, files="local")
    brood(cluster, "node", "cordon", "n1")
    call(cluster, key)
    brood(cluster, "node", "uncordon", "n1")
    brood(cluster, "stop", SERVICE)
    brood(cluster, "start", SERVICE)
    assert cluster.problems("error") == {}

    assert f"{name} cannot wake" in brood(cluster, "node", "drain", "n2", exits=5)
    assert name in cluster.problems("error")["data_unavailable"]
    brood(cluster, "status", name, exits=1)
    assert "its data is on 'n2'" in brood(cluster, "ps", SERVICE)
    assert cluster.api("GET", f"/v1/services/{SERVICE}")["state"] == "degraded"
    brood(cluster, "node", "uncordon", "n2")
    assert cluster.problems("error") == {}

    assert name in brood(cluster, "machine", "rm", "n2", exits=4)
    brood(cluster, "run", "db", "--files", "local", "--require", "node == n2", "--", "sleep", "999")
    removal = brood(cluster, "machine", "rm", "n2", "--abandon-data")
    assert f"{name}: it cannot wake" in removal and "brood child move db --rebind" in removal
    brood(cluster, "rm", "db")
    problem = cluster.problems("error")["data_unavailable"]
    advised = problem.rpartition("run 'brood ")[2].rpartition("' to")[0]
    words = subprocess.check_output(["sh", "-c", "printf '%s\\n' " + advised], text=True)
    brood(cluster, *words.splitlines(), "--no-wait")
    wait_until("the problem has ended", lambda: cluster.problems("error") == {})
    assert call(cluster, key)["starts"] == 1
