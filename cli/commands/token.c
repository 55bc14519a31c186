/* token …, nodes revoke, server recover-token: who may do what. */
#include "base/message.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/pages.h"
#include "cli/token_lookup.h"
#include "server/token_files.h"
#include <stdio.h>
#include <string.h>

static char *option_file, *option_ttl, *option_data_dir;
static char **option_scopes[BROOD__RULE__RIGHT__ADMIN + 1], **option_users;
static gboolean option_force;

#define FILE_OPTION                                                                                \
    {"file",                                                                                       \
     'f',                                                                                          \
     0,                                                                                            \
     G_OPTION_ARG_FILENAME,                                                                        \
     &option_file,                                                                                 \
     "Write the secret to this new file, with mode 0600, instead of printing it",                  \
     "FILE"}
#define RIGHT_OPTION(name, RIGHT, help)                                                            \
    {name, 0,      0, G_OPTION_ARG_FILENAME_ARRAY, &option_scopes[BROOD__RULE__RIGHT__##RIGHT],    \
     help, "SCOPE"}
static const GOptionEntry file_options[] = {FILE_OPTION, G_OPTION_ENTRY_NULL};

/* ------------------------------------------------------------------ showing */

/* "deploy supervisor:shop as www-data, read all" */
static char *rules_text(const cJSON *token)
{
    GString *text = g_string_new(NULL);
    const cJSON *rule = NULL;
    cJSON_ArrayForEach(rule, json_member(token, "rules"))
    {
        g_autofree char *users = words_text(json_member(rule, "users"));
        g_string_append_printf(text, "%s%s %s%s%s", text->len > 0 ? ", " : "",
                               json_text(rule, "right"), json_text(rule, "scope"),
                               *users != '\0' ? " as " : "", users);
    }
    if (json_text(token, "revoked_at") != NULL && json_text(token, "created_at") == NULL)
        g_string_append_printf(text, "revoked at %s", json_text(token, "revoked_at"));
    return g_string_free(text, FALSE);
}

static void print_tokens(const cJSON *items)
{
    static const char *const headings[] = {"ID",      "NAME",   "KIND", "EXPIRES",
                                           "MADE BY", "RIGHTS", NULL};
    static const char *const fields[] = {"id", "name", "kind", "expires_at", "created_by"};
    struct table *table = table_new(headings);
    const cJSON *token = NULL;
    cJSON_ArrayForEach(token, items)
    {
        for (size_t i = 0; i < G_N_ELEMENTS(fields); i++)
            table_add(table, json_text(token, fields[i]));
        g_autofree char *rules = rules_text(token);
        table_add(table, rules);
    }
    show_table(table);
}

int token_list_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[OPTION...]",
        .summary =
            "Lists the tokens that yours may manage. Their secrets cannot be shown again.\n\n"
            "See also 'brood token create', 'join', 'revoke', 'self' and 'bootstrap'."};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return show_list("/v1/tokens", "items", print_tokens);
}

static void warn_if_open(const cJSON *self)
{
    if (!json_true(self, "enforced"))
        fputs("brood: this server is open: it also serves requests without a token\n", stderr);
}

int token_self_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "[OPTION...]",
                                .summary =
                                    "Shows the token in use, its rights, and when it expires."};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    reply_autoclear struct reply reply = {0};
    if (api == NULL) return exit_code;
    if (!api_get(api, "/v1/tokens/self", &reply)) return reply_fail(&reply);
    g_autoptr(cJSON) items = cJSON_CreateArrayReference(reply.json);
    if (global_options.output == OUTPUT_JSON) puts(reply.body);
    else print_tokens(items);
    warn_if_open(reply.json);
    return EXIT_DONE;
}

/* ------------------------------------------------------------------ making */

static char *make_secret(void)
{
    if (option_file == NULL || !g_file_test(option_file, G_FILE_TEST_EXISTS))
        return token_generate(option_file);
    command_fail(EXIT_FAILED, "%s exists, and may be the only copy of another token", option_file);
    return NULL;
}

/* Standard output has the secret alone, for $(…). */
static void print_made(cJSON *token, const char *secret)
{
    if (global_options.output == OUTPUT_JSON) {
        if (option_file == NULL)
            cJSON_ReplaceItemInObjectCaseSensitive(token, "secret", cJSON_CreateString(secret));
        g_autofree char *text = cJSON_PrintUnformatted(token);
        puts(text);
        return;
    }
    const char *expires = json_text(token, "expires_at");
    if (option_file == NULL) puts(secret);
    fflush(stdout);
    fprintf(stderr, "brood: created token %s (%s), which expires %s\n", json_text(token, "id"),
            json_text(token, "name"), expires != NULL ? expires : "never");
}

