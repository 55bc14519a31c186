/* call, send: messages to a child's channel by its name, or to all members of a group. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/table.h"
#include "model/limits.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS 5000

static char *option_timeout;
static gboolean option_group;

static const GOptionEntry options[] = {{"group", 'g', 0, G_OPTION_ARG_NONE, &option_group,
                                        "Send to all members of the group NAME", NULL},
                                       {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout,
                                        "Maximum time to wait (default: 5s)", "DURATION"},
                                       {NULL, 0, 0, 0, NULL, NULL, NULL}};

/* The message: as it is given, or "-" for what stdin has. NULL after saying why not. */
static char *read_message(const char *given)
{
    if (strcmp(given, "-") != 0) return g_strdup(given);
    GString *text = read_standard_input(LIMIT_MESSAGE_BYTES);
    if (text->len <= LIMIT_MESSAGE_BYTES) return g_string_free(text, FALSE);
    g_string_free(text, TRUE);
    command_fail(EXIT_FAILED, "the message is larger than %u bytes", (unsigned)LIMIT_MESSAGE_BYTES);
    return NULL;
}

/* What a member of a group said, or why it said nothing. */
static void add_reply(struct table *table, const cJSON *reply)
{
    const char *status = json_text(reply, "status");
    bool good = g_strcmp0(status, "ok") == 0;
    const cJSON *body = json_member(reply, "body");
    g_autofree char *text =
        good ? cJSON_PrintUnformatted(body) : g_strdup(json_text(reply, "detail"));
    table_add(table, json_text(reply, "name"));
    table_add_coloured(table, status, state_colour(good ? "running" : "failed"));
    table_add_format(table, "%.0f", json_number(reply, "ms"));
    table_add(table, text);
}

static void print_replies(const cJSON *replies)
{
    static const char *const headings[] = {"NAME", "STATUS", "MS", "REPLY", NULL};
    struct table *table = table_new(headings);
    const cJSON *reply = NULL;
    cJSON_ArrayForEach(reply, replies)
    {
        add_reply(table, reply);
    }
    show_table(table);
}

static void print_published(const struct reply *reply, const char *group)
{
    const cJSON *failure = NULL;
    printf("%s: sent to %.0f\n", group, json_number(reply->json, "count"));
    cJSON_ArrayForEach(failure, json_member(reply->json, "failed"))
    {
        g_autofree char *detail = text_for_terminal(json_text(failure, "detail"));
        fprintf(stderr, "brood: %s: %s\n", json_text(failure, "name"), detail);
    }
}

static void print_reply(const struct reply *reply, const char *name, bool call)
{
    bool raw = global_options.output == OUTPUT_JSON;
    if (raw || (call && !option_group)) printf("%s\n", reply->body);
    else if (call) print_replies(json_member(reply->json, "replies"));
    else if (option_group) print_published(reply, name);
    else printf("%s: sent\n", name);
}

static int message_command(bool call, int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    int64_t timeout_ms = TIMEOUT_DEFAULT_MS;
    struct command_line line = {
        .usage = "[OPTION...] NAME JSON",
        .summary =
            call ? "Sends a request over a child's channel and prints the reply. With --group, "
                   "calls\n"
                   "all members in parallel. If JSON is -, it is read from standard input.\n\n"
                   "  brood call web '{\"type\":\"status\"}'"
                 : "Sends a message over a child's channel, or with --group to all members of a\n"
                   "group. Returns once the message is written to the child's socket. If JSON is "
                   "-,\n"
                   "it is read from standard input.\n\n"
                   "  brood send web '{\"type\":\"reload\"}'",
        .options = options,
        .arguments_min = 2,
        .arguments_max = 2};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (!option_duration("timeout", option_timeout, &timeout_ms)) return EXIT_USAGE;
    g_autofree char *message = read_message(line.arguments[1]);
    if (message == NULL) return EXIT_FAILED;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *name = encoded(line.arguments[0]);
    g_autofree char *path = g_strdup_printf("/v1/%s/%s/%s?timeout_ms=%" G_GINT64_FORMAT,
                                            option_group ? "groups" : "names", name,
                                            call ? "call" : "messages", timeout_ms);
    reply_autoclear struct reply reply = {0};
    struct question question = {.method = "POST",
                                .path = path,
                                .body = message,
                                .once = true,
                                .wait_ms = (uint64_t)timeout_ms};
    if (api_ask(api, &question, &reply)) print_reply(&reply, line.arguments[0], call);
    else exit_code = reply_fail(&reply);
    return exit_code;
}

int call_command(int argc, char **argv)
{
    return message_command(true, argc, argv);
}

int send_command(int argc, char **argv)
{
    return message_command(false, argc, argv);
}
