"""Follows docs/tutorials/production.md and then second-day.md, on one cluster, and checks what they
claim. The upgrade replaces the programs with copies of themselves, so it does not cover differences
between versions; tests/system/packages/test_upgrade.py does."""

import base64
import contextlib
import http.client
import http.server
import itertools
import json
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time

from tests.lib.harness import ROOT, wait_until
from tests.system.operating import stand_ins
from tests.system.operating.pages import blocks, script_of
from tests.system.operating.stand_ins import MACHINES, NODES, PATIENCE_S, REPLACEMENTS

DOMAIN = "apps.example.com"
SERVERS = NODES[:3]
PAUSE_S = 0.1  # between the requests of one visitor


class Reader:
    """Types the commands of the pages, into one shell on each machine."""

    def __init__(self, machines, environment):
        self.machines, self.environment = machines, environment
        self.shells = {}

    def type(self, name, script):
        machine = self.machines[name]
        if name not in self.shells:
            loop = f"while read -r; do . {machine.place}/typed </dev/null >&2; echo; done"
            self.shells[name] = subprocess.Popen(
                stand_ins.shell_on(machine.place, loop),
                env=self.environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                bufsize=0,
            )
        pathlib.Path(machine.place, "typed").write_text(script + "set +x", "utf-8")
        self.shells[name].stdin.write(b"\n")
        assert self.shells[name].stdout.readline(), f"a command failed on {name}:\n{script}"

    def follow(self, text):
        begun = time.monotonic()
        for old, new in (
            ("/usr/share/brood/examples", f"{ROOT}/examples"),
            ("/var/backups", "/var/lib/backups"),
            ("https://chat.example.com", "http://10.0.0.254"),
        ):
            text = text.replace(old, new)
        groups = {"each machine": NODES, "each new machine": REPLACEMENTS}
        for block in blocks(text, "sh"):
            place = block.splitlines()[0].removeprefix("# on ")
            for name in groups.get(place, [place]):
                self.type(name, script_of(f"```sh\n{block}```\n"))
        print(f"{text.splitlines()[0]}: {time.monotonic() - begun:.1f} s", flush=True)

    def ask(self, name, commands):
        """Runs commands that are not on the page."""
        return self.machines[name].shell(commands, self.environment).strip()

    def pids(self):
        listed = json.loads(self.ask("m1", "brood -o json ps"))
        return {child["name"]: child["pid"] for child in listed["items"] if child.get("pid")}

    def await_problems(self, name, severity, expected):
        """Waits until the problems of at least this severity have exactly these codes."""

        def agrees():
            listed = self.ask(name, f"brood cluster api GET '/v1/problems?severity={severity}'")
            assert sorted(each["code"] for each in json.loads(listed)["items"]) == expected, listed
            return True

        wait_until(f"the problems are {expected}", agrees, PATIENCE_S, 0.5)


class Front:
    """Caddy on one machine, as a visitor reaches it. `keys` is the tutorial's directory `front`."""

    def __init__(self, name, keys):
        self.address, self.keys = MACHINES[name], keys
        self.context = ssl.create_default_context(cafile=keys / "cert.pem")

    def request(self, method, user=None, path="/", body=None):
        """For the user's notes, or else the guestbook. Returns the status and the text, without a
        retry."""
        host, headers = f"web.{DOMAIN}", {}
        if user:
            host = f"{user}--notes.{DOMAIN}"
            login = f"{user}:{(self.keys / f'{user}.password').read_text().strip()}"
            headers["Authorization"] = "Basic " + base64.b64encode(login.encode()).decode()
        try:
            with contextlib.closing(http.client.HTTPConnection(host)) as connection:
                plain = socket.create_connection((self.address, 443), PATIENCE_S)
                connection.sock = self.context.wrap_socket(plain, server_hostname=host)
                connection.request(method, path, body, headers)
                response = connection.getresponse()
                return response.status, response.read().decode().strip()
        except (OSError, http.client.HTTPException) as error:
            return None, repr(error)


@contextlib.contextmanager
def repeating(*visits):
    """Calls each function in a thread of its own: before, throughout and after the block. An
    exception in one is raised at the end."""
    done, failures = threading.Event(), []

    def repeat(visit):
        while not done.wait(PAUSE_S):
            try:
                visit()
            except Exception as error:
                failures.append(f"{time.strftime('%T')} {visit.__name__}: {error}")

    threads = [threading.Thread(target=repeat, args=[visit], daemon=True) for visit in visits]
    for visit, thread in zip(visits, threads):
        visit()
        thread.start()
    try:
        yield
    finally:
        done.set()
    for visit, thread in zip(visits, threads):
        thread.join()
        visit()
    assert not failures, f"{len(failures)} visits failed: {failures[:10]}"


