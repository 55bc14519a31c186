"""Diagnostic commands for operators: cluster health, past events, and explanations of terms."""

import json
import os
import re
import resource
import signal
import subprocess
import time

import pytest

from tests.lib.harness import wait_until

DONE, FAILED, NOT_FOUND, CONFLICT, UNREACHABLE = 0, 1, 3, 4, 8


def status_of(cluster, *options):
    done = cluster.run("-o", "json", "status", *options)
    return done.returncode, json.loads(done.stdout)


def subjects(status):
    return sorted(each["id"] for each in status["problems"] if each["severity"] == "error")


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=2, restart=False)
def test_status_says_what_is_wrong_and_what_to_do(cluster):
    """Its exit code is for monitors: 0 when all is well, 1 when not, 8 when no server answers,
    within the time that it is given."""
    cluster.put(cluster.witness_spec("web"))
    done = cluster.run("status")
    due_to_load = r"warning: .*(flush|renewals take).*\n.*\n"
    assert (
        done.returncode,
        re.sub(due_to_load, "", done.stdout).replace("no errors", "all is well"),
    ) == (
        DONE,
        "all is well: 1 server, 2 ready nodes, 1 child\n",
    ), "status"
    assert "cannot lose any server" in cluster.run("cluster", "show").stdout
    code, status = status_of(cluster, "-s", cluster.url(1) + "/wrong")
    assert code == 8, "status with a wrong path"
    assert "check the URL" in status["problems"][0]["advice"], f"its advice: {status}"
    cluster.put({"name": "crash", "command": ["/bin/false"]}, wait=None)
    code, status = wait_until(
        "status tells of the crashes",
        lambda: (lambda told: told if told[0] else None)(status_of(cluster)),
    )
    assert (code, status["ok"], subjects(status)) == (
        FAILED,
        False,
        ["child/crash"],
    ), "status beside a child that crashes"
    assert "brood logs crash" in status["problems"][0]["advice"], f"its advice: {status}"
    cluster.api("DELETE", "/v1/children/crash?wait=stopped", status=200)

    refused = cluster.run("nodes", "rm", "n2")
    assert refused.returncode == CONFLICT, f"removing a node that lives: {refused.stderr}"
    cluster.kill("warden-n2", signal.SIGTERM)
    wait_until("n2 has left", lambda: cluster.node("n2")["state"] == "left")
    code, status = status_of(cluster)
    assert (code, subjects(status)) == (DONE, []), "what somebody has ordered is well"
    assert any(
        each["id"] == "node/n2/node_left" for each in status["problems"]
    ), f"no note tells of the node that has left: {status}"
    removed = cluster.run("nodes", "rm", "n2", "-o", "json")
    assert removed.returncode == DONE, "exit code of nodes rm"
    assert json.loads(removed.stdout) == {"name": "n2", "action": "delete"}, "its output"
    assert [node["name"] for node in cluster.nodes()] == ["n1"], "nodes after one was removed"

    os.kill(cluster.pid("server-1"), signal.SIGSTOP)
    began = time.monotonic()
    code, status = status_of(cluster, "--timeout", "2s")
    took = time.monotonic() - began
    os.kill(cluster.pid("server-1"), signal.SIGCONT)
    assert (code, status["ok"]) == (UNREACHABLE, False), "status while the server does not run"
    assert "brood agent status" in status["summary"], f"no pointer to the nodes: {status}"
    assert took < 2 + 8 * cluster.slow, f"it was given 2 s and took {took:.1f} s"


@pytest.mark.cluster(servers=1, agents=0)
def test_status_groups_replicas_and_shortens_a_long_list(cluster):
    program = {"command": ["/bin/true"]}
    children = [program | {"name": f"a{number}"} for number in range(7)]
    manifest = {"children": [*children, program | {"name": "web", "count": 20}]}
    cluster.api("POST", "/v1/apply", manifest, status=(200, 201, 202))

    def is_summarized():
        said = cluster.run("status").stdout
        parts = ("service web: web-0: pending", "; and 17 more", "and 3 more of this kind")
        assert all(part in said for part in parts), said
        return True

    wait_until("status summarizes the children that wait", is_summarized, every=0.2)


