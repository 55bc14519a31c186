/* etc_files.c — covers the files in /etc that must differ for an isolated child: passwd and group
 * get its user, and resolv.conf gets a name server that it can reach.
 *
 * When a program on the node replaces such a file, as useradd does, the kernel removes the mounts
 * on it in all namespaces. The runner is notified, and covers the new file. */
#include "agent/helpers/runner/exec_context.h"
#include "agent/isolation/decide/resolv_conf.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/model/spec/isolation.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

char *etc_edit_passwd(const struct exec_context *context, char *text)
{
    uint32_t id = context->request->uid;
    g_autofree char *name = dynamic_user_name(id);
    return g_strdup_printf("%s\n%s:x:%u:%u:%s:%s:/bin/sh\n", g_strchomp(text), name, id, id, name,
                           isolation_data_path(context->spec));
}

char *etc_edit_group(const struct exec_context *context, char *text)
{
    g_autofree char *name = dynamic_user_name(context->request->gid);
    return g_strdup_printf("%s\n%s:x:%u:\n", g_strchomp(text), name, context->request->gid);
}

char *etc_edit_resolv_conf(const struct exec_context *context, char *text)
{
    return spec_has_private_network(context->spec) ? resolv_conf_for_private_network(text)
                                                   : g_strdup(text);
}

static const struct etc_file {
    const char *path, *copy;
    char *(*edit)(const struct exec_context *context, char *text);
} files[] = {
    {"/etc/passwd", ISOLATION_DIRECTORY "/passwd", etc_edit_passwd},
    {"/etc/group", ISOLATION_DIRECTORY "/group", etc_edit_group},
    {"/etc/resolv.conf", ISOLATION_DIRECTORY "/resolv.conf", etc_edit_resolv_conf},
};

bool etc_file_write(const char *path, const char *text)
{
    unlink(path);
    autoclose int file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (file < 0) return false;
    errno = ENOSPC; /* for a short write */
    return write(file, text, strlen(text)) == (ssize_t)strlen(text);
}

/* `original` is the node's file, as a path below /proc/self/fd. Returns false with errno. */
static bool cover_with_copy(const struct exec_context *context, const struct etc_file *file,
                            const char *original)
{
    g_autofree char *text = NULL;
    if (!g_file_get_contents(original, &text, NULL, NULL)) return false;
    g_autofree char *edited = file->edit(context, text);
    if (access(file->path, F_OK) == 0) {
        if (!etc_file_write(file->copy, edited)) return false;
        return mount(file->copy, file->path, NULL, MS_BIND, NULL) == 0;
    }
    /* The file is a link to a place that the child does not see, such as the node's /run. */
    g_autofree char *target = g_file_read_link(original, NULL);
    if (target == NULL) return true;
    g_autofree char *parent = g_path_get_dirname(target);
    return g_mkdir_with_parents(parent, 0755) == 0 && etc_file_write(target, edited);
}

static bool cover(const struct exec_context *context, const struct etc_file *file)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT};
    autoclose int original =
        (int)syscall(SYS_openat2, context->outside.root, file->path, &how, sizeof how);
    if (original < 0) return errno == ENOENT;
    g_autofree char *path = g_strdup_printf("/proc/self/fd/%d", original);
    mode_t mask = umask(022);
    bool is_covered = cover_with_copy(context, file, path);
    umask(mask);
    return is_covered;
}

bool etc_files_cover(const struct exec_context *context, struct start_failure *failure)
{
    struct stat own, found;
    if (stat(ISOLATION_DIRECTORY, &own) != 0)
        return exec_context_fail(failure, "isolation: cannot examine " ISOLATION_DIRECTORY);
    EACH_IN (const struct etc_file, file, files, G_N_ELEMENTS(files)) {
        if (stat(file->path, &found) == 0 && found.st_dev == own.st_dev) continue;
        if (!cover(context, file))
            return exec_context_fail(failure, "isolation: cannot replace '%s'", file->path);
    }
    return true;
}
