#!/usr/bin/env python3
"""A child that hands over its state, a growing number. It writes the same log as witness.c, and
records in RECORDS/NAME the requests that it got and the states that it handed over or was given.

  handoff_child.py WITNESS_DIR RECORDS [OPTION=VALUE...]

answer=resume|restart|ignore|nothing|leave  its response; leave: it sends resume and then exits
answer-after=MS   the delay before the response
read-after=MS     the delay before it reads its channel
stop-ms=MS        the delay between SIGTERM and its exit
size=BYTES        the size of the state
"""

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
began = time.monotonic()
count, rest, due, reads = 0, b"", None, False
while not stopped:
    count += 1
    if not reads and time.monotonic() - began >= float(options.get("read-after", 0)) / 1000:
        reads = True
        record("reading", count)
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
                record("given", count)
            elif message["type"] == "resolve_conflict" and "state" in message:
                record("resolved", message["state"]["count"])
            elif message["type"] in ("begin_handoff", "resolve_conflict"):
                record("asked", count)
                due = (
                    time.monotonic() + float(options.get("answer-after", 0)) / 1000,
                    message["id"],
                )
    if due is not None and time.monotonic() >= due[0]:
        if answer in ("resume", "leave"):
            record("handed", count)
            send(
                {
                    "type": "resume",
                    "id": due[1],
                    "state": {"count": count, "pad": '"' * int(options.get("size", 0))},
                }
            )
            if answer == "leave":
                break
        elif answer != "nothing":
            send({"type": answer, "id": due[1]})
        due = None
if stopped:
    time.sleep(float(options.get("stop-ms", 0)) / 1000)
log("end")
