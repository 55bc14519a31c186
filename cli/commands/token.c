/* token, node revoke, server recover-token: manage tokens and their rights. */
#include "cli/command.h"
#include "cli/commands/machines.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/token_lookup.h"
#include "controlplane/server/token_files.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include <stdio.h>

static struct {
    char *file, *data_dir;
    char **users;
    bool force, metrics, backup, no_programs, server;
    int64_t ttl_ms;                               /* -1: not given */
    char **scopes[BROOD__RULE__RIGHT__VISIT + 1]; /* by right */
} options = {.ttl_ms = -1};

static const struct cli_option file_options[] = {
    {"file", 'f', OPTION_PATH(&options.file, "FILE"),
     "Write the secret to this new file, with mode 0600, instead of printing it"},
    {0},
};

/* ------------------------------------------------------------------ showing */

/* "deploy application:shop as www-data, read all" */
static void cell_rights(struct table *table, const Brood__Token *token)
{
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_REPEATED (const Brood__Rule, rule, token, rules) {
        g_autofree char *users = words_text(rule->users, rule->n_users);
        g_string_append_printf(text, "%s%s %s%s%s", text->len > 0 ? ", " : "",
                               ENUM_TEXT(rule, right), rule->scope, *users != '\0' ? " as " : "",
                               users);
    }
    if (token->has_revoked_at)
        g_string_append_printf(text, "revoked at %s", time_text(token->revoked_at).text);
    table_add(table, text->str);
}

static void add_token_row(struct table *table, const void *item)
{
    const Brood__Token *token = item;
    table_add(table, token->id);
    table_add(table, token->name);
    table_add(table, ENUM_TEXT(token, kind));
    table_add(table, time_text(token->expires_at).text);
    table_add(table, token->created_by);
    cell_rights(table, token);
}

static const struct columns token_columns = {
    .type = &brood__token__descriptor,
    .headings = {"ID", "NAME", "KIND", "EXPIRES", "CREATED BY", "RIGHTS"},
    .add_row = add_token_row,
};

const struct command token_list_command = {
    .name = "token ls",
    .summary = "List the API tokens",
    .usage = "[OPTION...]",
    .description = "Lists the tokens that your token may manage. Their secrets cannot be shown\n"
                   "again.",
    .run = run_listing,
    .data = &(const struct listing){.path = "/v1/tokens", .columns = &token_columns},
};

static void warn_if_open(struct api_response *response)
{
    message_autofree Brood__OwnToken *self = api_decode(response, &brood__own_token__descriptor);
    if (self != NULL && !self->enforced)
        fputs("brood: this server does not require authentication: it also accepts requests "
              "without a token\n",
              stderr);
}

/* Sets `*id`, for g_free, to that of the token with this id or else this name. Returns the exit
 * code. */
static int find_id(struct api *api, const char *word, char **id)
{
    g_auto(api_response) list = {0};
    g_autoptr(GPtrArray) tokens = pages_get(api, "/v1/tokens", &brood__token__descriptor, &list);
    if (tokens == NULL) return api_fail(&list);
    const Brood__Token *found = NULL;
    unsigned count = 0;
    EACH_POINTER (const Brood__Token, token, tokens) {
        if (g_strcmp0(token->id, word) == 0) {
            *id = g_strdup(word);
            return EXIT_DONE;
        }
        if (g_strcmp0(token->name, word) != 0 || token->kind == BROOD__TOKEN__KIND__NODE) continue;
        found = token;
        count++;
    }
    if (count == 0)
        return command_fail(EXIT_NOT_FOUND,
                            "token not found; to list the tokens, run 'brood token ls'");
    if (count > 1)
        return command_fail(EXIT_CONFLICT, "%u tokens are named '%s'; specify the token by id",
                            count, word);
    *id = g_strdup(found->id);
    return EXIT_DONE;
}

