#include "raft_fsm/child/file_adoption.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/spec/parameters.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/versions.h"
#include <inttypes.h>

#define PARAMETER_BYTES_MAX 16384 /* of a claim, which no spec has checked yet */
#define ERROR_NOT_STORED "its newest files were not in the backup or the store"
#define ERROR_NO_VERSION "none of its versions was in the backup or the store"

static uint64_t upload_index(const Brood__FilesVersion *version)
{
    return files_version_content(version) >> OBJECT_INDEX_SHIFT;
}

/* ------------------------------------------------------------------ records */

/* A key record describes the files of any child while claims are merged into it. */
static struct key_record *record_of_child(const struct child_record *child)
{
    const Brood__ChildRare *rare = child->rare;
    struct key_record *record = key_record_new(child->name);
    record->files =
        child->files != NULL ? saved_files_ref(child->files) : saved_files_new(child->create_index);
    record->stored = stored_state_ref(child->stored);
    record->create_index = child->create_index;
    record->number = rare->key_number;
    record->epoch = child->epoch;
    key_take_copy(record, child_file_copy(child));
    if (rare->data != NULL) record->data = message_copy(&rare->data->base);
    return record;
}

static bool has_new_parameters(const struct state *state, const struct child_record *worker)
{
    return worker->rare->n_parameters > 0 &&
           MAX(worker->create_index, worker->rare->parameters_index) > state->era.index;
}

static void give_key(const struct state *state, struct child_record *next,
                     const struct key_record *record)
{
    struct parameters given = record->rare != NULL ? PARAMETERS_OF(record->rare) : PARAMETERS_NONE;
    if (given.count > 0 && !has_new_parameters(state, next)) {
        message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
        if (parameters_check_new(spec, given, &(struct fault){0}))
            PARAMETERS_SET(next->rare, given);
    }
    /* The key of the copy has been deleted, and its state with it. */
    bool is_other_key = child_files_id(next) != saved_files_id(record->files) ||
                        next->create_index != record->create_index;
    if (is_other_key && next->create_index < state->era.index) child_set_stored(next, NULL);
    next->create_index = record->create_index;
    if (record->number != 0) next->rare->key_number = record->number;
}

/* The reverse of record_of_child. */
static void give_record(struct state *state, struct child_record *next,
                        const struct key_record *record)
{
    Brood__ChildRare *rare = next->rare;
    if (next->is_worker) give_key(state, next, record);
    files_record_change(state, next->name, next->files, record->files);
    saved_files_set(&next->files, saved_files_ref(record->files));
    child_take_copy(next, key_file_copy(record));
    g_clear_pointer(&rare->data, message_free);
    const struct spec *spec = next->spec;
    if (record->data != NULL && (spec->bound || spec->saved || record->data->n_paths > 0))
        rare->data = message_copy(&record->data->base);
    if (spec->bound && rare->data != NULL && state_node(state, rare->data->node) != NULL)
        claims_record(state, next, false);
    if (next->node != NULL || record->epoch <= next->epoch) return;
    next->epoch = record->epoch;
    shared_string_set(&next->previous_node, record->node);
    adoption_edit_recovery(next); /* a process of that epoch may still be reported */
}

/* -------------------------------------------------------------- found files */

static char *workload_of(const char *name)
{
    char *service = key_name_service(name);
    return service != NULL ? service : g_strdup(name);
}

static struct key_table *found_table(const struct state *state, const char *name)
{
    g_autofree char *workload = workload_of(name);
    return removed_table(state, workload, "", TABLE(FOUND_FILES));
}

const struct key_record *state_found_record(const struct state *state, const char *name)
{
    return key_table_get(found_table(state, name), name);
}

GArray *state_found_files(const struct state *state)
{
    GArray *all = g_array_new(FALSE, FALSE, sizeof(struct found_files));
    EACH_TREE_VALUE (const struct key_table, table, state->keys->removed) {
        if (table->head->kind != TABLE(FOUND_FILES)) continue;
        struct name_cursor names = name_set_after(table->keys, NULL);
        struct found_files found = {table->head->workload, name_cursor_next(&names),
                                    name_set_count(table->keys)};
        g_array_append_val(all, found);
    }
    return all;
}

