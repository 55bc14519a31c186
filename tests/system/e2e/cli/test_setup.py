"""brood init and brood join, with --dir. tests/system/packages runs them with systemd."""

import base64
import concurrent.futures
import contextlib
import os
import pathlib
import subprocess

import pytest

from tests.lib import harness
from tests.lib.harness import call, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program

FAILED, USAGE, CONFLICT, DENIED = 1, 2, 4, 9
NOBODY = 65534

one_machine = pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1)


@pytest.fixture
def blank(options, directory, network):
    """Machines on which nothing is set up."""
    cluster = ManagedCluster(options, directory, harness.free_port(), servers=1, agents=1)
    cluster.home(1).mkdir()
    yield cluster
    cluster.stop()
    cluster.check_sanitizers()


def files(home):
    """The settings and credentials of a machine, except those that its server rewrites."""
    of_server = "key.pem" if (home / "server/lock").exists() else "*"
    patterns = ("*.conf*", "*secrets.key*", "agent/tls/*", f"server/tls/{of_server}")
    return {path: path.read_bytes() for pattern in patterns for path in home.glob(pattern)}


def refused(cluster, number, *arguments, **options):
    before = files(cluster.home(number))
    output = cluster.set_up(number, *arguments, **options)
    assert files(cluster.home(number)) == before
    return output


def revoke_join_tokens(cluster):
    for token in cluster.api("GET", "/v1/tokens")["items"]:
        if token["kind"].endswith("join"):
            cluster.api("DELETE", f"/v1/tokens/{token['id']}", status=(200, 204))


def test_concurrent_and_repeated_inits_make_one_cluster_and_keep_the_users_settings(blank):
    home = blank.home(1)
    (home / "agent.conf").write_text("# mine\n#name = example\nlabel = zone=a")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        outputs = list(pool.map(lambda _: blank.set_up(1, "init", "--cluster", "test"), range(3)))
    assert sum("is now set up" in output for output in outputs) == 1
    assert (home / "agent.conf").read_text().startswith("# mine\nname = n1\nlabel = zone=a\n")
    before = files(home)
    assert "already" in blank.on(1, "init", "--dir", home).stdout
    assert files(home) == before
    for path in before:
        is_public = path.suffix == ".conf" or path.stem in ("ca", "cert")
        assert is_public or path.stat().st_mode & 0o077 == 0, path

    blank.start()
    assert blank.root_token(1) not in "".join(outputs)
    assert blank.on(1, "nodes", "-o", "name").stdout == "n1\n"
    assert "already the node 'n1'" in refused(blank, 1, "init", "--name", "x", status=CONFLICT)
    assert "created as 'test'" in refused(blank, 1, "init", "--cluster", "x", status=CONFLICT)
    other = ["--dir", blank.home(2), "--cluster", "test"]
    assert "context 'test'" in blank.set_up(1, "init", *other, status=CONFLICT)
    assert not files(blank.home(2))
    assert blank.on(1, "context", "rm", "test").returncode == 0
    blank.set_up(1, "init")
    assert blank.on(1, "nodes", "-o", "name").stdout == "n1\n"
    (home / "secrets.key").unlink()
    assert "secrets.key" in refused(blank, 1, "init", status=FAILED)


@pytest.mark.parametrize("kind", ["server", "agent"])
def test_the_installed_settings_start_nothing_before_init(blank, kind):
    home = blank.home(1)
    template = (harness.ROOT / f"packaging/{kind}.conf.in").read_text()
    (home / "installed.conf").write_text(template.replace("@statedir@", str(home)))
    done = blank.on(1, kind, "--config", home / "installed.conf")
    assert done.returncode == USAGE
    assert "brood init" in done.stderr


