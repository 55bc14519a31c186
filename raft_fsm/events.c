#include "raft_fsm/events.h"
#include "base/message.h"
#include "model/json.h"

struct events {
    size_t size_max;
    uint64_t first, end;  /* positions */
    uint64_t dropped;     /* the highest index of an event that is gone */
    struct event *ring[]; /* position modulo size_max */
};

static const char *const node_states[] = {"ready", "silent", "lost", "draining", "drained", "left"};

struct event *event_new(uint64_t index, uint64_t at_ms, Brood__Event__Topic topic, const char *type,
                        const char *name)
{
    struct event *event = g_new(struct event, 1);
    *event = (struct event){
        .index = index, .at_ms = at_ms, .topic = topic, .type = type, .name = g_strdup(name)};
    g_atomic_ref_count_init(&event->references);
    return event;
}

struct event *event_ref(const struct event *event)
{
    struct event *mutable = (struct event *)event;
    g_atomic_int_inc(&mutable->references);
    return mutable;
}

void event_unref(struct event *event)
{
    if (event == NULL || !g_atomic_int_dec_and_test(&event->references)) return;
    g_free(event->name);
    g_free(event->supervisor);
    g_free(event->previous_supervisor);
    g_free(event->node);
    g_free(event->previous_node);
    g_free(event->reason);
    g_free(event->by);
    g_free(event);
}

void event_set_caller(struct event *event, const char *by, const char *from, const char *request_id)
{
    if (by == NULL || from == NULL || request_id == NULL) return;
    event->by = g_malloc(strlen(by) + strlen(from) + strlen(request_id) + 3);
    event->from = g_stpcpy(event->by, by) + 1;
    event->request_id = g_stpcpy(event->from, from) + 1;
    g_stpcpy(event->request_id, request_id);
}

static const char *state_name(const struct event *event, int state)
{
    if (state < 0) return NULL;
    if (event->topic == BROOD__EVENT__TOPIC__NODE)
        return (size_t)state < G_N_ELEMENTS(node_states) ? node_states[state] : NULL;
    if (event->topic == BROOD__EVENT__TOPIC__DEPLOYMENT)
        return json_enum_name(&brood__deployment__state__descriptor, state);
    return json_enum_name(&brood__child_state__descriptor, state);
}

void event_to_message(const struct event *event, Brood__Event *message)
{
    brood__event__init(message);
    MESSAGE_SET(message, index, event->index);
    MESSAGE_SET(message, at, event->at_ms);
    MESSAGE_SET(message, topic, event->topic);
    message->type = (char *)event->type;
    message->name = event->name;
    message->supervisor = event->supervisor;
    message->previous_supervisor = event->previous_supervisor;
    message->node = event->node;
    message->previous_node = event->previous_node;
    message->reason = event->reason;
    message->by = event->by;
    message->from = event->from;
    message->request_id = event->request_id;
    message->state = (char *)state_name(event, event->state);
    message->previous_state = (char *)state_name(event, event->previous_state);
    if (event->epoch != 0) MESSAGE_SET(message, epoch, event->epoch);
    if (event->incarnation != 0) MESSAGE_SET(message, incarnation, event->incarnation);
    if (event->pid != 0) MESSAGE_SET(message, pid, event->pid);
}

static int state_number(const struct event *event, const char *name)
{
    for (int state = 0; name != NULL; state++) {
        const char *known = state_name(event, state);
        if (known == NULL) break;
        if (strcmp(known, name) == 0) return state;
    }
    return -1;
}

struct event *event_from_message(const Brood__Event *message)
{
    struct event *event = event_new(message->index, message->at, message->topic,
                                    g_intern_string(message->type), message->name);
    event->supervisor = g_strdup(message->supervisor);
    event->previous_supervisor = g_strdup(message->previous_supervisor);
    event->node = g_strdup(message->node);
    event->previous_node = g_strdup(message->previous_node);
    event->reason = g_strdup(message->reason);
    event_set_caller(event, message->by, message->from, message->request_id);
    event->state = state_number(event, message->state);
    event->previous_state = state_number(event, message->previous_state);
    event->epoch = message->epoch;
    event->incarnation = message->incarnation;
    event->pid = message->pid;
    return event;
}

struct events *events_new(size_t size_max)
{
    g_assert(size_max > 0);
    struct events *events = g_malloc0(sizeof *events + size_max * sizeof events->ring[0]);
    events->size_max = size_max;
    return events;
}

void events_free(struct events *events)
{
    if (events == NULL) return;
    for (uint64_t position = events->first; position < events->end; position++)
        event_unref(events->ring[position % events->size_max]);
    g_free(events);
}

void events_add(struct events *events, struct event *event)
{
    if (events->end - events->first == events->size_max) {
        struct event *oldest = events->ring[events->first % events->size_max];
        events->dropped = oldest->index;
        events->first += 1;
        event_unref(oldest);
    }
    events->ring[events->end % events->size_max] = event;
    events->end += 1;
}

uint64_t events_first_position(const struct events *events)
{
    return events->first;
}

uint64_t events_end_position(const struct events *events)
{
    return events->end;
}

const struct event *events_at(const struct events *events, uint64_t position)
{
    g_assert(position >= events->first && position < events->end);
    return events->ring[position % events->size_max];
}

uint64_t events_after(const struct events *events, uint64_t index)
{
    uint64_t low = events->first, high = events->end;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (events_at(events, middle)->index > index) high = middle;
        else low = middle + 1;
    }
    return low;
}

bool events_reach_back_to(const struct events *events, uint64_t index)
{
    return index >= events->dropped;
}

uint64_t events_oldest_index(const struct events *events)
{
    return events->dropped;
}

void events_set_oldest_index(struct events *events, uint64_t index)
{
    events->dropped = index;
}
