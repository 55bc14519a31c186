#include "cli/api.h"
#include "cli/command.h"
#include "cli/server_file.h"
#include "cli/token_lookup.h"
#include "cli/trust.h"
#include "lib/base/clock.h"
#include "lib/base/files/memory_file.h"
#include "lib/client/call.h"
#include "lib/client/endpoints.h"
#include "lib/model/json/json.h"
#include <errno.h>
#include <string.h>
#include <unistd.h>

#define SERVER_DEFAULT "127.0.0.1:" API_PORT_DEFAULT
#define RETRY_MS 5000             /* an election takes one or two seconds */
#define RESTART_MS 30000          /* the restart of a machine's server, or the stop of a child */
#define RESPONSE_TIMEOUT_MS 20000 /* servers give up a write after 10 s */
#define READ_SILENCE_MS 3000      /* after this, a read moves to the next server */
#define READ_SEARCH_MS 10000      /* reads stop moving after this: all may be slow */
#define LAST_TRY_MS 250 /* with less time, a timeout would hide the reason for the refusals */

struct api {
    uv_loop_t loop;
    struct client *client;
    struct tls_watch *tls;
    int authority_fd;       /* a context's CAs as a file in memory, for `tls`; -1: none */
    struct context context; /* the stored one that is in use; else zeroed */
    char *token_file;       /* NULL: the token is not from a file */
    struct endpoints *endpoints;
    struct server_file *server_file; /* NULL: the addresses are not from a file */
    uv_timer_t timer;
    bool timer_fired;
    bool has_succeeded;  /* with its last request */
    bool has_written;    /* the cluster has accepted a change */
    bool by_default;     /* no server was specified */
    int64_t deadline_ms; /* of monotonic_ms; INT64_MAX: none */
};

/* One attempt to send a request to one server. */
struct attempt {
    const struct api *api;
    struct api_response *response;
    enum client_outcome outcome;
    bool done;
    bool reads; /* the request is read-only */
    void (*on_bytes)(const char *bytes, size_t size, void *data);
    void *data;
    bool begun;              /* a successful response began, from this or an earlier server */
    bool streamed;           /* bytes of it have been passed on */
    uint64_t retry_after_ms; /* as in call_response */
};

int64_t monotonic_ms(void)
{
    return (int64_t)(uv_hrtime() / 1000000);
}

/* ---------------------------------------------------------------- opening */

static bool open_tls(struct api *api, const struct context *target, const char *authority,
                     int *exit_code)
{
    g_autofree char *copy = NULL;
    /* Also without TLS: `brood rm SERVICE --key KEY` must not remove the whole service. */
    if (global_options.key != NULL && target->certificate == NULL) {
        *exit_code =
            command_fail(EXIT_USAGE, "--cert and --key must be used together; a key is named "
                                     "SERVICE/KEY");
        return false;
    }
    if (!endpoints_use_tls(api->endpoints)) {
        if (target->authority == NULL && target->token == NULL) return true;
        *exit_code = command_fail(
            EXIT_USAGE, "a context with a CA or a token requires https://, but the address is %s",
            target->servers);
        return false;
    }
    if (target->authority != NULL) {
        api->authority_fd =
            memory_file_open("brood-ca", target->authority, strlen(target->authority));
        if (api->authority_fd < 0) {
            *exit_code = command_fail(EXIT_FAILED, "cannot load the CA: %s", g_strerror(errno));
            return false;
        }
        copy = memory_file_path(api->authority_fd);
        authority = copy;
    }
    const struct tls_files files = {
        .authority = authority, .certificate = target->certificate, .key = target->key};
    g_autoptr(GError) error = NULL;
    if ((files.certificate == NULL) != (files.key == NULL) ||
        (files.key != NULL && authority == NULL)) {
        *exit_code = command_fail(EXIT_USAGE,
                                  "--cert and --key must be used together, and require --cacert");
        return false;
    }
    if (authority == NULL) return true;
    api->tls = tls_watch_open(&files, &error);
    if (api->tls != NULL) return true;
    *exit_code = command_fail(EXIT_USAGE, "%s", error->message);
    return false;
}

