"""Where isolated keys can connect to (docs/guides/isolation.md#network). The test's own namespace
has the hosts: OUTSIDE in the nodes' private network, and INTERNET."""

import json
import pathlib
import socket

import pytest

from tests.lib import images, tenants
from tests.lib.harness import assert_stays, call, wait_until
from tests.system.partitions.machines import NET
from tests.system.partitions.test_tenants import (
    INTERNET,
    OUTSIDE,
    PROXY_PORT,
    RUN,
    TenantMachines,
    attempt,
    deploy,
    go_public,
    run,
    serves,
    shell,
)

pytestmark = [
    pytest.mark.cluster(kind=TenantMachines, servers=1, agents=2, lease_ms=None),
    pytest.mark.timeout(240),
]

# Answers queries for IPv4 addresses with INTERNET, by UDP and TCP, at the addresses in argv.
NAME_SERVER = f"""
import socket, sys, threading
def answer(query):
    question = query[12 : query.index(0, 12) + 5]
    record = bytes.fromhex("c00c000100010000003c0004") + socket.inet_aton("{INTERNET}")
    count = question[-3] == 1
    return query[:2] + bytes([0x81, 0x80, 0, 1, 0, count, 0, 0, 0, 0]) + question + record * count
def by_udp(server):
    while True:
        query, client = server.recvfrom(512)
        server.sendto(answer(query), client)
def by_tcp(server):
    server.listen()
    while True:
        with server.accept()[0] as client, client.makefile("rb") as stream:
            while size := stream.read(2):
                reply = answer(stream.read(int.from_bytes(size, "big")))
                client.sendall(len(reply).to_bytes(2, "big") + reply)
for host in sys.argv[1:]:
    for kind, serve in ((socket.SOCK_DGRAM, by_udp), (socket.SOCK_STREAM, by_tcp)):
        server = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind)
        server.bind((host, 53))
        threading.Thread(target=serve, args=[server]).start()
print("listening", flush=True)
"""


def reaches(cluster, host, port, child="files/alice"):
    """A refusal must be prompt."""
    done = attempt(cluster, child, tenants.connect(host, port))
    assert "timed out" not in done.stderr
    return done.returncode == 0


def allow(cluster, *rules, **fields):
    deploy(cluster, tenants.FILE_SERVER, isolation={"allow": rules}, **fields)
    assert serves(cluster, "alice")


def listen_on(cluster, node, name, host, port):
    script = tenants.python(f"s = socket.create_server(('{host}', {port}))", "libc.pause()")
    deploy(cluster, {"name": name, "command": ["/bin/sh", "-c", f"exec {script}"]}, node)
    probe = ["nsenter", f"--net=/run/netns/{node}", "ss", "-Hltn", f"sport = {port}"]
    wait_until("it listens", lambda: call(*probe))


def refusals(cluster):
    return [
        line for line in run(cluster, "logs", "files/alice").splitlines() if "refused a" in line
    ]


def gateways(cluster):
    def name(pid):
        try:
            return pathlib.Path(f"/proc/{pid}/comm").read_text().strip()
        except OSError:
            return None

    return [pid for pid in cluster.members("n1") if name(pid) == "brood-gateway"]


def add_ip6():
    call("ip", "address", "add", "fd00:77::fe/64", "dev", "br0", "nodad")
    links = json.loads(call("ip", "-j", "-n", "n1", "link"))
    (device,) = {each["ifname"] for each in links} - {"lo"}
    call("ip", "-n", "n1", "address", "add", "fd00:77::1/64", "dev", device, "nodad")
    call("ip", "-n", "n1", "route", "add", "default", "via", "fd00:77::fe")


def test_private_networks_are_open_only_by_range_and_port(cluster):
    own, other = cluster.host("n1"), cluster.host("n2")
    call("ip", "address", "add", f"{tenants.METADATA_ADDRESS}/32", "dev", "br0")
    call("ip", "-n", "n1", "route", "add", tenants.METADATA_ADDRESS, "via", OUTSIDE)
    listen_on(cluster, "n1", "near", "0.0.0.0", 5001)
    listen_on(cluster, "n2", "far", "0.0.0.0", 5001)
    targets = {
        "internet": (INTERNET, 5001),
        "database": (OUTSIDE, 5001),
        "other port": (OUTSIDE, 5002),
        "own node": (own, 5001),
        "other node": (other, 5001),
        "loopback": ("127.0.0.1", 5001),
        "metadata": (tenants.METADATA_ADDRESS, 5001),
    }

    def reached():
        return {name for name, target in targets.items() if reaches(cluster, *target)}

    with socket.create_server(("", 5001)), socket.create_server(("", 5002)):
        go_public(cluster)
        assert reached() == {"internet"}
        allow(cluster, f"{NET}.0/24:5001")
        assert reached() == {"internet", "database", "own node", "other node"}
        allow(cluster, "0.0.0.0/0")
        assert reached() == {"internet", "database", "other port", "other node"}
        run(cluster, "cluster", "set", "--node-networks", f"{NET}.96/28")
        assert reached() == {"internet", "database", "other port"}
        # With a published port, the node's address is also one of the child's.
        published = {"ports": {"http": 0, "other": 0}}
        allow(cluster, "0.0.0.0/0:5001", **published)
        assert reached() == {"internet", "database", "own node", "other node"}
        deploy(
            cluster, tenants.FILE_SERVER, isolation={"network": "none", "allow": ["127.0.0.1:5001"]}
        )
        assert serves(cluster, "alice") and reached() == {"loopback"}


