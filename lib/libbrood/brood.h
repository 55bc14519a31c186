/* brood.h — lets a program that brood runs receive messages and calls, hand off its state when it
 * is moved, and report readiness. A thin layer over a socket that carries one line of JSON per
 * message. Build with: cc worker.c $(pkg-config --cflags --libs brood)
 *
 * The child's spec must say "channel": true. One thread at a time may use a `struct brood`. JSON
 * values are cJSON's: a const pointer is borrowed; any other passes ownership. */
#ifndef BROOD_H
#define BROOD_H

#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define BROOD_BODY_MAX (64 * 1024) /* bytes of a body, or of a state, as JSON */

struct brood;
/* Opens the channel named by BROOD_CHANNEL_FD. Subprocesses do not inherit it. Returns NULL and
 * sets errno on failure; ENOENT means that brood has not given this process a channel. */
struct brood *brood_open(void);
/* Accepts NULL. */
void brood_close(struct brood *brood);
/* For poll() and the like: readable when there is something to receive. */
int brood_fd(const struct brood *brood);

/* ---- one event at a time */

enum brood_kind {
    BROOD_MESSAGE,          /* value: its body */
    BROOD_CALL,             /* value: its body; respond with brood_reply */
    BROOD_BEGIN_HANDOFF,    /* this process is about to be moved or replaced; respond with
                               brood_resume, brood_restart or brood_ignore */
    BROOD_END_HANDOFF,      /* value: the state that the former process of this name handed over */
    BROOD_RESOLVE_CONFLICT, /* value: the state of another process that ran under this name */
    BROOD_OTHER,            /* from a later release; ignore it */
};
struct brood_event {
    enum brood_kind kind;
    uint64_t id;
    cJSON *value; /* NULL: none */
};
/* Waits up to `timeout_ms` (-1: forever) for the next event. Returns 1 if `event` was filled
 * (release it with brood_event_clear), 0 if no event arrived, or -1 with errno if the channel is
 * closed (ECONNRESET) or broken. */
int brood_receive(struct brood *brood, struct brood_event *event, int timeout_ms);
void brood_event_clear(struct brood_event *event);

/* Each returns 0, or -1 with errno: EMSGSIZE when the value is larger than BROOD_BODY_MAX. `body`
 * and `state` may be NULL, which stands for JSON's null. */
int brood_reply(struct brood *brood, const struct brood_event *call, const cJSON *body);
int brood_resume(struct brood *brood, const struct brood_event *handoff, const cJSON *state);
int brood_restart(struct brood *brood, const struct brood_event *handoff);
int brood_ignore(struct brood *brood, const struct brood_event *handoff);

/* ---- or a loop with callbacks, each of which may be NULL */

struct brood_callbacks {
    void *data;
    void (*message)(const cJSON *body, void *data);
    cJSON *(*call)(const cJSON *body, void *data); /* returns the reply, which the library frees */
    /* Returns the state for the next process, which the library frees. With NULL, or without this
     * callback, the next process starts fresh. */
    cJSON *(*begin_handoff)(void *data);
    void (*end_handoff)(const cJSON *state, void *data);
    void (*resolve_conflict)(const cJSON *state, void *data);
};
/* Waits at most `timeout_ms` for an event and handles it; returns as brood_receive. A program's
 * whole loop may be: while (brood_step(brood, &callbacks, -1) >= 0) {} */
int brood_step(struct brood *brood, const struct brood_callbacks *callbacks, int timeout_ms);

/* ---- readiness, systemd's way */

/* Sends "READY=1", "STATUS=half way", "WATCHDOG=1" …, as sd_notify does. On failure, returns false
 * with errno, which is 0 if NOTIFY_SOCKET is not set. Blocks for a second at most. */
bool brood_notify(const char *state);

#ifdef __cplusplus
}
#endif

#endif
