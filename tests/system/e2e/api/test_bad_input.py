"""Invalid input returns a problem document that names the field, and changes or crashes nothing."""

import json
import random
import socket

import pytest

from tests.lib.harness import DEADLINE_S, wait_until

pytestmark = pytest.mark.sanitized

GOOD = {"name": "x", "command": ["/bin/true"]}


def with_fields(**fields):
    return dict(GOOD, **fields)


DEEP = "[" * 5000 + "]" * 5000

# (what, method, path, body, headers, status, code, field or None where none is to blame, word of
# the detail)
BODIES = [
    ("an empty body", "", None, "invalid", None),
    ("not JSON", "hello", "", "invalid", None),
    ("JSON that breaks off", '{"name":"x","command":["/bin/true"', "", "invalid", None),
    ("something after the JSON", '{"name":"x","command":["/bin/true"]} {}', "", "invalid", None),
    ("an array", "[]", "", "invalid", None),
    ("null", "null", "", "invalid", None),
    ("deep nesting", '{"name":"x","command":' + DEEP + "}", None, "invalid", None),
    ("deep nesting in an unknown field", '{"a":' * 2000 + "1" + "}" * 2000, None, "invalid", None),
    (
        "bytes that are not UTF-8",
        b'{"name":"x","command":["/bin/\xff\xfe"]}',
        None,
        "invalid",
        None,
    ),
    ("a zero byte in a string", '{"name":"x","command":["/bin/a\\u0000b"]}', None, "invalid", None),
    ("a name in the body that is not the path's", with_fields(name="y"), "/name", "invalid", None),
    ("an unknown field", with_fields(comand=["/bin/true"]), "/comand", "invalid", "command"),
    (
        "an unknown field inside",
        with_fields(backoff={"inital_ms": 5}),
        "/backoff/inital_ms",
        "invalid",
        "initial_ms",
    ),
    ("no command", {"name": "x"}, "/command", "invalid", None),
    ("an empty command", with_fields(command=[]), "/command", "invalid", None),
    ("an empty program", with_fields(command=[""]), "/command/0", "invalid", None),
    ("a command with an open quote", with_fields(command="echo 'a"), "/command", "invalid", None),
    (
        "an argument that is a list",
        with_fields(command=["/bin/true", [5]]),
        "/command/1",
        "invalid",
        None,
    ),
    ("an env value that is a list", with_fields(env={"A": [5]}), "/env/A", "invalid", None),
    (
        "a time zone that does not exist",
        with_fields(schedule={"cron": "@daily", "time_zone": "Mars/Base"}),
        "/schedule/time_zone",
        "invalid",
        None,
    ),
    ("an env key with =", with_fields(env={"A=B": "c"}), "/env/A=B", "invalid", None),
    (
        "a pointer with characters to escape",
        with_fields(env={"a/b~c": [5]}),
        "/env/a~1b~0c",
        "invalid",
        None,
    ),
    ("env that is a list", with_fields(env=["A=b"]), "/env", "invalid", None),
    ("a number that is a string", with_fields(shutdown_ms="5000"), "/shutdown_ms", "invalid", None),
    ("a fraction", with_fields(shutdown_ms=1.5), "/shutdown_ms", "invalid", None),
    ("a number below its range", with_fields(shutdown_ms=-2), "/shutdown_ms", "invalid", None),
    (
        "a huge number",
        '{"name":"x","command":["/bin/true"],"shutdown_ms":99999999999999999999999}',
        "/shutdown_ms",
        "invalid",
        None,
    ),
    (
        "an infinite number",
        '{"name":"x","command":["/bin/true"],"shutdown_ms":1e999}',
        None,
        "invalid",
        None,
    ),
    (
        "a negative count",
        with_fields(restart_limit={"max": -1}),
        "/restart_limit/max",
        "invalid",
        None,
    ),
    (
        "a huge count",
        with_fields(restart_limit={"max": 2**40}),
        "/restart_limit/max",
        "invalid",
        None,
    ),
    (
        "a memory limit in which nothing fits",
        with_fields(limits={"memory_bytes": 4096}),
        "/limits/memory_bytes",
        "invalid",
        None,
    ),
    (
        "a limit of no processor time",
        with_fields(limits={"cpu_millis": 0}),
        "/limits/cpu_millis",
        "invalid",
        None,
    ),
    ("a limit of no processes", with_fields(limits={"pids": 0}), "/limits/pids", "invalid", None),
    (
        "a size with a unit",
        with_fields(limits={"memory_bytes": "256MiB"}),
        "/limits/memory_bytes",
        "invalid",
        None,
    ),
    (
        "a time to hand over below zero",
        with_fields(channel=True, handoff_timeout_ms=-1),
        "/handoff_timeout_ms",
        "invalid",
        "between 0",
    ),
    (
        "a factor that shrinks",
        with_fields(backoff={"factor": -1}),
        "/backoff/factor",
        "invalid",
        None,
    ),
    ("too many retries", with_fields(retries=101), "/retries", "invalid", None),
    ("a negative delay", with_fields(stop_delay_ms=-1), "/stop_delay_ms", "invalid", None),
    *(
        (
            f"a text with a bad {key}",
            with_fields(artifacts=[{"text": "a", "to": "a", key: value}]),
            f"/artifacts/0/{key}",
            "invalid",
            None,
        )
        for key, value in (
            ("to", None),
            ("unpack", True),
            ("sha256", "0" * 64),
            ("text", "a" * 65537),
        )
    ),
    ("an unknown policy", with_fields(restart="sometimes"), "/restart", "invalid", "permanent"),
    ("an unknown signal", with_fields(stop_signal="SIGNOTHING"), "/stop_signal", "invalid", None),
    ("a relative directory", with_fields(cwd="srv"), "/cwd", "invalid", None),
    ("a umask that is not octal", with_fields(umask="0999"), "/umask", "invalid", None),
    ("a port above 65535", with_fields(ports={"http": 70000}), "/ports/http", "invalid", None),
    ("a bad port label", with_fields(ports={"HT TP": 0}), None, "invalid", None),
    ("a bad group", with_fields(groups=["A B"]), "/groups/0", "invalid", None),
    (
        "a constraint that does not parse",
        with_fields(placement={"require": ["zone = = a"]}),
        "/placement/require/0",
        "invalid",
        None,
    ),
    (
        "a target that is no name",
        with_fields(placement={"same_node_as": "group:db"}),
        "/placement/same_node_as",
        "invalid",
        None,
    ),
    (
        "an unknown strategy",
        with_fields(placement={"strategy": "roulette"}),
        "/placement/strategy",
        "invalid",
        None,
    ),
    (
        "an application with a bad name",
        with_fields(application="Shop!"),
        "/application",
        "invalid",
        None,
    ),
    (
        "too many arguments",
        with_fields(command=["/bin/true"] + ["x"] * 5000),
        "/command",
        "invalid",
        None,
    ),
    (
        "a text that is too long",
        with_fields(meta={"note": "x" * 5000}),
        "/meta/note",
        "invalid",
        None,
    ),
    (
        "a readiness of an unknown type",
        with_fields(ready={"type": "psychic"}),
        "/ready/type",
        "invalid",
        None,
    ),
    (
        "readiness by HTTP without a port",
        with_fields(ready={"type": "http"}),
        "/ready/port",
        "invalid",
        None,
    ),
    (
        "readiness at a label that there is not",
        with_fields(ready={"type": "tcp", "port": "web"}),
        "/ready/port",
        "invalid",
        None,
    ),
    (
        "readiness at port 70000",
        with_fields(ready={"type": "tcp", "port": 70000}),
        "/ready/port",
        "invalid",
        None,
    ),
    (
        "readiness without patience",
        with_fields(ready={"type": "notify", "timeout_ms": 0}),
        "/ready/timeout_ms",
        "invalid",
        None,
    ),
    (
        "a path for a readiness that has none",
        with_fields(ready={"type": "notify", "path": "/x"}),
        "/ready/path",
        "invalid",
        None,
    ),
    (
        "readiness by a command that is missing",
        with_fields(ready={"type": "command"}),
        "/ready/command",
        "invalid",
        None,
    ),
    (
        "readiness at a host with a line end",
        with_fields(ready={"type": "http", "port": 80, "headers": {"Host": "a\r\nb"}}),
        "/ready/headers/Host",
        "invalid",
        None,
    ),
    (
        "health with a start period of less than nothing",
        with_fields(health={"port": 80, "start_period_ms": -1}),
        "/health/start_period_ms",
        "invalid",
        None,
    ),
    (
        "health at a path with a line end",
        with_fields(health={"port": 80, "path": "/a\r\nHost: b"}),
        "/health/path",
        "invalid",
        None,
    ),
    (
        "health by a command that is missing",
        with_fields(health={"type": "command"}),
        "/health/command",
        "invalid",
        None,
    ),
    (
        "health without end",
        with_fields(health={"port": 80, "interval_ms": 1}),
        "/health/interval_ms",
        "invalid",
        None,
    ),
    (
        "health that never fails",
        with_fields(health={"port": 80, "failures": 0}),
        "/health/failures",
        "invalid",
        None,
    ),
    ("a channel that is a word", with_fields(channel="yes"), "/channel", "invalid", None),
    ("an object for a text", with_fields(cwd={}), "/cwd", "invalid", None),
]

