/* restarts.h — how often children were started again: the streak of each, the window of their
 * supervisor, and what happens at max_restarts. Documented in docs/reference/restarts.md. */
#ifndef BROOD_RAFT_FSM_CHILD_RESTARTS_H
#define BROOD_RAFT_FSM_CHILD_RESTARTS_H

#include "raft_fsm/store/state.h"

/* Clears the restart history of the child and its supervisor, after a manual start or a new
 * spec. */
void child_reset_restarts(struct state *state, struct child_record *next);
/* Takes over the failure counts of `status`, and returns the number of new failures. */
uint32_t child_record_failed_exits(struct child_record *next, const struct child_record *old,
                                   const Brood__ChildStatus *status);
/* restart_delay_ms for the child's spec, with a jitter that is the same on every server. */
uint64_t child_restart_delay_ms(const struct child_record *child, uint32_t streak,
                                uint32_t reschedules);
/* Keeps the child from being placed before the steady time `at_ms`. */
void child_set_restart_time(const struct state *state, struct child_record *next, uint64_t at_ms);
/* If its streak exceeds its `retries`, the reason for giving up, for g_free; otherwise NULL. An
 * agent applies the same rule to the restarts that it decides on. */
char *child_out_of_retries(const struct child_record *child);
enum restart_limit {
    RESTARTS_KEPT,
    RESTARTS_STOP_CHILD, /* `given_up` is set: the child must not run again */
    RESTARTS_STOP_ALL,   /* the same; store it, then call supervisor_stop_all */
};
/* Counts restarts against the supervisor's max_restarts, at the time of the current command. */
enum restart_limit child_count_restarts(struct state *state, struct child_record *next,
                                        uint32_t added);
void supervisor_stop_all(struct state *state, const char *name, const char *reason);

#endif
