"""Operations on the on-demand services and their keys."""

import hashlib

from tests.system.product.model import (
    COUNTER,
    DRAFTS,
    FIRST_KEYS,
    NOTES,
    PAYEE,
    SAVED,
    SERVICES,
    Service,
    Step,
    Target,
    brood,
    call,
)
from tests.system.product.operations.dice import (
    BYSTANDERS,
    EVERYTHING,
    Kind,
    fault,
    meanwhile,
    operation,
    repeatable,
    resumable,
)

IDLE_MS = 300
CROWD = 110  # more than the default of `max_running`


def first_release(model):
    model.keys = list(FIRST_KEYS)
    model.services = {name: Service(model.unique("v")) for name in SERVICES}
    yield Step(call("in_turn", *(call("apply_service", *each) for each in model.services.items())))


def outcomes_of(name):
    """A rollback does not wake keys that have local files, so it may find none to try."""
    return ("succeeded", "not_tried") if name == NOTES else "succeeded"


def deploy_service(model, name, **fields):
    fields.setdefault("has_source", False)
    model.services[name] = model.services[name]._replace(version=model.unique("v"), **fields)
    return repeatable(call("apply_service", name, model.services[name]))


@operation(Kind.KEYS)
def at_night(model, dice):
    """Nobody uses a key, so all are asleep."""
    model.is_night = True
    yield Step(call("pause", 0), None)
    yield from meanwhile(model, dice, EVERYTHING)
    model.is_night = False
    yield Step(call("pause", 0), None)


# ---------------------------------------------------------------- releases


@operation(Kind.KEYS)
def release_a_service(model, dice):
    name = dice.choice(SERVICES)
    earlier = model.services[name]
    yield deploy_service(model, name, idle_ms=model.idle_ms, is_hurried=dice.random() < 0.7)
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.4)
    if dice.random() < 0.5:
        model.services[name] = earlier
        yield resumable(call("rollback", name), outcomes_of(name), reports=["release_writes_kept"])


@operation(Kind.KEYS)
def with_light_sleep(model, dice):
    """Workers fall asleep between requests."""
    for name in SERVICES:
        yield deploy_service(model, name, idle_ms=IDLE_MS, is_hurried=True)
    yield Step(call("pause", 3), None)
    yield from meanwhile(model, dice, EVERYTHING, 2)
    for name in SERVICES:
        yield deploy_service(model, name, idle_ms=model.idle_ms)


@operation(Kind.KEYS)
def broken_release_of_a_service(model, dice):
    """If all keys with local files are asleep, the temporary key finds the fault."""
    name = dice.choice(SERVICES)
    version = "crashes-at-start" if name == COUNTER else model.unique("crash")
    broken = model.services[name]._replace(version=version, is_hurried=False)
    yield Step(call("apply_service", name, broken), "rolled_back", may_fail=[name])


@operation(Kind.KEYS)
def release_that_botches_the_states(model, dice):
    """The new version stores a wrong state when it starts, and then crashes. Nobody calls it,
    because a key that has been given a call keeps that state."""
    broken = model.services[COUNTER]._replace(version="botches-the-conversion", is_hurried=False)
    action = call("apply_service", COUNTER, broken)
    yield Step(action, "rolled_back", may_fail=[COUNTER], avoids=[COUNTER])


@operation(Kind.KEYS)
def release_a_directory(model, dice):
    can_download = "low disk" not in model.faults.values()
    yield deploy_service(model, dice.choice(SERVICES), has_source=can_download, is_hurried=True)


@operation(Kind.KEYS, "artifact push", "artifact rm")
def release_an_artifact(model, dice):
    used, unused = model.unique("build"), model.unique("build")
    yield Step(call("in_turn", call("push", used), call("push", unused)))
    used, unused = (hashlib.sha256(text.encode()).hexdigest() for text in (used, unused))
    if "low disk" in model.faults.values():  # that node downloads nothing
        yield Step(brood("artifact rm", used, unused))
        return
    yield deploy_service(model, dice.choice(SERVICES), artifact=used, is_hurried=True)
    yield Step(brood("artifact rm", unused))
    yield Step(brood("artifact rm", used), "refused")


@operation(Kind.KEYS)
def release_an_image(model, dice):
    """The keys keep their files, although these appear at another path."""
    if model.faults:  # a push needs its servers, and a download needs room
        return
    name = dice.choice([each for each in SERVICES if each != COUNTER])
    image = yield call("push_image")
    yield deploy_service(model, name, image=image, is_hurried=True)
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.5)
    yield deploy_service(model, name, image=None)


# ---------------------------------------------------------------- whole services


def choose_stoppable(model, dice, names):
    """A key with local files is held on a lost node, so nobody can tell that it has stopped."""
    name = dice.choice(names)
    return DRAFTS if name == NOTES and "lost" in model.vacant.values() else name


@operation(Kind.KEYS)
def restart_a_service(model, dice):
    yield resumable(call("control", "restart", choose_stoppable(model, dice, SERVICES)))


