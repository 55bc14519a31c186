"""The cluster's own CA: its rotation, and the servers' copies of it."""

import pathlib
import shutil
import socket
import ssl

import pytest

from tests.fuzz.test_peer_port import REPLY_SIZE, hello
from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster


def run(cluster, *arguments, status=0):
    done = cluster.run(*arguments, timeout=3 * DEADLINE_S * cluster.slow)
    assert done.returncode == status, done.stderr
    return done.stdout + done.stderr


def bundles(cluster):
    return {path.read_text() for path in pathlib.Path(cluster.data).glob("*/*/tls/ca.pem")}


def wait_renewed(cluster):
    def is_done():
        authority = cluster.api("GET", "/v1/cluster")["ca"]
        return not authority["rotating"] and not authority["pending"]

    wait_until("all machines have renewed", is_done, 2 * DEADLINE_S * cluster.slow, 0.2)


@pytest.mark.timeout(150)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=3)
def test_a_rotation_waits_for_absent_servers_and_survives_its_leader(cluster):
    """The test's clients keep the first CA file throughout."""
    (first,), token = bundles(cluster), cluster.join_token()
    cluster.server(3).stop()
    cluster.wait_leader()
    assert "server n3" in run(cluster, "cluster", "rotate-ca", "-t", "0s", status=7), "it is named"
    cluster.api("POST", "/v1/cluster/ca/rotate", status=204)
    cluster.server(cluster.wait_leader()).end()
    cluster.start()
    wait_renewed(cluster)
    second = cluster.get("/v1/ca").text
    assert second != first and second.count("BEGIN") == 1, second
    assert cluster.get("/v1/ca?retired").text == second + first, "with the retired CA"
    cluster.set_up(4, "join", token=token)
    assert bundles(cluster) == {second}, "what the machines trust"


@pytest.mark.timeout(150)
@pytest.mark.parametrize("rotated", [False, True])
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_backup_and_the_secrets_key_restore_the_ca(cluster, rotated):
    """After a rotation, an earlier backup also needs the server's copy of the CA."""
    data, backup = cluster.home(1) / "server", cluster.home(1) / "backup"
    server = cluster.api("GET", "/v1/cluster")["servers"][0]
    wait_until("the CA is stored", lambda: cluster.api("GET", "/v1/cluster")["ca"])
    run(cluster, "snapshot", "save", backup)
    if rotated:
        run(cluster, "cluster", "rotate-ca")
    (trusted,), before = bundles(cluster), cluster.api("GET", "/v1/cluster")["ca"]["fingerprint"]
    cluster.server(1).end()
    files = [path for path in (backup, *data.rglob("*")) if path.is_file()]
    keys = [path.name for path in files if b"PRIVATE KEY" in path.read_bytes()]
    assert keys == ["key.pem"], "files with a plain key"

    lost = data.rename(cluster.home(1) / "lost")
    if rotated:
        shutil.copytree(lost / "tls", data / "tls")
    where = f"--data-dir={data}", "--id=1", f"--http={server['http']}", f"--raft={server['raft']}"
    run(cluster, "snapshot", "restore", backup, *where)
    cluster.start()
    wait_until("it signs", lambda: cluster.api("GET", "/v1/cluster")["ca"]["fingerprint"] == before)
    wait_renewed(cluster)
    assert bundles(cluster) == {trusted}, "what the machines trust"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_the_removal_of_a_machine_ends_the_raft_connection_of_its_server(cluster):
    cluster.join(2, "--server")
    files, context = cluster.home(2) / "server/tls", ssl.create_default_context(cafile=cluster.ca)
    context.load_cert_chain(files / "cert.pem", files / "key.pem")
    host, port = cluster.api("GET", "/v1/cluster")["servers"][0]["raft"].split(":")
    plain = socket.create_connection((host, port), DEADLINE_S * cluster.slow)
    with context.wrap_socket(plain, server_hostname=host) as peer:
        peer.sendall(hello(2, 1, "127.0.0.9:1", bytes(32)))
        assert len(peer.recv(REPLY_SIZE)) == REPLY_SIZE, "the response"
        run(cluster, "machine", "rm", "n2")
        assert peer.recv(1) == b"", "the end of the connection"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_the_ca_survives_a_change_of_the_secrets_key(cluster):
    def restart_with(keys):
        cluster.server(1).stop()
        path.write_text(keys)
        cluster.start_server(1)

    path, new = cluster.home(1) / "secrets.key", "a new key of at least thirty-two characters\n"
    old = path.read_text()
    wait_until("the CA is stored", lambda: cluster.api("GET", "/v1/cluster")["ca"])
    restart_with(new + old)
    wait_until("it is resealed", lambda: cluster.api("POST", "/v1/secrets/reseal")["complete"])
    restart_with(new)
    run(cluster, "cluster", "rotate-ca")


@pytest.mark.timeout(150)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=3)
def test_machines_and_contexts_follow_repeated_rotations(cluster):
    for _ in range(3):
        done = cluster.on(1, "cluster", "rotate-ca")
        assert done.returncode == 0, done.stderr
        (trusted,) = bundles(cluster)
        cluster.context.load_verify_locations(cadata=trusted)
        cluster.server(cluster.wait_leader()).end()  # its Raft connections need new handshakes
        cluster.start()


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_server_with_damaged_files_issues_a_certificate_for_its_new_id(cluster):
    def members():
        return {each["id"]: each["role"] for each in cluster.api("GET", "/v1/cluster")["servers"]}

    wait_until("it has the CA", (cluster.home(3) / "server/tls/authority").exists)
    cluster.server(3).stop()
    for path in (cluster.home(3) / "server/raft").iterdir():
        path.unlink()
    cluster.server(3).start()
    wait_until("it is readmitted", lambda: members() == dict.fromkeys((1, 2, 4), "voter"))
