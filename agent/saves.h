/* saves.h — keeps the node's copies of saved files: restores them before a start, saves them while
 * the child runs and after it has ended, and removes them (docs/design/files.md). Loop thread
 * only. */
#ifndef BROOD_AGENT_SAVES_H
#define BROOD_AGENT_SAVES_H

#include <stdint.h>

struct agent;

/* `error` is NULL on success, and otherwise a text for users. It is borrowed. */
typedef void saves_done(const char *error, void *data);
/* Calls `done` once everything that (name, epoch) wrote before this call is committed. Concurrent
 * callers share a save. It also works while the child is stopping, and after it has exited.
 * `done` is called exactly once, and never from within this call; at the latest by saves_close. */
void saves_commit_now(struct agent *agent, const char *name, uint64_t epoch, saves_done *done,
                      void *data);

#endif
