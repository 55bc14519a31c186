#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/spec/parameters.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/versions.h"
#include <string.h>

#define ALARM_RETRY_MIN_MS 1000
#define ALARM_RETRY_MAX_MS 3600000

/* ---------------------------------------------------------------- the store */

static int compare_heads(const void *a, const void *b, void *unused)
{
    const Brood__KeyTable *left = a, *right = b;
    (void)unused;
    int order = strcmp(left->workload, right->workload);
    if (order == 0) order = strcmp(left->application, right->application);
    return order != 0 ? order : (int)left->kind - (int)right->kind;
}

struct keys *keys_new(void)
{
    struct keys *keys = g_new0(struct keys, 1);
    keys->tables = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)key_table_free);
    keys->removed = g_tree_new_full(compare_heads, NULL, NULL, (GDestroyNotify)key_table_free);
    keys->asleep = g_tree_new_with_data(compare_keys, NULL);
    keys->crowded = g_tree_new_with_data(compare_keys, NULL);
    keys->awaited = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    keys->dropped = g_ptr_array_new_with_free_func((GDestroyNotify)key_table_free);
    return keys;
}

void keys_free(struct keys *keys)
{
    g_ptr_array_unref(keys->dropped);
    g_tree_unref(keys->asleep);
    g_tree_unref(keys->crowded);
    g_tree_unref(keys->awaited);
    g_tree_unref(keys->removed);
    g_tree_unref(keys->tables);
    g_free(keys);
}

GPtrArray *keys_take_dropped(struct state *state)
{
    GPtrArray *dropped = state->keys->dropped;
    if (dropped->len == 0) return NULL;
    state->keys->dropped = g_ptr_array_new_with_free_func((GDestroyNotify)key_table_free);
    return dropped;
}

struct key_table *state_key_table(const struct state *state, const char *service)
{
    return g_tree_lookup(state->keys->tables, service);
}

/* The table in which a key of this name would be, or NULL. */
static struct key_table *table_of_key(const struct state *state, const char *name)
{
    g_autofree char *service = key_name_service(name);
    return service != NULL ? state_key_table(state, service) : NULL;
}

void keys_follow_service(struct state *state, const struct workload *service)
{
    if (service->wanted->count != COUNT_ON_DEMAND) return;
    struct key_table *table = state_key_table(state, service->name);
    if (table == NULL) {
        Brood__KeyTable head = BROOD__KEY_TABLE__INIT;
        head.workload = (char *)service->name;
        table = key_table_new(&head);
        g_tree_insert(state->keys->tables, table->head->workload, table);
    }
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    const Brood__OnDemand *limits = spec_on_demand(spec);
    table->expire_ms = (uint64_t)limits->expire_ms;
    table->max_state_bytes = limits->max_state_bytes;
    table->max_running = limits->max_running;
    keys_index_crowded(state, table);
    key_table_share_inboxes(table, state->inboxes);
}

void keys_count_child(struct state *state, const struct child_record *child, bool one_more)
{
    keys_count_awaited(state, child, one_more);
    if (!child->is_worker || child->removing) return;
    struct key_table *table = state_key_table(state, child->spec->service);
    if (table == NULL) return; /* a damaged snapshot, which keys_check_invariants rejects */
    struct key_totals *totals = &table->children;
    uint32_t step = one_more ? 1 : (uint32_t)-1;
    uint64_t size = stored_state_size(child->stored);
    totals->state_bytes = one_more ? totals->state_bytes + size : totals->state_bytes - size;
    size = stored_state_receipt_bytes(child->stored);
    totals->receipt_bytes = one_more ? totals->receipt_bytes + size : totals->receipt_bytes - size;
    size = saved_files_state_bytes(child->files);
    totals->version_bytes = one_more ? totals->version_bytes + size : totals->version_bytes - size;
    size = saved_files_current(child->files).size_bytes;
    totals->file_bytes = one_more ? totals->file_bytes + size : totals->file_bytes - size;
    if (!child_is_asleep(child)) {
        if (child_is_temporary_key(child)) return; /* it counts for no limit */
        totals->awake += step;
        worker_places_count(&table->places, child, one_more);
        keys_index_crowded(state, table);
        return;
    }
    totals->asleep += step;
    if (one_more) g_tree_insert(state->keys->asleep, child->name, (void *)child);
    else g_tree_remove(state->keys->asleep, child->name);
}

