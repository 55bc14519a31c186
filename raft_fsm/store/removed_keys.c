#include "raft_fsm/store/removed_keys.h"
#include "lib/base/message.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/versions.h"

struct key_table *removed_keys_of(const struct state *state, const char *service)
{
    if (state_key_table(state, service) == NULL) return NULL;
    const char *application = state_service(state, service)->wanted->spec->application;
    return removed_table(state, service, application, TABLE(REMOVED_SINGLY));
}

static struct key_table *table_of_key(const struct state *state, const char *name)
{
    g_autofree char *service = key_name_service(name);
    return service != NULL ? removed_keys_of(state, service) : NULL;
}

const struct key_record *state_removed_key(const struct state *state, const char *name)
{
    return key_table_get(table_of_key(state, name), name);
}

static bool has_versions_to_inherit(const struct key_record *key)
{
    return key != NULL && saved_files_count(key->files) > 0;
}

uint64_t state_inherited_files_id(const struct state *state, const char *name)
{
    const struct key_record *key = state_removed_key(state, name);
    return has_versions_to_inherit(key) ? saved_files_id(key->files) : 0;
}

const Brood__EarlierKey *earlier_key_of(const struct state *state, const Brood__ChildRare *rare)
{
    const Brood__EarlierKey *earlier = rare != NULL ? rare->earlier_key : NULL;
    return earlier != NULL && earlier->until_ms > state->steady_ms ? earlier : NULL;
}

/* ----------------------------------------------------------------- removing */

/* A record of the existing key, for editing. */
static struct key_record *copy_key(const struct state *state, const char *service, const char *name)
{
    const struct key_table *table = state_key_table(state, service);
    const struct key_record *sleeper = key_table_get(table, name);
    if (sleeper == NULL) return key_of_worker(state, state_child(state, name));
    struct key_record *key = key_copy(sleeper);
    if (key_table_stored(table, sleeper) != sleeper->stored)
        key_discard_state(state, key, table->head->discarded_index - 1);
    return key;
}

/* Takes ownership of the record. */
static void keep_until(struct state *state, const char *service, struct key_record *key,
                       uint64_t until_ms)
{
    const struct spec *spec = state_service(state, service)->wanted->spec;
    Brood__KeyTable head = BROOD__KEY_TABLE__INIT;
    head.workload = (char *)service;
    head.application = (char *)spec->application;
    head.kind = TABLE(REMOVED_SINGLY);
    head.spec = (ProtobufCBinaryData){spec->size, (uint8_t *)spec->packed};
    key->used_ms = until_ms;
    key->wake_at_ms = 0;
    inbox_set(&key->inbox, NULL); /* the deletion posts it */
    removed_table_put(state, &head, key);
}

void removed_key_keep(struct state *state, const char *name)
{
    g_autofree char *service = key_name_service(name);
    struct key_record *key = copy_key(state, service, name);
    const Brood__EarlierKey *earlier = earlier_key_of(state, key->rare);
    uint64_t until_ms = state->steady_ms + (uint64_t)state->retention_ms;
    keep_until(state, service, key, MAX(until_ms, earlier != NULL ? earlier->until_ms : 0));
}

void removed_key_keep_earlier(struct state *state, const char *name)
{
    const struct key_record *sleeper = state_sleeper(state, name);
    const Brood__ChildRare *rare = sleeper != NULL ? sleeper->rare : state_child(state, name)->rare;
    if (earlier_key_of(state, rare) == NULL) return;
    g_autofree char *service = key_name_service(name);
    struct key_record *key = copy_key(state, service, name);
    key->rare->earlier_key->is_alone = true;
    keep_until(state, service, key, key->rare->earlier_key->until_ms);
}

/* ---------------------------------------------------------------- returning */

void removed_key_inherit(struct state *state, struct child_record *next)
{
    struct key_table *table = table_of_key(state, next->name);
    const struct key_record *key = key_table_get(table, next->name);
    if (key == NULL) return;
    child_inherit_inbox(state, next, key->inbox);
    if (has_versions_to_inherit(key)) {
        const struct version current = saved_files_current(key->files);
        Brood__EarlierKey earlier = BROOD__EARLIER_KEY__INIT;
        earlier.version = current.number;
        earlier.until_ms = key->used_ms;
        const Brood__EarlierKey *before = earlier_key_of(state, key->rare);
        /* Data that a worker has deleted itself is not held, or visitors could pile it up. */
        bool is_erased = before != NULL && before->is_alone;
        if (is_erased) earlier.version = before->version;
        const struct version_change change = {
            .origin = ORIGIN(DELETION),
            .files_number = current.files_number + (current.content_id != 0),
            .begins_anew = true,
            .held_ms = is_erased ? 0 : key->used_ms - MIN(key->used_ms, state->steady_ms),
            .replaced_by = state->index};
        const struct version_rule rule = version_rule_without_limits(state);
        next->files = versions_add(key->files, key->stored, &change, &rule);
        next->rare->earlier_key = message_copy(&earlier.base);
        files_record_change(state, key->name, key->files, next->files);
        files_request_sweep(state); /* its copy has become stale */
    } else {
        files_record_release(state, key->name, key->files, key->copy_epoch);
    }
    removed_table_remove(state, table, key);
}

void removed_key_bring_back(struct state *state, const struct key_record *key)
{
    g_autofree char *service = key_name_service(key->name);
    struct key_table *table = state_key_table(state, service);
    struct key_table *removed = removed_keys_of(state, service);
    struct key_record *next = key_copy(key);
    /* States that were discarded meanwhile did not include this one. */
    next->modify_index = MAX(next->modify_index, table->head->discarded_index);
    next->used_ms = state->steady_ms;
    next->wake_at_ms = sleeper_wake_at_ms(state, worker_due_ms(next->stored, next->inbox));
    stored_state_unref(key_table_take_receipts(table, next->name)); /* it has them itself */
    removed_table_remove(state, removed, key_table_get(removed, next->name));
    key_table_put(table, next);
    state->children_index = state->index;
}

/* ------------------------------------------------------------------ erasing */

static struct key_table *find_keeper(const struct state *state, const char *name)
{
    g_autofree char *service = key_name_service(name);
    if (state_key_table(state, service) != NULL)
        return state_removed_key(state, name) != NULL ? removed_keys_of(state, service) : NULL;
    g_autoptr(GPtrArray) tables = key_tables_named(state, service);
    EACH_POINTER (struct key_table, table, tables)
        if (key_table_get(table, name) != NULL) return table;
    return NULL;
}

bool removed_key_is_kept(const struct state *state, const char *name)
{
    return find_keeper(state, name) != NULL;
}

void removed_key_purge(struct state *state, const char *name)
{
    for (struct key_table *table; (table = find_keeper(state, name)) != NULL;) {
        const struct key_record *key = key_table_get(table, name);
        files_record_release(state, key->name, key->files, key->copy_epoch);
        state_record_erased_messages(state, name, inbox_count(key->inbox));
        removed_table_remove(state, table, key);
    }
}

const struct key_record *removed_key_due(const struct state *state, const char *service,
                                         uint64_t steady_ms)
{
    const struct key_table *table = removed_keys_of(state, service);
    const struct key_record *key =
        table != NULL ? key_table_first(table, KEYS_WITHOUT_ALARM) : NULL;
    /* A recovered cluster may yet find that it was brought back. */
    return key != NULL && key->used_ms <= steady_ms && state_has_adopted_files(state) ? key : NULL;
}
