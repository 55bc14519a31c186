"""docs/openapi.yaml against running servers. tests/system/openapi has the linter and the generated
client."""

import os
import signal
import sys

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import ROOT, remark, wait_until
from tests.lib.managed import ManagedCluster
from tests.lib.programs import send_request
from tests.lib.saver import Saver
from tests.system.e2e import malformed
from tests.system.e2e.agents.test_stalls import has_sanitizer
from tests.system.e2e.files.test_versions import archive
from tests.system.e2e.openapi import JSON, Api, mismatches

SLEEP = {"command": ["/bin/sleep", "100000"]}
NOWHERE = SLEEP | {"placement": {"require": ["zone == nowhere"]}}
SPEAKER = [sys.executable, str(ROOT / "tests/system/e2e/speaker.py")]
RUNNING = {"wait": "running", "stable_ms": 0}
TOO_SOON = {"wait": "running", "stable_ms": 600000, "timeout_ms": 1}
SUCCESS = (200, 201, 202, 204)
ABSENT = {
    "name": "77",
    "group": "nobody",
    "action": "retry",
    "id": "shop@99999",
    "sha256": "0" * 64,
    "file": "none.js",
    "key": "k",
    "number": "99",
    "child": "nobody",
    "object": "nobody.0000000001.0000000000100000",
}
# Described answers that the first scenario does not provoke, and what each would take. Any other
# that it misses is a failure.
NO_SOURCE = {"from": None, "replace": None}
NOT_PROVOKED = {
    (101, "a WebSocket: see cli/test_exec.py"): "execCommand",
    (204, "a recovery from a copy that lacks a witness"): "confirmNodeDead",
    (200, "a CA: see security/test_authority.py"): "getAuthority",
    (202, "a CA: see security/test_authority.py"): "rotateAuthority",
    (204, "a CA: see security/test_authority.py"): "rotateAuthority",
    (202, "a key file: see security/test_key_rotation.py"): "rotateSecretsKey deliverSecretsKey",
    (409, "a full disk"): "pushBlob",
    (409, "a waiting message: see libraries/test_set_aside.py"): "changeInbox",
    (409, "a leader without another voter"): "transferLeadership",
    (409, "servers with different secrets keys"): "resealSecrets",
    (410, "a damaged object: see files/test_versions.py"): "getChildFiles putChildFiles",
    (410, "an interrupted call: see libraries/test_conformance.py"): "callChild callWorker",
    (410, "more events than are kept"): "streamEvents",
    (
        429,
        "many stalled transfers or messages",
    ): "pushBlob getBlobContent getAgentBlob sendMessage callChild",
    (429, "many requests that wait for a stalled agent"): "getUsage",
    (503, "a server in its first moments"): "getOwnServer",
    (200, "a CA: see security/test_renewal.py"): "renewCertificate issueMetricsCertificate",
    (204, "a CA: see security/test_renewal.py"): "renewCertificate issueMetricsCertificate",
}


def service_manifest(version, **update):
    entry = {
        "name": "api",
        "count": 2,
        "reload": {"signal": "SIGCONT", "settle_ms": 0},
        "env": {"V": version},
    }
    return {"children": [SLEEP | entry], "update": {"stable_ms": 0, **update}}


def furnish_saved_files(api, cluster):
    """Saves a version in the agent's place. The agent itself does not save an empty directory."""
    api("putChild", 201, SLEEP | {"files": "saved"}, name="notes", **RUNNING)
    saver = Saver(cluster, "n1", "notes")
    base_id = saver.commit(b"an object")["content_id"]
    api.operations["getAgentObject"].usual.update(files_id=saver.files_id, content_id=base_id)
    api.operations["getObject"].usual.update(object=saver.object_name(base_id))
    wait_until(
        "this server has the object", lambda: api("getObject", (200, 404), local=True).status == 200
    )


