"""The Debian packages on machines of their own: systemd boots in namespaces, from a minimal Debian
that debootstrap has made.

    pytest-3 -m release tests/system/packages [--package=FILE]

Three machines form a cluster with the commands of README.md. Where a child must
survive, it must keep its pid. Packages are for the release that they were built on, but those of
Debian 12 also work on Debian 13. Needs root, debootstrap, overlayfs and a mirror. The trees are
kept for the next run."""

import contextlib
import ctypes
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time

import pytest

from tests.lib.distribution import debootstrap, newer_package
from tests.lib.harness import ROOT, isolate_mounts

# Debian 14 lacks libsodium23 and libcurl3-gnutls, so it needs a package that is built there.
RELEASES = ("bookworm", "trixie")
TREES = "/var/tmp/brood-trees"
TOOLS = ["systemd", "ca-certificates", "openssl", "iproute2"]
LIMIT = 120  # seconds for anything that must happen, on a busy machine
LIBC, CLONE_NEWNET = ctypes.CDLL(None), 0x40000000
SERVICES = ("brood-server", "brood-agent")
# What may be there after a purge that was not there before the installation, besides the packages
# that brood needs.
LEFT = re.compile(
    r"^/(etc/(passwd|group|g?shadow|subuid|subgid|ld\.so\.cache|\.pwd\.lock|mailcap)|"
    r"var/(lib/(dpkg|apt|systemd|ucf)|log|cache|backups)|usr/share/man/.*|run|tmp|root)\b"
)


def run(*command, check=True, **options):
    done = subprocess.run(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options
    )
    if check and done.returncode != 0:
        sys.exit(
            f"FAILED {' '.join(command)[:300]}: exit code {done.returncode}\n{done.stdout[-3000:]}"
        )
    return done.stdout


def own_network():
    """From here on: a network with nothing but a bridge, which goes with the last process that is
    on it. Returns the former one."""
    former = os.open("/proc/self/ns/net", os.O_RDONLY)
    if LIBC.unshare(CLONE_NEWNET) != 0:
        sys.exit("FAILED no network of our own: this wants root")
    run("ip", "link", "add", "brood", "type", "bridge")
    run("ip", "link", "set", "brood", "up")
    return former


def wait_until(what, holds):
    deadline = time.monotonic() + LIMIT
    while not holds():
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {LIMIT} s: {what}")
        time.sleep(0.2)


def tree_of(release, folder):
    tree = os.path.join(folder, release)
    if not os.path.exists(tree + ".done"):
        debootstrap(release, tree, TOOLS)
        open(tree + ".done", "w", encoding="utf-8").close()
    return tree


