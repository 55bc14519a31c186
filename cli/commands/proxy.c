/* proxy: forwards HTTP requests to exposed workloads until it receives SIGTERM or SIGINT. */
#include "lib/base/proxy.h"
#include "cli/command.h"
#include "cli/foreground.h"
#include "cli/proxy/decide/http_reader.h"
#include "cli/proxy/upstream_pool.h"
#include "cli/proxy/visitors.h"
#include "lib/base/error.h"
#include "lib/base/handles.h"
#include "lib/base/log/log.h"
#include "lib/httpd/listener.h"
#include "lib/libbrood/brood.h"
#include <sys/resource.h>
#include <unistd.h>

#define LISTEN_DEFAULT "127.0.0.1:4780"
#define DOMAIN_DEFAULT "localhost"
#define CONNECTIONS_MAX 32768
/* One for the client, one for the process, and one to spare for pooled connections and agents. */
#define DESCRIPTORS_PER_CONNECTION 3
#define STOP_CHECK_MS 10
#define SLOW_REQUEST_MS 250 /* a stopping proxy keeps listening while a request is older */
#define DRAIN_MS 5000       /* the longest time for which it then refuses connections */

static struct {
    char *listen, *metrics_listen, *domain, *key_header;
    char **trusted_proxies;
    int64_t timeout_ms;
    bool no_access_log;
} options = {.timeout_ms = 60000};

/* Static, because the loop may close them after the command has returned. */
static uv_tcp_t listener, metrics_listener;
static uv_timer_t stop_timer;

static bool parse_trusted_proxy(const struct cli_option *option, const char *text, GError **error)
{
    char address[INET6_ADDRSTRLEN];
    if (!proxy_parse_address(text, address))
        return option_invalid(option, text, "an IP address", error);
    return option_parse_texts(option, address, error);
}

static bool parse_domain(const struct cli_option *option, const char *text, GError **error)
{
    if (!g_regex_match_simple("^[a-z0-9_-]+(\\.[a-z0-9_-]+)*\\z", text, G_REGEX_CASELESS, 0))
        return option_invalid(option, text, "a domain name such as apps.example.com", error);
    return option_parse_text(option, text, error);
}

static bool parse_header_name(const struct cli_option *option, const char *text, GError **error)
{
    if (!header_name_is_valid(text)) return option_invalid(option, text, "a header name", error);
    return option_parse_text(option, text, error);
}

