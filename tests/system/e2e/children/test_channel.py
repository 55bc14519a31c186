"""The channel's socket path, and calls from one child to another."""

import concurrent.futures
import json
import os
import signal
import socket
import sys

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.children.test_messages import call, call_group, speaker, wait_heard

# It uses the socket path, and no library.
COUNTER = """
import json, os, socket
channel = socket.socket(socket.AF_UNIX)
channel.connect(os.environ["BROOD_CHANNEL_SOCKET"])
total = 0
for line in map(json.loads, filter(bytes.strip, channel.makefile("rb"))):
    if line["type"] == "end_handoff":
        total = line["state"]
    elif "id" in line:
        total += line["body"] if isinstance(line.get("body"), int) else 0
        reply = {"type": "reply", "id": line["id"], "body": total, "state": total}
        channel.sendall(json.dumps(reply).encode() + b"\\n")
"""
# Like npm, this stays the program's parent and does not pass descriptor 3 on.
LAUNCHER = ["/bin/sh", "-c", 'exec 3<&-; "$@"; exit', "launcher"]
# Connects only when a line is waiting in the descriptor.
LATE_COUNTER = "import select; select.select([3], [], [])\n" + COUNTER
# Makes the call that a message describes, and replies with the result.
RELAY = """
import json, os
for text in filter(str.strip, open(3)):
    line = json.loads(text)
    if line["type"] == "message":
        out = {"type": "call", "id": line["id"], **line["body"]}
        if "size" in out: out["body"] = "x" * out.pop("size")
    else:
        out = {"type": "reply" if line["type"] == "result" else "restart", "id": line["id"]}
        out["body"] = line
    os.write(3, json.dumps(out).encode() + b"\\n")
"""


def python(name, source, launcher=(), **fields):
    command = [*launcher, sys.executable, "-c", source]
    return {"name": name, "command": command, "channel": True, **fields}


@pytest.mark.cluster(servers=1, agents=1)
def test_the_socket_path_admits_only_the_child_and_outlives_the_agent(cluster):
    cluster.put(python("late", LATE_COUNTER))
    cluster.put(python("launched", COUNTER, LAUNCHER))
    cluster.put(speaker("in-c", command=[*LAUNCHER, f"{cluster.build}/examples/hello"]))
    with socket.socket(socket.AF_UNIX) as stranger:
        stranger.settimeout(30)
        stranger.connect(f"{cluster.data}/agent-n1/channel/node.sock")
        assert stranger.recv(1) == b"", "what another process reads"

    def expect_totals(total):
        assert [call(cluster, name, 1) for name in ("late", "launched")] == [total] * 2
        assert call(cluster, "in-c", 1)["name"] == "in-c", "the reply through libbrood"

    expect_totals(1)
    for total, (unit, number) in enumerate(
        [("warden-n1", signal.SIGHUP), ("agent-n1", signal.SIGKILL)], 2
    ):
        former = cluster.pid("agent-n1")
        cluster.kill(unit, number)
        wait_until("a new agent runs", lambda: cluster.pid("agent-n1") not in (None, former))
        expect_totals(total)


@pytest.mark.root
@pytest.mark.cluster(servers=1, agents=1)
def test_the_socket_path_works_for_another_user_and_in_a_sandbox(cluster):
    for directory in (cluster.directory, cluster.data):
        os.chmod(directory, 0o755)
    sandbox = {"private_tmp": True, "read_only": ["/"]}
    for name, fields in (("plain", {}), ("confined", {"sandbox": sandbox})):
        cluster.put(python(name, COUNTER, LAUNCHER, user="nobody", **fields))
        assert call(cluster, name, 7) == 7, f"the reply of {name}"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_child_calls_only_the_names_that_its_spec_lists(cluster):
    for application in ("shop", "bank"):
        cluster.api("PUT", f"/v1/applications/{application}", {}, (201,))
    cluster.api(
        "PUT",
        "/v1/services/room",
        python(
            "room", COUNTER, count="on_demand", application="shop", on_demand={"key_pattern": ".+"}
        ),
        (200, 201, 202),
    )
    cluster.put(python("ledger", COUNTER, application="bank"))

    rule = {"right": "deploy", "scope": "application:shop", "users": ["root"]}
    token = cluster.api("POST", "/v1/tokens", {"name": "shop", "rules": [rule]}, (201,))
    as_shop = {"Authorization": f"Bearer {token['secret']}"}

    def relay(*names):
        return python("relay", RELAY, application="shop", may_call=names)

    for name in ("bank/ledger", "bank/unused"):
        problem = cluster.put(relay(name), status=(403,), headers=as_shop)
        assert problem["field"] == "/may_call", "the refused field"
    cluster.put(relay("a/b/c"), status=(400,))
    cluster.put(dict(relay("room"), channel=False), status=(400,))
    cluster.put(relay("room", "ledger"), headers=as_shop)

    def result(**line):
        found = call(cluster, "relay", {"timeout_ms": 60000, "body": 1, **line})
        return found.get("body") or (found["error"]["code"], found["error"]["delivered"])

    large = 2**53 + 1
    assert result(to="room", key="a&b é", body=large) == large, "the first reply"
    assert result(to="room", key="a&b é") == large + 1, "the second reply"
    assert result(to="room", key="a") == 1, "the reply for another key"
    for line, code in (
        ({"to": "ledger"}, "forbidden"),  # the entry means shop/ledger
        ({"to": "relay"}, "forbidden"),
        ({"to": "nobody"}, "not_found"),
        ({}, "invalid"),
        ({"to": "room", "key": 1}, "invalid"),
        ({"to": "room", "key": "a", "timeout_ms": -1}, "invalid"),
        ({"to": "room", "key": "a", "size": 65536}, "too_large"),
        ({"to": "room", "key": "a", "size": 100000}, "too_large"),
    ):
        assert result(**line) == (code, "no"), json.dumps(line)
    cluster.put(relay("bank/ledger"))
    assert result(to="ledger") == 1, "the reply from another application"
    assert result(to="room", key="a") == ("forbidden", "no"), "a name that was removed"
    assert result(to="room/a") == ("forbidden", "no"), "the same worker by its name"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_node_relays_calls_only_for_its_current_assignments(cluster):
    cluster.put(python("own", COUNTER, may_call=["own"]))
    now = cluster.child("own")["epoch"]
    for node, epoch, status in (("n1", now, 200), ("n2", now, 409), ("n1", now - 1, 409)):
        query = f"from=own&to=own&epoch={epoch}&timeout_ms=60000"
        cluster.api("POST", f"/v1/agents/{node}/call?{query}", "1", (status,))


