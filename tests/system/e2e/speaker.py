"""A child that uses its message channel. It executes the instruction in the body of each call, and
records what it receives. With the argument `deaf` it never reads."""

import json
import os
import socket
import sys
import time

channel = socket.socket(fileno=int(os.environ["BROOD_CHANNEL_FD"]))


def say(line):
    channel.sendall(line + b"\n")


def reply(message, body):
    say(b'{"type":"reply","id":%d,"body":%s}' % (message["id"], body))


def dispatch(message, body):
    word = body.get("do") if isinstance(body, dict) else None
    if word == "note":
        # A killed agent may take output with it that it had read.
        with open(body["file"], "a", encoding="ascii") as notes:
            print(body["n"], file=notes)
        return
    print("heard", json.dumps(body), flush=True)
    if word == "crash":
        os.abort()
    if word == "silent" or "id" not in message:
        return
    if word == "large":
        reply(message, b'"' + b"x" * (body["size"] - 2) + b'"')
    elif word == "refuse":
        say(b'{"type":"reply","id":%d,"error":{"code":"no","detail":"refused"}}' % message["id"])
    elif word == "raw":
        reply(message, body["text"].encode())
    elif word == "late":
        time.sleep(body["ms"] / 1000)
        reply(message, b'"late"')
    elif word == "twice":
        reply(message, b"1")
        reply(message, b"2")
    elif word == "noise":  # what no agent should stumble over
        for line in (
            b"",
            b"{",
            b"\xff\xfe",
            b'{"type":"reply","id":"x"}',
            b'{"type":"reply","id":1,"body":0}',
            b"x" * 300000,
            b"[]",
        ):
            say(line)
        reply(message, b'"after the noise"')
    else:
        reply(
            message,
            json.dumps(
                {"pid": os.getpid(), "fence": os.environ["BROOD_FENCE"], "body": body}
            ).encode(),
        )


def main():
    if "deaf" in sys.argv:
        time.sleep(100000)
    for line in channel.makefile("rb"):
        try:
            message = json.loads(line)
        except ValueError:
            continue
        if message.get("type") == "message":
            dispatch(message, message.get("body"))


main()
