/* brood.h — lets a program that brood runs receive messages and calls, store its state and an
 * alarm, call other children, and report readiness. A thin layer over a socket that carries lines
 * of JSON. Build with: cc hello.c $(pkg-config --cflags --libs brood)
 *
 * The child's spec must say "channel": true. One thread at a time may use a `struct brood`. Values
 * are JSON text, which the library does not interpret: use any JSON library. A const pointer is
 * borrowed; any other comes from malloc and passes ownership. */
#ifndef BROOD_H
#define BROOD_H

#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define BROOD_BODY_MAX (64 * 1024) /* bytes of a body, or of a state, as JSON */

struct brood;
/* Opens the channel: BROOD_CHANNEL_FD, or BROOD_CHANNEL_SOCKET if that descriptor was not passed
 * on. Subprocesses inherit neither. Returns NULL and sets errno on failure; ENOENT means that brood
 * has not given this process a channel. */
struct brood *brood_open(void);
/* Accepts NULL. */
void brood_close(struct brood *brood);
/* For poll() and the like: readable whenever an event is waiting. */
int brood_fd(const struct brood *brood);

/* ---- one event at a time */

enum brood_kind {
    BROOD_MESSAGE,       /* value: its body */
    BROOD_CALL,          /* value: its body; respond with brood_reply */
    BROOD_BEGIN_HANDOFF, /* this process is about to be stopped; value: the reason, a JSON string.
                            Respond with brood_resume, brood_restart or brood_ignore */
    BROOD_END_HANDOFF,   /* value: the stored state. If there is one, this is the first event */
    BROOD_RESOLVE_CONFLICT, /* value: the state of another process that ran under this name */
    BROOD_RESULT,           /* value: the reply to the brood_call or brood_read with this id */
    BROOD_FAILURE,          /* it has no reply, but may have or have had an effect; value: {"code",
                               "detail", "delivered", "error"} */
    BROOD_ALARM,            /* the alarm is due; respond with brood_reply */
    BROOD_SAVED,            /* the brood_save with this id has been committed */
    BROOD_UNDELIVERED,      /* a message or a call has had no effect; value: {"to", "key", "body",
                               "error"}. Respond with brood_reply */
    BROOD_OTHER,            /* from a later version; ignore it */
};
struct brood_event {
    enum brood_kind kind;
    uint64_t id;
    uint64_t request_id; /* BROOD_UNDELIVERED: that of this process's brood_call, or 0 */
    char *value;         /* NULL: none */
    int64_t alarm_at_ms; /* BROOD_END_HANDOFF and BROOD_ALARM: the stored alarm, or 0 */
};
/* Waits up to `timeout_ms` (-1: forever) for the next event. Returns 1 if `event` was filled
 * (release it with brood_event_clear), 0 after the timeout or a signal, or -1 with errno if the
 * channel is closed (ECONNRESET) or broken, or if the stored state has been missed (EPROTO). */
int brood_receive(struct brood *brood, struct brood_event *event, int timeout_ms);
void brood_event_clear(struct brood_event *event);
/* The name of the child whose brood_send or brood_call is the last event, such as "bank/alice";
 * otherwise NULL. Borrowed until the next event. */
const char *brood_sender(const struct brood *brood);

/* Each returns 0, or -1 with errno. EMSGSIZE means that a value is larger than BROOD_BODY_MAX:
 * the call or hand-off then fails at once, and the channel stays usable. `body` and `state` must be
 * valid JSON, or NULL for null. */
int brood_reply(struct brood *brood, const struct brood_event *call, const char *body);
int brood_resume(struct brood *brood, const struct brood_event *handoff, const char *state);
int brood_restart(struct brood *brood, const struct brood_event *handoff);
int brood_ignore(struct brood *brood, const struct brood_event *handoff);

/* ---- changes
 *
 * The following functions prepare changes. The next brood_reply, brood_call or brood_save sends
 * them, and they are committed together before that reply or call leaves the node. If they are
 * refused, brood restarts this process from the stored state.
 *
 * A commit consumes the calls, alarms and undelivered messages that have been received and not
 * answered: if the process dies before it replies, they do not come again. */

/* The state with these changes, borrowed until it changes; NULL if there is none. */
const char *brood_state(const struct brood *brood);
/* Replaces the state with a copy of `state`, which is JSON, or NULL for null. Returns 0, or -1 with
 * errno. After EMSGSIZE, the state will be refused unless you call brood_set_error. After ENOMEM,
 * or EPROTO (the stored state has not been received yet), exit instead of replying. */
