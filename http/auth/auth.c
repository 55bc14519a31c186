#include "http/auth/auth.h"

#include "http/auth/audit.h"
#include "http/auth/foreign_agents.h"
#include "http/auth/sender.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/forward/forward.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/base/proxy.h"
#include "lib/httpd/connections.h"
#include "lib/model/auth/child_token.h"
#include "lib/model/auth/session_cookie.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/rollouts.h"

#include <string.h>

#define LEARN_MS 3000 /* for an election, and for a new token to reach this server */
#define POLL_MS 10
#define VERIFIED_TOKENS_MAX 16384 /* about 3 MiB */

static const struct http_options *options_of(const struct request *request)
{
    return &request->thread->server->options;
}

static void wait_ms(struct request *request, uint64_t ms, request_step *then)
{
    request_wait_until(request, http_thread_now_ms(request->thread) + ms, then);
}

/* ------------------------------------------------------------------ the caller */

static void name_caller(struct caller *caller, Brood__Token__Kind kind, const char *prefix,
                        const char *name)
{
    caller->kind = kind;
    g_strlcpy(caller->name, prefix, sizeof caller->name);
    g_strlcat(caller->name, name, sizeof caller->name);
}

/* Several X-Forwarded-For headers are one list; a proxy may add its own after the client's. */
static enum MHD_Result join_forwarded_for(void *data, enum MHD_ValueKind kind, const char *name,
                                          const char *value)
{
    char **list = data;
    (void)kind;
    if (g_ascii_strcasecmp(name, "X-Forwarded-For") != 0) return MHD_YES;
    g_autofree char *before = *list;
    *list = g_strconcat(before != NULL ? before : "", ",", value, NULL);
    return MHD_YES;
}

/* A proxy on this machine connects locally for its remote clients, whether it is trusted or not. */
static bool is_from_this_machine(const struct request *request)
{
    return connections_is_local(request->connection) &&
           request_header(request, "X-Forwarded-For") == NULL;
}

static void read_address(struct request *request)
{
    const char *from = request->forwarded ? request_header(request, FORWARD_FROM_HEADER) : NULL;
    if (from == NULL || *from == '\0' || from[strspn(from, "0123456789abcdef.:")] != '\0')
        from = connections_address(request->connection);
    g_strlcpy(request->caller.from, from, sizeof request->caller.from);
    const char *const *proxies = options_of(request)->trusted_proxies;
    if (proxies == NULL || request->forwarded) return; /* the first server has done this */
    g_autofree char *list = NULL;
    MHD_get_connection_values(request->connection, MHD_HEADER_KIND, join_forwarded_for, &list);
    request->caller.proxied = proxy_find_client(proxies, list, request->caller.from);
}

/* Sets the caller's identity from the connection. A token overrides it. */
static void identify_by_connection(struct request *request)
{
    struct caller *caller = &request->caller;
    const char *name = request->certificate.name;
    read_address(request);
    bool local = address_host_is_loopback(caller->from);
    switch (request->certificate.role) {
    case TLS_SERVER: name_caller(caller, BROOD__TOKEN__KIND__SERVER, "server:", name); break;
    case TLS_AGENT: name_caller(caller, BROOD__TOKEN__KIND__NODE, "node:", name); break;
    case TLS_CLIENT: name_caller(caller, BROOD__TOKEN__KIND__ANONYMOUS, "client:", name); break;
    case TLS_NOBODY:
        name_caller(caller, BROOD__TOKEN__KIND__ANONYMOUS, "", local ? "local" : "anonymous");
        break;
    }
}

static enum MHD_Result count_authorizations(void *count, enum MHD_ValueKind kind, const char *name,
                                            const char *value)
{
    (void)kind;
    (void)value;
    *(unsigned *)count += g_ascii_strcasecmp(name, MHD_HTTP_HEADER_AUTHORIZATION) == 0;
    return MHD_YES;
}

/* libmicrohttpd's own parser gives up at a cookie with an unusual syntax. */
static enum MHD_Result find_session_cookie(void *data, enum MHD_ValueKind kind, const char *name,
                                           const char *value)
{
    struct caller *caller = data;
    (void)kind;
    if (g_ascii_strcasecmp(name, MHD_HTTP_HEADER_COOKIE) != 0) return MHD_YES;
    caller->authorization =
        session_cookie_open(caller->session_key, value, &caller->session_expires_ms);
    return caller->authorization == NULL ? MHD_YES : MHD_NO;
}

