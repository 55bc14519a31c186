/* tokens.c — creates, lists and revokes tokens, including the first admin token and join tokens;
 * lists the routes. */
#include "http/api/authority.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/base/random.h"
#include "lib/model/auth/join_token.h"
#include "lib/model/server_settings.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/sealed_secrets.h"

#include <string.h>

static Brood__Rule admin_rule = {PROTOBUF_C_MESSAGE_INIT(&brood__rule__descriptor),
                                 .has_right = true, .right = BROOD__RULE__RIGHT__ADMIN,
                                 .scope = (char *)"all"};
static Brood__Rule *admin_rules[] = {&admin_rule};

/* ------------------------------------------------------------------ reads */

bool tokens_interest(struct request *request, struct waiter_interest *interest)
{
    (void)request;
    *interest =
        (struct waiter_interest){.kind = WAITER_EVENTS, .topics = 1u << BROOD__EVENT__TOPIC__TOKEN};
    return true;
}

static bool may_see(const struct request *request, const struct token_record *record)
{
    const Brood__Token *own = request->caller.rules;
    return token_administers(own, record->token->rules, record->token->n_rules) &&
           token_outlasts(own, record->token);
}

void tokens_list(struct request *request)
{
    struct list list;
    if (!list_open(&list, request)) return;
    g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func((GDestroyNotify)token_unref);
    const struct state *state = request_read_lock(request);
    for (const struct token_record *record = state_token_after(state, list.after);
         record != NULL && found->len <= list.limit;
         record = state_token_after(state, record->token->id)) {
        /* A node is listed only while it is revoked. */
        bool listed = record->hash[0] != '\0' || record->token->has_revoked_index;
        if (listed && may_see(request, record)) g_ptr_array_add(found, token_ref(record));
    }
    request_read_unlock(request);
    for (guint i = 0; i < found->len && list_has_capacity(&list); i++) {
        const struct token_record *record = found->pdata[i];
        list_add_message(&list, record->token->id, &record->token->base);
    }
    list_respond(&list);
}

/* A reference to the token in the path; NULL after responding with a problem. */
static struct token_record *find_token(struct request *request)
{
    const struct token_record *found =
        state_token(request_read_lock(request), request->arguments[0]);
    struct token_record *record =
        found != NULL && may_see(request, found) ? token_ref(found) : NULL;
    request_read_unlock(request);
    /* The id is not quoted: somebody may have given the secret instead. */
    if (record == NULL) response_problem(request, FAULT_NOT_FOUND, "", "token not found");
    return record;
}

void tokens_get(struct request *request)
{
    struct token_record *record = find_token(request);
    if (record != NULL) response_message(request, MHD_HTTP_OK, &record->token->base);
    token_unref(record);
}

void tokens_self(struct request *request)
{
    struct caller *caller = &request->caller;
    Brood__Token token = BROOD__TOKEN__INIT;
    token.name = request->certificate.role != TLS_NOBODY ? request->certificate.name : caller->name;
    MESSAGE_SET(&token, kind, caller->kind);
    token.rules = admin_rules;
    token.n_rules = caller->kind == BROOD__TOKEN__KIND__ANONYMOUS; /* so this server is open */
    const Brood__Token *shown = caller->record != NULL ? caller->record->token : &token;
    Brood__OwnToken response = BROOD__OWN_TOKEN__INIT;
    message_borrow_fields(&response.base, &shown->base);
    response.enforced = request->thread->server->options.tls != NULL;
    response_message(request, MHD_HTTP_OK, &response.base);
}

/* ------------------------------------------------------------------ creating */

/* tokens_create has checked that the cluster has a CA. */
static char *compose_join_token(struct request *request, Brood__Token__Kind kind,
                                const char *secret)
{
    const struct state *state = request_read_lock(request);
    g_auto(GStrv) servers = state_server_addresses(state);
    char **addresses = server_settings_api_addresses(state_settings(state).servers, servers);
    g_auto(join_token) token = {.for_server = kind == BROOD__TOKEN__KIND__SERVER_JOIN,
                                .fingerprint = g_strdup(state_authority(state)->fingerprint),
                                .servers = addresses,
                                .secret = g_strdup(secret != NULL ? secret : "")};
    request_read_unlock(request);
    return join_token_format(&token);
}

static void created(struct request *request, struct apply_result *result)
{
    if (request->dry_run) {
        response_no_content(request);
    } else if (result->token == NULL) {
        response_problem(request, FAULT_NOT_FOUND, "",
                         "the token was created, but has since been revoked");
    } else {
        Brood__CreatedToken response = BROOD__CREATED_TOKEN__INIT;
        message_borrow_fields(&response.base, &result->token->token->base);
        response.secret = request->data;
        if (token_kind_joins(response.kind))
            response.join_token = compose_join_token(request, response.kind, response.secret);
        response_message(request, MHD_HTTP_CREATED, &response.base);
        g_free(response.join_token);
    }
}

