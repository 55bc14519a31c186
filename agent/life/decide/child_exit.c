#include "agent/life/decide/child_exit.h"
#include "lib/model/spec/signals.h"
#include <signal.h>

#define CODE_OF_SIGKILL 137 /* how a shell exits when its program got SIGKILL */

bool child_exit_is_oom_kill(const struct child_exit *exit)
{
    if (exit->oom == WARDEN_OOM_NONE || exit->has_outlived_oom) return false;
    return exit->signal == SIGKILL || exit->code == CODE_OF_SIGKILL;
}

/* An out-of-memory kill is never a success, even with SIGKILL in success_signals. */
static bool signal_is_success(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    for (size_t i = 0; i < spec->n_success_signals && !child_exit_is_oom_kill(exit); i++)
        if (signal_from_name(spec->success_signals[i]) == exit->signal) return true;
    return false;
}

static bool main_has_succeeded(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    if (!exit->known || !exit->started || exit->before_ready) return false;
    if (exit->signal != 0) return signal_is_success(spec, exit);
    if (exit->code == 0) return true;
    for (size_t i = 0; i < spec->n_success_exit_codes; i++)
        if (spec->success_exit_codes[i] == exit->code) return true;
    return false;
}

bool child_exit_is_unfinished(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    return spec->restart == BROOD__RESTART_POLICY__TEMPORARY && exit->leftover_count > 0 &&
           main_has_succeeded(spec, exit);
}

bool child_exit_is_success(const Brood__ChildSpec *spec, const struct child_exit *exit)
{
    return main_has_succeeded(spec, exit) && !child_exit_is_unfinished(spec, exit);
}
