"""The package's purge script and brood's own deletions, among mounts. The bind mounts are from the
same file system, so that their device numbers do not reveal them."""

import pathlib

import pytest

from tests.lib.harness import ROOT, call, free_port, isolate_mounts
from tests.lib.managed import ManagedCluster

pytestmark = pytest.mark.root


@pytest.fixture
def own_mounts():
    if not isolate_mounts():
        pytest.skip("cannot create a mount namespace")


def create(top, *names):
    for name in names:
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text("content")


def files(top):
    return {str(path.relative_to(top)) for path in top.rglob("*") if path.is_file()}


def postrm(top, action, preparation="true"):
    """Runs the script with `top`/lib as /var/lib, and an empty /etc and /run."""
    script = f"""mount --rbind {top}/lib /var/lib; mount -t tmpfs none /run
        mount -t tmpfs none /etc; {preparation}; exec sh -c "$0" postrm {action}"""
    text = (ROOT / "packaging/debian/brood.postrm").read_text()
    return call("unshare", "--mount", "sh", "-ec", script, text)


def test_a_purge_deletes_the_identity_and_keeps_all_data(own_mounts, directory):
    lib = pathlib.Path(directory, "lib")
    data = {"brood-agent/data/db/rows", "brood-agent/other/rows", "db/rows"}
    create(lib, *data, "brood/open-1", "brood/tls/key.pem", "brood/local-token")
    create(lib / "brood-agent", "tls/key.pem", "agent-id", "logs/db/output.log")
    before = files(lib)
    postrm(directory, "remove")
    postrm(directory, "purge", "mount -t tmpfs none /proc")  # the mounts are unknown
    assert files(lib) == before

    assert "Keeping /var/lib/brood-agent" in postrm(directory, "purge")
    (server,) = lib.glob("brood.purged.*")
    assert files(lib) == data | {f"{server.name}/open-1"}


def test_a_purge_knows_all_files_of_a_real_agent(own_mounts, network, options, directory):
    cluster = ManagedCluster(options, directory, free_port(), servers=1, agents=1)
    with cluster.started_and_checked():
        cluster.run("run", "hello", "--", "sleep", "infinity")
        agent = pathlib.Path(directory, "lib/brood-agent")
        for entry in (cluster.home(1) / "agent").iterdir():
            create(agent, entry.name)
    assert {"tls", "users"} <= files(agent)
    postrm(directory, "purge")
    assert files(agent) == {"data"}


@pytest.mark.parametrize(
    "target",
    ["brood", "brood/tls", "brood-agent", "brood-agent/data/db", "brood-agent/logs/a b/c"],
)
def test_a_purge_enters_no_mount_point(own_mounts, directory, target):
    share, point = pathlib.Path(directory, "share"), pathlib.Path(directory, "lib", target)
    names = {"rows", "key.pem", "tls/key.pem", "logs/rows"}
    create(share, *names)
    point.mkdir(parents=True)
    postrm(directory, "purge", f"mount --bind {share} '/var/lib/{target}'")
    assert files(share) == names
    assert point.exists()


def test_deleting_a_childs_files_enters_no_mount_point(own_mounts, network, options, directory):
    share = pathlib.Path(directory, "share")
    create(share, "rows")
    cluster = ManagedCluster(options, directory, free_port(), servers=1, agents=1)
    with cluster.started_and_checked():
        data = cluster.home(1) / "agent/data"
        for name, path in (("whole", "whole"), ("part", "part/share")):
            create(data / path, "hidden")
            call("mount", "--bind", str(share), str(data / path))
            try:
                response = cluster.request("DELETE", f"/v1/nodes/n1/data/{name}")
                assert "busy" in response.text
                assert files(share) == {"rows"}
            finally:
                for rows in list(data.rglob("rows")):
                    call("umount", "--lazy", str(rows.parent))