def furnish(api, cluster):
    """Creates what the examples speak of, and gives them the ids that the server has chosen."""
    wait_until(
        "each server has reported its release",
        lambda: all(server["version"] for server in cluster.api("GET", "/v1/cluster")["servers"]),
    )
    blob = api("pushBlob", 201).json["sha256"]
    api("putApplication", 201)
    api(
        "putChild",
        201,
        {
            "command": SPEAKER,
            "channel": True,
            "may_call": ["web"],
            "groups": ["web"],
            "reload": {"signal": "SIGCONT", "settle_ms": 0},
            "artifacts": [{"blob": blob, "to": "hello"}],
            "secrets": {"PASSWORD": "correct horse"},
        },
        **RUNNING,
    )
    api("callChild", 200)
    wait_until("it has output", lambda: "heard" in cluster.get("/v1/children/web/logs").text)
    api("applyManifest", 200, service_manifest("1"), **RUNNING)
    room = {"command": SPEAKER, "channel": True, "count": "on_demand"}
    api("putService", 200, room, name="room")
    cluster.wait_tried()
    api("putWorkerState", 200)
    api("putWorkerState", 200, key="hall")
    api("putChildFiles", 201, archive({"page": b"hello"}), **NO_SOURCE)
    api("putChild", 201, NOWHERE | {"channel": True}, name="counter")
    api("putChildState", 200)
    api("beginRun", 201, NOWHERE | {"restart": "temporary"})
    api("putChild", 201, SLEEP | {"schedule": {"cron": "17 4 29 2 *"}}, name="nightly")
    furnish_saved_files(api, cluster)
    api("joinGroup", 201)
    api("registerName", 201, {"address": "10.0.0.9", "ttl_ms": 3600000})
    # This rollout stays in progress, however long the test takes.
    stuck = {"children": [NOWHERE | {"name": "unplaced"}], "update": {"deadline_ms": 3600000}}
    ids = {
        "shop@9": api("applyManifest", 200, stuck).json["rollout"],
        "t-17": api("createToken", 201).json["id"],
    }
    for operation in api.operations.values():
        operation.usual = {name: ids.get(value, value) for name, value in operation.usual.items()}
    api.operations["relayCall"].usual.update(to="web", epoch=cluster.child("web")["epoch"])
    del api.operations["joinCluster"]  # it needs a cluster with a CA: see security/test_join.py
    wait_until(
        "the leader has found no node", lambda: "zone" in cluster.child("unplaced")["reason"]
    )


def exercise(api, operation_id, status, body=None, **given):
    """Sends the example with each value of each query parameter, a write as a dry run. Then as it
    is given, in earnest."""
    operation = api.operations[operation_id]
    dry_run = given | ({"dry_run": True} if "dry_run" in operation.query else {})
    for name, parameter in operation.query.items():
        schema = parameter["schema"]
        values = (
            schema.get("enum")
            or [schema[key] for key in ("example", "default", "maximum") if key in schema]
            or [malformed.sample(schema)]
        )
        if name == "cursor" and "limit" in operation.query and name not in given:
            values = [api(operation.id, 200, limit=1).json["next_cursor"]]
        for value in [] if name in dry_run or name in operation.usual else values:
            extra = {"index": {"wait_ms": 0}, "wait": {"timeout_ms": 0}}.get(name, {})
            if (name, value) == ("state", "asleep"):
                extra = {"service": "room"}
            api(
                operation.id,
                307 if name == "redirect" else SUCCESS,
                body,
                **dry_run,
                **{name: value},
                **extra,
            )
    return api(operation.id, status, body, **given)


def refusals_that_all_share(api):
    for number, operation in enumerate(api.operations.values(), 1):
        api.come_from(f"127.0.1.{number}")
        api(operation.id, 400, unheard_of=1)
        api(operation.id, 403, headers={"Origin": "http://other.example"})
        if (
            "404" in operation.responses
            and operation.arguments
            and operation.id not in ("putChild", "putService", "beginRun", "pushBlob")
        ):
            api(operation.id, 404, **{name: ABSENT[name] for name in operation.arguments})
        if "304" in operation.responses:
            api(
                operation.id, 304, headers={"If-None-Match": api(operation.id, 200).headers["ETag"]}
            )
        for name, value in (("If-Match", '"99999"'), ("If-None-Match", "*")):
            if name in operation.headers and operation.method != "GET":
                api(operation.id, 412, headers={name: value})
        if "index" in operation.query and "409" in operation.responses:
            api(operation.id, 409, index=99999)
        if operation.type:
            api(operation.id, 413, b"", {"Content-Length": str(1 << 40), "Expect": "100-continue"})
    api.come_from("127.0.0.1")


