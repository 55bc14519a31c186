/* manager_order.c — extends a child's stop delay until the stopping children that depend on it
 * have exited (step 4 in raft_fsm/child/stop_plan.h). The servers say when that is, except while
 * the node shuts down. */
#include "agent/life/decide/manager_internal.h"
#include "lib/base/each.h"
#include "lib/model/stop_order.h"

/* Besides, every exit causes a review. */
#define REVIEW_INTERVAL_MS 1000

static void add_if_stopping(GArray *items, const struct child *child)
{
    if (!child_state_is_alive(child->state) || child->state == CHILD_DISOWNED ||
        child->unkillable || child_wants_up(child))
        return;
    const Brood__Assignment *assignment = child->assignment;
    const Brood__ChildSpec *spec = assignment->spec;
    struct stop_item item = {.name = child->name,
                             .service = spec->service,
                             .stop_before = spec->stop_before,
                             .stop_before_count = spec->n_stop_before,
                             .follows =
                                 spec->placement != NULL ? spec->placement->same_node_as : NULL,
                             .ordered_by = assignment->ordered ? spec->application : NULL,
                             .order_index = assignment->order_index,
                             .order_place = assignment->order_place,
                             .per_node = assignment->per_node};
    g_array_append_val(items, item);
}

void manager_await_dependents(struct manager *manager, struct child *child)
{
    const Brood__Assignment *assignment = child->assignment;
    if (assignment->stops_in_order || assignment->awaits_dependents)
        child->dependents_ms = NO_DEADLINE;
    if (assignment->stops_in_order) manager->order_review_ms = manager->now_ms;
}

void manager_follow_order(struct manager *manager, struct child *child)
{
    bool was_waiting = child->state == CHILD_DELAYING && child->dependents_ms == NO_DEADLINE;
    if (was_waiting) child->dependents_ms = manager->now_ms - child->delay_began_ms;
    if (was_waiting || child->state == CHILD_RUNNING) manager_await_dependents(manager, child);
}

void manager_review_order(struct manager *manager)
{
    manager->order_review_ms = manager->now_ms + REVIEW_INTERVAL_MS;
    /* In both cases, some of the dependents are not known to be stopping yet. */
    if (!manager->listed || (manager->leaving && !manager->stops_all)) return;
    g_autoptr(GArray) items = g_array_new(FALSE, FALSE, sizeof(struct stop_item));
    EACH_TREE_VALUE (const struct child, child, manager->children)
        add_if_stopping(items, child);
    stop_order_resolve((void *)items->data, items->len);
    bool any_waits = false;
    EACH_ELEMENT (const struct stop_item, item, items) {
        struct child *child = g_tree_lookup(manager->children, item->name);
        if (child->dependents_ms != NO_DEADLINE || !child->assignment->stops_in_order) continue;
        if (item->waits_for != NULL) {
            any_waits = true;
        } else if (child->state == CHILD_DELAYING) {
            child->dependents_ms = manager->now_ms - child->delay_began_ms;
            manager_enter(manager, child, LIFE_DELAY_STOP);
        } else {
            child->dependents_ms = 0;
        }
    }
    if (!any_waits) manager->order_review_ms = NO_DEADLINE;
}

bool manager_awaits_dependents(const struct manager *manager)
{
    return manager->order_review_ms != NO_DEADLINE;
}
