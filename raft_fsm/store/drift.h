/* drift.h — how a child differs from its spec, since when, and an index of such children.
 * controlplane/decide/convergence.h decides when a difference is a problem.
 *
 * All times are steady times in milliseconds. Pure; the state's lock guards the index. */
#ifndef BROOD_RAFT_FSM_STORE_DRIFT_H
#define BROOD_RAFT_FSM_STORE_DRIFT_H

#include "raft_fsm/store/state.h"

/* How long failures and incidents are remembered. */
#define RECENT_MS (15 * 60 * UINT64_C(1000))

enum drift {
    DRIFT_NONE,
    DRIFT_UNKNOWN,   /* its node does not report */
    DRIFT_QUEUED,    /* it waits for another child to start or stop */
    DRIFT_FAILING,   /* it should run, and has failed */
    DRIFT_UNPLACED,  /* it should run, and lacks a node that fits, or its data */
    DRIFT_PAUSED,    /* it waits between two runs or attempts */
    DRIFT_STARTING,  /* it should run, and is not ready */
    DRIFT_STOPPING,  /* its processes should end */
    DRIFT_WORKING,   /* it runs, and should finish within its time limit */
    DRIFT_ABSENT,    /* it is a member of a fixed set, and was stopped */
    DRIFT_OUTDATED,  /* it runs an earlier spec */
    DRIFT_MISPLACED, /* it runs on a node that it should leave */
};
/* Compares what is desired with what is observed. The result has held since child->since_ms. */
enum drift child_drift(const struct child_record *child);
/* Whether it keeps failing, and has not yet run for long enough to count as healthy again. */
bool child_is_on_probation(const struct child_record *child, uint64_t now_ms);
/* The text of its incident, borrowed, if that is recent; otherwise NULL. */
const char *child_recent_incident(const struct child_record *child, uint64_t now_ms);

/* Whether the child may have a problem at `now_ms`, or later without a change of its record. */
bool child_is_unconverged(const struct child_record *child, uint64_t now_ms);
/* For EACH_CHILD: all such children, and some that have recovered lately, by name, from the first
 * after `after` (NULL: from the beginning). */
struct record_walk walk_unconverged(const struct state *state, const char *after);

/* The limits that the child's node does not enforce, such as "cpu, pids", for g_free; or NULL. */
char *child_unenforced_limits(const struct child_record *child);
/* Whether the child runs replaced code, has reached a limit, or runs without one of its limits or
 * committed secrets. */
bool child_is_impaired(const struct state *state, const struct child_record *child);
/* Those children, by name. They have their own index because one upgrade can affect all children
 * for weeks, which must not slow down the users of walk_unconverged. */
struct record_walk walk_impaired(const struct state *state, const char *after);

/* When the node's record or one of its assignments last changed. A snapshot replaces this by its
 * own time, so no command may depend on it. */
uint64_t node_progress_ms(const struct state *state, const struct node_record *node);

/* ---- For raft_fsm/ alone. `next` is an edited copy, and `old` may be NULL. */

/* Records harm that the child's state does not show. Copies `text`. */
void child_record_incident(const struct state *state, struct child_record *next, const char *text);
/* Updates since_ms and the failures of a record that is about to replace `old`. */
void drift_track(const struct state *state, const struct child_record *old,
                 struct child_record *next);
/* Adds a stored record to the index, or removes it. */
void drift_index(struct state *state, const struct child_record *child);
/* Removes the children that have recovered from the index, at most once in RECENT_MS. */
void drift_prune(struct state *state);

/* Whether the child has not become ready in time, but keeps running because its health check has
 * `on_failure: unready`. */
bool child_start_is_overdue(const struct child_record *child);

#endif