class Machine:
    """A copy of a tree in which systemd is process 1, with an address of its own on the network
    between them."""

    def __init__(self, number, lower, folder):
        self.number, self.address, self.name = number, f"10.0.0.{number}", f"machine-{number}"
        self.folder = os.path.join(folder, self.name)
        self.root = os.path.join(self.folder, "root")
        for part in ("upper", "work", "root"):
            os.makedirs(os.path.join(self.folder, part))
        run(
            "mount",
            "-t",
            "overlay",
            "overlay",
            "-o",
            f"lowerdir={lower},upperdir={self.folder}/upper,workdir={self.folder}/work",
            self.root,
        )
        self.log = open(os.path.join(self.folder, "console"), "wb")
        cgroups = [
            line.split()[1]
            for line in open("/proc/mounts", encoding="utf-8")
            if " cgroup2 " in line
        ][0]
        self.cgroup = os.path.join(cgroups, f"brood-packages.{os.getpid()}.{number}")
        os.mkdir(self.cgroup)
        self.unshare = subprocess.Popen(
            [
                "unshare",
                "--mount",
                "--pid",
                "--net",
                "--uts",
                "--ipc",
                "--cgroup",
                "--fork",
                "--kill-child",
                "sh",
                "-ec",
                BOOT,
                "boot",
                self.root,
                self.name,
            ],
            stdout=self.log,
            stderr=self.log,
            stdin=subprocess.DEVNULL,
            preexec_fn=self.enter_cgroup,
        )
        wait_until(f"{self.name} has a first process", self.find_init)
        wire = f"brood{number}"
        run("ip", "link", "add", wire, "type", "veth", "peer", "name", "eth0", "netns", self.init)
        run("ip", "link", "set", wire, "master", "brood", "up")
        for command in (
            f"address add {self.address}/24 dev eth0",
            "link set eth0 up",
            "link set lo up",
        ):
            run("nsenter", "-t", self.init, "-n", "ip", *command.split())
        wait_until(
            f"{self.name} has booted",
            lambda: self.do("systemctl is-system-running", check=False).strip()
            in ("running", "degraded"),
        )

    def enter_cgroup(self):
        with open(os.path.join(self.cgroup, "cgroup.procs"), "w", encoding="utf-8") as file:
            file.write("0")

    def find_init(self):
        children = f"/proc/{self.unshare.pid}/task/{self.unshare.pid}/children"
        with open(children, encoding="utf-8") as file:
            self.init = file.read().strip()
        return self.init and os.readlink(f"/proc/{self.init}/exe").endswith("/systemd")

    def do(self, script, check=True, stdin=""):
        return run(
            "nsenter",
            "-t",
            self.init,
            "-a",
            "/usr/bin/env",
            "-i",
            "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
            "HOME=/root",
            "DEBIAN_FRONTEND=noninteractive",
            "sh",
            "-c",
            script,
            check=check,
            input=stdin,
        )

    def pid_of(self, service):
        return int(self.do(f"systemctl show --value --property=MainPID {service}"))

    def close(self):
        self.unshare.kill()
        self.unshare.wait()
        wait_until(
            f"{self.name} has ended",
            lambda: "populated 0" in open(self.cgroup + "/cgroup.events", encoding="utf-8").read(),
        )
        for directory, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(directory)
        run("umount", "-l", self.root)


# $1 is the machine's root, $2 its name. Only what a container has is in /dev.
BOOT = """
root=$1
hostname "$2"; echo "$2" >"$root/etc/hostname"
mount --make-rprivate /
mount -t proc proc "$root/proc"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
for device in null zero full random urandom tty; do
    touch "$root/dev/$device"; mount --bind "/dev/$device" "$root/dev/$device"
done
mkdir "$root/dev/pts" "$root/dev/shm"
mount -t devpts -o newinstance,ptmxmode=0666 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"
cd "$root"; pivot_root . mnt
exec chroot . sh -c 'umount -l /mnt
    exec env -i container=brood /lib/systemd/systemd --unit=multi-user.target'
"""


def files_of(root):
    return {
        os.path.join(directory, name)[len(root) :]
        for directory, folders, files in os.walk(root)
        for name in folders + files
    }


def installed(tree, deb, folder, also):
    """A layer above the tree, in which apt has installed the package and those named in `also`."""
    root = os.path.join(folder, "installed")
    for part in ("upper", "work", "root"):
        os.makedirs(os.path.join(root, part))
    run(
        "mount",
        "-t",
        "overlay",
        "overlay",
        "-o",
        f"lowerdir={tree},upperdir={root}/upper,workdir={root}/work",
        f"{root}/root",
    )
    shutil.copy("/etc/resolv.conf", f"{root}/root/etc/resolv.conf")
    shutil.copy(deb, f"{root}/root/root/brood.deb")
    try:
        run(
            "unshare",
            "--mount",
            "chroot",
            f"{root}/root",
            "sh",
            "-ec",
            "mount -t proc proc /proc; export DEBIAN_FRONTEND=noninteractive "
            "PATH=/usr/sbin:/usr/bin:/sbin:/bin; apt-get update -o "
            "Acquire::Check-Valid-Until=false; "
            f"apt-get install -y --no-install-recommends /root/brood.deb {' '.join(also)}; "
            "apt-get clean; brood --version",
        )
    finally:
        run("umount", f"{root}/root")
    return f"{root}/upper:{tree}"


