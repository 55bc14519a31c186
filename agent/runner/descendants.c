#include "agent/runner/descendants.h"
#include <signal.h>
#include <stdlib.h>

/* Each thread has children of its own. */
static void add_children(GArray *pids, pid_t parent)
{
    g_autofree char *path = g_strdup_printf("/proc/%d/task", parent);
    g_autoptr(GDir) threads = g_dir_open(path, 0, NULL);
    const char *thread;
    while (threads != NULL && (thread = g_dir_read_name(threads)) != NULL) {
        g_autofree char *file = g_build_filename(path, thread, "children", NULL);
        g_autofree char *text = NULL;
        if (!g_file_get_contents(file, &text, NULL, NULL)) continue;
        char *at = text;
        for (pid_t pid; (pid = (pid_t)strtol(at, &at, 10)) > 0;)
            g_array_append_val(pids, pid);
    }
}

unsigned descendants_count_children(pid_t pid)
{
    g_autoptr(GArray) pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    add_children(pids, pid);
    return pids->len;
}

GArray *descendants_of(pid_t pid)
{
    GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    add_children(pids, pid);
    for (guint i = 0; i < pids->len; i++)
        add_children(pids, g_array_index(pids, pid_t, i));
    return pids;
}

bool descendants_have(const GArray *pids, pid_t pid)
{
    for (guint i = 0; i < pids->len; i++)
        if (g_array_index(pids, pid_t, i) == pid) return true;
    return false;
}

void descendants_signal(pid_t pid, int number)
{
    g_autoptr(GArray) pids = descendants_of(pid);
    for (guint i = 0; i < pids->len; i++)
        kill(g_array_index(pids, pid_t, i), number);
}

char *descendants_describe(pid_t pid)
{
    g_autoptr(GArray) pids = descendants_of(pid);
    if (pids->len == 0) return NULL;
    pid_t first = g_array_index(pids, pid_t, 0);
    g_autofree char *file = g_strdup_printf("/proc/%d/comm", first);
    g_autofree char *text = NULL;
    g_autofree char *name = g_utf8_make_valid(
        g_file_get_contents(file, &text, NULL, NULL) ? g_strchomp(text) : "a process", -1);
    if (pids->len == 1) return g_strdup_printf("%s (pid %d)", name, first);
    return g_strdup_printf("%s (pid %d) and %u more", name, first, pids->len - 1);
}