@pytest.mark.cluster(kind=ManagedCluster, servers=2, agents=3)
def test_no_data_directory_holds_a_secret_or_a_token_in_clear(cluster):
    secret = "only-an-example"
    hidden = [secret.encode(), cluster.token.encode(), cluster.root_token(1).encode()]
    for number in (1, 2, 3):  # set up by init, join --server and join
        spec = {
            "name": f"app{number}",
            "command": ["sh", "-c", 'echo "it is $PASSWORD"; exec sleep 1000'],
            "secrets": {"PASSWORD": secret},
            "api": {"read": "all"},
            "hooks": {"after_stop": [{"command": ["true"]}]},
            "placement": {"require": [f"node == n{number}"]},
        }
        cluster.put(spec)
        (token,) = cluster.home(number).glob("*/api/app*")
        hidden.append(token.read_bytes())
        log = cluster.home(number) / f"agent/logs/app{number}/output.log"
        wait_until("it has printed the secret", lambda log=log: "it is" in log.read_text())
    snapshot = cluster.home(1) / "snapshot"
    assert cluster.run("snapshot", "save", str(snapshot)).returncode == 0

    data = pathlib.Path(cluster.data)
    paths = [snapshot, *data.glob("*/agent/**/*"), *data.glob("*/server/**/*")]
    assert {".secrets", ".owed", ".records"} <= {path.suffix for path in paths}
    for path in filter(pathlib.Path.is_file, paths):
        with contextlib.suppress(FileNotFoundError):  # a temporary file
            content = path.read_bytes()
            assert not any(text in content for text in hidden), path
    # One key for the servers, and one for each agent.
    assert len({path.read_text() for path in data.glob("*/*secrets.key")}) == 4


def test_init_refuses_bad_input_and_resumes_after_a_failure(blank):
    for option, value, status in (
        ("--address", "0.0.0.0", USAGE),
        ("--address", "a:1", USAGE),
        ("--address", "203.0.113.7", FAILED),
        ("--port", "65535", USAGE),
        ("--name", "A b", USAGE),
        ("--cluster", "a\nb", USAGE),
    ):
        assert option in refused(blank, 1, "init", option, value, status=status)
    home = blank.home(1)
    for setting in ("tls-ca", "join", "bootstrap-expect"):
        (home / "server.conf").write_text(f"{setting} = 3\n")
        assert f"sets {setting}" in refused(blank, 1, "init", status=CONFLICT)
    (home / "server.conf").unlink()

    (home / "agent/tls/ca.pem").mkdir(parents=True)
    assert "ca.pem" in blank.set_up(1, "init", status=FAILED)
    assert not list(home.glob("*.conf"))
    (home / "agent/tls/ca.pem").rmdir()
    blank.start()


@pytest.mark.root
@pytest.mark.needs("ip")
def test_only_addresses_that_other_machines_can_reach_are_used(blank):
    def init(preparation, *flags):
        script = f'ip link set lo up && {preparation} && exec "$@" 2>&1'
        command = [blank.brood, "init", "--dir", home, "--name", "n1", *flags]
        done = subprocess.run(
            ["unshare", "--net", "--mount", "sh", "-c", script, "sh", *command],
            env=dict(os.environ, XDG_CONFIG_HOME=str(home / "user")),
            capture_output=True,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout

    home = blank.home(1)
    (home / "hosts").write_text("127.0.1.1 m1\n")
    status, output = init(f"mount --bind {home}/hosts /etc/hosts", "--address", "m1")
    assert status == USAGE and "loopback" in output and not files(home)

    if not os.path.exists("/proc/net/if_inet6"):
        pytest.skip("there is no IPv6")
    status, output = init(
        "ip link add e0 type veth peer name e1 && ip link set e0 up && ip link set e1 up && "
        "ip address add fd00::1/64 dev e0 nodad && ip -6 route add default via fd00::2 && "
        "ip address add 172.17.0.1/16 dev e1"
    )
    assert status == 0 and "https://[fd00::1]:4700" in output, output
    status, output = init("true")  # a clone, which does not have that address
    assert status == FAILED and "cannot listen on [fd00::1]" in output


def test_a_node_that_starts_together_with_a_new_cluster_owns_its_name(blank):
    blank.init()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        started = pool.submit(blank.start_server, 1)
        # Usually the agent then registers before the leader has stored the CA.
        wait_until("the server is starting", lambda: "server-1" in blank.programs, every=0.01)
        blank.start_agent(1)
        started.result()
    blank.wait_ready()
    assert "already joined" in blank.join(1)


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1)
def test_the_first_machine_loses_its_servers_data_and_joins_again(cluster):
    cluster.server(1).stop()
    cluster.programs["agent-n1"].stop()
    cluster.run("machine", "rm", "n1", server=cluster.wait_leader()).check_returncode()
    (cluster.home(1) / "server").rename(cluster.home(1) / "lost")
    assert "as server 4" in cluster.join(1, "--server")
    cluster.start_server(1)