static int run_token_show(const struct invocation *call)
{
    g_autofree char *id = NULL;
    int exit_code = EXIT_DONE;
    if (call->count > 0) exit_code = find_id(call->api, call->arguments[0], &id);
    if (exit_code != EXIT_DONE) return exit_code;
    g_auto(api_response) response = {0};
    api_read(call->api, "/v1/tokens/{}", id != NULL ? id : "self", &response);
    message_autofree Brood__Token *token = api_decode(&response, &brood__token__descriptor);
    if (token == NULL) return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else if (global_options.output == OUTPUT_NAME) puts(text_or(token->name, ""));
    else show_rows(&token_columns, &token, 1);
    if (id == NULL) warn_if_open(&response);
    return EXIT_DONE;
}

const struct command token_self_command = {
    .name = "token show",
    .summary = "Show a token and its rights",
    .usage = "[ID|NAME] [OPTION...]",
    .description = "Shows a token's rights, and when it expires. The default is the token in use.",
    .arguments = {0, 1},
    .run = run_token_show,
};

/* ------------------------------------------------------------------ making */

static char *make_secret(void)
{
    if (options.file == NULL || !g_file_test(options.file, G_FILE_TEST_EXISTS))
        return token_generate(options.file);
    command_fail(EXIT_FAILED,
                 "%s already exists; it is not overwritten because it may hold another token",
                 options.file);
    return NULL;
}

/* Prints only the secret on standard output, for use in $(…). */
static void print_made(const Brood__CreatedToken *token, cJSON *json, const char *secret)
{
    if (global_options.output == OUTPUT_JSON) {
        const char *field = token->kind == BROOD__TOKEN__KIND__USER ? "secret" : "join_token";
        cJSON_ReplaceItemInObjectCaseSensitive(
            json, field, options.file == NULL ? cJSON_CreateString(secret) : cJSON_CreateNull());
        show_json(json);
        return;
    }
    struct time_text expires = time_text(token->expires_at);
    if (options.file == NULL) puts(secret);
    fflush(stdout);
    fprintf(stderr, "brood: created token %s (%s), expires: %s\n", token->id, token->name,
            text_or(expires.text, "never"));
}

static int make(struct api *api, const char *path, Brood__TokenRequest request)
{
    if (options.ttl_ms >= 0) MESSAGE_SET(&request, ttl_ms, options.ttl_ms);
    g_autofree char *secret = make_secret();
    g_auto(api_response) response = {0};
    if (secret == NULL) return EXIT_FAILED;
    if (!token_submit(api, path, request, secret, &response)) {
        if (options.file != NULL) remove(options.file);
        return api_fail(&response);
    }
    message_autofree Brood__CreatedToken *token =
        api_decode(&response, &brood__created_token__descriptor);
    if (token == NULL) return api_fail(&response);
    /* The server composes a join token up to the secret, which only this client knows. */
    g_autofree char *text = g_strconcat(text_or(token->join_token, ""), secret, NULL);
    g_autofree char *line = g_strconcat(text, "\n", NULL);
    g_autoptr(GError) error = NULL;
    if (options.file != NULL && request.kind != BROOD__TOKEN__KIND__USER) {
        if (!new_file_replace(options.file, line, strlen(line), &error))
            return command_fail(EXIT_FAILED, "%s", error->message);
    }
    print_made(token, response.json, text);
    if (ferror(stdout) || fflush(stdout) != 0)
        return command_fail(EXIT_FAILED, "cannot write the secret to standard output");
    if (request.kind != BROOD__TOKEN__KIND__USER) return EXIT_DONE; /* an open cluster has none */
    int ignored = EXIT_DONE;
    api_autoclose struct api *own = api_open_as(secret, &ignored);
    if (own == NULL) return EXIT_DONE;
    if (api_get(own, "/v1/tokens/self", &response)) warn_if_open(&response);
    return EXIT_DONE;
}

