#include "raft_fsm/store/versions.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/rollouts.h"

/* --------------------------------------------------------------- recoveries */

/* The agent of an adopted process stores its state again, which gives that a new index. */
static bool is_backup_state(const struct state *state, const struct stored_state *stored,
                            uint64_t epoch)
{
    return epoch < state->era.index && !stored_state_data_equal(stored, NULL) &&
           stored->index < state->era.index;
}

bool child_has_backup_state(const struct state *state, const struct child_record *child)
{
    return is_backup_state(state, child->stored, child->epoch) && !child_is_found(child);
}

/* A backup that was made before an earlier recovery had adopted all files can have states from both
 * sides of that recovery. The later ones belong to files of their own era. */
static bool has_backup_files(const struct state *state, const struct stored_state *stored,
                             const struct version *version)
{
    const struct era *era = &state->era;
    uint64_t end_index = stored->index <= era->files_index ? era->files_index : era->copied_index;
    return version->content_id >> OBJECT_INDEX_SHIFT < end_index;
}

static uint64_t find_backup_version(const struct state *state, const struct stored_state *stored,
                                    const struct saved_files *files)
{
    const struct version current = saved_files_current(files);
    if (has_backup_files(state, stored, &current)) return 0;
    g_autoptr(GArray) versions = saved_files_list(files);
    EACH_ELEMENT (const struct version, version, versions)
        if (has_backup_files(state, stored, version)) return version->number;
    return 0;
}

uint64_t child_backup_version(const struct state *state, const struct child_record *child)
{
    if (!child_has_backup_state(state, child)) return 0;
    return find_backup_version(state, child->stored, child->files);
}

/* -------------------------------------------------------------------- rules */

struct version_rule version_rule_without_limits(const struct state *state)
{
    return (struct version_rule){.keep_ms = VERSION_KEEP_ALL,
                                 .files_bytes = UINT64_MAX,
                                 .state_bytes = LIMIT_VERSION_STATE_BYTES,
                                 .date_ms = state->stamp_ms,
                                 .steady_ms = state->steady_ms};
}

/* A spec without saved files says nothing about their space. */
static uint64_t files_space_of(const struct spec *spec, bool is_key)
{
    return spec->saved ? spec_files_space(spec, is_key) : UINT64_MAX;
}

/* The keys of a service share the servers' memory. Once their earlier states take as much as
 * on_demand.max_state, only the keys that have more than their share give way. */
static uint64_t state_space_of(const struct state *state, const struct workload *workload)
{
    const struct key_table *table = state_key_table(state, workload->name);
    struct key_totals totals = state_key_totals(state, workload->name);
    if (table == NULL || totals.version_bytes <= table->max_state_bytes)
        return LIMIT_VERSION_STATE_BYTES;
    return MIN(LIMIT_VERSION_STATE_BYTES,
               table->max_state_bytes / MAX(totals.awake + totals.asleep, 1));
}

static struct version_rule rule_of(const struct state *state, const struct workload *workload)
{
    struct version_rule rule = version_rule_without_limits(state);
    /* A recovered state may have an earlier spec, and lacks some versions. */
    if (workload == NULL || !state_has_adopted_files(state)) return rule;
    const struct spec *spec = workload->wanted->spec;
    const struct change *change = state_change_in(state, LAYER_RELEASE, workload->name);
    const struct spec *former = change != NULL && change->from != NULL ? change->from->spec : spec;
    rule.keep_ms = MAX(spec->rare->keep_ms, former->rare->keep_ms);
    bool is_key = workload->wanted->count == COUNT_ON_DEMAND;
    rule.files_bytes = MAX(files_space_of(spec, is_key), files_space_of(former, is_key));
    rule.state_bytes = state_space_of(state, workload);
    return rule;
}

const Brood__Restore *state_service_restore(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    return table != NULL ? table->head->restore : NULL;
}

bool restore_is_running(const Brood__Restore *restore)
{
    return restore != NULL && (restore->after != NULL || restore->waiting > 0);
}

bool child_awaits_restore(const struct child_record *child)
{
    return child->rare->restore != NULL && child->rare->restore->error == NULL;
}

