#include "agent/life/decide/exit_reason.h"
#include "lib/base/exit_text.h"
#include "lib/model/spec/daemon_client.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/signals.h"
#include <glib.h>
#include <signal.h>
#include <string.h>

static char *size_text(uint64_t bytes)
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB"};
    size_t unit = 0;
    while (unit + 1 < G_N_ELEMENTS(units) && bytes >= 1024 && bytes % 1024 == 0) {
        bytes /= 1024;
        unit++;
    }
    return g_strdup_printf("%" G_GUINT64_FORMAT " %s", bytes, units[unit]);
}

char *exit_reason_of_memory_limit(const Brood__ChildSpec *spec, enum warden_oom oom)
{
    uint64_t limit_bytes = spec_limits(spec).memory_bytes;
    if (oom != WARDEN_OOM_LIMIT || limit_bytes == 0)
        return g_strdup("lost a process, because its node ran out of memory");
    g_autofree char *limit = size_text(limit_bytes);
    return g_strdup_printf("reached its memory limit of %s (limits.memory)", limit);
}

static char *out_of_memory(const Brood__ChildSpec *spec, enum warden_oom oom)
{
    uint64_t limit_bytes = spec_limits(spec).memory_bytes;
    if (limit_bytes == 0)
        return g_strdup(
            oom == WARDEN_OOM_LIMIT
                ? "out of memory: reached a cgroup limit that is not set in the spec"
                : "out of memory: the node ran out of memory (the child has no memory limit)");
    g_autofree char *limit = size_text(limit_bytes);
    return oom == WARDEN_OOM_LIMIT
               ? g_strdup_printf("out of memory: reached the limit of %s", limit)
               : g_strdup_printf(
                     "out of memory: the node ran out of memory (the child's limit of %s was "
                     "not reached)",
                     limit);
}

/* After a signal from outside, the program's last output does not explain its end. */
static bool is_own_doing(int signal)
{
    return signal != SIGKILL && signal != SIGTERM && signal != SIGINT && signal != SIGHUP;
}

/* "Address already in use", "could not bind", "Failed listening on port 6379" */
static bool is_about_a_port(const char *words)
{
    return words != NULL &&
           (strcasestr(words, "in use") != NULL || strcasestr(words, "bind") != NULL ||
            strcasestr(words, "listen") != NULL);
}

char *exit_reason(const Brood__ChildSpec *spec, const struct child_exit *exit,
                  Brood__ChildStatus__Failure *failure)
{
    *failure = BROOD__CHILD_STATUS__FAILURE__CRASH;
    if (!exit->known) {
        *failure = BROOD__CHILD_STATUS__FAILURE__INTERRUPTED;
        return g_strdup("interrupted by a failure of the node's warden or agent");
    }
    if (exit->fenced) {
        *failure = BROOD__CHILD_STATUS__FAILURE__FENCED;
        return g_strdup("the node's lease expired");
    }
    if (child_exit_is_oom_kill(exit)) {
        *failure = BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY;
        return out_of_memory(spec, exit->oom);
    }
    struct exit_text how = exit_text(exit->code, exit->signal, signal_to_name(exit->signal));
    if (child_exit_is_unfinished(spec, exit) && !exit->stopped) {
        *failure = BROOD__CHILD_STATUS__FAILURE__UNFINISHED;
        return g_strdup_printf("%s, but its subprocesses (%s) had not finished and were stopped; "
                               "the job must wait for them",
                               how.text, exit->leftover_names);
    }
    GString *text = g_string_new(how.text);
    if (child_exit_is_success(spec, exit)) return g_string_free(text, FALSE);
    if (exit->before_ready) g_string_append(text, " before it was ready");
    if (exit->taken_port != NULL) {
        g_string_append_printf(text, " (%s)", exit->taken_port);
        if (is_about_a_port(exit->error_line)) *failure = BROOD__CHILD_STATUS__FAILURE__PORT_TAKEN;
    }
    if (exit->oom != WARDEN_OOM_NONE) {
        g_autofree char *why = out_of_memory(spec, exit->oom);
        g_string_append_printf(text, " (one of its processes was killed earlier: %s)", why);
    }
    if (exit->denied_calls != NULL && is_own_doing(exit->signal))
        g_string_append_printf(text, " (the sandbox denied the system call %s)",
                               exit->denied_calls);
    if (exit->error_line == NULL || exit->error_line[0] == '\0' || !is_own_doing(exit->signal))
        return g_string_free(text, FALSE);
    g_string_append_printf(text, ": %s", exit->error_line);
    /* This is how env and bash print a carriage return at the end of a name. */
    if (strstr(exit->error_line, "\\r'") != NULL || strstr(exit->error_line, "\\r’") != NULL)
        g_string_append(text, " (the script has Windows line endings)");
    return g_string_free(text, FALSE);
}

bool stop_has_failed(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    if (!exit->known || !exit->started || exit->fenced || exit->late) return false;
    if (child_exit_is_success(spec, exit) || child_exit_is_unfinished(spec, exit)) return false;
    /* Shells and the JVM exit with 128 plus the number of the signal. */
    int signal = exit->signal != 0 ? exit->signal : exit->code - 128;
    if (child_exit_is_oom_kill(exit)) return true;
    return is_own_doing(signal) && signal != signal_from_name(spec->stop_signal);
}

char *stop_reason_of_kill(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    if (!exit->late) return NULL;
    const char *name = signal_to_name(exit->sent_signal);
    g_autofree char *number = g_strdup_printf("signal %d", exit->sent_signal);
    g_autofree char *who = exit->leftover_count > 0
                               ? g_strdup_printf("its subprocesses (%s)", exit->leftover_names)
                               : g_strdup("the process");
    return g_strdup_printf("%s did not exit within %" G_GINT64_FORMAT
                           " ms after %s and had to be killed%s",
                           who, exit->limit_ms, name != NULL ? name : number,
                           spec->may_run_twice ? "; " DAEMON_CLIENT_DOUBT : "");
}

char *stop_reason_of_cut_off_calls(const struct child_exit *exit, const char *failure)
{
    return g_strdup_printf("%u %s cut off without a reply%s%s", exit->cut_off_calls,
                           exit->cut_off_calls == 1 ? "call was" : "calls were",
                           failure != NULL ? "; " : "", failure != NULL ? failure : "");
}

/* Only after exit code 0: a crash leaves processes behind by accident. */
char *stop_reason_of_background(const struct child_exit *exit)
{
    if (exit->leftover_count == 0 || exit->code != 0) return NULL;
    return g_strdup_printf("the main process exited and left background processes (%s), which were "
                           "stopped too; the program must stay in the foreground",
                           exit->leftover_names);
}
