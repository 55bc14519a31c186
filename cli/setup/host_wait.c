#include "cli/setup/host_wait.h"
#include "cli/api.h"
#include "cli/output/table.h"
#include <stdio.h>

#define RETRY_PAUSE_MS INT64_C(500)
#define REASONS_MAX 100

int64_t host_time_left_ms(const struct host *host)
{
    int64_t left_ms = host->deadline_ms - monotonic_ms();
    return MAX(left_ms, 1);
}

void host_print_reason(const struct host *host, const char *subject, const char *reason)
{
    if (g_hash_table_size(host->reasons) >= REASONS_MAX) g_hash_table_remove_all(host->reasons);
    g_auto(GStrv) parts = g_strsplit_set(reason, "0123456789", -1);
    bool is_new = g_hash_table_add(host->reasons, g_strjoinv("", parts));
    if (!is_new) return;
    g_autofree char *text = text_for_terminal(reason);
    fflush(stdout);
    fprintf(stderr, "%s: %s\n", subject, text);
}

bool host_await_retry(const struct host *host, const char *reason)
{
    /* An attempt without enough time would hide the reason behind "timed out". */
    if (host_time_left_ms(host) < 2 * RETRY_PAUSE_MS) return false;
    host_print_reason(host, "waiting for the cluster", reason);
    g_usleep(RETRY_PAUSE_MS * 1000);
    return true;
}
