/* probe.h — one TCP or HTTP check of a child's port. It tries 127.0.0.1, then ::1, then the node's
 * own address. Loop thread only. */
#ifndef BROOD_AGENT_CHECKS_PROBE_H
#define BROOD_AGENT_CHECKS_PROBE_H

#include "agent/process_owner.h"
#include "agent/start/port_owner.h"
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct probe_options {
    const char *address; /* the node's; skipped if NULL or not numeric */
    uint32_t port;
    const char *path; /* GET it and expect 2xx or 3xx; NULL: a connection is enough */
    const char *host; /* the Host header; NULL: localhost */
    /* Only this child's response counts; NULL: anyone's. Its strings and `owners` must outlive the
     * probe. */
    const struct process_owner *child;
    struct port_owners *owners;
    uint64_t limit_ms;
};

struct probe;
/* `options` is copied. `done` is called once, from the loop, within `limit_ms`; `why` is "" on
 * success. */
struct probe *probe_begin(uv_loop_t *loop, const struct probe_options *options,
                          void (*done)(bool good, const char *why, void *data), void *data);
/* Prevents the call of `done`. Must not be used after `done` was called. Accepts NULL. */
void probe_cancel(struct probe *probe);

/* Implements child_checks_connections. It includes the probes that have reported their result and
 * are still reading the response. */
GHashTable *probes_connections(uv_loop_t *loop);

#endif
