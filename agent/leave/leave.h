/* leave.h — ends the agent, either with a clean leave of its node or for a restart. It takes the
 * states of leave_state.h in turn, and then stops the loop. Loop thread only. */
#ifndef BROOD_AGENT_LEAVE_LEAVE_H
#define BROOD_AGENT_LEAVE_LEAVE_H

#include "agent/leave/decide/leave_state.h"
#include "agent/messages/states.h"
#include "agent/saves/saves.h"
#include "lib/base/deadline.h"

/* Borrowed until leave_close. */
struct leave_options {
    uv_loop_t *loop;
    const struct manager *manager;
    const struct warden_facts *warden;
    struct session *session;
    const struct cleanups *cleanups;
    struct saves *saves;
    struct states *states;
    const char *node;
    int64_t stop_within_ms; /* how long a child may take to stop */
    void *data;
    void (*feed)(const struct manager_event *event, void *data);
    bool (*drain)(bool refuse, void *data); /* agent_http_drain */
};

/* Zeroed, it is in LEAVE_STAYING and may be closed. Others only read `state`. */
struct leave {
    struct leave_options options;
    enum leave_state state;
    uint64_t since_ms;          /* when that was entered */
    struct deadline stop_limit; /* for the children to stop */
    struct deadline notice;     /* the next WARDEN_LEAVING */
    struct deadline exit;
};

void leave_open(struct leave *leave, struct leave_options options);
/* The struct must live until the loop's next turn. */
void leave_close(struct leave *leave);

/* A stop_signal_function. Only a signal from the warden makes the node leave. A signal from any
 * other sender ends just this process, and the children keep running. */
void leave_on_signal(bool from_warden, void *leave);
/* Call it when the warden has listed its processes. */
void leave_begin_if_requested(struct leave *leave);
/* Call it when a process, a clean-up or a save has ended. */
void leave_review(struct leave *leave);
/* Call it for an EFFECT_STOP or EFFECT_EXTEND that has been sent, and for an EFFECT_DELAY. A leave
 * then waits for as long as the effect may take. */
void leave_await(struct leave *leave, const struct manager_effect *effect);
/* session_hooks.leave_progressed. */
void leave_on_session(struct leave *leave, enum session_progress progress);

#endif
