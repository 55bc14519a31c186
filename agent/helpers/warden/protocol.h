/* protocol.h — the messages between an agent and its warden, over a SOCK_SEQPACKET socket pair: one
 * struct per message, in the machine's byte order. Times are CLOCK_BOOTTIME in milliseconds.
 *
 * An upgrade replaces the agent but not the warden, whose children would die with it. So a newer
 * agent must work with an older warden: add kinds at the end, and never change a struct. Unknown
 * and malformed messages are logged and dropped.
 *
 * The agent inherits its socket as WARDEN_SOCKET_FD. Renewals use a second one, WARDEN_LEASE_FD, so
 * that they never queue behind other messages. A process is identified by (name, epoch,
 * incarnation); `slot` is its place in the warden's table, and the agent may leave it 0.
 *
 * A new agent receives HELLO, one CHILD for each entry of the table, READY, the ends that have
 * happened (EXITED and EMPTY, or NOT_STARTED), and then events as they happen. The warden keeps an
 * ended entry until WARDEN_FORGET, a WARDEN_START of the same name, or a full table (oldest
 * first). */
#ifndef BROOD_AGENT_HELPERS_WARDEN_PROTOCOL_H
#define BROOD_AGENT_HELPERS_WARDEN_PROTOCOL_H

#include <stddef.h>
#include <stdint.h>

#define WARDEN_PROTOCOL 5u
#define WARDEN_SOCKET_FD 3
#define WARDEN_LEASE_FD 4    /* in the agent: only for WARDEN_LEASE, _HANGING and _GRANTED */
#define WARDEN_NAME_SIZE 176 /* LIMIT_CHILD_NAME_SIZE and a zero */
#define WARDEN_MESSAGE_SIZE_MAX (96u * 1024)
#define WARDEN_GROUPS_MAX 64
#define WARDEN_CGROUP_SIZE 256
#define WARDEN_NOTE_SIZE 2560
#define WARDEN_LEFTOVER_SIZE 96
#define WARDEN_CHANNEL_FD 3 /* in a child that has a channel: its end of it */
/* The warden writes this to the agent in place of a child that has exited. The number is how many
 * bytes of its channel the child has left unread. */
#define WARDEN_UNREAD_LINE "\n{\"type\":\"unread\",\"id\":%d}\n"
/* In the data directory. The socket has its own directory, which a sandbox can mount. */
#define WARDEN_CHANNEL_DIRECTORY "channel"
#define WARDEN_CHANNEL_SOCKET WARDEN_CHANNEL_DIRECTORY "/node.sock"

/* Before a reload the warden runs the agent's command line with this option added, and without its
 * sockets. The program must change nothing, and exit with the code below if it could take the
 * running agent's place. That is not 0, so that no other program passes by accident. Otherwise it
 * prints the reason. If it checks another command line instead of its own, it first prints those
 * arguments, each terminated by a NUL byte, and the warden starts the new agent with them. */
#define WARDEN_CHECK_ARGUMENTS_MAX 255
#define WARDEN_CHECK_ARGUMENTS_SIZE 8192 /* bytes, at most */
#define WARDEN_CHECK_OPTION "--check"
#define WARDEN_CHECK_PASSED 80
/* A stream socket in the data directory. Each connection requests a reload. The warden responds
 * with WARDEN_RELOAD_DONE or with the reason of the failure, and closes the connection. */
#define WARDEN_RELOAD_SOCKET "reload.sock"
#define WARDEN_RELOAD_DONE "ok"

/* A process's cgroup is <warden_hello.cgroup>/<prefix><name>.<epoch>.<incarnation>. The prefix is
 * empty unless the process ends with the lease. */
#define WARDEN_FENCED_PREFIX "fenced@"

/* The kill margin M: how long before the end of a lease of length T the fence kills. A process does
 * not die more slowly under a longer lease, so M is 750 ms, within the range of T/20 to T/10. */
static inline uint64_t warden_kill_margin_ms(uint64_t lease_ms)
{
    const uint64_t usual_ms = 750;
    if (lease_ms / 10 < usual_ms) return lease_ms / 10;
    return lease_ms / 20 > usual_ms ? lease_ms / 20 : usual_ms;
}

/* The longest time between the fence's stop signal and its kill. */
static inline uint64_t warden_stop_grace_ms(uint64_t lease_ms)
{
    return 2 * warden_kill_margin_ms(lease_ms);
}

