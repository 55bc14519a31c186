"""A request is over when it has been answered. So a client with one request at a time is never
told to try again, and always reads what it has written. Nothing here is retried: the agent, the
command line and other tests do that, which hides work that a server has left to another thread."""

import collections
import hashlib
import random

import pytest

from tests.lib.cluster import Cluster
from tests.lib.programs import NOWHERE
from tests.system.e2e.files.test_object_store import FLAGS, archive, new_saver

STEPS = 60
# A key keeps at most 100 replaced versions for a day, and each act may replace two.
ACTS_BETWEEN_PURGES = 40


class Client:
    """Each method acts once on one kind of resource."""

    def __init__(self, cluster, dice):
        self.cluster, self.api, self.dice = cluster, cluster.api, dice
        self.saver, self.acts = new_saver(cluster), collections.Counter()
        spec = {"count": "on_demand", "channel": True, "command": ["/bin/false"]}
        cluster.put_untried_service("room", spec)

    def delete_sometimes(self, path):
        if self.dice.random() < 0.5:
            self.api("DELETE", path, status=(200, 202, 204))
            self.api("GET", path, status=404)

    def delete_key_sometimes(self, path):
        self.acts[path] += 1
        if self.acts[path] % ACTS_BETWEEN_PURGES != 0:
            self.delete_sometimes(path)
            return
        self.api("DELETE", f"{path}?purge", status=(200, 202, 204))
        self.api("GET", path, status=404)

    def child(self):
        spec = {"command": ["/bin/true", str(self.dice.random())], **NOWHERE}
        self.api("PUT", "/v1/children/one", spec, (200, 201))
        assert self.cluster.child("one")["spec"]["command"] == spec["command"]
        self.delete_sometimes("/v1/children/one")

    def state(self):
        path, state = "/v1/services/room/keys/a", [self.dice.randrange(1000)]
        self.api("PUT", f"{path}/state", state, (200, 201, 204))
        assert self.api("GET", f"{path}/state") == state
        self.delete_key_sometimes(path)

    def files(self):
        path, body = "/v1/children/room%2Fb/files", archive({"page": self.dice.randbytes(8)})
        self.api("PUT", f"{path}?replace", body, (200, 201))
        assert self.cluster.get(path).status == 200
        self.delete_key_sometimes("/v1/services/room/keys/b")

    def blob(self):
        path = f"/v1/blobs/{hashlib.sha256(b'build').hexdigest()}"
        self.api("PUT", path, b"build", (200, 201))
        assert self.cluster.get(f"{path}/content").body == b"build"
        self.delete_sometimes(path)

    def save(self):
        changes, result = self.dice.choice(
            [({}, "committed")] * 4
            + [({"copy_epoch": 1}, "fenced"), ({"after": 9999}, "out_of_sequence")]
        )
        assert self.saver.result(b"files", server=1, **changes) == result
        self.saver.query["after"] += result == "committed"


@pytest.mark.cluster(kind=Cluster, servers=1, agents=0, server_flags=FLAGS)
def test_a_client_does_not_conflict_with_its_own_earlier_requests(cluster, options):
    dice = random.Random(options.seed)
    client = Client(cluster, dice)
    kinds = client.child, client.state, client.files, client.blob, client.save
    for act in dice.choices(kinds, k=STEPS):
        for _ in range(dice.randint(1, 12)):
            act()
