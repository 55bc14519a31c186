/* data_watch.h — detects which children keep unsaved files in their BROOD_DATA_DIR. The servers
 * need to know this in advance, to report which data is left behind when the node is lost. Every
 * two seconds a pool thread examines a batch of running children. All calls, and `found`, run in
 * the loop thread. */
#ifndef BROOD_AGENT_LOCAL_DATA_DATA_WATCH_H
#define BROOD_AGENT_LOCAL_DATA_DATA_WATCH_H

#include "agent/life/decide/manager.h"
#include <uv.h>

struct data_watch;
/* `data_dir` is the agent's. Borrows the manager until the close. `found` is called when a child
 * is first seen to have files. */
struct data_watch *data_watch_open(uv_loop_t *loop, const char *data_dir, struct manager *manager,
                                   void (*found)(const char *name, void *data), void *data);
/* The loop must run afterwards. Accepts NULL. */
void data_watch_close(struct data_watch *watch);

/* Whether the child is known to have files. If the child has ended, this reads its directory,
 * because no later report will follow. */
bool data_watch_has_files(struct data_watch *watch, const Brood__ChildStatus *status);
/* Call it when the status has changed. While a running child's data mark does not say that there
 * are files, their loss would go unnoticed, so such children have batches of their own. */
void data_watch_review(struct data_watch *watch, const Brood__ChildStatus *status);
/* Updates the child's record in memory with whether BROOD_DATA_DIR has files, if the program has
 * run with a mark there. `may_be_emptied` is as in state_marks.h. Returns whether that has changed.
 */
bool data_watch_refresh_mark(struct data_watch *watch, const char *name, bool may_be_emptied);
/* The child has left the node. */
void data_watch_forget(struct data_watch *watch, const char *name);

#endif
