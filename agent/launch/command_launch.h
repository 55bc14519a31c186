/* command_launch.h — prepares the launch request of a command that runs beside a child's process: a
 * check, or a command of `brood exec`. It is the child's own request with another command, and
 * without the child's sockets. Pool threads prepare it, so a stalled name service or disk delays
 * only that command. Loop thread only. */
#ifndef BROOD_AGENT_LAUNCH_COMMAND_LAUNCH_H
#define BROOD_AGENT_LAUNCH_COMMAND_LAUNCH_H

#include "agent/launch/launch.h"

struct command_request {
    const Brood__Assignment *assignment;
    const Brood__ChildStatus *status;
    char **command;
    size_t count;  /* of `command` */
    bool weak;     /* the node has no cgroups */
    bool attached; /* see runner_request_of_attached */
};

/* Receives a request that the command_launch owns, or NULL and the reason. */
typedef void command_launch_callback(const struct launch_request *request, const char *failure,
                                     void *data);

struct command_launch;
/* Borrows `launch` and `accounts`, and copies `request`. The loop calls `found` once. */
struct command_launch *command_launch_begin(uv_loop_t *loop, struct launch *launch,
                                            struct job_pool *accounts,
                                            const struct command_request *request,
                                            command_launch_callback *found, void *data);
/* Returns NULL while the request is being prepared, or if that failed. */
const struct launch_request *command_launch_get(const struct command_launch *command);
/* The program of a prepared command, even if the request starts a runner. Borrowed. */
const char *command_launch_program(const struct command_launch *command);
/* `found` is not called any more. Accepts NULL. */
void command_launch_free(struct command_launch *command);

#endif
