"""What the tests of examples/recipes share."""

import concurrent.futures
import contextlib
import os
import pathlib
import ssl
import threading

from tests.lib import harness, programs
from tests.lib.harness import call, wait_until
from tests.system.partitions import machines

RECIPES = harness.ROOT / "examples/recipes"
BROOD = "/usr/local/bin/brood"  # on Nodes, where any user can run it
# $0 is the machine's own directory.
BOOT = """mkdir -p "$0/lib" && echo nameserver 127.0.0.1 >"$0/resolv.conf" &&
    mount --bind "$0/resolv.conf" /etc/resolv.conf && mount --bind "$0/lib" /var/lib &&
    cat /proc/sys/kernel/random/uuid >"$0/boot_id" &&
    mount --bind "$0/boot_id" /proc/sys/kernel/random/boot_id &&
    mount --bind "$0/../bin" /usr/local/bin && mount -t tmpfs none /run &&
    mount -t tmpfs none /dev/shm && exec "$@" """


class JoinedMachines(machines.Machines):
    """One server that `brood init` has set up, and nodes that `brood join` has added."""

    def url(self, server=1):
        return f"https://{self.address(server)}"

    def home(self, machine):
        return pathlib.Path(self.data, machine)

    def run_on(self, machine, *arguments, **options):
        """Runs brood with the machine's network and contexts, and returns its output."""
        user = ["env", f"XDG_CONFIG_HOME={self.home(machine)}/user"]
        enter = ["nsenter", f"--net=/run/netns/{machine}"]
        return call(*user, *enter, self.brood, *arguments, **options)

    def set_up(self, machine, command, **options):
        where = ["--dir", str(self.home(machine)), "--address", self.host(machine)]
        self.run_on(machine, command, "--name", machine, *where, **options)

    def join(self, node):
        self.set_up(node, "join", input=brood(self, "token", "join"))

    def new_server(self, number):
        server = super().new_server(number)
        server.directory = str(self.home("s1") / "server")
        server.arguments[2:] = [f"--config={server.directory}.conf"]
        server.flags.remove("--insecure")
        return server

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.arguments[2:] = [f"--config={self.home(node)}/agent.conf"]
        agent.flags = agent.flags[agent.flags.index("--agent-pid-file") :]
        return agent

    def start_programs(self):
        assert self.servers == ["s1"]
        os.chmod(self.directory, 0o755)
        self.install(self.build)
        self.set_up("s1", "init")
        ca = pathlib.Path(self.directory, "ca.pem")
        ca.write_text(self.run_on("s1", "context", "show", "--print", "ca"))
        self.token = self.run_on("s1", "context", "show", "--print", "token").strip()
        self.context = ssl.create_default_context(cafile=ca)
        self.environment.update(BROOD_CACERT=str(ca), BROOD_TOKEN=self.token)
        programs.CLOSED[self.address()] = self

        self.programs = {program.name: program for program in self.new_programs()}
        server = self.server(1).start()
        wait_until(
            "the server is ready",
            lambda: server.get("/readyz").status == server.get("/v1/nodes").status == 200,
        )
        for node in self.agents:
            self.join(node)
        super().start_programs()
        self.wait_settled()


class Nodes(JoinedMachines):
    """Each node has its own /var/lib and name server, and a new boot id at each start."""

    def new_agent(self, node):
        agent = super().new_agent(node)
        disk = os.path.join(self.directory, f"disk-{node}")
        agent.wrapper += ["unshare", "--mount", "--ipc", "sh", "-c", BOOT, disk]
        return agent


def brood(cluster, *arguments, exits=0):
    done = cluster.run(*map(str, arguments), timeout=180)
    assert done.returncode == exits, f"brood {arguments}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def apply(cluster, recipe, exits=0, **variables):
    options = [f"--var={name}={value}" for name, value in variables.items()]
    brood(cluster, "apply", "-f", RECIPES / recipe, *options, exits=exits)


@contextlib.contextmanager
def repeating(function, pause_s=0.05):
    """Calls the function steadily in another thread, and raises its error at the end."""
    done = threading.Event()

    def repeat():
        while not done.wait(pause_s):
            function()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        result.result()
