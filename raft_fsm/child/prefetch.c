#include "raft_fsm/child/prefetch.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

/* Whether `after` needs a directory that `before` has not brought to the node. */
static bool needs_other_folder(const Brood__ChildSpec *before, const Brood__ChildSpec *after)
{
    g_auto(GStrv) has = spec_folders(before);
    g_auto(GStrv) needs = spec_folders(after);
    for (char **folder = needs; *folder != NULL; folder++)
        if (!g_strv_contains((const char *const *)has, *folder)) return true;
    return false;
}

void prefetch_review(struct state *state, struct child_record *next, const struct child_record *old,
                     const Brood__ChildSpec *before, const Brood__ChildSpec *after)
{
    struct prefetch prefetch = {.outgoing = child_assigned_spec(old),
                                .index = state->index,
                                .release = child_assigned_release(old)};
    if (child_is_left_to_finish(old)) {
        child_set_prefetch(next, spec_needs_restart(before, after) ? &prefetch : NULL);
        child_settle(state, next);
        return;
    }
    if (old->prefetch == NULL && (old->pid == 0 || old->want_down || !spec_has_downloads(after)))
        return;
    if (node_is_too_old(state_node(state, old->node), next->spec->level)) return; /* it leaves */
    child_set_prefetch(next, needs_other_folder(before, after) ? &prefetch : NULL);
    /* In case it is rolled back to the running spec. */
    next->has_run = next->has_run || next->pid != 0;
    child_settle(state, next);
}

bool prefetch_has_changes(const struct child_record *child, const Brood__ChildStatus *status)
{
    const struct prefetch *prefetch = child->prefetch;
    return prefetch != NULL && !spec_is_job(prefetch->outgoing) && !prefetch->done &&
           status->fetched == prefetch->index &&
           (status->fetch_error == NULL || g_strcmp0(status->fetch_error, prefetch->error) != 0);
}

/* A prefetch that a rollout left unfinished waits for the next rollout. Nothing paces it
 * meanwhile, so all replicas would restart at once when the source becomes available again. */
static bool waits_for_rollout(const struct state *state, const struct child_record *child)
{
    return state_step(state, child->name) != NULL || child->paced;
}

void prefetch_apply_status(struct state *state, struct child_record *next,
                           const Brood__ChildStatus *status)
{
    if (!prefetch_has_changes(next, status)) return;
    /* A child on a full node goes on to stop, and fetches where it is placed next. */
    Brood__Machine__Condition condition = state_node(state, next->node)->condition;
    bool leaves = (condition == MACHINE(LOW_SPACE) || condition == MACHINE(LOW_INODES)) &&
                  child_fits_healthy_node(state, state_child(state, next->name));
    const char *error = leaves ? NULL : status->fetch_error;
    if (error == NULL && !waits_for_rollout(state, next)) {
        child_plan_stop(state, next, STOP_FOR(RELEASE), REASON_UPDATED);
        return;
    }
    string_set(&next->prefetch->error, error);
    next->prefetch->done = error == NULL;
    child_settle(state, next);
    if (error != NULL) state_record_child(state, next, "fetch_failed", error);
}

bool prefetch_has_failed(const struct child_record *child)
{
    return child->prefetch != NULL && child->prefetch->error != NULL;
}

void prefetch_retry(struct state *state, const struct child_record *child)
{
    struct child_record *next = child_copy(child);
    next->prefetch->index = next->wanted_index = state->index;
    string_set(&next->prefetch->error, NULL);
    next->prefetch->done = false;
    child_settle(state, next);
    child_store(state, next, "state");
}

char *prefetch_reason(const struct child_record *child)
{
    const char *error = child->prefetch->error;
    const char *why;
    if (spec_is_job(child->prefetch->outgoing)) why = "until it has finished";
    else if (error != NULL) why = "because the new artifacts cannot be fetched: ";
    else if (child->prefetch->done) why = "until the rollout replaces it";
    else why = "while the new artifacts are fetched";
    return g_strdup_printf("the previous spec keeps running %s%s", why, error != NULL ? error : "");
}

void child_keep_folder(struct child_record *next, const Brood__ChildSpec *before)
{
    bool ran_well = next->has_run && next->failure == BROOD__CHILD_STATUS__FAILURE__NONE &&
                    (next->node == NULL || next->ready);
    if (!ran_well || !spec_has_downloads(before)) return;
    message_autofree Brood__ChildSpec *bound = message_copy(&before->base);
    parameters_bind_artifacts(bound, PARAMETERS_OF(next->rare));
    g_auto(GStrv) folders = spec_folders(bound);
    char *kept[2 * LIMIT_KEPT_FOLDERS]; /* an image has a directory of its own */
    size_t count = g_strv_length(folders), most = count * LIMIT_KEPT_FOLDERS;
    memcpy(kept, folders, count * sizeof kept[0]);
    for (size_t i = 0; i < next->rare->n_kept_folders && count < most; i++)
        if (!g_strv_contains((const char *const *)folders, next->rare->kept_folders[i]))
            kept[count++] = next->rare->kept_folders[i];
    STRINGS_SET(next->rare, kept_folders, kept, count);
}
