/* host.h — the settings and credentials of this machine's server and agent, as `brood init` and
 * `brood join` read and change them. See docs/design/security.md#joining.
 *
 * A command opens the host, makes all its checks, writes the credentials, and calls host_commit
 * last. Until then no setting refers to the new files, and a repeated command reuses them. The
 * functions block, and are for the main thread. */
#ifndef BROOD_CLI_SETUP_HOST_H
#define BROOD_CLI_SETUP_HOST_H

#include "cli/options/options.h"
#include "lib/model/schema/api.pb-c.h"
#include <dirent.h>
#include <sys/types.h>

/* --address, --name, --label, --dir, --port and --timeout, which the functions below obey. */
extern const struct cli_option host_options[];
/* Only --dir. */
extern const struct cli_option host_directory_options[];

struct daemon {
    const char *kind;     /* "server" or "agent" */
    char *config;         /* the path of its configuration file */
    char *found, *wanted; /* the text of that file before and after the command */
    char *data_dir, *tls_dir;
    uid_t uid; /* the owner of the data directory, as whom the daemon runs */
    gid_t gid;
    char *key;            /* in PEM; a new one, not yet stored, if it had none */
    bool has_certificate; /* there is such a file */
    bool is_certified;    /* that certificate is valid now */
};

typedef struct host {
    char *directory; /* of the configuration files */
    DIR *lock;       /* that directory */
    bool is_system;  /* the installed configuration, not that of --dir */
    struct daemon server, agent;
    char *name;              /* of the node */
    char *cluster_id;        /* of the cluster whose data is here; NULL: there is none */
    Brood__ServerSelf *self; /* NULL: no server has run here */
    char *secrets_key_file;  /* the servers' secrets key; may not exist yet */
    char *agent_key_file;    /* the agent's own secrets key; may not exist yet */
    bool is_admitted;        /* the cluster has accepted the node during this command */
    int64_t deadline_ms;     /* of --timeout, as a time of monotonic_ms */
    GHashTable *reasons;     /* see host_print_reason */
} setup_host;

/* Waits until no other command has the host open, and reads it into the zeroed `host`. Creates
 * nothing but the directory of --dir. The caller closes the host after an error too.
 * errors  ERROR_INVALID: an option is wrong. ERROR_STALE: it contradicts what is on this machine */
bool host_open(struct host *host, GError **error);
void host_close(struct host *host);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(setup_host, host_close)

/* Sets the agent's listen address, name, labels, default user and credentials in `wanted`, and
 * `with_server` also those of the server. Existing addresses stay, unless an option replaces them
 * or they are the loopback addresses of an open cluster. The default is the address from which this
 * machine reaches `peer` (host:port; NULL: the default route). Fails if it cannot listen on an
 * address. */
bool host_configure(struct host *host, bool with_server, const char *peer, GError **error);
/* Creates the agent's secrets key and, without --dir, the default user, if they are missing. Then
 * durably replaces the configuration files that have changed. Both are written in full before the
 * first is replaced. */
bool host_commit(const struct host *host, GError **error);
/* The last step of host_commit alone. */
bool host_store_settings(const struct host *host, GError **error);
/* Stores the servers' secrets key so that the server can read it. A file with other contents is
 * kept under another name, which is printed, because backups may depend on it. */
bool host_store_secrets_key(const struct host *host, const char *text, GError **error);
/* Prints the error of any function here, and returns its exit code. */
int host_fail(const GError *error);

/* The advertised host:port of the API in a server's settings, for g_free; NULL if there is none. */
char *server_api_address(const char *settings);

/* These three use `wanted`. */
bool daemon_has(const struct daemon *daemon, const char *setting);
void daemon_set(struct daemon *daemon, const char *setting, const char *value);
bool daemon_is_changed(const struct daemon *daemon);
/* Durably replaces a private file in `tls_dir`, and creates that directory if necessary. */
bool daemon_store(const struct daemon *daemon, const char *name, const char *text, GError **error);

/* Makes root act as the daemon's user until the end of the block. That user controls the data
 * directory, and could otherwise use a symbolic link to make root read or replace any file. */
#define AS_OWNER(daemon)                                                                           \
    G_GNUC_UNUSED __attribute__((cleanup(daemon_leave))) bool as_owner = daemon_enter(daemon)
bool daemon_enter(const struct daemon *daemon);
void daemon_leave(const bool *entered);

#endif
