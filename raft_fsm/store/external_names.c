/* external_names.c — registered names of processes that brood does not run: the records, and the
 * order in which they were last refreshed. */
#include "lib/base/compare.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

struct external_names {
    GTree *by_name;    /* name → struct name_refresh */
    GTree *by_refresh; /* the same, by (index, name) */
    GTree *failing;    /* name → struct name_record, for those that have a notifier_error */
};

static int compare_refresh(const void *a, const void *b)
{
    const struct name_refresh *left = a, *right = b;
    return compare_unsigned(left->index, right->index)
               ?: strcmp(left->record->name, right->record->name);
}

static void slot_free(void *data)
{
    struct name_refresh *slot = data;
    name_unref(slot->record);
    g_free(slot);
}

struct external_names *external_names_new(void)
{
    struct external_names *names = g_new0(struct external_names, 1);
    names->by_name = g_tree_new_full(compare_keys, NULL, NULL, slot_free);
    names->by_refresh = g_tree_new(compare_refresh);
    names->failing = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    return names;
}

void external_names_free(struct external_names *names)
{
    g_tree_unref(names->failing);
    g_tree_unref(names->by_refresh);
    g_tree_unref(names->by_name);
    g_free(names);
}

void external_names_remove(struct external_names *names, const char *name)
{
    struct name_refresh *slot = g_tree_lookup(names->by_name, name);
    if (slot == NULL) return;
    g_tree_remove(names->by_refresh, slot);
    g_tree_remove(names->failing, name);
    g_tree_remove(names->by_name, name);
}

void external_names_put(struct external_names *names, struct name_record *record,
                        uint64_t refreshed_index)
{
    struct name_refresh *slot = g_new(struct name_refresh, 1);
    slot->record = record;
    slot->index = refreshed_index;
    external_names_remove(names, record->name);
    if (record->spec->notifier_error != NULL) g_tree_insert(names->failing, record->name, record);
    g_tree_insert(names->by_name, record->name, slot);
    g_tree_insert(names->by_refresh, slot, slot);
}

void external_names_refresh(struct external_names *names, const char *name,
                            uint64_t refreshed_index)
{
    struct name_refresh *slot = g_tree_lookup(names->by_name, name);
    g_tree_remove(names->by_refresh, slot);
    slot->index = refreshed_index;
    g_tree_insert(names->by_refresh, slot, slot);
}

uint64_t external_names_refreshed_index(const struct external_names *names, const char *name)
{
    const struct name_refresh *slot = g_tree_lookup(names->by_name, name);
    return slot != NULL ? slot->index : 0;
}

/* ------------------------------------------------------------------ reading */

const struct name_record *state_name(const struct state *state, const char *name)
{
    const struct name_refresh *slot = g_tree_lookup(state->external->by_name, name);
    return slot != NULL ? slot->record : NULL;
}

const struct name_record *state_name_after(const struct state *state, const char *after)
{
    struct record_walk walk = walk_tree(state->external->by_name, after, walk_next_value);
    const struct name_refresh *slot = walk.next(&walk);
    return slot != NULL ? slot->record : NULL;
}

struct record_walk walk_failing_notifiers(const struct state *state)
{
    return walk_tree(state->external->failing, NULL, walk_next_value);
}

size_t state_name_count(const struct state *state)
{
    return (size_t)g_tree_nnodes(state->external->by_name);
}

struct record_walk walk_refreshes(const struct state *state, uint64_t after)
{
    /* No name sorts after this one, so the bound follows all names of the index `after`. */
    struct name_record last = {.name = (char *)"\xff"};
    const struct name_refresh bound = {.record = &last, .index = after};
    return walk_tree(state->external->by_refresh, &bound, walk_next_key);
}
