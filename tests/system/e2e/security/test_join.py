"""POST /v1/join from a client that is not `brood join`, and what its certificates allow."""

import json
import pathlib
import ssl
import subprocess

import pytest

from tests.lib.harness import call, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import send_request
from tests.system.e2e import malformed
from tests.system.e2e.openapi import Api
from tests.system.e2e.security.test_authorization import holder, new_token
from tests.system.e2e.security.test_tls import https
from tests.system.e2e.security.test_tokens import output, unauthorized

pytestmark = pytest.mark.sanitized


class Machine:
    """Its certificate request asks to be a server and a CA, which must have no effect."""

    def __init__(self, cluster, label):
        self.cluster, self.path = cluster, pathlib.Path(cluster.directory, label)
        call(
            *"openssl req -new -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256".split(),
            *"-subj /CN=server-1.brood -addext subjectAltName=DNS:server-1.brood".split(),
            *("-addext", "basicConstraints=CA:TRUE", "-keyout", f"{self.path}.key"),
            *("-out", str(self.path)),
        )
        self.request = self.path.read_text()
        self.body = {"name": "n7", "certificate_request": self.request}

    def join(self, token):
        joined = self.cluster.api("POST", "/v1/join", self.body, headers=token)
        self.path.write_text(joined["certificate"])
        return joined

    def send(self, method, path, body=None):
        context = ssl.create_default_context(cafile=self.cluster.ca)
        context.load_cert_chain(self.path, f"{self.path}.key")
        return send_request(https(self.cluster.address(), context), method, path, body)

    def register(self):
        return self.send("PUT", "/v1/agents/n7", {"id": self.path.name, "boot_id": "b"})

    def renew(self):
        return self.send("POST", "/v1/agents/n7/certificate", {"csr": self.request})


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_join_is_as_openapi_describes_and_a_refusal_changes_nothing(cluster):
    nodes = holder(cluster, "nodes", kind="join")
    servers = holder(cluster, "servers", kind="server_join")
    expired = holder(cluster, "expired", kind="join", ttl_ms=1)
    revoked = holder(cluster, "revoked", kind="join")
    output(cluster, "token", "revoke", "revoked")
    new_token(cluster, "more", kind="server_join", by=nodes, status=403)
    new_token(cluster, "more", kind="join", by=holder(cluster, "a", "admin prefix:a"), status=403)
    cluster.api("GET", "/v1/nodes", status=403, headers=nodes)
    made = new_token(cluster, "whole", kind="join")
    assert made["join_token"].endswith("." + made["secret"])
    first, second = Machine(cluster, "first"), Machine(cluster, "second")
    assert first.join(nodes)["server"] is None
    server = {"certificate_request": second.request, "raft": "127.0.0.9:2", "http": "127.0.0.9:1"}
    promotion = first.body | {"server": server}

    with Api(cluster, 1) as api:
        operation, index = api.operations["joinCluster"], cluster.get("/v1/cluster").index
        for token, body, status, words in (
            (expired, None, 401, "expired"),
            (revoked, None, 401, "revoked"),
            ({}, None, 403, "requires a join token"),
            (nodes, promotion, 403, "can only add nodes"),
            (servers, None, 403, "can only add servers"),
            (nodes, second.body, 409, "node name 'n7'"),
            (servers, second.body | {"server": server}, 409, "node name 'n7'"),
            (servers, first.body | {"server": server | {"id": 1}}, 409, "other addresses"),
            (servers, first.body | {"server": server | {"raft": "server-1.Brood:1"}}, 400, "raft"),
            (nodes, first.body | {"certificate_request": "text"}, 400, "request"),
        ):
            assert words in api(operation.id, status, body, token).json["detail"]
        operation.usual_headers.update(nodes)
        for request, statuses, _ in malformed.requests(operation):
            api.send(operation, request, statuses)
        api(operation.id, 204, dry_run=True)
        assert "join:" not in json.dumps(cluster.events(index))

        replay = {"Idempotency-Key": "once"}
        for headers in (servers | replay, servers | replay, servers):
            joined = api(operation.id, 200, promotion, headers).json
            assert (joined["cluster_name"], joined["server"]["id"]) == ("test", 2)
        assert joined["server"]["secrets_key"] == (cluster.home(1) / "secrets.key").read_text()
        api(operation.id, 403, promotion, nodes | replay)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_removed_revoked_or_replaced_node_can_neither_register_nor_renew(cluster):
    def expect_locked_out(machine, words):
        unauthorized(machine.register(), words)
        unauthorized(machine.renew(), words)

    file = pathlib.Path(cluster.directory, "join-token")
    output(cluster, "token", "join", "--file", str(file))
    assert file.read_text().startswith("brood1.node.") and file.stat().st_mode & 0o777 == 0o600
    token = {"Authorization": "Bearer " + file.read_text().strip().split(".")[-1]}
    replay = token | {"Idempotency-Key": "once"}
    first, second = Machine(cluster, "first"), Machine(cluster, "second")
    first.join(token)
    shown = subprocess.check_output(["openssl", "x509", "-text", "-in", first.path], text=True)
    assert "DNS:n7.agent.brood" in shown and "server-1" not in shown and "CA:TRUE" not in shown
    assert first.renew().status == 409, "it has not registered, so no operator can see it"
    assert first.register().status == first.renew().status == 200

    wait_until("it is silent", lambda: cluster.node("n7")["state"] != "ready")
    cluster.api("POST", "/v1/nodes/n7/confirm-dead")
    cluster.api("DELETE", "/v1/nodes/n7")
    expect_locked_out(first, "was removed")
    first.join(replay)
    assert first.send("GET", "/v1/tokens/self").status == 200

    output(cluster, "nodes", "revoke", "n7")
    expect_locked_out(first, "was revoked")
    for headers in (token, replay):
        cluster.api("POST", "/v1/join", first.body, 409, headers=headers)
    second.join(token)
    expect_locked_out(first, "was replaced")
    assert second.register().status == second.renew().status == 200
