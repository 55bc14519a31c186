/* identity_file.h — DIR/server.json: who this server is, and which other servers it knows.
 * Blocks on the disk. One thread at a time, except for server_identity_json. */
#ifndef BROOD_SERVER_IDENTITY_FILE_H
#define BROOD_SERVER_IDENTITY_FILE_H

#include "lib/model/schema/api.pb-c.h"
#include "lib/tls/watch.h"
#include <glib.h>
#include <pthread.h>

struct server_identity_options {
    const char *data_dir;
    uint64_t id;
    const char *raft, *http; /* the advertised addresses */
    const char *join;        /* host:port,…; NULL: none */
    bool initialised;        /* Raft has run in this directory */
    uint64_t era_id;         /* of its log; only with `initialised` */
    struct tls_watch *https; /* for requests to the other servers; borrowed; NULL: plain HTTP */
};

/* The identity of a running server. */
struct server_identity {
    Brood__ServerSelf *self; /* call server_identity_store after each change */
    bool stored;             /* the file exists */
    char *data_dir;
    struct tls_watch *https; /* as in the options */
    char **join;             /* the addresses of --join */
    pthread_mutex_t mutex;   /* guards the next one */
    char *shown;
};

/* NULL with an error when the file is damaged or contradicts the options: it is another server's,
 * the log is gone, or the addresses differ and may not change (raft_node_check_move). */
struct server_identity *server_identity_open(const struct server_identity_options *options,
                                             GError **error);
/* Accepts NULL. */
void server_identity_close(struct server_identity *identity);
bool server_identity_store(struct server_identity *identity, GError **error);
/* For http_options.self_json: what is on the disk, so that others may rely on it. Any thread. */
char *server_identity_json(void *identity);
/* Call between starting Raft and its first turn. From then on a missing log is an error. */
bool server_identity_set_initialised(struct server_identity *identity, GError **error);
/* The HTTP addresses of all other known servers, each once: those of --join, the first servers,
 * and those last seen. For g_strfreev. */
char **server_identity_other_addresses(const struct server_identity *identity);
/* Stores the cluster's id and its servers' addresses, if they changed, in case the log is lost. */
void server_identity_record_servers(struct server_identity *identity, const char *cluster_id,
                                    char **addresses);

/* ---- the file of a server that does not run */

/* The actual id of a server started with --id `given`. It differs after a readmission. */
uint64_t identity_file_id(const char *data_dir, uint64_t given);
/* The server's advertised API address, for g_free; NULL if unknown. */
char *identity_file_http(const char *data_dir);
/* Writes the file of a server that begins a cluster of its own. */
bool identity_file_begin(const struct server_identity_options *options, GError **error);
/* Gives the only server of a cluster new addresses; NULL: unchanged. */
bool identity_file_readdress(const char *data_dir, const char *raft, const char *http,
                             GError **error);

/* Read and write a message as JSON in `folder`/`name`; readmission uses them for its record too. A
 * missing file is no error: `*message` is NULL then. */
bool json_file_read(const char *folder, const char *name, const ProtobufCMessageDescriptor *type,
                    void **message, GError **error);
bool json_file_write(const char *folder, const char *name, const ProtobufCMessage *message,
                     GError **error);
#define IDENTITY_FILE "server.json"

#endif
