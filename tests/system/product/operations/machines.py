"""Faults of processes and machines, and the operator's work on machines."""

import signal

from tests.lib.counters import BROKEN_VERSIONS
from tests.system.product.journal import workload_of
from tests.system.product.model import (
    ANY,
    COUNTER,
    NOTES,
    SAVED,
    SERVICES,
    Step,
    Target,
    Workload,
    brood,
    call,
)
from tests.system.product.operations import keys
from tests.system.product.operations.dice import (
    EVERYTHING,
    Kind,
    fault,
    meanwhile,
    operation,
    perform,
    repeatable,
    work,
)
from tests.system.product.operations.workloads import deploy, share_the_secret

HOUR_S, DAY_S = 3600, 86400
RAFT_PORT, CHILD_PORTS, FEW_PORTS = 4701, "20000-31999", "20000-20023"
LOW_DISK_MIB = 48  # less than the servers' reserve
# What a cluster can do while one of its three machines is unusable.
WITH_TWO_MACHINES = Kind.RELEASE | Kind.SCALE | Kind.KEYS | Kind.ALARMS | Kind.SETTINGS | Kind.CRASH
# Anything may be restarted, and any request may fail.
UPHEAVAL = {"budgeted": False, "may_stop": [ANY], "may_fail": [ANY]}
AWAIT_MACHINES = call("await_machines")


def first_machines(model):
    model.servers = [model.new_machine() for _ in range(3)]
    yield Step(call("create"), waits=False, may_fail=[ANY])


def make_restless(model):
    """From now on, workers fall asleep between requests, and soon pass their ports to others."""
    model.idle_ms = keys.IDLE_MS
    yield work(call("limit_ports", FEW_PORTS))
    for name in SERVICES:
        yield keys.deploy_service(model, name, idle_ms=model.idle_ms, is_hurried=True)


def some(dice, names, least=1):
    return dice.sample(names, dice.randint(least, len(names)))


def machine_with_files(dice, names):
    """Chooses one on which a sleeping key has its files, if there is one."""
    fallback, homes = dice.choice(names), (yield call("homes_of_sleepers"))
    return (
        fallback if fallback in homes else next((each for each in names if each in homes), fallback)
    )


def a_while(dice):
    """Lets a fault last for a moment, or for longer than a lease."""
    return call("pause", dice.choice([0.2, 3, 20]))


# ---------------------------------------------------------------- crashes


def harmless_fault(model, dice):
    """Returns a fault that may strike during any request, and must not change its result."""
    kill_agent = call("kill_daemons", "agent", [dice.choice(model.nodes)])
    return dice.choice((call("kill_leader"), kill_agent))


@operation(Kind.CRASH)
def crash_of_a_process(model, dice):
    proven = [name for name in model.workloads if name not in model.trials]  # a canary would fail
    if names := [each for name in proven for each in model.instances(name)]:
        name = dice.choice(names)
        yield fault(call("kill_process", name), restarts=[name], may_fail=[workload_of(name)])


@operation(Kind.CRASH)
def crash_of_an_agent(model, dice):
    yield fault(call("kill_daemons", "agent", [dice.choice(model.nodes)]), call("pause", 1))


@operation(Kind.CRASH)
def crash_of_a_node(model, dice):
    node = dice.choice(model.nodes)
    yield fault(call("kill_node", node), budgeted=False, restarts=[node], may_fail=[ANY])


@operation(Kind.CRASH)
def crash_of_a_proxy(model, dice):
    node = dice.choice(model.nodes)
    yield fault(call("signal_proxy", node, signal.SIGKILL), call("pause", 1), may_fail=[node])


@operation(Kind.OUTAGE)
def crash_of_the_leader(model, dice):
    yield fault(call("kill_leader"), AWAIT_MACHINES)


@operation(Kind.OUTAGE)
def crash_of_all_servers(model, dice):
    yield fault(call("kill_daemons", "server", list(model.servers)), AWAIT_MACHINES)


