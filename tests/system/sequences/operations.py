"""What users and failures do to a cluster.

An operation is a generator that receives the model and a random number generator. It changes the
model to the expected state, and then yields the Step that should lead there. When it ends, no
release is unfinished, nothing is stopped or drained, and `web` and `db` exist."""

from operator import methodcaller as call

from tests.lib.counters import SERVICE as COUNTERS
from tests.system.sequences.model import NO_SECRET, NODES, Step, Workload, commit_of

OPERATIONS = []
INTERLUDES = []

# The supervisor and the possible counts of each workload.
CATALOG = {
    "web": ("shop", (2, 3, 4)),
    "db": ("shop", (None,)),
    "worker": ("backend", (1, 2)),
    "edge": ("backend", ("per_node",)),
}


def operation(function):
    OPERATIONS.append(function)
    return function


def interlude(function):
    """An operation that leaves the model as it was, and may also occur inside another one."""
    INTERLUDES.append(function)
    return operation(function)


def sequence(model, rng):
    """Yields the steps of all operations, in a random order."""
    yield from release(model, rng)
    for application in "shop", "backend":
        yield repeatable(call("set_secret", application, model.rotate(application)))
    for chosen in rng.sample(OPERATIONS, len(OPERATIONS)):
        yield from chosen(model, rng)


def maybe_interlude(model, rng):
    if model.has_interludes and rng.random() < 0.4:
        yield from rng.choice(INTERLUDES)(model, rng)


def any_name(model, rng):
    return rng.choice(list(model.workloads))


def repeatable(action, outcome="succeeded", **expected):
    return Step(action, outcome, again=outcome, **expected)


# ---------------------------------------------------------------- releases


def new_workload(model, rng, name):
    supervisor, counts = CATALOG[name]
    count, max_parallel = rng.choice(counts), rng.choice((1, 1, 1, 2, 0))
    uses_secret = supervisor in model.secrets and rng.random() < 0.7
    return Workload(model.unique("v"), count, supervisor, max_parallel, uses_secret=uses_secret)


def edited(model, rng):
    """Returns the workloads of a next release. It gives `web` or `db` a new version."""
    workloads, certain = dict(model.workloads), rng.choice(("web", "db"))
    for name in CATALOG:
        edit = rng.choice(("keep", "replace", "annotate", "drop"))
        if name not in workloads or name == certain or edit == "replace":
            workloads[name] = new_workload(model, rng, name)
        elif edit == "annotate":
            workloads[name] = workloads[name]._replace(note=model.unique("note"))
        elif edit == "drop" and name not in ("web", "db"):
            del workloads[name]
    return workloads


def shop_of(workloads):
    return {name: each for name, each in workloads.items() if each.supervisor == "shop"}


def with_new_shop(model):
    """Returns the workloads of a release that gives both `web` and `db` a new version."""
    shop = shop_of(model.workloads)
    return model.workloads | {name: shop[name]._replace(version=model.unique("v")) for name in shop}


def deploy(model, workloads, label=None, **expected):
    """Returns the step of an apply that stores these workloads."""
    model.workloads = workloads
    return repeatable(call("apply", workloads, label=label), **expected)


@operation
def release(model, rng):
    yield deploy(model, edited(model, rng))


@operation
def undo_a_release(model, rng):
    earlier, label = model.workloads, model.unique("release")
    yield deploy(model, edited(model, rng), label)
    yield from maybe_interlude(model, rng)
    model.workloads = earlier
    if rng.random() < 0.5:
        yield Step(call("rollback_owner"), again="refused")
    else:
        yield Step(call("rollback_rollout", label))


@operation
def return_to_a_release(model, rng):
    earlier = edited(model, rng)
    yield deploy(model, earlier)
    if rng.random() < 0.5:
        yield deploy(model, model.changed(any_name(model, rng), version=model.unique("v")))
    yield from release(model, rng)
    if rng.random() < 0.5:
        yield from change_a_secret(model, rng)
    model.workloads = model.workloads | shop_of(earlier)
    yield repeatable(call("rollback", "shop", to=commit_of(earlier)))


@operation
def roll_back_an_application_twice(model, rng):
    history = [model.workloads]
    yield deploy(model, edited(model, rng))
    history.append(model.workloads)
    yield deploy(model, with_new_shop(model))
    for name in rng.choice(("web", "db")), "shop":
        model.workloads = model.workloads | shop_of(history.pop())
        yield Step(call("rollback", name))


