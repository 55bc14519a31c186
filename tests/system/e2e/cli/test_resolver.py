"""Every command understands the names of services, children, rollouts, applications and nodes."""

import json
import os
import signal

import pytest

from tests.lib.harness import wait_until
from tests.system.e2e.cli.test_commands import CONFLICT, DONE, FAILED, NOT_FOUND, USAGE
from tests.system.e2e.cli.test_commands import check, write_json
from tests.system.e2e.deploy.test_pipeline import begun, read_until, says

pytestmark = pytest.mark.cluster(servers=1, agents=1)
TALKS = {"command": ["/bin/sh", "-c", "echo pid $$; exec sleep 1000"]}


def deploy(cluster, application, *children):
    """Returns the manifest's file and the rollout's id."""
    manifest = {"application": application, "update": {"stable_ms": 0}, "children": children}
    file = write_json(cluster, f"{application}.json", manifest)
    return file, json.loads(check(cluster, DONE, "apply", file, "-o", "json"))["rollout"]


def names(cluster, *command):
    return set(check(cluster, DONE, *command, "-o", "name").split())


def events(cluster, *arguments):
    lines = check(cluster, DONE, "events", *arguments, "-o", "json").splitlines()
    return [json.loads(line) for line in lines]


def test_a_name_selects_the_same_children_in_every_command(cluster):
    _, rollout = deploy(cluster, "shop", dict(TALKS, name="web", count=2), dict(TALKS, name="db"))
    deploy(cluster, "ui", dict(TALKS, name="web-ui"))
    web = {"web-0", "web-1"}
    wait_until("all wrote", lambda: check(cluster, DONE, "logs", "n1").count("pid") == 4)
    wait_until("all were measured", lambda: len(names(cluster, "top")) == 4)
    for name, wanted in {
        "web": web,
        "web-1": {"web-1"},
        "db": {"db"},
        "application/ui": {"web-ui"},
        "shop": web | {"db"},
        rollout: web | {"db"},
        "n1": web | {"db", "web-ui"},
    }.items():
        assert names(cluster, "ps", name) == wanted, f"ps {name}"
        assert names(cluster, "top", name, "--timeout", "10s") == wanted, f"top {name}"
        subjects = {event["name"] for event in events(cluster, name, "--topic", "child")}
        assert subjects == wanted, f"events {name}"
        pids = {int(line.split()[-1]) for line in check(cluster, DONE, "logs", name).splitlines()}
        assert pids == {cluster.child(child)["pid"] for child in wanted}, f"logs {name}"
        shown = check(cluster, DONE, "show", name)
        assert all(child in shown for child in wanted), shown
    assert names(cluster, "name", "show", "web") == web, "the addresses of a service"
    for name in ("web", "shop"):
        assert names(cluster, "rollouts", "watch", name) == {rollout}, name
        check(cluster, CONFLICT, "rollouts", "abort", name)
    check(cluster, DONE, "scale", "service/web", "2")
    check(cluster, NOT_FOUND, "scale", "application/ui", "2")
    assert "name: db" not in check(cluster, DONE, "export", "service/web")
    assert "name: db" in check(cluster, DONE, "export", "shop")
    assert "web-ui" in check(cluster, DONE, "history", "application/ui", "1")
    check(cluster, DONE, "diff", "service/web", "1", "1")
    for name in ("service/web", "application/ui"):
        check(cluster, DONE, "secret", name)
    check(cluster, DONE, "history", "child/db")
    check(cluster, NOT_FOUND, "history", "node/n1")
    for command in ("ps", "top", "logs", "show", "status", "stop", "promote"):
        for name in ("nothing", "node/web"):
            check(cluster, NOT_FOUND, command, name)

    cluster.api("PUT", "/v1/applications/shop", {"max_restarts": 0})
    with begun(cluster, "logs", "shop", "--follow") as logs:
        read_until(logs, "pid")
        crashes = {"command": ["/bin/sh", "-c", "echo broken; exit 1"]}
        cluster.api("PUT", "/v1/children/bad", dict(crashes, application="shop"), 201)
        read_until(logs, r"bad +\| broken")
    cluster.wait_state("bad", "failed")
    for code, subjects in ((FAILED, "bad shop n1"), (DONE, f"web application/ui {rollout}")):
        for name in subjects.split():
            done = cluster.run("status", name)
            assert done.returncode == code, f"status {name}: {done}"


def test_operations_on_an_application_or_file_affect_nothing_else(cluster):
    job = {"name": "migrate", "command": ["/bin/true"], "restart": "temporary"}
    deploy(cluster, "shop", dict(TALKS, name="shop", count=1), dict(TALKS, name="db"), job)
    file, _ = deploy(cluster, "bank", dict(TALKS, name="vault", count=1))
    cluster.wait_state("migrate", "completed")

    def epochs(*children):
        return [cluster.child(name)["epoch"] for name in children]

    others = epochs("migrate", "vault-0")
    for words in ("rm secret vault KEY", "rm data vault", "stop rollout vault"):
        check(cluster, USAGE, *words.split())
    check(cluster, USAGE, "job", "rm", "migrate", "vault")
    deploy(cluster, "cron", {"name": "yearly", "command": ["/bin/true"], "schedule": "0 0 1 1 *"})
    check(cluster, DONE, "rm", "yearly")
    check(cluster, DONE, "stop", "application/shop")
    assert names(cluster, "ps", "--state", "stopped") == {"shop-0", "db"}
    for command in ("start", "restart"):
        before = epochs("shop-0", "db")
        check(cluster, DONE, command, "application/shop")
        assert not set(before) & set(epochs("shop-0", "db")), f"{command} left a child out"
    assert epochs("migrate", "vault-0") == others, "the job and the other application"

    check(cluster, DONE, "rm", "service/shop")
    check(cluster, NOT_FOUND, "rm", "shop")  # the name means the application
    check(cluster, DONE, "rollback", "shop")
    deploy(cluster, "bank", dict(TALKS, name="vault", count=1, env={"A": "1"}))
    check(cluster, DONE, "rollback", "bank")
    assert not cluster.child("vault-0")["spec"]["env"], "the release was not rolled back"
    foreign = write_json(cluster, "foreign.json", dict(TALKS, name="db"))
    check(cluster, CONFLICT, "rm", "-f", file, "-f", foreign)
    check(cluster, DONE, "rm", "-f", file)
    assert names(cluster, "ps") == {"shop-0", "db", "migrate"}, "after rm -f"
    assert "vault-0" in {event["name"] for event in events(cluster, "vault")}, "removed replica"
    check(cluster, DONE, "rm", "application/shop")
    assert names(cluster, "ps") == set(), "after the removal of the application's workloads"


