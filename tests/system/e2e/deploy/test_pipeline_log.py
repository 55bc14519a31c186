"""The log of a pipeline is short and has the cause, and everything shows the same release."""

import json
import pathlib
import re

import pytest

from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_commands import DONE, check
from tests.system.e2e.deploy.test_pipeline import (
    ROLLED_BACK,
    ROLLOUT_FAILED,
    SLEEP,
    begun,
    read_until,
)

AWAITS_PROMOTION = 12
TIMED = re.compile(r"^ *\d+\.\ds  (.*)", re.MULTILINE)
NEVER_READY = {"ready": {"type": "command", "command": ["/bin/false"]}}
CRASH = ["/bin/sh", "-c", "echo no database; exit 3"]


def release(cluster, code, commit, *options, build=None, migrate="true", retries=0, web=SLEEP):
    env = {"BUILD": build or commit}
    job = {"restart": "temporary", "retries": retries, "backoff": {"initial_ms": 1}}
    manifest = {
        "application": "shop",
        "git_sha": commit,
        "update": {"stable_ms": 0},
        "children": [
            {"name": "migrate", "command": ["/bin/sh", "-c", migrate], "env": env, **job},
            {
                "name": "web",
                "count": 2,
                "command": web,
                **(NEVER_READY if web == CRASH else {}),
                "env": env,
                "after": {"migrate": "completed"},
            },
        ],
    }
    done = cluster.run("apply", "-f", "-", *options, stdin=json.dumps(manifest), timeout=90)
    print(done.stdout, done.stderr)
    assert done.returncode == code, done
    return done


def results(text):
    """Under load there are also lines that explain a wait."""
    return [line for line in TIMED.findall(text) if re.fullmatch(r"\S+: (completed|\w+ated)", line)]


def job_output(text):
    return [line.removeprefix("migrate | ") for line in text.splitlines() if "migrate |" in line]


def told(cluster, name):
    """The release and the commit in the environment of the child's process."""
    shown = check(
        cluster, DONE, "exec", name, "--", "sh", "-c", "echo $BROOD_RELEASE $BROOD_GIT_SHA"
    )
    number, commit = shown.split()
    return int(number), commit


def shown(cluster, name):
    label = cluster.child(name)["release"]
    return label["number"], label["git_sha"]


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_log_has_a_line_for_each_process_and_all_output_of_the_jobs(cluster):
    log = release(cluster, DONE, "aaa", migrate=r"seq 3000; printf '\033[2Jend'").stdout
    assert job_output(log) == [*map(str, range(1, 3001)), "\ufffd[2Jend"]
    assert sorted(results(log)) == ["migrate: completed", "web-0: created", "web-1: created"]
    assert log.index("end\n") < log.index("migrate: completed") < log.index("web-0: created")
    assert log.endswith("\nshop@1: succeeded\n")

    done = release(cluster, ROLLED_BACK, "bbb", migrate="echo cause; seq 40; exit 1", retries=2)
    assert job_output(done.stdout) == ["cause", *map(str, range(1, 41))] * 3
    assert "shop@3: rolls back shop@2 (back to commit aaa)" in done.stdout
    assert "  | " not in done.stderr
    assert done.stderr.splitlines()[-1].startswith("brood: shop@2: rolled back: ")
    assert "cause\n" in check(cluster, DONE, *re.search("run: brood (.*)", done.stderr)[1].split())

    done = release(cluster, ROLLED_BACK, "ccc", web=CRASH)
    assert re.search(r"s  web-0 failed on n1: .*\n  \| no database\n", done.stderr)
    assert "no database" in check(
        cluster, DONE, *re.search("run: brood (.*)", done.stderr)[1].split()
    )
    assert told(cluster, "web-0") == shown(cluster, "web-0") == (5, "aaa")
    assert "rollback to 3" in check(cluster, DONE, "history", "shop")

    log = release(cluster, AWAITS_PROMOTION, "ddd", "--canary", "1", migrate="echo done").stdout
    assert results(log) == ["migrate: completed", "web-0: updated"]
    log = check(cluster, DONE, "rollout", "promote", "shop@6")
    print(log)
    assert (results(log), job_output(log)) == (["web-1: updated"], [])

    done = release(cluster, ROLLED_BACK, "eee", "-o", "json", migrate="echo cause; exit 1")
    assert json.loads(done.stdout)["outcome"] == "rolled_back" and "  | cause\n" in done.stderr


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_running_job_is_streamed_and_a_new_commit_relabels_the_release(cluster):
    def pids():
        return [child["pid"] for child in cluster.children("service=web")]

    gate = pathlib.Path(cluster.directory, "gate")
    script = f"echo first; printf half; until [ -e {gate} ]; do sleep 0.1; done; echo ' and half'"
    release(cluster, DONE, "aaa", "--no-wait", migrate=script)
    with begun(cluster, "rollout", "watch", "shop@1") as watcher:
        read_until(watcher, r"migrate \| first")
        gate.touch()
        assert job_output(watcher.stdout.read()) == ["half and half"]
    before = pids()

    for ending in "succeeded\n", "succeeded earlier, and is unchanged\n":
        assert release(cluster, DONE, "bbb", build="aaa", migrate=script).stdout.endswith(ending)
    assert (pids(), shown(cluster, "web-0")) == (before, (1, "bbb"))
    check(cluster, DONE, "restart", "web-0")
    assert told(cluster, "web-0") == (1, "bbb")
    check(cluster, DONE, "start", "migrate")
    assert cluster.child("migrate")["run"]["release"] == 1


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_operations_beside_a_canary_report_their_own_result(cluster):
    def apply(code, build, *more, canary=0):
        web = {"name": "web", "count": 2, "command": SLEEP, "env": {"BUILD": build}}
        update = {"stable_ms": 0, "canary": canary}
        manifest = {"application": "shop", "update": update, "children": [web, *more]}
        check(cluster, code, "apply", "-f", "-", stdin=json.dumps(manifest))

    apply(DONE, "1")
    apply(AWAITS_PROMOTION, "2", {"name": "later", "command": SLEEP}, canary=1)
    log = check(cluster, DONE, "restart", "shop")
    assert re.search(r"\nrestart-\d+: succeeded\n$", log), log
    log = check(cluster, DONE, "scale", "web", "3")
    assert TIMED.findall(log)[0].endswith(": scale 'web' to 3"), log
    assert log.endswith(" replicas are ready, 2 with an earlier release\n"), log
    assert "strategy" not in check(cluster, DONE, "show", "shop")


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1)
def test_status_names_the_way_out_of_a_failed_rollback(cluster):
    broken = pathlib.Path(cluster.directory, "broken")
    for build in "12":
        script = f"[ {build} = 2 -o ! -e {broken} ] && exec sleep 1000"
        web = {"name": "web", "count": 2, "command": ["/bin/sh", "-c", script]}
        web["backoff"] = {"initial_ms": 60000, "max_ms": 60000, "min_ms": 60000}
        manifest = {"application": "shop", "update": {"stable_ms": 0}, "children": [web]}
        check(cluster, DONE, "apply", "-f", "-", stdin=json.dumps(manifest))
    broken.touch()
    serving = cluster.child("web-1")["pid"]
    for _ in range(2):
        check(cluster, ROLLOUT_FAILED, "rollback", "shop", "--stable", "60s")
        assert cluster.child("web-1")["pid"] == serving
    advice = re.search("to undo the failed rollback: brood (.*?);", cluster.run("status").stdout)
    check(cluster, DONE, *advice[1].split())
    assert [shown(cluster, name)[0] for name in ("web-0", "web-1")] == [5, 5]
