"""Rollouts with real processes (docs/reference/rollouts.md). $BROOD_ROLLOUT_REPLICAS sets the
number of replicas, and with it how often the leader is killed during a rollout."""

import concurrent.futures
import json
import os
import signal
import subprocess

import pytest

from tests.lib.cluster import SHORT_LEASE_MS
from tests.lib.harness import wait_until

REPLICAS = int(os.environ.get("BROOD_ROLLOUT_REPLICAS", "3"))
# A release that is ready, and then dies on the replica that $BAD names, unless the file $CURE
# exists.
SCRIPT = """case $BROOD_NAME in
$BAD) [ -e "$CURE" ] || { echo loading $RELEASE; echo no database >&2; exit 3; };;
esac
exec "$0" "$1" """
BROKEN_STABLE_MS = 2000  # such a replica must get to its end within this time


def web(cluster, release, bad="none", count=3, **fields):
    return {
        "name": "web",
        **({} if count is None else {"count": count}),
        "groups": ["web"],
        "command": ["/bin/sh", "-c", SCRIPT, cluster.witness, cluster.witness_dir],
        "env": {"RELEASE": release, "BAD": bad, "CURE": os.path.join(cluster.directory, "cure")},
        **fields,
    }


def manifest(cluster, *children, **update):
    return {
        "application": "shop",
        "update": {"stable_ms": int(200 * cluster.slow), **update},
        "children": children,
    }


def begin(cluster, document, **options):
    return cluster.api("POST", "/v1/apply", document, **options)["rollout"]


def outcome(cluster, rollout, state):
    """Follows it with blocking queries until it is not running."""
    index = 0
    while True:
        answer = cluster.get(
            f"/v1/rollouts/{rollout}?index={index}&wait_ms=600000", timeout=30 * cluster.slow
        )
        index = answer.index
        rolls_back = answer.json["status_text"] == "rolling back"
        if answer.json["state"] != "running" and not rolls_back:
            assert answer.json["state"] == state, f"the end of {answer.json}"
            return answer.json


def releases(cluster):
    return [
        child["spec"]["env"]["RELEASE"] for child in cluster.children("group=web&state=running")
    ]


def wait_starts(cluster, starts, count=3):
    """A replica runs before it has recorded its start."""
    wait_until(
        f"start {starts} is recorded",
        lambda: all(len(cluster.starts(f"web-{i}")) >= starts for i in range(count)),
    )


def index_of(cluster, rollout):
    return cluster.api("GET", f"/v1/rollouts/{rollout}")["create_index"]


def fewest_ready(cluster, since):
    """The lowest number of running replicas and surge replicas after the rollout `since` was
    made."""
    ready, counts, first = set(), [], index_of(cluster, since)
    for event in cluster.events(query="topic=child", server=cluster.wait_leader()):
        if event["name"].startswith("web"):
            (ready.add if event["state"] == "running" else ready.discard)(event["name"])
            if event["index"] >= first:
                counts.append(len(ready))
    return min(counts)


