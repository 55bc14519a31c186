/* join: adds this machine to a cluster, in exchange for a join token. */
#include "agent/records/agent_identity.h"
#include "cli/command.h"
#include "cli/context.h"
#include "cli/options/config_file.h"
#include "cli/secret_input.h"
#include "cli/setup/host_context.h"
#include "cli/setup/host_probe.h"
#include "cli/setup/host_retire.h"
#include "cli/setup/host_start.h"
#include "cli/setup/host_wait.h"
#include "cli/trust.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/client/client.h"
#include "lib/model/auth/join_token.h"
#include "lib/model/json/json.h"
#include "lib/tls/issue.h"
#include "lib/tls/managed.h"
#include <stdio.h>

static struct {
    bool server, force;
    char *token_file;
} options;

static const struct cli_option join_options[] = {
    {"server", 0, OPTION_FLAG(&options.server), "Join as a server as well as a node"},
    {"force", 0, OPTION_FLAG(&options.force),
     "Join a restored cluster even if the original still has a leader, which then stops for good"},
    {"token-file", 0, OPTION_PATH(&options.token_file, "FILE"),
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

/* Repeats the request while the cluster is unavailable or asks for that, until --timeout. */
static bool send_patiently(struct api *api, const struct host *host,
                           const struct api_request *request, struct api_response *response)
{
    api_limit(api, host_time_left_ms(host));
    while (!api_send(api, request, response)) {
        bool is_temporary = response->exit_code == EXIT_NO_SERVER || response->status > 500 ||
                            call_problem_read(response->json).retryable;
        if (!is_temporary) return false;
        if (!host_await_retry(host, response->error)) return false;
    }
    return true;
}

/* Sends the request, and returns whether it was accepted. The servers refuse it if the machine has
 * data of another cluster. */
static bool ask(struct api *api, const struct host *host, const char *path,
                struct api_response *response)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *for_node = tls_request_new(host->agent.key, &error);
    g_autofree char *for_server = NULL;
    if (error == NULL) for_server = tls_request_new(host->server.key, &error);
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
    g_autofree char *cluster = g_strconcat(CLIENT_CLUSTER_HEADER ": ", host->cluster_id, NULL);
    const char *const headers[] = {host->cluster_id != NULL ? cluster : NULL, NULL};
    const struct api_request request = {
        .method = "POST", .path = path, .body = body, .headers = headers};
    return send_patiently(api, host, &request, response);
}

static bool is_set_up(const struct host *host)
{
    if (!host->agent.is_certified || daemon_is_changed(&host->agent)) return false;
    if (!g_file_test(host->agent_key_file, G_FILE_TEST_EXISTS)) return false;
    return !options.server || (host->server.is_certified && !daemon_is_changed(&host->server));
}

/* Whether the agent's own addresses, CAs and certificate get it into this era of the cluster. */
static bool agent_has_access(const struct host *host, const Brood__ServerEra *era)
{
    g_autoptr(GString) known = g_string_new(NULL);
    daemon_add_known_servers(known, &host->agent);
    g_auto(GStrv) servers = g_strsplit(known->str, ",", -1);
    for (char **server = servers; *server != NULL; server++) {
        g_auto(api_response) response = {0};
        if (!daemon_probe(&host->agent, *server, "/v1/cluster/era", &response)) continue;
        message_autofree Brood__ServerEra *found =
            api_decode(&response, &brood__server_era__descriptor);
        if (found == NULL || !message_equal(&found->base, &era->base)) continue;
        api_response_clear(&response);
        return daemon_probe(&host->agent, *server, "/v1/tokens/self", &response);
    }
    return false;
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
    /* A member updates its key file in place, and its unit cannot write to a replaced file. */
    bool has_keys = host->self != NULL && g_file_test(host->secrets_key_file, G_FILE_TEST_EXISTS);
    if (!has_keys) {
        if (!host_store_secrets_key(host, joined->server->secrets_key, error)) return false;
    }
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
    if (!identity_write_cluster(host->agent.data_dir, joined->cluster_id, error)) return false;
    return tls_directory_store(host->agent.tls_dir, joined->ca, joined->certificate, error);
}

static int fail_refused(const struct host *host, const struct api_response *response)
{
    if (g_strcmp0(call_problem_read(response->json).code, "wrong_cluster") != 0)
        return api_fail(response);
    return command_fail(EXIT_CONFLICT,
                        "this machine belongs to another cluster (id %s); run 'brood leave' first",
                        host->cluster_id);
}

static int enroll(struct api *api, struct host *host)
{
    g_autoptr(GError) error = NULL;
    g_auto(api_response) response = {0};
    /* The name will belong to this key, even if the response is lost. */
    if (!daemon_store(&host->agent, TLS_DIRECTORY_KEY, host->agent.key, &error))
        return host_fail(error);
    if (options.server) {
        if (!daemon_store(&host->server, TLS_DIRECTORY_KEY, host->server.key, &error))
            return host_fail(error);
    }
    ask(api, host, "/v1/join", &response);
    message_autofree Brood__JoinResponse *joined =
        api_decode(&response, &brood__join_response__descriptor);
    if (joined == NULL) return fail_refused(host, &response);
    if (joined->n_servers == 0 || (joined->server != NULL) != options.server)
        return command_fail(EXIT_FAILED, "the server's response is incomplete");
    bool is_stored = store_node(host, joined, &error);
    if (is_stored && options.server) is_stored = store_server(host, joined, &error);
    if (is_stored) is_stored = host_commit(host, &error);
    if (!is_stored)
        return command_fail(EXIT_FAILED, "%s; run this command again to finish joining",
                            error->message);
    printf("This machine has joined the cluster '%s' as the node '%s'",
           joined->cluster_name != NULL ? joined->cluster_name : joined->cluster_id, host->name);
    if (options.server) printf(" and as server %" G_GUINT64_FORMAT, joined->server->id);
    puts(".");
    if (!options.server) return EXIT_DONE;
    const char *name = joined->cluster_name != NULL ? joined->cluster_name : host->name;
    /* A home directory that is missing or read-only must not keep the services from starting. */
    g_autofree char *context = host_log_in(host, name, joined->ca, false, &error);
    if (context == NULL) fprintf(stderr, "warning: you are not logged in: %s\n", error->message);
    return EXIT_DONE;
}

static bool is_conflict_in(const struct api_response *response, const char *field)
{
    return response->status == 409 &&
           g_strcmp0(call_problem_read(response->json).field, field) == 0;
}

/* Begins with dry runs, so that a refusal leaves no file behind. */
static int join_era(struct api *api, struct host *host, const Brood__ServerEra *era)
{
    static const char dry_run[] = "/v1/join?dry_run";
    g_autoptr(GError) error = NULL;
    g_auto(api_response) response = {0};
    /* A server that cannot return is replaced with a new one. */
    message_autofree Brood__ServerSelf *former = NULL;
    if (options.server && (host_server_has_ended(host) || host_server_era_id(host) < era->era_id))
        former = g_steal_pointer(&host->self);
    bool accepted = ask(api, host, dry_run, &response);
    /* Configuration management repeats the command long after the token has expired. */
    bool may_be_member = (accepted || response.status == 401) && former == NULL && is_set_up(host);
    if (may_be_member && agent_has_access(host, era)) {
        printf("This machine has already joined the cluster as the node '%s'.\n", host->name);
        return EXIT_DONE;
    }
    if (is_conflict_in(&response, "/certificate_request")) {
        g_free(host->agent.key); /* it was revoked */
        host->agent.key = tls_key_generate(&error);
        if (host->agent.key == NULL) return host_fail(error);
        accepted = ask(api, host, dry_run, &response);
    }
    if (former == NULL && is_conflict_in(&response, "/server/id")) {
        former = g_steal_pointer(&host->self); /* it was removed while it was off */
        accepted = ask(api, host, dry_run, &response);
    }
    if (!accepted) return fail_refused(host, &response);
    if (former != NULL) {
        if (!host_retire_server(host, &error)) return host_fail(error);
    }
    return enroll(api, host);
}

static uint64_t latest_era_id(const struct host *host)
{
    uint64_t era_id = host_server_era_id(host);
    AS_OWNER(&host->agent);
    struct identity identity = {0};
    g_autoptr(GError) error = NULL;
    if (identity_read(&identity, host->agent.data_dir, &error))
        era_id = MAX(era_id, identity.era_id);
    identity_close(&identity);
    return era_id;
}

static int join_cluster(struct host *host, const struct context *cluster)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open_at(cluster, &exit_code);
    if (api == NULL) return exit_code;
    g_auto(api_response) response = {0};
    const struct api_request request = {.method = "GET", .path = "/v1/cluster/era"};
    client_set_token(api_client(api), NULL); /* it may have expired */
    send_patiently(api, host, &request, &response);
    message_autofree Brood__ServerEra *era = api_decode(&response, &brood__server_era__descriptor);
    if (era == NULL) return api_fail(&response);
    if (g_strcmp0(era->cluster_id, host->cluster_id) == 0 && era->era_id < latest_era_id(host))
        return command_fail(EXIT_CONFLICT,
                            "the join token leads to a server from before the cluster's latest "
                            "recovery; create a token on a current server");
    bool changes_era =
        g_strcmp0(era->cluster_id, host->cluster_id) == 0 && era->era_id > latest_era_id(host);
    g_autofree char *original =
        changes_era && !options.force ? host_find_working_server(host, era->era_id) : NULL;
    if (original != NULL)
        return command_fail(
            EXIT_CONFLICT,
            "the join token is for a restored cluster, but this machine's own cluster is working, "
            "at %s. Joining would stop that one for good; pass --force if you want that. To "
            "rehearse a restore, use 'brood init --restore --copy' on other machines",
            original);
    client_set_token(api_client(api), cluster->token);
    client_set_era(api_client(api), era->era_id);
    return join_era(api, host, era);
}

