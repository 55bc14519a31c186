#include "lib/base/proc/kernel_text.h"
#include <stdlib.h>
#include <string.h>

static bool parse_value(const char *text, uint64_t *value)
{
    char *end = NULL;
    text += strspn(text, " \t");
    if (*text < '0' || *text > '9') return false;
    uint64_t number = strtoull(text, &end, 10);
    if (*end == '\n') *value = number;
    else if (strncmp(end, " kB\n", 4) == 0) *value = number * 1024;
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

/* Parses `count` numbers that are separated by spaces. Returns false if there are fewer. */
static bool parse_numbers(const char *text, uint64_t *numbers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char *end;
        numbers[i] = strtoull(text, &end, 10);
        if (end == text) return false;
        text = end;
    }
    return true;
}

bool kernel_text_process_stat(const char *text, struct process_stat *stat)
{
    /* The fields are numbered as in proc(5). */
    enum {
        PID = 1,
        PPID = 4,
        SESSION = 6,
        UTIME = 14,
        STIME,
        CUTIME,
        CSTIME,
        NUM_THREADS = 20,
        STARTTIME = 22,
        FIELDS
    };
    uint64_t fields[FIELDS];
    const char *name_end = strrchr(text, ')'); /* the name may contain any character */
    if (name_end == NULL || strlen(name_end) < strlen(") S")) return false;
    const char *state = name_end + strlen(") ");
    if (!parse_numbers(text, &fields[PID], 1)) return false;
    if (!parse_numbers(state + 1, &fields[PPID], FIELDS - PPID)) return false;
    *stat = (struct process_stat){
        .pid = (int32_t)fields[PID],
        .parent = (int32_t)fields[PPID],
        .session = (int32_t)fields[SESSION],
        /* A process whose first thread has exited has this state too, although it is running. */
        .is_zombie = *state == 'Z' && fields[NUM_THREADS] <= 1,
        .is_uninterruptible = *state == 'D',
        .start_ticks = fields[STARTTIME],
        .own_ticks = fields[UTIME] + fields[STIME],
        .reaped_ticks = fields[CUTIME] + fields[CSTIME],
    };
    return true;
}

bool kernel_text_busy_ticks(const char *text, uint64_t *ticks)
{
    static const char label[] = "cpu ";
    enum { USER, NICE, SYSTEM, IDLE, IOWAIT, IRQ, SOFTIRQ, FIELDS };
    uint64_t fields[FIELDS];
    if (strncmp(text, label, strlen(label)) != 0) return false;
    if (!parse_numbers(text + strlen(label), fields, FIELDS)) return false;
    *ticks = fields[USER] + fields[NICE] + fields[SYSTEM] + fields[IRQ] + fields[SOFTIRQ];
    return true;
}

const char *kernel_text_cgroup_path(char *line, const char *controller)
{
    char *first_colon = strchr(line, ':');
    if (first_colon == NULL) return NULL;
    char *second_colon = strchr(first_colon + 1, ':');
    if (second_colon == NULL) return NULL;
    *second_colon = '\0';
    bool matches =
        controller != NULL ? line_lists(first_colon + 1, controller) : strcmp(line, "0:") == 0;
    return matches ? second_colon + 1 : NULL;
}

bool line_field(const char *line, unsigned number, char *field, size_t size)
{
    size_t length = 0;
    for (unsigned i = 0; i <= number; i++) {
        line += length + strspn(line + length, " ");
        length = strcspn(line, " \n");
    }
    if (length == 0 || length >= size) return false;
    *(char *)mempcpy(field, line, length) = '\0';
    return true;
}

bool line_lists(const char *list, const char *word)
{
    for (const char *at = list; *at != '\0'; at += strspn(at, ", \n")) {
        size_t size = strcspn(at, ", \n");
        if (size == strlen(word) && strncmp(at, word, size) == 0) return true;
        at += size;
    }
    return false;
}
