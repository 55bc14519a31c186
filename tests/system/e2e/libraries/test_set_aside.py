"""Messages that cannot be handled: what the status says, and what an operator can do."""

import json

import pytest

from tests.lib.harness import wait_until

pytestmark = [pytest.mark.cluster(servers=1, agents=1), pytest.mark.timeout(180)]

# A room notes what it hears and what comes back. "poison" ends its process, and "typo" fails.
ROOM = """
import os, brood

def handle(worker, request):
    if "send" in request:
        for body in request["send"]:
            worker.send(request.get("to", "room"), body, key=request.get("key"))
    elif "say" in request:
        if not os.path.exists(os.environ["REPAIRED"]):
            if request["say"] == "poison":
                os._exit(137)
            if request["say"] == "typo":
                raise ValueError("a typo \\x1b[2J in the handler")
        worker.state.append(request["say"])
    return worker.state

def come_back(worker, message, error):
    worker.state.append("returned")

brood.run(handle, state=[], on_undelivered=come_back if os.environ["TAKES_BACK"] else None)
"""
PRIVATE = "for the eyes of the tenant"


def deploy(cluster, name="room", repaired="/nonexistent", takes_back=True, **fields):
    spec = {
        "name": name,
        "command": ["/usr/bin/python3", "-c", ROOM],
        "count": "on_demand",
        "channel": True,
        "may_call": ["room", "ledger"],
        "env": {"REPAIRED": repaired, "TAKES_BACK": "yes" * takes_back},
        **fields,
    }
    manifest = {"application": "chat", "children": [spec], "update": {"stable_ms": 0}}
    cluster.api("POST", "/v1/apply?wait&timeout_ms=60000", manifest, timeout=90)


def call(cluster, key, body):
    path = f"/v1/services/room/keys/{key}/call?timeout_ms=60000"
    return cluster.api("POST", path, body, timeout=90)


def tell(cluster, sender, key, *words, to="room"):
    bodies = [{"say": word, "note": PRIVATE} for word in words]
    call(cluster, sender, {"send": bodies, "to": to, "key": key})


def heard(cluster, key):
    """Does not wake the key."""
    return cluster.api("GET", f"/v1/services/room/keys/{key}/state", status=(200, 404))


def brood(cluster, *arguments, code=0):
    done = cluster.run(*arguments, timeout=60)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def inbox(cluster, name):
    return json.loads(brood(cluster, "-o", "json", "child", "inbox", name))["items"]


def wait_set_aside(cluster, name, count=1):
    def found():
        items = [item for item in inbox(cluster, name) if item["state"] == "set_aside"]
        return len(items) == count and items

    return wait_until(f"{count} are set aside at {name}", found, 90, 0.5)


def put_to_sleep(cluster, *keys):
    for key in keys:
        brood(cluster, "stop", f"room/{key}")
        assert cluster.api("GET", f"/v1/services/room/keys/{key}")["asleep"]


def test_a_poison_message_is_set_aside_and_goes_back_when_it_is_dropped(cluster):
    deploy(cluster)
    tell(cluster, "alice", "lobby", "poison", "later")
    (poison,) = wait_set_aside(cluster, "room/lobby")
    assert (poison["from"], poison["crashes"]) == ("room/alice", 3)
    assert poison["body"] == {"say": "poison", "note": PRIVATE}
    tell(cluster, "bob", "lobby", "hello")
    wait_until("others are served", lambda: call(cluster, "lobby", {}) == ["hello"])
    put_to_sleep(cluster, "alice", "lobby")

    for about in [], ["room"], ["room/lobby"]:
        status = brood(cluster, "status", *about, code=1)
        assert f"{poison['id']} from room/alice to room/lobby: the process ended" in status
        assert "brood child inbox room/lobby --retry all" in status
    assert "set aside" not in cluster.run("status", "room/bob").stdout
    for name in "room", "room/lobby":
        assert "1 waiting, 1 set aside" in brood(cluster, "show", name)
    later = inbox(cluster, "room/lobby")[1]
    refusal = brood(cluster, "child", "inbox", "room/lobby", "--retry", later["id"], code=4)
    assert "it has not failed" in refusal
    cluster.api("POST", f"/v1/children/room/inbox/drop?id={poison['id']}", status=400)
    cluster.api("POST", "/v1/children/room%2Flobby/inbox/drop", status=400)
    assert cluster.api("POST", "/v1/children/room/inbox/drop?id=all&dry_run")["count"] == 1
    assert cluster.api("GET", "/v1/services/room/keys/lobby")["asleep"]

    drop = "child", "inbox", "room/lobby", "--drop", poison["id"]
    assert brood(cluster, *drop) == "room/lobby: 1 message dropped\n"
    assert "has no message" in brood(cluster, *drop, code=3)
    wait_until("the sender knows", lambda: heard(cluster, "alice") == ["returned"])
    wait_until("the next one has its turn", lambda: heard(cluster, "lobby") == ["hello", "later"])
    assert "messages_set_aside" not in cluster.problems()
    events = cluster.events()
    (dropped,) = [event for event in events if event["type"] == "messages_dropped"]
    assert dropped["by"] and poison["id"] in dropped["reason"]
    assert PRIVATE not in json.dumps(events) + status


