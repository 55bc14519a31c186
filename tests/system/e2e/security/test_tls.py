"""TLS on the HTTP ports: peer identity, invalid certificates, what is visible on the network, and
replacing all certificates under load."""

import contextlib
import http.client
import json
import os
import pathlib
import re
import signal
import socket
import ssl
import subprocess
import threading
import time

import pytest

from tests.lib.harness import call, free_port, isolate_mounts, remark, skip_part, wait_until
from tests.lib.own_pki import Authority, OwnPkiCluster
from tests.lib.programs import NOWHERE, Program, Server, connect, send_request

YEAR_S = 366 * 86400
LOGS = "/v1/children/nobody/logs"


def dial(address):
    host, _, port = address.rpartition(":")
    return socket.create_connection((host, int(port)), timeout=60)


def https(address, context):
    return http.client.HTTPSConnection(address, timeout=60, context=context)


def expect_answer(connection, path, status, words="", method="GET", **headers):
    answer = send_request(
        connection,
        method,
        path,
        headers={name.replace("_", "-"): value for name, value in headers.items()},
    )
    assert (
        answer.status == status and words in answer.text
    ), f"{method} {path} {headers}: expected {status} '{words}', got {answer}"


def expect_refused(cluster, words, *arguments, wrapper=()):
    done = subprocess.run(
        [*wrapper, cluster.brood, *arguments],
        capture_output=True,
        text=True,
        timeout=30 * cluster.slow,
        check=False,
    )
    assert (
        done.returncode > 0 and words in done.stderr and done.stderr.count("\n") == 1
    ), f"{arguments}: expected one line with '{words}', got {done.returncode} {done.stderr!r}"


def shifted(cluster, seconds):
    """A command that runs its arguments with the time of day off by so much."""
    step = pathlib.Path(cluster.directory, "step")
    step.write_text(str(seconds))
    return [
        "env",
        f"LD_PRELOAD={cluster.build}/tests/system/partitions/clock.so",
        f"BROOD_CLOCK_STEP={step}",
        "ASAN_OPTIONS=verify_asan_link_order=0",
    ]


def issue_shifted(cluster, seconds, name):
    """A client's certificate for one day, which begins so many seconds from now."""
    call(
        *shifted(cluster, seconds),
        cluster.brood,
        "tls",
        "cert",
        "--dir",
        cluster.authority.directory,
        "--client",
        name,
        "--days",
        "1",
    )
    return cluster.authority.files("client", name)


def issue_by_openssl(cluster, curve, usage):
    """A certificate for server 1, and its key."""
    files = [os.path.join(cluster.directory, f"{curve}.{kind}") for kind in ("pem", "key")]
    call(
        *f"openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:{curve}".split(),
        *("-subj", "/CN=server-1.brood", "-out", files[0], "-keyout", files[1]),
        *("-CA", cluster.authority.ca, "-CAkey", f"{cluster.authority.directory}/ca.key"),
        *("-addext", "subjectAltName=DNS:server-1.brood,IP:127.0.0.1"),
        *("-addext", "basicConstraints=CA:FALSE", "-addext", f"keyUsage={usage}"),
    )
    return files


def agent_address(cluster, node):
    return re.findall(r" http=(\S+)", cluster.programs[f"agent-{node}"].log_text())[-1]


def cpu_s(program):
    fields = (
        pathlib.Path(f"/proc/{program.process.pid}/stat").read_text().rpartition(")")[2].split()
    )
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def check_protocol(cluster):
    for address in (cluster.address(), agent_address(cluster, "n1")):
        answer = send_request(
            http.client.HTTPConnection(address, timeout=60),
            "PUT",
            "/v1/children/plain",
            {"pad": "x" * 100000},
        )
        assert answer.status == 400 and "https://" in answer.json["detail"], f"plain HTTP: {answer}"
    expect_refused(cluster, "requires TLS", "-s", f"http://{cluster.address()}", "ps")
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context, session = cluster.authority.context(), None
        context.maximum_version = version
        for resumed in (False, True):
            with context.wrap_socket(
                dial(cluster.address()), server_hostname="localhost", session=session
            ) as stream:
                stream.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
                assert stream.recv(1000).startswith(
                    b"HTTP/1.1 200"
                ), f"no answer with {version.name}"
                assert stream.session_reused == resumed, f"resumption with {version.name}"
                session = stream.session
    for version, code in (("-tls1_1", 1), ("-tls1_2", 0)):
        done = subprocess.run(
            [
                "openssl",
                "s_client",
                version,
                "-cipher",
                "ALL:@SECLEVEL=0",
                "-connect",
                cluster.address(),
            ],
            input=b"",
            capture_output=True,
            check=False,
        )
        assert done.returncode == code, f"exit code of s_client {version}"


