#include "agent/start/start_diagnosis.h"
#include <fcntl.h>
#include <glib.h>
#include <inttypes.h>
#include <stdbool.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

/* A spec chooses the path, and the agent may be root. To open a device, or to read from a pipe or
 * from the empty-looking files of /proc, has effects. */
static int open_plain_file(const char *path)
{
    struct stat status;
    int place = open(path, O_PATH | O_CLOEXEC);
    if (place < 0) return -1;
    g_autofree char *same = g_strdup_printf("/proc/self/fd/%d", place);
    bool plain = fstat(place, &status) == 0 && S_ISREG(status.st_mode) && status.st_size > 0;
    int file = plain ? open(same, O_RDONLY | O_CLOEXEC | O_NONBLOCK) : -1;
    close(place);
    return file;
}

char *interpreter_missing(const char *command)
{
    char head[256];
    int fd = open_plain_file(command);
    if (fd < 0) return NULL;
    ssize_t size = read(fd, head, sizeof head - 1);
    close(fd);
    if (size < 4) return NULL;
    head[size] = '\0';
    if (memcmp(head, "\177ELF", 4) == 0)
        return g_strdup("needs a loader of programs of its kind, which does not exist");
    if (head[0] != '#' || head[1] != '!') return NULL;
    char *name = head + 2 + strspn(head + 2, " \t");
    name[strcspn(name, " \t\n")] = '\0';
    if (name[0] == '\0' || access(name, F_OK) == 0) return NULL;
    char *end = name + strlen(name) - 1;
    if (*end == '\r') { /* to the kernel that is a part of the name */
        *end = '\0';
        return g_strdup_printf("has lines that end as on Windows (CR LF): its interpreter would be "
                               "'%.128s\\r', which does not exist",
                               name);
    }
    return g_strdup_printf("needs the interpreter '%.128s', which does not exist", name);
}

char *refused_limit(const Brood__Limits *limits)
{
    struct rlimit own; /* the warden's too */
    g_autofree char *text = NULL;
    if (limits == NULL || !limits->has_nofile) return NULL;
    if (g_file_get_contents("/proc/sys/fs/nr_open", &text, NULL, NULL)) {
        uint64_t most = g_ascii_strtoull(text, NULL, 10);
        if (limits->nofile > most)
            return g_strdup_printf("limits.nofile is %" PRIu64 ", and this node allows %" PRIu64
                                   " at most (fs.nr_open)",
                                   limits->nofile, most);
    }
    if (getrlimit(RLIMIT_NOFILE, &own) != 0 || limits->nofile <= own.rlim_max) return NULL;
    return g_strdup_printf("limits.nofile is %" PRIu64 ", and this node's agent may give %" PRIu64
                           " at most (its own hard limit: ulimit -Hn)",
                           limits->nofile, (uint64_t)own.rlim_max);
}
