/* application_views.h — finds applications, including those without a record, and describes them as
 * the API shows them to a token. Pure; the caller holds the state's lock. */
#ifndef BROOD_RAFT_FSM_VIEWS_APPLICATION_VIEWS_H
#define BROOD_RAFT_FSM_VIEWS_APPLICATION_VIEWS_H

#include "lib/model/fault.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/release_views.h"

/* What the API shows of a workload, with all defaults of its spec. Free with message_free. */
Brood__Service *workload_describe(const struct state *state, const struct workload *workload);

/* How many changes and jobs a release shows unless it is read by itself. */
#define RELEASE_CHANGES_LISTED 100

/* An application as one token sees it. It borrows from the state until that changes. */
struct application_view {
    const struct state *state;
    const Brood__Token *token; /* NULL: unrestricted */
    const char *name;
    const struct application *record; /* NULL: it consists of children that a PUT has created */
    /* NULL if it is a lone workload, or the token may read only a part of it. */
    const struct supervisor_record *settings;
    bool is_supervisor;
};

/* Finds the application with exactly this name. Returns false if there is none. The
 * application `default` has only settings and counts, because each of its workloads is shown as an
 * application of its own. */
bool application_view_init(struct application_view *view, const struct state *state,
                           const Brood__Token *token, const char *name);
/* The same, but `name` may also be a current or removed workload. Fails with `not_found`, or with
 * `forbidden` if the token may read no part of the application. */
bool application_view_find(struct application_view *view, const struct state *state,
                           const Brood__Token *token, const char *name, struct fault *fault);
/* The first name after `after` (NULL: any) that may be an application's. Borrowed; NULL if there is
 * none. */
const char *application_candidate_after(const struct state *state, const char *after);

/* Selects what application_describe includes. */
struct application_query {
    const char *workloads_after; /* NULL: from the first */
    bool with_details;           /* jobs, secrets, counts and order */
};
/* Free the result with message_free. */
Brood__Application *application_describe(const struct application_view *view,
                                         const struct application_query *query);
/* The same in detail, but with the settings that a write has found or left, which others may have
 * changed since. */
Brood__Application *application_describe_written(const struct state *state,
                                                 const Brood__Token *token,
                                                 const struct supervisor_record *settings);
/* The readable releases, newest first. The caller unrefs the array, which owns its
 * Brood__ApplicationRelease. With a `number` other than 0, it has at most that release, with all of
 * its changes. */
GPtrArray *application_describe_releases(const struct application_view *view, uint64_t number);

#endif
