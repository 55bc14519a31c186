"""Performs the operator's actions. The common requests are written twice, as a command and as an
HTTP request. files.py adds saved files, and faults.py what happens to machines."""

import hashlib
import json
import pathlib
import shlex
import time
import typing
import uuid

from tests.lib import images
from tests.lib.harness import DEADLINE_S, wait_until
from tests.system.product.fleet import is_accepted
from tests.system.product.model import (
    COUNTER,
    LEDGERS,
    MIGRATION,
    NOTES,
    PAYER,
    SAVED,
    TIMER,
    commit_of,
    migration_of,
)
from tests.system.product.users import PROXY_PORT

REMINDER_S = 4  # as in counter.c
SET_ASIDE = "messages_set_aside"  # the code of that problem
PATIENCE_S = 150  # longer than brood may take to notice any fault, or to recover from it


class Style(typing.NamedTuple):
    """The choices between equivalent ways to make a request."""

    http: bool = False
    several_files: bool = False  # a manifest for each entry, instead of one for each application
    repeated: bool = False  # a second request follows when the first has ended
    resent: bool = False  # an HTTP client stops waiting, and sends the same Idempotency-Key again


class Reply(typing.NamedTuple):
    code: int  # the exit code or the HTTP status
    body: dict
    text: str
    is_http: bool = False
    preview: dict | None = None  # of a rollback: the response to its dry run

    @property
    def has_succeeded(self):
        return self.code in (0, 200, 201, 202, 204)


def policy_of(workload):
    update = {"canary": workload.canary} if workload.canary else {}
    if workload.max_parallel is not None:
        update |= {"max_parallel": workload.max_parallel, "stable_ms": workload.stable_ms}
    if workload.unavailable_node:
        update["deadline_ms"] = 500
    return {"update": update} if update else {}


