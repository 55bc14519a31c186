"""Certificates that the cluster renews by itself."""

import contextlib
import http.client
import random
import ssl
import time

import pytest

from tests.lib.harness import DEADLINE_S, call, remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import send_request

LONG_LEASE_MS = 20_000  # outlasts a stall of the machine


def read_all(cluster, name):
    """Returns this file of every server and agent."""
    return [
        (cluster.home(number) / role / "tls" / name).read_text()
        for role, count in (("server", cluster.server_count), ("agent", cluster.agent_count))
        for number in range(1, count + 1)
    ]


def set_lifetime(cluster, seconds):
    cluster.api("PATCH", "/v1/cluster", {"certificate_lifetime_ms": int(seconds) * 1000})


def rotate(cluster):
    """Also updates the client, because its CA outlasts only one rotation."""
    cluster.context.load_verify_locations(cadata="".join(read_all(cluster, "ca.pem")))
    cluster.api("POST", "/v1/cluster/ca/rotate", status=(202, 204))


def restart_servers(cluster, *numbers):
    for number in numbers:
        cluster.kill(f"server-{number}")
        cluster.server(number).process.wait()
    cluster.start()


def wait_renewed(cluster, before):
    wait_until(
        "every certificate is renewed",
        lambda: set(before).isdisjoint(read_all(cluster, "cert.pem")),
        2 * DEADLINE_S * cluster.slow,
        0.2,
    )


def wait_rotated(cluster):
    def is_over():
        bundles = "".join(set(read_all(cluster, "ca.pem")))
        rotating = cluster.api("GET", "/v1/cluster")["ca"]["rotating"]
        with open(cluster.ca, encoding="ascii") as first:
            return not rotating and bundles.count("BEGIN") == 1 and bundles != first.read()

    wait_until("all trust only the new CA", is_over, 2 * DEADLINE_S * cluster.slow, 0.2)


@contextlib.contextmanager
def undisturbed_children(cluster):
    """Runs a child on each node, which would be stopped if the node lost its lease."""
    names = [node["name"] for node in cluster.nodes()]
    for name in names:
        placement = {"require": [f"node == {name}"]}
        cluster.put(cluster.witness_spec(f"on-{name}", placement=placement, partition="fence"))
    pids, keys = [child["pid"] for child in cluster.children()], read_all(cluster, "key.pem")
    yield
    assert [child["pid"] for child in cluster.wait_all_running(len(names))] == pids
    assert read_all(cluster, "key.pem") == keys, "a key has changed"
    for name in names:
        assert len(cluster.starts(f"on-{name}")) == 1, f"starts on {name}"
        assert cluster.get(f"/v1/children/on-{name}/logs").status == 200, f"logs of {name}"


