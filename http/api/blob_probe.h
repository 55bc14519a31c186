/* blob_probe.h — asks a server which blobs it lacks, and whether it lacks objects. HTTP thread
 * only. */
#ifndef BROOD_HTTP_API_BLOB_PROBE_H
#define BROOD_HTTP_API_BLOB_PROBE_H

#include "http/core/request.h"

/* Starts zeroed, and must not move while a call is in progress. */
struct blob_probe {
    request_step *done; /* called after a response or a failure; or NULL */
    struct request *request;
    struct client_call *call; /* in progress, or NULL */
    GHashTable *missing;      /* checksums, from the last call; NULL: the server did not respond */
    bool lacks_more;          /* more are missing than fit in one page */
    bool lacks_objects;       /* of saved files, which it is still copying */
    bool has_result;          /* a call has ended */

    /* Private, of the call in progress. */
    uint64_t index;
    bool will_lack_objects;
};

/* Whether the servers keep any files beside the state. */
bool blob_probe_is_needed(const struct state *state);
/* Asks about `state`, which `request` has locked, unless a call is in progress. The call ends
 * within five seconds. */
void blob_probe_send(struct blob_probe *probe, struct request *request, const struct state *state,
                     const Brood__ServerRecord *server);
/* Cancels the call without calling `done`, and frees the result. */
void blob_probe_clear(struct blob_probe *probe);

#endif
