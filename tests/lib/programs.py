"""One process under test: a server, an agent or any other program. It has a log file, and can be
started again after it exits."""

import contextlib
import ctypes
import http.client
import json
import os
import pathlib
import re
import signal
import subprocess

from tests.lib.harness import DEADLINE_S

UNREACHABLE = (OSError, http.client.HTTPException)
NOWHERE = {"placement": {"require": ["planet == mars"]}}  # makes a spec that fits no node
CLOSED = {}  # a server's address: its cluster, which has `context` and `token`


class Response:
    """An HTTP response."""

    def __init__(self, status, headers, body):
        self.status, self.headers, self.body = status, headers, body

    @property
    def text(self):
        return self.body.decode("utf-8", "replace")

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def index(self):
        return int(self.headers["X-Brood-Index"])

    def __repr__(self):
        return f"{self.status} {self.text[:300]}"


def connect(address, timeout=DEADLINE_S):
    """A connection for `send_request`. For a secured cluster it uses TLS and the admin token."""
    if address not in CLOSED:
        return http.client.HTTPConnection(address, timeout=timeout)
    connection = http.client.HTTPSConnection(
        address, timeout=timeout, context=CLOSED[address].context
    )
    if CLOSED[address].token is not None:
        connection.usual_headers = {"Authorization": f"Bearer {CLOSED[address].token}"}
    return connection


def send_request(connection, method, path, body=None, headers=None):
    """One request. A `body` of bytes or str is sent as it is, anything else as JSON. Closes the
    connection if it fails."""
    headers = {**getattr(connection, "usual_headers", {}), **(headers or {})}
    headers = {name: value for name, value in headers.items() if value is not None}
    if body is not None:
        headers.setdefault("Content-Type", "application/json")
        body = (
            body
            if isinstance(body, bytes)
            else (body if isinstance(body, str) else json.dumps(body)).encode()
        )
    try:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        return Response(response.status, response.headers, response.read())
    except BaseException:
        connection.close()
        raise


def fetch(address, method, path, body=None, timeout=10):
    """One request on a new connection. Raises one of UNREACHABLE when there is no response."""
    connection = connect(address, timeout)
    response = send_request(connection, method, path, body)
    connection.close()
    return response