void found_files_inherit(struct state *state, struct child_record *next)
{
    if (state->era.number == 1) return;
    struct key_table *table = found_table(state, next->name);
    const struct key_record *record = key_table_get(table, next->name);
    if (record == NULL) return;
    give_record(state, next, record);
    removed_table_remove(state, table, record);
    if (next->spec->saved) data_follow_spec(state, next);
}

/* ------------------------------------------------------------------- claims */

struct claim {
    const Brood__FilesCopy *copy;
    const struct node_record *node; /* NULL: the store has copy->version */
    uint64_t epoch;                 /* by which claims are compared */
};

static bool is_replacement(const struct claim *claim)
{
    const Brood__FilesVersion *version = claim->copy->version;
    return claim->node == NULL && version != NULL && version->origin != ORIGIN(SAVE);
}

static struct claim claim_of(const struct state *state, const Brood__FilesCopy *copy,
                             const struct node_record *node)
{
    struct claim claim = {copy, node, copy->copy_epoch};
    if (node != NULL) claim.epoch = MAX(MAX(copy->epoch, copy->copy_epoch), copy->files_id);
    /* A replacement that the backup lacks was committed after it, whenever its upload began. */
    if (is_replacement(&claim)) claim.epoch = MAX(claim.epoch, state->era.files_index + 1);
    return claim;
}

static bool is_plausible(const struct state *state, const struct claim *claim)
{
    const Brood__FilesCopy *copy = claim->copy;
    if (copy->name == NULL || !child_name_is_valid(copy->name) || copy->set_aside) return false;
    if (copy->files_id == 0 || claim->epoch >= state->era.index) return false;
    if (claim->node == NULL) return copy->version != NULL && copy->version->has_content_id;
    if (copy->copy_epoch == 0 && !(copy->is_local && key_name_key(copy->name) != NULL))
        return false;
    return copy->key_index <= claim->epoch &&
           brood__files_copy__get_packed_size(copy) <= PARAMETER_BYTES_MAX;
}

/* What the state has for the name of a claim. */
struct holder {
    struct key_record *record;  /* a copy; NULL: nothing */
    struct child_record *child; /* a reference to the child or sleeper, if that has them */
};

static void holder_clear(struct holder *holder)
{
    g_clear_pointer(&holder->record, key_unref);
    g_clear_pointer(&holder->child, child_unref);
}
typedef struct holder holder_scope;
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(holder_scope, holder_clear)

static struct holder find_holder(const struct state *state, const Brood__FilesCopy *copy)
{
    struct files_owner owner;
    bool has_key = state_find_files(state, copy->name, copy->files_id, &owner) && owner.key != NULL;
    bool is_removed = has_key && owner.table->head->kind != TABLE(SLEEPERS);
    g_autoptr(child_scope) child = is_removed ? NULL : state_child_or_sleeper(state, copy->name);
    if (child != NULL && !child->removing)
        return (struct holder){.record = record_of_child(child), .child = child_ref(child)};
    /* A worker that is being removed hides the sleeping key of its name, which has the files. */
    const struct key_record *kept = has_key ? owner.key : state_found_record(state, copy->name);
    struct key_record *record = kept != NULL ? key_copy(kept) : NULL;
    if (record != NULL && record->files == NULL) record->files = saved_files_new(copy->files_id);
    return (struct holder){.record = record};
}

/* Whether the claim shows that the holder's copy has been succeeded by another. */
static bool supersedes(const struct state *state, const struct holder *holder,
                       const struct claim *claim)
{
    const struct key_record *record = holder->record;
    const struct child_record *child = holder->child;
    if (child != NULL && (child_is_found(child) || child->epoch > state->era.index)) return false;
    if (child != NULL && claim->node != NULL && child->rare->pinned_node != NULL &&
        !g_str_equal(child->rare->pinned_node, claim->node->name))
        return false;
    /* A key of the copy that had never started may have got its directory since. */
    if (!state_files_may_be_lost(state, claim->epoch))
        return claim->copy->copy_epoch == 0 && record->epoch == 0 && claim->node != NULL &&
               !saved_files_has_versions(record->files);
    /* A node's copy is at least as new as the versions that it has saved. */
    bool is_on_no_node = key_file_copy(record).node == NULL;
    return claim->epoch > record->epoch ||
           (claim->epoch == record->epoch && claim->node != NULL && is_on_no_node);
}