/* Sets caller.authorization. From here on, a browser's session is treated as its token. */
static bool resolve_session(struct request *request, const char *header, struct fault *fault)
{
    static const char scheme[] = "Session ";
    struct caller *caller = &request->caller;
    if (g_ascii_strncasecmp(header, scheme, strlen(scheme)) != 0) {
        caller->authorization = g_strdup(header);
        return true;
    }
    caller->session_key = header + strlen(scheme);
    MHD_get_connection_values(request->connection, MHD_HEADER_KIND, find_session_cookie, caller);
    if (caller->authorization != NULL) return true;
    return fault_set(fault, FAULT_UNAUTHORIZED, "", "the session has ended; sign in again");
}

static bool parse_authorization(struct request *request, struct fault *fault)
{
    struct caller *caller = &request->caller;
    const char *header = request_header(request, MHD_HTTP_HEADER_AUTHORIZATION);
    if (header == NULL) return true;
    unsigned count = 0;
    MHD_get_connection_values(request->connection, MHD_HEADER_KIND, count_authorizations, &count);
    if (count > 1)
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "only one Authorization header is allowed, but the request has %u", count);
    if (!resolve_session(request, header, fault)) return false;
    if (!token_hash_header(caller->authorization, caller->hash, fault)) return false;
    if (g_strcmp0(caller->hash, options_of(request)->local_token_hash) != 0 ||
        !connections_is_local(request->connection))
        return true;
    /* Whoever can read this server's data directory has the server's rights. */
    caller->by_local_token = true;
    caller->hash[0] = '\0';
    request->certificate.role = TLS_SERVER;
    g_snprintf(request->certificate.name, sizeof request->certificate.name, "%" G_GUINT64_FORMAT,
               options_of(request)->server_id);
    identify_by_connection(request);
    return true;
}

static void identify_by_token(struct caller *caller, const struct token_record *record)
{
    const Brood__Token *token = record->token;
    caller->record = token_ref(record);
    caller->rules = token->kind == BROOD__TOKEN__KIND__USER ? token : NULL;
    name_caller(caller, token->kind, caller->rules != NULL ? "token:" : "join:", token->name);
}

/* Verifying a signature costs several times as much as a lookup, so the result is cached. Whether
 * the token's assignment is still current is not. */
static bool has_valid_signature(struct request *request, const char *secret, const char *key)
{
    GHashTable *verified = request->thread->verified_tokens;
    if (g_strcmp0(g_hash_table_lookup(verified, request->caller.hash), key) == 0) return true;
    if (!child_token_verify(secret, key)) return false;
    if (g_hash_table_size(verified) >= VERIFIED_TOKENS_MAX) g_hash_table_remove_all(verified);
    g_hash_table_insert(verified, g_strdup(request->caller.hash), g_strdup(key));
    return true;
}

/* Identifies the caller if it has the token of a child's current assignment. */
static void identify_as_child(struct request *request)
{
    struct caller *caller = &request->caller;
    const char *secret = strrchr(caller->authorization, ' ') + 1; /* it is "Bearer SECRET" */
    g_autofree char *id = child_token_claimed_id(secret);
    if (id == NULL) return;
    const struct state *state = shared_state_read(request->thread->plane->state);
    g_autoptr(token_scope) record = state_caller_token(state, id);
    g_autofree char *key = g_strdup(state_child_token_key(state, id));
    shared_state_done(request->thread->plane->state);
    if (record == NULL || key == NULL) return;
    if (!has_valid_signature(request, secret, key)) return;
    identify_by_token(caller, record);
    name_caller(caller, caller->kind, "child:", record->token->name);
    caller->is_child = true;
}

