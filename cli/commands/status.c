/* status: is all well? One screen for people, and an exit code for what watches. */
#include "cli/status.h"
#include "cli/command.h"
#include "cli/pages.h"
#include "cli/show.h"
#include "cli/table.h"
#include <stdio.h>

#define TIMEOUT_DEFAULT_MS 10000 /* what watches gives up after 10 s, mostly */
#define CHILDREN_MAX 1000        /* of each state, a page: more say nothing more */
#define SHOWN_MAX 12

static char *option_timeout;

static const GOptionEntry options[] = {
    {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout,
     "Answer within so long, whatever the servers do (10s)", "DURATION"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

/* ---------------------------------------------------------------- asking */

struct answers {
    struct reply cluster, supervisors, nodes;
    cJSON *children, *servers;
    const struct reply *failed; /* one of them; NULL: all is known */
};

static void answers_clear(struct answers *answers)
{
    reply_clear(&answers->cluster);
    reply_clear(&answers->supervisors);
    reply_clear(&answers->nodes);
    cJSON_Delete(answers->children);
    cJSON_Delete(answers->servers);
}

/* Since when a child is being started stands there alone. */
static void add_events(struct api *api, cJSON *child)
{
    const char *name = json_text(cJSON_GetObjectItemCaseSensitive(child, "spec"), "name");
    g_autofree char *part = encoded(name);
    g_autofree char *path = g_strconcat("/v1/children/", part, "/events", NULL);
    struct reply reply = {0};
    if (api_get(api, path, &reply)) {
        cJSON_AddItemToObject(child, "events",
                              cJSON_DetachItemFromObjectCaseSensitive(reply.json, "items"));
    }
    reply_clear(&reply);
}

static bool get_children(struct api *api, struct answers *answers)
{
    answers->children = cJSON_CreateArray();
    for (const char *const *state = status_troubled_states; *state != NULL; state++) {
        g_autofree char *path =
            g_strdup_printf("/v1/children?limit=%d&state=%s", CHILDREN_MAX, *state);
        struct reply reply = {0};
        if (!api_get(api, path, &reply)) {
            reply_clear(&answers->cluster);
            answers->cluster = reply;
            return false;
        }
        cJSON *items = cJSON_GetObjectItemCaseSensitive(reply.json, "items");
        while (cJSON_GetArraySize(items) > 0) {
            cJSON *child = cJSON_DetachItemFromArray(items, 0);
            if (g_strcmp0(*state, "starting") == 0) add_events(api, child);
            cJSON_AddItemToArray(answers->children, child);
        }
        reply_clear(&reply);
    }
    return true;
}

/* Those that the leader reaches: of the others it has an alarm. */
static void ask_servers(struct api *api, struct answers *answers)
{
    const cJSON *servers = cJSON_GetObjectItemCaseSensitive(answers->cluster.json, "servers");
    const cJSON *server = NULL;
    g_autoptr(GPtrArray) urls = g_ptr_array_new_with_free_func(g_free);
    g_autoptr(GArray) ids = g_array_new(FALSE, FALSE, sizeof(double));
    cJSON_ArrayForEach(server, servers)
    {
        double id = json_number(server, "id");
        if (!json_true(server, "reachable") || json_text(server, "http") == NULL) continue;
        g_ptr_array_add(urls, g_strconcat("http://", json_text(server, "http"), NULL));
        g_array_append_val(ids, id);
    }
    struct reply *replies = g_new0(struct reply, urls->len);
    api_get_each(api, (const char *const *)urls->pdata, urls->len, "/v1/cluster?stale", replies);
    answers->servers = cJSON_CreateArray();
    for (guint i = 0; i < urls->len; i++) {
        cJSON *answer = replies[i].error == NULL ? g_steal_pointer(&replies[i].json) : NULL;
        if (answer == NULL) {
            answer = cJSON_CreateObject();
            cJSON_AddNumberToObject(answer, "answered_by", g_array_index(ids, double, i));
            cJSON_AddStringToObject(answer, "error",
                                    replies[i].error == NULL ? "no JSON" : replies[i].error);
        }
        cJSON_AddItemToArray(answers->servers, answer);
        reply_clear(&replies[i]);
    }
    g_free(replies);
}

static void ask(struct api *api, struct answers *answers)
{
    if (!api_get(api, "/v1/cluster", &answers->cluster)) answers->failed = &answers->cluster;
    else if (!pages_get(api, "/v1/supervisors", 0, 0, &answers->supervisors))
        answers->failed = &answers->supervisors;
    else if (!pages_get(api, "/v1/nodes", 0, 0, &answers->nodes)) answers->failed = &answers->nodes;
    else if (!get_children(api, answers)) answers->failed = &answers->cluster;
    else ask_servers(api, answers);
}

/* ---------------------------------------------------------------- telling */

static void print_problems(const cJSON *problems)
{
    int count = cJSON_GetArraySize(problems), shown = 0;
    const cJSON *problem = NULL;
    printf("%d %s wrong:\n", count, count == 1 ? "thing is" : "things are");
    cJSON_ArrayForEach(problem, problems)
    {
        if (shown++ == SHOWN_MAX) {
            printf("  and %d more: brood ps lists the children, problems first\n",
                   count - SHOWN_MAX);
            return;
        }
        g_autofree char *detail = text_for_terminal(json_text(problem, "detail"));
        printf("  %s: %s\n      %s\n", json_text(problem, "subject"), detail,
               json_text(problem, "advice"));
    }
}

static void print_status(const cJSON *status)
{
    const cJSON *note = NULL;
    const char *summary = json_text(status, "summary");
    if (json_true(status, "ok")) {
        printf("all is well: %s\n", summary);
    } else {
        print_problems(cJSON_GetObjectItemCaseSensitive(status, "problems"));
        if (*summary != '\0') printf("there are %s\n", summary);
    }
    cJSON_ArrayForEach(note, cJSON_GetObjectItemCaseSensitive(status, "notes"))
    {
        g_autofree char *text = text_for_terminal(note->valuestring);
        printf("note: %s\n", text);
    }
}

static int tell(const struct answers *answers)
{
    struct status_known known = {.cluster = answers->cluster.json,
                                 .supervisors = pages_items(&answers->supervisors),
                                 .nodes = pages_items(&answers->nodes),
                                 .children = answers->children,
                                 .servers = answers->servers,
                                 .now_ms = wall_clock_ms()};
    const struct reply *failed = answers->failed;
    g_autoptr(cJSON) status =
        failed != NULL ? status_unknown(failed->error, failed->status != 0) : status_judge(&known);
    if (global_options.output == OUTPUT_JSON) {
        char *text = cJSON_PrintUnformatted(status);
        printf("%s\n", text);
        cJSON_free(text);
    } else {
        print_status(status);
    }
    if (failed != NULL) return failed->exit_code;
    return json_true(status, "ok") ? EXIT_DONE : EXIT_FAILED;
}

int status_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    int64_t timeout_ms = TIMEOUT_DEFAULT_MS;
    struct command_line line = {
        .usage = "[OPTION...]",
        .summary =
            "Says whether all is well, or what is wrong and what to do about it. Ends with 0\n"
            "when all is well, 1 when something is wrong, and 8 when there is no leader or "
            "no\n"
            "server answers in time.",
        .options = options};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (!option_duration("timeout", option_timeout, &timeout_ms)) return EXIT_USAGE;
    struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    api_limit(api, timeout_ms);
    struct answers answers = {0};
    ask(api, &answers);
    exit_code = tell(&answers);
    answers_clear(&answers);
    fflush(stdout);
    api_close(api);
    return exit_code;
}