def field_examples_and_defaults(api):
    for operation in api.operations.values():
        if operation.type == JSON:
            for what in mismatches(operation.media, operation.example):
                api.fault(operation, f"its example: {what}")
    for operation in map(api.operations.get, ("putChild", "applyManifest")):
        for _, schema, _, whole in malformed.places(operation.media["schema"], operation.example):
            if "example" in schema:
                api(operation.id, 200, whole(schema["example"]), dry_run=True)

    def compare(schema, sent, shown):
        for name, inner in schema.get("properties", {}).items():
            if name not in sent and "x-default" in inner:
                assert shown[name] == inner["x-default"], f"the default of {name}"
            if isinstance(shown[name], dict):
                compare(inner, sent.get(name, {}), shown[name])
            elif "items" in inner and name in sent:
                compare(inner["items"], sent[name][0], shown[name][0])

    schema = api.operations["putChild"].media["schema"]
    sent = NOWHERE | {
        "health": {"port": 80},
        "process": {"nice": 1},
        "sandbox": {"private_tmp": True},
        "limits": {"pids": 9},
        "hooks": {"stop": [SLEEP]},
        "directories": [{"path": "x"}],
    }
    compare(schema, sent, api("putChild", 201, sent, name="defaults").json["spec"])
    api("deleteChild", 202, name="defaults")


def reads(api):
    child = api("getChild", 200).json
    for operation in api.operations.values():
        if operation.method == "GET" and operation.id not in (
            "execCommand",
            "getChildFiles",
            "getLogs",
            "getOutcome",
            "getMergedLogs",
            "getSnapshot",
            "exportManifests",
            "getAuthority",
            "checkObjects",
        ):
            exercise(api, operation.id, 200)
    exercise(api, "queryProxyRoutes", 200)
    exercise(api, "getChildFiles", 200, at=None, path=None, list=None, cursor=None)
    api("getChildFiles", 200, path="page", at="2200-01-01T00:00:00Z")
    api("getChildFiles", 200, list=True, cursor="YQ")
    api("getChildFiles", 409, path=".")
    exercise(api, "execCommand", 204, key=None)
    api("execCommand", 409, name="unplaced")
    exercise(api, "getLogs", 200, follow=False, epoch=None, previous=False)
    api("getLogs", 200, epoch=child["epoch"])
    api("getLogs", 409, name="unplaced")
    positions = {"from": "api-0:1.1,api-1:1.1"}
    exercise(api, "getMergedLogs", 200, follow=False, previous=False, **positions)
    others = dict.fromkeys(("rollout", "node", "machine", "server"))
    exercise(api, "getOutcome", 200, name="web", wait="running", timeout_ms=0, **others)
    api("getOutcome", 200, name=None, node="n1", wait="drained", timeout_ms=0)
    api("getOutcome", 200, name=None, machine="n1")
    api("getOutcome", 200, name=None, wait="rebalanced", timeout_ms=0)
    api("getOutcome", 404, name=None, rollout=ABSENT["id"])
    for name in ("getMergedLogs", "resolveName", "getStatus", "getUsage", "getTraffic"):
        api(name, 404, about="nobody")
    exercise(api, "pinObjects", 204)
    exercise(api, "getSnapshot", 200, plain_secrets=True)
    api("getSnapshot", 409)
    exercise(api, "exportManifests", 200, name="api", release=1, application=None)
    api("exportManifests", 200, application="shop")
    api("exportManifests", 404, name="nobody")
    api("exportManifests", 409, name="api-0")
    api("getSnapshot", 504, min_index=99999, wait_ms=1)
    for name in ("listChildren", "listServices", "listApplications"):
        api(name, 404, application="nobody")
    api("lookUpName", 504, **TOO_SOON)
    for name in ("getLogs", "getMergedLogs", "streamEvents"):
        api(name, 200, headers={"Accept": "text/event-stream"})
    for name in ("getBlobContent", "getAgentBlob"):
        api(name, 206, headers={"Range": "bytes=3-"})
    api("getDashboardFile", 200, file="style.css")
    exercise(api, "checkFence", 200)


