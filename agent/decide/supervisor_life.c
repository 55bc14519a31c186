#include "agent/decide/supervisor_life.h"
#include <glib.h>

/* A table is read by its columns. */
/* clang-format off */
#define TO(state, ...) {true, CHILD_##state, 0 __VA_ARGS__}
#define START | ACTION_START
#define STOP | ACTION_STOP
#define KILL | ACTION_KILL
#define SAVE | ACTION_SAVE
#define FORGET | ACTION_FORGET
#define REPORT | ACTION_REPORT

/* How any life that runs by policy goes on once nothing of a process lives any more. */
#define ENDS_BY_POLICY                                   \
    [LIFE_END_RETRY]     = TO(BACKOFF, SAVE REPORT),     \
    [LIFE_END_RESTART]   = TO(STARTING, START REPORT),   \
    [LIFE_END_WAIT]      = TO(WAITING, SAVE REPORT),     \
    [LIFE_END_COMPLETED] = TO(COMPLETED, SAVE REPORT),   \
    [LIFE_END_FAILED]    = TO(FAILED, SAVE REPORT),      \
    [LIFE_END_EXHAUSTED] = TO(EXHAUSTED, SAVE REPORT),   \
    [LIFE_END_FENCED]    = TO(FENCED, SAVE REPORT)

/* What has ended for good stays until the control plane knows it, and tells it again when asked. */
#define ENDED(state)                                     \
    [CHILD_##state] = {                                  \
        [LIFE_CHANGED]      = TO(state, REPORT),         \
        [LIFE_WANT_DOWN]    = TO(state, REPORT),         \
        [LIFE_DISOWNED]     = TO(GONE, FORGET),          \
        [LIFE_ACKNOWLEDGED] = TO(GONE, FORGET),          \
    }

