/* private_tmp.c — the directories that a sandbox mounts on /tmp and /var/tmp. Each is
 * brood-private-NAME-XXXXXX/tmp below the node's own, so it is on the same file system.
 *
 * The outer directory keeps other users out. Its runner holds a flock on it, which tells later
 * runners and systemd-tmpfiles that it is in use. */
#include "agent/helpers/runner/exec_context.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/folder.h"
#include "lib/model/file_name.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY_FLAGS (O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
/* A directory cannot be created and locked in one step, so a sweep may remove it in between. */
#define ATTEMPTS_MAX 100
#define RANDOM_PART "XXXXXX"

static char *name_prefix(const struct exec_context *context)
{
    return g_strdup_printf("brood-private-%s-", file_name_of(context->spec->name).text);
}

/* Anyone can create an entry in /tmp, or move a directory there that is writable for them. Neither
 * gives a directory that belongs to this user and is closed to all others. False with errno. */
static bool is_private(int directory)
{
    struct stat status;
    if (fstat(directory, &status) != 0) return false;
    errno = EPERM;
    return status.st_uid == geteuid() && (status.st_mode & (S_IRWXG | S_IRWXO)) == 0;
}

static void remove_if_unused(int parent, const char *name)
{
    autoclose int outer = openat(parent, name, DIRECTORY_FLAGS);
    if (outer < 0) return;
    bool is_unused = false;
    if (is_private(outer)) is_unused = flock(outer, LOCK_EX | LOCK_NB) == 0;
    if (is_unused) {
        if (!folder_remove_at(parent, name))
            exec_context_log("cannot remove private directory '%s': %s", name, g_strerror(errno));
    }
}

/* Removes this child's directories that no runner uses, including those of one that was killed. */
static void sweep(const struct exec_context *context, int parent)
{
    g_autofree char *prefix = name_prefix(context);
    DIR *entries = fdopendir(openat(parent, ".", DIRECTORY_FLAGS));
    if (entries == NULL) return;
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;)
        if (g_str_has_prefix(entry->d_name, prefix) &&
            strlen(entry->d_name) == strlen(prefix) + strlen(RANDOM_PART))
            remove_if_unused(parent, entry->d_name);
    closedir(entries);
}

/* False with errno, which is ENOENT if another runner has removed the new directory. */
static bool make_locked(const struct exec_context *context, struct private_tmp *tmp)
{
    g_autofree char *prefix = name_prefix(context);
    g_autofree char *outer = g_strconcat(tmp->target, "/", prefix, RANDOM_PART, NULL);
    if (mkdtemp(outer) == NULL) return false;
    tmp->source = g_build_filename(outer, "tmp", NULL);
    tmp->lock = open(outer, DIRECTORY_FLAGS);
    /* Until it is locked, another runner may remove it, and then anyone could take its name. */
    if (tmp->lock < 0) return false;
    if (!is_private(tmp->lock)) return false;
    if (flock(tmp->lock, LOCK_EX) != 0) return false;
    if (mkdirat(tmp->lock, "tmp", 0700) != 0) return false;
    return fchmodat(tmp->lock, "tmp", 01777, 0) == 0;
}

/* False with errno. */
static bool make_one(const struct exec_context *context, const char *path, struct private_tmp *tmp)
{
    tmp->target = realpath(path, NULL);
    if (tmp->target == NULL) return errno == ENOENT;
    tmp->lock = -1;
    tmp->parent = open(tmp->target, DIRECTORY_FLAGS);
    if (tmp->parent < 0) return false;
    sweep(context, tmp->parent);
    for (int attempt = 1; attempt < ATTEMPTS_MAX; attempt++) {
        if (make_locked(context, tmp)) return true;
        if (errno != ENOENT) return false;
        if (tmp->lock >= 0) close(tmp->lock);
        tmp->lock = -1;
        g_clear_pointer(&tmp->source, g_free);
    }
    return make_locked(context, tmp);
}

bool private_tmp_make(struct exec_context *context, struct start_failure *failure)
{
    static const char *const paths[PRIVATE_TMPS] = {"/tmp", "/var/tmp"};
    for (size_t i = 0; i < PRIVATE_TMPS; i++)
        if (!make_one(context, paths[i], &context->tmps[i]))
            return exec_context_fail(failure, "sandbox: cannot create a private '%s' directory",
                                     paths[i]);
    return true;
}

void private_tmp_remove(const struct exec_context *context)
{
    for (const struct private_tmp *tmp = context->tmps; tmp < context->tmps + PRIVATE_TMPS; tmp++) {
        if (tmp->target == NULL || tmp->parent < 0) continue;
        if (tmp->lock >= 0) flock(tmp->lock, LOCK_UN);
        sweep(context, tmp->parent);
    }
}
