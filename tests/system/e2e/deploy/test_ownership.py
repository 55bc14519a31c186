"""No write replaces a workload by accident, and a one-off job runs beside it."""

import pytest

from tests.system.e2e.cli.test_commands import CONFLICT, DONE, NOT_FOUND, check
from tests.system.e2e.deploy.test_pipeline import SLEEP, says


@pytest.mark.cluster(servers=1, agents=0)
def test_every_write_of_a_spec_respects_its_application(cluster):
    waiting = {"name": "later", "command": SLEEP, "after": {"db": "ready"}}
    cluster.apply([{"name": "db", "command": SLEEP}, waiting], application="bank")
    cluster.apply([{"name": "cache", "command": SLEEP}], application="shop")
    for name, holder in (("db", "'bank'"), ("later", "'bank'"), ("cache", "'shop'")):
        job = {"name": name, "command": ["/bin/true"], "restart": "temporary"}
        for method, path, body in (
            ("PUT", f"/v1/children/{name}", job),
            ("POST", f"/v1/children/{name}/runs?replace", job),
            ("POST", "/v1/apply", {"children": [job]}),
        ):
            problem = cluster.api(method, path, body, (409,))
            assert holder in problem["detail"], f"{method} {path}: {problem}"
        says(cluster, CONFLICT, holder, "run", name, "--replace", "--", "/bin/true")
    assert [child["spec"]["command"] for child in cluster.children()] == [SLEEP] * 2
    cluster.api("PUT", "/v1/children/db", {"command": ["/bin/cat"], "application": "bank"}, 409)
    adopt = ("run", "db", "--adopt", "--no-wait", "--", *SLEEP)
    says(cluster, CONFLICT, "would abort the release", *adopt)
    check(cluster, DONE, "rollout", "abort", "db")
    check(cluster, DONE, *adopt)
    assert cluster.child("db")["spec"]["application"] != "bank", "after --adopt"


@pytest.mark.cluster(servers=1, agents=0)
def test_run_changes_a_spec_only_with_replace(cluster):
    run = ("run", "web", "--no-wait")
    says(cluster, DONE, "created", *run, "--", *SLEEP)
    check(cluster, DONE, *run, "--", *SLEEP)
    says(cluster, CONFLICT, "--replace", *run, "--", "/bin/cat")
    says(cluster, CONFLICT, "--replace", "run", "web", "--attach", "--", "/bin/true")
    job = {"command": ["/bin/true"], "restart": "temporary"}
    assert cluster.api("POST", "/v1/children/web/runs", job, (409,))["code"] == "exists"
    assert cluster.child("web")["spec"]["command"] == SLEEP, "the command after refusals"
    done = cluster.run(*run, "--replace", "--", "/bin/cat")
    assert (done.returncode, done.stdout, done.stderr) == (DONE, "web: changed\n", ""), "run"


@pytest.mark.parametrize("count", [{}, {"count": 1}], ids=["single", "service"])
@pytest.mark.cluster(servers=1, agents=1)
def test_a_one_off_job_runs_in_the_environment_of_a_workload(cluster, count):
    script = 'echo "$A $B"; test "$KEY" = open-"sesame" && exit 42'
    web = {
        "name": "web",
        "command": SLEEP,
        "env": {
            "A": "inherited",
            "B": "inherited",
            "ID": "${BROOD_REPLICA}" if count else "",
            "PORT": "${BROOD_PORT_HTTP}",
        },
        "secrets": {"KEY": "open-sesame"},
        "artifacts": [{"text": script, "to": "task"}],
        "ports": {"http": 18080},
        "groups": ["front"],
        "placement": {"require": ["node == n1"]},
    }
    cluster.apply([web | count], application="shop")
    (before,) = cluster.wait_all_running(1)
    task = ["/bin/sh", "${BROOD_ARTIFACTS}/task"]
    done = cluster.run("run", "--like", "web", "--env", "B=own", "--", *task)
    assert (done.returncode, done.stdout) == (42, "inherited own\n"), done.stderr

    path = "/v1/children/task/runs?like=web"
    bad = cluster.api("POST", path, {"command": task, "umask": "9"}, (400,))
    assert bad["field"] == "/umask", "the invalid field"
    response = cluster.request("POST", path, {"command": task, "placement": {"require": ["!a"]}})
    assert response.status == 201 and "open-sesame" not in response.text, str(response)
    spec = response.json["spec"]
    assert [spec[key] for key in ("restart", "application", "groups", "ports")] == [
        "temporary",
        "shop",
        [],
        {"http": 0},
    ], "the job's spec"
    assert spec["placement"]["require"] == ["node == n1", "!a"], "its constraints"
    check(cluster, NOT_FOUND, "run", "--like", "wbe", "--", "/bin/true")
    assert cluster.child(before["name"])["pid"] == before["pid"], "the workload's process"
