"""Every command that takes a name is run with SERVICE/KEY, while the worker is awake and asleep."""

import hashlib
import re
import urllib.parse

import pytest

from tests.lib.harness import ROOT
from tests.lib.managed import ManagedCluster
from tests.system.e2e.deploy.test_keys import output

# Replies with its state. Any body but null replaces that state first.
PROGRAM = """
import json, os, signal
signal.signal(signal.SIGHUP, signal.SIG_IGN)
print("started", flush=True)
open(os.path.expandvars("$BROOD_DATA_DIR/$BROOD_EPOCH"), "w").close()
state = None
for message in map(json.loads, filter(str.strip, open(3))):
    state = message.get("state") or message.get("body") or state
    if "id" in message:
        reply = {"type": "reply", "id": message["id"], "body": state, "state": state}
        os.write(3, json.dumps(reply).encode() + b"\\n")
"""
SERVICE = {
    "count": "on_demand",
    "command": ["/usr/bin/python3", "-Sc", PROGRAM],
    "channel": True,
    "handoff_timeout": "0s",
    "ready": {
        "type": "command",
        "command": ["test", "-e", "${BROOD_DATA_DIR}/${BROOD_EPOCH}"],
    },
    "reload": {"signal": "SIGHUP"},
    "on_demand": {"key_pattern": ".+"},
}
AWAKE, ASLEEP, DELETED = "awake", "asleep", "deleted"
IN_USE = "'{}' may still use its files"

# The command: its arguments, the text that it prints if the worker is awake and if it is asleep,
# and the worker's condition afterwards, if that changes. "{}" stands for the name.
WORKS = {
    "call": ("{} null --timeout 60s", "7", "7", AWAKE),
    "cp": ("- {}:note", "{}: standard input copied", "{}: standard input copied", AWAKE),
    "files cp": ("{0} {0} --replace", "{}: files stored", "{}: files stored", None),
    "files get": ("{} {file}", "{}: files downloaded", "{}: files downloaded", None),
    "files ls": ("{}", "VERSION", "VERSION", None),
    "files put": ("{} {file} --replace", "{}: files stored", "{}: files stored", None),
    "files restore": ("{} {version}", "{}: ", "{}: ", None),
    "child inbox": ("{} --retry all", "{}: 0 messages", "{}: 0 messages", None),
    "child move": ("{}", "{}: running", "{}: running", AWAKE),
    "child send": ("{} null --timeout 60s", "{}: sent", "{}: sent", AWAKE),
    "child signal": ("{} HUP", "{}: SIGHUP sent", "{}: SIGHUP sent", AWAKE),
    "state rm": ("{}", "{}: state deleted", "{}: state deleted", None),
    "state set": ("{} 7", "{}: state replaced", "{}: state replaced", None),
    "state show": ("{}", "7", "7", None),
    "events": ("{}", "{}", "{}", None),
    "exec": ("{} --no-stdin -- printenv BROOD_NAME", "{}", "{}", AWAKE),
    "job dismiss": ("{}", "{}: dismissed", "{}: dismissed", None),
    "job runs": ("{}", "RUN", "RUN", None),
    "logs": ("{}", "started", "started", None),
    "name group join": ("team {}", "{} is in team", "{} is in team", None),
    "name group leave": ("team {}", "{} has left team", "{} has left team", None),
    "name show": ("{}", "{}", "{}", None),
    "node data rm": ("{node} {}", IN_USE, IN_USE, None),
    "ps": ("{}", "{}  running", "{}  asleep", None),
    "ls": ("{}", "{}  running", "{}  asleep", None),
    "reload": ("{}", "{}: reloaded", "{}: reloaded", AWAKE),
    "restart": ("{}", "{}: running", "{}: asleep", None),
    "rm": ("{} --purge", "{}: removed", "{}: removed", DELETED),
    "show": ("{}", "{}\nstate         running", "{}\nstate         asleep", None),
    "start": ("{}", "{}: running", "{}: running", AWAKE),
    "status": ("{}", "", "", None),
    "stop": ("{}", "{}: asleep", "{}: asleep", ASLEEP),
    "top": ("{} --timeout 10s", "{}", "", None),
}
# These apply to whole workloads, to jobs or to registered names, and refuse a worker.
REFUSES = {
    "diff": "{}",
    "export": "{}",
    "history": "{}",
    "job next": "{}",
    "job pause": "{}",
    "job resume": "{}",
    "job trigger": "{}",
    "name register": "{} 127.0.0.1",
    "name rm": "{}",
    "node stop-process": "{}",
    "rollback": "{}",
    "rollout abort": "{}",
    "rollout pause": "{}",
    "rollout promote": "{}",
    "rollout resume": "{}",
    "rollout watch": "{}",
    "run": "{} -- true",
    "scale": "{} 2",
    "secret ls": "{}",
    "secret rm": "{} PASSWORD",
    "secret set": "{} PASSWORD",
}
# In these, NAME is not the name of a child.
OTHER_NAMES = {"cluster tls cert", "token create", "token rm", "token show"}

