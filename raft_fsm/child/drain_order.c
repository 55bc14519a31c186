#include "raft_fsm/child/drain_order.h"
#include "lib/base/message.h"
#include "lib/model/stop_order.h"
#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/store/runs.h"

GHashTable *drain_order_new(const struct state *state, const char *node, GHashTable *causes)
{
    g_autoptr(GArray) items = g_array_new(FALSE, FALSE, sizeof(struct stop_item));
    g_autoptr(GHashTable) unpacked = g_hash_table_new_full(NULL, NULL, NULL, message_free);
    EACH_CHILD (child, walk_assigned(state, node, 0)) {
        if (child->rare->pinned_node != NULL) continue; /* these leave last in any case */
        struct spec *spec = child_assigned_spec(child);
        if (spec->has_stop_before && !g_hash_table_contains(unpacked, spec))
            g_hash_table_insert(unpacked, spec, spec_unpack(spec));
        const Brood__ChildSpec *message = g_hash_table_lookup(unpacked, spec);
        struct stop_item item = {.name = child->name,
                                 .service = spec->service,
                                 .stop_before = message != NULL ? message->stop_before : NULL,
                                 .stop_before_count = message != NULL ? message->n_stop_before : 0,
                                 .follows = child->spec->follows,
                                 .ordered_by = child->ordered ? spec->supervisor : NULL,
                                 .order_index = child_order_index(child),
                                 .order_place = child->place,
                                 .leaves_with_target = !child_is_left_to_finish(child),
                                 .is_passive =
                                     causes != NULL && !g_hash_table_contains(causes, child->name)};
        g_array_append_val(items, item);
    }
    stop_order_resolve((void *)items->data, items->len);
    GHashTable *order = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    for (guint i = 0; i < items->len; i++) {
        const struct stop_item *item = &g_array_index(items, struct stop_item, i);
        if (item->waits_for != NULL)
            g_hash_table_insert(order, g_strdup(item->name), g_strdup(item->waits_for));
    }
    return order;
}
