/* logs.h — reads the children's pipes and queues the output for log_writer.h, in the format of
 * log_line.h. Loop thread only, except logs_settle. */
#ifndef BROOD_AGENT_LOGS_LOGS_H
#define BROOD_AGENT_LOGS_LOGS_H

#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

/* How the output reaches other systems. All zero: it does not. */
struct logs_options {
    GLogWriterFunc journal; /* for log_journal_open; NULL: nothing is sent to the journal */
    bool has_group;
    gid_t group; /* may read the files */
};

struct logs;
/* Creates the directory if needed, and sets who may read it. */
struct logs *logs_open(uv_loop_t *loop, const char *directory, struct logs_options options,
                       GError **error);
/* Drains the pipes and flushes the files. The loop's next turn frees it. Accepts NULL. */
void logs_close(struct logs *logs);
/* Drains and closes every pipe, also one that a process outside of its child still holds, which
 * would keep the loop running. Accepts NULL. */
void logs_detach_all(struct logs *logs);

/* Sets what is called, with a borrowed text, whenever a child has to wait for its output rate. */
void logs_on_exceeded_limit(struct logs *logs,
                            void (*exceeded)(const char *name, const char *text, void *data),
                            void *data);

/* Takes ownership of `output` (stdout, stderr; -1: none) and reads it until end of file. `spec`,
 * which may be NULL, gives the limits and the secrets to mask. */
void logs_attach(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                 const int output[2], const Brood__ChildSpec *spec);

/* Changes the limits of a running child, from its next output on. */
void logs_set_limits(struct logs *logs, const char *name, const Brood__LogLimits *limits);

/* Drains the stderr of a process that has ended and returns the line that best explains its end
 * (error_line.h), for g_free. NULL if there is none, and on a second call. */
char *logs_error_line(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation);

/* Notes in the child's log that the warden has discarded `bytes` of its output. */
void logs_report_lost(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                      uint64_t bytes);

/* The directory of a child's files, for g_free. It is created with the first output. */
char *logs_child_directory(const struct logs *logs, const char *name);

/* Whether a pipe of this epoch or an older one is still open. */
bool logs_reads(const struct logs *logs, const char *name, uint64_t epoch);
/* Waits up to a second until what was read is in its file; false on timeout. For pool threads. */
bool logs_settle(struct logs *logs, const char *name);

/* `changed` is called whenever output of `name` was written, or one of its pipes has closed. */
struct logs_watch;
struct logs_watch *logs_watch(struct logs *logs, const char *name, void (*changed)(void *data),
                              void *data);
void logs_unwatch(struct logs_watch *watch);
/* Calls the watchers of `name`. */
void logs_notify(struct logs *logs, const char *name);

#endif
