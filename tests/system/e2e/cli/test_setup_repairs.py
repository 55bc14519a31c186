"""brood init and brood join when servers are down, replaced or lost."""

import base64
import re
import shutil
import subprocess

import pytest

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.system.e2e.cli.test_setup import CONFLICT, DENIED, USAGE, one_machine, refused

NO_SERVER = 8


def with_servers(token, *addresses):
    servers = base64.urlsafe_b64encode(",".join(addresses).encode()).decode().rstrip("=")
    return token.replace(token.split(".")[3], servers)


def back_up(cluster):
    """Returns the options that restore the backup."""
    snapshot, key = f"{cluster.directory}/snapshot", f"{cluster.directory}/key"
    cluster.join_token()  # waits until the CA is in the state
    assert cluster.run("snapshot", "save", snapshot).returncode == 0
    shutil.copy(cluster.home(1) / "secrets.key", key)
    return ["--restore", snapshot, "--secrets-key", key]


def lose_first_machine(cluster):
    cluster.programs["agent-n1"].stop()
    cluster.server(1).stop()
    cluster.home(1).rename(cluster.home(9))


@one_machine
def test_join_waits_for_a_server_and_gives_the_node_its_labels(cluster):
    token, home = cluster.join_token(), cluster.home(2)
    for label in ("zone", "os=plan9", "zone=a\nweight = 2"):
        assert "--label" in refused(cluster, 2, "join", "--label", label, token=token, status=USAGE)
    cluster.server(1).stop()
    output = refused(cluster, 2, "join", "--timeout=500ms", token=token, status=NO_SERVER)
    assert cluster.address() in output

    (home / "token").write_text(token)
    (home / "agent.conf").write_text("label=zone=old\nlabel = disk=ssd\n")
    host, port = cluster.address(2).split(":")
    labels = ["--label=zone=a", "--label=rack=7"]
    command = [cluster.brood, "join", f"--dir={home}", f"--token-file={home}/token", "--name=n2"]
    command += [f"--address={host}", f"--port={port}", *labels]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as joining:
        assert any("waiting for the cluster" in line for line in joining.stderr)
        cluster.start_server(1)
        assert joining.wait() == 0, joining.stderr.read()
    cluster.start_agent(2)
    cluster.wait_ready()
    assert cluster.node("n2")["labels"].items() >= {"zone": "a", "rack": "7", "disk": "ssd"}.items()
    outdated = with_servers(token, cluster.address(3))
    assert "already joined" in refused(cluster, 2, "join", *labels, token=outdated)


@one_machine
def test_join_skips_a_server_of_another_cluster(cluster):
    token = with_servers(cluster.join_token(), cluster.address(3), cluster.address(1))
    cluster.set_up(3, "init")
    command = [cluster.brood, "server", f"--config={cluster.home(3)}/server.conf"]
    with subprocess.Popen(command) as foreign:
        try:
            wait_until("it responds", lambda: cluster.on(3, "node", "ls").returncode == 0)
            assert "has joined the cluster 'test'" in cluster.set_up(2, "join", token=token)
        finally:
            foreign.terminate()


@one_machine
def test_init_fails_on_a_revoked_machine(cluster):
    cluster.programs["agent-n1"].stop()
    assert cluster.run("node", "revoke", "n1").returncode == 0
    assert "brood join" in cluster.set_up(1, "init", status=DENIED)
    cluster.join(1)
    cluster.set_up(1, "init")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2, lease_ms=60000)
def test_a_restore_refuses_the_name_of_a_machine_that_was_being_removed(cluster):
    # This child blocks the drain, so the removal cannot end before the backup.
    cluster.put(cluster.witness_spec("kept", placement={"require": ["node == n2"]}))
    cluster.run("machine", "rm", "n2", "--no-wait").check_returncode()
    restore = back_up(cluster)
    assert "being removed" in cluster.set_up(2, "init", *restore, "--replace", status=CONFLICT)


@one_machine
def test_a_restore_checks_its_input_and_is_done_only_once(cluster):
    restore = back_up(cluster)
    assert "server's data" in refused(cluster, 1, "init", *restore, status=CONFLICT)
    cluster.set_up(3, "init")
    assert "another cluster" in refused(cluster, 3, "init", *restore, status=CONFLICT)
    lose_first_machine(cluster)
    assert "--recovery-key" in refused(cluster, 1, "init", *restore[:2], status=USAGE)
    wrong_key = [*restore[:3], cluster.home(3) / "secrets.key"]
    assert "does not contain the key" in refused(cluster, 1, "init", *wrong_key, status=USAGE)
    assert "--replace" in refused(cluster, 1, "init", *restore, status=CONFLICT)
    assert not list(cluster.home(1).iterdir())

    restore.append("--replace")
    cluster.set_up(1, "init", *restore)
    (cluster.home(1) / "server/raft.mark").unlink()  # as if it had been interrupted
    assert "Restored the state" in cluster.set_up(1, "init", *restore)
    cluster.start_server(1)
    cluster.start_agent(1)
    cluster.wait_ready()
    wait_until("root is logged in", lambda: cluster.on(1, "nodes", "-o", "name").stdout == "n1\n")
    assert "restored here before" in refused(cluster, 1, "init", *restore)


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ManagedCluster, servers=2, agents=2, lease_ms=60000)
def test_a_machine_from_after_a_rotation_joins_a_restored_cluster_with_its_child(cluster):
    cluster.put(cluster.witness_spec("kept", placement={"require": ["node == n2"]}))
    restore = back_up(cluster)
    assert cluster.run("cluster", "rotate-ca").returncode == 0
    lose_first_machine(cluster)
    cluster.server(2).stop()
    cluster.set_up(1, "init", *restore, "--replace")
    cluster.start_server(1)
    cluster.start_agent(1)
    former_token = cluster.root_token(2)
    token = cluster.run("token", "join", "--server").stdout
    output = cluster.set_up(2, "join", "--server", token=token)
    assert re.search("former server.*as server 4", output, re.S)
    assert list(cluster.home(2).glob("server/former-*/raft.mark"))
    assert cluster.root_token(2) != former_token
    cluster.start_server(2)
    reload = ["agent", "reload", "--reconfigure", *cluster.programs["agent-n2"].arguments[2:]]
    cluster.on(2, *reload).check_returncode()
    cluster.wait_ready()
    wait_until("the child is adopted", lambda: cluster.child("kept")["state"] == "running")
    assert len(cluster.starts("kept")) == 1
