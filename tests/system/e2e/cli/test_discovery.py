"""brood dns (queried with dig) and brood template: over TLS with a read-only token, and while the
servers are down."""

import os
import pathlib
import re
import signal
import socket
import struct
import subprocess
import sys
import time

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import call, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program

MANY = 30  # their SRV records do not fit 512 bytes


def read_token(cluster, scope):
    done = cluster.run("token", "create", f"reader-{len(cluster.programs)}", "--read", scope)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def reader(cluster, name, *arguments, scope="all"):
    program = Program(
        cluster, name, [cluster.brood, "--server", cluster.url(), *map(str, arguments)]
    )
    program.environment = dict(cluster.environment, BROOD_TOKEN=read_token(cluster, scope))
    cluster.programs[name] = program
    return program.start()


def replicas(name, count, **fields):
    return {
        "name": name,
        "count": count,
        "command": ["/bin/sleep", "600"],
        "ports": {"http": 0},
        **fields,
    }


class Resolver:
    def __init__(self, cluster, port, scope="all", options=()):
        self.address = ("127.0.0.1", port)
        self.program = reader(
            cluster, f"dns-{port}", "dns", "--listen", f"127.0.0.1:{port}", *options, scope=scope
        )
        wait_until("it listens", lambda: "serving" in self.program.log_text())

    def dig(self, question):
        said = call(
            "dig",
            "-r",
            "@127.0.0.1",
            "-p",
            str(self.address[1]),
            "+tries=1",
            "+time=20",
            *question.split(),
        )
        assert "malformed" not in said and "bad packet" not in said, said
        return said

    def records(self, question):
        return sorted(self.dig("+short " + question).splitlines())

    def expect(self, question, pattern):
        said = self.dig(question)
        assert re.search(pattern, said, re.S), f"{question}: no /{pattern}/ in {said}"


def query(number, name, flags=0x0100):  # recursion desired
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack("!6H", number, flags, 1, 0, 0, 0) + labels + b"\0\0\1\0\1"


