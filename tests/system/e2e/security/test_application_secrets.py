"""An application stores each secret once, and its tokens reach only those of their workloads."""

import json

import pytest

from tests.lib.managed import ManagedCluster
from tests.system.e2e.security.test_authorization import SPEC, holder
from tests.system.e2e.security.test_secrets import stored_secrets, variables_of

SECRETS = "/v1/applications/shop/secrets"


def brood(cluster, line, stdin=None, code=0):
    done = cluster.run(*line.split(), stdin=stdin)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr


def manifest(version="1", **secrets):
    """Has an entry for each keyword, with these secrets."""
    common = {"command": ["/bin/sleep", "600"], "env": {"VERSION": version}}
    children = [common | {"name": name, "secrets": each} for name, each in secrets.items()]
    return json.dumps({"application": "shop", "update": {"stable_ms": 0}, "children": children})


@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
def test_a_value_reaches_the_workloads_that_name_it_and_survives_a_rollback(cluster):
    def values():
        return variables_of(cluster, "web").get("KEY"), variables_of(cluster, "db").get("PGKEY")

    entries = {"web": ["KEY"], "db": {"PGKEY": {"name": "KEY", "from_env": "SOURCE"}}, "cache": []}
    cluster.environment["SOURCE"] = "first"
    brood(cluster, "apply -f -", manifest(**entries))
    assert values() == ("first", "first")
    assert stored_secrets(cluster, "shop")["KEY"]["used_by"] == ["db", "web"]
    assert brood(cluster, "secret ls shop -o name") == "KEY\n"
    brood(cluster, "diff -f -", brood(cluster, "export"))

    bystander = cluster.child("cache")["pid"]
    for target, value in ("shop KEY", "second"), ("db PGKEY", "third"):
        brood(cluster, f"secret set {target}", value)
        assert values() == (value, value)
    assert cluster.child("cache")["pid"] == bystander

    cluster.environment["SOURCE"] = "fourth"
    brood(cluster, "apply -f -", manifest("2", **entries | {"web": []}))
    assert values() == (None, "fourth")
    brood(cluster, "rollback shop")
    assert values() == ("fourth", "fourth")

    brood(cluster, "secret rm shop KEY", code=4)
    assert "still in use" in brood(cluster, "secret rm db KEY")
    assert values() == ("fourth", None)
    brood(cluster, "secret rm web KEY")
    assert stored_secrets(cluster, "shop") == {}
    brood(cluster, "secret rm shop KEY", code=3)


@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
def test_a_release_that_does_not_succeed_leaves_the_earlier_value(cluster):
    def release(version, value, **update):
        common = {"env": {"VERSION": version}, "secrets": {"KEY": value}}
        migrate = {"name": "migrate", "restart": "temporary"}
        migrate["command"] = ["/bin/sh", "-c", 'test "$KEY" != wrong']
        web = {"name": "web", "count": 2, "after": {"migrate": "completed"}}
        web |= {"command": ["/bin/sleep", "600"], "update": {"stable_ms": 0} | update}
        return json.dumps({"application": "shop", "children": [common | migrate, common | web]})

    def values():
        return sorted(variables_of(cluster, f"web-{i}")["KEY"] for i in range(2))

    brood(cluster, "apply -f -", release("1", "first"))
    pid = cluster.child("web-0")["pid"]
    brood(cluster, "apply -f -", release("2", "wrong"), code=10)
    assert cluster.child("web-0")["pid"] == pid
    brood(cluster, "restart web")
    assert values() == ["first", "first"]

    for _ in range(2):
        output = brood(cluster, "apply -f -", release("1", "second", canary=1), code=12)
        assert output.count("gets a new value") == 1 and "supersedes" not in output
    assert values() == ["first", "second"]
    late = {"name": "late", "command": ["/bin/sleep", "1000"], "secrets": {"KEY": {"set": True}}}
    refusal = cluster.api("POST", "/v1/apply", {"application": "shop", "children": [late]}, 409)
    assert "while rollout shop@4 changes it" in refusal["detail"]
    assert "outdated_secret" not in cluster.problems()
    brood(cluster, "rollout abort shop@4")
    assert "outdated_secret" in cluster.problems()
    brood(cluster, "restart web")
    assert values() == ["first", "first"]
    assert "outdated_secret" not in cluster.problems()

    # The pipeline runs again for the same build. Only the migration can reject the value.
    brood(cluster, "apply -f -", release("1", "first"))
    pid = cluster.child("web-0")["pid"]
    brood(cluster, "apply -f -", release("1", "wrong"), code=10)
    assert cluster.child("web-0")["pid"] == pid and values() == ["first", "first"]
    assert "migrate failed" in brood(cluster, "history shop").splitlines()[2]
    brood(cluster, "apply -f -", release("1", "third"))
    assert values() == ["third", "third"]