enum warden_message_kind {
    /* agent → warden */
    WARDEN_START = 1, /* struct warden_start, then its strings */
    WARDEN_SIGNAL,    /* struct warden_signal: to the main process */
    WARDEN_STOP,      /* struct warden_stop: signal now, kill what is left after a time */
    WARDEN_LEASE,     /* struct warden_lease */
    WARDEN_SHUTDOWN, /* struct warden_header: the agent exits next, with 0 if the leave is complete.
                      * Do not restart it, and exit once no child is left */
    /* warden → agent */
    WARDEN_HELLO,       /* struct warden_hello: the first message after each start of the agent */
    WARDEN_CHILD,       /* struct warden_child + descriptors (SCM_RIGHTS): the read ends of its
                         * stdout and stderr, and, while it lives, our end of its channel when it
                         * has one; none at all when it has ended and all was read */
    WARDEN_READY,       /* struct warden_header: the list is complete, and leftovers of a former
                         * warden are gone */
    WARDEN_STARTED,     /* struct warden_started + descriptors as above: exec has happened */
    WARDEN_NOT_STARTED, /* struct warden_not_started */
    WARDEN_EXITED, /* struct warden_exited: the main process has ended; its remaining processes are
                      being stopped */
    WARDEN_EMPTY,  /* struct warden_exited: no process is left. Always the last message */
    WARDEN_FENCED, /* struct warden_header: the lease has ended (less its margin); the fenced
                      children are being killed */
    /* agent → warden */
    WARDEN_FORGET, /* struct warden_forget: the end of this child has been dealt with */
    /* warden → agent */
    WARDEN_UNKILLABLE, /* struct warden_unkillable: it was killed, or its lease has ended, and it
                        * is stuck in the kernel. EMPTY may still follow */
    WARDEN_NOTIFY,     /* struct warden_notify + the socket of its notifications (SCM_RIGHTS): after
                        * STARTED, or after READY for children older than this agent */
    /* agent → warden */
    WARDEN_SERVING, /* struct warden_header: the agent has all that it needs. A service manager
                     * is notified by the warden, its main process */
    /* warden → agent */
    WARDEN_PING, /* struct warden_header: no response; the warden watches whether it is read */
    WARDEN_LOST, /* struct warden_lost: unread output of this child was discarded */
    /* agent → warden */
    WARDEN_HANGING, /* struct warden_header: the agent's main loop hangs: kill and restart it */
    WARDEN_START_RUNNER,   /* as WARDEN_START, and a uint32_t behind the strings: the milliseconds
                              that the runner has for cleaning up after RUNNER_KILL */
    WARDEN_RUNNER_REQUEST, /* struct warden_runner_request */
    WARDEN_LEAVING, /* struct warden_header: repeated during a leave; the agent has not hung */
    /* warden → agent */
    WARDEN_WATCHDOG, /* struct warden_watchdog: after HELLO, and whenever it changes */
    /* agent → warden */
    WARDEN_GRANTED, /* struct warden_header: the agent has registered, and a leader has granted the
                       preceding WARDEN_LEASE. Once in each session */
    /* warden → agent */
    WARDEN_CONNECTED, /* struct warden_notify + the child's connection to WARDEN_CHANNEL_SOCKET and
                         the child's end of its original channel. Ordered like WARDEN_NOTIFY */
    /* agent → warden */
    WARDEN_START_JOB, /* as WARDEN_START, but subprocesses get time to finish: see warden_rest_ms */
    /* warden → agent */
    WARDEN_CONTROLLERS, /* struct warden_controllers: directly after HELLO */
    /* agent → warden */
    WARDEN_FREEZE, /* struct warden_freeze: see freezes.h. The response is WARDEN_FROZEN */
    WARDEN_THAW,   /* struct warden_freeze: after a successful WARDEN_FROZEN */
    /* warden → agent */
    WARDEN_FROZEN, /* struct warden_freeze: all its processes are held, or the freeze has ended */
    WARDEN_THAWED, /* struct warden_freeze: the result tells whether they were held throughout */
};

/* A runner (agent/helpers/runner/) stands between the warden and a program. Instead of the
 * program's signals it gets these requests: signal SIGRTMIN + request, with a value (sigqueue). */
enum runner_request {
    RUNNER_SIGNAL,    /* send the signal `value` */
    RUNNER_READY,     /* the program has passed its readiness check */
    RUNNER_RELOAD,    /* run the reload commands, once for each `value` */
    RUNNER_STOP,      /* with the signal `value` */
    RUNNER_LAST_CALL, /* stop waiting for the stop hooks, and send that signal */
    RUNNER_KILL,      /* the stop timeout has expired */
    RUNNER_REQUESTS
};

