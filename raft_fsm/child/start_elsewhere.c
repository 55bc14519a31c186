#include "raft_fsm/child/start_elsewhere.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"

#define SEARCHED_NODES_MAX 32 /* in one round; each costs an assignment */

bool child_tries_elsewhere(const struct state *state, struct child_record *next,
                           const Brood__ChildStatus *status)
{
    const struct child_record *old = state_child(state, next->name);
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(old));
    bool may_have_run_hooks = status->incarnation > 0 && spec_hooks(spec)->n_before_start > 0;
    bool is_job = next->spec->restart == BROOD__RESTART_POLICY__TEMPORARY;
    if (is_job && (status->has_started_at || may_have_run_hooks)) return false;
    /* An agent does not repeat the start of a job, even after a passing fault like a taken port. */
    if (!failure_is_of_node(next->failure) && !(is_job && status->incarnation == 0)) return false;
    if (!child_has_tried(next, next->previous_node))
        MESSAGE_APPEND(next->rare, tried_nodes, g_strdup(next->previous_node));
    if (next->rare->n_tried_nodes >= LIMIT_TRIED_NODES) return false;
    g_auto(fit_scope) fit = fit_open(state, old, next);
    return fit_find(&fit, NULL, NULL) != NULL;
}

bool child_may_start_later(const struct child_record *next)
{
    return next->has_run && next->spec->restart != BROOD__RESTART_POLICY__TEMPORARY &&
           failure_is_of_node(next->failure);
}

char *child_tried_reason(const struct child_record *child, const char *reason)
{
    if (child->rare->n_tried_nodes < 2) return g_strdup(reason);
    GString *text = g_string_new(reason);
    for (size_t i = 0; i < child->rare->n_tried_nodes; i++)
        g_string_append_printf(text, "%s%s", i == 0 ? " (tried on " : ", ",
                               child->rare->tried_nodes[i]);
    return g_string_free(g_string_append_c(text, ')'), FALSE);
}

/* --------------------------------------------------------- shared directories */

static uint32_t wait_round(const Brood__ChildStatus *status)
{
    return status->runner != NULL ? status->runner->data_wait_round : 0;
}

void data_search_follow_move(struct child_record *next)
{
    const char *node = next->rare->move_to != NULL ? next->rare->move_to : next->rare->avoid_node;
    if (!next->spec->has_shared || node == NULL) return;
    /* The search neither leaves a listed node nor returns to one. */
    STRINGS_CLEAR(next->rare, nodes_without_data);
    MESSAGE_APPEND(next->rare, nodes_without_data, g_strdup(node));
}

bool data_search_has_changes(const struct child_record *child, const Brood__ChildStatus *status)
{
    return wait_round(status) != child->assigned->data_wait_round;
}

static bool has_unsearched_node(const struct state *state, const struct child_record *next)
{
    g_auto(fit_scope) fit = fit_open(state, state_child(state, next->name), next);
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (!child_lacked_data_on(next, at.node->name) && fit_allows(&fit, at.node)) return true;
    return false;
}

void data_search_apply_status(struct state *state, struct child_record *next,
                              const Brood__ChildStatus *status)
{
    if (data_search_has_changes(next, status) || status->state == BROOD__CHILD_STATE__RUNNING)
        STRINGS_CLEAR(next->rare, nodes_without_data);
    next->assigned->data_wait_round = wait_round(status);
    if (!next->spec->has_shared || !child_awaits_data(next)) return;
    if (spec_is_job(next->spec) || next->prefetch != NULL || child_stop_is_offered(next)) return;
    if (child_lacked_data_on(next, next->node)) return;
    if (next->rare->n_nodes_without_data >= SEARCHED_NODES_MAX) return;
    MESSAGE_APPEND(next->rare, nodes_without_data, g_strdup(next->node));
    if (!has_unsearched_node(state, next)) return;
    g_autofree char *reason = g_strdup_printf(
        "its shared directory is not available on '%s'; trying another node", next->node);
    child_order_stop(state, next, reason);
}