static void forget_copy(struct key_record *record)
{
    key_forget_unsaved_files(record);
    key_change_copy(record, COPY_REVOKED, 0, NULL);
    shared_string_set(&record->node, NULL);
}

static void follow_key(const struct state *state, struct key_record *record,
                       const struct claim *claim)
{
    const Brood__FilesCopy *copy = claim->copy;
    record->epoch = MAX(record->epoch, claim->epoch);
    if (key_name_key(copy->name) == NULL) return;
    if (copy->n_parameters > 0 && state_files_may_be_lost(state, claim->epoch))
        PARAMETERS_SET(key_edit_rare(record), PARAMETERS_OF(copy));
    /* A key that was created anew has the files_id of its removed predecessor, but not its state.
     */
    bool is_new_key = state_files_may_be_lost(state, copy->key_index);
    if (!is_new_key && !state_files_may_be_lost(state, copy->files_id)) return;
    if (is_new_key && record->create_index != copy->key_index) {
        record->create_index = copy->key_index;
        g_clear_pointer(&record->stored, stored_state_unref);
    }
    if (copy->has_key_number) record->number = copy->key_number;
}

/* The files belong to a child that was created after the copy. They replace those of an earlier
 * child of that name, and the empty ones of a child that has been created again since the recovery.
 */
static bool begin_lineage(const struct state *state, struct holder *holder,
                          const struct claim *claim)
{
    const Brood__FilesCopy *copy = claim->copy;
    const struct key_record *old = holder->record;
    if (!state_files_may_be_lost(state, copy->files_id)) return false;
    if (old != NULL && !supersedes(state, holder, claim)) return false;
    /* A directory is stamped with its key's index, which is not the files_id of an uploaded key. */
    if (old != NULL && claim->node != NULL && copy->copy_epoch == 0 &&
        state_files_may_be_lost(state, saved_files_id(old->files)) &&
        saved_files_has_versions(old->files))
        return false;
    g_clear_pointer(&holder->record, key_unref);
    holder->record = key_record_new(copy->name);
    holder->record->files = saved_files_new(copy->files_id);
    if (key_name_key(copy->name) != NULL) holder->record->create_index = copy->files_id;
    return true;
}

/* The objects that the backup has named for this version have since been merged into others. */
static bool replace_links(struct key_record *record, const Brood__FilesCopy *copy)
{
    struct saved_files *files = saved_files_relink(record->files, copy->links, copy->n_links);
    if (files != NULL) saved_files_set(&record->files, files);
    return files != NULL;
}

/* The leader has checked that the copy was valid when the upload began. If that was before the
 * backup, a save may have been fenced since. */
static bool merge_version(const struct state *state, struct holder *holder,
                          const struct claim *claim)
{
    struct key_record *record = holder->record;
    Brood__FilesVersion version = *claim->copy->version;
    Brood__FilesVersion newest = saved_files_newest(record->files);
    bool is_own =
        copy_is_issued(record->copy_state) && record->copy_epoch == claim->copy->copy_epoch;
    if (saved_files_find_content(record->files, version.content_id).number != 0)
        return replace_links(record, claim->copy);
    if (!is_own && !is_replacement(claim) &&
        !state_files_may_be_lost(state, upload_index(&version)))
        return false;
    if (version.number <= newest.number ||
        files_version_content(&version) <= files_version_content(&newest))
        return false;
    const struct version_change change = {.origin = version.origin,
                                          .release = version.release,
                                          .files_number = version.number,
                                          .content_id = version.content_id,
                                          .size_bytes = version.size_bytes,
                                          .links = claim->copy->links,
                                          .link_count = claim->copy->n_links,
                                          .saved_at = version.saved_at,
                                          .held_ms = is_replacement(claim) ? VERSION_HOLD_MS : 0};
    const struct version_rule rule = version_rule_without_limits(state);
    struct saved_files *files = versions_add(record->files, record->stored, &change, &rule);
    if (files == NULL) return false;
    saved_files_set(&record->files, files);
    /* It covers what had not been saved at the time of the backup. */
    if (is_own && copy_has_failed(record->copy_state) &&
        state_files_may_be_lost(state, upload_index(&version)))
        key_forget_unsaved_files(record);
    if (is_own || !supersedes(state, holder, claim)) return true;
    forget_copy(record);
    follow_key(state, record, claim);
    return true;
}

