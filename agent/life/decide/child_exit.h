/* child_exit.h — how a process ended, and whether its spec counts that as a success. Pure. */
#ifndef BROOD_AGENT_LIFE_DECIDE_CHILD_EXIT_H
#define BROOD_AGENT_LIFE_DECIDE_CHILD_EXIT_H

#include "agent/helpers/warden/protocol.h"
#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>
#include <stdint.h>

/* How a process ended. */
struct child_exit {
    bool known;               /* false: no warden saw how it ended */
    bool started;             /* false: its program was never executed */
    unsigned cut_off_calls;   /* that it had received, and did not answer in its last moments */
    bool fenced;              /* killed because the node's lease had ended */
    bool stopped;             /* the warden stopped it, on request or in a shutdown */
    bool before_ready;        /* a success by its code, but the child was not ready yet */
    int code;                 /* of exit(); -1 when a signal ended it */
    int signal;               /* that ended it, or 0 */
    enum warden_oom oom;      /* was any of its processes killed for lack of memory? */
    bool has_outlived_oom;    /* it was seen running after the last of those kills */
    const char *error_line;   /* of its stderr, borrowed; NULL: none */
    const char *taken_port;   /* after a short run: who holds its port; borrowed, or NULL */
    const char *denied_calls; /* the names of system calls; borrowed, or NULL */
    int sent_signal;          /* the stop signal that was sent, or 0 */
    bool late;                /* it did not end within limit_ms after that, and was killed */
    int64_t limit_ms;
    unsigned leftover_count;    /* processes that outlived the main one */
    const char *leftover_names; /* their names; if late, of those killed. Borrowed */
};

/* Whether the kernel has killed the process itself for lack of memory, or the program of a shell.
 */
bool child_exit_is_oom_kill(const struct child_exit *exit);
/* Whether the main process of a job has succeeded, but its subprocesses had to be stopped. */
bool child_exit_is_unfinished(const Brood__ChildSpec *spec, const struct child_exit *exit);
/* Does the spec count this exit as a success? */
bool child_exit_is_success(const Brood__ChildSpec *spec, const struct child_exit *exit);

#endif
