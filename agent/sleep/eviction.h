/* eviction.h — the unused workers of this node, in the order in which they give way to others
 * (docs/design/workers.md#the-cache). The leader chooses among those of all nodes. The agent
 * chooses by itself only when the machine runs out of memory. Loop thread only. */
#ifndef BROOD_AGENT_SLEEP_EVICTION_H
#define BROOD_AGENT_SLEEP_EVICTION_H

#include "agent/life/decide/manager.h"
#include "lib/model/json/json_text.h"
#include <uv.h>

enum alarm_progress {
    ALARM_NONE,   /* none has been due in this epoch */
    ALARM_DUE,    /* the child has yet to reply to it */
    ALARM_HANDLED /* it has replied to one or to a stored message, and no alarm is due */
};

struct eviction_hooks {
    void *data;
    enum alarm_progress (*alarm_progress)(const char *name, void *data);
    /* Begins an idle stop, which may still be declined. Returns false if it has not begun. */
    bool (*begin_sleep)(const char *name, void *data);
    /* The worker is in use, and its place is needed. */
    void (*hurry)(const char *name, void *data);
    /* Like exceeded_limits_record, for a worker that keeps its place while others are refused. */
    void (*name_holder)(const char *name, const char *text, void *data);
};

struct eviction;
/* Borrows `manager`. */
struct eviction *eviction_open(uv_loop_t *loop, const struct manager *manager,
                               const struct eviction_hooks *hooks);
/* Freed by the loop's next turn. Accepts NULL. */
void eviction_close(struct eviction *eviction);

/* Call when a child's status changes. Ignores NULL, and any child but a worker. */
void eviction_track(struct eviction *eviction, const Brood__Assignment *assignment);
/* A call or a visitor has reached the child. Like the next three, this ignores any but a worker. */
void eviction_record_request(struct eviction *eviction, const char *name);
/* A client has reconnected by itself. A worker that has had no other request gives way first. */
void eviction_record_comeback(struct eviction *eviction, const char *name);
/* The child may be in use for `duration_ms` in a way that the agent cannot see. */
void eviction_protect(struct eviction *eviction, const char *name, uint64_t duration_ms);
/* The child's assignment has ended. */
void eviction_forget(struct eviction *eviction, const char *name);
/* The directory of the cgroup (version 2) that contains all children, or NULL. Copies it. */
void eviction_set_cgroup(struct eviction *eviction, const char *cgroup);
/* Compares the memory that is left for children with its margin soon, and then for as long as
 * workers give way because of it. Call it when the use of memory may have grown. */
void eviction_review_memory(struct eviction *eviction);

/* Returns the UnusedWorkers for an UnusedQuery, both in JSON, for g_free. An invalid query gets an
 * empty list. For the cost, see use_order_find. */
char *eviction_list_unused(struct eviction *eviction, struct json_text query);
/* Begins to put this epoch of a worker to sleep, unless that has begun. Returns false if it cannot
 * give way now, or has just declined to. */
bool eviction_evict(struct eviction *eviction, const char *name, uint64_t epoch);

#endif
