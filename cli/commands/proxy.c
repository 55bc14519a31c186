/* proxy: forwards HTTP requests to exposed workloads until it receives SIGTERM or SIGINT.
 * proxy enable: runs it as a service. */
#include "lib/base/proxy.h"
#include "cli/command.h"
#include "cli/foreground.h"
#include "cli/rollout_request.h"
#include "lib/base/address.h"
#include "lib/base/handles.h"
#include "lib/base/log/log.h"
#include "lib/base/message.h"
#include "lib/httpd/http_reader.h"
#include "lib/libbrood/brood.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/expose.h"
#include "proxy/listening.h"
#include "proxy/relay.h"
#include "proxy/visitors.h"
#include <malloc.h>
#include <stdio.h>
#include <sys/resource.h>

#define LISTEN_DEFAULT "127.0.0.1:4780"
#define LOCAL_URL_PREFIX "http://localhost:"
#define CONNECTIONS_MAX 32768
/* One for the client, one for the process, and one to spare for pooled connections and agents. */
#define DESCRIPTORS_PER_CONNECTION 3
#define ACCEPTS_MAX 256
#define KEPT_FREE_BYTES (4 * 1024 * 1024)
#define STOP_CHECK_MS 10
#define SERVICE_NAME EXPOSE_PROXY_SERVICE
/* Its successor takes over the socket before it stops. */
#define SERVICE_SPEC                                                                               \
    "{\"count\": \"per_node\", \"api\": {\"visit\": \"all\"}, "                                    \
    " \"ready\": {\"type\": \"notify\"}, \"shutdown_ms\": 600000,"                                 \
    " \"update\": {\"start_first\": true, \"stable_ms\": 1000}}"

static struct {
    char *listen, *metrics_listen, *key_header, *nodes;
    char **trusted_proxies, **allowed_users;
    int64_t timeout_ms;
    bool no_access_log;
} options = {.timeout_ms = 60000};

static bool parse_trusted_proxy(const struct cli_option *option, const char *text, GError **error)
{
    char address[INET6_ADDRSTRLEN];
    if (!proxy_parse_address(text, address))
        return option_invalid(option, text, "an IP address", error);
    return option_parse_texts(option, address, error);
}

static bool parse_header_name(const struct cli_option *option, const char *text, GError **error)
{
    if (!header_name_is_valid(text)) return option_invalid(option, text, "a header name", error);
    return option_parse_text(option, text, error);
}

static const struct cli_option listen_options[] = {
    {"listen", 0, OPTION_TEXT(&options.listen, "IP:PORT"),
     "Listen address (default: " LISTEN_DEFAULT ")"},
    {0},
};

static const struct cli_option proxy_options[] = {
    {"allow-user", 0, OPTION_TEXTS(&options.allowed_users, "USER"),
     "Admit connections from this user of the machine, such as that of a front proxy (repeatable)"},
    {EXPOSE_KEY_HEADER_OPTION, 0, OPTION(parse_header_name, &options.key_header, "NAME"),
     "Take the key from this header of a --trusted-proxy, and never from the host name"},
    {"timeout", 0, OPTION_DURATION(&options.timeout_ms),
     "How long a request may wait for a process, or make no progress, unless its service has a "
     "timeout (default: 60s)"},
    {"trusted-proxy", 0, OPTION(parse_trusted_proxy, &options.trusted_proxies, "IP"),
     "Accept X-Forwarded-* and the key header from this address, and in a secured cluster refuse "
     "all other machines (repeatable; default: trust 127.0.0.1 and ::1, and refuse no machine)"},
    {"metrics-listen", 0, OPTION_TEXT(&options.metrics_listen, "IP:PORT"),
     "Serve Prometheus metrics at /metrics on this address, without authentication"},
    {"no-access-log", 0, OPTION_FLAG(&options.no_access_log), "Do not log each request"},
    {0},
};

/* Raises the limit on open files, and returns how many connections it allows. */
static uint64_t reserve_descriptors(void)
{
    struct rlimit limit = {0};
    getrlimit(RLIMIT_NOFILE, &limit);
    const struct rlimit raised = {limit.rlim_max, limit.rlim_max};
    if (setrlimit(RLIMIT_NOFILE, &raised) == 0) limit = raised;
    return MIN(limit.rlim_cur / DESCRIPTORS_PER_CONNECTION, CONNECTIONS_MAX);
}

