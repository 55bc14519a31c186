/* delivery.h — a message on its way to children through the agents of their nodes: one request for
 * each node, whatever the number of its children. HTTP thread only.
 *
 * Nothing of it goes into the log. The place of each child comes from the state that the server
 * has; its epoch goes along, so that an agent where it runs no more says so. */
#ifndef BROOD_HTTP_API_DELIVERY_H
#define BROOD_HTTP_API_DELIVERY_H

#include "http/request.h"
#include "model/json_text.h"
#include "raft_fsm/state.h"

/* Through the leader, whose state is the newest, unless ?stale; then calls the route's handler. */
void delivery_begin(struct request *request);

struct delivery; /* becomes request->data */
/* Reads ?timeout_ms and the body. NULL after the problem has been answered. `call`: a reply is
 * awaited. */
struct delivery *delivery_open(struct request *request, bool call);
/* One more recipient; `node` is its node, or NULL. May be called under the state's lock. One that
 * cannot be reached is not an error: its reply says so. */
void delivery_add(struct delivery *delivery, const struct child_record *child,
                  const struct node_record *node);
/* `finished` is called once each recipient has its reply, which may be at once. */
void delivery_start(struct delivery *delivery, void (*finished)(struct delivery *delivery));

struct request *delivery_request(const struct delivery *delivery);
bool delivery_is_call(const struct delivery *delivery);
uint64_t delivery_timeout_ms(const struct delivery *delivery);
size_t delivery_count(const struct delivery *delivery);
const struct child_record *delivery_child(const struct delivery *delivery, size_t i);
/* {"name","status":"ok","body","ms"} or {"name","status","code","detail","ms"}, as
 * agent/message_request.h has it. */
struct json_text delivery_reply(const struct delivery *delivery, size_t i);
bool delivery_succeeded(const struct delivery *delivery, size_t i);

#endif