static bool check_credentials(const struct request *request, const struct state *state,
                              struct fault *fault)
{
    const struct caller *caller = &request->caller;
    if (!sender_check_node(request, state, fault)) return false;
    if (caller->record == NULL) return true;
    if (caller->session_key != NULL && sender_date_ms(request) >= caller->session_expires_ms)
        return fault_set(fault, FAULT_UNAUTHORIZED, "", "the session has expired; sign in again");
    if (caller->is_child) {
        g_autoptr(token_scope) current = state_caller_token(state, caller->record->token->id);
        if (current != NULL) return true;
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "the token has ended with its child's assignment");
    }
    const struct token_record *now = state_token_by_hash(state, caller->hash);
    if (now == NULL || strcmp(now->token->id, caller->record->token->id) != 0)
        return fault_set(fault, FAULT_UNAUTHORIZED, "", "the token has been revoked");
    if (!now->token->has_expires_at) return true;
    return token_check_time(now->token, sender_date_ms(request), fault);
}

/* ------------------------------------------------------------------ authorization */

bool auth_is_preview(const struct request *request)
{
    bool dry_run = false;
    return request->route->readers_may_try &&
           !token_allows_anywhere(request->caller.rules, BROOD__RULE__RIGHT__DEPLOY) &&
           target_flag(&request->target, "dry_run", &dry_run, &(struct fault){0}) && dry_run;
}

static bool check_scope(const struct request *request, const struct state *state,
                        struct fault *fault)
{
    const Brood__Token *token = request->caller.rules;
    Brood__Rule__Right right = auth_is_preview(request) ? BROOD__RULE__RIGHT__READ
                                                        : (Brood__Rule__Right)request->route->right;
    const char *name = request->arguments[0];
    if (token_allows_all(token, right)) return true;
    switch (request->route->scope) {
    case SCOPE_NONE:
    case SCOPE_ALL: return token_lacks(token, right, "all", NULL, fault);
    case SCOPE_APPLICATION: return access_supervisor(token, right, name, fault);
    case SCOPE_GROUP:
        if (!access_group(state, token, right, name, fault)) return false;
        break;
    case SCOPE_ROLLOUT:
        if (!access_rollout(state, token, right, rollout_number(state, name), fault)) return false;
        break;
    case SCOPE_CHILD:
        if (!access_name(state, token, right, name, fault)) return false;
        break;
    case SCOPE_EACH: /* a body may have named a child */
        if (request->owned_name != NULL && request->waited &&
            !access_name(state, token, right, name, fault))
            return false;
        break;
    case SCOPE_ANY: break;
    }
    if (token_allows_anywhere(token, right)) return true;
    return token_lacks(token, right, "this", NULL, fault);
}

static bool is_for_path(const struct request *request, Brood__Token__Kind kind)
{
    return request->caller.kind == kind &&
           strcmp(strchr(request->caller.name, ':') + 1, request->arguments[0]) == 0;
}

static bool fail_missing_credential(const struct request *request, const char *what,
                                    struct fault *fault)
{
    if (request->caller.kind == BROOD__TOKEN__KIND__ANONYMOUS)
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "authentication required: this request requires %s, but has no token",
                         what);
    return fault_set(fault, FAULT_FORBIDDEN, "",
                     "permission denied: this request requires %s, but was sent by %s", what,
                     request->caller.name);
}

static bool check_route(const struct request *request, const struct state *state,
                        struct fault *fault)
{
    const struct route *route = request->route;
    Brood__Token__Kind kind = request->caller.kind;
    bool anonymous = kind == BROOD__TOKEN__KIND__ANONYMOUS;
    if (anonymous && options_of(request)->tls == NULL && route->right != RIGHT_JOIN) return true;
    if (kind == BROOD__TOKEN__KIND__SERVER && route->servers_too) return true;
    switch (route->right) {
    case RIGHT_PUBLIC: return true;
    case RIGHT_KNOWN:
        if (!anonymous) return true;
        return fail_missing_credential(request, "a token", fault);
    case RIGHT_AGENT:
        if (is_for_path(request, BROOD__TOKEN__KIND__NODE)) return true;
        return fail_missing_credential(request, "that node's own certificate", fault);
    case RIGHT_JOIN:
        if (token_kind_joins(kind)) return true;
        return fail_missing_credential(request, "a join token", fault);
    case RIGHT_SERVER:
        if (kind == BROOD__TOKEN__KIND__SERVER) return true;
        return fail_missing_credential(request, "a server's certificate", fault);
    case RIGHT_BOOTSTRAP: /* a server that forwards it has checked the same */
        if (request->from_server || request->certificate.role == TLS_CLIENT ||
            is_from_this_machine(request))
            return true;
        return fault_set(
            fault, FAULT_FORBIDDEN, "",
            "permission denied: creating the first token requires a client certificate, "
            "unless the request comes from the server's own machine");
    case RIGHT_READ:
    case RIGHT_OPERATE:
    case RIGHT_DEPLOY:
    case RIGHT_ADMIN:
    case RIGHT_CALL:
    case RIGHT_VISIT:
    case RIGHT_METRICS:
    case RIGHT_BACKUP: break;
    }
    if (kind == BROOD__TOKEN__KIND__USER) return check_scope(request, state, fault);
    g_autofree char *what =
        g_strdup_printf("a token with the right '%s'", route_right_name(route->right));
    return fail_missing_credential(request, what, fault);
}

