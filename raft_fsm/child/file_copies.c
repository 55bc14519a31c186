#include "raft_fsm/child/file_copies.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/human.h"
#include "lib/model/machine.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/stop_plan.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/versions.h"
#include <string.h>

#define TEXT_BYTES_MAX 400
#define ERROR_INCOMPLETE "its process ended without a final save"
#define ERROR_LOST "the store has lost their newest version"

char *copy_bound_text(const char *text)
{
    return g_utf8_make_valid(text, (gssize)strnlen(text, TEXT_BYTES_MAX));
}

void copy_record_set_aside(struct state *state, struct child_record *next, const char *node)
{
    g_autofree char *what = g_strdup_printf(
        "'%s' has set aside a copy of its files that may have unsaved changes, and it continues "
        "without them",
        node);
    g_autofree char *text = advice_append(what, ADVICE_LIST_DATA, node, NULL);
    child_record_incident(state, next, text);
    string_set(&next->rare->set_aside_on, node);
    state_record_child(state, next, "data_left_behind", text);
}

/* Whether the child still has the files and the copy epoch with which it was assigned. */
static bool uses_valid_copy(const struct child_record *child)
{
    const Brood__FilesAssignment *files = child->assigned->files;
    return files != NULL && files->copy_epoch == child->copy_epoch &&
           files->files_id == child_files_id(child);
}

Brood__FilesAssignment *child_files_assignment(const struct child_record *child)
{
    if (child->assigned->files == NULL) return NULL;
    Brood__FilesAssignment *files = message_copy(&child->assigned->files->base);
    if (!uses_valid_copy(child)) return files;
    Brood__FilesVersion newest = saved_files_newest(child->files);
    if (newest.number != 0) files->version = message_copy(&newest.base);
    /* A node may have evicted the copy of a lost version, and must then try to restore it. */
    if (child_has_unsaved_files(child) && child->rare->copy_state != FILE_COPY(SOLE))
        MESSAGE_SET(files, unsaved, true);
    return files;
}

/* ------------------------------------------------------ the start of an assignment */

static void assign_copy(const struct state *state, struct child_record *next)
{
    Brood__FilesAssignment *files = message_new(&brood__files_assignment__descriptor);
    files->files_id = child_files_id(next);
    files->copy_epoch = next->copy_epoch;
    next->assigned->files = files;
    next->assigned->saves_release = next->spec->saved ? child_checkpoint_release(state, next) : 0;
}

static bool has_valid_copy(const struct state *state, const struct child_record *next,
                           const char *node)
{
    struct files_owner owner = child_as_files_owner(next);
    owner.child = NULL; /* the new assignment proves nothing about the copy */
    return files_copy_is_valid(state, &owner, node, next->copy_epoch);
}

static void remember_former_copy(const struct state *state, struct child_record *next)
{
    const char *node = next->rare->copy_on;
    if (!next->spec->saved || !saved_files_has_versions(next->files) ||
        next->rare->copy_state != FILE_COPY(VALID) || !has_valid_copy(state, next, node))
        return;
    string_set(&next->assigned->former_copy_on, node);
    next->assigned->former_copy_epoch = next->copy_epoch;
}

static void forget_former_copy(struct child_record *next)
{
    if (next->assigned->former_copy_on == NULL) return;
    string_set(&next->assigned->former_copy_on, NULL);
    next->assigned->former_copy_epoch = 0;
}

void copy_begin_assignment(struct state *state, struct child_record *next)
{
    Brood__ChildRare *rare = next->rare;
    const struct spec *spec = next->spec;
    bool is_rebind = child_binding(next) != NULL && child_binding(next)->rebind;
    bool has_files_here = g_strcmp0(child_files_on(next), next->node) == 0;
    bool keeps_unsaved = has_files_here && child_has_unsaved_files(next) && !is_rebind;
    bool needs_copy = spec->saved || (spec->bound && saved_files_has_versions(next->files));
    if (!spec->saved) child_change_copy(next, COPY_ERROR_ENDED, 0, NULL);
    if (is_rebind || !has_valid_copy(state, next, next->node)) {
        if (!is_rebind) remember_former_copy(state, next);
        child_change_copy(next, COPY_REVOKED, 0, NULL);
    }
    if (!has_files_here || (needs_copy && !keeps_unsaved))
        child_change_copy(next, COPY_FILES_GONE, 0, NULL);
    if (!needs_copy) {
        string_set(&rare->restore_error, NULL);
        return;
    }
    if (!copy_is_issued(rare->copy_state)) child_change_copy(next, COPY_ISSUED, state->index, NULL);
    assign_copy(state, next);
    /* The directory was last written without saves, or an operator has chosen it. */
    if (rare->copy_state == FILE_COPY(CHANGED) || (is_rebind && spec->bound))
        MESSAGE_SET(next->assigned->files, adopts_directory, true);
}

