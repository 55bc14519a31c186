"""A durable timer. A call with a number of seconds sets it, and every call returns its state."""

import json
import os
import socket
import time

channel = socket.socket(socket.AF_UNIX)
channel.connect(os.environ["BROOD_CHANNEL_SOCKET"])
state = "unset"

for text in channel.makefile("rb"):
    try:
        line = json.loads(text)
    except ValueError:
        continue  # the channel can carry empty and partial lines
    if line["type"] == "end_handoff":
        state = line["state"]
    elif "id" in line:
        reply = {"type": "reply", "id": line["id"]}
        if line["type"] == "alarm":  # the reply clears the alarm
            state = "expired"
        elif isinstance(line.get("body"), int):
            state = "waiting"
            reply["alarm_at"] = int(1000 * (time.time() + line["body"]))
        reply.update(body=state, state=state)
        channel.sendall(json.dumps(reply).encode() + b"\n")
