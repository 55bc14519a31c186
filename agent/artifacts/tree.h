/* tree.h — walks over a folder and all below it, following no link. Blocks; any thread. */
#ifndef BROOD_AGENT_ARTIFACTS_TREE_H
#define BROOD_AGENT_ARTIFACTS_TREE_H

#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

/* Makes the output of brood-unpack safe to use: all of it becomes this user's, with mode 0755 or
 * 0644. Fails with ERROR_INVALID for a special file, or a link that leads out of `root`. */
bool tree_sanitize(const char *root, GError **error);
/* Makes all of it durable. */
bool tree_sync(const char *root, GError **error);
/* The room that it takes on the disk, as far as it can be read. */
uint64_t tree_bytes(const char *root);

#endif
