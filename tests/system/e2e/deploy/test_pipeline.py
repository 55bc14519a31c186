"""Deploying from the command line, as a CI pipeline does: exit codes are accurate, and the output
explains failures."""

import collections
import concurrent.futures
import contextlib
import http.server
import json
import os
import pathlib
import pty
import re
import signal
import socket
import subprocess
import sys
import threading

import pytest

from tests.lib.harness import ROOT, remark, wait_until
from tests.system.e2e.cli.test_commands import (
    CONFLICT,
    DONE,
    FAILED,
    NOT_FOUND,
    TIMEOUT,
    USAGE,
    check,
    write_json,
)

ROLLOUT_FAILED, ROLLED_BACK = 6, 10
SLEEP = ["/bin/sleep", "100000"]


def says(cluster, code, words, *arguments, **options):
    """Expects the exit code, and `words` on either stream. Returns both streams."""
    done = cluster.run(*arguments, **options)
    said = done.stdout + done.stderr
    assert (
        done.returncode == code and words in said
    ), f"brood {' '.join(arguments)}: not {code} and {words!r}, but {done.returncode} and\n{said}"
    return said


def pids(cluster, query=""):
    return {child["name"]: child["pid"] for child in cluster.children(query)}


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3)
def test_applying_a_manifest_again_or_from_20_pipelines_restarts_only_what_differs(cluster):
    children = [cluster.witness_spec(f"c{number:02}", "beat=0") for number in range(50)]

    def written():
        return write_json(
            cluster,
            "fleet.json",
            {
                "application": "fleet",
                "update": {"max_parallel": 25, "stable_ms": 200},
                "children": children,
            },
        )

    def starts():
        return [len(cluster.starts(child["name"])) for child in children]

    def apply_20_times(path):
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            reports = pool.map(
                lambda i: check(
                    cluster,
                    DONE,
                    "apply",
                    "-f",
                    path,
                    "--wait",
                    "-o",
                    "json",
                    "--by",
                    f"job-{i}",
                    server=i % 3 + 1,
                ),
                range(20),
            )
            assert (
                len({json.loads(report)["rollout"] for report in reports}) == 1
            ), "rollouts of 20 pipelines"

    says(cluster, DONE, "50 created", "apply", "-f", written(), "--wait")
    before = pids(cluster, "state=running")
    assert len(before) == 50, "children that run when the command returns"
    wait_until("all have recorded their first start", lambda: all(starts()))
    says(cluster, DONE, "50 unchanged", "diff", "-f", written())
    says(cluster, DONE, "50 unchanged", "apply", "-f", written(), "--wait")
    assert pids(cluster) == before, "processes after the same manifest"
    children[17]["env"] = {"MODE": "fast"}
    says(cluster, DONE, "1 updated", "apply", "-f", written(), "--wait")
    assert [name for name, pid in pids(cluster).items() if pid != before[name]] == [
        "c17"
    ], "children with a new process"

    children[18]["env"] = children[19]["env"] = {"MODE": "fast"}
    children += [cluster.witness_spec(f"new{number}", "beat=0") for number in range(10)]
    apply_20_times(written())
    wanted = [1] * 17 + [2] * 3 + [1] * 40
    wait_until("all have recorded their start", lambda: sum(starts()) >= sum(wanted))
    assert (starts(), len(pids(cluster, "state=running"))) == (
        wanted,
        60,
    ), "starts of each name, and children that run"


