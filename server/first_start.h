/* first_start.h — a new server finds the other first servers of its cluster, or joins a cluster
 * that runs: the shell around controlplane/decide/bootstrap.h. */
#ifndef BROOD_SERVER_FIRST_START_H
#define BROOD_SERVER_FIRST_START_H

#include "server/identity_file.h"

/* Blocks until the `expect` first servers agree on who they are (identity->self->members), or a
 * running cluster has added this server; logs what it waits for. Returns at once for a server that
 * has run before. False without an error: SIGTERM or SIGINT came. */
bool first_start_wait(struct server_identity *identity, unsigned expect, GError **error);

#endif
