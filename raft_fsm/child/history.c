#include "raft_fsm/child/history.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys_internal.h"
#include <inttypes.h>

/* ------------------------------------------------------------------ refusals */

bool restore_check_adopted(const struct state *state, const char *name, struct fault *fault)
{
    if (!state_has_adopted_files(state))
        fault_set(fault, FAULT_CONFLICT, "",
                  "files cannot be replaced until the recovered cluster has adopted all of them");
    else if (state_found_record(state, name) != NULL)
        fault_set(fault, FAULT_CONFLICT, "",
                  "'%s' has files from before the recovery, which it gets when it is created",
                  name);
    else return true;
    return fault_advise(fault, ADVICE_SEE_STATUS, NULL, NULL);
}

bool restore_refuse_unheld(const struct child_record *child, struct fault *fault)
{
    fault_set(fault, FAULT_CONFLICT, "/abandon_data",
              "the present data of '%s' cannot be kept: the versions that were replaced within the "
              "last day are too many, or would take more than twice limits.disk",
              child->name);
    return fault_advise(fault, ADVICE_ABANDON_DATA, NULL, NULL);
}

static bool check_saved(const struct child_record *child, struct fault *fault)
{
    if (!child->spec->saved || !child_has_unsaved_files(child)) return true;
    fault_set(fault, FAULT_CONFLICT, "/abandon_data", "'%s' has files on '%s' that are not saved",
              child->name, child_files_on(child));
    return fault_advise(fault, ADVICE_ABANDON_DATA, NULL, NULL);
}

/* --------------------------------------------------------------- one restore */

/* What a child has after a restore. */
struct restored {
    struct saved_files *files; /* NULL: it has those data already */
    struct stored_state *stored;
    bool has_other_files;
};

static void restored_clear(struct restored *restored)
{
    saved_files_unref(restored->files);
    stored_state_unref(restored->stored);
}
typedef struct restored restored_scope;
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(restored_scope, restored_clear)

struct stored_state *child_replaced_state(const struct state *state,
                                          const struct stored_state *stored, const char *text,
                                          uint64_t alarm_at_ms)
{
    const Brood__StoredState present = stored_state_message(stored);
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.text = (char *)text;
    if (alarm_at_ms != 0) MESSAGE_SET(&change, alarm_at, alarm_at_ms);
    g_autoptr(stored_state_scope) receipts = stored_state_without_data(stored);
    if (change.text == NULL && !change.has_alarm_at) return g_steal_pointer(&receipts);
    MESSAGE_SET(&change, from_reply, present.from_reply);
    MESSAGE_SET(&change, index, state->index);
    return stored_state_apply(receipts, &change);
}

static struct stored_state *restored_state(const struct state *state,
                                           const struct child_record *child,
                                           const struct version *version)
{
    const Brood__StoredState present = stored_state_message(child->stored);
    if (version->number == saved_files_current(child->files).number)
        return child_replaced_state(state, child->stored, present.text, present.alarm_at);
    g_autofree char *text = saved_files_state(child->files, version->number);
    return child_replaced_state(state, child->stored, text, version->alarm_at);
}

static bool prepare(const struct state *state, const struct child_record *child,
                    const struct version *version, uint64_t id, bool abandons_data,
                    struct restored *restored, struct fault *fault)
{
    const struct version current = saved_files_current(child->files);
    bool is_unsaved = child->spec->saved && child_has_unsaved_files(child);
    restored->stored = restored_state(state, child, version);
    restored->has_other_files = version->content_id != current.content_id || is_unsaved;
    if (!restored->has_other_files && stored_state_data_equal(child->stored, restored->stored))
        return true;
    if (restored->has_other_files && !child->spec->saved)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "the files of '%s' are not saved: set 'files: saved' in its spec",
                         child->name);
    if (!abandons_data && !check_saved(child, fault)) return false;
    if (!state_growth_check(state, child->spec, child->stored, restored->stored, fault))
        return false;
    const struct version_change change = {.origin = ORIGIN(RESTORE),
                                          .release = version->release,
                                          .files_number =
                                              current.files_number + restored->has_other_files,
                                          .content_id = version->content_id,
                                          .size_bytes = version->size_bytes,
                                          .held_ms = VERSION_HOLD_MS,
                                          .replaced_by = id};
    bool is_held;
    restored->files = child_replace_version(state, child, change, &is_held);
    return is_held || abandons_data || restore_refuse_unheld(child, fault);
}