def children(machine):
    rows = json.loads(machine.do("brood ps -o json 2>/dev/null"))["items"]
    return {row["name"]: (row["node"], row["pid"]) for row in rows if row["state"] == "running"}


def remark(text):
    print(f"     {text}", flush=True)


def look_at_units(machine):
    # Without --man it wants man, which not every machine has.
    said = machine.do(
        "systemd-analyze verify --man=no brood-server.service brood-agent.service 2>&1", check=False
    )
    # systemd knows this setting since version 254.
    said = "\n".join(line for line in said.splitlines() if "DelegateSubgroup" not in line)
    assert "brood" not in said, f"systemd-analyze verify:\n{said}"
    for service in SERVICES:
        rating = (
            machine.do(f"systemd-analyze security --no-pager {service}", check=False)
            .strip()
            .splitlines()[-1]
        )
        remark(f"systemd-analyze security: {rating.strip(' →')}")
        assert (
            machine.do(f"systemctl is-active {service}", check=False).strip() == "inactive"
        ), f"{service} runs after the installation"


def make_cluster(machines):
    """Runs the README's commands without any pause: each must have done its work when it ends."""
    readme = (ROOT / "README.md").read_text("utf-8")
    section = readme.split("\n## A cluster of three machines\n")[1].split("\n## ")[0]
    setup, use = (
        re.findall(r"^m(\d)# (.*)", block, re.M)
        for block in re.findall(r"```console\n(.*?)```", section, re.S)
    )
    assert len(setup) <= 5, setup
    token = ""
    for number, command in setup + use:
        machine = machines[int(number) - 1]
        if command.startswith("brood token join"):
            token = machine.do(f"exec 2>/dev/null; {command}")
        else:
            print(f"m{number}# {command}\n{machine.do(command, stdin=token)}")
    first = machines[0]
    wait_until("three servers vote", lambda: first.do("brood cluster").count("voter") == 3)
    for machine in machines:
        assert machine.do(f"systemctl is-enabled {' '.join(SERVICES)}").split() == ["enabled"] * 2
    assert "outcome=forbidden" not in first.do("journalctl -u brood-server")
    remark(f"a cluster of three with the README's {len(setup)} commands")

    def processes():
        return [machine.pid_of(service) for machine in machines for service in SERVICES]

    before = processes()
    first.do("brood init")
    machines[1].do("brood join --server", stdin=token)
    assert processes() == before, "repeating init or join has restarted a service"
    first.do("brood cluster rotate-key")
    assert [machine.do("wc -l </etc/brood/secrets.key") for machine in machines] == ["2\n"] * 3
    remark("the sandboxed servers can add a key to their key files")


def shake(machines, deb):
    """What may happen to the services while children run, one on each machine."""
    first = machines[0]
    before = children(first)
    assert sorted(node for node, _ in before.values()) == [
        machine.name for machine in machines
    ], before
    own = next(name for name, place in before.items() if place[0] == first.name)

    def same(what):
        wait_until(
            f"the nodes are ready after {what}",
            lambda: first.do("brood node ls", check=False).count("ready") == 3,
        )
        now = children(first)
        assert now == before, f"{what} has restarted a child: {before} before, {now} now"
        remark(f"{what} restarts no child")

    warden = first.pid_of("brood-agent")
    worker = first.do("cat /var/lib/brood-agent/agent.pid")
    with open(deb, "rb") as source, open(f"{first.root}/root/newer.deb", "wb") as target:
        shutil.copyfileobj(source, target)
    settings = first.do("cat /etc/brood/*.conf")
    said = first.do("dpkg -i /root/newer.deb")  # it would fail if it had to ask a question
    assert first.do("cat /etc/brood/*.conf") == settings
    assert "restart one server at a time" in said and "brood-agent still runs" not in said, said
    wait_until(
        "the agent is a new one", lambda: first.do("cat /var/lib/brood-agent/agent.pid") != worker
    )
    first.do("/etc/needrestart/restart.d/brood-agent.service")
    first.do(
        """perl -e 'do "/etc/needrestart/conf.d/brood.conf";
        exit !grep { "brood-server.service" =~ $_ } keys %{$nrconf{override_rc}}'"""
    )
    assert first.pid_of("brood-agent") == warden
    same("an upgrade of the package, or of its libraries,")
    former = [machine.pid_of("brood-server") for machine in machines]
    for machine in machines:
        machine.do(
            "echo pid-file = /run/brood/server.pid >>/etc/brood/server.conf; "
            "systemctl restart --no-block brood-server"
        )
    wait_until(
        "all servers are new",
        lambda: not {machine.pid_of("brood-server") for machine in machines} & {0, *former},
    )
    wait_until(
        "the server's process id is where the settings say",
        lambda: first.do("cat /run/brood/server.pid", check=False).strip()
        == str(first.pid_of("brood-server")),
    )
    same("a restart of all servers at once")
    first.do(f"kill -9 {warden}")
    wait_until(
        "its child is started again", lambda: children(first).get(own, before[own]) != before[own]
    )
    remark("the warden's death: systemd starts it again, and it its children")


