/* brood.h — lets a program that brood runs receive messages and calls, store its state and an
 * alarm, and report readiness. A thin layer over a socket that carries one line of JSON per
 * message. Build with: cc hello.c $(pkg-config --cflags --libs brood)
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
/* For poll() and the like: readable when there is something to receive. */
int brood_fd(const struct brood *brood);

/* ---- one event at a time */

enum brood_kind {
    BROOD_MESSAGE,       /* value: its body */
    BROOD_CALL,          /* value: its body; respond with brood_reply */
    BROOD_BEGIN_HANDOFF, /* this process is about to be stopped; value: the reason, a JSON string.
                            Respond with brood_resume, brood_restart or brood_ignore */
    BROOD_END_HANDOFF,   /* value: the stored state. If there is one, this is the first event */
    BROOD_RESOLVE_CONFLICT, /* value: the state of another process that ran under this name */
    BROOD_RESULT,           /* value: the reply to the brood_call with this id */
    BROOD_FAILURE,          /* that call has failed; value: {"code", "detail", "delivered"} */
    BROOD_ALARM, /* the alarm is due; it is repeated until you respond with brood_reply */
    BROOD_SAVED, /* the brood_save with this id has been committed */
    BROOD_OTHER, /* from a later version; ignore it */
};
struct brood_event {
    enum brood_kind kind;
    uint64_t id;
    char *value;         /* NULL: none */
    int64_t alarm_at_ms; /* BROOD_END_HANDOFF: the stored alarm, or 0 */
};
/* Waits up to `timeout_ms` (-1: forever) for the next event. Returns 1 if `event` was filled
 * (release it with brood_event_clear), 0 if no event arrived, or -1 with errno if the channel is
 * closed (ECONNRESET) or broken. */
int brood_receive(struct brood *brood, struct brood_event *event, int timeout_ms);
void brood_event_clear(struct brood_event *event);

/* Each returns 0, or -1 with errno. EMSGSIZE means that the value is larger than BROOD_BODY_MAX:
 * the call or hand-off then fails at once, and the channel stays usable. `body` and `state` must be
 * valid JSON, or NULL for null. */
int brood_reply(struct brood *brood, const struct brood_event *call, const char *body);
int brood_resume(struct brood *brood, const struct brood_event *handoff, const char *state);
int brood_restart(struct brood *brood, const struct brood_event *handoff);
int brood_ignore(struct brood *brood, const struct brood_event *handoff);

struct brood_request {
    uint64_t id;     /* chosen by the caller, from 1 to 2^53 - 1 */
    const char *to;  /* the name of a child or of an on-demand service */
    const char *key; /* selects a worker of that service; NULL for a child */
    /* If a call with this key has stored a state, a repetition gets its reply. May be NULL. */
    const char *idempotency_key;
    const char *body;    /* JSON, unlike the other strings */
    unsigned timeout_ms; /* 0 selects the default */
};
/* Calls another child without waiting: BROOD_RESULT or BROOD_FAILURE follows with the request's id.
 * If the agent crashes, neither may follow. Returns as above. */
int brood_call(struct brood *brood, const struct brood_request *request);

/* ---- the stored state
 *
 * A change is sent with the next brood_reply or brood_save. The caller gets that reply only after
 * the change is committed. If the change is refused, brood restarts this process from the stored
 * state. Set the state directly before the reply to the call that changed it. */

/* Replaces the state with a copy of `state`, which is JSON, or NULL for null. Returns 0, or -1 with
 * ENOMEM; the program should then exit instead of replying. */
int brood_set_state(struct brood *brood, const char *state);
/* Replaces the alarm. `at_ms` is in milliseconds since 1970; 0 cancels the alarm. */
void brood_set_alarm(struct brood *brood, int64_t at_ms);
/* Sends the changes outside a call, without waiting. Unless `id` is 0, BROOD_SAVED follows with
 * that id. Returns as brood_reply. */
int brood_save(struct brood *brood, uint64_t id);

/* ---- or a loop with callbacks, each of which may be NULL */

struct brood_callbacks {
    void *data;
    void (*message)(const char *body, void *data);
    char *(*call)(const char *body, void *data); /* returns the reply, which the library frees */
    /* Needs `handoff_timeout` in the spec. Returns the state for the next process, which the
     * library frees. With NULL, or without this callback, the stored state remains. `reason` is a
     * JSON string, or NULL. */
    char *(*begin_handoff)(const char *reason, void *data);
    void (*end_handoff)(const char *state, void *data);
    void (*resolve_conflict)(const char *state, void *data);
    /* The outcome of a brood_call: `value` is the reply if `ok`, and otherwise the error. */
    void (*result)(uint64_t id, bool ok, const char *value, void *data);
    void (*alarm)(void *data);
    void (*saved)(uint64_t id, void *data);
};
/* Waits at most `timeout_ms` for an event and handles it; returns as brood_receive. A state or
 * an alarm that the callback has set is sent when it returns. A program's whole loop may be:
 *
 *     while (brood_step(brood, &callbacks, -1) >= 0) {} */
int brood_step(struct brood *brood, const struct brood_callbacks *callbacks, int timeout_ms);

/* ---- readiness, systemd's way */

/* Sends "READY=1", "STATUS=half way", "WATCHDOG=1" …, as sd_notify does. On failure, returns false
 * with errno, which is 0 if NOTIFY_SOCKET is not set. Blocks for a second at most. */
bool brood_notify(const char *state);

#ifdef __cplusplus
}
#endif

#endif
