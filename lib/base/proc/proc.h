/* proc.h — reads what /proc says about processes and the machine. Any thread.
 *
 * The warden uses this directory, so its code needs only libc and never allocates memory. A process
 * can exit at any time, or be hidden from the caller; a function then fails or visits nothing. */
#ifndef BROOD_BASE_PROC_PROC_H
#define BROOD_BASE_PROC_PROC_H

#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/kernel_text.h"
#include <sys/types.h>

/* Stands for the caller's pid. It is not 0, which the kernel reports for a process outside the
 * caller's pid namespace. */
#define PROC_SELF ((pid_t) - 1)
#define PROC_NAME_SIZE 32

/* ---------------------------------------------------------------- one process */

/* These apply open(2) with O_CLOEXEC, kernel_file_read and lines_open to /proc/PID/`file`. */
int proc_open(pid_t pid, const char *file, int flags);
bool proc_read(pid_t pid, const char *file, char *text, size_t size);
bool proc_open_lines(pid_t pid, const char *file, struct lines *lines);

/* Also accepts the id of a thread. May block while the process is in exec. */
bool proc_read_stat(pid_t pid, struct process_stat *stat);
/* Returns 0 if the parent is unknown. Does not block during an exec. */
pid_t proc_parent(pid_t pid);
/* Whether the thread is running, waits for a processor, or is blocked in the kernel (state D). Does
 * not block during an exec. */
bool proc_is_active(pid_t thread);
/* Whether `uid` is the real user of the process. Does not block during an exec. */
bool proc_has_user(pid_t pid, uid_t uid);
/* Writes the name of the program, which need not be UTF-8, or "a process" if it is unknown. */
void proc_read_name(pid_t pid, char name[static PROC_NAME_SIZE]);
/* Copies a variable of the initial environment, cut to `size`. Returns false if it is not set. */
bool proc_read_variable(pid_t pid, const char *name, char *value, size_t size);
/* Whether the command line contains `argument`, which must be shorter than PATH_MAX. */
bool proc_has_argument(pid_t pid, const char *argument);

/* ---------------------------------------------------------------- lists */

typedef void proc_visit(pid_t pid, void *data);
/* Visits all visible processes. One that is created meanwhile may be missed. */
void proc_each_process(proc_visit *visit, void *data);
/* Visits the id of each thread. Returns false if they cannot be listed. */
bool proc_each_thread(pid_t pid, proc_visit *visit, void *data);
/* Visits the direct children of each thread, older ones first. */
void proc_each_child(pid_t pid, proc_visit *visit, void *data);
/* Opens the list of the calling thread's children, so that proc_each_listed can read it repeatedly
 * without needing a free descriptor. Returns -1 with errno set on an error. */
int proc_open_own_children(void);
void proc_each_listed(int list, proc_visit *visit, void *data);

/* Visits each descriptor of the process until `visit` returns false. `socket` is the inode of a
 * socket, or 0 for any other file. Returns 0 or an errno value, which is ENOENT after an exit. */
int proc_each_descriptor(pid_t pid, bool (*visit)(unsigned long socket, void *data), void *data);
typedef void proc_visit_socket(unsigned local_port, unsigned long inode, void *data);
/* Visits each TCP socket of the caller's network namespace that a process has open. */
void proc_each_tcp_socket(proc_visit_socket *visit, void *data);

/* ---------------------------------------------------------------- the machine */

/* Reads a line of /proc/meminfo, such as "MemTotal:". Leaves `*bytes` unchanged on failure. */
bool proc_read_memory(const char *key, uint64_t *bytes);
/* See kernel_text_busy_ticks. */
bool proc_read_busy_ticks(uint64_t *ticks);
/* The number of threads of all processes, or 0 if it is unknown. */
uint64_t proc_thread_count(void);
/* The value of a numeric kernel parameter, such as "fs/nr_open", or 0 if it is unknown. */
uint64_t proc_sysctl(const char *name);

#endif
