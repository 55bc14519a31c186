"""Machines that `brood init` and `brood join` set up. Each has its own network namespace, cgroup,
disk, boot id, uptime, time of day and contexts, and restarts its daemons as the packaged units do.
The daemons have their default settings. Needs root.

Whatever is done to a machine is also written to the transcript, as a command that would do the same
to a real one."""

import contextlib
import fcntl
import http.client
import itertools
import os
import pathlib
import re
import select
import shlex
import shutil
import signal
import ssl
import struct
import subprocess
import time
import uuid

import pytest

from tests.lib import harness
from tests.lib.harness import call, wait_until
from tests.lib.programs import send_request
from tests.system.partitions import machines

COMMAND_S = 240
KEEP_ALIVE_S = 5  # far less than a server allows
PROGRAMS = "brood", "brood-warden", "brood-runner", "brood-gateway", "brood-unpack"
DISK_BYTES = 400 << 20
MAX_DELAY_MS = 32  # with --delays; the default election timeout is only ten times as long
EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, struct.pack("I", 2)
# Exit code 137 comes from the test's own SIGKILL.
CRASH = re.compile(r"unit: exit code 1(?!37)\d\d|trace of .* on SIG|internal error: .*")
# $0 is the file with the boot id, and $1 the unit's cgroup.
UNIT = """mount --bind "$0" /proc/sys/kernel/random/boot_id && echo $$ >"$1/cgroup.procs" || exit
    shift
    trap 'kill $!; wait $!; exit $?' TERM
    while :; do "$@" & wait $!; status=$?; echo "unit: exit code $status"
        case $status in 0 | 2 | 78) exit $status ;; esac; sleep 1; done"""

# The test's own clients do not verify the servers, whose CA is replaced at random.
UNVERIFIED = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
UNVERIFIED.check_hostname = False
UNVERIFIED.verify_mode = ssl.CERT_NONE


def why_not():
    """Why there cannot be such machines here, in a sentence; None when there can."""
    if not os.path.exists("/dev/loop-control") or shutil.which("mkfs.ext4") is None:
        return "the machines' disks need loop devices and mkfs.ext4"
    return machines.why_not()


def set_timeout(connection, seconds):
    connection.timeout = seconds
    if connection.sock is not None:
        connection.sock.settimeout(seconds)


class Disk:
    """An ext4 file system whose device is a file in memory, so other tests cannot slow it down."""

    def __init__(self, image, mount_point, size):
        self.image, self.mount_point = image, mount_point
        self.filler = mount_point / "filler"
        mount_point.mkdir()
        call("mkfs.ext4", "-q", "-m0", "-b4096", "-N20000", image, f"{size >> 20}M")

    def mount(self):
        call("mount", "-o", "loop,errors=remount-ro", self.image, self.mount_point)

    def lose_power(self):
        """Drops all writes that the file system has not passed to the device."""
        root = os.open(self.mount_point, os.O_RDONLY)
        fcntl.ioctl(root, EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH)
        os.close(root)
        call("umount", "--lazy", self.mount_point)
        # The mount namespaces of other machines keep the old device in use.
        call("cp", "--sparse=always", self.image, f"{self.image}.new")
        os.rename(f"{self.image}.new", self.image)

    def fill(self, free_bytes):
        """Leaves this much space. Returns the number of bytes that it has taken."""
        size = shutil.disk_usage(self.mount_point).free - free_bytes
        with self.filler.open("wb", buffering=0) as file, contextlib.suppress(OSError):
            os.posix_fallocate(file.fileno(), 0, size)
        return size


