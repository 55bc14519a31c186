/* log_writer.h — writes the children's output in a thread of its own, so that a stalled disk blocks
 * nothing else. LIMIT_OUTPUT_* in lib/model/limits.h bound the queues. Loop thread only, except
 * log_writer_settle. */
#ifndef BROOD_AGENT_LOGS_LOG_WRITER_H
#define BROOD_AGENT_LOGS_LOG_WRITER_H

#include <glib.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct log_writer;
struct log_queue; /* the unwritten output of one child */

/* A child's files are in `<directory>/<name>`; `group` is for log_file_new. The loop calls
 * `written` after each write, with its errno or 0. */
struct log_writer *log_writer_open(uv_loop_t *loop, const char *directory, gid_t group,
                                   void (*written)(struct log_queue *queue, int error, void *data),
                                   void *data);
/* Flushes the queues, for at most LIMIT_OUTPUT_WAIT_MS. All must have been released. The loop's
 * next turn frees the writer. */
void log_writer_close(struct log_writer *writer);

/* A reference to the queue of `name`. Its output is still written after log_queue_unref. */
struct log_queue *log_writer_queue(struct log_writer *writer, const char *name);
void log_queue_unref(struct log_queue *queue);
const char *log_queue_name(const struct log_queue *queue);
/* The limits for log_file_write. */
void log_queue_set_limits(struct log_queue *queue, uint64_t max_bytes, unsigned keep);

enum log_capacity {
    LOG_CAPACITY_AVAILABLE,
    LOG_CAPACITY_LOW,   /* the total limit is reached; only this child's share is left */
    LOG_CAPACITY_SOON,  /* no room: the child has to wait */
    LOG_CAPACITY_NEVER, /* no room, and the wait has timed out */
};
enum log_capacity log_queue_capacity(struct log_queue *queue);
/* Copies whole lines (log_line.h) into the queue, whether there is room or not. */
void log_queue_write(struct log_queue *queue, const char *text, size_t size);

/* Is there a queue of `name`? */
bool log_writer_has(struct log_writer *writer, const char *name);
/* Waits up to a second until what is queued now is written; false on timeout. For pool threads.
 */
bool log_writer_settle(struct log_writer *writer, const char *name);

#endif
