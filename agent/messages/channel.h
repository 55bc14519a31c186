/* channel.h — sends messages to this node's children and receives their responses. It uses the
 * socket that a child with "channel": true has as BROOD_CHANNEL_FD. Loop thread only.
 *
 * There is one connection for each such live child. The warden also holds the agent's end of each
 * socket, so a child can still read a message after the agent has restarted. Responses that were
 * pending at the restart are dropped. A message is written to the socket at most once.
 *
 * A line that asks for a reply starts a handler. It is in progress until that reply or the end of
 * the process, even if its sender has stopped waiting.
 *
 * The queue for a child that does not read is bounded (CHANNEL_BUSY). A queued message is dropped
 * at its timeout, unless it is partly written. A child's output is read at a bounded rate. */
#ifndef BROOD_AGENT_MESSAGES_CHANNEL_H
#define BROOD_AGENT_MESSAGES_CHANNEL_H

#include "agent/messages/decide/channel_line.h"
#include <uv.h>

#define CHANNEL_QUEUE_BYTES (256u * 1024)        /* queued for one child */
#define CHANNEL_QUEUES_BYTES (32u * 1024 * 1024) /* queued for all children */
#define CHANNEL_CALLS_MAX 256                    /* in progress for one child */
#define CHANNEL_READ_BYTES (4u * 1024 * 1024)    /* from one child in CHANNEL_READ_MS */
/* What each line, or each object of a group, adds to that. */
#define CHANNEL_OBJECT_COST_BYTES 128
#define CHANNEL_READ_MS 100

struct channels;
struct channels *channels_open(uv_loop_t *loop);
/* Ends all pending calls. Freed in a later loop iteration. Accepts NULL. */
void channels_close(struct channels *channels);

enum channel_gate {
    GATE_OPEN,
    /* The process is finishing its calls before a stop. While it does, it takes the calls of other
     * children, because it may be waiting for one of these. */
    GATE_FINISHING,
    GATE_CLOSED,
};
/* Sets the function that tells the state of a child's gate. What a gate does not admit is refused
 * with CHANNEL_CLOSED. Without a function, all gates are open. */
void channels_set_gate(struct channels *channels,
                       enum channel_gate (*find_gate)(const char *name, void *data), void *data);

/* Takes ownership of `fd`, a live process's channel (-1: does nothing), and closes an earlier
 * channel of that name. `adopted`: the process was started before this agent. */
void channels_attach(struct channels *channels, const char *name, uint64_t epoch,
                     uint32_t incarnation, int fd, bool adopted);
/* The child has connected to the socket path: continues its channel on `socket`, beginning with
 * what is unread in `peer`, the child's end of the original socket. Borrows both descriptors. */
void channels_redirect(struct channels *channels, const char *name, uint64_t epoch,
                       uint32_t incarnation, int socket, int peer);
/* The process has ended: reads what is left, then ends its calls. */
void channels_end(struct channels *channels, const char *name, uint64_t epoch,
                  uint32_t incarnation);
/* Afterwards: returns how many callers it has left without a reply since its gate was last open,
 * and forgets that number. */
unsigned channels_take_cut_off(struct channels *channels, const char *name);

enum channel_outcome {
    CHANNEL_DONE,    /* the message was written, or the response has arrived */
    CHANNEL_TIMEOUT, /* it does not read, or does not respond */
    CHANNEL_ENDED,   /* its process has ended, or closed the channel, before that */
    CHANNEL_NONE,    /* there is no open channel of that name and epoch */
    CHANNEL_CLOSED, /* not delivered: the gate is closed, or the process ended without reading it */
    CHANNEL_BUSY,   /* too much is queued for the child */
    CHANNEL_TOO_LARGE, /* the value or the response is larger than LIMIT_MESSAGE_BYTES */
};

/* `line` is the response (CHANNEL_DONE of a request or a call; otherwise NULL), borrowed for the
 * time of the call. May use any function here. */
typedef void (*channel_done)(enum channel_outcome outcome, const struct channel_line *line,
                             void *data);

enum channel_sender {
    SENDER_CLIENT,
    SENDER_CHILD,
    SENDER_AGENT, /* an alarm or the like, which is repeated if it fails */
};

struct channel_request {
    const char *name;
    uint64_t epoch;         /* 0: any epoch */
    const char *type;       /* "message", "begin_handoff" …: static, and needs no escapes */
    const char *key;        /* of the value: "body", "state"; NULL: it has none */
    struct json_text value; /* one line of good JSON; copied */
    uint64_t timeout_ms;    /* of the sender's wait; 0: none */
    enum channel_sender sender;
    bool control;       /* brood's own line: it passes a closed gate and all limits */
    bool is_handoff;    /* a request whose response has a state to store */
    bool is_idempotent; /* a call with an Idempotency-Key: once queued, it is never dropped */
    bool is_stored;     /* from an inbox, whose limits apply instead of those for sizes and calls */
    bool needs_reply;   /* channel_send: the line gets an id, and its reply is discarded */
    channel_done done;  /* exactly once, after the function has returned, unless cancelled. NULL
                         * (for channel_send only): nobody wants to know */
    void *data;
};

