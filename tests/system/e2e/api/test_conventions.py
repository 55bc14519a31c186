"""Details of the API conventions, tested through both the leader and a follower."""

import concurrent.futures
import http.client
import json
import os

import pytest

from tests.lib.harness import DEADLINE_S, wait_until

pytestmark = pytest.mark.sanitized

SLEEP = ["/bin/sleep", "100000"]
HEADERS = ("X-Brood-Index", "X-Brood-Leader", "X-Brood-Last-Contact-Ms", "X-Request-Id")


def both(cluster):
    leader = cluster.leader()
    return (leader, 1 + leader % 3)


@pytest.mark.cluster(servers=3, agents=1)
def test_responses_have_the_standard_headers_and_obey_preconditions(cluster):
    cluster.put({"name": "c", "command": SLEEP})
    for server in both(cluster):
        for path in (
            "/",
            "/app.js",
            "/openapi.json",
            "/livez",
            "/readyz",
            "/metrics",
            "/v1/nodes",
            "/v1/children/nobody",
            "/v1/nothing",
            "/v1/cluster/self",
        ):
            answer = cluster.get(path, server=server)
            for header in HEADERS:
                assert header in answer.headers, f"{path} has no {header}: {answer}"
        for path, body in (
            ("/v1/children/c", {"command": SLEEP}),
            ("/v1/applications/default", {}),
            ("/v1/nodes/n1", {"eligible": True}),
        ):
            write = "PATCH" if "nodes" in path else "PUT"
            tag = cluster.get(path, server=server).headers["ETag"]
            assert tag, f"{path} has no ETag"
            # The tag of an application does not cover its workloads.
            unchanged = 200 if "applications" in path else 304
            for known in (tag, "W/" + tag, f'"0", {tag}', "*"):
                assert (
                    cluster.get(path, server=server, headers={"If-None-Match": known}).status
                    == unchanged
                ), f"GET {path} with If-None-Match: {known}"
            assert (
                cluster.get(path, server=server, headers={"If-None-Match": '"0"'}).status == 200
            ), f"GET {path} with another tag"
            for condition in ({"If-Match": '"999999"'}, {"If-None-Match": "*"}):
                answer = cluster.request(write, path, body, server=server, headers=condition)
                assert (answer.status, answer.json["code"]) == (
                    412,
                    "precondition",
                ), f"{write} {path} with {condition}"
                kept = [
                    answer.json[kind]
                    for kind in ("child", "application", "node")
                    if kind in answer.json
                ]
                assert len(kept) == 1, f"{write} {path}: the present object in the 412"
                assert answer.headers["ETag"] == f'"{kept[0]["modify_index"]}"'
            for condition in ({"If-Match": tag}, {"If-Match": "*"}):
                answer = cluster.request(
                    write, path + "?dry_run", body, server=server, headers=condition
                )
                assert answer.status == 200, f"{write} {path} with {condition}: {answer}"


@pytest.mark.cluster(servers=3, agents=1)
def test_action_routes_name_unknown_and_invalid_fields(cluster):
    fence = cluster.put({"name": "c", "command": SLEEP})["fence"]
    for server in both(cluster):
        assert cluster.api("POST", "/v1/names/c/check", {"fence": fence}, server=server) == {
            "current": True,
            "fence": fence,
        }
        assert (
            cluster.api("POST", "/v1/names/c/check", {"fence": fence - 1}, server=server)["current"]
            is False
        ), "check of an old fence"
        for body, field in (
            ({}, "/fence"),
            ({"fenc": 1}, "/fenc"),
            ({"fence": "1"}, "/fence"),
            ({"fence": -1}, "/fence"),
            ({"fence": 1.5}, "/fence"),
            ({"fence": fence, "x": 1}, "/x"),
            ([], ""),
        ):
            problem = cluster.api("POST", "/v1/names/c/check", body, status=400, server=server)
            assert (problem["code"], problem["field"]) == ("invalid", field), f"check with {body}"
        cluster.api("POST", "/v1/names/nobody/check", {"fence": 1}, status=404, server=server)
        assert (
            cluster.api("POST", "/v1/cluster/transfer", {"to": 3}, status=400, server=server)[
                "code"
            ]
            == "invalid"
        ), "transfer with a body"
        for labels, field in (
            ({"BAD KEY": "x"}, "/labels/BAD KEY"),
            ({"": "x"}, "/labels/"),
            ({"a": "x" * 256}, "/labels/a"),
            ({f"l{i}": "" for i in range(65)}, "/labels"),
        ):
            problem = cluster.api(
                "PATCH", "/v1/nodes/n1", {"labels": labels}, status=400, server=server
            )
            assert (problem["code"], problem["field"]) == (
                "invalid",
                field,
            ), f"labels {str(labels)[:40]}"
        for topic, status in (
            ("rollout", 200),
            ("child,node,cluster,rollout", 200),
            ("", 200),
            ("weather", 400),
        ):
            assert (
                cluster.get(f"/v1/events?follow=false&topic={topic}", server=server).status
                == status
            ), f"topic={topic}"