static bool is_allowed(struct request *request, struct fault *fault)
{
    /* The decision for a caller without credentials does not depend on the state. */
    if (request->caller.kind == BROOD__TOKEN__KIND__ANONYMOUS ||
        request->route->right == RIGHT_PUBLIC)
        return check_route(request, NULL, fault);
    const struct state *state = shared_state_read(request->thread->plane->state);
    bool allowed = check_credentials(request, state, fault);
    if (allowed) allowed = check_route(request, state, fault);
    shared_state_done(request->thread->plane->state);
    return allowed;
}

/* ------------------------------------------------------------------ the audit */

Brood__Caller auth_caller(struct request *request)
{
    struct caller *caller = &request->caller;
    Brood__Caller message = BROOD__CALLER__INIT;
    if (caller->name[0] == '\0')
        identify_by_connection(request); /* it was refused before auth_enter */
    /* An agent's request is attributed to its node, even if the server requires no tokens. */
    if (caller->admitted && request->route->right == RIGHT_AGENT &&
        name_is_valid(request->arguments[0]))
        name_caller(caller, caller->kind, "node:", request->arguments[0]);
    message.name = caller->name;
    message.from = caller->from;
    message.request_id = request->id;
    if (caller->record != NULL) message.token = caller->record->token->id;
    if (caller->kind == BROOD__TOKEN__KIND__NODE) {
        MESSAGE_SET(&message, certified_at, (uint64_t)MAX(request->certificate.issued_s, 0) * 1000);
        message.key = request->certificate.key;
    }
    return message;
}

/* Audited are requests that change something or reach a child, and backups. The agents' renewals
 * and reports are not, because the events record their effects. */
static bool is_audited(const struct request *request)
{
    const struct route *route = request->route;
    if (route->upgrades) return !request->dry_run;
    if (route->is_routine) return false;
    if (request->method == HTTP_GET) /* only backups and stored states */
        return route->right == RIGHT_BACKUP || route->right == RIGHT_OPERATE;
    return !request->dry_run && route->right != RIGHT_READ &&
           (route->right != RIGHT_AGENT || request->method == HTTP_PUT);
}

void auth_audit(struct request *request, const char *outcome, uint64_t index)
{
    if (request->caller.audited || !is_audited(request)) return;
    request->caller.audited = true;
    Brood__Caller caller = auth_caller(request);
    audit_action(request->thread->server->audit,
                 &(struct audit_entry){&caller, http_method_name(request->method), request->raw},
                 outcome, index);
}

void auth_leave(struct request *request)
{
    unsigned status = request->response.status;
    /* These requests had no effect and are retried; without a leader, by every agent. */
    bool turned_away =
        status == MHD_HTTP_SERVICE_UNAVAILABLE || status == MHD_HTTP_TEMPORARY_REDIRECT;
    if (request->caller.admitted && request->phase == REQUEST_HANDLING && !turned_away) {
        bool unknown = status == 0 || status == MHD_HTTP_GATEWAY_TIMEOUT;
        if (unknown) auth_audit(request, "unknown_outcome", 0);
        else auth_audit(request, status < 300 ? "done" : "failed", 0);
    }
    token_unref(request->caller.record);
    g_free(request->caller.authorization);
    g_free(request->caller.denial);
}

/* ------------------------------------------------------------------ refusing */

static void deny(struct request *request, const struct fault *fault)
{
    g_free(request->caller.denial);
    request->caller.denial = g_memdup2(fault, sizeof *fault);
}

