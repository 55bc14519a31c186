"""A rolling upgrade between the Debian packages of two commits.

    pytest-3 -sm release tests/system/packages/test_upgrade.py --set old=COMMIT --set new=COMMIT

The path of a .deb file can replace either commit, and --keep keeps the packages that were built.
The builds inherit CC and DEB_BUILD_OPTIONS. test_packages.py describes the machines."""

import contextlib
import json
import pathlib
import platform
import shutil
import ssl
import time
import urllib.parse

import pytest

from tests.lib import programs
from tests.lib.harness import ROOT, call, remark, run, wait_until
from tests.lib.programs import UNREACHABLE, connect, fetch, send_request
from tests.lib.writer import Writer
from tests.system.packages.test_packages import LIMIT, booted, make_cluster
from tests.system.partitions.recipes import repeating

PROXY_PORT = 4780
REQUESTS_PER_STEP = 50
# Unlike a child that fits no node, a job that is not due leaves `brood status` healthy.
RARE_JOB = {"restart": "temporary", "schedule": {"cron": "0 0 29 2 *"}}
SITE = """
name: site
count: 3
command: [python3, -m, http.server, --bind, "${BROOD_ADDRESS}", "${BROOD_PORT_HTTP}"]
ports: {http: 0}
expose: http
ready: {type: http, port: http}
"""
COUNTER = {
    "name": "counter",
    "count": "on_demand",
    "channel": True,
    "command": ["python3", "-c", (ROOT / "examples/counter.py").read_text("utf-8")],
}


def build_package(commit, source):
    """Runs the commit's own `make deb` in the new directory `source`. Returns the package."""
    run("sh", "-c", ". build-aux/packages.sh && packages_install $packages_build $packages_deb")
    source.mkdir()
    run("git", "archive", f"--output={source}.tar", commit)
    run("tar", "-xf", f"{source}.tar", "-C", source)
    call("sh", "-ec", "build-aux/libraft; ./autogen.sh; ./configure; make deb", cwd=source)
    (package,) = source.glob("deb/brood_*.deb")
    return package


def package_of(commit_or_file, source):
    if commit_or_file.endswith(".deb"):
        return commit_or_file
    commit = call("git", "-C", ROOT, "rev-parse", "--short", "--verify", commit_or_file).strip()
    remark(f"building the {source.name} package from {commit}")
    return build_package(commit, source)


class Api:
    """The machines' HTTP API, with the members that `connect` and `Writer` expect of a cluster."""

    def __init__(self, machines):
        self.machines = machines
        self.token = machines[0].do("brood context show --print token").strip()
        ca = machines[0].do("brood context show --print ca")
        self.context = ssl.create_default_context(cadata=ca)
        for machine in machines:
            programs.CLOSED[self.address(machine.number)] = self

    def address(self, server):
        return f"{self.machines[server - 1].address}:4700"

    def children(self, query):
        items, cursor = [], ""
        while True:
            response = fetch(self.address(1), "GET", f"/v1/children?specs&{query}{cursor}")
            assert response.status == 200, response
            items += response.json["items"]
            if not response.json["next_cursor"]:
                return items
            cursor = "&cursor=" + urllib.parse.quote(response.json["next_cursor"])


class Caller:
    """Adds 1 to its own durable counter, through each server in turn."""

    def __init__(self, api, key):
        self.api, self.key = api, key
        self.attempts = 0
        self.durations = []  # of the successful calls, including their retries

    def attempt(self, total):
        """Returns the response, or None if the server is unavailable."""
        self.attempts += 1
        address = self.api.address(1 + self.attempts % len(self.api.machines))
        path = f"/v1/services/counter/keys/{self.key}/call"
        headers = {"Idempotency-Key": f"add-{total}"}
        with contextlib.closing(connect(address)) as connection:
            try:
                response = send_request(connection, "POST", path, 1, headers)
            except UNREACHABLE:
                return None
        return None if response.status in (502, 503, 504) else response

    def request(self):
        began = time.monotonic()
        total = len(self.durations) + 1
        response = wait_until(f"the counter {self.key} replies", lambda: self.attempt(total))
        assert (response.status, response.json) == (200, total)
        self.durations.append(time.monotonic() - began)


class Visitor:
    """Fetches the site through one machine's proxy, and never retries."""

    def __init__(self, machine):
        self.address = f"{machine.address}:{PROXY_PORT}"
        self.durations = []

    def request(self):
        began = time.monotonic()
        with contextlib.closing(connect(self.address)) as connection:
            response = send_request(connection, "GET", "/", headers={"Host": "site.test"})
        assert response.status == 200, response
        self.durations.append(time.monotonic() - began)


