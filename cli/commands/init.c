/* init: makes this machine a secured cluster of one. It needs no running server. */
#include "cli/command.h"
#include "cli/context.h"
#include "cli/options/config_file.h"
#include "cli/secret_input.h"
#include "cli/setup/host_start.h"
#include "controlplane/authority.h"
#include "controlplane/server/token_files.h"
#include "lib/base/error.h"
#include "lib/base/files/small_file.h"
#include "lib/base/message.h"
#include "lib/base/random.h"
#include "lib/model/spec/spec.h"
#include "lib/tls/managed.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#define ADMIN_TOKEN_FILE "admin-token"

static char *cluster_option;

static const struct cli_option init_options[] = {
    {"cluster", 0, OPTION_TEXT(&cluster_option, "NAME"),
     "Name of the cluster and of its context (default: the node name)"},
    {0},
};

struct init {
    struct host host;
    char *name, *url;            /* of the cluster */
    char *former_url;            /* NULL unless the server's address changes */
    Brood__Authority *authority; /* NULL until it is read or created */
    char *admin_token;           /* NULL: only its hash is left, or the cluster began elsewhere */
    bool has_token_file;         /* with that token or its hash */
    struct secret_keys *keys;
    struct context context; /* the user's context of that name; zeroed if there is none */
};

static bool read_cluster(struct init *init, GError **error)
{
    const struct daemon *server = &init->host.server;
    AS_OWNER(server);
    g_autoptr(GError) problem = NULL;
    g_autofree char *path = g_build_filename(server->tls_dir, ADMIN_TOKEN_FILE, NULL);
    init->admin_token = small_file_read(path, NULL);
    init->has_token_file = init->admin_token != NULL;
    if (init->has_token_file && g_str_has_prefix(init->admin_token, ADMIN_TOKEN_HASH_PREFIX))
        g_clear_pointer(&init->admin_token, g_free);
    init->authority = authority_read(server->tls_dir, &problem);
    return init->authority != NULL || error_is(problem, ERROR_NOT_FOUND) ||
           error_set(error, ERROR_FAILED, "%s", problem->message);
}

/* A new CA is only for a machine without a cluster, or for the only server of an open one. */
static bool check_unattached(const struct host *host, GError **error)
{
    bool has_others = host->self != NULL ? host->self->n_known > 1 : host->cluster_id != NULL;
    if (has_others || host->agent.has_certificate || host->server.has_certificate)
        return error_set(error, ERROR_STALE,
                         "this machine already belongs to a cluster, as the node '%s'", host->name);
    return host->self != NULL || !daemon_has(&host->server, "join") ||
           error_set(error, ERROR_STALE,
                     "'%s' sets join; remove that line to create a new cluster instead",
                     host->server.config);
}

static bool choose_name(struct init *init, GError **error)
{
    g_autoptr(GError) problem = NULL;
    g_autofree char *former = config_file_get(init->host.server.found, "cluster-name");
    init->name = g_strdup(cluster_option != NULL ? cluster_option
                          : former != NULL       ? former
                                                 : init->host.name);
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
    return init->authority != NULL || init->context.token == NULL ||
           error_set(error, ERROR_STALE,
                     "the context '%s' belongs to another cluster; choose another name with "
                     "--cluster, or run 'brood context rm %s'",
                     init->name, init->name);
}

static bool configure(struct init *init, GError **error)
{
    struct host *host = &init->host;
    bool was_managed = daemon_has(&host->agent, "tls-dir");
    if (!host_configure(host, true, NULL, error)) return false;
    g_autofree char *address = server_api_address(host->server.wanted);
    g_autofree char *former = server_api_address(host->server.found);
    if (host->self != NULL && host->self->n_known > 1 && g_strcmp0(host->self->http, address) != 0)
        return error_set(error, ERROR_STALE,
                         "the other servers know this one as %s; only the sole server of a "
                         "cluster can change its address",
                         host->self->http);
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
    if (init->authority != NULL && !init->has_token_file) return true;
    g_autofree char *path = g_build_filename(host->server.tls_dir, ADMIN_TOKEN_FILE, NULL);
    daemon_set(&host->server, "admin-token-file", path);
    daemon_set(&host->server, "cluster-name", init->name);
    return true;
}

static bool check_readable(const struct daemon *server, const char *path, GError **error)
{
    AS_OWNER(server);
    return faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) == 0 ||
           error_set(error, ERROR_FAILED,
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
    return text != NULL && host_store_secrets_key(host, text, error);
}

/* The CA is written last, because it marks the cluster as created. The server issues its own
 * certificate when it starts. */
static bool provide_authority(struct init *init, GError **error)
{
    const struct daemon *server = &init->host.server;
    if (!daemon_store(server, TLS_DIRECTORY_KEY, server->key, error)) return false;
    if (init->authority != NULL) return true;
    if (init->admin_token == NULL && (init->admin_token = random_secret_new(error)) == NULL)
        return false;
    AS_OWNER(server);
    return daemon_store(server, ADMIN_TOKEN_FILE, init->admin_token, error) &&
           (init->authority = authority_new(NULL, init->keys, error)) != NULL &&
           authority_write(init->authority, server->tls_dir, error);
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
    return chain != NULL && daemon_store(agent, TLS_DIRECTORY_KEY, agent->key, error) &&
           tls_directory_store(agent->tls_dir, init->authority->bundle, chain, error);
}

