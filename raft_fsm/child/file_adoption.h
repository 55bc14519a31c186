/* file_adoption.h — a recovered state adopts the files that the lost history wrote
 * (docs/design/recovery.md#files). Pure; the state's lock guards it.
 *
 * The leader first reviews the store, and then each node reports its copies once. Every such report
 * is a *claim*, and the claim with the latest epoch wins. Files that no child can take yet are
 * *found files*. They are kept like those of a removed child, until a child of their name is
 * created.
 */
#ifndef BROOD_RAFT_FSM_CHILD_FILE_ADOPTION_H
#define BROOD_RAFT_FSM_CHILD_FILE_ADOPTION_H

#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys.h"

/* Nodes cannot add found files beyond these numbers. */
#define FOUND_FILES_MAX 250000
#define FOUND_WORKLOADS_MAX 1000

/* Whether a review would adopt anything of the copy, which `node` has reported. */
bool file_adoption_has_news(const struct state *state, const char *node,
                            const Brood__FilesCopy *copy);
/* Whether `node` has returned too late with a copy that may be newer than the adopted files. */
bool file_adoption_has_missed(const struct state *state, const char *node,
                              const Brood__FilesCopy *copy);

/* The found files of one workload. The names are borrowed. */
struct found_files {
    const char *workload, *first;
    size_t count;
};
/* Returns them all, as struct found_files, for g_array_unref. */
GArray *state_found_files(const struct state *state);
/* The found files of a name, borrowed; or NULL. */
const struct key_record *state_found_record(const struct state *state, const char *name);

/* ---- For raft_fsm/ alone. */

/* Call it once the indexes of the new era are set. `former` is the era of the copy. */
void file_adoption_begin_era(struct state *state, const struct era *former);
/* Edits the record of a node that is registering. `is_new`: it has another agent id, or none had
 * this name. */
void file_adoption_register(const struct state *state, struct node_record *next,
                            const Brood__AgentRegistration *registration, bool is_new);
/* Applies the leader's review of the store, or a part of a node's report. That node must exist, and
 * owe its report. */
void file_adoption_review(struct state *state, const Brood__ReviewFiles *review);
/* Ends the adoption once the store and all nodes have reported. */
void file_adoption_advance(struct state *state);

/* The child, which is being edited, is about to be assigned. If its state is the backup's, and its
 * files are later, it gets the backup's files back. The later ones remain as a version. */
void file_adoption_match_state(struct state *state, struct child_record *next);

/* Gives a new child, which is being edited, the found files of its name. */
void found_files_inherit(struct state *state, struct child_record *next);

#endif