class Machine:
    def __init__(self, fleet, name):
        self.fleet = fleet
        self.name = name
        self.home = pathlib.Path("/run", name)
        self.hardware = pathlib.Path("/run/hardware", name)  # what is not on its disk
        self.hardware.mkdir(parents=True)
        self.disk = Disk(self.hardware / "disk", self.home, fleet.disk_bytes)
        self.cgroup = os.path.join(fleet.cgroup, name)
        self.enabled = []  # the units that start at boot
        self.units = {}
        self.idle_connections = []  # each with the time of its last use
        self.is_on = False
        self.address = fleet.new_address()
        fleet.wires.add(name, self.address)
        self.write_clock(fleet.date_s)
        self.boot()

    def __repr__(self):
        return self.name

    def note(self, command):
        self.fleet.note(f"{self}# {command}")

    # ------------------------------------------------------------ commands

    def command(self, *arguments):
        return [
            "nsenter",
            f"--net=/run/netns/{self.name}",
            "env",
            f"XDG_CONFIG_HOME={self.home}/user",
            *(f"{name}={value}" for name, value in self.fleet.variables.items()),
            f"BROOD_CLOCK_STEP={self.hardware}/clock",
            self.fleet.brood,
            *map(str, arguments),
        ]

    def inspect(self, *arguments, stdin=""):
        """Runs a command of brood that changes nothing, as root of this machine."""
        return subprocess.run(
            self.command(*arguments),
            input=stdin,
            capture_output=True,
            text=True,
            timeout=COMMAND_S * self.fleet.slow,
            cwd=self.fleet.workspace,
            check=False,
        )

    def attempt(self, *arguments, stdin=None):
        """Like `inspect`, for any command."""
        words = list(map(str, arguments))
        self.fleet.commands.append(words)
        pipe = f"printf %s {shlex.quote(stdin.strip())} | " if stdin else ""
        self.note(f"{pipe}brood {shlex.join(words)}")
        done = self.inspect(*arguments, stdin=stdin or "")
        if done.returncode != 0:
            self.fleet.note(f"# exit code {done.returncode}")
        return done

    def brood(self, *arguments, stdin=None):
        """Returns the output of a command that must succeed."""
        done = self.attempt(*arguments, stdin=stdin)
        problem = f"{self}: brood {arguments} exited with {done.returncode}"
        assert done.returncode == 0, f"{problem}: {done.stdout}{done.stderr}"
        return done.stdout

    def take_connection(self):
        """An unused connection to its server. Handshakes would cost more than all else."""
        with contextlib.suppress(IndexError):
            while True:
                connection, used_at = self.idle_connections.pop()
                is_fresh = connection.sock and time.monotonic() < used_at + KEEP_ALIVE_S
                if is_fresh and not select.select([connection.sock], [], [], 0)[0]:
                    return connection
                connection.close()
        return http.client.HTTPSConnection(self.address, machines.HTTP_PORT, context=UNVERIFIED)

    def request(self, method, path, body=None, headers=None, seconds=harness.DEADLINE_S):
        """Sends one request to its server, with the test's admin token."""
        connection = self.take_connection()
        set_timeout(connection, seconds)
        headers = {"Authorization": f"Bearer {self.fleet.token}", **(headers or {})}
        response = send_request(connection, method, path, body, headers)
        self.idle_connections.append((connection, time.monotonic()))
        return response

    def set_up(self, command, *flags, token=None):
        """Runs `init` or `join`, and starts the units as they do under systemd."""
        self.brood(command, "--dir", self.home, "--name", self.name, *flags, stdin=token)
        if command == "init" or "--server" in flags:
            self.enabled = ["server", "agent"]
        self.enabled = self.enabled or ["agent"]
        if self.runs("agent"):
            self.reconfigure_agent()
        self.start_units()

    def reconfigure_agent(self, *flags):
        self.brood("agent", "reload", "--reconfigure", *self.options_of("agent"), *flags)

    # ------------------------------------------------------------ units

    def runs(self, kind):
        return kind in self.units and self.units[kind].poll() is None

    def options_of(self, kind):
        pid_files = ["pid-file"] if kind == "server" else ["agent-pid-file", "warden-pid-file"]
        options = [f"--{option}={self.hardware}/{option}" for option in pid_files]
        options += self.fleet.agent_options if kind == "agent" else []
        return [f"--config={self.home}/{kind}.conf", *options]

    def start_units(self):
        for kind in self.enabled:
            if self.runs(kind):
                continue
            self.note(f"systemctl start brood-{kind}")
            cgroup = os.path.join(self.cgroup, kind)
            machines.destroy(cgroup)
            os.makedirs(cgroup)
            daemon = self.command(kind, *self.options_of(kind))
            unit = ["unshare", "--mount", "--time", f"--boottime=-{self.booted_s}"]
            unit += ["sh", "-c", UNIT, self.hardware / "boot_id", cgroup]
            with open(f"{self.fleet.directory}/{self}-{kind}.log", "ab") as log:
                self.units[kind] = subprocess.Popen(
                    unit + daemon, stdin=subprocess.DEVNULL, stdout=log, stderr=log
                )
            members = pathlib.Path(cgroup, "cgroup.procs")
            wait_until("a power cut would reach the unit", members.read_text)

    def stop(self, kind):
        if self.runs(kind):
            self.note(f"systemctl stop brood-{kind}")
            self.units[kind].terminate()
            self.units[kind].wait(COMMAND_S)

    def pid(self, daemon):
        """Of the "server", "agent" or "warden". Waits until it runs."""
        path = self.hardware / ("pid-file" if daemon == "server" else f"{daemon}-pid-file")

        def read():
            text = path.read_text()
            return text.endswith("\n") and harness.process_alive(int(text)) and int(text)

        return wait_until(f"the {daemon} of {self} runs", read)

    def signal(self, what, pid, number=signal.SIGKILL):
        self.note(f"kill -{number.name.removeprefix('SIG')} {pid}  # {what}")
        harness.kill_all([pid], number)

    # ------------------------------------------------------------ hardware

    def boot(self):
        if self.is_on:
            return
        self.fleet.note(f"# {self} boots, with the address {self.address}")
        # The servers tell a reboot from a clone by the uptime, which unshare sets in whole seconds.
        self.booted_s = int(time.clock_gettime(time.CLOCK_BOOTTIME))
        if self.enabled:
            self.booted_s += 1
            time.sleep(max(0, self.booted_s - time.clock_gettime(time.CLOCK_BOOTTIME)))
        (self.hardware / "boot_id").write_text(f"{uuid.uuid4()}\n")
        self.disk.mount()
        inside = ["ip", "-n", self.name]
        call(*inside, "address", "flush", "dev", "eth0")
        call(*inside, "address", "add", f"{self.address}/24", "dev", "eth0")
        call(*inside, "route", "add", "default", "via", f"{machines.NET}.{machines.OBSERVER}")
        call("ip", "link", "set", "dev", self.name, "master", "br0")
        self.is_on = True
        self.start_units()

    def power_off(self):
        """The link goes first, so that no peer sees a connection close."""
        if not self.is_on:
            return
        self.note("echo o >/proc/sysrq-trigger  # a power cut")
        self.is_on = False
        call("ip", "link", "set", "dev", self.name, "nomaster")
        machines.destroy(self.cgroup)
        for unit in self.units.values():
            unit.wait()
        self.disk.lose_power()
        self.idle_connections.clear()

    def write_clock(self, offset_s):
        (self.hardware / "clock.new").write_text(str(offset_s))
        (self.hardware / "clock.new").rename(self.hardware / "clock")

    def set_clock(self, error_s):
        self.fleet.note(f"# the clock of {self} is set to the right time plus {error_s} s")
        self.write_clock(self.fleet.date_s + error_s)


