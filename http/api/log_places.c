#include "http/api/log_places.h"
#include "raft_fsm/store/keys.h"

#include <string.h>

/* For a sleeper too, the string belongs to the state: key_as_child only shares it. */
static const char *node_of_child(const struct child_record *child)
{
    return child == NULL ? NULL : child->node != NULL ? child->node : child->previous_node;
}

static const char *node_of_event(const struct event *event)
{
    return event->node != NULL ? event->node : event->previous_node;
}

static bool is_about(const struct event *event, const char *name)
{
    return event->topic == BROOD__EVENT__TOPIC__CHILD && strcmp(event->name, name) == 0;
}

const char *log_place_of(const struct state *state, const char *name, uint64_t epoch)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child != NULL && (epoch == 0 || epoch == child->epoch)) return node_of_child(child);
    for (size_t i = 0; child != NULL && i < child->rare->n_runs; i++)
        if (child->rare->runs[i]->epoch == epoch) return child->rare->runs[i]->node;
    g_autoptr(GPtrArray) events = state_child_events(state, name);
    for (guint end = events->len; end > 0; end--) {
        const struct event *event = events->pdata[end - 1];
        if (event->epoch == epoch && node_of_event(event) != NULL) return node_of_event(event);
    }
    return node_of_child(child);
}

struct log_process log_previous_process(const struct state *state, const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child != NULL && child->incarnation > 0) {
        if (child->node == NULL || child->state == BROOD__CHILD_STATE__BACKOFF)
            return (struct log_process){child->epoch, child->incarnation};
        if (child->incarnation > 1)
            return (struct log_process){child->epoch, child->incarnation - 1};
    }
    g_autoptr(GPtrArray) events = state_child_events(state, name);
    for (guint end = events->len; end > 0; end--) {
        const struct event *event = events->pdata[end - 1];
        if (event->incarnation > 0 &&
            (child == NULL || (event->epoch > child->create_index && event->epoch < child->epoch)))
            return (struct log_process){event->epoch, 0};
    }
    return (struct log_process){0};
}

enum log_next log_place_next(const struct state *state, const char *name, uint64_t created,
                             uint64_t epoch, struct log_place *next)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    const struct events *ring = state_events(state);
    bool same = child != NULL && child->create_index == created;

    if (same && child->epoch <= epoch) return LOG_NEXT_NONE; /* as nearly always */
    for (uint64_t position = events_after(ring, MAX(created, epoch));
         position < events_end_position(ring); position++) {
        const struct event *event = events_at(ring, position);
        if (!is_about(event, name)) continue;
        if (event->epoch > epoch && event->incarnation > 0 && node_of_event(event) != NULL) {
            *next = (struct log_place){event->epoch, node_of_event(event)};
            return LOG_NEXT_EPOCH;
        }
        if (event->state < 0) return LOG_NEXT_REMOVED;
    }
    if (!same) return LOG_NEXT_REMOVED; /* and the event has gone from the ring */
    if (child->incarnation == 0 || node_of_child(child) == NULL) return LOG_NEXT_NONE;
    *next = (struct log_place){child->epoch, node_of_child(child)};
    return LOG_NEXT_EPOCH;
}
