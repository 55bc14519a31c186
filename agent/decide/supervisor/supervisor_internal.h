/* supervisor_internal.h — what the files of the supervisor share. Pure.
 *
 * supervisor.c passes each event to a handler. The sections below are in the order of their
 * dependencies: a file calls only those that come before it. */
#ifndef BROOD_AGENT_DECIDE_SUPERVISOR_SUPERVISOR_INTERNAL_H
#define BROOD_AGENT_DECIDE_SUPERVISOR_SUPERVISOR_INTERNAL_H

#include "agent/decide/supervisor/supervisor.h"
#include "agent/decide/supervisor/supervisor_child.h"
#include "lib/base/error.h"

/* The newest epoch of a name that has ended on this node. */
struct ended_epoch {
    uint64_t epoch;
    uint32_t resume_after; /* not 0: it may resume after this incarnation (record lost) */
};

struct supervisor {
    GTree *children;          /* name → struct child, owned */
    GTree *deadlines;         /* children with a deadline, earliest first */
    GTree *waiting;           /* name → struct child: start them when the lease allows it */
    GHashTable *ended_epochs; /* name → struct ended_epoch */
    GPtrArray *gone;          /* freed at the next step: effects may still name them */
    struct lease lease;
    size_t alive;
    bool listed;              /* the warden has listed its processes; nothing starts before that */
    bool leaving;             /* nothing starts any more */
    bool stops_all;           /* the leave has begun to stop the children */
    int64_t leave_limit_ms;   /* how long a child may take to stop then */
    uint64_t leave_end_ms;    /* no extension goes beyond this */
    uint64_t order_review_ms; /* when supervisor_review_order is due; NO_DEADLINE: nobody waits */
    uint64_t now_ms, wall_ms; /* of the current step */
    struct supervisor_effects *effects;
    bool (*has_calls)(const char *name, void *data); /* may be NULL */
    void *calls_data;
};

/* supervisor_effects.c */
/* Appends an effect for the child's process. The result is valid until the next one is added. */
struct supervisor_effect *supervisor_add_effect(struct supervisor *supervisor,
                                                const struct child *child,
                                                enum supervisor_effect_kind kind);
/* A runner ignores a repeated request, so a new agent simply sends it again. */
void supervisor_request_runner(struct supervisor *supervisor, const struct child *child,
                               enum runner_request request, int32_t value);
void supervisor_save_and_report(struct supervisor *supervisor, const struct child *child);
/* Both set `error` and return false. */
bool supervisor_stale(GError **error, const char *name, const char *why);
bool supervisor_refuse(GError **error, enum error_code code, const char *name, const char *why);

/* supervisor_handoff.c. supervisor_follow_handoff runs after every transition. */
void supervisor_follow_handoff(struct supervisor *supervisor, struct child *child);
/* When the child's planned stop takes its next step without an event, or NO_DEADLINE. */
uint64_t supervisor_stop_step_ms(const struct child *child);
/* How long its calls and proxied requests may take after the stop delay; 0 if it has only calls,
 * and a hand-off waits for them instead. */
uint64_t supervisor_calls_ms(const struct supervisor *supervisor, const struct child *child);
/* Whether it has calls in progress for which no hand-off waits. */
bool supervisor_awaits_calls(const struct supervisor *supervisor, const struct child *child);
/* Whether its state has yet to be requested. */
bool supervisor_owes_request(const struct child *child);
bool supervisor_step_handoff_response(struct supervisor *supervisor,
                                      const struct supervisor_event *event, GError **error);
bool supervisor_step_conflict(struct supervisor *supervisor, const struct supervisor_event *event,
                              GError **error);
bool supervisor_step_conflict_response(struct supervisor *supervisor,
                                       const struct supervisor_event *event, GError **error);
bool supervisor_step_conflict_delivered(struct supervisor *supervisor,
                                        const struct supervisor_event *event, GError **error);

/* supervisor_reload.c */
/* Begins, advances or ends the child's reload. Call it in every transition, once the new state is
 * set. Returns true if a running child must be saved and reported. */