/* A bootstrap request has no credentials, so it must not be able to fill the log. A repetition of
 * the successful request is allowed. */
static bool may_bootstrap(struct request *request, const char *hash, struct fault *fault)
{
    const struct state *state = request_read_lock(request);
    bool may = state_token_by_hash(state, hash) != NULL || state_check_bootstrap(state, fault);
    request_read_unlock(request);
    bool is_managed = token_hash_is_valid(request->thread->server->options.own_token_hash);
    if (may && is_managed && request->caller.kind != BROOD__TOKEN__KIND__SERVER)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "this cluster needs no first token; run 'brood token create' as root on a "
                         "server's machine");
    /* Otherwise a local user could bootstrap between the election and the server's own request. */
    const char *chosen = request->thread->server->options.admin_token_hash;
    if (!may || !token_hash_is_valid(chosen) || strcmp(hash, chosen) == 0) return may;
    return fault_set(
        fault, FAULT_CONFLICT, "",
        "cannot create the first admin token: this server's --admin-token-file already defines it");
}

/* The secret stays in this request: only its hash is proposed. */
static void create(struct request *request, Brood__TokenRequest wanted, bool bootstrap)
{
    struct fault fault;
    char hash[TOKEN_HASH_SIZE];
    if (wanted.sha256 == NULL) {
        g_autoptr(GError) error = NULL;
        char *secret = random_secret_new(&error);
        if (secret == NULL) {
            response_problem(request, FAULT_INTERNAL, "", "%s", error->message);
            return;
        }
        request_set_data(request, secret, g_free);
        token_hash(secret, hash, NULL);
        wanted.sha256 = hash;
    }
    Brood__CreateToken command = BROOD__CREATE_TOKEN__INIT;
    command.token = &wanted;
    MESSAGE_SET(&command, bootstrap, bootstrap);
    if (token_request_check(&wanted, &fault) &&
        (!bootstrap || may_bootstrap(request, wanted.sha256, &fault)))
        request_write(request, COMMAND(CREATE_TOKEN, .create_token = &command), created);
    else response_fault(request, &fault);
}

void tokens_create(struct request *request)
{
    message_autofree Brood__TokenRequest *wanted =
        request_decode(request, &brood__token_request__descriptor);
    if (wanted == NULL) return;
    if (token_kind_joins(wanted->kind)) {
        message_autofree Brood__Authority *authority = authority_for_request(request);
        if (authority == NULL) return;
    }
    create(request, *wanted, false);
}

/* Creates an admin token, for which the body may set only the secret. */
static void create_admin(struct request *request, const char *name, bool bootstrap)
{
    message_autofree Brood__TokenRequest *body =
        request_decode(request, &brood__token_request__descriptor);
    if (body == NULL) return;
    if (body->name != NULL || body->kind != BROOD__TOKEN__KIND__USER || body->n_rules > 0 ||
        body->has_ttl_ms) {
        response_problem(request, FAULT_INVALID, "",
                         "this request accepts only the field 'sha256'");
        return;
    }
    Brood__TokenRequest wanted = *body;
    wanted.name = (char *)name;
    wanted.rules = admin_rules;
    wanted.n_rules = G_N_ELEMENTS(admin_rules);
    create(request, wanted, bootstrap);
}

void tokens_bootstrap(struct request *request)
{
    create_admin(request, "bootstrap", true);
}

void tokens_recover(struct request *request)
{
    create_admin(request, "recovered", false);
}

/* ------------------------------------------------------------------ revoking */

static void revoke_id(struct request *request, char *id)
{
    Brood__RevokeToken command = BROOD__REVOKE_TOKEN__INIT;
    command.id = id;
    if (request_check_empty(request))
        request_write(request, COMMAND(REVOKE_TOKEN, .revoke_token = &command), response_written);
}

void tokens_delete(struct request *request)
{
    struct token_record *record = find_token(request);
    if (record != NULL) revoke_id(request, record->token->id);
    else request->caller.audited = true; /* its path may hold a secret */
    token_unref(record);
}

/* A mistyped name must not look like a successful revocation. */
void nodes_revoke(struct request *request)
{
    const char *name = request->arguments[0];
    bool known = false;
    if (!request_flag(request, "force", &known)) return;
    const struct state *state = request_read_lock(request);
    known = known || state_node(state, name) != NULL || state_node_credentials(state, name) != NULL;
    request_read_unlock(request);
    g_autofree char *id = g_strconcat(TOKEN_NODE_PREFIX, name, NULL);
    if (known && name_is_valid(name)) revoke_id(request, id);
    else
        response_problem(
            request, FAULT_NOT_FOUND, "",
            "node '%s' not found; use 'force' to revoke certificates with that name anyway", name);
}
