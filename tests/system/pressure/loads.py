"""What the users of some keys do, and what that may do to them and to everybody else.

A load combines an action, the way in which it reaches its handler, and a number of keys and of
clients. All combinations are judged by the same rules, in `Load.perform`."""

import collections
import concurrent.futures
import contextlib
import re
import time
import typing

from tests.system.pressure.properties import Property, require
from tests.system.pressure.service import (
    PATIENCE_S,
    READ,
    REFUSED_AT_LIMIT,
    REFUSED_BY_PROGRAM,
    TIMED_OUT,
    at_once,
)
from tests.system.pressure.setting import KIB, MIB, ROOM, SITE

MAX_ELECTIONS = 2
NOT_SAVED = 502
LINGER_S = 7  # longer than brood takes to measure a directory, and than the shorter idle time


class Action(typing.NamedTuple):
    request: dict  # see tenant.py
    kinds: tuple = (SITE, ROOM)
    is_harmless: bool = False  # it asks for nothing that may fail, so it also adds a note
    lingers: bool = False  # it holds something until its user cleans up
    most_keys: int = 30
    most_clients: int = 1


ACTIONS = {
    "visit": Action(READ, is_harmless=True, most_clients=12),
    "slow": Action({"do": "wait", "seconds": 3}, is_harmless=True, most_keys=6),
    "very_slow": Action({"do": "wait", "seconds": 100}, (ROOM,), is_harmless=True, most_keys=1),
    "fail": Action({"do": "fail"}, lingers=True, most_keys=6, most_clients=12),
    "exit": Action({"do": "exit"}, lingers=True, most_keys=3),
    "grow": Action({"do": "grow", "size": 20 * KIB}, (ROOM,), most_keys=3, most_clients=4),
    "open_tab": Action(READ, (SITE,), is_harmless=True, lingers=True, most_keys=6),
    "compute": Action({"do": "compute", "seconds": 6}, (SITE,), lingers=True, most_keys=1),
    **{
        name: Action(request, (SITE,), lingers=True, most_keys=2)
        for name, request in {
            "upload": {"do": "store", "files": 3, "size": 1536 * KIB},
            "fill_disk": {"do": "store", "files": 25, "size": 16 * MIB, "seconds": 3},
            "map": {"do": "map", "size": 3 * MIB},
            "allocate": {"do": "allocate", "size": 100 * MIB},
            "fork": {"do": "fork", "count": 40},
            "print": {"do": "print", "size": 400 * KIB},
        }.items()
    },
}
# With "message" and "call", the action is performed by a friend: another key, which sleeps.
WAYS = {SITE: ("request",), ROOM: ("request", "message", "message", "call", "alarm")}


def got_its_place_too_late(response):
    """The call has spent most of its timeout in the queue, and the rest on the start."""
    return "the child is starting" in response.text and response.json["delivered"] == "no"


