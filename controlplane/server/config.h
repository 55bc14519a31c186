/* config.h — the settings of `brood server`, and their validation. Pure. */
#ifndef BROOD_SERVER_CONFIG_H
#define BROOD_SERVER_CONFIG_H

#include "controlplane/decide/disk_reserve.h"
#include "lib/model/limits.h"
#include "lib/model/server_settings.h"
#include <glib.h>
#include <stdint.h>

/* The flags, under their own names; strings are NULL where a flag was not given. */
struct config {
    gint64 id;
    char *data_dir;
    char *http, *raft;    /* host:port to listen on */
    char *advertise_http; /* host:port advertised to others; NULL: as `http` */
    int bootstrap_expect; /* 0: derived from --join (1 without it); stays 0 if the server `joins` */
    char *join;           /* host:port,host:port: HTTP addresses of the first servers, or of those
                           * that run */
    bool joins;           /* not an initial server (set by config_check) */
    char *name;           /* of the machine; may be NULL */
    char *cluster_name;   /* for a cluster that has none; may be NULL */
    const Brood__ServerSettings *initial_settings; /* likewise */
    gint64 lease_ms;                               /* of a new cluster */
    bool lease_given;                              /* it is not merely the default */
    int election_ms, heartbeat_ms;
    int snapshot_threshold, snapshot_trailing; /* log entries */
    int64_t disk_reserve;                      /* bytes; see disk_reserve_bytes */
    uint64_t blob_store_bytes;
    int64_t blob_grace_ms;
    int http_threads;
    char *admin_token_file;
    char *pid_file;
    struct secret_keys *secret_keys;   /* of --secrets-key-file */
    struct key_file *key_file;         /* changes `secret_keys`; NULL if they are */
    char *tls_cert, *tls_key, *tls_ca; /* all three or none */
    char *tls_dir;                     /* instead of those, which config_check then sets */
    bool insecure;                     /* allows non-loopback addresses without TLS */
    char **trusted_proxies;            /* IP addresses whose X-Forwarded-For is believed */
};

/* Elections start after 300 ms of silence, ten heartbeats; after 225 if the machine is gone.
 * Agents must find a leader again well within a lease of 3 s, also when all servers start again;
 * pre-vote keeps a server that was merely slow from deposing a leader. The log between two
 * snapshots stays in memory, about 300 bytes an entry, so 4096 + 4096 entries are 2.5 MiB; a state
 * that is larger than that has a longer log (raft_node_snapshot.c). */
#define CONFIG_DEFAULTS                                                                            \
    {.lease_ms = LIMIT_LEASE_DEFAULT_MS,                                                           \
     .election_ms = 300,                                                                           \
     .heartbeat_ms = 30,                                                                           \
     .snapshot_threshold = 4096,                                                                   \
     .snapshot_trailing = 4096,                                                                    \
     .disk_reserve = DISK_RESERVE_DEFAULT,                                                         \
     .blob_store_bytes = UINT64_C(20) << 30,                                                       \
     .blob_grace_ms = 24 * 3600 * 1000,                                                            \
     .http_threads = 1}

/* Whether the server is secured: both ports use TLS, and the API requires credentials. */
bool config_is_closed(const struct config *config);

/* Validates and normalises an address that is advertised to other servers. */
bool config_check_advertised(const char *flag, char **address, GError **error);

/* Checks ranges and addresses, and fills in derived settings. "localhost" becomes 127.0.0.1 in
 * `raft`. Errors name the flag. */
bool config_check(struct config *config, GError **error);

#endif
