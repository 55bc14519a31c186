#include "controlplane/decide/name_leases.h"
#include "controlplane/decide/commands.h"
#include "lib/base/message.h"
#include <string.h>

#define JUMP_MS 1000      /* a longer gap between two calls means that the loop stalled */
#define TRY_AGAIN_MS 2000 /* before an expiry is proposed again */

struct lease {
    char *name;
    uint64_t refreshed_index, due_ms;
};

struct name_leases {
    GHashTable *by_name; /* name → lease; its order is never used */
    GTree *due;          /* the same, by (due_ms, name) */
    uint64_t seen_index; /* the newest refresh seen */
    uint64_t ticked_ms;
    uint64_t late_ms; /* total extension of all leases by gaps between ticks */
};

static int compare_due(const void *a, const void *b, void *data)
{
    const struct lease *left = a, *right = b;
    (void)data;
    if (left->due_ms != right->due_ms) return left->due_ms < right->due_ms ? -1 : 1;
    return strcmp(left->name, right->name);
}

static void lease_free(void *data)
{
    struct lease *lease = data;
    g_free(lease->name);
    g_free(lease);
}

struct name_leases *name_leases_new(void)
{
    struct name_leases *leases = g_new0(struct name_leases, 1);
    leases->by_name = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, lease_free);
    leases->due = g_tree_new_full(compare_due, NULL, NULL, NULL);
    return leases;
}

void name_leases_free(struct name_leases *leases)
{
    if (leases == NULL) return;
    g_tree_unref(leases->due);
    g_hash_table_unref(leases->by_name);
    g_free(leases);
}

void name_leases_clear(struct name_leases *leases)
{
    g_tree_remove_all(leases->due);
    g_hash_table_remove_all(leases->by_name);
    leases->seen_index = leases->ticked_ms = leases->late_ms = 0;
}

static void set_due(struct name_leases *leases, struct lease *lease, uint64_t due_ms)
{
    g_tree_remove(leases->due, lease);
    lease->due_ms = due_ms;
    g_tree_insert(leases->due, lease, lease);
}

static void add_item(Brood__ExpireNames *expire, const struct lease *lease)
{
    Brood__ExpireNames__Item *item = message_new(&brood__expire_names__item__descriptor);
    item->name = g_strdup(lease->name);
    item->refreshed_index = lease->refreshed_index;
    MESSAGE_APPEND(expire, items, item);
}

void name_leases_tick(struct name_leases *leases, const struct state *state, uint64_t now_ms,
                      GPtrArray *commands)
{
    uint64_t gap_ms = leases->ticked_ms != 0 ? now_ms - leases->ticked_ms : 0;
    if (gap_ms > JUMP_MS) leases->late_ms += gap_ms;
    leases->ticked_ms = now_ms;
    uint64_t counted_ms = now_ms - leases->late_ms; /* excluding the gaps between ticks */
    EACH_REFRESH (refresh, state, leases->seen_index) {
        const struct name_record *record = refresh->record;
        struct lease *lease = g_hash_table_lookup(leases->by_name, record->name);
        if (lease == NULL) {
            lease = g_new0(struct lease, 1);
            lease->name = g_strdup(record->name);
            g_hash_table_insert(leases->by_name, lease->name, lease);
        }
        lease->refreshed_index = refresh->index;
        set_due(leases, lease, counted_ms + (uint64_t)record->spec->ttl_ms);
        leases->seen_index = refresh->index;
    }
    Brood__Command *command = NULL;
    for (;;) {
        GTreeNode *first = g_tree_node_first(leases->due);
        struct lease *lease = first != NULL ? g_tree_node_key(first) : NULL;
        if (lease == NULL || lease->due_ms > counted_ms) break;
        if (state_name(state, lease->name) == NULL) { /* deleted, or already expired */
            g_tree_remove(leases->due, lease);
            g_hash_table_remove(leases->by_name, lease->name);
            continue;
        }
        if (command == NULL) command = commands_add(commands, BROOD__COMMAND__KIND_EXPIRE_NAMES);
        add_item(command->expire_names, lease);
        set_due(leases, lease, counted_ms + TRY_AGAIN_MS);
    }
}
