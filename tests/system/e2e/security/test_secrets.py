"""Secrets are passed to the process, preserved by updates, and never displayed."""

import base64
import contextlib
import json
import os
import pathlib
import re
import secrets
import signal

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import call, processes_of, remark, wait_until


class SealedCluster(Cluster):
    """The servers and n1 have key files; the other nodes have none."""

    def key(self, name):
        path = os.path.join(self.directory, f"{name}.key")
        if not os.path.exists(path):
            call(self.brood, "secret", "key", path)
        return path

    def new_server(self, number):
        server = super().new_server(number)
        server.flags = [
            *STEADY_LEADER,
            "--secrets-key-file",
            self.key("servers"),
            "--lease-ms",
            "60000",
            "--snapshot-threshold",
            "64",
            "--snapshot-dir",
            self.directory,
            "--snapshot-every",
            "1s",
        ]
        return server

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.flags = [
            "--label",
            f"is={node}",
            "--agent-pid-file",
            os.path.join(self.data, f"agent-{node}.pid"),
            *(["--secrets-key-file", self.key(node)] if node == "n1" else []),
        ]
        return agent


def on(node):
    return {"require": [f"is == {node}"]}


def variables_of(cluster, name):
    def read():
        child = cluster.wait_state(name, "running")
        return pathlib.Path(f"/proc/{child['pid']}/environ").read_text("utf-8")

    return dict(
        entry.split("=", 1)
        for entry in wait_until(f"{name} has an environment", read).split("\0")[:-1]
    )


def stored_secrets(cluster, application):
    found = cluster.api("GET", f"/v1/applications/{application}")["secrets"]
    return {secret["name"]: secret for secret in found}


def holders(cluster, value):
    """grep -r over all data directories, backups and logs."""

    def has(path):
        try:
            return path.is_file() and value.encode() in path.read_bytes()
        except FileNotFoundError:
            return False

    return [
        str(path.relative_to(cluster.directory))
        for path in pathlib.Path(cluster.directory).rglob("*")
        if has(path)
    ]


def command_lines(cluster):
    text = ""
    for pid in processes_of(cluster.directory):
        with contextlib.suppress(OSError):  # it has ended
            text += pathlib.Path(f"/proc/{pid}/cmdline").read_text("utf-8")
    assert "${PASSWORD}" in text, "the children are among the processes"
    return text


def all_answers(cluster, names):
    """Of each GET that the server describes, with each of `names` as its argument, but for the
    nodes' own assignments."""
    paths = {
        re.sub(r"{\w+}", name, path)
        for name in names
        for path, methods in cluster.api("GET", "/openapi.json")["paths"].items()
        if "get" in methods and not path.endswith("/assignments")
    }
    return {
        path: cluster.get(path + "?follow=false" * (path == "/v1/events")).text
        for path in sorted(paths)
    }


NOTIFY = (
    "import os, socket, time; socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto("
    "b'READY=1\\nSTATUS=using ' + os.environb[b'PASSWORD'], "
    "os.environ['NOTIFY_SOCKET']); time.sleep(600)"
)