class Balancer(http.server.BaseHTTPRequestHandler):
    """Goes on to the next port only if a replica has not accepted the request. An answer that
    breaks off is lost."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.ports.rotate()
        answer = b""
        for port in self.server.ports.copy():
            with contextlib.suppress(OSError), socket.create_connection(
                ("127.0.0.1", port)
            ) as replica:
                replica.sendall(b"GET / HTTP/1.0\r\n\r\n")
                while part := replica.recv(100):
                    answer += part
            if answer:
                break
        version = answer.partition(b"\r\n\r\n")[2].decode().strip()
        self.server.versions.add(version)
        self.wfile.write(
            b"HTTP/1.1 %s\r\nContent-Length: 0\r\n\r\n"
            % (b"200 OK" if version else b"502 Bad Gateway")
        )


@contextlib.contextmanager
def under_wrk(cluster, ports):
    """Yields a dictionary with the `versions` that answered ("": none did), and afterwards the
    count of `requests` and of those `lost`."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Balancer) as balancer:
        balancer.ports = collections.deque(ports)
        balancer.versions = set()
        balancer.handle_error = lambda *_: None
        threading.Thread(target=balancer.serve_forever, args=(0.02,), daemon=True).start()
        wrk = subprocess.Popen(
            [
                "wrk",
                "-t1",
                "-c4",
                "-d1h",
                "--timeout",
                "30s",
                f"http://127.0.0.1:{balancer.server_port}/",
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        result = {"versions": balancer.versions}
        try:
            wait_until("wrk gets answers", lambda: balancer.versions)
            yield result
        finally:
            wrk.send_signal(signal.SIGINT)
            report = wrk.communicate()[0]
            balancer.shutdown()
        errors = re.findall(r"(?:connect|read|write|timeout|responses:) (\d+)", report)
        result.update(
            requests=int(re.search(r"(\d+) requests in", report)[1]), lost=sum(map(int, errors))
        )


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=1)
def test_under_wrk_no_request_is_lost_to_a_good_release_or_to_one_that_crashes(cluster):
    ports = [cluster.port + 55 + number for number in range(3)]
    fault = pathlib.Path(cluster.directory, "fault-3-web-1")
    command = [
        sys.executable,
        "-S",
        str(ROOT / "tests/system/e2e/replica.py"),
        "${BROOD_PORT_HTTP}",
        "${version}",
        cluster.directory + "/fault-${version}-${BROOD_NAME}",
    ]
    path = write_json(
        cluster,
        "shop.json",
        {
            "application": "shop",
            "vars": ["version"],
            "update": {"max_parallel": 1, "stable_ms": 100},
            "children": [
                {
                    "name": f"web-{number}",
                    "command": command,
                    "ports": {"http": port},
                    "groups": ["web"],
                    "ready": {"type": "http", "port": "http"},
                }
                for number, port in enumerate(ports)
            ],
        },
    )

    def release(version, code, words, *options):
        return says(
            cluster,
            code,
            words,
            "apply",
            "-f",
            path,
            "--var",
            f"version={version}",
            "--wait",
            *options,
        )

    def running():
        return {child["name"]: child["spec"] for child in cluster.children("state=running")}

    release(1, DONE, "succeeded")
    with under_wrk(cluster, ports) as load:
        release(2, DONE, "s  web-2: updated\n")
        good, untouched = running(), pids(cluster)["web-2"]
        fault.touch()
        said = release(
            3, ROLLED_BACK, "  | opening the database\n  | version 3: no such column: price\n"
        )
        assert "web-1 failed on n" in said and "exited with code 1" in said, said
        assert (running(), pids(cluster)["web-2"]) == (
            good,
            untouched,
        ), "specs after the rollback, and the third process"
        says(cluster, DONE, "no such column", "logs", "web-1", "--previous")
        said = release(3, ROLLOUT_FAILED, "no such column", "--on-failure", "pause")
        fault.unlink()
        # Or a crash that is under way would count after the resume.
        cluster.wait_state("web-1", "running")
        says(
            cluster,
            DONE,
            "succeeded",
            *re.search(r"brood (rollout resume \S+@\d+)", said)[1].split(),
        )
        assert [spec["command"][4] for spec in running().values()] == [
            "3"
        ] * 3, "versions after the resume"
    assert (load["lost"], load["versions"]) == (
        0,
        {"1", "2", "3"},
    ), "lost requests, and the versions that answered"
    with under_wrk(cluster, ports) as outage:
        check(cluster, DONE, "stop", *good)
        wait_until("a request finds no replica", lambda: "" in outage["versions"])
        check(cluster, DONE, "start", *good)
    assert outage["lost"] > 0, "the measurement does not notice when all replicas are stopped"
    remark(f"0 of {load['requests']} requests lost")


@contextlib.contextmanager
def begun(cluster, *arguments, server=1, stdout=subprocess.PIPE):
    environment = {name: value for name, value in os.environ.items() if name != "NO_COLOR"} | {
        "TERM": "xterm"
    }
    with subprocess.Popen(
        [cluster.brood, "--server", cluster.url(server), *arguments],
        stdout=stdout,
        stderr=subprocess.STDOUT,
        text=True,
        env=environment,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def read_until(process, pattern):
    match = next(filter(None, (re.search(pattern, line) for line in process.stdout)), None)
    assert match, f"{process.args[3:]} has ended without {pattern!r}"
    return match


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, agents=1, restart=False, lease_ms=20000)
def test_apply_wait_handles_supersession_sigint_and_server_loss(cluster):
    """A version is ready once the file of its name exists."""
    path = write_json(
        cluster,
        "gated.json",
        {
            "application": "shop",
            "vars": ["v"],
            "update": {"stable_ms": 0},
            "children": [
                {
                    "name": "web",
                    "command": ["/bin/sh", "-c", "echo I am ${v}; exec sleep 100000"],
                    "ready": {
                        "type": "command",
                        "command": ["/usr/bin/test", "-e", cluster.directory + "/${v}"],
                        "timeout_ms": 600000,
                    },
                }
            ],
        },
    )
    apply, leader = ("apply", "-f", path, "--var"), cluster.leader()
    with begun(cluster, *apply, "v=a", "--wait") as first:
        read_until(first, r"shop@\d+: apply")
        with begun(cluster, *apply, "v=b", "--wait") as second:
            read_until(second, r"supersedes \S+@\d+")
            newer = read_until(first, r"superseded by (\S+@\d+)")[1]
            assert first.wait() == CONFLICT, "exit code of the pipeline that was superseded"
            second.send_signal(signal.SIGINT)
            read_until(second, f"brood rollout watch {newer}")
            assert second.wait() == -signal.SIGINT, "the end after ctrl-C"
    assert check(cluster, DONE, *apply, "v=b", "--detach") == newer + "\n", "what --detach prints"

    screen, terminal = pty.openpty()
    with begun(cluster, "rollouts", "watch", newer, stdout=terminal):
        os.close(terminal)
        shown = b""
        while f"{newer} [{'-' * 20}] 0/1 web".encode() not in shown:
            shown += os.read(screen, 1000)

    with begun(cluster, *apply, "v=b", "--wait", server=leader) as watcher:
        read_until(watcher, "not ready yet: .*exit")
        check(cluster, DONE, "rollouts", "pause", newer)
        read_until(watcher, "paused")
        check(cluster, DONE, "rollouts", "resume", newer, "--no-wait")
        cluster.kill(f"server-{leader}")
        other = leader % 3 + 1
        says(
            cluster,
            TIMEOUT,
            "  | I am b",
            "rollouts",
            "watch",
            newer,
            "--timeout",
            "0",
            server=other,
        )
        pathlib.Path(cluster.directory, "b").touch()
        assert watcher.wait() == DONE, "exit code after the loss of the only server that was named"
    third = check(cluster, DONE, *apply, "v=c", "--detach", server=other).strip()
    check(cluster, DONE, "rollouts", "abort", third, server=other)
    says(cluster, ROLLOUT_FAILED, "aborted", "rollouts", "watch", third, server=other)


def check_without_a_cluster(cluster):
    def checked(code, words, text, *options):
        return says(
            cluster,
            code,
            words,
            "apply",
            "-s",
            "http://127.0.0.1:1",
            "--check",
            "-f",
            "-",
            *options,
            stdin="name: a\n" + text,
        )

    checked(DONE, "valid", "command: [a]")
    checked(FAILED, "did you mean 'groups'?", "command: [a]\ngrups: []")
    checked(FAILED, "undefined variable ${VERSION}", "command: ['${VERSION}']")
    checked(USAGE, "'release' has no value", "command: [a]\nvars: [release]", "--var", "release=")
    checked(
        DONE, '"command":["1.10"]', "command: ['${v}']\nvars: [v]", "--var", "v=1.10", "--render"
    )
    checked(
        DONE,
        '"A":{"set":true},"B":{"set":true}',
        "command: [a]\nsecrets: {A: {from_env: PATH}, B: {from_file: none}}",
        "--render",
    )
    for command, code in (("apply", FAILED), ("diff", USAGE)):
        problem = json.loads(
            check(cluster, code, command, "-o", "json", "-f", "-", stdin="name: a\ncommand: []")
        )
        assert [problem["code"], problem["errors"][0]["file"], problem["exit_code"]] == [
            "invalid",
            "standard input",
            code,
        ], "the error as JSON"
    says(cluster, DONE, "10  The rollout was rolled back", "--help")


def check_jobs(cluster):
    says(
        cluster,
        42,
        "half way\n",
        "run",
        "job",
        "--attach",
        "--",
        "/bin/sh",
        "-c",
        "echo half way; exit 42",
    )
    says(cluster, DONE, "half way\nbrood: 'job' has failed", "logs", "job", "-f")
    says(
        cluster,
        42,
        "",
        "run",
        "--wait=completed",
        "--replace",
        "job",
        "--",
        "/bin/sh",
        "-c",
        "exit 42",
    )
    names = re.findall(
        r"^BROOD_\w+",
        check(
            cluster,
            DONE,
            "run",
            "job",
            "--attach",
            "--replace",
            "--port",
            "a-b",
            "--",
            "/usr/bin/env",
        ),
        re.MULTILINE,
    )
    check(
        cluster,
        DONE,
        "apply",
        "--check",
        "-f",
        "-",
        stdin=json.dumps(
            {"name": "a", "ports": {"a-b": 0}, "command": [f"${{{name}}}" for name in names]}
        ),
    )
    for code, restart, status in (
        (0, "temporary", 201),
        (3, "temporary", 409),
        (0, "permanent", 409),
    ):
        cluster.put(
            {
                "name": f"{restart}{code}",
                "command": ["/bin/sh", "-c", f"exit {code}"],
                "restart": restart,
            },
            wait="completed",
            status=status,
        )
    check(cluster, DONE, "rm", "permanent0")
    counted = (
        "run",
        "count",
        "--attach",
        "--",
        "/bin/sh",
        "-c",
        f"echo >>{cluster.directory}/runs; wc -l <{cluster.directory}/runs",
    )
    assert [check(cluster, DONE, *counted) for _ in range(2)] == [
        "1\n",
        "2\n",
    ], "the same job twice"
    late = {
        "name": "late",
        "restart": "temporary",
        "command": ["/bin/sh", "-c", "sleep 0.3; echo too late; exit 10"],
    }
    says(
        cluster,
        ROLLOUT_FAILED,
        "late | too late",
        "apply",
        "--wait=completed",
        "--stable",
        "0",
        "-f",
        "-",
        stdin=json.dumps(late),
    )


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1)
def test_a_pipeline_can_check_diff_run_jobs_prune_and_roll_back(cluster):
    check_without_a_cluster(cluster)
    check_jobs(cluster)
    os.mkdir(os.path.join(cluster.directory, "deploy"))
    files = [
        write_json(
            cluster,
            f"deploy/{name}.json",
            {
                "application": name,
                "vars": ["v"],
                "children": [
                    {"name": name, "command": SLEEP, "env": {"V": "${v}", "LITERAL": "$${v}"}}
                ],
            },
        )
        for name in ("api", "mail", "web")
    ]

    def release(command, version, code, *options):
        done = cluster.run(
            command,
            "-f",
            os.path.dirname(files[0]),
            "--var",
            f"v={version}",
            "--meta",
            f"v={version}",
            "--git-sha",
            str(version) * 7,
            "--stable",
            "0",
            "--prune",
            "--allow-empty",
            "-o",
            "json",
            *options,
        )
        assert done.returncode == code, f"exit code of {done}"
        return json.loads(done.stdout)

    def with_version(version):
        return check(
            cluster, DONE, "ps", "--meta", f"v={version}", "--state", "running", "-o", "name"
        ).split()

    report = release("apply", 1, DONE, "--wait")
    assert ([step["name"] for step in report["applications"]], report["outcome"]) == (
        ["api", "mail", "web"],
        "succeeded",
    )
    write_json(cluster, "deploy/mail.json", {"application": "mail", "children": []})
    plan = release("diff", 2, FAILED, "--rolling", "1")
    assert [(step["name"], step["action"]) for step in plan["plan"]] == [
        ("api", "update"),
        ("web", "update"),
        ("mail", "delete"),
    ]
    check(cluster, DONE, "run", "migrate", "--application", "web", "--attach", "--", "/bin/true")
    release(
        "apply",
        2,
        DONE,
        "--wait",
        "--rolling",
        "1",
        "--if-plan",
        plan["plan_id"],
        "-m",
        "No more mail",
    )
    assert (with_version(1), with_version(2), cluster.child("migrate")["state"]) == (
        [],
        ["api", "web"],
        "completed",
    ), "what is left"
    assert (
        release("apply", 3, CONFLICT, "--if-plan", plan["plan_id"])["code"] == "precondition"
    ), "a plan that no longer holds"
    says(
        cluster,
        FAILED,
        '```diff\n! web: update\n-     env/V: "1"\n+     env/V: "2"\n',
        "diff",
        "web",
        "-o",
        "markdown",
    )
    says(cluster, DONE, "2222222  No more mail", "history", "web")
    check(cluster, NOT_FOUND, "diff", "web", "9")
    check(cluster, NOT_FOUND, "ps", "--application", "wbe")
    check(cluster, DONE, "rollback", "api@2")
    assert with_version(1) == ["api", "mail", "web"], "children of the first release"
    check(cluster, DONE, "rollback", "api@2")
    assert with_version(1) == ["api", "mail", "web"], "after a repeated rollback"
    check(cluster, DONE, "apply", "-f", "-", stdin=check(cluster, DONE, "history", "web", "2"))
    assert cluster.child("web")["spec"]["env"] == {
        "V": "2",
        "LITERAL": "${v}",
    }, "a generation that was applied again"
    check(cluster, DONE, "diff", "-f", "-", stdin=check(cluster, DONE, "export"))

    more = json.dumps(
        {
            "application": "web",
            "max_children": 9,
            "children": [{"name": "new", "count": 2, "command": ["a"]}],
        }
    )
    said = says(
        cluster,
        FAILED,
        "+     max_children: 9\n+ new: create (replicas: 2)\n",
        "diff",
        "-f",
        "-",
        stdin=more,
    )
    assert '+     command: ["a"]' in said, said

    crasher = json.dumps({"name": "crasher", "command": ["/bin/sh", "-c", "echo oops; exit 3"]})
    for _ in range(2):  # the second time nothing changes, and it still does not run
        (child,) = json.loads(
            check(
                cluster, ROLLOUT_FAILED, "apply", "--wait", "-o", "json", "-f", "-", stdin=crasher
            )
        )["result"]["failing"]
        assert (
            "exited with code 3" in child["reason"] and "oops" in child["log_tail"]
        ), f"the crasher: {child}"
