/* channel.h — messages to the children of this node, and their responses, over the sockets that
 * children with "channel": true have as BROOD_CHANNEL_FD. Loop thread only.
 *
 * One connection for each such child that lives. The warden keeps our end of each socket too, so
 * what was written to it survives this process: a child reads it though the agent was restarted;
 * responses that were awaited then are dropped. Nothing is delivered twice: a message is given to
 * the socket at most once.
 *
 * What waits for a child that does not read is bounded (CHANNEL_BUSY), and dropped at its time
 * limit unless it was begun; what a child writes is read at a bounded rate. */
#ifndef BROOD_AGENT_MESSAGES_CHANNEL_H
#define BROOD_AGENT_MESSAGES_CHANNEL_H

#include "agent/decide/formats/channel_line.h"
#include <uv.h>

#define CHANNEL_QUEUE_BYTES (256u * 1024)        /* that wait for one child */
#define CHANNEL_QUEUES_BYTES (32u * 1024 * 1024) /* that wait for all of them */
#define CHANNEL_CALLS_MAX 256                    /* under way for one child */
#define CHANNEL_READ_BYTES (1024u * 1024)        /* from one child in CHANNEL_READ_MS */
#define CHANNEL_READ_MS 100

struct channels;
struct channels *channels_open(uv_loop_t *loop);
/* Ends what is under way with CHANNEL_ENDED; freed by the loop's later turns. Accepts NULL. */
void channels_close(struct channels *channels);

/* Takes ownership of `fd`, a live process's channel (-1: does nothing), and closes an earlier
 * channel of that name. `adopted`: the process was started before this agent. */
void channels_attach(struct channels *channels, const char *name, uint64_t epoch,
                     uint32_t incarnation, int fd, bool adopted);
/* The process has ended: reads what is left, then ends its calls. */
void channels_end(struct channels *channels, const char *name, uint64_t epoch,
                  uint32_t incarnation);

enum channel_outcome {
    CHANNEL_DONE,      /* the message was given to the socket; the response has come */
    CHANNEL_TIMEOUT,   /* it does not read, or does not respond */
    CHANNEL_ENDED,     /* its process has ended, or closed the channel, before that */
    CHANNEL_NONE,      /* there is no open channel of that name and epoch */
    CHANNEL_BUSY,      /* too much waits for it */
    CHANNEL_TOO_LARGE, /* the value is larger than LIMIT_MESSAGE_BYTES */
};

/* `line` is the response (CHANNEL_DONE of a request or a call; otherwise NULL), borrowed for the
 * time of the call. May use any function here. */
typedef void (*channel_done)(enum channel_outcome outcome, const struct channel_line *line,
                             void *data);

struct channel_order {
    const char *name;
    uint64_t epoch;         /* 0: whichever lives here */
    const char *type;       /* "message", "begin_handoff" …: needs no escapes in JSON */
    const char *key;        /* of the value: "body", "state"; NULL: it has none */
    struct json_text value; /* one line of good JSON; copied */
    uint64_t timeout_ms;
    channel_done done; /* exactly once, after the function has returned, unless cancelled. NULL
                        * (for channel_send only): nobody wants to know */
    void *data;
};

struct channel_call;
/* Each returns NULL with the reason in `refusal`, and then `done` is never called; or a handle,
 * good until `done` is called.
 *
 * channel_send: done once it was given to the socket, whole.
 * channel_request:  with an id; done at the next line whose type is one of `responses`
 * (NULL-terminated, borrowed forever) and which names that id or none. channel_call: with an id;
 * done at the line of type "reply" with that id. */
struct channel_call *channel_send(struct channels *channels, const struct channel_order *order,
                                  enum channel_outcome *refusal);
struct channel_call *channel_request(struct channels *channels, const struct channel_order *order,
                                     const char *const *responses, enum channel_outcome *refusal);
struct channel_call *channel_call(struct channels *channels, const struct channel_order *order,
                                  enum channel_outcome *refusal);
/* Has that process read all that was written to it? */
enum channel_unread {
    CHANNEL_UNREAD_NONE,
    CHANNEL_UNREAD_SOME,
    CHANNEL_UNREAD_GONE, /* there is no open channel of that process */
};
enum channel_unread channel_unread(struct channels *channels, const char *name, uint64_t epoch,
                                   uint32_t incarnation);

/* Drops the line unless it is partly written. `done` is not called. */
void channel_cancel(struct channel_call *call);

#endif
