"""Corrupt files, permanently lost servers and full disks: acknowledged writes are kept, and errors
state the cause."""

import glob
import json
import os
import resource
import signal
import subprocess
import time
import urllib.error
import urllib.request

import pytest

from tests.lib.cluster import STEADY_LEADER, Cluster
from tests.lib.harness import (
    DEADLINE_S,
    assert_stays,
    isolate_mounts,
    kill_all,
    processes_of,
    remark,
    wait_until,
)
from tests.lib.programs import Agent
from tests.system.e2e.servers.test_bootstrap import FirstServers, extra_server
from tests.system.e2e.servers.test_membership import (
    Grown,
    Writers,
    cluster_of,
    names_at,
    roles,
    wait_leader,
    wait_voters,
)


def raft_file(server, pattern):
    """The newest file of the log or its snapshots with such a name."""
    found = sorted(glob.glob(os.path.join(server.directory, "raft", pattern)), key=os.path.getmtime)
    assert found, f"server {server.number} has no {pattern}"
    return found[-1]


def flip(path, at):
    with open(path, "r+b") as file:
        file.seek(at)
        byte = file.read(1)
        file.seek(at)
        file.write(bytes([byte[0] ^ 0x10]))


def used_segment(server):
    """The open segment that holds entries."""
    for path in sorted(glob.glob(os.path.join(server.directory, "raft", "open-*"))):
        with open(path, "rb") as file:
            if any(file.read(64)):
                return path
    return raft_file(server, "0*-0*")


def damage_segment(server):
    flip(used_segment(server), 100)


def cut_segment(server):
    os.truncate(used_segment(server), 333)


def lose_vote(server):
    for name in ("metadata1", "metadata2"):
        path = os.path.join(server.directory, "raft", name)
        if os.path.exists(path):
            os.unlink(path)


def listing(server):
    """Every file below the directory's raft, and its bytes' count."""
    place = os.path.join(server.directory, "raft")
    return {name: os.path.getsize(os.path.join(place, name)) for name in os.listdir(place)}


def ready_text(server):
    try:
        with urllib.request.urlopen(f"http://{server.http}/readyz", timeout=DEADLINE_S) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""


@pytest.mark.timeout(150)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_damaged_servers_come_back_under_new_ids_while_others_write(cluster):
    """A damaged batch, a segment that was cut, a lost vote: of a first server, and of one that
    joined."""
    with Grown(cluster, "grown") as grown:
        first = grown.servers[0]
        writers = Writers(grown.servers)
        present, fresh = {1, 2, 3}, 4
        for damage in (damage_segment, cut_segment, lose_vote, lose_vote):
            number = max(present)  # the second time it is the one that has just come back
            if wait_leader(first) == number:
                first.api("POST", "/v1/cluster/transfer")
                wait_until("another one leads", lambda n=number: wait_leader(first) != n)
            server = grown.servers[2]
            # More than one batch: a damaged last one cannot be told from a write that was not
            # finished.
            wait_until("it has stored some writes", lambda s=server: len(names_at(s)) > 20)
            server.end()
            damage(server)
            server.start()
            present = (present - {number}) | {fresh}
            wait_voters(first, present, 40)
            assert (
                f"as server {fresh}" in server.log_text()
            ), "it did not say under which id it came back"
            fresh += 1
        aside = glob.glob(os.path.join(server.directory, "damaged-*"))
        assert len(aside) == 4, "directories with damaged files"
        server.end(signal.SIGTERM)
        server.start()
        wait_until("it starts again as itself", lambda: ready_text(server)[0] == 200)
        wait_voters(first, present)
        writers.finish(grown.servers)


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_damaged_servers_without_a_quorum_leave_their_files_unchanged(cluster):
    """Two of three are damaged: neither comes back by itself, no file is touched, and they say
    why."""
    with Grown(cluster, "grown") as grown:
        first, second, third = grown.servers
        for number in range(5):
            wait_until("a write", lambda n=number: first.put(f"before-{n}"))
        wait_until(
            "all have them", lambda: all(len(names_at(server)) == 5 for server in (second, third))
        )
        for server in (second, third):
            server.end()
        damage_segment(second)
        lose_vote(third)
        before = [listing(server) for server in (second, third)]
        for server in (second, third):
            server.start()
        for server in (second, third):
            wait_until(
                f"server {server.number} says why",
                lambda s=server: ready_text(s)[0] == 503 and "damaged" in ready_text(s)[1],
            )
        assert_stays("the damaged servers run", lambda: second.alive() and third.alive(), 3)
        for server, files in zip((second, third), before):
            assert listing(server) == files, f"files of server {server.number}"
            assert not glob.glob(
                os.path.join(server.directory, "damaged-*")
            ), "files were moved aside"
            assert (
                "no quorum" in server.log_text() or "no leader" in server.log_text()
            ), "it does not say why"
        assert first.alive() and not first.put("after"), "a server alone took a write"
        for server in (second, third):
            assert server.end(signal.SIGTERM) == 0, "exit code after SIGTERM"
            assert not os.path.exists(
                os.path.join(server.directory, "server.pid")
            ), "server.pid was left"


