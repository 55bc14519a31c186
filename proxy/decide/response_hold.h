/* response_hold.h — decides when the bytes of a durable response may go to the client
 * (docs/guides/files.md#durable-responses). Pure.
 *
 * Any byte can reveal a write, even that of another visitor, and so can the end of a response. Each
 * is therefore held until a save that was requested after its arrival has succeeded. One piece of
 * the response waits for its save while the next one is collected. */
#ifndef BROOD_PROXY_DECIDE_RESPONSE_HOLD_H
#define BROOD_PROXY_DECIDE_RESPONSE_HOLD_H

#include <glib.h>
#include <stdint.h>

#define HOLD_PIECE_BYTES (256u * 1024) /* a piece exceeds this by at most one read */
/* How long a piece waits for more, so that a small response needs only one save. */
#define HOLD_SIZED_MS 100 /* longer than a delayed ACK, for which the program's TCP may wait */
#define HOLD_UNSIZED_MS 5

/* What is known about the rest of the response. */
enum hold_rest {
    REST_STREAM,  /* it may come at any time, or only after the client has reacted */
    REST_UNSIZED, /* a body of unknown length */
    REST_SIZED,   /* a body of known length */
    REST_NONE,    /* the response is complete */
};

enum hold_state {
    HOLD_EMPTY,
    HOLD_COLLECTING,
    HOLD_SAVING,
    HOLD_SAVING_END, /* the piece is the last one */
    HOLD_FINISHED,
};

struct response_hold {
    enum hold_state state;
    GString *collected; /* the owner appends to it, unless the hold is full */
    GString *piece;     /* waits for the save; otherwise NULL */
    uint64_t since_ms;  /* of HOLD_COLLECTING */
};

struct response_hold *response_hold_new(void);
/* Discards what is held. */
void response_hold_free(struct response_hold *hold);

bool response_hold_is_full(const struct response_hold *hold);
bool response_hold_is_saving(const struct response_hold *hold);
/* Call it after any change. Returns true if the owner must request a save now. Otherwise sets
 * `*wait_ms` to the time after which to call it again, or to 0 if only an event can matter. */
bool response_hold_advance(struct response_hold *hold, enum hold_rest rest, uint64_t now_ms,
                           uint64_t *wait_ms);
/* That save has succeeded: appends its piece to `output`. */
void response_hold_release(struct response_hold *hold, GString *output);

#endif
