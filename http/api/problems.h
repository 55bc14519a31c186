/* problems.h — gathers the facts from which controlplane/decide/ derives the problems. Call these
 * functions on an HTTP thread, after http_thread_status. */
#ifndef BROOD_HTTP_API_PROBLEMS_H
#define BROOD_HTTP_API_PROBLEMS_H

#include "controlplane/decide/problem_list.h"
#include "http/request.h"

/* The problems of at least the severity `lowest` that `viewer` may read (NULL: all), as this server
 * knows them; for message_free. Takes the read lock several times. */
Brood__ClusterProblems *problems_find(struct request *request, const Brood__Token *viewer,
                                      Brood__ClusterProblem__Severity lowest);
/* Adds the problems of this server itself. The caller holds the read lock. */
void problems_add_own(struct problem_list *list, struct http_thread *thread,
                      const struct state *state);

#endif
