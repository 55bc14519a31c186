"""Services from the command line: one name for all replicas, revisions, canaries and export."""

import getpass
import json
import re

import pytest

from tests.lib.harness import wait_until
from tests.system.e2e.cli.test_commands import (
    CONFLICT,
    DONE,
    FAILED,
    NOT_FOUND,
    USAGE,
    check,
)
from tests.system.e2e.deploy.test_pipeline import (
    ROLLED_BACK,
    ROLLOUT_FAILED,
    SLEEP,
    begun,
    pids,
    read_until,
    says,
)
from tests.system.e2e.deploy.test_rollouts import fewest_ready

AWAITS_PROMOTION = 12
SCRIPT = """trap 'echo hangup' HUP; trap 'echo reloading' USR1
echo "release $V$PASSWORD"; while :; do sleep 1000 & wait; done"""


each_count = pytest.mark.parametrize("count", [None, 1, 3], ids="count={}".format)


def web(release, count=3, **fields):
    return {
        "name": "web",
        **({} if count is None else {"count": count}),
        "command": ["/bin/sh", "-c", SCRIPT],
        "env": {"V": str(release)},
        "reload": {"signal": "SIGUSR1", "settle_ms": 0},
        **fields,
    }


def apply(cluster, code, *entries, options=(), **update):
    """Returns what it has printed."""
    manifest = {
        "application": "shop",
        "update": {"stable_ms": 0, **update},
        "children": entries,
    }
    return says(
        cluster, code, "", "apply", "--wait", "-f", "-", *options, stdin=json.dumps(manifest)
    )


def releases(cluster):
    return [
        int(child["spec"]["env"]["V"]) for child in cluster.children("prefix=web&state=running")
    ]


def latest(cluster):
    return cluster.api("GET", "/v1/rollouts")["items"][0]


def wait_logged(cluster, text, count):
    wait_until(
        f"{count} replicas have written {text!r}",
        lambda: len(
            set(re.findall(rf"^(web-\d \| )?{text}$", check(cluster, DONE, "logs", "web"), re.M))
        )
        == count,
    )


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=2)
@each_count
def test_commands_on_a_workload_act_on_all_its_instances(cluster, count):
    size = count or 1
    apply(cluster, DONE, web(1, count))
    shown = cluster.api("GET", "/v1/services/web")
    assert (shown["ready"], shown["release"]["number"], shown["update"]["stable_ms"]) == (
        size,
        1,
        0,
    ), "workload"
    wait_logged(cluster, "release 1", size)
    check(cluster, DONE, "signal", "web", "HUP")
    wait_logged(cluster, "hangup", size)
    check(cluster, DONE, "reload", "web")
    wait_logged(cluster, "reloading", size)
    assert [line.split(" | ")[-1] for line in check(cluster, DONE, "logs", "web").splitlines()] == [
        "release 1"
    ] * size + ["hangup"] * size + ["reloading"] * size, "the order of merged lines"

    before = pids(cluster)
    check(cluster, DONE, "restart", "web")
    assert not set(before.values()) & set(pids(cluster).values()), "an instance was not restarted"
    assert fewest_ready(cluster, latest(cluster)["id"]) == size - 1
    says(cluster, DONE, "ignores the availability budget", "restart", "web", "--force")
    assert fewest_ready(cluster, latest(cluster)["id"]) == 0, "fewest ready with --force"
    apply(cluster, DONE, web(1, count), start_first=True)
    check(cluster, DONE, "restart", "web")
    assert fewest_ready(cluster, latest(cluster)["id"]) == size, "with start_first"

    check(cluster, DONE, "secret", "set", "web", "PASSWORD", stdin="sesame")
    says(cluster, DONE, "PASSWORD", "secret", "web")
    says(cluster, DONE, "unchanged", "secret", "set", "web", "PASSWORD", stdin="sesame")
    check(cluster, DONE, "secret", "rm", "web", "PASSWORD")
    check(cluster, NOT_FOUND, "secret", "rm", "web", "PASSWORD")
    history = cluster.api("GET", "/v1/applications/shop/releases")["items"]
    assert [release["kind"] for release in history] == ["secrets"] * 2 + ["apply"] * 2

    check(cluster, DONE, "stop", "web")
    assert releases(cluster) == [], "after stop"
    says(cluster, CONFLICT, "is stopped", "restart", "web")
    assert "has not run" in apply(cluster, DONE, web(2, count))
    check(cluster, DONE, "start", "web")
    assert releases(cluster) == [2] * size, "after start"