def careless_children(value):
    """Each says its secret in another way."""
    say = ["/bin/sh", "-c", 'echo "bad password $PASSWORD" >&2; exit 1']
    children = [
        {
            "name": "talks",
            "command": ["/bin/sh", "-c", "env; sleep 600; :", "${PASSWORD}"],
            "groups": ["talks"],
        },
        {
            "name": "expands",
            "command": ["/bin/sh", "-c", "sleep 600; :", "${PASSWORD}", "$PASSWORD"],
            "process": {"expand_variables": True},
        },
        {
            "name": "hooked",
            "command": ["/bin/true"],
            "hooks": {"before_start": [{"command": say}]},
            "restart": "temporary",
        },
        {"name": "crashes", "command": say, "restart": "temporary"},
        {
            "name": "checked",
            "command": ["/bin/sleep", "600"],
            "ready": {"type": "command", "command": say, "timeout_ms": 600000},
        },
        {
            "name": "notifies",
            "command": ["/usr/bin/python3", "-c", NOTIFY],
            "ready": {"type": "notify"},
        },
    ]
    return [dict(child, secrets={"PASSWORD": value}, placement=on("n1")) for child in children]


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=SealedCluster, servers=3, agents=2)
def test_a_secret_reaches_its_process_and_is_in_no_file_answer_or_log(cluster):
    value, visible = secrets.token_hex(12), secrets.token_hex(12)
    children = [dict(child, env={"VISIBLE": visible}) for child in careless_children(value)]
    applied = cluster.apply(children)
    assert variables_of(cluster, "talks")["PASSWORD"] == value, "the process's variable"
    cluster.wait_state("expands", "running")
    for _ in range(64):  # so that the servers write snapshots
        cluster.api("PUT", "/v1/names/filler", {"address": "192.0.2.1"}, (200, 201))
    for name, text in (
        ("talks/logs", "PASSWORD=***"),
        ("crashes", "bad password ***"),
        ("checked", "bad password ***"),
        ("hooked/logs", "bad password ***"),
        ("notifies", "using ***"),
    ):
        wait_until(
            f"{name} shows '{text}'", lambda: text in cluster.get(f"/v1/children/{name}").text
        )
    wait_until(
        "a backup has the specs", lambda: any("/" not in path for path in holders(cluster, visible))
    )

    changed = dict(children[0], secrets={"PASSWORD": value + "2"})
    names = [child["name"] for child in children]
    shown = all_answers(cluster, [*names, "n1", "default", "index.html", applied["rollout"]])
    shown.update(
        {
            "apply": json.dumps(applied),
            "plan": json.dumps(cluster.api("POST", "/v1/apply?dry_run", {"children": [changed]})),
            "412": json.dumps(
                cluster.api("PUT", "/v1/children/talks", changed, 412, headers={"If-Match": '"1"'})
            ),
            "400": json.dumps(
                cluster.api("PUT", "/v1/children/talks", json.dumps(changed)[:-1], 400)
            ),
            "n2": json.dumps(cluster.api("GET", "/v1/agents/n2/assignments")),
            "command lines": command_lines(cluster),
        }
    )
    for command in (
        "show talks",
        "show crashes",
        "ps -o wide",
        "export",
        "events",
        "status",
        "logs talks",
        "secret talks",
        "apply --dry-run -f -",
        "diff -f -",
        "history talks",
        "rollouts",
    ):
        done = cluster.run(*command.split(), stdin=json.dumps(dict(changed, command=["/bin/true"])))
        assert done.stdout, f"brood {command} printed nothing: {done.stderr}"
        shown[command] = done.stdout + done.stderr
    for form in (value, value.encode().hex(), base64.b64encode(value.encode()).decode()):
        assert [where for where, text in shown.items() if form in text] + holders(
            cluster, form
        ) == [], "who shows the secret"
    control = [where for where, text in shown.items() if visible in text]
    assert "/v1/cluster/snapshot" in control, f"the same search finds a value of env: {control}"
    remark(
        f"0 of {len(shown)} answers and 0 files; a value of env: {len(control)} answers, "
        f"{len(holders(cluster, visible))} files"
    )


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=SealedCluster, servers=1, agents=2)
def test_a_secret_outlives_the_agent_leaves_with_its_child_and_needs_its_key(cluster):
    first, second = secrets.token_hex(12), secrets.token_hex(12)
    spec = cluster.witness_spec(
        "db", secrets={"PASSWORD": first}, placement=on("n2"), backoff={"initial_ms": 10}
    )
    cluster.put(spec)
    file = "data/agent-n2/secrets/db.secrets"
    assert holders(cluster, first) == [file], "who has it, on a node without a key"
    assert os.stat(os.path.join(cluster.directory, file)).st_mode & 0o777 == 0o600
    frozen = cluster.kill("agent-n2", signal.SIGSTOP)
    cluster.put(dict(spec, secrets={"PASSWORD": second}, placement=on("n1")), wait=None)
    told = cluster.get("/v1/agents/n2/assignments").text
    os.kill(frozen, signal.SIGCONT)
    assert (
        '"want":"down"' in told and second not in told
    ), f"the node that it leaves is not told the new value: {told}"
    assert variables_of(cluster, "db")["PASSWORD"] == second, "the new value"
    wait_until("the old node has forgotten it", lambda: not holders(cluster, first))

    def crash():
        starts = cluster.starts("db")
        os.kill(starts[-1][2], signal.SIGKILL)
        pid = wait_until("it is restarted", lambda: cluster.starts("db")[len(starts) :])[0][2]
        assert f"PASSWORD={second}\0" in pathlib.Path(f"/proc/{pid}/environ").read_text(
            "utf-8"
        ), "it has its secret again"

    wait_until("it has begun on n1", lambda: cluster.starts("db")[-1][4] == "n1")
    server, keys = cluster.server(1), pathlib.Path(cluster.key("servers"))
    server.stop()
    cluster.kill("agent-n1")
    crash()  # by the next agent, from its disk
    for path in holders(cluster, "PASSWORD"):
        assert (
            os.stat(os.path.join(cluster.directory, path)).st_mode & 0o777 == 0o600
        ), f"the mode of {path}"

    old, new = keys.read_text("ascii"), pathlib.Path(cluster.key("new")).read_text("ascii")
    keys.write_text(new, "ascii")
    cluster.start()
    key = stored_secrets(cluster, "db")["PASSWORD"]["sealed_with"]
    cluster.api("POST", "/v1/children/db/restart")
    wait_until(
        "the reason names the key",
        lambda: f"put the key {key} back" in cluster.child("db")["reason"],
    )
    server.stop()
    keys.write_text(new + old, "ascii")
    cluster.start()
    cluster.api("POST", "/v1/children/db/restart")
    assert variables_of(cluster, "db")["PASSWORD"] == second, "with the old key in the second line"

    # An agent that has lost its own key gets the value again, and seals it with the new one.
    sealed = pathlib.Path(cluster.data, "agent-n1/secrets/db.secrets")
    before = sealed.read_bytes()
    wait_until("it has begun", lambda: cluster.starts("db")[-1][2] == cluster.child("db")["pid"])
    os.replace(cluster.key("another"), cluster.key("n1"))
    cluster.kill("agent-n1")
    wait_until("it is sealed again", lambda: sealed.read_bytes() != before)
    crash()