def saved_files(api, cluster):
    api("checkObjects", 204)
    api("putObject", 204)
    api("saveFiles", 307)
    with Api(cluster, cluster.wait_leader()) as leader:
        leader("saveFiles", 200)
    api.seen |= leader.seen
    api("deleteChild", 200, name="notes", wait="removed")


def messages(api):
    for name, status in (
        ("sendMessage", 202),
        ("callChild", 200),
        ("publishToGroup", 202),
        ("callGroup", 200),
    ):
        exercise(api, name, status)
    api("callChild", 422, {"do": "refuse"})
    api("callGroup", 200, {"do": "refuse"})
    api("relayCall", 200)
    api("relayCall", 409, epoch=1)
    api("callChild", 504, {"do": "silent"}, timeout_ms=1)
    api("callGroup", 200, {"do": "silent"}, timeout_ms=1)
    api("putChild", 201, NOWHERE | {"channel": True, "groups": ["web"]}, name="absent")
    api("publishToGroup", 202, timeout_ms=50)
    for name in ("sendMessage", "callChild"):
        api(name, 409, name="unplaced")
        api(name, 503, name="absent", timeout_ms=50)
    api("putChild", 201, SLEEP | {"channel": True}, name="deaf", **RUNNING)
    wait_until(
        "its socket is full",
        lambda: api("sendMessage", (202, 504), ["x" * 60000], name="deaf", timeout_ms=100).status
        == 504,
    )


def names_and_groups(api):
    exercise(api, "registerName", 200)
    exercise(api, "unregisterName", 204)
    api("registerName", 409, name="web")
    api("unregisterName", 409, name="web")
    exercise(api, "joinGroup", 200)
    exercise(api, "leaveGroup", 204)
    api("leaveGroup", 409, group="web")


def rollouts(api):
    for name in ("pauseRollout", "resumeRollout", "abortRollout"):
        exercise(api, name, 200)
    api("putChild", 200, NOWHERE | {"meta": {"note": "changed since"}}, name="unplaced", adopt=True)
    api("rollbackRollout", 409)
    api("applyManifest", 200, dry_run=True, pending_blobs="0" * 64)
    plan = api("applyManifest", 200, dry_run=True, stable_ms=0).json
    api("applyManifest", 200, dry_run=True, stable_ms=0, if_plan=plan["plan_id"])
    done = exercise(
        api,
        "applyManifest",
        200,
        if_plan=None,
        pending_blobs=None,
        if_index=plan["index"],
        **RUNNING,
    ).json["rollout"]
    for name in ("pauseRollout", "resumeRollout", "abortRollout"):
        api(name, 409, id=done)
    api("applyManifest", 412, if_plan=plan["plan_id"])
    api("applyManifest", 404, {"children": [SLEEP | {"name": "x", "application": "nobody"}]})
    api(
        "applyManifest",
        409,
        {"children": [{"name": "broken", "command": ["/bin/false"]}], "update": {}},
        wait="running",
    )


def follow(api, response, state="succeeded"):
    """Waits until the rollout that a response names is in that state, and returns its id."""
    number = response.json.get("rollout") or response.json["id"]
    wait_until(
        f"{number} is {state}", lambda: api("getRollout", 200, id=number).json["state"] == state
    )
    return number


