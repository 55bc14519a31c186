/* warden_syscalls.h — redirects the system calls in the warden's files to warden_core.c. */
#ifndef BROOD_SIMULATION_WARDEN_SYSCALLS_H
#define BROOD_SIMULATION_WARDEN_SYSCALLS_H

#include "tests/simulation/warden_kernel.h"

int kernel_close(int descriptor);
int kernel_kill(int pid, int number);
ssize_t kernel_read(int descriptor, void *bytes, size_t size);
int kernel_open(const char *path, int flags, ...);
int kernel_fcntl(int descriptor, int command, ...);
int kernel_ioctl(int descriptor, unsigned long request, ...);
int kernel_pipe2(int ends[2], int flags);
int kernel_socketpair(int domain, int type, int protocol, int ends[2]);
ssize_t kernel_sendmsg(int descriptor, const struct msghdr *header, int flags);
ssize_t kernel_recv(int descriptor, void *buffer, size_t size, int flags);
int kernel_getpid(void);
int kernel_clock_gettime(clockid_t clock, struct timespec *now);

#define close kernel_close
#define kill kernel_kill
#define read kernel_read
#define open kernel_open
#define fcntl kernel_fcntl
#define ioctl kernel_ioctl
#define pipe2 kernel_pipe2
#define socketpair kernel_socketpair
#define sendmsg kernel_sendmsg
#define recv kernel_recv
#define getpid kernel_getpid
#define clock_gettime kernel_clock_gettime

#endif
