/* blob_probe.h — asks a server which blobs it lacks. HTTP thread only. */
#ifndef BROOD_HTTP_API_BLOBS_BLOB_PROBE_H
#define BROOD_HTTP_API_BLOBS_BLOB_PROBE_H

#include "http/request.h"

/* Starts zeroed, and must not move while a call is in progress. */
struct blob_probe {
    void (*done)(struct request *request); /* called after a response or a failure; or NULL */
    struct request *request;
    struct client_call *call; /* in progress, or NULL */
    GHashTable *missing;      /* checksums, from the last call; NULL: the server did not respond */
    bool lacks_more;          /* more are missing than fit in one page */
    bool has_result;          /* a call has ended */
};

/* Asks about the blobs in the state that `request` has read, unless a call is in progress. The call
 * ends within two seconds. The read lock may be held. */
void blob_probe_send(struct blob_probe *probe, struct request *request,
                     const Brood__ServerRecord *server);
/* Cancels the call without calling `done`, and frees the result. */
void blob_probe_clear(struct blob_probe *probe);

#endif
