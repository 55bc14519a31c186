#include "agent/processes/process_owner.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "agent/helpers/warden/protocol.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/base/proc/proc.h"
#include "lib/model/file_name.h"
#include <glib.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ANCESTORS_MAX 64

/* As agent/helpers/warden/kernel/cgroup.c names it. */
static char *entry_of(const struct process_owner *owner)
{
    const char *prefix = owner->ends_with_lease ? WARDEN_FENCED_PREFIX : "";
    return g_strdup_printf("/%s%s.%" PRIu64 ".%u", prefix, file_name_of(owner->name).text,
                           owner->epoch, owner->incarnation);
}

char *process_owner_cgroup(const struct process_owner *owner)
{
    if (owner->cgroup == NULL) return NULL;
    g_autofree char *entry = entry_of(owner);
    return g_strconcat(owner->cgroup, entry, NULL);
}

/* In "/a/b/brood/fenced@web.812.2/inner" the child's entry is "/fenced@web.812.2". The part before
 * it lacks the mount point, so it must be a suffix of our base path. */
bool process_owner_has_cgroup(const struct process_owner *owner, const char *path)
{
    g_autofree char *entry = entry_of(owner);
    size_t size = strlen(entry);
    const char *at = strstr(path, entry);
    if (at == NULL || (at[size] != '\0' && at[size] != '/')) return false;
    g_autofree char *before = g_strndup(path, (gsize)(at - path));
    return g_str_has_suffix(owner->cgroup, before);
}

/* Anyone can copy a tag. So the process must also descend from the warden, and must not be in the
 * cgroup of another child. `path` is its cgroup. */
static bool has_escaped(const struct process_owner *owner, pid_t pid, const char *path)
{
    uint64_t tag = owner->pid > 0 ? process_tag_get(owner->pid) : 0;
    if (tag == 0 || process_tag_get(pid) != tag) return false;
    g_autofree char *base = g_path_get_basename(owner->cgroup);
    if (strstr(path, base) != NULL) return false;
    pid_t warden = proc_parent(owner->pid);
    for (unsigned i = 0; i < ANCESTORS_MAX && pid > 1 && pid != warden; i++)
        pid = proc_parent(pid);
    return warden > 0 && pid == warden;
}

static bool has_by_cgroup(const struct process_owner *owner, pid_t pid)
{
    char path[PATH_MAX];
    return own_cgroup_read(pid, NULL, path) &&
           (process_owner_has_cgroup(owner, path) || has_escaped(owner, pid, path));
}

static bool is_of_session(const struct process_owner *owner, pid_t pid)
{
    return pid == owner->pid || getsid(pid) == owner->pid;
}

bool process_owner_has(const struct process_owner *owner, pid_t pid)
{
    if (pid <= 0) return false;
    if (owner->cgroup != NULL) return has_by_cgroup(owner, pid);
    if (owner->pid <= 0) return false;
    for (unsigned i = 0; i < ANCESTORS_MAX && pid > 1; i++) {
        if (is_of_session(owner, pid)) return true;
        pid = proc_parent(pid);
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
    /* A cgroup has dozens of files and seldom a directory, which its link count reveals. */
    struct stat status;
    if (stat(path, &status) != 0 || status.st_nlink == 2) return;
    g_autoptr(GDir) below = g_dir_open(path, 0, NULL);
    EACH_FILE_NAME (name, below) {
        g_autofree char *inner = g_build_filename(path, name, NULL);
        if (g_file_test(inner, G_FILE_TEST_IS_DIR)) add_cgroup(inner, pids);
    }
}

static int compare_pids(const void *first, const void *second)
{
    return *(const pid_t *)first - *(const pid_t *)second;
}

/* A process that moves to another cgroup while they are read may be listed twice. */
static void remove_duplicates(GArray *pids)
{
    g_array_sort(pids, compare_pids);
    for (guint i = pids->len; i > 1; i--)
        if (g_array_index(pids, pid_t, i - 1) == g_array_index(pids, pid_t, i - 2))
            g_array_remove_index(pids, i - 1);
}

struct search {
    const struct process_owner *owner;
    uint64_t tag; /* of its main process */
    GArray *pids;
};

static void add_if_owned(pid_t pid, void *data)
{
    struct search *search = data;
    bool is_owned;
    if (search->owner->cgroup == NULL) is_owned = is_of_session(search->owner, pid);
    else is_owned = process_tag_get(pid) == search->tag && has_by_cgroup(search->owner, pid);
    if (is_owned) g_array_append_val(search->pids, pid);
}

GArray *process_owner_search(const struct process_owner *owner)
{
    GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    if (owner->pid <= 0) return pids;
    struct search search = {owner, process_tag_get(owner->pid), pids};
    proc_each_process(add_if_owned, &search);
    return pids;
}

GArray *process_owner_pids(const struct process_owner *owner)
{
    g_autofree char *cgroup = process_owner_cgroup(owner);
    if (cgroup == NULL) return process_owner_search(owner);
    GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    add_cgroup(cgroup, pids);
    remove_duplicates(pids);
    return pids;
}
