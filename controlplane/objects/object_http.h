/* object_http.h — blocking HTTP requests to other servers and to buckets, on connections that are
 * kept alive. Any thread. */
#ifndef BROOD_OBJECTS_OBJECT_HTTP_H
#define BROOD_OBJECTS_OBJECT_HTTP_H

#include "controlplane/objects/object_disk.h"
#include "lib/tls/watch.h"

struct object_http;
/* Borrows `tls`, the credentials for other servers; NULL: plain HTTP. */
struct object_http *object_http_new(struct tls_watch *tls);
/* Makes all requests fail, those in progress within a second. */
void object_http_cancel(struct object_http *http);
void object_http_free(struct object_http *http);

/* For AWS Signature Version 4. */
struct object_signer {
    char *region, *access_key_id, *secret_access_key;
};

struct object_call {
    const char *method; /* GET, PUT or DELETE */
    const char *url;    /* with a signer, its query must be sorted and fully percent-encoded */
    const struct object_signer *signer; /* NULL: it goes to a server of this cluster */
    const struct object_file *body;     /* of a PUT; other threads may read it meanwhile */
    struct object_file *into;           /* receives the body of a 2xx response; may be NULL */
    uint64_t first_bytes;               /* requests only this much; 0: everything */

    /* The results. */
    long status;   /* 0: there was no complete response */
    GString *text; /* any body that did not go to `into`; the caller frees it */
};
/* Returns true after a complete response of any status. Otherwise the error is that of `into`, or
 * ERROR_AGAIN. A transfer that makes no progress for 30 seconds fails. */
bool object_http_perform(struct object_http *http, struct object_call *call, GError **error);

/* Sends a request for `path` to the server at `address`, which is host:port. `body` and `into` are
 * as above. Returns true for 2xx; ERROR_NOT_FOUND for 404. */
bool object_http_ask_server(struct object_http *http, const char *address, const char *path,
                            const struct object_file *body, struct object_file *into,
                            GError **error);

#endif
