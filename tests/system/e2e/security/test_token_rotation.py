"""Tokens that are rotated, expire, or are restored from a snapshot while they are in use."""

import os
import pathlib
import re
import shutil

import pytest

from tests.lib.harness import ROOT, call, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program
from tests.system.e2e.security.test_authorization import SPEC, USER, bearer, holder, new_token
from tests.system.e2e.security.test_tls import shifted
from tests.system.e2e.security.test_tokens import output

DAY_MS = 86400 * 1000


def start(cluster, name, *arguments):
    command = [cluster.brood, "--server", cluster.url(), *map(str, arguments)]
    program = cluster.programs[name] = Program(cluster, name, command)
    program.environment = cluster.environment
    return program.start()


def replace_as_documented(cluster, old_id):
    page = pathlib.Path(ROOT, "docs/guides/tokens.md").read_text(encoding="utf-8")
    lines = re.search(r"<!-- test: replace -->\n\n((?:    .*\n)+)", page)[1]
    path = os.path.dirname(os.path.abspath(cluster.brood)) + os.pathsep + os.environ["PATH"]
    environment = dict(os.environ, **cluster.environment, BROOD_ADDR=cluster.url(), PATH=path)
    call("sh", "-ec", lines.replace("t-36", old_id), cwd=cluster.directory, env=environment)


def check_token_ends_during_a_rollout(cluster):
    made = new_token(cluster, "ci", "deploy all")
    manifest, file = (pathlib.Path(cluster.directory, name) for name in ("slow.json", "ci.token"))
    file.write_text(made["secret"])
    manifest.write_text(
        '{"update": {"stable_ms": 300000}, "children": [{"name": "slow", "cwd": "/", '
        f'"user": "{USER}", "command": ["/bin/sleep", "600"]}}]}}'
    )
    waiter = start(cluster, "apply", "apply", "-f", manifest, "--wait", "--token-file", file)
    wait_until("it watches", lambda: ": apply" in waiter.log_text())
    output(cluster, "token", "revoke", "ci")
    assert waiter.process.wait(20 * cluster.slow) == 7, waiter.log_text()
    assert re.search(r"accepted as \S+@\d+", waiter.log_text()), waiter.log_text()
    output(cluster, "apply", "-f", str(manifest), "--wait", "--token-file", str(file), code=9)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_running_commands_reload_their_token_file_and_report_revocation(cluster):
    source, result, speech, file = (
        pathlib.Path(cluster.directory, name) for name in ("in", "out", "speech", "lb.token")
    )
    seconds, dns_port = 20 * cluster.slow, str(cluster.port + 5)

    def follow(name, *arguments):
        return start(cluster, name, *arguments, "--token-file", file)

    def resolve(name):
        return call("dig", "-r", "@127.0.0.1", "-p", dns_port, "+short", f"{name}.brood")

    def add_member(name, members):
        cluster.put({"name": name, "command": ["/bin/sleep", "600"], "groups": ["web"]})
        with speech.open("a") as appended:
            print(name, file=appended)
        wait_until(f"{name} is listed", lambda: result.read_text() == members, seconds)
        wait_until(f"{name} has events", lambda: name in events.log_text(), seconds)
        wait_until(f"{name} is output", lambda: logs.log_text().split() == members.split(), seconds)
        wait_until(f"{name} is in DNS", lambda: "127." in resolve(name), seconds)

    old = new_token(cluster, "lb", "read all")
    file.write_text(old["secret"])
    source.write_text("{{#group web}}{{name}} {{/group}}")
    result.write_text("")
    speech.write_text("")
    cluster.put({"name": "talker", "command": ["/usr/bin/tail", "-n", "+1", "-f", str(speech)]})
    template = follow("template", "template", source, result)
    events = follow("events", "events", "-f")
    logs = follow("logs", "logs", "-f", "talker")
    dns = follow("dns", "dns", "--listen", f"127.0.0.1:{dns_port}")
    wait_until("it listens", lambda: "serving" in dns.log_text(), seconds)
    add_member("first", "first ")
    pid = cluster.child("first")["pid"]
    replace_as_documented(cluster, old["id"])
    add_member("second", "first second ")
    file.write_text("")  # as in the middle of a write
    add_member("third", "first second third ")
    assert cluster.child("first")["pid"] == pid, "the process of a member"
    assert "revoked" not in template.log_text(), f"it was refused: {template.log_text()}"
    check_token_ends_during_a_rollout(cluster)


