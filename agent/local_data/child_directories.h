/* child_directories.h — lists and removes the directories that children leave on the node:
 * data/NAME and logs/NAME (docs/design/placement.md#retention). Loop thread only; other threads do
 * the I/O. */
#ifndef BROOD_AGENT_LOCAL_DATA_CHILD_DIRECTORIES_H
#define BROOD_AGENT_LOCAL_DATA_CHILD_DIRECTORIES_H

#include "lib/model/fault.h"
#include "lib/model/schema/api.pb-c.h"

struct agent;
/* Starts the periodic sweep of empty data directories and old output. Borrows the agent. */
struct child_directories *child_directories_open(struct agent *agent);
/* No callback follows. Close the session in the same turn of the loop. Accepts NULL. */
void child_directories_close(struct child_directories *files);
/* A child has left the node: brings the next sweep forward. */
void child_directories_sweep_soon(struct child_directories *files);
/* Whether a start of `name` must wait for a removal. That calls starts_resume at its end. */
bool child_directories_are_busy(const struct child_directories *files, const char *name);

/* Both are borrowed. On success, the fault's code is FAULT_NONE. A deletion has an empty list. */
typedef void child_directories_done(const Brood__NodeData *list, const struct fault *fault,
                                    void *data);
/* Deletes both directories of `name`, or lists all if that is NULL, and calls `done` from the loop.
 * Returns false instead if the name is invalid or busy, or the child may be on the node. */
bool child_directories_begin(struct child_directories *files, const char *name,
                             child_directories_done *done, void *data);

#endif
