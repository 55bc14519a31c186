/* problems.h — finds the problems that follow from the records of workloads and nodes.
 * convergence.h decides what is overdue; this adds codes, causes and advice. Pure.
 *
 * A search takes several steps, so that its caller can release the state's lock between them. Each
 * subject is evaluated once, by the state that its step sees. */
#ifndef BROOD_CONTROLPLANE_DECIDE_PROBLEMS_H
#define BROOD_CONTROLPLANE_DECIDE_PROBLEMS_H

#include "controlplane/decide/problem_list.h"

#define PROBLEMS_STEP_RECORDS 1000 /* that one step examines, roughly */

struct problem_search;

/* Adds to `list` what `token` may read (NULL: everything); both must outlive the search. `now_ms`
 * is the steady time, and `wall_ms` the date in milliseconds since 1970. */
struct problem_search *problem_search_new(struct problem_list *list, const Brood__Token *token,
                                          uint64_t now_ms, uint64_t wall_ms);
/* Examines the next records. Returns false once it has examined all of them. */
bool problem_search_step(struct problem_search *search, const struct state *state);
void problem_search_free(struct problem_search *search);

#endif
