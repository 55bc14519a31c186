"""What users get: TLS, a token and default settings, with 64 connections to a follower. It is
compared with an open cluster, and with nginx and etcd over TLS. Rates include the handshakes."""

import contextlib
import os
import pathlib
import shutil
import socket

from tests.bench.bench import group, report
from tests.bench.etcd_figures import create_store, grpc_rate
from tests.bench.proxy_figures import running
from tests.bench.servers import Etcd
from tests.lib.cluster import Cluster
from tests.lib.harness import free_port, wait_until
from tests.lib.own_pki import Authority, make_credentials
from tests.lib.programs import CLOSED

CONNECTIONS, WORKERS, KEYS = 64, 6, 1000
NGINX = """daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off;
    keepalive_requests 100000000;
    ssl_protocols TLSv1.3;
    ssl_certificate %s;
    ssl_certificate_key %s;
    server { listen 127.0.0.1:%d ssl; return 200 "{}"; }
}"""


class OpenBrood(Cluster):
    token = None

    def __init__(self, bench):
        super().__init__(bench.options, bench.directory(), free_port(), agents=3)

    def new_server(self, number):
        server = super().new_server(number)
        server.options.clear()  # shares the load generator's scheduling group, as its peers do
        return server

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.options.clear()
        return agent


class Secured:
    """A mixin that gives a cluster a CA, and makes requests to it use TLS."""

    def __init__(self, bench):
        super().__init__(bench)
        make_credentials(self)
        CLOSED.update(dict.fromkeys(self.addresses(), self))

    def url(self, server=1):
        return f"https://{self.address(server)}"


class SecuredBrood(Secured, OpenBrood):
    def new_server(self, number):
        server = super().new_server(number)
        server.arguments += self.authority.flags("server", number)
        server.arguments += ["--admin-token-file", self.token_file]
        return server

    def new_agent(self, node):
        agent = super().new_agent(node)
        agent.arguments += self.authority.flags("agent", node)
        return agent


class SecuredEtcd(Secured, Etcd):
    """Its members authenticate each other, but not their clients."""

    peer_scheme = "https"

    def __init__(self, bench):
        super().__init__(bench)
        self.token = None

    def new_server(self, number):
        server = super().new_server(number)
        certificate, key = self.authority.issue("server", number)
        server.arguments += ["--cert-file", certificate, "--key-file", key]
        server.arguments += ["--peer-cert-file", certificate, "--peer-key-file", key]
        server.arguments += ["--peer-client-cert-auth", "--peer-trusted-ca-file", self.authority.ca]
        return server


@contextlib.contextmanager
def follower_of(cluster):
    try:
        cluster.start()
        yield 1 + cluster.wait_leader() % 3
    finally:
        cluster.stop()
        CLOSED.clear()  # a later cluster may get the same ports


def measure_brood(bench, kind, cluster):
    counter = os.path.join(bench.options.tools, "tests/bench/counter")
    with follower_of(cluster) as follower:
        for number in range(WORKERS):
            cluster.put({"name": f"w{number}", "command": [counter], "channel": True})

        def load(what, path, script=None, **environment):
            name, url = f"{kind}_follower_{what}", cluster.url(follower) + path
            bench.wrk(name, url, CONNECTIONS, script, token=cluster.token, **environment)

        load("lookup", "/v1/names/w0")
        load(
            "call",
            "",
            "call.lua",
            KEYS=str(WORKERS),
            CALL_PATH="/v1/names/w%d/call",
            RESULT=os.devnull,
        )
        create_store(cluster, follower)
        load("state_put", "", "state.lua", KEYS=str(KEYS))
        load("put", "", "put.lua", KEYS=str(KEYS))


def measure_nginx(bench):
    nginx = shutil.which("nginx") or shutil.which("/usr/sbin/nginx")
    if not nginx:
        bench.skip("nginx is not installed (Debian: nginx-light)")
        return
    directory, port = bench.directory(), free_port()
    files = Authority(bench.options.brood, os.path.join(directory, "tls")).issue("server", 1)
    pathlib.Path(directory, "nginx.conf").write_text(NGINX % (*files, port), encoding="ascii")
    with running(nginx, "-p", directory, "-c", "nginx.conf", "-e", "stderr"):
        wait_until("nginx listens", lambda: socket.create_connection(("127.0.0.1", port))).close()
        bench.wrk("nginx_tls_fixed", f"https://127.0.0.1:{port}/", CONNECTIONS)


def measure_etcd(bench):
    if not shutil.which("etcd") or not shutil.which("h2load"):
        bench.skip("etcd or h2load is not installed (Debian: etcd-server, nghttp2-client)")
        return
    etcd = SecuredEtcd(bench)
    with follower_of(etcd) as follower:
        report("etcd_tls_follower_put", grpc_rate(bench, etcd, CONNECTIONS, 1, follower), "1/s")
        rate = grpc_rate(bench, etcd, 1, CONNECTIONS, follower)
        report("etcd_tls_follower_put_streams", rate, "1/s")


@group
def secured_figures(bench):
    """Lookups, calls and writes at a follower of a secured cluster."""
    measure_brood(bench, "secured", SecuredBrood(bench))
    measure_brood(bench, "open", OpenBrood(bench))
    if not bench.is_other:
        measure_nginx(bench)
        measure_etcd(bench)