void copy_adopt_assignment(struct state *state, struct child_record *next,
                           const Brood__LiveChild *live)
{
    g_clear_pointer(&next->assigned->files, message_free);
    next->assigned->saves_release = 0;
    forget_former_copy(next);
    const Brood__FilesAssignment *files = live->files;
    /* The child was created in the lost history, perhaps in place of one that the copy has. */
    if (files != NULL && files->files_id != child_files_id(next) &&
        (!saved_files_has_versions(next->files) ||
         state_files_may_be_lost(state, files->files_id))) {
        files_record_change(state, next->name, next->files, NULL);
        saved_files_set(&next->files, saved_files_new(files->files_id));
    }
    bool is_own = files != NULL && files->files_id == child_files_id(next) &&
                  files->copy_epoch != 0 && files->copy_epoch <= live->epoch;
    child_change_copy(next, COPY_REVOKED, 0, NULL);
    if (!is_own) return;
    child_change_copy(next, COPY_ISSUED, files->copy_epoch, NULL);
    assign_copy(state, next);
    if (next->spec->saved) child_forget_unsaved_files(next); /* its agent saves the copy again */
}

/* ------------------------------------------------------------------ reports */

/* For g_free; or NULL. A child stays bound until a save is committed, so its error stays too. */
static char *new_save_error(const struct child_record *child, const Brood__ChildStatus *status)
{
    if (status->saves == NULL || status->saves->error == NULL) return NULL;
    g_autofree char *save_error = copy_bound_text(status->saves->error);
    bool is_known = g_strcmp0(save_error, child->rare->save_error) == 0;
    return is_known ? NULL : g_steal_pointer(&save_error);
}

static char *reported_restore_error(const struct child_record *child,
                                    const Brood__ChildStatus *status)
{
    if (status->pid != 0 || status->state == BROOD__CHILD_STATE__RUNNING) return NULL;
    if (status->failure == BROOD__CHILD_STATUS__FAILURE__DATA_MISSING && status->reason != NULL &&
        !child_assigned_spec(child)->has_shared)
        return copy_bound_text(status->reason);
    return g_strdup(child->rare->restore_error);
}

/* Every status of the assignment repeats that. */
static bool has_newly_set_aside(const struct child_record *child, const Brood__ChildStatus *status)
{
    if (status->saves == NULL || status->saves->set_aside == NULL) return false;
    return g_strcmp0(child->rare->set_aside_on, child->node) != 0;
}

static bool saves_valid_copy(const struct child_record *child)
{
    return child->assigned->saves_release != 0 && uses_valid_copy(child);
}

bool copy_has_changes(const struct child_record *child, const Brood__ChildStatus *status)
{
    if (!saves_valid_copy(child)) return false;
    g_autofree char *save_error = new_save_error(child, status);
    g_autofree char *restore_error = reported_restore_error(child, status);
    return save_error != NULL || g_strcmp0(restore_error, child->rare->restore_error) != 0 ||
           has_newly_set_aside(child, status);
}

static void child_record_unsaved(const struct state *state, struct child_record *next,
                                 uint64_t epoch, const char *error)
{
    child_change_copy(next, COPY_SAVE_FAILED, 0, error);
    data_locate_unsaved(&next->rare->data, state_node(state, next->rare->copy_on), epoch);
}