ROUTES = [
    ("an unknown route", "GET", "/v1/nothing", None, {}, 404, "not_found"),
    (
        "an unknown route below a known one",
        "GET",
        "/v1/children/x/nothing",
        None,
        {},
        404,
        "not_found",
    ),
    ("a route without its version", "GET", "/children", None, {}, 404, "not_found"),
    ("a wrong method", "PATCH", "/v1/children/x", GOOD, {}, 405, "not_allowed"),
    ("a wrong method on a list", "DELETE", "/v1/children", None, {}, 405, "not_allowed"),
    (
        "another content type",
        "PUT",
        "/v1/children/x",
        "name: x",
        {"Content-Type": "text/plain"},
        415,
        "unsupported",
    ),
    ("a body past the limit", "PUT", "/v1/children/x", " " * (2 << 20), {}, 413, "too_large"),
    (
        "a name with capital letters",
        "PUT",
        "/v1/children/Web",
        dict(GOOD, name="Web"),
        {},
        400,
        "invalid",
    ),
    (
        "a name that is too long",
        "PUT",
        "/v1/children/" + "a" * 64,
        dict(GOOD, name="a" * 64),
        {},
        400,
        "invalid",
    ),
    ("a name that climbs", "PUT", "/v1/children/..%2f..%2fetc", GOOD, {}, 400, "invalid"),
    ("a name with a zero byte", "PUT", "/v1/children/a%00b", GOOD, {}, 400, "invalid"),
    ("an unknown child", "GET", "/v1/children/nobody", None, {}, 404, "not_found"),
    ("an unknown child to stop", "POST", "/v1/children/nobody/stop", None, {}, 404, "not_found"),
    ("an unknown node", "GET", "/v1/nodes/nobody", None, {}, 404, "not_found"),
    (
        "an unknown application",
        "POST",
        "/v1/applications/nobody/children",
        GOOD,
        {},
        404,
        "not_found",
    ),
    (
        "an application without its document",
        "PUT",
        "/v1/applications/default",
        None,
        {},
        400,
        "invalid",
    ),
    (
        "a strategy that there is not",
        "PUT",
        "/v1/applications/s",
        {"strategy": "one_for_none"},
        {},
        400,
        "invalid",
    ),
    (
        "more restarts than are counted",
        "PUT",
        "/v1/applications/s",
        {"max_restarts": 1001},
        {},
        400,
        "invalid",
    ),
    (
        "a window without restarts",
        "PUT",
        "/v1/applications/s",
        {"max_seconds": 5},
        {},
        400,
        "invalid",
    ),
    (
        "a window of no time",
        "PUT",
        "/v1/applications/s",
        {"max_restarts": 3, "max_seconds": 0},
        {},
        400,
        "invalid",
    ),
    (
        "a limit that does nothing",
        "PUT",
        "/v1/applications/s",
        {"max_restarts": 3, "on_limit": "ignore"},
        {},
        400,
        "invalid",
    ),
    ("a limit that is no number", "GET", "/v1/children?limit=many", None, {}, 400, "invalid"),
    ("an index that is no number", "GET", "/v1/children?index=-1", None, {}, 400, "invalid"),
    ("a state that there is not", "GET", "/v1/children?state=happy", None, {}, 400, "invalid"),
    ("a wait for what there is not", "PUT", "/v1/children/x?wait=happy", GOOD, {}, 400, "invalid"),
    (
        "If-Match that is no tag",
        "PUT",
        "/v1/children/x",
        GOOD,
        {"If-Match": '"many"'},
        (400, 412),
        None,
    ),
    ("a manifest of nothing", "POST", "/v1/apply", {"childs": []}, {}, 400, "invalid"),
    (
        "a manifest with a name twice",
        "POST",
        "/v1/apply",
        {"children": [GOOD, GOOD]},
        {},
        400,
        "invalid",
    ),
    (
        "a manifest with a huge count",
        "POST",
        "/v1/apply",
        {"children": [dict(GOOD, count=2000000000)]},
        {},
        400,
        "invalid",
    ),
    (
        "a manifest of too many",
        "POST",
        "/v1/apply",
        {"children": [dict(GOOD, name=f"m{i}") for i in range(1001)]},
        {},
        (400, 409),
        None,
    ),
    (
        "a move to an unknown node",
        "POST",
        "/v1/children/there/move",
        {"node": "nobody"},
        {},
        (400, 404, 409),
        None,
    ),
    (
        "an unknown signal",
        "POST",
        "/v1/children/there/signal",
        {"signal": "SIGNOTHING"},
        {},
        400,
        "invalid",
    ),
    (
        "a signal of another type",
        "POST",
        "/v1/children/there/signal",
        {"signal": 15},
        {},
        400,
        "invalid",
    ),
    (
        "a drain with a bad deadline",
        "POST",
        "/v1/nodes/n1/drain",
        {"deadline_ms": "soon"},
        {},
        400,
        "invalid",
    ),
    (
        "a patch of what cannot be patched",
        "PATCH",
        "/v1/nodes/n1",
        {"state": "ready"},
        {},
        400,
        "invalid",
    ),
    (
        "a registered name without an address",
        "PUT",
        "/v1/names/x",
        {"ttl_ms": 5000},
        {},
        400,
        "invalid",
    ),
    (
        "a registered name that lives too short",
        "PUT",
        "/v1/names/x",
        {"address": "a", "ttl_ms": 5},
        {},
        400,
        "invalid",
    ),
    (
        "a registered name with a port that is none",
        "PUT",
        "/v1/names/x",
        {"address": "a", "ports": {"http": 0}},
        {},
        400,
        "invalid",
    ),
    (
        "a registered name with capital letters",
        "PUT",
        "/v1/names/Web",
        {"address": "a"},
        {},
        400,
        "invalid",
    ),
    ("a name that a child has", "PUT", "/v1/names/there", {"address": "a"}, {}, 409, "exists"),
    ("a child's name given up", "DELETE", "/v1/names/there", None, {}, 409, "conflict"),
    ("a rebalance with something", "POST", "/v1/rebalance", {"now": True}, {}, 400, "invalid"),
    ("an unknown setting", "PATCH", "/v1/cluster", {"lease": 5}, {}, 400, "invalid"),
    (
        "a rebalance policy that there is not",
        "PATCH",
        "/v1/cluster",
        {"rebalance": "often"},
        {},
        400,
        "invalid",
    ),
    ("a message that is not JSON", "POST", "/v1/names/there/messages", "hello", {}, 400, "invalid"),
    ("a call without a message", "POST", "/v1/names/there/call", None, {}, 400, "invalid"),
    (
        "a message whose brackets are never closed",
        "POST",
        "/v1/names/there/messages",
        "[" * 60000,
        {},
        400,
        "invalid",
    ),
    (
        "a message past its limit",
        "POST",
        "/v1/names/there/messages",
        '"' + "x" * 65536 + '"',
        {},
        413,
        "too_large",
    ),
    (
        "a message to a child without a channel",
        "POST",
        "/v1/names/there/messages",
        "1",
        {},
        409,
        "conflict",
    ),
    ("a call to an unknown name", "POST", "/v1/names/nobody/call", "1", {}, 404, "not_found"),
    ("a call without time", "POST", "/v1/names/there/call?timeout_ms=0", "1", {}, 400, "invalid"),
    (
        "a call with too much time",
        "POST",
        "/v1/names/there/call?timeout_ms=600001",
        "1",
        {},
        400,
        "invalid",
    ),
    (
        "a message that is not JSON to a group",
        "POST",
        "/v1/groups/web/messages",
        "hello",
        {},
        400,
        "invalid",
    ),
    (
        "a call past its limit to a group",
        "POST",
        "/v1/groups/web/call",
        '"' + "x" * 65536 + '"',
        {},
        413,
        "too_large",
    ),
    (
        "an old session of an agent",
        "POST",
        "/v1/agents/n1/lease",
        {"session": 1},
        {},
        409,
        "conflict",
    ),
    (
        "a report of an unknown agent",
        "POST",
        "/v1/agents/nobody/reports",
        {"session": 1, "children": []},
        {},
        (404, 409),
        None,
    ),
]