def check_abandoned_write(cluster):
    """A write whose client has said goodbye before it was read is not done."""
    body = json.dumps({"command": ["/bin/true"], **NOWHERE})
    connection = connect(cluster.address(), 60)
    expect_answer(connection, "/livez", 200)
    cluster.server(1).freeze()
    os.waitid(os.P_PID, cluster.server(1).process.pid, os.WSTOPPED)
    connection.request("PUT", "/v1/children/abandoned", body, connection.usual_headers)
    connection.sock.setblocking(False)
    with contextlib.suppress(ssl.SSLWantReadError):
        connection.sock.unwrap()
    connection.sock.shutdown(socket.SHUT_WR)
    cluster.server(1).thaw()
    connection.sock.settimeout(60)
    connection.sock.recv(1)  # the server has dealt with it
    cluster.api("GET", "/v1/children/abandoned", status=404)


def issue_by_client(cluster):
    """A chain whose first certificate has a correct signature of a client, which is no CA."""
    signer, signer_key = cluster.authority.issue("client", "signer")
    files = [os.path.join(cluster.directory, f"by-client.{kind}") for kind in ("pem", "key")]
    call(
        *"openssl req -x509 -noenc -newkey ec -pkeyopt ec_paramgen_curve:P-256".split(),
        *("-subj", "/CN=server-1.brood", "-out", files[0], "-keyout", files[1]),
        *("-CA", signer, "-CAkey", signer_key),
    )
    with open(files[0], "a", encoding="ascii") as file:
        file.write(pathlib.Path(signer).read_text())
    return files


def check_client_certificates(cluster, foreign):
    authority = cluster.authority
    long_chain = authority.issue("client", "long")
    with open(long_chain[0], "a", encoding="ascii") as file:
        file.write(pathlib.Path(authority.ca).read_text() * 8)
    # The status at a server's /livez, and at an agent's route for logs.
    for files, of_server, of_agent, words in (
        (authority.files("server", 1), 200, 404, ""),
        (authority.files("agent", "n1"), 200, 403, ""),
        ((), 200, 401, ""),
        (authority.issue("client", "server-1"), 200, 403, ""),
        (foreign.issue("server", 1), 401, 401, "not signed by a CA"),
        (issue_shifted(cluster, -YEAR_S, "old"), 401, 401, "has expired: valid from"),
        (issue_shifted(cluster, YEAR_S, "early"), 401, 401, "not valid yet"),
        (issue_by_client(cluster), 401, 401, "violates the signer's constraints"),
        (long_chain, 401, 401, "more than 8"),
    ):
        context = authority.context(*files)
        expect_answer(https(cluster.address(), context), "/livez", of_server, words)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        expect_answer(https(agent_address(cluster, "n1"), context), LOGS, of_agent, words)
        if of_agent in (401, 403):
            expect_answer(
                https(agent_address(cluster, "n1"), context),
                "/v1/messages",
                of_agent,
                words,
                Upgrade="brood-messages/1",
            )


