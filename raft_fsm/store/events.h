/* events.h — a ring of recent events, identical on every server. Each event carries the index of
 * the command that caused it (`index`); the events of one command are adjacent. Pure; the state's
 * lock guards it. */
#ifndef BROOD_RAFT_FSM_STORE_EVENTS_H
#define BROOD_RAFT_FSM_STORE_EVENTS_H

#include "lib/base/shared_string.h"
#include "lib/model/schema/storage.pb-c.h"
#include "raft_fsm/store/record_ref.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>

/* Immutable once added. Reference-counted, so a reader can keep one without the state's lock. */
struct event {
    gatomicrefcount references;
    Brood__Event__Topic topic;
    uint64_t index;
    uint64_t at_ms;
    const char *type;                 /* a static string, such as "created" */
    const char *name;                 /* of the child, node or application */
    const char *application;          /* a child's; NULL for others */
    const char *previous_application; /* the one that the child has just left, or NULL */
    const char *node, *previous_node;
    const char *reason;
    const char *by, *from, *request_id; /* the caller, or NULL */
    uint64_t epoch;
    uint32_t incarnation;
    int32_t pid;
    /* Brood__ChildState, or Brood__NodeState for a node; -1: none. They are narrow because a server
     * keeps several events for each child. */
    int8_t state, previous_state;
    bool assignment;  /* the node's assignments have changed: agents that wait for them are woken */
    bool frees_place; /* a reservation (memory.h) or the halt of a rollout may have ended */
    bool of_worker;   /* the child belongs to an on-demand service */
    char name_bytes[];
};
/* Both return one reference, and copy the strings or take them from the cache. The caller's
 * identity is recorded only if all three of its strings are set. */
struct event *event_new(const struct event *draft, struct string_cache *strings);
struct event *event_from_message(const Brood__Event *message, struct string_cache *strings);
DEFINE_RECORD_REF(event_ref, struct event)
void event_unref(struct event *event);
/* Fills a message whose strings belong to `event`. */
void event_to_message(const struct event *event, Brood__Event *message);

struct events;
struct events *events_new(size_t size_max);
void events_free(struct events *events);
/* Takes ownership of the reference. Returns the event that it displaces (event_unref), or NULL. */
struct event *events_add(struct events *events, struct event *event);

/* A position counts the events added to this ring. It only grows, and is local to this server. */
uint64_t events_first_position(const struct events *events);
uint64_t events_end_position(const struct events *events); /* one past the newest */
/* Borrowed; `position` must lie in [first, end). */
const struct event *events_at(const struct events *events, uint64_t position);
/* The first position whose event has an index above `index`; the end when there is none. */
uint64_t events_after(const struct events *events, uint64_t index);
/* Whether the ring still has every event after `index`, so that a reader can resume there. */
bool events_reach_back_to(const struct events *events, uint64_t index);
/* The lowest index that a reader can resume after. */
uint64_t events_oldest_index(const struct events *events);
/* For a restored ring: everything up to `index` is gone. */
void events_set_oldest_index(struct events *events, uint64_t index);

#endif
