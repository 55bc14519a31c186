/* http_options.h — the settings of the HTTP server (http/http_server.h). */
#ifndef BROOD_HTTP_CORE_HTTP_OPTIONS_H
#define BROOD_HTTP_CORE_HTTP_OPTIONS_H

#include "controlplane/controlplane.h"
#include "lib/tls/watch.h"

struct http_options {
    const char *listen; /* host:port; port 0: any free one */
    unsigned threads;   /* 0: one */
    uint64_t server_id;
    const char *data_dir;                   /* for objects; used only by http_server_open */
    uint64_t blob_bytes_max, blob_grace_ms; /* of all blobs together, and of an unused one */
    const char *advertise; /* where others reach this server, host:port; NULL: as `listen` */
    const char *version;
    const char *unpacker;     /* the path of brood-unpack; NULL: where it should be installed */
    struct tls_watch *tls;    /* borrowed; NULL: plain HTTP, and no token is needed */
    bool insecure;            /* by --insecure */
    const char *const *hosts; /* its DNS names, for origin_host_is_known */
    const char *const *trusted_proxies;    /* for proxy_find_client */
    const struct secret_keys *secret_keys; /* borrowed; NULL: secrets are stored plain */
    struct key_file *key_file;             /* borrowed; the file of `secret_keys`, or NULL */
    /* What GET /v1/cluster/self returns: JSON text for g_free, called in an HTTP thread. NULL: the
     * route returns 503. */
    char *(*self_json)(void *data);
    void *self_data;
    /* Starts a leadership transfer. Called in an HTTP thread, so it must only signal the loop.
     * NULL: the request is refused. */
    void (*transfer)(void *data);
    void *transfer_data;
    /* See controlplane/server/token_files.h; borrowed until it is closed; NULL or "": there is
     * none. */
    const char *local_token_hash, *admin_token_hash, *own_token_hash;
    bool audit; /* logs the lines of audit.h */
};

#endif