static void respond_denied(struct request *request)
{
    g_autofree struct fault *fault = g_steal_pointer(&request->caller.denial);
    response_fault(request, fault);
}

bool auth_refuse(struct request *request, const struct fault *fault)
{
    if (fault->code != FAULT_UNAUTHORIZED && fault->code != FAULT_FORBIDDEN)
        return response_fault(request, fault);
    Brood__Caller caller = auth_caller(request);
    uint64_t delay_ms = audit_refusal(
        request->thread->server->audit,
        &(struct audit_entry){&caller, http_method_name(request->method), request->raw}, fault,
        clock_boot_ms());
    request->caller.admitted = false;
    request->response.etag = 0;
    deny(request, fault);
    if (delay_ms > 0 && !request->thread->closing) wait_ms(request, delay_ms, respond_denied);
    else respond_denied(request);
    return false;
}

bool auth_check_again(struct request *request)
{
    struct fault fault;
    if (is_allowed(request, &fault)) return true;
    return auth_refuse(request, &fault);
}

/* Sets caller.denial if what the path names is out of the token's scope in this state, or a
 * reader's token is revoked. So no handler shows what has been forbidden since the request came. */
static void watch(struct request *request, const struct state *state)
{
    struct fault fault;
    if (request->route->right == RIGHT_PUBLIC) return;
    bool scoped = request->caller.rules != NULL && request->route->scope != SCOPE_NONE;
    if ((request->method == HTTP_GET && !check_credentials(request, state, &fault)) ||
        (scoped && !check_scope(request, state, &fault)))
        deny(request, &fault);
}

void auth_review(struct http_thread *thread)
{
    for (struct request *request = thread->requests; request != NULL; request = request->next) {
        struct fault fault;
        /* A write that has begun gets its outcome: a refusal would say that nothing happened. */
        bool reads = request->caller.admitted && request->phase == REQUEST_HANDLING &&
                     request->method == HTTP_GET &&
                     (request->response.status == 0 || request->response.streaming);
        if (!reads || is_allowed(request, &fault)) continue;
        request_stop_waiting(request);
        if (request->response.streaming) {
            request->caller.admitted = false;
            request->disconnected = true;
            request_resume(request);
        } else {
            auth_refuse(request, &fault);
        }
    }
}

/* ------------------------------------------------------------------ entering */

static void resolve_token(struct request *request);

static void refuse_unknown(struct request *request, bool bootstrapped)
{
    struct fault fault;
    bool has_tokens = bootstrapped || token_hash_is_valid(options_of(request)->own_token_hash);
    fault_set(&fault, FAULT_UNAUTHORIZED, "", "unknown token: %s",
              has_tokens ? "it was revoked, is incomplete, or belongs to another cluster"
                         : "this cluster has no tokens yet; run 'brood token bootstrap'");
    auth_refuse(request, &fault);
}

static void on_leader_response(struct call_response *response, void *data)
{
    struct request *request = data;
    if (request->wait.call == NULL) return; /* the request has ended */
    request->wait.call = NULL;
    request->caller.confirmed = response->status == MHD_HTTP_OK;
    if (response->status == MHD_HTTP_UNAUTHORIZED) refuse_unknown(request, true);
    else wait_ms(request, request->caller.confirmed ? POLL_MS : 10 * POLL_MS, resolve_token);
}

/* Whether this server is about to have the caller's token stored. */
static bool expects_token(const struct request *request, const struct state *state)
{
    const struct http_options *options = options_of(request);
    if (g_strcmp0(request->caller.hash, options->admin_token_hash) == 0)
        return !state_tokens_bootstrapped(state);
    if (g_strcmp0(request->caller.hash, options->own_token_hash) != 0) return false;
    const Brood__ServerRecord *self = state_find_server(state, options->server_id);
    if (self == NULL) return !state_server_was_removed(state, options->server_id);
    return self->admin_sha256 == NULL;
}

