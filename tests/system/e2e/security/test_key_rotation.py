"""`brood cluster rotate-key` in a cluster from `brood init`."""

import contextlib
import concurrent.futures
import http.client
import json
import pathlib
import shutil
import ssl
import sys

import pytest

from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_proxy_http import SHOW_KEY, deploy, request, start_proxy, visit
from tests.system.e2e.security.test_authority import bundles, run
from tests.system.e2e.security.test_secrets import stored_secrets, variables_of

DATABASE = {"name": "db", "command": ["/bin/sleep", "600"], "secrets": {"A": "the-value"}}


def keys_of(cluster, number):
    return (cluster.home(number) / "secrets.key").read_text().split()


def rotate(cluster, *options):
    return run(cluster, "cluster", "rotate-key", f"--timeout={60 * cluster.slow:.0f}s", *options)


def wait_rotated(cluster):
    wait_until(
        "the rotation is complete",
        lambda: not cluster.api("GET", "/v1/cluster")["key_rotation"]["rotating"],
        3 * DEADLINE_S * cluster.slow,
    )


def files_with(cluster, key):
    def contains(path):
        try:
            return path.is_file() and key.encode() in path.read_bytes()
        except FileNotFoundError:
            return False

    return set(filter(contains, pathlib.Path(cluster.directory).rglob("*")))


def deliver(cluster, tls_directory, key):
    """Sends a key to server 1, as the server whose files these are. Returns the status."""
    context = ssl.create_default_context(cafile=cluster.home(1) / "server/tls/ca.pem")
    context.load_cert_chain(tls_directory / "cert.pem", tls_directory / "key.pem")
    connection = http.client.HTTPSConnection(cluster.address(1), context=context)
    try:
        headers = {"Content-Type": "application/json"}
        connection.request("PUT", "/v1/cluster/key", json.dumps({"key": key}), headers)
        return connection.getresponse().status
    except OSError:
        return None
    finally:
        connection.close()


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1, lease_ms=30000)
def test_one_command_replaces_the_key_and_restarts_nothing(cluster):
    cluster.put(DATABASE)
    (before,) = cluster.wait_all_running(1)
    (old,) = keys_of(cluster, 1)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        rotation = pool.submit(rotate, cluster)
        while not concurrent.futures.wait([rotation], timeout=0.05).done:
            cluster.api("PUT", "/v1/children/db", DATABASE, (200, 503, 504))
    assert "has been replaced" in rotation.result()
    assert stored_secrets(cluster, "db")["A"]["sealed_with"] in rotation.result()
    run(cluster, "secret", "reseal", "--dry-run")
    assert "secrets_key" not in json.dumps(cluster.api("GET", "/v1/problems"))
    (after,) = cluster.wait_all_running(1)
    assert (after["pid"], after["fence"]) == (before["pid"], before["fence"])

    new = keys_of(cluster, 1)[0]
    assert [keys_of(cluster, number) for number in (1, 2, 3)] == [[new, old]] * 3
    run(cluster, "cluster", "snapshot", "save", f"{cluster.directory}/backup")
    assert files_with(cluster, new) == {cluster.home(n) / "secrets.key" for n in (1, 2, 3)}
    cluster.api("POST", "/v1/children/db/restart?wait&stable_ms=0")
    assert variables_of(cluster, "db")["A"] == "the-value"
    assert deliver(cluster, cluster.home(2) / "server/tls", "x" * 44) == 409


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=2, agents=1, lease_ms=30000)
def test_a_rotation_changes_the_key_of_the_tickets_and_fails_no_visit(cluster):
    def is_served():
        with contextlib.closing(visit(request())) as client:
            return client.read_response() == (200, b"ok")

    def has_rotated():
        if not is_served():
            pytest.fail("a visit has failed during the rotation")
        return rotation.done()

    program = SHOW_KEY.replace('os.environb[b"BROOD_KEY"]', 'b"ok"')
    deploy(cluster, "web", 1, sys.executable, "-Sc", program)
    (before,) = cluster.wait_all_running(1)
    proxy = start_proxy(cluster)
    for _ in range(2):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            cluster.api("POST", "/v1/cluster/key/rotate", status=(200, 202))
            rotation = pool.submit(wait_rotated, cluster)
            wait_until("the key is rotated", has_rotated, DEADLINE_S * cluster.slow)
        rotation.result()
    proxy.stop()
    start_proxy(cluster)
    assert is_served()
    (after,) = cluster.wait_all_running(1)
    assert after["pid"] == before["pid"]


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_rotation_survives_a_power_cut_and_waits_for_a_server_that_is_off(cluster):
    (old,) = keys_of(cluster, 1)
    cluster.server(3).stop()
    run(cluster, "cluster", "rotate-key", "-t", "0s", status=7)
    wait_until(
        "only server 3 is missing",
        lambda: "server n3" in run(cluster, "cluster", "rotate-key", "-t", "0s", status=7),
    )
    assert keys_of(cluster, 1)[0] == old
    cluster.server(1).end()
    cluster.server(2).end()
    cluster.start()
    wait_rotated(cluster)
    (first,) = {keys_of(cluster, number)[0] for number in (1, 2, 3)}
    assert first != old
    cluster.join(4, "--server")
    files = [(cluster.home(number) / "secrets.key").read_text() for number in (1, 2, 3, 4)]
    assert files[3] in files[:3]


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ManagedCluster, servers=2, agents=2)
def test_nothing_from_the_previous_ca_is_accepted_afterwards(cluster):
    stolen = shutil.copytree(cluster.home(2) / "server/tls", cluster.home(9))
    assert deliver(cluster, stolen, "x" * 44) == 409
    assert "the CA has been replaced" in rotate(cluster, "--ca")
    (trusted,) = bundles(cluster)
    assert (stolen / "ca.pem").read_text() not in trusted
    assert deliver(cluster, stolen, "x" * 44) in (None, 401)
    assert deliver(cluster, cluster.home(2) / "server/tls", "x" * 44) == 409


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_rotation_is_refused_if_a_server_cannot_write_its_key_file(cluster):
    (cluster.home(1) / "secrets.key").unlink()
    wait_until(
        "the server has reported it",
        lambda: cluster.request("POST", "/v1/cluster/key/rotate?dry_run").status == 409,
        DEADLINE_S * cluster.slow,
    )
    assert "not writable" in cluster.api("POST", "/v1/cluster/key/rotate", status=409)["detail"]
    assert cluster.api("GET", "/v1/cluster")["key_rotation"] is None


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_the_new_key_file_restores_an_earlier_backup(cluster):
    backup = f"{cluster.directory}/backup"
    cluster.put(DATABASE, wait=None)
    cluster.join_token()  # waits until the CA is in the state
    run(cluster, "cluster", "snapshot", "save", backup)
    rotate(cluster)
    new = stored_secrets(cluster, "db")["A"]["sealed_with"]
    cluster.stop()
    lost = cluster.home(1).rename(cluster.home(9))
    cluster.set_up(1, "init", "--restore", backup, "--secrets-key", lost / "secrets.key")
    cluster.start_server(1)
    wait_until(
        "the leader has resealed the secret",
        lambda: stored_secrets(cluster, "db")["A"]["sealed_with"] == new,
        DEADLINE_S * cluster.slow,
    )
