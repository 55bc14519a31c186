/* manager_internal.h — what the files of the manager share. Pure.
 *
 * manager.c passes each event to a handler. The sections below are in the order of their
 * dependencies: a file calls only those that come before it. */
#ifndef BROOD_AGENT_LIFE_DECIDE_MANAGER_INTERNAL_H
#define BROOD_AGENT_LIFE_DECIDE_MANAGER_INTERNAL_H

#include "agent/life/decide/manager.h"
#include "agent/life/decide/manager_child.h"
#include "lib/base/error.h"

/* The newest epoch of a name that has ended on this node. */
struct ended_epoch {
    uint64_t epoch;
    uint32_t resume_after; /* not 0: it may resume after this incarnation (record lost) */
};

struct manager {
    GTree *children;          /* name → struct child, owned */
    GTree *deadlines;         /* children with a deadline, earliest first */
    GTree *waiting;           /* name → struct child: start them when the lease allows it */
    GHashTable *ended_epochs; /* name → struct ended_epoch */
    GPtrArray *gone;          /* freed at the next step: effects may still name them */
    struct lease lease;
    size_t alive;
    bool had_unkillable;      /* some process has been reported as unkillable */
    bool listed;              /* the warden has listed its processes; nothing starts before that */
    bool leaving;             /* nothing starts any more */
    bool stops_all;           /* the leave has begun to stop the children */
    int64_t leave_limit_ms;   /* how long a child may take to stop then */
    uint64_t leave_end_ms;    /* no extension goes beyond this */
    uint64_t order_review_ms; /* when manager_review_order is due; NO_DEADLINE: nobody waits */
    uint64_t now_ms, wall_ms; /* of the current step */
    GArray *effects;          /* likewise */
    struct manager_queries queries;
};

/* manager_effects.c */
/* Appends an effect for the child's process. The result is valid until the next one is added. */
struct manager_effect *manager_add_effect(struct manager *manager, const struct child *child,
                                          enum manager_effect_kind kind);
/* A runner ignores a repeated request, so a new agent simply sends it again. */
void manager_request_runner(struct manager *manager, const struct child *child,
                            enum runner_request request, int32_t value);
void manager_record_and_report(struct manager *manager, const struct child *child);
/* Both set `error` and return false. */
bool manager_stale(GError **error, const char *name, const char *why);
bool manager_refuse(GError **error, enum error_code code, const char *name, const char *why);

/* manager_conflict.c */
/* Whether the state of an overlapping process has yet to be delivered to the child. */
bool manager_awaits_conflict_state(const struct child *child);
/* Begins that delivery if it is due. Call it after every transition. */
void manager_follow_conflict(struct manager *manager, struct child *child);
bool manager_step_conflict(struct manager *manager, const struct manager_event *event,
                           GError **error);
bool manager_step_conflict_response(struct manager *manager, const struct manager_event *event,
                                    GError **error);
bool manager_step_conflict_delivered(struct manager *manager, const struct manager_event *event,
                                     GError **error);

/* manager_sleep.c */
/* Call when a process has become ready: its idle time begins. */
void manager_begin_serving(const struct manager *manager, struct child *child);
/* Whether the child is a running worker that its assignment allows to sleep. */
bool manager_permits_sleep(const struct child *child);
/* Whether the lease is being renewed. Without a leader, nothing could wake a worker again. */
bool manager_has_leader(const struct manager *manager, uint64_t now_ms);
/* When manager_review_sleep is due, or NO_DEADLINE. */
uint64_t manager_sleep_due_ms(const struct child *child);
/* Sets sleep.is_wanted if the worker has been idle for long enough, or postpones the review. */
void manager_review_sleep(struct manager *manager, struct child *child);
/* Whether the worker is in use, or has been used after `since_ms`. */
bool manager_is_used_after(const struct manager *manager, const struct child *child,
                           uint64_t since_ms);
/* Whether use forbids an idle stop that the servers offer. */
bool manager_declines_sleep(const struct manager *manager, const struct child *child);
/* For a worker that is to give way: reads its CPU time, and returns for how long it must be watched
 * before manager_end_watch can tell whether it computes; 0 if it does not. */
uint64_t manager_begin_watch(const struct manager *manager, struct child *child);
/* Returns CPU_UNKNOWN if it must be watched until COMPUTING_WATCH_MS have passed. */
enum cpu_verdict manager_end_watch(const struct manager *manager, struct child *child);
/* Handles EVENT_SLEEP. Call manager_advance_stop afterwards. */
bool manager_step_sleep(struct manager *manager, const struct manager_event *event, GError **error);