@operation(Kind.KEYS)
def stop_a_service(model, dice):
    name = choose_stoppable(model, dice, SERVICES)
    model.stopped.add(name)
    yield repeatable(call("control", "stop", name))
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.5)
    model.stopped.remove(name)
    yield repeatable(call("control", "start", name))


def remove_and_restore(model, dice, name):
    service = model.services.pop(name)
    yield Step(call("remove", name))
    model.services[name] = service
    if dice.random() < 0.5:
        yield resumable(call("rollback", name), outcomes_of(name))
    else:
        yield repeatable(call("apply_service", name, service))


@operation(Kind.KEYS)
def remove_and_restore_a_notebook(model, dice):
    yield from remove_and_restore(model, dice, choose_stoppable(model, dice, (NOTES, *SAVED)))


@operation(Kind.KEYS)
def remove_and_restore_the_counters(model, dice):
    yield from remove_and_restore(model, dice, COUNTER)


# ---------------------------------------------------------------- single keys


def delete(model, targets, *options):
    """Returns the step that deletes these keys of one service."""
    model.keys = [key for key in model.keys if key not in targets]
    command = brood("rm", *options, *map(str, targets))
    return Step(command, discards=list(map(str, targets)))


@operation(Kind.KEYS, "start", "rm", "node data rm")
def create_and_delete_a_key(model, dice):
    target = Target(NOTES, model.unique(dice.choice(("sleeper", "user"))))
    model.keys.append(target)
    yield Step(brood("start", str(target)))
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.5)
    yield delete(model, [target], "--purge")
    yield Step(call("delete_unused_data"), None)


@operation(Kind.KEYS, "start", "rm", "rollback")
def remove_a_key_by_mistake(model, dice):
    target = Target(dice.choice((NOTES, *SAVED, COUNTER)), model.unique("sleeper"))
    model.keys.append(target)
    yield Step(brood("start", str(target)))
    yield delete(model, [target])
    model.keys.append(target)
    yield Step(brood("rollback", str(target)))
    yield delete(model, [target], "--purge")
    yield Step(call("delete_unused_data"), None)


@operation(Kind.KEYS, "restart", "stop")
def restart_and_stop_a_key(model, dice):
    """Its next request wakes it, so nobody may notice."""
    target = Target(COUNTER, "busy")
    yield Step(brood("restart", str(target)))
    yield Step(brood("stop", str(target)), avoids=[str(target)])


@operation(Kind.KEYS, "exec")
def exec_in_a_sleeping_key(model, dice):
    target = Target(dice.choice(SAVED), "sleeper1")
    command = brood("exec", str(target), "--", "printenv", "BROOD_KEY")
    yield Step(call("expect_output", command, target.key), avoids=[str(target)])


@operation(Kind.KEYS, "state set", "state rm")
def replace_a_state(model, dice):
    for count in dice.randrange(1000), None:
        target = Target(COUNTER, dice.choice(("busy", "sleeper1")))
        yield Step(call("set_count", target, count), avoids=[str(target)])


@operation(Kind.KEYS, "child send")
def send_a_message(model, dice):
    yield Step(call("send_message"))


def set_a_message_aside(model, dice):
    """The key goes on serving its visitors, and later messages wait behind that one."""
    model.has_set_aside = True
    yield Step(call("pay_broken_payee"), None, may_fail=[str(PAYEE)])
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.7)
    yield Step(call("repair_payee"), None)
    model.has_set_aside = False


@operation(Kind.KEYS, "child inbox")
def retry_a_message_that_has_crashed_its_key(model, dice):
    yield from set_a_message_aside(model, dice)
    yield Step(brood("child inbox", COUNTER, "--retry=all"))


@operation(Kind.KEYS)
def release_for_a_message_that_has_crashed_its_key(model, dice):
    yield from set_a_message_aside(model, dice)
    yield deploy_service(model, COUNTER, is_hurried=True)


@operation(Kind.KEYS | Kind.CRASH)
def crash_of_workers(model, dice):
    """Only the requests for these keys may fail."""
    targets = dice.sample([key for key in model.keys if key.key in ("busy", "lazy")], 2)
    yield fault(call("pause", 1), call("kill_workers", targets), may_fail=list(map(str, targets)))


@operation(Kind.ALONE, is_long=True)
def crowd_of_users(model, dice):
    targets = [Target(NOTES, model.unique("guest")) for _ in range(CROWD)]
    action = call("in_turn", call("visit_crowd", targets), call("delete_crowd", targets))
    yield Step(action, discards=list(map(str, targets)))


# ---------------------------------------------------------------- alarms


def remind(model, dice, count):
    # Programs have the real time, so after `stay_off_for_weeks` an alarm is late when it is set.
    yield Step(call("remind", count), reports=["wakeups_overdue"] * bool(model.days_off))
    yield from meanwhile(model, dice, Kind.CRASH | Kind.OUTAGE | Kind.DRAIN, 0.7)
    yield Step(call("await_reminders"), None)


@operation(Kind.KEYS | Kind.ALARMS, "call")
def one_reminder(model, dice):
    yield from remind(model, dice, 1)


@operation(Kind.KEYS | Kind.ALARMS)
def reminders_for_the_same_time(model, dice):
    yield from remind(model, dice, 2)
