"""Children's data on NFS. The guest is both the file server and its clients."""

import pytest

from tests.lib.harness import assert_stays, remark
from tests.vm.image import GUEST_ADDRESS, GUEST_NAME

pytestmark = [pytest.mark.release, pytest.mark.root, pytest.mark.shared_process("vm")]

MOUNT = f"mount -t nfs4 {GUEST_ADDRESS}:/srv/export /var/lib/shared"
# Keeps a file open, appends a record each second, and flushes every fifth. It lists the flushed
# records on a local file system.
WRITER = """
import os, time
flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT
log = os.open(os.environ["STATE_DIRECTORY"] + "/records", flags)
flushed = os.open("/run/flushed", flags)
pending = []
for number in range(1 << 30):
    record = "%s:%s:%d\\n" % (os.environ["BROOD_NODE"], os.environ["BROOD_FENCE"], number)
    pending.append(record.encode())
    os.write(log, pending[-1])
    if len(pending) == 5:
        os.fsync(log)
        os.write(flushed, b"".join(pending))
        pending = []
    time.sleep(1)
"""


def export_share(guest, squash):
    guest.run(
        f"""mkdir -p /srv/export /var/lib/shared
        echo '/srv/export *(rw,no_subtree_check,{squash})' >/etc/exports
        nfsconf --set nfsd grace-time 10
        systemctl start nfs-server"""
    )


def add_node(cluster):
    """Adds the node `far`, with its own network and its own NFS client, behind the link `far`."""
    cluster.guest.run(
        f"""ip netns add far
        ip link add far type veth peer name uplink netns far
        ip address add 10.8.0.1/24 dev far; ip link set far up
        ip -n far address add 10.8.0.2/24 dev uplink
        ip -n far link set uplink up; ip -n far link set lo up
        ip -n far route add default via 10.8.0.1
        brood token join | ip netns exec far brood join --dir /srv/far --name far
        systemd-run --unit far --property Delegate=yes --property KillMode=mixed \\
            nsenter --net=/run/netns/far unshare --mount --uts sh -ec \\
            'hostname far; {MOUNT}; exec brood agent --config /srv/far/agent.conf'"""
    )
    cluster.wait("the node has joined", lambda: cluster.node("far")["state"] == "ready")


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("squash", ["no_root_squash", "root_squash"])
def test_a_partition_loses_no_flushed_record_on_nfs(cluster, squash):
    guest = cluster.guest

    def flushed(node=""):
        return {line for line in guest.run("cat /run/flushed").split() if line.startswith(node)}

    export_share(guest, squash)
    if squash == "root_squash":
        guest.run("install -d -o daemon -g daemon -m 700 /srv/export/log")
    add_node(cluster)
    guest.run(f"{MOUNT}; install -m 666 /dev/null /run/flushed")
    cluster.disable_witnesses()
    cluster.cli("node", "cordon", GUEST_NAME)
    directory = {"type": "state", "path": "shared/log", "shared": True}
    cluster.deploy(
        name="log", command=["python3", "-c", WRITER], directories=[directory], user="daemon"
    )
    cluster.cli("node", "uncordon", GUEST_NAME)
    first = cluster.wait_running("log", "far")
    cluster.wait("it has flushed records", flushed)

    guest.run("ip link set far down")
    cluster.wait("the node is lost", lambda: cluster.node("far")["state"] == "lost")
    state = f"grep '^State:.D' /proc/{first['pid']}/status"
    cluster.wait("the writer is blocked with unwritten records", lambda: guest.run(state))
    assert_stays(
        "a successor's records", lambda: flushed(GUEST_NAME), seconds=30, equal_to=set(), every=3
    )
    before = flushed()
    guest.run("ip link set far up")
    cluster.wait("the writer continues", lambda: flushed() > before)
    assert cluster.wait_running("log", "far")["pid"] == first["pid"]

    cluster.cli("node", "drain", "far")
    cluster.wait("the successor has written", lambda: len(flushed(GUEST_NAME)) >= 15)
    cluster.cli("stop", "log")
    assert flushed() <= set(guest.run("cat /srv/export/log/records").split())
    remark(f"{len(flushed())} flushed records")


@pytest.mark.timeout(900)
def test_a_purge_keeps_the_childrens_data_and_mounted_shares(cluster):
    guest = cluster.guest
    data = "/var/lib/brood-agent/data"
    export_share(guest, "no_root_squash")
    # The agent deletes empty directories that belong to no child.
    guest.run(
        f"""systemctl stop brood-agent
        mkdir -p {data}/db {data}/bound
        install -d -o daemon -g daemon -m 700 /srv/export/db /srv/bound
        {MOUNT}
        mount --bind /var/lib/shared/db {data}/db; mount --bind /srv/bound {data}/bound
        systemctl start brood-agent"""
    )
    cluster.wait("the node is ready", lambda: " ready " in guest.run("brood node ls"))
    script = "echo row | tee $BROOD_DATA_DIR/rows $STATE_DIRECTORY/rows; exec sleep infinity"
    for name in ("db", "bound", "plain"):
        cluster.start_child(
            name, "--user=daemon", "--directory", f"state={name}", "--", "sh", "-c", script
        )
    places = ["/srv/export/db", "/srv/bound", f"{data}/plain", "/var/lib/plain"]
    read = "cat " + " ".join(f"{place}/rows" for place in places)
    cluster.wait("all have written", lambda: guest.run(read).split() == ["row"] * 4)

    guest.run("dpkg --purge brood")
    assert guest.run(read).split() == ["row"] * 4
    assert set(guest.run("ls -A /var/lib/brood-agent").split()) <= {"data", "users"}
    assert guest.run("ls -A /etc/brood") == "secrets.key"
    assert guest.run("grep -rl 'PRIVATE KEY' /var/lib/brood* || test $? = 1") == ""

    # The machine can be set up again, and a child finds its files.
    guest.run("rm -r /root/.config/brood; dpkg -i /root/package.deb")
    guest.run("brood init")
    guest.run(
        "brood run db -u daemon -- sh -ec 'cd $BROOD_DATA_DIR; cp rows found; exec sleep infinity'"
    )
    cluster.wait("it has found them", lambda: guest.run("cat /srv/export/db/found") == "row")