def check_own_files(cluster, foreign):
    authority, data = cluster.authority, os.path.join(cluster.directory, "unused")
    server = ["server", "--id", "1", "--data-dir", data, "--raft", "127.0.0.1:2", "--http"]
    agent = ["agent", "--name", "n1", "--data-dir", data, "--servers", cluster.address()]
    good, key = authority.files("server", 1)
    cut, large = (pathlib.Path(cluster.directory, name) for name in ("cut.pem", "large.pem"))
    cut.write_text(pathlib.Path(good).read_text()[:300])
    large.write_text(pathlib.Path(good).read_text() + "\n" * 2**20)

    backwards = pathlib.Path(cluster.directory, "backwards.pem")
    backwards.write_text(pathlib.Path(authority.ca).read_text() + pathlib.Path(good).read_text())

    def flags(certificate, key):
        return ["--tls-ca", authority.ca, "--tls-cert", certificate, "--tls-key", key]

    for words, files in (
        ("contains no usable certificate", (cut, key)),
        ("is larger than", (large, key)),
        ("contains no usable private key", (good, good)),
        ("does not belong", (good, foreign.files("server", 1)[1])),
        ("wrong order", (backwards, key)),
        ("lacks digitalSignature", issue_by_openssl(cluster, "P-256", "keyAgreement")),
        ("handshake fails", issue_by_openssl(cluster, "P-224", "digitalSignature")),
        ("not signed by a CA", foreign.files("server", 1)),
        ("does not match its id", authority.issue("server", 2)),
        ("does not match its id", authority.issue("agent", "server-1")),
    ):
        expect_refused(cluster, words, *server, "127.0.0.1:1", *flags(*files))
    expect_refused(cluster, "--host 127.0.0.9", *server, "127.0.0.9:1", *flags(good, key))
    expect_refused(cluster, "n1.agent.brood", *agent, *flags(*authority.issue("agent", "n2")))
    for seconds, words in ((YEAR_S, "has expired"), (-YEAR_S, "is not valid yet")):
        expect_refused(
            cluster,
            "the local clock shows",
            *server,
            "127.0.0.1:1",
            *flags(good, key),
            wrapper=shifted(cluster, seconds),
        )
        expect_refused(
            cluster,
            f"{words}: valid from 2",
            "-s",
            cluster.url(),
            "--cacert",
            authority.ca,
            "ps",
            wrapper=shifted(cluster, seconds),
        )
    for more in ([], ["--insecure=false"]):
        expect_refused(cluster, "or --insecure", *server, "192.0.2.1:1", *more)
        expect_refused(cluster, "or --insecure", *agent, "--http", "0.0.0.0:0", *more)
    for words, url, *trust in (
        ["signed by a CA that this system trusts; specify", cluster.url()],
        ["signed by a CA in --cacert", cluster.url(), "--cacert", foreign.ca],
        ["for this host", f"https://other.localhost:{cluster.port}", "--cacert", authority.ca],
    ):
        expect_refused(cluster, f"its certificate is not {words}", "-s", url, *trust, "ps")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        down = f"https://127.0.0.1:{closed.getsockname()[1]}"
        for urls in (f"{cluster.url()},{down}", f"{down},{cluster.url()}"):
            options = ("-s", urls, "--cacert", foreign.ca)
            expect_refused(cluster, "its certificate is not signed", *options, "ps")
            advice = cluster.run(*options, "status").stdout
            assert "check --cacert" in advice, f"the advice of brood status: {advice}"
    for words, *arguments in (
        ("never overwritten", "ca"),
        ("exactly one of", "cert"),
        ("invalid name", "cert", "--agent", "../x"),
        ("requires --server", "cert", "--agent", "n1", "--host", "127.0.0.1"),
        ("are reserved", "cert", "--server", "3", "--host", "server-1.brood"),
    ):
        expect_refused(cluster, words, "tls", *arguments, "--dir", authority.directory)
    assert {
        (file.suffix, file.stat().st_mode & 0o777)
        for file in pathlib.Path(authority.directory).iterdir()
    } == {(".pem", 0o644), (".key", 0o600), (".token", 0o600)}


def check_other_node(cluster):
    """A node with a good certificate claims the name, and then the port, of n1."""
    other = https(
        cluster.address(), cluster.authority.context(*cluster.authority.issue("agent", "n2"))
    )
    for forwarded in ({}, {"X_Brood_Forwarded": "1"}):
        expect_answer(
            other,
            "/v1/agents/n1/assignments",
            403,
            X_Brood_Certificate="n1.agent.brood 00 1 9999999999 0",
            **forwarded,
        )
    cluster.put(
        {
            "name": "lure",
            "command": ["/bin/true"],
            "channel": True,
            "placement": {"require": ["lure == yes"]},
        },
        wait=None,
    )
    registration = {
        "id": "x",
        "boot_id": "x",
        "labels": {"lure": "yes"},
        "http": agent_address(cluster, "n1"),
        "http_key": "A" * 43 + "=",
    }
    session = send_request(other, "PUT", "/v1/agents/n2", registration).json["session"]
    wait_until(
        "the server refuses a port that lacks the registered key",
        lambda: send_request(other, "POST", "/v1/agents/n2/lease", {"session": session})
        and "pinned" in cluster.get("/v1/children/lure/logs").text
        and "Error in the certificate"
        in cluster.request("POST", "/v1/names/lure/call?timeout_ms=300", "1").text,
        every=0.1,
    )


