"""Operations that should not affect any process."""

from tests.system.product.model import Step, brood, call
from tests.system.product.operations.dice import Kind, meanwhile, operation


@operation(Kind.SETTINGS, "name register", "name rm")
def register_a_name(model, dice):
    name = model.unique("external")
    yield Step(brood("name register", name, "192.0.2.7", "--ttl=1h"))
    yield Step(call("expect_output", brood("name show", name), "192.0.2.7"))
    yield Step(brood("name rm", name))
    yield Step(brood("name show", name), "missing")


@operation(Kind.RELEASE, "name group join", "name group leave")
def join_a_group(model, dice):
    group, replica = model.unique("group"), dice.choice(model.instances("web"))
    for verb, is_member in ("join", True), ("leave", False):
        listing = call("expect_output", brood("name group ls"), group, is_member)
        yield Step(call("in_turn", brood(f"name group {verb}", group, replica), listing))


@operation(Kind.SETTINGS, "token create", "token rm", "server recover-token")
def create_tokens(model, dice):
    yield Step(call("try_token", model.unique("token")))
    yield Step(call("recover_token"), None)


@operation(Kind.SETTINGS | Kind.OUTAGE, "cluster upgrade", "secret reseal", "agent reload")
def finish_an_upgrade(model, dice):
    yield Step(call("reload_agent", dice.choice(model.nodes)), None)
    yield Step(call("in_turn", brood("cluster upgrade"), brood("secret reseal")))


@operation(Kind.SETTINGS | Kind.OUTAGE, "cluster set")
def change_the_lease(model, dice):
    yield Step(brood("cluster set --lease=20s --node-networks=203.0.113.0/24"))
    yield from meanwhile(model, dice, ~(Kind.FAULT | Kind.MEMBERS | Kind.OUTAGE), 0.5)
    yield Step(brood("cluster set --lease=15s --node-networks="))


@operation(Kind.ALONE, "proxy enable")
def replace_the_proxies(model, dice):
    yield Step(call("apply_proxy", f"--timeout={model.unique('60.')}s"))


@operation(Kind.ALONE, "cluster maintenance", is_long=True)
def in_maintenance(model, dice):
    yield Step(brood("cluster maintenance on --for=10m"), reports=["maintenance"])
    yield from meanwhile(model, dice, ~(Kind.FAULT | Kind.MEMBERS))
    yield Step(brood("cluster maintenance off"))