/* `authority` is the path of a CA file, for a target that has no CAs itself; it may be NULL. */
static struct api *open_target(const struct context *target, const char *authority, int *exit_code)
{
    const char *servers = context_servers(target);
    bool by_default = servers == NULL,
         has_authority = authority != NULL || target->authority != NULL;
    if (by_default) servers = SERVER_DEFAULT;
    g_autofree char *urls = has_authority ? endpoints_prefer_tls(servers) : g_strdup(servers);
    struct endpoints *endpoints = endpoints_new(urls);
    if (endpoints == NULL) {
        *exit_code = command_fail(EXIT_USAGE,
                                  "invalid server address '%s': expected http://HOST:PORT or "
                                  "https://HOST:PORT, or a comma-separated list of these",
                                  servers);
        return NULL;
    }
    api_autoclose struct api *api = g_new0(struct api, 1);
    api->endpoints = endpoints;
    api->by_default = by_default;
    api->deadline_ms = INT64_MAX;
    api->authority_fd = -1;
    if (!open_tls(api, target, authority, exit_code)) return NULL;
    int code = uv_loop_init(&api->loop);
    if (code != 0) {
        *exit_code =
            command_fail(EXIT_FAILED, "cannot start the event loop: %s", uv_strerror(code));
        return NULL;
    }
    uv_timer_init(&api->loop, &api->timer);
    api->timer.data = api;
    g_autoptr(GError) error = NULL;
    api->client = client_open(&api->loop, &error);
    if (api->client == NULL) {
        *exit_code = command_fail(EXIT_FAILED, "%s", error->message);
        return NULL;
    }
    client_set_tls(api->client, api->tls);
    client_set_token(api->client, target->token);
    client_set_era(api->client, target->era_id);
    return g_steal_pointer(&api);
}

struct api *api_open_at(const struct context *context, int *exit_code)
{
    return open_target(context, NULL, exit_code);
}

static bool has_server(const struct context *context, const char *address)
{
    g_auto(GStrv) known = g_strsplit(context_servers(context), ",", -1);
    g_autofree char *url = endpoints_prefer_tls(address);
    return g_strv_contains((const char *const *)known, url);
}

/* Loads the context that applies, if any. An address or a CA from elsewhere is never combined with
 * it, so that its token reaches only its own cluster. Returns false after an error message. */
static bool select_context(const char *servers, const char *authority, struct context *context)
{
    g_autoptr(GError) error = NULL;
    const char *name = global_options.context;
    /* An empty variable in a script must not select whichever cluster is current. */
    if (name == NULL && global_options.server != NULL) return true;
    if (name == NULL) name = command_setting(NULL, "BROOD_CONTEXT");
    if (name == NULL && (servers != NULL || authority != NULL)) return true;
    if (!context_load(name, context, &error))
        return command_reject(EXIT_USAGE, "%s", error->message);
    if (authority != NULL)
        return command_reject(EXIT_USAGE,
                              "a context cannot be used together with --cacert or BROOD_CACERT");
    if (servers == NULL || has_server(context, servers)) return true;
    return command_reject(EXIT_USAGE,
                          "'%s' (from --server or BROOD_ADDR) is not one of the servers of the "
                          "context '%s': %s",
                          servers, context->name, context_servers(context));
}

/* Opens the cluster that the user has selected, with the context's token if there is one. */
static struct api *open_selected(int *exit_code)
{
    const char *servers = command_setting(global_options.server, "BROOD_ADDR");
    const char *authority = command_setting(global_options.cacert, "BROOD_CACERT");
    const char *certificate = command_setting(global_options.cert, "BROOD_CERT");
    const char *key = command_setting(global_options.key, "BROOD_CERT_KEY");
    const char *path = servers == NULL ? command_setting(NULL, "BROOD_ADDR_FILE") : NULL;
    g_autofree char *listed = NULL;
    if (path != NULL) {
        g_autoptr(GError) error = NULL;
        listed = server_file_read(path, &error);
        if (listed == NULL) {
            *exit_code = command_fail(EXIT_USAGE, "BROOD_ADDR_FILE: %s", error->message);
            return NULL;
        }
        servers = listed;
    }
    g_auto(cli_context) context = {0};
    if (!select_context(servers, authority, &context)) {
        *exit_code = EXIT_USAGE;
        return NULL;
    }
    struct context target = context;
    if (servers != NULL) target.known_servers = (char *)servers;
    if (certificate != NULL) target.certificate = (char *)certificate;
    if (key != NULL) target.key = (char *)key;
    struct api *api = open_target(&target, authority, exit_code);
    if (api == NULL) return NULL;
    if (path != NULL) api->server_file = server_file_open(&api->loop, path, api->endpoints);
    api->context = context;
    context = (struct context){0};
    return api;
}

