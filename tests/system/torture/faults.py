"""The faults of the servers, one round at a time, chosen by the run's seed."""

import ctypes
import http.client
import mmap
import os
import shutil
import struct
import time


TMPFS_BYTES = 160 * 1024 * 1024
LIBC = ctypes.CDLL(None, use_errno=True)


def count(counts, what):
    counts[what] = counts.get(what, 0) + 1


class Faults:
    """The base of each kind of fault. `counts`: fault → how often. `padding`: by how many bytes
    specs may be larger."""

    padding = 0

    def __init__(self, torture):
        self.torture, self.servers, self.dice = torture, torture.servers, torture.dice
        self.counts = {}

    def prepare(self, server):
        """Before its first start."""

    def heal(self):
        """Ends all faults."""

    def close(self, keep):
        """The servers have ended."""

    def sleep(self, seconds):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            self.servers.tend()
            time.sleep(min(0.02, seconds))

    def victims(self):
        """One, two or all; the leader more often than by chance."""
        chosen = self.dice.sample(self.servers.all, self.dice.choice((1, 1, 1, 2, 2, 3)))
        leader = self.servers.leading() if self.dice.random() < 0.5 else None
        if leader is not None and leader not in chosen:
            chosen[0] = leader
        return chosen

    def kill(self, server):
        count(self.counts, "kill -9")
        server.tend()  # had it ended by itself before?
        server.end()


class Kill(Faults):
    """kill -9, or SIGSTOP for a while."""

    def round(self):
        killed, frozen = [], []
        chosen = self.victims()
        count(self.counts, {1: "one server", 2: "two servers", 3: "all servers"}[len(chosen)])
        for server in chosen:
            if self.dice.random() < 0.5:
                self.kill(server)
                killed.append((time.monotonic() + self.dice.random(), server))
            else:
                count(self.counts, "SIGSTOP")
                server.freeze()
                frozen.append(
                    (
                        time.monotonic()
                        + self.dice.choice((0.1, 0.5, 1.5, 3.0)) * (0.5 + self.dice.random()),
                        server,
                    )
                )
            self.sleep(self.dice.choice((0.0, 0.05, 0.4)))
        while killed or frozen:
            now = time.monotonic()
            for entry in [entry for entry in killed if entry[0] <= now]:
                killed.remove(entry)
                entry[1].start()
            for entry in [entry for entry in frozen if entry[0] <= now]:
                frozen.remove(entry)
                if self.dice.random() < 0.2:  # it dies without having run again
                    self.kill(entry[1])
                    entry[1].start()
                else:
                    entry[1].thaw()
            self.sleep(0.01)

    def heal(self):
        for server in self.servers:
            server.thaw()