static Brood__Rule *add_rule(GPtrArray *rules, Brood__Rule__Right right, const char *scope)
{
    Brood__Rule *rule = message_new(&brood__rule__descriptor);
    MESSAGE_SET(rule, right, right);
    rule->scope = (char *)scope;
    g_ptr_array_add(rules, rule);
    return rule;
}

/* Brood__Rule *, which borrow their strings from the options. */
static GPtrArray *rules_of_options(bool *takes_users)
{
    static char *default_users[] = {(char *)TOKEN_DEFAULT_USER, NULL};
    GPtrArray *rules = g_ptr_array_new_with_free_func(g_free);
    for (int right = BROOD__RULE__RIGHT__READ; right <= BROOD__RULE__RIGHT__VISIT; right++) {
        for (char **scope = options.scopes[right]; scope != NULL && *scope != NULL; scope++) {
            Brood__Rule *rule = add_rule(rules, (Brood__Rule__Right)right, *scope);
            if (!token_rule_takes_users(rule)) continue;
            *takes_users = true;
            if (options.no_programs) continue;
            rule->users = options.users != NULL ? options.users : default_users;
            rule->n_users = g_strv_length(rule->users);
        }
    }
    if (options.metrics) add_rule(rules, BROOD__RULE__RIGHT__METRICS, "all");
    if (options.backup) add_rule(rules, BROOD__RULE__RIGHT__BACKUP, "all");
    return rules;
}

static const struct cli_option create_options[] = {
    {"read", 0, OPTION_TEXTS(&options.scopes[BROOD__RULE__RIGHT__READ], "SCOPE"),
     "May see specs, states, events and output, and compare manifests"},
    {"operate", 0, OPTION_TEXTS(&options.scopes[BROOD__RULE__RIGHT__OPERATE], "SCOPE"),
     "Like --read, and may start, stop, restart, move, signal and call children"},
    {"deploy", 0, OPTION_TEXTS(&options.scopes[BROOD__RULE__RIGHT__DEPLOY], "SCOPE"),
     "Like --operate, and may write and remove specs, and push files"},
    {"admin", 0, OPTION_TEXTS(&options.scopes[BROOD__RULE__RIGHT__ADMIN], "SCOPE"),
     "Like --deploy, and may manage tokens; the scope 'all' grants full access"},
    {"call", 0, OPTION_TEXTS(&options.scopes[BROOD__RULE__RIGHT__CALL], "SCOPE"),
     "Like --visit, and may send messages and calls, and wake any key"},
    {"visit", 0, OPTION_TEXTS(&options.scopes[BROOD__RULE__RIGHT__VISIT], "SCOPE"),
     "May only wake and reach what is exposed, as 'brood proxy' does"},
    {"metrics", 0, OPTION_FLAG(&options.metrics),
     "May read the servers' metrics and the lists of scrape targets"},
    {"backup", 0, OPTION_FLAG(&options.backup),
     "May save snapshots if all stored secrets are encrypted; a snapshot contains all specs"},
    {"user", 'u', OPTION_TEXTS(&options.users, "USER"),
     "Allow the token to deploy children that run as this system user (repeatable); 'root' allows "
     "all users, and '" TOKEN_DEFAULT_USER
     "' allows specs without a user (default: " TOKEN_DEFAULT_USER ")"},
    {"no-programs", 0, OPTION_FLAG(&options.no_programs),
     "Instead of --user: the token may register names, but may not write service or child specs"},
    {"ttl", 0, OPTION_DURATION(&options.ttl_ms), "Time until the token expires (default: never)"},
    {0},
};

static int run_token_create(const struct invocation *call)
{
    bool takes_users = false;
    g_autoptr(GPtrArray) rules = rules_of_options(&takes_users);
    if (rules->len == 0)
        return command_fail(EXIT_USAGE,
                            "at least one right is required: --read, --operate, "
                            "--deploy, --admin, --call, --visit, --metrics or --backup");
    if (options.no_programs && options.users != NULL)
        return command_fail(EXIT_USAGE, "--no-programs and --user cannot be used together");
    if (!takes_users && (options.users != NULL || options.no_programs))
        return command_fail(EXIT_USAGE, "--user and --no-programs require --deploy or --admin; "
                                        "they do not apply to '--admin all'");
    Brood__TokenRequest request = BROOD__TOKEN_REQUEST__INIT;
    request.name = call->arguments[0];
    MESSAGE_BORROW_ARRAY(&request, rules, rules);
    return make(call->api, "/v1/tokens", request);
}