@operation
def roll_back_a_part(model, rng):
    earlier, name = model.workloads, rng.choice(("web", "db"))
    yield deploy(model, with_new_shop(model))
    model.workloads = model.workloads | {name: earlier[name]}
    yield Step(call("rollback", "shop", only=name))


@operation
def roll_back_a_workload(model, rng):
    earlier, name = model.workloads, any_name(model, rng)
    yield deploy(model, model.changed(name, version=model.unique("v")))
    yield from rng.choice((maybe_interlude, change_a_secret, restart))(model, rng)
    model.workloads = earlier
    yield Step(call("rollback", name))


@operation
def broken_release(model, rng):
    name, workloads = rng.choice(("web", "db")), edited(model, rng)
    workloads[name] = workloads[name]._replace(version=model.unique("crash"))
    touched = [
        name
        for name, new in workloads.items()
        if name not in model.workloads or new.version != model.workloads[name].version
    ]
    yield repeatable(call("apply", workloads), "rolled_back", may_stop=touched, attempts=workloads)


@operation
def broken_release_without_a_policy(model, rng):
    yield deploy(model, model.changed("web", max_parallel=1))
    workloads = model.changed("web", version=model.unique("crash"))
    workloads = {name: each._replace(max_parallel=None) for name, each in workloads.items()}
    yield Step(call("apply", workloads), "rolled_back", may_stop=["web"])


@operation
def release_that_fits_nowhere(model, rng):
    name = rng.choice(("web", "db"))
    workloads = model.changed(
        name, version=model.unique("v"), unavailable_node="absent", max_parallel=1
    )
    yield repeatable(call("apply", workloads), "rolled_back")


@operation
def release_that_hangs(model, rng):
    name, version = any_name(model, rng), model.unique("hang")
    workloads = model.changed(name, version=version, max_parallel=1)
    model.trials[name] = version
    action = call("apply", workloads, wait=False)
    yield repeatable(action, "accepted", waits=False, may_stop=[name])
    del model.trials[name]
    if rng.random() < 0.5:
        yield Step(rng.choice((call("rollback_owner"), call("rollback", name))))
    else:
        yield deploy(model, model.changed(name, version=model.unique("v")))


@operation
def canary_of_a_per_node_service(model, rng):
    yield deploy(model, model.workloads | {"edge": new_workload(model, rng, "edge")})
    yield from canary(model, rng, "edge")


@operation
def canary(model, rng, name="web"):
    version, label = model.unique("v"), model.unique("release")
    workloads = model.changed(name, version=version, canary=1)
    model.trials[name] = version
    yield repeatable(call("apply", workloads, label=label), "awaits_promotion", may_stop=[name])
    for node in rng.sample(NODES, 2):
        yield from drain(model, rng, node)
    yield from maybe_interlude(model, rng)
    del model.trials[name]
    if rng.random() < 0.5:
        yield repeatable(call("rollback_rollout", label))
    else:
        model.workloads = workloads
        yield repeatable(call("promote", label))
        yield deploy(model, model.changed(name, canary=0))


# ---------------------------------------------------------------- jobs


def with_migration(model, job):
    return model.changed("web", version=model.unique("v"), after="migrate") | {"migrate": job}


@operation
def migration(model, rng):
    job = Workload(model.unique("job"), uses_secret="shop" in model.secrets)
    runs = [(job.version, model.secrets.get("shop", NO_SECRET))]
    yield deploy(model, with_migration(model, job), runs=runs)
    yield repeatable(call("set_secret", "shop", model.rotate("shop")))
    yield from maybe_interlude(model, rng)
    model.workloads = model.changed("web", after=None)
    del model.workloads["migrate"]
    yield Step(call("remove", "migrate", purge=True), resumable=False)


@operation
def withdrawn_migration(model, rng):
    node = rng.choice(NODES)
    job = Workload(model.unique("job"), unavailable_node=node)
    yield repeatable(call("control_node", "cordon", node), "accepted")
    yield Step(call("apply", with_migration(model, job)), "rolled_back")
    yield repeatable(call("control_node", "uncordon", node), "accepted")
    yield from restart(model, rng)  # meanwhile, the job could start
    yield Step(call("remove", "migrate", purge=True), resumable=False)


@operation
def one_off_job(model, rng):
    name, version = any_name(model, rng), model.unique("job")
    yield Step(call("run", version, version, like=name), runs=[(version, model.secret(name))])


