#include "agent/decide/stop_reason.h"
#include "model/spec.h"
#include <signal.h>

char *stop_reason_of_kill(const struct child_exit *exit)
{
    if (!exit->late) return NULL;
    const char *name = signal_to_name(exit->asked);
    g_autofree char *number = g_strdup_printf("signal %d", exit->asked);
    g_autofree char *who = exit->left > 0
                               ? g_strdup_printf("what it had started (%s)", exit->left_names)
                               : g_strdup("it");
    return g_strdup_printf("%s did not end within %" G_GINT64_FORMAT " ms after %s and was killed",
                           who, exit->limit_ms, name != NULL ? name : number);
}

/* One that crashed leaves others without having meant to. */
char *stop_reason_of_background(const struct child_exit *exit)
{
    if (exit->left == 0 || exit->code != 0) return NULL;
    return g_strdup_printf("it put itself or others into the background (%s) and ended, which ends "
                           "those too: it must stay in the foreground for as long as they run",
                           exit->left_names);
}