def releases(api):
    api("rollbackApplication", 409)
    second = follow(api, api("applyManifest", 200, service_manifest("2", canary=1)), "paused")
    api("resumeRollout", 409, id=second)
    stale = "0" * 16
    api("rollbackApplication", 412, if_plan=stale)
    api("rollbackRollout", 412, id=second, if_plan=stale)
    follow(api, exercise(api, "promoteRollout", 200, id=second))
    follow(api, exercise(api, "rollbackRollout", 200, id=second, if_plan=None))
    api("applyManifest", 200, service_manifest("2"), **RUNNING)
    follow(api, exercise(api, "rollbackApplication", 200, if_plan=None))
    mixed = follow(api, api("applyManifest", 200, service_manifest("3", canary=1)), "paused")
    api("abortRollout", 200, id=mixed)
    api("promoteRollout", 409, id=mixed)
    api("updateService", 409)
    api("applyManifest", 200, service_manifest("3"), **RUNNING)
    for note in ("one", "two"):
        entry = SLEEP | {"name": "plain", "meta": {"note": note}}
        api("applyManifest", 200, {"children": [entry]}, **RUNNING)
    follow(api, api("rollbackApplication", 200, name="plain"))


def services(api):
    for owner, unsuitable in (("Worker", "api"), ("Child", "api-0")):
        for name in (f"put{owner}State", f"delete{owner}State"):
            exercise(api, name, 200)
            api(name, 409, name=unsuitable)
    api("deleteChild", 202, name="counter")
    exercise(api, "changeInbox", 200, name="room", cursor="cm9vbS9h")  # after room/a
    api("getWorkerState", 409, name="api")
    whole = dict.fromkeys(("path", "file_name", "executable"))
    exercise(api, "putChildFiles", 200, replace=True, **{"from": "room/archive"}, **whole)
    one = {"path": "bin/", "file_name": "tool", "executable": True}
    api("putChildFiles", 200, dry_run=True, **one, **NO_SOURCE)
    api("putChildFiles", 409, archive({}), **NO_SOURCE)
    exercise(api, "restoreChild", 200)
    api("restoreChild", 202, {"undo": 1}, name="room")
    api("restoreChild", 404, {"version": 99})
    api("restoreChild", 409, name="api")
    exercise(api, "wakeWorker", 200, undo_removal=False)
    api("wakeWorker", 202, **{"async": True})
    exercise(api, "callWorker", 200)
    api("callWorker", 422, {"do": "refuse"})
    exercise(api, "sendWorkerMessage", 202)
    exercise(api, "deleteWorker", 202)
    wait_until("it is back", lambda: api("wakeWorker", (202, 503), undo_removal=True).status == 202)
    api("deleteWorker", 202, purge=True)
    for name in ("wakeWorker", "callWorker", "sendWorkerMessage", "deleteWorker"):
        api(name, 409, name="api")
    api("deleteChild", 409, name="api-0")
    api("putChild", 201, NOWHERE, name="api-2")
    api("scaleService", 409, {"count": 3})
    api("putService", 409, SLEEP | {"count": 2, "application": "shop"})
    exercise(api, "putService", 200, SLEEP | {"count": 0}, name="spare")
    follow(api, exercise(api, "scaleService", 200, {"count": 1}))
    for name in ("updateService", "restartApplication"):
        follow(api, exercise(api, name, 200))
    follow(api, exercise(api, "updateSecrets", 200, {"secrets": {"DB_PASSWORD": "another"}}))
    api("updateSecrets", 409, {"secrets": {"DB_PASSWORD": None}})
    follow(api, exercise(api, "actOnWorkloads", 200))
    api("actOnWorkloads", 200, {"verb": "signal", "signal": "SIGCONT", "names": ["api"]})
    exercise(api, "stopApplication", 200, wait="true")
    api("restartApplication", 409)
    api("actOnWorkloads", 409, {"verb": "signal", "signal": "SIGHUP", "names": ["api"]})
    exercise(api, "startApplication", 200)
    exercise(api, "deleteService", 202)


def schedules(api):
    for name in ("pauseChild", "resumeChild", "triggerChild"):
        exercise(api, name, 200)
        api(name, 409, name="web")
    api("triggerChild", 409)