/* ------------------------------------------------------ from a child to a key */

uint64_t sleeper_wake_at_ms(const struct state *state, uint64_t due_ms)
{
    if (due_ms == 0 || due_ms > state->stamp_ms) return due_ms;
    uint64_t overdue_ms = state->stamp_ms - due_ms;
    return state->stamp_ms + CLAMP(overdue_ms, ALARM_RETRY_MIN_MS, ALARM_RETRY_MAX_MS);
}

/* The rare fields that still have a meaning without a process, for message_free. Returns NULL for
 * most keys, because the message is several times as large as a key record. */
static Brood__ChildRare *lasting_rare_fields(const struct state *state,
                                             const struct child_record *worker)
{
    const Brood__ChildRare *rare = worker->rare;
    Brood__ChildRare kept = BROOD__CHILD_RARE__INIT;
    kept.worker_failure = rare->worker_failure;
    kept.worker_retries = rare->worker_retries;
    kept.trial = rare->trial;
    kept.stopped_by_supervisor = rare->stopped_by_supervisor;
    kept.move_to = rare->move_to;
    kept.recovery = rare->recovery;
    kept.conflict_state = rare->conflict_state;
    MESSAGE_BORROW(&kept, joined, rare);
    MESSAGE_BORROW(&kept, parameters, rare);
    kept.parameters_index = rare->parameters_index;
    kept.restore_error = rare->restore_error;
    if (earlier_key_of(state, rare) != NULL) kept.earlier_key = rare->earlier_key;
    if (rare->restore_error != NULL) kept.undone_index = rare->undone_index;
    if (rare->killed_index > worker->epoch) {
        kept.killed_index = rare->killed_index;
        kept.killed_reason = rare->killed_reason;
    }
    if (child_recent_incident(worker, state->steady_ms) != NULL) {
        kept.incident = rare->incident;
        if (rare->restore != NULL && rare->restore->error != NULL) kept.restore = rare->restore;
        kept.incident_ms = rare->incident_ms;
        kept.set_aside_on = rare->set_aside_on;
        kept.state_lost_index = rare->state_lost_index;
        kept.handoff_error = rare->handoff_error;
    }
    if (rare->failed_ms + RECENT_MS > state->steady_ms) kept.failed_ms = rare->failed_ms;
    bool is_needed = kept.worker_failure != NULL || kept.earlier_key != NULL ||
                     kept.failed_ms != 0 || kept.stopped_by_supervisor || kept.move_to != NULL ||
                     kept.recovery != NULL || kept.conflict_state != NULL || kept.n_joined > 0 ||
                     kept.killed_index != 0 || kept.incident != NULL || kept.n_parameters > 0 ||
                     copy_has_failed(rare->copy_state) || kept.restore_error != NULL ||
                     kept.trial != NULL;
    return is_needed ? message_copy(&kept.base) : NULL;
}

static const char *last_node(const struct child_record *worker)
{
    if (worker->rare->copy_on != NULL) return worker->rare->copy_on;
    return worker->node != NULL ? worker->node : worker->previous_node;
}

