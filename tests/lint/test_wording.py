"""No decision of the servers reads a text for people, because a release may reword it.

tests/unit/raft_fsm/test_wording.c checks the same by rewording the texts in a running state.
"""

import re

import pytest

from tests.lint import tree

TEXT = r"\b(\w*(reason|error|failure|warning|incident)|given_up|misplaced|REASON_\w+)\b(?![-.(])"
EQUALITY = r"strcmp|g_strcmp0|g_str_equal"
SEARCH = r"strn(case)?cmp|g_str_has_(pre|suf)fix|str(case)?str|g_strrstr|strr?chr|g_strv_contains"
ARGUMENTS = r"\(((?:[^()]|\((?:[^()]|\([^()]*\))*\))*)\)"

# These only find out whether a stored text must be replaced by a newer one.
REPLACEMENTS = {
    "controlplane/decide/reconciler.c": ["child->reason, reason"],
    "raft_fsm/child/assignment.c": [
        "status->reload_error, child->assigned->reload_error",
        'child->reported_reason, status->reason != NULL ? status->reason : ""',
        "child->assigned->last_failure, status->last_failure",
    ],
    "raft_fsm/child/file_copies.c": [
        "save_error, child->rare->save_error",
        "restore_error, child->rare->restore_error",
    ],
    "raft_fsm/child/prefetch.c": ["status->fetch_error, prefetch->error"],
    "raft_fsm/commands/assignments.c": ["child->reason, item->reason"],
    "raft_fsm/commands/cluster.c": ["next.key_file_error, report->key_file_error"],
    "raft_fsm/commands/files.c": ["error, owner->copy.error"],
    "raft_fsm/store/data_locations.c": [
        "storage_warning(child, status), child->assigned->storage_warning"
    ],
}
# This groups equal texts while it composes another.
GROUPINGS = {"controlplane/decide/scheduler.c": ["a->refusal.reason, b->refusal.reason"]}


def readings(source):
    """The places that look at a text for people, other than to see whether it is empty."""
    for call in re.finditer(rf"\b(?:{EQUALITY}|{SEARCH}){ARGUMENTS}", source):
        arguments = " ".join(call[call.lastindex].split())
        if re.search(TEXT, arguments) and not re.fullmatch(r'[\w>.-]+, ""', arguments):
            is_equality = re.match(EQUALITY, call[0])
            yield arguments if is_equality else call[0]
    for index in re.finditer(rf"{TEXT}\[\w+\] [=!]= '[^\\]'", source):
        yield index[0]


def test_no_decision_reads_a_text_for_people():
    found = {}
    for path in tree.paths(".c", ".h"):
        if path.startswith(("raft_fsm/", "controlplane/decide/")):
            found[path] = list(readings(tree.read(path)))
    assert {path: places for path, places in found.items() if places} == REPLACEMENTS | GROUPINGS


@pytest.mark.parametrize(
    "code",
    [
        'g_str_has_prefix(rare->incident, "\'")',
        "g_str_equal(rare->incident, text)",
        "strcmp(shown(child), REASON_STOPPED)",
        'strstr(status->stop_error, "killed")',
        "child->reason[0] == 'w'",
    ],
)
def test_a_reading_is_found(code):
    assert list(readings(code))
