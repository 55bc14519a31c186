/* health.c — the liveness and readiness checks. */
#include "http/api/handlers.h"
#include "http/api/servers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/model/auth/secret_sealing.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/sealed_secrets.h"

void health_live(struct request *request)
{
    response_text(request, MHD_HTTP_OK, "text/plain; charset=utf-8", g_strdup("ok\n"));
}

static bool append_check(GString *out, const char *name, bool good, const char *why)
{
    g_string_append_printf(out, "[%c] %s: %s\n", good ? '+' : '-', name, good ? "ok" : why);
    return good;
}

/* After a restart with other keys, the leader decides by the old ones until they are reported. */
static bool has_outdated_keys(struct request *request)
{
    const struct http_server *server = request->thread->server;
    g_auto(GStrv) keys = secret_keys_ids(server->options.secret_keys);
    const struct state *state = request_read_lock(request);
    const Brood__ServerRecord *self = state_find_server(state, server->options.server_id);
    /* A rotation changes the keys of all servers at once, and waits for their reports itself. */
    bool outdated = self != NULL && !state_is_rotating_keys(state) && server_keys_are_known(self) &&
                    !server_has_same_keys(self, keys, g_strv_length(keys));
    request_read_unlock(request);
    return outdated;
}

void health_ready(struct request *request)
{
    const struct server_status *status = http_thread_status(request->thread);
    bool without_leader = false;

    if (!request_flag(request, "noleader", &without_leader)) return;
    GString *out = g_string_new(NULL);
    bool ready = append_check(out, "disk", !status->failed, status->failure);
    if (status->disk.level != DISK_ENOUGH) {
        char why[200]; /* reads and leases still work, so the server stays ready */
        server_status_describe_disk(&status->disk, why, sizeof why);
        g_string_append_printf(out, "[!] room: %s\n", why);
    }
    if (!without_leader) {
        bool known = status->leader_id != 0;
        ready &= append_check(out, "leader", known, "no leader is known");
        ready &=
            append_check(out, "contact", status->leads || status->last_contact_ms <= CONTACT_MAX_MS,
                         "no contact with the leader for 5 seconds");
        ready &= append_check(out, "log", !status->catching_up, "catching up with the leader");
        ready &= append_check(out, "keys", !has_outdated_keys(request),
                              "this server has not yet reported its changed secrets keys");
    }
    g_string_append(out, ready ? "ready\n" : "not ready\n");
    response_text(request, ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
                  "text/plain; charset=utf-8", g_string_free(out, FALSE));
}