/* manager_stop.c */
/* Advances the child's hand-off or idle stop. Returns true if LIFE_WANT_DOWN must follow. */
bool manager_follow_stop(struct manager *manager, struct child *child);
/* When that, or a review of its sleep, is due without an event; or NO_DEADLINE. */
uint64_t manager_stop_due_ms(const struct child *child);
/* How long its calls and proxied requests may take after the stop delay; 0 if it has only calls,
 * and a hand-off waits for them instead. */
uint64_t manager_calls_ms(const struct manager *manager, const struct child *child);
/* Whether it has calls in progress for which no hand-off waits. */
bool manager_awaits_calls(const struct manager *manager, const struct child *child);
/* Handles EVENT_BUSY_RESULT. Call manager_advance_stop afterwards. */
bool manager_step_busy_result(struct manager *manager, const struct manager_event *event,
                              GError **error);
/* Likewise EVENT_HANDOFF_RESPONSE. Sets `*signals` if LIFE_WANT_DOWN must follow instead. */
bool manager_step_handoff_response(struct manager *manager, const struct manager_event *event,
                                   bool *signals, GError **error);

/* manager_reload.c */
/* Begins, advances or ends the child's reload. Call it in every transition, once the new state is
 * set. Returns true if a running child must be recorded and reported. */
bool manager_follow_reload(struct manager *manager, struct child *child);
/* Records what a notification or a check result means for a reload. Returns true if it has changed
 * anything; a transition must then follow. */
bool manager_record_reload_event(const struct manager *manager, struct child *child,
                                 const struct manager_event *event);
/* Continues the reload, if any, that a previous agent has recorded. */
void manager_adopt_reload(const struct manager *manager, struct child *child);
/* When the child's reload advances without an event, or NO_DEADLINE. */
uint64_t manager_reload_deadline_ms(const struct child *child);
/* The checks that apply to a child whose reload is in progress. */
enum manager_watch manager_reload_watch(const struct child *child);

/* manager_transition.c */
/* A child in state CHILD_NEW, owned by the manager. */
struct child *manager_add_child(struct manager *manager, const char *name);
/* Every transition of the life table goes through here. An impossible event aborts. */
void manager_enter(struct manager *manager, struct child *child, enum life_event event);
/* Calls manager_follow_stop, carries out its result, and sets a ready child's deadline. */
void manager_advance_stop(struct manager *manager, struct child *child);
/* Stops a child as its assignment requests. A ready child first waits for stop_delay_ms, and for
 * its calls and a requested hand-off. */
void manager_stop(struct manager *manager, struct child *child);
void manager_set_deadline(struct manager *manager, struct child *child, uint64_t deadline_ms);
/* Sets the deadline at which a starting child has been up for stable_ms. */
void manager_await_ready(struct manager *manager, struct child *child);
/* Delivers the assignment's signal once, after exec. */
void manager_deliver_signal(struct manager *manager, struct child *child);
/* Records that the child's epoch has ended on this node. */
void manager_record_ended_epoch(struct manager *manager, const struct child *child);

/* manager_order.c */
/* Makes the stop of a ready child, which the caller then begins, wait if its assignment says so.
 * In a shutdown, it waits until the next review at least. */
void manager_await_dependents(struct manager *manager, struct child *child);
/* Begins or ends that wait after a change of the assignment. Call manager_stop afterwards. */
void manager_follow_order(struct manager *manager, struct child *child);
/* Lets the stops proceed that no longer have to wait. */
void manager_review_order(struct manager *manager);

/* manager_decisions.c: each chooses the event to look up in the table. */
enum life_event manager_decide_start(const struct manager *manager, const struct child *child);
enum life_event manager_decide_end(struct manager *manager, struct child *child,
                                   const struct child_exit *exit);
enum life_event manager_decide_not_started(struct manager *manager, struct child *child,
                                           const struct start_failure *failure);
enum life_event manager_decide_missing(struct manager *manager, struct child *child);

/* manager_assignments.c: each handles the event of its name. */
bool manager_step_want(struct manager *manager, const Brood__Assignment *assignment,
                       GError **error);
bool manager_step_disown(struct manager *manager, const struct manager_event *event,
                         GError **error);
bool manager_step_acknowledged(struct manager *manager, const struct manager_event *event,
                               GError **error);
void manager_step_leave(struct manager *manager, int64_t limit_ms);

/* manager_processes.c */
/* Handles any event about one live process. */
bool manager_step_process(struct manager *manager, const struct manager_event *event,
                          GError **error);
/* Handles EVENT_CLEANING: the child is stopping until its EVENT_EMPTY. */
bool manager_step_cleaning(struct manager *manager, const struct manager_event *event,
                           GError **error);
/* Handles EVENT_ALIVE: adopts the process, or kills it if it matches no record. */
bool manager_step_alive(struct manager *manager, const struct manager_event *event, GError **error);

#endif
