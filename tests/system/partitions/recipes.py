"""What the tests of examples/recipes share."""

import concurrent.futures
import contextlib
import os
import threading

from tests.lib import harness
from tests.system.partitions.joined import JoinedMachines

RECIPES = harness.ROOT / "examples/recipes"
BROOD = "/usr/local/bin/brood"  # on Nodes, where any user can run it
# $0 is the machine's own directory.
BOOT = """mkdir -p "$0/lib" && echo nameserver 127.0.0.1 >"$0/resolv.conf" &&
    mount --bind "$0/resolv.conf" /etc/resolv.conf && mount --bind "$0/lib" /var/lib &&
    cat /proc/sys/kernel/random/uuid >"$0/boot_id" &&
    mount --bind "$0/boot_id" /proc/sys/kernel/random/boot_id &&
    mount --bind "$0/../bin" /usr/local/bin && mount -t tmpfs none /run &&
    mount -t tmpfs none /dev/shm && exec "$@" """


class Nodes(JoinedMachines):
    """Each node has its own /var/lib and name server, and a new boot id at each start."""

    def new_agent(self, node):
        agent = super().new_agent(node)
        disk = os.path.join(self.directory, f"disk-{node}")
        agent.wrapper += ["unshare", "--mount", "--ipc", "sh", "-c", BOOT, disk]
        return agent


def brood(cluster, *arguments, exits=0):
    done = cluster.run(*map(str, arguments), timeout=180)
    assert done.returncode == exits, f"brood {arguments}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def apply(cluster, recipe, exits=0, **variables):
    options = [f"--var={name}={value}" for name, value in variables.items()]
    brood(cluster, "apply", "-f", RECIPES / recipe, *options, exits=exits)


@contextlib.contextmanager
def repeating(function, pause_s=0.05):
    """Calls the function steadily in another thread, and raises its error at the end."""
    done = threading.Event()

    def repeat():
        while not done.wait(pause_s):
            function()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        result = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
        result.result()
