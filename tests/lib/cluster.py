"""A real cluster in a directory of its own: starting, awaiting and stopping it, its API, and what
its children recorded."""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import signal
import ssl
import subprocess
import threading
import time
import urllib.parse

from tests.lib.harness import (
    DEADLINE_S,
    DEFECT,
    Unavailable,
    kill_all,
    process_alive,
    processes_of,
    skip_part,
    violated,
    wait_until,
)
from tests.lib.programs import UNREACHABLE, Agent, Program, Server, connect, fetch, send_request

# A node keeps its children through a stall of 0.6 leases. The short lease is for tests that wait
# for a lease to expire.
LEASE_MS, SHORT_LEASE_MS = 7500, 4000
# Longer than the product's default, so that a busy machine does not cause elections. A leader that
# exits is still replaced at once.
ELECTION_MS = 1000
STEADY_LEADER = ("--election-ms", str(ELECTION_MS))  # as options of a server


def child_path(name):
    return "/v1/children/" + urllib.parse.quote(name, safe="")


def file_name(name):
    """The name of a child's directories, if its key consists of letters and digits."""
    return name.replace("/", "-KEY-")


class Cluster:
    """Servers and agents, each a child of this process. `tools` has `build`, the build directory,
    and `slow`, the factor by which all time limits are stretched. A subclass adjusts its programs
    in `new_server` and `new_agent`.
    """

    def __init__(self, tools, directory, port, servers=3, agents=0, server_flags=()):
        self.build, self.slow = tools.build, tools.slow
        self.delay_variables = getattr(tools, "delay_variables", {})  # see delays.c
        self.brood = os.path.join(self.build, "brood")
        self.witness = os.path.join(self.build, "tests/system/e2e/witness")
        self.directory, self.port = directory, port
        self.data = os.path.join(directory, "data")
        self.witness_dir = os.path.join(directory, "witness")
        self.server_count, self.agent_count = servers, agents
        self.server_flags = list(server_flags)
        self.programs = {}  # by name, in the order of starting
        self.may_overlap = set()  # names whose partition policy allows two processes at once
        self.provoked_crashes = set()  # the first lines of their traces
        self.ready_states = {"ready"}  # of a node, for `wait_ready`
        self.environment = {}  # added for the command line
        self._local = threading.local()
        os.makedirs(self.data, exist_ok=True)
        os.makedirs(self.witness_dir, exist_ok=True)

    def public_copy(self, program):
        """Returns the path of a copy that other users can execute. The build may be private."""
        copy = os.path.join(self.directory, "public", os.path.basename(program))
        if not os.path.exists(copy):
            os.makedirs(os.path.dirname(copy), exist_ok=True)
            shutil.copy(program, copy)
            for path in (self.directory, os.path.dirname(copy), copy):
                os.chmod(path, 0o755)
        return copy

    def public_directory(self):
        """Returns a directory in which children of any user can write."""
        path = pathlib.Path(self.directory, "writable")
        if not path.exists():
            path.mkdir()
            path.chmod(0o777)
        return path

    def install(self, build):
        """Runs copies of `build`'s programs from now on. Earlier copies are replaced by rename, as
        a package manager does."""
        self.brood = os.path.join(self.directory, "bin", "brood")
        place = os.path.dirname(self.brood)
        os.makedirs(place, exist_ok=True)
        for name in ("brood", "brood-warden", "brood-runner", "brood-gateway", "brood-unpack"):
            if not os.path.exists(os.path.join(build, name)):
                continue  # an older build has fewer
            shutil.copy2(os.path.join(build, name), os.path.join(place, name + ".new"))
            os.rename(os.path.join(place, name + ".new"), os.path.join(place, name))

    # ------------------------------------------------------------ starting and stopping

    def new_server(self, number):
        server = Server(self, number, self.address(number), self.addresses())
        server.flags = list(self.server_flags)
        return server

    def agent_directory(self, node):
        return pathlib.Path(self.data, f"agent-{node}")

    def new_agent(self, node):
        return Agent(self, node, str(self.agent_directory(node)), ",".join(self.addresses()))

    def new_programs(self):
        return [
            *map(self.new_server, self.numbers()),
            *(self.new_agent(f"n{i + 1}") for i in range(self.agent_count)),
        ]

    def start(self, seconds=DEADLINE_S):
        """Starts every program that is not running, and waits until the cluster is ready. The first
        start also waits until the witnesses are chosen. A single node becomes a witness only after
        half a lease, so a scenario that depends on this must call `wait_settled` itself."""
        first = not self.programs
        self.programs = self.programs or {program.name: program for program in self.new_programs()}
        for program in self.programs.values():
            if not program.alive():
                program.start()
        self.wait_ready(seconds)
        if first and self.agent_count > 1:
            self.wait_settled(seconds)

    @contextlib.contextmanager
    def started_and_checked(self):
        """Runs the cluster for a `with` block. However that ends, it stops the cluster, and checks
        the children's records, the servers' logs and the sanitizers' reports."""
        with contextlib.ExitStack() as stack:
            checks = (self.check_sanitizers, self.check_defects, self.check_witness_logs)
            for step in (*checks, self.stop):
                stack.callback(step)  # called in reverse order
            self.start()
            yield self

    def ready(self):
        """Whether all servers are serving and all nodes are ready. May raise the exceptions that
        `wait_until` ignores."""
        for number in self.numbers():
            response = fetch(self.address(number), "GET", "/readyz", timeout=2)
            assert response.status == 200, f"server {number} is not ready: {response}"
        return (
            not self.agent_count
            or sum(node["state"] in self.ready_states for node in self.nodes(timeout=2))
            == self.agent_count
        )

    def wait_ready(self, seconds=DEADLINE_S):
        wait_until("all servers and agents are ready", self.ready, seconds * self.slow, 0.05)

    def wait_settled(self, seconds=DEADLINE_S):
        """Waits until the witnesses are chosen and all nodes have applied the lease parameters.
        Older builds have neither."""

        def settled():
            view = self.api("GET", "/v1/cluster", timeout=2)
            from_leader = view["leader"] and view["leader"]["id"] == view["answered_by"]
            return from_leader and view.get("lease_settled") is not False

        wait_until("the lease parameters are settled", settled, seconds * self.slow, 0.05)

    def disable_witnesses(self):
        """From now on a node fences its children whenever it reaches no leader, and any silent
        node is declared lost."""
        self.api("PATCH", "/v1/cluster", {"max_outage_ms": 0})
        self.wait_settled()

    def stop(self, signal_number=signal.SIGTERM):
        """Stops the agents, then the servers. Fails if any process is left behind."""
        try:
            for program in reversed(self.programs.values()):
                program.end(signal_number)
        except subprocess.TimeoutExpired as error:
            raise AssertionError(
                f"{program.name} did not end within {error.timeout:.0f} s after "
                f"{signal_number.name}"
            ) from None
        finally:
            left = processes_of(self.directory)
            kill_all(left)
        assert not left, f"processes were left behind: {left}"

    # ------------------------------------------------------------ processes

    def numbers(self):
        return list(range(1, self.server_count + 1))

    def server(self, number):
        return self.programs[f"server-{number}"]

    def running(self):
        return [
            server
            for server in map(self.server, self.numbers())
            if server.alive() and not server.frozen
        ]

    def pid(self, unit):
        """Reads the pid file of a unit such as server-1, agent-n1 or warden-n1. Returns None if the
        unit is not running."""
        try:
            with open(os.path.join(self.data, unit + ".pid"), encoding="ascii") as file:
                pid = int(file.read())
        except (OSError, ValueError):
            return None
        return pid if process_alive(pid) else None

    def kill(self, unit, signal_number=signal.SIGKILL):
        pid = wait_until(f"{unit} lives", lambda: self.pid(unit))
        os.kill(pid, signal_number)
        return pid

    def kill_node(self, node):
        """Simulates a power failure of the node, as seen by its children. The warden is suspended
        first, because the warden and the agent would otherwise replace each other."""
        warden = self.kill(f"warden-{node}", signal.SIGSTOP)
        self.kill(f"agent-{node}")
        os.kill(warden, signal.SIGKILL)

    def units(self):
        return [f"server-{i}" for i in range(1, self.server_count + 1)] + [
            f"{kind}-n{i}" for kind in ("agent", "warden") for i in range(1, self.agent_count + 1)
        ]

    def leader(self):
        """The number of a server that claims to lead; None while none does."""
        for server in self.running():
            view = server.api("GET", "/v1/cluster?stale", timeout=1)[1]
            if view and view["leader"] and int(view["leader"]["id"]) == server.number:
                return server.number
        return None

    def wait_leader(self, *but, seconds=DEADLINE_S):
        """Waits for a leader that is not in `but`."""
        return wait_until(
            "there is a leader",
            lambda: (leader := self.leader()) not in but and leader,
            seconds * self.slow,
            0.05,
        )

    # ------------------------------------------------------------ HTTP

    def address(self, server=1):
        return f"127.0.0.1:{self.port + 10 * (server - 1)}"

    def addresses(self):
        return [self.address(number) for number in self.numbers()]

    def url(self, server=1):
        return f"http://{self.address(server)}"

    def request(
        self, method, path, body=None, server=1, headers=None, timeout=DEADLINE_S, again=True
    ):
        """Sends one request, as `send_request` does. A 503 `no_leader` means that the request had
        no effect and should be retried. With `again`, it is retried while an election may last."""
        deadline = time.monotonic() + 2 * ELECTION_MS / 1000 * self.slow
        while True:
            response = self._request(method, path, body, server, headers, timeout)
            if (
                not again
                or response.status != 503
                or b'"no_leader"' not in response.body
                or time.monotonic() > deadline
            ):
                return response
            time.sleep(0.02)

    def _request(self, method, path, body, server, headers, timeout):
        connections = self._local.__dict__.setdefault("connections", {})
        kept = connections.get(server)
        if kept is not None and kept.sock is not None:
            # The server may have closed this thread's last connection, so only what is safe to
            # repeat is sent on it.
            if method == "GET":
                try:
                    kept.sock.settimeout(timeout)
                    return send_request(kept, method, path, body, headers)
                except (ConnectionError, ssl.SSLError, http.client.HTTPException):
                    pass
            kept.close()
        connections[server] = connect(self.address(server), timeout)
        return send_request(connections[server], method, path, body, headers)

    def get(self, path, **options):
        return self.request("GET", path, **options)

    def api(self, method, path, body=None, status=(200,), **options):
        """Sends a request, checks that its status is one of those expected, and returns the
        JSON."""
        response = self.request(method, path, body, **options)
        statuses = status if isinstance(status, tuple) else (status,)
        if response.status not in statuses:
            # A write or a call that gets lost may be a broken promise.
            has_done_nothing = method == "GET" or '"no_leader"' in response.text
            is_late = response.status in (502, 503, 504) and has_done_nothing
            error = Unavailable if is_late else AssertionError
            raise error(f"{method} {path}: expected {statuses}, got {response}")
        return response.json if response.body else None

    # ------------------------------------------------------------ reading the state

    def problems(self, severity="info", **options):
        """Maps each code of at least this severity to its problems, as lines "SUBJECT: DETAIL"."""
        found = {}
        for each in self.api("GET", f"/v1/problems?severity={severity}", **options)["items"]:
            found.setdefault(each["code"], []).append(f"{each['subject']}: {each['detail']}")
        return {code: "\n".join(lines) for code, lines in found.items()}

    def nodes(self, **options):
        return self.api("GET", "/v1/nodes", **options)["items"]

    def node(self, name):
        return self.api("GET", f"/v1/nodes/{name}")

    def child(self, name, **options):
        return self.api("GET", child_path(name), **options)

    def children(self, query="", specs=True, **options):
        path = "/v1/children?" + "&".join(filter(None, ["limit=1000", specs and "specs", query]))
        items, cursor = [], ""
        while True:
            more = f"&cursor={urllib.parse.quote(cursor)}" if cursor else ""
            page = self.api("GET", path + more, **options)
            items += page["items"]
            cursor = page["next_cursor"]
            if not cursor:
                return items

    def events(self, after=0, query="", server=1):
        """Returns the events that this server currently has after `after`."""
        response = fetch(
            self.address(server),
            "GET",
            f"/v1/events?follow=false&after={after}{query and '&' + query}",
            timeout=30 * self.slow,
        )
        assert response.status == 200, response
        return [json.loads(line) for line in response.body.splitlines() if line.strip()]

    # ------------------------------------------------------------ children

    def has_cgroups(self):
        return all(node["containment"] != "weak" for node in self.nodes())

    def witness_spec(self, name, *options, **fields):
        if "fork" in options and not self.has_cgroups():
            skip_part("finding grandchildren needs cgroups")
            options = [option for option in options if option != "fork"]
        spec = {"name": name, "command": [self.witness, self.witness_dir, *options]}
        if "fork" in options or "stubborn" in options:
            spec["shutdown_ms"] = 5000  # every stop lasts until the kill
        spec.update(fields)
        return spec

    def put(self, spec, wait="running", seconds=DEADLINE_S, status=(200, 201), **options):
        # stable_ms=0: the scenario itself checks whether the child stays up.
        query = (
            f"?wait={wait}&timeout_ms={int(seconds * 1000 * self.slow)}&stable_ms=0" if wait else ""
        )
        return self.api(
            "PUT",
            f"/v1/children/{spec['name']}{query}",
            spec,
            status,
            timeout=seconds * self.slow + 5,
            **options,
        )

    def apply(self, children, **fields):
        return self.api(
            "POST", "/v1/apply", dict(fields, children=children), timeout=30 * self.slow
        )

    def wait_all_running(self, count, seconds=DEADLINE_S, query="", specs=True):
        def running():
            found = self.children("state=running" + (query and "&" + query), specs)
            return found if len(found) == count else None

        return wait_until(f"{count} children run", running, seconds * self.slow, 0.1)

    def put_untried_service(self, name, entry):
        """Creates an on-demand service whose program does not run on a temporary key."""
        stopped = entry | {"initial_state": "stopped"}
        response = self.api("PUT", f"/v1/services/{name}?wait", stopped, (200, 201))
        self.api("POST", "/v1/workloads?wait", {"verb": "start", "names": [name]})
        return response

    def wait_tried(self):
        """Waits until no release is trying its program on a temporary key."""
        wait_until(
            "the temporary key is gone",
            lambda: not any(each["name"].endswith("/brood-trial") for each in self.children()),
            DEADLINE_S * self.slow,
        )

    def wait_state(self, name, *states, seconds=DEADLINE_S):
        def reached():
            child = self.child(name)
            return child if child["state"] in states else None

        return wait_until(f"{name} is {' or '.join(states)}", reached, seconds * self.slow)

    def run(self, *arguments, timeout=DEADLINE_S, server=1, stdin=None):
        """Runs the brood command against this cluster. Returns the finished process."""
        return subprocess.run(
            [self.brood, "--server", self.url(server), *arguments],
            capture_output=True,
            text=True,
            timeout=timeout * self.slow,
            input=stdin,
            env=dict(os.environ, **self.environment),
            check=False,
        )

    # -------------------------------------- what the children recorded (tests/system/e2e/witness.c)

    def witness_log(self, name):
        """A list of (word, fence, pid, ns, node), in the order of writing."""
        try:
            with open(
                os.path.join(self.witness_dir, name.replace("/", "+")), encoding="ascii"
            ) as file:
                lines = file.read().split("\n")[:-1]  # without one that is still being written
                return [
                    (word, int(fence), int(pid), int(ns), node)
                    for word, fence, pid, ns, node in map(str.split, lines)
                ]
        except FileNotFoundError:
            return []

    def witness_logs(self):
        return {
            name: self.witness_log(name)
            for name in os.listdir(self.witness_dir)
            if not name.endswith(".lock")
        }

    def check_witness_logs(self):
        """Checks that no name ever had two live processes, and that its fence grew with every
        start."""
        faults = []
        for name, lines in self.witness_logs().items():
            if name in self.may_overlap:
                continue
            fence, pid = 0, 0
            for word, line_fence, line_pid, _, node in lines:
                if word == "overlap":
                    faults.append(
                        f"{name}: pid {line_pid} was started on {node} while another "
                        "process of it lived"
                    )
                elif word == "start":
                    if line_fence <= fence:
                        faults.append(f"{name}: fence {line_fence} was started after {fence}")
                    fence, pid = line_fence, line_pid
                elif line_pid != pid:
                    faults.append(
                        f"{name}: pid {line_pid} lives although {pid} was started after it"
                    )
        if faults:
            violated("; ".join(faults[:5]) + f" and {len(faults) - 5} more" * (len(faults) > 5))

    def starts(self, name):
        return [line for line in self.witness_log(name) if line[0] == "start"]

    def check_defects(self):
        """A test can pass in spite of them: a server only logs a broken invariant of the state
        machine, and `brood dev` restarts a daemon that has crashed."""
        for directory in self.directory, self.data:
            # Some tests log to a pipe.
            for log in filter(os.path.isfile, pathlib.Path(directory).glob("*.log")):
                for line in DEFECT.findall(log.read_text(errors="replace")):
                    if line not in self.provoked_crashes:
                        violated(f"{log}: {line}")

    def check_sanitizers(self):
        for name in sorted(os.listdir(self.directory)):
            if name.startswith("sanitizer."):
                with open(
                    os.path.join(self.directory, name), encoding="utf-8", errors="replace"
                ) as file:
                    violated(f"the sanitizer reported:\n{file.read()[:6000]}")


