#include "http/auth/sender.h"

#include "http/agents/agent_facts.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "lib/base/clock.h"
#include "lib/base/origin.h"
#include "lib/httpd/connections.h"
#include "lib/model/server_settings.h"
#include "raft_fsm/store/tokens.h"

#include <string.h>

/* Any page may have a link to the dashboard. */
static bool opens_dashboard(const struct request *request)
{
    return request->method == HTTP_GET && strcspn(request->raw, "?") == strlen("/") &&
           g_strcmp0(request_header(request, "Sec-Fetch-Dest"), "document") == 0;
}

static bool is_own_name(const struct request *request, const struct tls_connection *tls,
                        const char *host, const char *origin)
{
    if (origin_host_is_known(host, origin, request->thread->server->options.hosts)) return true;
    if (tls != NULL && origin_host_is_known(host, origin, tls_connection_own_names(tls)))
        return true;
    const struct state *state = shared_state_read(request->thread->plane->state);
    g_auto(GStrv) names = server_settings_api_hosts(state_settings(state).servers);
    shared_state_done(request->thread->plane->state);
    return origin_host_is_known(host, origin, (const char *const *)names);
}

static bool check_page(const struct request *request, const struct tls_connection *tls,
                       struct fault *fault)
{
    const char *host = request_header(request, "Host"), *origin = request_header(request, "Origin");
    if (request_header(request, ORIGIN_PROGRAM_HEADER) == NULL &&
        !is_own_name(request, tls, host, origin)) {
        return fault_set(fault, FAULT_FORBIDDEN, "",
                         "Host '%.100s' is not a name of this server: use the server's address, or "
                         "add the name with 'brood cluster set --api-names'",
                         host);
    }
    const char *fetch_site = request_header(request, "Sec-Fetch-Site");
    if (!origin_is_same(origin, host) && !origin_is_same_but_for_port(origin, host, fetch_site))
        return fault_set(fault, FAULT_FORBIDDEN, "",
                         "cross-origin requests from '%s' are not allowed", origin);
    if (origin_site_is_foreign(fetch_site) && !opens_dashboard(request))
        return fault_set(fault, FAULT_FORBIDDEN, "", "cross-site requests are not allowed");
    return true;
}

/* Whether the state records this key for the node, even as a revoked one. */
static bool is_recorded_key(struct request *request, const struct tls_identity *claim)
{
    const struct state *state = shared_state_read(request->thread->plane->state);
    const struct token_record *record = state_node_credentials(state, claim->name);
    bool is_recorded = record != NULL && g_strcmp0(record->token->key_sha256, claim->key) == 0;
    shared_state_done(request->thread->plane->state);
    return is_recorded;
}

/* Sets request->certificate. A node's key identifies it even if its certificate is rejected. */
static bool identify(struct request *request, struct tls_connection *tls, struct fault *fault)
{
    g_autoptr(GError) error = NULL;
    if (tls_connection_identify(tls, &request->certificate, &error)) return true;
    struct tls_identity claim = tls_connection_claim(tls);
    bool is_managed = tls_identity_is_managed_node(&claim);
    if (is_managed && is_recorded_key(request, &claim)) {
        request->certificate = claim;
        return true;
    }
    fault_set(fault, FAULT_UNAUTHORIZED, "", "%s%s", error->message,
              is_managed ? "; its key is not a member's, so run 'brood join' again" : "");
    bool is_signed = claim.expires_s != 0;
    if (claim.role == TLS_AGENT && is_signed)
        agent_facts_record_refusal(request->thread->server->agent_facts, claim.name, fault->detail);
    return false;
}

/* If the sender is a node and `fault` keeps it out of the cluster, makes it the node's reason. */
static void record_refusal(const struct request *request, const struct fault *fault)
{
    const struct route *route = request->route;
    if (request->certificate.role != TLS_AGENT || route == NULL) return;
    if (request->method == HTTP_GET) return; /* a long poll can outlive its agent */
    bool is_verdict = fault->code == FAULT_CONFLICT || fault->code == FAULT_EXISTS ||
                      fault->code == FAULT_INVALID || fault->code == FAULT_WRONG_CLUSTER;
    if (fault->code == FAULT_UNAUTHORIZED || (route->registers_node && is_verdict))
        agent_facts_record_refusal(request->thread->server->agent_facts, request->certificate.name,
                                   fault->detail);
}

bool sender_check(struct request *request, struct fault *fault)
{
    struct tls_connection *tls = connections_find(request->connection)->tls;

    request->caller.on_fault = record_refusal;
    if (!check_page(request, tls, fault)) return false;
    if (tls != NULL && !identify(request, tls, fault)) return false;
    request->from_server = request->certificate.role == TLS_SERVER;
    /* An open server trusts any client's forwarding headers. */
    request->forwarded = (request->from_server || tls == NULL) &&
                         request_header(request, "X-Brood-Forwarded") != NULL;
    /* A forwarded request has the original client's identity, never the server's. */
    if (request->from_server && request->forwarded)
        request->certificate =
            tls_identity_parse(request_header(request, FORWARD_CERTIFICATE_HEADER));
    return true;
}

uint64_t sender_date_ms(const struct request *request)
{
    return peer_reports_date_ms(request->thread->plane->peer_reports, clock_wall_ms(),
                                clock_boot_ms());
}

bool sender_check_node(const struct request *request, const struct state *state,
                       struct fault *fault)
{
    const struct tls_identity *shown = &request->certificate;
    if (shown->role != TLS_AGENT) return true;
    uint64_t issued_ms = (uint64_t)MAX(shown->issued_s, 0) * 1000;
    if (!state_check_certificate(state, shown->name, shown->key, issued_ms, fault)) return false;
    if (!tls_identity_is_managed_node(shown)) return true;

    int64_t now_s = (int64_t)(sender_date_ms(request) / 1000);
    bool has_expired = shown->expires_s == 0 || now_s > shown->expires_s;
    if (!has_expired && now_s >= shown->issued_s) return true;
    if (g_strcmp0(state_node_key(state, shown->name), shown->key) != 0)
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "the certificate of node '%s' is not valid at this date, and its key is "
                         "not a member's: run 'brood join' again",
                         shown->name);
    /* A member's certificate from the future only shows that some clock is or was wrong. */
    if (!has_expired || request->route->renews_certificate) return true;
    return fault_set(fault, FAULT_UNAUTHORIZED, "",
                     "the certificate of node '%s' %s, and must be renewed", shown->name,
                     shown->expires_s == 0 ? "is not from the current CA"
                                           : "has expired by the servers' clocks");
}
