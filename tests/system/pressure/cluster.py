"""A cluster from `brood init` with the proxy, the service under pressure, and its neighbour."""

import contextlib
import itertools
import signal
import socket
import threading

from tests.lib.harness import wait_until
from tests.system.pressure.service import Service
from tests.system.pressure.setting import SITE, Setting
from tests.system.product.users import PROXY_PORT


class Cluster:
    """`residents` and `neighbours` are well-behaved keys of `service` and of `neighbour`."""

    def __init__(self, fleet, setting):
        self.fleet, self.setting = fleet, setting
        self.machines = [fleet[f"m{number + 1}"] for number in range(setting.machines)]
        self.admin, self.turns = self.machines[0], itertools.count()
        self.service = Service(self, setting.kind, setting)
        self.neighbour = Service(self, "neighbour", Setting(SITE, durable_responses=True))
        self.residents, self.neighbours = [], []
        self.elections = 0  # loads during which the leader has changed

    def set_up(self):
        admin = self.admin
        self.fleet.init(admin)
        for machine in self.machines[1:]:
            machine.set_up("join", "--server", token=admin.brood("token", "join", "--server"))
        self.await_machines()
        if self.setting.retention_s:
            admin.brood("cluster", "set", f"--retention={self.setting.retention_s}s")
        admin.brood("proxy", "enable", "http://test", f"--listen=0.0.0.0:{PROXY_PORT}")
        self.await_proxies()
        self.neighbour.release()
        self.neighbours = self.neighbour.new_keys("user", len(self.machines))
        self.service.release()
        self.residents = self.service.new_keys("resident", 3)

    def await_machines(self):
        def are_ready(machine):
            servers = machine.request("GET", "/v1/cluster").json.get("servers", ())
            nodes = machine.request("GET", "/v1/nodes").json.get("items", ())
            voters = sum(each["role"] == "voter" and each["reachable"] for each in servers)
            return voters == sum(each["state"] == "ready" for each in nodes) == len(self.machines)

        wait_until("the machines are ready", lambda: all(map(are_ready, self.machines)), every=0.1)

    def await_proxies(self):
        for machine in self.machines:
            address = machine.address, PROXY_PORT
            wait_until("the proxy listens", lambda: socket.create_connection(address)).close()

    def next_machine(self):
        return self.machines[next(self.turns) % len(self.machines)]

    def term(self):
        """It grows with each election."""
        return wait_until(
            "a server responds", lambda: self.admin.request("GET", "/v1/cluster").json.get("term")
        )

    @contextlib.contextmanager
    def server_stalled(self, number, seconds):
        """The server gets no processor time at the beginning of the `with` block. The operator
        works on the next machine from now on."""
        machine = self.machines[number]
        self.admin = self.machines[(number + 1) % len(self.machines)]
        pid = machine.pid("server")
        machine.signal("the server", pid, signal.SIGSTOP)
        timer = threading.Timer(seconds, machine.signal, ["the server", pid, signal.SIGCONT])
        timer.start()
        try:
            yield
        finally:
            timer.join()
        self.await_machines()
