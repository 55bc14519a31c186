/* supervisor_child.h — what the supervisor knows of one child, and how it is shown; inside of
 * supervisor.c. Pure. */
#ifndef BROOD_AGENT_DECIDE_SUPERVISOR_CHILD_H
#define BROOD_AGENT_DECIDE_SUPERVISOR_CHILD_H

#include "agent/decide/restart_policy.h"
#include "agent/decide/start_failure.h"
#include "agent/decide/supervisor_life.h"
#include "agent/warden/protocol.h"
#include "model/brood.pb-c.h"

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
    bool unkillable;  /* the process that lives was killed, and does not end */
    bool unrecorded;  /* found alive without a record: its epoch is not over for that */
    bool unwanted;    /* the control plane has disowned it, and waits for its death */
    bool had_been_up; /* recalled from a life on this boot */
    bool had_ended;   /* recalled from between two starts: nothing of it lived any more */
    uint64_t started_ms, ended_ms, retry_ms;
    uint64_t deadline_ms;
    uint64_t signal_seen;   /* signal_index up to which signals were delivered, or came too early */
    uint64_t handoff_asked; /* Assignment.handoff that was asked, or answered for it */
    uint64_t handoff_given; /* which state its process was given, or is being given */
    bool conflict;          /* another has taken its place: it is asked for its state, and goes */
    struct restart_history history;
    bool watched;                        /* its spec had something to be checked */
    uint64_t passed_ms;                  /* since when its process is found ready; 0: it is not */
    Brood__ChildStatus__Failure failing; /* the check that its process has failed; NONE */
    char *failing_why;
    Brood__ChildStatus__Failure failure; /* of the last end */
    char *why;                           /* the last end in plain words; NULL: there was none */
    char *left; /* what lives still of a process whose main one has ended; NULL: nothing */
    char name[];
};

struct child *child_new(const char *name);
void child_free(struct child *child);

/* Begins a new epoch with no past. Takes `assignment` over. */
void child_take_assignment(struct child *child, Brood__Assignment *assignment,
                           uint32_t incarnation);
Brood__Assignment *assignment_copy(const Brood__Assignment *assignment);
bool assignment_is_temporary(const Brood__Assignment *assignment);
/* Has the control plane set a time limit for the stop? */
bool assignment_limits_stop(const Brood__Assignment *assignment);
/* The shorter of that limit and the spec's shutdown_ms; -1: none. */
int64_t assignment_stop_ms(const Brood__Assignment *assignment);
/* Has one whose place another has taken answered, or ended? (supervisor_handoff.c) */
bool child_has_told_conflict(const struct child *child);
/* Of an epoch that is over. (supervisor_handoff.c) */
void child_forget_handoff(struct child *child);
bool child_wants_up(const struct child *child);

/* How it ended, for `why`, last_exit and `failure`. */
void child_note_exit(struct child *child, const struct child_exit *exit, uint64_t wall_ms);
/* … and that this end, just noted, was no failure. */
void child_note_good_end(struct child *child);
/* Its main process has ended, and others of it live. */
void child_note_left(struct child *child, const struct child_exit *exit);
void child_note_failure(struct child *child, const struct start_failure *failure);
/* It is to be stopped for a failed check. */
void child_note_failing(struct child *child, Brood__ChildStatus__Failure failing, const char *why);
/* … and has ended: that is why, whatever its exit was. */
void child_note_failed_check(struct child *child);
/* "" and NULL: it says nothing (any more). */
void child_set_text(struct child *child, const char *text);
/* Is it ready only when a check says so? */
bool child_checks_readiness(const struct child *child);
/* … or its health looked at? */
bool child_is_checked(const struct child *child);
void child_note_limit(struct child *child, const struct restart_decision *decision);
void child_set_why(struct child *child, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Copies. */
void child_set_ports(struct child *child, Brood__PortEntry *const *ports, size_t count);
/* A new process: the next incarnation. */
void child_begin(struct child *child, uint64_t now_ms);
/* There was none: its incarnation was given to nobody. A number that was told to the control plane
 * but is in no record would make a successor's numbers look old to it. */
void child_give_back(struct child *child);
/* Brings the status into line with the state that the child has just entered. */
void child_show(struct child *child, uint64_t now_ms, uint64_t wall_ms);

uint8_t *child_pack_record(const struct child *child, size_t *size);
/* NULL when the record makes no sense. */
struct child *child_from_record(const Brood__AgentRecord *record, bool same_boot);

/* Replaces status->limits_in_force: "memory:cgroup1" …, one for each limit that was asked for. */
void limits_in_force_set(Brood__ChildStatus *status, const uint8_t limits[WARDEN_RESOURCES]);
void limits_in_force_clear(Brood__ChildStatus *status);

#endif
