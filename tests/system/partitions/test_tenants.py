"""Isolated keys on machines from `brood join`, with the shortest manifest
(docs/guides/isolation.md). The test's own address stands for a host outside the cluster."""

import concurrent.futures
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import re
import shlex
import socket
import subprocess
import threading

import pytest

from tests.lib import tenants
from tests.lib.harness import call, wait_until
from tests.lib.programs import connect, send_request
from tests.system.partitions.joined import JoinedMachines
from tests.system.partitions.machines import NET, OBSERVER

OUTSIDE, OUTSIDE_IP6, PROXY_PORT = f"{NET}.{OBSERVER}", "fd00:77::fe", 4780
INTERNET, INTERNET_IP6 = "192.0.2.1", "2001:db8::1"
RUN = "/run/netns/.node"  # in a private part of /run
# Answers every query for an IPv4 address with INTERNET, at the address of systemd-resolved.
RESOLVER = f"""
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.53", 53))
while True:
    query, client = server.recvfrom(512)
    question = query[12 : query.index(0, 12) + 5]
    record = bytes.fromhex("c00c000100010000003c0004") + socket.inet_aton("{INTERNET}")
    count = question[-3] == 1
    header = query[:2] + bytes([0x81, 0x80, 0, 1, 0, count, 0, 0, 0, 0])
    server.sendto(header + question + record * count, client)
"""
ECHO = """
import os, socket, sys
server = socket.create_server((sys.argv[1], int(os.environ["BROOD_PORT_ECHO"])))
while True:
    client = server.accept()[0]
    with client:
        while data := client.recv(1 << 16):
            client.sendall(data)
"""


class TenantMachines(JoinedMachines):
    """The machines have a /var/lib and an /etc of their own, and resolve names as with
    systemd-resolved."""

    def start_programs(self):
        etc = pathlib.Path(self.directory, "etc")
        etc.mkdir()
        call("cp", "-a", "/etc/passwd", "/etc/group", "/etc/hosts", "/etc/ld.so.cache", str(etc))
        (etc / "resolv.conf").symlink_to(f"{RUN}/resolv.conf")
        os.mkdir(RUN)
        pathlib.Path(RUN, "resolv.conf").write_text("nameserver 127.0.0.53\n")
        call("mount", "--bind", str(etc), "/etc")
        call("mount", "-t", "tmpfs", "-o", "mode=755", "none", "/var/lib")
        call("ip", "address", "add", INTERNET, "dev", "br0")
        call("ip", "-n", "n1", "route", "add", INTERNET, "via", OUTSIDE)
        super().start_programs()


pytestmark = [
    pytest.mark.cluster(kind=TenantMachines, servers=1, agents=2, lease_ms=None),
    pytest.mark.timeout(240),
]


