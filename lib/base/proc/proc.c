#include "lib/base/proc/proc.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PATH_SIZE 64

/* ---------------------------------------------------------------- one process */

static void format_path(char path[static PATH_SIZE], pid_t pid, const char *file)
{
    if (pid == PROC_SELF) snprintf(path, PATH_SIZE, "/proc/self/%s", file);
    else snprintf(path, PATH_SIZE, "/proc/%d/%s", (int)pid, file);
}

int proc_open(pid_t pid, const char *file, int flags)
{
    char path[PATH_SIZE];
    format_path(path, pid, file);
    return open(path, flags | O_CLOEXEC);
}

bool proc_read(pid_t pid, const char *file, char *text, size_t size)
{
    char path[PATH_SIZE];
    format_path(path, pid, file);
    return kernel_file_read(AT_FDCWD, path, text, size);
}

bool proc_open_lines(pid_t pid, const char *file, struct lines *lines)
{
    char path[PATH_SIZE];
    format_path(path, pid, file);
    return lines_open(lines, AT_FDCWD, path);
}

bool proc_read_stat(pid_t pid, struct process_stat *stat)
{
    char text[1024];
    if (!proc_read(pid, "stat", text, sizeof text)) return false;
    return kernel_text_process_stat(text, stat);
}

/* Returns the number after `label` near the beginning of /proc/PID/status, or -1. */
static long long read_status(pid_t pid, const char *label)
{
    char text[512];
    if (!proc_read(pid, "status", text, sizeof text)) return -1;
    const char *at = strstr(text, label);
    return at != NULL ? strtoll(at + strlen(label), NULL, 10) : -1;
}

pid_t proc_parent(pid_t pid)
{
    long long parent = read_status(pid, "\nPPid:");
    return parent > 0 ? (pid_t)parent : 0;
}

bool proc_is_active(pid_t thread)
{
    char text[512];
    if (!proc_read(thread, "status", text, sizeof text)) return false;
    return strstr(text, "\nState:\tR") != NULL || strstr(text, "\nState:\tD") != NULL;
}

bool proc_has_user(pid_t pid, uid_t uid)
{
    return read_status(pid, "\nUid:") == uid;
}

void proc_read_name(pid_t pid, char name[static PROC_NAME_SIZE])
{
    if (proc_read(pid, "comm", name, PROC_NAME_SIZE)) name[strcspn(name, "\n")] = '\0';
    else snprintf(name, PROC_NAME_SIZE, "a process");
}

bool proc_read_variable(pid_t pid, const char *name, char *value, size_t size)
{
    struct lines entries;
    if (!proc_open_lines(pid, "environ", &entries)) return false;
    char entry[PATH_MAX];
    size_t length = strlen(name);
    bool found = false;
    while (lines_next_until(&entries, '\0', entry, sizeof entry)) {
        found = strncmp(entry, name, length) == 0 && entry[length] == '=';
        if (found) break;
    }
    lines_close(&entries);
    if (found) snprintf(value, size, "%s", entry + length + 1);
    return found;
}

bool proc_has_argument(pid_t pid, const char *argument)
{
    struct lines words;
    if (!proc_open_lines(pid, "cmdline", &words)) return false;
    char word[PATH_MAX + 1];
    bool found = false;
    while (lines_next_until(&words, '\0', word, sizeof word)) {
        found = strcmp(word, argument) == 0;
        if (found) break;
    }
    lines_close(&words);
    return found;
}

/* ---------------------------------------------------------------- lists */

struct pid_visitor {
    proc_visit *visit;
    void *data;
};

static bool visit_numbered_directory(int at, const char *name, void *data)
{
    (void)at;
    const struct pid_visitor *visitor = data;
    pid_t pid = atoi(name);
    if (pid > 0) visitor->visit(pid, visitor->data);
    return true;
}

void proc_each_process(proc_visit *visit, void *data)
{
    struct pid_visitor visitor = {visit, data};
    kernel_tree_each_at(AT_FDCWD, "/proc", visit_numbered_directory, &visitor);
}

bool proc_each_thread(pid_t pid, proc_visit *visit, void *data)
{
    struct pid_visitor visitor = {visit, data};
    char path[PATH_SIZE];
    format_path(path, pid, "task");
    return kernel_tree_each_at(AT_FDCWD, path, visit_numbered_directory, &visitor);
}

int proc_open_own_children(void)
{
    return open("/proc/thread-self/children", O_RDONLY | O_CLOEXEC);
}

