/* call, send: messages to a child's channel by its name, or to all members of a group. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS 5000

static struct {
    bool group;
    char *idempotency_key;
    int64_t timeout_ms;
} options = {.timeout_ms = TIMEOUT_DEFAULT_MS};

static const struct cli_option message_options[] = {
    {"to-group", 0, OPTION_FLAG(&options.group), "Send to all members of the group NAME"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms), "Maximum time to wait (default: 5s)"},
    {0},
};

static const struct cli_option call_options[] = {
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

/* Each member's reply is a JSON value of its own, because it has one of two types. */
static void *decode_reply(struct api_response *response, const ProtobufCMessageDescriptor *type,
                          const Brood__JsonValue *value)
{
    g_autoptr(cJSON) json = cJSON_ParseWithLength((const char *)value->text.data, value->text.len);
    return api_decode_part(response, type, json);
}

static bool add_reply_row(struct table *table, struct api_response *response,
                          const Brood__JsonValue *value, size_t *failures)
{
    message_autofree Brood__Reply *reply = decode_reply(response, &brood__reply__descriptor, value);
    if (reply == NULL) return false;
    bool has_succeeded = strcmp(reply->status, "ok") == 0;
    table_add(table, reply->name);
    table_add_coloured(table, reply->status, state_colour(has_succeeded ? "running" : "failed"));
    cell_number(table, reply->ms);
    if (!has_succeeded) {
        *failures += 1;
        message_autofree Brood__FailedReply *failure =
            decode_reply(response, &brood__failed_reply__descriptor, value);
        if (failure == NULL) return false;
        table_add(table, failure->detail);
    } else if (reply->body == NULL) {
        table_add(table, "null");
    } else {
        table_add_format(table, "%.*s", (int)reply->body->text.len,
                         (const char *)reply->body->text.data);
    }
    return true;
}

static int print_replies(struct api_response *response, const char *group)
{
    static const char *const headings[] = {"NAME", "STATUS", "MS", "REPLY", NULL};
    message_autofree Brood__Replies *all = api_decode(response, &brood__replies__descriptor);
    if (all == NULL) return api_fail(response);
    if (all->n_replies == 0)
        return command_fail(EXIT_NOT_FOUND, "the group '%s' has no members to call", group);
    size_t failures = 0;
    struct table *table = table_new(headings);
    EACH_REPEATED (const Brood__JsonValue, value, all, replies) {
        if (!add_reply_row(table, response, value, &failures)) {
            table_free(table);
            return api_fail(response);
        }
    }
    if (global_options.output == OUTPUT_JSON) table_free(table);
    else show_table(table);
    if (failures == 0) return EXIT_DONE;
    return command_fail(EXIT_FAILED, "the call failed for %zu of %zu members", failures,
                        all->n_replies);
}

static int print_published(struct api_response *response, const char *group)
{
    message_autofree Brood__GroupSendResponse *sent =
        api_decode(response, &brood__group_send_response__descriptor);
    if (sent == NULL) return api_fail(response);
    if (global_options.output != OUTPUT_JSON)
        printf("%s: sent to %u %s\n", group, sent->count, sent->count == 1 ? "member" : "members");
    EACH_REPEATED (const Brood__JsonValue, value, sent, failed) {
        message_autofree Brood__FailedReply *failure =
            decode_reply(response, &brood__failed_reply__descriptor, value);
        if (failure == NULL) return api_fail(response);
        g_autofree char *detail = text_for_terminal(failure->detail);
        fprintf(stderr, "brood: %s: %s\n", failure->name, detail);
    }
    return sent->n_failed == 0 ? EXIT_DONE : EXIT_FAILED;
}

static int print_response(struct api_response *response, const char *name, bool is_call)
{
    bool raw = global_options.output == OUTPUT_JSON;
    if (options.group) {
        if (raw) show_json_text(response->body);
        if (is_call) return print_replies(response, name);
        return print_published(response, name);
    }
    if (raw || is_call) show_json_text(response->body);
    else printf("%s: sent\n", name);
    return EXIT_DONE;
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
    g_autofree char *message = read_message(call->arguments[1]);
    if (message == NULL) return EXIT_FAILED;
    g_autofree char *suffix = g_strdup_printf("/%s?timeout_ms=%" G_GINT64_FORMAT,
                                              is_call ? "call" : "messages", options.timeout_ms);
    g_autofree char *path =
        api_path(options.group ? "/v1/groups/" : "/v1/names/", call->arguments[0], suffix);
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
    return print_response(&response, call->arguments[0], is_call);
}

const struct command call_command = {
    .name = "call",
    .summary = "Call a child, a key or a group and print the replies",
    .usage = "[OPTION...] NAME[/KEY] JSON",
    .description =
        "Sends a request over a child's channel and prints the reply. With --to-group, calls\n"
        "all members in parallel. If JSON is -, it is read from standard input. A key\n"
        "is created or woken if necessary.\n\n"
        "  brood call web '{\"type\":\"status\"}'\n"
        "  brood call counter/alice 5",
    .arguments = {2, 2},
    .options = {message_options, call_options},
    .run = run_delivery,
};

const struct command send_command = {
    .name = "child send",
    .summary = "Send a message to a child or a group",
    .usage = "[OPTION...] NAME[/KEY] JSON",
    .description =
        "Sends a message over a child's channel, or with --to-group to all members of a\n"
        "group. Returns once the message is written to the child's socket. If JSON is -,\n"
        "it is read from standard input.\n\n"
        "  brood child send web '{\"type\":\"reload\"}'",
    .arguments = {2, 2},
    .options = {message_options},
    .run = run_delivery,
};