@pytest.mark.cluster(servers=1, agents=1)
@each_count
def test_a_wrong_secret_and_a_removal_are_rolled_back(cluster, count):
    command = ["/bin/sh", "-c", 'test "$PASSWORD" = sesame && exec sleep 1000']
    entry = web(1, count, command=command, secrets={"PASSWORD": "sesame"})
    apply(cluster, DONE, entry, stable_ms=2500, max_parallel=3)
    check(cluster, ROLLED_BACK, "secret", "set", "web", "PASSWORD", stdin="mistyped")
    says(cluster, DONE, "unchanged", "secret", "set", "web", "PASSWORD", stdin="sesame")

    says(cluster, DONE, "web: removed", "rm", "web")
    assert cluster.children() == [], "after rm"
    check(cluster, DONE, "rollback", "web")
    assert releases(cluster) == [1] * (count or 1), "after the rollback"
    check(cluster, DONE, "rm", "web", "--purge")
    check(cluster, NOT_FOUND, "rollback", "web")
    says(cluster, DONE, "stores no secrets", "secret", "reseal", "--dry-run")


@pytest.mark.cluster(servers=1, agents=1)
def test_undoing_a_removal_does_not_promote_a_canary(cluster):
    apply(cluster, DONE, web(1))
    apply(cluster, AWAITS_PROMOTION, web(2), canary=1)
    check(cluster, DONE, "rm", "web")
    check(cluster, DONE, "rollback", "web")
    assert releases(cluster) == [1] * 3, "after the rollback"


@pytest.mark.cluster(servers=1, agents=1)
@each_count
def test_a_daemon_that_was_replaced_by_a_job_is_rolled_back(cluster, count):
    apply(cluster, DONE, web(1, count))
    apply(cluster, ROLLED_BACK, web(2, count, restart="temporary", command=["/bin/false"]))
    assert releases(cluster) == [1] * (count or 1), "after the job has failed"
    apply(cluster, DONE, web(3, count, restart="temporary", command=["/bin/true"]))
    check(cluster, DONE, "rollback", "web")
    assert releases(cluster) == [1] * (count or 1), "after the job has completed"


@pytest.mark.cluster(servers=1, agents=2)
def test_a_service_is_scaled_and_its_replicas_cannot_be_changed_individually(cluster):
    apply(cluster, DONE, web(1))
    assert check(cluster, DONE, "ls").splitlines()[1].split()[:6] == [
        "shop",
        "web",
        "service",
        "ready",
        "3/3",
        "1",
    ], "the list"
    says(cluster, DONE, "3 of 3 are ready", "show", "web")
    says(cluster, DONE, "replica of", "show", "web-1")
    assert "web" in check(cluster, DONE, "complete", "scale", "").split(), "completion"
    with begun(cluster, "logs", "web", "--follow", "--tail", "1") as logs:
        read_until(logs, r"web-\d \| release 1")
        check(cluster, DONE, "scale", "web", "4")
        assert releases(cluster) == [1] * 4, "after scaling up"
        read_until(logs, r"web-3 \| release 1")
        check(cluster, DONE, "scale", "web", "2")
        assert sorted(pids(cluster)) == ["web-0", "web-1"], "after scaling down"
        says(cluster, DONE, "unchanged", "scale", "web", "2")
        check(cluster, DONE, "secret", "set", "web", "PASSWORD", stdin="sesame")
        read_until(logs, r"web-1 \| release 1\*\*\*")
        says(cluster, NOT_FOUND, "its service 'web'", "secret", "rm", "web-0", "PASSWORD")
        says(cluster, NOT_FOUND, "its service 'web'", "scale", "web-0", "2")
        says(cluster, CONFLICT, "is a service", "move", "web")
        says(cluster, NOT_FOUND, "its service 'web'", "history", "web-0")
        check(cluster, USAGE, "logs", "web", "--epoch", "1")

        says(cluster, DONE, "web: removed", "rm", "web")
        assert cluster.children() == [], "after rm"
        read_until(logs, "'service/web' was removed")
        assert logs.wait() == DONE, "the exit code of logs --follow"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
