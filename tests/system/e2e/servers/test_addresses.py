"""The machines of a secured cluster get new addresses."""

import json
import os
import shutil
import subprocess

import pytest

from tests.lib.harness import DEADLINE_S, free_port, wait_until
from tests.lib.managed import ManagedCluster


class MovingCluster(ManagedCluster):
    """Machine N has the address that machine `places[N]` would usually have."""

    def __init__(self, *arguments, **options):
        self.places = {}
        super().__init__(*arguments, **options)

    def address(self, server=1):
        return super().address(self.places.get(server, server))

    def move(self, places, *settings):
        """Stops all the servers in `places`, and then starts them at their new addresses."""
        for number in places:
            self.server(number).end()
        self.places.update(places)
        for number in places:
            self.set_up(number, "init")
            with open(self.home(number) / "server.conf", "a", encoding="ascii") as file:
                file.writelines(f"{setting}\n" for setting in settings)
            self.launch_server(number)
        self.wait_agreed()

    def wait_agreed(self):
        numbers = range(1, self.server_count + 1)
        addresses = [self.address(number) for number in numbers]

        def agrees(number):
            self.server(number).expect_alive()
            stored = json.loads((self.home(number) / "server/server.json").read_text())
            response = self.server(number).get("/v1/cluster")
            if response.status != 200 or stored.get("known") != addresses:
                return False
            servers = response.json["servers"]
            return [
                s["http"] for s in servers if s["reachable"] and s["role"] == "voter"
            ] == addresses

        wait_until("all servers agree", lambda: all(map(agrees, numbers)), DEADLINE_S * self.slow)


SERVERS = {"kind": MovingCluster, "servers": 3, "agents": 0}


@pytest.mark.cluster(**SERVERS)
def test_a_majority_moves_and_a_new_server_takes_a_former_address(cluster):
    cluster.wait_agreed()
    cluster.move({1: 5, 2: 1})
    assert cluster.on(1, "server", "ls").returncode == 0
    cluster.places[4] = 2
    cluster.join(4, "--server")
    cluster.start_server(4)
    cluster.wait_agreed()


@pytest.mark.timeout(180)
@pytest.mark.cluster(**SERVERS)
def test_all_servers_move_and_find_each_other_after_a_restart(cluster):
    cluster.wait_agreed()
    cluster.server(3).end()
    cluster.places[3] = 6
    assert "as server 3" in cluster.join(3, "--server")
    cluster.start_server(3)
    cluster.wait_agreed()
    for number in (1, 2):
        cluster.move({number: number + 3})
    cluster.move({1: 4, 2: 5, 3: 6})  # no address in Raft's configuration is valid
    cluster.move({1: 2, 2: 3, 3: 1}, f"join = {ManagedCluster.address(cluster, 3)}")


@pytest.mark.cluster(kind=MovingCluster, servers=1, agents=0)
def test_a_clone_does_not_start_beside_its_original(cluster):
    cluster.wait_agreed()
    clone = cluster.home(2)
    shutil.copytree(cluster.home(1) / "server", clone, ignore=shutil.ignore_patterns("raft", ".*"))
    moved = ["--data-dir", clone, "--tls-dir", clone / "tls", "--http", cluster.address(2)]
    done = cluster.on(2, "server", "--config", cluster.home(1) / "server.conf", *moved)
    assert done.returncode == 1 and "is a clone" in done.stderr, done.stderr


@pytest.fixture
def blank(options, directory, network):
    """A machine on which nothing is set up."""
    return ManagedCluster(options, directory, free_port(), servers=1, agents=1)


# Each boot has new namespaces, and its end kills every process.
BOOT = """
ip link set lo up
ip link add e0 type veth peer name e1
ip link set e0 up
ip link set e1 up
"""


def boot(blank, script):
    home = blank.home(1)
    isolated = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"]
    return subprocess.run(
        [*isolated, "sh", "-ec", BOOT + script],
        env=dict(os.environ, XDG_CONFIG_HOME=str(home / "user"), brood=blank.brood, home=home),
        capture_output=True,
        text=True,
        timeout=2 * DEADLINE_S * blank.slow,
        check=False,
    )


@pytest.mark.root
@pytest.mark.needs("ip")
def test_a_machine_follows_the_address_of_its_interface(blank):
    done = boot(
        blank,
        """
        ip address add 10.0.0.1/24 dev e0
        ip route add default via 10.0.0.254
        $brood init --dir $home --name n1
        $brood server --config $home/server.conf &
        until $brood node ls; do sleep 0.1; done
        """,
    )
    assert done.returncode == 0, done.stderr

    done = boot(
        blank,
        """
        ip address add 192.0.2.1/24 dev e1
        ip route add default via 192.0.2.254
        $brood server --config $home/server.conf
        """,
    )
    assert done.returncode == 1 and "interface 'e0'" in done.stderr, done.stderr

    done = boot(
        blank,
        """
        ip address add 10.1.0.7/24 dev e0
        $brood server --config $home/server.conf &
        $brood agent --config $home/agent.conf &
        until grep -F 10.1.0.7 $home/server/tls/url; do sleep 0.1; done
        until $brood cluster api GET /v1/nodes/n1 | grep -F '"10.1.0.7"'; do sleep 0.1; done
        $brood init --dir $home
        kill $!
        wait $!
        """,
    )
    assert done.returncode == 0, done.stderr
    assert "raft = 10.1.0.7:4701" in (blank.home(1) / "server.conf").read_text()


@pytest.mark.root
@pytest.mark.needs("ip")
@pytest.mark.skipif(not os.path.exists("/proc/net/if_inet6"), reason="there is no IPv6")
def test_temporary_and_deprecated_addresses_are_avoided(blank):
    done = boot(
        blank,
        """
        echo 2 >/proc/sys/net/ipv6/conf/e0/use_tempaddr
        echo 0 >/proc/sys/net/ipv6/conf/e0/accept_dad
        ip address add fd00::1/64 dev e0 mngtmpaddr nodad
        ip route add default via fd00::fe
        until ip -6 address show e0 temporary -tentative | grep -q inet6; do sleep 0.1; done
        $brood init --dir $home --name n1
        ip address change fd00::1/64 dev e0 preferred_lft 0
        ip address add fd01::1/64 dev e0 nodad
        $brood init --dir $home
        """,
    )
    assert done.returncode == 0, done.stderr
    assert "https://[fd00::1]:4700" in done.stdout
    assert "https://[fd01::1]:4700" in done.stdout
