"""Clients that send concurrent requests for a few names to all servers, and record the requests and
responses in the format of history.h."""

import http.client
import json
import random
import threading
import time

from tests.system.linearizability.servers import SERVERS

# So many names are in use at a time, and so many of them have processes.
NAMES_AT_ONCE = 5
PLACED = 3
NAMES_FOR_S = 8.0  # then new names: each unknown outcome makes the search for a name's order longer
# Timeouts vary by client: some outwait a stopped server, which then finds old requests.
PATIENCE_S = (
    0.7,
    1.5,
    4.0,
)
TRIES = 6  # of a POST with one Idempotency-Key

WEIGHTS = {
    "put": 14,
    "set": 10,
    "insert": 3,
    "touch": 2,
    "create": 12,
    "delete": 7,
    "stop": 4,
    "start": 4,
    "restart": 2,
    "get": 26,
    "where": 6,
    "check": 10,
}


class History:
    """What happened, kept as it happens; times are microseconds since it began."""

    def __init__(self, path):
        self.file = open(path, "w", encoding="ascii")
        self.lock = threading.Lock()
        self.begun_ns = time.monotonic_ns()
        self.names, self.known, self.unknown = set(), 0, 0
        # name → what answers showed of it: (index, modify index, value, generation, desired)
        self.facts = {}
        self.faults = []

    def now(self):
        return (time.monotonic_ns() - self.begun_ns) // 1000

    def write(self, line):
        with self.lock:
            self.file.write(line + "\n")

    def note(self, text):
        self.write(f"# {self.now()} {text}")

    def add(self, name, client, invoked, returned, asked, answered):
        with self.lock:
            if name not in self.names:
                self.names.add(name)
                if not is_placed(name):
                    self.file.write(f"unplaced {name}\n")
            if returned == "-":
                self.unknown += 1
            else:
                self.known += 1
            self.file.write(f"{name} {client} {invoked} {returned} {asked} => {answered}\n")

    def add_fact(self, name, index, child):
        shown = (
            (
                index,
                child["modify_index"],
                child["spec"]["env"]["VALUE"],
                child["release"]["number"],
                child["desired"],
            )
            if child
            else (index, 0, None, None, None)
        )
        with self.lock:
            self.facts.setdefault(name, set()).add(shown)

    def close(self):
        self.file.close()


def is_placed(name):
    return int(name.rpartition("-")[2]) < PLACED


def spec_of(name, value):
    spec = {
        "name": name,
        "command": ["/bin/sleep", "100000"],
        "env": {"VALUE": value},
        "shutdown_ms": 200,
    }
    if not is_placed(name):
        spec["placement"] = {"require": ["planet == mars"]}
    return spec


def shown_of(child):
    return (
        f" value={child['spec']['env']['VALUE']} generation={child['release']['number']} "
        f"desired={child['desired']}"
        f" modify={child['modify_index']} fence={child['fence'] or 0}"
    )


class Answer:
    """`status` 0: nothing was sent, or the answer says that nothing has happened; None: nobody
    knows."""

    def __init__(self, status, body=b"", index=0):
        self.status, self.body, self.index = status, body, index
        self.json = json.loads(body) if body else {}

    @property
    def code(self):
        return self.json.get("code", "")


