/* run: one child from the command line. */
#include "cli/command.h"
#include "cli/manifest/plan_text.h"
#include "cli/options/spec_options.h"
#include "cli/output/show.h"
#include "cli/standard_streams.h"
#include "cli/wait/job.h"
#include "cli/wait/wait.h"
#include <stdio.h>

#define ONE_OFF_RETAIN_MS (24 * 3600 * 1000)
#define INPUT_ADVICE                                                                               \
    "use 'brood exec NAME -- COMMAND' to pass input, or add </dev/null to ignore it"

static struct {
    bool new, replace, adopt, dry_run, attach, no_wait;
    char *like;
    int64_t timeout_ms; /* -1: not given */
    enum wait_option wait;
} options = {.timeout_ms = -1};

static const struct cli_option run_options[] = {
    {"new", 0, OPTION_FLAG(&options.new),
     "Fail if the name is taken, even by a child with the same spec"},
    {"replace", 0, OPTION_FLAG(&options.replace), "Replace the whole spec of an existing child"},
    {"adopt", 0, OPTION_FLAG(&options.adopt),
     "Like --replace, even if the child belongs to another application"},
    {"like", 0, OPTION_TEXT(&options.like, "NAME"),
     "Run a one-off job with the environment, secrets and artifacts of this service or child"},
    {"dry-run", 0, OPTION_FLAG(&options.dry_run), "Validate the spec without changing anything"},
    {"wait", 'w', OPTION_WAIT(&options.wait),
     "Wait until the child is ready (default); for a job, or with --wait=completed, wait until it "
     "exits"},
    {"attach", 'a', OPTION_FLAG(&options.attach),
     "Run the command as a job, print its output, and exit with its exit code"},
    {"follow", 'f', OPTION_FLAG(&options.attach), "Same as --attach"},
    {"no-wait", 0, OPTION_FLAG(&options.no_wait), "Return once the spec is accepted"},
    {"timeout", 't', OPTION_DURATION(&options.timeout_ms),
     "Maximum time to wait. The default is 30s plus the time that the child may take to stop and "
     "start. When waiting for a job to exit, the default is no limit"},
    {0},
};

/* Describes a successful response to the write. */
static const char *outcome(const struct api_response *response, const Brood__Child *child,
                           bool begins_run)
{
    if (response->status == 201) return "created";
    if (begins_run) return "started again";
    return child->modify_index == response->index ? "changed" : "unchanged";
}

static bool put_child(struct api *api, const cJSON *spec, bool begins_run,
                      struct api_response *response)
{
    const char *application = json_string(spec, "application");
    g_autofree char *name = url_encode(json_string(spec, "name"));
    g_autofree char *above = url_encode(application == NULL ? "default" : application);
    g_autofree char *path =
        options.new ? g_strconcat("/v1/applications/", above, "/children", NULL)
                    : g_strconcat("/v1/children/", name, begins_run ? "/runs" : "", NULL);
    const char *replace = options.replace || options.adopt ? "true" : "false";
    const struct api_filter parameters[] = {{"replace", options.new ? NULL : replace},
                                            {"adopt", options.adopt ? "true" : NULL},
                                            {"like", options.like},
                                            {"dry_run", options.dry_run ? "true" : NULL},
                                            {0}};
    g_autofree char *query = api_list_path(path, parameters);
    g_autofree char *body = cJSON_PrintUnformatted(spec);
    struct api_request request = {.method = options.new || begins_run ? "POST" : "PUT",
                                  .path = query,
                                  .body = body,
                                  .retries_conflict = !options.dry_run};
    if (options.timeout_ms < 0) return api_send(api, &request, response);
    /* The wait for an application that is being removed counts towards --timeout. */
    request.conflict_deadline_ms = monotonic_ms() + options.timeout_ms;
    bool sent = api_send(api, &request, response);
    options.timeout_ms = MAX(request.conflict_deadline_ms - monotonic_ms(), 0);
    return sent;
}

static bool has_schedule(const cJSON *spec)
{
    return json_member(spec, "schedule") != NULL;
}

/* Whether the child exited by itself. A child that was stopped stays down until `brood start`. */
static bool is_over(const Brood__Child *child)
{
    bool ended =
        child->state == BROOD__CHILD_STATE__COMPLETED || child->state == BROOD__CHILD_STATE__FAILED;
    return ended && g_strcmp0(child->desired, "running") == 0;
}

/* `run` is imperative: it starts a child that had ended and that the write did not restart. */
static bool start_again(struct api *api, const Brood__Child *child, struct api_response *response)
{
    g_autofree char *path = api_path("/v1/children/", child->name, "/start");
    g_autofree char *match =
        g_strdup_printf("If-Match: \"%" G_GUINT64_FORMAT "\"", child->modify_index);
    const char *const headers[] = {match, NULL};
    struct api_request request = {.method = "POST", .path = path, .headers = headers};
    return api_send(api, &request, response);
}

