"""A secured cluster on simulated machines. A scenario gets one with
`@pytest.mark.cluster(kind=JoinedMachines)`."""

import os
import pathlib
import ssl

from tests.lib import programs
from tests.lib.harness import DEADLINE_S, call, wait_until
from tests.system.partitions.machines import BALANCER, Machines


class JoinedMachines(Machines):
    """`brood init` sets up s1, and `brood join` adds the other machines. Those of the servers run
    no agent. Clients trust the file `ca`, and send root's token from s1."""

    def url(self, server=1):
        return f"https://{self.address(server)}"

    def home(self, machine):
        return pathlib.Path(self.data, machine)

    def run_on(self, machine, *arguments, **options):
        """Runs brood with the machine's network and contexts, and returns its output."""
        user = ["env", f"XDG_CONFIG_HOME={self.home(machine)}/user"]
        enter = ["nsenter", f"--net=/run/netns/{machine}"]
        return call(*user, *enter, self.brood, *arguments, **options)

    def set_up(self, machine, command, *flags, **options):
        host = self.host(machine)
        where = ["--dir", str(self.home(machine)), "--address", self.host_names.get(host, host)]
        self.run_on(machine, command, "--name", machine, *where, *flags, **options)

    def join(self, machine):
        role = ["--server"] if machine in self.servers else []
        done = self.run("token", "join", *role)
        assert done.returncode == 0, done.stderr
        self.set_up(machine, "join", *role, input=done.stdout)

    def server_directory(self, number):
        return str(self.home(f"s{number}") / "server")

    def new_server(self, number):
        server = super().new_server(number)
        server.arguments[2:] = [f"--config={server.directory}.conf"]
        server.flags.remove("--insecure")
        programs.CLOSED[server.http] = self
        return server

    def new_agent(self, node):
        agent = super().new_agent(node)
        servers = agent.arguments[agent.arguments.index("--servers") + 1]
        agent.arguments[2:] = [f"--config={self.home(node)}/agent.conf"]
        if self.host_names:  # that file also has the addresses from --api-names
            agent.arguments += ["--servers", servers]
        agent.flags = agent.flags[agent.flags.index("--agent-pid-file") :]
        return agent

    def init(self):
        names = [BALANCER] if self.balanced else []
        if self.host_names:  # the test itself connects to addresses
            names += map(self.host, self.servers)
        self.set_up("s1", "init", *(["--api-names", ",".join(names)] if names else []))
        self.ca = pathlib.Path(self.directory, "ca.pem")
        self.ca.write_text(self.run_on("s1", "context", "show", "--print", "ca"))
        self.token = self.run_on("s1", "context", "show", "--print", "token").strip()
        self.context = ssl.create_default_context(cafile=self.ca)
        self.environment.update(BROOD_CACERT=str(self.ca), BROOD_TOKEN=self.token)

    def start_server(self, number):
        server = self.programs[f"server-{number}"] = self.new_server(number).start()
        wait_until(
            f"{server.name} is ready",
            lambda: server.get("/readyz").status == server.get("/v1/nodes").status == 200,
            DEADLINE_S * self.slow,
        )

    def ready(self):
        """Also waits until the servers that have joined can vote."""
        roles = [server["role"] for server in self.api("GET", "/v1/cluster", timeout=2)["servers"]]
        return super().ready() and (self.server_count < 3 or roles.count("voter") >= 3)

    def start_programs(self):
        # Children run as an unprivileged user.
        os.chmod(self.directory, 0o755)
        os.chmod(self.data, 0o755)
        os.chmod(self.witness_dir, 0o777)
        self.witness = self.public_copy(self.witness)
        self.install(self.build)

        self.init()
        self.start_server(1)
        for number in self.numbers()[1:]:
            self.join(f"s{number}")
            self.start_server(number)
        for node in self.agents:
            self.join(node)
            self.programs[f"agent-{node}"] = self.new_agent(node)
        super().start_programs()
        self.wait_settled()