struct key_record *key_of_worker(const struct state *state, const struct child_record *worker)
{
    struct key_record *key = key_record_new(worker->name);
    bool is_asleep = child_is_asleep(worker);
    key->release = (uint32_t)worker->release;
    key->create_index = worker->create_index;
    key->modify_index = is_asleep ? worker->modify_index : state->index;
    key->used_ms = is_asleep ? worker->since_ms : state->steady_ms;
    key->epoch = worker->epoch;
    key->started_at_ms = worker->started_at_ms;
    key->incarnation = worker->incarnation;
    key->restarts = worker->restarts;
    key->number = worker->rare->key_number;
    key->worked_spec = worker->rare->worked_spec;
    key->exits_at_once = worker->rare->exits_at_once;
    key->has_run = worker->has_run;
    key->stored = stored_state_ref(worker->stored);
    key->files = saved_files_ref(worker->files);
    /* An overdue alarm that a request has just put there has not failed, and need not wait. */
    const struct version newest = saved_files_current(worker->files);
    bool is_given = worker->stored != NULL && worker->stored->index == state->index &&
                    newest.origin != ORIGIN(SAVE) && newest.saved_at == state->stamp_ms;
    uint64_t due_ms = stored_state_due_ms(worker->stored);
    key->wake_at_ms = is_given ? due_ms : sleeper_wake_at_ms(state, due_ms);
    key->node = string_cache_get(state->strings, last_node(worker));
    key->rare = lasting_rare_fields(state, worker);
    key_take_copy(key, child_file_copy(worker));
    if (worker->rare->data != NULL) {
        key->data = message_copy(&worker->rare->data->base);
        if (worker->node != NULL) key->data->provisional = false; /* it may have started */
    }
    return key;
}

void sleeper_store(struct state *state, const struct child_record *worker)
{
    key_table_put(state_key_table(state, worker->spec->service), key_of_worker(state, worker));
}

/* Messages wait like an overdue alarm only if the last process has made no progress with them. */
static void take_inbox(const struct state *state, struct key_record *key,
                       const struct child_record *worker)
{
    key->inbox = inbox_ref(worker->inbox);
    uint64_t at_ms = worker_due_ms(NULL, key->inbox);
    if (at_ms == 0) return;
    bool has_moved = worker->rare->inbox_moved_index > worker->epoch;
    if (key_failure(key) != NULL) {
        /* They may be old for other reasons, such as a stop of the service. */
        uint64_t pause_ms = (uint64_t)ALARM_RETRY_MIN_MS << MIN(worker->rare->worker_retries, 32);
        uint64_t by_failures_ms = MAX(at_ms, state->stamp_ms + pause_ms);
        uint64_t by_age_ms = sleeper_wake_at_ms(state, at_ms);
        at_ms = MIN(by_failures_ms, by_age_ms);
    } else if (!has_moved) {
        at_ms = sleeper_wake_at_ms(state, at_ms);
    }
    key->wake_at_ms = key->wake_at_ms != 0 ? MIN(key->wake_at_ms, at_ms) : at_ms;
}

void sleepers_unload(struct state *state)
{
    GTree *asleep = state->keys->asleep;
    while (g_tree_nnodes(asleep) > 0) {
        const struct child_record *worker = g_tree_node_value(g_tree_node_first(asleep));
        if (child_is_temporary_key(worker)) {
            g_autofree char *name = g_strdup(worker->name);
            state_remove_child(state, name);
            continue;
        }
        struct key_record *key = key_of_worker(state, worker);
        take_inbox(state, key, worker);
        key_table_put(state_key_table(state, worker->spec->service), key);
        state_unload_child(state, worker->name);
    }
}

/* ------------------------------------------------------ from a key to a child */

/* Catches up on adoption_begin_era and adoption_confirm, which visit only child records. */
static void follow_recovery(const struct state *state, const struct key_table *table,
                            struct child_record *next)
{
    Brood__ChildRare *rare = next->rare;
    if (state->era.number > 1 && next->modify_index < state->era.index) {
        if (rare->recovery == NULL)
            rare->recovery = message_new(&brood__child_recovery__descriptor);
        rare->recovery->unconfirmed = true;
        rare->recovery->found = false;
        rare->recovery->was_stopped = true;
    }
    if (child_is_in_doubt(next) &&
        table->head->confirmed_index > MAX(next->modify_index, state->era.index))
        rare->recovery->unconfirmed = false;
}