@pytest.mark.cluster(servers=3, agents=1)
def test_a_head_response_has_no_body(cluster):
    """So that the next answer on the connection is not taken for the body that was not to come."""
    cluster.put({"name": "c", "command": ["/bin/sh", "-c", "echo hello; exec sleep 100000"]})
    wait_until("it has output", lambda: "hello" in cluster.get("/v1/children/c/logs").text)
    for server in both(cluster):
        host, port = cluster.address(server).split(":")
        for path in (
            "/v1/events?follow=false",
            "/v1/events",
            "/v1/children/c/logs",
            "/v1/children/c/logs?follow",
            "/v1/children",
            "/v1/children/nobody",
            "/livez",
            "/",
        ):
            connection = http.client.HTTPConnection(host, int(port), timeout=DEADLINE_S)
            try:
                for method in ("HEAD", "GET"):
                    connection.request(method, path if method == "HEAD" else "/livez")
                    response = connection.getresponse()
                    body = response.read()
                    assert (response.status, body) == (
                        ((404 if "nobody" in path else 200), b"")
                        if method == "HEAD"
                        else (200, b"ok\n")
                    ), f"{method} after HEAD {path}"
                    assert (
                        "X-Request-Id" in response.headers
                    ), f"{method} {path} has no X-Request-Id"
            finally:
                connection.close()


@pytest.mark.cluster(servers=3, agents=1)
def test_a_manifest_makes_the_application_that_it_names(cluster):
    manifest = {"application": "shop", "children": [{"name": "web", "count": 2, "command": SLEEP}]}
    for server in both(cluster):
        cluster.api("GET", "/v1/applications/shop", status=404, server=server)
        plan = cluster.api("POST", "/v1/apply?dry_run", manifest, server=server)["plan"]
        assert [(step["name"], step["action"]) for step in plan] == [("web", "create")]
        cluster.api("GET", "/v1/applications/shop", status=404, server=server)
        cluster.api("POST", "/v1/apply", manifest, server=server)
        cluster.api("PUT", "/v1/applications/shop", {"max_children": 3}, server=server)
        cluster.api("POST", "/v1/apply", manifest, server=server)
        assert (
            cluster.api("GET", "/v1/applications/shop", server=server)["max_children"] == 3
        ), "a manifest without settings leaves those that are there"
        problem = cluster.api(
            "POST",
            "/v1/apply",
            dict(manifest, children=[{"name": "web", "count": 4, "command": SLEEP}]),
            status=409,
            server=server,
        )
        assert problem["code"] == "limit", "past max_children"
        cluster.wait_all_running(2, query="application=shop")
        cluster.api("DELETE", "/v1/applications/shop?forget&force", status=202, server=server)
        wait_until(
            "it is gone with its children",
            lambda s=server: cluster.get("/v1/applications/shop", server=s).status == 404
            and not cluster.children(),
        )
    once = {"Idempotency-Key": "release-7"}
    first, again = (cluster.api("POST", "/v1/apply", manifest, headers=once) for _ in range(2))
    assert [(step["name"], step["action"]) for step in first["plan"]] == [("web", "create")]
    assert [(step["name"], step["action"]) for step in again["plan"]] == [
        ("web", "none")
    ], "the plan of the same request again"
    problem = cluster.api(
        "PUT", "/v1/children/x", {"command": SLEEP, "application": "nobody"}, status=404
    )
    assert problem["field"] == "/application", "a child alone makes no application"


@pytest.mark.cluster(servers=3, agents=1)
def test_wait_stopped_awaits_a_job_and_rejects_a_permanent_child(cluster):
    job = {"name": "job", "restart": "transient", "command": ["/bin/sh", "-c", "sleep 0.5"]}
    for server in both(cluster):
        ended = cluster.api("PUT", "/v1/children/job?wait=stopped", job, status=201, server=server)
        assert ended["state"] == "completed", "state after ?wait=stopped"
        cluster.api("DELETE", "/v1/children/job?wait=stopped", status=200, server=server)
    for_ever = cluster.api("PUT", "/v1/children/job?wait=stopped", {"command": SLEEP}, status=409)
    assert for_ever["code"] == "conflict", "what runs for ever does not stop by itself"


