"""Following a child's output across moves, and reading the output of earlier epochs from the nodes
where it was written."""

import http.client
import os
import re
import signal
import subprocess
import threading

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import DEADLINE_S, wait_until

# Each process says where it begins, counts, and has last words.
TALKER = """trap 'echo "$BROOD_FENCE ends"; exit 0' TERM
echo "$BROOD_FENCE begins"
i=0; while :; do i=$((i+1)); echo "$BROOD_FENCE $i"; sleep 0.05; done"""


def talker(name, **fields):
    return dict(fields, name=name, command=["/bin/sh", "-c", TALKER])


class Follower:
    """Reads a followed answer in a thread of its own."""

    def __init__(self, cluster, server, query):
        self.lines, self.ended, self.cut = [], False, False
        self.connection = http.client.HTTPConnection(
            *cluster.address(server).split(":"), timeout=60 * cluster.slow
        )
        self.connection.request("GET", "/v1/children/" + query)
        self.response = self.connection.getresponse()
        assert self.response.status == 200, f"the status of {query}"
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self):
        try:
            # Not readline, which takes an answer that was cut for a whole one.
            rest = b""
            while part := self.response.read1(65536):
                *whole, rest = (rest + part).split(b"\n")
                self.lines += [line.decode() for line in whole]
        except (http.client.IncompleteRead, OSError):
            self.cut = True
        self.ended = True


def check_whole(lines, fences, what):
    """Every line of each process, once and in order; the first process may have begun before the
    first line."""
    assert list(dict.fromkeys(line.split()[0] for line in lines)) == [
        str(fence) for fence in fences
    ], f"whose output {what} has"
    for position, fence in enumerate(fences):
        words = [line.split()[1] for line in lines if line.split()[0] == str(fence)]
        if position > 0:
            assert words.pop(0) == "begins", f"{what}: the first word of {fence}"
        if words[0] == "begins":
            del words[0]
        if words[-1] == "ends":
            del words[-1]
        else:
            assert (
                position == len(fences) - 1
            ), f"{what}: the last words of {fence} are missing; the process"
        first = int(words[0]) if position == 0 else 1
        assert [int(word) for word in words] == list(
            range(first, first + len(words))
        ), f"{what}: the lines of {fence}"


