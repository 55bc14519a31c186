/* link_frame.h — the frames in which a server sends messages to an agent (call_link.h). Pure.
 *
 * A frame has a header of little-endian numbers, followed by the name, the receipt id and the body:
 *
 *     kind:1  name size:1  body size:4  timeout_ms:4  id:8  epoch:8  receipt id size:1
 *
 * The server numbers its messages. The agent responds once to each, in any order. */
#ifndef BROOD_HTTP_SERVE_LINK_FRAME_H
#define BROOD_HTTP_SERVE_LINK_FRAME_H

#include "lib/model/call_receipts.h"
#include "lib/model/json/json_text.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <stdint.h>
#include <sys/types.h>

/* The numbers are part of LINK_PROTOCOL. */
enum frame_kind {
    /* From the server. */
    FRAME_CALL,
    FRAME_SEND,
    FRAME_CANCEL,      /* the result is no longer wanted */
    FRAME_CHILD_CALL,  /* a call that another child has made */
    FRAME_KEEP_AWAKE,  /* a lease for a worker; the result is FRAME_DONE or FRAME_NOT_READY */
    FRAME_LIST_UNUSED, /* the body is an UnusedQuery, and that of FRAME_DONE an UnusedWorkers */
    FRAME_EVICT,       /* puts a worker to sleep; the result is FRAME_NOT_READY if it is in use */
    /* The only kind between a proxy and an agent: see route_message.h. */
    FRAME_ROUTE,
    /* From the agent, as its last frame: the messages that have no result were not delivered. */
    FRAME_GOODBYE,
    /* Results of a message that was not delivered. */
    FRAME_NOT_READY,  /* no process of that epoch takes messages at present */
    FRAME_NO_CHANNEL, /* the process has closed its channel */
    FRAME_BUSY,
    FRAME_STATE_UNAVAILABLE, /* the agent cannot fetch or commit the child's state at present */
    FRAME_IN_PROGRESS,       /* an earlier call with the same Idempotency-Key has no result yet */
    FRAME_KEY_REUSED,        /* its Idempotency-Key was used with another body */
    FRAME_TOO_MANY_KEYS,     /* see LIMIT_CURRENT_RECEIPTS */
    FRAME_HELD, /* the child's changes are waiting for room in the inbox of a recipient */
    /* Results of a message that was delivered, now or with the same Idempotency-Key before. */
    FRAME_DONE,       /* for a call, the body is the reply */
    FRAME_ERROR,      /* the body is the error that the child has replied with */
    FRAME_REPLY_GONE, /* the first call has taken effect, but its reply is no longer kept */
    /* Results of a message that may have been handled, wholly or in part. */
    FRAME_PARTIAL_ERROR, /* as FRAME_ERROR, but a part of the call is stored */
    FRAME_INTERRUPTED,   /* a part of the first call is stored, and it has not succeeded */
    FRAME_TIMEOUT,
    FRAME_ENDED,
    FRAME_TOO_LARGE, /* the reply */
    /* The child has replied, but the state on which its reply depends is not committed. */
    FRAME_STATE_UNKNOWN,
    FRAME_STATE_NO_QUORUM,
    FRAME_STATE_TOO_LARGE,
    FRAME_STATE_INVALID,
    FRAME_STATE_LIMIT,
    FRAME_STATE_NO_SPACE,
    FRAME_STATE_DISCARDED,
    FRAME_KINDS
};

struct link_frame {
    enum frame_kind kind;
    uint64_t id, epoch;
    uint32_t timeout_ms;
    char name[LIMIT_CHILD_NAME_SIZE + 1];
    char receipt_id[RECEIPT_ID_SIZE + 1]; /* of a call with an Idempotency-Key; otherwise "" */
    struct json_text body;                /* borrowed; at most LIMIT_MESSAGE_BYTES; may be empty */
};

void link_frame_append(GString *output, const struct link_frame *frame);
/* Decodes the first frame in `bytes`; its body is empty or one line of valid JSON. Returns the
 * frame's size, 0 if it is incomplete, or -1 if it is invalid. */
ssize_t link_frame_decode(const char *bytes, size_t size, struct link_frame *frame);

#endif
