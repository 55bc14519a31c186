/* versions.h — keeps a child's versions in step with its stored state and its releases, under the
 * rule of its workload (docs/design/versions.md). Pure; the state's lock guards it. */
#ifndef BROOD_RAFT_FSM_STORE_VERSIONS_H
#define BROOD_RAFT_FSM_STORE_VERSIONS_H

#include "lib/model/version_rule.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/workloads.h"

/* The rule as of the last command. The versions of a removed workload do not expire. While a
 * release may be rolled back, the more generous of its two specs applies. */
struct version_rule owner_version_rule(const struct state *state, const struct files_owner *owner);
struct version_rule child_version_rule(const struct state *state, const struct child_record *child);
/* One under which nothing expires, and no files give way. */
struct version_rule version_rule_without_limits(const struct state *state);

/* Whether the child has the state or the alarm of the copy that the cluster was recovered from, and
 * has not run since. */
bool child_has_backup_state(const struct state *state, const struct child_record *child);
/* If it then has later files, the number of the version that belongs to its state; otherwise 0.
 * That version is kept until the child starts. */
uint64_t child_backup_version(const struct state *state, const struct child_record *child);

/* The release for which the child's next process gets a checkpoint: the one that has given it its
 * spec and its secrets. A later release that only lists them does not count. */
uint64_t child_checkpoint_release(const struct state *state, const struct child_record *child);
/* The workload's entry in that release, borrowed; NULL if it is not recorded. */
const struct release_entry *child_checkpoint_entry(const struct state *state,
                                                   const struct child_record *child);
/* The same for what the workload had as of the release `number`, or RELEASE_NOW. */
const struct release_entry *workload_checkpoint_entry(const struct state *state,
                                                      const struct workload *workload,
                                                      uint64_t number);
/* The last of the consecutive releases from `number` on in which the workload had the same spec. */
uint64_t workload_last_release_like(const struct state *state, const struct workload *workload,
                                    uint64_t number);
/* The last restore of all keys of the service, borrowed; or NULL. */
const Brood__Restore *state_service_restore(const struct state *state, const char *service);
/* Whether it has yet to examine some keys, or waits for some. Accepts NULL. */
bool restore_is_running(const Brood__Restore *restore);
/* Whether a restore waits for its process to end. */
bool child_awaits_restore(const struct child_record *child);

/* ---- For raft_fsm/ alone. `next` is an edited copy, which the caller stores. */

/* The child's list, or a new one without versions; for saved_files_unref. */
struct saved_files *child_versions_ref(const struct child_record *child);
/* Gives it another list, of which it takes ownership, and records the objects that this frees. */
void child_set_versions(struct state *state, struct child_record *next, struct saved_files *files);
/* Returns its list with one more version, which the request of the present command makes. What that
 * replaces is held for `held_ms`, if versions_can_be_held. `*is_held`, which may be NULL, tells. */
struct saved_files *child_replace_version(const struct state *state,
                                          const struct child_record *child,
                                          struct version_change change, bool *is_held);
/* Its program has stored this state, of which it takes a reference. */
void child_write_state(struct state *state, struct child_record *next,
                       const struct stored_state *stored);
/* The same for the record of a removed child whose process is still ending. */
void key_write_state(struct state *state, struct key_record *next,
                     const struct stored_state *stored);
/* A request replaces its state with `text`, or deletes the state and the alarm if that is NULL. */
void child_overwrite_state(struct state *state, struct child_record *next, const char *text);
/* The key's list once the request at `index` has discarded its state; for saved_files_unref. */
struct saved_files *versions_after_discard(const struct state *state, const struct key_record *key,
                                           uint64_t index);
/* It has just been assigned, after `last_epoch`. Makes its data a checkpoint, if its release has
 * not had them yet. Returns false if the release may have written to them already. */
bool child_make_checkpoint(struct state *state, struct child_record *next, uint64_t last_epoch);

#endif