def check_transport(resolver):
    with socket.create_connection(resolver.address, 20) as connection, connection.makefile(
        "rb"
    ) as stream:
        for packet in (
            query(1, "many-7.brood"),
            query(2, "web.brood", flags=0x8000),
            b"",
            query(3, "web.brood"),
        ):
            for part in (struct.pack("!H", len(packet)), packet[:5], packet[5:]):
                connection.sendall(part)
        connection.shutdown(socket.SHUT_WR)
        answered = [
            stream.read(int.from_bytes(length, "big"))[1]
            for length in iter(lambda: stream.read(2), b"")
        ]
        assert sorted(answered) == [
            1,
            3,
        ], "pipelined queries are answered after the client's end, and nothing else is"
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(20)
        for number in range(180):  # three watches each, and it has room for 512
            udp.sendto(query(number, f"x{number}.name.brood"), resolver.address)
            assert udp.recv(512)[3] & 15 == 3, "NXDOMAIN for more names than it can follow"


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=1, lease_ms=30000)
def test_dns_resolves_ready_children_and_serves_its_cache_during_an_outage(cluster):
    cluster.apply(
        [
            replicas("web", 2, groups=["web"]),
            replicas("many", MANY, groups=["crowd"]),
            replicas("slow", 1, groups=["web"], ready={"type": "notify", "timeout_ms": 600000}),
        ]
    )
    for name, address in (
        ("six", "2001:db8::1"),
        ("outside", "localhost"),
        ("alias", "outside.brood"),
        ("a.b", "192.0.2.1"),
    ):
        cluster.api(
            "PUT",
            f"/v1/names/{name}",
            {"address": address, "ports": {"sql": 5432}, "ttl_ms": 600000},
            201,
        )
    resolver = Resolver(cluster, cluster.port + 53)
    cluster.wait_all_running(2 + MANY)

    def services(*names):
        return sorted(
            f"1 1 {cluster.child(name)['ports']['http']} {name}.7f000001.addr.brood."
            for name in names
        )

    for question, wanted in (
        ("web.brood", ["127.0.0.1"]),
        ("crowd.brood", ["127.0.0.1"]),
        ("web-0.name.brood +tcp", ["127.0.0.1"]),
        ("a.b.brood", ["192.0.2.1"]),
        ("six.brood AAAA", ["2001:db8::1"]),
        ("outside.brood", ["127.0.0.1"]),
        ("alias.brood", ["127.0.0.1"]),
        ("_http._tcp.web.group.brood SRV", services("web-0", "web-1")),
        ("_http._tcp.web.name.brood SRV", services("web-0", "web-1")),
        ("outside.brood SRV", ["1 1 5432 outside.7f000001.addr.brood."]),
        ("six.brood SRV", ["1 1 5432 six.20010db8000000000000000000000001.addr.brood."]),
    ):
        assert resolver.records(question) == wanted, question
    empty = r"NOERROR.*ANSWER: 0.*\s1\s+IN\s+SOA"
    for question, pattern in (
        ("WeB.bRood", r"flags: qr aa.*\nWeB.bRood.\s+15\s+IN\s+A"),
        ("web.brood SRV", r"ADDITIONAL SECTION.*web-1.7f000001.addr.brood."),
        ("web.brood AAAA", empty),
        ("slow.brood", empty),
        ("_tcp.web.brood", empty),
        ("group.brood", empty),
        ("_no._tcp.web.brood SRV", empty),
        ("crowd.name.brood", "NXDOMAIN.*SOA"),
        ("example.com", "REFUSED"),
        ("web.brood +edns=1 +noednsneg", "BADVERS"),
        ("web.brood +opcode=update", "NOTIMP"),
        ("+header-only", "FORMERR"),
        ("many.brood SRV +noedns +ignore", r"aa tc.*rcvd: (4..|50.|51[012])\n"),
        ("many.brood SRV +noedns", f"ANSWER: {MANY},.*TCP"),
        ("many.brood SRV +bufsize=1500", f"ANSWER: {MANY}, AUTHORITY: 0, ADDITIONAL: 1\n.*UDP"),
        ("many.brood SRV +bufsize=4096", f"ADDITIONAL: {MANY + 1}\n.*UDP"),
    ):
        resolver.expect(question, pattern)
    narrow = Resolver(cluster, cluster.port + 54, "group:web")
    assert narrow.records("web.brood SRV") == services(
        "web-0", "web-1"
    ), "with a token for one group"
    narrow.expect("web-0.name.brood", "ANSWER: 1")
    narrow.expect("many-0.brood", "REFUSED")
    narrow.expect("many.name.brood", "REFUSED")
    narrow.expect("many.group.brood", "REFUSED")
    check_transport(resolver)

    left = services("web-0")
    resolver.expect("web.brood SRV", "ANSWER: 2")
    cluster.server(1).end()  # the only one that it was told of
    wait_until("web-1 is stopped", lambda: cluster.api("POST", "/v1/children/web-1/stop", server=2))
    wait_until(
        "DNS follows through another server",
        lambda: resolver.records("web.brood SRV") == left,
        every=0.1,
    )
    cluster.server(2).end()
    cluster.server(3).end()
    resolver.expect("never-asked.brood", "SERVFAIL")
    assert resolver.records("web.brood SRV") == left, "without servers"
    cluster.start()
    cluster.api("POST", "/v1/children/web-1/start")
    wait_until("DNS follows again", lambda: len(resolver.records("web.brood SRV")) == 2, every=0.1)
    assert resolver.program.stop() == 0, "its exit code"


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
@pytest.mark.sanitized
def test_the_dns_cache_expires_by_max_stale_and_survives_a_query_flood(cluster):
    cluster.apply([replicas("front", 1, groups=["web"])])
    cluster.wait_all_running(1)
    flooded = Resolver(cluster, cluster.port + 53)
    strict = Resolver(cluster, cluster.port + 54, options=("--max-stale", "1ms"))
    for resolver in (flooded, strict):
        resolver.expect("web.brood", "ANSWER: 1")
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(20)
        for burst in range(6):
            for number in range(100):
                udp.sendto(query(number, f"x{burst}-{number}.brood"), flooded.address)
            for _ in range(100):
                udp.recv(512)
    cluster.server(1).end()
    flooded.expect("web.brood", "ANSWER: 1")
    wait_until("the stale answer goes", lambda: "SERVFAIL" in strict.dig("web.brood"))
    cluster.start()
    wait_until("it answers again", lambda: strict.records("web.brood") == ["127.0.0.1"])


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2, lease_ms=SHORT_LEASE_MS)
def test_dns_and_templates_keep_their_view_through_an_outage(cluster):
    cluster.apply([replicas("web", 2)])
    cluster.wait_all_running(2)
    source, file = (pathlib.Path(cluster.directory, name) for name in ("in", "out"))
    source.write_text("{{#group web}}{{name}} {{/group}}")
    resolver = Resolver(cluster, cluster.port + 53)
    reader(cluster, "template", "template", source, file)
    wait_until("it is written", lambda: file.read_text() == "web-0 web-1 ")
    services, written = resolver.records("web.brood SRV"), file.stat().st_mtime_ns
    assert len(services) == 2

    def unchanged():
        assert resolver.records("web.brood SRV") == services
        assert file.stat().st_mtime_ns == written

    cluster.server(1).end()
    end = time.monotonic() + 1.5 * cluster.lease_ms / 1000
    while time.monotonic() < end:
        unchanged()
        time.sleep(0.2)
    cluster.start()
    cluster.wait_settled()
    unchanged()
    cluster.api("POST", "/v1/children/web-1/stop")
    wait_until("it follows again", lambda: file.read_text() == "web-0 ")


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
def test_dns_has_no_gap_while_a_child_or_a_single_replica_is_replaced_with_start_first(cluster):
    def release(version):
        fields = {
            "env": {"V": version},
            "ready": {"stable_ms": 300},
            "update": {"start_first": True},
        }
        child = {"name": "plain", "command": ["/bin/sleep", "600"], **fields}
        entries = [child, replicas("web", 1, **fields)]
        made = cluster.apply(entries, update={"stable_ms": 0, "max_parallel": 0})
        return lambda: (
            cluster.api("GET", f"/v1/rollouts/{made['rollout']}")["state"] == "succeeded"
        )

    def resolve_both():
        gaps.extend(name for name in ("plain", "web") if not resolver.records(f"{name}.brood"))
        return True

    wait_until("the first release has succeeded", release("1"))
    resolver, gaps = Resolver(cluster, cluster.port + 53), []
    succeeded = release("2")
    wait_until("the second one has too", lambda: resolve_both() and succeeded())
    assert gaps == [], "names that had no address for a moment"


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
def test_a_child_has_its_name_without_being_ready_and_in_an_outage(cluster):
    cluster.put({"name": "db", "command": ["sleep", "600"], "files": "local"})
    cluster.api("POST", "/v1/children/db/stop?wait")
    cluster.api("PUT", "/v1/names/user.name", {"address": "127.0.0.1", "ttl_ms": 600000}, 201)
    cluster.apply([replicas("web", 1, groups=["front"])])
    cluster.apply([replicas("peer", 1, ready={"type": "notify", "timeout_ms": 600000})])
    cluster.wait_all_running(1)
    cluster.wait_state("peer-0", "starting")
    asked, unasked = (Resolver(cluster, cluster.port + offset) for offset in (53, 54))

    def check(resolver):
        for name in ("db", "peer-0", "web", "front", "user.name"):
            assert resolver.records(f"{name}.brood") == ["127.0.0.1"], name
        resolver.expect("peer.brood", "NOERROR.*ANSWER: 0")

    check(asked)
    wait_until("it has all names", lambda: "copied 4 names" in unasked.program.log_text())
    cluster.server(1).end()
    check(unasked)


