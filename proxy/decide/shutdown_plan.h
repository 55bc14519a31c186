/* shutdown_plan.h — when a stopping proxy accepts connections, and when it exits. Pure.
 *
 * A successor may start only after this process has exited, so it keeps serving until it can exit
 * quickly. It then pauses. If a request turns out to be slow after all, it serves again, provided
 * that new connections could wait in a shared socket meanwhile. */
#ifndef BROOD_PROXY_DECIDE_SHUTDOWN_PLAN_H
#define BROOD_PROXY_DECIDE_SHUTDOWN_PLAN_H

#include <stdint.h>

#define SHUTDOWN_SLOW_MS 250 /* a request of this age prevents a pause */
#define SHUTDOWN_PAUSE_MS 500
#define SHUTDOWN_CLOSING_MS 5000 /* for the last requests */

enum shutdown_phase {
    SHUTDOWN_SERVING,
    SHUTDOWN_PAUSED,
    SHUTDOWN_CLOSING, /* it never accepts again */
    SHUTDOWN_DONE,
};

/* The owner sets the first two members, and zeroes the others. */
struct shutdown_plan {
    uint64_t signal_ms; /* when the stop began */
    uint64_t limit_ms;  /* how long it may keep serving */
    enum shutdown_phase phase;
    uint64_t since_ms; /* of the phase */
};

struct shutdown_facts {
    uint64_t oldest_ms;   /* when the oldest request began; UINT64_MAX: there is none */
    bool has_connections; /* that may still bring a request, or whose response is being sent */
    bool is_shared;       /* the listening socket outlives the process */
};

/* Call it every few milliseconds. */
void shutdown_plan_advance(struct shutdown_plan *plan, const struct shutdown_facts *facts,
                           uint64_t now_ms);

#endif
