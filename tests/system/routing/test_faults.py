"""Many keys share a few ports behind two proxies, during random planned stops and faults."""

import collections
import contextlib
import itertools
import random

import pytest

from tests.lib.harness import assert_stays, kill_all, remark, table, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program, send_request
from tests.lib.visitors import Site

PORTS = 24  # of each node
IDLE_MS = 300
BUSY_KEYS = ["busy0", "busy1", "busy2"]  # requested without a pause
NODES = ["n1", "n2", "n3"]


class FewPortsCluster(ManagedCluster):
    ports = PORTS

    def agent_flags(self, number):
        first = 20000 + 100 * number
        return ["--ports", f"{first}-{first + self.ports - 1}"]


class OnePortCluster(FewPortsCluster):
    ports = 1


def start_proxy(cluster, address):
    servers = ",".join(map(cluster.url, cluster.numbers()))
    arguments = [cluster.brood, "proxy", "--server", servers, "--listen", address]
    proxy = Program(cluster, f"proxy-{address.partition(':')[2]}", arguments)
    proxy.environment = cluster.environment
    cluster.programs[proxy.name] = proxy.start()
    return proxy


class Rig:
    """Each step runs under load, and returns a predicate for the visits that it allows to fail, or
    None if all must succeed."""

    def __init__(self, cluster, options):
        self.cluster = cluster
        self.random = random.Random(options.seed)
        self.keys = [f"user{number}" for number in range(options.keys)]
        self.site = Site(
            cluster,
            count="on_demand",
            on_demand={"idle_ms": IDLE_MS},
            update={"stable_ms": 0, "max_parallel": 8},
        )
        self.site.release()
        addresses = [f"127.0.0.1:{cluster.port + offset}" for offset in (3, 13)]
        self.proxies = {address: start_proxy(cluster, address) for address in addresses}
        self.visitors = []
        all_keys = itertools.cycle(self.keys)
        for number, proxy in enumerate(self.proxies):
            self.site.wait_served(proxy, BUSY_KEYS[0])
            self.visitors += [(proxy, itertools.cycle(BUSY_KEYS), 0.005)] * 2
            self.visitors += [(proxy, all_keys, 0.15)] * 2
            # These requests arrive at about the time when their worker falls asleep.
            for factor in (1, 1.5, 2):
                key = f"drowsy{number}-{int(10 * factor)}"
                self.visitors.append((proxy, itertools.repeat(key), factor * IDLE_MS / 1000))

    def brood(self, *arguments):
        done = self.cluster.run(*arguments)
        assert done.returncode == 0, done.stdout + done.stderr

    def busy_node(self):
        children = wait_until("a worker runs", lambda: self.cluster.children("state=running"))
        return self.random.choice(children)["node"]

    def wait_keys(self, keys, first):
        """Waits until each of the keys has been served since the visit with the index `first`."""
        for key in keys:
            wait_until(
                f"'{key}' is served",
                lambda: any(v.key == key and v.status == 200 for v in self.site.visits[first:]),
                every=0.2,
            )

    # ------------------------------------------------------------ steps

    def visit_all_keys(self):
        self.wait_keys(self.keys, 0)

    def release(self):
        self.site.release()

    def restart(self):
        self.brood("restart", "site")

    def drain(self):
        node = self.busy_node()
        self.brood("node", "drain", node)
        self.brood("node", "uncordon", node)

    def stop_node(self):
        assert self.cluster.programs[f"agent-{self.busy_node()}"].stop() == 0
        self.cluster.start()

    def kill_workers(self):
        """Only requests for the killed workers may fail."""
        keys = self.random.sample(BUSY_KEYS, 2)
        for key in keys:
            visit = self.site.visit(self.random.choice(list(self.proxies)), key)
            assert visit.status == 200, visit
            kill_all([int(visit.text.split()[3])])
        return lambda visit: visit.key in keys

    def kill_agent(self):
        unit = f"agent-{self.busy_node()}"
        pid = self.cluster.kill(unit)
        wait_until("the agent is replaced", lambda: self.cluster.pid(unit) not in (None, pid))

    def kill_node(self):
        node = self.busy_node()
        self.cluster.kill_node(node)
        self.cluster.programs[f"agent-{node}"].end()
        self.cluster.start()
        return lambda visit: visit.status == 502

    def kill_leader(self):
        self.cluster.server(self.cluster.wait_leader()).end()
        self.cluster.start()

    def kill_proxy(self):
        address = self.random.choice(list(self.proxies))
        self.proxies[address].end()
        self.proxies[address].start()
        return lambda visit: visit.proxy == address

    def pause_proxy(self):
        """While the proxy is paused, the ports that it knows pass to other keys."""
        address = self.random.choice(list(self.proxies))
        self.proxies[address].freeze()
        try:
            self.site.release()
            first = len(self.site.visits)
            wait_until(
                "more workers have started than there are ports",
                lambda: len(processes(self.site.visits[first:])) > PORTS * len(NODES),
            )
        finally:
            self.proxies[address].thaw()
        return lambda visit: visit.proxy == address

    def stop_all_servers(self):
        """Running workers are served for longer than a lease. Other requests are held."""
        cluster = self.cluster
        cluster.wait_settled()

        def statuses():
            pairs = itertools.product(self.proxies, [*BUSY_KEYS, "quiet"])
            return {self.site.visit(proxy, key).status for proxy, key in pairs}

        # Open streams ensure that these workers are awake when the outage begins.
        with contextlib.ExitStack() as streams:
            for key in [*BUSY_KEYS, "quiet"]:
                connection = streams.enter_context(self.site.connect(next(iter(self.proxies))))
                connection.request("GET", "/", headers=self.site.headers(key))
                assert streams.enter_context(connection.getresponse()).status == 200
            for server in cluster.running():
                server.end()
        try:
            seconds = 1.5 * cluster.lease_ms / 1000
            assert_stays("the statuses during the outage", statuses, seconds, {200}, every=2)
        finally:
            cluster.start()

    STEPS = [
        release,
        restart,
        drain,
        stop_node,
        kill_workers,
        kill_agent,
        kill_node,
        kill_leader,
        kill_proxy,
        pause_proxy,
        stop_all_servers,
    ]

    def run(self, step):
        """Runs a step, checks the properties, and returns the statuses of its requests."""
        print(step.__name__, flush=True)
        with self.site.visited(self.visitors) as visits:
            self.site.wait_visits(self.random.randrange(50, 150))
            may_fail = step(self)
            for proxy, key in itertools.product(self.proxies, BUSY_KEYS):
                self.site.wait_served(proxy, key)
            self.site.wait_visits(100)
        self.site.check()
        failed = [visit for visit in visits if visit.status != 200]
        if may_fail:
            failed = list(itertools.filterfalse(may_fail, failed))
        assert not failed, f"{step.__name__}: {len(failed)} requests failed: {failed[:5]}"
        return [visit.status for visit in visits]