def warning(cluster, code, headers=None):
    return cluster.problems(headers=headers).get(code, "")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_tokens_that_a_restore_revives_or_that_expire_soon_raise_warnings(cluster):
    server, snapshot = cluster.server(1), os.path.join(cluster.directory, "snapshot")
    stolen = new_token(cluster, "stolen", "read all")["id"]
    new_token(cluster, "monthly", "read all", ttl_ms=30 * DAY_MS)
    reader = holder(cluster, "reader", "read all")
    output(cluster, "snapshot", "save", snapshot)
    output(cluster, "token", "revoke", stolen)
    server.end()
    shutil.rmtree(server.directory)
    said = call(
        *(cluster.brood, "snapshot", "restore", snapshot, "--data-dir", server.directory),
        *("--id", "1", "--http", server.http, "--raft", server.raft),
    )
    assert f"stolen ({stolen})" in said, f"the restore lists the tokens: {said}"
    server.wrapper = shifted(cluster, 0)
    cluster.start()
    wait_until("it warns", lambda: stolen in warning(cluster, "tokens_unconfirmed"))
    assert warning(cluster, "tokens_unconfirmed", reader).endswith(": 4"), "a reader gets a count"
    output(cluster, "token", "revoke", stolen)
    output(cluster, "token", "confirm")
    assert warning(cluster, "tokens_unconfirmed") == "", "after the confirmation"

    assert warning(cluster, "tokens_expiring") == "", "30 days ahead"
    shifted(cluster, 25 * 86400)
    wait_until("it warns", lambda: "monthly" in warning(cluster, "tokens_expiring"))
    assert "soon: 1." in warning(cluster, "tokens_expiring", reader), "a reader gets a count"
    assert 'code="tokens_expiring"' in cluster.get("/metrics").text, "5 days ahead"
    new_token(cluster, "monthly", "read all", ttl_ms=30 * DAY_MS)
    assert warning(cluster, "tokens_expiring") == "", "with a successor"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_scoped_token_sees_only_its_problems_and_the_metrics_show_all(cluster):
    for name in ("mine", "other"):
        cluster.put({"name": name, "command": ["/bin/true"]}, wait=None)
    output(cluster, "maintenance", "on", "--for", "10m")
    wait_until("both wait", lambda: cluster.problems().get("child_down", "").count("\n") == 1)
    status = cluster.api("GET", "/v1/status", headers=holder(cluster, "team", "read prefix:mine"))
    assert [each["id"] for each in status["problems"]] == ["child/mine"]
    assert status["counts"] == {"child_down": 1}
    cluster.apply([{"name": "room", "count": "on_demand", "command": ["/bin/true"]}])
    metrics = cluster.get("/metrics", headers=holder(cluster, "scraper", "metrics all")).text
    assert 'id="child/other"' in metrics and 'id="cluster/maintenance"' in metrics, metrics
    assert 'brood_service_workers{name="room"' in metrics, metrics


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_commands_name_the_right_token_and_never_repeat_its_secret(cluster):
    first, second = (
        new_token(cluster, name, "deploy all")["secret"] for name in ("first", "second")
    )
    for number, token in enumerate((first, second)):
        entry = dict(SPEC, name="web", count=2, env={"RELEASE": str(number)})
        cluster.api("POST", "/v1/apply", {"children": [entry]}, headers=bearer(token))
    authors = re.findall(r"token:\w+", cluster.run("history", "web").stdout)
    assert authors == ["token:second", "token:first"]
    done = cluster.run("--token", first, "token", "show", "-o", "name")
    assert done.stdout == "first\n", "brood token show -o name"
    for arguments in (["revoke", first], ["revoke", "first", first], [first]):
        done = cluster.run("token", *arguments)
        assert done.returncode > 0 and first not in done.stdout + done.stderr, f"{done}"

    narrow = new_token(cluster, "narrow", "read prefix:other")["secret"]
    template, backends = (pathlib.Path(cluster.directory, name) for name in ("lb.in", "lb.out"))
    template.write_text("{{#group web}}{{name}}{{/group}}", "ascii")
    backends.write_text("old", "ascii")
    done = cluster.run("--token", narrow, "template", "--once", str(template), str(backends))
    assert (done.returncode, backends.read_text("ascii")) == (9, "old"), "a hidden group"
