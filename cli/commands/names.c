/* name register and name rm: names for external programs. name show: looks up any name. */
#include "cli/command.h"
#include "cli/output/show.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static struct {
    char **ports, **meta;
    int64_t ttl_ms;
    bool create;
} options = {.ttl_ms = 30000};

static const struct cli_option register_options[] = {
    {"port", 'p', OPTION_TEXTS(&options.ports, "LABEL=NUMBER"),
     "Named port of the service (repeatable)"},
    {"meta", 0, OPTION_TEXTS(&options.meta, "KEY=VALUE"), "Metadata entry (repeatable)"},
    {"ttl", 0, OPTION_DURATION(&options.ttl_ms),
     "Time until the name expires unless registered again (default: 30s)"},
    {"create", 0, OPTION_FLAG(&options.create), "Fail if the name is already taken"},
    {0},
};

/* "key=value" texts as members of an object; false after an error message. */
static bool add_pairs(cJSON *body, const char *field, char **pairs, bool numbers)
{
    cJSON *object = cJSON_AddObjectToObject(body, field);
    for (char **at = pairs; at != NULL && *at != NULL; at++) {
        char *equals = strchr(*at, '='), *end = NULL;
        if (equals == NULL || equals == *at)
            return command_reject(EXIT_USAGE, "invalid value '%s': expected KEY=VALUE", *at);
        g_autofree char *key = g_strndup(*at, (gsize)(equals - *at));
        if (!numbers) {
            cJSON_AddStringToObject(object, key, equals + 1);
            continue;
        }
        long number = strtol(equals + 1, &end, 10);
        if (equals[1] == '\0' || *end != '\0')
            return command_reject(EXIT_USAGE, "invalid port '%s': expected LABEL=NUMBER", *at);
        cJSON_AddNumberToObject(object, key, (double)number);
    }
    return true;
}

static int send_and_print(struct api *api, const char *method, const char *name, const char *body,
                          const char *const *headers)
{
    g_autofree char *path = api_path("/v1/names/", name, "");
    struct api_request request = {.method = method, .path = path, .body = body, .headers = headers};
    g_auto(api_response) response = {0};
    if (!api_send(api, &request, &response)) return api_fail(&response);
    if (body == NULL) {
        if (global_options.output == OUTPUT_JSON) return show_action(name, "delete", "removed");
        puts(name);
        return EXIT_DONE;
    }
    if (!output_is_for_people()) return show_outcome(name, response.body, "");
    message_autofree Brood__Name *place = api_decode(&response, &brood__name__descriptor);
    if (place == NULL) return api_fail(&response);
    show_place(place);
    return EXIT_DONE;
}

static int run_register(const struct invocation *call)
{
    static const char *const create_only[] = {"If-None-Match: *", NULL};
    g_autoptr(cJSON) json = cJSON_CreateObject();
    cJSON_AddStringToObject(json, "address", call->arguments[1]);
    cJSON_AddNumberToObject(json, "ttl_ms", (double)options.ttl_ms);
    if (!add_pairs(json, "ports", options.ports, true)) return EXIT_USAGE;
    if (!add_pairs(json, "meta", options.meta, false)) return EXIT_USAGE;
    g_autofree char *body = cJSON_PrintUnformatted(json);
    return send_and_print(call->api, "PUT", call->arguments[0], body,
                          options.create ? create_only : NULL);
}

const struct command register_command = {
    .name = "name register",
    .summary = "Register a name for an external service",
    .usage = "NAME ADDRESS [OPTION...]",
    .description =
        "Registers a name for a service that brood does not run. The name expires unless\n"
        "you repeat the command within --ttl.\n\n"
        "  brood name register db 10.0.0.9 --port sql=5432 --ttl 1m",
    .arguments = {2, 2},
    .options = {register_options},
    .run = run_register,
};

static int run_remove(const struct invocation *call)
{
    return send_and_print(call->api, "DELETE", call->arguments[0], NULL, NULL);
}

const struct command name_remove_command = {
    .name = "name rm",
    .summary = "Remove a registered name",
    .usage = "NAME",
    .description = "Removes a name created by 'brood name register'.",
    .arguments = {1, 1},
    .run = run_remove,
};

static int run_show(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    if (!api_read(call->api, "/v1/names/{}", call->arguments[0], &response)) {
        if (response.status != 404) return api_fail(&response);
        g_autofree char *path = api_path("/v1/names/", call->arguments[0], "/members");
        return show_list(call->api, &(struct listing){
                                        .path = path, .columns = &place_columns, .key = "members"});
    }
    message_autofree Brood__Name *place = api_decode(&response, &brood__name__descriptor);
    if (place == NULL) return api_fail(&response);
    if (global_options.output == OUTPUT_JSON) show_json_text(response.body);
    else if (output_is_for_people()) show_place(place);
    else puts(text_or(place->node, ""));
    return EXIT_DONE;
}

const struct command name_show_command = {
    .name = "name show",
    .summary = "Look up the node, address and ports of a name",
    .usage = "NAME",
    .description = "Shows the node, address and ports of a name. For a service or group, lists\n"
                   "those of its members.",
    .arguments = {1, 1},
    .run = run_show,
};