def check_problem(answer, what):
    assert answer.headers.get("Content-Type", "").startswith(
        "application/problem+json"
    ), f"{what}: not a problem document: {answer.headers.get('Content-Type')} {answer}"
    problem = answer.json
    for field in ("type", "title", "status", "detail", "code", "retryable", "request_id"):
        assert field in problem, f"{what}: the problem document has no {field}: {problem}"
    assert problem["status"] == answer.status, f"{what}: status in the document"
    assert problem["detail"], f"{what}: no detail"
    return problem


def snapshot(cluster):
    applications = cluster.api("GET", "/v1/applications?removed")["items"]
    for application in applications:
        # That of a lone child is computed from steady time, and varies by a millisecond.
        del application["release"]["created_at"]
    return (
        cluster.children(),
        applications,
        [
            {key: node[key] for key in ("name", "labels", "eligible", "state")}
            for node in cluster.nodes()
        ],
    )


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3)
def test_invalid_input_returns_an_error_with_the_field_and_changes_nothing(cluster):
    cluster.put({"name": "there", "command": ["/bin/sleep", "100000"]})
    before = snapshot(cluster)
    pids = [cluster.pid(f"server-{server}") for server in (1, 2, 3)]
    faults = []
    for server in (cluster.leader(), 1 + cluster.leader() % 3):
        for what, body, field, code, word in BODIES:
            for path, prefix, wrap in (
                ("/v1/children/x", "", False),
                ("/v1/apply", "/children/0", True),
            ):
                if wrap and not isinstance(body, dict) or wrap and body.get("name") == "y":
                    continue
                answer = cluster.request(
                    "POST" if wrap else "PUT",
                    path,
                    {"children": [body]} if wrap else body,
                    server=server,
                )
                try:
                    assert answer.status == 400, f"{what} to {path}: status of {answer}"
                    problem = check_problem(answer, what)
                    assert problem["code"] == code, f"{what}: code"
                    if field is not None:
                        assert (problem["field"] or "") == (
                            prefix + field if field else ""
                        ), f"{what} to {path}: field"
                    assert (
                        word is None or word in problem["detail"]
                    ), f"{what}: the detail does not say {word!r}: {problem['detail']}"
                except Exception as error:
                    faults.append(str(error))
        for what, method, path, body, headers, status, code in ROUTES:
            answer = cluster.request(method, path, body, server=server, headers=headers)
            try:
                assert answer.status in (
                    status if isinstance(status, tuple) else (status,)
                ), f"{what}: expected {status}: {answer}"
                problem = check_problem(answer, what)
                assert (
                    code is None or problem["code"] == code
                ), f"{what}: code {problem['code']}, not {code}"
                assert ("Allow" in answer.headers) == (
                    answer.status == 405
                ), f"{what}: Allow, which belongs to 405 alone, with {answer.status}"
            except Exception as error:
                faults.append(str(error))
    assert not faults, f"{len(faults)} answers are wrong:\n    " + "\n    ".join(faults[:40])
    assert snapshot(cluster) == before, "what there is after bad input"
    assert [cluster.pid(f"server-{server}") for server in (1, 2, 3)] == pids


