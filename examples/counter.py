"""A counter for one key. A call adds the number in its body, and returns the total."""

import json
import os
import socket

channel = socket.socket(socket.AF_UNIX)
channel.connect(os.environ["BROOD_CHANNEL_SOCKET"])
total = 0


def send(**line):
    channel.sendall(json.dumps(line).encode() + b"\n")


for text in channel.makefile("rb"):
    try:
        line = json.loads(text)
    except ValueError:
        continue  # the channel can carry empty and partial lines
    if line["type"] == "end_handoff":  # the previous process's state, before any call
        total = line["state"]
    elif line["type"] == "begin_handoff":  # this process will stop, and gets no more calls
        print(f"{os.environ['BROOD_KEY']} hands off {total}: {line['reason']}", flush=True)
        send(type="resume", id=line["id"], state=total)
    elif line["type"] == "message" and "id" in line:
        if isinstance(line["body"], int):
            total += line["body"]
        send(type="reply", id=line["id"], body=total)