/* A key that has deleted itself can return from the removed ones. Its deletion is then over, and an
 * agent that saw it would give the process no work. */
static struct stored_state *stored_of_sleeper(const struct key_record *key)
{
    Brood__StoredState message = stored_state_message(key->stored);
    if (!message.deletes_key) return stored_state_ref(key->stored);
    message.deletes_key = false;
    return stored_state_apply(NULL, &message);
}

struct child_record *key_as_child(const struct state *state, const struct key_record *key)
{
    const struct key_table *table = table_of_key(state, key->name);
    const struct workload *service = state_service(state, table->head->workload);
    struct child_record *next = child_record_new(key->name, spec_ref(service->wanted->spec));
    if (key->rare != NULL) child_set_rare(next, message_copy(&key->rare->base));
    next->generation = next->assigned_generation = 1;
    next->release = service->wanted->release;
    next->desired = BROOD__DESIRED__DESIRED_STOPPED;
    next->state = next->reported_state = BROOD__CHILD_STATE__STOPPED;
    const char *failure = key_failure(key);
    const char *condition = service->stopped ? "its service is stopped" : REASON_ASLEEP;
    const char *detail = failure != NULL ? failure : next->rare->incident;
    const char *link = failure != NULL ? "; its last run failed: " : "; ";
    g_autofree char *reason = g_strconcat(condition, detail != NULL ? link : NULL, detail, NULL);
    shared_string_set(&next->reason, reason);
    next->create_index = key->create_index;
    next->modify_index = key->modify_index;
    next->since_ms = key->used_ms;
    next->epoch = key->epoch;
    next->started_at_ms = key->started_at_ms;
    next->incarnation = key->incarnation;
    next->restarts = key->restarts;
    next->rare->key_number = key->number;
    next->rare->worked_spec = key->worked_spec;
    next->rare->exits_at_once = key->exits_at_once;
    next->has_run = key->has_run && key->release == service->wanted->release;
    bool is_discarded = key->modify_index < table->head->discarded_index;
    next->stored = is_discarded ? stored_state_without_data(key->stored) : stored_of_sleeper(key);
    next->inbox = inbox_ref(key->inbox);
    if (is_discarded) {
        g_clear_pointer(&next->rare->conflict_state, message_free);
        g_clear_pointer(&next->rare->trial, message_free);
    }
    next->previous_node = shared_string_ref(key->node);
    next->files = is_discarded
                      ? versions_after_discard(state, key, table->head->discarded_index - 1)
                      : saved_files_ref(key->files);
    child_take_copy(next, key_file_copy(key));
    if (key->data != NULL) next->rare->data = message_copy(&key->data->base);
    data_follow_spec(state, next);
    follow_recovery(state, table, next);
    return next;
}

struct child_record *removed_as_child(const struct key_table *table, const struct spec *spec,
                                      const struct key_record *key)
{
    struct child_record *next = child_record_new(key->name, spec_ref(spec));
    if (key->rare != NULL) child_set_rare(next, message_copy(&key->rare->base));
    next->generation = next->assigned_generation = 1;
    next->release = key->release;
    next->desired = BROOD__DESIRED__DESIRED_STOPPED;
    next->state = next->reported_state = BROOD__CHILD_STATE__STOPPED;
    shared_string_set(&next->reason, "it was removed, and its data is kept");
    next->create_index = key->create_index;
    next->modify_index = key->modify_index;
    next->epoch = key->epoch;
    next->since_ms = next->is_worker ? key->used_ms : table->head->removed_ms;
    next->stored = stored_state_ref(key_table_stored(table, key));
    next->previous_node = shared_string_ref(key->node);
    next->files = saved_files_ref(key->files);
    child_take_copy(next, key_file_copy(key));
    if (key->data != NULL) next->rare->data = message_copy(&key->data->base);
    return next;
}

