#include "lib/base/files/tenancy.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char *stamp_path(const char *path)
{
    g_autofree char *parent = g_path_get_dirname(path);
    g_autofree char *name = g_path_get_basename(path);
    return g_strdup_printf("%s/.%s@", parent, name);
}

static char *aside_path(const char *path, uint64_t tenant)
{
    return g_strdup_printf("%s@%" G_GUINT64_FORMAT, path, tenant);
}

static bool is_missing(int at, const char *path)
{
    struct stat status;
    if (fstatat(at, path, &status, AT_SYMLINK_NOFOLLOW) == 0) return false;
    return errno == ENOENT;
}

/* A stamp reads HOLDER@TENANT. Sets `*tenant` to 0 if there is none. Otherwise sets `*holder`, for
 * g_free, unless `holder` is NULL. Returns false with errno. */
static bool read_stamp(int at, const char *stamp, char **holder, uint64_t *tenant)
{
    char text[PATH_MAX] = "";
    *tenant = 0;
    if (readlinkat(at, stamp, text, sizeof text - 1) < 0) return errno == ENOENT;
    const char *separator = strrchr(text, '@');
    const char *number = separator != NULL ? separator + 1 : "";
    if (!g_ascii_string_to_unsigned(number, 10, 1, G_MAXUINT64, tenant, NULL)) {
        errno = EINVAL;
        return false;
    }
    if (holder != NULL) *holder = g_strndup(text, (gsize)(separator - text));
    return true;
}

/* Tests first, because even a rename that fails would block on a frozen disk. */
static bool move_if_present(int at, const char *from, const char *to)
{
    if (is_missing(at, from)) return true;
    return renameat(at, from, at, to) == 0;
}

/* The order of the steps ensures that the stamp never names a tenant other than the directory's. */
bool tenancy_claim(int at, const char *path, const char *holder, uint64_t tenant)
{
    g_assert(tenant != 0);
    g_autofree char *stamp = stamp_path(path);
    uint64_t previous;
    g_autofree char *previous_holder = NULL;
    if (!read_stamp(at, stamp, &previous_holder, &previous)) return false;
    if (previous_holder != NULL && strcmp(previous_holder, holder) != 0) return true;
    if (previous != 0 && previous != tenant) {
        g_autofree char *aside = aside_path(path, previous);
        if (!move_if_present(at, path, aside)) return false;
        if (unlinkat(at, stamp, 0) != 0) return false;
    }
    if (previous != tenant) {
        g_autofree char *text = g_strdup_printf("%s@%" G_GUINT64_FORMAT, holder, tenant);
        if (symlinkat(text, at, stamp) != 0) return false;
    }
    g_autofree char *own = aside_path(path, tenant);
    return move_if_present(at, own, path);
}

char *tenancy_find(const char *path, uint64_t tenant)
{
    g_autofree char *aside = aside_path(path, tenant);
    if (!is_missing(AT_FDCWD, aside)) return g_steal_pointer(&aside);
    g_autofree char *stamp = stamp_path(path);
    uint64_t current;
    if (!read_stamp(AT_FDCWD, stamp, NULL, &current)) return NULL;
    return current == tenant && !is_missing(AT_FDCWD, path) ? g_strdup(path) : NULL;
}

uint64_t tenancy_current(const char *path)
{
    g_autofree char *stamp = stamp_path(path);
    uint64_t tenant;
    return read_stamp(AT_FDCWD, stamp, NULL, &tenant) ? tenant : 0;
}

void tenancy_forget(const char *path)
{
    g_autofree char *stamp = stamp_path(path);
    uint64_t tenant;
    if (!read_stamp(AT_FDCWD, stamp, NULL, &tenant)) return;
    if (tenant != 0 && is_missing(AT_FDCWD, path)) unlink(stamp);
}
