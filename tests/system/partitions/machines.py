"""A cluster on separate simulated machines. Each server and agent has a network
namespace with an address, a cgroup, and a link ("wire") to one switch, which is a bridge in this
process's namespace. Faults are injected into links, machines and processes. Nothing outside this
process's namespaces is changed. Needs root. joined.py adds TLS and tokens."""

import contextlib
import os
import re
import select
import shutil
import signal
import socket
import subprocess
import threading
import time

from tests.lib import harness
from tests.lib.cluster import SHORT_LEASE_MS, Cluster
from tests.lib.harness import DEADLINE_S, call, process_alive, wait_until
from tests.lib.programs import UNREACHABLE
from tests.lib.slow_disk import SlowDisk
from tests.system.partitions import balancer
from tests.system.partitions.name_servers import NameServers
from tests.system.partitions.watch import Census, WitnessReader

NET = "10.77.0"
OBSERVER = 254  # the last byte of the test's own address
NAME_SERVERS = [f"{NET}.252", f"{NET}.253"]
BALANCER = f"{NET}.{OBSERVER}"
HTTP_PORT, RAFT_PORT = 4700, 4701
ETH_P_ALL, SO_RCVBUFFORCE = 3, 33
# Seconds: K of the lease's arithmetic, and what placing and starting may take.
KILL_BUDGET = 0.5
START = 0.5
# Seconds that a busy machine may add to a promised time. test_series.py allows none.
STALL_S = 1.5


def cgroup_root():
    """Where this process's own cgroup (v2) is in the file system; None where there is no such
    tree."""
    with open("/proc/self/mountinfo", encoding="utf-8") as file:
        mounts = [line.split() for line in file]
    points = [fields[4] for fields in mounts if fields[fields.index("-") + 1] == "cgroup2"]
    with open("/proc/self/cgroup", encoding="utf-8") as file:
        paths = [line.strip()[3:] for line in file if line.startswith("0::")]
    return points[0] + paths[0].rstrip("/") if points and paths else None


def why_not():
    """Why there cannot be such machines here, in a sentence; None when there can."""
    if os.geteuid() != 0:
        return "network namespaces with a bridge between them need root"
    for program in ("ip", "nft", "nsenter", "unshare"):
        if shutil.which(program) is None:
            return f"the program {program} is not installed"
    root = cgroup_root()
    if root is None or not os.access(os.path.join(root, "cgroup.procs"), os.W_OK):
        return "there is no cgroup v2 tree that may be written"
    trial = (
        "ip link add name s1 type veth peer name eth0 && ip link add name br0 type bridge && "
        "nft add table bridge trial && nft add chain bridge trial c '{ type filter hook forward "
        "priority 0; }' && "
        "nft add rule bridge trial c iifname s1 numgen random mod 100 '<' 5 drop"
    )
    tried = subprocess.run(
        ["unshare", "--net", "--mount", "sh", "-c", trial],
        capture_output=True,
        text=True,
        check=False,
    )
    if tried.returncode != 0:
        return (
            "a network namespace with a bridge and a filter cannot be made: "
            + tried.stderr.strip().replace("\n", " ")
        )
    return None


