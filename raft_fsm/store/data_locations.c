#include "raft_fsm/store/data_locations.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

/* ----------------------------------------------------------------- bindings */

static const char *agent_id_of(const struct node_record *node)
{
    return node->registration->id != NULL ? node->registration->id : "";
}

bool data_is_on(const Brood__DataLocation *data, const struct node_record *node)
{
    return data != NULL && node != NULL && strcmp(data->node, node->name) == 0 &&
           strcmp(data->agent_id, agent_id_of(node)) == 0;
}

const Brood__DataLocation *child_binding(const struct child_record *child)
{
    if (child->spec->saved && child_has_unsaved_files(child)) return child->rare->data;
    return child->spec->bound ? child->rare->data : NULL;
}

const char *child_bound_node(const struct child_record *child)
{
    const Brood__DataLocation *binding = child_binding(child);
    if (binding == NULL) return NULL;
    return binding->rebind ? child->rare->move_to : binding->node;
}

const char *binding_refuses(const struct child_record *child, const struct node_record *node)
{
    const Brood__DataLocation *binding = child_binding(child);
    if (binding == NULL) return NULL;
    if (binding->rebind && child->rare->move_to != NULL)
        return strcmp(child->rare->move_to, node->name) == 0
                   ? NULL
                   : "the child is being rebound to another node";
    bool has_its_name = strcmp(binding->node, node->name) == 0;
    if (binding->rebind)
        return has_its_name && child->spec->rare->follows == NULL
                   ? "the child is being moved away from there"
                   : NULL;
    if (!has_its_name) return "the child's data is on another node";
    return data_is_on(binding, node) ? NULL : "reinstalled after the child's data was written";
}

bool child_awaits_data(const struct child_record *child)
{
    if (child->node != NULL) return child->failure == FAILURE(DATA_MISSING) && !child->want_down;
    return child->no_node_fits && child_binding(child) != NULL;
}

bool data_is_in_use(const struct state *state, const char *name, const char *node)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    /* After a recovery, the state may not know the child, or where it ran last. */
    if (!state_has_adopted_files(state) || state_stray(state, name) != NULL) return true;
    uint64_t key_index;
    g_autofree char *owner = key_files_parse(name, &key_index);
    if (owner != NULL)
        return state_key_exists(state, owner, key_index) || state_stray(state, owner) != NULL;
    if (state_key_uses_node(state, name, node)) return true;
    if (child == NULL || child_is_in_doubt(child)) return child != NULL;
    for (size_t i = 0; i < child->rare->n_runs; i++)
        if (g_strcmp0(child->rare->runs[i]->node, node) == 0) return true;
    return g_strcmp0(child->node != NULL ? child->node : child->previous_node, node) == 0 ||
           g_strcmp0(child->rare->move_to, node) == 0 ||
           g_strcmp0(child_copy_on(child), node) == 0 ||
           g_strcmp0(child_former_copy_on(child), node) == 0 ||
           (child->rare->data != NULL && strcmp(child->rare->data->node, node) == 0);
}

bool child_lacked_data_on(const struct child_record *child, const char *node)
{
    return strings_contain(child->rare->nodes_without_data, child->rare->n_nodes_without_data,
                           node);
}

/* The ways to end a wait for the node of the data, which is NULL if it is unknown. For g_free. */
static char *advise_on_unavailable_data(const struct child_record *child,
                                        const struct node_record *node)
{
    g_autofree char *give_up = NULL;
    if (child->rare->pinned_node != NULL)
        give_up = advice_text(ADVICE_GIVE_UP_REPLICA, child_binding(child)->node, NULL);
    else if (child->spec->saved && saved_files_has_versions(child->files))
        give_up = advice_text(ADVICE_REBIND_WITHOUT_CHANGES, child->name, NULL);
    else give_up = advice_text(ADVICE_REBIND_WITHOUT_DATA, child->name, NULL);
    if (node == NULL) return g_steal_pointer(&give_up);
    g_autofree char *keep = NULL;
    if (node->draining && !node_is_gone(node))
        keep = advice_text(ADVICE_UNCORDON, node->name, NULL);
    else keep = advice_text(ADVICE_AWAIT_NODE, NULL, NULL);
    return g_strdup_printf("%s, or %s", keep, give_up);
}