bool supervisor_follow_reload(struct supervisor *supervisor, struct child *child);
/* Records what a notification or a check result means for a reload. Returns true if it has changed
 * anything; a transition must then follow. */
bool supervisor_note_reload_event(const struct supervisor *supervisor, struct child *child,
                                  const struct supervisor_event *event);
/* Continues the reload, if any, that a previous agent has recorded. */
void supervisor_adopt_reload(const struct supervisor *supervisor, struct child *child);
/* When the child's reload advances without an event, or NO_DEADLINE. */
uint64_t supervisor_reload_deadline_ms(const struct child *child);
/* The checks that apply to a child whose reload is in progress. */
enum supervisor_watch supervisor_reload_watch(const struct child *child);

/* supervisor_transition.c */
/* A child in state CHILD_NEW, owned by the supervisor. */
struct child *supervisor_add_child(struct supervisor *supervisor, const char *name);
/* Every transition of the life table goes through here. An impossible event aborts. */
void supervisor_enter(struct supervisor *supervisor, struct child *child, enum life_event event);
/* Stops a child as its assignment requests. A ready child first waits for stop_delay_ms, and for
 * its calls and a requested hand-off. */
void supervisor_stop(struct supervisor *supervisor, struct child *child);
void supervisor_set_deadline(struct supervisor *supervisor, struct child *child,
                             uint64_t deadline_ms);
/* Sets the deadline at which a starting child has been up for stable_ms. */
void supervisor_await_ready(struct supervisor *supervisor, struct child *child);
/* Delivers the assignment's signal once, after exec. */
void supervisor_deliver_signal(struct supervisor *supervisor, struct child *child);
/* Records that the child's epoch has ended on this node. */
void supervisor_note_ended_epoch(struct supervisor *supervisor, const struct child *child);

/* supervisor_order.c */
/* Makes the stop of a ready child, which the caller then begins, wait if its assignment says so.
 * In a shutdown, it waits until the next review at least. */
void supervisor_await_dependents(struct supervisor *supervisor, struct child *child);
/* Begins or ends that wait after a change of the assignment. Call supervisor_stop afterwards. */
void supervisor_follow_order(struct supervisor *supervisor, struct child *child);
/* Lets the stops proceed that no longer have to wait. */
void supervisor_review_order(struct supervisor *supervisor);

/* supervisor_decisions.c: each chooses the event to look up in the table. */
enum life_event supervisor_decide_start(const struct supervisor *supervisor,
                                        const struct child *child);
enum life_event supervisor_decide_end(struct supervisor *supervisor, struct child *child,
                                      const struct child_exit *exit);
enum life_event supervisor_decide_not_started(struct supervisor *supervisor, struct child *child,
                                              const struct start_failure *failure);
enum life_event supervisor_decide_missing(struct supervisor *supervisor, struct child *child);
/* Whether the child, which must have an assignment, may be started again although the lease has
 * ended. docs/reference/partition-policies.md has the rules. */
bool supervisor_restarts_without_lease(const struct supervisor *supervisor,
                                       const struct child *child);

/* supervisor_assignments.c: each handles the event of its name. */
bool supervisor_step_want(struct supervisor *supervisor, const Brood__Assignment *assignment,
                          GError **error);
bool supervisor_step_disown(struct supervisor *supervisor, const struct supervisor_event *event,
                            GError **error);
bool supervisor_step_acknowledged(struct supervisor *supervisor,
                                  const struct supervisor_event *event, GError **error);
void supervisor_step_leave(struct supervisor *supervisor, int64_t limit_ms);

/* supervisor_processes.c */
/* Handles any event about one live process. */
bool supervisor_step_process(struct supervisor *supervisor, const struct supervisor_event *event,
                             GError **error);
/* Handles EVENT_CLEANING: the child is stopping until its EVENT_EMPTY. */
bool supervisor_step_cleaning(struct supervisor *supervisor, const struct supervisor_event *event,
                              GError **error);
/* Handles EVENT_ALIVE: adopts the process, or kills it if it matches no record. */
bool supervisor_step_alive(struct supervisor *supervisor, const struct supervisor_event *event,
                           GError **error);

#endif