@pytest.mark.cluster(servers=1, agents=1)
def test_cli_errors_suggest_the_correct_command_or_field(cluster):
    def says(code, words, *arguments, stdin=None, environment=None):
        done = (
            cluster.run(*arguments, stdin=stdin)
            if environment is None
            else subprocess.run(
                [cluster.brood, *arguments],
                capture_output=True,
                text=True,
                timeout=60,
                check=False,
                env=environment,
            )
        )
        assert done.returncode == code, f"exit code of brood {' '.join(arguments)}: {done.stderr}"
        assert words in done.stdout + done.stderr, (
            f"'{words}' is not in what brood {' '.join(arguments)} says: "
            f"{done.stdout}{done.stderr}"
        )

    says(2, "did you mean 'brood status'?", "alerts")
    says(2, "did you mean 'brood logs'?", "loggs", "web")
    says(2, "brood: --ttl: 'soon'", "register", "db", "10.0.0.9", "--ttl", "soon")
    says(2, "unknown command 'agent stop'", "agent", "stop")
    says(
        FAILED,
        "a quote is not closed",
        "apply",
        "-f",
        "-",
        stdin="name: front\ncommand: sleep '1000",
    )
    says(
        FAILED,
        "did you mean 'count'?",
        "apply",
        "-f",
        "-",
        stdin="name: front\ncommand: [sleep, '1000']\nreplicas: 3",
    )
    says(
        DONE,
        "run 'brood ps'",
        "apply",
        "--no-wait",
        "-f",
        "-",
        stdin="name: front\ncommand: [sleep, '1000']\ncount: 2",
    )
    for command in ("stop", "rm"):
        says(NOT_FOUND, "is the name of a node", command, "n1")
    says(NOT_FOUND, "service", "api", "GET", "/v1/children/front")
    cluster.run("drain", "n1", "--no-wait", "--force")
    cluster.wait_state("front-0", "pending")
    cluster.wait_state("front-1", "pending")
    says(DONE, "brood cluster rebalance", "uncordon", "n1")
    nowhere = {name: value for name, value in os.environ.items() if name != "BROOD_ADDR"}
    if (
        subprocess.run(
            ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/4700"], capture_output=True, check=False
        ).returncode
        != 0
    ):
        says(UNREACHABLE, "server address with -s URL or BROOD_ADDR", "ps", environment=nowhere)


@pytest.mark.cluster(servers=1, agents=1)
def test_output_of_show_ps_and_export_can_be_applied_unchanged(cluster):
    def apply(text, suffix):
        path = os.path.join(cluster.directory, "again" + suffix)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return json.loads(cluster.run("-o", "json", "apply", "-f", path).stdout.splitlines()[0])[
            "plan"
        ]

    spec = cluster.witness_spec("web", env={"ON": "yes", "TEXT": "two\nlines"}, groups=["g"])
    cluster.apply(
        [dict(spec, count=2)],
        application="shop",
        strategy="one_for_all",
        max_restarts=3,
        max_seconds=60,
    )
    cluster.put(cluster.witness_spec("alone"))
    cluster.wait_all_running(3)
    pids = {child["spec"]["name"]: child["pid"] for child in cluster.children()}
    for printed, suffix in (
        (cluster.run("-o", "json", "show", "web"), ".json"),
        (cluster.run("-o", "json", "show", "alone"), ".json"),
        (cluster.run("-o", "json", "ps", "--application", "alone"), ".json"),
        (cluster.run("-o", "json", "export"), ".json"),
        (cluster.run("export"), ".yaml"),
        (cluster.run("export", "web"), ".yaml"),
    ):
        assert printed.returncode == DONE, f"exit code: {printed.stderr}"
        assert {step["action"] for step in apply(printed.stdout, suffix)} == {
            "none"
        }, f"what applying {printed.args[3:]} does"
    assert {
        child["spec"]["name"]: child["pid"] for child in cluster.children()
    } == pids, "processes"

    whole = cluster.run("export").stdout
    settings = cluster.api("GET", "/v1/applications/shop")
    cluster.api("DELETE", "/v1/applications/shop?forget&force", status=(202, 204))
    wait_until(
        "the application is gone", lambda: cluster.get("/v1/applications/shop").status == 404
    )
    apply(whole, ".yaml")
    made = cluster.api("GET", "/v1/applications/shop")
    assert [made[key] for key in ("strategy", "max_restarts")] == [
        settings[key] for key in ("strategy", "max_restarts")
    ]
    cluster.wait_all_running(3)