char *binding_wait_reason(const struct child_record *child, const struct node_record *node,
                          const char *refusal)
{
    const Brood__DataLocation *binding = child_binding(child);
    if (binding->rebind) {
        g_autofree char *reason =
            g_strdup_printf("waiting to be rebound to '%s', which is unavailable (%s)",
                            child->rare->move_to, refusal);
        return advice_append(reason, ADVICE_REBIND_AGAIN, child->name, NULL);
    }
    if (node != NULL && !data_is_on(binding, node)) {
        g_autofree char *reason =
            g_strdup_printf("its data was on '%s', but that node has been reinstalled or its agent "
                            "has a new data directory",
                            node->name);
        return advice_append(reason, ADVICE_REBIND_IN_PLACE, child->name, node->name);
    }
    g_autofree char *advice = advise_on_unavailable_data(child, node);
    if (child->spec->saved)
        return g_strdup_printf("it has unsaved files on '%s', which is unavailable (%s); %s",
                               binding->node, refusal, advice);
    return g_strdup_printf("its data is on '%s', which is unavailable (%s); %s", binding->node,
                           refusal, advice);
}

/* ------------------------------------------------------------------ changes */

static Brood__DataLocation *location_new(const struct node_record *node, uint64_t index,
                                         bool provisional)
{
    Brood__DataLocation *data = message_new(&brood__data_location__descriptor);
    data->node = g_strdup(node->name);
    data->agent_id = g_strdup(agent_id_of(node));
    data->index = index;
    data->provisional = provisional;
    return data;
}

static void locate(Brood__DataLocation **data, const struct node_record *node, uint64_t index,
                   bool provisional)
{
    message_free(*data);
    *data = location_new(node, index, provisional);
}

void data_locate_unsaved(Brood__DataLocation **data, const struct node_record *node, uint64_t epoch)
{
    if (!data_is_on(*data, node)) locate(data, node, epoch, false);
    (*data)->index = epoch;
    (*data)->provisional = false;
}

/* An unbound child takes along the marks of directories that the new node may have mounted too. */
static void relocate(struct child_record *next, const struct node_record *node, uint64_t index)
{
    message_autofree Brood__DataLocation *old = g_steal_pointer(&next->rare->data);
    next->rare->data = location_new(node, index, old == NULL);
    if (old == NULL || old->rebind || next->spec->bound) return;
    EACH_REPEATED (const Brood__DataMark, mark, old, marks)
        if (mark->mounted || next->spec->has_shared)
            MESSAGE_APPEND(next->rare->data, marks, message_copy(&mark->base));
}

/* Whether an unbound child has a state directory that only its last node can reach. */
static bool has_local_data(const struct child_record *child)
{
    if (!child->spec->has_state || child->rare->data == NULL) return false;
    if (child->spec->has_shared) return true;
    EACH_REPEATED (const Brood__DataMark, mark, child->rare->data, marks)
        if (mark->remote) return false;
    return true;
}

static void record_left_behind(struct state *state, const struct child_record *next,
                               const char *what, const char *node)
{
    if (node == NULL || strcmp(node, next->node) == 0) return;
    g_autofree char *reason = NULL;
    if (next->spec->saved) reason = g_strdup_printf("its unsaved files stay on '%s'", node);
    else
        reason = g_strdup_printf("%s on '%s': brood does not move data%s", what, node,
                                 next->spec->bound ? "" : "; the child is not bound to its data");
    state_record_child(state, next, "data_left_behind", reason);
}

/* False for a spec that merely does not mention data, which may be a mistake that is rolled
 * back. */
static bool is_unbound_on_purpose(const struct spec *spec)
{
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    return message->has_files && message->files == FILES(DISPOSABLE);
}

void data_record_left_behind(struct state *state, const struct child_record *next)
{
    const char *data_on = next->rare->data != NULL ? next->rare->data->node : NULL;
    if (next->spec->bound) record_left_behind(state, next, "its data stays", data_on);
    else if (has_local_data(next))
        record_left_behind(state, next, "its state directory and BROOD_DATA_DIR stay", data_on);
    else record_left_behind(state, next, "its files in BROOD_DATA_DIR stay", child_files_on(next));
}

