/* manager.h — decides what happens to the children of one node. Pure: the caller (effects.c or a
 * test) supplies events and the time, and carries out the effects.
 *
 * `now_ms` is CLOCK_BOOTTIME and `wall_ms` is the time since 1970, both in milliseconds. */
#ifndef BROOD_AGENT_LIFE_DECIDE_MANAGER_H
#define BROOD_AGENT_LIFE_DECIDE_MANAGER_H

#include "agent/lease/decide/lease.h"
#include "agent/life/decide/child_exit.h"
#include "agent/life/decide/computing.h"
#include "agent/life/decide/start_failure.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>

/* Events identify a process by (name, epoch, incarnation). Events for an unknown process are
 * rejected. */
enum manager_event_kind {
    EVENT_WANT,           /* `assignment`: new, changed, or to be stopped */
    EVENT_DISOWN,         /* (name, epoch) is not ours: kill it, forget it, report nothing */
    EVENT_STARTED,        /* exec succeeded; `pid` */
    EVENT_NOT_STARTED,    /* the start failed, and no process is left; `failure` */
    EVENT_EXITED,         /* its main process has ended; `exit` */
    EVENT_CLEANING,       /* it was killed or is missing, and is cleaned up before its EMPTY */
    EVENT_EMPTY,          /* all its processes have ended; `exit`, `error_text` of that clean-up */
    EVENT_READY,          /* it passed its readiness check; stable_ms starts now */
    EVENT_UNHEALTHY,      /* it failed a check, or its state was refused; `failure` */
    EVENT_STOP_ANNOUNCED, /* it has sent STOPPING=1 */
    EVENT_RELOAD_ANNOUNCED, /* it has sent RELOADING=1 */
    EVENT_READY_ANNOUNCED,  /* it has sent READY=1; this matters only in a reload */
    EVENT_UNREADY,          /* its readiness check keeps failing; `text` */
    EVENT_HEALTH, /* its health check marks it unready because of `text`; NULL: it has recovered */
    EVENT_AWAITS_HEALTH, /* it passed its `ready` check, and its health check is next */
    EVENT_CHECKED,       /* it passed the health check of its assignment's check_index */
    EVENT_STATUS_TEXT,   /* it sent STATUS=; `text` */
    EVENT_EXTEND,        /* it needs `limit_ms` more to stop */
    EVENT_RUNNER,        /* its runner has sent `report` */
    EVENT_UNKILLABLE,    /* a process of it has survived SIGKILL */
    EVENT_ACKNOWLEDGED,  /* the control plane knows that (name, epoch) has ended */
    EVENT_ALIVE,  /* the warden lists it; `pid`, `executed`, `stopping`, `ended`, `started_ms` */
    EVENT_LISTED, /* the warden's list is complete: what was not in it has ended */
    EVENT_HANDOFF_RESPONSE,   /* `response` to EFFECT_HANDOFF_REQUEST; `timed_out` */
    EVENT_SLEEP,              /* put this worker to sleep now, if it is unused */
    EVENT_BUSY_RESULT,        /* `is_busy` or `error_text`, for EFFECT_BUSY_CHECK */
    EVENT_CONFLICT,           /* another epoch has taken the place of (name, epoch) */
    EVENT_CONFLICT_RESPONSE,  /* `response` to EFFECT_CONFLICT_REQUEST */
    EVENT_CONFLICT_DELIVERED, /* the state `conflict_index` was sent to it */
    EVENT_LEASE,              /* `lease` */
    EVENT_PREPARE_LEAVE,      /* start no more children */
    EVENT_LEAVE,              /* stop all children, also later ones, within `limit_ms` at most */
    EVENT_TIMER,              /* the deadline has been reached */
};