struct channel_call;
/* Each function returns a handle that is valid until `done` is called. On failure it returns NULL,
 * sets `refusal`, and never calls `done`.
 *
 * channel_send completes when the whole line has been written to the socket.
 * channel_request adds an id. It completes at the next line whose type is in `responses`
 * (NULL-terminated, borrowed forever) and that has the same id or no id, or at its reply.
 * channel_call adds an id. It completes at the line of type "reply" with that id. */
struct channel_call *channel_send(struct channels *channels, const struct channel_request *request,
                                  enum channel_outcome *refusal);
struct channel_call *channel_request(struct channels *channels,
                                     const struct channel_request *request,
                                     const char *const *responses, enum channel_outcome *refusal);
struct channel_call *channel_call(struct channels *channels, const struct channel_request *request,
                                  enum channel_outcome *refusal);
/* The id in the line of a call. */
uint64_t channel_call_id(const struct channel_call *call);
/* Whether a call or message to the child is in progress. */
bool channel_has_calls(struct channels *channels, const char *name);
/* Whether the child awaits the result of a call of its own. */
bool channel_has_own_calls(struct channels *channels, const char *name);
/* Ends all waits for the child with CHANNEL_TIMEOUT, even those that have no timeout. */
void channel_expire_calls(struct channels *channels, const char *name);
/* Whether that process has an open channel. */
bool channel_is_open(struct channels *channels, const char *name, uint64_t epoch,
                     uint32_t incarnation);
/* Whether so much is queued for the child that what can wait elsewhere should. */
bool channel_is_congested(struct channels *channels, const char *name);

/* A server repeats a message that the gate has refused within this time. */
#define CHANNEL_RETRY_WITHIN_MS 500
/* Whether a call to or from the child is in progress. */
bool channel_is_in_use(struct channels *channels, const char *name);
/* When the child's channel was opened or last used (clock_boot_ms); 0 if it has none. A message
 * that the gate has refused counts as use until it is repeated. */
uint64_t channel_used_ms(struct channels *channels, const char *name);

/* Whether any line is queued, or any call to or from a child is in progress. */
bool channels_are_busy(const struct channels *channels);
/* Whether any call from a child is in progress. */
bool channels_have_own_calls(const struct channels *channels);
/* From now on, starts no handlers but those that other children await, and reads only from
 * children that owe a response. The others' new calls stay in their
 * sockets, for the next agent. */
void channels_hold(struct channels *channels);
/* Suspends or resumes reading from the child. What an ended process has left is read in any case.
 */
void channel_suspend_reading(struct channels *channels, const char *name, bool is_suspended);
/* Reads all that the child has written so far, even if reading is suspended. Must not be called
 * from a callback of the channels. */
void channel_read_now(struct channels *channels, const char *name);
/* Whether the last line that was queued for the child has this type, and it has not read all of it.
 */
bool channel_has_not_read(struct channels *channels, const char *name, const char *type);
/* Writes newly queued lines now, as far as the sockets accept them. May invoke `done` callbacks. */
void channels_flush(struct channels *channels);

/* Ends the wait without calling `done`. Drops the line if none of it is written, unless it is
 * idempotent. */
void channel_cancel(struct channel_call *call);

/* Identifies a process, and a line that it has written. */
struct channel_origin {
    char name[LIMIT_CHILD_NAME_SIZE + 1];
    uint64_t epoch, id;
    uint32_t incarnation;
};
/* Receives each line of type "call", and must lead to one channel_return. If `busy`, the child has
 * exceeded a limit, and the call must be refused. The arguments are borrowed. */
typedef void (*channel_relay)(const struct channel_origin *origin, const struct channel_line *line,
                              bool busy, void *data);
void channels_set_relay(struct channels *channels, channel_relay relay, void *data);
/* Announces a channel_return for a call that the child has stored, unless its process has ended. */
void channel_expect_result(struct channels *channels, const struct channel_origin *origin);
/* Queues the call's result, unless its process has ended. `key` is "body" or "error"; with NULL,
 * the call just stops counting as in progress. */
void channel_return(struct channels *channels, const struct channel_origin *origin, const char *key,
                    struct json_text value);
/* Queues the line "saved", unless the process has ended or does not read its lines. */
void channel_confirm_write(struct channels *channels, const struct channel_origin *origin);

struct channel_observer {
    void *data;
    /* A channel has been attached. An adopted one has the mark of the previous agent. */
    void (*attached)(const struct channel_origin *origin, enum channel_mark mark, void *data);
    /* Sees the objects (struct channel_line) of each line, with their roles, before any other
     * callback does. It must not cancel calls. */
    void (*lines)(const struct channel_origin *origin, const GArray *lines, void *data);
};
/* Copies `observer`. */
void channels_set_observer(struct channels *channels, const struct channel_observer *observer);
/* Stores a mark in the child's socket, which the warden keeps for the next agent. A mark that the
 * observer sets for a line is in place before that line is removed from the socket. */
void channel_set_mark(struct channels *channels, const char *name, uint64_t epoch,
                      enum channel_mark mark);

#endif
