#include "raft_fsm/store/events.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include <string.h>

struct events {
    size_t size_max;
    uint64_t first, end;  /* positions */
    uint64_t dropped;     /* the highest index of an event that is gone */
    struct event *ring[]; /* position modulo size_max */
};

static const char *const node_states[] = {"ready",   "silent", "lost",   "draining",
                                          "drained", "left",   "leaving"};

/* The shared strings of an event, which its message has under the same names. */
#define EVENT_TEXTS(DO, a, b)                                                                      \
    DO(a, b, application);                                                                         \
    DO(a, b, previous_application);                                                                \
    DO(a, b, node);                                                                                \
    DO(a, b, previous_node);                                                                       \
    DO(a, b, reason);                                                                              \
    DO(a, b, by);                                                                                  \
    DO(a, b, from);                                                                                \
    DO(a, b, request_id)
#define SHARE(event, strings, field) (event)->field = string_cache_get(strings, (event)->field)
#define UNREF(event, unused, field) shared_string_unref((event)->field)
#define BORROW(to, from, field) (to)->field = (char *)(from)->field

struct event *event_new(const struct event *draft, struct string_cache *strings)
{
    size_t name_size = draft->name != NULL ? strlen(draft->name) + 1 : 0;
    struct event *event =
        g_malloc(MAX(offsetof(struct event, name_bytes) + name_size, sizeof *event));
    *event = *draft;
    g_atomic_ref_count_init(&event->references);
    if (draft->name != NULL) event->name = memcpy(event->name_bytes, draft->name, name_size);
    if (draft->by == NULL || draft->from == NULL || draft->request_id == NULL)
        event->by = event->from = event->request_id = NULL;
    EVENT_TEXTS(SHARE, event, strings);
    return event;
}

void event_unref(struct event *event)
{
    if (event == NULL || !g_atomic_int_dec_and_test(&event->references)) return;
    EVENT_TEXTS(UNREF, event, NULL);
    g_free(event);
}

static const char *state_name(const struct event *event, int state)
{
    if (state < 0) return NULL;
    if (event->topic == BROOD__EVENT__TOPIC__NODE)
        return (size_t)state < G_N_ELEMENTS(node_states) ? node_states[state] : NULL;
    if (event->topic == BROOD__EVENT__TOPIC__ROLLOUT)
        return json_enum_name(&brood__rollout__state__descriptor, state);
    return json_enum_name(&brood__child_state__descriptor, state);
}

void event_to_message(const struct event *event, Brood__Event *message)
{
    brood__event__init(message);
    MESSAGE_SET(message, index, event->index);
    MESSAGE_SET(message, at, event->at_ms);
    MESSAGE_SET(message, topic, event->topic);
    message->type = (char *)event->type;
    message->name = (char *)event->name;
    EVENT_TEXTS(BORROW, message, event);
    message->state = (char *)state_name(event, event->state);
    message->previous_state = (char *)state_name(event, event->previous_state);
    if (event->epoch != 0) MESSAGE_SET(message, epoch, event->epoch);
    if (event->incarnation != 0) MESSAGE_SET(message, incarnation, event->incarnation);
    if (event->pid != 0) MESSAGE_SET(message, pid, event->pid);
}

static int8_t state_number(const struct event *event, const char *name)
{
    for (int8_t state = 0; name != NULL; state++) {
        const char *known = state_name(event, state);
        if (known == NULL) break;
        if (strcmp(known, name) == 0) return state;
    }
    return -1;
}

struct event *event_from_message(const Brood__Event *message, struct string_cache *strings)
{
    struct event draft = {.topic = message->topic,
                          .index = message->index,
                          .at_ms = message->at,
                          .type = g_intern_string(message->type),
                          .name = message->name,
                          .epoch = message->epoch,
                          .incarnation = message->incarnation,
                          .pid = message->pid};
    EVENT_TEXTS(BORROW, &draft, message);
    draft.state = state_number(&draft, message->state);
    draft.previous_state = state_number(&draft, message->previous_state);
    return event_new(&draft, strings);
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
    for (uint64_t position = events->first; position < events->end; position++)
        event_unref(events->ring[position % events->size_max]);
    g_free(events);
}

struct event *events_add(struct events *events, struct event *event)
{
    struct event *oldest = NULL;
    if (events->end - events->first == events->size_max) {
        oldest = events->ring[events->first % events->size_max];
        events->dropped = oldest->index;
        events->first += 1;
    }
    events->ring[events->end % events->size_max] = event;
    events->end += 1;
    return oldest;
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
