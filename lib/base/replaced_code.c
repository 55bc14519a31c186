#include "lib/base/replaced_code.h"
#include <glib.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define DELETED " (deleted)\n"

/* Looks the path up as the process would, which may have its own mounts. */
static bool file_exists(pid_t pid, const char *path, size_t length)
{
    g_autofree char *full = g_strdup_printf("/proc/%d/root%.*s", (int)pid, (int)length, path);
    struct stat status;
    if (lstat(full, &status) != 0) return false;
    return S_ISREG(status.st_mode) || S_ISLNK(status.st_mode);
}

/* A deleted file is not enough: compilers and loaders also execute memfds and temporary files. */
static bool has_successor(pid_t pid, const char *path)
{
    /* Only packages have files here, and the next version may use another name. */
    static const char *const packaged[] = {"/usr/bin/", "/usr/sbin/", "/usr/lib", "/bin/",
                                           "/sbin/",    "/lib/",      "/lib64/"};
    for (size_t i = 0; i < G_N_ELEMENTS(packaged); i++)
        if (g_str_has_prefix(path, packaged[i])) return true;
    if (file_exists(pid, path, strlen(path))) return true;

    /* libz.so.1.2 was loaded through the link libz.so.1, which now leads to libz.so.1.3. */
    const char *suffix = g_strrstr(path, ".so.");
    const char *minor = suffix != NULL ? strchr(suffix + strlen(".so."), '.') : NULL;
    return minor != NULL && file_exists(pid, path, (size_t)(minor - path));
}

/* Returns the path in a line of /proc/PID/maps that maps code from a deleted file, or NULL. */
static char *cut_deleted_code(char *line)
{
    const char *permissions = strchr(line, ' ');
    if (permissions == NULL || !g_str_has_prefix(permissions, " r-xp ")) return NULL;
    if (!g_str_has_suffix(line, DELETED)) return NULL;
    line[strlen(line) - strlen(DELETED)] = '\0';
    return strchr(line, '/');
}

bool replaced_code_find(pid_t pid, char path[static REPLACED_PATH_SIZE])
{
    path[0] = '\0';
    g_autofree char *name = g_strdup_printf("/proc/%d/maps", (int)pid);
    FILE *maps = fopen(name, "re");
    if (maps == NULL) return false;
    char *line = NULL;
    size_t capacity = 0;
    while (getline(&line, &capacity, maps) > 0) {
        const char *deleted = cut_deleted_code(line);
        if (deleted == NULL || !has_successor(pid, deleted)) continue;
        g_autofree char *printable = g_strescape(deleted, NULL);
        g_strlcpy(path, printable, REPLACED_PATH_SIZE);
        break;
    }
    free(line);
    fclose(maps);
    return path[0] != '\0';
}
