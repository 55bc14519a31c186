#include "raft_fsm/rollout/release_downloads.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/parameters.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/downloads.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/step_index.h"

/* Loops over the changes of an active rollout that have asked the nodes. */
#define EACH_DOWNLOADING(each, rollout)                                                            \
    EACH_POINTER (struct change, each, rollout_canary_changes(rollout))                            \
        if (each->download != NULL)

bool change_is_downloading(const struct change *change)
{
    return change->download != NULL && change->download->n_awaited > 0;
}

bool change_download_has_failed(const struct change *change)
{
    return change->download != NULL && change->download->has_failed;
}

bool downloads_have_failed(const struct rollout *rollout)
{
    EACH_DOWNLOADING (change, rollout) {
        if (change->download->has_failed) return true;
    }
    return false;
}

/* ---------------------------------------------------------------- asking */

static bool can_respond(const struct node_record *node, const Brood__ChildSpec *spec)
{
    return node != NULL && state_node_refuses(node, spec, NULL) == NULL;
}

/* Whether the nodes may lack the target's files, or have not been able to install them. */
static bool has_new_files(const struct change *change)
{
    if (change->was_unproven || !revision_is_downloaded_ahead(change->from)) return true;
    message_autofree Brood__ChildSpec *before = spec_unpack(change->from->spec);
    message_autofree Brood__ChildSpec *after = spec_unpack(change->to->spec);
    parameters_bind_artifacts(before, PARAMETERS_NONE);
    parameters_bind_artifacts(after, PARAMETERS_NONE);
    g_auto(GStrv) has = spec_folders(before), needs = spec_folders(after);
    return !g_strv_equal((const char *const *)has, (const char *const *)needs);
}

static void ask_nodes(struct state *state, struct change *change)
{
    message_free(change->download);
    change->download = message_new(&brood__download_progress__descriptor);
    change->download->index = state->downloads_index = state->index;
    message_autofree Brood__ChildSpec *spec = spec_unpack(change->to->spec);
    EACH_NODE (node, state, NULL)
        if (can_respond(node, spec))
            MESSAGE_APPEND(change->download, awaited, g_strdup(node->name));
}

void downloads_begin(struct state *state, struct rollout *draft)
{
    if (!rollout_deploys(draft)) return;
    EACH_IN (struct change, change, draft->changes, draft->change_count) {
        if (change->unchanged || !revision_is_downloaded_ahead(change->to)) continue;
        g_autoptr(GPtrArray) sets = spec_download_sets(change->to->spec);
        if (sets->len > 0 && has_new_files(change)) ask_nodes(state, change);
    }
}

void downloads_retry(struct state *state, struct rollout *rollout)
{
    EACH_DOWNLOADING (change, rollout) {
        if (change->download->has_failed) ask_nodes(state, change);
    }
}

/* ------------------------------------------------------------- responses */

static void stop_awaiting(Brood__DownloadProgress *progress, size_t position)
{
    g_free(progress->awaited[position]);
    progress->n_awaited -= 1;
    progress->awaited[position] = progress->awaited[progress->n_awaited];
}

/* An error says more about the files than a node that does not respond. */
static void miss_node(Brood__DownloadProgress *progress, size_t position, const char *why,
                      bool is_error)
{
    if (progress->problem == NULL || (is_error && !progress->has_error)) {
        g_free(progress->problem);
        progress->problem = g_strdup_printf("node '%s': %s", progress->awaited[position], why);
    }
    progress->has_error |= is_error;
    progress->missed += 1;
    stop_awaiting(progress, position);
}

bool downloads_apply_result(struct state *state, const char *node,
                            const Brood__DownloadResult *result)
{
    const struct change *found =
        result->workload != NULL ? state_change_in(state, LAYER_RELEASE, result->workload) : NULL;
    if (found == NULL || found->download == NULL || found->download->index != result->index)
        return false;
    for (size_t i = 0; i < found->download->n_awaited; i++) {
        if (strcmp(found->download->awaited[i], node) != 0) continue;
        struct change *change = change_edit(state, found);
        if (result->error != NULL) {
            miss_node(change->download, i, result->error, true);
        } else {
            change->download->installed += 1;
            stop_awaiting(change->download, i);
        }
        change->rollout->progress_index = state->index;
        change->rollout->changed = true;
        return true;
    }
    return false;
}

static void record_failure(struct change *change)
{
    Brood__Rollout *head = change->rollout->head;
    Brood__FailingChild *failing = message_new(&brood__failing_child__descriptor);
    failing->name = g_strdup(change->name);
    failing->reason =
        g_strconcat("no node could install its files; ", change->download->problem, NULL);
    if (head->n_failing == LIMIT_FAILING) message_free(head->failing[--head->n_failing]);
    MESSAGE_APPEND(head, failing, failing);
    change->download->has_failed = true;
    change->rollout->changed = true;
}

/* One node that can respond is reason enough to wait, so the others are examined after it. */
static void drop_absent_nodes(const struct state *state, struct change *change)
{
    Brood__DownloadProgress *progress = change->download;
    message_autofree Brood__ChildSpec *spec = spec_unpack(change->to->spec);
    while (progress->n_awaited > 0) {
        const struct node_record *node = state_node(state, progress->awaited[0]);
        if (can_respond(node, spec)) return;
        miss_node(progress, 0, node != NULL ? state_node_refuses(node, spec, NULL) : "removed",
                  false);
        change->rollout->changed = true;
    }
}

void downloads_review(struct state *state, struct rollout *rollout)
{
    EACH_DOWNLOADING (change, rollout) {
        const Brood__DownloadProgress *progress = change->download;
        if (progress->n_awaited > 0) drop_absent_nodes(state, change);
        if (progress->n_awaited == 0 && progress->installed == 0 && progress->has_error &&
            !progress->has_failed)
            record_failure(change);
    }
}

void downloads_miss_deadline(struct rollout *rollout)
{
    EACH_DOWNLOADING (change, rollout) {
        rollout->changed |= change_is_downloading(change);
        while (change_is_downloading(change))
            miss_node(change->download, 0, "it has not finished within the deadline", true);
    }
}

void downloads_end(struct rollout *rollout)
{
    EACH_IN (struct change, change, rollout->changes, rollout->change_count)
        if (change->download != NULL) STRINGS_CLEAR(change->download, awaited);
}

void downloads_hold(const struct rollout *rollout, struct pacer_conclusion *conclusion)
{
    EACH_DOWNLOADING (change, rollout) {
        const Brood__DownloadProgress *progress = change->download;
        if (progress->n_awaited == 0) continue;
        conclusion->outcome = PACER_CONTINUES;
        if (conclusion->reason != NULL) return;
        size_t total = progress->n_awaited + progress->installed + progress->missed;
        conclusion->reason =
            g_strdup_printf("the files of '%s' are installed on %u of %zu nodes; waiting for '%s'",
                            change->name, progress->installed, total, progress->awaited[0]);
        conclusion->blocked_by = hash_string(HASH_INIT, conclusion->reason) | 1;
        return;
    }
}
