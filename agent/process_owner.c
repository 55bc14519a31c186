#include "agent/process_owner.h"
#include <glib.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ANCESTORS_MAX 64

/* As agent/warden/cgroup.c names it. */
static char *entry_of(const struct belonging *belonging)
{
    return g_strdup_printf("/%s%s.%" PRIu64 ".%u", belonging->fenced ? "fenced/" : "",
                           belonging->name, belonging->epoch, belonging->incarnation);
}

char *belonging_cgroup(const struct belonging *belonging)
{
    if (belonging->cgroup == NULL) return NULL;
    g_autofree char *entry = entry_of(belonging);
    return g_strconcat(belonging->cgroup, entry, NULL);
}

/* "0::/a/b/brood/fenced/web.812.2/inner", of which ours is the directory before "/inner". What
 * stands before it depends on where the hierarchy is mounted: it is the end of what we know. */
bool belonging_has_cgroup(const struct belonging *belonging, const char *path)
{
    g_autofree char *entry = entry_of(belonging);
    size_t size = strlen(entry);
    const char *at = strstr(path, entry);
    if (at == NULL || (at[size] != '\0' && at[size] != '/')) return false;
    g_autofree char *before = g_strndup(path, (gsize)(at - path));
    return g_str_has_suffix(belonging->cgroup, before);
}

static bool has_by_cgroup(const struct belonging *belonging, pid_t pid)
{
    g_autofree char *file = g_strdup_printf("/proc/%d/cgroup", (int)pid);
    g_autofree char *text = NULL;
    if (!g_file_get_contents(file, &text, NULL, NULL)) return false;
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    for (char **line = lines; *line != NULL; line++)
        if (g_str_has_prefix(*line, "0::")) return belonging_has_cgroup(belonging, *line + 3);
    return false;
}

/* 0: it is gone, or has none that can be seen. */
static pid_t parent_of(pid_t pid)
{
    g_autofree char *file = g_strdup_printf("/proc/%d/stat", (int)pid);
    g_autofree char *text = NULL;
    if (!g_file_get_contents(file, &text, NULL, NULL)) return 0;
    const char *name_end = strrchr(text, ')'); /* a name may have anything in it */
    int parent = 0;
    return name_end != NULL && sscanf(name_end, ") %*c %d", &parent) == 1 ? parent : 0;
}

static bool is_of_session(const struct belonging *belonging, pid_t pid)
{
    return pid == belonging->pid || getsid(pid) == belonging->pid;
}

bool belonging_has(const struct belonging *belonging, pid_t pid)
{
    if (pid <= 0) return false;
    if (belonging->cgroup != NULL) return has_by_cgroup(belonging, pid);
    if (belonging->pid <= 0) return false;
    for (unsigned i = 0; i < ANCESTORS_MAX && pid > 1; i++) {
        if (is_of_session(belonging, pid)) return true;
        pid = parent_of(pid);
    }
    return false;
}

static void add_cgroup(const char *path, GArray *pids)
{
    g_autofree char *file = g_build_filename(path, "cgroup.procs", NULL);
    g_autofree char *text = NULL;
    if (!g_file_get_contents(file, &text, NULL, NULL)) return;
    char *end;
    for (char *at = text; *at != '\0'; at = *end == '\n' ? end + 1 : end) {
        pid_t pid = (pid_t)strtol(at, &end, 10);
        if (end == at) break;
        if (pid > 0) g_array_append_val(pids, pid); /* 0: one outside of our namespace */
    }
    g_autoptr(GDir) below = g_dir_open(path, 0, NULL);
    const char *name;
    while (below != NULL && (name = g_dir_read_name(below)) != NULL) {
        g_autofree char *inner = g_build_filename(path, name, NULL);
        if (g_file_test(inner, G_FILE_TEST_IS_DIR)) add_cgroup(inner, pids);
    }
}

GArray *belonging_pids(const struct belonging *belonging)
{
    GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    g_autofree char *cgroup = belonging_cgroup(belonging);
    if (cgroup != NULL) {
        add_cgroup(cgroup, pids);
        return pids;
    }
    g_autoptr(GDir) processes = g_dir_open("/proc", 0, NULL);
    const char *name;
    while (belonging->pid > 0 && processes != NULL && (name = g_dir_read_name(processes)) != NULL) {
        pid_t pid = (pid_t)atoi(name);
        if (pid > 0 && is_of_session(belonging, pid)) g_array_append_val(pids, pid);
    }
    return pids;
}
