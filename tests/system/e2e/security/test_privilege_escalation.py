"""What an attacker can do with a node's credentials, a token for one user, or no token yet."""

import os

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.own_pki import OwnPkiCluster
from tests.lib.programs import send_request
from tests.system.e2e.security.test_authorization import SPEC, USER, as_node, bearer, holder
from tests.system.e2e.security.test_secrets import all_answers
from tests.system.e2e.security.test_tls import https
from tests.system.e2e.security.test_tokens import output

pytestmark = pytest.mark.sanitized

# The least that an agent must say to get secrets.
BARE = {
    "id": "x",
    "boot_id": "x",
    "spec_level": 1,
}


def certified(cluster, role, name, server=1):
    """A connection without a token, and not from the server's own address."""
    connection = https(
        cluster.address(server), cluster.authority.context(*cluster.authority.issue(role, name))
    )
    connection.source_address = ("127.0.0.66", 0)
    return connection


def check_claims(cluster, node, register):
    def granted():
        shown = cluster.node(node)
        shown["labels"].pop("server", None)
        return shown["labels"], shown["weight"], "brood node set" in shown["reason"]

    register(dict(BARE, labels={"zone": "edge"}, weight=2))
    assert granted() == ({"zone": "edge"}, 2, False), "a new node"
    for claims in (
        {"labels": {"zone": "vault"}, "weight": 2},
        {"labels": {"zone": "edge"}, "weight": 9},
        {"weight": 2},
    ):
        register({**BARE, **claims})
        assert granted() == ({"zone": "edge"}, 2, True), f"{node} after {claims}"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0, lease_ms=60000)
def test_a_registration_updates_only_the_platform_labels(cluster):
    agent = as_node(cluster, "n1")
    agent("PUT", "/v1/agents/n1", dict(BARE, arch="arm", os="linux", labels={"zone": "a"}))
    cluster.api("PATCH", "/v1/nodes/n1", {"labels": {}})
    agent("PUT", "/v1/agents/n1", dict(BARE, arch="arm64", os="linux", labels={"zone": "a"}))
    node = cluster.node("n1")
    assert (node["labels"], node["reason"]) == (
        {"arch": "arm64", "os": "linux", "server": "true"},
        "",
    )


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=4)
def test_the_label_server_follows_the_servers_and_cannot_be_claimed(cluster):
    def await_places(*nodes):
        def places():
            return sorted(child["node"] or "" for child in cluster.children("service=edge"))

        wait_until(f"it runs on {nodes}", lambda: places() == list(nodes), 60)

    spec = {"count": "per_node", "command": ["sleep", "1000"], "placement": {"require": ["server"]}}
    cluster.api("PUT", "/v1/services/edge", spec, (200, 201, 202))
    await_places("n1", "n2", "n3")

    cluster.join(5)
    as_node(cluster, "n5")("PUT", "/v1/agents/n5", dict(BARE, labels={"server": "true"}))
    assert cluster.node("n5")["labels"] == {}
    cluster.api("PATCH", "/v1/nodes/n4", {"labels": {"server": "true"}}, 400)
    cluster.api("PATCH", "/v1/nodes/n1", {"labels": {}})
    await_places("n1", "n2", "n3")

    cluster.join(4, "--server")
    cluster.start_server(4)
    await_places("n1", "n2", "n3", "n4")

    # The name of a node that has stopped is otherwise free.
    cluster.programs["agent-n2"].stop()
    wait_until("n2 has left", lambda: cluster.node("n2")["state"] == "left")
    said = cluster.set_up(6, "join", "--name", "n2", token=cluster.join_token(), status=4)
    assert "another machine is using" in said

    output(cluster, "machine", "rm", "n3")
    wait_until("n3 has no replica", lambda: not cluster.children("service=edge&node=n3"), 60)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0, lease_ms=60000)
def test_stolen_node_credentials_cannot_change_labels_to_obtain_secrets(cluster):
    stolen = as_node(cluster, "n1")
    cluster.put(
        dict(
            SPEC,
            name="ledger",
            secrets={"KEY": "confidential"},
            placement={"require": ["zone == vault"]},
        ),
        wait=None,
    )

    def has_secret():
        return "confidential" in str(stolen("GET", "/v1/agents/n1/assignments"))

    check_claims(cluster, "n1", lambda body: stolen("PUT", "/v1/agents/n1", body))
    assert not has_secret(), "it has the secret"
    assert (
        cluster.api("PATCH", "/v1/nodes/n1", {"weight": 0}, 400)["field"] == "/weight"
    ), "no weight at all"
    output(cluster, "nodes", "set", "n1", "--label", "zone=vault", "--weight", "3")
    wait_until("an admin's labels count", has_secret)
    node = cluster.node("n1")
    assert (node["weight"], node["reason"], node["address"]) == (3, "", None)
    output(cluster, "nodes", "set", "n1", "--weight", "4")
    assert cluster.node("n1")["labels"] == {"zone": "vault", "server": "true"}, "after a new weight"
    assert (
        '"n1"' in all_answers(cluster, ["ledger", "n1"])["/v1/children/ledger"]
    ), "a child on a node without an address"

    status = {
        "name": "ledger",
        "epoch": cluster.child("ledger")["epoch"],
        "incarnation": 1,
        "state": "running",
    }
    stolen("POST", "/v1/agents/n1/reports", {"session": node["session"], "children": [status]})
    stolen("POST", "/v1/agents/n1/lease", {"session": node["session"]})
    cluster.api("POST", "/v1/children/ledger/stop", status=(200, 202))
    wait_until(
        "a later write is in the journal", lambda: "/ledger/stop" in cluster.server(1).log_text()
    )
    assert (
        "/v1/agents/n1/reports" not in cluster.server(1).log_text()
        and "/lease" not in cluster.server(1).log_text()
    ), "agents fill the journal"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
