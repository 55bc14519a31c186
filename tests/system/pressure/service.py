"""An on-demand service as its operator and its users see it, and their record of what it has
acknowledged. No verdict relies on brood's own state."""

import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import re
import socket
import time
import uuid

from tests.lib.harness import ROOT, wait_until
from tests.lib.programs import UNREACHABLE, Response, send_request
from tests.system.pressure.properties import Property, require
from tests.system.pressure.setting import ROOM, SITE
from tests.system.product.users import PROXY_PORT

PATIENCE_S = 45  # longer than the longest back-off of a restart
READ = {"do": "nothing"}
NO_RESPONSE, REFUSED_BY_PROGRAM, REFUSED_AT_LIMIT, TIMED_OUT = 0, 422, 429, 504  # statuses
# The other errors of a call whose timeout has expired: in its handler, or in the queue for a place.
STILL_WAITS = "still in progress|its state is pending: waiting for another worker to give way"


def at_once(function, values):
    """Like `map`, with a thread for each value."""
    with concurrent.futures.ThreadPoolExecutor(max(1, len(values))) as pool:
        return list(pool.map(function, values))


class Service:
    """It is the only on-demand service of an application with the same name and the suffix `app`.
    Any thread may send requests."""

    def __init__(self, cluster, name, setting):
        self.cluster, self.fleet, self.name, self.setting = cluster, cluster.fleet, name, setting
        self.program = self.fleet.install(ROOT / "tests/system/pressure/tenant.py")
        self.serials = itertools.count(1)
        self.version = None  # of the last release that has succeeded
        self.notes = collections.defaultdict(set)  # by key: those that must be there now
        self.promised = collections.defaultdict(set)  # by key: those that must arrive

    def unique(self, prefix):
        return f"{prefix}{next(self.serials)}"

    # ------------------------------------------------------------ the operator

    def brood(self, *arguments, stdin=None):
        """Returns the exit code, and all output."""
        done = self.cluster.admin.attempt(*arguments, stdin=stdin)
        return done.returncode, done.stdout + done.stderr

    def entry(self, version, defect):
        entry = {"name": self.name, "count": "on_demand", **self.setting.fields()}
        entry["command"] = ["/usr/bin/python3", "-S", self.program, self.setting.kind]
        entry["env"] = {"VERSION": version, "START_S": str(self.setting.start_s), "DEFECT": defect}
        if self.setting.kind == SITE:
            return entry | {"expose": True}
        return entry | {"channel": True, "may_call": [self.name]}

    def apply(self, entries, *flags):
        manifest = json.dumps({"application": f"{self.name}app", "children": entries})
        return self.brood("apply", "-f", "-", *flags, stdin=manifest)

    def release(self, *flags, defect="", version=None):
        """Returns whether it has succeeded, which a release without a defect must."""
        version = version or self.unique("v")
        code, output = self.apply([self.entry(version, defect)], *flags)
        require(code == 0 or defect, Property.TRUTH, f"a good release exits with {code}: {output}")
        if code == 0:
            self.version = version
        return code == 0

    def put_to_sleep(self, keys):
        def sleeps(key):
            path = f"/v1/services/{self.name}/keys/{key}"
            return self.cluster.admin.request("GET", path).json["asleep"]

        for key in keys:
            self.cluster.admin.brood("stop", f"{self.name}/{key}")
            wait_until(f"{key} sleeps", lambda: sleeps(key))

    # ------------------------------------------------------------ the users

    def host(self, key):
        return f"{key}--{self.name}.test"

    def send(self, key, request, seconds=PATIENCE_S, idempotency_key=None):
        """One attempt, through the next machine's proxy or server."""
        machine = self.cluster.next_machine()
        try:
            if self.setting.kind == ROOM:
                path = f"/v1/services/{self.name}/keys/{key}/call?timeout_ms={seconds * 1000}"
                headers = {"Idempotency-Key": idempotency_key}
                response = machine.request("POST", path, request, headers, seconds + PATIENCE_S)
            else:
                connection = http.client.HTTPConnection(machine.address, PROXY_PORT, seconds)
                with contextlib.closing(connection):
                    headers = {"Host": self.host(key)}
                    response = send_request(connection, "POST", "/", request, headers)
        except UNREACHABLE as error:
            return Response(NO_RESPONSE, {}, repr(error).encode())
        require(response.status != 404, Property.TRUTH, f"{self.name}/{key} gets {response}")
        if response.status == 200 and "note" in request:
            self.notes[key].add(request["note"])
        return response

    def send_and_wait(self, key, request, seconds):
        """A caller repeats a call that has timed out, as docs/reference/state.md advises."""
        if self.setting.kind == SITE:
            return self.send(key, request, seconds)
        deadline, idempotency_key = time.monotonic() + seconds, str(uuid.uuid4())
        while True:
            response = self.send(key, request, 10, idempotency_key)
            if response.status != TIMED_OUT and not re.search(STILL_WAITS, response.text):
                return response
            if time.monotonic() > deadline:
                return Response(TIMED_OUT, {}, response.body)

    def open_tab(self, key):
        """Returns a WebSocket on which nothing is sent, or a connection that was refused."""
        address = self.cluster.next_machine().address, PROXY_PORT
        tab = socket.create_connection(address, PATIENCE_S)
        headers = f"Host: {self.host(key)}\r\nConnection: Upgrade\r\nUpgrade: websocket"
        tab.sendall(f"GET / HTTP/1.1\r\n{headers}\r\n\r\n".encode())
        tab.recv(1)
        return tab

    def new_note(self):
        return READ | {"note": self.unique("n")}

    def insist_together(self, keys, broken, make_request=None):
        """With more keys than places, the last waits until all others have started, perhaps once
        for their messages and once for their user."""
        queue_s = 2 * self.setting.start_s * len(keys) / self.setting.places
        at_once(lambda key: self.insist(key, broken, make_request, queue_s), keys)

    def insist(self, key, broken, make_request=None, queue_s=0):
        """A user tries again and again, by default to add a note. Returns the result."""
        deadline = time.monotonic() + (PATIENCE_S + queue_s) * self.fleet.slow
        failures = collections.defaultdict(list)  # by status
        while (response := self.send(key, (make_request or self.new_note)(), 15)).status != 200:
            failures[response.status].append(response)
            typical = max(failures.values(), key=len)[-1]
            require(time.monotonic() < deadline, broken, f"{self.name}/{key} gets {typical}")
            time.sleep(0.5)
        return response.json

    def read(self, key, broken=Property.RECOVERY):
        return self.insist(key, broken, READ.copy)

    def new_keys(self, prefix, count, broken=Property.RECOVERY):
        """Each has a note."""
        keys = [self.unique(prefix) for _ in range(count)]
        at_once(lambda key: self.insist(key, broken), keys)
        return keys

    def forget(self, key):
        self.notes.pop(key, None)
        self.promised.pop(key, None)

    def remove(self, keys):
        self.cluster.admin.brood("rm", *(f"{self.name}/{key}" for key in keys))
        for key in keys:
            self.forget(key)

    def audit(self, keys):
        """These keys serve the current release, and have each of their notes once."""
        at_once(self.audit_key, keys)

    def audit_key(self, key):
        name = f"{self.name}/{key}"
        deadline = time.monotonic() + PATIENCE_S * self.fleet.slow
        while True:
            found = self.read(key)
            notes = collections.Counter(found["notes"])
            lost, late = self.notes[key] - notes.keys(), self.promised[key] - notes.keys()
            require(not lost, Property.RETENTION, f"{name} has lost {len(lost)} notes")
            require(notes.total() == len(notes), Property.ONCE, f"{name} has notes twice")
            require(found["version"] == self.version, Property.TRUTH, f"{name} has {found}")
            if not late:
                break
            require(time.monotonic() < deadline, Property.ONCE, f"{name} lacks {len(late)} notes")
            time.sleep(1)
        self.notes[key] |= self.promised.pop(key)