static int make(struct api *api, const char *path, Brood__TokenRequest request)
{
    request.has_ttl_ms = option_ttl != NULL;
    if (!option_duration("ttl", option_ttl, &request.ttl_ms)) return EXIT_USAGE;
    g_autofree char *secret = make_secret();
    reply_autoclear struct reply reply = {0};
    if (secret == NULL) return EXIT_FAILED;
    if (!token_submit(api, path, request, secret, &reply)) {
        if (option_file != NULL) remove(option_file);
        return reply_fail(&reply);
    }
    if (reply.json == NULL) return command_fail(EXIT_FAILED, "the server's answer is not JSON");
    print_made(reply.json, secret);
    if (ferror(stdout) || fflush(stdout) != 0)
        return command_fail(EXIT_FAILED, "the secret could not be written");
    int ignored = EXIT_DONE;
    api_autoclose struct api *own = api_open_as(secret, &ignored);
    if (own != NULL && api_get(own, "/v1/tokens/self", &reply)) warn_if_open(reply.json);
    return EXIT_DONE;
}

/* Brood__Rule *, which borrow their strings from the options. */
static GPtrArray *rules_of_options(bool *takes_users)
{
    GPtrArray *rules = g_ptr_array_new_with_free_func(g_free);
    for (int right = BROOD__RULE__RIGHT__READ; right <= BROOD__RULE__RIGHT__ADMIN; right++) {
        for (char **scope = option_scopes[right]; scope != NULL && *scope != NULL; scope++) {
            Brood__Rule rule = BROOD__RULE__INIT;
            MESSAGE_SET(&rule, right, (Brood__Rule__Right)right);
            rule.scope = *scope;
            if (token_rule_takes_users(&rule)) {
                *takes_users = true;
                rule.users = option_users;
                rule.n_users = option_users != NULL ? g_strv_length(option_users) : 0;
            }
            g_ptr_array_add(rules, g_memdup2(&rule, sizeof rule));
        }
    }
    return rules;
}

int token_create_command(int argc, char **argv)
{
    static const GOptionEntry options[] = {
        RIGHT_OPTION("read", READ, "May see specs, states, events and output"),
        RIGHT_OPTION("operate", OPERATE, "May also start, stop, restart, move, signal and call"),
        RIGHT_OPTION("deploy", DEPLOY, "May also write and remove specs, and push files"),
        RIGHT_OPTION("admin", ADMIN, "May also manage tokens; with 'all', do anything"),
        {"user", 'u', 0, G_OPTION_ARG_FILENAME_ARRAY, &option_users,
         "User of the nodes that its specs may run as (repeatable); root allows any", "USER"},
        {"ttl", 0, 0, G_OPTION_ARG_FILENAME, &option_ttl, "Time until it expires (default: never)",
         "DURATION"},
        FILE_OPTION,
        G_OPTION_ENTRY_NULL};
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NAME OPTION...",
        .summary = "Creates a token and prints its secret, once. SCOPE is all, supervisor:NAME,\n"
                   "group:NAME or prefix:TEXT. Each right can be given for several scopes.\n\n"
                   "  brood token create ci --deploy supervisor:shop --user www-data --ttl 90d\n"
                   "  brood token create oncall --read all --operate prefix:web-",
        .options = options,
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    bool takes_users = false;
    g_autoptr(GPtrArray) rules = rules_of_options(&takes_users);
    if (rules->len == 0)
        return command_fail(EXIT_USAGE, "give it a right: --read, --operate, --deploy or --admin");
    if (takes_users != (option_users != NULL)) {
        return command_fail(
            EXIT_USAGE,
            takes_users ? "who may deploy may run programs on the nodes: say with --user as whom"
                        : "--user limits only --deploy, and --admin for less than all");
    }
    Brood__TokenRequest request = BROOD__TOKEN_REQUEST__INIT;
    request.name = line.arguments[0];
    request.rules = (Brood__Rule **)rules->pdata;
    request.n_rules = rules->len;
    api_autoclose struct api *api = api_open(&exit_code);
    return api != NULL ? make(api, "/v1/tokens", request) : exit_code;
}

int token_join_command(int argc, char **argv)
{
    static const GOptionEntry options[] = {
        {"ttl", 0, 0, G_OPTION_ARG_FILENAME, &option_ttl,
         "Time within which it must be used (default: 1h, at most 24h)", "DURATION"},
        FILE_OPTION,
        G_OPTION_ENTRY_NULL};
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NODE [OPTION...]",
        .summary = "Creates a token with which an agent can join once, under this node name only.\n"
                   "Give it to 'brood agent' by --join-token-file or in BROOD_JOIN_TOKEN.",
        .options = options,
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    Brood__TokenRequest request = BROOD__TOKEN_REQUEST__INIT;
    request.name = line.arguments[0];
    MESSAGE_SET(&request, kind, BROOD__TOKEN__KIND__JOIN);
    api_autoclose struct api *api = api_open(&exit_code);
    return api != NULL ? make(api, "/v1/tokens", request) : exit_code;
}

static int make_admin(const char *token, const char *path)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open_as(token, &exit_code);
    return api != NULL ? make(api, path, (Brood__TokenRequest)BROOD__TOKEN_REQUEST__INIT)
                       : exit_code;
}

