/* applications_internal.h — how applications are stored and changed. Private to raft_fsm/. */
#ifndef BROOD_RAFT_FSM_STORE_APPLICATIONS_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_APPLICATIONS_INTERNAL_H

#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/state_internal.h"

struct applications {
    struct name_set *all; /* owns them */
    /* Not names, but the releases that have a rollout, by rollout and application. */
    struct name_set *by_rollout;
};
struct applications *applications_new(void);
void applications_free(struct applications *applications);

/* The application whose `name` is a member of `all`. Accepts NULL. */
struct application *application_of_name(const char *name);
DEFINE_RECORD_REF(application_ref, struct application)
void application_unref(struct application *application);

/* Returns the stored application for editing, or NULL if there is none. Invalidates earlier
 * pointers into it, unless they come from an edit in the same command. */
struct application *application_edit(struct state *state, const char *name);
/* Likewise application_entry. */
struct release_entry *application_edit_entry(struct state *state, const char *application,
                                             const char *workload, uint64_t number);
/* Deletes the record, if there is one. */
void application_drop(struct state *state, const char *name);
/* Appends a copy of the release to its application, which is created if necessary, and returns
 * that for editing. The release's number must be the highest. */
struct application *application_add_release(struct state *state, const struct release *release);
/* Stores a copy of the entry, in place of any with the same name and release. */
void application_put_entry(struct state *state, struct application *application,
                           const struct release_entry *entry);
void application_remove_entry(struct state *state, struct application *application,
                              const struct release_entry *entry);
/* Deletes the releases that exceed the limits, and the entries that only they have needed. Cost:
 * O(kept releases + entries of the deleted releases and their successors). */
void application_trim(struct state *state, struct application *application);
/* Deletes the entries of one workload that no kept release needs. */
void application_trim_workload(struct state *state, struct application *application,
                               const char *workload);
/* Whether it is a lone workload. Accepts NULL. */
bool application_is_single(const struct application *application);
/* The stored spec of the workload, if it exists and belongs to this application; else NULL. */
const struct spec *application_stored_spec(const struct state *state, const char *application,
                                           const char *workload);

/* The first invariant that does not hold, or NULL. */
const char *applications_check_invariants(const struct state *state);

#endif
