"""Killing the leader, any one server, or all servers while clients write."""

import http.client
import json
import os
import random
import re
import signal
import socket
import threading
import time

import pytest

from tests.lib.harness import (
    DEADLINE_S,
    assert_stays,
    process_alive,
    processes_of,
    remark,
    wait_until,
)
from tests.lib.programs import NOWHERE, connect
from tests.lib.writer import Writer


def created_events(cluster):
    counts = {}
    for event in cluster.events(query="topic=child"):
        if event["type"] == "created":
            counts[event["name"]] = counts.get(event["name"], 0) + 1
    return counts


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, restart=False, lease_ms=10000)
def test_writes_continue_exactly_once_when_the_leader_is_killed(cluster):
    cluster.apply([cluster.witness_spec("w", "beat=100", count=6)])
    before = {child["spec"]["name"]: child["pid"] for child in cluster.wait_all_running(6)}
    leader = cluster.leader()
    survivors = [server for server in (1, 2, 3) if server != leader]
    writer = Writer(cluster, "write", 50, survivors)
    writer.wait_for_writes(50)
    cluster.kill(f"server-{leader}")
    writer.wait_for_writes(100)
    writer.finish()
    pause = writer.longest_pause()
    remark(f"{len(writer.acknowledged)} writes, the longest pause {pause:.2f} s")
    assert pause <= 2.5 * cluster.slow, f"no write for {pause:.2f} s; guarantees.md allows 2.5 s"
    cluster_of_survivor = survivors[0]
    for server in survivors:
        wait_until(
            f"server {server} has everything",
            lambda s=server: all(
                cluster.get(f"/v1/children/{name}?stale", server=s).status == 200
                for name, _ in writer.acknowledged[-20:]
            ),
        )
    there = {
        child["spec"]["name"]: child
        for child in cluster.children("prefix=write-", server=cluster_of_survivor)
    }
    for name, _ in writer.acknowledged:
        assert name in there, f"{name} was acknowledged and is not there"
        assert there[name]["release"]["number"] == 1, f"generation of {name}"
    counts = {}
    for event in cluster.events(query="topic=child", server=cluster_of_survivor):
        if event["type"] == "created":
            counts[event["name"]] = counts.get(event["name"], 0) + 1
    twice = [name for name, _ in writer.acknowledged if counts.get(name, 0) != 1]
    assert (
        not twice
    ), f"not created exactly once: {[(name, counts.get(name, 0)) for name in twice[:5]]}"
    now = {
        child["spec"]["name"]: child["pid"]
        for child in cluster.children("prefix=w-", server=cluster_of_survivor)
    }
    assert now == before, "pids of the children"


def is_halted(pid):
    for thread in os.listdir(f"/proc/{pid}/task"):
        with open(f"/proc/{pid}/task/{thread}/stat", encoding="utf-8") as file:
            if file.read().rpartition(") ")[2][0] != "T":
                return False
    return True


@pytest.mark.cluster(servers=3, agents=1)
def test_a_resumed_server_drops_writes_of_disconnected_clients(cluster):
    """Its client may have repeated the write elsewhere, and undone it again, before the halted
    server reads it."""
    halted = 1 + cluster.leader() % 3
    body = json.dumps({"name": "late", "command": ["/bin/true"], **NOWHERE})
    text = (
        "POST /v1/applications/default/children HTTP/1.1\r\nHost: brood\r\nIdempotency-Key: "
        "late\r\n"
        f"Content-Length: {len(body)}\r\n\r\n{body}"
    )

    def answers():
        return re.findall(
            r'^brood_http_requests_total{method="POST",route="/v1/applications/\S*",'
            r'status="(\w+)"}',
            cluster.get("/metrics", server=halted).text,
            re.M,
        )

    pid = cluster.kill(f"server-{halted}", signal.SIGSTOP)
    wait_until("all its threads stand still", lambda: is_halted(pid), every=0.001)
    host, port = cluster.address(halted).split(":")
    with socket.create_connection((host, int(port))) as client:
        client.sendall(text.encode())
    cluster.kill(f"server-{halted}", signal.SIGCONT)
    assert wait_until("the late request has been read", answers) == [
        "5xx"
    ], "the answer that nobody heard"
    assert cluster.get("/v1/children/late").status == 404, "the child that nobody waited for"