@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_damaged_single_server_exits_and_suggests_recovery(cluster):
    with Grown(cluster, "grown", count=1) as grown:
        server = grown.servers[0]
        for number in range(5):
            wait_until("a write", lambda n=number: server.put(f"one-{n}"))
        server.end()
        damage_segment(server)
        before = listing(server)
        server.start()
        assert server.process.wait(20 * cluster.slow) == 1, "exit code"
        assert (
            "brood server recover" in server.log_text().splitlines()[-1]
        ), "its last line does not say what to do"
        assert listing(server) == before, "its files"


# ---------------------------------------------------------------- the last resort


def recover(cluster, server, *flags):
    return subprocess.run(
        [cluster.brood, "server", "recover", "--data-dir", server.directory, *flags],
        capture_output=True,
        text=True,
        timeout=30 * cluster.slow,
        check=False,
    )


@pytest.mark.timeout(120)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_lost_quorum_is_recovered_from_the_longest_log(cluster):
    """Two of three are gone for good. The third has all acknowledged writes, and the others join
    anew."""
    with Grown(cluster, "grown") as grown:
        first = grown.servers[0]
        writers = Writers(grown.servers)
        writers.wait_for_writes()
        refused = recover(cluster, first, "--show")
        assert refused.returncode == 1, "exit code while the server runs"
        assert "stop the server first" in refused.stderr, f"it does not say so: {refused.stderr}"
        for writer in writers.writers:
            writer.finish()
        acknowledged = {name for writer in writers.writers for name in writer.names()}
        for server in grown.servers:
            server.end()
        # Each shows how far its log goes; what was acknowledged is on two of them at least.
        lasts = {}
        for server in grown.servers:
            shown = recover(cluster, server, "--show")
            assert shown.returncode == 0, f"exit code of --show: {shown.stderr}"
            line = next(line for line in shown.stdout.splitlines() if line.startswith("last entry"))
            words = line.replace(",", "").split()
            lasts[server] = (int(words[3]), int(words[5]))
        survivor = max(grown.servers, key=lambda server: lasts[server])
        before = listing(survivor)
        asked = recover(cluster, survivor)
        assert asked.returncode == 2, "exit code without --yes"
        assert "no other server is still running behind a partition" in asked.stdout.replace(
            "\n", " "
        ), "it does not say the risk"
        assert listing(survivor) == before, "files without --yes"
        for _ in range(2):  # a second time does no harm
            done = recover(cluster, survivor, "--yes")
            assert done.returncode == 0, f"exit code of recover: {done.stdout} {done.stderr}"
        survivor.start()
        wait_voters(survivor, {survivor.number})
        missing = acknowledged - names_at(survivor)
        assert not missing, f"{len(missing)} acknowledged writes are gone"
        assert survivor.put("after"), "it takes no write"
        # One that comes back with its old directory is told that it is no member, and ends.
        old = next(server for server in grown.servers if server is not survivor)
        old.start()
        assert old.process.wait(30 * cluster.slow) == 78, "exit code of a former member"
        for number in (4, 5):
            joined = extra_server(cluster, "grown", number, [survivor.number])
            grown.servers.append(joined)
            joined.start()
            wait_until(
                f"server {number} votes",
                lambda n=number: roles(survivor).get(n) == "voter",
                every=0.05,
            )
        wait_voters(survivor, {survivor.number, 4, 5})
        joined.end(signal.SIGTERM)
        joined.start()
        wait_until("it has them all", lambda: not (acknowledged | {"after"}) - names_at(joined))
        remark(f"{len(acknowledged)} writes")


