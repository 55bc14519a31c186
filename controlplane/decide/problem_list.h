/* problem_list.h — collects, groups and orders the problems of a cluster. Everything that reports
 * health displays this one list. Pure; one thread. */
#ifndef BROOD_CONTROLPLANE_DECIDE_PROBLEM_LIST_H
#define BROOD_CONTROLPLANE_DECIDE_PROBLEM_LIST_H

#include "raft_fsm/store/state.h"

#define SEVERITY(name) BROOD__CLUSTER_PROBLEM__SEVERITY__##name
#define PROBLEMS_PER_CODE_MAX 1000 /* further problems with the same code are only counted */
#define PROBLEMS_CHILDREN_MAX 100  /* that one problem names */

enum problem_code {
#define ROW(code, ...) PROBLEM_##code,
#include "controlplane/decide/problem_codes.h"
#undef ROW
    PROBLEM_CODE_COUNT
};

/* A list for the holder of `token` (NULL: unrestricted), which must outlive it. A token with a
 * limited scope gets no problems of the cluster or the servers, and those of a node only if they
 * name children. Except in problem_raise_child, the caller checks the scope of other subjects. */
struct problem_list *problem_list_new(const Brood__Token *token);
struct selection;
/* Limits an empty list to `selection` (NULL: no limit), in the way that a token's scope does. The
 * selection must outlive the list. */
void problem_list_select(struct problem_list *list, const struct selection *selection);
const struct selection *problem_list_selection(const struct problem_list *list);
/* Frees the list. Returns the problems of at least the severity `lowest`, the worst first, for
 * message_free. */
Brood__ClusterProblems *problem_list_finish(struct problem_list *list,
                                            Brood__ClusterProblem__Severity lowest);

/* Adds a problem with a formatted detail. `subject` is NULL for the cluster. Returns the new item,
 * which the list owns. Returns NULL if the problem is only counted, or if the subject already has
 * this problem; the details are then joined. */
G_GNUC_PRINTF(4, 5)
Brood__ClusterProblem *problem_raise(struct problem_list *list, enum problem_code code,
                                     const char *subject, const char *format, ...);
/* The same for the server with this id. */
G_GNUC_PRINTF(4, 5)
Brood__ClusterProblem *problem_raise_server(struct problem_list *list, enum problem_code code,
                                            uint64_t id, const char *format, ...);
/* The same for a child, if the token may read it. The subject of a replica's problem is its
 * service, so all replicas with the same code share one item, which names them. */
G_GNUC_PRINTF(4, 5)
Brood__ClusterProblem *problem_raise_child(struct problem_list *list, enum problem_code code,
                                           const struct child_record *child, const char *format,
                                           ...);
/* The same for a service, with a code whose subject is usually one child. */
Brood__ClusterProblem *problem_raise_service(struct problem_list *list, enum problem_code code,
                                             const char *service, const char *detail);
/* Adds a copy of a problem that another server has raised, even if its code is unknown here. */
void problem_list_add(struct problem_list *list, const Brood__ClusterProblem *problem);

/* Gives each problem of a server the name of its machine as its subject. The id of the problem
 * keeps the server's id, as does the subject of a server that has no name. */
void problem_list_name_servers(struct problem_list *list, const struct state *state);

/* Replaces the advice from the table. Accepts NULL. */
G_GNUC_PRINTF(2, 3) void problem_advise(Brood__ClusterProblem *problem, const char *format, ...);
/* Names a child that the problem affects. Accepts a NULL problem. */
void problem_add_child(Brood__ClusterProblem *problem, const char *name);

#endif