@pytest.mark.root
def test_root_writes_in_the_servers_directory_only_what_its_user_could(blank):
    os.chmod(blank.directory, 0o755)
    server, elsewhere = blank.home(1) / "server", blank.home(1) / "elsewhere"
    elsewhere.mkdir(0o755)
    server.mkdir()
    os.chown(server, NOBODY, NOBODY)
    (server / "tls").symlink_to(elsewhere)
    assert "Permission denied" in blank.set_up(1, "init", status=FAILED)
    assert not list(elsewhere.iterdir())
    (server / "tls").unlink()
    blank.set_up(1, "init")
    owned = [*server.rglob("*"), blank.home(1) / "secrets.key"]
    assert {path.stat().st_uid for path in owned} == {NOBODY}
    assert (blank.home(1) / "agent/tls/key.pem").stat().st_uid == 0


@one_machine
def test_a_refused_join_changes_nothing(cluster):
    def refusal(token, status, *flags, machine=2):
        index = cluster.get("/v1/nodes").index
        output = refused(cluster, machine, "join", *flags, token=token, status=status)
        assert token.strip()[-20:] not in output
        assert not cluster.events(index, "topic=token")
        return output

    brief, token = cluster.join_token("--ttl", "1s"), cluster.join_token()
    assert "join token" in refusal("something else entirely", USAGE)
    assert "no arguments" in refusal(token, USAGE, token)
    assert "for nodes" in refusal(token, DENIED, "--server")
    assert "server" in refusal(token.replace(".node.", ".server."), DENIED, "--server")
    assert "for servers" in refusal(cluster.join_token("--server"), DENIED)
    assert "node name 'n1'" in refusal(token, CONFLICT, "--name", "n1")
    assert "fingerprint" in refusal(token.replace(token.split(".")[2], "0" * 64), DENIED)
    remote = base64.urlsafe_b64encode(b"203.0.113.7:4700").decode().rstrip("=")
    assert "loopback" in refusal(token.replace(token.split(".")[3], remote), USAGE)
    assert "--output=" in cluster.on(1, "token", "join", "--help").stdout
    assert "cannot listen" in refusal(token, FAILED, "--port", str(cluster.port))

    cluster.set_up(3, "init")
    assert "another cluster" in refusal(token, CONFLICT, machine=3)
    (cluster.home(3) / "agent/cluster-id").write_text("0123\n")
    assert "another cluster" in refusal(token, CONFLICT, machine=3)

    bearer = {"Authorization": "Bearer " + brief.strip().split(".")[-1]}
    wait_until("it expires", lambda: cluster.get("/v1/tokens/self", headers=bearer).status == 401)
    assert "expired" in refusal(brief, DENIED)
    revoke_join_tokens(cluster)
    assert "revoked" in refusal(token, DENIED)
    assert not list(cluster.home(2).iterdir())
    assert len(cluster.api("GET", "/v1/cluster")["servers"]) == 1


@one_machine
def test_a_join_can_be_resumed_and_repeated_and_readmits_a_revoked_node(cluster):
    home, token = cluster.home(2), cluster.join_token()
    (home / "agent/tls/ca.pem").mkdir(parents=True)
    assert "again" in cluster.set_up(2, "join", token=token, status=FAILED)
    assert not list(home.glob("*.conf"))
    (home / "agent/tls/ca.pem").rmdir()
    (home / "token").write_text(token)
    cluster.set_up(2, "join", "--token-file", home / "token")
    assert not (home / "secrets.key").exists()
    cluster.start_agent(2)
    cluster.wait_ready()

    before = files(home)
    assert "already joined" in cluster.set_up(2, "join", token=token)
    revoke_join_tokens(cluster)
    assert "already joined" in cluster.on(2, "join", "--dir", home, stdin=token).stdout
    assert files(home) == before
    assert "already belongs" in refused(cluster, 2, "init", status=CONFLICT)

    cluster.programs["agent-n2"].stop()
    assert cluster.run("nodes", "revoke", "n2").returncode == 0
    refused(cluster, 2, "join", token=token, status=DENIED)
    cluster.join(2)
    assert files(home)[home / "agent/tls/key.pem"] != before[home / "agent/tls/key.pem"]
    cluster.start()


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_one_server_becomes_three_while_the_children_run(cluster):
    for node in ("n1", "n2"):
        cluster.put(cluster.witness_spec(node, placement={"require": [f"node == {node}"]}))
    token = cluster.join_token("--server")
    (cluster.home(2) / "secrets.key").write_text("of an earlier cluster")
    for number in (2, 3):  # a node is promoted, and a new machine is added
        assert f"as server {number}" in cluster.set_up(number, "join", "--server", token=token)
        assert "already joined" in cluster.set_up(number, "join", "--server", token=token)
    assert b"of an earlier cluster" in files(cluster.home(2)).values()
    for number in (2, 3):
        cluster.start_server(number)
    cluster.start_agent(3)
    cluster.wait_ready()
    assert "already joined" in cluster.set_up(2, "join", "--server", token=token)

    cluster.server(1).end()
    cluster.join(4)  # another server can sign
    cluster.start_agent(4)
    cluster.start()
    assert [len(cluster.starts(node)) for node in ("n1", "n2")] == [1, 1]