void copy_apply_status(struct state *state, struct child_record *next,
                       const Brood__ChildStatus *status)
{
    if (!saves_valid_copy(next)) return;
    g_autofree char *save_error = new_save_error(next, status);
    g_autofree char *restore_error = reported_restore_error(next, status);
    string_set(&next->rare->restore_error, restore_error);
    if (status->pid != 0 || status->has_started_at) forget_former_copy(next);
    /* The node has no copy of the lost version after all. */
    if (next->rare->copy_state == FILE_COPY(SOLE) && status->failure == FAILURE(DATA_MISSING) &&
        restore_error != NULL)
        child_forget_unsaved_files(next);
    if (save_error != NULL) {
        /* The assignment asks for a save, even if the changes are reverted. Any save of this epoch
         * covers the files. */
        if (next->rare->copy_state != FILE_COPY(STRANDED)) next->wanted_index = state->index;
        child_record_unsaved(state, next, next->epoch - 1, save_error);
    }
    if (has_newly_set_aside(next, status)) copy_record_set_aside(state, next, next->node);
}

/* ------------------------------------------------------------ the former copy */

/* The former node, or NULL if it has been reinstalled, or a recovery may have hidden a restore. */
static const struct node_record *find_former_node(const struct state *state,
                                                  const struct child_record *child)
{
    const char *name = child_former_copy_on(child);
    const struct node_record *node = name != NULL ? state_node(state, name) : NULL;
    if (node == NULL || node->create_index > child->epoch) return NULL;
    return child->epoch > state->era.index ? node : NULL;
}

/* While the former node is unavailable, the restore is the better hope, unless it cannot succeed.
 */
static bool must_undo_move(const struct state *state, const struct child_record *child)
{
    const struct node_record *node = find_former_node(state, child);
    if (node == NULL || !child_cannot_restore(child) || child_stop_has_begun(child)) return false;
    if (saved_files_newest(child->files).lost) return true;
    g_auto(fit_scope) fit = fit_open(state, state_child(state, child->name), child);
    return fit_allows(&fit, node);
}

/* It was placed before the node had reported its condition, and would wait there for ever. */
static bool must_leave_broken_node(const struct state *state, const struct child_record *child)
{
    if (child->rare->restore_error == NULL || child->failure != FAILURE(DATA_MISSING)) return false;
    if (child->node == NULL || child_stop_has_begun(child)) return false;
    return machine_is_broken(state_node(state, child->node)->condition) &&
           child_fits_healthy_node(state, state_child(state, child->name));
}

void copy_review_move(struct state *state, struct child_record *next)
{
    if (!must_undo_move(state, next)) {
        if (must_leave_broken_node(state, next))
            child_order_stop(state, next, "its node cannot prepare its files");
        return;
    }
    const char *node = next->assigned->former_copy_on;
    g_autofree char *text =
        g_strdup_printf("it returns to its files on '%s', after a failure on '%s': %s", node,
                        next->node, next->rare->restore_error);
    child_record_incident(state, next, text);
    next->rare->undone_index = state->index;
    string_set(&next->rare->move_to, node);
    child_order_stop(state, next, text);
}

void copies_review_moves(struct state *state, const char *node)
{
    const struct node_record *record = state_node(state, node);
    bool is_broken = record != NULL && machine_is_broken(record->condition);
    if (!is_broken && state_find_leaving_copy(state, node, true) == NULL) return;
    g_autoptr(GPtrArray) children = children_collect(walk_unconverged(state, NULL));
    EACH_POINTER (const struct child_record, child, children) {
        if (!must_undo_move(state, child) && !must_leave_broken_node(state, child)) continue;
        struct child_record *next = child_copy(child);
        copy_review_move(state, next);
        child_store(state, next, "move");
    }
}

/* The event ends the agent's wait for assignments. The response makes it sweep, or has the child's
 * assignment with the lost version. */
static void notify_of_loss(struct state *state, const char *node, const char *name)
{
    g_autofree char *reason =
        g_strdup_printf("the store has lost the newest version of '%s', so this node saves its "
                        "copy again if it still has one",
                        name);
    files_request_sweep(state);
    state_node_slot(state, node)->wanted_index = state->index;
    state_emit(state, &(struct event){.topic = BROOD__EVENT__TOPIC__NODE,
                                      .type = "version_lost",
                                      .name = node,
                                      .node = node,
                                      .reason = reason,
                                      .assignment = true,
                                      .state = -1,
                                      .previous_state = -1});
}

static void bind_to_sole_copy(const struct state *state, struct child_record *next)
{
    child_change_copy(next, COPY_VERSION_LOST, 0, ERROR_LOST);
    data_locate_unsaved(&next->rare->data, state_node(state, next->rare->copy_on),
                        next->copy_epoch);
}