def test_a_translator_does_not_lead_into_a_private_network(cluster):
    add_ip6()
    public, private = f"64:ff9b::{INTERNET}", f"64:ff9b::{OUTSIDE}"
    for address in (public, private):
        call("ip", "address", "add", address, "dev", "br0", "nodad")
    with socket.create_server(("", 5001), family=socket.AF_INET6):
        go_public(cluster)
        assert reaches(cluster, public, 5001) and not reaches(cluster, private, 5001)
        allow(cluster, OUTSIDE)
        assert reaches(cluster, private, 5001)


def test_the_log_names_the_first_refused_destinations_once(cluster):
    go_public(cluster)
    for _ in range(2):
        assert not reaches(cluster, OUTSIDE, 5432)
    assert not reaches(cluster, cluster.host("n1"), PROXY_PORT)
    scan = f"[socket.socket().connect_ex(('{OUTSIDE}', port)) for port in range(1, 100)]"
    shell(cluster, "files/alice", tenants.python(scan))
    wait_until("the limit is reached", lambda: len(refusals(cluster)) >= 16)
    lines = refusals(cluster)
    assert len(lines) == 16
    assert f"private network; to open it, add \"{OUTSIDE}:5432\" to 'isolation.allow'" in lines[0]
    assert f"{cluster.host('n1')}:{PROXY_PORT}, which is a node" in lines[1]


class WithPublicNode(TenantMachines):
    def new_agent(self, node):
        agent = super().new_agent(node)
        if node == "n2":
            agent.flags += ["--advertise", INTERNET]
        return agent


@pytest.mark.cluster(kind=WithPublicNode, servers=1, agents=2, lease_ms=None)
def test_only_the_operator_closes_a_public_address(cluster):
    def warnings():
        problems = cluster.api("GET", "/v1/problems?severity=warning")["items"]
        return [json.dumps(each) for each in problems if each["code"] == "public_nodes"]

    assert warnings() == []
    with socket.create_server((INTERNET, 5001)):
        go_public(cluster)
        pid = cluster.child("files/alice")["pid"]
        assert reaches(cluster, INTERNET, 5001)
        (warning,) = warnings()
        assert INTERNET in warning and "--node-networks" in warning

        # As many ranges as there can be.
        ranges = [f"2001:db8:1111:2222:3333:4444:5555:{n:x}/128" for n in range(255)]
        ranges.append(f"{INTERNET}/32")
        assert INTERNET in run(cluster, "cluster", "set", "--node-networks", ",".join(ranges))
        assert not reaches(cluster, INTERNET, 5001) and warnings() == []
        for invalid in ([*ranges, "10.0.0.1"], ["10.0.0.1/8"], ["10.0.0.1:80"], ["10.0.0.1\n"]):
            problem = cluster.api("PATCH", "/v1/cluster", {"node_networks": invalid}, status=400)
            assert problem["field"].startswith("/node_networks")
        run(cluster, "cluster", "set", "--node-networks", "")
        assert reaches(cluster, INTERNET, 5001)
        assert cluster.child("files/alice")["pid"] == pid

        # The node cannot write the list, so it must not go on with the old one.
        draft = cluster.home("n1") / "agent/outbound.draft"
        (draft / "obstacle").mkdir(parents=True)
        run(cluster, "cluster", "set", "--node-networks", INTERNET)
        script = tenants.python(f"socket.create_connection(('{INTERNET}', 5001), 1)")
        assert attempt(cluster, "files/alice", script).returncode != 0
        run(cluster, "cluster", "set", "--node-networks", "")
        (draft / "obstacle").rmdir()
        draft.rmdir()
        wait_until("it connects", lambda: attempt(cluster, "files/alice", script).returncode == 0)


@pytest.mark.cluster(kind=TenantMachines, servers=2, agents=1, lease_ms=None)
def test_a_child_with_api_reaches_exactly_the_current_servers(cluster):
    host, port = cluster.address(2).split(":")
    go_public(cluster, api={"read": "all"})
    assert "files" in shell(cluster, "files/alice", "brood ls")
    assert reaches(cluster, host, port)
    with socket.create_server((OUTSIDE, int(port))):
        assert not reaches(cluster, OUTSIDE, port)
    assert "No route" in attempt(cluster, "files/alice", tenants.connect(host, 1)).stderr
    run(cluster, "machine", "rm", "s2")
    wait_until(
        "the filter refuses the former server",
        lambda: "No route" in attempt(cluster, "files/alice", tenants.connect(host, port)).stderr,
        60,
    )
    assert "files" in shell(cluster, "files/alice", "brood ls")


