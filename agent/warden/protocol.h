/* protocol.h — the messages between an agent and its warden, over a SOCK_SEQPACKET socket pair:
 * one struct a message, in the machine's byte order.
 *
 * An upgrade replaces the agent, not the warden, whose children would end with it. So a newer agent
 * speaks with an older warden: kinds are added at the end, and no struct changes. A kind that the
 * other end does not know is dropped.
 *
 * The warden makes the socket pair, and gives the agent its end as descriptor WARDEN_SOCKET_FD at
 * each start of the agent. A second one, WARDEN_LEASE_FD, is for whoever renews the lease: nothing
 * that is said on the first, nor that is not read there, stands before that. Times are
 * CLOCK_BOOTTIME in milliseconds. A child is known by (name, epoch, incarnation); `slot` is the
 * warden's own number for it, and comes with every message about it (a hint for quick look-up: the
 * agent may leave it 0).
 *
 * What a new agent hears: HELLO, then one CHILD for each child that the warden remembers, then
 * READY, then the news of those children that have ended (EXITED and EMPTY, or NOT_STARTED), then
 * news as it happens. The warden remembers a child beyond its end, so that an agent that was down
 * learns what became of it, until WARDEN_FORGET, or a WARDEN_START of the same name, or until its
 * table is full and the place is needed (oldest end first).
 *
 * A message that is malformed is dropped with a line in the warden's log. */
#ifndef BROOD_AGENT_WARDEN_PROTOCOL_H
#define BROOD_AGENT_WARDEN_PROTOCOL_H

#include <stddef.h>
#include <stdint.h>

#define WARDEN_PROTOCOL 1u
#define WARDEN_SOCKET_FD 3
#define WARDEN_LEASE_FD 4 /* in the agent: for WARDEN_LEASE and WARDEN_HANGING alone */
#define WARDEN_NAME_SIZE 64
#define WARDEN_MESSAGE_SIZE_MAX (96u * 1024)
#define WARDEN_GROUPS_MAX 64
#define WARDEN_CGROUP_SIZE 256
#define WARDEN_LEFT_SIZE 96
#define WARDEN_CHANNEL_FD 3 /* in a child that has a channel: its end of it */

enum warden_message_kind {
    /* agent → warden */
    WARDEN_START = 1, /* struct warden_start, then its strings */
    WARDEN_SIGNAL,    /* struct warden_signal: to the main process */
    WARDEN_STOP,      /* struct warden_stop: signal now, kill what is left after a time */
    WARDEN_LEASE,     /* struct warden_lease */
    WARDEN_SHUTDOWN,  /* struct warden_header: the agent is leaving; exit once no child is left,
                       * without restarting the agent */
    /* warden → agent */
    WARDEN_HELLO,       /* struct warden_hello: the first message after each start of the agent */
    WARDEN_CHILD,       /* struct warden_child + descriptors (SCM_RIGHTS): the read ends of its
                         * stdout and stderr, and, while it lives, our end of its channel when it
                         * has one; none at all when it has ended and all was read */
    WARDEN_READY,       /* struct warden_header: the list is complete, and leftovers of a former
                         * warden are gone */
    WARDEN_STARTED,     /* struct warden_started + descriptors as above: exec has happened */
    WARDEN_NOT_STARTED, /* struct warden_not_started */
    WARDEN_EXITED,      /* struct warden_exited: the main process has ended; what it has left is
                         * asked to end as well */
    WARDEN_EMPTY,  /* struct warden_exited: nothing of it lives any more. Always the last one */
    WARDEN_FENCED, /* struct warden_header: the lease has ended (less its margin); what may not
                    * outlive it is being killed */
    /* agent → warden */
    WARDEN_FORGET, /* struct warden_forget: the end of this child has been dealt with */
    /* warden → agent */
    WARDEN_UNKILLABLE, /* struct warden_unkillable: it was killed, or its lease has ended, and it
                        * lives on: stuck in the kernel. EMPTY may follow still */
    WARDEN_NOTIFY, /* struct warden_notify + the socket of its notices (SCM_RIGHTS): after STARTED,
                    * and after READY for those that were there before this agent */
    /* agent → warden */
    WARDEN_SERVING, /* struct warden_header: the agent has all that it needs. A service manager
                     * hears of it from the warden, its main process */
    /* warden → agent */
    WARDEN_PING, /* struct warden_header: no answer; that it is read shows that somebody reads */
    WARDEN_LOST, /* struct warden_lost: nobody read the output of this child, and it was full */
    /* agent → warden */
    WARDEN_HANGING, /* struct warden_header: the agent's main loop does not come round any more:
                     * kill it, and start another one */
};

