#include "raft_fsm/commands/key_timers.h"
#include "lib/model/limits.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/awaited_keys.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/rollouts.h"

/* ------------------------------------------------- the next due key, or NULL */

static const struct key_record *due_expiry(const struct state *state, const struct key_table *table,
                                           uint64_t steady_ms)
{
    const struct key_record *key = key_table_first(table, KEYS_WITHOUT_ALARM);
    if (key == NULL || table->expire_ms == 0) return NULL;
    /* Nobody can use a key while its service is stopped or removed. */
    uint64_t unused_since_ms = MAX(key->used_ms, table->head->resumed_ms);
    if (unused_since_ms + table->expire_ms > steady_ms) return NULL;
    if (state_service(state, table->head->workload)->stopped) return NULL;
    /* The release that has set expire_ms may still be rolled back. After a recovery, the worker may
     * have been used on a node that has not reported yet. */
    bool must_wait =
        state_change(state, table->head->workload) != NULL || !state_has_adopted_files(state);
    return must_wait ? NULL : key;
}

static const struct key_record *due_receipts(const struct key_table *table, uint64_t steady_ms)
{
    const struct key_record *key = key_table_first(table, KEYS_WITH_RECEIPTS);
    bool has_too_many =
        table->receipt_bytes + table->children.receipt_bytes > LIMIT_SERVICE_RECEIPT_BYTES;
    uint64_t kept_ms = has_too_many ? LIMIT_SLEEPER_RECEIPT_MIN_MS : LIMIT_SLEEPER_RECEIPT_MS;
    return key != NULL && key->used_ms + kept_ms <= steady_ms ? key : NULL;
}

static bool is_deletion_old(const struct key_table *table, uint64_t steady_ms)
{
    const struct key_record *deleted = key_table_first_deleted(table);
    return deleted != NULL && deleted->used_ms + LIMIT_SLEEPER_RECEIPT_MIN_MS <= steady_ms;
}

/* The keys that a recovery has found are offered to their service once after each of its changes.
 * Returns their table while that is due. Its confirmed_index and sweep_after show the progress. */
static struct key_table *due_found_keys(const struct state *state, const struct key_table *table)
{
    const char *service = table->head->workload;
    struct key_table *found = removed_table(state, service, "", TABLE(FOUND_FILES));
    if (found == NULL || found->head->sweep_after != NULL) return found;
    return found->head->confirmed_index < state_service(state, service)->modify_index ? found
                                                                                      : NULL;
}

GPtrArray *key_timers_due(const struct state *state, uint64_t steady_ms, uint64_t date_ms)
{
    GPtrArray *services = g_ptr_array_new();
    EACH_TREE_VALUE (const struct key_table, table, state->keys->tables) {
        if (table->head->sweep_after != NULL || service_restore_is_due(table) ||
            sleeper_trial_is_due(state, table->head->workload) ||
            sleeper_due(state, table->head->workload, date_ms) != NULL ||
            due_expiry(state, table, steady_ms) != NULL || due_receipts(table, steady_ms) != NULL ||
            is_deletion_old(table, steady_ms) || due_found_keys(state, table) != NULL ||
            removed_key_due(state, table->head->workload, steady_ms) != NULL ||
            awaited_keys_are_due(state, table->head->workload, steady_ms, date_ms) ||
            worker_queue_is_due(state, table->head->workload, steady_ms))
            g_ptr_array_add(services, table->head->workload);
    }
    return services;
}

/* ---------------------------- timers: each handles one key, or returns false */

static bool wake_for_alarm(struct state *state, struct key_table *table)
{
    return sleeper_wake_if_due(state, table->head->workload);
}

static bool advance_awaited(struct state *state, struct key_table *table)
{
    return awaited_keys_run_timer(state, table->head->workload);
}

static bool advance_queue(struct state *state, struct key_table *table)
{
    return worker_queue_run_timer(state, table->head->workload);
}

static bool expire_key(struct state *state, struct key_table *table)
{
    const struct key_record *key = due_expiry(state, table, state->steady_ms);
    if (key == NULL) return false;
    removed_key_keep_earlier(state, key->name);
    sleeper_delete(state, key,
                   saved_files_has_versions(key->files)
                       ? "it was not used for on_demand.expire_ms; its saved files are deleted"
                       : "it was not used for on_demand.expire_ms");
    return true;
}

static bool drop_receipts(struct state *state, struct key_table *table)
{
    const struct key_record *key = due_receipts(table, state->steady_ms);
    if (key == NULL) return false;
    struct key_record *next = key_copy(key);
    stored_state_unref(next->stored);
    next->stored = stored_state_without_receipts(key->stored);
    key_table_put(table, next);
    return true;
}

static bool forget_deleted_key(struct state *state, struct key_table *table)
{
    if (!is_deletion_old(table, state->steady_ms)) return false;
    key_table_forget_first_deleted(table);
    return true;
}

static bool erase_removed_key(struct state *state, struct key_table *table)
{
    const struct key_record *key = removed_key_due(state, table->head->workload, state->steady_ms);
    if (key == NULL) return false;
    g_autofree char *name = g_strdup(key->name);
    removed_key_purge(state, name);
    return true;
}

static bool offer_found_key(struct state *state, struct key_table *table)
{
    struct key_table *found = due_found_keys(state, table);
    if (found == NULL) return false;
    if (found->head->sweep_after == NULL) found->head->confirmed_index = state->index;
    struct name_cursor cursor = name_set_after(found->keys, found->head->sweep_after);
    g_autofree char *name = g_strdup(name_cursor_next(&cursor));
    string_set(&found->head->sweep_after, name);
    if (name != NULL) key_admit_found(state, name);
    return true;
}

static bool free_discarded_state(struct state *state, struct key_table *table)
{
    (void)state;
    if (table->head->sweep_after == NULL) return false;
    struct name_cursor cursor = name_set_after(table->keys, table->head->sweep_after);
    const struct key_record *key = key_of_name(name_cursor_next(&cursor));
    string_set(&table->head->sweep_after, key != NULL ? key->name : NULL);
    if (key == NULL || key_table_stored(table, key) == key->stored) return true;
    struct key_record *next = key_copy(key);
    key_discard_state(state, next, table->head->discarded_index - 1);
    key_table_put(table, next);
    return true;
}

void apply_advance_keys(struct state *state, const Brood__AdvanceKeys *command,
                        struct apply_result *result)
{
    typedef bool (*key_timer)(struct state *state, struct key_table *table);
    static const key_timer timers[] = {
        sleeper_trial_advance, service_restore_advance, advance_awaited,
        wake_for_alarm,        advance_queue,           expire_key,
        drop_receipts,         forget_deleted_key,      free_discarded_state,
        offer_found_key,       erase_removed_key};
    struct key_table *table = state_key_table(state, command->service);
    if (table == NULL) return; /* it has been removed since */
    for (size_t i = 0; i < G_N_ELEMENTS(timers); i++) {
        for (unsigned count = 0; count < KEY_TIMERS_BATCH; count++) {
            if (!timers[i](state, table)) break;
            result->changed = true;
        }
    }
}