class Load(typing.NamedTuple):
    action: str
    way: str = "request"
    keys: int = 1
    clients: int = 1  # of each key, which all arrive at once
    messages: int = 1  # for each request, of 2 KiB each
    are_asleep: bool = False  # the keys, when the clients arrive

    @staticmethod
    def draw(dice, setting):
        names = [name for name, action in ACTIONS.items() if setting.kind in action.kinds]
        name, way = dice.choice(names + ["visit"] * 2), dice.choice(WAYS[setting.kind])
        if (name, way) == ("exit", "alarm"):
            way = "request"  # a program that ends itself at every start cannot serve anybody
        places = setting.max_running or 6
        keys = min(dice.choice((1, places, places + 1, 4 * places)), ACTIONS[name].most_keys)
        clients = dice.choice((1, ACTIONS[name].most_clients)) if keys <= 6 else 1
        messages = dice.choice((1, 15)) if (name, way) == ("visit", "message") else 1
        return Load(name, way, keys, clients, messages, dice.random() < 0.5)

    @property
    def has_friends(self):
        return self.way in ("message", "call")

    @property
    def seconds(self):
        return ACTIONS[self.action].request.get("seconds", 0)

    def fills_the_service(self, setting):
        return self.keys * (1 + self.has_friends) >= setting.places

    def use(self, service, key, friend):
        """One client's request. Returns the response."""
        action = ACTIONS[self.action]
        requests = [dict(action.request) for _ in range(self.messages)]
        field = "note" if action.is_harmless else "result" if self.action == "compute" else None
        notes = [each.setdefault(field, service.unique("n")) for each in requests if field]
        request = {
            "request": requests[0],
            "message": {"do": "send", "key": friend, "requests": requests, "size": 2 * KIB},
            "call": {"do": "call", "key": friend, "request": requests[0]},
            "alarm": {"do": "set_alarm", "request": requests[0]},
        }[self.way]
        response = service.send_and_wait(key, request, PATIENCE_S + self.seconds)
        if response.status == 200:
            service.promised[friend].update(notes)
        return response

    def arrive(self, cluster, keys, friends):
        """All clients send their requests, and the others go on with their work meanwhile."""
        service, term, began = cluster.service, cluster.term(), time.monotonic()
        pairs = list(zip(keys, friends)) * self.clients
        with concurrent.futures.ThreadPoolExecutor() as pool:
            clients = pool.submit(at_once, lambda pair: self.use(service, *pair), pairs)
            concurrent.futures.wait([clients], timeout=0.5)
            neighbour = cluster.neighbour
            outside = [neighbour.send(key, neighbour.new_note()) for key in cluster.neighbours]
            inside = service.send(cluster.residents[0], READ)
        own = clients.result()
        cluster.fleet.note(f"# they get {dict(collections.Counter(each.status for each in own))}")
        time.sleep(max(0, began + self.seconds - time.monotonic()))
        if cluster.term() != term:
            # Requests may fail in one. A stall of this machine can cause it, but not often.
            cluster.elections += 1
            require(cluster.elections <= MAX_ELECTIONS, Property.ISOLATION, "loads cause elections")
            return
        served = {200, REFUSED_AT_LIMIT} if self.fills_the_service(cluster.setting) else {200}
        for response in outside:
            require(response.status == 200, Property.ISOLATION, f"a neighbour gets {response}")
        require(inside.status in served, Property.ISOLATION, f"a resident gets {inside}")
        if self.way == "message" or self.fills_the_service(cluster.setting):  # or an inbox
            served |= {REFUSED_AT_LIMIT, *[REFUSED_BY_PROGRAM, TIMED_OUT] * self.has_friends}
        if self.fills_the_service(cluster.setting):
            own = [response for response in own if not got_its_place_too_late(response)]
        for response in own if ACTIONS[self.action].is_harmless else ():
            require(response.status in served, Property.REFUSAL, f"a client gets {response}")

    def read_at_limit(self, cluster, key):
        """A durable response must not reveal files for which the machine's disk has no room."""
        service = cluster.service
        if self.action == "fill_disk" and cluster.setting.durable_responses:
            unsaved = rf"{service.name}/{key}: its files on '\w+' are not saved: the \w+'s disk"
            has_failed = service.send(key, READ).status == NOT_SAVED
            if has_failed and re.search(unsaved, cluster.admin.inspect("status").stdout):
                return
        service.read(key, Property.REFUSAL)

    def perform(self, cluster):
        service, action = cluster.service, ACTIONS[self.action]
        friends = service.new_keys("friend", self.keys * self.has_friends)
        service.put_to_sleep(friends)
        keys = service.new_keys("user", self.keys)
        service.put_to_sleep(keys * self.are_asleep)
        self.arrive(cluster, keys, friends or keys)

        with contextlib.ExitStack() as tabs:
            for tab in at_once(service.open_tab, keys * (self.action == "open_tab")):
                tabs.enter_context(tab)
            if action.lingers:
                time.sleep(LINGER_S)
                for key in cluster.neighbours:
                    cluster.neighbour.insist(key, Property.ISOLATION)
                for key in cluster.residents + friends:
                    service.insist(key, Property.ISOLATION)
                # Whoever is at a limit can still read.
                at_once(lambda key: self.read_at_limit(cluster, key), keys)

        cluster.fleet.note("# the clients clean up, and leave")
        everybody = keys + friends
        service.insist_together(everybody, Property.RECOVERY, {"do": "clean"}.copy)
        service.insist_together(everybody + cluster.residents, Property.RECOVERY)
        service.audit(everybody)
        # Messages that can never be handled would stay, and affect the later steps.
        service.remove(everybody)