void data_follow_assignment(struct state *state, struct child_record *next)
{
    const struct node_record *node = state_node(state, next->node);
    const Brood__DataLocation *data = next->rare->data;
    bool is_rebind = data != NULL && data->rebind, moves = is_rebind || !data_is_on(data, node);
    if (moves && (next->spec->bound || next->spec->has_state || next->spec->has_shared))
        relocate(next, node, state->index);
    else if (moves && data != NULL && next->spec->saved) child_forget_unsaved_files(next);
    else if (moves && data != NULL && is_unbound_on_purpose(next->spec))
        g_clear_pointer(&next->rare->data, message_free);
    claims_record(state, next, is_rebind);
}

bool data_set_rebind(const struct state *state, struct child_record *next, const char *node,
                     bool rebinds)
{
    rebinds =
        rebinds && (next->spec->bound || next->spec->has_shared || child_binding(next) != NULL);
    const struct node_record *target = node != NULL ? state_node(state, node) : NULL;
    if (rebinds && next->rare->data == NULL && target != NULL)
        locate(&next->rare->data, target, state->index, true);
    if (next->rare->data == NULL) return false;
    next->rare->data->rebind = rebinds;
    return rebinds;
}

/* Binds a child with saved files to those that are not saved yet. A node can be removed only if
 * they are abandoned, and one that was reinstalled before this has lost nothing that counted. */
static void follow_unsaved_files(const struct state *state, struct child_record *next)
{
    if (!child_has_unsaved_files(next)) return;
    const struct node_record *node = state_node(state, child_files_on(next));
    const Brood__DataLocation *data = next->rare->data;
    bool is_located = data != NULL && strcmp(data->node, child_files_on(next)) == 0;
    if (node == NULL || (!is_located && node->create_index > next->epoch))
        child_forget_unsaved_files(next);
    else if (!is_located) data_locate_unsaved(&next->rare->data, node, next->epoch);
}

void data_follow_spec(const struct state *state, struct child_record *next)
{
    if (next->spec->saved) follow_unsaved_files(state, next);
    Brood__DataLocation *data = next->rare->data;
    if (!next->spec->bound) {
        if (data != NULL && !next->spec->has_shared && child_binding(next) == NULL)
            data->rebind = false;
        return;
    }
    /* If all of its files are saved, any node can restore them. */
    if (next->node == NULL && !copy_has_files(next->rare->copy_state) &&
        (copy_is_issued(next->rare->copy_state) || saved_files_has_versions(next->files)))
        return;
    bool has_started = next->started_at_ms != 0;
    const char *last = next->node == NULL && has_started ? next->previous_node : next->node;
    const struct node_record *node = last != NULL ? state_node(state, last) : NULL;
    bool runs_on = next->node != NULL && !next->want_down && next->prefetch == NULL;
    if (node != NULL && (data == NULL || (runs_on && !data_is_on(data, node))))
        locate(&next->rare->data, node, state->index, !has_started);
}

/* A child that is stopping may be bound to another node already. */
static bool has_new_marks(const struct child_record *child, const Brood__ChildStatus *status)
{
    const Brood__DataLocation *data = child->rare->data;
    return status->n_marks > 0 && data != NULL && strcmp(data->node, child->node) == 0 &&
           !DATA_MARKS_EQUAL(data, status);
}

/* A runner knows this only once it has examined the directories. */
static const char *storage_warning(const struct child_record *child,
                                   const Brood__ChildStatus *status)
{
    bool is_known = status->runner != NULL && status->runner->n_marks > 0;
    return is_known ? status->runner->storage_warning : child->assigned->storage_warning;
}

/* Whether the reports of this assignment say if the copy has unsaved files. They do not while its
 * files are being saved, nor for a removed process whose successor has inherited a copy elsewhere.
 */
static bool reports_unsaved_files(const struct child_record *child)
{
    return child->assigned->saves_release == 0 &&
           strcmp(child_copy_on(child) ?: child->node, child->node) == 0;
}

bool data_has_changes(const struct child_record *child, const Brood__ChildStatus *status)
{
    if (g_strcmp0(storage_warning(child, status), child->assigned->storage_warning) != 0)
        return true;
    return has_new_marks(child, status) || (status->keeps_files && reports_unsaved_files(child) &&
                                            !copy_has_files(child->rare->copy_state));
}

void data_apply_status(struct child_record *next, const Brood__ChildStatus *status)
{
    Brood__DataLocation *data = next->rare->data;
    if (has_new_marks(next, status)) DATA_MARKS_COPY(data, status);
    g_autofree char *warning = g_strdup(storage_warning(next, status));
    string_set(&next->assigned->storage_warning, warning);
    if (data != NULL && status->has_started_at) data->provisional = false;
    if (!reports_unsaved_files(next)) return;
    if (status->keeps_files) child_change_copy(next, COPY_FILES_KEPT, 0, NULL);
    else if (status->ended) child_change_copy(next, COPY_FILES_GONE, 0, NULL);
}