const struct child_record *sleeper_load(struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    if (child != NULL) return child;
    struct key_table *table = table_of_key(state, name);
    const struct key_record *key = key_table_get(table, name);
    if (key == NULL) return NULL;
    const struct workload *service = state_service(state, table->head->workload);
    if (state_supervisor(state, service->wanted->spec->application) == NULL) return NULL;
    struct child_record *loaded = key_as_child(state, key);
    key_table_remove(table, key);
    data_forget(state, loaded->name); /* the name was free while its service was removed */
    state_load_child(state, loaded);
    return loaded;
}

/* ------------------------------------------------------------ other changes */

void sleeper_delete(struct state *state, const struct key_record *key, const char *reason)
{
    struct key_table *table = table_of_key(state, key->name);
    const struct workload *service = state_service(state, table->head->workload);
    struct event event = {.topic = BROOD__EVENT__TOPIC__CHILD,
                          .type = "removed",
                          .name = key->name,
                          .application = application_name(service->name, service->wanted->spec),
                          .reason = reason,
                          .state = -1,
                          .previous_state = BROOD__CHILD_STATE__STOPPED,
                          .epoch = key->epoch,
                          .frees_place = key->data != NULL};
    state_emit(state, &event);
    state->children_index = state->index;
    files_record_release(state, key->name, key->files, key->copy_epoch);
    state_post_inbox(state, key->name, key->inbox, INBOX_RETURN);
    key_table_keep_receipts(table, key->name, key->stored, state->steady_ms);
    key_table_remove(table, key);
}

void sleepers_confirm(struct state *state, const char *service)
{
    struct key_table *table = state_key_table(state, service);
    if (table != NULL) table->head->confirmed_index = state->index;
}

/* ------------------------------------------------------------------ reading */

const struct key_record *state_sleeper(const struct state *state, const char *name)
{
    return key_table_get(table_of_key(state, name), name);
}

const struct workload *state_sleeper_service(const struct state *state, const char *name)
{
    const struct key_table *table = table_of_key(state, name);
    return key_table_get(table, name) != NULL ? state_service(state, table->head->workload) : NULL;
}

struct child_record *state_child_or_sleeper(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    if (child != NULL) return child_ref(child);
    const struct key_record *key = state_sleeper(state, name);
    return key != NULL ? key_as_child(state, key) : NULL;
}

static const void *next_key(struct record_walk *walk)
{
    return key_of_name(name_cursor_next(&walk->names));
}

static const void *previous_key(struct record_walk *walk)
{
    return key_of_name(name_cursor_previous(&walk->names));
}

struct record_walk walk_sleepers(const struct state *state, const char *service, const char *after)
{
    const struct key_table *table = state_key_table(state, service);
    struct record_walk walk = {.next = next_key};
    if (table != NULL) walk.names = name_set_after(table->keys, after);
    return walk;
}

struct record_walk walk_last_keys(const struct state *state, const char *service,
                                  enum key_index index)
{
    const struct key_table *table = state_key_table(state, service);
    struct record_walk walk = {.next = previous_key};
    if (table != NULL) walk.names = name_set_end(table->indexes[index]);
    return walk;
}

/* Walks over children and sleepers together, in the order of names. */
struct merged_walk {
    struct record_walk children, keys;
    const struct child_record *child; /* the next of each; NULL at the end */
    const struct key_record *key;
};

static struct merged_walk merge_walks(struct record_walk children, struct record_walk keys)
{
    struct merged_walk walk = {.children = children, .keys = keys};
    walk.child = children.next(&walk.children);
    walk.key = keys.next(&walk.keys);
    return walk;
}

static bool is_at_child(const struct merged_walk *walk)
{
    return walk->child != NULL &&
           (walk->key == NULL || strcmp(walk->child->name, walk->key->name) < 0);
}

/* NULL at the end. */
static const char *current_name(const struct merged_walk *walk)
{
    if (is_at_child(walk)) return walk->child->name;
    return walk->key != NULL ? walk->key->name : NULL;
}

/* For child_unref. */
static struct child_record *current_child(const struct state *state, const struct merged_walk *walk)
{
    return is_at_child(walk) ? child_ref(walk->child) : key_as_child(state, walk->key);
}