def test_an_ambiguous_name_is_refused_by_every_command(cluster):
    deploy(cluster, "shop", dict(TALKS, name="n1"), dict(TALKS, name="web", count=1))
    deploy(cluster, "web-0")
    pids = [child["pid"] for child in cluster.children()]
    commands = "ps,logs,show,status,stop,restart,rm,export,history,rollback,secret ls,promote"
    for name, forms in (("n1", "child/n1 or node/n1"), ("web-0", "child/web-0 or application/")):
        lines = [[*command.split(), name] for command in commands.split(",")]
        lines += [["secret", "set", name, "KEY"], ["scale", name, "2"], ["exec", name, "--", "id"]]
        for line in lines:
            says(cluster, CONFLICT, forms, *line, stdin="value")
    assert [child["pid"] for child in cluster.children()] == pids
    for command in ("show", "history", "logs", "stop", "start"):
        check(cluster, DONE, command, "child/n1")


def test_a_workload_without_an_application_is_its_own(cluster):
    says_it = ["/bin/sh", "-c", "echo in $BROOD_APPLICATION; exec sleep 1000"]
    entries = [{"name": "web", "count": 1, "command": says_it}, dict(TALKS, name="db")]
    cluster.apply(entries, update={"stable_ms": 0})
    wait_until("it wrote", lambda: "in web\n" in cluster.run("logs", "application/web").stdout)
    assert names(cluster, "ps", "--application", "web") == {"web-0"}
    assert {event["application"] for event in events(cluster, "db", "--topic", "child")} == {"db"}
    exported = check(cluster, DONE, "export", "--application", "db")
    assert "name: db" in exported and "web" not in exported, exported
    for path in ("children?specs", "services", "applications", "rollouts", "export", "../metrics"):
        text = cluster.get(os.path.normpath(f"/v1/{path}")).text
        assert '"default"' not in text, path
    check(cluster, NOT_FOUND, "ps", "--application", "default")


def test_previous_and_since_select_a_part_of_the_history(cluster):
    def logs(*options):
        return check(cluster, DONE, "logs", "web-0", *options)

    def next_line(count):
        wait_until("it wrote", lambda: logs().count("\n") == count)
        line = logs("--tail", "1")
        wait_until("it is known", lambda: line == f"pid {cluster.child('web-0')['pid']}\n")
        return line

    deploy(cluster, "shop", dict(TALKS, name="web", count=1))
    line = next_line(1)
    for name in ("web", "web-0"):
        check(cluster, NOT_FOUND, "logs", name, "--previous")
    for count in (2, 3):
        os.kill(int(line.split()[1]), signal.SIGKILL)
        crashed, line = line, next_line(count)
        assert logs("--previous") == crashed, "the process that crashed"
    assert check(cluster, DONE, "logs", "web", "--previous") == f"web-0 | {crashed}", "merged"
    assert logs("--since", logs("--timestamps").split()[-3]) == line
    assert logs("--since", "1h") == logs(), "since an hour ago"
    check(cluster, DONE, "stop", "web")
    assert logs("--previous") == line, "without a current process"

    history = events(cluster, "web", "--since", "1h")
    time = history[len(history) // 2]["at"]
    later = [event for event in history if event["at"] >= time]
    assert events(cluster, "web", "--since", time) == later
    for command in ("logs", "events"):
        check(cluster, USAGE, command, "web", "--since", "soon")


def test_a_large_rollout_prints_few_lines(cluster):
    file = write_json(cluster, "web.json", dict(TALKS, name="web", count=25))
    output = check(cluster, DONE, "apply", file, "--stable", "0")
    assert output.count("\n") < 25 and "succeeded" in output, output
    assert check(cluster, DONE, "stop", "web").count("\n") == 1, "the lines of stop"


def test_an_error_leads_to_the_right_form(cluster, tmp_path):
    file = tmp_path / "no-extension"
    for text, advice in {
        "{name: a, command: [x], health: {probe: /}}\n": "the fields here are type, ",
        "name: a\nschedule: */5 * * * *\n": "quote values",
        "name: acommand: [x]": "--data-binary",
        'job "a" {}\n': "brood import",
        '{"name": }': "invalid JSON",
    }.items():
        file.write_text(text)
        done = cluster.run("apply", str(file))
        assert done.returncode != DONE and advice in done.stderr, done
    for line, advice in {
        "rollout restart web": "'brood restart'",
        "job plan web.yaml": "'brood diff -f FILE'",
        "server members": "'brood server ls'",
        "server frobnicate": "Commands:",
    }.items():
        done = cluster.run(*line.split())
        assert done.returncode == USAGE and advice in done.stderr, done
    problem = cluster.api("GET", "/v1/events?newer=5m", None, 400)
    assert "since_time" in problem["detail"], problem
