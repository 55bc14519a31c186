#include "lib/base/proc/own_cgroup.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include <string.h>

/* Where the hierarchy is mounted, and which of its directories that mount shows. */
static bool find_mount(const char *controller, char mount[static PATH_MAX],
                       char root[static PATH_MAX])
{
    struct lines lines;
    if (!proc_open_lines(PROC_SELF, "mountinfo", &lines)) return false;
    char line[3 * PATH_MAX], options[512];
    bool found = false;
    while (lines_next(&lines, line, sizeof line)) {
        const char *type = strstr(line, controller != NULL ? " - cgroup " : " - cgroup2 ");
        if (type == NULL) continue;
        if (controller == NULL ||
            (line_field(type, 3, options, sizeof options) && line_lists(options, controller)))
            found = line_field(line, 3, root, PATH_MAX) && line_field(line, 4, mount, PATH_MAX);
        if (found) break;
    }
    lines_close(&lines);
    return found;
}

bool own_cgroup_read(pid_t pid, const char *controller, char own[static PATH_MAX])
{
    struct lines lines;
    char line[PATH_MAX + 256];
    bool found = false;
    if (!proc_open_lines(pid != 0 ? pid : PROC_SELF, "cgroup", &lines)) return false;
    while (lines_next(&lines, line, sizeof line)) {
        const char *path = kernel_text_cgroup_path(line, controller);
        if (path == NULL || strlen(path) >= PATH_MAX) continue;
        strcpy(own, path);
        found = true;
        break;
    }
    lines_close(&lines);
    return found;
}

size_t own_cgroup_find(const char *controller, char path[static PATH_MAX])
{
    char root[PATH_MAX], own[PATH_MAX];
    if (!find_mount(controller, path, root)) return 0;
    if (!own_cgroup_read(0, controller, own)) return 0;
    const char *below = own;
    size_t mount_size = strlen(path), root_size = strlen(root);
    if (root_size > 1 && strncmp(own, root, root_size) == 0) below += root_size;
    if (strcmp(below, "/") == 0) below = "";
    if (mount_size + strlen(below) >= PATH_MAX) return 0;
    strcpy(path + mount_size, below);
    return mount_size;
}