# ---------------------------------------------------------------- single workloads


@operation
def scale(model, rng):
    for count in rng.randrange(6), rng.randrange(2, 5):
        model.workloads = model.changed("web", count=count)
        yield repeatable(call("scale", "web", count))


@operation
def restart(model, rng):
    name = any_name(model, rng)
    yield Step(call("control", "restart", name), restarts=[name])


@operation
def reload(model, rng):
    for name in "web", any_name(model, rng):
        yield Step(call("control", "reload", name), reloads=[name])


@operation
def change_a_secret(model, rng):
    name = any_name(model, rng)
    workload = model.workloads[name]
    value = model.rotate(workload.supervisor)
    if workload.uses_secret and rng.random() < 0.5:
        yield repeatable(call("set_secret_of_workload", name, value))
    else:
        yield repeatable(call("set_secret", workload.supervisor, value))


def share_the_secret(model):
    """Returns the step of a release after which `web` and `db` use the same secret."""
    fields = {"version": model.unique("v"), "uses_secret": True, "max_parallel": 1}
    shop = {name: model.workloads[name]._replace(**fields) for name in ("web", "db")}
    model.workloads = model.workloads | shop
    return repeatable(call("apply", model.workloads, secrets={"shop": model.rotate("shop")}))


@operation
def roll_back_a_release_that_brought_a_secret(model, rng):
    yield share_the_secret(model)
    earlier = model.workloads
    model.workloads = model.changed("web", version=model.unique("v"))
    yield repeatable(call("apply", model.workloads, secrets={"shop": model.rotate("shop")}))
    model.workloads = earlier
    yield Step(call("rollback", "web"))


@operation
def wrong_secret(model, rng):
    yield share_the_secret(model)
    values = model.rotate("shop", "wrong"), model.rotate("shop")
    yield Step(call("mistype_secret", "shop", *values), may_stop=["web", "db"], resumable=False)
    yield from crash_of_a_process(model, rng)


@operation
def release_while_stopped(model, rng):
    name = any_name(model, rng)
    model.stopped.add(name)
    yield repeatable(call("control", "stop", name))
    yield deploy(model, model.changed(name, version=model.unique("v")), outcome="not_tried")
    application = model.workloads[name].supervisor
    yield repeatable(call("set_secret", application, model.rotate(application)))
    yield from maybe_interlude(model, rng)
    model.stopped.remove(name)
    yield repeatable(call("control", "start", name))
    yield Step(call("await_release", name), None)


@operation
def remove_and_restore(model, rng):
    earlier, name, purge = model.workloads, any_name(model, rng), rng.random() < 0.3
    model.workloads = {other: earlier[other] for other in earlier if other != name}
    yield Step(call("remove", name, purge=purge), again="missing", resumable=False)
    if purge:
        yield repeatable(call("rollback", name), "missing")
        yield deploy(model, earlier)
    else:
        model.workloads = earlier
        yield Step(call("rollback", name))


@operation
def remove_and_restore_an_application(model, rng):
    earlier = model.workloads
    model.workloads = {name: earlier[name] for name in earlier if name not in shop_of(earlier)}
    yield Step(call("remove_application", "shop"), resumable=False)
    model.workloads = earlier
    yield Step(call("rollback", "shop"))


@operation
def process_that_ignores_sigterm(model, rng):
    earlier = model.workloads
    yield deploy(model, earlier | {"mule": Workload(model.unique("stubborn"))})
    yield Step(call("control", "restart", "mule"), "killed", restarts=["mule"])
    model.workloads = earlier
    yield Step(call("remove", "mule"), "killed", resumable=False)


@operation
def apply_an_export(model, rng):
    yield repeatable(call("apply_export"))


# ---------------------------------------------------------------- bound services


@operation
def bound_service(model, rng):
    earlier, name = model.workloads, model.unique("store")
    count = rng.choice((None, 3, "per_node"))
    yield deploy(model, earlier | {name: Workload(model.unique("v"), count, bound=True)})
    yield from rng.choice((crash_of_a_node, crash_of_a_process, crash_of_all_servers))(model, rng)
    yield deploy(model, model.changed(name, version=model.unique("v")))
    yield deploy(model, earlier)