struct version_rule child_version_rule(const struct state *state, const struct child_record *child)
{
    struct version_rule rule = rule_of(state, state_workload_of(state, child));
    rule.pinned = child_awaits_restore(child) ? child->rare->restore->version
                                              : child_backup_version(state, child);
    if (rule.pinned == 0 && child->rare->trial != NULL) rule.pinned = child->rare->trial->version;
    return rule;
}

struct version_rule owner_version_rule(const struct state *state, const struct files_owner *owner)
{
    if (owner->child != NULL) return child_version_rule(state, owner->child);
    const Brood__KeyTable *head = owner->table->head;
    bool is_removed = head->kind != TABLE(SLEEPERS);
    struct version_rule rule =
        rule_of(state, is_removed ? NULL : state_workload(state, head->workload));
    const struct stored_state *stored = key_table_stored(owner->table, owner->key);
    if (is_backup_state(state, stored, owner->key->epoch))
        rule.pinned = find_backup_version(state, stored, owner->files);
    return rule;
}

/* ----------------------------------------------------------------- releases */

/* The first of the consecutive entries that have the spec and the secrets of the one at `at`. */
static const struct release_entry *first_entry_like(const GPtrArray *entries, guint at)
{
    const struct release_entry *entry = entries->pdata[at];
    while (!entry->new_secrets && at + 1 < entries->len &&
           spec_equal(entry_spec(entries->pdata[at + 1]), entry_spec(entry)))
        entry = entries->pdata[++at];
    return entry;
}

const struct release_entry *workload_checkpoint_entry(const struct state *state,
                                                      const struct workload *workload,
                                                      uint64_t number)
{
    const struct application *application =
        state_application(state, application_name(workload->name, workload->wanted->spec));
    if (application == NULL) return NULL;
    g_autoptr(GPtrArray) entries = workload_entries(application, workload->name);
    for (guint at = 0; at < entries->len; at++)
        if (((const struct release_entry *)entries->pdata[at])->release <= number)
            return first_entry_like(entries, at);
    return NULL;
}

const struct release_entry *child_checkpoint_entry(const struct state *state,
                                                   const struct child_record *child)
{
    const struct workload *workload = state_workload_of(state, child);
    if (workload == NULL) return NULL;
    const struct release_entry *entry =
        workload_checkpoint_entry(state, workload, child_release_label(state, child).number);
    return entry != NULL && entry->release != 0 ? entry : NULL;
}

uint64_t workload_last_release_like(const struct state *state, const struct workload *workload,
                                    uint64_t number)
{
    const struct application *application =
        state_application(state, application_name(workload->name, workload->wanted->spec));
    if (application == NULL) return number;
    g_autoptr(GPtrArray) entries = workload_entries(application, workload->name);
    const struct spec *spec = NULL;
    for (guint at = entries->len; at-- > 0;) {
        const struct release_entry *entry = entries->pdata[at];
        if (entry->release < number) continue;
        if (entry->release == number) spec = entry_spec(entry);
        if (spec == NULL || !spec_equal(entry_spec(entry), spec)) break;
        number = entry->release;
    }
    return number;
}

uint64_t child_checkpoint_release(const struct state *state, const struct child_record *child)
{
    const struct release_entry *entry = child_checkpoint_entry(state, child);
    return entry != NULL ? entry->release : child_release_label(state, child).number;
}

bool child_make_checkpoint(struct state *state, struct child_record *next, uint64_t last_epoch)
{
    if (saved_files_count(next->files) == 0) return true;
    const struct release_entry *entry = child_checkpoint_entry(state, next);
    bool is_first = entry != NULL && last_epoch < entry->rollout;
    uint64_t release = child_checkpoint_release(state, next);
    /* Data can be older than their workload's history, whose numbers then begin again. */
    if (!is_first && saved_files_ran_release(next->files, release)) return false;
    saved_files_set(&next->files, versions_checkpoint(next->files, release));
    if (entry == NULL) return true;
    const struct workload *workload = state_workload_of(state, next);
    const char *application = application_name(workload->name, workload->wanted->spec);
    application_edit_entry(state, application, workload->name, release)->kept += 1;
    return true;
}