static void advance(struct merged_walk *walk)
{
    if (is_at_child(walk)) {
        walk->child = walk->children.next(&walk->children);
        return;
    }
    /* After its service was created again, the key's former process may still be stopping. */
    if (walk->child != NULL && strcmp(walk->child->name, walk->key->name) == 0)
        walk->child = walk->children.next(&walk->children);
    walk->key = walk->keys.next(&walk->keys);
}

GPtrArray *state_service_page(const struct state *state, const char *service, const char *after,
                              size_t limit)
{
    g_autofree char *cursor = g_strdup(after);
    return state_service_search(state, service, "", &cursor, limit);
}

GPtrArray *state_service_search(const struct state *state, const char *service, const char *part,
                                char **after, size_t limit)
{
    GPtrArray *page = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    struct merged_walk walk = merge_walks(walk_service_children(state, service, *after),
                                          walk_sleepers(state, service, *after));
    const char *name = NULL;
    for (size_t examined = 0; examined < limit; examined++) {
        name = current_name(&walk);
        if (name == NULL) break;
        if (key_name_contains(name, part)) g_ptr_array_add(page, current_child(state, &walk));
        advance(&walk);
    }
    string_set(after, name);
    return page;
}

static int compare_key_records(const void *first, const void *second)
{
    const struct key_record *const *left = first, *const *right = second;
    return strcmp((*left)->name, (*right)->name);
}

GPtrArray *state_children_page(const struct state *state, const GPtrArray *services,
                               const char *after, size_t limit)
{
    /* The keys of one service are adjacent, so the first of each decides the order of all. */
    g_autoptr(GPtrArray) firsts = g_ptr_array_new();
    EACH_POINTER (const char, service, services) {
        struct record_walk keys = walk_sleepers(state, service, after);
        const struct key_record *first = keys.next(&keys);
        if (first != NULL) g_ptr_array_add(firsts, (void *)first);
    }
    g_ptr_array_sort(firsts, compare_key_records);
    GPtrArray *page = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    struct merged_walk walk = {.children = walk_children(state, after)};
    walk.child = walk.children.next(&walk.children);
    for (guint begun = 0; page->len < limit; advance(&walk)) {
        if (walk.key == NULL && begun < firsts->len) {
            const struct key_record *first = firsts->pdata[begun];
            begun++;
            walk.keys =
                walk_sleepers(state, table_of_key(state, first->name)->head->workload, after);
            walk.key = walk.keys.next(&walk.keys);
        }
        if (current_name(&walk) == NULL) break;
        g_ptr_array_add(page, current_child(state, &walk));
    }
    return page;
}

bool key_name_contains(const char *name, const char *part)
{
    const char *key = key_name_key(name) ?: name;
    size_t length = strlen(part);
    for (; *key != '\0'; key++)
        if (g_ascii_strncasecmp(key, part, length) == 0) return true;
    return length == 0;
}

struct key_totals state_key_totals(const struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    if (table == NULL) return (struct key_totals){0};
    struct key_totals totals = table->children;
    totals.asleep += (uint32_t)name_set_count(table->keys);
    totals.state_bytes += table->state_bytes;
    totals.receipt_bytes += table->receipt_bytes;
    totals.version_bytes += table->version_bytes;
    totals.file_bytes += table->file_bytes;
    return totals;
}

uint32_t state_sleepers_on(const struct state *state, const char *service, const char *node)
{
    const struct key_table *table = state_key_table(state, service);
    if (table == NULL) return 0;
    return GPOINTER_TO_UINT(g_hash_table_lookup(table->by_node, node)) +
           GPOINTER_TO_UINT(g_hash_table_lookup(table->copies, node));
}

bool sleepers_use_blob(const struct state *state, const char *sum)
{
    EACH_TREE_VALUE (const struct key_table, table, state->keys->tables)
        if (g_hash_table_contains(table->blobs, sum)) return true;
    EACH_TREE_VALUE (const struct key_table, table, state->keys->removed)
        if (g_hash_table_contains(table->blobs, sum)) return true;
    return false;
}

