/* exec_session.h — the agent's end of `brood exec`: connects a stream from a server to a command
 * that runs in the context of a child's process. Loop thread only.
 *
 * The query has `epoch`, one `command` for each argument, and optionally `stdin=true`, `tty=true`,
 * `width`, `height` and `term`. Nothing is stored, so the command runs at most once and ends with
 * the connection. */
#ifndef BROOD_AGENT_EXEC_EXEC_SESSION_H
#define BROOD_AGENT_EXEC_EXEC_SESSION_H

#include "agent/launch/launch.h"
#include "agent/life/decide/manager.h"
#include "lib/httpd/problem.h"
#include <microhttpd.h>

/* What the sessions of a node share. */
struct exec_sessions;
/* Borrows the arguments. Calls `used` when a child's session begins or ends. */
struct exec_sessions *exec_sessions_open(uv_loop_t *loop, const struct manager *manager,
                                         const struct warden_facts *warden, struct launch *launch,
                                         void (*used)(const char *name, void *data), void *data);
/* All sessions must have been freed. Accepts NULL. */
void exec_sessions_close(struct exec_sessions *sessions);
/* Adds 1 or -1 to the child's sessions, for a copy of a file that is to keep it awake too. */
void exec_sessions_count(struct exec_sessions *sessions, const char *name, int change);
/* Whether the child has a session. */
bool exec_sessions_use(const struct exec_sessions *sessions, const char *name);

struct exec_session;
/* Upgrades and suspends the connection of an authorized request for the child `name`. When the
 * session ends, it resumes the connection and calls `wake`; the caller then closes the connection.
 * Returns NULL with a fault if the request is refused, in which case no command has run. */
struct exec_session *exec_session_open(struct exec_sessions *sessions,
                                       struct MHD_Connection *connection, const char *name,
                                       void (*wake)(void *data), void *data, struct fault *fault);
/* Kills the command, and resumes the connection. Does nothing if the session has ended. */
void exec_session_end(struct exec_session *session);
/* The session must have ended. */
void exec_session_free(struct exec_session *session);

#endif
