#include "agent/helpers/warden/kernel/oom_kills.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/kernel_text.h"
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

/* The number after `word` at the start of a line, or 0. */
static uint64_t number_of(const char *text, const char *word)
{
    uint64_t number = 0;
    kernel_text_value(text, word, &number);
    return number;
}

static struct oom_kills kills_of(uint64_t count, bool has_reached_limit)
{
    if (count == 0) return (struct oom_kills){WARDEN_OOM_NONE, 0};
    return (struct oom_kills){has_reached_limit ? WARDEN_OOM_LIMIT : WARDEN_OOM_MACHINE,
                              (uint16_t)count};
}

struct oom_kills oom_kills_parse_cgroup2(const char *events)
{
    return kills_of(number_of(events, "oom_kill"), number_of(events, "oom") > 0);
}

static bool read_file(const char *directory, const char *file, char *text, size_t size)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", directory, file);
    return kernel_file_read(AT_FDCWD, path, text, size);
}

static uint64_t read_number(const char *directory, const char *file)
{
    char text[32];
    return read_file(directory, file, text, sizeof text) ? strtoull(text, NULL, 10) : 0;
}

/* Newer kernels do not update failcnt, so compare the peak usage too. */
static bool has_reached_limit(const char *directory)
{
    uint64_t most = read_number(directory, "memory.max_usage_in_bytes");
    uint64_t limit = read_number(directory, "memory.limit_in_bytes");
    return read_number(directory, "memory.failcnt") > 0 ||
           read_number(directory, "memory.memsw.failcnt") > 0 || most >= limit - limit / 16;
}

struct oom_kills oom_kills_read_cgroup1(const char *directory)
{
    char text[1024];
    uint64_t count = 0;
    if (read_file(directory, "memory.oom_control", text, sizeof text))
        count = number_of(text, "oom_kill");
    return kills_of(count, count > 0 && has_reached_limit(directory));
}
