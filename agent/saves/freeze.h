/* freeze.h — has the warden hold all processes of a child still, so that its files can be read as
 * they are at one instant (agent/helpers/warden/freezes.h). Loop thread only, except where noted.
 */
#ifndef BROOD_AGENT_SAVES_FREEZE_H
#define BROOD_AGENT_SAVES_FREEZE_H

#include "agent/checks/checks.h"
#include "agent/processes/warden_link.h"
#include "agent/saves/file_capture.h"

struct freezes;
struct freeze;

/* Borrows its arguments. */
struct freezes *freezes_new(const struct warden_facts *warden, struct child_checks *checks);
/* Drops all freezes without calling back. The warden thaws when its link ends. Accepts NULL. */
void freezes_free(struct freezes *freezes);
/* warden_link_hooks.freeze. */
void freezes_on_response(struct freezes *freezes, const struct warden_freeze *message);

/* `error` is NULL on success. Otherwise it is a borrowed text for users. */
typedef void freeze_done(const char *error, void *data);

/* Freezes whichever processes the child has, also if it is starting or stopping, or has none.
 * `frozen` is called once, from the loop. After an error the freeze has ended and the handle is
 * invalid; otherwise the caller must call freeze_end. A freeze waits while the child has another
 * one, or the node has WARDEN_FREEZES_MAX. Health checks do not count the frozen time. */
struct freeze *freeze_begin(struct freezes *freezes, const char *name, freeze_done *frozen,
                            void *data);
/* Thaws the processes, and frees the handle. Call it only after `frozen`. `thawed` is
 * called once, from the loop. An error means that a process may have run meanwhile, so that what
 * was read must be discarded. A start, a stop, a signal and an exit all cause that, so the caller
 * should try again at once, a few times. So does a freeze of more than LIMIT_FREEZE_MS. */
void freeze_end(struct freeze *freeze, freeze_done *thawed, void *data);

/* Identifies a child's processes for another thread. It does not need a freeze. */
struct child_processes;
/* Those of the child's current start, or NULL if it has none. */
struct child_processes *child_processes_new(const struct warden_facts *warden,
                                            const struct manager *manager, const char *name);
/* Any thread. Accepts NULL. */
void child_processes_free(struct child_processes *processes);
/* Adds the files that the processes have open or mapped to `held`. Any thread; blocks. */
void child_processes_list_held(const struct child_processes *processes, struct held_files *held);

#endif