@operation(Kind.OUTAGE | Kind.CRASH | Kind.KEYS)
def crash_of_all_agents_without_a_quorum(model, dice):
    """Calls still reach the workers, but their states exist only in the agents' memory."""
    block = call("block", RAFT_PORT, list(model.servers))
    kill = call("kill_daemons", "agent", model.nodes)
    wake, wait = call("pause", 1), call("pause", 2)
    yield fault(wake, block, wait, kill, call("mend"), AWAIT_MACHINES, may_fail=["calls"])


@operation(Kind.ALONE, is_long=True)
def long_outage_of_the_servers(model, dice):
    yield fault(call("stop_all_servers"), AWAIT_MACHINES, may_fail=["calls"])


@operation(Kind.ALONE)
def stale_routes(model, dice):
    """While a proxy is suspended, the ports that it knows pass to other keys."""
    node = dice.choice(model.nodes)
    few_ports = (call("reload_agent", name, f"--ports={FEW_PORTS}") for name in model.nodes)
    yield work(*few_ports)
    for name in SERVICES:
        yield keys.deploy_service(model, name, idle_ms=keys.IDLE_MS, is_hurried=True)
    guests = [Target(NOTES, model.unique("guest")) for _ in range(80)]
    yield fault(
        call("signal_proxy", node, signal.SIGSTOP),
        call("visit_crowd", guests, avoiding=node),
        call("signal_proxy", node, signal.SIGCONT),
        call("delete_crowd", guests),
        may_fail=[node],
        discards=list(map(str, guests)),
    )
    yield work(*(call("reload_agent", name) for name in model.nodes))
    for name in SERVICES:
        yield keys.deploy_service(model, name, idle_ms=model.idle_ms)


# ---------------------------------------------------------------- planned stops


@operation(Kind.DRAIN, "node cordon")
def cordon(model, dice):
    node = dice.choice(model.nodes)
    yield repeatable(call("control_node", "cordon", node), "accepted")
    yield from meanwhile(model, dice, Kind.KEYS | Kind.ALARMS | Kind.SCALE | Kind.OUTAGE)
    yield repeatable(call("control_node", "uncordon", node), "accepted")


@operation(Kind.DRAIN, "node drain")
def drain(model, dice):
    yield from drain_for_a_while(model, dice, dice.choice(model.nodes), 0.7)


@operation(Kind.DRAIN)
def drain_all_nodes_in_turn(model, dice):
    for node in dice.sample(model.nodes, len(model.nodes)):
        yield from drain_for_a_while(model, dice, node, 0)


def drain_for_a_while(model, dice, node, operations):
    model.vacant[node] = "drained"
    # A drain waits until the node is empty, but not until the children are ready elsewhere. It
    # ends as `unplaced` if it stops a key that is bound to the node.
    outcomes = "succeeded", "unplaced"
    yield repeatable(call("control_node", "drain", node), outcomes, waits=False)
    yield from meanwhile(model, dice, WITH_TWO_MACHINES | Kind.OUTAGE, operations)
    del model.vacant[node]
    yield repeatable(call("control_node", "uncordon", node), "accepted", waits=False)


@operation(Kind.DRAIN)
def shut_down_a_node(model, dice):
    node = dice.choice(model.nodes)
    model.vacant[node] = "shut down"
    agent_kills = model.serial % 3 if Kind.CRASH in dice.allowed else 0
    step = fault if agent_kills else work
    yield step(call("shut_down_node", node, agent_kills), budgeted=False)
    yield from meanwhile(model, dice, WITH_TWO_MACHINES, 0.7)
    del model.vacant[node]
    yield work(call("start_units", node), AWAIT_MACHINES)


# ---------------------------------------------------------------- lost machines


def lose(model, name, action):
    """Returns the step after which the others have taken over."""
    model.vacant[name] = "lost"
    noticed = call("await_node", name, "lost")
    return fault(action, noticed, budgeted=False, restarts=[name], may_fail=[ANY], loses=[name])


def lose_for_a_while(model, dice, name, action, repair):
    yield lose(model, name, action)
    yield from meanwhile(model, dice, WITH_TWO_MACHINES)
    del model.vacant[name]
    yield fault(repair, AWAIT_MACHINES, call("await_held_keys", name))


