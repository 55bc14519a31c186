#include "agent/helpers/runner/denied_calls.h"
#include "agent/helpers/runner/exec_context.h"
#include <errno.h>
#include <linux/seccomp.h>
#include <string.h>
#include <sys/ioctl.h>

#define SEPARATOR ", "
#define NAMES_BYTES_MAX 64 /* they become part of a reason */

/* For g_free. */
static char *name_of(const Brood__SandboxRequest *sandbox, int number)
{
    g_autofree char *label = g_strdup_printf(" %d=", number);
    const char *name = strstr(sandbox->denied_calls, label);
    if (name == NULL) return g_strdup_printf("number %d", number);
    name += strlen(label);
    return g_strndup(name, strcspn(name, " "));
}

static void record(Brood__RunnerReport *report, const char *name)
{
    const char *known = report->denied_calls != NULL ? report->denied_calls : "";
    g_auto(GStrv) names = g_strsplit(known, SEPARATOR, -1);
    if (strlen(known) >= NAMES_BYTES_MAX || g_strv_contains((const char *const *)names, name))
        return;
    exec_context_log("the sandbox denied the system call %s (ENOSYS)", name);
    g_autofree char *previous = report->denied_calls;
    report->denied_calls = g_strconcat(known, previous != NULL ? SEPARATOR : "", name, NULL);
}

void denied_calls_answer(int listener, const Brood__SandboxRequest *sandbox,
                         Brood__RunnerReport *report)
{
    struct seccomp_notif call = {0};
    /* This fails if a signal has interrupted the call since the descriptor became readable. */
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) return;
    struct seccomp_notif_resp response = {.id = call.id, .error = -ENOSYS};
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    g_autofree char *name = name_of(sandbox, call.data.nr);
    record(report, name);
}
