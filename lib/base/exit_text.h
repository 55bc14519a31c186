/* exit_text.h — describes how a process has ended. Pure, and does not allocate. */
#ifndef BROOD_BASE_EXIT_TEXT_H
#define BROOD_BASE_EXIT_TEXT_H

#include <stdio.h>

struct exit_text {
    char text[64];          /* "exited with code 3" or "killed by signal SIGTERM" */
    char after_subject[72]; /* "exited with code 3" or "was killed by signal SIGTERM" */
};

/* The process was killed if `signal` is not 0 or `signal_name` is not NULL; the name is preferred.
 * Use it as exit_text(...).text, which lives until the end of the full expression. */
static inline struct exit_text exit_text(int code, int signal, const char *signal_name)
{
    struct exit_text end;
    if (signal_name != NULL)
        snprintf(end.text, sizeof end.text, "killed by signal %s", signal_name);
    else if (signal != 0) snprintf(end.text, sizeof end.text, "killed by signal %d", signal);
    else snprintf(end.text, sizeof end.text, "exited with code %d", code);
    const char *verb = signal_name != NULL || signal != 0 ? "was " : "";
    snprintf(end.after_subject, sizeof end.after_subject, "%s%s", verb, end.text);
    return end;
}

#endif