@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_server_that_waits_for_the_others_shows_no_state_and_stops_cleanly(cluster):
    with FirstServers(cluster, "waits") as servers:
        server = servers[0]
        server.start()
        wait_until("it waits", lambda: "waiting for the initial servers" in server.log_text())
        assert server.get("/v1/outcome?name=web&stale").status == 503, "a stale outcome"
        for path in ("children", "names/web", "targets/children", "export"):
            assert server.get(f"/v1/{path}?stale").status == 503, f"a stale read of {path}"
        assert server.get("/v1/cluster?stale").status == 200, "the server's own condition"
        assert server.end(signal.SIGTERM) == 0, "exit code"
        assert not os.path.exists(
            os.path.join(server.directory, "server.pid")
        ), "server.pid was left"


# ---------------------------------------------------------------- full disks


class SmallDisk:
    """A tmpfs of its own for a directory, and a file that fills it."""

    @staticmethod
    def require():
        """Skips the test unless it may mount. Call this before starting the programs that use the
        disk, because it enters a new mount namespace."""
        if not isolate_mounts():
            pytest.skip("a small disk needs the right to mount")

    def __init__(self, directory, megabytes):
        self.directory = directory
        os.makedirs(self.directory)
        subprocess.run(
            ["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "tmpfs", self.directory],
            check=True,
        )

    def free(self):
        disk = os.statvfs(self.directory)
        return disk.f_bavail * disk.f_frsize

    def fill(self, leave=0):
        with open(os.path.join(self.directory, "filler"), "ab") as file:
            block = bytes(1024 * 1024)
            while self.free() > leave:
                try:
                    file.write(block[: max(4096, min(len(block), self.free() - leave))])
                    file.flush()
                except OSError:
                    break

    def empty(self):
        os.unlink(os.path.join(self.directory, "filler"))

    def unmount(self):
        subprocess.run(["umount", "-l", self.directory], check=False)


class OnSmallDisks(Grown):
    """Servers that are started again when they end, as a service manager does it."""

    def __init__(self, cluster, place, megabytes, count=3):
        super().__init__(cluster, place, count)
        self.disks = {server: SmallDisk(server.directory, megabytes) for server in self.servers}
        for server in self.servers:
            server.flags += STEADY_LEADER

    def __exit__(self, *arguments):
        super().__exit__(*arguments)
        for disk in self.disks.values():
            disk.unmount()

    def restart_ended(self):
        for server in self.servers:
            if not server.alive():
                server.start()


@pytest.mark.timeout(150)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_with_all_disks_full_the_leader_stays_refuses_writes_and_serves_on(cluster):
    """Reads and leases go on, the reason is said, and writes resume by themselves once there is
    room."""
    SmallDisk.require()
    with OnSmallDisks(cluster, "small", 96) as grown:
        writers = Writers(grown.servers, count=2)
        writers.wait_for_writes()
        for writer in writers.writers:
            writer.finish()
        number = wait_leader(grown.servers[0])
        leader = grown.at(number)
        agent = {
            "id": "agent-of-this-test",
            "address": "127.0.0.1",
            "boot_id": "one",
            "http": "127.0.0.1:1",
            "version": "test",
            "containment": "weak",
        }
        status, registered = leader.api("PUT", "/v1/agents/n9", agent)
        assert status == 200, "a registration"
        followers = [server for server in grown.servers if server is not leader]
        for server in (*followers, leader):
            grown.disks[server].fill(leave=13 * 1024 * 1024)  # of 96 MiB a quarter is kept: 24
            wait_until("it has noticed", lambda: "[!] room" in ready_text(server)[1])
        wait_until(
            "writes are refused", lambda: leader.api("PUT", "/v1/children/x", spec("x"))[0] == 503
        )
        status, reason = problem_of(leader, "PUT", "/v1/children/x", spec("x"))
        assert (status, reason["code"], reason["retryable"]) == (
            503,
            "unavailable",
            True,
        ), "the refusal"
        assert "MiB reserved" in reason["detail"], f"it does not say why: {reason}"
        for _ in range(10):
            assert leader.api("GET", "/v1/children?limit=1")[0] == 200, "a consistent read"
            lease = leader.api("POST", "/v1/agents/n9/lease", {"session": registered["session"]})
            assert lease[0] == 200, f"a lease: {lease}"
            time.sleep(0.1)
        assert ready_text(leader)[0] == 200, "/readyz"
        assert "[!] room" in ready_text(leader)[1], "/readyz does not tell of it"
        alarms = [alarm["code"] for alarm in cluster_of(leader)["problems"]]
        assert "disk_low" in alarms, f"no alarm: {alarms}"
        assert_stays("the leader stays", lambda: wait_leader(leader) == number, 4)
        grown.disks[leader].empty()
        wait_until("writes are taken again", lambda: leader.put("x"))
        follower = followers[0]
        wait_until(
            "the leader lists the follower's alarm as a problem",
            lambda: f"server/{follower.number}/disk_low"
            in [problem["id"] for problem in leader.api("GET", "/v1/problems")[1]["items"]],
        )
        wait_until(
            "brood status tells of the disk of a follower",
            lambda: f"server {follower.number}: "
            in subprocess.run(
                [cluster.brood, "-s", leader.http, "status"],
                capture_output=True,
                text=True,
                check=False,
            ).stdout,
        )
        for server in followers:
            grown.disks[server].empty()
        writers.finish(grown.servers)


def fill_below_the_reserve(server, disk):
    disk.fill(leave=20 * 1024 * 1024)


def fill_for_saved_files(server, disk):
    disk.fill(leave=40 * 1024 * 1024)


def make_objects_read_only(server, disk):
    objects = os.path.join(server.directory, "objects")
    os.makedirs(objects, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "ro", "tmpfs", objects], check=True)