/* What a child may use up. */
enum warden_resource { WARDEN_MEMORY, WARDEN_CPU, WARDEN_PIDS, WARDEN_RESOURCES };
/* By what a limit is in force. */
enum warden_force {
    WARDEN_UNLIMITED, /* none was asked for */
    WARDEN_CGROUP2,   /* by a controller of its cgroup */
    WARDEN_CGROUP1,   /* by a cgroup in that controller's own hierarchy */
    WARDEN_RLIMIT,    /* memory: of the addresses of each process; pids: of all of its user's */
    WARDEN_NO_FORCE,  /* this machine has nothing for it */
};
/* Whether the kernel killed a process of the child because there was no memory. */
enum warden_oom {
    WARDEN_OOM_NONE,
    WARDEN_OOM_LIMIT,   /* its own limit was reached */
    WARDEN_OOM_MACHINE, /* it was not: the machine, or a cgroup above it, had none left */
};

struct warden_header {
    uint32_t kind;
    uint32_t size; /* of the whole message */
};

static inline struct warden_header warden_header(enum warden_message_kind kind, size_t size)
{
    return (struct warden_header){.kind = kind, .size = (uint32_t)size};
}

struct warden_identity {
    char name[WARDEN_NAME_SIZE];
    uint64_t epoch;
    uint32_t incarnation;
    uint32_t slot; /* 0 from the agent in WARDEN_START */
};

/* Followed by `argument_count` + `variable_count` zero-terminated strings, then the working
 * directory ("" for "/"). Answered by STARTED or NOT_STARTED; only a child that lives already
 * under this very identity has no other answer than its own news. */
struct warden_start {
    struct warden_header header;
    struct warden_identity identity;
    uint32_t argument_count, variable_count;
    uint32_t set_user; /* 1: become uid, gid and groups */
    uint32_t uid, gid, group_count;
    uint32_t groups[WARDEN_GROUPS_MAX];
    uint32_t umask;
    uint32_t ends_with_lease; /* 1: dies when the lease ends */
    int64_t shutdown_ms;      /* -1: for ever (a fence still kills) */
    int32_t stop_signal;
    uint32_t has_nofile; /* 0: at most 1024, the usual limit */
    uint64_t nofile;
    uint64_t limits[WARDEN_RESOURCES]; /* bytes, thousandths of a processor, processes; 0: none */
    uint32_t notify;  /* 1: make the abstract socket that its variable NOTIFY_SOCKET names ("@…") */
    uint32_t channel; /* 1: it gets a stream socket as descriptor WARDEN_CHANNEL_FD */
};

struct warden_signal {
    struct warden_header header;
    struct warden_identity identity;
    int32_t signal;
    uint32_t reserved; /* 0: no byte of a message is left to chance */
};

/* The signal goes to the main process, which knows best how to end the others; to those once it has
 * ended, or when they would soon be killed without having been asked. All have `kill_after_ms`. A
 * second stop may shorten that time; the signal is sent again only when it is another one, since
 * many programs take the same one twice as an order to end at once. */