bool child_restore(struct state *state, struct child_record *next, const struct version *version,
                   uint64_t id, bool abandons_data, struct fault *fault)
{
    g_auto(restored_scope) restored = {0};
    if (!prepare(state, next, version, id, abandons_data, &restored, fault)) return false;
    if (restored.files == NULL) return true;
    child_set_versions(state, next, g_steal_pointer(&restored.files));
    child_set_stored(next, g_steal_pointer(&restored.stored));
    if (restored.has_other_files) child_revoke_copy(next);
    g_clear_pointer(&next->rare->conflict_state, message_free);
    return true;
}

/* -------------------------------------------------------- choosing a version */

enum choice { CHOICE_FOUND, CHOICE_SKIPPED, CHOICE_GONE };

/* A new key of a removed one's name may belong to another user. */
static bool is_own(const struct child_record *child, const struct version *version)
{
    return version->number >= saved_files_past(child->files).first_number;
}

static enum choice choose_by_time(const struct child_record *child, const GArray *versions,
                                  uint64_t time_ms, struct version *found, struct fault *fault)
{
    EACH_ELEMENT (const struct version, version, versions) {
        if (!is_own(child, version)) break;
        *found = *version;
        if (version->saved_at <= time_ms) return CHOICE_FOUND;
    }
    if (found->number == 0 || time_ms < saved_files_past(child->files).first_at) {
        fault_set(fault, FAULT_NOT_FOUND, "/at", "'%s' had no data at that time", child->name);
        return CHOICE_SKIPPED;
    }
    char saved_at[25];
    json_format_time(found->saved_at, saved_at);
    fault_set(fault, FAULT_NOT_FOUND, "/at", "the oldest version of '%s' is %" PRIu64 ", of %s",
              child->name, found->number, saved_at);
    return CHOICE_GONE;
}

bool child_find_version_at(const struct child_record *child, uint64_t time_ms,
                           struct version *found, struct fault *fault)
{
    g_autoptr(GArray) versions = versions_list(child->files, child->stored, LIMIT_VERSIONS);
    *found = (struct version){0};
    return choose_by_time(child, versions, time_ms, found, fault) == CHOICE_FOUND;
}

static enum choice choose_by_release(const struct child_record *child, const GArray *versions,
                                     uint64_t release, struct version *found, struct fault *fault)
{
    EACH_ELEMENT (const struct version, version, versions) {
        if (!is_own(child, version)) break;
        *found = *version;
        if (version_is_checkpoint(child->files, version, release)) return CHOICE_FOUND;
    }
    bool was_first = release == saved_files_past(child->files).first_release;
    bool is_gone = !was_first && saved_files_ran_release(child->files, release);
    const char *why = was_first ? "it had no data before that release"
                      : is_gone ? "it is no longer kept"
                                : "that release has never had its data";
    fault_set(fault, FAULT_NOT_FOUND, "/before_release",
              "'%s' has no checkpoint of release %" PRIu64 ": %s", child->name, release, why);
    return is_gone ? CHOICE_GONE : CHOICE_SKIPPED;
}

/* A child may first have met the release's spec when only a secret changed. */
static enum choice choose_by_spec(const struct state *state, const struct child_record *child,
                                  const GArray *versions, uint64_t release, struct version *found,
                                  struct fault *fault)
{
    enum choice choice = choose_by_release(child, versions, release, found, fault);
    const struct workload *workload = state_workload_of(state, child);
    if (workload == NULL) return choice;
    uint64_t last = workload_last_release_like(state, workload, release);
    for (; choice == CHOICE_SKIPPED && release < last &&
           !saved_files_ran_release(child->files, release);
         release++)
        choice = choose_by_release(child, versions, release + 1, found, fault);
    return choice;
}

static enum choice choose_replaced(const struct child_record *child, const GArray *versions,
                                   uint64_t id, struct version *found, struct fault *fault)
{
    EACH_ELEMENT (const struct version, version, versions) {
        *found = *version;
        if (version->replaced_by == id) return CHOICE_FOUND;
    }
    bool is_gone = saved_files_past(child->files).last_request == id;
    fault_set(fault, FAULT_NOT_FOUND, "/undo",
              "'%s' %s version that restore %" PRIu64 " has replaced", child->name,
              is_gone ? "no longer has the" : "has no", id);
    return is_gone ? CHOICE_GONE : CHOICE_SKIPPED;
}

