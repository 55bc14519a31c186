#include "agent/session/stuck.h"
#include <glib.h>
#include <string.h>

/* The state follows the name, which is in parentheses and may contain any character. */
static bool thread_is_stuck(const char *thread)
{
    g_autofree char *path = g_build_filename("/proc/self/task", thread, "stat", NULL);
    g_autofree char *text = NULL;
    if (!g_file_get_contents(path, &text, NULL, NULL)) return false;
    return g_str_has_prefix(strrchr(text, ')'), ") D");
}

bool process_is_stuck(void)
{
    g_autoptr(GDir) threads = g_dir_open("/proc/self/task", 0, NULL);
    const char *thread;
    while (threads != NULL && (thread = g_dir_read_name(threads)) != NULL)
        if (thread_is_stuck(thread)) return true;
    return threads == NULL;
}
