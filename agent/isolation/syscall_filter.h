/* syscall_filter.h — compiles the seccomp filters of isolated children and of their gateways
 * (docs/design/isolation.md#system-calls). Any thread. */
#ifndef BROOD_AGENT_ISOLATION_SYSCALL_FILTER_H
#define BROOD_AGENT_ISOLATION_SYSCALL_FILTER_H

#include <glib.h>

struct syscall_filter {
    void *program; /* an array of struct sock_filter */
    size_t size;   /* of that, in bytes */
    /* " NUMBER=NAME" for each call that is not allowed. The filter passes these, and unknown ones,
     * to its listener (seccomp_unotify(2)); without one, they fail with ENOSYS. */
    char *denied_calls;
};

/* Returns the filter of isolated children, or NULL if it cannot be compiled. It is compiled once,
 * so that a start only has to load it, and is never freed. */
const struct syscall_filter *syscall_filter_of_children(void);

/* Sets no_new_privs and loads the same filter into the calling process, which can then also neither
 * execute a program nor signal or trace a process. Returns false with errno. */
bool syscall_filter_confine_gateway(void);

#endif