void proc_each_listed(int list, proc_visit *visit, void *data)
{
    struct lines words = {.file = list};
    char word[16];
    lseek(list, 0, SEEK_SET);
    while (lines_next_until(&words, ' ', word, sizeof word)) {
        pid_t pid = atoi(word);
        if (pid > 0) visit(pid, data);
    }
}

static bool visit_children_of_thread(int threads, const char *thread, void *data)
{
    const struct pid_visitor *visitor = data;
    char path[PATH_SIZE];
    snprintf(path, sizeof path, "%s/children", thread);
    autoclose int list = openat(threads, path, O_RDONLY | O_CLOEXEC);
    if (list < 0) return true;
    proc_each_listed(list, visitor->visit, visitor->data);
    return true;
}

void proc_each_child(pid_t pid, proc_visit *visit, void *data)
{
    struct pid_visitor visitor = {visit, data};
    char path[PATH_SIZE];
    format_path(path, pid, "task");
    kernel_tree_each_at(AT_FDCWD, path, visit_children_of_thread, &visitor);
}

struct descriptor_visitor {
    bool (*visit)(unsigned long socket, void *data);
    void *data;
    int error;
};

static bool visit_descriptor(int directory, const char *name, void *data)
{
    static const char prefix[] = "socket:[";
    struct descriptor_visitor *visitor = data;
    char target[64];
    ssize_t size = readlinkat(directory, name, target, sizeof target - 1);
    if (size < 0 && errno == EACCES) {
        visitor->error = EACCES;
        return false;
    }
    if (size < 0) return true; /* it has just been closed */
    target[size] = '\0';
    unsigned long socket = 0;
    if (strncmp(target, prefix, strlen(prefix)) == 0)
        socket = strtoul(target + strlen(prefix), NULL, 10);
    return visitor->visit(socket, visitor->data);
}

int proc_each_descriptor(pid_t pid, bool (*visit)(unsigned long socket, void *data), void *data)
{
    autoclose int directory = proc_open(pid, "fd", O_RDONLY | O_DIRECTORY);
    if (directory < 0) return errno;
    struct descriptor_visitor visitor = {.visit = visit, .data = data};
    kernel_tree_each_link(directory, visit_descriptor, &visitor);
    return visitor.error;
}

static void each_socket_in(const char *path, proc_visit_socket *visit, void *data)
{
    enum { LOCAL_ADDRESS_FIELD = 1, INODE_FIELD = 9 };
    struct lines lines;
    if (!lines_open(&lines, AT_FDCWD, path)) return;
    char line[512], address[64], digits[24];
    while (lines_next(&lines, line, sizeof line)) {
        if (!line_field(line, LOCAL_ADDRESS_FIELD, address, sizeof address)) continue;
        if (!line_field(line, INODE_FIELD, digits, sizeof digits)) continue;
        const char *colon = strchr(address, ':');
        unsigned long inode = strtoul(digits, NULL, 10);
        if (colon != NULL && inode != 0) visit((unsigned)strtoul(colon + 1, NULL, 16), inode, data);
    }
    lines_close(&lines);
}

void proc_each_tcp_socket(proc_visit_socket *visit, void *data)
{
    each_socket_in("/proc/net/tcp", visit, data);
    each_socket_in("/proc/net/tcp6", visit, data);
}

/* ---------------------------------------------------------------- the machine */

bool proc_read_memory(const char *key, uint64_t *bytes)
{
    char text[4096];
    if (!kernel_file_read(AT_FDCWD, "/proc/meminfo", text, sizeof text)) return false;
    return kernel_text_value(text, key, bytes);
}

bool proc_read_busy_ticks(uint64_t *ticks)
{
    char text[256];
    if (!kernel_file_read(AT_FDCWD, "/proc/stat", text, sizeof text)) return false;
    return kernel_text_busy_ticks(text, ticks);
}

uint64_t proc_thread_count(void)
{
    char text[128];
    if (!kernel_file_read(AT_FDCWD, "/proc/loadavg", text, sizeof text)) return 0;
    const char *slash = strchr(text, '/'); /* between the runnable threads and all threads */
    return slash != NULL ? strtoull(slash + 1, NULL, 10) : 0;
}

uint64_t proc_sysctl(const char *name)
{
    char path[PATH_SIZE], text[32];
    snprintf(path, sizeof path, "/proc/sys/%s", name);
    if (!kernel_file_read(AT_FDCWD, path, text, sizeof text)) return 0;
    return strtoull(text, NULL, 10);
}