class Disk(Faults):
    """Each directory on a small file system, which is filled and freed. Specs are large: libraft
    keeps segments of 8 MiB ready, and notices a full disk when these have been used up."""

    padding = 30_000

    def prepare(self, server):
        if (
            LIBC.mount(
                b"tmpfs",
                server.directory.encode(),
                b"tmpfs",
                0,
                f"size={TMPFS_BYTES},mode=700".encode(),
            )
            != 0
        ):
            raise AssertionError(f"cannot mount a tmpfs: {os.strerror(ctypes.get_errno())}")
        server.disk_may_fail = True

    @staticmethod
    def filler(server):
        return os.path.join(server.directory, "filler")

    def fill(self, server):
        left = self.dice.choice((0, 0, 0, 4096, 100_000, 1_000_000, 9_000_000, 20_000_000))
        count(self.counts, "disk full" if left < 8 * 1024 * 1024 else "disk nearly full")
        self.fill_but(server, left)
        return left

    def fill_but(self, server, left):
        room = os.statvfs(server.directory)
        size = room.f_bavail * room.f_frsize - left
        if size > 0:
            with open(self.filler(server), "ab") as file:
                try:
                    os.posix_fallocate(file.fileno(), file.tell(), size)
                except OSError:  # the server was quicker: now it is full
                    pass

    def free(self, server):
        try:
            os.unlink(self.filler(server))
        except FileNotFoundError:
            pass

    def await_notice(self, full, seconds):
        """Waits until one of them reports its disk as full. Space that snapshots free is filled
        again."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            for server in full:
                self.fill_but(server, 0)
            self.sleep(0.05)
            for server in full:
                try:
                    noticed = not server.alive() or b"[-] disk" in server.get("/readyz", 1).body
                except (OSError, http.client.HTTPException):
                    noticed = True
                if noticed:
                    count(self.counts, "full, and noticed")
                    return

    def round(self):
        chosen = self.dice.sample(self.servers.all, self.dice.choice((1, 1, 1, 1, 2, 2, 3)))
        killed = []
        for server in chosen:
            self.fill(server)
            self.sleep(self.dice.choice((0.0, 0.2, 1.0)))
        self.sleep(self.dice.choice((0.2, 2.0)) * (0.5 + self.dice.random()))
        if self.dice.random() < 0.5:
            self.await_notice(chosen, 12.0)
        if self.dice.random() < 0.4:
            for server in self.dice.choice(
                (chosen, self.dice.sample(self.servers.all, 1), self.servers.all)
            ):
                self.kill(server)
                killed.append(server)
            self.sleep(self.dice.random() * 0.5)
            for server in killed:  # those without room try again and again
                server.start()
            self.sleep(self.dice.random() * 2.0)
        for server in chosen:
            self.free(server)
            self.sleep(self.dice.choice((0.0, 0.5)))

    def heal(self):
        for server in self.servers:
            self.free(server)

    def close(self, keep):
        """The mounts go with this process; what is to be kept is copied beside them."""
        for server in self.servers:
            self.free(server)
            if keep:
                shutil.copytree(server.directory, server.directory + ".kept")
            LIBC.umount2(server.directory.encode(), 2)


NONE, REFUSED, REPORTED, FULL, SHORT = range(5)
KINDS = {
    REFUSED: "EIO, not written",
    REPORTED: "EIO, yet written",
    FULL: "ENOSPC",
    SHORT: "short write",
}
LOG, METADATA, SNAPSHOT, OTHER = 1, 2, 4, 8


class Steering:
    """The mapped file of failing_disk.c."""

    def __init__(self, path):
        with open(path, "wb") as file:
            file.write(bytes(4096))
        with open(path, "r+b") as file:
            self.map = mmap.mmap(file.fileno(), 4096)

    def set(self, kind, targets, skip, times):
        struct.pack_into("=I", self.map, 0, NONE)
        struct.pack_into("=3I", self.map, 4, targets, skip, times)
        struct.pack_into("=I", self.map, 0, kind)

    def clear(self):
        struct.pack_into("=I", self.map, 0, NONE)

    def hits(self):
        return struct.unpack_from("=I", self.map, 16)[0]

    def seen(self):
        return struct.unpack_from("=4I", self.map, 20)


class Eio(Faults):
    """Writes of one server fail, from inside its process."""

    def __init__(self, torture):
        super().__init__(torture)
        self.steering = {}
        assert os.access(
            torture.failing_disk, os.R_OK
        ), f"{torture.failing_disk} has not been built"

    def prepare(self, server):
        path = os.path.join(self.torture.directory, f"failing-disk-{server.number}")
        self.steering[server.number] = Steering(path)
        server.environment = {
            "LD_PRELOAD": self.torture.failing_disk,
            "BROOD_FAILING_DISK": path,
            "BROOD_FAILING_DISK_DIR": server.directory,
        }
        server.disk_may_fail = True

    def round(self):
        leader = self.servers.leading() if self.dice.random() < 0.4 else None
        victim = leader or self.dice.choice(self.servers.all)
        steering = self.steering[victim.number]
        kind = self.dice.choice((REFUSED, REPORTED, FULL, SHORT))
        targets, word = self.dice.choice(
            (
                (LOG, "log"),
                (LOG, "log"),
                (LOG, "log"),
                (SNAPSHOT, "snapshot"),
                (METADATA, "term and vote"),
                (LOG | METADATA | SNAPSHOT | OTHER, "anything"),
            )
        )
        times = self.dice.choice((1, 1, 3, 1_000_000))
        before = steering.hits()
        steering.set(kind, targets, self.dice.choice((0, 1, 5, 50, 300)), times)
        # An election: terms and votes are written.
        if targets == METADATA or self.dice.random() < 0.25:
            leads = self.servers.leading()
            if leads is not None:
                self.kill(leads)
                self.sleep(self.dice.random() * 0.3)
                leads.start()
        deadline = time.monotonic() + 3.0
        while time.monotonic() < deadline and steering.hits() == before:
            self.sleep(0.01)
        hits = steering.hits() - before
        if hits > 0:
            count(self.counts, f"{KINDS[kind]}: {word}")
        if self.dice.random() < 0.3:
            self.kill(victim)
            victim.start()
        self.sleep(self.dice.random() * 1.5)
        steering.clear()

    def heal(self):
        for steering in self.steering.values():
            steering.clear()

    def coverage(self):
        seen = [
            sum(each) for each in zip(*(steering.seen() for steering in self.steering.values()))
        ]
        return dict(zip(("log", "term and vote", "snapshot", "other"), seen))


KINDS_OF_FAULTS = {"kill": Kill, "disk": Disk, "eio": Eio}
