/* api_files.h — the files through which children with `api` reach the servers: the current
 * addresses and CAs, which they share, and a token for each, which only its user can read. They are
 * in one directory that only the agent can change, with the socket of listener_store.h and a mark
 * for each user that may use the proxy. Loop thread only, unless noted. */
#ifndef BROOD_AGENT_LAUNCH_API_FILES_H
#define BROOD_AGENT_LAUNCH_API_FILES_H

#include "agent/life/decide/manager.h"
#include "agent/session/session.h"
#include <sys/types.h>

struct api_files;
/* Takes over the tokens of the children that `manager` has recalled, and removes all others.
 * Borrows `tls`, which is NULL in an open cluster, and `session`. Errors are logged. */
struct api_files *api_files_open(uv_loop_t *loop, const char *runtime_dir, struct tls_watch *tls,
                                 const struct session *session, const struct manager *manager);
/* Leaves the files for the next agent. The loop's next turn frees the object. Accepts NULL. */
void api_files_close(struct api_files *files);

/* The public key that verifies the tokens, in base64, for g_free. NULL in an open cluster. */
char *api_files_public_key(const struct api_files *files);
/* Writes the files for a process that is about to start as `user`, if its spec has `api`. */
bool api_files_grant(struct api_files *files, const Brood__Assignment *assignment, uid_t user,
                     GError **error);
/* Removes the child's token, if it has one. Does not wait for the disk. */
void api_files_forget(struct api_files *files, const char *name);

/* Returns the "NAME=path" variables that name an assignment's files, for g_strfreev, or NULL if its
 * spec has no `api`. `runtime_dir` is the agent's. Any thread. */
char **api_files_variables(const char *runtime_dir, const Brood__Assignment *assignment,
                           bool secured);

#endif