def begin_handshake(cluster, address):
    """A connection whose client is far away: it has said hello, and its second flight has not come
    yet."""
    out, stream = ssl.MemoryBIO(), dial(address)
    with contextlib.suppress(ssl.SSLWantReadError):
        cluster.context.wrap_bio(ssl.MemoryBIO(), out, server_hostname="localhost").do_handshake()
    stream.sendall(out.read())
    assert stream.recv(1), "no answer to a hello"
    return stream


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=1)
@pytest.mark.sanitized
def test_tls_answers_each_bad_certificate_with_its_reason(cluster):
    foreign = Authority(cluster.brood, os.path.join(cluster.directory, "foreign"))
    check_protocol(cluster)
    check_abandoned_write(cluster)
    check_client_certificates(cluster, foreign)
    check_own_files(cluster, foreign)

    waiting = [
        begin_handshake(cluster, address)
        for address in (cluster.address(), agent_address(cluster, "n1"))
    ]
    begun, used = time.monotonic(), cpu_s(cluster.server(1))
    kept = https(
        cluster.address(),
        cluster.authority.context(
            *issue_shifted(cluster, int(3 + 2 * cluster.slow) - 86400, "brief")
        ),
    )
    expect_answer(kept, "/livez", 200)
    assert cluster.problems("error") == {}, "alarms"
    cluster.authority.issue("agent", "n1", "--days", "20")
    cluster.authority.issue("server", 1, "--days", "10")
    wait_until(
        "a certificate expires on an open connection",
        lambda: send_request(kept, "GET", "/livez").status == 401,
        every=0.2,
    )
    assert cpu_s(cluster.server(1)) - used < 0.25 * (
        time.monotonic() - begun
    ), "the server is busy while it waits for a handshake"
    wait_until(
        "both ends are alarms",
        lambda: set(cluster.problems("error"))
        == {"certificate_expires", "agent_certificate_expires"},
        every=0.1,
    )
    expiries = cluster.server(1).metrics(
        "brood_certificate_expiry_timestamp_seconds",
        "brood_agent_certificate_expiry_timestamp_seconds",
    )
    assert [round((at - time.time()) / 86400) for at in expiries] == [10, 20], "days left"

    check_other_node(cluster)

    os.truncate(cluster.authority.files("server", 1)[0], 300)
    wait_until(
        "a cut file is refused",
        lambda: "contains no usable certificate"
        in cluster.problems("error").get("credentials_refused", "")
        and re.search(
            "previous credentials.*contains no usable certificate", cluster.server(1).log_text()
        ),
        every=0.1,
    )
    assert cluster.server(1).get("/livez").status == 200, "status on a new connection"
    waiting += [
        begin_handshake(cluster, address)
        for address in (cluster.address(), agent_address(cluster, "n1"))
    ]
    for program in reversed(cluster.programs.values()):
        assert program.stop() == 0, f"exit code of {program.name}, with a handshake under way"


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=1)
def test_an_agents_unusable_files_are_an_alarm_until_they_are_corrected(cluster):
    os.truncate(cluster.authority.files("agent", "n1")[0], 300)
    wait_until(
        "the leader raises the alarm",
        lambda: "contains no usable certificate"
        in cluster.problems("error").get("agent_credentials_refused", ""),
        every=0.1,
    )
    cluster.authority.issue("agent", "n1")
    wait_until("the alarm ends", lambda: not cluster.problems("error"), every=0.1)


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=0)
def test_a_certificate_expires_with_its_longest_path_to_a_trusted_authority(cluster):
    """Neither an older copy of the root nor a cross-certificate for it shortens that."""
    authority, server = cluster.authority, cluster.server(1)
    former = Authority(cluster.brood, os.path.join(cluster.directory, "former"))
    root, leaf = pathlib.Path(authority.ca), pathlib.Path(authority.files("server", 1)[0])
    renewed = root.read_text()

    def sign_root(*options):
        command = ["openssl", "x509", "-in", root, "-days", "2", *options]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def expect_days(days, file, text):
        loads = server.log_text().count("new credentials are")
        file.with_suffix(".new").write_text(text)
        file.with_suffix(".new").rename(file)
        server.process.send_signal(signal.SIGHUP)
        wait_until(
            "the file is in use", lambda: server.log_text().count("new credentials are") > loads
        )
        metric = "brood_certificate_expiry_timestamp_seconds"
        wait_until(
            f"the certificate has {days} days left",
            lambda: round((server.metrics(metric)[0] - time.time()) / 86400) == days,
        )

    older = sign_root("-key", f"{authority.directory}/ca.key")
    cross = sign_root("-CA", former.ca, "-CAkey", f"{former.directory}/ca.key")
    expect_days(2, root, older)
    expect_days(365, root, older + renewed)
    expect_days(2, root, older)
    expect_days(2, leaf, leaf.read_text() + cross)
    expect_days(365, root, renewed)


