/* first_start.h — a new server finds the other initial servers, or joins a running cluster. This is
 * the I/O shell around controlplane/decide/bootstrap.h. */
#ifndef BROOD_SERVER_FIRST_START_H
#define BROOD_SERVER_FIRST_START_H

#include "controlplane/server/identity_file.h"

/* Blocks until the `expect` first servers agree on who they are (identity->self->members), or a
 * running cluster has added this server; logs what it waits for. Returns at once for a server that
 * has run before. Returns false without an error on SIGTERM or SIGINT. */
bool first_start_wait(struct server_identity *identity, unsigned expect, GError **error);

#endif
