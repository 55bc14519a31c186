/* warden_kernel.h — the kernel interface for the warden's source files, which run unchanged in the
 * simulation. It is included first in each of them (see local.mk), and redirects their system calls
 * to `warden_kernel`.
 *
 * Each simulated warden loads its own copy of warden_core.so, because a warden keeps its children
 * in static memory. */
#ifndef BROOD_SIMULATION_WARDEN_KERNEL_H
#define BROOD_SIMULATION_WARDEN_KERNEL_H

#include "agent/helpers/warden/protocol.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

/* The simulated kernel of the warden's machine; `machine` is passed to each call. Descriptors
 * are the simulation's own numbers. A call that fails sets errno. */
struct warden_kernel {
    void *machine;
    uint64_t (*now_ms)(void *machine); /* CLOCK_BOOTTIME */
    void (*wake_at)(void *machine, uint64_t time_ms);
    /* When the guardian kills what is fenced, whether the warden runs or not. */
    void (*guard_at)(void *machine, uint64_t time_ms, bool fence_suspended);
    void (*log)(void *machine, const char *line);
    int (*cgroup_make)(void *machine, const struct warden_identity *identity);
    void (*cgroup_kill)(void *machine, const struct warden_identity *identity);
    bool (*cgroup_remove)(void *machine, const struct warden_identity *identity);
    int (*cgroup_watch)(void *machine, const struct warden_identity *identity);
    bool (*cgroup_is_populated)(void *machine, int watch);
    /* All in its cgroup but the main process; how many there are. */
    unsigned (*signal_others)(void *machine, const struct warden_identity *identity, int number);
    int (*clone)(void *machine, int cgroup, int outcome);
    int (*signal)(void *machine, int pid, int number);
    int (*pipe)(void *machine, int ends[2]);
    ssize_t (*read_pipe)(void *machine, int descriptor, void *bytes, size_t size);
    void (*forget)(void *machine, int descriptor);
    /* Watches the descriptor; its events reach the library with `slot`. */
    void (*listen)(void *machine, int descriptor, uint32_t slot);
    void (*send)(void *machine, const void *message, size_t size);
    ssize_t (*receive)(void *machine, void *buffer, size_t size); /* 0: there is nothing */
};

/* The library's entry points, called as the warden's process. */
struct warden_core {
    void (*begin)(const struct warden_kernel *kernel, uint64_t lease_ms);
    void (*tick)(void);
    void (*agent_connected)(unsigned starts);
    void (*agent_disconnected)(void);
    void (*agent_readable)(void);
    void (*set_lease)(const struct warden_lease *lease); /* from the lease socket */
    const struct warden_lease *(*lease)(void);
    void (*on_outcome)(uint32_t slot);
    void (*on_empty)(uint32_t slot);
    void (*on_end)(int pid, int code, int signal);
    void (*leave)(void); /* as on a signal; later it stops what the agent has not */
    void (*stop_all)(void);
    unsigned (*live_count)(void);
    bool (*shutdown_was_requested)(void);
    uint64_t (*notice_count)(void); /* of WARDEN_LEAVING */
};
extern const struct warden_core warden_core;

#endif