@operation(Kind.FAULT)
def power_cut(model, dice):
    name = dice.choice(model.members)
    yield from lose_for_a_while(model, dice, name, call("power_off", [name]), call("boot", [name]))


@operation(Kind.FAULT)
def network_cut(model, dice):
    name = dice.choice(model.members)
    yield from lose_for_a_while(model, dice, name, call("cut", name), call("mend"))


@operation(Kind.FAULT)
def suspended_node(model, dice):
    """The guardian soon kills a suspended warden, and the unit then starts another. The node may
    therefore return by itself, and no other operation can rely on its absence."""
    name = dice.choice(model.members)
    actions = call("suspend_node", name), call("await_node", name, "lost"), a_while(dice)
    expected = {"restarts": [name], "may_stop": [name], "loses": [name], "may_fail": [ANY]}
    yield fault(*actions, call("resume_node"), AWAIT_MACHINES, budgeted=False, **expected)


@operation(Kind.FAULT, "node confirm-dead")
def power_cut_that_is_confirmed(model, dice):
    name = dice.choice(model.members)
    missed = call("await_node", name, "silent", "lost")
    action = call("in_turn", call("power_off", [name]), missed, brood("node confirm-dead", name))
    yield from lose_for_a_while(model, dice, name, action, call("boot", [name]))


@operation(Kind.FAULT, "node revoke")
def revoke_a_node(model, dice):
    name = dice.choice(model.members)
    revoke, join = brood("node revoke", name), call("join", name, is_server=False)
    yield from lose_for_a_while(model, dice, name, revoke, join)


# ---------------------------------------------------------------- lasting faults


def leader_or_follower(model, dice, is_leader):
    leader = yield call("leader")
    return leader if is_leader else dice.choice([name for name in model.servers if name != leader])


def low_disk(model, dice, is_leader):
    name = yield from leader_or_follower(model, dice, is_leader)
    model.faults[name] = "low disk"
    fill, reported = call("fill_disk", name, LOW_DISK_MIB), call("await_report", "disk_low")
    yield fault(fill, reported, call("await_other_leader", name))
    yield from meanwhile(model, dice, Kind.SETTINGS | Kind.ALARMS | Kind.KEYS)
    del model.faults[name]
    yield fault(call("free_disk", name), call("await_all_clear", "disk_low"), may_fail=[ANY])


@operation(Kind.FAULT | Kind.OUTAGE)
def low_disk_on_the_leader(model, dice):
    yield from low_disk(model, dice, is_leader=True)


@operation(Kind.FAULT | Kind.OUTAGE)
def low_disk_on_a_follower(model, dice):
    yield from low_disk(model, dice, is_leader=False)


def broken_disk(model, dice, breaks, repairs):
    """The arguments are functions of a machine's name that return actions. Each fault gets new
    victims, because repeated crashes are a problem of their own. The bound one cannot fail over, so
    a broken node causes a lasting difference, which the status must report."""
    earlier, name = model.workloads, dice.choice(model.members)
    count = len(model.nodes)
    victims = {
        model.unique("victim"): Workload(model.unique("v"), count, max_parallel=1, bound=bound)
        for bound in (False, True)
    }
    yield deploy(model, earlier | victims)
    model.faults[name] = "broken disk"
    # If a worker exits there, the node cannot record that, and soon loses its lease.
    fenced = {"may_stop": [name], "loses": [name], "budgeted": False, "may_fail": [ANY]}
    yield fault(breaks(name), call("await_report", "node_condition", name), **fenced)
    del model.faults[name]
    crash, cleared = call("crash_victims", name, victims), call("await_all_clear", "node_condition")
    yield fault(crash, *repairs(name), AWAIT_MACHINES, cleared, loses=[name], **UPHEAVAL)
    yield deploy(model, earlier)


@operation(Kind.ALONE | Kind.FAULT)
def full_disk(model, dice):
    yield from broken_disk(
        model, dice, lambda name: call("fill_disk", name, 0), lambda name: [call("free_disk", name)]
    )