static enum choice choose(const struct state *state, const struct child_record *child,
                          const Brood__RestoreRequest *request, struct version *found,
                          struct fault *fault)
{
    g_autoptr(GArray) versions = versions_list(child->files, child->stored, LIMIT_VERSIONS);
    if (request->has_at) return choose_by_time(child, versions, request->at, found, fault);
    if (request->has_before_release)
        return choose_by_spec(state, child, versions, request->before_release, found, fault);
    if (request->has_undo) return choose_replaced(child, versions, request->undo, found, fault);
    *found = saved_files_find(child->files, request->version);
    if (found->number != 0) return CHOICE_FOUND;
    fault_set(fault, FAULT_NOT_FOUND, "/version", "'%s' has no version %" PRIu64, child->name,
              request->version);
    return CHOICE_GONE;
}

static bool check_sound(const struct child_record *child, const struct version *version,
                        struct fault *fault)
{
    if (!version->lost) return true;
    return fault_set(fault, FAULT_CONFLICT, "", "the store has lost version %" PRIu64 " of '%s'",
                     version->number, child->name);
}

static void count_failure(Brood__Restore *restore, const struct fault *fault)
{
    MESSAGE_SET(restore, failed, restore->failed + 1);
    if (restore->error == NULL) restore->error = g_strdup(fault->detail);
}

void restore_plan_child(const struct state *state, const struct child_record *child,
                        Brood__Restore *restore, struct fault *fault)
{
    const Brood__RestoreRequest *request = restore->request;
    struct version version = {0};
    g_auto(restored_scope) restored = {0};
    enum choice choice = choose(state, child, request, &version, fault);
    if (choice == CHOICE_FOUND) fault->code = FAULT_NONE; /* an earlier release had no checkpoint */
    if (choice == CHOICE_SKIPPED) {
        MESSAGE_SET(restore, skipped, restore->skipped + 1);
        return;
    }
    if (choice == CHOICE_GONE || !check_sound(child, &version, fault) ||
        !prepare(state, child, &version, restore->id, request->abandon_data, &restored, fault)) {
        count_failure(restore, fault);
        return;
    }
    restore->version = version.number;
    if (request->has_at && version.replaced_at != 0 && version.replaced_at < request->at)
        MESSAGE_SET(restore, gap_ms,
                    MAX(restore->gap_ms, (int64_t)(request->at - version.replaced_at)));
    /* A process may have files that are not saved yet, or a state that it has yet to hand off. */
    bool may_differ = restored.files != NULL || child->assigned->saves_release != 0 ||
                      (child->node != NULL && child_assigned_spec(child)->hands_off);
    if (!may_differ) MESSAGE_SET(restore, unchanged, restore->unchanged + 1);
    else if (child->node != NULL) MESSAGE_SET(restore, waiting, restore->waiting + 1);
    else MESSAGE_SET(restore, restored, restore->restored + 1);
}

/* ------------------------------------------------------ waiting for a process */

/* The restore of the child's service, if the child is waiting for that; or NULL. */
static Brood__Restore *find_service_restore(struct state *state, const struct child_record *child)
{
    struct key_table *table =
        child->is_worker ? state_key_table(state, child->spec->service) : NULL;
    Brood__Restore *restore = table != NULL ? table->head->restore : NULL;
    return restore != NULL && restore->id == child->rare->restore->id ? restore : NULL;
}

/* The child stops waiting. `fault` is NULL if it has been restored. */
static void end_wait(struct state *state, struct child_record *next, const struct fault *fault)
{
    Brood__Restore *restore = find_service_restore(state, next);
    if (restore != NULL) {
        MESSAGE_SET(restore, waiting, restore->waiting - 1);
        if (fault != NULL) count_failure(restore, fault);
        else MESSAGE_SET(restore, restored, restore->restored + 1);
        state->children_index = state->index;
    }
    Brood__PendingRestore *pending = next->rare->restore;
    if (fault != NULL) {
        pending->error = g_strdup(fault->detail);
    } else if (pending->interrupted_id != 0) { /* this one may have left no other trace */
        pending->id = pending->interrupted_id;
        pending->error = g_strdup_printf("another restore of '%s' has taken its place", next->name);
    } else {
        g_clear_pointer(&next->rare->restore, message_free);
    }
}