def use_up_inodes(server, disk):
    used = sum(1 + len(files) for _, _, files in os.walk(disk.directory))
    subprocess.run(["mount", "-o", f"remount,nr_inodes={used + 400}", disk.directory], check=True)
    for number in range(os.statvfs(disk.directory).f_favail - 20):
        os.mknod(os.path.join(disk.directory, f"filler-{number}"))


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
@pytest.mark.parametrize(
    "fault", [fill_below_the_reserve, fill_for_saved_files, make_objects_read_only, use_up_inodes]
)
def test_an_unhealthy_leader_hands_over_to_the_only_healthy_server(cluster, fault):
    SmallDisk.require()
    with OnSmallDisks(cluster, "small", 96) as grown:
        leader = grown.at(wait_leader(grown.servers[0]))
        unhealthy, healthy = [server for server in grown.servers if server is not leader]
        fault(unhealthy, grown.disks[unhealthy])
        wait_until(
            "the follower's problem is reported",
            lambda: {
                f"server/{unhealthy.number}/{code}" for code in ("disk_low", "server_condition")
            }
            & {problem["id"] for problem in leader.api("GET", "/v1/problems")[1]["items"]},
        )
        fault(leader, grown.disks[leader])
        wait_until("the healthy server leads", lambda: wait_leader(healthy) == healthy.number)
        wait_until("the former leader forwards writes", lambda: leader.put("x"))
        assert_stays("it stays the leader", lambda: wait_leader(healthy) == healthy.number, 4)


@pytest.mark.timeout(90)
@pytest.mark.cluster(kind=Cluster, servers=3, agents=0)
def test_a_leader_without_file_descriptors_hands_over(cluster):
    def leader_known_to(server):
        return (server.api("GET", "/v1/cluster?stale")[1]["leader"] or {}).get("id")

    leader = cluster.server(cluster.wait_leader())
    follower = cluster.server(leader.number % 3 + 1)
    wait_until("the followers have reported", lambda: "server_unreported" not in cluster.problems())
    used = set(map(int, os.listdir(f"/proc/{leader.process.pid}/fd")))
    first_free = min(set(range(len(used) + 1)) - used)
    resource.prlimit(leader.process.pid, resource.RLIMIT_NOFILE, (first_free, first_free))
    try:
        wait_until(
            "another server leads",
            lambda: leader_known_to(follower) not in (None, leader.number),
            20 * cluster.slow,
        )
    finally:
        leader.end()  # it cannot store the new term, and may exit by itself