@pytest.mark.cluster(servers=3, agents=0)
def test_a_follower_that_is_behind_does_not_deny_that_a_child_exists(cluster):
    leader = cluster.wait_leader()
    follower = leader % 3 + 1
    for name in ("one", "two", "three"):
        pid = cluster.kill(f"server-{follower}", signal.SIGSTOP)
        spec = talker(name, placement={"require": ["zone == nowhere"]})
        cluster.api("PUT", f"/v1/children/{name}", spec, 201, server=leader)
        connection = http.client.HTTPConnection(cluster.address(follower), timeout=DEADLINE_S)
        connection.request("GET", f"/v1/children/{name}/logs")
        os.kill(pid, signal.SIGCONT)
        assert b"has no output" in connection.getresponse().read()
        connection.close()


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3, agents=2)
def test_following_logs_continues_across_moves_until_the_child_is_removed(cluster):
    first = cluster.put(talker("talker"))
    fences = [first["fence"]]
    followers = [
        Follower(cluster, server, "talker/logs?stream=stdout&tail=3&follow") for server in (1, 2, 3)
    ]
    printed = os.path.join(cluster.directory, "printed")
    with open(printed, "wb") as file:
        command = subprocess.Popen(
            [cluster.brood, "--server", cluster.url(2), "logs", "talker", "-f", "--tail", "3"],
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=subprocess.PIPE,
            text=True,
        )

    def lines_printed():
        with open(printed, encoding="utf-8") as file:
            return file.read().splitlines()

    try:

        def is_heard(lines, fence):  # five lines, whichever was the first that was heard
            return sum(line.startswith(f"{fence} ") for line in lines) > 5

        def all_hear(fence):
            wait_until(
                f"all followers hear {fence}",
                lambda: all(
                    is_heard(lines, fence)
                    for lines in [lines_printed()] + [follower.lines for follower in followers]
                ),
            )

        all_hear(fences[0])
        for step in ("move", "move", "restart"):
            before = cluster.child("talker")
            after = cluster.api(
                "POST", f"/v1/children/talker/{step}?wait=running", timeout=DEADLINE_S
            )
            assert (after["node"] != before["node"]) == (
                step == "move"
            ), f"another node after {step}"
            fences.append(after["fence"])
            all_hear(fences[-1])
        cluster.api("POST", "/v1/children/talker/stop?wait=stopped", timeout=DEADLINE_S)
        wait_until(
            "the last words are heard",
            lambda: all(follower.lines[-1] == f"{fences[-1]} ends" for follower in followers),
        )
        assert not any(
            follower.ended for follower in followers
        ), "a follower of a stopped child was left"
        fences.append(
            cluster.api("POST", "/v1/children/talker/start?wait=running", timeout=DEADLINE_S)[
                "fence"
            ]
        )
        all_hear(fences[-1])
        cluster.api("DELETE", "/v1/children/talker?wait", status=200, timeout=DEADLINE_S)
        wait_until("all answers end", lambda: all(follower.ended for follower in followers))
        for server, follower in enumerate(followers, 1):
            assert not follower.cut, f"the answer of server {server} was cut"
            check_whole(follower.lines, fences, f"server {server}")
            assert follower.lines[-1] == f"{fences[-1]} ends", "the last line"
        errors = command.communicate(timeout=10 * cluster.slow)[1]
        assert command.returncode == 0, f"the command's exit code: {errors}"
        assert "removed" in errors, f"the command does not say why it ends: {errors!r}"
        check_whole(lines_printed(), fences, "the command")
    finally:
        command.kill()
        command.wait()


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=3, agents=3, restart=False, lease_ms=SHORT_LEASE_MS)
def test_followed_output_goes_on_after_its_node_is_lost(cluster):
    """Once the node falls silent, once it dies. An agent that comes back cuts the answer: what its
    child wrote meanwhile is not in it."""
    child = cluster.put(talker("talker"))
    fences = [child["fence"]]
    follower = Follower(cluster, 1, "talker/logs?tail=3&follow")

    def lose(units, how):
        wait_until(
            "it is heard",
            lambda: sum(line.startswith(f"{fences[-1]} ") for line in follower.lines) > 3,
        )
        lost = cluster.child("talker")["node"]
        if "warden" in units:
            # Or it may start another agent before its own end.
            cluster.kill(f"warden-{lost}", signal.SIGSTOP)
        pids = [cluster.kill(f"{unit}-{lost}", how) for unit in units]
        fences.append(
            wait_until(
                "it runs elsewhere",
                lambda: (lambda c: c["state"] == "running" and c["node"] != lost and c["fence"])(
                    cluster.child("talker")
                ),
            )
        )
        wait_until("it is heard from there", lambda: f"{fences[-1]} begins" in follower.lines)
        return pids

    silent = lose(["agent"], signal.SIGSTOP)
    try:
        lose(["agent", "warden"], signal.SIGKILL)
        wait_until("it goes on", lambda: f"{fences[-1]} 3" in follower.lines)
        assert not follower.ended, "the answer has ended"
        cluster.kill("agent-" + cluster.child("talker")["node"])
        wait_until("the answer ends", lambda: follower.ended)
        assert follower.cut, "an answer that is not whole has ended as if it were"
        assert len(follower.lines) == len(
            set(follower.lines)
        ), "lines, and lines that are not repeated"
        assert (
            list(dict.fromkeys(int(line.split()[0]) for line in follower.lines)) == fences
        ), "whose output was heard"
    finally:
        os.kill(silent[0], signal.SIGCONT)


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1, lease_ms=20000)
def test_the_commands_that_follow_outlive_a_restart_of_their_only_server(cluster):
    """Every line once, those too that were written while no server was there."""
    child = cluster.put(talker("talker"))
    paths = {name: os.path.join(cluster.directory, name) for name in ("logs", "events", "run")}
    outputs = {name: open(path, "w+") for name, path in paths.items()}
    followers = [
        subprocess.Popen(
            [cluster.brood, "--server", cluster.url(1), *arguments],
            stdout=outputs[arguments[0]],
            stderr=subprocess.STDOUT,
        )
        for arguments in (
            ("logs", "talker", "-f"),
            ("events", "-f"),
            ("run", "job", "--restart", "temporary", "--follow", "--", "/bin/sh", "-c", TALKER),
        )
    ]

    def told(name):
        with open(paths[name]) as file:
            return file.read().splitlines()

    try:
        wait_until(
            "they are heard",
            lambda: len(told("logs")) > 5 and len(told("run")) > 5 and told("events"),
        )
        cluster.kill("server-1", signal.SIGKILL)
        wait_until("the server is back", lambda: cluster.get("/readyz").status == 200)
        heard = {name: len(told(name)) for name in ("logs", "run")}
        wait_until(
            "they go on", lambda: all(len(told(name)) > count + 20 for name, count in heard.items())
        )
        cluster.put({"name": "later", "command": ["/bin/sleep", "1000"]})
        wait_until("events go on", lambda: any("later" in line for line in told("events")))
        check_whole([line for line in told("logs")[:-1] if line], [child["fence"]], "the command")
        check_whole(
            [line for line in told("run")[:-1] if line], [cluster.child("job")["fence"]], "the job"
        )
    finally:
        for follower in followers:
            follower.kill()
            follower.wait()


