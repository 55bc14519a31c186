"""brood login, contexts, and the name of a cluster."""

import concurrent.futures
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import ssl
import subprocess
import threading

import pytest

from tests.lib.cluster import Cluster
from tests.lib.harness import DEADLINE_S, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.own_pki import Authority
from tests.system.e2e.security.test_authorization import SPEC, new_token


class User:
    """Runs brood with contexts of its own, and without the cluster's environment."""

    def __init__(self, cluster):
        self.cluster, self.home = cluster, pathlib.Path(cluster.directory, "user")
        self.file = self.home / "brood/contexts"

    def __call__(self, *arguments, code=0, text="", terminal=None, **variables):
        done = subprocess.run(
            [self.cluster.brood, *arguments],
            **({"input": text} if terminal is None else {"stdin": terminal}),
            env=dict(os.environ, XDG_CONFIG_HOME=str(self.home), **variables),
            capture_output=True,
            text=True,
            timeout=DEADLINE_S * self.cluster.slow,
            check=False,
        )
        assert done.returncode == code, (arguments, done.stdout, done.stderr)
        return done.stdout + done.stderr


@contextlib.contextmanager
def stranger(files=None, status=404, body="", location=""):
    """Another server, with TLS if it has `files`. Yields its URL, and the list of the Authorization
    headers of its requests."""
    seen = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            seen.append(self.headers["Authorization"])
            self.send_response(status)
            self.send_header("X-Brood-Index", "1")
            self.send_header("Location", location)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        if files:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*files)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"{'https' if files else 'http'}://127.0.0.1:{server.server_port}", seen
        server.shutdown()


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_stored_token_goes_only_to_its_cluster(cluster):
    user, ca = User(cluster), cluster.ca
    login = ["login", cluster.address(), "--cacert", ca]
    wait_until("the cluster serves", lambda: cluster.get("/v1/nodes").status == 200)
    user(*login, text="0" * 64, code=9)
    user(*login, "--name", "[x]", text=cluster.token, code=2)
    assert not user.file.exists()
    user(*login, "--name", "prod", text=cluster.token)
    assert user.file.stat().st_mode & 0o777 == 0o600
    user("ps")
    user("--context", "prod", "-s", cluster.address(), "ps")
    user("--context", "", "ps", code=2)
    user("ps", BROOD_CONTEXT="typo", code=2)
    user("ps", BROOD_TOKEN="0" * 64, code=9)
    assert cluster.token not in user("context", "show") + user("context", "ls", "-o", "json")
    assert user("context", "show", "--print", "token") == cluster.token + "\n"

    sibling = cluster.certificate_files(1, "server")  # for another cluster with the same CA
    for files in (None, sibling):
        with stranger(files) as (url, seen):
            user("-s", url, "--cacert", ca, "ps", code=3)
            user("ps", BROOD_ADDR=url, BROOD_CACERT=ca, code=3)
            user("--context", "prod", "-s", url, "ps", code=2)
            user("ps", BROOD_CONTEXT="prod", BROOD_ADDR=url, code=2)
            user("--context", "prod", "ps", BROOD_ADDR=url, BROOD_TOKEN="0" * 64)
            assert seen == [None, None]
    user("--context", "prod", "--cacert", ca, "ps", code=2)

    before = user.file.read_text()
    with stranger(status=401) as (plain, seen):
        assert "https" in user("login", plain, text=cluster.token, code=2)
        with stranger(sibling, 307, location=plain) as (url, _):
            user("login", url, "--cacert", ca, "--token-file", cluster.first_token_file, code=8)
        assert seen == [None]
    with stranger(sibling, 200, '{"cluster_id": "other", "name": "prod"}') as (url, _):
        assert "another cluster" in user("login", url, "--cacert", ca, code=4)
    assert user.file.read_text() == before

    user("login", text=new_token(cluster, "successor", "read all")["secret"])
    assert "successor" in user("token", "show")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: user(*login, "--name", name, text=cluster.token), "abcd"))
    user("context", "use", "prod")
    user("context", "use", "typo", code=3)
    assert "successor" in user("token", "show")
    user("context", "rm", "prod")
    user("context", "show", code=3)
    assert sorted(user("context", "-o", "name").split()) == list("abcd")

    user.file.write_text(f"[a]\n{cluster.token}\n")
    assert cluster.token not in user("ps", code=2)
    user("ps", BROOD_ADDR=cluster.url(), **cluster.environment)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)
