"""The conventions of the API against a real cluster: forwarding, blocking queries, events,
conditions, logs."""

import http.client
import json
import re
import threading
import time

import pytest

from tests.lib.harness import DEADLINE_S, assert_stays, process_alive, remark, wait_until

SLEEP = ["/bin/sleep", "100000"]


def in_thread(function):
    """Runs it beside; returns a function that waits for its result."""
    result = {}

    def call():
        try:
            result["value"] = function()
        except Exception as error:  # handed over
            result["error"] = error

    thread = threading.Thread(target=call, daemon=True)
    thread.start()

    def join(seconds=30):
        thread.join(seconds)
        assert not thread.is_alive(), "a request did not end"
        if "error" in result:
            raise result["error"]
        return result["value"]

    return join


@pytest.mark.cluster(servers=3)
def test_any_server_takes_writes_and_answers_reads(cluster):
    for server in (1, 2, 3):
        answer = cluster.request(
            "PUT",
            f"/v1/children/via-{server}?wait=running",
            {"name": f"via-{server}", "command": SLEEP},
            server=server,
        )
        assert answer.status == 201, f"PUT through server {server}: {answer}"
        for header in (
            "X-Brood-Index",
            "X-Brood-Leader",
            "X-Brood-Last-Contact-Ms",
            "X-Request-Id",
            "ETag",
        ):
            assert header in answer.headers, f"{header} is missing: {list(answer.headers)}"
        # Read your own write on every server.
        for other in (1, 2, 3):
            for mode in ("", f"?stale&min_index={answer.index}"):
                read = cluster.get(f"/v1/children/via-{server}{mode}", server=other)
                assert read.status == 200, f"read {mode!r} on server {other}"
                assert (
                    read.index >= answer.index or mode == ""
                ), f"an old index on server {other}: {read.index}"
    leader = cluster.leader()
    assert cluster.get("/v1/cluster").json["leader"]["http"] == cluster.address(leader)
    assert cluster.get("/v1/nodes", server=1 + leader % 3).headers[
        "X-Brood-Leader"
    ] == cluster.address(leader), "X-Brood-Leader on a follower"
    redirect = cluster.request(
        "PUT",
        "/v1/children/redirected?redirect",
        {"name": "redirected", "command": SLEEP},
        server=1 + leader % 3,
    )
    assert redirect.status == 307, "?redirect on a follower"
    assert redirect.headers["Location"].startswith(
        cluster.url(leader)
    ), f"Location: {redirect.headers['Location']}"
    for server in (1, 2, 3):
        assert cluster.get("/livez", server=server).status == 200
        metrics = cluster.get("/metrics", server=server).text
        assert re.search(
            r"^# TYPE brood_\w+ (gauge|counter)", metrics, re.M
        ), f"no Prometheus metrics: {metrics[:200]}"
        page = cluster.get("/", server=server)
        assert page.status == 200 and "<html" in page.text.lower(), "no dashboard"
        assert "default-src" in page.headers.get(
            "Content-Security-Policy", ""
        ), "the dashboard has no policy"
        json.loads(cluster.get("/openapi.json", server=server).text)


@pytest.mark.cluster(servers=3, agents=0)
def test_a_blocking_query_answers_when_its_own_result_changes(cluster):
    """There are no agents at first, because their polls would count as waiting requests."""

    def waiting():
        texts = (cluster.get("/metrics", server=number).text for number in cluster.numbers())
        return sum(int(re.search(r"^brood_http_waiting (\d+)", text, re.M)[1]) for text in texts)

    cluster.put({"name": "watched", "command": SLEEP}, wait=None)
    wait_until(
        "the leader has tried to place it",
        lambda: cluster.child("watched")["waiting_for"] == "node",
    )
    index = cluster.get("/v1/children/watched").index
    follower = 1 + cluster.leader() % 3
    for server, mode in ((cluster.leader(), ""), (follower, ""), (follower, "&stale")):
        answer = in_thread(
            lambda s=server, m=mode, i=index: cluster.get(
                f"/v1/children/watched?index={i}&wait_ms=600000{m}", server=s
            )
        )
        wait_until("the query waits", lambda: waiting() > 0)
        cluster.put({"name": f"other-{server}-{len(mode)}", "command": SLEEP}, wait=None)
        assert_stays("the query still waits", lambda: waiting() > 0, 0.3)
        assert (
            cluster.put(
                {"name": "watched", "command": SLEEP, "meta": {"note": f"{server}{mode}"}},
                wait=None,
            )["release"]["number"]
            > 1
        ) is True, "changed"
        got = answer()
        assert (
            got.json["spec"]["meta"]["note"] == f"{server}{mode}"
        ), f"it answered with {got.json['spec']}"
        index = got.index
    began = time.monotonic()
    # If the parameter were ignored, the query would wait for the default of 30 s.
    idle = cluster.get(f"/v1/children/watched?index={index}&wait_ms=1000")
    took = time.monotonic() - began
    assert idle.status == 200, "at the time limit"
    assert 0.9 < took < 30, f"the time limit of 1 s took {took:.2f} s"
    cluster.api("GET", "/v1/names/later?wait=running", status=404)  # at once
    cluster.programs["agent-n1"] = cluster.new_agent("n1").start()
    cluster.put({"name": "later", "command": SLEEP}, wait=None)
    place = cluster.api("GET", "/v1/names/later?wait=running")
    assert place["state"] == "running", "name show with ?wait"


