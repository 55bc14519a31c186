"""A worker for test_databases.py: an HTTP front for the database that its argument names.

`PUT /ID` stores a record, and returns the identity of this process. `GET /` checks the database,
and returns the ids of its records. The database stays open, and is never flushed, so that brood
gets as few signs of a write as the program allows."""

import ctypes
import dbm.gnu
import errno
import hashlib
import http.server
import json
import mmap
import os
import pathlib
import platform
import socket
import sqlite3
import struct
import subprocess
import sys
import tempfile
import threading
import time
import traceback

import lmdb

RECORD_BYTES = 512
DIRTY_BYTES = 2 << 20  # more than a test fills


def record(id):
    return hashlib.shake_128(b"%d" % id).hexdigest(RECORD_BYTES // 2).encode()


def call(*command):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0, done.stdout
    return done.stdout


def make_dirty(name):
    """Stores to the first pages of this process's mapping of a file, without changing them. Later
    stores then leave the file's times alone, as in a database that has been busy for a while."""
    lines = pathlib.Path("/proc/self/maps").read_text().splitlines()
    (line,) = (each for each in lines if each.endswith(f"/{name}") and " rw-s " in each)
    start = int(line.partition("-")[0], 16)
    for offset in range(0, min(os.path.getsize(name), DIRTY_BYTES), mmap.PAGESIZE):
        byte = ctypes.c_char.from_address(start + offset)
        byte.value = byte.value


class Sqlite:
    """Like the other databases, it has `put`, and `examine`, which returns all (id, record)."""

    def __init__(self, journal_mode):
        self.database = sqlite3.connect("data", isolation_level=None, check_same_thread=False)
        self.database.executescript(
            f"""PRAGMA synchronous = OFF; PRAGMA journal_mode = {journal_mode};
            PRAGMA wal_autocheckpoint = 20; PRAGMA mmap_size = {64 << 20};
            CREATE TABLE IF NOT EXISTS records (id INTEGER PRIMARY KEY, record BLOB UNIQUE)"""
        )

    def put(self, id):
        self.database.execute("INSERT OR REPLACE INTO records VALUES (?, ?)", (id, record(id)))

    def examine(self):
        report = self.database.execute("PRAGMA integrity_check").fetchall()
        assert report == [("ok",)], report
        return self.database.execute("SELECT * FROM records").fetchall()


class Lmdb:
    """A commit only stores to the mapping of a sparse file."""

    def __init__(self):
        self.database = lmdb.open(".", map_size=64 << 20, writemap=True, sync=False)
        make_dirty("data.mdb")

    def put(self, id):
        with self.database.begin(write=True) as transaction:
            transaction.put(b"%d" % id, record(id))

    def examine(self):
        with open(os.devnull, "wb") as nowhere:  # this fails unless each page is used or free
            self.database.copyfd(nowhere.fileno(), compact=True)
        with self.database.begin() as transaction:
            found = list(transaction.cursor())
        assert len(found) == self.database.stat()["entries"]
        return found


class Gdbm:
    """It writes through a mapping too."""

    def __init__(self):
        self.database = dbm.gnu.open("data", "cf")
        if not len(self.database):  # leaves free space, because a file that grows is noticed
            self.database[b"filler"] = bytes(DIRTY_BYTES // 2)
            del self.database[b"filler"]
        make_dirty("data")

    def put(self, id):
        self.database[b"%d" % id] = record(id)

    def examine(self):
        return [(key, self.database[key]) for key in self.database.keys()]


class Redis:
    def __init__(self):
        # Before Redis starts, because it would repair a truncated file.
        manifest = "appendonlydir/appendonly.aof.manifest"
        if os.path.exists(manifest):
            report = call("redis-check-aof", manifest)
            assert "All AOF files and manifest are valid" in report, report
        self.path = f"{tempfile.mkdtemp()}/socket"
        options = ["--port", "0", "--unixsocket", self.path]
        # With `everysec`, Redis may reply before it writes.
        options += ["--appendonly", "yes", "--appendfsync", "no", "--save", ""]
        server = subprocess.Popen(["redis-server", *options])
        while not self.is_ready():
            assert server.poll() is None
            time.sleep(0.02)

    def is_ready(self):
        try:
            return self.send("PING")[0] == "+PONG"
        except (FileNotFoundError, ConnectionRefusedError):
            return False

    def send(self, *commands):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.path)
            connection.sendall("\r\n".join([*commands, "QUIT", ""]).encode())
            return connection.makefile().read().splitlines()[:-1]

    def put(self, id):
        """Now and then, it also makes Redis replace its files."""
        commands = [f"HSET records {id} {record(id).decode()}"] + ["BGREWRITEAOF"] * (id % 20 == 0)
        replies = self.send(*commands)
        assert replies[0].startswith(":"), replies

    def examine(self):
        texts = self.send("HGETALL records")[2::2]
        return zip(texts[::2], map(str.encode, texts[1::2]))


class Git:
    def __init__(self):
        self.git("init", "--template=")
        for lock in pathlib.Path(".git").rglob("*.lock"):  # as after `kill -9`
            lock.unlink()

    def git(self, *arguments):
        settings = "user.name=a", "user.email=a@example.com", "maintenance.auto=false"
        return call("git", *(word for each in settings for word in ("-c", each)), *arguments)

    def put(self, id):
        pathlib.Path("record").write_bytes(record(id))
        self.git("add", "record")
        self.git("commit", "--allow-empty", "-m", f"{id} {record(id).decode()}")

    def examine(self):
        self.git("fsck", "--strict")
        return [line.encode().split() for line in self.git("log", "--format=%s").splitlines()]


class Aio:
    """Each record has its own sector, which Linux AIO writes directly, as in MySQL."""

    # The numbers of io_setup, io_submit and io_getevents, and those of newer architectures.
    CALLS = {"x86_64": (206, 209, 208)}.get(platform.machine(), (0, 2, 4))

    def __init__(self):
        self.file = os.open("data", os.O_RDWR | os.O_CREAT | os.O_DIRECT)
        os.ftruncate(self.file, 8 << 20)  # so that a write does not change the size
        self.buffer, self.context = mmap.mmap(-1, RECORD_BYTES), ctypes.c_ulong()
        self.call(self.CALLS[0], 1, ctypes.addressof(self.context))

    def call(self, *arguments):
        """A freeze interrupts io_getevents, as SIGSTOP does."""
        syscall = ctypes.CDLL(None, use_errno=True).syscall
        while (result := syscall(*map(ctypes.c_long, arguments))) < 0:
            assert ctypes.get_errno() == errno.EINTR, os.strerror(ctypes.get_errno())
        return result

    def put(self, id):
        self.buffer[:] = record(id)
        address, pwrite = ctypes.addressof(ctypes.c_char.from_buffer(self.buffer)), 1
        offset = id * RECORD_BYTES
        iocb = struct.pack("16xH2xIQQq16x", pwrite, self.file, address, RECORD_BYTES, offset)
        requests, event = (ctypes.c_char_p * 1)(iocb), (ctypes.c_int64 * 4)()
        assert self.call(self.CALLS[1], self.context.value, 1, ctypes.addressof(requests)) == 1
        self.call(self.CALLS[2], self.context.value, 1, 1, ctypes.addressof(event), 0)
        assert event[2] == RECORD_BYTES, event[2]

    def examine(self):
        with open("data", "rb") as file:
            sectors = enumerate(iter(lambda: file.read(RECORD_BYTES), b""))
            return [(id, sector) for id, sector in sectors if sector != bytes(RECORD_BYTES)]


DATABASES = {
    "sqlite-wal": lambda: Sqlite("WAL"),
    "sqlite-rollback": lambda: Sqlite("DELETE"),
    "lmdb": Lmdb,
    "gdbm": Gdbm,
    "redis": Redis,
    "git": Git,
    "aio": Aio,
}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # a response is sent in one piece
    lock = threading.Lock()
    process = [os.environ["BROOD_NODE"], os.urandom(8).hex()]

    def respond(self, function):
        try:
            with self.lock:
                status, body = 200, json.dumps(function()).encode()
        except Exception:
            status, body = 500, traceback.format_exc().encode()
        self.send_response_only(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self):
        self.respond(lambda: self.server.database.put(int(self.path[1:])) or self.process)

    def do_GET(self):
        self.respond(self.examine)

    def examine(self):
        found = {int(id): content for id, content in self.server.database.examine()}
        damaged = [id for id, content in found.items() if content != record(id)]
        assert not damaged, damaged
        return list(found)


class Server(http.server.socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True


if __name__ == "__main__":
    os.chdir(os.environ["BROOD_DATA_DIR"])
    database = DATABASES[sys.argv[1]]()
    server = Server((os.environ["BROOD_ADDRESS"], int(os.environ["BROOD_PORT_HTTP"])), Handler)
    server.database = database
    server.serve_forever()
