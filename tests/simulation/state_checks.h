/* state_checks.h — the guarantees of docs/reference/state.md. A violation is reported to
 * world_fail.
 *
 * Every state that a simulated program makes is a version, which remembers the one it was made
 * from. Its JSON is its number. Version 0 is the state of a program that has not received any.
 *
 *   - A committed version stays until a descendant replaces it, or its name is removed.
 *     The exception is a trial that ends before it has served a caller: the name may then return to
 *     exactly what the trial has found, and must do so if the release is rolled back.
 *   - Only the current epoch of a name commits.
 *   - No addition is committed twice, and no call that was reported as having no effect.
 *   - A reply shows a committed version, which is at least as new as the call.
 *
 * A recovery returns each name to the version of the copy, or to that of a process that it adopts.
 * Only the receipts and alarms from between the copy and the recovery may be lost. */
#ifndef BROOD_SIMULATION_STATE_CHECKS_H
#define BROOD_SIMULATION_STATE_CHECKS_H

#include "raft_fsm/fsm.h"

/* What a caller wants from a counter. It makes attempts until one succeeds. */
struct counter_operation {
    const char *name;
    bool adds;             /* otherwise it reads */
    uint64_t alarm_at_ms;  /* for an addition to set, unless an alarm is pending; or 0 */
    unsigned committed_as; /* the version that an addition has resulted in, or 0 */
    unsigned era;          /* state_checks_era when it began */
};
struct counter_attempt {
    struct counter_operation *operation;
    uint64_t epoch;          /* to which it was sent */
    unsigned oldest_allowed; /* the version that was committed when it began */
    bool is_committed, is_refused;
};

struct state_version {
    unsigned parent;
    struct counter_attempt *attempt; /* that has led to it, borrowed; or NULL */
    uint64_t alarm_at_ms;
    bool is_committed; /* itself or a descendant */
    bool is_discarded; /* with the trial that has committed it */
};

/* What a name had when its trial began (raft_fsm/child/trial_data.h). */
struct trial_start {
    uint64_t index, rollout;
    unsigned version;
    Brood__FilesVersion files;
    bool has_replied; /* since then */
    bool is_waiting;  /* it is still on trial, and has no node */
};

void state_checks_open(void);
void state_checks_close(void);

/* Returns the number of the new version, which is greater than all earlier ones. */
unsigned version_add(struct state_version version);
/* Borrowed until the next version_add. */
struct state_version *version_get(unsigned number);
/* The last committed version of the name, or 0. */
unsigned version_committed(const char *name);

/* Called when a command succeeds on the first server to apply it. `state` is the result. */
void state_checks_applied(const struct state *state, const Brood__Command *command,
                          const struct apply_result *result);
/* Call it for each command, after the checks of states and files. */
void state_checks_follow_trials(const struct state *state);
/* The last command has put back the state or files of `child`. Fails the world and returns NULL if
 * it was not allowed to. The result is borrowed until state_checks_follow_trials. */
const struct trial_start *state_checks_discarded(const struct state *state,
                                                 const struct child_record *child);
/* The servers continue from an older copy, so only later commits must be kept. */
void state_checks_recovered(void);
/* The number of recoveries so far. */
unsigned state_checks_era(void);
/* An agent has released this reply. `may_be_stale`: its node may have outlived its lease. */
void state_checks_replied(const struct counter_attempt *attempt, unsigned version,
                          bool may_be_stale);
/* An agent has responded that the attempt has no effect. */
void state_checks_refused(struct counter_attempt *attempt);

#endif
