/* restart_policy.h — decides, from an exit and the restart history, whether and when a child is
 * restarted. Pure: times are CLOCK_BOOTTIME in milliseconds, given by the caller; jitter comes from
 * a hash. */
#ifndef BROOD_AGENT_DECIDE_RESTART_POLICY_H
#define BROOD_AGENT_DECIDE_RESTART_POLICY_H

#include "agent/warden/protocol.h"
#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

/* How a process ended. */
struct child_exit {
    bool known;             /* false: no warden saw how it ended */
    bool started;           /* false: its program was never executed */
    bool fenced;            /* killed because the node's lease had ended */
    bool stopped;           /* the warden stopped it, on request or in a shutdown */
    int code;               /* of exit(); -1 when a signal ended it */
    int signal;             /* that ended it, or 0 */
    enum warden_oom oom;    /* was any of its processes killed for lack of memory? */
    const char *last_words; /* of its stderr, borrowed; NULL: none */
    const char *taken_port; /* after a short run: who holds its port; borrowed, or NULL */
    int sent_signal;        /* the stop signal that was sent, or 0 */
    bool late;              /* it did not end within limit_ms after that, and was killed */
    int64_t limit_ms;
    unsigned left;          /* processes that outlived the main one */
    const char *left_names; /* their names; if late, of those killed. Borrowed */
};

/* The history that determines a child's next restart. All zero is an empty history. */
struct restart_history {
    GArray *restarts_ms; /* uint64_t, oldest first: restarts within the window; NULL: none */
    uint32_t streak;     /* crashes since it last ran for reset_after_ms */
};
void restart_history_clear(struct restart_history *history);

enum restart_verdict {
    RESTART_NOW,
    RESTART_LATER,     /* at `at_ms` */
    RESTART_COMPLETED, /* success, and the policy does not restart it */
    RESTART_FAILED,    /* failure, and the policy does not restart it */
    RESTART_GIVEN_UP,  /* it has failed more often in a row than `retries` allows */
    RESTART_EXHAUSTED, /* the local budget is spent: `restarts` within `within_ms` */
};

struct restart_decision {
    enum restart_verdict verdict;
    uint64_t at_ms;
    uint32_t restarts;
    int64_t within_ms;
};

/* Whether the main process of a job has succeeded, but its subprocesses had to be stopped. */
bool restart_exit_is_unfinished(const Brood__ChildSpec *spec, const struct child_exit *exit);
/* Does the spec count this exit as a success? */
bool restart_exit_is_success(const Brood__ChildSpec *spec, const struct child_exit *exit);

/* Whether the exit was a success, and the run plus the pause of min_ms lasts at least
 * reset_after_ms. Such an exit does not count against the restart limit. */
bool restart_end_is_good(const Brood__ChildSpec *spec, const struct child_exit *exit,
                         uint64_t ran_ms);

/* Decides what follows the unrequested exit of a process that ran for `ran_ms`. A restart is
 * counted in `history`, unless restart_end_is_good. `seed` determines the jitter: the same seed
 * always gives the same delay. */
struct restart_decision restart_decide(const Brood__ChildSpec *spec, const struct child_exit *exit,
                                       uint64_t ran_ms, struct restart_history *history,
                                       uint64_t seed, uint64_t now_ms);

/* Does its policy require another start after such an end, regardless of its budget? */
bool restart_is_wanted(const Brood__ChildSpec *spec, const struct child_exit *exit);

/* Returns a seed for one exit of one process. Seeds are well distributed, so that children that
 * crash together do not restart together. */
uint64_t restart_seed(const char *name, uint64_t epoch, uint32_t incarnation);

#endif
