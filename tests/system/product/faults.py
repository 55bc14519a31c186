"""Performs faults, and the operator's work on machines."""

import contextlib
import re
import shutil
import signal
import socket
import time

from tests.lib.harness import assert_stays, call, process_alive, wait_until
from tests.system.product.files import FilesDriver
from tests.system.product.fleet import COMMAND_S, Credentials
from tests.system.product.model import COUNTER, NOTES, WEB, instance_of
from tests.system.product.users import HOPELESS_S, NAMES, PAUSE_S, PROXY_PORT, host_header

LEASE_S = 15  # the default
EXIT_REFUSED, EXIT_TIMED_OUT, EXIT_REMOVED = 4, 7, 78
MIB = 1 << 20


class FaultDriver(FilesDriver):
    def __init__(self, fleet, users, counted):
        super().__init__(fleet, users, counted)
        self.suspended = []  # (machine, daemon, pid)
        self.stolen = {}  # the Credentials that each member had before a fault, by its name
        self.mark = None  # what was acknowledged at some time: the names, and the counts
        self.revoked = []  # those of all machines that were ever removed
        self.has_booted = False  # in the current step

    def machines(self, names):
        return [self.fleet[name] for name in names]

    # ------------------------------------------------------------ observations

    def leader(self):
        leader = self.wait("there is a leader", lambda: self.get("cluster")["leader"])
        names = {machine.address: name for name, machine in self.fleet.machines.items()}
        return names[leader["http"].split(":")[0]]

    def homes_of_sleepers(self):
        keys = [key for key in self.model.keys if key.service == NOTES and "sleeper" in key.key]
        return set(map(self.users.home, keys))

    def problems(self):
        """The errors and warnings."""
        return [each for each in self.get("status")["problems"] if each["severity"] != "info"]

    def await_report(self, code, subject=None):
        def is_reported():
            found = [(each["code"], subject and each["subject"]) for each in self.problems()]
            assert (code, subject) in found, found
            return True

        self.fleet.note(f"# until the status reports {code}")
        self.wait(f"{code} is reported", is_reported)

    def await_all_clear(self, code):
        self.fleet.note(f"# until the status no longer reports {code}")
        self.wait(f"{code} ends", lambda: code not in [each["code"] for each in self.problems()])

    def await_other_leader(self, name):
        self.fleet.note(f"# until a server other than {name} leads")
        self.wait(f"{name} does not lead", lambda: self.leader() != name)

    def await_node(self, name, *states):
        self.fleet.note(f"# until the node {name} is {' or '.join(states)}")
        self.wait(f"{name} is {states}", lambda: self.get(f"nodes/{name}")["state"] in states)

    def await_held_keys(self, node):
        """A key that has outlived its node's absence is stopped for the releases that it has
        missed, and serves until the proxies have let go of it."""

        def have_stopped():
            keys = [each for each in self.items("children").values() if each["key"]]
            return all(key["state"] != "stopping" for key in keys if key["node"] == node)

        self.wait(f"no key is being stopped on {node}", have_stopped)

    def has_all_machines(self):
        servers = self.get("cluster")["servers"]
        reached = {server["http"].split(":")[0] for server in servers if server["reachable"]}
        assert reached >= {server.address for server in self.machines(self.model.sound_servers)}
        if len(self.model.servers) > 2:
            assert [server["role"] for server in servers] == ["voter"] * len(self.model.servers)
        states = {name: node["state"] for name, node in self.items("nodes").items()}
        assert all(states.get(name) in ("ready", "cordoned") for name in self.model.nodes), states
        for server in self.machines(self.model.sound_servers):
            assert server.request("GET", "/v1/nodes", seconds=HOPELESS_S).status == 200, server
        return True

    def await_machines(self):
        """A node that has been lost three times in a row is avoided, until the operator vouches for
        it."""
        self.wait("all machines are back", self.has_all_machines)
        for name, node in self.items("nodes").items():
            if node["condition"] == "unreliable" and node["state"] == "ready":
                assert self.cli(["node", "uncordon", name]).has_succeeded

    def has_all_proxies(self):
        for machine in self.machines(self.model.nodes):
            socket.create_connection((machine.address, PROXY_PORT), HOPELESS_S).close()
        return True

    # ------------------------------------------------------------ processes

    def kill_process(self, name):
        for process in self.journal.alive:
            if instance_of(process) == name:
                self.fleet[process.node].signal(name, process.pid)

    def kill_workers(self, targets):
        self.users.read()
        for target in filter(self.users.is_awake, targets):
            process = self.users.process(target)
            self.fleet[process.node].signal(target, int(process.pid))

    def signal_proxy(self, name, number):
        self.fleet[name].signal("the proxy", self.get(f"children/proxy-{name}")["pid"], number)

    def kill_daemons(self, daemon, names):
        """Returns when they have been replaced."""
        pids = {machine: machine.pid(daemon) for machine in self.machines(names)}
        for machine, pid in pids.items():
            machine.signal(f"the {daemon}", pid)
        for machine, pid in pids.items():
            wait_until(f"the {daemon} of {machine} has exited", lambda: not process_alive(pid))
            machine.pid(daemon)

    def kill_leader(self):
        self.kill_daemons("server", [self.leader()])

    def kill_node(self, name):
        """The warden is suspended first, because it and the agent would replace each other."""
        machine = self.fleet[name]
        warden = machine.pid("warden")
        machine.signal("the warden", warden, signal.SIGSTOP)
        machine.signal("the agent", machine.pid("agent"))
        machine.signal("the warden", warden)

    def suspend_node(self, name):
        """Only the fence can then end its children."""
        machine = self.fleet[name]
        self.suspended = [(machine, each, machine.pid(each)) for each in ("warden", "agent")]
        for _, daemon, pid in self.suspended:
            machine.signal(f"the {daemon}", pid, signal.SIGSTOP)

    def resume_node(self):
        for machine, daemon, pid in self.suspended:
            machine.signal(f"the {daemon}", pid, signal.SIGCONT)

    def stop_unit(self, kind, name):
        self.fleet[name].stop(kind)

    def shut_down_node(self, name, agent_kills):
        """Unless a fault prevents it, the servers then have all files and states."""
        machine = self.fleet[name]
        unit, agent = machine.units["agent"], machine.pid("agent")
        path = machine.hardware / "agent-pid-file"

        def successor():
            with contextlib.suppress(OSError, ValueError):
                return int(path.read_text()) != agent and int(path.read_text())
            return None

        machine.note("systemctl stop brood-agent")
        unit.terminate()
        for _ in range(agent_kills):
            machine.signal("the agent", agent)
            agent = wait_until("it is replaced", lambda: successor() or unit.poll() is not None)
            if agent is True:
                break
        code = unit.wait(COMMAND_S)
        # An agent that is killed just before its exit cannot confirm anything.
        assert code == 0 or agent_kills or self.model.faults, f"its shutdown exits with {code}"

    def start_units(self, name):
        self.fleet[name].start_units()

    def reload_agent(self, name, *flags):
        self.fleet[name].reconfigure_agent(*flags)

    def limit_ports(self, ports):
        """On all machines, including future ones."""
        self.fleet.agent_options = [f"--ports={ports}"]
        for name in self.model.nodes:
            self.reload_agent(name)

    def stop_all_servers(self):
        """Running processes must be served for longer than a lease."""
        targets = [WEB, *(key for key in self.model.targets if key.key in ("busy", "sleeper1"))]
        targets = [target for target in targets if "pages" in target.labels]
        self.wait("the witnesses are chosen", lambda: self.get("cluster")["lease_settled"])
        with self.users.client(self.model.nodes, []) as client, contextlib.ExitStack() as streams:

            def failures():
                pairs = [(target, machine) for target in targets for machine in self.model.nodes]
                pages = [client.page(each, 5 * HOPELESS_S, machine=via) for each, via in pairs]
                return [page for page in pages if not page.has_succeeded]

            # Open streams ensure that these workers are awake when the outage begins.
            for target in targets[1:]:
                stream = streams.enter_context(socket.create_connection(self.proxy_address()))
                host = host_header(target)["Host"]
                stream.sendall(f"GET /events HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
                assert stream.recv(12) == b"HTTP/1.1 200", f"the stream of {target}"
            assert failures() == []
            for server in self.machines(self.model.servers):
                server.stop("server")
            self.fleet.note(f"$ sleep {(0.3 + 1.5) * LEASE_S}")
            # An idle worker may still fall asleep until its node's renewal is overdue.
            assert_stays("the first failures", failures, 0.3 * LEASE_S, [], every=2)
            streams.close()
            assert_stays("the failures during the outage", failures, 1.5 * LEASE_S, [], every=2)
        for server in self.machines(self.model.servers):
            server.start_units()

    def proxy_address(self):
        return self.fleet[self.model.nodes[0]].address, PROXY_PORT

    def crash_victims(self, name, workloads):
        """Kills their processes on one machine. Each must run again, or be reported."""
        self.journal.read()
        victims = {each for each in self.journal.alive if each.workload in workloads}
        victims = {each for each in victims if each.node == name}
        for process in victims:
            self.fleet[name].signal(process.name, process.pid)

        def is_accounted_for():
            self.journal.read()
            running = set(map(instance_of, self.journal.ready - victims))
            errors = [each for each in self.problems() if each["severity"] == "error"]
            named = {name for each in errors for name in (each["subject"], *each["children"])}
            for each in victims:
                is_reported = {each.name, each.workload} & named
                assert instance_of(each) in running or is_reported, f"{each} is not in {errors}"
            return True

        self.wait("every missing process is reported", is_accounted_for)

    # ------------------------------------------------------------ networks, disks and clocks

    def cut(self, name):
        self.fleet[name].note("iptables -A INPUT -j DROP; iptables -A OUTPUT -j DROP")
        self.fleet.wires.cut(name)

    def block(self, ports, names):
        """`ports` is a number or FIRST-LAST."""
        for machine in self.machines(names):
            machine.note(f"iptables -A INPUT -p tcp --dport {str(ports).replace('-', ':')} -j DROP")
            self.fleet.wires.block_ports(machine.name, ports)

    def mend(self):
        self.fleet.note("# on all machines: iptables -F")
        self.fleet.wires.mend()

    def fill_disk(self, name, free_mib):
        disk = self.fleet[name].disk
        size = disk.fill(free_mib * MIB)
        self.fleet[name].note(f"fallocate -l {size} {disk.filler}  # leaves {free_mib} MiB")

    def free_disk(self, name):
        self.fleet[name].note(f"rm {self.fleet[name].disk.filler}")
        self.fleet[name].disk.filler.unlink()

    def break_disk(self, name):
        """As after an I/O error."""
        self.fleet[name].note(f"mount -o remount,abort {self.fleet[name].home}")
        call("mount", "-o", "remount,abort", self.fleet[name].home)

    def set_clock(self, name, error_s):
        self.fleet[name].set_clock(error_s)

    def let_days_pass(self, days):
        self.fleet.note(f"# {days} days pass")
        self.fleet.date_s += days * 24 * 3600
        for machine in self.fleet.machines.values():
            machine.write_clock(self.fleet.date_s)

    def power_off(self, names):
        for machine in self.machines(names):
            if machine.is_on and machine.name in self.model.members + self.model.removed:
                self.copy_credentials(machine.name)
            machine.power_off()

    def boot(self, names):
        for machine in self.machines(names):
            machine.boot()
            self.has_booted = True

    def change_addresses(self, names):
        for machine in self.machines(names):
            machine.address = self.fleet.new_address()

    # ------------------------------------------------------------ membership

    def create(self):
        self.fleet.init(self.admin)
        for name in self.model.servers[1:]:
            self.join(name, is_server=True)
        self.await_machines()
        # Otherwise the check of removed machines could not fail.
        assert sorted(Credentials(self.admin).accepted_by(self.admin)) == [
            "agent",
            "server",
            "token",
        ]
        return self.apply_proxy()

    def join(self, name, is_server):
        role = ["--server"] * is_server
        self.fleet[name].boot()
        self.fleet[name].set_up("join", *role, token=self.admin.brood("token", "join", *role))

    def copy_credentials(self, name):
        with contextlib.suppress(OSError):  # the disk may be broken
            self.stolen[name] = Credentials(self.fleet[name])

    def remove_machines(self, names, *flags):
        for machine in self.machines(names):
            if machine.is_on:
                self.copy_credentials(machine.name)
        self.revoked += [self.stolen[name] for name in names]
        self.leader()
        return self.remove_with_data("machine", names, *flags)

    def remove_lost_servers(self, names):
        """The command reports the keys whose local files were there, asleep or awake."""
        reply = self.remove_machines(names, "--dead")
        assert reply.has_succeeded or re.search("cannot (wake|start)", reply.text), reply.text

    def remove_with_data(self, noun, names, *flags):
        """A machine that has the only copy of a key's files must not be removed by accident."""
        homes = {self.users.home(key) for key in self.model.keys if key.service == NOTES}
        if len(names) == 1 and homes & set(names):
            reply = self.cli([noun, "rm", *names, *flags])
            assert reply.code == EXIT_REFUSED and "--abandon-data" in reply.text, reply.text
        return self.cli([noun, "rm", *names, *flags, "--abandon-data"])

    def await_exit(self, name):
        machine = self.fleet[name]
        self.wait(f"the server of {name} has exited", lambda: not machine.runs("server"))
        assert machine.units["server"].returncode == EXIT_REMOVED

    def leave(self, name, *flags):
        machine = self.fleet[name]
        machine.stop("agent")
        machine.stop("server")
        machine.brood("leave", "--dir", machine.home, *flags)
        machine.enabled = []

    # ------------------------------------------------------------ keys of the cluster, and recovery

    def first_secrets_keys(self):
        servers = self.machines(self.model.servers)
        return {(server.home / "secrets.key").read_text().split()[0] for server in servers}

    def rotate_key_during(self, timeout_s, action):
        former = self.first_secrets_keys()
        reply = self.cli(["cluster", "rotate-key", f"--timeout={timeout_s}s"])
        assert reply.code in (0, EXIT_TIMED_OUT), reply.text
        action(self)
        self.wait("it is done", lambda: not self.get("cluster")["key_rotation"]["rotating"])
        assert not self.first_secrets_keys() & former

    def mark_acknowledged(self):
        self.mark = set(self.users.acknowledged[NAMES]), dict(self.users.counts)

    def return_to_mark(self):
        """A recovery may lose the names and counts that were acknowledged after the mark."""
        self.users.discard([COUNTER])
        self.users.acknowledged[NAMES], self.users.least_counts = self.mark

    def register_names(self):
        """At the operator's server, which belongs to the newest era."""
        with self.users.client([], [self.admin.name]) as client:
            for _ in range(10):
                client.use(NAMES, HOPELESS_S)
                time.sleep(PAUSE_S)

    def recover(self, name):
        self.admin = self.fleet[name]
        self.admin.stop("server")
        self.admin.brood("server", "recover", "--data-dir", self.admin.home / "server", "--yes")
        self.admin.start_units()
        self.wait("the recovered server leads", lambda: self.items("nodes"))

    def back_up(self):
        return self.cli(["cluster", "snapshot", "save", "snapshot"])

    def restore(self, name, survivors):
        """Follows docs/guides/recovery.md. The survivors have lost only their servers' data."""
        for machine in self.machines(survivors):
            machine.stop("server")
            machine.enabled = ["agent"]
            machine.note(f"rm -r {machine.home}/server")
            shutil.rmtree(machine.home / "server")
        self.admin = self.fleet[name]
        self.admin.boot()
        self.admin.set_up("init", "--restore", "snapshot", "--recovery-key", "recovery.key")
        self.wait("the restored server leads", lambda: self.items("nodes"))
        for survivor in survivors:
            self.join(survivor, is_server=False)
        self.await_machines()
        self.wait("the era has settled", lambda: not self.get("cluster")["settling"])