static char *reread_token(void *api)
{
    return token_reread(((const struct api *)api)->token_file);
}

struct api *api_open(int *exit_code)
{
    g_autofree char *token = NULL, *file = NULL;
    if (!token_find(&token, &file)) {
        *exit_code = EXIT_DENIED;
        return NULL;
    }
    struct api *api;
    if (token != NULL) api = api_open_as(token, exit_code);
    else api = open_selected(exit_code);
    if (api == NULL || file == NULL) return api;
    api->token_file = g_steal_pointer(&file);
    client_set_token_source(api->client, reread_token, api);
    return api;
}

struct api *api_open_as(const char *token, int *exit_code)
{
    struct api *api = open_selected(exit_code);
    if (api != NULL) client_set_token(api->client, token);
    return api;
}

void api_close(struct api *api)
{
    if (api == NULL) return;
    /* The command has done its work, so a read-only home directory is not an error. */
    if (api->context.name != NULL && api->has_succeeded) {
        if (trust_refresh(api, &api->context)) context_update(&api->context, NULL);
    }
    context_clear(&api->context);
    server_file_close(api->server_file);
    client_close(api->client, NULL, NULL);
    if (api->timer.data != NULL) { /* the loop was initialized */
        uv_close((uv_handle_t *)&api->timer, NULL);
        uv_run(&api->loop, UV_RUN_DEFAULT);
        uv_loop_close(&api->loop);
    }
    tls_watch_close(api->tls);
    if (api->authority_fd >= 0) close(api->authority_fd);
    g_free(api->token_file);
    endpoints_free(api->endpoints);
    g_free(api);
}

void api_cleanup(struct api **api)
{
    api_close(*api);
}

uv_loop_t *api_loop(struct api *api)
{
    return &api->loop;
}

struct client *api_client(struct api *api)
{
    return api->client;
}

struct endpoints *api_endpoints(struct api *api)
{
    return api->endpoints;
}

void api_limit(struct api *api, int64_t limit_ms)
{
    api->deadline_ms = monotonic_ms() + limit_ms;
}

/* Caps `wanted_ms` at the time until the deadline (at least 1 ms). 0, for a stream, stays 0. */
static uint64_t within_limit(const struct api *api, uint64_t wanted_ms)
{
    int64_t left_ms = MAX(api->deadline_ms - monotonic_ms(), 1);
    return MIN(wanted_ms, (uint64_t)left_ms);
}

static void on_timer(uv_timer_t *timer)
{
    struct api *api = timer->data;
    api->timer_fired = true;
    uv_stop(&api->loop); /* or this turn of the loop could still block on a request */
}

static void start_timer(struct api *api, uint64_t ms)
{
    api->timer_fired = false;
    uv_update_time(&api->loop);
    uv_timer_start(&api->timer, on_timer, ms, 0);
}

static void api_sleep(struct api *api, uint64_t ms)
{
    start_timer(api, ms);
    while (!api->timer_fired)
        uv_run(&api->loop, UV_RUN_ONCE);
}

/* ---------------------------------------------------------------- one try */

static void on_body(const char *bytes, size_t size, void *data)
{
    struct attempt *attempt = data;
    attempt->streamed = true;
    attempt->on_bytes(bytes, size, attempt->data);
}

char *api_problem_message(const struct api_response *response, const char *field)
{
    const struct call_problem problem = call_problem_read(response->json);
    if (problem.detail == NULL || problem.code == NULL)
        return g_strdup_printf("the server responded with status %u", response->status);
    if (field == NULL || *field == '\0')
        return g_strdup_printf("%s (%s)", problem.detail, problem.code);
    return g_strdup_printf("%s (%s, field %s)", problem.detail, problem.code, field);
}

static char *describe_transport_error(const struct attempt *attempt,
                                      const struct call_response *received)
{
    if (received->outcome == CLIENT_UNREACHABLE) {
        const char *hint =
            attempt->api->by_default
                ? "; set the server address with -s URL or BROOD_ADDR, or run 'brood login'"
                : "";
        return g_strdup_printf("cannot reach %s: %s%s", received->server, received->error, hint);
    }
    const char *doubt = attempt->reads ? "" : " (the request may or may not have been applied)";
    return g_strdup_printf("no response from %s%s: %s", received->server, doubt,
                           received->outcome == CLIENT_CANCELLED ? "timed out" : received->error);
}

