/* files restore: returns a child, or all keys of a service, to an earlier version. */
#include "cli/command.h"
#include "cli/output/show.h"
#include "cli/resource.h"
#include "cli/wait/wait.h"
#include "lib/base/message.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static struct {
    char *time, *release, *undo;
    bool dry_run, abandon_data;
} options;

static const struct cli_option restore_options[] = {
    {"at", 0, OPTION_TEXT(&options.time, "TIME"),
     "Return to a time such as 2026-01-31T12:00:00Z, or go back by a duration such as 2h"},
    {"before-release", 0, OPTION_TEXT(&options.release, "RELEASE"),
     "Return to the data with which this release began"},
    {"undo", 0, OPTION_TEXT(&options.undo, "ID"), "Return to what this restore has replaced"},
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Show the plan, and change nothing"},
    {"abandon-data", 0, OPTION_FLAG(&options.abandon_data),
     "Proceed even if the present data cannot be kept"},
    {"wait", 'w', OPTION_FLAG(&wait_options.wait), "Wait for the outcome (default)"},
    {"no-wait", 0, OPTION_FLAG(&wait_options.no_wait), "Return once the request is accepted"},
    {"timeout", 't', OPTION_DURATION(&wait_options.timeout_ms),
     "Maximum time to wait (default: 5m)"},
    {0},
};

/* Accepts NULL. Returns false after an error message. */
static bool read_number(const char *text, const char *what, protobuf_c_boolean *is_set,
                        uint64_t *number)
{
    *is_set = text != NULL;
    if (text == NULL || g_ascii_string_to_unsigned(text, 10, 1, INT64_MAX, number, NULL))
        return true;
    command_fail(EXIT_USAGE, "%s: '%s' is not a positive number", what, text);
    return false;
}

static bool read_request(const struct invocation *call, Brood__RestoreRequest *request)
{
    const char *version = call->arguments[1];
    if ((version != NULL) + (options.time != NULL) + (options.release != NULL) +
            (options.undo != NULL) !=
        1) {
        command_fail(EXIT_USAGE, "give exactly one of VERSION, --at, --before-release and --undo");
        return false;
    }
    if (options.abandon_data) MESSAGE_SET(request, abandon_data, true);
    if (options.time != NULL && options.time[strspn(options.time, "0123456789")] == '\0') {
        command_fail(EXIT_USAGE, "--at: '%s' has no unit; a version is given without an option",
                     options.time);
        return false;
    }
    if (options.time != NULL) {
        int64_t at_ms = 0;
        api_learn_servers(call->api); /* the response provides the server's time */
        g_autofree char *time = command_read_time("--at", options.time);
        if (time == NULL || !human_parse_time(time, &at_ms)) return false;
        MESSAGE_SET(request, at, (uint64_t)at_ms);
    }
    return read_number(version, "VERSION", &request->has_version, &request->version) &&
           read_number(options.release, "--before-release", &request->has_before_release,
                       &request->before_release) &&
           read_number(options.undo, "--undo", &request->has_undo, &request->undo);
}

/* For message_free; or NULL, and `response` has the error. */
static Brood__Restore *send_request(struct api *api, const char *name, const char *body,
                                    bool dry_run, struct api_response *response)
{
    g_autofree char *path =
        api_path("/v1/children/", name, dry_run ? "/restore?dry_run" : "/restore");
    api_send(api,
             &(struct api_request){
                 .method = "POST", .path = path, .body = body, .wait_ms = dry_run ? 60000 : 0},
             response);
    return api_decode(response, &brood__restore__descriptor);
}

static void show_keys(const char *name, const Brood__Restore *restore, const char *verb)
{
    printf("%s: %u of %u keys %s", name, restore->restored + restore->waiting, restore->total,
           verb);
    if (restore->waiting > 0) printf(" (%u of them with a restart)", restore->waiting);
    if (restore->unchanged > 0) printf(", %u unchanged", restore->unchanged);
    if (restore->skipped > 0)
        printf(", %u skipped (%s)", restore->skipped,
               restore->request->has_at ? "they had no data then"
               : restore->request->has_undo
                   ? "that restore left them alone"
                   : "they never started in that release, or were new in it");
    if (restore->failed > 0) printf(", %u impossible (%s)", restore->failed, restore->error);
    printf("\n");
}

