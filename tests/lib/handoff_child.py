#!/usr/bin/env python3
"""A witness that has something to hand over: a number that grows. It testifies as witness.c does, and tells beside that, in
RECORDS/NAME, what it was asked, has handed over and was given.
  handoff_child.py TESTIMONY RECORDS [answer=resume|restart|ignore|nothing|leave] [answer-after=MS] [read-after=MS] [stop-ms=MS] [size=BYTES]
leave: it answers resume and ends by itself. size: of what it hands over. read-after: its channel is not read before."""

import fcntl
import json
import os
import select
import signal
import sys
import time

options = dict(word.split("=", 1) for word in sys.argv[3:])
answer = options.get("answer", "resume")
name, fence, node = (os.environ["BROOD_" + key] for key in ("NAME", "FENCE", "NODE"))
testimony = os.open(os.path.join(sys.argv[1], name), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
records = os.open(os.path.join(sys.argv[2], name), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
stopped = False


def testify(word):
    os.write(
        testimony,
        f"{word} {fence} {os.getpid()} {time.clock_gettime_ns(time.CLOCK_MONOTONIC)} {node}\n".encode(),
    )


def tell(word, value):
    os.write(records, (json.dumps([word, int(fence), value]) + "\n").encode())


def on_terminate(*_):
    global stopped
    stopped = True


def say(message):
    data = (json.dumps(message) + "\n").encode()
    while data:
        data = data[os.write(channel, data) :]


lock = os.open(os.path.join(sys.argv[1], name + ".lock"), os.O_WRONLY | os.O_CREAT, 0o644)
try:
    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
except OSError:
    testify("overlap")
testify("start")
signal.signal(signal.SIGTERM, on_terminate)
channel = int(os.environ["BROOD_CHANNEL_FD"])
os.set_blocking(channel, True)
began = time.monotonic()
count, rest, due = 0, b"", None
while not stopped:
    count += 1
    reads = time.monotonic() - began >= float(options.get("read-after", 0)) / 1000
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
                count = message["state"]["count"]
                tell("given", count)
            elif message["type"] == "resolve_conflict" and "state" in message:
                tell("resolved", message["state"]["count"])
            elif message["type"] in ("begin_handoff", "resolve_conflict"):
                tell("asked", count)
                due = (
                    time.monotonic() + float(options.get("answer-after", 0)) / 1000,
                    message["id"],
                )
    if due is not None and time.monotonic() >= due[0]:
        if answer in ("resume", "leave"):
            tell("handed", count)
            say(
                {
                    "type": "resume",
                    "id": due[1],
                    "state": {"count": count, "pad": '"' * int(options.get("size", 0))},
                }
            )
            if answer == "leave":
                break
        elif answer != "nothing":
            say({"type": answer, "id": due[1]})
        due = None
if stopped:
    time.sleep(float(options.get("stop-ms", 0)) / 1000)
testify("end")