@pytest.mark.cluster(servers=3)
def test_events_are_the_same_on_every_server_and_resume(cluster):
    for i in range(5):
        cluster.put({"name": f"e-{i}", "command": SLEEP})
    cluster.api("DELETE", "/v1/children/e-0?wait=stopped", status=200)
    index = cluster.get("/v1/children").index
    for server in (1, 2, 3):
        wait_until(
            "it has applied all",
            lambda s=server: cluster.get("/v1/children?stale", server=s).index >= index,
        )
    all_of = [
        [event for event in cluster.events(server=server) if event["index"] <= index]
        for server in (1, 2, 3)
    ]
    assert len(all_of[0]) > 10, f"few events: {len(all_of[0])}"
    assert all_of[0] == all_of[1] == all_of[2], "the servers tell different events"
    indexes = [event["index"] for event in all_of[0]]
    assert indexes == sorted(indexes), "order of the events"
    middle = indexes[len(indexes) // 2]
    resumed = [event for event in cluster.events(after=middle, server=2) if event["index"] <= index]
    assert resumed == [
        event for event in all_of[0] if event["index"] > middle
    ], "events after the middle"
    nodes = cluster.events(query="topic=node")
    assert nodes and all(event["topic"] == "node" for event in nodes), "topic=node"

    connection = http.client.HTTPConnection(*cluster.address(2).split(":"), timeout=DEADLINE_S)
    connection.request("GET", f"/v1/events?after={index}", headers={"Accept": "text/event-stream"})
    response = connection.getresponse()
    assert response.headers["Content-Type"].startswith(
        "text/event-stream"
    ), f"SSE: {response.headers['Content-Type']}"
    began = time.monotonic()
    cluster.put({"name": "live", "command": SLEEP}, wait=None)
    event_id, data = None, None
    while data is None:
        line = response.readline().decode()
        assert line, "the stream ended"
        if line.startswith("id:"):
            event_id = int(line[3:])
        elif line.startswith("data:"):
            data = json.loads(line[5:])
    remark(f"live after {(time.monotonic() - began) * 1000:.0f} ms")
    assert (data["name"], data["index"]) == ("live", event_id), "the first live event"
    connection.close()
    timeline = cluster.api("GET", f"/v1/children/live/events?min_index={event_id}")["items"]
    assert timeline and all(event["name"] == "live" for event in timeline), "a child's own timeline"


@pytest.mark.cluster(servers=1, agents=1)
def test_the_api_supports_preconditions_pagination_and_dry_runs(cluster):
    spec = {"name": "c", "command": SLEEP}
    first = cluster.request(
        "PUT", "/v1/children/c?wait=running", spec, headers={"If-None-Match": "*"}
    )
    assert first.status == 201, "create only"
    refused = cluster.request("PUT", "/v1/children/c", spec, headers={"If-None-Match": "*"})
    assert (refused.status, refused.json["code"]) == (412, "precondition"), "create only, again"
    tag = cluster.get("/v1/children/c").headers["ETag"]
    changed = cluster.request(
        "PUT", "/v1/children/c", dict(spec, meta={"note": "x"}), headers={"If-Match": tag}
    )
    assert changed.status == 200, f"If-Match with the present tag: {changed}"
    stale = cluster.request(
        "PUT", "/v1/children/c", dict(spec, meta={"note": "y"}), headers={"If-Match": tag}
    )
    assert stale.status == 412, "If-Match with an old tag"
    assert cluster.child("c")["spec"]["meta"]["note"] == "x", "after a refused write"
    tag = cluster.get("/v1/children/c").headers["ETag"]
    assert (
        cluster.get("/v1/children/c", headers={"If-None-Match": tag}).status == 304
    ), "If-None-Match on a read"

    for i in range(25):
        cluster.put(
            {"name": f"l-{i:02}", "command": SLEEP, "groups": ["even"] if i % 2 == 0 else []},
            wait=None,
        )
    names, cursor, pages = [], "", 0
    while cursor is not None:
        page = cluster.get(f"/v1/children?prefix=l-&limit=10{cursor and '&cursor=' + cursor}").json
        names += [child["spec"]["name"] for child in page["items"]]
        cursor, pages = page["next_cursor"], pages + 1
    assert (names, pages) == ([f"l-{i:02}" for i in range(25)], 3), "pages of a list"
    assert len(cluster.children("group=even")) == 13, "filter by group"
    assert len(cluster.children("application=l-07")) == 1, "filter by application"
    wait_until("all run", lambda: len(cluster.children("state=running&node=n1")) == 26)

    before = cluster.children()
    for method, path, body in (
        ("PUT", "/v1/children/dry?dry_run", dict(spec, name="dry")),
        ("PUT", "/v1/children/c?dry_run", dict(spec, command=["/bin/true"])),
        ("DELETE", "/v1/children/c?dry_run", None),
        ("POST", "/v1/children/c/stop?dry_run", None),
        ("POST", "/v1/nodes/n1/drain?dry_run", {"deadline_ms": 1000}),
        ("PUT", "/v1/applications/dry?dry_run", {"name": "dry"}),
    ):
        answer = cluster.request(method, path, body)
        assert 200 <= answer.status < 300, f"{method} {path}: {answer}"
    assert_stays("children after dry runs", cluster.children, 0.5, equal_to=before)
    assert "\n" in cluster.get("/v1/children/c?pretty").text.strip(), "?pretty"

    key = {"Idempotency-Key": "order-1"}
    one = cluster.request(
        "POST", "/v1/applications/default/children", {"name": "once", "command": SLEEP}, headers=key
    )
    two = cluster.request(
        "POST", "/v1/applications/default/children", {"name": "once", "command": SLEEP}, headers=key
    )
    assert (one.status, two.status) == (201, 201), "the same POST twice under one Idempotency-Key"


@pytest.mark.cluster(servers=3)
def test_logs_can_be_read_and_followed_through_any_server(cluster):
    cluster.put(
        {
            "name": "talker",
            "command": [
                "/bin/sh",
                "-c",
                "echo first; echo oops >&2; i=0; while :; do i=$((i+1)); echo line $i; sleep 0.1; "
                "done",
            ],
        }
    )
    for server in (1, 2, 3):
        text = wait_until(
            "its first lines",
            lambda s=server: (lambda log: log if "line 2" in log else None)(
                cluster.get("/v1/children/talker/logs?stream=stdout&tail=1000", server=s).text
            ),
        )
        assert text.startswith("first\n") and "oops" not in text, f"stdout: {text[:80]!r}"
        assert cluster.get("/v1/children/talker/logs?stream=stderr", server=server).text == "oops\n"
        assert (
            "oops"
            in cluster.get("/v1/children/talker/logs?stream=both&tail=1000", server=server).text
        ), "both"
        assert (
            len(
                cluster.get(
                    "/v1/children/talker/logs?stream=stdout&tail=2", server=server
                ).text.splitlines()
            )
            == 2
        )
        connection = http.client.HTTPConnection(
            *cluster.address(server).split(":"), timeout=DEADLINE_S
        )
        connection.request("GET", "/v1/children/talker/logs?stream=stdout&tail=1&follow")
        response = connection.getresponse()
        lines = [response.readline().decode() for _ in range(5)]
        connection.close()
        numbers = [int(line.split()[1]) for line in lines]
        assert numbers == list(range(numbers[0], numbers[0] + 5)), "followed lines"
    cluster.api("GET", "/v1/children/nobody/logs", status=404)
    # What was written by an earlier process of the name is still there after a restart.
    cluster.api("POST", "/v1/children/talker/restart?wait=running")
    wait_until(
        "output of the new process",
        lambda: "first" in cluster.get("/v1/children/talker/logs?stream=stdout").text,
    )


@pytest.mark.cluster(servers=3)
def test_a_name_lookup_returns_the_location_and_fencing_token(cluster):
    child = cluster.put(cluster.witness_spec("name", "beat=100", ports={"http": 0}))
    for server in (1, 2, 3):
        place = cluster.api("GET", "/v1/names/name", server=server)
        for field in ("node", "epoch", "fence", "pid", "state", "ports"):
            assert place[field] == child[field], f"{field} on server {server}"
        assert place["address"] and place["ready"], f"no address, or not ready: {place}"
    assert process_alive(child["pid"]), "the pid that was told does not live"
    problem = cluster.api("GET", "/v1/names/nobody", status=404)
    assert problem["code"] == "not_found"


@pytest.mark.cluster(servers=3)
def test_a_read_that_waits_for_a_revision_never_shows_an_older_one(cluster):
    """A server that has just been started again tells those who wait that they have missed
    something; this does not end their wait."""
    for name in ("a", "b", "c"):
        cluster.put(
            {"name": name, "command": ["/bin/true"], "placement": {"require": ["planet == mars"]}},
            wait=None,
        )
    follower = next(server for server in (1, 2, 3) if server != cluster.leader())
    ahead = cluster.get("/v1/children").index + 100_000
    dead = cluster.kill(f"server-{follower}")
    wait_until(
        "the follower is back", lambda: cluster.pid(f"server-{follower}") not in (None, dead)
    )
    answer = wait_until(
        "it answers",
        lambda: cluster.get(
            f"/v1/children/a?stale&min_index={ahead}&wait_ms=2000", server=follower
        ),
    )
    assert (answer.status, answer.json["code"]) == (
        504,
        "timeout",
    ), f"a read of revision {ahead}: {answer}"