/* A copy with an earlier version has nothing that the store lacks. A loss of power may have set it
 * back, so binding the child to it would undo acknowledged saves. */
static bool has_later_version(const struct key_record *record, const Brood__FilesCopy *copy)
{
    Brood__FilesVersion newest = saved_files_newest(record->files);
    return files_version_is_later(copy->version, &newest);
}

/* A child may start while its replacement is being stored, so a later epoch proves nothing. */
static bool was_replaced(const struct key_record *record, const Brood__FilesCopy *copy)
{
    Brood__FilesVersion newest = saved_files_newest(record->files);
    return newest.origin != ORIGIN(SAVE) &&
           files_version_content(copy->version) < newest.content_id;
}

/* Binds the child to the node, which then saves the copy again. */
static void record_unsaved(struct key_record *record, const struct claim *claim)
{
    const Brood__FilesCopy *copy = claim->copy;
    key_change_copy(record, COPY_FILES_KEPT, 0, NULL);
    data_locate_unsaved(&record->data, claim->node, claim->epoch);
    if (copy->is_local) return;
    g_autofree char *error = copy_bound_text(copy->error != NULL ? copy->error : ERROR_NOT_STORED);
    key_change_copy(record, COPY_SAVE_FAILED, 0, error);
}

static bool merge_copy(const struct state *state, struct holder *holder, const struct claim *claim)
{
    struct key_record *record = holder->record;
    const Brood__FilesCopy *copy = claim->copy;
    bool is_own = copy_is_issued(record->copy_state) && record->copy_epoch == copy->copy_epoch &&
                  g_str_equal(record->node, claim->node->name);
    bool is_unsaved = copy->is_local || copy->unsaved || has_later_version(record, copy);
    if (is_own) {
        /* The agent saves the copy of an adopted process by itself, or has done so. */
        Brood__FilesVersion newest = saved_files_newest(record->files);
        if (holder->child != NULL && holder->child->node != NULL && child_is_found(holder->child) &&
            holder->child->epoch == claim->epoch)
            return false;
        if (upload_index(&newest) >= state->era.index) return false;
        if (claim->epoch <= record->epoch && (!is_unsaved || copy_has_files(record->copy_state)))
            return false;
    } else {
        if (!supersedes(state, holder, claim) || was_replaced(record, copy)) return false;
        forget_copy(record);
        shared_string_set(&record->node, claim->node->name);
        if (copy->copy_epoch != 0) key_change_copy(record, COPY_ISSUED, copy->copy_epoch, NULL);
    }
    follow_key(state, record, claim);
    if (is_unsaved) record_unsaved(record, claim);
    return true;
}

/* Edits the holder's record. Returns false if the claim changes nothing. */
static bool merge(const struct state *state, struct holder *holder, const struct claim *claim)
{
    bool is_known =
        holder->record != NULL && saved_files_id(holder->record->files) == claim->copy->files_id;
    if (!is_known && !begin_lineage(state, holder, claim)) return false;
    if (claim->node != NULL) return merge_copy(state, holder, claim);
    return merge_version(state, holder, claim);
}

static void store_in_child(struct state *state, const struct key_record *record)
{
    const struct child_record *child = sleeper_load(state, record->name);
    if (child == NULL) return;
    if (child->node != NULL && record->epoch > child->epoch && !child_is_found(child)) {
        adoption_end_assignment(state, child, record->node);
        child = state_child(state, record->name);
    }
    struct child_record *next = child_copy(child);
    give_record(state, next, record);
    child_store(state, next, NULL);
}

