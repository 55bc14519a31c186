/* init: makes this machine a secured cluster of one. It needs no running server. */
#include "cli/command.h"
#include "cli/context.h"
#include "cli/options/config_file.h"
#include "cli/options/settings_options.h"
#include "cli/secret_input.h"
#include "cli/setup/host_context.h"
#include "cli/setup/host_probe.h"
#include "cli/setup/host_restore.h"
#include "cli/setup/host_retire.h"
#include "cli/setup/host_start.h"
#include "controlplane/authority.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "lib/tls/managed.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

static struct restore_options restore_options;

static const struct cli_option init_options[] = {
    {"cluster", 0, OPTION_TEXT(&restore_options.cluster, "NAME"),
     "Name of the cluster and of its context (default: the node name)"},
    {"restore", 0, OPTION_PATH(&restore_options.snapshot, "FILE"),
     "Rebuild a lost cluster from this snapshot"},
    {"recovery-key", 0, OPTION_PATH(&restore_options.keys.recovery_key, "FILE"),
     "File with the recovery key; for a new cluster, a missing one is created instead of printing "
     "the key"},
    {"secrets-key", 0, OPTION_PATH(&restore_options.keys.secrets_key, "FILE"),
     "With --restore, if the recovery key is lost: the secrets.key of one of the cluster's "
     "servers"},
    {"copy", 0, OPTION_FLAG(&restore_options.is_copy),
     "With --restore: create a different cluster, with stopped workloads, for a rehearsal"},
    {"replace", 0, OPTION_FLAG(&restore_options.replace),
     "With --restore: confirm that the former machine with this name is dead"},
    {"allow-missing-blobs", 0, OPTION_FLAG(&restore_options.allow_missing_blobs),
     "With --restore: continue even if a pushed file that a spec uses is missing or damaged"},
    {0},
};

struct init {
    struct host host;
    char *name, *url;            /* of the cluster */
    char *former_url;            /* NULL unless the server's address changes */
    Brood__Authority *authority; /* NULL until it is read or created */
    bool is_new;                 /* this command has created the CA */
    struct secret_keys *keys;
    char *recovery_key;           /* NULL unless it is new, and must be printed */
    struct host_restore *restore; /* NULL without --restore */
    struct context context;       /* the user's context of that name; zeroed if there is none */
};

static bool read_cluster(struct init *init, GError **error)
{
    const struct daemon *server = &init->host.server;
    AS_OWNER(server);
    g_autoptr(GError) problem = NULL;
    message_free(init->authority);
    init->authority = authority_read(server->tls_dir, &problem);
    if (init->authority != NULL || error_is(problem, ERROR_NOT_FOUND)) return true;
    return error_set(error, ERROR_FAILED, "%s", problem->message);
}

/* A new CA is only for a machine without a cluster, or for the only server of an open one. */
static bool check_unattached(const struct host *host, GError **error)
{
    bool has_others = host->self != NULL ? host->self->n_known > 1 : host->cluster_id != NULL;
    if (has_others || host->agent.has_certificate || host->server.has_certificate)
        return error_set(error, ERROR_STALE,
                         "this machine already belongs to a cluster, as the node '%s'", host->name);
    if (host->self != NULL || !daemon_has(&host->server, "join")) return true;
    return error_set(error, ERROR_STALE,
                     "'%s' sets join; remove that line to create a new cluster instead",
                     host->server.config);
}

static bool choose_name(struct init *init, GError **error)
{
    g_autoptr(GError) problem = NULL;
    g_autofree char *former = config_file_get(init->host.server.found, "cluster-name");
    const char *name = restore_options.cluster != NULL ? restore_options.cluster : former;
    init->name = g_strdup(name != NULL ? name : init->host.name);
    if (!name_is_valid(init->name))
        return error_set(
            error, ERROR_INVALID,
            "--cluster: invalid name '%s': only a-z, 0-9, '.', '_' and '-' are allowed",
            init->name);
    if (init->host.self != NULL && former != NULL && strcmp(former, init->name) != 0)
        return error_set(error, ERROR_STALE,
                         "--cluster: the cluster was created as '%s'; to rename it, run 'brood "
                         "cluster set --name'",
                         former);
    if (!context_load(init->name, &init->context, &problem) && !error_is(problem, ERROR_NOT_FOUND))
        return error_set(error, ERROR_FAILED, "%s", problem->message);
    if (init->authority != NULL || init->context.token == NULL) return true;
    return error_set(error, ERROR_STALE,
                     "the context '%s' belongs to another cluster; choose another name with "
                     "--cluster, or run 'brood context rm %s'",
                     init->name, init->name);
}