def send_raw(port, data, wait):
    """Sends it; waits a little for an answer, or goes away at once."""
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=0.1) as connection:
            connection.sendall(data)
            if wait:
                connection.shutdown(socket.SHUT_WR)
                connection.recv(65536)
    except OSError:
        pass


@pytest.mark.cluster(servers=3, agents=1)
def test_malformed_http_does_not_crash_a_server(cluster):
    pids = [cluster.pid(f"server-{server}") for server in (1, 2, 3)]
    body = json.dumps(GOOD).encode()
    head = b"PUT /v1/children/x HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n"
    hostile = [
        b"",
        b"\r\n\r\n",
        b"GARBAGE\r\n\r\n",
        b"GET\r\n\r\n",
        b"GET / HTTP/9.9\r\n\r\n",
        b"\0" * 1000,
        b"\x16\x03\x01" + b"\0" * 200,
        head + b"Content-Length: 500\r\n\r\n" + body,  # breaks off in the body
        head + b"Content-Length: 99999999999999999999\r\n\r\n" + body,
        head + b"Content-Length: -1\r\n\r\n" + body,
        head + b"Content-Length: 10\r\nContent-Length: 20\r\n\r\n" + body,
        head + b"Transfer-Encoding: chunked\r\n\r\nzz\r\n" + body,
        head + b"Transfer-Encoding: chunked\r\n\r\nfffffffffffffffff\r\n" + body,
        b"GET /" + b"a" * 100000 + b" HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET / HTTP/1.1\r\n" + b"X-A: b\r\n" * 20000 + b"\r\n",
        b"GET /v1/children?"
        + b"&".join(b"a%d=%%" % i for i in range(500))
        + b" HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET /v1/children/%ff%fe%00 HTTP/1.1\r\nHost: a\r\n\r\n",
        b"GET /v1/events?after=99999999999999999999999 HTTP/1.1\r\nHost: a\r\n\r\n",
    ]
    order = random.Random(11)
    for _ in range(60):
        hostile.append(bytes(order.randrange(256) for _ in range(order.randrange(1, 300))))
        cut = bytearray(head + b"Content-Length: %d\r\n\r\n" % len(body) + body)
        for _ in range(order.randrange(1, 8)):
            cut[order.randrange(len(cut))] = order.randrange(256)
        hostile.append(bytes(cut[: order.randrange(1, len(cut))]))
    for server in (1, 2, 3):
        for data in hostile:
            send_raw(cluster.port + 10 * (server - 1), data, wait=len(data) % 2 == 0)
    wait_until(
        "every server answers",
        lambda: all(
            cluster.get("/livez", server=server, timeout=2).status == 200 for server in (1, 2, 3)
        ),
    )
    assert [cluster.pid(f"server-{server}") for server in (1, 2, 3)] == pids
    cluster.put({"name": "fine", "command": ["/bin/sleep", "100000"]})


@pytest.mark.cluster(servers=1, agents=1)
def test_stalled_clients_do_not_block_other_requests(cluster):
    """Slow senders, slow readers and many that wait: others are answered."""
    stalled = []
    for i in range(300):
        connection = socket.create_connection(("127.0.0.1", cluster.port), timeout=DEADLINE_S)
        if i % 3 == 0:
            connection.sendall(
                b"PUT /v1/children/slow HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\n"
                b"Content-Length: 100\r\n\r\n{"
            )
        elif i % 3 == 1:
            connection.sendall(
                b"GET /v1/children?index=999999&wait_ms=600000 HTTP/1.1\r\nHost: a\r\n\r\n"
            )
        else:
            connection.sendall(b"GET /v1/events HTTP/1.1\r\nHost: a\r\n\r\n")
        stalled.append(connection)
    try:
        child = cluster.put({"name": "quick", "command": ["/bin/sleep", "100000"]})
        assert child["state"] == "running", "a PUT beside 300 that wait"
    finally:
        for connection in stalled:
            connection.close()
    cluster.api("DELETE", "/v1/children/quick?wait=stopped", status=200)