@pytest.mark.cluster(servers=1, agents=1)
def test_a_value_is_tried_on_a_sleeping_key_and_stays_after_a_failure_only_by_force(cluster):
    def value_on_waking():
        brood(cluster, "start notes/ann")
        value = variables_of(cluster, "notes/ann")["KEY"]
        brood(cluster, "stop notes/ann")
        return value

    script = 'test "$KEY" != wrong && exec sleep 600'
    notes = {"name": "notes", "count": "on_demand", "command": ["/bin/sh", "-c", script]}
    notes |= {"secrets": {"KEY": "first"}, "update": {"stable_ms": 500}}
    notes["ready"] = {"command": ["/bin/sh", "-c", 'test "$KEY" != wrong']}
    brood(cluster, "apply -f -", json.dumps(notes))
    assert value_on_waking() == "first"

    assert "--force" in brood(cluster, "secret set notes KEY", "wrong", code=10)
    assert value_on_waking() == "first"
    brood(cluster, "secret set notes KEY", "second")
    assert value_on_waking() == "second"
    assert cluster.api("GET", "/v1/services/notes")["release"]["number"] == 4

    assert "remain stored" in brood(cluster, "secret set notes KEY --force", "wrong", code=6)
    assert "no rollback restores" in brood(cluster, "rollback notes@5", code=4)
    brood(cluster, "start notes/ann", code=1)
    brood(cluster, "secret set notes KEY", "third")
    assert value_on_waking() == "third"


@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
def test_a_job_that_has_ended_does_not_keep_a_secret_in_use(cluster):
    brood(cluster, "apply -f -", manifest(web={"KEY": "first"}))
    brood(cluster, "run once --like web --wait -- /bin/true")
    brood(cluster, "apply -f -", manifest(web=[]))
    brood(cluster, "secret rm shop KEY")
    assert stored_secrets(cluster, "shop") == {}


@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
def test_a_plan_needs_no_values_and_a_mistake_stores_none(cluster):
    text = manifest(web={"KEY": {"from_env": "SOURCE"}}, worker=["KEY"])
    plan = json.loads(cluster.run("diff", "-f", "-", "-o", "json", stdin=text).stdout)
    cluster.environment["SOURCE"] = "first"
    brood(cluster, f"apply -f - --if-plan {plan['plan_id']}", text)
    cluster.environment["SOURCE"] = "second"
    assert "KEY" in brood(cluster, "diff -f -", text, code=1)
    del cluster.environment["SOURCE"]
    assert "not compared" in brood(cluster, "diff -f -", text)
    assert "KEY" in brood(cluster, "diff -f -", manifest(web=[]), code=1)

    before = stored_secrets(cluster, "shop")
    for entries, status in (
        ({"web": ["MISSING"]}, 400),
        ({"web": ["KEY=hunter2"]}, 400),
        ({"web": {"NEW": {"withheld": True}}}, 400),
        ({"web": {"KEY": "hunter2"}, "worker": {"KEY": "other"}}, 400),
        ({"newcomer": {"KEY": "hunter2"}}, 409),
    ):
        assert "hunter2" not in str(cluster.api("POST", "/v1/apply", manifest(**entries), status))
    assert stored_secrets(cluster, "shop") == before