@pytest.mark.cluster(servers=3, agents=2)
def test_the_output_of_an_epoch_is_found_on_the_node_that_ran_it(cluster):
    old = cluster.put(talker("talker"))
    wait_until(
        "it has output", lambda: f"{old['fence']} 2" in cluster.get("/v1/children/talker/logs").text
    )
    new = cluster.api("POST", "/v1/children/talker/move?wait=running", timeout=DEADLINE_S)
    assert new["node"] != old["node"], "it has not moved"
    for server in (1, 2, 3):
        wait_until(
            f"server {server} knows of the move",
            lambda s=server: cluster.child("talker", server=s)["epoch"] == new["epoch"],
        )
        for query in ("", "&follow"):
            lines = cluster.get(
                f"/v1/children/talker/logs?tail=100000&epoch={old['epoch']}{query}", server=server
            ).text.splitlines()
            assert lines, f"server {server} has nothing of epoch {old['epoch']}"
            assert (lines[0], lines[-1]) == (
                f"{old['fence']} begins",
                f"{old['fence']} ends",
            ), f"the first and last line, through server {server}"
        answer = cluster.get(
            f"/v1/children/talker/logs?epoch={new['epoch'] + 1000000}", server=server
        )
        assert (answer.status, answer.json["code"]) == (404, "not_found"), "an epoch that never was"
        assert "epoch" in answer.json["detail"], f"the problem does not name the epoch: {answer}"


@pytest.mark.cluster(servers=1, agents=1)
def test_logs_have_timestamps_and_exclude_a_removed_child_of_the_same_name(cluster):
    def run(text):
        cluster.put({"name": "job", "command": ["/bin/sh", "-c", f"echo {text}; exec sleep 1000"]})
        wait_until(f"{text} is told", lambda: text in cluster.get("/v1/children/job/logs").text)

    run("first")
    cluster.api("DELETE", "/v1/children/job?wait", status=200, timeout=DEADLINE_S)
    run("second")
    assert cluster.get("/v1/children/job/logs").text == "second\n", "the output of the second one"
    told = cluster.get("/v1/children/job/logs?timestamps").text
    assert re.fullmatch(
        r"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z second\n", told
    ), f"a line without its time: {told!r}"
    printed = subprocess.run(
        [cluster.brood, "--server", cluster.url(1), "logs", "job", "-t"],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    assert printed == told, "what the command prints"


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=1, agents=1, restart=False)
def test_a_stalled_agent_or_disk_does_not_block_the_output_of_a_child(cluster):
    """The disk is a pipe that nobody reads. A line has ten thousand bytes; for each, another file
    grows by one."""
    disk = os.path.join(cluster.data, "agent-n1", "logs", "loud", "output.log")
    beats = os.path.join(cluster.directory, "beats")
    os.makedirs(os.path.dirname(disk))
    os.mkfifo(disk)
    script = (
        f"line=$(printf '%010000d' 0); while :; do echo $line; printf . >>{beats}; sleep 0.002; "
        "done"
    )
    fences = [
        cluster.put({"name": "quiet", "command": ["/bin/sleep", "1000"]})["fence"],
        cluster.put({"name": "loud", "partition": "hold", "command": ["/bin/sh", "-c", script]})[
            "fence"
        ],
    ]

    def goes_on(lines):
        enough = (os.path.getsize(beats) if os.path.exists(beats) else 0) + lines
        wait_until(
            f"it has written {lines} lines more",
            lambda: os.path.exists(beats) and os.path.getsize(beats) > enough,
        )

    goes_on(200)  # more than waits for the disk
    assert [
        cluster.child(name)["fence"] for name in ("quiet", "loud")
    ] == fences, "the fences, after the disk stood still"
    agent = cluster.kill("agent-n1", signal.SIGSTOP)
    try:
        goes_on(30)  # more than a pipe holds
    finally:
        os.kill(agent, signal.SIGCONT)
    os.rename(disk, disk + "-full")
    full = os.open(disk + "-full", os.O_RDONLY | os.O_NONBLOCK)

    def log():
        try:
            while os.read(full, 65536):
                pass
        except BlockingIOError:
            pass
        return cluster.get("/v1/children/loud/logs?tail=1000000").text

    wait_until(
        "the log tells what the agent did not read",
        lambda: "bytes of output were lost here: the agent did not read" in log(),
    )
    os.close(full)


@pytest.mark.cluster(servers=1, agents=1)
def test_a_job_that_failed_without_output_has_empty_output(cluster):
    cluster.put({"name": "mute", "command": ["false"], "restart": "temporary"}, wait=None)
    wait_until("the job has failed", lambda: cluster.child("mute")["state"] == "failed")
    for options in ((), ("--run", "1"), ("--follow",), ("--follow", "--run", "1")):
        done = cluster.run("logs", "mute", *options)
        assert (done.returncode, done.stdout) == (0, ""), f"logs {options}: {done.stderr}"
    follower = Follower(cluster, 1, "mute/logs?follow&until_end")
    assert follower.response.getheader("X-Accel-Buffering") == "no"