class Wires:
    """The switch, and what goes wrong on it. Machines are known by their names, and so are their
    ports of the bridge."""

    def __init__(self, forwarder, log):
        self.forwarder, self.log = forwarder, log
        self.rules, self.slow = [], {}  # slow: machine → its forwarder
        for command in (
            "link add name br0 type bridge",
            f"addr add {NET}.{OBSERVER}/24 dev br0",
            "link set dev br0 up",
        ):
            call("ip", *command.split())

    def add(self, machine, address):
        inside = ["ip", "-n", machine]
        call("ip", "netns", "add", machine)
        call(
            "ip",
            "link",
            "add",
            "name",
            machine,
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            machine,
        )
        call("ip", "link", "set", "dev", machine, "master", "br0", "up")
        call(*inside, "link", "set", "dev", "lo", "up")
        call(*inside, "addr", "add", f"{address}/24", "dev", "eth0")
        call(*inside, "link", "set", "dev", "eth0", "up")

    def _port(self, machine):
        return machine + "y" if machine in self.slow else machine

    def _apply(self):
        lines = [
            "table bridge faults",
            "delete table bridge faults",
            "table bridge faults {",
            "chain forward {",
            "type filter hook forward priority 0; policy accept;",
        ]
        for source, target, chance, condition in self.rules:
            match = (f'iifname "{self._port(source)}" ' if source else "") + (
                f'oifname "{self._port(target)}" ' if target else ""
            )
            match += condition
            lines.append(
                match + (f"numgen random mod 100 < {chance} " if chance < 100 else "") + "drop"
            )
        call("nft", "-f", "-", input="\n".join(lines + ["}", "}", ""]))

    def sever(self, pairs, chance=100, only=None):
        """Drops what goes from the first to the second of each pair (None: any), `chance` of 100
        packets. `only`: a protocol, such as "udp"."""
        condition = f"meta l4proto {only} " if only else ""
        self.rules += [(source, target, chance, condition) for source, target in pairs]
        self._apply()

    def limit_size(self, machine, size):
        """Silently drops the machine's packets of more than `size` bytes, like a tunnel on which
        path MTU discovery fails."""
        for pair in ((machine, None), (None, machine)):
            self.rules.append((*pair, 100, f"meta length > {size} "))
        self._apply()

    def block_ports(self, machine, ports=HTTP_PORT):
        """Drops what other machines send to a TCP port or a range FIRST-LAST, like a firewall."""
        self.rules.append((None, machine, 100, f"tcp dport {ports} "))
        self._apply()

    def admit_only(self, ports):
        """Lets the machines connect to each other only at these TCP ports, as FIRST-LAST."""
        self.rules.append((None, None, 100, f"tcp flags & (syn|ack) == syn tcp dport != {ports} "))
        self._apply()

    @staticmethod
    @contextlib.contextmanager
    def captured(machine):
        """Yields a bytearray, which after the block has all packets from and to the machine."""
        packets, finished = bytearray(), threading.Event()

        def capture():
            while not finished.is_set() or select.select([tap], [], [], 0)[0]:
                if select.select([tap], [], [], 0.05)[0]:
                    packets.extend(tap.recv(1 << 17))

        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as tap:
            tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 1 << 26)
            tap.bind((machine, ETH_P_ALL))
            thread = threading.Thread(target=capture)
            thread.start()
            try:
                yield packets
            finally:
                finished.set()
                thread.join()

    def drop_requests(self, machine, start):
        """Drops the machine's TCP segments that begin with this text. Only without TLS."""
        words = (f"@th,{(32 + at) * 8},8 {byte} " for at, byte in enumerate(start.encode()))
        self.rules.append((machine, None, 100, "meta l4proto tcp " + "".join(words)))
        self._apply()

    def cut(self, *machines):
        """Cuts these off from all other machines. The test itself still reaches them."""
        self.sever([pair for machine in machines for pair in ((machine, None), (None, machine))])

    def separate(self, these, those):
        """Cuts the two groups off from each other."""
        self.sever([pair for a in these for b in those for pair in ((a, b), (b, a))])

    def mend(self):
        self.rules = []
        self._apply()

    def slow_down(self, machine, *options):
        """All that this machine sends and hears passes through a forwarder: delay, jitter (and so
        another order), duplicates. The test's own packets are not delayed."""
        outer, port = machine + "x", machine + "y"
        call("ip", "link", "set", "dev", machine, "nomaster")
        call("ip", "link", "add", "name", outer, "type", "veth", "peer", "name", port)
        for device in (machine, outer):  # the switch itself must not answer on the loose ends
            with open(
                f"/proc/sys/net/ipv4/conf/{device}/arp_ignore", "w", encoding="ascii"
            ) as file:
                file.write("8")
        call("ip", "link", "set", "dev", port, "master", "br0", "up")
        call("ip", "link", "set", "dev", outer, "up")
        with open(self.log, "ab") as log:
            self.slow[machine] = subprocess.Popen(
                [self.forwarder, machine, outer, f"observer={OBSERVER}", *options],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        self._apply()

    def speed_up(self):
        for machine, process in list(self.slow.items()):
            assert (
                process.poll() is None
            ), f"the forwarder of {machine} has ended with {process.poll()}: see {self.log}"
            process.kill()
            process.wait()
            call("ip", "link", "del", "dev", machine + "x")
            call("ip", "link", "set", "dev", machine, "master", "br0")
            del self.slow[machine]
        self._apply()


class Machines(Cluster):
    """`offsets`: machine → seconds by which its clocks since boot differ. `preload`: machine →
    variables of its programs.
    `private_disks`: each machine has its data on a disk that no other sees, and does not see the
    folder `workspace`.
    `host_names`: the programs know each other by names, which `name_servers` resolve.
    `balanced`: the agents can connect to the servers only through a TCP load balancer.
    `slow_disks`: enables `set_flush_ms`.
    `lease_ms`: None selects the product's default.
    `census_every`: the seconds between two rounds of the census.
    """

    def __init__(
        self,
        tools,
        directory,
        servers=3,
        agents=3,
        lease_ms=SHORT_LEASE_MS,
        offsets=None,
        preload=None,
        small_disk=None,
        private_disks=False,
        server_flags=(),
        host_names=False,
        balanced=False,
        slow_disks=False,
        census_every=0.02,
    ):
        super().__init__(tools, directory, 0, servers, agents)
        self.lease_ms, self.clock = lease_ms, f"{self.build}/tests/system/partitions/clock.so"
        self.offsets, self.preload, self.small_disk = offsets or {}, preload or {}, small_disk
        self.server_flags, self.expected_overlaps = server_flags, False
        self.private_disks, self.workspace = private_disks, os.path.join(directory, "workspace")
        self.balanced = balanced
        self.front = 1  # the server that is asked when no other is named
        self.servers = [f"s{number}" for number in range(1, servers + 1)]
        self.agents = [f"n{number}" for number in range(1, agents + 1)]
        self.forwarder_path = f"{self.build}/tests/system/partitions/forwarder"
        self.wires, self.census, self.census_every = None, None, census_every
        self.name_servers, self.host_names = None, {}  # address → name
        if host_names:
            self.host_names = {self.host(m): f"{m}.brood.test" for m in self.servers + self.agents}
        self.slow_disks, self.disks = slow_disks, {}
        self.cgroup = os.path.join(cgroup_root(), os.path.basename(directory))
        self.witness_reader = WitnessReader(self.witness_dir, self.offsets)

    # ------------------------------------------------------------ life

    def start(self):
        assert harness.isolate() and harness.isolate_mounts(), "namespaces cannot be made"
        os.makedirs("/run/netns", exist_ok=True)
        call("mount", "-t", "tmpfs", "none", "/run/netns")
        self.wires = Wires(self.forwarder_path, os.path.join(self.directory, "forwarder.log"))
        for machine in self.servers + self.agents:
            os.makedirs(os.path.join(self.cgroup, machine))
            self.wires.add(machine, self.host(machine))
            if machine == self.small_disk:
                place = os.path.join(self.data, "server-" + machine[1:])
                os.makedirs(place)
                call("mount", "-t", "tmpfs", "-o", "size=128m", "none", place)
        if self.host_names:
            for address in NAME_SERVERS:
                call("ip", "addr", "add", f"{address}/24", "dev", "br0")
            hosts = {name: address for address, name in self.host_names.items()}
            self.name_servers = NameServers(self.directory, NAME_SERVERS, hosts)
        if self.balanced:
            balancer.start((BALANCER, HTTP_PORT), [(self.host(s), HTTP_PORT) for s in self.servers])
        self.start_programs()
        self.lease_ms = self.lease_ms or self.api("GET", "/v1/cluster")["lease_ms"]
        self.census = Census(self.cgroup, self.agents, self.may_overlap, self.census_every)

    def start_programs(self):
        if self.balanced:
            self.wires.separate(self.agents, self.servers)
        super().start()

    def host(self, machine):
        return f"{NET}.{int(machine[1:]) + (0 if machine[0] == 's' else 100)}"

    def address(self, server=1):
        return f"{self.host(f's{server}')}:{HTTP_PORT}"

    def server_directory(self, number):
        return os.path.join(self.data, f"server-{number}")

    def new_server(self, number):
        server = super().new_server(number)
        server.directory = self.server_directory(number)
        server.wrapper = self._enter(f"s{number}")
        server.flags = [
            "--insecure",
            *(["--lease-ms", str(self.lease_ms)] if self.lease_ms else []),
            "--pid-file",
            f"{self.data}/server-{number}.pid",
            *self.server_flags,
        ]
        if self.slow_disks:
            self.disks[f"s{number}"] = SlowDisk(self, server)
        return self._with_host_names(server)

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.wrapper = self._enter(node)
        agent.flags = [
            "--insecure",
            "--http",
            f"{self.host(node)}:{HTTP_PORT}",
            "--agent-pid-file",
            f"{self.data}/agent-{node}.pid",
            "--warden-pid-file",
            f"{self.data}/warden-{node}.pid",
        ]
        if self.balanced:
            agent.flags += ["--servers", f"{BALANCER}:{HTTP_PORT}"]
        return self._with_host_names(agent)

    def _with_host_names(self, program):
        def name(match):
            return self.host_names.get(match[0], match[0])

        for words in (program.arguments, program.flags):
            words[:] = [re.sub(r"[\d.]+(?=:)", name, word) for word in words]
        return program

    def _enter(self, machine):
        """The command that runs its arguments in the machine's cgroup and namespaces."""
        enter = [
            "sh",
            "-c",
            'echo $$ >"$0" && exec "$@"',
            os.path.join(self.cgroup, machine, "cgroup.procs"),
            "nsenter",
            f"--net=/run/netns/{machine}",
        ]
        if self.private_disks:
            own = os.path.join(
                self.data,
                f"server-{machine[1:]}" if machine in self.servers else f"agent-{machine}",
            )
            mount = (
                'for place in "$0" "$1"; do mkdir -p "$place" && mount -t tmpfs -o size=160m none '
                '"$place" || exit; done; shift; exec "$@"'
            )
            enter += ["unshare", "--mount", "sh", "-c", mount, own, self.workspace]
        offset = self.offsets.get(machine)
        if offset:
            enter += ["unshare", "--time", "--boottime", str(offset), "--monotonic", str(offset)]
        if machine in self.preload:
            enter += ["env", f"LD_PRELOAD={self.clock}", *self.preload[machine]]
        return enter

    def program(self, machine):
        return (
            self.server(machine[1:])
            if machine in self.servers
            else self.programs[f"agent-{machine}"]
        )

    def boot(self, machine):
        self.program(machine).start()

    def stop(self):
        """Ends all programs with SIGTERM. Fails if any process is left behind."""
        if self.wires is None:
            return
        self.wires.mend()
        self.wires.speed_up()
        if self.census is not None:
            self.census.finish()
        late = []
        for kind in (self.agents, self.servers):
            for machine in kind:
                self.signal(machine, signal.SIGCONT)
                unit = f"warden-{machine}" if machine[0] == "n" else f"server-{machine[1:]}"
                if self.pid(unit):
                    os.kill(self.pid(unit), signal.SIGTERM)
            for machine in kind:
                deadline = time.monotonic() + 20 * self.slow
                while self.members(machine) and time.monotonic() < deadline:
                    time.sleep(0.02)
                if self.members(machine):
                    late.append(machine)
        destroy(self.cgroup)
        assert not late, f"processes were left behind on {late}"

    # ------------------------------------------------------------ machines

    def members(self, machine):
        """Every process on the machine, its children and theirs too."""
        found = []
        for directory, _, _ in os.walk(os.path.join(self.cgroup, machine)):
            try:
                with open(os.path.join(directory, "cgroup.procs"), encoding="ascii") as file:
                    found += [int(line) for line in file]
            except OSError:
                continue  # it was removed meanwhile
        return [pid for pid in found if process_alive(pid)]

    def signal(self, machine, number):
        harness.kill_all(self.members(machine), number)

    def power_off(self, *machines):
        """Cuts the network before killing the processes, so that no peer sees a connection
        close."""
        self.wires.cut(*machines)
        for machine in machines:
            with open(
                os.path.join(self.cgroup, machine, "cgroup.kill"), "w", encoding="ascii"
            ) as file:
                file.write("1")
        for machine in machines:
            self.program(machine).process.wait()

    def set_flush_ms(self, milliseconds):
        """Every flush of every server takes this long from now on."""
        for disk in self.disks.values():
            disk.set_flush_ms(milliseconds)

    def crash(self, unit):
        """kill -9 of one program, as server-1, agent-n1 or warden-n1. Returns the pid that it
        had."""
        return self.kill(unit, signal.SIGKILL)

    def leader(self):
        """The number of the server that a majority names as the leader of one term."""
        votes = {}
        for server in range(1, self.server_count + 1):
            try:
                answer = self.get("/v1/cluster?stale", server=server, timeout=0.5).json
                if answer["leader"]:
                    vote = (answer["term"], int(answer["leader"]["id"]))
                    votes[vote] = votes.get(vote, 0) + 1
            except (*UNREACHABLE, ValueError, KeyError):
                continue
        for (_, leader), count in votes.items():
            if count * 2 > self.server_count:
                return leader
        raise harness.Unavailable(f"no majority names a leader: {votes}")

    def request(self, method, path, body=None, server=None, headers=None, timeout=10):
        return super().request(method, path, body, server or self.front, headers, timeout)

    # ------------------------------------------------------------ children

    def witnesses(self, count, *options, **fields):
        """`count` names that write their log a hundred times a second, and may crash as often as
        they like."""
        fields = dict(
            {
                "backoff": {"reset_after_ms": 100},
                "restart_limit": {"max": 1000, "within_ms": 1000},
                "shutdown_ms": 300,
            },
            **fields,
        )
        self.apply([self.witness_spec("w", "beat=10", *options, count=count, **fields)])
        self.wait_all_running(count)
        return self.places()

    def places(self):
        """name → what the servers say of it, as soon as they have a leader."""
        return wait_until(
            "the children are listed",
            lambda: {child["spec"]["name"]: child for child in self.children("prefix=w-")},
            every=0.05,
        )

    def bound(self, leader=False):
        """Seconds after the loss of a node in which its names run elsewhere; more when the leader
        went with it."""
        return (
            (self.lease_ms / 1000 * 1.02 + KILL_BUDGET + START)
            * (1.5 if leader else 1.0)
            * self.slow
        )

    def await_moved(self, names, since_ns, limit):
        """Waits until each of these names has been started after `since_ns`. Returns name → seconds
        from then to its start."""
        found = {}

        def moved():
            self.witness_reader.read()
            for name in names:
                for start in self.witness_reader.starts(name):
                    if start.ns > since_ns and name not in found:
                        found[name] = (start.ns - since_ns) / 1e9
            return len(found) == len(names)

        wait_until(f"{len(names)} names run again", moved, limit + DEADLINE_S)
        return found

    def check_witness_logs(self):
        if self.expected_overlaps:
            return
        super().check_witness_logs()
        if self.census is not None:
            self.census.check()


def destroy(cgroup):
    """Kills all that is in the cgroup and below, and removes it."""
    if not os.path.isdir(cgroup):
        return
    with open(os.path.join(cgroup, "cgroup.kill"), "w", encoding="ascii") as file:
        file.write("1")

    def removed():
        for directory, _, _ in os.walk(cgroup, topdown=False):
            os.rmdir(directory)
        return True

    wait_until(f"{cgroup} is empty", removed)