def test_a_fingerprint_admits_only_its_cluster_even_after_a_rotation(cluster):
    user, first = User(cluster), pathlib.Path(cluster.ca).read_text()
    fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(first)).hexdigest()
    token_file = pathlib.Path(cluster.directory, "token")
    token_file.write_text(cluster.token)
    login = ["login", "--token-file", token_file]

    other = Authority(cluster.brood, os.path.join(cluster.directory, "other"))
    own, files = pathlib.Path(other.ca).read_text(), other.issue("server", 1)
    for bundle in (own, first + own, own + first, first[:200], ""):
        with stranger(files, 200, bundle) as (url, seen):
            user(*login, url, "--fingerprint", fingerprint, code=9)
            assert seen == [None]
    assert "--fingerprint" in user(*login, cluster.address(), text="yes\n", code=9)
    for answer, code in ((b"no\n", 9), (b"yes\n", 0)):
        assert not user.file.exists()
        keyboard, terminal = os.openpty()
        os.write(keyboard, answer)
        assert fingerprint in user(*login, cluster.address(), terminal=terminal, code=code)
    assert json.loads(user("context", "show", "test", "-o", "json"))["fingerprint"] == fingerprint

    def has_dropped_the_first_ca():
        user("ps")
        return first not in user("context", "show", "--print", "ca")

    user("cluster", "rotate-ca")
    wait_until("the context has only the new CA", has_dropped_the_first_ca, 30 * cluster.slow)
    user(*login, cluster.address(), "--fingerprint", fingerprint, "--name", "late")
    assert has_dropped_the_first_ca()


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_context_outlives_the_server_that_it_was_made_for(cluster):
    user, follower = User(cluster), cluster.wait_leader() % 3 + 1
    wait_until(
        "the follower knows the others",
        lambda: len(cluster.api("GET", "/v1/cluster?stale", server=follower)["servers"]) == 3,
    )
    user("login", cluster.address(follower), "--cacert", cluster.ca, text=cluster.token)
    cluster.kill(f"server-{follower}")
    cluster.wait_leader(follower)
    user("ps")


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0)
def test_the_server_option_names_a_cluster_but_does_not_rename_it(cluster):
    server = cluster.server(1)
    wait_until("the cluster serves", lambda: cluster.get("/v1/nodes").status == 200)
    for name in ("first", "second"):
        server.stop()
        server.arguments += ["--cluster-name", name]
        server.start()
        wait_until(
            "a write finds the first name",
            lambda: cluster.api("PATCH", "/v1/cluster", {})["name"] == "first",
            DEADLINE_S * cluster.slow,
        )


@pytest.mark.cluster(servers=1, agents=1)
def test_a_manifest_is_refused_by_any_cluster_but_the_one_that_it_names(cluster):
    user = User(cluster)
    user("login", cluster.url())
    manifest = {"cluster": "production", "children": [dict(SPEC, name="web")]}
    apply, text = ["apply", "-f", "-", "--no-wait"], json.dumps(manifest)
    assert "has no name" in user(*apply, text=text, code=4)
    assert cluster.api("PATCH", "/v1/cluster", {"name": "two words"}, (400,))["field"] == "/name"
    user("cluster", "set", "--name", "staging")
    assert "but this is 'staging'" in user("diff", "-f", "-", text=text, code=4)
    neutral = {"children": [dict(SPEC, name="db")]}
    for body, status in (
        ({"manifests": [neutral, manifest]}, 409),
        ({"manifests": [neutral], "cluster": "production"}, 409),
        ({"manifests": [manifest], "cluster": "staging"}, 400),
    ):
        assert cluster.api("POST", "/v1/apply", body, (status,))["field"].endswith("/cluster")
    assert not cluster.children()

    user("cluster", "set", "--name", "production")
    assert "(cluster production)" in cluster.run("status").stdout
    assert "in cluster production" in user(*apply, text=text)
    snapshot = os.path.join(cluster.directory, "snapshot")
    user("snapshot", "save", snapshot)
    cluster.restore(snapshot)
    assert cluster.api("GET", "/v1/cluster")["name"] == "production"
