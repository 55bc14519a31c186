"""Operations on two applications: `shop` has a migration, a password and a web service."""

from tests.system.product.model import NO_SECRET, Step, Workload, brood, call, commit_of
from tests.system.product.operations.dice import (
    BYSTANDERS,
    Kind,
    meanwhile,
    operation,
    perform,
    repeatable,
    resumable,
    work,
)

# The application and the possible counts of each workload.
CATALOG = {
    "web": ("shop", (2, 3, 4)),
    "db": ("shop", (None,)),
    "worker": ("backend", (1, 2)),
    "edge": ("backend", ("per_node",)),
}


def any_name(model, dice):
    return dice.choice(list(model.workloads))


# ---------------------------------------------------------------- releases


def new_workload(model, dice, name):
    application, counts = CATALOG[name]
    count, max_parallel = dice.choice(counts), dice.choice((1, 1, 1, 2, 0))
    uses_secret = name == "web" or (application in model.secrets and dice.random() < 0.7)
    return Workload(model.unique("v"), count, application, max_parallel, uses_secret=uses_secret)


def edited(model, dice):
    """Returns the workloads of a next release. It gives `web` or `db` a new version."""
    workloads, certain = dict(model.workloads), dice.choice(("web", "db"))
    for name in CATALOG:
        edit = dice.choice(("keep", "replace", "annotate", "drop"))
        if name not in workloads or name == certain or edit == "replace":
            workloads[name] = new_workload(model, dice, name)
        elif edit == "annotate":
            workloads[name] = workloads[name]._replace(note=model.unique("note"))
        elif edit == "drop" and name not in ("web", "db"):
            del workloads[name]
    return workloads


def shop_of(workloads):
    return {name: each for name, each in workloads.items() if each.application == "shop"}


def with_new_shop(model):
    """Returns the workloads of a release that gives both `web` and `db` a new version."""
    shop = shop_of(model.workloads)
    return model.workloads | {name: shop[name]._replace(version=model.unique("v")) for name in shop}


def deploy(model, workloads, label=None, secrets=None, **expected):
    """Returns the step of an apply that stores these workloads."""
    model.workloads = workloads
    action = call("apply", workloads, label=label, secrets=secrets)
    return repeatable(action, runs=model.migrate(workloads), **expected)


def with_new_web(model, **fields):
    return model.changed("web", version=model.unique("v"), **fields)


def shortest_shop(model):
    web = Workload(model.unique("v"), 3, uses_secret=True)
    return {"web": web, "db": Workload(model.unique("v"))}


def first_release(model):
    yield deploy(model, shortest_shop(model), secrets={"shop": model.rotate("shop")})


def add_policy(model, name):
    """Gives a workload an update policy, and a way to report that it is ready and to reload."""
    if model.workloads[name].max_parallel is None:
        yield deploy(model, model.changed(name, version=model.unique("v"), max_parallel=1))


@operation(Kind.RELEASE)
def release_the_shortest_manifest(model, dice):
    yield deploy(model, model.workloads | shortest_shop(model))
    yield from meanwhile(model, dice, ~Kind.MEMBERS)


@operation(Kind.RELEASE, "apply")
def release(model, dice):
    yield deploy(model, edited(model, dice))


@operation(Kind.RELEASE)
def release_only_a_commit(model, dice):
    yield deploy(model, model.changed("web", readme=model.unique("text")))
    yield Step(call("expect_commit", "shop", commit_of(model.workloads)), None)


@operation(Kind.RELEASE, "rollback")
def undo_a_release(model, dice):
    earlier, label = model.workloads, model.unique("release")
    yield deploy(model, edited(model, dice), label)
    yield from meanwhile(model, dice, BYSTANDERS, 0.4)
    model.workloads = earlier
    yield resumable(call("rollback_rollout", label))


@operation(Kind.RELEASE)
def return_to_a_release(model, dice):
    earlier = edited(model, dice)
    yield deploy(model, earlier)
    if dice.random() < 0.5:
        yield deploy(model, model.changed(any_name(model, dice), version=model.unique("v")))
    yield from release(model, dice)
    if dice.random() < 0.5:
        yield from change_a_secret(model, dice)
    model.workloads = model.workloads | shop_of(earlier)
    yield repeatable(call("rollback", "shop", to=commit_of(earlier)))