/* The server stores these in the state when it creates the cluster. */
static bool set_initial_settings(struct init *init, GError **error)
{
    struct host *host = &init->host;
    bool exists = host->self != NULL || init->restore != NULL;
    for (const struct cli_option *option = settings_options; option->name != NULL; option++) {
        const char *value = *(char **)option->value.target;
        if (value == NULL) continue;
        g_autofree char *former = config_file_get(host->server.found, option->name);
        if (exists && g_strcmp0(former, value) != 0)
            return error_set(error, ERROR_STALE,
                             "--%s: the cluster exists already; run 'brood cluster set --%s'",
                             option->name, option->name);
        daemon_set(&host->server, option->name, value);
    }
    return true;
}

static bool configure(struct init *init, GError **error)
{
    struct host *host = &init->host;
    bool was_managed = daemon_has(&host->agent, "tls-dir") && daemon_has(&host->agent, "servers");
    if (!set_initial_settings(init, error)) return false;
    if (!host_configure(host, true, NULL, error)) return false;
    g_autofree char *address = server_api_address(host->server.wanted);
    g_autofree char *former = server_api_address(host->server.found);
    init->url = g_strconcat("https://", address, NULL);
    if (former != NULL && strcmp(former, address) != 0)
        init->former_url = g_strconcat("https://", former, NULL);
    if (!was_managed || init->former_url != NULL || daemon_is_changed(&host->agent))
        daemon_set(&host->agent, "servers", init->url);
    if (host->self != NULL || !daemon_has(&host->server, "id")) {
        g_autofree char *id =
            g_strdup_printf("%" G_GUINT64_FORMAT, host->self != NULL ? host->self->id : 1);
        daemon_set(&host->server, "id", id);
    }
    /* A cluster that was joined or restored has its name already. */
    if (init->authority != NULL && host->cluster_id != NULL) return true;
    daemon_set(&host->server, "cluster-name", init->name);
    return true;
}

static bool check_readable(const struct daemon *server, const char *path, GError **error)
{
    AS_OWNER(server);
    if (faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) == 0) return true;
    return error_set(error, ERROR_FAILED,
                     "the server (user %u) cannot read its secrets key '%s': %s", server->uid, path,
                     g_strerror(errno));
}

/* Creates a key only if nothing can have been sealed with an earlier one. */
static bool provide_secrets_key(const struct init *init, GError **error)
{
    const struct host *host = &init->host;
    g_autofree char *configured = config_file_get(host->server.found, "secrets-key-file");
    if (init->authority != NULL || (configured != NULL && host->self != NULL) ||
        g_file_test(host->secrets_key_file, G_FILE_TEST_EXISTS))
        return check_readable(&host->server, host->secrets_key_file, error);
    g_autofree char *text = secret_generate_key(error);
    if (text == NULL) return false;
    return host_store_secrets_key(host, text, error);
}

/* A repeated command must not pretend that another key opens the backups. */
static bool check_recovery_key(const struct daemon *server, GError **error)
{
    const char *path = restore_options.keys.recovery_key;
    if (path == NULL) return true;
    g_autofree char *first = config_file_get(server->wanted, "recovery-public-key");
    g_autofree char *given = backup_keys_read_public(path, NULL);
    if (first != NULL && g_strcmp0(given, first) == 0) return true;
    return error_set(error, ERROR_STALE,
                     "--recovery-key: the cluster exists already, and was not created with that "
                     "key; run 'brood cluster set --recovery-key'");
}

/* An earlier command may have been interrupted between writing the CA and the configuration. A
 * cluster that has run may have a key already, which only its state shows. */
static bool provide_recovery_key(struct init *init, GError **error)
{
    struct daemon *server = &init->host.server;
    if (init->host.self != NULL ||
        (init->authority != NULL && daemon_has(server, "recovery-public-key")))
        return check_recovery_key(server, error);
    g_autofree char *public_key = NULL;
    if (restore_options.keys.recovery_key != NULL) {
        public_key = backup_keys_provide(restore_options.keys.recovery_key, error);
    } else {
        init->recovery_key = recovery_key_new(error);
        if (init->recovery_key != NULL) public_key = recovery_key_public(init->recovery_key, error);
    }
    if (public_key != NULL) daemon_set(server, "recovery-public-key", public_key);
    return public_key != NULL;
}