@operation(Kind.ALONE | Kind.FAULT)
def read_only_disk(model, dice):
    yield from broken_disk(
        model,
        dice,
        lambda name: call("break_disk", name),
        lambda name: [call("power_off", [name]), call("boot", [name])],
    )


@operation(Kind.FAULT)
def blocked_ports_of_children(model, dice):
    """The proxies do not need them."""
    name = yield from machine_with_files(dice, model.members)
    yield work(call("block", CHILD_PORTS, [name]), call("pause", 3), call("mend"))


@operation(Kind.FAULT | Kind.OUTAGE)
def blocked_raft_port(model, dice):
    name = yield from leader_or_follower(model, dice, is_leader=dice.random() < 0.5)
    model.faults[name] = "blocked raft"
    yield fault(call("block", RAFT_PORT, [name]), call("pause", 5))
    del model.faults[name]
    yield fault(call("mend"), AWAIT_MACHINES)


def clock_error_s(dice):
    return dice.choice([-1, 1]) * dice.choice([1200, 2 * HOUR_S, 40 * DAY_S])


@operation(Kind.FAULT | Kind.ALARMS)
def wrong_clock(model, dice):
    name = yield from leader_or_follower(model, dice, is_leader=dice.random() < 0.5)
    model.faults[name] = "wrong clock"
    yield fault(
        call("set_clock", name, clock_error_s(dice)), call("await_report", "node_clock_skew")
    )
    yield from meanwhile(model, dice, WITH_TWO_MACHINES & ~Kind.ALARMS & ~Kind.SETTINGS, 2)
    del model.faults[name]
    yield fault(call("set_clock", name, 0), call("await_all_clear", "node_clock_skew"))


# ---------------------------------------------------------------- faults during releases


def prepare_a_slow_release(model):
    worker = Workload(model.unique("v"), 4, "backend", max_parallel=1)
    yield deploy(model, model.workloads | {"worker": worker})


def begin_a_slow_release(model):
    model.workloads = model.changed("worker", version=model.unique("v"), stable_ms=1500)
    return call("apply", model.workloads, wait=False)


def during_releases(model, dice, *actions):
    """Performs the actions while a workload and the counters are being released."""
    yield from prepare_a_slow_release(model)
    version = dice.choice((model.unique("v"), *BROKEN_VERSIONS))
    attempt = model.services[COUNTER]._replace(version=version)
    begin = [begin_a_slow_release(model), call("apply_service", COUNTER, attempt, wait=False)]
    fix = keys.deploy_service(model, COUNTER, is_hurried=True).action
    action = call("in_turn", *begin, *actions, AWAIT_MACHINES, fix, call("finish_rollouts"))
    yield Step(action, ("succeeded", "state_lost"), waits=False, loses=[ANY], **UPHEAVAL)


def power_cycle(dice, names, *meanwhile_off):
    boots = [(call("boot", [name]), call("pause", dice.random())) for name in names]
    dice.shuffle(boots)
    return call("in_turn", call("power_off", names), *meanwhile_off, *sum(boots, ()))


@operation(Kind.MEMBERS)
def power_cut_of_several_machines(model, dice):
    victims = some(dice, model.members)
    yield from during_releases(model, dice, power_cycle(dice, victims, a_while(dice)))


@operation(Kind.MEMBERS)
def network_cut_during_releases(model, dice):
    cut = call("cut", dice.choice(model.members))
    kill = call("kill_workers", [key for key in model.keys if key.service == COUNTER])
    yield from during_releases(model, dice, cut, a_while(dice), kill, a_while(dice), call("mend"))


@operation(Kind.MEMBERS | Kind.ALONE)
def stay_off_for_weeks(model, dice):
    model.days_off += (days := dice.choice([16, 35, 400]))
    weeks = call("let_days_pass", days)
    yield from during_releases(model, dice, power_cycle(dice, model.members, weeks))


