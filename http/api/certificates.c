/* certificates.c — the routes that renew a node's certificate, and issue the one for scraping the
 * agents' metrics. Neither changes the state. */
#include "http/api/authority.h"
#include "http/api/handlers.h"
#include "http/auth/auth.h"
#include "http/auth/sender.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"

#define REGISTRATION_S 600

/* The record of a machine that never registers is removed, and its certificate should end by then.
 * So it can renew only an unusable one, and for long enough to register. Returns false after
 * responding with a problem. */
static bool limit_unregistered(struct request *request, struct tls_subject *subject)
{
    bool is_registered = state_node(request_read_lock(request), subject->name) != NULL;
    request_read_unlock(request);
    if (is_registered) return true;
    subject->lifetime_s = REGISTRATION_S;
    if (request->certificate.expires_s < subject->now_s) return true;
    return response_problem(request, FAULT_CONFLICT, "",
                            "a node must register before it can renew its certificate");
}

/* Responds with a certificate for the key in the request's body. Unless `key_id` is NULL, only that
 * key is accepted. */
static void issue(struct request *request, struct tls_subject subject, const char *key_id)
{
    message_autofree Brood__CertificateRequest *body =
        request_decode_tolerant(request, &brood__certificate_request__descriptor);
    if (body == NULL) return;
    g_autoptr(GError) error = NULL;
    g_autofree char *key = tls_request_public_key(body->csr != NULL ? body->csr : "", &error);
    if (key == NULL) {
        response_problem(request, FAULT_INVALID, "/csr", "%s", error->message);
        return;
    }
    message_autofree Brood__Authority *authority = authority_for_request(request);
    if (authority == NULL) return;
    subject.now_s = (int64_t)(sender_date_ms(request) / 1000);
    if (subject.role == TLS_AGENT && !limit_unregistered(request, &subject)) return;
    char requested_id[TLS_KEY_ID_SIZE];
    tls_key_id(key, requested_id);
    if (key_id != NULL && !g_str_equal(requested_id, key_id)) {
        response_problem(request, FAULT_FORBIDDEN, "/csr",
                         "a renewal must keep the key of the node's current certificate");
        return;
    }
    subject.lifetime_s = MIN(subject.lifetime_s, authority->lifetime_ms / 1000);
    g_autofree char *certificate = authority_sign(
        authority, request->thread->server->options.secret_keys, &subject, key, &error);
    Brood__IssuedCertificate response = BROOD__ISSUED_CERTIFICATE__INIT;
    response.certificate = certificate;
    response.bundle = authority->bundle;
    if (certificate == NULL) response_problem(request, FAULT_CONFLICT, "", "%s", error->message);
    else if (request->dry_run) response_no_content(request);
    else response_message(request, MHD_HTTP_OK, &response.base);
}

void certificates_renew_node(struct request *request)
{
    struct fault fault;
    const struct tls_subject subject = {.role = TLS_AGENT, .name = request->arguments[0]};
    if (name_check(subject.name, "", &fault)) issue(request, subject, request->certificate.key);
    else response_fault(request, &fault);
}

void certificates_issue_metrics(struct request *request)
{
    struct tls_subject subject = {.role = TLS_CLIENT, .name = TLS_METRICS_CLIENT};
    /* The certificate must not give access for longer than the token does. */
    if (request->caller.is_child) {
        struct fault fault;
        fault_set(&fault, FAULT_FORBIDDEN, "",
                  "permission denied: a child's token cannot obtain a certificate");
        auth_refuse(request, &fault);
        return;
    }
    const struct token_record *record = request->caller.record;
    if (record != NULL && record->token->has_expires_at)
        subject.lifetime_s =
            MAX(((int64_t)record->token->expires_at - (int64_t)sender_date_ms(request)) / 1000, 1);
    issue(request, subject, NULL);
}
