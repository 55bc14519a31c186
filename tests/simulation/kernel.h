/* kernel.h — the kernel of a simulated machine, as its warden sees it: cgroups, and processes
 * that exit, handle or ignore signals, fork, and outlive their parents. */
#ifndef BROOD_SIMULATION_KERNEL_H
#define BROOD_SIMULATION_KERNEL_H

#include "tests/simulation/warden_kernel.h"
#include "tests/simulation/world.h"

/* A process that may be alive, as checks.c sees it. */
struct task {
    char name[WARDEN_NAME_SIZE];
    uint64_t epoch;
    uint32_t incarnation;
    int pid;
    bool main;     /* false if forked by the main process */
    bool executed; /* it has executed its program */
    bool ended, dying;
    enum warden_fence fence;
    unsigned node;
    struct cgroup *cgroup;
};

struct kernel;
/* For the machine of node `number`; events are delivered to its warden's process. */
struct kernel *kernel_new(unsigned number, struct machine *machine, struct process *warden,
                          struct process *agent);
void kernel_free(struct kernel *kernel);

/* Loads a fresh copy of the warden's code. */
const struct warden_core *kernel_load_warden(struct kernel *kernel);
/* The warden's process has died: its children get the death signal, its guardian kills the rest. */
void kernel_warden_died(struct kernel *kernel);
/* All processes end at once, without any notification. */
void kernel_power_off(struct kernel *kernel);
/* Kills the processes left by a previous warden. Returns true once none remains. */
bool kernel_clear(struct kernel *kernel);

/* The messages between agent and warden: FIFO. */
void kernel_send_to_warden(struct kernel *kernel, const void *message, size_t size);
unsigned kernel_unread_by_warden(const struct kernel *kernel);
/* The same for the lease socket, which may overtake the other. Returns false if it is full. */
bool kernel_send_lease(struct kernel *kernel, const struct warden_lease *lease);
unsigned kernel_unread_leases(const struct kernel *kernel);
/* Makes the warden read all pending messages. Called as the warden. */
void kernel_deliver_leases(struct kernel *kernel);
/* When the warden's lease expires; 0 if it has no lease or is dead. */
uint64_t kernel_lease_end_ms(const struct kernel *kernel);
void kernel_on_agent_message(struct kernel *kernel,
                             void (*on_message)(void *data, const void *message, size_t size),
                             void *data);
/* One end was closed: messages in flight to it are lost. */
void kernel_forget_messages(struct kernel *kernel);

/* Makes the child's main process exit with code 1, leaving no other process. */
void kernel_crash(struct kernel *kernel, const char *name);
/* From now on, no process exits by itself. */
void kernel_stop_crashes(bool crashes_stopped);

#endif
