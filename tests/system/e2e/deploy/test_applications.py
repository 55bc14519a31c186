"""What the API and the command line report about applications and their releases."""

import json
import re

import pytest
import yaml

from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_commands import DONE, FAILED, NOT_FOUND, check
from tests.system.e2e.deploy.test_pipeline import ROLLED_BACK, SLEEP
from tests.system.e2e.security.test_authorization import SPEC, holder

AWAITS_PROMOTION = 12


def release(cluster, code, commit, *options, **web):
    env = {"V": commit}
    after = {"migrate": "completed"}
    manifest = {
        "application": "shop",
        "git_sha": commit,
        "message": f"Change {commit}\nDetails",
        "update": {"stable_ms": 0},
        "children": [
            {"name": "migrate", "command": ["/bin/true"], "restart": "temporary", "env": env},
            {"name": "web", "count": 2, "command": SLEEP, "env": env, "after": after, **web},
            {"name": "db", "command": SLEEP},
        ],
    }
    done = cluster.run("apply", "-f", "-", *options, stdin=json.dumps(manifest), timeout=60)
    assert done.returncode == code, done
    return done.stdout


def rows(cluster, *command):
    return [line.split() for line in check(cluster, DONE, *command).splitlines()[1:]]


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_one_command_says_which_commit_runs_and_whether_the_migration_ran(cluster):
    cluster.put({"name": "tool", "command": SLEEP})
    release(cluster, DONE, "aaa")
    assert "shop@2: apply (commit bbb, Change bbb)\n" in release(cluster, DONE, "bbb")
    release(cluster, ROLLED_BACK, "ccc", command=["/no/such/program"])

    for name in ("shop", "web"):
        shown = re.sub(" +", " ", check(cluster, DONE, "show", name))
        assert "runs release 4 (commit bbb, Change bbb): db web\n" in shown
        assert "job migrate: ran in release 3 (commit ccc" in shown
        assert "previous release 1 (commit aaa" in shown
    assert "4 (commit bbb)" in check(cluster, DONE, "show", "web-0")
    assert re.search("shop@3 .*commit ccc", check(cluster, DONE, "events", "shop"))
    assert [row[:2] + row[5:7] for row in rows(cluster, "ls") if row[2] != "job"] == [
        ["shop", "db", "4", "bbb"],
        ["shop", "web", "4", "bbb"],
        ["tool", "tool", "1", "-"],
    ]
    statuses = [row[2] for row in rows(cluster, "history", "shop")]
    assert statuses == ["succeeded,current", "failed", "succeeded", "succeeded"]

    first = yaml.safe_load(check(cluster, DONE, "history", "shop", "1"))
    assert first["application"] == "shop"
    assert first["children"][-1]["after"] == {"migrate": "completed"}
    assert cluster.run("diff", "shop", "-o", "name").stdout.split() == ["web"]
    assert cluster.run("diff", "shop", "2", "3", "-o", "name").stdout.split() == ["migrate", "web"]
    assert cluster.run("diff", "web", "1", "2").returncode == FAILED
    check(cluster, DONE, "diff", "db", "1", "2")
    check(cluster, DONE, "diff", "-f", "-", stdin=check(cluster, DONE, "history", "tool", "1"))
    check(cluster, NOT_FOUND, "history", "tool", "2")

    release(cluster, AWAITS_PROMOTION, "ddd", "--canary", "1")
    assert rows(cluster, "ls", "--application", "shop")[-1][5:7] == ["5,4", "ddd,bbb"]
    for child in cluster.children("service=web"):
        assert child["release"]["git_sha"] == child["spec"]["env"]["V"]
    changes = cluster.api("GET", "/v1/applications/shop/releases/5")["changes"]
    assert [(each["from"], each["to"]) for each in changes[-1]["diff"]] == [("bbb", "ddd")]


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_scoped_token_sees_only_its_part_of_an_application(cluster):
    def deploy(name, version, **fields):
        secrets = {name.upper(): "value"}
        entry = dict(SPEC, name=name, count=0, meta={"note": version}, secrets=secrets, **fields)
        cluster.apply([entry], application="shop", message=version)

    deploy("mine", "hidden before it joined the group")
    deploy("mine", "visible", groups=["team"])
    deploy("hidden", "hidden from the team")
    cluster.put(dict(SPEC, name="hidden-tool"), wait=None)
    team = holder(cluster, "team", "read group:team")
    for path in (
        "applications",
        "applications/shop",
        "applications/mine/releases",
        "applications/shop/releases/2",
        "export?name=shop&release=3",
    ):
        assert "hidden" in cluster.get(f"/v1/{path}").text, path
        text = cluster.get(f"/v1/{path}", headers=team).text
        assert "visible" in text and "hidden" not in text.lower(), path
    secrets = cluster.api("GET", "/v1/applications/shop", headers=team)["secrets"]
    assert [(each["name"], each["used_by"]) for each in secrets] == [("MINE", ["mine"])]
    cluster.api("GET", "/v1/applications/shop/releases/1", status=404, headers=team)
    cluster.api("GET", "/v1/applications/hidden-tool", status=403, headers=team)


@pytest.mark.cluster(servers=1, agents=0)
def test_ls_lists_every_workload_of_a_large_application(cluster):
    names = [f"w{number:03}" for number in range(520)]
    services = [dict(SPEC, name=name, count=0) for name in names[::2]]
    cluster.apply(services + [dict(SPEC, name=name) for name in names[1::2]], application="big")
    cluster.put(dict(SPEC, name="once", restart="temporary"), wait=None)
    assert check(cluster, DONE, "ls", "-o", "name").split() == [*names, "once"]
    listed = cluster.api("GET", "/v1/applications?jobs=false")["items"]
    assert [each["name"] for each in listed] == ["big"]
