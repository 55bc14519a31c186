"""A minimal Debian in its own namespaces. It can reach only its apt mirror and, on request, the npm
registry."""

import contextlib
import ctypes
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import urllib.parse

from tests.lib.distribution import debootstrap
from tests.lib.harness import call
from tests.lib.isolation import Cgroups

HERE = os.path.dirname(os.path.abspath(__file__))
CLONE_NEWNET, PR_SET_PDEATHSIG = 0x40000000, 1
NPM_RELAY = "127.0.4.43"
libc = ctypes.CDLL(None, use_errno=True)


def why_not(directory):
    """Why there cannot be such machines in that directory, in a sentence; None when there can.
    Makes the directory."""
    if os.geteuid() != 0:
        return "a machine in namespaces of its own needs root"
    for program in ("debootstrap", "unshare", "nsenter", "git", "ip"):
        if shutil.which(program) is None:
            return f"the program {program} is not installed"
    os.makedirs(directory, exist_ok=True)
    overlay = (
        "mkdir lower upper work && mount -t overlay overlay -o "
        "lowerdir=lower,upperdir=upper,workdir=work,volatile lower"
    )
    # In a container it may be on an overlay itself.
    with tempfile.TemporaryDirectory(dir=directory) as trial:
        done = subprocess.run(
            ["unshare", "--mount", "--net", "sh", "-c", overlay],
            cwd=trial,
            capture_output=True,
            text=True,
            check=False,
        )
    return (
        f"no overlay can be mounted in {directory}: {' '.join(done.stderr.split())}"
        if done.returncode
        else None
    )


# ---------------------------------------------------------------- the way to the mirror


def pass_on(source, sink):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


def relay(listener, address):
    """Forwards each connection at `listener` to `address`."""
    while True:
        try:
            inside, _ = listener.accept()
        except OSError:  # it was shut down
            return
        try:
            outside = socket.create_connection(address)
        except OSError:
            inside.close()
            continue
        for pair in ((inside, outside), (outside, inside)):
            threading.Thread(target=pass_on, args=pair, daemon=True).start()


# ---------------------------------------------------------------- a machine


class Machine:
    """Of one release. No process and no mount of it outlives this process, in whatever way that
    ends."""

    def __init__(self, directory, release, address):
        self.base, self.address = os.path.join(directory, release), urllib.parse.urlsplit(address)
        if not os.path.exists(self.base):
            self.install(release)
        self.directory = tempfile.mkdtemp(prefix=f"{release}.", dir=directory)
        self.cgroups = Cgroups(os.path.basename(self.directory))
        self.shell = None
        try:
            self.boot(os.path.join(directory, f"{release}.packages"))
        except BaseException:
            self.close()
            raise

    def install(self, release):
        unfinished = f"{self.base}.unfinished"
        debootstrap(release, unfinished, ["git", "ca-certificates", "sudo"])
        call("chroot", unfinished, "useradd", "--create-home", "--shell", "/bin/bash", "ann")
        for path, text in {
            "sudoers.d/ann": "ann ALL=(ALL) NOPASSWD: ALL\n",
            "hosts": f"127.0.0.1 localhost fresh {self.address.hostname}\n::1 localhost\n",
            "resolv.conf": "",
            # A mirror may be stale, and testing's package lists expire after a week.
            "apt/apt.conf.d/valid": 'Acquire::Check-Valid-Until "false";\n',
        }.items():
            with open(f"{unfinished}/etc/{path}", "w", encoding="utf-8") as file:
                file.write(text)
        os.rename(unfinished, self.base)

    def boot(self, packages):
        port = self.address.port or {"http": 80, "https": 443}[self.address.scheme]
        with open("/proc/self/ns/net", encoding="utf-8") as own:
            assert (
                libc.unshare(CLONE_NEWNET) == 0
            ), f"make a network namespace: {os.strerror(ctypes.get_errno())}"
            try:
                call("ip", "link", "set", "lo", "up")
                self.listener = socket.create_server(("127.0.0.1", port))
                self.shell = subprocess.Popen(
                    [
                        "unshare",
                        "--mount",
                        "--pid",
                        "--ipc",
                        "--uts",
                        "--fork",
                        "--kill-child",
                        f"{HERE}/boot",
                        self.base,
                        self.directory,
                        packages,
                    ],
                    stdout=subprocess.PIPE,
                    text=True,
                    preexec_fn=self.enter,
                )
            finally:
                libc.setns(own.fileno(), CLONE_NEWNET)
        threading.Thread(
            target=relay, args=(self.listener, (self.address.hostname, port)), daemon=True
        ).start()
        assert self.shell.stdout.readline() == "up\n", "the machine did not start"
        with open(
            f"/proc/{self.shell.pid}/task/{self.shell.pid}/children", encoding="utf-8"
        ) as file:
            self.first = file.read().strip()

    def enter(self):
        """Between fork and exec: what is started belongs to the machine, and ends with this
        process."""
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
        self.cgroups.enter()

    def run(self, user, command, **options):
        inside = [
            "nsenter",
            "--target",
            self.first,
            "--mount",
            "--pid",
            "--ipc",
            "--uts",
            "--net",
            "--root",
            "--wd=/",
        ]
        return subprocess.run(
            [*inside, "su", "-", user, "-c", command], preexec_fn=self.enter, check=False, **options
        )

    def reach_npm(self):
        """Lets the machine reach the registry that npm uses on the host, and trust the same extra
        certificate authorities. Does nothing if the host has no npm."""
        if shutil.which("npm") is None:
            return
        url = subprocess.check_output(["npm", "config", "get", "registry"], text=True).strip()
        registry = urllib.parse.urlsplit(url).hostname
        with open("/proc/self/ns/net", encoding="utf-8") as own, open(
            f"/proc/{self.first}/ns/net", encoding="utf-8"
        ) as its:
            assert (
                libc.setns(its.fileno(), CLONE_NEWNET) == 0
            ), f"enter the machine's network: {os.strerror(ctypes.get_errno())}"
            try:
                listener = socket.create_server((NPM_RELAY, 443))
            finally:
                libc.setns(own.fileno(), CLONE_NEWNET)
        threading.Thread(target=relay, args=(listener, (registry, 443)), daemon=True).start()
        self.run("root", f"echo {NPM_RELAY} {registry} >>/etc/hosts").check_returncode()
        if authorities := os.environ.get("NODE_EXTRA_CA_CERTS"):
            with open(authorities, "rb") as file:
                self.run(
                    "root",
                    "cat >/etc/npm.pem && echo NODE_EXTRA_CA_CERTS=/etc/npm.pem >>/etc/environment",
                    stdin=file,
                ).check_returncode()

    def leave_mirror(self):
        """Frees the mirror's port, usually 80."""
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def processes(self):
        """What runs there besides the machine's own shell and its `sleep`."""
        found, place = [], os.readlink(f"/proc/{self.first}/ns/pid")
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/ns/pid") == place and pid != self.first:
                    with open(f"/proc/{pid}/cmdline", encoding="utf-8") as file:
                        found.append(file.read().replace("\0", " ").strip())
        return [command for command in found if command not in ("sleep 1d", "")]

    def close(self):
        if self.shell is not None:
            self.shell.kill()
            self.shell.wait()
        self.cgroups.remove()
        shutil.rmtree(self.directory)
