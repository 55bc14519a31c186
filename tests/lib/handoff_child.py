#!/usr/bin/env python3
"""A child that hands over its state, a growing number. It writes the same log as witness.c, and
records in RECORDS/NAME the requests that it got and the states that it handed over or was given.

  handoff_child.py WITNESS_DIR RECORDS [OPTION=VALUE...]

answer=resume|restart|ignore|nothing|leave  its response; leave: it sends resume and then exits
size=BYTES        the size of the state

It postpones a step (ready, read, reply, answer or stop) while the file RECORDS/NAME.STEP exists.
It replies to a call with the number of calls that it and its predecessors have answered.
"""

import fcntl
import json
import os
import select
import signal
import socket
import sys
import time

options = dict(word.split("=", 1) for word in sys.argv[3:])
answer = options.get("answer", "resume")
name, fence, node = (os.environ["BROOD_" + key] for key in ("NAME", "FENCE", "NODE"))
witness_log = os.open(
    os.path.join(sys.argv[1], name), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644
)
records = os.open(os.path.join(sys.argv[2], name), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
stopped = False


def log(word):
    now_ns = time.clock_gettime_ns(time.CLOCK_MONOTONIC)
    os.write(witness_log, f"{word} {fence} {os.getpid()} {now_ns} {node}\n".encode())


def record(word, value):
    os.write(records, (json.dumps([word, int(fence), value]) + "\n").encode())


def is_held(step):
    return os.path.exists(os.path.join(sys.argv[2], f"{name}.{step}"))


def on_terminate(*_):
    global stopped
    stopped = True


def send(message):
    data = (json.dumps(message) + "\n").encode()
    while data:
        data = data[os.write(channel, data) :]


lock = os.open(os.path.join(sys.argv[1], name + ".lock"), os.O_WRONLY | os.O_CREAT, 0o644)
try:
    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
except OSError:
    log("overlap")
log("start")
signal.signal(signal.SIGTERM, on_terminate)
channel = int(os.environ["BROOD_CHANNEL_FD"])
os.set_blocking(channel, True)
notify = os.environ.get("NOTIFY_SOCKET")
record("expects", os.environ.get("BROOD_HANDOFF"))
count, rest, request, calls, replies = 0, b"", None, [], 0
while not stopped:
    count += 1
    if notify and not is_held("ready"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.sendto(b"READY=1", notify)
        notify = None
    # Only a successor postpones reading, so that its predecessor can still hand off.
    reads = not ("BROOD_HANDOFF" in os.environ and is_held("read"))
    try:
        ready, _, _ = select.select([channel] if reads else [], [], [], 0.02)
    except InterruptedError:
        continue
    if ready:
        data = os.read(channel, 65536)
        if not data:
            break
        *lines, rest = (rest + data).split(b"\n")
        for line in filter(None, lines):
            message = json.loads(line)
            if message["type"] == "end_handoff":
                count, replies = message["state"]["count"], message["state"]["replies"]
                record("given", count)
            elif message["type"] == "resolve_conflict" and "state" in message:
                record("resolved", message["state"]["count"])
            elif message["type"] in ("begin_handoff", "resolve_conflict"):
                record("asked", message.get("reason"))
                request = message["id"]
            elif message["type"] == "message":
                record("called", count)
                calls.append(message["id"])
    while calls and not is_held("reply"):
        replies += 1
        send({"type": "reply", "id": calls.pop(0), "body": replies})
    if request is not None and not is_held("answer"):
        if answer in ("resume", "leave"):
            record("handed", count)
            send(
                {
                    "type": "resume",
                    "id": request,
                    "state": {
                        "count": count,
                        "replies": replies,
                        "pad": '"' * int(options.get("size", 0)),
                    },
                }
            )
            if answer == "leave":
                break
        elif answer != "nothing":
            send({"type": answer, "id": request})
        request = None
while stopped and is_held("stop"):
    time.sleep(0.02)
log("end")