struct manager_event {
    enum manager_event_kind kind;
    const char *name;
    uint64_t epoch;
    uint32_t incarnation;
    const Brood__Assignment *assignment;
    int32_t pid;
    struct child_exit exit;
    struct start_failure failure;
    const char *text;
    const Brood__RunnerReport *report;
    bool executed, stopping, ended; /* ended: its exit follows after LISTED */
    uint64_t started_ms;
    uint8_t limits[WARDEN_RESOURCES]; /* enum warden_force, of what was STARTED or is ALIVE */
    struct lease lease;
    int64_t limit_ms;
    const Brood__HandoffResponse *response;
    bool timed_out, is_busy;
    bool lacks_quorum; /* no leader has committed the state of `response` in time */
    uint64_t conflict_index;
    const char *error_text; /* NULL: there was none */
};

enum manager_effect_kind {
    EFFECT_START,  /* write the record (a fencing token is never reused), then start it */
    EFFECT_STOP,   /* `signal` to it, kill all after `kill_after_ms` (-1: never); signal 0: now */
    EFFECT_DELAY,  /* its EFFECT_STOP follows in `delay_ms`; a later one of these replaces that */
    EFFECT_EXTEND, /* postpone the kill until `kill_after_ms` from now */
    EFFECT_SIGNAL, /* `signal` to the main process, or to what it has left */
    EFFECT_RUNNER_REQUEST,   /* `request` with `value` */
    EFFECT_BUSY_CHECK,       /* run on_demand.busy: EVENT_BUSY_RESULT follows */
    EFFECT_HANDOFF_REQUEST,  /* request its state for `cause`: EVENT_HANDOFF_RESPONSE follows */
    EFFECT_CONFLICT_REQUEST, /* likewise, for a replaced child: EVENT_CONFLICT_RESPONSE */
    EFFECT_CONFLICT_DELIVER, /* send it its conflict_state: EVENT_CONFLICT_DELIVERED */
    EFFECT_RECORD,           /* write the record */
    EFFECT_FORGET,           /* remove the record */
    EFFECT_REPORT,           /* report the status to the control plane */
    EFFECT_REPORT_DEAD,      /* report that a disowned epoch has no process left */
    EFFECT_REPORT_STUCK,     /* or that its process cannot be killed */
    EFFECT_CHECK,            /* its checks have changed: see manager_watched */
};

struct manager_effect {
    enum manager_effect_kind kind;
    const char *name;
    uint64_t epoch;
    uint32_t incarnation;
    int signal;
    int64_t kill_after_ms;
    uint32_t delay_ms;
    enum runner_request request;
    int32_t value;
    Brood__PlannedStop__Cause cause;
    bool may_cancel; /* the stop is cancelled if the hand-off fails */
};

struct manager;
struct manager *manager_new(void);
void manager_free(struct manager *manager);

struct child_calls {
    bool are_in_progress; /* calls to or from it, or requests that a proxy has sent or may send */
    bool have_callers;    /* some are calls to it, each of which ends at its caller's timeout */
    bool hold_gate;       /* a planned stop should keep serving for a proxied request */
    bool await_state;     /* the process has yet to be sent its stored state */
    bool store_state;     /* it stores its state with its replies */
};
struct worker_use {
    bool is_in_use;      /* a request, a commit or a `brood exec` is in progress */
    uint64_t channel_ms; /* the last traffic on its channel; 0: none */
    uint64_t other_ms;   /* its last other use; 0: none */
    /* A silent connection through a proxy keeps it awake, but is not use. */
    bool is_connected;
    uint64_t connected_ms; /* when it last had one; 0: never */
};
/* What changes too often to be events. The functions must not step the manager. */
struct manager_queries {
    struct child_calls (*calls)(const char *name, void *data);
    struct worker_use (*use)(const char *name, void *data);
    bool (*warden_has_read)(void *data); /* all that it was sent; may be NULL */
    void *data;
    /* Reads the CPU time of a worker, or returns false. May be NULL. */
    bool (*cpu_time)(const Brood__ChildSpec *spec, const Brood__ChildStatus *status,
                     struct cpu_time *time, void *data);
};
/* Copies `queries`. Without them, no child has calls or is used. */
void manager_set_queries(struct manager *manager, const struct manager_queries *queries);