/* --------------------------------------------------------------- invariants */

static const char *check_table(const struct state *state, const struct key_table *table)
{
    const struct workload *service = state_service(state, table->head->workload);
    if (service == NULL || service->wanted->count != COUNT_ON_DEMAND)
        return "there are keys without an on-demand service";
    struct key_totals counted = {0};
    uint32_t holders = 0, restoring = 0;
    EACH_CHILD (worker, walk_service_children(state, service->name, NULL)) {
        if (!worker->is_worker || worker->removing) continue;
        if (key_table_get(table, worker->name) != NULL) return "a key is both awake and asleep";
        if (state_removed_key(state, worker->name) != NULL) return "a removed key is awake";
        if (!child_is_temporary_key(worker)) {
            counted.awake += 1;
            holders += worker_holds_place(worker);
        }
        if (child_awaits_restore(worker) && table->head->restore != NULL)
            restoring += worker->rare->restore->id == table->head->restore->id;
        counted.state_bytes += stored_state_size(worker->stored);
        counted.receipt_bytes += stored_state_receipt_bytes(worker->stored);
        counted.file_bytes += saved_files_current(worker->files).size_bytes;
    }
    EACH_KEY (key, walk_sleepers(state, service->name, NULL)) {
        if (state_removed_key(state, key->name) != NULL) return "a removed key is asleep";
        if (key_name_is_temporary(key->name)) return "a temporary key is asleep";
        counted.asleep += 1;
        counted.state_bytes += stored_state_size(key_table_stored(table, key));
        counted.receipt_bytes += stored_state_receipt_bytes(key->stored);
        counted.file_bytes += saved_files_current(key->files).size_bytes;
        if (key->rare == NULL) continue;
        g_autoptr(child_scope) sleeper = key_as_child(state, key);
        const char *broken = child_check_invariants(sleeper);
        if (broken != NULL) return broken;
    }
    struct name_cursor deleted = name_set_after(table->deleted, NULL);
    for (const struct key_record *key; (key = key_of_name(name_cursor_next(&deleted))) != NULL;)
        counted.receipt_bytes += stored_state_receipt_bytes(key->stored);
    struct key_totals totals = state_key_totals(state, service->name);
    if (totals.awake != counted.awake || totals.asleep != counted.asleep ||
        totals.state_bytes != counted.state_bytes || totals.file_bytes != counted.file_bytes ||
        totals.receipt_bytes != counted.receipt_bytes || table->places.holders != holders)
        return "the totals of a service's keys are wrong";
    if (table->head->restore != NULL && table->head->restore->waiting != restoring)
        return "a restore waits for other keys than it has stopped";
    return NULL;
}

const char *keys_check_invariants(const struct state *state)
{
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (child_is_asleep(child)) return "a sleeping worker has a child record";
        if (child->assigned->stays_awake != worker_is_watched(state, child))
            return "an agent is not told whether a rollout watches a worker";
        if (!child->is_worker || child->removing) continue;
        if (child_is_temporary_key(child) &&
            state_step_in(state, LAYER_RELEASE, child->name) == NULL)
            return "a temporary key has outlived its release";
        const struct key_table *table = state_key_table(state, child->spec->service);
        if (table == NULL || table != table_of_key(state, child->name))
            return "a worker does not belong to an on-demand service";
    }
    EACH_TREE_KEY (const Brood__KeyTable, head, state->keys->removed) {
        bool is_dated = head->has_removed_ms || head->kind == TABLE(FOUND_FILES);
        if (!is_dated && state_workload(state, head->workload) == NULL)
            return "the data of a removed workload has no time of removal";
    }
    EACH_TREE_VALUE (const struct key_table, table, state->keys->tables) {
        const char *broken = check_table(state, table);
        if (broken != NULL) return broken;
    }
    return NULL;
}