static bool prints_progress(void)
{
    return output_is_for_people() && !options.attach; /* --attach prints only the job's output */
}

/* Prints the warnings after the progress lines, even if those are buffered. */
static void print_warnings(const char *name, char *const *warnings, size_t count)
{
    g_autofree char *text = plan_step_warnings(name, warnings, count);
    fflush(stdout);
    fputs(text, stderr);
}

/* Unlike a dry run, a real write does not return the warnings. */
static void print_placement_warnings(struct api *api, const char *name)
{
    fflush(stdout);
    g_auto(api_response) response = {0};
    message_autofree Brood__Placing *placing =
        api_fetch(api, "/v1/children/{}?explain", name, &brood__placing__descriptor, &response);
    if (placing != NULL) print_warnings(name, placing->warnings, placing->n_warnings);
}

static bool print_dry_run(const char *name, struct api_response *response)
{
    message_autofree Brood__PlanStep *step = api_decode(response, &brood__plan_step__descriptor);
    if (step == NULL) return false;
    if (prints_progress()) {
        printf("%s: accepted (dry run): nothing was changed\n", name);
        if (step->reason != NULL) printf("%s: %s\n", name, step->reason);
        g_autofree char *root = plan_root_text(step);
        if (root != NULL) printf("%s: %s\n", name, root);
    }
    print_warnings(name, step->warnings, step->n_warnings);
    return true;
}

/* Writes the spec, and starts the child if the write did not. */
static bool begin(struct api *api, const cJSON *spec, bool begins_run,
                  struct api_response *response)
{
    const char *name = json_string(spec, "name");
    if (!put_child(api, spec, begins_run, response)) return false;
    if (options.dry_run) return print_dry_run(name, response);
    message_autofree Brood__Child *child = api_decode(response, &brood__child__descriptor);
    if (child == NULL) return false;
    if (prints_progress()) printf("%s: %s\n", name, outcome(response, child, begins_run));
    print_placement_warnings(api, name);
    if (begins_run || has_schedule(spec) || !is_over(child)) return true;
    if (!start_again(api, child, response)) return false;
    if (prints_progress()) printf("%s: started again\n", name);
    return true;
}

/* Sets `*verdict`, for message_free, if a server has given one. */
static int await_start(struct api *api, const char *name, const struct api_response *written,
                       Brood__Verdict **verdict)
{
    api_learn_servers(api);
    const struct wait wait = {.goal = GOAL_RUNNING,
                              .name = name,
                              .since = written->index,
                              .same_spec = true,
                              .deadline_ms = wait_deadline(options.timeout_ms)};
    g_auto(api_response) response = {0};
    *verdict = wait_verdict(api, &wait, &response);
    return *verdict != NULL ? wait_report(*verdict) : api_fail(&response);
}

/* In Heroku and Compose, `run NAME` runs a command beside the service NAME. */
static int fail_to_begin(const char *name, const struct api_response *response)
{
    int exit_code = api_fail(response);
    if (options.like == NULL && !options.new && json_is(response->json, "code", "exists"))
        fprintf(stderr, "To run a command beside it, use 'brood run --like %s -- COMMAND'.\n",
                name);
    return exit_code;
}

static int run_child(struct api *api, const cJSON *spec, bool to_its_end)
{
    const char *name = json_string(spec, "name");
    bool waits = !options.no_wait && !options.dry_run;
    g_auto(api_response) response = {0};
    bool is_job = to_its_end || json_is(spec, "restart", "temporary");
    if (!begin(api, spec, is_job && !has_schedule(spec), &response))
        return fail_to_begin(name, &response);
    message_autofree Brood__Verdict *verdict = NULL;
    if (waits) {
        int exit_code;
        if (to_its_end)
            exit_code = job_await(api, name, &response, options.timeout_ms, options.attach,
                                  options.like != NULL);
        else exit_code = await_start(api, name, &response, &verdict);
        if (exit_code != EXIT_DONE || options.attach) return exit_code;
        g_autofree char *path = api_path("/v1/children/", name, "");
        wait_refresh(api, path, &response);
    }
    if (!output_is_for_people()) return show_outcome(name, response.body, "");
    if (!waits) return EXIT_DONE;
    message_autofree Brood__Child *child = api_decode(&response, &brood__child__descriptor);
    if (child == NULL) return api_fail(&response);
    show_state_line(name, child);
    if (verdict != NULL) wait_print_urls(verdict);
    return EXIT_DONE;
}

/* A job with a generated name is never run again, so it is deleted after a while. */
static cJSON *spec_of_call(const struct invocation *call)
{
    if (call->count > 0) return spec_from_options(call->arguments[0], call->rest);
    g_autofree char *name = g_strdup_printf("%.50s-run-%08x", options.like, g_random_int());
    cJSON *spec = spec_from_options(name, call->rest);
    if (json_member(spec, "retain_ms") == NULL)
        cJSON_AddNumberToObject(spec, "retain_ms", ONE_OFF_RETAIN_MS);
    return spec;
}