@pytest.mark.cluster(servers=1, agents=0)
def test_a_node_on_loopback_is_a_warning_only_if_the_servers_are_not(cluster):
    remote = Server(cluster, 1, cluster.address(2), [cluster.address(2)], "remote")
    remote.flags = ["--insecure", "--advertise-http", "192.0.2.1:4700"]
    cluster.programs[remote.name] = remote.start()

    def warnings(address, host):
        body = {"id": "x", "boot_id": "x", "address": host, "http": f"{host}:4702"}
        wait_until(
            "the node registers",
            lambda: send_request(connect(address), "PUT", "/v1/agents/n4", body).status == 200,
        )
        found = send_request(connect(address), "GET", "/v1/status").json["problems"]
        return [one["subject"] for one in found if one["code"] == "loopback_nodes"]

    assert warnings(cluster.address(), "127.0.0.1") == [], "warnings on one machine"
    assert "n4" in "".join(warnings(remote.http, "127.0.0.1")), "no warning names the node"
    assert warnings(remote.http, "192.0.2.4") == [], "warnings once it has an address"


@pytest.mark.cluster(kind=OwnPkiCluster, servers=1, agents=0)
def test_a_client_with_cacert_does_not_trust_the_system_cas(cluster):
    if not isolate_mounts():
        pytest.skip("replacing the system's CAs needs root")
    call("mount", "-t", "tmpfs", "none", "/etc/ssl/certs")
    call("cp", cluster.authority.ca, "/etc/ssl/certs/ca-certificates.crt")
    del cluster.environment["BROOD_CACERT"]
    assert cluster.run("ps").returncode == 0, "exit code with the system's CAs"
    cluster.environment["BROOD_CACERT"] = Authority(
        cluster.brood, os.path.join(cluster.directory, "foreign")
    ).ca
    done = cluster.run("ps")
    assert (
        done.returncode != 0 and "its certificate is not" in done.stderr
    ), f"with another CA: exit code {done.returncode}: {done.stderr}"


@pytest.mark.cluster(servers=1, agents=1)
@pytest.mark.sanitized
def test_every_route_refuses_a_foreign_host_or_origin(cluster):
    paths = [re.sub(r"{\w+}", "x", path) for path in cluster.get("/openapi.json").json["paths"]] + [
        "/",
        "/app.js",
        "/none",
    ]
    server, agent = connect(cluster.address()), connect(cluster.node("n1")["http"])
    sources = (f"127.1.{i}.{k}" for i in range(256) for k in range(256))
    for connection, path in [(server, path) for path in paths] + [
        (agent, LOGS),
        (agent, "/v1/messages"),
    ]:
        for method in (
            "GET",
            "HEAD",
            "PUT",
            "POST",
            "PATCH",
            "DELETE",
            "OPTIONS",
            "PROPFIND",
            "MOVE",
        ):
            connection.close()
            # Many refusals to one address would be slowed down.
            connection.source_address = (
                next(sources),
                0,
            )
            for headers in (
                {"Host": "other.example"},
                {"Host": "127.0.0.1.other.example:80"},
                {"Host": "lan", "Origin": "http://lan"},
                {"Origin": "http://127.0.0.1:1"},
                {"Origin": "null"},
                {"Sec_Fetch_Site": "same-site"},
            ):
                expect_answer(connection, path, 403, method=method, **headers)
    for host in ("localhost:8080", "[::1]:1", "10.0.0.1"):
        expect_answer(
            server,
            "/v1/nodes",
            200,
            Host=host,
            Origin=f"http://{host}",
            Sec_Fetch_Site="same-origin",
        )
    expect_answer(server, "/", 200, Sec_Fetch_Site="cross-site", Sec_Fetch_Dest="document")
    remark(f"{len(paths)} paths")

    proxied = Server(cluster, 1, cluster.address(2), [cluster.address(2)], "proxied")
    proxied.flags = ["--insecure", "--api-names", "other.example"]
    cluster.programs[proxied.name] = proxied.start()
    wait_until(
        "--insecure is an alarm", lambda: '"insecure"' in proxied.get("/v1/cluster?stale").text
    )
    wait_until("the name is stored", lambda: proxied.get("/v1/cluster").json.get("api_names"))
    for host, status in (("Other.example:443", 200), ("another.example", 403)):
        expect_answer(connect(proxied.http), "/livez", status, Host=host)