const struct command token_create_command = {
    .name = "token create",
    .summary = "Create a token for a person or a pipeline",
    .usage = "NAME OPTION...",
    .description = "Creates a token and prints its secret, once. SCOPE is all, application:NAME,\n"
                   "group:NAME or prefix:TEXT. Each right can be given for several scopes.\n\n"
                   "  brood token create ci --deploy application:shop --user www-data --ttl 90d\n"
                   "  brood token create oncall --read all --operate prefix:web-\n"
                   "  brood token create prometheus --metrics",
    .arguments = {1, 1},
    .options = {create_options, file_options},
    .run = run_token_create,
};

static const struct cli_option join_options[] = {
    {"server", 0, OPTION_FLAG(&options.server),
     "Create a token for 'brood join --server'; it gives full control of the cluster"},
    {"ttl", 0, OPTION_DURATION(&options.ttl_ms),
     "Time until the token expires (default: 24h, or 1h with --server)"},
    {0},
};

static int run_token_join(const struct invocation *call)
{
    Brood__TokenRequest request = BROOD__TOKEN_REQUEST__INIT;
    request.name = (char *)(options.server ? "servers" : "nodes");
    MESSAGE_SET(&request, kind,
                options.server ? BROOD__TOKEN__KIND__SERVER_JOIN : BROOD__TOKEN__KIND__JOIN);
    return make(call->api, "/v1/tokens", request);
}

const struct command token_join_command = {
    .name = "token join",
    .summary = "Create a token with which machines join the cluster",
    .usage = "[OPTION...]",
    .description = "Creates a token for 'brood join' and prints it, once. Any number of machines\n"
                   "can use the token until it expires or is revoked.\n\n"
                   "  brood token join | ssh root@m4 brood join",
    .options = {join_options, file_options},
    .run = run_token_join,
};

static int make_admin(const char *token, const char *path)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open_as(token, &exit_code);
    if (api != NULL) return make(api, path, (Brood__TokenRequest)BROOD__TOKEN_REQUEST__INIT);
    return exit_code;
}

static int run_token_bootstrap(const struct invocation *call)
{
    (void)call;
    return make_admin(NULL, "/v1/tokens/bootstrap");
}

const struct command token_bootstrap_command = {
    .name = "token bootstrap",
    .summary = "Create a cluster's first admin token",
    .usage = "[OPTION...]",
    .description =
        "Creates the cluster's first admin token. This works only once. Run this command\n"
        "on a server's machine and connect to that server, or use a client certificate\n"
        "(--cert, --key).",
    .options = {file_options},
    .api = API_ON_DEMAND,
    .run = run_token_bootstrap,
};

static int run_token_generate(const struct invocation *call)
{
    (void)call;
    g_autofree char *secret = make_secret();
    if (secret != NULL && options.file == NULL) puts(secret);
    return secret != NULL ? EXIT_DONE : EXIT_FAILED;
}

const struct command token_generate_command = {
    .name = "token generate",
    .summary = "Generate a secret for --admin-token-file",
    .usage = "[OPTION...]",
    .description = "Generates a random secret without contacting a server. Pass it to the\n"
                   "servers of a new cluster with --admin-token-file to make it the first admin\n"
                   "token.",
    .options = {file_options},
    .api = API_NONE,
    .run = run_token_generate,
};

static const struct cli_option recover_options[] = {
    {"data-dir", 0, OPTION_PATH(&options.data_dir, "DIR"),
     "Data directory of a server that runs on this machine"},
    {0},
};