@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
def test_a_repeated_request_waits_for_the_process_that_tries_the_value(cluster):
    ready = {"command": ["/bin/sh", "-c", 'test "$KEY" = first'], "timeout_ms": 600000}
    release = json.loads(manifest(web={"KEY": "first"}))
    release["children"][0]["ready"] = ready
    brood(cluster, "apply -f -", json.dumps(release))
    change = {"secrets": {"KEY": "second"}}
    rollout = cluster.api("PATCH", SECRETS, change)["rollout"]
    cluster.wait_state("web", "starting")
    assert cluster.api("PATCH", SECRETS, change)["rollout"] == rollout


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_token_reaches_only_the_secrets_of_workloads_that_it_may_deploy(cluster):
    def put(who, name, secrets, status=(200, 201), **fields):
        spec = SPEC | {"name": name, "application": "shop", "secrets": secrets} | fields
        cluster.api("PUT", f"/v1/children/{name}", spec, status, headers=who)

    def patch(who, path, secrets, status=200):
        cluster.api("PATCH", path, {"secrets": secrets}, status, headers=who)

    admin = {}
    empty = "{application: shop, children: []}"
    assert empty in brood(cluster, "secret set shop KEY", "value", code=3)
    brood(cluster, "apply -f -", empty)
    narrow = holder(cluster, "narrow", "deploy prefix:web")
    pipeline = holder(cluster, "pipeline", "deploy application:shop")
    put(admin, "db", {"ROOTS": "a", "SHARED": "b", "FORMER": "c"}, user="root")
    put(admin, "db", ["ROOTS", "SHARED"], user="root")
    put(admin, "web", {"SHARED": {}, "OWN": "d"})
    patch(admin, SECRETS, {"ORPHAN": "e", "PREPARED": "f"})
    put(admin, "gone", ["ORPHAN"], user="root")
    brood(cluster, "rm gone")

    for who in narrow, pipeline:
        for name in "ROOTS", "FORMER", "ORPHAN":
            put(who, "web", [name], 403)
            put(who, "web", {"OWN": {"name": name}}, 403)
            patch(who, "/v1/services/web", {name: {}}, 403)
        for name, value in ("ROOTS", "a"), ("SHARED", "b"), ("SHARED", "x"), ("FORMER", "x"):
            put(who, "web", {name: value}, 403)
            patch(who, "/v1/services/web", {name: value}, 403)
            patch(who, "/v1/applications/web/secrets", {name: value}, 403)
            patch(who, "/v1/applications/web/secrets", {name: None}, 403)
        put(who, "web", {"SHARED": {}, "OWN": "new"})

    # Neither an existing mapping nor a job's inheritance avoids the checks.
    put(narrow, "web", {"ALIAS": {"name": "SHARED"}})
    patch(narrow, "/v1/services/web", {"ALIAS": "x"}, 409)
    both = holder(cluster, "both", "deploy application:shop", "deploy prefix:decoy")
    put(both, "decoy", {"ROOTS": "x"}, application="default")
    job = {"command": ["/bin/true"], "application": "shop", "restart": "temporary"}
    cluster.api("POST", "/v1/children/decoy-job/runs?like=decoy", job, 403, headers=both)

    def guess(value):
        body = {"secrets": {"ORPHAN": value}}
        return cluster.api("PATCH", SECRETS + "?dry_run", body, headers=pipeline)

    assert guess("e") == guess("wrong")
    put(narrow, "web", ["PREPARED"], 403)
    put(pipeline, "web", ["PREPARED"])
    patch(pipeline, SECRETS, {"PREPARED": "new"})