def test_init_secures_and_moves_an_open_server_while_its_child_runs(blank):
    home, blank.lease_ms = blank.home(1), 60000
    (home / "server.conf").write_text(
        f"id = 1\ndata-dir = {home}/server\nlease-ms = {blank.lease_ms}\n"
        f"http = {blank.address()}\nraft = 127.0.0.1:{blank.port + 1}\n"
    )
    (home / "agent.conf").write_text(
        f"name = n1\ndata-dir = {home}/agent\nservers = http://{blank.address()}\n"
    )
    command = [blank.brood, "server", f"--config={home}/server.conf"]
    blank.programs["server-1"] = Program(blank, "server-1", command).start()
    blank.start_agent(1)
    blank.wait_ready()
    blank.put(blank.witness_spec("kept"))
    call(blank.brood, "-s", f"http://{blank.address()}", "token", "create", "early", "--admin=all")
    other = blank.address(2)
    for step in ("secured", "moved"):
        blank.init()
        blank.token = blank.environment["BROOD_TOKEN"] = blank.root_token(1)
        blank.server(1).stop()
        blank.start_server(1)
        call(
            blank.brood,
            "agent",
            "reload",
            "--reconfigure",
            *blank.programs["agent-n1"].arguments[2:],
        )
        blank.put(blank.witness_spec(step))
        assert "kept" in blank.on(1, "ps").stdout
        assert "has joined" in blank.join(2)
        assert f"servers = {blank.url()}\n" in (blank.home(2) / "agent.conf").read_text()
        blank.address = lambda server=1: f"127.0.0.2:{blank.port}" if server == 1 else other
    assert len(blank.starts("kept")) == 1


@one_machine
def test_a_snapshot_and_the_secrets_key_rebuild_a_lost_machine(cluster):
    home, snapshot = cluster.home(1), f"{cluster.directory}/snapshot"
    cluster.join_token()  # waits until the CA is in the state
    assert cluster.run("snapshot", "save", snapshot).returncode == 0
    cluster.stop()
    lost = home.rename(cluster.home(9))
    home.mkdir()
    (home / "server.conf").write_text("id = 1\n")
    where = [f"--http={cluster.address()}", f"--raft={cluster.server(1).raft}", "--id=7"]
    call(cluster.brood, "snapshot", "restore", snapshot, f"--data-dir={home}/server", *where)
    assert "secrets key" in refused(cluster, 1, "init", status=FAILED)
    (lost / "secrets.key").rename(home / "secrets.key")
    cluster.set_up(1, "init", "--name", "new")
    cluster.start_server(1)
    cluster.start_agent(1)
    wait_until("the node has registered", lambda: cluster.node("new")["state"] == "ready")


@pytest.mark.needs("openssl")
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2)
def test_machines_that_were_off_beyond_their_expiry_return_with_their_data(cluster):
    def all_expire_within(seconds):
        return all(
            os.system(f"openssl x509 -checkend {seconds} -in {path} >/dev/null") != 0
            for path in pathlib.Path(cluster.data).glob("*/agent/tls/cert.pem")
        )

    def identities():
        return [path.read_text() for path in pathlib.Path(cluster.data).glob("*/*/tls/key.pem")]

    script = 'echo started >>"$BROOD_DATA_DIR/starts"; exec sleep 1000'
    spec = {"command": ["sh", "-c", script], "placement": {"require": ["node == n2"]}}
    cluster.put({"name": "db", **spec})
    assert cluster.run("cluster", "set", "--certificate-lifetime", "30s").returncode == 0
    wait_until("all have renewed", lambda: all_expire_within(60), every=0.5)
    before = identities()
    cluster.stop()
    wait_until("all have expired", lambda: all_expire_within(-2), every=0.5)
    cluster.start_server(1)
    assert "is now set up" in cluster.set_up(1, "init")
    assert "has joined" in cluster.join(2)
    cluster.start()
    (starts,) = cluster.home(2).rglob("starts")
    wait_until("the child finds its data", lambda: starts.read_text() == "started\n" * 2)
    assert identities() == before
