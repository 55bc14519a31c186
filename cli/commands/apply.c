/* apply: children from manifests. */
#include "cli/command.h"
#include "cli/manifest_file.h"
#include "cli/show.h"
#include "cli/table.h"
#include "cli/wait.h"
#include <stdio.h>
#include <string.h>

#define TIMEOUT_DEFAULT_MS (5 * 60 * 1000)

static char **option_files;
static char *option_timeout;
static gboolean option_wait, option_no_wait, option_dry_run, option_prune, option_adopt;

static const GOptionEntry options[] = {
    {"file", 'f', 0, G_OPTION_ARG_FILENAME_ARRAY, &option_files,
     "JSON or YAML manifest, directory of manifests, or - for standard input", "FILE|DIR"},
    {"dry-run", 0, 0, G_OPTION_ARG_NONE, &option_dry_run, "Show the plan without applying it",
     NULL},
    {"prune", 0, 0, G_OPTION_ARG_NONE, &option_prune,
     "Remove the supervisor's children that the manifest does not list", NULL},
    {"adopt", 0, 0, G_OPTION_ARG_NONE, &option_adopt,
     "Take over children that belong to another supervisor", NULL},
    {"wait", 'w', 0, G_OPTION_ARG_NONE, &option_wait, "Wait until all children are running", NULL},
    {"no-wait", 0, 0, G_OPTION_ARG_NONE, &option_no_wait,
     "Return once the manifest is accepted (default)", NULL},
    {"timeout", 't', 0, G_OPTION_ARG_FILENAME, &option_timeout,
     "Maximum time to wait (default: 5m)", "DURATION"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

static unsigned action_colour(const cJSON *step)
{
    return json_is(step, "action", "create")   ? 32
           : json_is(step, "action", "update") ? 33
           : json_is(step, "action", "delete") ? 31
                                               : 0;
}

/* "web: its placement forbids 'n1': …", for those that move, or would have to. */
static void print_reasons(const cJSON *plan)
{
    const cJSON *step = NULL;
    cJSON_ArrayForEach(step, plan)
    {
        const char *reason = json_text(step, "reason"), *name = json_text(step, "name");
        if (reason == NULL) continue;
        printf("%s%s: %s\n", name, json_true(step, "moves") ? " moves" : "", reason);
    }
}

/* The children that keep running although the manifest leaves them out. */
static void print_left_over(const cJSON *left_over)
{
    int count = cJSON_GetArraySize(left_over);
    if (count == 0) return;
    g_autofree char *names = words_text(left_over);
    printf(
        "%d not in the manifest go%s on: %s ('--prune' removes what a manifest leaves out of its "
        "supervisor, 'brood rm' one)\n",
        count, count == 1 ? "es" : "", names);
}

static void print_plan(const cJSON *answer)
{
    const cJSON *plan = json_member(answer, "plan");
    const char *supervisor_action = json_text(answer, "supervisor_action");
    static const char *const headings[] = {"NAME", "ACTION", "RESTARTS", "CHANGES", NULL};
    struct table *table = table_new(headings);
    unsigned created = 0, updated = 0, deleted = 0, unchanged = 0;
    const cJSON *step = NULL;
    cJSON_ArrayForEach(step, plan)
    {
        created += json_is(step, "action", "create");
        updated += json_is(step, "action", "update");
        deleted += json_is(step, "action", "delete");
        unchanged += json_is(step, "action", "none");
        g_autofree char *changes = words_text(json_member(step, "changes"));
        table_add(table, json_text(step, "name"));
        table_add_coloured(table, json_text(step, "action"), action_colour(step));
        table_add(table, json_true(step, "restarts") ? "yes" : "no");
        table_add(table, changes);
    }
    show_table(table);
    bool settled = supervisor_action == NULL || strcmp(supervisor_action, "none") == 0;
    g_autofree char *settings =
        settled ? NULL : g_strdup_printf("; the supervisor itself: %s", supervisor_action);
    printf("%u created, %u updated, %u deleted, %u unchanged%s%s\n", created, updated, deleted,
           unchanged, settled ? "" : settings,
           option_dry_run ? " (dry run: nothing was changed)" : "");
    print_reasons(plan);
    print_left_over(json_member(answer, "left_over"));
    fflush(stdout);
}

static void print_answer(const struct reply *reply)
{
    const cJSON *plan = json_member(reply->json, "plan");
    const cJSON *step = NULL;
    switch (global_options.output) {
    case OUTPUT_JSON: printf("%s\n", reply->body); return;
    case OUTPUT_NAME:
        cJSON_ArrayForEach(step, plan) printf("%s\n", json_text(step, "name"));
        return;
    case OUTPUT_TABLE:
    case OUTPUT_WIDE: print_plan(reply->json); return;
    }
}

static bool is_waiting(void)
{
    return option_wait && !option_no_wait && !option_dry_run;
}

static bool is_chatty(void)
{
    return global_options.output == OUTPUT_TABLE || global_options.output == OUTPUT_WIDE;
}

/* What a wait has found, beside the plan, for `-o json` and for the last sentence. */
static void note_result(cJSON *step, const cJSON *child)
{
    const char *restart = json_text(json_member(child, "spec"), "restart");
    const char *state = json_text(child, "state");
    if (state == NULL) return; /* it is gone, or there was no answer */
    bool runs = strcmp(state, "running") == 0;
    cJSON *result = cJSON_CreateObject();
    cJSON_AddStringToObject(result, "state", state);
    cJSON_AddStringToObject(result, "reason", json_text(child, "reason"));
    cJSON_AddBoolToObject(result, "has_readiness", wait_has_readiness(child));
    cJSON_AddBoolToObject(result, "goes_on", runs && g_strcmp0(restart, "permanent") != 0);
    cJSON_DeleteItemFromObjectCaseSensitive(step, "result");
    cJSON_AddItemToObject(step, "result", result);
}

/* Waits for one step of a plan; says what is in the way. */
static int await_step(struct api *api, cJSON *step, struct wait *wait)
{
    const char *name = json_text(step, "name");
    reply_autoclear struct reply reply = {0};
    int exit_code = EXIT_DONE;
    if (!wait_child(api, name, wait, &reply)) {
        if (reply.exit_code == EXIT_FAILED) reply.exit_code = EXIT_ROLLOUT_FAILED;
        /* A child that somebody stopped stays so; that is no failure of this manifest. */
        if (reply.exit_code != EXIT_CONFLICT || !wait_was_only_stopped(reply.json, wait))
            exit_code = reply_fail(&reply);
        else if (is_chatty()) printf("%s\n", reply.error);
    }
    note_result(step, reply.json);
    return exit_code;
}

/* One step of the plans, and what has come of it. */
struct awaited {
    cJSON *step;
    struct wait wait;
    int exit_code;
};

static GArray *steps_of(GPtrArray *plans, GArray *indexes, int64_t timeout_ms)
{
    GArray *steps = g_array_new(FALSE, FALSE, sizeof(struct awaited));
    for (guint i = 0; i < plans->len; i++) {
        const cJSON *answer = g_ptr_array_index(plans, i);
        cJSON *step = NULL;
        cJSON_ArrayForEach(step, json_member(answer, "plan"))
        {
            bool goes = json_is(step, "action", "delete");
            struct awaited awaited = {
                step, wait_for(goes ? WAIT_REMOVED : WAIT_RUNNING, timeout_ms), EXIT_DONE};
            awaited.wait.place_deadline_ms = INT64_MAX;
            if (option_timeout == NULL) awaited.wait.patience_ms = timeout_ms;
            awaited.wait.index = goes ? 0 : g_array_index(indexes, uint64_t, i);
            awaited.wait.generation = (uint64_t)json_number(step, "generation");
            g_array_append_val(steps, awaited);
        }
    }
    return steps;
}

/* The summary, with its caveats: children without a readiness check, and jobs that still run. */
static void print_end(const GArray *steps)
{
    unsigned bare = 0, jobs = 0;
    for (guint i = 0; i < steps->len; i++) {
        const cJSON *step = g_array_index(steps, struct awaited, i).step;
        const cJSON *result = json_member(step, "result");
        bool runs = json_is(result, "state", "running");
        jobs += json_true(result, "goes_on");
        bare += runs && !json_true(result, "has_readiness");
    }
    printf("all %u are as they should be\n", steps->len);
    if (bare > 0)
        printf("%u of them define%s no 'ready' check: running for a second counted as ready\n",
               bare, bare == 1 ? "s" : "");
    if (jobs > 0)
        printf("jobs still running: %u ('brood run --wait' waits for a job to exit)\n", jobs);
}

/* One after the other: all of them have begun already, so it takes as long as the slowest. First
 * until each has run, then until each has done so for a while. */
static int await_plans(struct api *api, GPtrArray *plans, GArray *indexes, int64_t timeout_ms)
{
    g_autoptr(GArray) steps = steps_of(plans, indexes, timeout_ms);
    int worst = EXIT_DONE;
    unsigned failed = 0;
    int64_t deadline_ms = 0;
    for (guint i = 0; i < 2 * steps->len; i++) {
        struct awaited *awaited = &g_array_index(steps, struct awaited, i % steps->len);
        if (awaited->exit_code != EXIT_DONE) continue;
        awaited->wait.stable_ms = i < steps->len ? 0 : WAIT_STABLE_MS;
        awaited->wait.deadline_ms = MAX(awaited->wait.deadline_ms, deadline_ms);
        awaited->exit_code = await_step(api, awaited->step, &awaited->wait);
        if (awaited->exit_code == EXIT_DONE) deadline_ms = awaited->wait.deadline_ms;
        failed += awaited->exit_code != EXIT_DONE;
        if (awaited->exit_code == EXIT_NO_SERVER) return EXIT_NO_SERVER;
        if (worst == EXIT_DONE || awaited->exit_code == EXIT_ROLLOUT_FAILED)
            worst = MAX(worst, awaited->exit_code);
    }
    if (is_chatty() && failed == 0) print_end(steps);
    return worst;
}

/* What the user gave: manifests, and where each was read. */
struct given {
    cJSON *manifests;
    GHashTable *files;
};

static bool post_manifest(struct api *api, const cJSON *manifest, bool trial, struct reply *reply)
{
    g_autofree char *body = cJSON_PrintUnformatted(manifest);
    struct question question = {.method = "POST",
                                .path = trial ? "/v1/apply?dry_run" : "/v1/apply",
                                .body = body,
                                .awaits_room = !option_dry_run};
    return api_ask(api, &question, reply);
}

/* Says what is wrong, and in which file, unless it is not the manifest's fault. */
static int refuse(const struct given *given, const cJSON *manifest, const struct reply *reply)
{
    bool blamed = reply->status == 400 || reply->status == 404 || reply->status == 409 ||
                  reply->status == 413;
    if (!blamed) return reply_fail(reply);
    const char *field = json_text(reply->json, "field");
    g_autofree char *place = manifest_place(manifest, given->files, &field);
    g_autofree char *sentence = problem_sentence(reply, field);
    return command_fail(reply->exit_code, "%s: %s", place, sentence);
}

/* One manifest is atomic, several are not. So all get a dry run before the first is applied. */
static int try_manifests(struct api *api, const struct given *given)
{
    const cJSON *manifest = NULL;
    cJSON_ArrayForEach(manifest, given->manifests)
    {
        reply_autoclear struct reply reply = {0};
        if (!post_manifest(api, manifest, true, &reply)) return refuse(given, manifest, &reply);
    }
    return EXIT_DONE;
}

/* The answers, and the indexes at which they were true. */
static int post_manifests(struct api *api, const struct given *given, GPtrArray *plans,
                          GArray *indexes)
{
    const cJSON *manifest = NULL;
    cJSON_ArrayForEach(manifest, given->manifests)
    {
        reply_autoclear struct reply reply = {0};
        if (!post_manifest(api, manifest, option_dry_run, &reply)) {
            int exit_code = refuse(given, manifest, &reply);
            if (plans->len > 0 && !option_dry_run) {
                command_fail(exit_code, "before that, %u of %d manifests were applied", plans->len,
                             cJSON_GetArraySize(given->manifests));
            }
            return exit_code;
        }
        if (!is_waiting() || global_options.output != OUTPUT_JSON) print_answer(&reply);
        g_ptr_array_add(plans, g_steal_pointer(&reply.json));
        g_array_append_val(indexes, reply.index);
    }
    return EXIT_DONE;
}

/* What an option asks of all of them. */
static void set_flag(cJSON *manifests, const char *flag)
{
    cJSON *manifest = NULL;
    cJSON_ArrayForEach(manifest, manifests)
    {
        cJSON_DeleteItemFromObjectCaseSensitive(manifest, flag);
        cJSON_AddTrueToObject(manifest, flag);
    }
}

/* False: it has said what is wrong with them. */
static bool read_manifests(const struct given *given)
{
    g_autoptr(GError) error = NULL;
    bool good = true;
    for (char **file = option_files; good && *file != NULL; file++)
        good = manifests_read(given->manifests, given->files, *file, &error);
    if (!good || !manifests_join(given->manifests, given->files, &error)) {
        command_fail(EXIT_USAGE, "%s", error->message);
        return false;
    }
    if (option_prune) set_flag(given->manifests, "prune");
    if (option_adopt) set_flag(given->manifests, "adopt");
    if (cJSON_GetArraySize(given->manifests) > 0) return true;
    command_fail(EXIT_USAGE, "there is nothing in the manifest");
    return false;
}

static int apply_manifests(struct api *api, const struct given *given, int64_t timeout_ms)
{
    g_autoptr(GPtrArray) plans = g_ptr_array_new_with_free_func((GDestroyNotify)cJSON_Delete);
    g_autoptr(GArray) indexes = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    bool several = cJSON_GetArraySize(given->manifests) > 1;
    int exit_code = several && !option_dry_run ? try_manifests(api, given) : EXIT_DONE;
    if (exit_code == EXIT_DONE) exit_code = post_manifests(api, given, plans, indexes);
    if (exit_code != EXIT_DONE || option_dry_run) return exit_code;
    if (is_waiting()) {
        api_learn_servers(api);
        exit_code = await_plans(api, plans, indexes, timeout_ms);
        for (guint i = 0; global_options.output == OUTPUT_JSON && i < plans->len; i++) {
            g_autofree char *text = cJSON_PrintUnformatted(g_ptr_array_index(plans, i));
            puts(text);
        }
        return exit_code;
    }
    if (is_chatty())
        puts("Not waiting for the children to start: check with brood ps, or use --wait.");
    return exit_code;
}

int apply_command(int argc, char **argv)
{
    int exit_code = EXIT_DONE;
    int64_t timeout_ms = TIMEOUT_DEFAULT_MS;
    struct command_line line = {
        .usage = "-f FILE|DIR [OPTION...]",
        .summary =
            "Creates and updates children from manifests. A manifest is a child spec, a list\n"
            "of specs, or {\"supervisor\": NAME, \"children\": [...]}. Each manifest is applied\n"
            "atomically. Files for the same supervisor are merged into one manifest.\n\n"
            "Manifests for several supervisors are all checked first; if one is rejected,\n"
            "nothing changes. They are then applied in order. If one fails at that stage, the\n"
            "earlier ones stay applied, and the error says how many.",
        .options = options};
    if (!command_line_parse(&line, argc, argv, &exit_code)) return exit_code;
    if (option_files == NULL)
        return command_fail(EXIT_USAGE, "no manifest given; usage: brood apply %s", line.usage);
    if (!option_duration("timeout", option_timeout, &timeout_ms)) return EXIT_USAGE;
    g_autoptr(cJSON) manifests = cJSON_CreateArray();
    g_autoptr(GHashTable) files = g_hash_table_new_full(NULL, NULL, NULL, g_free);
    struct given given = {manifests, files};
    if (!read_manifests(&given)) return EXIT_USAGE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    return apply_manifests(api, &given, timeout_ms);
}
