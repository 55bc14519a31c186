/* node_join.h — before its agent starts, a node exchanges a join token for a token of its own,
 * which it keeps in its data directory. Blocks; prints what goes wrong. */
#ifndef BROOD_CLI_NODE_JOIN_H
#define BROOD_CLI_NODE_JOIN_H

#include <stdbool.h>

/* With the token in `join_file`, or else BROOD_JOIN_TOKEN, at the servers of global_options. Does
 * nothing without one, or if the node has a token that they do not refuse. Waits for as long as no
 * leader answers. Returns an exit code. */
int node_join(const char *node, const char *data_dir, const char *join_file);
/* `*secret`, for g_free, stays NULL if the node has not joined by a token. */
bool node_token_read(const char *data_dir, char **secret);

#endif
