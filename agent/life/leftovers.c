#include "agent/life/leftovers.h"
#include "lib/base/clock.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/proc/kernel_files.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#define EMPTY_LIMIT_MS 5000
#define EMPTY_STEP_MS 10
#define CGROUP_DEPTH 16

/* Kills and removes the cgroups below `base`, to `depth` levels (the next warden does the rest).
 * Returns how many are left. */
static unsigned empty_cgroups(const char *base, unsigned depth)
{
    unsigned left = 0;
    g_autoptr(GDir) directory = g_dir_open(base, 0, NULL);
    EACH_FILE_NAME (entry, directory) {
        g_autofree char *path = g_build_filename(base, entry, NULL);
        if (!g_file_test(path, G_FILE_TEST_IS_DIR)) continue;
        g_autofree char *kill_path = g_build_filename(path, "cgroup.kill", NULL);
        kernel_file_write(AT_FDCWD, kill_path, "1"); /* after a failure, rmdir fails too */
        if (depth > 0) empty_cgroups(path, depth - 1);
        if (rmdir(path) != 0 && errno != ENOENT) left += 1;
    }
    return left;
}

/* Without cgroups: each child led a process group of its own, whose number is its pid. */
static unsigned kill_groups(const struct manager *manager)
{
    unsigned left = 0;
    EACH_LOCAL_CHILD (view, manager) {
        if (view->status == NULL || !view->status->has_pid || view->status->pid <= 1) continue;
        if (kill(-view->status->pid, SIGKILL) == 0) left++;
    }
    return left;
}

bool leftovers_kill(const struct warden_facts *warden, const struct manager *manager)
{
    uint64_t end_ms = clock_boot_ms() + EMPTY_LIMIT_MS;
    for (;;) {
        unsigned left = 0;
        if (warden->cgroup != NULL) left = empty_cgroups(warden->cgroup, CGROUP_DEPTH);
        else left = kill_groups(manager);
        if (left == 0) return true;
        if (clock_boot_ms() >= end_ms) return false;
        g_usleep(EMPTY_STEP_MS * 1000);
    }
}
