#include "cli/setup/default_account.h"
#include "lib/base/error.h"
#include "lib/model/spec/spec.h"
#include <pwd.h>

static bool run(const char *command, GError **error)
{
    int status;
    g_autofree char *errors = NULL;
    g_autoptr(GError) problem = NULL;
    bool started = g_spawn_command_line_sync(command, NULL, &errors, &status, &problem);
    if (started && status == 0) return true;
    const char *reason = started ? g_strchomp(errors) : problem->message;
    return error_set(error, ERROR_FAILED, "cannot create the user '" DEFAULT_USER_NAME "': %s",
                     reason);
}

bool default_account_provide(GError **error)
{
    if (getpwnam(DEFAULT_USER_NAME) != NULL) return true;
    /* --force accepts an existing group, and chooses another ID if this one is taken. */
    g_autofree char *add_group = g_strdup_printf(
        "/usr/sbin/groupadd --system --force --gid %u " DEFAULT_USER_NAME, DEFAULT_USER_ID);
    if (!run(add_group, error)) return false;
    g_autoptr(GString) add_user =
        g_string_new("/usr/sbin/useradd --system --home-dir / --shell /usr/sbin/nologin");
    if (getpwuid(DEFAULT_USER_ID) == NULL)
        g_string_append_printf(add_user, " --uid %u", DEFAULT_USER_ID);
    g_string_append(add_user, " --gid " DEFAULT_USER_NAME " " DEFAULT_USER_NAME);
    return run(add_user->str, error);
}
