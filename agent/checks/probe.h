/* probe.h — one TCP or HTTP check of a child's port. Loop thread only. */
#ifndef BROOD_AGENT_CHECKS_PROBE_H
#define BROOD_AGENT_CHECKS_PROBE_H

#include "agent/processes/port_owner.h"
#include "agent/processes/process_owner.h"
#include "lib/model/schema/spec.pb-c.h"
#include <stdint.h>
#include <uv.h>

/* Where the child must answer. */
enum probe_scope {
    PROBE_PUBLISHED,  /* at the node's address; loopback is tried only to explain a failure */
    PROBE_LOCAL,      /* at 127.0.0.1 or ::1 */
    PROBE_ONLY_LOCAL, /* the same, and nowhere else */
    PROBE_UNDECLARED, /* at any of the three */
};

struct probe_options {
    /* The node's host name or address, without brackets. While it is NULL or has never been
     * resolved, every port counts as local: a silent name server must not stop children. */
    const char *address;
    uint32_t port;
    enum probe_scope scope;
    pid_t runner;         /* if not 0, the probe is made in the private network of this process */
    bool skips_diagnosis; /* of a refusal: does the child listen elsewhere? */
    const char *path;     /* GET it; NULL: a connection is enough */
    Brood__StringEntry *const *headers; /* validated by spec_check */
    size_t header_count;
    unsigned status; /* the one that passes; 0: any 2xx */
    /* Only this child's response counts; NULL: anyone's. Its strings and `owners` must outlive the
     * probe. */
    const struct process_owner *child;
    struct port_owners *owners;
    uint64_t limit_ms;
};

enum probe_result {
    PROBE_PASSED,
    PROBE_FAILED,
    PROBE_TIMED_OUT,
    PROBE_REFUSED, /* nothing listens there */
    PROBE_NOT_RUN, /* no connection for another reason, or the command could not be started */
};
/* `why` is borrowed. */
typedef void (*probe_done)(enum probe_result result, const char *why, void *data);

struct probe;
/* `options` is copied. `done` is called once, from the loop, within `limit_ms`; `why` is "" on
 * success. */
struct probe *probe_begin(uv_loop_t *loop, const struct probe_options *options, probe_done done,
                          void *data);
/* Prevents the call of `done`. Must not be used after `done` was called. Accepts NULL. */
void probe_cancel(struct probe *probe);

/* Implements child_checks_connections. It includes the probes that have reported their result and
 * are still reading the response. */
GHashTable *probes_connections(uv_loop_t *loop);

#endif