static int64_t server_skew_ms; /* at the last response */

int64_t api_server_time_ms(void)
{
    return (int64_t)clock_corrected_ms(server_skew_ms);
}

/* Copies the response, and derives the exit code and the error message. */
static void on_done(struct call_response *received, void *data)
{
    struct attempt *attempt = data;
    struct api_response *response = attempt->response;
    attempt->done = true;
    attempt->outcome = received->outcome;
    attempt->begun = attempt->begun || received->begun;
    attempt->retry_after_ms = received->retry_after_ms;
    response->overloaded = received->retry_after_ms > 0;
    response->status = received->status;
    if (received->begun) server_skew_ms = received->clock_skew_ms;
    response->index = received->original_index != 0 ? received->original_index : received->index;
    response->body = g_strndup(received->body, received->size);
    response->size = received->size;
    if (received->outcome != CLIENT_RESPONDED) {
        response->exit_code = EXIT_NO_SERVER;
        response->untrusted = received->untrusted;
        response->error = describe_transport_error(attempt, received);
        return;
    }
    if (received->foreign) {
        response->foreign = true;
        response->exit_code =
            response->status == 0 ? EXIT_NO_SERVER : exit_code_of_problem(NULL, response->status);
        response->error = g_strdup(received->error);
        return;
    }
    if (response->size > 0) response->json = cJSON_ParseWithLength(response->body, response->size);
    if (response->status < 400) {
        response->exit_code = EXIT_DONE;
        return;
    }
    response->exit_code = exit_code_of_problem(received->problem.code, response->status);
    response->error = api_problem_message(response, received->problem.field);
    if (call_failed_with(received, FAULT_NO_LEADER)) {
        g_autofree char *message = g_steal_pointer(&response->error);
        response->error = g_strdup_printf("%s responded: %s", received->server, message);
    }
}

static struct client_call *attempt_begin(struct api *api, const char *server,
                                         const struct api_request *request, struct attempt *attempt,
                                         struct api_response *response)
{
    const struct call_request call = {
        .method = request->method,
        .server = server,
        .path = request->path,
        .headers = request->headers,
        .body = request->body,
        .file = request->file,
        .body_size = request->body != NULL && request->body_size == 0 ? strlen(request->body)
                                                                      : request->body_size,
        .timeout_ms = within_limit(api, request->wait_ms +
                                            (attempt->on_bytes == NULL ? RESPONSE_TIMEOUT_MS : 0)),
        .requires_server = true,
        .data = attempt,
        .on_body = attempt->on_bytes == NULL ? NULL : on_body,
        .done = on_done,
    };
    api_response_clear(response);
    attempt->api = api;
    attempt->response = response;
    attempt->done = false;
    attempt->reads = strcmp(request->method, "GET") == 0;
    return call_send(api->client, &call);
}

/* A server that hangs still accepts connections, so only its silence shows it. A write is never
 * abandoned, because that would make its outcome unknown. */
static bool may_abandon(const struct api *api, const struct api_request *request,
                        int64_t started_ms)
{
    g_auto(GStrv) servers = endpoints_urls(api->endpoints, "");
    return strcmp(request->method, "GET") == 0 && !request->once && g_strv_length(servers) > 1 &&
           monotonic_ms() - started_ms < READ_SEARCH_MS;
}

/* The outcome is CLIENT_CANCELLED if the attempt was abandoned before its response began. */
static void api_try(struct api *api, const struct api_request *request, int64_t started_ms,
                    struct attempt *attempt, struct api_response *response)
{
    struct client_call *call =
        attempt_begin(api, endpoints_current(api->endpoints), request, attempt, response);
    if (may_abandon(api, request, started_ms)) {
        start_timer(api, request->wait_ms + READ_SILENCE_MS);
        while (!attempt->done && !api->timer_fired)
            uv_run(&api->loop, UV_RUN_ONCE);
        uv_timer_stop(&api->timer);
        if (!attempt->done && client_call_status(call) == 0) client_cancel(call);
    }
    while (!attempt->done)
        uv_run(&api->loop, UV_RUN_ONCE);
}

/* ---------------------------------------------------------------- several tries */

