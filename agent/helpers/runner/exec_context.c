#include "agent/helpers/runner/exec_context.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/variables.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Those directories are not on the node, so only image_root.c is concerned with them. */
static const Brood__ChildSpec *without_scratch(const Brood__ChildSpec *spec)
{
    if (spec->image == NULL) return spec;
    Brood__ChildSpec *rest = g_memdup2(spec, sizeof *spec);
    rest->directories = g_new(Brood__Directory *, spec->n_directories);
    rest->n_directories = 0;
    EACH_REPEATED (Brood__Directory, directory, spec, directories)
        if (!directory_is_scratch(spec, directory))
            rest->directories[rest->n_directories++] = directory;
    return rest;
}

void exec_context_open(struct exec_context *context, const Brood__RunnerRequest *request)
{
    *context = (struct exec_context){.request = request,
                                     .spec = without_scratch(request->spec),
                                     .variables = variables_new(),
                                     .outside = {-1, -1},
                                     .directory_locks = -1,
                                     .runner_socket = -1,
                                     .warden = -1,
                                     .mount_changes = -1,
                                     .file_size_limit = UINT64_MAX};
    exec_context_set_variables(context, request->variables, request->n_variables);
}

void exec_context_set_variables(struct exec_context *context, char *const *variables, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        g_auto(GStrv) pair = g_strsplit(variables[i], "=", 2);
        g_hash_table_replace(context->variables, g_strdup(pair[0]), g_strdup(pair[1]));
    }
}

/* Writes to stdout, because the last line on stderr is reported as the reason for a crash. */
void exec_context_log(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    dprintf(STDOUT_FILENO, "brood: %s\n", text);
}

bool exec_context_fail(struct start_failure *failure, const char *format, ...)
{
    const char *why = g_strerror(errno);
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, false, "%.350s: %s",
                                text, why);
    return false;
}

char *exec_context_agent_directory(const struct exec_context *context)
{
    return g_canonicalize_filename("../..",
                                   g_hash_table_lookup(context->variables, "BROOD_DATA_DIR"));
}

char *exec_context_read_file(const char *path, size_t size_max)
{
    struct stat status;
    if (stat(path, &status) != 0) return NULL;
    if (!S_ISREG(status.st_mode) || (uint64_t)status.st_size > size_max) {
        if (S_ISREG(status.st_mode)) errno = EFBIG;
        else if (S_ISDIR(status.st_mode)) errno = EISDIR;
        else errno = EINVAL;
        return NULL;
    }
    autoclose int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    if (file < 0) return NULL;
    g_autofree char *text = g_malloc(size_max + 1);
    ssize_t size = read(file, text, size_max);
    if (size < 0) return NULL;
    text[size] = '\0';
    return g_steal_pointer(&text);
}

char *exec_context_read_below(int root, const char *path, size_t size_max)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC,
                           .resolve = RESOLVE_IN_ROOT | RESOLVE_NO_MAGICLINKS};
    autoclose int file = (int)syscall(SYS_openat2, root, path, &how, sizeof how);
    if (file < 0) return NULL;
    g_autofree char *same = g_strdup_printf("/proc/self/fd/%d", file);
    return exec_context_read_file(same, size_max);
}
