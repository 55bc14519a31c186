"""Clusters in which the guest runs brood from its package, under the shipped systemd units."""

import contextlib
import json
import os
import pathlib
import shlex
import ssl

from tests.lib import programs
from tests.lib.cluster import Cluster
from tests.lib.harness import call, wait_until
from tests.vm.image import GUEST_ADDRESS, GUEST_NAME, HOST_ADDRESS

PORT = 4700
HOST_NAME = "host"
WAIT_SECONDS = 120
AS_ROOT = ["--user", "root"]
SLEEP = ["--", "sleep", "infinity"]


class GuestCluster(Cluster):
    """The base of the kinds below. `package` is the file that was installed in `guest`."""

    def __init__(self, tools, directory, guest, agents):
        super().__init__(tools, directory, PORT, servers=1, agents=agents)
        self.guest, self.package = guest, tools.package
        self.lease_ms = int(7500 * self.slow)
        self.token = self.context = None

    def url(self, server=1):
        return f"https://{self.address()}"

    def log_in(self, token, authority):
        """From now on the host's requests and commands use this token, and trust this CA."""
        path = pathlib.Path(self.directory, "ca.pem")
        path.write_text(authority + "\n", "ascii")
        self.token = token.strip()
        self.context = ssl.create_default_context(cafile=path)
        self.environment = {"BROOD_CACERT": str(path), "BROOD_TOKEN": self.token}
        programs.CLOSED[self.address()] = self

    def configure(self, role, settings):
        """Overrides settings in the guest's server.conf or agent.conf."""
        path = f"/etc/brood/{role}.conf"
        lines = shlex.join(f"{name} = {value}" for name, value in settings.items())
        self.guest.run(
            f"sed -Ei '/^({'|'.join(settings)}) =/d' {path}; printf '%s\\n' {lines} >>{path}"
        )

    def stop(self):
        """Also saves the guest's journal, whose end the runner shows after a failure."""
        with contextlib.suppress(AssertionError):
            journal = self.guest.run("journalctl --no-pager --output=short-precise", 30)
            pathlib.Path(self.directory, "journal.log").write_text(journal + "\n", "utf-8")
        self.guest.close()
        super().stop()

    def wait(self, what, condition):
        return wait_until(what, condition, WAIT_SECONDS * self.slow, 0.5)

    def cli(self, *arguments, stdin=None):
        """Runs the command line on the host, and returns its output. It must succeed."""
        done = self.run(*arguments, timeout=WAIT_SECONDS, stdin=stdin)
        assert done.returncode == 0, f"brood {' '.join(arguments)}: {done.stdout}{done.stderr}"
        return done.stdout

    def deploy(self, **spec):
        """`brood apply`, which waits for the rollout."""
        self.cli("apply", "-f", "-", stdin=json.dumps(spec))

    def start_child(self, name, *arguments):
        """`brood run`. Returns the child once it is running."""
        self.cli("run", name, "--no-wait", *arguments)
        return self.wait_running(name)

    def wait_running(self, name, node=GUEST_NAME, after=None):
        """Returns the child once it runs on `node`; with `after`, in a later start than that."""

        def running():
            child = self.child(name, timeout=5)
            assert (child["state"], child["node"]) == ("running", node) and (
                after is None or child["fence"] > after["fence"]
            ), f"{child['state']} on {child['node']}: {child['reason']}"
            return child

        return self.wait(f"{name} runs {'again ' if after else ''}on {node}", running)

    def expect_undisturbed(self, before):
        """The child is still the same process as in `before`, for the server and for the guest."""
        now = self.child(before["name"])
        assert all(now[field] == before[field] for field in ("state", "pid", "fence")), (
            f"{now['name']} had pid {before['pid']}, and is now {now['state']} with pid "
            f"{now['pid']}; last exit: {now['last_exit']}"
        )
        self.guest.run(f"kill -0 {before['pid']}")


class NewMachine(GuestCluster):
    """The package is installed, and nothing is configured or started."""

    def __init__(self, tools, directory, guest):
        super().__init__(tools, directory, guest, agents=1)

    def start(self):
        pass


class SingleMachine(GuestCluster):
    """The server and the only node are in the guest. They are set up by `brood init`. With
    `started=False` the scenario calls `start_units` itself."""

    def __init__(self, tools, directory, guest, started=True):
        super().__init__(tools, directory, guest, agents=1)
        self.started = started

    def address(self, server=1):
        return f"{GUEST_ADDRESS}:{PORT}"

    def start(self):
        self.configure("server", {"lease-ms": self.lease_ms})
        if self.started:
            self.start_units()

    def start_units(self):
        self.guest.run("brood init")
        show = "brood context show --print"
        self.log_in(self.guest.run(f"{show} token"), self.guest.run(f"{show} ca"))
        self.wait_ready(WAIT_SECONDS)


class TwoMachines(GuestCluster):
    """The server and a second node are on the host, and outlive the guest. `agent` holds further
    settings of the guest's agent. A child with PREFER_GUEST starts in the guest, and may move."""

    PREFER_GUEST = ["--prefer", "machine == guest"]

    def __init__(self, tools, directory, guest, agent=None):
        super().__init__(tools, directory, guest, agents=2)
        self.agent_settings = agent or {}

    def address(self, server=1):
        return f"{HOST_ADDRESS}:{PORT}"

    def start_host(self):
        home = "/var/lib/brood-host"
        user = dict(os.environ, XDG_CONFIG_HOME=f"{home}/user")
        where = ["--dir", home, "--name", HOST_NAME, "--address", HOST_ADDRESS]
        call(self.brood, "init", *where, env=user)
        show = [self.brood, "context", "show", "--print"]
        self.log_in(call(*show, "token", env=user), call(*show, "ca", env=user))
        server, agent = self.new_server(1), self.new_agent(HOST_NAME)
        server.arguments[2:] = [f"--config={home}/server.conf", f"--lease-ms={self.lease_ms}"]
        agent.arguments[2:] = [f"--config={home}/agent.conf"]
        self.programs = {program.name: program.start() for program in (server, agent)}
        self.wait("the host's node has registered", self.nodes)

    def start(self):
        # The host's children write below these, which must not touch the real ones.
        for path in ("/var/lib", "/mnt"):
            call("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", path)
        self.start_host()
        self.configure("agent", {"label": "machine=guest", **self.agent_settings})
        self.guest.run(f"echo {self.cli('token', 'join').strip()} | brood join")
        self.wait_ready(WAIT_SECONDS)
        self.wait_settled(WAIT_SECONDS)
