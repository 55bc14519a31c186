/* wait.h — waits until a child, or a node, is as it was asked to be. */
#ifndef BROOD_CLI_WAIT_H
#define BROOD_CLI_WAIT_H

#include "cli/api.h"
#include <stdbool.h>
#include <stdint.h>

enum wait_goal {
    WAIT_RUNNING, /* or completed, which a child reaches that has done its work */
    WAIT_MOVED,   /* the same of one that is moved: it may wait for the rest of its back-off */
    WAIT_STOPPED,
    WAIT_REMOVED,
};

enum wait_verdict {
    WAIT_ON,
    WAIT_REACHED,
    WAIT_NEVER, /* it will not get there by itself */
};
/* Pure: what a child's JSON (NULL: there is none) says about the goal. */
enum wait_verdict wait_judge(const cJSON *child, enum wait_goal goal);

/* Pure. Has somebody stopped it, so that it stays down until it is started? */
bool wait_stays_down(const cJSON *child);

/* Pure. Has no node been found for it, for a reason? */
bool wait_is_unplaced(const cJSON *child);

/* Pure. "web is pending: no node fits", with the reason where there is one. Newly allocated. */
char *wait_describe(const char *name, const cJSON *child);

/* Time that its spec gives it: nobody's patience ends in it. */
enum wait_own {
    WAIT_OWN_NONE,
    WAIT_OWN_STOP,  /* of what ran before, up to its shutdown_ms */
    WAIT_OWN_START, /* of the new process, until it is ready, or not in time */
};
/* Pure. `*readied` is the process that has been given time to become ready, 0 at first: a child
 * that has failed to is tried again, on the time of who waits. */
enum wait_own wait_own_time(const cJSON *child, uint64_t *readied);

/* How long a child that no node can take is waited for: nodes that join take a moment. */
#define WAIT_PLACE_MS 5000

/* Pure. Does its spec say how it proves itself, beyond having been started? */
bool wait_has_readiness(const cJSON *child);

/* What ends sooner was not started well. A child whose spec has a readiness proves itself. */
#define WAIT_STABLE_MS 1000

/* The process that was seen running, and since when (monotonic_ms). */
struct wait_seen {
    uint64_t fencing_token;
    int64_t since_ms;
};

struct wait {
    enum wait_goal goal;
    int64_t deadline_ms;       /* of monotonic_ms; later for who is waited for next */
    int64_t place_deadline_ms; /* give up earlier while it is pending with a reason; INT64_MAX: not
                                  earlier */
    int64_t patience_ms;   /* a child has its own time, and after a stop so long; 0: the deadline
                              holds whatever it does */
    int64_t stable_ms;     /* RUNNING: it has run for so long by then */
    struct wait_seen seen; /* by a wait before this one */
    uint64_t readied;      /* see wait_own_time */
    uint64_t index;        /* 0, or when it was written, and … */
    uint64_t generation;   /* … what its spec became then: what others make of it is another */
};
struct wait wait_for(enum wait_goal goal, int64_t timeout_ms);

/* What is at `path` once it has changed after `index` (0: at once), at `limit_ms`, or after some
 * seconds. True: an answer, or 404. */
bool wait_for_change(struct api *api, const char *path, uint64_t index, int64_t limit_ms,
                     struct reply *reply);

/* Waits by blocking queries. Then `reply` holds the child's last JSON, and the exit code with a
 * sentence when it is not EXIT_DONE; `wait->seen` is what it has seen. */
bool wait_child(struct api *api, const char *name, struct wait *wait, struct reply *reply);
/* Until a node has the state. */
bool wait_node(struct api *api, const char *name, const char *state, int64_t timeout_ms,
               struct reply *reply);

#endif
