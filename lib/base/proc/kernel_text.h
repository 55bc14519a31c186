/* kernel_text.h — parses the files of /proc and of cgroups. Every `text`
 * is zero-terminated, and may have been cut short. Pure; any thread. */
#ifndef BROOD_BASE_PROC_KERNEL_TEXT_H
#define BROOD_BASE_PROC_KERNEL_TEXT_H

#include <stddef.h>
#include <stdint.h>

/* The number on the line that begins with `key`, as in "usage_usec 12" or "RssAnon:  12 kB"; the
 * colon belongs to the key. Kilobytes are converted to bytes. False, with `*value` unchanged, if
 * there is no such complete line. */
bool kernel_text_value(const char *text, const char *key, uint64_t *value);

/* Times are in clock ticks (_SC_CLK_TCK). */
struct process_stat {
    int32_t pid, parent, session;
    bool is_zombie;
    bool is_uninterruptible; /* it is blocked in the kernel: state D */
    uint64_t start_ticks;    /* since the machine booted */
    uint64_t own_ticks;      /* user and system time of all its threads */
    uint64_t reaped_ticks;   /* of the descendants that have ended and were waited for */
};
/* Parses /proc/PID/stat. False if it is malformed. */
bool kernel_text_process_stat(const char *text, struct process_stat *stat);

/* From /proc/stat: the clock ticks in which a processor of the machine was working. That leaves out
 * the time that was idle, spent waiting for I/O, or taken by a hypervisor. */
bool kernel_text_busy_ticks(const char *text, uint64_t *ticks);

/* Returns the path within a line of /proc/PID/cgroup if that line is about the v1 hierarchy of
 * `controller` (NULL: about v2). Otherwise returns NULL. Modifies the line. */
const char *kernel_text_cgroup_path(char *line, const char *controller);

/* Copies a space-separated field of a line, counted from 0. Returns false if it is missing or too
 * long. sscanf would add a tenth to the warden's size, all of which is locked in memory. */
bool line_field(const char *line, unsigned number, char *field, size_t size);
/* Is `word` in a list that is separated by commas or white space? */
bool line_lists(const char *list, const char *word);

#endif
