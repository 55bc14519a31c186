"""A durable counter. A call adds the number in its body, and returns the total."""

import json
import os
import socket

channel = socket.socket(socket.AF_UNIX)
channel.connect(os.environ["BROOD_CHANNEL_SOCKET"])
total = 0

for text in channel.makefile("rb"):
    try:
        line = json.loads(text)
    except ValueError:
        continue  # the channel can carry empty and partial lines
    if line["type"] == "end_handoff":  # the stored state, before any call
        total = line["state"]
    elif "id" in line:  # a call, or the announcement of a stop
        if isinstance(line.get("body"), int):
            total += line["body"]
        # The caller gets the body only after the servers have stored the state.
        reply = {"type": "reply", "id": line["id"], "body": total, "state": total}
        channel.sendall(json.dumps(reply).encode() + b"\n")