@operation(Kind.MEMBERS | Kind.ALARMS)
def reboot_with_a_wrong_clock(model, dice):
    name = dice.choice(model.members)
    wrong, right = (call("set_clock", name, error_s) for error_s in (clock_error_s(dice), 0))
    reboot = power_cycle(dice, some(dice, model.members), a_while(dice))
    yield from during_releases(model, dice, wrong, reboot, AWAIT_MACHINES, right)


@operation(Kind.MEMBERS)
def change_addresses(model, dice):
    victims = [dice.choice(model.servers), *some(dice, model.plain_nodes, least=0)]
    move = power_cycle(dice, victims, call("change_addresses", victims), a_while(dice))
    yield from during_releases(model, dice, move)


@operation(Kind.MEMBERS, "cluster rotate-ca")
def rotate_the_ca(model, dice):
    """A machine that is only a node is off meanwhile."""
    absent = list(model.plain_nodes)
    rotations = [brood("cluster rotate-ca")] * dice.randint(1, 2)
    yield from during_releases(model, dice, power_cycle(dice, absent, *rotations))


@operation(Kind.MEMBERS, "cluster rotate-key")
def rotate_the_key(model, dice):
    cut = power_cycle(dice, some(dice, model.members), a_while(dice))
    yield from during_releases(model, dice, call("rotate_key_during", dice.randint(1, 3), cut))


# ---------------------------------------------------------------- membership


def join(model, group):
    group.append(name := model.new_machine())
    return fault(call("join", name, is_server=group is model.servers), AWAIT_MACHINES)


def take_out(model, names):
    for group in model.servers, model.plain_nodes:
        group[:] = [name for name in group if name not in names]
    for name in names:
        model.vacant.pop(name, None)
    model.removed += names


def abandon_files(dice):
    return fault(call("abandon_files", deletes=dice.random() < 0.5), may_fail=[NOTES])


def leave(model, name, *flags):
    model.removed.remove(name)
    model.blank.append(name)
    model.have_left.add(name)
    return call("leave", name, *flags)


def retire(model, dice, name):
    was_server = name in model.servers
    yield from prepare_a_slow_release(model)
    release = begin_a_slow_release(model)
    take_out(model, [name])
    removal = call("remove_machines", [name])
    action = call("in_turn", release, removal, call("finish_rollouts"))
    yield Step(action, ("succeeded", "unplaced"), waits=False, **UPHEAVAL)
    yield abandon_files(dice)
    yield fault(*[call("await_exit", name)] * was_server, leave(model, name))


@operation(Kind.MEMBERS, "machine rm", "leave", "join", "token join")
def replace_a_server(model, dice):
    name = yield from machine_with_files(dice, model.servers)
    yield from retire(model, dice, name)
    yield join(model, model.servers)


@operation(Kind.MEMBERS)
def replace_a_dead_server(model, dice):
    """The dead machine returns with its disk, and must have no effect."""
    name = dice.choice(model.servers)
    yield lose(model, name, call("power_off", [name]))
    take_out(model, [name])
    removal = call("remove_machines", [name], "--dead")
    yield Step(removal, ("succeeded", "unplaced"), waits=False, may_fail=["calls"])
    yield abandon_files(dice)
    yield join(model, model.servers)
    yield fault(call("boot", [name]), a_while(dice))
    yield fault(leave(model, name, "--force") if dice.random() < 0.5 else call("power_off", [name]))


@operation(Kind.MEMBERS | Kind.ALONE)
def with_a_fourth_machine(model, dice):
    yield join(model, model.plain_nodes)
    yield from meanwhile(model, dice, EVERYTHING)
    yield from perform(model, dice, "rotate_the_ca")
    yield from meanwhile(model, dice, Kind.MEMBERS, 0.5)
    yield from retire(model, dice, model.plain_nodes[0])


@operation(Kind.MEMBERS, "node rm")
def forget_a_node(model, dice):
    name = dice.choice(model.members)
    model.vacant[name] = "shut down"
    removal = call("remove_with_data", "node", [name])
    yield fault(call("stop_unit", "agent", name), removal, budgeted=False)
    del model.vacant[name]
    yield fault(call("join", name, is_server=False), AWAIT_MACHINES)