static int run_server_recover_token(const struct invocation *call)
{
    (void)call;
    if (options.data_dir == NULL) return command_fail(EXIT_USAGE, "--data-dir is required");
    g_autoptr(GError) error = NULL;
    g_auto(GStrv) local = local_token_read(options.data_dir, &error);
    if (local == NULL)
        return command_fail(EXIT_DENIED,
                            "%s; run this command as root, on a server that requires tokens",
                            error->message);
    if (global_options.server == NULL) global_options.server = g_strdup(local[LOCAL_TOKEN_URL]);
    if (global_options.cacert == NULL) global_options.cacert = g_strdup(local[LOCAL_TOKEN_CA]);
    return make_admin(local[LOCAL_TOKEN_SECRET], "/v1/tokens/recover");
}

const struct command server_recover_token_command = {
    .name = "server recover-token",
    .summary = "Create an admin token if all admin tokens are lost",
    .usage = "--data-dir DIR [OPTION...]",
    .description = "Creates an admin token if all admin tokens are lost. Run this command as root\n"
                   "on the machine of any running server. Nothing is restarted, and other tokens\n"
                   "stay valid.",
    .options = {recover_options, file_options},
    .api = API_ON_DEMAND,
    .run = run_server_recover_token,
};

/* ------------------------------------------------------------------ revoking */

static int run_token_revoke(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    g_autofree char *id = NULL;
    int exit_code = find_id(call->api, call->arguments[0], &id);
    if (exit_code != EXIT_DONE) return exit_code;
    /* 404: an earlier attempt revoked the token, but its response was lost. */
    bool gone = api_call(call->api, "DELETE", "/v1/tokens/{}", id, NULL, &response) ||
                response.status == 404;
    if (!gone) return api_fail(&response);
    return show_action(id, "revoke", "revoked");
}

const struct command token_revoke_command = {
    .name = "token rm",
    .summary = "Revoke a token",
    .usage = "ID|NAME",
    .description = "Revokes a token and terminates the blocking queries and streams that use it.\n"
                   "Other tokens that were created with this token remain valid.",
    .arguments = {1, 1},
    .run = run_token_revoke,
};

static int run_token_confirm(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    const struct api_request request = {
        .method = "PATCH", .path = "/v1/cluster", .body = "{\"confirm_tokens\":true}"};
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else puts("the tokens are confirmed");
    return EXIT_DONE;
}

const struct command token_confirm_command = {
    .name = "token confirm",
    .summary = "Confirm the tokens of a recovered cluster",
    .usage = "[OPTION...]",
    .description = "If a cluster is restored or recovered from an older copy of its state, later\n"
                   "revocations of tokens and nodes are lost. Repeat those revocations, then run\n"
                   "this command to clear the warning about them. The command does not change any\n"
                   "token.",
    .run = run_token_confirm,
};

static const struct cli_option node_revoke_options[] = {
    {"force", 0, OPTION_FLAG(&options.force),
     "Revoke the certificates for this name even if no such node exists"},
    {0},
};

static int run_nodes_revoke(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    g_autofree char *path =
        api_path("/v1/nodes/", call->arguments[0], options.force ? "/revoke?force" : "/revoke");
    if (!api_send(call->api, &(struct api_request){.method = "POST", .path = path}, &response))
        return api_fail(&response);
    machine_print_remains(call->api, call->arguments[0]);
    return show_action(call->arguments[0], "revoke", "revoked");
}

const struct command nodes_revoke_command = {
    .name = "node revoke",
    .summary = "Revoke a node's certificates",
    .usage = "NODE [OPTION...]",
    .description =
        "Revokes all certificates issued to a node so far. The node's lease then\n"
        "expires, and its children start elsewhere. The machine can join again with any\n"
        "valid join token, so also revoke the join tokens that it may know.",
    .arguments = {1, 1},
    .options = {node_revoke_options},
    .run = run_nodes_revoke,
};