@pytest.mark.root
def test_no_user_inherits_the_data_directory_of_another(cluster):
    shop = holder(cluster, "ci", "deploy all")
    agent = cluster.agent_directory("n1")

    def job(name, user, script, wanted="completed"):
        spec = {
            "name": name,
            "user": user,
            "command": ["/bin/sh", "-ec", f"cd $BROOD_DATA_DIR; {script}"],
            "restart": "temporary",
        }
        caller = None if user == "root" else shop
        cluster.put(spec, wait=None, headers=caller)
        cluster.wait_state(name, "completed", "failed")
        child = cluster.child(name)
        assert (
            wanted in f"{child['state']} {child['reason']}"
        ), f"'{script}' as {user}: {child['state']}, {child['reason']}"
        cluster.api("DELETE", f"/v1/children/{name}?wait", status=200, headers=caller)

    job("db", "root", "echo confidential >rows")
    job("db", "nobody", "cat rows", "files of another user")
    job("db", "root", "chown daemon .")  # as a database does
    job("db", "root", "test -s rows")
    job("next", "root", "true")  # an empty one is anybody's
    job("next", "nobody", "touch planted")
    job("next", "nobody", "test -e planted")
    job("next", "root", "cat planted", "files of another user")
    os.chown(agent / "data/next", 0, 0)
    job("next", "root", "cat planted")
    (agent / "data/link").symlink_to("nowhere")  # mkdir fails, and so would chown
    job("link", "nobody", "true", "cannot create the data directory")
    locks = list(agent.glob("*lock"))
    assert {lock.stat().st_mode & 0o777 for lock in locks} == {
        0o600
    }, f"who could hold {locks} against the next agent"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_token_for_one_supervisor_can_check_the_removal_of_its_child(cluster):
    """After the removal, the child's name no longer belongs to the application."""
    token = holder(cluster, "ci", "deploy application:web")["Authorization"].split()[1]
    cluster.put({"name": "web", "user": USER, "command": ["/bin/sleep", "600"]}, wait=None)
    done = cluster.run("rm", "web", "--token", token)
    assert done.returncode == 0, f"exit code of brood rm: {done.stderr}"


def check_leaderless_journal(cluster):
    for number in (2, 3):
        cluster.server(number).end()
    wait_until("it has no leader", lambda: cluster.get("/readyz").status == 503)
    assert (
        send_request(certified(cluster, "agent", "n1"), "PUT", "/v1/agents/n1", BARE).status == 503
    ), "a registration"
    cluster.server(1).stop()
    assert (
        "/v1/agents/n1" not in cluster.server(1).log_text()
    ), "agents that try again fill the journal"


@pytest.mark.cluster(kind=OwnPkiCluster, servers=0, agents=0)
def test_a_client_certificate_gets_the_first_token_and_nothing_else(cluster):
    cluster.server_count = 3
    for number in (1, 2, 3):
        server = cluster.programs[f"server-{number}"] = cluster.new_server(number)
        server.arguments = [
            word
            for word in server.arguments
            if word not in ("--admin-token-file", cluster.token_file)
        ]
        server.start()
    for number in (1, 2, 3):
        wait_until("it has a leader", lambda: cluster.get("/readyz", server=number).status == 200)
    posing = {
        "X-Brood-Forwarded": "1",
        "X-Brood-From": "127.0.0.1",
        "X-Brood-Certificate": "ann.client.brood 00 1 4000000000 0",
    }
    for number in (1, 2, 3):
        assert (
            send_request(
                certified(cluster, "agent", "n1", number),
                "POST",
                "/v1/tokens/bootstrap",
                headers=posing,
            ).status
            == 403
        ), "a node"
    leader = send_request(certified(cluster, "server", 9), "GET", "/v1/cluster").json["leader"][
        "id"
    ]
    ann = certified(cluster, "client", "ann", 1 + leader % 3)
    # A follower that believed them would not forward it.
    made = send_request(ann, "POST", "/v1/tokens/bootstrap", headers=posing)
    assert (made.status, made.json.get("created_by")) == (201, "client:ann"), "the first token"
    cluster.use_token(made.json["secret"])
    cluster.api("GET", "/v1/tokens")
    for method, path, status in (
        ("POST", "tokens/bootstrap", 409),
        ("POST", "tokens/recover", 401),
        ("GET", "children", 401),
        ("GET", "agents/ann/assignments", 401),
    ):
        assert (
            send_request(ann, method, f"/v1/{path}").status == status
        ), f"{path} by the certificate alone"


@pytest.mark.cluster(kind=OwnPkiCluster, servers=0, agents=0)
def test_the_admin_token_file_takes_precedence_over_a_local_bootstrap(cluster):
    def bootstrap():
        status = cluster.request("POST", "/v1/tokens/bootstrap", headers=bearer(None)).status
        return status != 503 and status

    cluster.server_count = 3
    for number in (1, 2, 3):
        cluster.programs[f"server-{number}"] = cluster.new_server(number).start()
    assert (
        wait_until("it is decided", bootstrap) == 409
    ), "a request that has waited for the first leader"
    cluster.api("GET", "/v1/tokens")
    check_leaderless_journal(cluster)
