/* file_receiver.h — the agent's end of `brood cp`: writes the body of a request from a server into
 * the data directory of a running child, from where it is saved like the child's own writes. Loop
 * thread only; another thread does the I/O.
 *
 * The query has `name`, `epoch`, `path`, `max_bytes`, and optionally `file_name` and `executable`:
 * see struct incoming_target. */
#ifndef BROOD_AGENT_SAVES_FILE_RECEIVER_H
#define BROOD_AGENT_SAVES_FILE_RECEIVER_H

#include "agent/life/decide/manager.h"
#include "lib/model/fault.h"
#include <microhttpd.h>
#include <uv.h>

/* Borrowed until file_receiver_free. */
struct file_receiver_options {
    uv_loop_t *loop;
    const struct manager *manager;
    const char *data_dir; /* the agent's */
    void *data;
    void (*wake)(void *data); /* the connection has been resumed */
};

struct file_receiver;
/* For an authorized request. NULL with a fault, which is FAULT_UNAVAILABLE if the child has no
 * process of that epoch that is to keep running. */
struct file_receiver *file_receiver_new(struct file_receiver_options options,
                                        struct MHD_Connection *connection, struct fault *fault);
/* The child's name; borrowed. */
const char *file_receiver_child(const struct file_receiver *receiver);
/* Takes the next part of the body, or its end if `size` is 0, and may suspend the connection. Once
 * all is done, it returns the result, which is borrowed; until then NULL. */
const struct fault *file_receiver_take(struct file_receiver *receiver, const char *bytes,
                                       size_t size);
/* Resumes the connection if it is suspended, so that it can be closed. */
void file_receiver_end(struct file_receiver *receiver);
/* A file that is incomplete is discarded. */
void file_receiver_free(struct file_receiver *receiver);

#endif
