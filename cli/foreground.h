/* foreground.h — for commands that run until they receive SIGTERM or SIGINT: waiting on the event
 * loop, and running another program. Main thread only; once in a process. */
#ifndef BROOD_CLI_FOREGROUND_H
#define BROOD_CLI_FOREGROUND_H

#include <glib.h>
#include <stdint.h>
#include <uv.h>

#define FOREGROUND_NO_LIMIT (-1)

/* Catches the stop signals and ignores SIGPIPE. The loop must run once more after foreground_end.
 */
void foreground_begin(uv_loop_t *loop);
void foreground_end(void);
/* Whether a stop signal has arrived. */
bool foreground_is_stopping(void);

/* Runs the loop until `*happened`, the time limit or a stop signal. Returns `*happened`. */
bool foreground_await(const bool *happened, int64_t limit_ms);
/* Runs the loop until the time limit or a stop signal. */
void foreground_sleep(int64_t limit_ms);
/* After a stop signal: runs the loop until `*happened`, the time limit or another stop signal. */
void foreground_finish(const bool *happened, int64_t limit_ms);

struct foreground_program {
    char **command;
    char **environment; /* NULL: that of this process */
    const char *input;  /* its standard input; NULL: /dev/null */
    int64_t timeout_ms; /* then its process group is killed */
    bool delays_stop;   /* otherwise a stop signal kills it too */
};
/* Runs the program with the output streams of this process. True if it exits with 0. */
bool foreground_run(const struct foreground_program *program, GError **error);

#endif
