/* logs.h — the children's output: from their pipes into files, as it comes, and in the order in
 * which it comes. Loop thread only. The files are written by log_writer.h; log_line.h says what
 * stands in them. */
#ifndef BROOD_AGENT_LOGS_LOGS_H
#define BROOD_AGENT_LOGS_LOGS_H

#include "model/brood.pb-c.h"
#include <glib.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct logs;
/* Makes the directory. */
struct logs *logs_open(uv_loop_t *loop, const char *directory, GError **error);
/* Reads what still stands in the pipes, then closes; freed after the loop's next turn. */
void logs_close(struct logs *logs);

/* Reads `output` (stdout, stderr; -1: there is none), which is taken over, until its end. */
void logs_attach(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                 const int output[2], const Brood__LogLimits *limits);

/* Other limits for a file that is being written; they hold from its next output on. */
void logs_set_limits(struct logs *logs, const char *name, const Brood__LogLimits *limits);

/* The last line that this process, which has ended, wrote to stderr; what still stands in the pipe
 * is read first. Once; for g_free; NULL: none is known. */
char *logs_last_words(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation);

/* So much of its output was thrown away before it came here: that is told in its log. */
void logs_tell_lost(struct logs *logs, const char *name, uint64_t epoch, uint32_t incarnation,
                    uint64_t bytes);

/* The directory of a child's files, newly allocated; there is none before the first start. */
char *logs_child_directory(const struct logs *logs, const char *name);

/* Removes the output of children that are not in `known` (a set of names, which is taken over) and
 * that has not grown for `age_s`. */
void logs_prune(struct logs *logs, GHashTable *known, uint64_t age_s);

/* Is there output of the name, of this epoch or an older one, that has not come to its end? */
bool logs_reads(const struct logs *logs, const char *name, uint64_t epoch);
/* Waits until what was read is in its file; false when that takes longer than a second. From
 * another thread. */
bool logs_settle(struct logs *logs, const char *name);

/* `changed` is called after each time that something was written for `name`, or has ended. */
struct logs_watch;
struct logs_watch *logs_watch(struct logs *logs, const char *name, void (*changed)(void *data),
                              void *data);
void logs_unwatch(struct logs_watch *watch);
/* Calls those who watch `name`. */
void logs_notify(struct logs *logs, const char *name);

#endif
