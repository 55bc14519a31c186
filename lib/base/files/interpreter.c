#include "lib/base/files/interpreter.h"
#include "lib/base/files/autoclose.h"
#include <fcntl.h>
#include <glib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* A user chooses the path, and the caller may be root. Opening a device, or reading a pipe or a
 * /proc file (whose size is 0), can have side effects. */
static int open_plain_file(const char *path)
{
    struct stat status;
    autoclose int place = open(path, O_PATH | O_CLOEXEC);
    if (place < 0) return -1;
    g_autofree char *same = g_strdup_printf("/proc/self/fd/%d", place);
    if (fstat(place, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size == 0) return -1;
    return open(same, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
}

#define HEAD_SIZE 256 /* as much as the kernel reads */

/* Returns false unless the file has enough to be a program. */
static bool read_head(const char *path, char head[static HEAD_SIZE])
{
    autoclose int fd = open_plain_file(path);
    ssize_t size = fd >= 0 ? read(fd, head, HEAD_SIZE - 1) : -1;
    if (size < 4) return false;
    head[size] = '\0';
    return true;
}

/* Ends `head` after the name. Returns NULL if it has none. */
static char *find_name(char *head)
{
    if (head[0] != '#' || head[1] != '!') return NULL;
    char *name = head + 2 + strspn(head + 2, " \t");
    name[strcspn(name, " \t\n")] = '\0';
    return name[0] != '\0' ? name : NULL;
}

char *interpreter_of_script(const char *path)
{
    char head[HEAD_SIZE];
    return read_head(path, head) ? g_strdup(find_name(head)) : NULL;
}

char *interpreter_find_missing(const char *directory, const char *command)
{
    char head[HEAD_SIZE];
    if (strchr(command, '/') == NULL) return NULL; /* its location in PATH is unknown */
    g_autofree char *path = g_build_filename(*command == '/' ? "/" : directory, command, NULL);
    if (!read_head(path, head)) return NULL;
    if (memcmp(head, "\177ELF", 4) == 0)
        return g_strdup("requires a dynamic loader (ELF interpreter) that does not exist");
    char *name = find_name(head);
    if (name == NULL && access("/bin/sh", F_OK) != 0)
        return g_strdup("has no #! line, and so needs /bin/sh, which does not exist");
    if (name == NULL || access(name, F_OK) == 0) return NULL;
    char *end = name + strlen(name) - 1;
    if (*end == '\r') { /* the kernel treats the CR as part of the name */
        *end = '\0';
        return g_strdup_printf("has Windows line endings (CR LF), so its interpreter is read as "
                               "'%.128s\\r', which does not exist",
                               name);
    }
    return g_strdup_printf("needs the interpreter '%.128s', which does not exist", name);
}
