#include "cli/output/progress.h"
#include "cli/api.h"
#include "cli/output/usage_text.h"
#include "lib/base/size_text.h"
#include <stdio.h>
#include <unistd.h>

#define TERMINAL_INTERVAL_MS 200
#define PIPE_INTERVAL_MS 10000
#define ERASE_LINE "\r\033[K"

static bool is_live(void)
{
    return isatty(STDERR_FILENO) && g_strcmp0(g_getenv("TERM"), "dumb") != 0;
}

static int64_t next_line_ms(void)
{
    return monotonic_ms() + (is_live() ? TERMINAL_INTERVAL_MS : PIPE_INTERVAL_MS);
}

struct progress progress_begin(const char *label, const char *activity, uint64_t total_bytes)
{
    return (struct progress){.label = label,
                             .activity = activity,
                             .total_bytes = total_bytes,
                             .next_line_ms = next_line_ms()};
}

void progress_update(struct progress *progress, uint64_t done_bytes)
{
    if (monotonic_ms() < progress->next_line_ms) return;
    progress->next_line_ms = next_line_ms();
    progress->is_line_open = is_live();
    unsigned percent = (unsigned)MIN(100, done_bytes * 100 / MAX(progress->total_bytes, 1));
    fprintf(stderr, "%s%s: %s, %u%% of %s%s", progress->is_line_open ? ERASE_LINE : "",
            progress->label, progress->activity, percent, size_text(progress->total_bytes).text,
            progress->is_line_open ? "" : "\n");
}

void progress_end(struct progress *progress, const char *result)
{
    if (progress->is_line_open) fputs(ERASE_LINE, stderr);
    progress->is_line_open = false;
    if (result == NULL) return;
    g_autofree char *size = usage_bytes_text(true, progress->total_bytes);
    fprintf(stderr, "%s: %s (%s)\n", progress->label, result, size);
}
