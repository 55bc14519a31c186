"""What followers do themselves: reads, batches of writes, and preparing for an election."""

import concurrent.futures
import http.client
import json
import pathlib
import re
import signal
import threading
import time

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import NOWHERE, connect, send_request
from tests.system.e2e.security.test_authorization import USER, bearer, new_token


def reads_served(cluster, server):
    found = re.search(
        r'method="GET",route="/v1/children/{name}",status="2xx"} (\d+)',
        cluster.get("/metrics", server=server).text,
    )
    return int(found[1]) if found else 0


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_follower_serves_consistent_reads_with_current_permissions(cluster):
    leader = cluster.wait_leader()
    follower, path = 1 + leader % 3, "/v1/children/web"
    for number in range(20):
        token = new_token(cluster, f"reader-{number}", "read all")
        cluster.api("GET", "/v1/tokens/self", server=follower, headers=bearer(token["secret"]))
        spec = {"name": "web", "command": ["/bin/echo", str(number)], **NOWHERE}
        cluster.api("PUT", "/v1/children/web", spec, (200, 201), server=leader)
        shown = cluster.api("GET", path, server=follower, headers=bearer(token["secret"]))
        assert shown["spec"]["command"] == spec["command"], "a read after a write"
        cluster.api("DELETE", f"/v1/tokens/{token['id']}", status=204, server=leader)
        if number % 5 == 4:  # many refusals are slowed down
            cluster.api("GET", path, status=401, server=follower, headers=bearer(token["secret"]))

    def not_forwarded():
        before = reads_served(cluster, leader)
        answer = cluster.get(path, server=follower)
        assert (answer.status, answer.headers["X-Brood-Last-Contact-Ms"]) == (200, "0")
        return reads_served(cluster, leader) == before and reads_served(cluster, follower) > 0

    wait_until("a read is not forwarded", not_forwarded)
    view = cluster.api("GET", "/v1/cluster", server=follower)
    assert view["answered_by"] == view["leader"]["id"], "who tells what only the leader knows"


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0)
def test_waiting_reads_fail_at_a_follower_that_is_cut_off(cluster):
    follower = 1 + cluster.wait_leader() % 3
    cluster.api("PUT", "/v1/children/web", {"command": ["/bin/true"], **NOWHERE}, 201)
    index = cluster.get("/v1/children/web", server=follower).index
    query = f"/v1/children?prefix=none&index={index}&wait_ms="
    short, long = (connect(cluster.address(follower), 50) for _ in range(2))
    long.request("GET", query + "600000")
    began = time.monotonic()
    short.request("GET", query + "500")
    cluster.api("GET", "/v1/children", server=follower)
    for other in set(cluster.numbers()) - {follower}:
        cluster.server(other).end(signal.SIGKILL)
    was_cut_off_in_time = time.monotonic() < began + 0.4

    assert short.getresponse().status == 503 or not was_cut_off_in_time
    assert long.getresponse().status == 503
    assert cluster.get(query + "1&stale", server=follower).status == 200


