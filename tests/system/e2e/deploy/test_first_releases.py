"""A release finds faults before a visitor does: nodes install its files, and a temporary key tries
its program."""

import json
import pathlib
import shutil
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_artifacts import Origin, program, tar

pytestmark = pytest.mark.cluster(servers=1, agents=1)

TRIAL = "wiki/brood-trial"
QUICK = {"stable_ms": 0, "max_failures": 1}


def apply(cluster, **fields):
    entry = {"name": "wiki", "count": "on_demand", "command": ["/bin/sleep", "1000"]} | fields
    entry = {key: value for key, value in entry.items() if value is not None}
    return cluster.run("apply", "-f", "-", stdin=json.dumps(entry), timeout=60 * cluster.slow)


def installed(cluster, node):
    return list(cluster.agent_directory(node).glob("artifacts/*/run"))


def assert_no_key(cluster):
    wait_until("the temporary key is gone", lambda: not cluster.children())
    assert cluster.api("GET", "/v1/services/wiki/keys")["items"] == []


def test_a_program_that_cannot_start_fails_each_release_with_its_output(cluster):
    broken = ["/bin/sh", "-c", "echo no module for $BROOD_KEY; exit 1"]
    for _ in range(2):
        result = apply(cluster, command=broken, update={"max_failures": 1})
        assert result.returncode != 0
        assert "no module for brood-trial" in result.stdout + result.stderr
    assert_no_key(cluster)
    assert cluster.api("GET", "/v1/services/wiki")["state"] == "down"
    assert "its release has failed" in cluster.run("status").stdout
    assert apply(cluster, update=QUICK).returncode == 0
    assert cluster.api("GET", "/v1/services/wiki")["state"] == "ready"

    assert apply(cluster, command=broken).returncode != 0
    assert cluster.api("GET", "/v1/services/wiki")["spec"]["command"][0] == "/bin/sleep"


@pytest.mark.parametrize("files", ["saved", pytest.param("local", marks=pytest.mark.root)])
def test_the_temporary_key_is_out_of_reach_and_leaves_nothing(cluster, files, request):
    top = cluster.public_directory()
    script = (
        'for d in "$BROOD_DATA_DIR" $STATE_DIRECTORY; do echo data > "$d/page-$BROOD_KEY"; done'
    )
    declared = pathlib.Path("/var/lib", f"brood-test-{uuid.uuid4().hex}")
    request.addfinalizer(lambda: shutil.rmtree(declared, ignore_errors=True))
    fields = {
        "command": ["/bin/sh", "-c", script + "; exec sleep 1000"],
        "ready": {"type": "command", "command": ["/usr/bin/test", "-e", f"{top}/ready"]},
        "on_demand": {"max_workers": 1, "max_running": 1},
        "isolation": False,
    }
    if files == "local":
        fields["directories"] = [{"type": "state", "path": declared.name + "/${BROOD_NAME}"}]

    def pages():
        places = (cluster.agent_directory("n1"), declared)
        return {page for place in places for page in place.rglob("page-brood-trial")}

    with ThreadPoolExecutor() as pool:
        applying = pool.submit(apply, cluster, **fields)
        wait_until("it has written its files", lambda: len(pages()) == 1 + (files == "local"))
        problem = cluster.api("PUT", "/v1/services/wiki/keys/brood-trial", status=(400, 422))
        assert "reserved" in problem["detail"]
        cluster.api("PUT", "/v1/services/wiki/keys/ann?async", status=202)
        wait_until("a real key has the only place", lambda: cluster.child("wiki/ann")["pid"])
        (top / "ready").touch()
        assert applying.result().returncode == 0
    assert [child["name"] for child in cluster.children()] == ["wiki/ann"]
    assert cluster.run("rm", "--purge", "wiki/ann").returncode == 0
    assert_no_key(cluster)
    wait_until("its files are erased", lambda: not pages())


def test_the_temporary_key_goes_with_an_aborted_or_superseded_release(cluster):
    never = {"type": "command", "command": ["/bin/false"]}
    for end in ("abort", "supersede", "remove"):
        with ThreadPoolExecutor() as pool:
            applying = pool.submit(apply, cluster, ready=never, env={"END": end})
            wait_until("it runs", lambda: any(child["pid"] for child in cluster.children()))
            if end == "abort":
                ending = cluster.run("rollout", "abort", "wiki")
            elif end == "supersede":
                ending = apply(cluster, update=QUICK)
            else:
                ending = cluster.run("rm", "wiki")
            assert ending.returncode == 0, ending.stderr
            assert applying.result().returncode != 0
        wait_until("it is gone", lambda: not cluster.children())
    assert apply(cluster, update=QUICK).returncode == 0
    assert_no_key(cluster)


def test_a_working_key_clears_the_failure_of_the_temporary_one(cluster):
    picky = ["/bin/sh", "-c", '[ "$BROOD_KEY" = ann ] && exec sleep 1000']
    assert apply(cluster, command=picky, update={"max_failures": 1}).returncode != 0
    assert cluster.run("start", "wiki/ann").returncode == 0
    wait_until("all is well", lambda: not cluster.api("GET", "/v1/problems")["items"])