def send_as(files, address, *request):
    """Sends a request with the certificate and the key in `files`, and without a token."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(*files)
    connection = http.client.HTTPSConnection(address, context=context, timeout=DEADLINE_S)
    with contextlib.closing(connection):
        return send_request(connection, *request)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=LONG_LEASE_MS)
def test_renewals_and_an_interrupted_rotation_restart_no_child(cluster):
    with undisturbed_children(cluster):
        first = read_all(cluster, "cert.pem")
        set_lifetime(cluster, 40)
        wait_renewed(cluster, first)
        second = read_all(cluster, "cert.pem")[cluster.server_count :]  # only the nodes' expire
        wait_renewed(cluster, second)
        rotate(cluster)
        restart_servers(cluster, 1)
        wait_rotated(cluster)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_failing_renewal_is_a_problem_until_it_succeeds(cluster):
    code, directory = "agent_certificate_not_renewed", cluster.home(1) / "agent/tls"
    assert [each for each in cluster.problems() if "certificate" in each] == []
    before, moved = read_all(cluster, "cert.pem"), directory.rename(directory.with_name("moved"))
    set_lifetime(cluster, 86400)
    found = wait_until("it is a problem", lambda: cluster.problems("error").get(code), every=0.2)
    assert "in 29 days" in found and str(directory) in found, found
    moved.rename(directory)
    wait_renewed(cluster, before)
    wait_until("the problem ends", lambda: code not in cluster.problems(), every=0.2)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=3)
def test_only_a_member_can_renew_and_only_its_own_certificate(cluster):
    def renew(node, by, key_of, query=""):
        key = cluster.home(key_of) / "agent/tls/key.pem"
        csr = call("openssl", "req", "-new", "-key", str(key), "-subj", "/CN=server-1.brood")
        files = [cluster.home(by) / "agent/tls" / name for name in ("cert.pem", "key.pem")]
        path = f"/v1/agents/n{node}/certificate{query}"
        return send_as(files, cluster.address(), "POST", path, {"csr": csr})

    first = renew(2, by=2, key_of=2).json["certificate"]
    encoded = ssl.PEM_cert_to_DER_cert(first)
    assert b"n2.agent.brood" in encoded and b"server-1" not in encoded, "the request set a name"
    assert renew(2, by=2, key_of=2, query="?dry_run").status == 204
    assert renew(1, by=2, key_of=2).status == 403, "for another node"
    assert renew(2, by=2, key_of=1).status == 403, "for another key"

    cluster.programs["agent-n2"].stop()
    wait_until("n2 is removed", lambda: cluster.request("DELETE", "/v1/nodes/n2").status < 300)
    assert renew(2, by=2, key_of=2).status == 401, "by a removed node"
    cluster.programs["agent-n3"].stop()
    assert renew(3, by=3, key_of=3).status == 200, "by a node that has left"
    cluster.api("POST", "/v1/nodes/n3/revoke", status=204)
    assert renew(3, by=3, key_of=3).status == 401, "by a revoked node"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_metrics_token_obtains_a_certificate_for_only_the_agents_metrics(cluster):
    token = {"name": "scraper", "rules": [{"right": "metrics", "scope": "all"}], "ttl_ms": 3600_000}
    cluster.environment["BROOD_TOKEN"] = cluster.api("POST", "/v1/tokens", token, 201)["secret"]
    files, keys = [cluster.home(1) / f"client-metrics.{kind}" for kind in ("pem", "key")], set()
    for _ in range(2):
        done = cluster.run("tls", "metrics", "--dir", cluster.home(1))
        assert done.returncode == 0, done.stderr
        keys.add(files[1].read_text())
    assert (len(keys), files[1].stat().st_mode & 0o077) == (1, 0), "one private key"
    end = call("openssl", "x509", "-in", str(files[0]), "-noout", "-enddate").strip().split("=")[1]
    assert ssl.cert_time_to_seconds(end) <= time.time() + 3600, f"it outlasts the token: {end}"

    agent = cluster.api("GET", "/v1/targets/agents")[0]["targets"][0]
    assert send_as(files, agent, "GET", "/metrics").status == 200
    assert send_as(files, agent, "GET", "/v1/data").status == 403, "the node's data"
    for request in ("GET", "/v1/children"), ("POST", "/v1/certificates/metrics"):
        assert send_as(files, cluster.address(), *request).status == 401, request
    response = send_as(files, cluster.address(), "POST", "/v1/tokens/bootstrap")
    assert response.status in (403, 409), response


@pytest.mark.release
@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, lease_ms=10_000)
def test_ten_minutes_with_certificates_of_two_minutes_restart_no_child(cluster):
    """Witnesses are disabled, so that they cannot hide an interruption of the renewals."""
    cluster.disable_witnesses()
    set_lifetime(cluster, 120)
    seen = set()

    def observe(seconds):
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            seen.update(read_all(cluster, "cert.pem"))
            assert [each for each in cluster.problems() if "certif" in each] == []
            time.sleep(1)

    with undisturbed_children(cluster):
        observe(150)
        restart_servers(cluster, cluster.wait_leader())
        observe(150)
        rotate(cluster)
        restart_servers(cluster, cluster.wait_leader())
        observe(300)
        wait_rotated(cluster)
    assert 3 * 10 <= len(seen) <= 3 * 26, f"{len(seen)} certificates were issued"
    remark(f"{len(seen)} certificates")


@pytest.mark.release
@pytest.mark.timeout(900)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, lease_ms=10_000)
def test_random_rotations_and_crashes_restart_no_child(cluster, options):
    rng = random.Random(options.seed)
    steps = {
        "rotate": lambda: rotate(cluster),
        "change the lifetime": lambda: set_lifetime(cluster, rng.choice((60, 90, 86400))),
        "kill the leader": lambda: restart_servers(cluster, cluster.wait_leader()),
        "kill a server": lambda: restart_servers(cluster, rng.choice(cluster.numbers())),
        "kill all servers": lambda: restart_servers(cluster, *cluster.numbers()),
        "kill an agent": lambda: cluster.kill(f"agent-n{rng.choice(cluster.numbers())}"),
    }
    names = [*steps, "rotate"] * 6
    with undisturbed_children(cluster):
        for name in rng.sample(names, len(names)):
            print(time.strftime("%T"), name)
            steps[name]()
            time.sleep(rng.uniform(0, 5))  # varies the stage at which the next step strikes
        wait_rotated(cluster)
