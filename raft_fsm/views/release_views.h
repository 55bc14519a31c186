/* release_views.h — releases as the API shows them. Pure; the caller holds the state's lock.
 *
 * A token sees only the entries whose specs are in its scope, and only the releases that have such
 * an entry. A NULL token sees everything. Free all returned messages with message_free. */
#ifndef BROOD_RAFT_FSM_VIEWS_RELEASE_VIEWS_H
#define BROOD_RAFT_FSM_VIEWS_RELEASE_VIEWS_H

#include "raft_fsm/store/applications.h"

bool entry_is_readable(const struct application *application, const struct release_entry *entry,
                       const Brood__Token *token);
/* Returns false if `release` is NULL. */
bool release_is_readable(const struct application *application, const struct release *release,
                         const Brood__Token *token);

Brood__ReleaseLabel *label_of_release(const struct release *release);
/* These describe workload_release and child_release_label. They return NULL if there is no release.
 */
Brood__ReleaseLabel *label_of_spec(const struct state *state, const char *workload,
                                   const struct spec *spec);
Brood__ReleaseLabel *label_of_child(const struct state *state, const struct child_record *child);

/* The entry that `entry` has replaced. Borrowed; NULL if there was none, or it is not kept. */
const struct release_entry *entry_predecessor(const struct application *application,
                                              const struct release_entry *entry);

/* Lists at most `limit` changes, without their diffs, and at most `limit` jobs. `application` is
 * NULL for the first release of one that has no record. */
Brood__ApplicationRelease *release_describe(const struct state *state,
                                            const struct application *application,
                                            const struct release *release,
                                            const Brood__Token *token, size_t limit);

#endif
