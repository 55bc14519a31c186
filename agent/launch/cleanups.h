/* cleanups.h — makes sure that every start is cleaned up: that its hooks.after_stop run, and that
 * its runtime directories are removed. Loop thread only. See docs/design/processes.md#the-runner.
 *
 * A file records the clean-up before the start, and the runner removes that file once it has
 * cleaned up. If the file outlasts the child's processes, the warden is asked for another runner,
 * which does nothing else. The manager learns of the child's end only after that. */
#ifndef BROOD_AGENT_LAUNCH_CLEANUPS_H
#define BROOD_AGENT_LAUNCH_CLEANUPS_H

#include "agent/life/decide/manager.h"
#include "agent/logs/logs.h"
#include "agent/processes/warden_link.h"
#include "agent/records/store.h"

/* Events are borrowed for the call. */
struct cleanups_hooks {
    void *data;
    /* EVENT_CLEANING. */
    void (*begun)(const struct manager_event *event, void *data);
    /* The EVENT_EMPTY that was held back. The name can be started again. */
    void (*ended)(const struct manager_event *event, void *data);
};

struct cleanups;
/* Loads what earlier agents have recorded. Borrows `store` and `logs`, and copies `hooks`. */
struct cleanups *cleanups_open(uv_loop_t *loop, struct store *store, struct logs *logs,
                               const struct cleanups_hooks *hooks);
/* Freed by the loop's next turn. Accepts NULL. */
void cleanups_close(struct cleanups *cleanups);

/* Records the clean-up of a start, if its spec needs one. `request` is the result of
 * launch_prepare. Sets `*file` to the path for the runner (for g_free), or to NULL. No clean-up of
 * this name may be pending. */
bool cleanups_record(struct cleanups *cleanups, const struct launch_request *request,
                     const Brood__ChildSpec *spec, char **file, GError **error);
/* No runner was executed for this start, so no clean-up is needed. */
void cleanups_cancel(struct cleanups *cleanups, const struct warden_identity *start);

/* Whether an earlier start of `name` has not been cleaned up yet. */
bool cleanups_is_pending(const struct cleanups *cleanups, const char *name);
/* Whether any clean-up is in progress that can be expected to finish. */
bool cleanups_are_running(const struct cleanups *cleanups);

/* The warden lists a process of a child. */
void cleanups_record_listed(struct cleanups *cleanups, const struct warden_identity *start);
/* The warden's list is complete: cleans up the starts that were not in it. Borrows `warden`. */
void cleanups_begin(struct cleanups *cleanups, const struct warden_facts *warden);
/* Holds back a child's EVENT_EMPTY until its clean-up is done. Returns false if no clean-up is
 * needed; the caller then feeds the event. */
bool cleanups_hold_end(struct cleanups *cleanups, const struct manager_event *event);

/* These handle the warden's messages about a process for which warden_is_cleanup is true.
 * cleanups_on_running is for a process that was started or listed, and takes ownership of `output`.
 * `assigned` is the child's current spec, or NULL. Its secrets are masked in the output if the
 * runner has already removed the file. */
void cleanups_on_running(struct cleanups *cleanups, const struct warden_identity *process,
                         uint64_t started_ms, const int output[2],
                         const Brood__ChildSpec *assigned);
void cleanups_on_not_started(struct cleanups *cleanups, const struct warden_not_started *message);
void cleanups_on_empty(struct cleanups *cleanups, const struct warden_exited *message);
void cleanups_on_unkillable(struct cleanups *cleanups, const struct warden_identity *process);

#endif