@contextlib.contextmanager
def nothing_in_the_clear(cluster, words):
    """Records all packets meanwhile. A word that is sent in the clear at the end shows that the
    record is whole."""
    if os.geteuid() != 0:
        skip_part("capturing packets needs root")
        yield
        return
    file = pathlib.Path(cluster.directory, "packets")
    dump = Program(
        cluster, "tcpdump", ["tcpdump", "-i", "lo", "-Z", "root", "-B", "65536", "-U", "-w", file]
    ).start()
    try:
        wait_until("tcpdump listens", lambda: "listening" in dump.log_text())
        yield
        send_request(http.client.HTTPConnection(cluster.address()), "GET", "/last-of-all")
        wait_until(
            "the last packet is recorded", lambda: b"last-of-all" in file.read_bytes(), every=0.2
        )
    finally:
        dump.end(signal.SIGINT)
    assert "\n0 packets dropped" in dump.log_text(), dump.log_text()
    packets = file.read_bytes()
    assert [word for word in words if word.encode() in packets] == [], "words in the clear"
    remark(f"nothing in the clear in {len(packets) / 2 ** 20:.1f} MiB of packets")


class SteadyWriter(threading.Thread):
    """Never repeats a write. Every 10th has a new connection."""

    def __init__(self, address, name, rate):
        super().__init__(daemon=True, name=name)
        self.address = address
        self.rate = rate
        self.count = 0
        self.failures = []
        self.ending = threading.Event()
        self.start()

    def run(self):
        connection, begun = connect(self.address, 60), time.monotonic()
        while not self.ending.wait(begun + self.count / self.rate - time.monotonic()):
            self.count += 1
            if self.count % 10 == 0:
                connection.close()
            try:
                answer = send_request(
                    connection,
                    "PUT",
                    f"/v1/children/{self.name}",
                    {"command": ["/bin/true", str(self.count)], **NOWHERE},
                )
                assert answer.status in (200, 201), repr(answer)
            except Exception as error:
                self.failures.append(repr(error))


@contextlib.contextmanager
def many_writes(cluster):
    """Up to 2,000 a second at the leader, by wrk: Python's threads manage half of the thousand that
    are wanted."""
    script = pathlib.Path(cluster.directory, "writes.lua")
    body = json.dumps({"command": ["/bin/true", "%d"], **NOWHERE})
    script.write_text(
        f"""n = 0
        function delay() return {int(32 * cluster.slow ** 2)} end
        function request()
            n = n + 1
            local path = "/v1/children/private-many-" .. n % 100
            return wrk.format("PUT", path, nil, ([=[{body}]=]):format(n))
        end"""
    )
    with subprocess.Popen(
        [
            "wrk",
            "-t1",
            "-c64",
            "-d1h",
            "--timeout",
            "30s",
            "-s",
            script,
            "-H",
            "Content-Type: application/json",
            "-H",
            f"Authorization: Bearer {cluster.token}",
            cluster.url(cluster.wait_leader()),
        ],
        stdout=subprocess.PIPE,
        text=True,
    ) as wrk:
        try:
            wait_until(
                "wrk writes", lambda: cluster.get("/v1/children/private-many-0").status == 200
            )
            yield
        finally:
            wrk.send_signal(signal.SIGINT)
        said = wrk.stdout.read()
    assert "Non-2xx" not in said and "Socket errors" not in said, f"writes have failed: {said}"
    remark(re.search(r"Requests/sec:\s+(\d+)", said).group(1) + " writes a second at the leader")


def replace_all_certificates(cluster, new):
    """The three steps of docs/guides/certificates.md for a new authority."""
    old = cluster.authority

    def change(programs, action):
        def changes():
            return [program.log_text().count("new credentials are") for program in programs]

        before = changes()
        action()
        wait_until(
            "the new files are in force",
            lambda: all(map(int.__lt__, before, changes())),
            every=0.05,
        )

    def trust(*authorities):
        both = pathlib.Path(old.ca + ".new")
        both.write_text(
            "".join(pathlib.Path(authority.ca).read_text() for authority in authorities)
        )
        both.rename(old.ca)

    change(cluster.programs.values(), lambda: trust(old, new))
    for name, program in cluster.programs.items():
        change(
            [program],
            lambda: list(map(os.rename, new.issue(*name.split("-")), old.files(*name.split("-")))),
        )
    change(cluster.programs.values(), lambda: trust(new))


