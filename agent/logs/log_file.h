/* log_file.h — writes and rotates the files of one child's output. Every call may block.
 *
 * `<directory>/output.log` is the newest, followed by output.log.1, .2 and so on. Other programs
 * may move, remove or truncate them at any time. */
#ifndef BROOD_AGENT_LOGS_LOG_FILE_H
#define BROOD_AGENT_LOGS_LOG_FILE_H

#include <glib.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#define LOG_FILE_NAME "output.log"
#define LOG_FILE_NO_GROUP ((gid_t) - 1)

/* Creates `directory`, which holds the directories of all children, and lets `group` read it and
 * everything in it. LOG_FILE_NO_GROUP withdraws the access that an earlier call has granted. */
bool log_file_prepare(const char *directory, gid_t group, GError **error);

/* The path of the file with that number, 0 being the newest. The caller frees it. */
char *log_file_path(const char *directory, unsigned number);

struct log_file;
/* Creates and opens nothing before the first write. `group` is that of log_file_prepare. */
struct log_file *log_file_new(const char *directory, gid_t group);
void log_file_free(struct log_file *file);

/* Appends complete lines, and starts a new file whenever the current one reaches `max_bytes`. Keeps
 * `keep` older files. Returns the number of bytes that could not be written, with errno set. */
size_t log_file_write(struct log_file *file, uint64_t max_bytes, unsigned keep, const char *text,
                      size_t size);

#endif
