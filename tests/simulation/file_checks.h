/* file_checks.h — models the contents of saved files and of their objects, and checks that no child
 * starts with less than it must. Violations go to world_fail.
 *
 * The contents of a directory are one number, and 0 if it is empty. Each write makes a new number,
 * which *descends* from the previous one. */
#ifndef BROOD_SIMULATION_FILE_CHECKS_H
#define BROOD_SIMULATION_FILE_CHECKS_H

#include "raft_fsm/fsm.h"
#include "tests/simulation/kernel.h"

void file_checks_open(void);
void file_checks_close(void);

/* Returns the contents after a process has written to a directory that had `contents`. */
uint64_t file_checks_write(const struct task *task, uint64_t contents);
/* The store has refused these contents of the copy, which is on `node`. */
void file_checks_save_failed(const Brood__FilesCopy *copy, unsigned node, uint64_t contents);
/* The program of `task` begins with these contents. `state` is the newest one. */
void file_checks_started(const struct state *state, const struct task *task, uint64_t contents);
/* A recovered cluster binds a child to the copy. A loss of power would leave it with `flushed`. */
void file_checks_bound(const struct state *state, const Brood__FilesCopy *copy, uint64_t contents,
                       uint64_t flushed);
/* The node has lost writes that were not flushed. */
void file_checks_power_off(unsigned node);
/* The state was recovered. From now on, only the versions that the store still has are promised. */
void file_checks_forget_history(void);
/* Whether the child's copy was purged in the history that the first recovery has lost. */
bool file_checks_was_purged(const struct child_record *child);
/* Call it once for each command. It also collects the objects that the command has released. */
void file_checks_applied(const struct state *state, const Brood__Command *command,
                         const struct apply_result *result);

/* Stores an object, and returns its id. */
uint64_t objects_put(uint64_t contents);
/* The contents of a version, which may be NULL. */
uint64_t objects_contents(const Brood__FilesVersion *version);
/* Whether the objects that have not been collected make a chain for it. */
bool objects_have(const Brood__FilesVersion *version);

/* Whether the store has all that was saved before the recovery, of which there was only one. */
bool objects_have_survived(void);
/* The command that the leader's review of the store yields after a recovery, for message_free. In
 * half of the worlds, only the backup has survived. */
Brood__Command *objects_review(const struct state *state);

/* Makes an operator replace the files of random children until then. */
void file_checks_begin_replacements(moment until);

#endif
