/* manager_child.h — the manager's data on one child, its reported status, and its record on
 * disk. Pure. */
#ifndef BROOD_AGENT_LIFE_DECIDE_MANAGER_CHILD_H
#define BROOD_AGENT_LIFE_DECIDE_MANAGER_CHILD_H

#include "agent/helpers/warden/protocol.h"
#include "agent/life/decide/child_exit.h"
#include "agent/life/decide/computing.h"
#include "agent/life/decide/manager_life.h"
#include "agent/life/decide/start_failure.h"
#include "lib/model/schema/agent.pb-c.h"

#define NO_DEADLINE UINT64_MAX

/* The phases of a stop that needs the child's state or consent: see manager_stop.c. */
enum stop_phase {
    STOP_NONE,
    STOP_WATCHING, /* it is to give way, unless it turns out to be computing */
    STOP_CHECKING, /* on_demand.busy is running */
    STOP_DELAYING, /* it serves until its stop delay ends */
    /* In the following phases the gate is closed. */
    STOP_DRAINING, /* its calls are finishing */
    STOP_ASKING,   /* waiting for its response to begin_handoff, and for the commit */
};

/* Not recorded: the next agent begins again, unless the status has the result. */
struct stop_progress {
    enum stop_phase phase;
    uint64_t request;  /* what the stop answers; 0: nothing */
    uint64_t began_ms; /* the first phase */
    uint64_t since_ms; /* the current phase */
    uint64_t poll_ms;  /* when to look at its calls again */
};

/* Of a worker's process: see manager_sleep.c. */
struct sleep_plan {
    bool is_wanted;        /* it is unused, and should be stopped */
    bool is_evicted;       /* it is wanted because another worker needs its place */
    bool has_broken_check; /* its last busy check could not be run */
    bool has_passed_check; /* its last busy check has kept it awake */
    uint64_t used_ms;      /* its last use, apart from computing, was no earlier than this */
    uint64_t connected_ms; /* nor was its last silent connection */
    struct computing computing;
    uint64_t review_ms;       /* its use is not examined before then */
    uint64_t paused_until_ms; /* it has left a hand-off unanswered */
};

struct child {
    enum child_state state;
    Brood__Assignment *assignment; /* NULL only while disowned */
    Brood__Assignment *next;       /* while disowned: the assignment that replaces it */
    uint32_t next_incarnation;     /* number of earlier starts of `next` */
    Brood__ChildStatus *status;    /* what is reported */
    Brood__ReloadProgress *reload; /* NULL: no reload is in progress */
    uint64_t live_epoch;           /* of the process, also when it is disowned */
    uint32_t live_incarnation;
    bool executed;
    bool unkillable;     /* its process has not exited after SIGKILL */
    bool cleaning;       /* only its clean-up is still running */
    bool announced_stop; /* its process has sent STOPPING=1; not recorded */
    bool unrecorded;     /* found alive without a record; its epoch may continue */
    bool unwanted;       /* the control plane has disowned it, and waits for its death */
    bool had_been_up;    /* its record is from this boot */
    bool had_ended;      /* its record was written between two starts */
    uint64_t started_ms, ended_ms, retry_ms;
    uint64_t deadline_ms;
    uint64_t delay_began_ms; /* when a stop with a delay or a hand-off found it ready, or 0 */
    uint64_t requests_ms;    /* how long it kept serving for requests; NO_DEADLINE while it does */
    uint64_t requests_poll_ms; /* when it looks at them again */
    uint64_t dependents_ms;    /* how long that stop waited for others; NO_DEADLINE while it does */
    uint64_t stop_by_ms;       /* the deadline for that delay and the stop together */
    uint64_t signal_seen;      /* last signal_index that was delivered or skipped */
    uint64_t reload_requested; /* the reload_index that was sent to its runner */
    struct stop_progress stop;
    struct sleep_plan sleep;
    uint64_t conflict_sent;              /* index of the state that was or is being delivered */
    bool conflict;                       /* replaced: its state is requested, then it is killed */
    Brood__RestartWindow *window;        /* its restarts in this epoch, or NULL */
    bool was_running;                    /* its process has reached CHILD_RUNNING */
    bool awaits_signal;                  /* of its reload, which the warden has yet to send */
    bool watched;                        /* it had checks at the last transition */
    uint64_t passed_ms;                  /* when it passed its readiness check; 0: not yet */
    Brood__ChildStatus__Failure failing; /* the check that its process has failed; NONE */
    char *failing_why;
    char *overdue_why; /* why its first health check is overdue; recorded in `status` */
    char *unready_why; /* why its health check has marked it unready; recorded in `status` */
    Brood__ChildStatus__Failure failure; /* of the last end */
    char *why;                           /* description of the last exit; NULL: none */
    char *leftover_names; /* names of the processes that outlive the main one, or NULL */
    char name[];
};

struct child *child_new(const char *name);
void child_free(struct child *child);

