/* use_order.h — a node's workers in the order in which they give way, for each service
 * (docs/design/workers.md#the-cache). Pure. Times are in milliseconds on any monotonic clock.
 *
 * Use is too frequent for events. A worker is therefore filed under the last use that is known, and
 * is asked only when it reaches the front. If it has been used since, it moves back. */
#ifndef BROOD_AGENT_SLEEP_DECIDE_USE_ORDER_H
#define BROOD_AGENT_SLEEP_DECIDE_USE_ORDER_H

#include <glib.h>
#include <stdint.h>

/* One search gives up on a list after this many workers that cannot give way. They move to its end,
 * so the next search examines others. */
#define USE_ORDER_BUSY_MAX 256

struct last_use {
    const char *name;
    uint64_t since_ms;
    bool only_alarm; /* it has had no request, but an alarm or a client that has reconnected */
};

struct use_query {
    const char *service; /* NULL: all */
    unsigned count;      /* the most that are wanted */
    uint64_t now_ms;
    /* Completes `use`, which has the name. Returns false if the worker cannot give way now. Must
     * not change the order. */
    bool (*examine)(struct last_use *use, void *data);
    void *data;
};

struct use_order;
struct use_order *use_order_new(void);
void use_order_free(struct use_order *order);

/* Copies the strings. Does nothing if the order has this epoch of the worker already. */
void use_order_add(struct use_order *order, const char *service, const char *name, uint64_t epoch);
/* Ignores an unknown name. */
void use_order_remove(struct use_order *order, const char *name);
/* The number of workers, used or not. */
unsigned use_order_count(const struct use_order *order);

/* Returns the struct last_use of the workers that give way first, in that order. Their names are
 * borrowed until the next addition or removal. The caller unrefs the array. Apart from the workers
 * that have been used since they were last examined, the cost is O(count) for each service. */
GArray *use_order_find(struct use_order *order, const struct use_query *query);

#endif
