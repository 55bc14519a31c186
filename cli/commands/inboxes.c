/* child inbox: the messages that a child, a key or a service has yet to handle. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include <inttypes.h>
#include <stdio.h>

#define BODY_CHARACTERS 32 /* in the table */

static struct {
    char *retry, *drop;
} options;

static const struct cli_option inbox_options[] = {
    {"retry", 0, OPTION_TEXT(&options.retry, "ID"),
     "Repeat this message now; 'all': each that is set aside or failing"},
    {"drop", 0, OPTION_TEXT(&options.drop, "ID"),
     "Return this message to its sender; 'all': each that is set aside"},
    {0},
};

static void cell_body(struct table *table, const Brood__JsonValue *body)
{
    g_autofree char *text =
        body != NULL ? g_utf8_make_valid((const char *)body->text.data, (gssize)body->text.len)
                     : g_strdup("");
    bool is_long = g_utf8_strlen(text, -1) > BODY_CHARACTERS;
    if (is_long) *g_utf8_offset_to_pointer(text, BODY_CHARACTERS - 1) = '\0';
    table_add_format(table, "%s%s", text, is_long ? "…" : "");
}

static void add_row(struct table *table, const void *item)
{
    const Brood__InboxItem *message = item;
    table_add(table, message->name);
    table_add(table, message->id);
    table_add(table, ENUM_TEXT(message, kind));
    table_add(table, ENUM_TEXT(message, state));
    g_autofree char *recipient = g_strjoin("/", message->to, message->key, NULL);
    table_add(table, message->from != NULL ? message->from : recipient);
    cell_age(table, message->arrived_at);
    cell_number(table, (uint64_t)message->failures + message->crashes);
    cell_body(table, message->body);
    table_add(table, message->last_error);
}

static const struct columns columns = {
    .type = &brood__inbox_item__descriptor,
    .headings = {"NAME", "ID", "KIND", "STATE", "FROM", "AGE", "FAILURES", "BODY", "ERROR"},
    .add_row = add_row,
};

/* `action` is the last word of the path, and `done` describes its effect. */
static int change(struct api *api, const char *name, const char *id, const char *action,
                  const char *done)
{
    g_autofree char *suffix = g_strconcat("/inbox/", action, NULL);
    g_autofree char *path = api_path("/v1/children/", name, suffix);
    g_autofree char *cursor = NULL;
    uint64_t count = 0;
    do {
        const struct api_filter filters[] = {{"id", id}, {"cursor", cursor}, {0}};
        g_autofree char *query = api_list_path(path, filters);
        /* A repetition would also affect messages that have been set aside in the meantime. */
        const struct api_request request = {.method = "POST", .path = query, .once = true};
        g_auto(api_response) response = {0};
        api_send(api, &request, &response);
        message_autofree Brood__InboxChange *batch =
            api_decode(&response, &brood__inbox_change__descriptor);
        if (batch == NULL && count > 0)
            fprintf(stderr, "warning: %" PRIu64 " messages were %s before this error\n", count,
                    done);
        if (batch == NULL) return api_fail(&response);
        count += batch->count;
        g_free(cursor);
        cursor = g_strdup(batch->next_cursor);
    } while (cursor != NULL);
    g_autofree char *json = g_strdup_printf("{\"count\":%" PRIu64 "}", count);
    g_autofree char *outcome =
        g_strdup_printf("%" PRIu64 " message%s %s", count, count == 1 ? "" : "s", done);
    return show_outcome(name, json, outcome);
}

static int run_inbox(const struct invocation *call)
{
    if (options.retry != NULL && options.drop != NULL)
        return command_fail(EXIT_USAGE, "--retry and --drop cannot be combined");
    const char *name = call->arguments[0];
    int exit_code = resource_strip_kind(call->api, &name);
    if (exit_code != EXIT_DONE) return exit_code;
    if (options.retry != NULL) return change(call->api, name, options.retry, "retry", "retried");
    if (options.drop != NULL) return change(call->api, name, options.drop, "drop", "dropped");
    g_autofree char *path = api_path("/v1/children/", name, "/inbox");
    return show_list(call->api, &(struct listing){.path = path, .columns = &columns});
}

const struct command inbox_command = {
    .name = "child inbox",
    .summary = "List, retry or drop the messages that wait for a child",
    .usage = "NAME [OPTION...]",
    .description =
        "Lists the messages that a child, a key or a whole service has yet to handle, and\n"
        "wakes no key. -o json shows their whole bodies.\n\n"
        "A message whose handler keeps failing is set aside, and later messages of its\n"
        "sender wait behind it. The next successful release retries it, and so does\n"
        "--retry. --drop returns it to its sender as undelivered. A message that has\n"
        "already come back, or whose sender is gone, is deleted for good instead.\n\n"
        "  brood child inbox room/lobby\n"
        "  brood child inbox room/lobby --drop 5120-1\n"
        "  brood child inbox room --retry all",
    .arguments = {1, 1},
    .options = {inbox_options},
    .run = run_inbox,
};