/* An existing context keeps its token, which the user may have replaced. */
static bool provide_context(const struct init *init, GError **error)
{
    struct context context = init->context;
    if (context.token == NULL) {
        context = (struct context){
            .name = init->name, .authority = init->authority->bundle, .token = init->admin_token};
    } else if (g_strcmp0(context.servers, init->former_url) != 0) {
        return true;
    }
    context.servers = init->url;
    context.known_servers = NULL;
    return context.token == NULL || context_store(&context, error);
}

/* The file holds the token itself only until the context does, so that an interrupted command can
 * be resumed. */
static bool replace_token_by_hash(const struct init *init, GError **error)
{
    if (init->admin_token == NULL) return true;
    char hash[TOKEN_HASH_SIZE];
    struct fault fault;
    if (!token_hash(init->admin_token, hash, &fault))
        return error_set(error, ERROR_FAILED, "'%s/" ADMIN_TOKEN_FILE "': %s",
                         init->host.server.tls_dir, fault.detail);
    g_autofree char *text = g_strconcat(ADMIN_TOKEN_HASH_PREFIX, hash, NULL);
    return daemon_store(&init->host.server, ADMIN_TOKEN_FILE, text, error);
}

static void print_next_steps(const struct init *init)
{
    if (init->former_url != NULL && init->host.self != NULL)
        puts("The server's address has changed: run 'brood join' again on any other nodes.");
    g_autofree char *former_key = config_file_get(init->host.server.found, "secrets-key-file");
    if (init->host.self != NULL && init->admin_token != NULL && former_key == NULL)
        puts("Secrets that were set before now are stored unencrypted: change their values.");
    printf("\nThe dashboard is at %s/\n", init->url);
    if (init->admin_token != NULL || init->context.token != NULL)
        printf("The admin token is in your context '%s': brood context show --print token\n",
               init->name);
    else
        printf("You are not logged in. For a new admin token, run:\n"
               "    brood server recover-token --data-dir %s\n",
               init->host.server.data_dir);
    printf("\nTo add a node, create a join token here, and enter it on the new machine:\n"
           "    brood token join\n"
           "    brood join\n"
           "For a machine that is also a server, add --server to both commands.\n\n"
           "To use the cluster from another computer:\n"
           "    brood login %s --fingerprint %s\n\n"
           "Back up %s now, and run 'brood cluster snapshot save' regularly.\n"
           "Without that key, the CA and the secrets in a snapshot cannot be restored.\n",
           init->url, init->authority->fingerprint, init->host.secrets_key_file);
}

static int initialize(struct init *init)
{
    g_autoptr(GError) error = NULL;
    struct host *host = &init->host;
    if (!host_open(host, &error) || !read_cluster(init, &error) ||
        (init->authority == NULL && !check_unattached(host, &error)) ||
        !choose_name(init, &error) || !configure(init, &error) ||
        !provide_secrets_key(init, &error))
        return host_fail(error);
    if (!secret_read_keys(host->secrets_key_file, &init->keys)) return EXIT_FAILED;
    bool unchanged = init->authority != NULL && host->agent.is_certified &&
                     !daemon_is_changed(&host->server) && !daemon_is_changed(&host->agent);
    if (!provide_authority(init, &error) || !certify_node(init, &error) ||
        !provide_context(init, &error))
        return host_fail(error);
    if (!replace_token_by_hash(init, &error)) return host_fail(error);
    if (!host_commit(host, &error)) return host_fail(error);
    printf("This machine is %s set up as a server and as the node '%s'.\n",
           unchanged ? "already" : "now", host->name);
    int exit_code = host_start(host, true, init->authority->bundle);
    if (exit_code == EXIT_DONE) print_next_steps(init);
    return exit_code;
}

static int run_init(const struct invocation *call)
{
    (void)call;
    struct init init = {0};
    int exit_code = initialize(&init);
    host_close(&init.host);
    context_clear(&init.context);
    secret_keys_free(init.keys);
    message_free(init.authority);
    g_free(init.name);
    g_free(init.url);
    g_free(init.former_url);
    g_free(init.admin_token);
    return exit_code;
}

const struct command init_command = {
    .name = "init",
    .summary = "Create a secured cluster on this machine",
    .usage = "[OPTION...]",
    .description =
        "Makes this machine the first server and node of a cluster with TLS and tokens.\n"
        "Creates the certificate authority, the secrets key and an admin context, updates\n"
        "server.conf and agent.conf, and starts the services. Without systemd, or with\n"
        "--dir, it prints the commands that start them.\n\n"
        "  brood init --cluster production\n\n"
        "The command is safe to repeat. It secures an existing single server without\n"
        "losing its state. With another --address, it moves the only server of a cluster.\n\n"
        "To add machines, see 'brood join'.",
    .options = {init_options, host_options},
    .api = API_NONE,
    .run = run_init,
};