@operation
def release_while_a_member_is_missing(model, rng):
    earlier, (node, other) = model.workloads, rng.sample(NODES, 2)
    yield deploy(model, earlier | {"kv": Workload(model.unique("v"), "per_node", bound=True)})
    model.drained.add(node)
    yield Step(call("control_node", "drain", node), "unplaced", waits=False)
    member = f"kv-{other}"
    yield Step(call("restart_replica", member), "refused")
    yield Step(call("restart_replica", member, force=True), restarts=[member])
    workloads = model.changed("kv", version=model.unique("v"))
    model.waiting.add("kv")
    yield repeatable(call("apply", workloads, wait=False), "accepted")
    yield from restart_the_counters(model, rng)  # meanwhile, a member could be stopped
    model.drained.remove(node)
    model.waiting.remove("kv")
    model.workloads = workloads
    yield Step(call("control_node", "uncordon", node), "accepted", waits=False)
    yield Step(call("await_release", "kv"), None)
    yield deploy(model, earlier)


# ---------------------------------------------------------------- on-demand workers


@operation
def release_the_counters(model, rng):
    earlier, model.counter_version = model.counter_version, model.unique("v")
    yield repeatable(call("release_counters", model.counter_version))
    yield from maybe_interlude(model, rng)
    if rng.random() < 0.5:
        model.counter_version = earlier
        yield Step(call("rollback", COUNTERS))


@interlude
def restart_the_counters(model, rng):
    yield Step(call("control", "restart", COUNTERS))


# ---------------------------------------------------------------- mistakes


@interlude
def mistakes(model, rng):
    invalid = edited(model, rng) | {"typo": Workload("v0", count=-1, supervisor="backend")}
    yield Step(call("apply", invalid), "invalid")
    yield Step(call("apply", edited(model, rng), owner="git:other"), "refused")
    staging = {"staging": Workload("v0", supervisor="staging")}
    yield Step(call("apply", staging, allow_empty=False), "refused")
    yield Step(call("run", "db", model.unique("job"), replace=rng.random() < 0.5), "refused")


# ---------------------------------------------------------------- nodes and faults


@interlude
def drain(model, rng, node=None):
    node = node or rng.choice(NODES)
    model.drained.add(node)
    # A drain waits until the node is empty, but not until the children are ready elsewhere.
    yield repeatable(call("control_node", "drain", node), waits=False)
    model.drained.remove(node)
    yield repeatable(call("control_node", "uncordon", node), "accepted", waits=False)


@interlude
def crash_of_a_process(model, rng):
    proven = [name for name in model.workloads if name not in model.trials]  # a canary would fail
    name = rng.choice([each for name in proven for each in model.instances(name)])
    yield Step(call("kill_process", name), None, waits=False, restarts=[name])


@interlude
def crash_of_a_node(model, rng):
    node = rng.choice(NODES)
    yield Step(call("kill_node", node), None, waits=False, budgeted=False, restarts=[node])


@operation
def loss_of_a_node(model, rng):
    node = rng.choice(NODES)
    model.drained.add(node)
    yield Step(call("expire_lease", node), None, waits=False, budgeted=False, restarts=[node])
    model.drained.remove(node)
    yield Step(call("resume_node"), None, waits=False)


@interlude
def crash_of_all_servers(model, rng):
    yield Step(call("kill_servers"), None)


def harmless_fault(rng):
    """Returns a fault that may strike during any request, and must not change its result."""
    return rng.choice((call("kill_leader"), call("kill_agent", rng.choice(NODES))))


# ---------------------------------------------------------------- restores


def sequence_with_restores(model, rng):
    """Yields steps for a cluster with one server. No secret is set between a snapshot and its
    restore, because that would be lost."""
    lost = [release, scale, restart, drain, crash_of_a_node, remove_and_restore, broken_release]
    yield deploy(model, edited(model, rng))
    for _ in range(3):
        yield Step(call("save_snapshot"), None)
        for chosen in rng.sample(lost, 3):
            yield from chosen(model, rng)
        yield Step(call("restore_and_apply", model.workloads), resumable=False)
    store = Workload(model.unique("v"), rng.choice((None, 3, "per_node")), bound=True)
    yield deploy(model, model.workloads | {"store": store})
    yield share_the_secret(model)
    yield Step(call("save_snapshot"), None)
    earlier = model.workloads
    yield deploy(model, model.changed("store", version=model.unique("v")))
    for workloads in model.workloads, earlier:  # the second time, the downgrade is requested
        model.workloads = workloads
        yield Step(call("restore_and_apply", model.workloads), resumable=False)