class Driver:
    """With `counted`, a workload with a single instance has `count: 1`. Before each action, set
    `style`, and `model` to the state that the action should lead to."""

    def __init__(self, fleet, users, counted):
        self.fleet, self.users, self.journal, self.counted = fleet, users, users.journal, counted
        self.style, self.model = Style(), None
        self.admin = None  # the Machine at which the operator works
        self.rollouts = {}  # ids, by the label that was passed to `apply`
        self.commits = {}  # the workloads, by each commit that was applied
        self.applies, self.has_applied_export = 0, False
        self.recorder = fleet.install("tests/system/product/recorder")
        self.counter = fleet.install("tests/system/e2e/counter")

    def wait(self, what, condition):
        return wait_until(what, condition, PATIENCE_S * self.fleet.slow, every=0.25)

    def in_turn(self, *actions):
        """Performs several actions as one step. Returns the reply to the last request; all other
        requests must succeed."""
        last = None
        for action in actions:
            if isinstance(reply := action(self), Reply):
                assert last is None or last.has_succeeded, last.text
                last = reply
        return last

    def pause(self, seconds):
        self.fleet.note(f"$ sleep {seconds:.1f}")
        time.sleep(seconds)

    # ------------------------------------------------------------ transport

    def send(self, arguments, method, path, body=None, stdin=None):
        if not self.style.http:
            return self.cli(arguments, stdin)
        self.fleet.commands.append(arguments)
        headers = {"Idempotency-Key": str(uuid.uuid4())} if method == "POST" else {}
        paths = [path]
        if self.style.resent and headers and "?wait" in path:
            paths.insert(0, path.replace("?wait", "?wait&timeout_ms=1"))
        for each in paths:
            words = [method, f"/v1/{each}", *(f"--header={k}: {v}" for k, v in headers.items())]
            words += [body if isinstance(body, str) else json.dumps(body)] if body else []
            self.admin.note(f"brood cluster api {shlex.join(words)}")
            reply = self.http(method, each, body, headers)
        return reply

    def cli(self, arguments, stdin=None):
        done = self.admin.attempt(*arguments, stdin=stdin)
        body = json.loads(done.stdout or "{}") if "--output=json" in arguments else {}
        return Reply(done.returncode, body, done.stderr + done.stdout)

    def http(self, method, path, body=None, headers=None):
        """Like `curl --retry`, repeats a request whose server has failed."""
        seconds = PATIENCE_S * self.fleet.slow

        def attempt():
            response = self.admin.request(method, f"/v1/{path}", body, headers, seconds)
            assert response.status < 503 or "outcome" in response.json, response
            decoded = response.json if response.body else {}
            return Reply(response.status, decoded, response.text, is_http=True)

        return wait_until(f"{method} {path} is answered", attempt, seconds, 0.1)

    def get(self, path):
        reply = self.http("GET", path)
        assert reply.code == 200, f"GET {path}: {reply.text}"
        return reply.body

    def items(self, path):
        """The items of a list, by name."""
        found, after = {}, ""
        while True:
            page = self.get(f"{path}?limit=1000{after}")
            found.update((item["name"], item) for item in page["items"])
            if not page["next_cursor"]:
                return found
            after = f"&cursor={page['next_cursor']}"

    def histories(self, earlier):
        """The releases of each application, by number. `earlier` has the names of those that may
        have been removed, and are therefore not listed."""
        found = {}
        for name in {*self.items("applications"), *earlier}:
            reply = self.http("GET", f"applications/{name}/releases")
            assert reply.code in (200, 404), reply.text
            if releases := reply.body.get("items"):
                found[name] = {each["number"]: each for each in releases}
        return found

    # ------------------------------------------------------------ manifests

    def command(self, version):
        return [self.recorder, self.fleet.records, version]

    def entry(self, name, workload):
        entry = {"name": name, "command": self.command(workload.version)}
        if name == "web":
            entry |= {"expose": True, "after": {MIGRATION: "completed"}}
        if workload.count is not None or self.counted:
            entry["count"] = 1 if workload.count is None else workload.count
        if workload.max_parallel is not None:
            entry |= {"ready": {"type": "notify"}, "reload": {"signal": "SIGHUP"}}
        if workload.version.startswith("hang"):
            entry["ready"]["timeout_ms"] = 3600 * 1000  # longer than the operations meanwhile
        if workload.note:
            entry["meta"] = {"note": workload.note}
        if workload.version.startswith("stubborn"):
            entry["shutdown_ms"] = 100
        if workload.unavailable_node:
            entry["placement"] = {"require": [f"node == {workload.unavailable_node}"]}
        if workload.bound:
            entry["files"] = "local"
        return entry

    def migration(self, workloads):
        """Its entry, and its update policy."""
        entry = {"name": MIGRATION, "command": self.command(migration_of(workloads))}
        entry["restart"] = "temporary"
        if node := workloads["web"].migration_node:
            entry["placement"] = {"require": [f"node == {node}"]}
            return entry, {"update": {"deadline_ms": 500}}
        return entry, {}

    def manifests(self, workloads, secrets):
        entries = [
            (each, self.entry(name, each), policy_of(each)) for name, each in workloads.items()
        ]
        if "web" in workloads:
            entries.insert(0, (workloads["web"], *self.migration(workloads)))
        manifests = {}
        for workload, entry, policy in entries:
            head = {"application": workload.application, "git_sha": commit_of(workloads)}
            if workload.uses_secret:
                value = secrets.get(workload.application)
                entry["secrets"] = {"SECRET": value} if value else ["SECRET"]
            if self.style.several_files:
                manifests[entry["name"]] = head | policy | {"children": [entry]}
            else:
                manifest = manifests.setdefault(workload.application, head | {"children": []})
                manifest["children"].append(entry | policy)
        # Only an application that a manifest names is pruned.
        named = {workload.application for workload in workloads.values()}
        earlier = {each.application for commit in self.commits.values() for each in commit.values()}
        empty = sorted(earlier & {"shop", "backend"} - named)
        return list(manifests.values()) + [{"application": name, "children": []} for name in empty]

    def service_manifest(self, name, service):
        manifest = {"name": name, "count": "on_demand"}
        if name == COUNTER:
            manifest["command"] = [self.counter, str(self.users.counter_log.path)]
            manifest |= {"env": {"VERSION": service.version}, "channel": True}
            manifest |= {"handoff_timeout_ms": 5000, "may_call": [COUNTER]}
        else:
            manifest["command"] = self.command(service.version)
            # The keys are isolated by default.
            sandbox = {"writable": [self.fleet.records]}
            manifest |= {"expose": True, "sandbox": sandbox}
        if name == NOTES:
            manifest |= {"files": "local", "ports": {"http": 80}}
        if name == LEDGERS:
            manifest["saves"] = {"durable_responses": True}
        if service.idle_ms:
            manifest["on_demand"] = {"idle_ms": service.idle_ms}
        if service.is_hurried:
            manifest["update"] = {"max_parallel": 8, "stable_ms": 0}
        if service.artifact:
            manifest["artifacts"] = [{"blob": service.artifact, "to": "file"}]
        if service.image:
            manifest["image"] = {"blob": service.image, "data_path": "/var/lib/recorder"}
            manifest["command"][0] = "recorder"
        return json.dumps(manifest)

    # ------------------------------------------------------------ releases

    def apply(self, workloads, label=None, allow_empty=True, wait=True, secrets=None):
        manifests = self.manifests(workloads, secrets or {})
        self.commits[commit_of(workloads)] = dict(workloads)
        self.applies += 1
        folder = f"deploy{self.applies}"
        if not self.style.http:
            self.fleet.note(f"$ mkdir {folder}")
            for number, manifest in enumerate(manifests):
                self.fleet.write(f"{folder}/{number}.json", json.dumps(manifest))
        flags = ["--allow-empty"] * allow_empty + ["--no-wait"] * (not wait)
        reply = self.send(
            ["apply", "-f", folder, "--prune", "--output=json", *flags],
            "POST",
            "apply?wait" if wait else "apply",
            {"manifests": manifests, "prune": True, "allow_empty": allow_empty},
        )
        if rollout := label and (reply.body.get("result", {}).get("id") or reply.body["rollout"]):
            self.rollouts.setdefault(label, rollout)
        return reply

    def apply_service(self, name, service, wait=True):
        manifest = self.service_manifest(name, service)
        arguments = ["apply", "-f", "-"] + ["--no-wait"] * (not wait)
        if service.has_source:  # only the command line reads a directory
            self.fleet.write(f"{name}-source/version", service.version)
            manifest = json.dumps(json.loads(manifest) | {"source": f"{name}-source"})
            return self.cli(arguments, stdin=manifest)
        return self.send(arguments, "POST", "apply" + "?wait" * wait, manifest, stdin=manifest)

    def apply_proxy(self, *options):
        self.users.proxies_may_stop = True
        listen = f"--listen=0.0.0.0:{PROXY_PORT}"
        return self.cli(["proxy", "enable", "http://test", "--nodes=all", listen, "--", *options])

    def apply_export(self):
        self.has_applied_export = True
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
        """`to` is a commit, whose release is looked up in the history. A later commit that has
        left the application as it was may have relabelled that release."""

        def content(commit):
            workloads = self.commits.get(commit, {}).items()
            return {
                key: each._replace(readme=None)
                for key, each in workloads
                if each.application == name
            }

        arguments, body = [name], {}
        if to:
            releases = self.get(f"applications/{name}/releases")["items"]
            named = [each for each in releases if each["git_sha"] == to]
            equal = [each for each in releases if content(each["git_sha"]) == content(to)]
            body["to"] = min(each["number"] for each in named) if named else equal[0]["number"]
            arguments.append(f"--to={body['to']}")
        if only:
            body["only"] = [only]
            arguments.append(f"--only={only}")
        return self.send_rollback(arguments, f"applications/{name}/rollback", body)

    def break_rollbacks(self, working, broken, name):
        """Applies the workloads `broken` while the version that `name` has in `working` cannot
        start either. The automatic rollback fails, and so does one on request."""
        marker = pathlib.Path(self.fleet.records, f"{working[name].version}.broken")
        self.fleet.note(f"$ touch {marker}")
        marker.touch()
        application = working[name].application
        for request in (
            lambda: self.apply(broken),
            lambda: self.rollback(application, to=commit_of(working)),
        ):
            reply = request()
            assert reply.code == (409 if self.style.http else 6), reply.text
            assert not self.style.http or reply.body["outcome"] != "rolled_back", reply.text
        newest = self.get(f"applications/{application}/releases")["items"][:3]
        history = [(each["kind"], each["automatic"], each["status"]) for each in newest]
        kinds = ("rollback", False), ("rollback", True), ("apply", False)
        assert history == [(*kind, "failed") for kind in kinds], newest
        self.fleet.note(f"$ rm {marker}")
        marker.unlink()

    def rollback_rollout(self, label):
        name = self.rollouts[label]
        return self.send_rollback([name], f"rollouts/{name}/rollback")

    def steer(self, verb, label):
        """Promotes, pauses, resumes or aborts a rollout."""
        name = self.rollouts[label]
        path = f"rollouts/{name}/{verb}" + "?wait" * (verb == "promote")
        return self.send(["rollout", verb, name] + ["--no-wait"] * (verb == "resume"), "POST", path)

    def await_unchecked_starts(self):
        """The shortest manifest of `db` has no readiness check, so brood cannot know that its
        program is still starting."""

        def has_started():
            children = self.get("children?prefix=db")["items"]
            self.journal.read()
            ready = {process.pid for process in self.journal.ready}
            return all(each["pid"] in ready for each in children if each["ready"])

        if "db" in self.model.workloads and self.model.workloads["db"].max_parallel is None:
            self.wait("db has started", has_started)
        self.journal.read()

    def await_release(self, name):
        def has_worked():
            release = self.get(f"applications/{name}")["release"]
            return release["status"] == "succeeded" and release["worked"]

        self.wait(f"{name} is released", has_worked)

    def expect_commit(self, name, commit):
        release = self.get(f"applications/{name}")["release"]
        assert (release["git_sha"], release["status"]) == (commit, "succeeded"), release

    def finish_rollouts(self):
        """A rollout pauses on purpose if it loses two nodes, or all of its new replicas."""

        def have_ended():
            rollouts = self.get("rollouts?limit=20")["items"]
            for rollout in rollouts:
                if rollout["state"] == "paused":
                    assert rollout["halt"] in ("nodes_lost", "nothing_passed"), rollout
                    self.admin.brood("rollout", "resume", rollout["id"], "--no-wait")
            unfinished = [each for each in rollouts if each["ended_at"] is None]
            assert not unfinished, unfinished
            return True

        self.wait("all rollouts have ended", have_ended)

    # ------------------------------------------------------------ workloads

    def control(self, verb, name):
        return self.send([verb, name], "POST", "workloads?wait", {"verb": verb, "names": [name]})

    def restart_application(self, name):
        return self.send(["restart", name], "POST", f"applications/{name}/restart?wait")

    def restart_replica(self, name, force=False):
        path = f"children/{name.replace('/', '%2F')}/restart?wait" + "&force" * force
        return self.send(["restart", name] + ["--force"] * force, "POST", path)

    def scale(self, name, count):
        path = f"services/{name}/scale?wait"
        return self.send(["scale", name, str(count)], "POST", path, {"count": count})

    def set_secret(self, application, value):
        arguments, body = ["secret", "set", application, "SECRET"], {"secrets": {"SECRET": value}}
        path = f"applications/{application}/secrets?wait"
        return self.send(arguments, "PATCH", path, body, stdin=value)

    def set_secret_of_workload(self, name, value):
        arguments, body = ["secret", "set", name, "SECRET"], {"secrets": {"SECRET": value}}
        return self.send(arguments, "PATCH", f"services/{name}?wait", body, stdin=value)

    def remove(self, name, purge=False):
        path = f"services/{name}?wait" + "&purge" * purge
        return self.send(["rm", name] + ["--purge"] * purge, "DELETE", path)

    def remove_application(self, name):
        return self.send(["rm", f"application/{name}"], "DELETE", f"applications/{name}?wait")

    def run(self, name, version, like=None, replace=False):
        options = ([f"like={like}"] if like else []) + ["replace"] * replace
        command = self.command(version)
        return self.send(
            ["run", name, "--attach", *(f"--{option}" for option in options), "--", *command],
            "POST",
            f"children/{name}/runs?" + "&".join(["wait", *options]),
            {"command": command, "restart": "temporary"},
        )

    def schedule(self, name, version):
        """The job is due only in leap years."""
        return self.cli(["run", name, "--schedule=0 3 29 2 *", "--", *self.command(version)])

    def control_node(self, verb, node):
        path = f"nodes/{node}/{verb}" + "?wait" * (verb == "drain")
        return self.send(["node", verb, node], "POST", path)

    def expect_output(self, action, text, is_present=True):
        reply = action(self)
        assert (text in reply.text) == is_present, f"'{text}' in {reply.text}"
        return reply

    # ------------------------------------------------------------ keys

    def stranded_keys(self):
        """The keys whose files are on a machine that is no longer a member."""
        notes = [key for key in self.model.keys if key.service == NOTES]
        return [key for key in notes if self.users.home(key) not in (None, *self.model.members)]

    def abandon_files(self, deletes):
        """Lets each stranded key start again without its files."""
        for target in self.stranded_keys():
            if deletes:
                self.admin.brood("rm", str(target))
            else:
                self.admin.brood("child", "move", str(target), "--rebind", "--no-wait")
            self.users.discard([str(target)])

    def set_count(self, target, count):
        """None deletes the stored state."""
        words = ["rm", str(target)] if count is None else ["set", str(target), str(count)]
        reply = self.cli(["state", *words])
        self.users.histories.pop(target, None)
        self.users.counts[target] = count or 0
        return reply

    def remind(self, count):
        arguments = ["call", str(TIMER), f'"remind-{count}"']
        self.users.read()
        reply = self.cli([*arguments, f"--idempotency-key={uuid.uuid4()}"])
        self.users.reminders, self.users.reminders_due = count, time.monotonic() + REMINDER_S
        return reply

    def await_reminders(self):
        self.pause(max(0, self.users.reminders_due - time.monotonic()))

    def send_message(self):
        return self.cli(["child", "send", f"{COUNTER}/busy", '"read"', "--timeout=60s"])

    @property
    def payee_breaker(self):
        """See counter.c."""
        return pathlib.Path(f"{self.users.counter_log.path}.broken")

    def pay_broken_payee(self):
        self.fleet.note(f"$ touch {self.payee_breaker}  # and add to {PAYER}")
        self.payee_breaker.touch()
        with self.users.client([], self.model.sound_servers) as client:
            client.count(PAYER, "add", DEADLINE_S)
        self.wait(
            "it is set aside", lambda: SET_ASIDE in [each["code"] for each in self.problems()]
        )

    def repair_payee(self):
        self.fleet.note(f"$ rm {self.payee_breaker}")
        self.payee_breaker.unlink()

    def visit_crowd(self, targets, avoiding=None):
        """Each of these users comes once, after the previous one has left."""
        self.fleet.note(f"# {targets[0]} to {targets[-1]} are each visited once")
        proxies = [name for name in self.model.nodes if name != avoiding]
        with self.users.client(proxies, []) as client:
            for target in targets:
                client.page(target, DEADLINE_S)

    def delete_crowd(self, targets):
        existing = {each["key"] for each in self.items(f"services/{NOTES}/keys").values()}
        keys = [target.key for target in targets if target.key in existing]
        return self.cli(["rm", *(f"{NOTES}/{key}" for key in keys)])

    def delete_unused_data(self):
        def unused(node):
            text = self.admin.brood("node", "data", "ls", node, "--unused", "-o", "json")
            names = {each["name"] for each in json.loads(text)["items"]}
            # Stale copies of saved files disappear by themselves, at any moment.
            return {name for name in names if not name.startswith(SAVED)}

        for node in self.model.nodes:
            if names := unused(node):
                done = self.admin.attempt("node", "data", "rm", node, *sorted(names))
                # So does an empty directory, which is then not found.
                is_gone = done.returncode == 3 and not names & unused(node)
                assert done.returncode == 0 or is_gone, done

    # ------------------------------------------------------------ files and tokens

    def push(self, text):
        self.fleet.write("artifact", text)
        return self.cli(["artifact", "push", "artifact"])

    def push_image(self):
        """Pushes an image of the recorder and its libraries, and returns the checksum."""
        archive = images.layer(images.with_libraries(self.recorder, "bin/recorder"))
        pathlib.Path(self.fleet.workspace, "image.tar").write_bytes(archive)
        self.admin.brood("artifact", "push", "image.tar")
        return hashlib.sha256(archive).hexdigest()

    def try_token(self, name):
        """Creates a token and revokes it. Every server must learn of both changes."""
        servers = [self.fleet[server] for server in self.model.sound_servers]
        token = self.admin.brood("token", "create", name, "--read", "all").strip()
        for server in servers:
            self.wait(f"{server} accepts the token", lambda: is_accepted(server, token=token))
        reply = self.cli(["token", "rm", name])
        for server in servers:
            self.wait(f"{server} refuses the token", lambda: not is_accepted(server, token=token))
        return reply

    def recover_token(self):
        arguments = ["server", "recover-token", "--data-dir", self.admin.home / "server"]
        token = self.admin.brood(*arguments).strip()
        assert is_accepted(self.admin, token=token), "the new token is accepted"
