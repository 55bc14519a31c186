/* summed_file.h — a large file that is written from start to end, and its SHA-256. Blocks; one
 * thread at a time. */
#ifndef BROOD_CLIENT_SUMMED_FILE_H
#define BROOD_CLIENT_SUMMED_FILE_H

#include <glib.h>
#include <stdint.h>

struct summed_file;
/* Opens `path` with these flags of open(2), and hashes its existing content. A new file gets mode
 * 0600. */
struct summed_file *summed_file_open(const char *path, int flags, GError **error);
/* Accepts NULL. */
void summed_file_close(struct summed_file *file);

bool summed_file_append(struct summed_file *file, const void *bytes, size_t size, GError **error);
/* Truncates the file and resets the checksum. */
bool summed_file_reset(struct summed_file *file, GError **error);
bool summed_file_sync(struct summed_file *file, GError **error);

uint64_t summed_file_size(const struct summed_file *file);
/* The SHA-256 of the current content, in hexadecimal. Borrowed until the next call. */
const char *summed_file_sum(struct summed_file *file);
/* The descriptor is borrowed: do not close it. */
int summed_file_descriptor(const struct summed_file *file);

#endif