static const struct life_rule rules[CHILD_STATES][LIFE_EVENTS] = {
    [CHILD_NEW] = {
        [LIFE_START]           = TO(STARTING, START REPORT),
        [LIFE_WAIT]            = TO(WAITING, SAVE REPORT),
        [LIFE_WANT_DOWN]       = TO(STOPPED, SAVE REPORT),
        [LIFE_REFUSED]         = TO(STOPPED, SAVE REPORT),
        [LIFE_ADOPT_KILL]      = TO(DISOWNED, KILL),
    },
    [CHILD_RECALLED] = {
        [LIFE_CHANGED]         = TO(RECALLED, SAVE),
        [LIFE_WANT_DOWN]       = TO(RECALLED, SAVE),
        [LIFE_DISOWNED]        = TO(GONE, FORGET),
        [LIFE_ADOPT_STARTING]  = TO(STARTING, REPORT),
        [LIFE_ADOPT_RUNNING]   = TO(RUNNING, SAVE REPORT),
        [LIFE_ADOPT_STOPPING]  = TO(STOPPING, REPORT),
        [LIFE_ADOPT_UNHEALTHY] = TO(UNHEALTHY, STOP REPORT),
        [LIFE_ADOPT_STOP]      = TO(STOPPING, STOP REPORT),
        [LIFE_ADOPT_KILL]      = TO(DISOWNED, FORGET KILL),
        [LIFE_END_STOPPED]     = TO(STOPPED, SAVE REPORT),
        ENDS_BY_POLICY,
    },
    [CHILD_WAITING] = {
        [LIFE_START]           = TO(STARTING, START REPORT),
        [LIFE_WAIT]            = TO(WAITING),
        [LIFE_CHANGED]         = TO(WAITING, SAVE),
        [LIFE_WANT_DOWN]       = TO(STOPPED, SAVE REPORT),
        [LIFE_DISOWNED]        = TO(GONE, FORGET),
    },
    [CHILD_STARTING] = {
        [LIFE_CHANGED]         = TO(STARTING, SAVE),
        [LIFE_WANT_DOWN]       = TO(STOPPING, SAVE STOP REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, FORGET KILL),
        [LIFE_EXECUTED]        = TO(STARTING, SAVE REPORT),
        [LIFE_READY]           = TO(RUNNING, SAVE REPORT),
        [LIFE_UNHEALTHY]       = TO(UNHEALTHY, SAVE STOP REPORT),
        [LIFE_EXITED]          = TO(ENDING),
        ENDS_BY_POLICY,
    },
    [CHILD_RUNNING] = {
        [LIFE_CHANGED]         = TO(RUNNING, SAVE),
        [LIFE_WANT_DOWN]       = TO(STOPPING, SAVE STOP REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, FORGET KILL),
        [LIFE_UNHEALTHY]       = TO(UNHEALTHY, SAVE STOP REPORT),
        [LIFE_EXITED]          = TO(ENDING),
        ENDS_BY_POLICY,
    },
    [CHILD_UNHEALTHY] = {
        [LIFE_CHANGED]         = TO(UNHEALTHY, SAVE),
        [LIFE_WANT_DOWN]       = TO(STOPPING, SAVE STOP REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, FORGET KILL),
        [LIFE_EXITED]          = TO(ENDING),
        ENDS_BY_POLICY,
    },
    [CHILD_STOPPING] = {
        [LIFE_CHANGED]         = TO(STOPPING), /* an epoch that was to end does not come back */
        [LIFE_WANT_DOWN]       = TO(STOPPING, SAVE STOP),
        [LIFE_DISOWNED]        = TO(DISOWNED, FORGET KILL),
        [LIFE_EXECUTED]        = TO(STOPPING),
        [LIFE_READY]           = TO(STOPPING),
        [LIFE_EXITED]          = TO(STOPPING),
        [LIFE_END_STOPPED]     = TO(STOPPED, SAVE REPORT),
    },
    [CHILD_ENDING] = {
        [LIFE_CHANGED]         = TO(ENDING, SAVE),
        [LIFE_WANT_DOWN]       = TO(STOPPING, SAVE STOP REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, FORGET KILL),
        [LIFE_EXECUTED]        = TO(ENDING),
        [LIFE_READY]           = TO(ENDING),
        ENDS_BY_POLICY,
    },
    [CHILD_BACKOFF] = {
        [LIFE_START]           = TO(STARTING, START REPORT),
        [LIFE_WAIT]            = TO(WAITING, SAVE REPORT),
        [LIFE_CHANGED]         = TO(BACKOFF, SAVE),
        [LIFE_WANT_DOWN]       = TO(STOPPED, SAVE REPORT),
        [LIFE_DISOWNED]        = TO(GONE, FORGET),
    },
    [CHILD_DISOWNED] = {
        [LIFE_CHANGED]         = TO(DISOWNED),
        [LIFE_WANT_DOWN]       = TO(DISOWNED),
        [LIFE_DISOWNED]        = TO(DISOWNED),
        [LIFE_EXECUTED]        = TO(DISOWNED),
        [LIFE_READY]           = TO(DISOWNED),
        [LIFE_EXITED]          = TO(DISOWNED),
        [LIFE_END_RESTART]     = TO(STARTING, START REPORT),
        [LIFE_END_WAIT]        = TO(WAITING, SAVE REPORT),
        [LIFE_END_STOPPED]     = TO(STOPPED, SAVE REPORT),
        [LIFE_END_GONE]        = TO(GONE),
    },
    ENDED(STOPPED),
    ENDED(COMPLETED),
    ENDED(FAILED),
    ENDED(EXHAUSTED),
    ENDED(FENCED),
};
/* clang-format on */

const struct life_rule *life_rule(enum child_state state, enum life_event event)
{
    g_assert(state < CHILD_STATES && event < LIFE_EVENTS);
    return &rules[state][event];
}

const char *child_state_name(enum child_state state)
{
    static const char *const names[CHILD_STATES] = {
        "new",       "recalled",  "waiting", "starting", "running", "stopping",
        "unhealthy", "ending",    "backoff", "disowned", "stopped", "completed",
        "failed",    "exhausted", "fenced",  "gone",
    };
    return names[state];
}

const char *life_event_name(enum life_event event)
{
    static const char *const names[LIFE_EVENTS] = {
        "start",          "wait",          "changed",        "want down",       "refused",
        "disowned",       "executed",      "ready",          "unhealthy",       "exited",
        "adopt starting", "adopt running", "adopt stopping", "adopt unhealthy", "adopt to stop",
        "adopt to kill",  "end: retry",    "end: restart",   "end: wait",       "end: stopped",
        "end: completed", "end: failed",   "end: exhausted", "end: fenced",     "end: gone",
        "acknowledged",
    };
    return names[event];
}

bool child_state_is_final(enum child_state state)
{
    return state >= CHILD_STOPPED;
}

bool child_state_is_alive(enum child_state state)
{
    return state == CHILD_STARTING || state == CHILD_RUNNING || state == CHILD_STOPPING ||
           state == CHILD_UNHEALTHY || state == CHILD_ENDING || state == CHILD_DISOWNED;
}
