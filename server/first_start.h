/* first_start.h — a server finds the other first servers of its cluster: the shell around
 * controlplane/decide/bootstrap.h. */
#ifndef BROOD_SERVER_FIRST_START_H
#define BROOD_SERVER_FIRST_START_H

#include "model/brood.pb-c.h"
#include <glib.h>
#include <stdbool.h>

struct join_options {
    const char *data_dir;    /* holds server.json */
    uint64_t id;             /* join_own_id's */
    const char *raft, *http; /* as the others are told */
    const char *addresses;   /* host:port,…; NULL: none */
    unsigned expect;
    bool initialised;      /* Raft has run in this directory */
    bool tls, peer_secret; /* by what it and the others know each other */
};

/* Under which id does the server run that was started with --id `given`? Another one, when it has
 * lost its files in this directory before, and has come back as a new server. */
uint64_t join_own_id(const char *data_dir, uint64_t given);

struct join;
/* Reads server.json. NULL with an error when it is damaged, or contradicts the options: another
 * server's, one whose log is gone, one that the others know under another address. */
struct join *join_open(const struct join_options *options, GError **error);
void join_close(struct join *join);
/* For http_options.self_json: what others may count on, because it is on the disk. For g_free; any
 * thread. */
char *join_self_json(void *join);
/* Asks the others until all agree who the first servers are; returns at once when that is known.
 * Blocks the caller's thread, for as long as it takes; says on stderr what it waits for. False with
 * an error: it will never be; without one: SIGTERM or SIGINT came. */
bool join_wait(struct join *join, GError **error);
/* The first servers, sorted by id; none for a directory that was initialised without them.
 * Borrowed. */
Brood__Server *const *join_members(const struct join *join, size_t *count);
/* Raft has been started, but has not run yet: from now on its log is missed when it is gone. The
 * others may know. */
bool join_set_initialised(struct join *join, GError **error);

/* For peer_options.cluster; NULL: not known. For g_free. */
char *join_cluster_name(const struct join *join);
/* HTTP addresses of all other servers that are known: those of --join, the first ones, and those
 * that were seen last. NULL-terminated, each once; for g_strfreev. */
char **join_other_addresses(struct join *join);
/* Keeps the cluster's id and the addresses of its servers, as the state names them, for the day
 * when nothing else is left. Any thread; writes only what has changed. */
void join_note_servers(void *join, const char *cluster_id, char *const *addresses);
/* As it was last kept; NULL: never. For g_free. */
char *join_cluster_id(struct join *join);

#endif
