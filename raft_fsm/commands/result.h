/* result.h — the result of a replicated command. */
#ifndef BROOD_RAFT_FSM_COMMANDS_RESULT_H
#define BROOD_RAFT_FSM_COMMANDS_RESULT_H

#include "raft_fsm/store/state.h"
#include "raft_fsm/store/tokens.h"

struct apply_result {
    struct fault fault;         /* code FAULT_NONE: done */
    uint64_t index;             /* of the state after the command */
    uint64_t original_index;    /* of a resent request: when it was applied; otherwise 0 */
    bool created, changed;      /* changed false: nothing had to be done */
    bool needs_worker;          /* Child request: refused only because its key is asleep */
    struct child_record *child; /* as it is now, even if refused; a reference, or NULL */
    struct node_record *node;
    struct token_record *token;
    struct supervisor_record *supervisor;
    struct workload *service; /* after a WorkloadRequest, unless it has been removed */
    struct name_record *name; /* of something that brood does not run */
    /* Register node: which of its processes the agent keeps, and which it kills. */
    Brood__AgentRegistered *registered;
    GPtrArray *states;                /* Report: Brood__StateResponse *; freed with the result */
    Brood__InboxChange *inbox_change; /* Inbox request */
    bool awaits_surge;                /* Report: as in ReportResponse */
    Brood__Restore *restore;          /* Restore versions */
    Brood__SaveResponses *saves;      /* Commit saves */
    Brood__LeaseGrant *grant;         /* of a renewal, which the leader grants without a command */
    /* Apply manifest, and dry runs that concern a rollout: Brood__PlanStep *; freed with the
     * result. */
    GPtrArray *plan;
    /* Apply manifest: char *, services and children that it omits but does not prune,
     * LIMIT_MANIFEST_CHILDREN at most; freed with the result. */
    GPtrArray *left_over;
    GPtrArray *targets; /* Rollback: Brood__RollbackTarget *; freed with the result */
    /* Set by command_merge_secrets: the values that the command sets (see secret_set_new), or NULL.
     * Freed with the result. */
    GTree *secrets;
    /* Workload request: char *, the names that it acts on and leaves out; freed with the result. */
    GPtrArray *workloads, *skipped;
    bool is_preview;             /* set by state_try before the check: see access_is_preview */
    const Brood__Caller *caller; /* set by state_try for the check, in place of state->caller */
    uint64_t plan_id;            /* Apply manifest: changes whenever the plan does */
    uint64_t rollout;       /* the number of the one that was made, joined or requested; 0: none */
    GPtrArray *supervisors; /* Apply manifest: Brood__ApplicationStep *; freed with the result */
};
void apply_result_clear(struct apply_result *result);

#endif