def deploy(machine):
    machine.do("brood apply -f -", stdin=SITE)
    machine.do("brood apply -f -", stdin=json.dumps(COUNTER))
    machine.do(f"brood proxy enable http://test --listen 0.0.0.0:{PROXY_PORT}")


def processes(api):
    """Maps each running child to its node, its pid and its start time according to the kernel."""
    machines = {machine.name: machine for machine in api.machines}
    found = {}
    for child in api.children("state=running"):
        node, pid = child["node"], child["pid"]
        started = machines[node].do(f"cut -d ' ' -f 22 /proc/{pid}/stat")
        found[child["name"]] = node, pid, int(started)
    return found


def runs_installed_program(machine, pid):
    running, installed = machine.do(f"stat -L -c %d:%i /proc/{pid}/exe /usr/bin/brood").split()
    return running == installed


def install(machine, package):
    """The package reloads the agent, and leaves the server and the warden running."""
    warden = machine.pid_of("brood-agent")
    shutil.copy(package, f"{machine.root}/root/new.deb")
    output = machine.do("dpkg -i /root/new.deb")
    agent = int(machine.do("cat /var/lib/brood-agent/agent.pid"))
    assert runs_installed_program(machine, agent), output
    assert not runs_installed_program(machine, machine.pid_of("brood-server"))
    assert machine.pid_of("brood-agent") == warden


def restart_server(machine):
    machine.do("systemctl restart brood-server")
    assert runs_installed_program(machine, machine.pid_of("brood-server"))
    machine.do(f"timeout {LIMIT} sh -c 'until brood status; do sleep 1; done'")


def upgrade(api, package, writer, clients):
    """Follows docs/guides/operating.md. Every intermediate state must serve every client."""
    before = processes(api)
    assert len(before) == 12, "web, site, proxy and counter have three processes each"

    def check(step):
        goals = {client: len(client.durations) + REQUESTS_PER_STEP for client in clients}
        writer.wait_for_writes(REQUESTS_PER_STEP)
        wait_until(
            f"every client is served after {step}",
            lambda: all(len(client.durations) >= goal for client, goal in goals.items()),
            LIMIT,
        )
        assert processes(api) == before, f"{step} has restarted a child"
        print(f"{step} has restarted no child", flush=True)

    check("the start of the load")
    for machine in api.machines:
        install(machine, package)
        check(f"the installation on {machine.name}")
        restart_server(machine)
        check(f"the restart of the server on {machine.name}")
    api.machines[0].do("brood cluster upgrade")
    check("brood cluster upgrade")


def report(what, clients):
    durations = [seconds for client in clients for seconds in client.durations]
    remark(f"{len(durations)} {what}, of which the slowest took {max(durations):.2f} s")


@pytest.mark.release
@pytest.mark.root
@pytest.mark.timeout(3600)
@pytest.mark.parameters(old="HEAD~1", new="HEAD")
def test_three_machines_are_upgraded_under_load_without_restarting_a_child(options, directory):
    old = package_of(options.old, pathlib.Path(directory, "old"))
    new = package_of(options.new, pathlib.Path(directory, "new"))
    debian = platform.freedesktop_os_release()["VERSION_CODENAME"]
    with booted(debian, old, 3, also=["python3"]) as (machines, _):
        run("ip", "address", "add", "10.0.0.254/24", "dev", "brood")
        make_cluster(machines)
        deploy(machines[0])
        api = Api(machines)
        callers = [Caller(api, key) for key in ("alice", "bob", "carol")]
        visitors = [Visitor(machine) for machine in machines]
        clients = callers + visitors

        with contextlib.ExitStack() as load:
            for client in clients:
                client.request()
                load.enter_context(repeating(client.request))
            writer = Writer(api, "written", rate=20, fields=RARE_JOB)
            load.callback(writer.finish)
            upgrade(api, new, writer, clients)
        writer.check()
        remark(f"{len(writer.names())} writes, at most {writer.longest_pause():.2f} s apart")
        report("calls", callers)
        report("proxied requests", visitors)

        # The new agents must be able to stop and start processes through the old wardens.
        before = set(processes(api).values())
        for service in ("web", "site", "proxy", "counter"):
            machines[0].do(f"brood restart {service}")
        for client in clients:
            client.request()
        assert before.isdisjoint(processes(api).values())
