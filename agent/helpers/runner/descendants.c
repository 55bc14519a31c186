#include "agent/helpers/runner/descendants.h"
#include "lib/base/proc/proc.h"
#include <signal.h>
#include <stdlib.h>

#define PASSES_MAX 8 /* a program that keeps making orphans must not delay the caller for ever */

struct walk {
    GArray *pids;
    GHashTable *seen;
};

static void add_if_new(pid_t pid, void *data)
{
    struct walk *walk = data;
    if (g_hash_table_add(walk->seen, GINT_TO_POINTER(pid))) g_array_append_val(walk->pids, pid);
}

/* Appends the children that are not in the set `seen`. */
static void add_children(GArray *pids, GHashTable *seen, pid_t parent)
{
    proc_each_child(parent, add_if_new, &(struct walk){pids, seen});
}

unsigned descendants_count_children(pid_t pid)
{
    g_autoptr(GArray) pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    add_children(pids, seen, pid);
    return pids->len;
}

GArray *descendants_of(pid_t pid)
{
    GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    /* If a process exits during the walk, its children move up to the subreaper, whose list has
     * already been read. So that list is read again until it shows nothing new. */
    for (guint pass = 0, next = 0; pass < PASSES_MAX; pass++) {
        add_children(pids, seen, pid);
        if (next == pids->len) break;
        for (; next < pids->len; next++)
            add_children(pids, seen, g_array_index(pids, pid_t, next));
    }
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
    char raw_name[PROC_NAME_SIZE];
    proc_read_name(first, raw_name);
    g_autofree char *name = g_utf8_make_valid(raw_name, -1);
    if (pids->len == 1) return g_strdup_printf("%s (pid %d)", name, first);
    return g_strdup_printf("%s (pid %d) and %u more", name, first, pids->len - 1);
}
