#include "raft_fsm/store/blobs.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/spec/artifact.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/state_internal.h"

const Brood__Blob *state_blob(const struct state *state, const char *sum)
{
    return g_tree_lookup(state->blobs->records, sum);
}

const Brood__Blob *state_next_blob(const struct state *state, const char *after)
{
    GTreeNode *at = g_tree_upper_bound(state->blobs->records, after != NULL ? after : "");
    return at != NULL ? g_tree_node_value(at) : NULL;
}

bool state_uses_blob(const struct state *state, const char *sum)
{
    return g_hash_table_contains(state->blobs->uses, sum) || sleepers_use_blob(state, sum);
}

uint64_t state_blob_bytes(const struct state *state)
{
    return state->blobs->bytes;
}

struct blobs *blobs_new(void)
{
    struct blobs *blobs = g_new0(struct blobs, 1);
    blobs->records = g_tree_new_full(compare_keys, NULL, NULL, message_free);
    blobs->uses = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    return blobs;
}

void blobs_free(struct blobs *blobs)
{
    g_tree_unref(blobs->records);
    g_hash_table_unref(blobs->uses);
    g_free(blobs);
}

void blobs_insert(struct blobs *blobs, const Brood__Blob *blob)
{
    Brood__Blob *copy = message_copy(&blob->base);
    blobs_remove(blobs, copy->sha256);
    g_tree_insert(blobs->records, copy->sha256, copy);
    blobs->bytes += copy->size_bytes;
}

void blobs_remove(struct blobs *blobs, const char *sum)
{
    const Brood__Blob *blob = g_tree_lookup(blobs->records, sum);
    if (blob == NULL) return;
    blobs->bytes -= blob->size_bytes;
    g_tree_remove(blobs->records, sum);
}

void blobs_count_parameters(GHashTable *uses, struct parameters parameters, int change)
{
    for (size_t i = 0; i < parameters.count; i++) {
        const char *value = parameters.entries[i]->value;
        if (sha256_is_valid(value)) count_in(uses, g_strdup(value), change > 0);
    }
}

void blobs_count_spec(struct blobs *blobs, const struct spec *spec, int change)
{
    for (char **sum = spec != NULL ? spec->rare->blobs : NULL; sum != NULL && *sum != NULL; sum++)
        count_in(blobs->uses, g_strdup(*sum), change > 0);
}

static void count_child(struct blobs *blobs, const struct child_record *child, int change)
{
    if (child == NULL) return;
    blobs_count_spec(blobs, child->spec, change);
    blobs_count_spec(blobs, child_assigned_spec(child), change);
    blobs_count_parameters(blobs->uses, PARAMETERS_OF(child->rare), change);
}

void blobs_record_child(struct blobs *blobs, const struct child_record *old,
                        const struct child_record *next)
{
    if (old != NULL && next != NULL && old->spec == next->spec &&
        child_assigned_spec(old) == child_assigned_spec(next) &&
        old->rare->n_parameters + next->rare->n_parameters == 0)
        return;
    count_child(blobs, next, 1);
    count_child(blobs, old, -1);
}

void blobs_count_rollout(struct blobs *blobs, const struct rollout *rollout, int change)
{
    for (size_t i = 0; i < rollout->change_count; i++) {
        blobs_count_spec(blobs, revision_spec(rollout->changes[i].to), change);
        blobs_count_spec(blobs, revision_spec(rollout->changes[i].from), change);
    }
}

const char *blobs_check_invariants(const struct state *state)
{
    struct blobs *again = blobs_new();
    EACH_CHILD (child, walk_children(state, NULL))
        count_child(again, child, 1);
    EACH_WORKLOAD (workload, walk_workloads(state, NULL))
        blobs_count_spec(again, workload->wanted->spec, 1);
    EACH_ACTIVE_ROLLOUT (rollout, state)
        blobs_count_rollout(again, rollout, 1);
    EACH_APPLICATION(application, state, NULL)
    EACH_REPEATED (const struct release_entry, entry, application, entries)
        blobs_count_spec(again, entry_spec(entry), 1);
    bool same = counts_equal(again->uses, state->blobs->uses);
    blobs_free(again);
    return same ? NULL : "a blob's reference count is wrong";
}