def test_an_operator_retries_the_messages_of_a_whole_service(cluster):
    repaired = cluster.witness_dir + "/repaired"
    deploy(cluster, repaired=repaired)
    keys = ["a", "b", "c"]
    for key in keys:
        tell(cluster, "alice", key, "poison", "later")
    wait_set_aside(cluster, "room", 3)
    put_to_sleep(cluster, *keys)
    status = brood(cluster, "status", code=1)
    assert "3 messages are set aside, such as" in status
    assert "brood child inbox room --retry all" in status

    paged, cursor = [], ""
    while cursor is not None:
        page = cluster.api("GET", f"/v1/children/room/inbox?limit=1&cursor={cursor}")
        paged, cursor = paged + page["items"], page["next_cursor"]
    assert len(paged) == 6 and paged == inbox(cluster, "room")

    with open(repaired, "w", encoding="ascii"):
        pass
    assert brood(cluster, "child", "inbox", "room", "--retry=all") == "room: 3 messages retried\n"
    for key in keys:
        wait_until("all arrive in order", lambda k=key: heard(cluster, k) == ["poison", "later"])
    assert inbox(cluster, "room") == []


def test_a_release_retries_messages_that_are_failing_or_set_aside(cluster):
    deploy(cluster)
    tell(cluster, "alice", "lobby", "poison")
    tell(cluster, "alice", "hall", "typo")
    wait_set_aside(cluster, "room")
    wait_until("it is reported", lambda: "a typo" in cluster.problems().get("messages_failing", ""))
    for output in brood(cluster, "status", code=1), brood(cluster, "child", "inbox", "room"):
        assert "a typo" in output and "\x1b" not in output
    put_to_sleep(cluster, "alice", "lobby")

    deploy(cluster, repaired="/")
    wait_until("the poison is handled", lambda: heard(cluster, "lobby") == ["poison"])
    wait_until("so is the other", lambda: heard(cluster, "hall") == ["typo"])
    assert not [code for code in cluster.problems() if code.startswith("messages_")]


def test_a_returned_message_that_nobody_handles_is_kept_until_it_is_retried_or_dropped(cluster):
    deploy(cluster, takes_back=False)
    tell(cluster, "alice", "books", "first", "second", to="ledger")
    first, second = wait_set_aside(cluster, "room/alice", 2)
    assert (first["kind"], first["to"], first["key"]) == ("undelivered", "ledger", "books")
    assert first["failure"]["code"] == "not_found"
    put_to_sleep(cluster, "alice")
    assert "has come back undelivered" in brood(cluster, "status", code=1)

    deploy(cluster, "ledger")
    brood(cluster, "child", "inbox", "room/alice", "--drop", first["id"])
    brood(cluster, "child", "inbox", "room/alice", "--retry", second["id"])
    state = "/v1/services/ledger/keys/books/state"
    wait_until("it arrives", lambda: cluster.api("GET", state, status=(200, 404)) == ["second"])
    assert inbox(cluster, "room") == inbox(cluster, "ledger") == []


# Each asks the room "slow", which refuses once a file exists. Neither takes messages back.
RELAYS = {
    "python": """
import os, time, brood
async def handle(worker, request):
    if worker.key != "slow":
        return await worker.call("room", 1, key="slow")
    while not os.path.exists(os.environ["REPAIRED"]):
        time.sleep(0.02)
    raise brood.Error("not today")
brood.run(handle)
""",
    "node": """
const brood = require('brood');
brood.run({ async onCall(worker) {
  if (worker.key !== 'slow') return worker.call('room', 1, { key: 'slow' });
  while (!require('fs').existsSync(process.env.REPAIRED))
    await new Promise((go) => setTimeout(go, 20));
  throw new brood.BroodError('not today');
} });
""",
}


@pytest.mark.parametrize(
    "language", ["python", pytest.param("node", marks=pytest.mark.needs("node"))]
)
def test_an_uncaught_refusal_is_set_aside_unless_a_caller_learns_of_it(cluster, language):
    gate = f"{cluster.directory}/gate"
    runner = ["node", "-e"] if language == "node" else ["/usr/bin/python3", "-c"]
    deploy(cluster, repaired=gate, command=[*runner, RELAYS[language]])
    workers = "/v1/services/room/keys"
    cluster.api("POST", f"{workers}/hasty/messages", {}, status=202)
    wait_until("the first has called", lambda: len(inbox(cluster, "room")) == 1)
    cluster.api("POST", f"{workers}/hasty/call?timeout_ms=1000", {}, status=504)
    open(gate, "w", encoding="ascii").close()
    assert [item["kind"] for item in wait_set_aside(cluster, "room", 2)] == ["undelivered"] * 2

    refusal = cluster.api("POST", f"{workers}/patient/call?timeout_ms=60000", {}, status=422)
    assert "not today" in json.dumps(refusal)
    assert inbox(cluster, "room/patient") == []


def test_the_status_names_a_stopped_recipient_and_the_sender_that_it_holds_back(cluster):
    deploy(cluster)
    deploy(cluster, "ledger", count=None)
    brood(cluster, "stop", "ledger")
    for _ in range(3):
        tell(cluster, "alice", None, "x" * 20000, "y" * 25000, to="ledger")
    put_to_sleep(cluster, "alice")
    wait_until(
        "both are reported", lambda: {"messages_waiting", "inbox_full"} <= {*cluster.problems()}
    )
    problems = cluster.problems()
    assert "6 messages are waiting for a child that does not run" in problems["messages_waiting"]
    assert "room/alice: its clients wait for room in the inbox of ledger" in problems["inbox_full"]
    assert "all is well" not in brood(cluster, "status").lower()

    brood(cluster, "child", "inbox", "ledger", "--drop", inbox(cluster, "ledger")[0]["id"])
    wait_until("the sender knows", lambda: heard(cluster, "alice") == ["returned"])
    assert "inbox_full" not in cluster.problems()