/* Restores a child from a copy of its record, before the first step. Its times count only with
 * `same_boot`. False if the record is invalid. */
bool manager_recall(struct manager *manager, const Brood__AgentRecord *record, bool same_boot);

/* Handles one event at `now_ms` (never less than before), and appends what must be done to
 * `effects` (struct manager_effect), in order. The names in these belong to `manager` until its
 * next step. After an error, nothing has changed:
 *     ERROR_NOT_FOUND  no such child, or another process of it
 *     ERROR_STALE      an epoch or index lower than one seen
 *     ERROR_INVALID    an assignment without name, epoch or command */
bool manager_step(struct manager *manager, uint64_t now_ms, uint64_t wall_ms,
                  const struct manager_event *event, GArray *effects, GError **error);
/* When to step again with EVENT_TIMER; UINT64_MAX when nothing is due. */
uint64_t manager_deadline_ms(const struct manager *manager);

/* Whether the name is assigned to the node, or still has a disowned process there. */
bool manager_has_child(const struct manager *manager, const char *name);
/* A child's assignment and status, NULL when it is not known. Borrowed until the next step. */
const Brood__Assignment *manager_assignment(const struct manager *manager, const char *name);
const Brood__ChildStatus *manager_status(const struct manager *manager, const char *name);
/* Whether the child's gate is open: its process is ready and has
 * not passed the delay of a planned stop. Only then may it be given calls and messages. */
bool manager_admits_calls(const struct manager *manager, const char *name);
/* For a child that admits no calls: whether the only reason is a stop that waits for its calls. */
bool manager_lets_calls_finish(const struct manager *manager, const char *name);
/* Whether a planned stop of the child has begun, but may not have closed its gate yet. */
bool manager_delays_stop(const struct manager *manager, const char *name);
/* Since when the worker has been unused; UINT64_MAX if it is in use or may not sleep now. */
uint64_t manager_unused_since_ms(const struct manager *manager, const char *name, uint64_t now_ms);
/* Whether an idle stop of the worker has begun, and has not been cancelled. */
bool manager_falls_asleep(const struct manager *manager, const char *name);
/* Whether that stop is for another key's sake. */
bool manager_gives_way(const struct manager *manager, const char *name);

enum wakefulness {
    AWAKE_NOT_SERVING, /* it is not a running worker, or is being stopped */
    AWAKE_IN_USE,
    AWAKE_COMPUTING,
    AWAKE_BUSY_CHECK,
    AWAKE_FAILED_HANDOFF,
    AWAKE_RELEASE,
    AWAKE_OUTAGE,
    AWAKE_NO_IDLE,
    AWAKE_CONNECTED,
    AWAKE_UNUSED,
};
struct sleep_outlook {
    enum wakefulness reason;
    uint64_t left_ms; /* AWAKE_UNUSED: until it sleeps. AWAKE_COMPUTING: until max_background */
};
/* Why the worker is awake. `is_active` says that it is known to use the processor just now, which
 * the manager itself would notice only when a decision depends on it. */
struct sleep_outlook manager_sleep_outlook(const struct manager *manager, const char *name,
                                           bool is_active, uint64_t now_ms);

