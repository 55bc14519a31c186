#include "agent/decide/formats/kernel_text.h"
#include <glib.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static bool parse_value(const char *text, uint64_t *value)
{
    char *end = NULL;
    text += strspn(text, " \t");
    if (!g_ascii_isdigit(*text)) return false;
    uint64_t number = g_ascii_strtoull(text, &end, 10);
    if (*end == '\n') *value = number;
    else if (g_str_has_prefix(end, " kB\n")) *value = number * 1024;
    else return false;
    return true;
}

bool kernel_text_value(const char *text, const char *key, uint64_t *value)
{
    size_t size = strlen(key);
    for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (strncmp(line, key, size) == 0 && (line[size] == ' ' || line[size] == '\t'))
            return parse_value(line + size, value);
    }
    return false;
}

bool kernel_text_process_stat(const char *text, struct process_stat *stat)
{
    const char *name_end = strrchr(text, ')'); /* the name may contain any character */
    uint64_t user, system, reaped_user, reaped_system;
    unsigned threads;
    char state;
    if (name_end == NULL || sscanf(text, "%" SCNd32, &stat->pid) != 1 ||
        sscanf(name_end,
               ") %c %" SCNd32 " %*s %" SCNd32 " %*s %*s %*s %*s %*s %*s %*s %" SCNu64 " %" SCNu64
               " %" SCNu64 " %" SCNu64 " %*s %*s %u",
               &state, &stat->parent, &stat->session, &user, &system, &reaped_user, &reaped_system,
               &threads) != 8)
        return false;
    /* A process whose first thread has exited has this state too, although it is running. */
    stat->is_zombie = state == 'Z' && threads <= 1;
    stat->own_ticks = user + system;
    stat->reaped_ticks = reaped_user + reaped_system;
    return true;
}

bool kernel_text_busy_ticks(const char *text, uint64_t *ticks)
{
    uint64_t user, nice, system, interrupts, soft_interrupts;
    if (!g_str_has_prefix(text, "cpu ") ||
        sscanf(text, "cpu %" SCNu64 " %" SCNu64 " %" SCNu64 " %*s %*s %" SCNu64 " %" SCNu64, &user,
               &nice, &system, &interrupts, &soft_interrupts) != 5)
        return false;
    *ticks = user + nice + system + interrupts + soft_interrupts;
    return true;
}

char *kernel_text_cgroup1_path(const char *text, const char *controller)
{
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    for (char **line = lines; *line != NULL; line++) {
        g_auto(GStrv) fields = g_strsplit(*line, ":", 3);
        if (g_strv_length(fields) != 3) continue;
        g_auto(GStrv) controllers = g_strsplit(fields[1], ",", -1);
        if (g_strv_contains((const char *const *)controllers, controller))
            return g_strdup(fields[2]);
    }
    return NULL;
}
