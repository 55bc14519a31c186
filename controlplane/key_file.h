/* key_file.h — a server's --secrets-key-file, which a rotation changes while the server runs. Keys
 * are never removed from it, so it opens all earlier backups. A "line" is a key as it is written in
 * the file. */
#ifndef BROOD_CONTROLPLANE_KEY_FILE_H
#define BROOD_CONTROLPLANE_KEY_FILE_H

#include "lib/model/auth/secret_sealing.h"
#include <glib.h>

struct key_file;
/* `keys` were read from `path`. They are borrowed, and follow all changes made here. Blocks. */
struct key_file *key_file_open(const char *path, struct secret_keys *keys);
/* Accepts NULL. */
void key_file_close(struct key_file *file);

/* ---- Any thread; none of these waits for the disk. */

/* The current keys. Borrowed; NULL if `file` is NULL. */
const struct secret_keys *key_file_keys(const struct key_file *file);
/* Why no key could be added at the last key_file_probe. Static; NULL if there was no obstacle, or
 * `file` is NULL. */
const char *key_file_error(struct key_file *file);
/* Keeps a copy of a line in memory for the writing thread, in place of any earlier one. */
void key_file_offer(struct key_file *file, const char *line);
/* The offered line if it has this digest, for g_free. Otherwise NULL. */
char *key_file_find_offer(struct key_file *file, const char *digest);
/* Identifies a line without revealing it. For g_free. */
char *key_file_digest(const char *line);

/* ---- One thread; these block. */

/* Updates key_file_error. */
void key_file_probe(struct key_file *file);
/* Makes the line the first key, which seals, or else the last. The keys in memory change only once
 * the file is durable. Keys that someone else has added to the file are kept. */
bool key_file_store(struct key_file *file, const char *line, bool as_first, GError **error);

#endif
