#include "controlplane/decide/release_data.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/records.h"
#include <inttypes.h>

#define RELEASES_MAX 10

/* Such as "3 keys of notes have", for g_free. */
static char *subject_of(const struct workload *workload, uint32_t count)
{
    if (workload->wanted->count == COUNT_SINGLE) return g_strdup_printf("%s has", workload->name);
    const char *noun = workload->wanted->count == COUNT_ON_DEMAND ? "key" : "replica";
    return g_strdup_printf("%u %s%s of %s %s", count, noun, count == 1 ? "" : "s", workload->name,
                           count == 1 ? "has" : "have");
}

static void add_message(Brood__ReleaseData *data, const struct workload *workload, uint32_t count,
                        const char *predicate, enum advice_code code, uint64_t argument)
{
    int32_t kind = workload->wanted->count;
    const char *target =
        kind == COUNT_SINGLE || kind == COUNT_ON_DEMAND ? workload->name : "REPLICA";
    g_autofree char *subject = subject_of(workload, count);
    g_autofree char *fact = g_strdup_printf("%s %s release %u", subject, predicate, data->release);
    g_autofree char *number = g_strdup_printf("%" PRIu64, argument);
    MESSAGE_APPEND(data, messages, advice_append(fact, code, target, number));
}

static void add_entry(GPtrArray *all, const struct workload *workload,
                      const struct release_entry *entry, bool is_withdrawn)
{
    uint32_t kept = is_withdrawn ? entry->kept : 0;
    if (kept + entry->restored == 0 || all->len == RELEASES_MAX) return;
    Brood__ReleaseData *data = message_new(&brood__release_data__descriptor);
    data->workload = g_strdup(workload->name);
    data->release = entry->release;
    data->restored = entry->restored;
    data->undo = entry->rollout;
    data->kept = kept;
    if (entry->restored > 0)
        add_message(data, workload, entry->restored, "been put back to the data from before",
                    ADVICE_UNDO_RESTORE, entry->rollout);
    if (kept > 0)
        add_message(data, workload, kept, "kept any data that was written by",
                    ADVICE_RESTORE_BEFORE_RELEASE, entry->release);
    g_ptr_array_add(all, data);
}

/* Whether `entry` is among those from which `own`, the rollout's entry, has led away. */
static bool is_left(const struct state *state, const struct rollout *rollout,
                    const struct release_entry *own, const struct release_entry *entry)
{
    bool has_other_spec = !spec_equal(entry_spec(entry), entry_spec(own));
    const struct rollout *earlier = state_rollout(state, entry->rollout);
    if (earlier != NULL && earlier->successor == rollout->head->create_index)
        return has_other_spec || entry->new_secrets;
    return rollout_is_rollback(rollout) && has_other_spec;
}

GPtrArray *rollout_release_data(const struct state *state, const struct rollout *rollout,
                                const char *workload_name)
{
    GPtrArray *all = g_ptr_array_new_with_free_func(message_free);
    rollout = rollout_rollback(state, rollout) ?: rollout;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (workload_name != NULL && !g_str_equal(change->name, workload_name)) continue;
        const struct workload *workload = state_workload(state, change->name);
        const struct application *application =
            workload != NULL ? state_application_of(state, change->name) : NULL;
        if (application == NULL) continue;
        g_autoptr(GPtrArray) entries = workload_entries(application, change->name);
        const struct release_entry *own = NULL;
        EACH_POINTER (const struct release_entry, entry, entries) {
            if (own != NULL && !is_left(state, rollout, own, entry)) break;
            if (entry->rollout == rollout->head->create_index) own = entry;
            if (own != NULL) add_entry(all, workload, entry, entry != own);
        }
    }
    return all;
}
