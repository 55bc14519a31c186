/* waiters.h — a table of blocked readers, which decides whom to wake.
 *
 * A waiter states its interest and the last index that it has seen. The caller passes in events,
 * a new index or the time, and gets back the waiters to wake, which are removed from the table.
 * Pure; one thread. The cost of an event depends on the waiters for its name and for lists, not on
 * the total number of waiters. */
#ifndef BROOD_CONTROLPLANE_DECIDE_WAITERS_H
#define BROOD_CONTROLPLANE_DECIDE_WAITERS_H

#include "raft_fsm/store/events.h"
#include <glib.h>
#include <stdint.h>

enum waiter_kind {
    WAITER_TIME,        /* for nothing but its deadline */
    WAITER_INDEX,       /* until the state has reached `after` */
    WAITER_CHILD,       /* anything about the child `name`, or what is registered under it */
    WAITER_NAME,        /* the same, and about its surge replica or a service of that name */
    WAITER_NODE,        /* about the node `name`, including its number of children */
    WAITER_ASSIGNMENTS, /* what the node `name` is to run */
    WAITER_CHILDREN,    /* a list of children: the filters below */
    WAITER_GROUP,       /* the members of `group` in `state`, and whatever has that name */
    WAITER_SERVICES,    /* `service` with its replicas, or all services of `application`, or all */
    WAITER_NODES,       /* the list of nodes */
    WAITER_CLUSTER,     /* the cluster's settings and members */
    WAITER_EVENTS,      /* any event of `topics` (and of `name`, where it is set) */
};

/* Strings are borrowed for as long as the waiter is in a table. */
struct waiter_interest {
    enum waiter_kind kind;
    const char *name;
    /* Filters of WAITER_CHILDREN; all that are set must hold before or after the event. */
    const char *application, *service, *prefix, *node, *group;
    int state;       /* Brood__ChildState, -1: any */
    unsigned topics; /* bit 1 << Brood__Event__Topic */
};

/* The groups of the event's child. If they are not `known`, the event matches every group. */
struct waiter_groups {
    bool known;
    const char *const *names;
    size_t count;
};

/* Whether the event affects the interest. */
bool waiter_interest_matches(const struct waiter_interest *interest, const struct event *event,
                             const struct waiter_groups *groups);

struct waiter {
    struct waiter_interest interest;
    uint64_t after;       /* events up to this index are known already; WAITER_INDEX: the index
                             waited for */
    uint64_t deadline_ms; /* on the caller's clock; UINT64_MAX: none */
    void *data;           /* the caller's */
    /* Private to waiters.c. */
    struct waiter *previous, *next;
    uint64_t number;
    bool added;
};

struct waiters;
struct waiters *waiters_new(void);
/* The table must be empty. */
void waiters_free(struct waiters *waiters);

/* The caller owns the waiter, and must not move it until it has been woken or removed. */
void waiters_add(struct waiters *waiters, struct waiter *waiter);
/* Nothing happens when it is not in the table. */
void waiters_remove(struct waiters *waiters, struct waiter *waiter);
size_t waiters_count(const struct waiters *waiters);
/* Whether any waiter filters by group. If not, an event's groups need not be looked up. */
bool waiters_want_groups(const struct waiters *waiters);

/* Each appends the waiters to wake to `woken`, in the order in which they came, and takes them out
 * of the table. */
void waiters_wake_event(struct waiters *waiters, const struct event *event,
                        const struct waiter_groups *groups, GPtrArray *woken);
/* Wakes the polls of a node for a change at `index`, which has no event. */
void waiters_wake_assignments(struct waiters *waiters, const char *node, uint64_t index,
                              GPtrArray *woken);
/* Wakes all waiters of a kind, after a change that no event reports. */
void waiters_wake_kind(struct waiters *waiters, enum waiter_kind kind, GPtrArray *woken);
void waiters_wake_index(struct waiters *waiters, uint64_t index, GPtrArray *woken);
void waiters_wake_due(struct waiters *waiters, uint64_t now_ms, GPtrArray *woken);
void waiters_wake_all(struct waiters *waiters, GPtrArray *woken);

/* When the next one is due; UINT64_MAX: none. */
uint64_t waiters_deadline_ms(const struct waiters *waiters);

#endif
