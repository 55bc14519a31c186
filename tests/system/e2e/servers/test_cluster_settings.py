"""The backup policy and the API's names belong to the cluster, so every server follows them."""

import base64
import pathlib
import socket
import ssl

import pytest

from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster


class ConfiguredCluster(ManagedCluster):
    """`brood init` receives the settings."""

    def backups(self):
        return pathlib.Path(self.directory, "backups").absolute()

    def set_up(self, number, command, *flags, **others):
        if command == "init":
            self.backups().mkdir(exist_ok=True)
            policy = ("--snapshot-dir", self.backups(), "--snapshot-every", "1s")
            flags = (*policy, "--api-names", "first.invalid", *flags)
        return super().set_up(number, command, *flags, **others)


def change(cluster, *flags):
    done = cluster.run("cluster", "set", *flags)
    assert done.returncode == 0, done.stderr


def has_name(cluster, number, name):
    host, port = cluster.address(number).split(":")
    with socket.create_connection((host, int(port)), DEADLINE_S) as connection:
        try:
            cluster.context.wrap_socket(connection, server_hostname=name).close()
        except ssl.SSLCertVerificationError:
            return False
    return True


def wait_named(cluster, name):
    wait_until(
        f"all certificates have {name}", lambda: all(has_name(cluster, n, name) for n in (1, 2, 3))
    )


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ConfiguredCluster, servers=3, agents=0)
def test_joined_servers_follow_the_settings(cluster):
    wait_named(cluster, "first.invalid")
    change(cluster, "--api-names", "second.invalid,203.0.113.7:443,[2001:db8::7],*.any.invalid")
    for name in ("second.invalid", "203.0.113.7", "2001:db8::7", "a.any.invalid"):
        wait_named(cluster, name)
    assert not has_name(cluster, 1, "first.invalid")
    port = cluster.address(1).split(":")[1]
    addresses = base64.urlsafe_b64decode(cluster.join_token().split(".")[3] + "==").decode()
    assert addresses.endswith(f",second.invalid:{port},203.0.113.7:443,[2001:db8::7]:{port}")

    cluster.server(1).end()
    before = set(cluster.backups().glob("*.snapshot"))
    wait_until("backups continue", lambda: set(cluster.backups().glob("*.snapshot")) - before)

    cluster.server(2).end()
    cluster.server(3).end()
    cluster.server(1).start()
    wait_until("the name needs no quorum", lambda: has_name(cluster, 1, "second.invalid"))
    cluster.start()


@pytest.mark.timeout(120)
@pytest.mark.cluster(kind=ConfiguredCluster, servers=1, agents=0)
def test_neither_invalid_nor_initial_values_replace_a_setting(cluster):
    # A name that does not resolve must not keep a node out.
    cluster.join(2)
    cluster.start_agent(2)
    wait_until("the node registers", lambda: cluster.get("/v1/nodes/n2").status == 200)

    change(cluster, "--api-names", "")
    change(cluster, "--snapshot-dir", "")
    names = ["", "a,b", "a..b", "a\n", "a:0", "::1", "0.0.0.0", "https://a", "*", "é", "a" * 64]
    invalid = [("api_names", [name]) for name in names]
    invalid += [("snapshot_dir", "relative"), ("snapshot_dir", "/a\n"), ("snapshot_every_ms", 999)]
    for field, value in invalid:
        problem = cluster.api(
            "PATCH", "/v1/cluster", {field: value, "snapshot_keep": 5}, status=400
        )
        assert problem["field"].startswith(f"/{field}")
    assert "cluster set" in cluster.set_up(1, "init", "--snapshot-keep", "5", status=4)

    cluster.server(1).end()
    cluster.start_server(1)
    stored = cluster.api("PATCH", "/v1/cluster", {"snapshot_every_ms": 2000})
    assert (stored["api_names"], stored["snapshot_dir"], stored["snapshot_keep"]) == ([], None, 24)
    log = cluster.server(1).log_text
    wait_until("the server warns", lambda: "ignoring 'api-names'" in log())
    assert "ignoring 'snapshot-dir'" in log()
    assert "ignoring 'snapshot-keep'" not in log()


@pytest.mark.timeout(180)
@pytest.mark.cluster(kind=ConfiguredCluster, servers=1, agents=0)
def test_a_backup_is_overdue_until_one_is_complete(cluster):
    wait_until("a backup is recorded", lambda: cluster.api("GET", "/v1/cluster")["backup_at"])
    missing = cluster.backups() / "missing"
    change(cluster, "--snapshot-dir", str(missing))
    wait_until("it is overdue", lambda: "backup_overdue" in cluster.problems(), 90, 0.5)
    change(cluster, "--snapshot-keep", "2")
    assert "backup_overdue" in cluster.problems()
    assert "brood_snapshot_copy_timestamp_seconds" in cluster.get("/metrics").text
    missing.mkdir()
    wait_until("the problem ends", lambda: "backup_overdue" not in cluster.problems())
    assert list(missing.glob("*.snapshot"))