static void store_holder(struct state *state, struct holder *holder)
{
    const char *name = holder->record->name;
    if (holder->child != NULL) {
        store_in_child(state, holder->record);
        return;
    }
    struct files_owner owner;
    bool exists = state_find_files(state, name, saved_files_id(holder->record->files), &owner);
    /* A removed key that has run again was brought back or created anew, and must not expire. */
    bool has_returned = exists && owner.table->head->kind == TABLE(REMOVED_SINGLY) &&
                        holder->record->epoch > owner.key->epoch;
    if (exists) files_record_change(state, name, owner.files, holder->record->files);
    if (has_returned && state_removed_key(state, name) == owner.key) {
        removed_key_bring_back(state, holder->record);
    } else if (exists && !has_returned) {
        key_table_put(owner.table, key_copy(holder->record));
    } else {
        if (exists) removed_table_remove(state, owner.table, owner.key);
        g_autofree char *workload = workload_of(name);
        Brood__KeyTable head = BROOD__KEY_TABLE__INIT;
        head.workload = workload;
        head.kind = TABLE(FOUND_FILES);
        removed_table_put(state, &head, key_copy(holder->record));
        files_record_change(state, name, NULL, holder->record->files);
    }
}

/* How many more found files a node may add. */
struct room {
    int64_t files, workloads;
};

static struct room measure_room(const struct state *state)
{
    g_autoptr(GArray) all = state_found_files(state);
    struct room room = {FOUND_FILES_MAX, FOUND_WORKLOADS_MAX - (int64_t)all->len};
    EACH_ELEMENT (const struct found_files, found, all)
        room.files -= (int64_t)found->count;
    return room;
}

static bool take_room(const struct state *state, struct room *room, const char *name)
{
    bool needs_table = found_table(state, name) == NULL;
    g_autofree char *workload = workload_of(name);
    if (needs_table && state_service(state, workload) == NULL) {
        if (room->workloads <= 0) return false;
        room->workloads--;
    }
    if (room->files <= 0) return false;
    room->files--;
    return true;
}

bool file_adoption_has_missed(const struct state *state, const char *node,
                              const Brood__FilesCopy *copy)
{
    const struct node_record *record = state_node(state, node);
    if (record == NULL || record->files_report != FILES_REPORT(LATE)) return false;
    struct claim claim = claim_of(state, copy, record);
    if (!is_plausible(state, &claim)) return false;
    struct files_owner owner;
    if (!state_find_files(state, copy->name, copy->files_id, &owner))
        return state_files_may_be_lost(state, copy->files_id);
    if (copy->is_local || files_copy_is_valid(state, &owner, node, copy->copy_epoch)) return false;
    if (!copy->unsaved &&
        saved_files_has_content(owner.files, files_version_content(copy->version)))
        return false;
    return state_files_may_be_lost(state, MAX(claim.epoch, upload_index(copy->version)));
}

bool file_adoption_has_news(const struct state *state, const char *node,
                            const Brood__FilesCopy *copy)
{
    const struct node_record *record = state_node(state, node);
    if (record->files_report == FILES_REPORT(LATE))
        return file_adoption_has_missed(state, node, copy);
    struct claim claim = claim_of(state, copy, record);
    if (!is_plausible(state, &claim)) return false;
    g_auto(holder_scope) holder = find_holder(state, copy);
    return merge(state, &holder, &claim);
}

/* --------------------------------------------------------- the stored state */

static void record_mismatch(struct state *state, struct child_record *next, const char *text)
{
    child_record_incident(state, next, text);
    state_record_child(state, next, "updated", text);
}