/* The resources that can be limited. */
enum warden_resource { WARDEN_MEMORY, WARDEN_CPU, WARDEN_PIDS, WARDEN_RESOURCES };
/* The name of a resource, which is also that of its cgroup controller. */
static inline const char *warden_resource_name(enum warden_resource resource)
{
    static const char *const names[WARDEN_RESOURCES] = {
        [WARDEN_MEMORY] = "memory", [WARDEN_CPU] = "cpu", [WARDEN_PIDS] = "pids"};
    return names[resource];
}

/* The mechanism that enforces a limit. */
enum warden_force {
    WARDEN_UNLIMITED, /* none was requested */
    WARDEN_CGROUP2,   /* by a controller of its cgroup */
    WARDEN_CGROUP1,   /* by a cgroup in that controller's own hierarchy */
    WARDEN_NO_FORCE,  /* not enforced on this machine */
};
/* The oom_score_adj of a key's processes. Keys reserve no memory, so when a node runs out, the
 * kernel should choose among them, and not among the children that have reserved theirs. */
#define WARDEN_KEY_OOM_SCORE 500
/* Whether the kernel killed a process of the child because there was no memory. */
enum warden_oom {
    WARDEN_OOM_NONE,
    WARDEN_OOM_LIMIT,   /* its own limit was reached */
    WARDEN_OOM_MACHINE, /* the machine, or a parent cgroup, ran out of memory */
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

/* Set in the incarnation of a runner that cleans up after that start. It has the child's name, so
 * the two never live at the same time. It needs no lease, and may start while the node leaves. */
#define WARDEN_CLEANUP 0x80000000u

static inline bool warden_is_cleanup(const struct warden_identity *identity)
{
    return (identity->incarnation & WARDEN_CLEANUP) != 0;
}

/* What happens to a process when the lease ends. */
enum warden_fence {
    WARDEN_FENCE_NEVER,
    WARDEN_FENCE_ALWAYS,
    WARDEN_FENCE_UNLESS_SUSPENDED, /* see warden_lease.fence_suspended */
};

/* Followed by `argument_count` + `variable_count` zero-terminated strings, then the working
 * directory ("" for "/"). The response is STARTED or NOT_STARTED, unless this identity is already
 * live. */
struct warden_start {
    struct warden_header header;
    struct warden_identity identity;
    uint32_t argument_count, variable_count;
    uint32_t set_user; /* 1: become uid, gid and groups */
    uint32_t uid, gid, group_count;
    uint32_t groups[WARDEN_GROUPS_MAX];
    uint32_t umask;
    uint32_t ends_with_lease; /* enum warden_fence */
    int64_t shutdown_ms;      /* -1: forever (a fence still kills) */
    int32_t stop_signal;
    uint32_t has_nofile; /* 0: at most 1024, the usual limit */
    uint64_t nofile;
    uint64_t limits[WARDEN_RESOURCES]; /* bytes, thousandths of a processor, processes; 0: none */
    uint32_t notify;  /* 1: bind a socket to the path in its variable NOTIFY_SOCKET */
    uint32_t channel; /* 1: it gets a stream socket as descriptor WARDEN_CHANNEL_FD */
};

struct warden_signal {
    struct warden_header header;
    struct warden_identity identity;
    int32_t signal;
    uint32_t reserved; /* explicit padding, 0 */
};

struct warden_runner_request {
    struct warden_header header;
    struct warden_identity identity;
    uint32_t request; /* RUNNER_READY or RUNNER_RELOAD */
    int32_t value;
};

/* The signal goes to the main process first. The others get it when that has ended.
 * A second stop may shorten `kill_after_ms`, but does not repeat the same signal:
 * many programs take that as a request to exit at once. */
struct warden_stop {
    struct warden_header header;
    struct warden_identity identity;
    int32_t signal;  /* 0: kill the whole cgroup at once */
    uint32_t extend; /* 1: no signal; what is being stopped has at least kill_after_ms from now */
    int64_t kill_after_ms; /* -1: never */
};

/* Replaces the lease, even by a shorter one. On the main socket it counts only until the first one
 * arrives on WARDEN_LEASE_FD. */
struct warden_lease {
    struct warden_header header;
    uint64_t end_ms;   /* absolute; 0: there is no lease */
    uint64_t lease_ms; /* T, for the margins */
    /* 1: WARDEN_FENCE_UNLESS_SUSPENDED processes outlive this lease, but still need it to start. */
    uint32_t fence_suspended;
    /* Not read by the warden, which only returns it in WARDEN_HELLO: a packed LeaseNote. */
    uint32_t note_size;
    uint8_t note[WARDEN_NOTE_SIZE];
};

struct warden_forget {
    struct warden_header header;
    struct warden_identity identity;
};

#define WARDEN_FREEZES_MAX 32 /* at one time, each of another child */

enum warden_freeze_result {
    WARDEN_FREEZE_OK,
    WARDEN_FREEZE_INTERRUPTED, /* by a start, a signal or an exit */
    WARDEN_FREEZE_EXPIRED,     /* after LIMIT_FREEZE_MS */
    WARDEN_FREEZE_STUCK,       /* a process did not stop in time */
    WARDEN_FREEZE_FAILED,      /* the warden has logged why */
};

struct warden_freeze {
    struct warden_header header;
    char name[WARDEN_NAME_SIZE];
    uint32_t result;   /* enum warden_freeze_result; 0 in a request */
    uint32_t reserved; /* explicit padding, 0 */
};

struct warden_unkillable {
    struct warden_header header;
    struct warden_identity identity;
};

/* The warden keeps the socket open, so notifications queue up in it while the agent is down. */
struct warden_notify {
    struct warden_header header;
    struct warden_identity identity;
};

struct warden_lost {
    struct warden_header header;
    struct warden_identity identity;
    uint64_t bytes; /* discarded since the last such message */
};

struct warden_watchdog {
    struct warden_header header;
    uint32_t is_open;   /* 0: there is no --watchdog, or a leave has closed it */
    uint32_t starved;   /* 1: it is not fed, because a process has outlived the lease */
    uint32_t timeout_s; /* 0: the file is not a watchdog device */
};

struct warden_hello {
    struct warden_header header;
    uint32_t protocol;
    uint32_t weak;                   /* 1: no cgroups, containment is weak */
    struct warden_lease lease;       /* the last one received; all zero if there was none */
    uint32_t child_count;            /* how many WARDEN_CHILD follow */
    uint32_t agent_starts;           /* how often an agent was started before this one */
    char cgroup[WARDEN_CGROUP_SIZE]; /* where the children's cgroups are made; "" when weak */
};

struct warden_controllers {
    struct warden_header header;
    uint8_t limits[WARDEN_RESOURCES + 1]; /* the enum warden_force that a limit would get */
};

struct warden_child {
    struct warden_header header;
    struct warden_identity identity;
    int32_t pid;        /* of the main process, also when it has ended */
    uint32_t exec_done; /* 0: exec has not happened: STARTED or NOT_STARTED follows after READY */
    uint32_t stopping;
    uint32_t ended; /* 1: the main process has exited; EXITED and EMPTY follow after READY */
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
    WARDEN_STEP_NOTIFY, /* the socket of its notifications */
    WARDEN_STEP_LEASE,  /* the lease has expired, or is about to */
};
/* No process is left, and no WARDEN_EMPTY follows. */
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
    uint32_t stopped; /* 1: a WARDEN_STOP had been received */
    uint64_t ended_ms;
    uint16_t oom;       /* enum warden_oom, of any process of it */
    uint16_t oom_kills; /* how many processes that were; wraps around */
    uint32_t late;    /* 1: it did not exit within `limit_ms` of the stop signal, and was killed */
    int64_t limit_ms; /* including later changes of the limit */
    int32_t sent_signal;     /* the stop signal that was sent, or 0 */
    uint32_t leftover_count; /* how many processes lived when the main one had ended */
    char leftover_names[WARDEN_LEFTOVER_SIZE]; /* their names; if late, of those killed */
};

/* Processes left by a crash delay the restart, so they get little time. Of sixty idle daemons of
 * Debian 12, all but four stopped within this. */
#define REST_AFTER_CRASH_MS 2000
/* For processes left by a clean exit, if shutdown_ms is unlimited. */
#define REST_MAX_MS 30000

/* The stop timeout for the processes that remain after the main process has exited on its own.
 * Those of a job first get the same time to finish without a signal. */
static inline int64_t warden_rest_ms(int64_t shutdown_ms, int code)
{
    if (code != 0 && (shutdown_ms < 0 || shutdown_ms > REST_AFTER_CRASH_MS))
        return REST_AFTER_CRASH_MS;
    return shutdown_ms < 0 ? REST_MAX_MS : shutdown_ms;
}

#endif