/* A start time alone does not prove that: an agent may die before it records one. */
bool child_has_never_run(const struct child_record *child, const Brood__ChildStatus *status)
{
    uint32_t starts = MAX(child->incarnation, status->incarnation);
    return starts == 0 || (starts == 1 && status->state == BROOD__CHILD_STATE__FAILED &&
                           failure_is_of_node(status->failure));
}

void data_apply_end(struct child_record *next, const Brood__ChildStatus *status)
{
    if (status != NULL) data_apply_status(next, status);
    Brood__DataLocation *data = next->rare->data;
    if (data == NULL || !data->provisional) return;
    data->provisional = false;
    if (status == NULL || !child_has_never_run(next, status)) return;
    for (size_t i = 0; i < data->n_marks; i++)
        if (data->marks[i]->filled) return; /* from before brood ran it */
    g_clear_pointer(&next->rare->data, message_free);
}

/* --------------------------------------------------------- removed children */

struct retained_locations {
    GQueue order;        /* Brood__SnapshotDataLocation *, oldest first */
    GHashTable *by_name; /* name → its link in `order` */
    GTree *claims;
};

struct retained_locations *retained_locations_new(GTree *claims)
{
    struct retained_locations *retained = g_new0(struct retained_locations, 1);
    retained->by_name = g_hash_table_new(g_str_hash, g_str_equal);
    retained->claims = claims;
    return retained;
}

void retained_locations_free(struct retained_locations *retained)
{
    g_hash_table_unref(retained->by_name);
    g_queue_clear_full(&retained->order, message_free);
    g_free(retained);
}

size_t data_retained_count(const struct state *state)
{
    return state->retained->order.length;
}

/* Returns the entry, for message_free. */
static Brood__SnapshotDataLocation *take_retained(struct retained_locations *retained, GList *link)
{
    Brood__SnapshotDataLocation *entry = link->data;
    g_hash_table_remove(retained->by_name, entry->name);
    claims_count(retained->claims, entry->name, NULL, entry->location, false);
    g_queue_delete_link(&retained->order, link);
    return entry;
}

/* Takes ownership of `entry`. */
static void add_retained(struct retained_locations *retained, Brood__SnapshotDataLocation *entry)
{
    if (retained->order.length == LIMIT_RETAINED_LOCATIONS)
        message_free(take_retained(retained, retained->order.head));
    claims_count(retained->claims, entry->name, NULL, entry->location, true);
    g_queue_push_tail(&retained->order, entry);
    g_hash_table_insert(retained->by_name, entry->name, retained->order.tail);
}

void data_retain(struct state *state, const struct child_record *child)
{
    bool has_directory = child->spec->has_state || child->spec->has_shared;
    if (child->rare->data == NULL || (has_directory && !child->spec->bound)) return;
    if (child->spec->saved && child->rare->data->n_paths == 0) return; /* see removed_data.c */
    Brood__SnapshotDataLocation *entry = message_new(&brood__snapshot_data_location__descriptor);
    entry->name = g_strdup(child->name);
    entry->location = message_copy(&child->rare->data->base);
    entry->location->provisional = entry->location->rebind = false;
    add_retained(state->retained, entry);
}

const Brood__DataLocation *data_retained(const struct state *state, const char *name,
                                         const char *node)
{
    const GList *link = g_hash_table_lookup(state->retained->by_name, name);
    const Brood__SnapshotDataLocation *entry = link != NULL ? link->data : NULL;
    return entry != NULL && strcmp(entry->location->node, node) == 0 ? entry->location : NULL;
}

void data_complete_list(const struct state *state, const char *node, Brood__NodeData *list)
{
    EACH_LINKED (const Brood__SnapshotDataLocation, removed, state->retained->order.head) {
        if (strcmp(removed->location->node, node) != 0) continue;
        Brood__DataItem *entry = message_new(&brood__data_item__descriptor);
        entry->name = g_strdup(removed->name);
        entry->kind = g_strdup("binding");
        STRINGS_SET(entry, state_directories, removed->location->paths, removed->location->n_paths);
        MESSAGE_APPEND(list, items, entry);
    }
    EACH_REPEATED (Brood__DataItem, entry, list, items)
        MESSAGE_SET(entry, in_use, data_is_in_use(state, entry->name, node));
}

