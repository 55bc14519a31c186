"""Performs the actions of operations.py on a cluster. Each request is written twice, as a command
and as an HTTP request."""

import json
import os
import pathlib
import signal
import tempfile
import typing
import uuid

from tests.lib.cluster import LEASE_MS
from tests.lib.counters import Counters
from tests.lib.harness import DEADLINE_S, kill_all, process_alive, wait_until
from tests.lib.programs import connect, send_request
from tests.system.sequences.model import OWNER, commit_of, instance_of

NEVER_MS = 600_000  # a timeout that no stall of the machine reaches


class Style(typing.NamedTuple):
    """The choices between equivalent ways to make a request."""

    http: bool
    several_files: bool  # a manifest for each entry, instead of one for each supervisor
    repeated: bool  # a second request follows when the first has ended
    resent: bool  # an HTTP client stops waiting, and sends the same Idempotency-Key again


class Reply(typing.NamedTuple):
    code: int  # the exit code or the HTTP status
    body: dict
    text: str  # only for people
    preview: dict | None = None  # of a rollback: the response to its dry run


def policy_of(workload):
    if workload.max_parallel is None:
        return {}
    update = {"max_parallel": workload.max_parallel, "stable_ms": 0, "canary": workload.canary}
    if workload.unavailable_node:
        update["deadline_ms"] = 500
    return {"update": update}


