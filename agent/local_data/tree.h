/* tree.h — recursive operations on a directory that never follow links. Blocks; any thread. */
#ifndef BROOD_AGENT_LOCAL_DATA_TREE_H
#define BROOD_AGENT_LOCAL_DATA_TREE_H

#include <glib.h>
#include <stdint.h>

/* Makes the output of brood-unpack safe to use: every file is given to the agent's user, with mode
 * 0755 or 0644. Fails with ERROR_INVALID for a special file. Symbolic links may still point
 * anywhere, so the agent must never follow one below `root`. */
bool tree_sanitize(const char *root, GError **error);
/* Syncs all files and directories to disk. */
bool tree_sync(const char *root, GError **error);
/* The disk usage of the entries that can be read before clock_boot_ms reaches `until_ms`. */
uint64_t tree_bytes(const char *root, uint64_t until_ms);

#endif
