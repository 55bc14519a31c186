/* child_directories.h — lists and removes the directories that children leave on the node:
 * data/NAME and logs/NAME (docs/design/placement.md#retention). Loop thread only; other threads do
 * the I/O. */
#ifndef BROOD_AGENT_LOCAL_DATA_CHILD_DIRECTORIES_H
#define BROOD_AGENT_LOCAL_DATA_CHILD_DIRECTORIES_H

#include "agent/session/session.h"
#include "lib/model/fault.h"
#include "lib/model/schema/api.pb-c.h"

/* Borrowed until child_directories_close. */
struct child_directories_options {
    uv_loop_t *loop;
    struct session *session;
    const char *data_dir; /* the agent's */
    int64_t log_retention_ms;
    void *data;
    /* Whether a child of this name may have processes here, now or soon. */
    bool (*may_be_on_node)(const char *name, void *data);
    /* Whether another thread may be using its data directory. */
    bool (*is_in_use)(const char *name, void *data);
    /* A removal has ended. `was_deleted`: it was requested, and has succeeded. */
    void (*removed)(const char *name, bool was_deleted, void *data);
};

/* Starts the periodic sweep of empty data directories and old output. */
struct child_directories *child_directories_open(struct child_directories_options options);
/* No callback follows. Close the session in the same turn of the loop. Accepts NULL. */
void child_directories_close(struct child_directories *directories);
/* A child has left the node: brings the next sweep forward. */
void child_directories_sweep_soon(struct child_directories *directories);
/* Whether the directories of `name` are being removed. The hook `removed` follows. */
bool child_directories_are_busy(const struct child_directories *directories, const char *name);

/* Both are borrowed. On success, the fault's code is FAULT_NONE. A deletion has an empty list. */
typedef void child_directories_done(const Brood__NodeData *list, const struct fault *fault,
                                    void *data);
/* Deletes both directories of `name`, or lists all if that is NULL, and calls `done` from the loop.
 * Returns false instead if the name is invalid or busy, or the child may be on the node. */
bool child_directories_begin(struct child_directories *directories, const char *name,
                             child_directories_done *done, void *data);

#endif
