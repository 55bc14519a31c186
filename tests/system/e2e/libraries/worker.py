"""The conformance suite's worker in Python. test_conformance.py describes the requests."""

import asyncio
import os
import time

import brood


async def handle(worker, request):
    if worker.sender is not None and os.environ.get("BROKEN") == "die":
        os._exit(1)
    if worker.sender is not None and os.environ.get("BROKEN") == "exception":
        raise ValueError("a typo")
    state = worker.state
    total = state["total"]
    if "pause_ms" in request:
        await asyncio.sleep(request["pause_ms"] / 1000)
    state["total"] = total + request.get("add", 0)
    if "note" in request:
        state["notes"].append(request["note"] or worker.sender)
    if "alarms" in request:
        state["alarms"] = request["alarms"]
        worker.alarm = time.time() + 0.2
    if "at_alarm" in request:
        state["at_alarm"] = request["at_alarm"]
        worker.alarm = time.time() + 0.2
    for message in request.get("send", []):
        worker.send(message["to"], message["body"], key=message["key"])
    if request.get("delete"):
        worker.delete()
    if "call" in request:
        call = request["call"]
        method = worker.read if call.get("read") else worker.call
        timeout = {"timeout": call["timeout_ms"] / 1000} if "timeout_ms" in call else {}
        try:
            result = await method(call["to"], call["body"], key=call["key"], **timeout)
        except brood.CallError as error:
            if error.delivered in ("unknown", "partly"):
                return {"total": state["total"], "delivered": error.delivered}
            if request.get("if_refused") == "die":
                os._exit(1)
            if request.get("if_refused") != "refund":
                raise
            state["total"] -= request["add"]
            return {"total": state["total"]}
        state["total"] += request.get("then_add", 0)
        return {"total": state["total"], "result": result}
    if request.get("fail") == "refuse":
        raise brood.Error("not today", "closed")
    if request.get("fail") == "exception":
        raise ValueError("a bug")
    return {"total": state["total"], "pid": os.getpid()}


async def handle_alarm(worker):
    if "at_alarm" in worker.state:
        await handle(worker, worker.state["at_alarm"])
        return
    worker.state["alarms"] -= 1
    if worker.state["alarms"] > 0:
        worker.alarm = worker.alarm


def handle_undelivered(worker, message, error):
    if message.body.get("refund"):
        worker.state["total"] += message.body["add"]
    else:
        worker.state["notes"].append(f"{message.key} {error.code}")


brood.run(
    handle,
    state={"total": 0, "notes": [], "alarms": 0},
    on_alarm=handle_alarm,
    on_undelivered=handle_undelivered,
)
