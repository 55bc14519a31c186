"""The dependency diagram in docs/internals/architecture.md, for check_arrows and check_layers. A
directory that is not in the diagram counts as part of its parent."""

import graphlib
import re

import tree

DRAWING = re.search(r"```arrows\n(.*?)```", tree.read("docs/internals/architecture.md"), re.S)[1]
ARROWS = set(re.findall(r"(\S+) ← (?=(\S+))", DRAWING))  # (used, user)
USES = {
    folder: {used for used, user in ARROWS if user == folder}
    for folder in DRAWING.replace("←", "").split()
}
REACHES = {}
for each in graphlib.TopologicalSorter(USES).static_order():  # raises on a cycle
    REACHES[each] = {each}.union(*(REACHES[used] for used in USES[each]))

WARDEN, RUNNER, UNPACK = (f"agent/helpers/{name}" for name in ("warden", "runner", "unpack"))
FEATURES = [folder for folder in USES if re.fullmatch(r"agent(/\w+)?", folder)]
# Individual modules that these directories may use without an arrow.
SHARED = {
    "lib/model/limits": (WARDEN, UNPACK, "lib/libbrood", "lib/pack"),  # only constants
    "lib/model/file_name": (WARDEN,),  # needs only libc
    f"{WARDEN}/protocol": (*FEATURES, RUNNER, "cli/commands"),
    f"{WARDEN}/kernel/spawn": ("agent/launch", RUNNER),  # a command starts as its child does
    f"{WARDEN}/kernel/notify_bind": ("agent/checks", RUNNER),
    # The agent makes namespaces in advance, and a runner makes those that it does not get.
    "agent/isolation/mount_tree": (RUNNER,),
    "agent/isolation/network_namespace": (RUNNER,),
    "agent/isolation/prepared_namespaces": (RUNNER,),
    "agent/isolation/system_root": (RUNNER,),
    "agent/isolation/node_flows": (RUNNER,),  # its relay shares the ports as the gateway does
    f"{WARDEN}/kernel/process_tag": FEATURES,
    f"{WARDEN}/kernel/node_memory": ("agent", "cli/commands"),  # placement counts what is enforced
    f"{WARDEN}/kernel/oom_kills": ("agent/usage",),  # both must read the same count
}


def folder_of(path):
    """The directory of the diagram that contains `path`, or None."""
    return max((folder for folder in USES if path.startswith(folder + "/")), key=len, default=None)


def may_use(path, other):
    """Whether the product's file `path` may use `other`. Each is a source or an object file."""
    user, used = folder_of(path), folder_of(other)
    if user in SHARED.get(other[:-2], ()):
        return True
    if user == RUNNER and used in FEATURES and "/decide/" not in other:
        return False  # it has no event loop, so it shares only the agent's pure rules
    return used in REACHES[user]
