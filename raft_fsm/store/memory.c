#include "raft_fsm/store/memory.h"
#include "lib/base/size_text.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/state_internal.h"

uint64_t child_memory_demand(const struct child_record *child)
{
    return child->is_worker ? 0 : child->spec->rare->memory_bytes;
}

bool child_keeps_memory(const struct child_record *child)
{
    return child_wants_to_run(child) || (child_binding(child) != NULL &&
                                         child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY &&
                                         child->state != BROOD__CHILD_STATE__COMPLETED);
}

const char *child_reserved_node(const struct child_record *child)
{
    if (child_reserved_bytes(child) == 0 || !child_keeps_memory(child)) return NULL;
    if (child->rare->booked_node != NULL) return child->rare->booked_node;
    const char *move_to = child->rare->move_to;
    if (child->node != NULL) return g_strcmp0(move_to, child->node) != 0 ? move_to : NULL;
    const char *only =
        child->rare->pinned_node != NULL ? child->rare->pinned_node : child_bound_node(child);
    if (only != NULL) return only;
    return move_to != NULL ? move_to : child->previous_node;
}

uint64_t child_reserved_bytes(const struct child_record *child)
{
    uint64_t kept = MIN(child->memory_bytes, child_memory_demand(child));
    if (child->rare->booked_node == NULL) return kept;
    bool stays = g_strcmp0(child->rare->booked_node, child->node) == 0;
    return child_memory_demand(child) - (stays ? kept : 0);
}

/* The child's part of the node's sums. Accepts NULL. */
static struct node_memory share_of(const struct child_record *child, const char *node)
{
    struct node_memory share = {0};
    if (child == NULL) return share;
    if (g_strcmp0(child->node, node) == 0) share.assigned = child->memory_bytes;
    if (g_strcmp0(child_reserved_node(child), node) == 0)
        share.reserved = child_reserved_bytes(child);
    return share;
}

/* ------------------------------------------------------------------ the sums */

GHashTable *memory_sums_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

static void count_bytes(uint64_t *sum, uint64_t bytes, bool one_more)
{
    *sum = one_more ? *sum + bytes : *sum - bytes;
}

static void count_on(GHashTable *sums, const char *node, const struct child_record *child,
                     bool one_more)
{
    if (node == NULL) return;
    struct node_memory *sum = g_hash_table_lookup(sums, node), share = share_of(child, node);
    if (sum == NULL) {
        sum = g_new0(struct node_memory, 1);
        g_hash_table_insert(sums, g_strdup(node), sum);
    }
    count_bytes(&sum->assigned, share.assigned, one_more);
    count_bytes(&sum->reserved, share.reserved, one_more);
    if (sum->assigned == 0 && sum->reserved == 0) g_hash_table_remove(sums, node);
}

void memory_sums_count(GHashTable *sums, const struct child_record *child, bool one_more)
{
    const char *reserved = child_reserved_node(child);
    if (child->memory_bytes == 0 && reserved == NULL) return;
    count_on(sums, child->node, child, one_more);
    if (g_strcmp0(reserved, child->node) != 0) count_on(sums, reserved, child, one_more);
}

bool memory_sums_equal(GHashTable *a, GHashTable *b)
{
    EACH_HASH_KEY (const char, node, a) {
        const struct node_memory *left = g_hash_table_lookup(a, node),
                                 *right = g_hash_table_lookup(b, node);
        if (right == NULL || left->assigned != right->assigned || left->reserved != right->reserved)
            return false;
    }
    return g_hash_table_size(a) == g_hash_table_size(b);
}

bool memory_reservation_shrinks(const struct child_record *old, const struct child_record *next)
{
    if (old != NULL && old->rare->booked_node != NULL)
        return next == NULL || g_strcmp0(old->rare->booked_node, next->rare->booked_node) != 0;
    const char *node = old != NULL ? child_reserved_node(old) : NULL;
    if (node == NULL) return false;
    struct node_memory share = share_of(next, node);
    return share.assigned + share.reserved < child_reserved_bytes(old);
}

struct node_memory state_node_memory(const struct state *state, const struct node_record *node)
{
    const struct node_memory *sum = g_hash_table_lookup(state->memory, node->name);
    struct node_memory memory = sum != NULL ? *sum : (struct node_memory){0};
    memory.node = node;
    EACH_TREE_KEY (const Brood__Stray, stray, state->strays)
        if (stray->live != NULL && strcmp(stray->node, node->name) == 0)
            memory.assigned += stray->live->memory_bytes;
    return memory;
}

/* ------------------------------------------------------------------ what fits */

/* A child that needs no more than it already holds may ignore other reservations. Otherwise, if a
 * node returns with less memory, its former children would all wait for each other. */
static struct node_memory taken_by_others(struct node_memory memory,
                                          const struct child_record *child, uint64_t needed)
{
    struct node_memory own = share_of(child, memory.node->name);
    memory.assigned -= own.assigned;
    memory.reserved = needed <= own.assigned + own.reserved ? 0 : memory.reserved - own.reserved;
    return memory;
}

uint64_t memory_free_for(struct node_memory memory, const struct child_record *child,
                         uint64_t needed)
{
    uint64_t capacity = memory.node->registration->memory_bytes;
    if (capacity == 0) return UINT64_MAX;
    struct node_memory taken = taken_by_others(memory, child, needed);
    return capacity - MIN(capacity, taken.assigned + taken.reserved);
}

bool state_memory_fits(const struct state *state, const struct node_record *node,
                       const struct child_record *child)
{
    uint64_t needed = child_memory_demand(child);
    return needed == 0 || needed <= memory_free_for(state_node_memory(state, node), child, needed);
}

char *memory_shortage_text(struct node_memory memory, const struct child_record *child,
                           uint64_t needed)
{
    uint64_t reserved = taken_by_others(memory, child, needed).reserved;
    GString *text = g_string_new(NULL);
    g_string_printf(text, "it needs %s, and '%s' has %s of %s free", size_text(needed).text,
                    memory.node->name, size_text(memory_free_for(memory, child, needed)).text,
                    size_text(memory.node->registration->memory_bytes).text);
    if (reserved > 0)
        g_string_append_printf(text, " (%s reserved for other children that will start there)",
                               size_text(reserved).text);
    return g_string_free(text, FALSE);
}