/* Can the request be repeated without the risk of doing something twice? */
static bool is_repeatable(const struct api_request *request)
{
    bool repeatable = strcmp(request->method, "POST") != 0;
    for (size_t i = 0; request->headers != NULL && request->headers[i] != NULL; i++) {
        if (g_str_has_prefix(request->headers[i], "Idempotency-Key:")) return true;
        /* If the first try was applied, the condition would fail the second. */
        if (g_str_has_prefix(request->headers[i], "If-")) repeatable = false;
    }
    return repeatable;
}

/* Is the outcome unknown? */
static bool is_unknown(const struct attempt *attempt, const struct api_response *response)
{
    if (attempt->outcome != CLIENT_RESPONDED) return attempt->outcome != CLIENT_UNREACHABLE;
    const char *code = call_problem_read(response->json).code;
    /* A proxy's 502 does not say whether the server had received the request. */
    return code != NULL ? strcmp(code, "unknown_outcome") == 0 : response->status == 502;
}

/* A conflict that will clear by itself. */
static bool is_transient_conflict(const struct api_request *request,
                                  const struct api_response *response)
{
    return request->retries_conflict && response->status == 409 &&
           call_problem_read(response->json).retryable;
}

/* Whether to repeat the request after a failed attempt. */
static bool should_retry(const struct api_request *request, const struct attempt *attempt,
                         const struct api_response *response)
{
    if (attempt->streamed) return false;
    if (attempt->outcome == CLIENT_CANCELLED) return true;
    if (attempt->outcome == CLIENT_UNREACHABLE || is_transient_conflict(request, response))
        return true;
    const char *code = call_problem_read(response->json).code;
    if (request->once) return code != NULL && strcmp(code, "no_leader") == 0;
    if (is_unknown(attempt, response)) return is_repeatable(request);
    if (call_problem_read(response->json).outcome != NULL)
        return false; /* not the server's fault */
    return response->status >= 500 && problem_is_of_server(code, response->status);
}

/* An earlier attempt may have been applied, even though the last one failed. */
static void record_earlier_attempt(const struct api_request *request, struct api_response *response)
{
    if (response->error == NULL || strcmp(request->method, "GET") == 0) return;
    g_autofree char *error = g_steal_pointer(&response->error);
    if (strcmp(request->method, "DELETE") == 0 && response->status == 404) {
        response->exit_code = EXIT_DONE; /* the object is gone, as requested */
    } else {
        response->error = g_strdup_printf("%s; the outcome of an earlier attempt is unknown, so "
                                          "the request may have been applied",
                                          error);
    }
}

/* Waits as long as an overloaded server has asked. Returns false if no time is left for that. */
static bool await_retry_after(struct api *api, const struct attempt *attempt, int64_t deadline_ms)
{
    int64_t retry_ms = monotonic_ms() + (int64_t)attempt->retry_after_ms;
    if (retry_ms + LAST_TRY_MS > MIN(deadline_ms, api->deadline_ms)) return false;
    api_sleep(api, attempt->retry_after_ms);
    return true;
}

/* Returns whether some try had an unknown outcome. `refusal` is the latest response before the last
 * try, or else the latest refused certificate, if there was one. */
static bool try_in_turn(struct api *api, const struct api_request *request, struct attempt *attempt,
                        struct api_response *response, struct api_response *refusal)
{
    int64_t started = monotonic_ms();
    bool any_responded = false; /* in this round; if so, a leader may yet be elected */
    bool any_abandoned = false; /* in this round; if so, that server gets another try */
    bool perhaps_done = false;
    int64_t overload_deadline_ms = request->overload_deadline_ms;
    if (overload_deadline_ms == 0) overload_deadline_ms = started + API_OVERLOAD_MS;
    for (;;) {
        api_try(api, request, started, attempt, response);
        any_abandoned = any_abandoned || attempt->outcome == CLIENT_CANCELLED;
        if (is_unknown(attempt, response))
            perhaps_done = true; /* its own error message mentions that */
        else if (perhaps_done) record_earlier_attempt(request, response);
        if (response->overloaded) {
            if (!await_retry_after(api, attempt, overload_deadline_ms)) return perhaps_done;
            started = monotonic_ms(); /* an election may still follow */
            continue;
        }
        if (!should_retry(request, attempt, response)) {
            endpoints_succeeded(api->endpoints);
            return perhaps_done;
        }
        any_responded = any_responded || attempt->outcome != CLIENT_UNREACHABLE;
        uint64_t wait_ms = endpoints_failed(api->endpoints);
        if (monotonic_ms() + (int64_t)wait_ms >= api->deadline_ms) return perhaps_done;
        if (wait_ms > 0) {
            bool patient = request->outlasts_outage || is_transient_conflict(request, response);
            if (!any_responded && !request->outlasts_outage) return perhaps_done;
            int64_t end_ms = started + (patient ? RESTART_MS : RETRY_MS);
            if (is_transient_conflict(request, response) && request->conflict_deadline_ms != 0)
                end_ms = request->conflict_deadline_ms;
            if (monotonic_ms() > end_ms && !any_abandoned) return perhaps_done;
            any_responded = any_abandoned = false;
            api_sleep(api, wait_ms);
        }
        if (attempt->outcome == CLIENT_RESPONDED || (response->untrusted && refusal->status == 0)) {
            api_response_clear(refusal);
            *refusal = *response;
            *response = (struct api_response){0};
        }
    }
}