pytestmark = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)


def commands_with_a_name():
    source = "".join(path.read_text() for path in ROOT.glob("cli/commands/*.c"))
    rows = re.findall(r'\.name = "([^"]+)",[^{}]*?\.usage = "([^"]*)"', source)
    return {name for name, usage in rows if re.search(r"\b(NAME|SERVICE)\b", usage)}


@pytest.mark.parametrize("condition", [AWAKE, ASLEEP])
@pytest.mark.parametrize("key", ["ann@example.com", 'a/b,c+"d"%41'], ids=["e-mail", "odd"])
def test_every_command_takes_and_prints_the_name_of_a_key(cluster, key, condition, tmp_path):
    name, digest = f"room/{key}", hashlib.sha256(key.encode()).hexdigest()[:16]
    path = "/v1/services/room/keys/" + urllib.parse.quote(key, safe="")

    def run(command, arguments):
        node = cluster.api("GET", path)["node"]
        version = cluster.child(name)["files"]["versions"][0]["number"] if "{v" in arguments else 0
        values = {"node": node, "version": version, "file": tmp_path / "files.tar.zst"}
        words = [word.format(name, **values) for word in arguments.split()]
        done = cluster.run(*command.split(), *words, stdin="value")
        assert digest not in done.stdout + done.stderr, done
        return done

    def present_condition():
        response = cluster.get(path)
        if response.status == 404:
            return DELETED
        return ASLEEP if response.json["asleep"] else AWAKE

    def prepare():
        if cluster.get(path + "/state").status == 404 or present_condition() != condition:
            cluster.api("POST", path + "/call?timeout_ms=60000", b"7")
        output(cluster, f"{'start' if condition == AWAKE else 'stop'} {name}")

    assert sorted(commands_with_a_name() ^ {*WORKS, *REFUSES, *OTHER_NAMES}) == []
    cluster.api("PUT", "/v1/services/room?wait", SERVICE)
    for command, (arguments, if_awake, if_asleep, afterwards) in WORKS.items():
        prepare()
        expected = if_awake if condition == AWAKE else if_asleep
        done = run(command, arguments)
        assert (done.returncode != 0) == (expected == IN_USE), done
        assert expected.format(name) in done.stdout + done.stderr, done
        assert present_condition() == (afterwards or condition), done
    for command, arguments in REFUSES.items():
        done = run(command, arguments)
        assert done.returncode != 0 and name in done.stderr, done
    lists = (
        "ps room",
        "ps room -o wide",
        "ps room -o name",
        "ps --prefix ro",
        "ps --prefix room/a",
    )
    for command in (*lists, "events room", "logs room"):
        assert name in run(command, "").stdout, command
    assert "on demand: " in run("ps --application room", "").stdout
    assert name in run("complete show room/a", "").stdout
    assert present_condition() == condition


def test_an_unknown_key_is_not_found(cluster, tmp_path):
    cluster.api("PUT", "/v1/services/room?wait", SERVICE)
    creates = {"call", "files put", "child send", "state set", "start"}
    for command in WORKS.keys() - creates - {"events", "node data rm"}:
        arguments = WORKS[command][0].format("room/nobody", file=tmp_path / "f", version=1)
        done = cluster.run(*command.split(), *arguments.split())
        assert done.returncode == 3 and "nobody" in done.stderr, done
    assert output(cluster, "ps room -o name") == ""