@each_count
def test_a_rollback_returns_to_a_revision_or_a_release_whatever_happened_since(cluster, count):
    def release(number):
        apply(
            cluster,
            DONE,
            web(number, count, secrets={"PASSWORD": "old"}),
            {"name": "db", "command": SLEEP, "env": {"V": str(number)}},
        )
        return latest(cluster)["id"]

    def running():
        return releases(cluster), int(cluster.child("db")["spec"]["env"]["V"])

    first = release(1)
    check(cluster, CONFLICT, "rollback", first)
    second, third = release(2), release(3)
    says(cluster, USAGE, "unexpected argument", "rollback", third, second)
    check(cluster, DONE if count else CONFLICT, "scale", "web", "2")
    size = 2 if count else 1
    check(cluster, DONE, "secret", "set", "web", "PASSWORD", stdin="sesame")
    check(cluster, DONE, "rollback", third, "--rolling", "2")
    assert (running(), latest(cluster)["by"]) == (
        ([2] * size, 2),
        getpass.getuser(),
    ), "after the latest release was undone"
    says(cluster, DONE, "PASSWORD", "secret", "web")

    check(cluster, DONE, "rollback", "web", "--to", "3", "--force")
    assert running() == ([3] * size, 3), "after returning to a numbered revision"
    says(cluster, DONE, "rollback to 3", "history", "web")
    check(cluster, NOT_FOUND, "rollback", "web", "--to", "99")
    check(cluster, DONE, "rollback", "shop", "--to", "1")
    assert running() == ([1] * size, 1), "after returning to the first release"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("count", [None, 1], ids="count={}".format)
def test_a_canary_that_is_the_only_instance_needs_no_promotion(cluster, count):
    apply(cluster, DONE, web(1, count))
    apply(cluster, DONE, web(2, count), canary=1)
    assert releases(cluster) == [2], "the canary"
    check(cluster, CONFLICT, "promote", "web")
    check(cluster, DONE, "rollback", "web")
    assert releases(cluster) == [1], "after the rollback"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_canaries_wait_for_promotion_and_a_mixed_service_is_a_problem(cluster):
    def canary(number):
        said = apply(cluster, AWAITS_PROMOTION, web(number), options=("--canary", "1"))
        return re.search(r"Next: brood rollout promote (\S+@\d+)", said)[1]

    apply(cluster, DONE, web(1))
    check(cluster, CONFLICT, "promote", "web")
    canary(2)
    assert releases(cluster) == [2, 1, 1], "with one canary"
    says(cluster, DONE, "awaits promotion", "status")
    check(cluster, DONE, "promote", "web")
    assert releases(cluster) == [2] * 3, "after the promotion"
    canary(3)
    check(cluster, DONE, "rollback", "web")
    assert releases(cluster) == [2] * 3, "after the canary was rejected"

    check(cluster, DONE, "rollouts", "abort", canary(4))
    says(cluster, FAILED, "service web: mixed releases: 2 of 3", "status")
    says(cluster, DONE, "to undo the update: brood rollback web", "ps")
    says(cluster, ROLLOUT_FAILED, "", "rollouts", "watch", latest(cluster)["id"])
    check(cluster, DONE, "rollback", "web")
    assert releases(cluster) == [2] * 3, "after the repair"
    check(cluster, DONE, "status")

    # The policy still has a canary, but only a release pauses for it.
    apply(cluster, AWAITS_PROMOTION, web(5), canary=1)
    check(cluster, DONE, "rollouts", "abort", latest(cluster)["id"])
    said = says(cluster, ROLLOUT_FAILED, "mixed releases", "scale", "web", "2")
    assert "succeeded" not in said, said
    finish = re.search(r"to finish the update: brood (.*)", cluster.run("status").stdout)[1]
    check(cluster, DONE, *finish.split())
    assert releases(cluster) == [5] * 2, "after following the advice"
    check(cluster, AWAITS_PROMOTION, "secret", "set", "web", "PASSWORD", stdin="sesame")


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("count", [None, 1], ids="count={}".format)
def test_the_workloads_that_an_aborted_release_has_not_reached_are_reported(cluster, count):
    def entries(release):
        job = {"name": "migrate", "restart": "temporary", "command": SLEEP}
        entry = web(release, count, after={"migrate": "completed"})
        return job, entry, dict(entry, name="new")

    first = {"application": "shop", "update": {"stable_ms": 0}, "children": [web(1, count)]}
    cluster.api("POST", "/v1/apply?wait", first)
    check(cluster, DONE, "status")
    second = cluster.api("POST", "/v1/apply", dict(first, children=entries(2)))
    check(cluster, DONE, "rollout", "abort", second["rollout"])

    assert releases(cluster) == [1]
    assert cluster.api("GET", "/v1/services/web")["mixed"]
    exported = json.loads(check(cluster, DONE, "export", "web", "-o", "json"))
    assert exported[0]["children"][0]["env"] == {"V": "2"}
    status = says(cluster, FAILED, "service web: mixed releases: 1 of 1", "status")
    says(cluster, DONE, "warning: web has mixed releases", "ps")
    assert "service new: has fewer replicas than its count" in status

    check(cluster, DONE, "rollback", "shop")
    assert releases(cluster) == [1]
    assert not re.search("web|new", cluster.run("status").stdout)


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.parametrize("count", [{}, {"count": 1}], ids=["count=None", "count=1"])
def test_an_export_of_services_changes_nothing_when_it_is_applied(cluster, count):
    def entry(name, **fields):
        return {"name": name, "command": SLEEP, **fields}

    cluster.apply([entry("b", count=2), entry("plain")], application="shop", max_children=20)
    for name, update in (("c", {"max_parallel": 2}), ("d", {"start_first": True})):
        cluster.apply(
            [entry(name, secrets={"A": "x"}, **count)],
            application="shop",
            max_children=20,
            update=dict(update, stable_ms=0),
        )
    cluster.apply(
        [entry("z"), entry("m", count=2), entry("a")], application="row", strategy="rest_for_one"
    )
    cluster.apply([entry("each", count="per_node"), entry("none", count=0)])
    cluster.wait_all_running(10)
    wait_until(
        "all rollouts have ended",
        lambda: not cluster.api("GET", "/v1/rollouts?state=running")["items"],
    )
    before = pids(cluster), cluster.api("GET", "/v1/services?specs")["items"]
    for command in (
        ("export",),
        ("export", "b", "c", "d", "each", "plain"),
        ("history", "c", "2"),
        ("history", "shop", "3"),
        ("api", "GET", "/v1/services?specs"),
    ):
        check(cluster, DONE, "diff", "-f", "-", stdin=check(cluster, DONE, *command))
    says(
        cluster,
        DONE,
        "0 created, 0 updated, 0 deleted, 9 unchanged\n",
        "apply",
        "--wait",
        "-f",
        "-",
        stdin=check(cluster, DONE, "export"),
    )
    assert (
        pids(cluster),
        cluster.api("GET", "/v1/services?specs")["items"],
    ) == before, "processes and services"


