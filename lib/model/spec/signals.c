#include "lib/model/spec/signals.h"
#include <glib.h>
#include <signal.h>
#include <string.h>

static const char *const names[] = {
    [SIGHUP] = "SIGHUP",       [SIGINT] = "SIGINT",       [SIGQUIT] = "SIGQUIT",
    [SIGILL] = "SIGILL",       [SIGTRAP] = "SIGTRAP",     [SIGABRT] = "SIGABRT",
    [SIGBUS] = "SIGBUS",       [SIGFPE] = "SIGFPE",       [SIGKILL] = "SIGKILL",
    [SIGUSR1] = "SIGUSR1",     [SIGSEGV] = "SIGSEGV",     [SIGUSR2] = "SIGUSR2",
    [SIGPIPE] = "SIGPIPE",     [SIGALRM] = "SIGALRM",     [SIGTERM] = "SIGTERM",
    [SIGSTKFLT] = "SIGSTKFLT", [SIGCHLD] = "SIGCHLD",     [SIGCONT] = "SIGCONT",
    [SIGSTOP] = "SIGSTOP",     [SIGTSTP] = "SIGTSTP",     [SIGTTIN] = "SIGTTIN",
    [SIGTTOU] = "SIGTTOU",     [SIGURG] = "SIGURG",       [SIGXCPU] = "SIGXCPU",
    [SIGXFSZ] = "SIGXFSZ",     [SIGVTALRM] = "SIGVTALRM", [SIGPROF] = "SIGPROF",
    [SIGWINCH] = "SIGWINCH",   [SIGIO] = "SIGIO",         [SIGPWR] = "SIGPWR",
    [SIGSYS] = "SIGSYS",
};

/* Counted from SIGRTMIN, which the C library decides on when the program starts. */
static const char *const realtime_names[] = {
    "SIGRTMIN",    "SIGRTMIN+1",  "SIGRTMIN+2",  "SIGRTMIN+3",  "SIGRTMIN+4",  "SIGRTMIN+5",
    "SIGRTMIN+6",  "SIGRTMIN+7",  "SIGRTMIN+8",  "SIGRTMIN+9",  "SIGRTMIN+10", "SIGRTMIN+11",
    "SIGRTMIN+12", "SIGRTMIN+13", "SIGRTMIN+14", "SIGRTMIN+15", "SIGRTMIN+16", "SIGRTMIN+17",
    "SIGRTMIN+18", "SIGRTMIN+19", "SIGRTMIN+20", "SIGRTMIN+21", "SIGRTMIN+22", "SIGRTMIN+23",
    "SIGRTMIN+24", "SIGRTMIN+25", "SIGRTMIN+26", "SIGRTMIN+27", "SIGRTMIN+28", "SIGRTMIN+29",
    "SIGRTMIN+30", "SIGRTMIN+31",
};

static int realtime_from_name(const char *name)
{
    for (int i = 0; i < (int)G_N_ELEMENTS(realtime_names); i++)
        if (SIGRTMIN + i <= SIGRTMAX && strcmp(realtime_names[i], name) == 0) return SIGRTMIN + i;
    if (strcmp(name, "SIGRTMAX") == 0) return SIGRTMAX;
    if (!g_str_has_prefix(name, "SIGRTMAX-")) return 0;
    const char *digits = name + strlen("SIGRTMAX-");
    gint64 below;
    bool valid = digits[0] >= '1' &&
                 g_ascii_string_to_signed(digits, 10, 1, SIGRTMAX - SIGRTMIN, &below, NULL);
    return valid ? SIGRTMAX - (int)below : 0;
}

int signal_from_name(const char *name)
{
    if (name == NULL || strncmp(name, "SIG", 3) != 0) return 0;
    for (int i = 1; i < (int)G_N_ELEMENTS(names); i++)
        if (names[i] != NULL && strcmp(names[i], name) == 0) return i;
    if (strcmp(name, "SIGPOLL") == 0) return SIGPOLL;
    if (strcmp(name, "SIGIOT") == 0) return SIGIOT;
    return realtime_from_name(name);
}

const char *signal_to_name(int signal)
{
    if (signal > 0 && signal < (int)G_N_ELEMENTS(names)) return names[signal];
    if (signal < SIGRTMIN || signal > SIGRTMAX) return NULL;
    return realtime_names[signal - SIGRTMIN];
}