def use_keys(cluster, server, count, at_once=50):
    """`count` requests, each with an Idempotency-Key of its own, which change nothing else."""
    host, port = cluster.address(server).split(":")
    clients = [socket.create_connection((host, int(port)), timeout=30) for _ in range(at_once)]
    files = [client.makefile("rb") for client in clients]
    for first in range(0, count, at_once):
        left = list(range(at_once))
        while left:  # a leader that is elected meanwhile lets clients ask again
            for i in left:
                clients[i].sendall(
                    "POST /v1/children/idle/start HTTP/1.1\r\nHost: brood\r\nIdempotency-Key: "
                    f"{first + i}\r\n"
                    "Content-Length: 0\r\n\r\n".encode()
                )
            again = []
            for i in left:
                status = int(files[i].readline().split()[1])
                assert status in (
                    200,
                    503,
                    504,
                ), f"the answer to a start of what is started: {status}"
                files[i].read(int(http.client.parse_headers(files[i])["Content-Length"]))
                if status != 200:
                    again.append(i)
            left = again
    for client, file in zip(clients, files):
        file.close()
        client.close()


def create_late(cluster, server, timeout=30, **headers):
    """Always the same request, with the same key."""
    return cluster.request(
        "POST",
        "/v1/applications/default/children",
        {"name": "late", "command": ["/bin/true"], **NOWHERE},
        server=server,
        timeout=timeout,
        headers={"Idempotency-Key": "late", **headers},
    )


@pytest.mark.cluster(servers=3, agents=0)
def test_a_forwarded_request_older_than_the_idempotency_keys_is_rejected(cluster):
    """A halt or a cut wire may hold a request up between two servers, while its client repeats it
    elsewhere and undoes it."""
    leader = cluster.leader()
    cluster.put({"name": "idle", "command": ["/bin/true"], **NOWHERE}, wait=None)
    taken = cluster.get("/v1/children/idle").index
    passed_on = {"X-Brood-Forwarded": "9", "X-Brood-Taken-Index": str(taken)}
    assert create_late(cluster, leader).status == 201, "the request that was not held up"
    cluster.api("DELETE", "/v1/children/late", status=(200, 202, 204))
    assert (
        create_late(cluster, leader, **passed_on).status == 404
    ), "what it is told whose child was made, and is gone"
    assert cluster.get("/v1/children/late").status == 404, "the child that has been removed"
    use_keys(cluster, leader, 10000)
    refused = create_late(cluster, leader, **passed_on)
    assert (refused.status, refused.json["code"]) == (
        503,
        "unavailable",
    ), "what is said of a key that may be forgotten"
    assert cluster.get("/v1/children/late").status == 404, "the child that has been removed, later"
    assert create_late(cluster, leader).status == 201, "a new request"


@pytest.mark.cluster(servers=3, agents=0)
def test_a_request_that_is_forwarded_again_keeps_its_original_age(cluster):
    """The leader is halted with a request in hand that its client repeats elsewhere and undoes; it
    wakes, and does not lead."""
    leader = cluster.leader()
    follower = 1 + leader % 3
    cluster.put({"name": "idle", "command": ["/bin/true"], **NOWHERE}, wait=None)
    cluster.get("/v1/children/idle", server=follower)
    pid = cluster.kill(f"server-{leader}", signal.SIGSTOP)
    wait_until("the leader stands still", lambda: is_halted(pid), every=0.001)
    heard = []
    client = threading.Thread(target=lambda: heard.append(create_late(cluster, follower, 60)))
    client.start()
    wait_until("there is another leader", lambda: cluster.leader() != leader)
    next_leader = cluster.leader()
    assert create_late(cluster, next_leader, 10).status == 201, "the repeated request"
    cluster.api("DELETE", "/v1/children/late", server=next_leader, status=(200, 202, 204))
    use_keys(cluster, next_leader, 10000)
    cluster.kill(f"server-{leader}", signal.SIGCONT)
    client.join(30)
    # 504: it woke as the leader that it had been. 503: as a follower, so that the request was
    # passed on to the next leader. 201: that one had been elected before the request was passed on
    # at all.
    assert heard and heard[0].status in (
        201,
        503,
        504,
    ), f"what the client that did not go away is told: {heard}"
    assert cluster.get("/v1/children/late").status == 404, "the child that has been removed"


