/* exposed.h — what other handlers need of exposed.c. HTTP thread only. */
#ifndef BROOD_HTTP_API_EXPOSED_H
#define BROOD_HTTP_API_EXPOSED_H

#include "http/core/thread_state.h"

/* Returns the key of the proxies' tickets for this node, for g_free. Needs the state's lock. */
char *exposed_ticket_key(const struct http_thread *thread, const struct state *state,
                         const struct node_record *node);

#endif