/* A dry run changes nothing, and a pushed file only prepares the change. */
static bool is_change(const struct api_request *request)
{
    const char *query = strchr(request->path, '?');
    g_auto(GStrv) parameters = g_strsplit(query != NULL ? query + 1 : "", "&", -1);
    return strcmp(request->method, "GET") != 0 && request->file == NULL &&
           !g_strv_contains((const char *const *)parameters, "dry_run") &&
           !g_strv_contains((const char *const *)parameters, "dry_run=true");
}

/* Prefers a live server's refusal, or the fault of its certificate, to a later "cannot reach": it
 * is more informative. */
static void api_run(struct api *api, const struct api_request *request, struct attempt *attempt,
                    struct api_response *response)
{
    struct api_response refusal = {0};
    bool perhaps_done = try_in_turn(api, request, attempt, response, &refusal);
    bool prefers_refusal = attempt->outcome != CLIENT_RESPONDED && !attempt->streamed &&
                           (refusal.status != 0 || refusal.untrusted) &&
                           (attempt->reads || !perhaps_done);
    if (prefers_refusal) {
        api_response_clear(response);
        *response = refusal;
    } else {
        api_response_clear(&refusal);
    }
    if (response->exit_code == EXIT_DONE && is_change(request)) api->has_written = true;
    api->has_succeeded = response->exit_code == EXIT_DONE;
    response->follows_write = api->has_written && attempt->reads;
    if (api->context.name != NULL &&
        (response->exit_code == EXIT_NO_SERVER || response->exit_code == EXIT_DENIED)) {
        g_autofree char *message = g_steal_pointer(&response->error);
        response->error = g_strdup_printf("context '%s': %s", api->context.name, message);
    }
}

bool api_send(struct api *api, const struct api_request *request, struct api_response *response)
{
    struct attempt attempt = {0};
    struct api_request keyed = *request;
    g_autofree char *key = NULL;
    g_autoptr(GPtrArray) headers = g_ptr_array_new();
    if (strcmp(request->method, "POST") == 0 && !request->once) {
        for (size_t i = 0; request->headers != NULL && request->headers[i] != NULL; i++)
            g_ptr_array_add(headers, (char *)request->headers[i]);
        g_autofree char *uuid = g_uuid_string_random();
        key = g_strconcat("Idempotency-Key: ", uuid, NULL);
        g_ptr_array_add(headers, key);
        g_ptr_array_add(headers, NULL);
        keyed.headers = (const char *const *)headers->pdata;
    }
    api_run(api, &keyed, &attempt, response);
    return response->exit_code == EXIT_DONE;
}

bool api_get(struct api *api, const char *path, struct api_response *response)
{
    return api_send(api, &(struct api_request){.method = "GET", .path = path}, response);
}

bool api_call(struct api *api, const char *method, const char *pattern, const char *name,
              const char *body, struct api_response *response)
{
    g_auto(GStrv) parts = g_strsplit(pattern, "{}", 2);
    g_autofree char *path = api_path(parts[0], name, parts[1]);
    return api_send(api, &(struct api_request){.method = method, .path = path, .body = body},
                    response);
}

bool api_read(struct api *api, const char *pattern, const char *name, struct api_response *response)
{
    return api_call(api, "GET", pattern, name, NULL, response);
}

