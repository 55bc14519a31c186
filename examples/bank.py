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
    worker.state["balance"] += message.body["amount"]


def migrate(stored):  # the first release stored only a number
    return stored if isinstance(stored, dict) else {"balance": stored}


if __name__ == "__main__":
    brood.run(handle, state={"balance": 0}, on_undelivered=refund, migrate=migrate)
