/* outbound.h — relays the calls that children write to their channels, and that are not stored.
 * Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_OUTBOUND_H
#define BROOD_AGENT_MESSAGES_OUTBOUND_H

#include "agent/messages/states.h"
#include "agent/session/session.h"

struct outbound;
/* Borrows all arguments. Returns NULL with `error` if it cannot create an HTTP client. */
struct outbound *outbound_open(uv_loop_t *loop, const char *node, struct tls_watch *tls,
                               const struct session *session, struct channels *channels,
                               struct states *states, GError **error);
/* Fails the calls in progress. Close the channels before the loop runs again. Accepts NULL. */
void outbound_close(struct outbound *outbound);

#endif