void api_reject_body(struct api_response *response, const char *field, const char *detail)
{
    response->exit_code = EXIT_FAILED;
    response->error = g_strdup_printf("cannot parse the server's response: %s%s%s", field,
                                      *field != '\0' ? ": " : "", detail);
}

/* These fields are optional in the schema, but a server always sends them. */
static const char *find_missing_field(const ProtobufCMessage *message)
{
    if (message->descriptor == &brood__child__descriptor) {
        const Brood__Child *child = (const Brood__Child *)message;
        if (child->name == NULL) return "/name";
        if (child->spec == NULL) return "/spec";
    } else if (message->descriptor == &brood__service__descriptor) {
        const Brood__Service *service = (const Brood__Service *)message;
        if (service->name == NULL) return "/name";
        if (service->spec == NULL) return "/spec";
    }
    return NULL;
}

void *api_decode_part(struct api_response *response, const ProtobufCMessageDescriptor *type,
                      const cJSON *part)
{
    if (response->exit_code != EXIT_DONE) return NULL;
    if (part == NULL) {
        api_reject_body(response, "", "it is not valid JSON");
        return NULL;
    }
    struct fault fault;
    message_autofree ProtobufCMessage *message = json_decode_response(type, part, &fault);
    if (message == NULL) {
        api_reject_body(response, fault.field, fault.detail);
        return NULL;
    }
    const char *missing = find_missing_field(message);
    if (missing != NULL) {
        api_reject_body(response, missing, "the field is required");
        return NULL;
    }
    return g_steal_pointer(&message);
}

void *api_decode(struct api_response *response, const ProtobufCMessageDescriptor *type)
{
    if (response->json != NULL || response->size > 0)
        return api_decode_part(response, type, response->json);
    g_autoptr(cJSON) empty = cJSON_CreateObject();
    return api_decode_part(response, type, empty);
}

void *api_fetch(struct api *api, const char *pattern, const char *name,
                const ProtobufCMessageDescriptor *type, struct api_response *response)
{
    api_read(api, pattern, name, response);
    return api_decode(response, type);
}

bool api_get_cluster(struct api *api, bool stale, struct api_response *response)
{
    api_get(api, stale ? "/v1/cluster?stale" : "/v1/cluster", response);
    response->cluster = api_decode(response, &brood__cluster__descriptor);
    return response->cluster != NULL;
}

void api_learn_servers(struct api *api)
{
    g_auto(api_response) response = {0};
    if (api_get_cluster(api, true, &response)) /* otherwise the given servers remain */
        endpoints_learn(api->endpoints, endpoints_current(api->endpoints), response.cluster);
}

void api_stream(struct api *api, const struct api_request *request,
                void (*on_bytes)(const char *bytes, size_t size, void *data), void *data,
                struct api_response *response)
{
    struct attempt attempt = {.on_bytes = on_bytes, .data = data};
    api_run(api, request, &attempt, response);
    response->begun = attempt.begun;
}

/* ---------------------------------------------------------------- responses */

void api_response_clear(struct api_response *response)
{
    cJSON_Delete(response->json);
    message_free(response->cluster);
    g_free(response->body);
    g_free(response->error);
    memset(response, 0, sizeof *response);
}

int api_fail(const struct api_response *response)
{
    g_assert(response->error != NULL);
    if (response->status >= 400) command_record_problem(response->json);
    if ((response->status == 401 || response->overloaded) && response->follows_write) {
        return command_fail(
            EXIT_TIMED_OUT,
            "the server accepted the changes sent so far, but their outcome cannot be checked: %s",
            response->error);
    }
    return command_fail(response->exit_code, "%s", response->error);
}

char *url_encode(const char *text)
{
    return g_uri_escape_bytes((const guint8 *)text, strlen(text), NULL);
}

char *api_path(const char *prefix, const char *name, const char *suffix)
{
    g_autofree char *part = url_encode(name);
    return g_strconcat(prefix, part, suffix, NULL);
}

char *api_list_path(const char *path, const struct api_filter *filters)
{
    GString *text = g_string_new(path);
    for (char separator = '?'; filters->name != NULL; filters++) {
        if (filters->value == NULL) continue;
        g_autofree char *value = url_encode(filters->value);
        g_string_append_printf(text, "%c%s=%s", separator, filters->name, value);
        separator = '&';
    }
    return g_string_free(text, FALSE);
}
