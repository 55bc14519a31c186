/* judges.h — what the files of this directory share. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_VERDICT_JUDGES_H
#define BROOD_CONTROLPLANE_DECIDE_VERDICT_JUDGES_H

#include "controlplane/decide/verdict/verdict.h"

#define CHILD_STATE(name) BROOD__CHILD_STATE__##name

/* A verdict in the making. Its outcome starts as `succeeded`, and each finding can worsen it. */
struct judgement {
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
void judgement_find(struct judgement *judgement, Brood__Verdict__Outcome outcome, uint64_t hold_ms,
                    const char *format, ...) G_GNUC_PRINTF(4, 5);
/* Adds a remark for people. Only the first few are kept. */
void judgement_note(struct judgement *judgement, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* The same for something that went wrong without changing the outcome. */
void judgement_warn(struct judgement *judgement, const char *format, ...) G_GNUC_PRINTF(2, 3);

void judge_child(struct judgement *judgement, const struct child_record *child, enum goal goal);
/* The child of the expected name, or the replicas of that service. */
void judge_name(struct judgement *judgement);
void judge_deployment(struct judgement *judgement);
void judge_drain(struct judgement *judgement);
void judge_rebalance(struct judgement *judgement);
void judge_server_joined(struct judgement *judgement);
void judge_server_removed(struct judgement *judgement);
/* Finds whether a stop since the request has killed the child or lost its state. */
void judge_last_stop(struct judgement *judgement, const struct child_record *child);
/* Warns of unsuccessful exits in the stops since the request, and finds the kills of removed
 * children. Cost: O(events since the request), so it is called once the goal has been reached. */
void judge_stop_events(struct judgement *judgement);
/* Records what a child for which child_awaits_surge holds is waiting for. If that needs an
 * operator, the outcome is `blocked`, unless the wait `ends_by_itself`. */
void judge_surge_wait(struct judgement *judgement, const struct child_record *child,
                      bool ends_by_itself);

#endif
