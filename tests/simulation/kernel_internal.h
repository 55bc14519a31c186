/* kernel_internal.h — declarations shared by kernel*.c, the parts of the simulated kernel. */
#ifndef BROOD_SIMULATION_KERNEL_INTERNAL_H
#define BROOD_SIMULATION_KERNEL_INTERNAL_H

#include "tests/simulation/kernel.h"
#include <string.h>

struct cgroup {
    struct kernel *kernel;
    struct warden_identity identity;
    GPtrArray *tasks; /* live tasks (struct task *) */
    int watch;        /* descriptor of cgroup.events, or -1 */
    uint32_t slot;    /* the slot to notify */
    bool killed;
    enum warden_fence fence;
};

enum descriptor_kind { DESCRIPTOR_PIPE, DESCRIPTOR_CGROUP, DESCRIPTOR_WATCH };
struct descriptor {
    enum descriptor_kind kind;
    struct cgroup *cgroup;
    uint32_t slot;
    bool listened, ended; /* the other end of the pipe is closed */
    struct {
        uint32_t step;
        int32_t error;
    } start_error; /* of a start that failed; step 0: none */
};

struct kernel {
    unsigned number;
    struct machine *machine;
    struct process *warden, *agent;
    GPtrArray *cgroups;      /* struct cgroup * */
    GHashTable *descriptors; /* number → struct descriptor */
    int next_descriptor, next_pid;
    unsigned wardens; /* that have begun */
    unsigned boots;   /* events for tasks of an earlier boot are dropped */
    moment wake_at;
    unsigned wakes;
    GQueue to_warden;  /* GBytes */
    GQueue leases;     /* struct warden_lease *, to the warden */
    unsigned messages; /* the generation of both queues */
    void (*on_message)(void *data, const void *message, size_t size);
    void *on_message_data;
    moment lease_due;                 /* the next check of the lease's expiry */
    moment late_fence_due;            /* not before this, after a shorter lease was read too late */
    uint64_t guard_ms;                /* when the guardian kills what is fenced */
    moment guard_due;                 /* the next check of guard_ms */
    bool starting_missing;            /* the program being started does not exist */
    bool guard_suspended;             /* the guardian spares suspendable processes */
    enum warden_fence starting_fence; /* of the child being started */
    void *library;
    const struct warden_core *core;
};

/* kernel_tasks.c */
struct task *kernel_find_task(const struct kernel *kernel, int pid);
struct cgroup *kernel_find_cgroup(const struct kernel *kernel,
                                  const struct warden_identity *identity);
/* Creates a main process in the cgroup of that descriptor, and returns its pid. `outcome` is the
 * pipe that reports whether its program could be executed. */
int kernel_clone(void *kernel, int cgroup, int outcome);
int kernel_signal(void *kernel, int pid, int number);
void kernel_kill_soon(struct kernel *kernel, struct task *task); /* it dies shortly afterwards */
void kernel_kill_cgroup(struct kernel *kernel, struct cgroup *cgroup);
/* The lease has ended: some of the children that outlive it crash within the next seconds. */
void kernel_crash_unfenced(struct kernel *kernel);
void kernel_cgroup_free(void *cgroup);
struct descriptor *kernel_descriptor(const struct kernel *kernel, int number);

/* kernel_messages.c: of struct warden_kernel */
void kernel_send(void *kernel, const void *message, size_t size);
ssize_t kernel_receive(void *kernel, void *buffer, size_t size);

#endif