@pytest.mark.timeout(90)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_leader_without_any_disk_space_shows_that_a_child_and_a_node_have_died(cluster):
    SmallDisk.require()
    with OnSmallDisks(cluster, "small", 96, count=1) as grown:
        server = grown.servers[0]
        directory = os.path.join(cluster.data, "agent-n9")
        agent = Agent(cluster, "n9", directory, server.http)
        cluster.programs[agent.name] = agent
        agent.start()

        def wait_name(what, condition):
            def reached():
                status, name = server.api("GET", "/v1/names/web")
                return status == 200 and condition(name) and name

            return wait_until(what, reached, every=0.05)

        web = {"name": "web", "command": ["/bin/sleep", "1000"]}
        wait_until(
            "it is stored", lambda: server.api("PUT", "/v1/children/web", web)[0] in (200, 201)
        )
        pid = wait_name("it runs", lambda name: name["ready"])["pid"]
        grown.disks[server].fill()
        wait_until(
            "the server knows that its disk is full",
            lambda: ": 0.0 MiB free" in str(cluster_of(server)),
        )
        os.kill(pid, signal.SIGKILL)
        wait_name("its next process is shown", lambda name: name["ready"] and name["pid"] != pid)
        kill_all(processes_of(directory), signal.SIGSTOP)  # or one would replace the other
        kill_all(processes_of(directory))
        name = wait_name("it is not shown as running", lambda name: name["state"] == "unknown")
        assert name["ready"] is False
        assert server.api("GET", "/v1/nodes/n9")[1]["state"] == "silent"


@pytest.mark.timeout(180)
@pytest.mark.cluster(servers=0, agents=0, kind=Cluster)
def test_a_full_disk_of_a_follower_stops_nobody_and_loses_nothing(cluster):
    """The others go on; it stops acknowledging, says why, and catches up once there is room. Then
    the leader's."""
    SmallDisk.require()
    with OnSmallDisks(cluster, "small", 64) as grown:
        writers = Writers(grown.servers)
        leader = wait_leader(grown.servers[0])
        for victim in (grown.at(leader % 3 + 1), grown.at(leader)):
            disk = grown.disks[victim]
            disk.fill()
            # What it has ready in its segments is written first; then it must say so.
            wait_until(
                "it reports its full disk",
                lambda: (found := ready_text(victim))[0] != 200 or "[!] room" in found[1],
                every=0.1,
            )
            others = [server for server in grown.servers if server is not victim]
            if victim.number != leader:
                writers.wait_for_writes()
            assert_stays(
                "the other servers run", lambda: all(server.alive() for server in others), 2
            )
            # Started again while it is full, it touches nothing, and waits for room.
            victim.end()
            victim.start()
            assert_stays(
                "files that were set aside as damaged on a full disk",
                lambda: glob.glob(os.path.join(victim.directory, "damaged-*")),
                1,
                equal_to=[],
            )
            disk.empty()

            def ready(server=victim):
                grown.restart_ended()
                return ready_text(server)[0] == 200 and "[!]" not in ready_text(server)[1]

            wait_until("it is back", ready, every=0.2)
            leader = wait_leader(victim)
        writers.finish(grown.servers)


def spec(name):
    return {"name": name, "command": ["/bin/true"], "placement": {"require": ["planet == mars"]}}


def problem_of(server, method, path, body):
    request = urllib.request.Request(
        f"http://{server.http}{path}", method=method, data=json.dumps(body).encode()
    )
    request.add_header("Content-Type", "application/json")
    try:
        with urllib.request.urlopen(request, timeout=DEADLINE_S) as answer:
            return answer.status, json.loads(answer.read())
    except urllib.error.HTTPError as error:
        return error.code, json.loads(error.read())
