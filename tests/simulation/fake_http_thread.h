/* fake_http_thread.h — as much of a server's HTTP thread as the real http/agents/evictor.c needs.
 * Its links to the agents are in fake_agent_links.h. Call these functions as the server. */
#ifndef BROOD_SIMULATION_FAKE_HTTP_THREAD_H
#define BROOD_SIMULATION_FAKE_HTTP_THREAD_H

#include "controlplane/controlplane.h"
#include "tests/simulation/loop.h"

struct http_thread;
/* Borrows `plane`. The thread's loop belongs to `process`. */
struct http_thread *fake_http_thread_new(struct controlplane *plane, struct process *process);
/* Call when that process has ended. */
void fake_http_thread_free(struct http_thread *thread);
uv_loop_t *fake_http_thread_loop(struct http_thread *thread);
/* The server's state or leadership has changed. */
void fake_http_thread_notify(struct http_thread *thread);

#endif