/* The CA is written last, because it marks the cluster as created. The server issues its own
 * certificate when it starts. */
static bool provide_authority(struct init *init, GError **error)
{
    const struct daemon *server = &init->host.server;
    if (!daemon_store(server, TLS_DIRECTORY_KEY, server->key, error)) return false;
    if (init->authority != NULL) return true;
    init->is_new = true;
    init->authority = authority_new(NULL, init->keys, error);
    if (init->authority == NULL) return false;
    AS_OWNER(server);
    return authority_write(init->authority, server->tls_dir, error);
}

static bool certify_node(const struct init *init, GError **error)
{
    const struct daemon *agent = &init->host.agent;
    if (agent->is_certified) return true;
    const struct tls_subject subject = {.role = TLS_AGENT, .name = init->host.name};
    g_autofree char *public_key = tls_key_public(agent->key, error);
    if (public_key == NULL) return false;
    g_autofree char *chain =
        authority_sign(init->authority, init->keys, &subject, public_key, error);
    AS_OWNER(agent);
    if (chain == NULL) return false;
    if (!daemon_store(agent, TLS_DIRECTORY_KEY, agent->key, error)) return false;
    return tls_directory_store(agent->tls_dir, init->authority->bundle, chain, error);
}

static void print_next_steps(const struct init *init)
{
    if (init->former_url != NULL && init->host.self != NULL && init->host.self->n_known <= 1)
        puts("The server's address has changed: run 'brood join' again on any other nodes.");
    g_autofree char *former_key = config_file_get(init->host.server.found, "secrets-key-file");
    if (init->host.self != NULL && init->is_new && former_key == NULL)
        puts("Secrets that were set before now are stored unencrypted: change their values.");
    if (init->host.self != NULL && init->is_new)
        puts("Create the key for backups: brood cluster set --recovery-key FILE");
    printf("\nThe dashboard is at %s/\n", init->url);
    puts("To sign in, create a token: brood token create NAME --admin all");
    printf("\nTo add a node, create a join token here, and enter it on the new machine:\n"
           "    brood token join\n"
           "    brood join\n"
           "For a machine that is also a server, add --server to both commands.\n\n"
           "To use the cluster from another computer:\n"
           "    brood login %s --fingerprint %s\n",
           init->url, init->authority->fingerprint);
}

static void print_recovery_key(const struct init *init)
{
    if (init->recovery_key == NULL) return;
    printf("\nSave this recovery key outside the cluster. No backup can be restored without\n"
           "it. It outlasts all machines, and cannot be shown again:\n"
           "    %s\n\n",
           init->recovery_key);
    if (fflush(stdout) == 0) return;
    fputs("warning: the recovery key could not be shown; create another one with 'brood cluster "
          "set --recovery-key FILE'\n",
          stderr);
}

static bool check_restore_options(GError **error)
{
    const struct restore_options *given = &restore_options;
    if (given->snapshot == NULL) {
        if (!given->replace && !given->allow_missing_blobs && !given->is_copy &&
            given->keys.secrets_key == NULL)
            return true;
        return error_set(
            error, ERROR_INVALID,
            "--copy, --secrets-key, --replace and --allow-missing-blobs require --restore");
    }
    if (!backup_keys_are_given(&given->keys))
        return error_set(error, ERROR_INVALID, "--restore requires --recovery-key");
    if (given->is_copy && given->replace)
        return error_set(error, ERROR_INVALID, "--copy and --replace cannot be used together");
    if (given->cluster == NULL) return true;
    if (!given->is_copy)
        return error_set(error, ERROR_INVALID,
                         "--cluster: a restored cluster keeps its name, unless it is a --copy");
    struct fault fault;
    if (name_check(given->cluster, "", &fault)) return true;
    return error_set(error, ERROR_INVALID, "--cluster: %s", fault.detail);
}