void data_forget(struct state *state, const char *name)
{
    GList *link = g_hash_table_lookup(state->retained->by_name, name);
    if (link != NULL) message_free(take_retained(state->retained, link));
}

void data_inherit(struct state *state, struct child_record *next)
{
    GList *link = g_hash_table_lookup(state->retained->by_name, next->name);
    if (link == NULL) return;
    message_autofree Brood__SnapshotDataLocation *entry = take_retained(state->retained, link);
    g_assert(next->rare->data == NULL);
    if (entry->location->provisional && !next->spec->bound && !next->spec->has_state) return;
    entry->location->provisional = false;
    next->rare->data = g_steal_pointer(&entry->location);
}

GPtrArray *data_snapshot(const struct state *state)
{
    GPtrArray *copies = g_ptr_array_new_with_free_func(message_free);
    for (const GList *at = state->retained->order.head; at != NULL; at = at->next)
        g_ptr_array_add(copies, message_copy(at->data));
    return copies;
}

const char *data_restore(struct state *state, const Brood__SnapshotDataLocation *retained)
{
    if (g_hash_table_contains(state->retained->by_name, retained->name))
        return "duplicate data location";
    add_retained(state->retained, message_copy(&retained->base));
    return NULL;
}

/* ----------------------------------------------------------------- recovery */

/* Whether a process of that epoch on `node` shows that `data`, which may be NULL, is out of date.
 */
static bool is_superseded(const Brood__DataLocation *data, const struct node_record *node,
                          uint64_t epoch)
{
    return data == NULL || (epoch > data->index && !data_is_on(data, node));
}

/* The spec of the process is lost, so it may have had no data. The location is therefore
 * provisional: data_inherit gives it only to a child that has data. */
static void retain_stray(struct state *state, const struct node_record *node,
                         const Brood__LiveChild *live)
{
    const GList *link = g_hash_table_lookup(state->retained->by_name, live->name);
    const Brood__SnapshotDataLocation *old = link != NULL ? link->data : NULL;
    if (old != NULL && !is_superseded(old->location, node, live->epoch)) return;
    data_forget(state, live->name);
    Brood__SnapshotDataLocation *entry = message_new(&brood__snapshot_data_location__descriptor);
    entry->name = g_strdup(live->name);
    entry->location = location_new(node, MIN(live->epoch, state->index), true);
    add_retained(state->retained, entry);
}

struct child_record *data_follow_stray(struct state *state, const char *node,
                                       const Brood__LiveChild *live)
{
    const struct child_record *child = state_child(state, live->name);
    const struct node_record *record = state_node(state, node);
    if (child == NULL) {
        retain_stray(state, record, live);
        return NULL;
    }
    if (!(child->spec->bound || live->bound) || live->epoch <= child->epoch ||
        !is_superseded(child->rare->data, record, live->epoch))
        return NULL;
    struct child_record *next = child_copy(child);
    locate(&next->rare->data, record, MIN(live->epoch, state->index), false);
    claims_record(state, next, false);
    string_set(&next->rare->move_to, NULL);
    return next;
}

/* --------------------------------------------------------------- invariants */

const char *data_check_invariants(const struct state *state)
{
    EACH_CHILD (child, walk_children(state, NULL)) {
        /* After a recovery its node may not have registered yet: see data_follow_stray. */
        bool stays = child->node != NULL && !child->want_down && child->prefetch == NULL &&
                     state->era.number == 1;
        if (child->spec->bound && stays &&
            !data_is_on(child->rare->data, state_node(state, child->node)))
            return "a bound child is not on the node that has its data";
        if (child->removing && (child->files != NULL || child_copy_on(child) != NULL))
            return "a child that is being removed owns saved files";
        if (!copy_is_consistent(child_file_copy(child)))
            return "the fields of a child's copy contradict its state";
        if (child->assigned->former_copy_on != NULL && child->assigned->saves_release == 0)
            return "an assignment that saves no files has a former copy";
        if (child->assigned->saves_release != 0 && child->assigned->files == NULL)
            return "an assignment saves files, but has no copy";
        if (g_hash_table_contains(state->retained->by_name, child->name))
            return "an existing child is also listed as a removed child that left data";
    }
    return NULL;
}
