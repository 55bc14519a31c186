/* probe.h — one question to a child's port: does it take a connection, does it answer a GET? Loop
 * thread only. It asks 127.0.0.1, and where the child does not listen there ::1 (the "localhost" of
 * some), and then the node's own address. */
#ifndef BROOD_AGENT_CHECKS_PROBE_H
#define BROOD_AGENT_CHECKS_PROBE_H

#include "agent/port_owner.h"
#include "agent/process_owner.h"
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct probe_question {
    const char *address; /* the node's, NULL or no number: it has none */
    uint32_t port;
    const char *path; /* of a GET, which 2xx and 3xx answer well; NULL: a connection is enough */
    const char *host; /* that is said with it; NULL: localhost */
    /* Another program's answers do not count; NULL: who answers is known. What it points at
     * outlives the probe, and so does `owners`. */
    const struct process_owner *child;
    struct port_owners *owners;
    uint64_t limit_ms;
};

struct probe;
/* `question` is copied. `answered` is called once, from the loop, within `limit_ms`; `why` is ""
 * when all is well. */
struct probe *probe_begin(uv_loop_t *loop, const struct probe_question *question,
                          void (*answered)(bool good, const char *why, void *data), void *data);
/* `answered` is not called any more. Not for one that has answered. NULL is taken. */
void probe_cancel(struct probe *probe);

#endif