class Client(threading.Thread):
    """Sends one request at a time. Half of the clients keep to one server, so that a silent server
    blocks only some of them."""

    def __init__(self, number, cluster, history, seed, pause_s, end_at):
        super().__init__(daemon=True)
        self.number = number
        self.cluster = cluster
        self.history = history
        self.pause_s = pause_s
        self.end_at = end_at
        self.order = random.Random(f"{seed}-{number}")
        place = number if isinstance(number, int) else 1
        self.servers = SERVERS if place % 2 else (SERVERS[place // 2 % 3],)
        self.patience_s = PATIENCE_S[place // 6 % 3]
        self.connections, self.count = {}, 0
        self.seen = {}  # name → the latest (modify index, fence)s that were shown
        self.error = None

    # ------------------------------------------------------------ HTTP

    def exchange(self, server, method, path, body=None, headers=None):
        connection = self.connections.pop(server, None)
        if connection is None:
            connection = http.client.HTTPConnection(
                self.cluster.address(server), timeout=self.patience_s
            )
            try:
                connection.connect()
            except OSError:
                connection.close()
                return Answer(0)
        try:
            connection.request(
                method, path, body, {"Content-Type": "application/json", **(headers or {})}
            )
            response = connection.getresponse()
            answer = Answer(
                response.status, response.read(), int(response.headers["X-Brood-Index"] or 0)
            )
        except (OSError, http.client.HTTPException):
            connection.close()
            return Answer(None)
        self.connections[server] = connection
        if answer.status == 503 and answer.code in ("no_leader", "unavailable"):
            return Answer(0)
        if answer.status == 504:
            return Answer(None)
        return answer

    def learn(self, name, answer, child):
        self.history.add_fact(name, answer.index, child)
        if child:
            latest = self.seen.setdefault(name, [])
            latest.append((child["modify_index"], child["fence"] or 0))
            del latest[:-4]

    # ------------------------------------------------------------ asking

    def run(self):
        try:
            while time.monotonic() < self.end_at:
                kind = self.order.choices(list(WEIGHTS), WEIGHTS.values())[0]
                window = int(self.history.now() / 1e6 / NAMES_FOR_S)
                name = f"name{window}-{self.order.randrange(NAMES_AT_ONCE)}"
                self.ask(kind, name)
                time.sleep(self.order.uniform(0, 2 * self.pause_s))
        except Exception as error:  # any error fails the run
            self.error = error

    def ask(self, kind, name):
        server = self.order.choice(self.servers)
        if kind in ("get", "where", "check"):
            self.read(kind, name, server)
        elif kind == "create":
            self.create(name, server)
        else:
            self.change(kind, name, server)
            # At once, while a follower has not heard that it is committed.
            if self.order.random() < 0.3:
                self.read("get", name, self.order.choice(self.servers))

    def fresh_value(self):
        self.count += 1
        return f"c{self.number}v{self.count}"

    def condition(self, kind, name):
        """(words of the history, headers)"""
        latest = self.seen.get(name)
        if kind == "insert":
            return " absent", {"If-None-Match": "*"}
        if kind == "touch":
            return " match=any", {"If-Match": "*"}
        if latest and (kind == "set" or self.order.random() < 0.2):
            index = latest[-1][0] if self.order.random() < 0.9 else self.order.choice(latest)[0]
            return f" match={index}", {"If-Match": f'"{index}"'}
        return "", {}

    def change(self, kind, name, server):
        words, headers = self.condition(kind, name)
        if kind in ("put", "set", "insert", "touch"):
            value = self.fresh_value()
            asked = f"put value={value}{words}"
            method = "PUT"
            path = f"/v1/children/{name}"
            body = json.dumps(spec_of(name, value))
        elif kind == "delete":
            asked, method, path, body = f"delete{words}", "DELETE", f"/v1/children/{name}", None
        else:
            asked = f"{kind}{words}"
            method = "POST"
            path = f"/v1/children/{name}/{kind}"
            body = None
        invoked = self.history.now()
        answer = self.exchange(server, method, path, body, headers)
        returned = self.history.now()
        if answer.status == 0:
            return
        if answer.status is None:
            self.history.add(name, self.number, invoked, "-", asked, "unknown")
            return
        self.history.add(
            name, self.number, invoked, returned, asked, self.outcome(name, asked, answer)
        )

    def outcome(self, name, asked, answer):
        done = {"put": {201: "created", 200: "updated"}, "delete": {202: "accepted"}}.get(
            asked.split()[0], {200: "done"}
        )
        word = done.get(answer.status)
        if word:
            if word == "accepted":
                return word
            self.learn(name, answer, answer.json)
            return word + shown_of(answer.json)
        word = {
            (404, "not_found"): "missing",
            (412, "precondition"): "precondition",
            (409, "exists"): "exists",
            (409, "conflict"): "removing",
        }.get((answer.status, answer.code))
        if word is None:
            raise AssertionError(
                f"{asked} of {name} was answered {answer.status} {answer.body[:300]!r}"
            )
        child = answer.json.get("child")
        self.learn(name, answer, child)
        return word + (shown_of(child) if child else "")

    def create(self, name, server):
        """A POST with a key, repeated until an answer is known: it may take effect once, whenever
        it was first sent."""
        value = self.fresh_value()
        asked, body = f"create value={value}", json.dumps(spec_of(name, value))
        headers = {"Idempotency-Key": f"key-{self.number}-{self.count}"}
        first, maybe_sent = self.history.now(), False
        for _ in range(TRIES):
            invoked = self.history.now()
            answer = self.exchange(
                server, "POST", "/v1/applications/default/children", body, headers
            )
            returned = self.history.now()
            if answer.status in (0, None):
                maybe_sent = maybe_sent or answer.status is None
                server = self.order.choice(SERVERS)
                time.sleep(self.order.uniform(0.05, 0.5))
                continue
            if answer.status == 201 or (
                maybe_sent and answer.status == 404 and "no longer exists" in answer.json["detail"]
            ):
                if answer.status == 201:
                    self.learn(name, answer, answer.json)
                # A repeated one shows what has become of the child since.
                shown = "" if maybe_sent else shown_of(answer.json)
                self.history.add(
                    name,
                    self.number,
                    first if maybe_sent else invoked,
                    returned,
                    asked,
                    "created" + shown,
                )
                return
            if maybe_sent:  # an earlier one may still be under way
                self.history.add(name, self.number, first, "-", asked, "unknown")
            self.history.add(
                name, self.number, invoked, returned, asked, self.outcome(name, asked, answer)
            )
            return
        if maybe_sent:
            self.history.add(name, self.number, first, "-", asked, "unknown")

    def read(self, kind, name, server):
        method, path, body, asked = "GET", f"/v1/children/{name}", None, "get"
        if kind == "where":
            path = f"/v1/names/{name}"
        elif kind == "check":
            latest = self.seen.get(name)
            fence = self.order.choice(latest)[1] if latest else 65537
            method = "POST"
            path = f"/v1/names/{name}/check"
            body = json.dumps({"fence": fence})
            asked = f"check fence={fence}"
        invoked = self.history.now()
        answer = self.exchange(server, method, path, body)
        returned = self.history.now()
        if answer.status in (0, None):
            return  # an unanswered read changes nothing
        if answer.status == 404:
            answered = "missing"
            self.learn(name, answer, None)
        elif answer.status != 200:
            raise AssertionError(
                f"{method} {path} was answered {answer.status} {answer.body[:300]!r}"
            )
        elif kind == "check":
            answered = (
                f"{'current' if answer.json['current'] else 'superseded'} "
                f"fence={answer.json['fence'] or 0}"
            )
        elif kind == "where":
            answered = f"found fence={answer.json['fence'] or 0}"
        else:
            answered = "found" + shown_of(answer.json)
            self.learn(name, answer, answer.json)
        self.history.add(name, self.number, invoked, returned, asked, answered)


class StaleReader(Client):
    """Asks one server for its own state. Within one run of that server, what it shows never goes
    back; with min_index, it shows what the asker has seen already."""

    def __init__(self, server, cluster, history, seed, end_at, latest):
        super().__init__(f"s{server}", cluster, history, seed, 0.02, end_at)
        self.server, self.latest, self.last, self.reads, self.waited = server, latest, (0, 0), 0, 0

    def run(self):
        try:
            while time.monotonic() < self.end_at:
                self.look()
                time.sleep(self.order.uniform(0, 2 * self.pause_s))
        except Exception as error:  # any error fails the run
            self.error = error

    def look(self):
        window = int(self.history.now() / 1e6 / NAMES_FOR_S)
        name = f"name{window}-{self.order.randrange(NAMES_AT_ONCE)}"
        least = self.latest[0] if self.order.random() < 0.3 else 0
        run = self.cluster.server(self.server).runs
        answer = self.exchange(
            self.server,
            "GET",
            f"/v1/children/{name}?stale" + (f"&min_index={least}&wait_ms=1500" if least else ""),
        )
        if answer.status not in (200, 404):
            return
        self.reads += 1
        self.waited += least > 0
        self.history.add_fact(name, answer.index, answer.json if answer.status == 200 else None)
        self.latest[0] = max(self.latest[0], answer.index)
        if answer.index < least:
            raise AssertionError(
                f"server {self.server} showed index {answer.index} when asked for {least} at least"
            )
        if run == self.cluster.server(self.server).runs:
            if self.last[0] == run and answer.index < self.last[1]:
                raise AssertionError(
                    f"server {self.server} showed index {answer.index} after {self.last[1]}"
                )
            self.last = (run, answer.index)


def check_facts(facts):
    """Checks that the answers of all servers fit one sequence of states, ordered by index. Returns
    how many were compared."""
    for name, shown in facts.items():
        before = None
        for fact in sorted(shown, key=lambda fact: fact[:2]):
            index, modify = fact[:2]
            if modify > index:
                raise AssertionError(
                    f"{name}: at index {index} an answer showed a change of {modify}, "
                    "which is later"
                )
            if before is not None:
                same = before[1] == modify
                if same and before[2:] != fact[2:]:
                    raise AssertionError(
                        f"{name}: two answers differ although the modify index {modify} is the "
                        f"same: {before} and {fact}"
                    )
                if not same and (index == before[0] or 0 < modify <= before[0]):
                    raise AssertionError(
                        f"{name}: two answers belong to different sequences of states: "
                        f"{before} and {fact}"
                    )
            before = fact
    return sum(len(shown) for shown in facts.values())
