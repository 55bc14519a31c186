"""A release stays one unit: it is removed as a whole, and no request ends it unnoticed."""

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_commands import CONFLICT, DONE, NOT_FOUND, check
from tests.system.e2e.deploy.test_pipeline import says
from tests.system.e2e.deploy.test_services import AWAITS_PROMOTION, apply, web
from tests.system.e2e.security.test_authorization import holder


def shop(release, **fields):
    return web(release, 2, **fields), web(release, None, name="worker", **fields)


def running(cluster):
    return {child["name"]: child["spec"]["env"]["V"] for child in cluster.children("state=running")}


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_one_rollback_restores_a_removed_application_with_its_states(cluster):
    room = web(1, "on_demand", name="room", channel=True)
    apply(cluster, DONE, *shop(1), room)
    state = "/v1/services/room/keys/lobby/state"
    cluster.api("PUT", state, {"visits": 7})
    for remove in (
        lambda: check(cluster, DONE, "rm", "application/shop"),
        lambda: cluster.api("DELETE", "/v1/applications/shop?wait"),
    ):
        remove()
        assert cluster.children() == []
        check(cluster, DONE, "rollback", "shop")
        assert running(cluster) == {"web-0": "1", "web-1": "1", "worker": "1"}
        assert cluster.api("GET", state) == {"visits": 7}


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_keys_return_with_their_name_and_plans_count_them(cluster):
    room = web(1, "on_demand", name="room", channel=True)
    state = "/v1/services/room/keys/lobby/state"
    apply(cluster, DONE, web(1, 1))
    apply(cluster, DONE, web(1, 1), room)
    cluster.api("PUT", state, {"visits": 7})
    says(cluster, DONE, "1 key; the data is kept", "rollback", "shop", "--to", "1")
    assert cluster.get("/v1/services/room").status == 404
    assert cluster.api("GET", state) == {"visits": 7}
    plan = apply(cluster, DONE, web(1, 1), room, options=["--dry-run"])
    assert "1 key; the data from before its removal returns" in plan
    apply(cluster, DONE, web(1, 1), room)
    assert cluster.api("GET", state) == {"visits": 7}
    says(cluster, DONE, "1 key; the data is kept", "rm", "--dry-run", "room")
    says(cluster, DONE, "1 key is erased, with all states and saved", "rm", "--purge", "room")
    apply(cluster, DONE, web(1, 1), room)
    assert cluster.get(state).status == 404


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_waiting_canary_allows_scaling_and_restarts(cluster):
    def epochs():
        return {child["name"]: child["epoch"] for child in cluster.children()}

    def replaces_all(*commands):
        before = epochs()
        for command in commands:
            check(cluster, DONE, *command.split())
        assert not before.items() & epochs().items(), commands
        assert running(cluster) == {"web-0": "2", "web-1": "1", "web-2": "1", "worker": "1"}

    apply(cluster, DONE, *shop(1, secrets={"PASSWORD": "old"}))
    apply(cluster, AWAITS_PROMOTION, *shop(2, secrets={"PASSWORD": "old"}), canary=1)
    check(cluster, DONE, "scale", "web", "3")
    replaces_all("restart web", "restart worker")
    for name in "shop", "web":
        says(cluster, CONFLICT, "rollback shop@2", "secret", "set", name, "PASSWORD", stdin="new")
    again = cluster.api("PATCH", "/v1/services/web?wait", {"secrets": {"PASSWORD": "old"}})
    assert again["outcome"] == "succeeded", again
    check(cluster, DONE, "scale", "web", "3")
    check(cluster, DONE, "restart", "worker", "--stable", "1h", "--no-wait")
    promoted = cluster.api("POST", "/v1/rollouts/shop/promote?wait")
    assert promoted["outcome"] == "succeeded", promoted
    assert running(cluster) == dict.fromkeys(("web-0", "web-1", "web-2", "worker"), "2")
    says(cluster, CONFLICT, "no release in progress; if you mean restart-", "promote", "shop")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_command_that_would_abort_a_release_says_so_first(cluster):
    apply(cluster, DONE, *shop(1))
    apply(cluster, AWAITS_PROMOTION, *shop(2), canary=1)
    canary = cluster.api("GET", "/v1/services/web")["rollout"]
    says(cluster, CONFLICT, f"{canary}, which awaits promotion", "rm", "worker")
    entry = web(3, application="shop")
    assert cluster.api("PUT", "/v1/services/web", entry, status=409)["field"] == "/abort_release"
    assert canary in apply(cluster, DONE, web(3), options=["--dry-run"])
    assert cluster.api("GET", f"/v1/rollouts/{canary}")["awaits_promotion"]
    check(cluster, DONE, "rm", "worker", "--abort-release")
    check(cluster, DONE, "rollback", "shop", "--to", "1")
    assert running(cluster) == {"web-0": "1", "web-1": "1", "worker": "1"}


@pytest.mark.cluster(servers=1, agents=1)
def test_a_release_that_succeeds_exits_with_0_and_warns(cluster):
    stubborn = {"stop_signal": "SIGCONT", "shutdown_ms": 100}
    apply(cluster, DONE, web(1, 1, **stubborn), web(1, None, name="worker"))
    check(cluster, DONE, "stop", "worker")
    said = apply(cluster, DONE, web(2, 1, **stubborn), web(2, None, name="worker"))
    assert "warning: web-0 did not stop in time" in said
    assert "warning: worker was updated, but" in said


