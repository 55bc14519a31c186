/* notify: reports the cluster's problems, and their end, to a webhook or a program. What it has
 * reported is stored in the metadata of a registered name; see docs/guides/monitoring.md. */
#include "cli/command.h"
#include "cli/foreground.h"
#include "cli/notify/delivery.h"
#include "cli/notify/notification.h"
#include "cli/notify/notifier.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/log/log.h"
#include "lib/client/call.h"
#include "lib/libbrood/brood.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"

#define URL_VARIABLE "WEBHOOK_URL"
#define STATE_ADDRESS "notify.invalid" /* a name needs an address; this one marks it as ours */
#define POLL_MIN_MS 100
#define POLL_MAX_MS 5000
#define REQUEST_LIMIT_MS 5000 /* longer than an election */
#define LEARN_SERVERS_MS 60000
#define FAILURES_REPORTED 3 /* failed deliveries in a row that make a problem */
#define REFRESH_MS 600000   /* of the name, which expires a day after the last refresh */

static struct {
    char *webhook_file, *state;
    int64_t report_after_ms, resolve_after_ms, timeout_ms;
    bool test;
} options = {.report_after_ms = 30000, .resolve_after_ms = 60000, .timeout_ms = 10000};

static const struct cli_option notify_options[] = {
    {"webhook-file", 0, OPTION_PATH(&options.webhook_file, "FILE"),
     "Read the webhook's URL from this file (default: $" URL_VARIABLE ")"},
    {"report-after", 0, OPTION_DURATION(&options.report_after_ms),
     "How long a problem must last to be reported (default: 30s)"},
    {"resolve-after", 0, OPTION_DURATION(&options.resolve_after_ms),
     "How long a problem must be absent to count as resolved (default: 1m)"},
    {"timeout", 0, OPTION_DURATION(&options.timeout_ms),
     "Time limit for one delivery (default: 10s)"},
    {"state-name", 0, OPTION_TEXT(&options.state, "NAME"),
     "Store the list of reported problems under this registered name. Required unless "
     "'brood cluster notify' runs as a child (default: $BROOD_NAME-state)"},
    {"test", 0, OPTION_FLAG(&options.test), "Send one test message and exit"},
    {0},
};

struct watcher {
    struct api *api;
    struct notifier *notifier;
    struct delivery *delivery;
    const char *state_name, *state_path;
    cJSON *stored;        /* the record as it is stored in the cluster; NULL: unknown */
    bool loaded;          /* the predecessor's state has been read */
    bool is_ready;        /* it has read the problems and stored its state at least once */
    char *store_error;    /* why writes have been failing; NULL if the last one succeeded */
    bool is_blind;        /* the last attempt to read the problems failed */
    unsigned failures;    /* of deliveries, since the last success */
    char *delivery_error; /* set after FAILURES_REPORTED of them */
    int64_t refresh_at_ms, learn_at_ms;
};

static bool send_request(struct watcher *watcher, const char *method, const char *path,
                         const char *body, struct api_response *response)
{
    api_limit(watcher->api, REQUEST_LIMIT_MS);
    return api_send(watcher->api,
                    &(struct api_request){.method = method, .path = path, .body = body}, response);
}

/* Marks a response with a success status but invalid content as failed. Takes ownership of `error`;
 * returns false. */
static bool reject_response(struct api_response *response, char *error)
{
    response->exit_code = EXIT_FAILED;
    response->error = error;
    return false;
}

static bool load_state(struct watcher *watcher, struct api_response *response)
{
    if (send_request(watcher, "GET", watcher->state_path, NULL, response)) {
        message_autofree Brood__Name *name = api_decode(response, &brood__name__descriptor);
        if (name == NULL) return false;
        if (g_strcmp0(name->address, STATE_ADDRESS) != 0)
            return reject_response(
                response, g_strdup_printf("cannot use '%s' for the notification state: the name "
                                          "is in use; choose another with --state-name",
                                          watcher->state_name));
        if (!notifier_restore(watcher->notifier, name->meta, name->n_meta))
            g_warning("cannot parse part of the state stored in the registered name '%s'; "
                      "some problems may be reported again",
                      watcher->state_name);
    } else if (g_strcmp0(call_problem_read(response->json).code, "not_found") != 0) {
        return false;
    }
    watcher->loaded = true;
    g_message("watching for problems; the state is stored in the registered name '%s'",
              watcher->state_name);
    return true;
}