int token_bootstrap_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[OPTION...]",
        .summary = "Creates the cluster's first admin token. It works once: on the machine of the\n"
                   "server that it asks, or with a client certificate (--cert, --key).",
        .options = file_options};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return make_admin(NULL, "/v1/tokens/bootstrap");
}

int token_generate_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "[OPTION...]",
        .summary =
            "Makes a random secret, without asking a server. A new cluster whose servers get\n"
            "it by --admin-token-file takes it as its first admin token.",
        .options = file_options,
        .plain = true};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    g_autofree char *secret = make_secret();
    if (secret != NULL && option_file == NULL) puts(secret);
    return secret != NULL ? EXIT_DONE : EXIT_FAILED;
}

int server_recover_token_command(int argc, char **argv)
{
    static const GOptionEntry options[] = {
        {"data-dir", 0, 0, G_OPTION_ARG_FILENAME, &option_data_dir,
         "Data directory of a server that runs on this machine", "DIR"},
        FILE_OPTION,
        G_OPTION_ENTRY_NULL};
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "--data-dir DIR [OPTION...]",
        .summary =
            "Creates an admin token when all are lost. Run it as root on the machine of any\n"
            "running server. Nothing is restarted, and other tokens stay valid.",
        .options = options};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (option_data_dir == NULL) return command_fail(EXIT_USAGE, "--data-dir is required");
    g_autoptr(GError) error = NULL;
    g_auto(GStrv) local = local_token_read(option_data_dir, &error);
    if (local == NULL)
        return command_fail(EXIT_DENIED, "%s; this needs root, and a server that requires tokens",
                            error->message);
    if (global_options.server == NULL) global_options.server = g_strdup(local[LOCAL_TOKEN_URL]);
    if (global_options.cacert == NULL) global_options.cacert = g_strdup(local[LOCAL_TOKEN_CA]);
    return make_admin(local[LOCAL_TOKEN_SECRET], "/v1/tokens/recover");
}

/* ------------------------------------------------------------------ revoking */

static int print_revoked(const char *name)
{
    if (global_options.output == OUTPUT_JSON)
        printf("{\"name\":\"%s\",\"action\":\"revoke\"}\n", name);
    else printf("%s: revoked\n", name);
    return EXIT_DONE;
}

/* The id of the token with this id or else this name, borrowed; and how many there are. */
static const char *find_id(const cJSON *items, const char *word, unsigned *count)
{
    const char *id = NULL;
    const cJSON *token = NULL;
    cJSON_ArrayForEach(token, items)
    {
        if (json_is(token, "id", word)) {
            *count = 1;
            return word;
        }
        if (!json_is(token, "name", word) || json_is(token, "kind", "node")) continue;
        id = json_text(token, "id");
        *count += 1;
    }
    return id;
}

int token_revoke_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "ID|NAME",
                                .summary = "Revokes a token. Its waiting queries and its streams "
                                           "end. The tokens that it\nhas created stay.",
                                .arguments_min = 1,
                                .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    reply_autoclear struct reply list = {0};
    reply_autoclear struct reply reply = {0};
    if (api == NULL) return exit_code;
    if (!pages_get_under(api, "/v1/tokens", "items", &list)) return reply_fail(&list);
    unsigned count = 0;
    const char *id = find_id(pages_items(&list), line.arguments[0], &count);
    if (id == NULL)
        return command_fail(EXIT_NOT_FOUND, "no token has this id or name; see 'brood token'");
    if (count > 1)
        return command_fail(EXIT_CONFLICT, "%u tokens are named '%s': give the id", count,
                            line.arguments[0]);
    g_autofree char *path = api_path("/v1/tokens/", id, "");
    /* 404: a try whose answer was lost has revoked it. */
    bool gone = api_ask(api, &(struct question){.method = "DELETE", .path = path}, &reply) ||
                reply.status == 404;
    return gone ? print_revoked(id) : reply_fail(&reply);
}

int node_revoke_command(int argc, char **argv)
{
    static const GOptionEntry options[] = {
        {"force", 0, 0, G_OPTION_ARG_NONE, &option_force,
         "Revoke the certificates of a name that no node has at present", NULL},
        G_OPTION_ENTRY_NULL};
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NODE [OPTION...]",
        .summary =
            "Revokes a node's token, its unused join tokens, and its certificates so far. Its\n"
            "lease runs out, and its children start elsewhere. It can return with a new "
            "join\ntoken.",
        .options = options,
        .arguments_min = 1,
        .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    api_autoclose struct api *api = api_open(&exit_code);
    reply_autoclear struct reply reply = {0};
    if (api == NULL) return exit_code;
    g_autofree char *path =
        api_path("/v1/nodes/", line.arguments[0], option_force ? "/revoke?force" : "/revoke");
    return api_ask(api, &(struct question){.method = "POST", .path = path}, &reply)
               ? print_revoked(line.arguments[0])
               : reply_fail(&reply);
}
