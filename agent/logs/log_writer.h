/* log_writer.h — writes the children's output into their files, in a thread of its own: a disk that
 * stands still keeps nobody waiting but this thread. What waits for it is bounded: see
 * LIMIT_OUTPUT_BYTES and those beside it in model/limits.h. Loop thread only, where nothing else is
 * said. */
#ifndef BROOD_AGENT_LOGS_LOG_WRITER_H
#define BROOD_AGENT_LOGS_LOG_WRITER_H

#include <glib.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct log_writer;
struct log_queue; /* what waits for the file of one child */

/* A child's files are in `<directory>/<name>`. `written` is called after something that waited was
 * written, or was refused by the disk: then `error` says why (errno), and the file will. */
struct log_writer *log_writer_open(uv_loop_t *loop, const char *directory,
                                   void (*written)(struct log_queue *queue, int error, void *data),
                                   void *data);
/* Writes what waits, but does not wait for a disk for ever. Every queue must have been released. It
 * is freed by the loop's next turn. */
void log_writer_close(struct log_writer *writer);

/* That of `name`, until log_queue_release; what waits is written all the same. */
struct log_queue *log_writer_queue(struct log_writer *writer, const char *name);
void log_queue_release(struct log_queue *queue);
const char *log_queue_name(const struct log_queue *queue);
/* As those of log_file_write. */
void log_queue_set_limits(struct log_queue *queue, uint64_t max_bytes, unsigned keep);

/* Is there room for more? LOG_ROOM_NEVER: the disk has taken nothing of it for so long that the
 * child must not wait any longer. */
enum log_room { LOG_ROOM, LOG_ROOM_SOON, LOG_ROOM_NEVER };
enum log_room log_queue_room(struct log_queue *queue);
/* Takes whole lines (log_line.h), whether there is room or not. Copies. */
void log_queue_write(struct log_queue *queue, const char *text, size_t size);

/* Is there a queue of `name`? */
bool log_writer_has(struct log_writer *writer, const char *name);
/* Waits until all is written that waits now of `name`; false when that takes longer than a second.
 * From another thread. */
bool log_writer_settle(struct log_writer *writer, const char *name);

/* log_file_prune, in the thread. Takes `known` over. */
void log_writer_prune(struct log_writer *writer, GHashTable *known, uint64_t age_s);

#endif