class Credentials:
    """A copy of a machine's token and certificates, such as a thief of its disk has."""

    def __init__(self, machine):
        self.name = machine.name
        self.place = machine.hardware / f"copy-{uuid.uuid4()}"
        self.token = machine.inspect("context", "show", "--print", "token").stdout.strip()
        for kind in machine.enabled:
            (self.place / kind).mkdir(parents=True)
            for file in ("cert.pem", "key.pem"):
                shutil.copy(machine.home / kind / "tls" / file, self.place / kind)

    def accepted_by(self, server):
        """The credentials with which this server answers a request."""
        accepted = [path.name for path in self.place.iterdir() if is_accepted(server, tls_dir=path)]
        if self.token and is_accepted(server, token=self.token):
            accepted.append("token")
        return accepted


def is_accepted(server, tls_dir=None, token=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if tls_dir:
        context.load_cert_chain(tls_dir / "cert.pem", tls_dir / "key.pem")
    connection = http.client.HTTPSConnection(
        server.address, machines.HTTP_PORT, context=context, timeout=harness.DEADLINE_S
    )
    try:
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        connection.request("GET", "/v1/tokens/self", headers=headers)
        return connection.getresponse().status == 200
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return False
    finally:
        connection.close()


class Fleet:
    """The switch, and the machines by their names. A machine is built when it is first named.
    Programs and disks are in a private /run, in which isolated keys see only what they are given.
    Logs and the children's `records` are in `directory`, which is kept after a failure."""

    def __init__(self, tools, directory, disk_bytes):
        self.disk_bytes = disk_bytes
        self.build, self.slow, self.directory = tools.build, tools.slow, directory
        assert harness.isolate() and harness.isolate_mounts(), "namespaces cannot be made"
        call("mount", "-t", "tmpfs", "none", "/run")
        os.chmod(directory, 0o755)
        self.records = os.path.join(directory, "records")
        os.mkdir(self.records)
        os.chmod(self.records, 0o777)
        self.brood, *_ = [self.install(name) for name in PROGRAMS]
        preloads = ["tests/lib/delays.so"] * bool(tools.delay_variables)
        preloads.append("tests/system/partitions/clock.so")
        self.variables = tools.delay_variables | {
            "LD_PRELOAD": ":".join(map(self.install, preloads)),
            "DELAYS_MAX_MS": MAX_DELAY_MS,
        }
        self.workspace = pathlib.Path(directory, "workspace")  # the operator's files
        self.workspace.mkdir()
        self.cgroup = os.path.join(machines.cgroup_root(), os.path.basename(directory))
        self.wires = machines.Wires(None, None)
        self.addresses = itertools.cycle(f"{machines.NET}.{host}" for host in range(1, 250))
        self.machines = {}
        self.agent_options = []  # that an operation has added to the defaults
        self.token = None  # an admin token
        self.date_s = 0  # how far the right time is ahead of the real one
        self.commands = []  # the arguments of every command of brood so far

    def install(self, program):
        """Returns the path of a copy that every user can run. The build may be private."""
        os.makedirs("/run/bin", exist_ok=True)
        os.chmod("/run/bin", 0o755)
        copy = shutil.copy(os.path.join(self.build, program), "/run/bin")
        os.chmod(copy, 0o755)
        return copy

    def __getitem__(self, name):
        if name not in self.machines:
            self.machines[name] = Machine(self, name)
        return self.machines[name]

    def new_address(self):
        used = {machine.address for machine in self.machines.values()}
        return next(address for address in self.addresses if address not in used)

    def note(self, line):
        """Adds a line to the transcript, which is shown if the test fails."""
        print(line, flush=True)

    def write(self, name, text):
        """Writes a file in the operator's directory."""
        self.note(f"$ printf %s {shlex.quote(text)} >{name}")
        (self.workspace / name).parent.mkdir(exist_ok=True)
        (self.workspace / name).write_text(text)

    def init(self, machine):
        """Creates the cluster on its first machine."""
        machine.set_up("init", "--cluster", "shop", "--recovery-key", "recovery.key")

        def has_node():
            return machine.inspect("node", "show", machine).returncode == 0

        wait_until("the first node has registered", has_node, every=0.25)
        self.token = machine.brood("token", "create", "test", "--admin", "all").strip()

    def crashes(self):
        """The lines in the daemons' logs that show one."""
        logs = pathlib.Path(self.directory).glob("m*.log")
        return [f"{log}: {line}" for log in logs for line in CRASH.findall(log.read_text())]


def raise_priority():
    """The daemons have their default timeouts, which assume a machine that is not overloaded."""
    os.nice(-5)
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/autogroup").write_text("-5")


@contextlib.contextmanager
def new_fleet(options, directory, disk_bytes=DISK_BYTES):
    """Skips the test if there can be none, and fails it if a daemon has crashed."""
    if reason := why_not():
        pytest.skip(reason)
    raise_priority()
    fleet = Fleet(options, directory, disk_bytes)
    try:
        yield fleet
    finally:
        crashes = fleet.crashes()
        machines.destroy(fleet.cgroup)
        if crashes:
            harness.violated("\n".join(crashes))