@pytest.mark.cluster(servers=1, agents=1)
def test_a_removal_does_not_abort_a_change_of_secrets_unnoticed(cluster):
    entries = shop(1, secrets={"PASSWORD": "old"})
    apply(cluster, DONE, *entries, options=["--stable", "0s"], stable_ms=240_000)
    cluster.api("PATCH", "/v1/services/web", {"secrets": {"PASSWORD": "new"}})
    says(cluster, CONFLICT, "would abort the change of secrets", "rm", "web")


@pytest.mark.cluster(servers=1, agents=1)
def test_the_plan_of_a_reversal_restarts_only_what_got_a_new_secret(cluster):
    mailer = web(1, None, name="mailer", secrets=["PASSWORD"])
    apply(cluster, DONE, *shop(1, secrets={"PASSWORD": "old"}), mailer)
    apply(cluster, AWAITS_PROMOTION, *shop(2, secrets={"PASSWORD": "new"}), mailer, canary=1)
    plan = cluster.api("POST", "/v1/applications/shop/rollback?dry_run", {})["plan"]
    assert {step["name"] for step in plan if step["restarts"]} == {"web"}
    before = cluster.child("mailer")["pid"]
    says(cluster, DONE, "from release 2 to release 1", "rollback", "shop")
    assert cluster.child("mailer")["pid"] == before


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_the_servers_operate_an_application_as_a_whole(cluster):
    def epochs():
        return {(child["name"], child["epoch"]) for child in cluster.children("state=running")}

    apply(cluster, DONE, web(1, 2, after={"db": "ready"}), web(1, None, name="db"))
    for verb in "stop", "restart", "rm":
        says(cluster, CONFLICT, "'web' is running, and depends on 'db'", verb, "db")
    partial = holder(cluster, "partial", "operate prefix:web")
    cluster.api("POST", "/v1/applications/shop/restart", status=403, headers=partial)

    before = epochs()
    check(cluster, DONE, "restart", "shop", "--no-wait")
    wait_until("all have been restarted", lambda: len(epochs() - before) == 3)
    check(cluster, DONE, "stop", "db", "web")
    assert cluster.api("POST", "/v1/applications/shop/start?wait")["workloads"] == ["db", "web"]
    assert cluster.child("db")["epoch"] < cluster.child("web-0")["epoch"]
    check(cluster, DONE, "stop", "db", "--force")


@pytest.mark.cluster(servers=1, agents=1)
def test_a_purge_erases_only_what_its_arguments_clearly_mean(cluster, tmp_path):
    apply(cluster, DONE, web(1, 1, name="shop"), web(1, None, name="db"))
    says(cluster, NOT_FOUND, "is the name of an application", "rm", "--purge", "shop")
    check(cluster, DONE, "rm", "db")
    staging = tmp_path / "staging.yaml"
    staging.write_text("{application: staging, children: [{name: db, command: [sleep, '600']}]}")
    says(cluster, NOT_FOUND, "nothing was removed", "rm", "--purge", "-f", str(staging))
    check(cluster, DONE, "rollback", "shop")
    assert running(cluster) == {"shop-0": "1", "db": "1"}


@pytest.mark.cluster(servers=1, agents=1)
def test_a_stop_reaches_a_workload_that_a_release_is_creating_or_renaming(cluster):
    apply(cluster, DONE, web(1, 2))
    endless = {"stable_ms": 600000, "deadline_ms": 1200000}
    later = web(1, None, name="later", after={"web": "ready"})
    apply(cluster, DONE, web(2, None), later, options=["--no-wait"], **endless)
    wait_until("both forms run", lambda: len(running(cluster)) == 3)
    check(cluster, DONE, "stop", "later", "--abort-release")
    check(cluster, DONE, "stop", "web", "--abort-release")
    assert not any(child["pid"] for child in cluster.children())


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_applications_that_take_turns_with_a_name_see_and_erase_only_their_own(cluster):
    def use(application):
        command = ["/bin/sh", "-c", f"echo output of {application}; exec sleep 600"]
        entry = {"name": "cart", "count": "on_demand", "channel": True, "command": command}
        cluster.api("POST", "/v1/apply?wait", {"application": application, "children": [entry]})
        cluster.api("PUT", "/v1/services/cart/keys/k")
        wait_until("it has written", lambda: f"of {application}" in output())

    def output():
        return cluster.run("logs", "cart/k").stdout

    state = "/v1/services/cart/keys/k/state"
    use("blog")
    check(cluster, DONE, "rm", "cart")
    use("shop")
    cluster.api("PUT", state, 7)
    check(cluster, DONE, "rm", "cart")
    use("blog")
    assert "of shop" not in output() + cluster.run("logs", "cart").stdout

    blog = holder(cluster, "blog", "deploy application:blog")
    purge = {"verb": "remove", "names": ["cart"], "purge": True}
    cluster.api("POST", "/v1/workloads?wait", purge, headers=blog)
    check(cluster, DONE, "rollback", "shop")
    assert cluster.api("GET", state) == 7
