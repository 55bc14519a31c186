/* checks.h — brood's promises, checked after every step. A violation is reported to world_fail. */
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
void checks_lease_ended(unsigned node);
/* Ignores violations on this node, which cannot fence in time and so is outside the assumptions. */
void checks_exempt(unsigned node, bool exempt);
void checks_warden_died(unsigned node);
void checks_node_leaves(unsigned node);
/* Does a process of this name live? Of which epoch? */
bool checks_is_running(const char *name, uint64_t *epoch, unsigned *node);

/* How often was it started? */
unsigned checks_starts(const char *name);

/* This write was acknowledged to an operator. */
void checks_acknowledged(uint64_t revision);
/* The revision that a consistent read must show at least, if it begins now. */
uint64_t checks_readable(void);
/* All servers go on from an older copy. Its last entries may be ones that were never committed. */
void checks_forget_history(moment copied_at, uint64_t era_index);

/* After the last fault: returns the first thing that has not settled, for g_free, or NULL.
 * `waits` is set when that is a rollout, or a child which is delayed for exhausting its restart
 * budget too often. */
char *checks_unsettled(bool *waits);
/* Checks that all servers have the same state, and that its invariants hold. */
void checks_states(void);

#endif