@operation(Kind.RELEASE)
def roll_back_an_application_twice(model, dice):
    history = [model.workloads]
    yield deploy(model, edited(model, dice))
    history.append(model.workloads)
    yield deploy(model, with_new_shop(model))
    for name in dice.choice(("web", "db")), "shop":
        model.workloads = model.workloads | shop_of(history.pop())
        yield resumable(call("rollback", name))


@operation(Kind.RELEASE)
def roll_back_a_part(model, dice):
    earlier, name = model.workloads, dice.choice(("web", "db"))
    yield deploy(model, with_new_shop(model))
    model.workloads = model.workloads | {name: earlier[name]}
    yield resumable(call("rollback", "shop", only=name))


@operation(Kind.RELEASE)
def roll_back_a_workload(model, dice):
    earlier, name = model.workloads, any_name(model, dice)
    yield deploy(model, model.changed(name, version=model.unique("v")))
    yield from perform(model, dice, dice.choice(("change_a_secret", "restart", "mistakes")))
    model.workloads = earlier
    yield resumable(call("rollback", name))


@operation(Kind.RELEASE)
def broken_release(model, dice):
    name, workloads = dice.choice(("web", "db")), edited(model, dice)
    workloads[name] = workloads[name]._replace(version=model.unique("crash"))
    touched = [
        name
        for name, new in workloads.items()
        if name not in model.workloads or new.version != model.workloads[name].version
    ]
    expected = {"may_stop": touched, "attempts": workloads, "runs": model.migrate(workloads)}
    yield repeatable(call("apply", workloads), "rolled_back", **expected)


@operation(Kind.RELEASE)
def broken_release_without_a_policy(model, dice):
    yield from add_policy(model, "web")
    yield deploy(model, model.changed("web", max_parallel=1))
    workloads = model.changed("web", version=model.unique("crash"), max_parallel=None)
    runs = model.migrate(workloads)
    yield resumable(call("apply", workloads), "rolled_back", may_stop=["web"], runs=runs)


@operation(Kind.ALONE)
def rollback_that_fails(model, dice):
    earlier = model.workloads
    fragile = Workload(model.unique("v"), application="spare", max_parallel=1)
    yield deploy(model, earlier | {"fragile": fragile})
    broken = model.changed("fragile", version=model.unique("crash"))
    failures = call("break_rollbacks", model.workloads, broken, "fragile")
    repair = deploy(model, model.changed("fragile", version=model.unique("v"))).action
    expected = {"may_stop": ["fragile"], "may_fail": ["fragile"], "budgeted": False}
    yield Step(call("in_turn", failures, repair), **expected)
    model.workloads = earlier
    yield Step(call("remove", "fragile"))


@operation(Kind.RELEASE)
def release_with_a_refused_password(model, dice):
    """The migration fails, so nothing that awaits it may change. The others that use the password
    may try it meanwhile."""
    others = [name for name, each in shop_of(model.workloads).items() if each.uses_secret]
    refused = {"outcome": "rolled_back", "may_stop": sorted({*others} - {"web"})}
    workloads, password = with_new_web(model), model.unique("refused.shop.")
    runs = [(version, password) for version, _ in model.migrate(workloads)]
    yield Step(call("apply", workloads, secrets={"shop": password}), runs=runs, **refused)
    secrets, shop = {"shop": model.rotate("shop")}, list(shop_of(workloads))
    yield deploy(model, with_new_web(model), secrets=secrets, may_stop=shop, may_fail=["web"])
    # The migration runs again for the same build, because nothing else would try the password.
    password = model.unique("refused.shop.")
    action = call("apply", model.workloads, secrets={"shop": password})
    yield Step(action, runs=[(model.migration, password)], **refused)
    yield deploy(model, with_new_web(model))


@operation(Kind.RELEASE)
def release_that_fits_nowhere(model, dice):
    name = dice.choice(("web", "db"))
    workloads = model.changed(
        name, version=model.unique("v"), unavailable_node="absent", max_parallel=1
    )
    yield repeatable(call("apply", workloads), "rolled_back", runs=model.migrate(workloads))