/* Only the leader can say that a token does not exist: this server may be behind. */
static void learn_token(struct request *request, bool leads, bool bootstrapped, bool is_expected)
{
    uint64_t age_ms = request_age_ms(request);
    if (leads && !is_expected) {
        refuse_unknown(request, bootstrapped);
    } else if (age_ms >= LEARN_MS || request->thread->closing ||
               (request->forwarded && !is_expected)) {
        response_problem(request, FAULT_NO_LEADER, "",
                         "cannot verify the token: it is unknown to this server, and no leader has "
                         "confirmed that it is valid");
    } else if (is_expected || request->caller.confirmed ||
               !forward_verify_token(request, LEARN_MS - age_ms, on_leader_response)) {
        wait_ms(request, POLL_MS, resolve_token);
    }
}

static void resolve_token(struct request *request)
{
    struct caller *caller = &request->caller;
    if (caller->hash[0] != '\0') {
        bool leads =
            http_thread_status(request->thread)->leads; /* first: then the state is complete */
        const struct state *state = shared_state_read(request->thread->plane->state);
        const struct token_record *record = state_token_by_hash(state, caller->hash);
        bool bootstrapped = state_tokens_bootstrapped(state);
        bool is_expected = record == NULL && expects_token(request, state);
        if (record != NULL) identify_by_token(caller, record);
        shared_state_done(request->thread->plane->state);
        if (record == NULL) identify_as_child(request);
        if (caller->record == NULL &&
            (options_of(request)->tls != NULL || request->route->right == RIGHT_JOIN)) {
            learn_token(request, leads, bootstrapped, is_expected);
            return;
        }
    }
    if (!auth_check_again(request)) return;
    caller->admitted = true;
    caller->watch = watch;
    request_resume(request);
}

/* This precedes authentication, because no token of another cluster is known here. False after
 * responding with a problem. */
static bool check_cluster(struct request *request)
{
    bool joins = request->route->right == RIGHT_JOIN;
    if (request->route->right != RIGHT_AGENT && !joins) return true;
    const struct agent_claim claim = {
        .node = joins ? NULL : request->arguments[0],
        .cluster_id = request_header(request, CLIENT_CLUSTER_HEADER),
        .address = request->caller.from,
        .authenticated = options_of(request)->tls == NULL ||
                         (!joins && is_for_path(request, BROOD__TOKEN__KIND__NODE)),
    };
    if (claim.cluster_id == NULL) return true; /* it has never registered */
    struct fault fault;
    const struct state *state = shared_state_read(request->thread->plane->state);
    bool is_ours = foreign_agents_check(request->thread->server->foreign_agents, &claim,
                                        state_settings(state).cluster_id, clock_boot_ms(), &fault);
    shared_state_done(request->thread->plane->state);
    if (is_ours) return true;
    return response_fault(request, &fault);
}

/* Refuses a caller that knows a later era. This precedes authentication, because the caller's token
 * may be from that era. Anybody can claim an era, so the claim affects no other request. False
 * after responding with a problem. */
static bool check_era(struct request *request)
{
    const char *header = request_header(request, CLIENT_ERA_HEADER);
    if (header == NULL) return true;
    guint64 era_id;
    if (!g_ascii_string_to_unsigned(header, 10, 0, G_MAXUINT64, &era_id, NULL))
        return response_problem(request, FAULT_INVALID, "", CLIENT_ERA_HEADER " must be a number");
    if (era_id <= request->thread->plane->era_id) return true;
    if (request->route->right == RIGHT_AGENT) {
        bool is_open = options_of(request)->tls == NULL;
        if (is_open || is_for_path(request, BROOD__TOKEN__KIND__NODE))
            foreign_agents_record_later_era(request->thread->server->foreign_agents,
                                            request->arguments[0], clock_boot_ms());
    }
    return response_problem(
        request, FAULT_NO_LEADER, "",
        "this server belongs to an earlier era: the client has already used a later "
        "recovery of the cluster");
}

void auth_enter(struct request *request)
{
    struct fault fault;
    identify_by_connection(request);
    if (!check_cluster(request)) return;
    if (!check_era(request)) return;
    /* A token left over from another cluster must not block these routes. */
    bool needs_no_token =
        request->route->right == RIGHT_PUBLIC || request->route->right == RIGHT_BOOTSTRAP;
    bool is_well_formed = true;
    if (!needs_no_token) is_well_formed = parse_authorization(request, &fault);
    if (is_well_formed || options_of(request)->tls == NULL) resolve_token(request);
    else auth_refuse(request, &fault);
}
