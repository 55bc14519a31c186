#include "raft_fsm/views/removed_workloads.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

static struct spec *last_spec(const struct key_table *table)
{
    return spec_from_packed(table->head->spec.data, table->head->spec.len);
}

static bool may_access(const Brood__Token *token, Brood__Rule__Right right,
                       const struct key_table *table)
{
    if (token_allows_all(token, right)) return true;
    g_autoptr(spec_scope) spec = last_spec(table);
    struct subject former = access_subject(table->head->workload, spec, NULL);
    return token_allows(token, right, &former);
}

const char *state_next_removed_name(const struct state *state, const char *after)
{
    Brood__KeyTable first = {.workload = (char *)(after != NULL ? after : ""), .application = ""};
    for (GTreeNode *at = g_tree_lower_bound(state->keys->removed, &first); at != NULL;
         at = g_tree_node_next(at)) {
        const Brood__KeyTable *head = g_tree_node_key(at);
        if (strcmp(head->workload, first.workload) != 0) return head->workload;
    }
    return NULL;
}

GArray *state_removed_workloads(const struct state *state, const Brood__Token *token,
                                const char *name)
{
    GArray *all = g_array_new(FALSE, FALSE, sizeof(struct removed_workload));
    g_autoptr(GPtrArray) tables = key_tables_named(state, name);
    EACH_POINTER (const struct key_table, table, tables) {
        const Brood__KeyTable *head = table->head;
        if (!removed_table_is_orphaned(state, table) || !removed_table_has_data(table) ||
            !may_access(token, BROOD__RULE__RIGHT__READ, table))
            continue;
        uint64_t kept_ms = removed_table_kept_ms(state, table);
        struct removed_workload removed = {
            .application = application_is_named(head->application) ? head->application : name,
            .keys = head->kind == TABLE(REMOVED_KEYS) ? name_set_count(table->keys) : 0,
            .removed_ms = head->removed_ms,
            .expires_ms = kept_ms != 0 ? head->removed_ms + kept_ms : 0};
        g_array_append_val(all, removed);
    }
    return all;
}

/* Of the tables of this kind that the token may access, the one that was removed last; or NULL. */
static const struct key_table *find_table(const struct state *state, const Brood__Token *token,
                                          Brood__Rule__Right right, const char *workload,
                                          Brood__KeyTable__Kind kind)
{
    const struct key_table *last = NULL;
    g_autoptr(GPtrArray) tables = key_tables_named(state, workload);
    EACH_POINTER (const struct key_table, table, tables) {
        if (table->head->kind != kind || !may_access(token, right, table)) continue;
        if (last == NULL || table->head->removed_ms > last->head->removed_ms) last = table;
    }
    return last;
}

static const struct key_table *find_keys(const struct state *state, const Brood__Token *token,
                                         Brood__Rule__Right right, const char *service)
{
    if (state_key_table(state, service) != NULL) return NULL;
    return find_table(state, token, right, service, TABLE(REMOVED_KEYS));
}

/* The name of a replica is that of its service, a '-' and a suffix. */
static const struct key_table *find_children(const struct state *state, const Brood__Token *token,
                                             Brood__Rule__Right right, const char *name)
{
    g_autofree char *workload = g_strdup(name);
    for (;;) {
        const struct key_table *table =
            find_table(state, token, right, workload, TABLE(REMOVED_CHILDREN));
        if (key_table_get(table, name) != NULL) return table;
        char *dash = strrchr(workload, '-');
        if (dash == NULL) return NULL;
        *dash = '\0';
    }
}

struct child_record *state_child_or_removed(const struct state *state, const Brood__Token *token,
                                            Brood__Rule__Right right, const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child != NULL && !child->removing) return g_steal_pointer(&child);
    g_autofree char *service = key_name_service(name);
    const struct key_table *table = service != NULL ? find_keys(state, token, right, service)
                                                    : find_children(state, token, right, name);
    const struct key_record *key = key_table_get(table, name);
    if (key == NULL) return g_steal_pointer(&child);
    g_autoptr(spec_scope) spec = last_spec(table);
    return removed_as_child(table, spec, key);
}

GPtrArray *state_removed_page(const struct state *state, const Brood__Token *token,
                              Brood__Rule__Right right, const char *service, const char *after,
                              size_t limit)
{
    const struct key_table *table = find_keys(state, token, right, service);
    if (table == NULL) return NULL;
    g_autoptr(spec_scope) spec = last_spec(table);
    GPtrArray *page = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    struct name_cursor names = name_set_after(table->keys, after);
    for (const char *name; page->len < limit && (name = name_cursor_next(&names)) != NULL;)
        g_ptr_array_add(page, removed_as_child(table, spec, key_of_name(name)));
    return page;
}
