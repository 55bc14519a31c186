"""Operations on the versions of saved files."""

from tests.system.product.model import LEDGERS, SAVED, Step, Target, call
from tests.system.product.operations import keys
from tests.system.product.operations.dice import BYSTANDERS, Kind, meanwhile, operation

# These have saved all their notes when a step begins. One of each service is asleep.
QUICKLY_SAVED = [Target(LEDGERS, "busy"), *(Target(name, "sleeper1") for name in SAVED)]
SAVES = 40  # enough for a merge


def new_key(model, dice):
    target = Target(dice.choice(SAVED), model.unique(dice.choice(("sleeper", "user"))))
    model.keys.append(target)
    return target


@operation(Kind.KEYS, "files ls", "files restore")
def restore_a_version(model, dice):
    target = dice.choice(QUICKLY_SAVED)
    yield Step(call("restore_version", target, dice.random()), avoids=[str(target)])
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.5)


@operation(Kind.ALONE, "files restore")
def restore_to_a_time_and_undo_that(model, dice):
    target = Target(LEDGERS, "busy")
    yield Step(call("restore_to_now_and_undo", target), avoids=[str(target)])


@operation(Kind.KEYS, "files cp")
def copy_a_key(model, dice):
    """Afterwards the two are independent, and a second copy must not overwrite anything."""
    source, target = dice.choice(QUICKLY_SAVED), new_key(model, dice)
    yield Step(call("copy_key", source, target), "stored", avoids=[str(source)])
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.5)
    yield Step(call("copy_key", source, target), "refused", avoids=[str(source)])
    yield keys.delete(model, [target])


@operation(Kind.KEYS, "files get", "files put")
def download_and_upload(model, dice):
    """The archive first creates a key, and later replaces what that key has written."""
    source, file = Target(LEDGERS, "busy"), model.unique("archive") + ".tar.zst"
    target = new_key(model, dice)
    yield Step(call("in_turn", call("download", source, file), call("upload", target, file)))
    yield from meanwhile(model, dice, BYSTANDERS & ~Kind.KEYS, 0.5)
    replacement = call(
        "in_turn", call("await_save", target), call("upload", target, file, "--replace")
    )
    yield Step(replacement, avoids=[str(target)])
    yield keys.delete(model, [target])


@operation(Kind.KEYS, "cp")
def copy_a_file_in_and_out(model, dice):
    """The key's visitors continue meanwhile, and lose no note."""
    yield Step(call("copy_file", dice.choice(QUICKLY_SAVED), dice.randrange(1, 1000)))


@operation(Kind.ALONE)
def write_much_and_delete(model, dice):
    """A purged key leaves nothing behind, however long its chain was."""
    target, term = Target(LEDGERS, model.unique("sleeper")), (yield call("term"))
    model.keys.append(target)
    yield Step(call("write_notes", target, SAVES), None)
    yield keys.delete(model, [target], "--purge")
    yield Step(call("await_collection", target, term), None)
