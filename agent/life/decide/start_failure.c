#include "agent/life/decide/start_failure.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/isolation.h"
#include <errno.h>
#include <glib.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

struct start_failure start_failure_of(Brood__ChildStatus__Failure class, bool retry,
                                      const char *format, ...)
{
    struct start_failure failure = {.class = class, .retry = retry};
    va_list arguments;
    va_start(arguments, format);
    g_vsnprintf(failure.reason, sizeof failure.reason, format, arguments);
    va_end(arguments);
    return failure;
}

/* Whether the error is a temporary shortage of resources. */
static bool is_transient(int error_number)
{
    return error_number == EAGAIN || error_number == ENOMEM || error_number == EMFILE ||
           error_number == ENFILE || error_number == EINTR || error_number == EBUSY ||
           error_number == ETXTBSY || error_number == EIO || error_number == ENOSPC;
}

/* Names the place that was searched, because users expect the directory in which they ran `brood`.
 */
static struct start_failure from_missing(const Brood__ChildSpec *spec, const char *command)
{
    const Brood__ChildStatus__Failure bad = BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND;
    const char *cwd = spec->cwd, *place = spec->image != NULL ? " in the image" : "";
    if (strchr(command, '/') == NULL)
        return start_failure_of(bad, false, "command '%s' not found in PATH%s", command, place);
    if (command[0] == '/' || command[0] == '$')
        return start_failure_of(bad, false, "command '%s' not found%s", command, place);
    return start_failure_of(
        bad, false, "command '%.200s' not found in the working directory '%.150s': %s", command,
        cwd != NULL ? cwd : "/",
        spec->n_artifacts > 0 ? "check the path, and that .broodignore does not list it"
                              : "upload it with 'source: .' in a manifest, or set cwd (--cwd)");
}

static struct start_failure from_exec(const Brood__ChildSpec *spec, int error_number)
{
    const char *command = spec->n_command > 0 ? spec->command[0] : "";
    const Brood__ChildStatus__Failure bad = BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND;
    switch (error_number) {
    case ENOENT: return from_missing(spec, command);
    case EACCES:
        return start_failure_of(bad, false,
                                "cannot execute command '%s': permission denied (the file is not "
                                "executable, or the user has no access to it)",
                                command);
    case ENOTDIR:
        return start_failure_of(
            bad, false, "cannot execute command '%s': a component of the path is not a directory",
            command);
    case EISDIR: return start_failure_of(bad, false, "command '%s' is a directory", command);
    case ENOEXEC:
    case ELIBBAD:
        return start_failure_of(
            bad, false,
            "cannot execute command '%s': invalid executable format (the program or "
            "its interpreter is built for another processor or system, or is damaged)",
            command);
    case E2BIG:
        return start_failure_of(
            bad, false, "cannot execute command '%s': the arguments and environment are too long",
            command);
    default: break;
    }
    if (is_transient(error_number)) {
        return start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                                "cannot execute command '%s': %s", command,
                                g_strerror(error_number));
    }
    return start_failure_of(bad, false, "cannot execute command '%s': %s", command,
                            g_strerror(error_number));
}

struct start_failure start_failure_of_missing(const Brood__ChildSpec *spec, const char *why)
{
    return start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND, false, "command '%s' %s%s",
                            spec->command[0], why, spec->image != NULL ? " in the image" : "");
}

bool start_failure_of_node(const Brood__ChildSpec *spec, bool weak, struct start_failure *failure)
{
    if (!weak || spec->process == NULL || !spec->process->forking) return false;
    *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, false,
                                "process.forking requires cgroups, which are not available on this "
                                "node (they are needed to kill the daemon when the lease expires)");
    return true;
}

