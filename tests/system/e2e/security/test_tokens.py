"""The token lifecycle: the first token, and invalid, revoked and lost tokens. Also revoking
nodes, and the record of who made each change."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import re
import subprocess
import time

import pytest

from tests.lib import programs
from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.own_pki import OwnPkiCluster
from tests.lib.programs import CLOSED, Server, connect, send_request
from tests.system.e2e.security.test_authorization import (
    SPEC,
    USER,
    as_node,
    bearer,
    holder,
    new_token,
)
from tests.system.e2e.security.test_tls import https, shifted
from tests.system.e2e.servers.test_disk_failures import lose_vote

pytestmark = pytest.mark.sanitized

YEAR_S = 365 * 86400


def output(cluster, *arguments, code=0, **options):
    done = cluster.run(*arguments, **options)
    assert done.returncode == code, f"brood {' '.join(arguments)}: {done.stderr}"
    return done.stdout.strip() if code == 0 else done.stderr


def unauthorized(answer, words):
    assert (
        answer.status == 401 and words in answer.json["detail"]
    ), f"expected 401 with '{words}': {answer}"
    assert answer.headers["WWW-Authenticate"].startswith("Bearer"), "a 401 without a challenge"


def begin(cluster, path, headers, server):
    """A GET that the server has admitted, and not yet answered: it reads a later request later."""
    connection = connect(cluster.address(server), 20 * cluster.slow)
    connection.request("GET", path, headers=headers)
    cluster.api("GET", "/v1/cluster", server=server, headers=headers)
    return connection


def check_bad_tokens(cluster, server):
    good = cluster.token
    for header, words in (
        (None, "no token"),
        (f"Bearer {good[:-1]}", "unknown token"),
        (f"Bearer {good[:9]}", "32 to 512"),
        (f"Bearer {good[::-1]}", "unknown token"),
        (f"Bearer {good * 40}", "32 to 512"),
        (f"Bearer {good} {good}", "only letters"),
        (f"Basic {good}", "Bearer TOKEN"),
        ("Bearer", "Bearer TOKEN"),
    ):
        answer = cluster.get("/v1/children?stale", server=server, headers={"Authorization": header})
        unauthorized(answer, words)
        assert good[:9] not in answer.text, f"a token is quoted: {answer}"
    unauthorized(
        cluster.get("/v1/children", server=server, headers={"authorization": f"Bearer {good}"}),
        "one Authorization header",
    )
    posing = {
        **bearer(None),
        "X-Brood-Forwarded": "2",
        "X-Brood-Certificate": "server-2.brood 00 1 4000000000 0",
    }
    unauthorized(
        cluster.request("POST", "/v1/tokens/recover", server=server, headers=posing),
        "server's certificate",
    )


def check_waiting(cluster, server):
    """A query that waits shows nothing that has been forbidden meanwhile."""
    made = new_token(cluster, "watcher", "read application:shop")
    watcher = bearer(made["secret"])
    wait = f"index={cluster.get('/v1/cluster').index}&wait_ms=600000"
    foreign = begin(cluster, f"/v1/children/late-{server}?{wait}", watcher, server)
    queries = [
        begin(cluster, f"/v1/children/nobody?{wait}{stale}", watcher, server)
        for stale in ("", "&stale")
    ]
    stream = begin(cluster, "/v1/events?name=nobody", watcher, server).getresponse()
    cluster.put(dict(SPEC, name=f"late-{server}"), wait=None)
    assert foreign.getresponse().status == 403, "a child that was made in another scope"
    output(cluster, "token", "revoke", "watcher")
    assert [query.getresponse().status for query in queries] + [stream.status] == [
        401,
        401,
        200,
    ], "queries of a revoked token"
    with contextlib.suppress(http.client.IncompleteRead):
        stream.read()  # or it times out


def check_slow_body(cluster):
    made, body = new_token(cluster, "slow", "deploy all"), json.dumps(SPEC).encode()
    connection = connect(cluster.address(1), 20 * cluster.slow)
    connection.request(
        "PUT",
        "/v1/children/slow",
        body[:5],
        {**bearer(made["secret"]), "Content-Length": str(len(body))},
    )
    cluster.api("DELETE", f"/v1/tokens/{made['id']}", status=204)
    connection.send(body[5:])
    assert (connection.getresponse().status, cluster.get("/v1/children/slow").status) == (
        401,
        404,
    ), "revoked within its body"


def check_audit(cluster, leader, follower):
    secret = output(
        cluster,
        "token",
        "create",
        "ci",
        "--deploy",
        "application:web",
        "--user",
        USER,
        "--ttl",
        "1h",
    )
    connection = connect(cluster.address(follower))
    connection.source_address = ("127.0.0.77", 0)
    headers = {**bearer(secret), "X-Request-Id": "build-4711", "X-Brood-From": "10.9.9.9"}
    answer = send_request(connection, "PUT", "/v1/children/web", SPEC, headers)
    event = cluster.api("GET", "/v1/children/web/events")["items"][0]
    assert (event["by"], event["from"], event["request_id"]) == (
        "token:ci",
        "127.0.0.77",
        "build-4711",
    ), "who has made it"
    for command in (("events",), ("show", "web")):
        assert "[token:ci from 127.0.0.77, request build-4711]" in output(
            cluster, "--token", secret, *command, server=leader
        ), f"{command}"
    line = (
        r"audit: by=token:ci token=t-\d+ from=127.0.0.77 request_id=build-4711 outcome=done "
        rf'method=PUT path="/v1/children/web" index={answer.index}\n'
    )
    wait_until(
        "one server has one line",
        lambda: len(re.findall(line, "".join(server.log_text() for server in cluster.running())))
        == 1,
    )
    assert "'admin'" in output(
        cluster, "--token", secret, "token", code=9
    ), "the missing right is named"
    assert "deploy application:web as " + USER in output(
        cluster, "--token", secret, "token", "show"
    ), "brood token show"
    assert (
        send_request(connection, "POST", "/v1/tokens/bootstrap").status == 403
    ), "bootstrap from another address"
    local = pathlib.Path(cluster.server(follower).directory, "local-token").read_text().split()[0]
    unauthorized(
        send_request(connection, "POST", "/v1/tokens/recover", headers=bearer(local)),
        "unknown token",
    )
    return secret


def check_refusals(cluster, number):
    def counted():
        return int(
            re.search(
                r'brood_refusals_total{code="unauthorized"} (\d+)',
                cluster.get("/metrics", server=number).text,
            )[1]
        )

    connection, before, began = connect(cluster.address(number)), counted(), time.monotonic()
    connection.source_address = ("127.0.0.88", 0)
    for _ in range(30):
        unauthorized(
            send_request(connection, "PUT", "/v1/children/x", SPEC, bearer("x" * 40)),
            "unknown token",
        )
    seconds = time.monotonic() - began
    lines = cluster.server(number).log_text().count("from=127.0.0.88")
    assert (
        seconds > 0.9 and 1 <= lines <= seconds + 1
    ), f"30 refusals took {seconds:.2f} s, and {lines} lines"
    assert counted() - before == 30, "refusals that were counted"


def check_lost_leader(cluster, leader):
    """The leader dies with a revocation that it has sent, but not acknowledged. The others agree on
    it; repeated, it holds."""
    made = new_token(cluster, "doomed", "read all")
    others = [number for number in cluster.numbers() if number != leader]
    connection = connect(cluster.address(leader))
    send_request(connection, "GET", "/livez")
    for number in others:
        cluster.server(number).freeze()
        os.waitid(os.P_PID, cluster.server(number).process.pid, os.WSTOPPED)
    connection.request("DELETE", f"/v1/tokens/{made['id']}", headers=bearer(cluster.token))
    cluster.api("GET", "/v1/tokens/self", server=leader, headers=bearer(made["secret"]))
    cluster.server(leader).end()
    for number in others:
        cluster.server(number).thaw()
    cluster.wait_leader(leader)
    again = cluster.request("DELETE", f"/v1/tokens/{made['id']}", server=others[0])
    assert again.status in (204, 404), f"the revocation, again: {again}"
    remark(f"the interrupted revocation had {'not ' * (again.status == 204)}taken effect")
    cluster.start()
    for number in cluster.numbers():
        unauthorized(
            cluster.get(
                f"/v1/children?stale&min_index={again.index}",
                server=number,
                headers=bearer(made["secret"]),
            ),
            "revoked",
        )


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_invalid_tokens_are_rejected_and_writes_are_audited(cluster):
    cluster.api("GET", "/v1/tokens/self")
    leader = cluster.wait_leader()
    follower = 1 + leader % 3
    for server in (leader, follower):
        check_bad_tokens(cluster, server)
        check_waiting(cluster, server)
    for _ in range(20):  # a follower asks the leader about a token that it does not have yet
        cluster.api(
            "GET", "/v1/tokens/self", server=follower, headers=holder(cluster, "fresh", "read all")
        )
    check_slow_body(cluster)
    secret = check_audit(cluster, leader, follower)
    check_refusals(cluster, leader)
    first = cluster.token
    output(cluster, "token", "revoke", "bootstrap")
    assert "recover-token" in output(cluster, "token", "bootstrap", code=4), "a second bootstrap"
    cluster.use_token(
        subprocess.check_output(
            [
                cluster.brood,
                "server",
                "recover-token",
                "--data-dir",
                cluster.server(follower).directory,
            ],
            text=True,
        ).strip()
    )
    assert (
        cluster.api("GET", "/v1/tokens/self")["created_by"] == f"server:{follower}"
    ), "who has made the new admin token"
    check_lost_leader(cluster, cluster.wait_leader())
    # Although a server has read its file again.
    unauthorized(cluster.get("/v1/children", headers=bearer(first)), "unknown token")
    found = subprocess.run(
        ["grep", "-rlF", "-f-", "--exclude=first.token", cluster.directory],
        input="\n".join((first, secret, cluster.token)),
        capture_output=True,
        text=True,
        check=False,
    )
    assert found.stdout == "", "files with a token in them"


@pytest.mark.cluster(kind=OwnPkiCluster, servers=0, agents=0)
def test_bootstrap_succeeds_once_and_a_wrong_clock_deletes_no_token(cluster):
    server = cluster.programs["server-1"] = Server(
        cluster, 1, cluster.address(1), [cluster.address(1)]
    )
    server.flags = cluster.authority.flags("server", 1)
    server.wrapper, cluster.server_count = shifted(cluster, 0), 1
    cluster.token, CLOSED[server.http] = None, cluster
    del cluster.environment["BROOD_TOKEN"]
    cluster.start()
    unauthorized(cluster.get("/v1/children", headers=bearer("x" * 40)), "brood token bootstrap")
    proxied = cluster.request(
        "POST", "/v1/tokens/bootstrap", headers={"X-Forwarded-For": "10.0.0.7"}
    )
    assert proxied.status == 403, "bootstrap through a proxy on the server's machine"
    files = [os.path.join(cluster.directory, f"first-{i}") for i in range(4)]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        codes = sorted(
            pool.map(lambda file: cluster.run("token", "bootstrap", "-f", file).returncode, files)
        )
    (file,) = filter(os.path.exists, files)
    assert (codes, os.stat(file).st_mode & 0o777) == (
        [0, 4, 4, 4],
        0o600,
    ), "four who bootstrap at once"
    admin = bearer(pathlib.Path(file).read_text().strip())
    wait_until(
        "it has reported its release to itself",
        lambda: cluster.api("GET", "/v1/cluster", headers=admin)["servers"][0]["version"],
    )
    brief = bearer(
        output(
            cluster,
            "--token-file",
            file,
            "token",
            "create",
            "brief",
            "--read",
            "all",
            "--ttl",
            "1h",
        )
    )
    query = begin(
        cluster, f"/v1/children/nobody?index={cluster.get('/livez').index}&wait_ms=600000", brief, 1
    )
    shifted(cluster, YEAR_S)
    assert query.getresponse().status == 401, "a query whose token has expired"
    unauthorized(cluster.get("/v1/children", headers=brief), "expired")
    new_token(cluster, "meanwhile", "read all", by=admin)
    shifted(cluster, -YEAR_S)
    unauthorized(cluster.get("/v1/children", headers=brief), "clock is wrong")
    shifted(cluster, 0)
    for headers in (brief, holder(cluster, "after", "read all", by=admin, ttl_ms=3600000)):
        cluster.api("GET", "/v1/children", headers=headers)


def check_stolen(cluster, stolen):
    """With the certificate of n2, against the child of n1."""
    child, session = cluster.child("on-n1"), cluster.node("n2")["session"]
    ended = {
        "session": session,
        "children": [
            {
                "name": "on-n1",
                "epoch": child["epoch"],
                "incarnation": 9,
                "state": "failed",
                "ended": True,
            }
        ],
    }
    stolen("POST", "/v1/agents/n1/reports", ended, 403)
    stolen("POST", "/v1/agents/n2/reports", ended)
    assert cluster.child("on-n1") == child, "the child of another node"
    assert "on-n1" not in json.dumps(
        stolen("GET", "/v1/agents/n2/assignments")
    ), "it reads another's spec"
    astray = {"id": "x", "boot_id": "x", "http": f"{cluster.address(1)}/v1/cluster?x=:1"}
    assert (
        stolen("PUT", "/v1/agents/n2", astray, 400)["field"] == "/http"
    ), "a path as a node's address"


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1, lease_ms=SHORT_LEASE_MS)
def test_node_credentials_are_scoped_and_revocable(cluster):
    def wait_node(node, state):
        wait_until(f"{node} is {state}", lambda: cluster.node(node)["state"] == state)

    cluster.put(cluster.witness_spec("on-n1"))
    cluster.start_agent(2)
    cluster.wait_ready()
    stolen = as_node(cluster, "n2")
    check_stolen(cluster, stolen)
    stolen("GET", "/v1/agents/n1/assignments", status=403)

    output(cluster, "node", "revoke", "n22", code=3)
    cluster.wait_settled()
    output(cluster, "node", "revoke", "n1")
    wait_node("n1", "lost")  # n2 reaches the leader, and so does not vouch for it
    wait_until("its child has moved", lambda: cluster.child("on-n1")["node"] == "n2")
    cluster.api("DELETE", "/v1/nodes/n1", status=200)
    refusal = as_node(cluster, "n1")("PUT", "/v1/agents/n1", {"id": "x", "boot_id": "x"}, 401)
    assert "was revoked" in refusal["detail"], refusal
    cluster.disable_witnesses()  # or the last node would vouch for itself
    output(cluster, "node", "revoke", "n2")
    wait_node("n2", "lost")


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=0, lease_ms=SHORT_LEASE_MS)
def test_a_revoked_node_cannot_return_with_a_new_certificate_from_the_operator(cluster):
    def register():
        context = cluster.authority.context(*cluster.authority.issue("agent", "n1"))
        body = {"id": "x", "boot_id": "x"}
        return send_request(https(cluster.address(), context), "PUT", "/v1/agents/n1", body)

    assert register().status == 200
    output(cluster, "node", "revoke", "n1")
    unauthorized(register(), "was revoked")
    wait_until("n1 is silent", lambda: cluster.node("n1")["state"] != "ready")
    cluster.api("POST", "/v1/nodes/n1/confirm-dead")
    cluster.api("DELETE", "/v1/nodes/n1")
    unauthorized(register(), "was revoked")


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=OwnPkiCluster, servers=3, agents=0)
def test_servers_join_return_and_leave_where_tokens_are_required(cluster):
    def wait_voters(*numbers):
        wait_until(
            f"{numbers} vote",
            lambda: [
                (server["id"], server["role"], bool(server["version"]))
                for server in cluster.api("GET", "/v1/cluster")["servers"]
            ]
            == [(n, "voter", True) for n in numbers],
            every=0.1,
        )

    wait_voters(1, 2, 3)
    damaged = cluster.server(3)
    damaged.stop()
    lose_vote(damaged)
    damaged.start()
    wait_until(
        "it asks for a certificate of its new id", lambda: "server-4.brood" in damaged.log_text()
    )
    for new, old in zip(cluster.authority.issue("server", 4), cluster.authority.files("server", 3)):
        os.rename(new, old)
    wait_voters(1, 2, 4)
    joining = cluster.programs["server-5"] = cluster.new_server(5).start()
    wait_until(
        "it serves", lambda: programs.fetch(joining.http, "GET", "/v1/tokens/self").status == 200
    )
    wait_until(
        "it is removed",
        lambda: cluster.request("DELETE", "/v1/machines/server-5").status < 300,
        every=0.2,
    )
    assert joining.process.wait(30 * cluster.slow) == 78, "the exit code of a removed server"