def run(cluster, *arguments, **options):
    done = cluster.run(*arguments, timeout=90, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def deploy(cluster, spec, node="n1", **fields):
    placement = {"placement": {"require": [f"node == {node}"]}, "update": {"stable_ms": 0}}
    run(cluster, "apply", "-f", "-", stdin=json.dumps(spec | placement | fields))


def attempt(cluster, child, script):
    return cluster.run("exec", "--no-stdin", child, "--", "/bin/sh", "-ec", script, timeout=90)


def shell(cluster, child, script):
    done = attempt(cluster, child, script)
    assert done.returncode == 0, f"{script}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def serves(cluster, key):
    with contextlib.closing(
        connect(f"{cluster.host('n1')}:{PROXY_PORT}", timeout=60)
    ) as connection:
        headers = {"Host": f"{key}--files.apps.test"}
        return send_request(connection, "GET", "/", None, headers).status == 200


def go_public(cluster, spec=tenants.FILE_SERVER, **fields):
    run(
        cluster,
        "proxy",
        "enable",
        "https://apps.test",
        "--nodes=all",
        f"--listen=0.0.0.0:{PROXY_PORT}",
    )
    deploy(cluster, spec, **fields)
    for key in "alice", "mallory":
        assert serves(cluster, key)
        # A node passes the request on without waiting for the servers to record its report.
        wait_until("it runs", lambda: cluster.child(f"files/{key}")["state"] == "running")


def exceeded_limits(cluster):
    problems = cluster.api("GET", "/v1/problems?severity=warning")["items"]
    return [json.dumps(each) for each in problems if each["code"] == "limit_exceeded"]


@contextlib.contextmanager
def web_server(directory, host, port=80):
    class Handler(http.server.SimpleHTTPRequestHandler):
        def __init__(self, *arguments):
            super().__init__(*arguments, directory=directory)

    class Server(http.server.ThreadingHTTPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

    with Server((host, port), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield
        finally:
            server.shutdown()


@pytest.mark.parametrize("fields", [{}, {"isolation": False}], ids=["default", "off"])
def test_a_tenant_is_refused_each_row_of_the_security_guide(cluster, fields):
    call("ip", "address", "add", f"{tenants.METADATA_ADDRESS}/32", "dev", "br0")
    call("ip", "address", "add", f"{tenants.PRIVATE_ADDRESS}/32", "dev", "br0")
    call("ip", "-n", "n1", "route", "add", "default", "via", OUTSIDE)
    os.mkdir("/var/lib/open")
    os.chmod("/var/lib/open", 0o1777)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{RUN}/node.sock")
        listener.listen()
        os.chmod(f"{RUN}/node.sock", 0o666)
        go_public(cluster, tenants.file_server_with_listener(), **fields)
        mark = os.path.basename(cluster.directory)
        facts = tenants.prepare_victim(lambda script: shell(cluster, "files/alice", script), mark)
        victim = cluster.child("files/alice") | facts
        node = {"address": cluster.host("n1"), "socket": f"{RUN}/node.sock", "proxy": PROXY_PORT}
        home = cluster.home("n1")
        node |= {"data": home / "agent/data", "settings": home / "agent.conf"}
        tried = tenants.attempts(victim, node, mark)
        tried["connect to the proxy of another node"] = tenants.connect(
            cluster.host("n2"), PROXY_PORT
        )
        with web_server(cluster.directory, "0.0.0.0"):
            done = {
                what: attempt(cluster, "files/mallory", script) for what, script in tried.items()
            }
        shell(cluster, "files/alice", tenants.clean_up(facts, mark))
    expected = bool(fields)
    assert {
        what: each.stderr for what, each in done.items() if (each.returncode == 0) != expected
    } == {}


def test_outbound_connections_resolve_names_and_can_be_turned_off(cluster):
    data = os.urandom(8 << 20)
    pathlib.Path(cluster.directory, "download").write_bytes(data)
    call("ip", "address", "add", f"{OUTSIDE_IP6}/64", "dev", "br0", "nodad")
    call("ip", "address", "add", INTERNET_IP6, "dev", "br0", "nodad")
    (device,) = {each["ifname"] for each in json.loads(call("ip", "-j", "-n", "n1", "link"))} - {
        "lo"
    }
    call("ip", "-n", "n1", "address", "add", "fd00:77::1/64", "dev", device, "nodad")
    call("ip", "-n", "n1", "route", "add", "default", "via", OUTSIDE_IP6)
    deploy(
        cluster,
        {"name": "resolver", "user": "root", "command": ["/usr/bin/python3", "-Sc", RESOLVER]},
    )
    go_public(cluster)

    def gateways():
        names = (f"/proc/{pid}/comm" for pid in cluster.members("n1"))
        return call("cat", *names).split().count("brood-gateway")

    assert gateways() == 0
    with web_server(cluster.directory, INTERNET), web_server(cluster.directory, INTERNET_IP6):
        for host in ("example.test", f"[{INTERNET_IP6}]"):
            digest = shell(cluster, "files/alice", f"curl -fsS http://{host}/download | sha256sum")
            assert digest.split()[0] == hashlib.sha256(data).hexdigest()
        assert gateways() == 1
        for address in ("fd00:77::1", "::ffff:127.0.0.1", "192.0.0.1", "0.0.0.0"):
            refused = attempt(cluster, "files/alice", tenants.connect(address, PROXY_PORT))
            assert refused.returncode != 0 and "timed out" not in refused.stderr, address

        deploy(cluster, tenants.FILE_SERVER, isolation={"network": "none"})
        assert serves(cluster, "alice")
        assert (
            "unreachable" in attempt(cluster, "files/alice", tenants.connect(INTERNET, 80)).stderr
        )
        deploy(cluster, tenants.FILE_SERVER, isolation={"network": "host"})
        assert serves(cluster, "alice")
        shell(cluster, "files/alice", "curl -fsS http://example.test/ >/dev/null")
        shell(cluster, "files/alice", tenants.connect("127.0.0.1", PROXY_PORT))


def test_services_of_the_cluster_are_reachable_only_at_allowed_ports(cluster):
    echo = ["/usr/bin/python3", "-Sc", ECHO]
    common = {"isolation": True, "ready": {"type": "tcp", "port": "echo"}}
    far = {"name": "far", "command": echo + ["${BROOD_ADDRESS}"], "ports": {"echo": 5001}}
    near = {"name": "near", "command": echo + ["127.0.0.1"], "ports": {"echo": 5002}}
    deploy(cluster, far, "n2", **common)
    deploy(cluster, near, local_ports=["echo"], **common)
    targets = [(cluster.host("n2"), 5001), ("127.0.0.1", 5002)]
    go_public(cluster)
    for target in targets:
        assert attempt(cluster, "files/alice", tenants.connect(*target)).returncode != 0
    assert attempt(cluster, "files/alice", "command -v brood").returncode != 0

    rules = [f"{NET}.0/24:5001", "127.0.0.1:5002"]
    deploy(cluster, tenants.FILE_SERVER, isolation={"allow": rules}, api={"read": "all"})
    assert serves(cluster, "alice")
    assert "far" in shell(cluster, "files/alice", "brood ls")
    for target in targets:
        script = tenants.python(
            "import threading",
            f"s, data = socket.create_connection({target}), os.urandom(16 << 20)",
            "send = lambda: (s.sendall(data), s.shutdown(socket.SHUT_WR))",
            "threading.Thread(target=send).start()",
            "sys.exit(s.makefile('rb').read() != data)",
        )
        shell(cluster, "files/alice", script)
    assert (
        attempt(cluster, "files/alice", tenants.connect(cluster.host("n2"), PROXY_PORT)).returncode
        != 0
    )

    # A program on loopback must not be opened to the network by its relay.
    deploy(cluster, near)
    deploy(cluster, near, isolation=True)
    with socket.create_connection((cluster.host("n1"), 5002)) as client, pytest.raises(
        ConnectionError
    ):
        client.sendall(b"x")
        client.recv(1)
    refusal = cluster.run(
        "run", "low", "--isolation", "--port", "http=80", "--", "sleep", "9", timeout=90
    )
    assert "Permission denied" in refusal.stdout + refusal.stderr


def test_an_address_is_refused_as_soon_as_it_leads_to_the_node(cluster):
    go_public(cluster)
    with socket.create_server((INTERNET, 5003)):
        shell(cluster, "files/alice", tenants.connect(INTERNET, 5003))
    call("ip", "-n", "n1", "address", "add", "198.51.100.2/32", "dev", "lo")
    call("ip", "-n", "n1", "route", "add", "local", "203.0.113.0/24", "dev", "lo")
    for address in ("198.51.100.2", "203.0.113.5"):
        script = tenants.connect(address, PROXY_PORT)
        call("nsenter", "--net=/run/netns/n1", "sh", "-c", script)
        assert "No route to host" in attempt(cluster, "files/alice", script).stderr


def test_connections_that_a_peer_never_closes_do_not_use_up_the_gateway(cluster):
    go_public(cluster)
    # The kernel completes these connections, and nobody accepts them.
    with contextlib.ExitStack() as stack:
        for port in range(5000, 5010):
            stack.enter_context(socket.create_server((INTERNET, port), backlog=1000))
        script = tenants.python(
            f"[socket.create_connection(('{INTERNET}', 5000 + n % 9)).close() for n in range(4200)]"
        )
        attempt(cluster, "files/alice", script)
        script = tenants.python(
            f"held = [socket.create_connection(('{INTERNET}', 5009)) for n in range(20)]"
        )
        wait_until("it connects", lambda: attempt(cluster, "files/alice", script).returncode == 0)


# Uses the node's ports towards one destination, up to a number, and prints how many it got.
TAKE_PORTS = """
import socket, sys
kind, address, held = sys.argv[1], (sys.argv[2], 5005), []
count = 0
while count < int(sys.argv[3]):
    one = socket.socket(type=socket.SOCK_DGRAM if kind == "udp" else socket.SOCK_STREAM)
    one.settimeout(3 if kind == "udp" and count >= 100 else 60)
    try:
        one.connect(address)
        one.send(b"x")
        if one.recv(1) != b"x":
            break
    except OSError:
        break
    held.append(one) if kind != "closed" else one.close()
    count += 1
print(count)
"""


@contextlib.contextmanager
def echo_server(host, network=None):
    """For TCP and UDP. It never closes first, so the client's port stays in TIME_WAIT."""
    program = f"""
import select, socket
tcp, udp = socket.create_server(("{host}", 5005)), socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("{host}", 5005))
print(flush=True)
peers = []
while True:
    for one in select.select([tcp, udp, *peers], [], [])[0]:
        if one is tcp:
            peers.append(tcp.accept()[0])
        elif one is udp:
            udp.sendto(*udp.recvfrom(1))
        elif one.recv(1):
            one.send(b"x")
        else:
            peers.remove(one)
"""
    command = [*(network or []), "/usr/bin/python3", "-Sc", program]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as server:
        try:
            server.stdout.readline()
            yield
        finally:
            server.kill()


def test_keys_that_take_outbound_ports_are_named_and_leave_some_to_others(cluster):
    on_node = ["nsenter", "--net=/run/netns/n1"]
    go_public(cluster, isolation={"allow": ["127.0.0.1:5005"]})
    call(*on_node, "sysctl", "net.ipv4.ip_local_port_range=40000 40399", "net.ipv4.tcp_tw_reuse=0")

    taker = ["/usr/bin/python3", "-Sc", TAKE_PORTS]

    def take(key, kind, host, most=1000):
        return int(shell(cluster, f"files/{key}", shlex.join([*taker, kind, host, str(most)])))

    attacks = {
        "tcp": ("closed", INTERNET),
        "udp": ("udp", INTERNET),
        "relay": ("open", "127.0.0.1"),
    }
    with echo_server(INTERNET), echo_server("127.0.0.1", on_node):
        for key, (kind, host) in attacks.items():
            assert serves(cluster, key)
            assert 100 <= take(key, kind, host) < 350, key
            wait_until(
                "it is named", lambda key=key: f"files/{key}" in str(exceeded_limits(cluster))
            )
        assert take("mallory", "open", INTERNET) >= 10
        for kind, host in attacks.values():
            assert take("alice", kind, host, 3) == 3, kind
            assert int(call(*on_node, *taker, kind, host, "20")) == 20, kind
    assert "alice" not in str(exceeded_limits(cluster))


def test_the_terminals_and_inotify_instances_of_a_key_are_its_own(cluster):
    go_public(cluster)
    most = int(pathlib.Path("/proc/sys/fs/inotify/max_user_instances").read_text())
    prepare = (
        "import itertools, resource",
        "resource.setrlimit(7, (resource.getrlimit(7)[1],) * 2)",
        "take = lambda make: len(list(itertools.takewhile(lambda fd: fd >= 0, iter(make, None))))",
        "print(take(lambda: libc.posix_openpt(os.O_RDWR)), take(libc.inotify_init), flush=True)",
    )
    holder = f"{tenants.python(*prepare, 'libc.pause()')} >$HOME/taken 2>&1"
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(attempt, cluster, "files/mallory", holder)
        try:
            taken = wait_until(
                "she has all", lambda: attempt(cluster, "files/mallory", "cat $HOME/taken").stdout
            )
            assert taken.split() == ["64", str(most)]
            assert shell(cluster, "files/alice", tenants.python(*prepare)).split() == taken.split()
        finally:
            run(cluster, "stop", "files")


def test_a_key_works_in_its_data_directory_but_a_privileged_hook_does_not(cluster):
    hook = {"command": ["/bin/sh", "-c", 'echo "hook in $PWD at $HOME."'], "privileges": "full"}
    go_public(cluster, hooks={"before_start": [hook]})
    shell(cluster, "files/alice", 'echo text >notes; test -s "$BROOD_DATA_DIR/notes"')
    assert "hook in / at /." in run(cluster, "logs", "files/alice")
    deploy(cluster, tenants.FILE_SERVER, cwd="/")
    assert serves(cluster, "alice") and shell(cluster, "files/alice", "pwd") == "/"


def test_data_that_is_sent_just_before_an_exit_arrives(cluster):
    size = 3 << 20
    with socket.create_server((INTERNET, 5003)) as server:
        send = tenants.python(
            f"socket.create_connection(('{INTERNET}', 5003)).sendall(bytes({size}))"
        )
        run(
            cluster,
            "run",
            "sender",
            "--isolation",
            "--restart=temporary",
            "--no-wait",
            "--",
            "/bin/sh",
            "-c",
            send,
        )
        assert len(server.accept()[0].makefile("rb").read()) == size
    respond = tenants.python(f"socket.create_server(('', 5004)).accept()[0].sendall(bytes({size}))")
    job = {"name": "responder", "command": ["/bin/sh", "-c", respond], "ports": {"data": 5004}}
    deploy(cluster, job, isolation=True)

    def receive():
        with contextlib.suppress(ConnectionError), socket.create_connection(
            (cluster.host("n1"), 5004)
        ) as client:
            return [len(client.makefile("rb").read())]

    assert wait_until("it has responded", receive) == [size]


@pytest.mark.parametrize("limit", tenants.EXHAUSTION)
def test_a_tenant_that_reaches_a_limit_is_named_and_harms_no_other(cluster, limit):
    script, words = tenants.EXHAUSTION[limit]
    go_public(cluster)
    alice = cluster.child("files/alice")
    if limit in ("processes", "memory") and any(
        each.endswith(":none") for each in alice["limits_in_force"]
    ):
        pytest.skip("this machine has no cgroup controllers for the test")
    attempt(cluster, "files/mallory", script)
    (problem,) = wait_until("a problem is shown", lambda: exceeded_limits(cluster), 30)
    assert "files/mallory" in problem and words in problem, problem
    assert "mallory" in cluster.run("status").stdout
    assert serves(cluster, "alice") and serves(cluster, "bob")
    assert cluster.child("files/alice")["pid"] == alice["pid"]


def await_limit(cluster, words):
    wait_until(f"a problem says '{words}'", lambda: words in str(exceeded_limits(cluster)), 60)


def test_without_quotas_a_key_above_its_limit_gives_way_only_on_a_nearly_full_disk(cluster):
    def can_write(key, size):
        return attempt(cluster, f"files/{key}", f"head -c {size} /dev/zero >new").returncode == 0

    def can_append(key):
        return attempt(cluster, f"files/{key}", "echo line >>big").returncode == 0

    def is_restrained():
        limits = pathlib.Path(f"/proc/{cluster.child('files/mallory')['pid']}/limits")
        return re.search(r"Max file size +(\w+)", limits.read_text())[1] != "unlimited"

    data = cluster.home("n1") / "agent/data"
    data.mkdir(exist_ok=True)
    call("mount", "-t", "tmpfs", "-o", "mode=711,size=320m", "none", str(data))
    spec = tenants.FILE_SERVER | {"limits": {"disk_bytes": 4 << 20}}
    assert (
        "has no quotas"
        in cluster.run("apply", "--dry-run", "-f", "-", stdin=json.dumps(spec)).stderr
    )
    go_public(cluster, spec)
    alice, mallory = cluster.child("files/alice"), cluster.child("files/mallory")
    assert "disk:measured" in mallory["limits_in_force"]
    assert (
        "unsupported" in attempt(cluster, "files/mallory", "touch x; fallocate -n -l 1G x").stderr
    )

    shell(cluster, "files/mallory", "head -c 9M /dev/zero >big; truncate -s 1T sparse")
    await_limit(cluster, "not enforced without quotas")
    assert can_write("mallory", "2M")

    assert "too large" in attempt(cluster, "files/mallory", "cat /dev/zero >big").stderr
    await_limit(cluster, "can write only a little")
    # A program must be able to append to its log, or its user could not delete anything.
    wait_until("it can append", lambda: can_append("mallory"), 60)
    assert can_write("alice", "2M") and can_write("mallory", "100K")
    assert cluster.child("files/mallory")["pid"] == mallory["pid"]

    # Neither small files nor a higher soft limit get around it.
    write = "ulimit -Sf unlimited; head -c 1M /dev/zero >$n || :"
    grow = f"for n in $(seq 9999); do {write}; sleep .02; done"
    attempt(cluster, "files/mallory", grow)
    wait_until("it restarts", lambda: cluster.child("files/mallory")["pid"] != mallory["pid"], 60)
    assert serves(cluster, "mallory") and can_write("alice", "2M")
    assert "was killed because it kept growing" in run(cluster, "logs", "files/mallory")
    assert is_restrained() and can_append("mallory")

    shell(cluster, "files/mallory", "rm -- *")
    await_limit(cluster, "below it again")
    assert not is_restrained()
    assert cluster.child("files/alice")["pid"] == alice["pid"]


def test_a_key_whose_files_cannot_be_measured_still_starts_and_can_be_purged(cluster):
    go_public(cluster, limits={"disk_bytes": 4 << 20})
    nest = "mkdir -p $(printf 'd/%.0s' $(seq {}))"
    shell(cluster, "files/mallory", nest.format(2000))
    await_limit(cluster, "reached its disk limit of 4 MiB")  # each name counts 4 KiB
    shell(cluster, "files/mallory", nest.format(2100))
    run(cluster, "restart", "files/mallory")
    await_limit(cluster, "too deeply nested files to be measured")
    assert serves(cluster, "mallory")
    run(cluster, "rm", "files", "--purge")
    data = cluster.home("n1") / "agent/data"
    wait_until("its files are gone", lambda: not list(data.glob("*mallory*/d")), 60)


def test_a_tenant_cannot_make_the_agent_wait(cluster):
    go_public(cluster)
    lingers = tenants.python(
        "s = socket.socket()",
        "s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, bytes([1, 0, 0, 0] * 2))",
        "print(any(s.getsockopt(socket.SOL_SOCKET, socket.SO_LINGER, 8)))",
    )
    assert shell(cluster, "files/mallory", lingers) == "False"
    for name, arguments in (("splice", "a.fileno(), 1, 1"), ("sendfile", "1, a.fileno(), None, 1")):
        script = tenants.python(
            "a, b = socket.socketpair()", "b.send(b'x')", f"os.{name}({arguments})"
        )
        assert "Invalid argument" in attempt(cluster, "files/mallory", script).stderr


def test_the_sandbox_cannot_be_left_or_widened(cluster):
    go_public(cluster)
    shell(cluster, "files/alice", "mkdir $HOME/inner; touch $HOME/inner/diary")
    (home,) = cluster.home("n1").glob("agent/data/*alice")
    spy = {"name": "spy", "command": ["sleep", "600"], "isolation": True}
    deploy(cluster, spy, env={"NOTIFY_SOCKET": f"{home}/inner"})
    assert attempt(cluster, "spy", f"ls {home}/inner/diary").returncode != 0
    manifest = json.dumps(
        spy
        | {"sandbox": {"read_only": [f"{home}/inner"]}, "placement": {"require": ["node == n1"]}}
    )
    refusal = cluster.run("apply", "-f", "-", stdin=manifest, timeout=90)
    assert refusal.returncode != 0 and "Permission denied" in refusal.stdout + refusal.stderr

    runner = (
        pathlib.Path(f"/proc/{cluster.child('files/alice')['pid']}/stat").read_text().split()[3]
    )
    descriptors = pathlib.Path(f"/proc/{runner}/fd")
    (root,) = {each.name for each in descriptors.iterdir() if os.readlink(each) == "/"}
    for number in range(3, int(root) + 4):
        job = spy | {
            "name": f"job{number}",
            "restart": "temporary",
            "cwd": f"/proc/self/fd/{number}",
        }
        cluster.put(job | {"command": ["true"]}, wait=None)
        assert "working directory" in cluster.wait_state(job["name"], "failed")["reason"]


def test_a_key_keeps_its_account_when_the_nodes_file_is_replaced(cluster):
    go_public(cluster)
    name = shell(cluster, "files/alice", "id -un")
    assert shell(cluster, "files/alice", "umask") == "0022"
    for file, line in (("passwd", "new:x:4321:4321::/:/bin/sh\n"), ("group", "new:x:4321:\n")):
        pathlib.Path("/etc/draft").write_text(pathlib.Path("/etc", file).read_text() + line)
        os.rename("/etc/draft", f"/etc/{file}")
    script = "id -un; id -gn; id -un 4321"
    wait_until(
        "both are known",
        lambda: shell(cluster, "files/alice", script).split() == [name, name, "new"],
    )