@operation(Kind.RELEASE)
def release_that_hangs(model, dice):
    name, version = any_name(model, dice), model.unique("hang")
    yield from add_policy(model, name)
    workloads = model.changed(name, version=version, max_parallel=1)
    model.trials[name] = version
    action = call("apply", workloads, wait=False)
    runs = model.migrate(workloads)
    yield repeatable(action, "accepted", waits=False, may_stop=[name], runs=runs)
    del model.trials[name]
    if dice.random() < 0.5:
        yield resumable(call("rollback", name))
    else:
        yield deploy(model, model.changed(name, version=model.unique("v")))


@operation(Kind.RELEASE)
def canary_of_a_per_node_service(model, dice):
    yield deploy(model, model.workloads | {"edge": new_workload(model, dice, "edge")})
    yield from canary(model, dice, "edge", is_promoted=dice.random() < 0.5)


def canary(model, dice, name, is_promoted):
    version, label = model.unique("v"), model.unique("release")
    workloads = model.changed(name, version=version, canary=1)
    model.trials[name] = version
    action, runs = call("apply", workloads, label=label), model.migrate(workloads)
    yield repeatable(action, "awaits_promotion", may_stop=[name], runs=runs)
    yield from meanwhile(model, dice, Kind.DRAIN)
    yield from meanwhile(model, dice, Kind.SCALE, 0.7 * (name == "web"))
    yield from perform(model, dice, "restart")
    if workloads[name].uses_secret:
        change = brood(f"secret set {workloads[name].application} SECRET", stdin="too early")
        yield Step(change, "refused")
    yield from meanwhile(model, dice, BYSTANDERS, 0.7)
    del model.trials[name]
    if is_promoted:
        model.workloads = workloads
        yield repeatable(call("steer", "promote", label))
        yield deploy(model, model.changed(name, canary=0))
    else:
        yield repeatable(call("rollback_rollout", label))


@operation(Kind.RELEASE, "rollout promote")
def promoted_canary(model, dice):
    yield from canary(model, dice, "web", is_promoted=True)


@operation(Kind.RELEASE)
def rejected_canary(model, dice):
    yield from canary(model, dice, "web", is_promoted=False)


@operation(Kind.RELEASE, "rollout pause", "rollout resume", "rollout abort")
def pause_and_abort_a_release(model, dice):
    """The first new replica never becomes ready, so the release can neither advance nor fail."""
    yield from add_policy(model, "web")
    version, label = model.unique("hang"), model.unique("release")
    workloads = model.changed("web", version=version, max_parallel=1)
    model.trials["web"] = version
    action, runs = call("apply", workloads, label=label, wait=False), model.migrate(workloads)
    yield resumable(action, "accepted", waits=False, may_stop=["web"], runs=runs)
    yield repeatable(call("steer", "pause", label), "accepted")
    yield from meanwhile(model, dice, Kind.KEYS | Kind.SETTINGS | Kind.OUTAGE, 0.5)
    yield repeatable(call("steer", "resume", label), "accepted")
    yield repeatable(call("steer", "abort", label), "accepted")
    del model.trials["web"]
    yield deploy(model, with_new_web(model))


# ---------------------------------------------------------------- jobs


@operation(Kind.RELEASE | Kind.DRAIN, "node cordon", "node uncordon")
def withdrawn_migration(model, dice):
    node = dice.choice(model.nodes)
    yield repeatable(call("control_node", "cordon", node), "accepted")
    workloads = with_new_web(model, migration_node=node)
    model.migrate(workloads)
    yield resumable(call("apply", workloads), "rolled_back")
    yield repeatable(call("control_node", "uncordon", node), "accepted")
    yield from restart(model, dice)  # meanwhile, the job could start
    yield deploy(model, with_new_web(model))


@operation(Kind.SETTINGS, "job trigger", "job pause", "job resume", "job dismiss", "rm")
def scheduled_job(model, dice):
    version = model.unique("job")
    yield Step(call("schedule", version, version))
    yield Step(brood("job pause", version))
    yield Step(brood("job trigger", version, "--wait"), runs=[(version, NO_SECRET)])
    yield Step(call("in_turn", brood("job resume", version), brood("job dismiss", version)))
    yield Step(brood("rm", version))


