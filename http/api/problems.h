/* problems.h — gathers the facts from which controlplane/decide/ derives the problems. Call these
 * functions on an HTTP thread, after http_thread_status. */
#ifndef BROOD_HTTP_API_PROBLEMS_H
#define BROOD_HTTP_API_PROBLEMS_H

#include "controlplane/decide/problem_list.h"
#include "http/core/request.h"

/* Borrows `problems`. They are complete only if this server was the leader during the search. */
typedef void problems_found(struct request *request, const Brood__ClusterProblems *problems,
                            bool is_complete);
/* Finds the problems of at least the severity `lowest` that `viewer` may read (NULL: all), as this
 * server knows them. Works in slices (slices.h), and uses request->data until it calls `found`. */
void problems_find(struct request *request, const Brood__Token *viewer,
                   Brood__ClusterProblem__Severity lowest, problems_found *found);
/* Adds the problems of this server itself. The caller holds the read lock. */
void problems_add_own(struct problem_list *list, struct http_thread *thread,
                      const struct state *state);

#endif
