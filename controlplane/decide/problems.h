/* problems.h — the one definition of what is wrong with a cluster. GET /v1/problems, the metrics
 * and `brood status` all show its result; docs/guides/monitoring.md lists the rules. Pure.
 *
 * A search takes several steps, so that its caller can release the state's lock between them. Each
 * subject is judged once, by the state that its step sees. */
#ifndef BROOD_CONTROLPLANE_DECIDE_PROBLEMS_H
#define BROOD_CONTROLPLANE_DECIDE_PROBLEMS_H

#include "raft_fsm/store/state.h"

#define PROBLEMS_STEP_RECORDS 1000     /* that one step examines, roughly */
#define PROBLEMS_PER_CODE_MAX 1000     /* further problems with the same code are only counted */
#define PROBLEMS_CHILDREN_MAX 100      /* that one problem names */
#define PROBLEMS_STARTING_MAX_MS 60000 /* a start that takes longer is a problem */

struct problem_search;

/* Finds what `token` may read (NULL: everything); it must outlive the search. `now_ms` is the time
 * of day in milliseconds since 1970. */
struct problem_search *problem_search_new(const Brood__Token *token, uint64_t now_ms);
/* Adds an alarm of the server as a problem, unless it only counts problems that the search finds
 * one by one. Copies what it needs. */
void problem_search_add_alarm(struct problem_search *search, const Brood__Alarm *alarm);
/* Examines the next records. Returns false once it has examined all of them. */
bool problem_search_step(struct problem_search *search, const struct state *state);
/* Frees the search, and returns its result for message_free. The order is: alarms, nodes,
 * deployments, supervisors, services, children. */
Brood__ClusterProblems *problem_search_finish(struct problem_search *search);

#endif
