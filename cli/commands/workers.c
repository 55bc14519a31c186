#include "cli/commands/workers.h"
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/output/usage_text.h"
#include "cli/pages.h"
#include "cli/resource.h"
#include "lib/model/manifest/replica.h"
#include <stdio.h>

int workers_path(const char *name, char **path)
{
    /* With the key "..", the path would lead to the service itself. */
    struct fault fault;
    if (!child_name_check(name, "", &fault)) return command_fail(EXIT_USAGE, "%s", fault.detail);
    g_autofree char *service = key_name_service(name);
    g_autofree char *prefix = api_path("/v1/services/", service, "/keys/");
    *path = api_path(prefix, key_name_key(name), "");
    return EXIT_DONE;
}

cJSON *workers_read_parameters(const char *const *names, char *const *pairs)
{
    for (const char *const *name = names; *name != NULL; name++) {
        if (resource_is_worker(*name)) continue;
        command_fail(EXIT_USAGE, "--param requires a name of the form SERVICE/KEY");
        return NULL;
    }
    g_autoptr(cJSON) values = cJSON_CreateObject();
    for (char *const *pair = pairs; *pair != NULL; pair++) {
        const char *equals = strchr(*pair, '=');
        if (equals == NULL) {
            command_fail(EXIT_USAGE, "invalid --param '%s': expected NAME=VALUE", *pair);
            return NULL;
        }
        g_autofree char *name = g_strndup(*pair, (gsize)(equals - *pair));
        json_put(values, name, cJSON_CreateString(equals + 1));
    }
    return g_steal_pointer(&values);
}

static void add_worker_row(struct table *table, const void *item)
{
    const Brood__Worker *worker = item;
    table_add(table, worker->name);
    cell_state(table, worker->asleep ? "asleep" : ENUM_TEXT(worker, state));
    table_add(table, worker->node);
    cell_bytes(table, worker->has_data_bytes, worker->data_bytes);
    cell_age(table, worker->slept_at);
    cell_pairs(table, worker->parameters, worker->n_parameters);
    table_add(table, worker->reason);
}

static const struct columns columns = {
    .type = &brood__worker__descriptor,
    .headings = {"NAME", "STATE", "NODE", "DATA", "ASLEEP-FOR", "PARAMETERS", "REASON"},
    .add_row = add_worker_row,
};

/* Prints each page as it arrives, because a service can have a million keys. */
int workers_list(struct api *api, const char *service)
{
    g_autofree char *path = api_path("/v1/services/", service, "/keys");
    g_auto(api_response) page = {0};
    const char *cursor = NULL;
    do {
        const struct api_filter filters[] = {
            {"removed", "true"}, {"limit", "1000"}, {"cursor", cursor}, {0}};
        g_autofree char *query = api_list_path(path, filters);
        api_get(api, query, &page);
        g_autoptr(GPtrArray) workers = page_decode(&page, &brood__worker__descriptor);
        if (workers == NULL) return api_fail(&page);
        if (output_is_for_people()) show_rows(&columns, workers->pdata, workers->len);
        else
            EACH_POINTER (const Brood__Worker, worker, workers)
                puts(worker->name);
        if (ferror(stdout)) return command_fail(EXIT_FAILED, "cannot write to standard output");
        cursor = page_cursor(page.json);
    } while (cursor != NULL);
    return EXIT_DONE;
}
