/* freezer.h — stops and continues all processes of a child, without ever waiting for one.
 *
 * The cgroup freezer holds those in the child's cgroup. Those that have left it, and all of them
 * where containment is weak, get SIGSTOP. Unlike the freezer, a signal can be undone by others,
 * and cannot be sent to a process of another user. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_KERNEL_FREEZER_H
#define BROOD_AGENT_HELPERS_WARDEN_KERNEL_FREEZER_H

#include "agent/helpers/warden/process_table.h"

#define FREEZER_SIGNALLED_MAX 1024

struct freezer {
    int events;     /* cgroup.events, or -1 */
    int timer;      /* for the next look, or -1 */
    long wait_us;   /* before that look */
    unsigned count; /* of `outsiders` */
    struct outsider {
        pid_t pid;
        bool was_stopped;               /* already, so it is not continued */
    } outsiders[FREEZER_SIGNALLED_MAX]; /* the processes outside the cgroup, parents first */
};

enum freezer_progress { FREEZER_PENDING, FREEZER_FROZEN, FREEZER_FAILED };

/* Begins to freeze a live child. On failure, logs why and needs no freezer_close. */
bool freezer_open(struct freezer *freezer, const struct process *process);
/* After FREEZER_PENDING, SOURCE_FREEZER fires with the child's slot when it is time to call this
 * again. The reason for FREEZER_FAILED is logged. */
enum freezer_progress freezer_advance(struct freezer *freezer, const struct process *process);
/* After FREEZER_FROZEN: whether all processes are still held. */
bool freezer_has_held(const struct freezer *freezer, const struct process *process);
/* Thaws them. */
void freezer_close(struct freezer *freezer, const struct process *process);

#endif