@pytest.mark.cluster(servers=1)
def test_the_move_command_moves_a_child_to_the_given_node(cluster):
    before = cluster.put({"name": "c", "command": SLEEP})
    target = next(node for node in ("n1", "n2", "n3") if node != before["node"])
    done = cluster.run("move", "c", target)
    assert done.returncode == 0, f"move c {target}: {done.stderr}"
    assert cluster.child("c")["node"] == target, "where it is"
    epoch = cluster.child("c")["epoch"]
    done = cluster.run("move", "c", "nowhere")
    assert done.returncode == 3 and "nowhere" in done.stderr, f"move to an unknown node: {done}"
    assert cluster.child("c")["epoch"] == epoch, "it stays where it is"
    assert cluster.run("move", "c", "n1", "--to", "n2").returncode == 2, "two nodes"
    done = cluster.run("-o", "json", "rm", "c")
    assert (done.returncode, json.loads(done.stdout)) == (
        0,
        {"name": "c", "action": "delete"},
    ), f"rm -o json: {done}"
    done = cluster.run("help", "move")
    assert done.returncode == 0 and "NODE" in done.stdout, f"help move: {done}"


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1, agents=2)
def test_a_child_that_is_moved_during_its_back_off_is_waited_for(cluster):
    good = os.path.join(cluster.directory, "good")
    spec = {
        "name": "c",
        "command": ["/bin/sh", "-c", f"[ -e {good} ] || exit 1; exec sleep 100000"],
        "backoff": {"initial_ms": 4000, "jitter": 0},
    }
    for way in ("command", "request"):
        cluster.put(spec, wait=None)
        wait_until(
            "it waits where it ran, as it did not before its first restart",
            lambda: cluster.child("c")["state"] == "backoff"
            and cluster.child("c")["fence"] % 65536 >= 2,
        )
        before = cluster.child("c")
        with open(good, "w", encoding="utf-8"):
            pass
        if way == "command":
            done = cluster.run("move", "c")
            assert done.returncode == 0, f"move: {done.stdout}{done.stderr}"
        else:
            answer = cluster.request("POST", "/v1/children/c/move?wait=running")
            assert answer.status == 200, f"move?wait=running: {answer}"
        after = cluster.child("c")
        assert (
            after["state"] == "running" and after["node"] != before["node"]
        ), f"after the move: {after}"
        os.remove(good)
        cluster.api("DELETE", "/v1/children/c?wait", status=200)


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_the_start_command_waits_for_children_in_parallel(cluster):
    names = [f"c-{i}" for i in range(20)]
    for name in names:
        cluster.put({"name": name, "command": SLEEP}, wait=None)
    cluster.wait_all_running(len(names))
    done = cluster.run("start", *names, "--timeout", "12s")
    assert done.returncode == 0, f"start of {len(names)} that run: {done.stderr}"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, agents=1, restart=False)
def test_a_server_without_a_leader_returns_503_but_serves_stale_reads(cluster):
    cluster.put({"name": "c", "command": SLEEP})
    leader = cluster.leader()
    left = 1 + leader % 3
    # It knows the child, too.
    cluster.api(
        "GET", f"/v1/children/c?stale&min_index={cluster.get('/v1/children/c').index}", server=left
    )
    for server in (leader, 1 + left % 3):
        cluster.kill(f"server-{server}")
    wait_until(
        "it knows that there is no leader",
        lambda: cluster.get("/v1/cluster?stale", server=left).json["leader"] is None,
    )
    spec = {"command": SLEEP}
    requests = (
        ("PUT", "/v1/children/c", spec),
        ("GET", "/v1/children/c", None),
        ("GET", "/v1/names/c", None),
        ("GET", "/v1/cluster", None),
        ("GET", "/v1/children?redirect", None),
        ("POST", "/v1/names/c/check", {"fence": 1}),
        ("POST", "/v1/apply", {"children": [dict(spec, name="d")]}),
        ("POST", "/v1/nodes/n1/drain", None),
        ("DELETE", "/v1/children/c", None),
    )
    # In parallel, because the server waits for an election before it refuses a request.
    with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
        answers = pool.map(lambda each: cluster.request(*each, server=left, again=False), requests)
    for (method, path, _), answer in zip(requests, answers):
        assert (answer.status, answer.json["code"], answer.json["retryable"]) == (
            503,
            "no_leader",
            True,
        ), f"{method} {path}: {answer}"
        assert int(answer.headers["Retry-After"]) >= 1, f"{method} {path} has no Retry-After"
        assert answer.headers["X-Brood-Leader"].strip() == ""
        assert int(answer.headers["X-Brood-Last-Contact-Ms"]) > 0, "X-Brood-Last-Contact-Ms"
    for path in (
        "/v1/children/c?stale",
        "/v1/names/c?stale",
        "/v1/cluster?stale",
        "/v1/events?follow=false",
        "/v1/children/c/logs",
        "/livez",
        "/readyz?noleader",
    ):
        assert cluster.get(path, server=left).status == 200, path
    ready = cluster.get("/readyz", server=left)
    assert (
        ready.status == 503 and "[-] leader" in ready.text and "Retry-After" in ready.headers
    ), f"readyz: {ready}"
    commands = (("ps",), ("stop", "c"), ("cluster",), ("-o", "json", "cluster"))
    # Each hopes for a leader for some seconds.
    with concurrent.futures.ThreadPoolExecutor(len(commands)) as pool:
        done = list(pool.map(lambda arguments: cluster.run(*arguments, server=left), commands))
    for arguments, one in zip(commands, done):
        assert one.returncode == 8 and "leader" in one.stderr, f"{arguments}: {one}"
    assert ": no leader is known" in done[2].stdout, "cluster shows what it knows"
    shown = json.loads(done[3].stdout)
    assert (shown["leader"], shown["answered_by"]) == (None, left), "cluster -o json"