/* Begins a new epoch with an empty history. Takes ownership of `assignment`. */
void child_begin_epoch(struct child *child, Brood__Assignment *assignment, uint32_t incarnation);
Brood__Assignment *assignment_copy(const Brood__Assignment *assignment);
bool assignment_is_temporary(const Brood__Assignment *assignment);
/* Has the control plane set a time limit for the stop? */
bool assignment_limits_stop(const Brood__Assignment *assignment);
/* The shorter of that limit and the spec's shutdown_ms; -1: none. */
int64_t assignment_stop_ms(const Brood__Assignment *assignment);
/* Returns when the stop signal is due at the latest, or NO_DEADLINE. Under a deadline, the child
 * keeps its shutdown_ms, or half of the available time if that is less. */
uint64_t child_signal_by_ms(const struct child *child);
/* Whether its process has passed its readiness check, and has not been signalled. */
bool child_is_ready(const struct child *child);
/* Whether its hand-off or idle stop has a result with which the stop proceeds. */
bool child_has_handed_off(const struct child *child);
/* Whether the servers have ordered or offered a stop that has no such result yet. */
bool child_awaits_handoff(const struct child *child);
/* The longest time that its pending hand-off can take: for the calls in progress, and then for the
 * response. 0 if none is pending. */
uint64_t child_handoff_ms(const struct child *child);
/* Records that a planned stop has found the child ready at `now_ms`, unless that is known. */
void child_begin_delay(struct child *child, uint64_t now_ms);
/* Returns when the stop delay and the wait for dependents end. */
uint64_t child_fixed_delay_end_ms(const struct child *child);
/* Returns when the gate closes at the latest: after that time, and after the wait for proxied
 * requests. Under a deadline, a hand-off keeps its time, or half of the time before the signal if
 * that is less. */
uint64_t child_delay_end_ms(const struct child *child);
/* Returns when the gate closes, or the requests that keep it open are examined again. */
uint64_t child_delay_review_ms(const struct child *child);
/* Returns when the running program reaches its time limit, or NO_DEADLINE. */
uint64_t child_time_limit_end_ms(const struct child *child);
/* Has a child that was replaced responded to resolve_conflict, or ended? */
bool child_has_conflict_response(const struct child *child);
/* Whether the child's runner has reached `stage`. True if there is no runner. */
bool child_has_reached(const struct child *child, Brood__RunnerReport__Stage stage);
/* Does its assignment request a reload that has not been done? */
bool child_awaits_reload(const struct child *child);
/* Records the result of the reload `index`. `error_text` is copied; NULL if it succeeded. */
void child_record_reload(struct child *child, uint64_t index, const char *error_text);
/* The warden sees only the runner's exit. This adds what the runner has reported about the program.
 * The result borrows from `child`. */
struct child_exit child_exit_of_program(const struct child *child, const struct child_exit *exit);
int child_stop_signal(const struct child *child);
bool child_wants_up(const struct child *child);

/* Records an exit in `why`, last_exit and `failure`. */
void child_record_exit(struct child *child, const struct child_exit *exit, uint64_t wall_ms);
void child_record_failure(struct child *child, const struct start_failure *failure);
/* Records that the child must be stopped because a check failed. */
void child_record_failing(struct child *child, Brood__ChildStatus__Failure failing,
                          const char *why);
/* Call after the exit: makes the failed check the reason, regardless of the exit code. */
void child_record_failed_check(struct child *child);
/* Sets the status text; "" and NULL clear it. */
void child_set_text(struct child *child, const char *text);
/* Is it ready only when a check says so? */
bool child_checks_readiness(const struct child *child);
/* How long it must stay up before it counts as running. */
uint64_t child_stable_ms(const struct child *child);
/* Whether the child has any check, or a runner that sends reports. */
bool child_is_checked(const struct child *child);
/* Adds to the reason that no retry is left. */
void child_record_given_up(struct child *child);
/* Adds to the reason that its restart_limit is reached. */
void child_record_limit(struct child *child);
void child_set_why(struct child *child, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Copies. */
void child_set_ports(struct child *child, Brood__PortEntry *const *ports, size_t count);
/* Prepares for a new process, with the next incarnation. */
void child_begin(struct child *child, uint64_t now_ms);
/* Undoes child_begin when no process was started. An incarnation that is reported but not recorded
 * would make the next agent's reports look stale. */
void child_undo_begin(struct child *child);
/* Updates the status to match the state that the child has just entered. */
void child_show(struct child *child, uint64_t now_ms, uint64_t wall_ms);
/* Adds the readiness check's error to the reason. Returns false if the status is unchanged. */
bool child_show_unready(struct child *child, const char *why);

uint8_t *child_pack_record(const struct child *child, size_t *size);
/* Returns NULL if the record is invalid. */
struct child *child_from_record(const Brood__AgentRecord *record, bool same_boot);

/* Replaces status->limits_in_force: "memory:cgroup1" …, one for each limit that was asked for. */
void limits_in_force_set(Brood__ChildStatus *status, const uint8_t limits[WARDEN_RESOURCES]);
/* Adds the mechanism of the disk limit, once the runner has reported it. */
void limits_in_force_add_disk(Brood__ChildStatus *status);
void limits_in_force_clear(Brood__ChildStatus *status);

#endif
