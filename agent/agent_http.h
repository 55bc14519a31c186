/* agent_http.h — the agent's own HTTP: output of its children and messages to them, for servers
 * to pass on; resource usage; and /livez.
 * libmicrohttpd without a thread, driven by the loop. Loop thread only.
 *
 *     GET /v1/children/{name}/logs?stream=stdout|stderr|both&tail=100&follow&epoch=N&until=N
 *     GET /v1/children/{name}/exec?instance=ID&..., a WebSocket: see exec_session.h
 *     GET /v1/messages, which upgrades the connection: see server_link.h
 *     GET /v1/routes, likewise for a proxy, which has a ticket: see exposure.h
 *     GET /v1/usage?name=CHILD&history=0|1
 *     GET /v1/data?instance=ID, and DELETE /v1/data?instance=ID&name=CHILD
 *     POST /v1/save?instance=ID&name=CHILD&epoch=N, which responds once its files are saved
 *     PUT /v1/file?instance=ID&...: see file_receiver.h. A GET only tells whether it would begin
 *     GET /metrics?workers, and GET /livez
 *
 * `until` leaves out later epochs. With it or `epoch`, what is followed ends when that epoch is
 * over.
 *
 * A client that exceeds its share of logs, files, usage or metrics gets 429. A link from a server
 * is never refused. See docs/design/api.md#fair-shares. */
#ifndef BROOD_AGENT_AGENT_HTTP_H
#define BROOD_AGENT_AGENT_HTTP_H

#include "agent/exec/exec_session.h"
#include "agent/exposure/exposure.h"
#include "agent/local_data/child_directories.h"
#include "agent/logs/logs.h"
#include "agent/messages/channel.h"
#include "agent/saves/saves.h"
#include "agent/sleep/idle.h"
#include "agent/usage/usage.h"
#include "lib/tls/watch.h"
#include <glib.h>
#include <uv.h>

struct agent_http_hooks {
    void *data;
    bool (*knows)(const char *name, void *data); /* does the child exist here? */
    /* Have this epoch and all earlier ones ended on this node? */
    bool (*ended)(const char *name, uint64_t epoch, void *data);
    const struct manager *manager;
    struct channels *channels;
    struct states *states;
    struct eviction *eviction;
    struct idle *idle;
    struct exposed_ports *exposure;
    struct exec_sessions *execs;
    struct usage *usage;
    struct saves *saves;
    const char *data_dir;
    const char *instance; /* only its servers know it, which protects the data even without TLS */
    struct child_directories *directories; /* none of its callbacks may follow agent_http_close */
};

struct agent_http;
/* `address` is host:port; with port 0 the kernel chooses one. If `tls` (borrowed) is set, the
 * listener uses TLS with a new key and requires a server certificate. /metrics also accepts the
 * certificate of the client named "metrics". */
struct agent_http *agent_http_open(uv_loop_t *loop, const char *address, struct tls_watch *tls,
                                   struct logs *logs, const struct agent_http_hooks *hooks,
                                   GError **error);
/* Returns the listening address, as host:port. */
const char *agent_http_address(const struct agent_http *http);
/* Returns the digest of the TLS key, for the registration; NULL without TLS. */
const char *agent_http_key(const struct agent_http *http);
/* Before the agent restarts: returns whether all calls have finished. If so, or with `refuse`, new
 * messages and calls, to and from children, are left for the next agent. */
bool agent_http_drain(struct agent_http *http, bool refuse);
/* Ends all requests and frees it. The loop must run once more to close its handles. Accepts NULL.
 */
void agent_http_close(struct agent_http *http);

#endif