static void interrupt_wait(struct state *state, struct child_record *next, const char *why)
{
    struct fault fault;
    fault_set(&fault, FAULT_CONFLICT, "", "'%s' was not restored, because %s", next->name, why);
    end_wait(state, next, &fault);
}

static bool restore_on_request(struct state *state, struct child_record *next,
                               const Brood__PendingRestore *pending, struct fault *fault)
{
    const struct version version = saved_files_find(next->files, pending->version);
    if (version.number == 0)
        return fault_set(fault, FAULT_NOT_FOUND, "", "'%s' no longer has version %" PRIu64,
                         next->name, pending->version);
    if (!check_sound(next, &version, fault) ||
        !child_restore(state, next, &version, pending->id, pending->abandon_data, fault))
        return false;
    trial_keep(next);
    string_set(&next->rare->worker_failure, NULL); /* its data may have been the cause */
    return true;
}

bool restore_review(struct state *state, struct child_record *next)
{
    if (!child_awaits_restore(next)) return false;
    struct fault fault;
    if (next->removing) {
        interrupt_wait(state, next, "it was removed");
    } else if (next->rare->restore->id < state->era.index) {
        interrupt_wait(state, next, "the cluster was recovered");
    } else if (saved_files_past(next->files).last_request > next->rare->restore->id) {
        interrupt_wait(state, next, "a later request has replaced its data");
    } else if (next->node != NULL) {
        if (next->want_down || child_stop_has_begun(next)) return false;
        child_plan_stop(state, next, STOP_FOR(RESTART), "an earlier version is being restored");
    } else if (restore_on_request(state, next, next->rare->restore, &fault)) {
        end_wait(state, next, NULL);
    } else {
        g_autofree char *text = g_strconcat("it was not restored: ", fault.detail, NULL);
        child_record_incident(state, next, text);
        end_wait(state, next, &fault);
    }
    return true;
}

void restore_begin_child(struct state *state, const char *name, Brood__Restore *restore)
{
    const struct child_record *child = sleeper_load(state, name);
    struct fault fault;
    if (child == NULL || child->removing) {
        fault_set(&fault, FAULT_CONFLICT, "",
                  "a process of '%s' from before its removal is still stopping", name);
        count_failure(restore, &fault);
        return;
    }
    const Brood__Restore before = *restore;
    restore_plan_child(state, child, restore, &fault);
    bool is_needed = restore->waiting + restore->restored != before.waiting + before.restored;
    bool interrupts =
        child_awaits_restore(child) && (is_needed || restore->unchanged != before.unchanged ||
                                        child->rare->restore->id == restore->request->undo);
    if (!is_needed && !interrupts) return;
    struct child_record *next = child_copy(child);
    Brood__PendingRestore pending = BROOD__PENDING_RESTORE__INIT;
    pending.id = restore->id;
    pending.version = restore->version;
    pending.abandon_data = restore->request->abandon_data;
    if (interrupts) {
        pending.interrupted_id = next->rare->restore->id;
        interrupt_wait(state, next, "another restore has taken its place");
    }
    if (is_needed) g_clear_pointer(&next->rare->restore, message_free);
    if (is_needed && next->node != NULL) next->rare->restore = message_copy(&pending.base);
    else if (is_needed) restore_on_request(state, next, &pending, &fault); /* as it was planned */
    child_store(state, next, NULL);
}

/* ------------------------------------------------------------ a whole service */

bool service_restore_is_due(const struct key_table *table)
{
    return table->head->restore != NULL && table->head->restore->after != NULL;
}

bool service_restore_advance(struct state *state, struct key_table *table)
{
    if (!service_restore_is_due(table)) return false;
    Brood__Restore *restore = table->head->restore;
    state->children_index = state->index;
    /* The keys may have run for long since the backup. */
    if (restore->id < state->era.index) {
        struct fault fault;
        fault_set(&fault, FAULT_CONFLICT, "", "the cluster was recovered during the restore");
        count_failure(restore, &fault);
        g_clear_pointer(&restore->after, g_free);
        return true;
    }
    g_autoptr(GPtrArray) page = state_service_page(state, table->head->workload, restore->after, 1);
    const struct child_record *key = page->len > 0 ? page->pdata[0] : NULL;
    string_set(&restore->after, key != NULL ? key->name : NULL);
    if (key != NULL && !key->removing) restore_begin_child(state, key->name, restore);
    restore->version = 0;
    return true;
}