@pytest.mark.cluster(servers=3, agents=2)
def test_a_rollout_replaces_replicas_in_turn_and_rolls_back_a_broken_release(cluster):
    outcome(cluster, begin(cluster, manifest(cluster, web(cluster, "1"))), "succeeded")
    wait_starts(cluster, 1)

    second = dict(
        manifest(cluster, web(cluster, "2")), message="faster", git_sha="0a1b2c", by="ann"
    )
    dry_run = cluster.api("POST", "/v1/apply?dry_run", second)
    assert (dry_run["rollout"], dry_run["changed"], dry_run["plan"][0]["diff"]) == (
        None,
        True,
        [{"field": "/env/RELEASE", "from": "1", "to": "2"}],
    ), "the dry run"
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        answers = list(
            pool.map(
                lambda i: cluster.api("POST", "/v1/apply?wait=running", second, server=1 + i % 3),
                range(20),
            )
        )
    assert len({answer["rollout"] for answer in answers}) == 1, "rollouts of 20 equal applies"
    good = answers[0]["result"]
    assert [good[key] for key in ("done", "total", "message", "git_sha", "by")] == [
        3,
        3,
        "faster",
        "0a1b2c",
        "ann",
    ], "its record"
    wait_starts(cluster, 2)
    assert [len(cluster.starts(f"web-{i}")) for i in range(3)] == [2, 2, 2]
    cluster.api("POST", f"/v1/apply?if_plan={dry_run['plan_id']}", second, status=412)

    third = manifest(cluster, web(cluster, "3", bad="web-1"), stable_ms=BROKEN_STABLE_MS)
    broken = cluster.api("POST", "/v1/apply?wait=running", third, status=409)["result"]
    failing = broken["failing"][0]
    assert (broken["state"], failing["name"], releases(cluster)) == (
        "rolled_back",
        "web-1",
        ["2"] * 3,
    )
    assert (
        "exited with code 3" in failing["reason"]
        and "loading 3\n" in failing["log_tail"]
        and "no database\n" in failing["log_tail"]
    ), failing
    assert (len(cluster.starts("web-2")), fewest_ready(cluster, good["id"])) == (2, 2)
    kept = cluster.api("GET", "/v1/applications/web/releases")["items"]
    assert [item["status"] for item in kept] == ["succeeded", "failed", "succeeded", "succeeded"]
    assert cluster.api("GET", "/v1/applications/web/releases/2")["rollout"] == good["id"]
    cluster.api("GET", "/v1/applications/web/releases/5", status=404)

    paused = begin(
        cluster,
        manifest(
            cluster, web(cluster, "4", bad="web-0"), on_failure="pause", stable_ms=BROKEN_STABLE_MS
        ),
    )
    outcome(cluster, paused, "paused")
    open(os.path.join(cluster.directory, "cure"), "wb").close()
    wait_until(
        "web-0 has recovered",
        lambda: len(cluster.starts("web-0")) == 5
        and cluster.child("web-0")["pid"] == cluster.starts("web-0")[-1][2]
        and cluster.child("web-0")["ready"],
    )
    assert releases(cluster) == ["4", "2", "2"], "while it is paused"
    cluster.api("POST", f"/v1/rollouts/{paused}/resume")
    outcome(cluster, paused, "succeeded")

    cluster.api("POST", f"/v1/rollouts/{good['id']}/rollback", status=409)
    outcome(cluster, cluster.api("POST", f"/v1/rollouts/{paused}/rollback")["rollout"], "succeeded")
    assert releases(cluster) == ["2"] * 3, "after a rollback by hand"
    page = cluster.api("GET", "/v1/rollouts?state=rolled_back&limit=1")
    rest = cluster.api("GET", f"/v1/rollouts?state=rolled_back&cursor={page['next_cursor']}")
    assert [item["id"] for item in page["items"] + rest["items"]] == [
        paused,
        broken["id"],
    ], "the list"


@pytest.mark.cluster(servers=1, agents=2)
@pytest.mark.parametrize(("count", "name"), [(None, "web"), (1, "web-0")])
def test_a_rollout_obeys_start_first_and_dependencies(cluster, count, name):
    def release(number, test):
        jobs = {"restart": "temporary", "env": {"RELEASE": number}}
        return begin(
            cluster,
            manifest(
                cluster,
                {"name": "smoke", "command": [test], "after": {"web": "ready"}, **jobs},
                web(
                    cluster,
                    number,
                    count=count,
                    update={"start_first": True},
                    after={"migrate": "completed"},
                ),
                {"name": "migrate", "command": ["/bin/true"], **jobs},
            ),
        )

    outcome(cluster, release("1", "/bin/true"), "succeeded")
    second = release("2", "/bin/false")
    assert outcome(cluster, second, "rolled_back")["failing"][0]["name"] == "smoke", "what failed"
    events = cluster.events(index_of(cluster, second))
    starts = [event["name"] for event in events if event["type"] == "assigned"]
    assert starts == ["migrate", f"{name}.next", name, "smoke", f"{name}.next", name]
    assert (fewest_ready(cluster, second), releases(cluster)) == (1, ["1"]), "the only replica"

    done = cluster.run(
        "apply",
        "-f",
        "-",
        "--wait",
        "-o",
        "json",
        stdin=json.dumps(
            manifest(
                cluster,
                web(cluster, "2", bad=f"{name}.next", count=count),
                start_first=True,
                stable_ms=60000,
            )
        ),
    )
    (child,) = json.loads(done.stdout)["result"]["failing"]
    assert (
        done.returncode == 10 and "no database" in child["log_tail"]
    ), f"a surge replica that fails: {done}"

    never = web(cluster, "3", count=count, ready={"type": "notify", "timeout_ms": 600000})
    late = outcome(
        cluster,
        begin(cluster, manifest(cluster, never, deadline_ms=500, on_failure="pause")),
        "paused",
    )
    assert "deadline" in late["reason"], late
    newer = begin(cluster, manifest(cluster, web(cluster, "4", count=count)))
    assert outcome(cluster, late["id"], "aborted")["superseded_by"] == newer, "the older one"
    assert outcome(cluster, newer, "succeeded")["supersedes"] == late["id"], "the newer one"


