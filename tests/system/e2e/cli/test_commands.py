"""The command line: what it does, and its exit codes."""

import concurrent.futures
import json
import os
import signal
import subprocess
import time

import pytest

from tests.lib.harness import DEADLINE_S, wait_until

DONE, FAILED, USAGE, NOT_FOUND, CONFLICT, NO_PLACE, TIMEOUT, UNREACHABLE = 0, 1, 2, 3, 4, 5, 7, 8


def check(cluster, wanted, *arguments, **options):
    done = cluster.run(*arguments, **options)
    assert (
        done.returncode == wanted
    ), f"exit code of brood {' '.join(arguments)}\n{done.stdout}{done.stderr}"
    assert (
        wanted == DONE or done.stderr.strip()
    ), f"brood {' '.join(arguments)} fails without a word"
    return done.stdout


def write_json(cluster, name, value):
    path = os.path.join(cluster.directory, name)
    with open(path, "w", encoding="utf-8") as file:
        json.dump(value, file)
    return path


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=3)
def test_the_basic_commands_manage_children_and_nodes(cluster):
    check(cluster, DONE, "run", "web", "--", "/bin/sleep", "100000")
    cluster.wait_state("web", "running")
    assert "web" in check(cluster, DONE, "ps"), "ps does not list it"
    items = json.loads(check(cluster, DONE, "-o", "json", "ps"))
    items = items["items"] if isinstance(items, dict) else items
    assert [item["spec"]["name"] for item in items] == ["web"], "ps -o json"
    assert "running" in check(cluster, DONE, "show", "web"), "show does not tell its state"
    assert json.loads(check(cluster, DONE, "-o", "json", "show", "web"))["spec"]["name"] == "web"
    place = json.loads(check(cluster, DONE, "-o", "json", "name", "show", "web"))
    assert place["pid"] == cluster.child("web")["pid"], "name show -o json"
    for command in ("stop", "start", "restart", "move"):
        check(cluster, DONE, command, "web")
        cluster.wait_state("web", "stopped" if command == "stop" else "running")
        rows = [line.split() for line in check(cluster, DONE, "ps").splitlines()]
        assert (rows[1][rows[0].index("SINCE")] == "-") == (
            command == "stop"
        ), f"SINCE after {command} is told of what runs alone: {rows[1]}"
    check(cluster, DONE, "signal", "web", "SIGCONT")
    check(cluster, DONE, "stop", "web")
    hint = "web is stopped; run 'brood start web' to start it\n"
    done = cluster.run("run", "web", "--", "/bin/sleep", "100000")
    assert (done.returncode, done.stderr) == (
        CONFLICT,
        "brood: " + hint,
    ), "run of a child that was stopped"
    said = check(
        cluster,
        DONE,
        "apply",
        "-f",
        write_json(cluster, "web.json", {"name": "web", "command": ["/bin/sleep", "100000"]}),
        "--wait",
    )
    assert (
        "web remains stopped; run 'brood start web' to start it\n" in said
    ), f"apply --wait does not name the child that was stopped: {said}"
    check(cluster, DONE, "start", "web")
    manifest = write_json(
        cluster,
        "shop.json",
        {
            "children": [
                {
                    "name": "shop",
                    "count": 3,
                    "command": ["/bin/sh", "-c", "echo hello from $BROOD_NAME; exec sleep 100000"],
                }
            ]
        },
    )
    check(cluster, DONE, "apply", "-f", manifest, "--dry-run")
    assert len(cluster.children()) == 1, "children after apply --dry-run"
    check(cluster, DONE, "apply", "-f", manifest, "--wait", "--timeout", "20s")
    assert len(cluster.children("state=running&prefix=shop-")) == 3, "children after apply --wait"
    single = write_json(cluster, "one.json", {"name": "one", "command": ["/bin/sleep", "100000"]})
    check(cluster, DONE, "apply", "-f", single, "--wait")
    wait_until(
        "logs tell its output",
        lambda: "hello from shop-1" in check(cluster, DONE, "logs", "shop-1"),
    )
    assert check(cluster, DONE, "nodes").count("ready") == 3, "nodes"
    check(cluster, DONE, "drain", "n1")
    wait_until("n1 is empty", lambda: not cluster.children("node=n1"))
    check(cluster, DONE, "uncordon", "n1")
    assert "n1" in check(cluster, DONE, "events"), "events"
    assert "leader" in check(cluster, DONE, "cluster").lower(), "cluster"
    assert (
        json.loads(check(cluster, DONE, "api", "GET", "/v1/children/web"))["spec"]["name"] == "web"
    )
    check(cluster, DONE, "rm", "web")
    wait_until("it is gone", lambda: cluster.get("/v1/children/web").status == 404)
    # Any server will do, also when the first of the list is not there.
    done = subprocess.run(
        [cluster.brood, "--server", f"http://127.0.0.1:1,{cluster.url(2)}", "ps"],
        capture_output=True,
        text=True,
        timeout=DEADLINE_S,
        check=False,
    )
    assert done.returncode == DONE, f"ps with one dead server in the list: {done.stderr}"
    done = subprocess.run(
        [cluster.brood, "ps"],
        env=dict(os.environ, BROOD_ADDR=cluster.url(3)),
        capture_output=True,
        text=True,
        timeout=DEADLINE_S,
        check=False,
    )
    assert done.returncode == DONE and "shop-0" in done.stdout, f"BROOD_ADDR: {done.stderr}"


