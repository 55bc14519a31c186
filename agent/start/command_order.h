/* command_order.h — prepares the launch order of a command that runs beside a child's process: a
 * check, or a command of `brood exec`. It is the child's own order with another command, and
 * without the child's sockets. Worker threads prepare it, so a stalled name service or disk delays
 * only that command. Loop thread only. */
#ifndef BROOD_AGENT_START_COMMAND_ORDER_H
#define BROOD_AGENT_START_COMMAND_ORDER_H

#include "agent/start/launch.h"

struct command_request {
    const Brood__Assignment *assignment;
    const Brood__ChildStatus *status;
    char **command;
    size_t count;  /* of `command` */
    bool weak;     /* the node has no cgroups */
    bool attached; /* see runner_order_of_attached */
};

/* Receives an order that the command_order owns, or NULL and the reason. */
typedef void command_order_callback(const struct launch_order *order, const char *failure,
                                    void *data);

struct command_order;
/* Borrows `launch` and `accounts`, and copies `request`. The loop calls `found` once. */
struct command_order *command_order_begin(uv_loop_t *loop, struct launch *launch,
                                          struct job_pool *accounts,
                                          const struct command_request *request,
                                          command_order_callback *found, void *data);
/* Returns NULL while the order is being prepared, or if that failed. */
const struct launch_order *command_order_get(const struct command_order *order);
/* The program of a prepared command, even if the order starts a runner. Borrowed. */
const char *command_order_program(const struct command_order *order);
/* `found` is not called any more. Accepts NULL. */
void command_order_free(struct command_order *order);

#endif