static bool restore_cluster(struct init *init, GError **error)
{
    struct host *host = &init->host;
    init->restore = host_restore_open(host, &restore_options, error);
    if (init->restore == NULL) return false;
    const char *name = host_restore_cluster_name(init->restore);
    init->name = g_strdup(name != NULL ? name : host->name);
    if (!configure(init, error)) return false;
    daemon_set(&host->agent, "servers", init->url);
    if (!host_restore_write(init->restore, error)) return false;
    return read_cluster(init, error);
}

static bool prepare(struct init *init, GError **error)
{
    struct host *host = &init->host;
    if (!check_restore_options(error)) return false;
    if (!host_open(host, error)) return false;
    if (!read_cluster(init, error)) return false;
    if (restore_options.snapshot != NULL) {
        if (!restore_cluster(init, error)) return false;
    }
    if (host_server_has_ended(host))
        return error_set(error, ERROR_STALE,
                         "this machine's server was removed, or predates a recovery; run 'brood "
                         "join --server' to add it again, or 'brood leave'");
    if (init->authority == NULL) {
        if (!check_unattached(host, error)) return false;
    }
    if (init->restore != NULL) return true;
    if (!choose_name(init, error)) return false;
    if (!configure(init, error)) return false;
    if (!provide_recovery_key(init, error)) return false;
    return provide_secrets_key(init, error);
}

/* After a restore, the node may have a valid certificate from a CA that the server does not know.
 */
static void check_node_authority(struct init *init)
{
    g_autofree char *trusted = daemon_read_bundle(&init->host.agent);
    if (init->authority != NULL && g_strcmp0(trusted, init->authority->bundle) != 0)
        init->host.agent.is_certified = false;
}

static int start(struct init *init)
{
    g_autoptr(GError) error = NULL;
    struct host *host = &init->host;
    g_autofree char *context =
        host_log_in(host, init->name, init->authority->bundle, restore_options.is_copy, &error);
    if (context == NULL) return host_fail(error);
    int exit_code = host_start(host, true, init->authority->bundle);
    if (exit_code != EXIT_DONE) return exit_code;
    if (init->restore != NULL) host_restore_print_steps(init->restore, context);
    else print_next_steps(init);
    return EXIT_DONE;
}

static int initialize(struct init *init)
{
    g_autoptr(GError) error = NULL;
    struct host *host = &init->host;
    if (!prepare(init, &error)) return host_fail(error);
    check_node_authority(init);
    if (!secret_read_keys(host->secrets_key_file, &init->keys)) return EXIT_FAILED;
    bool unchanged = init->authority != NULL && host->agent.is_certified &&
                     !daemon_is_changed(&host->server) && !daemon_is_changed(&host->agent);
    if (!provide_authority(init, &error)) return host_fail(error);
    if (!certify_node(init, &error)) return host_fail(error);
    if (!host_commit(host, &error)) return host_fail(error);
    printf("This machine is %s set up as a server and as the node '%s'.\n",
           unchanged ? "already" : "now", host->name);
    print_recovery_key(init); /* at once, because a repeated command cannot */
    return start(init);
}

static int run_init(const struct invocation *call)
{
    (void)call;
    struct init init = {0};
    int exit_code = initialize(&init);
    host_restore_close(init.restore);
    host_close(&init.host);
    context_clear(&init.context);
    secret_keys_free(init.keys);
    message_free(init.authority);
    g_free(init.recovery_key);
    g_free(init.name);
    g_free(init.url);
    g_free(init.former_url);
    return exit_code;
}

const struct command init_command = {
    .name = "init",
    .summary = "Create a secured cluster on this machine",
    .usage = "[OPTION...]",
    .description =
        "Makes this machine the first server and node of a cluster with TLS and tokens.\n"
        "Creates the certificate authority, the recovery key and an admin context, updates\n"
        "server.conf and agent.conf, and starts the services. Without systemd, or with\n"
        "--dir, it prints the commands that start them.\n\n"
        "  brood init --cluster production\n"
        "  brood init --restore brood.snapshot --recovery-key recovery.key\n"
        "  brood init --restore brood.snapshot --recovery-key recovery.key --copy\n\n"
        "The command is safe to repeat. It secures an existing single server without\n"
        "losing its state. With another --address, it moves this machine's server and node.\n\n"
        "To add machines, see 'brood join'.",
    .options = {init_options, settings_options, host_options},
    .api = API_NONE,
    .run = run_init,
};