@pytest.mark.cluster(servers=1, agents=2)
def test_logs_of_a_moved_child_point_to_its_earlier_node(cluster):
    before = cluster.put(
        {
            "name": "web",
            "command": ["/bin/sh", "-c", "echo hello from $BROOD_NODE; exec sleep 100000"],
        }
    )
    wait_until("it has written", lambda: "hello" in cluster.get("/v1/children/web/logs").text)
    assert cluster.run("logs", "web").stderr == "", "what is said of one that has always been here"
    cluster.api("POST", "/v1/children/web/move?wait=running")
    said = cluster.run("logs", "web").stderr
    hint = f"brood logs web --node {before['node']}"
    assert f"is on node {before['node']}; run '{hint}'\n" in said, f"'{hint}' is not in: {said}"
    wait_until(
        "that shows it",
        lambda: f"hello from {before['node']}" in cluster.run(*hint.split()[1:]).stdout,
    )


def trace_on(cluster, unit, number, log):
    """Sends the signal, and returns the trace that the unit writes to the log."""
    resource.prlimit(cluster.pid(unit), resource.RLIMIT_CORE, (0, 0))
    title = (
        f"trace of the {unit.split('-')[0]}, pid {cluster.kill(unit, number)}, on {number.name}:"
    )
    cluster.provoked_crashes.add(title)

    def written():
        with open(os.path.join(cluster.data, log + ".log"), encoding="utf-8") as file:
            return re.search(title + "(.*?)end of trace", file.read(), re.DOTALL)

    return wait_until(title, written).group(1)


@pytest.mark.cluster(servers=3, agents=1, restart=False, lease_ms=30000)
def test_each_process_shows_its_trace_when_asked_and_when_it_crashes(cluster):
    pid = cluster.put(
        {"name": "web", "command": ["/bin/sleep", "100000"], "env": {"KEY": "hunter2"}}
    )["pid"]
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        masks = re.findall(r"Sig(?:Blk|Ign|Cgt):\s+(\w+)", file.read())
    assert [int(mask, 16) for mask in masks] == [
        0,
        0,
        0,
    ], "signals that the child blocks, ignores and catches"
    leader = cluster.leader()
    server = f"server-{leader}"
    units = [
        (server, server, " lease n1 node_ready "),
        ("agent-n1", "agent-n1", " lease renewed "),
        ("warden-n1", "agent-n1", " lease extended "),
    ]
    pids = {unit: cluster.pid(unit) for unit, _, _ in units}

    def expect_trace(text, *parts):
        assert (
            all(part in text for part in (" child web running ", *parts)) and "hunter2" not in text
        ), f"{parts} in: {text}"

    for unit, log, lease in units:
        expect_trace(trace_on(cluster, unit, signal.SIGUSR2, log), lease)
    for other in {1, 2, 3} - {leader}:
        cluster.kill(f"server-{other}")
    wait_until(
        "there is no leader",
        lambda: cluster.get("/v1/cluster?stale", server=leader).json["leader"] is None,
    )
    text = cluster.get("/v1/cluster/trace", server=leader).text
    expect_trace(text, " server leader term=")
    assert (
        " server follower " in text.rpartition(" server leader ")[2]
    ), f"the end of its leadership in: {text}"
    assert {unit: cluster.pid(unit) for unit in pids} == pids, "the processes after SIGUSR2"
    for unit, log, lease in units:
        expect_trace(trace_on(cluster, unit, signal.SIGABRT, log), lease)
        wait_until(f"{unit} has ended", lambda unit=unit: cluster.pid(unit) != pids[unit])