class Visitors:
    """One signs the guestbook, and Bob writes a note. Every write must take effect exactly once."""

    def __init__(self, front):
        self.front = front
        self.signatures = int(front.request("GET")[1])
        self.notes = itertools.count()
        self.note = None

    def sign(self):
        response = self.front.request("POST")
        assert response[0] == 200, response
        self.signatures += 1
        response = self.front.request("GET")
        assert response == (200, str(self.signatures)), response

    def write(self):
        if self.note is not None:
            response = self.front.request("GET", "bob", "/diary")
            assert response == (200, self.note), response
        note = f"note {next(self.notes)}"
        response = self.front.request("PUT", "bob", "/diary", note)
        assert response[0] == 204, response
        self.note = note

    def visiting(self):
        return repeating(self.sign, self.write)


def receive_messages():
    """Returns the list to which the chat's webhook appends."""
    messages = []

    class Webhook(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            messages.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

    chat = http.server.HTTPServer(("10.0.0.254", 80), Webhook)
    threading.Thread(target=chat.serve_forever, daemon=True).start()
    return messages


def destroy(machine):
    """Disconnects the machine first, so that it cannot tell anyone that it is going."""
    subprocess.run(["ip", "link", "delete", machine.name], check=True)
    host = os.readlink(f"/proc/{machine.holder.pid}/ns/uts")
    for signal_number in signal.SIGSTOP, signal.SIGKILL:
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):  # it has exited
                if os.readlink(process / "ns/uts") == host:
                    os.kill(int(process.name), signal_number)


def try_first_day(reader, page):
    messages = receive_messages()
    reader.follow(page)
    assert messages[0]["status"] == "test"

    def has_backed_up():
        listed = "find /var/lib/backups/brood -name '*.snapshot'"
        return any(reader.ask(name, listed) for name in SERVERS)

    wait_until("an automatic backup is written", has_backed_up, PATIENCE_S, 0.5)
    reader.await_problems("m1", "warning", [])


def try_new_password(reader, section):
    old_url = reader.ask("m1", "brood exec web-0 -- printenv DATABASE_URL")
    log_in = f"psql '{old_url}' -Atc 'select 1' 2>&1 || true"
    assert reader.ask("m1", log_in) == "1"
    reader.follow(section)
    assert "password authentication failed" in reader.ask("m1", log_in)


def try_upgrade(reader, section):
    before = reader.pids()
    before.pop("notes/alice", None)  # nobody visits her, so she may fall asleep
    reader.follow(section)
    after = reader.pids()
    restarted = {name for name in before if before[name] != after.get(name)}
    assert restarted == {"notify-chat", *(name for name in before if name.startswith("proxy"))}
    # The examination that finds an old warden also finds the node's old children.
    reader.await_problems("m1", "info", ["warden_outdated_code"] * len(SERVERS))


def try_restore(reader, section, visitors):
    homes = {name: pathlib.Path(machine.place, "home") for name, machine in reader.machines.items()}
    for name in SERVERS:
        destroy(reader.machines[name])
    shutil.copy(homes["m4"] / "recovery.key", homes["m5"])  # from the password manager
    front = Front("m5", visitors.front.keys)
    complete = 200, str(visitors.signatures)

    def read():
        response = front.request("GET")
        assert response == complete or response[0] != 200, response

    with repeating(read):
        reader.follow(section)
    assert front.request("GET") == complete
    assert front.request("POST") == (200, str(visitors.signatures + 1))
    assert front.request("GET", "alice", "/list") == (200, "Milk")
    assert front.request("GET", "bob", "/diary") == (200, visitors.note)
    reader.ask("m5", f"cd shop; BROOD_TOKEN=$(cat {homes['m1']}/ci.token) sh release.sh 5e1f0aa")
    reader.await_problems("m5", "warning", ["ca_replaced"])


def try_second_day(reader, page):
    _, outage, password, upgrade, damage, loss, restore, *rest = page.split("\n## ")
    assert not blocks("".join(rest), "sh"), "a section is not tested"
    visitors = Visitors(Front("m2", pathlib.Path(reader.machines["m1"].place, "home/front")))
    database = reader.pids()["db"]
    with visitors.visiting():
        reader.follow(outage)
    with visitors.visiting():
        try_new_password(reader, password)
    with visitors.visiting():
        try_upgrade(reader, upgrade)
    assert reader.pids()["db"] == database, "the database was restarted"
    reader.follow(damage)
    reader.follow(loss)
    try_restore(reader, restore, visitors)
    return visitors.signatures


def try_production(page, machines, environment):
    reader = Reader(machines, environment)
    for name in machines:  # each machine has programs of its own, which every user can read
        reader.ask(name, f"mount -t tmpfs none {environment['BROOD_BUILD']}")
    try_first_day(reader, page)
    visits = try_second_day(reader, (ROOT / "docs/tutorials/second-day.md").read_text("utf-8"))
    return f"{visits} visits, none of which failed"
