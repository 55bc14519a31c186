/* process_table.h — the warden's processes, one entry for each child: a fixed table in static
 * memory, of which only the touched pages are resident. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_PROCESS_TABLE_H
#define BROOD_AGENT_HELPERS_WARDEN_PROCESS_TABLE_H

#include "agent/helpers/warden/protocol.h"
#include "lib/model/limits.h"
#include <sys/types.h>

enum process_state {
    PROCESS_FREE,     /* the place is free */
    PROCESS_STARTING, /* cloned; whether exec happens is not known yet */
    PROCESS_RUNNING,
    PROCESS_EXITED, /* its main process is gone, but others may be left */
    PROCESS_ENDED,  /* all processes have exited; kept for the agent */
};

/* Messages not yet sent to the agent: bits of `process.unsent`. */
enum process_message {
    UNSENT_CHILD = 1,
    UNSENT_STARTED = 2,
    UNSENT_NOT_STARTED = 4,
    UNSENT_EXITED = 8,
    UNSENT_EMPTY = 16,
    UNSENT_UNKILLABLE = 32,
    UNSENT_NOTIFY = 64,
    UNSENT_LOST = 128,
    UNSENT_CONNECTED = 256,
};

#define NEVER_MS UINT64_MAX

/* All zero while a process runs undisturbed. It is kept apart so that it is not resident then. */
struct process_end {
    uint64_t lost; /* bytes of output discarded and not yet reported */
    uint64_t stop_ms;
    uint64_t kill_ms;   /* once `sent_signal`: when the stop turns into a kill, or NEVER_MS */
    uint64_t killed_ms; /* when the kill was first sent */
    uint64_t ended_ms;
    int32_t failed_error;
    /* The rest is as in struct warden_exited. */
    int32_t sent_signal, code, signal;
    uint32_t leftover_count;
    bool late;
    uint8_t oom;
    uint16_t oom_kills;
    char leftover_names[WARDEN_LEFTOVER_SIZE];
};

struct process {
    struct warden_identity identity; /* its slot is set */
    pid_t pid;                       /* of the main process; not valid for signals once EXITED */
    int output[2];                   /* read ends: stdout, stderr. -1: none, as for the next six */
    int notify;                      /* its sd_notify socket */
    int channel;                     /* our end, until its main process has ended */
    int channel_peer;                /* the child's end, from which unread lines can be recovered */
    int connection;                  /* accepted at the socket path; it supersedes `channel` */
    int outcome;                     /* read end: struct spawn_outcome, or EOF on exec */
    int events;                      /* cgroup.events, while waiting for the cgroup to empty */
    uint8_t given[4];         /* the child's pipe ends, until it has unshared descriptors; or 0 */
    uint16_t unsent;          /* enum process_message */
    uint8_t state;            /* enum process_state */
    bool ends_with_lease : 1; /* its policy */
    bool suspendable : 1;     /* that policy does not apply while the fence is suspended */
    bool fenced : 1;          /* it was stopped or killed because the lease ended */
    bool outlived_lease : 1;  /* it should have ended with a lease, and lived at its end */
    bool stopping : 1, exec_done : 1, kill_sent : 1, unkillable : 1;
    bool is_runner : 1; /* its main process is a runner */
    bool is_job : 1;    /* see WARDEN_START_JOB */
    bool had_channel : 1;
    bool last_call_sent : 1;          /* its runner got RUNNER_LAST_CALL */
    bool cgroup_emptied : 1;          /* only escaped processes can be left */
    uint8_t failed_step;              /* enum warden_step, or 0 */
    uint8_t limits[WARDEN_RESOURCES]; /* enum warden_force */
    uint8_t stop_signal;
    uint16_t next_by_name, next_by_pid; /* slots, or 0 */
    uint32_t cleanup_ms;                /* see WARDEN_START_RUNNER */
    uint64_t started_ms;
    int64_t shutdown_ms;
    struct process_end *end; /* never NULL in the table */
};

/* Cloned, and not yet proved dead. */
static inline bool process_is_live(const struct process *process)
{
    return process->state != PROCESS_FREE && process->state != PROCESS_ENDED;
}

/* A new entry in state PROCESS_FREE; the name must not be in the table. If the table is full, calls
 * `evict` on the entry that ended first and reuses it. NULL if all entries are live. */
struct process *table_insert(const struct warden_identity *identity,
                             void (*evict)(struct process *process));
/* Frees the slot. */
void table_remove(struct process *process);
/* For table_find_pid, until table_unset_pid. */
void table_set_pid(struct process *process, pid_t pid);
void table_unset_pid(struct process *process);

/* NULL when there is none. At most one child of a name is in the table. */
struct process *table_find_name(const char *name);
struct process *table_find(const struct warden_identity *identity);
struct process *table_find_pid(pid_t pid);
struct process *table_find_slot(uint32_t slot);

/* The entry after `process` (NULL: the first) in slot order, or NULL. */
struct process *table_next(const struct process *process);
/* A loop over all entries. Its body may remove the current one. */
#define TABLE_EACH(each)                                                                           \
    for (struct process *each = table_next(NULL); each != NULL; each = table_next(each))
unsigned table_count(void);

/* Whether a fork gets a copy of the table. Without one it must not touch the table, and costs the
 * same with any number of children. */
void table_set_inherited(bool inherited);

#endif
