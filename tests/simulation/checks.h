/* checks.h — brood's guarantees, checked after every step. Violations go to world_fail. */
#ifndef BROOD_SIMULATION_CHECKS_H
#define BROOD_SIMULATION_CHECKS_H

#include "tests/simulation/kernel.h"

struct checks_options {
    int64_t lease_ms;
    /* Only agents and a minority of servers fail, and briefly: then no child may be stopped
     * unless an operator asked for it. */
    bool gentle;
};
void checks_open(const struct checks_options *options);
void checks_close(void);

/* Called by the kernel when a process is created (perhaps before its exec), when it is going to
 * exit by itself, and when it has ended. */
void checks_began(const struct task *task);
void checks_will_end(const struct task *task);
void checks_ended(const struct task *task);
/* The exec of a main process has succeeded. */
void checks_executed(const struct task *task);
/* A node's lease has ended, and its warden is alive. */
void checks_lease_ended(unsigned node, bool fence_suspended);
/* Ignores violations on this node, which cannot fence in time and so is outside the assumptions. */
void checks_exempt(unsigned node, bool exempt);
bool checks_is_exempt(unsigned node);
void checks_warden_died(unsigned node);
/* Whether a process of this name is alive, and its epoch. */
bool checks_is_running(const char *name, uint64_t *epoch, unsigned *node);

/* The number of times that the child was started. */
unsigned checks_starts(const char *name);

/* This write was acknowledged to an operator. */
void checks_acknowledged(uint64_t index);
/* The index that a consistent read must show at least, if it begins now. */
uint64_t checks_readable(void);
/* All servers resume from an older copy, whose last entries may never have been committed. */
void checks_forget_history(moment copied_at, uint64_t era_id, uint64_t era_index);
/* Whether the state results from an entry of that copy. One that had not been committed is applied
 * for the first time after the recovery, but does not follow what the checks have seen last. */
struct state;
bool checks_precedes_era(const struct state *state);

/* After the last fault: describes the first thing that has not settled (free with g_free), or
 * returns NULL. Sets `waits` if that is a rollout, or a child that is delayed because it exhausted
 * its restart budget too often. */
char *checks_unsettled(bool *waits);
/* Checks that all servers have the same state, and that its invariants hold. */
void checks_states(void);

#endif
