/* http_thread.h — runs one HTTP thread: its loop, libmicrohttpd daemon and libcurl client. */
#ifndef BROOD_HTTP_HTTP_THREAD_H
#define BROOD_HTTP_HTTP_THREAD_H

#include "http/core/thread_state.h"

/* Takes ownership of the listening socket, also when it fails. */
bool http_thread_open(struct http_thread *thread, struct http_server *server, unsigned number,
                      int listen_fd, GError **error);
/* Tells the thread to let its calls finish, to end all other requests, and to exit. */
void http_thread_stop(struct http_thread *thread);
/* Waits for that exit. The struct stays, for operations that come back late. */
void http_thread_join(struct http_thread *thread);
void http_thread_clear(struct http_thread *thread);
/* From the control plane's loop: the state, the leadership or the failure has changed. */
void http_thread_notify(struct http_thread *thread);

#endif