@pytest.mark.cluster(servers=1, agents=1)
def test_applying_one_file_of_an_application_does_not_prune_the_others(cluster, tmp_path):
    db, front = tmp_path / "db.json", tmp_path / "front.json"
    for path in (db, front):
        children = [{"name": path.stem, "command": SLEEP}]
        path.write_text(json.dumps({"application": "shop", "prune": True, "children": children}))
    check(cluster, DONE, "apply", "-f", str(tmp_path), "--stable", "0")
    for command in ("apply", "diff"):
        says(cluster, CONFLICT, "would remove db", command, "-f", str(front))
    assert cluster.child("db")["desired"] == "running", "db after the refusal"
    says(cluster, FAILED, "- db: delete", "diff", "-f", str(front), "--prune")
    db.unlink()
    says(cluster, DONE, "1 deleted", "apply", "-f", str(tmp_path))


@pytest.mark.cluster(servers=1, agents=1)
def test_the_options_of_an_apply_are_checked_and_are_not_stored(cluster):
    apply(cluster, DONE, web(1))
    for options, field in (
        (("--max-failures", "0"), "max_failures"),
        (("--on-failure", "shrug"), "on_failure"),
        (("--on-failure", "continue"), "canary"),
    ):
        assert field in apply(cluster, FAILED, web(2), options=options, canary=1)
    assert releases(cluster) == [1, 1, 1]

    entries = web(2), {"name": "new", "count": 1, "command": SLEEP}
    options = "--canary 1 --rolling 0 --deadline 9m --max-failures 7 --on-failure pause".split()
    apply(cluster, AWAITS_PROMOTION, *entries, options=options)
    assert "new-0" not in pids(cluster)
    says(cluster, DONE, "awaits promotion", "status")
    check(cluster, DONE, "promote", "web")
    exported = says(cluster, DONE, "stable", "export")
    assert not re.search("canary|max_parallel|deadline|max_failures|on_failure", exported)


@pytest.mark.cluster(servers=1, agents=1)
def test_keep_count_leaves_the_count_to_scale(cluster):
    assert "numeric 'count'" in apply(cluster, FAILED, web(1, "per_node", keep_count=True))
    apply(cluster, DONE, web(1, 1, keep_count=True))
    assert releases(cluster) == [1]
    check(cluster, DONE, "scale", "web", "2")
    assert "unchanged" in apply(cluster, DONE, web(1, 1, keep_count=True))
    apply(cluster, DONE, web(2, 1, keep_count=True))
    assert releases(cluster) == [2, 2]
    says(cluster, DONE, "keep_count", "export", "web")
    apply(cluster, DONE, web(2, 1))
    assert releases(cluster) == [2]