ANNOUNCER = """
import os, signal, socket
def notify(text):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as to:
        to.sendto(text, os.environ["NOTIFY_SOCKET"])
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
for text in (b"READY=1", b"STOPPING=1"):
    notify(text)
    signal.sigwait([signal.SIGUSR1])
"""


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
def test_a_child_that_announces_its_stop_leaves_its_service_and_keeps_its_own_name(cluster):
    command = [sys.executable, "-c", ANNOUNCER]
    cluster.apply([replicas("web", 1, command=command, ready={"type": "notify"})])
    pid = cluster.wait_all_running(1)[0]["pid"]
    resolver = Resolver(cluster, cluster.port + 53)
    assert resolver.records("web.brood") == ["127.0.0.1"], "while it runs"
    os.kill(pid, signal.SIGUSR1)
    wait_until("it has left", lambda: not resolver.records("web.brood"))
    assert "STOPPING=1" in cluster.wait_state("web-0", "stopping")["reason"], "its reason"
    assert resolver.records("web-0.brood") == ["127.0.0.1"], "its own name"
    assert resolver.records("web-0.name.brood") == ["127.0.0.1"], "with the suffix"
    os.kill(pid, signal.SIGUSR1)
    wait_until("its successor is there", lambda: resolver.records("web.brood"))