/* Makes `version` the newest, and says how to get the one that has the later `part`. */
static bool return_to(struct state *state, struct child_record *next, const struct version *version,
                      const char *part)
{
    g_autofree char *number = g_strdup_printf("%" PRIu64, saved_files_current(next->files).number);
    if (version->number == 0 || version->lost) return false;
    g_autoptr(stored_state_scope) before = stored_state_ref(next->stored);
    if (!child_restore(state, next, version, state->era.index, false, &(struct fault){0}))
        return false;
    /* A restore drops the replies in the receipts. Those of the backup's state are still true. */
    if (stored_state_data_equal(before, next->stored))
        child_set_stored(next, g_steal_pointer(&before));
    g_autofree char *text = g_strdup_printf(
        "the recovery found its files and its stored state from different moments, so both have "
        "returned to version %" PRIu64 "; version %s has the later %s, until it expires",
        version->number, number, part);
    g_autofree char *advised = advice_append(text, ADVICE_RESTORE_VERSION, next->name, number);
    record_mismatch(state, next, advised);
    return true;
}

void file_adoption_match_state(struct state *state, struct child_record *next)
{
    if (!next->spec->saved || !child_has_backup_state(state, next)) return;
    const struct version version = saved_files_find(next->files, child_backup_version(state, next));
    if (return_to(state, next, &version, "files")) return;
    uint64_t files_index = saved_files_current(next->files).content_id >> OBJECT_INDEX_SHIFT;
    if (files_index >= state->era.files_index || child_has_unsaved_files(next))
        record_mismatch(state, next,
                        "its stored state is that of the backup, but it starts with files that may "
                        "be later: they are not saved, or the backup's are gone");
}

/* The newest version has just been given the files of an earlier one. */
static bool match_fallback(struct state *state, struct child_record *next)
{
    g_autoptr(GArray) versions = saved_files_list(next->files);
    if (!child_has_backup_state(state, next) || versions->len < 2) return false;
    const struct version *earlier = &g_array_index(versions, struct version, 1);
    g_autofree char *text = saved_files_state(next->files, earlier->number);
    if (g_strcmp0(text, stored_state_text(next->stored)) == 0 &&
        earlier->alarm_at == next->stored->alarm_at_ms)
        return false;
    uint64_t index = next->stored->index;
    if (!return_to(state, next, earlier, "state")) return false;
    /* It is still older than any files that a node may report. */
    if (next->stored != NULL) next->stored->index = index;
    return true;
}

/* ------------------------------------------------------------ missing objects */

static void record_fallback(struct state *state, const char *name, bool has_files)
{
    const struct child_record *child = sleeper_load(state, name);
    if (child == NULL) return;
    struct child_record *next = child_copy(child);
    if (!has_files) string_set(&next->rare->restore_error, ERROR_NO_VERSION);
    else if (!match_fallback(state, next))
        child_record_incident(state, next,
                              "its newest files were not in the backup or the store; it returns to "
                              "earlier ones, unless a node has a newer copy");
    child_store(state, next, "state");
}

/* A child without any version would start empty. It therefore waits for the node of its copy, or
 * else keeps the newest version, whose restore fails. */
static void drop_versions(struct state *state, const Brood__MissingObjects *missing)
{
    struct files_owner owner;
    if (!state_find_files(state, missing->name, missing->files_id, &owner)) return;
    if (!saved_files_has_versions(owner.files)) return;
    const Brood__FilesVersion newest = saved_files_newest(owner.files);
    struct saved_files *rest = saved_files_without(owner.files, missing->ids, missing->n_ids);
    uint64_t number = saved_files_newest(rest).number;
    bool is_removed = owner.key != NULL && owner.table->head->kind != TABLE(SLEEPERS);
    bool awaits_node =
        number == 0 && files_copy_is_valid(state, &owner, owner.copy.node, owner.copy.epoch);
    if (number == 0 && !awaits_node) saved_files_set(&rest, saved_files_only_newest(owner.files));
    owner_record_save(state, &owner, rest, false);
    state_find_files(state, missing->name, missing->files_id, &owner);
    if (awaits_node) {
        /* The next save of a process that still runs covers its files. */
        uint64_t epoch = owner.child != NULL ? owner.child->epoch : owner.key->epoch;
        if (owner.child != NULL && owner.child->node != NULL) epoch -= 1;
        owner_record_unsaved(state, &owner, epoch, ERROR_NO_VERSION);
    } else if (number != newest.number && !is_removed) {
        record_fallback(state, missing->name, number != 0);
    }
}

