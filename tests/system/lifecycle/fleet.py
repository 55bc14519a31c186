"""Machines that `brood init` and `brood join` set up. Each has its own network namespace, cgroup,
boot id, uptime, time of day and contexts, and restarts its daemons as the packaged units do. Needs
root."""

import http.client
import itertools
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import time
import uuid

from tests.lib import harness
from tests.lib.cluster import ELECTION_MS, LEASE_MS, Cluster
from tests.lib.harness import call
from tests.system.partitions import machines

COMMAND_S = 240
# $0 is the file with the boot id, and $1 the unit's cgroup.
UNIT = """echo $$ >"$1/cgroup.procs" && mount --bind "$0" /proc/sys/kernel/random/boot_id || exit
    shift
    trap 'kill $!; wait; exit' TERM
    while :; do "$@" & wait $!; status=$?; echo "unit: exit code $status"
        case $status in 0 | 2 | 78) exit $status ;; esac; sleep 1; done"""


class Machine:
    def __init__(self, fleet, name):
        self.fleet = fleet
        self.name = name
        self.home = pathlib.Path(fleet.data, name)
        self.cgroup = os.path.join(fleet.cgroup, name)
        self.enabled = []  # the units that start at boot
        self.units = {}
        self.is_on = False
        self.address = fleet.new_address()
        self.home.mkdir()
        fleet.wires.add(name, self.address)
        self.boot()

    def __repr__(self):
        return self.name

    def command(self, *arguments):
        return [
            "nsenter",
            f"--net=/run/netns/{self.name}",
            "env",
            f"XDG_CONFIG_HOME={self.home}/user",
            f"LD_PRELOAD={self.fleet.clock}",
            f"BROOD_CLOCK_STEP={self.home}/clock",
            self.fleet.brood,
            *map(str, arguments),
        ]

    def attempt(self, *arguments, stdin=""):
        """Runs brood as root of this machine."""
        return subprocess.run(
            self.command(*arguments),
            input=stdin,
            capture_output=True,
            text=True,
            timeout=COMMAND_S * self.fleet.slow,
            check=False,
        )

    def brood(self, *arguments, stdin=""):
        """Returns the output of a command that must succeed."""
        done = self.attempt(*arguments, stdin=stdin)
        problem = f"{self}: brood {arguments} exited with {done.returncode}"
        assert done.returncode == 0, f"{problem}: {done.stdout}{done.stderr}"
        return done.stdout

    def get(self, path):
        return json.loads(self.brood("cluster", "api", "GET", f"/v1/{path}"))

    def items(self, path):
        """The items of a list, by name."""
        found = {}
        after = ""
        while True:
            page = self.get(f"{path}?limit=1000{after}")
            found.update((item["name"], item) for item in page["items"])
            if not page["next_cursor"]:
                return found
            after = f"&cursor={page['next_cursor']}"

    def set_up(self, command, *flags, token=""):
        """Runs `init` or `join`, and starts the units as they do under systemd."""
        self.brood(command, "--dir", self.home, "--name", self.name, *flags, stdin=token)
        is_server = command == "init" or "--server" in flags
        self.enabled = ["server", "agent"] if is_server else ["agent"]
        if self.runs("agent"):
            self.brood("agent", "reload", "--reconfigure", f"--config={self.home}/agent.conf")
        self.start_units()

    def runs(self, kind):
        return kind in self.units and self.units[kind].poll() is None

    def start_units(self):
        for kind in self.enabled:
            if self.runs(kind):
                continue
            cgroup = os.path.join(self.cgroup, kind)
            machines.destroy(cgroup)
            os.makedirs(cgroup)
            daemon = self.command(kind, f"--config={self.home}/{kind}.conf")
            if kind == "server":
                daemon += [f"--lease-ms={LEASE_MS}", f"--election-ms={ELECTION_MS}"]
            unit = ["unshare", "--mount", "--time", f"--boottime=-{self.booted_s}"]
            unit += ["sh", "-c", UNIT, self.home / "boot_id", cgroup]
            with open(f"{self.fleet.directory}/{self}-{kind}.log", "ab") as log:
                self.units[kind] = subprocess.Popen(
                    unit + daemon, stdin=subprocess.DEVNULL, stdout=log, stderr=log
                )
            members = pathlib.Path(cgroup, "cgroup.procs")
            harness.wait_until("a power cut would reach the unit", members.read_text)

    def stop(self, kind):
        if self.runs(kind):
            self.units[kind].terminate()
            self.units[kind].wait(COMMAND_S)

    def boot(self):
        if self.is_on:
            return
        # The servers tell a reboot from a clone by the uptime, which unshare sets in whole seconds.
        now_s = time.clock_gettime(time.CLOCK_BOOTTIME)
        self.booted_s = int(now_s) + 1
        time.sleep(self.booted_s - now_s)
        (self.home / "boot_id").write_text(f"{uuid.uuid4()}\n")
        inside = ["ip", "-n", self.name]
        call(*inside, "address", "flush", "dev", "eth0")
        call(*inside, "address", "add", f"{self.address}/24", "dev", "eth0")
        call(*inside, "route", "add", "default", "via", f"{machines.NET}.{machines.OBSERVER}")
        call("ip", "link", "set", "dev", self.name, "master", "br0")
        self.is_on = True
        self.start_units()

    def power_off(self):
        """The link goes first, so that no peer sees a connection close."""
        self.is_on = False
        call("ip", "link", "set", "dev", self.name, "nomaster")
        machines.destroy(self.cgroup)
        for unit in self.units.values():
            unit.wait()

    def set_clock(self, offset_s):
        (self.home / "clock.new").write_text(str(offset_s))
        (self.home / "clock.new").rename(self.home / "clock")