@pytest.mark.cluster(servers=1, agents=1)
def test_exit_codes_say_what_went_wrong(cluster):
    check(cluster, USAGE, "no-such-command")
    check(cluster, USAGE, "ps", "--no-such-flag")
    check(cluster, USAGE, "show")
    check(cluster, USAGE, "apply")
    key = os.path.join(cluster.directory, "secrets.key")
    for code, command in (
        (USAGE, 'exec "$0" server check --data-dir "$1" --index 0'),
        (USAGE, 'exec "$0" agent --servers localhost:1 --data-dir ""'),
        (USAGE, 'exec "$0" agent --servers localhost:1 --data-dir "$1" --http 4702 --insecure'),
        (FAILED, 'trap "" XFSZ; ulimit -f 0; exec "$0" secret key "$1"'),
        (DONE, 'exec "$0" secret key "$1"'),  # the failed write has left no file
        (FAILED, 'exec "$0" secret key "$1"'),
    ):
        done = subprocess.run(
            ["sh", "-c", command, cluster.brood, key], capture_output=True, timeout=60, check=False
        )
        assert done.returncode == code, f"exit code of {command}: {done.stderr}"
    assert os.path.getsize(key) > 0, "a refusal to overwrite the key has emptied it"
    for command in (
        ("show", "nobody"),
        ("stop", "nobody"),
        ("rm", "nobody"),
        ("name", "show", "nobody"),
        ("logs", "nobody"),
        ("drain", "nobody"),
    ):
        check(cluster, NOT_FOUND, *command)
    check(
        cluster,
        FAILED,
        "apply",
        "-f",
        write_json(cluster, "bad.json", {"name": "bad", "command": []}),
    )
    check(cluster, DONE, "run", "small", "--", "/bin/sleep", "100000")
    cluster.api("PUT", "/v1/applications/full", {"name": "full", "max_children": 1}, status=201)
    full = write_json(
        cluster,
        "full.json",
        {"application": "full", "children": [{"name": "f", "count": 2, "command": ["/bin/true"]}]},
    )
    check(cluster, CONFLICT, "apply", "-f", full)
    nowhere = write_json(
        cluster,
        "nowhere.json",
        {"name": "nowhere", "command": ["/bin/true"], "placement": {"require": ["planet == mars"]}},
    )
    check(cluster, NO_PLACE, "apply", "-f", nowhere, "--wait", "--timeout", "3s")
    slow = write_json(
        cluster,
        "slow.json",
        {"name": "slow", "command": ["/bin/sleep", "100000"], "ready": {"stable_ms": 60000}},
    )
    check(cluster, TIMEOUT, "apply", "-f", slow, "--wait", "--timeout", "2s")
    done = subprocess.run(
        [cluster.brood, "--server", "http://127.0.0.1:1", "ps"],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == UNREACHABLE, f"exit code without a server: {done.stderr}"
    for help_of in (
        ("--help",),
        ("run", "--help"),
        ("server", "--help"),
        ("agent", "--help"),
        ("dev", "--help"),
    ):
        assert "usage" in check(cluster, DONE, *help_of).lower(), f"{help_of} prints no usage"


@pytest.mark.cluster(servers=1, agents=1)
def test_shell_completion_offers_commands_options_and_names(cluster):
    def offered(*words):
        return [
            line.split("\t")[0] for line in check(cluster, DONE, "complete", *words).splitlines()
        ]

    check(cluster, DONE, "run", "web", "--group", "shop", "--", "/bin/sleep", "100000")
    check(cluster, DONE, "run", "db", "--", "/bin/sleep", "100000")
    for words, wanted in (
        (("re",), ["restart", "reload"]),
        (("server", "rec"), ["recover", "recover-token"]),
        (("node", "data", ""), ["ls", "rm"]),
        (("ps", "--node", ""), ["n1"]),
        (("-o", "y"), ["yaml"]),
        (("server", "check", "--i"), ["--index"]),
        (("logs", "--f"), ["--follow"]),
        (("logs", ""), ["db", "web"]),
        (("logs", "--tail", "5", "w"), ["web"]),
        (("stop", "db", "w"), ["web"]),
        (("move", "web", ""), ["n1"]),
        (("drain", ""), ["n1"]),
        (("name", "group", "show", ""), ["shop"]),
        (("logs", "--tail", ""), []),
        (("apply", "-f", ""), []),
        (("nonsense", ""), []),
    ):
        assert sorted(offered(*words)) == sorted(wanted), f"what could come next after {words}"


@pytest.mark.cluster(servers=1, agents=1)
def test_apply_validates_all_manifests_before_it_applies_any(cluster):
    def folder(name, **files):
        os.mkdir(os.path.join(cluster.directory, name))
        for file, manifest in files.items():
            write_json(cluster, f"{name}/{file}.json", manifest)
        return os.path.join(cluster.directory, name)

    def refused(wanted, path, *words):
        done = cluster.run("apply", "--no-wait", "-f", path)
        assert done.returncode == wanted, f"exit code of apply -f {path}: {done}"
        assert all(word in done.stderr for word in words), f"{words} are not in: {done.stderr}"

    def manifest(application, *names, **more):
        return dict(
            more,
            application=application,
            children=[{"name": name, "command": ["/bin/sleep", "100000"]} for name in names],
        )

    bad = {"name": "bad", "command": []}
    refused(
        FAILED,
        folder(
            "second",
            a=manifest("one", "x"),
            b=manifest("two", "y"),
            c=dict(manifest("three"), children=[bad]),
        ),
        "c.json:1: child 'bad'",
        "field /command",
    )
    refused(FAILED, write_json(cluster, "alone.json", bad), "alone.json:1: child 'bad'")
    assert cluster.children() == [], "after manifests that were refused"
    for name in "one", "two", "three":
        cluster.api("GET", f"/v1/applications/{name}", status=404)
    check(
        cluster,
        DONE,
        "apply",
        "-f",
        folder("prune", a=manifest("one", "x"), b=manifest("one", "y", prune=True)),
    )
    check(cluster, DONE, "apply", "-f", os.path.join(cluster.directory, "prune"))
    assert [child["spec"]["name"] for child in cluster.children()] == [
        "x",
        "y",
    ], "children of an application of which two files tell"
    later = folder(
        "later",
        a=dict(manifest("", "z")["children"][0], application="late"),
        b=manifest("late", "w"),
    )
    check(cluster, DONE, "apply", "-f", later, "--wait")
    assert (
        len(cluster.children("application=late&state=running")) == 2
    ), "children of an application that comes with them"


@pytest.mark.cluster(servers=1, agents=1)
def test_logs_and_events_follow_until_interrupted(cluster):
    def begin(*arguments):
        # A shell's background jobs ignore SIGINT, and what they start does so too.
        return subprocess.Popen(
            [cluster.brood, "--server", cluster.url(), *arguments],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )

    cluster.put(
        {
            "name": "talker",
            "command": [
                "/bin/sh",
                "-c",
                "i=0; while :; do i=$((i+1)); echo line $i; sleep 0.1; done",
            ],
        }
    )
    logs, events = begin("logs", "talker", "-f", "--tail", "1"), begin("events", "-f")
    try:
        lines = [logs.stdout.readline() for _ in range(4)]
        assert all(line.startswith("line ") for line in lines), f"logs -f: {lines}"
        assert events.stdout.readline(), "events -f does not print the earlier events"
        cluster.put({"name": "fresh", "command": ["/bin/sleep", "100000"]}, wait=None)
        for _ in range(200):
            if "fresh" in events.stdout.readline():
                break
        else:
            raise AssertionError("events -f does not tell of it")
        for process in (logs, events):
            process.send_signal(signal.SIGINT)
            process.wait(DEADLINE_S)
    finally:
        for process in (logs, events):
            process.kill()
            process.wait()


@pytest.mark.cluster(servers=1, agents=1)
def test_run_waits_for_a_name_that_is_being_removed_only_until_its_timeout(cluster):
    stubborn = ["/bin/sh", "-c", "trap '' TERM; exec sleep 100000"]
    cluster.api("PUT", "/v1/applications/shop", {"name": "shop"}, status=201)
    for name, application, removed, code, words in (
        ("web", "default", "children/web", TIMEOUT, "waiting for the removed child"),
        ("db", "shop", "applications/shop?forget", CONFLICT, "being removed"),
    ):
        run = ("run", name, "--application", application)
        check(cluster, DONE, *run, "--shutdown", "10m", "--", *stubborn)
        pid = cluster.child(name)["pid"]
        cluster.api("DELETE", f"/v1/{removed}", status=(202,))
        began = time.monotonic()
        refused = cluster.run(*run, "--timeout", "1s", "--", "/bin/sleep", "100000", timeout=45)
        took = time.monotonic() - began
        os.kill(pid, signal.SIGKILL)
        assert refused.returncode == code, refused.stderr
        assert words in refused.stderr, refused.stderr
        assert 1 <= took < 30, f"it gave up after {took:.1f} s; the default is 30 s"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_lower_count_removes_replicas_and_an_omitted_service_is_named(cluster):
    def apply(*entries):
        children = [
            {"name": name, "command": ["/bin/sleep", "100000"], "count": count}
            for name, count in entries
        ]
        path = write_json(cluster, "counted.json", {"application": "shop", "children": children})
        return check(cluster, DONE, "apply", "-f", path, "--wait", "--stable", "0")

    assert "--prune" not in apply(("web", 4), ("mail", 2)), "a first manifest omits something"
    said = apply(("web", 2))
    assert "4 -> 2" in said and "is kept: mail (" in said, f"the plan: {said}"
    assert [child["name"] for child in cluster.children()] == [
        "mail-0",
        "mail-1",
        "web-0",
        "web-1",
    ], "what is left"


@pytest.mark.cluster(servers=1, agents=1)
def test_a_wait_fails_if_another_client_replaces_the_child(cluster):
    """What is waited for never becomes ready. The child that replaces it runs at once."""

    def request(spec):
        return cluster.request("PUT", f"/v1/children/{spec['name']}?wait=running", spec).status

    def apply(spec):
        return cluster.run(
            "apply", "--wait", "-f", write_json(cluster, "waited.json", spec)
        ).returncode

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for wait, refusals in ((request, (404, 409)), (apply, (FAILED, NOT_FOUND, CONFLICT))):
            for how in ("changed", "removed"):
                name = f"{wait.__name__}-{how}"
                waiter = pool.submit(
                    wait,
                    {
                        "name": name,
                        "command": ["/bin/sleep", "100000"],
                        "ready": {"type": "notify"},
                    },
                )
                cluster.wait_state(name, "starting")
                if how == "removed":
                    check(cluster, DONE, "rm", name)
                path = f"/v1/children/{name}?adopt&wait=running&stable_ms=0"
                cluster.api(
                    "PUT", path, {"command": ["/bin/sleep", "200000"]}, (200, 201), timeout=60
                )
                assert waiter.result() in refusals, f"{name}: the wait ended with {waiter.result()}"


@pytest.mark.cluster(servers=1, agents=2)
def test_a_drain_names_the_child_that_fits_nowhere_else(cluster):
    cluster.put(
        {
            "name": "bound",
            "command": ["/bin/sleep", "100000"],
            "placement": {"require": ["zone == a"]},
        }
    )
    done = cluster.run("drain", "n1")
    assert done.returncode != DONE and all(
        word in done.stdout + done.stderr for word in ("bound", "zone")
    ), f"the drain: {done}"


@pytest.mark.cluster(servers=1, agents=1)
def test_apply_wait_reports_unchecked_and_stopped_children(cluster):
    """That a child without a readiness check works, and that a stopped child runs."""
    sleep = {"command": ["/bin/sleep", "100000"]}
    children = [dict(sleep, name="web"), dict(sleep, name="off")]
    cluster.put(children[1])
    check(cluster, DONE, "stop", "off")
    said = check(
        cluster,
        DONE,
        "apply",
        "--wait",
        "-o",
        "json",
        "-f",
        write_json(cluster, "both.json", {"children": children}),
    )
    notes = " ".join(json.loads(said)["notes"])
    assert "off remains stopped" in notes and "readiness is unknown): 1" in notes, notes


@pytest.mark.cluster(servers=1, agents=1)
def test_next_prints_the_due_times_of_expressions_and_jobs(cluster):
    def due_times(*arguments):
        after = ["--after", "2027-03-27T12:00:00Z"]
        return check(cluster, DONE, "next", *arguments, *after, "-n", "2", "-o", "name").split()

    nightly = ["30 2 * * *", "--time-zone", "Europe/Berlin"]
    around_the_gap = ["2027-03-28T01:00:00.000Z", "2027-03-29T00:30:00.000Z"]
    assert due_times(*nightly) == around_the_gap, "an expression"
    assert " 02:30:00 CE" in check(cluster, DONE, "next", *nightly), "no local time is shown"
    check(cluster, DONE, "run", "nightly", "--schedule", *nightly, "--", "/bin/true")
    assert due_times("nightly") == around_the_gap, "a job"
    check(cluster, DONE, "run", "poll", "--every", "8h", "--", "/bin/true")
    assert due_times("poll") == [
        "2027-03-27T16:00:00.000Z",
        "2027-03-28T00:00:00.000Z",
    ], "an interval"
    check(cluster, DONE, "pause", "poll")
    assert "paused" in cluster.run("next", "poll").stderr, "a paused job is not pointed out"
    check(cluster, DONE, "run", "web", "--", "/bin/sleep", "100000")
    check(cluster, FAILED, "next", "web")
    check(cluster, NOT_FOUND, "next", "nobody")
    check(cluster, USAGE, "next", "0 0 13 * 5")
    check(cluster, USAGE, "next", "@daily", "--time-zone", "Mars/Base")
    check(cluster, USAGE, "next", "@daily", "--after", "tomorrow")
    check(cluster, USAGE, "next", "@daily", "--count", "0")
    check(cluster, USAGE, "next", "nightly", "--time-zone", "UTC")


@pytest.mark.cluster(servers=1, agents=1)
def test_no_command_succeeds_if_its_output_cannot_be_written(cluster):
    check(cluster, DONE, "run", "web", "--", "sh", "-c", "echo hello; exec sleep 1000")
    wait_until("it has output", lambda: cluster.run("logs", "web").stdout)
    commands = ["--version", "help", "export", "ps", "ps -o json", "ls", "status", "events"]
    commands += ["history web", "show web", "logs web", "node ls", "cluster api GET /v1/cluster"]
    for command in commands:
        with open("/dev/full", "wb") as full:
            done = subprocess.run(
                [cluster.brood, *command.split()],
                env=os.environ | {"BROOD_ADDR": cluster.url()},
                stdout=full,
                stderr=subprocess.PIPE,
                text=True,
                check=False,
            )
        assert done.returncode == FAILED and "cannot write" in done.stderr, done


@pytest.mark.cluster(servers=1, agents=1)
def test_the_history_shows_a_release_as_failed_if_its_rollback_has_failed(cluster):
    broken = f"{cluster.directory}/broken"

    def apply(seconds):
        script = f"test -e {broken} && exit 3; exec sleep {seconds}"
        service = {"name": "web", "count": 2, "command": ["sh", "-c", script]}
        service["update"] = {"stable_ms": int(2000 * cluster.slow)}
        return cluster.run("apply", "-f", "-", stdin=json.dumps({"children": [service]}))

    assert apply(1000).returncode == DONE
    os.mkdir(broken)
    assert "the rollback has stopped" in apply(1001).stderr
    history = cluster.run("history", "web").stdout
    assert "failed" in history and "rolled_back" not in history