@pytest.mark.cluster(servers=1, agents=1)
def test_the_socket_path_works_with_a_long_data_directory(cluster):
    agent = cluster.programs["agent-n2"] = cluster.new_agent("n2")
    agent.arguments[agent.arguments.index("--data-dir") + 1] += "x" * 100
    agent.start()
    source = "import os; print(os.environ['BROOD_CHANNEL_SOCKET'], flush=True)\n" + COUNTER
    cluster.api("POST", "/v1/nodes/n1/drain", status=(200, 202))
    cluster.put(python("far", source, LAUNCHER))
    assert call(cluster, "far", 7) == 7, "the reply"
    path = wait_until("it logs the path", lambda: cluster.get("/v1/children/far/logs").text)
    os.unlink(path.split()[-1].removesuffix("/channel/node.sock"))


@pytest.mark.cluster(servers=1, agents=1)
def test_a_stop_without_a_handoff_lets_calls_finish(cluster):
    cluster.put(speaker("web"))
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(call, cluster, "web", {"do": "late", "ms": 1500})
        wait_heard(cluster, "web", "late")
        cluster.api("POST", "/v1/children/web/stop?wait=stopped")
        assert pending.result() == "late", "the reply"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_surge_replica_of_a_child_that_hands_off_gets_no_calls(cluster):
    spec = python("web", COUNTER, count=1, update={"start_first": True}, handoff_timeout_ms=5000)
    cluster.apply([spec], update={"stable_ms": 0})
    cluster.wait_all_running(1)
    never_ready = {"type": "notify", "timeout_ms": 600000}
    cluster.apply([dict(spec, env={"V": "2"}, ready=never_ready)])
    wait_until("the surge replica exists", lambda: len(cluster.children()) == 2)
    assert list(call_group(cluster, "web", 1, 5000)) == ["web-0"], "the recipients"
    call(cluster, "web-0.next", 1, status=(409,))


# Calls web without a pause, with two calls in progress at all times, and logs the results.
CALLER = """
import itertools, json, os, sys
ids = itertools.count(1)
def call():
    line = dict(type="call", id=next(ids), to="web", timeout_ms=600000)
    os.write(3, json.dumps(dict(line, body=json.loads(sys.argv[1]))).encode() + b"\\n")
call(), call()
for text in filter(str.strip, open(3)):
    print(text, end="", flush=True)
    call()
"""


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=1, lease_ms=60000)
@pytest.mark.parametrize("callee", ["late", "silent"])
def test_a_childs_own_calls_get_their_results_in_a_restart_of_the_agent(cluster, callee):
    def results():
        lines = cluster.get("/v1/children/caller/logs?tail=10000").text.splitlines()
        return [json.loads(line) for line in lines if '"result"' in line]

    cluster.put(speaker("web", shutdown_ms=5000))  # its stop waits that long for the calls
    spec = python("caller", CALLER, may_call=["web"])
    spec["command"].append(json.dumps({"do": callee, "ms": 100}))
    cluster.put(spec)
    wait_heard(cluster, "web", callee, 2)
    former = cluster.kill("agent-n1", signal.SIGTERM)
    wait_until("a new agent runs", lambda: cluster.pid("agent-n1") not in (None, former))
    before = wait_until("there are results", results)
    if callee == "silent":
        assert before[0]["error"]["delivered"] == "unknown", "the abandoned call"
        return
    ids = set(range(1, len(before) + 5))
    wait_until("no result is missing", lambda: ids <= {result["id"] for result in results()})
    assert [result for result in results() if "error" in result] == [], "the failures"