@pytest.mark.cluster(servers=3, agents=0)
def test_blocking_queries_follow_a_leader_change(cluster):
    """The leader is halted, so that its connections stay open. The follower serves the query for
    the name itself, and forwards the one for the nodes."""
    leader = cluster.leader()
    follower = 1 + leader % 3
    index = cluster.request("PUT", "/v1/names/db", {"address": "10.0.0.1", "ttl_ms": 600000}).index
    readers = {path: connect(cluster.address(follower), 60) for path in ("names/db", "nodes")}
    for path, reader in readers.items():
        reader.request("GET", f"/v1/{path}?index={index}&wait_ms=600000")
    wait_until(
        "the leader was asked",
        lambda: re.search(
            r"^brood_http_waiting [12]$", cluster.get("/metrics", server=leader).text, re.M
        ),
    )
    pid = cluster.kill(f"server-{leader}", signal.SIGSTOP)
    wait_until("the leader stands still", lambda: is_halted(pid), every=0.001)
    wait_until(
        "another server takes the change",
        lambda: cluster.request(
            "PUT",
            "/v1/names/db",
            {"address": "10.0.0.2", "ttl_ms": 600000},
            server=follower,
            timeout=1,
        ).status
        == 200,
    )
    node = {"id": "a1", "boot_id": "b1", "address": "10.0.0.1", "http": "127.0.0.1:1"}
    cluster.api("PUT", "/v1/agents/n1", node, server=follower)
    heard = {path: json.load(reader.getresponse()) for path, reader in readers.items()}
    cluster.kill(f"server-{leader}", signal.SIGCONT)
    assert heard["names/db"]["address"] == "10.0.0.2"
    assert [item["name"] for item in heard["nodes"]["items"]] == ["n1"]


@pytest.mark.cluster(servers=3, restart=False, lease_ms=10000)
def test_a_request_during_an_election_waits_for_the_new_leader(cluster):
    leader = cluster.leader()
    survivor = next(server for server in (1, 2, 3) if server != leader)
    cluster.kill(f"server-{leader}")
    for method, path, body, status in (
        ("GET", "/v1/nodes", None, 200),
        ("PUT", "/v1/children/late", {"command": ["/bin/true"]}, 201),
    ):
        began = time.monotonic()
        answer = cluster.request(method, path, body, server=survivor, again=False)
        if answer.status == 503 and time.monotonic() - began > 1.4:
            continue  # the server did wait, but the election outlasted its limit of 1.5 s
        assert (
            answer.status == status
        ), f"the answer to {method} {path} during an election: {answer}"
    cluster.kill(f"server-{survivor}")  # and without a quorum it is told so, in time
    last = next(server for server in (1, 2, 3) if server not in (leader, survivor))
    begun = time.monotonic()
    wait_until(
        "it is said that there is no leader",
        lambda: cluster.request("GET", "/v1/children", server=last, again=False).status == 503,
    )
    remark(f"refused {time.monotonic() - begun:.2f} s after the second server's death")


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, lease_ms=10000)
def test_killing_any_one_server_loses_no_write_and_restarts_no_child(cluster):
    cluster.apply([cluster.witness_spec("w", "beat=100", count=6)])
    before = {child["spec"]["name"]: child["pid"] for child in cluster.wait_all_running(6)}
    writer = Writer(cluster, "write", 30)
    for server in (1, 2, 3):
        writer.wait_for_writes()
        dead = cluster.kill(f"server-{server}")
        wait_until(
            f"server {server} is back",
            lambda s=server, d=dead: cluster.pid(f"server-{s}") not in (None, d),
        )
        wait_until(
            f"server {server} is ready",
            lambda s=server: cluster.get("/readyz", server=s, timeout=1).status == 200,
            every=0.05,
        )
    writer.wait_for_writes()
    writer.finish()
    remark(f"{len(writer.acknowledged)} writes, the longest pause {writer.longest_pause():.2f} s")
    writer.check()
    assert {
        child["spec"]["name"]: child["pid"] for child in cluster.children("prefix=w-")
    } == before


