/* context.h — the clusters that the user has logged in to. A context binds a token to the addresses
 * and the CA of one cluster.
 *
 * All contexts are in $XDG_CONFIG_HOME/brood/contexts, with mode 0600. Each change is atomic and
 * durable, and concurrent processes lose no update. The functions block and print nothing. */
#ifndef BROOD_CLI_CONTEXT_H
#define BROOD_CLI_CONTEXT_H

#include <glib.h>
#include <stdint.h>

/* Only `name` and `servers` are required. */
typedef struct context {
    char *name;
    char *servers;           /* URL[,URL], as the user gave them */
    char *known_servers;     /* those and the ones that the cluster has listed, the best first */
    char *cluster_id;        /* NULL: the cluster has not been contacted yet */
    uint64_t era_id;         /* the latest era in which the cluster has responded */
    char *authority;         /* the trusted CAs in PEM; NULL: those of the system */
    char *token;             /* its secret */
    char *certificate, *key; /* absolute paths of a client certificate and its key */
    /* The --tls-dir of a server on this machine, or NULL. If set, no token is stored: each load
     * takes the token, the CAs and the address from that server's files. */
    char *server_tls_dir;
} cli_context;
/* Frees the strings, and sets them to NULL. */
void context_clear(struct context *context);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(cli_context, context_clear)

/* The URLs to try, separated by commas; borrowed. */
static inline const char *context_servers(const struct context *context)
{
    return context->known_servers != NULL ? context->known_servers : context->servers;
}
/* Whether the URL was given at the login, or has been learned since. */
bool context_has_server(const struct context *context, const char *url);

/* Returns the names of all contexts, for g_strfreev, or NULL with an error. */
char **context_names(GError **error);
/* Fills the zeroed `context`. A NULL `name` means the current context; if there is none, the call
 * succeeds and leaves `context` zeroed. An unknown name is ERROR_NOT_FOUND. */
bool context_load(const char *name, struct context *context, GError **error);
/* False also if the contexts cannot be read. */
bool context_is_current(const char *name);

/* Stores a copy of `context`, and makes it current. It replaces a context of the same name only if
 * that is of the same cluster, or has no token. Otherwise it fails with
 * ERROR_STALE, because that token may be the only one of another cluster. */
bool context_store(const struct context *context, GError **error);
/* Writes what has been learned about a loaded context. Does nothing if that has been removed or has
 * got another token, other `servers` or a later era in the meantime. */
bool context_update(const struct context *context, GError **error);

/* Both fail with ERROR_NOT_FOUND for an unknown name. After the removal of the current context,
 * none is current. */
bool context_use(const char *name, GError **error);
bool context_remove(const char *name, GError **error);

#endif
