#include "http/http_server.h"
#include "controlplane/objects/object_store.h"
#include "lib/base/clock.h"

#include "http/agents/agent_facts.h"
#include "http/api/traffic_history.h"
#include "http/auth/audit.h"
#include "http/auth/foreign_agents.h"
#include "http/handling/transfer.h"
#include "http/http_thread.h"
#include "http/routes.h"
#include "lib/httpd/listener.h"

#include <signal.h>
#include <unistd.h>

#define OBJECT_PASS_MIN_MS 1000
#define OBJECT_PASS_MAX_MS (UINT64_C(3600) * 1000)

static void state_changed(void *data)
{
    struct http_server *server = data;
    for (unsigned i = 0; i < server->thread_count; i++)
        http_thread_notify(&server->threads[i]);
}

static void open_store(struct http_server *server, const struct http_options *options)
{
    const struct object_store_options objects = {
        .data_dir = options->data_dir,
        .server_id = options->server_id,
        .pass_ms = CLAMP(options->blob_grace_ms, OBJECT_PASS_MIN_MS, OBJECT_PASS_MAX_MS),
        .blob_grace_ms = options->blob_grace_ms,
        .unpacker = server->options.unpacker,
        .tls = options->tls,
        .secret_keys = options->secret_keys};
    server->transfers = transfer_pool_open(server->plane->state);
    server->objects = object_store_open(&objects, server->plane);
}

struct http_server *http_server_open(const struct http_options *options, struct controlplane *plane,
                                     GError **error)
{
    unsigned count = options->threads == 0 ? 1 : options->threads;
    g_autofree int *fds = g_new(int, count);
    unsigned port = 0;

    /* Neither libcurl nor libuv passes MSG_NOSIGNAL. A write to a closed connection must fail with
     * EPIPE, not end the process. */
    signal(SIGPIPE, SIG_IGN);
    if (!listener_open(options->listen, fds, count, &port, error)) return NULL;
    struct http_server *server = g_new0(struct http_server, 1);
    server->options = *options;
    server->options.threads = count;
    server->options.listen = g_strdup(options->listen);
    server->options.advertise =
        g_strdup(options->advertise != NULL ? options->advertise : options->listen);
    server->options.version = g_strdup(options->version != NULL ? options->version : "");
    server->options.unpacker =
        g_strdup(options->unpacker != NULL ? options->unpacker : BROOD_LIBEXECDIR "/brood-unpack");
    server->options.hosts = (const char *const *)g_strdupv((char **)options->hosts);
    server->options.trusted_proxies =
        (const char *const *)g_strdupv((char **)options->trusted_proxies);
    server->agent_facts = agent_facts_new();
    server->traffic_history = traffic_history_new();
    server->overloads = overloads_new();
    server->proxy_overloads = overloads_new();
    server->refusal_counts = refusal_counts_new();
    server->foreign_agents = foreign_agents_new();
    server->plane = plane;
    server->routes = &routes;
    server->opened_ms = clock_wall_ms();
    server->port = port;
    server->audit = audit_open(options->audit);
    open_store(server, options);
    server->threads = g_new0(struct http_thread, count);
    for (; server->thread_count < count; server->thread_count++) {
        unsigned i = server->thread_count;
        if (!http_thread_open(&server->threads[i], server, i, fds[i], error)) {
            for (unsigned rest = i + 1; rest < count; rest++)
                close(fds[rest]);
            http_server_close(server);
            http_server_free(server);
            return NULL;
        }
    }
    shared_state_subscribe(plane->state, state_changed, server);
    return server;
}

unsigned http_server_port(const struct http_server *server)
{
    return server->port;
}

struct object_store *http_server_objects(const struct http_server *server)
{
    return server->objects;
}

void http_server_close(struct http_server *server)
{
    if (server == NULL) return;
    for (unsigned i = 0; i < server->thread_count; i++)
        http_thread_stop(&server->threads[i]);
    for (unsigned i = 0; i < server->thread_count; i++)
        http_thread_join(&server->threads[i]);
    object_store_close(server->objects); /* first, because transfers may be waiting for it */
    transfer_pool_close(server->transfers);
}

void http_server_free(struct http_server *server)
{
    if (server == NULL) return;
    for (unsigned i = 0; i < server->thread_count; i++)
        http_thread_clear(&server->threads[i]);
    transfer_pool_free(server->transfers);
    object_store_free(server->objects);
    g_free(server->threads);
    agent_facts_free(server->agent_facts);
    traffic_history_free(server->traffic_history);
    overloads_free(server->overloads);
    overloads_free(server->proxy_overloads);
    refusal_counts_free(server->refusal_counts);
    foreign_agents_free(server->foreign_agents);
    g_strfreev((char **)server->options.hosts);
    g_strfreev((char **)server->options.trusted_proxies);
    audit_close(server->audit);
    g_free((char *)server->options.listen);
    g_free((char *)server->options.advertise);
    g_free((char *)server->options.version);
    g_free((char *)server->options.unpacker);
    g_free(server);
}