class Credentials:
    """A copy of a machine's token and certificates, such as a thief of its disk has."""

    def __init__(self, machine):
        self.name = machine.name
        self.place = pathlib.Path(machine.fleet.data, f"copy-{machine}-{uuid.uuid4()}")
        self.token = machine.attempt("context", "show", "--print", "token").stdout.strip()
        for kind in machine.enabled:
            (self.place / kind).mkdir(parents=True)
            for file in ("cert.pem", "key.pem"):
                shutil.copy(machine.home / kind / "tls" / file, self.place / kind)

    def accepted_by(self, server):
        """The credentials with which this server answers a request."""
        accepted = [path.name for path in self.place.iterdir() if is_accepted(server, path, {})]
        if self.token and is_accepted(server, None, {"Authorization": f"Bearer {self.token}"}):
            accepted.append("token")
        return accepted


def is_accepted(server, tls_dir, headers):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if tls_dir:
        context.load_cert_chain(tls_dir / "cert.pem", tls_dir / "key.pem")
    connection = http.client.HTTPSConnection(
        server.address, machines.HTTP_PORT, context=context, timeout=harness.DEADLINE_S
    )
    try:
        connection.request("GET", "/v1/tokens/self", headers=headers)
        return connection.getresponse().status == 200
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return False
    finally:
        connection.close()


class Fleet(Cluster):
    """The switch and the machines. Of Cluster, only the children's records are used."""

    def __init__(self, tools, directory):
        super().__init__(tools, directory, 0, servers=0)
        assert harness.isolate() and harness.isolate_mounts(), "namespaces cannot be made"
        call("mount", "-t", "tmpfs", "none", "/run")
        os.chmod(self.witness_dir, 0o777)
        self.install(self.build)
        self.witness = self.public_copy(self.witness)
        self.clock = self.public_copy(f"{self.build}/tests/system/partitions/clock.so")
        self.cgroup = os.path.join(machines.cgroup_root(), os.path.basename(directory))
        self.wires = machines.Wires(None, None)
        self.addresses = itertools.cycle(f"{machines.NET}.{host}" for host in range(1, 250))
        self.machines = []

    def new_address(self):
        used = {machine.address for machine in self.machines}
        return next(address for address in self.addresses if address not in used)

    def add_machine(self):
        self.machines.append(Machine(self, f"m{len(self.machines) + 1}"))
        return self.machines[-1]

    def note(self, text):
        line = f"{time.strftime('%H:%M:%S', time.gmtime())} {text}"
        print(line, flush=True)
        with open(f"{self.directory}/steps.log", "a", encoding="utf-8") as log:
            print(line, file=log)