# On a busy machine they have taken 6 s to serve again; and children are asked to stop well before
# their lease ends.
@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, lease_ms=20000)
def test_killing_all_servers_briefly_loses_no_write_and_restarts_no_child(cluster):
    """Nothing is restarted, and all state is there."""
    cluster.apply([cluster.witness_spec("w", "beat=100", count=9)])
    cluster.wait_all_running(9)
    wait_until("w-3 has begun", lambda: cluster.starts("w-3"))
    cluster.api("POST", "/v1/children/w-3/stop?wait=stopped")
    cluster.api(
        "PUT", "/v1/applications/shop", {"name": "shop", "max_children": 7}, status=(200, 201)
    )
    writer = Writer(cluster, "write", 100)
    writer.wait_for_writes(100)
    before = {child["spec"]["name"]: child for child in cluster.children("prefix=w-")}
    killed = [cluster.kill(f"server-{server}") for server in (1, 2, 3)]
    wait_until("all servers have exited", lambda: not any(map(process_alive, killed)))
    began = time.monotonic()
    wait_until(
        "a server answers again",
        lambda: cluster.api("GET", "/v1/cluster", timeout=2)["leader"]["id"],
        every=0.05,
    )
    remark(f"a leader again after {time.monotonic() - began:.1f} s")
    wait_until(
        "all nodes are ready",
        lambda: [node["state"] for node in cluster.nodes()] == ["ready"] * 3,
        every=0.1,
    )
    writer.wait_for_writes(100)
    writer.finish()
    assert_stays(
        "the children outlive the leases from before the outage",
        lambda: all(process_alive(child["pid"]) for name, child in before.items() if name != "w-3"),
        began + cluster.lease_ms / 1000 + 1 - time.monotonic(),
    )
    writer.check()
    for name, child in before.items():
        now = cluster.child(name)
        for field in (
            "pid",
            "incarnation",
            "epoch",
            "state",
            "release",
            "desired",
            "restarts",
            "node",
            "spec",
        ):
            assert now[field] == child[field], f"{field} of {name}"
        assert len(cluster.starts(name)) == 1, f"starts of {name}"
    assert cluster.api("GET", "/v1/applications/shop")["max_children"] == 7


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=3)
def test_killing_any_process_under_load_loses_no_write_or_child(cluster):
    """kill -9 of servers, agents and wardens in turn: no acknowledged write and no name is lost."""
    cluster.apply(
        [
            cluster.witness_spec(
                "w",
                "beat=50",
                count=12,
                backoff={"reset_after_ms": 100},
                restart_limit={"max": 1000, "within_ms": 1000},
            )
        ]
    )
    cluster.wait_all_running(12)
    writers = [Writer(cluster, f"storm{i}", 100) for i in range(3)]
    order = random.Random(7)
    for unit in order.sample(cluster.units(), len(cluster.units())):
        cluster.kill(unit)
        time.sleep(order.uniform(0.5, 2.0))
    wait_until("all units are back", lambda: all(cluster.pid(unit) for unit in cluster.units()))
    cluster.wait_ready()
    for writer in writers:
        writer.wait_for_writes()
        writer.finish()
        writer.check()
    remark(f"{sum(len(writer.acknowledged) for writer in writers)} writes")
    cluster.wait_all_running(12, 30, "prefix=w-")
    indexes = []
    for server in (1, 2, 3):
        wait_until(
            f"server {server} is ready",
            lambda s=server: cluster.get("/readyz", server=s, timeout=1).status == 200,
            every=0.05,
        )
    applied = cluster.get("/v1/children?limit=1").index
    for server in (1, 2, 3):
        query = f"stale&min_index={applied}&prefix=storm0"
        found = cluster.children(query, server=server, timeout=DEADLINE_S)
        indexes.append(
            {
                child["spec"]["name"]: (child["create_index"], child["release"]["number"])
                for child in found
            }
        )
    differing = [
        name for name in set().union(*indexes) if len({index.get(name) for index in indexes}) > 1
    ]
    assert not differing, (
        "the servers do not hold the same: "
        f"{[[index.get(name) for index in indexes] + [name] for name in differing[:5]]}"
    )