/* A failure does not hold up messages: the next call tries again. */
static void store_state(struct watcher *watcher)
{
    if (!watcher->loaded) return;
    g_autoptr(cJSON) body = cJSON_CreateObject();
    json_put(body, "meta", notifier_export(watcher->notifier));
    if (watcher->delivery_error != NULL)
        cJSON_AddStringToObject(body, "notifier_error", watcher->delivery_error);
    cJSON_AddStringToObject(body, "address", STATE_ADDRESS);
    cJSON_AddNumberToObject(body, "ttl_ms", LIMIT_NAME_TTL_MAX_MS);
    if (cJSON_Compare(body, watcher->stored, true) && monotonic_ms() < watcher->refresh_at_ms)
        return;
    g_autofree char *text = cJSON_PrintUnformatted(body);
    g_auto(api_response) response = {0};
    g_clear_pointer(&watcher->stored, cJSON_Delete);
    if (send_request(watcher, "PUT", watcher->state_path, text, &response)) {
        watcher->stored = g_steal_pointer(&body);
        watcher->refresh_at_ms = monotonic_ms() + REFRESH_MS;
        g_clear_pointer(&watcher->store_error, g_free);
        if (!watcher->is_ready) brood_notify("READY=1");
        watcher->is_ready = true;
    } else if (watcher->store_error == NULL) {
        watcher->store_error = g_strdup_printf("cannot store the notification state in '%s': %s",
                                               watcher->state_name, response.error);
        g_warning("%s", watcher->store_error);
    }
}

static Brood__ClusterProblems *read_problems(struct watcher *watcher, struct api_response *response)
{
    if (!watcher->loaded) {
        if (!load_state(watcher, response)) return NULL;
    }
    if (!send_request(watcher, "GET", "/v1/problems", NULL, response)) return NULL;
    return api_decode(response, &brood__cluster_problems__descriptor);
}

static void add_read_failure(Brood__ClusterProblems *problems, const struct api_response *response)
{
    bool is_outage = response->exit_code == EXIT_NO_SERVER || response->status >= 500;
    if (is_outage && !response->overloaded) {
        notifier_add_own_problem(problems, NOTIFIER_OUTAGE_ID, "cluster_unavailable",
                                 response->error,
                                 "Check the servers. Until a leader responds, no other problem is "
                                 "detected and nothing fails over.");
    } else {
        notifier_add_own_problem(
            problems, "notifier/read", "notifier_cannot_read", response->error,
            "Check the token and the options of brood cluster notify. No other "
            "problem is reported until this is fixed.");
    }
}

/* Returns whether a leader has listed the problems. */
static bool observe(struct watcher *watcher)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__ClusterProblems *problems = read_problems(watcher, &response);
    bool complete = problems != NULL;
    if (!complete) {
        problems = message_new(&brood__cluster_problems__descriptor);
        if (!watcher->is_blind) g_warning("cannot read the problems: %s", response.error);
        add_read_failure(problems, &response);
    } else if (watcher->store_error != NULL) {
        notifier_add_own_problem(
            problems, "notifier/store", "notifier_cannot_store", watcher->store_error,
            "Check the token of brood cluster notify. If brood cluster notify restarts before this "
            "is fixed, it "
            "will repeat messages, and will not report some problems as resolved.");
    }
    watcher->is_blind = !complete;
    notifier_observe(watcher->notifier, problems, complete, (uint64_t)monotonic_ms(),
                     clock_wall_ms());
    return complete;
}

/* Returns whether a message was delivered. */
static bool deliver_next(struct watcher *watcher)
{
    g_autoptr(GError) error = NULL;
    g_autoptr(cJSON) message = notifier_next(watcher->notifier, (uint64_t)monotonic_ms());
    if (message == NULL) return false;
    bool succeeded = delivery_send(watcher->delivery, message, options.timeout_ms, &error);
    notifier_delivered(watcher->notifier, succeeded, (uint64_t)monotonic_ms());
    const char *title = json_string(message, "title");
    if (succeeded) g_message("sent \"%s\"", title);
    else g_warning("cannot send \"%s\": %s; retrying", title, error->message);
    watcher->failures = succeeded ? 0 : watcher->failures + 1;
    g_clear_pointer(&watcher->delivery_error, g_free);
    if (!succeeded && watcher->failures >= FAILURES_REPORTED) /* an invalid byte becomes three */
        watcher->delivery_error = g_utf8_make_valid(
            error->message, (gssize)strnlen(error->message, LIMIT_TEXT_BYTES / 3));
    return succeeded;
}