def leave(machine, before):
    machine.do("apt-get remove -y brood")
    for service in SERVICES:
        assert (
            machine.do(f"systemctl is-active {service}", check=False).strip() != "active"
        ), f"{service} outlives its package"
    assert (
        machine.do("pgrep -c brood || :", check=False).strip().endswith(("0", "not found"))
    ), "processes are left"
    assert os.path.exists(f"{machine.root}/var/lib/brood/server.pid") or os.listdir(
        f"{machine.root}/var/lib/brood"
    ), "remove has taken the state"
    machine.do("apt-get purge -y brood")
    left = [
        path for path in files_of(machine.root) - before if "brood" in path and not LEFT.match(path)
    ]
    remark(f"left after a purge: {', '.join(sorted(left)) or 'nothing'}")
    kept = r"/etc/brood(/secrets\.key)?|/var/lib/brood-agent(/data.*)?|/var/lib/brood\.purged\..*"
    assert not [path for path in left if not re.fullmatch(kept, path)], left
    assert "/etc/brood/secrets.key" in left


def begin_again(machine):
    """After a purge, the machine is new: its services need `brood init`."""
    machine.do("rm -r /root/.config/brood && dpkg -i /root/brood.deb")
    for service in SERVICES:
        machine.do(f"! systemctl enable --now {service}")
    # The other machines still call this one at its former ports.
    machine.do("brood init --port 4710")
    machine.do("brood run hello -- sleep infinity")
    assert list(children(machine)) == ["hello"]
    remark("the services start only after brood init")


@contextlib.contextmanager
def booted(release, package, count, also=()):
    """Yields machines on which the package is installed, and a temporary directory. `also` names
    further Debian packages to install."""
    assert isolate_mounts(), "cannot create a mount namespace"
    del os.environ["TMPDIR"]  # it does not exist in a chroot
    os.makedirs(TREES, exist_ok=True)
    folder = tempfile.mkdtemp(prefix="brood-packages.")
    machines, former_network = [], None
    try:
        tree = tree_of(release, TREES)
        layers = installed(tree, package, folder, also)
        remark("apt-get install ./brood_*.deb")
        former_network = own_network()
        for number in range(1, count + 1):
            machines.append(Machine(number, layers, folder))
        yield machines, folder
    except (AssertionError, SystemExit):
        for machine in machines:
            print(machine.do("journalctl --no-pager -n 40 -u 'brood-*'", check=False))
        raise
    finally:
        for machine in machines:
            machine.close()
        if former_network is not None:
            LIBC.setns(former_network, CLONE_NEWNET)
            os.close(former_network)
        shutil.rmtree(folder)


@pytest.mark.release
@pytest.mark.root
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("release", RELEASES)
def test_the_package_is_installed_upgraded_and_purged(release, package):
    with booted(release, package, 3) as (machines, folder):
        before = files_of(tree_of(release, TREES))
        look_at_units(machines[0])
        make_cluster(machines)
        shake(machines, newer_package(package, folder))
        leave(machines[0], before)
        begin_again(machines[0])
