/* manager_life.h — the life of one child as a table; manager_transition.c applies it. Pure.
 */
#ifndef BROOD_AGENT_LIFE_DECIDE_MANAGER_LIFE_H
#define BROOD_AGENT_LIFE_DECIDE_MANAGER_LIFE_H

enum child_state {
    CHILD_NEW,      /* just created; the first event sets the state */
    CHILD_RECALLED, /* known from the disk; the warden has not yet reported whether it lives */
    CHILD_WAITING,  /* should be started; the lease does not allow it */
    CHILD_STARTING,
    CHILD_RUNNING,
    CHILD_DELAYING, /* it has left discovery, and is stopped after stop_delay_ms and a hand-off */
    CHILD_STOPPING,
    CHILD_UNHEALTHY, /* failed a check; being stopped, then the restart policy applies */
    CHILD_ENDING,    /* the main process has ended, the rest is being killed */
    CHILD_BACKOFF,
    CHILD_DISOWNED, /* being killed; another epoch may be waiting for its place */
    /* In the following states no process is alive, and none will be started in this epoch. */
    CHILD_STOPPED,
    CHILD_COMPLETED,
    CHILD_FAILED,
    CHILD_EXHAUSTED,
    CHILD_FENCED,
    CHILD_GONE, /* to be freed */
    LIFE_STATES
};

/* Events after all decisions (retry? allowed? wanted?) have been made. */
enum life_event {
    LIFE_START,   /* due and allowed */
    LIFE_WAIT,    /* due, but not allowed */
    LIFE_CHANGED, /* still wanted, with other details */
    LIFE_WANT_DOWN,
    LIFE_DELAY_STOP, /* it is to stop, but not yet */
    LIFE_REFUSED,    /* its epoch has already ended on this node */
    LIFE_DISOWNED,
    LIFE_EXECUTED, /* but not yet ready */
    LIFE_READY,
    LIFE_UNHEALTHY, /* not ready in time, or not healthy any more */
    LIFE_EXITED,
    LIFE_ADOPT_STARTING, /* it lives */
    LIFE_ADOPT_RUNNING,
    LIFE_ADOPT_STOPPING,
    LIFE_ADOPT_UNHEALTHY, /* it lives, and had failed a check */
    LIFE_ADOPT_STOP,      /* it lives, and was to be stopped */
    LIFE_ADOPT_KILL,      /* a live process does not match the record */
    LIFE_END_RETRY,       /* all processes have exited, and: restart later */
    LIFE_END_RESTART,     /* … now */
    LIFE_END_WAIT,        /* … as soon as the lease allows it */
    LIFE_END_STOPPED,     /* … it was asked to stop */
    LIFE_END_COMPLETED,
    LIFE_END_FAILED,
    LIFE_END_EXHAUSTED,
    LIFE_END_FENCED,
    LIFE_END_GONE, /* … it was disowned, and no other epoch is waiting */
    LIFE_ACKNOWLEDGED,
    LIFE_EVENTS
};

enum life_action {
    ACTION_START = 1 << 0,
    ACTION_STOP = 1 << 1,
    ACTION_KILL = 1 << 2,
    ACTION_RECORD = 1 << 3,
    ACTION_FORGET = 1 << 4,
    ACTION_DELAY = 1 << 5,
    ACTION_REPORT = 1 << 6,
};

struct life_rule {
    bool possible; /* false: this event cannot come in this state */
    enum child_state next;
    unsigned actions; /* carried out in the order of enum life_action, RECORD and FORGET first */
};

const struct life_rule *life_rule(enum child_state state, enum life_event event);
const char *child_state_name(enum child_state state);
const char *life_event_name(enum life_event event);
/* Whether no process is alive and none will be started in this epoch. */
bool child_state_is_final(enum child_state state);
/* Whether a process is, or may be, alive. */
bool child_state_is_alive(enum child_state state);

#endif
