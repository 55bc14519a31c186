/* request_write.h — authorizes a request's command, seals its secrets and proposes it. HTTP thread
 * only. */
#ifndef BROOD_HTTP_HANDLING_REQUEST_WRITE_H
#define BROOD_HTTP_HANDLING_REQUEST_WRITE_H

#include "http/core/request.h"

/* Reads If-Match and If-None-Match: sets `*condition`, which the request owns; NULL with neither.
 * The state machine evaluates it. False after responding with a problem. */
bool request_condition(struct request *request, Brood__Condition **condition);
/* Sets request->write.idempotency_key. Returns false with a fault if the header is invalid. */
bool request_read_idempotency_key(struct request *request, struct fault *fault);

/* For the leader `own_id`, which has no secrets key, before it stores a plain secret. Returns false
 * with FAULT_UNAVAILABLE while another server has not reported whether it has a key, so that the
 * client tries again. The caller holds the state's read lock. */
bool request_check_keys_reported(const struct state *state, uint64_t own_id, struct fault *fault);
/* Proposes the command, which stays the caller's, with the request's Idempotency-Key; with ?dry_run
 * only tries it. Then responds with a refusal, or calls `done`, which borrows the result. */
void request_write(struct request *request, Brood__Command *command, write_done done);
/* A command on the stack that borrows its one member: COMMAND(PUT_CHILD, .put_child = &put). */
#define COMMAND(KIND, member)                                                                      \
    (&(Brood__Command){.base = PROTOBUF_C_MESSAGE_INIT(&brood__command__descriptor),               \
                       .kind_case = BROOD__COMMAND__KIND_##KIND,                                   \
                       member})

#endif
