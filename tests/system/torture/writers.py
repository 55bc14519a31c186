"""Many clients in one thread, using epoll. Each writes its own names and counters over persistent
connections, retries writes whose outcome is unknown, and records what was acknowledged. These
records are compared with the state of the servers.

A writer chooses randomly among four operations:
- create: POST with an Idempotency-Key, under a name that is never used again.
- remove: DELETE of its oldest name, which must never reappear, even through a delayed request.
- count: PUT of its counter with If-Match and a unique value. The generation shows how often the
  write took effect.
- look: a linearizable read of its counter, or a read of a server's local state with min_index.
  Both must show the last change.

Some writes with an unknown outcome are not retried. Such a write may be present or absent, but must
not alternate between the two."""

import heapq
import random
import re
import select
import socket
import threading
import time

GENERATION = re.compile(rb'"release":\{[^}]*"number":(\d+)')
MODIFY_INDEX = re.compile(rb'"modify_index":(\d+)')
VALUE = re.compile(rb'"VALUE":"([^"]*)"')
CONTENT_LENGTH = re.compile(rb"content-length: *(\d+)", re.I)
INDEX = re.compile(rb"x-brood-index: *(\d+)", re.I)

REQUEST_SECONDS = 2.0  # then the outcome is unknown
AGAIN_SECONDS = 0.02  # between two tries
SILENT_SECONDS = 5.0  # for which a server that did not answer is left alone
KEPT_NAMES = 8  # of a writer; the oldest is removed then
ABANDONED = 0.25  # the share of unknown outcomes that are not retried
NOWHERE = '"placement":{"require":["planet == mars"]}'  # no node fits: a write without a process


class Answer:
    __slots__ = ("status", "body", "index")

    def __init__(self, status, body, index):
        self.status, self.body, self.index = status, body, index

    def number(self, pattern):
        found = pattern.search(self.body)
        return int(found.group(1)) if found else 0

    @property
    def value(self):
        found = VALUE.search(self.body)
        return found.group(1).decode() if found else None


class Tally:
    """What all writers share."""

    def __init__(self):
        self.acknowledged = self.unknown = self.refused = self.looks = 0
        self.lost, self.doubled, self.strange = [], [], []
        self.last, self.longest, self.longest_at = None, 0.0, 0.0
        self.statuses = {}

    def acknowledge(self, now):
        self.acknowledged += 1
        if self.last is not None and now - self.last > self.longest:
            self.longest, self.longest_at = now - self.last, now
        self.last = now

    @property
    def faults(self):
        return self.lost + self.doubled + self.strange


