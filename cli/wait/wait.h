/* wait.h — waits until a child reaches the requested state. */
#ifndef BROOD_CLI_WAIT_WAIT_H
#define BROOD_CLI_WAIT_WAIT_H

#include "cli/api.h"
#include <stdbool.h>
#include <stdint.h>

/* What --wait, --no-wait and --timeout say, for the commands whose default is to wait. */
struct wait_options {
    bool wait, no_wait;
    int64_t timeout_ms; /* -1: not given */
};
extern struct wait_options wait_options;

enum wait_goal {
    WAIT_RUNNING, /* or completed */
    WAIT_MOVED,   /* the same after a move, which may wait out a back-off */
    WAIT_STOPPED,
    WAIT_REMOVED,
};

enum wait_verdict {
    WAIT_ON,
    WAIT_REACHED,
    WAIT_NEVER, /* the goal will not be reached without intervention */
};
/* Pure: what a child's JSON (NULL: there is none) says about the goal. */
enum wait_verdict wait_judge(const cJSON *child, enum wait_goal goal);

/* Pure. Has somebody stopped it, so that it stays down until it is started? */
bool wait_stays_down(const cJSON *child);

/* Pure. Is the child pending with a reason, or waiting for its data? */
bool wait_is_unplaced(const cJSON *child);

/* Pure. "web is pending: no node fits", with the reason where there is one. Newly allocated. */
char *wait_describe(const char *name, const cJSON *child);

/* Phases whose duration the child's spec limits; the default timeout does not expire during them.
 */
enum wait_own {
    WAIT_OWN_NONE,
    WAIT_OWN_STOP,  /* of what ran before, up to its shutdown_ms */
    WAIT_OWN_START, /* of the new process, until it is ready, or not in time */
};
/* Pure. `*first_fencing_token`, initially 0, is the fencing token of the one process that is given
 * time to get ready. Later attempts count against the timeout. */
enum wait_own wait_own_time(const cJSON *child, uint64_t *first_fencing_token);

/* How long a child that no node can take is waited for: nodes that join take a moment. */
#define WAIT_PLACE_MS 5000

/* Pure. Does its spec have a readiness check? */
bool wait_has_readiness(const cJSON *child);

/* How long a child without a readiness check must run to count as started. */
#define WAIT_STABLE_MS 1000

/* The process that was seen running, and since when (monotonic_ms). */
struct wait_seen {
    uint64_t fencing_token;
    int64_t since_ms;
};

struct wait {
    enum wait_goal goal;
    int64_t deadline_ms;       /* of monotonic_ms; extended for the next child in turn */
    int64_t place_deadline_ms; /* applies while no node fits; INT64_MAX: none */
    int64_t extension_ms;      /* the timeout after a wait_own phase; 0: the deadline is strict */
    int64_t stable_ms;         /* RUNNING: it has run for so long by then */
    struct wait_seen seen;     /* by a wait before this one */
    uint64_t first_fencing_token; /* see wait_own_time */
    uint64_t index;               /* of our write, or 0 … */
    uint64_t generation;          /* … and the generation that it made, to detect other writers */
};
struct wait wait_for(enum wait_goal goal, int64_t timeout_ms);
/* The same for the value of --timeout. -1, not given: 30 s, plus the phases of enum wait_own. */
struct wait wait_for_option(enum wait_goal goal, int64_t timeout_ms);

/* A blocking query: returns when `path` has changed after `index` (0: at once), at the time
 * `limit_ms`, or after some seconds. True for success and for 404. */
bool wait_for_change(struct api *api, const char *path, uint64_t index, int64_t limit_ms,
                     struct api_response *response);

/* Waits by blocking queries. Then `response` holds the child's last JSON, and the exit code with a
 * message when it is not EXIT_DONE; `wait->seen` is what it has seen. */
bool wait_child(struct api *api, const char *name, struct wait *wait,
                struct api_response *response);

#endif
