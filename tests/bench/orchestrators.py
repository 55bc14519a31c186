"""A brood cluster and a Nomad cluster with the same methods, for nomad_figures. Each has three
servers and three nodes, and is meant to run in namespaces of its own."""

import collections
import json
import pathlib
import time

from tests.lib.cluster import Cluster
from tests.lib.harness import FIRST_PORT, process_alive, wait_until
from tests.lib.programs import Program

NODES = ("n1", "n2", "n3")
TIMEOUT_S = 60
FIRST_GID = 5000

# Each child records when it started, and whether another copy still held its lock.
CHILD_SCRIPT = """\
now=$EPOCHREALTIME overlaps=0
case $1 in locked*) exec 9>"$2/$1.lock"; flock -n 9 || overlaps=1;; esac
echo "$now $$ $1 ${BROOD_NODE:-$NODE} $overlaps" >>"$2/starts"
exec sleep 100000
"""
Start = collections.namedtuple("Start", "time pid tag node overlaps")


class Orchestrator(Cluster):
    """Each server and agent runs with a group id of its own, which identifies its helper processes
    and its packets. A child's tag identifies its lines in the record of starts."""

    def __init__(self, options, directory):
        super().__init__(options, directory, FIRST_PORT, servers=3, agents=len(NODES))
        self.script, self.record = (pathlib.Path(directory, name) for name in ("child", "starts"))
        self.script.write_text(CHILD_SCRIPT)
        self.record.touch()
        for number, program in enumerate(self.new_programs()):
            program.options["group"] = FIRST_GID + number
            self.programs[program.name] = program

    def servers(self):
        return [self.server(number) for number in self.numbers()]

    def agent(self, node):
        return self.programs[f"agent-{node}"]

    def processes(self, program):
        """Maps the pids of a server or agent and its helpers to their names. Children are not
        included."""
        found = {}
        for path in pathlib.Path("/proc").glob("[0-9]*/status"):
            try:
                status = dict(line.split(":", 1) for line in path.read_text().splitlines())
            except OSError:  # it has exited
                continue
            name, gid = status["Name"].strip(), int(status["Gid"].split()[0])
            if gid == program.options["group"] and name != "sleep" and "VmRSS" in status:
                found[int(path.parent.name)] = name
        return found

    def send(self, method, path, body=None, server=1, timeout=TIMEOUT_S):
        """One request without retries, which must succeed. Returns the JSON of the response."""
        options = {"server": server, "timeout": timeout, "again": False}
        return self.api(method, f"/v1/{path}", body, status=(200, 201, 202), **options)

    def command(self, tag):
        return ["/bin/bash", str(self.script), tag, self.directory]

    def recorded(self, prefix):
        """The Starts of the children whose tag has this prefix, oldest first."""
        lines = map(str.split, self.record.read_text().split("\n")[:-1])
        return sorted(
            Start(float(at), int(pid), tag, node, overlaps == "1")
            for at, pid, tag, node, overlaps in lines
            if tag.startswith(prefix)
        )

    def alive(self, prefix):
        return [start for start in self.recorded(prefix) if process_alive(start.pid)]

    def wait_started(self, prefix, count=1):
        """Waits until `count` starts are recorded, and returns the last of them."""
        what = f"{prefix} has started {count} times"
        return wait_until(what, lambda: self.recorded(prefix)[count - 1 :], TIMEOUT_S, 0.05)[0]

    def delete(self, *names):
        for name in names:
            self.send("DELETE", self.DELETE_PATH.format(name))
        wait_until(f"{names} have exited", lambda: not self.alive(names), TIMEOUT_S, 0.1)


class BroodCluster(Orchestrator):
    """brood with its defaults."""

    DELETE_PATH = "applications/{}?forget&force"
    SETTLE_S = 3

    def submit(self, name, count=1, tag=None, require=None, prefer=None, rolling=False):
        """Creates or updates a service. `require` and `prefer` are names of nodes."""
        placement = {
            key: [f"node == {node}"]
            for key, node in (("require", require), ("prefer", prefer))
            if node
        }
        child = {"name": name, "count": count, "command": self.command(tag or name)}
        manifest = {"application": name, "children": [{**child, "placement": placement}]}
        if rolling:
            manifest["update"] = {"max_parallel": 1, "stable_ms": 1000}
        self.send("POST", "apply", manifest)

    def write(self, server):
        body = {"address": "127.0.0.1", "meta": {"at": str(time.time())}, "ttl_ms": 60000}
        return self.send("PUT", "names/probe", body, server, timeout=1)

    def is_rolled_out(self, name):
        return all(item["state"] != "running" for item in self.send("GET", "rollouts")["items"])

    def supervising_pids(self, node):
        """The agent and the warden. The guardian keeps running, as Nomad's executors do."""
        processes = self.processes(self.agent(node))
        return [pid for pid, name in processes.items() if name != "brood-guardian"]

    def wait_ready(self, seconds=30):
        super().wait_ready(seconds)
        self.wait_settled(seconds)