class Writer:
    """One client. Its methods are generators: they yield ("ask", server, bytes) and are sent an
    Answer, or None when none came; or ("sleep", seconds)."""

    def __init__(self, number, servers, tally, seed, interval, padding):
        self.padding = padding  # bytes by which a spec may be larger than it need be
        self.number, self.servers, self.tally, self.interval = number, servers, tally, interval
        self.dice = random.Random(f"{seed}-{number}")
        self.server = number % servers
        self.silent = [0.0] * servers  # until when it is not asked, because it did not answer
        self.pausing = False
        self.names = []  # created, acknowledged, not yet removed: (name, value), the oldest first
        self.open = {}  # name → value: whether it is there is not known
        self.made = 0  # names
        self.counter = f"counter-{number}"
        self.writes = 0  # of the counter, tried
        self.value, self.generation, self.index = None, 0, 0  # of the counter, as last known
        self.doubts = {}  # counter values whose write has an unknown outcome

    # ------------------------------------------------------------ one request

    def fault(self, kind, text):
        kind.append(f"writer {self.number}: {text}")

    def elsewhere(self, answered):
        """The next server; one that did not answer at all is left alone for a while."""
        now = time.monotonic()
        if not answered:
            self.silent[self.server] = now + SILENT_SECONDS
        others = [(self.server + step) % self.servers for step in range(1, self.servers + 1)]
        self.server = next((server for server in others if self.silent[server] <= now), others[0])

    @staticmethod
    def request(method, path, body="", headers=""):
        return (
            f"{method} {path} HTTP/1.1\r\nHost: brood\r\nContent-Type: application/json\r\n"
            f"{headers}"
            f"Content-Length: {len(body)}\r\n\r\n{body}"
        ).encode()

    def insist(self, request, patience=None):
        """Repeats until the outcome is known. Returns the answer and how many outcomes were
        unknown; the answer is None when an unknown outcome is to be left so."""
        unknown = 0
        while True:
            answer = yield "ask", self.server, request
            if answer is None or answer.status == 504:
                unknown += 1
                self.tally.unknown += 1
                self.elsewhere(answer is not None)
                if patience is not None and self.dice.random() < patience:
                    return None, unknown
            elif answer.status in (429, 503, 507):
                self.tally.refused += 1
                self.elsewhere(True)
            else:
                return answer, unknown
            yield "sleep", AGAIN_SECONDS * (0.5 + self.dice.random())

    def spec(self, name, value):
        padding = (
            self.dice.randbytes(self.dice.randrange(self.padding) // 2).hex()
            if self.padding > 0
            else ""
        )
        return (
            f'{{"name":"{name}","command":["/bin/true"],"env":{{"VALUE":"{value}",'
            f'"PADDING":"{padding}"}},{NOWHERE}}}'
        )

    # ------------------------------------------------------------ what it does

    def life(self):
        yield "sleep", self.dice.random() * self.interval
        yield from self.count()
        while True:
            if self.pausing:
                yield "pause", None
            began = time.monotonic()
            roll = self.dice.random()
            if roll < 0.35:
                yield from self.create()
                if len(self.names) > KEPT_NAMES:
                    yield from self.remove()
            elif roll < 0.85:
                yield from self.count()
            else:
                yield from self.look()
            left = began + self.interval * (0.5 + self.dice.random()) - time.monotonic()
            if left > 0:
                yield "sleep", left

    def create(self):
        name = f"name-{self.number}-{self.made}"
        self.made += 1
        body = self.spec(name, name)
        self.open[name] = name
        answer, unknown = yield from self.insist(
            self.request(
                "POST",
                "/v1/applications/default/children",
                body,
                f"Idempotency-Key: key-{name}\r\n",
            ),
            ABANDONED,
        )
        if answer is None:
            return
        del self.open[name]
        if answer.status != 201:
            self.fault(
                self.tally.doubled if answer.status == 409 else self.tally.strange,
                f"POST {name} after {unknown} unknown outcomes: "
                f"{answer.status} {answer.body[:300]}",
            )
            return
        self.tally.acknowledge(time.monotonic())
        self.names.append((name, name))

    def remove(self):
        name, _ = self.names.pop(0)
        answer, unknown = yield from self.insist(self.request("DELETE", f"/v1/children/{name}"))
        if answer.status == 404 and unknown == 0:
            self.fault(self.tally.lost, f"DELETE {name}, which was created: {answer.body[:300]}")
        elif answer.status not in (200, 202, 204, 404):
            self.fault(self.tally.strange, f"DELETE {name}: {answer.status} {answer.body[:300]}")
        else:
            self.tally.acknowledge(time.monotonic())

    def count(self):
        self.writes += 1
        value = f"{self.number}-{self.writes}"
        body = self.spec(self.counter, value)
        unknown = 0
        while True:
            condition = (
                f'If-Match: "{self.index}"\r\n' if self.generation > 0 else "If-None-Match: *\r\n"
            )
            answer, more = yield from self.insist(
                self.request("PUT", f"/v1/children/{self.counter}", body, condition), ABANDONED
            )
            unknown += more
            if answer is None:
                self.doubts[value] = self.generation + 1
                return
            if answer.status in (200, 201):
                if unknown > 0:  # one of the tries may have been answered by another one's change
                    self.doubts[value] = self.generation + 1
                self.take_counter(answer, value)
                self.tally.acknowledge(time.monotonic())
                return
            if answer.status != 412:
                self.fault(
                    self.tally.strange,
                    f"PUT {self.counter} = {value}: {answer.status} {answer.body[:300]}",
                )
                return
            if answer.value == value and unknown == 0:
                self.fault(
                    self.tally.strange,
                    f"PUT {self.counter} = {value} was done although it was refused",
                )
            known = self.index
            if unknown > 0:
                self.doubts[value] = self.generation + 1
            self.take_counter(answer, None)
            if answer.value == value:
                self.tally.acknowledge(time.monotonic())
                return
            if self.index == known:  # nothing has changed it: why was it refused then?
                self.fault(
                    self.tally.lost,
                    f"PUT {self.counter} If-Match {self.index}: {answer.body[:400]}",
                )
                return

    def take_counter(self, answer, wrote):
        """The counter in an answer must be the last known value, or one change later whose outcome
        was unknown. Its index also grows when the child's state or reason changes."""
        found = answer.value
        generation = answer.number(GENERATION)
        index = answer.number(MODIFY_INDEX)
        if wrote is not None and found == wrote and generation == self.generation + 1:
            pass
        elif found == self.value and generation == self.generation:
            if index == self.index:
                return
        elif self.doubts.get(found) != generation:
            kind = self.tally.doubled if generation > self.generation + 1 else self.tally.lost
            self.fault(
                kind,
                f"{self.counter} is {found} at generation {generation}; "
                f"{self.value} at generation {self.generation} "
                f"was acknowledged, {self.doubts} may be: {answer.body[:600]}",
            )
        self.value, self.generation, self.index = found, generation, index
        self.doubts.clear()  # their If-Match index is outdated now

    def look(self):
        own = self.dice.random() < 0.3
        query = f"?stale&min_index={self.index}" if own else ""
        asked = self.dice.randrange(self.servers)
        if self.silent[asked] > time.monotonic():
            asked = self.server
        answer = yield "ask", asked, self.request("GET", f"/v1/children/{self.counter}{query}")
        if answer is None:
            self.silent[asked] = time.monotonic() + SILENT_SECONDS
        if answer is None or answer.status in (429, 503, 504, 507):
            return
        self.tally.looks += 1
        if answer.status == 404 and self.generation == 0:
            return
        if answer.status != 200:
            self.fault(
                self.tally.lost if answer.status == 404 else self.tally.strange,
                f"GET {self.counter}{query} of server {asked + 1}: "
                f"{answer.status} {answer.body[:300]}",
            )
            return
        found, generation = answer.value, answer.number(GENERATION)
        if generation == self.generation and found == self.value:
            return
        if self.doubts.get(found) == generation:
            return  # the next write learns it
        self.fault(
            self.tally.lost,
            f"GET {self.counter}{query} of server {asked + 1} shows {found} at "
            f"generation {generation}; "
            f"{self.value} at generation {self.generation} was acknowledged",
        )

    # ------------------------------------------------------------ what must be there

    def check(self, there, settled):
        """`there`: name → (value, generation, modify index), of all that a server holds. `settled`:
        no request is under way any more, so what was open is decided for good."""
        counter = there.pop(self.counter, None)
        if counter is None:
            if self.generation > 0:
                self.fault(self.tally.lost, f"{self.counter} is not there")
        elif (counter[0], counter[1]) != (self.value, self.generation):
            if self.doubts.get(counter[0]) == counter[1]:
                self.value, self.generation, self.index = counter
                self.doubts.clear()
            else:
                kind = self.tally.doubled if counter[1] > self.generation else self.tally.lost
                self.fault(
                    kind,
                    f"{self.counter} is {counter[0]} at generation {counter[1]}; "
                    f"{self.value} at generation "
                    f"{self.generation} was acknowledged, {self.doubts} may be",
                )
        if settled:
            self.doubts.clear()
        for name, value in self.names:
            found = there.pop(name, None)
            if found is None:
                self.fault(self.tally.lost, f"{name} was created and is not there")
            elif found[:2] != (value, 1):
                self.fault(self.tally.doubled, f"{name} holds {found[0]} at generation {found[1]}")
        for name, value in list(self.open.items()):
            found = there.pop(name, None)
            if found is not None:  # from now on it must stay
                del self.open[name]
                self.names.append((name, value))
            elif settled:  # from now on it must not come
                del self.open[name]


class Connection:
    """A writer's connection to one server; at most one request on it."""

    __slots__ = ("socket", "received", "writer", "sent")

    def __init__(self, address, writer):
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received, self.writer, self.sent = b"", writer, b""
        self.socket.connect_ex(address)


class Writers(threading.Thread):
    """All of them, in a thread of their own."""

    def __init__(self, addresses, count, seed, rate, padding=0):
        super().__init__(daemon=True)
        self.addresses, self.tally = addresses, Tally()
        self.writers = [
            Writer(number, len(addresses), self.tally, seed, count / rate, padding)
            for number in range(count)
        ]
        self.epoll = select.epoll()
        self.connections = {}  # descriptor → Connection
        self.kept = {}  # (writer, server) → Connection
        self.lives = [writer.life() for writer in self.writers]
        self.asking = {}  # writer number → (deadline, Connection)
        self.due = []  # (time, writer number)
        self.paused = set()
        self.ending = threading.Event()
        self.broken = None

    def run(self):
        try:
            for number in range(len(self.writers)):
                self.step(number, None)
            sweep = 0.0
            while not self.ending.is_set():
                now = time.monotonic()
                wait = min(0.05, self.due[0][0] - now) if self.due else 0.05
                for descriptor, _ in self.epoll.poll(max(0.0, wait)):
                    if descriptor in self.connections:
                        self.receive(self.connections[descriptor])
                now = time.monotonic()
                while self.due and self.due[0][0] <= now:
                    self.step(heapq.heappop(self.due)[1], None)
                if now - sweep > 0.1:
                    sweep = now
                    for number in [
                        number for number, (deadline, _) in self.asking.items() if deadline < now
                    ]:
                        self.drop(self.asking[number][1])
                    if self.paused and not self.writers[0].pausing:
                        for number in list(self.paused):
                            self.paused.discard(number)
                            self.step(number, None)
        except Exception as error:  # the thread must not vanish unseen
            self.broken = error
            raise

    def step(self, number, answer):
        life = self.lives[number]
        what, *more = life.send(answer)
        if what == "ask":
            self.ask(number, *more)
        elif what == "sleep":
            heapq.heappush(self.due, (time.monotonic() + more[0], number))
        else:
            self.paused.add(number)

    # ------------------------------------------------------------ connections

    def ask(self, number, server, request):
        connection = self.kept.get((number, server))
        if connection is None:
            connection = Connection(self.addresses[server], number)
            self.kept[number, server] = connection
            self.connections[connection.socket.fileno()] = connection
            self.epoll.register(connection.socket.fileno(), select.EPOLLIN | select.EPOLLOUT)
            connection.sent = request  # once it is connected
        else:
            try:
                connection.socket.send(request)  # small enough for any socket's buffer
            except OSError:
                self.asking[number] = (0.0, connection)
                return
        self.asking[number] = (time.monotonic() + REQUEST_SECONDS, connection)

    def drop(self, connection):
        """The connection is over; a request on it has an unknown outcome."""
        descriptor, number = connection.socket.fileno(), connection.writer
        self.epoll.unregister(descriptor)
        del self.connections[descriptor]
        for key in [key for key, kept in self.kept.items() if kept is connection]:
            del self.kept[key]
        connection.socket.close()
        if number in self.asking and self.asking[number][1] is connection:
            del self.asking[number]
            heapq.heappush(self.due, (time.monotonic(), number))

    def receive(self, connection):
        try:
            if connection.sent:  # the first event says whether it is connected
                if connection.socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) != 0:
                    self.drop(connection)
                    return
                connection.socket.send(connection.sent)
                connection.sent = b""
                self.epoll.modify(connection.socket.fileno(), select.EPOLLIN)
                return
            more = connection.socket.recv(65536)
        except BlockingIOError:
            return
        except OSError:
            more = b""
        if not more:
            self.drop(connection)
            return
        connection.received += more
        head, separator, body = connection.received.partition(b"\r\n\r\n")
        if not separator:
            return
        length = CONTENT_LENGTH.search(head)
        if len(body) < (int(length.group(1)) if length else 0):
            return
        connection.received = b""
        number = connection.writer
        if number not in self.asking or self.asking[number][1] is not connection:
            self.drop(connection)
            return
        del self.asking[number]
        index = INDEX.search(head)
        status = int(head[9:12])
        statuses = self.tally.statuses
        statuses[status] = statuses.get(status, 0) + 1
        self.step(number, Answer(status, body, int(index.group(1)) if index else 0))

    # ------------------------------------------------------------ from another thread

    def pause(self, seconds):
        """Lets each writer finish its operation. Returns False if not all have within this time."""
        for writer in self.writers:
            writer.pausing = True
        deadline = time.monotonic() + seconds
        while len(self.paused) < len(self.writers):
            if time.monotonic() > deadline or self.broken:
                return False
            time.sleep(0.01)
        return True

    def resume(self):
        self.tally.last = time.monotonic()  # the pause must not count as an outage
        for writer in self.writers:
            writer.pausing = False

    def stop(self):
        self.ending.set()
        self.join(10)
        for connection in list(self.connections.values()):
            connection.socket.close()
        self.epoll.close()
