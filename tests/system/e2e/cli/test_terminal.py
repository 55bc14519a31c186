"""What a child chooses is printed on a terminal without its control sequences."""

import contextlib
import json
import os
import pty
import re
import subprocess
import sys
import tty

import pytest

from tests.lib.harness import DEADLINE_S, wait_until

pytestmark = [pytest.mark.cluster(servers=1, agents=1), pytest.mark.timeout(120)]

TEXT = "<\033]52;c;eA==\a \033[2J \033[8mred\033[0m \r \b \x7f \x9b2J \u202e é>"
BYTES = TEXT.encode() + b"\x9b\xff\n"
SHOWN = r"<\x1b]52;c;eA==\x07 \x1b[2J red \r \x08 \x7f \u009b2J \u202e é>\x9b\xff" + "\n"
# Colours, and the line that shows progress.
OWN_SEQUENCES = r"\033\[(0|3\d)m|\r\033\[K|\033\[\?7[lh]"
WRITE = f"import os; os.write(2, {BYTES})"
TENANT = f"""
import json, os, socket
{WRITE}
notify = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
notify.connect(os.environ["NOTIFY_SOCKET"].replace("@", "\\0", 1))
notify.send(b"READY=1\\nSTATUS=" + {TEXT.encode()})
channel = socket.socket(fileno=int(os.environ["BROOD_CHANNEL_FD"])).makefile("rw", encoding="utf-8")
for line in map(json.loads, channel):
    reply = dict(type="reply", id=line.get("id"), body={ascii(TEXT)})
    print(json.dumps(reply, ensure_ascii=False), file=channel, flush=True)
"""


def start(cluster, arguments, **streams):
    command = [cluster.brood, "--server", cluster.url(), *arguments]
    environment = os.environ | cluster.environment | {"TERM": "xterm"}
    environment.pop("NO_COLOR", None)
    return subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, **streams)


def on_terminal(cluster, *arguments):
    """All that the command writes to a terminal."""
    screen, terminal = pty.openpty()
    tty.setraw(terminal)
    shown = b""
    with start(cluster, arguments, stdout=terminal, stderr=terminal):
        os.close(terminal)
        with contextlib.suppress(OSError):  # the command has closed it
            while piece := os.read(screen, 4096):
                shown += piece
    os.close(screen)
    return shown.decode()


def in_pipe(cluster, *arguments):
    with start(cluster, arguments, stdout=subprocess.PIPE) as command:
        return command.communicate(timeout=DEADLINE_S * cluster.slow)[0]


def test_no_command_passes_a_childs_control_sequences_to_a_terminal(cluster, tmp_path):
    python = [sys.executable, "-Sc"]
    cluster.put(
        {"name": "web", "command": [*python, TENANT], "channel": True, "ready": {"type": "notify"}}
    )
    wait_until("a pipe gets the exact bytes", lambda: in_pipe(cluster, "logs", "web") == BYTES)
    wait_until("its status has arrived", lambda: "52;c" in json.dumps(cluster.child("web")))
    assert on_terminal(cluster, "logs", "web") == SHOWN
    assert on_terminal(cluster, "exec", "web", "--", *python, WRITE) == SHOWN

    failing = [*python, f"{WRITE}; os._exit(1)"]
    manifest = tmp_path / "bad.json"
    manifest.write_text(json.dumps({"name": "bad", "command": failing}))
    for arguments in (
        ["run", "job", "--attach", "--", *failing],
        ["logs", "job", "--follow"],
        ["apply", "-f", manifest],
        ["logs", "node/n1"],
        ["call", "web", "1"],
        ["show", "web"],
        ["show", "web", "-o", "json"],
        ["show", "bad", "-o", "yaml"],
        ["ps", "-o", "wide"],
        ["events"],
        ["status"],
    ):
        shown = on_terminal(cluster, *arguments)
        assert "52;c" in shown, arguments
        others = re.sub(OWN_SEQUENCES, "", shown)
        assert not re.search("[\0-\b\v-\x1f\x7f-\x9f\u202e]", others), (arguments, shown)

    assert "\033[32m" in on_terminal(cluster, "ps"), "brood's own colours"
    assert '"exit_code":3' in on_terminal(cluster, "show", "missing", "-o", "json")
