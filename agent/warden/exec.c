#include "agent/warden/exec.h"
#include "model/limits.h"
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#define PATH_DEFAULT "/usr/local/bin:/usr/bin:/bin"

/* A file without #! is for the shell, as execvp has it. */
static void exec_file(const char *path, char *const *given, char *const *variables)
{
    execve(path, given, variables);
    if (errno != ENOEXEC) return;
    char *arguments[LIMIT_EXEC_STRINGS + 2] = {(char[]){"/bin/sh"}, (char *)path};
    for (size_t i = 1; given[i] != NULL; i++)
        arguments[i + 1] = given[i];
    execve(arguments[0], arguments, variables);
}

/* `command` in the directory that the first `size` bytes of `part` name; none: where we are. */
static bool join(char path[static PATH_MAX], const char *part, size_t size, const char *command)
{
    size_t length = strlen(command);
    if (size + 1 + length >= PATH_MAX) return false;
    char *end = mempcpy(path, part, size);
    if (size > 0) *end++ = '/';
    memcpy(end, command, length + 1);
    return true;
}

void exec_command(char *const *arguments, char *const *variables)
{
    const char *command = arguments[0];
    if (strchr(command, '/') != NULL) {
        exec_file(command, arguments, variables);
        return;
    }
    const char *search = PATH_DEFAULT;
    for (size_t i = 0; variables[i] != NULL; i++)
        if (strncmp(variables[i], "PATH=", 5) == 0) search = variables[i] + 5;
    bool denied = false;
    for (const char *part = search;;) {
        size_t size = strcspn(part, ":");
        char path[PATH_MAX];
        errno = ENAMETOOLONG;
        if (join(path, part, size, command)) exec_file(path, arguments, variables);
        if (errno == EACCES) {
            denied = true;
        } else if (errno != ENOENT && errno != ENOTDIR && errno != ENAMETOOLONG &&
                   errno != ESTALE && errno != ENODEV && errno != ETIMEDOUT) {
            return;
        }
        if (part[size] == '\0') break;
        part += size + 1;
    }
    errno = denied ? EACCES : ENOENT;
}