/* Lists all limits, because the kernel does not report which one it rejected. */
static struct start_failure from_limits(const Brood__Limits *limits, const char *why)
{
    g_autoptr(GString) text = g_string_new(NULL);
    if (limits != NULL && limits->has_memory_bytes)
        g_string_append_printf(text, ", memory_bytes %" PRIu64, limits->memory_bytes);
    if (limits != NULL && limits->has_cpu_millis)
        g_string_append_printf(text, ", cpu_millis %u", limits->cpu_millis);
    if (limits != NULL && limits->has_pids) g_string_append_printf(text, ", pids %u", limits->pids);
    if (limits != NULL && limits->has_nofile)
        g_string_append_printf(text, ", nofile %" PRIu64, limits->nofile);
    return start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, false,
                            "cannot set the resource limits (%s): %s",
                            text->len > 0 ? text->str + 2 : "none", why);
}

static bool runs_artifact(const Brood__ChildSpec *spec)
{
    return spec->n_command > 0 && artifacts_hold_path(spec, spec->command[0]);
}

/* Says why a file may be missing only for the child, or is empty. `path` may be NULL. */
static const char *hint_at_sandbox(const Brood__ChildSpec *spec, const char *path)
{
    if (path == NULL || spec_is_isolated(spec)) return "";
    bool is_temporary = g_str_has_prefix(path, "/tmp/") || g_str_has_prefix(path, "/var/tmp/");
    if (spec->sandbox == NULL || !spec->sandbox->private_tmp || !is_temporary) return "";
    return "; with 'private_tmp', a child has its own /tmp and /var/tmp";
}

struct start_failure start_failure_from_warden(const Brood__ChildSpec *spec, enum warden_step step,
                                               int error_number)
{
    const Brood__ChildStatus__Failure other = BROOD__CHILD_STATUS__FAILURE__START_FAILED;
    const char *why = g_strerror(error_number);
    struct start_failure failure;
    switch (step) {
    case WARDEN_STEP_EXEC:
        if (error_number == EACCES && runs_artifact(spec)) {
            return start_failure_of(
                BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND, false,
                "cannot execute command '%.200s': permission denied (the file is not executable, "
                "or the user "
                "cannot enter the agent's data directory or one of its parents)",
                spec->command[0]);
        }
        if (error_number == ENOENT && spec->n_command > 0 &&
            *hint_at_sandbox(spec, spec->command[0]) != '\0') {
            g_autofree char *text =
                g_strconcat("not found", hint_at_sandbox(spec, spec->command[0]), NULL);
            return start_failure_of_missing(spec, text);
        }
        return from_exec(spec, error_number);
    case WARDEN_STEP_USER:
        if (spec->user == NULL)
            return start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_USER, false,
                                    "cannot switch to the child's user: %s", why);
        return start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_USER, false,
                                "cannot switch to user '%s': %s", spec->user, why);
    case WARDEN_STEP_DIRECTORY:
        if (spec->cwd == NULL) /* for a key, that is its data directory */
            return start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
                                    "cannot enter the default working directory: %s", why);
        return start_failure_of(BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY, false,
                                "cannot enter the working directory '%s': %s%s", spec->cwd, why,
                                hint_at_sandbox(spec, spec->cwd));
    case WARDEN_STEP_LIMITS: return from_limits(spec->limits, why);
    case WARDEN_STEP_CGROUP:
        return start_failure_of(other, true, "cannot create the cgroup: %s", why);
    case WARDEN_STEP_CLONE:
        return start_failure_of(other, true, "cannot create a process: %s", why);
    case WARDEN_STEP_NOTIFY:
        return start_failure_of(other, true, "cannot create the notify socket: %s", why);
    case WARDEN_STEP_TABLE:
        failure = start_failure_of(other, true, "this node cannot run more children");
        failure.postponed = error_number == ESHUTDOWN;
        return failure;
    case WARDEN_STEP_LEASE:
        failure = start_failure_of(other, true, "the node's lease expired");
        failure.postponed = true;
        return failure;
    }
    return start_failure_of(other, true, "cannot start the process: %s", why);
}