def children(api):
    exercise(api, "reloadChild", 200)
    exercise(api, "signalChild", 200)
    exercise(api, "stopChild", 200, wait="stopped")
    for name in ("reloadChild", "signalChild"):
        api(name, 409)
    api("lookUpName", 409, wait="running")
    for name in ("startChild", "restartChild", "moveChild", "putChild"):
        exercise(api, name, 200, **RUNNING)
    api("moveChild", 409, {})
    api("putChild", 404, SLEEP | {"application": "nobody"})
    api("beginRun", 409, NOWHERE | {"restart": "temporary"})
    api("stopChild", 200, name="backup")
    api("beginRun", 404, like="nobody")
    exercise(api, "beginRun", 200, replace=True, like="web")
    exercise(api, "dismissFailure", 200)
    exercise(api, "createChild", 201)
    api("createChild", 409)
    for name in ("startChild", "moveChild", "putChild", "restartChild"):
        api(name, 504, **TOO_SOON)
    api("createChild", 504, SLEEP | {"name": "late"}, **TOO_SOON)


def whole_removals(api):
    """The release cannot finish, so a request that would abort it needs a confirmation."""
    entries = [
        NOWHERE | {"name": "first", "count": 1},
        SLEEP | {"name": "second", "count": 1, "after": {"first": "ready"}},
    ]
    api("applyManifest", 200, {"children": entries})
    for operation_id in "stopApplication", "deleteService", "deleteApplication":
        api(operation_id, 409, name="first")
    api("actOnWorkloads", 409, {"verb": "remove", "names": ["first"]})
    api("deleteApplication", 409, name="first", forget=True)
    exercise(api, "deleteApplication", 202, name="first", abort_release=True, forget=False)
    api("actOnWorkloads", 202, {"verb": "remove", "names": ["second"]})
    api("actOnWorkloads", 404, {"verb": "remove", "names": ["second"]})


def removals(api):
    """A child that ignores its stop signal holds itself and its application in the middle of their
    removal."""
    exercise(api, "putApplication", 200)
    stubborn = SLEEP | {"application": "shop", "stop_signal": "SIGCONT", "shutdown_ms": -1}
    pid = api("putChild", 201, stubborn, name="stubborn", **RUNNING).json["pid"]
    for name in ("stopChild", "deleteChild"):
        api(name, 504, name="stubborn", wait="stopped", timeout_ms=1)
    exercise(api, "deleteApplication", 202, name="shop", forget=True, force=True)
    for name in ("startChild", "stopChild", "restartChild", "dismissFailure", "joinGroup"):
        api(name, 409, name="stubborn")
    api("putApplication", 409)
    api("putChild", 409, stubborn, name="another")
    os.kill(pid, signal.SIGKILL)
    api("deleteApplication", 409, name="default", forget=True)
    exercise(api, "pushBlob", 200)
    api("deleteBlob", 409)
    exercise(api, "deleteChild", 200, wait="stopped")
    exercise(api, "deleteBlob", 204)
    api("pushBlob", 404, b"")


def node_data(api):
    api(
        "putChild",
        201,
        {"command": ["echo"], "restart": "temporary"},
        name="preview",
        wait="completed",
    )
    api("deleteNodeData", 409)
    api("deleteChild", 200, name="preview", wait="removed")
    exercise(api, "deleteNodeData", 200, dry_run=True)
    wait_until("the agent has let go", lambda: api("deleteNodeData", (204, 409)).status == 204)
    exercise(api, "permitSweep", 200)
    for operation_id in "renewCertificate", "issueMetricsCertificate":
        api(operation_id, 409)
        api(operation_id, 307, redirect=True)


