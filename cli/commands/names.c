/* register, unregister: names for what brood does not run. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static char **option_ports;
static char **option_meta;
static char *option_ttl;
static gboolean option_create;

static const GOptionEntry options[] = {
    {"port", 'p', 0, G_OPTION_ARG_FILENAME_ARRAY, &option_ports,
     "Named port of the service (repeatable)", "LABEL=NUMBER"},
    {"meta", 0, 0, G_OPTION_ARG_FILENAME_ARRAY, &option_meta, "Metadata entry (repeatable)",
     "KEY=VALUE"},
    {"ttl", 0, 0, G_OPTION_ARG_FILENAME, &option_ttl,
     "Time until the name expires unless registered again (default: 30s)", "DURATION"},
    {"create", 0, 0, G_OPTION_ARG_NONE, &option_create, "Fail if the name is already taken", NULL},
    {NULL, 0, 0, 0, NULL, NULL, NULL}};

/* "key=value" texts as members of an object; false after saying which one is none. */
static bool add_pairs(cJSON *body, const char *field, char **pairs, bool numbers)
{
    cJSON *object = cJSON_AddObjectToObject(body, field);
    for (char **at = pairs; at != NULL && *at != NULL; at++) {
        char *equals = strchr(*at, '='), *end = NULL;
        if (equals == NULL || equals == *at) {
            command_fail(EXIT_USAGE, "'%s' is not of the form KEY=VALUE", *at);
            return false;
        }
        g_autofree char *key = g_strndup(*at, (gsize)(equals - *at));
        if (!numbers) {
            cJSON_AddStringToObject(object, key, equals + 1);
            continue;
        }
        long number = strtol(equals + 1, &end, 10);
        if (equals[1] == '\0' || *end != '\0') {
            command_fail(EXIT_USAGE, "'%s' has no number", *at);
            return false;
        }
        cJSON_AddNumberToObject(object, key, (double)number);
    }
    return true;
}

static char *make_body(const char *address)
{
    int64_t ttl_ms = 30000;
    if (!option_duration("ttl", option_ttl, &ttl_ms)) return NULL;
    cJSON *body = cJSON_CreateObject();
    char *text = NULL;
    cJSON_AddStringToObject(body, "address", address);
    cJSON_AddNumberToObject(body, "ttl_ms", (double)ttl_ms);
    if (add_pairs(body, "ports", option_ports, true) && add_pairs(body, "meta", option_meta, false))
        text = cJSON_PrintUnformatted(body);
    cJSON_Delete(body);
    return text;
}

static int ask(const char *method, const char *name, const char *body, const char *const *headers)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    g_autofree char *path = api_path("/v1/names/", name, "");
    struct question question = {.method = method, .path = path, .body = body, .headers = headers};
    reply_autoclear struct reply reply = {0};
    if (!api_ask(api, &question, &reply)) exit_code = reply_fail(&reply);
    else if (body == NULL || global_options.output == OUTPUT_NAME) printf("%s\n", name);
    else if (global_options.output == OUTPUT_JSON) printf("%s\n", reply.body);
    else show_place(reply.json);
    return exit_code;
}

int register_command(int argc, char **argv)
{
    static const char *const create_only[] = {"If-None-Match: *", NULL};
    int exit_code = EXIT_DONE;
    struct command_line line = {
        .usage = "NAME ADDRESS [OPTION...]",
        .summary =
            "Registers a name for a service that brood does not run. The name expires unless\n"
            "you repeat the command within --ttl.\n\n"
            "  brood register db 10.0.0.9 --port sql=5432 --ttl 1m",
        .options = options,
        .arguments_min = 2,
        .arguments_max = 2};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    char *body = make_body(line.arguments[1]);
    if (body == NULL) return EXIT_USAGE;
    exit_code = ask("PUT", line.arguments[0], body, option_create ? create_only : NULL);
    cJSON_free(body);
    return exit_code;
}

int unregister_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    struct command_line line = {.usage = "NAME",
                                .summary = "Removes a name created by 'brood register'.",
                                .arguments_min = 1,
                                .arguments_max = 1};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    return ask("DELETE", line.arguments[0], NULL, NULL);
}