static const struct cli_option proxy_options[] = {
    {"listen", 0, OPTION_TEXT(&options.listen, "IP:PORT"),
     "Listen address (default: " LISTEN_DEFAULT ")"},
    {"domain", 0, OPTION(parse_domain, &options.domain, "DOMAIN"),
     "The domain that follows the service in a host name (default: " DOMAIN_DEFAULT ")"},
    {"key-header", 0, OPTION(parse_header_name, &options.key_header, "NAME"),
     "Take the key from this header of a --trusted-proxy, and never from the host name"},
    {"timeout", 0, OPTION_DURATION(&options.timeout_ms),
     "How long a request may wait for a process, or make no progress (default: 60s)"},
    {"trusted-proxy", 0, OPTION(parse_trusted_proxy, &options.trusted_proxies, "IP"),
     "Accept X-Forwarded-* and the key header from this address (repeatable; default: 127.0.0.1 "
     "and ::1)"},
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

static void on_connection(uv_stream_t *stream, int status)
{
    if (status == 0)
        visitors_accept(stream->data, stream, stream == (uv_stream_t *)&metrics_listener);
}

static bool listen_on(uv_tcp_t *handle, const char *address, unsigned *port, GError **error)
{
    int descriptor;
    if (!listener_open(address, &descriptor, 1, port, error)) return false;
    int code = uv_tcp_open(handle, descriptor);
    if (code == 0) code = uv_listen((uv_stream_t *)handle, SOMAXCONN, on_connection);
    else close(descriptor);
    if (code == 0) return true;
    return error_set(error, ERROR_FAILED, "cannot listen on '%s': %s", address, uv_strerror(code));
}

static void on_loaded(void *is_loaded)
{
    *(bool *)is_loaded = true;
}

static void on_withdrawn(struct route *route, void *data)
{
    (void)data;
    upstream_pool_clear(route);
}

/* Returns after a stop signal, or with an error. */
static void serve(const char *domain, const bool *is_loaded, GError **error)
{
    const char *address = options.listen != NULL ? options.listen : LISTEN_DEFAULT;
    unsigned port;
    if (options.metrics_listen != NULL) {
        if (!listen_on(&metrics_listener, options.metrics_listen, &port, error)) return;
    }
    if (!listen_on(&listener, address, &port, error)) return;
    if (!foreground_await(is_loaded, FOREGROUND_NO_LIMIT)) return;
    int host_size = (int)(strrchr(address, ':') - address);
    g_message("serving HTTP for *.%s on %.*s:%u", domain, host_size, address, port);
    brood_notify("READY=1");
    foreground_sleep(FOREGROUND_NO_LIMIT);
}

struct stopping {
    struct visitors *visitors;
    uint64_t signal_ms, drain_ms; /* when the stop began, and when the listeners were closed */
    bool is_done;
};

static void begin_draining(struct stopping *stopping)
{
    stopping->drain_ms = uv_now(stopping->visitors->loop);
    HANDLES_CLOSE(NULL, NULL, &listener, &metrics_listener);
    visitors_drain(stopping->visitors);
}

static void check_stop(uv_timer_t *timer)
{
    struct stopping *stopping = timer->data;
    const struct visitors *visitors = stopping->visitors;
    uint64_t now_ms = uv_now(visitors->loop);
    if (visitors->is_draining) {
        stopping->is_done =
            visitors->traffic.connections == 0 || now_ms >= stopping->drain_ms + DRAIN_MS;
        return;
    }
    uint64_t awaited_ms = MAX(stopping->signal_ms, now_ms - SLOW_REQUEST_MS);
    bool is_overdue = now_ms >= stopping->signal_ms + visitors->timeout_ms;
    if (is_overdue || !visitors_have_request_from(visitors, awaited_ms)) begin_draining(stopping);
}

/* A successor starts only after this process has exited, so it serves until it can exit quickly. */
static void stop_serving(struct visitors *visitors)
{
    struct stopping stopping = {.visitors = visitors, .signal_ms = uv_now(visitors->loop)};
    if (visitors->busy.length > 0) g_message("stopping after the requests in progress");
    uv_timer_init(visitors->loop, &stop_timer);
    stop_timer.data = &stopping;
    uv_timer_start(&stop_timer, check_stop, 0, STOP_CHECK_MS);
    foreground_finish(&stopping.is_done, FOREGROUND_NO_LIMIT);
    HANDLES_CLOSE(NULL, NULL, &stop_timer);
    if (!visitors->is_draining) begin_draining(&stopping);
    visitors_close(visitors);
}

static int run_proxy(const struct invocation *call)
{
    static const char *const loopback[] = {"127.0.0.1", "::1", NULL};
    g_autoptr(GError) error = NULL;
    if (options.timeout_ms == 0)
        return command_fail(EXIT_USAGE, "--timeout must be greater than 0");
    uv_loop_t *loop = api_loop(call->api);
    log_start("proxy");
    foreground_begin(loop);

    bool is_loaded = false;
    const struct routes_options sources = {.loop = loop,
                                           .client = api_client(call->api),
                                           .endpoints = api_endpoints(call->api),
                                           .data = &is_loaded,
                                           .loaded = on_loaded,
                                           .withdrawn = on_withdrawn};
    struct visitors visitors = {
        .loop = loop,
        .routes = routes_open(&sources),
        .domain = options.domain != NULL ? options.domain : DOMAIN_DEFAULT,
        .key_header = options.key_header,
        .trusted_proxies = options.trusted_proxies != NULL
                               ? (const char *const *)options.trusted_proxies
                               : loopback,
        .timeout_ms = (uint64_t)options.timeout_ms,
        .connections_max = reserve_descriptors(),
        .has_access_log = !options.no_access_log,
    };
    uv_tcp_init(loop, &listener);
    uv_tcp_init(loop, &metrics_listener);
    listener.data = metrics_listener.data = &visitors;
    serve(visitors.domain, &is_loaded, &error);

    stop_serving(&visitors);
    routes_close(visitors.routes);
    foreground_end();
    if (error != NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    return EXIT_DONE;
}

const struct command proxy_command = {
    .name = "proxy",
    .summary = "Forward HTTP requests to services and workers",
    .usage = "[OPTION...]",
    .description =
        "Forwards requests for SERVICE.DOMAIN to the ready replicas of a service, and\n"
        "requests for KEY.SERVICE.DOMAIN to the worker of that key, which is started if\n"
        "necessary. Only the port that a spec names in 'expose' is reachable. The token\n"
        "needs the right 'call'. TLS and logins belong to a proxy in front of this one.\n\n"
        "After SIGTERM or SIGINT, requests in progress may finish within --timeout. A\n"
        "second signal ends them at once.\n\n"
        "  brood proxy &\n"
        "  curl http://alice.notes.localhost:4780/",
    .options = {proxy_options},
    .run = run_proxy,
};
