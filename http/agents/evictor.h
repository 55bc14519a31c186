/* evictor.h — runs the rounds of controlplane/decide/evictions.h while this server leads, over the
 * links of one HTTP thread to the agents. That thread only. */
#ifndef BROOD_HTTP_AGENTS_EVICTOR_H
#define BROOD_HTTP_AGENTS_EVICTOR_H

struct http_thread;
struct evictor;

/* Borrows the thread, whose links must be open. */
struct evictor *evictor_open(struct http_thread *thread);
/* Call before the thread's links are closed. The loop must run again to free it. */
void evictor_close(struct evictor *evictor);
/* The state or the leadership has changed. */
void evictor_notify(struct evictor *evictor);

#endif