@operation(Kind.SETTINGS, is_long=True)
def hung_job(model, dice):
    overlap = dice.choice(("skip", "queue", "replace"))
    start = brood("run backup --every=1s", f"--overlap={overlap}", "--", "/bin/sleep", 1000)
    yield work(start, call("await_report", "job_overdue", "backup"), brood("rm backup"))


@operation(Kind.RELEASE, "run")
def one_off_job(model, dice):
    name, version = any_name(model, dice), model.unique("job")
    yield resumable(call("run", version, version, like=name), runs=[(version, model.secret(name))])


# ---------------------------------------------------------------- single workloads


@operation(Kind.RELEASE, "scale")
def scale(model, dice):
    for count in dice.randrange(6), dice.randrange(2, 5):
        model.workloads = model.changed("web", count=count)
        yield repeatable(call("scale", "web", count))
    # Otherwise the rollback of the next release would restore the count of an earlier manifest.
    yield deploy(model, with_new_web(model))


@operation(Kind.SCALE)
def scale_up_and_back(model, dice):
    earlier = model.workloads
    for count in earlier["web"].count + 2, earlier["web"].count:
        model.workloads = model.changed("web", count=count)
        yield Step(call("scale", "web", count))


@operation(Kind.RELEASE, "child move", "child signal", "exec")
def handle_a_replica(model, dice):
    replica = dice.choice(model.instances("web"))
    yield Step(brood("child move", replica), restarts=[replica])
    yield Step(brood("child signal", replica, "CONT"))
    command = brood("exec", replica, "--", "printenv", "SECRET")
    yield Step(call("expect_output", command, model.secret("web")))


@operation(Kind.RELEASE, "cluster rebalance", "node set")
def rebalance(model, dice):
    node = dice.choice(model.nodes)
    for weight in 5, 1:
        weigh = brood("node set", node, "--weight", weight)
        action = call("in_turn", weigh, brood("cluster rebalance --wait"))
        yield Step(action, waits=False, may_stop=list(model.workloads))


@operation(Kind.RELEASE, "restart")
def restart(model, dice):
    name = any_name(model, dice)
    yield resumable(call("control", "restart", name), restarts=[name])


@operation(Kind.RELEASE)
def restart_an_application(model, dice):
    yield resumable(call("restart_application", "shop"), restarts=list(shop_of(model.workloads)))


@operation(Kind.RELEASE, "reload")
def reload(model, dice):
    for name in "web", any_name(model, dice):
        yield from add_policy(model, name)
        yield resumable(call("control", "reload", name), reloads=[name])


@operation(Kind.RELEASE, "secret set")
def change_a_secret(model, dice):
    name = any_name(model, dice)
    workload = model.workloads[name]
    value = model.rotate(workload.application)
    if workload.uses_secret and dice.random() < 0.5:
        yield repeatable(call("set_secret_of_workload", name, value))
    else:
        yield repeatable(call("set_secret", workload.application, value))


def share_the_secret(model):
    """Returns the step of a release after which `web` and `db` use the same secret."""
    fields = {"version": model.unique("v"), "uses_secret": True, "max_parallel": 1}
    shop = {name: model.workloads[name]._replace(**fields) for name in ("web", "db")}
    return deploy(model, model.workloads | shop, secrets={"shop": model.rotate("shop")})


@operation(Kind.RELEASE)
def roll_back_a_release_that_brought_a_secret(model, dice):
    yield share_the_secret(model)
    earlier = model.workloads
    yield deploy(model, with_new_web(model), secrets={"shop": model.rotate("shop")})
    model.workloads = earlier
    yield resumable(call("rollback", "web"))


@operation(Kind.RELEASE, "secret rm")
def remove_a_secret(model, dice):
    """One that is in use must stay."""
    yield Step(brood("secret set shop SPARE", stdin="value"))
    yield Step(brood("secret rm shop SPARE"))
    yield Step(brood("secret rm shop SECRET"), "refused")


@operation(Kind.RELEASE)
def wrong_secret(model, dice):
    yield share_the_secret(model)
    working = model.secrets["shop"]
    mistake = call("set_secret", "shop", model.rotate("shop", "wrong"))
    model.secrets["shop"] = working
    yield Step(mistake, "rolled_back", may_stop=["web", "db"], may_fail=["web"])
    yield from perform(model, dice, "crash_of_a_process")