@pytest.mark.cluster(servers=3, restart=False)
def test_without_a_quorum_writes_are_refused_and_nothing_is_acknowledged(cluster):
    cluster.put({"name": "before", "command": ["/bin/sleep", "1000"]})
    leader = cluster.leader()
    others = [server for server in (1, 2, 3) if server != leader]
    for server in others:
        cluster.kill(f"server-{server}")
    answer = None
    deadline = time.monotonic() + 15 * cluster.slow
    while time.monotonic() < deadline:
        answer = cluster.request(
            "PUT",
            "/v1/children/after",
            {"name": "after", "command": ["/bin/true"]},
            server=leader,
            timeout=DEADLINE_S,
        )
        assert answer.status in (503, 504), f"a write without a quorum: {answer}"
        if answer.status == 503:
            break
    assert answer.status == 503, "a write without a quorum, in the end"
    assert (
        answer.json["retryable"] and answer.headers["Retry-After"]
    ), f"503 without Retry-After: {answer}"
    assert (
        cluster.get("/v1/children/before?stale", server=leader).status == 200
    ), "a stale read without a quorum"
    consistent = cluster.get("/v1/children/before", server=leader, timeout=DEADLINE_S)
    assert consistent.status in (503, 504), f"a linearizable read without a quorum: {consistent}"


@pytest.mark.cluster(servers=3)
def test_state_survives_a_restart_of_the_whole_cluster(cluster):
    cluster.apply([cluster.witness_spec("w", "beat=100", count=4)])
    cluster.wait_all_running(4)
    wait_until("w-1 has begun", lambda: cluster.starts("w-1"))
    cluster.api("POST", "/v1/children/w-1/stop?wait=stopped")
    epochs = {child["spec"]["name"]: child["epoch"] for child in cluster.children()}
    cluster.stop()
    cluster.start()
    cluster.wait_all_running(3)
    for name in ("w-0", "w-2", "w-3"):
        assert cluster.child(name)["epoch"] > epochs[name], f"the epoch of {name} did not grow"
    assert cluster.child("w-1")["state"] == "stopped", "what was stopped"
    if len(cluster.starts("w-1")) != 1:
        raise AssertionError("what was stopped has been started")


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3)
def test_concurrent_creates_of_a_name_start_one_process(cluster):
    """200 equal names, started by five clients at once through all servers: one 201 a name, all
    others 409, 200 processes."""
    names = [f"one-{i}" for i in range(200)]
    gate = threading.Barrier(5)
    answers = {name: [] for name in names}
    faults = []

    def start_all(client):
        order = random.Random(client).sample(names, len(names))
        gate.wait()
        for i, name in enumerate(order):
            spec = cluster.witness_spec(name, "beat=500", env={"CLIENT": str(client)})
            try:
                # A leader that is elected meanwhile lets clients ask again: the key says that it is
                # the same request.
                while True:
                    answer = cluster.request(
                        "POST",
                        "/v1/applications/default/children",
                        spec,
                        server=1 + (client + i) % 3,
                        timeout=30,
                        headers={"Idempotency-Key": f"{client}-{name}"},
                    )
                    if answer.status not in (503, 504):
                        break
            except (OSError, http.client.HTTPException) as error:
                faults.append(f"{name}: {error}")
                return
            answers[name].append((answer.status, client, answer.json))

    clients = [threading.Thread(target=start_all, args=(client,)) for client in range(5)]
    for client in clients:
        client.start()
    for client in clients:
        client.join()
    assert not faults, "; ".join(faults[:5])
    for name, given in answers.items():
        assert sorted(status for status, _, _ in given) == [
            201,
            409,
            409,
            409,
            409,
        ], f"answers to five starts of {name}"
        winner = next(client for status, client, _ in given if status == 201)
        for status, client, body in given:
            child = body if status == 201 else body["child"]
            assert status == 201 or body["code"] == "exists", f"{name}: {body}"
            assert child["spec"]["env"]["CLIENT"] == str(
                winner
            ), f"who started {name}, as client {client} was told"
    running = cluster.wait_all_running(200, 60)
    # Processes are counted where they are, not as the servers report them.
    counted = witnesses(cluster)
    assert sorted(counted) == sorted(names), "the names of the processes that run"
    assert counted == {
        child["spec"]["name"]: [child["pid"]] for child in running
    }, "the processes of each name"
    assert_stays(
        "the processes", lambda: witnesses(cluster), cluster.lease_ms / 1000 + 1, counted, every=1
    )
    for name in names:
        assert len(cluster.starts(name)) == 1, f"starts of {name}"