static void follow(struct watcher *watcher)
{
    int64_t poll_ms =
        CLAMP(MIN(options.report_after_ms, options.resolve_after_ms) / 4, POLL_MIN_MS, POLL_MAX_MS);
    while (!foreground_is_stopping()) {
        bool has_leader = observe(watcher);
        if (has_leader && monotonic_ms() >= watcher->learn_at_ms) {
            api_learn_servers(watcher->api);
            watcher->learn_at_ms = monotonic_ms() + LEARN_SERVERS_MS;
        }
        do { /* stores before each delivery and after it, also when stopping */
            if (has_leader) store_state(watcher);
        } while (!foreground_is_stopping() && deliver_next(watcher));
        foreground_sleep(poll_ms);
    }
}

static struct delivery *open_delivery(const struct invocation *call, GError **error)
{
    bool has_command = call->rest != NULL && call->rest[0] != NULL;
    g_autofree char *url = NULL;
    if (has_command && options.webhook_file == NULL)
        return delivery_open_program(call->rest, error);
    if (options.webhook_file == NULL) url = g_strdup(g_getenv(URL_VARIABLE));
    if (has_command || (options.webhook_file == NULL && url == NULL)) {
        error_set(error, ERROR_INVALID,
                  "specify either a COMMAND or a webhook URL (the URL is read from "
                  "--webhook-file or $" URL_VARIABLE ")");
        return NULL;
    }
    if (url == NULL) {
        if (!g_file_get_contents(options.webhook_file, &url, NULL, error)) return NULL;
    }
    struct delivery *delivery = delivery_open_webhook(api_loop(call->api), g_strstrip(url), error);
    g_prefix_error(error, "%s: ", options.webhook_file != NULL ? "--webhook-file" : URL_VARIABLE);
    return delivery;
}

static int send_test(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    struct delivery *delivery = open_delivery(call, &error);
    if (delivery == NULL) return command_fail(EXIT_USAGE, "%s", error->message);
    g_autoptr(cJSON) message = notification_new_test(clock_wall_ms());
    foreground_begin(api_loop(call->api));
    bool sent = delivery_send(delivery, message, options.timeout_ms, &error);
    foreground_end();
    delivery_close(delivery);
    if (!sent) return command_fail(EXIT_FAILED, "%s", error->message);
    return EXIT_DONE;
}

static int run_notify(const struct invocation *call)
{
    g_autoptr(GError) error = NULL;
    struct fault fault;
    if (options.timeout_ms == 0)
        return command_fail(EXIT_USAGE, "--timeout must be greater than 0");
    if (options.test) return send_test(call);
    const char *child = g_getenv("BROOD_NAME");
    if (options.state == NULL && child == NULL)
        return command_fail(EXIT_USAGE,
                            "--state-name is required unless 'brood cluster notify' runs as a "
                            "child: each notifier stores its state under its own name");
    g_autofree char *name =
        options.state != NULL ? g_strdup(options.state) : g_strconcat(child, "-state", NULL);
    if (!name_check(name, "", &fault))
        return command_fail(EXIT_USAGE, "--state-name: %s", fault.detail);
    g_autofree char *path = api_path("/v1/names/", name, "");
    struct watcher watcher = {.api = call->api,
                              .delivery = open_delivery(call, &error),
                              .state_name = name,
                              .state_path = path};
    if (watcher.delivery == NULL) return command_fail(EXIT_USAGE, "%s", error->message);
    watcher.notifier =
        notifier_new((uint64_t)options.report_after_ms, (uint64_t)options.resolve_after_ms);
    log_start("notify");
    foreground_begin(api_loop(call->api));
    follow(&watcher);
    foreground_end();
    delivery_close(watcher.delivery);
    notifier_free(watcher.notifier);
    cJSON_Delete(watcher.stored);
    g_free(watcher.store_error);
    g_free(watcher.delivery_error);
    return EXIT_DONE;
}

const struct command notify_command = {
    .name = "cluster notify",
    .summary = "Report problems to a webhook or a program",
    .usage = "[OPTION...] [-- COMMAND...]",
    .description =
        "Runs until stopped, and sends a message whenever a problem begins or is\n"
        "resolved. COMMAND gets each message as JSON on its standard input, and in\n"
        "BROOD_NOTIFY_* variables. Without COMMAND, the message is posted to the\n"
        "webhook. Run this command as a child, so that the cluster keeps one instance\n"
        "running. See docs/guides/monitoring.md.\n\n"
        "  brood cluster notify --state-name chat-state --webhook-file /etc/brood/chat-url\n"
        "  brood cluster notify --state-name log-state -- sh -c 'logger -t brood "
        "\"$BROOD_NOTIFY_TITLE\"'",
    .options = {notify_options},
    .has_rest = true,
    .run = run_notify,
};