/* Sockets free their buffers when those are empty, which must not cause page faults each time. */
static void keep_free_memory(void)
{
    mallopt(M_MMAP_THRESHOLD, KEPT_FREE_BYTES);
    mallopt(M_TRIM_THRESHOLD, KEPT_FREE_BYTES);
}

/* ------------------------------------------------------------------ proxy */

struct proxy {
    struct visitors visitors;
    struct listening *http, *metrics; /* NULL: there is none, or it has been closed */
    bool is_loaded;
    char *domain;
    struct shutdown_plan shutdown;
    bool is_done;
};

static const char *listen_address(void)
{
    return options.listen != NULL ? options.listen : LISTEN_DEFAULT;
}

static void on_visitor(int fd, void *visitors)
{
    visitors_add(visitors, fd, false);
}

static void on_metrics_client(int fd, void *visitors)
{
    visitors_add(visitors, fd, true);
}

static void on_loaded(const char *domain, void *data)
{
    struct proxy *proxy = data;
    proxy->is_loaded = true;
    proxy->domain = g_strdup(domain);
}

static char *take_largest_holder(void *data)
{
    struct proxy *proxy = data;
    return visitors_take_largest_holder(&proxy->visitors);
}

/* In an open cluster, anybody can run a proxy of their own. */
static bool open_filter(struct proxy *proxy, struct api *api, GError **error)
{
    if (!endpoints_use_tls(api_endpoints(api))) return true;
    const char *servers_file = g_getenv("BROOD_ADDR_FILE");
    g_autofree char *directory = servers_file != NULL ? g_path_get_dirname(servers_file) : NULL;
    proxy->visitors.filter = visitor_filter_open(options.allowed_users, directory, error);
    return proxy->visitors.filter != NULL;
}

static bool open_listeners(struct proxy *proxy, GError **error)
{
    struct visitors *visitors = &proxy->visitors;
    /* A new connection must be read before later ones can displace it as silent. */
    unsigned burst = (unsigned)CLAMP(visitors->connections_max / 32, 1, ACCEPTS_MAX);
    const struct listening_options http = {visitors->loop, listen_address(), true,
                                           burst,          visitors,         on_visitor};
    const struct listening_options metrics = {visitors->loop, options.metrics_listen, false, burst,
                                              visitors,       on_metrics_client};
    if (metrics.address != NULL) {
        proxy->metrics = listening_open(&metrics, error);
        if (proxy->metrics == NULL) return false;
        listening_start(proxy->metrics);
    }
    proxy->http = listening_open(&http, error);
    return proxy->http != NULL;
}

/* Returns after a stop signal. Until it has routes, a predecessor serves better than it could. */
static void serve(struct proxy *proxy)
{
    if (!listening_has_predecessor(proxy->http)) listening_start(proxy->http);
    if (!foreground_await(&proxy->is_loaded, FOREGROUND_NO_LIMIT)) return;
    listening_start(proxy->http);
    g_autofree char *address = listening_address(proxy->http);
    g_message("serving HTTP for *.%s on %s", proxy->domain, address);
    brood_notify("READY=1");
    foreground_sleep(FOREGROUND_NO_LIMIT);
}

static void follow_shutdown(uv_timer_t *timer)
{
    struct proxy *proxy = timer->data;
    struct shutdown_facts facts = {.is_shared =
                                       proxy->http != NULL && listening_is_shared(proxy->http)};
    visitors_describe(&proxy->visitors, &facts);
    shutdown_plan_advance(&proxy->shutdown, &facts, uv_now(timer->loop));
    if (proxy->shutdown.phase == SHUTDOWN_SERVING) listening_accept_leftovers(proxy->http);
    if (proxy->shutdown.phase >= SHUTDOWN_CLOSING) g_clear_pointer(&proxy->http, listening_close);
    proxy->is_done = proxy->shutdown.phase == SHUTDOWN_DONE;
}