static void show_restore(const char *name, const Brood__Restore *restore, const char *verb)
{
    if (!output_is_for_people()) return;
    if (!restore->has_version) show_keys(name, restore, verb);
    else if (restore->unchanged > 0)
        printf("%s: it has the data of version %" PRIu64 " already\n", name, restore->version);
    else printf("%s: version %" PRIu64 " %s\n", name, restore->version, verb);
    g_autofree char *gap = human_format_duration(restore->gap_ms);
    if (restore->gap_ms >= 1000)
        printf("No version of exactly that time is kept: changes in the %s before it may be "
               "missing.\n",
               gap);
    fflush(stdout);
}

static int await_restore(struct api *api, const char *name, Brood__Restore **restore)
{
    api_learn_servers(api);
    int exit_code =
        wait_await(api, &(struct wait){.goal = GOAL_RESTORED,
                                       .name = name,
                                       .since = (*restore)->id,
                                       .deadline_ms = wait_deadline(wait_options.timeout_ms)});
    if ((*restore)->has_version) {
        if (!exit_code_is_reached(exit_code)) return exit_code;
        (*restore)->restored += (*restore)->waiting;
        (*restore)->waiting = 0;
        show_restore(name, *restore, "restored");
        return exit_code;
    }
    g_auto(api_response) response = {0};
    message_autofree Brood__Service *service =
        api_fetch(api, "/v1/services/{}", name, &brood__service__descriptor, &response);
    if (service == NULL || service->restore == NULL || service->restore->id != (*restore)->id)
        return exit_code;
    message_free(*restore);
    *restore = g_steal_pointer(&service->restore);
    if ((*restore)->after == NULL && (*restore)->waiting == 0)
        show_restore(name, *restore, "restored");
    return exit_code;
}

static int run_restore(const struct invocation *call)
{
    const char *name = call->arguments[0];
    Brood__RestoreRequest request = BROOD__RESTORE_REQUEST__INIT;
    if (!read_request(call, &request)) return EXIT_USAGE;
    int exit_code = resource_strip_kind(call->api, &name);
    if (exit_code != EXIT_DONE) return exit_code;
    g_autofree char *body = json_encode_text(&request.base, NULL);
    g_auto(api_response) response = {0};
    message_autofree Brood__Restore *plan = send_request(call->api, name, body, true, &response);
    if (plan == NULL) return api_fail(&response);
    if (options.dry_run || !plan->has_version) show_restore(name, plan, "will be restored");
    if (options.dry_run) {
        if (!output_is_for_people()) show_outcome(name, response.body, "");
        return plan->failed == 0 ? EXIT_DONE
                                 : command_fail(EXIT_FAILED, "not all keys can be restored");
    }
    message_autofree Brood__Restore *restore =
        send_request(call->api, name, body, false, &response);
    if (restore == NULL) return api_fail(&response);
    /* The response to a resent request does not have it. */
    if (plan->has_version && !restore->has_version) MESSAGE_SET(restore, version, plan->version);
    if (output_is_for_people() && plan->restored + plan->waiting > 0)
        printf("To undo this: brood files restore %s --undo %" PRIu64 "\n", name, restore->id);
    fflush(stdout);
    if (!wait_options.no_wait) exit_code = await_restore(call->api, name, &restore);
    g_autofree char *json = json_encode_text(&restore->base, NULL);
    if (!output_is_for_people()) show_outcome(name, json, "");
    return exit_code;
}

const struct command files_restore_command = {
    .name = "files restore",
    .summary = "Return a child, a key or all keys of a service to an earlier version",
    .usage = "NAME [VERSION] [OPTION...]",
    .description =
        "Gives NAME the files, the stored state and the alarm that it had earlier. If NAME\n"
        "is an on-demand service, the servers do that for all its keys, and wake none.\n"
        "A running process is stopped, saves, and is started again. What is replaced is\n"
        "kept for at least a day. Calls and messages that were sent are not taken back.\n\n"
        "  brood files restore wiki/alice 12\n"
        "  brood files restore wiki --at 2026-01-31T12:00:00Z --dry-run\n"
        "  brood files restore wiki --before-release 7\n"
        "  brood files restore wiki --undo 5120",
    .arguments = {1, 2},
    .options = {restore_options},
    .run = run_restore,
};
