/* outbound.h — relays the calls that children write to their channels. Each becomes a request to a
 * server under the node's identity; the server authorizes and delivers it. Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_OUTBOUND_H
#define BROOD_AGENT_MESSAGES_OUTBOUND_H

#include "agent/agent.h"
#include "agent/messages/states.h"
#include "agent/session/session.h"

struct outbound;
/* Borrows all arguments. Returns NULL with `error` if it cannot create an HTTP client. */
struct outbound *outbound_open(uv_loop_t *loop, const struct agent_options *options,
                               const struct session *session, struct channels *channels,
                               struct states *states, GError **error);
/* Fails the calls in progress. Close the channels before the loop runs again. Accepts NULL. */
void outbound_close(struct outbound *outbound);

#endif
