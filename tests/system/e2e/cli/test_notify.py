"""brood cluster notify. tests/system/notify has the longer trial, with every kind of problem."""

import http.server
import json
import os
import pathlib
import threading

import pytest
import yaml

from tests.lib.harness import wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program

EXAMPLES = pathlib.Path(__file__).resolve().parents[4] / "examples"
SECRET = "hooks/T0-secret-path"


class Receiver:
    """A webhook. While `refusals` is above 0, a request gets status 500."""

    def __init__(self, cluster, refusals=0):
        self.slow, self.refusals = cluster.slow, refusals
        self.messages, self.refused, self.headers = [], [], set()
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                receiver.headers.update(name.lower() for name in self.headers)
                refuse = len(receiver.refused) < receiver.refusals or self.path != f"/{SECRET}"
                (receiver.refused if refuse else receiver.messages).append(message)
                self.send_response(500 if refuse else 200)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.url = f"http://127.0.0.1:{server.server_port}/{SECRET}"

    def statuses(self, problem):
        return [each["status"] for each in self.messages if each.get("problem") == problem]

    def wait(self, problem, status, seconds=20):
        wait_until(
            f"{problem}: {status}", lambda: status in self.statuses(problem), seconds * self.slow
        )


def example_manifest(cluster, kind, options, **secrets):
    """An example with this build's program, further options, and the values of its secrets."""
    spec = yaml.safe_load((EXAMPLES / f"notify-{kind}.yaml").read_text())
    path = (
        f"{cluster.directory}:{os.path.dirname(cluster.public_copy(cluster.brood))}:/usr/bin:/bin"
    )
    spec.setdefault("env", {})["PATH"] = path
    spec["command"][3:3] = options.split()
    spec["secrets"] = {name: secrets[name] for name in spec.get("secrets", {})}
    return json.dumps(spec)


def start_example(cluster, kind, options, **secrets):
    done = cluster.run(
        "apply", "--no-wait", "-f", "-", stdin=example_manifest(cluster, kind, options, **secrets)
    )
    assert done.returncode == 0, done.stderr
    cluster.wait_state(f"notify-{kind}", "running")


def crash_loop(name):
    return {
        "name": name,
        "command": ["/bin/sh", "-c", "sleep 0.1; exit 1"],
        "backoff": {"initial_ms": 100, "max_ms": 200},
        "restart_limit": {"max": 1000},
    }


def move(cluster, name, node=None):
    before = cluster.child(name)["node"]
    cluster.api("POST", f"/v1/children/{name}/move", {"node": node} if node else {}, (200, 202))

    def has_moved():
        child = cluster.child(name)
        return child["state"] == "running" and child["node"] != before

    wait_until(f"{name} has moved", has_moved)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=2, lease_ms=30000)
def test_a_crash_loop_is_reported_once_although_the_notifier_moves(cluster):
    mail = cluster.public_directory() / "mail"
    sendmail = pathlib.Path(cluster.directory, "sendmail")
    sendmail.write_text(f"#!/bin/sh\ncat >>{mail}\n")
    sendmail.chmod(0o755)
    receiver = Receiver(cluster, refusals=1)
    options = "--report-after 200ms --resolve-after 1s"
    cluster.put(crash_loop("web"), wait=None)
    # After only one crash, a slow restart would be the end of the problem.
    wait_until("web is in a loop", lambda: cluster.child("web")["restarts"] > 2)
    start_example(cluster, "chat", options, WEBHOOK_URL=receiver.url)
    start_example(cluster, "mail", options)
    receiver.wait("child/web", "problem")
    texts = {each["id"]: each["text"] for each in receiver.messages}
    assert receiver.refused[0]["id"] in texts, f"the refused message is not among {texts}"
    assert any("child web (child_down)" in text for text in texts.values()), texts
    wait_until(
        "the refusal is logged", lambda: "status 500" in cluster.run("logs", "notify-chat").stdout
    )
    log = cluster.run("logs", "notify-chat").stdout
    assert SECRET not in log, log
    subject = "Subject: [brood] Problem: child web"
    wait_until("a mail has arrived", lambda: subject in mail.read_text())

    move(cluster, "notify-chat")
    cluster.put(crash_loop("other"), wait=None)
    receiver.wait("child/other", "problem")  # by now, the successor has seen both
    cluster.api("DELETE", "/v1/children/web", status=(202,))
    receiver.wait("child/web", "resolved")
    assert receiver.statuses("child/web") == ["problem", "resolved"], "messages about web"
    assert "authorization" not in receiver.headers, "the webhook was sent the cluster's token"


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_an_outage_is_reported_to_a_program_even_after_it_has_hung(cluster):
    for arguments, complaint in (
        (("--state", "s"), "specify either"),
        (("--state", "s", "--webhook-file", cluster.first_token_file), "--webhook-file"),
        (("--state", "/", "--", "true"), "--state"),
        (("--", "true"), "--state-name is required"),
        (("--state", "s", "--", "/no/such"), "/no/such"),
    ):
        done = cluster.run("notify", *arguments)
        assert done.returncode == 2 and cluster.token not in done.stderr, done
        assert complaint in done.stderr, done
    record = pathlib.Path(cluster.directory, "messages")
    script = f"[ -e {record} ] || {{ : >{record}; exec sleep 600; }}; cat >>{record}"
    options = f"--report-after 0s --resolve-after 0s --timeout {int(1000 * cluster.slow)}ms".split()
    options += ["--state", "outage-state"]
    arguments = [cluster.brood, "-s", cluster.url(), "notify", *options, "--", "sh", "-c", script]
    notifier = cluster.programs["notify"] = Program(cluster, "notify", arguments)
    notifier.environment = cluster.environment

    def received():
        return [json.loads(line) for line in record.read_text().split("\n")[:-1]]

    cluster.server(1).stop()
    notifier.start()
    wait_until("the outage is reported", received)
    assert "timed out and was killed" in notifier.log_text(), notifier.log_text()
    cluster.server(1).start()
    wait_until("its end is reported", lambda: len(received()) > 1)
    assert [(each["code"], each["status"]) for each in received()[:2]] == [
        ("cluster_unavailable", "problem"),
        ("cluster_unavailable", "resolved"),
    ], "the messages"
    assert notifier.stop() == 0, "the exit code after SIGTERM"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_notifier_that_cannot_deliver_an_overdue_job_is_a_problem(cluster):
    receiver = Receiver(cluster, refusals=float("inf"))
    cluster.environment["WEBHOOK_URL"] = receiver.url
    done = cluster.run("notify", "--test")
    assert done.returncode == 1 and "status 500" in done.stderr, done
    hung = {"name": "hung", "command": ["/bin/sleep", "1000"], "schedule": {"every_ms": 1000}}
    cluster.put(hung, wait=None)
    arguments = [cluster.brood, "-s", cluster.url(), "notify", "--state=chat", "--report-after=1s"]
    notifier = cluster.programs["notify"] = Program(cluster, "notify", arguments)
    notifier.environment = cluster.environment
    notifier.start()
    detail = wait_until("it is a problem", lambda: cluster.problems().get("notifier_failing"))
    assert "status 500" in detail and SECRET not in detail, detail
    receiver.refusals = 0
    receiver.wait("child/hung/job_overdue", "problem")
    wait_until("the problem has ended", lambda: "notifier_failing" not in cluster.problems())
    assert cluster.run("notify", "--test").returncode == 0
    assert "test" in [each["status"] for each in receiver.messages], receiver.messages