def nodes(api):
    """This test is the agent of n2."""
    node_data(api)
    api("rebalance", 200, wait="true")
    for name, status in (
        ("updateNode", 200),
        ("rebalance", 202),
        ("cordonNode", 200),
        ("drainNode", 200),
        ("uncordonNode", 200),
    ):
        exercise(api, name, status)
    for name in ("registerAgent", "deleteNode", "confirmNodeDead"):
        api(name, 409)
    session = {"session": exercise(api, "registerAgent", 200, name="n2").json["session"]}
    exercise(api, "renewLease", 200, session, name="n2")
    exercise(
        api,
        "reportChildren",
        200,
        api.operations["reportChildren"].example | session | {"leaving": True},
        name="n2",
    )
    for name in ("renewLease", "reportChildren"):
        api(name, 409, name="n2")
    api("listNodeData", 409, name="n2")
    for name, status in (("confirmNodeDead", 200), ("revokeNode", 204), ("deleteNode", 200)):
        exercise(api, name, status, name="n2")
    api("removeMachine", 409, dead=True)
    for name in ("n3", "n4"):
        session = {"session": api("registerAgent", 200, name=name).json["session"]}
        report = api.operations["reportChildren"].example | session | {"leaving": True}
        api("reportChildren", 200, report, name=name)
    exercise(api, "removeMachine", 202, name="n3")
    api("removeMachine", 200, name="n4", wait="true")


def tokens(api):
    taken = {"sha256": "1" * 64}
    exercise(api, "bootstrapToken", 201, taken)
    api("bootstrapToken", 409)
    exercise(api, "recoverToken", 201)
    api("recoverToken", 409, taken)
    secret = api("recoverToken", 201).json["secret"]
    wait_until(
        "the follower knows the token",
        lambda: api(
            "createSession", (201, 409), headers={"Authorization": f"Bearer {secret}"}
        ).status
        == 201,
    )
    api("createSession", 409)
    api("deleteSession", 204)
    exercise(api, "revokeToken", 204)
    exercise(api, "createToken", 201)
    api("createToken", 409, api.operations["createToken"].example | taken)


def servers(api):
    exercise(api, "updateCluster", 200)
    exercise(api, "resealSecrets", 200)
    exercise(api, "reportRelease", 204)
    exercise(api, "announceEra", 204, api("getEra", 200).json)
    api("announceEra", 409)
    exercise(api, "forwardWrites", 200, b"DELETE\0/v1/names/absent\0\0\0")
    api("updateCluster", 409, {"format": 99})
    api("updateCluster", 409, {"certificate_lifetime_ms": 60000})
    api("rotateSecretsKey", 409)
    api("rotateSecretsKey", 307, redirect=True)
    api("deliverSecretsKey", 409, {"key": "unexpected"})
    api("rotateAuthority", 409)
    api("rotateAuthority", 307, redirect=True)
    api("getAuthority", 404)
    api("reportRelease", 409, {"version": "0.0.1", "format": 0})
    exercise(api, "addServer", 201)
    api("addServer", 200)
    api("addServer", 409, api.operations["addServer"].example | {"id": 1})
    api("getOutcome", 404, name=None, server="nobody")
    api("getOutcome", 200, name=None, server=1, wait="joined")
    api("removeMachine", 200, name="server-4", wait="true")
    api("streamEvents", 200)  # by now there are events of every topic


def crowds(api):
    # And `absent`.
    api(
        "applyManifest",
        200,
        {"children": [NOWHERE | {"name": "many", "count": 1000, "groups": ["web"]}]},
    )
    for name in ("publishToGroup", "callGroup"):
        api(name, 409)


def outages(api, cluster, own):
    """Ends every program but the server that is asked."""
    leader = cluster.wait_leader()
    cluster.programs["agent-n1"].end(signal.SIGTERM)
    api("getLogs", 503, name="deaf")
    (third,) = set(cluster.numbers()) - {own, leader}
    cluster.server(third).end(signal.SIGKILL)
    wait_until(
        "the leader misses it",
        lambda: api("getCluster", 200).json["servers"][third - 1]["reachable"] is False,
    )
    api("removeMachine", 409, name=f"server-{own}")
    exercise(api, "transferLeadership", 202)
    wait_until("it leads", lambda: api("streamEvents", (503, 409), after=99999).status == 409)
    cluster.server(leader).end(signal.SIGKILL)
    wait_until("it has no leader", lambda: api("getReadiness", (200, 503)).status == 503)
    for name in ("pushBlob", "getSnapshot", "getHealth"):
        api(name, 503)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=1, server_flags=STEADY_LEADER)
