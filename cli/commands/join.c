/* join: adds this machine to a cluster, in exchange for a join token. */
#include "agent/store/agent_identity.h"
#include "cli/command.h"
#include "cli/context.h"
#include "cli/options/config_file.h"
#include "cli/secret_input.h"
#include "cli/setup/host_start.h"
#include "cli/trust.h"
#include "lib/base/message.h"
#include "lib/model/auth/join_token.h"
#include "lib/model/json/json.h"
#include "lib/tls/issue.h"
#include "lib/tls/managed.h"
#include <stdio.h>

static struct {
    bool server;
    char *token_file;
} options;

static const struct cli_option join_options[] = {
    {"server", 0, OPTION_FLAG(&options.server), "Join as a server as well as a node"},
    {"token-file", 0, OPTION_TEXT(&options.token_file, "FILE"),
     "File with the join token (default: standard input, or a prompt)"},
    {0},
};

static int read_token(const struct invocation *call, struct join_token *token)
{
    /* The usual message about an argument would copy the token into a log. */
    if (call->count > 0)
        return command_fail(EXIT_USAGE, "brood join takes no arguments, because all users can see "
                                        "them; pass the token on standard input or in a file");
    struct fault fault;
    g_autoptr(GError) error = NULL;
    g_autofree char *text = secret_ask("Join token: ", options.token_file, &error);
    if (text == NULL)
        return command_fail(EXIT_USAGE, "cannot read the join token: %s", error->message);
    if (!join_token_parse(text, token, &fault)) return command_fail(EXIT_USAGE, "%s", fault.detail);
    if (token->for_server == options.server) return EXIT_DONE;
    return command_fail(EXIT_DENIED, "%s",
                        options.server ? "this join token is for nodes, and cannot add a server; "
                                         "create another with 'brood token join --server'"
                                       : "this join token is for servers; add --server, or create "
                                         "another with 'brood token join'");
}

/* Sends the request, and returns whether it was accepted. The servers refuse it if the machine has
 * data of another cluster. */
static bool ask(struct api *api, const struct host *host, const char *path,
                struct api_response *response)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *for_node = tls_request_new(host->agent.key, &error);
    g_autofree char *for_server = error == NULL ? tls_request_new(host->server.key, &error) : NULL;
    if (error != NULL) {
        api_response_clear(response);
        response->exit_code = EXIT_FAILED;
        response->error = g_strconcat("cannot use this machine's key: ", error->message, NULL);
        return false;
    }
    g_autofree char *http = server_api_address(host->server.wanted);
    g_autofree char *raft = config_file_get(host->server.wanted, "raft");
    Brood__JoinServer server = BROOD__JOIN_SERVER__INIT;
    server.certificate_request = for_server;
    server.http = http;
    server.raft = raft;
    if (host->self != NULL) MESSAGE_SET(&server, id, host->self->id);
    Brood__JoinRequest join = BROOD__JOIN_REQUEST__INIT;
    join.name = host->name;
    join.certificate_request = for_node;
    join.server = options.server ? &server : NULL;
    size_t size;
    g_autofree char *body = json_encode_text(&join.base, &size);
    g_autofree char *cluster = g_strconcat("X-Brood-Cluster: ", host->cluster_id, NULL);
    const char *const headers[] = {host->cluster_id != NULL ? cluster : NULL, NULL};
    const struct api_request request = {
        .method = "POST", .path = path, .body = body, .headers = headers};
    return api_send(api, &request, response);
}

/* False after the cluster's only server has moved. */
static bool knows_a_server(const struct daemon *agent, const struct join_token *token)
{
    g_autofree char *setting = config_file_get(agent->found, "servers");
    g_auto(GStrv) words = g_strsplit_set(setting != NULL ? setting : "", ", /", -1);
    for (char **server = token->servers; *server != NULL; server++)
        if (g_strv_contains((const char *const *)words, *server)) return true;
    return false;
}

