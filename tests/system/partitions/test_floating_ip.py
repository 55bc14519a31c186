"""examples/floating-ip.yaml under random faults of the node that has the address. The switch sends
fifty ARP requests a second for the address, and no request may get a response from two machines.
With `--set naive=true`, hooks add and remove a permanent address instead, and the test is expected
to fail. It takes about ten seconds for each fault."""

import collections
import pathlib
import random
import select
import socket
import struct
import threading
import time

import pytest

from tests.lib.harness import ROOT, call, table, wait_until
from tests.system.partitions import machines
from tests.system.partitions.joined import JoinedMachines

NAME = "floating-ip"
ADDRESS = f"{machines.NET}.50"
INTERVAL_S = 0.02
ARP, REQUEST, REPLY = 0x0806, 1, 2
PACKET = struct.Struct("!HHBBH6s4s6s4s")
# A reply repeats the sender's address of its request, which therefore serves as a sequence number.
SENDERS = [socket.inet_aton(f"{machines.NET}.{host}") for host in range(130, 250)]
NAIVE = f"""
name: {NAME}
user: root
command: [/bin/sh, -c, 'while true; do sleep 1; done']
hooks:
  before_start: [{{command: [ip, address, replace, {ADDRESS}/32, dev, eth0]}}]
  after_start: [{{command: [arping, -q, -U, -c, "1", -I, eth0, {ADDRESS}]}}]
  after_stop: [{{command: [ip, address, flush, dev, eth0, to, {ADDRESS}/32]}}]
"""


class Sampler(threading.Thread):
    """`samples` has (when it was sent, the nodes that answered) for each request. The switch
    reaches a machine that is cut off from the others, too."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes = {
            bytes.fromhex(
                call("ip", "-n", node, "-br", "link", "show", "eth0").split()[2].replace(":", "")
            ): node
            for node in nodes
        }
        self.samples, self.announcer = [], None
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ARP))
        self.socket.bind(("br0", ARP))
        self.start()

    def run(self):
        own, target, asked = self.socket.getsockname()[4], socket.inet_aton(ADDRESS), {}
        while True:
            sender = SENDERS[len(self.samples) % len(SENDERS)]
            sent, asked[sender] = time.monotonic(), set()
            self.samples.append((sent, asked[sender]))
            request = PACKET.pack(1, 0x0800, 6, 4, REQUEST, own, sender, bytes(6), target)
            self.socket.sendto(request, ("br0", ARP, 0, 0, b"\xff" * 6))
            while select.select(
                [self.socket], [], [], max(0, sent + INTERVAL_S - time.monotonic())
            )[0]:
                *_, kind, hardware, source, _, to = PACKET.unpack_from(self.socket.recv(100))
                if source == target and kind == REPLY and to in asked:
                    asked[to].add(self.nodes[hardware])
                elif source == to == target:
                    self.announcer = self.nodes[hardware]

    def holders(self):
        return set().union(*(nodes for _, nodes in self.samples[-5:]))


class Rig:
    def __init__(self, cluster, naive):
        self.cluster, self.sampler = cluster, Sampler(cluster.agents)
        self.slow_flag = pathlib.Path(cluster.directory, "slow")
        recipe = NAIVE if naive else (ROOT / "examples/floating-ip.yaml").read_text()
        # While the flag is there it does not stop, and renews the address until it is killed.
        trap = f'trap "test -e {self.slow_flag} || exit 0" TERM; while '
        assert recipe.count("while ") == 1, "the recipe has no loop"
        recipe = recipe.replace("192.0.2.10", ADDRESS).replace("while ", trap)
        # The rollout must end first, because it would blame the revision for the lost nodes.
        done = cluster.run("apply", "-f", "-", timeout=120, stdin=recipe + "shutdown_ms: 2000\n")
        assert done.returncode == 0, f"brood apply: {done.stderr}"

    def settle(self, after):
        """Waits for a process newer than the fencing token `after` that has the address."""

        def serves():
            child = self.cluster.child(NAME)
            assert child["state"] == "running", f"{child['state']}: {child['reason']}"
            is_new = child["fence"] > after
            return is_new and child["node"] in self.sampler.holders() and child

        child = wait_until("the address is served", serves, 60 * self.cluster.slow, 0.1)
        assert self.sampler.announcer == child["node"], "the address was not announced"
        return child

    def move(self):
        self.cluster.api("POST", f"/v1/children/{NAME}/move", {}, status=(200, 202))

    def kill(self, node):
        self.cluster.kill_node(node)
        self.cluster.program(node).process.wait()

    def inject(self, fault, child):
        """Returns the child once it serves again and the cluster is whole."""
        node, cluster = child["node"], self.cluster
        if "slow stop" in fault:
            self.slow_flag.touch()
        if "move" in fault:
            self.move()
        if "cut off" in fault:
            cluster.wires.cut(node)
        if "killed" in fault:
            if "move" in fault:
                cluster.wait_state(NAME, "stopping")
            self.kill(node)
        if "back at once" in fault:
            cluster.boot(node)
        child = self.settle(child["fence"])
        self.slow_flag.unlink(missing_ok=True)
        cluster.wires.mend()
        if not cluster.program(node).alive():
            cluster.boot(node)
        cluster.wait_ready()
        wait_until(
            "only one node has the address",
            lambda: self.sampler.holders() == {child["node"]},
            10 * cluster.slow,
        )
        return child


FAULTS = (
    "cut off",
    "cut off, slow stop",
    "agent and warden killed",
    "agent and warden killed, back at once",
    "move",
    "move, slow stop",
    "move, slow stop, agent and warden killed, back at once",
)


def longest_gap(samples):
    answered = [at for at, nodes in samples if nodes]
    return max(later - earlier for earlier, later in zip(answered, answered[1:]))


@pytest.mark.release
@pytest.mark.needs("arping")
@pytest.mark.timeout(1400)
@pytest.mark.parameters(faults=50, lease=2.0, naive=False)
@pytest.mark.cluster(kind=JoinedMachines, servers=1)
def test_a_floating_address_is_never_on_two_machines(options, cluster):
    chance, rig = random.Random(options.seed), Rig(cluster, options.naive)
    samples, results = rig.sampler.samples, collections.defaultdict(list)
    faults = [FAULTS[number % len(FAULTS)] for number in range(options.faults)]
    chance.shuffle(faults)
    child = rig.settle(0)
    for fault in faults:
        first = len(samples)
        time.sleep(0.1 + chance.random())  # so that faults meet every phase of the renewals
        child = rig.inject(fault, child)
        own = samples[first:]
        results[fault].append((sum(len(nodes) > 1 for _, nodes in own), longest_gap(own)))
    rows = [["fault", "times", "on two machines", "on none, shortest", "longest"]]
    for fault in filter(results.__contains__, FAULTS):
        doubles, gaps = zip(*results[fault])
        times = [str(len(gaps)), str(sum(count > 0 for count in doubles))]
        rows.append([fault, *times, f"{min(gaps):.1f} s", f"{max(gaps):.1f} s"])
    table(rows)
    twice = sum(len(nodes) > 1 for _, nodes in samples)
    print(f"TABLE seed {options.seed}: {twice} of {len(samples)} requests had two answers")
    assert rig.sampler.is_alive(), "the sampler has failed"
    assert twice == 0, "the address was on two machines"
