/* inbox_problems.h — the problems of messages that are set aside or delayed, and of their senders.
 * Pure. worker_problems.h reports keys that are not woken in time.
 *
 * `token` is that of the list, and `now_ms` is the steady time. No problem quotes a body. */
#ifndef BROOD_CONTROLPLANE_DECIDE_INBOX_PROBLEMS_H
#define BROOD_CONTROLPLANE_DECIDE_INBOX_PROBLEMS_H

#include "controlplane/decide/problem_list.h"
#include "raft_fsm/store/workloads.h"

/* A message that is failing, or whose recipient does not run, is reported from this age on. */
#define MESSAGE_DELAY_MS 10000
/* Likewise for any other message to a child that is not a worker. */
#define MESSAGE_LONG_DELAY_MS (5 * 60 * 1000)

/* Adds at most one problem of each code for the inboxes of a workload. Examines a bounded number of
 * inboxes, and returns that number. */
size_t inbox_problems_find(struct problem_list *list, const struct state *state,
                           const Brood__Token *token, const struct workload *workload,
                           uint64_t now_ms);
/* Adds the senders whose clients wait for an inbox that has been making no room. */
void inbox_problems_find_held(struct problem_list *list, const struct state *state,
                              const Brood__Token *token, uint64_t now_ms);

#endif