@operation(Kind.RELEASE, "stop", "start")
def release_while_stopped(model, dice):
    name = any_name(model, dice)
    model.stopped.add(name)
    yield repeatable(call("control", "stop", name))
    yield deploy(model, model.changed(name, version=model.unique("v")), outcome="not_tried")
    application = model.workloads[name].application
    change = call("set_secret", application, model.rotate(application))
    yield Step(change, "not_tried" if model.workloads[name].uses_secret else "succeeded")
    yield from meanwhile(model, dice, BYSTANDERS, 0.4)
    model.stopped.remove(name)
    yield repeatable(call("control", "start", name))
    yield Step(call("await_release", name), None)


@operation(Kind.RELEASE, "rm")
def remove_and_restore(model, dice):
    earlier, name, purge = model.workloads, any_name(model, dice), dice.random() < 0.3
    model.workloads = {other: earlier[other] for other in earlier if other != name}
    yield Step(call("remove", name, purge=purge), again="missing")
    if purge:
        yield repeatable(call("rollback", name), "missing")
        yield deploy(model, earlier)
    else:
        model.workloads = earlier
        yield resumable(call("rollback", name))


@operation(Kind.RELEASE)
def remove_and_restore_an_application(model, dice):
    earlier = model.workloads
    model.workloads = {name: earlier[name] for name in earlier if name not in shop_of(earlier)}
    yield Step(call("remove_application", "shop"))
    model.workloads = earlier
    yield resumable(call("rollback", "shop"))
    yield deploy(model, with_new_web(model))


@operation(Kind.RELEASE)
def process_that_ignores_sigterm(model, dice):
    earlier = model.workloads
    yield deploy(model, earlier | {"mule": Workload(model.unique("stubborn"), max_parallel=1)})
    yield resumable(call("control", "restart", "mule"), "killed", restarts=["mule"])
    model.workloads = earlier
    yield Step(call("remove", "mule"), "killed")


@operation(Kind.RELEASE)
def apply_an_export(model, dice):
    yield repeatable(call("apply_export"))


# ---------------------------------------------------------------- bound services


@operation(Kind.ALONE)
def bound_service(model, dice):
    earlier, name = model.workloads, model.unique("store")
    count = dice.choice((None, 3, "per_node"))
    yield deploy(
        model, earlier | {name: Workload(model.unique("v"), count, max_parallel=1, bound=True)}
    )
    yield from meanwhile(model, dice, Kind.CRASH | Kind.OUTAGE)
    yield deploy(model, model.changed(name, version=model.unique("v")))
    yield deploy(model, earlier)


@operation(Kind.ALONE)
def release_while_a_member_is_missing(model, dice):
    earlier, (node, other) = model.workloads, dice.sample(model.nodes, 2)
    yield deploy(
        model, earlier | {"kv": Workload(model.unique("v"), "per_node", max_parallel=1, bound=True)}
    )
    model.vacant[node] = "drained"
    yield resumable(call("control_node", "drain", node), "unplaced", waits=False)
    member = f"kv-{other}"
    yield resumable(call("restart_replica", member), "refused")
    yield resumable(call("restart_replica", member, force=True), restarts=[member])
    workloads = model.changed("kv", version=model.unique("v"))
    model.waiting.add("kv")
    yield repeatable(call("apply", workloads, wait=False), "accepted")
    yield from perform(model, dice, "restart_a_service")  # meanwhile, a member could be stopped
    del model.vacant[node]
    model.waiting.remove("kv")
    model.workloads = workloads
    yield resumable(call("control_node", "uncordon", node), "accepted", waits=False)
    yield Step(call("await_release", "kv"), None)
    yield deploy(model, earlier)


# ---------------------------------------------------------------- mistakes


@operation(Kind.SETTINGS)
def mistakes(model, dice):
    invalid = edited(model, dice) | {"typo": Workload("v0", count=-1, application="backend")}
    yield resumable(call("apply", invalid), "invalid")
    staging = {"staging": Workload("v0", application="staging")}
    yield resumable(call("apply", staging, allow_empty=False), "refused")
    yield resumable(call("run", "db", model.unique("job"), replace=dice.random() < 0.5), "refused")