class NomadCluster(Orchestrator):
    """Nomad with the raw_exec driver. `tuned` changes the defaults that make it slower or larger
    than brood; docs/reference/benchmarks.md lists the changes."""

    DELETE_PATH = "job/{}"
    SETTLE_S = 12  # a client watches the health of a new task for 10 s
    SECOND = 10**9  # durations in the API are in nanoseconds

    def __init__(self, options, directory, tuned=False):
        self.nomad, self.tuned = options.nomad, tuned
        super().__init__(options, directory)

    def ports(self, number):
        """The servers have the numbers 1 to 3, and the clients 4 to 6."""
        first = self.port + 10 * (number - 1)
        return {"http": first, "rpc": first + 1, "serf": first + 2}

    def endpoints(self, kind, without=None):
        return [f"127.0.0.1:{self.ports(n)[kind]}" for n in self.numbers() if n != without]

    def new_program(self, name, number, settings):
        configuration = {
            "name": name.removeprefix("agent-"),
            "data_dir": f"{self.data}/{name}",
            "bind_addr": "127.0.0.1",
            "disable_update_check": True,
            "ports": self.ports(number),
            "advertise": dict.fromkeys(self.ports(number), "127.0.0.1"),
            "consul": dict.fromkeys(
                ("auto_advertise", "server_auto_join", "client_auto_join"), False
            ),
            "telemetry": {
                "collection_interval": "60s" if self.tuned else "1s",
                "in_memory_collection_interval": "60s",
            },
            **settings,
        }
        path = pathlib.Path(self.directory, f"{name}.json")
        path.write_text(json.dumps(configuration))
        return Program(self, name, [self.nomad, "agent", f"-config={path}"])

    def new_server(self, number):
        join = {"retry_join": self.endpoints("serf", without=number), "retry_interval": "1s"}
        server = {"enabled": True, "bootstrap_expect": self.server_count, "server_join": join}
        if self.tuned:
            server.update(min_heartbeat_ttl="2s", heartbeat_grace="3s")
        return self.new_program(f"server-{number}", number, {"server": server})

    def new_agent(self, node):
        client = {
            "enabled": True,
            "servers": self.endpoints("rpc"),
            "network_interface": "lo",
            "cpu_total_compute": 10000,
            "gc_max_allocs": 1000,
            "options": {
                "driver.allowlist": "raw_exec",
                "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
            },
        }
        settings = {"client": client, "plugin": {"raw_exec": {"config": {"enabled": True}}}}
        number = self.server_count + 1 + NODES.index(node)
        return self.new_program(f"agent-{node}", number, settings)

    def submit(self, name, count=1, tag=None, require=None, prefer=None, rolling=False):
        program, *arguments = self.command(tag or name)
        node_name = "${node.unique.name}"
        task = {
            "Name": "task",
            "Driver": "raw_exec",
            "Config": {"command": program, "args": arguments},
            "Env": {"NODE": node_name},
            "Resources": {"CPU": 10, "MemoryMB": 64},
            "LogConfig": {"MaxFiles": 2, "MaxFileSizeMB": 1, "Disabled": self.tuned},
        }
        group = {"Name": "group", "Count": count, "Tasks": [task], "EphemeralDisk": {"SizeMB": 10}}
        on_node = {"LTarget": node_name, "Operand": "=", "RTarget": require or prefer}
        if require:
            group["Constraints"] = [on_node]
        if prefer:
            group["Affinities"] = [{**on_node, "Weight": 100}]
        if rolling:
            group["Spreads"] = [{"Attribute": node_name, "Weight": 100}]
            group["Update"] = {
                "MaxParallel": 1,
                "MinHealthyTime": self.SECOND,
                "HealthCheck": "task_states",
            }
        if self.tuned:
            group["RestartPolicy"] = {"Delay": 0, "Attempts": 5, "Interval": 60 * self.SECOND}
            group["Disconnect"] = {"StopOnClientAfter": 5 * self.SECOND}
        self.send("POST", "jobs", {"Job": {"ID": name, "Type": "service", "TaskGroups": [group]}})

    def write(self, server):
        return self.send("PUT", "var/probe", {"Items": {"at": str(time.time())}}, server, timeout=1)

    def is_rolled_out(self, name):
        return (self.send("GET", f"job/{name}/deployment") or {}).get("Status") == "successful"

    def supervising_pids(self, node):
        """The client. Its executors do not communicate with the servers."""
        return [self.agent(node).process.pid]

    def leader(self):
        address = self.send("GET", "status/leader")
        return self.endpoints("rpc").index(address) + 1 if address else None

    def ready(self):
        for number in self.numbers():
            assert self.send("GET", "status/leader", server=number), f"{number} has no leader"
        statuses = [node["Status"] for node in self.send("GET", "nodes")]
        peers = self.send("GET", "status/peers")
        return statuses.count("ready") == self.agent_count and len(peers) == self.server_count
