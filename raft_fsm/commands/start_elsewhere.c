/* start_elsewhere.c — a child that a node could not start at all is tried on a few others. */
#include "base/message.h"
#include "model/limits.h"
#include "raft_fsm/commands/apply_internal.h"
#include <string.h>

/* What is missing on one node may be there on another. */
static bool is_of_its_node(Brood__ChildStatus__Failure failure)
{
    return failure == BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND ||
           failure == BROOD__CHILD_STATUS__FAILURE__BAD_USER ||
           failure == BROOD__CHILD_STATUS__FAILURE__BAD_ARTIFACT ||
           failure == BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY ||
           failure == BROOD__CHILD_STATUS__FAILURE__START_FAILED;
}

static void add_tried(struct child_record *next, const char *node)
{
    guint count = next->rare->tried_nodes != NULL ? g_strv_length(next->rare->tried_nodes) : 0;
    if (child_has_tried(next, node)) return;
    next->rare->tried_nodes = g_renew(char *, next->rare->tried_nodes, count + 2);
    next->rare->tried_nodes[count] = g_strdup(node);
    next->rare->tried_nodes[count + 1] = NULL;
}

bool child_tries_elsewhere(const struct state *state, struct child_record *next)
{
    if (next->spec->restart == BROOD__RESTART_POLICY__TEMPORARY || !is_of_its_node(next->failure))
        return false;
    add_tried(next, next->previous_node);
    if (g_strv_length(next->rare->tried_nodes) >= LIMIT_TRIED_NODES) return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (!child_has_tried(next, at.node->name) &&
            state_node_refuses(at.node, spec, NULL) == NULL)
            return true;
    return false;
}

bool child_may_start_later(const struct child_record *next)
{
    return next->has_run && next->spec->restart != BROOD__RESTART_POLICY__TEMPORARY &&
           is_of_its_node(next->failure);
}

char *child_tried_reason(const struct child_record *child, const char *reason)
{
    if (child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return g_strconcat(reason, ", and it is temporary", NULL);
    if (child->rare->tried_nodes == NULL || g_strv_length(child->rare->tried_nodes) < 2)
        return g_strdup(reason);
    g_autofree char *nodes = g_strjoinv(", ", child->rare->tried_nodes);
    return g_strdup_printf("%s (tried on %s)", reason, nodes);
}
