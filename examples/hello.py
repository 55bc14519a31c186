"""hello.py — the worker of hello.c without libbrood: a line of JSON for each message on
BROOD_CHANNEL_FD."""

import json
import os
import random
import select
import socket
import time

NAME = os.environ.get("BROOD_NAME", "nobody")
channel = socket.socket(fileno=int(os.environ["BROOD_CHANNEL_FD"]))
delay_ms = random.randint(1, 5000)


def say(line):
    channel.sendall(json.dumps(line).encode() + b"\n")


def status(**more):
    return {"name": NAME, "pid": os.getpid(), "delay_ms": delay_ms, **more}


def take(line):
    global delay_ms
    try:
        message = json.loads(line)
    except ValueError:
        return  # an empty line, or the rest of one that was cut off: skip it
    if not isinstance(message, dict):
        return
    kind, body, state = message.get("type"), message.get("body"), message.get("state")
    if kind == "message":
        crash = isinstance(body, dict) and body.get("type") == "crash"
        if "id" in message:  # a call: the reply must include its id
            say(
                {
                    "type": "reply",
                    "id": message["id"],
                    "body": status(crashing=True) if crash else status(),
                    "state": {"delay_ms": delay_ms},
                }
            )
        if crash:
            os.abort()
    elif kind == "begin_handoff" or (kind == "resolve_conflict" and "id" in message):
        print(f"{NAME} hands off its delay of {delay_ms} ms", flush=True)
        say({"type": "resume", "id": message.get("id", 0), "state": {"delay_ms": delay_ms}})
    elif kind == "end_handoff" and isinstance(state, dict):
        delay_ms = state["delay_ms"]
        print(f"{NAME} continues with a delay of {delay_ms} ms", flush=True)


rest = b""
next_at = time.monotonic()
while True:
    left_s = next_at - time.monotonic()
    if left_s <= 0:
        print(f"{NAME} says hi!", flush=True)
        next_at = time.monotonic() + delay_ms / 1000
    elif select.select([channel], [], [], left_s)[0]:
        read = channel.recv(65536)
        if not read:
            raise SystemExit("the channel is closed")
        *lines, rest = (rest + read).split(b"\n")
        for complete in lines:
            take(complete)
