#include "agent/life/decide/manager_life.h"
#include <glib.h>

/* Aligned by hand. */
/* clang-format off */
#define TO(state, actions) {true, CHILD_##state, actions}

/* The outcomes of the restart policy, once all processes have ended. */
#define ENDS_BY_POLICY                                                  \
    [LIFE_END_RETRY]     = TO(BACKOFF, ACTION_RECORD | ACTION_REPORT),    \
    [LIFE_END_RESTART]   = TO(STARTING, ACTION_START | ACTION_REPORT),  \
    [LIFE_END_WAIT]      = TO(WAITING, ACTION_RECORD | ACTION_REPORT),    \
    [LIFE_END_COMPLETED] = TO(COMPLETED, ACTION_RECORD | ACTION_REPORT),  \
    [LIFE_END_FAILED]    = TO(FAILED, ACTION_RECORD | ACTION_REPORT),     \
    [LIFE_END_EXHAUSTED] = TO(EXHAUSTED, ACTION_RECORD | ACTION_REPORT),  \
    [LIFE_END_FENCED]    = TO(FENCED, ACTION_RECORD | ACTION_REPORT)

/* A final state stays, and is reported again, until the control plane acknowledges it. */
#define ENDED(state)                                                    \
    [CHILD_##state] = {                                                 \
        [LIFE_CHANGED]      = TO(state, ACTION_REPORT),                 \
        [LIFE_WANT_DOWN]    = TO(state, ACTION_REPORT),                 \
        [LIFE_DISOWNED]     = TO(GONE, ACTION_FORGET),                  \
        [LIFE_ACKNOWLEDGED] = TO(GONE, ACTION_FORGET),                  \
    }