@pytest.mark.cluster(servers=1, agents=1)
def test_a_write_keeps_the_values_of_the_secrets_that_it_names(cluster):
    def brood(*arguments, code=0, stdin=None):
        done = cluster.run(*arguments, stdin=stdin)
        assert done.returncode == code, f"brood {arguments}: {done.stderr}"
        return done.stdout + done.stderr

    os.environ["A"] = "from ${BROOD_NAME} env"
    file = pathlib.Path(cluster.directory, "b.txt")
    file.write_text("from a file\n", "ascii")
    assert "hunter2" not in brood(
        "run", "web", "--secret", "A=hunter2", "--", "/bin/true", code=2
    ), "a value in argv is refused"
    brood("run", "web", "--secret", "A", "--secret", f"B=@{file}", "--", "/bin/sleep", "600")
    assert [variables_of(cluster, "web")[name] for name in "AB"] == [
        os.environ["A"],
        "from a file",
    ], "the values"
    child = cluster.child("web")
    assert child["spec"]["secrets"] == {"A": {"set": True}, "B": {"set": True}}
    assert stored_secrets(cluster, "web")["A"]["changed_at"]
    bare = {"name": "web", "command": ["/bin/sleep", "600"]}
    for spec in (
        child["spec"],
        dict(bare, secrets=["A", "B"]),
        dict(bare, secrets={"A": {}, "B": "from a file"}),
    ):
        stored = cluster.put(spec)
        assert (stored["epoch"], stored["state"]) == (child["epoch"], "running"), spec
        assert stored["spec"] == child["spec"]
        assert cluster.apply([spec])["plan"][0]["action"] == "none"
    assert (
        cluster.put(dict(child["spec"], name="copy"), status=400)["field"] == "/secrets/A"
    ), "a copy has nothing to keep"

    brood("secret", "set", "web", "C", stdin="two\nlines\n")
    brood("secret", "rm", "web", "A")
    brood("secret", "rm", "web", "A", code=3)
    assert [variables_of(cluster, "web").get(name) for name in "ABC"] == [
        None,
        "from a file",
        "two\nlines\n",
    ], "after set and rm"

    manifest = file.with_name("many.json")
    manifest.write_text(
        json.dumps(
            dict(
                bare,
                name="many",
                count=1,
                secrets={"A": {"from_file": "b.txt"}, "B": {"from_env": "NO_SUCH"}},
            )
        )
    )
    assert "NO_SUCH is empty or not set" in brood(
        "apply", "-f", str(manifest), code=2
    ), "a variable that is missing"
    manifest.write_text(manifest.read_text().replace("NO_SUCH", "A"))
    brood("apply", "-f", str(manifest))
    assert variables_of(cluster, "many-0")["B"] == os.environ["A"], "from_env"
    cluster.apply([dict(bare, name="many", count=3, secrets=["A"]), dict(bare, name="other")])
    assert [variables_of(cluster, name).get("A") for name in ("many-2", "other")] == [
        "from a file",
        None,
    ], "only replicas inherit"

    release = [dict(bare, name="many", count=3, secrets={"A": "rotated"})]
    slowly = {"max_parallel": 1, "stable_ms": 100000}
    first = cluster.apply(release, update=slowly)
    assert "secrets" in first["plan"][0]["changes"]
    assert (
        cluster.apply(release, update=slowly)["rollout"] == first["rollout"]
    ), "the same manifest again"
    cluster.apply([dict(bare, name="many", count=3, secrets=["A"])], update={"max_parallel": 0})
    wait_until(
        "no process has the value of the superseded release",
        lambda: {variables_of(cluster, f"many-{n}")["A"] for n in range(3)} == {"from a file"},
    )

    backup = os.path.join(cluster.directory, "backup")
    assert "--plain-secrets" in brood(
        "snapshot", "save", backup, code=4
    ), "without a key, a backup must be asked for"
    cluster.apply(
        [
            dict(bare, name="many", count=3, secrets={"A": None, "B": None}),
            dict(bare, secrets={"B": None, "C": None}),
        ]
    )
    brood("snapshot", "save", backup, code=4)  # the values are kept for rollbacks
    brood("snapshot", "save", backup, "--plain-secrets")