/* ------------------------------------------------------------------ changes */

static struct saved_files *list_or_new(const struct saved_files *files, uint64_t files_id)
{
    return files != NULL ? saved_files_ref(files) : saved_files_new(files_id);
}

struct saved_files *child_versions_ref(const struct child_record *child)
{
    return list_or_new(child->files, child->create_index);
}

void child_set_versions(struct state *state, struct child_record *next, struct saved_files *files)
{
    files_record_change(state, next->name, next->files, files);
    saved_files_set(&next->files, files);
}

struct saved_files *child_replace_version(const struct state *state,
                                          const struct child_record *child,
                                          struct version_change change, bool *is_held)
{
    const struct version_rule rule = child_version_rule(state, child);
    g_autoptr(saved_files_scope) old = child_versions_ref(child);
    change.replaced_by = change.replaced_by ?: state->index;
    struct saved_files *files = versions_add(old, child->stored, &change, &rule);
    g_assert(files != NULL); /* it adds no difference */
    /* Requests that cannot be refused leave room for those that can. */
    bool fits = versions_can_be_held(files, &rule, LIMIT_VERSIONS / (is_held != NULL ? 2 : 4));
    if (is_held != NULL) *is_held = fits;
    change.held_ms = 0;
    if (!fits) saved_files_set(&files, versions_add(old, child->stored, &change, &rule));
    return files;
}

void child_write_state(struct state *state, struct child_record *next,
                       const struct stored_state *stored)
{
    /* The state of a surge replica is deleted with it. */
    if (!next->removing && !next->rare->surge && !stored_state_data_equal(next->stored, stored) &&
        !versions_absorb_state(next->files, next->stored, state->stamp_ms,
                               child_awaits_restore(next))) {
        const struct version_rule rule = child_version_rule(state, next);
        g_autoptr(saved_files_scope) old = child_versions_ref(next);
        child_set_versions(
            state, next,
            versions_follow_state(old, next->stored, child_checkpoint_release(state, next), &rule));
    }
    child_set_stored(next, stored_state_ref(stored));
}

void key_write_state(struct state *state, struct key_record *next,
                     const struct stored_state *stored)
{
    g_autoptr(stored_state_scope) replaced = g_steal_pointer(&next->stored);
    next->stored = stored_state_ref(stored);
    if (stored_state_data_equal(replaced, stored) ||
        versions_absorb_state(next->files, replaced, state->stamp_ms, false))
        return;
    const struct version_rule rule = version_rule_without_limits(state);
    g_autoptr(saved_files_scope) old = list_or_new(next->files, next->create_index);
    saved_files_set(&next->files, versions_follow_state(old, replaced, next->release, &rule));
    files_record_change(state, next->name, old, next->files);
}

void child_overwrite_state(struct state *state, struct child_record *next, const char *text)
{
    struct stored_state *stored = stored_state_with_text(next->stored, text, state->index);
    if (!next->removing && !next->rare->surge && !stored_state_data_equal(next->stored, stored)) {
        struct version_change change =
            version_change_of_state(next->files, child_checkpoint_release(state, next));
        change.origin = text != NULL ? ORIGIN(UPLOAD) : ORIGIN(DELETION);
        change.held_ms = VERSION_HOLD_MS;
        child_set_versions(state, next, child_replace_version(state, next, change, NULL));
    }
    child_set_stored(next, stored);
}

/* It frees no object, so that reading a key can give the same result without changing the state. */
struct saved_files *versions_after_discard(const struct state *state, const struct key_record *key,
                                           uint64_t index)
{
    if (stored_state_data_equal(key->stored, NULL)) return saved_files_ref(key->files);
    const struct version_rule rule = version_rule_without_limits(state);
    struct version_change change = version_change_of_state(key->files, key->release);
    change.origin = ORIGIN(DELETION);
    change.held_ms = VERSION_HOLD_MS;
    change.replaced_by = index;
    g_autoptr(saved_files_scope) old = list_or_new(key->files, key->create_index);
    return versions_add(old, key->stored, &change, &rule);
}