def witnesses(cluster):
    """name → the pids of its processes, as the kernel has them."""
    found = {}
    for pid in processes_of(cluster.directory):
        try:
            with open(f"/proc/{pid}/cmdline", "rb") as file:
                program = file.read().split(b"\0")[0].decode()
            with open(f"/proc/{pid}/environ", "rb") as file:
                variables = dict(
                    line.split("=", 1) for line in file.read().decode().split("\0") if "=" in line
                )
        except OSError:
            continue  # it has ended meanwhile
        if program == cluster.witness:
            found.setdefault(variables["BROOD_NAME"], []).append(pid)
    return found


@pytest.mark.cluster(servers=3, agents=1)
def test_a_write_response_shows_that_write_despite_concurrent_changes(cluster):
    """Whatever others do to the name at the same time: the answer, its ETag and its index belong to
    the write."""
    ending = threading.Event()
    faults = []

    def write_and_remove(writer):
        number = 0
        while not ending.is_set() and not faults:
            number += 1
            value = f"{writer}-{number}"
            spec = {"name": "busy", "command": ["/bin/true"], "env": {"VALUE": value}, **NOWHERE}
            answer = cluster.request("PUT", "/v1/children/busy", spec, server=1 + number % 3)
            if answer.status in (503, 504):
                continue  # a leader was elected
            if answer.status not in (200, 201):
                faults.append(f"a PUT was answered {answer}")
                return
            child = answer.json
            if child["spec"]["env"]["VALUE"] != value:
                faults.append(
                    f"the PUT of {value} was answered with {child['spec']['env']['VALUE']}"
                )
            if answer.status == 201 and child["release"]["number"] != 1:
                faults.append(f"a new child has generation {child['release']['number']}")
            if not answer.headers["ETag"] == f'"{child["modify_index"]}"' == f'"{answer.index}"':
                faults.append(
                    f"ETag {answer.headers['ETag']}, modify index {child['modify_index']}, "
                    f"index {answer.index}"
                )
            if number % 3 == 0:
                cluster.request("DELETE", "/v1/children/busy", server=1 + number % 3)

    writers = [threading.Thread(target=write_and_remove, args=(writer,)) for writer in range(4)]
    for writer in writers:
        writer.start()
    time.sleep(3 * cluster.slow)
    ending.set()
    for writer in writers:
        writer.join()
    assert not faults, "; ".join(faults[:3])