static int run_like(struct api *api, cJSON *spec)
{
    if (json_string(spec, "restart") == NULL) cJSON_AddStringToObject(spec, "restart", "temporary");
    if (has_schedule(spec) || !json_is(spec, "restart", "temporary"))
        return command_fail(
            EXIT_USAGE, "--like runs a job once, and cannot be used with a schedule or --restart");
    if (options.attach && options.no_wait)
        return command_fail(EXIT_USAGE, "--attach and --no-wait cannot be used together");
    if (!options.no_wait && !options.dry_run && options.wait == UNTIL_NOT_GIVEN &&
        output_is_for_people())
        options.attach = true;
    return run_child(api, spec, options.attach || options.wait != UNTIL_RUNNING);
}

static int run_from_options(const struct invocation *call)
{
    if (call->rest == NULL || call->rest[0] == NULL)
        return command_fail(EXIT_USAGE, "no command given; usage: brood run %s",
                            call->command->usage);
    if (call->count == 0 && options.like == NULL)
        return command_fail(EXIT_USAGE, "no name given; usage: brood run %s", call->command->usage);
    if (options.new && (options.replace || options.adopt || options.like != NULL))
        return command_fail(EXIT_USAGE, "--new cannot be used with --replace, --adopt or --like");
    g_autoptr(cJSON) spec = spec_of_call(call);
    if (options.like != NULL) return run_like(call->api, spec);
    bool to_its_end = options.attach || options.wait == UNTIL_COMPLETED;
    if (has_schedule(spec) && to_its_end)
        return command_fail(EXIT_USAGE,
                            "cannot wait for a job with a schedule; run 'brood job trigger "
                            "NAME --attach' to start it now and wait");
    if (has_schedule(spec)) return run_child(call->api, spec, false);
    if (to_its_end && json_string(spec, "restart") == NULL)
        cJSON_AddStringToObject(spec, "restart", "temporary");
    bool is_job = json_string(spec, "restart") != NULL && !json_is(spec, "restart", "permanent");
    if (to_its_end && (!is_job || options.no_wait)) {
        return command_fail(EXIT_USAGE, "--attach and --wait=completed wait for a job to exit, and "
                                        "cannot be used with --restart permanent or --no-wait");
    }
    to_its_end = to_its_end || (is_job && options.wait == UNTIL_DEFAULT);
    return run_child(call->api, spec, to_its_end);
}

/* A child outlives this process, so it cannot have its input. With --like that is an error, because
 * a shell or an SQL client would succeed without doing anything. Otherwise the input may well be
 * the rest of a set-up script. */
static int run(const struct invocation *call)
{
    if (options.like != NULL && standard_input_has_data())
        return command_fail(EXIT_USAGE, "a job cannot read standard input; " INPUT_ADVICE);
    int exit_code = run_from_options(call);
    /* The other end of a pipe may have been slow to write. If it still has not written, it may
     * never do so, as under ssh, so that is only worth a warning. */
    bool could_mislead = options.like != NULL && exit_code == EXIT_DONE;
    bool may_get_data = could_mislead && standard_input_has_writer();
    bool has_data = standard_input_has_data();
    if (!has_data && !may_get_data) return exit_code;
    if (has_data && could_mislead)
        return command_fail(EXIT_FAILED, "the job was run without standard input; " INPUT_ADVICE);
    fputs("warning: standard input was not passed on; " INPUT_ADVICE "\n", stderr);
    return exit_code;
}

const struct command run_command = {
    .name = "run",
    .summary = "Run a command as a supervised child",
    .usage = "NAME [OPTION...] -- COMMAND [ARGUMENT...]",
    .description =
        "Creates a child and waits until it is ready. A child counts as ready once it has\n"
        "run for a second. An existing child is changed only with --replace. If it has\n"
        "the same spec and has exited, this command starts it again.\n\n"
        "  brood run web --port http --env MODE=prod -- \\\n"
        "    /usr/bin/python3 -m http.server '${BROOD_PORT_HTTP}'\n\n"
        "A job is a child with --restart temporary. With --attach or\n"
        "--wait=completed, brood waits for the job and exits with the job's exit code.\n"
        "Both options imply --restart temporary. A new run is refused while another run\n"
        "is in progress.\n\n"
        "  brood run migrate --attach --time-limit 10m -- /srv/shop/migrate up\n\n"
        "With --like, the job runs beside an existing service or child, in the same\n"
        "environment. NAME is then optional, and --attach is the default.\n\n"
        "  brood run --like web -- ./manage.py migrate\n\n"
        "With --schedule or --every, the job runs at those times and not now.\n\n"
        "  brood run backup --schedule '30 2 * * *' --time-zone Europe/Berlin -- /srv/backup",
    .arguments = {0, 1},
    .options = {run_options, spec_options},
    .has_rest = true,
    .run = run,
};
