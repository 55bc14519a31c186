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
void sending_begin(struct request *request);

struct sending; /* becomes request->data */
/* Reads ?timeout_ms and the body. NULL after the problem has been answered. `call`: a reply is
 * awaited. */
struct sending *sending_open(struct request *request, bool call);
/* One more recipient; `node` is its node, or NULL. May be called under the state's lock. One that
 * cannot be reached is not an error: its reply says so. */
void sending_add(struct sending *sending, const struct child *child, const struct node *node);
/* `finished` is called once each recipient has its reply, which may be at once. */
void sending_start(struct sending *sending, void (*finished)(struct sending *sending));

struct request *sending_request(const struct sending *sending);
bool sending_is_call(const struct sending *sending);
uint64_t sending_timeout_ms(const struct sending *sending);
size_t sending_count(const struct sending *sending);
const struct child *sending_child(const struct sending *sending, size_t i);
/* {"name","status":"ok","body","ms"} or {"name","status","code","detail","ms"}, as
 * agent/message_request.h has it. */
struct json_text sending_reply(const struct sending *sending, size_t i);
bool sending_succeeded(const struct sending *sending, size_t i);

#endif
