/* object_probe.h — asks a server whether its disk has all objects. HTTP thread only. */
#ifndef BROOD_HTTP_API_OBJECTS_OBJECT_PROBE_H
#define BROOD_HTTP_API_OBJECTS_OBJECT_PROBE_H

#include "http/core/request.h"

/* Starts zeroed, and must not move while a call is in progress. */
struct object_probe {
    request_step *done; /* called after a response or a failure; or NULL */
    struct request *request;
    struct client_call *call; /* in progress, or NULL */
    enum {
        PROBE_UNKNOWN, /* no call has ended yet */
        PROBE_SILENT,
        PROBE_COPYING,
        PROBE_COMPLETE, /* apart from the objects that no server has */
    } result;           /* of the last call */
};

/* Whether the servers' disks have any objects. */
bool object_probe_is_needed(const struct state *state);
/* Asks about `state`, which `request` has locked, unless a call is in progress. The call ends
 * within three seconds. */
void object_probe_send(struct object_probe *probe, struct request *request,
                       const struct state *state, const Brood__ServerRecord *server);
/* Cancels the call without calling `done`. */
void object_probe_cancel(struct object_probe *probe);

#endif