def processes(visits):
    """The pids that have responded."""
    return {visit.text.split()[3] for visit in visits if visit.status == 200}


@pytest.mark.extended
@pytest.mark.busy
@pytest.mark.timeout(300)
@pytest.mark.cluster(kind=FewPortsCluster)
@pytest.mark.parameters(keys=100, rounds=1, only="")
def test_requests_reach_only_their_key_and_at_most_once(cluster, options):
    rig = Rig(cluster, options)
    steps = [step for step in Rig.STEPS if options.only in step.__name__] * options.rounds
    rig.random.shuffle(steps)
    statuses = collections.defaultdict(collections.Counter)
    for step in [Rig.visit_all_keys, *steps]:
        statuses[step.__name__].update(rig.run(step))
    table([[name, str(dict(counts))] for name, counts in statuses.items()])
    visits = rig.site.visits
    remark(
        f"{len(visits)} requests, {len(processes(visits))} processes, {PORTS * len(NODES)} ports"
    )


@pytest.mark.cluster(kind=OnePortCluster, servers=1, agents=1)
def test_a_stale_route_does_not_lead_to_the_next_owner_of_its_port(cluster):
    site = Site(cluster, count="on_demand", on_demand={"auto_create": False})
    site.release()
    address, workers = f"127.0.0.1:{cluster.port + 3}", "/v1/services/site/workers"
    proxy = start_proxy(cluster, address)

    def pass_port(former, key):
        cluster.api("DELETE", f"{workers}/{former}?wait")
        assert cluster.api("PUT", f"{workers}/{key}", status=(200, 201))["ports"] == ports

    ports = cluster.api("PUT", f"{workers}/first", status=(200, 201))["ports"]
    site.wait_served(address, "first")
    pass_port("first", "alice")  # the proxy learns this route, but has no connection to it
    with site.connect(address) as connection:
        assert send_request(connection, "GET", "/", None, site.headers("nobody")).status == 404
        assert connection.sock is not None, "the proxy has closed the connection"
        proxy.freeze()
        # When the proxy continues, it finds this request before the withdrawal of the route.
        connection.request("POST", "/", b"stale", site.headers("alice"))
        pass_port("alice", "bob")
        proxy.thaw()
        response = connection.getresponse()
        assert response.status == 404, response.read()
    assert "stale" not in site.journal.read_text()
