/* evaluation.h — what the files of this directory share. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_VERDICT_EVALUATION_H
#define BROOD_CONTROLPLANE_DECIDE_VERDICT_EVALUATION_H

#include "controlplane/decide/verdict/verdict.h"

#define CHILD_STATE(name) BROOD__CHILD_STATE__##name

/* A verdict in the making. Its outcome starts as `succeeded`, and each finding can worsen it. */
struct evaluation {
    const struct state *state;
    const struct expectation *expected;
    Brood__Verdict *verdict;
    uint64_t steady_ms;         /* now */
    uint64_t hold_ms;           /* how long the outcome must last before it is final */
    uint64_t processes;         /* the sum of the fencing tokens of those that must prove stable */
    uint64_t started_steady_ms; /* of the youngest of them */
};

/* Records a finding, unless an equally bad or worse one is known. From best to worst, these are:
 * succeeded, killed, a failure with a `hold_ms`, pending, and a failure that is final at once. */
void evaluation_find(struct evaluation *evaluation, Brood__Verdict__Outcome outcome,
                     uint64_t hold_ms, const char *format, ...) G_GNUC_PRINTF(4, 5);
/* Adds a remark for people. Only the first few are kept. */
void evaluation_note(struct evaluation *evaluation, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* The same for something that went wrong without changing the outcome. */
void evaluation_warn(struct evaluation *evaluation, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Adds the URL of the workload of this name, if it is exposed and the caller may read it. */
void evaluation_add_url(struct evaluation *evaluation, const char *name);

void evaluate_child(struct evaluation *evaluation, const struct child_record *child,
                    enum goal goal);
/* The child of the expected name, or the replicas of that service. */
void evaluate_name(struct evaluation *evaluation);
void evaluate_rollout(struct evaluation *evaluation);
void evaluate_restore(struct evaluation *evaluation);
void evaluate_drain(struct evaluation *evaluation);
/* Finds `unplaced` if sleeping keys cannot wake without the node. `event` says what has happened to
 * the node, such as "is empty". */
void evaluate_stranded_keys(struct evaluation *evaluation, const char *event, uint64_t grace_ms);
void evaluate_rebalance(struct evaluation *evaluation);
void evaluate_machine_removed(struct evaluation *evaluation);
void evaluate_server_joined(struct evaluation *evaluation);
/* Finds whether a stop since the request has killed the child or lost its state. */
void evaluate_last_stop(struct evaluation *evaluation, const struct child_record *child);
/* Warns of unsuccessful exits in the stops since the request, and finds the kills of removed
 * children. Cost: O(events since the request), so it is called once the goal has been reached. */
void evaluate_stop_events(struct evaluation *evaluation);
/* Records what a child for which child_awaits_surge holds is waiting for. If that needs an
 * operator, the outcome is `blocked`, unless the wait `ends_by_itself`. */
void evaluate_surge_wait(struct evaluation *evaluation, const struct child_record *child,
                         bool ends_by_itself);

#endif