/* Waits for a server with the token's CA, and returns the URLs of all servers with that one first,
 * for g_free. `bundle` is as the response of trust_fetch. NULL: it has an error. */
static char *find_cluster(const struct host *host, const struct join_token *token,
                          struct api_response *bundle)
{
    g_autoptr(GString) candidates = g_string_new(NULL);
    for (char **server = token->servers; *server != NULL; server++)
        server_urls_add(candidates, *server);
    daemon_add_known_servers(candidates, &host->agent); /* the token's servers may all be gone */
    do {
        api_response_clear(bundle);
        g_autofree char *found =
            trust_fetch(candidates->str, token->fingerprint, host->deadline_ms, bundle);
        if (found != NULL) {
            GString *urls = g_string_new(found);
            server_urls_add(urls, candidates->str);
            return g_string_free(urls, FALSE);
        }
        if (bundle->exit_code != EXIT_NO_SERVER) return NULL;
    } while (host_await_retry(host, bundle->error));
    return NULL;
}

static int run_join(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    g_auto(join_token) token = {0};
    g_auto(setup_host) host = {0};
    int exit_code = read_token(call, &token);
    if (exit_code != EXIT_DONE) return exit_code;
    g_assert(token.servers != NULL);
    if (!host_open(&host, &error)) return host_fail(error);
    if (!host_configure(&host, options.server, token.servers[0], &error)) return host_fail(error);
    if (host.agent.has_certificate && host.cluster_id == NULL)
        return command_fail(EXIT_CONFLICT,
                            "this machine belongs to another cluster, which 'brood init' has "
                            "created in '%s' and '%s'",
                            host.server.data_dir, host.agent.data_dir);
    g_auto(api_response) bundle = {0};
    g_autofree char *urls = find_cluster(&host, &token, &bundle);
    if (urls == NULL) return api_fail(&bundle);
    exit_code = join_cluster(
        &host, &(struct context){.servers = urls, .authority = bundle.body, .token = token.secret});
    if (exit_code != EXIT_DONE) return exit_code;
    host.is_admitted = true;
    return host_start(&host, options.server, bundle.body);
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
        "The command tries all servers until --timeout. It is safe to repeat, even after\n"
        "the token has expired. With a new token, it readmits a node that the cluster\n"
        "refuses or that cannot find the servers, and keeps its data and its children.\n"
        "With --server, it also adds a server to an existing node, or replaces one that\n"
        "was removed or predates a recovery.",
    .arguments = {0, UNLIMITED}, /* see read_token */
    .options = {join_options, host_options},
    .api = API_NONE,
    .run = run_join,
};