@pytest.mark.alone
@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=OwnPkiCluster, servers=3, lease_ms=10000)
def test_tls_hides_all_traffic_and_all_certificates_are_replaced_under_load(cluster):
    new = Authority(cluster.brood, os.path.join(cluster.directory, "new"))
    cluster.context.load_verify_locations(new.ca)
    stolen = https(
        cluster.address(), cluster.authority.context(*cluster.authority.issue("client", "thief"))
    )
    names = [f"private-{number}" for number in cluster.numbers()]
    with nothing_in_the_clear(
        cluster, ["private-", "/bin/true", "/v1/agents", "agent.brood", "Bearer", cluster.token]
    ):
        for name in names:
            cluster.put(cluster.witness_spec(name))
        cluster.put(
            {
                "name": "talker",
                "channel": True,
                "command": ["/bin/sh", "-c", "echo private-output; exec cat <&$BROOD_CHANNEL_FD"],
            }
        )
        expect_answer(stolen, "/livez", 200)
        begun = time.monotonic()
        writers = [
            SteadyWriter(cluster.address(1 + i % 3), f"private-load-{i}", 10 / cluster.slow)
            for i in range(6)
        ]
        with many_writes(cluster):
            replace_all_certificates(cluster, new)
        for writer in writers:
            writer.ending.set()
        for writer in writers:
            writer.join()
        count = sum(writer.count for writer in writers)
        remark(f"{count / (time.monotonic() - begun):.0f} through all servers")
        assert [failure for writer in writers for failure in writer.failures][
            :3
        ] == [], "failed writes"
        expect_answer(stolen, "/livez", 401, "not signed by a CA")

        # Raft's connections outlast a change, so a restart shows that the new files are good there
        # too.
        cluster.context = new.context()
        leader = cluster.server(cluster.wait_leader())
        follower = 1 + leader.number % 3
        cluster.put(
            {"name": "before", "command": ["/bin/true"], **NOWHERE}, wait=None, server=follower
        )
        leader.end()
        # The follower's kept connections are dead. Nothing is sent on them, so the outcome is never
        # unknown.
        cluster.put(
            {"name": "after", "command": ["/bin/true"], **NOWHERE},
            wait=None,
            server=follower,
            status=(201, 503),
        )
        cluster.start()
        for number in cluster.numbers():
            done = cluster.run(
                "send", "talker", json.dumps(f"private-message-{number}"), server=number
            )
            assert done.returncode == 0, f"brood child send ({done.stderr})"
            wait_until(
                "the message is in the output",
                lambda: f"private-message-{number}"
                in cluster.run("logs", "talker", server=number).stdout,
            )
    assert [len(cluster.starts(name)) for name in names] == [1, 1, 1], "starts of each child"
    wait_until(
        "the only errors are the children that fit nowhere",
        lambda: set(cluster.problems("error")) == {"child_down"},
    )
    wait_until("every server reports", lambda: "server_unreported" not in cluster.problems())


@pytest.mark.cluster(kind=OwnPkiCluster, servers=0, agents=0)
def test_a_certificate_without_a_host_is_refused_even_on_loopback(cluster):
    authority = cluster.authority
    certificate, key = authority.files("server", 1)
    call(
        "openssl",
        "req",
        "-x509",
        "-newkey",
        "ed25519",
        "-nodes",
        "-subj",
        "/CN=hostless",
        "-keyout",
        key,
        "-out",
        certificate,
        "-CA",
        authority.ca,
        "-CAkey",
        f"{authority.directory}/ca.key",
        "-addext",
        "subjectAltName=DNS:server-1.brood",
        "-addext",
        "basicConstraints=CA:FALSE",
        "-addext",
        "extendedKeyUsage=serverAuth,clientAuth",
    )
    address = f"127.0.0.1:{free_port()}"
    server = Server(cluster, 1, address, [address], name="hostless")
    server.flags = ["--tls-ca", authority.ca, "--tls-cert", certificate, "--tls-key", key]
    expect_refused(cluster, "does not match its address", *server.arguments[1:], *server.flags)