@pytest.mark.cluster(servers=1, agents=3, restart=False, lease_ms=SHORT_LEASE_MS)
def test_a_rollout_survives_node_loss(cluster):
    outcome(cluster, begin(cluster, manifest(cluster, web(cluster, "4"))), "succeeded")
    frozen = cluster.kill(f"agent-{cluster.child('web-1')['node']}", signal.SIGSTOP)
    outcome(cluster, begin(cluster, manifest(cluster, web(cluster, "5"))), "succeeded")
    os.kill(frozen, signal.SIGCONT)
    assert releases(cluster) == ["5"] * 3, "after the loss of a node"


@pytest.mark.timeout(30 + 15 * REPLICAS)
@pytest.mark.cluster(servers=3, agents=2, lease_ms=30000)
def test_a_rollout_goes_on_when_the_leader_is_killed_at_each_step(cluster):
    count = REPLICAS
    outcome(cluster, begin(cluster, manifest(cluster, web(cluster, "1", count=count))), "succeeded")
    # Each new process is ready only once its file exists, so no step can slip past its kill.
    gate = {
        "type": "command",
        "timeout_ms": 600000,
        "command": ["/bin/sh", "-c", f"test -e {cluster.directory}/$BROOD_NAME"],
    }
    path = os.path.join(cluster.directory, "web.json")
    with open(path, "w", encoding="utf-8") as file:
        json.dump(manifest(cluster, web(cluster, "2", count=count, ready=gate)), file)
    pipeline = subprocess.Popen(
        [
            cluster.brood,
            "--server",
            ",".join(map(cluster.url, cluster.numbers())),
            "apply",
            "-f",
            path,
            "--wait",
            "--timeout",
            "30m",
        ],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    try:
        for step in range(count):
            wait_until(
                f"step {step} has begun",
                lambda: cluster.child(f"web-{step}")["release"]["number"] == 2,
            )
            cluster.wait_ready()
            assert pipeline.poll() is None, "--wait has ended before the rollout"
            leader = f"server-{cluster.wait_leader()}"
            killed = cluster.kill(leader)
            open(os.path.join(cluster.directory, f"web-{step}"), "wb").close()
            wait_until("the server is back", lambda: cluster.pid(leader) not in (None, killed))
        output = pipeline.communicate(timeout=30 * cluster.slow)[0]
    finally:
        pipeline.kill()
    assert pipeline.returncode == 0, f"the exit code after {output}"
    cluster.wait_ready()
    last = cluster.api("GET", "/v1/rollouts")["items"][0]
    assert (last["state"], last["done"], releases(cluster)) == (
        "succeeded",
        count,
        ["2"] * count,
    ), "the rollout"
    wait_starts(cluster, 2, count)
    assert {len(cluster.starts(f"web-{i}")) for i in range(count)} == {2}, "starts of each"
    assert fewest_ready(cluster, last["id"]) == count - 1


@pytest.mark.cluster(servers=1, agents=1)
def test_the_steps_output_and_events_of_a_rollout_say_what_it_did(cluster):
    def entry(name, build, then, **fields):
        script = f"echo {name}:{build}; {then}"
        return {"name": name, "command": ["/bin/sh", "-c", script], **fields}

    def release(build, *entries):
        migrate = entry("migrate", build, "true", restart="temporary")
        entries = [dict(each, after={"migrate": "completed"}) for each in entries]
        rollout = begin(cluster, manifest(cluster, migrate, *entries, stable_ms=0))
        return outcome(cluster, rollout, "succeeded" if build == 1 else "rolled_back")

    def broken(name, build, **fields):
        return entry(name, build, "exit 3", ready={"type": "notify"}, **fields)

    def wait_output(rollout, *expected):
        def lines():
            text = cluster.run("logs", rollout["id"]).stdout
            return {line.split()[-1] for line in text.splitlines()}

        wait_until(f"the output is {expected}", lambda: lines() == set(expected))

    good = entry("web", 1, "exec sleep 600", count=1)
    first = release(1, good)
    wait_output(first, "migrate:1", "web:1")
    surged = release(2, broken("web", 2, count=1, update={"start_first": True}))
    added = release(3, good, broken("new", 3))
    replaced = release(4, broken("web", 4, count=1))

    def steps(rollout):
        return [(step["name"], step["state"]) for step in rollout["children"]]

    assert steps(replaced) == [("migrate", "done"), ("web-0", "failed")]
    rollback = cluster.api("GET", "/v1/rollouts/" + replaced["superseded_by"])
    assert steps(rollback) == [("web-0", "done")]
    assert "delete" in cluster.run("rollout", "show", added["superseded_by"]).stdout
    wait_output(first, "migrate:1", "web:1")
    wait_output(surged, "migrate:2", "web:2")
    wait_output(added, "migrate:3", "new:3")
    wait_output(replaced, "migrate:4", "web:4")
    types = {event["type"] for event in cluster.events(query="about=web")}
    assert "rolled_back" in types and "progress" not in types