/* ------------------------------------------------------------------ progress */

void file_adoption_begin_era(struct state *state, const struct era *former)
{
    /* An adoption that was not complete when the copy was made is repeated. */
    if (former->number == 1 || former->files_known_index != 0) {
        state->era.files_index = state->era.copied_index;
        state->era.files_era_id = former->id;
    }
    state->era.store_reviewed = state_object_settings(state) == NULL;
    state->era.files_known_index = 0;
}

void file_adoption_register(const struct state *state, struct node_record *next,
                            const Brood__AgentRegistration *registration, bool is_new)
{
    if (state->era.number == 1 || (!is_new && next->files_report == FILES_REPORT(DONE))) return;
    /* As for processes, a node that the copy lacks is believed only until the list is confirmed. */
    bool is_listed = !state->era.nodes_confirmed || next->create_index < state->era.index ||
                     next->files_report == FILES_REPORT(AWAITED);
    if (registration->past == NULL || !registration->past->offers_files)
        next->files_report = FILES_REPORT(DONE);
    else if (is_listed && state->era.files_known_index == 0)
        next->files_report = FILES_REPORT(AWAITED);
    else next->files_report = FILES_REPORT(LATE);
}

static void record_missed(struct state *state, const Brood__ReviewFiles *review)
{
    const char *first = NULL;
    size_t count = 0;
    EACH_REPEATED (const Brood__FilesCopy, copy, review, copies) {
        if (!file_adoption_has_missed(state, review->node, copy)) continue;
        if (count == 0) first = copy->name;
        count++;
    }
    if (count == 0) return;
    g_autofree char *others =
        count > 1 ? g_strdup_printf(" and %zu more", count - 1) : g_strdup("");
    g_autofree char *text = g_strdup_printf(
        "it returned after the recovery, so its files of '%s'%s are kept, but not used", first,
        others);
    g_autofree char *reason = advice_append(text, ADVICE_LIST_DATA, review->node, NULL);
    state_add_event(state, BROOD__EVENT__TOPIC__NODE, "data_left_behind", review->node, -1, -1,
                    reason);
}

static void apply_claims(struct state *state, const Brood__ReviewFiles *review)
{
    struct room room = measure_room(state);
    EACH_REPEATED (const Brood__FilesCopy, copy, review, copies) {
        struct claim claim =
            claim_of(state, copy, review->node != NULL ? state_node(state, review->node) : NULL);
        if (!is_plausible(state, &claim)) continue;
        g_auto(holder_scope) holder = find_holder(state, copy);
        bool needs_room = holder.record == NULL && claim.node != NULL;
        if (!merge(state, &holder, &claim)) continue;
        if (needs_room && !take_room(state, &room, copy->name)) continue;
        store_holder(state, &holder);
    }
}

void file_adoption_review(struct state *state, const Brood__ReviewFiles *review)
{
    if (review->node == NULL) {
        if (state_has_reviewed_store(state)) return;
        apply_claims(state, review);
        EACH_REPEATED (const Brood__MissingObjects, missing, review, missing)
            drop_versions(state, missing);
        state->era.store_reviewed = review->complete;
        return;
    }
    if (state_node(state, review->node)->files_report == FILES_REPORT(LATE))
        record_missed(state, review);
    else apply_claims(state, review);
    if (!review->complete) return;
    struct node_record *next = node_copy(state_node(state, review->node));
    next->files_report = FILES_REPORT(DONE);
    state_store_node(state, next, NULL);
}

void file_adoption_advance(struct state *state)
{
    if (state_has_adopted_files(state) || !state->era.store_reviewed) return;
    if (!state_knows_all_nodes(state)) return;
    EACH_NODE (node, state, NULL)
        if (node->files_report == FILES_REPORT(AWAITED)) return;
    state->era.files_known_index = state->cluster_index = state->index;
    files_journal_restart(state); /* so that the store and the nodes now drop what is unused */
    g_autofree char *name = g_strdup_printf("era-%" PRIu64, state->era.number);
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "files_adopted", name, -1, -1,
                    "the store and all nodes have reported their files");
}
