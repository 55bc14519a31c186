/* restore_verdict.c — the outcome of a restore, whose id is the index of its request. */
#include "controlplane/decide/verdict/evaluation.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/versions.h"
#include <inttypes.h>

static void evaluate_keys(struct evaluation *evaluation, const Brood__Restore *restore)
{
    const char *name = evaluation->expected->name;
    uint32_t found = restore->restored + restore->unchanged;
    if (restore->id > evaluation->expected->since)
        evaluation_find(evaluation, OUTCOME(SUPERSEDED), 0,
                        "restore %" PRIu64 " of %s has followed this one", restore->id, name);
    else if (restore_is_running(restore))
        evaluation_find(
            evaluation, OUTCOME(PENDING), 0, "%u of %u keys are done, and %u are being stopped",
            found + restore->skipped + restore->failed, restore->total, restore->waiting);
    else if (restore->failed > 0)
        evaluation_find(evaluation, OUTCOME(FAILED), 0,
                        "%u of the keys of %s could not be restored: %s", restore->failed, name,
                        restore->error);
    else if (found == 0)
        evaluation_find(evaluation, OUTCOME(NOT_FOUND), 0, "no key of %s has such a version", name);
}

void evaluate_restore(struct evaluation *evaluation)
{
    const struct expectation *expected = evaluation->expected;
    const Brood__Restore *restore = state_service_restore(evaluation->state, expected->name);
    if (restore != NULL) {
        evaluate_keys(evaluation, restore);
        return;
    }
    g_autoptr(child_scope) child = state_child_or_sleeper(evaluation->state, expected->name);
    const Brood__PendingRestore *pending = child != NULL ? child->rare->restore : NULL;
    if (child == NULL || child->removing || child->create_index > expected->since)
        evaluation_find(evaluation, OUTCOME(NOT_FOUND), 0, "'%s' was removed, or does not exist",
                        expected->name);
    else if (pending != NULL && pending->error != NULL && pending->id == expected->since)
        evaluation_find(evaluation, OUTCOME(FAILED), 0, "%s", pending->error);
    else if (MAX(pending != NULL ? pending->id : 0, saved_files_past(child->files).last_request) >
             expected->since)
        evaluation_find(evaluation, OUTCOME(SUPERSEDED), 0,
                        "another request replaced the data of %s while this one was waiting",
                        child->name);
    else if (child_awaits_restore(child))
        evaluation_find(evaluation, OUTCOME(PENDING), 0, "%s is being stopped: %s", child->name,
                        child->reason);
    else if (child->desired != BROOD__DESIRED__DESIRED_STOPPED &&
             (child->epoch > expected->since || child_wants_to_run(child)))
        evaluate_child(evaluation, child, GOAL_RUNNING);
}