/* No version has been committed since, or the former copy would have been forgotten. */
static void return_to_former_copy(struct state *state, struct child_record *next)
{
    const struct node_record *node = find_former_node(state, next);
    if (node == NULL || next->rare->copy_state != FILE_COPY(VALID)) return;
    child_take_copy(next, (struct file_copy){FILE_COPY(VALID), next->assigned->former_copy_epoch,
                                             node->name, NULL});
    if (next->rare->restore_error != NULL) next->rare->undone_index = state->index;
    if (!saved_files_newest(next->files).lost) return;
    bind_to_sole_copy(state, next);
    notify_of_loss(state, node->name, next->name);
}

/* -------------------------------------------------------- the end of an assignment */

static void record_lost_node(struct state *state, struct child_record *next)
{
    /* It waits for the node. A save that is still under way no longer covers its files. */
    if (next->rare->copy_state == FILE_COPY(STRANDED))
        data_locate_unsaved(&next->rare->data, state_node(state, next->node), next->epoch);
    if (child_has_unsaved_files(next)) return;
    Brood__FilesVersion newest = saved_files_newest(next->files);
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(next));
    if (newest.number == 0 || spec_has_durable_responses(spec)) return;
    uint64_t age_ms = state->stamp_ms - MIN(newest.saved_at, state->stamp_ms);
    g_autofree char *age = human_format_duration((int64_t)MIN(age_ms, INT64_MAX));
    g_autofree char *text = g_strdup_printf(
        "it ended on '%s' without a final save; any changes since version %" G_GUINT64_FORMAT
        ", which was %s old, may be lost",
        next->node, saved_files_current(next->files).number, age);
    child_record_incident(state, next, text);
    state_record_child(state, next, "data_left_behind", text);
}

/* Why the copy may have changes that no version has, for g_free; or NULL. */
static char *find_final_error(const struct child_record *child, const Brood__ChildStatus *status)
{
    const Brood__SaveStatus *saves = status->saves;
    if (saves != NULL && saves->complete) return NULL;
    if (saves != NULL && saves->error != NULL) return copy_bound_text(saves->error);
    bool was_restoring = child->rare->restore_error != NULL && !status->has_started_at;
    /* It is still bound, and with an error its next start would not adopt the directory. */
    bool awaits_adoption =
        child->assigned->files->adopts_directory && child->rare->copy_state == FILE_COPY(CHANGED);
    if (was_restoring || awaits_adoption || child_has_never_run(child, status)) return NULL;
    return g_strdup(ERROR_INCOMPLETE);
}

/* The child has been removed, but its files are kept. */
static void end_for_other_owner(struct state *state, const struct child_record *child,
                                const Brood__ChildStatus *status)
{
    const Brood__FilesAssignment *files = child->assigned->files;
    struct files_owner owner;
    if (status == NULL || !state_find_files(state, child->name, files->files_id, &owner)) return;
    if (owner.key == NULL || !files_copy_is_valid(state, &owner, child->node, files->copy_epoch))
        return;
    g_autofree char *error = find_final_error(child, status);
    if (error != NULL) owner_record_unsaved(state, &owner, child->epoch, error);
    else if (status->saves != NULL && status->saves->complete &&
             !saved_files_newest(owner.files).lost)
        owner_record_save(state, &owner, NULL, true);
}

void copy_end_assignment(struct state *state, struct child_record *next,
                         const Brood__ChildStatus *status)
{
    if (next->assigned->saves_release == 0) {
        if (next->spec->saved) data_follow_spec(state, next); /* its files must now be adopted */
    } else if (!uses_valid_copy(next)) {
        end_for_other_owner(state, next, status);
    } else if (status == NULL) {
        record_lost_node(state, next);
        return_to_former_copy(state, next);
    } else {
        copy_apply_status(state, next, status);
        g_autofree char *error = find_final_error(next, status);
        if (error != NULL) child_record_unsaved(state, next, next->epoch, error);
        else if (status->saves != NULL && status->saves->complete &&
                 !saved_files_newest(next->files).lost)
            child_forget_unsaved_files(next);
        return_to_former_copy(state, next);
    }
}

void child_revoke_copy(struct child_record *next)
{
    child_forget_unsaved_files(next);
    child_change_copy(next, COPY_REVOKED, 0, NULL);
    if (next->rare->restore_error != NULL) string_set(&next->rare->worker_failure, NULL);
    string_set(&next->rare->restore_error, NULL);
}