static const struct life_rule rules[LIFE_STATES][LIFE_EVENTS] = {
    [CHILD_NEW] = {
        [LIFE_START]           = TO(STARTING, ACTION_START | ACTION_REPORT),
        [LIFE_WAIT]            = TO(WAITING, ACTION_RECORD | ACTION_REPORT),
        [LIFE_WANT_DOWN]       = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
        [LIFE_REFUSED]         = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
        [LIFE_ADOPT_KILL]      = TO(DISOWNED, ACTION_KILL),
    },
    [CHILD_RECALLED] = {
        [LIFE_CHANGED]         = TO(RECALLED, ACTION_RECORD),
        [LIFE_WANT_DOWN]       = TO(RECALLED, ACTION_RECORD),
        [LIFE_DISOWNED]        = TO(GONE, ACTION_FORGET),
        [LIFE_DELAY_STOP]      = TO(DELAYING, ACTION_DELAY | ACTION_REPORT),
        [LIFE_EXITED]          = TO(ENDING, ACTION_REPORT),
        [LIFE_ADOPT_STARTING]  = TO(STARTING, ACTION_REPORT),
        [LIFE_ADOPT_RUNNING]   = TO(RUNNING, ACTION_RECORD | ACTION_REPORT),
        [LIFE_ADOPT_STOPPING]  = TO(STOPPING, ACTION_REPORT),
        [LIFE_ADOPT_UNHEALTHY] = TO(UNHEALTHY, ACTION_STOP | ACTION_REPORT),
        [LIFE_ADOPT_STOP]      = TO(STOPPING, ACTION_STOP | ACTION_REPORT),
        [LIFE_ADOPT_KILL]      = TO(DISOWNED, ACTION_FORGET | ACTION_KILL),
        [LIFE_END_STOPPED]     = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
        ENDS_BY_POLICY,
    },
    [CHILD_WAITING] = {
        [LIFE_START]           = TO(STARTING, ACTION_START | ACTION_REPORT),
        [LIFE_WAIT]            = TO(WAITING, 0),
        [LIFE_CHANGED]         = TO(WAITING, ACTION_RECORD),
        [LIFE_WANT_DOWN]       = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
        [LIFE_DISOWNED]        = TO(GONE, ACTION_FORGET),
    },
    [CHILD_STARTING] = {
        [LIFE_CHANGED]         = TO(STARTING, ACTION_RECORD),
        [LIFE_WANT_DOWN]       = TO(STOPPING, ACTION_RECORD | ACTION_STOP | ACTION_REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, ACTION_FORGET | ACTION_KILL),
        [LIFE_EXECUTED]        = TO(STARTING, ACTION_RECORD | ACTION_REPORT),
        [LIFE_READY]           = TO(RUNNING, ACTION_RECORD | ACTION_REPORT),
        [LIFE_UNHEALTHY]       = TO(UNHEALTHY, ACTION_RECORD | ACTION_STOP | ACTION_REPORT),
        [LIFE_EXITED]          = TO(ENDING, 0),
        ENDS_BY_POLICY,
    },
    [CHILD_RUNNING] = {
        [LIFE_CHANGED]         = TO(RUNNING, ACTION_RECORD),
        [LIFE_DELAY_STOP]      = TO(DELAYING, ACTION_RECORD | ACTION_DELAY | ACTION_REPORT),
        [LIFE_WANT_DOWN]       = TO(STOPPING, ACTION_RECORD | ACTION_STOP | ACTION_REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, ACTION_FORGET | ACTION_KILL),
        [LIFE_UNHEALTHY]       = TO(UNHEALTHY, ACTION_RECORD | ACTION_STOP | ACTION_REPORT),
        [LIFE_EXITED]          = TO(ENDING, 0),
        ENDS_BY_POLICY,
    },
    [CHILD_UNHEALTHY] = {
        [LIFE_CHANGED]         = TO(UNHEALTHY, ACTION_RECORD),
        [LIFE_WANT_DOWN]       = TO(STOPPING, ACTION_RECORD | ACTION_STOP | ACTION_REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, ACTION_FORGET | ACTION_KILL),
        [LIFE_EXITED]          = TO(ENDING, 0),
        ENDS_BY_POLICY,
    },
    [CHILD_DELAYING] = {
        [LIFE_CHANGED]         = TO(DELAYING, ACTION_RECORD),
        [LIFE_DELAY_STOP]      = TO(DELAYING, ACTION_RECORD | ACTION_DELAY),
        [LIFE_WANT_DOWN]       = TO(STOPPING, ACTION_STOP | ACTION_REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, ACTION_FORGET | ACTION_KILL),
        [LIFE_EXITED]          = TO(STOPPING, ACTION_STOP | ACTION_REPORT),
        [LIFE_END_STOPPED]     = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
    },
    [CHILD_STOPPING] = {
        [LIFE_CHANGED]         = TO(STOPPING, 0), /* a stop cannot be cancelled */
        [LIFE_WANT_DOWN]       = TO(STOPPING, ACTION_RECORD | ACTION_STOP),
        [LIFE_DISOWNED]        = TO(DISOWNED, ACTION_FORGET | ACTION_KILL),
        [LIFE_EXECUTED]        = TO(STOPPING, 0),
        [LIFE_READY]           = TO(STOPPING, 0),
        [LIFE_EXITED]          = TO(STOPPING, 0),
        [LIFE_END_STOPPED]     = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
    },
    [CHILD_ENDING] = {
        [LIFE_CHANGED]         = TO(ENDING, ACTION_RECORD),
        [LIFE_WANT_DOWN]       = TO(STOPPING, ACTION_RECORD | ACTION_STOP | ACTION_REPORT),
        [LIFE_DISOWNED]        = TO(DISOWNED, ACTION_FORGET | ACTION_KILL),
        [LIFE_EXECUTED]        = TO(ENDING, 0),
        [LIFE_READY]           = TO(ENDING, 0),
        ENDS_BY_POLICY,
    },
    [CHILD_BACKOFF] = {
        [LIFE_START]           = TO(STARTING, ACTION_START | ACTION_REPORT),
        [LIFE_WAIT]            = TO(WAITING, ACTION_RECORD | ACTION_REPORT),
        [LIFE_CHANGED]         = TO(BACKOFF, ACTION_RECORD),
        [LIFE_WANT_DOWN]       = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
        [LIFE_DISOWNED]        = TO(GONE, ACTION_FORGET),
    },
    [CHILD_DISOWNED] = {
        [LIFE_CHANGED]         = TO(DISOWNED, 0),
        [LIFE_WANT_DOWN]       = TO(DISOWNED, 0),
        [LIFE_DISOWNED]        = TO(DISOWNED, 0),
        [LIFE_EXECUTED]        = TO(DISOWNED, 0),
        [LIFE_READY]           = TO(DISOWNED, 0),
        [LIFE_EXITED]          = TO(DISOWNED, 0),
        [LIFE_END_RESTART]     = TO(STARTING, ACTION_START | ACTION_REPORT),
        [LIFE_END_WAIT]        = TO(WAITING, ACTION_RECORD | ACTION_REPORT),
        [LIFE_END_STOPPED]     = TO(STOPPED, ACTION_RECORD | ACTION_REPORT),
        [LIFE_END_GONE]        = TO(GONE, 0),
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
    g_assert(state < LIFE_STATES && event < LIFE_EVENTS);
    return &rules[state][event];
}

const char *child_state_name(enum child_state state)
{
    static const char *const names[LIFE_STATES] = {
        "new",       "recalled",  "waiting",   "starting", "running",  "delaying",
        "stopping",  "unhealthy", "ending",    "backoff",  "disowned", "stopped",
        "completed", "failed",    "exhausted", "fenced",   "gone",
    };
    return names[state];
}

const char *life_event_name(enum life_event event)
{
    static const char *const names[LIFE_EVENTS] = {
        "start",         "wait",           "changed",       "want down",      "delay stop",
        "refused",       "disowned",       "executed",      "ready",          "unhealthy",
        "exited",        "adopt starting", "adopt running", "adopt stopping", "adopt unhealthy",
        "adopt to stop", "adopt to kill",  "end: retry",    "end: restart",   "end: wait",
        "end: stopped",  "end: completed", "end: failed",   "end: exhausted", "end: fenced",
        "end: gone",     "acknowledged",
    };
    return names[event];
}

bool child_state_is_final(enum child_state state)
{
    return state >= CHILD_STOPPED;
}

bool child_state_is_alive(enum child_state state)
{
    return state == CHILD_STARTING || state == CHILD_RUNNING || state == CHILD_DELAYING ||
           state == CHILD_STOPPING || state == CHILD_UNHEALTHY || state == CHILD_ENDING ||
           state == CHILD_DISOWNED;
}