def test_names_resolve_wherever_the_nodes_name_servers_are(cluster):
    add_ip6()
    near = ["127.0.0.53", "::1", cluster.host("n1")]
    far = ["169.254.169.253", "172.31.0.2", "fd00:ec2::253"]
    for address in far:
        call("ip", "-n", "n2", "address", "add", address, "dev", "lo")
    links = json.loads(call("ip", "-j", "-n", "n2", "link"))
    (device,) = {each["ifname"] for each in links} - {"lo"}
    call("ip", "-n", "n2", "address", "add", "fd00:77::2/64", "dev", device, "nodad")
    for address in far:
        router = "fd00:77::2" if ":" in address else cluster.host("n2")
        call("ip", "-n", "n1", "route", "add", address, "via", router)
    for node, hosts in (("n1", near), ("n2", far)):
        command = ["/usr/bin/python3", "-Sc", NAME_SERVER, *hosts]
        deploy(cluster, {"name": f"dns-{node}", "user": "root", "command": command}, node)
        wait_until("it listens", lambda n=node: "listening" in run(cluster, "logs", f"dns-{n}"))
    go_public(cluster)

    lists = [[each] for each in near + far]
    lists += [[OUTSIDE, "127.0.0.53"], ["127.0.0.1", OUTSIDE, "169.254.169.253"]]
    for number, servers in enumerate(lists):
        text = "".join(f"nameserver {each}\n" for each in servers)
        pathlib.Path(RUN, "resolv.conf").write_text(text + "options timeout:1\n")
        assert serves(cluster, f"key{number}")
        resolve = tenants.python("print(socket.gethostbyname('example.test'))")
        for options in ("", "use-vc"):
            found = shell(cluster, f"files/key{number}", f"RES_OPTIONS={options} {resolve}")
            assert found == INTERNET, (servers, options)
    assert not reaches(cluster, "169.254.169.253", 53)


@pytest.mark.needs("busybox")
def test_an_image_resolves_names_and_reaches_the_internet(cluster):
    command = ["/usr/bin/python3", "-Sc", NAME_SERVER, "127.0.0.53"]
    deploy(cluster, {"name": "dns", "user": "root", "command": command})
    wait_until("it listens", lambda: "listening" in run(cluster, "logs", "dns"))
    pathlib.Path(RUN, "resolv.conf").write_text("nameserver 127.0.0.53\n")
    layout = images.busybox_image(pathlib.Path(cluster.directory, "image"))
    deploy(cluster, {"name": "boxed", "image": str(layout), "command": "sleep 1000"})
    with socket.create_server((INTERNET, 5001)) as server:
        server.settimeout(30)
        shell(cluster, "boxed", "nc example.test 5001 -e echo hello")
        with server.accept()[0] as client:
            assert client.recv(5) == b"hello"


def test_an_idle_key_has_no_gateway_and_loses_no_packet(cluster):
    add_ip6()
    go_public(cluster)
    assert gateways(cluster) == []
    # Nobody answers this query, and libslirp would wait for minutes.
    attempt(cluster, "files/alice", "RES_OPTIONS='timeout:1 attempts:1' getent hosts example.test")
    assert not reaches(cluster, OUTSIDE, 5432)
    with socket.create_server((INTERNET, 5001)) as server:
        hold = tenants.python(
            f"s = socket.create_connection(('{INTERNET}', 5001))",
            "os.fork() or (os.setsid(), os.closerange(0, 3), s.sendall(s.recv(1)))",
        )
        deploy(
            cluster,
            {"name": "holder", "command": ["sh", "-c", f"{hold}; exec sleep 600"]},
            isolation=True,
        )
        with server.accept()[0] as held:
            assert len(gateways(cluster)) == 2
            wait_until("alice's gateway exits", lambda: len(gateways(cluster)) == 1, 40)
            assert_stays("a silent connection keeps its own", lambda: len(gateways(cluster)), 12, 1)
            held.sendall(b"x")
            assert held.recv(1) == b"x"
    assert not reaches(cluster, OUTSIDE, 5432)
    wait_until("both exit", lambda: gateways(cluster) == [], 40)
    assert len(refusals(cluster)) == 1

    with socket.socket(type=socket.SOCK_DGRAM) as server:
        server.bind((INTERNET, 5001))
        server.settimeout(30)
        send = f"[s.sendto(bytes([n]), ('{INTERNET}', 5001)) for n in range(20)]"
        shell(cluster, "files/alice", tenants.python("s = socket.socket(type=2)", send))
        assert [server.recv(1)[0] for _ in range(20)] == list(range(20))