def test_a_key_pattern_excuses_a_failure_only_once_a_real_key_has_worked(cluster):
    def apply_numbered(*command):
        return apply(cluster, command=command, on_demand={"key_pattern": "[0-9]+"}, update=QUICK)

    result = apply_numbered("pyton3", "app.py")
    assert result.returncode != 0 and "pyton3" in result.stderr, result.stderr

    parses_key = "import os, time; int(os.environ['BROOD_KEY']); time.sleep(1000)"
    stable = {"update": {"stable_ms": 60000, "max_failures": 1}}
    numbered = {"on_demand": {"key_pattern": "[0-9]+"}, "isolation": False, "files": "local"}
    picky = {"command": ["python3", "-Sc", parses_key], **numbered}
    for _ in range(2):
        result = apply(cluster, **picky, **stable)
        assert result.returncode != 0 and "ValueError" in result.stdout + result.stderr
        assert_no_key(cluster)

    assert cluster.run("start", "wiki/7").returncode == 0
    result = apply(cluster, **picky, update=QUICK)
    assert result.returncode == 0, result.stderr
    assert cluster.run("stop", "wiki/7").returncode == 0
    result = apply(cluster, **picky, **stable, env={"VERSION": "2"})
    assert result.returncode == 0 and "may not work" in result.stderr, result.stderr
    assert "ValueError" in result.stderr
    cluster.api("PUT", "/v1/services/wiki/keys/ann", status=400)


def test_a_required_parameter_excuses_a_failure_only_once_a_real_key_has_worked(cluster):
    required = {"on_demand": {"parameters": [{"name": "size"}]}, "update": {"max_failures": 1}}
    result = apply(cluster, command=["pyton3", "app.py"], **required)
    assert result.returncode != 0 and "pyton3" in result.stderr, result.stderr

    picky = required | {"command": ["/bin/sleep", "${BROOD_PARAM_SIZE}"], "files": "local"}
    result = apply(cluster, **picky)
    assert result.returncode != 0 and "invalid time interval" in result.stdout + result.stderr
    assert_no_key(cluster)

    cluster.api("PUT", "/v1/services/wiki/keys/ann", {"parameters": {"size": "1000"}})
    result = apply(cluster, **picky)
    assert result.returncode == 0, result.stderr
    assert cluster.run("stop", "wiki/ann").returncode == 0
    result = apply(cluster, **picky, env={"VERSION": "2"})
    assert result.returncode == 0 and "may not work" in result.stderr, result.stderr
    assert "invalid time interval" in result.stderr


def test_a_release_that_no_real_key_has_tried_says_so(cluster):
    local = {"files": "local", "update": QUICK}
    assert "without data" not in apply(cluster, **local).stderr
    assert cluster.run("start", "wiki/ann").returncode == 0
    assert cluster.run("stop", "wiki/ann").returncode == 0
    result = apply(cluster, env={"VERSION": "2"}, **local)
    assert result.returncode == 0 and "only on a key without data" in result.stderr, result.stderr


def test_a_spec_that_no_temporary_key_could_run_is_reported_as_not_tried(cluster):
    for reason, fields in {
        "needs a program": {"command": ["${BROOD_DATA_DIR}/run"]},
        "a program or directory": {
            "on_demand": {"parameters": [{"name": "plan"}]},
            "command": ["/srv/${BROOD_PARAM_PLAN}"],
        },
        "of its own": {"cwd": "/srv/${BROOD_KEY}"},
        "no node matches": {"placement": {"require": ["zone == moon"]}},
    }.items():
        result = apply(cluster, **fields)
        assert result.returncode == 0 and reason in result.stderr, result.stderr
    assert not [event for event in cluster.events() if event["name"] == TRIAL]


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=3)
def test_every_node_installs_the_files_during_the_release_or_when_it_returns(cluster, tmp_path):
    (tmp_path / "run").write_bytes(program(1))
    blob = cluster.run("artifact", "push", str(tmp_path / "run")).stdout.strip()
    cluster.programs["agent-n3"].stop()
    result = apply(cluster, artifacts=[{"blob": blob, "to": "run"}], update=QUICK)
    assert result.returncode == 0, result.stderr
    assert installed(cluster, "n1") and installed(cluster, "n2") and not installed(cluster, "n3")
    cluster.start()
    wait_until("the third node has them", lambda: installed(cluster, "n3"))


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_a_node_that_leaves_during_its_download_only_causes_a_warning(cluster):
    origin = Origin()
    job = {"count": None, "restart": "temporary", "schedule": {"cron": "0 0 1 1 *"}}
    with ThreadPoolExecutor() as pool:
        applying = pool.submit(apply, cluster, artifacts=[origin.offer(program(1), "held")], **job)
        wait_until("both nodes ask", lambda: len(origin.asked("held")) == 2)
        cluster.programs["agent-n2"].stop()
        assert not applying.done()
        origin.released.set()
        result = applying.result()
    assert result.returncode == 0 and "1 of 2 nodes" in result.stderr, result.stderr
    assert installed(cluster, "n1")


@pytest.mark.parametrize(
    "fields",
    [
        {"count": 1},
        {},
        {"cwd": "/srv/${BROOD_KEY}"},
        {"count": None, "restart": "temporary", "schedule": {"cron": "0 0 1 1 *"}},
    ],
    ids=["service", "keys", "keys_without_trial", "scheduled_job"],
)
def test_a_bad_archive_fails_the_first_release_and_its_repetition(cluster, fields):
    artifact = Origin().offer(tar(("../outside", b"text")), unpack=True)
    for _ in range(2):
        result = apply(cluster, artifacts=[artifact], update={"max_failures": 1}, **fields)
        assert result.returncode != 0
        assert "outside" in result.stdout + result.stderr
