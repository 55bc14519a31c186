/* syscall_filter.h — compiles the seccomp filters of isolated children and of their gateways
 * (docs/design/isolation.md#system-calls). Any thread. */
#ifndef BROOD_AGENT_ISOLATION_SYSCALL_FILTER_H
#define BROOD_AGENT_ISOLATION_SYSCALL_FILTER_H

#include <glib.h>

/* Returns the filter of isolated children as an array of struct sock_filter, or NULL if it cannot
 * be compiled. It is compiled once, so that a start only has to load it, and is never freed. */
GBytes *syscall_filter_of_children(void);

/* Sets no_new_privs and loads the same filter into the calling process, which can then also neither
 * execute a program nor signal or trace a process. Returns false with errno. */
bool syscall_filter_confine_gateway(void);

#endif
