/* owner_change.h — gives a child's BROOD_DATA_DIR to its new user before it starts. That may take
 * long, so it runs in another thread. Call these from the loop thread only. */
#ifndef BROOD_AGENT_LOCAL_DATA_OWNER_CHANGE_H
#define BROOD_AGENT_LOCAL_DATA_OWNER_CHANGE_H

#include "agent/local_data/data_directory.h"

struct owner_change;
/* Calls `done` once, with a copy of `account`, unless the pool is closed first. An error is logged,
 * and the child is started regardless. The pool must have one thread, so that two changes of one
 * directory never overlap. */
struct owner_change *owner_change_begin(struct job_pool *pool, const char *path,
                                        const Brood__ChildSpec *spec, const struct account *account,
                                        void (*done)(const struct account *account, void *data),
                                        void *data);
/* `done` is not called any more. A change that has begun is completed. */
void owner_change_cancel(struct owner_change *change);

#endif
