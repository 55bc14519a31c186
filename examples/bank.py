import brood


def handle(worker, request):
    amount = request.get("amount", 0)
    if "to" in request:
        if not 0 < amount <= worker.state["balance"]:
            raise brood.Error("the balance does not cover that amount", "insufficient_funds")
        worker.state["balance"] -= amount
        worker.send("bank", {"amount": amount}, key=request["to"])
    else:
        worker.state["balance"] += amount
    return worker.state["balance"]


def refund(worker, message, error):
    if error.delivered == "unknown":
        raise error  # brood status reports it
    worker.state["balance"] += message.body["amount"]


def migrate(stored):  # the first release stored only a number
    return stored if isinstance(stored, dict) else {"balance": stored}


brood.run(handle, state={"balance": 0}, on_undelivered=refund, migrate=migrate)