void copy_disown(struct state *state, struct child_record *next)
{
    files_record_release(state, next->name, next->files, next->copy_epoch);
    saved_files_set(&next->files, NULL);
    child_change_copy(next, COPY_REVOKED, 0, NULL);
    string_set(&next->rare->restore_error, NULL);
    if (next->spec->saved) child_forget_unsaved_files(next);
}

void copies_abandon_node(struct state *state, const char *node)
{
    g_autoptr(GPtrArray) children = children_collect(walk_children(state, NULL));
    EACH_POINTER (const struct child_record, child, children) {
        if (!child->spec->saved || g_strcmp0(child_files_on(child), node) != 0) continue;
        struct child_record *next = child_copy(child);
        child_forget_unsaved_files(next);
        child_store(state, next, "state");
    }
}

/* ------------------------------------------------------------------ any owner */

void owner_record_unsaved(struct state *state, const struct files_owner *owner, uint64_t epoch,
                          const char *error)
{
    if (owner->child != NULL) {
        struct child_record *next = child_copy(owner->child);
        child_record_unsaved(state, next, epoch, error);
        child_store(state, next, "state");
        return;
    }
    struct key_record *next = key_copy(owner->key);
    key_change_copy(next, COPY_SAVE_FAILED, 0, error);
    data_locate_unsaved(&next->data, state_node(state, next->node), epoch);
    key_table_put(owner->table, next);
    state->children_index = state->index;
}

/* A service whose files have become local needs the location that the key has. */
static bool key_is_local(const struct state *state, const struct files_owner *owner)
{
    const struct workload *service = state_sleeper_service(state, owner->key->name);
    return service != NULL && service->wanted->spec->bound;
}

void owner_record_save(struct state *state, const struct files_owner *owner,
                       struct saved_files *files, bool covers_copy)
{
    bool settles = covers_copy && (owner->unsaved_on != NULL || copy_has_failed(owner->copy.state));
    if (files != NULL) files_record_change(state, owner->name, owner->files, files);
    if (owner->child != NULL) {
        struct child_record *next = child_copy(owner->child);
        if (saved_files_newest(files).number > saved_files_newest(next->files).number)
            forget_former_copy(next);
        if (files != NULL) saved_files_set(&next->files, files);
        if (settles) child_forget_unsaved_files(next);
        /* The assignment no longer has `unsaved`. */
        if (settles && next->node != NULL) next->wanted_index = state->index;
        /* No decision depends on the versions, so a save neither wakes watchers nor fails a request
         * with If-Match. */
        if (settles) child_store(state, next, "state");
        else state_load_child(state, next);
        return;
    }
    struct key_record *next = key_copy(owner->key);
    if (files != NULL) saved_files_set(&next->files, files);
    if (settles) {
        key_forget_unsaved_files(next);
        if (next->data == NULL && owner->data != NULL && key_is_local(state, owner))
            next->data = message_copy(&owner->data->base);
        state->children_index = state->index;
    }
    key_table_put(owner->table, next);
}

void owner_record_loss(struct state *state, const struct files_owner *owner,
                       struct saved_files *files)
{
    bool has_copy = files_copy_is_valid(state, owner, owner->copy.node, owner->copy.epoch);
    bool binds = has_copy && owner->copy.state == FILE_COPY(VALID);
    if (has_copy) notify_of_loss(state, owner->copy.node, owner->name);
    else files_request_sweep(state);
    if (owner->child != NULL) {
        struct child_record *next = child_copy(owner->child);
        saved_files_set(&next->files, files);
        bool is_restoring =
            child_former_copy_on(next) != NULL || next->failure == FAILURE(DATA_MISSING);
        if (binds && next->spec->saved && !is_restoring) bind_to_sole_copy(state, next);
        if (next->node != NULL) next->wanted_index = state->index;
        copy_review_move(state, next);
        child_store(state, next, "state");
        return;
    }
    struct key_record *next = key_copy(owner->key);
    saved_files_set(&next->files, files);
    if (binds) {
        key_change_copy(next, COPY_VERSION_LOST, 0, ERROR_LOST);
        data_locate_unsaved(&next->data, state_node(state, next->node), next->copy_epoch);
        state->children_index = state->index;
    }
    key_table_put(owner->table, next);
}