class Program:
    """Logs to NAME.log in the cluster's directory, where sanitizer reports go too. The attributes
    may be changed between starts."""

    def __init__(self, cluster, name, arguments):
        self.cluster, self.name, self.arguments = cluster, name, arguments
        self.log = os.path.join(cluster.directory, f"{name}.log")
        self.wrapper, self.flags = [], []  # before and after the arguments
        self.environment = {}  # added to ours
        # For Popen. A session of its own, because the kernel continues a stopped process when its
        # process group is orphaned.
        self.options = {"start_new_session": True}
        self.process, self.frozen, self.runs = None, False, 0

    def start(self):
        report = os.path.join(self.cluster.directory, "sanitizer")
        environment = dict(
            os.environ, **self.environment, UBSAN_OPTIONS=f"log_path={report}:print_stacktrace=1"
        )
        environment[
            "ASAN_OPTIONS"
        ] = f"log_path={report}:abort_on_error=0:verify_asan_link_order=0:" + os.environ.get(
            "ASAN_OPTIONS", ""
        )
        environment.pop("BROOD_ADDR", None)
        environment = self.cluster.delay_variables | environment
        # Counted first: another thread can get a response from the process before Popen returns.
        self.frozen, self.runs = False, self.runs + 1
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [*self.wrapper, *self.arguments, *self.flags],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=environment,
                **self.options,
            )
        return self

    def alive(self):
        return self.process is not None and self.process.poll() is None

    def expect_alive(self):
        if not self.alive():
            raise AssertionError(
                f"{self.name} ended with {self.process.poll()}: {self.log_text()[-500:]}"
            )

    def end(self, signal_number=signal.SIGKILL):
        """Signals the process, even if it is frozen, and waits for it to exit. Returns its exit
        code, or None if it was never started."""
        if self.process is None:
            return None
        self.process.send_signal(signal_number)
        self.thaw()
        return self.process.wait(30 * self.cluster.slow)

    def stop(self):
        return self.end(signal.SIGTERM)

    def freeze(self):
        """Returns when all threads of the process have stopped."""
        self.process.send_signal(signal.SIGSTOP)
        self.frozen = True
        if self.process.returncode is None:
            os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def thaw(self):
        if self.frozen:
            self.process.send_signal(signal.SIGCONT)
        self.frozen = False

    def thread(self, name):
        """The /proc directory of the first thread with this name."""
        return min(
            (
                task
                for task in pathlib.Path(f"/proc/{self.process.pid}/task").iterdir()
                if (task / "comm").read_text() == f"{name}\n"
            ),
            key=lambda task: int(task.name),
        )

    def thread_use(self, name):
        """Returns (seconds of CPU time, number of times it was scheduled)."""
        ran_ns, _, times = map(int, (self.thread(name) / "schedstat").read_text().split())
        return ran_ns / 1e9, times

    @contextlib.contextmanager
    def thread_halted(self, name):
        """Suspends the first thread with this name inside the `with` block. Other threads keep
        running."""
        PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH, WALL = 0x4206, 0x4207, 17, 0x40000000
        libc = ctypes.CDLL(None, use_errno=True)
        thread = int(self.thread(name).name)
        for request in (PTRACE_SEIZE, PTRACE_INTERRUPT):
            assert (
                libc.ptrace(request, thread, None, None) == 0
            ), f"halt the thread '{name}': {os.strerror(ctypes.get_errno())}"
        os.waitpid(thread, WALL)
        try:
            yield
        finally:
            libc.ptrace(PTRACE_DETACH, thread, None, None)

    def log_text(self):
        with open(self.log, encoding="utf-8", errors="replace") as file:
            return file.read()

    def rss_kib(self):
        with open(f"/proc/{self.process.pid}/status", encoding="ascii") as file:
            return int(re.search(r"VmRSS:\s+(\d+)", file.read()).group(1))


class Server(Program):
    """`brood server` at `address`, with Raft on the next port. `join` lists HTTP addresses: if its
    own is among them, those servers bootstrap a cluster together; otherwise it joins their
    cluster."""

    def __init__(self, cluster, number, address, join, name=None):
        name = name or f"server-{number}"
        host, _, port = address.partition(":")
        self.number, self.port, self.directory = number, int(port), os.path.join(cluster.data, name)
        self.http, self.raft = address, f"{host}:{self.port + 1}"
        super().__init__(
            cluster,
            name,
            [
                cluster.brood,
                "server",
                "--id",
                str(number),
                "--data-dir",
                self.directory,
                "--http",
                self.http,
                "--raft",
                self.raft,
                "--join",
                ",".join(join),
                *(["--bootstrap-expect", str(len(join))] if address in join else []),
            ],
        )

    def get(self, path, timeout=5):
        return fetch(self.http, "GET", path, timeout=timeout)

    def api(self, method, path, body=None, timeout=3):
        """(status, the JSON of a successful response or None). The status is 0 when there was no
        response."""
        try:
            response = fetch(self.http, method, path, body, timeout)
        except UNREACHABLE:
            return 0, None
        return response.status, response.json if response.status < 300 and response.body else None

    def put(self, name, timeout=3):
        """Writes a child that fits no node. Returns whether the write was acknowledged."""
        spec = {"name": name, "command": ["/bin/true"], **NOWHERE}
        return self.api("PUT", f"/v1/children/{name}", spec, timeout)[0] in (200, 201)

    def metrics(self, *names):
        """Their values as integers, all from one scrape."""
        found = dict(re.findall(r"^(\w+) (\S+)$", self.get("/metrics").text, re.M))
        assert found.keys() >= set(names), f"{self.name} lacks one of the metrics {names}"
        return tuple(int(float(found[name])) for name in names)


class Agent(Program):
    """`brood agent` for the node `node`. The process that is started becomes the warden."""

    def __init__(self, cluster, node, directory, servers):
        super().__init__(
            cluster,
            os.path.basename(directory),
            [cluster.brood, "agent", "--name", node, "--servers", servers, "--data-dir", directory],
        )