# ---------------------------------------------------------------- recovery


def confirm_the_new_era(model):
    """What docs/guides/recovery.md asks for, once the applications' manifests are applied."""
    applies = [call("apply_service", *each, wait=False) for each in model.services.items()]
    return [*applies, brood("node confirm-list"), brood("token confirm")]


@operation(Kind.MEMBERS | Kind.ALONE, "server recover", "node confirm-list", "token confirm")
def recover_from_one_server(model, dice):
    """Two servers are lost. They are removed, or they boot together and have a majority."""
    yield call("mark_acknowledged")
    yield from prepare_a_slow_release(model)
    survivor, *lost = dice.sample(model.servers, len(model.servers))
    actions = [call("await_saves_on", survivor), begin_a_slow_release(model)]
    actions += [call("power_off", lost), call("recover", survivor)]
    actions += [call("return_to_mark"), a_while(dice)]
    if dice.random() < 0.4:
        take_out(model, lost)
        actions.append(call("remove_lost_servers", lost))
        model.servers += [model.new_machine() for _ in lost]
        actions += [call("join", name, is_server=True) for name in model.servers[1:]]
    else:
        actions += [
            call("boot", lost),
            call("register_names"),
            *(call("await_exit", name) for name in lost),
        ]
        actions += [call("join", name, is_server=True) for name in lost]
    actions += [begin_a_slow_release(model), *confirm_the_new_era(model)]
    actions += [AWAIT_MACHINES, call("abandon_files", deletes=True), call("finish_rollouts")]
    yield fault(*actions, avoids=[*SERVICES, "names"], rewinds=True, **UPHEAVAL)


def restore(model, dice):
    """Returns the step in which a new machine becomes the only server."""
    survivors = model.members
    model.servers, model.plain_nodes = [model.new_machine()], survivors
    return fault(
        call("restore", model.servers[0], survivors),
        call("return_to_mark"),
        brood("node stop-process forgotten"),
        call("apply", model.workloads, wait=False),
        *confirm_the_new_era(model),
        call("finish_rollouts"),
        runs=model.migrate(model.workloads),
        may_fail=[ANY],
        avoids=[COUNTER, "names"],
        rewinds=True,
    )


@operation(Kind.MEMBERS | Kind.ALONE, "cluster snapshot save", "init", "node stop-process")
def restore_a_backup(model, dice):
    """All servers lose their data. No process may be restarted, and no note may be lost, because
    the nodes survive. No secret is set after the backup, because that would be lost."""
    # An earlier workload of the same name would bring back its binding to a removed machine.
    store = model.unique("store")
    workload = Workload(model.unique("v"), dice.choice((None, 3)), max_parallel=1, bound=True)
    yield deploy(model, model.workloads | {store: workload})
    yield share_the_secret(model)
    yield call("mark_acknowledged")
    yield Step(call("back_up"))
    saved_migration = model.migration
    new_keys = [Target(name, model.unique("sleeper")) for name in (NOTES, *SAVED)]
    model.keys += new_keys
    yield Step(brood("run forgotten -- /bin/sleep 1000"))
    yield deploy(model, model.changed(store, version=model.unique("v")))
    outer, dice.allowed = dice.allowed, Kind(0)
    for name in dice.sample(("scale", "restart", "crash_of_a_node", "broken_release"), 2):
        yield from perform(model, dice, name)
    yield from perform(model, dice, dice.choice(("roll_back_a_part", "apply_an_export")))
    dice.allowed = outer
    model.migration = saved_migration
    yield restore(model, dice)
    for key in new_keys:
        yield keys.delete(model, [key])
    yield deploy(model, {name: each for name, each in model.workloads.items() if name != store})
    for name in dice.sample(model.plain_nodes, 2):
        model.plain_nodes.remove(name)
        model.servers.append(name)
        yield fault(call("join", name, is_server=True), AWAIT_MACHINES)
    yield from retire(model, dice, model.plain_nodes[0])