enum manager_readiness {
    READINESS_NONE,    /* it has no readiness check, or is neither starting nor running */
    READINESS_PENDING, /* its start, which may have no process yet, has still to pass the check */
    READINESS_PASSED,
};
enum manager_readiness manager_readiness(const struct manager *manager, const char *name);
/* Which checks the agent should run for a child. */
enum manager_watch {
    WATCH_NOTHING,   /* no process is alive */
    WATCH_QUIETLY,   /* it lives, but no check applies now */
    WATCH_READINESS, /* it was started: is it ready? */
    WATCH_HEALTH,    /* it runs: is it healthy? */
    WATCH_RELOADING, /* it has announced a reload: does it finish in time? */
    WATCH_RELOADED,  /* it should have reloaded: does it pass its probes? */
};
struct manager_watched {
    enum manager_watch watch;
    uint64_t epoch; /* of the process. This and the rest are unset for WATCH_NOTHING */
    uint32_t incarnation;
    uint64_t started_ms;                 /* of the process, or of the present stage of its reload */
    const Brood__Assignment *assignment; /* borrowed until the next step, as is `status` */
    const Brood__ChildStatus *status;
};
struct manager_watched manager_watched(const struct manager *manager, const char *name);
/* The record to keep on disk, packed, for g_free; NULL when the child is not known. */
uint8_t *manager_pack_record(const struct manager *manager, const char *name, size_t *size);
/* Sets the user of the child's next process in its status. Copies `user`. */
void manager_set_user(struct manager *manager, const char *name, const char *user);
/* Records in the mark of the child's BROOD_DATA_DIR, which must exist, whether that has files. */
void manager_set_data_filled(struct manager *manager, const char *name, bool filled);
/* Whether the main process is a runner that has not executed the program in its own place. */
bool status_has_runner_process(const Brood__ChildStatus *status);
/* Sets the ports for the child's next process in its status. Copies `ports`. */
void manager_set_ports(struct manager *manager, const char *name, Brood__PortEntry *const *ports,
                       size_t count);

/* A child as the shell sees it. `live` is true while a process of (name, epoch) may be alive or may
 * be restarted; a registration lists these children. */
struct manager_child_view {
    const char *name;
    uint64_t epoch; /* of the process that may live, else of the assignment */
    uint32_t incarnation;
    bool live;
    bool idle;           /* no process is alive, and none would start without a lease */
    bool disowned;       /* being killed; it has no status */
    bool unkillable;     /* it has not exited after SIGKILL */
    bool conflict;       /* replaced: its state is requested before it is killed */
    uint64_t next_epoch; /* while disowned: the epoch that replaces it; 0: none */
    const Brood__ChildStatus *status;
    const Brood__ChildSpec *spec;        /* of its assignment; NULL if it has none */
    const Brood__Assignment *assignment; /* or NULL */
    GTreeNode *position;                 /* of the loop */
};
/* A loop over the children, by name. Its body must not step the manager. */
#define EACH_LOCAL_CHILD(view, manager)                                                            \
    for (struct manager_child_view view[1] = {0}; manager_next(manager, view);)
/* The same, from the first name after `after` (NULL: all). */
#define EACH_LOCAL_CHILD_AFTER(view, manager, after)                                               \
    for (struct manager_child_view view[1] = {manager_view_at(manager, after)};                    \
         manager_next(manager, view);)
struct manager_child_view manager_view_at(const struct manager *manager, const char *after);
bool manager_next(const struct manager *manager, struct manager_child_view *view);
/* The name of the first child whose view is `unkillable`, or NULL. Borrowed until the next step. */
const char *manager_find_unkillable(const struct manager *manager);
/* Whether any process is alive or being started. */
bool manager_any_alive(const struct manager *manager);
/* Whether a stop waits for other children to exit. No EFFECT_DELAY announces such a wait, because
 * its length is unknown; instead, manager_deadline_ms is at most a second away. */
bool manager_awaits_dependents(const struct manager *manager);
/* Whether a process of this epoch is alive or being started. */
bool manager_is_alive(const struct manager *manager, const char *name, uint64_t epoch);
/* Whether a command may join the process of this epoch: its program has been executed, so its
 * sandbox is complete, and it is not being stopped. */
bool manager_admits_exec(const struct manager *manager, const char *name, uint64_t epoch);
size_t manager_count(const struct manager *manager);

/* Whether the status shows a running process that its health check has marked unready. */
bool status_is_marked_unready(const Brood__ChildStatus *status);

#endif