struct warden_stop {
    struct warden_header header;
    struct warden_identity identity;
    int32_t signal;  /* 0: kill the whole cgroup at once */
    uint32_t extend; /* 1: no signal; what is being stopped has at least kill_after_ms from now */
    int64_t kill_after_ms; /* -1: never */
};

/* Moves the end of the lease, only forwards (an earlier one is ignored), and never further than
 * `lease_ms` from now. */
struct warden_lease {
    struct warden_header header;
    uint64_t end_ms;   /* absolute; one before the last changes nothing */
    uint64_t lease_ms; /* T, for the margins */
};

struct warden_forget {
    struct warden_header header;
    struct warden_identity identity;
};

struct warden_unkillable {
    struct warden_header header;
    struct warden_identity identity;
};

/* The warden holds the socket as long as the process lives, so that what is said while no agent is
 * there waits in it. */
struct warden_notify {
    struct warden_header header;
    struct warden_identity identity;
};

struct warden_lost {
    struct warden_header header;
    struct warden_identity identity;
    uint64_t bytes; /* thrown away since this was said last */
};

struct warden_hello {
    struct warden_header header;
    uint32_t protocol;
    uint32_t weak; /* 1: no cgroups, containment is weak */
    uint64_t lease_end_ms;
    uint32_t child_count;            /* how many WARDEN_CHILD follow */
    uint32_t agent_starts;           /* how often an agent was started before this one */
    char cgroup[WARDEN_CGROUP_SIZE]; /* where the children's cgroups are made; "" when weak */
};

struct warden_child {
    struct warden_header header;
    struct warden_identity identity;
    int32_t pid;        /* of the main process, also when it has ended */
    uint32_t exec_done; /* 0: exec has not happened: STARTED or NOT_STARTED follows after READY */
    uint32_t stopping;
    uint32_t ended; /* 1: its main process lives no more: EXITED and EMPTY follow after READY */
    uint64_t started_ms;
    uint8_t limits[WARDEN_RESOURCES + 1]; /* enum warden_force; the last one is 0 */
    uint32_t reserved;
};

struct warden_started {
    struct warden_header header;
    struct warden_identity identity;
    int32_t pid;
    uint8_t limits[WARDEN_RESOURCES + 1]; /* as above */
    uint64_t started_ms;
};

enum warden_step {
    WARDEN_STEP_CGROUP = 1,
    WARDEN_STEP_CLONE, /* also: no descriptors left */
    WARDEN_STEP_USER,
    WARDEN_STEP_DIRECTORY,
    WARDEN_STEP_LIMITS,
    WARDEN_STEP_EXEC,
    WARDEN_STEP_TABLE,  /* ENOSPC: full; EEXIST: another one of that name lives; ESHUTDOWN: leaving
                         */
    WARDEN_STEP_NOTIFY, /* the socket of its notices */
    WARDEN_STEP_LEASE,  /* the lease is over, or about to end */
};
/* Nothing of it lives; no WARDEN_EMPTY follows. */
struct warden_not_started {
    struct warden_header header;
    struct warden_identity identity;
    uint32_t step;
    int32_t error; /* errno */
};

struct warden_exited {
    struct warden_header header;
    struct warden_identity identity;
    int32_t code;     /* of exit(), or -1 */
    int32_t signal;   /* that ended it, or 0 */
    uint32_t fenced;  /* 1: stopped or killed because the lease ended */
    uint32_t stopped; /* 1: a WARDEN_STOP had been asked for */
    uint64_t ended_ms;
    uint32_t oom;  /* enum warden_oom, of any process of it */
    uint32_t late; /* 1: it did not end within `limit_ms` after it was asked to, and was killed */
    int64_t limit_ms; /* … at first or by what was said since */
    int32_t asked;    /* the signal by which it was asked, or what it had left; 0: it was not */
    uint32_t left;    /* how many processes lived when the main one had ended */
    char left_names[WARDEN_LEFT_SIZE]; /* who they are; when late: those that were killed */
};

#endif