class Driver:
    """With `counted`, a workload with a single instance has `count: 1`. Set `style` before each
    request."""

    def __init__(self, cluster, journal, counted):
        self.cluster, self.journal, self.counted = cluster, journal, counted
        self.counters = Counters(cluster, 4, idle_ms=100, durable=slice(1, None, 2))
        self.style = None
        self.rollouts = {}  # ids, by the label that was passed to `apply`
        self.commits = {}  # the workloads, by each commit that was applied
        self.suspended = []  # pids
        self.snapshot = os.path.join(cluster.directory, "snapshot")

    # ------------------------------------------------------------ transport

    def send(self, arguments, method, path, body=None, stdin=None):
        if not self.style.http:
            return self.cli(arguments, stdin)
        headers = {"Idempotency-Key": str(uuid.uuid4())} if method == "POST" else {}
        if self.style.resent and headers and "?wait" in path:
            self.http(method, path.replace("?wait", "?wait&timeout_ms=1"), body, headers)
        return self.http(method, path, body, headers)

    def cli(self, arguments, stdin):
        done = self.cluster.run(*arguments, stdin=stdin)
        body = json.loads(done.stdout or "{}") if "--output=json" in arguments else {}
        return Reply(done.returncode, body, done.stderr + done.stdout)

    def http(self, method, path, body=None, headers=None):
        """Like `curl --retry`, repeats a request whose server has failed."""
        seconds = DEADLINE_S * self.cluster.slow

        def attempt():
            connection = connect(self.cluster.address(), seconds)
            response = send_request(connection, method, f"/v1/{path}", body, headers)
            connection.close()
            assert response.status < 503 or "outcome" in response.json, response
            return Reply(response.status, response.json if response.body else {}, response.text)

        return wait_until(f"{method} {path} is answered", attempt, seconds, 0.1)

    def get(self, path):
        reply = self.http("GET", path)
        assert reply.code == 200, f"GET {path}: {reply.text}"
        return reply.body

    # ------------------------------------------------------------ manifests

    def command(self, version):
        recorder = os.path.join(self.cluster.build, "tests/system/sequences/recorder")
        return [recorder, str(self.journal.path), version]

    def entry(self, name, workload):
        entry = {
            "name": name,
            "command": self.command(workload.version),
            "meta": {"note": workload.note},
            "shutdown_ms": 100 if workload.version.startswith("stubborn") else NEVER_MS,
        }
        if workload.is_job:
            entry["restart"] = "temporary"
        else:
            entry["ready"] = {"type": "notify", "timeout_ms": NEVER_MS}
            entry["reload"] = {"signal": "SIGHUP", "settle_ms": NEVER_MS}
        if workload.count is not None:
            entry["count"] = workload.count
        elif self.counted:
            entry["count"] = 1
        if workload.unavailable_node:
            entry["placement"] = {"require": [f"node == {workload.unavailable_node}"]}
        if workload.bound:
            entry.setdefault("placement", {})["bind_to_data"] = True
        if workload.after:
            entry["after"] = {workload.after: "completed"}
        return entry

    def manifests(self, workloads, secrets):
        manifests = {}
        for name, workload in workloads.items():
            entry = self.entry(name, workload)
            head = {"supervisor": workload.supervisor, "git_sha": commit_of(workloads)}
            if workload.uses_secret:
                value = secrets.get(workload.supervisor)
                entry["secrets"] = {"SECRET": value} if value else ["SECRET"]
            if self.style.several_files:
                manifests[name] = head | policy_of(workload) | {"children": [entry]}
            else:
                manifest = manifests.setdefault(workload.supervisor, head | {"children": []})
                manifest["children"].append(entry | policy_of(workload))
        return list(manifests.values())

    # ------------------------------------------------------------ requests

    def apply(self, workloads, label=None, owner=OWNER, allow_empty=True, wait=True, secrets=None):
        manifests = self.manifests(workloads, secrets or {})
        self.commits[commit_of(workloads)] = dict(workloads)
        folder = tempfile.mkdtemp(prefix="manifests.", dir=self.cluster.directory)
        for number, manifest in enumerate(manifests):
            pathlib.Path(folder, f"{number}.json").write_text(json.dumps(manifest))
        flags = ["--allow-empty"] * allow_empty + ["--no-wait"] * (not wait)
        reply = self.send(
            ["apply", "-f", folder, "--owner", owner, "--prune", "--output=json", *flags],
            "POST",
            "apply?wait" if wait else "apply",
            {"manifests": manifests, "owner": owner, "prune": True, "allow_empty": allow_empty},
        )
        if rollout := label and reply.body.get("result"):
            self.rollouts.setdefault(label, rollout["id"])
        return reply

    def apply_export(self):
        export = self.send(["export"], "GET", "export").text
        return self.send(["apply", "-f", "-"], "POST", "apply?wait", export, stdin=export)

    def send_rollback(self, arguments, path, body=None):
        """Reads the plan first, and then requests exactly that plan."""
        arguments = ["rollback", *arguments]
        dry_run = [*arguments, "--dry-run", "--output=json"]
        preview = self.send(dry_run, "POST", f"{path}?dry_run", body).body
        if "plan_id" not in preview:
            reply = self.send(arguments, "POST", f"{path}?wait", body)
            assert reply.code not in (0, 200), f"only the dry run was refused: {preview}"
            return reply
        arguments.append(f"--if-plan={preview['plan_id']}")
        reply = self.send(arguments, "POST", f"{path}?wait&if_plan={preview['plan_id']}", body)
        return reply._replace(preview=preview)

    def rollback(self, name, to=None, only=None):
        """`to` is a commit, whose release is looked up in the history."""
        arguments, body = [name], {}
        if to:
            releases = self.get(f"applications/{name}/releases")["items"]
            body["to"] = min(each["number"] for each in releases if each["git_sha"] == to)
            arguments.append(f"--to={body['to']}")
        if only:
            body["only"] = [only]
            arguments.append(f"--only={only}")
        return self.send_rollback(arguments, f"applications/{name}/rollback", body)

    def rollback_owner(self):
        return self.send_rollback([f"--owner={OWNER}"], "rollback", {"owner": OWNER})

    def rollback_rollout(self, label):
        name = self.rollouts[label]
        return self.send_rollback([name], f"rollouts/{name}/rollback")

    def promote(self, label):
        name = self.rollouts[label]
        return self.send(["promote", name], "POST", f"rollouts/{name}/promote?wait")

    def control(self, verb, name):
        return self.send([verb, name], "POST", f"services/{name}/{verb}?wait")

    def restart_replica(self, name, force=False):
        path = f"children/{name}/restart?wait" + "&force" * force
        return self.send(["restart", name] + ["--force"] * force, "POST", path)

    def await_release(self, name):
        def has_worked():
            release = self.get(f"applications/{name}")["release"]
            return release["status"] == "succeeded" and release["worked"]

        wait_until(f"{name} is released", has_worked)

    def scale(self, name, count):
        path = f"services/{name}/scale?wait"
        return self.send(["scale", name, str(count)], "POST", path, {"count": count})

    def set_secret(self, application, value):
        arguments, body = ["secret", "set", application, "SECRET"], {"secrets": {"SECRET": value}}
        path = f"applications/{application}/secrets?wait"
        return self.send(arguments, "PATCH", path, body, stdin=value)

    def mistype_secret(self, application, wrong, correct):
        reply = self.set_secret(application, wrong)
        assert reply.code == (409 if self.style.http else 6), reply.text
        return self.set_secret(application, correct)

    def set_secret_of_workload(self, name, value):
        arguments, body = ["secret", "set", name, "SECRET"], {"secrets": {"SECRET": value}}
        return self.send(arguments, "PATCH", f"services/{name}?wait", body, stdin=value)

    def remove(self, name, purge=False):
        path = f"services/{name}?wait" + "&purge" * purge
        return self.send(["rm", name] + ["--purge"] * purge, "DELETE", path)

    def remove_application(self, name):
        return self.send(["rm", f"supervisor/{name}"], "DELETE", f"applications/{name}?wait")

    def run(self, name, version, like=None, replace=False):
        options = ([f"like={like}"] if like else []) + ["replace"] * replace
        command = self.command(version)
        return self.send(
            ["run", name, "--attach", *(f"--{option}" for option in options), "--", *command],
            "POST",
            f"children/{name}/runs?" + "&".join(["wait", *options]),
            {"command": command, "restart": "temporary"},
        )

    def release_counters(self, version):
        manifest = json.dumps({"children": [self.counters.spec(version)]})
        return self.send(["apply", "-f", "-"], "POST", "apply?wait", manifest, stdin=manifest)

    def control_node(self, verb, node):
        return self.send([verb, node], "POST", f"nodes/{node}/{verb}" + "?wait" * (verb == "drain"))

    # ------------------------------------------------------------ faults

    def kill_process(self, name):
        kill_all(process.pid for process in self.journal.alive if instance_of(process) == name)

    def kill_node(self, node):
        self.cluster.kill_node(node)

    def expire_lease(self, node):
        """Suspends the warden and the agent until `resume_node`, so only the fence can end their
        children. The lease is short only until the node is lost."""
        self.set_lease(LEASE_MS)
        self.cluster.wait_settled()
        self.suspended = [
            self.cluster.kill(f"{unit}-{node}", signal.SIGSTOP) for unit in ("warden", "agent")
        ]
        wait_until(
            f"{node} is lost", lambda: self.get(f"nodes/{node}")["state"] == "lost", every=0.1
        )
        self.set_lease(self.cluster.lease_ms)

    def resume_node(self):
        kill_all(self.suspended, signal.SIGCONT)
        self.cluster.wait_ready()
        self.cluster.wait_settled()

    def set_lease(self, lease_ms):
        reply = self.http("PATCH", "cluster", {"lease_ms": lease_ms})
        assert reply.code == 200, reply.text

    def save_snapshot(self):
        reply = self.cli(["snapshot", "save", "--plain-secrets", self.snapshot], None)
        assert reply.code == 0, reply.text

    def restore_and_apply(self, workloads):
        """Follows docs/guides/recovery.md."""
        self.cluster.restore(self.snapshot)
        wait_until("the era has settled", lambda: not self.get("cluster")["settling"], every=0.2)
        reply = self.apply(workloads)
        self.send(["nodes", "confirm-list"], "PATCH", "cluster", {"confirm_nodes": True})
        codes = {each["code"] for each in self.get("problems")["items"]}
        assert not codes & {"spec_differs", "unexpected_process", "nodes_unconfirmed"}, codes
        return reply

    def kill_agent(self, node):
        self.kill_units(f"agent-{node}")

    def kill_leader(self):
        self.kill_units(f"server-{self.cluster.wait_leader()}")

    def kill_servers(self):
        self.kill_units(*(f"server-{number}" for number in self.cluster.numbers()))

    def kill_units(self, *units):
        """Returns when `brood dev` has replaced them."""
        pids = [self.cluster.kill(unit) for unit in units]
        wait_until(f"{units} have exited", lambda: not any(map(process_alive, pids)))
        wait_until(f"{units} run again", lambda: all(map(self.cluster.pid, units)))
