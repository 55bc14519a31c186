"""Keys that have their own builds, as the previews of a pipeline do."""

import pathlib
import subprocess

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_keys import output
from tests.system.e2e.security.test_authorization import USER, holder

NAME, KEY = "preview/pr-8", "/v1/services/preview/keys/pr-8"
# Appends its version to a file of the key, and is ready a moment later.
BUILD = """cd $BROOD_DATA_DIR; rm -f ready; echo {version} >>history; echo history $(cat history)
sleep {delay}; touch ready; exec sleep 1000"""
READY = {"type": "command", "command": ["test", "-e", "${BROOD_DATA_DIR}/ready"]}

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)


def deploy(cluster, status=200, blob="${BROOD_PARAM_BUILD}", idle="5m", **fields):
    entry = {
        "count": "on_demand",
        "artifacts": [{"blob": blob, "to": "build"}],
        "command": ["/bin/sh", "${BROOD_ARTIFACTS}/build"],
        "channel": True,
        "handoff_timeout": "0s",
        "on_demand": {
            "idle": idle,
            "parameters": [{"name": "build"}, {"name": "theme", "default": "light"}],
        },
    }
    return cluster.api("PUT", "/v1/services/preview?wait", entry | fields, status)


def push(cluster, script):
    file = pathlib.Path(cluster.directory, "build")
    file.write_text(script)
    return output(cluster, f"artifact push {file}").strip()


def build(cluster, version, delay=0):
    return push(cluster, BUILD.format(version=version, delay=delay))


def test_one_command_updates_a_preview_and_keeps_its_data(cluster):
    deploy(cluster)
    first, second, third = (build(cluster, version) for version in (1, 2, 3))
    output(cluster, f"start preview/pr-7 {NAME} --param build={first} --param theme=dark")
    cluster.api("PUT", KEY + "/state", b"7")
    output(cluster, f"start {NAME}")
    other = cluster.api("GET", "/v1/children/preview%2Fpr-7")["pid"]
    assert "running" in output(cluster, f"start {NAME} --param build={second}")
    assert output(cluster, f"logs {NAME} -n1").endswith(" 1 2\n")
    assert cluster.api("GET", "/v1/children/preview%2Fpr-7")["pid"] == other

    output(cluster, f"stop {NAME}")
    assert "by a key" in cluster.run("artifact", "rm", second).stderr
    output(cluster, f"start {NAME} --param build={third}")
    assert output(cluster, f"logs {NAME} -n1").endswith(" 1 2 3\n")
    assert cluster.api("GET", KEY + "/state") == 7
    output(cluster, f"artifact rm {second}")
    for command in ("ps preview", "ps preview -o wide", f"show {NAME}"):
        shown = output(cluster, command)
        assert f"build={third}" in shown and "theme=dark" in shown


@pytest.mark.parametrize("fields", [{}, {"ready": READY}], ids=["unchecked", "checked"])
def test_a_build_that_crashes_fails_at_once_and_the_next_one_repairs_it(cluster, fields):
    deploy(cluster, **fields)
    good, bad = build(cluster, 1), push(cluster, "echo cannot load >&2; exit 1")
    for _ in ("created", "replaced"):
        failed = cluster.run("start", NAME, "--param", f"build={bad}", "--timeout", "1h")
        assert failed.returncode == 1 and "cannot load" in failed.stderr, failed
        output(cluster, f"start {NAME} --param build={good}")
        cluster.run("exec", NAME, "--no-stdin", "--", "sh", "-c", "rm $BROOD_DATA_DIR/ready")


def test_a_put_of_new_parameters_reports_a_broken_build_and_a_lost_state(cluster):
    def put(script):
        body = {"parameters": {"build": push(cluster, script)}}
        return cluster.request("PUT", KEY, body, timeout=60).json["outcome"]

    deploy(cluster)
    for broken in ("sleep 0.2; exit 1", "exit 0"):
        assert put("exec sleep 1000") == "succeeded"
        assert put(broken) == "failed", broken
    cluster.api("DELETE", KEY + "?wait", status=(200, 204))
    deploy(cluster, handoff_timeout="100ms")
    assert put("exec sleep 1000") == "succeeded"
    assert put("exec sleep 2000") == "state_lost"


def test_a_start_outlasts_the_idle_time_and_is_superseded_by_another_build(cluster):
    deploy(cluster, idle="1s", ready=READY)
    output(cluster, f"start {NAME} --param build={build(cluster, 1, delay=6)}")
    output(cluster, f"rm {NAME}")
    slow = build(cluster, 2, delay=1000)
    command = [cluster.brood, "--server", cluster.url(), "start", NAME, "--param", f"build={slow}"]
    with subprocess.Popen(command, env=cluster.environment, stderr=subprocess.PIPE) as older:
        wait_until("the key exists", lambda: cluster.get(KEY).status == 200)
        output(cluster, f"start {NAME} --param build={build(cluster, 3)}")
        assert b"another request changed" in older.stderr.read()
    assert older.returncode != 0


def test_a_build_must_exist_and_only_a_deployer_chooses_it(cluster):
    def put(status, token=None, **parameters):
        return cluster.api("PUT", KEY, {"parameters": parameters}, status, headers=token)

    assert deploy(cluster, 400, blob="${BROOD_PARAM_OTHER}")["field"].endswith("/0/blob")
    assert "must be a checksum" in deploy(cluster, 400, blob="${BROOD_PARAM_THEME}")["detail"]
    deploy(cluster, user=USER)
    first, second = build(cluster, 1), build(cluster, 2)
    assert put(400, build="latest")["field"] == "/parameters/build"
    assert put(404, build="0" * 64)["field"] == "/parameters/build"
    caller, operator, deployer = (
        holder(cluster, right, f"{right} prefix:preview") for right in ("call", "operate", "deploy")
    )
    put(403, caller, build=first)
    put(200, deployer, build=first)
    put(200, caller, build=first, theme="light")
    put(403, caller, theme="dark")
    put(200, operator, build=first, theme="dark")
    put(403, operator, build=second)
    start = ("POST", "/v1/children/preview%2Fpr-8/start", {"parameters": {"build": second}})
    cluster.api(*start, 403, headers=operator)
    cluster.api(*start, 200, headers=deployer)