static void shut_down(struct proxy *proxy)
{
    static uv_timer_t timer; /* the loop closes it after the command has returned */
    struct visitors *visitors = &proxy->visitors;
    if (visitors->busy.length > 0) g_message("stopping after the requests in progress");
    proxy->shutdown = (struct shutdown_plan){.signal_ms = uv_now(visitors->loop),
                                             .limit_ms = visitors_longest_timeout_ms(visitors)};
    if (listening_is_shared(proxy->http)) listening_yield(proxy->http);
    visitors_begin_stop(visitors);
    uv_timer_init(visitors->loop, &timer);
    timer.data = proxy;
    uv_timer_start(&timer, follow_shutdown, 0, STOP_CHECK_MS);
    foreground_finish(&proxy->is_done, FOREGROUND_NO_LIMIT);
    HANDLES_CLOSE(NULL, NULL, &timer);
}

static int run_proxy(const struct invocation *call)
{
    static const char *const loopback[] = {"127.0.0.1", "::1", NULL};
    g_autoptr(GError) error = NULL;
    if (options.timeout_ms == 0)
        return command_fail(EXIT_USAGE, "--timeout must be greater than 0");
    uv_loop_t *loop = api_loop(call->api);
    log_start("proxy");
    keep_free_memory();
    foreground_begin(loop);

    struct proxy proxy = {0};
    const struct routes_options sources = {.loop = loop,
                                           .client = api_client(call->api),
                                           .endpoints = api_endpoints(call->api),
                                           .data = &proxy,
                                           .loaded = on_loaded,
                                           .largest_holder = take_largest_holder};
    proxy.visitors = (struct visitors){
        .loop = loop,
        .routes = routes_open(&sources),
        .key_header = options.key_header,
        .trusted_proxies = options.trusted_proxies != NULL
                               ? (const char *const *)options.trusted_proxies
                               : loopback,
        .timeout_ms = (uint64_t)options.timeout_ms,
        .connections_max = reserve_descriptors(),
        .is_public = options.trusted_proxies == NULL,
        .has_access_log = !options.no_access_log,
    };
    proxy.visitors.kept.max = proxy.visitors.connections_max / 2;
    visitors_open(&proxy.visitors);
    bool is_open = open_filter(&proxy, call->api, &error);
    if (is_open) is_open = open_listeners(&proxy, &error);
    if (is_open) {
        serve(&proxy);
        shut_down(&proxy);
    }
    listening_close(proxy.http);
    listening_close(proxy.metrics);
    visitors_close(&proxy.visitors);
    visitor_filter_close(proxy.visitors.filter);
    routes_close(proxy.visitors.routes);
    g_free(proxy.domain);
    foreground_end();
    if (error != NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    return EXIT_DONE;
}

const struct command proxy_command = {
    .name = "proxy",
    .summary = "Forward HTTP requests to services and keys",
    .usage = "[OPTION...]",
    .description =
        "Forwards requests for SERVICE.DOMAIN to the ready replicas of a service, and\n"
        "requests for KEY--SERVICE.DOMAIN to the worker of that key, which is started if\n"
        "necessary. Only the port that a spec names in 'expose' is reachable. The token\n"
        "needs the right 'visit'. TLS and logins belong to a proxy in front of this one.\n"
        "'brood proxy enable' runs this command on the servers' machines.\n\n"
        "In a secured cluster, a connection from the same machine must belong to root,\n"
        "the proxy's user, an --allow-user, or a child with 'api: {visit: all}'.\n\n"
        "After SIGTERM or SIGINT, requests in progress may finish within their timeout. A\n"
        "second signal ends them at once.\n\n"
        "  brood proxy &\n"
        "  curl http://alice--notes.localhost:4780/",
    .options = {listen_options, proxy_options},
    .run = run_proxy,
};

/* ------------------------------------------------------------------ proxy enable */

/* The service's command begins with these words and the address. */
static const char *const first_words[] = {"brood", "proxy", "--listen"};
#define ADDRESS_INDEX G_N_ELEMENTS(first_words)

static bool is_enabled_proxy(const Brood__ChildSpec *spec)
{
    if (spec->n_command <= ADDRESS_INDEX) return false;
    for (size_t i = 0; i < ADDRESS_INDEX; i++)
        if (strcmp(spec->command[i], first_words[i]) != 0) return false;
    return true;
}

static bool parse_nodes(const struct cli_option *option, const char *text, GError **error)
{
    if (!constraint_parse(text, &(struct constraint){0}))
        return option_invalid(option, text, "'all', or a constraint such as 'role == edge'", error);
    return option_parse_text(option, text, error);
}

static const struct cli_option enable_options[] = {
    {"nodes", 0, OPTION(parse_nodes, &options.nodes, "CONSTRAINT"),
     "Run it on the nodes that meet this constraint, or on 'all' (default: '" LABEL_SERVER
     "', those that are servers)"},
    {0},
};

static void add_placement(cJSON *spec, const Brood__Service *present)
{
    cJSON *require = cJSON_AddArrayToObject(cJSON_AddObjectToObject(spec, "placement"), "require");
    if (options.nodes == NULL && present != NULL) {
        const Brood__Placement *placement = present->spec->placement;
        for (size_t i = 0; placement != NULL && i < placement->n_require; i++)
            cJSON_AddItemToArray(require, cJSON_CreateString(placement->require[i]));
    } else if (g_strcmp0(options.nodes, "all") != 0) {
        cJSON_AddItemToArray(require, cJSON_CreateString(options.nodes ?: LABEL_SERVER));
    }
}

/* What is not given stays as in `present`, which may be NULL: losing --key-header is dangerous. */
static cJSON *service_spec_new(const Brood__Service *present, char **further_options)
{
    cJSON *spec = cJSON_Parse(SERVICE_SPEC);
    cJSON *command = cJSON_CreateStringArray(first_words, G_N_ELEMENTS(first_words));
    bool keeps_address = present != NULL && options.listen == NULL;
    const char *address = keeps_address ? present->spec->command[ADDRESS_INDEX] : listen_address();
    cJSON_AddItemToArray(command, cJSON_CreateString(address));
    if (further_options != NULL)
        for (char **word = further_options; *word != NULL; word++)
            cJSON_AddItemToArray(command, cJSON_CreateString(*word));
    else if (present != NULL)
        for (size_t i = ADDRESS_INDEX + 1; i < present->spec->n_command; i++)
            cJSON_AddItemToArray(command, cJSON_CreateString(present->spec->command[i]));
    cJSON_AddItemToObject(spec, "command", command);
    add_placement(spec, present);
    return spec;
}

static bool send_json(struct api *api, const char *method, const char *path, const cJSON *body,
                      struct api_response *response)
{
    g_autofree char *text = cJSON_PrintUnformatted(body);
    return api_send(api, &(struct api_request){.method = method, .path = path, .body = text},
                    response);
}

/* The servers accept a service that no node matches, and would wait for one. */
static int check_has_nodes(struct api *api, const cJSON *spec)
{
    g_auto(api_response) response = {0};
    if (!send_json(api, "PUT", "/v1/services/" SERVICE_NAME "?dry_run", spec, &response))
        return api_fail(&response);
    message_autofree Brood__ApplyResponse *report =
        api_decode(&response, &brood__apply_response__descriptor);
    if (report == NULL) return api_fail(&response);
    EACH_REPEATED (const Brood__PlanStep, step, report, plan) {
        if (step->count > 0) continue;
        return command_fail(EXIT_FAILED, "no node would run the proxy: %s; see --nodes",
                            step->n_warnings > 0 ? step->warnings[0] : "none is available");
    }
    return EXIT_DONE;
}

static int deploy_service(struct api *api, char **further_options)
{
    g_auto(api_response) response = {0};
    message_autofree Brood__Service *present =
        api_fetch(api, "/v1/services/{}", SERVICE_NAME, &brood__service__descriptor, &response);
    if (present == NULL && response.status != 404) return api_fail(&response);
    if (present != NULL && !is_enabled_proxy(present->spec))
        return command_fail(EXIT_FAILED, "the workload '" SERVICE_NAME
                                         "' was not created by this command; remove it first");
    if (present != NULL && g_strcmp0(present->desired, "stopped") == 0)
        return command_fail(EXIT_FAILED,
                            "the proxy has been stopped; run 'brood start " SERVICE_NAME "' first");

    g_autoptr(cJSON) spec = service_spec_new(present, further_options);
    int exit_code = check_has_nodes(api, spec);
    if (exit_code != EXIT_DONE) return exit_code;
    if (!send_json(api, "PUT", "/v1/services/" SERVICE_NAME, spec, &response))
        return api_fail(&response);
    message_autofree Brood__ApplyResponse *plan =
        api_decode(&response, &brood__apply_response__descriptor);
    if (plan == NULL) return api_fail(&response);
    return plan->rollout != NULL ? rollout_follow(api, plan->rollout) : EXIT_DONE;
}

/* Without a domain there is no front proxy, so the URL must have the port of --listen. Sets `*url`
 * to that URL, for g_free, unless it is to stay as it is. Returns the exit code. */
static int follow_listen_port(struct api *api, char **url)
{
    const char *colon = options.listen != NULL ? strrchr(options.listen, ':') : NULL;
    unsigned port = colon != NULL ? address_read_port(colon + 1) : 0;
    if (port == 0) return EXIT_DONE;
    g_auto(api_response) response = {0};
    api_get(api, "/v1/cluster", &response);
    message_autofree Brood__Cluster *cluster = api_decode(&response, &brood__cluster__descriptor);
    if (cluster == NULL) return api_fail(&response);
    g_autofree char *wanted = g_strdup_printf(LOCAL_URL_PREFIX "%u", port);
    const char *present = cluster->proxy_url ?: EXPOSE_URL_DEFAULT;
    if (g_str_has_prefix(present, LOCAL_URL_PREFIX) && strcmp(present, wanted) != 0)
        *url = g_steal_pointer(&wanted);
    return EXIT_DONE;
}

/* The URL is checked first and stored last, so that a failure changes nothing. */
static int run_proxy_enable(const struct invocation *call)
{
    g_auto(api_response) response = {0};
    g_autoptr(cJSON) settings = cJSON_CreateObject();
    g_autofree char *url = call->count > 0 ? g_strdup(call->arguments[0]) : NULL;
    int exit_code = url == NULL ? follow_listen_port(call->api, &url) : EXIT_DONE;
    if (exit_code != EXIT_DONE) return exit_code;
    if (url != NULL) {
        cJSON_AddStringToObject(settings, "proxy_url", url);
        if (!send_json(call->api, "PATCH", "/v1/cluster?dry_run", settings, &response))
            return api_fail(&response);
    }
    exit_code = deploy_service(call->api, call->rest);
    if (exit_code != EXIT_DONE || url == NULL) return exit_code;
    if (!send_json(call->api, "PATCH", "/v1/cluster", settings, &response))
        return api_fail(&response);
    if (output_is_for_people())
        printf("the proxy's URL is %s; running processes keep their BROOD_URL until they restart\n",
               url);
    return EXIT_DONE;
}

const struct command proxy_enable_command = {
    .name = "proxy enable",
    .summary = "Run the proxy on the servers' machines",
    .usage = "[URL] [OPTION...] [-- PROXY-OPTION...]",
    .description =
        "Creates or updates the service '" SERVICE_NAME "', which runs 'brood proxy' on each node\n"
        "that is a server, and waits until it is ready. Root on those nodes can reach all\n"
        "that is exposed. 'brood rm " SERVICE_NAME "' turns the proxy off.\n\n"
        "URL is how visitors reach it, possibly through a proxy in front of it, and is\n"
        "stored as with 'brood cluster set --proxy-url'. It is initially\n" EXPOSE_URL_DEFAULT
        ", and then follows the port of --listen.\n\n"
        "When it is run again, the URL, the address, the nodes and the options after '--'\n"
        "each stay as they are unless they are given. The address may use\n"
        "${BROOD_ADDRESS}.\n\n"
        "  brood proxy enable\n"
        "  brood proxy enable https://apps.example.com -- --metrics-listen 127.0.0.1:4781",
    .arguments = {0, 1},
    .options = {listen_options, enable_options, rollout_wait_options},
    .has_rest = true,
    .run = run_proxy_enable,
};

/* ------------------------------------------------------------------ relay-process */

static int run_relay(const struct invocation *call)
{
    (void)call;
    g_autoptr(GError) error = NULL;
    log_start("relay");
    keep_free_memory();
    if (!relay_run(&error)) return command_fail(EXIT_FAILED, "%s", error->message);
    return EXIT_DONE;
}

const struct command relay_process_command = {
    .name = "relay-process",
    .usage = "",
    .description = "Connects proxies on other machines to this node's exposed ports. The agent\n"
                   "starts it when it is needed.",
    .api = API_NONE,
    .run = run_relay,
};