int brood_set_state(struct brood *brood, const char *state);
/* Replaces the alarm. `at_ms` is in milliseconds since 1970; 0 cancels the alarm. */
void brood_set_alarm(struct brood *brood, int64_t at_ms);
/* Deletes this worker's key, with its state and files. Its messages are still delivered, and later
 * changes are refused. */
void brood_delete_key(struct brood *brood);

struct brood_request {
    uint64_t id;         /* unless for brood_send: chosen by the caller, from 1 to 2^53 - 1 */
    const char *to;      /* the name of a child or of an on-demand service */
    const char *key;     /* selects a worker of that service; NULL for a child */
    const char *body;    /* JSON, unlike the other strings */
    unsigned timeout_ms; /* unless for brood_send: at most 600,000; 0: the default */
    const char *idempotency_key; /* only for brood_read; may be NULL */
};
/* Adds a message. It is stored with the state, and delivered once, in order, even if this process
 * dies. If its recipient refuses it, it comes back as BROOD_UNDELIVERED. Returns 0, or -1 with
 * errno, as brood_set_state does. */
int brood_send(struct brood *brood, const struct brood_request *request);

/* Discards the prepared changes, and makes the next brood_reply an error: its caller gets `code`
 * and `detail`, which are plain text in UTF-8. The code "exception" says that a repeat may succeed.
 */
void brood_set_error(struct brood *brood, const char *code, const char *detail);

/* Sends the changes outside a call, without waiting. Unless `id` is 0, BROOD_SAVED follows with
 * that id. Returns as brood_reply. */
int brood_save(struct brood *brood, uint64_t id);
/* Sends the changes, and a message whose reply is wanted: BROOD_RESULT or BROOD_FAILURE follows
 * with the request's id. A refusal arrives as BROOD_UNDELIVERED instead. By default, there is no
 * timeout. After one, the call still takes effect once, or comes back as BROOD_UNDELIVERED. Returns
 * as brood_reply, or -1 with EINVAL, and without sending anything, if the request is invalid. */
int brood_call(struct brood *brood, const struct brood_request *request);
/* Like brood_call, for a request that changes nothing. It is faster, because it is not stored. A
 * refusal is a BROOD_FAILURE, and there is no outcome if the agent crashes. */
int brood_read(struct brood *brood, const struct brood_request *request);

/* ---- or a loop with callbacks, each of which may be NULL */

struct brood_callbacks {
    void *data;
    void (*message)(const char *body, void *data);
    char *(*call)(const char *body, void *data); /* returns the reply, which the library frees */
    /* Needs `handoff_timeout` in the spec. Returns the state for the next process, which the
     * library frees. With NULL, or without this callback, the stored state remains. `reason` is a
     * JSON string, or NULL. */
    char *(*begin_handoff)(const char *reason, void *data);
    /* Gets the stored state at the start, and again after a callback's state has been discarded. A
     * program that reads brood_state in each callback does not need it. */
    void (*end_handoff)(const char *state, void *data);
    void (*resolve_conflict)(const char *state, void *data);
    /* The outcome of a call or read: `value` is the reply if `ok`, and otherwise the error. If this
     * callback uses brood_set_error after a refusal, the message goes on to `undelivered`. */
    void (*result)(uint64_t id, bool ok, const char *value, void *data);
    void (*alarm)(void *data);
    void (*saved)(uint64_t id, void *data);
    void (*undelivered)(const char *value, void *data); /* as for BROOD_UNDELIVERED */
};
/* Waits at most `timeout_ms` for an event, and handles it and those that have arrived with it;
 * returns as brood_receive. The changes of these callbacks are sent together, with only the last
 * state. A state that is too large fails its call. A program's whole loop may be:
 *
 *     while (brood_step(brood, &callbacks, -1) >= 0) {} */
int brood_step(struct brood *brood, const struct brood_callbacks *callbacks, int timeout_ms);
/* For the callback `call`: its result is ignored, and the program will pass the returned event to
 * brood_reply later, for example when a brood_call has its result. */
struct brood_event brood_defer(struct brood *brood);

/* ---- readiness, systemd's way */

/* Sends "READY=1", "STATUS=half way", "WATCHDOG=1" …, as sd_notify does. On failure, returns false
 * with errno, which is 0 if NOTIFY_SOCKET is not set. Blocks for a second at most. */
bool brood_notify(const char *state);

#ifdef __cplusplus
}
#endif

#endif
