/* saves.h — keeps the node's copies of saved files: restores them before a start, saves them while
 * the child runs and after it has ended, and removes them (docs/design/files.md). Loop thread
 * only. copy_rules.h decides, and other threads do the I/O.
 *
 * A save begins at the timer of saves.c. copy_operations.c takes it through its phases: it has the
 * child frozen (freeze.h), and runs the steps of copy_save.c in other threads. These read the
 * changes (file_capture.h), and upload them, together with those of other children, in the
 * request that commits the version (save_client.h). The leader receives it in agent_objects.c, and
 * applies it in commands/files.c.
 */
#ifndef BROOD_AGENT_SAVES_SAVES_H
#define BROOD_AGENT_SAVES_SAVES_H

#include "agent/launch/cleanups.h"
#include "agent/local_data/child_directories.h"
#include "agent/saves/freeze.h"
#include "agent/users/account.h"
#include "lib/model/schema/agent.pb-c.h"

/* Borrowed until saves_free. */
struct saves_options {
    uv_loop_t *loop;
    const struct manager *manager;
    const struct warden_facts *warden;
    struct freezes *freezes;
    struct session *session;
    const struct cleanups *cleanups;
    const struct child_directories *directories;
    const struct identity *identity;
    const char *node, *data_dir, *unpacker;
    struct tls_watch *tls; /* NULL in an open cluster */
    void *data;
    /* saves_show or saves_hold_end has another result for this child. */
    void (*changed)(const char *name, void *data);
    /* The child is the largest holder of something that has run out; `text` says what. */
    void (*exceeded)(const char *name, const char *text, void *data);
    /* An operation has ended, so saves_are_complete may have become true. */
    void (*progressed)(void *data);
};

struct saves;
/* Loads the records. NULL on error. */
struct saves *saves_open(struct saves_options options, GError **error);
/* Abandons what is in progress, and fails the callers of saves_commit_now. Accepts NULL. */
void saves_close(struct saves *saves);
/* Call it after the loop has ended. Accepts NULL. */
void saves_free(struct saves *saves);
/* Begins to save. Call it once the manager knows which processes are alive. */
void saves_begin(struct saves *saves);

/* ---------------------------------------------------------------- starts */

/* Prepares the directory for the start of `name` as the user `account`, which is not kept. Returns
 * false if there is nothing to wait for. Otherwise `ready` is called once, from the loop. Until it
 * can be, the attempts are repeated, and the child's status says why. */
bool saves_prepare(struct saves *saves, const char *name, const struct account *account,
                   void (*ready)(void *data), void *data);
/* `ready` is not called any more. */
void saves_cancel_prepare(struct saves *saves, const char *name);

/* ---------------------------------------------------------------- saves */

/* `error` is NULL on success, and otherwise a text for users. It is borrowed. */
typedef void saves_done(const char *error, void *data);
/* Calls `done` once everything that (name, epoch) wrote before this call is committed. Concurrent
 * callers share a save. It also works while the child is stopping, and after it has exited.
 * `done` is called exactly once, and never from within this call; at the latest by saves_close. */
void saves_commit_now(struct saves *saves, const char *name, uint64_t epoch, saves_done *done,
                      void *data);
/* Whether it is known without I/O that saves_commit_now would have nothing to do, because the
 * directory was empty at its last check and still is. Cost: one system call. */
bool saves_are_empty(struct saves *saves, const char *name, uint64_t epoch);

/* Saves the child's copy again if the assignment says that the store has lost its version. */
void saves_on_assignment(struct saves *saves, const Brood__Assignment *assignment);

/* Whether the epoch has ended, but that must not be reported before its final save. If so, this
 * begins the save, and the hook `changed` follows it. */
bool saves_hold_end(struct saves *saves, const Brood__ChildStatus *status);
/* Completes a shallow copy of a status, which then borrows from `storage` and `saves` until the
 * loop's next turn. Returns whether the files of this epoch are saved. */
bool saves_show(const struct saves *saves, Brood__ChildStatus *status, Brood__SaveStatus *storage);
/* LiveChild.files for the assignment, for message_free; NULL if it has none. */
Brood__FilesAssignment *saves_describe(const struct saves *saves,
                                       const Brood__Assignment *assignment);
/* The manager has forgotten the child. */
void saves_forget_child(struct saves *saves, const char *name);

/* The node begins to leave. */
void saves_on_leave(struct saves *saves);
/* Whether no copy needs a final save, or has a failure of that save to record. */
bool saves_are_complete(const struct saves *saves);
/* For a leave that has waited too long: from now on, copies are only flushed to the disk. */
void saves_cut_off(struct saves *saves);
/* Logs each copy that may have changes which no version has, and returns whether there is one. Of
 * those that are set aside, it counts only the ones since saves_on_leave. Cost: O(copies). */
bool saves_log_unsaved(const struct saves *saves);

/* ---------------------------------------------------------------- copies that are not in use */

/* The node has a new session: reports all copies. `wants_files` is as in AgentRegistered. */
void saves_on_registered(struct saves *saves, bool wants_files);
/* Does so too if the assignments' sweep_index has changed. */
void saves_on_sweep_index(struct saves *saves, uint64_t sweep_index);
/* Evicts saved copies, the least recently used first, if the disk is short. */
void saves_review_disk(struct saves *saves, const Brood__MachineResources *resources);

/* For these two, `name` is as in `brood node data ls`. */
/* Whether another thread may be using the directory. */
bool saves_are_busy(const struct saves *saves, const char *name);
/* The directory has been deleted on request. */
void saves_forget_directory(struct saves *saves, const char *name);

/* Appends the metrics in Prometheus' text format. */
void saves_format_metrics(const struct saves *saves, GString *text);

#endif