HAPROXY = """
global
    stats socket ipv4@127.0.0.1:{admin}
resolvers brood
    nameserver local 127.0.0.1:{dns}
    timeout resolve 100ms
backend web
    server-template web 8 _http._tcp.web.brood resolvers brood init-addr none
"""


@pytest.mark.needs("/usr/sbin/haproxy")
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
def test_haproxy_uses_all_replicas_that_share_an_address(cluster):
    cluster.apply([replicas("web", 3)])
    cluster.wait_all_running(3)
    dns, admin = cluster.port + 53, cluster.port + 54
    Resolver(cluster, dns)
    config = pathlib.Path(cluster.directory, "haproxy.cfg")
    config.write_text(HAPROXY.format(dns=dns, admin=admin), "ascii")

    def count_servers():
        with socket.create_connection(("127.0.0.1", admin)) as connection:
            connection.sendall(b"show servers state\n")
            return connection.makefile().read().count(" 127.0.0.1 2 ")  # 2 means running

    with subprocess.Popen(["/usr/sbin/haproxy", "-q", "-f", config]) as haproxy:
        try:
            wait_until("HAProxy has three servers", lambda: count_servers() == 3)
        finally:
            haproxy.kill()


TEMPLATE = """{{{{
  {{#group web}}
{{name}}@{{ node }} {{meta.weight|1}}
  {{else}}
nobody
  {{/group}}
{{#name six}}{{host}}:{{ports.sql}}{{meta.empty|}}{{/name}}
"""


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
def test_a_template_is_rewritten_when_members_change_and_its_reader_is_told(cluster):
    source, file, copy, pid, gate = (
        pathlib.Path(cluster.directory, name) for name in ("in", "out", "copy", "pid", "gate")
    )
    for text, sentence in (
        ("a\n{{#group web}}", "line 2: the section is not closed"),
        ("{{#name a}}{{adress}}", "the fields are"),
        ("{{name}}", "must be inside a section"),
        ("{{#group a}}{{/name}}", "does not match an open section"),
    ):
        source.write_text(text)
        done = cluster.run("template", str(source))
        assert done.returncode == 2 and sentence in done.stderr, f"{text}: {done.stderr}"
    source.write_text(TEMPLATE)
    cluster.api(
        "PUT",
        "/v1/names/six",
        {"address": "2001:db8::1", "ports": {"sql": 5432}, "meta": {"empty": ""}, "ttl_ms": 600000},
        201,
    )

    def text_with(*lines):
        return "\n".join(["{{", *lines, "[2001:db8::1]:5432", ""])

    def told(*lines):
        wait_until(f"the command has seen {lines}", lambda: copy.read_text() == text_with(*lines))

    assert cluster.run("template", str(source)).stdout == text_with("nobody"), "printed once"
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as proxy:
        pid.write_text(f"{proxy.pid}\n")
        cluster.run(
            "template",
            str(source),
            str(file),
            "--once",
            "--pid-file",
            str(pid),
            "--signal",
            "SIGTERM",
        )
        assert proxy.wait(10) == -15, "the signal"
    file.chmod(0o640)
    writer = reader(
        cluster,
        "template",
        "template",
        source,
        file,
        "--interval",
        "50ms",
        "--",
        "sh",
        "-c",
        f"test -e {gate} && cp {file} {copy}",
    )
    wait_until("the command fails", lambda: "; retrying" in writer.log_text())
    gate.touch()
    told("nobody")
    with file.open() as opened:
        cluster.apply(
            [
                replicas("web", 2, meta={"weight": "5"}),
                replicas("odd", 1, groups=["web"], meta={"weight": "1; root /"}),
            ]
        )
        told("web-0@n1 5", "web-1@n1 5")
        assert opened.read() == text_with("nobody"), "who had the old file open reads all of it"
    wait_until("the odd member is named", lambda: "'odd-0' is omitted" in writer.log_text())
    assert file.stat().st_mode & 0o777 == 0o640

    writes = writer.log_text().count("wrote")
    cluster.server(1).end()
    assert (
        cluster.run("template", str(source), str(file), "--once", "--timeout", "300ms").returncode
        == 8
    ), "--once without servers"
    cluster.start()
    cluster.api("POST", "/v1/children/web-0/stop")
    told("web-1@n1 5")
    assert writer.log_text().count("wrote") == writes + 1, "the outage itself changed nothing"
    cluster.api("DELETE", "/v1/services/web", status=202)
    told("nobody")
    assert writer.stop() == 0, "its exit code"


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=1, lease_ms=30000)
def test_a_template_is_checked_written_through_a_link_and_read_again_on_sighup(cluster):
    source, link, file, runs = (
        pathlib.Path(cluster.directory, name) for name in ("in", "link", "out", "runs")
    )
    link.symlink_to("out")
    check = ("--check", "grep -qv refused")

    def once(text, *options):
        source.write_text(text)
        return cluster.run("template", str(source), str(link), "--once", *options)

    done = once("good{{#group wbe}}{{/group}}", *check)
    assert done.returncode == 0 and "group 'wbe' not found" in done.stderr, done.stderr
    done = once("refused", *check, "--", "touch", str(runs))
    assert (done.returncode, file.read_text(), runs.exists()) == (1, "good", False), "refused"
    assert once("good", "--", "false").returncode == 1, "the command runs without a change"
    assert once("good", "--check", "false").returncode == 1, "and so does the check"
    assert cluster.run("template", str(file), str(link)).returncode == 2, "its own template"

    def written(text):
        wait_until(f"it writes {text}", lambda: file.read_text() == text)

    def hang_up(text, logged):
        source.write_text(text)
        writer.process.send_signal(signal.SIGHUP)
        wait_until(f"it logs {logged}", lambda: logged in writer.log_text())

    source.write_text("{{#services}}{{#members}}{{name}}{{/members}}{{separator}},{{/services}}.")
    writer = reader(cluster, "template", "template", source, link, "--interval", "50ms", *check)
    written(".")
    hang_up("{{#services}}", "keeping the previous template")
    cluster.apply([replicas("api", 1), replicas("web", 1)])
    written("api-0,web-0.")
    hang_up("refused", "is unchanged")
    assert file.read_text() == "api-0,web-0.", "the file after a failed check"
    hang_up("{{#services}}{{service}} {{/services}}", "reloaded")
    cluster.api("DELETE", "/v1/services/api", status=202)
    written("web ")
    assert writer.stop() == 0, "its exit code"
    assert link.is_symlink(), "the link is kept"
    assert list(file.parent.glob("*.part-*")) == [], "temporary files"
