/* call, send: messages to a child's channel by its name, or to all members of a group. */
#include "cli/command.h"
#include "cli/commands/workers.h"
#include "cli/output/show.h"
#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS 5000

static struct {
    bool group;
    char *key, *idempotency_key;
    int64_t timeout_ms;
} options = {.timeout_ms = TIMEOUT_DEFAULT_MS};

static const struct cli_option message_options[] = {
    {"to-group", 0, OPTION_FLAG(&options.group), "Send to all members of the group NAME"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms), "Maximum time to wait (default: 5s)"},
    {0},
};

static const struct cli_option call_options[] = {
    {"worker", 0, OPTION_TEXT(&options.key, "KEY"),
     "Call this worker of the on-demand service NAME, and start it if necessary"},
    {"idempotency-key", 0, OPTION_TEXT(&options.idempotency_key, "TEXT"),
     "If a call with this key has already stored a state, print its reply instead"},
    {0},
};

/* Returns `given`, or standard input if it is "-". NULL after an error message. */
static char *read_message(const char *given)
{
    if (strcmp(given, "-") != 0) return g_strdup(given);
    GString *text = read_standard_input(LIMIT_MESSAGE_BYTES);
    if (text->len <= LIMIT_MESSAGE_BYTES) return g_string_free(text, FALSE);
    g_string_free(text, TRUE);
    command_fail(EXIT_FAILED, "the message exceeds the limit of %u bytes",
                 (unsigned)LIMIT_MESSAGE_BYTES);
    return NULL;
}

static void cell_status(struct table *table, const cJSON *reply)
{
    bool good = json_is(reply, "status", "ok");
    table_add_coloured(table, json_string(reply, "status"),
                       state_colour(good ? "running" : "failed"));
}

/* The body of a member's reply, or why there is none. */
static void cell_body(struct table *table, const cJSON *reply)
{
    g_autofree char *body = cJSON_PrintUnformatted(json_member(reply, "body"));
    table_add(table, json_is(reply, "status", "ok") ? body : json_string(reply, "detail"));
}

static const struct column member_columns[] = {
    {"NAME", "name", cell_text},
    {"STATUS", NULL, cell_status},
    {"MS", "ms", cell_number},
    {"REPLY", NULL, cell_body},
    {0},
};

static void print_published(const struct api_response *response, const char *group)
{
    double count = json_number(response->json, "count");
    printf("%s: sent to %.0f %s\n", group, count, count == 1 ? "member" : "members");
    JSON_EACH (failure, json_member(response->json, "failed")) {
        g_autofree char *detail = text_for_terminal(json_string(failure, "detail"));
        fprintf(stderr, "brood: %s: %s\n", json_string(failure, "name"), detail);
    }
}

static void print_response(const struct api_response *response, const char *name, bool is_call)
{
    bool raw = global_options.output == OUTPUT_JSON;
    if (raw || (is_call && !options.group)) show_json_text(response->body);
    else if (is_call)
        show_table(columns_table(member_columns, json_member(response->json, "replies")));
    else if (options.group) print_published(response, name);
    else printf("%s: sent\n", name);
}

/* An empty header would not be sent, and a newline would begin another one. */
static bool is_header_value(const char *text)
{
    for (const char *at = text; *at != '\0'; at++)
        if (!g_ascii_isgraph(*at)) return false;
    return *text != '\0';
}

static int run_delivery(const struct invocation *call)
{
    bool is_call = call->command == &call_command;
    if (options.group && options.key != NULL)
        return command_fail(EXIT_USAGE, "--to-group and --worker cannot be used together");
    g_autofree char *message = read_message(call->arguments[1]);
    if (message == NULL) return EXIT_FAILED;
    g_autofree char *suffix = g_strdup_printf("/%s?timeout_ms=%" G_GINT64_FORMAT,
                                              is_call ? "call" : "messages", options.timeout_ms);
    g_autofree char *path = NULL;
    if (options.key != NULL) {
        int exit_code = workers_path(call->api, call->arguments[0], options.key, suffix, &path);
        if (exit_code != EXIT_DONE) return exit_code;
    } else {
        path = api_path(options.group ? "/v1/groups/" : "/v1/names/", call->arguments[0], suffix);
    }
    g_autofree char *header = NULL;
    if (options.idempotency_key != NULL) {
        if (!is_header_value(options.idempotency_key))
            return command_fail(
                EXIT_USAGE,
                "--idempotency-key must be printable ASCII without spaces, and not empty");
        header = g_strconcat("Idempotency-Key: ", options.idempotency_key, NULL);
    }
    const char *const headers[] = {header, NULL};
    g_auto(api_response) response = {0};
    struct api_request request = {.method = "POST",
                                  .path = path,
                                  .body = message,
                                  .headers = headers,
                                  .once = true,
                                  .overload_deadline_ms = monotonic_ms() + options.timeout_ms,
                                  .wait_ms = (uint64_t)options.timeout_ms};
    if (!api_send(call->api, &request, &response)) return api_fail(&response);
    print_response(&response, call->arguments[0], is_call);
    return EXIT_DONE;
}

const struct command call_command = {
    .name = "child call",
    .summary = "Call a child or a group and print the replies",
    .usage = "[OPTION...] NAME JSON",
    .description =
        "Sends a request over a child's channel and prints the reply. With --to-group, calls\n"
        "all members in parallel. If JSON is -, it is read from standard input.\n\n"
        "  brood child call web '{\"type\":\"status\"}'",
    .arguments = {2, 2},
    .options = {message_options, call_options},
    .run = run_delivery,
};

const struct command send_command = {
    .name = "child send",
    .summary = "Send a message to a child or a group",
    .usage = "[OPTION...] NAME JSON",
    .description =
        "Sends a message over a child's channel, or with --to-group to all members of a\n"
        "group. Returns once the message is written to the child's socket. If JSON is -,\n"
        "it is read from standard input.\n\n"
        "  brood child send web '{\"type\":\"reload\"}'",
    .arguments = {2, 2},
    .options = {message_options},
    .run = run_delivery,
};
