/* child_wait.h — ?wait=running|stopped&timeout_ms=N&stable_ms=N: waits until a child is there, and
 * stays, or says why it cannot be. HTTP thread only. */
#ifndef BROOD_HTTP_API_CHILD_WAIT_H
#define BROOD_HTTP_API_CHILD_WAIT_H

#include "http/request.h"
#include "raft_fsm/state.h"

enum child_wait_until { CHILD_WAIT_NOT, CHILD_WAIT_RUNNING, CHILD_WAIT_STOPPED, CHILD_WAIT_GONE };

struct child_wait {
    enum child_wait_until until;
    uint64_t timeout_ms;
    bool patient;       /* none was given: a child that is stopping has its own time beside it */
    uint64_t stable_ms; /* for one whose spec has no readiness: it has run for so long by then */
};

/* Reads the parameters; false after the problem has been answered. A DELETE waits until the child
 * is gone, whatever ?wait says. */
bool child_wait_parse(struct request *request, struct child_wait *wait);

/* Waits for the child called `name` (which stays valid as long as the request) as `written` by this
 * request (NULL: as it is), then calls `reached` with `status`; otherwise answers 409 conflict when
 * it cannot be, or somebody else has changed it, 504 when the time has passed, 404 when the child
 * is gone. */
void child_wait_start(struct request *request, const struct child_wait *wait, const char *name,
                      const struct child_record *written, unsigned status,
                      void (*reached)(struct request *request, unsigned status));

#endif
