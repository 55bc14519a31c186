/* supervisor_child.h — the supervisor's data on one child, its reported status, and its record on
 * disk. Pure. */
#ifndef BROOD_AGENT_DECIDE_SUPERVISOR_SUPERVISOR_CHILD_H
#define BROOD_AGENT_DECIDE_SUPERVISOR_SUPERVISOR_CHILD_H

#include "agent/decide/restart_policy.h"
#include "agent/decide/start_failure.h"
#include "agent/decide/supervisor/supervisor_life.h"
#include "model/brood.pb-c.h"
#include "warden/protocol.h"

#define NO_DEADLINE UINT64_MAX

struct child {
    enum child_state state;
    Brood__Assignment *assignment; /* NULL only while disowned */
    Brood__Assignment *next;       /* while disowned: what takes its place */
    uint32_t next_incarnation;     /* … and how often that was started before */
    Brood__ChildStatus *status;    /* what is reported */
    uint64_t live_epoch;           /* of the process, also when it is disowned */
    uint32_t live_incarnation;
    bool executed;
    bool unkillable;     /* the process that lives was killed, and does not end */
    bool cleaning;       /* all that lives of it is its clean-up */
    bool announced_stop; /* its process has sent STOPPING=1; not recorded */
    bool unrecorded;     /* found alive without a record: its epoch is not over for that */
    bool unwanted;       /* the control plane has disowned it, and waits for its death */
    bool had_been_up;    /* its record is from this boot */
    bool had_ended;      /* its record was written between two starts */
    uint64_t started_ms, ended_ms, retry_ms;
    uint64_t deadline_ms;
    uint64_t delay_began_ms; /* when its stop_delay_ms began; 0: its stop was not delayed */
    uint64_t stop_by_ms;     /* the deadline for that delay and the stop together */
    uint64_t signal_seen; /* signal_index up to which signals were delivered, or came too early */
    uint64_t reload_requested;  /* the reload_index that was sent to its runner */
    uint64_t handoff_requested; /* Assignment.handoff that was requested, or responded to for it */
    uint64_t handoff_sent;      /* which state its process was given, or is being given */
    bool conflict;              /* another has taken its place: its state is requested, and goes */
    struct restart_history history;
    bool watched;                        /* its spec had something to be checked */
    uint64_t passed_ms;                  /* when it passed its readiness check; 0: not yet */
    Brood__ChildStatus__Failure failing; /* the check that its process has failed; NONE */
    char *failing_why;
    Brood__ChildStatus__Failure failure; /* of the last end */
    char *why;                           /* the last end in plain words; NULL: there was none */
    char *left; /* names of the processes that outlive the main one, or NULL */
    char name[];
};

struct child *child_new(const char *name);
void child_free(struct child *child);

/* Begins a new epoch with no past. Takes `assignment` over. */
void child_begin_epoch(struct child *child, Brood__Assignment *assignment, uint32_t incarnation);
Brood__Assignment *assignment_copy(const Brood__Assignment *assignment);
bool assignment_is_temporary(const Brood__Assignment *assignment);
/* Has the control plane set a time limit for the stop? */
bool assignment_limits_stop(const Brood__Assignment *assignment);
/* The shorter of that limit and the spec's shutdown_ms; -1: none. */
int64_t assignment_stop_ms(const Brood__Assignment *assignment);
/* When the delay of its stop ends. A deadline shortens the delay so that the child keeps its
 * shutdown_ms, or half of the time if that is less. */
uint64_t child_delay_end_ms(const struct child *child);
/* When the program that it has executed reaches its time limit; or NO_DEADLINE. */
uint64_t child_time_limit_end_ms(const struct child *child);
/* Has a child that was replaced responded to resolve_conflict, or ended? */
bool child_has_conflict_response(const struct child *child);
/* Has its runner come as far as `stage`? True if it has none. */
bool child_has_reached(const struct child *child, Brood__RunnerReport__Stage stage);
/* Does its assignment request a reload that has not been done? */
bool child_awaits_reload(const struct child *child);
/* Records that reload as done. `error_text` is copied; NULL if it succeeded. */
void child_note_reload(struct child *child, const char *error_text);
/* The warden sees only the runner's end. Adds what that has reported; borrows from `child`. */
struct child_exit child_exit_of_program(const struct child *child, const struct child_exit *exit);
int child_stop_signal(const struct child *child);
bool child_wants_up(const struct child *child);

/* How it ended, for `why`, last_exit and `failure`. */
void child_note_exit(struct child *child, const struct child_exit *exit, uint64_t wall_ms);
/* After child_note_exit: that end was not a failure. */
void child_note_good_end(struct child *child);
/* Its main process has ended, and others of it live. */
void child_note_left(struct child *child, const struct child_exit *exit);
void child_note_failure(struct child *child, const struct start_failure *failure);
/* It is to be stopped for a failed check. */
void child_note_failing(struct child *child, Brood__ChildStatus__Failure failing, const char *why);
/* After its end: the failed check is the reason, whatever the exit code. */
void child_note_failed_check(struct child *child);
/* Sets the status text; "" and NULL clear it. */
void child_set_text(struct child *child, const char *text);
/* Is it ready only when a check says so? */
bool child_checks_readiness(const struct child *child);
/* How long it must stay up before it counts as running. */
uint64_t child_stable_ms(const struct child *child);
/* Does it have a readiness or a health check, or a runner to listen to? */
bool child_is_checked(const struct child *child);
/* Adds to the reason that no retry is left. */
void child_note_given_up(struct child *child);
void child_note_limit(struct child *child, const struct restart_decision *decision);
void child_set_why(struct child *child, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Copies. */
void child_set_ports(struct child *child, Brood__PortEntry *const *ports, size_t count);
/* A new process: the next incarnation. */
void child_begin(struct child *child, uint64_t now_ms);
/* Undoes child_begin when no process was started. An incarnation that is reported but not recorded
 * would make the next agent's reports look stale. */
void child_undo_begin(struct child *child);
/* Brings the status into line with the state that the child has just entered. */
void child_show(struct child *child, uint64_t now_ms, uint64_t wall_ms);
/* Adds to its reason why its readiness check fails. False: its status has not changed. */
bool child_show_unready(struct child *child, const char *why);

uint8_t *child_pack_record(const struct child *child, size_t *size);
/* NULL when the record makes no sense. */
struct child *child_from_record(const Brood__AgentRecord *record, bool same_boot);

/* Replaces status->limits_in_force: "memory:cgroup1" …, one for each limit that was asked for. */
void limits_in_force_set(Brood__ChildStatus *status, const uint8_t limits[WARDEN_RESOURCES]);
void limits_in_force_clear(Brood__ChildStatus *status);

#endif