@pytest.mark.cluster(kind=Cluster, servers=3, agents=0)
def test_a_forwarded_read_fails_once_its_silent_leader_is_given_up(cluster):
    """Only the leader lists the nodes. A suspended one never closes its connections."""
    follower = 1 + cluster.wait_leader() % 3
    index = cluster.get("/v1/nodes", server=follower).index
    waiting = connect(cluster.address(follower), 50)
    waiting.request("GET", f"/v1/nodes?index={index}&wait_ms=600000")
    cluster.api("GET", "/v1/nodes", server=follower)
    others = [cluster.server(number) for number in cluster.numbers() if number != follower]
    for other in others:
        other.freeze()

    response = waiting.getresponse()
    assert (response.status, json.load(response)["code"]) == (503, "no_leader")
    for other in others:
        other.thaw()


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_concurrent_forwarded_writes_keep_their_callers_and_responses(cluster):
    follower = 1 + cluster.wait_leader() % 3
    tokens = {team: new_token(cluster, team, f"deploy prefix:{team}-")["secret"] for team in "ab"}
    writes = [(team, f"{team}-{i}", i % 4 > 0) for i in range(12) for team in tokens]
    barrier = threading.Barrier(len(writes))

    def put(team, name, is_valid):
        spec = {"command": ["/bin/true"] if is_valid else [], "user": USER, **NOWHERE}
        connection = connect(cluster.address(follower), 50)
        connection.connect()
        barrier.wait(50)
        headers = {**bearer(tokens[team]), "X-Request-Id": name}
        return send_request(connection, "PUT", f"/v1/children/{name}", spec, headers)

    def audit_log():
        paths = (pathlib.Path(cluster.server(number).log) for number in cluster.numbers())
        return "".join(path.read_text(encoding="utf-8") for path in paths)

    with concurrent.futures.ThreadPoolExecutor(len(writes)) as pool:
        responses = list(pool.map(put, *zip(*writes)))
    for (team, name, is_valid), response in zip(writes, responses):
        assert response.status == (201 if is_valid else 400), response
        assert response.headers["X-Request-Id"] == name
        if is_valid:
            assert response.json["spec"]["name"] == name
            line = f"by=token:{team} .* request_id={name} outcome=done"
            wait_until("the write is audited", lambda: re.search(line, audit_log()))


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_each_write_of_a_batch_needs_its_own_rights(cluster):
    def item(method, path, token, is_forwarded=True):
        fields = [method, path, json.dumps({"command": ["/bin/true"], **NOWHERE})]
        fields += ["X-Brood-Forwarded", "2"] if is_forwarded else []
        fields += ["Authorization", f"Bearer {token}"] if token else []
        return "\0".join(fields) + "\0\0"

    reader = new_token(cluster, "reader", "read all")["secret"]
    expected = {
        item("PUT", "/v1/children/a", cluster.token): "201",
        item("PUT", "/v1/children/b", reader): "403",
        item("PUT", "/v1/children/c", None): "401",
        item("PUT", "/v1/children/d", cluster.token, is_forwarded=False): "400",
        item("PUT", "/v1/children/e?wait", cluster.token): "400",
        item("GET", "/v1/events", cluster.token): "400",
        item("PUT", "/v1/absent/f", cluster.token): "404",
    }
    path, batch = "/v1/cluster/forwarded", "".join(expected)
    context = cluster.client_context(*cluster.certificate_files(1, "server"))
    as_server = http.client.HTTPSConnection(cluster.address(), timeout=50, context=context)
    assert cluster.request("POST", path, batch).status == 403
    assert send_request(as_server, "POST", path, batch[:-1]).status == 400
    response = send_request(as_server, "POST", path, batch)
    assert re.findall(r"(\d{3})\x00\x00{", response.text) == list(expected.values())
    assert [child["spec"]["name"] for child in cluster.children()] == ["a"]


def connections_to(address):
    with open("/proc/net/tcp", encoding="ascii") as table:
        return sum(
            row[2].endswith(f":{int(address.rpartition(':')[2]):04X}") and row[3] == "01"
            for row in map(str.split, table)
        )


@pytest.mark.cluster(servers=3, agents=0)
def test_followers_connect_to_each_other_before_an_election_needs_it(cluster):
    name = f"server-{1 + cluster.leader() % 3}"
    addresses = [server["raft"] for server in cluster.api("GET", "/v1/cluster")["servers"]]
    wait_until("all are connected", lambda: list(map(connections_to, addresses)) == [2, 2, 2])
    pid = cluster.kill(name)
    wait_until("the follower runs again", lambda: cluster.pid(name) not in (None, 0, pid))
    wait_until("all are connected again", lambda: list(map(connections_to, addresses)) == [2, 2, 2])