# For the spec of an exposed on-demand service. A secured agent without root would not start it.
ISOLATED_IF_POSSIBLE = {} if os.geteuid() == 0 else {"isolation": False}


class SecuredCluster(Cluster):
    """The base of the clusters with TLS and tokens. Requests and `run` send `token`, an admin
    token; `headers={"Authorization": None}` omits it. `environment` holds the variables for other
    commands. A program that exits is not restarted."""

    def __init__(self, tools, directory, port, servers, agents, lease_ms):
        super().__init__(tools, directory, port, servers, agents)
        self.lease_ms = max(lease_ms, int(3000 * self.slow))
        self.token = self.context = None
        # If the tests run as root, children run as an unprivileged user.
        os.chmod(directory, 0o755)
        os.chmod(self.data, 0o755)
        os.chmod(self.witness_dir, 0o777)

    def witness_spec(self, name, *options, **fields):
        self.witness = self.public_copy(self.witness)
        return super().witness_spec(name, *options, **fields)

    def use_token(self, token):
        self.token = self.environment["BROOD_TOKEN"] = token
        self._local.__dict__.clear()  # open connections use the previous one

    def url(self, server=1):
        return f"https://{self.address(server)}"


class DevCluster(Cluster):
    """A cluster run by `brood dev`, which restarts a server or an agent that exits, unless
    `restart` is off. With `installed`, it runs copies of the programs, which `install` can replace.
    The first copies come from the build in $BROOD_FORMER, if that is set. --slow raises
    short leases and election timeouts. With `proxy`, `brood proxy` runs at `proxy_address`."""

    no_proxy_flags = ("--no-proxy",)

    def __init__(
        self,
        tools,
        directory,
        port,
        servers=3,
        agents=3,
        lease_ms=LEASE_MS,
        restart=True,
        installed=False,
        election_ms=ELECTION_MS,
        proxy=False,
    ):
        super().__init__(tools, directory, port, servers, agents)
        self.proxy_address = f"127.0.0.1:{port + 3}" if proxy else None
        self.lease_ms, self.restart = max(lease_ms, int(3000 * self.slow)), restart
        self.timers = (
            ["--election-ms", str(max(election_ms, int(300 * self.slow)))] if election_ms else []
        )
        if installed:
            self.install(os.environ.get("BROOD_FORMER", self.build))

    def new_programs(self):
        return [
            Program(
                self,
                "dev",
                [
                    self.brood,
                    "dev",
                    "--servers",
                    str(self.server_count),
                    "--agents",
                    str(self.agent_count),
                    "--data-dir",
                    self.data,
                    "--http-port",
                    str(self.port),
                    "--lease-ms",
                    str(self.lease_ms),
                    *self.timers,
                    *([] if self.restart else ["--no-restart"]),
                    *([] if self.proxy_address else self.no_proxy_flags),
                ],
            )
        ]

    def ready(self):
        """Also waits until each server has written its version, so that no scenario finds that
        write among its events. Older builds have no such field."""
        self.programs["dev"].expect_alive()
        return super().ready() and all(
            server.get("version", "?") for server in self.api("GET", "/v1/cluster")["servers"]
        )

    def restore(self, snapshot, meanwhile=lambda: None):
        """Replaces the only server by one that is restored from the file. Returns when all agents
        have registered with it. `meanwhile` is called while there is no server."""
        home, old = (
            os.path.join(self.data, "server-1"),
            self.api("GET", "/v1/cluster")["servers"][0],
        )
        where = [
            "--data-dir",
            f"{home}.new",
            "--id",
            "1",
            "--http",
            old["http"],
            "--raft",
            old["raft"],
        ]
        done = self.run("snapshot", "restore", snapshot, *where)
        assert done.returncode == 0, done.stderr
        self.programs["dev"].freeze()
        pid = self.kill("server-1")
        wait_until("the server has exited", lambda: not process_alive(pid))
        shutil.rmtree(home)
        os.rename(f"{home}.new", home)
        meanwhile()
        self.programs["dev"].thaw()
        self.wait_ready()

    def leader(self):
        """The number of the leader, according to the first server that names a running leader."""
        for server in self.numbers():
            try:
                response = self.get("/v1/cluster?stale", server=server, timeout=1)
                leader = (
                    response.json["leader"]["id"]
                    if response.status == 200 and response.json["leader"]
                    else 0
                )
            except (*UNREACHABLE, ValueError, KeyError):
                continue
            if leader and self.pid(f"server-{leader}"):
                return int(leader)
        raise Unavailable("no server knows a living leader")
