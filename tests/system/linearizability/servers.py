"""Three servers and two agents whose servers can be cut off from each other. Each server runs under
a user id of its own, so that a routing rule can tell which of them sends a packet."""

import os

from tests.lib.cluster import Cluster
from tests.lib.harness import call, isolate, skip_part

SERVERS = (1, 2, 3)
TCP = "6"  # ip knows the name only from /etc/protocols, which a minimal Debian 12 lacks
FIRST_USER = 61000  # of server 0
FLAGS = "--lease-ms 3000 --election-ms 300 --heartbeat-ms 30 --snapshot-threshold 500".split()


def prepare_rules():
    """Makes room for rules before the one that delivers local packets. Returns False where that is
    not possible."""
    try:
        call("ip", "rule", "add", "pref", "100", "lookup", "local")
        call("ip", "rule", "del", "pref", "0")
    except (OSError, AssertionError):
        return False
    return True


class PartitionableServers(Cluster):
    def __init__(self, tools, directory, port, servers):
        assert servers == len(SERVERS)
        super().__init__(tools, directory, port, servers, agents=2, server_flags=FLAGS)
        self.can_cut = isolate() and os.geteuid() == 0 and prepare_rules()
        if not self.can_cut:
            skip_part("partitions need root and the program ip")
        self.cuts = set()
        self.install(self.build)  # the servers' users may have no access to the build directory
        for path in (directory, self.data, os.path.dirname(self.brood)):
            os.chmod(path, 0o711)

    def new_server(self, number):
        server = super().new_server(number)
        if self.can_cut:
            user = FIRST_USER + number
            server.options.update(user=user, group=user, extra_groups=[])
            os.makedirs(server.directory)
            call("chown", "-R", f"{user}:{user}", server.directory)
        return server

    def _rules(self, action, source, target):
        user, port = FIRST_USER + source, self.server(target).port
        call(
            "ip",
            "rule",
            action,
            "pref",
            "50",
            "uidrange",
            f"{user}-{user}",
            "ipproto",
            TCP,
            "dport",
            f"{port}-{port + 1}",
            "blackhole",
        )

    def cut(self, source, target):
        """Nothing that `source` sends on connections to `target` arrives; those of `target` to
        `source` go on."""
        self._rules("add", source, target)
        self.cuts.add((source, target))

    def heal(self):
        for source, target in sorted(self.cuts):
            self._rules("del", source, target)
        self.cuts.clear()

    def stop(self):
        self.heal()
        for program in self.programs.values():
            program.thaw()
        super().stop()