/* Whether the machine is set up as requested, and the cluster accepts the node's certificate. */
static bool has_joined(const struct host *host, struct context cluster)
{
    if (!host->agent.is_certified || daemon_is_changed(&host->agent) ||
        (options.server && (!host->server.is_certified || daemon_is_changed(&host->server))))
        return false;
    if (!g_file_test(host->agent_key_file, G_FILE_TEST_EXISTS)) return false;
    int exit_code;
    g_autofree char *chain = g_build_filename(host->agent.tls_dir, TLS_DIRECTORY_CERTIFICATE, NULL);
    g_autofree char *key = g_build_filename(host->agent.tls_dir, TLS_DIRECTORY_KEY, NULL);
    cluster.token = NULL;
    cluster.certificate = chain;
    cluster.key = key;
    api_autoclose struct api *api = api_open_at(&cluster, &exit_code);
    g_auto(api_response) response = {0};
    return api != NULL && api_get(api, "/v1/tokens/self", &response);
}

static bool store_server(struct host *host, const Brood__JoinResponse *joined, GError **error)
{
    g_autofree char *id = g_strdup_printf("%" G_GUINT64_FORMAT, joined->server->id);
    g_autofree char *own = server_api_address(host->server.wanted);
    g_autoptr(GString) others = g_string_new("");
    for (size_t i = 0; i < joined->n_servers; i++)
        if (strcmp(joined->servers[i], own) != 0)
            g_string_append_printf(others, ",%s", joined->servers[i]);
    daemon_set(&host->server, "id", id);
    if (others->len > 0 && host->self == NULL) daemon_set(&host->server, "join", others->str + 1);
    /* If this machine created the cluster, that file was in its previous data directory. */
    if (host->self == NULL) daemon_set(&host->server, "admin-token-file", NULL);
    if (!host_store_secrets_key(host, joined->server->secrets_key, error)) return false;
    AS_OWNER(&host->server);
    return tls_directory_store(host->server.tls_dir, joined->ca, joined->server->certificate,
                               error);
}

static bool store_node(struct host *host, const Brood__JoinResponse *joined, GError **error)
{
    g_autoptr(GString) urls = g_string_new("");
    for (size_t i = 0; i < joined->n_servers; i++)
        g_string_append_printf(urls, "%shttps://%s", i > 0 ? "," : "", joined->servers[i]);
    daemon_set(&host->agent, "servers", urls->str);
    AS_OWNER(&host->agent);
    return identity_save_cluster(host->agent.data_dir, joined->cluster_id, error) &&
           tls_directory_store(host->agent.tls_dir, joined->ca, joined->certificate, error);
}

static int fail_refused(const struct host *host, const struct api_response *response)
{
    if (json_is(response->json, "code", "wrong_cluster"))
        return command_fail(EXIT_CONFLICT,
                            "this machine belongs to another cluster (id %s); to leave it, stop "
                            "its services, and move the contents of '%s' and '%s' elsewhere",
                            host->cluster_id, host->agent.data_dir, host->server.data_dir);
    if (json_is(response->json, "field", "/server/id"))
        return command_fail(EXIT_CONFLICT,
                            "%s; to join as a new server once this one is removed, move the "
                            "contents of '%s' elsewhere",
                            response->error, host->server.data_dir);
    return api_fail(response);
}