def test_every_operation_parameter_example_and_error_of_openapi_is_as_described(cluster):
    exercise_everything(cluster)


def exercise_everything(cluster):
    """Through a follower, so that each write is also forwarded. Returns the Api."""
    # So that a transfer must pass over the dead server.
    follower = max(set(cluster.numbers()) - {cluster.wait_leader()})
    with Api(cluster, follower) as api:
        furnish(api, cluster)
        cluster.api("PATCH", "/v1/cluster", {"name": "production"})  # as in the examples
        for part in (
            refusals_that_all_share,
            field_examples_and_defaults,
            reads,
            lambda api: saved_files(api, cluster),
            messages,
            names_and_groups,
            rollouts,
            releases,
            services,
            children,
            schedules,
            whole_removals,
            removals,
            nodes,
            tokens,
            servers,
            crowds,
        ):
            part(api)
        outages(api, cluster, follower)
        # 401: the next scenario
        described = {
            (name, int(status))
            for name, operation in api.operations.items()
            for status in operation.responses
            if status not in ("default", "401")
        }
        excused = {
            (name, status) for (status, _), names in NOT_PROVOKED.items() for name in names.split()
        }
        for name, status in sorted((described - api.seen) ^ excused):
            why = "needlessly in NOT_PROVOKED" if (name, status) in excused else "never answered"
            api.fault(api.operations[name], f"{status} is {why}")
    remark(
        f"{len(api.operations)} operations, {len(described & api.seen)} of {len(described)} "
        "described answers seen"
    )
    return api


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_the_operations_that_need_a_token_are_those_that_openapi_says(cluster):
    with Api(cluster, 1) as api:
        for number, operation in enumerate(api.operations.values(), 1):
            api.come_from(f"127.0.1.{number}")
            assert operation.public != (
                "401" in operation.responses
            ), f"{operation.id}: `security` and `responses` disagree"
            status = 200 if operation.public else 401
            status = 403 if operation.id == "bootstrapToken" else status
            api(operation.id, status, headers={"Authorization": None})


@pytest.mark.timeout(400)
@pytest.mark.cluster(kind=Cluster, servers=1, agents=1)
@pytest.mark.sanitized(also_plain=True)  # only that run can measure the server's memory
def test_malformed_requests_made_from_openapi_get_a_problem_and_change_nothing(cluster):
    """The first round fills the allocator's pools. A leak shows in each later round, whereas a
    periodic task enlarges the server only when it first runs."""
    server = cluster.server(1)
    with Api(cluster, 1) as api:
        furnish(api, cluster)
        cases = [
            (operation, *case)
            for operation in api.operations.values()
            for case in malformed.requests(operation)
        ]
        assert len(cases) >= 3000, f"only {len(cases)} requests"
        before = cluster.get("/v1/cluster").index
        for operation, request, statuses, field in cases:
            answer = api.send(operation, request, statuses)
            if answer.status == 400:
                problem = answer.json
                unknown = (
                    "unknown field" in problem["detail"]
                    and field
                    and not field.endswith("unheard_of")
                )
                if unknown or not problem["field"].startswith(field):
                    api.fault(
                        operation,
                        f"the fault is in {field}",
                        f"{problem['field']}: {problem['detail']}",
                    )
    resident_kib = [server.rss_kib()]

    def grows_in_a_round():
        index = cluster.get("/v1/cluster").index
        for _, request, statuses, _ in cases:
            assert (
                send_request(api.connection, *request).status in statuses
            ), f"another answer to {request.target}"
        resident_kib.append(server.rss_kib())
        # A write to a name that does not exist is refused by a log entry, which stays in memory
        # until a snapshot.
        entries = cluster.get("/v1/cluster").index - index
        return resident_kib[-1] - resident_kib[-2] > 128 + entries

    if not has_sanitizer(server.process.pid):  # it keeps what is freed, and reports leaks itself
        assert not all(grows_in_a_round() for _ in range(3)), f"a leak: {resident_kib} KiB"
    assert cluster.events(before) == [], "what has happened"
    remark(f"{len(cases)} requests; KiB after each round: {resident_kib}")