static int enroll(struct api *api, struct host *host)
{
    g_autoptr(GError) error = NULL;
    g_auto(api_response) response = {0};
    /* The name will belong to this key, even if the response is lost. */
    if (!daemon_store(&host->agent, TLS_DIRECTORY_KEY, host->agent.key, &error) ||
        (options.server &&
         !daemon_store(&host->server, TLS_DIRECTORY_KEY, host->server.key, &error)))
        return host_fail(error);
    ask(api, host, "/v1/join", &response);
    message_autofree Brood__JoinResponse *joined =
        api_decode(&response, &brood__join_response__descriptor);
    if (joined == NULL) return fail_refused(host, &response);
    if (joined->n_servers == 0 || (joined->server != NULL) != options.server)
        return command_fail(EXIT_FAILED, "the server's response is incomplete");
    if (!store_node(host, joined, &error) ||
        (options.server && !store_server(host, joined, &error)) || !host_commit(host, &error))
        return command_fail(EXIT_FAILED, "%s; run this command again to finish joining",
                            error->message);
    printf("This machine has joined the cluster '%s' as the node '%s'",
           joined->cluster_name != NULL ? joined->cluster_name : joined->cluster_id, host->name);
    if (options.server) printf(" and as server %" G_GUINT64_FORMAT, joined->server->id);
    puts(".");
    return EXIT_DONE;
}

/* Begins with a dry run, so that a refusal leaves no file behind. */
static int join_cluster(struct host *host, const struct join_token *token,
                        const struct context *cluster)
{
    int exit_code = EXIT_DONE;
    g_autoptr(GError) error = NULL;
    g_auto(api_response) response = {0};
    api_autoclose struct api *api = api_open_at(cluster, &exit_code);
    if (api == NULL) return exit_code;
    bool accepted = ask(api, host, "/v1/join?dry_run", &response);
    /* Configuration management repeats the command long after the token has expired. */
    if ((accepted ? knows_a_server(&host->agent, token) : response.status == 401) &&
        has_joined(host, *cluster)) {
        printf("This machine has already joined the cluster as the node '%s'.\n", host->name);
        return EXIT_DONE;
    }
    if (response.status == 409 && json_is(response.json, "field", "/certificate_request")) {
        g_free(host->agent.key); /* it was revoked */
        if ((host->agent.key = tls_key_generate(&error)) == NULL) return host_fail(error);
        accepted = ask(api, host, "/v1/join?dry_run", &response);
    }
    return accepted ? enroll(api, host) : fail_refused(host, &response);
}

static int run_join(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    g_auto(join_token) token = {0};
    g_auto(setup_host) host = {0};
    int exit_code = read_token(call, &token);
    if (exit_code != EXIT_DONE) return exit_code;
    g_assert(token.servers != NULL);
    if (!host_open(&host, &error) ||
        !host_configure(&host, options.server, token.servers[0], &error))
        return host_fail(error);
    if (host.agent.has_certificate && host.cluster_id == NULL)
        return command_fail(EXIT_CONFLICT,
                            "this machine belongs to another cluster, which 'brood init' has "
                            "created in '%s' and '%s'",
                            host.server.data_dir, host.agent.data_dir);
    g_autofree char *servers = g_strjoinv(",", token.servers);
    g_autofree char *urls = g_strconcat("https://", servers, NULL);
    g_autofree char *bundle = trust_fetch(urls, token.fingerprint, &exit_code);
    if (bundle == NULL) return exit_code;
    exit_code = join_cluster(
        &host, &token,
        &(struct context){.servers = urls, .authority = bundle, .token = token.secret});
    return exit_code == EXIT_DONE ? host_start(&host, options.server, bundle) : exit_code;
}

const struct command join_command = {
    .name = "join",
    .summary = "Add this machine to a cluster",
    .usage = "[--server] [--token-file FILE] [OPTION...]",
    .description =
        "Adds this machine to the cluster that is named in a token from 'brood token\n"
        "join'. Creates the machine's key, obtains its certificate, updates the\n"
        "configuration files, and starts the services. Without systemd, or with --dir, it\n"
        "prints the commands that start them.\n\n"
        "  brood token join | ssh root@m4 brood join\n\n"
        "The command is safe to repeat, even after the token has expired. With a new\n"
        "token, it readmits a node whose certificate has expired, and keeps its data.\n"
        "With --server, it also adds a server to an existing node.",
    .arguments = {0, UNLIMITED}, /* see read_token */
    .options = {join_options, host_options},
    .api = API_NONE,
    .run = run_join,
};
